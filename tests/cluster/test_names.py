#!/usr/bin/python3
"""Names that nobody answers for, and addresses that are silent, hold nobody up."""

import contextlib
import socket
import subprocess
import unittest

import kvctl
import names
import report
import timing
from cluster import Cluster, Member, environment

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
    """Takes no connection and refuses none, as an address behind a filter."""
    with socket.socket(socket.AF_INET6) as listener, socket.socket(socket.AF_INET6) as only:
        listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        listener.bind((address, port))
        listener.listen(0)
        only.connect((address, port))
        yield


@unittest.skipUnless(names.may_run_apart(), "no namespaces here, and port 53 is another's")
class Names(unittest.TestCase):
    def test_a_silent_first_address(self):
        """Members find each other, and a client a member, at the second one."""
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
        """Two members of five cannot be looked up; the others neither wait for that when they
        look for each other nor when they end."""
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
    names.run_apart()
    report.main()
