#!/usr/bin/env tests/tools/python
"""The recipes of docs/feed.md against real Kafka and InfluxDB servers on loopback, through an
outage of each. InfluxDB and kcat are Debian's, and Kafka comes from Maven Central."""

import json
import os
import subprocess
import unittest
import urllib.parse
import urllib.request
from typing import Any

from tests.harness import cli_relay, ports, report
from tests.harness.client import op_put
from tests.harness.cluster import ROOT, WRAPPER, eventually
from tests.harness.feed import deduplicate, recipe, replica

STAGE = 2
NEEDS = ["servers"]

SECONDS = 240
KAFKA = """
node.id=1
process.roles=broker,controller
listeners=PLAINTEXT://127.0.0.1:{0},CONTROLLER://127.0.0.1:{1}
advertised.listeners=PLAINTEXT://127.0.0.1:{0}
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:{1}
log.dirs=kafka-data
"""
INFLUXDB = """
reporting-enabled = false
reporting-disabled = true
bind-address = "127.0.0.1:{1}"
meta = {{dir = "influx/meta"}}
data = {{dir = "influx/data", wal-dir = "influx/wal"}}
monitor = {{store-enabled = false}}
http = {{bind-address = "127.0.0.1:{0}"}}
"""


def unpack(*arguments: str) -> str:
    return subprocess.check_output([os.path.join(ROOT, "tests/tools/unpacked"), *arguments],
                                   text=True, timeout=600).strip()


@unittest.skipUnless(os.environ.get("LONG"), "for make interop: fetches Kafka and InfluxDB")
class Recipes(cli_relay.Case):
    def setUp(self) -> None:
        super().setUp()
        programs = os.path.dirname(unpack("kcat", "kcat", "jq"))
        self.env["PATH"] += os.pathsep + programs
        self.env["LD_LIBRARY_PATH"] = "%s/../lib/%s-linux-gnu" % (programs, os.uname().machine)
        self.env["no_proxy"] = "127.0.0.1"
        self.ports = ports.take(), ports.take()
        self.address = "127.0.0.1:%d" % self.ports[0]

    def run_program(self, *command: str) -> str:
        return subprocess.check_output(command, env=self.env, cwd=self.cluster.folder, text=True,
                                       timeout=SECONDS)

    def feed(self, heading: str, address: str) -> subprocess.Popen[bytes]:
        self.assertIn(address, recipe(heading))
        return self.spawn("feed", "sh", "-c", recipe(heading).replace(address, self.address))

    def put_many(self, value: bytes) -> None:
        for start in range(0, 6000, 100):
            self.member.client.txn(success=[op_put(b"/app/%d" % i, value)
                                            for i in range(start, start + 100)])

    def test_kafka(self) -> None:
        jars = os.path.join(ROOT, "build", "kafka")
        self.run_program("mvn", "-q", "-B", "-f", ROOT + "/tests/interop/kafka/pom.xml",
                         "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies",
                         "-DoutputDirectory=" + jars)
        java = (*WRAPPER, "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", jars + "/*")
        self.write("kafka.conf", KAFKA.format(*self.ports))
        self.run_program(*java, "kafka.tools.StorageTool", "format", "-c", "kafka.conf", "-t",
                         "a3ZkLWZlZWQtdGVzdC0wMQ")

        def start() -> subprocess.Popen[bytes]:
            server = self.spawn("kafka", *java, "kafka.Kafka", "kafka.conf")
            eventually("the topic has a leader", lambda: "leader 1" in self.run_program(
                "kcat", "-L", "-q", "-b", self.address, "-t", "kvd", "-X", "log_level=0",
                "-X", "allow.auto.create.topics=true"), SECONDS, 1)
            return server

        def records() -> list[dict[str, Any]]:
            return [json.loads(line) for line in self.run_program(
                "kcat", "-C", "-e", "-q", "-b", self.address, "-t", "kvd").split("\n")[:-1]]

        client = self.member.client
        self.put_many(b"old")
        server = start()
        feed = self.feed("Kafka", "kafka:9092")
        eventually("the copy arrives", lambda: records()[-1]["type"] == "copy_end", SECONDS, 1)
        self.stop(server)
        self.put_many(b"new\nline")
        self.assertEqual(feed.wait(SECONDS), 1)
        client.delete(b"/app/7")
        client.put(b"/app/\xff", b"\0\xff" * 100000)
        start()
        self.feed("Kafka", "kafka:9092")
        eventually("all arrive", lambda: "key_base64" in records()[-1], SECONDS, 1)
        self.assertEqual(len(deduplicate(records())), 6002 + 6002)
        self.assertEqual(replica(records()),
                         {kv.key: kv.value for kv in client.prefix(b"/app/").kvs})

    def query(self, text: str) -> list[list[Any]]:
        body = urllib.parse.urlencode({"db": "kvd", "q": text}).encode()
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open("http://%s/query" % self.address, body, 60) as reply:
            result = json.load(reply)["results"][0]
        assert "error" not in result, result
        return list(result["series"][0]["values"]) if "series" in result else []

    def test_influxdb(self) -> None:
        self.write("influx.conf", INFLUXDB.format(*self.ports))
        command = (*WRAPPER, unpack("influxdb", "influxd"), "-config", "influx.conf")

        def start() -> subprocess.Popen[bytes]:
            server = self.spawn("influxd", *command)
            eventually("it answers", lambda: not self.query("CREATE DATABASE kvd"), SECONDS)
            return server

        def points() -> set[tuple[Any, ...]]:
            return {tuple(row[1:]) for row in self.query(
                'SELECT "key", "type", "revision", "value" FROM kvd')}

        client = self.member.client
        self.put_many(b"1.5")
        copied = client.status().header.revision
        expected: set[tuple[Any, ...]] = {("/app/%d" % i, "copy", copied, 1.5) for i in range(6000)}
        server = start()
        feed = self.feed("InfluxDB", "influxdb:8086")
        eventually("the copy arrives", lambda: points() == expected, SECONDS, 1)
        self.stop(server)
        for value, number in [(b"%d" % i, i) for i in range(200)] + [
                (b"-2e30", -2e30), (b"text", None), (b"nan", None), (b"1e999", None),
                (b"", None), (b"\xff", None), (b"[1]", None), (b"1 2", None)]:
            expected.add(("/app/0", "put", client.put(b"/app/0", value), number))
        for key, tag in ((b"/app/a b,c=\\\n", "/app/a%20b%2Cc%3D%5C%0A"),
                         (b"/app/\xff", "L2FwcC//")):
            revision = client.put(key, b"7")
            client.delete(key)
            expected |= {(tag, "put", revision, 7), (tag, "delete", revision + 1, None)}
        self.assertEqual(feed.wait(SECONDS), 1)
        start()
        self.feed("InfluxDB", "influxdb:8086")
        eventually("all arrive", lambda: len(points()) >= len(expected), SECONDS, 1)
        self.assertEqual(points(), expected)


if __name__ == "__main__":
    report.main()
