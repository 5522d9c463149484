"""Three kinds of cluster for the boundary tests, each with a script of valid calls. Together, the
scripts call every RPC. They depend on no random choice, and wait for what a member does in the
background."""

import contextlib
import glob
import hashlib
import os
import pathlib
import subprocess
from typing import Any, Iterator

from tests.harness import api, enrolling
from tests.harness.boundary_calls import JOIN_SECRET, PATIENCE_SECONDS, Call, Connection
from tests.harness.boundary_values import Message, from_protobuf, unused_urls
from tests.harness.cluster import Cluster, environment, eventually
from tests.harness.managed import ManagedCluster
from tests.harness.secure import KVCTL, SecureCluster, read

AUTH, CLUSTER, KV, LEASE, MAINTENANCE = (
    f"etcdserverpb.{name}/" for name in ("Auth", "Cluster", "KV", "Lease", "Maintenance"))
DIAGNOSIS, HISTORY, LOCK, SHARING, TRUST = (
    f"kvd.v1.{name}/" for name in ("Diagnosis", "History", "Lock", "Sharing", "Trust"))
ELECTION = "v3electionpb.Election/"
ASK = "kvd.v1.Discovery/Ask"
TRUST_OF_MANAGED = {ASK,
                    *(TRUST + name for name in ("Enroll", "Invite", "List", "Revoke", "Rotate"))}
ENDLESS_STREAMS = ("/Watch", "/Observe")
READ_WRITE = {"permType": "READWRITE", "key": b"/", "range_end": b"0"}


