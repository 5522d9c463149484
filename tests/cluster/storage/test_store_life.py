#!/usr/bin/env tests/tools/python
"""Space over the life of a store (store_life.py). LIVES=50 runs that many lives, from seed SEED.

The volumes are mounted in a namespace of this test's own and are gone when it ends."""

import os
import unittest

from tests.harness.cluster import Cluster, is_kvd
from tests.harness.store_life import FAULTS, MIB, OPTIONS, Life
from tests.harness.volumes import main, may_mount

STAGE = 3
NEEDS = ["servers"]

SEED = int(os.environ.get("SEED", "1"))
LIVES = int(os.environ.get("LIVES", "1"))


@unittest.skipUnless(may_mount(), "mounting a small disk is not allowed here")
@unittest.skipUnless(is_kvd(), "etcd does not reclaim space automatically")
class StoreLife(unittest.TestCase):
    def live(self, seed: int) -> None:
        with Cluster("store-life", options=OPTIONS) as cluster:
            life = Life(cluster, seed)
            try:
                life.begin()
                for number, fault in enumerate(life.random.sample(FAULTS, len(FAULTS))):
                    life.cycle(number, fault)
            except AssertionError as error:
                raise AssertionError("SEED=%d: %s" % (seed, error)) from error
            finally:
                life.end()
        print("\nseed %d: usage off by %.0f%%, file %.1f and backup %.1f times the rows, "
              "Raft log %d MiB at most " % (
                  seed, 100 * life.worst["usage"], life.worst["file"], life.worst["backup"],
                  life.writer.log_peak // MIB), end="", flush=True)

    def test_sizes_follow_the_data_through_faults(self) -> None:
        for seed in range(SEED, SEED + LIVES):
            self.live(seed)


if __name__ == "__main__":
    main()
