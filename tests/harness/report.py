"""Runs the tests of a file and ends with a line "N passed, N failed, N skipped"."""

import sys
import time
import unittest

from tests.harness import exits

SLOW_SECONDS = 10


class Quiet(unittest.TextTestResult):
    """Counts what passed and names slow tests, which unittest does not."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.passed = 0
        self.began = 0.0

    def startTest(self, test):
        super().startTest(test)
        self.began = time.monotonic()

    def stopTest(self, test):
        super().stopTest(test)
        if (seconds := time.monotonic() - self.began) > SLOW_SECONDS:
            self.stream.writeln("  %s took %d s" % (test.id().partition(".")[2], seconds))

    def addSuccess(self, test):
        super().addSuccess(test)
        self.passed += 1


def main():
    """Runs the tests of the calling script; "-k name" chooses among them."""
    runner = unittest.TextTestRunner(stream=sys.stdout, verbosity=2, resultclass=Quiet)
    program = unittest.main(module="__main__", testRunner=runner, exit=False)
    result = program.result
    failed = len(result.failures) + len(result.errors) + len(result.unexpectedSuccesses)
    print("%d passed, %d failed, %d skipped" % (result.passed, failed, len(result.skipped)),
          flush=True)
    exits.check_all()  # members that no test closed
    sys.exit(1 if failed or not result.testsRun else 0)
