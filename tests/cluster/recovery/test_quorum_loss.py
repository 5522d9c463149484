#!/usr/bin/env tests/tools/python
"""Two of three members are permanently lost: the survivor continues as a new cluster."""

import glob
import os
import pathlib
import shutil
import struct
import subprocess
import unittest

from tests.harness import kvctl, ports, report
from tests.harness.client import etcdrpc
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.failpoints import Breakable

STAGE = 2
NEEDS = ["servers"]


def force(cluster, member):
    """Runs kvd with --force-new-cluster, which exits when it is done."""
    command = [member.server, "--force-new-cluster"]
    for option, value in cluster.options_of(member).items():
        command += [option] if value is None else [option, value]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


def save_database(member):
    """Saves a stopped member's database. Returns a function that restores it, which leaves all
    later entries of the Raft log unapplied."""
    (path,) = glob.glob(os.path.join(member.data_dir, "state-*.db"))
    saved = shutil.copy(path, member.data_dir + ".db")

    def restore():
        for file in glob.glob(path + "*"):
            os.remove(file)
        shutil.copy(saved, path)

    return restore


def lose_last_forced_entry(member):
    """Cuts the Raft log before the last entry that --force-new-cluster appended. The member
    then led in the next term. raftlog/disk/record.h has the layout."""
    with open(max(glob.glob(os.path.join(member.data_dir, "log", "*.log"))), "r+b") as file:
        data = file.read()
        last_of_term = {}
        end = 32
        while any(data[end:end + 48]):
            length, _, term = struct.unpack_from("<IQQ", data, end + 4)
            last_of_term[term] = end
            end += 48 + (length + 7) // 8 * 8
        start = last_of_term[max(last_of_term) - 1]
        file.seek(start)
        file.write(bytes(end - start))


