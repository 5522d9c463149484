#!/usr/bin/env tests/tools/python
"""Command lines have the same exit codes, output and effect on keys as with the last release.

Each build runs the cases of command_lines.py on its own cluster from kvd init. A command line that
the release rejected may now succeed, and JSON may have more fields. Any other difference needs an
entry in ALLOWED. RELEASED is the tree of the release, and ONLY a pattern that selects cases.
"""

import collections
import contextlib
import json
import os
import re
import select
import shutil
import signal
import subprocess
import unittest

from tests.compat import command_lines
from tests.compat.managed_versions import VersionedManagedCluster, kvctl_of  # imports support
from tests.compat.versions import released_server
from tests.harness import ports, report
from tests.harness.client import etcdrpc
from tests.harness.cluster import SERVER, eventually
from tests.harness.managed_runbook import is_archived

STAGE = 2
NEEDS = ["servers", "released-last"]

# Intended differences from the last release: a pattern for the reported line, and the reason.
ALLOWED = {}

# The commands without a working case, and why.
NOT_COVERED = {
    **dict.fromkeys(("mirror", "mirror status", "mirror cutover", "mirror users"),
                    "needs a second cluster"),
    **dict.fromkeys(("cert adopt", "member add", "member replace"), "needs a manual setup"),
    "member promote": "needs a second running member",
}

REJECTED = (1, 2, 3, 128)  # the other codes are results, such as a condition that failed
SECONDS = 120
FIXTURE_LEASE = 1
PADDING = b"padding"
VARYING_TEXT = [(re.compile(pattern), name) for pattern, name in (
    (r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d+)?(Z| ?[+-]\d\d:?\d\d| UTC)?", "TIME"),
    (r"\d{8}T\d{6}Z[\w.-]*", "TIME"),
    (r"\b(?!0{8})([0-9a-f]{10,16}|\d{10,})\b", "ID"),
    (r" +ID\b", " ID"),  # as etcdctl does, kvctl pads a short ID with spaces
    (r"(?<!TTL\()\b(\d+[dhms])+\b", "DURATION"),
    (r"127\.0\.0\.1:\d+", "ADDRESS"),
    (r"-{3,}", "---"), (r" *\| *", "|"),  # the width of table columns
)]
VARYING_FIELDS = re.compile(r"cluster_id|member_id|raft_term|ttl|ttl_ms")

Result = collections.namedtuple("Result", "code output errors")


def normalized(text):
    for pattern, name in VARYING_TEXT:
        text = pattern.sub(name, text)
    return text


def is_kept(old, new, only_structure):
    """Whether the new JSON value has everything that the old one has."""
    if type(old) is not type(new):
        return only_structure and {type(old), type(new)} == {int, float}
    if isinstance(old, dict):
        return all(name in new and is_kept(value, new[name], only_structure or bool(
            VARYING_FIELDS.fullmatch(name))) for name, value in old.items())
    if isinstance(old, list) and only_structure:  # in any order, and of any length
        return not new or all(any(is_kept(one, other, True) for other in new) for one in old)
    if isinstance(old, list):
        return len(old) == len(new) and all(is_kept(*pair, False) for pair in zip(old, new))
    return only_structure or normalized(str(old)) == normalized(str(new))


def parsed(text):
    """The JSON objects or arrays on the lines of the text, and its other lines."""
    def value(part):
        try:
            return json.loads(part) if part.startswith(("{", "[")) else part
        except ValueError:
            return part

    whole = value(text)
    return [value(line) for line in text.split("\n")] if isinstance(whole, str) else [whole]


def is_output_kept(old, new, only_structure):
    values = parsed(old), parsed(new)
    if not only_structure:
        return is_kept(*values, False)
    old_json, new_json = ([one for one in each if not isinstance(one, str)] for each in values)
    return len(old_json) <= len(new_json) and is_kept(old_json, new_json, True)


def described(changes):
    """Without the server's own records and the reports of hosts."""
    return [normalized(repr((key, change and (change[0], bool(change[1])))))
            for key, change in changes.items() if not re.search(rb"^_kvd/|/\.hosts/", key)]


