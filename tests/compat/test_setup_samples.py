#!/usr/bin/env tests/tools/python
"""This version uses the files that kvd init, kvd join and kvctl login of released versions wrote.
setup_samples.py describes the samples."""

import os
import subprocess
import unittest

from tests.compat.rekey import NewKeys
from tests.compat.setup_samples import KEY, VALUE, SampledManagedCluster, unpack  # imports support
from tests.compat.versions import BEFORE_VERSION_8, SAMPLES, sampled
from tests.harness import report
from tests.harness.cluster import SERVER
from tests.harness.logins import shorten
from tests.harness.managed import files, run, tokens_in
from tests.harness.secure import read

STAGE = 1
NEEDS = ["servers"]


class SetupSamples(unittest.TestCase):
    def for_each_version(self, check, *arguments):
        for commit in sampled() - set(BEFORE_VERSION_8):
            with self.subTest(commit=commit), \
                    SampledManagedCluster("samples-setup", 2, SERVER) as cluster:
                check(cluster, os.path.join(SAMPLES, commit), *arguments)

    def start_new_member(self, cluster, samples):
        m1 = cluster.members[0]
        unpack(samples, "new", m1.dir)
        NewKeys(cluster.folder).install(m1.dir)
        before = files(m1.dir)
        self.assertIn("is already set up", m1.set_up("init").stdout)
        self.assertEqual(files(m1.dir), before)
        cluster.start(m1)
        cluster.wait_ready(m1)
        self.assertIn("true", m1.kvctl("auth", "status").stdout)
        m1.kvctl("put", KEY, VALUE)
        self.assertIn(m1.peer_url, m1.kvctl("member", "list").stdout)

    def test_a_member_that_was_only_set_up_creates_its_cluster(self):
        self.for_each_version(self.start_new_member)

    def recover(self, cluster, samples, from_survivor):
        m1, m2 = cluster.members
        keys = NewKeys(cluster.folder)
        for member in cluster.members:
            unpack(samples, member.name, member.dir)
            keys.install(member.dir)
            run([SERVER, "--check-config", "--config-file", member.config_file], member.environment)
        if from_survivor:
            os.mkdir(m1.data_dir, 0o700)
            subprocess.run(["tar", "-C", m1.data_dir, "--no-same-owner", "-xzf",
                            os.path.join(samples, "managed.tar.gz")], check=True)
        source = ["--from-survivor"] if from_survivor else ["--from", m1.backup_dir]

        # The names and addresses come from the old files.
        output = run([SERVER, "init", "--dir", m1.dir, *source], m1.environment).stdout
        self.assertIn("The CA is kept", output)
        cluster.start(m1)
        cluster.wait_ready(m1)
        self.assertRegex(m1.kvctl("cert", "list").stdout, r"app .*sample")
        run([SERVER, "join", tokens_in(output)[0], "--dir", m2.dir], m2.environment)
        cluster.start(m2)
        cluster.wait_ready(m2)
        self.check_login(cluster, samples, keys)

    def check_login(self, cluster, samples, keys):
        """The data lists a key that no longer exists, so another login lists the new one."""
        listed, user = cluster.login("app"), cluster.new_user()
        unpack(samples, "app", user.dir)
        keys.install(user.dir, read(listed.credentials()["key"]))
        self.assertEqual(user.kvctl("get", KEY, "--print-value-only").stdout.strip(), VALUE)
        self.assertIn("permission denied", user.kvctl("get", "other", check=False).stderr)
        expired = shorten(user, cluster.members[0])
        user.kvctl("cert", "renew")
        self.assertNotEqual(read(user.credentials()["cert"]), expired)
        user.kvctl("put", KEY, "later")

    def test_the_cluster_is_recovered_from_its_backups(self):
        self.for_each_version(self.recover, False)

    def test_the_cluster_is_recovered_from_a_survivor(self):
        self.for_each_version(self.recover, True)


if __name__ == "__main__":
    report.main()
