#!/usr/bin/env tests/tools/python
"""The Trust service of a managed cluster, at the protocol level: invitations and Enroll."""

import base64
import concurrent.futures
import contextlib
import hashlib
import json
import os
import socket
import threading
import time
import unittest
from typing import Any, Callable, Iterator

from tests.harness import api, ports, report
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.enrolling import SECONDS, Key, enroll, openssl
from tests.harness.managed import BREAKABLE, ManagedCluster

STAGE = 2
NEEDS = ["servers"]

PROBE = b"0123456789abcdef"
USERS, PRESENTS = 2, 2  # Authority.Phase and ListedKey.Progress
TRANSIENT = ("too many enrollment requests", "does not have the cluster's keys yet",
             "unhealthy cluster", "no leader", "request timed out")


def read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def as_root(member: Any, method: str, /, **fields: Any) -> Any:
    with member.connect(member.endpoint) as root, api.Api(member.endpoint, SECONDS) as caller:
        caller.close()
        caller.channel = root.channel
        return caller.call(method, **fields)


def ask(member: Any, key: Key, **fields: Any) -> Any:
    """Returns the response, or the text of the error. Repeats the call as a client must."""
    fields.setdefault("user_key", key.public)

    def attempt() -> Any:
        try:
            return enroll(member.client_port, key, **fields)
        except Failed as failed:
            if any(text in failed.text for text in TRANSIENT):
                raise
            return failed.text
    return eventually("Enroll gets a final response", attempt, SECONDS, 0.1)


def together(*calls: Callable[[], Any]) -> list[Any]:
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        return [future.result() for future in [pool.submit(call) for call in calls]]


