#!/usr/bin/env tests/tools/python
"""Three members that speak TLS only: under load, while the leader is killed and certificates are
replaced, and towards those who do not belong."""

import http.client
import json
import os
import signal
import socket
import ssl
import struct
import time
import unittest

from tests.harness import hostile, ports, report, secure
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.ledger import Ledger
from tests.harness.secure import SecureClient, SecureCluster

STAGE = 1
NEEDS = ["servers"]

WRITES = 20
RECOVERY_SECONDS = 20
FILES = 4  # whose expiry a member shows: certificate and authorities, on both sides
HELLO = 1  # the type of a peer frame

# Certificates by their folder and name, and the alert of TLS that they are answered with.
REFUSED = (
    (None, "CERTIFICATE_REQUIRED"),
    (("pki", "expired"), "CERTIFICATE_EXPIRED"),
    (("pki", "future"), "BAD_CERTIFICATE"),
    (("other", "root"), "UNKNOWN_CA"),
)


def shake_hands(cluster, port, protocol, shown, words):
    """Shows a certificate, says these words and returns what is answered."""
    terms = ssl.create_default_context(cafile=os.path.join(cluster.pki, "ca.crt"))
    terms.set_alpn_protocols([protocol])
    if shown:
        path = os.path.join(cluster.folder, *shown)
        terms.load_cert_chain(path + ".crt", path + ".key")
    with socket.create_connection(("127.0.0.1", port), 20) as plain:
        with terms.wrap_socket(plain, server_hostname="localhost") as stream:
            stream.sendall(words)
            return stream.recv(1000)


def hello(cluster, sender, receiver):
    """As a member greets another one; it speaks all versions of their protocol."""
    cluster_id = cluster.members[0].client.status().header.cluster_id
    return hostile.peer_frame(HELLO, b"\x0d" + b"PDVK" + b"\x10\x01\x18\x7f" + b"".join(
        bytes([number << 3 | 1]) + struct.pack("<Q", value)
        for number, value in ((4, cluster_id), (5, sender), (6, receiver), (7, 1), (8, 1))))


