#!/usr/bin/env tests/tools/python
"""PostgreSQL under Patroni, with three kvd members in place of etcd. The primary is switched over
and killed, and kvd's leader is killed, while a client writes.

Replication is synchronous, so no acknowledged row may be lost. The nodes' logs are beside the
members' logs.
"""

import glob
import json
import os
import shutil
import time
import unittest

from tests.harness import report
from tests.harness.cluster import Cluster, eventually
from tests.harness.secure import SecureCluster
from tests.interop import patroni_nodes

STAGE = 2
NEEDS = ["servers"]

SECONDS = 90  # for a new primary or replica; a dead node's lease must expire first

fetches = unittest.skipUnless(os.environ.get("LONG"), "for make interop: fetches PostgreSQL")


def hosts(store):
    return {"hosts": [member.endpoint for member in store.members]}


@fetches
class Patroni(unittest.TestCase):
    @classmethod
    def open_store(cls):
        """The members, and the section for them in Patroni's configuration."""
        store = Cluster("patroni")
        cls.addClassCleanup(store.close)
        return store.start_and_wait(), hosts(store)

    @classmethod
    def setUpClass(cls):
        programs = patroni_nodes.Programs(patroni_nodes.unpack())
        cls.store, section = cls.open_store()
        cls.nodes = []
        for name in ("pg1", "pg2"):
            node = patroni_nodes.Node(name, cls.store.folder, programs, section)
            cls.addClassCleanup(node.close)
            cls.nodes.append(node)
            node.start()
        cls.pair()
        cls.writer = patroni_nodes.Writer(cls.nodes)
        cls.addClassCleanup(cls.writer.close)

    @classmethod
    def roles(cls):
        """The running nodes by role, as patronictl reports them."""
        listed = json.loads(cls.nodes[0].patronictl("list", "-f", "json"))
        nodes = {node.name: node for node in cls.nodes}
        running = [row for row in listed if row["State"] in ("running", "streaming")]
        return {row["Role"]: nodes[row["Member"]] for row in running}

    @classmethod
    def pair(cls):
        """The primary and its synchronous replica, if both exist."""
        def both():
            roles = cls.roles()
            return roles["Leader"], roles["Sync Standby"]

        return eventually("there are a primary and a replica", both, SECONDS)

    def store_leader(self):
        return self.store.leader()

    def restart_member(self, member):
        if not member.running():
            self.store.start(member)
            self.store.wait_ready(member)

    def test_the_replica_streams(self):
        primary, replica = self.pair()
        rows = patroni_nodes.query(
            [primary], "select application_name, state, sync_state from pg_stat_replication")
        self.assertEqual(rows, [replica.name + "|streaming|sync"])

    def test_a_switchover(self):
        primary, replica = self.pair()
        told = primary.patronictl("switchover", patroni_nodes.SCOPE, "--leader", primary.name,
                                  "--candidate", replica.name, "--force")
        self.assertIn('Successfully switched over to "%s"' % replica.name, told)
        self.writer.wait_acknowledged()
        self.assertEqual(self.pair(), (replica, primary))
        self.assertEqual(self.writer.lost(), set())

    def test_the_leader_of_the_store_dies(self):
        """For longer than the primary may go without renewing its lease."""
        self.pair()
        dead = self.store_leader()
        dead.kill()
        self.addCleanup(self.restart_member, dead)
        until = time.monotonic() + patroni_nodes.LEASE_SECONDS + 5
        while time.monotonic() < until:
            self.writer.wait_acknowledged()
        self.pair()
        self.assertEqual(self.writer.lost(), set())

    def test_the_primary_and_the_leader_of_the_store_die(self):
        primary, replica = self.pair()
        dead = self.store_leader()
        primary.kill()
        dead.kill()
        self.addCleanup(self.restart_member, dead)
        self.writer.wait_acknowledged(SECONDS)
        self.assertIs(self.roles()["Leader"], replica)
        self.assertEqual(self.writer.lost(), set())
        primary.start()
        self.assertEqual(self.pair(), (replica, primary))
        self.assertEqual(self.writer.lost(), set())


class WithTlsAndUsers(Patroni):
    """The same tests for a user who may use only Patroni's keys. Patroni before 4.1.2 lists the
    members without an auth token, unless it treats the hosts as proxies."""

    @classmethod
    def open_store(cls):
        store = SecureCluster("patroni-tls", options={"--client-cert-auth": None})
        cls.addClassCleanup(store.close)
        store.start_and_wait()
        for words in ("user add root:secret", "user grant-role root root", "role add patroni",
                      "role grant-permission patroni readwrite /service/ --prefix=true",
                      "user add patroni:secret", "user grant-role patroni patroni", "auth enable"):
            store.etcdctl(*words.split())
        files = os.path.join(store.folder, "for-patroni")  # and for the user that it runs as
        shutil.copytree(store.pki, files)
        for path in [files] + glob.glob(files + "/*"):
            os.chmod(path, 0o755)
        return store, dict(hosts(store), username="patroni", password="secret", use_proxies=True,
                           protocol="https", cacert=files + "/ca.crt", cert=files + "/root.crt",
                           key=files + "/root.key")

    def store_leader(self):
        """Never the first host: when Patroni treats the hosts as proxies, neither it nor patronictl
        works without that one."""
        first, second, _ = self.store.members

        def another():
            leader = self.store.leader()
            if leader is first:
                self.store.etcdctl("move-leader", "%x" % second.client.status().header.member_id)
            return leader is not first and leader

        return eventually("another member leads", another)


if __name__ == "__main__":
    report.main()
