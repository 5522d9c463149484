#!/usr/bin/env tests/tools/python
"""Follows the guide in order, on machines with its addresses and the packages' paths.

Each command runs in a shell as it is printed, and must print the lines that follow it. The only
placeholders are TOKEN and the examples' time and entry. The test itself does only what the guide's
prose asks for. The machines are those of tests/operator, so the test needs root.
test_runbooks_backup.py runs the off-site command.
"""

import pathlib
import re
import subprocess
import time
import unittest

from tests.harness import fatal_bug, manual
from tests.harness.cluster import ROOT, eventually, reference_etcd
from tests.harness.managed import SECONDS
from tests.harness.managed_runbook import console_steps, missing_lines
from tests.harness.process import Running
from tests.operator.machines import BACKUPS

STAGE = 2
NEEDS = ["servers"]

GUIDE = pathlib.Path(ROOT, "docs/guide")
EXAMPLE_TIME = '"2026-12-18 14:05"'
PROMPTS = ("m1", "m2", "m3", "m4", "app", "admin", "prometheus")


class Pages(unittest.TestCase):
    def test_next_links_follow_the_order_of_the_readme(self):
        row = re.search(r"^\| \| Guide.*", pathlib.Path(ROOT, "README.md").read_text("utf-8"),
                        re.MULTILINE)[0]
        pages = [pathlib.Path(ROOT, name).resolve() for name in re.findall(r"\((\S+\.md)\)", row)]
        linked = [(page.parent / name).resolve() for page in pages
                  for line in re.findall(r"^Next: .*", page.read_text("utf-8"), re.MULTILINE)
                  for name in re.findall(r"\((\S+\.md)\)", line)]
        self.assertEqual(list(dict.fromkeys(linked)), pages[1:])

    def test_wrong_documented_output_is_detected(self):
        printed = "kept 7 keys in /tmp/a\nOK\n"
        self.assertEqual(missing_lines("kept 12 keys in ...\n...\nOK\n", printed), [])
        for line in ("lost 7 keys", "kept all keys", "7 keys", "OK ... again"):
            self.assertEqual(missing_lines(line, printed), [line])

    def test_the_guide_and_the_examples_use_no_frozen_feature(self):
        frozen = (r"--signal|--backup\s|--group|--profile|kvd init .*--force"
                  r"|release rollback \S+( -|\n)|deploy/(compose|kubernetes)")
        listed = subprocess.run(["find", GUIDE, ROOT + "/README.md", ROOT + "/examples", "-name",
                                 "*.md", "-o", "-name", "*.sh"], stdout=subprocess.PIPE, text=True,
                                check=True).stdout.splitlines()
        self.assertIn(str(GUIDE / "install.md"), listed)
        self.assertEqual([path for path in listed
                          if re.search(frozen, pathlib.Path(path).read_text("utf-8"))], [])


