#!/usr/bin/env tests/tools/python
"""kvctl under the name etcdctl against the real etcdctl: options, output and exit codes.

Each program runs the same commands against a member of its own. The reference is Debian's etcdctl
3.4, or with ETCD=newest the current one. docs/etcd-commands.md lists the remaining differences."""

import os
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import cluster, report
from tests.interop import etcdctl

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.path.abspath(os.environ.get("KVCTL", os.path.join(cluster.ROOT, "build", "kvctl")))
MISSING = {"check perf", "check datascale", "downgrade cancel", "downgrade enable",
           "downgrade validate", "make-mirror", "options", "--auth-jwt-token"}

# One command per line; after " < ", its input. "+" marks what etcdctl 3.4 lacks or does otherwise.
# LEASE, MEMBER and LEARNER stand for the IDs that earlier commands printed.
SCRIPT = r"""
put a 1
put b 2 -w json
put c -w=json < 3
put b two --prev-kv -wjson
put b --ignore-value
put nothing --ignore-value
get a
get a c -w json
get '' --prefix --keys-only --order DESCEND --sort-by MODIFY --limit 2 -w json
get b --from-key --print-value-only --consistency s
get b --rev 3 --hex
get a --rev 99
get a --prefix --from-key
get a --order sideways
get a --consistency x
get a -w xml
+get a --no-such-option
+get a --rev x
get
no-such-command
+get a --dial-timeout 0s
+get '' --prefix --count-only -w fields
+get '' --prefix --min-mod-rev 4 --max-create-rev 3 -w json
+get '' --prefix --max-mod-rev 4 --min-create-rev 2 --limit 1 -w json
+get a --min-mod-rev 4 --max-mod-rev 3
+get '' --prefix --stream
get '' --prefix -w protobuf
put d 4 --prev-kv -w protobuf
del d --prev-kv -w protobuf
txn < value("a") = "1"\n\nput e 5\nget e\n\n\n
+txn -w json < mod("a") > "99"\n\n\nput f 6\nget f\ndel e\n\n
txn -w protobuf < \nget a\n\n\n
txn < nonsense\n\n\n\n
+del a b --range --prev-kv -w json
del f --prefix
compaction 4 -w json
compaction 4
+watch a --rev 2 -w json
watch a --rev 2
+watch c --rev 4 -w json -- false
watch
lease grant 600
lease timetolive LEASE -w json
put leased v --lease LEASE
lease timetolive LEASE --keys
lease list -w json
lease keep-alive --once LEASE -w json
lease rev LEASE -w json
lease revoke LEASE
lease timetolive LEASE
lease keep-alive --once LEASE
lease grant 600 -w json
lease grant soon
lock job true
+lock job -- sh -c 'exit 7'
elect
+endpoint health -w json
+endpoint status -w json
+endpoint hashkv
+endpoint hashkv --rev 5 -w json
alarm list -w json
+alarm disarm
member list
mem l -w json
+member list -w json --hex
+member add m2 --learner --peer-urls http://127.0.0.1:1 -w json --hex
+member update LEARNER --peer-urls http://127.0.0.1:2 -w json
+member promote LEARNER
+member remove LEARNER -w json
member remove abc
move-leader MEMBER
snapshot save no/such/directory/file
role add r -w json
role add r
role grant-permission r read a c -w json
role grant-permission r readwrite p --prefix
role get r
role get r -w json
role list -w json
role revoke-permission r a c -w json
user add u --no-password -w json
user add root:secret
user grant-role u r -w json
user get u -w json
user list -w json
user passwd root --interactive=false -w json < secret\n
user revoke-role u r -w json
user delete u -w json
user get u
role delete r -w json
+auth status -w json
role add root
user grant-role root root
+role get root
auth enable -w json
get b
get b --user root:secret
auth disable --user root --password secret -w json
"""
VOLATILE = (r'("(?:dbSize|dbSizeInUse|hash|raftIndex|raftAppliedIndex|leader|took)":)[^,}]+',
            r"(^ADDRESS, )\d+",
            r'("Header":){[^}]*}(?=,"Events":null)')  # a listed difference


