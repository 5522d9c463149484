#!/usr/bin/env tests/tools/python
"""kvctl reload when things go wrong: failing programs, reboots, deleted layers, secrets in error
messages, permissions and containers.

Environment: as for test_hosts.py. The last line is "N passed, N failed".
"""

import json
import os
import signal
import struct
import subprocess
import unittest

from tests.harness import cli as kvctl
from tests.harness.cli import ARGUMENTS, CONDITION, OK, run
from tests.harness.cli_background import LIMIT
from tests.harness.cli_hosts import CHECK, HOST, RolloutCase
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

SECRET = "hunter"
ROT13 = ".rot=tr a-z n-za-m"  # turns "uhagre" into SECRET
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")


def require_namespaces():
    if subprocess.run(["unshare", "-pf", "--mount-proc", "true"], capture_output=True).returncode:
        raise unittest.SkipTest("needs PID and mount namespaces")


class Failures(RolloutCase):
    def test_every_kind_of_failure_rolls_back(self):
        self.write("conf/run", "#!/bin/sh\n. $KVD_RELOAD_DIR/server.conf\nexec sleep 100\n")
        os.chmod(self.path("conf/run"), 0o755)
        self.release("v1", "port=1\n")
        self.hosts["web-1"] = self.start(
            "reload", "--prefix", self.prefix, "--name", "web-1", "--into", self.path("web-1"),
            "--debounce", "50ms", "--settle", "1s", "--", self.path("web-1/run"))
        self.runs("web-1", "v1")
        self.assertIn("ended with 0", self.rejected("v2", "exit 0\n"))
        self.assertIn("ended with 137", self.rejected("v3", "kill -KILL $$\n"))
        os.remove(self.path("conf/run"))
        self.assertIn("there is no such command", self.rejected("v4", "port=4\n"))
        self.reports("web-1", release="v1", wanted="v4", state="failed")
        self.assertEqual(self.read("web-1/server.conf"), "port=1\n")

    def test_a_program_that_has_exited_is_not_reported_as_running(self):
        self.release("v1", "exit 3\n")
        self.assertEqual(self.host("web-1", "--settle", "60s").wait(), 3)
        self.reports("web-1", release="", wanted="v1", state="failed", why="sh ended with 3")
        self.status(HOST)

    def crash_loop(self, before_failure=lambda: None):
        """The program fails twice after its trial, and is then on trial again."""
        program = "until rm %s 2>/dev/null; do sleep 0.05; done; exit 3" % self.path("crash")
        options = ("--into", self.path("disk/conf"))
        self.release("v1", "port=1\n")
        for failures in (1, 2):
            host = self.host("web-1", *options, program=program)
            self.runs("web-1", "v1")
            before_failure()
            self.write("crash")
            self.assertEqual(host.wait(), 3)
            self.reports("web-1", state="failed", failures=failures)
        self.host("web-1", *options, "--settle", "60s", program=program)
        self.reports("web-1", trying="v1", failures=2)

    def test_failures_are_reported_across_restarts_until_the_files_change(self):
        os.mkdir(self.path("disk"))
        self.crash_loop()
        self.release("v2", "port=2\n")
        self.reports("web-1", trying="v2", failures=None)

    def test_failures_are_counted_on_a_full_disk(self):
        require_namespaces()
        os.mkdir(self.path("disk"))
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "none", self.path("disk")],
                       check=True)
        try:
            self.crash_loop(lambda: subprocess.run(["cp", "/dev/zero", self.path("disk/fill")],
                                                   capture_output=True))
        finally:
            subprocess.run(["umount", "-l", self.path("disk")], check=True)

    def test_a_refusal_without_a_local_copy_is_reported(self):
        self.release("v1", "port=9090\n")
        self.assertEqual(self.host("web-1", "--check", CHECK).wait(), HOST)
        self.assertIn("web-1  refused v1: 9090 is taken here (runs none)", self.status(HOST))

    def test_wait_includes_a_host_that_falls_back_to_another_canary(self):
        self.running_host()
        self.host("web-2", "--label", "eu", "--debounce", "1s")
        self.runs("web-2", "v1")
        self.release("v2", "port=2\n", "--to", "eu")
        self.release("v3", "port=3\n", "--to", "web-2", "--wait", "30s").check_returncode()
        self.assertIn("the assigned release runs on 2 of 2 hosts",
                      self.out("release", "rollback", self.prefix, "--wait", "30s"))
        self.assertEqual(self.read("web-2/server.conf"), "port=2\n")

    def test_wait_fails_if_a_canary_has_no_release_to_return_to(self) -> None:
        self.release("v1", "port=1\n", "--to", "eu")
        self.host("web-1", "--label", "eu")
        self.release("v2", "port=2\n", "--to", "web-1", "--wait", "30s").check_returncode()
        self.out("release", "switch", self.prefix, "none", "--to", "web-1", "--wait", "30s")
        self.assertEqual(self.read("web-1/server.conf"), "port=1\n")
        errors = self.expect(HOST, "release", "rollback", self.prefix, "--wait", "30s").stderr
        self.assertIn(b"has no current release to return to", errors)
        self.assertIn(b"web-1 keeps the withdrawn files", errors)
        self.assertIn("import a release", self.reports("web-1", state="refused")["why"])
        self.release("v3", "port=3\n", "--wait", "30s").check_returncode()

    def test_wait_names_a_host_that_runs_no_release(self):
        self.running_host("--each", program=". $KVD_RELOAD_DIR/server.conf; [ ! -e %s ]"
                          % self.path("down"))
        self.write("down")
        self.rejected("v2", "port=2\n")
        self.reports("web-1", release="", wanted="v2", state="failed")
        self.assertEqual(self.rejected("v2", "port=2\n"),
                         "Error: web-1 failed to start v2 and runs no release of this prefix: "
                         "sh ended with 1\n")

    def test_a_start_script_never_runs_beside_its_previous_server(self):
        self.write("server", "mkdir $1 || exit 1; trap 'sleep 0.5; rmdir $1; exit' TERM\n"
                             "echo serves; while :; do sleep 0.05; done\n")
        host = self.running_host(
            program="sh %s %s; exit $?" % (self.path("server"), self.path("port")))
        host.wait_line("serves")
        self.assertEqual(self.release("v2", "port=2\n", "--wait", "30s").returncode, OK)
        eventually("the second server runs", lambda: host.lines == ["serves"] * 2)

    def test_the_server_of_a_start_script_stops_when_kvctl_is_killed(self):
        self.write("server", "trap 'echo stopped >$1; exit' TERM; echo serves\n"
                             "for i in $(seq 1000); do sleep 0.1 & wait; done\n")
        self.write("state")
        host = self.running_host(
            program="sh %s %s; exit $?" % (self.path("server"), self.path("state")))
        host.wait_line("serves")
        host.signal(signal.SIGKILL)
        self.contains("state", "stopped\n")

    def test_a_program_that_survives_sigquit_still_receives_releases(self):
        host = self.running_host("--grace", "500ms", program=(
            "exec /usr/bin/python3 -uc 'import signal, time;"
            "signal.signal(signal.SIGQUIT, lambda *_: print(\"threads\"));"
            "print(\"ready\"); time.sleep(100)'"))
        host.wait_line("ready")
        host.signal(signal.SIGQUIT)
        host.wait_line("threads")
        self.assertEqual(self.release("v2", "port=2\n", "--wait", "30s").returncode, OK)

    def test_a_failed_each_command_is_reverted_and_halts_the_rollout(self):
        self.release("v1", "port=1\n")
        for name in ("web-1", "web-2"):
            self.host(name, "--each", "--at-most", "1",
                      program=". $KVD_RELOAD_DIR/server.conf; echo $port; [ $port != 2 ]")
            self.runs(name, "v1")
        self.rejected("v2", "port=2\n")
        eventually("one fails, one waits", lambda: sorted(
            self.report(name)["state"] for name in self.hosts) == ["failed", "waits"])
        eventually("the command has run with the old files again", lambda: sorted(
            host.lines for host in self.hosts.values()) == [["1"], ["1", "2", "1"]])
        self.assertEqual(self.release("v3", "port=3\n", "--wait", "30s").returncode, OK)

    def test_each_skips_a_release_that_is_withdrawn_while_the_command_runs(self):
        self.write("go-1")
        host = self.running_host(
            "--each", program=(
                ". $KVD_RELOAD_DIR/server.conf; echo runs $port;"
                "until [ -e %s$port ]; do sleep 0.05; done" % self.path("go-")))
        self.release("v2", "port=2\n")
        host.wait_line("runs 2")
        self.release("v3", "port=3\n", "--wait", "1s")
        self.out("release", "rollback", self.prefix)
        self.release("v4", "port=4\n", "--wait", "1s")
        for port in "234":
            self.write("go-" + port)
        self.runs("web-1", "v4")
        self.assertNotIn("runs 3", host.lines)

    def test_a_deleted_layer_is_an_error(self):
        top = self.prefix + "-top"
        self.write("top/server.conf", "port=2\n")
        self.out("import", self.path("top"), "--prefix", top, "--release-id", "t1")
        self.release("v1", "port=1\n")
        args = ("--prefix", top, "--backup", self.path("backup"))
        host = self.host("web-1", *args)
        host.wait_line("listens on 2")
        self.out("del", "--prefix", top + "/")
        eventually("it is reported", lambda: b"has no files any more" in self.client.get(
            (top + ".hosts/web-1").encode()).value)
        self.assertEqual(host.lines, ["listens on 2"])
        self.stop_host("web-1")
        self.wipe("web-1")
        self.assertEqual(self.host("web-1", *args).wait_line("listens"), "listens on 2")
        self.stop_host("web-1")
        self.host("web-1").wait_line("listens on 1")


