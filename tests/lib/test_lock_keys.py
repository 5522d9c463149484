#!/usr/bin/env tests/tools/python
"""The console and the Go and Python packages pass tests/vectors/lock_keys.json."""

import json
import pathlib
import subprocess
import sys
import tempfile
import unittest
from typing import Any

from tests.harness import ROOT, report

STAGE = 2
NEEDS = ["servers"]

# Each program reads vectors and prints its results, both as a JSON list.
CONSOLE = """
import {readFileSync} from "node:fs";
import {leaseOfLockKey} from "./node/pages/ui/lock_key.mjs";
const vectors = JSON.parse(readFileSync(0));
console.log(JSON.stringify(vectors.filter(({key, lease}) => leaseOfLockKey(key) === lease)));
"""
PYTHON = """
import json, sys, types
from kvd._lock import Hold
holds = [types.SimpleNamespace(name=vector["name"].encode(), lease=int(vector["lease"]))
         for vector in json.load(sys.stdin)]
print(json.dumps([Hold._stem(hold).decode() for hold in holds]))
"""
GO = """package main
import ("encoding/json"; "os")
func main() {
    var vectors []struct { Name string; Lease int64 `json:",string"` }
    var keys []string
    json.NewDecoder(os.Stdin).Decode(&vectors)
    for _, vector := range vectors { keys = append(keys, lockKey(vector.Name, vector.Lease)) }
    json.NewEncoder(os.Stdout).Encode(keys)
}
"""


def run(command: list[str], directory: str, vectors: list[Any]) -> Any:
    return json.loads(subprocess.check_output(command, cwd=directory, input=json.dumps(vectors),
                                              text=True, timeout=300))


class LockKeys(unittest.TestCase):
    def setUp(self) -> None:
        self.vectors = json.loads(pathlib.Path(ROOT, "tests/vectors/lock_keys.json").read_bytes())

    def assert_writes_keys(self, command: list[str], directory: str) -> None:
        exclusive = [vector for vector in self.vectors
                     if vector["server"] and "." not in vector["key"].rpartition("/")[2]]
        self.assertTrue(exclusive)
        self.assertEqual(run(command, directory, exclusive), [one["key"] for one in exclusive])

    def test_the_console_recognizes_the_standard_form(self) -> None:
        self.assertEqual(run(["nodejs", "--input-type=module", "-e", CONSOLE], ROOT, self.vectors),
                         [vector for vector in self.vectors if vector["form"] == "standard"])

    def test_python_writes_the_keys(self) -> None:
        self.assert_writes_keys([sys.executable, "-c", PYTHON], ROOT + "/cli/python")

    def test_go_writes_the_keys(self) -> None:
        """The function is private, so its file is compiled into the program."""
        directory = self.enterContext(tempfile.TemporaryDirectory())
        source = pathlib.Path(ROOT, "cli/go/kvd/lockkey.go").read_text(encoding="utf-8")
        for name, text in ("main.go", GO), ("key.go", source.replace("kvd", "main", 1)):
            pathlib.Path(directory, name).write_text(text, encoding="utf-8")
        self.assert_writes_keys(["go", "run", "main.go", "key.go"], directory)


if __name__ == "__main__":
    report.main()
