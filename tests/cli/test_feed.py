#!/usr/bin/env tests/tools/python
"""kvctl watch --batch: records, copies, failing commands, bad states and lost history."""

import json
import os
import pty
import re
import shutil
import signal
import subprocess
import unittest

from tests.harness import cli_relay, report
from tests.harness.client import etcdrpc, op_put
from tests.harness.cluster import eventually
from tests.harness.feed import (COPY_INDEX, STORE, Record, deduplicate, field, read_records, recipe,
                                replica)

STAGE = 3
NEEDS = ["servers"]

ERROR, INPUT, COMPACTED, NOT_FOUND, ARGUMENTS = 1, 3, 6, 127, 128
FILE, KEY = ("--state", "state"), ("--state-key", "position")
REREAD = ("--on-compacted", "reread")
WAIT = "touch waits; until [ -e go ]; do sleep 0.05; done"
# Stores the second batch, but does not acknowledge it until the file go exists.
STALL = "%s; if [ -e first ]; then %s; fi; touch first" % (STORE, WAIT)
# Reads its batch without storing it, and exits with 0 when it is interrupted.
POLITE = ("trap 'exit 0' INT TERM HUP QUIT; cat >/dev/null; echo $$ >pid; mv pid group; "
          "while :; do sleep 0.05; done")
Process = subprocess.Popen[bytes]


class Case(cli_relay.Case):
    def feed(self, *options: str, script: str = STORE, state: tuple[str, ...] = FILE,
             batch: int = 10, name: str = "feed") -> Process:
        return self.spawn(name, "kvctl", "watch", "--prefix", "/app/", *state, "--batch",
                          str(batch), *options, "--", "sh", "-c", script)

    def fill(self, count: int, value: bytes = b"v") -> None:
        for start in range(0, count, 100):
            self.member.client.txn(success=[op_put(b"/app/%05d" % i, value)
                                            for i in range(start, min(count, start + 100))])

    def records(self) -> list[Record]:
        return read_records(self.path("records"))

    def await_file(self, name: str) -> None:
        eventually(name + " exists", lambda: os.path.exists(self.path(name)))

    def await_replica(self) -> None:
        """Until a new change has arrived; the consumer must then have the cluster's keys."""
        revision = self.member.client.put(b"/app/~last", b"")
        eventually("the last change arrives", lambda: any(
            record["type"] in ("put", "copy_end") and record["revision"] == revision
            for record in self.records()[-1:]))
        self.assertEqual(replica(self.records()),
                         {kv.key: kv.value for kv in self.member.client.prefix(b"/app/").kvs})

    def await_saved(self) -> None:
        revision = self.records()[-1]["revision"]
        eventually("it saves", lambda: "\nrevision %d events 0" % revision in self.read("state"))

    def types(self) -> list[str]:
        return [record["type"] for record in deduplicate(self.records())]

    def fails(self, process: Process, code: int, text: str, name: str = "feed") -> None:
        self.expect_exit(name, process, code)
        self.assertIn(text, self.read(name + ".out"))


