#!/usr/bin/env tests/tools/python
"""kvctl endpoint and doctor name a member that belongs to another cluster or cannot serve.

The clusters are set up manually, because two managed clusters share no CA."""

import itertools
import json
import subprocess
import unittest

from tests.harness import report
from tests.harness.cluster import Cluster, environment
from tests.harness.kvctl import KVCTL

STAGE = 2
NEEDS = ["servers"]


def kvctl(endpoints: list[str], command: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([KVCTL, "--endpoints", ",".join(endpoints), *command.split()],
                          env=environment(), capture_output=True, text=True, timeout=120,
                          check=False)


def unhealthy(endpoints: list[str], options: str = "") -> dict[str, str]:
    """Returns the error of each unhealthy endpoint, and checks the exit code."""
    done = kvctl(endpoints, "endpoint health -w json " + options)
    found = {row["endpoint"].removeprefix("http://"): row["error"]
             for row in json.loads(done.stdout) if not row["health"]}
    assert done.returncode == (1 if found else 0), done
    return found


def findings(endpoints: list[str], kind: str) -> list[str]:
    return [one["text"] for one in json.loads(kvctl(endpoints, "doctor -w json").stdout)["findings"]
            if one["kind"] == kind]


class TwoClusters(unittest.TestCase):
    def test_the_odd_member_is_named_in_any_order(self) -> None:
        pair = self.enterContext(Cluster("endpoints-pair", size=2)).start_and_wait()
        single = self.enterContext(Cluster("endpoints-single", size=1)).start_and_wait()
        ours = [member.endpoint for member in pair.members]
        odd = single.members[0].endpoint
        self.assertEqual(unhealthy(ours), {})
        self.assertEqual(kvctl(ours, "endpoint status").stderr, "")
        for endpoints in map(list, itertools.permutations([*ours, odd])):
            for options in ("", "--cluster"):
                self.assertEqual(list(unhealthy(endpoints, options)), [odd], endpoints)
            for command in ("endpoint status", "endpoint hashkv --rev 1"):
                self.assertRegex(kvctl(endpoints, command).stderr,
                                 "^warning: %s belongs to another cluster" % odd)
            self.assertEqual([text.split()[0] for text in findings(endpoints, "other-cluster")],
                             [odd])
        self.assertEqual(set(unhealthy([odd, odd, odd, *ours])), {odd})
        self.assertIn(odd, findings([odd, ours[0]], "other-cluster")[0])

        for command in ("user add root:a", "user grant-role root root", "user add app:b",
                        "auth enable"):
            for endpoints in (ours, [odd]):
                self.assertEqual(kvctl(endpoints, command).returncode, 0)
        self.assertEqual(list(unhealthy([odd, *ours], "--user app:b")), [odd])


if __name__ == "__main__":
    report.main()
