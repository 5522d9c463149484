#!/usr/bin/env tests/tools/python
"""kvctl member each restarts real members in a safe order, and stops when that is unsafe."""

import os
import re
import signal
import socket
import unittest
from typing import Any, Sequence

from tests.harness import kvctl, report
from tests.harness.cluster import Cluster, Member, environment, eventually
from tests.harness.member_each import MemberEach

STAGE = 3
NEEDS = ["servers"]

LOCK = "kvctl/member-each"
BUSY, LOST, ARGUMENTS = 121, 122, 128


class EachTest(unittest.TestCase):
    def start(self, size: int = 3, names: Sequence[str] = (), **more: Any) -> list[Member]:
        folder = "each-" + self._testMethodName[5:40]
        self.cluster = self.enterContext(Cluster(folder, size, **more))
        for member, name in zip(self.cluster.members, names):
            member.name = name
        self.cluster.start_and_wait()
        self.first = self.cluster.members[0]
        self.login: list[str] = []
        return list(self.cluster.members)

    def each(self, *options: str, arguments: Sequence[str] = ("{name}",)) -> MemberEach:
        """Its only endpoint is the first member."""
        command = kvctl.command([self.first], *self.login, "member", "each", "--settle", "0s",
                                *options)
        return self.enterContext(MemberEach(command, environment(), arguments))

    def named(self, name: object) -> Member:
        return next(member for member in self.cluster.members if member.name == name)

    def restart(self, name: object) -> None:
        """Returns before the member is ready."""
        member = self.named(name)
        if member.running():
            self.assertEqual(member.terminate(), 0)
        member.start(member.options_used)

    def add_learner(self) -> Member:
        learner: Member = self.cluster.new_member()
        eventually("the members have been connected long enough", lambda: kvctl.must(
            [self.first], "member", "add", learner.name, "--learner", "--peer-urls",
            learner.peer_url))
        self.cluster.join(learner)
        eventually("the learner has published its name",
                   lambda: learner.client_url in kvctl.must([self.first], "member", "list"))
        return learner


class Order(EachTest):
    def test_restarts_all_members_with_the_leader_last(self) -> None:
        members = self.start(options={"--bcrypt-cost": "4", "--auth-token-ttl": "1"})
        leader = self.cluster.leader()
        for words in ("user add root:secret", "user grant-role root root", "auth enable"):
            kvctl.must(members, *words.split())
        self.login = ["--user", "root:secret"]

        def restart(name: str) -> None:
            for member in members:
                self.assertTrue(member.page("/readyz").startswith("ok"), member.name)
            self.assertEqual(self.named(name).metric("etcd_server_is_leader"), 0)
            self.restart(name)

        each = self.each("--settle", "60s", arguments=("{name}", "{host}", "${name}"))
        turns = each.finish(restart)
        self.assertCountEqual(turns, ["m1", "m2", "m3"])
        self.assertIn(turns[-1] + ": transferred leadership", each.output(), leader.name)
        self.assertEqual(each.arguments[1:], ["127.0.0.1", "${name}"])
        self.assertEqual(each.output().count("done; it has restarted"), 3)
        self.assertEqual(kvctl.must(members, *self.login, "lock", "list"), "")

    def test_follows_changes_of_the_leader_and_the_members(self) -> None:
        members = self.start()
        each = self.each()
        first = each.turn()
        follower = next(one for one in self.cluster.followers() if one.name != first)
        former = self.cluster.leader()
        kvctl.must(members, "move-leader", follower.name)
        learner = self.add_learner()
        self.assertNotIn("denied access", kvctl.run(members, "doctor").stdout)
        each.reply()
        self.assertEqual(each.turn(), learner.name)
        self.restart(learner.name)
        each.reply()
        self.assertEqual(each.finish(), [former.name, follower.name])

    def test_waits_for_a_restart_that_begins_after_the_command(self) -> None:
        self.start()
        each = self.each("--settle", "10m")
        late = self.named(each.turn())

        def surveys() -> float:
            return float(late.metric('grpc_server_handled_total{grpc_code="OK",'
                                     'grpc_method="Report",grpc_service="kvd.v1.Diagnosis",'
                                     'grpc_type="unary"}'))

        before = surveys()
        each.reply()
        eventually("kvctl has seen it healthy twice", lambda: surveys() >= before + 2)
        self.assertEqual(each.output().count(": running"), 1)
        late.terminate()
        eventually("kvctl waits", lambda: "waiting up to 5 min" in each.output())
        self.restart(late.name)
        self.assertIsNotNone(each.turn())
        self.assertTrue(late.page("/readyz").startswith("ok"))