class Convergence(RolloutCase):
    def findings(self) -> list[str]:
        """What kvctl doctor says about the hosts of this test."""
        return [line for line in run(["doctor"]).stdout.decode().splitlines()
                if "of %s " % self.prefix in line]

    def test_a_refusal_is_reported_by_doctor_and_retried(self) -> None:
        self.running_host("--check", "[ ! -e %s ]" % self.path("down"))
        self.assertEqual(self.findings(), [])
        self.write("down")
        self.rejected("v2", "port=2\n")
        self.assertIn("Host web-1 of %s refused v2: the check ended with 1 (runs v1)."
                      % self.prefix, "".join(self.findings()))
        self.assertNotEqual(run(["doctor"]).returncode, OK)
        os.remove(self.path("down"))
        self.runs("web-1", "v2")
        self.assertEqual(self.findings(), [])

    def test_a_switch_ends_the_halt_of_a_canary_that_is_gone(self) -> None:
        self.running_host("--at-most", "1")
        self.host("web-2", "--at-most", "1", "--check", CHECK)
        self.runs("web-2", "v1")
        self.release("v2", "port=9090\n", "--to", "web-2")
        eventually("the rollout is halted",
                   lambda: self.client.get((self.prefix + ".hosts/.stopped").encode()))
        self.stop_host("web-2")
        self.out("release", "switch", self.prefix, "v2", "--wait", "30s")

    def roll_back_behind_a_failing_host(self, *options):
        """web-2 fails with v1 first. web-1 has run v1 two releases and a restart ago."""
        options += ("--each", "--at-most", "1")
        self.running_host(*options, program="true")
        for number in (2, 3):
            self.release("v%d" % number, "port=%d\n" % number)
            self.runs("web-1", "v%d" % number)
        self.stop_host("web-1")
        self.host("web-2", *options, program=". $KVD_RELOAD_DIR/server.conf; [ $port != 1 ]")
        self.runs("web-2", "v3")
        self.out("release", "switch", self.prefix, "v1")
        eventually("the halt is recorded",
                   lambda: self.client.get((self.prefix + ".hosts/.stopped").encode()))
        self.host("web-1", *options, program="true")

    def test_a_halt_does_not_keep_a_host_from_files_that_have_settled_on_it(self):
        self.roll_back_behind_a_failing_host()
        self.runs("web-1", "v1")

    def test_with_templates_a_halt_applies_to_a_rollback(self):
        self.roll_back_behind_a_failing_host("--render")
        self.reports("web-1", release="v3", wanted="v1", state="waits")

    def test_a_failed_value_halts_hosts_that_follow_another_pointer(self) -> None:
        self.write("conf/db.kvt", "{{%s.db | one}}" % self.prefix)
        self.release("v1", "port=1\n")
        self.out("release", "switch", self.prefix, "v1", "--to", "web-2")
        for name in ("web-1", "web-2"):
            self.host(name, "--render", "--each", "--at-most", "1",
                      program="! grep -q bad $KVD_RELOAD_DIR/db")
            self.runs(name, "v1")
        self.out("put", self.prefix + ".db", "bad")
        eventually("one fails, one waits", lambda: sorted(
            self.report(name)["state"] for name in self.hosts) == ["failed", "waits"])

    def test_a_refusal_in_one_layer_does_not_hide_old_values_in_another(self) -> None:
        top = self.prefix + "-top"
        self.write("conf/db.kvt", "{{%s.db | one}}" % self.prefix)
        self.write("top/extra", "good")
        self.out("import", self.path("top"), "--prefix", top, "--release-id", "t1")
        self.release("v1", "port=1\n")
        self.host("web-1", "--prefix", top, "--render", "--check",
                  "! grep -rq bad $KVD_RELOAD_DIR")
        self.runs("web-1" + top, "v1")
        self.write("top/extra", "bad")
        self.expect(HOST, "import", self.path("top"), "--prefix", top, "--release-id", "t2",
                    "--wait", "30s")
        self.out("put", self.prefix + ".db", "bad")
        revision = self.client.get((self.prefix + ".db").encode()).mod_revision

        def refused_again() -> bool:
            report = json.loads(self.client.get((top + ".hosts/web-1").encode()).value)
            return report["state"] == "refused" and report["revision"] >= revision

        # While the host checks t2 with the new value, it may report no difference for 2 seconds.
        eventually("t2 is refused with the new value", refused_again)
        self.reports("web-1" + top, why="it has not applied the latest change yet")
        self.status(HOST)
        self.out("put", self.prefix + ".db", "two")
        self.out("release", "status", self.prefix, "--wait", "30s")
        self.assertEqual(self.read("web-1/db"), "two")

    def test_a_host_that_waits_with_old_values_says_so(self) -> None:
        self.write("conf/db.kvt", "{{%s.db | one}}" % self.prefix)
        self.running_host("--render", "--at-most", "1")
        lock = self.start("lock", "--slots", "1", self.prefix + ".hosts/.turns", "--",
                          "sh", "-c", "echo held; cat")
        lock.wait_line("held")
        self.out("put", self.prefix + ".db", "two")
        why = "it has not applied the latest change yet"
        self.reports("web-1", why=why)
        self.assertIn("web-1  runs v1, but " + why, self.status(HOST))
        self.assertIn(why, "".join(self.findings()))
        late = self.release("v1", "port=1\n", "--wait", "200ms")
        self.assertEqual((late.returncode, late.stderr.decode()),
                         (HOST, "Error: v1 runs on 0 of 1 hosts; web-1 runs v1, but %s\n" % why))
        lock.process.stdin.close()
        self.reports("web-1", why="")
        self.assertEqual(self.read("web-1/db"), "two")
        self.assertEqual(self.release("v1", "port=1\n", "--wait", "30s").returncode, OK)
        self.status()

    def test_status_waits_for_a_change_of_keys(self) -> None:
        key, wait = self.prefix + ".db", ("release", "status", self.prefix, "--wait")
        self.fails(CONDITION, "nothing is released", *wait, "30s")
        self.write("conf/db.kvt", "{{%s | one}}" % key)
        host = self.running_host("--render", "--check", "! grep bad $KVD_RELOAD_DIR/db >&2")
        self.out("put", key, "bad")
        self.fails(HOST, "web-1 refused v1: bad", *wait, "30s")
        self.out("put", key, "two")
        self.assertEqual(self.out(*wait, "30s"), "v1  1 host  current\n")
        self.assertEqual(self.read("web-1/db"), "two")
        host.signal(signal.SIGSTOP)
        try:
            self.fails(HOST, "web-1 has not applied it yet", *wait, "200ms")
        finally:
            host.signal(signal.SIGCONT)

    def test_an_unreachable_host_that_has_failed_is_shown_until_it_is_retired(self) -> None:
        key = self.prefix + ".hosts/web-1"
        self.release("v1", "port=1\n")
        self.out("put", key, '{"release":"","wanted":"v1","state":"failed","why":"no port"}')
        self.expect(HOST, "release", "status", self.prefix, "--wait", "20s")
        result = self.expect(0, "release", "status", self.prefix)
        self.assertIn(b"last report: failed with v1: no port", result.stdout)
        self.assertIn("kvctl del " + key, result.stderr.decode())
        finding, = self.findings()
        self.assertRegex(finding, "^Warning: .*no port")  # it may be a pod that never returns
        self.out("del", key)
        self.status()

    def test_hosts_that_share_no_slots_are_warned(self) -> None:
        self.release("v1", "port=1\n")
        for name in ("web-1", "web-2"):
            self.host(name, "--prefix", self.prefix + "-for-" + name, "--at-most", "1")
        eventually("both report", lambda: "2 hosts" in run(
            ["release", "status", self.prefix]).stdout.decode())
        self.release("v2", "port=2\n")
        eventually("it warns", lambda: "--group " + self.prefix in "".join(
            self.hosts["web-1"].errors))
        self.fails(ARGUMENTS, "--group", "reload", "--prefix", "/a", "--at-most", "1",
                   "--group", "/b", "--", "true")

    def test_a_rollback_that_fails_the_check_in_place_is_undone(self) -> None:
        host = self.running_host("--check", "[ ! -e %s ]" % self.path("down"))
        self.assertEqual(self.release("v2", "port=2\n", "--wait", "30s").returncode, OK)
        self.write("down")
        self.fails(HOST, "web-1 refused v1", "release", "rollback", self.prefix, "--wait", "30s")
        self.contains("web-1/server.conf", "port=2\n")
        self.assertNotIn("listens on 1", host.lines[1:])

    def test_a_host_that_has_not_seen_a_switch_fails_the_status(self) -> None:
        host = self.running_host()
        host.signal(signal.SIGSTOP)
        try:
            self.release("v2", "port=2\n")
            self.assertIn("web-1  has not applied v2 yet", self.status(HOST))
        finally:
            host.signal(signal.SIGCONT)
        self.runs("web-1", "v2")
        self.status()

    def test_a_switch_to_the_same_files_replaces_a_local_edit(self) -> None:
        self.running_host()
        self.write("web-1/server.conf", "port=7\n")
        self.out("release", "switch", self.prefix, "v1")
        self.contains("web-1/server.conf", "port=1\n")


