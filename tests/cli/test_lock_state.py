#!/usr/bin/env tests/tools/python
"""A command that works out for itself which keys to write or delete never frees a lock, revives
one, or sets a period back (cli/release/lock_state.h).

Every kvctl command needs a row in ROWS, or a place in EXEMPT. A row is a shell script, which a
restricted user runs on a prefix $P of its own; Table.arrange describes what is there."""

import itertools
import json
import re
import subprocess
from typing import NamedTuple

from tests.harness import cli_relay, report
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.client import etcdrpc

STAGE = 2
NEEDS = ["servers"]

CONDITION = 4
LEASE, OTHER = 0x766b4147c6f7192d, 0x766b4147c6f7192e
HOLDER, WAITER, RELEASED = f"lock/{LEASE:x}", f"lock/{OTHER:x}", f"released/{LEASE:x}"
LEADER = f"election/{LEASE:x}"
EARLIER, LATER = "1700000000", "1700000060"

# Each maps a name to its value and lease. The records are written while their locks are held.
LOCKS = {HOLDER: ("", LEASE), WAITER: ("", OTHER), LEADER: ("new", LEASE),
         f"readers/{LEASE:x}.shared": ("", LEASE), f"semaphore/{LEASE:x}.slots-2.a": ("", LEASE),
         "negative/-a": ("", -10), "lock.period": (LATER, 0), "election.period": (LATER, 0)}
REGISTRATIONS = {"services/web": ("x", LEASE), f"services/{LEASE:x}.json": ("x", LEASE),
                 f"services/{OTHER:x}": ("x", LEASE)}
SETTINGS = {"a": ("2", 0), "z": ("2", 0), "billing.period": ("30", 0), "list/0": ("x", 0),
            "retention.period": ("7776000000", 0), "poll.period": ("1000000000", 0),
            "started": (LATER, 0), f"hashes/{LEASE:x}": ("x", 0)}
ORDINARY = (*SETTINGS, *REGISTRATIONS)
# load --prune and recover --exact take any ten digits for a period.
PRUNED = tuple(SETTINGS.keys() - {"retention.period", "poll.period"})
SKIPPED = "skipped %d keys? of locks"


class Row(NamedTuple):
    command: str
    script: str  # in which $K stands for kvctl and the command
    changes: tuple[str, ...] = ()  # all keys that change, except those of releases
    says: str = ""
    code: int = 0