class Failures(EachTest):
    def test_stops_at_a_failure_and_continues_as_advised(self) -> None:
        self.start()
        each = self.each()
        done = each.turn()
        each.reply()
        broken = self.named(each.turn())
        broken.kill()
        each.reply(7)
        self.assertEqual(each.finish(code=7), [])
        self.assertIn("Done: %s. Unfinished: %s." % (done, broken.name), each.output())
        skips = re.findall(r"repeat the command with (.*)", each.output())[0].split()
        self.first = self.named(done)

        plan = kvctl.run([self.first], "member", "each", "--dry-run", "--", "echo", "{nmae}")
        self.assertEqual(plan.returncode, 0, plan.stderr)
        self.assertRegex(plan.stderr, r"(?s)\{nmae\} is passed as it is.*%s is unhealthy"
                         % broken.name)
        refused = self.each("--skip", broken.name, "--timeout", "1ms")
        self.assertEqual(refused.finish(code=1), [])
        self.assertRegex(refused.output(), "would not survive without m., because %s is unhealthy"
                         % broken.name)
        useless = self.each(*skips, "--timeout", "1ms")
        self.assertEqual(useless.finish(code=1), [broken.name])
        self.assertIn(broken.name + " has not caught up within 1 ms", useless.output())
        turns = self.each(*skips).finish(self.restart)
        self.assertEqual((turns[0], len(turns), done in turns), (broken.name, 2, False))

    def test_a_failure_after_the_last_turn_leaves_nothing_to_continue(self) -> None:
        self.start()
        leader = self.cluster.leader()
        self.first = leader
        each = self.each("--skip", leader.name)
        done = self.named(each.turn())
        each.reply()
        each.turn()
        done.kill()
        each.reply()
        self.assertEqual(each.finish(code=1), [])
        self.assertIn("No member is left to visit", each.output())

    def test_an_alarm_stops_the_run(self) -> None:
        members = self.start()
        kvctl.must(members, "alarm", "activate", "NOSPACE")
        refused = kvctl.run(members, "member", "each", "--dry-run", "--", "echo", "{name}")
        self.assertEqual((refused.returncode, refused.stdout), (1, ""))
        self.assertIn("NOSPACE", refused.stderr)

    def test_a_single_voter_needs_permission_for_downtime(self) -> None:
        self.start(1)
        refused = self.each()
        self.assertEqual(refused.finish(code=1), [])
        self.assertIn("pass --allow-downtime", refused.output())
        self.assertEqual(self.each("--allow-downtime").finish(self.restart), ["m1"])


class Exclusion(EachTest):
    def test_a_second_run_is_refused_until_the_first_command_has_ended(self) -> None:
        members = self.start()
        first = self.each()
        self.restart(first.turn())
        first.reply()
        first.turn()
        second = self.each()
        self.assertEqual(second.finish(code=BUSY), [])
        self.assertIn(socket.gethostname(), second.output())
        self.assertIn(str(first.process.pid), second.output())
        plan = kvctl.run(members, "member", "each", "--dry-run", "--", "echo", "{name}")
        self.assertEqual((plan.returncode, plan.stdout), (BUSY, ""), plan.stderr)

        first.process.kill()
        eventually("the command is killed", lambda: not first.command_runs())
        self.assertIn(LOCK, kvctl.must(members, "lock", "list"))

    def test_a_signal_or_a_lost_lock_ends_the_run(self) -> None:
        members = self.start()
        each = self.each()
        each.turn()
        each.process.send_signal(signal.SIGTERM)
        each.reply(0)
        self.assertEqual(each.finish(code=128 + signal.SIGTERM), [])

        each = self.each("--settle", "10m")
        each.turn()
        each.reply()
        kvctl.must(members, "del", LOCK + "/", "--prefix")
        self.assertEqual(each.finish(code=LOST), [])


class Arguments(EachTest):
    def test_names_stay_whole_and_never_become_options(self) -> None:
        odd = "a;$(id)*"
        members = self.start(names=(odd, "-oProxyCommand", "m3"))
        refused = self.each()
        self.assertEqual(refused.finish(code=1), [])
        self.assertIn("starts with a dash", refused.output())
        self.assertCountEqual(self.each("--skip=-oProxyCommand").finish(), [odd, "m3"])

        marker = os.path.join(self.cluster.folder, "ran")
        plan = kvctl.must(members, "member", "each", "--dry-run", "--", "touch", marker, "{host}")
        self.assertEqual(plan.count("would run touch %s 127.0.0.1\n" % marker), 3)
        self.assertFalse(os.path.exists(marker))
        for placeholder, warns in (("{host}", True), ("{name}", False)):
            done = kvctl.run(members, "member", "each", "--dry-run", "--skip=-oProxyCommand", "--",
                             "echo", placeholder)
            self.assertEqual((done.returncode, "is the same for" in done.stderr), (0, warns))
        for words, text in ((["--", "ssh", "root@{host}"], "-l root {host}"),
                            (["--", "{name}"], "cannot be the program"),
                            (["echo", "{name}"], "after --"),
                            (["--skip", "m9", "--", "echo", "{host}"], "kvctl member list")):
            done = kvctl.run(members, "member", "each", *words)
            self.assertEqual(done.returncode, ARGUMENTS, done.stderr)
            self.assertIn(text, " ".join(done.stderr.split()))


if __name__ == "__main__":
    report.main()
