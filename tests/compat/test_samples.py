#!/usr/bin/env tests/tools/python
"""This version opens the data directories of released versions, after a clean stop or a kill, and
returns the same responses. So it does after restoring their backups and archived logs, and after
loading their dump files. tests/compat/make-samples creates the samples."""

import os
import re
import subprocess
import tempfile
import time
import unittest

from tests.compat import content
from tests.compat.versions import (BEFORE_VERSION_6, BEFORE_VERSION_10, FIRST_RELEASE, FIXED_BUMP,
                                   RESTORES, SAMPLES, SampledCluster, describe, load_dump, sampled)
from tests.harness import report
from tests.harness.cluster import SERVER
from tests.harness.kvctl import KVCTL

STAGE = 1
NEEDS = ["servers"]

CLOSED_LEASE = "\n  closed True"


class Samples(unittest.TestCase):
    maxDiff = 2000

    def check(self, cluster, commit, name):
        member = cluster.start_and_wait().members[0]
        text = describe(commit, member.endpoint)
        with open(os.path.join(SAMPLES, commit, name + ".txt"), encoding="utf-8") as file:
            expected = file.read()
        if name == "restored-revision" and commit in BEFORE_VERSION_10:  # they closed no lease
            self.assertEqual(text.count(CLOSED_LEASE), 2)
            text = text.replace(CLOSED_LEASE, "").replace(" closed: true", "")
            expected = expected.replace(" granted: true", "")
        self.assertEqual(text.splitlines(), expected.splitlines())
        content.fill_on(member.endpoint, 1)

    def test_clients_get_the_same_responses(self):
        for commit in sampled():
            for name in ("clean", "killed"):
                path = os.path.join(SAMPLES, commit, name)
                with self.subTest(commit=commit, name=name), \
                        SampledCluster("samples-" + name, SERVER) as cluster:
                    cluster.unpack(path + ".tar.gz")
                    self.check(cluster, commit, name)

    def test_backups_and_archived_logs_are_restored(self):
        for commit in sampled() - {FIRST_RELEASE}:
            backups = self.enterContext(tempfile.TemporaryDirectory())
            subprocess.run(["tar", "-C", backups, "-xzf",
                            os.path.join(SAMPLES, commit, "backups.tar.gz")], check=True)
            for name, source, options in RESTORES:
                with self.subTest(commit=commit, name=name), \
                        SampledCluster("samples-" + name, SERVER) as cluster:
                    cluster.restore(KVCTL, os.path.join(backups, source), *options, *FIXED_BUMP)
                    self.check(cluster, commit, name)
            with self.subTest(commit=commit), SampledCluster("samples-advanced", SERVER) as cluster:
                began = time.time()
                cluster.restore(KVCTL, os.path.join(backups, "archive"))
                status = content.describe(cluster.start_and_wait().members[0].endpoint)
                revision = int(re.search(r"header revision: (\d+)", status)[1])
                self.assertGreater(revision, (began - 1735689600) * 150000)  # kv/lineage.c
                self.assertLess(revision, 10 ** 14)

    def test_dump_files_are_loaded(self):
        for commit in sampled() - set(BEFORE_VERSION_6):
            path = os.path.join(SAMPLES, commit, "dump")
            with self.subTest(commit=commit), SampledCluster("samples-dump", SERVER) as cluster, \
                    open(path + ".txt", encoding="utf-8") as expected:
                endpoint = cluster.start_and_wait().members[0].endpoint
                self.assertEqual(load_dump(KVCTL, path + ".json", endpoint), expected.read())


if __name__ == "__main__":
    report.main()
