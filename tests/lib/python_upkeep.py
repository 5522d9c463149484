"""Whatever the application or the network does, the Python package keeps its leases, reports
their loss and leaves nothing behind."""

import asyncio
import concurrent.futures
import contextlib
import gc
import logging
import math
import os
import subprocess
import threading
import unittest.mock

from tests.harness import kvctl
from tests.harness.app_cluster import api_of
from tests.harness.cluster import Cluster, eventually
from tests.lib import packages
from tests.lib.packages import UNDISCOVERABLE
from tests.lib.python_api import LONG, SECONDS, Case, OneMember
import kvd
from kvd._attempt import Attempt, not_responding
from kvd._channel import AioChannel, ThreadChannel
from kvd._links import Lane, Links
from kvd._loops import CALLS
from kvd._renewer import Renewer, Tenure, _Line
from kvd._wire import Message, encode


class Balancer(packages.ReplyDropper):
    """One address for a member. forget() silences the connections that are open."""

    def __init__(self, member):
        self.silent, self.open = set(), set()
        super().__init__(member, "")

    def forget(self):
        self.silent = set(self.sockets)

    def forward(self, source, target, requests):
        self.open.update([source] if requests else [])
        try:
            while chunk := source.recv(65536):
                if source not in self.silent:
                    target.sendall(chunk)
        except OSError:
            pass  # the connection or the test has ended
        self.open.discard(source)


class LateGreeter(Balancer):
    """Withholds the member's first frames until greet is set."""

    SETTINGS_ACK = bytes([0, 0, 0, 4, 1, 0, 0, 0, 0])

    def __init__(self, member):
        self.greet, self.received = threading.Event(), b""
        super().__init__(member)

    def forward(self, source, target, requests):
        if not requests:
            self.greet.wait()
            return super().forward(source, target, requests)
        self.open.add(source)
        with contextlib.suppress(OSError):
            while chunk := source.recv(65536):
                self.received += chunk
                target.sendall(chunk)
        self.open.discard(source)


async def fail_over(client, times):
    """The old connections work, so a cancellation would arrive."""
    cluster = client._cluster
    for _ in range(times):
        attempt = unittest.mock.Mock(turn=cluster.turn)
        for link in cluster.links._open:
            cluster.links.retire(link)
        cluster.leave(attempt, not_responding())
        await client.get("key")
        await asyncio.sleep(0.1)


