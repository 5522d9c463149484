"""The scenarios of docs/containers.md, for both engines.

Each can run alone. It takes over the cluster of the previous one if that passed, and otherwise
creates a cluster.
"""

import contextlib
import functools
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

from tests.engines import machine
from tests.engines.scenario import THREE

FIVE = (*THREE, "kvd-3", "kvd-4")
HOLDER = """kvctl lock /app/lock -- sh -c 'echo held >/tmp/holder
    while [ -e /tmp/holder ]; do kvctl put /app/during v >/dev/null || exit; sleep 1; done
    kvctl put /app/fenced v --fence "$KVD_FENCE"'"""


def on_a_cluster(test):
    @functools.wraps(test)
    def run(self):
        if os.path.exists(self.reusable()):
            os.remove(self.reusable())
            self.keys = self.read_keys()
        else:
            self.create()
        self.check()
        test(self)
        open(self.reusable(), "wb").close()
    return run


class Scenarios:
    """For a Scenario that also has the page's heading for its engine, remove_all(),
    connect_application(), deliver_files() and upgrade()."""

    def reusable(self):
        return machine.path("/work/reusable-" + self.heading.replace(" ", "-"))

    def members(self):
        return self.must("on kvd-0 kvctl member list")

    def create(self):
        self.remove_all()
        self.must(*self.steps(self.heading))
        self.assert_ready(*THREE)
        self.connect()

    def assert_ready(self, *names):
        """Without waiting: the command has done that."""
        self.assertEqual({name: one.is_ready for name, one in self.containers().items()},
                         dict.fromkeys(names, True))

    def connect(self):
        self.must("rm -rf ~/kvd-keys")
        self.follow("Save the CA key")
        self.follow("Connect an application")
        self.connect_application()

    def identities(self):
        return {name: one.identity for name, one in self.containers().items()}

    def join_secrets(self):
        return {self.must("on %s sha256sum /join/secret" % name) for name in THREE}

    @on_a_cluster
    def test_creation(self):
        for name in THREE:
            self.assertIn("Status: true", self.must("on %s kvctl auth status" % name))
        with self.assertRaisesRegex(AssertionError, "permission denied"):
            self.client("kvctl put /elsewhere v")
        self.wait("a backup exists", lambda: self.must("on kvd-0 kvctl snapshot list /backups"))
        self.follow("Save a snapshot")

        before = self.members()
        self.refused("on kvd-1 kvd init", "nothing was changed")
        self.assertEqual(self.members(), before)
        self.check()

    @contextlib.contextmanager
    def rolling(self):
        """The block must replace every container, while a lock holder's writes all succeed."""
        before, members = self.identities(), self.members()
        with ThreadPoolExecutor() as pool:
            holder = pool.submit(self.client, HOLDER, 3 * machine.SECONDS)
            try:
                self.wait("the lock is held", lambda: self.client("cat /tmp/holder"))
                yield
                self.assert_ready(*THREE)
            finally:
                self.client("rm -f /tmp/holder")
            self.assertEqual(holder.result(), "OK\n")
        self.assertFalse(set(before.values()) & set(self.identities().values()))
        self.assertEqual(self.members(), members)
        self.check()

    @on_a_cluster
    def test_rolling_upgrade_under_a_held_lock(self):
        with self.rolling():
            self.upgrade()

    def assert_old_clients_refuse(self):
        self.await_members(*THREE)
        self.assertEqual(self.must("on kvd-0 kvctl get /app/ --prefix"), "")
        with self.assertRaisesRegex(AssertionError, "certificate"):
            self.read_keys()

    @on_a_cluster
    def test_one_volume_lost(self):
        before = set(self.members().splitlines())
        self.follow("Discard a damaged volume")
        self.check()
        (replaced,) = before - set(self.members().splitlines())
        self.assertIn("kvd-1", replaced)

    @on_a_cluster
    def test_two_volumes_lost(self):
        self.lose("kvd-0", "kvd-1")
        self.await_waiting("--from-survivor", "kvd-0", "kvd-1")
        self.refused("on kvd-0 kvd init --force", "nothing was changed")
        self.follow("Recover from quorum loss")
        self.check()

    @on_a_cluster
    def test_all_volumes_lost(self):
        self.await_backup()
        self.lose(*THREE)
        self.await_waiting("kvd init --from /backups", *THREE)
        self.refused("on kvd-0 kvd init", "has backups")
        self.follow("Recover from backups")
        self.check()

    def await_backup(self):
        """A new member has no backup at first, and then archives with a delay."""
        revision = self.must("on kvd-0 kvctl get /app/k -w fields | awk '/Revision/ { print $3 }'")
        self.wait("the backups reach revision " + revision, lambda: revision.split()[0] in
                  self.must("on kvd-0 kvctl snapshot list /backups").split())

    @on_a_cluster
    def test_restore_to_an_earlier_time(self):
        self.await_backup()
        time.sleep(1)  # the restore stops before a whole second
        moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
        self.client("kvctl del /app/k --prefix && kvctl put /app/kbad v")
        stop, restore, start, join = self.steps("Restore an earlier time")

        self.must(stop)
        output = self.must(restore.replace("2026-12-18 14:05", moment))
        (recover,) = re.findall(r"^ +(kvctl recover .*)", output, re.MULTILINE)
        self.assertIn("/app/kbad", self.must("on kvd-0 " + recover))
        self.assertEqual(self.must("{ on kvd-0 cat >/dev/null; cat; } <<<unread"), "unread\n")
        self.perform(start)
        self.await_waiting("run kvd join", "kvd-1", "kvd-2")
        self.check("kvd-0")
        self.perform(join)
        self.check()

    @on_a_cluster
    def test_scaling_up_down_and_up_again(self):
        grow, join = self.steps("Scale up")
        before = self.identities()
        self.must(grow)
        self.assert_ready(*FIVE)
        self.check(*FIVE)
        self.follow("Scale down")
        self.check()

        with ThreadPoolExecutor() as pool:
            growing = pool.submit(self.must, grow)
            self.await_waiting("run kvd join", "kvd-3", "kvd-4")
            self.must(join)
            growing.result()
        self.check(*FIVE)
        self.follow("Scale down")
        self.check()
        self.assertEqual(self.identities() == before, self.heading == "Kubernetes")

    @on_a_cluster
    def test_a_second_cluster(self):
        before = self.members()
        self.must(*self.steps("Run several clusters"))
        self.assertEqual(self.on_other("kvctl get /app/ --prefix"), "")
        self.assertEqual(len(self.on_other("kvctl member list").splitlines()), 3)
        self.assertNotIn(self.on_other("sha256sum /join/secret"), self.join_secrets())
        for _ in range(6):  # a Service that selected both would fail some of these
            self.client("kvctl --fixed-endpoints get /app/k")
        self.assertEqual(self.members(), before)
        self.check()
        self.remove_other()

    @on_a_cluster
    def test_a_regenerated_secret(self):
        before, secrets = self.identities(), self.join_secrets()
        self.follow("Replace the join secret")
        self.check()
        self.wait("all have the new secret", lambda: len(self.join_secrets() - secrets) == 1 ==
                  len(self.join_secrets()))
        self.assertEqual(self.identities(), before)
        for name in THREE:
            self.assertNotIn("member-exited", self.log(name))

        self.lose("kvd-2")
        self.check()

    @on_a_cluster
    def test_ca_rotation(self):
        before = self.must("cat ~/kvd-keys/ca.key")
        begin, finish = self.steps("Rotate the CA")
        self.perform(begin)
        self.deliver_files()
        self.check()
        self.perform(finish)
        self.follow("Save the CA key")
        self.assertNotEqual(self.must("cat ~/kvd-keys/ca.key"), before)
        self.check()

        self.lose("kvd-0")
        self.check()
