#!/usr/bin/env tests/tools/python
"""Checks the models with Spin: each holds in every state, and breaks without each condition."""

import os
import re
import subprocess
import tempfile
import unittest

from tests.harness import report

STAGE = 2
NEEDS = []

MODEL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "early_commit.pml")
CUTOVER = os.path.join(os.path.dirname(MODEL), "cutover.pml")

COMMITS = {"TERMS": 4, "READS": 0}  # figure 8 of the Raft paper takes four terms
READS = {"TERMS": 3, "READS": 1}
SHORT = {"TERMS": 1, "READS": 0}

# The size of the model, and the promises of which one must break.
REMOVALS = {
    "LEADER_SYNCED": (SHORT, "durable"),
    "FOLLOWER_SYNCED": (SHORT, "durable"),
    "CURRENT_ENTRY": (dict(COMMITS, ENTRIES=1), "complete agreed durable"),
    "CURRENT_OFFER": (dict(COMMITS, ENTRIES=1), "complete agreed durable"),
    "FOREIGN_OFFER": (SHORT, "durable"),
    "FEW_VOTERS": (dict(SHORT, MEMBERS=5, VOTERS=5), "durable"),
    "VOTING_FOLLOWER": (dict(SHORT, MEMBERS=4), "durable"),
    "ROUND_AT_OFFER": (dict(READS, TERMS=1), "linearizable"),
    "ANSWER_AT_OFFER": (dict(READS, TERMS=1), "linearizable"),
    "EVERY_HOLDER": (dict(READS, TERMS=1), "linearizable"),
    "REACH_IS_SYNCED": (dict(READS, TERMS=1), "linearizable"),
    "READ_STARTS_OVER": (dict(READS, TERMS=2), "reachable"),
}

# A part of each assertion, as the verifier prints it.
PROMISES = {"durable": r"\(2\*count\)>", "agreed": r"j>n_applied|j>node\[",
            "complete": r"j<=node\[",
            "linearizable": r">=(read\.must_see|n_applied)", "reachable": r"read\.index<=node\["}


