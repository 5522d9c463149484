"""Runs single tests under pytest; tests/run schedules whole suites.

Most tests run inside pytest. Some files first prepare their process under `__main__`, for example
by entering namespaces or starting a shared cluster, and others need a released version. pytest
starts such a file as a program, once for each selected test.
"""

import importlib.util
import os
import subprocess
import sys
import unittest

import pytest

from tests.harness import exits
from tests.runner import declarations, judge, make, suites

PLAIN_ENDINGS = tuple('if __name__ == "__main__":\n    %s.main()\n' % module
                      for module in ("report", "unittest"))


def suite_of(path):
    return suites.script(path.stem, os.path.relpath(path, suites.ROOT), None)


class ProgramTest(pytest.Item):
    """One test of a file that runs as a program, or the whole program."""

    def runtest(self):
        suite = suite_of(self.path)
        names = [self.parent.name + "." + self.name] if isinstance(self.parent, ProgramCase) else []
        ended = subprocess.run(suite.command + names, env={**suite.variables, **os.environ},
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                               errors="replace", check=False)
        print(ended.stdout)
        passed, failed, reason = judge.count(ended.stdout, ended.returncode)
        if failed:
            pytest.fail(reason or "see the program's output", pytrace=False)
        if not passed:
            pytest.skip(", ".join(judge.skipped(ended.stdout)))

    def reportinfo(self):
        return self.path, 0, self.name


class ProgramCase(pytest.Collector):
    def collect(self):
        return [ProgramTest.from_parent(self, name=name)
                for name in names_in(getattr(self.parent.module, self.name))]


class Program(pytest.File):
    def collect(self):
        self.module = pytest.Module.from_parent(self.parent, path=self.path).obj
        cases = [ProgramCase.from_parent(self, name=name)
                 for name, value in vars(self.module).items() if names_in(value)]
        return cases or [ProgramTest.from_parent(self, name="main")]


def names_in(value):
    is_case = isinstance(value, type) and issubclass(value, unittest.TestCase)
    return unittest.defaultTestLoader.getTestCaseNames(value) if is_case else []


def pytest_pycollect_makemodule(module_path, parent):
    if not module_path.name.startswith("test_"):
        return None
    is_plain = module_path.read_text(encoding="utf-8").endswith(PLAIN_ENDINGS)
    kind = pytest.Module if is_plain and not suite_of(module_path).variables else Program
    collector = kind.from_parent(parent, path=module_path)
    collector.add_marker("stage%d" % declarations.stage(str(module_path)))
    return collector


def pytest_runtestloop(session):
    """Builds what the selected tests need, and gives them the environment of tests/run."""
    if session.config.option.collectonly or session.testsfailed:
        return
    os.chdir(suites.ROOT)
    os.environ.pop("KVCTL_CONTEXT", None)
    os.environ.update(judge.SANITIZERS, KVCTL_CONTEXTS_FILE=suites.path("build/pytest/contexts"))
    make.avoid_lto()
    targets = suites.targets(map(suite_of, {item.path for item in session.items}))
    if targets and subprocess.run(make.command(["-s", *targets]), check=False).returncode != 0:
        pytest.exit("the build failed", returncode=1)


def pytest_configure(config):
    if sys.prefix != "/usr" and not importlib.util.find_spec("etcd3"):
        print("%s lacks Debian's modules; running Debian's pytest" % sys.executable, flush=True)
        config.pluginmanager.getplugin("capturemanager").stop_global_capturing()
        os.execv(suites.PYTHON, [suites.PYTHON, "-m", "pytest", *config.invocation_params.args])
    # As in tests/tools/python, for the Python programs that tests start.
    os.environ["PYTHONPATH"] = suites.ROOT + ":" + suites.path("cli/python")


@pytest.fixture(autouse=True)
def no_member_has_crashed():
    """Fails the test during which a member crashed, and no later one."""
    yield
    for process in list(exits.watched):
        if process.has_failed():
            process.release()


@pytest.fixture(autouse=True, scope="class")
def class_cleanups_succeed(request):
    """pytest 7 discards their errors, among them the crashes that closing a cluster finds."""
    yield
    for _, error, _ in getattr(request.cls, "tearDown_exceptions", ()):
        raise error


@pytest.fixture(autouse=True, scope="module")
def module_cleanups_run():
    yield
    unittest.doModuleCleanups()
