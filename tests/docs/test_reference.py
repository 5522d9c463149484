#!/usr/bin/env tests/tools/python
"""Compares the error, API, libkvd and guarantee pages with the source, and tests the generator of
the README's chart. Needs no build."""

import glob
import json
import os
import re
import subprocess
import tempfile
import unittest
from xml.etree import ElementTree

from tests.bench.chart import ROWS
from tests.harness import ROOT, report
from tests.harness.error_page import retry_classes
from tests.runner import suites

STAGE = 1
NEEDS = []

STATUS = re.compile(r'^API_STATUS\((\w+),\s*GRPC_(\w+),((?:\s*"[^"]*")+)\)', re.MULTILINE)
RETRY_CLASSES = {"yes", "after a fix", "unknown outcome", "applied"}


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
        self.retry = retry_classes()

    def test_every_status_is_parsed(self):
        declared = re.findall(r"^API_STATUS\(", read("proto/api/status.def"), re.MULTILINE)
        self.assertEqual(len(statuses()), len(declared) - 1)

    def test_the_rows_are_those_of_status_def(self):
        self.assertEqual(sorted((row[0], row[1]) for row in self.rows),
                         sorted(statuses().values()))

    def test_every_row_has_a_retry_class(self):
        self.assertEqual(set(self.retry), {row[0] for row in self.rows})
        self.assertEqual(set(self.retry.values()), RETRY_CLASSES)

    def test_what_libkvd_retries_is_documented_as_safe(self):
        names = re.findall(r"\[REFUSAL_(\w+)\] = true", read("cli/lib/failover.c"))
        names.remove("STREAM_REFUSED")  # an HTTP/2 error, not a status
        self.assertTrue(names)
        self.assertEqual([name for name in names if self.retry[statuses()[name][0]] != "yes"], [])

    def test_timeouts_are_documented_as_unknown_outcomes(self):
        self.assertEqual({self.retry[text] for name, (text, _) in statuses().items()
                          if name.startswith("TIMEOUT") or name == "STOPPED"}, {"unknown outcome"})


def own_files() -> list[str]:
    texts = map(read, glob.glob(os.path.join(ROOT, "proto", "api", "*.proto")))
    return [text for text in texts if re.search(r"^package kvd\.v1;", text, re.MULTILINE)]


def own_rpcs():
    """The request and response types of the methods of package kvd.v1, by SERVICE/METHOD."""
    return {"%s/%s" % (service, method): types for text in own_files()
            for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", text, re.M | re.S)
            for method, *types in re.findall(
                r"^\s*rpc (\w+)\((.*?)\)\s+returns \((?:stream )?(.*?)\)", body, re.MULTILINE)}


def code_words(text: str) -> set[str]:
    """The identifiers in the code spans of a text."""
    return set(re.findall(r"\w+", " ".join(re.findall(r"`([^`\n]+)`", text))))


def own_types() -> dict[str, list[tuple[str, str]]]:
    """The type and name of each field or value, by message or enum of package kvd.v1."""
    types = {}
    for text in own_files():
        for name, body in re.findall(r"^(?:message|enum) (\w+) \{(.*?)^\}", text, re.M | re.S):
            types[name] = re.findall(r"^ +(?:repeated )?(?:([\w.]+) )?(\w+) = \d+;", body, re.M)
    return types


