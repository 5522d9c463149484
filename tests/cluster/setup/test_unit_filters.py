#!/usr/bin/env tests/tools/python
"""The systemd unit's filters allow what kvd does: its system calls, address families and memory
mappings. A real member is traced with its child processes, and the program's imports are checked
for the paths that the run does not take. systemd itself does not run here; see tests/deb.
"""

import contextlib
import functools
import glob
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import unittest

from tests.harness import ports, provider, report
from tests.harness.cluster import ROOT, SERVER, WRAPPER, eventually

STAGE = 2
NEEDS = ["servers"]

SECONDS = 120

with open(os.path.join(ROOT, "deploy/system/kvd.service.in"), encoding="utf-8") as unit_file:
    UNIT = unit_file.read()


def output(*words, **options):
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, timeout=300,
                          **options).stdout


@functools.cache
def groups():
    """systemd's groups of system calls, such as @system-service."""
    program = shutil.which("systemd-analyze") or output(
        os.path.join(ROOT, "tests/tools/unpacked"), "systemd", "systemd-analyze",
        "libsystemd-shared").strip()
    tree = program[:-len("/usr/bin/systemd-analyze")]
    libraries = glob.glob(tree + "/usr/lib/*-linux-*/systemd") + \
        glob.glob(tree + "/usr/lib/*-linux-*") + glob.glob(tree + "/lib/*-linux-*")
    text = output(program, "syscall-filter", env={"LD_LIBRARY_PATH": ":".join(libraries)},
                  stderr=subprocess.DEVNULL)
    blocks = [block.split() for block in re.sub("#.*", "", text).split("\n\n")]
    return {words[0]: words[1:] for words in blocks if words}


def expand(names):
    return {call for name in names
            for call in (expand(groups()[name]) if name[0] == "@" else [name])}


def allowed_calls():
    calls = set()
    for line in re.findall(r"^SystemCallFilter=(.*)", UNIT, re.MULTILINE):
        named = expand(line.lstrip("~").split())
        calls = calls - named if line[0] == "~" else calls | named
    return calls


