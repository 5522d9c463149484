#!/usr/bin/env tests/tools/python
"""kvctl cp and mv: their rules, races at every request, and mv against a model under faults.

SEED repeats the choices of a run, and KEYS sets the size of the model."""

import itertools
import json
import os
import random
import signal
import time

from tests.harness import cli_script, report
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.client import etcdrpc, op_delete, op_get, op_put, value_is
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

SEED = int(os.environ.get("SEED", str(int(time.time()))))
KEYS = int(os.environ.get("KEYS", "1500"))
LEASE = 10


class Case(cli_script.Case):
    def setUp(self):
        super().setUp()
        self.client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=LEASE, TTL=3600))

    def fill(self, prefix, count):
        self.store({f"{prefix}{i:05}": str(i) for i in range(count)})
        return self.pairs(prefix)


@needs_managed
class Rules(Case):
    def setUp(self):
        super().setUp()
        self.act_as("alice", "readwrite /app/ --prefix", "read /shared/ --prefix")

    def test_exactly_the_named_keys_are_transferred(self):
        self.store({"/app/a": "key", "/app/a/": "", "/app/a/x/y": "\0\n", "/app/ab": "other"})
        self.store({"/app/a/live": "1"}, LEASE)
        self.assertEqual(self.exits(0, "kvctl mv /app/a/ /app/b/ --skip-leased"),
                         "moved 2 keys, 1 skipped")
        for _ in range(2):
            self.assertEqual(json.loads(self.exits(0, "kvctl cp /app/b/ /app/c/ -w json")),
                             {"dry_run": False, "copied": 2, "skipped": 0})
        self.assertEqual(self.exits(0, "kvctl mv /app/a /app/z --dry-run"), "would move 1 key")
        self.exits(0, "kvctl mv /app/b/ /app/c/; kvctl mv /app/a /app/ab --overwrite")
        self.assertEqual(self.pairs("/app/"),
                         {"a/live": "1", "ab": "key", "c/": "", "c/x/y": "\0\n"})

    def test_a_refusal_writes_nothing(self):
        self.fill("/app/a/", 300)
        self.store({"/app/b/00299": "other", "/app/k": "1", "/shared/k": "1"})
        self.store({"/app/c/00299": "299"}, LEASE)
        self.exits(0, "mkdir conf; for v in 1 2; do echo $v >conf/f; "
                   "kvctl import conf --prefix /app/r --release-id v$v; done")
        revision = self.revision()
        for command, (code, words, error) in itertools.product(("cp", "mv"), (
                (128, "/app/k /app/b/", "slash"), (128, "/app/k /app/k --overwrite", "same"),
                (128, "/app/a/ /app/a/b/", "contains"), (128, "/app/a/ /app/", "contains"),
                (128, "/app/k _kvd/k", "reserved"), (128, "_kvd/ /app/z/", "reserved"),
                (128, "'' /app/z", "empty"), (4, "/app/a /app/z", "slash"),
                (4, "/app/a/ /app/b/", "/app/b/00299 has another value"),
                (4, "/app/a/ /app/c/ --overwrite --skip-leased", "/app/c/00299 has a lease"),
                (4, "/app/c/ /app/z/", "has a lease"), (4, "/app/c/ /app/z/ --skip-leased", "only"),
                (4, "/app/r/ /app/z/", "release"), (1, "/app/k /shared/z", "denied"),
                (4, "/app/k /app/r/releases/v1/f --overwrite", "release"))):
            self.exits(code, f"kvctl {command} {words}", error)
        self.exits(4, "kvctl mv /app/r/current /app/z", "release switch /app/r ID\n")
        self.exits(4, "kvctl mv /app/r/releases/ /app/z/", "release delete /app/r ID\n")
        self.exits(1, "kvctl mv /shared/k /app/z", "denied")
        self.assertEqual(self.revision(), revision)

    def test_one_batch_is_atomic_and_a_move_works_in_a_full_quota(self):
        for command, count in (("cp", 128), ("mv", 64)):
            self.fill(f"/app/{command}/a/", count)
            revision = self.revision()
            self.kvctl(command, f"/app/{command}/a/", f"/app/{command}/b/")
            self.assertEqual(self.revision(), revision + 1)
        self.cluster.kvctl("quota", "set", "/app/", "--keys", "320")
        self.exits(0, "kvctl mv /app/cp/ /app/to/")
        self.exits(1, "kvctl cp /app/to/ /app/cp/", "nothing was written")

    def test_large_values_are_split_and_the_largest_is_only_copied(self):
        for name in "123":
            self.store({"/app/a/" + name: name * 900000})
        self.exits(0, "kvctl mv /app/a/ /app/b/")
        self.assertTrue(self.pairs("/app/b/") == {name: name * 900000 for name in "123"})
        self.store({"/app/b/" + "z" * 2000: "x" * (1536 * 1024 - 3000)})
        self.exits(3, "kvctl mv /app/b/ /app/c/", "nothing was written")
        self.assertEqual(self.exits(0, "kvctl cp /app/b/ /app/c/ --overwrite"), "copied 4 keys")

    def test_both_names_are_completed(self):
        self.store({"/app/a/x": "1"})
        self.env["KVCTL_CONTEXTS_FILE"] = self.cluster.contexts_file
        for words in ("cp", "cp x", "mv", "mv x"):
            self.assertRegex(self.exits(0, f"kvctl completion words -- {words} /app/"), "^keys")


