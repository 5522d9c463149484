"""The mutation operators change what they should, and nothing else. The tool counts only the
failures that a mutant causes."""

import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from tests.mutate.mutants import mutants

STAGE = 2
NEEDS = []

SOURCE = """\
#include <stdio.h>
#define SMALL(n) ((n) < 2)

static int clamp(struct box *box,
                 int n)
{
    CHECK(n >= 0 &&
          n != 7);
    /* if (n > 1) { drop(); } */
    if (n == 3) {
        box->done(box, "a < b");
    }
    if (n > 9) {
        log_warn("large", "too large", LOG_INT("n", n - 1));
    }
    if (INJECTED(box->plants, PLANT)) {
        forget(box);
    }
    metrics_add(box->metrics, METRIC_CALLS, 1);
    FAILPOINT(CLAMP);
    box->size =
        measure(box);
    unlock(box);
    unlock(box);
    return n <= box->size || n + 1 != 1 << 4;
}
"""

MAKEFILE = """\
build/fail/sim: build/fail/a.o build/fail/b.o
\tcc -o $@ main.c -Wl,--unresolved-symbols=ignore-all
build/fail/%.o: %.c
\tcc -MMD -c -o $@ $<
"""
# The test detects the mutant unless it is given an argument: the runs that fail anyway.
MAIN = """\
#include <stdio.h>
#include <string.h>
int is_zero(int n);
int main(int argc, char **argv)
{
    FILE *runs = fopen("build/runs", "a");
    fputc('x', runs);
    return argc > 1 ? strchr(argv[1], '0' + (int)ftell(runs)) != NULL : !is_zero(0);
}
"""
IS_ZERO = "int is_zero(int n)\n{\n    return n == 0;\n}\n"


class Mutants(unittest.TestCase):
    def test_only_conditions_bounds_and_calls_change(self) -> None:
        found = mutants("a.c", SOURCE)
        self.assertEqual([mutant.after for mutant in found], [
            "if (!(n == 3)) {",
            'if (0) box->done(box, "a < b");',
            "if (0) unlock(box);",
            "if (0) unlock(box);",
            "return n < box->size || n + 1 != 1 << 4;",
            "return n <= box->size && n + 1 != 1 << 4;",
            "return n <= box->size || n + 0 != 1 << 4;",
            "return n <= box->size || n + 1 == 1 << 4;"])
        for mutant in found:
            lines = zip(SOURCE.splitlines(), mutant.apply(SOURCE).splitlines(), strict=True)
            changed = [(number, old.strip(), new.strip())
                       for number, (old, new) in enumerate(lines, 1) if old != new]
            self.assertEqual(changed, [(mutant.line, mutant.before, mutant.after)])
            self.assertEqual(mutant.function, "clamp")

    def test_ids_are_distinct_and_survive_other_edits(self) -> None:
        ids = [mutant.id for mutant in mutants("a.c", SOURCE)]
        self.assertEqual(len(set(ids)), len(ids))
        longer = "void first(void)\n{\n    unlock(box);\n}\n\n" + SOURCE
        self.assertEqual([mutant.id for mutant in mutants("a.c", longer)][1:], ids)


class Outcomes(unittest.TestCase):
    def run_tool(self, suite: str, a: str = IS_ZERO, b: str = "") -> tuple[int, str]:
        """Runs a copy of the tool in a tiny project."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "build/fail").mkdir(parents=True)
        shutil.copytree(pathlib.Path(__file__).parent, root / "tests/mutate",
                        ignore=shutil.ignore_patterns("areas"))
        for name, text in {"Makefile": MAKEFILE, "main.c": MAIN, "a.c": a, "b.c": b}.items():
            (root / name).write_text(text)
        command = [sys.executable, "tests/mutate/run", "a.c", "b.c", "--suite", suite]
        result = subprocess.run(command, cwd=root, text=True, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT)
        return result.returncode, result.stdout

    def check(self, result: tuple[int, str], code: int, text: str) -> None:
        self.assertIn(text, result[1])
        self.assertEqual(result[0], code, result[1])

    def test_a_detected_mutant_is_killed(self) -> None:
        self.check(self.run_tool("sim "), 0, "total: 1 mutants, 1 killed")

    def test_a_failure_that_does_not_repeat_kills_nothing(self) -> None:
        self.check(self.run_tool("sim 2"), 1, "0 killed, 0 equivalent, 1 survived")

    def test_a_suite_that_breaks_during_the_run_fails_it(self) -> None:
        self.check(self.run_tool("sim 23456789"), 2, "does not pass without a mutation")

    def test_every_file_must_compile(self) -> None:
        broken = "#ifdef __OPTIMIZE__\n#error\n#endif\n" + IS_ZERO
        self.check(self.run_tool("sim ", b=broken), 2, "b.c does not compile")

    def test_a_run_without_a_valid_mutant_fails(self) -> None:
        only_invalid = "int is_zero(int n)\n{\n    char a[1 == 1 ? 1 : -1];\n    return !n;\n}\n"
        self.check(self.run_tool("sim ", a=only_invalid), 2, "no mutant compiles")


if __name__ == "__main__":
    unittest.main()
