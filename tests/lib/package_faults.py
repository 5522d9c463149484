"""Failover of the Go and Python packages when a member is reachable but useless.

A test class inherits from Faults and sets `command` to its driver (drivers.py). Locks have a long
TTL wherever a renewal must not be what detects the fault.
"""

import os
import shutil
import time

from tests.harness import kvctl, secure
from tests.harness.app_cluster import AppCluster, login_files
from tests.harness.cluster import Cluster, eventually, reference_etcd
from tests.harness.logins import key_id
from tests.lib import packages
from tests.lib.drivers import Driver, Failed

ROOT_USER = ("--user", "root:root")
SECONDS = 40  # for a reaction that takes about 5 seconds on an idle machine


class Faults:
    command = None
    login = {}  # for the newest cluster

    def cluster(self, name, size=3, options=None, kind=AppCluster):
        cluster = kind("packages-" + name, size, options)
        self.addCleanup(cluster.close)
        cluster.start_and_wait()
        self.login = login_files(cluster)
        if kind is Cluster:
            packages.await_request_ids(cluster.members)
        return cluster

    def driver(self, *members, **options):
        driver = Driver(self.command, [member.endpoint for member in members], **self.login,
                        **options)
        self.addCleanup(driver.close)
        return driver

    def await_queue(self, member, name, length, *options):
        """Returns the keys of the holders and waiters."""
        def keys():
            found = kvctl.must([member], *options, "get", name + "/", "--prefix", "--keys-only")
            return len(found.split()) == length and [found.split()]

        return eventually("%d in the queue of %s" % (length, name), keys, SECONDS, 0.1)[0]

    def force_release(self, member, name, token, *options):
        kvctl.must([member], *options, "lock", "release", name, "--token", str(token),
                   "--reason", "test", "--yes", "--command-timeout", "60s")

    def test_clients_leave_a_paused_member_for_a_discovered_one_with_expired_tokens(self):
        """Manual setup: passwords are the subject."""
        cluster = self.cluster("paused", 3, {"--bcrypt-cost": "4", "--auth-token-ttl": "1"},
                               Cluster)
        leader, paused = cluster.leader(), cluster.followers()[0]
        for words in ("user add root:root", "user grant-role root root", "auth enable"):
            kvctl.must(cluster.members, *words.split())
        holder = self.driver(leader, user="root")
        waiter, quitter, forced, writer = (self.driver(paused, user="root") for _ in range(4))
        holder("lock", "passed", lock="a", ttl=600)
        holder("lock", "kept", lock="b", ttl=600)
        token = forced("lock", "forced", lock="a", ttl=600)
        writer("put", "key", value="before")
        waiter.send("lock", "passed", lock="a", ttl=600)
        self.await_queue(leader, "passed", 2, *ROOT_USER)
        quitter.send("lock", "kept", lock="a", ttl=600, wait=8, timeout=3)
        self.await_queue(leader, "kept", 2, *ROOT_USER)
        paused.pause()

        holder("unlock", lock="a")
        self.force_release(leader, "forced", token, *ROOT_USER)
        revision = holder("put", "key", value="compacted")
        kvctl.must([leader], *ROOT_USER, "compaction", str(revision))
        writer("put", "key", value="after", timeout=SECONDS)
        self.assertTrue(forced("lost", lock="a", timeout=SECONDS))
        self.await_queue(leader, "kept", 1, *ROOT_USER)
        self.assertRaisesRegex(Failed, "^(busy|timeout)", quitter.receive)
        waiter.receive()

        paused.resume()
        for _ in range(2):  # after whatever the member proposes for the abandoned call
            kvctl.must([paused], *ROOT_USER, "--command-timeout", "60s", "put", "resumed", "yes")
        waiter("put", "key", value="held", lock="a")
        waiter("unlock", lock="a")
        holder("unlock", lock="b")

    def test_a_holder_survives_a_compaction_and_a_learner_among_its_endpoints(self):
        """Manual setup: kvd join adds no permanent learner."""
        cluster = self.cluster("learner", 1, kind=Cluster)
        voter, learner = cluster.members[0], cluster.new_member()
        kvctl.must([voter], "--command-timeout", "60s", "member", "add", learner.name, "--learner",
                   "--peer-urls", learner.peer_url)
        cluster.join(learner)
        eventually("the learner serves", lambda: learner.client.range(b"k", serializable=True))
        driver = self.driver(learner, voter)
        token = driver("lock", "held", lock="a", ttl=600)
        driver("put", "key", value="1", lock="a")
        revision = driver("put", "key", value="2", lock="a")
        kvctl.must([voter], "compaction", str(revision))
        voter.kill()  # the holder watches again from a compacted revision
        cluster.start(voter)

        driver("put", "key", value="3", lock="a")
        self.assertFalse(driver("lost", lock="a", timeout=2))
        self.force_release(voter, "held", token)
        self.assertTrue(driver("lost", lock="a", timeout=SECONDS))

    def test_more_waiters_than_streams_delay_no_other_call(self):
        member = self.cluster("crowd", 1, {"--max-concurrent-streams": "16"}).members[0]
        driver = self.driver(member)
        driver("lock", "busy", lock="a", ttl=6)
        driver("crowd", "busy", count=100, ttl=600)
        self.await_queue(member, "busy", 101)

        token = driver("lock", "free", lock="b", ttl=600)
        driver("put", "key", value="v", lock="b")
        self.force_release(member, "free", token)
        self.assertTrue(driver("lost", lock="b", timeout=SECONDS))
        self.assertFalse(driver("lost", lock="a", timeout=6))
        driver("unlock", lock="a")
        self.await_queue(member, "busy", 0)

    def test_a_client_follows_a_restore_but_no_unrelated_cluster(self):
        """Manual setup: only there can an unrelated cluster have the same ID and accept the
        client."""
        cluster = self.cluster("own", 1, kind=Cluster)
        other = self.cluster("other", 1, kind=Cluster).members[0]
        member, backup = cluster.members[0], os.path.join(cluster.folder, "backup")
        driver = self.driver(member, other)
        driver("put", "key", value="own")
        kvctl.must([member], "snapshot", "save", backup)
        first_id = member.client.status().header.cluster_id

        def replace(token, prepare=lambda: None):
            member.kill()
            shutil.rmtree(member.data_dir)
            cluster.token = token
            prepare()
            cluster.start_and_wait()
            packages.await_request_ids([member])

        for token in ("unrelated", cluster.token):  # the second has the ID of the first cluster
            replace(token)
            for op in ("get", "put"):
                with self.assertRaisesRegex(Failed, "^timeout"):
                    driver(op, "key", timeout=1.5)
            self.assertEqual((member.client.get(b"key"), other.client.get(b"key")), (None, None))
        self.assertEqual(member.client.status().header.cluster_id, first_id)

        replace("restored", lambda: kvctl.must(
            [member], "snapshot", "restore", backup, "--name", member.name, "--data-dir",
            member.data_dir, "--initial-cluster", cluster.initial_cluster(),
            "--initial-advertise-peer-urls", member.peer_url, "--initial-cluster-token",
            "restored"))
        self.assertNotEqual(member.client.status().header.cluster_id, first_id)
        self.assertEqual(driver("get", "key"), "own")
        driver("lock", "after", lock="a")
        driver("put", "key", value="restored", lock="a")
        self.assertEqual(member.client.get(b"key").value, b"restored")

    def test_a_client_returns_from_a_test_copy_but_not_from_a_recovery(self):
        """Manual setup: a member's address changes with its options."""
        old, new = self.cluster("old", 1, kind=Cluster), Cluster("packages-new", 1)
        self.addCleanup(new.close)
        original, other = old.members[0], new.members[0]
        driver = self.driver(original, other)
        driver("put", "key", value="original")

        def visit_and_leave(*options):
            original.kill()
            shutil.rmtree(other.data_dir, ignore_errors=True)
            shutil.copytree(original.data_dir, other.data_dir)
            other.start({**new.options_of(other), "--force-new-cluster": None,
                         **dict.fromkeys(options)})
            self.assertEqual(other.process.wait(SECONDS), 0, other.log_tail())
            new.start_and_wait()
            # A write on the broken connection would be in doubt.
            self.assertEqual(driver("get", "key"), "original")
            driver("put", "key", value="other")
            other.kill()
            old.start_and_wait()

        visit_and_leave("--ignore-live-quorum")
        self.assertEqual(driver("get", "key"), "original")

        visit_and_leave()
        with self.assertRaisesRegex(Failed, "^timeout.*replaced.*deliberately"):
            driver("get", "key", timeout=3)
        self.assertEqual(self.driver(original)("get", "key"), "original")
        new.start_and_wait()
        self.assertEqual(driver("get", "key"), "other")

    def test_without_timelines_only_the_last_endpoint_may_change_its_cluster(self):
        own, other = (Cluster("packages-etcd-" + name, 1, server=reference_etcd())
                      for name in ("own", "other"))
        for cluster in (own, other):
            self.addCleanup(cluster.close)
            cluster.start()
        member = own.members[0]
        own.wait_ready()
        other.wait_ready()
        driver = self.driver(member, other.members[0])
        driver("put", "key", value="own")
        member.kill()
        with self.assertRaisesRegex(Failed, "^timeout"):
            driver("get", "key", timeout=1.5)

        shutil.rmtree(member.data_dir)
        own.token = "restored"
        own.start_and_wait()
        member.client.put(b"key", b"restored")
        self.assertEqual(driver("get", "key"), "restored")

    def test_a_renewed_certificate_is_used_for_the_next_connection(self):
        """Manual setup: an external CA is the subject."""
        cluster = self.cluster("renewal", 1, kind=secure.SecureCluster)
        member, own = cluster.members[0], os.path.join(cluster.folder, "client")
        shutil.copytree(cluster.pki, own)
        driver = self.driver(member, **packages.root_files(own))
        token = driver("lock", "held", lock="a", ttl=600)

        renewed = os.path.join(cluster.folder, "renewed")  # by a CA that replaces the first one
        secure.cert("init", renewed, "--members", member.name)
        for name in ("root.crt", "root.key"):
            shutil.copy(os.path.join(renewed, name), own)
        member.kill()
        member.start(dict(member.options_used,
                          **{"--trusted-ca-file": os.path.join(renewed, "ca.crt")}))
        self.assertGreater(driver("put", "key", value="v", lock="a", timeout=SECONDS), token)
        driver("unlock", lock="a")

    def test_a_replaced_key_interrupts_nothing_and_a_revoked_one_is_final(self):
        cluster = self.cluster("new-key", 1)
        member = cluster.members[0]
        holder, waiter, watcher = (self.driver(member) for _ in range(3))
        watcher("watch", "key", revision=1)
        watcher.send("events", count=1)
        holder("lock", "held", lock="a", ttl=600)
        waiter.send("lock", "held", lock="a", ttl=600)
        self.await_queue(member, "held", 2)
        old = key_id(cluster.app)
        cluster.app.kvctl("login", cluster.invite("--user", "app"))
        cluster.kvctl("cert", "revoke", old)
        holder("put", "key", value="v", lock="a", timeout=SECONDS)
        self.assertEqual(watcher.receive()[0][1:3], ["key", "v"])
        holder("unlock", lock="a")
        waiter.receive()

        cluster.kvctl("cert", "revoke", key_id(cluster.app))
        with self.assertRaisesRegex(Failed, "^rejected: .*key is revoked"):
            waiter("get", "key", timeout=SECONDS)

    def test_no_handshake_fails_after_a_rotation_or_while_the_files_are_replaced(self):
        """Manual setup: an external CA is the subject."""
        cluster = self.cluster("rotation", 1, kind=secure.SecureCluster)
        member, own = cluster.members[0], os.path.join(cluster.folder, "client")
        old = shutil.copytree(cluster.pki, os.path.join(cluster.folder, "old"))
        shutil.copytree(cluster.pki, own)
        driver = self.driver(member, **packages.root_files(own))
        driver("put", "key", value="v")

        def reconnect():
            member.kill()
            member.start(member.options_used)
            eventually("the member is ready", lambda: "[-]" not in member.page("/readyz?verbose"))
            time.sleep(0.2)  # Python checks the files of an idle connection at most every 0.1 s
            self.assertEqual(driver("get", "key", timeout=SECONDS), "v")

        member.kill()
        shutil.rmtree(cluster.pki)
        secure.cert("init", cluster.pki, "--members", member.name)
        member.take_certificate(member.name)
        shutil.copytree(cluster.pki, own, dirs_exist_ok=True)
        reconnect()
        old_ca, new_ca = (secure.read(folder + "/ca.crt") for folder in (old, own))
        for name, content in (("ca.crt", b""), ("ca.crt", old_ca + new_ca[:200]),
                              ("root.key", secure.read(old + "/root.key")), ("root.crt", None)):
            os.unlink(os.path.join(own, name))
            if content is not None:
                with open(os.path.join(own, name), "wb") as file:
                    file.write(content)
            reconnect()
            shutil.copy(os.path.join(cluster.pki, name), own)
        self.assertNotRegex(member.log_text(), "tls-failed.*(certificate|unknown ca|decrypt)")
