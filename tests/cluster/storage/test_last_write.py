#!/usr/bin/env tests/tools/python
"""The last write of the Raft log was acknowledged, and is then damaged or missing."""

import glob
import os
import re
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import report
from tests.harness.cluster import SERVER, Member, eventually
from tests.harness.managed import SECONDS, ManagedCluster

STAGE = 2
NEEDS = ["servers"]

MARK = b"the last value"
VALUE = MARK + bytes(2048)  # like the sectors that an interrupted write leaves


def verify_directory(data_dir: str) -> tuple[int, str]:
    ended = subprocess.run([SERVER, "verify", "--data-dir", data_dir], capture_output=True,
                           text=True, timeout=SECONDS, check=False)
    return ended.returncode, ended.stdout


def verify(member: Member) -> tuple[int, str]:
    return verify_directory(member.data_dir)


def last_segment(member: Member) -> str:
    return max(glob.glob(member.data_dir + "/log/*.log"))


class LastWrite(unittest.TestCase):
    def write_and_kill(self, size: int = 1, then_lock: bool = False) -> Member:
        """Leaves a member whose database lacks the last write, as a kill right after it does."""
        self.cluster = self.enterContext(ManagedCluster(self.id().split(".")[-1], size))
        self.cluster.start_and_wait()
        member = self.cluster.followers()[0] if size > 1 else self.cluster.members[0]
        member.client.put(b"first", b"1")
        member.terminate()
        self.before = os.path.join(self.cluster.folder, "before")
        shutil.copytree(member.data_dir, self.before)
        self.cluster.start(member)
        self.cluster.wait_ready()
        member.client.put(b"last", VALUE)
        self.lost_token = self.lock(member) if then_lock else 0
        member.kill()
        for path in glob.glob(member.data_dir + "/state-*"):
            os.remove(path)
        for path in glob.glob(self.before + "/state-*"):
            shutil.copy(path, member.data_dir)
        return member

    @staticmethod
    def lock(member: Member) -> int:
        """Returns the fencing token."""
        return int(member.kvctl("lock", "/job", "--detach", "--ttl", "10m").stdout.split(":")[1])

    @staticmethod
    def damage(member: Member) -> None:
        """Flips a bit, and removes any later entries."""
        with open(last_segment(member), "r+b") as file:
            start = file.read(1 << 20).index(MARK)
            file.seek(start)
            file.write(b"T")
            file.seek(start + len(VALUE))
            file.write(bytes(1 << 16))

    def test_the_only_member_refuses_until_the_mark_is_deleted(self) -> None:
        member = self.write_and_kill()
        self.damage(member)
        mark = member.data_dir + "/COMMITTED"
        code, text = verify(member)
        self.assertEqual(code, 1, text)
        self.assertRegex(text, "log +DAMAGED .* was committed, .* delete " + mark)
        self.cluster.start(member)
        self.assertEqual(member.wait_exit(), 1)
        self.assertIn("delete " + mark, member.log_text())

        os.remove(mark)
        self.assertEqual(verify(member)[0], 0)
        self.cluster.start(member)
        self.cluster.wait_ready()
        self.assertEqual(member.client.get(b"first").value, b"1")
        self.assertIsNone(member.client.get(b"last"))

    def test_the_printed_remedy_issues_no_fencing_token_twice(self) -> None:
        member = self.write_and_kill(then_lock=True)
        self.damage(member)
        self.cluster.start(member)
        self.assertEqual(member.wait_exit(), 1)
        remedy = re.search(r"stop lock users until kvctl ([a-z ]+) has run, "
                           r"and delete (\S+/COMMITTED)", member.log_text())
        assert remedy, member.log_text()

        os.remove(remedy[2])
        self.cluster.start(member)
        self.cluster.wait_ready()
        self.assertLess(member.client.status().header.revision, self.lost_token)
        member.kvctl(*remedy[1].split(), "--yes")
        self.assertGreater(self.lock(member), self.lost_token)
        stale = member.kvctl("put", "stale", "1", "--fence", f"/job:{self.lost_token}", check=False)
        self.assertIn("not held", stale.stderr)

    def test_a_long_path_to_the_mark_is_not_cut_off(self) -> None:
        member = self.write_and_kill()
        self.damage(member)
        copy = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "d" * 160)
        shutil.copytree(member.data_dir, copy)
        self.assertIn("delete %s/COMMITTED\n" % copy, verify_directory(copy)[1])

    def test_one_of_three_rejoins_with_the_write(self) -> None:
        member = self.write_and_kill(size=3)
        self.damage(member)
        self.assertEqual(verify(member)[0], 1)
        self.cluster.start(member)
        eventually("the files are moved", lambda: "data-set-aside" in member.log_text(), SECONDS)
        self.cluster.wait_ready()
        self.assertEqual(member.client.get(b"last").value, VALUE)

    def test_a_log_that_ends_early_opens_with_a_warning(self) -> None:
        member = self.write_and_kill()
        shutil.copy(max(glob.glob(self.before + "/log/*.log")), last_segment(member))
        code, text = verify(member)
        self.assertEqual(code, 0, text)
        self.assertRegex(text, "log +warning: it ends before the committed entry")
        self.assertNotIn("log-ends-early", member.log_text())
        self.cluster.start(member)
        self.cluster.wait_ready()
        self.assertRegex(member.log_text(), "log-ends-early.*kvctl revision advance")
        self.assertEqual(member.client.get(b"first").value, b"1")

    def test_a_bad_record_beyond_the_mark_is_an_incomplete_write(self) -> None:
        member = self.write_and_kill()
        self.damage(member)
        shutil.copy(self.before + "/COMMITTED", member.data_dir)
        code, text = verify(member)
        self.assertEqual(code, 0, text)
        self.assertIn("an incomplete write at the end", text)


if __name__ == "__main__":
    report.main()
