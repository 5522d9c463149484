#!/usr/bin/env tests/tools/python
"""kvd init --from --test on the machine of a running member: it changes nothing outside its new
directory, contacts nobody, and prints commands that reach only the copy."""

import os
import pathlib
import re
import shutil
import subprocess
import unittest

from tests.harness.cluster import SERVER, eventually, is_kvd
from tests.harness.managed import SECONDS, ManagedCluster, Result, User, files, run
from tests.harness.managed_runbook import is_archived
from tests.harness.process import Running
from tests.harness.secure import read
from tests.harness.volumes import main, may_mount

STAGE = 2
NEEDS = ["servers"]

KVD = os.path.abspath(SERVER)
MIB = 1 << 20


def printed_commands(output: str) -> list[list[str]]:
    return [["sh", "-c", "exec " + line] for line in re.findall(r"(?m)^  (.*?)(?: &)?$", output)]


@unittest.skipUnless(is_kvd(), "this command is kvd's")
class Drill(unittest.TestCase):
    def setUp(self) -> None:
        name = "init-test-" + self.id().rpartition(".test_")[2][:30]
        self.cluster = self.enterContext(ManagedCluster(name, 1))
        self.member = member = self.cluster.start_and_wait().members[0]
        self.earlier = member.client.put(b"key", b"earlier")
        eventually("a backup", lambda: is_archived(member, self.earlier), SECONDS)
        revision = member.client.put(b"key", b"value")
        eventually("the archive", lambda: is_archived(member, revision), SECONDS)
        self.place = os.path.join(self.cluster.folder, "place")
        os.mkdir(self.place)
        self.snapshot = os.path.join(self.cluster.folder, "snapshot.db")
        member.kvctl("snapshot", "save", self.snapshot)
        # Each of these would lead a careless command to the member.
        self.environment = dict(
            member.environment, HOME=self.place, TMPDIR=self.place, KVCTL_CONTEXT="kvd",
            KVCTL_ENDPOINTS=member.client_url, KVD_CONFIG_FILE=member.config_file,
            KVD_DATA_DIR=member.data_dir, KVD_TRUST_DIR=member.trust_dir,
            KVD_BACKUP_DIR=member.backup_dir, KVD_LISTEN_CLIENT_URLS=member.client_url,
            ETCD_NAME=member.name, KVD_JOIN_ADDRESSES=member.endpoint, KVD_JOIN_DIR=member.dir)

    def drill(self, source: str, *options: str, before: tuple[str, ...] = ()) -> Result:
        def state() -> dict[str, bytes]:
            changing = ("data/", "backups/", "audit.log") if self.member.running() else ()
            return files(self.member.dir, without=changing)

        old = state()
        result = run([*before, KVD, "init", "--from", source, "--test", *options],
                     self.environment, check=False)
        self.assertEqual(state(), old)
        return result

    def refused(self, code: int, text: str, source: str, *options: str) -> None:
        result = self.drill(source, *options)
        self.assertEqual((result.returncode, result.stdout), (code, ""), result.stderr)
        self.assertRegex(result.stderr, text)
        self.assertEqual(os.listdir(self.place), [])

    def test_the_printed_commands_reach_only_the_copy(self) -> None:
        member = self.member
        trace = os.path.join(self.cluster.folder, "trace")
        result = self.drill(member.backup_dir, "--rev", str(self.earlier), "--ca-key",
                            member.trust_dir + "/ca.key",
                            before=("strace", "-fqq", "-o", trace, "-e", "trace=connect,execve"))
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("The saved CA key matches", result.stdout)
        self.assertNotRegex(result.stdout + result.stderr, "kvd join|are lost|warning")
        self.assertNotRegex(read(trace).decode(), "AF_INET|systemctl")
        (name,) = os.listdir(self.place)
        copy = User(os.path.join(self.place, name))
        self.assertNotIn(read(member.trust_dir + "/ca.key"), files(copy.dir).values())
        config = pathlib.Path(copy.dir, "kvd.yaml").read_text(encoding="utf-8")
        self.assertNotRegex(config, "(?m)^backup-")
        self.assertEqual(set(re.findall(r"https://(.*):\d+", config)), {"127.0.0.1"})

        start, query, remove = printed_commands(result.stdout)
        for command in (start, query):
            self.assertIn('env -i PATH="$PATH" ', command[-1])
        with Running(start, self.environment):
            eventually("the copy serves", lambda: run(query, self.environment), SECONDS)
            self.assertEqual(copy.kvctl("get", "key", "--print-value-only").stdout, "earlier\n")
            copy.kvctl("put", "only-in-copy", "x")
            self.assertIn("only-in-copy", run(query, self.environment).stdout)
            advice = copy.kvctl("doctor", check=False).stdout
            self.assertRegex(advice, "is a test copy.*without --test")
            self.assertNotIn("--from-survivor", advice)
            stranger = member.kvctl("get", "key", "--context", "kvd", "--endpoints",
                                    copy.credentials()["endpoints"], check=False)
            self.assertIn("certificate", stranger.stderr)
        self.assertFalse(os.path.exists(copy.dir + "/backups"))
        run(remove, self.environment)
        self.assertEqual(os.listdir(self.place), [])
        self.assertEqual(member.kvctl("get", "", "--prefix").stdout, "key\nvalue\n")

    def test_the_advice_for_old_data_shows_the_writes_in_its_log(self) -> None:
        member = self.member
        member.terminate()
        (database,) = pathlib.Path(member.data_dir).glob("state-*.db")
        before = database.read_bytes()
        self.cluster.start_and_wait()
        member.client.put(b"only-in-log", b"x")
        member.terminate()
        database.write_bytes(before)  # as after a crash
        output = member.set_up("init", "--from", self.snapshot, "--force").stdout
        (advice,) = re.findall(r"(?s)further entries.*?\n  (kvd init [^\n]* --test)\n", output)
        environment = dict(self.environment,
                           PATH=os.path.dirname(KVD) + os.pathsep + self.environment["PATH"])
        start, query, _ = printed_commands(run(["sh", "-c", advice], environment).stdout)
        with Running(start, environment):
            eventually("the copy serves", lambda: run(query, environment), SECONDS)
            self.assertIn("only-in-log", run(query, environment).stdout)

    def test_refusals_and_dry_runs_leave_nothing(self) -> None:
        member = self.member
        for option in (["--force"], ["--address", member.host], ["--listen", "0.0.0.0"],
                       ["--client-port", "2379"], ["--peer-port", "2380"], ["--cert-hosts", "kvd"]):
            self.refused(2, "--test .*omit .*" + option[0], self.snapshot, *option)
        self.refused(2, "either --from", self.snapshot, "--from-survivor")
        for options in ((), ("--from-survivor",)):
            result = run([KVD, "init", "--test", "--dir", member.dir, *options], self.environment,
                         check=False)
            self.assertEqual((result.returncode, result.stderr),
                             (2, "kvd init: --test needs --from\n"))

        link = os.path.join(self.cluster.folder, "link")
        os.symlink(member.backup_dir, link)
        for existing in (member.dir, self.place, link):
            self.refused(1, "File exists", self.snapshot, "--dir", existing)
        for source, inside in ((member.backup_dir, link), (link, member.backup_dir),
                               (member.dir, member.trust_dir)):
            self.refused(1, "never writes to its source", source, "--dir", inside + "/new/")
            self.assertFalse(os.path.exists(inside + "/new"))
        self.refused(1, "never writes to its source", self.cluster.folder)
        self.refused(1, "No such file", self.snapshot + "x")
        self.refused(1, "in use", member.data_dir)

        self.refused(1, "not the key of a CA", self.snapshot, "--ca-key",
                     member.trust_dir + "/member.key")
        other = self.cluster.new_member()
        other.set_up("init")
        foreign = pathlib.Path(self.cluster.folder, "foreign.key")
        foreign.write_bytes(read(other.trust_dir + "/ca.key") + read(other.trust_dir + "/ca.crt"))
        self.refused(1, "does not know its CA", self.snapshot, "--ca-key", str(foreign))

        # Silence makes no difference, and a stopped member's files show any write to a source.
        member.kill()
        for source in (self.snapshot, member.backup_dir, member.data_dir, member.dir):
            self.assertRegex(self.drill(source, "--dry-run").stdout,
                             "(?s)verified and restores? revision.*the test copy was not kept")
            self.assertEqual(os.listdir(self.place), [])