ROWS = (
    # These commands choose their keys.
    Row("import", "$K conf --prefix $P", ("a",), "12 keys under"),
    Row("import", "$K conf --prefix $P --prune", ORDINARY, SKIPPED % 8),
    Row("import", "$K conf --prefix $P --prune --dry-run", (), "10 deleted.*" + SKIPPED % 8),
    Row("import", "$K conf --prefix $P --prune --release -w json", ORDINARY, SKIPPED % 8),
    Row("import", "full; $K conf --prefix $P --prune --release", ORDINARY, SKIPPED % 8),
    Row("import", "kvctl export e --prefix $P --rev $OLD; $K e --prefix $P", ("a",), SKIPPED % 3),
    Row("load", "$K a.env --prefix $P --overwrite", ("a",), "stay in the cluster: 6 "),
    Row("load", "$K a.env --prefix $P --prune", PRUNED, "7 lock.*4 records"),
    Row("load", "kvctl dump $P/ --rev $OLD | $K - --overwrite", ("a",), "2 lock.*1 records"),
    Row("load", "kvctl dump $P/ --rev $OLD | $K - --overwrite --leased-keys permanent", ("a",),
        "2 lock.*1 records"),
    Row("load", "kvctl dump $P --rev $OLD --format json | $K - --prefix $P --overwrite", ("a",),
        "2 lock.*1 records"),
    Row("load", "echo lock.period=0 | $K - --format properties --prefix $P --overwrite", (),
        "1 records"),
    Row("load", "echo lock.period=1700000120 | $K - --format properties --prefix $P --overwrite",
        ("lock.period",)),
    Row("recover", "$K $P/ --rev $OLD", (), "1 skipped as lock"),
    Row("recover", "$K $P/ --rev $OLD --overwrite", ("a",), "2 skipped as lock.*1 skipped as rec"),
    Row("recover", "$K $P/ --rev $OLD --exact", PRUNED, "8 skipped: lock.*4 skipped: rec"),
    Row("recover", "kvctl del --prefix $P/services/; $K $P/ --rev $NEW", (*REGISTRATIONS,),
        "recovered 2 of.*1 skipped as lock"),
    Row("undo", "$K $NEW --prefix $P/", ORDINARY, SKIPPED % 9),
    Row("undo", "$K $NEW --prefix $P/ --dry-run", (), ": 11 keys.*" + SKIPPED % 9),
    Row("undo", "$K $NEW --prefix $P/lock/", (), "no key restored"),
    Row("cp", "$K $P/lock/ $P/copy/", (), "has a lease", CONDITION),
    Row("cp", "$K $P/lock.period $P/copy.period", (), "record of", CONDITION),
    Row("cp", f"$K $P/a $P/{HOLDER} --overwrite", (), "cannot be replaced", CONDITION),
    Row("cp", "$K $P/a $P/lock.period --overwrite", (), "cannot be replaced", CONDITION),
    Row("cp", "$K $P/ $P-copy/ --skip-leased", (), "copied 8 keys, 11 skipped"),
    Row("mv", "$K $P/ $P-moved/", (), "election.period may be the record of", CONDITION),
    Row("mv", "$K $P/election/ $P-moved/", (), "has a lease", CONDITION),
    Row("mv", "$K $P/lock.period $P/moved.period", (), "record of", CONDITION),
    Row("mv", "$K $P/a $P/lock.period --overwrite", (), "cannot be replaced", CONDITION),
    Row("mv", "$K $P/ $P-moved/ --skip-leased", (*SETTINGS,), "moved 8 keys, 11 skipped"),
    Row("release switch", "releases; $K $P v1"),
    Row("release rollback", "releases; $K $P"),
    Row("release delete", "releases; $K $P v1", (), "deleted v1"),
    Row("release delete", "releases; kvctl put $P/releases/v1/b x; $K $P v1", (), "deleted v1"),
    Row("release delete", "releases; locked $K $P v1", (), "belongs to a lock", CONDITION),
    Row("release delete", "releases; kvctl lock $P/releases/v1/b --once-per 1h -- true; $K $P v1",
        (), "b.period belongs to", CONDITION),
    Row("release delete", "releases; kvctl lock $P/releases/v1/b --once-per 1h -- true; "
        '$K $P v1 --force; test -z "$(kvctl get --prefix $P/releases/v1)"', (),
        r"deleted v1.*deleted \S+/v1/b.period, the record of"),
    Row("release delete", "releases; kvctl lock $P/releases/v1/b --once-per 1h -- true; "
        "locked $K $P v2 v1 --force", (), "^Error.*migrate/.* belongs to a lock", CONDITION),
    Row("release edit", "releases; EDITOR='sed -i s/v/w/' locked $K $P a --keep 1", (),
        "deleted 1 old.*--keep skipped"),
    Row("release promote", "releases; kvctl import conf --prefix $P-test --release; "
        "locked $K $P-test $P --keep 1", (), "deleted 1 old.*--keep skipped"),
    Row("import", f"releases; kvctl put $P/releases/v1/{HOLDER} x --lease {LEASE:x}; full 1; "
        "$K conf --prefix $P --keep 1", (), "deleted 1 old.*--keep skipped"),
    # These commands do what they are told.
    Row("put", "$K $P/lock.period " + EARLIER, ("lock.period",)),
    Row("del", "$K --prefix $P/lock/", (HOLDER, WAITER)),
    Row("edit", "EDITOR='sed -i s/6/0/' $K $P/lock.period", ("lock.period",)),
    Row("txn", rf'printf "\ndel $P/{HOLDER}\n\n\n" | $K', (HOLDER,)),
    Row("lock", "$K $P/job --once-per 1h -- true", ("job.period",)),
    Row("lock release", "$K $P/election --token $OLD --reason test --yes", (LEADER,)),
    Row("unlock", "$K $(kvctl lock $P/other --detach --ttl 1h)", (), "released"),
    Row("unlock", "$K $P/election:$OLD", (), "not detached", CONDITION),
    Row("elect", "$K $P/other me -- true"),
)

