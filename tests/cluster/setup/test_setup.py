#!/usr/bin/env tests/tools/python
"""kvd init and kvd join with --dir: the result, each refusal, and interruptions. Addresses,
firewalls and the systemd unit are in test_setup_machine.py.

RELEASED names the tree of a version without managed certificates.
"""

import contextlib
import fcntl
import http.client
import itertools
import os
import pathlib
import re
import shutil
import socket
import ssl
import time
import unittest
from typing import Iterator, Optional

from tests.harness import report, secure
from tests.harness.cluster import ROOT, SERVER, eventually, is_kvd
from tests.harness.managed import (BREAKABLE, RENAMES, SECONDS, ManagedCluster, ManagedMember,
                                   Result, User, files, killed, run, tokens_in, traced)
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers"]


def names(members: ManagedCluster) -> list[str]:
    """By peer URL, because a member is listed without a name until it starts."""
    known = {member.peer_url: member.name for member in members.members}
    listed = members.kvctl("member", "list").stdout
    return sorted(known[line.split(", ")[3]] for line in listed.splitlines())


def lose_data(member: ManagedMember) -> None:
    member.kill()
    shutil.rmtree(member.data_dir)


@unittest.skipUnless(is_kvd(), "these commands are kvd's")
class Case(unittest.TestCase):
    def cluster(self, size: int = 1, server: str = SERVER,
                suffix: str = "") -> ManagedCluster:
        return ManagedCluster(self.id().rpartition(".test_")[2] + suffix, size, server=server)

    def fails(self, result: Result, text: str, code: int = 1) -> None:
        self.assertEqual((result.returncode, result.stdout), (code, ""), result.stderr)
        self.assertRegex(result.stderr.splitlines()[-1], r"^kvd (init|join): .*" + text)
        self.assertNotRegex(result.stderr, r"kvdt1_[\w-]{20}", "a token is a secret")


