#!/usr/bin/env tests/tools/python
"""Reading and reverting past revisions: --at TIME and kvctl undo.

Environment: KVCTL and SERVER as in harness/cli.py; SERVER must be kvd. The last line is "N passed,
N failed".
"""

import datetime
import json
import re
import shlex
import time

from tests.harness import cli as kvctl
from tests.harness.cli import ARGUMENTS, BASE, CONDITION, ERROR
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

COMPACTED = 6

KEY = BASE + "/a"
BEGAN = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


class Timestamps(kvctl.Case):
    """--at is accepted wherever --rev is."""

    def changed_at(self, value):
        """Puts the value and returns the time of the change."""
        self.out("put", KEY, value)
        change = json.loads(self.out("log", KEY, "--limit", "1", "-w", "json"))["changes"][0]
        eventually("the next change gets a later time",
                   lambda: time.time() * 1000 > change["at_ms"] + 10, pause=0.005)
        return BEGAN + datetime.timedelta(milliseconds=change["at_ms"])

    def test_a_time_names_the_last_revision_up_to_it(self):
        self.changed_at("1")
        second = self.changed_at("2")
        self.changed_at("3")
        at = second.isoformat(timespec="milliseconds")
        self.assertEqual(self.out("get", KEY, "--at", at, "-w", "raw"), b"2")
        self.assertIn(b"  2\n", self.out("blame", KEY, "--at", at))
        self.assertEqual(self.out("log", KEY, "--at", at), self.out("log", KEY).split(b"\n", 1)[1])
        self.out("export", self.path("out"), "--prefix", BASE, "--at", at)
        with open(self.path("out/a"), "rb") as file:
            self.assertEqual(file.read(), b"2")
        self.assertEqual(self.out("get", KEY, "--at", "0s", "-w", "raw"), b"3")
        before = (second - datetime.timedelta(milliseconds=1)).isoformat(
            timespec="milliseconds")
        self.assertEqual(self.out("get", KEY, "--at", before, "-w", "raw"), b"1")

    def test_a_time_without_a_revision_is_an_error(self):
        self.fails(ARGUMENTS, '--at: "noon" is not a valid time; use 2h',
                   "get", KEY, "--at", "noon")
        self.fails(ARGUMENTS, "is in the future", "get", KEY, "--at", "2100-01-01 00:00")
        self.fails(ARGUMENTS, "mutually exclusive", "get", KEY, "--at", "1h", "--rev", "3")
        self.out("put", KEY, "1")
        self.out("put", KEY, "2")
        revision = json.loads(self.out("get", KEY, "-w", "json"))["header"]["revision"]
        self.out("compact", str(revision))
        self.fails(ERROR, "--at 1h: the retained history does not reach back", "get", KEY, "--at",
                   "1h")


