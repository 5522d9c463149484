#!/usr/bin/env tests/tools/python
"""Unix sockets and port 0, with kvctl, etcdctl and a gRPC client."""

import os
import re
import shutil
import socket
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.harness import report, secure
from tests.harness.client import Client
from tests.harness.cluster import SERVER, Cluster, Member, environment, eventually
from tests.harness.kvctl import KVCTL

STAGE = 2
NEEDS = ["servers"]


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False,
                          env=dict(environment(), ETCDCTL_API="3"))


def control(program, endpoint, *arguments):
    return run(program, "--endpoints", endpoint, "--dial-timeout", "30s",
               "--command-timeout", "30s", *arguments)


class SocketMember(Member):
    """Its client socket has an absolute path, and its peer socket a relative one."""

    @property
    def endpoint(self):
        return "unix://" + os.path.abspath(self.name + ".sock")

    @property
    def client_url(self):
        return self.endpoint

    @property
    def peer_url(self):
        return "unix://%s:2380" % self.name


class SocketCluster(Cluster):
    member_type = SocketMember


class Listeners(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()  # socket paths must be short
        self.addCleanup(directory.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(directory.name)

    def output(self, *arguments):
        done = control(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def assert_start_fails(self, url, reason):
        done = run(SERVER, "--data-dir", "data", "--listen-client-urls", url,
                   "--listen-peer-urls", "unix://peer.sock")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(reason, done.stderr)

    def test_a_cluster_on_sockets_grows_and_survives_a_kill(self):
        with SocketCluster("sockets", size=2,
                           options={"--strict-reconfig-check=false": None}) as cluster:
            first = cluster.start_and_wait().members[0]
            cluster.wait_writable(first)
            third = cluster.new_member()
            eventually("the cluster version allows sockets", lambda: control(
                KVCTL, first.endpoint, "member", "add", third.name, "--learner",
                "--peer-urls", third.peer_url).returncode == 0)
            cluster.join(third)
            eventually("the new member has the data",
                       lambda: third.client.range(b"writable", serializable=True).kvs)

            first.kill()
            self.assertTrue(os.path.exists("m1.sock"))
            cluster.start(first)
            cluster.wait_writable(first, b"again")

            for program, endpoint in ((KVCTL, first.endpoint), (KVCTL, "unix://m1.sock"),
                                      (KVCTL, "unix:m1.sock"), ("etcdctl", first.endpoint)):
                self.assertEqual(self.output(program, endpoint, "get", "again"), "again\nyes\n")
            self.assertEqual(os.stat("m1.sock").st_mode & 0o077, 0)
            self.assertEqual(first.terminate(), 0)
            self.assertEqual([name for name in os.listdir() if name.startswith("m1")], [])
            self.assertIn("is the server running", run(
                KVCTL, "--endpoints", first.endpoint, "--command-timeout", "1s", "get", "a").stderr)

    def test_tls_on_sockets_verifies_the_file_name(self):
        secure.cert("init", "pki", "--members", "m1")
        for name in ("a", "b"):
            secure.cert("member", "pki", name, "--hosts", name)
        with Cluster("sockets-tls", size=2) as cluster:
            for member, name in zip(cluster.members, "ab"):
                options = {
                    "--name": name, "--data-dir": member.data_dir,
                    "--listen-client-urls": "%s,unixs://%s:2379,unixs://%s-other" % (
                        member.client_url, name, name),
                    "--listen-peer-urls": "unixs://%s:2380" % name,
                    "--initial-cluster": "a=unixs://a:2380,b=unixs://b:2380"}
                for side in ("--", "--peer-"):
                    options.update({side + "cert-file": "pki/%s.crt" % name,
                                    side + "key-file": "pki/%s.key" % name,
                                    side + "trusted-ca-file": "pki/ca.crt"})
                member.start(options)
            cluster.wait_writable(cluster.members[0])
            files = ("--cacert", "pki/ca.crt", "--cert", "pki/root.crt", "--key", "pki/root.key")

            for program, endpoint in ((KVCTL, "unixs://a:2379"), (KVCTL, "unix://b:2379"),
                                      ("etcdctl", "unixs://a:2379")):
                self.assertIn("yes", self.output(program, endpoint, *files, "get", "writable"))
            self.assertIn("not for a-other",
                          control(KVCTL, "unixs://a-other", *files, "get", "a").stderr)

    def test_a_backup_without_a_quorum_needs_a_local_administrator(self):
        if os.geteuid() != 0 or run("unshare", "--net", "true").returncode != 0:
            self.skipTest("needs root and network namespaces")
        with SocketCluster("sockets-local", size=2) as cluster:
            first, second = cluster.start_and_wait().members
            for command in ("user add root:secret", "role add root", "user grant-role root root",
                            "auth enable"):
                self.output(KVCTL, first.endpoint, *command.split())
            second.kill()
            eventually("the quorum is lost",
                       lambda: "etcd_server_has_leader 0" in self.metrics("m1.sock"))
            os.chmod(".", 0o777)
            os.chmod("m1.sock", 0o777)
            shutil.copy(KVCTL, "kvctl")
            client = ("./kvctl", "--endpoints", first.endpoint, "--dial-timeout", "30s",
                      "--command-timeout", "30s", "--user")

            saved = run(*client, "root:secret", "snapshot", "save", "local.db")

            self.assertEqual(saved.returncode, 0, saved.stderr)
            with ThreadPoolExecutor() as pool:  # each waits for a leader until its timeout
                denied = [pool.submit(run, *wrapper, *client, user, "snapshot", "save", name)
                          for wrapper, user, name in (
                              ((), "root:wrong", "denied-1"),
                              (("unshare", "--net"), "root:secret", "denied-2"),
                              (("setpriv", "--reuid", "12345"), "root:secret", "denied-3"))]
            for command in denied:
                self.assertIn("leader", command.result().stderr)
            self.assertEqual([name for name in os.listdir() if name.startswith("denied")], [])

    @staticmethod
    def metrics(path):
        with socket.socket(socket.AF_UNIX) as stream:
            stream.connect(path)
            stream.sendall(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            with stream.makefile() as response:
                return response.read()

    def test_only_a_stale_socket_is_replaced(self):
        with open("file", "w", encoding="ascii") as file:
            file.write("kept")
        with socket.socket(socket.AF_UNIX) as stale:
            stale.bind("stale")
        os.symlink("stale", "link")
        for name in ("file", "link"):
            self.assert_start_fails("unix://" + name, "is not a socket")
        self.assertEqual((secure.read("file"), os.readlink("link")), (b"kept", "stale"))

        with socket.socket(socket.AF_UNIX) as other, socket.socket(socket.AF_UNIX) as client:
            other.bind("used")
            self.assert_start_fails("unix://used", "is in use")
            other.listen()
            self.assert_start_fails("unix://used", "is in use")
            client.connect("used")
        self.assert_start_fails("unix://missing/socket", "create the socket's directory")

    def test_a_stop_keeps_a_file_that_replaced_the_socket(self):
        with SocketCluster("sockets-replaced", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            with open("new", "w", encoding="ascii") as file:
                file.write("kept")
            os.rename("new", "m1.sock")

            self.assertEqual(member.terminate(), 0)

            self.assertEqual(secure.read("m1.sock"), b"kept")

    def test_port_zero_serves_a_single_member_only(self):
        with Cluster("port-zero", size=1) as cluster:
            member = cluster.members[0]
            member.start({"--data-dir": member.data_dir,
                          "--listen-client-urls": "http://localhost:0",
                          "--listen-peer-urls": "http://127.0.0.1:0"})
            eventually("it is ready", lambda: '"ready"' in member.log_text())
            bound = re.findall(r'"address":"([^"]+)","of":"localhost:0"', member.log_text())
            self.assertEqual(len(bound), 1)
            member.client.close()
            member.client = Client(bound[0])
            cluster.wait_writable(member)

            for command, reason in ((("add", "b", "--peer-urls", "unix://b"), "port 0"),
                                    (("add", "b", "--peer-urls", "http://127.0.0.1:0"), "invalid")):
                eventually("member add reports: " + reason, lambda c=command, r=reason: r in
                           control(KVCTL, bound[0], "member", *c).stderr)
        self.assertIn("single-member", run(
            SERVER, "--check-config", "--name", "a", "--listen-peer-urls", "unix://a",
            "--initial-cluster", "a=unix://a,b=http://127.0.0.1:0").stderr)


if __name__ == "__main__":
    report.main()