class Application(OneMember):
    def test_a_blocked_loop_delays_neither_a_renewal_nor_a_loss(self):
        async def test():
            async with self.aio_client() as aio:
                kept, revoked = await aio.lock("blocked-aio", ttl=10), await aio.lease(6)
                CALLS.loop().call_soon_threadsafe(resume.wait)
                for lease in (revoked.id, lost.lease):
                    kvctl.must([self.member], "lease", "revoke", "%x" % lease)
                self.assertTrue(threading.Event.wait(lost.lost, SECONDS))
                eventually("the loss is seen", revoked.lost.is_set, SECONDS)
                for tenure in (kept._lease._tenure, held._core._lease._tenure):
                    eventually("it is renewed", lambda: tenure.sent > began + 3, SECONDS)
                resume.set()
                await kept.release()

        client, resume = self.client(), threading.Event()
        self.addCleanup(resume.set)
        began = kvd._tasks.now()
        held, lost = client.lock("blocked", ttl=10), client.lock("revoked", ttl=6)
        asyncio.run(test())
        held.release()

    def test_closing_a_client_withdraws_its_waiters_and_candidates(self):
        self.client().lock("closing", ttl=600)
        client = self.client()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waits = [pool.submit(client.lock, "closing", ttl=600),
                     pool.submit(client.session(600).lock, "closing"),
                     pool.submit(client.campaign, "closing", "gone", ttl=600)]
            self.await_queue("closing", 4)
            client.close()
        self.await_queue("closing", 1)
        self.assertEqual([type(wait.exception()) for wait in waits], [kvd.LockLost] * 3)

    def test_waiters_keep_their_positions_and_few_connections_through_many_failovers(self):
        async def test():
            async with self.aio_client() as client:
                cluster, held = client._cluster, await client.lock("flat", ttl=600)
                waits = []
                for shared in (False, True, True):
                    waits.append(asyncio.create_task(client.lock("flat", shared=shared, ttl=600)))
                    await asyncio.to_thread(self.await_queue, "flat", len(waits) + 1)
                tokens = sorted(kv.create_revision for kv in await client.get_prefix("flat/"))
                await fail_over(client, 20)
                self.assertLess(sum(link.users > 1 for link in cluster.links._open), 8)
                await held.release()
                first = await waits[0]
                await first.release()
                self.assertEqual([lock.token for lock in [first, await waits[1], await waits[2]]],
                                 tokens[1:])

        asyncio.run(asyncio.wait_for(test(), 2 * SECONDS))

    def test_a_dial_that_is_abandoned_during_its_handshake_leaves_no_socket(self):
        """Manual setup without TLS: a proxy reads the frames."""
        async def test(transport, proxy):
            async def wait(what, condition):
                await asyncio.to_thread(eventually, what, condition, SECONDS)

            cluster, closing = kvd.aio.Client([proxy.endpoint])._cluster, []
            links = Links(cluster.tls, transport,
                          lambda task: closing.append(asyncio.create_task(task)))
            link = links.open(cluster.members.current, Lane.CALLS)
            call = link.channel().call("/etcdserverpb.Maintenance/Status", b"", None, ())
            await wait("the client has connected", lambda: proxy.received)
            call.cancel()
            links.release(link)
            await asyncio.wait(closing, timeout=0.2)
            proxy.greet.set()
            await wait("the handshake ends",
                       lambda: proxy.SETTINGS_ACK in proxy.received or not proxy.open)
            await asyncio.wait(closing, timeout=0.2)
            closing[0].cancel()
            await wait("the connection is closed", lambda: not proxy.open)

        member = self.own_cluster("handshake", kind=Cluster).members[0]
        for transport in (AioChannel, ThreadChannel):
            with contextlib.closing(LateGreeter(member)) as proxy, \
                    unittest.mock.patch("kvd._links._HANDSHAKE_SECONDS", 600):
                asyncio.run(test(transport, proxy))

    def test_a_position_beyond_what_inspect_lists_is_kept(self):
        """Long values cut the list short, as more than 1,000 waiters do."""
        async def test():
            async with self.aio_client() as client:
                async def join(joining):
                    waits.append(asyncio.create_task(joining))
                    await asyncio.to_thread(self.await_queue, "long", len(waits))

                waits = []
                for value in [bytes(800000)] * 4 + ["removed", "last"]:
                    await join(client.campaign("long", value, ttl=600))
                for shared in (False, True):
                    await join(client.lock("long", shared=shared, ttl=600))
                kvs = sorted(await client.get_prefix("long/"), key=lambda kv: kv.create_revision)
                await fail_over(client, 12)
                self.assertLess(sum(link.users > 1 for link in client._cluster.links._open), 8)
                await client.delete(kvs.pop(4).key)
                with self.assertRaises(kvd.LockLost):
                    await waits.pop(4)
                for wait, kv in zip(waits, kvs):
                    async with await wait as held:
                        self.assertEqual(held.token, kv.create_revision)

        asyncio.run(asyncio.wait_for(test(), 2 * SECONDS))

    def test_a_child_can_connect_once_its_parent_has_closed_its_client(self):
        self.run_program("""if True:
            import os, sys, time, kvd
            kvd._fork._CLOSING_SECONDS = 60
            for _ in range(3):
                with kvd.Client(**LOGIN) as client:
                    renewer = client.lease(600)._core._tenure._renewer
                    client.watch("key")
                    renewer._loop.call_soon_threadsafe(renewer._open)
                    while not renewer._line:
                        time.sleep(0.01)
                if os.fork() == 0:
                    os._exit(kvd.Client(**LOGIN).put("key", "") and 0)
                assert os.wait()[1] == 0
        """)

    def test_a_child_can_connect_beside_a_lease_that_has_been_renewed(self):
        self.run_program("""if True:
            import os, signal, time, kvd
            signal.alarm(120)
            kvd._fork._CLOSING_SECONDS, kvd._renewer._OPEN_SECONDS = 60, 0.1
            tenure = kvd.Client(**LOGIN).lease(600)._core._tenure
            for _ in range(3):
                while not tenure._renewer._line:
                    time.sleep(0.01)
                if os.fork() == 0:
                    os._exit(kvd.Client(**LOGIN).put("key", "") and 0)
                assert os.wait()[1] == 0
        """)

    def test_a_fork_that_takes_long_does_not_cost_a_lease(self):
        tenure, pause = self.client().lease(600)._core._tenure, kvd._fork.Pause()
        renewer = tenure._renewer
        renewer.update_pause(pause)
        eventually("the renewals are paused", lambda: pause.began, SECONDS)
        granted, tenure.sent = tenure.sent, tenure.sent - 300
        renewer._loop.call_soon_threadsafe(renewer._schedule, tenure)
        eventually("the lease is renewed", lambda: tenure.sent > granted, SECONDS)

    def test_a_removed_waiter_does_not_return_with_a_repeated_request(self):
        def remove(name, kv):
            kvctl.must([self.member], "lock", "release", name, "--token", str(kv.create_revision),
                       "--reason", "test", "--yes", "--command-timeout", "60s")

        async def test(name, removed_first):
            async with self.aio_client() as client, client.lock(name, ttl=600):
                waiter = asyncio.create_task(client.lock(name, ttl=600))
                await asyncio.to_thread(self.await_queue, name, 2)
                kv = max(await client.get_prefix(name + "/"), key=lambda kv: kv.create_revision)
                lock, = client._services.withdrawals.values()
                if removed_first:
                    remove(name, kv)  # blocks the loop, so the failover precedes the answer
                    for call in lock._calls:
                        call.set_exception(not_responding())
                else:
                    await fail_over(client, 1)
                    await asyncio.to_thread(eventually, "it asks again", lambda: lock._asked > 1)
                    await client.put("key", "")
                    await asyncio.to_thread(remove, name, kv)
                with self.assertRaisesRegex(kvd.LockLost, "queue position"):
                    await waiter
                await asyncio.to_thread(self.await_queue, name, 1)

        for case in (("removed-before", True), ("removed-after", False)):
            asyncio.run(asyncio.wait_for(test(*case), SECONDS))

    def test_finalizers_and_exit_handlers_release(self):
        for ending in ("gc.set_threshold(20); [Job(str(n)) for n in range(20)]; gc.collect()",
                       "job = Job('global')",
                       # As in Python 3.12.1, no thread can start at exit.
                       "atexit.register(client.lock('final/exit', ttl=600).release);"
                       "atexit.register(setattr, threading.Thread, 'start', refuse)",
                       "client.register('final/key', '', ttl=600); atexit.register(client.close);"
                       "atexit.register(setattr, threading.Thread, 'start', refuse)"):
            ended = self.run_program("""if True:
                import atexit, gc, logging, signal, sys, threading, kvd
                signal.alarm(120)
                client = kvd.Client(**LOGIN)
                def refuse(thread):
                    logging.getLogger("asyncio").disabled = True  # a background task may fail now
                    raise RuntimeError("can't create new thread at interpreter shutdown")
                class Job:
                    def __init__(self, name):
                        self.lock, self.cycle = client.lock("final/" + name, ttl=600), self
                    def __del__(self):
                        self.lock.release()
                """ + ending)
            self.assertNotIn("Traceback", ended.stderr)
            self.await_queue("final", 0)

    def test_a_watch_of_a_future_revision_stops_no_progress(self):
        client = self.client()
        start = client.put("future", "") + 3
        future, idle = client.watch("future", start_revision=start), client.watch("idle")
        client.put("future", "")
        eventually("progress arrives", lambda: idle._core._cursor.seen == start - 2, SECONDS)
        for _ in range(2):
            client.put("future", "")
        self.assertEqual(future.next(SECONDS).kv.mod_revision, start)

    def test_a_new_value_makes_no_candidate_read_the_queue(self):
        client, reads, call = self.client(), [], Attempt.call

        def counted(attempt, method, *more):
            reads.extend([method] if method.endswith("Inspect") else [])
            return call(attempt, method, *more)

        leader = self.client().campaign("herd", "")
        with unittest.mock.patch.object(Attempt, "call", counted), \
                concurrent.futures.ThreadPoolExecutor(5) as pool:
            waits = [pool.submit(lambda: client.campaign("herd", "").resign()) for _ in range(5)]
            self.await_queue("herd", 6)
            for number in range(30):
                leader.proclaim(str(number))
            leader.resign()
            for wait in waits:
                wait.result()
        self.assertLess(len(reads), 30)  # three for each candidate, and retries

    def test_waiters_and_other_ttls_do_not_share_the_renewal_stream_of_a_holder(self):
        async def streams():
            line = _Line(unittest.mock.Mock())
            for waiting, ttl in [(True, 10)] * 200 + [(False, ttl) for ttl in (10, 11, 60, 63, 64)]:
                line.send(unittest.mock.Mock(id=1, waiting=waiting, ttl=ttl),
                          unittest.mock.Mock(metadata=list))
            return [len(stream.sent) for stream in line.streams.values()]

        self.assertEqual(asyncio.run(streams()), [200, 1, 1, 2, 1])

    def test_a_lock_is_kept_beside_many_waiters(self):
        self.run_program("""if True:
            import concurrent.futures, sys, kvd
            client, count, seconds = kvd.Client(timeout=120, **LOGIN), %d, %d
            held = client.lock("crowd", ttl=10)
            with concurrent.futures.ThreadPoolExecutor(count) as pool:
                waits = [pool.submit(lambda: client.lock("crowd").release()) for _ in range(count)]
                while len(client.get_prefix("crowd/")) <= count:
                    assert not held.lost.wait(0.5), held.check()
                held.lost.wait(seconds)
                held.release()
                for wait in waits:
                    wait.result()
        """ % ((2000, 35) if LONG else (50, 0)))

    def test_no_lease_is_renewed_early_while_others_wait_to_be_sent(self):
        async def queued():
            renewer = Renewer(unittest.mock.Mock())
            renewer._client_loop, renewer._open = asyncio.get_running_loop(), lambda: None
            sent = kvd._tasks.now() - 150  # past half of the interval
            tenures = [Tenure(renewer, sent, Message(encode((3, 600))), print) for _ in range(200)]
            for tenure in tenures:
                renewer._schedule(tenure)
            renewer._renew_group(tenures[0])
            renewer._renew_group(tenures[-1])
            return len(renewer._due)

        self.assertEqual(asyncio.run(queued()), 64 + 1)


