#!/usr/bin/env tests/tools/python
"""kvctl recover reads a compacted state from the members' backups (History/Replay)."""

import datetime
import glob
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import time
import unittest
from typing import Any

import grpc

from tests.harness import archive, kvctl, wire
from tests.harness.app_cluster import AppCluster
from tests.harness.client import op_delete, op_put, prefix_end
from tests.harness.cluster import WRAPPER, Cluster, Member, environment, eventually
from tests.harness.managed import ManagedCluster
from tests.harness.observe import events
from tests.harness.rest import Rest, b64
from tests.harness.volumes import main, may_mount

STAGE = 2
NEEDS = ["servers"]

MIB = 1 << 20
SECONDS = 120
COMPACTED = 6
RESERVE_MIB = 130  # approximately, for a database of 20 MiB with --backup-prune
Keys = dict[bytes, bytes]

# As --backup-pipe-back, this stalls after a file's last byte while the file "hold" exists.
GATE = 'cat; cd {0}; while [ -e hold ]; do echo $PPID >pid; mv pid held; sleep 0.05; done'


def moment() -> str:
    """A time that lies strictly between the previous write and the next."""
    time.sleep(0.01)
    now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
    time.sleep(0.01)
    return now


def has_exited(pid: int) -> bool:
    try:
        return pathlib.Path("/proc/%d/stat" % pid).read_text().rpartition(") ")[2][0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


def suspend(pid: int) -> None:
    """The other threads run on until the one that gets the signal is scheduled."""
    os.kill(pid, signal.SIGSTOP)
    eventually("all threads have stopped", lambda: all(
        path.read_text().rpartition(") ")[2][0] == "T"
        for path in pathlib.Path("/proc/%d/task" % pid).glob("*/stat")), SECONDS)


def folder_of(member: Member) -> str:
    return pathlib.Path(member.data_dir, "BACKUPS").read_text()


def revision_of(path: str) -> int:
    return int(path.rpartition("-r")[2].partition("-")[0])


def scratch(member: Member) -> list[str]:
    return glob.glob(member.data_dir + "/copy.db-replay*")


class Case(unittest.TestCase):
    def make(self, size: int = 1, gate: bool = False, kind: Any = ManagedCluster,
             **more: str) -> Any:
        """The members share one backup directory."""
        name = "member-backups-" + self.id().rsplit(".", 1)[1][5:45]
        self.cluster = self.enterContext(kind(name, size))
        if gate:
            more.update({"pipe": "cat", "pipe-back": GATE.format(self.cluster.folder)})
        self.backups = archive.schedule(self.cluster, **more)
        self.member = self.cluster.members[0]
        for member in self.cluster.members:
            member.client.timeout = SECONDS
        self.user: Any = None  # replaces the administrator
        self.timeout = "60s"
        self.copies = 0
        return self.member

    def start(self) -> None:
        """Takes the first backups. A short interval starts them soon."""
        self.cluster.start_and_wait()
        for member in self.cluster.members:
            eventually("a backup", lambda m=member: m.metric("kvd_backups_total"), SECONDS, 0.1)

    def start_once(self, keys: int = 0, later: dict[str, str] = {}) -> None:
        """Backs up so many MiB on each member, and then turns off further full backups."""
        self.cluster.extra["--backup-interval"] = "1s"
        if keys:
            usual, self.cluster.extra, self.cluster.backups = self.cluster.extra, {}, False
            self.cluster.start_and_wait()
            for number in range(keys):
                self.member.client.put(b"/big/%d" % number, os.urandom(MIB))
            self.member.terminate()
            self.cluster.extra = usual
        self.start()
        self.stop()
        self.cluster.extra.update({"--backup-interval": "1000h", **later})
        self.cluster.start_and_wait()

    def stop(self) -> None:
        for member in self.cluster.members:
            member.kill()

    def end_merging(self) -> None:
        """A member rewrites its latest 4 MiB of archive from memory, which would repair files."""
        for _ in range(5):
            self.member.client.put(b"/filler", bytes(MIB))
        self.compact()

    def lose(self, value: bytes = b"good") -> int:
        """Writes /app/key, deletes it and compacts. Returns the revision that had it."""
        revision = self.member.client.put(b"/app/key", value)
        self.member.client.delete(b"/app/key")
        self.compact()
        return revision

    def compact(self) -> None:
        revision = self.member.client.put(b"/other", b"")
        self.member.client.compact(revision, physical=True)
        for member in self.cluster.running():
            if "--backup-dir" in member.options_used:
                eventually("the archive is current",
                           lambda m=member: archive.reaches(folder_of(m), revision), SECONDS, 0.1)

    def command(self, *target: Any, prefix: str = "/app/") -> list[str]:
        self.copies += 1
        words = ["--command-timeout", self.timeout, "recover", prefix, "--to-prefix",
                 "/copy/%d/" % self.copies, *map(str, target)]
        if self.user:
            return ["env", "KVCTL_CONTEXTS_FILE=" + self.user.contexts_file, kvctl.KVCTL, *words]
        return list(kvctl.command([self.member], *words))

    def recover(self, *target: Any, prefix: str = "/app/") -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(*target, prefix=prefix), capture_output=True, text=True,
                              timeout=SECONDS, env=environment(), check=False)

    def copied(self, number: int = 0) -> Keys:
        prefix = b"/copy/%d/" % (number or self.copies)
        return {kv.key[len(prefix):]: kv.value for kv in self.member.client.prefix(prefix).kvs}

    def check_restores(self, revision: int, value: bytes = b"good") -> str:
        done = self.recover("--rev", revision)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.copied(), {b"key": value})
        return done.stderr

    def check_refuses(self, reason: str, *target: Any) -> str:
        done = self.recover(*target)
        self.assertEqual(done.returncode, COMPACTED, done.stderr)
        self.assertRegex(done.stderr, reason)
        self.assertEqual(self.copied(), {})
        return done.stderr

    def gate(self, name: str) -> pathlib.Path:
        return pathlib.Path(self.cluster.folder, name)

    def hold(self, revision: int) -> tuple[subprocess.Popen[str], int]:
        """Starts kvctl, and returns it and the replay process once that has copied a backup."""
        self.gate("held").unlink(missing_ok=True)
        self.gate("hold").touch()
        self.addCleanup(self.release)
        client = self.enterContext(subprocess.Popen(
            WRAPPER + self.command("--rev", revision), stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE, text=True, env=environment()))
        self.addCleanup(client.kill)
        return client, int(eventually("the replay waits", self.gate("held").read_text, SECONDS))

    def release(self) -> None:
        self.gate("hold").unlink(missing_ok=True)

    def ended(self, client: subprocess.Popen[str], code: int) -> str:
        _, errors = client.communicate(timeout=SECONDS)
        self.assertEqual(client.returncode, code, errors)
        return errors

    def await_cleanup(self, pid: int) -> None:
        eventually("the process and its files are gone",
                   lambda: has_exited(pid) and not scratch(self.member), SECONDS)


