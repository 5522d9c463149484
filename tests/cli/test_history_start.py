#!/usr/bin/env tests/tools/python
"""kvctl log and blame report where the history starts."""

import json

from tests.harness import cli as kvctl
from tests.harness.cli import BASE, OK
from tests.harness.cli_keys import Case

STAGE = 2
NEEDS = ["servers"]


class HistoryStart(Case):
    def test_the_note_appears_only_where_compaction_may_hide_the_answer(self):
        old, new, gone = BASE + "/old", BASE + "/new", BASE + "/gone"
        self.assertEqual(self.expect(OK, "log", gone).stderr, b"")
        self.assertNotIn("compact_revision", json.loads(self.out("log", gone, "-w", "json")))
        for key, value in ((old, "1"), (old, "2"), (new, "1")):
            self.out("put", key, value)
        revision = self.revision()
        self.out("compaction", str(revision))

        note = b"Changes before revision %d were compacted.\n" % revision
        for args, expected in ((("log", gone), note), (("log", old), b""), (("blame", old), note),
                               (("blame", new), b""), (("blame", "--prefix", gone), b"")):
            done = self.expect(OK, *args)
            self.assertEqual(done.stderr, expected, args)
            self.assertNotIn(b"compacted", done.stdout)
            done = self.expect(OK, *args, "-w", "json")
            self.assertEqual((json.loads(done.stdout)["compact_revision"], done.stderr),
                             (revision, b""))


if __name__ == "__main__":
    kvctl.main(own_server=True)
