#!/usr/bin/env tests/tools/python
"""libkvd and the Go, Java and Python packages read kvctl's files as tests/vectors says."""

import codecs
import json
import pathlib
import shlex
import string
import unittest

import yaml

from tests.harness import ROOT, ports, report
from tests.lib import readers
from tests.lib.client_files import ClientFiles
from tests.lib.fake_member import NEW_CLUSTER

STAGE = 2
NEEDS = ["servers"]

FIELDS = {"name", "files", "bom", "kvctl", "kvctl-sees", "writes", "open", "sees", "expect",
          "except"}
REPLACED = "a recovery has replaced"


class Vectors(ClientFiles):
    def load(self, name):
        text = pathlib.Path(ROOT, "tests/vectors", name).read_text(encoding="utf-8")
        return yaml.safe_load(string.Template(text).substitute(
            {name: fake.address for name, fake in self.fakes.items()},
            dir=self.dir, down="127.0.0.1:%d" % ports.take()))

    def prepare(self, vector):
        self.reset()
        for name, content in vector.get("files", {}).items():
            path = self.dir / name
            path.parent.mkdir(exist_ok=True)
            if content is None:
                path.unlink()
            else:
                text = content if isinstance(content, str) else json.dumps(content)
                path.write_text(text, encoding="utf-8")
        for name in vector.get("bom", ()):
            (self.dir / name).write_bytes(codecs.BOM_UTF8 + (self.dir / name).read_bytes())
        self.claim(vector.get("kvctl-sees", NEW_CLUSTER))
        for line in vector.get("kvctl", ()):
            self.user.kvctl(*shlex.split(line))
        for name, content in vector.get("writes", {}).items():
            self.assertEqual(json.loads((self.dir / name).read_bytes()), content)
        self.claim(vector.get("sees", NEW_CLUSTER))

    def outcome(self, reader, name):
        """Also returns the library's own words."""
        answer = reader.open(name)
        if answer != "ok":
            return "invalid", answer
        answer = reader.get(REPLACED)
        return "replaced" if REPLACED in answer else answer.removeprefix("ok "), answer

    def check(self, file):
        reader = self.start_reader()
        for vector in self.load(file):
            with self.subTest(vector["name"]):
                self.assertLessEqual(set(vector), FIELDS)
                self.prepare(vector)
                expected = vector.get("except", {}).get(type(self).__name__, vector["expect"])
                outcome, answer = self.outcome(reader, vector.get("open", ""))
                self.assertEqual(outcome, expected, answer)

    def test_contexts(self):
        self.check("contexts.yaml")

    def test_login_directories(self):
        self.check("login_directories.yaml")

    def test_recovery_records(self):
        self.check("recovery_records.yaml")


class C(Vectors, unittest.TestCase):
    build = readers.build_c


class Go(Vectors, unittest.TestCase):
    build = readers.build_go


class Java(Vectors, unittest.TestCase):
    """It opens only login directories, and does not support servers that report no rank."""

    build = readers.build_java
    test_contexts = None

    def load(self, name):
        """Moves the record of the context to its login directory."""
        for vector in super().load(name):
            record = vector.get("files", {}).get("contexts.json-recoveries/app")
            if "open" in vector:
                yield vector
            elif record is not None and vector["sees"]["rank"] is not None:
                yield dict(vector, open=self.login, files={"login/recovery.json": record},
                           bom=["login/recovery.json"] if "bom" in vector else [])


class Python(Vectors, unittest.TestCase):
    build = readers.build_python


if __name__ == "__main__":
    report.main()
