#!/usr/bin/env tests/tools/python
"""kvctl mirror from Debian's etcd to kvd and back, while both are in use.

If MIRROR_SECONDS is above 0, both sides are also written to and killed for that long.
"""

import contextlib
import os
import random
import select
import shutil
import signal
import socket
import subprocess
import threading
import time
import unittest

from tests.harness import kvctl, report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import SERVER, WRAPPER, Cluster, environment, eventually, ReferenceEtcd

STAGE = 3
NEEDS = ["servers"]

ETCD = ReferenceEtcd()
SECONDS = float(os.environ.get("MIRROR_SECONDS", "0"))
SEED = int(os.environ.get("SEED", "1"))
REQUEST_MAX = 1536 << 10
OWN = b"_kvd/"
ALL = {"key": b"\0", "range_end": b"\0"}
KV = "etcdserverpb.KV/"
LEASE = "etcdserverpb.Lease/"


class Side:
    """A cluster of one member, with a client."""

    def __init__(self, name, server, options=None):
        self.cluster = Cluster(name, size=1, server=server, options=options)
        self.cluster.start()
        self.member = self.cluster.members[0]
        self.api = Api(self.member.endpoint)

    def close(self):
        self.api.close()
        self.cluster.close()

    def restart(self):
        self.member.kill()
        self.cluster.start()
        self.cluster.wait_ready()

    def put(self, key, value=b"", lease=0):
        return self.api.call(KV + "Put", key=key, value=value, lease=lease).header.revision

    def get(self, key):
        kvs = self.api.call(KV + "Range", key=key).kvs
        return kvs[0] if kvs else None

    def delete(self, key, range_end=b""):
        return self.api.call(KV + "DeleteRange", key=key, range_end=range_end)

    def puts(self, pairs, **more):
        """All in one transaction."""
        ops = [{"request_put": dict(key=key, value=value, **more)} for key, value in pairs]
        return self.api.call(KV + "Txn", success=ops).header.revision

    def grant(self, ttl, lease=0):
        return self.api.call(LEASE + "LeaseGrant", TTL=ttl, ID=lease).ID

    def revision(self):
        return self.api.call(KV + "Range", key=b"x").header.revision

    def compact(self):
        return self.api.call(KV + "Compact", revision=self.revision()).header

    def ttl(self, lease):
        return self.api.call(LEASE + "LeaseTimeToLive", ID=lease, keys=True)

    def keys(self):
        kvs = self.api.call(KV + "Range", **ALL).kvs
        return {kv.key: kv.value for kv in kvs if not kv.key.startswith(OWN)}


class Holder:
    """A lock holder. Use it in a with statement."""

    def __init__(self, side, ttl):
        self.lease = side.grant(ttl)
        self.key = b"lock/%x" % self.lease
        side.put(self.key, b"held", self.lease)
        self.stream = side.api.stream(LEASE + "LeaseKeepAlive")
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.renew, daemon=True)
        self.thread.start()

    def renew(self):
        while not self.over.wait(0.3):
            self.stream.send(ID=self.lease)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()
        self.stream.cancel()


