#!/usr/bin/env tests/tools/python
"""A managed member renews its own certificate, and lists its key after kvd init and a restore."""

import os
import shutil
import signal
import unittest
from typing import Any

from tests.harness import report
from tests.harness.cluster import eventually
from tests.harness.managed import BREAKABLE, ManagedCluster, run
from tests.harness.secure import read
from tests.harness.trust_dirs import (FILE_STEPS, SECONDS, arm, openssl, path_in, presented,
                                      public_key_id, stored)

STAGE = 2
NEEDS = ["servers"]

FAILING = "kvd_certificate_renewal_failing"
EXPIRY = "kvd_tls_certificate_expiry_seconds"


def expire(member: Any, *extensions: str) -> bytes:
    """Replaces member.crt, as if the member had been off for too long."""
    path = path_in(member, "member.crt")
    request = openssl("req", "-new", "-key", path_in(member, "member.key"), "-subj", "/CN=old",
                      *extensions)
    openssl("x509", "-req", "-CA", path_in(member, "ca.crt"), "-CAkey", path_in(member, "ca.key"),
            "-set_serial", "1", "-days", "365", "-copy_extensions", "copy", "-out", path + ".new",
            data=request, days=-400)
    os.rename(path + ".new", path)
    return stored(member)


def check_config(member: Any, *options: str) -> Any:
    return run([member.server, "--config-file", member.config_file, "--check-config", *options],
               member.environment, check=False)


def keys(member: Any) -> str:
    return str(member.kvctl("cert", "list").stdout)


class Renewal(unittest.TestCase):
    def test_a_member_without_a_quorum_renews_on_both_ports_and_keeps_its_key(self) -> None:
        with ManagedCluster("renewal-alone", 2, lifetime="15s") as cluster:
            cluster.start_and_wait()
            cluster.members[1].kill()
            member = cluster.members[0]
            first = stored(member)
            for port in (member.client_port, member.peer_port):
                eventually("a new certificate is in use",
                           lambda port=port: presented(member, port) != first, SECONDS, 0.2)
            self.assertEqual(public_key_id(stored(member)), public_key_id(first))
            self.assertNotRegex(member.log_text(), "certificate-expire|renewal-failed")

    def test_an_expired_certificate_is_renewed_at_startup_despite_kills(self) -> None:
        with ManagedCluster("renewal-startup", 1, server=BREAKABLE) as cluster:
            member = cluster.start_and_wait().members[0]
            member.client.put(b"kept", b"yes")
            member.kill()
            expired = expire(member)
            checked = check_config(member)
            self.assertEqual((checked.returncode, checked.stderr), (0, ""))
            self.assertIn("warning: ignoring cert-file",
                          check_config(member, "--cert-file", "other.crt").stderr)
            self.assertEqual(stored(member), expired)
            for point in FILE_STEPS:
                arm(member, point + "=crash")
                cluster.start(member)
                self.assertEqual(member.process.wait(SECONDS), -signal.SIGKILL)
            arm(member, "")
            cluster.start_and_wait()
            self.assertIn("yes", member.kvctl("get", "kept").stdout)

            for point in FILE_STEPS + ("trust-switch",):  # the same while it runs
                arm(member, point + "=crash")
                expire(member)
                member.process.send_signal(signal.SIGHUP)
                self.assertEqual(member.process.wait(SECONDS), -signal.SIGKILL)
                arm(member, "")
                cluster.start_and_wait()

    def test_a_failing_renewal_is_reported_until_it_works(self) -> None:
        with ManagedCluster("renewal-fails", 1, server=BREAKABLE) as cluster:
            member = cluster.start_and_wait().members[0]
            self.assertNotIn(EXPIRY, member.page("/metrics"))
            in_use = presented(member, member.client_port)
            arm(member, "trust-write=error:ENOSPC")
            expired = expire(member)
            member.process.send_signal(signal.SIGHUP)
            eventually("the failure is reported", lambda: member.metric(FAILING) == 1)
            self.assertRegex(member.page("/readyz?verbose"),
                             r"\[!\]certificate renewal fails: .*member.crt: No space left")
            self.assertIn(EXPIRY, member.page("/metrics"))
            self.assertRegex(member.kvctl("doctor", check=False).stdout,
                             "No space left.* renews its own certificate")
            eventually("it is logged", lambda: "certificate-renewal-failed" in member.log_text())
            self.assertIn("cannot store the CA's key",
                          member.kvctl("cert", "rotate-ca", check=False).stderr)

            arm(member, "seed=1")
            eventually("renewal works again", lambda: member.metric(FAILING) == 0)
            self.assertNotIn(presented(member, member.client_port), (in_use, expired))
            self.assertNotIn("[!]certificate", member.page("/readyz?verbose"))
            self.assertNotIn(EXPIRY, member.page("/metrics"))

    def test_a_missing_ca_key_is_fetched_or_named(self) -> None:
        with ManagedCluster("renewal-key", 2) as cluster:
            first, second = cluster.start_and_wait().members
            key = read(path_in(first, "ca.key"))
            second.kill()
            expire(second, "-addext", "subjectAltName=IP:127.0.0.1")
            os.unlink(path_in(second, "ca.key"))
            cluster.start(second)
            eventually("the key is back", lambda: read(path_in(second, "ca.key")) == key)
            cluster.wait_ready(second)

            second.kill()
            os.unlink(path_in(second, "member.crt"))
            os.unlink(path_in(second, "ca.key"))
            self.assertIn("lacks the CA's private key", check_config(second).stderr)
            cluster.start(second)
            self.assertEqual(second.process.wait(SECONDS), 1)
            self.assertIn("lacks the CA's private key", second.log_text())