class Reboots(RolloutCase):
    def test_a_reboot_keeps_the_backup_and_does_not_retry_a_failed_release(self):
        args = ("--backup", self.path("backup"), "--settle", "1s")
        self.running_host(*args)
        self.rejected("v2", "echo tried; exit 3\n")
        self.stop_host("web-1")
        self.wipe("web-1")
        host = self.host("web-1", *args)
        self.reports("web-1", release="v1", wanted="v2", state="failed", why="sh ended with 3")
        host.wait_line("listens on 1")
        self.assertEqual(host.lines, ["listens on 1"])
        self.assertEqual(self.read("backup/server.conf"), "port=1\n")
        self.out("release", "switch", self.prefix, "v2")
        host.wait_line("tried")

    def test_a_release_that_fails_at_boot_falls_back_to_the_backup(self):
        args = ("--backup", self.path("backup"))
        self.running_host(*args)
        self.stop_host("web-1")
        self.wipe("web-1")
        self.release("v2", "exit 3\n")
        self.host("web-1", *args, "--settle", "60s").wait_line("listens on 1")
        self.reports("web-1", release="v1", wanted="v2", state="failed")

    def test_a_job_that_runs_to_completion_falls_back_to_its_last_success(self):
        def run_job(name, text):
            self.release(name, text)
            host = self.host("web-1", "--backup", self.path("backup"), "--settle", "60s",
                             program=". $KVD_RELOAD_DIR/server.conf")
            self.assertEqual(host.wait(), OK)
            return host.lines

        for name in ("v1", "v2", "v3"):
            self.assertEqual(run_job(name, "echo %s\n" % name), [name])
        self.assertEqual(run_job("v4", "exit 3\n"), ["v3"])
        self.assertEqual(self.read("backup/server.conf"), "echo v3\n")

    def test_a_trial_continues_after_a_crash(self):
        self.running_host()
        self.stop_host("web-1")
        self.release("v2", "port=2; [ -e %s ] && exit 3; :\n" % self.path("rebooted"))
        host = self.host("web-1", "--settle", "60s")
        host.wait_line("listens on 2")
        host.signal(signal.SIGKILL)
        host.wait()
        self.write("rebooted")
        self.host("web-1", "--settle", "60s").wait_line("listens on 1")
        self.reports("web-1", release="v1", wanted="v2", state="failed")

    def test_a_release_that_kills_kvctl_is_halted_and_then_reverted(self):
        def halt():
            found = self.client.get((self.prefix + ".hosts/.stopped").encode())
            return found.value if found else b""

        def run_until(number, condition=lambda: True):
            host = self.host("web-1", "--at-most", "1", "--settle", "60s")
            self.assertEqual(host.wait_line("listens"), "listens on 2")
            eventually("the condition holds", condition)
            host.signal(number)
            host.wait()

        self.running_host()
        self.stop_host("web-1")
        self.release("v2", "port=2\n")
        self.host("web-1", "--settle", "60s").wait_line("listens on 2")
        self.stop_host("web-1")
        run_until(signal.SIGTERM)
        run_until(signal.SIGKILL)
        self.assertEqual(halt(), b"")
        run_until(signal.SIGKILL, lambda: b"died during the trial" in halt())
        host = self.host("web-1", "--at-most", "1")
        self.assertEqual(host.wait_line("listens"), "listens on 1")
        self.reports("web-1", release="v1", wanted="v2", state="failed")
        eventually("the halt has the reason", lambda: b"died twice" in halt())

    def test_a_directory_to_which_the_program_has_added_a_link_is_still_a_way_back(self):
        self.running_host()
        self.stop_host("web-1")
        os.symlink("server.conf", self.path("web-1/link"))
        self.release("v2", "exit 3\n")
        self.host("web-1", "--settle", "60s").wait_line("listens on 1")

    def test_a_refused_release_does_not_become_the_backup(self):
        self.running_host("--backup", self.path("backup"), "--check", CHECK, "--settle", "1s")
        self.release("v2", "port=2\n")
        self.hosts["web-1"].wait_line("listens on 2")
        self.rejected("v3", "port=9090\n")
        self.contains("backup/server.conf", "port=2\n")


