#!/usr/bin/env tests/tools/python
"""The client port of a managed cluster admits only listed keys (docs/adr/0041-managed-trust.md).

The tests sign their certificates with the test cluster's own CA key.
"""

import contextlib
import hashlib
import http.client
import json
import os
import secrets
import socket
import ssl
import threading
import unittest
from typing import Any, Callable, Iterator, Optional

from tests.harness import api, enrolling, ports, report
from tests.harness.client import CHANNEL_OPTIONS, Failed, Refused, Unknown
from tests.harness.cluster import eventually
from tests.harness.managed import ManagedCluster, ManagedMember
from tests.harness.secure import grpc, read

STAGE = 2
NEEDS = ["servers"]

SECONDS = 60
UNLISTED = "key is revoked or not listed"
ENROLL = "kvd.v1.Trust/Enroll"
RANGE = "etcdserverpb.KV/Range"
PUT = "etcdserverpb.KV/Put"
AUTH = "etcdserverpb.Auth/"
PAGES = ("/health", "/livez", "/readyz", "/version", "/metrics", "/console/")


class Identity:
    """A key, and a certificate for it from the member's CA. Nothing lists the key."""

    def __init__(self, member: ManagedMember, folder: str, name: str, key_path: str = "") -> None:
        self.key = enrolling.Key(folder, key_path)
        self.trust_dir = member.trust_dir
        self.ca = os.path.join(self.trust_dir, "ca.crt")
        self.certificate = self.key.certificate + ".signed"
        enrolling.openssl("req", "-x509", "-key", self.key.path, "-subj", "/CN=" + name,
                          "-CA", self.ca, "-CAkey", os.path.join(self.trust_dir, "ca.key"),
                          "-addext", "basicConstraints=CA:FALSE", "-out", self.certificate)
        self.context = ssl.create_default_context(cafile=self.ca)
        self.context.load_cert_chain(self.certificate, self.key.path)

    def api(self, member: ManagedMember) -> api.Api:
        return secure_api(member, self.ca, self.key.path, self.certificate)

    def https(self, member: ManagedMember,
              session: Optional[ssl.SSLSession] = None) -> http.client.HTTPConnection:
        """Returns after the handshake."""
        connection = http.client.HTTPConnection(member.host, member.client_port, SECONDS)
        connection.connect()
        connection.sock = self.context.wrap_socket(connection.sock, server_hostname=member.host,
                                                   session=session)
        return connection


def secure_api(member: ManagedMember, *files: str) -> api.Api:
    """files: the CA, the key and the certificate."""
    caller = api.Api(member.endpoint, SECONDS)
    caller.close()
    caller.channel = grpc.secure_channel(
        member.endpoint, grpc.ssl_channel_credentials(*map(read, files)), CHANNEL_OPTIONS)
    return caller


def administrator(member: ManagedMember) -> api.Api:
    files = member.credentials()
    return secure_api(member, files["cacert"], files["key"], files["cert"])


def enrolling_api(member: ManagedMember, key: enrolling.Key, source: str = "127.0.0.1") -> api.Api:
    listener = socket.create_server(("127.0.0.1", 0))
    listener.settimeout(SECONDS)
    caller = api.Api("127.0.0.1:%d" % listener.getsockname()[1], SECONDS)
    threading.Thread(target=enrolling.relay, args=(listener, member.client_port, key, source),
                     daemon=True).start()
    return caller


def reply_of(connection: http.client.HTTPConnection) -> tuple[int, str]:
    reply = connection.getresponse()
    return reply.status, reply.read().decode()


def get(connection: http.client.HTTPConnection, path: str) -> tuple[int, str]:
    connection.request("GET", path)
    return reply_of(connection)


def failure_of(caller: api.Api, name: str, metadata: Any = None) -> Optional[Failed]:
    """Calls any kind of method with an empty request."""
    if any(api.methods[name].streams):
        stream = caller.stream(name, metadata)
        try:
            return stream.wait_end(SECONDS)  # type: ignore[no-any-return]
        finally:
            stream.cancel()
    try:
        caller.call(name, metadata)
    except Failed as error:
        return error
    return None


@contextlib.contextmanager
def paused(*members: ManagedMember) -> Iterator[None]:
    for member in members:
        member.pause()
    try:
        yield
    finally:
        for member in members:
            member.resume()


