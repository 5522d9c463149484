"""The samples of what kvd init, kvd join and kvctl login write: creates them with a released
version, and unpacks them for a test.

setup.tar.gz has these directories, without private keys (rekey.py) and with PLACEHOLDER for
their own path:
  new     a member directly after kvd init
  m1, m2  that member and one that joined it, with m1's backups, and without data directories
  app     a user's login
managed.tar.gz is m1's data directory after SIGKILL. Its Raft log has every trust command.
"""

import os
import pathlib
import shutil
import socket
import subprocess

from tests.compat import rekey
from tests.compat.managed_versions import VersionedManagedCluster  # imports support
from tests.compat.versions import pack
from tests.harness.cluster import eventually
from tests.harness.logins import WAIT
from tests.harness.managed_runbook import is_archived

PLACEHOLDER = b"/SAMPLE"
# The data records the members' URLs, and a recovery probes them, so tests use the same ones.
ADDRESS = "127.75.0.1"
FIRST_PORT = 7379  # below those of ports.py
LOCK_SECONDS = 300
KEY, VALUE = "app/key", "value"


class SampledManagedCluster(VersionedManagedCluster):
    """Only one exists at a time on a machine."""

    def __init__(self, test_name, size, server):
        self.lock = socket.socket(socket.AF_UNIX)
        eventually("the samples' address is free",
                   lambda: self.lock.bind("\0kvd-samples-" + ADDRESS) is None, LOCK_SECONDS)
        super().__init__(test_name, size, server=server)
        for number, member in enumerate(self.members):
            member.host = ADDRESS
            member.client_port = FIRST_PORT + 2 * number
            member.peer_port = member.client_port + 1

    def close(self, keep=False):
        with self.lock:
            super().close(keep)


def replace_path(directory, old, new):
    for path in pathlib.Path(directory).rglob("*"):
        if path.name in ("kvd.yaml", "contexts.json", "member"):
            path.write_bytes(path.read_bytes().replace(old, new))


def unpack(folder, name, directory):
    os.makedirs(directory, 0o700, exist_ok=True)
    subprocess.run(["tar", "-C", directory, "--no-same-owner", "--strip-components=2", "-xzf",
                    os.path.join(folder, "setup.tar.gz"), "./" + name], check=True)
    replace_path(directory, PLACEHOLDER, os.path.realpath(directory).encode())


def copy(directory, target, *without):
    shutil.copytree(directory, target, ignore=shutil.ignore_patterns("audit.log*", *without))
    replace_path(target, os.path.realpath(directory).encode(), PLACEHOLDER)
    rekey.remove_private_keys(target)


def fill(cluster):
    """Returns the user. The removed member's key is the only one that rekey.py keeps; by it, a
    recovery recognizes that the trust directory and the data belong to the same cluster."""
    m1, m2, m3 = cluster.start_and_wait().members
    cluster.add_writer("app")
    cluster.login("app")
    m1.kvctl("cert", "revoke", "app")
    user = cluster.login("app")
    eventually("m3 is removed", lambda: m1.kvctl("member", "remove", "m3"))
    m3.wait_exit()
    m1.kvctl("cert", "rotate-ca", *WAIT)
    for client in (user, m1, m2):
        client.kvctl("cert", "renew")
    m1.kvctl("cert", "rotate-ca", "--finish", *WAIT)

    def has_one_ca(client):
        client.kvctl("cert", "renew")
        return all(path.read_text().count("BEGIN") == 1
                   for path in pathlib.Path(client.dir).rglob("ca.crt"))

    for client in (m1, m2, user):
        eventually("the old CA is gone", lambda c=client: has_one_ca(c))
    m1.reconnect()
    revision = m1.client.put(KEY.encode(), VALUE.encode())
    eventually("the log is archived", lambda: is_archived(m1, revision))
    return user


def make(server, folder):
    with SampledManagedCluster("make-setup", 3, server) as cluster:
        m1, m2, _ = cluster.members
        staged = pathlib.Path(cluster.folder, "staged")
        cluster.init()
        copy(m1.dir, staged / "new")
        user = fill(cluster)
        m1.kill()
        m2.kill()
        os.unlink(os.path.join(m1.data_dir, "BACKUPS"))  # holds only an absolute path
        copy(m1.dir, staged / "m1", "data")
        copy(m2.dir, staged / "m2", "data", "backups")
        copy(user.dir, staged / "app")
        forbidden = (b"PRIVATE KEY", os.path.realpath(cluster.folder).encode())
        for path in (*staged.rglob("*"), *pathlib.Path(m1.data_dir).rglob("*")):
            assert path.is_dir() or not any(text in path.read_bytes() for text in forbidden), path
        shutil.copy(pack(staged, os.path.join(cluster.folder, "setup")), folder)
        shutil.copy(pack(m1.data_dir, os.path.join(cluster.folder, "managed")), folder)