class OneMember(Case):
    def test_random_states_match_a_model_under_a_memory_limit_with_io_threads(self) -> None:
        seed = int(os.environ.get("SEED", random.randrange(1 << 30)))
        chance = random.Random(seed)
        member = self.make(interval="1s", keep="100")
        member.wrapper = WRAPPER + ["prlimit", "--as=%d" % (512 * MIB)]
        self.cluster.extra.update({"--io-threads": "2", "--io-inline=false": None})
        self.start()
        model: Keys = {b"%d/fixed" % n: b"" for n in range(3)}
        member.client.txn(success=[op_put(b"/app/" + key, b"") for key in model])
        states = []
        for step in range(240):
            keys = [b"%d/%d" % (n % 3, n) for n in chance.sample(range(300), chance.randint(1, 20))]
            if chance.random() < 0.3:
                ops = [op_delete(b"/app/" + key) for key in keys]
                model = {key: value for key, value in model.items() if key not in keys}
            else:
                sizes = chance.choices((0, 50, 3000, 150000), (9, 70, 20, 1), k=len(keys))
                new = {key: chance.randbytes(size) for key, size in zip(keys, sizes)}
                ops = [op_put(b"/app/" + key, value) for key, value in new.items()]
                model = {**model, **new}
            revision = member.client.txn(success=ops + [op_put(b"/step", b"")]).header.revision
            if step % 30 == 29:
                target = ("--at", moment()) if step % 60 == 29 else ("--rev", revision)
                states.append((target, model))
            if step % 5 == 0:
                member.client.compact(revision, physical=True)
        self.compact()
        for target, state in states:
            part = chance.choice((b"", b"1/"))
            done = self.recover(*target, prefix="/app/" + part.decode())
            self.assertEqual(done.returncode, 0, "SEED=%d: %s" % (seed, done.stderr))
            self.assertIn("reading the backups of m1", done.stderr)
            self.assertTrue(self.copied() == {key[len(part):]: value for key, value in state.items()
                                              if key.startswith(part)}, "SEED=%d" % seed)

    def test_the_target_survives_a_compaction_before_the_next_state_hash(self) -> None:
        member = self.make()
        self.start_once()
        archiver, = eventually("the backup process", lambda: archive.children(member))
        suspend(archiver)
        try:
            revision = member.client.put(b"/app/key", b"good")
            time_before = moment()
            member.client.compact(member.client.put(b"/app/key", b"bad"), physical=True)
            for _ in range(14):  # several transactions of the replay, and files without a hash
                member.client.put(b"/filler", bytes(MIB))
        finally:
            os.kill(archiver, signal.SIGCONT)
        self.compact()
        self.check_restores(revision)
        self.assertEqual(self.recover("--at", time_before).returncode, 0)
        self.assertEqual(self.copied(), {b"key": b"good"})

    def test_the_process_and_its_files_end_with_the_call(self) -> None:
        member = self.make(gate=True)
        self.start_once()
        revision = self.lose()

        client, pid = self.hold(revision)
        self.assertTrue(scratch(member))
        self.assertGreaterEqual(os.getpriority(os.PRIO_PROCESS, pid), 10)
        self.assertEqual(pathlib.Path("/proc/%d/oom_score_adj" % pid).read_text(), "1000\n")
        self.check_refuses("m1: another client is reading", "--rev", revision)
        client.kill()
        self.await_cleanup(pid)

        client, pid = self.hold(revision)
        os.kill(pid, signal.SIGKILL)
        self.assertIn("m1: the replay process was killed", self.ended(client, COMPACTED))
        self.await_cleanup(pid)

        client, pid = self.hold(revision)
        self.assertEqual(member.terminate(), 0)
        self.assertEqual(scratch(member), [])
        self.ended(client, COMPACTED)
        self.cluster.start_and_wait()

        client, pid = self.hold(revision)
        member.kill()
        self.await_cleanup(pid)
        self.ended(client, COMPACTED)
        pathlib.Path(member.data_dir, "copy.db-replay-wal").touch()  # as after a power cut
        self.release()
        self.cluster.start_and_wait()
        self.assertEqual(scratch(member), [])
        self.check_restores(revision)

    def test_archiving_continues_and_may_merge_the_planned_files(self) -> None:
        member = self.make(gate=True)
        self.start_once()
        revision = self.lose()
        client, _ = self.hold(revision)
        planned = [path for path in glob.glob(self.backups + "/*/*.log.piped")
                   if revision_of(path) >= revision]
        member.client.put(b"/filler", bytes(MIB))
        eventually("the files are merged", lambda: not any(map(os.path.exists, planned)), SECONDS)
        self.release()
        self.assertNotIn("Warning", self.ended(client, 0))
        self.assertEqual(self.copied(), {b"key": b"good"})

    def test_a_backup_that_was_named_by_a_slow_clock_is_not_taken_for_the_target(self) -> None:
        member = self.make(interval="1s", keep="100")
        self.start()
        member.client.put(b"/app/key", b"good")
        target = moment()
        time.sleep(8)  # clocks may differ by 5 s of cluster time, which a stall pauses
        revision = self.lose(b"bad")
        eventually("a later backup", lambda: any(
            one["revision"] > revision for one in archive.listed(self.backups)), SECONDS, 0.1)
        later = min(path for path in pathlib.Path(folder_of(member)).glob("*.db")
                    if revision_of(str(path)) > revision)
        later.rename(later.with_name("2020" + later.name[4:]))
        done = self.recover("--at", target)
        self.assertEqual(self.copied(), {b"key": b"good"}, done.stderr)
        self.assertIn("newer than that time", done.stderr)

    def test_both_ends_of_a_span_that_doctor_shows_are_restorable(self) -> None:
        member = self.make()
        self.start_once()
        time.sleep(2)  # so that the span contains a whole second
        self.end_merging()
        lost = self.lose()
        self.end_merging()

        def spans(reaching: bool) -> list[dict[str, Any]]:
            shown = json.loads(kvctl.run([member], "doctor", "-w", "json").stdout)
            return [one for one in shown["restorable"]["spans"]
                    if (one["to_revision"] >= lost) == reaching]

        # The member lists its files only now and then, so an older listing could end early too.
        eventually("doctor shows the new files", lambda: spans(True), SECONDS, 0.3)
        for path in sorted(glob.glob(folder_of(member) + "/*.log")):
            if revision_of(path) >= lost:
                os.unlink(path)
        span = eventually("doctor shows the loss", lambda: spans(False), SECONDS, 0.3)[0]
        for end in ("from", "to"):
            done = self.recover("--exact", "--at", span[end])
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_exit_code_stays_that_of_a_compaction_if_kvctl_lacks_space(self) -> None:
        self.make(interval="1s", keep="100")
        self.start()
        command = self.command("--rev", self.lose(bytes(MIB)))
        limited = ["sh", "-c", 'trap "" XFSZ; ulimit -f 100; exec "$@"', "sh"]
        done = subprocess.run(limited + command, capture_output=True, text=True, timeout=SECONDS,
                              env=environment(), check=False)
        self.assertEqual(done.returncode, COMPACTED, done.stderr)
        self.assertIn("set TMPDIR", " ".join(done.stderr.split()))

    def test_the_keys_wait_in_the_process_while_the_client_does_not_read(self) -> None:
        """Manual setup: a certificate identifies no user at the JSON gateway."""
        member = self.make(kind=Cluster)
        self.start_once(keys=20)
        revision = self.lose()
        with Rest(member, SECONDS) as rest:
            rest.connection.connect()
            rest.connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, MIB // 8)
            reply = rest.open("kvd/history/replay", {
                "key": b64("/big/"), "range_end": b64("/big0"), "revision": revision})
            next(line for line in reply if b'"kvs"' in line)
            time.sleep(1.5)  # in which a member that buffers the keys would finish
            self.assertTrue(scratch(member))
            self.assertEqual(json.loads(reply.readlines()[-1])["result"]["count"], "20")

    def test_piped_backups_need_the_reverse_command(self) -> None:
        member = self.make(keep="100")
        self.start_once(later={"--backup-pipe": "gzip"})
        eventually("a full backup follows the new setting",
                   lambda: member.metric("kvd_backups_total"), SECONDS, 0.1)
        self.assertTrue(glob.glob(self.backups + "/*/*.db.piped"))
        self.assertTrue(events(member, "backup-unfiltered"))
        self.check_refuses("m1: .* no --backup-pipe-back", "--rev", self.lose())

    def test_a_full_backup_follows_a_time_without_the_pipe(self) -> None:
        member = self.make(keep="100", pipe="gzip")
        self.start_once()
        member.terminate()
        del self.cluster.extra["--backup-pipe"]
        self.cluster.start_and_wait()
        self.compact()
        member.terminate()
        self.cluster.extra["--backup-pipe"] = "gzip"
        self.cluster.start_and_wait()
        eventually("a full backup follows", lambda: member.metric("kvd_backups_total"),
                   SECONDS, 0.1)

    def test_skipped_revisions_and_bad_requests_are_refused(self) -> None:
        member = self.make()
        self.start_once()
        before = member.client.put(b"/app/key", b"good")
        member.client.channel.unary_unary("/kvd.v1.History/AdvanceRevision")(
            wire.message((1, before + 3)), timeout=SECONDS)
        self.lose(b"later")
        self.check_refuses("never existed", "--rev", before + 2)
        self.check_restores(before)
        self.check_restores(before + 3)
        replay = member.client.channel.unary_stream("/kvd.v1.History/Replay")
        for fields in ([(3, 1)], [(1, b"k")], [(1, b"k"), (3, 1), (4, 1)],
                       [(1, bytes(20000)), (3, 1)]):
            with self.assertRaises(grpc.RpcError) as failed:
                list(replay(wire.message(*fields), timeout=SECONDS))
            self.assertEqual(failed.exception.code(), grpc.StatusCode.INVALID_ARGUMENT)
        *_, last = replay(wire.message((1, b"/app/"), (2, prefix_end(b"/app/")), (3, before)),
                          timeout=SECONDS)
        self.assertEqual(last, wire.message((5, before), (6, 1)))

    def test_other_histories_on_the_same_mount_are_never_served(self) -> None:
        """Manual setup: only there is an empty cluster rebuilt with the same ID."""
        member = self.make(kind=Cluster, interval="1s", keep="100")
        self.start()
        first = self.lose(b"first")
        first_time = moment()
        self.compact()
        member.terminate()

        shutil.rmtree(member.data_dir)  # rebuilt empty, with the same cluster ID
        folder = self.cluster.extra.pop("--backup-dir")
        self.cluster.start_and_wait()
        self.assertEqual(self.lose(b"second"), first)
        member.terminate()
        self.cluster.extra["--backup-dir"] = folder
        self.start()
        self.check_refuses("m1: the backups cover only", "--rev", first)
        self.check_refuses("m1: the backups cover only", "--at", first_time)

        kept = self.lose(b"kept")
        abandoned = self.lose(b"abandoned")
        member.terminate()
        source = folder_of(member)
        shutil.rmtree(member.data_dir)
        done = archive.restore(self.cluster, member, source, "--to-revision", str(kept))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.start()
        self.check_refuses("m1: the backups cover only", "--rev", abandoned)

    def test_only_root_reads_the_backups_and_is_audited(self) -> None:
        member = self.make(kind=AppCluster, interval="1s", keep="100")
        audit = os.path.join(member.dir, "audit.log")
        self.start()
        revision = self.lose()
        self.user = self.cluster.app
        self.check_refuses("compacted, and .*only the root role.*Use --from", "--rev", revision)
        self.user = None
        self.check_restores(revision)
        eventually("the audit log has the call", lambda: any(
            "Replay" in line and '"root"' in line and "/app/" in line
            for line in pathlib.Path(audit).read_text().splitlines()))


