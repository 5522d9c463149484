#!/usr/bin/env tests/tools/python
"""kvd init --from and --from-survivor, and kvd join on a former member: each refusal, the choice of
the CA, and interruptions. test_runbooks.py has the manual's procedures, and test_setup_machine.py
the systemd unit.

RELEASED names the tree of a version without managed certificates.
"""

import glob
import itertools
import os
import pathlib
import re
import shutil
import signal
import unittest
from typing import Any, Optional

from tests.harness import report
from tests.harness.cluster import SERVER, Cluster, eventually, is_kvd
from tests.harness.logins import WAIT
from tests.harness.managed import (SECONDS, ManagedCluster, ManagedMember, Result, User, files,
                                   killed, run, tokens_in)
from tests.harness.managed_runbook import is_archived
from tests.harness.secure import read

STAGE = 2
NEEDS = ["servers"]

STAYS = (".backup-dir",)  # describes the machine's backup directory, and is not set aside


def stop(*members: ManagedMember) -> None:
    for member in members:
        member.kill()


def copy(directory: str, suffix: str = ".copy") -> str:
    return shutil.copytree(directory, directory + suffix, symlinks=True)


def put_back(directory: str, suffix: str = ".copy") -> None:
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(directory + suffix, directory, symlinks=True)


def old_data(member: ManagedMember) -> dict[str, bytes]:
    (aside,) = glob.glob(member.data_dir + "/replaced-until-*")
    return dict(files(aside), LOCK=read(member.data_dir + "/LOCK"))


@unittest.skipUnless(is_kvd(), "these commands are kvd's")
class Case(unittest.TestCase):
    cluster: ManagedCluster

    def start(self, size: int) -> list[ManagedMember]:
        name = "init-from-" + self.id().rpartition(".test_")[2][:40]
        self.cluster = self.enterContext(ManagedCluster(name, size))
        self.cluster.start_and_wait().members[0].client.put(b"key", b"value")
        return list(self.cluster.members)

    def save(self, name: str = "backup.db") -> str:
        path = os.path.join(self.cluster.folder, name)
        member = self.cluster.running()[0]
        member.kvctl("snapshot", "save", path, "--context", "kvd", "--endpoints", member.endpoint)
        return path

    def refused(self, member: ManagedMember, text: str, *arguments: str, code: int = 1) -> None:
        """Nothing may change but what a running member writes."""
        def state() -> dict[str, bytes]:
            changing = ("data/", "backups/", "audit.log", "trust/outlived")
            return files(member.dir, without=changing if member.running() else ())

        before = state()
        result = member.set_up(*arguments, check=False)
        self.assertEqual((result.returncode, result.stdout), (code, ""), result.stderr)
        self.assertRegex(result.stderr, "(?s)kvd (init|join): .*" + text)
        self.assertEqual(state(), before)
        self.assertEqual(glob.glob(member.data_dir + "/.staged"), [])

    def bring_up(self, member: ManagedMember, *arguments: str) -> Result:
        result = member.set_up(*arguments)
        self.assertNotIn('"event"', result.stdout + result.stderr)
        self.cluster.start(member)
        self.cluster.wait_voter(member)
        return result

    def value(self, user: User, member: ManagedMember) -> Optional[str]:
        """With the user's own files; None if they no longer work."""
        paths = user.credentials()
        result = user.kvctl("get", "key", "--print-value-only", "--endpoints", member.client_url,
                            *("--%s=%s" % (key, paths[key]) for key in ("cacert", "cert", "key")),
                            "--command-timeout", "30s", check=False)
        return result.stdout.strip() if result.returncode == 0 else None

    def rotate(self, *users: User) -> None:
        self.cluster.kvctl("cert", "rotate-ca", *WAIT)
        for user in (*users, *self.cluster.running()):
            user.kvctl("cert", "renew")
        self.cluster.kvctl("cert", "rotate-ca", "--finish", *WAIT)
        for member in self.cluster.running():
            eventually("the old CA is gone", lambda: read(
                member.trust_dir + "/ca.crt").count(b"BEGIN") == 1)


