#!/usr/bin/env tests/tools/python
"""What kvctl reports about stopped hosts, shared names and crash loops, and where rollbacks go.

Environment: as for test_hosts.py. The last line is "N passed, N failed".
"""

import json
import signal
import tempfile

from tests.harness import cli as kvctl
from tests.harness.cli import CONDITION, OK, run
from tests.harness.cli_hosts import CHECK, HOST, RolloutCase
from tests.harness.cli_servers import start_server
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]


class VerdictCase(RolloutCase):
    def verdicts(self, prefix=None):
        status = run(["release", "status", prefix or self.prefix, "-w", "json"])
        return {host["name"]: host["verdict"] for host in json.loads(status.stdout)["hosts"]}

    def stored(self, name):
        return self.client.get((self.prefix + ".hosts/" + name).encode())

    def put_report(self, name, release, wanted, state, **more):
        lease = self.out("lease", "grant", "600").split()[1]
        self.addCleanup(run, ["lease", "revoke", lease])
        self.out("put", self.prefix + ".hosts/" + name, "--lease", lease,
                 json.dumps(dict(release=release, wanted=wanted, state=state, **more)))


class Reports(VerdictCase):
    def test_a_stopped_host_is_listed_and_holds_nothing_up(self):
        self.running_host()
        self.host("web-2")
        self.runs("web-2", "v1")
        self.stop_host("web-2")
        for name in ("v2", "v3"):
            result = self.release(name, "port=%s\n" % name, "--wait", "30s")
            self.assertEqual(result.returncode, OK)
            self.assertIn(b"not counted: web-2", result.stderr)
        self.assertRegex(self.status(), r"web-2  stopped for \d+s; .* \(runs v1\)")
        self.out("release", "status", self.prefix, "--wait", "30s")
        self.out("release", "delete", self.prefix, "v1")

        self.host("web-2")
        self.runs("web-2", "v3")
        eventually("the lease of the stop ends", lambda: not self.stored(".lease/web-2"))
        self.stop_host("web-2")
        self.assertEqual(self.verdicts(), {"web-1": "applied", "web-2": "stopped"})
        self.out("del", self.prefix + ".hosts/web-2")
        self.assertEqual(self.verdicts(), {"web-1": "applied"})

    def test_a_program_that_succeeds_stays_listed_only_if_it_had_settled(self):
        self.release("v1", "port=1\n")
        with tempfile.TemporaryDirectory() as folder:
            reload = ("reload", "--prefix", self.prefix, "--into", folder + "/conf", "--name", "a")
            self.out(*reload, "--settle", "1h", "--", "true")
            self.assertEqual(self.out("get", "--prefix", self.prefix + ".hosts/"), "")
            self.out(*reload, "--settle", "100ms", "--", "sh", "-c",
                     'until "$0" release status "$1" -w json | grep -q "$2"; do sleep 0.2; done',
                     kvctl.KVCTL, self.prefix, '"verdict":"applied"')
        self.assertEqual(self.verdicts(), {"a": "stopped"})
        self.assertNotIn("failed", self.status())

    def test_a_stop_expires_with_its_lease(self):
        self.release("v1", "port=1\n")
        for name in ("web-1", "web-2"):
            self.host(name)
            self.runs(name, "v1")
            self.stop_host(name)
        lease = "%x" % self.stored(".lease/web-2").lease
        self.assertIn("TTL(604800s)", self.out("lease", "timetolive", lease))
        self.out("lease", "revoke", lease)
        self.assertEqual(self.verdicts(), {"web-1": "stopped"})
        self.host("web-3")
        eventually("a new host prunes the record", lambda: not self.stored("web-2"))
        self.assertEqual(self.verdicts()["web-1"], "stopped")

    def test_a_stop_at_a_full_quota_deletes_the_report(self):
        host = self.running_host()
        self.out("quota", "set", self.prefix + ".hosts/", "--keys", "1")
        self.stop_host("web-1")
        host.wait_error("Cannot list this host as stopped")
        self.assertEqual(self.verdicts(), {})

    def test_a_stopped_host_leaves_a_layer_that_it_drops(self):
        top = self.prefix + "-top"
        self.release("v1", "port=1\n")
        self.out("import", self.path("conf"), "--prefix", top, "--release-id", "t1")
        self.host("web-1", "--prefix", top)
        self.runs("web-1" + top, "v1")
        self.stop_host("web-1")
        self.assertEqual(self.verdicts(), {"web-1" + top: "stopped"})
        base, self.prefix = self.prefix, top
        self.host("web-1", "--yes")
        eventually("the layer forgets it", lambda: self.verdicts(base) == {})

    def test_a_shared_name_is_a_conflict_until_one_host_stops(self):
        self.running_host()
        version = self.stored("web-1").version
        self.host("twin", "--name", "web-1")
        eventually("the twin reports", lambda: self.stored("web-1").version > version)
        self.release("v2", "port=2\n")
        for host in self.hosts.values():
            host.wait_error("Another process")
        self.reports("web-1", release="v2", conflict=True)
        self.assertIn("its name conflicts", self.status(HOST))
        self.fails(HOST, "its name conflicts", "release", "status", self.prefix, "--wait", "300ms")
        self.stop_host("twin")
        eventually("the conflict ends", lambda: self.verdicts() == {"web-1": "applied"}, pause=0.5)

    def test_a_restart_after_a_kill_is_no_conflict(self):
        self.running_host().signal(signal.SIGKILL)
        self.hosts["web-1"].process.wait()
        self.host("web-1")
        self.assertEqual(self.release("v2", "port=2\n", "--wait", "30s").returncode, OK)
        self.assertEqual(self.verdicts(), {"web-1": "applied"})

    def test_every_command_sees_failures(self):
        self.release("v1", "port=1\n")
        for failures, code in ((1, OK), (2, HOST)):
            self.put_report("web-1", "v1", "v1", "runs", failures=failures, revision=2 ** 62)
            remark = "runs v1, but its program has failed %d time" % failures
            for command in (["status", self.prefix], ["status", self.prefix, "--wait", "200ms"],
                            ["switch", self.prefix, "v1", "--wait", "200ms"]):
                result = self.expect(code, "release", *command)
                self.assertIn(remark, (result.stdout + result.stderr).decode())
            doctor = json.loads(run(["doctor", "-w", "json"]).stdout)
            self.assertIn(remark, str(doctor))
            self.assertEqual(remark in str(doctor.get("warnings")), code == OK)

    def test_doctor_warns_of_hosts_that_failed_and_went_away(self):
        def warnings():
            found = json.loads(self.out("doctor", "-w", "json")).get("warnings", [])
            return [str(one) for one in found if self.prefix in str(one)]

        client = self.enterContext(kvctl.using(self.enterContext(start_server()))).member.client
        self.release("v1", "port=1\n")
        for name, release, state in (("gone", "v1", "runs"), ("web-1", "", "failed"),
                                     ("web-2", "", "failed")):
            report = json.dumps(dict(release=release, wanted="v1", state=state,
                                     failures=int(state == "failed")))
            # A report without a lease is that of an unreachable host.
            client.put((self.prefix + ".hosts/" + name).encode(), report.encode())
        warning, = warnings()
        self.assertRegex(warning, "host-failed.*web-1 .*one of 2.* unreachable.* failed with v1")
        self.status(OK)
        self.expect(HOST, "release", "status", self.prefix, "--wait", "200ms")
        self.release("v2", "port=2\n")
        self.assertEqual(warnings(), [warning], "a switch restarts no dead host")
        self.out("del", "--prefix", self.prefix + ".hosts/web-")
        self.assertEqual(warnings(), [])