@manual("the relay reads the requests")
class Races(Case):
    def outcomes(self, command, name, lease=0):
        """Writes the key before each request in turn. Returns the exit codes and states."""
        found = set()
        for request in itertools.count():
            self.client.delete(b"/app/", b"/app0")
            self.store({"/app/a/k": "old"})
            count = itertools.count(-request)

            def on_request(data, count=count):
                if b"/app/" in data and next(count) == 0:
                    self.store({"/app/" + name: "new"}, lease)

            self.relay.on_request = on_request
            code = self.run_script(f"kvctl --context relay {command} /app/a/ /app/b/").returncode
            if next(count) <= 0:
                return found
            found.add(" ".join([str(code), *map("=".join, self.pairs("/app/").items())]))

    def test_a_write_to_the_source_is_moved_or_reported(self):
        self.assertEqual(self.outcomes("mv", "a/k"), {"0 b/k=new", "4 a/k=new b/k=old"})
        self.assertEqual(self.outcomes("mv", "a/n"), {"0 b/k=old b/n=new", "4 a/n=new b/k=old"})
        self.assertEqual(self.outcomes("mv", "a/k", LEASE), {"4 a/k=new", "4 a/k=new b/k=old"})

    def test_a_write_to_the_target_is_kept(self):
        refused = "4 a/k=old b/k=new"
        for option, lease in (("", 0), (" --overwrite", LEASE)):
            self.assertEqual(self.outcomes("cp" + option, "b/k", lease), {refused})
            self.assertEqual(self.outcomes("mv" + option, "b/k", lease), {refused, "0 b/k=new"})

    def test_a_copy_without_room_for_its_comparison_keeps_a_new_target(self):
        name = "k" * 2000
        self.store({"/app/a/" + name: "x" * (1536 * 1024 - 3000)})
        self.relay.on_request = lambda data: b"xxxxxxxx" in data and (
            self.pairs("/app/b/") or self.store({"/app/b/" + name: "new"}))
        self.exits(3, "kvctl --context relay cp /app/a/ /app/b/", "--overwrite")
        self.assertTrue(self.pairs("/app/b/") == {name: "new"})

    def test_a_copy_reports_a_target_that_appears_between_its_passes(self):
        """A key named like a release's pointer is written after all others."""
        self.fill("/app/a/", 200)
        self.store({"/app/a/current": "old"})
        self.relay.on_request = lambda _: self.pairs("/app/b/00199") and (
            self.pairs("/app/b/current") or self.store({"/app/b/current": "new"}))
        self.exits(4, "kvctl --context relay cp /app/a/ /app/b/", "current has another value")

    def test_endless_conflicts_end_the_move(self):
        self.relay.on_request = lambda _: self.store({"/app/a": "1"})
        self.exits(4, "kvctl --context relay mv /app/a /app/b", "keep changing")
        self.assertEqual(self.pairs("/app/"), {"a": "1"})

    def test_a_copy_reads_one_revision(self):
        self.fill("/app/a/", 300)
        values = map(str, itertools.count())
        self.relay.on_request = lambda _: self.store(
            dict.fromkeys(("/app/a/00000", "/app/a/00299"), next(values)))
        self.exits(0, "kvctl --context relay cp /app/a/ /app/b/")
        self.assertEqual(self.pairs("/app/b/00000"), self.pairs("/app/b/00299"))

    def test_an_outage_or_compaction_leaves_a_run_that_can_be_repeated(self):
        faults = ((5, lambda: self.relay.reset(refuses=True)), (1, self.compact))
        for command, (code, fault) in itertools.product(("cp", "mv"), faults):
            self.client.delete(b"/app/", b"/app0")
            pairs = self.fill("/app/a/", 400)
            self.relay.reset()
            self.relay.on_request = lambda _, fault=fault: self.pairs("/app/b/") and fault()
            line = f"kvctl {command} /app/a/ /app/b/"
            self.exits(code, line + " --context relay --fixed-endpoints --command-timeout 3s",
                       "incomplete after")
            self.exits(0, line)
            self.assertEqual(self.pairs("/app/b/"), pairs)


