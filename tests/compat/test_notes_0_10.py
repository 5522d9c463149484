#!/usr/bin/env tests/tools/python
"""The smallest scripts that notice each upgrade note and change of 0.10.0, with the results of
0.9.0 and of this version. Equal results belong to harmless scripts that must keep working.

RELEASED is the tree of 0.9.0. tests/docs/test_docs.py checks the links that both versions print.
"""

import os
import pathlib
import shutil
import subprocess
import unittest
from typing import Any

from tests.compat.managed_versions import VersionedManagedCluster
from tests.compat.note_scripts import NoteScripts
from tests.compat.versions import released_server, released_tree
from tests.harness import ROOT, report
from tests.harness.app_cluster import UserApi, api_of, await_request_ids
from tests.harness.client import Failed
from tests.harness.cluster import SERVER, Cluster, eventually
from tests.harness.managed import SECONDS, User, run

STAGE = 3
NEEDS = ["servers", "released-13980373"]

AUTH = "etcdserverpb.Auth/"
LEASE = "etcdserverpb.Lease/"
SECRET = "correct-horse-battery-staple"

FUNCTIONS = """
trap 'kill $(jobs -p) || true' EXIT
await() { for _ in $(seq 300); do "$@" && return; sleep 0.1; done; false; }
allow() { admin role grant-permission app readwrite $1 --prefix; }
# The example of the tree $1, with the Python package of $TREE.
worker() {
    PYTHONPATH=$TREE/cli/python /usr/bin/python3 -B $1/examples/python/worker.py w >$2 2>&1 &
    await grep -iE 'leading|denied' $2; grep -oiE 'leading|denied' $2 | tail -1 >&3
}
"""

# The script, its output with 0.9.0, and its output with this version. Grants accumulate.
SCRIPTS = (
    ("code sh -c 'ldd $(which kvd) | grep libraft'", "0", "1"),
    # A copy of the old example needs no new permission, but the new example does.
    ("allow /app/; worker $RELEASED old", "leading", "leading"),
    ("worker $TREE new", "leading", "denied"),
)