class Records(Case):
    def test_records_carry_any_bytes_and_the_timeline_of_their_revision(self) -> None:
        text = 'a "b"\n\0\\ \u00e9'
        first = self.member.client.put(b"/app/a", text.encode())
        self.member.kill()
        self.cluster.start_and_wait()
        client = self.member.client
        client.txn(success=[op_put(b"/app/\xff\0", b"\x80"), op_put(b"/other", b""),
                            op_put(b"/app/a", b"")])
        client.delete(b"/app/\xff\0")
        self.feed("--rev", "1", "--prev-kv")
        self.await_replica()
        records = self.records()[:4]
        timelines = [record.pop("timeline") for record in records]
        self.assertEqual([timelines.count(each) for each in timelines], [1, 3, 3, 3])
        self.assertEqual(records, [
            {"revision": first, "index": 0, "type": "put", "key": "/app/a", "value": text,
             "create_revision": first, "mod_revision": first, "version": 1},
            {"revision": first + 1, "index": 0, "type": "put", "key_base64": "L2FwcC//AA==",
             "value_base64": "gA==", "create_revision": first + 1, "mod_revision": first + 1,
             "version": 1},
            {"revision": first + 1, "index": 1, "type": "put", "key": "/app/a", "value": "",
             "create_revision": first, "mod_revision": first + 1, "version": 2,
             "prev_value": text},
            {"revision": first + 2, "index": 0, "type": "delete", "key_base64": "L2FwcC//AA==",
             "prev_value_base64": "gA=="}])

    def test_unicode_line_separators_do_not_split_a_line(self) -> None:
        text = "a\u2028\u2029\u0085\u2027\u00a8"
        self.member.client.put(("/app/" + text).encode(), text.encode())
        self.feed("--rev", "1")
        self.await_replica()
        self.assertEqual(json.loads(self.read("records").splitlines()[1])["value"], text)
        self.spawn("watch", "kvctl", "watch", "--prefix", "/app/", "--rev", "1", "-w", "json")
        self.await_output("watch", "}\n")
        self.assertIsInstance(json.loads(self.read("watch.out").splitlines()[0]), dict)

    def test_a_revision_larger_than_a_batch_resumes_within_it(self) -> None:
        client = self.member.client
        client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=255, TTL=600))
        client.txn(success=[etcdrpc.RequestOp(request_put=etcdrpc.PutRequest(
            key=b"/app/%d" % i, lease=255)) for i in range(35)])
        client.call("Lease/LeaseRevoke", etcdrpc.LeaseRevokeRequest(ID=255))
        # Every other batch is stored but not acknowledged.
        script = STORE + "; rm once 2>/dev/null && exit 9; touch once"
        for _ in range(6):
            self.fails(self.feed("--rev", "1", script=script), ERROR, "exited with 9")
        self.feed()
        self.await_replica()
        self.assertIn(len(self.records()) - 71, range(6, 61))  # one batch per failure
        self.assertEqual([(each["type"], each["index"]) for each in deduplicate(self.records())],
                         [(kind, i) for kind in ("put", "delete") for i in range(35)]
                         + [("put", 0)])
        self.assertEqual(self.records()[0]["lease"], "00000000000000ff")

    def test_a_revision_of_many_fragments_arrives_whole(self) -> None:
        for i in range(12):
            self.member.client.put(b"/app/%d" % i, b"x" * 2**20, timeout=30)
        self.member.client.delete(b"/app/", b"/app0", timeout=30)
        self.feed("--rev", "14", "--prev-kv")
        self.await_replica()
        self.assertEqual(self.types(), ["delete"] * 12 + ["put"])

    def test_a_slow_command_does_not_make_kvctl_grow(self) -> None:
        self.fill(1)
        feed = self.feed("--rev", "1", script=WAIT + "; cut -c 1-200 >>heads", batch=5000)
        self.await_file("waits")
        for _ in range(100):
            self.member.client.put(b"/app/large", b"x" * 2**20)
        self.write("go")
        eventually("all arrive", lambda: self.read("heads").count("\n") == 101, 60)
        with open("/proc/%d/status" % feed.pid, encoding="ascii") as status:
            peak_kib = int(status.read().partition("VmHWM:")[2].split()[0])
        self.assertLess(peak_kib, 64 * 1024)


class Copies(Case):
    def test_a_killed_copy_resumes_at_its_revision(self) -> None:
        self.fill(95)
        feed = self.feed("--initial", script=STALL)
        self.await_file("waits")
        self.stop(feed)
        self.member.client.delete(b"/app/00050")
        self.fails(self.spawn("feed", "kvctl", "watch", "--prefix", "/app/", *FILE), INPUT,
                   "unfinished copy")
        self.feed("--initial")
        self.await_replica()
        self.assertEqual(self.types(), ["copy_begin"] + ["copy"] * 95
                         + ["copy_end", "delete", "put"])
        self.assertEqual([record["index"] - COPY_INDEX for record in self.records()[:-2]],
                         [*range(20), *range(10, 97)])

    def test_a_repeated_copy_removes_the_keys_that_were_deleted(self) -> None:
        self.fill(45)
        feed = self.feed("--initial")
        self.await_replica()
        self.stop(feed)
        self.member.client.delete(b"/app/00001")
        self.compact()
        self.fails(self.feed(), COMPACTED, "run again with --on-compacted reread to deliver")
        feed = self.feed(*REREAD, script=STALL)
        self.await_file("waits")
        self.stop(feed)
        self.member.client.delete(b"/app/00002")  # in the copy that never ends
        self.compact()
        self.fails(self.feed(), COMPACTED, "unfinished copy was compacted")
        os.remove(self.path("waits"))
        self.feed(*REREAD, script=STALL)
        self.await_file("waits")
        self.member.client.delete(b"/app/00003")
        self.member.client.delete(b"/app/00040")
        self.write("go")
        self.await_replica()
        self.assertEqual([kind for kind in self.types() if kind not in ("copy", "put")],
                         ["copy_begin", "copy_end", "copy_begin", "copy_begin", "copy_end",
                          "delete", "delete"])

    def test_an_initial_copy_without_batches_happens_once(self) -> None:
        self.fill(3)
        for puts in (3, 1):
            watch = self.spawn("watch", "kvctl", "watch", "--prefix", "/app/", *FILE, "--initial")
            revision = self.member.client.put(b"/app/00000", b"new") if puts == 1 else 2
            eventually("it saves", lambda: "revision %d " % revision in self.read("state"))
            self.stop(watch)
            self.assertEqual(self.read("watch.out").count("PUT"), puts)


