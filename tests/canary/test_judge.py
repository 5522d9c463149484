#!/usr/bin/env tests/tools/python
"""Tests the judge of the test programs: nothing that went wrong may count as passed."""

import os
import sys

from tests.runner import judge

STAGE = 1
NEEDS = []

HERE = os.path.dirname(os.path.abspath(__file__))
TESTS = os.path.dirname(HERE)
SYNTHESIS = "[====] Synthesis: Tested: %d | Passing: %d | Failing: %d | Crashing: 0"

# name, output, exit code, passed and failed tests that must be counted
CASES = (
    ("criterion_green", SYNTHESIS % (3, 3, 0), 0, 3, 0),
    ("criterion_red", SYNTHESIS % (3, 2, 1), 1, 2, 1),
    ("criterion_in_colours", "\x1b[0;34m" + SYNTHESIS % (3, 3, 0) + "\x1b[0m", 0, 3, 0),
    ("criterion_green_but_exit_code", SYNTHESIS % (3, 3, 0), 1, 3, 1),
    ("criterion_without_tests", SYNTHESIS % (0, 0, 0), 0, 0, 1),
    ("summary_green", "noise\n5 passed, 0 failed\n", 0, 5, 0),
    ("summary_red", "5 passed, 2 failed\n", 1, 5, 2),
    ("summary_with_skipped", "0 passed, 0 failed, 2 skipped\n", 0, 0, 0),
    ("summary_green_but_exit_code", "5 passed, 0 failed\n", 3, 5, 1),
    ("summary_green_but_killed", "5 passed, 0 failed\n", -9, 5, 1),
    ("summary_without_tests", "0 passed, 0 failed\n", 0, 0, 1),
    ("last_summary_counts", "1 passed, 0 failed\n4 passed, 1 failed\n", 1, 4, 1),
    ("exit_code_alone_green", "whatever", 0, 1, 0),
    ("exit_code_alone_red", "whatever", 2, 0, 1),
    ("killed", "", -6, 0, 1),
)

# name, output, skipped tests by reason
SKIPS = (
    ("unittest_reasons", "a (T.a) ... skipped 'no root'\nb (T.b) ... skipped \"kvd's own\"\n"
     "c (T.c) ... skipped 'no root'\n1 passed, 0 failed, 3 skipped\n",
     {"no root": 2, "kvd's own": 1}),
    ("whole_class", "skipped 'no loop device'\n0 passed, 0 failed, 1 skipped\n",
     {"no loop device": 1}),
    ("plain_reason", "skipped: needs root\n0 passed, 0 failed, 1 skipped\n", {"needs root": 1}),
    ("without_reason", "3 passed, 0 failed, 2 skipped\n", {"no reason given": 2}),
    ("word_in_a_test_name", "test_ids_are_skipped (T) ... ok\n1 passed, 0 failed\n", {}),
)


def main():
    failed = 0
    for name, output, code, want_passed, want_failed in CASES:
        passed, failures, _ = judge.count(output, code)
        good = (passed, failures) == (want_passed, want_failed)
        print("%s: %s" % (name, "ok" if good else "counted %d, %d" % (passed, failures)))
        failed += not good
    for name, output, want in SKIPS:
        found = judge.skipped(output)
        print("%s: %s" % (name, "ok" if found == want else "found %r" % found))
        failed += found != want
    late = judge.run(["sleep", "60"], 0.2, os.path.join(TESTS, "../build/check/late.log"))
    good = (late.passed, late.failed) == (0, 1)
    print("too_long: %s" % ("ok" if good else "counted %d, %d" % (late.passed, late.failed)))
    failed += not good
    print("%d passed, %d failed" % (len(CASES) + len(SKIPS) + 1 - failed, failed))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
