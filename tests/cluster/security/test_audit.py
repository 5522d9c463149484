#!/usr/bin/env tests/tools/python
"""The audit: each call that is refused for who makes it, and each administrative one, is there
once, with who, from where and how it ended; floods are few lines; no secret is in any."""

import json
import os
import signal
import stat
import time
import unittest

from tests.harness import report
from tests.harness.caller import Caller
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.wire import find, message

STAGE = 2
NEEDS = ["servers"]

PASSWORDS = {name: "canary-password-of-" + name for name in ("root", "alice", "carol")}
VALUE = b"canary-value"
EMPTY, INVALID, DENIED = "user name is empty", "invalid auth token", "permission denied"
WRONG = "authentication failed, invalid user ID or password"


def sign_in(name, password):
    return message((1, name), (2, password))


def ops(number, request):
    return message((number, request))


# Who calls what; then which user is told, about what, and how it ended. Fewer than
# LIMIT_AUDIT_LINES: all come from one address within a minute.
KEY, PUT = message((1, "/x")), message((1, "/x"), (2, VALUE))
REFUSED = (
    (None, "KV/Range", KEY, None, "key=/x", EMPTY),
    (None, "KV/Put", PUT, None, "key=/x", EMPTY),
    (None, "Auth/UserAdd", sign_in("eve", "canary"), None, "name=eve", EMPTY),
    ("canarycanarytokn.1", "KV/Range", KEY, None, "key=/x", INVALID),
    ("alice", "KV/Range", message((1, "/x"), (2, "/y")), "alice", "key=/x range_end=/y", DENIED),
    ("alice", "KV/Put", PUT, "alice", "key=/x", DENIED),
    ("alice", "KV/Txn", ops(2, ops(2, PUT)), "alice", "key=/x", DENIED),
    ("alice", "KV/Compact", message((1, 1)), "alice", "revision=1", DENIED),
    ("alice", "Watch/Watch", ops(1, KEY), "alice", "key=/x", DENIED),
    ("alice", "Lease/LeaseRevoke", message((1, 7)), "alice", "ID=0000000000000007", DENIED),
    ("alice", "Lease/LeaseKeepAlive", message((1, 7)), "alice", "ID=0000000000000007", DENIED),
    ("alice", "Auth/UserGet", message((1, "root")), "alice", "name=root", DENIED),
    ("alice", "Auth/AuthDisable", b"", "alice", None, DENIED),
    ("alice", "v3electionpb.Election/Observe", KEY, "alice", "name=/x", DENIED),
    ("alice", "v3lockpb.Lock/Lock", message((1, "/x"), (2, 7)), "alice", "name=/x", DENIED),
    ("alice", "v3lockpb.Lock/Unlock", KEY, "alice", "key=/x", DENIED),
    ("alice", "kvd.v1.Lock/ForceRelease", message((1, "/x"), (2, 1), (3, "why not")), "alice",
     "name=/x token=1 reason='why not'", DENIED),
    (None, "Auth/Authenticate", sign_in("alice", "canary-wrong"), "alice", None, WRONG),
    (None, "Auth/Authenticate", sign_in("canary-typed-as-name", "x"), None, None, WRONG),
)
GRANT = message((1, "readers"), (2, message((1, 2), (2, "/b/"), (3, "/b0"))))
ADMINISTRATIVE = (
    ("Auth/UserAdd", sign_in("bob", "canary-of-bob"), "name=bob", ""),
    ("Auth/UserAdd", sign_in("bob", "canary-again"), "name=bob", "user name already exists"),
    ("Auth/UserChangePassword", sign_in("bob", "canary-new"), "name=bob", ""),
    ("Auth/RoleAdd", message((1, "writers")), "name=writers", ""),
    ("Auth/RoleGrantPermission", GRANT, "name=readers permType=READWRITE key=/b/ range_end=/b0",
     ""),
    ("Auth/UserGrantRole", message((1, "bob"), (2, "readers")), "user=bob role=readers", ""),
    ("Auth/UserList", b"", None, ""),
    ("Auth/UserGet", message((1, "bob")), "name=bob", ""),
    ("Auth/RoleGet", message((1, "readers")), "role=readers", ""),
    ("Lease/LeaseLeases", b"", None, ""),
    ("Maintenance/Alarm", message((1, 1), (2, 9), (3, 1)),
     "action=ACTIVATE memberID=0000000000000009 alarm=NOSPACE", ""),
    ("Maintenance/Alarm", message((1, 2), (2, 9), (3, 1)),
     "action=DEACTIVATE memberID=0000000000000009 alarm=NOSPACE", ""),
    ("Auth/UserDelete", message((1, "bob")), "name=bob", ""),
    ("KV/Compact", message((1, 1)), "revision=1", ""),
    ("KV/Compact", message((1, 999)), "revision=999", "future revision"),
    ("Maintenance/Defragment", b"", None, ""),
    ("Maintenance/MoveLeader", message((1, 5)), "targetID=0000000000000005", "bad leader"),
    ("kvd.v1.Lock/ForceRelease", message((1, "/x"), (2, 1), (3, "stuck")),
     "name=/x token=1 reason=stuck", "nobody in the line"),
)
ORDINARY = (
    ("alice", "KV/Range", message((1, "/a/k"))),
    ("alice", "Maintenance/Status", b""),
    ("alice", "Auth/UserGet", message((1, "alice"))),
    ("alice", "Auth/RoleGet", message((1, "readers"))),
    ("root", "Auth/UserGet", message((1, "root"))),
    ("root", "Maintenance/Alarm", b""),
    ("root", "KV/Put", PUT),
    ("root", "KV/Range", message((1, "none"), (4, 999))),
    (None, "Auth/AuthStatus", b""),
)


