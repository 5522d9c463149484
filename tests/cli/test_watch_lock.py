#!/usr/bin/env tests/tools/python
"""kvctl's commands that go on for some time, against a real server: watch, lease, lock, elect,
reload, with the programs that they run, signals, and a server that stops answering.

Environment: KVCTL and SERVER as in harness/cli.py; SERVER must be kvd. Where etcdctl is
installed, outputs are compared with its outputs, and locks are shared with it. The last line is
"N passed, N failed".
"""

import json
import os
import pty
import re
import signal
import subprocess
import time
import unittest

from tests.harness import cli as kvctl
from tests.harness.cli import ERROR, CONDITION, CONNECTION, INPUT, ARGUMENTS, OK, etcdctl, run
from tests.harness.cli_background import BASE, LIMIT, Case
from tests.harness.cli_servers import manual
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

COMPACTED, FENCED, NOT_ACQUIRED, LOST = 6, 7, 121, 122
NO_REACTION = 0.5  # seconds to watch for a reaction that must not come, so load cannot fail a test
EVENT = re.compile(rb'(?m)(?=^PUT$|^DELETE$|^"Type" : |"kv":)')  # in each output format
needs_etcdctl = unittest.skipUnless(kvctl.ETCDCTL, "etcdctl is not installed")


class Leases(Case):
    def grant(self, ttl="60", *options):
        answer = json.loads(self.out("lease", "grant", ttl, "-w", "json", *options))
        return "%x" % answer["ID"]

    def test_life_of_a_lease(self):
        lease = self.grant("60")
        self.out("put", BASE + "/a", "1", "--lease", lease)
        self.assertIn("granted with TTL(60s), remaining(",
                      self.out("lease", "timetolive", lease, "--keys"))
        self.assertIn("keepalived with TTL(60)", self.out("lease", "keep-alive", lease, "--once"))
        self.assertIn(lease, self.out("lease", "list"))
        self.assertIn("revoked", self.out("lease", "revoke", lease))
        self.assertEqual(self.out("get", BASE + "/a"), "")
        self.assertIn("already expired", self.out("lease", "timetolive", lease))
        self.fails(ERROR, "requested lease not found", "lease", "revoke", lease)
        self.fails(CONDITION, "there is no lease", "lease", "keep-alive", lease, "--once")

    def test_ids_and_times_are_taken_as_people_write_them(self):
        self.assertEqual(self.grant("1m", "--id", "7f001"), "7f001")
        self.assertIn("TTL(60s)", self.out("lease", "timetolive", "7f001"))
        self.fails(ERROR, "lease already exists", "lease", "grant", "60", "--id", "7f001")
        self.out("lease", "revoke", "7f001")
        self.fails(ARGUMENTS, "is not a duration", "lease", "grant", "soon")
        self.fails(ARGUMENTS, "hexadecimal", "lease", "revoke", "xyz")
        self.fails(ERROR, "too large lease TTL", "lease", "grant", "9000000001")
        self.fails(ARGUMENTS, "grant, revoke", "lease")

    def test_keep_alive_goes_on_until_the_lease_is_gone(self):
        lease = self.grant("3")
        running = self.start("lease", "keep-alive", lease)
        self.assertTrue(running.wait_lines(5, LIMIT))  # one per second, so beyond the TTL
        self.out("lease", "revoke", lease)
        self.assertEqual(running.wait(), CONDITION)
        self.assertIn("expired or revoked.", running.lines[-1])

    def test_keep_alive_retries_without_contact_until_the_lease_must_have_expired(self):
        lasting, expiring = (
            self.start("lease", "keep-alive", self.grant(ttl), "--command-timeout", "2s")
            for ttl in ("15", "4"))
        eventually("both renew", lambda: lasting.lines and expiring.lines)

        kvctl.server.member.pause()
        try:
            self.assertEqual(expiring.wait(), CONNECTION)
            eventually("a renewal fails", lambda: lasting.errors)
            renewals = len(lasting.lines)
        finally:
            kvctl.server.member.resume()

        self.assertIn("Contact lost; retrying", lasting.errors[0])
        self.assertTrue(lasting.wait_lines(renewals + 1, LIMIT))
        self.assertIn("keepalived with TTL(15)", lasting.lines[-1])

    @staticmethod
    def stable(result):
        """What was printed, without the seconds that go by."""
        return re.sub(rb"59[0-9]", b"59x", result.stdout)

    @needs_etcdctl
    @manual("etcd's client")
    def test_outputs_are_etcdctls(self):
        for left in self.out("lease", "list").splitlines()[1:]:
            run(["lease", "revoke", left])  # of earlier tests: it could expire between two lists
        lease = self.grant("600")
        self.out("put", BASE + "/a", "1", "--lease", lease)
        for theirs, ours in (("simple", "simple"), ("fields", "fields"), ("json", "json-base64")):
            for command in (["list"], ["timetolive", lease, "--keys"], ["timetolive", "123"],
                            ["keep-alive", lease, "--once"]):
                self.assertEqual(
                    self.stable(run(["lease"] + command + ["-w", ours])),
                    self.stable(etcdctl(["lease"] + command + ["-w", theirs])), (command, theirs))
        self.out("lease", "revoke", lease)


