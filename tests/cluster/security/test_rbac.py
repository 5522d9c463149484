#!/usr/bin/env tests/tools/python
"""Every method of every service by every kind of caller, against a table (rbac.txt)."""

import os
import re
import time
import unittest

from tests.harness import report
from tests.harness.caller import Caller
from tests.harness.cluster import WORK, Cluster, eventually, is_kvd
from tests.harness.wire import find, message

STAGE = 1
NEEDS = ["servers"]

HERE = os.path.dirname(os.path.abspath(__file__))
KEY, PREFIX, END = b"/a/k", b"/a/", b"/a0"
CALLERS = ("no", "bad", "old", "chg", "nil", "rk", "wk", "rp", "wp", "rr", "root")
ROLES = {"rk": (0, KEY, b""), "wk": (1, KEY, b""), "rp": (0, PREFIX, END), "wp": (1, PREFIX, END),
         "rr": (2, b"/a/a", b"/a/z")}
SHORT_SECONDS, LONG_SECONDS = 1, 3600  # lifetimes of tokens
REFUSALS = {"user name is empty": "E", "invalid auth token": "T", "permission denied": "D",
            "Enroll needs a connection": "C"}


def put(key=KEY, *more):
    return message((1, key), (2, b"v"), *more)


def ops(number, request):
    return message((number, request))


def requests(lease, name, role):
    """What each row of the table asks, by its name."""
    compare = message((1, 0), (2, 3), (3, KEY), (7, b"v"))
    permission = message((1, 0), (2, KEY), (3, END))
    leader = message((1, b"/a/k"), (2, KEY), (3, 7))
    hold = ((1, b"/a/k"), (2, lease))
    return {
        "KV/Range key": message((1, KEY)),
        "KV/Range range": message((1, PREFIX), (2, END)),
        "KV/Range key serializable": message((1, KEY), (7, 1)),
        "KV/Range all": message((1, b"\0"), (2, b"\0")),
        "KV/RangeStream key": message((1, KEY)),
        "KV/RangeStream range": message((1, PREFIX), (2, END)),
        "KV/Put": put(),
        "KV/Put prev_kv": put(KEY, (4, 1)),
        "KV/DeleteRange key": message((1, b"/a/k")),
        "KV/DeleteRange range": message((1, PREFIX), (2, END)),
        "KV/DeleteRange key prev_kv": message((1, KEY), (3, 1)),
        "KV/Txn get": message((2, ops(1, message((1, KEY))))),
        "KV/Txn put": message((2, ops(2, put()))),
        "KV/Txn compare put": message((1, compare), (2, ops(2, put()))),
        "KV/Txn put in failure": message((3, ops(2, put()))),
        "KV/Txn nested put": message((2, ops(4, message((2, ops(2, put())))))),
        "KV/Txn nothing": b"",
        "KV/Compact": message((1, 1)),
        "Watch/Watch key": ops(1, message((1, KEY))),
        "Watch/Watch range": ops(1, message((1, PREFIX), (2, END))),
        "Watch/Watch all": ops(1, message((2, b"\0"))),
        "Lease/LeaseGrant": message((1, 60)),
        "Lease/LeaseRevoke of no key": message((1, 12345)),
        "Lease/LeaseRevoke with key": message((1, lease)),
        "Lease/LeaseKeepAlive with key": message((1, lease)),
        "Lease/LeaseTimeToLive": message((1, lease)),
        "Lease/LeaseTimeToLive keys": message((1, lease), (2, 1)),
        "Maintenance/Alarm activate": message((1, 1), (3, 1)),
        "Maintenance/Alarm deactivate": message((1, 2), (3, 1)),
        "Maintenance/MoveLeader": message((1, 1)),
        "Auth/Authenticate wrong": message((1, "nil"), (2, "wrong")),
        "Auth/UserAdd": message((1, "nil"), (3, message((1, 1)))),
        "Auth/UserGet own": message((1, name)),
        "Auth/UserGet other": message((1, "chg")),
        "Auth/UserDelete": message((1, "nobody")),
        "Auth/UserChangePassword": message((1, "nobody"), (2, "x")),
        "Auth/UserGrantRole": message((1, "nobody"), (2, "rk")),
        "Auth/UserRevokeRole": message((1, "nobody"), (2, "rk")),
        "Auth/RoleAdd": message((1, "rk")),
        "Auth/RoleGet own": message((1, role)),
        "Auth/RoleGet other": message((1, "other")),
        "Auth/RoleDelete": message((1, "nobody")),
        "Auth/RoleGrantPermission": message((1, "nobody"), (2, permission)),
        "Auth/RoleRevokePermission": message((1, "nobody"), (2, KEY)),
        "v3lockpb.Lock/Lock": message((1, b"/a/k"), (2, lease)),
        "v3lockpb.Lock/Unlock": message((1, KEY)),
        "v3electionpb.Election/Proclaim": message((1, leader), (2, b"v")),
        "v3electionpb.Election/Leader": message((1, b"/a")),
        "v3electionpb.Election/Observe": message((1, b"/a")),
        "v3electionpb.Election/Resign": message((1, leader)),
        "kvd.v1.Lock/List prefix": message((1, PREFIX)),
        "kvd.v1.Lock/Inspect": message((1, b"/a/k")),
        "kvd.v1.Lock/Acquire": message(*hold, (3, "h")),
        "kvd.v1.Lock/Release": message(*hold, (3, "h")),
        "kvd.v1.History/Changes key": message((1, KEY)),
        "kvd.v1.History/Changes range": message((1, PREFIX), (2, END)),
        "kvd.v1.History/RevisionAt": message((1, 4102444800000)),
        "kvd.v1.History/ListTimelines": b"",
        "kvd.v1.History/NewRequestID": b"",
        "kvd.v1.History/AdvanceRevision": b"",
        "kvd.v1.History/Replay": message((1, PREFIX), (3, 1)),
        "kvd.v1.Sharing/SetQuota": message((1, PREFIX)),
        "kvd.v1.Sharing/DeleteQuota": message((1, PREFIX)),
        "kvd.v1.Sharing/ListQuotas": b"",
        "kvd.v1.Sharing/SetLeaseOwnership": b"",
        "kvd.v1.Sharing/GetLeaseOwnership": b"",
        "kvd.v1.Sharing/EndUserLease": b"",
        "kvd.v1.Upgrade/Status": b"",
        "kvd.v1.Upgrade/Finish": b"",
        "kvd.v1.Diagnosis/Notes": b"",
        "kvd.v1.Diagnosis/Notes key": message((1, KEY)),
        "kvd.v1.Diagnosis/Report": b"",
        "kvd.v1.Diagnosis/Top": message((1, 1)),
        "kvd.v1.Diagnosis/DiskUsage prefix": message((1, PREFIX)),
        "kvd.v1.Diagnosis/DiskUsage all": b"",
        "kvd.v1.Lock/ForceRelease": message((1, b"/a/k"), (2, 1), (3, "why")),
    }