class Base(unittest.TestCase):
    cluster: ManagedCluster

    def connect(self, identity: Identity, member: ManagedMember) -> api.Api:
        return self.enterContext(identity.api(member))

    def https(self, identity: Identity, member: ManagedMember) -> http.client.HTTPConnection:
        return self.enterContext(contextlib.closing(identity.https(member)))

    def as_root(self, name: str, /, **fields: Any) -> Any:
        with administrator(self.leader) as caller:
            return caller.call(name, **fields)

    def setUp(self) -> None:
        self.leader: ManagedMember = self.cluster.leader()

    def sign(self, name: str, key_path: str = "") -> Identity:
        return Identity(self.cluster.members[0], self.cluster.folder, name, key_path)

    def list_key(self, identity: Identity, user: str = "root") -> Identity:
        secret = secrets.token_bytes(32)
        self.as_root("kvd.v1.Trust/Invite", id=hashlib.sha256(secret).digest(), user=user)
        enrolling.enroll(self.leader.client_port, identity.key, secret=secret,
                         user_key=identity.key.public, host="test")
        return identity

    def revoke(self, identity: Identity) -> None:
        self.as_root("kvd.v1.Trust/Revoke", keys=[identity.key.id])

    def assert_fails(self, error: Optional[Failed], text: str, what: str = "") -> None:
        self.assertIn(text, str(error), what)
        self.assertIsInstance(error, Refused, what)