class Watches(Case):
    def watch(self, *args, **kwargs):
        """A watch of all keys of the test that has begun: a first event has been seen."""
        running = self.start("watch", "--prefix", BASE, *args, **kwargs)

        def seen():
            self.put("/begin")
            return any("begin" in line for line in running.lines)

        eventually("the watch begins", seen)
        self.put("/begin", "last")
        eventually("all of these puts are printed", lambda: running.lines[-1] == "last")
        running.lines.clear()
        return running

    def test_events_are_printed(self):
        running = self.watch("--prev-kv")
        self.put("/a", "1")
        self.put("/a", "2")
        self.out("del", BASE + "/a")
        eventually("all", lambda: len(running.lines) >= 13)
        key = BASE + "/a"
        self.assertEqual(running.lines, ["PUT", key, "1", "PUT", key, "1", key, "2", "DELETE",
                                         key, "2", key, ""])

    @needs_etcdctl
    @manual("etcd's client")
    def test_outputs_are_etcdctls(self):
        first = self.put("/a", "1")
        for theirs, ours in (("simple", "simple"), ("fields", "fields"), ("json", "json-base64")):
            args = ["watch", "--prefix", BASE, "--rev", str(first), "--prev-kv", "-w"]
            pair = [self.start(*args, ours), self.start(*args, theirs, program=kvctl.ETCDCTL)]

            def parts(count):
                """Waits for so many events in both outputs, and splits them at each event."""
                def split():
                    found = [EVENT.split(running.out) for running in pair]
                    return min(map(len, found)) > count and found

                return eventually("both print %d events" % count, split)

            parts(1)
            self.put("/b", "\u00fc\n")
            parts(2)
            self.out("del", "--prefix", BASE)
            parts(4)
            first = self.put("/a", "1")  # shows that the event before it is printed completely
            self.assertEqual(*(found[:5] for found in parts(5)))
            for running in pair:
                running.stop()

    def test_a_kind_can_be_left_out(self):
        running = self.watch("--filter", "delete")
        self.put("/a", "1")
        self.out("del", BASE + "/a")
        self.put("/a", "2")
        eventually("both puts", lambda: "2" in running.lines)
        self.assertNotIn("DELETE", running.lines)
        self.fails(ARGUMENTS, "put or delete", "watch", "x", "--filter", "all")

    def test_a_command_gets_the_event(self):
        revision = self.put("/a", 'a"b\n')
        running = self.start(
            "watch", BASE + "/a", "--rev", str(revision), "--", "sh", "-c",
            "env | grep -E '^(ETCD|KVD)_WATCH' | sort; echo in $(cat)")
        running.wait_line("in ")
        self.assertEqual(running.lines[4:], [
            'ETCD_WATCH_EVENT_TYPE="PUT"', 'ETCD_WATCH_KEY="%s/a"' % BASE,
            "ETCD_WATCH_REVISION=%d" % revision, 'ETCD_WATCH_VALUE="a\\"b\\n"',
            "KVD_WATCH_EVENT_TYPE=PUT", "KVD_WATCH_KEY=%s/a" % BASE,
            "KVD_WATCH_REVISION=%d" % revision, 'KVD_WATCH_VALUE=a"b', 'in a"b'])

    def test_a_large_value_comes_on_stdin(self):
        self.write("large", "x" * 1000000)
        self.out("put", BASE + "/a", "--file", self.path("large"))
        revision = json.loads(self.out("get", BASE + "/a", "-w", "json"))["kvs"][0]["mod_revision"]
        running = self.start("watch", BASE + "/a", "--rev", str(revision), "-w", "table", "--",
                             "sh", "-c", "echo bytes $(wc -c) ${KVD_WATCH_VALUE-none}")
        running.wait_line("bytes 1000000 none")

    def test_a_command_that_fails_ends_the_watch(self):
        revision = self.put("/a")
        self.fails(ERROR, "sh ended with 3, at PUT %s/a" % BASE, "watch", BASE + "/a", "--rev",
                   str(revision), "--", "sh", "-c", "exit 3")
        self.fails(127, "no such command", "watch", BASE + "/a", "--rev", str(revision), "--",
                   "/nonexistent")

    def test_a_state_goes_on_where_it_ended(self):
        state = self.path("state")
        running = self.watch("--state", state)
        revision = self.put("/a", "1")
        running.wait_line(BASE + "/a")
        eventually("it saves", lambda: "\nrevision %d events 0\n" % revision in self.read("state"))
        running.stop()
        self.put("/b", "2")
        lines = "\n".join("put %s/%s 3" % (BASE, name) for name in "cde")
        self.out("txn", stdin="\n" + lines + "\n\n\n")
        note = 'echo "$KVD_WATCH_KEY" >> %s; [ $KVD_WATCH_KEY != %s/%s ]'
        args = ["watch", "--prefix", BASE, "--state", state, "--", "sh", "-c"]
        self.fails(ERROR, "ended with 1", *args, note % (self.path("log"), BASE, "d"))
        running = self.start(*args, note % (self.path("log"), BASE, "none"))
        running.wait_line(BASE + "/e")
        eventually("the last command", lambda: self.read("log").endswith("/e\n"))
        self.assertEqual([line[-1] for line in self.read("log").split()], list("bcdde"))

    def test_a_state_survives_kills_without_gap_or_repeat(self):
        state = self.path("state")
        seen = []
        first = self.put("/first") + 1
        for start in range(0, 150, 30):
            running = self.start("watch", BASE + "/k", "--state", state, "--rev", str(first),
                                 "--", "sh", "-c", "echo value $(cat)")
            for i in range(start, start + 30):
                self.put("/k", str(i))
            running.wait_line("value %d" % (149 if start == 120 else start + 10))
            running.signal(signal.SIGTERM)
            running.wait()
            seen += [line[6:] for line in running.lines if line.startswith("value ")]
        # A kill between the command and the note repeats an event, never more, never fewer.
        distinct = [value for i, value in enumerate(seen) if i == 0 or seen[i - 1] != value]
        self.assertEqual(distinct, [str(i) for i in range(150)])

    def test_a_state_of_another_watch_is_refused(self):
        self.watch("--state", self.path("state")).stop()
        self.fails(INPUT, "another watch", "watch", BASE, "--state", self.path("state"))
        self.write("state", "nonsense")
        self.fails(INPUT, "not a state", "watch", BASE, "--state", self.path("state"))

    def test_compacted_events_are_told(self):
        first = self.put("/a", "old")
        self.out("compaction", str(self.put("/a", "new")))
        self.fails(COMPACTED, "compacted away", "watch", BASE + "/a", "--rev", str(first))
        running = self.start("watch", BASE + "/a", "--rev", str(first), "--on-compacted", "reread")
        running.wait_line("new")
        self.put("/a", "newer")
        running.wait_line("newer")
        self.assertNotIn("old", running.lines)

    def test_lines_make_and_end_watches(self):
        running = self.start("watch", "-i")
        running.say("watch %s/a\nwatch --prefix '%s/b' -- sh -c 'echo ran $KVD_WATCH_KEY'\n"
                    % (BASE, BASE))
        eventually("two watches", lambda: "watch 2" in running.errors)
        self.put("/a", "1")
        self.put("/b/c", "2")
        running.wait_line("ran %s/b/c" % BASE)
        running.say("cancel 1\nprogress\n")
        running.wait_line("progress notify: ")
        self.put("/a", "3")
        self.put("/b/c", "4")
        running.wait_line("4")
        self.assertNotIn("3", running.lines)
        running.say("nonsense\nwatch\ncancel 7\n")
        eventually("three complaints", lambda: len(running.errors) >= 5)
        running.process.stdin.close()
        self.assertEqual(running.wait(), OK)

    def test_keys_may_come_from_the_environment(self):
        revision = self.put("/a", "1")
        running = subprocess.Popen(
            [kvctl.KVCTL, "watch", "--rev", str(revision)],
            stdout=subprocess.PIPE, env={**kvctl.clean_environment(),
                                         "ETCDCTL_WATCH_KEY": BASE + "/a"})
        self.assertEqual(running.stdout.readline(), b"PUT\n")
        running.kill()
        running.communicate()
        self.fails(ARGUMENTS, "missing key", "watch")


