#!/usr/bin/env tests/tools/python
"""Java's typed settings as the manual shows them: with Jackson, and in a Spring Boot bean."""

import pathlib
import re
import unittest
import urllib.request

from tests.harness import ROOT, java, ports, report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import WRAPPER, environment, eventually
from tests.harness.process import Running
from tests.harness.spring_boot import build_spring_boot
from tests.lib.settings_case import KEY, login_dir

STAGE = 3
NEEDS = ["servers"]

SECONDS = 180
JACKSON = "com.fasterxml.jackson.core:jackson-%s:2.16.1"  # the version of jetcd's jackson-core


class Jackson(unittest.TestCase):
    def test_the_manuals_settings_work_with_jackson(self) -> None:
        java.build()
        cluster = self.enterContext(AppCluster("java-jackson", 1)).start_and_wait()
        manual = pathlib.Path(ROOT, "docs/java.md").read_text(encoding="utf-8")
        source = re.search(r"^```java\n(import com.fasterxml.*?)^```", manual, re.M | re.S)[1]
        pathlib.Path(cluster.folder, "Server.java").write_text(source)
        jars = java.BUILT / "jackson"
        for name in "databind", "annotations":
            if not list(jars.glob(f"*{name}*")):
                java.maven(cluster.folder, "-Dartifact=" + JACKSON % name,
                           f"-DoutputDirectory={jars}",
                           "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy")
        cluster.kvctl("put", KEY, '{"port": 8080}')
        program = self.enterContext(Running([
            *WRAPPER, "env", "-C", cluster.folder,
            *java.command("Server.java", f"{java.CLASS_PATH}:{jars}/*"),
            str(login_dir(cluster.app))]))
        program.wait_line("port 8080", SECONDS)
        cluster.kvctl("put", KEY, '{"port": "high"}')
        program.wait_error("keeping the last valid settings", SECONDS)
        cluster.kvctl("put", KEY, '{"port": 9090}')
        program.wait_line("port 9090", SECONDS)
        self.assertEqual(program.lines, ["port 8080", "port 9090"])


class SpringBean(unittest.TestCase):
    def test_requests_see_the_last_valid_greeting(self) -> None:
        jar, port = build_spring_boot("spring-settings"), ports.take()
        cluster = self.enterContext(AppCluster("settings-spring", 1)).start_and_wait()
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def greeting() -> bytes:
            with opener.open(f"http://127.0.0.1:{port}/settings", timeout=SECONDS) as response:
                return bytes(response.read())

        cluster.kvctl("put", KEY, '{"greeting": "hello"}')
        program = self.enterContext(Running(
            [*WRAPPER, "env", "-C", cluster.folder, "java", *java.OPTIONS, "-jar", jar,
             f"--server.port={port}", "--spring.profiles.active=settings"],
            dict(environment(), KVCTL_CONTEXT=str(login_dir(cluster.app)), CONFIG_DIR="conf")))
        program.wait_line("Started Application", SECONDS)
        self.assertEqual(greeting(), b"hello")
        cluster.kvctl("put", KEY, "{}")
        program.wait_line("keeping the last valid settings", SECONDS)
        self.assertEqual(greeting(), b"hello")
        cluster.kvctl("put", KEY, '{"greeting": "bonjour"}')
        eventually("the new greeting", lambda: greeting() == b"bonjour", SECONDS)


if __name__ == "__main__":
    report.main()
