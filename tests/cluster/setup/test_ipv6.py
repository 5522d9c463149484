#!/usr/bin/env tests/tools/python
"""Which addresses a wildcard listener accepts, and a cluster on IPv6. The test runs in a private
network namespace, so it can use fixed ports and wildcard addresses."""

import ctypes
import errno
import platform
import socket
import struct
import subprocess
import tempfile
import unittest
from typing import Any, Set

from tests.harness import names, report
from tests.harness.cluster import SERVER, WORK, Cluster, Member, eventually, is_kvd

STAGE = 2
NEEDS = ["servers"]

IPV4, IPV6 = "192.0.2.1", "2001:db8::1"
HOSTS = {"4": "127.0.0.1", "loopback": "::1", "6": IPV6}
ONLY_IPV4, LOOPBACK, BOTH = {"4"}, {"4", "loopback"}, {"4", "loopback", "6"}
WILDCARD = "--listen-client-urls=http://0.0.0.0:2379"
SOCKET_CALL = {"x86_64": 41, "aarch64": 198}.get(platform.machine())


def advertise(*addresses: str) -> str:
    return "--advertise-client-urls=" + ",".join("http://" + one for one in addresses)


def address(verb: str, host: str) -> None:
    subprocess.run(["ip", "address", verb, host, "dev", "lo", *["nodad"] * (":" in host)],
                   check=True)


def accepting(port: int) -> Set[str]:
    found = set()
    for name, host in HOSTS.items():
        try:
            socket.create_connection((host, port), timeout=60).close()
            found.add(name)
        except ConnectionRefusedError:
            pass
    return found


def remove_ipv6() -> None:
    """A seccomp filter that fails socket(AF_INET6), as a kernel without IPv6 does."""
    load, jump_if_equal, answer = 0x20, 0x15, 0x06
    program = [(load, 0, 0, 0), (jump_if_equal, 0, 3, SOCKET_CALL),
               (load, 0, 0, 16), (jump_if_equal, 0, 1, socket.AF_INET6),
               (answer, 0, 0, 0x50000 | errno.EAFNOSUPPORT), (answer, 0, 0, 0x7fff0000)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in program))
    set_seccomp, mode_filter = 22, ctypes.c_ulong(2)
    assert ctypes.CDLL(None).prctl(
        set_seccomp, mode_filter, struct.pack("HP", len(program), ctypes.addressof(code))) == 0


class Ipv6Member(Member):
    @property
    def peer_url(self) -> str:
        return "http://[%s]:%d" % (IPV6, self.peer_port)

    def options(self, initial_cluster: str, token: str) -> dict[str, Any]:
        return dict(super().options(initial_cluster, token), **{
            "--listen-peer-urls": "http://0.0.0.0:%d" % self.peer_port, "--insecure-peers": None})


class Ipv6Cluster(Cluster):
    member_type = Ipv6Member


@unittest.skipUnless(is_kvd() and names.is_isolated(), "needs kvd and namespaces")
class Wildcard(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        address("add", IPV6)

    def expect(self, ports: dict[int, Set[str]], *options: str, **process: Any) -> str:
        """Starts a member and compares what each port accepts. Returns the server log."""
        with tempfile.TemporaryDirectory(dir=WORK) as directory, \
                open(directory + "/log", "a+", encoding="utf-8") as log, \
                subprocess.Popen([SERVER, "--data-dir", directory + "/data", *options], stderr=log,
                                 **{"env": {}, **process}) as member:
            def text() -> str:
                with open(log.name, encoding="utf-8") as file:
                    return file.read()

            try:
                eventually("the member is ready",
                           lambda: "ready to serve" in text() or member.poll() is not None, 60)
                self.assertEqual({port: accepting(port) for port in ports}, ports, text())
                return text()
            finally:
                member.kill()

    def test_ipv6_is_accepted_as_far_as_it_is_advertised(self) -> None:
        ipv4, ipv6 = IPV4 + ":2379", "[%s]:2379" % IPV6
        for advertised, clients, metrics in (
                ([ipv4], ONLY_IPV4, ONLY_IPV4),
                (["localhost:2379"], ONLY_IPV4, ONLY_IPV4),
                ([ipv4, "[fe80::1]:2379", "[::ffff:%s]:2379" % IPV4], ONLY_IPV4, ONLY_IPV4),
                ([ipv4, "[%s]:443" % IPV6], ONLY_IPV4, ONLY_IPV4),
                ([ipv4, "[::1]:2379"], LOOPBACK, ONLY_IPV4),
                (["[::1]:2379"], LOOPBACK, ONLY_IPV4),
                (["[::]:2379"], LOOPBACK, ONLY_IPV4),
                ([ipv4, ipv6], BOTH, ONLY_IPV4),
                ([ipv6], BOTH, BOTH),
                (["[2001:db8::99]:443"], BOTH, BOTH)):
            with self.subTest(advertised):
                self.expect({2379: clients, 2380: ONLY_IPV4, 2381: metrics}, WILDCARD,
                            advertise(*advertised), "--listen-metrics-urls=http://0.0.0.0:2381",
                            "--listen-peer-urls=http://0.0.0.0:2380", "--insecure-peers",
                            "--initial-advertise-peer-urls=http://%s:2380" % IPV4)

    def test_configured_ipv6_listeners_are_not_widened(self) -> None:
        for listener, expected in (("[::1]", LOOPBACK), ("[%s]" % IPV6, {"4", "6"}),
                                   ("[::]", BOTH)):
            with self.subTest(listener):
                log = self.expect({2379: expected, 2381: ONLY_IPV4},
                                  "%s,http://%s:2379" % (WILDCARD, listener),
                                  advertise("[%s]:2379" % IPV6),
                                  "--listen-metrics-urls=http://0.0.0.0:2381")
                self.assertNotIn("ipv6-listen-failed", log)

    def test_a_proxy_may_own_the_ipv6_port(self) -> None:
        with socket.create_server((IPV6, 2379), family=socket.AF_INET6):
            log = self.expect({2379: {"4", "6"}}, WILDCARD, advertise("[%s]:2379" % IPV6))
        self.assertIn("ipv6-listen-failed", log)

    def test_an_images_default_accepts_ipv6_only_on_an_ipv6_only_network(self) -> None:
        image = {"KVD_DEFAULT_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379",
                 "KVD_DEFAULT_ADVERTISE_CLIENT_URLS": "http://127.0.0.1:2379"}
        self.expect({2379: BOTH}, env=image)
        self.expect({2379: ONLY_IPV4}, WILDCARD, env=image)
        address("add", IPV4 + "/32")
        self.addCleanup(address, "delete", IPV4 + "/32")
        self.expect({2379: ONLY_IPV4}, env=image)

    @unittest.skipUnless(SOCKET_CALL, "the number of socket() is unknown")
    def test_the_ipv6_wildcard_includes_ipv4_with_and_without_ipv6(self) -> None:
        options = ("--listen-client-urls=http://[::]:2379", advertise("localhost:2379"))
        self.expect({2379: BOTH}, *options)
        self.expect({2379: ONLY_IPV4}, *options, preexec_fn=remove_ipv6)

    def test_members_form_a_cluster_over_ipv6(self) -> None:
        with Ipv6Cluster("ipv6") as cluster:
            cluster.start_and_wait()
            cluster.wait_writable(cluster.members[0])
            cluster.wait_equal()


if __name__ == "__main__":
    names.run_isolated()
    report.main()
