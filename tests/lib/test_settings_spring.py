#!/usr/bin/env tests/tools/python
"""Java's typed settings in the bean of the Spring Boot example."""

import unittest
import urllib.request

from tests.harness import java, ports, report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import WRAPPER, environment, eventually
from tests.harness.process import Running
from tests.harness.spring_boot import build_spring_boot
from tests.lib.settings_case import KEY, login_dir

STAGE = 3
NEEDS = ["servers"]

SECONDS = 180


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
        cluster.kvctl("put", KEY, '{"greeting": hunter2}')
        program.wait_line("invalid JSON", SECONDS)
        self.assertNotIn(b"hunter2", program.out + program.err)
        self.assertEqual(greeting(), b"hello")
        cluster.kvctl("put", KEY, '{"greeting": "bonjour"}')
        eventually("the new greeting", lambda: greeting() == b"bonjour", SECONDS)


if __name__ == "__main__":
    report.main()
