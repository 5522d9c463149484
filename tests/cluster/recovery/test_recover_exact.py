#!/usr/bin/env tests/tools/python
"""kvctl recover --exact against a model, and with other writers, releases and little space."""

import json
import os
import queue
import random
import re
import shlex
import subprocess
import unittest

from tests.harness import archive, kvctl, report
from tests.harness.cli_relay import Relay
from tests.harness.client import Client, Failed, etcdrpc, op_delete, op_put, prefix_end
from tests.harness.cluster import Cluster, Member, environment, eventually, is_kvd
from tests.harness.managed import ManagedCluster, User

STAGE = 2
NEEDS = ["servers"]

SEED = int(os.environ.get("SEED", "1"))
LEASE = 10
State = dict[bytes, tuple[bytes, int]]  # key: value and lease
Done = subprocess.CompletedProcess[str]


def printed(output: str, purpose: str) -> list[str]:
    """The arguments of the command that kvctl printed to resume or revert."""
    return shlex.split(re.findall(r"^to %s: kvctl (.*)$" % purpose, output, re.MULTILINE)[0])


def model(then: State, now: State, prefix: bytes, target: bytes) -> State:
    wanted = {target + key[len(prefix):]: pair for key, pair in then.items()
              if key.startswith(prefix)}
    leased = {key for state in (wanted, now) for key, (_, lease) in state.items() if lease}
    return {**{key: pair for key, pair in wanted.items() if key not in leased},
            **{key: pair for key, pair in now.items()
               if key in leased or not key.startswith(target)}}


class Watcher:
    """Follows all keys, and keeps the state after each revision."""

    def __init__(self, member: Member, state: State) -> None:
        self.client = (member.connect if isinstance(member, User) else Client)(member.endpoint)
        self.states = [state]
        self.touched: set[bytes] = set()
        self.revision = self.client.range(b"x").header.revision
        self.requests: queue.Queue[object] = queue.Queue()
        self.requests.put(etcdrpc.WatchRequest(create_request=etcdrpc.WatchCreateRequest(
            key=b"\0", range_end=b"\0", start_revision=self.revision + 1)))
        self.stream = self.client.channel.stream_stream(
            "/etcdserverpb.Watch/Watch", etcdrpc.WatchRequest.SerializeToString,
            etcdrpc.WatchResponse.FromString)(iter(self.requests.get, None), timeout=300)

    def catch_up(self) -> int:
        wanted = self.client.range(b"x", timeout=60).header.revision
        while self.revision < wanted:
            response = next(self.stream)
            assert not response.canceled, response
            for event in response.events:
                if event.kv.mod_revision != self.revision:
                    assert event.kv.mod_revision == self.revision + 1
                    self.revision += 1
                    self.states.append(dict(self.states[-1]))
                self.touched.add(event.kv.key)
                if event.type == event.DELETE:
                    del self.states[-1][event.kv.key]
                else:
                    self.states[-1][event.kv.key] = (event.kv.value, event.kv.lease)
        return self.revision

    def close(self) -> None:
        self.requests.put(None)
        self.client.close()