class Templates(RolloutCase):
    def setUp(self):
        super().setUp()
        self.key = self.prefix + ".db"
        self.out("put", self.key, "one")
        self.write("conf/db.kvt", "{{%s | none}}" % self.key)

    def test_the_running_release_follows_its_keys_while_another_is_rejected(self):
        args = ("--render", "--check", CHECK, "--backup", self.path("backup"))
        self.running_host(*args)
        self.assertEqual(self.read("web-1/db"), "one")
        self.rejected("v2", "port=9090\n")
        self.out("put", self.key, "two")
        self.contains("web-1/db", "two")
        self.stop_host("web-1")
        self.wipe("web-1")
        self.host("web-1", *args)
        self.reports("web-1", release="v1", wanted="v2", state="refused")
        self.out("del", self.prefix + "/current")
        self.out("put", self.key, "three")
        self.contains("web-1/db", "three")
        self.assertEqual(self.read("web-1/server.conf"), "port=1\n")

    def test_a_failed_release_is_not_retried_for_a_key_that_it_does_not_read(self):
        host = self.running_host("--render", "--settle", "1s")
        os.remove(self.path("conf/db.kvt"))
        self.rejected("v2", "echo tried; exit 3\n")
        for value in ("two", "three"):
            self.out("put", self.key, value)
            eventually(value, lambda: self.read("web-1/db") == value)
        self.assertEqual(host.lines.count("tried"), 1)
        self.reports("web-1", release="v1", wanted="v2", state="failed")

    def test_a_value_cannot_set_another_variable(self):
        self.write("conf/env.kvt", "export A={{%s}}\n\nB=ours\n" % self.key)
        host = self.running_host("--render", "--env", "env", program="echo $A $B; exec sleep 100")
        host.wait_line("one ours")
        self.out("put", self.key, "two\nC=other")
        self.assertIn("env.kvt:1: a value contains a line break",
                      self.reports("web-1", state="refused")["why"])
        self.assertEqual(host.lines, ["one ours"])

    def test_a_value_may_end_with_a_newline_at_the_end_of_a_line(self):
        self.out("put", self.key, "one\n")
        self.write("conf/env.kvt", "A={{%s}}\nB={{%s}}" % (self.key, self.key))
        host = self.running_host("--render", "--env", "env", program="echo $A $B; exec sleep 100")
        host.wait_line("one one")
        self.write("conf/env.kvt", "A={{%s}}B=other\n" % self.key)
        self.assertIn("a value contains a line break", self.rejected("v2", "port=2\n"))

    def test_too_many_keys_are_refused_with_the_limit(self):
        self.running_host("--render")
        self.write("conf/many.kvt", "".join("{{/none/%d|}}" % i for i in range(256)))
        self.assertIn("read 257 keys and prefixes, but the limit is 256",
                      self.rejected("v2", "port=2\n"))


