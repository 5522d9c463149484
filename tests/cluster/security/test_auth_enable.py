#!/usr/bin/env tests/tools/python
"""Streams that were opened without authentication get their user when it is enabled."""

import contextlib
import pathlib
import subprocess
import unittest
from typing import Iterator

from tests.harness import report
from tests.harness.cluster import READY_SECONDS, eventually
from tests.harness.managed import ManagedCluster, User
from tests.harness.secure import KVCTL

STAGE = 2
NEEDS = ["servers"]


class Output:
    """A kvctl command in the background."""

    def __init__(self, process: "subprocess.Popen[bytes]", path: pathlib.Path) -> None:
        self.process = process
        self.path = path

    def await_text(self, text: str) -> None:
        eventually(text, lambda: text in self.path.read_text() or self.process.poll() is not None)
        assert text in self.path.read_text(), self.path.read_text()


@contextlib.contextmanager
def started(user: User, *arguments: str) -> Iterator[Output]:
    path = pathlib.Path(user.dir, arguments[0] + ".out")
    with path.open("wb") as out, subprocess.Popen([KVCTL, *arguments], stdout=out, stderr=out,
                                                  env=user.environment) as process:
        try:
            yield Output(process, path)
        finally:
            process.terminate()


class AuthEnable(unittest.TestCase):
    def test_certificate_streams_continue_with_the_permissions_of_their_user(self) -> None:
        with ManagedCluster("auth-enable", size=1) as cluster, contextlib.ExitStack() as stack:
            root = cluster.start_and_wait().members[0]
            reader, stranger = cluster.login("reader"), cluster.login("stranger")
            for words in ("role add readers", "role grant-permission readers read app --prefix",
                          "user grant-role reader readers", "auth disable", "put app-key before"):
                root.kvctl(*words.split())
            watch, denied = (stack.enter_context(started(user, "watch", "app-key", "--rev", "1"))
                             for user in (reader, stranger))
            observer = stack.enter_context(started(reader, "elect", "--listen", "app-leader"))
            with started(root, "elect", "app-leader", "before"):
                for stream in (watch, denied, observer):
                    stream.await_text("before")

            root.kvctl("auth", "enable")
            root.kvctl("put", "app-key", "after")
            with started(root, "elect", "app-leader", "after"):
                watch.await_text("after")
                observer.await_text("after")
            denied.await_text("permission denied")
            self.assertNotIn("after", denied.path.read_text())

            root.kvctl("user", "revoke-role", "reader", "readers")
            root.kvctl("put", "app-key", "secret")
            watch.process.wait(READY_SECONDS)
            self.assertNotIn("secret", watch.path.read_text())


if __name__ == "__main__":
    report.main()