class Locks(Case):
    name = BASE + "/lock"

    def hold(self, *args):
        """A kvctl lock without a command that has it."""
        running = self.start("lock", self.name, *args)
        running.wait_line("token ")
        return running

    def leases(self):
        return set(self.out("lease", "list").split()[3:])

    def test_the_command_finds_the_lock_in_its_environment(self):
        before = self.leases()
        lines = dict(line.split("=", 1) for line in self.out(
            "lock", self.name, "--", "sh", "-c", "env | grep -E '^(KVD|ETCD)_'").splitlines())
        self.assertEqual(lines["KVD_LOCK_NAME"], self.name)
        self.assertEqual(lines["KVD_LOCK_KEY"], self.name + "/" + lines["KVD_LOCK_LEASE"])
        self.assertEqual(lines["ETCD_LOCK_KEY"], lines["KVD_LOCK_KEY"])
        self.assertEqual(lines["KVD_FENCE"], self.name + ":" + lines["KVD_LOCK_TOKEN"])
        self.assertGreater(int(lines["ETCD_LOCK_REV"]), 0)
        self.assertEqual(self.leases() - before, set(), "the lease is revoked")
        self.assertEqual(self.out("get", "--prefix", self.name), "")

    def test_no_word_of_the_command_is_dropped_silently(self):
        for words, n_ignored in ((("ssh", "host"), 2), (("",), 1), (("--try", "no"), 1),
                                 (("--try", "True", "--shared", "1"), 2), (("\x1b[2J",), 1)):
            done = self.expect(OK, "lock", self.name, *words, "--", "echo", "ran")
            self.assertEqual((done.stdout, done.stderr.count(b"before -- is ignored")),
                             (b"ran\n", n_ignored))
            self.assertNotIn(b"\x1b", done.stderr)
        done = self.expect(OK, "lock", self.name, "--owner", "me", "--try", "echo", "a")
        self.assertEqual((done.stdout, done.stderr), (b"a\n", b""))
        done = self.expect(OK, "lock", self.name, "echo", "a", "--wait", "5m", "b")
        self.assertEqual(done.stdout, b"a b\n")
        self.assertIn(b"warning: --wait applies to kvctl", done.stderr)

    def test_exit_codes_are_the_commands(self):
        self.expect(7, "lock", self.name, "--", "sh", "-c", "exit 7")
        self.expect(1, "lock", self.name, "false")  # as etcdctl takes it
        self.expect(128 + signal.SIGKILL, "lock", self.name, "--", "sh", "-c", "kill -9 $$")
        self.fails(127, "no such command", "lock", self.name, "--", "/nonexistent")
        self.fails(126, "cannot be run", "lock", self.name, "--", "/etc/passwd")
        self.fails(ARGUMENTS, "missing command after --", "lock", self.name, "--")
        self.fails(ARGUMENTS, "mutually exclusive", "lock", self.name, "--shared", "--slots", "2")
        self.fails(ARGUMENTS, "mutually exclusive", "lock", self.name, "--try", "--wait", "1s")
        self.fails(ARGUMENTS, "half of --ttl", "lock", self.name, "--ttl", "4", "--grace", "3s")

    def test_who_does_not_get_it_is_told_so(self):
        holder = self.hold("--owner", "somebody")
        self.fails(NOT_ACQUIRED, "somebody", "lock", self.name, "--try", "--", "true")
        quiet = self.expect(NOT_ACQUIRED, "lock", self.name, "--try", "--quiet", "--", "true")
        self.assertEqual(quiet.stderr, b"", "cron sends mail of every word")
        began = time.monotonic()
        self.fails(NOT_ACQUIRED, "not acquired in time", "lock", self.name, "--wait", "700ms",
                   "--", "true")
        self.assertLess(0.6, time.monotonic() - began)
        self.assertLess(time.monotonic() - began, 10)
        holder.signal(signal.SIGINT)
        self.assertEqual(holder.wait(), OK)
        self.out("lock", self.name, "--try", "--", "true")

    def test_waiters_are_served_in_order(self):
        holder = self.hold()
        waiters = []
        for i in range(4):
            waiters.append(self.start("lock", self.name, "--", "sh", "-c",
                                      "echo %d >> %s" % (i, self.path("order"))))
            self.await_keys(self.name + "/", i + 2)
        self.assertIn("4 waiting", self.out("lock", "show", self.name))
        holder.signal(signal.SIGTERM)
        for waiter in waiters:
            self.assertEqual(waiter.wait(), OK)
        self.assertEqual(self.read("order").split(), ["0", "1", "2", "3"])

    def test_a_waiter_that_is_interrupted_leaves_the_line(self):
        self.hold()
        waiter = self.start("lock", self.name, "--", "true")
        self.await_keys(self.name + "/", 2)
        waiter.signal(signal.SIGINT)
        self.assertEqual(waiter.wait(), 128 + signal.SIGINT)
        self.assertIn("0 waiting", self.out("lock", "show", self.name))

    def test_shared_and_slots(self):
        first, second = self.hold("--shared"), self.hold("--shared")
        self.fails(NOT_ACQUIRED, "", "lock", self.name, "--try", "--", "true")
        self.assertIn("2 holding", self.out("lock", "list", BASE))
        for holder in (first, second):
            holder.signal(signal.SIGTERM)
            holder.wait()
        for holder in (self.hold("--slots", "2"), self.hold("--slots", "2")):
            self.assertIn("slots 2", self.out("lock", "show", self.name))
        self.fails(NOT_ACQUIRED, "", "lock", self.name, "--slots", "2", "--try", "--", "true")
        self.fails(ERROR, "another number of slots", "lock", self.name, "--slots", "3", "--try",
                   "--", "true")

    def test_show_list_and_release_for_operators(self):
        holder = self.hold("--owner", "alice")
        token = holder.wait_line("token ").split()[1]
        self.assertIn("by alice on ", self.out("lock", "show", self.name))
        shown = json.loads(self.out("lock", "list", BASE, "-w", "json"))["locks"]
        self.assertEqual([lock["name"] for lock in shown], [self.name])
        self.assertEqual(str(shown[0]["first"]["token"]), token)
        self.fails(ARGUMENTS, "confirm with --yes", "lock", "release", self.name, "--token",
                   token, "--reason", "test")
        self.fails(ARGUMENTS, "--token", "lock", "release", self.name, "--reason", "x", "--yes")
        self.fails(ARGUMENTS, "--reason", "lock", "release", self.name, "--token", token, "--yes")
        self.out("lock", "release", self.name, "--token", token, "--reason", "a test", "--yes")
        self.assertEqual(holder.wait(), LOST)
        self.assertIn("a test", self.out("lock", "show", self.name))
        self.fails(CONDITION, "nobody", "lock", "release", self.name, "--token", token, "--reason",
                   "a test", "--yes")

    def test_a_released_holders_command_is_stopped(self):
        def release(token):
            self.out("lock", "release", self.name, "--token", token, "--reason", "x", "--yes")

        def overwrite(_):
            key = self.out("get", "--prefix", self.name + "/", "--keys-only").split()[0]
            self.out("put", key, "garbage")
        for end in (release, overwrite):
            holder = self.start("lock", self.name, "--", *self.script(
                "trap 'echo stopped; exit 9' TERM; echo $KVD_LOCK_TOKEN; sleep 60 & wait"))
            token = eventually("it runs", lambda: holder.lines and holder.lines[0])
            end(token)
            self.assertEqual(holder.wait(), LOST)
            self.assertIn("stopped", holder.lines)
            self.assertIn("was lost, so the command was stopped", holder.errors[-1])

    def test_a_command_that_succeeds_after_its_lease_has_ended_is_no_success(self):
        """kvctl is stopped meanwhile, so it cannot stop the command."""
        holder = self.start("lock", self.name, "--ttl", "600", "--",
                            *self.script("echo $KVD_LOCK_LEASE; read line"))
        lease = holder.wait_line("")
        holder.signal(signal.SIGSTOP)
        try:
            self.out("lease", "revoke", lease)
            holder.say("\n")
            eventually("the command exits", lambda: not self.alive())
        finally:
            holder.signal(signal.SIGCONT)

        self.assertEqual(holder.wait(), LOST)

    def test_signals_are_passed_on(self):
        holder = self.start("lock", self.name, "--", *self.script(
            "trap 'echo usr1' USR1; trap 'exit 4' TERM; echo ready;"
            " while :; do sleep 0.05; done"))
        holder.wait_line("ready")
        holder.signal(signal.SIGUSR1)
        holder.wait_line("usr1")
        holder.signal(signal.SIGTERM)
        self.assertEqual(holder.wait(), 4)
        self.assertIn("free", self.out("lock", "show", self.name))

    def test_a_fence_refuses_old_tokens(self):
        inside = "%s put %s/k new --fence $KVD_FENCE" % (kvctl.KVCTL, BASE)
        token = self.out("lock", self.name, "--", "sh", "-c",
                         inside + " >&2; echo $KVD_LOCK_TOKEN").strip()
        fence = "%s:%s" % (self.name, token)
        self.assertEqual(self.out("get", BASE + "/k", "-w", "raw"), "new")
        for args in (["put", BASE + "/k", "old"], ["del", BASE + "/k"],
                     ["put", BASE + "/k", "old", "--if-value", "new"],
                     ["del", BASE + "/k", "--if-value", "new"]):
            self.fails(FENCED, "the lock is not held with this token", *args, "--fence", fence)
        self.fails(FENCED, "not held", "txn", "--fence", fence,
                   stdin="\nput %s/k old\n\n\n" % BASE)
        self.assertEqual(self.out("get", BASE + "/k", "-w", "raw"), "new")
        self.fails(ARGUMENTS, "NAME:TOKEN", "put", BASE + "/k", "x", "--fence", "lock")
        self.fails(INPUT, "whole transaction", "txn", stdin="\nput a b --fence x:1\n\n\n")

    def inner(self, name, command, *options):
        """A kvctl lock as a part of a shell's command line."""
        return " ".join([kvctl.KVCTL, "lock", name, *options, "--", command])

    def test_a_lock_inside_itself_is_had_at_once(self):
        self.write("inner", "echo $KVD_FENCE; " + self.inner(self.name, "sh -c 'echo $KVD_FENCE'"))
        again = "sh " + self.path("inner")
        lines = self.out("lock", self.name, "--", "sh", "-c",
                         "%s; %s" % (again, self.inner(self.name + "2", again))).split()
        self.assertEqual([lines[0], lines[1], lines[3]], [lines[0]] * 3, "it is the same grant")
        self.assertTrue(lines[2].startswith(self.name + "2:"))
        self.assertEqual(self.out("lock", "list", BASE), "")
        taken = self.inner(self.name, "true", "--try") + "; echo $?"
        self.assertEqual(self.out("lock", self.name, "--", "sh", "-c", taken), "121\n",
                         "who tries asks whether anybody has it")
        other = "KVD_LOCK_LEASES=1/$KVD_LOCK_LEASE " + self.inner(self.name, "true", "--wait", "1s")
        self.assertEqual(self.out("lock", self.name, "--", "sh", "-c", other + "; echo $?"),
                         "121\n", "a lease of another cluster is another one")

    def test_commands_side_by_side_under_a_lock_keep_each_other_out(self):
        step = self.inner(self.name + "2", "sh -c 'echo in; sleep 0.3; echo out'")
        self.assertEqual(self.out("lock", self.name, "--", "sh", "-c",
                                  "%s & %s & wait" % (step, step)).split(), ["in", "out"] * 2)

    def test_locks_inside_each_other_in_opposite_order_are_refused(self):
        names = [self.name, self.name + "2"]
        both = [self.start("lock", outer, "--", "sh", "-c", "echo ready; read go; %s; echo $?"
                           % self.inner(inner, "true", "--wait", "20s"))
                for outer, inner in (names, names[::-1])]
        for one in both:
            one.wait_line("ready")
        for one in both:
            one.say("\n")
        codes = sorted(eventually("its inner lock ends", lambda one=one: one.lines[1:2])[0]
                       for one in both)
        self.assertEqual(codes, ["0", "1"], "one is refused, so that the other goes on")
        said = "".join(both[0].errors + both[1].errors)
        for word in ("deadlock", names[0], names[1]):
            self.assertIn(word, said)

    def test_a_negative_outer_lease_joins_the_queue_for_deadlock_detection(self):
        lease = "-abc"
        grant = json.loads(self.out("lease", "grant", "60", "--id=" + lease, "-w", "json"))
        self.addCleanup(self.out, "lease", "revoke", "--", lease)
        self.out("put", self.name + "2/-abc", "", "--lease", lease)
        self.start("lock", self.name, "--", "sh", "-c", "echo ready; read go").wait_line("ready")
        self.start("lock", self.name + "3", "--", "sh", "-c", "KVD_LOCK_LEASES=%x/%s exec %s"
                   % (grant["cluster_id"], lease, self.inner(self.name, "true")))
        self.await_keys(self.name + "/-abc", 1)

    def test_an_inner_lock_ends_with_the_outer_one(self):
        holder = self.start("lock", self.name, "--", "sh", "-c", "echo $KVD_LOCK_TOKEN; " +
                            self.inner(self.name + "2", "sh -c 'echo inside; sleep 60'"))
        holder.wait_line("inside")
        self.out("lock", "release", self.name, "--token", holder.lines[0], "--reason", "x", "--yes")
        self.assertEqual(holder.wait(), LOST)
        self.assertIn("free", self.out("lock", "show", self.name + "2"), "it had time to release")

    def test_who_waits_at_a_terminal_is_told_for_whom(self):
        holder = self.hold("--owner", "ada\x1b[31m")
        ours, theirs = pty.openpty()
        waiter = subprocess.Popen([kvctl.KVCTL, "lock", self.name, "--", "true"], stderr=theirs,
                                  env=kvctl.clean_environment())
        os.close(theirs)
        with open(ours, "rb", buffering=0) as terminal:
            said = terminal.readline().decode()
            holder.signal(signal.SIGTERM)
            self.assertEqual(waiter.wait(LIMIT), OK)
        self.assertIn('Waiting for the lock "%s", held by ada[31m on ' % self.name, said)
        self.assertIn(", process %d, for " % holder.process.pid, said)

    @needs_etcdctl
    @manual("etcd's client")
    def test_etcdctl_and_kvctl_stand_in_one_line(self):
        theirs = self.start("lock", self.name, program=kvctl.ETCDCTL)
        theirs.wait_line(self.name)
        self.fails(NOT_ACQUIRED, "", "lock", self.name, "--try", "--", "true")
        ours = self.start("lock", self.name)
        self.await_keys(self.name + "/", 2)
        self.assertIn("1 waiting", self.out("lock", "show", self.name))
        theirs.signal(signal.SIGINT)
        ours.wait_line("token ")
        theirs = self.start("lock", self.name, "echo", "theirs", program=kvctl.ETCDCTL)
        self.await_keys(self.name + "/", 2)
        self.assertEqual(theirs.lines, [])
        ours.signal(signal.SIGTERM)
        theirs.wait_line("theirs")

    @needs_etcdctl
    @manual("etcd's client")
    def test_a_name_with_a_final_slash_is_the_same_lock_as_for_etcdctl(self):
        name = self.name + "/"
        theirs = self.start("lock", name, program=kvctl.ETCDCTL)
        theirs.wait_line(name)
        self.fails(NOT_ACQUIRED, "", "lock", name, "--try", "--", "true")
        self.fails(NOT_ACQUIRED, "", "elect", name, "ours", "--wait", "100ms", "--", "true")
        self.out("lock", self.name, "--try", "--", "true")
        ours = self.start("lock", name, "--", "sh", "-c",
                          '"$0" put "$1" v --fence "$KVD_FENCE"; exec sleep 600',
                          kvctl.KVCTL, BASE + "/fenced")
        self.await_keys(name + "/", 2)
        self.assertIn("1 waiting", self.out("lock", "show", name))
        self.assertIn(name + ": exclusive", self.out("lock", "list", name))
        theirs.signal(signal.SIGINT)
        self.await_keys(BASE + "/fenced", 1)
        theirs = self.start("lock", name, "echo", "theirs", program=kvctl.ETCDCTL)
        self.await_keys(name + "/", 2)
        self.assertEqual(theirs.lines, [])
        ours.signal(signal.SIGTERM)
        theirs.wait_line("theirs")


