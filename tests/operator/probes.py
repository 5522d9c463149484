"""What the test observes for itself, without starting a process: members' answers and files."""

import contextlib
import errno
import json
import os
import re

from etcd3 import etcdrpc
from etcd3.etcdrpc import auth_pb2

from tests.harness.client import Failed
from tests.harness.managed import User, UserClient
from tests.operator.machines import DATA, HOME

MARK = re.compile(rb"<write-\d+>")
CALL_SECONDS = 5
NO_PASSWORD = b"\x1a\x02\x08\x01"  # a field of AuthUserAddRequest that python3-etcd3 lacks


class Administrator(User):
    """Root's context on a machine."""

    def __init__(self, machine):
        super().__init__(str(machine.path(HOME + "/.config/kvctl")))
        self.machine = machine

    def credentials(self):
        files = super().credentials()
        return {name: str(self.machine.path(files[name])) for name in ("cacert", "cert", "key")}


def votes(client, member_id):
    """A redundant promotion is refused only once the vote is committed."""
    try:
        client.raw("Cluster/MemberPromote",
                   etcdrpc.MemberRemoveRequest(ID=member_id).SerializeToString())
    except Failed as error:
        return "can only promote a learner" in error.text
    return False


def authenticates(client):
    """python3-etcd3 predates AuthStatus, whose field 2, `enabled`, follows the header."""
    reply = client.raw("Auth/AuthStatus", b"")
    return reply[2 + reply[1]:].startswith(b"\x10\x01")


class Probe:
    """Asks one machine's member, by default as its administrator. Every method can raise one of
    UNANSWERED."""

    def __init__(self, machine, user=None):
        self.machine = machine
        self.user = user or Administrator(machine)
        self.connection = None
        self.connected_to = None

    @property
    def client(self):
        target = (self.machine.address, self.machine.unit.starts)
        if self.connected_to != target:
            if self.connection is not None:
                self.connection.close()
            self.connection = UserClient(self.machine.address + ":2379", self.user, CALL_SECONDS)
            self.connected_to = target
        return self.connection

    def writes(self):
        """The response header, and the marks that the cluster holds."""
        reply = self.client.prefix(b"/writes/")
        return reply.header, {kv.value for kv in reply.kvs}

    def members(self):
        """By address."""
        reply = self.client.call("Cluster/MemberList", etcdrpc.MemberListRequest())
        return {re.search(r"//([^:]+)", one.peerURLs[0])[1]: one for one in reply.members}

    def votes(self, member_id):
        return votes(self.client, member_id)

    def add_user(self, name):
        """With access to all keys, but without the root role."""
        everything = auth_pb2.Permission(permType=auth_pb2.Permission.READWRITE, key=b"\0",
                                         range_end=b"\0")
        for method, request in (
                ("RoleAdd", etcdrpc.AuthRoleAddRequest(name=name)),
                ("RoleGrantPermission",
                 etcdrpc.AuthRoleGrantPermissionRequest(name=name, perm=everything)),
                ("UserAdd", etcdrpc.AuthUserAddRequest.FromString(
                    etcdrpc.AuthUserAddRequest(name=name).SerializeToString() + NO_PASSWORD)),
                ("UserGrantRole", etcdrpc.AuthUserGrantRoleRequest(user=name, role=name))):
            self.client.call("Auth/" + method, request, timeout=60)

    def authenticates(self):
        return authenticates(self.client)


UNANSWERED = (Failed, FileNotFoundError, json.JSONDecodeError)


def marks_in_file(path):
    """Skips holes: the segments of the Raft log are preallocated."""
    found = set()
    with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
        end = 0
        try:
            while True:
                start = os.lseek(file.fileno(), end, os.SEEK_DATA)
                end = os.lseek(file.fileno(), start, os.SEEK_HOLE)
                found.update(MARK.findall(os.pread(file.fileno(), end - start, start)))
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
    return found


def marks_below(directory):
    return {mark for folder, _, names in os.walk(directory) for name in names
            if not name.endswith(".part") and os.path.isfile(os.path.join(folder, name))
            for mark in marks_in_file(os.path.join(folder, name))}


def set_aside(machine):
    return set(machine.path(DATA).glob("replaced-*"))
