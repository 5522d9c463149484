#!/usr/bin/env tests/tools/python
"""A restore of an earlier state revives no lock, revoked key or host, and names later backups."""

import glob
import os
import pathlib
import re
import shutil
import unittest
from typing import Any

from tests.harness import report
from tests.harness import secure  # before grpc is loaded
from tests.harness.api import Api
from tests.harness.app_cluster import UserApi, api_of
from tests.harness.archive import folder_of, reaches, restore, schedule, shown
from tests.harness.client import Failed
from tests.harness.cluster import WORK, Cluster, eventually, is_kvd
from tests.harness.managed import SECONDS, ManagedCluster, ManagedMember, User, run
from tests.harness.managed_runbook import is_archived
from tests.harness.process import Running
from tests.harness.supervised import Deployment

STAGE = 2
NEEDS = ["servers"]

LONG_TTL = 3600
OFTEN = {"--backup-interval": "10s", "--backup-keep": "100"}  # the first backup comes soon


def grant(api: Api) -> int:
    return int(api.call("etcdserverpb.Lease/LeaseGrant", TTL=LONG_TTL).ID)


def is_renewed(api: Api, lease: int) -> bool:
    stream = api.stream("etcdserverpb.Lease/LeaseKeepAlive")
    stream.send(ID=lease)
    ttl = int(stream.read(SECONDS).TTL)
    stream.cancel()
    return ttl > 0


def try_lock(api: Api, lease: int) -> Any:
    return api.call("kvd.v1.Lock/Acquire", name=b"job", lease=lease, hold="h")


def passes_fence(api: Api, token: int) -> bool:
    try:
        api.call("etcdserverpb.KV/Put", key=b"x", fence={"name": b"job", "token": token})
    except Failed as error:
        assert "not held with this token" in str(error), error
        return False
    return True


@unittest.skipUnless(is_kvd(), "these commands are kvd's")
class Case(unittest.TestCase):
    cluster: ManagedCluster

    def start(self, name: str) -> ManagedMember:
        self.cluster = self.enterContext(
            ManagedCluster("going-back-" + name, 1, OFTEN))
        member: ManagedMember = self.cluster.start_and_wait().members[0]
        eventually("a backup", lambda: is_archived(member, 1))
        return member

    def archive(self, member: ManagedMember) -> int:
        """Returns a new revision, once it is archived."""
        revision: int = member.client.put(b"mark", b"")
        eventually("it is archived", lambda: is_archived(member, revision))
        return revision

    def recover(self, member: ManagedMember, *options: str) -> str:
        member.kill()
        output: str = member.set_up("init", "--from", *options).stdout
        self.cluster.start(member)
        self.cluster.wait_ready(member)
        return output

    def connect(self, member: Any) -> Api:
        api = api_of(member)
        self.addCleanup(api.close)
        return api


