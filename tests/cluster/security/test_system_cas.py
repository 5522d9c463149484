#!/usr/bin/env tests/tools/python
"""Programs with Debian's OpenSSL find the system's CAs in the layouts of other distributions."""

import os
import pathlib
import subprocess
import unittest

from tests.harness import names, report, traces
from tests.harness.cluster import environment
from tests.harness.managed import run
from tests.harness.secure import KVCTL, SecureCluster, grpc, read

STAGE = 2
NEEDS = ["servers"]

DEBIAN = "/usr/lib/ssl/cert.pem"
RED_HAT = "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
OTHERS = ("/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
          "/etc/ssl/certs/ca-certificates.crt")


@unittest.skipUnless(names.is_isolated(), "needs root, for a mount namespace")
class SystemCas(unittest.TestCase):
    def setUp(self):
        for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
            os.environ.pop(name, None)
        for directory in ("/etc", "/usr/lib/ssl"):
            subprocess.run(["mount", "-t", "tmpfs", "none", directory], check=True)
            self.addCleanup(subprocess.run, ["umount", directory], check=True)
        self.cluster = self.enterContext(SecureCluster("system-cas", size=1))
        self.member, self.pki = self.cluster.members[0], self.cluster.pki

    def install_ca(self, name):
        path = pathlib.Path(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(read(self.pki + "/ca.crt"))
        return path

    def is_trusted(self, **variables):
        result = run([KVCTL, "get", "key", "--endpoints", self.member.client_url,
                      "--cert", self.pki + "/root.crt", "--key", self.pki + "/root.key"],
                     dict(environment(), **variables), check=False)
        if result.returncode != 0:
            self.assertIn("certificate", result.stderr)
        return result.returncode == 0

    def test_kvctl_finds_each_layout(self):
        self.cluster.start_and_wait()
        self.assertFalse(self.is_trusted())
        for name in (DEBIAN, RED_HAT, *OTHERS):
            path = self.install_ca(name)
            self.assertTrue(self.is_trusted(), name)
            path.unlink()

    def test_no_ca_is_added_to_those_that_openssl_finds(self):
        self.cluster.start_and_wait()
        self.install_ca(RED_HAT)
        self.assertFalse(self.is_trusted(SSL_CERT_FILE=os.devnull))
        self.assertFalse(self.is_trusted(SSL_CERT_DIR="/usr/lib/ssl"))
        pathlib.Path(DEBIAN).touch()
        self.assertFalse(self.is_trusted())
        os.remove(DEBIAN)
        os.mkdir("/usr/lib/ssl/certs")
        self.assertFalse(self.is_trusted())

    def test_a_member_trusts_its_trace_collector(self):
        self.install_ca(RED_HAT)
        collector = traces.MockCollector(grpc.ssl_server_credentials(
            [(read(self.pki + "/m1.key"), read(self.pki + "/m1.crt"))]))
        self.addCleanup(collector.stop)
        traces.export_to(self.member, "https://" + collector.address)
        self.cluster.start_and_wait()
        trace = traces.traced(self.member, lambda: self.member.client.put(b"key", b"value"))
        self.assertEqual(traces.await_trace(collector, trace)[0].name, "etcdserverpb.KV/Put")


if __name__ == "__main__":
    names.run_isolated()
    report.main()
