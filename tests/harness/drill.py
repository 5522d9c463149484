"""A seeded disaster recovery drill: random operations on real members, checked against a model.

Every write sets a counter, so the counter identifies the state. The model keeps each state that
ever existed with its parent, and checks that

- a recovered state equals one that existed, and the one that was asked for;
- exit code 0 never hides the loss of an archived or mirrored write;
- fencing tokens increase, and have at most 14 digits unless 0.3.0 advanced the revision.
"""

import collections
import glob
import os
import random
import re
import shutil
import subprocess
import time

from tests.harness import kvctl
from tests.harness.archive import listed, restore
from tests.harness.client import op_delete, op_put
from tests.harness.cluster import SERVER, Cluster, environment, eventually

State = collections.namedtuple("State", "keys parent revision")
COUNTER = b"d/counter"
MICROSECONDS = 10 ** 15  # 0.3.0 advances the revision past this
FAST = {"--heartbeat-interval": "50", "--election-timeout": "500"}


class Drill:
    def __init__(self, seed, released=None):
        """With `released`, a built tree of 0.3.0, that version restores the first cluster."""
        self.released = released
        self.dice = random.Random(seed)
        self.name = "drill-%d" % seed
        self.clusters = []
        self.steps = []
        self.states = [State({}, None, 1)]
        self.current = 0
        self.token = 0
        self.primary = self.standby = self.backups = None
        self.archived = None  # a state of the current history that the backups must reach
        self.mirrored = None  # the state at the standby
        self.mirror_is_safe = False  # no disaster has happened since
        self.copied = None  # the state in the copies of the data directories
        self.lost_file = False

    def run(self, steps):
        operations = (self.write, self.lock, self.back_up, self.back_up, self.lose_file, self.lag,
                      self.copy_disks, self.roll_back, self.force, self.restore, self.restore,
                      self.mirror, self.mirror, self.cut_over)
        failed = True
        try:
            if self.released:
                self.begin_with_release()
            else:
                self.primary = self.new_cluster(self.dice.choice((1, 3))).start_and_wait()
            for operation in [self.lock, self.back_up] + self.dice.choices(operations, k=steps):
                self.steps.append(operation.__name__)
                operation()
                self.write()
            self.lock()
            failed = False
        except Exception as error:
            raise AssertionError("%s failed after %s" % (self.name, self.steps)) from error
        finally:
            for cluster in self.clusters:
                cluster.close(keep=failed)
            for cluster in [] if failed else self.clusters:
                shutil.rmtree(cluster.folder)

    # ---- the model ----

    def new_cluster(self, size, backups=None, server=SERVER):
        cluster = Cluster("%s-%d" % (self.name, len(self.clusters)), size, dict(FAST), server)
        self.clusters.append(cluster)
        if backups is None:
            backups = os.path.join(cluster.folder, "backups")
            os.mkdir(backups)
        cluster.extra.update({"--backup-dir": backups, "--backup-interval": "4s",
                              "--backup-keep": "100"})
        self.backups = self.backups or backups
        return cluster

    def descends(self, state, ancestor):
        while state is not None and state != ancestor:
            state = self.states[state].parent
        return state is not None

    def observe(self, cluster):
        """The state that the cluster has, which must be one that existed."""
        keys = {kv.key: kv.value for kv in cluster.running()[0].client.prefix(b"d/").kvs}
        state = int(keys.get(COUNTER, 0))
        assert keys == self.states[state].keys, "a state that never existed: %s" % keys
        return state

    def recovered(self, cluster):
        self.primary = cluster
        self.current = self.observe(cluster)
        self.archived = None
        self.mirror_is_safe = False
        self.lock()

    def stop_all(self):
        for member in self.primary.running():
            member.kill()

    def past(self, revisions):
        """The option for a recovery whose data does not show that 0.3.0 advanced the revision."""
        hidden = self.token >= MICROSECONDS > max(revisions, default=0)
        return ["--past", str(self.token)] if hidden else []

    def revisions_in_backups(self):
        names = (os.path.basename(path) for path in glob.glob(self.backups + "/*/*")
                 if path.endswith((".db", ".log")))
        return [int(re.search(r"-r(\d+)-", name)[1]) for name in names]

    # ---- a cluster that 0.3.0 restored ----

    def begin_with_release(self):
        old = os.path.join(self.released, "build", "kvd")
        self.primary = self.new_cluster(1, server=old).start_and_wait()
        self.write()
        self.back_up()
        before = self.current
        self.lock()
        self.stop_all()
        folders = glob.glob(self.backups + "/*")
        cluster = self.new_cluster(self.dice.choice((1, 3)), self.backups, old)
        for member in cluster.members:
            subprocess.run(
                [os.path.join(self.released, "build", "kvctl"), "snapshot", "restore", self.backups,
                 "--data-dir", member.data_dir, "--name", member.name, "--initial-cluster",
                 cluster.initial_cluster(), "--initial-advertise-peer-urls", member.peer_url],
                capture_output=True, env=environment(), timeout=60, check=True)
        cluster.members[0].server = self.dice.choice((old, SERVER))
        self.recovered(cluster.start_and_wait())
        assert self.token > MICROSECONDS
        self.write()
        self.upgrade()
        if self.dice.randrange(2):
            self.restore_before_advance(before, folders)
            self.write()

    def upgrade(self):
        """One member at a time, with an advance that members of both versions apply."""
        cluster = self.primary
        for member in cluster.members:
            member.kill()
            member.server = SERVER
            cluster.start(member)
            cluster.wait_ready()
            if member is cluster.members[0]:
                kvctl.must([member], "revision", "advance", "--yes")
                self.write()
                revisions = {one.client.get(COUNTER).mod_revision for one in cluster.members}
                assert revisions == {self.states[self.current].revision}
        if self.dice.randrange(2):
            eventually("the upgrade is finalized", self.finalize, pause=0.2)

    def finalize(self):
        kvctl.run(self.primary.members, "upgrade", "finish")
        return "\nkvd_cluster_version 6\n" not in self.primary.members[0].page("/metrics")

    def restore_before_advance(self, state, folders):
        """From the backup directory, or from a copy that lacks the later backups."""
        self.back_up()
        self.stop_all()
        if self.dice.randrange(2):
            for folder in set(glob.glob(self.backups + "/*")) - set(folders):
                shutil.rmtree(folder)
        self.steps.append("restore_before_advance")
        self.archived = state
        self.restore(state)

    # ---- daily work ----

    def write(self):
        for _ in range(self.dice.randrange(1, 6)):
            number = len(self.states)
            keys = dict(self.states[self.current].keys)
            put, gone = (b"d/%d" % key for key in self.dice.sample(range(12), 2))
            keys.pop(gone, None)
            keys.update({put: b"v%d" % number, COUNTER: b"%d" % number})
            reply = self.primary.leader().client.txn(success=[
                op_put(put, keys[put]), op_put(COUNTER, keys[COUNTER]), op_delete(gone)],
                timeout=30)
            self.states.append(State(keys, self.current, reply.header.revision))
            self.current = number

    def lock(self):
        token = int(kvctl.must(self.primary.running(), "lock", "L", "--wait", "30s", "--",
                               "sh", "-c", "echo ${KVD_FENCE##*:}"))
        limit = 2 ** 53 if self.released else 10 ** 14
        assert self.token < token < limit, "token %d after %d" % (token, self.token)
        self.token = token

    def back_up(self):
        revision = self.states[self.current].revision
        eventually("the state is archived", lambda: any(
            backup["leadsToRevision"] >= revision for backup in listed(self.backups)), pause=0.2)
        self.archived = self.current

    def lag(self):
        """A follower misses writes, then makes backups of its old state without a quorum."""
        if len(self.primary.members) == 1:
            return
        behind = self.primary.followers()[0]
        behind.kill()
        self.write()
        self.back_up()
        self.stop_all()
        self.primary.start(behind)
        time.sleep(self.dice.random() * 2)
        self.dice.choice((self.restore, self.force, self.restart))()

    def restart(self):
        self.stop_all()
        self.primary.start_and_wait()
        assert self.observe(self.primary) == self.current

    # ---- disasters ----

    def lose_file(self):
        """Deletes or damages one file. Nothing can detect the loss of all evidence."""
        if self.lost_file:
            return
        eventually("a backup", lambda: glob.glob(self.backups + "/*/*.db"))
        self.stop_all()
        path = self.dice.choice(sorted(
            path for path in glob.glob(self.backups + "/*/*")
            if path.endswith((".db", ".log", "/history", "/until"))))
        self.steps.append(os.path.basename(path))
        if self.dice.randrange(2):
            os.remove(path)
        else:
            with open(path, "r+b") as file:
                file.seek(self.dice.randrange(os.path.getsize(path)))
                file.write(b"\xa5" * 8)
        self.lost_file = True
        self.dice.choice((self.restore, self.restart))()

    def copy_disks(self):
        self.stop_all()
        for member in self.primary.members:
            shutil.rmtree(member.data_dir + ".copy", ignore_errors=True)
            subprocess.run(["cp", "-a", "--sparse=always", member.data_dir,
                            member.data_dir + ".copy"], check=True)
        self.copied = self.current
        self.restart()

    def roll_back(self):
        if self.copied is None:
            self.copy_disks()
            self.write()
            self.dice.choice((self.back_up, self.mirror, self.lock))()
        self.stop_all()
        for member in self.primary.members:
            shutil.rmtree(member.data_dir)
            os.rename(member.data_dir + ".copy", member.data_dir)
        self.primary.start_and_wait()
        kvctl.must(self.primary.members, "revision", "advance", "--yes")
        self.recovered(self.primary)
        assert self.current == self.copied
        self.copied = None

    def force(self):
        self.stop_all()
        cluster, before = self.primary, self.current
        survivor = self.dice.choice(cluster.members)
        survivor.start({**cluster.options_of(survivor), "--force-new-cluster": None})
        assert survivor.process.wait(60) == 0, survivor.log_tail()
        for member in cluster.members:
            if member is not survivor:
                member.close()
        cluster.members = [survivor]
        self.copied = None
        self.recovered(cluster.start_and_wait())
        assert self.descends(before, self.current)

    def restore(self, target=None):
        self.stop_all()
        if target is None and self.archived and self.dice.randrange(2):
            target = self.dice.choice((self.archived, self.dice.randrange(1, len(self.states))))
        options = [] if target is None else ["--to-revision", str(self.states[target].revision)]
        options += self.past(self.revisions_in_backups())
        cluster = self.new_cluster(self.dice.choice((1, 3)), self.backups)
        done = restore(cluster, cluster.members[0], self.backups, *options)
        self.steps.append("%s: %s" % (options, done.stderr.strip()))
        if done.returncode != 0:
            assert self.lost_file or self.archived is None or target not in (None, self.archived)
            assert not os.path.exists(cluster.members[0].data_dir + "/IDENTITY")
            self.restart()
            return
        self.start_one_by_one(cluster, options)
        archived, self.copied = self.archived, None
        self.recovered(cluster)
        if target is not None:
            assert self.current == target, "restored state %d, not %d" % (self.current, target)
        elif self.lost_file and "from the last seconds, are lost" in done.stderr:
            assert archived is None or self.descends(self.current, archived) or \
                self.descends(archived, self.current)
        elif archived is not None:
            assert self.descends(self.current, archived), "state %d was lost" % archived

    def start_one_by_one(self, cluster, options):
        """The last member is restored while the others already write backups."""
        cluster.start(cluster.members[0])
        for member in cluster.members[1:]:
            if member is cluster.members[-1]:
                cluster.wait_ready(*cluster.running())
                time.sleep(self.dice.random() * 2)
            done = restore(cluster, member, self.backups, *options)
            assert done.returncode == 0, done.stderr
            cluster.start(member)
        cluster.wait_ready()

    # ---- the standby ----

    def mirror_command(self, *words):
        source = ",".join(member.client_url for member in self.primary.members)
        return [*words, "--from", source]

    def mirror(self):
        if self.standby is None:
            self.standby = self.new_cluster(1).start_and_wait()
        done = kvctl.run(self.standby.members, *self.mirror_command("mirror", "--once"))
        if done.returncode != 0:
            assert done.returncode == 4 and not self.mirror_is_safe, done.stderr
            assert self.observe(self.standby) == self.mirrored
            kvctl.must(self.standby.members, *self.mirror_command("mirror", "--once", "--replace"))
        else:
            assert self.mirrored is None or self.descends(self.current, self.mirrored), \
                "the mirror discarded state %d" % self.mirrored
        self.mirrored = self.observe(self.standby)
        assert self.mirrored == self.current
        self.mirror_is_safe = True

    def cut_over(self):
        self.mirror()
        self.write()
        self.lock()
        target = self.standby.members
        if self.dice.randrange(2):
            self.stop_all()
            kvctl.must(target, *self.mirror_command("mirror", "cutover", "--source-lost"))
            expected = self.mirrored
        else:
            with subprocess.Popen(kvctl.command(target, *self.mirror_command("mirror")),
                                  stderr=subprocess.DEVNULL, env=environment()) as mirror:
                try:
                    eventually("the mirror follows",
                               lambda: self.observe(self.standby) == self.current)
                    kvctl.must(target, *self.mirror_command("mirror", "cutover"))
                finally:
                    mirror.terminate()
            self.stop_all()
            expected = self.current
        self.backups, self.lost_file = self.standby.extra["--backup-dir"], False
        self.recovered(self.standby)
        assert self.current == expected
        self.standby = self.mirrored = self.copied = None
