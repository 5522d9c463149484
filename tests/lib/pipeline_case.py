"""Fixtures for the tests of the Go package's stream, with the driver pipeline_load.go."""

import contextlib
import json
import random
import unittest

from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import eventually
from tests.lib import drivers

THREADS = {"--io-threads": "2", "--io-inline=false": None}
WRITERS = 24


class PipelineCase(unittest.TestCase):
    def start(self, name, size=3, options=None, kind=AppCluster):
        self.cluster = self.enterContext(kind("pipeline-" + name, size, options))
        self.cluster.start_and_wait()
        return self.cluster.members[0]

    def connect(self, contexts_file):
        command = ["env", "KVCTL_CONTEXTS_FILE=" + contexts_file,
                   drivers.build_go("pipeline_load")]
        return self.enterContext(contextlib.closing(drivers.Driver(command, [])))

    def connect_to(self, url, name="contexts", **settings):
        path = "%s/%s.json" % (self.cluster.folder, name)
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"current": "test", "contexts": {"test": dict(settings, endpoints=url)}},
                      file)
        return self.connect(path)

    def open_stream(self, driver, key="/app/key"):
        eventually("calls use the stream", lambda: driver("get", key, count=20)["unary"] == 0, 60)

    def streamed(self, driver, op, key, count=20, **fields):
        """Returns the outcomes of concurrent calls. A greeting makes three unary ones."""
        self.open_stream(driver)
        result = driver(op, key, count=count, **fields)
        self.assertLessEqual(result["unary"], 6, result)
        return result["outcomes"]

    def await_streaming(self, driver):
        """Returns the member that the writers use. A failure of theirs ends the test."""
        for _ in range(200):
            progress = driver("progress", count=200)
            if progress["streamed"]:
                return next(member for member in self.cluster.members
                            if member.client.status().header.member_id == progress["member"])
        self.fail("the writers do not use the stream")

    def assert_written_once(self, driver):
        written = driver("finish")
        self.assertGreaterEqual(len(written), WRITERS)
        for key, count in written.items():
            stored, = self.cluster.leader().client.range(key.encode()).kvs
            self.assertEqual((stored.version, int(stored.value)), (count, count), key)

    def write_through_faults(self, faults):
        """Each fault hits the member in use, and the writers must go on while it lasts.
        Compactions keep the database small, because a member verifies all of it at each start."""
        driver = self.connect(self.cluster.app.contexts_file)
        driver("start", "/app/", count=WRITERS, size=100)
        for number, fault in enumerate(faults, 1):
            member = self.await_streaming(driver)
            if number % 10 == 0:
                self.cluster.kvctl("compaction", str(member.client.status().header.revision))
            driver("progress", count=random.randrange(1, 50))
            getattr(member, fault)()
            driver("progress", count=10 * WRITERS)
            if fault == "pause":
                member.resume()
            else:
                self.cluster.start(member)
            self.cluster.wait_ready()
        self.assert_written_once(driver)
