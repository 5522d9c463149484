#!/usr/bin/env tests/tools/python
"""The positions of several readers of Python's settings, and of a lone one."""

import asyncio
import concurrent.futures
import random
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

    def test_a_lone_reader_keeps_an_iterator_and_mixes_it_with_loops(self) -> None:
        for seed in range(5):
            with self.subTest(seed=seed), self.client.settings("key", int) as settings:
                rng, kept, newest, seen = random.Random(seed), iter(settings), settings.current, 0
                for _ in range(20):
                    if rng.random() < 0.3:
                        newest += 1
                        self.put(newest)
                        eventually("it arrives", lambda: settings.current == newest, SECONDS, 0.002)
                    reader = rng.choice([lambda: kept, lambda: settings, lambda: iter(settings)])()
                    if seen == newest:
                        self.assert_nothing_new(reader)
                    else:
                        seen = reader.next(0)
                        self.assertEqual(seen, newest)
                    del reader

    def test_a_reader_gets_what_only_another_thread_has_seen(self) -> None:
        handed = iter(self.settings)
        self.assertEqual(self.pool.submit(handed.next, 0).result(), 1)
        kept = iter(self.settings)
        self.assertEqual(kept.next(0), 1)
        del handed
        self.put(2)
        self.assertEqual(self.pool.submit(lambda: 2 in self.settings).result(SECONDS), True)
        self.assertEqual(iter(self.settings).next(0), 2)

    def test_iterators_of_one_thread_that_both_stay_open_each_get_every_change(self) -> None:
        first, second = iter(self.settings), iter(self.settings)
        self.assertEqual(first.next(0), 1)
        self.assert_nothing_new(second)
        self.put(2)
        self.assertEqual([first.next(SECONDS), second.next(0)], [2, 2])

    def test_overlapping_loops_each_get_every_change_and_end_at_the_close(self) -> None:
        first = iter(self.settings)
        self.assertEqual(first.next(0), 1)
        second = iter(self.settings)
        self.assertEqual(self.pool.submit(second.next, 0).result(), 1)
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
                    self.assertEqual(await asyncio.wait_for(
                        asyncio.create_task(first_of(settings)), SECONDS), 1)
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
                await assert_waits(anext(kept))
                await change

        asyncio.run(main())


if __name__ == "__main__":
    report.main()
