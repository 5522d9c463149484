#!/usr/bin/env tests/tools/python
"""ls --readable, lock list --readable, and kvctl's explanations of denials."""

import itertools
import json
import os
import random
import re
import subprocess
import tempfile
from pathlib import Path

from tests.harness import cli as kvctl
from tests.harness.cli import BASE, CONDITION, ERROR
from tests.harness.cli_keys import Case
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.client import op_put

STAGE = 2
NEEDS = ["servers"]

DENIED = "etcdserver: permission denied (PermissionDenied)"
HINT = "; add --readable to list only what you may read"


@needs_managed
class Readable(Case):
    def test_random_permissions_against_a_model(self):
        rng = random.Random(1)
        names = sorted("".join(name) for n in (1, 2, 3, 4)
                       for name in itertools.product("/ab", repeat=n))
        self.store({name.encode(): b"" for name in names})
        keys = [BASE + "/" + name for name in names]
        for number in range(8):
            grants, readable = [], set()
            for kind in ("read", "read", "readwrite", "write", "read"):
                low, high = sorted(rng.sample(keys, 2))
                short = low[:len(BASE) + 3]
                start, rest, covered = rng.choice([
                    (low, "", [low]), (low, high, [key for key in keys if low <= key < high]),
                    (short, "--prefix", [key for key in keys if key.startswith(short)]),
                    (high, "--from-key", [key for key in keys if key >= high])])
                if all(grant.split()[1] != start for grant in grants):
                    grants.append(f"{kind} {start} {rest}")
                    readable.update(covered if kind != "write" else [])
            user = kvctl.server.user_with(f"model{number}", *grants)
            for prefix, depth in itertools.product((BASE + "/", BASE + "/a/"), (1, 9)):
                expected = set()
                for key in (key for key in readable if key.startswith(prefix)):
                    parts = re.findall(r"[^/]*/|[^/]+", key[len(prefix):])[:depth] or [""]
                    expected |= {prefix + "".join(parts[:n + 1]) for n in range(len(parts))}
                done = user.kvctl("ls", prefix, "--readable", "--depth", str(depth), "-w", "json",
                                  check=False)
                self.assertEqual(done.returncode, 0 if expected else CONDITION, done.stderr)
                entries = json.loads(done.stdout)["entries"] if expected else []
                self.assertEqual([entry["key"] for entry in entries], sorted(expected), grants)

    def test_a_permission_inside_a_large_directory_and_an_earlier_revision(self):
        self.store({b"z": b"", **{b"d/e/%d" % i: b"" for i in range(5000)}})
        user = kvctl.server.user_with("deep", f"read {BASE}/d/e/ --prefix", f"read {BASE}/z")
        before = str(self.revision())
        self.assertEqual(user.kvctl("ls", BASE + "/z", "--readable").stdout, BASE + "/z\n")
        self.out("del", "--prefix", BASE)
        self.assertEqual(user.kvctl("ls", BASE, "--readable", "--rev", before).stdout.split(),
                         [BASE + "/d/", BASE + "/z"])
        done = user.kvctl("ls", "--readable", check=False)
        self.assertEqual((done.returncode, done.stderr),
                         (CONDITION, "Error: there are no readable keys\n"))

    def test_status_of_a_healthy_cluster_shows_no_denial(self):
        server = self.start_server()  # the other tests must not affect its health
        for name, prefix in (("some", "/app/"), ("all", "")):
            user = server.user_with(name)
            server.kvctl("role", "grant-permission", name, "read", prefix, "--prefix")
            text = user.kvctl("status").stdout
            self.assertIn(f"No problems found in what {name} may read.\n", text)
            self.assertNotIn("denied", text)

    def test_status_continues_after_host_reports_that_are_denied(self):
        server = self.start_server()
        folder = self.enterContext(tempfile.TemporaryDirectory())
        Path(folder, "file").write_text("1")
        for prefix in ("/app", "/app/web"):
            server.kvctl("import", folder, "--prefix", prefix, "--release")
        user = server.user_with("reader", "read /app/ --prefix")
        self.assertIn("No problems found in what reader may read.\n", user.kvctl("status").stdout)
        server.kvctl("put", "/app/web/current", "nothing")
        self.assertIn("names no release of /app/web", user.kvctl("status", check=False).stdout)

    def test_root_reads_everything(self):
        self.store({b"a": b""})
        self.assertEqual(self.out("ls", "--readable"), self.out("ls"))

    @manual("it needs a cluster without authentication")
    def test_everything_is_readable_without_authentication(self):
        self.store({b"a": b""})
        self.assertEqual(self.lines("ls", BASE, "--readable"), ["/a"])

    def test_locks_are_listed_once_and_in_order(self):
        lease = json.loads(self.out("lease", "grant", "600", "-w", "json"))
        self.addCleanup(self.out, "lease", "revoke", lease["lease_hex"])
        visible = ["/a", "/a-b", "/a/b/c"] + ["/z/%04d" % i for i in range(1100)]
        puts = [op_put(b"%s/%x" % (name.encode(), lease["ID"]), b"")
                for name in visible + ["/w/l", "/hidden"]]
        for put in puts:
            put.request_put.lease = lease["ID"]
        for i in range(0, len(puts), 100):
            kvctl.server.member.client.txn(success=puts[i:i + 100])
        user = kvctl.server.user_with("locker", "write /w/ --prefix", "read /hidden", *(
            f"read {prefix} --prefix" for prefix in ("/z/", "/a/b/", "/a/", "/a-")))
        for words, expected in (([], visible), (["--limit", "1"], ["/a"]), (["/w"], []),
                                (["--limit", "1050"], visible[:1050]), (["/a/"], ["/a/b/c"])):
            found = json.loads(user.kvctl("lock", "list", "--readable", "-wjson", *words).stdout)
            self.assertEqual([lock["name"] for lock in found.get("locks", [])], expected)
            self.assertEqual(found.get("more", False), "--limit" in words)
        for form in ("simple", "table", "fields"):
            self.assertNotIn("/w/l", user.kvctl("lock", "list", "/w", "--readable", "-w",
                                                form).stdout)