@unittest.skipUnless(is_kvd(), "reads kvd's backups")
class Exact(unittest.TestCase):
    def start(self, size: int = 1, backups: bool = False, relayed: bool = False,
              **options: int) -> None:
        """`relayed` selects the manual setup without TLS: a relay reads kvctl's requests."""
        name = "exact_" + self.id().rsplit(".", 1)[1][5:40]
        self.cluster = self.enterContext((Cluster if relayed else ManagedCluster)(name, size, {
            "--" + option.replace("_", "-"): str(value) for option, value in options.items()}))
        self.cluster.backups = backups  # they would make compacted states available
        self.backups = archive.schedule(self.cluster) if backups else ""
        if backups:
            archive.start_with_backups(self.cluster)
        else:
            self.cluster.start_and_wait()
        self.member = self.cluster.members[0]
        self.client = self.member.client
        self.client.timeout = 60
        if relayed:
            self.relay = Relay(self.member)
            self.addCleanup(self.relay.close)
        self.environment = self.member.environment if not relayed else dict(
            environment(), KVCTL_ENDPOINTS=self.relay.endpoint, KVCTL_FIXED_ENDPOINTS="true")
        self.client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=LEASE, TTL=3600))

    def spawn(self, *arguments: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            [kvctl.KVCTL, *arguments], text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, env=dict(self.environment, TMPDIR=self.cluster.folder,
                                             KVCTL_COMMAND_TIMEOUT="60s", KVCTL_DIAL_TIMEOUT="60s"))
        self.addCleanup(process.kill)
        return process

    def finish(self, process: subprocess.Popen[str], code: int = 0) -> Done:
        out, err = process.communicate(timeout=120)
        self.assertEqual(process.returncode, code, (process.args, out, err))
        return subprocess.CompletedProcess(process.args, code, out, err)

    def kvctl(self, *arguments: str, code: int = 0) -> Done:
        return self.finish(self.spawn(*arguments), code)

    def exact(self, prefix: str, revision: int, *more: str, code: int = 0) -> Done:
        return self.kvctl("recover", prefix, "--exact", "--rev", str(revision), *more, code=code)

    def held(self, text: bytes, *arguments: str) -> subprocess.Popen[str]:
        """Starts kvctl, and holds its first request that contains the text."""
        self.relay.holds.clear()
        self.relay.held_request = text
        process = self.spawn(*arguments)
        eventually("kvctl sends %r" % text, self.relay.holds.is_set)
        return process

    def state(self) -> State:
        return {pair.key: (pair.value, pair.lease)
                for pair in self.client.everything(serializable=False).kvs}

    def revision(self) -> int:
        return int(self.client.range(b"x").header.revision)

    def put_leased(self, key: bytes, value: bytes = b"leased") -> None:
        self.client.call("KV/Put", etcdrpc.PutRequest(key=key, value=value, lease=LEASE))

    def watch(self) -> Watcher:
        watcher = Watcher(self.member, self.state())
        self.addCleanup(watcher.close)
        return watcher

    def change(self, choice: random.Random) -> None:
        keys = [prefix + bytes([i]) + end for prefix in (b"/a/", b"/a/b/", b"/a0")
                for i in range(0, 256, 15) for end in (b"", b"\0")]
        for _ in range(4):
            self.client.txn(success=[
                op_delete(key) if choice.random() < 0.3
                else op_put(key, choice.choice((b"", b"same", b"<%x>" % choice.getrandbits(60))))
                for key in choice.sample(keys, 16)])
        for key in choice.sample(keys, 3):
            self.put_leased(key)
        lock = b"/a/lock%d/%x" % (choice.randrange(3), LEASE)
        if not self.client.delete(lock):
            self.put_leased(lock, b"")

    def compact(self, revision: int) -> None:
        eventually("the archive is complete", lambda: archive.reaches(self.backups, revision))
        self.client.compact(revision)

    def replace_leader(self) -> None:
        if self.cluster.leader() is self.member:
            others = [one.ID for one in self.client.members() if one.name != self.member.name]
            self.client.call("Maintenance/MoveLeader",
                             etcdrpc.MoveLeaderRequest(targetID=others[0]))
        leader = self.cluster.leader()
        if leader is not self.member:
            leader.kill()
            self.cluster.start(leader)

    def run_with_fault(self, fault: str, text: bytes, arguments: list[str],
                       watcher: Watcher) -> str:
        """Injects the fault at the write of the text. Returns the output of the last run."""
        if fault in ("kill", "lost reply"):
            self.relay.reset(last_request=text)
            process = self.spawn(*arguments)
            eventually("kvctl sends %r" % text, lambda: self.relay.drops_replies)
            if fault == "kill":
                process.kill()
                output = self.finish(process, -9).stdout
            self.relay.reset()
            if fault == "kill":
                process = self.spawn(*printed(output, "resume"))
        else:
            process = self.held(text, *arguments)
            if fault == "compaction":
                self.compact(watcher.catch_up())
            elif fault == "leader":
                self.replace_leader()
            self.relay.held_request = b""
        output = self.finish(process).stdout
        self.cluster.wait_ready()
        return output

    def test_random_histories_are_recovered_and_reverted_as_the_model_predicts(self) -> None:
        self.start(size=3, backups=True, relayed=True, max_txn_ops=16)
        choice = random.Random(SEED)
        faults = ["kill", "compaction", "leader", "lost reply", "kill", "none"]
        faults *= int(os.environ.get("ROUNDS", "1"))
        for number, fault in enumerate(choice.sample(faults, len(faults))):
            prefix, target = choice.choice(((b"/a/", b"/a/"), (b"", b""), (b"/a/", b"/a/b/"),
                                            (b"/a/b/", b"/a/")))
            marker, text = prefix + bytes([choice.randrange(256)]) + b"m", b"marker %d." % number
            self.change(choice)
            revision, then = self.client.put(marker, text), self.state()
            self.change(choice)
            self.client.delete(marker)
            start, now = self.client.put(b"/a/newer", b"%d" % number), self.state()
            if number % 2 == 0 and fault != "compaction":
                self.compact(start)
            wanted = model(then, now, prefix, target)
            arguments = ["recover", prefix.decode(), "--exact", "--rev", str(revision), "--yes"]
            arguments += ["--to-prefix", target.decode()] * (target != prefix)
            context = (SEED, number, fault, arguments)

            plan = json.loads(self.kvctl(*arguments, "--dry-run", "-w", "json").stdout)
            self.assertEqual(
                [plan[name] for name in ("created", "deleted", "overwritten", "start_revision")],
                [len(wanted.keys() - now.keys()), len(now.keys() - wanted.keys()),
                 sum(now.get(key, pair) != pair for key, pair in wanted.items()), start], context)
            watcher = self.watch()
            output = self.run_with_fault(fault, text, arguments, watcher)
            self.assertEqual(self.state(), wanted, context)
            self.assertIn("starting revision: %d\n" % start, output)
            end = watcher.catch_up()
            self.assertEqual(watcher.states[-1], wanted, context)
            self.assertEqual(watcher.touched, {key for key, _ in now.items() ^ wanted.items()})
            watcher.close()
            if number % 3 == 0:
                self.compact(end)
            self.kvctl(*printed(output, "revert"))
            self.assertEqual(self.state(), now, context)

    def test_leases_locks_and_records_are_untouched_and_counted(self) -> None:
        self.start()
        for key in (b"/was-leased", b"/lease-removed", b"/lock/a"):
            self.put_leased(key)
        for key in (b"/now-leased", b"/job.period", b"/billing.period", b"_kvd/mirror/state/"):
            revision = self.client.put(key, b"1700000000" if key == b"/job.period" else b"30")
        self.client.txn(success=[
            op_delete(b"/was-leased"), op_delete(b"/lock/a"), op_put(b"/lease-removed", b"x"),
            op_put(b"/job.period", b"1700000060"), op_put(b"/new.period", b"1700000060"),
            op_put(b"/billing.period", b"60"), op_put(b"_kvd/mirror/state/", b"x"),
            op_put(b"/app.hosts/.stopped", b"x")])
        for key in (b"/now-leased", b"/new-leased", b"/other-lock/a"):
            self.put_leased(key)
        now = self.state()
        self.assertIn("--yes", self.exact("", revision, code=128).stderr)
        self.assertIn("overwrite /billing.period\nskip      /job.period\n",
                      self.exact("", revision, "--dry-run").stdout)
        self.assertEqual(self.state(), now)
        counts = json.loads(self.exact("", revision, "--yes", "-w", "json").stdout)
        self.assertEqual([counts[name] for name in ("overwritten", "leased", "locks", "records")],
                         [1, 4, 2, 4])
        self.assertEqual(self.state(), {**now, b"/billing.period": (b"30", 0)})

    def test_an_empty_state_is_announced_and_the_commands_are_complete(self) -> None:
        self.start()
        backup = os.path.join(self.cluster.folder, "it's a backup")
        revision = self.client.put(b"/other", b"x")
        self.kvctl("snapshot", "save", backup)
        self.client.put(b"/a b/key", b"x")
        now = self.state()
        done = self.kvctl("recover", "/a b/", "--exact", "--from", backup, "--endpoints",
                          self.member.endpoint, "--context", "kvd", "--dial-timeout", "9s")
        self.assertIn("this command only deletes", done.stderr)
        self.assertEqual(list(self.state()), [b"/other"])
        self.assertEqual(printed(done.stdout, "resume"), [
            "recover", "/a b/", "--exact", "--rev", str(revision), "--from", backup, "--start-rev",
            str(revision + 1), "--context", "kvd", "--endpoints", self.member.endpoint,
            "--dial-timeout", "9000ms"])
        self.kvctl(*printed(done.stdout, "resume"))
        self.kvctl(*printed(done.stdout, "revert"))
        self.assertEqual(self.state(), now)
        restored = os.path.join(self.cluster.folder, "restored")
        self.kvctl("snapshot", "restore", backup, "--data-dir", restored)
        done = self.kvctl("recover", "/", "--exact", "--from", restored)
        self.assertIn("the keys equal revision %d\n" % revision, done.stdout)
        self.kvctl(*printed(done.stdout, "resume"))
        self.kvctl(*printed(done.stdout, "revert"))
        self.exact("/a b/", revision, "--start-rev", "99", code=128)
        self.exact("/other", revision, "--to-prefix", "", "--yes", code=3)
        self.client.compact(self.revision())
        self.assertIn("is compacted", self.exact("/a b/", revision, code=6).stderr)
        self.assertEqual(self.state(), now)

    def test_writes_during_the_run_are_noticed(self) -> None:
        self.start(relayed=True)
        for key in (b"/a/changed", b"/a/gains-lease", b"/a/missing"):
            revision = self.client.put(key, b"earlier value")
        self.client.txn(success=[op_put(b"/a/changed", b"x"), op_put(b"/a/gains-lease", b"x"),
                                 op_delete(b"/a/missing"), op_put(b"/a/newer", b"x")])
        process = self.held(b"earlier value", "recover", "/a/", "--exact", "--rev", str(revision))
        for key in (b"/a/gains-lease", b"/a/missing", b"/a/newer"):
            self.put_leased(key)
        leased = self.state()
        self.client.put(b"/a/changed", b"y")
        self.client.put(b"/a/added", b"y")
        self.relay.held_request = b""
        self.assertIn("2 writes of other clients", self.finish(process).stderr)
        self.assertEqual(self.state(), {**leased, b"/a/changed": (b"earlier value", 0)})

    def test_a_busy_key_fails_the_run_but_does_not_hold_back_the_others(self) -> None:
        self.start(relayed=True)
        self.client.put(b"/a/busy", b"earlier value")
        revision = self.client.put(b"/a/quiet", b"1")
        self.client.txn(success=[op_put(b"/a/busy", b"x"), op_put(b"/a/quiet", b"2")])
        self.relay.on_request = lambda data: (b"earlier value" in data
                                              and self.client.put(b"/a/busy", b"x"))
        done = self.exact("/a/", revision, code=4)
        self.assertIn("keep changing keys, such as /a/busy", done.stderr)
        self.assertNotIn("verified", done.stdout)
        self.assertEqual(self.state(), {b"/a/busy": (b"x", 0), b"/a/quiet": (b"1", 0)})

    def release(self, name: str) -> int:
        folder = os.path.join(self.cluster.folder, name)
        os.mkdir(folder)
        for file in ["file%d" % i for i in range(21)]:
            with open(os.path.join(folder, file + ".txt"), "w", encoding="ascii") as out:
                out.write(name)
        for prefix in ("/app/a", "/app/b"):
            self.kvctl("import", folder, "--prefix", prefix, "--release-id", name)
        return self.revision()

    def test_pointers_name_complete_releases_after_every_transaction(self) -> None:
        self.start(max_txn_ops=8)
        revision, then = self.release("v1"), self.state()
        self.release("v2")
        self.release("v3")
        for prefix in (b"/app/a", b"/app/b"):
            self.client.delete(prefix + b"/releases/v1", prefix + b"/releases/v2")
        now, watcher = self.state(), self.watch()
        self.assertIn("complete", self.exact("/app/a/current", revision, code=4).stderr)
        self.kvctl("quota", "set", "/app/", "--keys", "60")
        self.assertIn("quota", self.exact("/app/", revision, code=1).stderr)
        self.assertEqual(self.state(), now)
        self.kvctl("quota", "set", "/app/", "--keys", str(len(now) + 2))  # v2 must go first
        done = self.exact("/app/", revision)
        self.assertEqual(self.state(), then)
        self.kvctl("quota", "set", "/app/", "--keys", "1000")
        self.kvctl(*printed(done.stdout, "revert"))
        self.assertEqual(self.state(), now)
        watcher.catch_up()
        for state in watcher.states:
            files = [key for key in state if key.endswith(b".txt")]
            for pointer in (b"/app/a/current", b"/app/b/current"):
                self.assertEqual(sum(key.startswith(state[pointer][0]) for key in files), 21)
            for key in files:
                self.assertIn(os.path.dirname(key) + b".json", state)

        self.client.delete(b"/app/", prefix_end(b"/app/"))
        self.kvctl(*printed(self.exact("/app/", revision).stdout, "revert"))
        self.assertEqual(self.state(), {})

    def test_deletes_and_smaller_values_make_room_under_a_quota(self) -> None:
        self.start(max_txn_ops=4)
        for i in range(10):
            self.client.put(b"/q/a%d" % i, b"x" * 100)
            revision = self.client.put(b"/q/m%d" % i, b"")
        then = self.state()
        self.kvctl("quota", "set", "/q/", "--keys", "20", "--bytes", "1100")
        self.client.delete(b"/q/a", b"/q/b")
        for i in range(10):
            self.client.txn(success=[op_put(b"/q/m%d" % i, b"x" * 100), op_put(b"/q/z%d" % i, b"")])
        self.exact("/q/", revision)
        self.assertEqual(self.state(), then)

    def test_a_full_database_takes_the_deletes_and_then_the_rest(self) -> None:
        self.start(backups=True, quota_backend_bytes=2 << 20, auto_compaction_retention=0)
        revision, then = self.client.put(b"/a/key", b"x" * 100000), self.state()
        self.client.delete(b"/a/key")
        with self.assertRaisesRegex(Failed, "space exceeded"):
            for i in range(1000):  # the member measures its size only every 100 ms
                self.client.put(b"/a/z%d" % i, b"x" * 50000)
        done = self.exact("/a/", revision, code=1)
        self.assertIn("run kvctl compaction", done.stderr)
        self.assertEqual(self.state(), {})
        self.compact(self.revision())
        eventually("the alarm clears", lambda: not self.kvctl("alarm", "list").stdout.strip())
        self.kvctl(*printed(done.stdout, "resume"))
        self.assertEqual(self.state(), then)

    def test_values_of_the_maximum_size(self) -> None:
        self.start(relayed=True, max_request_bytes=20000)
        for size in range(20000, 19000, -4):
            try:
                self.client.put(b"/a/largest", b"x" * size)
                break
            except Failed as error:
                self.assertIn("too large", error.text)
        for i in range(20):
            revision = self.client.put(b"/a/%d" % i, os.urandom(9000))
        then = self.state()
        self.client.delete(b"/a/", prefix_end(b"/a/"))
        self.exact("/a/", revision)
        self.assertEqual(self.state(), then)

        # The conditional transaction names the key twice, and the plain put once.
        self.client.put(b"/a/largest", b"small")
        self.relay.on_request = lambda data: (b"xxxx" in data and data.count(b"/a/largest") == 1
                                              and self.client.put(b"/a/largest", b"newer"))
        self.assertIn("kvctl undo", self.exact("/a/", revision, code=1).stderr)


if __name__ == "__main__":
    report.main()