class Founding(unittest.TestCase):
    def test_the_first_start_survives_kills(self) -> None:
        with ManagedCluster("founding-kills", 2, server=BREAKABLE) as cluster:
            first = cluster.members[0]
            cluster.init()
            for point in ("trust-propose",) + FILE_STEPS:
                arm(first, point + "=crash")
                cluster.start(first)
                self.assertEqual(first.process.wait(SECONDS), -signal.SIGKILL)
            self.assertNotIn("ready to serve", first.log_text())
            arm(first, "")
            cluster.start_and_wait()  # the token of kvd init works

    def restore(self, cluster: ManagedCluster, backup: str) -> None:
        for member in cluster.members:
            member.kill()
            shutil.rmtree(member.data_dir)
            member.kvctl("snapshot", "restore", backup, "--data-dir", member.data_dir, "--name",
                         member.name, "--initial-advertise-peer-urls", member.peer_url,
                         "--initial-cluster", cluster.initial_cluster())

    def test_a_restore_does_not_revive_the_tokens_of_kvd_init(self) -> None:
        with ManagedCluster("founding-once", 1) as cluster:
            member = cluster.members[0]
            cluster.init()
            founding = read(path_in(member, "trust"))
            cluster.start_and_wait()
            backup = os.path.join(cluster.folder, "backup.db")
            member.kvctl("snapshot", "save", backup)
            self.restore(cluster, backup)
            with open(path_in(member, "trust"), "wb") as file:
                file.write(founding)
            cluster.start_and_wait()
            refused = cluster.enroll(cluster.new_member(), cluster.tokens[0], check=False)
            self.assertIn("does not know this token", refused.stderr)

    def test_bootstrap_accepts_an_expired_certificate_but_no_cluster_that_has_served(self) -> None:
        with ManagedCluster("founding-lost", 1) as cluster:
            member = cluster.members[0]
            bootstrap = [member.server, "bootstrap", "--config-file", member.config_file]
            cluster.init()
            shutil.rmtree(member.data_dir)
            expire(member)
            run(bootstrap, member.environment)
            cluster.start_and_wait()
            member.kill()
            shutil.rmtree(member.data_dir)
            self.assertIn("belongs to an existing cluster",
                          run(bootstrap, member.environment, check=False).stderr)

    def test_the_restore_runbook_lists_the_keys_of_the_newest_trust_file(self) -> None:
        with ManagedCluster("founding-restore", 2) as cluster:
            first, second = cluster.start_and_wait().members
            outdated = read(path_in(first, "trust"))
            third = cluster.add()
            first.client.put(b"kept", b"yes")
            backup = os.path.join(cluster.folder, "backup.db")
            first.kvctl("snapshot", "save", backup)
            eventually("all know the third", lambda: read(path_in(second, "trust")).count(
                third.peer_url.encode()))
            self.restore(cluster, backup)
            with open(path_in(first, "trust"), "wb") as file:
                file.write(outdated)
            cluster.start(first, second)
            cluster.wait_ready(first, second)
            cluster.start_and_wait()
            for member in cluster.members:
                self.assertIn("yes", member.kvctl("get", "kept").stdout)
                self.assertIn(member.name, keys(first))
            cluster.add()


if __name__ == "__main__":
    report.main()
