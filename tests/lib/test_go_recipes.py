#!/usr/bin/env tests/tools/python
"""Watches, views, registrations, the leader loop, OncePer and the logs of the Go package, and what
they do after failovers and restores."""

import contextlib
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import threading
import time
import unittest
from typing import Any

from tests.harness import kvctl, report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import Cluster, Member, eventually
from tests.lib import drivers, packages
from tests.lib.go_case import SECONDS, Case

STAGE = 2
NEEDS = ["servers"]

LONG = os.environ.get("LONG")
PERIOD = 365 * 86400  # seconds; the longest that kvctl accepts
TOO_LARGE = "v" * (4 << 20)


def setUpModule() -> None:
    drivers.build_go()


class Cutter(packages.ReplyDropper):
    """cut() makes the client fail over, although its other connections still work."""

    def __init__(self, member: Member) -> None:
        super().__init__(member, "cut-here")

    def cut(self, driver: Any) -> None:
        self.seen.clear()
        driver("get", "cut-here")

    def forward(self, source: socket.socket, target: socket.socket, requests: bool) -> None:
        with contextlib.suppress(OSError):
            while chunk := source.recv(65536):
                if requests and self.marker in chunk and not self.seen.is_set():
                    self.seen.set()
                    break
                target.sendall(chunk)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


class Delayer(packages.ReplyDropper):
    """Delays the requests with the marker until resume is set."""

    def __init__(self, member: Member, marker: str) -> None:
        self.resume = threading.Event()
        super().__init__(member, marker)

    def forward(self, source: socket.socket, target: socket.socket, requests: bool) -> None:
        with contextlib.suppress(OSError):
            while chunk := source.recv(65536):
                if requests and self.marker in chunk:
                    self.seen.set()
                    self.resume.wait(SECONDS)
                target.sendall(chunk)


class Watches(Case):
    def test_a_watch_and_a_view_follow_the_history_through_failovers(self) -> None:
        follower, others, watcher = self.follower_first()
        viewer = self.driver([follower.endpoint])  # it has to discover the others
        writer = self.driver([one.endpoint for one in others])
        state: dict[str, str] = {}
        events: list[list[Any]] = []
        states = [dict(state)]

        def write(key: str, value: str) -> None:
            revision = writer("put", key, value=value)
            events.append([revision, key, value, state.get(key, "")])
            state[key] = value
            states.append(dict(state))

        watcher("watch", "w/")
        viewer("view", "w/")
        write("w/0", "before the first loop")
        self.assertEqual(watcher("events", count=1), events)
        watcher.send("events", count=94)
        viewer.send("await-view", "w/end", value="end", timeout=140)
        self.addCleanup(follower.resume)
        for number in range(90):
            if number == 45:
                follower.pause()
            write("w/%d" % random.randrange(3), str(number))
        write("w/3", "last")
        write("w/end", "end")
        seen = [states.index(one) for one in viewer.receive()]
        self.assertEqual((seen, seen[-1]), (sorted(seen), len(states) - 1))
        self.assertEqual(viewer("view-state", "w/3")[1:], [5, "last"])

        kvctl.must(others, "--command-timeout=60s", "del", "w/", "--prefix")
        revision = others[0].client.range(b"w/").header.revision
        events += [[revision, key, "", value] for key, value in sorted(state.items())]
        self.assertEqual(watcher.receive(), events[1:95])  # it stops within the last revision
        self.assertEqual(watcher("events", count=3), events[95:])
        self.assertLessEqual({len(one) for one in viewer("await-view", "w/end")}, {0, 5})
        self.await_log(watcher, 'level=INFO msg="kvd: failed over" from=' + follower.client_url)
        viewer("close-view")
        self.assertEqual((viewer("await-view", "w/end"), viewer("view-state")[0]), (None, False))

    def test_a_watch_begins_at_a_revision_and_ends_with_the_reason(self) -> None:
        driver = self.driver()
        first = driver("put", "r", value="1")
        driver("watch", "r", revision=first + 2)
        revisions = [driver("put", "r", value=value) for value in "234"]
        self.assertEqual([event[0] for event in driver("events", count=2)], revisions[1:])
        driver("watch", "r", revision=first)
        self.assertEqual(driver("events", count=1), [[first, "r", "1", ""]])
        self.kvctl("compaction", str(revisions[-1]))
        for error, options in (("compacted", {"revision": first}),
                               ("rejected: .*negative", {"revision": -1}),
                               ("rejected: .*accepts only", {"count": 1})):
            driver("watch", "r", **options)
            with self.fails(error):
                driver("events")
        driver("watch", "r")
        driver("view", "r")
        driver("close-client")
        for op in ("events", "await-view"):
            with self.fails("closed"):
                driver(op, "r")

    def test_a_view_waits_for_the_revision_of_any_write(self) -> None:
        driver = self.connect(self.cluster.app.contexts_file)
        driver("view", "own/")
        for number in range(10):
            revision = driver("put", "own/key", value=str(number))
            self.assertGreaterEqual(driver("view-wait", revision=revision), revision)
            self.assertEqual(driver("view-state", "own/key")[2], str(number))
            revision = driver("put", "elsewhere")
            self.assertGreaterEqual(driver("view-wait", revision=revision), revision)
        with self.fails("timeout: .*is at revision"):
            driver("view-wait", revision=revision + 1000, timeout=0.1)
        driver("close-view")
        with self.fails("closed"):
            driver("view-wait", revision=revision + 1000)

    def test_a_view_loads_several_pages(self) -> None:
        driver = self.driver()
        driver("session", session="s", ttl=600)
        driver("hold-many", "pages-", count=200, session="s")
        driver("view", "pages-")
        self.assertEqual(driver("view-state")[1], 200)


