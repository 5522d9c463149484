"""The base of the tests of configuration releases."""

import os
import re
import subprocess

from tests.harness import cli as kvctl
from tests.harness.cli import OK

P = kvctl.BASE + "/app"
NEW_ID = r"\d{8}T\d{6}Z-[0-9a-f]{8}"


def blurred(text):
    """Masks the parts that differ between runs, and shortens runs of spaces to two."""
    text = re.sub(r"revision \d+", "revision REV", text.replace(P, "/app"))
    text = re.sub(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d", "TIME", text)
    text = re.sub(r"\b%s\b" % re.escape(kvctl.author()), "BY", re.sub(NEW_ID, "ID", text))
    return re.sub(r"  +", "  ", text)


class Case(kvctl.Case):
    def port(self, number):
        self.write("conf/server.conf", b"port=%d\n" % number)

    def kvctl(self, *args, code=OK):
        """Runs kvctl in the parent directory of conf, and returns stdout and stderr together."""
        result = subprocess.run(
            [kvctl.KVCTL, *args], cwd=self.folder,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            timeout=kvctl.TIMEOUT, env=kvctl.clean_environment())
        text = result.stdout.decode()
        self.assertEqual(result.returncode, code, text)
        return blurred(text)

    def prints(self, expected, *args, code=OK):
        self.assertEqual(self.kvctl(*args, code=code), expected)

    def import_release(self, *args, code=OK):
        return self.kvctl("import", "conf", "--prefix", P, "--release", *args, code=code)

    def files(self, folder):
        """The contents of the files in the directory, by path."""
        found = {}
        for at, _, names in os.walk(self.path(folder)):
            for name in names:
                path = os.path.join(at, name)
                with open(path, "rb") as file:
                    found[os.path.relpath(path, self.path(folder))] = file.read()
        return found

    def current(self):
        return self.out("get", P + "/current", "-w", "raw").decode()[len(P):]