class Protection(Case):
    """A command under a lock never outlives the lease."""

    name = BASE + "/protected"
    ttl = 3.0

    def command(self):
        """One that does not care for SIGTERM, and a child of it that notes the time."""
        return self.script("trap '' TERM; while :; do date +%%s.%%N >> %s; sleep 0.02; done"
                           % self.path("beats"))

    def last_beat(self):
        return float(self.read("beats").split()[-1])

    def await_renewal(self):
        def renewals():
            return kvctl.server.member.metric("etcd_debugging_lease_renewed_total")

        before = renewals()
        eventually("a lease is renewed", lambda: renewals() > before, pause=0.2)

    def begin(self):
        holder = self.start("lock", self.name, "--ttl", "%d" % self.ttl, "--", *self.command())
        eventually("it runs", lambda: os.path.exists(self.path("beats")))
        self.await_renewal()
        return holder

    def test_a_server_that_hangs(self):
        inner = "trap '' TERM; echo $$; while :; do date +%%s.%%N >> %s; sleep 0.02; done"
        self.write("inner.sh", inner % self.path("inner"))
        around = self.start("lock", self.name + "2", "--ttl", "%d" % self.ttl, "--", kvctl.KVCTL,
                            "lock", self.name + "3", "--", "sh", self.path("inner.sh"))
        inner_pid = int(around.wait_line(""))
        holder = self.begin()
        kvctl.server.member.pause()
        stopped = time.time()
        try:
            code = holder.wait()
            self.assertEqual(around.wait(), LOST)
        finally:
            kvctl.server.member.resume()
        self.assertEqual(code, LOST)
        self.assertFalse(self.alive())
        self.assertLess(self.last_beat(), stopped + self.ttl)
        eventually("the inner command ends", lambda: not self.alive(inner_pid))
        self.assertLess(float(self.read("inner").split()[-1]), stopped + self.ttl, "an inner one")
        self.assertIn("was lost, so the command was stopped", holder.errors[-1])

    def test_a_kvctl_that_was_stopped(self):
        holder = self.begin()
        holder.signal(signal.SIGSTOP)
        stopped = time.time()
        eventually("the command ends", lambda: not self.alive())
        self.assertLess(self.last_beat(), stopped + self.ttl)
        holder.signal(signal.SIGCONT)
        self.assertEqual(holder.wait(), LOST)

    def test_a_kvctl_that_was_killed(self):
        holder = self.begin()
        holder.signal(signal.SIGKILL)
        killed = time.time()
        eventually("the command ends", lambda: not self.alive())
        self.assertLess(self.last_beat(), killed + self.ttl)
        self.await_keys(self.name + "/", 0)
        self.assertIn("free", self.out("lock", "show", self.name))

    def test_contact_that_comes_back_in_time_costs_nothing(self):
        holder = self.start("lock", self.name, "--ttl", "10", "--", "sh", "-c",
                            "echo runs; read go; exit 6")
        holder.wait_line("runs")
        kvctl.server.member.pause()
        time.sleep(2)  # the length of the outage
        kvctl.server.member.resume()
        self.await_renewal()
        holder.say("\n")
        self.assertEqual(holder.wait(), 6)