class Build:
    """One version of kvd and kvctl with its cluster."""

    def __init__(self, name, server):
        self.name, self.server = name, server
        self.cluster = None
        self.spare_ports = ports.take(), ports.take()

    def close(self):
        if self.cluster:
            self.cluster.close()
            self.cluster = None

    def start(self, fixture):
        self.close()
        self.cluster = VersionedManagedCluster("lines-" + self.name, 1, {"--bcrypt-cost": "4"},
                                               self.server)
        self.member = self.cluster.start_and_wait().members[0]
        self.client = self.member.client
        self.client.timeout = SECONDS
        self.work = os.path.join(self.cluster.folder, "work")
        command_lines.write_inputs(os.path.join(self.cluster.folder, "in"))
        eventually("the cluster has its version",
                   lambda: self.member.kvctl("upgrade", "finish", "--require-complete"), SECONDS)
        eventually("a backup exists", lambda: is_archived(self.member, 1), SECONDS, 0.5)
        self.revision = 1
        results = self.run(fixture, 0)
        self.fixture = self.keys()
        return results

    def keys(self):
        reply = self.client.everything(serializable=False, timeout=SECONDS)
        self.revision = reply.header.revision
        return {one.key: (one.value, one.lease) for one in reply.kvs}

    def run(self, case, number):
        shutil.rmtree(self.work, ignore_errors=True)
        os.mkdir(self.work)
        path = [os.path.dirname(os.path.abspath(one))
                for one in (kvctl_of(self.server), self.server)] + [os.environ["PATH"]]
        environment = dict(
            self.member.environment, PATH=os.pathsep.join(path), N=str(number), TZ="UTC",
            VISUAL="", TMPDIR=self.work, NEXT=str(self.revision + 1),
            ENDPOINT=self.member.endpoint, PORT=str(self.spare_ports[1]),
            MEMBER="--name m2 --address 127.0.0.1 --client-port %d --peer-port %d"
            % self.spare_ports,
            KVCTL_CONTEXTS_FILE=shutil.copy(self.member.contexts_file, self.work))
        return [self.run_step(marks, line, environment) for marks, line in case]

    def run_step(self, marks, line, environment):
        with subprocess.Popen(["sh", "-c", "exec " + line if "&" in marks else line],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, cwd=self.work, env=environment,
                              start_new_session=True) as process:
            if "&" in marks:
                select.select([process.stdout], [], [], SECONDS)
                process.terminate()
            try:
                texts = process.communicate(timeout=SECONDS)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                raise
        return Result(process.returncode, *(text.decode(errors="backslashreplace").replace(
            self.cluster.folder, "DIR") for text in texts))

    def changed_keys(self):
        keys = self.keys()
        return {key: keys.get(key) for key in sorted({*keys, *self.fixture})
                if keys.get(key) != self.fixture.get(key)}

    def restore(self, key):
        if key in self.fixture:
            value, lease = self.fixture[key]
            reply = self.client.call("KV/Put",
                                     etcdrpc.PutRequest(key=key, value=value, lease=lease))
        else:
            reply = self.client.call("KV/DeleteRange", etcdrpc.DeleteRangeRequest(key=key))
        self.revision = reply.header.revision

    def pad_to(self, revision):
        while self.revision < revision - 1:
            self.revision = self.client.put(PADDING, b"")
        self.restore(PADDING)

    def reset(self, keys):
        for key in keys:
            self.restore(key)
        for lease in self.client.call("Lease/LeaseLeases", etcdrpc.LeaseLeasesRequest()).leases:
            if lease.ID != FIXTURE_LEASE:
                self.client.call("Lease/LeaseRevoke", etcdrpc.LeaseRevokeRequest(ID=lease.ID))