class Backups(Case):
    def test_checks_come_before_any_change(self) -> None:
        (m1,) = self.start(1)
        backup = self.save()
        damaged = pathlib.Path(self.cluster.folder, "damaged.db")
        damaged.write_bytes(read(backup)[:5000] + b"damage" + read(backup)[5006:])
        eventually("a backup", lambda: is_archived(m1, 2))
        for text, *options in (("needs? --from", "--at", "1h"), ("needs? --from", "--force"),
                               ("either --from", "--from", backup, "--from-survivor"),
                               ("--at: ", "--from", backup, "--at", "noon"),
                               ("must not be 0", "--from", backup, "--rev", "0")):
            self.refused(m1, text, "init", *options, code=2)
        for text, *options in (
                ("No such file", backup + "x"), ("damaged.db", str(damaged)),
                ("does not cover", m1.backup_dir, "--rev", "999"),
                ("not the key of a CA", backup, "--ca-key", m1.trust_dir + "/member.key"),
                ("a quorum of the old cluster answers", backup),
                ("a quorum of the old cluster answers", backup, "--dry-run"),
                ("checks passed, but a kvd is running", backup, "--force")):
            self.refused(m1, text, "init", "--from", *options)
        self.refused(self.cluster.new_member(), "a quorum .*m1", "init", "--from", backup)
        self.assertIn("This is a test copy", self.cluster.new_member().set_up(
            "init", "--from", backup, "--force", "--dry-run").stdout)
        stop(m1)
        before = files(m1.dir)
        self.assertRegex(m1.set_up("init", "--from", backup, "--dry-run").stdout,
                         "(?s)restore revision 2 of .*nothing was changed")
        self.assertEqual(files(m1.dir), before)

    def test_settings_stay_and_tokens_increase_however_often(self) -> None:
        (m1,) = self.start(1)
        first_tokens = self.cluster.tokens
        revoked = self.cluster.login("app")
        self.cluster.kvctl("user", "grant-role", "app", "root")
        target = m1.client.put(b"key", b"target")
        eventually("a backup", lambda: is_archived(m1, target))
        self.cluster.kvctl("cert", "revoke", "app")
        issued = m1.client.put(b"key", b"later")
        eventually("it is archived", lambda: is_archived(m1, issued))
        with open(m1.config_file, "a", encoding="ascii") as file:
            file.write("# mine\nmax-txn-ops: 77\n")
        stop(m1)
        backups = copy(m1.backup_dir)
        for _ in range(2):
            data = files(m1.data_dir, STAYS)
            command = ["init", "--dir", m1.dir, "--from", backups, "--rev", str(target)]
            output = run([SERVER, *command], m1.environment).stdout
            self.assertRegex(output, r"stay revoked.*\n  [0-9a-f]{16}  app  ")
            self.assertEqual(len(set(tokens_in(output)) - set(first_tokens)), 2)
            again = run([SERVER, *command], m1.environment).stdout
            self.assertIn("nothing was changed", again)
            self.assertEqual(tokens_in(again), tokens_in(output))
            self.assertEqual(old_data(m1), data)
            shutil.rmtree(*glob.glob(m1.data_dir + "/replaced-until-*"))
            self.cluster.start(m1)
            self.cluster.wait_ready(m1)
            self.assertEqual((self.value(m1, m1), self.value(revoked, m1)), ("target", None))
            self.assertIn(b"\n# mine\nmax-txn-ops: 77\n", read(m1.config_file))
            self.assertGreater(m1.client.status().header.revision, issued)
            issued = m1.client.put(b"key", b"later")
            stop(m1)

    def test_new_machines_with_and_without_the_ca_key(self) -> None:
        (m1,) = self.start(1)
        user = self.cluster.login("root")
        backup = self.save()
        pathlib.Path(backup + ".piped").write_bytes(b"x" + read(backup))
        stop(m1)
        source = ("init", "--from", backup + ".piped", "--pipe", "tail -c +2")
        m2, m3, m4 = (self.cluster.new_member() for _ in range(3))
        output = self.bring_up(m2, *source, "--ca-key", m1.trust_dir + "/ca.key").stdout
        self.assertRegex(output, "(?s)Dropped members: m1.*update the clients.*The CA is kept")
        self.assertEqual(self.value(user, m2), "value")
        self.assertIsNone(self.value(m1, m2))
        stop(m2)
        output = self.bring_up(m3, *source).stdout
        self.assertRegex(output, "new CA. Every client needs .*kvctl login TOKEN --force")
        self.bring_up(m4, "join", tokens_in(output)[0])
        user.kvctl("login", m4.kvctl("invite", "--user", "root").stdout.strip(), "--force")
        self.assertEqual(self.value(user, m4), "value")

    def test_a_forgotten_ca_key_can_be_passed_later(self) -> None:
        (m1,) = self.start(1)
        user = self.cluster.login("root")
        source = ("init", "--from", self.save())
        stop(m1)
        m2 = self.cluster.new_member()
        self.assertEqual(m2.set_up("init", "--from-survivor", check=False).returncode, 1)
        self.assertFalse(os.path.exists(m2.dir))
        self.assertNotIn("may have later writes", m2.set_up(*source).stdout)
        source += ("--ca-key", m1.trust_dir + "/ca.key")
        self.refused(m2, "add --force to return", *source)
        output = self.bring_up(m2, *source, "--force").stdout
        self.assertIn("no writes of its own", output)
        self.assertIn("Dropped members: m1", output)  # it is still no test copy
        self.assertEqual(self.value(user, m2), "value")

    def test_only_a_running_original_makes_a_test_copy(self) -> None:
        (m1,) = self.start(1)
        source = ("init", "--from", self.save())
        key = ("--ca-key", m1.trust_dir + "/ca.key")
        drill, isolated = self.cluster.new_member(), self.cluster.new_member()
        self.assertIn("This is a test copy", drill.set_up(*source, "--force").stdout)
        self.assertIn("already set up", drill.set_up(*source, "--force").stdout)
        self.refused(drill, "a quorum of the old cluster answers .m1", *source)
        self.assertIn("This is a rollback", m1.set_up(*source, "--force", "--dry-run").stdout)
        stop(m1)
        for options in ((), key):
            self.assertRegex(isolated.set_up(*source, *options, "--force", "--dry-run").stdout,
                             "(?s)Dropped members: m1.*so this is a recovery")
        self.assertIn("has a new CA", drill.set_up(*source, "--dry-run").stdout)
        self.assertRegex(drill.set_up(*source, *key).stdout,
                         "(?s)Dropped members: m1.*The CA is kept")

        isolated.set_up(*source, "--force")
        self.cluster.start(m1)
        self.cluster.wait_ready(m1)
        self.refused(isolated, "a quorum of the old cluster answers .m1",
                     "init", "--from", self.save("newer.db"))

    def test_a_test_copy_never_replaces_a_member(self) -> None:
        m1, _, m3 = self.start(3)
        drill = ("init", "--from", self.save(), "--force")
        spare, other = self.cluster.new_member(), self.cluster.new_member()
        ports = ("--client-port", str(spare.client_port), "--peer-port", str(spare.peer_port))
        refusal = "a test copy would replace the member"
        self.refused(m1, refusal, *drill, *ports, "--dry-run")
        self.bring_up(other, "init")
        self.refused(other, refusal, *drill, "--dry-run")
        stop(m3)
        self.refused(m3, refusal, *drill, *ports)
        self.refused(m3, refusal, "init", "--from-survivor", "--force", *ports)
        os.remove(m3.contexts_file)
        self.refused(m3, refusal, *drill, *ports)

        self.cluster.kvctl("member", "remove", "m3")
        self.assertIn("This is a test copy", m3.set_up(*drill, *ports, "--dry-run").stdout)
        self.bring_up(spare, *drill)
        self.assertIn("the earlier test copy", spare.set_up(*drill, "--dry-run").stdout)
        spare.terminate()
        output = spare.set_up("join", self.cluster.invite(), "--force").stdout
        self.assertIn("an earlier test copy's", output)
        self.assertNotIn("kvctl recover", output)

    def test_a_test_copy_does_not_use_the_ca_key_that_its_machine_has(self) -> None:
        (m1,) = self.start(1)
        spare = self.cluster.new_member()
        os.makedirs(spare.trust_dir, 0o700)
        shutil.copy(m1.trust_dir + "/ca.key", spare.trust_dir)
        self.assertIn("This is a test copy",
                      spare.set_up("init", "--from", self.save(), "--force").stdout)
        self.assertNotEqual(read(spare.trust_dir + "/ca.key"), read(m1.trust_dir + "/ca.key"))

    def test_a_test_copy_keeps_its_ca_when_it_restores_its_own_backup(self) -> None:
        self.start(1)
        copy = self.cluster.new_member()
        self.bring_up(copy, "init", "--from", self.save(), "--force")
        backup = self.cluster.folder + "/own.db"
        copy.kvctl("snapshot", "save", backup)
        copy.kvctl("cert", "rotate-ca", *WAIT)
        copy.kvctl("cert", "rotate-ca", "--finish", *WAIT)
        stop(copy)
        key = read(copy.trust_dir + "/ca.key")
        self.assertIn("The CA is kept", copy.set_up("init", "--from", backup).stdout)
        self.assertEqual(read(copy.trust_dir + "/ca.key"), key)

    def test_a_test_copy_is_named_until_it_is_kept_as_production(self) -> None:
        (m1,) = self.start(1)
        source = ("init", "--from", self.save(), "--force")
        drill, second = self.cluster.new_member(), self.cluster.new_member()
        self.bring_up(drill, *source)
        drill.terminate()
        output = self.bring_up(drill, *source).stdout
        self.assertIn("an earlier test copy's", output)
        self.assertNotIn("has later writes", output)
        stop(m1)
        remedy = "is a test copy.*kvd init --from-survivor"
        self.assertRegex(drill.kvctl("doctor", check=False).stdout, remedy)
        self.assertRegex(self.bring_up(second, "join", tokens_in(output)[0]).stderr, remedy)
        second.terminate()
        drill.terminate()
        output = self.bring_up(drill, "init", "--from-survivor").stdout
        self.assertNotIn("test copy", self.bring_up(second, "join", tokens_in(output)[0]).stderr)
        self.assertNotIn("is a test copy", drill.kvctl("doctor", check=False).stdout)
        revision = drill.client.put(b"key", b"production")
        eventually("a backup", lambda: is_archived(drill, revision))
        stop(drill, second)
        tree = shutil.copytree(drill.backup_dir, self.cluster.folder + "/tree")
        shutil.copytree(m1.backup_dir, tree + "/original")
        self.assertIn("restore revision %d of" % revision,
                      drill.set_up("init", "--from", tree, "--dry-run").stdout)

    def test_a_test_copy_never_hides_the_original(self) -> None:
        (m1,) = self.start(1)
        backup = self.save()
        drill = self.cluster.new_member()
        self.bring_up(drill, "init", "--from", backup, "--force")
        junk = drill.client.put(b"key", b"junk")
        eventually("the copy's backup", lambda: is_archived(drill, junk))
        stop(drill)
        revision = m1.client.put(b"key", b"newest")
        eventually("a backup", lambda: is_archived(m1, revision))
        stop(m1)
        tree = self.cluster.folder + "/tree"
        restore = ("init", "--from", tree, "--dry-run")
        for original, copied in itertools.product((m1.backup_dir, m1.data_dir),
                                                  (drill.backup_dir, drill.data_dir)):
            shutil.copytree(original, tree + "/original")
            shutil.copytree(copied, tree + "/drill")
            self.assertRegex(m1.set_up(*restore).stdout,
                             "(?s)restores? revision %d of .*/drill.* test copy" % revision)
            shutil.rmtree(tree + "/original")
            self.assertRegex(m1.set_up(*restore).stdout, "restores? revision %d of " % junk)
            shutil.rmtree(tree)

        shutil.copytree(m1.backup_dir, tree + "/original")
        self.cluster.start(drill)  # it outlives the original, but is idle
        self.cluster.wait_voter(drill)
        drill.terminate()
        shutil.copytree(drill.backup_dir, tree + "/drill")
        warning = "test copy in .*/drill/.* reaches 2.*, but its original ends at 2"
        self.assertRegex(m1.set_up(*restore).stdout, warning)

        self.cluster.start(drill)
        self.cluster.wait_voter(drill)
        junk = drill.client.put(b"key", b"moved")
        eventually("the copy's archive", lambda: is_archived(drill, junk))
        drill.terminate()
        shutil.rmtree(tree + "/drill")
        shutil.copytree(drill.backup_dir, tree + "/drill")
        self.refused(m1, "kvd init --from .*/drill/.* for the copy, or kvd init --from "
                     ".*/original/m1-.* for the original", *restore)
        m1.set_up(*restore, "--rev", str(revision))

        self.cluster.start(m1)
        self.cluster.wait_voter(m1)
        self.assertRegex(m1.kvctl("recover", "key", "--from", tree, "--dry-run").stderr, warning)
        revision = m1.client.put(b"key", b"only in the data directory")
        stop(m1)
        shutil.copytree(m1.data_dir, tree + "/data")
        self.assertIn("restores revision %d of" % revision, m1.set_up(*restore).stdout)

    def test_a_second_restore_and_an_interrupted_dry_run(self) -> None:
        m1, m2 = self.start(2)
        backup = self.save()
        revision = m1.client.put(b"key", b"newer")
        newer = self.save("newer.db")
        stop(m2)
        m1.terminate()
        before = files(m1.dir)
        result = m1.set_up("init", "--from", backup, "--dry-run", "--pipe",
                           "head -c 9000; kill -INT $PPID", check=False)
        self.assertEqual(result.returncode, -signal.SIGINT, result.stderr)
        self.assertEqual(files(m1.dir), before)
        self.assertEqual(glob.glob(m1.dir + "/*/.staged"), [])

        self.assertIn("lacks: revisions %d to %d." % (revision, revision),
                      m1.set_up("init", "--from", backup).stdout)
        os.replace(newer, backup)
        self.assertIn("Dropped members: m2.", self.bring_up(m1, "init", "--from", backup).stdout)
        self.assertEqual(self.value(m1, m1), "newer")

    def test_data_that_was_set_aside_is_restored_once(self) -> None:
        (m1,) = self.start(1)
        backup = self.save()
        m1.client.put(b"key", b"newer")
        stop(m1)
        m1.set_up("init", "--from", backup)
        (aside,) = glob.glob(m1.data_dir + "/replaced-until-*")
        for source in (aside, m1.data_dir):
            m1.set_up("init", "--from", source)
            before = files(m1.data_dir)
            self.bring_up(m1, "init", "--from", source)
            self.assertEqual(self.value(m1, m1), "newer")
            stop(m1)
            self.assertEqual(*({name.split("/")[0] for name in names if "replaced-" in name}
                               for names in (before, files(m1.data_dir))))

    def test_an_interrupted_snapshot_restore_must_be_repeated(self) -> None:
        (m1,) = self.start(1)
        stop(m1)
        os.rename(m1.data_dir, m1.data_dir + ".away")
        os.mkdir(m1.data_dir, 0o700)
        for name in ("LOCK", "RESTORING", "restoring.db"):
            pathlib.Path(m1.data_dir, name).touch()
        result = run([SERVER, "--config-file", m1.dir + "/kvd.yaml"], {}, check=False)
        self.assertIn("repeat the same snapshot restore command", result.stderr)

    def test_a_gap_needs_consent(self) -> None:
        (m1,) = self.start(1)
        for value in (b"1", b"2", b"3"):
            revision = m1.client.put(b"key", value)
            eventually("it is archived", lambda: is_archived(m1, revision))
        stop(m1)
        (archive,) = glob.glob(m1.backup_dir + "/*/*-r%d-i*.log" % revision)[-1:]
        pathlib.Path(archive).write_bytes(b"damage")
        self.refused(m1, "nothing was changed", "init", "--from", m1.backup_dir)

        tree = copy(m1.backup_dir)
        restore = ("init", "--from", tree, "--dry-run")
        errors = m1.set_up(*restore, "--rev", str(revision), check=False).stderr
        self.assertNotIn("--allow-gap", errors)
        self.assertLess(int(re.findall(r"it covers revisions \d+ to (\d+)", errors)[0]), revision)
        damaged = archive.replace(m1.backup_dir, tree)
        os.rename(damaged, damaged + ".piped")
        errors = m1.set_up(*restore, check=False).stderr
        self.assertIn("--pipe", errors)
        self.assertNotIn("--allow-gap", errors)
        os.rename(damaged + ".piped", damaged)
        shutil.copytree(m1.data_dir, tree + "/data")
        for options in ((), ("--allow-gap",)):
            self.assertIn("/data is verified and restores revision %d " % revision,
                          m1.set_up(*restore, *options).stdout)

        output = self.bring_up(m1, "init", "--from", m1.backup_dir, "--allow-gap").stdout
        self.assertRegex(output, "lost because of a gap")

    def test_an_unmanaged_cluster(self) -> None:
        released = os.environ.get("RELEASED")
        (m1,) = self.start(1)
        stop(m1)
        backup = os.path.join(self.cluster.folder, "unmanaged.db")
        with Cluster("init-from-unmanaged", 1,
                     server=released + "/build/kvd" if released else SERVER) as plain:
            old: Any = plain.start_and_wait().members[0]
            old.client.put(b"key", b"unmanaged")
            reach = ("--endpoints", old.endpoint)
            for auth in ("false", "true"):
                if auth == "true":
                    for command in ("user add root:secret", "user grant-role root root",
                                    "auth enable"):
                        m1.kvctl(*command.split(), *reach)
                    reach += ("--user", "root:secret")
                m1.kvctl("snapshot", "save", backup + auth, *reach)
            self.refused(self.cluster.new_member(), "a quorum", "init", "--from", backup + auth)
            old.kill()
            shutil.rmtree(m1.dir)
            shutil.copytree(old.data_dir, m1.data_dir)
        self.refused(m1, "use kvd --force-new-cluster", "init", "--from-survivor")
        pathlib.Path(m1.config_file).write_text("name: mine\n", encoding="ascii")
        self.refused(m1, "use kvctl snapshot restore", "init", "--from", backup + auth)
        for auth in ("false", "true"):
            member = self.cluster.new_member()
            output = self.bring_up(member, "init", "--from", backup + auth).stdout
            self.assertIn("without managed certificates. Every client needs", output)
            self.assertEqual("Authentication is disabled" in output, auth == "false")
            self.assertIn(auth, member.kvctl("auth", "status").stdout)
            second = self.cluster.new_member()
            self.bring_up(second, "join", tokens_in(output)[0])
            self.assertEqual(self.value(second, second), "unmanaged")
            stop(member, second)


