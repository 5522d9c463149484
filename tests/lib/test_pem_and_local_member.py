#!/usr/bin/env tests/tools/python
"""The Java library's PEM files, local members, sources and Javadoc."""

import os
import pathlib
import re
import socket
import subprocess
import tempfile
import unittest
import zipfile

import yaml

from tests.harness import ROOT, java, kvctl, report
from tests.harness.cluster import WRAPPER, environment
from tests.harness.process import Running
from tests.harness.secure import SecureCluster
from tests.lib.readers import TIMEOUTS_MS, Reader

STAGE = 2
NEEDS = ["servers"]

SECONDS = 120
VECTORS = pathlib.Path(ROOT, "tests", "vectors", "pem_files.yaml")
KEY_COMMANDS = {
    "rsa": "genrsa -traditional 2048",
    "rsa-pss": "genpkey -algorithm RSA-PSS",
    "p256": "ecparam -genkey -name prime256v1",  # begins with EC PARAMETERS
    "p521": "ecparam -genkey -name secp521r1 -noout",
    "ed25519": "genpkey -algorithm ED25519",
}


def setUpModule() -> None:
    java.build()


def with_temporary_directory(main_class: str, directory: object) -> list[str]:
    program, *arguments = java.command(main_class)
    return [*WRAPPER, program, f"-Djava.io.tmpdir={directory}", *arguments]


