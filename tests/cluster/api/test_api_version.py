#!/usr/bin/env tests/tools/python
"""--etcd-api-version changes every place where a member reports the etcd version."""

import json
import subprocess
import unittest

from tests.harness import report
from tests.harness.api import Api
from tests.harness.cluster import SERVER, Cluster, eventually, is_kvd

STAGE = 1
NEEDS = ["servers"]

MAINTENANCE = "etcdserverpb.Maintenance/"
CANCEL = 2


def run(name: str, *arguments: str, **variables: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([name, *arguments], executable=SERVER, env=variables, text=True,
                          capture_output=True, timeout=60, check=False)


@unittest.skipUnless(is_kvd(), "etcd has no such option")
class ApiVersion(unittest.TestCase):
    def check(self, options: dict[str, str], server: str, minor: str) -> None:
        storage = minor + ".0"
        with Cluster("api-version", size=1, options=options) as cluster:
            member = cluster.start_and_wait().members[0]
            api = Api(member.endpoint)
            self.addCleanup(api.close)

            status = api.call(MAINTENANCE + "Status")
            self.assertEqual((status.version, status.storageVersion), (server, storage))
            self.assertEqual(api.call(MAINTENANCE + "Downgrade", action=CANCEL).version, storage)
            snapshot = api.stream(MAINTENANCE + "Snapshot")
            self.assertEqual(snapshot.read(60).version, storage)
            snapshot.cancel()
            page = json.loads(member.page("/version"))
            self.assertEqual([page[name] for name in ("etcdserver", "etcdcluster", "storage")],
                             [server, storage, storage])
            for text in ('{server_version="%s"} 1' % server, '{cluster_version="%s"} 1' % minor):
                self.assertIn(text, member.page("/metrics"))
            for text in ('"etcd-version":"%s"' % server, '"cluster-version":"%s"' % minor):
                eventually("the log has " + text, lambda text=text: text in member.log_text())

    def test_the_default(self) -> None:
        self.check({}, "3.6.0", "3.6")

    def test_another_version(self) -> None:
        self.check({"--etcd-api-version": "3.10.2"}, "3.10.2", "3.10")

    def test_the_version_flag(self) -> None:
        for name in ("kvd", "etcd"):
            self.assertIn("etcd Version: 3.6.0\n", run(name, "--version").stdout)
            self.assertIn("etcd Version: 3.8.0\n",
                          run(name, "--version", KVD_ETCD_API_VERSION="3.8.0").stdout)

    def test_invalid_versions_are_rejected(self) -> None:
        for text in ("3", "3.8", "3.8.", "3.8.0.1", "v3.8.0", "4.0.0", "3.3.9", "3.08.0", "3.8.-1",
                     "3.8.0-rc.1", '3.8.0"', "3.8.12345678901234567890"):
            checked = run("kvd", "--check-config", "--etcd-api-version", text)
            self.assertEqual(checked.returncode, 2, text)
            self.assertIn("3.MINOR.PATCH", checked.stderr)


if __name__ == "__main__":
    report.main()