def sha256(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()


def in_memory(pid: int, needles: list[bytes]) -> bool:
    with open("/proc/%d/maps" % pid, encoding="utf-8") as maps, \
            open("/proc/%d/mem" % pid, "rb", 0) as memory:
        for span, rights in (line.split()[:2] for line in maps):
            start, end = (int(number, 16) for number in span.split("-"))
            if rights.startswith("rw"):
                memory.seek(start)
                content = memory.read(end - start)
                if any(needle in content for needle in needles):
                    return True
    return False


def url(port: int) -> str:
    return "https://127.0.0.1:%d" % port


@contextlib.contextmanager
def greeter(port: int, greeting: bytes) -> Iterator[list[socket.socket]]:
    """Listens, and sends the greeting on each connection. Yields the connections."""
    accepted: list[socket.socket] = []

    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                accepted.append(listener.accept()[0])
                accepted[-1].sendall(greeting)

    with socket.create_server(("127.0.0.1", port)) as listener:
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield accepted
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()
            for connection in accepted:
                connection.close()


class Base(unittest.TestCase):
    cluster: Any
    first: Any
    tokens: list[str]  # from kvd init

    @classmethod
    def start(cls, size: int) -> None:
        cls.cluster = ManagedCluster("enroll-" + cls.__name__.lower(), size=size, server=BREAKABLE,
                                     options={"--max-txn-ops": "77"})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.init()
        cls.tokens = list(cls.cluster.tokens)
        cls.cluster.start_and_wait()
        cls.first = cls.cluster.members[0]
        cls.add_user("app")

    @classmethod
    def add_user(cls, name: str) -> None:
        as_root(cls.first, "etcdserverpb.Auth/UserAdd", name=name, options={"no_password": True})

    def arm(self, member: Any, text: str) -> None:
        loaded = member.log_text().count("loaded the failpoints file")
        member.arm(text)
        eventually("the failpoints are loaded",
                   lambda: member.log_text().count("loaded the failpoints file") > loaded)

    def trust(self, method: str, /, **fields: Any) -> Any:
        return as_root(self.first, "kvd.v1.Trust/" + method, **fields)

    def key(self) -> Key:
        return Key(self.cluster.folder)

    def invite(self, **fields: Any) -> bytes:
        secret = os.urandom(32)
        self.trust("Invite", id=sha256(secret), **fields)
        return secret

    def listed(self) -> dict[bytes, Any]:
        return {key.id: key for key in self.trust("List").keys}

    def members(self) -> list[int]:
        reply = as_root(self.first, "etcdserverpb.Cluster/MemberList", linearizable=True)
        return [member.ID for member in reply.members]

    def last_index(self) -> int:
        return as_root(self.first, "etcdserverpb.Maintenance/Status").lastLogIndex

    def granted(self, reply: Any) -> Any:
        self.assertNotIsInstance(reply, str)
        return reply

    def refused(self, reply: Any, text: str) -> None:
        self.assertIsInstance(reply, str)
        self.assertIn(text, reply)

    def joining(self, secret: bytes, **join: Any) -> dict[str, Any]:
        """The fields of a new member's request."""
        return {"secret": secret, "user_key": self.key().public, "host": "host",
                "join": {"name": "new", "peer_url": url(ports.take()), **join}}

    def remove_later(self, reply: Any) -> Any:
        self.addCleanup(as_root, self.first, "etcdserverpb.Cluster/MemberRemove",
                        ID=self.granted(reply).join.member_id)
        return reply

    def assert_issued(self, reply: Any, key: Key, user: str, ca: bytes) -> None:
        pem = openssl("x509", "-inform", "DER", data=self.granted(reply).certificate)
        path = os.path.join(self.cluster.folder, "issuer.crt")
        openssl("x509", "-inform", "DER", "-out", path, data=ca)
        openssl("verify", "-purpose", "sslclient", "-CAfile", path, data=pem)
        shown = openssl("x509", "-noout", "-subject", "-nameopt", "RFC2253", "-pubkey", "-ext",
                        "extendedKeyUsage", data=pem)
        self.assertIn(b"subject=CN=%s\n" % user.encode(), shown)
        self.assertIn(openssl("pkey", "-in", key.path, "-pubout"), shown)
        self.assertNotIn(b"Server", shown)


class OneMember(Base):
    @classmethod
    def setUpClass(cls) -> None:
        cls.start(1)

    def test_a_user_token_admits_one_key_as_its_user(self) -> None:
        key, secret = self.key(), self.invite(user="app")
        for fields in ({"secret": secret}, {"secret": secret}, {}):
            reply = self.granted(ask(self.first, key, host="laptop", **fields))
            self.assert_issued(reply, key, "app", reply.authority.ca)
            self.assertFalse(reply.HasField("join"))
            self.assertEqual(list(reply.endpoints), [url(self.first.client_port)])
        self.assertEqual((self.listed()[key.id].user, self.listed()[key.id].name),
                         ("app", "laptop"))
        self.refused(ask(self.first, self.key(), secret=secret), "already been used")
        self.refused(ask(self.first, key, user_key=self.key().public), "malformed")

    def test_rejections_checks_and_retries_propose_nothing(self) -> None:
        key, other, port = self.key(), self.key(), ports.take()
        for_user, for_member = self.invite(user="app"), self.invite()
        user, used = self.key(), self.invite(user="app")
        self.granted(ask(self.first, user, secret=used))
        good = self.joining(for_member, peer_url=url(port), probe=PROBE)

        def joins(**join: Any) -> dict[str, Any]:
            return dict(good, join=dict(good["join"], **join))

        cases = [({}, "not listed"), ({"user_key": other.public}, "not listed"),
                 ({"secret": os.urandom(32)}, "does not know this token"),
                 (dict(good, secret=os.urandom(32)), "does not know this token"),
                 (dict(good, secret=sha256(for_member)), "does not know this token"),
                 ({"secret": for_member}, "wrong kind"),
                 (dict(good, secret=for_user), "wrong kind"),
                 ({"secret": for_user, "user_key": other.public}, "malformed"),
                 (dict(good, user_key=key.public), "malformed"),
                 (dict(good, user_key=b"no key"), "malformed"),
                 (dict(good, user_key=user.public), "another identity"),
                 (joins(name="a,b"), "malformed"),
                 (joins(name=self.first.name), "has this name"),
                 (joins(peer_url="http://127.0.0.1:%d" % port), "URLs are invalid"),
                 (joins(peer_url=url(self.first.peer_port)), "already exists")]
        before = self.last_index()
        with greeter(port, PROBE) as connections:
            for fields, text in cases:
                with self.subTest(fields):
                    self.refused(ask(self.first, key, **fields), text)
            self.assertEqual(connections, [])
            checked = self.granted(ask(self.first, key, check_only=True, **good))
            self.assertEqual(len(connections), 1)
        self.assertEqual({field.name for field, _ in checked.ListFields()},
                         {"header", "now_ms", "user", "join"})
        self.assertEqual({field.name for field, _ in checked.join.ListFields()},
                         {"name", "members", "settings"})
        checked = self.granted(ask(self.first, key, secret=for_user, check_only=True))
        self.assertEqual((checked.user, checked.certificate), ("app", b""))
        self.granted(ask(self.first, user, secret=used))
        self.assertEqual(self.last_index(), before)

    def test_the_probe_names_the_cause_and_adds_no_member(self) -> None:
        key, secret = self.key(), self.invite()
        closed, foreign, silent, full = (ports.take() for _ in range(4))

        def probe(port: int) -> Callable[[], Any]:
            fields = self.joining(secret, peer_url=url(port), probe=PROBE)
            return lambda: ask(self.first, key, **fields)

        # The kernel drops connection attempts to a listener whose queue is full.
        with greeter(foreign, b"SSH-2.0-confidential\r\n"), greeter(silent, b""), \
                socket.create_server(("127.0.0.1", full), backlog=0), \
                socket.create_connection(("127.0.0.1", full)):
            texts = together(*map(probe, (closed, foreign, silent, full)))
        for text, cause in zip(texts, ("was refused", "another service", "another service",
                                       "timed out")):
            self.refused(text, "cannot connect to the new member's peer URL")
            self.assertIn(cause, text)
            self.assertNotIn("SSH", text)
        self.assertEqual(len(self.members()), 1)

    def test_members_join_together_before_any_has_started(self) -> None:
        def joiner() -> Callable[[], Any]:
            key, fields = self.key(), self.joining(self.invite(), name="m1", rename=True)
            return lambda: ask(self.first, key, **fields)

        replies = together(joiner(), joiner()) + [joiner()()]
        names = [self.remove_later(reply).join.name for reply in replies]
        self.assertEqual(sorted(names), ["m1-2", "m1-3", "m1-4"])
        join = replies[-1].join
        self.assertEqual([member.isLearner for member in join.members], [False] * 4)
        self.assertEqual(len(join.trust.members), 4)
        self.assertEqual(sha256(openssl("pkey", "-pubout", "-outform", "DER", data=join.ca_key)),
                         join.trust.authority.ca_id)
        settings = {setting.name: setting.value for setting in join.settings}
        self.assertEqual(settings["max-txn-ops"], "77")
        self.assertEqual([value for value in settings.values() if "/" in value], [])
        self.cluster.wait_writable(self.first)

    def test_a_member_replaces_its_administrator_key_until_it_is_removed(self) -> None:
        key, fields, second = self.key(), self.joining(self.invite()), self.key()
        member_id = self.granted(ask(self.first, key, **fields)).join.member_id
        reply = self.granted(ask(self.first, key, user_key=second.public))
        self.assert_issued(reply, second, "root", reply.authority.ca)
        self.assertFalse(reply.HasField("join"))
        self.assertEqual([id_ for id_, entry in self.listed().items() if entry.owner == key.id],
                         [second.id])
        as_root(self.first, "etcdserverpb.Cluster/MemberRemove", ID=member_id)
        for caller, request in ((key, fields), (key, {"user_key": second.public}), (second, {})):
            self.refused(ask(self.first, caller, **request), "revoked or not listed")

    def test_only_a_retry_outlives_the_expiry(self) -> None:
        key = self.key()

        def redeemed_in_time() -> Any:
            secret = self.invite(user="app", ttl_s=2)
            return not isinstance(ask(self.first, key, secret=secret), str) and secret

        used = eventually("an invitation is used before it expires", redeemed_in_time, SECONDS)
        unused = self.invite(user="app", ttl_s=1)
        end_ms = max(invitation.expires_ms for invitation in self.trust("List").invitations
                     if invitation.id in (sha256(used), sha256(unused)))
        eventually("both have expired", lambda: time.time() * 1000 > end_ms)
        self.refused(ask(self.first, self.key(), secret=unused), "has expired")
        self.granted(ask(self.first, key, secret=used))

    def test_revoked_invitations_and_keys_stay_revoked(self) -> None:
        key, used, unused = self.key(), self.invite(user="app"), self.invite(user="app")
        self.granted(ask(self.first, key, secret=used))
        with self.assertRaisesRegex(Failed, "no such key or invitation"):
            self.trust("Revoke", keys=[key.id], invitations=[bytes(32)])
        self.granted(ask(self.first, key))
        self.trust("Revoke", keys=[key.id], invitations=[sha256(unused)])
        self.refused(ask(self.first, key), "revoked or not listed")
        self.refused(ask(self.first, key, secret=used), "revoked or not listed")
        self.refused(ask(self.first, key, secret=unused), "does not know this token")
        self.assertNotIn(key.id, self.listed())

    def test_a_recreated_user_inherits_no_key_or_invitation(self) -> None:
        self.add_user("temp")
        key, used, unused = self.key(), self.invite(user="temp"), self.invite(user="temp")
        self.granted(ask(self.first, key, secret=used))
        as_root(self.first, "etcdserverpb.Auth/UserDelete", name="temp")
        with self.assertRaisesRegex(Failed, "user name not found"):
            self.invite(user="temp")
        self.add_user("temp")
        self.refused(ask(self.first, key), "revoked or not listed")
        for secret in (used, unused):
            self.refused(ask(self.first, key, secret=secret), "does not know this token")

    def test_malformed_invitations_and_revocations_are_rejected(self) -> None:
        self.add_user("u" * 65)
        for method, fields in (("Invite", {"id": b"short"}),
                               ("Invite", {"id": bytes(32), "ttl_s": 31 * 86400}),
                               ("Invite", {"id": bytes(32), "user": "app", "replace": 1}),
                               ("Invite", {"id": bytes(32), "user": "u" * 65}),
                               ("Revoke", {}), ("Revoke", {"keys": [b"short"]})):
            with self.subTest(fields), self.assertRaisesRegex(Failed, "malformed"):
                self.trust(method, **fields)

    def test_access_can_be_granted_and_revoked_without_space(self) -> None:
        alarm = {"memberID": self.members()[0], "alarm": "NOSPACE"}
        as_root(self.first, "etcdserverpb.Maintenance/Alarm", action="ACTIVATE", **alarm)
        self.addCleanup(as_root, self.first, "etcdserverpb.Maintenance/Alarm",
                        action="DEACTIVATE", **alarm)
        with self.assertRaisesRegex(Failed, "space exceeded"):
            self.first.client.put(b"k", b"v")
        key = self.key()
        self.granted(ask(self.first, key, secret=self.invite(user="app")))
        self.trust("Revoke", keys=[key.id])
        self.refused(ask(self.first, key), "revoked or not listed")

    def test_the_audit_log_names_keys_and_invitations_but_no_secret(self) -> None:
        key, secret = self.key(), self.invite()
        fields = self.joining(secret)
        reply = self.remove_later(ask(self.first, key, **fields))
        self.trust("Revoke", keys=[sha256(fields["user_key"])])
        short, admin = sha256(secret).hex()[:16], sha256(fields["user_key"]).hex()[:16]
        audit_path = os.path.join(self.first.dir, "audit.log")

        def records() -> list[tuple[str, str, str]]:
            lines = [json.loads(line) for line in read(audit_path).decode().splitlines()
                     if short in line or admin in line]
            return [(line["method"], line["user"], line["about"]) for line in lines
                    if line["code"] == "OK"]

        eventually("the calls are in the audit log", lambda: len(records()) == 3)
        self.assertEqual(records(), [
            ("kvd.v1.Trust/Invite", "root", "id=%s replace=%016x ttl_s=0" % (short, 0)),
            ("kvd.v1.Trust/Enroll", "root",
             "key=%s user_key=%s invitation=%s host=host name=new peer_url=%s check_only=false" % (
                 key.id.hex()[:16], admin, short, fields["join"]["peer_url"])),
            ("kvd.v1.Trust/Revoke", "root", "keys=" + admin)])
        paths = [os.path.join(folder, name) for folder, _, names in os.walk(self.first.data_dir)
                 for name in names]
        for path in paths + [self.first.log_path, audit_path]:
            try:
                content = read(path)
            except FileNotFoundError:
                self.assertIn(path, paths)  # the running member renames its temporary files
                continue
            for needle in (secret, secret.hex().encode(), reply.join.ca_key.splitlines()[2]):
                self.assertNotIn(needle, content, path)

    def test_member_add_and_replace_point_to_invitations(self) -> None:
        for scheme in ("http", "https"):
            urls = "--peer-urls=%s://127.0.0.1:%d" % (scheme, ports.take())
            for args, advice in ((("add", "m2"), "kvctl invite, and kvd join"),
                                 (("replace", "m1", "--name=m2"), "kvctl invite --replace m1")):
                ended = self.first.kvctl("member", *args, urls, check=False)
                self.assertNotEqual(ended.returncode, 0)
                self.assertIn(advice, ended.stderr)
                self.assertNotIn("repeat the command", ended.stderr)

    def test_a_retry_completes_a_join_after_a_crash_at_each_step(self) -> None:
        for step in ("log-write", "log-written", "log-synced", "apply", "applied"):
            with self.subTest(step):
                key, fields = self.key(), self.joining(self.invite())
                self.arm(self.first, step + "=crash")
                self.assertIsInstance(ask(self.first, key, **fields), str)
                eventually("the member has crashed", lambda: not self.first.running())
                os.unlink(self.first.failpoint_file)
                self.cluster.start(self.first)
                self.cluster.wait_ready(self.first)
                member_id = self.granted(ask(self.first, key, **fields)).join.member_id
                self.assertEqual(len(self.members()), 2)
                self.assertEqual(self.listed()[key.id].member_id, member_id)
                as_root(self.first, "etcdserverpb.Cluster/MemberRemove", ID=member_id)


class Memory(Base):
    def test_the_secret_and_the_sent_ca_key_are_erased_after_the_call(self) -> None:
        for threads in ("0", "2"):
            options = {"--io-threads": threads, "--io-inline=false": None, "--core-files": None}
            with self.subTest(threads), ManagedCluster("enroll-memory", 1, options,
                                                       BREAKABLE) as self.cluster:
                self.first = self.cluster.start_and_wait().members[0]
                secret, pid = self.invite(), self.first.process.pid
                join = self.granted(ask(self.first, self.key(), **self.joining(secret))).join
                eventually("the search works", lambda: in_memory(pid, [sha256(secret)]))
                needles = [secret, join.ca_key.splitlines()[2]]
                eventually("both are erased", lambda: not in_memory(pid, needles), pause=0.2)


class ThreeMembers(Base):
    @classmethod
    def setUpClass(cls) -> None:
        cls.start(3)

    def restart(self, *members: Any) -> None:
        self.cluster.start(*members)
        self.cluster.wait_ready()

    def test_one_of_the_keys_that_race_for_a_token_wins_on_every_member(self) -> None:
        secret, members = self.invite(), self.cluster.members
        racers = [(self.key(), self.joining(secret, name="r%d" % i)) for i in range(3)]

        def request(member: Any, racer: tuple[Key, dict[str, Any]]) -> Callable[[], Any]:
            return lambda: ask(member, racer[0], **racer[1])

        replies = together(*map(request, members, racers))
        self.assertEqual(["already been used" in reply for reply in replies
                          if isinstance(reply, str)], [True, True])
        winner = next(i for i, reply in enumerate(replies) if not isinstance(reply, str))
        join = self.remove_later(replies[winner]).join
        for member in members:
            again = self.granted(request(member, racers[winner])()).join
            self.assertEqual((again.member_id, again.name), (join.member_id, join.name))
            self.assertEqual(again.endorsements[-1].key_id, racers[winner][0].id)
        self.assertEqual(len(self.members()), 4)

    def test_a_retry_returns_a_member_that_has_started(self) -> None:
        second = self.cluster.members[1]
        secret = base64.urlsafe_b64decode(self.tokens[0].split("_", 1)[1])[36:68]
        key = Key(self.cluster.folder, os.path.join(second.trust_dir, "member.key"))
        admin = Key(self.cluster.folder, second.credentials()["key"])
        fields = dict(self.joining(secret, rename=True, probe=PROBE), user_key=admin.public)
        member_id = as_root(second, "etcdserverpb.Maintenance/Status").header.member_id
        for member in self.cluster.members:
            join = self.granted(ask(member, key, **fields)).join
            self.assertEqual((join.member_id, join.name), (member_id, second.name))
        self.assertEqual(len(self.members()), 3)

    def test_a_lagging_member_catches_up_before_it_decides(self) -> None:
        slow = next(member for member in self.cluster.followers() if member is not self.first)
        key, fields = self.key(), self.joining(self.invite())
        member_id = self.granted(ask(self.first, key, **fields)).join.member_id
        self.cluster.wait_ready()
        self.arm(slow, "log-write=delay:1000")
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(self.arm, slow, "")
        user = self.key()
        secret = self.invite(user="app")
        as_root(self.first, "etcdserverpb.Cluster/MemberRemove", ID=member_id)
        removed, invited = together(lambda: ask(slow, key, **fields),
                                    lambda: ask(slow, user, secret=secret))
        self.refused(removed, "revoked or not listed")
        self.granted(invited)

    def test_without_a_quorum_only_a_renewal_succeeds(self) -> None:
        user, key, fields = self.key(), self.key(), self.joining(self.invite())
        self.granted(ask(self.first, user, secret=self.invite(user="app")))
        self.remove_later(ask(self.first, key, **fields))
        others = self.cluster.members[1:]
        for member in others:
            member.kill()
        self.addCleanup(self.restart, *others)
        reply = self.granted(ask(self.first, user))
        self.assert_issued(reply, user, "app", reply.authority.next_ca or reply.authority.ca)
        with self.assertRaisesRegex(Failed, "no leader|timed out"):
            enroll(self.first.client_port, key, **fields)

    def test_the_issuer_follows_the_rotation_and_progress_is_recorded_once(self) -> None:
        user = self.key()
        self.granted(ask(self.first, user, secret=self.invite(user="app")))
        last = self.cluster.members[2]
        last.kill()
        self.cluster.wait_writable(self.first)
        authority = self.trust("Rotate").authority
        self.assert_issued(ask(self.first, user, installed_ca_id=authority.next_ca_id), user, "app",
                           authority.ca)
        self.restart(last)
        eventually("the next CA issues", lambda: self.trust("List").authority.phase == USERS)
        self.assert_issued(ask(self.first, user, installed_ca_id=authority.ca_id), user, "app",
                           authority.next_ca)
        self.assertNotEqual(self.listed()[user.id].progress, PRESENTS)
        self.granted(ask(self.first, user, installed_ca_id=authority.next_ca_id))
        eventually("it is recorded", lambda: self.listed()[user.id].progress == PRESENTS)

        def proposes_nothing() -> bool:  # an election would add an entry too
            before = self.last_index()
            self.granted(ask(self.first, user, installed_ca_id=authority.next_ca_id))
            return self.last_index() == before

        eventually("a repeated confirmation is not proposed", proposes_nothing)
        join = self.remove_later(ask(self.first, self.key(), **self.joining(self.invite()))).join
        self.assertEqual([sha256(openssl("pkey", "-pubout", "-outform", "DER", data=pem))
                          for pem in (join.ca_key, join.next_ca_key)],
                         [authority.ca_id, authority.next_ca_id])


class Replacement(Base):
    @classmethod
    def setUpClass(cls) -> None:
        cls.start(3)

    def test_only_a_member_that_is_down_is_replaced(self) -> None:
        old = self.cluster.members[2]
        old_id = as_root(old, "etcdserverpb.Maintenance/Status").header.member_id
        key = self.key()
        fields = self.joining(self.invite(replace=old_id), name=old.name,
                              peer_url=url(old.peer_port))
        for member in (self.first, old):
            self.refused(ask(member, key, **fields), "still running")
        old.kill()
        self.cluster.wait_writable(self.first)
        plain = self.joining(self.invite())
        eventually("the member counts as down", lambda: not isinstance(
            ask(self.first, key, check_only=True, **fields), str))
        with self.assertRaisesRegex(Failed, "unhealthy cluster"):
            enroll(self.first.client_port, key, **plain)
        join = self.granted(ask(self.first, key, **fields)).join
        self.assertEqual(join.name, old.name)
        self.assertEqual((len(self.members()), old_id in self.members()), (3, False))
        self.assertEqual(len(join.trust.removed_keys), 1)


if __name__ == "__main__":
    report.main()