class Recipes(Case):
    def test_a_registration_heals_and_leaves_another_lease_alone(self) -> None:
        first, second, store = self.driver(), self.driver(), self.members[0].client

        def await_key(value: bytes, driver: Any) -> Any:
            return eventually("the key is back", lambda: store.get(b"service").value == value
                              and driver("registered") and store.get(b"service"), SECONDS)

        first("register", "service", value="1", ttl=600)
        self.assertTrue(first("registered"))
        store.delete(b"service")
        await_key(b"1", first)
        self.await_log(first, 'level=WARN msg="kvd: registered key was deleted.* key=service')
        first("update", value="2")
        store.put(b"service", b"without a lease")
        lease = await_key(b"2", first).lease
        self.kvctl("lease", "revoke", "%x" % lease)
        found = await_key(b"2", first)
        self.assertNotIn(found.lease, (0, lease))
        self.await_log(first, 'level=WARN msg="kvd: lease lost" lease=%x' % lease)
        self.assertNotIn("the lock was lost", first("logs"))

        second("register", "service", value="other", ttl=600)
        second("update", value="3")
        self.assertEqual((second("registered"), store.get(b"service")), (False, found))
        with self.fails("timeout: .*not registered"):
            second("registration-wait", timeout=0.1)
        second.send("registration-wait")
        first("unregister")
        second.receive()
        self.assertEqual(second("get", "service"), "3")
        await_key(b"3", second)
        self.assertFalse(first("registered"))
        with self.fails("closed"):
            first("update", value="late")
        with self.fails("closed"):
            first("registration-wait")
        second("close-client")
        self.assertIsNone(store.get(b"service"))
        with self.fails("rejected: .*key is not provided"):
            first("register", "")

    def test_a_value_that_is_too_large_is_not_sent_again(self) -> None:
        driver = self.driver()
        driver("register", "large", value="small", ttl=600)
        for op in ("update", "campaign"):
            with self.fails("(rejected|unknown): .*larger than max"):
                driver(op, "large", value=TOO_LARGE, timeout=30)
        self.members[0].client.delete(b"large")
        eventually("the old value is back", lambda: driver("get", "large") == "small", SECONDS)

    def test_a_leader_loop_campaigns_again_only_after_a_loss(self) -> None:
        driver = self.driver()
        driver("lead", "loop", value="me", ttl=600)
        self.assertEqual(driver("step"), "start")
        self.force_release("loop", self.await_queue("loop", 1)[0].token)
        self.assertEqual([driver("step"), driver("step")], ["end", "start"])
        self.await_log(driver, 'level=WARN msg="kvd: lock lost" name=loop')
        driver("finish", value="failed")
        self.assertEqual((driver("step"), self.count("loop/")), ("returned failed", 0))
        driver("lead", "")
        self.assertIn("needs a name", driver("step"))
        driver("lead", "loop", ttl=600)
        self.assertEqual(driver("step"), "start")
        driver("close-client")
        self.assertEqual([driver("step"), driver("step")],
                         ["end", "returned kvd: the client is closed"])

    def test_a_leader_loop_stops_without_closing_the_client(self) -> None:
        leader, standby = self.driver(), self.driver()
        leader("lead", "stopped", ttl=600)
        self.assertEqual(leader("step"), "start")
        standby("lead", "stopped", ttl=600)
        self.await_queue("stopped", 2)
        standby("stop-leading")
        self.assertRegex(standby("step"), "^returned .*canceled")
        self.await_queue("stopped", 1)
        leader("stop-leading")
        self.assertEqual([leader("step"), leader("step")], ["end", "returned context canceled"])
        self.assertIsNone(leader("holders", "stopped"))

    def test_a_job_that_another_period_displaces_warns(self) -> None:
        start = int(time.time()) // PERIOD * PERIOD
        for name, records, warns in (("same", (start - PERIOD, start), False),
                                     ("later", (start + 3600,), True),
                                     ("together", (start - 3600, start), True)):
            driver = self.driver()
            for record in records:
                driver("put", name + ".period", value=str(record))
            self.assertEqual(driver("once", name, period=PERIOD), 0)
            self.assertEqual("use another name" in driver("logs"), warns, name)

    def test_a_job_starts_once_per_period_in_go_and_kvctl(self) -> None:
        driver, start = self.driver(), int(time.time()) // PERIOD * PERIOD
        words = ("lock", "job", "--once-per", "%ds" % PERIOD, "--", "echo", "ran")

        def once(**options: Any) -> Any:
            return driver("once", "job", **{"period": PERIOD, "value": "job-result", **options})

        driver("lock", "job", lock="a")
        self.assertEqual((once(), driver("get", "job.period")), (0, None))
        driver("unlock", lock="a")
        self.assertEqual((self.kvctl(*words), once()), ("ran\n", 0))
        driver("delete", "job.period")
        self.assertEqual((once(), self.kvctl(*words)), (1, ""))
        for _ in range(5):
            driver("put", "job.period", value=str(start - PERIOD))
            with subprocess.Popen(kvctl.command(self.members, "--command-timeout=60s", *words),
                                  stdout=subprocess.PIPE, text=True) as other:
                self.assertEqual(once(count=8) + other.communicate()[0].count("ran"), 1)
            self.assertEqual(driver("get", "job.period"), str(start))

        driver("delete", "job.period")
        with self.fails("rejected: .*key is not provided"):  # a failed job has used its period
            once(value="")
        self.assertEqual(once(), 0)
        driver("put", "job.period", value=str(start + PERIOD))
        self.assertEqual(once(), 0)
        for record in (str(start + PERIOD + 1), "-1", ""):
            driver("put", "job.period", value=record)
            with self.fails("rejected: .*job.period"):
                once()
        with self.fails("rejected: .*at least 1s"):
            once(period=0)
        self.assertEqual(self.count("job/"), 0)

    @unittest.skipUnless(LONG, "for make soak")
    def test_a_job_does_not_wait_for_the_end_of_an_outage(self) -> None:
        with self.fails("timeout"):
            self.driver([packages.DEAD])("once", "outage", period=PERIOD)

    def test_a_session_that_is_alone_follows_a_replaced_member(self) -> None:
        with AppCluster("go-replaced", 1, {"--strict-reconfig-check=false": None}) as cluster:
            old = cluster.start_and_wait().members[0]
            driver = self.driver([old.endpoint], cluster)
            driver("session", session="s", ttl=600)
            new = cluster.add()

            def lists() -> float:
                return old.calls("MemberList", "OK")

            eventually("its URL is published", lambda: new.client_url in
                       kvctl.must([old], "member", "list"), SECONDS)
            before = lists()
            eventually("the client reads the list", lambda: lists() > before + 1, SECONDS, 0.1)
            kvctl.must([new], "--command-timeout=60s", "member", "remove", old.name)
            old.kill()
            driver("close", session="s")

    def test_closing_a_client_at_any_moment_leaves_nothing(self) -> None:
        driver = self.driver([one.endpoint for one in self.members])
        driver("lock", "closing", lock="a", ttl=600)
        driver("close-randomly", "closing", count=500 if LONG else 60, timeout=140)