class Current(NoteScripts, unittest.TestCase):
    tree = ROOT
    scripts = SCRIPTS

    @property
    def functions(self) -> str:
        return f"TREE={self.tree} RELEASED={released_tree()}" + FUNCTIONS

    def api(self, user: User) -> UserApi:
        return self.enterContext(UserApi(self.member.endpoint, user, SECONDS))

    def spawn(self, *command: str, **options: Any) -> subprocess.Popen[bytes]:
        process = self.enterContext(subprocess.Popen(command, **options))
        self.addCleanup(process.terminate)
        return process

    def install(self, server: str) -> None:
        self.member.terminate()
        self.member.server = server
        self.cluster.start_and_wait()

    def logs_in(self, user: User, name: str, password: str = "") -> bool:
        """With the user's own certificate."""
        try:
            self.api(user).call(AUTH + "Authenticate", name=name, password=password)
            return True
        except Failed as error:
            self.assertIn("invalid user ID or password", str(error))
            return False

    def add_alice(self) -> User:
        self.member.kvctl("user", "add", "alice:secret")
        return self.cluster.login("alice")

    def test_a_user_with_a_password_and_a_certificate(self) -> None:
        alice = self.add_alice()
        alice.kvctl("user", "get", "alice")
        self.assertTrue(self.logs_in(alice, "alice", "secret"))
        self.expect(self.logs_in(alice, "alice"), old=True, new=False)

    def test_mirror_users_with_each_kvctl(self) -> None:
        source = self.enterContext(Cluster("notes-source", 1)).start_and_wait().members[0]
        await_request_ids([self.member])
        for name, server in ("old", released_server()), ("new", SERVER):
            self.enterContext(api_of(source)).call(AUTH + "UserAdd", name=name)
            self.member.server = server  # selects kvctl; the member keeps running
            self.member.kvctl("mirror", "users", "--from", source.client_url)
        old, new = self.cluster.login("old"), self.cluster.login("new")
        old.kvctl("user", "get", "old")
        self.assertTrue(self.logs_in(new, "new"))
        self.expect(self.logs_in(old, "old"), old=True, new=False)

        self.api(self.member).call(AUTH + "UserChangePassword", name="old")
        self.assertTrue(self.logs_in(old, "old"))

    def test_renewals_through_a_leader_whose_disk_stalls(self) -> None:
        cluster = self.enterContext(VersionedManagedCluster("notes-stall", server=self.server))
        leader = cluster.start_and_wait().leader()
        api = self.enterContext(api_of(leader))
        leases = [api.call(LEASE + "LeaseGrant", TTL=ttl).ID for ttl in (12, 600)]
        short, long = streams = [api.stream(LEASE + "LeaseKeepAlive") for _ in leases]
        stall = self.spawn("strace", "-f", "-o", os.devnull, "-e", "trace=fdatasync", "-e",
                           "inject=fdatasync:delay_enter=300s", "-p", str(leader.process.pid),
                           stderr=subprocess.PIPE)
        self.assertIn(b"attached", stall.stderr.readline())
        for stream, lease in zip(streams, leases):
            stream.send(ID=lease)
        self.assertIn("UNAVAILABLE", str(short.wait_end(SECONDS)))
        long.ended.wait(1)
        stall.terminate()
        renewed = long.read(SECONDS)
        self.expect(renewed and renewed.TTL, old=None, new=600)

        retry = self.enterContext(api_of(cluster.leader())).stream(LEASE + "LeaseKeepAlive")
        retry.send(ID=leases[0])
        self.assertEqual(retry.read(SECONDS).TTL, 12)

    def copy_while_writing(self, copied_bytes: int) -> pathlib.Path:
        """Replaces the data directory with a copy that has only so much of the last value. The
        database was copied before that write, and COMMITTED after it."""
        data, copy = pathlib.Path(self.member.data_dir), pathlib.Path(self.cluster.folder, "copy")
        self.member.client.put(b"first", b"1")
        self.member.terminate()
        shutil.copytree(data, copy)
        self.cluster.start_and_wait()
        self.member.client.put(b"last", b"v" * 4096)
        self.member.terminate()
        for name in "vote", "COMMITTED":
            shutil.copy(data / name, copy)
        if copied_bytes:
            segment = max(data.glob("log/*.log"))
            log = segment.read_bytes()
            end = log.index(b"v" * 4096) + copied_bytes
            (copy / "log" / segment.name).write_bytes(log[:end].ljust(len(log), b"\0"))
        shutil.rmtree(data)
        return copy.rename(data)

    def assert_the_copy_opens(self) -> None:
        self.cluster.start_and_wait()
        self.assertEqual(self.member.client.get(b"first").value, b"1")
        self.assertIsNone(self.member.client.get(b"last"))

    def verify(self) -> int:
        return run([self.server, "verify", "--data-dir", self.member.data_dir],
                   self.member.environment, check=False).returncode

    def test_a_copy_that_ends_between_two_records(self) -> None:
        self.copy_while_writing(0)
        self.assertEqual(self.verify(), 0)
        self.assert_the_copy_opens()

    def test_a_copy_that_ends_inside_a_record(self) -> None:
        mark = self.copy_while_writing(1024) / "COMMITTED"
        self.expect(self.verify(), old=0, new=1)
        if self.server == SERVER:
            self.cluster.start(self.member)
            self.assertEqual(self.member.wait_exit(), 1)
            self.assertIn(f"delete {mark}", self.member.log_text())
            mark.unlink()
        self.assert_the_copy_opens()

    def stores_secret(self) -> bool:
        return any(SECRET.encode() in path.read_bytes()
                   for path in pathlib.Path(self.member.data_dir).glob("state-*.db*"))

    def erase_secret(self) -> None:
        self.member.client.put(b"password", SECRET.encode() * 1000)
        eventually("the secret is stored", self.stores_secret)
        revision = self.member.client.put(b"password", b"new")
        self.member.kvctl("compaction", str(revision), "--physical")

    def test_a_physical_compaction(self) -> None:
        self.erase_secret()
        self.expect(self.stores_secret(), old=True, new=False)

    def go_program(self) -> str:
        """Built with the Go package of `tree`."""
        if shutil.which("go") is None:
            self.skipTest("Go is not installed")
        program = os.path.join(ROOT, "build", "drivers", f"notes-0.10-{type(self).__name__}")
        subprocess.run(["go", "build", "-ldflags=-s -w", "-o", program,
                        os.path.join(ROOT, "tests/compat/notes_0_10.go")],
                       cwd=os.path.join(self.tree, "cli/go"), check=True)
        return program

    def test_an_idle_go_holder_lists_the_members_less_often(self) -> None:
        holder = self.spawn(self.go_program(), env=self.user.environment, stdout=subprocess.PIPE)
        self.assertEqual(holder.stdout.readline(), b"held\n")
        renewed = "etcd_debugging_lease_renewed_total"
        renewals, listings = self.member.metric(renewed), self.member.calls("MemberList")
        eventually("it has renewed six times",
                   lambda: self.member.metric(renewed) >= renewals + 6, SECONDS, 0.5)
        self.expect(self.member.calls("MemberList") - listings >= 5, old=True, new=False)

        self.member.kvctl("lease", "revoke", "%x" % self.member.client.prefix(b"app/").kvs[0].lease)
        self.assertEqual(holder.communicate(timeout=SECONDS)[0], b"lost\n")


class Released(Current):
    server, tree = released_server(), released_tree()

    def test_setting_the_same_password_after_the_upgrade_refuses_the_empty_one(self) -> None:
        alice = self.add_alice()
        self.install(SERVER)
        self.assertTrue(self.logs_in(alice, "alice"))
        api = self.api(alice)
        token = [("token", api.call(AUTH + "Authenticate", name="alice", password="secret").token)]
        api.call(AUTH + "UserGet", token, name="alice")

        self.member.kvctl("user", "passwd", "alice", "--interactive=false", stdin="secret\n")
        self.assertFalse(self.logs_in(alice, "alice"))
        self.assertRaisesRegex(Failed, "token", api.call, AUTH + "UserGet", token, name="alice")
        self.install(self.server)
        self.assertTrue(self.logs_in(alice, "alice", "secret"))

    def test_a_defragmentation_after_the_upgrade_erases_the_secret(self) -> None:
        self.erase_secret()
        self.install(SERVER)
        self.member.kvctl("defrag", "--cluster")
        self.assertFalse(self.stores_secret())

    def test_the_old_and_the_new_example_both_lead(self) -> None:
        done = self.shell(f"allow /app/; allow /locks/app/; TREE={ROOT}; "
                          "worker $RELEASED old; worker $TREE new; jobs -r | wc -l >&3", "both")
        self.assertEqual(done.stdout.split(), ["leading", "leading", "2"], done.stderr)


if __name__ == "__main__":
    report.main()