class Undo(kvctl.Case):
    def revision(self):
        """The revision of the last change."""
        return int(self.out("log", "--prefix", BASE, "--limit", "1").split()[0])

    def txn(self, *operations):
        self.out("txn", stdin=("\n" + "\n".join(operations) + "\n\n\n").encode())
        return self.revision()

    def undo(self, revision, *args):
        text = self.out("undo", str(revision), *args).decode()
        return re.sub(r"at revision \d+", "at revision REV",
                      text.replace("made by " + kvctl.author(), "made by BY"))

    def values(self):
        lines = self.out("get", "--prefix", BASE).decode().splitlines()
        return {key[len(BASE):]: value for key, value in zip(lines[::2], lines[1::2])}

    def test_del_with_two_keys_prints_the_command_that_reverts_it(self):
        before = {"/a b": "1", "/b": "2", "/c'$d": "3"}
        for key, value in before.items():
            self.out("put", BASE + key, value)
        command = ("del", BASE + "/a b", BASE + "/c'$d")
        result = self.expect(0, *command)
        self.assertEqual(result.stdout, b"2\n")
        self.assertIn(b"deleted 2 keys in the range", result.stderr)
        self.out(*shlex.split(result.stderr.decode().partition("to revert: kvctl ")[2]))
        self.assertEqual(self.values(), before)
        self.assertEqual(self.expect(0, *command, "--range").stderr, b"")
        self.assertNotIn(b"undo", self.expect(0, *command).stderr)

    def test_a_transaction_is_reverted(self):
        before = {"/a": "1", "/b": "1"}
        for key, value in before.items():
            self.out("put", BASE + key, value)
        revision = self.txn("put %s/a 2" % BASE, "del %s/b" % BASE, "put %s/c 2" % BASE)
        self.assertEqual(self.undo(revision, BASE + "/a", "--dry-run"),
                         "--- now%s/a\n+++ before%s/a\n@@ -1 +1 @@\n-2\n\\ No newline at end of "
                         "file\n+1\n\\ No newline at end of file\nwould undo revision %d made "
                         "by BY: 1 key\n" % (BASE, BASE, revision))
        self.assertEqual(self.values(), {"/a": "2", "/c": "2"})
        self.assertEqual(self.undo(revision), "undid revision %d made by BY: 2 keys "
                         "restored, 1 deleted, at revision REV\n" % revision)
        self.assertEqual(self.values(), before)
        self.assertEqual(self.undo(revision), "revision %d made by BY is already undone\n"
                         % revision)
        self.assertEqual(self.undo(self.revision(), BASE + "/c"),
                         "undid revision %d made by BY: 1 key restored, at revision REV\n"
                         % (revision + 1), "an undo can be undone")
        self.assertEqual(self.values(), {"/a": "1", "/b": "1", "/c": "2"})
        self.assertIn(": 0 keys restored, 1 deleted, at", self.undo(self.revision()))

    def test_later_changes_are_kept(self):
        self.out("put", BASE + "/a", "1")
        self.out("put", BASE + "/b", "1")
        revision = self.txn("put %s/a 2" % BASE, "del %s/b" % BASE)
        self.out("put", BASE + "/b", "3")
        for value in ("3", None):  # including a key that was created and deleted
            text = "%s/b has since been changed by %s, at revision %d\n" % (
                BASE, kvctl.author(), self.revision())
            self.fails(CONDITION, text, "undo", str(revision))
            self.assertEqual(self.values().get("/b"), value)
            self.out("del", BASE + "/b")
        self.assertEqual(self.values(), {"/a": "2"})
        self.assertIn("1 key restored", self.undo(revision, BASE + "/a"))

    def test_many_keys_are_reverted_in_batches(self):
        for first in range(0, 300, 100):
            self.txn(*("put %s/%d %d" % (BASE, i, i) for i in range(first, first + 100)))
        before = self.values()
        self.assertEqual(self.out("del", "--prefix", BASE + "/"), b"300\n")
        revision = self.revision()
        self.out("put", BASE + "/7", "7")  # as if the undo had been interrupted
        self.assertIn("299 keys restored", self.undo(revision, "--prefix", BASE + "/"))
        self.assertEqual(self.values(), before)

    def test_keys_are_reattached_to_live_leases(self):
        leases = [self.out("lease", "grant", "600").split()[1].decode() for _ in range(2)]
        for key, lease in zip("ab", leases):
            self.out("put", BASE + "/" + key, key, "--lease", lease)
        self.out("put", BASE + "/c", "c")
        self.out("del", "--prefix", BASE + "/")
        revision = self.revision()
        self.out("lease", "revoke", leases[1])
        self.assertEqual(self.undo(revision, "--prefix", BASE + "/"),
                         "undid revision %d made by BY: 2 keys restored, at revision "
                         "REV\n1 key not restored because its lease no longer exists\n" % revision)
        self.assertEqual(self.values(), {"/a": "a", "/c": "c"})
        self.out("lease", "revoke", leases[0])
        self.assertEqual(self.values(), {"/c": "c"})

    def test_an_impossible_undo_is_reported(self):
        self.out("put", KEY, "1")
        revision = self.revision()
        self.fails(ARGUMENTS, "is not a valid revision", "undo", "yesterday")
        self.fails(CONDITION, "there is no revision %d yet" % (revision + 9), "undo",
                   str(revision + 9))
        self.fails(CONDITION, "changed none of these keys", "undo", str(revision), BASE + "/b")
        self.out("put", KEY, "2")
        self.out("compact", str(revision + 1))
        self.fails(COMPACTED, "before revision %d is compacted" % revision, "undo", str(revision))
        self.fails(COMPACTED, "is compacted; a backup may contain it", "undo", str(revision + 1))


if __name__ == "__main__":
    kvctl.main()
