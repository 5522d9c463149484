#!/usr/bin/env tests/tools/python
"""A listed key works whatever the dates of its certificate and the clock of a member."""

import glob
import hashlib
import http.client
import os
import socket
import ssl
import unittest

from tests.harness import api, enrolling, report
from tests.harness.client import CHANNEL_OPTIONS, Failed
from tests.harness.cluster import eventually
from tests.harness.managed import ManagedCluster
from tests.harness.secure import grpc, read
from tests.harness.trust_dirs import SECONDS, openssl, path_in, presented, stored

STAGE = 3
NEEDS = ["servers"]

LIBRARIES = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
YEAR = 365 * 86400
LIFETIME = 300  # ten of them are less than the hour by which certificates are backdated
REPORT = "kvd.v1.Diagnosis/Report"
INVITE = "kvd.v1.Trust/Invite"
PUT_REQUEST = b"\x0a\x01k\x12\x01v"


def set_clock(member, seconds):
    """Affects a running member too, if it was started after the first call."""
    path = member.log_path + ".clock"
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write("%+d" % seconds)
    os.rename(path + ".new", path)
    member.variables.update(LD_PRELOAD=LIBRARIES[0], FAKETIME_TIMESTAMP_FILE=path,
                            FAKETIME_NO_CACHE="1", FAKETIME_DONT_FAKE_MONOTONIC="1")


def clock_error(member, of):
    """In seconds, as the member reports it."""
    call = member.client.channel.unary_unary(api.methods[REPORT].path)
    reply = api.methods[REPORT].reply.FromString(call(b"", SECONDS))
    peer = next(one for one in reply.peers if one.name == of.name)
    return (peer.vitals.wall_ms - reply.wall_ms) / 1000


def restart(cluster, member):
    member.terminate()
    cluster.start(member)
    cluster.wait_ready(member)


@unittest.skipUnless(LIBRARIES, "needs the package libfaketime")
class Base(unittest.TestCase):
    lifetime = None

    @classmethod
    def setUpClass(cls):
        # Invitations expire by the leader's clock, so load must not cause an election.
        cls.cluster = ManagedCluster("dates-" + cls.__name__, lifetime=cls.lifetime, options={
            "--strict-reconfig-check=false": None, "--election-timeout": "5000"})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.backups = False
        for member in cls.cluster.members:
            set_clock(member, 0)
        cls.cluster.start_and_wait()


class Expiry(Base):
    lifetime = "%ds" % LIFETIME

    def expired(self, member, key, usage="clientAuth", ca=None):
        """The TLS context of a client whose certificate for the key expired last year."""
        ca_certificate, ca_key = ca or (path_in(member, "ca.crt"), path_in(member, "ca.key"))
        path = os.path.join(self.cluster.folder, "expired.crt")
        openssl("req", "-x509", "-config", os.devnull, "-key", key, "-subj", "/CN=leaver",
                "-CA", ca_certificate, "-CAkey", ca_key, "-days", "1", "-out", path,
                "-addext", "extendedKeyUsage=" + usage, days=-400)
        context = ssl.create_default_context(cafile=path_in(member, "ca.crt"))
        context.load_cert_chain(path, key)
        return context

    def get(self, member, context, session=None):
        """Returns the status of a page, the TLS session and whether it was resumed."""
        connection = http.client.HTTPConnection(member.host, member.client_port, SECONDS)
        self.addCleanup(connection.close)
        connection.connect()
        tls = context.wrap_socket(connection.sock, server_hostname=member.host, session=session)
        connection.sock = tls
        resumed = tls.session_reused
        connection.request("GET", "/version")
        reply = connection.getresponse()
        session = tls.session
        reply.read()
        return reply.status, session, resumed

    def test_an_expired_certificate_needs_the_ca_the_usage_and_a_listed_key(self):
        member = self.cluster.leader()
        key = self.cluster.login("leaver").credentials()["key"]
        listed = self.expired(member, key)
        status, session, _ = self.get(member, listed)
        self.assertEqual(status, 200)
        self.assertEqual(self.get(member, listed, session)[::2], (200, True))

        other = enrolling.Key(self.cluster.folder)
        self.assertEqual(self.get(member, self.expired(member, other.path))[0], 403)
        for port, own in ((member.client_port, key),
                          (member.peer_port, path_in(self.cluster.followers()[0], "member.key"))):
            for alert, wrong in (("unknown ca", {"ca": (other.certificate, other.path)}),
                                 ("unsupported certificate", {"usage": "serverAuth"})):
                with self.assertRaisesRegex(ssl.SSLError, alert), \
                        self.expired(member, own, **wrong).wrap_socket(
                            socket.create_connection((member.host, port), SECONDS),
                            server_hostname=member.host) as tls:
                    tls.recv(1)

        member.kvctl("cert", "revoke", "leaver")
        self.assertEqual(self.get(member, listed)[0], 403)
        self.assertEqual(self.get(member, listed, session)[::2], (403, True))

    def test_a_program_that_read_its_files_once_outlives_ten_lifetimes_and_restarts(self):
        members = self.cluster.members
        files = self.cluster.login("root").credentials()
        once = grpc.ssl_channel_credentials(*(read(files[name])
                                              for name in ("cacert", "key", "cert")))

        def connect(member):
            return self.enterContext(grpc.secure_channel(member.endpoint, once, CHANNEL_OPTIONS))

        def put(channel):
            channel.unary_unary("/etcdserverpb.KV/Put")(PUT_REQUEST, SECONDS, wait_for_ready=True)

        channels = [connect(member) for member in members]
        for age in range(1, 11):
            before = [stored(member) for member in members]
            for member in members:
                set_clock(member, age * LIFETIME)
            eventually("all members renew", lambda before=before: all(
                stored(member) not in before for member in members), SECONDS)
            for channel in channels + [connect(members[age % 3])]:
                put(channel)
        for member, channel in zip(members, channels):
            restart(self.cluster, member)
            self.cluster.wait_writable(member)
            put(channel)


