#!/usr/bin/env tests/tools/python
"""Resolves the functions, tests, injected bugs and invariant IDs that the internals reference and
the design decisions name. Needs no build."""

import functools
import pathlib
import re
import unittest

from tests.harness import report
from tests.mutate.mutants import FUNCTION
from tests.mutate.removals import ROOT, SCRIPTS, removals
from tests.runner import suites

STAGE = 1
NEEDS = []

INVARIANTS = ROOT / "docs/internals/invariants.md"
# IDs are permanent, so these numbers only grow.
LAST_IDS = {"D": 15, "C": 8, "S": 5, "M": 3, "A": 2, "L": 6, "K": 5, "U": 4, "W": 3, "I": 2,
            "P": 1}
ID = re.compile(rf"\b(?!C11\b)[{''.join(LAST_IDS)}][1-9]\d?\b")  # C11 is the language
NAMED_FUNCTION = re.compile(r"`(\w+)\(\)`(?: in `([\w/]+\.c)`)?")
FENCE = re.compile(r"^```.*?^```$", re.DOTALL | re.MULTILINE)
COMMENT = re.compile(r"/\*.*?\*/", re.DOTALL)
SCRIPT_SOURCE = ROOT / "tests/sim/raftlog/raftlog_script.c"
SCRIPT = re.compile(r'\{"(\w+)",\s+"([^"]+)",')  # its guard and its name


@functools.cache
def rows() -> list[dict[str, str]]:
    columns = ("id", "statement", "functions", "test", "bugs", "check")
    return [dict(zip(columns, line.strip("| ").split(" | "), strict=True))
            for line in INVARIANTS.read_text().splitlines() if re.match(r"\| [A-Z]\d+ \|", line)]


def pages() -> dict[str, str]:
    return {str(path.relative_to(ROOT)): FENCE.sub("", path.read_text())
            for folder in ("internals", "adr") for path in ROOT.glob(f"docs/{folder}/*.md")}


@functools.cache
def sources() -> dict[pathlib.Path, str]:
    """The product's code without block comments, including the client libraries."""
    return {path: COMMENT.sub("", path.read_text())
            for folder in ("cli", "kv", "node", "proto", "raftlog")
            for path in (ROOT / folder).rglob("*") if path.suffix in (".c", ".h", ".go", ".py")}


@functools.cache
def called_names() -> set[str]:
    return {name for text in sources().values() for name in re.findall(r"\b(\w+)\(", text)}


def function_exists(name: str, file: str) -> bool:
    """A named file must define it. Otherwise a call is enough, as for libraft's functions."""
    if not file:
        return name in called_names()
    return any(found[1] == name for path, text in sources().items() if path.match(file)
               for found in FUNCTION.finditer(text))


def missing_functions(text: str) -> list[str]:
    return [name for name, file in NAMED_FUNCTION.findall(text) if not function_exists(name, file)]


@functools.cache
def suites_by_name() -> dict[str, suites.Suite]:
    return {suite.name: suite for suite in suites.all_suites("check")}


def runs_in_ci(suite_name: str, test: str) -> bool:
    """Whether the suite has the test and belongs to the first two stages."""
    suite = suites_by_name().get(suite_name)
    if suite is None or suite.stage > 2:
        return False
    if suite_name == SCRIPTS:
        return test in [name for _, name in SCRIPT.findall(SCRIPT_SOURCE.read_text())]
    return suite.is_unit and test in re.findall(
        r"^Test\(\w+,\s+(\w+)(?![^)]*\.disabled)", (ROOT / suite.source).read_text(), re.MULTILINE)


def injected_bugs() -> set[str]:
    """Those that a suite must find, and the guards that a script turns off."""
    found = {bug for table in (suites.PLANTS, suites.SLOW_PLANTS)
             for bugs in table.values() for bug in bugs}
    return found | {"no-" + guard.lower() for guard, _ in SCRIPT.findall(SCRIPT_SOURCE.read_text())
                    if guard.startswith("R")}


class Invariants(unittest.TestCase):
    maxDiff = None

    def test_every_id_has_one_row(self) -> None:
        self.assertCountEqual([row["id"] for row in rows()],
                              [f"{letter}{number}" for letter, last in LAST_IDS.items()
                               for number in range(1, last + 1)])

    def test_every_function_of_a_row_has_a_removal(self) -> None:
        self.assertEqual({(row["id"], name) for row in rows()
                          for name, _ in NAMED_FUNCTION.findall(row["functions"])},
                         {(one.invariant, one.function) for one in removals()})

    def test_a_row_names_the_test_of_its_first_removal(self) -> None:
        self.assertEqual({row["id"]: row["test"] for row in rows()},
                         {one.invariant: f"`{one.suite}`: `{one.test}`"
                          for one in reversed(removals())})

    def test_every_step_exists(self) -> None:
        for removal in removals():
            source = (ROOT / removal.file).read_text()
            self.assertNotEqual(removal.apply(source), source, removal)

    def test_every_test_runs_in_the_first_two_stages(self) -> None:
        self.assertEqual([one for one in removals() if not runs_in_ci(one.suite, one.test)], [])

    def test_every_injected_bug_exists(self) -> None:
        named = {bug.strip("`") for row in rows() for bug in row["bugs"].split(", ")}
        self.assertEqual(named - injected_bugs(), {"None"})

    def test_every_named_check_exists(self) -> None:
        named = {name for row in rows() if row["check"].startswith("`CHECK`")
                 for name, _ in NAMED_FUNCTION.findall(row["check"])}
        checking = {found[1] for path, text in sources().items() if path.suffix == ".c"
                    and any(name + "(" in text for name in named)
                    for found in FUNCTION.finditer(text) if " CHECK(" in found[2]}
        self.assertGreater(len(named), 10)
        self.assertEqual(named - checking, set())


class References(unittest.TestCase):
    maxDiff = None

    def test_every_named_function_exists(self) -> None:
        self.assertGreater(len(NAMED_FUNCTION.findall("".join(pages().values()))), 60)
        self.assertEqual([(page, name) for page, text in pages().items()
                          for name in missing_functions(text)], [])

    def test_every_cited_invariant_exists(self) -> None:
        known = {row["id"] for row in rows()}
        self.assertEqual([(page, cited) for page, text in pages().items()
                          for cited in ID.findall(text) if cited not in known], [])

    def test_wrong_names_are_detected(self) -> None:
        self.assertEqual(missing_functions("`raft_step()`, `no_such()`, `submit()` in `store.c`, "
                                           "`run_cut()` in `store.c`"), ["no_such", "run_cut"])
        self.assertEqual(ID.findall("D14 and C1, but not C11 or R11"), ["D14", "C1"])
        self.assertFalse(runs_in_ci("unit/raftlog/core", "no_such_test"))
        self.assertFalse(runs_in_ci(SCRIPTS, "no such script"))
        self.assertFalse(runs_in_ci("unit/sim/raftlog_run", "other_seeds_give_other_runs"))


if __name__ == "__main__":
    report.main()
