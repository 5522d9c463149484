"""Watches, views, leases, sessions and elections of the Python package, blocking and in asyncio.

    LOCKS=10000 WAITERS=1100    the sizes of the load test; these are the defaults with LONG
    SEED=7                      repeats the randomized tests
"""

import asyncio
import concurrent.futures
import datetime
import json
import os
import queue
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import unittest
import unittest.mock

from tests.harness import kvctl, ports, secure
from tests.harness.app_cluster import AppCluster, login_files
from tests.harness.client import etcdrpc
from tests.harness.cluster import Cluster, environment, eventually
from tests.harness.relay import RelayedCluster
from tests.lib import drivers, packages
import kvd
from kvd._watch import _Exchange
from kvd._wire import Message, encode

SECONDS = 60
LONG = bool(os.environ.get("LONG"))
SEED = int(os.environ.get("SEED", random.randrange(10**6)))
ENVIRONMENT = dict(environment(), PYTHONPATH=drivers.PYTHON_PATH)


class Case(unittest.TestCase):
    """Clients connect to the newest cluster with its application's login."""

    def own_cluster(self, name, size=1, options=None, kind=AppCluster):
        self.cluster = kind("python-" + name, size, options)
        self.addCleanup(self.cluster.close)
        return self.cluster.start_and_wait()

    def client(self, endpoints=None, **options):
        client = kvd.Client(endpoints or self.endpoints,
                            **{"timeout": SECONDS, **login_files(self.cluster), **options})
        self.addCleanup(client.close)
        return client

    def aio_client(self, endpoints=None):
        return kvd.aio.Client(endpoints or self.endpoints, timeout=SECONDS,
                              **login_files(self.cluster))

    def await_item(self, feed, expected):
        while feed.next(SECONDS) != expected:
            pass


class OneMember(Case):
    @classmethod
    def setUpClass(cls):
        # Subclasses run at the same time, so each needs its own directory.
        cls.cluster = AppCluster("python-api-" + cls.__name__, 1,
                                 {"--max-response-bytes": str(8 << 20)})
        cls.addClassCleanup(cls.cluster.close)
        cls.member = cls.cluster.start_and_wait().members[0]
        cls.endpoints = cls.member.endpoint

    def await_queue(self, name, length):
        eventually("%d in the queue of %s" % (length, name), lambda: len(
            self.member.client.prefix(name.encode() + b"/").kvs) == length, SECONDS)

    def run_program(self, text):
        """The program finds the arguments of a client in LOGIN."""
        login = "LOGIN = %r\n" % dict(login_files(self.cluster), endpoints=self.endpoints)
        ended = subprocess.run([sys.executable, "-c", login + text], env=ENVIRONMENT,
                               capture_output=True, text=True, timeout=15 * SECONDS, check=False)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended


