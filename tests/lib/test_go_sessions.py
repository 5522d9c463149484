#!/usr/bin/env tests/tools/python
"""Sessions and elections of the Go package."""

import os
import signal
import socket
import subprocess
import threading
from typing import Any

from tests.harness import kvctl, report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import Cluster, eventually, reference_etcd
from tests.lib import drivers, packages
from tests.lib.drivers import Driver, Failed
from tests.lib.go_case import Case

STAGE = 2
NEEDS = ["servers"]

MANY = 10_000 if os.environ.get("LONG") else 1_000
NO_LEADER = {"Key": "", "Value": "", "Token": 0}


def setUpModule() -> None:
    drivers.build_go()


class RequestDelayer(packages.ReplyDropper):
    """Keeps the request with the marker and disconnects the client. deliver() forwards it."""

    def forward(self, source: socket.socket, target: socket.socket, requests: bool) -> None:
        try:
            while chunk := source.recv(65536):
                if requests and self.marker in chunk:
                    self.deliver = lambda: target.sendall(chunk)
                    self.listener.shutdown(socket.SHUT_RDWR)
                    source.shutdown(socket.SHUT_RDWR)
                    return
                target.sendall(chunk)
        except OSError:
            pass


class Sessions(Case):
    def sessions(self, names: str) -> Any:
        driver = self.driver()
        for name in names:
            driver("session", session=name, ttl=600)
        return driver

    def test_a_lock_is_reentrant_and_free_after_the_last_unlock(self) -> None:
        driver = self.sessions("st")
        token = driver("lock", "again", session="s", lock="a")
        self.assertEqual(driver("lock", "again", session="s", lock="b"), token)
        self.assertEqual(driver("lock", "again", session="s", lock="c", shared=True), token)
        for lock in "bac":
            with self.fails("busy"):
                driver("lock", "again", session="t", lock="d", wait=0)
            driver("put", "again-result", lock=lock)
            driver("unlock", lock=lock)
        self.assertGreater(driver("lock", "again", session="t", lock="d", wait=0), token)
        with self.fails("rejected: .*does not accept the option TTL"):
            driver("lock", "again", session="s", lock="a", ttl=5)
        with self.fails("rejected: .*needs a name"):
            driver("lock", "", session="s", lock="a")

    def test_a_forced_release_loses_one_lock_and_a_close_loses_all(self) -> None:
        driver = self.sessions("s")
        token = driver("lock", "forced", session="s", lock="a")
        driver("lock", "forced", session="s", lock="b")
        driver("lock", "kept", session="s", lock="c")
        self.force_release("forced", token)
        self.assertTrue(driver("lost", lock="a") and driver("lost", lock="b"))
        driver("lock", "forced", session="s", lock="d")
        with self.fails("lost"):
            driver("unlock", lock="a")
        for lock in "cd":
            driver("put", "kept-result", lock=lock)

        driver("close", session="s")
        self.assertEqual((self.count("kept/"), self.count("forced/")), (0, 0))
        self.assertTrue(driver("lost", lock="c", timeout=0))
        with self.fails("lost: .*session was closed"):
            driver("lock", "kept", session="s", lock="c")

    def test_the_holders_of_a_lock_exclude_its_waiters(self) -> None:
        driver = self.driver()
        self.assertIsNone(driver("holders", "seen"))
        tokens = [driver("lock", "seen", lock=owner, owner=owner, shared=True) for owner in "ab"]
        driver("enqueue", "seen")
        self.await_queue("seen", 3)
        self.assertEqual([(one["Token"], one["Owner"], one["PID"])
                          for one in driver("holders", "seen")],
                         [(token, owner, driver.process.pid) for token, owner in zip(tokens, "ab")])
        driver("check", lock="a")
        driver("unlock", lock="a")
        with self.fails("lost: .*released"):
            driver("check", lock="a")
        driver("session", session="s", ttl=60e-9)
        self.await_log(driver, "level=WARN .*time.Duration.* ttl=(59|60)ns")

    def test_waiters_that_are_removed_during_a_failover_do_not_queue_again(self) -> None:
        """The cluster records only the second removal."""
        follower, others, first = self.follower_first()
        second = self.driver([one.endpoint for one in [follower] + others])
        lease = self.kvctl("lease", "grant", "600").split()[1]  # of a holder that reads nothing
        self.kvctl("put", "evicted/" + lease.lstrip("0"), "", "--lease", lease)
        self.await_queue("evicted", 1)
        second("session", session="s", ttl=600)

        def reads() -> float:
            return sum(one.calls("Range", "OK") for one in self.members)

        before = reads()
        first.send("lock", "evicted", lock="a", ttl=600)
        self.await_queue("evicted", 2)
        eventually("the waiter has read its key", lambda: reads() > before)
        second.send("lock", "evicted", lock="a", session="s")
        queue = self.await_queue("evicted", 3)
        for waiter in (first, second):
            waiter.process.send_signal(signal.SIGSTOP)
        follower.kill()
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(self.cluster.start, follower)
        for hold in queue[1:]:
            self.force_release("evicted", hold.token)
        for waiter in (first, second):
            waiter.process.send_signal(signal.SIGCONT)
            with self.fails("lost"):
                waiter.receive()
        self.await_queue("evicted", 1)

    def test_closing_a_revoked_session_reports_the_loss(self) -> None:
        driver = self.driver()
        lease = driver("session", session="s", ttl=600)
        kvctl.must(self.members, "--command-timeout=60s", "lease", "revoke", "%x" % lease)
        with self.fails("lost"):
            driver("lock", "revoked", session="s", lock="a")
        with self.fails("lost"):
            driver("close", session="s")

    def test_a_restore_ends_a_session_and_the_hold_that_it_brings_back(self) -> None:
        with AppCluster("go-restore", size=1) as cluster:
            member, backup = cluster.start_and_wait().members[0], cluster.folder + "/backup"
            driver = self.driver([member.endpoint], cluster)
            driver("session", session="s", ttl=30)
            for lock in ("released", "kept"):
                driver("lock", lock, session="s", lock=lock)
            kvctl.must([member], "snapshot", "save", backup)
            driver("unlock", lock="released")
            cluster.restore(backup)

            self.assertTrue(driver("lost", lock="kept"))
            with self.fails("lost: .*restored"):
                driver("close", session="s")
            driver("lock", "released", lock="a", wait=20)

    def test_a_cycle_and_an_upgrade_are_deadlocks(self) -> None:
        first, second = self.sessions("s"), self.sessions("s")
        first("lock", "left", session="s", lock="a")
        second("lock", "right", session="s", lock="a", shared=True)
        first.send("lock", "right", session="s", lock="b")
        self.await_queue("right", 2)
        for name, reason in (("left", '"left".*"right"'), ("right", "wait for itself")):
            with self.fails("deadlock: .*" + reason):
                second("lock", name, session="s", lock="b")
        second("unlock", lock="a")
        first.receive()

    def test_random_waits_that_give_up_leave_no_hold(self) -> None:
        outcomes = self.driver()("contend", "random-", count=500 if os.environ.get("LONG") else 25,
                                 timeout=140)
        self.assertLessEqual({"acquired", "timeout"}, set(outcomes))
        eventually("every queue is empty", lambda: self.count("random-") == 0)

    def test_a_request_that_arrives_after_the_unlock_is_undone(self) -> None:
        """Manual setup without TLS: a proxy reads the requests."""
        cluster = self.enterContext(Cluster("go-delayed", size=2)).start_and_wait()
        member, other = cluster.members
        packages.await_request_ids(cluster.members)
        proxy = RequestDelayer(member, "delayed")
        self.addCleanup(proxy.close)
        driver = self.driver([proxy.endpoint, other.endpoint], cluster)
        driver("session", session="s", ttl=600)
        driver("lock", "delayed", session="s", lock="a")
        driver("unlock", lock="a")
        revision = member.client.range(b"delayed").header.revision

        proxy.deliver()
        eventually("the request is applied",
                   lambda: member.client.range(b"delayed").header.revision > revision)
        eventually("it is undone", lambda: not member.client.prefix(b"delayed/").kvs)
        driver("close", session="s")  # the session has outlived the hold

    def test_a_wait_that_is_given_up_on_a_paused_member_leaves_the_queue(self) -> None:
        follower, others, waiter = self.follower_first()
        holder = self.driver([one.endpoint for one in others])
        holder("lock", "paused", lock="a")
        waiter("session", session="s", ttl=600)
        follower.pause()
        self.addCleanup(follower.resume)
        with self.fails("timeout"):
            waiter("lock", "paused", session="s", lock="a", timeout=0.5)
        holder("unlock", lock="a")

        follower.resume()
        for _ in range(2):  # after whatever the member proposes for the abandoned call
            self.cluster.wait_writable(follower)
        self.await_queue("paused", 0)
        waiter("close", session="s")


