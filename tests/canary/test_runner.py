#!/usr/bin/env tests/tools/python
"""The runner and pytest find every test, build only what it needs, and report its failure."""

import collections
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from tests.harness import ROOT, report
from tests.runner import declarations, suites

STAGE = 2
NEEDS = ["servers"]

WITHOUT_SUITE = {"tests/compat/test_processors.py"}  # make arm64 runs it
COLLECT = """
import sys, pytest

def refuse(event, arguments):
    if event in ("subprocess.Popen", "os.system", "os.exec", "os.fork", "os.posix_spawn",
                 "socket.connect", "tempfile.mkdtemp") or \
            event == "ctypes.dlopen" and "libkvd" in str(arguments[0]):
        raise RuntimeError("an import calls " + event)

sys.addaudithook(refuse)
sys.exit(pytest.main(["--collect-only", "-q", "--assert=plain", "tests"]))
"""
SAMPLE = """
import os, resource, signal, unittest
from tests.harness import report
from tests.harness.cluster import Cluster

STAGE = 2
NEEDS = []

class Sample(unittest.TestCase):
    def test_crash(self):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        member = Cluster("pytest", size=1).start_and_wait().members[0]
        os.kill(member.process.pid, signal.SIGABRT)
        member.process.wait()

    def test_prepared(self):
        self.assertIn("PREPARED", globals())

    def test_skip(self):
        self.skipTest("no reason to run")
"""
MAIN = '\nif __name__ == "__main__":\n'
FAILING_CLEANUP = """
class Cleanup(unittest.TestCase):
    def test_cleanup(self):
        self.addClassCleanup(self.fail)
"""


def python(*arguments):
    return subprocess.run([sys.executable, *arguments], cwd=ROOT, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False)


def selected(word):
    return suites.select(suites.all_suites("check"), word)


class Suites(unittest.TestCase):
    def test_every_test_file_has_a_suite_in_its_stage(self):
        found = {(suite.source, suite.stage) for suite in suites.all_suites("check")}
        found |= {(suite.source, 3) for suite in suites.all_suites("soak")}
        files = {*suites.sources("tests/**/test_*.py"), *suites.sources("tests/**/test_*.c")}
        declared = {(file, declarations.stage(suites.path(file))) for file in files - WITHOUT_SUITE}
        self.assertEqual(declared - found, set())

    def test_names_are_unique(self):
        uses = collections.Counter(suite.name for suite in suites.all_suites("soak"))
        self.assertEqual([name for name in uses if uses[name] > 1], [])

    def test_only_what_a_suite_needs_is_built(self):
        for word, targets in (("tests/unit/kv/test_txn.c", ["build/san/tests/unit/kv/test_txn"]),
                              ("sim/node", ["build/fail/sim"]), ("layers", []),
                              ("cluster/kills", ["servers"]),
                              ("chaos/short", ["chaos-tools", "servers"]),
                              ("cluster/drills", ["released-643fac5d", "servers"])):
            self.assertEqual(suites.targets(selected(word)), targets, word)

    def test_a_directory_selects_its_files(self):
        for word in ("tests/cluster/setup", "cluster/setup/"):
            self.assertCountEqual([suite.source for suite in selected(word)],
                                  suites.sources("tests/cluster/setup/test_*.py"))

    def test_an_unknown_name_beside_a_known_one_is_an_error(self):
        ended = python("-P", "tests/run", "layers", "no-such-suite")
        self.assertEqual(ended.returncode, 2)
        self.assertIn("no suite matches no-such-suite", ended.stdout)

    def test_a_missing_or_invalid_declaration_names_its_file(self):
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "test_new.py")
        for text in ("", 'STAGE = 4\nNEEDS = "servers"\n', "STAGE = two\nNEEDS = [\n]\n"):
            file.write_text(text)
            for read in (declarations.stage, declarations.needs):
                self.assertRaisesRegex(ValueError, "test_new.py: ", read, str(file))


class Pytest(unittest.TestCase):
    def run_sample(self, main, more=""):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copy(suites.path("tests/conftest.py"), folder)
        (folder / "test_sample.py").write_text(SAMPLE + more + MAIN + main)
        ended = python("-m", "pytest", "-v", folder)
        self.assertEqual(ended.returncode, 1, ended.stdout)
        self.assertIn("m1 was ended by SIGABRT", ended.stdout)
        return ended.stdout

    def test_every_file_is_collected_and_no_import_starts_anything(self):
        ended = python("-c", COLLECT)
        self.assertEqual(ended.returncode, 0, ended.stdout[-5000:])
        files = {line.partition("::")[0] for line in ended.stdout.splitlines() if "::" in line}
        self.assertEqual(files, set(suites.sources("tests/**/test_*.py")))

    def test_a_crashed_member_fails_only_its_test(self):
        output = self.run_sample("    report.main()\n")
        self.assertIn("test_crash ERROR", output)
        self.assertIn(" 1 error ", output)

    def test_a_failed_class_cleanup_is_an_error(self):
        self.assertIn("test_cleanup ERROR", self.run_sample("    report.main()\n", FAILING_CLEANUP))

    def test_a_file_that_prepares_its_process_runs_as_a_program(self):
        output = self.run_sample("    PREPARED = True\n    report.main()\n")
        for outcome in ("test_crash FAILED", "test_prepared PASSED", "test_skip SKIPPED"):
            self.assertIn(outcome, output)


class Editors(unittest.TestCase):
    def test_the_compilation_database_has_a_working_command_for_each_source(self):
        tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("Makefile", "deploy", "tests", "cli", "kv", "node", "proto", "raftlog"):
            (tree / name).symlink_to(suites.path(name))
        subprocess.run(["make", "-s", "compile_commands.json"], cwd=tree, check=True)
        commands = {entry["file"]: entry["arguments"]
                    for entry in json.loads((tree / "compile_commands.json").read_text())}
        for pattern in ("kv/**/*.c", "node/**/*.c", "cli/*/*.c", "tests/unit/**/test_*.c"):
            files = suites.sources(pattern)
            self.assertEqual(set(files) - set(commands), set())
            words = commands[files[0]]
            subprocess.run([*words[:words.index("-MMD")], "-fsyntax-only", files[0]], cwd=tree,
                           check=True)


if __name__ == "__main__":
    report.main()
