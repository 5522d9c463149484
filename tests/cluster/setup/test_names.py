#!/usr/bin/env tests/tools/python
"""Unanswered DNS queries and silent addresses block nothing else."""

import contextlib
import socket
import subprocess
import unittest

from tests.harness import kvctl, names, report, timing
from tests.harness.cluster import Cluster, Member, environment

STAGE = 2
NEEDS = ["servers"]

SOON = 5  # seconds
# A member that waited for an unanswered lookup would then miss every deadline of the test.
PATIENT_RESOLVER = {"RES_OPTIONS": "timeout:30 attempts:5"}


class NamedMember(Member):
    @property
    def peer_url(self):
        return "http://%s.test:%d" % (self.name, self.peer_port)

    def options(self, initial_cluster, token):
        return dict(super().options(initial_cluster, token), **{
            "--listen-peer-urls": "http://127.0.0.1:%d" % self.peer_port,
            "--insecure-peers": None})


class NamedCluster(Cluster):
    member_type = NamedMember


@contextlib.contextmanager
def silent(address, port):
    """Neither accepts nor refuses connections, like an address behind a packet filter."""
    with socket.socket(socket.AF_INET6) as listener, socket.socket(socket.AF_INET6) as only:
        listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        listener.bind((address, port))
        listener.listen(0)
        only.connect((address, port))
        yield


@unittest.skipUnless(names.is_isolated(), "no namespaces here, and port 53 is another's")
class Names(unittest.TestCase):
    def test_a_silent_first_address(self):
        """Members and clients connect to the second address."""
        with names.Names() as known, NamedCluster("silent") as cluster, \
                contextlib.ExitStack() as filtered:
            known.hosts = {member.name + ".test": ("::1", "127.0.0.1")
                           for member in cluster.members}
            for member in cluster.members:
                filtered.enter_context(silent("::1", member.peer_port))
            first = cluster.members[0]
            filtered.enter_context(silent("::1", first.client_port))
            cluster.start()
            with timing.within("forming the cluster", SOON):
                cluster.wait_ready()
            with timing.within("the put", SOON):
                put = subprocess.run(
                    [kvctl.KVCTL, "--endpoints", "m1.test:%d" % first.client_port, "put", "a", "b"],
                    env=environment(), capture_output=True, text=True, timeout=30, check=False)
            self.assertEqual((put.returncode, put.stderr), (0, ""))

    def test_names_without_an_answer(self):
        """Two of five members cannot be resolved. That delays neither the others' connections nor
        their shutdown."""
        with names.Names() as known, NamedCluster("unanswered", 5) as cluster:
            known.hosts = {member.name + ".test": "127.0.0.1" for member in cluster.members}
            known.unanswered = {"m1.test", "m2.test"}
            others = cluster.members[2:]
            for member in others:
                member.variables.update(PATIENT_RESOLVER)
            cluster.start(*others)
            with timing.within("forming the cluster", SOON):
                cluster.wait_ready(*others)
            for member in others:
                with timing.within("stopping", SOON):
                    self.assertEqual(member.terminate(), 0)


if __name__ == "__main__":
    names.run_isolated()
    report.main()
