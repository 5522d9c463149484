#!/usr/bin/env tests/tools/python
"""kvd supervise, and kvd init and kvd join beside it. One deployment goes through its whole life,
because creating it is the expensive part. tests/operator/run --supervised varies the order."""

import contextlib
import hashlib
import hmac
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import threading
import unittest

from tests.harness import enrolling, report
from tests.harness.client import Failed
from tests.harness.cluster import SERVER, WORK, WRAPPER, eventually, is_kvd
from tests.harness.managed import User, run
from tests.harness.secure import KVCTL
from tests.harness.supervised import COMMAND_SECONDS, Deployment

STAGE = 2
NEEDS = ["servers"]

SECONDS = 120


def until(what, condition):
    return eventually(what, condition, SECONDS, pause=0.2)


def proof(secret, *fields):
    return hmac.digest(secret, b"".join(len(one).to_bytes(8, "big") + one for one in fields),
                       hashlib.sha256)


def members(container):
    """By name."""
    listed = json.loads(container.kvctl("member", "list", "-w", "json").stdout)["members"]
    return {member["name"]: member["ID"] for member in listed}


def children(pid):
    """Including zombies."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            if path.read_bytes().rpartition(b") ")[2].split()[1] == str(pid).encode():
                found.append(path.parent.name)
    return found


def forge_empty_reports(listener, addresses):
    """Answers as an empty container would, but without the secret."""
    while True:
        try:
            connection = listener.accept()[0]
        except OSError:
            return
        with connection:
            connection.recv(4096)
            connection.sendall(b"HTTP/1.1 200 OK\r\n\r\nempty %s\n%s\n" % (addresses, b"0" * 64))


@unittest.skipUnless(is_kvd(), "etcd has no supervisor")
class Supervise(unittest.TestCase):
    def deploy(self, name, size):
        self.deployment = Deployment(os.path.join(WORK, "supervise-" + name), size)
        self.addCleanup(self.deployment.close)
        return self.deployment.containers

    def assert_refused(self, container, pattern, *arguments, code=1):
        result = container.kvd(*arguments, check=False)
        self.assertEqual(result.returncode, code, result.stdout)
        self.assertRegex(result.stdout, pattern)

    def assert_serves(self, *containers):
        """With the certificate that the application got at the beginning."""
        for container in containers:
            until("%s is ready" % container, container.is_ready)
            with self.application.connect(container.endpoint, SECONDS) as client:
                self.assertEqual([kv.value for kv in client.prefix(b"greeting").kvs], [b"hello"])

    def test_bad_settings_are_named(self):
        container, _ = self.deploy("settings", 2)
        for name, value, pattern in (
                ("KVD_JOIN_ADDRESSES", "", "set KVD_JOIN_ADDRESSES"),
                ("KVD_JOIN_ADDRESSES", "https://a", "not a host name"),
                ("KVD_JOIN_ADDRESSES", "a,a:2379", "different addresses"),
                ("KVD_JOIN_ADDRESSES", "a,b", "exactly one entry"),
                ("KVD_JOIN_ADDRESSES_FILE", "/missing", "ADDRESSES_FILE: .*/missing"),
                ("KVD_AUTO_INIT", "once", "true or false"),
                ("KVD_JOIN_DIR", "member", "absolute"),
                ("KVD_ADVERTISE_CLIENT_URLS", "https://kvd:2379", "CLIENT_URLS .* unset it"),
                ("ETCD_DATA_DIR", "/data", "ETCD_DATA_DIR .* unset it"),
                ("KVD_DATA_DIR", "/data", "KVD_DATA_DIR .* unset it")):
            container.variables = {name: value}
            self.assert_refused(container, pattern, "supervise", code=2)
        container.variables = {}
        self.assert_refused(container, "follow from", "init", "--name", "other", code=2)
        self.assert_refused(container, "standard input is empty", "init", "--from", "/backups",
                            "--ca-key", "-", code=2)

    def test_init_needs_proof_that_all_volumes_are_empty(self):
        first, second = self.deploy("refusals", 2)
        first.start()
        until("it names the silent one", lambda: first.waits_for(second.endpoint + " does not"))
        self.assertEqual(first.page("/livez")[0], 200)
        self.assert_refused(first, "another kvd supervise", "supervise")
        self.assert_refused(first, "does not respond", "init", "--timeout", "1ms")

        with socket.create_server((second.host, self.deployment.port + 2)) as listener:
            threading.Thread(target=forge_empty_reports, daemon=True, args=(
                listener, first.environment["KVD_JOIN_ADDRESSES"].encode())).start()
            self.assert_refused(first, "does not prove", "init", "--force", "--timeout", "1ms")
            listener.shutdown(socket.SHUT_RDWR)

        second.variables = {"KVD_JOIN_ADDRESSES": second.endpoint}
        second.start()
        until("it is up", lambda: second.waits_for("kvd init"))
        self.assert_refused(first, "another KVD_JOIN_ADDRESSES", "init", "--force")
        self.assertEqual(second.stop(), 0)

        second.variables = {}
        second.start()
        for manual in (second.volume, second.volume / "data"):
            manual.mkdir(exist_ok=True)
            (manual / "IDENTITY").touch()
            until("it finds the data", lambda: second.waits_for("--from %s " % manual))
            self.assert_refused(first, "files of another", "init", "--force")
            self.assert_refused(second, "manually configured", "init", "--force")
            (manual / "IDENTITY").unlink()
        self.assertFalse(first.file("kvd.yaml").exists() or second.file("kvd.yaml").exists())

    def test_data_in_the_default_directory_of_the_image_is_moved(self):
        container, = self.deploy("moved", 1)
        container.variables = {"KVD_DEFAULT_DATA_DIR": str(container.volume)}
        manual = subprocess.Popen(
            [*WRAPPER, SERVER, "--data-dir", container.volume, "--listen-client-urls",
             "http://" + container.endpoint, "--listen-peer-urls", "http://%s:0" % container.host],
            env={}, stderr=subprocess.DEVNULL)
        try:
            until("it accepts a write", lambda: run(
                [KVCTL, "--endpoints", container.endpoint, "put", "old", "kept"], {}))
        finally:
            manual.terminate()
            manual.wait(SECONDS)

        container.start()
        container.kvd("init", "--from", str(container.volume))
        self.assertEqual(container.kvctl("get", "old").stdout, "old\nkept\n")

        def warnings():
            output = container.kvctl("doctor", "-w", "json", check=False).stdout
            return {one["kind"]: one["advice"] for one in json.loads(output)["warnings"]}

        for command in re.findall(r"kvctl ([^,.]+)", warnings()["auth-disabled"]):
            container.kvctl(*command.split())
        self.assertNotIn("auth-disabled", warnings())

        again = ("init", "--from", str(container.volume), "--past", "99")
        self.assert_refused(container, "add --force, which stops this container's member", *again)
        container.kvd(*again, "--force")

    def test_a_copied_volume_waits_and_becomes_a_test_copy(self):
        original, = self.deploy("original", 1)
        original.start()
        original.kvd("init")
        original.kvctl("put", "copied", "yes")
        self.assertEqual(original.stop(), 0)
        copy, = self.deploy("copy", 1)
        shutil.copytree(original.volume, copy.volume, dirs_exist_ok=True)
        for path in (copy.file("kvd.yaml"), copy.file("contexts.json"),  # as if at the same path
                     *copy.file("credentials/kvd").iterdir()):
            path.write_text(path.read_text().replace(original.dir, copy.dir))
        original.start()
        copy.start()
        until("it waits", lambda: copy.waits_for("the member at https://%s:" % original.host))
        self.assertNotIn('"event":"starting"', copy.log())

        until("the original is ready", original.is_ready)
        copy.kvd("init", "--from-survivor", "--force")
        self.assertEqual(copy.kvctl("del", "copied").stdout, "1\n")
        self.assertEqual(original.kvctl("get", "copied").stdout, "copied\nyes\n")

    def test_a_joiner_does_not_keep_an_option_that_was_removed(self):
        first, second = self.deploy("options", 2)
        first.variables = {"KVD_MAX_TXN_OPS": "77", "KVD_JOIN_ADDRESSES": first.endpoint}
        first.start()
        first.kvd("init", "--cert-hosts", "kvd.example.com")
        second.start()
        until("it has joined", second.is_ready)
        config = second.file("kvd.yaml").read_text()
        self.assertNotIn("max-txn-ops", config)
        self.assertRegex(config, "(?m)^cert-hosts: .*kvd.example.com")

    def test_a_member_with_its_own_directory_starts_without_the_variables(self):
        container, = self.deploy("beside", 1)
        output = container.kvd("init", "--dir", str(container.volume / "own"), "--address",
                               container.endpoint).stdout
        self.assertRegex(output, r"\n  env -i \S*kvd --config-file ")

    def test_init_sees_another_while_its_container_is_silent(self):
        """As between a supervisor and its kvd. The third container keeps the first waiting."""
        first, second, _ = self.deploy("beacon", 3)
        first.start()
        second.start()
        until("both are up", lambda: first.page("/livez")[0] == second.page("/livez")[0] == 200)
        with first.begin("init", "--timeout", "%ds" % COMMAND_SECONDS) as command:
            try:
                self.assertRegex(command.stdout.readline(), "^waiting: ")
                first.kill()
                self.assert_refused(second, first.endpoint + " is running kvd init",
                                    "init", "--force")
            finally:
                command.kill()

    @unittest.skipUnless(os.geteuid() == 0, "a process namespace needs root")
    def test_as_process_1_it_reaps_orphans_and_obeys_sigterm(self):
        container, = self.deploy("first", 1)
        container.wrapper = [*container.wrapper, "unshare", "--pid", "--kill-child", "--mount-proc"]
        container.start()
        until("it waits", lambda: container.waits_for("kvd init"))
        pid, = children(container.process.pid)
        run(["nsenter", "--target", pid, "--pid", "sh", "-c", "sleep 0.1 &"], dict(os.environ))
        until("the orphan is reaped", lambda: not children(pid))
        os.kill(int(pid), signal.SIGTERM)
        self.assertEqual(container.process.wait(SECONDS), 0)

    def test_the_life_of_a_deployment(self):
        containers = self.deploy("life", 3)
        for step in (self.create, self.check_requests, self.restart_kvd, self.lose_one_volume,
                     self.remove_a_member, self.lose_two_volumes, self.lose_all_volumes):
            step(*containers)
        for container in containers:
            self.assertNotIn(self.deployment.secret_file.read_text().strip(), container.log())
            self.assertNotIn("unknown-variable", container.log())
            self.assertEqual(container.stop(), 0)

    def create(self, *containers):
        self.deployment.start()
        for container in containers:
            until("it waits", lambda: container.waits_for("run kvd init in one container"))
        commands = [container.begin("init") for container in containers[:2]]
        outputs = [command.communicate(timeout=COMMAND_SECONDS)[0] for command in commands]
        self.assertEqual(sorted(command.returncode for command in commands), [0, 1], outputs)
        self.assertEqual("".join(outputs).count("is a voting member"), 2, outputs)
        self.assertNotIn("kvdt1_", "".join(outputs))
        self.assertEqual(sorted(members(containers[2])), ["kvd-0", "kvd-1", "kvd-2"])

        self.application = User(str(self.deployment.folder / "application"))
        self.application.timeout = "30s"
        self.application.kvctl("login", containers[0].kvctl("invite", "--user", "root").stdout)
        self.application.kvctl("put", "greeting", "hello")
        self.ca_key = containers[0].file("trust/ca.key").read_text()

    def check_requests(self, first, second, _):
        secret = self.deployment.secret_file.read_bytes().strip()
        caller, relay = (enrolling.Key(str(self.deployment.folder)) for _ in range(2))

        def ask(key=caller, secret=secret, address=first.endpoint, name="new",
                peer_url="https://127.0.0.1:1"):
            nonce = os.urandom(32)
            fields = (caller.id, nonce, address.encode(), b"1", name.encode(), peer_url.encode())
            return enrolling.call("kvd.v1.Discovery/Ask", first.host, self.deployment.port, key, {
                "nonce": nonce, "address": address, "invite": True, "name": name,
                "peer_url": peer_url, "proof": proof(secret, b"ask", *fields)})

        second_url = "https://%s:%d" % (second.host, self.deployment.port + 1)
        before = first.kvctl("invite", "--list").stdout
        for change, pattern in (({"key": relay}, "another join secret"),
                                ({"secret": b"x" * 64}, "another join secret"),
                                ({"address": second.endpoint}, "another member's address"),
                                ({"name": second.name}, "name"),
                                ({"peer_url": second_url}, "(?i)peer URL"),
                                ({"name": second.name, "peer_url": second_url}, "still running")):
            with self.assertRaises(Failed, msg=change) as raised:
                ask(**change)
            self.assertRegex(raised.exception.text, pattern)
        until("a wrong secret is audited",
              lambda: re.search(r"Discovery/Ask.*another join secret", first.log()))
        self.assertEqual(first.kvctl("invite", "--list").stdout, before)

        secret = b"a new secret, which the members read at once"
        self.deployment.secret_file.write_bytes(secret + b"\n")
        self.assertEqual(len(ask(secret=secret).invitation), 32)
        until("it is audited", lambda: "name=new " in first.log())

    def restart_kvd(self, first, *_):
        pid = [json.loads(line)["pid"] for line in first.log().splitlines()
               if '"event":"starting"' in line][-1]
        os.kill(pid, signal.SIGKILL)
        until("the exit is logged", lambda: "member-exited" in first.log())
        self.assert_serves(first)

    def lose_one_volume(self, first, second, third):
        before = members(first)
        second.erase()
        wrong = self.deployment.folder / "wrong"
        second.variables = {"KVD_JOIN_SECRET_FILE": str(wrong)}
        second.start()
        until("it names the secret", lambda: second.waits_for("another join secret"))
        self.assertEqual(members(first), before)
        shutil.copy(self.deployment.secret_file, wrong)
        self.assert_serves(second)
        second.variables = {}
        after = members(third)
        self.assertEqual([name for name in after if after[name] != before[name]], [second.name])
        self.assertIn("nothing was changed", second.kvd("join").stdout)

    def remove_a_member(self, first, second, third):
        """It is down, and so learns of its removal only from the supervisor's question."""
        self.assertEqual(third.stop(), 0)
        until("it is removed", lambda: first.kvctl("member", "remove", third.name))
        identity = third.file("data/IDENTITY").read_bytes()
        third.start()
        until("it waits", lambda: third.waits_for("run kvd join in this container"))
        self.assertEqual(third.file("data/IDENTITY").read_bytes(), identity)
        self.assertEqual(sorted(members(first)), [first.name, second.name])
        third.kvd("join")
        self.assert_serves(third)
        self.assertEqual([path.read_bytes() for path in third.file("data").glob("*/IDENTITY")],
                         [identity])

    def lose_two_volumes(self, first, second, third):
        """The survivor has missed a write, which the others' backups have."""
        self.assertEqual(third.stop(), 0)
        until("it is written", lambda: first.kvctl("put", "missed", "by the survivor"))
        restore = ("init", "--from", str(self.deployment.backups), "--dry-run")
        header = json.loads(first.kvctl("get", "missed", "-w", "json").stdout)["header"]
        revision = header["revision"]
        until("the backups have it", lambda: "restore revision %d " % revision in
              first.kvd(*restore, check=False).stdout)
        first.erase()
        second.erase()
        logged = len(third.log())
        third.start()
        until("it waits for the others", lambda: "starts in a few seconds" in third.log()[logged:])
        self.deployment.start()
        until("the survivor runs", lambda: first.waits_for("runs a member without a quorum"))
        self.assertRegex(third.log()[logged:], '(?s)starts in a few seconds.*"event":"starting"')

        survivor = ("init", "--from-survivor")
        reach = "backups reach revision %d " % revision
        self.assertIn(reach, third.kvd(*survivor, "--dry-run").stdout)
        self.assert_refused(third, reach + ".* kvd init --from /", *survivor)
        until("the remedy works", lambda: third.kvd(*restore, check=False).returncode == 0)
        for lost in (first, second):
            for directory in self.deployment.backups.glob(lost.name + "-*"):
                shutil.rmtree(directory)
        until("the survivor runs", lambda: first.waits_for("runs a member without a quorum"))
        until("it names the recovery", lambda: first.waits_for("kvd init --from-survivor"))
        self.assert_refused(first, third.endpoint + " runs a member", "init", "--force")
        key = third.file("trust/member.key").read_bytes()
        self.assertEqual(third.kvd("init", "--from-survivor").stdout.count("voting member"), 2)
        self.assertNotEqual(third.file("trust/member.key").read_bytes(), key)
        self.assert_serves(first, second, third)

    def lose_all_volumes(self, *containers):
        """A restore refuses until the recovered cluster has a full backup of its own."""
        self.application.kvctl("put", "latest", "after the recovery")
        until("a backup has the key", lambda: any(
            b"after the recovery" in path.read_bytes()
            for first in self.deployment.backups.glob("*/*.proof")
            for path in first.parent.iterdir() if path.is_file()))
        for container in containers:
            container.erase()
        self.deployment.start()
        until("it names the restore", lambda: containers[1].waits_for("kvd init --from /"))
        self.assert_refused(containers[1], "has backups", "init")
        containers[1].kvd("init", "--from", str(self.deployment.backups), "--ca-key", "-",
                          stdin=self.ca_key)
        self.assert_serves(*containers)


if __name__ == "__main__":
    report.main()
