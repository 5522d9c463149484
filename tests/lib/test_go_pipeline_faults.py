#!/usr/bin/env tests/tools/python
"""Writes on the Go package's stream through kills, recoveries and a change of versions."""

import os

from tests.compat.versions import released_server
from tests.harness import report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import SERVER
from tests.harness.relay import RelayedAppCluster
from tests.lib import drivers
from tests.lib.pipeline_case import THREADS, WRITERS, PipelineCase

STAGE = 3
NEEDS = ["servers", "released-13980373"]  # 0.9.0, the last without the stream

KILLS = 200 if os.environ.get("LONG") else 50


def setUpModule():
    drivers.build_go("pipeline_load")


class Faults(PipelineCase):
    def test_no_write_is_applied_twice(self):
        self.start("kills")
        self.write_through_faults(["kill"] * KILLS)

    def test_the_stream_is_used_after_a_compaction_and_while_its_member_is_isolated(self) -> None:
        self.start("isolation", 3, THREADS, RelayedAppCluster)
        driver = self.connect(self.cluster.app.contexts_file)
        driver("lock", "/locks/a")
        driver("start", "/app/", count=WRITERS, size=100, pauseMs=20)
        member = self.await_streaming(driver)
        self.cluster.kvctl("compaction", str(member.client.status().header.revision), "--physical")
        member = self.await_streaming(driver)

        member.isolate()
        driver("progress", count=10 * WRITERS)
        self.assertIsNot(self.await_streaming(driver), member)
        member.relay.cut = False
        self.cluster.wait_ready()
        self.assert_written_once(driver)
        self.assertEqual(self.streamed(driver, "fenced-put", "/app/fenced"), {"ok": 20})

    def test_the_stream_is_used_after_a_restore(self) -> None:
        self.start("restore", 3, THREADS)
        driver = self.connect(self.cluster.app.contexts_file)
        self.assertEqual(self.streamed(driver, "put", "/app/key", size=1), {"ok": 20})
        backup = self.cluster.folder + "/backup.db"
        self.cluster.kvctl("snapshot", "save", backup)
        self.assertEqual(self.streamed(driver, "put", "/app/key", size=2), {"ok": 20})

        self.cluster.restore(backup, "--force")
        self.assertEqual(self.streamed(driver, "get", "/app/key"), {"1 bytes": 20})
        driver("start", "/app/", count=WRITERS, size=100)
        self.await_streaming(driver)
        self.assert_written_once(driver)

    def install(self, server, driver):
        for member in self.cluster.members:
            self.assertEqual(member.terminate(), 0)
            driver("progress", count=200)
            member.server = server
            self.cluster.start(member)
            self.cluster.wait_ready()

    def test_writes_go_on_through_an_upgrade_and_a_downgrade(self):
        self.cluster = self.enterContext(AppCluster("pipeline-upgrade"))
        for member in self.cluster.members:
            member.server = released_server()
        self.cluster.start_and_wait()
        driver = self.connect(self.cluster.app.contexts_file)
        driver("start", "/app/", count=WRITERS, size=100)
        self.assertFalse(driver("progress", count=1000)["streamed"])
        self.install(SERVER, driver)
        self.await_streaming(driver)
        self.install(released_server(), driver)
        self.assertFalse(driver("progress", count=1000)["streamed"])
        self.assert_written_once(driver)


if __name__ == "__main__":
    report.main()
