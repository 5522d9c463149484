#!/usr/bin/env tests/tools/python
"""The automatic kvd init of a supervisor, and the settings that it rereads from files."""

import itertools
import os
import shutil
import subprocess
import unittest

from tests.harness import report
from tests.harness.cluster import ROOT, SERVER, WORK, eventually, is_kvd
from tests.harness.managed import User
from tests.harness.secure import KVCTL
from tests.harness.supervised import COMMAND_SECONDS, Deployment

STAGE = 2
NEEDS = ["servers"]

STARTED = '"container-init"'


def until(what, condition):
    return eventually(what, condition, 120, pause=0.2)


def await_reason(container, text):
    until("%s waits because of: %s" % (container, text), lambda: container.waits_for(text))


@unittest.skipUnless(is_kvd(), "etcd has no supervisor")
class AutoInit(unittest.TestCase):
    def deploy(self, name, size):
        self.deployment = Deployment(os.path.join(WORK, "auto-init-" + name), size)
        self.addCleanup(self.deployment.close)
        self.set_file("KVD_AUTO_INIT", "true")
        return self.deployment.containers

    def set_file(self, name, text):
        draft = self.deployment.folder / "draft"
        draft.write_text("\ufeff%s\r\n" % text, encoding="utf-8")
        path = draft.rename(self.deployment.folder / name)
        for container in self.deployment.containers:
            container.variables[name + "_FILE"] = str(path)

    def await_cluster(self, *containers):
        for container in containers:
            until("%s is ready" % container, container.is_ready)
        for container in containers:
            self.assertIn("\nkvd_members %d\n" % len(containers), container.page("/metrics")[1])

    def lose_everything(self):
        for container in self.deployment.containers:
            container.erase()
        shutil.rmtree(self.deployment.backups)
        self.deployment.backups.mkdir()

    def test_only_a_total_loss_gives_a_new_cluster_and_old_clients_refuse_it(self):
        first, second = self.deploy("life", 2)
        for container in (first, second):
            container.variables["KVD_BACKUP_DIR"] = str(self.deployment.backups / container.name)
        first.start()
        await_reason(first, second.endpoint + " does not respond")
        second.start()
        for container in (first, second):
            await_reason(first, container.endpoint + " has not proven")
            self.assertNotIn(STARTED, first.log())
            (self.deployment.backups / container.name).mkdir()
        self.await_cluster(first, second)
        client = User(str(self.deployment.folder / "client"))
        client.kvctl("login", first.kvctl("invite", "--user", "root").stdout.strip())
        client.kvctl("put", "greeting", "hello")
        until("it has a backup", lambda: "backup-made" in second.log())

        first.erase()
        second.erase()
        shutil.rmtree(self.deployment.backups / first.name)
        (self.deployment.backups / first.name).mkdir()
        self.deployment.start()
        await_reason(first, "kvd init --from")
        self.assertEqual(first.log().count(STARTED), 1)

        self.lose_everything()
        first.variables = second.variables = {"KVD_AUTO_INIT": "true", "KVD_BACKUP_DIR": ""}
        self.deployment.start()
        self.await_cluster(first, second)
        refused = client.kvctl("get", "greeting", "--command-timeout", "2s", check=False)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("certificate", refused.stderr)
        self.assertNotIn(STARTED, second.log())
        self.assertNotIn("unknown-variable", first.log())

    def test_changed_files_need_no_restart(self):
        first, second = self.deploy("files", 2)
        self.set_file("KVD_JOIN_ADDRESSES", first.endpoint + "\r\n" + second.endpoint)
        first.start()
        await_reason(first, "does not respond")
        self.set_file("KVD_AUTO_INIT", "perhaps")
        until("it warns", lambda: "container-settings-invalid" in first.log())
        second.variables = {}
        second.start()
        await_reason(first, "run kvd init in one container")
        second.kill()
        await_reason(first, "does not respond")
        self.set_file("KVD_AUTO_INIT", "false")
        self.set_file("KVD_JOIN_ADDRESSES", first.endpoint)
        await_reason(first, "run kvd init in one container")
        self.assertNotIn(STARTED, first.log())
        self.set_file("KVD_AUTO_INIT", "true")
        self.await_cluster(first)

    def test_simultaneous_manual_commands_give_one_cluster(self):
        containers = self.deploy("race", 3)
        self.deployment.start()
        eventually("it begins", lambda: STARTED in containers[0].log(), 120, pause=0.005)
        for command in [container.begin("init") for container in containers]:
            command.communicate(timeout=COMMAND_SECONDS)
        self.await_cluster(*containers)

        check = [os.path.join(ROOT, "deploy/helm/files/check"), "PATH", "60"]
        pods = ["%s:%d" % (one.host, self.deployment.port + 2) for one in containers]
        self.assertEqual(subprocess.check_output(check + pods, timeout=COMMAND_SECONDS),
                         b"All 3 members are ready.\n")

    def interrupt(self, container, command, step):
        """Kills the command before it puts its file with that number in place."""
        self.lose_everything()
        self.set_file("KVD_AUTO_INIT", "false")
        container.start()
        await_reason(container, "all volumes are empty")
        return self.run_setup(container, command, "strace", "-o", os.devnull, "-e",
                              "inject=/^rename:signal=KILL:when=%d" % step).returncode != 0

    def run_setup(self, container, command, *wrapper):
        return subprocess.run([*wrapper, KVCTL, "--setup-for-kvd", SERVER, command], check=False,
                              env=container.environment, capture_output=True, text=True,
                              timeout=COMMAND_SECONDS)

    def test_a_command_that_is_killed_at_any_step_is_completed(self):
        (container,) = self.deploy("kills", 1)
        for step in itertools.count(1):
            if not self.interrupt(container, "init-automatic", step):
                break
            self.assertLess(step, 30)
            self.set_file("KVD_AUTO_INIT", "true")
            self.await_cluster(container)
            container.kvctl("put", "greeting", "hello")
        self.assertGreater(step, 5)

    def test_an_interrupted_manual_command_is_left_to_the_operator(self):
        (container,) = self.deploy("manual", 1)
        self.assertTrue(self.interrupt(container, "init", 3))
        container.kill()
        self.set_file("KVD_AUTO_INIT", "true")
        container.start()
        await_reason(container, "Repeat that command")
        self.assertNotIn(STARTED, container.log())
        self.assertIn("no longer empty", self.run_setup(container, "init-automatic").stderr)


if __name__ == "__main__":
    report.main()