class Blocking(OneMember):
    def test_a_watch_reports_events_timeouts_compaction_and_its_end(self):
        client = self.client()
        before = client.put("w/a", "1")
        watch = client.watch("w/", prefix=True, prev_kv=True)
        client.txn(success=[kvd.Put("w/a", "2"), kvd.Put("x", "unwatched"), kvd.Put("w/b", "3")])
        last = client.put("x", "") + client.delete("w/a")
        events = [watch.next(SECONDS) for _ in range(3)]
        self.assertEqual([(one.type, one.kv.key, one.kv.value, one.prev_kv and one.prev_kv.value)
                          for one in events], [("put", b"w/a", b"2", b"1"),
                                               ("put", b"w/b", b"3", None),
                                               ("delete", b"w/a", b"", b"2")])
        self.assertRaises(TimeoutError, watch.next, 0.01)
        self.assertEqual(next(client.watch("w/a", start_revision=before)).kv.value, b"1")
        self.member.client.compact(last)
        self.assertRaises(kvd.Compacted, client.watch("w/a", start_revision=before).next, SECONDS)
        threading.Timer(0.05, watch.close).start()
        self.assertEqual(list(watch), [])
        feeds = client.watch("w/a"), client.view("w/"), client.observe("w")
        client.close()
        for feed in feeds:
            self.assertRaisesRegex(kvd.Unavailable, "closed", list, feed)
            self.assertFalse(feed.connected)

    def test_a_watch_of_an_idle_cluster_stays_connected(self):
        member = self.own_cluster("idle").members[0]  # on which no lease expires
        client = self.client(member.endpoint)
        watcher = client._core._services.watcher
        revision = client.put("idle", "old")
        view, watch = client.view("idle"), client.watch("idle")
        eventually("both are created", lambda: watcher._exchange and
                   len(watcher._exchange._created) == 2, SECONDS)
        eventually("progress arrives", lambda: watcher._exchange and
                   watcher._exchange._attempt.progressed, SECONDS)
        eventually("both are connected", lambda: view.connected and watch.connected, SECONDS)
        self.assertEqual(client.put("idle", "new"), revision + 1)
        self.assertEqual(watch.next(SECONDS).kv.value, b"new")

    def test_a_watch_outlasts_the_compaction_of_the_revision_before_it(self):
        client = self.client()
        client.put("edge", "old")
        with client.watch("other") as other:  # its stream knows no later revision
            client.put("other", "")
            other.next(SECONDS)
            revision = client.put("edge", "new")
            self.member.client.compact(revision)
            watch = client.watch("edge", start_revision=revision)
            self.assertEqual(watch.next(SECONDS).kv.value, b"new")

    def test_no_block_runs_without_its_lock_or_lease(self):
        client = self.client()
        for held in (client.lock("once"), client.campaign("once-e", ""), client.session()):
            with held:
                pass
            self.assertRaisesRegex((kvd.LockLost, kvd.LeaseLost), "only once", held.__enter__)
        with client.lock("once", owner="alice") as lock:
            with concurrent.futures.ThreadPoolExecutor() as pool:
                self.assertRaisesRegex(kvd.Error, "another thread",
                                       pool.submit(lock.__enter__).result)
            with lock:
                pass
            holder, = client.holders("once")
            self.assertEqual((holder.owner, holder.pid, holder.token, holder.key),
                             ("alice", os.getpid(), lock.token, lock.key))
        self.assertEqual(client.holders("once"), [])

    def test_tasks_that_share_a_blocking_lock_keep_it_and_cause_one_warning(self):
        async def enter():
            with lock, lock:
                await asyncio.sleep(0)
                lock.check()

        async def run(tasks):
            await asyncio.gather(*(enter() for _ in range(tasks)))

        with self.client().lock("tasks") as lock, unittest.mock.patch("kvd._log.warning") as log:
            for tasks, warnings in ((1, 0), (1, 0), (3, 1)):
                asyncio.run(run(tasks))
                self.assertEqual(str(log.call_args_list).count("asyncio tasks share"), warnings)

    def test_durations_and_leases_are_accepted_in_their_usual_forms(self):
        minute = datetime.timedelta(minutes=1)
        client = self.client(timeout=minute)
        with client.lease(59.5) as lease, client.lock("forms", ttl=minute, wait=minute) as lock:
            lock.put("form", "", lease=lease, timeout=minute)
            self.assertEqual((lease.ttl, client.get("form").lease), (60, lease.id))
            self.assertTrue(client.txn([kvd.Compare("form", "lease", "==", lease)]).succeeded)
            self.assertRaises(kvd.LockBusy, client.lock, "forms", timeout=0 * minute)
            self.assertFalse(lock.lost.wait(0 * minute))
        for ttl in (0, -minute, float("nan"), float("inf"), "1"):
            self.assertRaises(ValueError, client.lease, ttl)

    def test_a_view_reaches_any_revision_while_a_callback_blocks(self):
        client, choice, model = self.client(), random.Random(SEED), {}
        blocked, resume = threading.Event(), threading.Event()
        self.addCleanup(resume.set)
        client.lock("blocker", on_lost=lambda _: (blocked.set(), resume.wait()))
        client.delete("blocker/", prefix=True)
        self.assertTrue(blocked.wait(SECONDS))
        view = client.view("own/")
        for number in range(20):
            model[b"own/%d" % (number % 3)] = value = b"%d" % number
            revision = client.put("own/%d" % (number % 3), value)
            view.wait(choice.choice((lambda: revision, lambda: client.put("outside", "")))(),
                      SECONDS)
            self.assertEqual(view.snapshot(), model, SEED)
        self.assertIs(type(view.snapshot()), dict)  # serializers compare the exact type
        self.assertRaises(TimeoutError, view.wait, revision + 10**6, 0.01)
        view.close()
        self.assertRaises(kvd.Unavailable, view.wait, revision)

    def test_a_loss_callback_may_be_a_coroutine_function(self):
        client, told = self.client(), threading.Event()

        async def on_lost(lock):
            told.set()

        client.lock("told", on_lost=on_lost)
        client.delete("told/", prefix=True)
        self.assertTrue(told.wait(SECONDS))

    def test_a_slow_reader_misses_nothing_and_delays_no_other_watch(self):
        client = self.client()
        slow, fast = client.watch("slow"), client.watch("slow")
        revisions = []
        for _ in range(12):
            revisions.append(client.put("slow", b"v" * 1_000_000))
            self.assertEqual(fast.next(SECONDS).kv.mod_revision, revisions[-1])
        self.assertLess(len(slow._core._cursor.events), 6)
        self.assertEqual([slow.next(SECONDS).kv.mod_revision for _ in revisions], revisions)

    def test_a_prefix_above_the_response_limit_is_read_at_one_revision(self):
        client = self.client()
        keys = [b"big/%04d" % number for number in range(600)]
        for start in range(0, 600, 50):
            client.txn(success=[kvd.Put(key, b"v" * 20_000) for key in keys[start:start + 50]])
        for key in keys[:6]:
            client.put(key, b"v" * 1_000_000)
        scan, overtaken = client.scan("big/"), client.scan("big/")
        found = [next(scan)]
        next(overtaken)
        client.delete(keys[-1])
        revision = client.put("big/new", "")
        self.assertEqual([kv.key for kv in found + list(scan)], keys)
        self.member.client.compact(revision)
        self.assertRaises(kvd.Compacted, list, overtaken)
        self.assertEqual([kv.key for kv in client.get_prefix("big/")], keys[:-1] + [b"big/new"])

    def test_a_lease_reports_its_loss_but_not_its_revocation(self):
        client, losses = self.client(), queue.SimpleQueue()
        with client.lease(600, on_lost=losses.put) as lease:
            client.put("leased", "", lease=lease.id)
        self.assertIsNone(client.get("leased"))
        lease = client.lease(6, on_lost=lambda lost: losses.put((lost, client.get("leased"))))
        kvctl.must([self.member], "lease", "revoke", "%x" % lease.id)
        self.assertEqual(losses.get(timeout=SECONDS), (lease, None))
        self.assertRaises(kvd.LeaseLost, lease.check)

    def test_a_session_is_reentrant_detects_deadlocks_and_loses_its_locks_together(self):
        client, losses = self.client(), queue.SimpleQueue()
        one, other = client.session(), client.session()
        outer = one.lock("s-a", on_lost=losses.put)
        with one.lock("s-a") as inner:
            self.assertEqual(inner.token, outer.token)
        self.assertRaises(kvd.LockLost, inner.put, "s", "")
        outer.put("s", "")
        self.assertRaises(kvd.LockBusy, other.lock, "s-a", wait=0)
        self.assertRaises(kvd.Rejected, one.lock, "_kvd/invalid")

        other.lock("s-b")
        waiter = threading.Thread(target=other.lock, args=["s-a"])
        waiter.start()
        self.await_queue("s-a", 2)
        self.assertRaises(kvd.Deadlock, one.lock, "s-b")
        outer.check()
        one.close()
        waiter.join()
        self.assertIs(losses.get(timeout=SECONDS), outer)
        self.assertRaises(kvd.LockLost, one.lock, "s-c")

    def test_an_election_is_won_observed_fenced_and_passed_on(self):
        client, won = self.client(), queue.SimpleQueue()
        observer = client.observe("e")
        self.assertEqual((observer.next(0), client.leader("e")), (None, None))
        first = client.campaign("e", "first", wait=0)
        self.assertEqual(observer.next(SECONDS).value, b"first")
        first.proclaim("moved")
        self.assertEqual(observer.next(SECONDS), kvd.Leader(b"e/%x" % first.lease, b"moved",
                                                            first.token))
        self.assertRaises(kvd.LockBusy, client.campaign, "e", "impatient", wait=0.1)
        self.await_queue("e", 1)
        self.assertRaises(ValueError, client.campaign, "_kvd/invalid", "")
        with client.campaign("e/", "other election") as other:
            self.assertEqual(client.leader("e/").key, b"e//%x" % other.lease)
        threading.Thread(target=lambda: won.put(client.campaign("e", "second"))).start()
        self.await_queue("e", 2)

        first.resign()
        second = won.get(timeout=SECONDS)
        self.assertEqual(observer.next(SECONDS).value, b"second")
        self.assertRaises(kvd.LockLost, first.proclaim, "late")
        client.delete(client.leader("e").key)
        self.assertRaises(kvd.LockLost, second.put, "e-result", "late")
        self.assertIsNone(observer.next(SECONDS))

    def test_an_interrupted_wait_leaves_the_queue(self):
        client, main = self.client(), threading.get_ident()
        client.lock("interrupted")
        for owner in (client, client.session()):
            threading.Thread(target=lambda: (self.await_queue("interrupted", 2),
                                             signal.pthread_kill(main, signal.SIGINT))).start()
            self.addCleanup(signal.signal, signal.SIGINT,
                            signal.signal(signal.SIGINT, signal.default_int_handler))
            self.assertRaises(KeyboardInterrupt, owner.lock, "interrupted")
            self.await_queue("interrupted", 1)

    def test_a_loss_is_reported_after_the_main_thread_has_returned(self):
        ended = self.run_program("""if True:
            import sys, threading, kvd
            client, told = kvd.Client(**LOGIN), threading.Event()
            client.lock("orphan", on_lost=lambda lock: told.set())
            def work():
                threading.main_thread().join()
                client.delete("orphan/", prefix=True)
                print(told.wait(30))
            threading.Thread(target=work).start()
        """)
        self.assertEqual(ended.stdout, "True\n", ended.stderr)

    def test_a_finalizer_can_leave_a_block_on_any_thread_and_at_exit(self):
        ended = self.run_program("""if True:
            import signal, sys, kvd
            from kvd._runner import run
            signal.alarm(60)
            def holding(name):
                with kvd.Client(**LOGIN) as client, client.lock(name):
                    yield
            async def collect():
                del generators[0]
            generators = [holding("at-exit")]
            client = kvd.Client(**LOGIN)
            def borrowing():
                with client.lock("collected", ttl=600):
                    yield
            generators.insert(0, borrowing())
            for generator in generators:
                next(generator)
            run(collect)
            client.lock("collected", wait=30)
        """)
        self.assertNotIn("Traceback", ended.stderr)

    def test_a_fork_harms_neither_process(self):
        ended = self.run_program("""if True:
            import os, signal, sys, threading, kvd
            def child(client, lock):
                signal.alarm(60)
                with lock:
                    for call in (lambda: client.get("k"), lock.check, lock.release):
                        try:
                            call()
                            sys.exit("the parent's client was usable")
                        except kvd.Error as error:
                            assert "parent process" in str(error), error
                try:
                    kvd.Client(**LOGIN).lock("child").release()
                except kvd.Error as error:
                    assert "spawn" in str(error), error
                else:
                    sys.exit("the child used gRPC while its parent held a lock")
                sys.exit(0)  # runs finalizers
            client = kvd.Client(**LOGIN)
            if os.fork() == 0:  # before the first call
                os._exit(client.put("k", "") and 0)
            assert os.wait()[1] == 0
            client.get("k")
            if os.fork() == 0:  # while the parent is idle
                os._exit(kvd.Client(**LOGIN).put("k", "") and 0)
            assert os.wait()[1] == 0
            with client.view("k") as view:
                view.wait(client.put("k", ""))
            if os.fork() == 0:  # while the stream ends
                os._exit(kvd.Client(**LOGIN).put("k", "") and 0)
            assert os.wait()[1] == 0
            lock = client.lock("forked")
            waiter = threading.Thread(target=lambda: client.lock("forked").release())
            waiter.start()
            while len(client.get_prefix("forked/")) < 2:
                pass
            for number in range(5):
                writer = threading.Timer(number % 4 / 1000, lock.put, ["k", ""])
                writer.start()
                if os.fork() == 0:
                    child(client, lock)
                assert os.wait()[1] == 0
                writer.join()
            assert len(client.get_prefix("forked/")) == 2 and client._core._cluster.turn == 0
            lock.release()
            waiter.join()
            if os.fork() == 0:
                try:
                    with lock:
                        os._exit(1)
                except kvd.LockLost:
                    os._exit(0)
            assert os.wait()[1] == 0
        """)
        self.assertNotIn("Traceback", ended.stderr)
        self.assertEqual(ended.stderr.count("forked processes share"), 5, ended.stderr)

    def test_many_locks_and_waiters_use_few_threads_and_starve_no_renewal(self):
        locks = int(os.environ.get("LOCKS", 10000 if LONG else 150))
        waiters = int(os.environ.get("WAITERS", 1100 if LONG else 40))
        self.run_program("""if True:
            import concurrent.futures, os, sys, kvd
            def count(what):
                return len(os.listdir("/proc/self/" + what))
            client = kvd.Client(timeout=120, **LOGIN)
            short = client.lock("many-short", ttl=10)
            threads, files = count("task"), count("fd")
            with concurrent.futures.ThreadPoolExecutor(32) as pool:
                held = list(pool.map(lambda n: client.lock("many-%%d" %% n, ttl=120), range(%d)))
            client.delete("many-0/", prefix=True)
            assert held[0].lost.wait(120)
            assert count("task") < threads + 30 and count("fd") < files + 30
            with concurrent.futures.ThreadPoolExecutor(%d) as pool:
                jobs = [pool.submit(lambda: client.lock("many-1").release())
                        for _ in range(pool._max_workers)]
                while len(client.get_prefix("many-1/")) <= len(jobs):
                    assert not short.lost.wait(0.5), short.check()
                held[1].release()
                for job in jobs:
                    job.result()
            for lock in [short] + held[2:]:
                lock.check()
        """ % (locks, waiters))


