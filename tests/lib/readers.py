"""Programs that open one context after another through a client library, and read a key.

A reader takes the lines "open NAME" and "get MILLISECONDS". It answers each with "ok [VALUE]" or
"error TEXT", and writes the library's log to stderr.
"""

import os
import pathlib
import re
import subprocess
import sys

from tests.harness import java
from tests.lib import drivers

TIMEOUTS_MS = [100 << doublings for doublings in range(8)]


def build_c():
    program = os.path.join(drivers.BUILT, "reader-c")
    os.makedirs(drivers.BUILT, exist_ok=True)
    subprocess.run(["cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-Icli/lib", "-o", program,
                    drivers.HERE + "/reader.c", "build/libkvd.a", "-lnghttp2", "-lprotobuf-c",
                    "-lssl", "-lcrypto", "-ljansson", "-lresolv", "-lpthread"],
                   cwd=drivers.ROOT, check=True)
    return [program]


def build_go():
    return [drivers.build_go("reader")]


def build_java():
    java.build()
    return java.command("Reader")


def build_python():
    return ["env", "PYTHONPATH=" + drivers.PYTHON_PATH, sys.executable, "-u",
            drivers.HERE + "/reader.py"]


class Reader:
    def __init__(self, command, folder, variables):
        self.log_file = pathlib.Path(folder, "reader.log")
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(command, cwd=folder, env=variables, encoding="utf-8",
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            stderr=log)

    def log(self):
        return self.log_file.read_text(encoding="utf-8", errors="replace")

    def ask(self, *words):
        print(*words, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline().strip()
        assert answer, "the reader exited with %d: %s" % (self.process.wait(), self.log()[-1000:])
        return answer

    def open(self, name):
        self.log_file.write_bytes(b"")
        return self.ask("open", name)

    def get(self, cause=None):
        """The libraries retry until their timeout, so it starts short. It doubles until the call
        succeeds, or has had the time to find the cause."""
        for timeout in TIMEOUTS_MS:
            answer = self.ask("get", timeout)
            if answer.startswith("ok") or cause and re.search(cause, answer):
                break
        return answer

    def close(self):
        self.process.kill()
        self.process.communicate()
