#!/usr/bin/env tests/tools/python
"""A member keeps serving while the files that it reloads are broken, reports that, and recovers
without help. Each length of each file: tests/unit/node/config/test_file_reload.c."""

import os
import pathlib
import signal
import subprocess
import time
import unittest

from tests.harness import kvctl, provider, report, secure
from tests.harness.cluster import Cluster, eventually, is_kvd

STAGE = 2
NEEDS = ["servers"]

CA_CONFIG = """[ca]
default_ca = own
[own]
database = index
serial = serial
new_certs_dir = .
certificate = ca.crt
private_key = ca.key
default_md = sha256
default_days = 300
default_crl_days = 300
copy_extensions = copy
policy = any
[any]
commonName = supplied
"""


def from_now(seconds: int) -> str:
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + seconds))


@unittest.skipUnless(is_kvd(), "etcd reloads no such files")
class FileReload(unittest.TestCase):
    def start(self) -> None:
        cluster = secure.SecureCluster("file-reload", size=1)
        self.addCleanup(cluster.close)
        self.member = cluster.members[0]
        self.pki, self.files = pathlib.Path(cluster.pki), pathlib.Path(self.member.files)
        for name, text in (("ca.cnf", CA_CONFIG), ("index", ""), ("serial", "01\n")):
            (self.pki / name).write_text(text)
        self.publish_crl(-60)
        provider.publish(str(self.files / "keys"), provider.Key(cluster.folder, "sso", "EdDSA"))
        (self.files / "issuers").write_text(
            "- issuer: sso\n  audience: kvd\n  keys: keys\n  user: sub\n")
        (self.files / "config").write_text("log-level: info\n")
        cluster.extra = {"--client-crl-file": str(self.files / "crl"),
                         "--token-issuers": str(self.files / "issuers"),
                         "--config-file": str(self.files / "config")}
        cluster.start_and_wait()

    def openssl(self, *words: str) -> None:
        subprocess.run(["openssl", *words], cwd=self.pki, capture_output=True, check=True)

    def publish_crl(self, seconds: int) -> None:
        self.openssl("ca", "-config", "ca.cnf", "-gencrl", "-out", str(self.files / "crl"),
                     "-crl_lastupdate", from_now(seconds))

    def wait(self, metric: str, value: int) -> None:
        """Each query is a new connection with a client certificate."""
        eventually("%s is %d" % (metric, value), lambda: self.member.metric(metric) == value,
                   60, 0.2)

    def kvctl(self, *words: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            [kvctl.KVCTL, "--endpoints", self.member.client_url, "--cacert", "ca.crt", "--cert",
             "root.crt", "--key", "root.key", *words],
            cwd=self.pki, capture_output=True, text=True, timeout=60, check=False)

    def doctor(self) -> str:
        return self.kvctl("doctor").stdout

    def test_broken_files_are_reported_and_change_nothing(self) -> None:
        self.start()
        whole = {path: path.read_bytes() for path in self.files.iterdir()}

        for fraction in (0, 0.9, None):
            for path, content in whole.items():
                if fraction is None:
                    path.unlink()
                else:
                    path.write_bytes(content[:int(len(content) * fraction)])
            self.member.process.send_signal(signal.SIGHUP)
            self.wait("kvd_reloads_failing", 5)
            self.member.client.put(b"key", b"value")
            findings = self.doctor()
            for text in ("client TLS files: --", "peer TLS files: --", "its configuration: ",
                         "--token-issuers: ", "the keys of sso: "):
                self.assertIn(text, findings)

            for path, content in whole.items():
                path.write_bytes(content)
            self.wait("kvd_reloads_failing", 0)

        self.assertNotIn("cannot", self.doctor())
        for event in ("tls-reload-failed", "token-issuers-failed", "config-reload-failed"):
            self.assertIn(event, self.member.log_text())

    def test_files_from_a_clock_that_is_ahead(self) -> None:
        self.start()
        self.publish_crl(3600)
        self.wait("kvd_tls_reloads_total", 1)

        self.openssl("req", "-new", "-key", "m1.key", "-subj", "/CN=m1", "-out", "request",
                     "-addext", "subjectAltName=IP:127.0.0.1")
        self.openssl("ca", "-config", "ca.cnf", "-batch", "-notext", "-in", "request",
                     "-out", "early", "-startdate", from_now(6))
        os.rename(self.pki / "early", self.files / "own.crt")
        self.wait("kvd_tls_reloads_total", 3)
        self.assertEqual(self.member.metric("kvd_reloads_failing"), 0)

    def test_the_latest_of_several_crls_applies(self) -> None:
        self.start()
        crl = self.files / "crl"
        earlier = crl.read_bytes()
        self.openssl("ca", "-config", "ca.cnf", "-revoke", "root.crt")
        self.openssl("ca", "-config", "ca.cnf", "-gencrl", "-out", "later",
                     "-crl_lastupdate", from_now(3600))
        later = (self.pki / "later").read_bytes()

        def reload(content: bytes, event: str) -> None:
            before = self.member.log_text().count(event)
            crl.write_bytes(content)
            eventually(event, lambda: self.member.log_text().count(event) > before)
            self.assertNotEqual(self.kvctl("get", "key").returncode, 0)

        reload(earlier + later, "tls-reloaded")
        reload(earlier, "would readmit a revoked certificate")
        self.member.kill()
        self.member.start(self.member.options_used)
        eventually("a restart accepts it", lambda: self.kvctl("get", "key").returncode == 0)
        reload(later + earlier, "tls-reloaded")

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak: waits 30 seconds")
    def test_a_hung_backup_process_is_reported_until_it_continues(self) -> None:
        with Cluster("hung-backup", size=1) as cluster:
            cluster.extra = {"--backup-dir": os.path.join(cluster.folder, "backups")}
            os.mkdir(cluster.extra["--backup-dir"])
            cluster.start_and_wait()
            member = cluster.members[0]

            def shows(line: str) -> None:
                eventually(line, lambda: "\n%s\n" % line in member.page("/metrics"), 90, 0.5)

            shows("kvd_backups_total 1")
            child = int(subprocess.check_output(
                ["ps", "-o", "pid=", "--ppid", str(member.process.pid)]))
            os.kill(child, signal.SIGSTOP)
            try:
                shows("kvd_backup_failing 1")
            finally:
                os.kill(child, signal.SIGCONT)
            shows("kvd_backup_failing 0")


if __name__ == "__main__":
    report.main()