class Init(Case):
    def test_members_may_join_before_any_of_them_starts(self) -> None:
        with self.cluster(3) as members:
            m1, m2, m3 = members.members
            result = members.init()
            for text in ("kvd --config-file " + m1.config_file, m1.trust_dir + "/ca.key",
                         "export KVCTL_CONTEXTS_FILE=" + m1.contexts_file):
                self.assertIn(text, result.stdout)
            self.assertRegex(result.stderr, "loopback address.*\n.*backups .* are local")
            self.assertEqual(len(set(members.tokens)), 2)
            with open(m1.config_file, "a", encoding="ascii") as file:
                file.write("max-txn-ops: 77\n")
            members.start(m1)
            path = pathlib.Path(members.folder, "token")
            path.write_text(members.tokens[0] + "\n", encoding="ascii")
            self.assertIn("two voters tolerate no failure", members.enroll(m2, str(path)).stderr)
            third = run(m3.setup_command("join", "-"), m3.environment, stdin=members.tokens[1])
            self.assertIn("member m2 is not running", third.stderr)
            self.assertNotIn("two voters", third.stderr)
            members.start(m2, m3)
            for member in members.members:
                members.wait_voter(member)
                self.assertEqual(member.kvctl("put", "greeting", "hello").stdout, "OK\n")
                self.assertIn("true", member.kvctl("auth", "status").stdout)
                self.assertIn(b"\nmax-txn-ops: 77\n", secure.read(member.config_file))
                eventually("it has a backup",
                           lambda: list(pathlib.Path(member.backup_dir).glob("*/*.proof")))
                for key in pathlib.Path(member.dir).rglob("*.key"):
                    self.assertEqual(key.stat().st_mode & 0o077, 0, key)
            m1.kill()
            members.wait_writable(m3)

    def test_a_directory_name_may_need_quotes(self) -> None:
        with self.cluster() as members:
            member = members.members[0]
            output = member.set_up("init", "--dir", member.dir + "/it's a: #dir").stdout
            script = "".join(re.findall(r"^  ((?:export|kvd --config).*\n)", output, re.MULTILINE))
            result = run(["sh", "-ec", 'kvd() { "$0" --check-config "$@"; }\n%s'
                          'ls "$KVCTL_CONTEXTS_FILE"' % script, SERVER], member.environment)
            self.assertIn("the configuration is valid", result.stdout)

    def test_a_member_that_could_not_start_is_not_set_up(self) -> None:
        with self.cluster() as members:
            member = members.members[0]
            policy = pathlib.Path(members.folder, "openssl.cnf")
            policy.write_text("openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n"
                              "[c]\nCipherString = DEFAULT:@SECLEVEL=4\n", encoding="ascii")
            self.fails(run(member.setup_command("init"),
                           dict(member.environment, OPENSSL_CONF=str(policy)), check=False),
                       "could not start.*SECLEVEL")
            self.assertEqual(files(member.dir), {})
            members.init()
            config = pathlib.Path(member.config_file)
            original = config.read_bytes()
            for line, text in ((b"election-timeout: 100\nheartbeat-interval: 90", "5 times"),
                               (b"quota: 1", r"kvd.yaml:\d+: unknown option"),
                               (b"a: [", r"correct this error first: .*kvd.yaml:\d+")):
                config.write_bytes(original + line)
                before = files(member.dir)
                self.fails(member.set_up("init", "--from-survivor", check=False), text)
                self.assertEqual(files(member.dir), before)

    def test_invalid_command_lines_create_nothing(self) -> None:
        with self.cluster() as members:
            member = members.members[0]
            for text, *arguments in (
                    ("only options", "extra"), ("--adress", "--adress", "a"),
                    ("--name must", "--name", "a b"), ("--name must", "--name", ""),
                    ("--dir is empty", "--dir", ""), ("--listen needs", "--listen", "name"),
                    ("must not be 0", "--client-port", "0"), ("65535", "--peer-port", "65536"),
                    ("different", "--peer-port", str(member.client_port)),
                    ("differ from --client-port", "--address", "127.0.0.1:1"),
                    ("omit any scheme", "--cert-hosts", "a,lb:2379"),
                    ("from 10s", "--cert-lifetime", "9s"), ("from 10s", "--cert-lifetime", "0"),
                    *(("expected the IP address", "--address", address) for address in (
                        "", "0.0.0.0", "::", "fe80::1", "10.0.0", "*.a", "http://a", "a b"))):
                with self.subTest(arguments):
                    self.fails(member.set_up("init", *arguments, check=False), text, 2)
            self.fails(member.set_up("join", check=False), "expected one token", 2)
            self.assertRegex(run([SERVER, "kvdt1_secret"], member.environment, check=False).stderr,
                             r"\A(?!.*secret).*kvd join TOKEN")
            for words in (["--token", "T"], ["--token=T"]):
                self.fails(member.set_up("join", *words, check=False), "--token; pass the token", 2)
            self.assertFalse(os.path.exists(member.dir))

    def test_nothing_is_overwritten(self) -> None:
        with self.cluster() as members:
            member = members.members[0]
            shipped = secure.read(os.path.join(ROOT, "deploy/system/kvd.yaml"))
            for name, content, text in (("kvd.yaml", shipped + b"# mine\n", "has been modified"),
                                        ("data/IDENTITY", b"", "not empty"),
                                        ("data/member/wal", b"", "not empty"),
                                        ("trust/ca.key", b"", "already holds a member's keys")):
                path = pathlib.Path(member.dir, name)
                path.parent.mkdir(parents=True)
                path.write_bytes(content)
                self.fails(member.set_up("init", check=False), text)
                self.assertEqual(files(member.dir), {name: content})
                shutil.rmtree(member.dir)
            os.mkdir(member.dir)
            pathlib.Path(member.config_file).write_bytes(shipped)
            members.init()  # if this fails, add the file's hash to cli/setup/member_config.c
            before = files(member.dir)
            again = member.set_up("init")
            self.assertIn("nothing was changed", again.stdout)
            self.assertEqual(tokens_in(again.stdout), members.tokens)
            self.fails(member.set_up("init", "--name", "m9", check=False), "belongs to member m1")
            self.fails(members.enroll(member, members.tokens[0], "--timeout", "1s", check=False),
                       member.endpoint)
            self.assertEqual(files(member.dir), before)

    def test_lost_disks_never_produce_an_empty_cluster(self) -> None:
        with self.cluster() as members:
            member = members.start_and_wait().members[0]
            record = pathlib.Path(member.trust_dir, "setup")
            lose_data(member)
            members.start(member)
            self.assertNotEqual(member.process.wait(SECONDS), 0)
            self.fails(member.set_up("init", check=False), "never creates its cluster again")
            # As if the first command had been killed while it waited for the member.
            record.write_bytes(record.read_bytes().replace(b'"done": true', b'"done": false'))
            self.fails(member.set_up("init", check=False), "never creates its cluster again")
            os.rename(member.config_file, member.log_path + ".yaml")
            self.fails(member.set_up("init", check=False), "kvd.yaml is missing.*--from")
            os.rename(member.log_path + ".yaml", member.config_file)
            shutil.rmtree(member.trust_dir)
            members.start(member)
            self.assertNotEqual(member.process.wait(SECONDS), 0)
            self.fails(member.set_up("init", check=False), "keys and data are missing")
            self.assertFalse(os.path.exists(member.data_dir + "/IDENTITY"))

    def test_concurrent_commands_set_up_one_member(self) -> None:
        with self.cluster() as members, contextlib.ExitStack() as stack:
            member = members.members[0]
            os.makedirs(member.trust_dir)
            lock = os.open(member.trust_dir, os.O_RDONLY)
            fcntl.flock(lock, fcntl.LOCK_EX)
            both = [stack.enter_context(Running(member.setup_command("init"), member.environment))
                    for _ in range(2)]
            eventually("both wait", lambda: all(b"waiting for another" in one.err for one in both))
            self.assertEqual(files(member.dir), {})
            os.close(lock)
            self.assertEqual([one.wait() for one in both], [0, 0])
            self.assertEqual(sorted(b"already set up" in one.out for one in both), [False, True])
            self.assertEqual(*(tokens_in(one.out.decode()) for one in both))

    def test_the_first_start_admits_nobody_else(self) -> None:
        """A slow Raft log prolongs the time before authentication is enabled."""
        with self.cluster(server=BREAKABLE) as members:
            member = members.members[0]
            members.init()
            stolen = os.path.join(members.folder, "stolen")
            shutil.copytree(member.trust_dir, stolen)
            secure.cert("client", stolen, "root")

            def context(name: Optional[str]) -> ssl.SSLContext:
                tls = ssl.create_default_context(cafile=stolen + "/ca.crt")
                if name:
                    tls.load_cert_chain(*("%s/%s.%s" % (stolen, name, end)
                                          for end in ("crt", "key")))
                return tls

            def writes(tls: Optional[ssl.SSLContext]) -> bool:
                connection = http.client.HTTPSConnection(member.endpoint, timeout=SECONDS,
                                                         context=tls) if tls else \
                    http.client.HTTPConnection(member.endpoint, timeout=SECONDS)
                with contextlib.closing(connection), \
                        contextlib.suppress(OSError, http.client.HTTPException):
                    connection.request("POST", "/v3/kv/put", '{"key": "YQ=="}')
                    return connection.getresponse().status == 200
                return False

            strangers = [None, context(None), context("root"), context("member")]
            admitted: list[int] = []

            def try_all() -> bool:
                ready = '"event":"ready"' in member.log_text()
                admitted.extend(i for i, tls in enumerate(strangers) if writes(tls))
                return ready

            member.arm("log-sync=delay:150@1+")
            members.start(member)
            eventually("it is ready", try_all, pause=0.005)
            self.assertEqual(admitted, [])
            self.assertEqual(member.kvctl("get", "a").stdout, "")
            member.kvctl("auth", "disable")
            self.assertTrue(writes(context("member")), "the attempts could have succeeded")