class ThreeMembers(Case):
    def remove_archives(self, member: Member) -> None:
        for path in glob.glob(self.own[member] + "/*/*.log"):
            os.unlink(path)

    def test_each_member_is_asked_and_the_leader_last(self) -> None:
        self.make(3)
        self.own = {one: os.path.join(self.backups, one.name) for one in self.cluster.members}
        options_of = self.cluster.options_of
        self.cluster.options_of = lambda one: {**options_of(one), "--backup-dir": self.own[one]}
        for path in self.own.values():
            os.mkdir(path)
        self.start_once(later={"--election-timeout": "3000"})  # the leader must stay
        self.member = leader = self.cluster.leader()
        first, second = self.cluster.followers()
        revision = self.lose()
        self.end_merging()
        self.assertNotIn("backups of " + leader.name, self.check_restores(revision))

        self.remove_archives(first)
        self.assertIn("backups of " + second.name, self.check_restores(revision))
        second.pause()
        self.assertIn("backups of " + leader.name, self.check_restores(revision))
        self.remove_archives(leader)
        errors = self.check_refuses("no member can restore that state", "--rev", revision)
        self.assertRegex(errors, first.name + r": the backups cover only revisions \d+ to \d+ \(")
        self.assertRegex(errors, second.name + ": .*%d" % second.client_port)


