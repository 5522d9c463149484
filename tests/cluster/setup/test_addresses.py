#!/usr/bin/env tests/tools/python
"""Clients and members find members whose addresses have changed."""

import os
import pathlib
import subprocess
import unittest

from tests.harness import names, report
from tests.harness.cluster import WRAPPER, Cluster, environment, eventually
from tests.harness.secure import KVCTL, SecureCluster, SecureMember, cert

STAGE = 2
NEEDS = ["servers"]


class KvctlWatch:
    """kvctl watch of a key, started with one endpoint."""

    def __init__(self, cluster, member):
        self.path = os.path.join(cluster.folder, "watch.out")
        with open(self.path, "wb") as out:
            self.process = subprocess.Popen(
                WRAPPER + [KVCTL, "--endpoints", member.endpoint, "--debug", "watch", "key"],
                stdout=out, stderr=out, env=environment())

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        self.process.kill()
        self.process.wait()

    def wait_for(self, value):
        def received():
            with open(self.path, encoding="utf-8") as out:
                return value in out.read().splitlines()
        eventually("the watch reports " + value, received)


class Clients(unittest.TestCase):
    def test_a_client_outlives_the_member_that_it_was_given(self):
        with Cluster("outlives", 3).start_and_wait() as cluster:
            first, second, _ = cluster.members
            with KvctlWatch(cluster, first) as watch:
                eventually("it watches",
                           lambda: first.metric("etcd_debugging_mvcc_watcher_total") == 1)
                second.client.put(b"key", b"before")
                watch.wait_for("before")
                eventually("it knows the members",
                           lambda: "listed the members" in pathlib.Path(watch.path).read_text())
                first.kill()
                cluster.wait_writable(second)
                second.client.put(b"key", b"after")
                watch.wait_for("after")


class NamedMember(SecureMember):
    """Its peers resolve and verify it by its DNS name, like a pod of a StatefulSet."""

    host = "127.0.0.1"

    @property
    def peer_url(self):
        return "https://%s.test:%d" % (self.name, self.peer_port)

    def options(self, initial_cluster, token):
        return dict(super().options(initial_cluster, token), **{
            "--listen-peer-urls": "https://%s:%d" % (self.host, self.peer_port)})


class NamedCluster(SecureCluster):
    member_type = NamedMember

    def __init__(self, test_name, size=3):
        super().__init__(test_name, size)
        for member in self.members:
            name = member.name + ".test"
            cert("member", self.pki, name, "--hosts", name)
            member.take_certificate(name)

    def hosts(self):
        return {member.name + ".test": member.host for member in self.members}


@unittest.skipUnless(names.is_isolated(), "no namespaces here, and port 53 is another's")
class Names(unittest.TestCase):
    def test_members_wait_for_names_that_do_not_resolve_yet(self):
        with names.Names() as known, NamedCluster("not-yet") as cluster:
            cluster.start()
            first = cluster.members[0]
            eventually("the member logs why it waits",
                       lambda: "cannot resolve m2.test" in first.log_text())
            self.assertTrue(all(member.running() for member in cluster.members))
            known.hosts = cluster.hosts()
            cluster.wait_ready()

    def test_a_member_is_found_after_its_address_changes(self):
        """It also dials from the new address. Its certificate has neither address, and is valid."""
        with names.Names() as known, NamedCluster("moved") as cluster:
            known.hosts = cluster.hosts()
            cluster.start_and_wait()
            first, _, last = cluster.members
            last.kill()
            last.host = "127.0.3.3"
            first.client.put(b"while", b"it moved")
            known.hosts = cluster.hosts()
            cluster.start(last)
            cluster.wait_ready()
            cluster.wait_equal()

    def test_members_connect_while_their_dns_caches_are_stale(self):
        """m2 and m3 have each other's former address, so only m1 can introduce them."""
        with names.Names() as known, NamedCluster("stale") as cluster:
            known.hosts = cluster.hosts()
            first, second, third = cluster.members
            for member, other in ((second, third), (third, second)):
                hosts = pathlib.Path(cluster.folder, member.name + ".hosts")
                hosts.write_text("127.0.9.9 %s.test\n" % other.name, encoding="ascii")
                member.wrapper = WRAPPER + [
                    "unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
                    str(hosts)]
            cluster.start_and_wait()
            eventually("m2 is connected to both",
                       lambda: second.log_text().count("peer-connected") >= 2)
            first.terminate()
            cluster.wait_writable(second)
            cluster.wait_writable(third)

    def test_a_dead_name_server_before_one_that_answers(self):
        """glibc waits 5 s for the first server, which exceeds the dial timeout."""
        with names.Names() as known, NamedCluster("slow-names") as cluster:
            known.hosts = cluster.hosts()
            with names.dead_server():
                names.use_servers(names.SILENT, names.ADDRESS)
                cluster.start_and_wait()


class DiscoveredCluster(NamedCluster):
    """The members are listed only in SRV records, which are needed only at the first start."""

    def options_of(self, member):
        options = super().options_of(member)
        del options["--initial-cluster"]
        return dict(options, **{"--discovery-srv": "kvd.test"})

    def records(self):
        return {"_etcd-server-ssl._tcp.kvd.test": [
                    (member.name + ".test", member.peer_port) for member in self.members],
                "_etcd-client-ssl._tcp.kvd.test": [
                    ("127.0.0.1", member.client_port) for member in self.members]}


@unittest.skipUnless(names.is_isolated(), "no namespaces here, and port 53 is another's")
class Discovery(unittest.TestCase):
    def kvctl(self, cluster, *arguments):
        own = os.path.join(cluster.pki, "root")
        return subprocess.run(
            [KVCTL, "--cacert", os.path.join(cluster.pki, "ca.crt"), "--cert", own + ".crt",
             "--key", own + ".key", *arguments],
            capture_output=True, text=True, env=environment(), timeout=60, check=False)

    def test_members_and_clients_find_each_other_by_srv_records(self):
        with names.Names() as known, DiscoveredCluster("discovered") as cluster:
            known.hosts = cluster.hosts()
            cluster.start()
            eventually("the member logs why it waits",
                       lambda: "discovery-waits" in cluster.members[0].log_text())
            known.services = cluster.records()
            cluster.wait_ready()
            put = self.kvctl(cluster, "--discovery-srv", "kvd.test", "put", "key", "value")
            self.assertEqual((put.returncode, put.stderr), (0, ""))

            # After a restart, it knows its peers without DNS.
            last = cluster.members[2]
            last.kill()
            known.services = {}
            cluster.start(last)
            cluster.wait_ready(last)

    def test_a_client_reports_missing_records(self):
        with names.Names() as known, DiscoveredCluster("no-records") as cluster:
            known.services = {"_etcd-client._tcp.kvd.test": [("127.0.0.1", 1)]}
            for options, why in (
                    (("--discovery-srv", "other.test"),
                     "SRV records _etcd-client-ssl._tcp.other.test: no such records"),
                    (("--discovery-srv", "kvd.test", "--insecure-discovery=false"),
                     "_etcd-client-ssl._tcp.kvd.test: no such records"),
                    (("--discovery-srv", "kvd.test", "--discovery-srv-name", "blue"),
                     "_etcd-client-blue._tcp.kvd.test: no such records")):
                for command in (("get", "key"), ("member", "survivors")):
                    ended = self.kvctl(cluster, *options, *command)
                    self.assertEqual(ended.returncode, 2, ended.stderr)
                    self.assertIn(why, ended.stderr)


if __name__ == "__main__":
    names.run_isolated()
    report.main()
