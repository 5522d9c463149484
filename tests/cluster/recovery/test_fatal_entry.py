#!/usr/bin/env tests/tools/python
"""A bug stops every member at one command, and --stop-before restores all that precedes it.

The bug is in the restoring programs too. setup/test_guide.py runs the guide's procedure.
"""

import os
import re
import shlex
import shutil
import signal
import unittest
from typing import Any

from tests.harness import fatal_bug, report
from tests.harness.client import Failed, etcdrpc
from tests.harness.cluster import WORK, Cluster, environment, eventually, is_kvd
from tests.harness.managed import SECONDS, ManagedCluster, Result, run
from tests.harness.secure import KVCTL
from tests.harness.supervised import Deployment

STAGE = 2
NEEDS = ["servers"]

LEASE = 7


def grant(client: Any, lease: int) -> None:
    client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=lease, TTL=3600), SECONDS)


def fatal_put(key: str) -> Any:
    return etcdrpc.PutRequest(key=key.encode(), lease=LEASE)


def begin_call(client: Any, path: str, request: Any) -> Any:
    return client.channel.unary_unary("/etcdserverpb." + path).future(
        request.SerializeToString(), timeout=SECONDS)


def unread_bytes(port: int) -> int:
    """In the connections that a server has accepted."""
    with open("/proc/net/tcp", encoding="ascii") as table:
        rows = [line.split() for line in table][1:]
    return sum(int(row[4].split(":")[1], 16) for row in rows
               if row[1].endswith(":%04X" % port) and row[3] == "01")


