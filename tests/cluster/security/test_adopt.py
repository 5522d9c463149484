#!/usr/bin/env tests/tools/python
"""Trust.Adopt makes a cluster with certificates from kvctl cert init a managed one."""

import glob
import itertools
import os
import shutil
import unittest
from typing import Any, Optional

from tests.harness import api, report
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.managed import BREAKABLE
from tests.harness.secure import SecureClient, SecureCluster, cert, read
from tests.harness.trust_dirs import (FILE_STEPS, SECONDS, arm, ca_keys, files_with_key, openssl,
                                      path_in, presented, public_key_id, stored, with_kills)

STAGE = 3
NEEDS = ["servers"]


def new_cluster(name: str, size: int = 3, options: Optional[dict[str, Any]] = None) -> Any:
    cluster = SecureCluster(name, size, {"--client-cert-auth": None, **(options or {})}, BREAKABLE)
    for member in cluster.members:
        member.trust_dir = os.path.join(member.data_dir, "trust")
        member.variables["KVD_FAILPOINT_FILE"] = member.data_dir + ".failpoints"
    return cluster


def adopt(cluster: Any, via: int = 0, without: tuple[str, ...] = (), **fields: Any) -> Any:
    """Returns the response, or the text of the error."""
    paths = [path for path in sorted(glob.glob(cluster.pki + "/*.crt"))
             if os.path.basename(path)[:-4] not in without + ("ca",)]
    fields = {"ca": read(cluster.pki + "/ca.crt"), "ca_key": read(cluster.pki + "/ca.key"),
              "certificates": [read(path) for path in paths], **fields}
    endpoint = cluster.members[via].endpoint
    with cluster.connect(endpoint) as root, api.Api(endpoint, SECONDS) as caller:
        caller.close()
        caller.channel = root.channel
        try:
            return caller.call("kvd.v1.Trust/Adopt", **fields)
        except Failed as failed:
            return failed.text


def wait_adoptable(cluster: Any, via: int = 0) -> None:
    eventually("the cluster can be adopted",
               lambda: not isinstance(adopt(cluster, via, check_only=True), str))


def has_switched(member: Any) -> bool:
    """Whether the member presents a certificate that it has signed itself."""
    try:
        return bool("ca.key" in ca_keys(member) and
                    read(path_in(member, "member.crt")) != read(member.files + "/own.crt") and
                    presented(member, member.client_port) == stored(member))
    except OSError:
        return False


def may_read(cluster: Any, name: str) -> bool:
    with SecureClient(cluster.members[0].endpoint, cluster.pki, name, SECONDS) as client:
        try:
            client.get(b"key")
            return True
        except Failed:
            return False


def write_crl(cluster: Any, name: str) -> str:
    base = os.path.join(cluster.folder, "crl")
    with open(base + ".cnf", "w", encoding="ascii") as file:
        file.write("[ca]\ndefault_ca=c\n[c]\ndatabase=%s.txt\ndefault_md=sha256\n" % base)
    with open(base + ".txt", "w", encoding="ascii"):
        pass
    signer = ("ca", "-config", base + ".cnf", "-cert", cluster.pki + "/ca.crt", "-keyfile",
              cluster.pki + "/ca.key")
    openssl(*signer, "-revoke", "%s/%s.crt" % (cluster.pki, name))
    openssl(*signer, "-gencrl", "-crldays", "30", "-out", base + ".pem")
    return base + ".pem"


def sign_again(cluster: Any, name: str, *extensions: str) -> bytes:
    """A certificate with the same subject and key, as another tool could issue it."""
    own, ca = os.path.join(cluster.pki, name), os.path.join(cluster.pki, "ca")
    signer = ["-signkey", ca + ".key"]
    if name != "ca":
        signer = ["-CA", ca + ".crt", "-CAkey", ca + ".key", "-set_serial", "7"]
    path = os.path.join(cluster.folder, "extensions.cnf")
    with open(path, "w", encoding="ascii") as file:
        file.write("\n".join(extensions) + "\n")
    request = openssl("x509", "-x509toreq", "-in", own + ".crt", "-signkey", own + ".key")
    return openssl("x509", "-req", *signer, "-extfile", path, data=request)