class Locks(Case):
    def test_only_a_restore_with_a_target_closes_the_holders(self) -> None:
        m1 = self.start("locks")
        api = self.connect(m1)
        holder, idle = grant(api), grant(api)
        token = try_lock(api, holder).token
        target = self.archive(m1)
        self.assertNotIn("Leases closed", m1.kvctl(
            "recover", "mark", "--from", m1.backup_dir, "--rev", str(target), "--dry-run").stderr)

        for options, survives in (((), True), (("--rev", str(target)), False)):
            output = self.recover(m1, m1.backup_dir, *options)
            api = self.connect(m1)

            self.assertEqual("awaited a lock: 1." not in output, survives, output)
            self.assertEqual(passes_fence(api, token), survives)
            self.assertEqual(is_renewed(api, holder), survives)
            self.assertTrue(is_renewed(api, idle))
            self.assertFalse(try_lock(api, idle).acquired)

    def test_members_restored_from_archives_of_different_lengths_agree(self) -> None:
        old = self.enterContext(Cluster("going-back-each", size=1))
        new = self.enterContext(Cluster("going-back-each-restored"))
        folder = schedule(old, "10s", keep="100")
        (source,) = old.start_and_wait().members
        eventually("a backup", lambda: "completed" in shown(source))
        api = self.connect(source)
        holder = grant(api)
        token = try_lock(api, holder).token

        for member in new.members:  # the first archive ends before the release
            revision = source.client.put(b"mark", b"")
            eventually("it is archived", lambda r=revision: reaches(folder_of(folder, source), r))
            done = restore(new, member, folder, "--to-revision=%d" % token)
            self.assertIn("awaited a lock: 1.", done.stderr)
            api.call("kvd.v1.Lock/Release", name=b"job", lease=holder, hold="h")
        source.kill()
        new.start_and_wait().wait_equal()

        for member in new.members:
            self.assertFalse(passes_fence(self.connect(member), token))
            self.assertFalse(is_renewed(self.connect(member), holder))

    def test_a_target_changes_the_cluster_id_only_if_it_closes_a_lease(self) -> None:
        """Members with open and closed leases would have different state hashes."""
        old = self.enterContext(Cluster("going-back-ids", size=1))
        new = self.enterContext(Cluster("going-back-ids-restored", size=1))
        (member,) = new.members

        def identify(*options: str) -> int:
            shutil.rmtree(member.data_dir, ignore_errors=True)
            done = restore(new, member, old.members[0].data_dir, *options)
            self.assertEqual(done.returncode, 0, done.stderr)
            cluster_id = int(new.start_and_wait().members[0].client.status().header.cluster_id)
            member.kill()
            return cluster_id

        for has_holder in (False, True):
            (source,) = old.start_and_wait().members
            if has_holder:
                try_lock(self.connect(source), grant(self.connect(source)))
            revision = source.client.put(b"mark", b"")
            source.terminate()
            self.assertEqual(identify() != identify("--to-revision=%d" % revision), has_holder)