EXEMPT = {
    "changes only the keys of the named lease or user": "lease revoke, user delete",
    "writes only its own state": "watch, reload",
    "copies locks by its own rules": "mirror, mirror cutover, reopen, snapshot restore",
    "writes no user's keys": """get, ls, grep, dump, diff, log, blame, export, env, status,
        lease grant, lease timetolive, lease list, lease keep-alive, lease ownership, lock list,
        lock show, why, doctor, top, console, du, compaction, revision advance, endpoint status,
        endpoint health,
        endpoint hashkv, defrag, alarm list, alarm activate, alarm disarm, quota set, quota list,
        quota delete, member list, member add, member remove, member replace, member update,
        member promote, member each, member survivors, move-leader, snapshot save, snapshot status,
        snapshot list, upgrade status, upgrade finish, auth enable, auth disable, auth status,
        auth check, user add, user get, user list, user passwd, user grant-role, user revoke-role,
        role add, role delete, role get, role list, role grant-permission, role revoke-permission,
        release list, release show, release diff, release log, release status, mirror status,
        mirror users, context set, context use, context list, context show, context delete, invite,
        login, cert list, cert revoke, cert rotate-ca, cert adopt, cert init, cert member,
        cert client, cert renew, completion, version""",
}

# The releases have a file that looks like a record. `locked` fails if it loses its lock.
FUNCTIONS = """
releases() {
    for id in v1 v2 v3; do
        echo $id >release/a; kvctl import release --prefix $P --release-id $id >/dev/null
    done
}
locked() { kvctl lock $P/releases/v1/migrate --ttl 60s -- "$@"; }
full() {
    keys=$(kvctl get --prefix $P/ --keys-only | grep -c .)
    KVCTL_CONTEXTS_FILE=$ADMIN kvctl quota set $P/ --keys $((keys + ${1:-0}))
}
"""


class Case(cli_relay.Case):
    def setUp(self):
        super().setUp()
        self.client = self.member.client
        self.env.update(KVCTL_COMMAND_TIMEOUT="30s", KVCTL_DIAL_TIMEOUT="20s", VISUAL="", P="/app",
                        ADMIN=self.cluster.contexts_file)
        for name, text in (("conf/a", "3"), ("a.env", "a=3"), ("release/job.period", LATER)):
            self.write(name, text)
        for lease in (LEASE, OTHER, -10):
            self.client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=lease, TTL=3600))

    def shell(self, script):
        """Returns the exit code, and stdout followed by stderr."""
        done = subprocess.run(["bash", "-ec", FUNCTIONS + script], env=self.env, text=True,
                              cwd=self.cluster.folder, stdin=subprocess.DEVNULL,
                              capture_output=True, timeout=120, check=False)
        return done.returncode, done.stdout + done.stderr

    def must(self, script):
        code, output = self.shell(script)
        self.assertEqual(code, 0, output)
        return output

    def key(self, name):
        return f"{self.env['P']}/{name}".encode()

    def store(self, pairs, *deleted):
        """Returns the revision, as text."""
        puts = [{"request_put": {"key": self.key(name), "value": value.encode(), "lease": lease}}
                for name, (value, lease) in pairs.items()]
        deletes = [{"request_delete_range": {"key": self.key(name)}} for name in deleted]
        return str(self.client.txn(success=puts + deletes).header.revision)

    def revisions(self):
        return {kv.key.removeprefix(self.key("")).decode(): kv.mod_revision
                for kv in self.client.prefix(self.key("")).kvs}


class Table(Case):
    def arrange(self):
        """Revision $NEW, which follows $OLD, takes locks, releases one and advances a period."""
        self.env["OLD"] = self.store({"a": ("1", 0), "lock.period": (EARLIER, 0),
                                      LEADER: ("old", LEASE), RELEASED: ("", LEASE)})
        self.env["NEW"] = self.store({**LOCKS, **REGISTRATIONS, **SETTINGS}, RELEASED)

    def test_every_command_is_classified(self):
        listing = self.kvctl("help", "all").partition("Global options:")[0]
        exempt = [name.strip() for names in EXEMPT.values() for name in names.split(",")]
        self.assertCountEqual(re.findall(r"^  (\S+(?: \S+)?)", listing, re.MULTILINE),
                              [*{row.command for row in ROWS}, *exempt])

    def test_the_server_agrees_on_which_keys_are_locks(self):
        self.arrange()
        self.assertEqual(set(re.findall(r"/app/(\w+)", self.kvctl("lock", "list"))),
                         {name.split("/")[0] for name in LOCKS if "/" in name})

    @needs_managed
    def test_each_command_changes_only_the_keys_of_its_row(self):
        self.act_as("alice", "readwrite /app/ --prefix")
        for number, row in enumerate(ROWS):
            with self.subTest(command=row.command, script=row.script):
                self.env.update(P=f"/app/{number}", K="kvctl " + row.command)
                self.arrange()
                before = self.revisions()
                code, output = self.shell(row.script)
                changed = {name for name, _ in before.items() ^ self.revisions().items()
                           if not name.startswith(("releases/", "current"))}
                self.assertEqual((code, changed), (row.code, set(row.changes)), output)
                self.assertRegex(output, "(?s)" + row.says)


