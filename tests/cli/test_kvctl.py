#!/usr/bin/env tests/tools/python
"""kvctl from the outside, against a real server.

The environment is described in harness/cli.py. Tests that stop the server are skipped with
KVD_ENDPOINTS. Where etcdctl is installed, outputs are compared with its outputs. The last line
is "N passed, N failed".
"""

import base64
import contextlib
import json
import os
import pty
import random
import re
import select
import socket
import struct
import subprocess
import threading
import time
import unittest

from tests.harness import cli as kvctl, timing
from tests.harness.cli import (ARGUMENTS, BASE, CONDITION, CONNECTION, ERROR, ETCDCTL, INPUT, KVCTL,
                               OK, OUTCOME, TIMEOUT, Case, clean_environment, compare_folders,
                               etcdctl, run)
from tests.harness.cli_servers import manual
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]


class Values(Case):
    def store(self, pairs):
        self.out("load", "-", stdin=json.dumps({"kvctl_dump": 1, "kvs": [
            {"key": BASE + key, "value": value} for key, value in pairs.items()]}))

    def test_put_get_del(self):
        self.assertEqual(self.out("put", BASE + "/a", "1"), b"OK\n")
        self.assertEqual(self.out("get", BASE + "/a"), b"/test-kvctl/a\n1\n")
        self.assertEqual(self.out("put", BASE + "/a", "2", "--prev-kv"),
                         b"OK\n/test-kvctl/a\n1\n")
        self.assertEqual(self.out("del", BASE + "/a", "--prev-kv"), b"1\n/test-kvctl/a\n2\n")
        self.assertEqual(self.out("del", BASE + "/a"), b"0\n")
        self.assertEqual(self.out("get", BASE + "/a"), b"")

    def test_a_missing_key_is_an_error_only_on_request(self):
        self.out("get", BASE + "/none")
        self.fails(CONDITION, "no such key", "get", BASE + "/none", "--must-exist")

    def test_values_keep_every_byte(self):
        value = bytes(range(256)) * 3 + b"\n"
        self.out("put", BASE + "/bin", stdin=value)
        self.assertEqual(self.out("get", BASE + "/bin", "-w", "raw"), value)
        self.write("value", value[::-1])
        self.out("put", BASE + "/bin", "--file", self.path("value"))
        self.assertEqual(self.out("get", BASE + "/bin", "-w", "raw"), value[::-1])
        self.out("put", BASE + "/bin", "-", stdin=b"\x00")
        self.assertEqual(self.out("get", BASE + "/bin", "-w", "raw"), b"\x00")

    def test_an_empty_stdin_is_stored_with_a_warning(self):
        key = BASE + "/list"
        for more in ((), ("-",)):
            self.assertEqual(self.expect(OK, "put", key, *more, stdin=b"precious").stderr, b"")
            self.assertIn(b"stdin is empty", self.expect(OK, "put", key, *more, stdin=b"").stderr)
            self.assertEqual(self.out("get", key, "-w", "raw"), b"")
        self.assertIn(b"precious", self.out("log", key, "--values"))
        for more in (("",), ("--ignore-value",), ("--file", "/dev/null")):
            self.assertEqual(self.expect(OK, "put", key, *more).stderr, b"")

    def test_values_with_a_dash_go_behind_two(self):
        self.out("put", BASE + "/n", "--", "-5")
        self.assertEqual(self.out("get", BASE + "/n", "--print-value-only"), b"-5\n")

    def test_raw_is_for_one_key(self):
        self.out("put", BASE + "/1", "x")
        self.out("put", BASE + "/2", "x")
        self.fails(INPUT, "2 match", "get", "--prefix", BASE, "-w", "raw")

    def test_ranges(self):
        for key in "abcd":
            self.out("put", BASE + "/" + key, key.upper())
        values = lambda *args: self.out("get", "--print-value-only", *args).split()
        self.assertEqual(values("--prefix", BASE + "/"), [b"A", b"B", b"C", b"D"])
        self.assertEqual(values(BASE + "/b", BASE + "/d"), [b"B", b"C"])
        self.assertEqual(values("--prefix", BASE, "--limit", "2"), [b"A", b"B"])
        self.assertEqual(values("--prefix", BASE, "--order", "DESCEND", "--limit", "1"), [b"D"])
        self.assertEqual(values("--prefix", BASE, "--sort-by", "MODIFY", "--order", "descend"),
                         [b"D", b"C", b"B", b"A"])
        self.assertEqual(self.out("get", "--prefix", BASE, "--count-only"), b"4\n")
        self.assertEqual(values("--prefix=true", "--consistency=s", BASE), [b"A", b"B", b"C", b"D"])

    def test_old_revisions(self):
        self.out("put", BASE + "/a", "old")
        rev = json.loads(self.out("put", BASE + "/a", "new", "-w", "json"))["header"]["revision"]
        self.assertEqual(self.out("get", BASE + "/a", "--rev", str(rev - 1), "-w", "raw"), b"old")
        self.fails(ERROR, "future revision", "get", BASE + "/a", "--rev", str(rev + 1000))

    def test_large_ranges_come_whole_and_in_order(self):
        self.store({"/big/%06d" % i: "x" + "x" * (i % 50) for i in range(5000)})
        keys = self.out("get", "--prefix", BASE + "/big/").split(b"\n")[0:-1:2]
        self.assertEqual(len(keys), 5000)
        self.assertEqual(keys, sorted(keys))
        result = json.loads(self.out("get", "--prefix", BASE + "/big/", "-w", "json"))
        self.assertEqual(len(result["kvs"]), 5000)
        self.assertEqual(result["count"], 5000)
        result = json.loads(self.out("get", "--prefix", BASE + "/big/", "-w", "json",
                                     "--limit", "3000"))
        self.assertEqual((len(result["kvs"]), result["more"], result["count"]), (3000, True, 5000))

    def test_large_values_come_in_pages(self):
        for i in range(70):
            self.out("put", "%s/mib/%02d" % (BASE, i), stdin=bytes([48 + i]) * 1000000)
        values = self.out("get", "--prefix", BASE + "/mib/", "--print-value-only").split(b"\n")
        self.assertEqual([(v[:1], len(v)) for v in values[10:12]],
                         [(b":", 1000000), (b";", 1000000)])
        self.assertEqual(self.out("del", "--prefix", BASE + "/mib/"), b"70\n")

    def test_json_is_text_where_it_can_be(self):
        self.out("put", BASE + "/t", "ä\n\"")
        kv = json.loads(self.out("get", BASE + "/t", "-w", "json"))["kvs"][0]
        self.assertEqual((kv["key"], kv["value"]), (BASE + "/t", "ä\n\""))
        self.out("put", BASE + "/t", stdin=b"\xff\xfe")
        kv = json.loads(self.out("get", BASE + "/t", "-w", "json"))["kvs"][0]
        self.assertEqual(base64.b64decode(kv["value_base64"]), b"\xff\xfe")
        self.assertNotIn("value", kv)
        kv = json.loads(self.out("get", BASE + "/t", "-w", "json-base64"))["kvs"][0]
        self.assertEqual(base64.b64decode(kv["key"]), (BASE + "/t").encode())

    def test_a_request_that_is_too_large_is_refused(self):
        self.expect(ERROR, "put", BASE + "/x", stdin=b"x" * 1700000)
        self.assertEqual(self.out("get", BASE + "/x"), b"")


