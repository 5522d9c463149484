"""The clusters of the kvctl tests.

The default is the cluster that users run: kvd init creates it, with mutual TLS, authentication and
backups, and kvctl reaches it through the administrator's context. A test that needs a cluster
without all that gives the reason:

    @manual("the relay reads the requests")
    def test_a_lost_reply(self): ...

If SERVER is etcd or a kvd before 0.5.0, every cluster is set up manually.
"""

import functools
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import unittest
from typing import Any, Callable, Optional, TypeVar, Union

from tests.harness.cluster import SERVER, Cluster, environment
from tests.harness.managed import ManagedCluster, ManagedMember, User
from tests.harness.secure import KVCTL

CLIENT_SECONDS = 30  # for the requests of the test itself
NUMBERS = itertools.count(1)

Marked = TypeVar("Marked")


def manual(reason: str) -> Callable[[Marked], Marked]:
    """Gives a test, or all tests of a class, a ManualServer."""
    def mark(target: Marked) -> Marked:
        setattr(target, "manual_because", reason)
        return target

    return mark


def manual_reason(test: unittest.TestCase) -> str:
    """Empty for a test that gets the managed cluster."""
    method = getattr(test, test.id().rpartition(".")[2])
    return getattr(method, "manual_because", "") or getattr(test, "manual_because", "")


@functools.cache
def server_has_init() -> bool:
    """Decided by the version, so that a broken kvd init fails the tests."""
    if "SERVER" not in os.environ:
        return True
    if not shutil.which(SERVER):
        return False
    text = subprocess.run([SERVER, "--version"], capture_output=True, text=True, timeout=60,
                          check=True).stdout
    return text.startswith("kvd ") and not re.match(r"kvd \D*0\.[0-4]\.", text)


def write_context(path: str, endpoints: str) -> None:
    """Creates a contexts file whose current context has only these endpoints."""
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"current": "kvd", "contexts": {"kvd": {"endpoints": endpoints}}}, file)


class Fixture(Cluster):
    """A started cluster. `member` is its first member, and the current context of
    `contexts_file` leads there."""

    contexts_file: str
    endpoint: str  # as the context has it
    author: str  # of the changes that are made through the context

    def __init__(self, options: Optional[dict[str, str]] = None, size: int = 1) -> None:
        program = os.path.splitext(os.path.basename(sys.argv[0]))[0]
        super().__init__("%s-%d" % (program, next(NUMBERS)), size=size, options=options)
        self.member = self.members[0]
        try:
            self.start_and_wait()
        except BaseException:
            self.close(keep=True)
            raise

    def environment(self) -> dict[str, str]:
        """For a kvctl that uses this cluster."""
        return dict(environment(), KVCTL_CONTEXTS_FILE=self.contexts_file)

    def tls_files(self) -> dict[str, str]:
        """The context's cacert, cert and key."""
        return {}

    def credentials(self) -> list[str]:
        """The options that a client without the context needs, besides --endpoints."""
        return ["--%s=%s" % pair for pair in self.tls_files().items()]

    def add_context(self, name: str, target: "Fixture", *options: str) -> None:
        """Adds a context for `target` to this cluster's contexts file."""
        subprocess.run([KVCTL, "context", "set", name, "--endpoints", target.endpoint,
                        *target.credentials(), *options], env=self.environment(), check=True,
                       stdout=subprocess.DEVNULL, timeout=60)


class PatientMember(ManagedMember):
    def reconnect(self) -> None:
        super().reconnect()
        self.client.timeout = CLIENT_SECONDS


class ManagedServer(Fixture, ManagedCluster):
    member_type = PatientMember
    member: Any
    author = "root"

    def __init__(self, options: Optional[dict[str, str]] = None, size: int = 1) -> None:
        super().__init__(options, size)
        self.contexts_file = self.member.contexts_file
        self.endpoint = self.member.client_url

    def tls_files(self) -> dict[str, str]:
        context = self.member.credentials()
        return {name: context[name] for name in ("cacert", "cert", "key")}

    def user_with(self, name: str, *permissions: str) -> User:
        """Logs in a new user whose role has permissions such as "read /app/ --prefix"."""
        user = self.login(name)
        self.kvctl("role", "add", name)
        self.kvctl("user", "grant-role", name, name)
        for permission in permissions:
            self.kvctl("role", "grant-permission", name, *permission.split())
        return user


class ManualServer(Fixture):
    """Configured by options, without TLS, authentication or backups."""

    author = "127.0.0.1"

    def __init__(self, options: Optional[dict[str, str]] = None, size: int = 1) -> None:
        super().__init__(options, size)
        self.member.client.timeout = CLIENT_SECONDS
        self.contexts_file = os.path.join(self.folder, "contexts.json")
        self.endpoint = self.member.endpoint
        write_context(self.contexts_file, self.endpoint)


def start_server(options: Optional[dict[str, str]] = None, size: int = 1,
                 manual_because: str = "") -> Union[ManagedServer, ManualServer]:
    managed = not manual_because and server_has_init()
    return (ManagedServer if managed else ManualServer)(options, size)


needs_managed = unittest.skipUnless(server_has_init(), "needs a SERVER with kvd init")