class ManyLocks(Case):
    def hold(self, prefix: str, count: int, **options: Any) -> None:
        """Acquires all at once, and loses one of them while their member is down."""
        follower, _, driver = self.follower_first()
        driver("session", session="s", ttl=60)
        process, peak, done = "/proc/%d/" % driver.process.pid, [0, 0], threading.Event()

        def measure() -> None:
            while not done.wait(0.05):
                peak[:] = map(max, peak, (len(os.listdir(process + one)) for one in ("fd", "task")))

        meter = threading.Thread(target=measure)
        meter.start()
        self.addCleanup(meter.join)
        self.addCleanup(done.set)
        driver("hold-many", prefix, count=count, timeout=140, **options)
        self.assertEqual(self.count(prefix), count)
        victim = self.await_queue(prefix + "7", 1)[0]
        follower.kill()
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(self.cluster.start, follower)
        self.force_release(prefix + "7", victim.token)
        self.assertEqual(eventually("the loss is noticed", lambda: driver("lost-many"), 120, 0.2),
                         [victim.key.decode()])
        self.assertEqual(self.count(prefix), count - 1)
        driver("unlock-many")
        self.assertEqual(self.count(prefix), 0)
        self.assertLess(peak[0], 30, "file descriptors")
        self.assertLess(peak[1], 30 + 2 * (os.cpu_count() or 1), "threads")

    def test_a_session_holds_them_on_a_few_connections(self) -> None:
        self.hold("session-", MANY, session="s")

    def test_a_client_holds_them_on_a_few_connections(self) -> None:
        self.hold("client-", MANY if os.environ.get("LONG") else 300, ttl=60)