class Changes(Case):
    """Who changed what."""

    def log(self, *args):
        return [(change["type"], change["key"][len(BASE):], change.get("value"))
                for change in json.loads(self.out("log", "-w", "json", *args))["changes"]]

    def test_log_tells_the_newest_first(self):
        begin = json.loads(self.out("put", BASE + "/a", "1", "-w", "json"))["header"]["revision"]
        self.out("put", BASE + "/b", "2")
        self.out("del", BASE + "/a")
        rows = [("DELETE", "/a", None), ("PUT", "/b", "2"), ("PUT", "/a", "1")]
        self.assertEqual(self.log("--values", "--prefix", BASE, "--limit", "3"), rows)
        self.assertEqual(self.log("--values", "--limit", "2", BASE + "/a"), rows[0::2])
        self.assertEqual(self.log("--rev", str(begin), "--limit", "1", "--prefix", BASE),
                         [("PUT", "/a", None)])
        line = self.out("log", BASE + "/b", "--limit", "1").decode()
        user = "root@" if kvctl.author() == "root" else ""
        self.assertRegex(line, r"^%d  [-\d]+ [:\d]+  %s127\.0\.0\.1  PUT     %s/b\n$" % (
            begin + 1, user, BASE))
        self.assertEqual(self.out("log", BASE + "/never"), b"")

    def test_a_long_log_comes_whole(self):
        lines = "".join("put %s/%04d x\n" % (BASE, i) for i in range(100))
        for _ in range(25):
            self.out("txn", stdin="\n" + lines + "\n\n")
        rows = self.out("log", "--prefix", BASE + "/0", "--limit", "2500").splitlines()
        self.assertEqual(len(rows), 2500)
        self.assertEqual(len(set(rows)), 2500)

    def test_blame_tells_who_brought_each_line(self):
        texts = ("a = 1\nb = 2\nc = 3\n", "a = 1\nb = 5\nc = 3\n", "zero\na = 1\nb = 5\nc = 3\n")
        revisions = [json.loads(self.out("put", BASE + "/ini", "-w", "json", stdin=text))
                     ["header"]["revision"] for text in texts]
        lines = json.loads(self.out("blame", BASE + "/ini", "-w", "json"))["lines"]
        self.assertEqual([line["text"] for line in lines], texts[2].splitlines())
        self.assertEqual([revisions.index(line["mod_revision"]) for line in lines], [2, 0, 1, 0])
        old = self.out("blame", BASE + "/ini", "--rev", str(revisions[0])).splitlines()
        self.assertEqual([line[-5:] for line in old], [b"a = 1", b"b = 2", b"c = 3"])

    def test_blame_of_a_range_is_a_line_a_key(self):
        for name in "abc":
            self.out("put", BASE + "/" + name, "x")
        self.out("del", BASE + "/b")
        lines = self.out("blame", "--prefix", BASE + "/").decode().splitlines()
        self.assertEqual([line.split()[-1] for line in lines], [BASE + "/c", BASE + "/a"])
        self.fails(CONDITION, "no such key", "blame", BASE + "/b")


class Conditions(Case):
    def revision(self, key):
        return str(json.loads(self.out("get", key, "-w", "json"))["kvs"][0]["mod_revision"])

    def test_put_if_absent(self):
        self.out("put", BASE + "/c", "1", "--if-absent")
        self.fails(CONDITION, "exists, at revision", "put", BASE + "/c", "2", "--if-absent")
        self.fails(CONDITION, "exists, at revision", "put", BASE + "/c", "2", "--if-rev", "0")
        self.assertEqual(self.out("get", BASE + "/c", "-w", "raw"), b"1")

    def test_put_if_rev(self):
        self.fails(CONDITION, "does not exist", "put", BASE + "/c", "1", "--if-rev", "3")
        self.out("put", BASE + "/c", "1")
        rev = self.revision(BASE + "/c")
        self.assertEqual(self.out("put", BASE + "/c", "2", "--if-rev", rev, "--prev-kv"),
                         b"OK\n/test-kvctl/c\n1\n")
        self.fails(CONDITION, "is at revision", "put", BASE + "/c", "3", "--if-rev", rev)
        self.assertEqual(self.out("get", BASE + "/c", "-w", "raw"), b"2")

    def test_put_if_value(self):
        self.fails(CONDITION, "does not exist", "put", BASE + "/c", "1", "--if-value", "x")
        self.out("put", BASE + "/c", "1")
        self.out("put", BASE + "/c", "2", "--if-value", "1")
        self.fails(CONDITION, "another value", "put", BASE + "/c", "3", "--if-value", "1")

    def test_a_conditional_put_prints_what_a_put_prints(self):
        result = json.loads(self.out("put", BASE + "/c", "1", "--if-absent", "-w", "json"))
        self.assertGreater(result["header"]["revision"], 1)
        self.assertIn("cluster_id", result["header"])

    def test_del_on_conditions(self):
        self.out("put", BASE + "/c", "1")
        self.fails(CONDITION, "another value", "del", BASE + "/c", "--if-value", "2")
        self.fails(ARGUMENTS, "single key", "del", "--prefix", BASE, "--if-value", "2")
        self.assertEqual(self.out("del", BASE + "/c", "--if-rev", self.revision(BASE + "/c")),
                         b"1\n")

    def test_deleting_everything_must_be_confirmed(self):
        for args in (["", "--prefix"], ["", "--from-key"]):
            self.fails(ARGUMENTS, "--yes", "del", *args)


