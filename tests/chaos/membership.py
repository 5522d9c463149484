"""Changes the membership with kvctl, as an operator does, and compares the expected member list
with each member's."""

import json
import subprocess
import time

from tests.chaos.group import Broken
from tests.harness import kvctl
from tests.harness.pace import PACE

USERS_PASSWORD = "chaos"  # tests/chaos/clients/caller.h
CHANGE_SECONDS = 30       # includes the snapshot transfer to a new member
POLL_SECONDS = 0.1


class Membership:
    def __init__(self, group, has_users):
        self.group = group
        self.user = ["--user", "root:" + USERS_PASSWORD] if has_users else []
        self.words = None    # arguments of the running command
        self.process = None
        self.last_error = ""  # error output of its last attempt

    def command(self, members, *words):
        return kvctl.command(members, *self.user, *words)

    def begin(self, *words):
        """Starts kvctl member ... against any members, including unreachable ones."""
        self.words = words
        self.process = subprocess.Popen(
            self.command(self.group.members, "member", *words), stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)

    def stop(self):
        """Interrupts the command, as closing the terminal does."""
        if self.process:
            self.process.kill()
            _, said = self.process.communicate()
            self.last_error = "; kvctl: " + said.strip() if said else ""
            self.process = None

    def retry_failed(self):
        """Repeats a failed command, as an operator would."""
        if self.process and self.process.poll():
            self.stop()
            self.begin(*self.words)

    def ask(self, member, *words):
        """One member's response, or None."""
        asked = subprocess.run(self.command([member], *words, "-w", "json"), text=True,
                               capture_output=True, check=False)
        return json.loads(asked.stdout) if asked.returncode == 0 else None

    def reported_by(self, member):
        """The member list that it reports, and whether it is a voter."""
        told = self.ask(member, "member", "list", "--consistency", "s")
        status = self.ask(member, "endpoint", "status")
        if told is None or status is None:
            return ["no answer"]
        found = [row(one.get("name", "?"), *one["peerURLs"]) for one in told["members"]]
        if status[0]["Status"].get("isLearner"):
            found.append("%s has no vote" % member.name)
        return sorted(found)

    def differences(self):
        wanted = sorted(row(one.name, one.peer_url) for one in self.group.members)
        told = {member.name: self.reported_by(member) for member in self.group.members}
        return ["%s says: %s" % (name, ", ".join(said))
                for name, said in told.items() if said != wanted]

    def wait(self):
        """Waits until every member reports exactly the expected members."""
        deadline = PACE.clock() + CHANGE_SECONDS
        while True:
            self.group.watch()
            found = self.differences()
            if not found:
                break
            if PACE.clock() > deadline:
                raise Broken("within %g s the members are those that were asked for: %s" % (
                    CHANGE_SECONDS, ", ".join(one.name for one in self.group.members)),
                             "; ".join(found) + self.last_error)
            self.retry_failed()
            time.sleep(POLL_SECONDS)
        self.stop()


def row(name, *peer_urls):
    return "%s at %s" % (name, " ".join(peer_urls))
