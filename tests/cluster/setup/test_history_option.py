#!/usr/bin/env tests/tools/python
"""Every way in which a member gets max-history-days, and the reports of the history's length."""

import json
import os
import pathlib
import re
import time
import unittest
from typing import Any
from unittest import mock

from tests.compat.managed_versions import VersionedManagedCluster
from tests.compat.versions import released_server
from tests.harness import report, supervised
from tests.harness.cluster import ROOT, SERVER, WORK, eventually
from tests.harness.managed import ManagedCluster, User

STAGE = 2
NEEDS = ["servers", "released-568527fb"]  # 0.8.0, the last without the option

ANNOUNCEMENT = "keeps up to 30 days of history"


def days_in_file(member: User) -> list[str]:
    text = pathlib.Path(member.dir, "kvd.yaml").read_text(encoding="utf-8")
    return re.findall(r'(?m)^max-history-days: "?(\d+)', text)


def status(user: User) -> Any:
    return json.loads(user.kvctl("status", "-w", "json", check=False).stdout)


def differences(user: User) -> str:
    found = json.loads(user.kvctl("doctor", "-w", "json", check=False).stdout)["warnings"]
    return "\n".join(one["text"] for one in found if one["kind"] == "settings-differ")


class Machines(unittest.TestCase):
    def test_init_enables_it_and_joins_replacements_and_survivors_keep_it(self) -> None:
        cluster = self.enterContext(ManagedCluster("history-new"))
        self.assertIn(ANNOUNCEMENT, cluster.init().stderr)
        first, second, third = cluster.start_and_wait().members
        self.assertEqual(differences(first), "")
        third.kill()
        cluster.wait_ready(first, second)
        fourth = cluster.new_member()
        token = eventually("an invitation", lambda: cluster.invite("--replace", third.name))
        cluster.enroll(fourth, token)
        first.kill()
        second.kill()
        self.assertNotIn("24 hours", second.set_up("init", "--from-survivor").stderr)
        self.assertEqual([days_in_file(member) for member in cluster.members], [["30"]] * 4)

    def test_the_report_starts_again_after_a_compaction_and_a_restore(self) -> None:
        cluster = self.enterContext(ManagedCluster("history-report", size=1)).start_and_wait()
        member, user = cluster.members[0], cluster.login("app")
        member.client.put(b"secret", b"old")
        eventually("the history grows", lambda: status(user)["history_seconds"] >= 4, pause=1)
        self.assertGreaterEqual(member.metric("kvd_history_seconds"), 4)
        self.assertRegex(user.kvctl("status", check=False).stdout, r"\nHistory: at least \d+ ")
        snapshot = os.path.join(cluster.folder, "snapshot.db")
        member.kvctl("snapshot", "save", snapshot)

        began = time.monotonic()
        member.kvctl("compaction", str(member.client.put(b"secret", b"new")))
        self.assertLessEqual(status(user)["history_seconds"], time.monotonic() - began)

        member.kill()
        elsewhere = self.enterContext(ManagedCluster("history-elsewhere", size=1))
        for target, days in ((elsewhere, []), (cluster, ["30"])):
            began, restored = time.monotonic(), target.members[0]
            printed = target.restore(snapshot, "--force").stderr
            self.assertLessEqual(status(restored)["history_seconds"], time.monotonic() - began)
            self.assertEqual(days_in_file(restored), days)
            self.assertEqual("set max-history-days: 30" in printed, not days, printed)

    def test_the_release_joins_and_doctor_names_it_until_it_has_the_option(self) -> None:
        cluster = self.enterContext(VersionedManagedCluster("history-mixed", size=1))
        first, old = cluster.start_and_wait().members[0], cluster.new_member()
        old.server = released_server()
        self.assertIn("max-history-days was not copied",
                      cluster.enroll(old, cluster.invite()).stderr)
        cluster.start(old)
        cluster.wait_voter(old)
        self.assertRegex(differences(first), "^m2 would shorten .* 1 day .*newer kvd.*m1 has$")
        first.kvctl("move-leader", old.name)
        self.assertIsNone(status(first)["history_seconds"])

        old.server = SERVER
        config = pathlib.Path(old.config_file)
        original = config.read_text(encoding="utf-8")
        for line, pattern in (("", "^m2 would shorten .* 1 day .*lacks max-history-days: 30,.*$"),
                              ("max-history-days: 90", "^m1 would shorten .* 30 days .*m2 has$"),
                              ("auto-compaction-retention: 0", "^auto-compaction-retention .*$"),
                              ("max-history-days: 30", "^$")):
            old.terminate()
            config.write_text(original + line + "\n", encoding="utf-8")
            cluster.start(old)
            cluster.wait_ready()
            self.assertRegex(differences(first), pattern)


class Containers(unittest.TestCase):
    def deploy(self, name: str, size: int, **variables: str) -> list[supervised.Container]:
        """The first container creates the cluster without waiting for the others."""
        deployment = supervised.Deployment(os.path.join(WORK, "history-" + name), size)
        self.addCleanup(deployment.close)
        for container in deployment.containers:
            container.variables = dict(variables, KVD_AUTO_INIT="true")
        first = deployment.containers[0]
        first.variables["KVD_JOIN_ADDRESSES"] = first.endpoint
        return deployment.containers

    def start(self, *containers: supervised.Container) -> None:
        for container in containers:
            container.start()
            eventually(f"{container} is ready", container.is_ready, 120, pause=0.2)

    def test_every_container_of_a_new_cluster_has_it(self) -> None:
        first, second = self.deploy("containers", 2)
        self.start(first, second)
        self.assertIn(ANNOUNCEMENT, first.log())
        self.assertEqual((days_in_file(first), days_in_file(second)), (["30"], ["30"]))

    def test_a_variable_leaves_no_copy_that_would_outlast_it(self) -> None:
        first, second = self.deploy("variable", 2, KVD_MAX_HISTORY_DAYS="7")
        self.start(first, second)
        self.assertNotIn("30 days", first.log())
        self.assertEqual((days_in_file(first), days_in_file(second)), ([], []))

    def test_an_upgrade_enables_it_neither_on_old_nor_on_new_volumes(self) -> None:
        first, second = self.deploy("upgrade", 2)
        with mock.patch.object(supervised, "SERVER", released_server()):
            self.start(first)
        self.assertEqual(first.stop(), 0)
        self.start(first, second)
        first.kvd("init")
        self.assertEqual((days_in_file(first), days_in_file(second)), ([], []))

    def test_no_deployment_file_sets_it_for_existing_clusters(self) -> None:
        for path in pathlib.Path(ROOT, "deploy").glob("*/**/*"):
            if path.is_file():
                self.assertNotRegex(path.read_bytes(), rb"(?im)^[^#\n]*max.history.days", path)


if __name__ == "__main__":
    report.main()
