#!/usr/bin/env tests/tools/python
"""The commands of docs/locks.md run as printed, and have the effects that the page describes."""

import re

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]


class Locks(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.must("app", "mkdir conf && echo 'port = 8080' >conf/server.ini")
        self.release_a_stuck_lock()
        self.fence()
        self.share()
        self.elect()
        self.nest()
        self.leave_a_daemon()
        fence = self.must("app", "kvctl lock /app/shop/deploy --detach --ttl 1h")
        self.follow("locks-reference.md", "Locks and configuration commands")
        self.must("app", "kvctl unlock " + fence)
        self.assert_followed("locks.md")
        self.assert_followed("locks-reference.md")

    def wait_for(self, lock, state):
        eventually("%s has %s" % (lock, state),
                   lambda: state in self.must("app", "kvctl lock show /locks/app/" + lock),
                   SECONDS, 0.1)

    def script(self, name, text):
        path = self.machines["app"].path("/root/" + name)
        path.write_text("#!/bin/sh\n%s\n" % text, "utf-8")
        path.chmod(0o755)

    def release_a_stuck_lock(self):
        self.follow("locks.md", "List locks, and see who holds a lock",
                    before={"lock list": lambda: self.wait_for("deploy", "1 holding")})
        holder = self.background[-1]
        self.follow("locks.md", "Try a lock, or wait with a timeout", failing="deploying")
        self.must("app", "kvctl lock /locks/app/deploy --try -- true; [ $? = 121 ]")
        waiter = self.start("app", "kvctl lock /locks/app/deploy -- true")
        self.wait_for("deploy", "1 waiting")
        self.examples["token 2"] = lambda text: re.search(r"token \d+", text)[0]
        self.follow("locks.md", "Releasing a stuck lock")
        self.assertEqual((holder.wait(SECONDS), waiter.wait(SECONDS)), (122, 0))
        self.follow("locks.md", "Choose a lock's TTL: what happens when the holder crashes")

    def fence(self):
        for example in ("deploy:10", "deploy:16"):
            self.examples[example] = lambda text: re.search(r"deploy:\d+", text)[0]
        self.follow("locks.md", "Fencing tokens", failing="late")
        self.assertEqual(self.must("app", "kvctl get /app/state --print-value-only"), "done\n")
        self.follow("locks.md", "Fencing a deployment")
        self.follow("locks.md", "Lock in one step and unlock in another")
        self.follow("locks.md", "Extend or renew a detached lock")
        self.must("app", 'kvctl unlock "$(jq -r .fence lock.json)"; [ $? = 7 ]')

    def share(self):
        self.follow("locks.md", "Limit concurrent jobs with a semaphore", failing="--try",
                    before={"--try": lambda: self.wait_for("builds", "2 holding")})
        self.follow("locks.md", "Use a read-write lock", failing="--try",
                    before={"reading": lambda: self.wait_for("data", "1 holding")})

    def elect(self):
        self.follow("locks.md", "Leader election")
        leader, listener = self.background[-2:]
        self.start("app", "kvctl elect /locks/app/scheduler web-2 -- sleep 600")
        self.wait_for("scheduler", "1 waiting")
        leader.process.terminate()
        listener.wait_line("web-2", SECONDS)

    def nest(self):
        outer, inner = self.follow("locks.md", "Nested and reentrant locks")[0].split()
        self.assertEqual(outer, inner)
        until = "until kvctl lock show /locks/app/b | grep -q '%s'; do sleep 0.1; done\n"
        self.script("other", until % "1 holding" + "kvctl lock /locks/app/b -- true")
        self.script("migrate", until % "1 waiting")
        other = self.start("app", "kvctl lock /locks/app/a -- ./other")
        self.wait_for("a", "1 holding")
        self.follow("locks.md", "Deadlock detection", failing="migrate")
        self.assertEqual(other.wait(SECONDS), 0)

    def leave_a_daemon(self):
        self.script("daemon", "echo $$; exec sleep 120")
        self.follow("locks.md", "When the lock is released")
        eventually("the daemon runs", lambda: self.must("app", "cat daemon.log"), SECONDS)
        self.must("app", 'kill "$(cat daemon.log)"')


if __name__ == "__main__":
    manual.main()
