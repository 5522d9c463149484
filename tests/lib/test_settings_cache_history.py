#!/usr/bin/env tests/tools/python
"""The cache of typed settings across recoveries, copies and versions. The libraries of kvd 0.9.0
come from the git history."""

import json
import shutil
import subprocess
import tempfile

from tests.harness import ROOT, report
from tests.harness.cluster import SERVER, WRAPPER, eventually
from tests.harness.managed import User, run
from tests.harness.process import Running
from tests.lib import drivers
from tests.lib.settings_case import (FOREIGN, KEY, SECONDS, CacheCase, login_dir, python_app,
                                     second_file)

STAGE = 3
NEEDS = ["servers"]

FIRST_RELEASE = "13980373"  # 0.9.0


class CacheHistory(CacheCase):
    def test_it_does_not_serve_a_rebuilt_cluster(self) -> None:
        self.start_cluster()
        files = self.fill(1)
        self.member.client.delete(KEY.encode())
        self.reset(files, origin="1" * 16)  # as if the cluster had been rebuilt with the same ID
        self.restart()
        self.expect("refused invalid .*missing", logged=FOREIGN)

    def test_it_serves_a_recovery_but_no_test_copy_or_predecessor(self) -> None:
        self.start_cluster()
        backup, copy = self.cluster.folder + "/backup", User(self.cluster.folder + "/copy")
        self.cluster.kvctl("snapshot", "save", backup)
        original = self.fill(1)
        run([SERVER, "init", "--from", backup, "--test", "--dir", copy.dir], copy.environment)
        with Running([*WRAPPER, SERVER, "--config-file", copy.dir + "/kvd.yaml"], copy.environment):
            eventually("the copy serves", lambda: copy.kvctl("get", KEY), SECONDS)
            self.restart(user=copy)
            self.expect("refused invalid .*missing", logged=FOREIGN)

        renewal = login_dir(self.cluster.app) / "renewal.json"
        old_login = renewal.read_bytes()
        self.cluster.restore(backup)
        self.restart()
        self.expect("1 1 invalid .*missing")
        recovered = self.fill(2)
        self.member.client.delete(KEY.encode())
        self.reset(recovered, cluster="1" * 16, rank="9" * 18)  # as if from a later recovery
        self.restart()
        self.expect("refused invalid .*missing", logged=FOREIGN)

        # In an outage, the login may be older or newer than the cache, or be a new one.
        self.cluster.app.kvctl("cert", "renew")
        new_login = renewal.read_bytes()
        self.assertNotEqual(json.loads(new_login)["cluster"], json.loads(old_login)["cluster"])
        newcomer = self.cluster.login("app")
        for context in "app", str(login_dir(newcomer)):
            newcomer.kvctl("--context", context, "get", KEY)  # records the recovery
        self.member.kill()
        for files, login, user, state in ((recovered, old_login, None, "2 2 failed"),
                                          (original, new_login, None, "1 1 failed"),
                                          (original, new_login, newcomer, "1 1 failed")):
            self.reset(files)
            renewal.write_bytes(login)
            self.restart(user=user, outage=True)
            self.expect(state)

    def released_apps(self) -> list[list[str]]:
        tree = self.enterContext(tempfile.TemporaryDirectory(dir=ROOT + "/build"))
        archive = subprocess.check_output(
            ["git", "archive", FIRST_RELEASE, "cli/go", "cli/python"], cwd=ROOT)
        subprocess.run(["tar", "-xC", tree], input=archive, check=True)
        commands = [python_app("blocking", tree + "/cli/python")]
        if shutil.which("go"):
            subprocess.run(["go", "build", "-ldflags=-s -w", "-o", tree + "/app",
                            drivers.HERE + "/settings_app.go"], cwd=tree + "/cli/go", check=True)
            commands.append([tree + "/app"])
        return commands

    def test_the_libraries_of_0_9_0_share_it_with_todays(self) -> None:
        """The two readers of the old Python package split the changes, so they are ignored."""
        self.start_cluster()
        released, cache = self.released_apps(), self.caches[0]
        self.caches = [cache] * len(self.caches)
        self.fill(1)
        self.put("x")
        old = [self.start(command, cache) for command in released]
        self.expect(r"1 \S+ invalid", apps=old)

        stale = second_file(cache).read_bytes()
        self.put(2)
        self.put("x")
        self.expect(r"2 \S+ invalid", apps=old)
        self.assertEqual(second_file(cache).read_bytes(), stale)
        self.restart()
        self.expect("2 2 invalid")

        for port in range(3, 10):
            self.put(port)
            self.expect(rf"{port} \S+ ok", apps=[*old, *self.apps])
        for app in old:
            app.stop()
        self.assertEqual([line for app in (*old, *self.apps) for line in app.errors
                          if "the cache" in line], [])
        self.member.kill()
        self.restart(outage=True)
        old = [self.start(command, cache) for command in released]
        self.expect(r"9 \S+ failed", apps=[*old, *self.apps])


if __name__ == "__main__":
    report.main()