class Jobs(Case):
    """A job is the command and all that it started; kvctl supervises it until all have exited."""

    name = BASE + "/job"
    # Reports the signals that it receives, and exits only when the test creates "finish".
    WORKER = """
        for signal in TERM INT HUP QUIT; do trap "echo got $signal" $signal; done
        echo $$ > pid; echo working
        while [ -e pid ] && [ ! -e finish ]; do sleep 0.05; done"""

    def job(self, text):
        """A wrapper script, which dies of any signal, around the worker."""
        self.write("worker", self.WORKER)
        if os.path.exists(self.path("finish")):
            os.remove(self.path("finish"))
        return ["env", "--default-signal", "sh", "-c",
                "ulimit -c 0; cd %s; %s" % (self.folder, text)]

    def tearDown(self):
        self.write("finish")
        super().tearDown()

    def supervise(self, command, text, *options):
        value = ["value"] if command == "elect" else []
        holder = self.start(command, self.name, *value, *options, "--", *self.job(text))
        holder.wait_line("working")
        return holder

    def assert_held_until_the_worker_exits(self, holder, code):
        eventually("kvctl notices that the command has exited", lambda: (
            holder.process.poll() is not None or "has exited" in "".join(holder.errors)))
        self.expect(NOT_ACQUIRED, "lock", self.name, "--try", "--", "true")
        self.assertTrue(self.alive())
        self.write("finish")
        self.assertEqual(holder.wait(), code)
        self.assertFalse(self.alive())
        self.expect(OK, "lock", self.name, "--try", "--", "true")

    def test_a_signal_does_not_release_the_lock_before_the_job_has_exited(self):
        for command, name in (("lock", "TERM"), ("lock", "INT"), ("lock", "HUP"),
                              ("lock", "QUIT"), ("elect", "TERM")):
            number = signal.Signals["SIG" + name]
            holder = self.supervise(command, "sh worker & wait")
            holder.signal(number)
            self.assert_held_until_the_worker_exits(holder, 128 + number)

    def test_a_background_process_keeps_the_lock(self):
        self.assert_held_until_the_worker_exits(self.supervise("lock", "sh worker & exit 3"), 3)

    def test_an_interrupt_reaches_background_processes_as_sigterm(self):
        holder = self.supervise("lock", "sh worker & exit 3")
        eventually("the command has exited", lambda: holder.errors)
        holder.signal(signal.SIGINT)
        holder.wait_line("got TERM")

    def test_a_process_in_another_group_is_signalled_and_keeps_the_lock(self):
        holder = self.supervise("lock", "timeout 600 sh worker; exit")
        holder.signal(signal.SIGTERM)
        holder.wait_line("got TERM")
        self.assert_held_until_the_worker_exits(holder, 128 + signal.SIGTERM)

    def test_a_process_in_another_group_does_not_outlive_a_killed_kvctl(self):
        holder = self.supervise("lock", "echo $KVD_LOCK_LEASE; timeout 600 sh worker; exit",
                                "--grace", "300ms")
        holder.signal(signal.SIGKILL)
        eventually("the worker is killed", lambda: not self.alive())
        run(["lease", "revoke", holder.lines[0]])  # for the next test

    def test_the_rest_of_a_job_is_killed_when_the_lock_is_lost(self):
        holder = self.supervise("lock", "echo $KVD_LOCK_TOKEN; timeout 600 sh worker & exit",
                                "--grace", "300ms")
        self.out("lock", "release", self.name, "--token", holder.lines[0], "--reason", "x", "--yes")
        self.assertEqual(holder.wait(), LOST)
        self.assertFalse(self.alive())

    def test_a_daemon_in_its_own_session_is_not_part_of_the_job(self):
        holder = self.supervise("lock", "setsid --fork sh worker")
        self.assertEqual(holder.wait(), OK)
        self.assertTrue(self.alive())

    def reload(self, text, *options):
        self.put("/conf/a", "1")
        return self.start("reload", "--prefix", BASE + "/conf", "--into", self.path("into"),
                          "--debounce", "100ms", *options, "--", *self.job(text))

    def test_reload_starts_no_instance_beside_the_workers_of_the_previous_one(self):
        running = self.reload("[ -e pid ] && grep -qs ') [^Z]' /proc/$(cat pid)/stat &&"
                              " echo overlap; echo runs $(cat into/a); sh worker; exit",
                              "--grace", "500ms")
        running.wait_line("working")
        self.put("/conf/a", "2")
        running.wait_line("runs 2")
        self.assertNotIn("overlap", running.lines)

    def test_reload_stops_what_its_program_leaves_behind(self):
        running = self.reload("sh worker & until [ -s pid ]; do sleep 0.05; done; exit 6",
                              "--grace", "300ms")
        self.assertEqual(running.wait(), 6)
        self.assertFalse(self.alive())

    def test_reload_each_may_leave_processes_running(self):
        running = self.reload("echo runs $(cat into/a); [ -e pid ] || sh worker &", "--each")
        running.wait_line("working")
        self.put("/conf/a", "2")
        running.wait_line("runs 2")
        self.assertTrue(self.alive())


