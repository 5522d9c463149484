#!/usr/bin/env tests/tools/python
"""The positions of several readers of Python's settings, and of a lone one."""

import asyncio
import concurrent.futures
import random
import sys
import threading
import unittest
from typing import Any

from tests.harness import report
from tests.harness.app_cluster import AppCluster, login_files
from tests.harness.cluster import eventually
import kvd

STAGE = 2
NEEDS = ["servers"]

SECONDS = 60


class Readers(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cluster = cls.enterClassContext(AppCluster("settings-readers", 1)).start_and_wait()
        cls.endpoint, cls.files = cluster.members[0].endpoint, login_files(cluster)

    def setUp(self) -> None:
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.client = self.enterContext(kvd.Client(self.endpoint, **self.files))
        self.put(1)
        self.settings = self.enterContext(self.client.settings("key", int))

    def put(self, value: int) -> None:
        self.client.put("key", str(value))

    def assert_nothing_new(self, reader: Any) -> None:
        self.assertRaises(TimeoutError, reader.next, 0)

    def test_a_lone_reader_gets_each_value_once(self) -> None:
        settings = self.settings
        self.assertEqual(settings.next(0), 1)
        self.assert_nothing_new(iter(settings))
        self.put(2)
        for value in settings:
            self.assertEqual(value, 2)
            self.assert_nothing_new(settings)
            self.put(3)
            self.assertEqual(next(settings), 3)
            break
        self.assert_nothing_new(iter(settings))
        self.assert_nothing_new(settings)
        self.put(4)
        self.assertEqual(self.pool.submit(lambda: next(iter(settings))).result(SECONDS), 4)
        self.assert_nothing_new(settings)
        loop = iter(settings)
        self.put(5)
        self.assertEqual(settings.next(SECONDS), 5)
        self.assert_nothing_new(loop)
        self.assertEqual(loop.current, 5)

    def first_item(self, loop: Any, change: int = 0) -> Any:
        """Reads as a for statement does. A loop that waits gets the change, or else None."""
        timer = threading.Timer(0.1, self.put, [change]) if change else \
            threading.Timer(SECONDS, self.settings.close)
        timer.start()
        item = next(loop, None)
        if not change:
            timer.cancel()
        timer.join()
        return item

    def test_the_loops_of_a_reader_that_keeps_an_iterator_yield_each_value_once(self) -> None:
        rng, kept = random.Random(0), iter(self.settings)
        self.assertEqual(next(kept), 1)
        for newest in range(2, 20):
            if rng.random() < 0.5:
                self.assertEqual(self.first_item(iter(self.settings), change=newest), newest)
            else:
                self.put(newest)
                eventually("it arrives", lambda: self.settings.current == newest, SECONDS, 0.002)
                self.assertEqual(self.first_item(rng.choice([kept, self.settings])), newest)

    def test_a_kept_iterator_gets_a_change_that_a_loop_has_yielded(self) -> None:
        kept = iter(self.settings)
        self.assertEqual(next(kept), 1)
        self.assertEqual(self.first_item(iter(self.settings), change=2), 2)
        self.assertEqual(kept.next(0), 2)

    def test_a_reader_gets_what_only_another_thread_has_seen(self) -> None:
        kept = iter(self.settings)
        self.assertEqual(next(kept), 1)
        self.assertEqual(self.pool.submit(self.first_item, iter(self.settings)).result(), 1)
        self.put(2)
        self.assertTrue(self.pool.submit(lambda: 2 in self.settings).result(SECONDS))
        self.assertEqual(self.first_item(iter(self.settings)), 2)

    def test_a_subscriber_that_reconnects_beside_another_thread_gets_the_value(self) -> None:
        other = self.pool.submit(iter, self.settings).result()
        self.assertEqual(self.pool.submit(next, other).result(SECONDS), 1)
        for _ in range(3):
            self.assertEqual(self.first_item(iter(self.settings)), 1)
        for _ in range(3):
            loop = iter(self.settings)  # the previous one is still open during this call
            self.assertEqual(self.first_item(loop), 1)
        self.assertEqual(self.first_item(iter(self.settings)), 1)

    def test_iterators_that_are_created_before_any_is_read_each_get_every_value(self) -> None:
        loops = [iter(self.settings), iter(self.settings)]
        self.assertEqual([self.first_item(loop) for loop in loops], [1, 1])
        self.put(2)
        self.assertEqual([self.first_item(loop) for loop in loops], [2, 2])

    def test_a_task_gathers_the_values_of_its_iterators(self) -> None:
        async def main() -> None:
            async with kvd.aio.Client(self.endpoint, **self.files) as client, \
                    client.settings("key", int) as settings:
                first, second = aiter(settings), aiter(settings)
                for value in 1, 2:
                    both = asyncio.gather(anext(first), anext(second))
                    self.assertEqual(await asyncio.wait_for(both, SECONDS), [value, value])
                    await client.put("key", "2")

        asyncio.run(main())

    def test_overlapping_loops_each_get_every_change_and_end_at_the_close(self) -> None:
        first = iter(self.settings)
        self.assertEqual(first.next(0), 1)
        second = iter(self.settings)
        self.assertEqual(second.next(0), 1)
        for value in 2, 3:
            self.put(value)
            self.assertEqual([first.next(SECONDS), second.next(0)], [value, value])
        self.assert_nothing_new(first)
        ends = [self.pool.submit(list, loop) for loop in (first, second)]
        self.settings.close()
        self.assertEqual([end.result(SECONDS) for end in ends], [[], []])

    def test_a_loop_takes_nothing_from_next_in_another_thread(self) -> None:
        loop = iter(self.settings)
        for value in 2, 3:
            self.assertEqual(loop.next(SECONDS), value - 1)
            self.assertEqual(self.pool.submit(self.settings.next, 0).result(), value - 1)
            self.put(value)

    def test_a_lone_task_gets_each_value_once_and_a_second_gets_it_too(self) -> None:
        async def first_of(settings: Any) -> int:
            async for value in settings:
                return int(value)
            raise AssertionError("the loop has ended")

        async def assert_waits(call: Any) -> None:
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(call, 0.05)

        async def main() -> None:
            async with kvd.aio.Client(self.endpoint, **self.files) as client, \
                    client.settings("key", int) as settings:
                async for value in settings:
                    self.assertEqual(value, 1)
                    await assert_waits(settings.next())
                    if sys.version_info < (3, 12):  # wait_for creates a second task
                        self.assertEqual(await asyncio.wait_for(first_of(settings), SECONDS), 1)
                    else:
                        await assert_waits(first_of(settings))
                    second = asyncio.create_task(first_of(settings))
                    self.assertEqual(await asyncio.wait_for(second, SECONDS), 1)
                    break
                await assert_waits(first_of(settings))
                await assert_waits(first_of(settings))  # the canceled loop no longer counts
                await client.put("key", "2")
                self.assertEqual(await anext(aiter(settings)), 2)
                await assert_waits(settings.next())
                waiting = [asyncio.create_task(settings.next(SECONDS)) for _ in range(2)]
                await client.put("key", "3")
                self.assertEqual(await asyncio.gather(*waiting), [3, 3])

                kept = aiter(settings)
                await client.put("key", "4")
                self.assertEqual(await asyncio.wait_for(anext(kept), SECONDS), 4)
                change = asyncio.create_task(client.put("key", "5"))
                self.assertEqual(await first_of(settings), 5)
                self.assertEqual(await kept.next(0), 5)
                await change

        asyncio.run(main())


if __name__ == "__main__":
    report.main()
