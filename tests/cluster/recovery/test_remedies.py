#!/usr/bin/env tests/tools/python
"""The remedies that kvd, kvd verify and kvctl doctor print work when they are followed.

Each test causes a fault, reads the remedy from the output and carries it out."""

import glob
import json
import os
import re
import shutil
import subprocess
import unittest
import urllib.request
from typing import Any, Callable, Dict, List, Set, Tuple

from tests.harness import kvctl, ports, report
from tests.harness.cluster import Cluster, Member, eventually, is_kvd
from tests.harness.failpoints import Breakable
from tests.harness.managed import BREAKABLE, ManagedCluster

STAGE = 2
NEEDS = ["servers"]

REJOIN = {"--rejoin": None}
FAST = {"--heartbeat-interval": "50", "--election-timeout": "500"}


def overwrite(pattern: str, *offsets: int) -> Callable[[str], None]:
    def damage(directory: str) -> None:
        with open(min(glob.glob(os.path.join(directory, pattern))), "r+b") as file:
            for offset in offsets:
                file.seek(offset)
                file.write(b"XXXX")
    return damage


def remove(*patterns: str) -> Callable[[str], None]:
    def damage(directory: str) -> None:
        for pattern in patterns:
            for path in glob.glob(os.path.join(directory, pattern)):
                if os.path.isdir(path):
                    shutil.rmtree(path)
                else:
                    os.remove(path)
    return damage


def outdate(*names: str) -> Callable[[str], None]:
    """Copies files back from before the last writes and the last election."""
    def damage(directory: str) -> None:
        remove(*names)(directory)
        for name in names:
            subprocess.run(["cp", "-a", os.path.join(directory + ".old", name), directory],
                           check=True)
    return damage


# The fault, and whether the member needs a new ID afterward.
FAULTS: List[Tuple[str, Callable[[str], None], bool]] = [
    ("PEER_STARTS damaged", overwrite("PEER_STARTS", 20, 4116), False),
    ("PEERS damaged", overwrite("PEERS", 20), False),
    ("database damaged", overwrite("state-*.db", 0), False),
    ("database lost", remove("state-*.db*"), False),
    ("vote outdated", outdate("vote"), True),
    ("log older than the database", outdate("vote", "log"), True),
    ("vote damaged", overwrite("vote", 20, 4116), True),
    ("vote lost", remove("vote"), True),
    ("log damaged", overwrite("log/*.log", 8), True),
    ("log lost", remove("log"), True),
    ("IDENTITY damaged", overwrite("IDENTITY", 30), True),
    ("IDENTITY lost", remove("IDENTITY"), True),
    ("STARTS damaged", overwrite("STARTS", 20, 4116), True),
    ("CURRENT damaged", overwrite("CURRENT", 0), True),
]


def files_of(directory: str) -> Dict[str, int]:
    """The inode of each file that holds data; a move keeps it."""
    paths = [path for pattern in ("IDENTITY", "vote", "log/*.log", "state-*.db")
             for path in glob.glob(os.path.join(directory, pattern))]
    return {os.path.relpath(path, directory): os.stat(path).st_ino for path in paths}


def kept(member: Member) -> List[str]:
    return glob.glob(os.path.join(member.data_dir, "replaced-*"))


def member_id(member: Member) -> int:
    return int(member.client.status().header.member_id)


