#!/usr/bin/env tests/tools/python
"""The same etcdctl commands against kvd and against Debian's etcd: the same answers.

Each group of commands runs from an empty store on both, one command after the other, so that
also revisions must agree. Output, error text and exit code are compared, with identities and
addresses left out.
"""

import re
import unittest

from tests.harness import report
from tests.harness.cluster import SERVER, Cluster, ReferenceEtcd
from tests.interop import etcdctl

STAGE = 2
NEEDS = ["servers"]

ETCD = ReferenceEtcd()
MANY = 129
LARGE = b"v" * (2 * 1024 * 1024 - 1024)
FULL_BYTES = 2000000
PAUSE = [["get", "a"]] * 5  # kvd knows the size of its database as of a tenth of a second ago

FILL = [["put", "a", "1"], ["put", "b", "3"], ["put", "c", "2"], ["put", "b/1", "x"],
        ["put", "b/2", "y"], ["put", "a", "4"]]

# A command is a list of arguments, or a pair of that and standard input.
GROUPS = {
    "put": [
        ["put", "key", "value"],
        ["put", "key", "second", "--prev-kv"],
        ["put", "key", "third", "-w", "json"],
        ["put", "key", "fourth", "-w", "fields", "--prev-kv"],
        (["put", "from-stdin"], b"line\n"),
        ["put", "empty", ""],
        ["put", "key", "--ignore-value"],
        ["put", "absent", "--ignore-value"],
        ["put", "key", "value", "--ignore-lease"],
        ["put", "absent", "value", "--ignore-lease"],
        ["put", "", "value"],
        ["put", "key", "value", "--lease=7fffffff"],
        (["put", "large"], LARGE),
        ["put"],
        ["get", "", "--prefix", "-w", "json"],
    ],
    "get": FILL + [
        ["get", "a"],
        ["get", "absent"],
        ["get", "a", "-w", "json"],
        ["get", "a", "-w", "fields"],
        ["get", "a", "--hex"],
        ["get", "a", "--print-value-only"],
        ["get", "a", "c"],
        ["get", "b", "--prefix"],
        ["get", "b", "--from-key"],
        ["get", "", "--prefix", "--keys-only"],
        ["get", "", "--prefix", "--count-only", "-w", "fields"],
        ["get", "", "--prefix", "--limit=2", "-w", "json"],
        ["get", "", "--prefix", "--order=DESCEND"],
        ["get", "", "--prefix", "--sort-by=VALUE"],
        ["get", "", "--prefix", "--sort-by=MODIFY", "--order=DESCEND"],
        ["get", "", "--prefix", "--sort-by=VERSION", "--order=DESCEND", "--limit=1"],
        ["get", "", "--prefix", "--sort-by=CREATE", "--order=ASCEND"],
        ["get", "c", "a"],
        ["get", "a", "--rev=2"],
        ["get", "a", "--rev=999"],
        ["get", "a", "--consistency=s"],
        ["get", ""],
    ],
    "changes_of_members": [
        ["member", "add", "x", "--learner", "--peer-urls=http://127.0.0.1:1"],
        ["member", "add", "x", "--learner", "--peer-urls=http://127.0.0.1:2"],
        ["member", "add", "x", "--peer-urls=nonsense"],
        ["member", "add", "x", "--peer-urls=http://127.0.0.1:1/x"],
        ["member", "add", "x"],
        ["member", "list"],
        ["member", "list", "-w", "json"],
        ["member", "list", "-w", "table"],
        ["member", "remove", "1234"],
        ["member", "remove", "x"],
        ["member", "update", "1234", "--peer-urls=http://127.0.0.1:3"],
        ["member", "promote", "1234"],
        ["put", "key", "value"],
    ],
    "del": FILL + [
        ["del", "absent"],
        ["del", "a"],
        ["get", "a", "-w", "json"],
        ["del", "a"],
        ["del", "c", "--prev-kv"],
        ["del", "b", "--prefix", "--prev-kv", "-w", "json"],
        ["get", "", "--prefix", "-w", "json"],
        ["put", "a", "again"],
        ["get", "a", "-w", "json"],
        ["del", "", "--from-key"],
        ["del", ""],
        ["del", "--prefix", ""],
    ],
    "txn": FILL + [
        (["txn"], b'mod("a") > "2"\n\nput a yes\nget a\n\nput a no\n\n'),
        (["txn"], b'value("a") = "other"\n\nput a yes\n\nget a\ndel b\nget b\n\n'),
        (["txn"], b'version("absent") = "0"\n\nput absent made\n\n\n'),
        (["txn"], b'create("absent") = "0"\n\nput absent made\n\nget absent\n\n'),
        (["txn", "-w", "json"], b'value("a") < "z"\n\nput a 1\nget a\ndel a\n\n\n'),
        (["txn", "-w", "fields"], b'value("c") = "2"\n\nget b --prefix\n\n\n'),
        (["txn"], b'\n\nput same 1\nput same 2\n\n\n'),
        (["txn"], b'\n\nput same 1\ndel same\n\n\n'),
        (["txn"], b'\nput k 1\n' * MANY),
        (["txn"], b'\n' + b''.join(b'put k%d v\n' % i for i in range(MANY)) + b'\n\n'),
        (["txn"], b'nonsense\n\n\n\n'),
        ["get", "", "--prefix", "-w", "json"],
    ],
    "compaction": FILL + [
        ["compaction", "4"],
        ["get", "a", "--rev=3"],
        ["get", "a", "--rev=4"],
        ["compaction", "4"],
        ["compaction", "3"],
        ["compaction", "999"],
        ["compaction", "7", "--physical"],
        ["get", "", "--prefix", "-w", "json"],
        ["compaction", "x"],
        ["compaction"],
    ],
    "binary": [
        (["put", "zeros"], bytes(range(256))),
        ["get", "zeros", "--hex"],
        ["get", "zeros", "-w", "json"],
        ["put", "käse", "größe"],
        ["get", "k", "--prefix"],
        ["get", "k", "--prefix", "-w", "json"],
        ["get", "käse", "--hex"],
    ],
    "members": [
        ["member", "list"],
        ["member", "list", "-w", "json"],
        ["member", "list", "-w", "table"],
        ["endpoint", "health"],
        ["--command-timeout=1s", "endpoint", "health", "--cluster"],
        ["alarm", "list"],
        ["alarm", "disarm"],
    ],
    # Deletes and leases' end go on; the alarm can be disarmed, and comes back with its cause.
    "full": [
        (["put", "large"], LARGE[:FULL_BYTES // 2]),
        *PAUSE,
        (["put", "large"], LARGE[:FULL_BYTES // 2]),
        ["alarm", "list"],
        ["alarm", "disarm"],
        ["alarm", "list"],
        (["put", "large"], LARGE[:FULL_BYTES // 2]),
        ["alarm", "list"],
        ["del", "large"],
        (["txn"], b'\n\ndel large\n\n\n'),
    ],
}

# Of the server, for a group.
OPTIONS = {"full": {"--quota-backend-bytes": str(FULL_BYTES)}}


def single(group, side, server):
    return Cluster("same-%s-%s" % (side, group), size=1, server=server,
                   options=OPTIONS.get(group)).start_and_wait()


def in_any_order(answer):
    """Members are listed by their ids, which are others on each side."""
    code, out, err = answer
    return code, sorted(re.split(r'[\n,"{}\[\]]', out)), err


class SameAnswers(unittest.TestCase):
    maxDiff = None

    def compare(self, group):
        with single(group, "kvd", SERVER) as ours, single(group, "etcd", ETCD) as theirs:
            for command in GROUPS[group]:
                arguments, stdin = command if isinstance(command, tuple) else (command, b"")
                answers = [etcdctl.run(one.members[0].endpoint, arguments, stdin).comparable()
                           for one in (ours, theirs)]
                if arguments[0] == "member":
                    answers = [in_any_order(answer) for answer in answers]
                with self.subTest(" ".join(arguments)):
                    self.assertEqual(answers[0], answers[1])


class Normalization(unittest.TestCase):
    """IDs are random, so the comparisons above seldom see a short one."""

    IDS = [digit << shift for shift in range(0, 64, 4) for digit in (1, 15)] + [2 ** 64 - 1]

    def outputs(self, template):
        """The distinct normalized forms of a template, over all pairs of IDs."""
        return {etcdctl.plain(template.format(one, other).encode())
                for one in self.IDS for other in self.IDS}

    def test_ids_of_every_length_compare_equal(self):
        for template in ("Member {:16x} added to cluster {:16x}\n\nETCD_NAME=x\n",
                         "Member {:16x} removed from cluster {:16x}\n",
                         "Member {:16x} promoted in cluster {:16x}\n",
                         "{:x}, started, m1, , , false\n{:x}, unstarted, , , , true\n",
                         "Leadership transferred from {:x} to {:x}\n",
                         "lease {:016x} revoked\nmemberID:{} alarm:NOSPACE\n",
                         '"MemberID" : {}\n"Lease" : {}\n',
                         '{{"cluster_id":{},"members":[{{"ID":{}}}]}}\n',
                         '{{"memberID":{},"lease":{}}}\n',
                         '{{"member_id":"{:x}","members":[{{"ID":"{:x}"}}]}}\n',
                         "| {:16x} |   started |\n| {:x} | unstarted |\n"):
            with self.subTest(template):
                self.assertEqual(len(self.outputs(template)), 1)

    def test_column_widths_compare_equal(self):
        self.assertEqual(etcdctl.plain(b"+----+---+\n| ID | A |\n| 1f |   |\n"),
                         etcdctl.plain(b"+------+---+\n|  ID  | A |\n| 1f2e |   |\n"))

    def test_other_differences_remain(self):
        added = "Member {:16x} added to cluster {:16x}\n"
        for right, wrong in ((added, added.replace("Member ", "Member  ")),
                             (added, added.replace("cluster ", "cluster  ")),
                             (added, added.replace(" added", "  added")),
                             ("lease {:016x} revoked\n", "lease  {:016x} revoked\n"),
                             ("| {:x} | a b |\n", "| {:x} | a  b |\n"),
                             ("| {:x} | a-b |\n", "| {:x} | a--b |\n"),
                             ('"Lease" : {}\n', '"Lease" : 0\n'),
                             ("b/1\n", "b/2\n")):
            with self.subTest(wrong):
                self.assertFalse(self.outputs(right) & self.outputs(wrong))

    def test_missing_padding_remains(self):
        line = b"Member %s added to cluster ffffffffffffffff\n"
        self.assertNotEqual(etcdctl.plain(line % b" fffffffffffffff"),
                            etcdctl.plain(line % b"fffffffffffffff"))


def add_test(group):
    setattr(SameAnswers, "test_%s_answers_as_etcd_does" % group,
            lambda self: self.compare(group))


for name in GROUPS:
    add_test(name)

if __name__ == "__main__":
    report.main()