@unittest.skipUnless(is_kvd() and may_mount(), "needs kvd, and a small disk")
class Space(unittest.TestCase):
    def mount(self, path: str) -> None:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1g", "tmpfs", path], check=True)
        self.addCleanup(subprocess.check_call, ["umount", "--lazy", path])

    def test_no_source_takes_the_space_that_this_machines_member_needs(self) -> None:
        cluster = self.enterContext(ManagedCluster("init-test-space", 1))
        member = cluster.members[0]
        disk = os.path.join(cluster.folder, "disk")
        os.mkdir(disk)
        self.mount(disk)
        os.mkdir(disk + "/member")
        os.symlink(disk + "/member", member.dir)
        revision = cluster.start_and_wait().members[0].client.put(b"key", b"value")
        eventually("a backup", lambda: is_archived(member, revision), SECONDS)
        snapshot = os.path.join(cluster.folder, "download", "snapshot.db")
        os.mkdir(os.path.dirname(snapshot))
        member.kvctl("snapshot", "save", snapshot)
        member.terminate()
        sources = [snapshot, shutil.copytree(member.backup_dir, cluster.folder + "/off-site"),
                   shutil.copytree(member.data_dir, cluster.folder + "/old-data")]
        revision = cluster.start_and_wait().members[0].client.put(b"key", b"later")
        eventually("the archive", lambda: is_archived(member, revision), SECONDS)
        (published,) = pathlib.Path(member.backup_dir).glob("*/READERS")
        threshold = eventually("a threshold", lambda: int(published.read_bytes()), SECONDS)

        def leave_free(size: int) -> None:
            size += shutil.disk_usage(disk).used
            subprocess.run(["mount", "-o", "remount,size=%d" % size, disk], check=True)

        def drill(source: str, setup: str, *options: str, user: str = "") -> Result:
            """`setup` runs in a mount namespace of its own."""
            return run(["unshare", "--mount", "sh", "-ec", '%s; exec %s "$@"' % (setup, user), "sh",
                        KVD, "init", "--from", source, "--test", "--dry-run", *options],
                       dict(member.environment, TMPDIR=disk), check=False)

        def refused(text: str, result: Result) -> None:
            self.assertEqual((result.returncode, result.stdout), (1, ""), result.stderr)
            self.assertIn(text, result.stderr)
            self.assertEqual(os.listdir(disk), ["member"])

        container = "export KVD_JOIN_ADDRESSES=%s " % member.endpoint
        empty_etc = "mount -t tmpfs none /etc; mkdir /etc/kvd; "
        packaged = (empty_etc + "mount -t tmpfs none /var/backups; ln -s %s /var/backups/kvd"
                    % member.backup_dir)
        leave_free(threshold - 16 * MIB)
        for source in sources:
            refused("which would delete them", drill(source, packaged))
        for layout in (empty_etc + "cp %s /etc/kvd" % member.config_file,
                       container + "KVD_JOIN_DIR=" + member.dir,
                       container + "KVD_BACKUP_DIR=" + member.backup_dir):
            refused("which would delete them", drill(snapshot, layout))
        elsewhere = drill(snapshot, packaged, "--dir", cluster.folder + "/elsewhere")
        self.assertEqual(elsewhere.returncode, 0, elsewhere.stderr)

        leave_free(threshold + 128 * MIB)
        roomy = drill(snapshot, packaged)
        self.assertEqual(roomy.returncode, 0, roomy.stderr)
        # Without these capabilities, root is like a user who cannot read the threshold.
        os.mkdir(disk + "/member/private", 0)
        refused("as root", drill(snapshot, container + "KVD_BACKUP_DIR=%s/private" % member.dir,
                                 user="setpriv --bounding-set -dac_override,-dac_read_search"))


if __name__ == "__main__":
    User.timeout = "30s"
    main()
