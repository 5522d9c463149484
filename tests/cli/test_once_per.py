#!/usr/bin/env tests/tools/python
"""kvctl lock --once-per. Each host is a process whose wall clock libfaketime has stopped at a
chosen time, and each job appends a line to the file runs."""

import os
import random
import subprocess
import time

from tests.harness import cli_relay, report, secure
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

SEED = int(os.environ.get("SEED", str(int(time.time()))))
PERIOD = 300
START = 1_800_000_000  # of a period
KEY = b"svc.period"
ERROR, CONNECTION, CONDITION, OUTCOME, LOST, ARGUMENTS = 1, 2, 4, 5, 122, 128

Host = subprocess.Popen[bytes]


class Case(cli_relay.Case):
    def setUp(self) -> None:
        super().setUp()
        self.env.update(KVCTL_COMMAND_TIMEOUT="30s", KVCTL_DIAL_TIMEOUT="20s")
        self.write("runs")

    def host(self, name: str, now: int, *options: str, then: str = "true") -> Host:
        clock = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(now))
        return self.spawn(
            name, "env", "LD_PRELOAD=" + secure.shifted(1)["LD_PRELOAD"], "TZ=UTC",
            "FAKETIME=" + clock, "FAKETIME_DONT_FAKE_MONOTONIC=1",
            "kvctl", "lock", "svc", "--once-per", "5m", "--ttl", "60s", *options, "--",
            "sh", "-c", "echo %d >>runs; %s" % (now - now % PERIOD, then))

    def long_job(self, now: int) -> Host:
        host = self.host("long", now, then="touch long.runs; "
                         "until [ -e long.stop ]; do sleep 0.05; done")
        self.await_job("long")
        return host

    def expect_silence(self, name: str, host: Host) -> None:
        self.expect_exit(name, host, 0)
        self.assertEqual(self.read(name + ".out"), "")

    def expect_error(self, host: Host, code: int, pattern: str) -> None:
        self.expect_exit("a", host, code)
        self.assertRegex(self.read("a.out"), "Error: .*" + pattern)

    def runs(self) -> list[int]:
        return [int(line) for line in self.read("runs").split()]

    def record(self) -> list[tuple[bytes, int, int]]:
        """The value, version and lease."""
        return [(kv.value, kv.version, kv.lease) for kv in self.member.client.prefix(KEY).kvs]


class Rules(Case):
    def test_three_hosts_run_each_period_once(self) -> None:
        rng = random.Random(SEED)
        periods = [START + PERIOD * number for number in (0, 1, 2, 5, 6, 7, 8, 9)]
        for start in periods:
            hosts = {}
            for name in "abc":
                hosts[name] = self.host(name, start + rng.choice([0, 1, 150, PERIOD - 1]),
                                        *rng.choice([[], [], ["--try"], ["--wait", "1m"]]))
                if rng.random() < 0.3:
                    hosts[name].wait(30)
            for name, host in hosts.items():
                self.expect_silence(name, host)
        self.assertEqual(self.runs(), periods)
        self.assertEqual(self.record(), [(b"%d" % periods[-1], len(periods), 0)])

    def test_a_recorded_period_costs_no_write(self) -> None:
        revision = self.member.client.put(KEY, b"%d" % START)
        for now in (START, START - 1, START - PERIOD):  # two clocks are one period behind
            self.expect_silence("a", self.host("a", now))
        self.assertEqual((self.runs(), self.member.client.status().header.revision), ([], revision))

    def test_a_record_that_is_ahead_or_malformed_is_an_error(self) -> None:
        for value in (b"%d" % (START + PERIOD + 1), b"", b"soon", b"-5", b"5 ", b"9" * 30):
            self.member.client.put(KEY, value)
            self.expect_error(self.host("a", START + PERIOD - 1, "--quiet"), CONDITION,
                              "svc.period.*delete")
            self.assertEqual((self.runs(), self.record()[0][0]), ([], value))
        self.kvctl("del", "svc.period")
        self.expect_silence("a", self.host("a", START))
        self.assertEqual(self.runs(), [START])

    def test_a_job_that_one_with_another_period_displaces_warns(self) -> None:
        def expect_warning(now: int) -> None:
            self.expect_exit("a", self.host("a", now, "--once-per", "1d", "--quiet"), 0)
            self.assertRegex(self.read("a.out"), '^Warning: .*skipped.*"svc".*another name')

        midnight = START - START % 86400
        first = self.long_job(midnight - PERIOD)
        expect_warning(midnight)  # the lock is taken
        self.finish("long", first)
        for now in (midnight, midnight + PERIOD):  # at midnight, both periods begin
            self.expect_silence("b", self.host("b", now))
            expect_warning(now)
        self.assertEqual(self.runs(), [midnight - PERIOD, midnight, midnight + PERIOD])

    def test_periods_that_begin_during_a_wait_are_no_clock_error(self) -> None:
        holder = self.long_job(START)
        self.kvctl("del", "svc.period")
        waiter = self.spawn("a", "kvctl", "lock", "svc", "--once-per", "1s", "--wait", "1m", "--",
                            "false")
        eventually("it waits", lambda: len(self.tokens()) == 2)
        later = int(time.time()) + 2
        eventually("the period after the next begins", lambda: time.time() >= later)
        self.member.client.put(KEY, b"%d" % later)
        self.finish("long", holder)
        self.expect_exit("a", waiter, 0)

    def test_a_running_job_makes_the_next_period_skip_or_wait(self) -> None:
        first = self.long_job(START)
        for options in ([], ["--wait", "100ms"]):
            self.expect_exit("a", self.host("a", START + PERIOD, *options), 0)
        self.assertEqual((self.runs(), self.record()[0][0]), ([START], b"%d" % START))
        waiters = {name: self.host(name, START + PERIOD, "--wait", "1m") for name in "ab"}
        eventually("both wait", lambda: len(self.tokens()) == 3)
        self.finish("long", first)
        for name, host in waiters.items():
            self.expect_exit(name, host, 0)
        self.assertEqual((self.runs(), self.tokens()), ([START, START + PERIOD], []))

    def test_a_failed_job_keeps_its_exit_code_and_uses_its_period(self) -> None:
        self.expect_exit("a", self.host("a", START, then="exit 121"), 121)
        self.expect_silence("a", self.host("a", START))
        self.assertEqual(self.runs(), [START])

    def test_a_job_runs_once_inside_the_same_lock(self) -> None:
        inner = ("kvctl", "lock", "svc", "--once-per", "8760h", "--", "sh", "-c", "echo 1 >>runs")
        self.expect_error(self.spawn("a", "kvctl", "lock", "svc", "--shared", "--", *inner), ERROR,
                          "would wait for itself")
        for _ in range(2):
            self.expect_silence("b", self.spawn("b", "kvctl", "lock", "svc", "--", *inner))
            self.assertEqual((self.runs(), self.tokens()), ([1], []))

    def test_invalid_options(self) -> None:
        for options in (["--shared"], ["--slots", "2"], ["--once-per", "0"],
                        ["--once-per", "1500ms"], ["--once-per", "-5"], ["--once-per", "often"]):
            self.expect_error(self.host("a", START, *options), ARGUMENTS, "--once-per")
        self.expect_error(self.spawn("a", "kvctl", "lock", "svc", "--once-per", "5m"), ARGUMENTS,
                          "needs a command")
        self.assertEqual((self.runs(), self.record()), ([], []))

    @needs_managed
    def test_the_record_needs_its_own_permission(self) -> None:
        self.act_as("cron", "readwrite svc/ --prefix")
        for permission in ("read", "readwrite"):
            self.expect_error(self.host("a", START), ERROR, "svc.period.*permission denied")
            self.cluster.kvctl("role", "grant-permission", "cron", permission, "svc.period")
        self.assertEqual(self.runs(), [])
        for _ in range(2):
            self.expect_silence("a", self.host("a", START))
        self.assertEqual(self.runs(), [START])


