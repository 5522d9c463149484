#!/usr/bin/env tests/tools/python
"""Runs the table in incidents.py on one cluster that follows the guide.

For each row, /readyz, kvctl endpoint health, kvctl doctor and the alerts must report exactly what
the row states, and nothing after the remedy. Then the off-site copy of a random moment is restored
and compared with the application's writes.

LONG=1 runs all rows, and INCIDENTS=NAME,... those with these functions. RELEASED is the tree of the
last release with a lower cluster version, which the upgrade needs. SEED repeats the random choices.
The test needs root.
"""

import contextlib
import os
import random
import re
import time
import unittest

import yaml

from tests.harness import names, prometheus, report, timing
from tests.harness.cluster import WORK, is_kvd
from tests.harness.guided import RULES, GuidedCluster, Signals, shortened, words
from tests.harness.incidents import ALL, INCIDENTS, Incident, bucket_denies, upgrade
from tests.harness.managed_runbook import section
from tests.harness.offsite_ledger import OffsiteLedger

STAGE = 2
NEEDS = ["servers", "released-93147cc2"]  # the last release whose upgrade needs finalization

RELEASED = os.environ.get("RELEASED")
LAG_SECONDS = 30

# A loaded test machine causes these, and so do writes that waited during an incident. The alerts
# must be silent after a remedy; doctor remembers its findings for longer.
SLOW_ALERTS = {"KvdCallsSlow", "KvdDiskSlow", "KvdDiskStalls", "KvdLeaderChangesOften"}
SLOW_FINDINGS = {"disk-slow", "stalls", "writes-slow"}

# Whatever fires these for a moment would fire them with the real durations too.
IMMEDIATE_ALERTS = {rule["alert"] for group in yaml.safe_load(RULES)["groups"]
                    for rule in group["rules"] if "for" not in rule}


def without(listed: str, ignored: set[str]) -> str:
    return words(name for name in listed.split() if name.partition(":")[0] not in ignored)


def cells(incident: Incident) -> list[str]:
    def members(listed: str) -> str:
        return "all" if listed == ALL else ", ".join(listed.split())

    def quoted(listed: str, suffix: str = "") -> list[str]:
        return ["`%s`%s" % (name, suffix) for name in sorted(listed.split())]

    during = incident.during
    return [cell or "none" for cell in (
        incident.title, members(during.unready), members(during.unhealthy),
        ", ".join(quoted(during.problems) + quoted(during.warnings, " (warning)")),
        ", ".join(quoted(during.alerts)))]


class Table(unittest.TestCase):
    maxDiff = None

    def test_the_manual_has_the_same_rows(self):
        text = section("monitoring.md", "Incidents")
        rows = [row.split(" | ")[:-1] for row in re.findall(r"(?m)^\| (.*) \|$", text)[2:]]
        silent = [[title] + ["none"] * 4 for title in re.findall(r"(?m)^- (.*)\.$", text)]
        self.assertCountEqual(rows + silent, map(cells, INCIDENTS))

    def test_every_duration_of_the_alerts_is_shortened(self):
        for group in yaml.safe_load(shortened(RULES))["groups"]:
            for rule in group["rules"]:
                self.assertNotRegex(rule["expr"] + " " + rule.get("for", ""), r"\b\d+[mhdw]\b")


def chosen() -> list[Incident]:
    if os.environ.get("INCIDENTS"):
        by_name = {one.steps.__name__: one for one in INCIDENTS}
        return [by_name[name] for name in os.environ["INCIDENTS"].split(",")]
    return [one for one in INCIDENTS if (one.short or os.environ.get("LONG"))
            and (RELEASED or one.steps is not upgrade)]


@unittest.skipUnless(is_kvd() and os.geteuid() == 0 and names.is_isolated(),
                     "needs kvd, root and namespaces")
class Incidents(unittest.TestCase):
    def setUp(self):
        assert names.INSIDE in os.environ, "run this file as a program"
        logs = os.path.join(WORK, "incidents")
        os.makedirs(logs, exist_ok=True)
        seed = int(os.environ.get("SEED") or random.randrange(1 << 32))
        print("SEED=%d" % seed, flush=True)
        self.chooser = random.Random(seed)
        self.cluster = self.enterContext(contextlib.closing(GuidedCluster(logs)))
        self.cluster.create(RELEASED if chosen()[0].steps is upgrade else None)
        self.ledger = self.enterContext(contextlib.closing(OffsiteLedger(self.cluster)))

    def expect(self, expected: Signals, ignored_alerts: set[str]) -> None:
        def alerts_match() -> bool:
            found = without(words(self.cluster.alerts()), ignored_alerts)
            assert found == expected.alerts, found
            return True

        def all_match() -> bool:
            found, texts = self.cluster.signals()
            found = found._replace(problems=without(found.problems, SLOW_FINDINGS),
                                   warnings=without(found.warnings, SLOW_FINDINGS),
                                   alerts=without(found.alerts, ignored_alerts))
            assert found == expected, "%s: %s" % (found, texts)
            return True

        expected = Signals(*(words(field.split()) for field in expected))
        self.cluster.wait_evaluated()
        self.cluster.wait("the alerts are [%s]" % expected.alerts, alerts_match)  # costs least
        self.cluster.wait(str(expected), all_match)

    def run_row(self, incident: Incident) -> None:
        cluster, began = self.cluster, time.time()
        n_uploads = len(cluster.bucket.uploads)
        cluster.lead(cluster.m1)
        steps = incident.steps(cluster, self.ledger)
        next(steps)
        with self.subTest(incident.title):
            self.expect(incident.during, SLOW_ALERTS)
        next(steps, None)
        self.ledger.wait_write()
        self.expect(incident.after, set())
        with self.subTest(incident.title):
            self.assertLessEqual(
                cluster.fired_since(began) & IMMEDIATE_ALERTS - SLOW_ALERTS,
                set(incident.during.alerts.split() + incident.passing.split()))
        lag = 0.0
        if cluster.copies_off_site:
            with self.subTest(incident.title):
                lag = self.ledger.restore_at_random(n_uploads, self.chooser)
                if incident.steps is not bucket_denies:
                    timing.limit("copying a write off-site", lag, LAG_SECONDS)
        print("  %s: %d s; the copy lagged %d s" % (incident.title, time.time() - began, lag),
              flush=True)

    def test_each_is_reported_and_ends_with_its_remedy(self):
        self.expect(Signals(), set())
        for incident in chosen():
            if incident.steps is not upgrade and not self.cluster.copies_off_site:
                self.cluster.copies_off_site = True
                self.cluster.equip(*self.cluster.members)
            self.run_row(incident)
        with self.ledger.paused():
            self.ledger.compare(self.cluster.admin, self.ledger.acknowledged[-1].revision)
        self.ledger.check_objects()
        self.assertEqual([member.unit.crash for member in self.cluster.members], [None] * 3)


if __name__ == "__main__":
    prometheus.program()  # the namespace has no network to fetch it from
    names.run_isolated()
    report.main()