class Writers:
    """Clients that put, delete and briefly hold locks. Use it in a with statement."""

    def __init__(self, side, number=4):
        self.side = side
        self.done = 0
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=(random.Random(i),), daemon=True)
                        for i in range(number)]
        for thread in self.threads:
            thread.start()

    def write(self, dice):
        while not self.over.is_set():
            try:
                self.write_once(dice)
                self.done += 1
            except Failed:
                time.sleep(0.05)

    def write_once(self, dice):
        key = b"w/%d" % dice.randrange(500)
        kind = dice.randrange(10)
        if kind == 0:
            self.side.delete(key)
        elif kind == 1:
            self.side.puts([(b"t/%d" % i, key) for i in range(dice.randrange(1, 128))])
        elif kind == 2:
            lease = self.side.grant(dice.choice((2, 60)))
            self.side.put(b"lock/%x" % lease, key, lease)
            if dice.randrange(2):
                self.side.api.call(LEASE + "LeaseRevoke", ID=lease)
        else:
            self.side.put(key, os.urandom(dice.randrange(200)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.over.set()
        for thread in self.threads:
            thread.join()


class Switch:
    """An address that leads to one side until a client sends the marker, then to another."""

    def __init__(self, first, marker, second):
        self.side, self.marker, self.second = first, marker, second
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = "http://127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with self.listener, contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self.relay, args=(client,), daemon=True).start()

    def relay(self, client):
        side, sent = self.side, b""
        host, port = side.member.client_url.split("//")[1].split(":")
        with client, contextlib.suppress(OSError), \
                socket.create_connection((host, int(port))) as server:
            while True:
                sender = select.select([client, server], [], [])[0][0]
                data = sender.recv(65536)
                sent += data if sender is client else b""
                if self.marker in sent:
                    self.side = self.second
                if not data or side is not self.side:
                    return
                (server if sender is client else client).sendall(data)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)


class Mirror:
    """A running kvctl mirror. Use it in a with statement."""

    def __init__(self, source, target, *more):
        self.ends = source, target
        self.log_path = os.path.join(target.cluster.folder, "mirror.log")
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                WRAPPER + kvctl.command([target.member], *self.words("mirror", more)),
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment())

    def words(self, command, more=()):
        return command.split() + ["--from", self.ends[0].member.client_url, *more]

    def run(self, command, *more):
        """Runs another kvctl command with the same source and target."""
        return kvctl.run([self.ends[1].member], *self.words(command, more))

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            print("--- mirror:\n" + self.log(), flush=True)
        self.stop(signal.SIGKILL)

    def stop(self, number=signal.SIGTERM):
        if self.process.poll() is None:
            self.process.send_signal(number)
        return self.process.wait(20)

    def log(self):
        with open(self.log_path, encoding="utf-8") as log:
            return log.read()

    def wait_equal(self):
        source, target = self.ends
        eventually("the same keys on both sides", lambda: source.keys() == target.keys())


