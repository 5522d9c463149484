#!/usr/bin/env tests/tools/python
"""Secrets stay where they belong: in no log, error, page, data file or core file, and passwords
not in memory either once their call is over. Each is used in right and in wrong ways first."""

import base64
import contextlib
import glob
import json
import os
import re
import resource
import signal
import subprocess
import unittest
import urllib.error
import urllib.request

import grpc

from tests.harness import report
from tests.harness.cluster import SERVER, WORK, Cluster, environment, eventually, is_kvd
from tests.harness.secure import KVCTL, SecureCluster, read
from tests.harness.wire import find, message

STAGE = 2
NEEDS = ["servers"]

QUICK = {"--bcrypt-cost": "4", "--log-level": "debug"}
HASH = "$2b$04$abcdefghijklmnopqrstuuSecretHashSecretHashSecretHashO"
FOUND = b"found-because-it-is-no-secret"
HIDDEN = {name: ("%s-canary-7Hq" % name).encode() for name in (
    "first", "second", "wrong", "misplaced", "refused", "split", "broken", "posted", "kvctl",
    "changed", "typed", "token", "bearer", "header")}
ZEROS = bytes(1 << 20)
NOBODY = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"]


def key_parts(path):
    """What of a private key in PEM could be found: its lines, and the bytes they stand for."""
    lines = read(path).splitlines()[1:-1]
    return lines[:-1] + [base64.b64decode(b"".join(lines))[-100:-60]]


def content(path):
    """A file without the long runs of zeros that a segment of the log is made of."""
    with open(path, "rb") as file:
        pieces = iter(lambda: file.read(len(ZEROS)), b"")
        return b"".join(piece for piece in pieces if piece != ZEROS)


def memory(pid):
    """All that a process can write to, piece by piece."""
    with open("/proc/%d/maps" % pid, encoding="utf-8") as maps, \
            open("/proc/%d/mem" % pid, "rb", 0) as all_of_it:
        for line in maps:
            span, rights = line.split(" ", 2)[:2]
            if rights.startswith("rw"):
                start, end = (int(number, 16) for number in span.split("-"))
                all_of_it.seek(start)
                yield all_of_it.read(end - start)