@needs_managed
class PrunedLeases(Case):
    """import --prune names each leased key that it deletes, with a command that restores it."""

    def setUp(self):
        super().setUp()
        self.act_as("alice", "readwrite /app/ --prefix")

    def revert(self, output):
        self.must("\n".join(re.findall(r"(?m)^to revert[a-z ]*: (.*)", output)))
        return {kv.key for kv in self.client.prefix(self.key("")).kvs if kv.lease == LEASE}

    def test_the_printed_commands_restore_only_the_leased_keys(self):
        leased = dict.fromkeys(["b", "it's $(false) \\ \"x\"", "web", HOLDER], ("x", LEASE))
        for number, script in enumerate(("%s", "%s --release -w json", "full; %s --release")):
            with self.subTest(script):
                self.env["P"] = f"/app/{number}"
                self.store({**leased, **dict.fromkeys("cdefg", ("old", 0))})
                output = self.must(script % "kvctl import conf --prefix $P --prune")
                self.assertEqual(output.count("deleted the leased key"), 3, output)
                self.assertNotIn("web", self.revisions())
                self.assertEqual(self.revert(output), set(map(self.key, leased)))
                self.assertNotIn("c", self.revisions())

    def test_a_dry_run_warns_and_an_unprintable_key_is_quoted(self):
        self.store({"web\x1b\0": ("x", LEASE)})
        self.assertNotIn("leased", self.must("kvctl import conf --prefix $P"))
        output = self.must("kvctl import conf --prefix $P --prune --dry-run")
        self.assertIn(r'would delete the leased key "/app/web\x1b\x00"', output)
        self.assertNotIn("undo", output)
        output = self.must("kvctl import conf --prefix $P --prune")
        self.assertNotIn("\x1b", output)
        self.assertEqual(self.revert(output), {self.key("web\x1b\0")})


class Periods(Case):
    """Only the history tells a job's record from a setting with the same name and value."""

    # Each lowers, replaces or deletes job.period. Revision $OLD precedes its last change.
    COMMANDS = (
        "kvctl import conf --prefix $P --prune",
        "full; kvctl import conf --prefix $P --prune --release",
        "kvctl import earlier --prefix $P",
        "echo job.period=1 | kvctl load - --format properties --prefix $P --overwrite",
        "echo job.period=daily | kvctl load - --format properties --prefix $P --prune "
        "--leased-keys skip",
        "kvctl recover $P/job.period --rev $OLD --overwrite",
        "kvctl recover $P/job.period --rev $OLD --exact",
        "kvctl undo $NEW --prefix $P/",
    )
    JOB = "kvctl lock $P/job --once-per 8760h -- true"
    SETTING = "kvctl put $P/job.period " + LATER
    WARNING = "job.period is treated as a setting, because "

    def check(self, write, changed, warning="", commands=COMMANDS, then=lambda: None):
        self.write("earlier/job.period", "1")
        for number, command in enumerate(commands):
            with self.subTest(command):
                self.env["P"] = f"/app/{number}"
                self.store(dict.fromkeys([*"bcde", "job/setting"], ("", 0)))
                self.store({"job/" + HOLDER: ("", LEASE)})  # of another lock
                self.env["OLD"] = self.store({"job.period": ("0", 0)})
                self.must(write)
                before = self.revisions()["job.period"]
                self.env["NEW"] = str(before)
                then()
                output = self.must(command)
                self.assertEqual(self.revisions().get("job.period") != before, changed, output)
                self.assertEqual(output.count(self.WARNING + warning), bool(warning), output)

    @needs_managed
    def test_the_record_of_a_job_stays(self):
        self.act_as("alice", "readwrite /app/ --prefix")
        self.check(self.JOB, changed=False)

    @needs_managed
    def test_a_setting_changes(self):
        self.act_as("alice", "readwrite /app/ --prefix")
        self.check(self.SETTING, changed=True)

    @needs_managed
    def test_a_setting_changes_after_a_compaction(self):
        def compact():
            self.store({"b": ("later", 0)})
            self.compact()

        self.check(self.SETTING, changed=True, warning="the history", commands=self.COMMANDS[:5],
                   then=compact)

    @needs_managed
    def test_a_user_who_may_read_only_the_setting_changes_it(self):
        self.act_as("alice", "readwrite /app/job. --prefix")
        revision = self.store({"job.period": (LATER, 0)})
        output = self.must(f"kvctl undo {revision} --prefix /app/job.")
        self.assertIn(self.WARNING + "this user", output)
        self.assertEqual(self.revisions(), {})

    def test_a_release_with_such_a_setting_is_deleted(self):
        self.must(f"releases; kvctl put $P/releases/v1/added.period {LATER}")
        self.assertIn("deleted v1", self.must("kvctl release delete $P v1"))