class Network(Case):
    def test_dropped_connections_cost_no_lock_or_queue_position(self):
        member = self.own_cluster("dropped", 1, UNDISCOVERABLE).members[0]
        balancer = Balancer(member)
        self.addCleanup(balancer.close)
        client = self.client(balancer.endpoint)
        held = client.lock("dropped", ttl=15)
        tenure = held._core._lease._tenure
        with self.assertLogs("kvd", logging.INFO) as logs, \
                concurrent.futures.ThreadPoolExecutor() as pool:
            waiter = pool.submit(client.lock, "dropped", ttl=600, wait=4 * SECONDS)
            eventually("the stream stands", lambda: tenure._renewer._line, SECONDS)
            token = eventually("it waits", lambda: member.client.prefix(b"dropped/").kvs[1:] and
                               max(kv.create_revision for kv in client.get_prefix("dropped/")))
            balancer.forget()
            sent = tenure.sent
            eventually("it is renewed", lambda: tenure.sent > sent, SECONDS)
            held.release()
            self.assertEqual(waiter.result().token, token)
        self.assertIn("reconnected to " + balancer.endpoint, "".join(logs.output))
        self.assertNotIn("failed over", "".join(logs.output))

    def test_successful_renewals_do_not_keep_a_waiter_on_a_dropped_connection(self):
        member = self.own_cluster("renewing", 1, UNDISCOVERABLE).members[0]
        balancer = Balancer(member)
        self.addCleanup(balancer.close)
        held = self.client(member.endpoint).lock("renewing", ttl=600)
        client = self.client(balancer.endpoint)
        # Every timeout then counts as one that follows a renewal.
        with unittest.mock.patch.multiple("kvd._cluster", _BACKLOG_SECONDS=math.inf,
                                          _TRIES_PER_MEMBER=1000), \
                concurrent.futures.ThreadPoolExecutor() as pool:
            client._core._cluster.members.current.renewed = 0
            waiter = pool.submit(client.lock, "renewing", ttl=600, wait=SECONDS)
            eventually("it waits", lambda: member.client.prefix(b"renewing/").kvs[1:])
            balancer.forget()
            held.release()
            waiter.result().release()

    def test_an_asyncio_client_closes_connections_without_the_garbage_collector(self):
        async def test():
            async with self.aio_client(balancer.endpoint) as client:
                watch = await client.watch("key")
                for _ in range(2):
                    await client.put("key", "")
                    await watch.next(SECONDS)
                    balancer.forget()
                await watch.close()
            await asyncio.to_thread(eventually, "all close", lambda: not balancer.open, SECONDS)

        balancer = Balancer(self.own_cluster("collector", 1, UNDISCOVERABLE).members[0])
        self.addCleanup(balancer.close)
        gc.disable()
        self.addCleanup(gc.enable)
        asyncio.run(test())

    def test_a_session_closes_the_dropped_connection_of_a_released_lock(self):
        member = self.own_cluster("unanswered", 1, UNDISCOVERABLE).members[0]
        balancer = Balancer(member)
        self.addCleanup(balancer.close)
        client, held = self.client(balancer.endpoint), self.client(member.endpoint).lock("job")
        session = client.session(600)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiter = pool.submit(session.lock, "job")
            eventually("it waits", lambda: member.client.prefix(b"job/").kvs[1:], SECONDS)
            balancer.forget()
            held.release()
        lock = waiter.result()
        self.assertTrue(lock._core._calls)
        with unittest.mock.patch("kvd._lock._UNANSWERED_SECONDS", 0.2):
            lock.release()
            eventually("the call ends", lambda: not lock._core._calls, SECONDS)
        # The request of that call arrives after all.
        with api_of(member) as api:
            self.assertTrue(api.call("kvd.v1.Lock/Acquire", name=b"job", lease=session.id,
                                     hold=lock._core._hold).acquired)
        eventually("it is undone", lambda: not member.client.prefix(b"job/").kvs, SECONDS)
        session.check()

    def test_a_registration_writes_the_value_of_a_failed_update_later(self):
        member = self.own_cluster("update", 1).members[0]
        client = self.client(member.endpoint)
        registration = client.register("key", "old", ttl=600)
        eventually("it watches", lambda: client._core._services.watcher.cursors, SECONDS)
        member.pause()
        self.addCleanup(member.resume)
        with unittest.mock.patch.object(client._core._cluster, "timeout", 0.2):
            self.assertRaises(kvd.Unavailable, registration.update, "new")
        member.resume()
        eventually("it is written", lambda: client.get("key").value == b"new", SECONDS)

    def test_a_renewal_does_not_wait_for_a_login_on_a_paused_member(self):
        """Manual setup: passwords are the subject."""
        cluster = self.own_cluster("expired", 3, {"--bcrypt-cost": "4", "--auth-token-ttl": "1"},
                                   Cluster)
        paused = cluster.followers()[0]
        for words in ("user add root:root", "user grant-role root root", "auth enable"):
            kvctl.must(cluster.members, *words.split())
        lease = self.client(paused.endpoint, user="root", password="root").lease(20)
        tenure = lease._core._tenure
        paused.pause()
        self.addCleanup(paused.resume)
        tenure._renewer.cluster.login.token = None  # as after the member has rejected it
        sent = tenure.sent
        eventually("it is renewed", lambda: tenure.sent > sent or lease.lost.is_set(), SECONDS)
        lease.check()

    def test_a_rejected_token_keeps_the_renewals_on_their_connection(self):
        """Manual setup: passwords are the subject."""
        member = self.own_cluster("relogin", 1, {"--bcrypt-cost": "4"}, Cluster).members[0]
        for words in ("user add root:root", "user grant-role root root", "user add app:app",
                      "auth enable"):
            kvctl.must([member], *words.split())
        tenure = self.client(member.endpoint, user="app", password="app").lease(600)._core._tenure
        renewer = tenure._renewer
        with unittest.mock.patch("kvd._renewer.PATIENCE", SECONDS):
            sent = tenure.sent
            renewer._loop.call_soon_threadsafe(renewer._open)
            line = eventually("it stands", lambda: tenure.sent > sent and renewer._line, SECONDS)
            for _ in range(3):
                sent = tenure.sent
                subprocess.run(kvctl.command([member], "--user", "root:root", "user", "passwd",
                                             "app", "--interactive=false"), input=b"app\n",
                               env=kvctl.environment(), stdout=subprocess.DEVNULL, check=True)
                eventually("it is renewed", lambda: tenure.sent > sent, SECONDS)
            self.assertIs(renewer._line, line)

    def test_a_view_outlasts_a_missing_permission(self):
        member = self.own_cluster("permission").members[0]
        view = self.client(member.endpoint).view("v")
        member.kvctl("role", "revoke-permission", "app", "", "--prefix")
        member.kvctl("put", "v", "new")
        eventually("the view is rejected", lambda: not view.connected, SECONDS)
        self.assertRaisesRegex(kvd.Rejected, "readwrite on the prefix 'job/'",
                               self.client(member.endpoint).lock, "job")
        member.kvctl("role", "grant-permission", "app", "read", "v", "--prefix")
        self.await_item(view, {b"v": b"new"})

    def test_a_restore_makes_a_holder_a_waiter_and_undoes_no_registration_or_value(self):
        cluster = self.own_cluster("requeued")
        member, backup = cluster.members[0], os.path.join(cluster.folder, "backup")
        client = self.client(member.endpoint)
        first, leader = client.lock("job", ttl=600), client.campaign("e", "old", ttl=600)
        early = client.register("early", "saved", ttl=600)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiter = pool.submit(client.lock, "job", ttl=600)
            eventually("it waits", lambda: len(client.get_prefix("job/")) == 2, SECONDS)
            kvctl.must([member], "snapshot", "save", backup)
            first.release()
        leader.proclaim("new")
        client.register("registered", "", ttl=600)
        kvctl.must([member], "lease", "revoke", "%x" % client.get("early").lease)
        early.update("new")  # on a lease that the backup lacks
        cluster.restore(backup)
        self.assertTrue(waiter.result().lost.wait(SECONDS))
        eventually("the key is back", lambda: client.get("registered"), SECONDS)
        eventually("the key has left the restored lease",
                   lambda: client.get("early").value == b"new", SECONDS)
        eventually("the value is back", lambda: client.leader("e").value == b"new", SECONDS)
        leader.resign()