class Keys(Case):
    def log_in(self, *names: str) -> list[User]:
        return [self.cluster.login(name) for name in names]

    def is_admitted(self, user: User) -> bool:
        result = user.kvctl("get", "key", "--command-timeout", "30s", check=False)
        self.assertNotEqual(result.returncode, 0)  # it has no role
        return "permission denied" in result.stderr

    def dropped(self, output: str) -> list[str]:
        found = re.search(r"stay revoked.*kvctl invite --user NAME.*\n((?:  .*\n)*)", output)
        return sorted(line.split()[1] for line in found[1].splitlines()) if found else []

    def test_only_an_administrators_revocation_outlasts_a_restore(self) -> None:
        m1 = self.start("keys")
        honest, stolen = self.log_in("honest", "stolen")
        target = self.archive(m1)
        with self.connect(m1) as root, UserApi(m1.endpoint, stolen, SECONDS) as thief:
            keys = [key.id for key in root.call("kvd.v1.Trust/List").keys if key.user == "honest"]
            with self.assertRaisesRegex(Failed, "permission denied"):
                thief.call("kvd.v1.Trust/Revoke", keys=keys)
        self.cluster.kvctl("cert", "revoke", "stolen")
        self.archive(m1)

        drill = run([m1.server, "init", "--from", m1.backup_dir, "--rev", str(target), "--test",
                     "--dir", self.cluster.folder + "/drill"], m1.environment)
        self.assertNotIn("kvctl invite", drill.stdout + drill.stderr)

        output = self.recover(m1, m1.backup_dir, "--rev", str(target))

        self.assertEqual(self.dropped(output), ["stolen"])
        self.assertNotIn("could not be searched", output)
        self.assertEqual(len(re.findall(r"\bstolen\b", output)), 1)
        self.assertTrue(self.is_admitted(honest))
        self.assertFalse(self.is_admitted(stolen))
        stolen.kvctl("login", self.cluster.invite("--user", "stolen"), "--force")
        self.assertTrue(self.is_admitted(stolen))

    def test_a_snapshot_loses_the_keys_that_any_later_history_revoked(self) -> None:
        m1 = self.start("histories")
        users = self.log_in("first", "second")
        snapshot = self.cluster.folder + "/snapshot.db"
        m1.kvctl("snapshot", "save", snapshot)
        self.cluster.kvctl("cert", "revoke", "first")
        self.archive(m1)
        before = set(glob.glob(m1.backup_dir + "/*"))
        self.recover(m1, m1.backup_dir)
        self.archive(m1)
        self.cluster.kvctl("cert", "revoke", "second")
        self.archive(m1)
        eventually("a full backup", lambda: len(
            {os.path.dirname(path) for path in glob.glob(m1.backup_dir + "/*/*.db")}) == 2)
        (second,) = set(glob.glob(m1.backup_dir + "/*/")) - {path + "/" for path in before}

        self.assertEqual(self.dropped(self.recover(m1, snapshot)), ["first", "second"])
        self.assertEqual([self.is_admitted(user) for user in users], [False, False])

        m1.kill()
        for path in glob.glob(second + "*.log"):
            os.remove(path)
        os.symlink("unmounted", m1.backup_dir + "/offsite")
        output = m1.set_up("init", "--from", snapshot, "--dry-run").stdout
        self.assertEqual(self.dropped(output), ["first"])
        self.assertRegex(output, "repeat any kvctl cert revoke from .* has a gap")
        self.assertRegex(output, "/offsite.*\n.*repeat any kvctl cert revoke after")

    def test_a_revoked_administrator_key_is_replaced(self) -> None:
        m1 = self.start("administrator")
        (other,) = self.log_in("root")
        target = self.archive(m1)
        key = pathlib.Path(m1.credentials()["key"]).read_bytes()
        with self.connect(m1) as root:
            keys = [key.id for key in root.call("kvd.v1.Trust/List").keys if key.owner]
            root.call("kvd.v1.Trust/Revoke", keys=keys)
        other.kvctl("put", "mark", "")
        eventually("it is archived", lambda: is_archived(m1, target + 1))

        output = self.recover(m1, m1.backup_dir, "--rev", str(target))

        self.assertEqual(self.dropped(output), ["root"])
        self.assertNotEqual(pathlib.Path(m1.credentials()["key"]).read_bytes(), key)
        m1.kvctl("put", "mark", "")

    def test_an_administrator_key_that_a_login_replaced_stays_revoked(self) -> None:
        m1 = self.start("login")
        former = ["--%s=%s" % (name, shutil.copy(m1.credentials()[name], self.cluster.folder))
                  for name in ("cert", "key")]
        target = self.archive(m1)
        m1.kvctl("put", "mark", "", *former)
        m1.kvctl("login", "--trust-dir", m1.trust_dir)
        m1.kvctl("put", "mark", "")
        eventually("it is archived", lambda: is_archived(m1, target + 2))

        output = self.recover(m1, m1.backup_dir, "--rev", str(target))

        m1.kvctl("put", "mark", "")
        self.assertNotEqual(m1.kvctl("put", "mark", "", *former, check=False).returncode, 0)
        self.assertEqual(self.dropped(output), ["root"])

    def test_archives_that_cannot_be_read_give_a_warning(self) -> None:
        m1 = self.start("unreadable")
        self.log_in("stolen")
        snapshot = self.cluster.folder + "/snapshot.db"
        m1.kvctl("snapshot", "save", snapshot)
        self.cluster.kvctl("cert", "revoke", "stolen")
        self.archive(m1)
        m1.kill()
        for path in glob.glob(m1.backup_dir + "/*/*.log"):
            pathlib.Path(path + ".piped").write_bytes(b"x" + pathlib.Path(path).read_bytes())
            os.remove(path)

        for options, cause in (((), "needs --pipe"), (("--pipe", "cat"), "piped"),
                               (("--pipe", "sed 1s/^x//"), None)):
            output = m1.set_up("init", "--from", snapshot, "--dry-run", *options).stdout
            warnings = re.findall("repeat any kvctl cert revoke from 2.* to 2.*", output)
            self.assertEqual([cause in line for line in warnings], [True] if cause else [], output)
            self.assertEqual(self.dropped(output), [] if cause else ["stolen"])