class Commands(Case):
    def test_a_batch_counts_only_if_it_is_read_and_acknowledged(self) -> None:
        self.fill(5)
        for script, text in (("true", "after reading 0 of"), ("read line", "after reading"),
                             ("cat >/dev/null; exit 2", "exited with 2"),
                             ("cat >/dev/null; kill -9 $$", "exited with 137")):
            self.fails(self.feed("--rev", "1", script=script), ERROR, text)
        watch = ("kvctl", "watch", "--prefix", "/app/", *FILE, "--batch", "9", "--")
        self.fails(self.spawn("feed", *watch, "./absent"), NOT_FOUND, "./absent")
        self.fails(self.spawn("feed", "env", "--ignore-signal=CHLD", *watch, "sh", "-c",
                              "cat; false"), ERROR, "exited with 1")
        self.feed()
        self.await_replica()

    def test_a_command_that_hangs_is_stopped_with_its_subprocesses(self) -> None:
        self.fill(5)
        for script in ("trap '' TERM; cat; sleep 600 & wait", "cat; sleep 600 &",
                       "trap 'exit 0' TERM; cat; sleep 600 & wait"):
            self.fails(self.feed("--rev", "1", "--batch-timeout", "300ms",
                                 script="exec 9>job; flock 9; " + script), ERROR, "--batch-timeout")
            self.expect_exit("flock", self.spawn("flock", "flock", "job", "true"), 0)
        self.feed()
        self.await_replica()

    def test_the_command_of_a_killed_feed_ends_before_the_next_one_starts(self) -> None:
        self.fill(5)
        feed = self.feed("--rev", "1", script="trap '' TERM; touch waits; "
                         "while :; do echo old >>order; sleep 0.02; done")
        self.await_file("waits")
        feed.kill()
        self.feed(script="echo new >>order; sleep 0.1; " + STORE)
        self.await_replica()
        self.assertNotIn("new\nold", self.read("order"))

    def await_group(self) -> int:
        self.await_file("group")
        group = int(self.read("group"))
        os.remove(self.path("group"))
        return group

    def test_an_interrupted_command_acknowledges_nothing(self) -> None:
        self.fill(5)
        watch = ("kvctl", "watch", "--prefix", "/app/", *FILE, "--rev", "1", "--batch", "9", "--",
                 "sh", "-c", POLITE)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
            feed = self.spawn("feed", "env", "--default-signal", *watch)
            os.killpg(self.await_group(), number)
            self.fails(feed, ERROR, "interrupted by signal %d" % number)
        feed = self.spawn("feed", *watch)
        self.await_group()
        os.killpg(feed.pid, signal.SIGTERM)
        self.expect_exit("feed", feed, -signal.SIGTERM)
        for hang_up in (False, True):
            keyboard, terminal = pty.openpty()
            feed = subprocess.Popen(("env", "--default-signal", "setsid", "--ctty", *watch),
                                    env=self.env, cwd=self.cluster.folder, stdin=terminal,
                                    stdout=terminal, stderr=terminal)
            self.addCleanup(self.stop, feed)
            os.close(terminal)
            self.await_group()
            if not hang_up:
                os.write(keyboard, b"\x03")
                self.assertEqual(feed.wait(30), ERROR)
            os.close(keyboard)
            self.assertNotEqual(feed.wait(30), 0)
        self.feed()
        self.await_replica()

    def test_a_signal_that_kvctl_ignores_repeats_the_batch(self) -> None:
        self.fill(5)
        self.spawn("feed", "env", "--ignore-signal=HUP", "kvctl", "watch", "--prefix", "/app/",
                   *FILE, "--rev", "1", "--batch", "9", "--", "env", "--default-signal", "sh", "-c",
                   "if [ -e first ]; then %s; exit; fi; touch first; %s" % (STORE, POLITE))
        os.killpg(self.await_group(), signal.SIGHUP)
        self.await_replica()

    def test_a_daemon_of_the_command_does_not_lock_the_state(self) -> None:
        self.fill(5)
        feed = self.feed("--rev", "1", script="setsid sh -c 'echo $$ >pid; mv pid group; "
                         "exec sleep 120' & until [ -e group ]; do sleep 0.05; done; false")
        self.fails(feed, ERROR, "exited with 1")
        self.addCleanup(os.kill, self.await_group(), signal.SIGKILL)
        self.feed()
        self.await_replica()

    def test_what_does_not_fit_into_a_variable_is_in_a_file(self) -> None:
        key, old, new = b"/app/\0", b"a\0b", b"x" * 110000
        self.member.client.put(key, old)
        revision = self.member.client.put(key, new)
        self.env["KVD_WATCH_VALUE"] = "of an enclosing watch"
        self.spawn("watch", "kvctl", "watch", "--prefix", "/app/", "--prev-kv", "--rev",
                   str(revision), "--", "sh", "-c",
                   'printf %s "${KVD_WATCH_VALUE-unset}" | cat - "$KVD_WATCH_KEY_FILE" '
                   '"$KVD_WATCH_VALUE_FILE" "$KVD_WATCH_PREV_VALUE_FILE" >part; mv part all')
        self.await_file("all")
        self.assertEqual(self.read("all").encode(), b"unset" + key + new + old)
        for text in ("KEY (a variable cannot", "VALUE and ETCD_WATCH_VALUE (too", "PREV_VALUE (a"):
            self.assertIn("runs without KVD_WATCH_" + text, self.read("watch.out"))

    def test_wrong_options_are_explained(self) -> None:
        for options, text in (
                ("--batch 0 --state s -- cat", "greater than 0"),
                ("--batch 1 --state s", "requires a command"),
                ("--batch 1 -- cat", "requires --state or --state-key"),
                ("--batch 1 --state s --state-key k -- cat", "cannot be combined with --state-key"),
                ("--batch 1 --state-key /app/k -- cat", "outside the watched range"),
                ("--batch 1 --state s --progress-notify -- cat", "cannot be combined"),
                ("--state-key k", "require --batch"), ("--initial --rev 3", "cannot be combined")):
            self.fails(self.spawn("feed", "kvctl", "watch", "--prefix", "/app/", *options.split()),
                       ARGUMENTS, text)


