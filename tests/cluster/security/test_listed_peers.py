#!/usr/bin/env tests/tools/python
"""The peer port of a managed cluster admits only members' keys, and lost data directories never
produce an empty cluster."""

import os
import pathlib
import re
import shutil
import unittest

from tests.harness import report
from tests.harness.archive import restore
from tests.harness.cluster import eventually
from tests.harness.managed import ManagedCluster, ManagedMember, Result, run
from tests.harness.secure import SecureMember, cert, read, shifted

STAGE = 3
NEEDS = ["servers"]

# Allows membership changes while a member is down or has just connected.
ANY_TIME = {"--strict-reconfig-check=false": None}
SHORT_LOG = {**ANY_TIME, "--snapshot-count": "20", "--snapshot-catchup-entries": "10",
             "--log-hold-entries": "10"}
EXIT_SECONDS = 60


def member_id(member: ManagedMember) -> int:
    return int(member.client.status().header.member_id)


def member_ids(member: ManagedMember) -> set[int]:
    return {one.ID for one in member.client.members()}


def wait_logged(member: ManagedMember | SecureMember, text: str, start: int = 0) -> None:
    eventually("%s logs %r" % (member.name, text), lambda: text in member.log_text()[start:])


def remove(cluster: ManagedCluster, member: ManagedMember, through: ManagedMember) -> None:
    """Retries, because a change of leader can fail the request."""
    gone = member_id(member)

    def is_removed() -> bool:
        through.kvctl("member", "remove", "%x" % gone, check=False)
        return gone not in member_ids(through)

    eventually("%s is removed" % member.name, is_removed)
    member.wait_exit(EXIT_SECONDS)
    assert "member-dismissed" in member.log_text(), member.log_tail()
    cluster.wait_writable(through)


def lose_data(*members: ManagedMember) -> None:
    for member in members:
        member.kill()
    for member in members:
        if os.path.exists(member.data_dir):
            shutil.rmtree(member.data_dir)


def kvd(member: ManagedMember, *arguments: str) -> Result:
    return run([member.server, *arguments, "--config-file", member.config_file],
               member.environment, check=False)


class Lagging(unittest.TestCase):
    def catch_up(self, cluster: ManagedCluster, by_snapshot: bool) -> None:
        """The second new member's chain has several links if the first one admits it."""
        first, second, lagging = cluster.start_and_wait().members
        lagging.terminate()
        cluster.wait_writable(first)
        missed = first.client.status().raftIndex + 1
        logged = len(lagging.log_text())
        fourth = cluster.add()
        remove(cluster, first, fourth)
        fifth = cluster.add()
        remove(cluster, second, fifth)

        def is_truncated() -> bool:
            fifth.client.put(b"key", b"value")
            return all(one.metric("kvd_log_first_index") > missed for one in (fourth, fifth))

        if by_snapshot:
            eventually("the Raft logs are truncated", is_truncated, EXIT_SECONDS, pause=0)

        cluster.start(lagging)
        cluster.wait_ready(lagging)
        fourth.terminate()
        cluster.wait_writable(lagging)
        cluster.wait_equal()
        self.assertEqual("snapshot-installed" in lagging.log_text()[logged:], by_snapshot)

    def test_a_member_catches_up_by_log_after_all_others_were_replaced(self) -> None:
        with ManagedCluster("listed-log", options=ANY_TIME) as cluster:
            self.catch_up(cluster, by_snapshot=False)

    def test_a_member_catches_up_by_snapshot_after_all_others_were_replaced(self) -> None:
        with ManagedCluster("listed-snapshot", options=SHORT_LOG) as cluster:
            self.catch_up(cluster, by_snapshot=True)