class Elections(Case):
    def test_candidates_lead_in_order_and_observers_follow(self) -> None:
        first, second, observer = self.driver(), self.driver(), self.driver()
        with self.fails("none"):
            observer("leader", "office")
        self.assertEqual(observer("observe", "office"), NO_LEADER)
        self.members[0].client.put(b"office/data", b"not a candidate")
        token = first("campaign", "office", value="alice", lock="a")
        leader = {"Key": self.await_queue("office", 1)[0].key.decode(), "Value": "alice",
                  "Token": token}
        self.assertEqual((observer("observed"), observer("leader", "office")), (leader, leader))
        for error, limit in (("busy: .*alice", {"wait": 0}), ("busy", {"wait": 0.2}),
                             ("timeout", {"timeout": 0.3})):
            with self.fails(error):
                second("campaign", "office", value="bob", lock="a", **limit)
            self.await_queue("office", 1)

        second.send("campaign", "office", value="bob", lock="a")
        waiting = self.await_queue("office", 2)[1]
        first("proclaim", value="alice:2", lock="a")
        self.assertEqual(observer("observed"), dict(leader, Value="alice:2"))
        first("put", "office-result", lock="a")
        first("resign", lock="a")
        self.assertEqual(second.receive(), waiting.token)
        self.assertEqual(observer("observed")["Value"], "bob")
        for op in ("put", "proclaim"):
            with self.fails("lost"):
                first(op, "office-result", lock="a")
        second("resign", lock="a")
        self.assertEqual(observer("observed"), NO_LEADER)

    def test_a_removed_candidate_and_a_removed_leader_learn_of_it(self) -> None:
        leader, candidate = self.driver(), self.driver()
        token = leader("campaign", "removed", lock="a", ttl=600)
        candidate.send("campaign", "removed", lock="a", ttl=600)
        self.force_release("removed", self.await_queue("removed", 2)[1].token)
        with self.fails("lost"):
            candidate.receive()
        self.force_release("removed", token)
        self.assertTrue(leader("lost", lock="a"))
        for op in ("proclaim", "resign"):
            with self.fails("lost"):
                leader(op, lock="a")
        self.await_queue("removed", 0)

    def test_kvctl_shares_the_election(self) -> None:
        driver = self.driver()
        self.assertEqual(driver("observe", "mixed"), NO_LEADER)
        elect = subprocess.Popen(
            kvctl.command(self.members, "--command-timeout=60s", "elect", "mixed", "from-kvctl"),
            stdout=subprocess.DEVNULL)
        self.addCleanup(elect.wait)
        self.addCleanup(elect.terminate)
        self.assertEqual(driver("observed")["Value"], "from-kvctl")
        with self.fails("busy: .*from-kvctl"):
            driver("campaign", "mixed", lock="a", wait=0)

    def test_bad_campaigns_are_rejected_and_so_is_a_server_without_fences(self) -> None:
        driver = self.driver()
        with self.fails("rejected: .*does not accept the option Shared"):
            driver("campaign", "bad", shared=True)
        for op in ("campaign", "leader", "observe"):
            with self.fails("rejected: .*needs a name"):
                driver(op, "")
        with Cluster("go-etcd", size=1, server=reference_etcd()) as etcd:
            other: Driver = self.driver([etcd.start_and_wait().members[0].endpoint], etcd)
            self.assertRaisesRegex(Failed, "^rejected: .*kvd.v1.Lock", other, "campaign", "etcd")


if __name__ == "__main__":
    report.main()