def verify(member: Member) -> Tuple[int, str]:
    done = subprocess.run([member.server, "verify", "--data-dir", member.data_dir],
                          capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout


@unittest.skipUnless(is_kvd(), "the messages are kvd's")
class RemedyTest(unittest.TestCase):
    cluster: Any

    def open(self, cluster: Cluster) -> List[Any]:
        self.cluster = self.enterContext(cluster)
        cluster.extra.update(FAST)
        cluster.start_and_wait()
        cluster.wait_writable(cluster.members[0], b"key")
        return list(cluster.members)

    def start(self, member: Member, options: Dict[str, Any]) -> None:
        """Only with REJOIN does the member rejoin, whatever its kvd.yaml says."""
        default = {} if "--rejoin" in options else {"--rejoin=false": None}
        member.start({**self.cluster.options_of(member), **default, **options})

    def refusal(self, member: Member, options: Dict[str, Any]) -> str:
        self.start(member, options)
        self.assertEqual(member.process.wait(60), 1, member.log_tail())
        return str(json.loads(member.log_tail(1))["error"])

    def serves(self, member: Member) -> None:
        self.cluster.wait_ready(member)
        eventually("it votes", lambda: kvctl.has_vote(member))
        self.assertEqual(member.client.get(b"key").value, b"yes")


class DamagedFiles(RemedyTest):
    def follow(self, member: Member, advice: str) -> None:
        repairs = "the next start recreates it" in advice
        move = re.search(r"move (\S+) elsewhere\s+and start this member", advice)
        if repairs:
            self.assertNotIn("--rejoin", advice)
        elif move:
            remove(move.group(1))("")
        else:
            self.assertIn("start this member with --rejoin", advice)
        self.start(member, {} if move else REJOIN)

    def make_old_copy(self, member: Member) -> None:
        """Leaves the member with a later term and more entries than the copy has."""
        member.terminate()
        shutil.rmtree(member.data_dir + ".old", ignore_errors=True)
        shutil.copytree(member.data_dir, member.data_dir + ".old")
        self.start(member, {})
        self.serves(member)
        leader = self.cluster.leader()
        kvctl.must([leader], "move-leader", "%x" % member_id(self.cluster.followers()[0]))
        self.cluster.wait_writable(member)

    def test_every_remedy_for_a_damaged_directory_works(self) -> None:
        member = self.open(ManagedCluster("remedies-files"))[2]
        for name, damage, replaces in FAULTS:
            print(name, flush=True)
            if "old" in name or "outdated" in name:
                self.make_old_copy(member)
            before = member_id(member)
            member.terminate()
            damage(member.data_dir)
            code, advice = verify(member)
            self.assertEqual(code, 1, advice)
            if replaces:
                self.assertRegex(self.refusal(member, {}), "with --rejoin|write the name of")
            files = files_of(member.data_dir)

            self.follow(member, advice)

            self.serves(member)
            self.assertEqual(member_id(member) != before, replaces, name)
            if replaces:
                eventually("only the newest files are kept", lambda: len(kept(member)) == 1)
                self.assertEqual(files_of(kept(member)[0]), files, name)

    def test_verify_reports_a_missing_starts_file(self) -> None:
        member = self.open(ManagedCluster("remedies-starts"))[2]
        self.cluster.wait_writable(member)
        eventually("it has met a peer", lambda: os.path.exists(member.data_dir + "/PEER_STARTS"))
        member.terminate()
        remove("STARTS")(member.data_dir)
        code, advice = verify(member)
        self.assertEqual(code, 1, advice)
        self.assertRegex(advice, "STARTS is missing.*next start exits.*with --rejoin again")
        self.start(member, REJOIN)
        self.assertEqual(member.process.wait(60), 1, member.log_tail())
        self.assertIn("old copy", member.log_tail())
        self.follow(member, advice)
        self.serves(member)

    def test_current_can_be_written_manually(self) -> None:
        member = self.open(ManagedCluster("remedies-current", size=1))[0]
        member.terminate()
        overwrite("CURRENT", 0)(member.data_dir)
        self.assertIn("write the name of the existing state-<n>.db", self.refusal(member, {}))
        with open(member.data_dir + "/CURRENT", "w", encoding="ascii") as file:
            print(*glob.glob("state-*.db", root_dir=member.data_dir), file=file)
        self.start(member, {})
        self.serves(member)

    def test_the_only_member_keeps_its_files_and_restores_a_backup(self) -> None:
        """Manual setup: the advised snapshot restore needs the options of the member."""
        member = self.open(Cluster("remedies-alone", size=1))[0]
        backup = self.cluster.folder + "/backup.db"
        kvctl.must([member], "snapshot", "save", backup)
        member.terminate()
        remove("log")(member.data_dir)
        self.assertIn("restore a backup", self.refusal(member, REJOIN))
        self.assertEqual(kept(member), [])
        self.assertRegex(verify(member)[1], r"move the data\s+directory away and restore")
        os.rename(member.data_dir, member.data_dir + ".away")

        os.mkdir(member.data_dir)  # as a restore leaves it when it is killed
        for name in ("LOCK", "RESTORING", "restoring.db"):
            open(os.path.join(member.data_dir, name), "wb").close()
        advice = "repeat the same snapshot restore command"
        self.assertIn(advice, self.refusal(member, {}))
        self.assertIn(advice, self.refusal(member, REJOIN))
        self.assertIn(advice, verify(member)[1])
        self.assertNotIn("--rejoin", verify(member)[1])

        kvctl.must([], "snapshot", "restore", backup, "--data-dir", member.data_dir,
                   "--name", member.name, "--initial-cluster", self.cluster.initial_cluster(),
                   "--initial-advertise-peer-urls", member.peer_url,
                   "--endpoints", member.endpoint)
        self.start(member, REJOIN)
        self.serves(member)


class Rejoin(RemedyTest):
    def test_files_stay_in_place_without_a_quorum(self) -> None:
        first, second, member = self.open(ManagedCluster("remedies-quorum"))
        for each in (first, second, member):
            each.kill()
        os.rename(member.data_dir + "/vote", member.data_dir + ".vote")
        files = files_of(member.data_dir)
        forced = self.refusal(member, {**REJOIN, "--force-new-cluster": None})
        self.assertIn("vote is missing", forced)
        url = "http://127.0.0.1:%d" % ports.take()
        self.start(member, {**REJOIN, "--listen-metrics-urls": url})
        eventually("it waits", lambda: "join-waits" in member.log_text())
        with urllib.request.urlopen(url + "/metrics", timeout=30) as page:
            self.assertRegex(page.read(), b"\nkvd_disk_free_bytes [1-9]")
        self.assertIn("waiting to join", kvctl.run([member], "doctor").stdout)
        member.terminate()
        self.assertEqual(files_of(member.data_dir), files)

        os.rename(member.data_dir + ".vote", member.data_dir + "/vote")
        self.start(member, REJOIN)
        self.start(first, {})
        self.serves(member)
        self.assertEqual(kept(member), [])

    def test_a_rejoin_without_a_quorum_does_not_remove_the_repaired_member_later(self) -> None:
        first, second, member = self.open(ManagedCluster("remedies-repaired"))
        before = member_id(member)
        second.kill()
        member.kill()
        os.rename(member.data_dir + "/vote", member.data_dir + ".vote")
        self.start(member, REJOIN)
        eventually("it is refused", lambda: "being replaced" in member.log_text())
        member.terminate()
        self.assertNotIn("member-replaced", first.log_text())

        os.rename(member.data_dir + ".vote", member.data_dir + "/vote")
        self.start(member, REJOIN)
        self.serves(member)
        self.assertEqual(member_id(member), before)

    def test_a_rollback_to_before_the_last_rejoin_rejoins_again(self) -> None:
        member = self.open(ManagedCluster("remedies-rollback"))[2]
        member.terminate()
        os.rename(member.data_dir, member.data_dir + ".old")
        self.start(member, REJOIN)
        self.serves(member)
        self.assertNotIn("correct the peer URLs", member.log_text())
        member.terminate()
        shutil.rmtree(member.data_dir)
        os.rename(member.data_dir + ".old", member.data_dir)

        self.start(member, REJOIN)
        self.assertEqual(member.process.wait(60), 1, member.log_tail())
        self.assertIn("has since rejoined", member.log_tail())
        self.start(member, REJOIN)
        self.serves(member)

    def test_disk_errors_are_not_damage(self) -> None:
        member = self.open(ManagedCluster("remedies-errors", server=BREAKABLE))[2]
        before = member_id(member)
        member.terminate()
        for name in ("RETIRED", "IDENTITY", "STARTS", "vote", "log"):
            path = os.path.join(member.data_dir, name)
            if name != "RETIRED":
                os.rename(path, member.data_dir + ".saved")
            os.symlink(name, path)  # cannot be opened, even by root
            self.assertIn("symbolic links", self.refusal(member, REJOIN))
            os.remove(path)
            if name != "RETIRED":
                os.rename(member.data_dir + ".saved", path)
        self.start(member, REJOIN)
        self.serves(member)
        self.assertEqual(member_id(member), before)

        member.terminate()
        remove("vote")(member.data_dir)
        member.arm("disk-space=error:ENOSPC@1+")
        self.assertIn("free some space", self.refusal(member, REJOIN))
        self.assertEqual(kept(member), [])
        member.arm("")
        self.start(member, REJOIN)
        self.serves(member)

    def test_an_interrupted_rejoin_finds_the_members_that_it_knew(self) -> None:
        """Manual setup: a trust directory would name the members too."""
        cluster = Breakable("remedies-interrupted")
        member = self.open(cluster)[2]
        alone = {**REJOIN, "--initial-cluster": "%s=%s" % (member.name, member.peer_url)}
        member.terminate()
        remove("vote")(member.data_dir)
        files = files_of(member.data_dir)
        # After RETIRED is written, then after the files have moved.
        for failpoint in ("smallfile-switch=crash@1", "smallfile-draft=crash@1"):
            cluster.arm(member, failpoint)
            self.start(member, alone)
            self.assertNotEqual(member.process.wait(60), 0)
        self.assertFalse(os.path.exists(member.data_dir + "/MEMBERS"))
        cluster.arm(member, "")
        self.start(member, alone)
        self.serves(member)
        self.assertEqual([files_of(path) for path in kept(member)], [files])


class Doctor(RemedyTest):
    def findings(self, *members: Member) -> Dict[str, Dict[str, str]]:
        result = json.loads(kvctl.run(members, "doctor", "-w", "json").stdout)
        return {item["kind"]: item for item in result["findings"] + result["warnings"]}

    def commands(self, member: Member, kind: str) -> Set[Tuple[str, ...]]:
        """The two-word kvctl commands in the advice."""
        advice = eventually(kind, lambda: self.findings(member)[kind])["advice"]
        return set(re.findall(r"kvctl (\w+) (\w+)", advice))

    def test_the_advised_command_clears_the_finding(self) -> None:
        member = self.open(ManagedCluster("remedies-doctor", size=1))[0]
        absent = self.cluster.new_member()

        def unstarted_id() -> List[str]:
            return [self.findings(member)["member-unstarted"]["text"].split()[1]]

        def raise_alarm(name: str) -> Callable[[], object]:
            return lambda: member.kvctl("alarm", "activate", name)

        table: List[Tuple[Callable[[], object], str, Tuple[str, str], Callable[[], List[str]]]] = [
            (raise_alarm("NOSPACE"), "alarm-nospace", ("alarm", "disarm"), list),
            (raise_alarm("CORRUPT"), "alarm-corrupt", ("alarm", "disarm"), list),
            (lambda: self.cluster.enroll(absent, self.cluster.invite()), "member-unstarted",
             ("member", "remove"), unstarted_id),
        ]
        for fault, kind, command, arguments in table:
            fault()
            self.assertIn(command, self.commands(member, kind))
            kvctl.must([member], *command, *arguments())
            eventually("no " + kind, lambda k=kind: k not in self.findings(member))

    def test_a_member_of_another_cluster_becomes_the_second_voter(self) -> None:
        """Manual setup: --initial-cluster and member add are the subject."""
        first = self.open(Cluster("remedies-other", size=1))[0]
        other = self.cluster.new_member()
        self.start(other, {"--initial-cluster": "m2=" + other.peer_url})
        self.cluster.wait_ready(other)
        advice = self.findings(first, other)["other-cluster"]["advice"]
        self.assertRegex(advice, "empty --data-dir, --rejoin and this cluster's "
                                 "--initial-cluster.* kvctl member add first")
        other.terminate()
        shutil.rmtree(other.data_dir)
        kvctl.must([first], "member", "add", "m2", "--peer-urls", other.peer_url)

        third = self.cluster.new_member()
        early = kvctl.run([first], "member", "add", "m3", "--peer-urls", third.peer_url)
        self.assertIn("start the member that was added last, wait", early.stderr)
        self.start(other, {**REJOIN, "--initial-cluster": "m1=" + first.peer_url})
        self.serves(other)
        self.assertNotIn("other-cluster", self.findings(first, other))

        self.assertIn(("member", "add"), self.commands(first, "two-voters"))
        eventually("the third member is added", pause=0.5, condition=lambda: kvctl.run(
            [first], "member", "add", "m3", "--peer-urls", third.peer_url).returncode == 0)
        self.cluster.join(third)
        self.serves(third)
        self.assertNotIn("two-voters", self.findings(first))


if __name__ == "__main__":
    report.main()