class Elections(Case):
    name = BASE + "/election"

    def test_listeners_see_who_leads(self):
        listener = self.start("elect", "--listen", self.name)
        first = self.start("elect", self.name, "one")
        first.wait_line("one")
        second = self.start("elect", self.name, "two", "--", "sh", "-c",
                            "echo leads $KVD_ELECT_NAME $KVD_FENCE; read go; exit 5")
        listener.wait_line("one")
        self.await_keys(self.name + "/", 2)
        self.assertEqual(second.lines, [])
        first.signal(signal.SIGTERM)
        self.assertEqual(first.wait(), OK)
        second.wait_line("leads %s %s:" % (self.name, self.name))
        listener.wait_line("two")
        second.say("\n")
        self.assertEqual(second.wait(), 5)
        listener.signal(signal.SIGINT)
        self.assertEqual(listener.wait(), OK)

    def test_who_is_not_elected_is_told_so(self):
        self.start("elect", self.name, "one").wait_line("one")
        self.fails(NOT_ACQUIRED, "not acquired in time", "elect", self.name, "two", "--wait",
                   "500ms", "--", "true")
        self.fails(ARGUMENTS, "missing proposal", "elect", self.name)
        self.fails(ARGUMENTS, "--listen cannot be combined", "elect", "-l", self.name, "x")

    @needs_etcdctl
    @manual("etcd's client")
    def test_etcdctl_and_kvctl_stand_for_one_election(self):
        theirs = self.start("elect", self.name, "theirs", program=kvctl.ETCDCTL)
        theirs.wait_line("theirs")
        ours = self.start("elect", self.name, "ours")
        self.await_keys(self.name + "/", 2)
        self.assertEqual(ours.lines, [])
        theirs.signal(signal.SIGINT)
        ours.wait_line("ours")


