#!/usr/bin/env tests/tools/python
"""Writes on the Go package's stream through many kills, and through a change of versions."""

import os

from tests.compat.versions import released_server
from tests.harness import report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import SERVER
from tests.lib import drivers
from tests.lib.pipeline_case import WRITERS, PipelineCase

STAGE = 3
NEEDS = ["servers", "released-last"]

KILLS = 200 if os.environ.get("LONG") else 50


def setUpModule():
    drivers.build_go("pipeline_load")


class Faults(PipelineCase):
    def test_no_write_is_applied_twice(self):
        self.start("kills")
        self.write_through_faults(["kill"] * KILLS)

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