class Integrity(RolloutCase):
    def test_errors_never_quote_decrypted_text(self):
        self.write("conf/env.rot", "A=1\n")
        host = self.running_host(
            "--render", "--pipe", ROT13, "--env", "env",
            "--check", "cd $KVD_RELOAD_DIR; ! grep hunt env || { cat env >&2; false; }")
        errors = []
        for name, text in (("env.rot", "TOKEN: uhagre==\n"), ("env.rot", "A=uhagre\n"),
                           ("db.kvt.rot", "{{uhagre}}"), ("db.kvt.rot", "{{/uhagre}}")):
            self.write("conf/" + name, text)
            errors.append(self.rejected("v%d" % (len(errors) + 2), "port=1\n"))
        for error, place in zip(errors, ("env, line 1", ".web-1.check", "db.kvt:1", "db.kvt:1")):
            self.assertIn(place, error)
        self.stop_host("web-1")
        self.assertNotIn(SECRET, "".join(errors + host.lines + host.errors))
        self.assertIn(SECRET, self.read(".web-1.check"))
        self.assertEqual(self.mode(".web-1.check"), 0o600)

    def test_a_modified_release_is_refused_even_behind_a_manual_pointer(self):
        self.running_host()
        self.release("v2", "port=2\n", "--to", "none")
        self.out("put", self.prefix + "/releases/v2/server.conf", "port=3\n")
        self.out("put", self.prefix + "/current", self.prefix + "/releases/v2/")
        self.assertIn("differ from those that were released",
                      self.reports("web-1", release="v1", state="refused")["why"])

    def test_a_rollback_replaces_local_edits_that_a_revert_has_restored(self):
        self.running_host("--settle", "1s")
        self.write("web-1/server.conf", "port=7\n")
        self.rejected("v2", "exit 3\n")
        self.out("release", "rollback", self.prefix, "--wait", "30s")
        self.assertEqual(self.read("web-1/server.conf"), "port=1\n")

    def test_a_modified_backup_is_not_used(self):
        args = ("--backup", self.path("backup"), "--check", CHECK)
        self.running_host(*args)
        self.stop_host("web-1")
        self.wipe("web-1")
        self.write("backup/server.conf", "port=7\n")
        self.release("v2", "port=9090\n")
        host = self.host("web-1", *args)
        self.assertEqual((host.wait(), host.lines), (HOST, []))
        self.assertIn("its files differ from those that were released", host.errors[0])
        self.out("release", "rollback", self.prefix)
        self.host("web-1", *args)
        self.contains("backup/server.conf", "port=1\n")

    def test_permissions_do_not_widen(self):
        self.write("conf/keys/a")
        os.chmod(self.path("conf/keys/a"), 0o600)
        for name in ("web-1", "backup"):
            os.mkdir(self.path(name))
            os.chmod(self.path(name), 0o2750)
        self.addCleanup(os.umask, os.umask(0))
        self.running_host("--backup", self.path("backup"))
        self.assertEqual(self.release("v2", "port=2\n", "--wait", "30s").returncode, OK)
        for name in ("web-1", "backup"):
            modes = [self.mode(name + path) for path in ("", "/keys", "/keys/a", "/server.conf")]
            self.assertEqual(modes, [0o2750, 0o700, 0o600, 0o644], name)
        self.assertEqual(self.mode(".web-1.raw"), 0o700)

    def test_what_other_users_could_not_read_stays_closed(self):
        for name in ("db.conf", "keys/a"):
            self.write("conf/" + name)
        os.chmod(self.path("conf/db.conf"), 0o640)
        os.chmod(self.path("conf/keys"), 0o700)
        self.running_host()
        modes = [self.mode("web-1/" + name) for name in ("db.conf", "keys", "keys/a")]
        self.assertEqual(modes, [0o600, 0o700, 0o600])

    def test_files_are_private_if_their_modes_are_lost(self):
        self.release("v1", "port=1\n")
        self.out("del", self.prefix + "/releases/v1.json")
        self.host("web-1").wait_line("listens on 1")
        self.assertEqual(self.mode("web-1/server.conf"), 0o600)

    def test_lost_modes_are_private_for_every_reader(self):
        self.addCleanup(os.umask, os.umask(0o022))
        self.release("v1", "port=1\n")
        self.release("v2", "port=2\n")
        self.out("del", self.prefix + "/releases/v1.json")
        self.out("put", self.prefix + "/releases/v2.json", "not JSON")
        self.out("put", self.prefix + "/releases/manual/server.conf", "port=3\n")
        for name, mode in (("v1", 0o600), ("v2", 0o600), ("manual", 0o644)):
            self.out("put", self.prefix + "/current", "%s/releases/%s/" % (self.prefix, name))
            result = self.expect(OK, "export", self.path(name), "--prefix", self.prefix)
            self.assertEqual(b"no readable manifest" in result.stderr, mode == 0o600)
            self.assertEqual(self.host("host-" + name, program="true").wait(), OK)
            for folder in (name, "host-" + name):
                self.assertEqual(self.mode(folder + "/server.conf"), mode, folder)

    @needs_root
    def test_a_prepared_directory_keeps_its_owner(self):
        os.mkdir(self.path("web-1"))
        os.chown(self.path("web-1"), 1234, 5678)
        os.chmod(self.path("web-1"), 0o2750)
        self.running_host()
        folder, file = os.stat(self.path("web-1")), os.stat(self.path("web-1/server.conf"))
        self.assertEqual((folder.st_uid, folder.st_gid, file.st_gid), (1234, 5678, 5678))

    def test_a_prepared_directory_keeps_its_acl(self):
        name, no_id = "system.posix_acl_access", 0xffffffff
        # user::rwx, user:1234:r-x, group::---, mask::r-x, other::---
        entries = ((1, 7, no_id), (2, 5, 1234), (4, 0, no_id), (16, 5, no_id), (32, 0, no_id))
        acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
        os.mkdir(self.path("web-1"))
        try:
            os.setxattr(self.path("web-1"), name, acl)
        except OSError:
            self.skipTest("the file system has no ACLs")
        self.running_host()
        self.assertEqual(os.getxattr(self.path("web-1"), name), acl)


