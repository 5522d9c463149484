#!/usr/bin/env tests/tools/python
"""A nested kvctl, when the enclosing one overrode exported variables. The key /name tells the
clusters apart: shared has two members, work has one, and safe has TLS and authentication.

All are set up manually, because the subject is --endpoints, its variables and passwords."""

import contextlib
import itertools
import os
import shlex
import socket
import ssl
import subprocess
import tempfile
import threading
import unittest
from collections.abc import Iterator

from tests.harness import ROOT, cli_relay, report, secure
from tests.harness.cluster import Cluster, Member

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.path.abspath(os.environ.get("KVCTL", os.path.join(ROOT, "build", "kvctl")))
NAME = "kvctl get /name -w raw"
PASSWORD = "s3cret-of-root"
ENABLE_AUTH = (f"kvctl user add root:{PASSWORD}; kvctl user grant-role root root; "
               "kvctl auth enable")
CERTIFICATE = "--cacert pki/ca.crt --cert pki/guest.crt --key pki/guest.key"
LOGIN = "--user root --password-file pw"
CONNECTION, ARGUMENTS = 2, 128

Result = subprocess.CompletedProcess[str]


def under(parent: str, job: str) -> str:
    return "%s -- sh -ec %s" % (parent, shlex.quote("cd /; " + job))