class TwoMembers(Case):
    def test_a_learner_serves_until_it_is_paused(self) -> None:
        """Manual setup: kvd join adds no permanent learner."""
        member = self.make(gate=True, kind=Cluster)
        backups = {name: self.cluster.extra.pop(name) for name in list(self.cluster.extra)}
        self.cluster.start_and_wait()
        learner = self.cluster.new_member()
        kvctl.must([member], "--command-timeout=60s", "member", "add", learner.name, "--learner",
                   "--peer-urls", learner.peer_url)
        self.cluster.extra.update(backups, **{"--backup-interval": "1s", "--backup-keep": "100"})
        self.cluster.join(learner)
        eventually("a backup", lambda: learner.metric("kvd_backups_total"), SECONDS, 0.1)
        learner.terminate()
        self.cluster.extra["--backup-interval"] = "1000h"
        self.cluster.join(learner)
        revision = self.lose()
        self.assertIn("backups of m2", self.check_restores(revision))

        self.timeout = "5s"
        client, _ = self.hold(revision)
        learner.pause()
        errors = self.ended(client, COMPACTED)
        self.assertIn("m1: this member has no --backup-dir", errors)
        self.assertRegex(errors, "m2: .*did not answer a ping")

    def test_another_members_files_replace_damaged_ones(self) -> None:
        self.make(2)
        self.start_once()
        self.end_merging()  # the archives begin at different entries, so keep the first files
        revision = self.lose()
        self.end_merging()

        def damage(pattern: str) -> None:
            for path in glob.glob(self.backups + pattern):
                if path.endswith(".db") or revision_of(path) >= revision:
                    with open(path, "r+b") as file:
                        file.seek(520)
                        file.write(b"damaged")

        damage("/m1-*/*.db")
        damage("/m2-*/*.log")
        self.check_restores(revision)
        damage("/m1-*/*.log")
        self.check_refuses(r"m1: .*\.log.*\n", "--rev", revision)