class WrongClock(Base):
    def check_doctor(self, wrong, seconds):
        def has_named():
            text = self.cluster.kvctl("doctor", "-w", "json", check=False).stdout
            self.assertNotRegex(text, "own-clock-off|tls-refused|certificate-expire")
            return "the clock of %s is 365 days %s" % (
                wrong.name, "ahead" if seconds > 0 else "behind") in text

        eventually("doctor names the clock", has_named, SECONDS)

    def check_clients(self, wrong):
        """Each handshake verifies the member's dates by the true time."""
        for member in self.cluster.members:
            presented(member, member.client_port)
        through = ("--context", "kvd", "--fixed-endpoints", "--endpoints", wrong.client_url)
        wrong.kvctl(*through, "put", "key", "value")
        wrong.kvctl(*through, "lock", "job", "--", "true")
        for member in (wrong, next(one for one in self.cluster.members if one is not wrong)):
            user = self.cluster.new_user()  # a token lists its member's endpoint first
            user.kvctl("login", member.kvctl("invite", "--user", "root").stdout.strip())
        key = enrolling.Key(self.cluster.folder, user.credentials()["key"])
        renewed = enrolling.enroll(wrong.client_port, key, user_key=key.public).certificate
        openssl("verify", "-CAfile", path_in(wrong, "ca.crt"),
                data=ssl.DER_cert_to_PEM_cert(renewed).encode())

    def check_first_enrollment(self, wrong, key, secret):
        """Usually asks before the member has heard the leader's clock."""
        def attempt():
            try:
                return enrolling.enroll(wrong.client_port, key, secret=secret, user_key=key.public,
                                        check_only=True).user
            except Failed as failed:
                return "token" in failed.text and failed.text

        self.assertEqual(eventually("a final response", attempt, SECONDS, 0.05), "root")

    def test_a_follower_that_boots_a_year_off(self):
        wrong = self.cluster.followers()[0]
        self.addCleanup(set_clock, wrong, 0)
        key, secret = enrolling.Key(self.cluster.folder), os.urandom(32)
        invite = api.methods[INVITE]
        self.cluster.leader().client.channel.unary_unary(invite.path)(invite.request(
            id=hashlib.sha256(secret).digest(), user="root").SerializeToString(), SECONDS)
        for seconds in (YEAR, -YEAR):
            wrong.terminate()
            set_clock(wrong, seconds)
            self.cluster.start(wrong)
            self.check_first_enrollment(wrong, key, secret)
            self.cluster.wait_ready(wrong)
            self.check_doctor(wrong, seconds)
            self.check_clients(wrong)
        before = stored(wrong)
        set_clock(wrong, 0)
        eventually("the long certificate is replaced", lambda: stored(wrong) != before, SECONDS)
        self.check_clients(wrong)

    def test_a_leader_that_jumps_by_a_year(self):
        wrong = self.cluster.leader()
        self.addCleanup(set_clock, wrong, 0)
        before = stored(wrong)
        for seconds in (YEAR, -YEAR):
            set_clock(wrong, seconds)
            eventually("the others know its clock", lambda seconds=seconds: all(
                abs(clock_error(member, wrong) - seconds) < SECONDS
                for member in self.cluster.members if member is not wrong), SECONDS)
            self.check_doctor(wrong, seconds)
            self.check_clients(wrong)
            self.cluster.add()
        set_clock(wrong, 0)
        self.assertEqual(stored(wrong), before)


if __name__ == "__main__":
    report.main()