def prepare(caller):
    """Users, a role that may read /a/, and a lease with a key that alice may not write."""
    for name, password in PASSWORDS.items():
        caller.ask("Auth/UserAdd", sign_in(name, password))
    caller.ask("Auth/UserGrantRole", message((1, "root"), (2, "root")))
    caller.ask("Auth/RoleAdd", message((1, "readers")))
    read = message((1, 0), (2, "/a/"), (3, "/a0"))
    caller.ask("Auth/RoleGrantPermission", message((1, "readers"), (2, read)))
    caller.ask("Auth/UserGrantRole", message((1, "alice"), (2, "readers")))
    caller.ask("Lease/LeaseGrant", message((1, 600), (2, 7)))
    caller.ask("KV/Put", message((1, "/leased"), (2, VALUE), (3, 7)))
    caller.ask("Auth/AuthEnable", b"")


def lines_of(text):
    """The records among the lines."""
    found = [json.loads(line) for line in text.splitlines() if line.startswith("{")]
    return [line for line in found if line["msg"] == "audit"]


@unittest.skipUnless(is_kvd(), "etcd has no audit")
class Audit(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("audit", size=1)
        cls.addClassCleanup(cls.cluster.close)
        cls.path = os.path.join(cls.cluster.folder, "audit.log")
        cls.cluster.extra = {"--bcrypt-cost": "4", "--audit-log": cls.path}
        cls.cluster.start_and_wait()
        cls.member = cls.cluster.members[0]
        cls.caller = Caller(cls.member.endpoint)
        cls.addClassCleanup(cls.caller.close)
        prepare(cls.caller)
        cls.tokens = {None: None}
        for name in ("root", "alice"):
            password = PASSWORDS[name]
            reply, why = cls.caller.ask("Auth/Authenticate", sign_in(name, password))
            assert reply, why
            cls.tokens[name] = find(reply, 2).decode()
        cls.marks = 0

    def tearDown(self):
        self.assertNotIn("canary", self.text() + self.member.log_text())

    def text(self):
        with open(self.path, encoding="utf-8") as file:
            return file.read()

    def told_of(self, who, method, request):
        """How the call ended, and its records: those before that of a call behind it."""
        before = len(lines_of(self.text()))
        _, why = self.caller.ask(method, request, self.tokens.get(who, who))
        type(self).marks += 1
        mark = "mark%d" % self.marks
        self.caller.ask("Auth/UserDelete", message((1, mark)), self.tokens["root"])
        eventually(mark + " is told", lambda: "name=%s\"" % mark in self.text())
        return why, lines_of(self.text())[before:-1]

    def check(self, line, method, user, about, text):
        method = method if "." in method.split("/")[0] else "etcdserverpb." + method
        self.assertEqual([line.get(name) for name in (
            "method", "user", "about", "client", "member", "count")], [
                method, user, about, "127.0.0.1", "m1", 1])
        self.assertIn(text, line.get("error", ""))
        self.assertEqual(line["code"] == "OK", not text)
        self.assertEqual(line["level"], "warn" if text else "info")

    def test_who_is_refused_is_told_once(self):
        for who, method, request, user, about, text in REFUSED:
            with self.subTest(who=who, method=method, about=about):
                _, lines = self.told_of(who, method, request)
                self.assertEqual(len(lines), 1, lines)
                self.check(lines[0], method, user, about, text)

    def test_what_administrators_do_is_told_once_whether_it_succeeds_or_not(self):
        for method, request, about, text in ADMINISTRATIVE:
            with self.subTest(method=method, about=about):
                why, lines = self.told_of("root", method, request)
                self.assertIn(text, why)
                self.assertEqual(len(lines), 1, lines)
                self.check(lines[0], method, "root", about, text)

    def test_a_sign_in_is_told(self):
        request = sign_in("carol", PASSWORDS["carol"])
        _, lines = self.told_of(None, "Auth/Authenticate", request)
        self.assertEqual(len(lines), 1, lines)
        self.check(lines[0], "Auth/Authenticate", "carol", None, "")

    def test_what_everybody_does_is_not_told(self):
        for who, method, request in ORDINARY:
            self.assertEqual(self.told_of(who, method, request)[1], [], method)

    def test_a_rotated_file_is_left_alone(self):
        self.told_of("alice", "KV/Range", message((1, "/before")))
        os.rename(self.path, self.path + ".1")
        self.member.process.send_signal(signal.SIGHUP)
        eventually("there is a new file", lambda: os.path.exists(self.path))
        _, lines = self.told_of("alice", "KV/Range", message((1, "/behind")))
        self.assertEqual([line["about"] for line in lines], ["key=/behind"])
        self.assertEqual(stat.S_IMODE(os.stat(self.path).st_mode), 0o600)
        with open(self.path + ".1", encoding="utf-8") as old:
            text = old.read()
        self.assertIn("key=/before", text)
        self.assertNotIn("key=/behind", text)


@unittest.skipUnless(is_kvd(), "etcd has no audit")
class Places(unittest.TestCase):
    def start(self, name, **options):
        cluster = Cluster(name, size=1, options=dict({"--bcrypt-cost": "4"}, **options))
        self.addCleanup(cluster.close)
        cluster.start_and_wait()
        caller = Caller(cluster.members[0].endpoint)
        self.addCleanup(caller.close)
        prepare(caller)
        return cluster.members[0], caller

    def test_a_flood_is_few_lines_among_those_of_the_log(self):
        member, caller = self.start("audit-flood", **{"--log-level": "error"})
        began = time.monotonic()
        for i in range(1000):
            caller.ask("KV/Range", KEY)
            if i % 5 == 0:
                caller.ask("KV/Range", message((1, "/x/%d" % i)))
        self.assertEqual(member.terminate(), 0)
        lines = [line for line in lines_of(member.log_text()) if line["code"] != "OK"]
        self.assertEqual(sum(line["count"] for line in lines), 1200)
        minutes = (time.monotonic() - began) / 60
        self.assertLess(len(lines), 40 + 32 * minutes)  # LIMIT_AUDIT_LINES
        self.assertNotIn("canary", member.log_text())

    def test_a_full_disk_costs_nobody_anything(self):
        member, caller = self.start("audit-full", **{"--audit-log": "/dev/full"})
        eventually("it is told", lambda: "cannot write the audit log" in member.log_text())
        self.assertIn(EMPTY, caller.ask("KV/Put", PUT)[1])
        self.assertEqual(member.terminate(), 0)
        self.assertIn("the last audit log records were not written", member.log_text())

    def test_a_path_that_is_of_no_use_is_refused_at_the_start(self):
        cluster = Cluster("audit-path", size=1, options={"--audit-log": "/nowhere/audit.log"})
        self.addCleanup(cluster.close)
        cluster.start()
        member = cluster.members[0]
        self.assertEqual(member.process.wait(10), 1)
        self.assertIn("--audit-log: open /nowhere/audit.log: its directory does not exist",
                      member.log_text())
        self.assertFalse(os.path.exists(member.data_dir))


if __name__ == "__main__":
    report.main()