class Side:
    """One of the two programs, with its own member."""

    def __init__(self, program: str, member: cluster.Member) -> None:
        self.program = program
        self.member = member
        self.ids = {"MEMBER": "%x" % member.client.status().header.member_id}

    def run(self, line: str) -> tuple[int, str]:
        line, _, text = line.partition(" < ")
        words = [self.ids.get(word, word) for word in shlex.split(line)]
        ended = subprocess.run(
            [self.program, "--endpoints", self.member.endpoint, "--command-timeout=60s",
             "--dial-timeout=60s", *words],
            input=text.replace(r"\n", "\n").encode(), capture_output=True, timeout=120,
            env=etcdctl.etcdctl_environment(), cwd=self.member.folder, check=False)
        for name, pattern in (("LEASE", rb"lease (\w+) granted"),
                              ("LEARNER", rb'"member":{"ID":"(\w+)"')):
            if found := re.search(pattern, ended.stdout):
                self.ids[name] = found[1].decode()
        return ended.returncode, self.comparable(ended.stdout)

    def comparable(self, output: bytes) -> str:
        # In protobuf, a header of any length begins with two IDs.
        output = re.sub(rb"(?s)\n.\x08[\x80-\xff]+.\x10[\x80-\xff]+.", b"HEADER", output)
        text = etcdctl.plain(output)
        for pattern in VOLATILE:
            text = re.sub(pattern, r"\1N", text)
        # Members are sorted by their random IDs.
        return re.sub(r'(?<="members":\[{).*(?=}\])',
                      lambda found: "},{".join(sorted(found[0].split("},{"))), text)


class Commands(unittest.TestCase):
    def setUp(self) -> None:
        links = tempfile.mkdtemp(prefix="kvd-etcdctl-")
        self.addCleanup(shutil.rmtree, links)
        self.ours = os.path.join(links, "etcdctl")
        os.symlink(KVCTL, self.ours)
        self.real = "etcdctl" if not etcdctl.NEWEST else subprocess.check_output(
            [os.path.join(cluster.ROOT, "tests/tools/newest-etcdctl")], text=True,
            timeout=1200).strip()

    def side(self, program: str, name: str) -> Side:
        members = cluster.Cluster("etcdctl-commands-" + name, 1)
        self.addCleanup(members.close)
        member = members.start_and_wait().members[0]
        return Side(program, member)

    def test_output_and_exit_codes_are_equal(self) -> None:
        ours, real = self.side(self.ours, "ours"), self.side(self.real, "real")
        self.maxDiff = None
        for line in SCRIPT.strip().splitlines():
            if etcdctl.NEWEST or line[0] != "+":
                with self.subTest(line):
                    self.assertEqual(ours.run(line.lstrip("+")), real.run(line.lstrip("+")))

    def accepts(self, command: list[str], *options: str) -> bool:
        """An unknown command also gets help, but not its own."""
        ended = subprocess.run([self.ours, *command, *options, "--help"], capture_output=True,
                               text=True, timeout=120, env=etcdctl.etcdctl_environment(),
                               check=False)
        return "usage: kvctl " + " ".join(command) in ended.stdout.lower()

    def real_help(self, *words: str) -> str:
        return subprocess.check_output([self.real, *words], stderr=subprocess.STDOUT, text=True,
                                       env=etcdctl.etcdctl_environment(), timeout=120)

    def missing_options(self, command: list[str], text: str) -> set[str]:
        options = re.findall(r"^ +(?:(-\w), )?(--[\w-]+)", text, re.M)
        return {name for names in options for name in names
                if name and not self.accepts(command, name + "=1")}

    def missing_below(self, command: list[str]) -> set[str]:
        text = self.real_help(*command, "--help")
        groups = "".join(re.findall(r"(?im)^[\w -]*commands:?\n((?:  .*\n)+)", text))
        below = re.findall(r"^  ([a-z-]+) ", groups, re.M)
        if below:
            return set().union(*(self.missing_below(command + [name]) for name in below
                                 if name != "help"))
        if self.accepts(command):
            return self.missing_options(command, text)
        return {" ".join(command)}

    if etcdctl.NEWEST:  # the help of 3.4 has another layout
        def test_every_command_and_option_exists_or_is_listed(self) -> None:
            missing = self.missing_below([])
            missing |= self.missing_options(["get"], self.real_help("options"))

            self.assertEqual(missing, MISSING)


if __name__ == "__main__":
    report.main()
