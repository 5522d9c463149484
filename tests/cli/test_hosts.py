#!/usr/bin/env tests/tools/python
"""Hosts that follow releases: kvctl reload with real programs, and how kvctl release status and
--wait evaluate their reports.

Environment: KVCTL and SERVER as in harness/cli.py; SERVER must be kvd. The last line is "N passed,
N failed".
"""

import json
import os
import shutil
import signal
import stat
import time

from tests.harness import cli as kvctl, timing
from tests.harness.cli import CONDITION, INPUT, OK, run
from tests.harness.cli_hosts import CHECK, HOST, HostCase
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

# For tests in which the program must get to its exit or its output within the settle period.
SETTLE = ("--settle", "1s")


class Hosts(HostCase):
    def test_one_host_refuses(self):
        self.release("v1", "port=8080\n")
        for name in ("web-1", "web-2"):
            self.host(name)
        refuses = self.host("web-3", "--check", CHECK)
        for name in self.hosts:
            self.runs(name, "v1")
        result = self.release("v2", "port=9090\n", "--wait", "20s")
        self.assertEqual((result.returncode, result.stderr.decode()),
                         (HOST, "Error: web-3 refused v2: 9090 is taken here\n"))
        for name in ("web-1", "web-2"):
            self.runs(name, "v2")
        self.assertEqual(self.status(HOST), "v2  2 hosts  current\nv1  1 host\n"
                         "web-3  refused v2: 9090 is taken here (runs v1)\n")
        self.assertEqual(refuses.wait_error("Refused v2, keeping"),
                         "Refused v2, keeping v1: 9090 is taken here")
        self.assertEqual(self.read("web-3/server.conf"), "port=8080\n")
        result = self.out("release", "rollback", self.prefix, "--wait", "20s")
        self.assertIn("\nv1 runs on 3 of 3 hosts\n", result)
        self.assertEqual(refuses.lines, ["listens on 8080"], "it was started once in all")

    def test_a_failing_program_is_rolled_back(self):
        self.release("v1", "port=8080\n")
        host = self.host("web-1", *SETTLE)
        host.wait_line("listens on 8080")
        self.runs("web-1", "v1")
        result = self.release("v2", "port=9090; exit 3\n", "--wait", "20s")
        self.assertEqual((result.returncode, result.stderr.decode()),
                         (HOST, "Error: web-1 rolled back from v2 to v1: sh ended with 3\n"))
        self.assertIn("web-1  failed with v2: sh ended with 3 (runs v1)\n", self.status(HOST))
        self.assertEqual(self.read("web-1/server.conf"), "port=8080\n")
        eventually("it runs again", lambda: host.lines == ["listens on 8080"] * 2)
        self.assertIn("v3 runs on 1 of 1 hosts",
                      self.release("v3", "port=9091\n", "--wait", "20s").stdout.decode())
        host.wait_line("listens on 9091")
        self.assertEqual(host.lines[2:], ["listens on 9091"])

    def test_the_first_failure_holds_back_waiting_hosts(self):
        self.release("v1", "port=8080\n")
        for name in ("web-1", "web-2"):
            self.host(name, "--at-most", "1", *SETTLE)
            self.runs(name, "v1")
        result = self.release("v2", "port=9090; exit 3\n", "--wait", "20s").stderr.decode()
        bad, good = sorted(self.hosts, key=lambda name: name not in result)
        self.assertEqual(result, "Error: %s rolled back from v2 to v1: sh ended with 3\n" % bad)
        self.reports(good, state="waits")
        lines = {bad: "failed with v2: sh ended with 3",
                 good: "is holding back v2: it failed on %s: sh ended with 3" % bad}
        self.assertEqual(self.status(HOST), "v2  0 hosts  current\nv1  2 hosts\n" + "".join(
            "%s  %s (runs v1)\n" % (name, lines[name]) for name in sorted(lines)))
        self.assertEqual(self.hosts[good].lines, ["listens on 8080"], "it has never seen v2")
        self.assertIn("\nv3 runs on 2 of 2 hosts\n",
                      self.release("v3", "port=9091\n", "--wait", "20s").stdout.decode())

    def test_at_most_limits_concurrent_hosts(self):
        self.release("v1", "port=1\n")
        moment = "echo $(cat $KVD_RELOAD_DIR/server.conf) $(date +%s%N); exec sleep 100"
        for name in ("web-1", "web-2", "web-3"):
            self.host(name, "--at-most", "1", *SETTLE, program=moment)
            self.runs(name, "v1")
        self.assertIn("v2 runs on 3 of 3 hosts",
                      self.release("v2", "port=2\n", "--wait", "20s").stdout.decode())
        began = sorted(int(host.lines[1].split()[1]) for host in self.hosts.values())
        for before, after in zip(began, began[1:]):
            self.assertGreater(after - before, 0.3e9, "one settles before the next begins")

    def test_a_newer_release_interrupts_the_wait(self):
        self.release("v1", "port=1\n")
        self.host("web-1", "--at-most", "1").wait_line("listens on 1")
        self.runs("web-1", "v1")
        lock = self.start("lock", "--slots", "1", self.prefix + ".hosts/.turns", "--",
                          "sh", "-c", "echo held; cat")
        turns = (self.prefix + ".hosts/.turns/").encode()

        def queue():
            return {kv.create_revision for kv in self.client.prefix(turns).kvs}

        lock.wait_line("held")
        for number in (2, 3):
            before = queue()
            self.release("v%d" % number, "port=%d\n" % number)
            eventually("the host queues for v%d" % number, lambda: queue() - before)
        self.assertEqual(self.hosts["web-1"].lines, ["listens on 1"])
        lock.process.stdin.close()
        self.runs("web-1", "v3")
        self.hosts["web-1"].wait_line("listens on 3")
        self.assertEqual(self.hosts["web-1"].lines, ["listens on 1", "listens on 3"])

    def test_a_release_is_deleted_while_it_runs(self):
        self.release("v1", "port=8080\n")
        first = self.host("web-1")
        self.runs("web-1", "v1")
        self.out("del", "--prefix", self.prefix + "/releases/v1/")
        late = self.host("web-2")
        self.assertEqual(late.wait(), CONDITION)
        self.assertEqual(late.errors[-1],
                         "Error: there are no keys under %s/releases/v1/" % self.prefix)
        revision = self.out("log", "--prefix", self.prefix + "/", "--limit", "1").split()[0]
        self.assertIn("1 key restored",
                      self.out("undo", revision, "--prefix", self.prefix + "/"))
        self.host("web-2")
        self.runs("web-2", "v1")
        self.assertEqual(self.status(), "v1  2 hosts  current\n")
        self.assertEqual(first.lines, ["listens on 8080"])
        self.assertEqual(self.read("web-1/server.conf"), "port=8080\n")

    def test_canaries_come_first(self):
        self.release("v1", "port=1\n")
        self.host("web-1", "--label", "eu", "--label", "canary")
        self.host("web-2")
        self.runs("web-1", "v1")
        self.runs("web-2", "v1")
        result = self.release("v2", "port=2\n", "--to", "canary", "--wait", "20s")
        self.assertIn("\nv2 runs on 1 of 1 hosts\n", result.stdout.decode())
        self.assertEqual(self.status(), "v1  1 host  current\nv2  1 host  @canary\n")
        result = run(["release", "switch", self.prefix, "v2", "--to", "nobody", "--wait", "200ms"])
        self.assertEqual(result.returncode, HOST, "a label that no host has")
        nobody = "--to %s matches none of the 2 reporting hosts"
        self.assertTrue(result.stderr.decode().startswith(nobody % "nobody" + "\n"), result.stderr)
        result = run(["release", "switch", self.prefix, "v2", "--to", "canray"])
        self.assertEqual((result.returncode, result.stderr.decode()),
                         (OK, nobody % "canray" + "; did you mean canary?\n"))
        result = self.release("v3", "port=3\n", "--to", "us")
        self.assertIn(nobody % "us", result.stderr.decode())
        self.assertEqual(run(["release", "switch", self.prefix, "v2", "--to", "web-1"]).stderr, b"")
        shown = json.loads(self.out("release", "status", self.prefix, "-w", "json"))
        self.assertEqual([(host["name"], host["release"], host["state"])
                          for host in shown["hosts"]],
                         [("web-1", "v2", "runs"), ("web-2", "v1", "runs")])

    def test_a_refusal_outlasts_the_previous_settle_period(self):
        self.release("v1", "port=1\n")
        self.host("web-1", "--check", CHECK, "--settle", "600ms")
        self.runs("web-1", "v1")
        self.release("v2", "port=2\n")
        self.hosts["web-1"].wait_line("listens on 2")
        self.release("v3", "port=9090\n")
        self.reports("web-1", release="v2", trying=None, wanted="v3", state="refused")

    def test_variables_come_from_the_release(self):
        self.write("conf/env/LEVEL", "info\n")
        self.release("v1", "port=1\n")
        host = self.host("web-1", "--env", "env", program="echo is $LEVEL; exec sleep 100")
        host.wait_line("is info")
        self.runs("web-1", "v1")
        self.write("conf/env/NO-NAME", "x")
        result = self.release("v2", "port=1\n", "--wait", "20s")
        self.assertIn("web-1 refused v2: env/NO-NAME: a variable name consists of letters",
                      result.stderr.decode())
        self.assertEqual(host.lines, ["is info"])

    def test_executable_and_private_modes_are_kept(self):
        for name, mode in (("run", 0o755), ("secret", 0o600), ("plain", 0o644)):
            self.write("conf/" + name, "x")
            os.chmod(self.path("conf/" + name), mode)
        self.release("v1", "port=1\n")
        self.host("web-1").wait_line("listens on 1")
        modes = [stat.S_IMODE(os.stat(self.path("web-1/" + name)).st_mode)
                 for name in ("run", "secret", "plain")]
        self.assertEqual(modes, [0o755, 0o600, 0o644])

    def test_reports_outlast_their_hosts(self):
        self.release("v1", "port=1\n")
        for name in ("web-1", "web-2"):
            self.host(name)
            self.runs(name, "v1")
        self.hosts["web-1"].signal(signal.SIGTERM)
        self.hosts["web-1"].wait()
        self.hosts["web-2"].signal(signal.SIGKILL)
        self.hosts["web-2"].process.wait()
        self.assertEqual([self.report(name)["state"] for name in self.hosts], ["stopped", "runs"])
        key = (self.prefix + ".hosts/web-2").encode()
        before = self.client.get(key)
        self.host("web-2")
        eventually("it reports again", lambda: self.client.get(key).version > before.version)
        self.runs("web-2", "v1")
        self.assertEqual(self.client.get(key).lease, before.lease)

    def test_a_report_counts_as_contact(self):
        def heard():
            result = json.loads(run(["release", "status", self.prefix, "-w", "json"]).stdout)
            return result["hosts"][0]["heard_s_ago"]

        self.release("v1", "port=1\n")
        self.host("web-1")
        self.runs("web-1", "v1")
        eventually("some time has passed", lambda: heard() >= 3, pause=0.5)
        released = time.monotonic()
        self.release("v2", "port=2\n")
        self.runs("web-1", "v2")
        # Whole seconds are reported. Without a renewal it would be 3 more than have passed.
        self.assertLess(heard(), 2 + time.monotonic() - released)

    def test_a_settling_release_is_reported(self):
        self.release("v1", "port=1\n")
        host = self.host("web-1", "--settle", "2s")
        self.runs("web-1", "v1")
        self.start("import", *self.stage("v2", "port=2\n"))
        report = self.reports("web-1", trying="v2")
        host.signal(signal.SIGSTOP)  # so that the report stays, however long kvctl takes
        try:
            self.assertIn("web-1  is trying v2 (ran v1)\n", self.status())
        finally:
            host.signal(signal.SIGCONT)
        self.assertEqual(report["wanted"], "v1", "so older versions wait for it, too")
        self.runs("web-1", "v2")
        self.assertEqual(self.status(), "v2  1 host  current\n")

    def test_duplicate_host_names_are_reported(self):
        self.release("v1", "port=1\n")
        hosts = [self.host("web-1"), self.host("web-2", "--name", "web-1")]
        for host in hosts:
            host.wait_line("listens on 1")
        self.runs("web-1", "v1")
        for number in (2, 3):
            self.release("v%d" % number, "port=%d\n" % number)
            for host in hosts:
                host.wait_line("listens on %d" % number)
            self.runs("web-1", "v%d" % number)
        eventually("a host notices", lambda: any(b"Another process" in host.err for host in hosts))
        for name in self.hosts:
            self.stop_host(name)
        result = [line for host in hosts for line in host.errors if "Another process" in line]
        self.assertEqual(set(result), {
            "Another process also reports as web-1 in %s.hosts/web-1: give each a unique name "
            "(--name)." % self.prefix})
        self.assertLessEqual(len(result), 2, "each reports it once")

    def test_files_are_read_once(self):
        def sent():
            return kvctl.server.member.metric("etcd_network_client_grpc_sent_bytes_total")

        def reads(megabytes, what):
            now = sent()
            self.assertAlmostEqual((now - self.sent) / 1e6, megabytes, delta=0.3, msg=what)
            self.sent = now
        for i in range(4):
            self.write("conf/%d" % i, "%d" % i * 1000000)
        self.release("v1", "port=1\n")
        self.sent = sent()
        self.host("web-1")
        self.runs("web-1", "v1")
        reads(4, "the first release")
        self.release("v2", "port=2\n", "--to", "none")
        reads(0, "what is only stored")
        self.out("release", "switch", self.prefix, "v2")
        self.runs("web-1", "v2")
        self.hosts["web-1"].signal(signal.SIGTERM)
        self.hosts["web-1"].wait()
        self.sent = sent()
        self.host("web-1")
        self.runs("web-1", "v2")
        reads(0, "what is there from an earlier run")

    def test_layers_are_merged_into_one_directory(self):
        base, top = self.prefix, self.prefix + "-eu"
        self.write("base/log.conf", "log=warn\n")
        self.write("base/server.conf", "port=1\n")
        self.write("eu/log.conf", "log=debug\n")
        for folder, prefix in (("base", base), ("eu", top)):
            self.out("import", self.path(folder), "--prefix", prefix, "--release-id", "v1")
        host = self.host("web-1", "--prefix", top, "--prefix", self.prefix + "-none", *SETTLE)
        host.wait_line("listens on 1")
        self.assertEqual((self.read("web-1/log.conf"), self.read("web-1/server.conf")),
                         ("log=debug\n", "port=1\n"))
        result = self.release("v2", "port=2\n", "--wait", "20s")
        self.assertIn("\nv2 runs on 1 of 1 hosts\n", result.stdout.decode())
        self.assertEqual(self.read("web-1/log.conf"), "log=debug\n")
        self.write("eu/server.conf", "port=3; exit 3\n")
        result = run(["import", self.path("eu"), "--prefix", top, "--release-id", "v2",
                      "--wait", "20s"])
        name = "web-1%s-none" % self.prefix
        self.assertEqual(result.stderr.decode(),
                         "Error: %s rolled back from v2 to v1: sh ended with 3\n" % name)
        self.assertEqual(self.status(), "v2  1 host  current\n", "it is not to blame")
        self.assertEqual(host.wait_error("v2 failed, rolled back"),
                         "v2 failed, rolled back to v1: sh ended with 3")

    def test_all_layers_are_read_at_one_revision(self):
        top = self.prefix + "-top"

        def put(i):
            self.out("txn", stdin="\nput %s/a %d\nput %s/b %d\n\n\n" % (self.prefix, i, top, i))
        put(0)
        self.host("web-1", "--prefix", top, "--signal", "CONT", "--check", (
            "cd $KVD_RELOAD_DIR; echo $(cat a) $(cat b) >>" + self.path("seen")),
                  program="exec sleep 100")

        def seen():
            return self.read("seen").splitlines() if os.path.exists(self.path("seen")) else []
        eventually("it began", lambda: seen() == ["0 0"])
        for i in range(1, 20):
            put(i)
        eventually("it saw the last ones", lambda: "19 19" in seen())
        self.assertEqual([line for line in seen() if len(set(line.split())) != 1], [])

    def test_a_start_without_the_cluster(self):
        self.release("v1", "port=1\n")
        self.host("web-1")
        self.runs("web-1", "v1")
        self.hosts["web-1"].signal(signal.SIGTERM)
        self.hosts["web-1"].wait()
        kvctl.server.member.pause()
        try:
            began = time.monotonic()
            self.host("web-1").wait_line("listens on 1")
            timing.limit("starting from the local copy", time.monotonic() - began, 3)
        finally:
            kvctl.server.member.resume()
        self.runs("web-1", "v1")

    def test_a_backup_for_a_start_without_the_cluster(self):
        self.release("v1", "port=1\n")
        keeps = ("--backup", self.path("backup"))
        self.host("web-1", *keeps, *SETTLE)
        self.runs("web-1", "v1")
        self.release("v2", "port=2; exit 3\n", "--wait", "20s")
        self.assertEqual(self.read("backup/server.conf"), "port=1\n", "only what is good")
        self.assertIn("/releases/v1/, revision", self.read(".backup.kvctl"))
        self.out("release", "rollback", self.prefix, "--wait", "20s")
        self.stop_host("web-1")
        shutil.rmtree(self.path("web-1"))
        kvctl.server.member.pause()
        try:
            host = self.host("web-1", *keeps)
            host.wait_line("listens on 1")
            host.wait_error("Starting with")
            self.assertRegex(host.errors[0], "^Starting with the files in .*/backup, [0-9]+s old: ")
        finally:
            kvctl.server.member.resume()
        self.runs("web-1", "v1")
        self.assertEqual(host.lines, ["listens on 1"], "it is the same one")

    def test_templates_and_secrets(self):
        key = self.prefix + ".db/host"
        self.write("conf/up.conf.kvt", "db={{%s}}\n" % key)
        self.write("conf/pass.rot", "frperg\n")
        self.release("v1", "port=1\n")
        self.out("put", key, "one")
        args = ("--render", "--pipe", ".rot=tr a-z n-za-m", "--backup", self.path("backup"))
        cat = "echo $(cat $KVD_RELOAD_DIR/up.conf $KVD_RELOAD_DIR/pass); exec sleep 100"
        host = self.host("web-1", *args, program=cat)
        host.wait_line("db=one secret")
        self.out("put", key, "two")
        host.wait_line("db=two secret")
        self.out("del", key)
        self.reports("web-1", state="refused")
        self.assertIn(key, self.report("web-1")["why"])
        self.out("put", key, "two")
        self.runs("web-1", "v1")
        self.assertEqual(host.lines, ["db=one secret", "db=two secret"])
        self.assertEqual(self.read("backup/pass.rot"), "frperg\n", "as it is stored")
        self.write("conf/pass.rot", "nabgure\n")
        self.assertIn("v2 runs on 1 of 1 hosts",
                      self.release("v2", "port=1\n", "--wait", "20s").stdout.decode())
        self.stop_host("web-1")
        shutil.rmtree(self.path("web-1"))
        kvctl.server.member.pause()
        try:
            self.host("web-1", *args, program=cat).wait_line("db=two another")
        finally:
            kvctl.server.member.resume()

    def test_a_failing_pipe_command_rejects_the_release(self):
        self.write("conf/pass.age", "x")
        self.release("v1", "port=1\n")
        host = self.host("web-1", "--pipe", ".age=echo no key >&2; false")
        self.assertEqual((host.wait(), host.errors[-1]),
                         (HOST, "Error: refused v1: pass.age: no key"))

    def test_a_backup_helps_when_the_first_release_is_refused(self):
        self.release("v1", "port=1\n")
        self.out("export", self.path("image"), "--prefix", self.prefix)
        self.release("v2", "port=9090\n")
        host = self.host("web-1", "--check", CHECK, "--backup", self.path("conf"))
        self.assertEqual(host.wait(), INPUT, "replacing this directory was not allowed")
        self.assertIn("contains files that kvctl did not write", host.errors[-1])
        host = self.host("web-1", "--check", CHECK, "--backup", self.path("image"))
        host.wait_line("listens on 1")
        self.reports("web-1", state="refused")
        eventually("it logs the reason last", lambda: "9090 is taken here" in host.errors[-1])


if __name__ == "__main__":
    kvctl.main(own_server=True)
