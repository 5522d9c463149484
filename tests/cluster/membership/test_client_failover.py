#!/usr/bin/env tests/tools/python
"""libkvd leaves a member that cannot serve, and never moves to an unrelated cluster.

Locks have a long TTL wherever a renewal must not be what detects the fault.
"""

import os
import shutil
import time
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Callable, Dict, Optional

from tests.harness import kvctl, libkvd, report
from tests.harness.app_cluster import AppCluster, login_files
from tests.harness.client import etcdrpc
from tests.harness.cluster import SERVER, Cluster, Member, eventually, reference_etcd
from tests.harness.relay import Relay, RelayedAppCluster, RelayedManagedMember

STAGE = 2
NEEDS = ["servers"]

SECONDS = 30  # for a reaction that takes a few seconds on an idle machine
ODD = "%s: the address now belongs to another cluster"


class Base(unittest.TestCase):
    """Clients connect with the login of the newest cluster's application."""

    def cluster(self, size: int, options: Optional[Dict[str, Any]] = None, kind: Any = AppCluster,
                name: str = "", server: str = SERVER) -> Any:
        cluster = kind(self.id().split(".")[-1][:60] + name, size, options, server)
        self.addCleanup(cluster.close)
        self.login = login_files(cluster.start_and_wait())
        return cluster

    def client(self, *endpoints: str, **options: Any) -> libkvd.Client:
        client = libkvd.Client(endpoints, **self.login, **options)
        self.threads = ThreadPoolExecutor(256)
        for cleanup in (client.close, self.threads.shutdown, client.cancel):
            self.addCleanup(cleanup)
        return client

    def start(self, function: Callable[..., Any], *arguments: Any) -> "Future[Any]":
        """Runs until the newest client is closed."""
        return self.threads.submit(function, *arguments)

    def await_discovery(self, client: libkvd.Client) -> None:
        """The client reads the timelines before the member list."""
        eventually("the client knows the members", lambda: client.traced("listed the members"))

    def await_queue(self, member: Member, name: bytes, length: int) -> None:
        eventually("%d are queued" % length,
                   lambda: member.client.prefix(name + b"/").count == length, pause=0.1)


class UselessMembers(Base):
    def hand_over(self, fault: Callable[[RelayedManagedMember], None]) -> None:
        cluster = self.cluster(3, kind=RelayedAppCluster)
        leader, victim = cluster.leader(), cluster.followers()[0]
        held = self.client(leader.endpoint).lock("job", 600)
        client = self.client(victim.endpoint)
        waiting = self.start(client.lock, "job", 600)
        self.await_queue(leader, b"job", 2)
        self.await_discovery(client)

        fault(victim)
        held.release()

        waiting.result(SECONDS).release()

    def test_a_waiter_leaves_an_isolated_member_for_a_discovered_one(self) -> None:
        self.hand_over(RelayedManagedMember.isolate)

    def test_a_waiter_leaves_a_paused_member_for_a_discovered_one(self) -> None:
        self.hand_over(RelayedManagedMember.pause)

    def test_a_failover_does_not_restart_a_limited_wait(self) -> None:
        cluster = self.cluster(3)
        leader, victim = cluster.leader(), cluster.followers()[0]
        self.client(leader.endpoint).lock("job", 600)
        waiting = self.start(kvctl.run, [victim, leader], "lock", "--wait", "8s", "job", "--",
                             "true")
        self.await_queue(leader, b"job", 2)
        time.sleep(4)  # longer than the client waits for an answer after the limit

        victim.kill()

        done = waiting.result(SECONDS)
        self.assertEqual(done.returncode, 121, done.stderr)

    def test_an_isolated_member_serves_serializable_reads_only(self) -> None:
        cluster = self.cluster(3, kind=RelayedAppCluster)
        leader, victim = cluster.leader(), cluster.followers()[0]
        lease = kvctl.must([leader], "lease", "grant", "600").split()[1]
        victim.isolate()

        kvctl.must([victim, leader], "lease", "keep-alive", "--once", lease)
        client = self.client(victim.endpoint, timeout_ms=2000)
        for _ in range(2):  # the second time, a new connection has to be checked
            client.get("key", serializable=True)
            self.assertRaisesRegex(libkvd.Failed, "no leader", client.get, "key")

    def test_calls_outlast_an_election(self) -> None:
        cluster = self.cluster(3)
        leader = cluster.leader()
        client = self.client(leader.endpoint, *(one.endpoint for one in cluster.followers()))
        client.put("key")
        leader.pause()
        client.get("key")
        client.put("key")

    def test_a_holder_passes_over_a_learner(self) -> None:
        """Manual setup: kvd join adds no permanent learner."""
        cluster = self.cluster(1, kind=Cluster)
        voter, learner = cluster.members[0], cluster.new_member()
        kvctl.must([voter], "--command-timeout", "60s", "member", "add", learner.name, "--learner",
                   "--peer-urls", learner.peer_url)
        cluster.join(learner)
        eventually("the learner serves", lambda: learner.client.range(b"k", serializable=True))
        client = self.client(voter.endpoint, learner.endpoint)
        lock = client.lock("job", 600)

        voter.kill()
        eventually("the learner is tried", lambda: client.traced("not supported for learner"))
        cluster.start(voter)

        client.put("key")
        self.assertTrue(lock.is_held())
        lock.release()