class Secrets:
    """The tests, for both kinds of tokens and with TLS or without."""

    @classmethod
    def prepare(cls, cluster):
        cls.cluster = cluster
        cls.addClassCleanup(cluster.close)
        cls.said = []  # to clients, people and scrapers
        cls.keys = []
        cluster.start_and_wait()
        cls.sign_up()
        cls.tokens = [cls.sign_in(member) for member in cluster.members]
        cls.do_wrong()
        cls.use_kvctl()

    @classmethod
    def ask(cls, member, method, *fields, token=None, more=b"", header="token"):
        """The reply; or None, and the refusal is kept."""
        call = member.client.channel.unary_unary("/etcdserverpb." + method)
        try:
            return call(message(*fields) + more, timeout=5,
                        metadata=((header, token),) if token else ())
        except grpc.RpcError as error:
            cls.said.append("%s %s" % (error.details(), error.trailing_metadata()))
            return None

    @classmethod
    def must(cls, *arguments, **options):
        reply = cls.ask(cls.cluster.members[0], *arguments, **options)
        assert reply is not None, cls.said[-1]
        return reply

    @classmethod
    def sign_up(cls):
        cls.must("Auth/UserAdd", (1, "root"), (2, HIDDEN["first"]))
        cls.must("Auth/UserAdd", (1, "alice"), (2, HIDDEN["second"]))
        cls.must("Auth/UserAdd", (1, "hashed"),
                 (4, base64.b64encode(HASH.encode())))
        cls.must("Auth/UserGrantRole", (1, "root"), (2, "root"))
        cls.must("Auth/AuthEnable")

    @classmethod
    def sign_in(cls, member):
        reply = cls.ask(member, "Auth/Authenticate", (1, "root"), (2, HIDDEN["first"]))
        token = find(reply, 2).decode()
        assert cls.ask(member, "KV/Put", (1, b"k"), (2, FOUND), token=token), cls.said[-1]
        return token

    @classmethod
    def do_wrong(cls):
        for member in cls.cluster.members:
            reply = cls.ask(member, "Auth/Authenticate", (1, "alice"), (2, HIDDEN["second"]))
            alice = find(reply, 2).decode()
            refused = (
                cls.ask(member, "Auth/Authenticate", (1, "root"), (2, HIDDEN["wrong"])),
                cls.ask(member, "Auth/Authenticate", (1, HIDDEN["misplaced"]), (2, "root")),
                cls.ask(member, "Auth/UserAdd", (1, "bob"), (2, HIDDEN["refused"]), token=alice),
                cls.ask(member, "Auth/UserAdd", (1, "bob"), (2, HIDDEN["broken"]), more=b"\xff"),
                cls.ask(member, "Auth/UserAdd", (1, "x" * 30000), (2, HIDDEN["split"]),
                        (4, "x" * 30000)),
                cls.ask(member, "KV/Range", (1, b"k"), token=HIDDEN["token"].decode()),
                cls.ask(member, "KV/Range", (1, b"k"), header="authorization",
                        token="Bearer " + HIDDEN["bearer"].decode()),
            )
            assert refused == (None,) * len(refused), refused
            cls.said += [member.page("/metrics"), member.page("/readyz?verbose")]
            cls.said.append(cls.post(member))

    @classmethod
    def post(cls, member):
        """Where etcd's gateway would listen."""
        body = json.dumps({"name": "root", "password": HIDDEN["posted"].decode()}).encode()
        request = urllib.request.Request(member.client_url + "/v3/auth/authenticate", body, {
            "Authorization": HIDDEN["header"].decode()})
        try:
            context = member.trust() if member.client_url.startswith("https") else None
            with urllib.request.urlopen(request, timeout=10, context=context) as reply:
                raise AssertionError("there is no gateway, but it says " + reply.read().decode())
        except urllib.error.HTTPError as error:
            return error.read().decode()

    @classmethod
    def kvctl(cls, *words, password, typed=None):
        folder = getattr(cls.cluster, "pki", None)
        variables = dict(environment(), KVCTL_USER="root", KVCTL_PASSWORD=HIDDEN[password].decode(),
                         KVCTL_ENDPOINTS=",".join(one.client_url for one in cls.cluster.members))
        if folder:
            variables.update(KVCTL_CACERT=folder + "/ca.crt", KVCTL_CERT=folder + "/root.crt",
                             KVCTL_KEY=folder + "/root.key")
        ended = subprocess.run([KVCTL, "--debug", *words], input=typed, env=variables, timeout=30,
                               capture_output=True, check=False)
        cls.said.append((ended.stdout + ended.stderr).decode())
        return ended.returncode

    @classmethod
    def use_kvctl(cls):
        quiet = "--interactive=false"
        assert cls.kvctl("get", "k", password="first") == 0, cls.said[-1]
        assert cls.kvctl("get", "k", password="kvctl") == 1, cls.said[-1]
        assert cls.kvctl("user", "add", "carol", quiet, password="first",
                         typed=HIDDEN["typed"]) == 0, cls.said[-1]
        assert cls.kvctl("user", "passwd", "carol", quiet, password="first",
                         typed=HIDDEN["changed"]) == 0, cls.said[-1]

    def secrets(self):
        """By name. A token is made of letters nobody else knows, or it is all of it."""
        found = dict(HIDDEN, hash=base64.b64encode(HASH.encode()))
        for i, token in enumerate(self.tokens):
            found["token %d" % i] = re.sub(r"\.\d+$", "", token).encode()
        for i, part in enumerate(part for key in self.keys for part in key_parts(key)):
            found["key %d" % i] = part
        return found

    def test_no_file_and_no_answer_shows_one(self):
        where = {"an answer": "\n".join(self.said).encode()}
        for member in self.cluster.members:
            where[member.log_path] = read(member.log_path)
            for folder, _, names in os.walk(member.data_dir):
                for name in names:
                    where[os.path.join(folder, name)] = content(os.path.join(folder, name))
        shown = [(name, place) for name, secret in self.secrets().items()
                 for place, text in where.items() if secret in text]
        self.assertEqual(shown, [])
        for member in self.cluster.members:
            folder = os.path.join(member.data_dir, "log")
            self.assertTrue(any(FOUND in where[os.path.join(folder, name)]
                                for name in os.listdir(folder)), "the search finds nothing")

    @unittest.skipIf(os.getuid() != 0, "only root may read the memory of a member")
    def test_passwords_do_not_stay_in_memory(self):
        for member in self.cluster.members:
            pieces = list(memory(member.process.pid))
            left = [name for name, secret in HIDDEN.items()
                    if name not in ("token", "bearer") and any(secret in one for one in pieces)]
            self.assertEqual(left, [], member.name)
            self.assertTrue(any(FOUND in one for one in pieces))


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class SimpleTokens(Secrets, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = SecureCluster("secrets-simple", options=QUICK)
        cls.prepare(cluster)
        cls.keys = [os.path.join(one.files, "own.key") for one in cluster.members]


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class SignedTokens(Secrets, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster("secrets-signed", size=1, options=QUICK)
        key = os.path.join(cluster.folder, "sign.key")
        subprocess.run(["openssl", "genpkey", "-algorithm", "EC", "-out", key,
                        "-pkeyopt", "ec_paramgen_curve:P-256"], check=True, capture_output=True)
        cluster.extra = dict(QUICK, **{"--auth-token": "jwt,sign-method=ES256,priv-key=" + key})
        cls.prepare(cluster)
        cls.keys = [key]


def crash(process):
    """Whether that left a core file."""
    process.send_signal(signal.SIGABRT)
    _, status = os.waitpid(process.pid, 0)
    process.returncode = -signal.SIGABRT
    assert os.WIFSIGNALED(status), status
    return os.WCOREDUMP(status)


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class Crashes(unittest.TestCase):
    def setUp(self):
        soft, hard = resource.getrlimit(resource.RLIMIT_CORE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_CORE, (soft, hard))
        resource.setrlimit(resource.RLIMIT_CORE, (hard, hard))

    def member_leaves_core(self, **variables):
        with Cluster("secrets-crash", size=1) as cluster:
            cluster.members[0].variables = variables
            self.addCleanup(os.chdir, os.getcwd())
            os.makedirs(cluster.members[0].data_dir)
            os.chdir(cluster.members[0].data_dir)  # a core file would be there
            cluster.start_and_wait().members[0].may_crash = True
            return crash(cluster.members[0].process), cluster.members[0].log_text()

    def test_a_member_leaves_no_core_file(self):
        self.assertFalse(self.member_leaves_core()[0])

    def test_a_member_leaves_one_if_it_is_told_to(self):
        left, log = self.member_leaves_core(KVD_CORE_FILES="true")
        self.assertIn("core dumps are enabled", log)
        _, hard = resource.getrlimit(resource.RLIMIT_CORE)
        if hard != 0 and not read("/proc/sys/kernel/core_pattern").startswith(b"|"):
            self.assertTrue(left)

    @unittest.skipIf(os.getuid() != 0, "only root may become somebody else")
    def test_kvctl_shows_its_memory_to_nobody(self):
        """Not to its own user either, nor its password to ps, and it leaves no core file."""
        command = NOBODY + [KVCTL, "--user", "root:hidden", "user", "add", "carol",
                            "--interactive=false"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, env=environment(),
                              cwd="/tmp") as kvctl:
            about = "/proc/%d/" % kvctl.pid
            eventually("it runs", lambda: read(about + "comm") == b"kvctl\n")
            eventually("its environment is hidden", lambda: subprocess.run(
                NOBODY + ["cat", about + "environ"], capture_output=True, check=False).returncode)
            eventually("ps has no password", lambda: b"hidden" not in read(about + "cmdline"))
            self.assertIn(b"carol", read(about + "cmdline"))
            self.assertFalse(crash(kvctl))


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class Directories(unittest.TestCase):
    def test_others_lose_their_rights(self):
        """As systemd and others make directories for a service."""
        with Cluster("secrets-directory", size=1) as cluster:
            member = cluster.members[0]
            os.makedirs(member.data_dir)
            os.chmod(member.data_dir, 0o755)
            cluster.start_and_wait()
            member.client.put(b"k", b"v")
            modes = {os.stat(member.data_dir).st_mode & 0o7777}
            for folder, folders, names in os.walk(member.data_dir):
                for name in folders + names:
                    with contextlib.suppress(FileNotFoundError):  # a renamed temporary file
                        modes.add(os.lstat(os.path.join(folder, name)).st_mode & 0o7777)
            self.assertEqual(modes, {0o700, 0o600})
            self.assertIn("removed group and other permissions", member.log_text())


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class Deleted(unittest.TestCase):
    def test_a_compaction_overwrites_what_was_deleted(self):
        """In the database: small values, which share a page, and large ones, which have some."""
        with Cluster("secrets-deleted", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            for i in range(150):
                member.client.put(b"k%d" % i, (b"canary-%d-" % i) * (1000 if i % 50 == 0 else 5))
            member.client.delete(b"k", b"l")
            member.client.compact(member.client.put(b"other", b"v"), physical=True, timeout=30)
            member.terminate()
            database, = glob.glob(os.path.join(member.data_dir, "state-*.db"))
            # Rows that were moved by a later put may have left a copy; else all 3,000 are there.
            self.assertLess(read(database).count(b"canary-"), 60)


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class WrongSettings(unittest.TestCase):
    """Files of keys in the wrong place, and secrets where none belong, are not repeated."""

    def test_none_is_repeated(self):
        folder = os.path.join(WORK, "secrets-settings")
        os.makedirs(folder, exist_ok=True)
        key = os.path.join(folder, "key")
        with open(key, "w", encoding="ascii") as file:
            file.write("SECRET\n")
        https = "--listen-client-urls=https://127.0.0.1:2379"
        for words in (["--config-file", key], [https, "--cert-file", key, "--key-file", key],
                      ["--auth-token", "jwt,sign-method=HS256,priv-key=" + key],
                      ["--auth-token", "jwt,sign-method=ES256,priv-key=" + key],
                      ["--listen-client-urls", "http://root:SECRET@127.0.0.1:2379"],
                      ["--password=SECRET"]):
            self.refused([SERVER, "--check-config"] + words)
        for words in (["--endpoints", "http://root:SECRET@127.0.0.1:2379", "get", "k"],
                      ["--passwrd=SECRET", "get", "k"], ["user", "add", "bob:SECRET", "more"],
                      ["--endpoints", "https://127.0.0.1:1", "--cert", key, "get", "k"]):
            self.refused([KVCTL] + words)

    def refused(self, command):
        ended = subprocess.run(command, capture_output=True, text=True, timeout=15, check=False,
                               env=dict(environment(), KVD_PASSWORD="SECRET"))
        self.assertGreater(ended.returncode, 0, command)
        self.assertNotEqual(ended.stderr, "")
        self.assertNotIn("SECRET", ended.stdout + ended.stderr)


if __name__ == "__main__":
    report.main()
