#!/usr/bin/env tests/tools/python
"""Commands about a user end that user's leases, but no other user's, and pass on no lock before
the deadline on which its holder relies. kvctl top names the user who was granted a lease."""

import json
import time
import unittest
from typing import Any

from tests.harness import report
from tests.harness import secure  # noqa: F401 (before grpc is loaded)
from tests.harness.api import Api
from tests.harness.app_cluster import UserApi, api_of
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.managed import ManagedCluster

STAGE = 2
NEEDS = ["servers"]

LONG_TTL = 3600
SECONDS = 60


def grant(api: Api, ttl: int = LONG_TTL) -> int:
    return int(api.call("etcdserverpb.Lease/LeaseGrant", TTL=ttl).ID)


def renew(api: Api, lease: int) -> int:
    stream = api.stream("etcdserverpb.Lease/LeaseKeepAlive")
    stream.send(ID=lease)
    ttl = int(stream.read(SECONDS).TTL)
    stream.cancel()
    return ttl


def acquire(api: Api, name: bytes, lease: int) -> Any:
    return api.begin("kvd.v1.Lock/Acquire", name=name, lease=lease, hold="h", wait_ms=-1)


class UserLeases(unittest.TestCase):
    cluster: ManagedCluster
    root: Api

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = ManagedCluster("user-leases", size=1, options={"--bcrypt-cost": "4"})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.members[0].timeout = "%ds" % SECONDS
        cls.cluster.start_and_wait()
        cls.cluster.kvctl("role", "add", "app")
        cls.cluster.kvctl("role", "grant-permission", "app", "readwrite", "/app/", "--prefix")
        cls.root = api_of(cls.cluster.members[0])
        cls.addClassCleanup(cls.root.close)

    def log_in(self, name: str) -> Api:
        user = self.cluster.login(name)
        self.cluster.kvctl("user", "grant-role", name, "app")
        api = UserApi(self.cluster.members[0].endpoint, user, SECONDS)
        self.addCleanup(api.close)
        return api

    def queue(self, name: bytes, length: int) -> Any:
        def has_length() -> Any:
            holds = self.root.call("kvd.v1.Lock/Inspect", name=name).line
            return len(holds) == length and holds
        return eventually("the queue has %d entries" % length, has_length, SECONDS)

    def exists(self, key: bytes) -> bool:
        return bool(self.root.call("etcdserverpb.KV/Range", key=key).count)

    def test_an_isolated_holder_keeps_its_lock_until_its_deadline(self) -> None:
        """The holder hears nothing after its last renewal."""
        holder, ttl = self.log_in("isolated"), 5
        successor = grant(self.root)
        deadline = time.monotonic() + ttl
        acquire(holder, b"/app/isolated", grant(holder, ttl)).wait(SECONDS)
        waiter = acquire(self.root, b"/app/isolated", successor)

        self.cluster.kvctl("user", "delete", "isolated")

        self.assertTrue(waiter.wait(SECONDS).acquired)
        self.assertGreaterEqual(time.monotonic(), deadline)

    def test_a_closed_lease_is_lost_also_for_a_new_user_of_the_same_name(self) -> None:
        old = self.log_in("twice")
        closed, revoked = grant(old), grant(old)
        token = acquire(old, b"/app/twice", closed).wait(SECONDS).token
        old.call("etcdserverpb.KV/Put", key=b"/app/revoked", lease=revoked)
        waiter = acquire(self.root, b"/app/twice", grant(self.root))
        self.queue(b"/app/twice", 2)

        said = self.cluster.kvctl("user", "delete", "twice")
        new = self.log_in("twice")

        self.assertEqual(said.stdout, "User twice deleted\n")
        self.assertRegex(said.stderr, "lock /app/twice: lease %016x is closed.* in .*\n"
                         ".*kvctl lock release.*\n1 lease of twice revoked" % closed)
        self.assertFalse(self.exists(b"/app/revoked"))
        self.assertEqual(renew(new, closed), 0)
        with self.assertRaisesRegex(Failed, "lease already exists"):
            new.call("etcdserverpb.Lease/LeaseGrant", ID=closed, TTL=60)
        with self.assertRaisesRegex(Failed, "not held with this token"):
            new.call("etcdserverpb.KV/Put", key=b"/app/x",
                     fence={"name": b"/app/twice", "token": token})
        self.assertRegex(self.cluster.kvctl("lock", "show", "/app/twice").stdout,
                         r"1\. closed .*\n *2\. waits ")
        self.assertIn("Its lease is closed", self.cluster.kvctl("why", "/app/twice").stdout)

        self.cluster.kvctl("lock", "release", "/app/twice", "--token", str(token), "--reason",
                           "stopped", "--yes")
        self.assertTrue(waiter.wait(SECONDS).acquired)

    def test_undo_and_recover_skip_the_keys_of_a_closed_lease(self) -> None:
        user = self.log_in("vandal")
        lease = grant(user)
        acquire(user, b"/app/vandal", lease).wait(SECONDS)
        user.call("etcdserverpb.KV/Put", key=b"/app/lost/leased", lease=lease)
        before = user.call("etcdserverpb.KV/Put", key=b"/app/lost/plain").header.revision
        deleted = user.call("etcdserverpb.KV/DeleteRange", key=b"/app/lost/",
                            range_end=b"/app/lost0").header.revision
        self.cluster.kvctl("user", "delete", "vandal")

        for command in (("undo", str(deleted)), ("recover", "/app/lost/", "--rev", str(before))):
            self.cluster.kvctl(*command)
            self.assertEqual((self.exists(b"/app/lost/plain"), self.exists(b"/app/lost/leased")),
                             (True, False))
            self.cluster.kvctl("del", "/app/lost/plain")

    def test_calls_of_a_closed_lease_fail_instead_of_waiting(self) -> None:
        """A password change leaves the calls of a certificate open."""
        user = self.log_in("waiting")
        leases = [grant(user), grant(user)]
        acquire(self.root, b"/app/waiting", grant(self.root)).wait(SECONDS)
        calls = [acquire(user, b"/app/waiting", leases[0]),
                 user.begin("v3lockpb.Lock/Lock", name=b"/app/waiting", lease=leases[1])]
        self.queue(b"/app/waiting", 3)

        self.cluster.kvctl("user", "passwd", "waiting", "--revoke-leases", "--interactive=false",
                           stdin="password\n")

        calls.append(user.begin("v3lockpb.Lock/Lock", name=b"/app/waiting", lease=leases[1]))
        for call in calls:
            with self.assertRaisesRegex(Failed, "its lease ended|session is expired"):
                call.wait(SECONDS)

    def test_other_commands_about_a_user_pass_no_lock_on(self) -> None:
        user = self.log_in("demoted")
        token = acquire(user, b"/app/demoted", grant(user)).wait(SECONDS).token
        self.addCleanup(acquire(self.root, b"/app/demoted", grant(self.root)).cancel)
        self.queue(b"/app/demoted", 2)

        self.cluster.kvctl("user", "passwd", "demoted", "--interactive=false", stdin="password\n")
        self.cluster.kvctl("user", "revoke-role", "demoted", "app")
        self.root.call("etcdserverpb.Auth/UserDelete", name="demoted")

        first = self.queue(b"/app/demoted", 2)[0]
        self.assertEqual((first.token, first.granted), (token, True))

    def test_deleting_the_editor_of_a_key_keeps_the_lease_of_the_service(self) -> None:
        service, editor = self.log_in("service"), self.log_in("editor")
        lease = grant(service)
        service.call("etcdserverpb.KV/Put", key=b"/app/web", lease=lease)
        editor.call("etcdserverpb.KV/Put", key=b"/app/web", value=b"new", ignore_lease=True)

        self.assertIn("1 lease kept", self.cluster.kvctl("user", "delete", "editor").stderr)

        self.assertTrue(self.exists(b"/app/web"))
        self.assertEqual(renew(service, lease), LONG_TTL)

    def test_top_names_the_user_who_leaks_leases(self) -> None:
        user = self.log_in("leaky")
        leases = [grant(user) for _ in range(5)]
        self.root.call("etcdserverpb.KV/Put", key=b"/app/borrowed", lease=leases[0])

        top = json.loads(self.cluster.kvctl("top", "--duration", "10ms", "-w", "json").stdout)

        self.assertEqual([row["leases"] for row in top["users"] if row.get("name") == "leaky"], [5])


if __name__ == "__main__":
    report.main()