class Rollbacks(VerdictCase):
    def rollback(self, *args, code=OK):
        result = self.expect(code, "release", "rollback", self.prefix, *args)
        return (result.stdout + result.stderr).decode()

    def publish(self, *names):
        for name in names:
            self.assertEqual(self.release(name, "port=%s\n" % name).returncode, OK)

    def pointer(self, suffix=""):
        found = self.client.get((self.prefix + "/current" + suffix).encode())
        return found and found.value.decode().split("/")[-2]

    def test_a_rejected_release_is_listed_and_skipped(self):
        self.running_host("--check", CHECK)
        self.rejected("v2", "port=9090\n")
        self.publish("v3")
        self.stop_host("web-1")  # so that its report does not protect v1 from --keep
        self.release("spare", "port=0\n", "--to", "canary", "--keep", "1")
        self.rollback("spare")
        self.assertRegex(self.out("release", "list", self.prefix),
                         r"current\nv2 .* rejected by 1 host\nv1 .* ran on 1 host\n")
        self.assertIn("skipped v2", self.rollback("v3"))
        self.assertEqual(self.pointer(), "v1")

        self.out("del", self.prefix + ".hosts/web-1")
        self.out("release", "switch", self.prefix, "v2")
        self.publish("v4")
        self.rollback("v4")
        self.assertEqual(self.pointer(), "v2", "without reports, an older rejection is void")

    def assert_returns_to(self, target, withdrawn="v3"):
        self.rollback(withdrawn)
        self.assertEqual(self.pointer(), target)

    def test_a_rejection_by_a_stopped_host_counts(self):
        self.running_host("--check", CHECK)
        self.rejected("v2", "port=9090\n")
        self.stop_host("web-1")
        self.publish("v3")
        self.assert_returns_to("v1")

    def test_a_release_that_a_stopped_host_ran_is_not_skipped(self):
        self.running_host()
        self.publish("v2")
        self.runs("web-1", "v2")
        self.stop_host("web-1")
        self.put_report("web-2", "v1", "v2", "refused")
        self.publish("v3")
        self.out("del", self.prefix + ".hosts/web-1")
        self.assert_returns_to("v2")

    def promote_through_canary(self, name):
        self.assertEqual(self.release(name, "port=%s\n" % name, "--to", "web-1").returncode, OK)
        self.put_report("web-1", name, name, "runs")
        self.publish(name)

    def test_a_rejection_by_a_later_canary_counts(self):
        self.publish("v1", "v2")
        self.put_report("web-1", "v1", "v2", "failed")
        self.promote_through_canary("v3")
        self.assert_returns_to("v1")

    def test_a_release_that_a_later_canary_ran_is_not_skipped(self):
        self.publish("v1", "v2")
        self.put_report("web-1", "v2", "v2", "runs")
        self.put_report("web-2", "v1", "v2", "refused")
        self.promote_through_canary("v3")
        self.assertRegex(self.out("release", "list", self.prefix),
                         r"v2 .* ran on 1 host, rejected by 1 host\n")
        self.assert_returns_to("v2")

    def test_a_trial_that_ends_after_the_switch_counts(self):
        self.publish("v1", "v2")
        self.put_report("web-1", "v1", "v2", "refused")
        self.publish("v3")
        self.put_report("web-2", "v2", "v3", "refused")
        self.assert_returns_to("v2")

    def test_a_run_counts_until_the_id_names_other_files(self):
        base = self.prefix
        for target, text in (("v2", "port=v2\n"), ("v3", "port=other\n")):
            self.prefix = "%s-%s" % (base, target)
            self.publish("v1", "v2")
            self.put_report("web-1", "v2", "v2", "runs")
            self.publish("v3")
            self.put_report("web-1", "v3", "v3", "runs")
            self.out("release", "delete", self.prefix, "v2", "--force")
            self.assertEqual(self.release("v2", text).returncode, OK)
            self.put_report("web-1", "v3", "v2", "refused")
            self.publish("v4")
            self.assert_returns_to(target, "v4")

    def test_the_form_without_an_id_keeps_its_target(self):
        self.publish("v1", "v2")
        self.put_report("web-1", "v1", "v2", "refused")
        self.publish("v3")
        self.rollback()
        self.assertEqual(self.pointer(), "v2")

    def test_only_a_release_that_no_host_ran_is_skipped(self):
        base = self.prefix
        for number, (target, reports) in enumerate((
                ("v2", [("v1", "v2", "failed", 0), ("v2", "v2", "runs", 0)]),
                ("v2", [("v2", "v2", "refused", 0)]),  # a change of keys
                ("v2", [("v1", "v1", "runs", 0)]),
                ("v1", [("v1", "v2", "failed", 0)]),
                ("v1", [("v1", "v2", "waits", 0)]),
                ("v2", [("", "v2", "failed", 3)]),  # during an outage
                ("v2", [("v2", "v2", "runs", 3)]))):
            self.prefix = "%s-%d" % (base, number)
            self.publish("v1", "v2")
            for host, (*report, failures) in enumerate(reports):
                self.put_report("web-%d" % host, *report, failures=failures)
            self.publish("v3")
            self.rollback("v3")
            self.assertEqual(self.pointer(), target, reports)

    def crashes(self):
        listed = json.loads(self.out("release", "list", self.prefix, "-w", "json"))["releases"]
        return {one["id"]: one["crashed"] for one in listed if "crashed" in one}

    def test_crashes_are_reported_and_change_no_target(self):
        self.publish("v1", "v2")
        self.put_report("down", "", "v2", "failed", failures=1)
        self.put_report("loop", "v2", "v2", "runs", failures=2)
        self.put_report("retrying", "", "v2", "runs", trying="v2", failures=1)
        self.put_report("restarted", "v2", "v2", "runs", failures=1)
        self.put_report("reverted", "v1", "v2", "failed", failures=1)
        self.put_report("down-before", "", "v1", "failed", failures=3)
        self.publish("v3")
        self.out("del", "--prefix", self.prefix + ".hosts/")
        self.assertEqual(self.crashes(), {"v2": 3})
        self.assertRegex(self.out("release", "list", self.prefix), r"v2 .*, crashed on 3 hosts\n")
        self.assertIn("had crashed with v2 on 3 hosts", self.rollback("v3"))
        self.assertEqual(self.pointer(), "v2")
        self.publish("v4")
        self.assertIn("had crashed with v2 on 3 hosts", self.rollback())
        self.assertNotIn("had crashed", self.rollback("v2"))
        self.assertEqual(self.pointer(), "v1")

        self.out("release", "delete", self.prefix, "v2", "--force")
        self.assertEqual(self.release("v2", "port=other\n").returncode, OK)
        self.assertEqual(self.crashes(), {})

    def test_only_the_named_release_is_withdrawn(self):
        self.publish("v1", "v8", "v9", "v10")
        self.out("release", "delete", self.prefix, "v1")
        self.assertIn("v1 is not live", self.rollback("v1"))
        self.release("v11", "port=11\n", "--to", "canary")
        self.assertIn("there is no release", self.rollback("v7", code=CONDITION))
        racing = [self.start("release", "rollback", self.prefix, "v10") for _ in range(4)]
        self.assertEqual([one.wait() for one in racing], [OK] * 4)
        self.assertEqual((self.pointer(), self.pointer("@canary")), ("v9", "v11"))
        self.rollback("v11")
        log = self.out("release", "log", self.prefix)
        self.assertIn("v11 is not live", self.rollback("v11"))
        self.assertEqual(self.out("release", "log", self.prefix), log)
        self.assertEqual((self.pointer(), self.pointer("@canary")), ("v9", None))
        self.assertIn(b"v11 --to canary", self.release("v11", "port=11\n", "--to", "canary").stderr)

    def test_a_repeated_rollback_still_waits_for_the_hosts(self):
        self.publish("v1", "v2")
        self.put_report("web-1", "v2", "v2", "runs")
        self.rollback("v2")
        self.assertIn("web-1 has not applied", self.rollback("v2", "--wait", "200ms", code=HOST))
        self.put_report("web-1", "v1", "v1", "runs")
        self.assertIn("v1 runs on 1 of 1", self.rollback("v2", "--wait", "30s"))


if __name__ == "__main__":
    kvctl.main(own_server=True)