class Tls(unittest.TestCase):
    def test_clients_leader_changes_and_new_certificates(self):
        with SecureCluster("tls") as cluster:
            cluster.start_and_wait()
            stalled = self.begin_a_handshake(cluster.members[0])
            self.check_clients(cluster)
            self.check_strangers(cluster)
            self.check_certificates(cluster)
            with Ledger([member.endpoint for member in cluster.members],
                        connect=cluster.connect) as ledger:
                ledger.wait_progress(WRITES, RECOVERY_SECONDS)
                self.replace_certificates(cluster, ledger)
                leader = cluster.leader()
                leader.kill()
                ledger.wait_progress(WRITES, RECOVERY_SECONDS)
                cluster.start(leader)
                ledger.wait_progress(WRITES, RECOVERY_SECONDS)
            cluster.wait_ready()
            ledger.check(cluster.wait_equal())
            self.assertEqual(stalled.recv(100), b"", "it is ended after ten seconds")
            stalled.close()

    def test_pages_without_a_certificate(self):
        """On their own address, as probes and Prometheus come; and that opens no other door."""
        with SecureCluster("tls-pages", size=1) as cluster:
            port = ports.take()
            cluster.extra = dict(cluster.extra, **{
                "--listen-metrics-urls": "https://127.0.0.1:%d" % port})
            cluster.start_and_wait()
            trust = ssl.create_default_context(cafile=os.path.join(cluster.pki, "ca.crt"))
            trust.maximum_version = ssl.TLSVersion.TLSv1_2  # a session is there at once

            def ask(where, session=None):
                with socket.create_connection(("127.0.0.1", where), 10) as plain:
                    with trust.wrap_socket(plain, server_hostname="127.0.0.1",
                                           session=session) as page:
                        page.sendall(b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
                        return page.recv(1000), page.session

            said, session = ask(port)
            self.assertIn(b"200 OK", said)
            self.assertIn(b"200 OK", ask(port, session)[0])
            with self.assertRaises(ssl.SSLError):
                ask(cluster.members[0].client_port, session)

    def begin_a_handshake(self, member):
        """And does not go on with it."""
        stalled = socket.create_connection(("127.0.0.1", member.client_port), 30)
        stalled.sendall(b"\x16\x03\x01\x02\x00\x01")
        return stalled

    def check_clients(self, cluster):
        self.assertEqual(cluster.etcdctl("put", "key", "value"), "OK\n")
        self.assertEqual(cluster.etcdctl("get", "key"), "key\nvalue\n")
        self.assertIn("https://127.0.0.1", cluster.etcdctl("member", "list"))
        for member in cluster.members:
            self.assertEqual(member.client.get(b"key").value, b"value")
            self.assertEqual(json.loads(member.page("/health"))["health"], "true")
            self.assertGreater(member.metric("kvd_tls_handshakes_total"), 0)
            expiries = [line for line in member.page("/metrics").splitlines()
                        if line.startswith("kvd_tls_certificate_expiry_seconds{")]
            self.assertEqual(len(expiries), FILES)
            for line in expiries:
                self.assertGreater(float(line.split()[1]), time.time())

    def check_strangers(self, cluster):
        """Without a certificate nobody comes in, and who speaks in clear is told so."""
        member = cluster.members[0]
        with SecureClient(member.endpoint, cluster.pki, name=None) as client:
            with self.assertRaises(Failed):
                client.get(b"key", timeout=60)
        with socket.create_connection(("127.0.0.1", member.client_port), 60) as plain:
            plain.sendall(b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
            self.assertIn(b"this port requires TLS", plain.recv(1000))
        eventually("the log's thread has written the reason",
                   lambda: "did not return a certificate" in member.log_text())

    def check_certificates(self, cluster):
        """Those of no use are refused on both ports; a good one for clients is none of a
        member, whatever it says."""
        member = cluster.members[0]
        secure.cert("client", cluster.pki, "expired", "--days", "30", days=-60)
        secure.cert("client", cluster.pki, "future", days=30)
        secure.cert("init", os.path.join(cluster.folder, "other"))
        for port, protocol in ((member.client_port, "h2"), (member.peer_port, "kvd-peer")):
            for shown, alert in REFUSED:
                with self.subTest(protocol=protocol, shown=shown):
                    with self.assertRaises(ssl.SSLError) as caught:
                        shake_hands(cluster, port, protocol, shown, hostile.opening())
                    self.assertIn(alert, caught.exception.reason)
        own, other = (one.client.status().header.member_id for one in cluster.members[:2])
        for shown, answer in ((("pki", "root"), b"is not valid for 127.0.0.1"),
                              (("pki", "m2"), b"")):
            said = shake_hands(cluster, member.peer_port, "kvd-peer", shown,
                               hello(cluster, other, own))
            self.assertIn(answer, said)
            self.assertEqual(b"is not valid for" in said, bool(answer))
        answer = shake_hands(cluster, member.client_port, "h2", ("pki", "m2"), hostile.opening())
        self.assertEqual(answer[3], hostile.SETTINGS, "a member may be a client, too")

    def replace_certificates(self, cluster, ledger):
        """All members get new ones while writes go on; a connection made before goes on."""
        before = [http.client.HTTPSConnection("127.0.0.1", one.client_port, timeout=20,
                                              context=one.trust()) for one in cluster.members]
        self.ask_all(before)
        sockets = [connection.sock for connection in before]
        for member in cluster.members:
            secure.cert("member", cluster.pki, member.name + "-new")
            member.take_certificate(member.name + "-new")
        cluster.members[0].process.send_signal(signal.SIGHUP)
        for member in cluster.members:
            eventually("%s has read them" % member.name,
                       lambda m=member: m.metric("kvd_tls_reloads_total") >= 2, pause=0.2)
        ledger.wait_progress(WRITES, RECOVERY_SECONDS)
        self.ask_all(before)
        self.assertEqual(sockets, [connection.sock for connection in before])
        for connection in before:
            connection.close()

    def ask_all(self, connections):
        for connection in connections:
            connection.request("GET", "/livez")
            self.assertEqual(connection.getresponse().read(), b"ok\n")

    def test_a_certificate_for_another_host_does_not_start(self):
        with SecureCluster("tls-wrong-host", size=1) as cluster:
            member = cluster.members[0]
            options = cluster.options_of(member)
            elsewhere = "https://127.0.0.9:%d" % member.peer_port
            options.update({"--initial-advertise-peer-urls": elsewhere,
                            "--initial-cluster": "m1=" + elsewhere})
            member.start(options)
            self.assertEqual(member.process.wait(20), 1)
            self.assertIn("is not valid for 127.0.0.9", member.log_text())

    def test_a_cluster_in_clear_becomes_one_with_tls(self):
        """Its data and its identity stay, although its URLs change."""
        with SecureCluster("tls-switch") as cluster:
            plain = ",".join("%s=http://127.0.0.1:%d" % (one.name, one.peer_port)
                             for one in cluster.members)
            for member in cluster.members:
                options = cluster.options_of(member)
                options.update({
                    "--listen-peer-urls": "http://127.0.0.1:%d" % member.peer_port,
                    "--initial-advertise-peer-urls": "http://127.0.0.1:%d" % member.peer_port,
                    "--initial-cluster": plain,
                })
                member.start(options)
            cluster.wait_ready()
            cluster.members[0].client.put(b"key", b"in clear")
            for member in cluster.members:
                self.assertEqual(member.terminate(), 0)
            cluster.start()
            cluster.wait_ready()
            self.assertEqual(cluster.members[1].client.get(b"key").value, b"in clear")


if __name__ == "__main__":
    report.main()
