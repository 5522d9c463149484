#!/usr/bin/env tests/tools/python
"""kvctl doctor reports what the backups can restore, recoveries, and a resumed old cluster."""

import datetime
import glob
import json
import os
import shutil
import unittest
from typing import Any, Sequence

from tests.harness import kvctl, report
from tests.harness.archive import folder_of, reaches, restore, schedule
from tests.harness.cluster import Cluster, Member, eventually
from tests.harness.managed import ManagedCluster
from tests.harness.rest import Rest

STAGE = 2
NEEDS = ["servers"]

NOT_FOUND = 4
SECOND = datetime.timedelta(seconds=1)
Period = tuple[datetime.datetime, datetime.datetime]


def doctor(members: Sequence[Member], *options: str) -> dict[str, Any]:
    result: dict[str, Any] = json.loads(kvctl.run(members, "doctor", "-w", "json", *options).stdout)
    return result


def periods(member: Member, kind: str) -> list[Period]:
    parse = datetime.datetime.fromisoformat
    return [(parse(one["from"]), parse(one["to"])) for one in doctor([member])["restorable"][kind]]


def texts(result: dict[str, Any], kind: str) -> list[str]:
    return [one["text"] for one in result["findings"] + result["warnings"] if one["kind"] == kind]


def journal(member: Member) -> Any:
    with Rest(member) as rest:
        return rest.call("kvd/diagnosis/notes", {})[1]


def force(member: Member, *options: str) -> None:
    usual = member.options_used
    member.start({**usual, "--force-new-cluster": None, **dict.fromkeys(options)})
    assert member.process.wait(60) == 0, member.log_tail()
    member.start(usual)


class Restorable(unittest.TestCase):
    def can_restore(self, folder: str, at: datetime.datetime) -> bool:
        with Cluster("doctor-span-restored", size=1) as new:
            done = restore(new, new.members[0], folder, "--to-time", at.isoformat())
        self.assertIn(done.returncode, (0, NOT_FOUND), done.stderr)
        return bool(done.returncode == 0)

    def test_spans_and_gaps_agree_with_restores(self) -> None:
        with Cluster("doctor-span", size=1) as cluster:
            folder = schedule(cluster, "40s")  # so it looks for lost files every 2 s
            member = cluster.start_and_wait().members[0]

            def write_until_long_span() -> list[Period]:
                member.client.put(b"key", b"")
                return [one for one in periods(member, "spans") if one[1] - one[0] >= 4 * SECOND]

            (span,) = eventually("a span of 4 s", write_until_long_span, 90, 0.3)
            last = member.client.put(b"key", b"")
            eventually("all is archived", lambda: reaches(folder, last))
            self.assertEqual([self.can_restore(folder, at) for at in span], [True, True])
            self.assertFalse(self.can_restore(folder, span[0] - 2 * SECOND))
            self.assertEqual(periods(member, "gaps"), [])

            def lose_archive() -> list[Period]:
                for path in glob.glob(folder + "/*/*.log"):
                    os.remove(path)
                return [one for one in periods(member, "gaps") if one[1] - one[0] >= 3 * SECOND]

            gap = eventually("a gap", lose_archive, 90, 0.3)[0]
            self.assertFalse(self.can_restore(folder, gap[0] + SECOND))
            self.assertRegex(kvctl.run([member], "doctor").stdout,
                             r"Restorable: .*\nGap, not restorable: .*\nRestorable: ")

    def test_members_that_cannot_contribute_are_named(self) -> None:
        with Cluster("doctor-span-members") as cluster:
            folder = schedule(cluster, "1000h")
            m1, m2, m3 = cluster.members
            cluster.start(m2, m3)
            m1.start({**cluster.options_of(m1), "--backup-pipe": "gzip"})
            cluster.wait_ready()

            def remarks(*options: str) -> dict[str, str]:
                return {one["member"]: one["kind"]
                        for one in doctor([m1], *options)["restorable"]["remarks"]}

            eventually("every directory exists", lambda: len(glob.glob(folder + "/*/LOCK")) == 3)
            os.rename(folder_of(folder, m2), os.path.join(folder, "renamed"))
            expected = {"m1": "needs-key", "m2": "unreadable"}
            eventually("m1 relays the reports", lambda: remarks("--fixed-endpoints") == expected)
            eventually("the span of an idle cluster grows",
                       lambda: any(end - start >= SECOND for start, end in periods(m1, "spans")))
            m3.kill()
            eventually("m3 is missing", lambda: remarks() == dict(expected, m3="no-response"))


