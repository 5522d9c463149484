#!/usr/bin/env tests/tools/python
"""kvctl ls, grep, edit, put --ttl, del --dry-run, dump and load, against a real server."""

import base64
import json
import os
import random
import re

from tests.harness import cli as kvctl
from tests.harness.cli import ARGUMENTS, BASE, CONDITION, ERROR, INPUT, OK
from tests.harness.cli_keys import ROOT, Case

STAGE = 2
NEEDS = ["servers"]

FENCED = 7


class Ls(Case):
    def test_one_level_and_a_tree(self):
        self.store(dict.fromkeys([b"a", b"a/", b"a/b/c", b"a/d", b"a0", b"e\n"], b""))
        self.assertEqual(self.lines("ls", BASE), ["/a", "/a/", "/a0", r'"/e\n"'])
        self.assertEqual(self.lines("ls", BASE + "/a/"), ["/a/", "/a/b/", "/a/d"])
        self.assertEqual(self.lines("ls", BASE, "--tree")[1:5], ["/a/", "  b/", "    c", "  d"])
        self.assertEqual(self.lines("ls", BASE + "/a0"), ["/a0"])
        self.assertIn("/", self.lines("ls"))
        self.fails(CONDITION, "no such key or directory", "ls", BASE + "/a/b/c/")
        self.fails(ARGUMENTS, "at least 1", "ls", "--depth", "0")
        before = self.revision()
        self.out("del", "--prefix", BASE)
        self.assertEqual(self.lines("ls", BASE + "/a/b", "--rev", str(before)), ["/a/b/c"])

    def test_random_keys_against_a_model(self):
        rng = random.Random(1)
        keys = {bytes(rng.choices(b"//.0a\0\xff", k=rng.randint(1, 9))) for _ in range(9000)}
        self.assertGreater(len(keys), 4096, "more than the first page")
        self.store(dict.fromkeys(keys, b""))
        for depth in (1, 2, 3, 9):
            expected = set()
            for key in keys:
                parts = re.findall(rb"[^/]*/|[^/]+", key)[:depth]
                expected |= {ROOT + b"".join(parts[:n + 1]) for n in range(len(parts))}
            found = json.loads(self.out("ls", BASE, "--depth", str(depth), "-w", "json-base64"))
            self.assertEqual([base64.b64decode(entry["key"]) for entry in found["entries"]],
                             sorted(expected))

    def test_large_directories_are_skipped(self):
        self.store({b"%d/%d" % (i % 2, i): b"" for i in range(9000)})
        result = self.expect(OK, "ls", BASE, "--debug")
        self.assertEqual(result.stdout.split(), [ROOT + b"0/", ROOT + b"1/"])
        once = self.expect(OK, "get", BASE, "--debug").stderr.count(b"Range")
        self.assertGreater(once, 0)
        self.assertLessEqual(result.stderr.count(b"Range"), 3 * once)


class Grep(Case):
    def test_lines_keys_and_binary_values(self):
        self.store({b"a": b"host=db.1\r\nport=1\nHOST=dbx1", b"bin": b"\0db.1", b"db": b""})
        self.assertEqual(self.lines("grep", "db.1$", BASE, "-n"),
                         ["/a:1:host=db.1", "/a:3:HOST=dbx1", "/bin: binary value matches"])
        self.assertEqual(self.lines("grep", "-iF", "HOST=DB.1", BASE), ["/a:host=db.1"])
        self.assertEqual(self.lines("grep", "-l", "db|port", BASE), ["/a", "/bin"])
        self.assertEqual(self.lines("grep", "^$", BASE), ["/db:"])
        self.assertEqual(self.lines("grep", "--in-keys", "/db$", BASE), ["/db"])
        found = json.loads(self.out("grep", "^port", BASE, "-w", "json"))
        self.assertEqual(([kv["key"] for kv in found["kvs"]], found["count"]), ([BASE + "/a"], 1))
        nothing = kvctl.run(["grep", "-F", "(a[", BASE])
        self.assertEqual((nothing.returncode, nothing.stdout, nothing.stderr),
                         (CONDITION, b"", b""))
        self.fails(ARGUMENTS, "invalid pattern", "grep", "(a[", BASE)