class Hosts(Case):
    def test_a_restored_report_counts_only_when_its_host_repeats_it(self) -> None:
        m1 = self.start("hosts")
        files = pathlib.Path(self.cluster.folder, "files")
        files.mkdir()
        (files / "port").write_text("1", encoding="ascii")
        publish = "import", str(files), "--prefix", "/web", "--release-id", "v1"
        m1.kvctl(*publish)
        _, absent = (self.enterContext(Running(
            [secure.KVCTL, "reload", "--prefix", "/web", "--name", name, "--each",
             "--into", "%s-%s" % (files, name), "--", "true"], m1.environment))
            for name in ("live", "absent"))
        eventually("both run it", lambda: "2 of 2" in m1.kvctl(*publish, "--wait", "20s").stdout)
        target = self.archive(m1)
        absent.stop()

        self.recover(m1, m1.backup_dir, "--rev", str(target))

        eventually("only the absent host is named", lambda: re.findall(
            r"(?m)^(\w+) .*since the cluster was recovered",
            m1.kvctl("release", "status", "/web", check=False).stdout) == ["absent"])
        self.assertEqual(m1.kvctl(*publish, "--wait", "1s", check=False).returncode, 8)
        m1.kvctl("del", "/web.hosts/absent")
        m1.kvctl(*publish, "--wait", "20s")


class LaterBackups(Case):
    def test_those_of_this_machine_are_named_and_can_still_be_restored(self) -> None:
        m1 = self.start("own")
        target = self.archive(m1)
        m1.kill()
        stale = shutil.copytree(m1.backup_dir, m1.backup_dir + ".stale")
        self.cluster.start(m1)
        self.cluster.wait_ready(m1)
        m1.client.put(b"key", b"later")
        self.archive(m1)
        m1.kill()
        for source in ([m1.backup_dir], [stale, "--rev", str(target)]):
            self.assertNotIn("further", m1.set_up("init", "--dry-run", "--from", *source).stdout)

        (later,) = re.findall(r"this machine has backups that reach further.* --from (\S+) there",
                              self.recover(m1, stale))
        self.archive(m1)
        self.recover(m1, later)

        self.assertEqual(m1.kvctl("get", "key", "--print-value-only").stdout, "later\n")

    def test_an_earlier_drill_on_this_machine_is_not_named(self) -> None:
        m1 = self.start("drill")
        snapshot = self.cluster.folder + "/snapshot.db"
        m1.kvctl("snapshot", "save", snapshot)
        m1.kill()  # as if the drill were isolated, so it is no test copy
        spare = self.cluster.new_member()
        key = m1.trust_dir + "/ca.key"
        spare.set_up("init", "--from", snapshot, "--ca-key", key)
        self.cluster.start(spare)
        self.cluster.wait_ready(spare)
        self.archive(spare)
        spare.kill()
        self.assertIn(" --pipe cat --ca-key %s there" % key, spare.set_up(
            "init", "--dry-run", "--from", snapshot, "--pipe", "cat", "--ca-key", key).stdout)
        self.cluster.start(m1)
        self.cluster.wait_ready(m1)
        self.archive(m1)
        m1.kvctl("snapshot", "save", snapshot)
        m1.kill()

        for source in (m1.backup_dir, snapshot):
            self.assertNotIn("further", spare.set_up("init", "--dry-run", "--from", source).stdout)

    def test_those_of_another_container_are_named(self) -> None:
        deployment = Deployment(os.path.join(WORK, "going-back-containers"), 2)
        self.addCleanup(deployment.close)
        first, second = deployment.containers
        for container in deployment.containers:
            (deployment.backups / container.name).mkdir()
            container.variables = {"KVD_BACKUP_DIR": str(deployment.backups / container.name),
                                   "KVD_BACKUP_INTERVAL": "10s"}
        deployment.start()
        first.kvd("init")
        snapshot = str(deployment.folder / "snapshot.db")
        first.kvctl("snapshot", "save", snapshot)
        first.kvctl("put", "key", "later")
        eventually("it is archived", lambda: reaches(second.variables["KVD_BACKUP_DIR"], 2), 120)
        for container in deployment.containers:
            container.erase()
        shutil.rmtree(first.variables["KVD_BACKUP_DIR"])
        deployment.start()
        for container in deployment.containers:
            eventually("it waits", lambda c=container: c.waits_for("kvd init --from"), 120)

        self.assertRegex(first.kvd("init", "--from", snapshot, "--dry-run").stdout,
                         "container %s has backups that reach further, to revision 2 .* --from "
                         "%s/kvd-1-" % (second.endpoint, second.variables["KVD_BACKUP_DIR"]))


if __name__ == "__main__":
    report.main()
