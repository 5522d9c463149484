#!/usr/bin/env tests/tools/python
"""The warnings of kvctl doctor appear when they should, and their advice ends them."""

import json
import os
import unittest

from tests.harness import report
from tests.harness.cluster import eventually
from tests.harness.managed import ManagedCluster, ManagedMember

STAGE = 2
NEEDS = ["servers"]

UNRELATED = ("two-voters", "stalls")  # small clusters on a busy machine


def warnings(member: ManagedMember) -> list[str]:
    """Each as "KIND: TEXT". Fails unless doctor exits with code 0."""
    found = json.loads(member.kvctl("doctor", "-w", "json").stdout)["warnings"]
    return ["%(kind)s: %(text)s" % one for one in found if one["kind"] not in UNRELATED]


def configure(cluster: ManagedCluster, member: ManagedMember, *lines: str) -> None:
    """Replaces or adds these options in kvd.yaml, and starts the member with them."""
    names = tuple(line.split()[0] for line in lines)
    with open(member.config_file, encoding="utf-8") as file:
        kept = [line for line in file.read().splitlines() if not line.startswith(names)]
    with open(member.config_file, "w", encoding="utf-8") as file:
        file.write("\n".join([*kept, *lines, ""]))
    if member.running():
        member.terminate()
    cluster.start(member)
    cluster.wait_ready(member)


class Warnings(unittest.TestCase):
    def expect(self, member: ManagedMember, *patterns: str) -> None:
        def matches() -> bool:
            found = warnings(member)
            self.assertEqual(len(found), len(patterns), found)
            for text, pattern in zip(found, patterns):
                self.assertRegex(text, pattern)
            return True

        eventually("doctor warns of %s" % list(patterns), matches, pause=0.3)

    def test_an_exposure_ends_by_a_declaration_or_a_rotation(self) -> None:
        cluster = self.enterContext(ManagedCluster("warnings-exposed", size=1))
        first = cluster.start_and_wait().members[0]

        def add_and_remove() -> None:
            member = cluster.add()
            eventually("the removal", lambda: first.kvctl("member", "remove", member.name))
            member.kill()
            first.kvctl("cert", "renew")
            self.expect(first, "^ca-exposed")

        add_and_remove()
        user = cluster.login("app")
        self.assertIn("permission denied",
                      user.kvctl("cert", "rotate-ca", "--dismiss", check=False).stderr)
        self.assertIn("Recorded", first.kvctl("cert", "rotate-ca", "--dismiss").stdout)
        self.assertIn("nothing was changed", first.kvctl("cert", "rotate-ca", "--dismiss").stdout)
        first.terminate()
        cluster.start(first)
        self.expect(first)

        add_and_remove()
        first.kvctl("cert", "rotate-ca")
        user.kvctl("cert", "renew")
        eventually("the rotation ends", lambda: first.kvctl("cert", "rotate-ca", "--finish"))
        self.expect(first)

    def test_members_are_compared_by_their_effective_settings(self) -> None:
        cluster = self.enterContext(ManagedCluster("warnings-settings", size=2))
        first, second = cluster.start_and_wait().members
        configure(cluster, first, "backup-sync: 'true secret'", "auto-compaction-retention: 2h")
        configure(cluster, second, "max-txn-ops: 64", "backup-pipe: cat")
        self.expect(first, "^backup-sync-missing: m2 lacks backup-sync, which m1 has",
                    "^backup-pipe-missing: m1 lacks backup-pipe, which m2 has",
                    "^settings-differ: auto-compaction-retention .*7200s on m1",
                    "^settings-differ: max-txn-ops .*64 on m2")
        configure(cluster, second, "max-txn-ops: 128", "auto-compaction-retention: 120m",
                  "quota-backend-bytes: 0", "backup-sync: off", "backup-pipe: off")
        self.expect(first)

    def test_recoveries_remember_the_backup_commands(self) -> None:
        def recover(source: ManagedCluster, name: str) -> ManagedCluster:
            path = os.path.join(source.folder, "backup.db")
            source.kvctl("snapshot", "save", path)
            source.members[0].terminate()
            target = self.enterContext(ManagedCluster("warnings-" + name, size=1))
            target.restore(path)
            return target

        cluster = self.enterContext(ManagedCluster("warnings-lost", size=1))
        cluster.init()
        configure(cluster, cluster.members[0], "backup-sync: 'true secret'", "backup-pipe: cat")
        sync = "^backup-sync-missing: m1 lacks backup-sync, which the cluster had before"
        pipe = sync.replace("sync", "pipe")
        cluster.kvctl("put", "k", "v")
        restored = recover(cluster, "restored")
        with open(os.path.join(cluster.folder, "backup.db"), "rb") as file:
            self.assertNotIn(b"true secret", file.read())
        self.expect(restored.members[0], sync, pipe)
        configure(restored, restored.members[0], "backup-pipe: off")
        again = recover(restored, "again")
        self.expect(again.members[0], sync)
        configure(again, again.members[0], "backup-sync: 'true'")
        self.expect(again.members[0])

    def test_each_setup_names_a_missing_backup_command(self) -> None:
        cluster = self.enterContext(ManagedCluster("warnings-setup", size=1))
        member = cluster.start_and_wait().members[0]
        paths = [os.path.join(cluster.folder, name) for name in ("a.db", "b.db.piped")]
        member.kvctl("snapshot", "save", paths[0])
        self.assertIn("set backup-sync", cluster.restore(paths[0]).stderr)  # on a former member
        configure(cluster, member, "backup-sync: off")
        member.kvctl("snapshot", "save", paths[1])
        errors = cluster.restore(paths[1], "--pipe", "cat").stderr
        self.assertNotIn("backup-sync", errors)
        self.assertIn("set backup-pipe", errors)


if __name__ == "__main__":
    report.main()
