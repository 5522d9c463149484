#!/usr/bin/env tests/tools/python
"""Self-signed certificates and the lists of allowed names."""

import contextlib
import os
import signal
import socket
import ssl
import subprocess
import tempfile
import unittest

from tests.harness import ports, report, secure
from tests.harness.cluster import SERVER, Cluster, Member, environment, eventually
from tests.harness.kvctl import KVCTL
from tests.harness.secure import SecureCluster

STAGE = 2
NEEDS = ["servers"]

YEAR_SECONDS = 365 * 86400
NOT_ALLOWED = "allowed-cn or allowed-hostname"
RANGE = (b"POST /v3/kv/range HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
         b'Content-Length: 34\r\n\r\n{"key":"YQ==","serializable":true}')


def run(*command, **variables):
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False,
                          env=dict(environment(), ETCDCTL_API="3", **variables))


def context_of(ca_file, own=None, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.create_default_context(cafile=ca_file)
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default from Python 3.13 on
    context.maximum_version = version
    if own:
        context.load_cert_chain(own + ".crt", own + ".key")
    return context


def ask(port, context, session=None, request=RANGE):
    """Returns the response's start, the session, whether it was resumed, and the certificate."""
    with socket.create_connection(("127.0.0.1", port), 60) as plain:
        with context.wrap_socket(plain, server_hostname="127.0.0.1", session=session) as stream:
            stream.sendall(request)
            return stream.recv(15), stream.session, stream.session_reused, stream.getpeercert()


class AutoMember(Member):
    """Has a plaintext client URL for the test's own client, and TLS everywhere else."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.tls_port = ports.take()
        self.cert_file = os.path.join(self.data_dir, "fixtures", "client", "cert.pem")
        self.key_file = os.path.join(self.data_dir, "fixtures", "client", "key.pem")

    @property
    def peer_url(self):
        return "https://127.0.0.1:%d" % self.peer_port

    def options(self, initial_cluster, token):
        return dict(super().options(initial_cluster, token), **{
            "--listen-client-urls": "%s,https://127.0.0.1:%d" % (self.client_url, self.tls_port),
            "--auto-tls": None, "--peer-auto-tls": None})


class AutoCluster(Cluster):
    member_type = AutoMember


class SelfSigned(unittest.TestCase):
    def test_a_cluster_forms_grows_and_keeps_its_certificates(self):
        with AutoCluster("auto-tls", size=1) as cluster:
            cluster.extra = {"--self-signed-cert-validity": "3"}
            first = cluster.start_and_wait().members[0]
            url = "https://127.0.0.1:%d" % first.tls_port
            second = cluster.new_member()
            eventually("the member is added", lambda: run(
                KVCTL, "--endpoints", url, "--cacert", first.cert_file, "member", "add", "m2",
                "--peer-urls", second.peer_url, "--command-timeout", "30s").returncode == 0)
            cluster.join(second)
            cluster.wait_writable(second)
            before = secure.read(first.cert_file)
            os.chmod(first.key_file, 0o644)
            self.assertEqual(first.terminate(), 0)
            cluster.start(first)
            cluster.wait_writable(first)

            self.assertEqual(secure.read(first.cert_file), before)
            for path in (first.key_file, second.key_file, os.path.dirname(first.key_file)):
                self.assertEqual(os.stat(path).st_mode & 0o077, 0, path)
            self.assertEqual(second.log_text().count('"tls-self-signed"'), 2)
            shown = ask(first.tls_port, context_of(first.cert_file))[3]
            self.assertEqual((ssl.cert_time_to_seconds(shown["notAfter"]) -
                              ssl.cert_time_to_seconds(shown["notBefore"])) // YEAR_SECONDS, 3)
            for trust in ("--insecure-skip-tls-verify", "--cacert=" + first.cert_file):
                done = run("etcdctl", "--endpoints", url, "--insecure-transport=false", trust,
                           "--dial-timeout=30s", "--command-timeout=30s", "get", "writable")
                self.assertEqual(done.stdout, "writable\nyes\n", done.stderr)

    def test_certificates_are_renewed_while_running_and_at_startup(self):
        with AutoCluster("auto-tls-renewal", size=1) as cluster:
            member = cluster.members[0]
            clock = os.path.join(cluster.folder, "clock")
            self.set_clock(clock, "-800d")
            member.variables = {
                "LD_PRELOAD": secure.shifted(1)["LD_PRELOAD"], "FAKETIME_TIMESTAMP_FILE": clock,
                "FAKETIME_NO_CACHE": "1", "DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}
            cluster.start_and_wait()
            key, old = secure.read(member.key_file), secure.read(member.cert_file)

            self.set_clock(clock, "-450d")
            eventually("the certificate is renewed", lambda: secure.read(member.cert_file) != old)
            eventually("it is in use", lambda: secure.read(member.cert_file).decode() ==
                       ssl.get_server_certificate(("127.0.0.1", member.tls_port)))
            self.assertEqual(member.terminate(), 0)
            member.variables = {}  # that certificate has expired by now
            cluster.start_and_wait()

            self.assertIn(b"200 OK", ask(member.tls_port, context_of(member.cert_file))[0])
            self.assertEqual(secure.read(member.key_file), key)

    @staticmethod
    def set_clock(path, offset):
        with open(path + ".new", "w", encoding="ascii") as file:
            file.write(offset + "\n")
        os.rename(path + ".new", path)

    def test_a_client_ca_is_still_enforced(self):
        with AutoCluster("auto-tls-ca", size=1) as cluster:
            pki = os.path.join(cluster.folder, "pki")
            secure.cert("init", pki, "--members", "m1")
            cluster.extra = {"--trusted-ca-file": pki + "/ca.crt", "--client-cert-auth": None}
            member = cluster.start_and_wait().members[0]

            self.assertIn(b"200 OK",
                          ask(member.tls_port, context_of(member.cert_file, pki + "/root"))[0])
            with self.assertRaises(OSError):
                ask(member.tls_port, context_of(member.cert_file, None, ssl.TLSVersion.TLSv1_2))

    def test_a_new_directory_works_under_the_name_etcd_and_with_bootstrap(self):
        options = {"--auto-tls": None, "--listen-client-urls": "https://127.0.0.1:0",
                   "--listen-peer-urls": "http://127.0.0.1:0"}
        with Cluster("auto-tls-names", size=1) as cluster, contextlib.chdir(cluster.folder):
            member = cluster.members[0]
            member.server = os.path.abspath("etcd")
            os.symlink(SERVER, member.server)
            member.start(options)
            eventually("it is ready", lambda: '"ready"' in member.log_text())
            done = run(SERVER, "bootstrap", "--data-dir", "new/data",
                       *(word for pair in options.items() for word in pair if word))

            self.assertEqual(done.returncode, 0, done.stderr)
            for directory in ("default.etcd", "new/data"):
                self.assertTrue(os.path.exists(directory + "/fixtures/client/cert.pem"))

    def test_nothing_is_written_by_a_check_or_into_the_directory_of_etcd(self):
        with tempfile.TemporaryDirectory() as directory:
            os.mkdir(directory + "/member")
            command = (SERVER, "--data-dir", directory, "--auto-tls",
                       "--listen-client-urls", "https://127.0.0.1:0",
                       "--listen-peer-urls", "http://127.0.0.1:0")

            self.assertEqual(run(*command, "--check-config").returncode, 0)
            self.assertIn("etcd", run(*command).stderr)
            self.assertEqual(os.listdir(directory), ["member"])


class AllowedNames(unittest.TestCase):
    def check_clients(self, cluster, member, allowed, denied):
        """Twice each, so that the second attempt meets the caches."""
        ca_file = os.path.join(cluster.pki, "ca.crt")
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = context_of(ca_file, os.path.join(cluster.pki, allowed), version)
            response, session, _, _ = ask(member.client_port, context)
            self.assertIn(b"200 OK", response)
            response, _, resumed, _ = ask(member.client_port, context, session)
            self.assertEqual((response, resumed), (b"HTTP/1.1 200 OK", True))
            for name in denied * 2:
                with self.assertRaises(OSError, msg=name):
                    ask(member.client_port,
                        context_of(ca_file, os.path.join(cluster.pki, name), version))

    def test_client_hostnames_from_a_file_apply_before_and_after_a_reload(self):
        with SecureCluster("allowed-clients", size=1) as cluster:
            member = cluster.members[0]
            for name, hosts in (("web", "*.web.test"), ("db", "db.test"), ("api.test", "x.test")):
                secure.cert("member", cluster.pki, name, "--hosts", hosts)
            file = os.path.join(cluster.folder, "kvd.yml")
            with open(file, "w", encoding="ascii") as settings:
                settings.write("client-transport-security:\n"
                               "  allowed-hostname: [api.test, one.web.test]\n")
            cluster.extra = {"--config-file": file}
            member.client = secure.SecureClient(member.endpoint, cluster.pki, "web")
            cluster.start_and_wait()
            self.check_clients(cluster, member, "web", ["db", "root", "api.test"])
            eventually("the reason is logged", lambda: NOT_ALLOWED in member.log_text())

            # A certificate that is itself in the CA file takes a shorter path through OpenSSL.
            with open(os.path.join(member.files, "ca.crt"), "ab") as trusted:
                trusted.write(secure.read(os.path.join(cluster.pki, "db.crt")))
            member.process.send_signal(signal.SIGHUP)
            eventually("both sides are reloaded",
                       lambda: member.log_text().count('"tls-reloaded"') >= 2)

            for name in ("db", "root"):
                with self.assertRaises(OSError):
                    ask(member.client_port, context_of(
                        cluster.pki + "/ca.crt", os.path.join(cluster.pki, name),
                        ssl.TLSVersion.TLSv1_2))
            self.assertIn(b"200 OK", ask(member.client_port, context_of(
                cluster.pki + "/ca.crt", cluster.pki + "/web"))[0])

    def test_a_member_with_another_name_is_excluded_in_both_directions(self):
        for variable, names in (("ETCD_PEER_CERT_ALLOWED_CN", "m1,m2,m33"),
                                ("ETCD_PEER_CERT_ALLOWED_HOSTNAME", "peer.test")):
            with SecureCluster("allowed-peers") as cluster:
                first, second, third = cluster.members
                for member in (first, second):
                    member.variables = {variable: names}
                    if variable.endswith("HOSTNAME"):
                        secure.cert("member", cluster.pki, "new-" + member.name,
                                    "--hosts", "127.0.0.1,peer.test")
                        member.take_certificate("new-" + member.name)
                cluster.start()
                cluster.wait_writable(first)

                for member in (first, second):
                    for incoming in (True, False):
                        eventually("m3 is rejected", lambda m=member, i=incoming: any(
                            NOT_ALLOWED in line and ('"tls-failed"' in line) == i
                            for line in m.log_text().splitlines()))
                self.assertEqual(third.client.status().leader, 0)


class Rejected(unittest.TestCase):
    def test_options_that_cannot_be_enforced(self):
        peer = "--listen-peer-urls=https://127.0.0.1:1 "
        auto = peer + "--peer-auto-tls "
        files = "--peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a "
        client = "--auto-tls --listen-client-urls=https://127.0.0.1:2 "
        hosts = "--trusted-ca-file=a --client-cert-allowed-hostname="
        for options, reason in (
                *((auto + option, option.split("=")[0] + " conflicts with --peer-auto-tls")
                  for option in ("--peer-trusted-ca-file=a", "--peer-client-cert-auth",
                                 "--peer-crl-file=l", "--peer-cert-allowed-cn=x",
                                 "--peer-cert-allowed-hostname=x")),
                (auto + "--peer-cert-file=c --peer-key-file=k", "--peer-trusted-ca-file"),
                (client + "--client-cert-auth", "requires --trusted-ca-file"),
                (client + "--client-cert-allowed-cn=x", "requires --trusted-ca-file"),
                (client + hosts + ".test", "complete names"),
                (client + hosts + "a,,b", "complete names"),
                (client + hosts + "a --listen-client-http-urls=http://0.0.0.0:3",
                 "cannot be enforced on http://0.0.0.0:3"),
                (hosts + "a --auto-tls --listen-metrics-urls=https://127.0.0.1:3", "listen URL"),
                (files + "--peer-cert-allowed-cn=x", "listen URL"),
                (peer + files + "--peer-cert-allowed-cn=x --peer-cert-allowed-hostname=y",
                 "only one"),
                ("--listen-metrics-urls=https://127.0.0.1:3", "--listen-metrics-urls uses")):
            done = run(SERVER, "--check-config", *options.split())
            self.assertNotEqual(done.returncode, 0, options)
            self.assertIn(reason, done.stderr, options)

    def test_a_list_in_a_file_admits_only_the_listed_names(self):
        for key in ("allowed-cn", "allowed-hostname"):
            for names in ('["example,admin"]', '[""]', "[~]", "\n  -"):
                with tempfile.NamedTemporaryFile("w", encoding="ascii") as file:
                    file.write("client-transport-security:\n  %s: %s\n" % (key, names))
                    file.flush()
                    done = run(SERVER, "--check-config", "--config-file", file.name)
                self.assertNotEqual(done.returncode, 0, names)
                self.assertIn("is empty or contains a comma", done.stderr)


if __name__ == "__main__":
    report.main()