class Removal(unittest.TestCase):
    def test_the_leader_of_two_can_be_removed(self) -> None:
        with ManagedCluster("listed-leader", size=2, options=ANY_TIME) as cluster:
            leader = cluster.start_and_wait().leader()
            remove(cluster, leader, cluster.followers()[0])

    def test_a_removed_members_files_and_the_ca_key_admit_nobody(self) -> None:
        with ManagedCluster("listed-removed", options=ANY_TIME) as cluster:
            first, second, removed = cluster.start_and_wait().members
            removed.terminate()
            shutil.copytree(removed.dir, removed.dir + ".copy")
            cluster.start(removed)
            cluster.wait_ready(removed)
            remove(cluster, removed, first)
            ids = member_ids(first)

            shutil.rmtree(removed.dir)
            os.rename(removed.dir + ".copy", removed.dir)
            logged = len(removed.log_text())
            cluster.start(removed)
            removed.process.wait(EXIT_SECONDS)
            self.assertIn("member-dismissed", removed.log_text()[logged:])

            second.terminate()
            self.check_impostors(cluster, removed, second)
            cluster.start(second)
            cluster.wait_writable(second)
            self.assertEqual(member_ids(second), ids)

    def new_impostor(self, cluster: ManagedCluster, source: ManagedMember) -> SecureMember:
        """Has the source's certificate "member", and "fresh" from the cluster's CA key."""
        impostor = SecureMember("impostor", cluster.folder)
        self.addCleanup(impostor.close)
        shutil.copytree(source.trust_dir, impostor.pki)
        cert("member", impostor.pki, "fresh", "--hosts", "127.0.0.1")
        return impostor

    def check_impostors(self, cluster: ManagedCluster, removed: ManagedMember,
                        absent: ManagedMember) -> None:
        """An unmanaged kvd poses as the absent member, with and without a copy of its data. By
        a clock that is some days ahead, its certificate has expired."""
        impostor, member = self.new_impostor(cluster, removed), cluster.members[0]
        for certificate, has_data, days, refusal in (
                ("member", False, 0, "key is no longer listed"),
                ("fresh", False, 400, "key is not listed for any member"),
                ("member", True, 400, "key is no longer listed"),
                ("fresh", True, 0, "does not have the key that is listed")):
            shutil.rmtree(impostor.data_dir, ignore_errors=True)
            if has_data:
                shutil.copytree(absent.data_dir, impostor.data_dir)
            impostor.take_certificate(certificate)
            options = impostor.options("%s=%s,m1=%s" % (
                absent.name, impostor.peer_url, member.peer_url), cluster.token)
            member.terminate()  # resets the rate limit of its log
            logged = len(member.log_text())
            member.variables = shifted(days)
            cluster.start(member)
            impostor.start({**options, "--name": absent.name, "--rejoin": None})
            wait_logged(member, refusal, logged)
            impostor.kill()
            self.assertNotIn("peer-connected", impostor.log_text() + member.log_text()[logged:])

    def test_responses_from_an_unlisted_key_count_for_no_join_and_no_quorum(self) -> None:
        with ManagedCluster("listed-responses", size=2) as cluster:
            first, second = cluster.start_and_wait().members
            cluster.wait_writable(first)
            first.terminate()
            second.terminate()
            impostor = self.new_impostor(cluster, second)
            impostor.take_certificate("fresh")
            impostor.peer_port, impostor.data_dir = second.peer_port, second.data_dir
            options = impostor.options(cluster.initial_cluster(), cluster.token)
            impostor.start({**options, "--name": second.name})
            wait_logged(impostor, "member-opened")

            os.rename(first.data_dir, first.data_dir + ".lost")
            cluster.start(first)
            wait_logged(first, "does not have a member's key")
            lose_data(first)
            os.rename(first.data_dir + ".lost", first.data_dir)
            result = kvd(first, "--force-new-cluster")
            self.assertEqual(result.returncode, 0, result.stderr)
            self.assertIn("failed the identity check and is assumed lost", result.stderr)

    def test_a_member_cannot_rejoin_as_another_member(self) -> None:
        with ManagedCluster("listed-other") as cluster:
            first, second, third = cluster.start_and_wait().members
            cluster.wait_writable(first)
            ids = member_ids(first)
            lose_data(third)
            shutil.rmtree(third.trust_dir)
            shutil.copytree(second.trust_dir, third.trust_dir)
            logged = len(third.log_text())
            cluster.start(third)
            wait_logged(third, "does not list this key for a member", logged)
            self.assertEqual(member_ids(first), ids)

    def test_a_member_that_a_rotation_skipped_is_told_to_join_again(self) -> None:
        with ManagedCluster("listed-skipped") as cluster:
            first, _, skipped = cluster.start_and_wait().members
            skipped.terminate()
            cluster.wait_writable(first)
            first.kvctl("cert", "rotate-ca", "--wait", "1s", check=False)  # cannot complete

            def next_ca_is_distributed() -> bool:
                return all(read(one.trust_dir + "/ca.crt").count(b"BEGIN") == 2
                           for one in cluster.running())

            eventually("the running members trust both CAs", next_ca_is_distributed)
            # Repeated until the second member has followed; a majority is never skipped.
            eventually("the rotation is complete", lambda: first.kvctl(
                "cert", "rotate-ca", "--finish", "--force", "--wait", "1s"), EXIT_SECONDS)
            cluster.start(skipped)
            wait_logged(skipped, "needs a new invitation")
            cluster.wait_writable(first)


