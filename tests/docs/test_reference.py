#!/usr/bin/python3
"""Compares the error, API and guarantee pages with the source. Needs no build and no cluster."""

import glob
import os
import re
import sys
import unittest

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:0] = [os.path.join(ROOT, "tests"), os.path.join(ROOT, "tests", "cluster")]

import report  # noqa: E402
import suites  # noqa: E402

STATUS = re.compile(r'^API_STATUS\((\w+),\s*GRPC_(\w+),((?:\s*"[^"]*")+)\)', re.MULTILINE)
RETRY_CLASSES = {"yes", "after a fix", "unknown outcome", "applied"}
TEST_PREFIX = "Tests: "


def read(name):
    with open(os.path.join(ROOT, name), encoding="utf-8") as file:
        return file.read()


def rows(text, first_heading):
    """The rows, without backticks, of all tables whose first column has this heading."""
    found = []
    for table in re.findall(r"(?:^\|.*\n)+", text, re.MULTILINE):
        cells = [[cell.strip().replace("`", "") for cell in line.strip("|").split(" | ")]
                 for line in table.splitlines()]
        if cells[0][0] == first_heading:
            found += cells[2:]
    return found


def statuses():
    """Maps each name in status.def, except OK, to its message and gRPC code."""
    return {name: ("".join(re.findall(r'"([^"]*)"', literals)), code)
            for name, code, literals in STATUS.findall(read("proto/api/status.def"))
            if name != "OK"}


class Errors(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.rows = rows(read("docs/errors.md"), "Message")
        self.retry = {row[0]: row[2] for row in self.rows}

    def test_every_status_is_parsed(self):
        declared = re.findall(r"^API_STATUS\(", read("proto/api/status.def"), re.MULTILINE)
        self.assertEqual(len(statuses()), len(declared) - 1)

    def test_the_rows_are_those_of_status_def(self):
        self.assertEqual(sorted((row[0], row[1]) for row in self.rows),
                         sorted(statuses().values()))

    def test_every_row_has_a_retry_class(self):
        self.assertEqual(set(self.retry.values()), RETRY_CLASSES)

    def test_what_libkvd_retries_is_documented_as_safe(self):
        names = re.findall(r"\[REFUSAL_(\w+)\] = true", read("cli/lib/failover.c"))
        names.remove("STREAM_REFUSED")  # an HTTP/2 error, not a status
        self.assertTrue(names)
        self.assertEqual([name for name in names if self.retry[statuses()[name][0]] != "yes"], [])

    def test_timeouts_are_documented_as_unknown_outcomes(self):
        self.assertEqual({self.retry[text] for name, (text, _) in statuses().items()
                          if name.startswith("TIMEOUT") or name == "STOPPED"}, {"unknown outcome"})


def own_rpcs():
    """The methods of package kvd.v1, as SERVICE/METHOD."""
    for path in glob.glob(os.path.join(ROOT, "proto", "api", "*.proto")):
        text = read(path)
        if re.search(r"^package kvd\.v1;", text, re.MULTILINE):
            for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", text, re.M | re.S):
                for method in re.findall(r"^\s*rpc (\w+)\(", body, re.MULTILINE):
                    yield "%s/%s" % (service, method)


class Api(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.text = read("docs/api.md")
        self.rpcs = sorted(own_rpcs())
        self.assertTrue(self.rpcs)

    def test_every_rpc_has_a_row_with_its_json_path(self):
        self.assertEqual(sorted((row[0], row[-1]) for row in rows(self.text, "RPC")),
                         [(rpc, "/v3/kvd/" + rpc.lower()) for rpc in self.rpcs])

    def test_every_rpc_has_a_section(self):
        self.assertEqual(sorted(re.findall(r"^### (\w+/\w+)$", self.text, re.MULTILINE)), self.rpcs)

    def test_every_json_path_is_listed(self):
        self.assertEqual(set(re.findall(r"`/v3/([\w/-]+)`", self.text)), set(
            re.findall(r'^PATH\("(.*?)"', read("node/gateway/paths.def"), re.MULTILINE) +
            ["kvd/" + rpc.lower() for rpc in self.rpcs]))


def named_tests(text):
    """The names in backticks in the paragraphs that begin with "Tests: "."""
    return [name for paragraph in text.split("\n\n") if paragraph.startswith(TEST_PREFIX)
            for name in re.findall(r"`([^`]+)`", paragraph)]


def missing_tests(names):
    """A name is a suite of tests/suites.py, or SUITE:FUNCTION for one test of a Python suite."""
    known = {suite.name: suite for effort in ("check", "soak")
             for suite in suites.all_suites(effort)}
    for name in names:
        suite, _, function = name.partition(":")
        if suite not in known or \
                function and "def %s(" % function not in read(known[suite].command[-1]):
            yield name


class Guarantees(unittest.TestCase):
    def setUp(self):
        self.text = read("docs/guarantees.md")

    def test_every_named_test_exists(self):
        self.assertEqual(list(missing_tests(named_tests(self.text))), [])

    def test_every_guarantee_names_a_test(self):
        sections = re.split(r"^## ", self.text, flags=re.MULTILINE)[1:]
        self.assertGreater(len(sections), 5)
        self.assertEqual([section.partition("\n")[0] for section in sections
                          if not named_tests(section)], [])

    def test_a_missing_test_is_found(self):
        names = named_tests("Tests: `cluster/kills`, `cluster/none`,\n`cluster/kills:test_none`.")
        self.assertEqual(list(missing_tests(names)), ["cluster/none", "cluster/kills:test_none"])


if __name__ == "__main__":
    report.main()