class Transactions(Case):
    def test_branches(self):
        self.out("put", BASE + "/t", "v")
        text = 'val("%s/t") = "%s"\n\nput %s/u "a b"\nget %s/t\n\nget %s/none\ndel %s/none\n\n'
        fill = lambda value: text % (BASE, value, BASE, BASE, BASE, BASE)
        self.assertEqual(self.out("txn", stdin=fill("v")), b"SUCCESS\n\nOK\n\n/test-kvctl/t\nv\n")
        self.assertEqual(self.out("txn", stdin=fill("w")), b"FAILURE\n\n\n0\n")
        self.assertEqual(self.out("get", BASE + "/u", "-w", "raw"), b"a b")

    def test_interactive_announces_the_sections(self):
        self.assertEqual(self.out("txn", "-i", stdin="\n\n\n"),
                         b"compares:\nsuccess requests (get, put, del):\n"
                         b"failure requests (get, put, del):\nSUCCESS\n")

    def test_malformed_input_changes_nothing(self):
        self.fails(INPUT, "line 3", "txn", stdin="\nput %s/x 1\nputt\n\n\n" % BASE)
        self.fails(INPUT, "empty line", "txn", stdin="\nput %s/x 1\n" % BASE)
        self.fails(INPUT, "malformed comparison", "txn", stdin="mod(x) = 1\n\n\n\n")
        self.assertEqual(self.out("get", BASE + "/x"), b"")

    def test_the_server_refuses_duplicate_keys(self):
        self.fails(ERROR, "duplicate key", "txn",
                   stdin="\nput %s/x 1\nput %s/x 2\n\n\n" % (BASE, BASE))

    def test_zero_bytes_in_quotes(self):
        self.out("txn", stdin='\nput %s/z "a\\x00b"\n\n\n' % BASE)
        self.assertEqual(self.out("get", BASE + "/z", "-w", "raw"), b"a\x00b")


@unittest.skipUnless(ETCDCTL, "etcdctl is not installed")
@manual("etcd's client")
class AsEtcdctl(Case):
    """The same bytes on stdout as etcdctl."""

    def same(self, *args, stdin=b"", ours=None):
        theirs = etcdctl(args, stdin)
        mine = run(ours or args, stdin)
        # etcdctl 3.5 writes "response_range" for what 3.4 called "ResponseRange".
        out = re.sub(rb'"response_([a-z_]+)":\{',
                     lambda found: b'"Response%s":{' % found[1].title().replace(b"_", b""),
                     theirs.stdout)
        self.assertEqual(mine.stdout, out, args)
        self.assertEqual(mine.returncode, theirs.returncode, args)

    def same_json(self, *args, stdin=b""):
        self.same(*args, "-w", "json", stdin=stdin, ours=list(args) + ["-w", "json-base64"])

    def test_reads(self):
        run(["put", BASE + "/a", "1"])
        run(["put", BASE + "/b"], stdin=b"\xff\x00\t\xc2\xad\xe2\x82\xac\"\\\n")
        run(["put", BASE + "/b ä"], stdin=b"")
        for args in (["get", BASE + "/a"], ["get", BASE + "/none"], ["get", BASE, "--prefix"],
                     ["get", BASE, "--prefix", "--keys-only"],
                     ["get", BASE, "--prefix", "--print-value-only"],
                     ["get", BASE, "--prefix", "--limit", "2"],
                     ["get", BASE, "--prefix", "--hex"],
                     ["get", BASE + "/a", BASE + "/b"], ["get", BASE + "/a", "--rev", "0"],
                     ["get", BASE, "--prefix", "--order", "DESCEND", "--sort-by=VERSION"]):
            self.same(*args)
            if "--print-value-only" not in args:
                self.same_json(*args)
            if "--hex" not in args and "--print-value-only" not in args:
                self.same(*args, "-w", "fields")

    def test_writes(self):
        # Each command is run by both programs, so only what repeats itself is compared.
        self.same("put", BASE + "/a", "1")
        self.same("put", BASE + "/a", "1", "--prev-kv")
        self.same("put", BASE + "/a", "--ignore-value")
        self.same("put", BASE + "/s", stdin=b"from\nstdin")
        self.same("del", BASE + "/none", "-w", "fields")
        self.same_json("del", BASE + "/none", "--prev-kv")

    def test_transactions(self):
        run(["put", BASE + "/a", "1"])
        text = ('mod("%s/a") > "0"\n\nget %s/a\nget %s --prefix --keys-only\ndel %s/none\n\n\n'
                % ((BASE,) * 4)).encode()
        self.same("txn", stdin=text)
        self.same("txn", "-w", "fields", stdin=text)
        self.same_json("txn", stdin=text)
        self.same("txn", stdin=b"\nput %s/a 1 --prev-kv\n\n\n" % BASE.encode())

    def statuses(self, their_format, our_format):
        """Both outputs of one state: a background write changes the database's sizes."""
        def unchanged():
            before = self.out("endpoint", "status", "-w", our_format)
            theirs = etcdctl(["endpoint", "status", "-w", their_format])
            return before == self.out("endpoint", "status", "-w", our_format) and (theirs, before)

        theirs, ours = eventually("the status is steady", unchanged)
        self.assertEqual(theirs.returncode, OK, theirs.stderr)
        return theirs.stdout, ours

    def test_cluster(self):
        self.same("member", "list")
        self.same("member", "list", "-w", "fields")
        self.same_json("member", "list")
        self.assertEqual(*self.statuses("simple", "simple"))
        # A newer server has fields that etcdctl may not know.
        theirs, ours = (json.loads(text)[0]["Status"]
                        for text in self.statuses("json", "json-base64"))
        self.assertEqual(theirs, {name: ours[name] for name in theirs})

    def test_errors_have_the_same_codes(self):
        self.same("get")
        self.same("get", "a", "--prefix", "--from-key")
        self.same("put", "", "x")
        self.same("get", BASE, "--rev", "100000000")
        self.same("txn", stdin=b"mod(x\n\n\n\n")
        self.same("del", "a", "b", "c")


