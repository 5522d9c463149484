#!/usr/bin/env tests/tools/python
"""An empty password never makes the holder of a certificate another user, and never stands in
for a real password."""

import base64
import json
import os
import unittest
import urllib.error
import urllib.request
from typing import Any

from tests.harness import report
from tests.harness.api import Api
from tests.harness.app_cluster import UserApi, api_of, await_request_ids
from tests.harness.client import Failed
from tests.harness.cluster import Cluster, eventually
from tests.harness.logins import key_id
from tests.harness.managed import SECONDS, ManagedCluster, User
from tests.harness.secure import SecureClient, SecureCluster, cert

STAGE = 2
NEEDS = ["servers"]

AUTH = "etcdserverpb.Auth/"
FAST = {"--bcrypt-cost": "4"}
UNMARKED_HASH = b"$2b$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"
WRONG = "invalid user ID or password"


class MemberKey(User):
    """Presents the certificate in a member's trust directory."""

    def credentials(self) -> dict[str, str]:
        names = {"cacert": "ca.crt", "cert": "member.crt", "key": "member.key"}
        return {role: os.path.join(self.dir, name) for role, name in names.items()}


def log_in(api: Api, name: str, password: str = "") -> str:
    return str(api.call(AUTH + "Authenticate", name=name, password=password).token)


class Managed(unittest.TestCase):
    def start(self, size: int = 1) -> None:
        """The administrator alice has the empty password, and the guest has a real one."""
        self.cluster = self.enterContext(ManagedCluster(self.id().split(".")[-1], size, FAST))
        self.member = self.cluster.members[0]
        self.audit_log = os.path.join(self.cluster.folder, "audit.log")
        if size == 1:
            self.cluster.extra["--audit-log"] = self.audit_log
        self.cluster.start_and_wait()
        self.root = self.api(self.member)
        self.root.call(AUTH + "UserAdd", name="alice")
        self.root.call(AUTH + "UserGrantRole", user="alice", role="root")
        self.root.call(AUTH + "UserAdd", name="guest", password="secret")
        self.alice, self.guest = self.cluster.login("alice"), self.cluster.login("guest")

    def api(self, user: User) -> Api:
        return self.enterContext(UserApi(self.member.endpoint, user, SECONDS))

    def gateway(self, user: User, name: str) -> Any:
        try:
            with urllib.request.urlopen(self.member.client_url + "/v3/auth/authenticate",
                                        json.dumps({"name": name}).encode(), SECONDS,
                                        context=user.tls_context()) as reply:
                return json.load(reply)
        except urllib.error.HTTPError as error:
            return json.load(error)

    def test_no_other_certificate_becomes_the_user(self) -> None:
        self.start()
        for other in self.guest, self.member, MemberKey(self.member.trust_dir):
            self.assertRaisesRegex(Failed, WRONG, log_in, self.api(other), "alice")
            self.assertIn(WRONG, self.gateway(other, "alice")["message"])
        self.assertTrue(log_in(self.api(self.alice), "guest", "secret"))
        self.root.call(AUTH + "UserDelete", name="guest")
        self.assertRaisesRegex(Failed, "revoked", log_in, self.api(self.guest), "alice")

    def test_the_own_certificate_gets_no_token_that_outlives_it(self) -> None:
        self.start()
        self.assertEqual(log_in(self.api(self.alice), "alice"), "")
        record, = eventually("the login is audited", self.audited_logins)
        self.assertEqual((record["user"], record["certificate"]), ("alice", "alice"))
        self.assertTrue(self.gateway(self.alice, "alice")["token"])
        self.assertIn(WRONG, self.gateway(self.guest, "guest")["message"])
        self.root.call(AUTH + "UserChangePassword", name="alice")
        self.assertIn(WRONG, self.gateway(self.alice, "alice")["message"])
        self.alice.kvctl("--user", "alice:", "lock", "job", "--", "true")
        self.cluster.kvctl("cert", "revoke", key_id(self.alice))
        self.assertRaisesRegex(Failed, "revoked", log_in, self.api(self.alice), "alice")

    def test_the_own_certificate_does_not_replace_a_real_password(self) -> None:
        self.start()
        guest = self.api(self.guest)
        self.assertRaisesRegex(Failed, WRONG, log_in, guest, "guest")
        self.assertTrue(log_in(guest, "guest", "secret"))
        self.root.call(AUTH + "UserChangePassword", name="guest")
        self.assertEqual(log_in(guest, "guest"), "")
        self.root.call(AUTH + "UserChangePassword", name="guest", password="another")
        self.assertRaisesRegex(Failed, WRONG, log_in, guest, "guest")

        # Like a hash from 0.9.0, this one could be that of a removed password.
        self.root.call(AUTH + "UserChangePassword", name="guest",
                       hashedPassword=base64.b64encode(UNMARKED_HASH).decode())
        self.assertEqual(log_in(guest, "guest"), "")

    def test_a_user_from_the_mirror_has_no_real_password_until_one_is_set(self) -> None:
        self.start()
        source = self.enterContext(Cluster("empty-password-source", 1, FAST)).start_and_wait()
        self.enterContext(api_of(source.members[0])).call(AUTH + "UserAdd", name="app")
        await_request_ids([self.member])
        self.member.kvctl("mirror", "users", "--from", source.members[0].client_url)
        user = self.cluster.login("app")
        app = self.api(user)
        self.assertEqual(log_in(app, "app"), "")
        self.assertIn(WRONG, self.gateway(user, "app")["message"])
        self.root.call(AUTH + "UserChangePassword", name="app", password="secret")
        self.assertRaisesRegex(Failed, WRONG, log_in, app, "app")

    def audited_logins(self) -> list[Any]:
        with open(self.audit_log, encoding="utf-8") as file:
            return [json.loads(line) for line in file if "Authenticate" in line]

    def test_without_a_quorum_only_an_administrators_own_certificate_passes(self) -> None:
        self.start(size=3)
        self.cluster.wait_equal()
        for member in self.cluster.members[1:]:
            member.kill()
        eventually("the leader is lost",
                   lambda: self.member.metric("etcd_server_has_leader") == 0, SECONDS, 0.2)
        own, *refused = [
            self.api(user).begin(AUTH + "Authenticate", name=name)
            for user, name in ((self.alice, "alice"), (self.guest, "alice"), (self.guest, "guest"))]
        self.assertEqual(own.wait(SECONDS).token, "")
        for call in refused:
            self.assertRaisesRegex(Failed, "no leader", call.wait, SECONDS)