class ThreeMembers(Base):
    @classmethod
    def setUpClass(cls) -> None:
        # Pauses must not cause elections.
        cls.cluster = ManagedCluster("listed-keys", options={
            "--bcrypt-cost": "4", "--election-timeout": "3000"})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()
        with administrator(cls.cluster.leader()) as root:
            root.call(AUTH + "UserAdd", name="app", password="secret")
            root.call(AUTH + "UserAdd", name="operator", password="secret")
            root.call(AUTH + "UserGrantRole", user="operator", role="root")

    def token(self) -> str:
        """A valid one with the root role."""
        return str(self.as_root(AUTH + "Authenticate", name="operator", password="secret").token)

    def served_methods(self) -> list[str]:
        return [name for name in api.methods if name not in (ENROLL, "kvd.v1.Discovery/Ask") and
                not name.startswith("opentelemetry.")]

    def test_a_certificate_from_the_ca_is_refused_on_every_route(self) -> None:
        forged, token = self.sign("root"), self.token()
        for name in self.served_methods():
            with forged.api(self.leader) as caller:
                self.assert_fails(failure_of(caller, name, (("token", token),)), UNLISTED, name)
        self.assert_fails(failure_of(self.connect(forged, self.leader), RANGE), UNLISTED)
        for path in PAGES:
            status, text = get(self.https(forged, self.leader), path)
            self.assertEqual((status, UNLISTED in text), (403, True), path)
        connection = self.https(forged, self.leader)
        connection.request("POST", "/v3/kv/range", '{"key": "aw=="}', {"Authorization": token})
        self.assertIn(UNLISTED, reply_of(connection)[1])

    def test_refusals_are_audited(self) -> None:
        call, page = self.sign("refused-call"), self.sign("refused-page")
        failure_of(self.connect(call, self.leader), RANGE)
        get(self.https(page, self.leader), "/version")
        self.await_audit(call, UNLISTED, "refused-call")
        self.await_audit(page, UNLISTED, "refused-page")

    def test_the_audit_log_distinguishes_the_keys_of_one_user(self) -> None:
        for identity in (self.list_key(self.sign("root")), self.list_key(self.sign("root"))):
            self.connect(identity, self.leader).call(AUTH + "RoleList")
            self.await_audit(identity, "RoleList", '"user":"root"')
            self.assertIn(identity.key.id.hex()[:16], self.leader.kvctl("cert", "list").stdout)

    def await_audit(self, identity: Identity, *texts: str) -> None:
        texts += ('"key":"%s"' % identity.key.id.hex()[:16],)
        path = os.path.join(self.leader.dir, "audit.log")
        eventually("an audit record has " + " and ".join(texts), lambda: any(
            all(text in line for text in texts) for line in read(path).decode().splitlines()))

    def test_a_listed_key_is_only_its_own_identity(self) -> None:
        app = self.list_key(self.sign("app"), "app")
        caller = self.connect(app, self.leader)
        self.assertEqual(caller.call("kvd.v1.Trust/GetAuthority").caller.user, "app")
        renamed = self.sign("root", app.key.path)
        self.assert_fails(failure_of(self.connect(renamed, self.leader), RANGE), UNLISTED)

        member = self.sign("root", os.path.join(self.leader.trust_dir, "member.key"))
        self.assertEqual(get(self.https(member, self.leader), "/version")[0], 200)
        self.assert_fails(failure_of(self.connect(member, self.leader), RANGE),
                          "user name is empty")

    def test_revocation_ends_streams_waits_and_connections(self) -> None:
        member = self.cluster.followers()[0]
        victim, other = self.list_key(self.sign("root")), self.list_key(self.sign("root"))
        caller, bystander = self.connect(victim, member), self.connect(other, member)
        leases = [caller.call("etcdserverpb.Lease/LeaseGrant", TTL=600).ID for _ in range(2)]
        watches = [each.stream("etcdserverpb.Watch/Watch") for each in (bystander, caller)]
        for watch in watches:
            self.addCleanup(watch.cancel)
            watch.send(create_request={"key": b"watched"})
            self.assertTrue(watch.read(SECONDS).created)
        # More than one event-loop iteration ends.
        probes = [caller.stream("grpc.health.v1.Health/Watch", eager=False).replies()
                  for _ in range(300)]
        for probe in probes:
            next(probe)
        renewals = caller.stream("etcdserverpb.Lease/LeaseKeepAlive")
        self.addCleanup(renewals.cancel)
        renewals.send(ID=leases[0])
        self.assertEqual(renewals.read(SECONDS).TTL, 600)
        bystander.call("v3lockpb.Lock/Lock", name=b"lock", lease=leases[0])
        waiter = caller.begin("v3lockpb.Lock/Lock", name=b"lock", lease=leases[1])

        def queue_length() -> int:
            return int(bystander.call(RANGE, key=b"lock/", range_end=b"lock0").count)

        eventually("the waiter is queued", lambda: queue_length() == 2)
        idle = self.https(victim, member)
        self.assertEqual(get(idle, "/version")[0], 200)

        self.revoke(victim)
        for stream in (watches[1], renewals):
            self.assert_fails(stream.wait_end(SECONDS), UNLISTED)
        for probe in probes:
            self.assertRaisesRegex(Refused, UNLISTED, list, probe)
        with self.assertRaisesRegex(Refused, UNLISTED):
            waiter.wait(SECONDS)
        eventually("the waiter has left the queue", lambda: queue_length() == 1)
        bystander.call(PUT, key=b"watched")
        self.assertEqual(len(watches[0].read(SECONDS).events), 1)

        assert isinstance(idle.sock, ssl.SSLSocket)
        session = idle.sock.session
        idle.sock.settimeout(SECONDS / 2)  # before the member would close it for being idle
        self.assertEqual(idle.sock.recv(1), b"")
        with contextlib.closing(victim.https(member, session)) as resumed:
            assert isinstance(resumed.sock, ssl.SSLSocket)
            self.assertTrue(resumed.sock.session_reused)
            self.assertEqual(get(resumed, "/version")[0], 403)

    def test_a_client_that_revokes_its_own_key_learns_the_outcome(self) -> None:
        identity = self.list_key(self.sign("root"))
        self.connect(identity, self.leader).call("kvd.v1.Trust/Revoke", keys=[identity.key.id])
        self.assert_fails(failure_of(self.connect(identity, self.leader), RANGE), UNLISTED)

    def ask_while_behind(self, identity: Identity, change: Callable[[Identity], Any],
                         requests: dict[str, Any]) -> list[tuple[int, str]]:
        """The requests reach a follower that has not applied the change."""
        member, token = self.cluster.followers()[0], self.token()
        connections = [self.https(identity, member) for _ in requests]
        with administrator(member) as caller:
            caller.call(RANGE, key=b"k")  # it knows the token, and is up to date
        with paused(member):
            change(identity)
            for connection, (path, body) in zip(connections, requests.items()):
                connection.request("POST" if body else "GET", path, body and json.dumps(body),
                                   {"Authorization": token})
        return [reply_of(connection) for connection in connections]

    def test_a_lagging_member_accepts_a_new_key(self) -> None:
        for status, text in self.ask_while_behind(self.sign("root"), self.list_key, {
                "/v3/kv/range": {"key": "aw==", "serializable": True}, "/version": None}):
            self.assertEqual(status, 200, text)

    def test_a_lagging_member_neither_writes_nor_reads_for_a_revoked_key(self) -> None:
        lease = self.as_root("etcdserverpb.Lease/LeaseGrant", TTL=600).ID
        for _, text in self.ask_while_behind(self.list_key(self.sign("root")), self.revoke, {
                "/v3/kv/put": {"key": "bGF0ZQ=="}, "/v3/kv/range": {"key": "aw=="},
                "/v3/lease/keepalive": {"ID": lease}}):
            self.assertIn(UNLISTED, text)
        self.assertEqual(self.as_root(RANGE, key=b"late").count, 0)

    def test_enrollment_and_other_calls_do_not_share_connections(self) -> None:
        listed, token = self.list_key(self.sign("root")), self.token()
        self.assert_fails(failure_of(self.connect(listed, self.leader), ENROLL), "kvd-enroll")
        with enrolling_api(self.leader, listed.key) as caller:
            for name in self.served_methods():
                self.assert_fails(failure_of(caller, name, (("token", token),)), "kvd-enroll", name)

    def test_one_address_cannot_use_up_the_enrollment_rate(self) -> None:
        key = enrolling.Key(self.cluster.folder)
        with enrolling_api(self.leader, key, "127.0.0.2") as greedy, \
                enrolling_api(self.leader, key, "127.0.0.3") as other:
            def limited() -> Optional[Failed]:
                error = failure_of(greedy, ENROLL)
                return error if "too many enrollment" in str(error) else None

            error = eventually("the rate limit is reached", limited, pause=0)
            self.assertGreater(int(error.trailers["grpc-retry-pushback-ms"]), 0)
            for _ in range(10):
                self.assert_fails(failure_of(other, ENROLL), "malformed")

    def test_without_a_quorum_known_keys_are_served_and_others_are_not_judged(self) -> None:
        known, unknown = self.list_key(self.sign("root")), self.sign("root")
        member = self.cluster.followers()[0]
        self.connect(known, member).call(RANGE, key=b"k")
        with paused(*(other for other in self.cluster.members if other is not member)):
            self.connect(known, member).call(RANGE, key=b"k", serializable=True)
            with self.assertRaises(Unknown):
                self.connect(unknown, member).call(RANGE, timeout=0.5, key=b"k", serializable=True)
        self.cluster.wait_writable(member)