@unittest.skipUnless(is_kvd(), "needs kvd")
class FatalEntry(unittest.TestCase):
    def setUp(self) -> None:
        folder = os.path.join(WORK, "fatal-bug-%d" % os.getpid())
        os.makedirs(folder)
        self.addCleanup(shutil.rmtree, folder)
        self.bug = {"LD_PRELOAD": fatal_bug.build(folder)}

    def inject(self, cluster: Cluster) -> None:
        for member in cluster.members:
            member.variables.update(self.bug)
            member.may_crash = True

    def restore(self, member: Any, source: str, *options: str) -> Result:
        """Into a new directory beside the member's."""
        return run([KVCTL, "snapshot", "restore", source, "--data-dir", member.data_dir + "-new",
                    "--name", member.name, "--initial-advertise-peer-urls", member.peer_url,
                    "--initial-cluster", member.options_used["--initial-cluster"], *options],
                   dict(environment(), **self.bug), check=False)

    def assert_refused(self, text: str, member: Any, source: str, *options: str) -> None:
        result = self.restore(member, source, *options)
        self.assertGreater(result.returncode, 0, result.stderr)
        self.assertIn(text, result.stderr)
        self.assertFalse(os.path.exists(member.data_dir + "-new"))

    def send_as_one_entry(self, member: Any, *calls: tuple[str, Any]) -> None:
        """A paused member reads all the requests in one iteration. Their padding, an unknown
        field, tells them from other frames."""
        member.pause()
        futures = []
        for path, request in calls:
            request.MergeFromString(b"\xfa\x7f\xe8\x07" + bytes(1000))
            futures.append(begin_call(member.client, path, request))
            eventually("the request has arrived",
                       lambda: unread_bytes(member.client_port) > 1000 * len(futures), SECONDS)
        member.resume()
        self.assertIsNotNone(futures[-1].exception())

    def test_the_manual_setup_restores_the_earlier_commands_of_the_entry(self) -> None:
        cluster = self.enterContext(Cluster("fatal-manual", size=1))
        self.inject(cluster)
        member = cluster.start_and_wait().members[0]
        data, early = member.data_dir, member.data_dir + "-early"
        grant(member.client, LEASE)
        member.terminate()
        shutil.copytree(data, early)
        cluster.start_and_wait()
        member.client.put(b"acknowledged", b"x", SECONDS)

        self.send_as_one_entry(
            member, ("KV/Put", etcdrpc.PutRequest(key=b"before")),
            ("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=8, TTL=3600)),
            ("KV/Put", fatal_put(fatal_bug.FAULTS)), ("KV/Put", etcdrpc.PutRequest(key=b"after")))
        self.assertEqual(member.wait_exit(), -signal.SIGSEGV)
        cluster.start()
        self.assertEqual(member.wait_exit(), -signal.SIGSEGV)

        event, repeated = fatal_bug.events(member.log_text())
        place, entry = fatal_bug.place(event), event["entry"]
        self.assertEqual((event["position"], fatal_bug.place(repeated)), (3, place))
        self.assertEqual(event["remedy"], "kvctl snapshot restore %s --data-dir NEW_DIR "
                                          "MEMBER_OPTIONS --stop-before %s" % (data, place))
        self.check_refusals(member, early, entry)
        self.check_other_places(member, entry)

        plain = self.restore(member, data)
        self.assertEqual(plain.returncode, -signal.SIGSEGV)
        self.assertIn("remedy=--stop-before " + place, plain.stderr)
        restored = self.restore(member, data, "--stop-before", place)
        self.assertEqual(restored.returncode, 0, restored.stderr)
        member.data_dir += "-new"
        cluster.start_and_wait()
        self.assertEqual([kv.key for kv in member.client.everything().kvs],
                         [b"acknowledged", b"before"])
        member.client.call("KV/Put", etcdrpc.PutRequest(key=b"leased", lease=8), SECONDS)

    def check_refusals(self, member: Any, early: str, entry: int) -> None:
        data, stop = member.data_dir, ("--stop-before", "%d:3" % entry)
        self.assert_refused("has no position 3 in entry", member, early, *stop)
        self.assert_refused("has no position 3 in entry", member, early, *stop, "--allow-gap")
        self.assert_refused("has no position 5", member, data, "--stop-before", "%d:5" % entry)
        self.assert_refused("already includes entry 1", member, data, "--stop-before", "1:1")
        self.assert_refused("has no database", member, member.folder, *stop)
        self.assert_refused("must be ENTRY:POSITION", member, data, "--stop-before", str(entry))
        self.assert_refused("cannot be combined", member, data, *stop, "--to-revision", "2")

        unsure = data + "-unsure"
        shutil.copytree(data, unsure)
        shutil.copy(early + "/COMMITTED", unsure)
        self.assert_refused("or add --allow-gap", member, unsure, *stop)
        self.assertIn("may lack acknowledged writes",
                      self.restore(member, unsure, *stop, "--allow-gap").stderr)
        shutil.rmtree(data + "-new")

    def check_other_places(self, member: Any, entry: int) -> None:
        for position, revision in (0, 2), (1, 2), (2, 3):
            result = self.restore(member, member.data_dir, "--stop-before",
                                  "%d:%d" % (entry, position))
            self.assertIn("Restored revision %d " % revision, result.stdout, result.stderr)
            shutil.rmtree(member.data_dir + "-new")

    def test_the_printed_commands_work_after_a_restore_from_backups(self) -> None:
        cluster = self.enterContext(ManagedCluster("fatal-backups", size=1))
        self.inject(cluster)
        member = cluster.start_and_wait().members[0]
        backup = os.path.join(cluster.folder, "backup.db")
        member.kvctl("snapshot", "save", backup)
        member.client.put(b"acknowledged", b"x", SECONDS)
        grant(member.client, LEASE)
        with self.assertRaises(Failed):
            member.client.call("KV/Put", fatal_put(fatal_bug.ABORTS), SECONDS)
        self.assertEqual(member.wait_exit(), -signal.SIGABRT)
        place = fatal_bug.place(fatal_bug.events(member.log_text())[0])
        buggy = dict(member.environment, **self.bug)

        survivor = run(member.setup_command("init", "--from-survivor"), buggy, check=False)
        self.assertIn("kvd init --from DATA_DIR --stop-before " + place, survivor.stderr)
        output = run(member.setup_command("init", "--from", backup), buggy).stdout
        cluster.start_and_wait()

        command, = re.findall(r"(?m)^  (kvctl recover .*|kvd init .*)", output)
        words = shlex.split(command)
        self.assertIn("create    acknowledged", run([KVCTL, *words[1:]], buggy).stdout)
        run([KVCTL, *words[1:-1]], buggy)
        self.assertEqual([kv.key for kv in member.client.prefix(b"ack").kvs], [b"acknowledged"])
        exact = run([KVCTL, "recover", "ack", *words[3:-1], "--to-prefix", "copy/", "--exact"],
                    buggy)
        self.assertRegex(exact.stdout + exact.stderr, "to resume: .*--stop-before " + place)

    def test_a_container_restores_while_its_supervisor_restarts_the_member(self) -> None:
        deployment = Deployment(os.path.join(WORK, "fatal-containers"), 2)
        self.addCleanup(deployment.close)
        first, second = deployment.containers
        first.variables = second.variables = self.bug
        deployment.start()
        first.kvd("init")
        with first.connect(first.endpoint, SECONDS) as client:
            grant(client, LEASE)
            client.put(b"acknowledged", b"x")
            with self.assertRaises(Failed):
                client.call("KV/Put", fatal_put(fatal_bug.ABORTS))
        event = eventually("it fails again", lambda: fatal_bug.events(first.log())[1:], SECONDS)[0]
        remedy = event["remedy"].split()[1:]

        refused = first.kvd(*remedy, check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("If it also logs apply-failed, stop", refused.stdout)
        second.stop()
        first.kvd(*remedy)
        second.start()
        second.kvd("join")

        self.assertEqual(second.kvctl("get", "acknowledged", "--print-value-only").stdout, "x\n")


if __name__ == "__main__":
    report.main()
