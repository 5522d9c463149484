#!/usr/bin/env tests/tools/python
"""Runs a fast subset of the Python package's tests with the oldest and the newest grpcio that it
claims, from PyPI. The package does not use protobuf. Only make soak and make interop run this."""

import os
import re
import subprocess
import sys
import tempfile
import unittest

from tests.harness import report
from tests.lib import drivers

TESTS = ["Dials", "PythonErrors", "Asyncio", "Recipes",
         "Python.test_a_client_follows_its_context_to_another_member_and_other_files",
         "Application.test_a_child_can_connect_beside_a_lease_that_has_been_renewed",
         "Application.test_a_removed_waiter_does_not_return_with_a_repeated_request"]


class Versions(unittest.TestCase):
    def check(self, requirement):
        with tempfile.TemporaryDirectory() as folder:
            python = folder + "/bin/python"
            for command in (
                    [sys.executable, "-m", "venv", "--system-site-packages", folder],
                    [python, "-m", "pip", "install", "-q", "--ignore-installed", "--only-binary",
                     ":all:", requirement],
                    [python, "-c", "import grpc; print('grpcio', grpc.__version__); "
                     "assert grpc.__file__.startswith(%r)" % folder],
                    [python, os.path.join(os.path.dirname(__file__), "test_python.py"), *TESTS],
                    [python, os.path.join(drivers.HERE, "test_tls_files.py"), "Python"]):
                ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                       text=True, check=False)
                self.assertEqual(ended.returncode, 0, ended.stdout)
                print(*(line for line in ended.stdout.splitlines() if line.startswith("grpcio ")))

    def test_the_oldest(self):
        if sys.version_info >= (3, 12):
            self.skipTest("it has no wheel for this Python")
        with open(drivers.PYTHON_PATH + "/pyproject.toml", encoding="utf-8") as file:
            self.check("grpcio==%s.*" % re.search(r"grpcio>=([\d.]+)", file.read())[1])

    def test_the_newest(self):
        self.check("grpcio")


if __name__ == "__main__":
    report.main()
