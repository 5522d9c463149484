#!/usr/bin/env tests/tools/python
"""The list of differences from released versions is checked: an entry cannot be wrong unnoticed."""

import unittest

from tests.compat import differences, expectations
from tests.harness import report
from tests.runner import suites

STAGE = 3
NEEDS = []

TEST = "    0.5.0 cli/load test_a:3"
SOURCE = """class Case(TestCase):
    def test_a(self):
        self.assertTrue(works)
"""


def passes(listed, works):
    module = {"__file__": "released.py", "TestCase": unittest.TestCase, "works": works}
    exec(compile(SOURCE, "released.py", "exec"), module)
    try:
        expectations.install(module, listed, None, True)
    finally:
        vars(unittest.defaultTestLoader).pop("getTestCaseNames", None)
    return module["Case"]("test_a").run().wasSuccessful()


class Differences(unittest.TestCase):
    def test_a_suite_checks_each_entry(self):
        checked = {tuple(suite.command[2:4]) for suite in suites.all_suites("soak")
                   if suite.name.startswith("compat/promised-")}
        self.assertEqual(set(differences.read()) - checked, set())

    def test_an_entry_needs_a_category_a_reason_and_a_test(self):
        self.assertEqual(differences.parse("refusal: it lost\nkeys\n" + TEST),
                         {("4ace5aba", "cli/load"): {"test_a": [3]}})
        for text in (TEST, "refusal:\n" + TEST, "refusal: \n" + TEST, "other: why\n" + TEST,
                     "refusal: why", "refusal: why\n    0.5.0 cli/load",
                     "refusal: why\n" + TEST[:-2], "refusal: why\n" + TEST.replace("5", "0")):
            with self.subTest(text), self.assertRaises(ValueError):
                differences.parse(text)

    def test_a_rewording_leaves_later_releases_alone(self):
        text = "# comment\n[0.6.0]\na => b\n\n[0.7.0]\nc => d\n"
        for commit in ("4ace5aba", "93147cc2"):
            self.assertEqual(differences.rewordings(text, commit), [["a", "b"], ["c", "d"]])
        self.assertEqual(differences.rewordings(text, "c11b3cf7"), [["c", "d"]])

    def test_a_listed_test_must_exist_and_fail_at_its_line(self):
        self.assertTrue(passes({"test_a": [3]}, works=False))
        self.assertFalse(passes({"test_a": [3]}, works=True))
        self.assertFalse(passes({"test_a": [2]}, works=False))
        self.assertFalse(passes({}, works=False))
        with self.assertRaisesRegex(SystemExit, "no test named test_b"):
            passes({"test_b": [3]}, works=True)


if __name__ == "__main__":
    report.main()