class Containers(RolloutCase):
    def setUp(self):
        require_namespaces()
        super().setUp()

    def unshare(self, *args):
        process = subprocess.Popen(["unshare", *args], stdin=subprocess.PIPE, text=True,
                                   stdout=subprocess.PIPE, env=kvctl.clean_environment())
        self.addCleanup(process.communicate, timeout=LIMIT)
        self.addCleanup(process.kill)
        return process

    def test_process_1_reaps_orphans_and_forwards_signals(self):
        self.release("v1", "port=1\n")
        container = self.unshare(
            "-pf", "--kill-child", "--mount-proc", kvctl.KVCTL,
            "reload", "--prefix", self.prefix, "--", "sh", "-c",
            "orphan=$(sh -c 'sleep 0.1 >/dev/null & echo $!');"
            "while [ -e /proc/$orphan ]; do sleep 0.05; done;"
            "trap 'exit 7' TERM; kill 1; while :; do sleep 0.05; done")
        self.assertEqual(container.wait(LIMIT), 7)

    def test_process_1_ends_on_sigterm_in_a_command_without_a_handler(self):
        self.assertEqual(run(["put", self.prefix + "key", "value"]).returncode, OK)
        container = self.unshare("-pf", "--kill-child", kvctl.KVCTL, "watch", self.prefix + "key",
                                 "--rev", str(kvctl.revision()))
        self.assertEqual(container.stdout.readline(), "PUT\n")
        with open("/proc/%d/task/%d/children" % (container.pid, container.pid)) as children:
            os.kill(int(children.read()), signal.SIGTERM)
        self.assertEqual(container.wait(LIMIT), 128 + signal.SIGTERM)

    def test_a_container_that_mounts_the_parent_sees_every_release(self):
        def seen():
            container.stdin.write("\n")
            container.stdin.flush()
            return container.stdout.readline()

        for name in ("volume", "mount"):
            os.mkdir(self.path(name))
        container = self.unshare(
            "-m", "sh", "-ec", 'mount --bind -o ro "$1" "$2"; echo mounted;'
            'while read -r _; do cat "$2/conf/server.conf"; done',
            "sh", self.path("volume"), self.path("mount"))
        self.assertEqual(container.stdout.readline(), "mounted\n")
        self.running_host("--into", self.path("volume/conf"), "--each",
                          program=". $KVD_RELOAD_DIR/server.conf")
        self.assertEqual(seen(), "port=1\n")
        self.release("v2", "port=2\n", "--wait", "30s")
        self.assertEqual(seen(), "port=2\n")
        self.rejected("v3", "exit 3\n")
        self.assertEqual(seen(), "port=2\n")


if __name__ == "__main__":
    kvctl.main(own_server=True)