class Setup:
    """A running cluster with authentication, and its administrator's calls."""

    not_called: set[str]  # the methods that its script leaves to another setup

    def __init__(self, cluster: Any) -> None:
        self.cluster = cluster
        self.keys = [enrolling.Key(cluster.folder) for _ in range(4)]
        self.valid: list[tuple[str, Message]] = []  # the calls of the script
        self.root_token = ""
        self.connection: Connection
        self.backup_dir = os.path.join(cluster.folder, "backups")

    def tls_files(self) -> dict[str, str]:
        return {}

    def start(self) -> None:
        os.makedirs(self.backup_dir, exist_ok=True)
        self.cluster.extra["--backup-dir"] = self.backup_dir
        self.cluster.start()
        self.wait_ready()

    def wait_ready(self) -> None:
        def is_ready(member: Any) -> bool:
            member.require_running()
            with Connection(member, self.tls_files()) as connection:
                return not connection.http("/readyz?exclude=data_corruption", None, []).error

        for member in self.cluster.members:
            eventually(f"{member.name} is ready", lambda: is_ready(member), PATIENCE_SECONDS, 0.1)

    @contextlib.contextmanager
    def connected(self) -> Iterator[None]:
        """For call() and ok()."""
        with Connection(self.cluster.members[0], self.tls_files()) as self.connection:
            yield

    def log_in(self) -> None:
        """Sets root_token, unless a certificate identifies the administrator."""

    def call(self, method: str, /, **fields: Any) -> Any:
        return self.connection.send(Call(
            method, [from_protobuf(api.methods[method].request(**fields))],
            [("token", self.root_token)] if self.root_token else [], key=self.keys[0],
            replies_wanted=1 if method.endswith(ENDLESS_STREAMS) else None))

    def ok(self, method: str, /, **fields: Any) -> Any:
        """Returns the last reply, unless it is large or a transaction's."""
        outcome = self.call(method, **fields)
        assert not outcome.error, f"{method}: {outcome.error}"
        self.valid.append((method, from_protobuf(api.methods[method].request(**fields))))
        return outcome.replies[-1] if outcome.replies else None

    def soon(self, method: str, /, **fields: Any) -> Any:
        """For a call that is refused until the member has finished some background work."""
        return eventually(f"{method} succeeds", lambda: [self.ok(method, **fields)],
                          PATIENCE_SECONDS, 0.1)[0]

    def kvctl(self, *words: Any) -> "subprocess.CompletedProcess[bytes]":
        variables = {"KVCTL_" + name.upper(): path for name, path in self.tls_files().items()
                     if name in ("cacert", "cert", "key")} or {"KVCTL_USER": "root:pw"}
        return subprocess.run(
            [KVCTL, "--endpoints", self.cluster.members[0].client_url, *words], check=False,
            env=dict(environment(), **variables), stdin=subprocess.DEVNULL, capture_output=True,
            timeout=PATIENCE_SECONDS)

    def run_script(self) -> None:
        eventually("the first backup exists",
                   lambda: self.ok(DIAGNOSIS + "Report").vitals.backup_ms > 0,
                   PATIENCE_SECONDS, 0.1)
        for part in (self.call_auth, self.call_keys, self.call_locks, self.call_administration):
            part()

    def call_auth(self) -> None:
        self.call(AUTH + "UserAdd", name="root", password="pw")  # kvd init has done that
        self.ok(AUTH + "UserAdd", name="v", password="old")
        self.call(AUTH + "UserGrantRole", user="root", role="root")
        self.ok(AUTH + "AuthEnable")
        self.log_in()
        self.ok(AUTH + "UserChangePassword", name="v", password="pw")
        self.ok(AUTH + "Authenticate", name="v", password="pw")
        self.ok(AUTH + "RoleAdd", name="s")
        self.ok(AUTH + "RoleGrantPermission", name="s", perm=READ_WRITE)
        self.ok(AUTH + "UserGrantRole", user="v", role="s")
        self.ok(AUTH + "UserGet", name="v")
        self.ok(AUTH + "RoleGet", role="s")
        for method in ("AuthStatus", "UserList", "RoleList"):
            self.ok(AUTH + method)
        self.ok(SHARING + "SetLeaseOwnership", enabled=True)
        self.ok(SHARING + "GetLeaseOwnership")
        self.ok(LEASE + "LeaseGrant", ID=9, TTL=3600)
        self.ok(SHARING + "EndUserLease", user="v", lease=9)
        self.ok(AUTH + "RoleRevokePermission", role="s", key=b"/", range_end=b"0")
        self.ok(AUTH + "UserRevokeRole", name="v", role="s")
        self.ok(AUTH + "RoleDelete", role="s")
        self.ok(AUTH + "UserDelete", name="v")

    def call_keys(self) -> None:
        keys = {"key": b"/app/", "range_end": b"/app0"}
        put = {"key": b"/app/a", "value": b"text"}
        first = self.ok(KV + "Put", **put).header.revision
        self.ok(KV + "Txn", success=[{"request_put": put}])
        for method in (KV + "Range", KV + "RangeStream", HISTORY + "Changes", KV + "DeleteRange"):
            self.ok(method, **keys)
        assert not self.ok("etcdserverpb.Watch/Watch", create_request=keys).canceled
        self.ok(HISTORY + "RevisionAt", at_ms=self.ok(DIAGNOSIS + "Report").wall_ms)
        self.ok(HISTORY + "ListTimelines")
        self.ok(HISTORY + "NewRequestID")
        self.ok(KV + "Compact", revision=first)
        revision = self.ok(KV + "Put", **put).header.revision
        self.soon(HISTORY + "Replay", revision=revision, **keys)
        self.ok(HISTORY + "AdvanceRevision", revision=revision + 100)
        self.ok(SHARING + "SetQuota", prefix=b"/app/", max_keys=100)
        self.ok(SHARING + "ListQuotas")
        self.ok(SHARING + "DeleteQuota", prefix=b"/app/")

    def call_locks(self) -> None:
        lock = {"name": b"/l", "lease": 1}
        self.ok(LEASE + "LeaseGrant", ID=1, TTL=3600)
        assert self.ok(LEASE + "LeaseKeepAlive", ID=1).TTL > 0
        self.ok(LEASE + "LeaseTimeToLive", ID=1, keys=True)
        self.ok(LEASE + "LeaseLeases")
        self.ok("v3lockpb.Lock/Unlock", key=self.ok("v3lockpb.Lock/Lock", **lock).key)
        leader = self.ok(ELECTION + "Campaign", **lock).leader
        self.ok(ELECTION + "Proclaim", leader=leader, value=b"text")
        self.ok(ELECTION + "Leader", name=b"/l")
        self.ok(ELECTION + "Observe", name=b"/l")
        self.ok(ELECTION + "Resign", leader=leader)
        token = self.ok(LOCK + "Acquire", hold="h", **lock).token
        self.ok(LOCK + "List")
        self.ok(LOCK + "Inspect", name=b"/l")
        self.ok(LOCK + "ForceRelease", name=b"/l", token=token, reason="text")
        self.ok(LOCK + "Acquire", hold="i", **lock)
        assert self.ok(LOCK + "Release", hold="i", **lock).released
        self.ok(LEASE + "LeaseRevoke", ID=1)

    def call_administration(self) -> None:
        for method in ("Alarm", "Defragment", "Hash", "HashKV", "Snapshot"):
            self.ok(MAINTENANCE + method)
        self.ok(MAINTENANCE + "MoveLeader", targetID=self.ok(MAINTENANCE + "Status").leader)
        self.ok(MAINTENANCE + "Downgrade", action="CANCEL")
        self.ok(DIAGNOSIS + "Top", duration_ms=10)
        for method in (DIAGNOSIS + "Notes", DIAGNOSIS + "DiskUsage", CLUSTER + "MemberList",
                       TRUST + "GetAuthority", "kvd.v1.Upgrade/Status", "kvd.v1.Upgrade/Finish",
                       "grpc.health.v1.Health/Check", "grpc.health.v1.Health/Watch"):
            self.ok(method)
        for version in ("v1", "v1alpha"):
            self.ok(f"grpc.reflection.{version}.ServerReflection/ServerReflectionInfo",
                    file_containing_symbol="etcdserverpb.KV")


