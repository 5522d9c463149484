#!/usr/bin/env tests/tools/python
"""Two Vault servers with etcd storage and high availability on kvd, while a client writes secrets.
No acknowledged secret may be lost. Part of make interop."""

import json
import unittest
from typing import Any

from tests.harness import fetch, ports
from tests.harness.cluster import eventually
from tests.interop.systems import harness
from tests.interop.systems.harness import PASSWORD, SECONDS, Load, Server, Store

VERSION = "2.0.1"
LOCK_SECONDS = 15  # Vault's default lock_timeout


class Node(Server):
    token = ""

    def start(self) -> None:
        file, cluster_address = self.store.file, "127.0.0.1:%d" % ports.take()
        self.spawn([harness.program("vault"), "server", "-config"], {
            "storage": {"etcd": {
                "address": ",".join(self.store.urls()), "ha_enabled": "true",
                "username": "vault", "password": PASSWORD, "tls_ca_file": file("ca.crt"),
                "tls_cert_file": file("anonymous.crt"), "tls_key_file": file("anonymous.key")}},
            "listener": {"tcp": {"address": self.address, "cluster_address": cluster_address,
                                 "tls_cert_file": file("m1.crt"), "tls_key_file": file("m1.key")}},
            "api_addr": self.url, "cluster_addr": "https://" + cluster_address,
            "disable_mlock": True, "disable_cache": True})
        eventually("Vault listens", lambda: self.call("GET", "sys/seal-status"), SECONDS, 0.2)

    def call(self, method: str, path: str, **body: Any) -> Any:
        return self.request(method, "/v1/" + path, json.dumps(body) if body else None,
                            {"X-Vault-Token": self.token})


class Vault(unittest.TestCase):
    def setUp(self) -> None:
        self.store = Store(self._testMethodName).open(self, "vault", "/vault/")
        self.nodes = self.active, self.standby = [Node(self, self.store, name)
                                                  for name in ("vault1", "vault2")]
        self.active.start()
        secrets = self.active.call("PUT", "sys/init", secret_shares=1, secret_threshold=1)
        self.unseal_key, = secrets["keys"]
        self.active.token = self.standby.token = secrets["root_token"]
        self.active.call("PUT", "sys/unseal", key=self.unseal_key)
        self.wait_active(self.active, self.active)
        self.join(self.standby, self.active)
        self.active.call("POST", "sys/mounts/secret", type="kv")
        self.load = Load(self, lambda number: self.nodes[number % 2].call(
            "PUT", "secret/%d" % number, square=number * number))
        self.load.wait_progress()

    def wait_active(self, observer: Node, active: Node) -> None:
        def agreed() -> bool:
            return observer.call("GET", "sys/leader")["leader_address"] == active.url and \
                observer.call("GET", "sys/mounts")

        eventually("%s is active" % active.url, agreed, SECONDS, 0.2)

    def join(self, node: Node, active: Node) -> None:
        node.start()
        node.call("PUT", "sys/unseal", key=self.unseal_key)
        self.wait_active(node, active)

    def lock_queue(self) -> list[bytes]:
        reply = self.store.leader().client.prefix(b"/vault/core/lock/")
        return [one.key for one in sorted(reply.kvs, key=lambda one: one.create_revision)]

    def assert_nothing_lost(self, node: Node) -> None:
        """Vault's cache is off, so each read reaches kvd."""
        self.load.stop()
        listed = node.call("LIST", "secret/")["data"]["keys"]
        self.assertEqual(set(self.load.acknowledged) - set(map(int, listed)), set())
        for number in map(int, listed):
            self.assertEqual(node.call("GET", "secret/%d" % number)["data"],
                             {"square": number * number})

    def test_the_active_server_keeps_its_lock_when_kvds_leader_dies(self) -> None:
        eventually("both servers are queued", lambda: len(self.lock_queue()) == 2)
        queue = self.lock_queue()
        for seconds in (0, 0, LOCK_SECONDS + 5):
            self.store.kill_leader()
            self.load.wait_progress(seconds)
        self.assertEqual(self.lock_queue(), queue)
        self.assertEqual([node.call("GET", "sys/leader")["is_self"] for node in self.nodes],
                         [True, False])
        self.assert_nothing_lost(self.standby)

    def test_the_standby_takes_over_when_the_active_server_and_kvds_leader_die(self) -> None:
        self.store.kill_leader()
        self.active.kill()
        self.wait_active(self.standby, self.standby)
        self.load.wait_progress()
        self.join(self.active, self.standby)  # while one of its endpoints is down
        self.load.wait_progress()
        self.standby.call("PUT", "sys/step-down")
        self.wait_active(self.standby, self.active)
        self.load.wait_progress()
        self.assert_nothing_lost(self.active)


if __name__ == "__main__":
    harness.main(lambda: fetch.conda("vault", VERSION), "micromamba")
