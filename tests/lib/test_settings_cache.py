#!/usr/bin/env tests/tools/python
"""The cache of typed settings in Python, Go and Java: which cluster it serves, failed
writes, and the format of kvd 0.9.0. The libraries of that version come from the git history."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from tests.harness import ROOT, report
from tests.harness.cluster import SERVER, WRAPPER, eventually
from tests.harness.managed import User, run
from tests.harness.process import Running
from tests.lib import drivers
from tests.lib.settings_case import KEY, SECONDS, SettingsCase, login_dir, python_app

STAGE = 2
NEEDS = ["servers"]

FIRST_RELEASE = "13980373"  # 0.9.0
SAMPLE = pathlib.Path(drivers.HERE, "samples", "settings-0.9.0.cache")  # of {"port": 90}
FOREIGN = "it was written for another cluster"


def second_file(cache: pathlib.Path) -> pathlib.Path:
    return cache.with_name(cache.name + ".cluster")


class Cache(SettingsCase):
    python_modes = ("aio",)  # the blocking client has the same code for the cache

    def fill(self, port: int) -> dict[pathlib.Path, bytes]:
        """Returns the files that the applications have written."""
        self.put(port)
        self.restart()
        self.expect(f"{port} {port} ok")
        self.stop()
        files = {path: path.read_bytes()
                 for cache in self.caches for path in (cache, second_file(cache))}
        self.assertEqual(len(set(files.values())), 2, "all libraries write the same bytes")
        self.assertEqual({path.stat().st_mode & 0o777 for path in files}, {0o600})
        return files

    def reset(self, files: dict[pathlib.Path, bytes], **fields: str) -> None:
        """Writes the files again, with other values for these fields of the second one."""
        self.stop()
        for path, content in files.items():
            for name, value in fields.items():
                content = re.sub(rf" {name}=\S+".encode(), f" {name}={value}".encode(), content)
            path.write_bytes(content)

    def test_it_does_not_serve_another_cluster(self) -> None:
        self.start_cluster()
        files = self.fill(1)
        other = self.new_cluster("other")
        self.restart(user=other.app)
        self.expect("refused invalid .*missing", logged=FOREIGN)

        self.reset(files, document="0" * 64)
        self.restart(user=other.app)
        self.expect("1 1 invalid")
        self.assertIn(b"0" * 64, second_file(self.caches[0]).read_bytes())

        self.reset(files)
        other.members[0].kill()
        self.restart(user=other.app, outage=True)
        self.expect("$", logged=FOREIGN)
        other.start_and_wait()
        self.expect("refused invalid .*missing")

        other.members[0].kill()
        renewal = login_dir(other.app) / "renewal.json"
        renewal.write_text(json.dumps({"endpoints": json.loads(renewal.read_text())["endpoints"]}))
        self.restart(user=other.app, outage=True)
        self.expect("1 1 failed")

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

    def test_a_failed_write_is_repeated_even_in_an_outage(self) -> None:
        self.start_cluster()
        missing = pathlib.Path(self.cluster.folder, "missing")
        self.caches = [missing / cache.name for cache in self.caches]
        self.put(1)
        self.restart()
        self.expect("1 1 ok", logged="cannot write the cache")
        self.put(2)
        self.expect("2 2 ok")
        self.member.kill()
        self.expect("2 2 failed")

        prepared = missing.with_name("prepared")
        for cache in self.caches:
            second_file(prepared / cache.name).mkdir(parents=True)
        prepared.rename(missing)
        eventually("the documents are written", lambda: all(
            cache.read_bytes().endswith(b'{"port": 2}') for cache in self.caches), SECONDS)
        for cache in self.caches:
            second_file(cache).rmdir()
        eventually("the second files are written", lambda: all(
            second_file(cache).is_file() for cache in self.caches), SECONDS)
        self.assertEqual(len(os.listdir(missing)), 2 * len(self.caches))
        self.restart(outage=True)
        self.expect("2 2 failed")

    def test_the_second_file_does_not_replace_the_cache_of_another_key(self) -> None:
        self.start_cluster()
        neighbor = b"kvd settings " + b"/app/cluster".hex().encode() + b"\n{}"
        for cache in self.caches:
            second_file(cache).write_bytes(neighbor)
        self.put(90)
        self.restart()
        self.expect("90 90 ok", logged="it has other content")
        self.assertEqual({(cache.read_bytes(), second_file(cache).read_bytes())
                          for cache in self.caches}, {(SAMPLE.read_bytes(), neighbor)})

    def test_the_sample_of_0_9_0_is_read_and_written_unchanged(self) -> None:
        self.start_cluster()
        for cache in self.caches:
            shutil.copy(SAMPLE, cache)
        self.restart()
        self.expect("90 90 invalid")
        for port in 91, 90:
            self.put(port)
            self.expect(f"{port} {port} ok")
        self.assertEqual({cache.read_bytes() for cache in self.caches}, {SAMPLE.read_bytes()})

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