class Join(Case):
    @contextlib.contextmanager
    def joining(self) -> Iterator[tuple[ManagedCluster, ManagedMember, str]]:
        """Whatever fails in the block must leave no trace, and the token must still work."""
        with self.cluster() as members:
            members.start_and_wait()
            member = members.new_member()
            yield members, member, members.tokens[0]
            self.assertEqual(names(members), ["m1"])
            self.assertEqual(files(member.dir), {})
            members.enroll(member, members.tokens[0])
            members.start(member)
            members.wait_voter(member)

    def test_bad_tokens(self) -> None:
        with self.joining() as (members, member, token):
            expired = members.invite("--ttl", "1s")
            expiry = time.time() + 1
            revoked = members.invite()
            members.kvctl("invite", "--revoke", revoked)
            other = members.new_member()
            other.client_port = members.members[0].client_port
            members.members[0].terminate()
            foreign = tokens_in(other.set_up("init").stdout)[0]
            members.start(members.members[0])
            members.wait_ready(members.members[0])
            eventually("the token expires", lambda: time.time() > expiry)
            typo = token[:50] + ("A" if token[50] != "A" else "B") + token[51:]
            for wrong, text in ((token[:-9], "truncated"), (typo, "checksum|mistyped|damaged"),
                                ("hello", "token"), (expired, "has expired"),
                                (revoked, "revoked"), (foreign, "another CA|another cluster"),
                                (members.invite("--user", "app"), "kvctl login")):
                with self.subTest(text):
                    self.fails(members.enroll(member, wrong, check=False), "(%s)" % text)

    def test_bad_machines(self) -> None:
        with self.joining() as (members, member, token):
            def refused(text: str, *options: str) -> None:
                self.fails(members.enroll(member, token, *options, check=False), text)

            refused("another member has this name", "--name", "m1")
            refused("cannot connect to the new member's peer URL", "--listen", "127.0.0.2")
            refused("Not a directory", "--dir", members.members[0].config_file + "/m2")
            for port, option in ((member.client_port, "--client-port"),
                                 (member.peer_port, "--peer-port")):
                with socket.create_server(("127.0.0.1", port)):
                    refused("port %d .*already in use.*%s" % (port, option))
            for days in (-1, 1):
                environment = dict(secure.shifted(days), PATH=member.environment["PATH"])
                self.fails(run(member.setup_command("join", token), environment, check=False),
                           "clock")
            members.members[0].terminate()
            refused(members.members[0].endpoint, "--timeout", "1s")
            members.start(members.members[0])
            members.wait_ready(members.members[0])

    def check_join_is_refused_by(self, server: str) -> None:
        with self.cluster(2) as members, \
                secure.SecureCluster("setup-older", size=1, server=server) as older:
            members.members[0].client_port = older.members[0].client_port
            members.init()
            older.start_and_wait()
            self.fails(members.enroll(members.members[1], members.tokens[0], check=False), "older")
            self.assertEqual(files(members.members[1].dir), {})

    def test_an_unmanaged_cluster(self) -> None:
        self.check_join_is_refused_by(SERVER)

    @unittest.skipUnless(os.environ.get("RELEASED"), "for make soak: builds 0.4.0")
    def test_an_older_cluster(self) -> None:
        self.check_join_is_refused_by(os.environ["RELEASED"] + "/build/kvd")

    def test_a_token_adds_one_member_under_a_unique_name(self) -> None:
        with self.cluster() as members:
            members.start_and_wait()
            m2, m3 = members.new_member(), members.new_member()

            def join(member: ManagedMember, token: str) -> Result:
                command = member.setup_command("join", token)
                del command[command.index("--name"):command.index("--address")]
                return run(command, member.environment, check=False)

            self.assertEqual(join(m2, members.tokens[0]).returncode, 0)
            before = files(m2.dir)
            self.assertIn("nothing was changed", join(m2, members.tokens[0]).stdout)
            self.assertIn("the token was not used", join(m2, members.tokens[1]).stdout)
            self.fails(m2.set_up("init", check=False), "already belongs")
            self.assertEqual(files(m2.dir), before)
            self.fails(join(m3, members.tokens[0]), "already been used")
            self.assertEqual(join(m3, members.tokens[1]).returncode, 0)
            first, second = (re.findall(r"\nname: (.*)", secure.read(one.config_file).decode())[0]
                             for one in (m2, m3))
            self.assertEqual(second, first + "-2")
            self.assertTrue(socket.gethostname().startswith(first) or first == "member", first)

    def test_a_load_balancer_is_in_every_certificate(self) -> None:
        """The setting, and the URL that 0.5.0 had every member advertise instead."""
        with self.cluster(3) as members:
            m1, m2, m3 = members.members
            shared = "https://127.0.0.9:%d" % m1.client_port

            def start(member: ManagedMember) -> None:
                config = pathlib.Path(member.config_file)
                config.write_bytes(config.read_bytes().replace(
                    b"advertise-client-urls: ", b"advertise-client-urls: %s," % shared.encode()))
                members.start(member)
                members.wait_voter(member)

            tokens = tokens_in(m1.set_up("init", "--cert-hosts", "lb.example").stdout)
            members.start(m1)
            self.assertIn("backup-sync", members.enroll(m2, tokens[0]).stdout)
            start(m2)
            m1.terminate()
            start(m1)
            eventually("both advertise it",
                       lambda: m1.kvctl("member", "list").stdout.count(shared) == 2)
            self.assertNotIn(shared, m1.kvctl("endpoint", "status", "--cluster").stdout)
            members.enroll(m3, tokens[1])
            self.assertIn(b"\ncert-hosts: lb.example,127.0.0.9\n", secure.read(m3.config_file))
            members.start(m3)
            members.wait_voter(m3)
            for host in ("lb.example", "127.0.0.9"):
                with socket.create_connection(("127.0.0.1", m3.client_port)) as plain:
                    m3.tls_context().wrap_socket(plain, server_hostname=host).close()

    def test_rejoin_and_replace(self) -> None:
        with self.cluster(3) as members:
            m1, m2, m3 = members.start_and_wait().members
            m1.kvctl("put", "a", "kept")
            lose_data(m1)  # its kvd.yaml lists no other member
            members.start(m1)
            members.wait_voter(m1)
            lose_data(m3)
            shutil.rmtree(m3.trust_dir)
            self.fails(members.enroll(m3, members.invite(), check=False),
                       "has this name.*invite --replace")
            token = members.invite("--replace", "m3")
            self.assertNotIn("kvctl context use", members.enroll(m3, token).stdout)
            members.start(m3)
            members.wait_voter(m3)
            self.assertEqual(names(members), ["m1", "m2", "m3"])
            m2.kill()
            members.wait_writable(m3)
            self.assertEqual(m3.kvctl("get", "a").stdout, "a\nkept\n")