class LostData(unittest.TestCase):
    def test_each_member_rejoins_even_if_the_configured_members_are_gone(self) -> None:
        with ManagedCluster("listed-rejoin", options=ANY_TIME) as cluster:
            first, second, third = cluster.start_and_wait().members
            cluster.wait_writable(first, b"kept")
            for member in (first, second, third):
                self.rejoin(cluster, member)

            fourth = cluster.add()
            remove(cluster, second, fourth)
            cluster.add()
            remove(cluster, third, fourth)
            self.rejoin(cluster, first)

    def test_a_clone_that_no_peer_url_leads_to_never_replaces_the_member(self) -> None:
        with ManagedCluster("listed-clone") as cluster:
            first, _, original = cluster.start_and_wait().members
            cluster.wait_writable(first, b"kept")
            ids = member_ids(first)
            clone = cluster.new_member()
            original.terminate()
            shutil.copytree(original.dir, clone.dir)
            logged = len(original.log_text())
            cluster.start(original)
            eventually("the original is connected again",
                       lambda: original.log_text()[logged:].count("peer-connected") >= 2)
            config = pathlib.Path(clone.config_file)
            kept = re.sub(r"(?m)^listen-.*\n", "", config.read_text("utf-8"))
            config.write_text("%slisten-client-urls: %s\nlisten-peer-urls: %s\n" % (
                kept.replace(original.dir, clone.dir), clone.client_url, clone.peer_url), "utf-8")
            cluster.start(clone)
            self.assertEqual(clone.wait_exit(EXIT_SECONDS), 1)

            original.terminate()
            cluster.wait_writable(first)
            cluster.start(clone)
            wait_logged(clone, "once the members reach it at " + original.peer_url)
            cluster.start(original)
            cluster.wait_voter(original)
            self.assertEqual(member_ids(first), ids)

            self.rejoin(cluster, original)
            self.assertNotIn("member-joins", clone.log_text())

    def rejoin(self, cluster: ManagedCluster, member: ManagedMember) -> None:
        before = member_id(member)
        lose_data(member)
        cluster.start(member)
        cluster.wait_voter(member)
        self.assertNotEqual(member_id(member), before)
        self.assertIsNotNone(member.client.get(b"kept"))

    def test_without_a_quorum_members_wait_until_a_backup_is_restored(self) -> None:
        with ManagedCluster("listed-restore") as cluster:
            members = cluster.start_and_wait().members
            cluster.wait_writable(members[0], b"kept")
            snapshot = os.path.join(cluster.folder, "snapshot")
            members[0].kvctl("snapshot", "save", snapshot)
            for member in members:
                member.kill()

            for survivor in (*members, None):
                lost = [member for member in members if member is not survivor]
                self.check_waiting(cluster, lost)
            lose_data(*members)
            refused = kvd(members[0], "bootstrap")
            self.assertEqual(refused.returncode, 1)
            self.assertIn("belongs to an existing cluster", refused.stderr)

            for member in members[:2]:
                result = restore(cluster, member, snapshot)
                self.assertEqual(result.returncode, 0, result.stderr)
            cluster.start()
            for member in members:
                cluster.wait_voter(member)
                self.assertIsNotNone(member.client.get(b"kept"))

    def check_waiting(self, cluster: ManagedCluster, lost: list[ManagedMember]) -> None:
        """Starts all members, these without their data, and then puts the data back."""
        logged = {member: len(member.log_text()) for member in lost}
        for member in lost:
            os.rename(member.data_dir, member.data_dir + ".lost")
        cluster.start()
        for member in lost:
            wait_logged(member, "restore a backup" if len(lost) == 3 else "once a quorum responds",
                        logged[member])
        for member in cluster.members:
            member.kill()
        for member in lost:
            self.assertNotIn("member-opened", member.log_text()[logged[member]:])
            shutil.rmtree(member.data_dir, ignore_errors=True)
            os.rename(member.data_dir + ".lost", member.data_dir)

    def test_a_sole_member_without_data_exits(self) -> None:
        with ManagedCluster("listed-sole", size=1) as cluster:
            member, = cluster.start_and_wait().members
            lose_data(member)
            with open(member.config_file, encoding="utf-8") as file:
                lines = [line for line in file
                         if not line.startswith(("rejoin:", "initial-cluster-state:"))]
            for settings in ("rejoin: true\n", "initial-cluster-state: new\n"):
                with open(member.config_file, "w", encoding="utf-8") as file:
                    file.writelines(lines + [settings])
                result = kvd(member)
                self.assertEqual(result.returncode, 1)
                self.assertIn("restore a backup with kvd init --from", result.stderr)

    def test_a_forced_cluster_refuses_former_members_and_grows_by_invitation(self) -> None:
        with ManagedCluster("listed-forced") as cluster:
            first, survivor, third = cluster.start_and_wait().members
            cluster.wait_writable(survivor, b"kept")
            survivor.terminate()
            self.assertIn("the quorum is not lost", kvd(survivor, "--force-new-cluster").stderr)
            first.kill()
            lose_data(third)
            result = kvd(survivor, "--force-new-cluster")
            self.assertEqual(result.returncode, 0, result.stderr)
            self.assertIn("kvctl invite and kvd join", result.stderr)
            self.assertNotIn("member add", result.stderr)

            cluster.start(survivor)
            cluster.wait_ready(survivor)
            for former in (first, third):
                cluster.start(former)
                wait_logged(former, "needs a new invitation")
                former.kill()
            self.assertIsNotNone(cluster.add().client.get(b"kept"))
            self.assertEqual(len(member_ids(survivor)), 2)


if __name__ == "__main__":
    report.main()