class Api(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.text = read("docs/api.md")
        self.rpcs = sorted(own_rpcs())
        self.assertTrue(self.rpcs)

    def test_every_rpc_has_a_row_with_its_permission(self):
        self.assertEqual(sorted(rpc for row in rows(self.text, "RPC")
                                for rpc in row[0].split(", ")), self.rpcs)

    def test_every_rpc_has_a_section(self):
        self.assertEqual(sorted(re.findall(r"^### (\w+/\w+)$", self.text, re.MULTILINE)), self.rpcs)

    def test_every_json_path_is_listed(self):
        """Those of kvd.v1 follow a rule, for which the page has one example."""
        self.assertEqual(set(re.findall(r"`/v3/([\w/-]+)`", self.text)), set(
            re.findall(r'^PATH\("(.*?)"', read("node/gateway/paths.def"), re.MULTILINE) +
            ["kvd/lock/acquire"]))

    def test_every_method_that_the_server_offers_has_a_row(self) -> None:
        served = set(re.findall(r"^RPC_METHOD\(\w+, (\w+),", read("node/rpc/rpc.def"), re.M))
        self.assertGreater(len(served), 60)
        listed = [row[0] for row in rows(self.text, "Method") + rows(self.text, "RPC")]
        self.assertEqual(served - set(re.findall(r"\w+", " ".join(listed))), set())

    def test_the_fields_of_every_message_are_described_in_one_section(self) -> None:
        types, sections = own_types(), {}
        for rpc, pending in own_rpcs().items():
            words = code_words(self.text.split("\n### %s\n" % rpc)[1].split("\n#")[0])
            while pending:
                name = pending.pop()
                sections.setdefault(name, []).append(words | {"header"})
                pending += [kind for kind, _ in types[name] if kind in types]
        self.assertGreater(len(sections), 50)
        missing = {name: min(({field for _, field in types[name]} - words for words in found),
                             key=len) for name, found in sections.items()}
        self.assertEqual({name: fields for name, fields in missing.items() if fields}, {})


class Libkvd(unittest.TestCase):
    maxDiff = None

    def setUp(self) -> None:
        self.text = read("docs/libkvd.md")
        self.header = re.sub(r"/\*.*?\*/", "", read("cli/lib/kvd.h"), flags=re.S)

    def test_every_function_and_callback_is_listed_with_its_parameters(self) -> None:
        declared = re.findall(r"^(?:KVD_API|static inline|typedef) [^;{]*?(kvd_\w+)\)?\((.*?)\)",
                              self.header, re.M | re.S)
        self.assertEqual(len(declared), len(re.findall(r"^(?:KVD_API|static inline|typedef) ",
                                                       self.header, re.M)))
        calls = {"%s(%s)" % (name, ", ".join(re.findall(r"[ *](\w+)(?:,|$)", parameters)))
                 for name, parameters in declared}
        self.assertEqual(calls - set(re.findall(r"`(kvd_\w+\(.*?\))`", self.text)), set())

    def test_the_page_has_the_names_of_the_header_and_no_others(self) -> None:
        def names(text: str) -> set[str]:
            return set(re.findall(r"\b(?:kvd|KVD)_\w+\b(?<!_)", text))

        self.assertEqual(names(self.text) - names(self.header), set())
        self.assertEqual({name for name in names(self.header) - names(self.text) if name.isupper()},
                         {"KVD_API", "KVD_KVD_H"})

    def test_every_field_is_described_with_its_struct(self) -> None:
        structs = re.findall(r"^struct (kvd_\w+) \{(.*?)^\};", self.header, re.M | re.S)
        self.assertGreater(len(structs), 25)
        for name, body in structs:
            fields = {re.findall(r"\(\*(\w+)\)|(\w+)(?:\[\d+\])?$", one.strip())[0]
                      for one in body.split(";")[:-1]}
            told = re.search(r"^\| `%s`(?: \|.*| field (?:.*\n\|)+.*)" % name, self.text, re.M)
            words = code_words(told[0]) if told else set()
            self.assertEqual({"".join(field).removeprefix("n_") for field in fields} - words, set(),
                             name)


def named_tests(text):
    """The names in backticks in each table row that has any, by the row's first cell."""
    return {title: re.findall(r"`([^`]+)`", names)
            for title, names in re.findall(r"^\| (.*?) \| (`.*) \|$", text, re.MULTILINE)}


def missing_tests(names):
    """A name is a suite of tests/run, or SUITE:FUNCTION for one test of a Python suite."""
    known = {suite.name: suite for effort in ("check", "soak")
             for suite in suites.all_suites(effort)}
    for name in names:
        suite, _, function = name.partition(":")
        if suite not in known or \
                function and "def %s(" % function not in read(known[suite].command[-1]):
            yield name


class Guarantees(unittest.TestCase):
    def setUp(self):
        self.tests = named_tests(read("tests/guarantees.md"))

    def test_every_named_test_exists(self):
        self.assertEqual(list(missing_tests(sum(self.tests.values(), []))), [])

    def test_every_guarantee_names_a_test(self):
        titles = re.findall(r"^## (.*)", read("docs/guarantees.md"), re.MULTILINE)
        self.assertGreater(len(titles), 5)
        self.assertEqual(list(self.tests), titles)

    def test_a_missing_test_is_found(self):
        row = "| A | `cluster/kills`, `cluster/none`, `cluster/kills:test_none` |"
        names = named_tests(row)["A"]
        self.assertEqual(list(missing_tests(names)), ["cluster/none", "cluster/kills:test_none"])


class Chart(unittest.TestCase):
    """tests/bench/chart.py, on five rounds in which kvd is between the other systems."""

    def setUp(self) -> None:
        factors = {"oxia": 0.5, "zookeeper": 2, "etcd": 0, "kvd/clientv3": 0.75, "kvd/connect": 1}
        self.lines = [
            {"system": system, "workload": row.workload,
             "figures": {row.figure: value * factor / row.scale}}
            for value in (9000, 1236, 100, 2000, 500) for row in ROWS
            for system, factor in factors.items() if system not in row.without]
        self.printed: list[str] = []

    def figures(self) -> list[str] | None:
        """The numbers in the chart, which replaces an older one. None if there is no chart."""
        with tempfile.TemporaryDirectory() as folder:
            results, chart = folder + "/results.json", folder + "/chart.svg"
            for path in (results, chart):
                with open(path, "w", encoding="ascii") as file:
                    file.writelines(json.dumps(line) + "\n" for line in self.lines)
            self.printed = subprocess.run(
                [os.path.join(ROOT, "tests/bench/chart.py"), results, chart],
                capture_output=True, encoding="utf-8", check=True, timeout=60).stdout.splitlines()
            if not os.path.exists(chart):
                return None
            return [text for text in ElementTree.parse(chart).getroot().itertext()
                    if re.fullmatch(r"[\d,]+", text)]

    def test_bars_are_the_medians_of_all_systems(self) -> None:
        bars = {"kvd/connect": "1,240", "kvd/clientv3": "927", "etcd": "0", "zookeeper": "2,470",
                "oxia": "618"}
        self.assertEqual(self.figures(), [bar for row in ROWS for system, bar in bars.items()
                                          if system not in row.without])

    def test_the_table_marks_losses_against_the_best_peer(self) -> None:
        self.lines = [line for line in self.lines if line["system"] != "etcd"]
        self.figures()
        ratios = {cells[1].strip(): cells[-2].strip() for line in self.printed
                  if len(cells := line.split("|")) > 2}
        self.assertEqual(ratios["Puts, 1 client"], "**0.50**")
        self.assertEqual(ratios["Server CPU time per put, µs"], "**2.00**")
        self.assertEqual(ratios["1,000 idle locks, % of a core"], "0.50")

    def test_targets_are_lower_bounds_for_rates_and_upper_bounds_for_costs(self) -> None:
        self.lines = [line for line in self.lines if line["system"] != "oxia"]
        self.figures()
        for expected in ("shared put 64 against kvd/clientv3, at least 1.25: 1.333, met",
                         "put 1 against zookeeper, at least 1.0: 0.500, missed",
                         "idle holders against zookeeper, at most 1.5: 0.500, met",
                         "shared put 256 against oxia, at least 1.1: not measured"):
            self.assertIn("  " + expected, self.printed)

    def test_an_interrupted_run_has_no_chart(self) -> None:
        self.lines.pop()
        self.assertIsNone(self.figures())

    def test_a_run_without_etcd_has_no_chart(self) -> None:
        self.lines = [line for line in self.lines if line["system"] != "etcd"]
        self.assertIsNone(self.figures())


if __name__ == "__main__":
    report.main()
