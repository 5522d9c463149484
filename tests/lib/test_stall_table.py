#!/usr/bin/env tests/tools/python
"""Every client keeps its locks through stalls and slow syncs of all disks, also thousands."""

import os
import time

from tests.harness import report
from tests.lib import stalls

STAGE = 3
NEEDS = ["servers", "build/libkvd.so.0", "released-last"]

SLOW_SECONDS = 40
MANY = 3000


def setUpModule() -> None:
    stalls.build()


class Idle(stalls.Case):
    def check(self, seconds: int, sync_ms: int = stalls.FOREVER_MS) -> None:
        self.start()
        self.hold_at_every_phase()
        self.assert_kept_through(seconds, sync_ms)

    def test_a_stall_of_8_s(self) -> None:
        self.check(8)

    def test_a_stall_of_20_s(self) -> None:
        self.check(20)

    def test_a_stall_of_90_s(self) -> None:
        self.check(90)

    def test_syncs_of_1500_ms(self) -> None:
        self.check(SLOW_SECONDS, 1500)

    def test_syncs_of_3_s(self) -> None:
        self.check(SLOW_SECONDS, 3000)

    def test_syncs_of_6_s(self) -> None:
        self.check(SLOW_SECONDS, 6000)


class Writes(Idle):
    writes = True


class ManyInGo(stalls.Case):
    kind = "Go"

    def check(self, seconds: int, sync_ms: int, writes: bool) -> None:
        self.writes = writes
        self.start([self.kind])
        self.hold(self.kind, "", 1, [stalls.TTL], MANY)
        time.sleep(stalls.TTL / 2)
        self.assert_kept_through(seconds, sync_ms)

    def test_a_stall(self) -> None:
        self.check(20, stalls.FOREVER_MS, False)

    def test_a_stall_with_writes(self) -> None:
        self.check(20, stalls.FOREVER_MS, True)

    def test_slow_syncs(self) -> None:
        self.check(SLOW_SECONDS, 1500, False)

    def test_slow_syncs_with_writes(self) -> None:
        self.check(SLOW_SECONDS, 1500, True)


class ManyInLibkvd(ManyInGo):
    kind = "libkvd"


class ManyInPython(ManyInGo):
    kind = "Python"


class ManyInJava(ManyInGo):
    kind = "Java"


class ManyInEtcd(ManyInGo):
    kind = "etcd"


class ReleasedMembers(stalls.Case):
    def test_syncs_of_1500_ms(self) -> None:
        """They answer a renewal only when it is synced, which can take two syncs."""
        self.start(servers=[os.environ["RELEASED"] + "/build/kvd"] * 3)
        self.hold_at_every_phase()
        self.assert_kept_through(SLOW_SECONDS, 1500)


if __name__ == "__main__":
    report.main()
