#!/usr/bin/env tests/tools/python
"""kvctl lock --detach and unlock, and the recipes for a pipeline and a counter."""

import json
import os
import pathlib
import re
import subprocess
import textwrap
import time

from tests.harness import ROOT, cli_script, report
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

LOCK = "kvctl lock /app/l --detach --ttl 1h"
HOLD = b"kvctl-detached"


class Case(cli_script.Case):
    def assert_nothing_is_held(self):
        self.assertEqual(self.kvctl("lease", "list"), "found 0 leases\n")


class Rules(Case):
    @needs_managed
    def test_the_lock_outlives_kvctl_and_another_user_unlocks_it(self):
        self.kvctl("lease", "ownership", "on")
        self.act_as("alice", "readwrite /app/ --prefix")
        held = json.loads(self.exits(0, LOCK + " --owner ci -w json"))
        fence = held["fence"]
        self.kvctl("lease", "keep-alive", "--once", held["lease_hex"])
        self.kvctl("put", "/app/k", "1", "--fence", fence)
        self.exits(121, LOCK, "ci (detached)")
        self.assertEqual(self.run_script(LOCK + " --quiet").stderr, "")
        self.act_as("reader", "read /app/ --prefix")
        self.exits(1, LOCK, "permission denied")
        self.exits(1, f"kvctl unlock {fence}", "permission denied")
        self.act_as("bob", "readwrite /app/ --prefix")
        self.assertEqual(self.exits(0, f"kvctl unlock {fence}"),
                         "released " + fence.replace(":", ", token "))
        newer = self.exits(0, LOCK)
        self.exits(7, f"kvctl unlock {fence}")
        self.env["KVCTL_CONTEXTS_FILE"] = self.cluster.contexts_file
        self.kvctl("user", "delete", "bob")
        self.exits(7, f"kvctl unlock {newer}")
        self.exits(121, LOCK)

    def test_invalid_uses_and_failures_leave_no_lease(self):
        for words in ("-- true", "true", "--shared", "--slots 2", "--grace 1s", "--once-per 1m"):
            self.exits(128, f"{LOCK} {words}", "cannot be combined")
        self.exits(128, "kvctl lock /app/l --detach", "--ttl")
        self.exits(128, "kvctl unlock /app/l", "NAME:TOKEN")
        self.exits(4, "kvctl lock /app/l -- sh -c 'kvctl unlock $KVD_FENCE'", "not detached")
        self.exits(121, f"kvctl lock /app/l -- {LOCK} --wait 100ms")
        self.exits(1, LOCK + " >/dev/full", "stdout")
        reader, writer = os.pipe()
        os.close(reader)
        with open(writer, "wb") as broken:
            self.assertEqual(subprocess.call(LOCK.split(), env=self.env, stdout=broken,
                                             stderr=subprocess.DEVNULL, timeout=60), 1)
        self.assert_nothing_is_held()

    def test_a_waiter_gets_the_lock_after_its_expiry(self):
        old = self.exits(0, LOCK.replace("1h", "2s"))
        new = self.exits(0, LOCK + " --wait 1m")
        self.exits(7, f"kvctl unlock {old}")
        self.exits(0, f"kvctl unlock {new}")
        self.assert_nothing_is_held()


