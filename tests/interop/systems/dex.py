#!/usr/bin/env tests/tools/python
"""Two Dex servers that keep their signing keys and refresh tokens in kvd, and that are also the
OIDC provider of the same cluster. Part of make interop."""

import base64
import json
import os
import unittest
import urllib.parse
from typing import Optional

import grpc
from tests.harness import fetch
from tests.harness.client import Refused
from tests.harness.cluster import Member, eventually
from tests.harness.secure import SecureClient
from tests.interop.systems import harness
from tests.interop.systems.harness import PASSWORD, SECONDS, HttpError, Load, Server, Store

# Dex's release tags are not valid versions of its Go module, so this names a commit.
COMMIT = "20261021142137-75eb19238e10"
ISSUER = "https://sso.invalid"
PASSWORD_HASH = "$2b$10$mtbvCEqrBXlFIQbc0t/NAu53whjaXqXPz28Kxyfj6.VZ.zhTpgYbm"  # of PASSWORD


def build() -> Optional[str]:
    """Without optimization, which shortens the build."""
    return fetch.go("dex", ["github.com/dexidp/dex@v0.0.0-" + COMMIT,
                            "github.com/dexidp/dex/api/v2@v2.4.1-0." + COMMIT],
                    ["build -gcflags='all=-N -l -dwarf=false' -ldflags=-s "
                     "github.com/dexidp/dex/cmd/dex"],
                    GOTOOLCHAIN="go1.27.3", CGO_ENABLED="0")


def key_id(token: str) -> str:
    return json.loads(base64.urlsafe_b64decode(token.split(".")[0] + "=="))["kid"]


class Node(Server):
    def start(self, key_lifetime: str) -> None:
        file = self.store.file
        self.spawn([harness.program("dex"), "serve"], {
            "issuer": ISSUER,
            "storage": {"type": "etcd", "config": {
                "endpoints": self.store.urls(), "namespace": "/dex/",
                "username": "dex", "password": PASSWORD,
                "ssl": {"caFile": file("ca.crt"), "certFile": file("anonymous.crt"),
                        "keyFile": file("anonymous.key")}}},
            "web": {"https": self.address, "tlsCert": file("m1.crt"), "tlsKey": file("m1.key")},
            "signer": {"type": "local", "config": {"keysRotationPeriod": key_lifetime}},
            "oauth2": {"passwordConnector": "local"},
            "staticClients": [{"id": "kvd", "name": "kvd", "secret": PASSWORD}],
            "enablePasswordDB": True,
            "staticPasswords": [{"email": "alice@example.com", "hash": PASSWORD_HASH,
                                 "username": "alice", "userID": "1"}]})
        eventually("Dex serves its keys", lambda: self.request("GET", "/keys"), SECONDS, 0.2)

    def grant(self, **form: str) -> dict:
        return self.request("POST", "/token", urllib.parse.urlencode(
            dict(form, client_id="kvd", client_secret=PASSWORD)),
            {"Content-Type": "application/x-www-form-urlencoded"})

    def log_in(self) -> dict:
        return self.grant(grant_type="password", username="alice@example.com", password=PASSWORD,
                          scope="openid email offline_access")

    def refresh(self, tokens: dict) -> dict:
        return self.grant(grant_type="refresh_token", refresh_token=tokens["refresh_token"])


class Session:
    """Refreshes a token on alternating servers. Each refresh replaces the token in the store, so
    Dex rejects the next one if that write was lost."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = nodes
        self.chain = [nodes[0].log_in()]
        self.rejections: list[HttpError] = []
        self.in_doubt = False  # a failed request may have replaced the token

    def step(self, number: int) -> None:
        node = self.nodes[number % 2]
        log_in, self.in_doubt = self.in_doubt, True
        try:
            self.chain.append(node.log_in() if log_in else node.refresh(self.chain[-1]))
        except HttpError as error:
            if error.status < 500:
                self.rejections.append(error)
            raise
        self.in_doubt = False


class Dex(unittest.TestCase):
    def start(self, key_lifetime: str = "6h") -> None:
        self.store = Store(self._testMethodName)
        self.nodes = [Node(self, self.store, name) for name in ("dex1", "dex2")]
        issuers = self.store.extra["--token-issuers"] = os.path.join(self.store.folder, "issuers")
        with open(issuers, "w", encoding="ascii") as file:
            json.dump([{
                "issuer": ISSUER, "audience": "kvd",
                "keys_command": "curl -fsS --cacert pki/ca.crt %s/keys" % self.nodes[0].url,
                "users": [{"claim": "email", "value": "alice@example.com", "user": "alice"}]}],
                file)
        self.store.open(self, "dex", "/dex/").add_user("alice", "/app/")
        for node in self.nodes:
            node.start(key_lifetime)
        self.wait_keys_loaded()

    def wait_keys_loaded(self) -> None:
        """Members that started before Dex reject its tokens until their next attempt to load."""
        eventually("the members have Dex's keys", lambda: not any(
            member.metric("kvd_token_issuers_failing") for member in self.store.members), SECONDS)

    def assert_accepted(self, member: Member, token: str) -> None:
        """The token grants alice's permissions and no others."""
        with SecureClient(member.endpoint, self.store.pki, "anonymous", timeout=30) as client:
            client.metadata = (("token", token),)
            client.put(b"/app/member", member.name.encode())
            self.assertEqual(client.prefix(b"/app/").kvs[0].value, member.name.encode())
            with self.assertRaises(Refused) as caught:
                client.prefix(b"/dex/")
            self.assertEqual(caught.exception.code, grpc.StatusCode.PERMISSION_DENIED)

    def test_a_session_survives_leader_kills_and_a_restart_of_everything(self) -> None:
        self.start()
        session = Session(self.nodes)
        chain, load = session.chain, Load(self, session.step)
        load.wait_progress()
        for _ in range(3):
            self.store.kill_leader()
            load.wait_progress()
        load.stop()
        self.assertEqual(session.rejections, [])
        self.assertEqual(len({tokens["refresh_token"] for tokens in chain}), len(chain))

        for process in self.nodes + self.store.members:
            process.kill()
        self.store.restart_dead()  # without the provider's keys, which only kvd itself has
        self.nodes[0].start("6h")
        self.wait_keys_loaded()
        self.assertEqual(key_id(self.nodes[0].refresh(chain[-1])["id_token"]),
                         key_id(chain[0]["id_token"]))
        with self.assertRaises(HttpError) as caught:
            self.nodes[0].refresh(chain[0])
        self.assertEqual(caught.exception.status, 400)
        for member in self.store.members:
            self.assert_accepted(member, chain[0]["id_token"])

    def test_kvd_accepts_a_key_that_dex_created_after_a_leader_kill(self) -> None:
        self.start(key_lifetime="10s")
        old = self.nodes[1].log_in()["id_token"]
        for member in self.store.members:
            self.assert_accepted(member, old)

        self.store.kill_leader()
        known = eventually("Dex serves its keys", lambda: self.nodes[0].request("GET", "/keys"))

        def token_of_a_new_key() -> Optional[str]:
            token = self.nodes[1].log_in()["id_token"]
            return None if key_id(token) in [key["kid"] for key in known["keys"]] else token

        new = eventually("Dex rotates its key", token_of_a_new_key, SECONDS, 3)
        self.store.restart_dead()
        for member in self.store.members:
            self.assert_accepted(member, new)
            self.assert_accepted(member, old)


if __name__ == "__main__":
    harness.main(build, "Go")