class Authorities(Case):
    def test_old_data_never_brings_back_a_replaced_ca(self) -> None:
        (m1,) = self.start(1)
        user = self.cluster.login("root")
        old_backup = self.save()
        stop(m1)
        copy(m1.data_dir)
        old_trust = copy(m1.trust_dir)
        old_ca = read(old_trust + "/ca.crt")
        self.cluster.start_and_wait()
        self.rotate(user)
        new_backup, new_ca = self.save("new.db"), read(m1.trust_dir + "/ca.crt")
        saved_key = shutil.copy(m1.trust_dir + "/ca.key", self.cluster.folder)

        def check() -> None:
            self.assertEqual(read(m1.trust_dir + "/ca.crt"), new_ca)
            self.assertEqual(self.value(user, m1), "value")
            stop(m1)

        # A change of the members gives the old data a higher generation than the trust file's.
        stop(m1)
        put_back(m1.data_dir)
        trust = read(m1.trust_dir + "/trust")
        self.cluster.start_and_wait()
        m1.kvctl("member", "update", "m1", "--peer-urls",
                 m1.peer_url + ",https://127.0.0.2:%d" % m1.peer_port)
        eventually("the file follows", lambda: read(m1.trust_dir + "/trust") != trust)
        self.assertIn("trust-ca-outdated", m1.log_text())
        self.assertIn("--from-survivor", m1.kvctl("invite", check=False).stderr)
        check()
        self.bring_up(m1, "init", "--from-survivor")
        self.cluster.login("root")
        check()

        self.refused(m1, "has since replaced", "init", "--from", old_backup,
                     "--ca-key", old_trust + "/ca.key")
        self.bring_up(m1, "init", "--from", old_backup)
        check()

        put_back(m1.trust_dir)
        self.assertIn("new CA", m1.set_up("init", "--from", new_backup, "--dry-run").stdout)
        self.bring_up(m1, "init", "--from", new_backup, "--ca-key", saved_key)
        check()

        shutil.rmtree(m1.dir)
        self.refused(m1, "append that CA's", "init", "--from", old_backup, "--ca-key", saved_key)
        both = old_ca + new_ca  # as in a client's file
        pathlib.Path(saved_key).write_bytes(read(saved_key) + both)
        self.bring_up(m1, "init", "--from", old_backup, "--ca-key", saved_key)
        check()

    def test_old_data_undoes_no_step_of_a_rotation(self) -> None:
        (m1,) = self.start(1)
        user = self.cluster.login("root")

        def restart(action: Any, suffix: str) -> None:
            stop(m1)
            action(m1.data_dir, suffix)
            self.cluster.start_and_wait()

        restart(copy, ".before")
        m1.kvctl("cert", "rotate-ca", *WAIT)
        user.kvctl("cert", "renew")
        both = read(m1.trust_dir + "/ca.crt")
        restart(put_back, ".before")
        self.assertEqual(m1.kvctl("cert", "rotate-ca", "--finish", check=False).returncode, 1)
        m1.kvctl("cert", "rotate-ca", *WAIT)
        self.assertEqual(read(m1.trust_dir + "/ca.crt"), both)
        self.assertEqual(self.value(user, m1), "value")

        restart(copy, ".during")
        self.rotate(user)
        new_ca = read(m1.trust_dir + "/ca.crt")
        restart(put_back, ".during")
        trust = read(m1.trust_dir + "/trust")
        m1.kvctl("member", "update", "m1", "--peer-urls",  # raises the generation
                 m1.peer_url + ",https://127.0.0.2:%d" % m1.peer_port)
        eventually("the file follows", lambda: read(m1.trust_dir + "/trust") != trust)
        user.kvctl("cert", "renew")
        self.assertEqual(read(user.credentials()["cacert"]), new_ca)
        self.assertEqual(read(m1.trust_dir + "/ca.crt"), new_ca)
        self.assertIn("is complete", m1.kvctl("cert", "rotate-ca", "--finish", *WAIT).stdout)
        self.assertEqual(read(m1.trust_dir + "/ca.crt"), new_ca)

    def test_old_data_gives_a_removed_member_no_new_ca_key(self) -> None:
        m1, m2, removed = self.start(3)
        stop(m1, m2, removed)
        for member in (m1, m2):
            copy(member.data_dir)
        self.cluster.start(m1, m2)
        self.cluster.wait_writable(m1)
        m1.kvctl("member", "remove", removed.name)
        m1.kvctl("cert", "rotate-ca", *WAIT)
        cas = read(m1.trust_dir + "/ca.crt")
        m2.kvctl("cert", "renew")
        stop(m1, m2)
        for member in (m1, m2):
            put_back(member.data_dir)
        self.cluster.start(m1, m2, removed)
        for member in (m1, m2):
            eventually("the report", lambda: "trust-ca-outdated" in member.log_text())
        self.cluster.wait_writable(m1)
        trust = read(m1.trust_dir + "/trust")
        m1.kvctl("member", "update", "m1", "--peer-urls",  # raises the generation
                 m1.peer_url + ",https://127.0.0.2:%d" % m1.peer_port)
        self.assertIn('"stable"', m1.kvctl("cert", "list", "-w", "json").stdout)
        self.assertIn("remove it again", m1.kvctl("cert", "rotate-ca", check=False).stderr)
        self.assertEqual(read(m1.trust_dir + "/trust"), trust)

        m1.kvctl("member", "remove", removed.name)
        eventually("the rotation resumes", lambda: m1.kvctl("cert", "rotate-ca", *WAIT))
        self.assertEqual(read(m1.trust_dir + "/ca.crt"), cas)
        self.assertEqual(read(removed.trust_dir + "/ca.crt").count(b"BEGIN"), 1)

    def test_a_recovery_during_a_rotation_continues_it(self) -> None:
        (m1,) = self.start(1)
        renewed, waiting = self.cluster.login("root"), self.cluster.login("root")
        m1.kvctl("cert", "rotate-ca", *WAIT)
        renewed.kvctl("cert", "renew")
        stop(m1)
        self.bring_up(m1, "init", "--from-survivor")
        self.assertEqual([self.value(user, m1) for user in (renewed, waiting)], ["value"] * 2)
        self.rotate(renewed, waiting)

    def test_snapshot_restore_prefers_the_newest_trust_file(self) -> None:
        """Without a quorum, the members exchange their files before either can propose its own."""
        outdated, current = self.start(2)
        backup = self.save()
        copy(outdated.trust_dir)
        self.cluster.kvctl("cert", "rotate-ca", *WAIT)
        stop(outdated, current)
        put_back(outdated.trust_dir)
        cas = read(current.trust_dir + "/ca.crt")
        self.assertNotEqual(read(outdated.trust_dir + "/ca.crt"), cas)
        for _ in range(2):
            self.cluster.new_member()
        for member in outdated, current:
            shutil.rmtree(member.data_dir)
            member.kvctl("snapshot", "restore", backup, "--data-dir", member.data_dir,
                         "--name", member.name, "--initial-cluster", self.cluster.initial_cluster(),
                         "--initial-advertise-peer-urls", member.peer_url)
        self.cluster.start(outdated, current)
        eventually("it takes the newer file", lambda: read(outdated.trust_dir + "/ca.crt") == cas)
        self.assertEqual(read(current.trust_dir + "/ca.crt"), cas)

    def test_a_snapshot_on_one_member_starts_no_second_cluster(self) -> None:
        m1, m2, m3 = self.start(3)
        backup = self.save()
        m1.client.put(b"key", b"later")

        def restore() -> None:
            stop(m3)
            shutil.rmtree(m3.data_dir)
            m3.kvctl("snapshot", "restore", backup, "--data-dir", m3.data_dir, "--name", m3.name)
            self.cluster.start(m3)

        restore()
        self.assertEqual(m3.process.wait(SECONDS), 2)
        self.assertIn("would start a second cluster", m3.log_text())
        shutil.rmtree(m3.data_dir)
        self.cluster.start(m3)
        self.cluster.wait_voter(m3)
        self.assertEqual(self.value(m3, m3), "later")

        stop(m1, m2)
        restore()
        self.cluster.wait_ready(m3)
        self.assertEqual(m3.client.get(b"key").value, b"value")


