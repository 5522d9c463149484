#!/usr/bin/env tests/tools/python
"""Every name that the newest release offered to programs still exists, with the same type.

This compares sources, and reference pages that the docs suite compares with the programs.
"""

import pathlib
import re
import subprocess
import tempfile
import unittest

from tests.compat import differences
from tests.harness import ROOT, report

STAGE = 3
NEEDS = ["servers"]


def read(tree, pattern):
    return "".join(path.read_text(encoding="utf-8") for path in sorted(tree.glob(pattern)))


def first_cells(text):
    """The code spans in the first column of tables, up to their first space."""
    return {name for cell in re.findall(r"^\| (`.*?) \|", text, re.MULTILINE)
            for name in re.findall(r"`([^` ]+)[^`]*`", cell.replace(", -", "`, `-"))}


def commands_and_options(tree):
    found = set()
    for title, body in re.findall(r"^##+ (.*?)\n(.*?)(?=^##|\Z)", read(tree, "docs/kvctl.md"),
                                  re.MULTILINE | re.DOTALL):
        shared = re.findall(r"`(--[\w-]+)`", "".join(re.findall(r"(?m)^\[\w+ options\].*", body)))
        if title.startswith("kvctl "):
            found.add((title, ""))
        found |= {(title, name) for name in first_cells(body).union(shared)}
    return found


def server_options(tree):
    return first_cells(read(tree, "docs/server-options.md"))


def metrics(tree):
    return set(re.findall(r"^\| `(\S+)` \| (\w+) \|", read(tree, "docs/metrics.md"), re.MULTILINE))


def log_events(tree):
    return first_cells(read(tree, "docs/log-events.md"))


def routes(tree):
    return set(re.findall(r'^PATH\(.*|^    \{"/.*?"', read(tree, "node/gateway/paths.def") +
                          read(tree, "node/pages/pages.c"), re.MULTILINE))


def statements(text):
    """The declarations of C or protobuf source, each with the blocks that enclose it."""
    text = re.sub(r"/\*.*?\*/|//[^\n]*|^#[^\n]*", "", text, flags=re.MULTILINE | re.DOTALL)
    found, blocks = set(), []
    for words, end in re.findall(r"([^;{}]*)([;{}])", text):
        words = " ".join(words.split())
        if end == "{":
            blocks.append(words)
            words = ""
        parts = words.split(",") if end == "}" else [words]  # the values of a C enum
        found |= {(*blocks, part.strip()) for part in parts}
        if end == "}":
            blocks.pop()
    return found


def rpcs_and_fields(tree):
    return statements(read(tree, "proto/api/*.proto"))


def error_texts(tree):
    return {re.sub(r'"\s+"|\s+', " ", row) for row in re.findall(
        r'^API_STATUS\(.*?"\)$', read(tree, "proto/api/status.def"), re.MULTILINE | re.DOTALL)}


def libkvd(tree):
    return statements(read(tree, "cli/lib/kvd.h"))


class Interfaces(unittest.TestCase):
    def test_nothing_was_removed(self):
        released = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        commit = list(differences.commits().values())[-1]
        archive = subprocess.run(["git", "-C", ROOT, "archive", commit, "docs", "node", "proto",
                                  "cli/lib"], stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "-C", released, "-xf", "-"], input=archive, check=True)
        for names in (commands_and_options, server_options, metrics, log_events, routes,
                      rpcs_and_fields, error_texts, libkvd):
            with self.subTest(names.__name__):
                self.assertGreater(len(names(released)), 30)
                self.assertEqual(names(released) - names(pathlib.Path(ROOT)), set())


if __name__ == "__main__":
    report.main()