def rows():
    with open(os.path.join(HERE, "rbac.txt"), encoding="ascii") as table:
        for line in table:
            if line.strip() and not line.startswith("#"):
                cells = line[41:].split()
                assert len(cells) == len(CALLERS), line
                yield line[:41].strip(), dict(zip(CALLERS, cells))


def verdict(method, reply, text):
    if method == "Watch/Watch" and reply:
        text = (find(reply, 6) or b"").decode()
    for sentence, letter in REFUSALS.items():
        if sentence in text:
            return letter
    return "+"


@unittest.skipUnless(is_kvd(), "the table has kvd's services, too")
class Rbac(unittest.TestCase):
    signed = False

    @classmethod
    def token_options(cls, seconds):
        return {"--auth-token-ttl": str(seconds)}

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("rbac-signed" if cls.signed else "rbac", size=1,
                              options={"--bcrypt-cost": "4", **cls.token_options(SHORT_SECONDS)})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()
        cls.caller = Caller(cls.cluster.members[0].endpoint)
        cls.addClassCleanup(lambda: cls.caller.close())
        cls.prepare()

    @classmethod
    def must(cls, method, request, token=None):
        reply, why = cls.caller.ask(method, request, token)
        assert reply is not None, "%s: %s" % (method, why)
        return reply

    @classmethod
    def prepare(cls):
        for name in ("root", "chg", "exp", "nil") + tuple(ROLES):
            cls.must("Auth/UserAdd", message((1, name), (2, name)))
        cls.must("Auth/RoleAdd", message((1, "other")))
        cls.must("Auth/UserGrantRole", message((1, "root"), (2, "root")))
        for role, (kind, key, end) in ROLES.items():
            cls.must("Auth/RoleAdd", message((1, role)))
            permission = message((1, kind), (2, key), (3, end))
            cls.must("Auth/RoleGrantPermission", message((1, role), (2, permission)))
            cls.must("Auth/UserGrantRole", message((1, role), (2, role)))
        cls.must("Auth/AuthEnable", b"")
        cls.tokens = {"no": None, "bad": "abcdefghijklmnop.1", "old": cls.expired_token()}
        cls.restart_with_long_tokens()
        cls.tokens["chg"], root = cls.caller.token("chg"), cls.caller.token("root")
        cls.must("Auth/UserChangePassword", message((1, "chg"), (2, "new")), root)
        cls.tokens.update({name: cls.caller.token(name) for name in CALLERS[4:]})

    @classmethod
    def expired_token(cls):
        token = cls.caller.token("exp")
        time.sleep(SHORT_SECONDS + 0.5)
        _, why = cls.caller.ask("KV/Range", message((1, KEY)), token)
        assert "invalid auth token" in why, why
        return token

    @classmethod
    def restart_with_long_tokens(cls):
        """No other token may expire while the table is checked, however slow the machine is."""
        member = cls.cluster.members[0]
        cls.caller.close()
        assert member.terminate() == 0
        cls.cluster.extra.update(cls.token_options(LONG_SECONDS))
        cls.cluster.start()
        eventually("it is ready", lambda: member.page("/readyz").startswith("ok"))
        cls.caller = Caller(member.endpoint)

    def lease_with_key(self):
        """A new lease that the key hangs on, and that nothing else hangs on."""
        root = self.tokens["root"]
        lease = find(self.must("Lease/LeaseGrant", message((1, 600)), root), 2)
        self.must("KV/Put", put(KEY, (3, lease)), root)
        return lease

    def test_each_cell(self):
        wrong, cells, refused = [], 0, self.refusals()
        for row, expected in rows():
            method = row.split(" ")[0]
            for caller in CALLERS:
                found, shown = self.cell(row, method, caller)
                cells += 1
                refused += found != "+" or "authentication failed" in str(shown)
                if found != expected[caller]:
                    wrong.append("%s by %s: %s, not %s (%s)" % (
                        row, caller, found, expected[caller], shown))
        self.assertEqual(wrong, [])
        self.assertGreaterEqual(cells, 500)
        self.assertEqual(self.refusals(), refused, "each refusal is counted, and in the audit")

    def refusals(self):
        page = self.cluster.members[0].page("/metrics")
        return int(re.search(r"^kvd_auth_refused_total (\d+)$", page, re.MULTILINE).group(1))

    def cell(self, row, method, caller):
        """What it shows, by its letter and in full."""
        lease = 0
        if "ease" in row or ".Lock/" in row:
            lease = self.lease_with_key()
        role = caller if caller in ROLES else "rk"
        request = requests(lease, caller, role).get(row, b"")
        reply, text = self.caller.ask(method, request, self.tokens[caller])
        if lease:  # what this cell may have left goes with it
            self.caller.ask("Lease/LeaseRevoke", message((1, lease)), self.tokens["root"])
        return verdict(method, reply, text), text or reply


class Signed(Rbac):
    """The same table with tokens that any member can check."""
    signed = True
    key = os.path.join(WORK, "rbac.key")

    @classmethod
    def setUpClass(cls):
        os.makedirs(WORK, exist_ok=True)
        with open(cls.key, "wb") as file:
            file.write(os.urandom(48))
        cls.addClassCleanup(os.unlink, cls.key)
        super().setUpClass()

    @classmethod
    def token_options(cls, seconds):
        return {"--auth-token": "jwt,sign-method=HS256,priv-key=%s,ttl=%ds" % (cls.key, seconds)}


@unittest.skipUnless(is_kvd(), "the table has kvd's services, too")
class Off(unittest.TestCase):
    def test_everybody_may_do_everything_once_it_is_off(self):
        with Cluster("rbac-off", size=1) as cluster:
            cluster.start_and_wait()
            caller = Caller(cluster.members[0].endpoint)
            for row, cells in rows():
                method = row.split(" ")[0]
                reply, text = caller.ask(method, requests(1, "x", "x").get(row, b""))
                self.assertEqual(verdict(method, reply, text), cells["root"], row)
            caller.close()


if __name__ == "__main__":
    report.main()