class States(Case):
    def test_an_unusable_state_stops_the_feed_before_it_delivers(self) -> None:
        self.fill(5)
        feed = self.feed("--rev", "1")
        self.await_replica()
        self.await_saved()
        self.fails(self.feed(name="second"), INPUT, "in use", "second")
        self.stop(feed)
        self.fill(5)
        good, delivered = self.read("state"), self.records()
        self.fails(self.feed("--filter", "put"), INPUT, "another watch")
        for text in ("", good[:30], good[:45], good[:-4], good.replace("/app/", "/ap"),
                     good.replace("revision 3", "revision 4")):
            self.write("state", text)
            self.fails(self.feed(*REREAD), INPUT, "--state: ")
            self.member.client.put(b"position", text.encode())
            self.fails(self.feed(*REREAD, state=KEY), INPUT, "--state-key: position ")
        self.write("state", good)
        os.mkdir(self.path("state.part"))  # unlike permissions, this also stops root
        self.fails(self.feed(), ERROR, "write state")
        self.fails(self.feed(state=("--state", "absent/state")), ERROR, "absent/state")
        self.assertEqual(self.records(), delivered)

    def test_a_state_file_passes_between_modes_and_versions(self) -> None:
        self.fill(5)
        self.write("state", 'kvctl watch state 1\nprefix "/app/"\nrevision 1 events 2\n')
        self.fails(self.feed(script=STORE + "; [ ! -e first ] && touch first", batch=2), ERROR,
                   "exited with 1")
        self.assertEqual([record["index"] for record in self.records()], [2, 3, 4])
        self.spawn("watch", "kvctl", "watch", "--prefix", "/app/", *FILE)
        self.await_output("watch", "/app/00004")
        self.assertEqual(self.read("watch.out").count("PUT"), 1)

    def test_an_idle_feed_stays_ahead_of_compaction(self) -> None:
        self.fill(1)
        feeds = [self.feed("--rev", "1", state=state, script="cat >" + state[0][2:] + ".seen")
                 for state in (FILE, KEY)]
        self.await_file("state.seen")
        self.await_file("state-key.seen")
        revision = self.compact()
        for read in (lambda: self.read("state"),
                     lambda: self.member.client.get(b"position").value.decode()):
            eventually("it saves", lambda: int(
                read().partition("\nrevision ")[2].split()[0]) >= revision)
        for feed in feeds:
            self.stop(feed)
        self.fill(1)
        self.feed(state=KEY)
        self.await_replica()

    def test_idle_feeds_do_not_answer_each_others_saves(self) -> None:
        client = self.member.client

        def positions() -> list[int]:
            return [int(kv.value.partition(b"\nrevision ")[2].split()[0])
                    for kv in client.prefix(b"/feeds/").kvs]

        def reads() -> int:
            return sum(int(count) for count in re.findall(
                r'grpc_server_handled_total\{.*"Range".*\} (\d+)', self.member.page("/metrics")))

        for name in "ab":
            self.feed(state=("--state-key", "/feeds/" + name), name=name)
        eventually("both start", lambda: len(positions()) == 2)
        compacted = self.compact()
        eventually("both save", lambda: min(positions()) >= compacted)
        client.put(b"other", b"")
        revision, before = client.put(b"other", b""), reads()
        eventually("they check their positions", lambda: reads() >= before + 2 or
                   client.status().header.revision > revision, pause=0.2)
        self.assertEqual(client.status().header.revision, revision)
        compacted = self.compact()
        eventually("both save again", lambda: min(positions()) >= compacted)

    def test_feeds_do_not_deliver_each_others_state_keys(self) -> None:
        for own, other in ("ab", "ba"):
            self.spawn(own, "kvctl", "watch", "--prefix", own, "--state-key", other + "/position",
                       "--initial", "--batch", "1", "--", "sh", "-c", "cat >>%s.seen" % own)
            eventually("the copy ends", lambda: "copy_end" in self.read(own + ".seen"))
        for number in range(3):
            for own in "ab":
                key = "%s/%d" % (own, number)
                self.member.client.put(key.encode(), b"kvctl watch state 1\n" + b"resembles" * 9)
                eventually("it arrives", lambda: key in self.read(own + ".seen"))
        self.assertNotIn("/position", self.read("a.seen") + self.read("b.seen"))

    def test_a_displaced_feed_cannot_move_the_state_key(self) -> None:
        self.fill(25)
        old = self.feed("--rev", "1", script=STALL, state=KEY, name="old")
        self.await_file("waits")
        self.feed(state=KEY)
        self.await_replica()
        self.write("go")
        self.fails(old, ERROR, "another client", "old")

    def test_the_failover_recipe_resumes_on_another_host(self) -> None:
        self.fill(5)
        hosts = []
        for name in ("a", "b"):
            self.write(name + "/store", "#!/bin/sh\ntouch ran; cd ..; %s\n" % STALL)
            os.chmod(self.path(name + "/store"), 0o755)
            hosts.append(self.spawn(name, "sh", "-c", "cd %s; exec %s" % (name, re.sub(
                "^kvctl elect", "kvctl elect --ttl 60s", recipe("Failover")))))
            self.await_file("a/ran")
        eventually("the copy ends", lambda: "copy_end" in self.types())
        self.member.client.delete(b"/app/00001")
        self.await_file("waits")
        self.assertFalse(os.path.exists(self.path("b/ran")))
        os.killpg(hosts[0].pid, signal.SIGKILL)
        leader = min(self.member.client.prefix(b"/locks/app/feed/").kvs,
                     key=lambda kv: int(kv.create_revision))
        self.kvctl("lease", "revoke", "%x" % leader.lease)  # instead of waiting for its expiry
        self.await_file("b/ran")
        self.write("go")
        self.await_replica()
        self.assertEqual([record["type"] for record in self.records()],
                         ["copy_begin"] + ["copy"] * 5 + ["copy_end", "delete", "delete", "put"])
        hosts[1].terminate()
        hosts[1].wait(30)


