"""Programs that run commands through a client library, so that one test serves all languages.

A driver takes ENDPOINTS USER [CA CERT KEY] as arguments; the user's password is the name. It reads
one JSON command per line, and prints {"result": ...} or {"error": KIND, "text": ...} for each.
"""

import contextlib
import fcntl
import json
import os
import queue
import shutil
import subprocess
import sys
import threading
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
BUILT = os.path.join(ROOT, "build", "drivers", os.environ.get("SUITE", "by-hand"))
PYTHON_PATH = os.path.join(ROOT, "cli", "python")
PYTHON = ["env", "PYTHONPATH=" + PYTHON_PATH, sys.executable, os.path.join(HERE, "driver.py")]
GO = [os.path.join(ROOT, "build", "drivers", "driver-go")]
C = [os.path.join(BUILT, "driver-c")]
STDIO = ["env", "PATH=%s/build:%s" % (ROOT, os.environ["PATH"]), "KVCTL_CONTEXTS_FILE=/dev/null",
         "node", os.path.join(HERE, "driver.mjs")]
ANSWER_SECONDS = 150


def build_go(name="driver"):
    """Downloads the dependencies of the package if they are not cached. Suites share the program,
    which Go links only if it is outdated."""
    if shutil.which("go") is None:
        raise unittest.SkipTest("Go is not installed")
    os.makedirs(BUILT, exist_ok=True)
    program = os.path.join(ROOT, "build", "drivers", name + "-go")
    with open(program + ".lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run(["go", "build", "-ldflags=-s -w", "-o", program, "%s/%s.go" % (HERE, name)],
                       cwd=os.path.join(ROOT, "cli", "go"), check=True)
    return program


def build_c():
    os.makedirs(BUILT, exist_ok=True)
    subprocess.run(["cc", "-Icli/lib", "-o", *C, "tests/lib/driver.c", "-Lbuild", "-lkvd",
                    "-ljansson", "-Wl,-rpath," + BUILT], cwd=ROOT, check=True)
    shutil.copy(ROOT + "/build/libkvd.so", BUILT + "/libkvd.so.0")


class Failed(Exception):
    def __init__(self, kind, text):
        super().__init__("%s: %s" % (kind, text))


class Driver:
    def __init__(self, command, endpoints, user="", ca_file="", cert_file="", key_file=""):
        files = [ca_file, cert_file, key_file] if ca_file else []
        urls = [("https://" if files else "") + endpoint for endpoint in endpoints]
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command, ",".join(urls), user, *files],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.answers = queue.SimpleQueue()
        self.answered_at = None  # when the last received result arrived
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.answers.put(dict(json.loads(line), at=time.monotonic()))
        self.answers.put({"error": "exit", "text": "the driver has exited"})

    def send(self, op, key="", **fields):
        print(json.dumps(dict(fields, op=op, key=key)), file=self.process.stdin, flush=True)

    def receive(self):
        answer = self.answers.get(timeout=ANSWER_SECONDS)
        if "error" in answer:
            raise Failed(answer["error"], answer["text"])
        self.answered_at = answer["at"]
        return answer["result"]

    def __call__(self, op, key="", **fields):
        self.send(op, key, **fields)
        return self.receive()

    def close(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.stdout.close()
