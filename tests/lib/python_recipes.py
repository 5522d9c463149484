"""Registrations, the leader loop and once_per() of the Python package, blocking and in asyncio."""

import asyncio
import concurrent.futures
import datetime
import queue
import threading
import time
import unittest.mock

from tests.harness import kvctl
from tests.harness.cluster import eventually
from tests.lib.python_api import SECONDS, OneMember
import kvd

PERIOD = 10**8  # seconds, so that no period ends during a test


class Recipes(OneMember):
    def test_a_registration_heals_and_leaves_another_lease_alone(self):
        client, other = self.client(), self.client()

        def await_key(value, registration):
            return eventually("the key is back", lambda: client.get("r").value == value
                              and registration.registered and client.get("r"), SECONDS)

        with client.register("r", "1", ttl=600) as first:
            self.assertTrue(first.registered)
            client.delete("r")
            await_key(b"1", first)
            first.update("2")
            self.assertRaises(kvd.Rejected, first.update, "v" * (4 << 20))
            client.put("r", "without a lease")
            lease = await_key(b"2", first).lease
            kvctl.must([self.member], "lease", "revoke", "%x" % lease)
            found = await_key(b"2", first)
            self.assertNotIn(found.lease, (0, lease))

            second = other.register("r", "other", ttl=600)
            second.update("3")
            self.assertEqual((second.registered, client.get("r")), (False, found))
            self.assertRaises(TimeoutError, second.wait, 0.01)
        second.wait(SECONDS)
        self.assertIsNotNone(client.get("r"))
        self.assertRaisesRegex(kvd.Unavailable, "closed", first.wait)
        await_key(b"3", second)
        self.assertFalse(first.registered)
        self.assertRaisesRegex(kvd.Unavailable, "closed", first.update, "late")
        other.close()
        self.assertIsNone(client.get("r"))
        self.assertRaises(kvd.Rejected, client.register, "", "")

    def test_a_leader_loop_campaigns_again_only_after_a_loss(self):
        client, tokens = self.client(), []

        def work(leader):
            tokens.append(leader.token)
            if len(tokens) < 3:
                client.delete("l/", prefix=True)
                self.assertTrue(leader.lost.wait(SECONDS))
            if len(tokens) == 2:
                leader.check()
            return len(tokens)

        self.assertEqual(client.lead("l", "me", work), 3)
        self.assertEqual(tokens, sorted(set(tokens)))
        self.assertRaises(KeyError, client.lead, "l", "me", lambda _: {}["failed"])
        self.assertIsNone(client.lead("l", "me", kvd.Leadership.resign))
        self.assertIsNone(client.leader("l"))
        self.assertRaisesRegex(kvd.Unavailable, "closed", client.lead, "l", "me",
                               lambda _: client.close())

    def test_a_stopped_loop_leaves_the_queue_or_resigns_after_its_function(self):
        client, stops = self.client(), [threading.Event(), threading.Event()]

        def work(leader):
            leading.set()
            self.assertTrue(leader.lost.wait(SECONDS))
            return leader.put("stopped", "still leading")

        leading = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            leader = pool.submit(client.lead, "stop", "first", work, stop=stops[0])
            self.assertTrue(leading.wait(SECONDS))
            standby = pool.submit(client.lead, "stop", "second", work, stop=stops[1])
            self.await_queue("stop", 2)
            stops[1].set()
            self.assertIsNone(standby.result())
            self.await_queue("stop", 1)
            stops[0].set()
            self.assertEqual(leader.result(), client.get("stopped").mod_revision)
        self.assertIsNone(client.leader("stop"))

    def test_a_job_warns_about_another_period_and_reports_that_it_ran(self):
        client, start = self.client(), int(time.time()) // PERIOD * PERIOD

        def job(function=print):
            return client.once_per("shared", datetime.timedelta(seconds=PERIOD), function)

        for record, warns in ((start, False), (start + 60, True), (start, True), (start, False)):
            client.put("shared.period", str(record))
            with unittest.mock.patch("kvd._log.warning") as warning:
                self.assertFalse(job())
            self.assertEqual("another name" in str(warning.call_args_list), warns)
        with unittest.mock.patch("kvd._client.period_now", lambda _: (start - 3 * PERIOD, PERIOD)):
            self.assertFalse(job())  # it was paused, and the clocks are right
        client.delete("shared.period")
        self.assertRaisesRegex(kvd.LockLost, "^the job ran", job,
                               lambda _: client.delete("shared/", prefix=True))
        client.delete("shared.period")
        with unittest.mock.patch("kvd._lock.Hold._remove", side_effect=kvd.Unavailable()):
            self.assertTrue(job(lambda _: None))

    def test_a_removed_candidate_loses_a_queue_position_and_no_leadership(self):
        client = self.client()
        with client.campaign("q", "first"), concurrent.futures.ThreadPoolExecutor() as pool:
            candidate = pool.submit(client.campaign, "q", "second", wait=SECONDS)
            self.await_queue("q", 2)
            client.delete(max(client.get_prefix("q/"), key=lambda kv: kv.create_revision).key)
            self.assertRaisesRegex(kvd.LockLost, "^the queue position for ", candidate.result)

    def test_an_asyncio_leader_is_canceled_and_ends_before_its_successor_starts(self):
        async def test():
            steps = asyncio.Queue()

            async def work(leader):
                steps.put_nowait("start")
                try:
                    await asyncio.Event().wait()
                finally:
                    await client.get("key")  # a cleanup that takes time
                    steps.put_nowait("end")

            async with self.aio_client() as client:
                loop = asyncio.create_task(client.lead("a", "me", work))
                self.assertEqual(await steps.get(), "start")
                await client.delete("a/", prefix=True)
                self.assertEqual([await steps.get(), await steps.get()], ["end", "start"])
                loop.cancel()
                await asyncio.wait([loop])
                self.assertEqual((steps.get_nowait(), await client.leader("a")), ("end", None))
                self.assertGreater(await client.lead("a", "me", lambda one: one.put("k", "")), 0)
                self.assertEqual([await client.once_per("a", PERIOD, lambda one: one.put("o", ""))
                                  for _ in range(2)], [True, False])
                self.assertEqual((await client.get("o")).version, 1)

        asyncio.run(asyncio.wait_for(test(), 2 * SECONDS))

    def test_a_job_starts_once_per_period(self):
        client, runs = self.client(), queue.SimpleQueue()
        start = int(time.time()) // PERIOD * PERIOD

        def job(_=None):
            return client.once_per("job", PERIOD, runs.put)

        with client.lock("job"):
            self.assertEqual((job(), client.get("job.period")), (False, None))
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for _ in range(3):
                client.put("job.period", str(start - PERIOD))
                self.assertEqual(sum(pool.map(job, range(16))), 1)
        self.assertEqual((runs.qsize(), client.get("job.period").value), (3, b"%d" % start))
        client.put("job.period", str(start + PERIOD))
        self.assertFalse(job())
        for record in (str(start + PERIOD + 1), "-1", ""):
            client.put("job.period", record)
            self.assertRaisesRegex(kvd.Error, "job.period", job)
        client.delete("job.period")
        self.assertTrue(client.once_per("job", float(PERIOD), runs.put))
        self.assertEqual(client.get("job.period").value, b"%d" % start)
        for period in (0.0, 0.5, 1.5, float("inf"), float("nan"), "1"):
            self.assertRaises(ValueError, client.once_per, "job", period, runs.put)
        self.assertRaises(TypeError, client.once_per, "job", 1, asyncio.sleep)
        client.delete("job.period")
        for call, argument in ((client.once_per, PERIOD), (client.lead, "me")):
            self.assertRaisesRegex(TypeError, "did not run", call, "job", argument,
                                   lambda _: asyncio.sleep(0))
        self.assertEqual(client.get_prefix("job/"), [])