class Adopt(unittest.TestCase):
    def test_members_switch_without_a_restart_and_only_listed_keys_remain(self) -> None:
        with new_cluster("adopt") as cluster:
            for name in ("app", "forgotten", "revoked"):
                cert("client", cluster.pki, name)
            cert("client", cluster.pki, "expired", "--days", "1", days=-3)
            cert("member", cluster.pki, "former")
            cluster.extra["--client-crl-file"] = write_crl(cluster, "revoked")
            cluster.start_and_wait()
            wait_adoptable(cluster)
            self.assertEqual([os.listdir(m.trust_dir) for m in cluster.members], [[], [], []])
            logged = [len(member.log_text()) for member in cluster.members]

            reply = adopt(cluster, without=("forgotten", "root"), lifetime_s=86400)
            self.assertEqual(sorted(key.user or key.name for key in reply.keys),
                             ["app", "m1", "m2", "m3", "root"])
            for pattern in ("of expired .* has expired", "of former .* no member uses it",
                            "of revoked .* a CRL revokes it", "m2 stops using its CRL"):
                self.assertRegex("\n".join(reply.warnings), pattern)
            for member, offset in zip(cluster.members, logged):
                eventually("it switches", lambda m=member: has_switched(m))
                self.assertEqual(public_key_id(stored(member)), public_key_id(
                    openssl("x509", "-in", member.files + "/own.crt", "-outform", "DER")))
                self.assertIn(b"9999", openssl("x509", "-in", path_in(member, "ca.crt"), "-noout",
                                               "-enddate"))
                cluster.wait_writable(member)
                self.assertNotRegex(member.log_text()[offset:], "closing a connection|-failed")
            self.assertEqual({name: may_read(cluster, name) for name in
                              ("app", "root", "forgotten", "revoked", "expired")},
                             {"app": True, "root": True, "forgotten": False, "revoked": False,
                              "expired": False})
            self.assertIn("already manages", adopt(cluster))
            self.assertEqual(files_with_key(cluster.folder, read(cluster.pki + "/ca.key")),
                             sorted(["pki/ca.key"] + [os.path.relpath(
                                 path_in(m, "ca.key"), cluster.folder) for m in cluster.members]))

            # The options' files are no longer needed, and a rejoin keeps the trust directory.
            last = cluster.members[2]
            last.kill()
            shutil.rmtree(last.files)
            os.unlink(os.path.join(last.data_dir, "IDENTITY"))
            cluster.extra["--rejoin"] = None
            cluster.start(last)
            cluster.wait_ready(last)
            self.assertEqual(presented(last, last.client_port), stored(last))

    def test_a_refusal_names_its_cause_and_changes_nothing(self) -> None:
        with new_cluster("adopt-refusals") as cluster:
            cluster.start_and_wait()
            wait_adoptable(cluster)
            last = cluster.members[2]
            other = os.path.join(cluster.folder, "other")
            cert("init", other, "--members", "m1")
            other_ca, other_key = read(other + "/ca.crt"), read(other + "/ca.key")
            self.assertIn("does not match", adopt(cluster, ca_key=other_key))
            self.assertIn("not issued by this CA", adopt(cluster, ca=other_ca, ca_key=other_key))
            self.assertIn("not that of a root CA", adopt(
                cluster, ca=read(cluster.pki + "/m1.crt"), ca_key=read(cluster.pki + "/m1.key")))
            self.assertIn("1 of 1 is malformed", adopt(cluster, certificates=[b"text"]))
            self.assertIn("duration", adopt(cluster, lifetime_s=1))
            self.assertRegex(adopt(cluster, without=("m3",)), "m3: the certificate that it uses")
            arm(last, "trust-write=error:EIO")
            self.assertRegex(adopt(cluster), "m3: it needs a writable --trust-dir")
            arm(last, "seed=1")

            def refuses(text: str) -> None:
                eventually(text, lambda: text in str(adopt(cluster, check_only=True)))

            last.kill()
            refuses("is unreachable")
            options = cluster.options_of(last)
            last.start({name: options[name] for name in options if name != "--client-cert-auth"})
            refuses("m3: a managed cluster needs mutual TLS")
            last.kill()
            last.start({**options, "--cert-file": cluster.pki + "/m1.crt",
                        "--key-file": cluster.pki + "/m1.key"})
            refuses("m3: --cert-file and --peer-cert-file differ")
            last.kill()
            with open(last.files + "/ca.crt", "ab") as file:
                file.write(other_ca)
            last.start(options)
            refuses("lists another CA")
            self.assertEqual([os.listdir(m.trust_dir) for m in cluster.members], [[], [], []])

    def test_a_ca_is_refused_if_signing_it_again_would_invalidate_certificates(self) -> None:
        with new_cluster("adopt-foreign", 1) as cluster:
            cluster.start_and_wait()
            wait_adoptable(cluster)
            by_serial = sign_again(cluster, "m1", "authorityKeyIdentifier=keyid,issuer:always")
            is_ca = "basicConstraints=critical,CA:TRUE"
            own_id = sign_again(cluster, "ca", is_ca, "subjectKeyIdentifier=01:02:03")
            limited = sign_again(cluster, "ca", is_ca, "nameConstraints=permitted;DNS:example.com")
            self.assertIn("by its serial number", str(adopt(cluster, certificates=[by_serial])))
            self.assertIn("key identifier", str(adopt(cluster, ca=own_id)))
            self.assertIn("name constraints", str(adopt(cluster, ca=limited)))

    def test_members_without_their_trust_directories_admit_no_unlisted_peer(self) -> None:
        with new_cluster("adopt-lost", 2) as cluster:
            cluster.start_and_wait()
            wait_adoptable(cluster)
            adopt(cluster, lifetime_s=86400)
            eventually("all switch", lambda: all(map(has_switched, cluster.members)))
            for member in cluster.members:
                self.assertEqual(member.terminate(), 0)
                shutil.rmtree(member.trust_dir)
                cert("member", cluster.pki, "new-" + member.name)
                member.take_certificate("new-" + member.name)
            cluster.start(*cluster.members)
            eventually("a peer is refused", lambda: any(
                "lacks its listed key" in member.log_text() for member in cluster.members))

            for member in cluster.members:  # the listed keys are accepted without a restart
                member.take_certificate(member.name)
            cluster.wait_ready()

    def test_a_member_that_is_killed_at_each_step_switches_all_the_same(self) -> None:
        for via in (0, 1):  # the victim fetches the CA's key, or has its only copy
            with new_cluster("adopt-kills-%d" % via, 2) as cluster:
                cluster.start_and_wait()
                wait_adoptable(cluster, via)
                victim = cluster.members[1]

                def repeat(cluster: Any = cluster, via: int = via) -> None:
                    eventually("the cluster is managed", lambda: "already manages" in str(
                        adopt(cluster, via, lifetime_s=86400)), SECONDS)

                # The member that serves the call stores the key before it proposes anything.
                points = itertools.chain(("trust-rename", "trust-propose") if via else (),
                                         itertools.cycle(FILE_STEPS[1:]) if not via else
                                         ("trust-switch",))
                hit = with_kills(cluster, victim, points, repeat,
                                 lambda c=cluster: all(has_switched(m) for m in c.members))
                self.assertGreaterEqual(len(hit), 3)
                cluster.wait_ready()
                for member in cluster.members:
                    eventually("it switches", lambda m=member: presented(
                        m, m.peer_port) == stored(m))


if __name__ == "__main__":
    report.main()