class Arguments(Case):
    def test_typos_get_suggestions(self):
        self.fails(ARGUMENTS, 'did you mean "get"?', "gte", "x")
        self.fails(ARGUMENTS, 'did you mean "kvd join"?', "join", "x")
        self.fails(ARGUMENTS, "did you mean --prefix?", "get", "--perfix", "x")
        self.fails(ARGUMENTS, 'did you mean "member list"?', "member", "lsit")

    def test_wrong_arguments(self):
        self.fails(ARGUMENTS, "usage: kvctl get", "get")
        self.fails(ARGUMENTS, "formats are", "get", "x", "-w", "yaml")
        self.fails(ARGUMENTS, "--order", "get", "x", "--order", "up")
        self.fails(ARGUMENTS, "not a duration", "get", "x", "--command-timeout", "soon")
        self.fails(ARGUMENTS, "only http://", "get", "x", endpoints="ftp://127.0.0.1")
        self.fails(ARGUMENTS, "not a revision", "compaction", "x")

    def test_what_an_unset_variable_emptied_is_refused(self):
        for words in (["lock", "", "--", "true"], ["elect", "", "x"], ["user", "add", ""],
                      ["member", "remove", ""], ["snapshot", "save", ""],
                      ["import", self.folder, "--prefix", ""]):
            self.fails(ARGUMENTS, "is empty: is the variable set", *words)
        self.out("put", BASE + "/empty", "")  # on purpose

    def test_help(self):
        for words in (["help"], ["--help"], ["help", "get"], ["get", "--help"], ["help", "formats"],
                      ["help", "endpoint", "status"], ["help", "exit-codes"], ["import", "-h"]):
            self.assertGreater(len(self.out(*words, endpoints="")), 100)
        self.fails(ARGUMENTS, "did you mean", "help", "gte", endpoints="")

    def test_help_is_short_and_leads_to_the_rest(self):
        short, full = self.out("--help"), self.out("help", "all")
        self.assertLessEqual(len(short.splitlines()), 45)
        for words in (b"kvd init", b"kvctl login", b"kvctl help all", b"\n  get "):
            self.assertIn(words, short)
        self.assertNotIn(b"\n  cert rotate-ca ", short)
        self.assertIn(b"\n  cert rotate-ca ", full)

        options, command = self.out("help", "options"), self.out("get", "--help")
        self.assertIn(b"--dial-timeout", options)
        self.assertIn(options, full)
        self.assertNotIn(b"--dial-timeout", command)
        self.assertIn(b"kvctl help options", command)

    def test_words_of_other_tools_lead_somewhere(self):
        self.assertEqual(self.out("member", "ls"), self.out("member", "list"))
        self.assertIn(b"kvctl version", self.out("--version"))
        for words, meant in ((["leader"], "endpoint status"), (["unlock", "x"], "lock release"),
                             (["restore"], "kvd init --from"), (["join"], "kvd join"),
                             (["keys"], "ls"), (["get", "x", "-o", "json"], "--write-out")):
            self.fails(ARGUMENTS, meant, *words)

    def test_help_of_a_group_lists_its_commands(self):
        for words in (["lease", "--help"], ["help", "lease"]):
            self.assertIn(b"\n  lease grant ", self.out(*words))
            self.assertNotIn(b"member", self.out(*words))
        self.assertIn(b"kvctl lock COMMAND, with list, show, release", self.out("help", "lock"))
        self.assertRegex(self.out("cert", "--help"),
                         rb"(?s)\nManaged clusters.*  cert revoke .*\nManual setup:.*  cert init ")

    def test_what_others_wrote_does_not_steer_the_terminal(self):
        value = "\x1b[31mred\x9b\u20ac\u00e9\ttab" + "\u20ac" * 3000
        self.out("put", BASE + "/raw", value)
        self.assertEqual(self.out("get", BASE + "/raw", "-w", "raw").decode(), value)
        ours, theirs = pty.openpty()
        with subprocess.Popen([KVCTL, "get", BASE + "/raw"],
                              stdout=theirs, env=clean_environment()):
            os.close(theirs)
            seen = b""
            with contextlib.suppress(OSError), open(ours, "rb", buffering=0) as terminal:
                while part := terminal.read(4096):
                    seen += part
        shown = value.replace("\x1b", "\\x1b").replace("\x9b", "\\u009b").replace("\t", " ")
        lines = seen.decode().replace("\t", " ").split("\r\n")
        self.assertEqual(lines[1], shown)
        self.assertIn(b"\x1b", self.out("get", BASE + "/raw"), "a pipe gets every byte")

    def test_version(self):
        self.assertIn(b"kvctl version: ", self.out("version"))

    @manual("the precedence of --endpoints")
    def test_the_environment_stands_in_for_options(self):
        dead = "127.0.0.1:1"
        self.out("get", "x", endpoints="", env={"KVCTL_ENDPOINTS": kvctl.ENDPOINTS})
        self.out("get", "x", endpoints="", env={"ETCDCTL_ENDPOINTS": kvctl.ENDPOINTS})
        self.out("get", "x", endpoints="",
                 env={"KVCTL_ENDPOINTS": kvctl.ENDPOINTS, "ETCDCTL_ENDPOINTS": dead})
        self.out("get", "x", endpoints=kvctl.ENDPOINTS, env={"KVCTL_ENDPOINTS": dead})
        self.assertTrue(self.out("get", "x", env={"KVCTL_WRITE_OUT": "json"}).startswith(b"{"))
        self.fails(ARGUMENTS, "KVCTL_DIAL_TIMEOUT", "get", "x", env={"KVCTL_DIAL_TIMEOUT": "x"})

    def test_a_closed_stdout_is_reported(self):
        with open("/dev/full", "wb") as full:
            result = subprocess.run([KVCTL, "version"], stdout=full, stderr=subprocess.PIPE,
                                    timeout=TIMEOUT)
        self.assertEqual(result.returncode, ERROR)
        self.assertIn(b"stdout", result.stderr)

    def test_debug_says_what_is_done_on_stderr(self):
        result = self.expect(OK, "--debug", "get", BASE)
        self.assertIn(b"connecting", result.stderr)
        self.assertEqual(result.stdout, b"")


class Formats(Case):
    """What -w does to commands whose output is more than a sentence."""

    WITH_TABLES = ("get KEY", "log KEY", "blame KEY", "lease list", "endpoint status",
                   "endpoint health", "endpoint hashkv", "member list", "upgrade status",
                   "auth status", "auth check USER get KEY", "user get USER", "user list",
                   "role get ROLE", "role list")
    WITHOUT = ("doctor", "why KEY", "defrag", "member survivors")

    def words(self, command):
        names = {"KEY": BASE + "/k", "USER": "test-user", "ROLE": "test-role"}
        return [names.get(word, word) for word in command.split()]

    def setUp(self):
        super().setUp()
        self.out("put", BASE + "/k", "v")

    def test_tables_have_headings_and_json_is_json(self):
        self.out("role", "add", "test-role")
        self.addCleanup(self.out, "role", "delete", "test-role")
        self.out("role", "grant-permission", "test-role", "--prefix", "readwrite", BASE)
        self.out("user", "add", "test-user", "--new-user-password", "x")
        self.addCleanup(self.out, "user", "delete", "test-user")
        self.out("user", "grant-role", "test-user", "test-role")
        self.out("lease", "grant", "60")
        for command in self.WITH_TABLES:
            words = self.words(command)
            first = self.out(*words, "-w", "table").decode().split("\n")[0]
            self.assertRegex(first, "^[A-Z]", command)
            self.assertEqual(first, first.upper(), command)
            json.loads(self.out(*words, "-w", "json"))

    def test_who_has_no_table_refuses_it_but_for_the_usual_format(self):
        for command in self.WITHOUT:
            self.fails(ARGUMENTS, "leave -w ", *self.words(command), "-w", "table")
            result = run(self.words(command), env={"KVCTL_WRITE_OUT": "table"})
            self.assertNotEqual(result.returncode, ARGUMENTS, command)

    def test_ids_of_json_are_good_for_the_next_command(self):
        granted = json.loads(self.out("lease", "grant", "60", "-w", "json"))
        self.out("lease", "timetolive", str(int(float(granted["ID"]))))
        self.out("put", BASE + "/l", "x", "--lease", granted["lease_hex"])
        found = json.loads(self.out("get", BASE + "/l", "-w", "json"))["kvs"][0]
        self.assertEqual(found["lease_hex"], granted["lease_hex"])
        self.assertEqual(found["lease"], granted["ID"])
        self.out("lease", "revoke", found["lease_hex"])
        members = json.loads(self.out("member", "list", "-w", "json"))
        self.assertEqual(int(members["members"][0]["member_hex"], 16), members["members"][0]["ID"])