class Guide(manual.PageTest):
    PROMPTS = PROMPTS

    def pass_second(self):
        """Returns after the present second has ended, with its time."""
        second = int(time.time())
        time.sleep(max(0, second + 1.05 - time.time()))
        return time.strftime('"%F %T"', time.gmtime(second))

    def wait_archived(self):
        revision = int(re.search(r'"revision":(\d+)',
                                 self.must("m1", "kvctl put /last x -w json"))[1])
        eventually("m1 archives revision %d" % revision, lambda: any(
            int(end) >= revision for end in re.findall(
                r"(?m) to .* (\d+)$", self.must("m1", "kvctl snapshot list " + BACKUPS))),
            SECONDS, 0.3)

    # ---- the pages ----

    def users(self):
        self.follow("guide/users.md", "Add an administrator")
        self.follow("guide/users.md", "Log in from a laptop or workstation")
        self.follow("guide/users.md", "Add a user")
        self.follow("guide/users.md", "Check", failing="/other")

    def configuration(self):
        page = "guide/configuration.md"
        self.must("admin", "mount -t tmpfs none /srv && mkdir /srv/conf &&"
                           "echo 'port = 8080' >/srv/conf/server.ini")
        self.follow(page, "Publish a release")

        server = '#!/bin/sh\ncat "$KVD_RELOAD_DIR/server.ini"; exec sleep 900'
        self.must("app", "mount -t tmpfs none /srv && echo '%s' >/srv/server &&"
                         "chmod +x /srv/server" % server)
        self.follow(page, "Run a program with it", before={"release status": lambda: eventually(
            "the host runs v1", lambda: "1 host" in self.must("admin", "kvctl release status /web"),
            SECONDS, 0.3)})
        with self.background.pop() as host:
            host.wait_line("port = 8080", SECONDS)
            self.must("admin", "echo 'port = 9090' >/srv/conf/server.ini")
            self.follow(page, "Publish a change")
            self.follow(page, "Roll back")
            self.assertEqual(host.lines, ["port = 8080", "port = 9090", "port = 8080"])
            self.follow(page, "Check")

    def locks(self):
        self.follow("guide/locks.md", "Run a command under a lock")
        self.follow("guide/locks.md", "Fence the job's writes", failing="late")
        self.follow("guide/locks.md", "Check")

    def monitoring(self):
        page = "guide/monitoring.md"
        self.configure("m1", page, "Serve metrics")
        self.follow(page, "Serve metrics")
        self.follow(page, "Check")

    def backups(self):
        self.wait_archived()
        self.must("m1", "cp /var/lib/kvd-trust/ca.key saved-ca.key")
        self.follow("guide/backups.md", "Test a restore")
        self.follow("guide/backups.md", "Check")

    def disaster(self, heading):
        self.follow("guide/disasters.md", heading)
        self.must("admin", "kvctl cert renew")
        self.assertEqual(self.follow("guide/disasters.md", "Check")[0].count("is healthy"), 3)
        self.assertEqual(self.must("app", "kvctl get /app/changed --print-value-only"), "good\n")

    def disasters(self):
        m1, m2, m3, m4 = (self.machines[name] for name in PROMPTS[:4])
        self.must("app", "kvctl put /app/changed good")
        self.examples[EXAMPLE_TIME] = self.pass_second()
        self.must("app", "kvctl put /app/changed bad && kvctl del /app/mode")
        self.disaster("Recover keys")

        m3.power_off()
        self.disaster("Replace a member")

        m2.stop()
        m4.power_off()
        m3.install()
        m3.power_on()
        self.disaster("Recover from quorum loss")

        self.wait_archived()
        bug = fatal_bug.build("/run/bin")
        for machine in (m3, m2, m1):
            machine.stop()
            machine.environment["LD_PRELOAD"] = bug
        self.disaster("Restore a cluster")
        self.fail_every_member()

        self.wait_archived()
        self.pass_second()
        self.examples[EXAMPLE_TIME] = self.pass_second()
        self.must("app", "kvctl put /app/changed bad")
        self.wait_archived()
        self.look_at_the_past()
        self.disaster("Point-in-time recovery")

    def fail_every_member(self):
        """The bug stays in every member and in the restore."""
        members = [self.machines[name] for name in PROMPTS[:3]]
        holder = self.start("app", "kvctl lock /locks/app/held --ttl 10m -- sh -c "
                                   "'echo $KVD_LOCK_TOKEN; while [ ! -e done ]; do sleep 1; done'")
        writers = [self.start("app", "sh -c 'i=0; while i=$((i+1)); [ ! -e done ]; do kvctl put "
                                     "/app/w/%d-$i x >&2 && echo /app/w/%d-$i; sleep 0.1; done'"
                              % (number, number)) for number in range(2)]
        eventually("the clients work", lambda: holder.lines and all(
            len(writer.lines) > 2 for writer in writers), SECONDS)
        lease = self.must("app", "kvctl lease grant 600").split()[1]
        sender = self.start("app", "kvctl put /app%s x --lease %s" % (fatal_bug.ABORTS, lease))

        def failures():
            return [fatal_bug.events(pathlib.Path(member.log_path).read_text("utf-8"))
                    for member in members]

        eventually("m1 fails again after its restart", lambda: len(failures()[0]) > 1, SECONDS)
        event = failures()[0][0]
        self.assertEqual((event["request"], event["user"]), ("put", "app"))
        self.assertIn(self.machines["app"].address, event["address"])
        sender.process.kill()
        self.examples["1207:1"] = fatal_bug.place(event)
        self.assertEqual(event["remedy"],
                         "kvd init --from /var/lib/kvd --stop-before " + fatal_bug.place(event))

        self.disaster("Restore before a failed command")
        for member in members:
            member.unit.crash = None
        self.must("app", "kvctl lock /locks/app/held --try -- true; [ $? = 121 ] && touch done")
        self.assertEqual([client.process.wait(SECONDS) for client in (holder, *writers)], [0] * 3)
        keys = self.must("app", "kvctl get /app/ --prefix --keys-only").split()
        self.assertEqual([key for writer in writers for key in writer.lines if key not in keys], [])
        self.assertNotIn("/app" + fatal_bug.ABORTS, keys)

    def look_at_the_past(self):
        """In one shell, which has the copy as a background job. The query waits for its start."""
        page, heading = "guide/disasters.md", "Look at a point in time"
        self.followed.add((page, heading))
        _, commands, documented = zip(*console_steps(page, heading))
        script = "\n".join(("set -e; trap 'kill $! 2>&- || :' EXIT", *commands))
        script = self.filled_in(script, "")
        script = script.replace(" &\n", " &\nuntil grep -qs 'ready to serve' past/log; do "
                                        "kill -0 $!; sleep 0.2; done\n")
        self.assertEqual(missing_lines("".join(documented), self.must("m1", script)), [])
        self.assertEqual(self.must("app", "kvctl get /app/changed --print-value-only"), "bad\n")

    def migration(self):
        page = "guide/migration.md"
        for name in PROMPTS[:3]:
            self.machines[name].stop()
            self.machines[name].install()
        with open("/etc/hosts", "a", encoding="ascii") as hosts:  # in the site's overlay
            hosts.write("\n10.0.0.254 etcd1\n")
        url = "http://10.0.0.254:2379"
        with Running([reference_etcd(), "--data-dir", "/run/etcd", "--listen-client-urls", url,
                      "--advertise-client-urls", url]):
            eventually("etcd stores a key", lambda: self.must(
                "m1", "kvctl --endpoints %s put /old value" % url), SECONDS, 0.3)
            self.follow(page, "Save a snapshot")
        self.follow(page, "Create the cluster")
        self.follow(page, "Enable authentication")
        self.assertEqual(self.follow(page, "Check"), ["1\n"])

    def test_every_command_runs_as_printed(self):
        self.follow("guide/install.md", "2. Create the cluster")
        self.follow("guide/install.md", "Check")
        self.users()
        self.configuration()
        self.locks()
        self.monitoring()
        self.backups()
        self.disasters()
        self.follow("upgrading.md", "Finalize the upgrade")
        self.migration()

        for path in GUIDE.glob("*.md"):
            self.assert_followed("guide/" + path.name)


if __name__ == "__main__":
    reference_etcd()  # the namespace has no network to fetch it from
    manual.main()