@unittest.skipUnless(is_kvd(), "etcd does it another way")
class QuorumLoss(unittest.TestCase):
    def test_the_best_survivor_continues_alone(self):
        with Cluster("lost-majority") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            for i in range(100):
                leader.client.put(b"k%d" % i, b"v%d" % i)
            self.assertIn("no data is lost", kvctl.must(cluster.members, "member", "survivors"))
            behind, best, lost = cluster.members
            behind.kill()
            eventually("a write without it", lambda: best.client.put(b"last", b"one") or True)
            best.kill()
            lost.kill()
            cluster.start(best)
            eventually("it answers", lambda: best.client.status().raftTerm > 0)

            advice = kvctl.must([best, lost], "member", "survivors")
            self.assertIn("The best member to recover from is %s" % best.name, advice)
            self.assertIn(": no response: ", advice)

            self.assertEqual(best.terminate(), 0)
            forced = force(cluster, best)
            self.assertEqual(forced.returncode, 0, forced.stderr[-2000:])
            cluster.start(best)
            cluster.wait_ready(best)
            self.assertEqual(best.client.get(b"last").value, b"one")
            self.assertEqual(best.client.get(b"k99").value, b"v99")
            members = best.client.call("Cluster/MemberList", etcdrpc.MemberListRequest())
            self.assertEqual([member.name for member in members.members], [best.name])

            # A returning member of the old cluster is rejected, and changes nothing.
            cluster.start(behind, lost)
            eventually("the refusal", lambda: "belongs to cluster" in best.log_text())
            best.client.put(b"after", b"all")
            self.assertEqual(len(best.client.call(
                "Cluster/MemberList", etcdrpc.MemberListRequest()).members), 1)

    def test_forcing_the_same_data_twice_repeats_no_revision(self):
        with Cluster("lost-twice", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            member.terminate()
            shutil.copytree(member.data_dir, member.data_dir + ".copy")
            last = 0
            for _ in range(2):
                shutil.rmtree(member.data_dir)
                shutil.copytree(member.data_dir + ".copy", member.data_dir)
                self.assertEqual(force(cluster, member).returncode, 0)
                cluster.start_and_wait()
                revision = cluster.wait_writable(member)
                self.assertGreater(revision, last)
                last = revision
                member.terminate()

    def test_a_member_that_only_the_log_adds_is_removed(self):
        with Cluster("lost-pending", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            self.assertEqual(member.terminate(), 0)
            restore = save_database(member)
            cluster.start_and_wait()
            member.client.put(b"key", b"value")
            member.client.call("Cluster/MemberAdd", etcdrpc.MemberAddRequest(
                peerURLs=["http://127.0.0.1:%d" % ports.take()]))
            self.assertEqual(member.terminate(), 0)
            restore()

            forced = force(cluster, member)

            self.assertEqual(forced.returncode, 0, forced.stderr[-2000:])
            cluster.start_and_wait()
            self.assertEqual(member.client.get(b"key").value, b"value")
            members = member.client.call("Cluster/MemberList", etcdrpc.MemberListRequest())
            self.assertEqual([one.name for one in members.members], [member.name])

    def test_a_survivor_whose_log_removes_it_is_refused(self):
        options = {"--strict-reconfig-check=false": None}
        with Cluster("lost-removed", size=2, options=options) as cluster:
            member, other = cluster.start_and_wait().members
            cluster.wait_writable(member)
            self.assertEqual(member.terminate(), 0)
            restore = save_database(member)
            cluster.start(member)
            cluster.wait_ready(member)
            request = etcdrpc.MemberRemoveRequest(ID=member.client.status().header.member_id)
            eventually("it is removed", lambda: member.process.poll() is not None or
                       other.client.call("Cluster/MemberRemove", request), pause=0.2)
            member.process.wait(60)
            other.kill()
            restore()
            os.remove(os.path.join(member.data_dir, "RETIRED"))

            identity = pathlib.Path(member.data_dir, "IDENTITY")
            before = identity.read_bytes()

            forced = force(cluster, member)

            self.assertEqual(forced.returncode, 1, forced.stderr[-2000:])
            self.assertIn("removes this member", forced.stderr)
            self.assertEqual(identity.read_bytes(), before)

    def test_a_power_cut_never_leaves_a_leader_without_the_advance(self):
        self.cut_power_while_forcing(has_member_list=True)

    def test_a_power_cut_leaves_a_survivor_without_a_member_list_usable(self):
        self.cut_power_while_forcing(has_member_list=False)

    def cut_power_while_forcing(self, has_member_list):
        with Breakable("lost-power") as cluster:
            member = cluster.start_and_wait().members[0]
            cluster.wait_writable(member)
            member_list = pathlib.Path(member.data_dir, "MEMBERS")
            eventually("the member list is saved", member_list.exists)
            for each in cluster.members:
                each.kill()
            if not has_member_list:
                member_list.unlink()
            cluster.arm(member, "log-written=crash@1")
            cluster.extra["--force-new-cluster"] = None
            cluster.start(member)
            self.assertNotEqual(member.process.wait(60), 0)
            del cluster.extra["--force-new-cluster"]
            cluster.arm(member, "")
            lose_last_forced_entry(member)

            logged = len(member.log_text())
            cluster.start(member)
            eventually("it has no quorum", lambda: "majority-missing" in member.log_text()[logged:])
            member.terminate()
            self.assertEqual(force(cluster, member).returncode, 0)
            cluster.start(member)
            self.assertGreater(cluster.wait_writable(member), 10 ** 9)

    def test_an_interrupted_conversion_is_not_repeated_beside_a_quorum(self):
        with Breakable("lost-returned") as cluster:
            member, second, third = cluster.start_and_wait().members
            eventually("the member list is saved", pathlib.Path(member.data_dir, "MEMBERS").exists)
            for each in cluster.members:
                each.kill()
            # The delay gives the member time to replace its member list too early.
            cluster.arm(member, "log-write=delay:300;log-written=crash@1")
            member.start({**cluster.options_of(member), "--force-new-cluster": None})
            self.assertNotEqual(member.wait_exit(60), 0)
            self.assertIn("cluster-forced", member.log_text())
            cluster.arm(member, "")
            shutil.copytree(member.data_dir, member.data_dir + ".interrupted")
            cluster.start(second, third)
            cluster.wait_writable(second)

            refused = force(cluster, member)
            self.assertEqual(refused.returncode, 1, refused.stderr[-2000:])
            self.assertRegex(refused.stderr, "have a quorum under another cluster ID.*--rejoin")
            shutil.rmtree(member.data_dir)
            member.start({**cluster.options_of(member), "--rejoin": None})
            cluster.wait_ready(member, seconds=60)
            self.assertEqual(member.client.get(b"writable").value, b"yes")

            # One of the others cannot form a quorum with the converted member.
            member.kill()
            third.kill()
            shutil.rmtree(member.data_dir)
            os.rename(member.data_dir + ".interrupted", member.data_dir)
            forced = force(cluster, member)
            self.assertEqual(forced.returncode, 0, forced.stderr[-2000:])

    def test_an_empty_directory_creates_no_cluster(self):
        with Cluster("lost-all", size=1) as cluster:
            forced = force(cluster, cluster.members[0])
            self.assertNotEqual(forced.returncode, 0)
            self.assertIn("has no data", forced.stderr)
            self.assertEqual(glob.glob(cluster.members[0].data_dir + "/*"), [])

    def test_a_refusal_saves_no_guessed_member_list(self):
        with Cluster("lost-refused", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            self.assertEqual(member.terminate(), 0)
            member_list = pathlib.Path(member.data_dir, "MEMBERS")
            member_list.unlink(missing_ok=True)
            pathlib.Path(member.data_dir, "vote").write_bytes(b"damaged")
            forced = force(cluster, member)
            self.assertEqual(forced.returncode, 1)
            self.assertIn("vote", forced.stderr.splitlines()[-1])
            self.assertFalse(member_list.exists())


if __name__ == "__main__":
    report.main()