class OneMember(Base):
    def setUp(self) -> None:
        self.cluster = self.enterContext(ManagedCluster("listed-keys-single", size=1))
        self.leader = self.cluster.members[0]

    def test_a_plaintext_listener_needs_a_password_from_the_first_request_on(self) -> None:
        endpoint = "127.0.0.1:%d" % ports.take()
        urls = "%s,http://%s" % (self.leader.client_url, endpoint)
        self.cluster.extra = {"--bcrypt-cost": "4", "--listen-client-urls": urls}
        self.cluster.init()
        self.cluster.start(self.leader)

        def needs_a_user() -> bool:
            with api.Api(endpoint, SECONDS) as caller:
                try:
                    caller.call(PUT, key=b"intruder")
                except Failed as error:
                    return "user name is empty" in error.text
            return True

        eventually("an anonymous write is answered", needs_a_user, pause=0)
        self.cluster.wait_ready(self.leader)
        self.as_root(AUTH + "UserAdd", name="operator", password="secret")
        self.as_root(AUTH + "UserGrantRole", user="operator", role="root")
        with api.Api(endpoint, SECONDS) as caller:
            token = caller.call(AUTH + "Authenticate", name="operator", password="secret").token
            self.assertEqual(caller.call(RANGE, (("token", token),), key=b"intruder").count, 0)

    def test_a_member_without_a_state_serves_only_probes_with_a_member_key(self) -> None:
        self.cluster.start_and_wait()
        joiner = self.cluster.new_member()
        self.cluster.enroll(joiner, self.cluster.invite())
        self.leader.kill()
        self.cluster.start(joiner)
        probe = self.sign("probe", os.path.join(joiner.trust_dir, "member.key"))
        self.assertEqual(eventually("it responds", lambda: get(self.https(probe, joiner),
                                                               "/version"))[0], 200)
        status, text = get(self.https(self.sign("root"), joiner), "/version")
        self.assertEqual((status, "does not have the cluster's keys" in text), (503, True))

    def test_dropping_the_old_ca_closes_no_connection(self) -> None:
        self.cluster.start_and_wait()
        identity = self.list_key(self.sign("root"))
        caller = self.connect(identity, self.leader)
        watch = caller.stream("etcdserverpb.Watch/Watch")
        self.addCleanup(watch.cancel)
        watch.send(create_request={"key": b"watched"})
        self.assertTrue(watch.read(SECONDS).created)

        next_ca_id = caller.call("kvd.v1.Trust/Rotate").authority.next_ca_id
        users = [key.id for key in caller.call("kvd.v1.Trust/List").keys if key.user]
        eventually("the rotation is finishing", lambda: caller.call(
            "kvd.v1.Trust/Rotate", finish=True, next_ca_id=next_ca_id, skip=users))

        def rejects_the_old_ca() -> bool:
            try:
                with contextlib.closing(identity.https(self.leader)) as connection:
                    get(connection, "/version")
            except ssl.SSLError as error:
                return error.reason == "TLSV1_ALERT_UNKNOWN_CA"
            return False

        identity.context.check_hostname = False
        identity.context.verify_mode = ssl.CERT_NONE
        eventually("new connections need the new CA", rejects_the_old_ca)
        caller.call(PUT, key=b"watched")
        self.assertEqual(len(watch.read(SECONDS).events), 1)


if __name__ == "__main__":
    report.main()