class OldCluster(unittest.TestCase):
    def test_a_resumed_majority_is_reported_whatever_the_endpoints(self) -> None:
        with Cluster("doctor-resumed") as cluster:
            m1, m2, m3 = cluster.start_and_wait().members
            revision = m1.client.put(b"before", b"")
            for member in cluster.members:
                member.kill()
            force(m1)
            cluster.wait_ready(m1)
            clean = doctor([m1])
            self.assertEqual(texts(clean, "other-cluster") + texts(clean, "old-member"), [])
            self.assertEqual([(one["from"], one["revision"]) for one in clean["recoveries"]],
                             [("survivor", revision)])
            self.assertCountEqual([note["text"] for note in journal(m1)["notes"]
                                   if note["kind"] == "NOTE_MEMBER_REMOVED"][:2], ["m2", "m3"])

            cluster.start(m2)
            eventually("m2 is reported", lambda: texts(doctor([m1]), "old-member"))
            cluster.start(m3)
            cluster.wait_ready(m2, m3)
            health = kvctl.run([m2, m3, m1], "endpoint", "health", "-w", "json").stdout
            self.assertEqual([one["health"] for one in json.loads(health)], [False, False, True])
            for endpoints in ([m1], [m2, m3, m1]):
                found = texts(doctor(endpoints), "other-cluster")
                self.assertEqual([text.split()[0] for text in found], ["m2", "m3"])
                self.assertIn("running with a quorum", found[0])
            for words in ("user add root:secret", "user grant-role root root", "auth enable"):
                kvctl.must([m2, m3], *words.split())
            self.assertEqual(len(texts(doctor([m1]), "other-cluster")), 2)
            self.assertEqual(texts(doctor([m1], "--fixed-endpoints"), "other-cluster"), [])

            m2.kill()
            m3.kill()
            shutil.rmtree(m2.data_dir)
            kvctl.must([m1], "member", "add", "m2", "--peer-urls", m2.peer_url)
            cluster.members.remove(m3)
            self.addCleanup(m3.close)
            cluster.join(m2)
            eventually("m2 votes", lambda: kvctl.has_vote(m2))
            self.assertEqual(texts(doctor([m2]), "other-cluster"), [])
            self.assertEqual(journal(m2)["recoveries"], journal(m1)["recoveries"])
            self.assertIn("NOTE_MEMBER_ADDED", [note["kind"] for note in journal(m1)["notes"]])

    def test_a_restore_reports_its_original_and_a_clone_does_not(self) -> None:
        with Cluster("doctor-original", size=1) as old, Cluster("doctor-copy", size=1) as new:
            original, copy = old.start_and_wait().members[0], new.members[0]
            old.wait_writable(original)
            path = os.path.join(old.folder, "backup.db")
            kvctl.must([original], "snapshot", "save", path)
            self.assertEqual(restore(new, copy, path).returncode, 0)
            new.start_and_wait().wait_writable(copy)
            done = kvctl.run([copy], "doctor")
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertRegex(done.stdout, r"(?s)Warning: m1 .%s.* old cluster.* restore drill.*"
                             r"Recovered at 2.* from a backup" % original.client_url)
            copy.terminate()
            force(copy, "--ignore-live-quorum")
            new.wait_ready()
            found = doctor([copy])
            self.assertEqual((texts(found, "other-cluster"), len(found["recoveries"])), ([], 2))

    def test_a_managed_cluster_that_was_replaced_at_other_urls_is_a_problem(self) -> None:
        with ManagedCluster("doctor-lost", size=1) as old, \
                ManagedCluster("doctor-moved", size=1) as new:
            original = old.start_and_wait().members[0]
            operator = old.login("root")
            path = os.path.join(old.folder, "backup.db")
            old.kvctl("snapshot", "save", path)
            original.kill()
            new.restore(path, "--ca-key", original.trust_dir + "/ca.key")
            old.start_and_wait()

            done = operator.kvctl(
                "doctor", "-w", "json", "--endpoints", new.members[0].client_url,
                *("--%s=%s" % (name, operator.credentials()[name])
                  for name in ("cacert", "cert", "key")), check=False)

            self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
            self.assertIn("other-cluster",
                          [one["kind"] for one in json.loads(done.stdout)["findings"]])

    def test_a_restore_that_takes_over_a_url_makes_the_old_cluster_a_problem(self) -> None:
        with Cluster("doctor-replaced") as old, Cluster("doctor-successor", size=1) as new:
            m1, restored = old.start_and_wait().members[0], new.members[0]
            for member in old.members:
                old.wait_writable(member)
            path = os.path.join(old.folder, "backup.db")
            kvctl.must([m1], "snapshot", "save", path)
            m1.terminate()
            restored.client_port = m1.client_port
            self.assertEqual(restore(new, restored, path).returncode, 0)
            new.start()
            eventually("the old majority is a problem", lambda: "other-cluster" in [
                one["kind"] for one in doctor([restored])["findings"]])


if __name__ == "__main__":
    report.main()