@needs_managed
class Denials(Case):
    @classmethod
    def setUpClass(cls):
        cls.user = kvctl.server.user_with("alice", "readwrite /app/ --prefix",
                                          "read /shared/ --prefix", "write /inbox/ --prefix")

    def denied(self, command, stdin=""):
        done = self.user.kvctl(*command.split(), check=False, stdin=stdin)
        self.assertEqual(done.returncode, ERROR, (command, done.stderr))
        self.assertIn("permission denied", done.stderr)
        return done.stderr

    def test_the_missing_permission_is_named(self):
        for command, kind, keys in (
                ("put /shared/x 1", "write", "/shared/x\n"),
                ("put /inbox/x 1 --prev-kv", "read", "/inbox/x\n"),
                ("put /inbox/x 1 --if-absent", "read", "/inbox/x\n"),
                ("put /app/x 1 --fence /l:1", "read", "the prefix /l/\n"),
                ("del /shared/x", "write", "/shared/x\n"),
                ("get /app/ /b", "read", "the range [/app/, /b)\n"),
                ("get /app/ --from-key", "read", "the range from /app/\n"),
                ("get /\033[5m", "read", "/\\x1b[5m\n"),
                ("watch /x --prefix", "read", "the prefix /x\n"),
                ("log /x", "read", "/x\n"),
                ("lock show /l", "read", "the prefix /l/\n"),
                ("lock /shared/l -- true", "write", "the prefix /shared/l/;"),
                ("ls /other", "read", "the prefix /other/" + HINT),
                ("lock list", "read", "the whole key space" + HINT)):
            with self.subTest(command):
                self.assertIn(f"; user alice lacks {kind} permission on {keys}",
                              self.denied(command))

    def test_a_transaction_names_its_first_denied_operation(self):
        self.assertIn(DENIED + "; user alice lacks write permission on /shared/a\n",
                      self.denied("txn", "\nput /app/a 1\n\nput /shared/a 1\nget /x\n\n"))

    def test_commands_with_several_requests(self):
        self.write("conf/a.env", b"A=1\n")
        for command in (f"load {self.path('conf/a.env')} --prefix /shared/c",
                        f"import {self.path('conf')} --prefix /shared/c",
                        f"export {self.path('out')} --prefix /x", "dump /x", "du /x",
                        "release list /x", "grep a /x", "blame /x"):
            with self.subTest(command):
                self.assertRegex(self.denied(command), r"alice lacks (write.*/shared/c|read.*/x)")

    def test_no_key_is_blamed_for_another_cause(self):
        lease = self.out("lease", "grant", "600").split()[1].decode()
        self.out("put", "/shared/leased", "1", "--lease", lease)
        for command in ("put /app/a 1 --lease " + lease, "user list"):
            self.assertIn(DENIED + "; the user is alice\n", self.denied(command))

    def test_a_denial_in_another_context_is_not_blamed_on_this_user(self):
        files = self.user.credentials()
        self.out("context", "set", "other", "--endpoints", kvctl.ENDPOINTS,
                 *(f"--{name}={files[name]}" for name in ("cacert", "cert", "key")))
        self.fails(ERROR, DENIED + "\n", "diff", "/x", "/x", "--from-context", "other")

    def test_etcdctl_keeps_its_text(self):
        os.symlink(os.path.abspath(kvctl.KVCTL), self.path("etcdctl"))
        files = self.user.credentials()
        done = subprocess.run([self.path("etcdctl"), "get", "/x", "--endpoints", kvctl.ENDPOINTS,
                               *(f"--{name}={files[name]}" for name in ("cacert", "cert", "key"))],
                              capture_output=True, text=True, timeout=60, check=False)
        self.assertIn("permission denied", done.stderr)
        self.assertNotIn("alice", done.stderr)


if __name__ == "__main__":
    kvctl.main(own_server=True)