class Reloads(Case):
    prefix = BASE + "/conf"

    def reload(self, *args, program=None):
        program = program or ["sh", "-c", "trap 'echo hup' HUP; trap 'echo term; exit 0' TERM;"
                              " echo runs $(cat %s/a); while :; do sleep 0.02; done"
                              % self.path("into")]
        return self.start("reload", "--prefix", self.prefix, "--into", self.path("into"),
                          "--debounce", "100ms", *args, "--", *program)

    def test_a_program_is_restarted_with_what_is_new(self):
        self.put("/conf/a", "1")
        self.put("/conf/b/c", "x")
        running = self.reload()
        running.wait_line("runs 1")
        self.put("/conf/a", "1")
        self.put("/conf/a", "2")
        running.wait_line("term")
        running.wait_line("runs 2")
        self.assertEqual(os.listdir(self.path("into/b")), ["c"])
        self.out("del", self.prefix + "/b/c")
        eventually("the folder is new as a whole",
                   lambda: os.listdir(self.path("into")) == ["a"])
        eventually("it is restarted", lambda: running.lines.count("runs 2") == 2)
        self.put("/conf/a", "2")
        time.sleep(NO_REACTION)
        self.assertEqual(running.lines.count("runs 2"), 2, "the same again is no change")
        running.signal(signal.SIGTERM)
        self.assertEqual(running.wait(), 0)

    def test_only_the_switch_of_a_release_counts(self):
        for name, value in (("r1", "one"), ("r2", "two")):
            self.write("in/a", value)
            self.out("import", self.path("in"), "--prefix", self.prefix, "--release-id", name)
        running = self.reload("--signal", "HUP")
        running.wait_line("runs two")
        self.put("/conf/releases/r3/a", "three")
        time.sleep(NO_REACTION)
        self.assertEqual(running.lines, ["runs two"])
        self.put("/conf/current", self.prefix + "/releases/r1/")
        running.wait_line("hup")
        self.assertEqual(self.read("into/a"), "one")

    def test_only_whole_releases_are_taken(self):
        for name in ("r1", "r2"):
            self.write("in/a", name)
            self.write("in/b", "x")
            self.out("import", self.path("in"), "--prefix", self.prefix, "--release-id", name)
        self.put("/conf/a", "from before there were releases")
        running = self.reload()
        running.wait_line("runs r2")
        releases, current = self.prefix + "/releases/", "/conf/current"

        def stays(text, count=1):
            eventually("it is said: " + text,
                       lambda: sum(text in line for line in running.errors) == count)
        self.put(current, "garbage")
        stays('current holds "garbage", which is no release')
        self.put(current, releases + "r3/")
        stays("there are no keys under")
        self.out("txn", stdin="\nput {0}.json '{{\"files\":2}}'\nput {0}/a r3\n\n\n".format(
            releases + "r3"))
        stays("not all 2 files are under")
        self.out("del", self.prefix + "/current")
        stays("current is missing")
        self.put(current, releases + "r2/")
        stays("is the same")
        self.out("del", releases + "r2/b")
        stays("not all 2 files are under", 2)
        self.out("del", releases + "r2.json")
        self.put("/conf/releases/r2/a", "r2")
        stays("files were deleted from")
        self.assertEqual(running.lines, ["runs r2"])
        self.assertEqual(sorted(os.listdir(self.path("into"))), ["a", "b"])
        self.put(current, releases + "r1")
        running.wait_line("runs r1")
        running.signal(signal.SIGTERM)
        running.wait()

        self.out("del", self.prefix + "/current")
        running = self.reload()
        running.wait_line("runs r1")
        stays("current is missing")
        self.put(current, "garbage")
        self.fails(CONDITION, 'holds "garbage"', "reload", "--prefix", self.prefix, "--into",
                   self.path("new"), "--", "echo", "runs")
        self.put("/conf/releases/r3/b", "x")
        self.put(current, releases + "r3/")
        running.wait_line("runs r3")

    def test_a_program_that_ends_is_run_for_each(self):
        self.put("/conf/a", "1")
        running = self.reload("--each", program=["sh", "-c", "echo $(cat %s/a) %s"
                                                 % (self.path("into"), "$KVD_RELOAD_PREFIX")])
        running.wait_line("1 %s/" % self.prefix)
        self.put("/conf/a", "2")
        running.wait_line("2 %s/" % self.prefix)
        running.signal(signal.SIGINT)
        self.assertEqual(running.wait(), 128 + signal.SIGINT)

    def test_a_program_that_does_not_end_is_killed(self):
        self.put("/conf/a", "1")
        running = self.reload("--grace", "300ms", program=self.script(
            "trap '' TERM; echo runs $(cat %s/a); while :; do sleep 0.02; done"
            % self.path("into")))
        running.wait_line("runs 1")
        self.put("/conf/a", "2")
        running.wait_line("runs 2")
        os.killpg(self.pid(), signal.SIGKILL)
        self.assertEqual(running.wait(), 128 + signal.SIGKILL)

    def test_its_end_is_ours(self):
        self.put("/conf/a", "1")
        self.assertEqual(self.reload(program=["sh", "-c", "exit 6"]).wait(), 6)
        self.assertEqual(self.reload(program=["/nonexistent"]).wait(), 127)

    def test_a_folder_of_others_is_not_replaced(self):
        self.write("into/precious")
        self.assertEqual(self.reload().wait(), INPUT)
        self.assertTrue(os.path.exists(self.path("into/precious")))
        self.fails(CONDITION, "there are no keys", "reload", "--prefix", self.prefix + "/none",
                   "--", "true")
        self.fails(ARGUMENTS, "what to run", "reload", "--prefix", self.prefix)

    def test_the_last_configuration_is_good_enough_when_the_cluster_is_away(self):
        self.put("/conf/a", "1")
        running = self.reload()
        running.wait_line("runs 1")
        running.signal(signal.SIGTERM)
        running.wait()
        kvctl.server.member.pause()
        try:
            running = self.reload()
            running.wait_line("runs 1")
        finally:
            kvctl.server.member.resume()
        eventually("contact is back", lambda: "is the same" in " ".join(running.errors))
        self.put("/conf/a", "2")
        running.wait_line("runs 2")
        self.assertEqual(running.lines, ["runs 1", "term", "runs 2"], "no restart for nothing")


if __name__ == "__main__":
    kvctl.main(own_server=True)