class Passwords(Setup):
    """The manual setup without TLS. Its script adds a second voter."""

    not_called = {*TRUST_OF_MANAGED, TRUST + "Adopt"}

    def __init__(self, name: str, options: dict[str, Any], server: str) -> None:
        super().__init__(Cluster(name, 1, options, server))

    def log_in(self) -> None:
        replies = self.call(AUTH + "Authenticate", name="root", password="pw").replies
        self.root_token = replies[0].token if replies else ""

    def run_script(self) -> None:
        super().run_script()
        self.ok(AUTH + "AuthDisable")
        first_url, second_url = (url.decode() for url in unused_urls()[0:4:2])
        added = self.ok(CLUSTER + "MemberAdd", peerURLs=[first_url], isLearner=True).member.ID
        self.ok(CLUSTER + "MemberUpdate", ID=added, peerURLs=[second_url])
        self.ok(CLUSTER + "MemberRemove", ID=added)
        member = self.cluster.new_member()
        added = self.soon(CLUSTER + "MemberAdd", peerURLs=[member.peer_url],
                          isLearner=True).member.ID
        self.cluster.join(member)
        self.soon(CLUSTER + "MemberPromote", ID=added)


MEMBERSHIP = {AUTH + "AuthDisable",
              *(CLUSTER + "Member" + name for name in ("Add", "Update", "Remove", "Promote"))}


class Managed(Setup):
    """One member from kvd init."""

    not_called = {*MEMBERSHIP, TRUST + "Adopt"}

    def __init__(self, name: str, options: dict[str, Any], server: str) -> None:
        super().__init__(ManagedCluster(name, 1, options, server))
        self.backup_dir = self.cluster.members[0].backup_dir

    def tls_files(self) -> dict[str, str]:
        return dict(self.cluster.members[0].credentials())

    def start(self) -> None:
        secret = pathlib.Path(self.cluster.folder, "join-secret")
        secret.touch(0o600)
        secret.write_bytes(JOIN_SECRET)
        self.cluster.extra["--join-secret-file"] = str(secret)
        self.cluster.init()
        super().start()

    def run_script(self) -> None:
        super().run_script()
        secret, key = b"s" * 32, self.keys[0]
        self.ok(AUTH + "UserAdd", name="v", options={"no_password": True})
        self.soon(TRUST + "Invite", id=hashlib.sha256(secret).digest(), user="v")
        self.soon(TRUST + "Enroll", secret=secret, user_key=key.public, host="text")
        self.ok(TRUST + "List", uses=True)
        self.ok(TRUST + "Revoke", keys=[key.id])
        self.ok(ASK, nonce=bytes(32), address=self.cluster.members[0].endpoint, invite=True,
                name="m2", peer_url=unused_urls()[1].decode())
        self.ok(TRUST + "Rotate")


class Adoptable(Setup):
    """One member with certificates from kvctl cert init. The script only checks the adoption,
    which a variation of that call can then carry out."""

    not_called = {*MEMBERSHIP, *TRUST_OF_MANAGED}

    def __init__(self, name: str, options: dict[str, Any], server: str) -> None:
        super().__init__(SecureCluster(name, 1, {"--client-cert-auth": None, **options}, server))

    def tls_files(self) -> dict[str, str]:
        names = {"cacert": "ca.crt", "cert": "root.crt", "key": "root.key"}
        return {option: os.path.join(self.cluster.pki, name) for option, name in names.items()}

    def run_script(self) -> None:
        super().run_script()
        pki = self.cluster.pki
        self.soon(TRUST + "Adopt", ca=read(pki + "/ca.crt"), ca_key=read(pki + "/ca.key"),
                  certificates=[read(path) for path in sorted(glob.glob(pki + "/[mr]*.crt"))],
                  check_only=True)
        # The text of this error is in memory that the end of the call frees.
        refusal = self.call(TRUST + "Adopt", ca=b"text").error
        assert "cannot adopt" in refusal, refusal