class Edit(Case):
    def edit(self, code, script, *args):
        self.write("editor", script.encode())
        return self.expect(code, "edit", *args, env={
            "VISUAL": "sh " + self.path("editor"), "TMPDIR": self.folder,
            "KVCTL": kvctl.KVCTL})

    def draft(self, result):
        with open(re.search(rb"saved in (.*)", result.stderr)[1], "rb") as file:
            return file.read()

    def test_keeps_the_lease_and_the_final_newline(self):
        key = BASE + "/$(x) '"
        self.out("put", key, "1", "--ttl", "1h")
        lease = self.entries(key)[0]["lease"]
        self.assertIn(b"unchanged", self.edit(OK, 'echo >>"$1"', key).stdout)
        self.edit(OK, 'echo 2 >"$1"', key)
        self.assertEqual(self.entries(key)[0]["lease"], lease)
        self.store({b"..": b"1\n"})
        self.edit(OK, 'echo 2 >"$1"', BASE + "/..")
        self.assertEqual(self.stored(), {b"$(x) '": b"2", b"..": b"2\n"})
        self.assertEqual(os.listdir(self.folder), ["editor"])

    def test_a_concurrent_change_wins_and_the_draft_is_kept(self):
        key = BASE + "/k"
        self.edit(CONDITION, "exit 1", key)
        for change, options in (("put %s theirs", ["--create"]), ("put %s theirs", []),
                                ("del %s", [])):
            result = self.edit(CONDITION, 'echo mine >"$1"; "$KVCTL" ' + change % key, key,
                               *options)
            self.assertEqual(self.draft(result), b"mine\n")
            self.assertNotIn(b"mine", self.stored().values())
        self.edit(OK, 'echo mine >"$1"', key, "--create")
        self.assertEqual(self.stored(), {b"k": b"mine"})

    def test_a_failed_edit_stores_nothing(self):
        pairs = {b"a.json": b"{}", b"bin": b"\0"}
        self.store(pairs)
        self.assertEqual(self.draft(self.edit(INPUT, 'echo { >"$1"', BASE + "/a.json")), b"{\n")
        self.draft(self.edit(ERROR, 'echo [] >"$1"; exit 1', BASE + "/a.json"))
        self.edit(ERROR, ': >"$1"', BASE + "/a.json")
        self.edit(INPUT, 'echo 1 >"$1"', BASE + "/bin")
        self.assertEqual(self.stored(), pairs)


class Options(Case):
    def test_ttl_attaches_a_lease_and_leaks_none(self):
        self.out("put", BASE + "/k", "v", "--ttl", "2h")
        lease = "%x" % self.entries(BASE + "/k")[0]["lease"]
        self.assertIn(b"TTL(7200s)", self.out("lease", "timetolive", lease))
        leases = sorted(self.lines("lease", "list"))
        self.fails(CONDITION, "exists", "put", BASE + "/k", "w", "--ttl", "1h", "--if-absent")
        self.fails(ARGUMENTS, "greater than 0", "put", BASE + "/k", "w", "--ttl", "0")
        self.fails(ARGUMENTS, "--lease", "put", BASE + "/k", "w", "--ttl", "9", "--lease", lease)
        self.assertEqual(sorted(self.lines("lease", "list")), leases)

    def test_a_dry_run_deletes_nothing(self):
        self.store({b"a": b"1", b"b": b"2"})
        before = self.revision()
        result = self.expect(OK, "del", "--prefix", "", "--dry-run")
        self.assertEqual((result.stdout.split(), result.stderr),
                         ([ROOT + b"a", ROOT + b"b"], b"would delete 2 keys\n"))
        one = ("del", BASE + "/a", "--dry-run")
        self.assertEqual(self.lines(*one, "--if-value", "1", "--prev-kv"), ["/a", "1"])
        self.assertEqual(json.loads(self.out(*one, "-w", "json"))["count"], 1)
        self.fails(CONDITION, "another value", *one, "--if-value", "2")
        self.fails(FENCED, "", *one, "--fence", "lock:1")
        self.assertEqual(self.revision(), before)

    def test_a_transaction_rejects_options_that_it_would_ignore(self):
        for line in ("del k --dry-run", "put k v --ttl 5", "get k --at 1h"):
            self.fails(INPUT, "not supported in a transaction", "txn", stdin="\n%s\n\n\n" % line)

    def test_oversized_input_is_rejected(self):
        self.fails(INPUT, "line 65538: the transaction is too large", "txn",
                   stdin="\n" + "put a b\n" * 70000)
        for command in (["txn"], ["watch", "-i"]):
            self.fails(INPUT, "longer than", *command, stdin=b"x" * (9 << 20))


