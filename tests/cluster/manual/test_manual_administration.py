#!/usr/bin/env tests/tools/python
"""Runs the commands of administration.md as printed; see harness/manual.py.

The machines have no journal, so a stand-in for journalctl prints the member's real log. A stand-in
for ssh passes systemctl commands to the machine's unit, and a reload sends SIGHUP as the unit does.
"""

import pathlib
import shlex

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]

JOURNALCTL = '[ "$*" = "-u kvd -o cat" ] && exec cat %s/"$MACHINE.log"'
SSH = '[ "$1 $2 $4" = "-l root systemctl" ] && export MACHINE="m${3##*.}" && shift 3 && exec "$@"'


def install_script(name, text):
    path = pathlib.Path("/run/bin", name)
    path.write_text("#!/bin/sh\n%s\n" % text, "utf-8")
    path.chmod(0o755)


class Administration(manual.PageTest):
    def wait_logged(self, text):
        eventually("m1 logs " + text, lambda: text in self.must("m1", "journalctl -u kvd -o cat"),
                   SECONDS, 0.3)

    def reboot(self):
        self.machines["m3"].power_off()
        self.must("admin", "kvctl put during maintenance")
        self.machines["m3"].power_on()
        self.wait_healthy("admin")

    def change_settings(self):
        self.configure("m1", "administration.md", "Change the log level (debug logging)")
        self.examples["systemctl reload kvd"] = \
            "kill -HUP %d" % self.machines["m1"].unit.process.pid
        self.follow("administration.md", "Change the log level (debug logging)",
                    before={"journalctl": lambda: self.wait_logged("config-reloaded")})
        self.configure("m1", "administration.md",
                       "Change a server option (setting) in the configuration file")
        self.follow("administration.md",
                    "Change a server option (setting) in the configuration file")
        self.follow("administration.md", "Show the settings that a server is running with")

    def restart(self):
        units = [self.machines[name].unit for name in ("m1", "m2", "m3")]
        expected = [unit.starts + 1 for unit in units]
        self.follow("administration.md", "Restart all members without downtime (rolling restart)")
        self.assertEqual([unit.starts for unit in units], expected)
        self.follow("administration.md", "Reboot or patch a machine (node maintenance)",
                    before={"is-active": self.reboot})
        self.follow("administration.md", "Shut down the whole cluster")
        self.assertEqual([unit.state for unit in units], ["dead"] * 3)
        self.follow("administration.md", "Start the cluster after a shutdown or power outage",
                    before={"kvctl get": lambda: self.wait_healthy("admin")})

    def move_data(self):
        self.must("m3", "mount -t tmpfs none /mnt && mkdir /mnt/data")
        self.examples["systemctl daemon-reload"] = "true"
        self.follow("administration.md", "Move the data directory to another disk",
                    before={"endpoint health": lambda: self.wait_healthy("admin")})
        self.must("admin", "kvctl put written after-the-move")
        eventually("the new disk has the write",
                   lambda: self.must("m3", "grep -rl after-the-move /mnt/data/kvd"), SECONDS, 0.3)

    def test_every_command_runs_as_printed(self):
        install_script("journalctl", JOURNALCTL % shlex.quote(self.site.logs))
        install_script("ssh", SSH)
        pathlib.Path(self.machines["m1"].log_path).unlink(missing_ok=True)  # of an earlier run
        self.install_as_in_the_guide()
        self.follow("administration.md", "View the server's logs")
        self.restart()
        self.follow("administration.md", "Find errors and warnings in the log")
        self.change_settings()
        self.follow("administration.md", "Check which version is running")
        self.follow("administration.md", "Where the data directory and other files are stored")
        self.move_data()
        self.follow("administration.md", "Which ports to open in the firewall")
        self.follow("administration.md", "Enable shell completion (bash, zsh, fish)")
        self.must("admin", "source .bashrc && complete -p kvctl")
        self.assert_followed("administration.md")


if __name__ == "__main__":
    manual.main()