class CrowdedConnections(Base):
    def test_a_lock_is_kept_and_released_beside_more_waiters_than_streams(self) -> None:
        member = self.cluster(1, {"--max-concurrent-streams": "8"}).members[0]
        busy = self.client(member.endpoint).lock("busy", 600)
        self.addCleanup(busy.release)
        client = self.client(member.endpoint)
        lock = client.lock("kept", 6)

        waiters = [self.start(client.lock, "busy", 600) for _ in range(80)]
        self.await_queue(member, b"busy", 81)
        time.sleep(6)

        self.assertEqual([one.exception() for one in waiters if one.done()], [])
        self.assertEqual(client.traced("closed the connection"), 0)
        self.assertTrue(lock.is_held())
        lock.release()

    def test_a_release_does_not_wait_behind_an_upload(self) -> None:
        member = self.cluster(1).members[0]
        relay = Relay(member.client_port)
        self.addCleanup(relay.close)
        relay.upload_limit = 100000
        client = self.client("127.0.0.1:%d" % relay.port)
        lock = client.lock("job", 600)
        self.start(client.put, "large", "x" * 1000000)
        self.assertTrue(relay.stalled.wait(SECONDS))

        lock.release()

        self.assertEqual(client.traced("Release: the server did not answer"), 0)


class Authentication(Base):
    def test_a_certificate_writes_while_roles_change(self) -> None:
        member = self.cluster(1).members[0]

        def change_roles() -> None:
            for _ in range(10):
                member.kvctl("role", "add", "other")
                member.kvctl("role", "delete", "other")

        client = self.client(member.client_url)
        changing = self.start(change_roles)
        while not changing.done():
            client.put("key")

        changing.result()
        self.assertEqual(client.traced("auth store is old"), 0)

    def test_a_token_is_replaced_on_the_same_connection(self) -> None:
        """Manual setup: passwords are the subject."""
        members = self.cluster(1, {"--bcrypt-cost": "4", "--auth-token-ttl": "1"}, Cluster).members
        client = self.client(members[0].endpoint, user="root", password="root")
        client.put("key")
        for words in ("user add root:root", "user grant-role root root", "auth enable"):
            kvctl.must(members, *words.split())

        client.put("key")
        eventually("the token expires",
                   lambda: client.put("key") or client.traced("invalid auth token"), pause=3)

        self.assertEqual(client.traced(": connected"), 1)

    def test_an_idle_client_learns_the_members_after_its_token_has_ended(self) -> None:
        """Manual setup: passwords are the subject."""
        members = self.cluster(3, {"--bcrypt-cost": "4"}, Cluster).members
        for words in ("user add root:root", "user grant-role root root", "auth enable"):
            kvctl.must(members, *words.split())
        admin = members[0].client

        def end_a_token_before_the_discovery() -> Optional[libkvd.Client]:
            """The discovery follows a second after the connection."""
            admin.sign_in("root", "root")
            new = self.client(members[0].endpoint, user="root", password="root")
            new.put("key")
            admin.call("Auth/UserChangePassword",
                       etcdrpc.AuthUserChangePasswordRequest(name="root", password="root"))
            return None if new.traced("listed the members") else new

        client = eventually("a token ends first", end_a_token_before_the_discovery)

        eventually("the members are listed", lambda: client.traced("listed the members"), SECONDS)
        members[0].kill()
        client.get("key")