class Cluster(Case):
    def test_status_and_health(self):
        row = self.out("endpoint", "status").decode().split(", ")
        self.assertEqual(row[0], kvctl.ENDPOINTS.split(",")[0])
        self.assertIn("is healthy", self.out("endpoint", "health").decode())
        self.out("endpoint", "health", "--cluster")
        status = json.loads(self.out("endpoint", "status", "--cluster", "-w", "json"))
        self.assertIn("raftIndex", status[0]["Status"])
        self.assertIn(b"RAFT TERM", self.out("endpoint", "status", "-w", "table"))

    def test_dead_endpoints_show(self):
        both = kvctl.ENDPOINTS + ",127.0.0.1:1"
        result = self.expect(CONNECTION, "endpoint", "status", *kvctl.credentials(), endpoints=both)
        self.assertTrue(result.stdout)
        self.assertIn(b"127.0.0.1:1", result.stderr)
        result = self.expect(ERROR, "endpoint", "health", *kvctl.credentials(), endpoints=both)
        self.assertIn(b"127.0.0.1:1 is unhealthy", result.stdout)

    def test_compaction(self):
        rev = json.loads(self.out("put", BASE + "/x", "1", "-w", "json"))["header"]["revision"]
        self.out("put", BASE + "/x", "2")
        self.assertEqual(self.out("compaction", str(rev), "--physical"),
                         b"compacted revision %d\n" % rev)
        self.fails(ERROR, "has been compacted", "compaction", str(rev))
        self.fails(ERROR, "has been compacted", "get", BASE + "/x", "--rev", str(rev - 1))

    def test_hash_of_the_keys(self):
        self.out("put", BASE + "/x", "1")
        rev = json.loads(self.out("get", BASE + "/x", "-w", "json"))["header"]["revision"]
        endpoint, value = self.out("endpoint", "hashkv").decode().strip().split(", ")
        self.out("put", BASE + "/x", "2")
        self.assertNotEqual(self.out("endpoint", "hashkv").decode().split()[1], value)
        then = json.loads(self.out("endpoint", "hashkv", "--rev", str(rev), "-w", "json"))
        self.assertEqual(then["endpoints"][0]["hash"], int(value))
        self.assertEqual(then["endpoints"][0]["endpoint"], endpoint)

    def test_alarms_by_hand(self):
        self.assertEqual(self.out("alarm", "list"), b"")
        member = json.loads(self.out("member", "list", "-w", "json"))["members"][0]
        raised = b"memberID:%d alarm:NOSPACE \n" % member["ID"]
        try:
            self.assertEqual(self.out("alarm", "activate", "nospace"),
                             b"memberID:0 alarm:NOSPACE \n")
            self.assertEqual(self.out("alarm", "activate", "NOSPACE", "--member", member["name"]),
                             raised)
            self.assertEqual(self.out("alarm", "list"), b"memberID:0 alarm:NOSPACE \n" + raised)
            self.fails(ERROR, "database space exceeded", "put", BASE + "/x", "1")
            self.fails(ARGUMENTS, "not an alarm", "alarm", "activate", "FULL")
            self.assertEqual(self.out("alarm", "disarm", "CORRUPT"), b"")
        finally:
            ended = json.loads(self.out("alarm", "disarm", "-w", "json"))["alarms"]
        self.assertEqual([(one["memberID"], one["alarm"]) for one in ended],
                         [(0, 1), (member["ID"], 1)])
        self.out("put", BASE + "/x", "1")

    def test_members(self):
        members = json.loads(self.out("member", "list", "-w", "json"))["members"]
        self.assertTrue(members[0]["clientURLs"])

    def test_upgrade(self):
        status = self.out("upgrade", "status").decode()
        self.assertRegex(status, r"^cluster version: \d+\n.*: supports up to \d+\n")
        self.assertIn("No upgrade is pending.", status)
        self.assertIn(self.out("upgrade", "finish").decode(), status)

    def test_upgrade_in_json(self):
        status = json.loads(self.out("upgrade", "status", "-w", "json"))
        names = {member["name"]: member["ID"]
                 for member in json.loads(self.out("member", "list", "-w", "json"))["members"]}
        self.assertEqual({member["name"]: member["id"] for member in status["members"]}, names)
        self.assertEqual({member["knows"] for member in status["members"]}, {status["version"]})
        self.assertEqual((status["next"], status["hold_ms"]), (status["version"], 0))
        finished = json.loads(self.out("upgrade", "finish", "-w", "json"))
        self.assertEqual(finished["version"], status["version"])


class Speaker:
    """A port that says something else than a server would."""

    def __init__(self, words, answer=None):
        """answer: what it says to the first request in HTTP/2."""
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self.socket.getsockname()[1]
        self.words = words
        self.answer = answer
        threading.Thread(target=self.speak, daemon=True).start()

    def speak(self):
        while True:
            try:
                peer, _ = self.socket.accept()
            except OSError:
                return
            with peer:
                peer.sendall(self.words)
                if self.answer is not None:
                    self.await_request(peer)
                    peer.sendall(self.answer)
                    peer.recv(1)  # the client hangs up

    @staticmethod
    def await_request(peer):
        """Reads up to the end of a stream, behind the 24 bytes that a client begins with."""
        stream = peer.makefile("rb")
        stream.read(24)
        while True:
            head = stream.read(9)
            stream.read(int.from_bytes(head[:3], "big"))
            if head[3] == 0 and head[4] & 1:
                return

    def close(self):
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()