class Survivors(Case):
    def test_a_quorum_or_a_better_survivor_answers(self) -> None:
        m1, m2, m3, m4 = self.start(4)
        backup = self.save()
        self.refused(m1, "the quorum is not lost", "init", "--from-survivor")
        stop(m1)
        self.refused(m1, "the quorum is not lost .*m2", "init", "--from-survivor")
        self.refused(m1, "would take its clients", "init", "--from", backup, "--force")
        output = m1.set_up("init", "--from-survivor", "--force", "--dry-run").stdout
        self.assertCountEqual(re.findall(r"Dropped members: (.*?)\.", output)[0].split(", "),
                              [one.name + " (still running)" for one in (m2, m3, m4)])
        revision = self.cluster.wait_writable(m2, b"missed")
        stop(m3, m4)
        self.refused(m1, "m2 is a better survivor", "init", "--from-survivor")
        self.refused(m1, "m2 has survived with revision", "init", "--from", backup)
        self.refused(self.cluster.new_member(), "m2 has survived and may", "init", "--from", backup)
        self.assertIn("Writes that only other members stored are lost",
                      m1.set_up("init", "--from-survivor", "--force", "--dry-run").stdout)
        self.assertRegex(m2.set_up("init", "--from-survivor", "--dry-run").stdout,
                         "has revision %d" % revision)
        stop(m2)
        self.assertNotRegex(run([m2.server, "init", "--dir", m2.dir, "--from-survivor", "--dry-run",
                                 "--peer-port", str(m3.peer_url.rpartition(":")[2])],
                                m2.environment).stdout, "Dropped members: [^.]*m2")
        data = files(m2.data_dir, STAYS)
        output = self.bring_up(m2, "init", "--from-survivor").stdout
        self.assertRegex(output, "has revision %d of " % revision)
        self.assertEqual(old_data(m2), data)
        self.assertEqual(m2.client.get(b"missed").value, b"yes")

    def test_a_forced_recovery_is_no_test_copy_and_happens_once(self) -> None:
        m1, m2 = self.start(2)
        stop(m1)
        force = ("init", "--from-survivor", "--force")
        config = pathlib.Path(m1.config_file)
        real = config.rename(config.with_name("real.yaml"))
        config.symlink_to(real)
        real.chmod(0o640)
        text = real.read_bytes()
        real.write_bytes(text + b"force-new-cluster: true\n")
        self.refused(m1, "delete the line with force-new-cluster", *force)
        real.write_bytes(text)
        output = self.bring_up(m1, *force).stdout
        self.assertIn("Dropped members: m2 (still running)", output)
        self.assertTrue(config.is_symlink())
        self.assertEqual(real.stat().st_mode & 0o777, 0o640)
        stop(m2)
        revision = m1.client.put(b"key", b"later")
        eventually("a backup", lambda: is_archived(m1, revision))
        self.assertEqual(glob.glob(m1.backup_dir + "/*/test-copy"), [])
        self.bring_up(self.cluster.new_member(), "join", tokens_in(output)[0])
        stop(m1)
        self.refused(m1, "has already been recovered", *force)

    def test_a_joining_member_has_no_vote(self) -> None:
        m1, m2 = self.start(2)
        m3 = self.cluster.new_member()
        m3.host, m3.peer_port = "127.0.0.77", m3.client_port + 1
        self.cluster.enroll(m3, self.cluster.invite())
        # Killed once it has been admitted, and before it can store the entries that earn a vote.
        run(["strace", "-fqq", "-P", m3.data_dir + "/log", "-e", "trace=?mkdir,mkdirat", "-e",
             "inject=?mkdir,mkdirat:signal=KILL", "timeout", "50", m3.server, "--config-file",
             m3.config_file], m3.environment, check=False)
        eventually("m1 lists it", lambda: b"learner" in read(m1.data_dir + "/MEMBERS"))
        stop(m2)
        eventually("m1 can send no entries", lambda: m1.client.status().leader == 0)
        self.cluster.start(m3)
        eventually("m3 answers", lambda: "keys yet" in m3.kvctl(
            "endpoint", "status", "--context", "kvd", "--endpoints", m3.client_url,
            "--command-timeout", "2s", check=False).stderr, SECONDS)
        self.assertIn("m3 (still running)",
                      m1.set_up("init", "--from-survivor", "--dry-run").stdout)
        stop(m1)
        hidden = pathlib.Path(m1.dir, "credentials").rename(m1.dir + "/hidden")
        self.refused(m1, "m3 answers too, but its Raft log cannot", "init", "--from-survivor")
        hidden.rename(m1.dir + "/credentials")
        self.bring_up(m1, "init", "--from-survivor")
        self.assertEqual(m1.client.get(b"key").value, b"value")

    def test_a_database_that_lags_behind_the_log(self) -> None:
        (m1,) = self.start(1)
        stop(m1)
        moved = shutil.move(m1.data_dir + "/log", self.cluster.folder + "/other-disk")
        os.symlink(os.path.abspath(moved), m1.data_dir + "/log")
        log = files(moved)
        output = self.bring_up(m1, "init", "--from-survivor", "--past", str(10 ** 15)).stdout
        self.assertEqual(files(moved), log)
        self.assertIn("The CA is kept", output)
        self.assertEqual(self.value(m1, m1), "value")
        self.assertGreater(m1.client.put(b"key", b"later"), 10 ** 15)

    def test_backups_have_writes_that_the_survivor_lacks(self) -> None:
        (m1,) = self.start(1)
        stop(m1)
        copy(m1.data_dir)
        self.cluster.start(m1)
        revision = self.cluster.wait_writable(m1, b"missed")
        eventually("a backup", lambda: is_archived(m1, revision))
        stop(m1)
        self.assertNotIn("backups reach", m1.set_up("init", "--from-survivor", "--dry-run").stdout)
        put_back(m1.data_dir)
        reach = "backups reach revision %d " % revision
        self.refused(m1, reach + ".*--from /", "init", "--from-survivor")

        # Neither another cluster in the directory nor encryption hides them.
        (own,) = pathlib.Path(m1.backup_dir).iterdir()
        other = own.with_name("staging-00000000000000bb-0000000000000003")
        other.mkdir()
        (other / "20261224T100000.000Z-r1-i2.db").touch()
        for path in [*own.glob("*.db"), *own.glob("*.log")]:
            path.rename(str(path) + ".piped")
        self.refused(m1, reach + ".*--from %s here" % own, "init", "--from-survivor")
        output = self.bring_up(m1, "init", "--from-survivor", "--force").stdout
        self.assertRegex(output, reach + '.*kvctl recover "" --from %s --rev %d' % (own, revision))
        stop(m1)
        self.assertNotIn("backups reach", m1.set_up("init", "--from-survivor").stdout)

    def test_a_damaged_survivor_stays_as_it_is(self) -> None:
        m1, m2 = self.start(2)
        stop(m1, m2)
        pathlib.Path(m1.data_dir, "CURRENT").write_bytes(b"damage")
        self.refused(m1, "use another survivor", "init", "--from-survivor")
        shutil.rmtree(m1.data_dir)
        self.refused(m1, "holds no usable member", "init", "--from-survivor")


