#!/usr/bin/env tests/tools/python
"""The parsers of settings that the Java page shows."""

import pathlib
import re
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, java, report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import WRAPPER, eventually
from tests.harness.process import Running
from tests.lib.settings_case import KEY, login_dir

STAGE = 2
NEEDS = ["servers"]

SECONDS = 180
JACKSON = "com.fasterxml.jackson.core:jackson-%s:2.16.1"  # the version of jetcd's jackson-core
REJECTED = {  # successive reasons differ, because only a change is logged
    "{}": "port is missing",
    '{"port": 9090, "password": hunter2}': "invalid JSON",
    "null": "port is missing",
    '{"port": "hunter2"}': "invalid JSON",
}
PROPERTIES = """import java.io.*; import java.nio.charset.*; import java.util.*;
class Main {
    %s
    public static void main(String[] args) throws IOException {
        System.out.print(parse(System.in.readAllBytes()).getProperty("city"));
    }
}"""


def example(beginning: str) -> str:
    manual = pathlib.Path(ROOT, "docs/java.md").read_text(encoding="utf-8")
    (source,) = re.findall(rf"^```java\n({beginning}.*?)^```", manual, re.M | re.S)
    return str(source)


class Parsers(unittest.TestCase):
    def test_the_program_keeps_its_port_and_logs_no_value(self) -> None:
        java.build()
        cluster = self.enterContext(AppCluster("java-jackson", 1)).start_and_wait()
        pathlib.Path(cluster.folder, "Server.java").write_text(example("import com.fasterxml"))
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
        for document, reason in REJECTED.items():
            logged = program.err.count(reason.encode())
            cluster.kvctl("put", KEY, document)
            eventually(reason, lambda: program.err.count(reason.encode()) > logged, SECONDS)
        cluster.kvctl("put", KEY, '{"port": 9091}')
        program.wait_line("port 9091", SECONDS)
        self.assertEqual(program.lines, ["port 8080", "port 9091"])
        self.assertNotIn(b"hunter2", program.err)

    def test_a_byte_order_mark_does_not_hide_the_first_property(self) -> None:
        source = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "Main.java")
        source.write_text(PROPERTIES % example("static Properties"))
        self.assertEqual(subprocess.check_output(java.command(str(source), "."), timeout=SECONDS,
                                                 input="\ufeffcity=Zürich\r\n", encoding="utf-8"),
                         "Zürich")


if __name__ == "__main__":
    report.main()
