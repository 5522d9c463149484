#!/usr/bin/env tests/tools/python
"""Every library names an empty or damaged TLS file, and neither aborts nor trusts other CAs."""

import re
import shutil
import unittest
from unittest import mock

from kvd._tls import Tls
from tests.harness import report
from tests.harness.cluster import eventually
from tests.harness.secure import read
from tests.lib import readers
from tests.lib.client_files import ClientFiles

STAGE = 2
NEEDS = ["servers"]

SERVED = "ok tls as app"
DAMAGE = {
    "empty": lambda pem: b"",
    "blank": lambda pem: b"\n",
    "zeroed": lambda pem: bytes(len(pem)),
    "binary": lambda pem: bytes(range(255, 0, -1)),
    "truncated": lambda pem: pem[:len(pem) // 2],
    "a line is missing": lambda pem: re.sub(rb"(-\n).*\n", rb"\1", pem, count=1),
}


class TlsFiles(ClientFiles):
    def setUp(self):
        """The default CAs would accept the member, so falling back to them is a success."""
        ca = self.member.trust_dir + "/ca.crt"
        self.reader = self.start_reader(SSL_CERT_FILE=ca, GRPC_DEFAULT_SSL_ROOTS_FILE_PATH=ca)
        self.reset()

    def cases(self):
        return [(self.login / name, kind, damage(read(self.login / name)))
                for name in ("ca.crt", "client.crt", "client.key")
                for kind, damage in DAMAGE.items()] + [
            (self.login / "client.key", "another key", read(self.member.credentials()["key"]))]

    def check_error(self, context, path):
        answer = self.reader.open(context)
        if answer == "ok":
            answer = self.reader.get(re.escape(str(path)))
        self.assertRegex(answer, "^error .*" + re.escape(str(path)))

    def test_a_new_client_fails_and_names_the_file(self):
        for path, kind, content in self.cases():
            with self.subTest(kind, file=path.name):
                self.reset()
                path.write_bytes(content)
                self.check_error(self.login, path)

    def test_a_stored_context_does_not_replace_the_empty_ca_of_a_login(self):
        (self.login / "ca.crt").write_bytes(b"")
        self.check_error("app", self.login / "ca.crt")

    def test_a_running_client_logs_the_file_and_keeps_its_previous_content(self):
        def is_logged():
            answers.add(self.reader.get())
            return any(str(path) in line and "previously loaded TLS files" in line
                       for line in self.reader.log().splitlines())

        for path, kind, content in self.cases():
            with self.subTest(kind, file=path.name):
                self.reset()
                self.assertEqual(self.reader.open(self.login), "ok")
                answers = {self.reader.get()}
                path.write_bytes(content)
                self.fakes["tls"].stop()
                self.fakes["tls"].start()
                eventually("the file is logged", is_logged)
                self.assertEqual(answers, {SERVED})


class C(TlsFiles, unittest.TestCase):
    build = readers.build_c


class Go(TlsFiles, unittest.TestCase):
    build = readers.build_go


class Java(TlsFiles, unittest.TestCase):
    build = readers.build_java
    test_a_stored_context_does_not_replace_the_empty_ca_of_a_login = None  # it reads no contexts


class Python(TlsFiles, unittest.TestCase):
    build = readers.build_python

    def test_a_client_warns_once_and_connects_after_the_repair(self):
        key = self.login / "client.key"
        key.write_bytes(b"")
        self.check_error(self.login, key)
        eventually("the file is logged", lambda: str(key) in self.reader.log())
        self.assertEqual(self.reader.log().count(str(key)), 1)
        shutil.copy(self.original + "/login/client.key", key)
        self.assertEqual(self.reader.get(), SERVED)

    def test_a_new_client_does_not_parse_its_files_on_the_event_loop(self):
        paths = [self.login / name for name in ("ca.crt", "client.key", "client.crt")]
        with mock.patch("ssl.SSLContext") as context:
            self.assertEqual(Tls(*paths).contents(), [read(path) for path in paths])
        context.assert_not_called()

    def test_empty_files_mean_the_defaults_only_outside_a_login_directory(self):
        # Debian's grpcio has no such defaults, so this compares what gRPC is given.
        for folder, passed in ((self.login, [b"\n"] * 3), (self.dir, [b"", None, None])):
            paths = [folder / name for name in ("ca.crt", "client.key", "client.crt")]
            for path in paths:
                path.write_bytes(b"")
            with self.assertLogs("kvd") as logged:
                self.assertEqual(Tls(*paths).contents(), passed)
                eventually("a warning", lambda: "not a PEM certificate" in str(logged.output))


if __name__ == "__main__":
    report.main()
