#!/usr/bin/env tests/tools/python
"""The manual's commands erase a deleted secret from the database files of running members."""

import pathlib
import unittest

from tests.harness import report
from tests.harness.cluster import eventually
from tests.harness.managed import ManagedCluster, ManagedMember

STAGE = 2
NEEDS = ["servers"]

SECRET = "correct-horse-battery-staple"


def files_with_secret(member: ManagedMember) -> list[str]:
    return [path.name for path in pathlib.Path(member.data_dir).glob("state-*.db*")
            if SECRET.encode() in path.read_bytes()]


class Erasure(unittest.TestCase):
    def test_a_physical_compaction_reaches_every_member(self) -> None:
        cluster = self.enterContext(ManagedCluster("erasure")).start_and_wait()
        asked, quiet, absent = cluster.members
        asked.kvctl("put", "/app/password", SECRET)
        asked.kvctl("put", "/app/key", SECRET * 1000)
        for member in cluster.members:
            eventually("the secret is stored", lambda m=member: files_with_secret(m))
        absent.terminate()
        cluster.wait_writable(asked)

        asked.kvctl("del", "/app/password")
        asked.client.compact(asked.client.put(b"/app/key", b"new"), physical=True, timeout=60)

        self.assertEqual(files_with_secret(asked), [])
        cluster.start(absent)
        for member in (quiet, absent):
            eventually("the secret is erased", lambda m=member: not files_with_secret(m))


if __name__ == "__main__":
    report.main()