@manual("the relay reads the requests")
class Faults(Case):
    def start_lock(self, *more):
        return self.start("lock", *LOCK.split()[1:], *more)

    def test_a_waiter_does_not_queue_and_a_signal_revokes_its_lease(self):
        fence = self.exits(0, LOCK)
        sent = []
        self.relay.on_request = sent.append
        waiter = self.start_lock("--wait", "10m")
        eventually("it tries again", lambda: sum(HOLD in data for data in sent) > 1)
        self.assertEqual(len(self.pairs("/app/l/")), 1)
        waiter.terminate()
        self.expect_exit("lock", waiter, 143)
        self.kvctl("unlock", fence)
        self.assert_nothing_is_held()

    def test_the_wait_does_not_count_against_the_ttl(self):
        def remaining(lease):
            return int(re.search(r"remaining\((\d+)s", self.kvctl("lease", "timetolive", lease))[1])

        fence = self.exits(0, LOCK)
        known = {"leases", "found", "2", *self.kvctl("lease", "list").split()}
        waiter = self.start_lock("--wait", "10m")
        lease, = eventually("it waits", lambda: set(self.kvctl("lease", "list").split()) - known)
        eventually("its lease has aged", lambda: remaining(lease) < 3595, pause=0.5)
        released = time.monotonic()
        self.kvctl("unlock", fence)
        self.expect_exit("lock", waiter, 0)
        left = remaining(lease)  # rounded down
        self.assertGreaterEqual(left + 1, 3600 - (time.monotonic() - released))

    def test_lost_replies_are_retried(self):
        self.relay.last_request = HOLD
        process = self.start_lock()
        eventually("it is granted", lambda: self.pairs("/app/l/"))
        self.relay.reset()
        self.expect_exit("lock", process, 0)
        self.relay.last_request = HOLD
        process = self.start("unlock", "unlock", self.read("lock.out").strip())
        eventually("it is released", lambda: not self.pairs("/app/l/"))
        self.relay.reset()
        self.expect_exit("unlock", process, 0)

    def test_an_outage_after_the_grant_names_the_lease(self):
        self.relay.last_request = HOLD
        process = self.start_lock("--fixed-endpoints", "--command-timeout", "5s")
        eventually("it is granted", lambda: self.pairs("/app/l/"))
        self.relay.reset(refuses=True)
        self.expect_exit("lock", process, 5)
        self.exits(0, re.search(r"kvctl lease revoke \w+", self.read("lock.out"))[0])
        self.assert_nothing_is_held()


@needs_managed
class Recipes(Case):
    def recipe(self, heading):
        self.act_as("ci", "readwrite /app/ --prefix", "readwrite /locks/app/ --prefix")
        page = pathlib.Path(ROOT, "docs", "recipes.md").read_text(encoding="utf-8")
        section = page.split(f"\n## {heading}\n")[1]
        blocks = list(map(textwrap.dedent, re.findall(r"(?m)(?:^    .*\n)+", section)))
        self.write("recipe", blocks[0])
        return blocks

    def test_the_pipeline_publishes_only_under_its_lock_and_always_unlocks(self):
        self.recipe("Hold a lock across the steps of a pipeline")
        lose = "kvctl del --prefix /locks/app/deploy/"
        for step, code in (("exit 9", 9), ("kill $PPID", 1), (lose, 7), (lose + "; exit 9", 9),
                           ("true", 0)):
            self.write("conf/port", "80")
            self.write("migrate", "#!/bin/sh\n" + step)
            self.exits(code, "chmod +x migrate; sh recipe")
            self.assertEqual(self.pairs("/locks/app/deploy/"), {})
            self.assertEqual("current" in self.pairs("/app/prod/"), code == 0)

    def test_the_pipeline_of_an_older_commit_publishes_nothing(self):
        script, check = self.recipe("Hold a lock across the steps of a pipeline")[:2]
        self.write("recipe", script.replace("./migrate", check))
        self.write("conf/port", "80")
        commit = "git -c user.name=ci -c user.email=ci commit -q --allow-empty -m change"
        self.exits(0, f"git init -qb main; git remote add origin .; {commit}; {commit}")
        for revision, code in (("main~", 1), ("main", 0)):
            self.exits(code, f"git checkout -q {revision}; sh recipe")
            self.assertEqual(self.pairs("/locks/app/deploy/"), {})
            self.assertEqual("current" in self.pairs("/app/prod/"), code == 0)

    def test_the_counter_gives_each_caller_its_own_number(self):
        self.recipe("Count with unique numbers")
        numbers = self.exits(0, "for i in $(seq 12); do sh recipe & done; wait").split()
        self.assertEqual(sorted(map(int, numbers)), list(range(1, 13)))
        self.compact()
        self.assertEqual(self.exits(0, "sh recipe"), "13")
        self.assertEqual(self.exits(1, "sed s/app/denied/ recipe | sh"), "")


if __name__ == "__main__":
    report.main()
