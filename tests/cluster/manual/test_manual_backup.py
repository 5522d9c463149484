#!/usr/bin/env tests/tools/python
"""The commands of backup.md, run as printed. A directory stands in for the bucket here;
cluster/incidents runs the same upload command and rclone.conf against an object store."""

import json
import re
import shutil
import time

import yaml

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS
from tests.operator.machines import BACKUPS, CONFIG, TRUST

STAGE = 2
NEEDS = ["servers"]

BUCKET = "/run/s3/kvd"


class Backup(manual.PageTest):
    def put(self, key, value):
        printed = self.must("m1", "kvctl put %s %s -w json" % (key, value))
        return int(json.loads(printed)["header"]["revision"])

    def assert_value(self, key, value, prompt="m1"):
        self.assertEqual(self.must(prompt, "kvctl get --print-value-only " + key).strip(), value)

    def wait_archived(self, marker, directory=BACKUPS, prompt="m1"):
        """Writes the marker, and waits until the backups in the directory can restore it."""
        revision = self.put("greeting", marker)

        def is_archived():
            listed = self.must(prompt, "kvctl snapshot list " + directory)
            return any(int(end) >= revision for end in re.findall(r"(?m) to .* (\d+)$", listed))

        eventually("%s has revision %d" % (directory, revision), is_archived, SECONDS, 0.3)

    def copy(self, source, path, target, name):
        shutil.copy(self.machines[source].path(path), self.machines[target].path("/root/" + name))

    def stop_members(self):
        for prompt in ("m1", "m2", "m3"):
            self.machines[prompt].stop()

    def set_filter(self, heading):
        self.configure("m1", "backup.md", heading)
        self.must("m1", r'sed -i "s/age1\.\.\./$(age-keygen -y /etc/kvd/backup.key)/" ' + CONFIG)

    def inspect_backups(self):
        for prompt in ("m1", "m2", "m3"):
            self.wait_archived("first", prompt=prompt)
        self.follow("backup.md", "Automatic backups")
        eventually("the members report their backups",
                   lambda: " yet" not in self.must("admin", "kvctl doctor"), SECONDS, 0.3)
        self.follow("backup.md", "Verify and monitor backups")
        self.follow("backup.md", "Manual backups (snapshots)")
        self.must("admin", "zcat kvd.db.gz >unpacked.db")
        for name in ("kvd.db", "unpacked.db"):
            status = self.must("admin", "kvctl snapshot status " + name)
            self.assertEqual(status.split(", ")[2], "3")
        self.follow("backup.md", "Test a backup (restore drill)")

    def go_back_in_time(self):
        target = int(time.time()) + 1
        eventually("the target has passed", lambda: time.time() > target + 1)
        self.examples["2026-12-18 14:05"] = time.strftime("%F %T", time.gmtime(target))
        self.follow("backup.md", "Recover deleted keys or a deleted prefix")
        self.assert_value("/app/mode", "fast")
        self.put("/app/mode", "bad")
        self.follow("backup.md", "Revert a prefix to an earlier time")
        self.assert_value("/app/mode", "fast")
        self.follow("backup.md", "Restore single keys from a backup file")
        self.assert_value("/old/mode", "fast")
        self.wait_archived("too-late")
        self.follow("backup.md", "Point-in-time recovery")
        self.assert_value("greeting", "first", "admin")

    def restore(self):
        self.wait_archived("latest")
        self.follow("backup.md", "Restore a cluster",
                    before={"endpoint health": lambda: self.wait_healthy("admin")})
        self.assert_value("greeting", "latest", "admin")
        self.follow("backup.md", "Restore all members from VM snapshots")
        self.stop_members()
        self.copy("admin", "/root/kvd.db", "m1", "kvd.db")
        self.follow("backup.md", "Restore a snapshot file")
        self.assert_value("greeting", "first")

    def change_schedule(self):
        self.configure("m1", "backup.md", "Change the backup schedule and retention")
        self.follow("backup.md", "Change the backup schedule and retention")

    def restore_from_off_site(self):
        self.assertEqual(
            yaml.safe_load(manual.block("backup.md", "Off-site backups (S3, rsync)", "yaml")),
            yaml.safe_load(manual.block("guide/backups.md", "Copy backups off-site", "yaml")))
        self.must("m1", "install -d -o nobody " + BUCKET)
        for prompt in ("m1", "m4"):
            self.machines[prompt].environment["RCLONE_CONFIG"] = ""
            self.must(prompt, "rclone config create s3 alias remote=/run/s3"
                              " --config /etc/kvd/rclone/rclone.conf")
        self.configure("m1", "backup.md", "Off-site backups (S3, rsync)")
        self.follow("backup.md", "Off-site backups (S3, rsync)",
                    before={"rclone lsf": lambda: self.wait_archived("off-site", BUCKET)})
        # Unlike an object store, a directory shows files while they are being written.
        eventually("the upload is complete", lambda: self.must(
            "m1", "rm -rf copy && kvd init --test --dir copy --from " + BUCKET), SECONDS, 0.3)
        self.stop_members()
        self.must("m1", "cd %s && mkdir old && touch -d '31 days ago' old/{1.db,history}" % BUCKET)
        self.follow("backup.md", "Delete old off-site backups")
        self.assertEqual(self.must("m1", "cd %s && ls old && rm -r old" % BUCKET), "history\n")
        self.follow("backup.md", "Restore from S3 onto new machines")
        self.assert_value("greeting", "off-site", "admin")
        self.machines["m4"].stop()
        self.must("m1", "sed -i '/^backup-sync:/,$d' " + CONFIG)

    def encrypt(self):
        self.follow("backup.md", "Encrypt backups", before={
            "systemctl": lambda: self.set_filter("Encrypt backups"),
            "basename": lambda: eventually("an encrypted backup", lambda: list(
                self.machines["m1"].path(BACKUPS).glob("*/*.db.piped")), SECONDS)})
        self.wait_archived("encrypted")
        self.stop_members()
        self.follow("backup.md", "Restore encrypted backups")
        self.assert_value("greeting", "encrypted")

    def move_and_compress(self):
        self.must("m1", "mount -t tmpfs none /mnt && mkdir /mnt/backup")
        self.set_filter("Compress backups")
        self.configure("m1", "backup.md", "Move backups to another disk or directory")
        self.follow("backup.md", "Move backups to another disk or directory")
        self.wait_archived("moved", "/mnt/backup")
        back = yaml.safe_load(manual.block("backup.md", "Compress backups", "yaml"))
        for number, directory in enumerate(("/mnt/backup", BACKUPS)):
            self.must("m1", 'kvctl recover /app/ --to-prefix /%d/ --pipe "%s" --from '
                            "$(ls %s/*/*.db.piped | tail -1)"
                      % (number, back["backup-pipe-back"], directory))
            self.assert_value("/%d/mode" % number, "fast")

    def test_every_command_runs_as_printed(self):
        self.examples.update({"chown kvd": "chown nobody", "chown -R kvd": "chown -R nobody"})
        self.install_as_in_the_guide()
        self.put("/app/mode", "fast")
        self.put("/app/owner", "payments")
        for prompt in ("m1", "m4"):
            self.copy("m1", TRUST + "/ca.key", prompt, "saved-ca.key")
        self.inspect_backups()
        self.go_back_in_time()
        self.restore()
        self.change_schedule()
        self.restore_from_off_site()
        self.encrypt()
        self.move_and_compress()
        self.assert_followed("backup.md")


if __name__ == "__main__":
    manual.main()