class Mistakes(Case):
    """Each refusal's remedy is followed."""

    def test_a_wrong_option_a_purged_file_and_the_wrong_machine(self) -> None:
        with self.cluster(2) as members:
            m1, m2 = members.members
            m1.set_up("init", "--address", "127.0.0.9")
            self.fails(m1.set_up("init", check=False), "--address 127.0.0.9.*To start over")
            for path in (m1.config_file, m1.data_dir, m1.trust_dir):
                os.rename(path, path + ".old")
            m1.set_up("init", "--name", "typo")
            members.start(m1)
            members.wait_ready(m1)
            m1.client.put(b"a", b"kept")
            self.fails(m1.set_up("init", check=False), "--name typo.*with --from-survivor")
            m1.terminate()
            os.remove(m1.config_file)
            self.fails(m1.set_up("init", check=False), "is missing.*--from-survivor")
            pathlib.Path(m1.trust_dir, "setup").write_text("{", encoding="ascii")
            self.fails(m1.set_up("init", check=False), "no usable record.*--from-survivor")
            token = tokens_in(m1.set_up("init", "--from-survivor").stdout)[0]
            members.start(m1)

            m2.set_up("init", "--name", "m1")  # as with the same host name
            members.start(m2)
            members.wait_ready(m1, m2)
            m2.client.put(b"b", b"only there")
            self.fails(members.enroll(m2, token, check=False), "cluster of its own.*--force")
            m2.terminate()
            output = run([SERVER, "join", token, "--dir", m2.dir, "--force"], m2.environment).stdout
            self.assertRegex(output, "(?s)is another cluster's.*Member m1-2 ")
            command = re.findall(r"^  (kvctl recover .*) --dry-run$", output, re.MULTILINE)[0]
            run(["sh", "-c", command], m1.environment)
            self.assertEqual(m1.kvctl("get", "a", "c").stdout, "a\nkept\nb\nonly there\n")

    def test_already_set_up_is_not_said_of_a_clone_or_a_removed_member(self) -> None:
        with self.cluster(2) as members:
            m2 = members.members[1]
            members.init()
            token = members.tokens[0]
            members.start_and_wait()
            for one in (token, members.tokens[0]):
                self.assertIn("is already set up", members.enroll(m2, one).stdout)

            m3 = members.new_member()
            shutil.copytree(m2.dir, m3.dir, ignore=shutil.ignore_patterns("backups", "*.tmp"))
            for path in (m3.config_file, m3.contexts_file):
                pathlib.Path(path).write_bytes(
                    secure.read(path).replace(m2.dir.encode(), m3.dir.encode()))
            for one in (token, members.tokens[0]):
                result = run([SERVER, "join", one, "--dir", m3.dir], m3.environment, check=False)
                self.fails(result, "clone of member m2.*--force")
                self.assertNotRegex(result.stderr, "member remove|--replace")
            token = members.tokens[0]
            members.enroll(m3, token, "--force")
            self.assertEqual(names(members), ["m1", "m2", "m3"])

            listed = members.kvctl("member", "list").stdout
            members.kvctl("member", "remove", re.findall(r"(\w+), unstarted", listed)[0])
            self.fails(members.enroll(m3, token, check=False), "was removed.*new token")
            token = members.invite()
            members.enroll(m3, token)
            members.start(m3)
            members.wait_voter(m3)

            members.members[0].kvctl("member", "remove", "m3")
            eventually("m3 retires", lambda: os.path.exists(m3.data_dir + "/RETIRED"))
            for member in members.members:
                member.kill()
            self.fails(members.enroll(m3, token, check=False), "was removed.*new token")