class Recovery(Case):
    """Each test has a member of its own."""

    @classmethod
    def setUpClass(cls) -> None:
        pass

    def start(self, kind: Any = AppCluster, options: Any = None) -> None:
        self.cluster = self.enterContext(kind("go-recovery", 1, options))
        self.members = self.cluster.start_and_wait().members
        self.member = self.members[0]
        packages.await_request_ids(self.members)

    def start_behind_proxy(self) -> None:
        """Manual setup without TLS: a proxy reads the requests."""
        self.start(Cluster, packages.LostReplies.options)

    def restart(self, data_dir: str) -> None:
        self.member.kill()
        shutil.rmtree(self.member.data_dir)
        os.rename(data_dir, self.member.data_dir)
        self.cluster.start_and_wait()

    def test_failovers_cost_no_position_event_socket_or_goroutine(self) -> None:
        self.start_behind_proxy()
        proxy = Cutter(self.member)
        self.addCleanup(proxy.close)
        driver = self.driver([proxy.endpoint])
        driver("lock", "flat", lock="a", ttl=600)
        driver("session", session="s", ttl=600)
        for length, options in enumerate(({"ttl": 600}, {"session": "s"}), 2):
            driver("enqueue", "flat", **options)
            queue = self.await_queue("flat", length)
        driver("register", "registered", ttl=600)
        driver("view", "key")

        def usage() -> tuple[int, int]:
            return len(os.listdir("/proc/%d/fd" % driver.process.pid)), driver("goroutines")

        def fail_over(numbers: range) -> None:
            for number in numbers:
                proxy.cut(driver)
                driver("put", "key", value=str(number))
                driver("await-view", "key", value=str(number))

        fail_over(range(3))
        sockets, goroutines = usage()
        fail_over(range(3, 53))
        eventually("it has no more sockets", lambda: usage()[0] <= sockets + 3, SECONDS)
        eventually("it has no more goroutines", lambda: usage()[1] <= goroutines + 40, SECONDS)
        driver("unlock", lock="a")
        self.assertEqual([driver("step"), driver("step")], [str(one.token) for one in queue[1:]])
        self.await_queue("flat", 0)
        self.assertEqual(self.member.client.get(b"registered").version, 1)
        self.assertLess(driver("logs").count("Lock/Acquire"), 50 * 2 * 20)  # warnings of clientv3
        self.await_log(driver, 'level=INFO msg="kvd: reconnected" to=' + proxy.endpoint)
        self.assertNotIn("failed over", driver("logs"))

    def test_a_delayed_job_accepts_the_record_of_the_current_period(self) -> None:
        self.start_behind_proxy()
        proxy = Delayer(self.member, "late.period")
        self.addCleanup(proxy.close)
        driver = self.driver([proxy.endpoint])
        driver.send("once", "late", period=1)
        self.assertTrue(proxy.seen.wait(SECONDS))
        later = int(time.time()) + 2
        eventually("two periods have passed", lambda: time.time() >= later)
        self.member.client.put(b"late.period", b"%d" % later)
        proxy.resume.set()
        self.assertEqual(driver.receive(), 0)

    def test_a_context_logs_in_with_the_current_password_of_its_file(self) -> None:
        """Manual setup: passwords are the subject."""
        self.start(Cluster, {"--bcrypt-cost": "4"})
        password = pathlib.Path(self.cluster.folder, "password")
        password.write_text("first\r\n\n")
        contexts = password.with_name("contexts.json")
        contexts.write_text(json.dumps({"current": "app", "contexts": {"app": {
            "endpoints": self.member.endpoint, "user": "root", "password-file": str(password)}}}))
        driver = self.connect(str(contexts))
        driver("put", "key", value="without authentication")
        for words in ("user add root:first", "user grant-role root root", "auth enable"):
            self.kvctl(*words.split())
        driver("lock", "held", lock="a", ttl=600)
        driver("watch", "key")
        self.assertEqual(driver("put", "key", value="first", lock="a"),
                         driver("events", count=1)[0][0])

        password.write_text("second")
        subprocess.run(kvctl.command(self.members, "--user=root:first", "--command-timeout=60s",
                                     "user", "passwd", "root", "--interactive=false"),
                       input=b"second\n", stdout=subprocess.DEVNULL, check=True)
        revision = driver("put", "key", value="second", lock="a")
        self.assertEqual(driver("events", count=1)[0][0], revision)
        driver("compact", revision=revision)
        with self.fails("rejected: .*compacted"):
            driver("compact", revision=revision)

    def test_a_job_is_not_repeated_by_a_client_that_read_the_record_earlier(self) -> None:
        self.start_behind_proxy()
        proxy = Delayer(self.member, "go-1")  # the ID of a hold
        self.addCleanup(proxy.close)
        slow, job = self.driver([proxy.endpoint]), {"period": PERIOD, "value": "job-result"}
        slow.send("once", "job", **job)
        self.assertTrue(proxy.seen.wait(SECONDS))
        started = self.driver()("once", "job", **job)  # between the other's read and its lock
        proxy.resume.set()
        self.assertEqual(started + slow.receive(), 1)

    def test_a_restore_makes_a_holder_a_waiter_and_undoes_no_registration_or_value(self) -> None:
        self.start()
        first, driver, backup = self.driver(), self.driver(), self.cluster.folder + "/backup"
        first("lock", "job", lock="a", ttl=600)
        driver("campaign", "office", value="old", lock="leader", ttl=600)
        driver("put", "key", value="saved")
        first("register", "early", value="saved", ttl=600)
        driver.send("lock", "job", lock="a", ttl=600)
        self.await_queue("job", 2)
        self.kvctl("snapshot", "save", backup)
        first("unlock", lock="a")
        self.kvctl("lease", "revoke", "%x" % self.member.client.get(b"early").lease)
        first("update", value="new")  # on a lease that the backup lacks
        driver.receive()
        driver("proclaim", value="new", lock="leader")
        driver("register", "registered", value="up", ttl=600)
        driver("put", "key", value="lost")
        driver("view", "key")
        driver("watch", "key")
        self.cluster.restore(backup)

        self.assertTrue(driver("lost", lock="a"))
        with self.fails("restored"):
            driver("events")
        driver("await-view", "key", value="saved")
        eventually("the key is back", lambda: driver("get", "registered") == "up", SECONDS)
        eventually("the key has left the restored lease", lambda: driver("get", "early") == "new",
                   SECONDS)
        eventually("the value is back", lambda: driver("leader", "office")["Value"] == "new",
                   SECONDS)
        driver("resign", lock="leader")

    def test_a_watch_and_an_idle_view_notice_a_rollback_that_has_caught_up(self) -> None:
        self.start()
        driver, copy = self.driver(), self.cluster.folder + "/copy"
        self.member.kill()
        shutil.copytree(self.member.data_dir, copy)
        self.cluster.start_and_wait()
        driver("watch", "key")
        revision = driver("put", "key", value="lost")
        self.assertEqual(driver("events", count=1), [[revision, "key", "lost", ""]])
        self.kvctl("compaction", str(revision))
        driver("view", "key")
        time.sleep(5)  # for which the load counts as a contact
        eventually("the view is connected", lambda: driver("view-state")[0], SECONDS)
        driver.process.send_signal(signal.SIGSTOP)
        self.restart(copy)
        for value in "abc":
            self.kvctl("put", "other", value)
        driver.process.send_signal(signal.SIGCONT)
        with self.fails("restored"):
            driver("events", count=1)
        self.assertEqual(driver("await-view", "key")[-1], {})

    def test_a_full_quota_ends_neither_a_lock_nor_a_leader_loop(self) -> None:
        self.start()
        driver = self.driver()
        driver("lock", "held", lock="a", ttl=600)
        self.kvctl("quota", "set", "loop/", "--keys", "1")
        driver("put", "loop/other")
        driver("lead", "loop", ttl=600)
        self.await_log(driver, 'level=WARN msg="kvd: campaign rejected.* name=loop')
        driver("delete", "loop/other")
        self.assertEqual(driver("step"), "start")

        for number in range(3):
            driver("put", "fill/%d" % number, value="v" * 1_000_000)
        self.member.kill()  # the new term makes the holder check its fence
        self.member.start(dict(self.member.options_used, **{"--quota-backend-bytes": str(1 << 20)}))
        # The quota applies to the measured size, which includes the keys once they are reapplied.
        eventually("the alarm is raised", lambda: "NOSPACE" in self.kvctl("alarm", "list"), SECONDS)
        with self.fails("rejected: .*space exceeded"):
            driver("put", "fill/more")
        self.assertFalse(driver("lost", lock="a", timeout=1))
        driver("unlock", lock="a")

    def test_a_view_and_a_registration_outlast_a_missing_permission(self) -> None:
        self.start()
        driver = self.driver()
        driver("view", "v")
        driver("register", "v", value="up", ttl=600)
        self.assertTrue(eventually("it is connected", lambda: driver("view-state")[0], SECONDS))
        self.kvctl("role", "revoke-permission", "app", "", "--prefix")
        self.kvctl("del", "v")
        self.kvctl("put", "v2", "new")
        for subject in ("view", "registration"):
            self.await_log(driver, 'level=WARN msg="kvd: %s rejected' % subject)
        self.assertFalse(driver("view-state")[0])
        with self.fails("rejected: etcdserver: permission denied$"):
            driver("lock", "denied", lock="a")
        self.await_log(driver, "level=WARN .*needs readwrite.* prefix=denied/")
        self.kvctl("role", "grant-permission", "app", "readwrite", "v", "--prefix")
        driver("await-view", "v2", value="new")
        driver("await-view", "v", value="up")


if __name__ == "__main__":
    report.main()
