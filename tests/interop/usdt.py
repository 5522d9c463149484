#!/usr/bin/env tests/tools/python
"""Fires the USDT probes of an installed and stripped kvd: each of them under gdb, and those of
examples/bpftrace under bpftrace. Needs root and both tools: make interop."""

import os
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from typing import Callable, List, Tuple

from etcd3 import etcdrpc

from tests.harness import report
from tests.harness.cluster import ROOT, Cluster, eventually

GDB_PROBES = {
    "request_start": r'"start %s\n", $_probe_arg1',
    "request_stage": r'"stage %s %s\n", $_probe_arg1, $_probe_arg2',
    "request_done": r'"done %s %d\n", $_probe_arg1, $_probe_arg2',
    "leader_change": r'"leader %lx\n", $_probe_arg0',
    "lease_expire": r'"lease %lx\n", $_probe_arg0',
}


@unittest.skipUnless(os.geteuid() == 0, "attaching to kvd needs root")
class Probes(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.check_call(["make", "-s", "install", "DESTDIR=" + self.folder], cwd=ROOT)
        server = os.path.join(self.folder, "usr/local/bin/kvd")
        subprocess.check_call(["strip", server])
        self.cluster = self.enterContext(Cluster("usdt", server=server)).start_and_wait()
        self.member = self.cluster.followers()[0]
        self.pid = str(self.member.process.pid)

    def attach(self, command: List[str]) -> Tuple[subprocess.Popen, Callable[[], str]]:
        output = self.enterContext(tempfile.NamedTemporaryFile("r"))
        with open(output.name, "ab") as file:
            tool = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        self.addCleanup(tool.wait)
        self.addCleanup(tool.kill)

        def text() -> str:
            output.seek(0)
            return output.read()

        self.addCleanup(lambda: print(text()[-1000:]))
        return tool, text

    def provoke(self, text: Callable[[], str]) -> int:
        """Causes a write, a lease expiry and a leader change. Returns the new leader's ID."""
        client = self.member.client
        eventually("a put fires", lambda: client.put(b"k", b"v") and "log_sync" in text(), 120)
        client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=0xabc, TTL=1))
        eventually("the expiry fires", lambda: "lease abc" in text())
        self.cluster.leader().kill()
        return self.cluster.leader().client.status().header.member_id

    @unittest.skipUnless(shutil.which("gdb"), "gdb is not installed")
    def test_gdb_stops_at_each_probe(self) -> None:
        script = os.path.join(self.folder, "probes.gdb")
        with open(script, "w", encoding="ascii") as file:
            for name, arguments in GDB_PROBES.items():
                file.write(f"break -probe-stap kvd:{name}\ncommands\nsilent\n"
                           f"printf {arguments}\ncontinue\nend\n")
            file.write("continue\n")
        _, text = self.attach(["gdb", "-nx", "-batch", "-iex", "set debuginfod enabled off",
                               "-p", self.pid, "-x", script])
        leader = self.provoke(text)
        eventually("the leader change fires", lambda: "leader %x\n" % leader in text())
        for line in ("start Put", "stage Put forward", "stage Put apply", "done Put 0"):
            self.assertIn(line + "\n", text())

    @unittest.skipUnless(shutil.which("bpftrace"), "bpftrace is not installed")
    def test_the_bpftrace_examples(self) -> None:
        examples = os.path.join(ROOT, "examples", "bpftrace")
        command = ["bpftrace", "-B", "none", "-p", self.pid]
        stages, histograms = self.attach([*command, examples + "/stages.bt"])
        eventually("it attaches", lambda: "Attaching" in histograms(), 120)
        _, text = self.attach([*command, examples + "/events.bt", "0"])
        leader = self.provoke(text)
        eventually("the leader change fires", lambda: "leader %x replaces" % leader in text())
        stages.send_signal(signal.SIGINT)
        stages.wait(60)
        self.assertLessEqual({"admission", "forward", "log_sync", "quorum", "apply", "send"},
                             set(re.findall(r"@us\[Put, (\w+)\]", histograms())))


if __name__ == "__main__":
    report.main()