@unittest.skipUnless(shutil.which("strace"), "strace is not installed")
class Interruptions(Case):
    @unittest.skipUnless(os.environ.get("LONG"), "for make soak: power/cuts interrupts it too")
    def test_init_is_killed_at_each_step(self) -> None:
        for step in itertools.count(1):
            with self.cluster(2) as members:
                m1, m2 = members.members
                if not killed(m1, step, "init"):
                    break
                members.init()
                members.start(m1)
                members.enroll(m2, members.tokens[1])
                m1.kvctl("put", "a", "b")
        self.assertGreater(step, 10)

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak: power/cuts interrupts it too")
    def test_join_is_killed_at_each_step(self) -> None:
        for step in itertools.count(1):
            with self.cluster() as members:
                token = members.start_and_wait().tokens[0]
                member = members.new_member()
                if not killed(member, step, "join", token):
                    break
                if len(names(members)) == 2:
                    self.assertEqual(members.enroll(member, members.tokens[1],
                                                    check=False).returncode, 1)
                    self.fails(members.enroll(member, token, "--name", "m9", check=False),
                               "kvd join --name m2")
                members.enroll(member, token)
                self.assertEqual(names(members), ["m1", "m2"])
                members.start(member)
                members.wait_voter(member)
        self.assertGreater(step, 10)

    def test_a_repeated_command_does_not_take_over_other_data(self) -> None:
        with self.cluster() as members:
            member = members.members[0]
            self.assertTrue(killed(member, 2, "init"))
            pathlib.Path(member.data_dir, "IDENTITY").write_bytes(b"")
            self.fails(member.set_up("init", check=False), "not empty")

    def test_an_interrupted_join_can_be_abandoned(self) -> None:
        with self.cluster() as members:
            token, other = members.start_and_wait().tokens
            member = members.new_member()
            self.assertTrue(killed(member, 6, "join", token))
            self.fails(members.enroll(member, other, check=False), "same token.*member remove")
            listed = members.kvctl("member", "list").stdout
            members.kvctl("member", "remove", re.findall(r"(\w+), unstarted", listed)[0])
            self.fails(members.enroll(member, token, check=False), "with a new token")
            members.enroll(member, other)
            members.start(member)
            members.wait_voter(member)

    def test_a_power_cut_leaves_no_other_state_than_a_kill(self) -> None:
        """Each file is synced before its rename, and its directory before the next step."""
        def check(member: ManagedMember, *arguments: str) -> str:
            result = traced(member, ["-e", "trace=fsync,fdatasync,?mkdir,mkdirat," + RENAMES],
                            *arguments)
            self.assertEqual(result.returncode, 0, result.stderr)
            trace = secure.read(member.log_path + ".trace").decode()
            calls = "".join(re.findall(r"^([frm])\w+\(.*= 0$", trace, re.MULTILINE))
            self.assertRegex(calls, r"\A(frf|m+f|f)+\Z", trace)
            self.assertGreater(calls.count("r"), 9)
            return result.stdout

        with self.cluster(2) as members:
            m1, m2 = members.members
            token = tokens_in(check(m1, "init"))[0]
            members.start(m1)
            check(m2, "join", token)


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
