#!/usr/bin/env tests/tools/python
"""The output that containers-reference.md shows, from kvd supervise without an engine.

A `text` block is the output of the `sh` block before it. tests/engines runs the procedures on
Docker and Kubernetes; here the test itself stops and starts the containers.
"""

import os
import pathlib
import re
import shlex
import shutil
import subprocess
import time
import unittest

from tests.harness import fetch, manual, report
from tests.harness.cluster import ROOT, SERVER, WORK, eventually, is_kvd
from tests.harness.managed_runbook import missing_lines, section
from tests.harness.runbook import substitute
from tests.harness.secure import KVCTL
from tests.harness.supervised import COMMAND_SECONDS, Deployment

STAGE = 2
NEEDS = ["servers"]

PAGE = "containers-reference.md"
SETTINGS = "Change settings with Compose or Helm"


def until(what, condition):
    return eventually(what, condition, COMMAND_SECONDS, 0.3)


def examples(heading):
    """Pairs of commands and their documented output."""
    found = re.findall(r"(?ms)^```(\w+)\n(.*?)^```$", section(PAGE, heading))
    return [(commands, output) for (_, commands), (language, output) in zip(found, found[1:])
            if language == "text"]


def shell(script, environment, exit_code=0):
    result = subprocess.run(["bash", "-eo", "pipefail", "-c", script], cwd=ROOT, env=environment,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                            stderr=subprocess.STDOUT, timeout=COMMAND_SECONDS, check=False)
    assert result.returncode == exit_code, result.stdout
    return result.stdout


@unittest.skipUnless(shutil.which("helm") or shutil.which("micromamba"), "needs helm or micromamba")
class Chart(unittest.TestCase):
    def test_an_option_becomes_a_variable(self):
        path = os.environ["PATH"]
        if not shutil.which("helm"):
            path += ":" + fetch.conda("kubernetes-helm", "4.2.0")
        (commands, documented), = examples(SETTINGS)
        self.assertEqual(shell(commands, {"PATH": path, "KUBECONFIG": os.devnull}), documented)


@unittest.skipUnless(is_kvd(), "etcd has no supervisor")
class Containers(unittest.TestCase):
    def setUp(self):
        self.deployment = Deployment(os.path.join(WORK, "manual-containers"))
        self.addCleanup(self.deployment.close)
        self.containers = self.deployment.containers
        self.status_addresses = ["%s:%d" % (one.host, self.deployment.port + 2)
                                 for one in self.containers]
        folder = self.deployment.folder
        for name in ("bin", "tmp", "kvd-keys"):
            (folder / name).mkdir()
        for name, program in (("kvd", SERVER), ("kvctl", KVCTL)):
            (folder / "bin" / name).symlink_to(os.path.abspath(program))
        for container in self.containers:
            container.variables.update(PATH="%s/bin:%s" % (folder, os.environ["PATH"]), TZ="UTC",
                                       TMPDIR=str(folder / "tmp"), no_proxy="*")
        self.real = {"/backups": str(self.deployment.backups), "/tmp": str(folder / "tmp"),
                     "~": str(folder), "127.0.0.1:2381": self.status_addresses[0]}
        self.n_compared = 0

    def must(self, commands):
        cases = "".join('%s) env %s "${@:2}";;' % (one.name, shlex.join(
            "%s=%s" % pair for pair in one.environment.items() - os.environ.items()))
            for one in self.containers)
        functions = 'into() { case $1 in %s esac; }\non() { into "$@" </dev/null; }\n' % cases
        return shell(functions + substitute(commands, self.real), self.containers[0].environment)

    def compare(self, documented, printed):
        printed = printed.replace(str(self.deployment.folder), "")
        print(printed, end="", flush=True)
        self.assertEqual(missing_lines(documented, printed), [], printed)
        self.n_compared += 1

    def perform(self, *steps):
        for commands, documented in steps:
            self.compare(documented, self.must(commands))

    def wait_ready(self):
        until("all are ready", lambda: all(one.is_ready() for one in self.containers))

    def put_and_archive(self, value):
        printed = self.must("on kvd-0 kvctl put /app/key %s -w json" % value)
        revision = re.search(r'"revision":(\d+)', printed)[1]
        until("the backups have revision " + revision, lambda: re.search(
            r" to .* %s\n" % revision, self.must("on kvd-0 kvctl snapshot list /backups")))

    def assert_good(self):
        self.wait_ready()
        self.assertEqual(self.must("on kvd-2 kvctl get /app/key --print-value-only"), "good\n")

    def create(self):
        self.deployment.start()
        until("kvd-0 waits", lambda: self.containers[0].waits_for("all volumes are empty"))
        self.perform(*examples("Read the log of a container or pod that is not ready"))
        self.assertIn('"event":"container-waits"', self.containers[0].log())
        self.perform(*examples("Automatic creation"))
        self.wait_ready()
        self.perform(*examples("Check the health of a cluster in containers"),
                     *examples("After a container was compromised"))
        self.put_and_archive("good")
        self.perform(*examples("Test a restore in a container"))

    def restore(self):
        target = int(time.time()) + 1
        until("the target has passed", lambda: time.time() > target + 1)
        self.real["2026-12-18 14:05"] = time.strftime("%F %T", time.gmtime(target))
        self.put_and_archive("bad")
        restore, join = examples("Restore an earlier time")
        self.containers[2].stop()
        until("two are ready", lambda: all(one.is_ready() for one in self.containers[:2]))
        self.compare(manual.block(PAGE, "The upgrade check", "text"), shell(
            "bash deploy/helm/files/check SERVICE 0 " + " ".join(self.status_addresses),
            {"PATH": os.environ["PATH"], "SERVICE": "exists"}, exit_code=1))
        self.containers[1].stop()
        self.perform(restore)
        self.deployment.start()
        until("they wait", lambda: all(one.waits_for("kvd join") for one in self.containers[1:]))
        self.perform(join)
        self.assert_good()

    def rotate(self):
        self.must("".join(re.findall(r"(?s)```sh\n(.*?)```",
                                     section("containers.md", "Connect an application"))))
        ca_file = self.deployment.folder / "kvd-keys/app/ca.crt"
        before = ca_file.read_bytes()
        self.perform(*examples("Rotate the CA"))
        self.assertNotEqual(ca_file.read_bytes(), before)
        self.assert_good()

    def test_every_output_is_printed(self):
        self.create()
        self.restore()
        self.rotate()
        for container in self.containers[:2]:
            container.erase()
        self.deployment.start()
        self.perform(*examples("A survivor that is behind"))
        text = pathlib.Path(ROOT, "docs", PAGE).read_text("utf-8")
        self.assertEqual(self.n_compared + len(examples(SETTINGS)), text.count("```text"))


if __name__ == "__main__":
    report.main()
