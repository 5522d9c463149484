#!/usr/bin/env tests/tools/python
"""A rolling upgrade from a released version to this one, and a rolling downgrade.

Meanwhile clients read and write through all members, renew leases, acquire locks and watch, and
record the responses (tests/chaos/workload.c). After each pass all members must have the same state.
At the end all responses must fit one history: no acknowledged write is lost or applied twice, no
event is missed, and no lock or lease expires early. RELEASED is the tree of the released
version.
"""

import argparse
import json
import os
import random
import subprocess
import time
import unittest

from tests.chaos.crew import Crew
from tests.chaos.group import check_equal
from tests.compat import content6
from tests.compat.versions import (  # imports support
    BEFORE_VERSION_6, FIRST_RELEASE, VersionedCluster, released_server, released_tree)
from tests.harness import kvctl, report
from tests.harness.client import Refused
from tests.harness.cluster import ROOT, SERVER, environment, eventually
from tests.harness.member_each import MemberEach

STAGE = 3
NEEDS = ["servers", "released-last", "chaos-tools"]

RELEASED = released_tree()
OLD = released_server()
HAS_VERSION_6 = os.path.basename(os.path.normpath(RELEASED)) not in BEFORE_VERSION_6
SEED = int(os.environ.get("SEED", str(int(time.time()))))
PROGRAMS = argparse.Namespace(workload=os.path.join(ROOT, "build/rel/chaos/workload"),
                              verify=os.path.join(ROOT, "build/rel/chaos/verify"))
RATE = 3000    # key operations per second
CLIENTS = 32   # for key operations; leases, locks and watches have their own
REPORT_MS = 20
ADMIN = "root:chaos"  # created by tests/chaos/clients/users.c
WRITES = 100   # acknowledged between two replacements
WRITES_SECONDS = 15


def kvctl_upgrade(member, step, *options):
    return kvctl.run([member], *options, "upgrade", step, "-w", "json", seconds=30)