class Asyncio(OneMember):
    def in_loop(self, test):
        async def main():
            asyncio.get_running_loop().set_exception_handler(lambda _, what: logged.append(what))
            async with self.aio_client() as client:
                await asyncio.wait_for(test(client), 2 * SECONDS)
            self.assertEqual([task for task in asyncio.all_tasks() if "kvd" in repr(task)
                              and task is not asyncio.current_task() and not task.cancelling()], [])

        logged = []
        asyncio.run(main())
        self.assertEqual(logged, [])

    def test_a_cancellation_at_any_moment_leaves_no_hold(self):
        choice = random.Random(SEED)

        async def use(opening):
            async with opening():
                await asyncio.sleep(0)

        async def test(client):
            session = await client.session(600)
            kinds = [lambda: client.lock("c", ttl=600), lambda: session.lock("c"),
                     lambda: client.campaign("c", "", ttl=600)]
            for number in range(600 if LONG else 60):
                began = asyncio.get_running_loop().time()
                blocker = await client.lock("c", wait=SECONDS)
                usual = asyncio.get_running_loop().time() - began
                task = asyncio.create_task(use(kinds[number % 3]))
                release = asyncio.create_task(blocker.release()) if number % 4 else None
                for _ in range(choice.choice((1, 2))):
                    await asyncio.sleep(choice.uniform(0, 2 * usual))
                    task.cancel()
                await asyncio.wait([task])
                self.assertTrue(task.cancelled() or task.result() is None)
                await (release or blocker.release())
            while await client.get_prefix("c/"):
                await asyncio.sleep(0.05)
            session.check()

        with self.subTest(SEED=SEED):
            self.in_loop(test)

    def test_a_burst_of_locks_opens_few_connections_and_a_loss_is_awaited(self):
        async def test(client):
            losses = asyncio.Queue()
            async with client.session() as session:
                files = len(os.listdir("/proc/self/fd"))
                held = await asyncio.gather(*(session.lock("burst-%d" % number, on_lost=losses.put)
                                              for number in range(10000 if LONG else 200)))
                self.assertLess(len(os.listdir("/proc/self/fd")), files + 30)
                await client.delete("burst-7/", prefix=True)
                self.assertIs(await losses.get(), held[7])
                self.assertEqual(sum(lock.lost.is_set() for lock in held), 1)
            self.assertEqual([kv async for kv in client.scan("burst-")], [])

        self.in_loop(test)

    def test_a_burst_on_a_slow_member_opens_few_connections(self):
        async def test(client):
            async with client.session() as session:
                blocker = await client.lock("slow-149")
                self.member.pause()
                self.addCleanup(self.member.resume)
                burst = [asyncio.create_task(session.lock("slow-%d" % n)) for n in range(150)]
                for _ in range(10):  # ten times as long as a request needs to count as a wait
                    await asyncio.sleep(0.05)
                asked = sum(link.users for link in client._cluster.links._open)
                self.member.resume()
                self.assertLess(asked, 90)
                await asyncio.gather(*burst[:-1])
                await asyncio.to_thread(self.await_queue, "slow-149", 2)
                await blocker.release()
                await burst[-1]

        self.in_loop(test)

    def test_progress_that_a_new_watch_has_overtaken_skips_none_of_its_events(self):
        async def test(client):
            revision = await client.put("overtaken", "")
            watch = await client.watch("overtaken", start_revision=revision)
            handle = _Exchange._handle

            async def with_stale_progress(exchange, response):
                await handle(exchange, response)
                if Message(response).integer(3):
                    await handle(exchange, encode((1, encode((3, revision))), (2, -1)))

            with unittest.mock.patch.object(_Exchange, "_handle", with_stale_progress):
                await client.put("overtaken", "")
                self.assertEqual((await watch.next(SECONDS)).kv.mod_revision, revision)

        self.in_loop(test)

    def test_no_block_runs_without_its_lock_or_lease(self):
        async def enter(held):
            async with held:
                self.fail("the block ran")

        async def test(client):
            async with client.lock("once") as lock, client.lease() as lease:
                with self.assertRaisesRegex(kvd.Error, "another thread or task"):
                    await asyncio.create_task(enter(lock))
                async with lock:
                    pass
                lock.check()
            for held, error in ((lock, kvd.LockLost), (lease, kvd.LeaseLost)):
                with self.assertRaises(error):
                    await enter(held)

        self.in_loop(test)

    def test_a_feed_can_be_iterated_without_a_with_statement(self):
        async def test(client):
            items = aiter(client.observe("unopened"))
            self.assertIsNone(await anext(items))
            await items.aclose()
            self.assertEqual(client._services.watcher.cursors, {})

        self.in_loop(test)

    def test_a_client_refuses_a_second_loop(self):
        client, loop = self.aio_client(), asyncio.new_event_loop()
        loop.run_until_complete(client.get("key"))
        self.assertRaisesRegex(RuntimeError, "another event loop", asyncio.run, client.get("key"))
        loop.run_until_complete(client.close())
        loop.close()