@manual("mock servers and a relay that reads the frames, all without TLS")
class Connections(Case):
    def port(self, thing):
        """Something with a port that is closed after the test."""
        self.addCleanup(thing.close)
        return thing

    def test_the_failing_step_is_named(self):
        self.fails(CONNECTION, "127.0.0.1:1: connect: Connection refused", "get", "x",
                   endpoints="127.0.0.1:1")
        self.fails(CONNECTION, "resolve", "get", "x", endpoints="no-such-host.invalid:2379")
        for words, reason in ((b"HTTP/1.0 400 no\r\n\r\n", "in HTTP/1"),
                              (b"\x15\x03\x01\x00\x02\x02\x46", "in TLS")):
            speaker = self.port(Speaker(words))
            self.fails(CONNECTION, reason, "put", "x", "y", endpoints=speaker.endpoint)

    def test_a_mute_port_times_out(self):
        mute = self.port(socket.create_server(("127.0.0.1", 0)))
        started = time.monotonic()
        self.fails(CONNECTION, "HTTP/2 handshake: no answer", "--dial-timeout", "300ms", "get", "x",
                   endpoints="127.0.0.1:%d" % mute.getsockname()[1])
        timing.limit("giving up", time.monotonic() - started, 3)

    def test_a_dead_endpoint_is_passed_over(self):
        both = "127.0.0.1:1," + kvctl.ENDPOINTS
        self.out("put", BASE + "/f", "1", endpoints=both)
        self.assertEqual(self.out("get", BASE + "/f", "-w", "raw", endpoints=both), b"1")
        web = self.port(Speaker(b"HTTP/1.1 400 no\r\n\r\n"))
        self.out("put", BASE + "/f", "2", endpoints=web.endpoint + "," + kvctl.ENDPOINTS)

    def test_a_write_that_a_server_did_not_look_at_goes_elsewhere(self):
        settings = b"\0\0\0\4\0" + b"\0" * 4
        refused = b"\0\0\4\3\0" + struct.pack(">II", 1, 7)  # RST_STREAM, REFUSED_STREAM
        busy = self.port(Speaker(settings, refused))
        self.out("put", BASE + "/f", "1", endpoints=busy.endpoint + "," + kvctl.ENDPOINTS)
        self.assertEqual(self.out("get", BASE + "/f", "-w", "raw"), b"1")

    def test_a_lost_answer_leaves_the_outcome_of_a_write_open(self):
        relay = self.port(Relay(kvctl.ENDPOINTS.split(",")[0], answers_until=b"lost-answer"))
        self.fails(OUTCOME, "may or may not have been applied", "--command-timeout", "2s",
                   "put", BASE + "/s", "lost-answer", endpoints=relay.endpoint)

    def test_a_write_whose_answer_was_lost_is_retried_and_applied_once(self):
        if kvctl.server is None or os.path.basename(kvctl.server.member.server) != "kvd":
            self.skipTest("needs kvd as SERVER")
        relay = self.port(Relay(kvctl.ENDPOINTS.split(",")[0], answers_until=b"lost-answer"))
        self.out("--command-timeout", "30s", "put", BASE + "/once", "lost-answer",
                 endpoints=relay.endpoint + "," + kvctl.ENDPOINTS)
        self.assertEqual(json.loads(self.out("get", BASE + "/once", "-w", "json"))
                         ["kvs"][0]["version"], 1)

    def test_a_write_is_not_sent_to_a_server_that_stopped_answering(self):
        relay = self.port(Relay(kvctl.ENDPOINTS.split(",")[0]))
        self.fails(CONNECTION, "no answer in time", "--command-timeout", "700ms",
                   "put", BASE + "/unsent", "1", endpoints=relay.endpoint)
        self.assertEqual(self.out("get", BASE + "/unsent"), b"")

    def test_a_lost_answer_to_a_read_is_a_timeout(self):
        relay = self.port(Relay(kvctl.ENDPOINTS.split(",")[0]))
        self.fails(CONNECTION, "no answer in time", "--command-timeout", "700ms", "get", "x",
                   endpoints=relay.endpoint)

    def test_a_server_that_hangs_at_once_times_out(self):
        if kvctl.server is None:
            self.skipTest("needs SERVER")
        kvctl.server.member.pause()
        try:
            self.fails(CONNECTION, "HTTP/2 handshake: no answer", "--dial-timeout", "500ms",
                       "put", BASE + "/s", "1")
        finally:
            kvctl.server.member.resume()


class Relay:
    """Forwards the handshake to a server, and then only what goes towards it. With answers_until,
    it also forwards answers until the client has sent those bytes."""

    def __init__(self, endpoint, answers_until=b""):
        self.answers_until = answers_until
        host, port = endpoint.split("//")[-1].rsplit(":", 1)
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self.socket.getsockname()[1]
        self.target = (host, int(port))
        threading.Thread(target=self.relay, daemon=True).start()

    def relay(self):
        peer, _ = self.socket.accept()
        with peer, socket.create_connection(self.target) as upstream:
            upstream.sendall(peer.recv(65536))
            peer.sendall(upstream.recv(65536))
            sent = b""
            while True:
                sources = [peer] if self.answers_until in sent else [peer, upstream]
                source = select.select(sources, [], [])[0][0]
                data = source.recv(65536)
                if not data:
                    return
                sent += data if source is peer else b""
                (upstream if source is peer else peer).sendall(data)

    def close(self):
        self.socket.close()