def run(command, folder, variables=None):
    done = subprocess.run(command, cwd=folder, env=variables, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout


def build_verifier(model, settings, optimization, folder):
    run(["spin", "-a", *("-D%s=%s" % pair for pair in settings.items()), model], folder)
    run(["cc", optimization, "-w", "-DSAFETY", "-DNOREDUCE", "-o", "pan", "pan.c"], folder)


def verify(settings):
    """The report of a search that ends at the first violation."""
    optimization = "-O0" if "WITHOUT" in settings else "-O1"
    with tempfile.TemporaryDirectory() as folder:
        build_verifier(MODEL, settings, optimization, folder)
        return run(["./pan", "-E", "-n", "-m200000", "-w24"], folder)


class Model(unittest.TestCase):
    def assert_holds(self, settings):
        output = verify(settings)
        self.assertRegex(output, r"errors: 0\b")
        self.assertNotRegex(output, "Search not completed|depth too small|out of memory")
        states = int(re.search(r"(\d+) states, stored", output)[1])
        print("%d states" % states)
        self.assertGreater(states, 100000)

    def test_early_commits_are_safe(self):
        self.assert_holds(COMMITS)

    def test_reads_are_linearizable(self):
        self.assert_holds(READS)

    def test_each_condition_is_needed(self):
        with open(MODEL, encoding="ascii") as file:
            conditions = re.findall(r"^#define (\w+) +\d+ +/\* .* \*/$", file.read().partition(
                "The conditions.")[2].partition("#ifndef WITHOUT")[0], re.MULTILINE)
        self.assertEqual(conditions, list(REMOVALS))
        for condition, (settings, promises) in REMOVALS.items():
            with self.subTest(condition):
                self.assertRegex(
                    verify(dict(settings, WITHOUT=condition)), "assertion violated .*(%s)"
                    % "|".join(PROMISES[promise] for promise in promises.split()))


class Cutover(unittest.TestCase):
    OLD = "OLD_MIRROR OLD_COMMAND "
    # The switches, and the promise that must break.
    REMOVALS = {
        "PARKING": ("", "LEASED"),
        "RETURN_KEYS": ("", "EXCLUSIVE"),
        "FENCE_FIRST": ("", "EXCLUSIVE"),
        "REVOKE_IN_CLAIM": ("", "EXCLUSIVE"),
        "ADVANCE_AGAIN": ("", "EXCLUSIVE"),
        "GUARD_OPENING": ("", "EXCLUSIVE"),
        "GUARD_DELETION": ("", "OPEN"),
        "CLAIM_AGAIN": ("", "RESTORED"),
        "SPARE_WAITS": ("", "TRUTHFUL"),
        "CLAIM_LEASE": ("", "LEASED"),
        "EXPIRY_ORDER": ("", "EXCLUSIVE"),
        "RESET_OWN_TTL": ("", "TRUTHFUL"),
        "RECHECK_STAGE": ("", "OPEN"),
        "STANDBY_AT_NONE": (OLD + "PLANNED STEADY_MIRROR STEADY_COMMAND", "OPEN"),
        "KEEP_RECORD": (OLD + "FAILOVER STEADY_MIRROR STEADY_LEASE", "LEASED"),
        "RECHECK_LOCKS": ("PLANNED MIRROR_STOPS NO_LOCKS", "EXCLUSIVE"),
    }

    @classmethod
    def setUpClass(cls):
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        build_verifier(CUTOVER, {}, "-O1", cls.folder)
        with open(CUTOVER, encoding="ascii") as file:
            cls.text = file.read()

    def search(self, switches, **settings):
        numbers = dict(re.findall(r"^#define (\w+) +(\d+)", self.text, re.MULTILINE))
        variables = dict.fromkeys(switches.split(), "1")
        variables.update((name, numbers[value]) for name, value in settings.items())
        for name in variables:
            self.assertIn("SETTING(%s)" % name, self.text)
        return run(["./pan", "-E", "-n", "-m200000", "-w21"], self.folder, variables)

    def assert_holds(self, switches, **settings):
        output = self.search(switches, **settings)
        self.assertRegex(output, r"errors: 0\b")
        self.assertNotRegex(output, "Search not completed|depth too small|out of memory")
        return int(re.search(r"(\d+) states, stored", output)[1])

    def assert_breaks(self, switches, promise, **settings):
        self.assertIn("assertion violated", self.search(switches, ONLY=promise, **settings))

    def test_every_promise_holds(self):
        self.assertGreater(self.assert_holds(""), 50000)

    def test_each_condition_is_needed(self):
        conditions = re.findall(r"^#define (\w+) +\d+ +/\*", self.text, re.MULTILINE)
        self.assertEqual(conditions, list(self.REMOVALS))
        for condition, (switches, promise) in self.REMOVALS.items():
            with self.subTest(condition):
                if switches:
                    self.assert_holds(switches, ONLY=promise)
                self.assert_breaks(switches, promise, WITHOUT=condition)

    def test_only_no_locks_keeps_one_holder_if_the_mirror_stops_for_good(self):
        switches = "PLANNED MIRROR_STOPS STEADY_MIRROR STEADY_COMMAND STEADY_LEASE"
        self.assert_breaks(switches, "EXCLUSIVE")
        self.assert_holds(switches + " NO_LOCKS", ONLY="EXCLUSIVE")

    def test_the_faults_of_0_7_0_are_found(self):
        for switches, promise in (("FAILOVER STEADY_MIRROR", "LEASED"),
                                  ("FAILOVER STEADY_LEASE", "RESTORED"),
                                  ("PLANNED STEADY_MIRROR STEADY_LEASE", "EXCLUSIVE")):
            with self.subTest(promise):
                self.assert_breaks(self.OLD + "STEADY_COMMAND " + switches, promise)

    def test_no_key_becomes_permanent_even_beyond_the_limits(self):
        self.assert_holds("OLD_COMMAND FAILOVER NO_REQUEST_IDS OVERTAKEN", ONLY="LEASED")

    def test_an_old_mirror_repairs_an_abandoned_batch_from_the_source(self):
        for promise in "LEASED", "FINISHED":
            self.assert_holds("OLD_SUCCESSOR PLANNED STEADY_LEASE", ONLY=promise)

    def test_a_delayed_revocation_can_free_a_lock_as_documented(self):
        self.assert_breaks("NO_REQUEST_IDS", "EXCLUSIVE")
        self.assert_breaks("OVERTAKEN", "EXCLUSIVE")


if __name__ == "__main__":
    report.main()