class FormerMembers(Case):
    def test_only_a_valid_token_replaces_a_member_that_no_quorum_needs(self) -> None:
        m1, m2, m3 = self.start(3)
        token = self.cluster.invite()
        self.assertIn("the token was not used", m3.set_up("join", token).stdout)
        other = self.cluster.new_member()
        self.refused(m3, "still belongs to a cluster", "join", token, "--name", "m9",
                     "--peer-port", str(other.peer_port))
        stop(m3)
        foreign = tokens_in(self.bring_up(other, "init").stdout)[0]
        self.refused(m3, "still belongs to a cluster", "join", foreign)
        stop(other)

        # The other two were only unreachable.
        stop(m1, m2)
        tokens = tokens_in(m1.set_up("init", "--from-survivor").stdout)
        self.cluster.start(m2, m3)
        self.cluster.wait_ready(m2, m3)
        self.cluster.start(m1)
        self.cluster.wait_voter(m1)
        revision = self.cluster.wait_writable(m2, b"later")
        self.refused(m2, "still belongs to a cluster", "join", tokens[0])
        m2.terminate()
        self.refused(m2, "does not know this token", "join", token)
        before = files(m2.dir)
        self.assertIn("Would set aside", m2.set_up("join", tokens[0], "--dry-run").stdout)
        self.assertEqual(files(m2.dir), before)
        data = files(m2.data_dir, STAYS)
        output = self.bring_up(m2, "join", tokens[0]).stdout
        self.assertEqual(old_data(m2), data)
        self.assertRegex(output, r"later writes, which this cluster lacks: revisions \d+ to %d\."
                         % revision)
        run(["sh", "-c", re.findall(r"  (kvctl recover .*) --dry-run", output)[0]], m1.environment)
        self.assertEqual(m1.client.get(b"later").value, b"yes")
        self.refused(m3, "checks passed, but a kvd is running", "join", tokens[1])
        stop(m3)
        self.bring_up(m3, "join", tokens[1])

        m3.terminate()
        self.cluster.wait_writable(m1)
        token = self.cluster.invite("--replace", "m3")
        self.assertIn("no write to a key that this cluster lacks",
                      self.bring_up(m3, "join", token).stdout)
        self.assertEqual(self.value(m3, m3), "value")

    def test_a_member_that_a_recovery_split_off_is_not_already_set_up(self) -> None:
        m1, m2, m3 = self.start(3)
        stop(m1, m2, m3)
        m3.set_up("init", "--from-survivor")
        self.cluster.start(m1, m2)  # before m3, to which they would yield
        self.cluster.wait_ready(m1, m2)
        self.cluster.start(m3)
        self.cluster.wait_voter(m3)
        self.cluster.wait_writable(m1)
        token = m1.kvctl("invite").stdout.strip()
        self.refused(m3, "a recovery has split member m3.*invite --replace m3.*revision advance",
                     "join", token)
        stop(m3)
        token = m1.kvctl("invite", "--replace", "m3").stdout.strip()
        self.assertIn("kvctl revision advance --yes", self.bring_up(m3, "join", token).stdout)
        m3.client.put(b"key", b"united")
        self.assertEqual(self.value(m1, m1), "united")

    def test_lost_files_neither_move_the_member_nor_hide_its_data(self) -> None:
        (m1,) = self.start(1)
        backup = self.save()
        stop(m1)
        os.unlink(m1.config_file)
        os.unlink(m1.data_dir + "/IDENTITY")
        output = run([m1.server, "init", "--dir", m1.dir, "--from", backup], m1.environment).stdout
        self.assertIn("is set up for " + m1.client_url, output)
        self.assertIn(m1.peer_url.encode(), read(m1.config_file))
        self.assertIn("may have later writes", output)