class Restores(Base):
    def test_a_client_and_its_lock_follow_a_restore(self) -> None:
        cluster = self.cluster(1)
        member, backup = cluster.members[0], os.path.join(cluster.folder, "backup")
        client = self.client(member.endpoint)
        lock = client.lock("job", 600)
        self.await_discovery(client)
        member.kvctl("snapshot", "save", backup)
        client.put("lost")

        cluster.restore(backup)

        client.put("key")
        self.assertEqual(client.traced("history was replaced"), 1)
        lock.release()
        self.assertEqual([kv.key for kv in member.client.everything().kvs], [b"key"])


class OtherClusters(Base):
    """Manual setup: another managed cluster would fail the TLS handshake before these checks."""

    def replace(self, cluster: Cluster, backup: Optional[str] = None) -> None:
        """Starts a cluster at the same address: restored, or else empty."""
        member = cluster.members[0]
        member.kill()
        shutil.rmtree(member.data_dir)
        if backup is not None:
            kvctl.must([member], "snapshot", "restore", backup, "--data-dir", member.data_dir,
                       "--name", member.name, "--initial-cluster", cluster.initial_cluster(),
                       "--initial-advertise-peer-urls", member.peer_url,
                       "--initial-cluster-token", cluster.token)
        cluster.start_and_wait()

    def stay_with_the_first(self, server: str) -> None:
        own, other = (self.cluster(1, None, Cluster, name, server) for name in ("-own", "-other"))
        first, odd = own.members[0], other.members[0]
        client = self.client(first.endpoint, odd.endpoint)
        client.put("key")

        first.kill()
        self.assertRaisesRegex(libkvd.Failed, ODD % odd.endpoint, client.get, "key")
        self.assertRaisesRegex(libkvd.Failed, ODD % odd.endpoint, client.put, "key")
        own.start_and_wait()
        client.put("key")

        self.assertEqual(odd.client.range(b"key").count, 0)
        self.assertEqual(client.traced("history was replaced"), 0)

    def test_an_unrelated_endpoint_gets_no_write(self) -> None:
        self.stay_with_the_first(SERVER)

    def test_an_unrelated_etcd_gets_no_write(self) -> None:
        self.stay_with_the_first(reference_etcd())

    def test_etcd_is_followed_when_it_is_replaced_in_place(self) -> None:
        cluster = self.cluster(1, kind=Cluster, server=reference_etcd())
        client = self.client(cluster.members[0].endpoint)
        client.put("key")
        cluster.token = "restored"
        self.replace(cluster)

        client.put("key")

        self.assertEqual(client.traced("history was replaced"), 1)

    def test_restores_are_followed_and_a_rebuild_with_the_same_id_is_not(self) -> None:
        cluster = self.cluster(1, kind=Cluster)
        member, backup = cluster.members[0], os.path.join(cluster.folder, "backup")
        client = self.client(member.endpoint)
        client.put("key")
        self.await_discovery(client)
        kvctl.must([member], "snapshot", "save", backup)

        for n_restores, token in enumerate((cluster.token, "new"), 1):
            cluster.token = token  # it determines the cluster ID
            client.put("lost")
            self.replace(cluster, backup)
            client.put("key")
            self.assertEqual(client.traced("history was replaced"), n_restores)
        self.replace(cluster)

        self.assertRaisesRegex(libkvd.Failed, ODD % member.endpoint, client.put, "key")
        self.assertEqual(member.client.range(b"key").count, 0)


if __name__ == "__main__":
    report.main()