class Comparison:
    def __init__(self, old, new):
        self.old, self.new = old, new
        self.covered = set()  # the lines that the release did not reject
        self.differences = []  # each as a summary, the release's details and today's
        self.accepted = []

    def steps_agree(self, case, old_results, new_results):
        """Stops at the first difference, because later steps depend on it."""
        self.covered.update(line for (_, line), old in zip(case, old_results)
                            if old.code not in REJECTED)
        for (marks, line), old, new in zip(case, old_results, new_results):
            if old.code in REJECTED and new.code == 0:
                self.accepted.append(line)
            elif old.code != new.code:
                self.differences.append(("%s: exit code %d, now %d" % (line, old.code, new.code),
                                         old.errors, new.errors))
            elif not is_output_kept(old.output, new.output, "~" in marks):
                self.differences.append((line + ": other output", old.output, new.output))
            else:
                continue
            return False
        return True

    def case_agrees(self, case, number):
        """Whether the clusters are equal again afterward."""
        builds = self.old, self.new
        if not self.steps_agree(case, *(build.run(case, number) for build in builds)):
            return False
        changes = [build.changed_keys() for build in builds]
        old, new = map(described, changes)
        if old != new:
            self.differences.append((" ; ".join(line for _, line in case) + ": other keys",
                                     old, new))
            return False
        revisions = {build.revision for build in builds}
        for build, keys in zip(builds, changes):
            if 0 < max(revisions) - min(revisions) < 100:  # hosts report more or less often
                build.pad_to(max(revisions) + 2)
            build.reset(keys)
        return self.old.revision == self.new.revision

    def run(self, fixture, cases):
        are_equal = False
        for number, case in enumerate(cases):
            if not are_equal:
                results = self.old.start(fixture), self.new.start(fixture)
                assert self.steps_agree(fixture, *results), \
                    "the first case differs: %s" % (self.differences + self.accepted)
            are_equal = self.case_agrees(case, number)


class CommandLines(unittest.TestCase):
    def test_json_may_only_gain_fields(self):
        old = '{"a": [1], "b": {"c": "x"}}\n'
        self.assertTrue(is_output_kept(old, '{"b": {"c": "x", "d": 1}, "a": [1]}\n', False))
        self.assertTrue(is_output_kept(old, old.replace("1", "2"), True))
        for new in (old.replace("1", "2"), old.replace("1", "1, 1"), old + "more\n"):
            self.assertFalse(is_output_kept(old, new, False), new)
        for new in (old.replace("c", "d"), old.replace("1", '"1"'), "text\n", ""):
            self.assertFalse(is_output_kept(old, new, True), new)

    def test_ids_may_be_short(self):
        line = "Member %16x updated in cluster %16x\n"
        self.assertTrue(is_output_kept(line % (1 << 56, 1 << 63), line % (1 << 63, 1 << 50), False))

    def test_command_lines_keep_their_results(self):
        release = command_lines.Release(os.environ["RELEASED"])
        fixture, *cases = command_lines.cases(release)
        only = os.environ.get("ONLY", "")
        cases = [case for case in cases if any(re.search(only, line) for _, line in case)]
        comparison = Comparison(*(
            self.enterContext(contextlib.closing(Build(*one)))
            for one in (("old", os.path.abspath(released_server())), ("new", SERVER))))
        comparison.run(fixture, cases)

        print("%d cases" % len(cases), *("now accepted: " + line for line in comparison.accepted),
              sep="\n")
        problems = ["%s\n  released: %r\n  today:    %r" % one for one in comparison.differences
                    if not any(re.search(pattern, one[0]) for pattern in ALLOWED)]
        if not only:
            problems += ["ALLOWED lists a difference that did not occur: " + pattern
                         for pattern in ALLOWED if not any(
                             re.search(pattern, one[0]) for one in comparison.differences)]
            missing = set(release.commands) - set(map(release.command_of, comparison.covered))
            problems += ["kvctl %s needs either a working case or an entry in NOT_COVERED"
                         % command for command in sorted(missing ^ set(NOT_COVERED))]
        if problems:
            self.fail("\n" + "\n".join(problems))


if __name__ == "__main__":
    report.main()