class QuorumLoss(Case):
    size = 2

    def test_a_feed_waits_for_the_cluster_during_a_copy(self) -> None:
        self.fill(200)  # more than a page
        other = self.cluster.members[1]
        for state in (FILE, KEY):
            feed = self.feed("--initial", script=STALL, state=state, batch=30)
            self.await_file("waits")
            other.kill()
            self.write("go")
            self.await_output("feed", "Waiting for the cluster")
            self.cluster.start(other)
            self.cluster.wait_writable(self.member)
            self.await_replica()
            self.stop(feed)
            for name in ("first", "waits", "go", "records"):
                os.remove(self.path(name))


class LostHistory(Case):
    def check_copy_in_new_timeline(self, known: list[Record]) -> None:
        eventually("a copy follows", lambda: self.records()[-1]["type"] == "copy_end")
        self.await_replica()
        first = self.records()[len(known)]
        self.assertEqual(first["type"], "copy_begin")
        self.assertNotIn(first["timeline"], [record["timeline"] for record in known])

    def check_restore(self, state: tuple[str, ...]) -> None:
        self.fill(5)
        feed = self.feed("--initial", state=state)
        self.await_replica()
        self.save(self.cluster)
        self.member.client.put(b"/app/lost", b"")
        self.await_replica()
        self.restore(self.cluster)
        self.expect_exit("feed", feed, COMPACTED)
        self.expect_exit("feed", self.feed(state=state), COMPACTED)
        known = self.records()
        self.feed(*REREAD, state=state)
        self.check_copy_in_new_timeline(known)
        known = self.records()
        self.restore(self.cluster)  # while it runs
        self.check_copy_in_new_timeline(known)

    def test_a_restore_with_a_state_file(self) -> None:
        self.check_restore(FILE)

    def test_a_restore_with_a_state_key(self) -> None:
        self.check_restore(KEY)

    def test_a_rollback_of_an_unacknowledged_batch(self) -> None:
        self.fill(5)
        self.member.kill()
        shutil.copytree(self.member.data_dir, self.path("snapshot"))
        self.cluster.start_and_wait()
        self.member.client.put(b"/app/lost", b"")
        self.fails(self.feed("--rev", "1", script=STORE + "; false"), ERROR, "exited with 1")
        known = self.records()
        self.assertEqual(field(known[-1], "key"), b"/app/lost")
        self.member.kill()
        shutil.rmtree(self.member.data_dir)
        shutil.move(self.path("snapshot"), self.member.data_dir)
        self.cluster.start_and_wait()
        self.fails(self.feed(), COMPACTED, "history does not include")
        self.feed(*REREAD)
        self.check_copy_in_new_timeline(known)

    def test_another_cluster(self) -> None:
        feed = self.feed("--initial")
        self.await_replica()
        self.stop(feed)
        other = self.start_cluster()
        self.cluster.add_context("other", other)
        for i in range(5):
            other.member.client.put(b"/app/%d" % i, b"")
        self.fails(self.feed("--context", "other"), COMPACTED, "history does not include")

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak: writes 540 MiB")
    def test_a_revision_that_does_not_fit_is_not_delivered_in_part(self) -> None:
        for i in range(540):
            self.member.client.put(b"/app/%d" % i, b"x" * 2**20, timeout=60)
        feed = self.feed("--prev-kv", script="cut -c 1-200 >>heads")
        self.await_file("state")
        self.member.client.delete(b"/app/", b"/app0", timeout=60)
        self.assertEqual(feed.wait(120), ERROR)
        self.assertIn("one revision are too large", self.read("feed.out"))
        self.assertFalse(os.path.exists(self.path("heads")))


if __name__ == "__main__":
    report.main()
