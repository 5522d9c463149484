#!/usr/bin/env tests/tools/python
"""The container image, the Kubernetes manifest and the systemd unit supply defaults only: the
operator's configuration takes precedence, and a container finds its existing data.

kvd runs here with the variables that those files set, moved to a test directory and loopback.
tests/engines runs the container files on Docker and Kubernetes.
"""

import os
import re
import subprocess
import tempfile
import unittest

from tests.harness import ports, report
from tests.harness.cluster import ROOT, SERVER, eventually

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.path.join(ROOT, "build", "kvctl")
LIMIT_SECONDS = 60
EXIT_CONFIG = 2


def deployed(name):
    with open(os.path.join(ROOT, "deploy", name), encoding="utf-8") as file:
        return file.read()


IMAGE = dict(re.findall(r"^ENV (\w+)=(\S+)$", deployed("container/Dockerfile"), re.M))


class Case(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name

    def path(self, name):
        return os.path.join(self.directory, name)

    def configuration(self, text, name="kvd.yaml"):
        with open(self.path(name), "w", encoding="utf-8") as file:
            file.write(text)
        return "--config-file=" + self.path(name)

    def kvctl(self, *arguments):
        return subprocess.run([KVCTL, *arguments], cwd=self.directory, env={}, text=True,
                              capture_output=True, timeout=LIMIT_SECONDS, check=False)

    def spawn(self, arguments, variables):
        with open(self.path("log"), "a", encoding="utf-8") as log:
            process = subprocess.Popen([SERVER, *arguments], cwd=self.directory, env=variables,
                                       stdout=subprocess.DEVNULL, stderr=log, umask=0o022)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def await_health(self, *client):
        eventually("the member is healthy",
                   lambda: self.kvctl(*client, "endpoint", "health").returncode == 0, LIMIT_SECONDS,
                   pause=0.1)


class Image(Case):
    TLS = "cert-file: c/m1.crt\nkey-file: c/m1.key\ntrusted-ca-file: c/ca.crt\n"

    def setUp(self):
        super().setUp()
        self.address = "127.0.0.1:%d" % ports.take()
        self.client = ("--endpoints", self.address)
        self.peer = "--listen-peer-urls=http://127.0.0.1:%d" % ports.take()
        self.variables = {
            name: re.sub(r"[\d.]+:2379", self.address, value).replace(
                "/var/lib/kvd", self.path("volume")) for name, value in IMAGE.items()}
        self.variables["KVD_DEFAULT_LISTEN_METRICS_URLS"] = "http://127.0.0.1:%d" % ports.take()

    def start(self, *arguments, **variables):
        return self.spawn([self.peer, *arguments], {**self.variables, **variables})

    def assert_refused(self, text, *arguments, **variables):
        self.assertEqual(self.start(*arguments, **variables).wait(LIMIT_SECONDS), EXIT_CONFIG)
        with open(self.path("log"), encoding="utf-8") as log:
            self.assertIn(text, log.readlines()[-1])

    def leave_data_in_the_volume(self):
        member = self.start()
        self.await_health(*self.client)
        self.assertEqual(self.kvctl(*self.client, "put", "k", "kept").returncode, 0)
        member.terminate()
        member.wait(LIMIT_SECONDS)
        self.assertTrue(os.path.exists(self.path("volume/IDENTITY")))

    def test_the_file_chooses_tls_the_address_and_the_data_directory(self):
        self.kvctl("cert", "init", "c", "--members", "m1")
        url = "https://127.0.0.1:%d" % ports.take()
        client = ("--endpoints", url, "--cacert", "c/ca.crt", "--cert", "c/root.crt",
                  "--key", "c/root.key")
        self.start(self.configuration(self.TLS + "data-dir: mine\nlisten-client-urls: " + url))

        self.await_health(*client)
        eventually("it advertises the configured URL",
                   lambda: url in self.kvctl(*client, "member", "list").stdout, LIMIT_SECONDS)
        self.assertTrue(os.path.exists(self.path("mine/IDENTITY")))
        self.assertFalse(os.path.exists(self.path("volume")))

    def test_the_variables_of_etcd_take_precedence(self):
        self.start(ETCD_DATA_DIR="mine")
        self.await_health(*self.client)
        self.assertTrue(os.path.exists(self.path("mine/IDENTITY")))

    def test_the_unaltered_defaults_are_valid(self):
        checked = self.spawn(["--check-config", "--data-dir=mine"], IMAGE)
        self.assertEqual(checked.wait(LIMIT_SECONDS), 0)
        self.assertEqual(os.path.getsize(self.path("log")), 0, "no variable is unknown")

    def test_a_certificate_is_not_paired_with_the_unencrypted_default(self):
        self.kvctl("cert", "init", "c", "--members", "m1")
        self.assert_refused("set listen-client-urls", self.configuration(self.TLS))

    def test_existing_data_is_found(self):
        self.leave_data_in_the_volume()
        for text, variables in (("log-level: info", {}), ("data-dir: ./volume/", {}),
                                ("data-dir: mine", {"KVD_DATA_DIR": "volume"})):
            member = self.start(self.configuration(text), **variables)
            self.await_health(*self.client)
            self.assertEqual(self.kvctl(*self.client, "get", "k", "-w", "raw").stdout, "kept")
            member.terminate()
            member.wait(LIMIT_SECONDS)

    def test_existing_data_is_not_left_behind(self):
        self.leave_data_in_the_volume()
        self.assert_refused("holds a member's data", self.configuration("data-dir: mine"))
        self.assert_refused("holds a member's data", ETCD_DATA_DIR="mine")
        self.assertFalse(os.path.exists(self.path("mine")))


class Bootstrap(Case):
    def setUp(self):
        super().setUp()
        self.client = ("--endpoints", "127.0.0.1:%d" % ports.take())
        self.peer = "http://127.0.0.1:%d" % ports.take()
        self.other = "http://127.0.0.1:%d" % ports.take()
        self.options = ["--name=a", "--data-dir=data", "--rejoin", "--listen-peer-urls", self.peer,
                        "--listen-client-urls=http://" + self.client[1]]

    def assert_exits(self, status, text, *arguments):
        ended = subprocess.run([SERVER, *arguments], cwd=self.directory, env={}, text=True,
                               capture_output=True, timeout=LIMIT_SECONDS, check=False)
        self.assertIn(text, ended.stdout + ended.stderr)
        self.assertEqual(ended.returncode, status)

    def test_a_single_member_is_bootstrapped_once(self):
        self.assert_exits(0, "data is initialized", "bootstrap", *self.options)
        self.assert_exits(1, "already belongs to a cluster", "bootstrap", *self.options)

        self.spawn(self.options, {})
        self.await_health(*self.client)

    def three(self):
        """Returns each member's options, and the client's for the last."""
        peers = ["http://127.0.0.1:%d" % ports.take() for _ in range(3)]
        clients = ["http://127.0.0.1:%d" % ports.take() for _ in range(3)]
        cluster = ",".join("m%d=%s" % pair for pair in enumerate(peers))
        return [["--name=m%d" % n, "--data-dir=m%d" % n, "--rejoin", "--initial-cluster", cluster,
                 "--listen-peer-urls", peers[n], "--initial-advertise-peer-urls", peers[n],
                 "--listen-client-urls", clients[n]] for n in range(3)], ("--endpoints", clients[2])

    def count(self, event):
        with open(self.path("log"), encoding="utf-8") as log:
            return log.read().count('"%s"' % event)

    def await_events(self, event, count):
        eventually("the log has %s %d times" % (event, count), lambda: self.count(event) >= count,
                   LIMIT_SECONDS, pause=0.1)

    def test_waiting_members_start_after_the_last_bootstrap(self):
        members, client = self.three()
        for options in members:
            self.spawn(options, {})
        self.await_events("listening", 6)

        for n, options in enumerate(members):
            self.assertEqual(self.count("member-opened"), 0)
            self.assert_exits(0, "is initialized", "bootstrap", *options)
            self.await_events("data-appeared", n + 1)

        self.await_health(*client)

    def test_only_a_member_that_never_had_a_leader_permits_a_bootstrap(self):
        members, client = self.three()
        self.assert_exits(0, "is initialized", "bootstrap", *members[0])
        self.spawn(members[0], {})
        self.await_events("member-opened", 1)

        self.assert_exits(1, "Use the same values", "bootstrap", *members[2],
                          "--initial-cluster-token=other")
        self.assert_exits(0, "is initialized", "bootstrap", *members[2])
        last = self.spawn(members[2], {})
        self.await_health(*client)
        last.kill()

        self.assert_exits(1, "the cluster already exists", "bootstrap", *members[1])
        self.assertFalse(os.path.exists(self.path("m1")))

    def test_data_that_a_rejoin_set_aside_prevents_a_bootstrap(self):
        data = os.path.join(self.directory, "data")
        os.makedirs(os.path.join(data, "replaced-1"))
        self.assert_exits(1, "the cluster already exists", "bootstrap", *self.options)
        self.assertEqual(os.listdir(data), ["replaced-1"])

    def test_automatic_certificates_need_no_existing_directory(self):
        self.options[self.options.index(self.peer)] = self.peer.replace("http:", "https:")
        self.assert_exits(0, "data is initialized", "bootstrap", *self.options, "--peer-auto-tls")

    def test_mistakes_leave_nothing_behind(self):
        extra = ["--initial-advertise-peer-urls", self.peer, "--initial-cluster=b=" + self.other]
        self.assert_exits(EXIT_CONFIG, "does not list this member", "bootstrap", *self.options,
                          *extra)
        self.assert_exits(EXIT_CONFIG, "the same URLs", "bootstrap", *self.options,
                          "--initial-cluster=a=" + self.other)
        self.assertEqual(os.listdir(self.directory), [])

    def test_only_a_rejoining_member_with_its_own_url_may_be_unlisted(self):
        check = ["--check-config", *self.options, "--initial-cluster=b=" + self.other]
        own = "--initial-advertise-peer-urls=" + self.peer
        self.assert_exits(0, "is valid", *check, own)
        self.assert_exits(EXIT_CONFIG, "is missing", *check)
        self.assert_exits(EXIT_CONFIG, "is missing", *check, own, "--rejoin=false")
        self.assert_exits(EXIT_CONFIG, "is missing", *check,
                          "--initial-advertise-peer-urls=" + self.other)


class Files(unittest.TestCase):
    def test_no_file_sets_an_option_above_the_configuration(self):
        for name in ("container/Dockerfile", "kubernetes/kvd.yaml", "system/kvd.service.in"):
            text = re.sub(r"#.*", "", deployed(name))
            self.assertEqual(re.findall(r"\b(?:KVD|ETCD)_(?!DEFAULT_)\w+", text), [], name)
        self.assertIn('\nENTRYPOINT ["kvd"]\n', deployed("container/Dockerfile"))
        self.assertNotRegex(deployed("container/Dockerfile"), r"(?m)^CMD")
        self.assertRegex(deployed("system/kvd.service.in"), r"ExecStart=\S+ --config-file \S+\n")


if __name__ == "__main__":
    report.main()