@unittest.skipUnless(may_mount(), "mounting a small disk is not allowed here")
class Limits(Case):
    def leave_free(self, mib: int) -> None:
        size = shutil.disk_usage(self.disk).used + mib * MIB
        subprocess.run(["mount", "-o", "remount,size=%d" % size, self.disk], check=True)

    def test_the_replay_leaves_the_member_its_memory(self) -> None:
        member = self.make(gate=True)
        limits = self.gate("cgroup")  # in place of the member's /sys/fs/cgroup, version 1 and 2
        (limits / "memory").mkdir(parents=True)
        member.wrapper = WRAPPER + ["unshare", "--mount", "sh", "-c",
                                    'mount --bind "$0" /sys/fs/cgroup && exec "$@"', str(limits)]
        self.start_once()
        revision = self.lose()
        self.gate("hold").touch()
        self.addCleanup(self.release)
        for name in ("memory.max", "memory/memory.limit_in_bytes"):
            (limits / name).write_text(str(member.resident_kib() * 1024))
        self.check_refuses("m1: not enough memory", "--rev", revision)

    def test_the_reserve_stays_free_and_no_backup_is_deleted(self) -> None:
        member = self.make(gate=True, keep="100")
        self.disk = member.dir
        os.mkdir(self.disk)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", self.disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.disk], check=True)
        self.cluster.extra.update({"--backup-dir": member.backup_dir, "--backup-prune": None})
        self.start_once(keys=20)
        revision = self.lose()

        self.leave_free(RESERVE_MIB + 40)
        self.check_refuses(r"needs at least 5\d MiB, and \d+ MiB are free", "--rev", revision)
        self.leave_free(300)
        client, pid = self.hold(revision)
        eventually("the copy", lambda: os.path.getsize(scratch(member)[0]) > 20 * MIB)
        suspend(pid)
        self.leave_free(RESERVE_MIB - 10)  # only the scratch database makes it short
        member.client.put(b"/other", b"")
        eventually("the archive waits", lambda: "kvctl recover" in archive.shown(member), SECONDS)
        os.kill(pid, signal.SIGCONT)
        self.assertIn("stopped to keep the member's disk reserve", self.ended(client, COMPACTED))
        self.await_cleanup(pid)
        self.assertNotRegex(member.log_text(), "backup-pruned|archive-pruned|disk-full")
        self.leave_free(300)
        self.release()
        self.check_restores(revision)


if __name__ == "__main__":
    main()