class Filters(unittest.TestCase):
    @unittest.skipIf(os.environ.get("INSTRUMENTED"), "the counters of make coverage add symbols")
    def test_the_imported_system_calls_are_allowed(self):
        imports = set(re.findall(r" U (\w+)", output("nm", "--dynamic", SERVER)))
        calls = imports & expand(["@known"]) - {"syscall"}  # the C library's generic wrapper

        self.assertGreater(len(calls), 20)
        self.assertEqual(calls - allowed_calls(), set())

    def test_a_traced_member_stays_within_the_filters(self):
        trace = self.trace()
        calls = set(re.findall(r"^\d+ +(\w+)\(", trace, re.MULTILINE))
        families = set(re.findall(r" socket(?:pair)?\((\w+)", trace))

        self.assertLessEqual({"execve", "fdatasync", "ioprio_set", "setpriority"}, calls)
        self.assertLessEqual({"AF_INET", "AF_UNIX", "AF_NETLINK"}, families)
        self.assertEqual(calls - allowed_calls(), set())
        self.assertLessEqual(
            families, set(re.search(r"^RestrictAddressFamilies=(.*)", UNIT, re.M)[1].split()))
        # MemoryDenyWriteExecute
        self.assertEqual(
            re.findall(r"mmap\(.*PROT_WRITE\|PROT_EXEC.*|mprotect\(.*PROT_EXEC.*", trace), [])

    def path(self, name):
        return os.path.join(self.folder, name)

    def kvctl(self, *words):
        return subprocess.run(
            [os.path.join(ROOT, "build", "kvctl"), "--endpoints", self.url, "--cacert=c/ca.crt",
             "--fixed-endpoints", "--command-timeout=30s", *words],
            cwd=self.folder, env={}, capture_output=True, timeout=SECONDS, check=False)

    def succeed(self, *words):
        """A traced member is slow, and an election can interrupt a request."""
        def done():
            ended = self.kvctl(*words)
            assert ended.returncode == 0 or b"already exists" in ended.stderr, ended
            return True

        eventually(" ".join(words)[:40], done, SECONDS, 0.2)

    def new_folder(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        return folder.name

    def spawn(self, *words, log, **variables):
        with open(self.path(log), "wb") as file:
            process = subprocess.Popen([*WRAPPER, *words], stderr=file, cwd=self.folder,
                                       env={"PATH": "/usr/bin:/bin", **variables})
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def prepare(self):
        """Returns the member's command line. Like the unit, it does not run as root."""
        self.folder = self.new_folder()
        self.url = "https://localhost:%d" % ports.take()
        peers = ["http://localhost:%d" % ports.take() for _ in range(2)]
        shared = "--initial-cluster=m1=%s,m2=%s" % tuple(peers)
        self.other = self.spawn(SERVER, "--name=m2", shared, "--listen-peer-urls", peers[1],
                                "--listen-client-urls=http://localhost:%d" % ports.take(),
                                "--data-dir", self.new_folder(), log="other-log")
        shutil.copy(SERVER, self.path("kvd"))
        self.succeed("cert", "init", "c", "--members", "m1")
        provider.publish(self.path("keys"), provider.Key(self.folder, "key", "ES256"))
        with open(self.path("issuers"), "w", encoding="utf-8") as file:
            file.write("- {issuer: 'https://sso.example', audience: kvd, user: sub,\n"
                       "   keys_command: cat keys && touch fetched}\n")
        os.mkdir(self.path("backups"))
        self.notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(self.notify.close)
        self.notify.bind(self.path("notify"))
        threading.Thread(target=self.drain_notifications, daemon=True).start()
        if os.geteuid() == 0:
            output("chown", "-R", "nobody", self.folder)
        return [self.path("kvd"), "--data-dir=data", "--listen-client-urls", self.url,
                "--name=m1", shared, "--listen-peer-urls", peers[0], "--cert-file=c/m1.crt",
                "--key-file=c/m1.key", "--audit-log=./audit", "--token-issuers=issuers",
                "--bcrypt-cost=4", "--backup-dir=backups", "--backup-interval=1s",
                "--backup-keep=1000",
                "--backup-pipe=gzip", "--backup-pipe-back=gzip -d", "--backup-sync=touch synced"]

    def drain_notifications(self):
        with contextlib.suppress(OSError):
            while self.notify.recv(4096):
                pass

    def trace(self):
        line = self.prepare()
        user = ["-u", "nobody"] if os.geteuid() == 0 else []
        tracer = self.spawn("strace", "-f", "-o", "trace", *user, *WRAPPER, *line, log="log",
                            NOTIFY_SOCKET=self.path("notify"))
        self.succeed("endpoint", "health")
        pid = int(re.search(r'"pid":(\d+)', self.read("log"))[1])
        self.exercise(pid)
        os.kill(pid, signal.SIGTERM)
        self.assertEqual(tracer.wait(SECONDS), 0)
        # What precedes kvd's own execve is not kvd's.
        return self.read("trace").partition(' execve("%s"' % line[0])[2]

    def read(self, name):
        with open(self.path(name), encoding="utf-8", errors="replace") as file:
            return file.read()

    def exercise(self, pid):
        root = "--user=root:secret"
        for words in (("put", "k", "v" * 100000), ("put", "k", "w"), ("get", "k", "--rev=2"),
                      ("lease", "grant", "600"), ("defrag",), ("endpoint", "hashkv"),
                      ("snapshot", "save", "saved"), ("user", "add", "root:secret"),
                      ("user", "grant-role", "root", "root"), (root, "auth", "enable"),
                      (root, "get", "k")):
            self.succeed(*words)
        os.kill(pid, signal.SIGHUP)
        for name in ("fetched", "synced"):
            eventually(name, lambda name=name: os.path.exists(self.path(name)), SECONDS, 0.2)
        self.recover_from_backups(root)
        self.other.kill()  # without a quorum, a login makes kvd identify the local client
        eventually("AF_NETLINK is used", lambda: self.kvctl(
            root, "--command-timeout=1s", "snapshot", "save", "alone") and
            "AF_NETLINK, SOCK_DGRAM" in self.read("trace"), SECONDS, 0.2)

    def recover_from_backups(self, root):
        def put(key):
            done = eventually("a put", lambda: self.kvctl(
                root, "put", key, "v", "-w", "json").stdout, SECONDS, 0.2)
            return str(json.loads(done)["header"]["revision"])

        revision = put("lost")
        self.succeed(root, "del", "lost")
        latest = put("k")
        eventually("the compaction", lambda: b"compacted" in self.kvctl(
            root, "compaction", latest).stderr, SECONDS, 0.2)
        self.succeed(root, "recover", "lost", "--rev", revision)


if __name__ == "__main__":
    report.main()
