#!/usr/bin/env tests/tools/python
"""Proves that a data race fails a run of tests/tsan/run, and that kvd is instrumented."""

import glob
import os
import subprocess
import unittest

from tests.harness import ROOT, report

STAGE = 3
NEEDS = ["servers", "build/tsan/kvd", "build/tsan/race"]

HERE = os.path.dirname(os.path.abspath(__file__))
RACE = os.path.join(ROOT, "build", "tsan", "race")


def run(*command):
    return subprocess.run([os.path.join(HERE, "run"), *command], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False)


class Canary(unittest.TestCase):
    def test_a_program_without_a_race_passes(self):
        ended = run(RACE, "locked")
        self.assertEqual((ended.returncode, ended.stdout), (0, ""))

    def test_a_timed_wait_is_no_race_under_a_faked_clock(self):
        library, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        ended = run("env", "LD_PRELOAD=" + library, "FAKETIME=+0", RACE, "waiting")
        self.assertEqual((ended.returncode, ended.stdout), (0, ""))

    def test_a_race_fails_even_if_the_test_ignores_output_and_exit_code(self):
        ended = run("sh", "-c", '"$0" >/dev/null 2>&1; exit 0', RACE)
        self.assertEqual(ended.returncode, 1, ended.stdout)
        self.assertRegex(ended.stdout, r"ThreadSanitizer: data race .* in increment")

    def test_a_failing_test_fails_without_a_race(self):
        self.assertEqual(run("sh", "-c", "exit 3").returncode, 3)

    def test_the_server_is_instrumented(self):
        ended = run("sh", "-c", 'nm "$SERVER"')
        self.assertEqual(ended.returncode, 0, ended.stdout)
        self.assertTrue("__tsan_write8" in ended.stdout)


if __name__ == "__main__":
    report.main()