class Folders(Case):
    def sample(self, top="in"):
        self.write(top + "/plain", b"text\n")
        self.write(top + "/empty", b"")
        self.write(top + "/with space/ü ñ €.txt", "ünïcode".encode())
        self.write(top + "/with space!", b"sorts before the slash")
        self.write(top + "/deep/er/bin", bytes(range(256)) * 500)
        self.write(top + "/deep/new\nline", b"\r\n\x00")
        os.makedirs(self.path(top + "/empty folder"))
        return self.path(top)

    def big_sample(self, top="big", n=1000):
        random.seed(7)
        for i in range(n):
            self.write("%s/d%d/e%d/file %d ä" % (top, i % 37, i % 5, i),
                       random.randbytes(random.choice([0, 1, 100, 5000])))
        return self.path(top)

    def test_a_small_folder_comes_back_byte_for_byte(self):
        folder = self.sample()
        before = self.out("get", "x", "-w", "json")
        text = self.out("import", folder, "--prefix", BASE + "/app").decode()
        self.assertIn("stored 6 files", text)
        after = json.loads(self.out("get", "x", "-w", "json"))["header"]["revision"]
        self.assertEqual(after, json.loads(before)["header"]["revision"] + 1, "one transaction")
        self.out("export", self.path("out"), "--prefix", BASE + "/app/")
        self.assertEqual(compare_folders(folder, self.path("out")), [])

    def test_an_unchanged_folder_writes_nothing(self):
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/app")
        result = json.loads(self.out("import", folder, "--prefix", BASE + "/app", "-w", "json"))
        self.assertEqual((result["unchanged"], result["revision"]), (6, 0))
        self.write("in/plain", b"changed\n")
        result = json.loads(self.out("import", folder, "--prefix", BASE + "/app", "-w", "json"))
        self.assertEqual((result["unchanged"], result["changed"]), (5, 1))

    def test_prune_deletes_what_is_not_in_the_folder(self):
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/app")
        for key in ("/app/a", "/app/plain2", "/app/zz", "/apples", "/app"):
            self.out("put", BASE + key, "x")
        result = self.expect(OK, "import", folder, "--prefix", BASE + "/app")
        self.assertIn(b"3 keys", result.stderr)
        text = self.out("import", folder, "--prefix", BASE + "/app", "--prune")
        self.assertIn(b"3 deleted", text)
        self.assertEqual(self.out("get", BASE + "/apples", "-w", "raw"), b"x")
        self.assertEqual(self.out("get", BASE + "/app", "-w", "raw"), b"x")
        self.out("export", self.path("out"), "--prefix", BASE + "/app")
        self.assertEqual(compare_folders(folder, self.path("out")), [])

    def test_pruning_many_keys_takes_few_operations(self):
        self.write("in/m", b"1")
        for i in range(0, 1000, 100):
            self.out("txn", stdin="\n" + "".join("put %s/app/k%04d x\n" % (BASE, j)
                                                  for j in range(i, i + 100)) + "\n\n")
        text = self.out("import", self.path("in"), "--prefix", BASE + "/app", "--prune")
        self.assertIn(b"1000 deleted", text)

    def test_a_large_folder_becomes_a_release(self):
        folder = self.big_sample()
        self.out("import", folder, "--prefix", BASE + "/www")
        current = self.out("get", BASE + "/www/current", "-w", "raw").decode()
        self.assertRegex(current, "^%s/www/releases/[^/]+/$" % BASE)
        self.assertEqual(self.out("get", "--prefix", current, "--count-only"), b"1000\n")
        self.out("export", self.path("out"), "--prefix", BASE + "/www")
        self.assertEqual(compare_folders(folder, self.path("out")), [])

    def test_the_pointer_switches_once_and_last(self):
        folder = self.big_sample(n=300)
        self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "one")
        self.write("big/new", b"x")
        self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "two")
        reply = json.loads(self.out("get", "--prefix", BASE + "/www/", "-w", "json", "--keys-only"))
        rev = {kv["key"]: kv["mod_revision"] for kv in reply["kvs"]
               if "/current.log/" not in kv["key"]}
        pointer = rev.pop(BASE + "/www/current")
        self.assertGreater(pointer, max(rev.values()))

    def test_once_there_are_releases_small_folders_become_releases_too(self):
        self.out("import", self.big_sample(n=200), "--prefix", BASE + "/www", "--release-id", "one")
        small = self.sample()
        self.out("import", small, "--prefix", BASE + "/www", "--release-id", "two")
        self.assertEqual(self.out("get", BASE + "/www/current", "-w", "raw").decode(),
                         BASE + "/www/releases/two/")
        self.out("export", self.path("out"), "--prefix", BASE + "/www")
        self.assertEqual(compare_folders(small, self.path("out")), [])
        self.out("export", self.path("old"), "--prefix", BASE + "/www",
                 "--release-id", "one")
        self.assertEqual(compare_folders(self.path("big"), self.path("old")), [])

    def test_keep_deletes_old_releases_but_not_the_current_one(self):
        folder = self.sample()
        for name in ("r3", "r1", "r2"):
            self.write("in/plain", name.encode())
            self.out("import", folder, "--prefix", BASE + "/www", "--release", "--release-id", name)
        self.write("in/plain", b"r0")
        self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "r0", "--keep", "2")
        keys = self.out("get", "--prefix", BASE + "/www/releases/", "--keys-only").decode().split()
        self.assertEqual({k.split("/")[4] for k in keys if k.startswith(BASE)},
                         {"r0", "r0.json", "r2", "r2.json"})

    def test_keep_does_not_count_what_was_not_imported_to_the_end(self):
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "good")
        self.out("txn", stdin="\nput {0}.json '{{\"files\":2}}'\nput {0}/a x\n\n\n".format(
            BASE + "/www/releases/half"))
        text = self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "new",
                        "--keep", "2")
        self.assertIn(b"deleted 1 old release\n", text)
        self.assertEqual(self.out("get", "--prefix", BASE + "/www/releases/half", "--count-only"),
                         b"0\n")
        self.assertEqual(self.out("get", "--prefix", BASE + "/www/releases/good/", "--count-only"),
                         b"6\n")

    def test_only_whole_releases_are_exported(self):
        self.out("import", self.sample(), "--prefix", BASE + "/www", "--release-id", "one")
        out = self.path("out")

        def refused(text, *args):
            self.fails(CONDITION, text, "export", out, "--prefix", BASE + "/www", *args)
            self.assertFalse(os.path.exists(out))
        for value in ("", "garbage", BASE + "/releases/one/", BASE + "/www/releases/one/plain"):
            self.out("put", BASE + "/www/current", value)
            refused('www/current holds "%s", which is no release' % value)
        self.out("del", BASE + "/www/current")
        refused("www/current is missing")
        self.out("put", BASE + "/www/current", BASE + "/www/releases/two/")
        refused("there are no keys under")
        self.out("del", BASE + "/www/releases/one/plain")
        refused("not all 6 files are under", "--release-id", "one")
        self.out("put", BASE + "/www/releases/one/plain", "text")
        self.out("put", BASE + "/www/current", BASE + "/www/releases/one")
        self.out("export", out, "--prefix", BASE + "/www")
        self.assertEqual(compare_folders(self.path("in"), out), ["plain"])

    def test_a_release_without_a_note_is_taken_as_it_is(self):
        """kvctl 0.1.0 wrote none; it left those of releases that it deleted."""
        self.out("import", self.sample(), "--prefix", BASE + "/www", "--release-id", "one")
        self.out("del", "--prefix", BASE + "/www/releases/one/")
        self.out("put", BASE + "/www/releases/one/a", "x")
        self.out("export", self.path("out"), "--prefix", BASE + "/www")
        self.assertEqual(os.listdir(self.path("out")), ["a"])

    def test_an_import_mends_a_pointer_that_is_wrong(self):
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "one")
        self.out("put", BASE + "/www/current", "garbage")
        self.out("import", folder, "--prefix", BASE + "/www", "--prune")
        self.assertEqual(self.out("get", "--prefix", BASE + "/www/releases/one/", "--count-only"),
                         b"6\n")
        self.out("export", self.path("out"), "--prefix", BASE + "/www")
        self.assertEqual(compare_folders(folder, self.path("out")), [])

    def test_prune_leaves_the_releases_of_others(self):
        folder = self.sample()
        self.write("mine/a", b"1")
        self.write("mine/us/b", b"1")
        for region in ("eu", "us"):
            self.out("import", folder, "--prefix", BASE + "/n/" + region, "--release-id", "one")
        for options, old in (((), ("/n/old", "/n/us/old")), (("--release",), ("/n/old",)),
                             ((), ("/n/old", "/n/zz"))):
            for key in old:
                self.out("put", BASE + key, "x")
            result = self.expect(OK, "import", self.path("mine"), "--prefix", BASE + "/n",
                                 "--prune", *options)
            self.assertIn(b"has releases of its own and was left alone", result.stderr)
            keys = self.out("get", "--prefix", BASE + "/n/", "--keys-only").decode()
            self.assertFalse([key for key in old if BASE + key in keys])
            for region in ("eu", "us"):
                self.out("export", self.path(region), "--prefix", BASE + "/n/" + region, "--yes")
                self.assertEqual(compare_folders(folder, self.path(region)), [])

    def test_prune_among_releases_is_refused(self):
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "one")
        self.fails(INPUT, "is where the releases of %s/www are kept" % BASE,
                   "import", folder, "--prefix", BASE + "/www/releases", "--prune")
        self.out("export", self.path("out"), "--prefix", BASE + "/www")

    def test_plain_keys_are_no_part_of_releases_beside_them(self):
        """As while the first release of a prefix is being stored."""
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/www")
        self.out("put", BASE + "/www/releases/one/a", "x")
        self.out("export", self.path("out"), "--prefix", BASE + "/www")
        self.assertEqual(compare_folders(folder, self.path("out")), [])
        result = self.expect(OK, "import", folder, "--prefix", BASE + "/www", "--prune")
        self.assertIn(b"there are releases, but no", result.stderr)
        self.assertEqual(self.out("get", BASE + "/www/releases/one/a", "-w", "raw"), b"x")

    def test_a_release_id_is_used_once(self):
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/www", "--release-id", "one")
        self.write("in/plain", b"other")
        self.fails(CONDITION, "already", "import", folder, "--prefix", BASE + "/www",
                   "--release-id", "one")
        self.assertEqual(self.out("get", "--prefix", BASE + "/www/releases/one/", "--count-only"),
                         b"6\n")

    def test_switching_to_releases_can_prune_the_plain_keys(self):
        self.out("import", self.sample(), "--prefix", BASE + "/www")
        text = self.out("import", self.path("in"), "--prefix", BASE + "/www", "--release-id", "one",
                        "--prune").decode()
        self.assertIn("deleted 6 keys", text)
        self.assertEqual(self.out("get", "--prefix", BASE + "/www/", "--count-only"), b"9\n")

    def test_what_cannot_be_stored_is_refused_before_anything_is(self):
        folder = self.sample()
        os.symlink("plain", folder + "/link")
        self.fails(INPUT, "link: is a symbolic link", "import", folder, "--prefix", BASE + "/app")
        os.unlink(folder + "/link")
        os.mkfifo(folder + "/pipe")
        self.fails(INPUT, "pipe: is neither", "import", folder, "--prefix", BASE + "/app")
        os.unlink(folder + "/pipe")
        self.write("in/zz large", b"x" * 1600000)
        self.fails(INPUT, "zz large has 1600000 bytes", "import", folder, "--prefix", BASE + "/app")
        os.unlink(folder + "/zz large")
        self.write("in/current", b"x")
        self.fails(INPUT, "in/current", "import", folder, "--prefix", BASE + "/app")
        self.fails(INPUT, "no files", "import", folder + "/empty folder", "--prefix", BASE)
        self.fails(INPUT, "no-such", "import", folder + "/no-such", "--prefix", BASE)
        self.fails(ARGUMENTS, "--prefix", "import", folder)
        self.assertEqual(self.out("get", "--prefix", BASE + "/app", "--count-only"), b"0\n")

    def test_links_are_followed_on_request(self):
        folder = self.sample()
        os.symlink("plain", folder + "/link")
        self.out("import", folder, "--prefix", BASE + "/app", "--follow")
        self.assertEqual(self.out("get", BASE + "/app/link", "-w", "raw"), b"text\n")

    def test_keys_that_are_no_files_are_not_exported(self):
        for key in ("/up/../x", "/abs//x", "/dir/", "/up/."):
            self.out("put", BASE + key, "x")
            prefix = BASE + key[:4].rstrip("/")
            self.fails(INPUT, "cannot be a file", "export", self.path("out"), "--prefix", prefix)
            self.assertFalse(os.path.exists(self.path("out")))
            self.out("del", BASE + key)
        self.out("put", BASE + "/both", "x")
        self.out("put", BASE + "/both/x", "x")
        self.fails(INPUT, "file and the folder", "export", self.path("out"), "--prefix", BASE)
        self.out("txn", stdin='\nput "%s/nul/a\\x00b" x\n\n\n' % BASE)
        self.fails(INPUT, "zero byte", "export", self.path("out"), "--prefix", BASE + "/nul")

    def test_export_does_not_replace_files_by_itself(self):
        folder = self.sample()
        self.out("import", folder, "--prefix", BASE + "/app")
        self.write("out/plain", b"mine")
        self.fails(INPUT, "--yes", "export", self.path("out"), "--prefix", BASE + "/app")
        self.assertEqual(os.listdir(self.path("out")), ["plain"])
        self.out("export", self.path("out"), "--prefix", BASE + "/app", "--yes")
        self.assertEqual(compare_folders(folder, self.path("out")), [])

    def test_export_never_leaves_the_folder(self):
        self.out("put", BASE + "/app/out/x", "x")
        os.makedirs(self.path("target"))
        os.makedirs(self.path("dir"))
        os.symlink(self.path("target"), self.path("dir/out"))
        self.fails(INPUT, "something else has this name", "export", self.path("dir"), "--prefix",
                   BASE + "/app", "--yes")
        self.assertEqual(os.listdir(self.path("target")), [])

    def test_exporting_nothing_is_not_found(self):
        self.fails(CONDITION, "no keys", "export", self.path("out"), "--prefix", BASE + "/none")

    def test_an_old_revision_is_exported(self):
        self.write("in/f", b"old")
        rev = json.loads(self.out("import", self.path("in"), "--prefix", BASE + "/app", "-w",
                                  "json"))["revision"]
        self.out("put", BASE + "/app/f", "new")
        self.out("export", self.path("out"), "--prefix", BASE + "/app", "--rev", str(rev))
        with open(self.path("out/f"), "rb") as f:
            self.assertEqual(f.read(), b"old")

    def test_imports_at_the_same_time_leave_one_whole(self):
        for name in ("one", "two", "three"):
            for i in range(100):
                self.write("%s/f%02d" % (name, i), name.encode())
        codes = []
        threads = [threading.Thread(target=lambda n=name: codes.append(
            run(["import", self.path(n), "--prefix", BASE + "/app"]).returncode))
            for name in ("one", "two", "three")]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(codes, [OK] * 3)
        values = set(self.out("get", "--prefix", BASE + "/app/", "--print-value-only").split())
        self.assertEqual(len(values), 1)


if __name__ == "__main__":
    kvctl.main()
