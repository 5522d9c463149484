#!/usr/bin/env tests/tools/python
"""Manually raised alarms and the calls that they block, compared between kvd and Debian's etcd."""

import json

from tests.harness import report
from tests.interop import etcdctl
from tests.interop.pair import PairTest

STAGE = 2
NEEDS = ["servers"]

ALARM = "etcdserverpb.Maintenance/Alarm"
KV = "etcdserverpb.KV/"
LEASE = "etcdserverpb.Lease/"


def alarm(side, action, member=0, kind="NONE"):
    """etcd 3.4 returns no header."""
    reply = side.api.call(ALARM, action=action, memberID=member, alarm=kind)
    side.note(action, sorted((one.memberID, one.alarm) for one in reply.alarms))


def operation(name, **fields):
    return {"request_" + name: fields}


def everything(side, lease):
    """One call of each kind. A put in a nested transaction bypasses etcd's alarm."""
    side.call(KV + "Put", key=b"k", value=b"new")
    side.call(KV + "Range", key=b"k")
    side.call(KV + "Range", key=b"k", serializable=True)
    get, put = operation("range", key=b"k"), operation("put", key=b"k", value=b"txn")
    delete = operation("delete_range", key=b"gone")
    for name, fields in (
            ("reads", dict(success=[get])),
            ("deletes", dict(success=[delete])),
            ("puts", dict(success=[put])),
            ("would put", dict(success=[delete], failure=[put])),
            ("nothing", {})):
        side.note(name)
        side.call(KV + "Txn", **fields)
    side.call(KV + "DeleteRange", key=b"other")
    side.call(LEASE + "LeaseGrant", TTL=60, ID=77)
    side.call(LEASE + "LeaseRevoke", ID=lease)
    side.call(LEASE + "LeaseRevoke", ID=77)
    side.call(KV + "Compact", revision=side.revision() - 1)


class Alarms(PairTest):
    def check_kind(self, kind):
        def scenario(side):
            lease = side.grant()
            for key in (b"k", b"other", b"gone"):
                side.put(key, b"old")
            alarm(side, "ACTIVATE", 5, kind)
            alarm(side, "ACTIVATE", 5, kind)
            alarm(side, "GET")
            everything(side, lease)
            alarm(side, "DEACTIVATE", 6, kind)
            alarm(side, "GET", 3, kind)
            alarm(side, "DEACTIVATE", 5, kind)
            alarm(side, "DEACTIVATE", 5, kind)
            everything(side, lease)

        self.same(scenario)

    def test_no_space(self):
        self.check_kind("NOSPACE")

    def test_corrupt(self):
        self.check_kind("CORRUPT")

    def test_the_kind_none_forbids_nothing(self):
        """kvd records such an alarm, as etcd 3.4 does. etcd 3.5 and later ignore it."""
        for side in self.sides:
            version = json.loads(side.member.page("/version"))["etcdserver"]
            recorded = [[5, 0]] if side.ours or version.startswith("3.4.") else []
            alarm(side, "ACTIVATE", 5)
            alarm(side, "GET")
            side.put(b"k")
            alarm(side, "DEACTIVATE", 5)
            alarm(side, "GET")
            side.put(b"k")
            self.assertEqual(side.noted, [("ACTIVATE", recorded), ("GET", recorded),
                                          ("DEACTIVATE", recorded), ("GET", [])],
                             "kvd" if side.ours else "etcd " + version)

    def test_one_of_two_alarms_is_cleared(self):
        def scenario(side):
            alarm(side, "ACTIVATE", 0, "NOSPACE")
            alarm(side, "ACTIVATE", 9, "NOSPACE")
            alarm(side, "DEACTIVATE", 0, "NOSPACE")
            alarm(side, "GET")
            side.call(KV + "Put", key=b"k")
            alarm(side, "DEACTIVATE", 9, "NOSPACE")
            side.call(KV + "Put", key=b"k")

        self.same(scenario)

    def test_etcdctl_lists_and_disarms(self):
        def scenario(side):
            alarm(side, "ACTIVATE", 5, "NOSPACE")
            for words in (["alarm", "list"], ["put", "k", "v"], ["alarm", "disarm"],
                          ["alarm", "list"], ["put", "k", "v"]):
                answer = etcdctl.run(side.member.endpoint, words)
                side.note(words, answer.code, answer.out)

        self.same(scenario)


if __name__ == "__main__":
    report.main()