class Disruptions(Case):
    def start_example(self, name, *arguments):
        """Returns the process, and a function that waits for a line with that beginning."""
        path = os.path.join(drivers.ROOT, "examples", "python", name + ".py")
        self.assertLess(len(secure.read(path).splitlines()), 30)
        process = subprocess.Popen([sys.executable, path, *arguments],
                                   env=dict(ENVIRONMENT, KVCTL_CONTEXTS_FILE=self.contexts),
                                   stdout=subprocess.PIPE, text=True,
                                   stderr=subprocess.STDOUT)
        lines = []
        reader = threading.Thread(target=lambda: lines.extend(process.stdout))
        reader.start()
        self.addCleanup(lambda: (process.kill(), reader.join(), process.communicate()))
        return process, lambda text: eventually(
            "%s prints %s" % (name, text), lambda: lines[-1].startswith(text), SECONDS)

    def test_the_examples_and_watches_survive_a_paused_isolated_and_killed_member(self):
        """Manual setup: relays cut the links between the members."""
        cluster = self.own_cluster("failover", 3, kind=RelayedCluster)
        packages.await_request_ids(cluster.members)
        members = cluster.followers() + [cluster.leader()]
        self.endpoints = ",".join(member.endpoint for member in members)
        self.contexts = os.path.join(cluster.folder, "contexts.json")
        with open(self.contexts, "w", encoding="utf-8") as file:
            json.dump({"current": "app", "contexts": {"app": {"endpoints": self.endpoints}}}, file)
        first, first_prints = self.start_example("worker", "first")
        first_prints("leading")
        _, second_prints = self.start_example("worker", "second")
        _, registry_prints = self.start_example("registry", "a", "a:1")
        registry_prints("a:1\n")
        client, choice, model, expected = self.client(), random.Random(SEED), {}, []
        watch, view = client.watch("m/", prefix=True), client.view("m/")
        client.put("/app/settings", "0")
        settings = client.settings("/app/settings", int)

        def change():
            for _ in range(15):
                keys = choice.sample([b"m/%d" % number for number in range(6)], 3)
                puts = {key: b"%d" % len(expected) for key in keys
                        if key not in model or choice.random() < 0.6}
                revision = client.txn(success=[kvd.Put(key, puts[key]) if key in puts else
                                               kvd.Delete(key) for key in keys]).revision
                expected.extend((revision, key, puts.get(key, b"")) for key in keys)
                for key in keys:
                    model.pop(key, None)
                model.update(puts)

        change()
        members[0].pause()
        change()
        client.put("/app/settings", "1")
        self.await_item(settings, 1)
        client.put("/app/services/web/b", "b:1")
        registry_prints("a:1 b:1\n")
        first.send_signal(signal.SIGINT)
        second_prints("leading")
        members[0].resume()
        members[1].isolate()
        change()
        client.put("/app/settings", "2")
        self.await_item(settings, 2)
        client.delete("/app/services/web/b")
        registry_prints("a:1\n")
        revision = client.put("/app/last-run", "")
        eventually("the leader works",
                   lambda: client.get("/app/last-run").mod_revision > revision, SECONDS)
        members[1].relay.cut = False
        members[2].kill()
        change()
        events = [watch.next(SECONDS).kv for _ in expected]
        self.assertEqual([(kv.mod_revision, kv.key, kv.value) for kv in events], expected, SEED)
        self.await_item(view, model)

    def test_a_rollback_or_restore_ends_watches_and_sessions_and_reloads_views(self):
        cluster = self.own_cluster("restore")
        member, copy = cluster.members[0], os.path.join(cluster.folder, "copy")
        client = self.client(member.endpoint)
        watch, view, session = client.watch("r"), client.view("r"), client.session(18)
        client.put("r", "kept")
        backup = os.path.join(cluster.folder, "backup")
        with session.lock("released"):
            kvctl.must([member], "snapshot", "save", backup)
        member.terminate()
        shutil.copytree(member.data_dir, copy)
        cluster.start_and_wait()
        client.put("r", "undone")
        self.assertEqual([watch.next(SECONDS).kv.value for _ in range(2)], [b"kept", b"undone"])
        self.await_item(view, {b"r": b"undone"})

        # The same cluster ID, and by the time the client returns, a higher revision.
        member.kill()
        shutil.rmtree(member.data_dir)
        shutil.copytree(copy, member.data_dir)
        hidden = "127.0.0.1:%d" % ports.take()
        member.start({**cluster.options_of(member), "--listen-client-urls": "https://" + hidden})
        local = self.client(hidden)
        for _ in range(5):
            local.put("other", "")
        member.terminate()
        cluster.start_and_wait()
        self.assertRaises(kvd.Restored, watch.next, SECONDS)
        self.await_item(view, {b"r": b"kept"})

        watch = client.watch("r")
        client.put("r", "undone again")
        self.await_item(view, {b"r": b"undone again"})
        cluster.restore(backup)
        self.assertRaises(kvd.Restored, lambda: [watch.next(SECONDS) for _ in range(2)])
        self.await_item(view, {b"r": b"kept"})
        self.assertTrue(session.lost.wait(SECONDS))  # or else "released" would stay held
        session.close()
        client.lock("released", wait=SECONDS)

    def test_a_client_connects_to_a_unix_socket(self):
        """Manual setup: the socket has no TLS."""
        path = self.enterContext(tempfile.TemporaryDirectory()) + "/kvd.sock"
        self.cluster = self.enterContext(Cluster("python-unix", 1, {
            "--listen-client-urls": "unix://" + path}))
        self.cluster.start()
        client = self.client("unix://" + path)
        self.assertEqual(client.put("key", ""), client.get("key").mod_revision)

    def test_tls_errors_name_the_cause_and_a_password_is_fetched_for_each_login(self):
        """Manual setup: an external CA and passwords are the subject."""
        cluster = self.own_cluster("tls", 1, {"--bcrypt-cost": "4"}, secure.SecureCluster)
        member, pki, other = cluster.members[0], cluster.pki + "/", cluster.folder + "/other/"
        secure.cert("init", other, "--members", member.name)
        good = packages.root_files(cluster.pki)
        for cause, options in (
                ("certificate is not trusted", dict(good, ca_file=other + "ca.crt")),
                ("requires a client certificate", {"ca_file": pki + "ca.crt"}),
                ("rejected the certificate", dict(good, cert_file=other + "root.crt",
                                                  key_file=other + "root.key")),
                ("key_file .* key", dict(good, key_file=other + "root.key")),
                ("uses TLS", {})):
            client, texts = self.client(member.endpoint, **options), []

            def names_cause():
                try:
                    client.get("key", timeout=0.3)
                except kvd.Unavailable as error:
                    texts.append(str(error))
                self.assertRegex(texts[-1], cause)
                return True

            eventually(cause, names_cause, SECONDS)

        for words in ("user add root:root", "user grant-role root root", "user add app:one",
                      "role add app", "role grant-permission app readwrite app --prefix",
                      "user grant-role app app", "auth enable"):
            cluster.etcdctl(*words.split())
        passwords = ["one"]
        client = self.client(member.endpoint, user="app", password=lambda: passwords[-1], **good)
        watch = client.watch("app")
        self.assertRaisesRegex(kvd.Rejected, "permission denied", client.watch, "other")
        self.assertRaisesRegex(kvd.Rejected, "permission denied", client.view, "a")
        lock = client.lock("app-lock", ttl=600)
        member.client.sign_in("root", "root")
        member.client.call("Auth/UserChangePassword",
                           etcdrpc.AuthUserChangePasswordRequest(name="app", password="two"))
        eventually("the old password is rejected", lambda: self.assertRaisesRegex(
            kvd.Unavailable, "authentication failed", client.get, "app", timeout=3) or True,
            SECONDS)
        passwords.append("two")
        revision = client.put("app", "")
        self.assertEqual(watch.next(SECONDS).kv.mod_revision, revision)
        lock.release()
        broken = self.client(member.endpoint, user="app", password=lambda: {}["vault"], **good)
        self.assertRaisesRegex(kvd.Unavailable, "password callback", broken.get, "app", timeout=1)
