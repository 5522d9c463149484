#!/usr/bin/env tests/tools/python
"""libkvd waits longer for members that answer slowly, but leaves time for a failover."""

import os
import subprocess
import tempfile
import time
import unittest

import grpc

from tests.harness import api, ports, report
from tests.lib.fake_member import FakeMember

STAGE = 2
NEEDS = ["servers"]

TTL = 18  # as in margin.c
LATE = TTL / 6 + 0.2
SLOW = TTL / 12 + 0.2
SILENT = None


class SlowMember(FakeMember):
    """Each renewal takes its delay from a list that the members share."""

    def __init__(self, delays):
        self.delays = delays
        self.background = set()  # the methods that were called with kvd-background
        super().__init__("slow", "127.0.0.1:%d" % ports.take())

    def renew(self, requests, reply):
        for _ in requests:
            delay = self.delays.pop(0) if self.delays else 0
            if delay is SILENT:
                list(requests)
                return
            time.sleep(delay)
            yield reply

    def service(self, details):
        if ("kvd-background", "true") in details.invocation_metadata:
            self.background.add(details.method)
        if not details.method.endswith(("/LeaseGrant", "/LeaseKeepAlive")):
            return super().service(details)
        reply = api.methods[details.method[1:]].reply(
            header={"cluster_id": 1, "revision": 5}, ID=1, TTL=TTL).SerializeToString()
        return grpc.stream_stream_rpc_method_handler(
            lambda requests, _: iter([reply]) if details.method.endswith("Grant")
            else self.renew(requests, reply))


class SlowRenewals(unittest.TestCase):
    def test_a_lease_with_a_large_margin_survives_a_slow_member_that_falls_silent(self):
        program = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "margin")
        subprocess.run(["cc", "-idirafter", "cli/lib", "-o", program, "tests/lib/margin.c",
                        "-Lbuild", "-lkvd", "-Wl,-rpath," + os.path.join(ports.ROOT, "build")],
                       cwd=ports.ROOT, check=True)
        delays = [LATE, SLOW, SILENT]
        members = [SlowMember(delays) for _ in range(3)]
        for member in members:
            self.addCleanup(member.stop)
        result = subprocess.run([program, ",".join(member.address for member in members)],
                                capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual((result.returncode, result.stderr, delays), (0, "", []))
        self.assertEqual({method for member in members for method in member.background},
                         {"/etcdserverpb.Lease/LeaseKeepAlive"})


if __name__ == "__main__":
    report.main()