@needs_managed
class PeriodsAfterFaults(Case):
    size = 3
    JOB = "kvctl lock $P/job --once-per 8760h -- echo JOB-RAN"

    def setUp(self):
        super().setUp()
        self.act_as("alice", "readwrite /app/ --prefix")
        self.assertIn("JOB-RAN", self.must(self.JOB))
        self.store({"billing.period": (LATER, 0)})

    def prune(self, *remaining):
        output = self.must("kvctl import conf --prefix $P --prune")
        self.assertEqual(self.kvctl("get", "--prefix", "/app/", "--keys-only").split(),
                         ["/app/a", *remaining], output)
        return output

    def assert_record_is_protected(self):
        self.assertRegex(self.prune("/app/job.period"), SKIPPED % 1)
        self.assertNotIn("JOB-RAN", self.must(self.JOB))

    def test_a_record_stays_while_the_leader_is_paused(self):
        leader = self.cluster.leader()
        leader.pause()
        self.addCleanup(leader.resume)
        self.assert_record_is_protected()

    def test_a_restored_record_is_a_setting_until_the_job_writes_it(self):
        """A restore compacts the history."""
        self.cluster.kvctl("snapshot", "save", self.path("backup.db"))
        self.cluster.restore(self.path("backup.db"))
        self.assertNotIn("JOB-RAN", self.must(self.JOB))
        self.assertIn(Periods.WARNING + "the history", self.prune())
        self.assertIn("JOB-RAN", self.must(self.JOB))
        self.assert_record_is_protected()