class Manual(unittest.TestCase):
    def start(self, cluster: Cluster) -> Api:
        self.member = self.enterContext(cluster).start_and_wait().members[0]
        api = self.enterContext(api_of(self.member))
        if isinstance(cluster, SecureCluster):
            api.channel = self.member.client.channel
        api.call(AUTH + "UserAdd", name="root", password="secret")
        api.call(AUTH + "UserGrantRole", user="root", role="root")
        api.call(AUTH + "UserAdd", name="closed", options={"no_password": True})
        return api

    def test_a_public_account_stays_open_with_few_warnings(self) -> None:
        api = self.start(Cluster("public", 1, FAST))
        api.call(AUTH + "UserAdd", name="public")
        api.call(AUTH + "AuthEnable")
        log_in(api, "root", "secret")
        for _ in range(50):
            self.assertTrue(log_in(api, "public"))
        self.member.terminate()
        users = [json.loads(line)["user"] for line in self.member.log_text().splitlines()
                 if '"empty-password"' in line]
        self.assertEqual(set(users), {"public"})
        self.assertLess(len(users), 50)

    def test_an_external_certificate_counts_if_it_names_a_user(self) -> None:
        cluster = SecureCluster("external", 1, {**FAST, "--client-cert-auth": None})
        api = self.start(cluster)
        api.call(AUTH + "UserAdd", name="public")
        api.call(AUTH + "AuthEnable")
        self.assertRaisesRegex(Failed, WRONG, log_in, api, "public")
        cert("client", cluster.pki, "shared")
        api.channel = SecureClient(self.member.endpoint, cluster.pki, "shared").channel
        self.assertTrue(log_in(api, "public"))

    def test_a_retried_removal_is_applied_once(self) -> None:
        api = self.start(Cluster("retry", 1, FAST))
        await_request_ids([self.member])
        request_id = (("kvd-request-id", api.call("kvd.v1.History/NewRequestID").id),)
        api.call(AUTH + "UserChangePassword", request_id, name="root")
        for method, fields in ("UserChangePassword", {"password": "new"}), ("UserDelete", {}):
            api.call(AUTH + method, name="root", **fields)
            before = api.call(AUTH + "AuthStatus").authRevision
            api.call(AUTH + "UserChangePassword", request_id, name="root")
            self.assertEqual(api.call(AUTH + "AuthStatus").authRevision, before)

    def test_an_isolated_member_confirms_no_removal(self) -> None:
        cluster = Cluster("isolated", 3, FAST)
        api = self.start(cluster)
        for member in cluster.members[1:]:
            member.kill()
        with self.assertRaisesRegex(Failed, "DEADLINE_EXCEEDED|UNAVAILABLE"):
            api.call(AUTH + "UserChangePassword", timeout=2, name="closed")

    def test_a_minimum_length_refuses_the_empty_password(self) -> None:
        api = self.start(Cluster("minimum", 1, {**FAST, "--min-password-length": "1"}))
        for method, name in ("UserAdd", "public"), ("UserChangePassword", "root"):
            self.assertRaisesRegex(Failed, "at least 1", api.call, AUTH + method, name=name)
        api.call(AUTH + "UserChangePassword", name="closed")


if __name__ == "__main__":
    report.main()