class FromEtcd(unittest.TestCase):
    servers = (ETCD, SERVER)

    def setUp(self):
        self.sides = []
        for number, server in enumerate(self.servers):
            self.sides.append(Side("%s-%d" % (self.id().split(".", 1)[1], number), server,
                                   {"--max-txn-ops": "128" if number else "1000"}))
            self.addCleanup(self.sides[-1].close)
        for side in self.sides:
            side.cluster.wait_ready()

    def must(self, mirror, command, *more):
        done = mirror.run(command, *more)
        self.assertEqual(done.returncode, 0, done.stderr + done.stdout + mirror.log())
        return done.stdout

    def test_initial_copy_and_later_changes(self):
        source, target = self.sides
        rows = {b"\0\xff\n": b"binary", b"empty": b"", b"large": os.urandom(1400000),
                b"_kvx": b"not ours"}
        for key, value in rows.items():
            source.put(key, value)
        # The lock's waiters are queued in a different order than their keys sort.
        line = [source.grant(60, lease) for lease in (0x300, 0x100, 0x200)]
        for lease in line:
            source.put(b"lock/%x" % lease, b"", lease)
        with Mirror(source, target) as mirror:
            mirror.wait_equal()
            self.assertEqual(self.line(target), [b"lock/%x" % lease for lease in line])
            # Each revision is copied atomically.
            source.puts([(b"all/%d" % i, b"%d" % i) for i in range(128)])
            source.puts([(b"more/%d" % i, b"%d" % i) for i in range(700)])
            source.put(b"largest", os.urandom(REQUEST_MAX - 100))
            source.delete(b"empty")
            source.put(b"lock/100", b"again", 0x100)
            with Holder(source, 2) as short:  # the large values may take longer than its TTL
                eventually("the key is mirrored", lambda: target.get(short.key))
                self.assertEqual(target.get(short.key).lease, short.lease)
            mirror.wait_equal()
            made = {target.get(b"all/%d" % i).create_revision for i in (0, 64, 127)}
            self.assertEqual(len(made), 1, "a transaction arrived in parts")
            eventually("its lease ended", lambda: target.get(short.key) is None)
            eventually("so it did there", lambda: target.ttl(short.lease).TTL == -1)
            self.assertIn("equal", self.must(mirror, "mirror status"))
            target.put(b"foreign", b"")
            target.put(b"lock/100", b"changed", 0x100)
            done = mirror.run("mirror status")
            self.assertEqual(done.returncode, 4, done.stderr)
            self.assertIn('only at the target: "foreign"', done.stdout)
            self.assertIn('different value: "lock/100"', done.stdout)

    @staticmethod
    def line(side):
        kvs = side.api.call(KV + "Range", key=b"lock/", range_end=b"lock0").kvs
        return [kv.key for kv in sorted(kvs, key=lambda kv: kv.create_revision)]

    def test_downtime_and_compaction(self):
        source, target = self.sides
        with Holder(source, 2) as holder:
            for start in range(0, 300, 100):
                source.puts([(b"k/%d" % i, b"%d" % i) for i in range(start, start + 100)])
            with Mirror(source, target) as mirror:
                mirror.wait_equal()
                mirror.stop(signal.SIGKILL)
            source.delete(b"k/7")
            source.put(b"k/8", b"changed")
            source.api.call(KV + "Compact", revision=source.put(b"new", b""))
            time.sleep(2.5)
            self.assertIsNotNone(target.get(holder.key), "the key was lost with the mirror")
            with Mirror(source, target) as mirror:
                mirror.wait_equal()
                self.assertIsNotNone(target.get(holder.key))
                self.assertEqual(target.get(b"k/5").version, 1, "all keys were copied again")
                self.assertEqual(mirror.stop(), 0)
        target.put(b"k/9", b"by hand")
        with Mirror(source, target) as mirror:
            self.assertNotEqual(mirror.process.wait(20), 0)
            self.assertIn('the key "k/9"', mirror.log())
        with Mirror(source, target, "--replace") as mirror:
            mirror.wait_equal()

    def test_cutover_undo_and_failback(self):
        source, target = self.sides
        for i in range(100):
            source.put(b"k/%d" % (i % 50), b"%d" % i)
        with Mirror(source, target) as mirror:
            with Holder(source, 2) as holder:
                mirror.wait_equal()
                with Mirror(source, target):
                    eventually("two are noticed", lambda: "another mirror" in mirror.log())
                self.must(mirror, "mirror cutover")
                with self.assertRaises(Failed):
                    source.put(b"k/1", b"late")
                self.assertLess(target.ttl(holder.lease).grantedTTL, 10)
                self.assertGreaterEqual(target.revision(), source.revision(), "tokens go back")
                self.must(mirror, "mirror cutover", "--undo")
                source.put(b"k/1", b"in time")
                mirror.wait_equal()
                self.must(mirror, "mirror cutover")
                self.must(mirror, "mirror cutover")
                target.put(b"k/2", b"at the target")
                self.assertNotEqual(mirror.run("mirror cutover", "--undo").returncode, 0)
                time.sleep(2.5)
                self.assertIsNotNone(target.get(holder.key), "its holder has not moved yet")
            self.assertEqual(mirror.process.wait(30), 0, "all have moved")
        with Mirror(target, source) as back:
            back.wait_equal()
            self.must(back, "mirror cutover")
            source.put(b"k/3", b"home again")
            with self.assertRaises(Failed):
                target.put(b"k/3", b"late")

    def test_a_mirror_that_missed_both_cutovers_exits(self):
        source, target = self.sides
        source.put(b"k", b"1")
        with Mirror(source, target) as mirror:
            mirror.wait_equal()
            self.must(mirror, "mirror cutover")
            mirror.process.send_signal(signal.SIGSTOP)
            with Mirror(target, source) as back:
                target.put(b"k", b"2")
                back.wait_equal()
                self.must(back, "mirror cutover")
            mirror.process.send_signal(signal.SIGCONT)
            self.assertEqual(mirror.process.wait(60), 0, mirror.log())
        with self.assertRaises(Failed):
            target.put(b"k", b"late")

    def test_a_mirror_exits_although_its_former_source_is_busy(self):
        source, target = self.sides
        source.put(b"lock", lease=source.grant(600))
        with Mirror(source, target) as mirror:
            mirror.wait_equal()
            self.must(mirror, "mirror cutover")
            eventually("the handover", lambda: "The target is independent" in mirror.log())
            time.sleep(0.1)  # most likely it now waits for events
            mirror.process.send_signal(signal.SIGSTOP)
            with Mirror(target, source) as back:
                back.wait_equal()
                self.must(back, "mirror cutover")
            with Writers(source, number=1):
                mirror.process.send_signal(signal.SIGCONT)
                self.assertEqual(mirror.process.wait(60), 0, mirror.log())

    def test_a_cutover_replaces_a_lease_that_the_target_lost(self):
        source, target = self.sides
        lease = source.grant(3600)
        with Mirror(source, target) as mirror:
            mirror.wait_equal()
            eventually("the lease is copied", lambda: target.ttl(lease).TTL > 0)
            target.api.call(LEASE + "LeaseRevoke", ID=lease)
            self.must(mirror, "mirror cutover")
            self.assertEqual(target.ttl(lease).grantedTTL, 3600)

    def test_a_lost_site(self):
        source, target = self.sides
        source.puts([(b"k/%d" % i, b"%d" % i) for i in range(50)])
        source.put(b"lock/77", b"", source.grant(10, 0x77))
        with Mirror(source, target) as mirror:
            mirror.wait_equal()
            refused = mirror.run("mirror cutover", "--source-lost")
            self.assertIn("the source responds", refused.stderr)
            self.assertEqual(refused.returncode, 4)
            last = source.revision()
            source.member.kill()
            if self.servers[1] == ETCD:
                refused = mirror.run("mirror cutover", "--source-lost")
                self.assertIn("--allow-lower-revision", refused.stderr)
                self.assertEqual(refused.returncode, 4)
                self.must(mirror, "mirror cutover", "--source-lost", "--allow-lower-revision")
            else:
                self.must(mirror, "mirror cutover", "--source-lost")
                self.assertGreater(target.revision(), last + 10 ** 9)
            target.put(b"k/1", b"life goes on")
            self.assertEqual(mirror.process.wait(60), 0)
            self.assertLessEqual(target.ttl(0x77).TTL, 10)
            source.cluster.start()
            source.cluster.wait_ready()
            source.put(b"k/1", b"by one who has not heard of it")
        with Mirror(source, target) as mirror:
            self.assertEqual(mirror.process.wait(30), 0)
        self.assertEqual(target.get(b"k/1").value, b"life goes on")
        with Mirror(target, source) as back:
            self.assertNotEqual(back.process.wait(20), 0)
            self.assertIn('the key "k/1"', back.log())
        with Mirror(target, source, "--replace") as back:
            back.wait_equal()

    def test_failback_after_a_failover_to_the_former_source(self):
        first, second = self.sides
        first.put(b"k", b"1")
        with Mirror(first, second) as mirror:
            mirror.wait_equal()
            self.must(mirror, "mirror cutover")
        second.put(b"k", b"2")
        with Mirror(second, first) as mirror:
            mirror.wait_equal()
            mirror.stop()
            second.member.kill()
            self.must(mirror, "mirror cutover", "--source-lost", "--allow-lower-revision")
        last = first.put(b"k", b"3")
        second.restart()
        self.assertEqual(mirror.run("mirror", "--once").returncode, 4)
        refused = kvctl.run([second.member], "mirror", "cutover", "--from", first.member.client_url)
        self.assertEqual(refused.returncode, 4, refused.stderr)
        with Mirror(first, second) as mirror:
            mirror.wait_equal()
            self.must(mirror, "mirror cutover")
        self.assertGreater(second.put(b"k", b"4"), last)

    def test_queued_locks_keep_their_tokens(self):
        source, target = self.sides

        def enqueue(lease):
            for _ in range(50):
                source.put(b"not mirrored", b"")
            return source.put(b"lock/%x" % lease, b"", source.grant(600, lease))

        tokens = {0x1: enqueue(0x1)}
        with Mirror(source, target, "--prefix", "lock/"):
            eventually("the holder is copied", lambda: target.get(b"lock/1"))
            tokens[0x2] = enqueue(0x2)
            eventually("the waiter follows", lambda: target.get(b"lock/2"))
        for lease, token in tokens.items():
            self.assertGreaterEqual(target.get(b"lock/%x" % lease).create_revision, token)

    def expect_divergence(self, mirror, kept):
        self.assertEqual(mirror.process.wait(60), 4, mirror.log())
        self.assertIn("does not continue the mirrored history", mirror.log())
        self.assertEqual(self.sides[1].keys(), kept)

    def test_a_source_with_another_history_changes_nothing(self):
        """Each new history has passed the mirrored revision when the mirror sees it."""
        source, target = self.sides
        data, metrics = source.member.data_dir, os.path.join(target.cluster.folder, "metrics")
        source.put(b"shared", b"")
        source.member.terminate()
        shutil.copytree(data, data + ".old")
        source.restart()
        with Mirror(source, target, "--metrics-file", metrics) as mirror:
            source.put(b"abandoned", b"")
            mirror.wait_equal()
            source.restart()  # an ordinary restart is no new history
            source.put(b"abandoned too", b"")
            mirror.wait_equal()
            kept = target.keys()
            mirror.process.send_signal(signal.SIGSTOP)
            source.member.kill()
            shutil.rmtree(data)
            os.rename(data + ".old", data)
            source.restart()
            for number in range(10):
                source.put(b"new/%d" % number, b"")
            mirror.process.send_signal(signal.SIGCONT)
            self.expect_divergence(mirror, kept)
        with open(metrics, encoding="ascii") as file:
            self.assertIn("kvd_mirror_diverged 1\n", file.read())
        source.member.kill()
        shutil.rmtree(data)
        source.restart()
        for number in range(10):
            source.put(b"rebuilt/%d" % number, b"")
        for prepare in (source.revision, source.compact):
            prepare()
            with Mirror(source, target) as mirror:
                self.expect_divergence(mirror, kept)
        with Mirror(source, target, "--replace") as mirror:
            mirror.wait_equal()

    def test_another_history_in_the_middle_of_a_copy_deletes_nothing(self):
        source, target = self.sides
        rebuilt = Side(self.id().split(".", 1)[1] + "-rebuilt", self.servers[0])
        self.addCleanup(rebuilt.close)
        rebuilt.cluster.wait_ready()
        for side in self.sides:
            side.puts([(b"k/%03d" % number, b"") for number in range(100)])
        while rebuilt.revision() <= source.revision():
            rebuilt.put(b"a")
        kept = target.keys()
        switch = Switch(source, b"k/063\0", rebuilt)  # where the second page begins
        self.addCleanup(switch.close)
        done = kvctl.run([target.member], "mirror", "--from", switch.url, "--once", "--replace")
        self.assertIs(switch.side, rebuilt, done.stderr)
        self.assertEqual(len(target.keys()), len(kept), done.stderr)
        self.assertEqual(done.returncode, 4, done.stderr)

    def test_a_cutover_moves_a_lease_with_large_values(self):
        """Together they exceed the work limit of one transaction."""
        source, target = self.sides
        lease = source.grant(300)
        for number in range(17):
            source.put(b"large/%d" % number, bytes([number]) * (1 << 20), lease)
        with Mirror(source, target) as mirror:
            eventually("all are copied", lambda: len(target.ttl(lease).keys) == 17, 120)
            self.assertGreater(target.ttl(lease).grantedTTL, 300)
            self.must(mirror, "mirror cutover")
            self.assertEqual(target.ttl(lease).grantedTTL, 300)
            self.assertEqual(len(target.ttl(lease).keys), 17)

    def test_no_delete_is_lost_after_a_cutover(self):
        source, target = self.sides
        source.puts([(b"job/%d" % i, b"") for i in range(3)])
        with Mirror(source, target) as mirror, Holder(source, 2) as holder:
            mirror.wait_equal()
            self.must(mirror, "mirror cutover")
            if self.servers[0] != ETCD:
                with self.assertRaisesRegex(Failed, "read-only after a cutover"):
                    source.delete(b"job/0")
                return
            target.put(b"job/1", b"written since")
            source.delete(b"job/0", b"job/2")
            source.delete(holder.key)
            eventually("the deletes arrived", lambda: target.keys() == {
                b"job/1": b"written since", b"job/2": b""})
            self.assertIn('"job/1" was deleted at the source', mirror.log())

    def test_a_lost_lock_delays_the_completion(self):
        source, target = self.sides
        with Mirror(source, target) as mirror:
            with Holder(source, 3) as holder:
                mirror.wait_equal()
                self.must(mirror, "mirror cutover")
                mirror.process.send_signal(signal.SIGSTOP)
                eventually("the lock expires", lambda: not target.get(holder.key))
                mirror.process.send_signal(signal.SIGCONT)
                eventually("it is named", lambda: '"lock" can have two holders' in mirror.log())
                self.assertRaises(subprocess.TimeoutExpired, mirror.process.wait, 3)
            self.assertEqual(mirror.process.wait(30), 0)

    def test_prefixes(self):
        source, target = self.sides
        source.puts([(b"a/1", b"1"), (b"a/2", b"2"), (b"b/1", b"3")])
        target.put(b"others", b"stays")
        options = "--prefix", "a/", "--to-prefix", "copy/"
        with Mirror(source, target, *options) as mirror:
            eventually("the key is mirrored", lambda: target.get(b"copy/2"))
            source.put(b"a/3", b"4")
            source.put(b"b/2", b"4")
            eventually("the next key is mirrored", lambda: target.get(b"copy/3"))
            self.must(mirror, "mirror status", *options)
            self.assertEqual(list(target.keys()), [b"copy/1", b"copy/2", b"copy/3", b"others"])
            with Mirror(source, target, "--prefix", "a/", "--to-prefix", "copy/a/") as other:
                self.assertNotEqual(other.process.wait(20), 0)
            self.assertIn("another mirror writes to the overlapping", mirror.log())
        with Mirror(source, target, "--once") as mirror:
            self.assertNotEqual(mirror.process.wait(20), 0)

    @unittest.skipUnless(SECONDS, "only in soak")
    def test_kills_and_compactions_under_writes(self):
        source, target = self.sides
        dice = random.Random(SEED)
        with Writers(source) as writers:
            mirror = Mirror(source, target)
            end = time.monotonic() + SECONDS
            while time.monotonic() < end:
                time.sleep(dice.uniform(0.2, 3))
                harm = dice.choice(("mirror", "kill", "source", "target", "compact", "status"))
                print(harm, end=" ", flush=True)
                if harm in ("mirror", "kill"):
                    mirror.stop(signal.SIGKILL if harm == "kill" else signal.SIGTERM)
                    mirror = Mirror(source, target)
                elif harm == "compact":
                    eventually("it is compacted", source.compact)
                elif harm == "status":
                    self.must(mirror, "mirror status")
                else:
                    {"source": source, "target": target}[harm].restart()
        with mirror:
            self.assertGreater(writers.done, 0)
            mirror.wait_equal()
            self.must(mirror, "mirror status")


class FromKvd(FromEtcd):
    servers = (SERVER, ETCD)

    def use_kvd_as_target(self):
        """For tests that advance the target further than writes can advance etcd."""
        self.sides[1] = Side(self.id().split(".", 1)[1] + "-kvd", SERVER)
        self.addCleanup(self.sides[1].close)
        self.sides[1].cluster.wait_ready()

    def test_failback_after_a_failover_to_the_former_source(self):
        self.use_kvd_as_target()
        super().test_failback_after_a_failover_to_the_former_source()

    def test_queued_locks_keep_their_tokens(self):
        self.use_kvd_as_target()
        super().test_queued_locks_keep_their_tokens()

    def setUp(self):
        if not SECONDS and not any(word in self.id() for word in (
                "copied", "history", "delete", "lost_site", "failback")):
            self.skipTest("only in soak")
        super().setUp()


if __name__ == "__main__":
    report.main()
