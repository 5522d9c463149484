#!/usr/bin/env tests/tools/python
"""kvctl get --wait through compactions, outages and failures of its member."""

import contextlib

from tests.harness import report
from tests.harness.cli import ARGUMENTS, CONDITION, CONNECTION, ERROR, INPUT, OK
from tests.harness.cli_relay import Case
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.cluster import eventually
from tests.harness.relay import RelayedAppCluster

STAGE = 2
NEEDS = ["servers"]

WAIT = ("get", "ready", "--debug", "--wait", "1h")


class Wait(Case):
    def exits(self, code, *args):
        self.expect_exit("get", self.spawn("get", "kvctl", *args), code)

    @needs_managed
    def test_exit_codes_and_formats(self):
        self.member.client.put(b"/app/k", b"v")
        self.act_as("app", "read /app/ --prefix")
        for options in ((), ("-w", "json"), ("-w", "raw"), ("--keys-only",)):
            self.assertEqual(self.kvctl("get", "/app/k", "--wait", "1h", *options),
                             self.kvctl("get", "/app/k", *options))
        self.exits(CONDITION, "get", "/app/none", "--wait", "0")
        self.exits(CONDITION, "get", "/app/none", "--wait", "300ms")
        self.exits(ERROR, *WAIT)
        for word in "z --prefix --from-key --rev=1 --at=2h --min-mod-rev=1 --count-only".split():
            self.exits(ARGUMENTS, *WAIT, word)
        for option, code in (("", OK), ("--wait 0", INPUT)):
            script = rf"printf '\nget /app/k {option}\n\n\n' | kvctl txn"
            self.expect_exit("txn", self.spawn("txn", "sh", "-c", script), code)

    @manual("the relay reads the requests")
    def test_a_put_between_the_read_and_the_watch_is_seen(self):
        requests = []

        def put_before_the_watch(data):
            if b"ready" in data:
                requests.append(data)
                if len(requests) == 2:
                    self.member.client.put(b"ready", b"yes")

        self.relay.on_request = put_before_the_watch
        self.expect_exit("get", self.start("get", *WAIT), OK)
        self.assertEqual(len(requests), 3, "a read, a watch and a read")

    def test_a_compacted_put_is_seen(self):
        waiter = self.start("get", *WAIT, "--fixed-endpoints")
        self.await_output("get", "Watch")
        self.relay.reset(refuses=True)
        self.member.client.put(b"ready", b"yes")
        self.compact()
        self.relay.reset()
        self.expect_exit("get", waiter, OK)
        self.assertIn("ready\nyes\n", self.read("get.out"))

    @manual("the relay reads the requests")
    def test_an_outage_at_the_deadline_is_not_absence(self):
        requests = []

        def fail_after_the_read(data):
            requests.append(b"ready" in data)
            if sum(requests) == 2:
                self.relay.reset(refuses=True)

        self.relay.on_request = fail_after_the_read
        waiter = self.start("get", *WAIT[:-1], "2s", "--fixed-endpoints", "--command-timeout=2s")
        self.expect_exit("get", waiter, CONNECTION)

    def test_it_may_start_before_the_cluster(self):
        self.member.kill()
        waiter = self.spawn("get", "kvctl", *WAIT, "--command-timeout=2s")
        impatient = self.spawn("impatient", "kvctl", *WAIT[:-1], "3s", "--command-timeout=1s")
        self.expect_exit("impatient", impatient, CONNECTION)
        self.cluster.start_and_wait()
        self.kvctl("put", "ready", "yes")
        self.expect_exit("get", waiter, OK)

    @needs_managed
    def test_a_paused_or_isolated_member(self):
        cluster = self.enterContext(RelayedAppCluster("get-wait")).start_and_wait()
        self.env.update(KVCTL_CONTEXTS_FILE=cluster.app.contexts_file, KVCTL_CONTEXT="app")
        leader, victim = cluster.leader(), cluster.followers()[0]
        both = f"--endpoints={victim.client_url},{leader.client_url}"
        alone = ("--endpoints", victim.client_url, "--fixed-endpoints")

        def outlasts(key, fault):
            waiter = self.spawn(key, "kvctl", "get", key, "--debug", "--wait=1h", both)
            self.await_output(key, "Watch")
            fault()
            eventually("the key is written", lambda: leader.client.put(key.encode(), b"yes"))
            self.expect_exit(key, waiter, OK)

        with contextlib.ExitStack() as stack:
            stack.callback(victim.resume)
            outlasts("paused", victim.pause)
        cluster.wait_ready()
        outlasts("ready", victim.isolate)

        waiter = self.spawn("alone", "kvctl", *WAIT, *alone, "--command-timeout=2s")
        self.exits(ERROR, "get", "ready", "--wait=2s", *alone, "--command-timeout=3s")
        self.assertIn("no leader", self.read("get.out"))
        victim.relay.cut = False
        self.expect_exit("alone", waiter, OK)


if __name__ == "__main__":
    report.main()
