#!/usr/bin/env tests/tools/python
"""The Makefile's compiler commands stop an overflow, and accept a packager's flags."""

import os
import pathlib
import shlex
import signal
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, report

STAGE = 2
NEEDS = []  # type: list[str]

# Only level 3 knows the buffer's size. The copy runs on a coroutine's stack, between switches.
PROBE = r"""
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/coroutine.c"

static struct coroutine *coroutine;

__attribute__((noinline)) void *mem_zero(size_t size) { return calloc(1, size); }
void check_fail(const char *file, int line, const char *text) { _exit(2); }

static void copy(void *text)
{
    size_t size = (size_t)atoi(text);
    char *buffer = malloc(size);

    coroutine_yield(coroutine);
    memcpy(buffer, text, strlen(text));
    coroutine_yield(coroutine);
    _exit(write(1, buffer, size) < 0);
}

int main(int argc, char **argv)
{
    coroutine = coroutine_open(1 << 16);
    coroutine_run(coroutine, copy, argv[1]);
    while (!coroutine_resume(coroutine)) {
    }
    return 2;
}
"""
FITS = "4abc"
OVERFLOWS = "4abcd"


class Hardening(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def command(self, flavor: str, *variables: str) -> list[str]:
        """The compiler and its flags for a file of the product."""
        printed = subprocess.check_output(
            ["make", "--dry-run", f"B={self.dir}", "CC=gcc", *variables,
             f"{self.dir}/{flavor}/proto/base/coroutine.o"],
            cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True)
        words = shlex.split(printed.splitlines()[-1])
        return words[:words.index("-MMD")]

    def stops_overflow(self, flavor: str, *variables: str) -> bool:
        probe = self.dir / "probe"
        subprocess.run([*self.command(flavor, *variables), "-Werror", "-o", probe, "-x", "c", "-"],
                       cwd=ROOT, input=PROBE, text=True, check=True)
        self.assertEqual(subprocess.check_output([probe, FITS], text=True), FITS)
        done = subprocess.run([probe, OVERFLOWS], cwd=self.dir, capture_output=True, text=True,
                              check=False)
        stopped = "buffer overflow detected" in done.stderr
        self.assertEqual(done.returncode, -signal.SIGABRT if stopped else 0)
        return stopped

    def level(self, flavor: str, *variables: str) -> str:
        """Fails on a warning, such as that about a second definition."""
        return subprocess.check_output(
            [*self.command(flavor, *variables), "-Werror", "-E", "-P", "-x", "c", "-"], cwd=ROOT,
            input="#include <features.h>\n__USE_FORTIFY_LEVEL", text=True).strip()

    def test_release_builds_stop_an_overflow_that_level_2_misses(self) -> None:
        self.assertTrue(self.stops_overflow("rel"))
        self.assertTrue(self.stops_overflow("lto"))
        self.assertFalse(self.stops_overflow("rel", "CPPFLAGS=-D_FORTIFY_SOURCE=2"))

    def test_a_packagers_level_takes_precedence(self) -> None:
        for flavor, flags, level in (
                ("rel", "CPPFLAGS=-Wdate-time -D_FORTIFY_SOURCE=2", "2"),
                ("rel", "CFLAGS=-Wp,-U_FORTIFY_SOURCE,-D_FORTIFY_SOURCE=1", "1"),
                ("fail", "CFLAGS=-D_FORTIFY_SOURCE=3", "3")):
            self.assertEqual(self.level(flavor, flags), level, flags)

    def test_the_level_suits_the_compiler(self) -> None:
        self.assertEqual(self.level("rel", "CC=clang"), "3")
        self.assertEqual(self.level("rel", "CC=gcc -D_FORTIFY_SOURCE=2"), "3")
        gcc_11 = "CC=gcc -U__GNUC__ -D__GNUC__=11"
        self.assertEqual(self.level("rel", gcc_11), "2")

    def test_the_debian_packages_keep_level_3(self) -> None:
        flags = subprocess.check_output(
            ["make", "-s", "-f", "deploy/debian/rules", "--eval=flags: ; @echo $(CPPFLAGS)",
             "flags"], cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True).strip()
        self.assertEqual(self.level("rel", "CPPFLAGS=" + flags), "3")


if __name__ == "__main__":
    report.main()