class Ambiguity(unittest.TestCase):
    home: str
    members: list[Member]
    shared: str
    work: str
    safe: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.home = cls.enterClassContext(tempfile.TemporaryDirectory())
        shared = cls.enterClassContext(Cluster("ambiguity-shared", size=2))
        work = cls.enterClassContext(Cluster("ambiguity-work", size=1))
        safe = cls.enterClassContext(secure.SecureCluster(
            "ambiguity-safe", size=2, options={"--bcrypt-cost": "4"}))
        cls.members = shared.start_and_wait().members + safe.start_and_wait().members
        cls.shared, cls.safe = cls.members[0].endpoint, cls.members[2].client_url
        cls.members += work.start_and_wait().members
        cls.work = cls.members[4].endpoint
        os.symlink(safe.pki, cls.home + "/pki")
        os.mkdir(cls.home + "/bin")
        for name in ("kvctl", "etcdctl"):
            os.symlink(KVCTL, cls.home + "/bin/" + name)
        cls.must(f"""echo {PASSWORD} >pw; kvctl cert client pki guest
            kvctl context set shared --endpoints {cls.shared}
            kvctl context set work --endpoints {cls.work}
            kvctl context set safe --endpoints {cls.safe} {CERTIFICATE} {LOGIN}
            kvctl --context shared put /name shared; kvctl --context shared put /conf/a 1
            kvctl --context work put /name work
            export KVCTL_CONTEXT=safe; kvctl put /name safe; {ENABLE_AUTH}""")

    @classmethod
    def shell(cls, script: str) -> Result:
        return subprocess.run(
            ["sh", "-ec", script], cwd=cls.home, text=True, capture_output=True, timeout=120,
            env={"HOME": cls.home, "PATH": cls.home + "/bin:/usr/bin:/bin",
                 "KVCTL_COMMAND_TIMEOUT": "30s", "KVCTL_DIAL_TIMEOUT": "20s"},
            stdin=subprocess.DEVNULL, check=False, start_new_session=True)

    @classmethod
    def must(cls, script: str) -> str:
        done = cls.shell(script)
        assert done.returncode == 0, (script, done.stderr)
        return done.stdout

    def refused(self, script: str, *texts: str) -> None:
        done = self.shell(script)
        self.assertEqual((done.returncode, done.stdout), (ARGUMENTS, ""), (script, done.stderr))
        for text in ("KVCTL_NESTED_CLUSTER=enclosing", "KVCTL_NESTED_CLUSTER=exported", *texts):
            self.assertIn(text, done.stderr, script)

    def alias(self, member: Member) -> str:
        relay = cli_relay.Relay(member)
        self.addCleanup(relay.close)
        return relay.endpoint

    def test_two_clusters_are_refused_until_one_is_chosen(self) -> None:
        for variable, option, command in itertools.product(
                ("KVCTL_ENDPOINTS=" + self.work, "ETCDCTL_ENDPOINTS=" + self.work,
                 "KVCTL_CONTEXT=work"),
                ("--endpoints " + self.shared, "--context shared"), ("lock a", "elect b me")):
            parent = f"{variable} kvctl {option} {command}"
            self.refused(under(parent, "kvctl del /name"), variable + " names", self.shared)
            for choice, name in (("enclosing", "shared"), ("exported", "work")):
                for job in (NAME, under("kvctl lock inner", NAME)):
                    self.assertEqual(self.must(under(
                        f"KVCTL_NESTED_CLUSTER={choice} {parent}", job)), name, parent)

    def test_every_kind_of_job_is_checked(self) -> None:
        parent = f"ETCDCTL_ENDPOINTS={self.work} kvctl --context shared "
        record = NAME + " >$HOME/out 2>&1 || true"
        for script in (under(parent + "watch /name --rev 1", record + "; kill $PPID"),
                       under(parent + "reload --prefix /conf --into conf", record),
                       under(parent + "lock a", "etcdctl get /name >$HOME/out 2>&1")):
            self.shell("rm -f out; " + script)
            self.assertIn("ambiguous cluster", self.must("cat out"), script)
        self.refused(under("KVCTL_CONTEXT=work kvctl lock a",
                           under("kvctl --context shared lock b", NAME)))

    def test_the_variables_of_the_caller_stay(self) -> None:
        variables = [f"KVCTL_ENDPOINTS={self.work}", f"ETCDCTL_ENDPOINTS={self.work}",
                     "KVCTL_CONTEXT=work", "KVCTL_USER=bob:hidden", "KVCTL_PASSWORD=hidden",
                     "KVCTL_CERT=missing"]
        parent = " ".join(variables) + " kvctl --context safe lock a"
        lines = self.must(under(parent, "env")).splitlines()
        self.assertLessEqual(set(variables), set(lines))
        self.assertEqual(sum("hidden" in line for line in lines), 2)
        self.assertEqual(self.must(under("KVCTL_NESTED_CLUSTER=enclosing " + parent, NAME)), "safe")

    def test_a_job_can_name_its_cluster(self) -> None:
        parent = f"KVCTL_ENDPOINTS={self.work} kvctl --context shared lock a"
        for job, name in ((f"{NAME} --endpoints {self.work}", "work"),
                          (f"{NAME} --endpoints {self.shared}", "shared"),
                          (f"{NAME} --context work", "work"),
                          (f"KVCTL_ENDPOINTS=http://{self.work} {NAME}", "work"),
                          (f"unset KVCTL_ENDPOINTS; {NAME}", "shared")):
            self.assertEqual(self.must(under(parent, job)), name, job)
        done = self.shell(under("KVCTL_NESTED_CLUSTER=outer " + parent, NAME))
        self.assertEqual((done.returncode, done.stdout), (ARGUMENTS, ""))
        self.assertIn("the values are enclosing and exported", done.stderr)

    def test_an_overridden_login_applies_only_where_nothing_is_inherited(self) -> None:
        parent = f"KVCTL_USER=root:{PASSWORD} kvctl --context shared --user bob:x lock a"
        job = f"cd $HOME; {NAME} --endpoints {self.safe} {CERTIFICATE}"
        self.assertEqual(self.must(under(parent, job)), "safe")
        parent = "KVCTL_USER=bob KVCTL_PASSWORD=wrong kvctl --context safe lock a"
        for job in (NAME, f"KVCTL_USER=root KVCTL_PASSWORD={PASSWORD} {NAME}"):
            self.assertEqual(self.must(under(parent, job)), "safe")
        done = self.shell(under(parent, "KVCTL_USER=ada " + NAME))
        self.assertIn("authentication failed", done.stderr)

    def test_the_current_context_is_no_rival(self) -> None:
        self.addCleanup(self.must, "kvctl context use --none")
        for choice in ("", "exported"):
            self.assertEqual(self.must("kvctl context use work >/dev/null; " + under(
                f"KVCTL_NESTED_CLUSTER={choice} kvctl --context shared lock a", NAME)), "shared")

    def test_a_write_with_the_enclosing_fence_goes_to_the_lock(self) -> None:
        fence = '--fence "$KVD_FENCE"'
        job = (f"kvctl put /gone 1 {fence}; kvctl del /gone {fence}; "
               f"printf '\\nput /fenced 1\\n\\n\\n' | kvctl txn {fence}")
        for choice, command in itertools.product(("", "exported"), ("lock a", "elect b me")):
            parent = (f"KVCTL_NESTED_CLUSTER={choice} KVCTL_ENDPOINTS={self.work} "
                      f"kvctl --context shared {command}")
            self.must(under(parent, job))
            self.assertEqual(self.must("kvctl --context shared del /fenced"), "1\n")
        parent = f"KVCTL_ENDPOINTS={self.work} kvctl --context shared "
        self.refused(under(parent + "lock a", "kvctl put /k 1 --fence other:1"))
        # This fence belongs to the exported cluster, not to that of the enclosing reload.
        self.refused(under("kvctl --context work elect b me", under(
            parent + "reload --prefix /conf --into $HOME/conf", "kvctl put /k 1 " + fence)))

    def test_another_member_is_not_ambiguous(self) -> None:
        second = self.members[1]
        for endpoints in (second.endpoint, f"{self.shared},{second.client_url}",
                          self.alias(second)):
            self.assertEqual(self.must(under(
                f"KVCTL_ENDPOINTS={endpoints} kvctl --context shared lock a", NAME)), "shared")
        for option in ("", "--fixed-endpoints --endpoints https://" + self.alias(self.members[2])):
            self.assertEqual(self.must(under(
                f"KVCTL_ENDPOINTS={self.members[3].client_url} kvctl --context safe {option} "
                "lock a", NAME)), "safe")

    def test_a_server_that_wants_a_certificate_must_be_listed_and_share_the_ca(self) -> None:
        alias = "https://" + self.alias(self.members[2])
        for parent in (f"KVCTL_ENDPOINTS={alias} kvctl --context safe",
                       f"cp pki/ca.crt other.crt; KVCTL_CACERT=$HOME/other.crt "
                       f"KVCTL_ENDPOINTS={self.members[3].client_url} kvctl --context safe "
                       f"--fixed-endpoints --endpoints {alias}"):
            self.refused(under(parent + " lock a", NAME), "requires a client certificate")

    def test_each_choice_keeps_its_own_credentials(self) -> None:
        parent = (f"KVCTL_ENDPOINTS={self.members[3].client_url} KVCTL_USER=bob:wrong "
                  "KVCTL_CACERT=$HOME/pki/ca.crt kvctl --context safe lock a")
        self.assertEqual(self.must(under(parent, NAME)), "safe")
        done = self.shell(under("KVCTL_NESTED_CLUSTER=exported " + parent, NAME))
        self.assertIn("requires a client certificate", done.stderr)

    def test_what_cannot_be_compared_is_refused(self) -> None:
        for variable in ("KVCTL_ENDPOINTS=unix://%s/none" % self.home, "KVCTL_CONTEXT=deleted",
                         "KVCTL_ENDPOINTS=" + self.safe):
            self.refused(under(variable + " kvctl --context shared lock a", NAME),
                         variable + " may name", "cannot compare")

    def test_an_unreachable_enclosing_cluster_is_a_connection_error(self) -> None:
        saved = self.must(under(f"KVCTL_ENDPOINTS={self.work} kvctl --context shared lock a",
                                "export -p"))
        done = self.shell(f"{saved}\nKVCTL_INHERITED_ENDPOINTS=unix://{self.home}/none {NAME}")
        self.assertEqual((done.returncode, done.stdout), (CONNECTION, ""), done.stderr)
        self.assertIn("ambiguous cluster", done.stderr)

    def test_equal_cluster_ids_and_advertised_urls_prove_nothing(self) -> None:
        """The twins look like two hosts with default options, one of them behind a tunnel."""
        with Cluster("ambiguity-here", size=1, options={"--bcrypt-cost": "4"}) as here, \
                Cluster("ambiguity-there", size=1, options={"--bcrypt-cost": "4"}) as there:
            near, far = here.members[0], there.members[0]
            here.extra["--initial-cluster-token"] = "twin"
            there.extra.update({
                "--initial-cluster-token": "twin", "--advertise-client-urls": near.client_url,
                "--initial-advertise-peer-urls": near.peer_url,
                "--initial-cluster": here.initial_cluster()})
            here.start_and_wait()
            there.start_and_wait()
            self.assertEqual(near.client.status().header.cluster_id,
                             far.client.status().header.cluster_id)
            theirs = near.client.put(b"/name", b"here")  # as many revisions as a lock takes
            parent = f"kvctl --endpoints {far.endpoint} --fixed-endpoints "
            self.refused(under(f"KVCTL_ENDPOINTS={near.endpoint} {parent} lock a", NAME), " names")
            far.client.put(b"/name", b"there")
            for member in (near, far):
                self.must(f"export KVCTL_ENDPOINTS={member.endpoint}; {ENABLE_AUTH}")
            self.refused(under(f"KVCTL_ENDPOINTS={near.endpoint} {parent} {LOGIN} lock a", NAME),
                         " names")
            # With authentication, an alias is recognized too. A typed password is not inherited,
            # so the exported login applies.
            self.assertEqual(self.must(under(
                f"KVCTL_ENDPOINTS={self.alias(far)} KVCTL_USER=root:{PASSWORD} {parent} "
                f"--user root --password {PASSWORD} lock a", NAME)), "there")
            # Neither a twin that is ahead passes, nor another cluster at the same revision.
            ours = max(self.members[4].client.put(b"/filler", b"") for _ in range(20))
            self.must(f"for i in $(seq {ours + 1 - theirs}); do kvctl put /filler 1 "
                      f"--endpoints {near.endpoint} {LOGIN}; done")
            for enclosing in (f"{parent} {LOGIN}", "kvctl --context work"):
                self.refused(under(f"KVCTL_ENDPOINTS={near.endpoint} {enclosing} lock a", NAME),
                             " names")

    def test_a_name_that_a_remote_cluster_advertises_may_lead_elsewhere(self) -> None:
        """As kvd-0.kvd does in two Kubernetes clusters. The number stands for such a name: it
        resolves to 127.0.0.1."""
        with Cluster("ambiguity-remote", size=1) as remote:
            tunnel = remote.members[0].endpoint
            name, own = (each.replace("127.0.0.1", "2130706433") for each in (self.work, tunnel))
            remote.extra["--advertise-client-urls"] = ",".join(
                "http://" + each for each in (own, name, self.work))
            remote.start_and_wait()
            for exported, enclosing in ((name, tunnel), (self.work, own)):
                self.refused(under(f"KVCTL_ENDPOINTS={exported} kvctl --endpoints {enclosing} "
                                   "--fixed-endpoints lock a", "kvctl del /name"), " names")

    @contextlib.contextmanager
    def recorder(self) -> Iterator[tuple[str, list[bytes]]]:
        """A trusted TLS server that records client certificates and the first requests."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        files = self.members[2].files
        context.load_cert_chain(files + "/own.crt", files + "/own.key")
        context.load_verify_locations(files + "/ca.crt")
        context.verify_mode = ssl.CERT_OPTIONAL
        context.set_alpn_protocols(["h2"])
        seen: list[bytes] = []

        def serve() -> None:
            with contextlib.suppress(OSError), listener, \
                    context.wrap_socket(listener.accept()[0], server_side=True) as connection:
                listener.close()
                seen.append(connection.getpeercert(binary_form=True) or b"")
                connection.sendall(b"\0\0\0\4\0\0\0\0\0")  # SETTINGS
                stream = connection.makefile("rb")
                stream.read(24)  # the connection preface
                while len(seen) == 1 and (header := stream.read(9)):
                    payload = stream.read(int.from_bytes(header[:3], "big"))
                    if header[3] == 0:  # DATA
                        seen.append(payload)

        listener = socket.create_server(("127.0.0.1", 0))
        listener.settimeout(60)
        thread = threading.Thread(target=serve, daemon=True)
        endpoint = "https://127.0.0.1:%d" % listener.getsockname()[1]
        thread.start()
        yield endpoint, seen
        thread.join()

    def test_the_exported_address_gets_no_credentials(self) -> None:
        variables = (f"KVCTL_USER=root:{PASSWORD} KVCTL_CACERT=pki/ca.crt "
                     "KVCTL_CERT=pki/guest.crt KVCTL_KEY=pki/guest.key")
        for parent in ("kvctl --context safe", f"{variables} kvctl --endpoints {self.safe}"):
            with self.recorder() as (endpoint, seen):
                self.refused(under(f"KVCTL_ENDPOINTS={endpoint} {parent} lock a", NAME), "may name")
            self.assertEqual(seen, [b"", bytes(5)], "no certificate, and an empty request")


if __name__ == "__main__":
    report.main()
