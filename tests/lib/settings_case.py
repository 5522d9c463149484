"""A fixture that runs one application with typed settings for each library, side by side."""

import json
import pathlib
import re
import shutil
import sys
import unittest
from typing import Optional

from tests.harness import java
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import WRAPPER, eventually
from tests.harness.managed import User
from tests.harness.process import Running
from tests.harness.relay import RelayedAppCluster
from tests.lib import drivers

SECONDS = 60
KEY = "/app/settings.json"
FOREIGN = "it was written for another cluster"


def python_app(mode: str, package: str = drivers.PYTHON_PATH) -> list[str]:
    return ["env", "PYTHONPATH=" + package, sys.executable, drivers.HERE + "/settings_app.py", mode]


def login_dir(user: User) -> pathlib.Path:
    return pathlib.Path(user.credentials()["cert"]).parent


def second_file(cache: pathlib.Path) -> pathlib.Path:
    return cache.with_name(cache.name + ".cluster")


class SettingsCase(unittest.TestCase):
    """The last of `apps` is Java's."""

    python_modes: tuple[str, ...] = ("blocking", "aio")
    commands: list[list[str]]
    jvm: Running

    @classmethod
    def setUpClass(cls) -> None:
        cls.commands = [python_app(mode) for mode in cls.python_modes]
        if shutil.which("go"):
            cls.commands.append([drivers.build_go("settings_app")])
        java.build()
        cls.jvm = cls.enterClassContext(Running([*WRAPPER, *java.command("SettingsApp")]))

    def new_cluster(self, name: str, size: int = 1) -> AppCluster:
        kind = RelayedAppCluster if size > 1 else AppCluster
        cluster = self.enterContext(kind(f"{type(self).__name__.lower()}-{name}", size))
        cluster.start_and_wait().kvctl("role", "revoke-permission", "app", "", "--prefix")
        cluster.kvctl("role", "grant-permission", "app", "read", KEY)
        return cluster

    def start_cluster(self, size: int = 1) -> None:
        self.cluster = self.new_cluster("main", size)
        self.member = self.cluster.members[0]
        self.caches = [pathlib.Path(self.cluster.folder, f"cache{number}")
                       for number in range(len(self.commands) + 1)]
        self.apps: list[Running] = []
        self.addCleanup(self.stop)

    def grant(self, key: str) -> None:
        self.cluster.kvctl("role", "grant-permission", "app", "read", key)

    def put(self, port: object, **more: str) -> int:
        document = json.dumps({"port": port, **more}).encode()
        return int(self.member.client.put(KEY.encode(), document))

    def stop(self) -> None:
        apps, self.apps = self.apps, []
        for app in apps[:-1]:
            app.stop()
        if apps:
            self.jvm.say("\n")
            self.jvm.wait_line("stopped", SECONDS)
            self.jvm.wait_error("stopped", SECONDS)
            for output in self.jvm.lines, self.jvm.errors, self.jvm.raw_err:
                output.clear()

    def start(self, command: list[str], cache: object, key: str = KEY,
              user: Optional[User] = None, patient: str = "") -> Running:
        return self.enterContext(Running(
            [*WRAPPER, *command, key, str(cache)],
            dict((user or self.cluster.app).environment, PATIENT=patient)))

    def restart(self, key: str = KEY, cached: bool = True, user: Optional[User] = None,
                outage: bool = False) -> None:
        """Each application gets the cache that another has written. It uses that after 3 seconds
        only in an outage, because on a busy machine a member's answer can take longer."""
        self.stop()
        self.caches.append(self.caches.pop(0))
        caches = self.caches if cached else [""] * len(self.caches)
        patient = "" if outage else "1"
        self.jvm.say(f"{key}\t{caches[-1]}\t{login_dir(user or self.cluster.app)}\t{patient}\n")
        self.apps = [*(self.start(command, cache, key, user, patient)
                       for command, cache in zip(self.commands, caches)), self.jvm]

    def expect(self, pattern: str, logged: str = "", apps: Optional[list[Running]] = None) -> None:
        def shown() -> bool:
            for app in apps or self.apps:
                assert re.match(pattern, "".join(app.lines[-1:])) and logged.encode() in app.err, (
                    app.process.args, app.lines[-3:], app.errors[-3:])
            return True

        eventually(pattern, shown, SECONDS)


class CacheCase(SettingsCase):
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