class Model(Case):
    """A name's value is that of its source key, or else that of its target. mv never changes it."""

    size = 3

    def change(self, name, value):
        """Writes the source, or deletes both keys, exactly once. Checks the previous value."""
        keys = [(prefix + name).encode() for prefix in (self.source, self.target)]
        writes = [op_put(keys[0], value.encode())] if value else list(map(op_delete, keys))
        step = next(self.steps)
        reply = eventually("the write is answered", lambda: self.client.txn(
            [value_is(b"step", b"%d" % step)],
            [*map(op_get, keys), *writes, op_put(b"step", b"%d" % (step + 1))], timeout=3))
        if reply.succeeded:
            found = [kv.value.decode() for op in reply.responses for kv in op.response_range.kvs]
            self.assertEqual(next(iter(found), None), self.model.get(name), name)
        self.model.pop(name, None)
        if value:
            self.model[name] = value

    def move_with_fault(self, rng, victim):
        """Returns whether the fault hit a move that was under way."""
        leader = self.cluster.leader()
        self.client = self.cluster.followers()[0].client
        process = self.spawn("mv", "kvctl", "mv", self.source, self.target, "--overwrite")
        threshold, hit = len(self.model) * rng.uniform(0.4, 0.9), False
        writes = 0
        while process.poll() is None:
            rest = eventually("a read", lambda: self.client.prefix(
                self.source.encode(), timeout=3, limit=150))
            if not hit and 0 < rest.count < threshold:
                (leader if victim == "leader" else process).kill()
                hit = True
            if writes > 2 + (len(self.model) - rest.count) // 32:  # more could starve the move
                continue
            writes += 1
            names = [kv.key.decode().removeprefix(self.source) for kv in rest.kvs]
            anywhere = f"{rng.randrange(2 * KEYS):05}"
            name = rng.choice(names) if names and rng.random() < 0.9 else anywhere
            self.change(name, str(rng.random()) if rng.random() < 0.8 else None)
        self.assertIn(process.returncode, (0, 4, 5 if victim == "leader" else -signal.SIGKILL),
                      self.read("mv.out"))
        if not leader.running():
            self.cluster.start(leader)
            self.cluster.wait_ready()
        return hit

    def test_no_write_is_lost_and_a_repeat_completes_the_move(self):
        rng = random.Random(SEED)
        self.source, self.target = "/app/a/", "/app/b/"
        self.model, self.steps = self.fill(self.source, KEYS), itertools.count()
        self.store({"step": "0"})
        victims = ["kvctl", "leader"] * 2
        for _ in range(40):
            if self.move_with_fault(rng, victims[-1]):
                victims.pop()
            left = self.pairs(self.source)
            self.assertEqual((self.pairs(self.target) | left).items() ^ self.model.items(), set())
            self.change("last", "a key for the repeat")
            self.kvctl("mv", self.source, self.target, "--overwrite")
            self.assertEqual(self.pairs(self.source), {})
            self.assertEqual(self.pairs(self.target).items() ^ self.model.items(), set())
            self.source, self.target = self.target, self.source
            if not victims:
                return
        self.fail("the faults never hit a running move")


if __name__ == "__main__":
    print(f"seed {SEED}", flush=True)
    report.main()