class Upgrade(unittest.TestCase):
    def setUp(self):
        self.random = random.Random(SEED)

    def begin(self, name, has_users=False):
        cluster = self.enterContext(VersionedCluster(name, server=OLD))
        if has_users:
            cluster.extra["--bcrypt-cost"] = "4"
        cluster.start_and_wait()
        crew = Crew(PROGRAMS, [member.endpoint for member in cluster.members], SEED,
                    os.path.join(cluster.folder, "history"), RATE, CLIENTS, has_users, REPORT_MS)
        self.addCleanup(crew.process.kill)
        crew.wait_writes(WRITES, WRITES_SECONDS)
        return cluster, crew

    def replace_all(self, cluster, crew, server, end):
        """Restarts each member with another binary, in random order."""
        gaps = []
        for member in self.random.sample(cluster.members, len(cluster.members)):
            crew.take_gap()
            end(member)
            member.server = server
            member.variables["KVD_DEFAULT_EARLY_COMMIT"] = self.random.choice(("true", "false"))
            cluster.start(member)
            cluster.wait_ready(member)
            crew.wait_writes(WRITES, WRITES_SECONDS)
            gaps.append(crew.take_gap())
        crew.pause()
        check_equal(cluster.members)
        crew.resume()
        return max(gaps)

    def stop(self, member):
        self.assertEqual(member.terminate(), 0, member.log_tail())

    def end(self, crew):
        crew.stop()
        counts = crew.verify()
        print(", ".join("%d %s" % (count, name) for name, count in counts.items()), end="; ")

    def test_up_and_back_and_up(self):
        cluster, crew = self.begin("upgrade")
        up = self.replace_all(cluster, crew, SERVER, self.stop)
        back = self.replace_all(cluster, crew, OLD, self.stop)
        again = self.replace_all(cluster, crew, SERVER, lambda member: member.kill())
        self.end(crew)
        print("longest time without a write: %.2f s up, %.2f s back, %.2f s up by SIGKILL, " % (
            up, back, again), end="", flush=True)

    def test_up_and_back_while_users_and_passwords_change(self):
        cluster, crew = self.begin("upgrade-users", has_users=True)
        self.replace_all(cluster, crew, SERVER, self.stop)
        self.replace_all(cluster, crew, OLD, lambda member: member.kill())
        self.replace_all(cluster, crew, SERVER, self.stop)
        self.finish(cluster)
        crew.wait_writes(WRITES, WRITES_SECONDS)
        crew.pause()
        check_equal(cluster.members)
        crew.resume()
        self.end(crew)

    def start_released(self, name):
        cluster = self.enterContext(VersionedCluster(name, server=OLD))
        cluster.start_and_wait()
        cluster.wait_writable(cluster.members[0])
        for member in cluster.members if HAS_VERSION_6 else ():
            content6.wait_for_version(member.endpoint)
        return cluster

    def test_finish_warns_until_the_last_member_is_upgraded(self):
        cluster = self.start_released("upgrade-early")
        for member in cluster.members:
            self.stop(member)
            member.server = SERVER
            cluster.start(member)
            cluster.wait_ready(member)
            eventually("it knows every member's version",
                       lambda m=member: json.loads(kvctl_upgrade(m, "status").stdout)["next"])
            ended = kvctl_upgrade(member, "finish")
            self.assertEqual(ended.returncode, 0, ended.stderr)
            supported = json.loads(kvctl_upgrade(member, "status").stdout)["members"]
            if len({one["knows"] for one in supported}) == 1:
                self.assertEqual(ended.stderr, "")
            else:
                self.assertIn("not finalized, because a member supports only version %d;"
                              % json.loads(ended.stdout)["version"], ended.stderr)
            strict = kvctl.run([member], "upgrade", "finish", "--require-complete")
            self.assertEqual(strict.returncode, 1 if ended.stderr else 0, strict.stderr)
        self.assertEqual(ended.stderr, "")

    @unittest.skipUnless(HAS_VERSION_6, "member each is for upgrades from 0.3.0 on")
    def test_member_each_upgrades_the_released_members(self):
        cluster = self.start_released("upgrade-each")

        def upgrade(name):
            member = next(one for one in cluster.members if one.name == name)
            self.stop(member)
            member.server = SERVER
            cluster.start(member)

        command = kvctl.command(cluster.members[:1], "member", "each", "--settle", "1m")
        with MemberEach(command, environment()) as each:
            self.assertCountEqual(each.finish(upgrade), ["m1", "m2", "m3"])
            self.assertEqual(each.output().count("it has restarted"), 3)

    def test_large_requests_need_version_6(self):
        cluster = self.start_released("upgrade-large")
        cluster.extra["--max-request-bytes"] = str(10 << 20)
        for member in cluster.members:
            self.stop(member)
            member.client.close()
            member.server = SERVER
            cluster.start(member)
            cluster.wait_ready(member)
            member.client.connect()
            if HAS_VERSION_6:
                self.replicate(cluster, member, 4 << 20)
                continue
            with self.assertRaisesRegex(Refused, "request is too large"):
                member.client.put(b"large", bytes(4 << 20), 60)
            self.replicate(cluster, member, (3584 << 10) - 100)
        self.finish(cluster, ())
        self.replicate(cluster, cluster.members[0], (10 << 20) - 100)

    def test_a_peer_socket_needs_version_6(self):
        cluster = self.start_released("upgrade-socket")
        upgraded = cluster.members[0]
        reason = "members cannot change" if FIRST_RELEASE in RELEASED else "URLs are invalid"

        def add():
            return subprocess.run(
                [os.path.join(ROOT, "build/kvctl"), "--endpoints", upgraded.endpoint, "member",
                 "add", "m4", "--learner", "--peer-urls", "unix://m4:2380",
                 "--command-timeout", "20s"],  # members must have been connected for 5 s
                capture_output=True, text=True, timeout=30, check=False)

        for member in cluster.members:
            self.stop(member)
            member.client.close()
            member.server = SERVER
            cluster.start(member)
            cluster.wait_ready(member)
            member.client.connect()
            if HAS_VERSION_6:
                break  # the released members accept it
            self.assertIn(reason, add().stderr)
        else:
            self.finish(cluster, ())
        eventually("the learner is added", lambda: add().returncode == 0)

    def replicate(self, cluster, through, size):
        key = b"%s/%d" % (through.name.encode(), size)
        eventually("%d bytes are accepted" % size,
                   lambda: through.client.put(key, bytes(size), 60), 120)
        for member in cluster.members:
            eventually("%s has them" % member.name,
                       lambda m=member: len(m.client.get(key, timeout=60).value) == size, 120)

    def finish(self, cluster, user=("--user", ADMIN)):
        """Raises the cluster to this version's highest, which the release may already have."""
        def upgrade(member, step):
            ended = kvctl_upgrade(member, step, *user)
            self.assertEqual(ended.returncode, 0, ended.stderr)
            return json.loads(ended.stdout)

        highest = max(one["knows"] for one in upgrade(cluster.members[0], "status")["members"])
        self.assertEqual(upgrade(cluster.members[0], "finish")["version"], highest)
        for member in cluster.members:
            eventually("%s is raised" % member.name,
                       lambda member=member: upgrade(member, "status")["version"] == highest)


if __name__ == "__main__":
    print("seed %d" % SEED, flush=True)
    report.main()
