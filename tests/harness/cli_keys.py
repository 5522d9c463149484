"""The base of the kvctl tests that store and compare sets of keys."""

import base64
import json

from tests.harness import cli as kvctl
from tests.harness.cli import BASE

ROOT = BASE.encode() + b"/"


def encode(data):
    return base64.b64encode(data).decode()


class Case(kvctl.Case):
    def store(self, pairs):
        """Stores pairs below ROOT."""
        entries = [{"key_base64": encode(ROOT + key), "value_base64": encode(value)}
                   for key, value in pairs.items()]
        self.out("load", "-", "--overwrite", stdin=json.dumps({"kvctl_dump": 1, "kvs": entries}))

    def entries(self, *args):
        return json.loads(self.out("get", *args, "-w", "json-base64")).get("kvs", [])

    def stored(self):
        return {base64.b64decode(kv["key"])[len(ROOT):]: base64.b64decode(kv.get("value", ""))
                for kv in self.entries("--prefix", BASE + "/")}

    def revision(self):
        return kvctl.revision()

    def lines(self, *args):
        return self.out(*args).decode().replace(BASE, "").splitlines()