class Corners(Case):
    def run_with_lock_at(self, request, lock, command, under=""):
        """Takes the lock before that request. Returns whether the command sent so many."""
        count = itertools.count()

        def on_request(data):
            if self.key(under) in data and next(count) == request:
                self.store({lock: ("", LEASE)})

        self.relay.on_request = on_request
        code, output = self.shell("kvctl --context relay " + command)
        taken = next(count) > request
        self.assertEqual(lock in self.revisions(), taken, output)
        self.assertTrue(taken or code == 0, output)
        return taken

    @manual("the relay reads the requests")
    def test_a_lock_that_is_taken_at_any_moment_survives_a_range_delete(self):
        for number, (setup, lock, command) in enumerate((
                ("", HOLDER, "import conf --prefix $P --prune"),
                ("full 1", HOLDER, "import conf --prefix $P --prune --release"),
                ("releases", "releases/v1/" + HOLDER, "release delete $P v1"),
                ("releases; full 1", "releases/v1/" + HOLDER, "import conf --prefix $P --keep 1"))):
            with self.subTest(command):
                for request in itertools.count():
                    self.env["P"] = f"/app/{number}/{request}"
                    self.store(SETTINGS)
                    self.must(setup)
                    if not self.run_with_lock_at(request, lock, command):
                        break
                self.assertGreater(request, 2)

    @manual("the relay reads the requests")
    def test_writes_under_a_nested_prefix_do_not_stop_an_import(self):
        self.must("for name in b c d e; do kvctl import conf --prefix $P/$name --release; done")
        self.relay.on_request = lambda _: self.store({"c/" + HOLDER: ("", LEASE)})
        self.assertIn("1 created", self.must("kvctl --context relay import conf --prefix $P"))

    @manual("the relay reads the requests")
    def test_a_lock_that_is_taken_between_pages_survives_a_release_delete(self):
        self.must("releases")
        for batch in range(33):
            self.store({f"releases/v1/z/{batch}/{i}": ("", 0) for i in range(128)})
        lock = "releases/v1/" + HOLDER
        request = 0
        while self.run_with_lock_at(request, lock, "release delete $P v1", "releases/v1/z/"):
            self.store({}, lock)
            request += 1
        self.assertGreater(request, 0)

    @manual("the relay reads the requests")
    def test_look_alike_keys_cause_no_request_each(self):
        names = [str(20270101120000 + i) for i in range(1200)]
        self.write("many.json", json.dumps(dict.fromkeys(names, "")))
        for name in names[:120]:
            self.write("release/" + name)
        load = "load many.json --prefix $P"
        for setup, command, warned in (
                ("", load, ["1200"]), ("", load, []), ("kvctl del --prefix $P/", load, []),
                ("", "load a.env --prefix $P", []),
                ("full", "import conf --prefix $P --prune --release", []),
                ("", "import release --prefix $P/plain", ["120"]),
                ("releases", "release delete $P v1", [])):
            with self.subTest(setup=setup, command=command):
                self.must(setup)
                sent = []
                self.relay.on_request = sent.append
                output = self.must("kvctl --context relay " + command)
                self.assertLess(sum(self.key("") in data for data in sent), 80)
                self.assertEqual(re.findall(r"lock entries: (\d+)", output), warned)

    @needs_managed
    def test_ended_locks_are_found_in_a_long_history_and_around_unreadable_keys(self):
        ended = {f"{part}/{i}/{LEASE:x}": ("", LEASE) for part in "ac" for i in range(5)}
        hashes = {f"a/3/{OTHER + i:x}": ("", 0) for i in range(100)}
        reused = f"c/{LEASE:x}"
        self.store({**ended, reused: ("", LEASE)})
        self.compact()
        self.store({}, *ended)
        for _ in range(25):
            self.store({**hashes, reused: ("", 0)})
        self.store({}, *hashes, reused)
        self.write("all.json", json.dumps(dict.fromkeys([*ended, *hashes, reused], "")))
        for user, prefixes in (("alice", ["/app/"]), ("bob", ["/app/a/", "/app/c/"])):
            self.act_as(user, *(f"readwrite {prefix} --prefix" for prefix in prefixes))
            self.assertIn("101 created, 10 lock",
                          self.must("kvctl load all.json --prefix $P --dry-run"))

    def test_more_locks_than_a_transaction_has_operations(self):
        self.store(SETTINGS)
        for batch in range(3):
            self.store({f"lock/{batch}/{i}/{LEASE:x}": ("", LEASE) for i in range(100)})
        self.assertRegex(self.must("full; kvctl import conf --prefix $P --prune --release"),
                         "(?s)deleted 8 keys.*" + SKIPPED % 300)

    def test_an_export_is_imported_after_its_locks_have_ended(self):
        self.store({WAITER: ("", OTHER)})
        self.must("kvctl lock $P/deploy -- kvctl export e --prefix $P")
        self.store({}, WAITER)
        self.assertRegex(self.must("kvctl import e --prefix $P"), SKIPPED % 2)
        self.compact()
        self.assertRegex(self.must("kvctl import e --prefix $P"),
                         rf"exported lock entries: 1 \(/app/{WAITER}\).*\n" + SKIPPED % 1)

    def test_a_file_that_is_named_after_a_hash_is_imported_again(self):
        self.write(f"conf/{LEASE:x}", "x")
        for _ in range(2):
            self.assertRegex(self.must("kvctl import conf --prefix $P"), r"^.* 2 created.*\n$")
            self.must("kvctl del --prefix $P/")

    def test_a_forced_release_is_not_undone(self):
        token = self.store({HOLDER: ("", LEASE)})
        self.must(f"kvctl lock release $P/lock --token {token} --reason test --yes")
        revision = self.client.everything().header.revision
        self.assertRegex(self.must(f"kvctl undo {revision}"), SKIPPED % 2)
        self.assertEqual(self.client.everything().header.revision, revision)


if __name__ == "__main__":
    report.main()
