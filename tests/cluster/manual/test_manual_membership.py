#!/usr/bin/env tests/tools/python
"""Runs the commands of membership.md as printed; see harness/manual.py."""

import re

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]

# In cluster/recovery/test_runbooks*.py.
ELSEWHERE = {
    "membership.md": ("Move a member to a new machine", "Announce a new IP address manually"),
    "membership-reference.md": ("A member is ahead after all VMs were rolled back",),
    "backup-reference.md": ("Test copies with --force",),
}


def until(what, condition):
    return eventually(what, condition, SECONDS, 0.3)


class Membership(manual.PageTest):
    def output(self, prompt, command):
        """Of a command that may fail."""
        return self.machines[prompt].run(*manual.in_shell(command)).stdout

    def ids(self):
        listed = self.must("admin", "kvctl member list").splitlines()
        return {line.split(", ")[2]: line.split(", ")[0] for line in listed}

    def check(self, *names):
        self.wait_healthy("admin")
        self.assertCountEqual(self.ids(), names)
        self.assertEqual(self.must("app", "kvctl get /app/ --prefix"), "/app/kept\nyes\n")

    def erase_m4(self):
        self.must("admin", "kvctl member remove m4")
        self.machines["m4"].stop()
        self.machines["m4"].install()

    def lose_quorum(self):
        for name in ("m1", "m2", "m3"):  # whichever survives has the key
            self.must(name, "kvctl cert renew && kvctl get /app/kept --context kvd --endpoints "
                            "https://%s:2379" % self.machines[name].address)
        for name in ("m2", "m3"):
            self.machines[name].stop()
        until("m1 has no leader", lambda: "no leader" in self.output("m1", "kvctl endpoint status"))

    def routine(self):
        self.follow("membership.md", "List the members (nodes)")
        self.follow("membership.md", "Change the leader")
        self.wait_healthy("admin")
        self.assertRegex(self.follow("membership.md", "Find out who is the leader")[0],
                         r"\nm2 +leader ")
        self.follow("membership.md", "Start and stop a member")
        self.check("m1", "m2", "m3")
        self.follow("membership.md", "Catch-up after downtime")

    def fourth_member(self):
        self.follow("membership.md", "Add a member (node)")
        self.follow("membership.md", "Settings of a new member")
        self.examples["b994519bd74d6f24"] = self.ids()["m4"]
        self.follow("membership.md", "Remove a member (node)")
        until("m4 exits", self.machines["m4"].stays_down)
        self.follow("membership.md", "When a membership change is complete", failing="remove")
        self.check("m1", "m2", "m3")
        self.follow("membership.md", "Reuse a former member's machine")
        self.check("m1", "m2", "m3", "m4")
        self.erase_m4()

        self.must("m4", "kvd init --address 10.0.0.4")
        self.tokens += re.findall(r"kvdt1_\S+", self.must("admin", "kvctl invite"))
        self.assertIn("a cluster of its own", self.output("m4", "kvd join " + self.tokens[-1]))
        self.follow("membership.md", "Correct a setup mistake")
        self.check("m1", "m2", "m3", "m4")
        self.erase_m4()

    def copy(self):
        until("m1 has a backup",
              lambda: "  to  " in self.must("m1", "kvctl snapshot list /var/backups/kvd"))
        self.follow("backup-reference.md", "Clone a cluster for testing")

    def mistaken_recovery(self):
        self.lose_quorum()
        self.follow("membership-reference.md", "Authentication without a quorum")
        self.must("m1", "kvd init --from-survivor && kvctl put /app/lost yes")
        for name in ("m2", "m3"):
            self.machines[name].start()
            until(name + " yields", lambda name=name: re.search(
                name + " .* has yielded", self.output("admin", "kvctl doctor")))
        self.follow("membership.md", "Dropped members", failing="doctor")
        self.follow("membership.md", "Undo a recovery")
        self.check("m1", "m2", "m3")

    def failures(self):
        self.lose_quorum()
        self.follow("membership.md", "Recover from quorum loss")
        self.check("m1", "m2", "m3")

        former_id = self.ids()["m3"]
        self.must("m3", "systemctl stop kvd && rm -r /var/lib/kvd/*")
        self.follow("membership.md", "Rejoin after a disk failure")
        until("m3 has a new ID", lambda: self.ids().get("m3", former_id) != former_id)
        self.check("m1", "m2", "m3")

    def addresses_and_names(self):
        self.must("m3", "ip address add 10.0.0.13/24 dev eth0")
        self.follow("membership.md", "Change a member's address")
        urls = "m3, https://10.0.0.13:2380, https://10.0.0.13:2379"
        until("m3 announces its URLs", lambda: urls in self.must("admin", "kvctl member list"))
        self.follow("membership.md", "Update the clients' endpoints", before={
            "login": lambda: self.assertIn("10.0.0.13", self.must("app", "kvctl context show"))})
        self.follow("membership.md", "Rename a member")
        self.check("m1", "db2", "m3")
        self.machines["m3"].stop()
        self.follow("membership.md", "Replace a member")
        self.check("m1", "db2", "m4")

    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.must("app", "kvctl put /app/kept yes")
        self.routine()
        self.fourth_member()
        self.copy()
        self.mistaken_recovery()
        self.failures()
        self.addresses_and_names()
        for page, headings in ELSEWHERE.items():
            self.assert_followed(page, *headings)


if __name__ == "__main__":
    manual.main()