class PemFiles(unittest.TestCase):
    """Manual setup: the cluster has its own CA. No temporary file can be created, even by root."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(SecureCluster("java-pem", 1)).start_and_wait()
        cls.member, cls.dir = cls.cluster.members[0], pathlib.Path(cls.cluster.folder)
        cls.member.client.put(b"key", b"value")
        cls.ca = cls.cluster.pki + "/ca.crt"
        cls.reader = Reader(with_temporary_directory("PemReader", "/proc"), cls.dir, environment())
        cls.addClassCleanup(cls.reader.close)

    def openssl(self, command: str) -> bytes:
        return subprocess.run(["openssl", *command.split()], cwd=self.dir, capture_output=True,
                              check=True, timeout=SECONDS).stdout

    def write(self, name: str, content: bytes) -> str:
        (self.dir / name).write_bytes(content)
        return str(self.dir / name)

    def issue(self, kind: str) -> tuple[bytes, bytes]:
        key = self.openssl(KEY_COMMANDS[kind])
        self.write("new.key", key)
        return key, self.openssl(
            f"req -x509 -key new.key -subj /CN=root -CA {self.ca} -CAkey {self.cluster.pki}/ca.key "
            "-addext basicConstraints=CA:FALSE")

    def assert_both_accept(self, ca: str, certificate: str, key: str) -> None:
        subprocess.run([kvctl.KVCTL, "--endpoints", self.member.client_url, "--cacert", ca,
                        "--dial-timeout=60s", "--command-timeout=60s", "--cert", certificate,
                        *(["--key", key] if key != "-" else []), "get", "key"],
                       env=environment(), check=True, stdout=subprocess.DEVNULL)
        self.assertEqual(self.reader.ask(self.member.client_url, ca, certificate, key), "ok value")

    def test_it_accepts_the_keys_that_kvctl_accepts(self) -> None:
        for kind in KEY_COMMANDS:
            key, certificate = self.issue(kind)
            for form in {key, self.openssl("pkey -in new.key")}:
                with self.subTest(kind, form=form.splitlines()[0]):
                    self.assert_both_accept(self.ca, self.write("crt", certificate),
                                            self.write("key", form))

    def test_it_accepts_combined_and_annotated_files(self) -> None:
        key, certificate = self.issue("p256")
        ca = pathlib.Path(self.ca).read_bytes()
        for content in (key + certificate, certificate + ca + key,
                        self.openssl("pkey -in new.key -text") + b"Bag Attributes\n" + certificate,
                        b"\xef\xbb\xbf" + (certificate + key).replace(b"\n", b" \r\n")):
            with self.subTest(content):
                self.assert_both_accept(self.write("ca", b"# Our CA\n" + ca + b"The end\n"),
                                        self.write("both", content), "-")

    def read_with_kvctl(self, ca: str, client: str) -> str:
        return subprocess.run(
            [kvctl.KVCTL, "--endpoints", self.member.client_url, "--cacert", ca, "--cert", client,
             "--dial-timeout=60s", "--command-timeout=60s", "get", "key", "--print-value-only"],
            env=environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout

    def read_with_java(self, ca: str, client: str, *lease: int) -> str:
        """The library retries until its timeout, which doubles until it has found the cause."""
        self.reader.log_file.write_bytes(b"")
        for timeout in TIMEOUTS_MS[1:]:
            answer = self.reader.ask(self.member.endpoint, ca, client, "-", timeout, *lease)
            if re.search("^ok|cannot use|certificate", answer):
                break
        return answer

    def vector_blocks(self) -> dict[str, str]:
        key, certificate = (block.decode() for block in self.issue("ed25519"))
        ca = pathlib.Path(self.ca).read_text()
        other = self.openssl("req -x509 -key new.key -subj /CN=other").decode()
        blocks = {"ca": ca, "other": other, "key": key, "cert": certificate,
                  "request": self.openssl("req -new -key new.key -subj /CN=other").decode(),
                  "headless": ca.split("\n", 1)[1], "truncated": other[:len(other) // 2],
                  "wide": ca.encode("utf-16-le").decode()}
        return {name: block.rstrip("\n") for name, block in blocks.items()}

    def test_the_vectors(self) -> None:
        blocks = self.vector_blocks()
        for vector in yaml.safe_load(VECTORS.read_bytes()):
            with self.subTest(vector["name"]):
                file = "ca" if "ca" in vector else "client"
                paths = {"ca": self.ca, "client": self.write(
                    "client", "{cert}\n{key}\n".format(**blocks).encode())}
                ca = blocks["ca"].replace("CERTIFICATE", vector.get("label", "CERTIFICATE"))
                text = vector[file].format(**dict(blocks, ca=ca))
                paths[file] = self.write(file, text.replace("\n", vector.get("newline", "\n"))
                                         .encode(vector.get("encoding", "utf-8")))
                patterns = {"served": "^(ok )?value$", "untrusted": "not trusted|unknown CA",
                            "refused": "(cannot use|TLS:) " + re.escape(paths[file])}
                self.assertRegex(self.read_with_kvctl(**paths),
                                 patterns[vector.get("kvctl", vector["expect"])])
                self.assertRegex(self.read_with_java(**paths), patterns[vector["expect"]])
                line = text.count("\n", 0, text.rfind(vector.get("warns", ""))) + 1
                self.assertEqual(set(re.findall(r"at line (\d+) of (\S+);", self.reader.log())),
                                 {(str(line), paths[file])} if "warns" in vector else set())

    def test_a_stream_also_reports_an_untrusted_server(self) -> None:
        blocks = self.vector_blocks()
        self.assertIn("certificate is not trusted", self.read_with_java(
            self.write("ca", blocks["other"].encode()), "-", 1))

    def test_an_error_names_the_file_and_the_cause(self) -> None:
        other = self.issue("p256")[0]
        key, certificate = self.issue("p256")
        path = self.write("crt", certificate)
        for content, cause in (
                (other, "not the key of the certificate"), (key[:-30], "truncated"),
                (certificate, "no PEM private key"),
                (self.openssl("pkey -in new.key -aes128 -passout pass:word"), "unencrypted"),
                (self.openssl("ec -in new.key -aes128 -passout pass:word"), "unencrypted")):
            self.assertRegex(
                self.reader.ask(self.member.endpoint, self.ca, path, self.write("bad", content)),
                f"^error cannot use {re.escape(str(self.dir))}/bad: .*{cause}")
        unrelated = self.write("chain", certificate + self.issue("p256")[1])
        self.assertRegex(
            self.reader.ask(self.member.endpoint, self.ca, unrelated, self.write("key", key)),
            f"^error cannot use {re.escape(unrelated)}: .*chain is not valid")
        self.assertIn("needs a certificate", self.reader.ask(self.member.endpoint, "-", "-", path))
        self.assertIn("connectPlaintext",
                      self.reader.ask("http://" + self.member.endpoint, self.ca, "-", "-"))


class LocalMembers(unittest.TestCase):
    def start(self, path: str) -> Running:
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        return self.enterContext(Running(
            with_temporary_directory("Members", self.dir),
            dict(environment(), PATH=path + ":" + os.environ["PATH"], KVD_CONFIG_FILE="/missing")))

    def test_the_close_and_the_exit_each_stop_a_member_and_delete_its_data(self) -> None:
        program = self.start(ROOT + "/build")
        try:
            endpoints = program.wait_line("started", SECONDS).split()[1:]
            self.assertEqual(len(os.listdir(self.dir)), 2)
        finally:
            program.close_input()
            code = program.wait(SECONDS)
        self.assertEqual((code, os.listdir(self.dir)), (0, []), program.errors)
        for host, port in (endpoint.split(":") for endpoint in endpoints):
            self.assertRaises(ConnectionRefusedError, socket.create_connection, (host, int(port)))

    def test_a_failed_start_shows_the_log(self) -> None:
        fake = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=ROOT + "/build")))
        (fake / "kvd").write_text("#!/bin/sh\necho no space >&2\nexit 1\n")
        (fake / "kvd").chmod(0o755)
        program = self.start(str(fake))
        self.assertEqual((program.wait(SECONDS), os.listdir(self.dir)), (0, []))
        self.assertEqual(program.lines[:2], ["error kvd did not start:", "no space"])


class Documentation(unittest.TestCase):
    def test_the_installation_includes_the_sources_and_the_javadoc(self) -> None:
        for kind, name in ("sources", "kvd/Settings.java"), ("javadoc", "kvd/Settings.html"):
            (jar,) = java.BUILT.glob(f"target/kvd-*-{kind}.jar")
            with zipfile.ZipFile(jar) as archive:
                self.assertIn(name, archive.namelist())


if __name__ == "__main__":
    report.main()