@unittest.skipUnless(shutil.which("strace"), "strace is not installed")
class Interruptions(Case):
    def interrupt(self, member: ManagedMember, *arguments: str) -> None:
        """Kills the command at one more rename each time. Before the commit point it starts over;
        afterward it continues, and a kill at its first rename would make no progress."""
        config, data = read(member.config_file), files(member.data_dir)
        step, n_blocked = 1, 0

        def kill(_: int) -> bool:
            if n_blocked == 0 and os.path.exists(member.config_file + ".part"):  # the commit point
                return killed(member, 1, *arguments, within=member.data_dir)
            return killed(member, step, *arguments)

        for _ in itertools.takewhile(kill, range(500)):
            if b"interrupted-setup" in read(member.config_file):
                n_blocked += 1
                self.cluster.start(member)
                self.assertEqual(member.process.wait(SECONDS), 2)
                is_moving = any(os.path.exists(member.trust_dir + name)
                                for name in ("/.staged", "/.incoming"))
                step = 2 if is_moving else step + 1
            elif n_blocked == 0:
                self.assertEqual(read(member.config_file), config)
                self.assertLessEqual(data.items(), files(member.data_dir).items())
                step += 1
            else:
                step += 1
        self.assertGreater(n_blocked, 20)
        self.assertEqual(old_data(member), data)
        self.cluster.start(member)
        self.cluster.wait_voter(member)
        self.assertEqual(self.value(member, member), "value")

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_each_command_is_killed_at_each_step(self) -> None:
        m1, m2 = self.start(2)
        backup = self.save()
        stop(m1, m2)
        self.interrupt(m1, "init", "--from-survivor")
        self.interrupt(m2, "join", self.cluster.invite())
        stop(m1, m2)
        shutil.rmtree(*glob.glob(m1.data_dir + "/replaced-until-*"))
        self.interrupt(m1, "init", "--from", backup)

    def test_another_recovery_can_follow_an_interrupted_one(self) -> None:
        (m1,) = self.start(1)
        first = self.save()
        m1.client.put(b"key", b"second")
        second = self.save("second.db")
        stop(m1)
        with open(m1.config_file, "a", encoding="ascii") as file:
            file.write("max-txn-ops: 77\n")
        self.assertTrue(killed(m1, 3, "init", "--from", first, within=m1.data_dir))
        self.assertIn(b"interrupted-setup", read(m1.config_file))
        before = files(m1.dir)
        m1.set_up("init", "--from", second, "--dry-run", check=False)
        self.assertEqual(files(m1.dir), before)
        output = self.bring_up(m1, "init", "--from", second).stdout
        asides = glob.glob(m1.data_dir + "/replaced-until-*")
        self.assertCountEqual(re.findall(r"The old data is in (.*)\.", output), asides)
        self.assertRegex(output, "(?s)was interrupted.*kvctl recover .* " + re.escape(min(asides)))
        self.assertEqual(self.value(m1, m1), "second")
        self.assertIn(b"max-txn-ops: 77", read(m1.config_file))

    def test_a_survivor_repeats_the_report_of_the_restore_that_it_continues(self) -> None:
        (m1,) = self.start(1)
        backup = self.save()
        m1.client.put(b"key", b"later")
        m1.terminate()
        self.bring_up(m1, "init", "--from", backup)
        m1.terminate()
        # As after Ctrl-C while the command waits for the service.
        record = pathlib.Path(m1.trust_dir, "setup")
        record.write_bytes(record.read_bytes().replace(b'"done": true', b'"done": false'))
        output = m1.set_up("init", "--from-survivor").stdout
        self.assertRegex(output, "(?s)continues an interrupted kvd init --from .*has later writes")

    def test_a_repeated_restore_starts_again_only_if_its_source_reaches_further(self) -> None:
        (m1,) = self.start(1)
        eventually("a backup", lambda: is_archived(m1, 2))
        m1.terminate()
        early = copy(m1.backup_dir, ".early")
        self.cluster.start(m1)
        self.cluster.wait_voter(m1)
        revision = m1.client.put(b"key", b"second")
        eventually("a later backup", lambda: is_archived(m1, revision))
        m1.terminate()
        late = copy(m1.backup_dir, ".late")
        put_back(m1.backup_dir, ".early")
        source = ("init", "--from", m1.backup_dir)
        self.bring_up(m1, *source)
        revision = m1.client.put(b"key", b"third")
        eventually("its own backup", lambda: is_archived(m1, revision))
        m1.terminate()
        # As after Ctrl-C while the command waits for the service.
        record = pathlib.Path(m1.trust_dir, "setup")
        record.write_bytes(record.read_bytes().replace(b'"done": true', b'"done": false'))
        for name in os.listdir(early):  # as if the member had pruned them
            for archive in pathlib.Path(m1.backup_dir, name).glob("*.log"):
                archive.unlink()
        self.assertIn("Would complete the interrupted", m1.set_up(*source, "--dry-run").stdout)
        os.rename(early, m1.backup_dir + "/same")
        self.assertIn("Would complete the interrupted", m1.set_up(*source, "--dry-run").stdout)
        os.rename(late, m1.backup_dir + "/further")
        self.assertIn("Would set aside", m1.set_up(*source, "--dry-run").stdout)
        record.write_bytes(record.read_bytes().replace(b'"source_index"', b'"unknown"'))
        self.assertIn("Would complete the interrupted", m1.set_up(*source, "--dry-run").stdout)

    def test_a_repeated_restore_notices_other_contents_of_a_file_or_a_data_directory(self) -> None:
        (m1,) = self.start(1)
        files_of = {}
        for age in ("old", "new"):
            revision = m1.client.put(b"key", age.encode())
            saved = self.save(age + ".db")
            m1.terminate()
            files_of[age] = (saved, copy(m1.data_dir, "." + age))
            if age == "old":
                self.cluster.start(m1)
                self.cluster.wait_voter(m1)
        for old, new in zip(files_of["old"], files_of["new"]):
            machine = self.cluster.new_member()
            path = machine.dir + ".source"

            def restore(source: str, *options: str) -> str:
                run(["sh", "-c", 'rm -rf "$1" && cp -r "$0" "$1"', source, path], m1.environment)
                return machine.set_up("init", "--from", path, *options).stdout

            self.assertNotIn("already set up", restore(old))
            self.assertIn("already set up", machine.set_up("init", "--from", path).stdout)
            self.assertRegex(restore(new), "restores? revision %d" % revision)

            self.cluster.start(machine)
            self.cluster.wait_voter(machine)
            machine.terminate()
            record = pathlib.Path(machine.trust_dir, "setup")
            record.write_bytes(record.read_bytes().replace(b'"done": true', b'"done": false'))
            self.assertIn("Would complete the interrupted",
                          machine.set_up("init", "--from", path, "--dry-run").stdout)
            self.assertIn("Would set aside", restore(old, "--dry-run"))

    def test_a_replaced_configuration_file_costs_no_data(self) -> None:
        (m1,) = self.start(1)
        backup = self.save()
        stop(m1)
        m1.set_up("init", "--from", backup)
        shutil.rmtree(*glob.glob(m1.data_dir + "/replaced-until-*"))
        # As after a kill just before the end, and an operator who removes the blocked file.
        os.mkdir(m1.trust_dir + "/.incoming")
        os.unlink(m1.config_file)
        data = files(m1.data_dir, STAYS)
        self.bring_up(m1, "init", "--from", backup, "--past", "5")
        self.assertEqual(old_data(m1), data)

    def test_recovered_keys_never_found_an_empty_cluster(self) -> None:
        (m1,) = self.start(1)
        backup = self.save()
        stop(m1)
        m1.set_up("init", "--from", backup)
        shutil.rmtree(m1.data_dir)
        self.assertIn("belongs to an existing cluster", run(
            [SERVER, "bootstrap", "--config-file", m1.config_file], m1.environment, False).stderr)
        self.cluster.start(m1)
        self.assertEqual(m1.process.wait(SECONDS), 1)
        self.bring_up(m1, "init", "--from", backup)
        self.assertEqual(self.value(m1, m1), "value")


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