class Load(Case):
    def test_any_keys_survive_a_dump(self):
        rng = random.Random(2)
        pieces = [b"\0", b"\xff", b"\n", b'"', b"\\", b"/", b"a", "é😀".encode(), b"\x7f", b"true"]
        pairs = {b"".join(rng.choices(pieces, k=rng.randint(0, 6))):
                 b"".join(rng.choices(pieces, k=rng.randint(0, 4))) for _ in range(400)}
        pairs.update({b"big1": rng.randbytes(1000000), b"big2": b"\1" * 1000000})
        self.store(pairs)
        exports = [self.out("dump", BASE), self.out("get", "--prefix", BASE, "-w", "json")]
        if kvctl.ETCDCTL:
            exports.append(kvctl.etcdctl(["get", "--prefix", BASE, "-w", "json"]).stdout)
        for export in exports:
            self.out("del", "--prefix", BASE)
            self.write("export", export)
            self.out("load", self.path("export"))
            self.assertEqual(self.stored(), pairs)

    def test_a_conflict_or_a_dry_run_writes_nothing(self):
        self.store({b"Z": b"old", b"same": b"1"})
        self.write(".env", b"same=1\nZ=new\n" + b"".join(b"A%d=1\n" % i for i in range(200)))
        load = ("load", self.path(".env"), "--prefix", BASE)
        before = self.revision()
        self.fails(CONDITION, "nothing was written: 1 key has another value", *load)
        self.fails(CONDITION, "--overwrite or --skip-existing", *load, "--dry-run")
        self.assertEqual(self.lines(*load, "--dry-run", "--overwrite")[-2:], [
            "overwrite /Z", "would write 201 of 202 keys: 200 created, 1 overwritten, 1 unchanged"])
        self.fails(ARGUMENTS, "missing --prefix", *load[:2])
        self.fails(INPUT, "kvctl load", "import", *load[1:])
        self.fails(INPUT, "kvctl import", "load", self.folder)
        self.assertEqual(self.revision(), before)
        self.out(*load, "--skip-existing")
        self.assertEqual((len(self.stored()), self.stored()[b"Z"]), (202, b"old"))
        self.assertEqual(json.loads(self.out(*load, "--overwrite", "-w", "json"))["overwritten"], 1)

    def test_prefixes_move_keys(self):
        self.store({b"a/x": b"1"})
        dump = self.out("dump", BASE + "/a/")
        self.out("load", "-", "--strip-prefix", BASE + "/a", "--prefix", BASE + "/b/", stdin=dump)
        self.fails(INPUT, "does not begin with", "load", "-", "--strip-prefix", "/x", stdin=dump)
        self.out("load", "-", "--prefix", BASE, stdin='[{"key":"c/x","flags":0,"value":"Mg=="}]')
        self.assertEqual(self.stored(), {b"a/x": b"1", b"b/x": b"1", b"c/x": b"2"})

    def test_leased_keys_never_become_permanent_silently(self):
        lease = "%x" % json.loads(self.out("lease", "grant", "1h", "-w", "json"))["ID"]
        for key in ("/service", "/lock/" + lease):
            self.out("put", BASE + key, "v", "--lease", lease)
        dump = self.out("dump", BASE)
        self.out("del", "--prefix", BASE)
        self.out("load", "-", stdin=dump)
        self.assertEqual([kv["lease"] for kv in self.entries("--prefix", BASE)], [int(lease, 16)])
        self.out("lease", "revoke", lease)
        self.fails(CONDITION, "--leased-keys", "load", "-", stdin=dump)
        self.out("load", "-", "--leased-keys", "skip", stdin=dump)
        self.assertEqual(self.stored(), {})
        self.out("load", "-", "--leased-keys", "permanent", stdin=dump)
        self.assertEqual(self.stored(), {b"service": b"v"})

    def test_a_value_that_the_server_rejects_is_reported(self):
        dump = {"kvctl_dump": 1, "kvs": [{"key": BASE + "/a"},
                                         {"key": BASE + "/b", "value": "x" * 2000000}]}
        self.fails(INPUT, "nothing was written", "load", "-", stdin=json.dumps(dump))
        self.assertEqual(self.stored(), {})


if __name__ == "__main__":
    kvctl.main()