@manual("the relay reads the requests")
class Faults(Case):
    def relayed_host(self, *options: str) -> Host:
        return self.host("a", START, "--context", "relay", "--fixed-endpoints", *options)

    def lose_the_reply(self, *options: str) -> Host:
        self.relay.last_request = b"%d" % START
        host = self.relayed_host(*options)
        eventually("the record is written", self.record)
        return host

    def test_a_lost_reply_is_asked_for_again(self) -> None:
        host = self.lose_the_reply()
        self.relay.reset()
        self.expect_silence("a", host)
        self.assertEqual((self.runs(), self.record()), ([START], [(b"%d" % START, 1, 0)]))

    def test_an_unknown_outcome_starts_no_job(self) -> None:
        host = self.lose_the_reply("--command-timeout", "5s")
        self.relay.reset(refuses=True)
        self.expect_error(host, OUTCOME, "the job was not started")
        self.expect_silence("b", self.host("b", START))
        self.assertEqual(self.runs(), [])

    def hold_the_write(self) -> Host:
        self.relay.held_request = b"%d" % START
        host = self.relayed_host()
        eventually("the write is sent", self.relay.holds.is_set)
        return host

    def test_a_host_that_lost_the_lock_records_nothing(self) -> None:
        host = self.hold_the_write()
        self.force_release(self.tokens()[0])
        self.relay.held_request = b""
        self.expect_error(host, LOST, "the job was not started")
        self.assertEqual((self.runs(), self.record()), ([], []))

    def test_a_record_that_appears_under_the_lock_is_respected(self) -> None:
        """Parallel nested calls share a reentrant lock, so one of them can write it."""
        host = self.hold_the_write()
        self.member.client.put(KEY, b"%d" % START)
        self.relay.held_request = b""
        self.expect_silence("a", host)
        self.assertEqual(self.runs(), [])


@manual("the relay reads the requests")
class QuorumLoss(Case):
    size = 2

    def test_no_quorum_is_an_error_and_no_skip(self) -> None:
        self.long_job(START)
        self.relay.held_request = b"the-waiter"
        waiter = self.host("a", START + PERIOD, "--wait", "1s", "--owner", "the-waiter",
                           "--context", "relay", "--fixed-endpoints", "--command-timeout", "5s")
        eventually("it asks for the lock", self.relay.holds.is_set)
        self.cluster.members[1].kill()
        self.relay.held_request = b""
        self.expect_error(waiter, CONNECTION, "")
        self.expect_error(self.host("a", START, "--command-timeout", "1s"), CONNECTION,
                          "the job was not started")
        self.write("long.stop")
        self.assertEqual(self.runs(), [START])


if __name__ == "__main__":
    print("seed %d" % SEED, flush=True)
    report.main()
