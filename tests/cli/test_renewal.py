#!/usr/bin/env tests/tools/python
"""Contexts from kvctl login follow expiry, CA rotations and the member list."""

import concurrent.futures
import json
import os
import shutil
import struct
import subprocess
import unittest
from typing import Any

from tests.harness import report
from tests.harness.app_cluster import api_of
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.logins import WAIT, count_cas, key_id, killed_at, listed, shorten
from tests.harness.managed import ManagedCluster, User, run
from tests.harness.secure import KVCTL, read

STAGE = 2
NEEDS = ["servers"]

ACCESS_ACL = "system.posix_acl_access"
POLL = 0.2  # seconds between attempts that start kvctl


def directory(user: User) -> str:
    return os.path.dirname(user.credentials()["cert"])


def has_confirmed(cluster: ManagedCluster, user: User) -> bool:
    return bool(listed(cluster)[key_id(user)].get("progress") == "presents")


def use_until(what: str, user: User, condition: Any) -> None:
    """On a loaded machine, a command may give up on its optional requests."""
    eventually(what, lambda: user.kvctl("member", "list") and condition(), pause=POLL)


class Renewal(unittest.TestCase):
    def start(self, size: int = 1, **more: Any) -> ManagedCluster:
        cluster = ManagedCluster("renewal", size=size, **more)
        self.addCleanup(cluster.__exit__, None, None, None)
        return cluster.start_and_wait()

    def test_a_used_context_renews_with_the_same_key(self) -> None:
        cluster = self.start()
        member, user = cluster.members[0], cluster.login("app")
        path, key = user.credentials()["cert"], key_id(user)
        expected = user.kvctl("member", "list").stdout
        expired = shorten(user, member)
        with user.connect(member.endpoint, 30) as program:
            program.members()
        eventually("the member logs the expired key", lambda: any(
            "expired-client-connected" in line and key[:16] in line
            for line in member.log_text().splitlines()))
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for result in pool.map(lambda _: user.kvctl("member", "list"), range(4)):
                self.assertEqual((result.stdout, result.stderr), (expected, ""))
        self.assertNotEqual(read(path), expired)
        due = shorten(user, member, days=100)
        use_until("a renewal", user, lambda: read(path) != due)
        self.assertEqual(key_id(user), key)

        due = shorten(user, member, days=100)
        os.chmod(directory(user), 0o500)
        unprivileged = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
        result = run([*unprivileged, KVCTL, "member", "list"], user.environment)
        os.chmod(directory(user), 0o700)
        self.assertEqual(result.stdout, expected)
        self.assertRegex(result.stderr, r"\Awarning: cannot renew .* not writable.*\n\Z")

        member.kill()
        result = user.kvctl("member", "list", check=False)
        self.assertEqual(result.returncode, 2)
        self.assertNotIn("warning", result.stderr)
        self.assertEqual(user.kvctl("cert", "renew", check=False).returncode, 2)
        self.assertEqual(read(path), due)

    def test_the_timer_command_keeps_owner_mode_and_acl(self) -> None:
        cluster = self.start()
        user = cluster.new_user()
        files = os.path.join(user.dir, "files")
        os.mkdir(files)
        owner = 12345 if os.geteuid() == 0 else os.geteuid()
        os.chown(files, owner, -1)
        self.assertEqual(user.kvctl("cert", "renew").stdout, "")
        user.kvctl("login", cluster.invite("--user", "app"), "--dir", files)
        path = user.credentials()["cert"]
        os.chmod(path, 0o640)
        for caller, arguments in ((user, []), (cluster.new_user(), [files])):
            shorten(user, cluster.members[0])
            self.assertIn(": renewed", caller.kvctl("cert", "renew", *arguments).stdout)
            renewed = os.stat(path)
            self.assertEqual((renewed.st_uid, renewed.st_mode & 0o777), (owner, 0o640))
            self.assertIn(": not due", caller.kvctl("cert", "renew", *arguments).stdout)
            self.assertEqual(os.stat(path).st_ino, renewed.st_ino)
        acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in (
            (1, 6, -1), (2, 4, 54321), (4, 0, -1), (16, 4, -1), (32, 0, -1)))
        shorten(user, cluster.members[0])
        os.setxattr(path, ACCESS_ACL, acl)  # user 54321 may read, and the group may not
        self.assertIn(": renewed", user.kvctl("cert", "renew").stdout)
        self.assertEqual(os.getxattr(path, ACCESS_ACL), acl)
        shorten(user, cluster.members[0])
        os.removexattr(path, ACCESS_ACL)
        os.setxattr(files, "system.posix_acl_default", acl)
        self.assertIn(": renewed", user.kvctl("cert", "renew").stdout)
        self.assertNotIn(ACCESS_ACL, os.listxattr(path))
        result = user.kvctl("cert", "renew", files, user.dir, check=False)
        self.assertNotEqual(result.returncode, 0)
        self.assertIn("1 of 2", result.stderr)

    def test_a_member_with_an_older_state_is_passed_over(self) -> None:
        """A copy of the member from before a rotation stands in for an isolated member."""
        cluster = self.start()
        member, user = cluster.members[0], cluster.login("app")
        member.terminate()
        lagging = cluster.new_member()
        for name in ("data", "trust"):
            shutil.copytree(os.path.join(member.dir, name), os.path.join(lagging.dir, name))
        config = read(member.config_file).decode().replace(os.path.realpath(member.dir) + "/",
                                                           lagging.dir + "/")
        with open(lagging.config_file, "w", encoding="utf-8") as file:
            file.write(config.replace(member.client_url + "\n", lagging.client_url + "\n")
                       .replace(member.peer_url + "\n", lagging.peer_url + "\n"))
        cluster.start(member, lagging)
        cluster.wait_ready(member)
        eventually("the copy answers", lambda: '"event":"ready"' in lagging.log_text())
        member.kvctl("cert", "rotate-ca", *WAIT)
        user.kvctl("cert", "renew")
        renew = ("cert", "renew", "--endpoints", lagging.client_url)
        shorten(user, member)
        self.assertIn(": renewed", user.kvctl(*renew).stdout)
        self.assertEqual(count_cas(user), 2)
        member.kill()
        shorten(user, member)
        result = user.kvctl(*renew, "--command-timeout", "1s", check=False)
        self.assertEqual(result.stdout, "")
        self.assertNotEqual(result.returncode, 0)

    def test_a_restored_copy_changes_nothing_for_the_original(self) -> None:
        cluster = self.start()
        member, user = cluster.members[0], cluster.login("root")
        snapshot = os.path.join(cluster.folder, "snapshot")
        member.kvctl("snapshot", "save", snapshot)
        copy = cluster.new_member()
        copy.set_up("init", "--from", snapshot, "--force", "--ca-key", member.trust_dir + "/ca.key")
        cluster.start(copy)
        cluster.wait_ready(copy)
        on_copy = ("--context", "root", "--endpoints", copy.client_url)
        user.kvctl(*on_copy, "get", "key")
        copy.kvctl("cert", "rotate-ca", *WAIT)
        files, stranger = user.credentials(), cluster.new_user()
        stranger.kvctl("context", "set", "test", "--endpoints", copy.client_url,
                       *("--%s=%s" % (name, files[name]) for name in ("cacert", "cert", "key")))
        stranger.kvctl("--context", "test", "get", "key")
        user.kvctl(*on_copy, "cert", "renew")
        self.assertEqual(count_cas(user), 1)
        shorten(user, member)
        self.assertIn(": renewed", user.kvctl("cert", "renew").stdout)

        member.kill()
        result = user.kvctl(*on_copy, "cert", "renew", check=False)
        self.assertIn("has other CAs", result.stderr)
        self.assertNotEqual(result.returncode, 0)
        user.kvctl("context", "set", "root", "--endpoints", copy.client_url)
        self.assertIn(": renewed", stranger.kvctl("cert", "renew", directory(user)).stdout)
        self.assertEqual(count_cas(user), 2)

    def test_a_replaced_key_interrupts_no_lock_or_watch_and_a_revoked_one_is_named(self) -> None:
        cluster = self.start()
        member, root = cluster.members[0], cluster.login("root")

        def start(*arguments: str) -> Any:
            process = subprocess.Popen([KVCTL, *arguments], env=member.environment, text=True,
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                       stderr=subprocess.PIPE)
            self.addCleanup(process.communicate)
            self.addCleanup(process.kill)
            return process

        def is_served(value: str) -> None:
            root.kvctl("put", "key", value)
            self.assertEqual([watch.stdout.readline() for _ in range(3)][2], value + "\n")
            print(value, file=holder.stdin, flush=True)
            self.assertEqual(holder.stdout.readline(), value + "\n")

        watch = start("watch", "key", "--rev", "1")
        holder = start("lock", "job", "--ttl", "60s", "--", "cat")
        is_served("before")
        waiter = start("lock", "job", "--ttl", "60s", "--", "cat")
        eventually("a waiter", lambda: len(root.kvctl(
            "get", "job/", "--prefix", "--keys-only").stdout.split()) == 2, pause=POLL)
        member.kvctl("login", "--trust-dir", member.trust_dir)  # revokes the key first
        is_served("replaced")
        with api_of(member) as api:
            api.call("etcdserverpb.Auth/UserChangePassword", name="root")
            with self.assertRaisesRegex(Failed, "no password user"):
                api.call("etcdserverpb.Auth/Authenticate", name="root")
        root.kvctl("user", "passwd", "root", "--interactive=false", stdin="secret\n")
        root.kvctl("--user", "root:secret", "get", "key")
        is_served("with a password")
        holder.stdin.close()
        holder.stdin = None
        self.assertEqual(holder.wait(60), 0)
        holder = waiter
        is_served("the waiter's turn")

        root.kvctl("cert", "revoke", key_id(member))
        for process, code in ((holder, 122), (watch, 1)):
            self.assertEqual(process.wait(60), code)
            self.assertIn("key is revoked", process.stderr.read().splitlines()[-1])

    def test_a_rotation_waits_for_each_context(self) -> None:
        cluster = self.start()
        active, idle = cluster.login("active"), cluster.login("idle")
        for _ in range(2):
            result = cluster.kvctl("cert", "rotate-ca", *WAIT)
            self.assertIn("user idle", result.stderr)
        self.assertIn("etcd's Go client", result.stdout)
        token = cluster.invite("--user", "idle")
        self.assertIn("rotation is unfinished", cluster.kvctl("doctor", check=False).stdout)
        use_until("the confirmation", active, lambda: has_confirmed(cluster, active))
        self.assertEqual((count_cas(active), count_cas(idle)), (2, 1))
        result = cluster.kvctl("cert", "rotate-ca", "--finish", *WAIT, check=False)
        self.assertEqual(result.returncode, 1)
        self.assertEqual([line.split()[1] for line in result.stderr.splitlines()
                          if line.startswith("  user")], ["idle"])
        result = cluster.kvctl("cert", "rotate-ca", "--finish", "--force", *WAIT)
        self.assertIn("rotation is complete", result.stdout)
        self.assertRegex(result.stderr, r"still accepts \d+ unused invitation")
        cluster.kvctl("cert", "rotate-ca", "--finish")
        self.assertNotIn("rotation", cluster.kvctl("doctor", check=False).stdout)
        use_until("the old CA is dropped", active, lambda: count_cas(active) == 1)
        self.assertIn("another CA", idle.kvctl("cert", "renew", check=False).stderr)
        self.assertIn("kvctl login again", idle.kvctl("member", "list", check=False).stderr)
        idle.kvctl("login", token)  # from during the rotation
        idle.kvctl("member", "list")

    def test_a_rotation_names_the_clients_that_present_the_old_ca_to_any_member(self) -> None:
        cluster = self.start(size=2)
        first, second = cluster.members
        running, copied = cluster.login("running"), cluster.login("copied")
        old_files = []
        for option in ("cacert", "cert", "key"):
            old_files += ["--" + option, shutil.copy(copied.credentials()[option], copied.dir)]
        program = self.enterContext(running.connect(second.endpoint, 30))
        program.members()
        old_ca = listed(first)[key_id(running)]["last_ca"]
        # kvctl's use of the same key must not make the program count as one that reloads.
        running.kvctl("member", "list", "--context", "running", "--endpoints", second.client_url)
        self.assertRegex(first.kvctl("cert", "rotate-ca", *WAIT).stderr,
                         "user running.*: connected from")
        for user in (running, copied, second):
            user.kvctl("cert", "renew")
        copied.kvctl("member", "list", "--endpoints", second.client_url, *old_files)

        result = first.kvctl("cert", "rotate-ca", "--finish", *WAIT, check=False)
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stderr, "user running.*: connected from")
        self.assertRegex(result.stderr, "(?s)still present.*user copied[^\n]*: last seen")
        self.assertRegex(first.kvctl("cert", "list").stdout,
                         "running .* uses the new CA .* old CA")
        copied.kvctl("member", "list")
        self.assertNotEqual(listed(first)[key_id(copied)]["last_ca"], old_ca)

        def doctor_names() -> list[str]:
            found = json.loads(first.kvctl("doctor", "-w", "json", check=False).stdout)["warnings"]
            return [name for name in ("running", "copied", "root") for one in found
                    if one["kind"] == "old-ca-in-use" and "user " + name in str(one)]

        self.assertEqual(doctor_names(), ["running"])
        self.assertIn("user running",
                      first.kvctl("cert", "rotate-ca", "--finish", "--force", *WAIT).stderr)
        self.assertEqual(doctor_names(), ["running"])

    def test_a_rotation_only_warns_of_connected_programs_that_reload_their_files(self) -> None:
        cluster = self.start()
        package = cluster.login("root")
        tool = cluster.login("root")
        programs = [self.enterContext(package.connect(cluster.members[0].endpoint, 30))
                    for _ in range(2)]
        programs[0].members()
        programs[1].channel.unary_unary("/kvd.v1.History/ListTimelines")(b"", timeout=30)
        command = [KVCTL, "lock", "job", "--", "sh", "-c", "echo held; read line"]
        with subprocess.Popen(command, text=True, env=tool.environment, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as lock:
            assert lock.stdout is not None
            self.assertEqual(lock.stdout.readline(), "held\n")
            cluster.kvctl("cert", "rotate-ca", *WAIT)
            for user in (package, tool):
                user.kvctl("cert", "renew")
            warnings = cluster.kvctl("cert", "rotate-ca", "--finish", *WAIT).stderr
            lock.communicate("done\n", timeout=60)
        self.assertIn("does not reload them", warnings)
        for user in (package, tool):
            self.assertIn(key_id(user)[:16] + ": connected from", warnings)
        self.assertNotIn(key_id(cluster.members[0])[:16] + ": connected from", warnings)

    def test_force_skips_only_the_keys_that_the_last_refusal_named(self) -> None:
        cluster = self.start(size=3)
        admin, _, late = cluster.members
        finish = ("cert", "rotate-ca", "--finish", "--force")
        late.kill()
        cluster.wait_writable(admin)
        self.assertIn("member m3", admin.kvctl("cert", "rotate-ca", "--wait", "1s",
                                               check=False).stderr)
        cluster.start(late)
        eventually("the member has the new CA", lambda: json.loads(
            admin.kvctl("cert", "list", "-w", "json").stdout)["phase"] == "users", pause=POLL)
        self.assertIn("do not have the new CA yet", admin.kvctl(*finish, check=False).stderr)

        late.kill()  # as if it rebooted just now
        cluster.wait_writable(admin)
        stopped = admin.kvctl(*finish, "--wait", "1s", check=False).stderr
        self.assertRegex(stopped, "(?s)member m3 are unknown.*not installed.*member m3")
        cluster.start(late)
        self.assertIn("is complete", admin.kvctl(*finish[:-1], *WAIT).stdout)
        self.assertIn("m3", [key.get("member") for key in listed(admin).values()])

    def test_a_renewal_can_be_killed_at_each_step(self) -> None:
        cluster = self.start()
        user = cluster.login("app")
        files, saved = directory(user), os.path.join(user.dir, "saved")
        for finish, cas in (([], 2), (["--finish"], 1)):
            shutil.copytree(files, saved, dirs_exist_ok=True)
            cluster.kvctl("cert", "rotate-ca", *finish, *WAIT)
            step, killed = 0, True
            while killed:
                step += 1
                shutil.copytree(saved, files, dirs_exist_ok=True)
                killed = killed_at(step, user, "cert", "renew")
                if not finish and read(user.credentials()["cert"]) == read(saved + "/client.crt"):
                    self.assertFalse(has_confirmed(cluster, user), "confirmed before it is stored")
                    user.kvctl("member", "list", "--insecure-skip-tls-verify")  # never renews
                    continue
                use_until("the renewal", user, lambda: count_cas(user) == cas)
            self.assertGreater(step, 4)

    def test_a_running_lock_renews_and_follows_a_rotation(self) -> None:
        cluster = self.start(lifetime="60s")
        user = cluster.new_user()
        user.kvctl("login", cluster.invite("--user", "root"))
        path = user.credentials()["cert"]
        script = 'echo held; read line; "$0" put nested "$line"'
        with subprocess.Popen([KVCTL, "lock", "job", "--", "sh", "-c", script, KVCTL], text=True,
                              env=user.environment, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as lock:
            assert lock.stdout is not None
            self.assertEqual(lock.stdout.readline(), "held\n")
            expired = shorten(user, cluster.members[0])
            eventually("a renewal", lambda: read(path) != expired)
            cluster.kvctl("cert", "rotate-ca", *WAIT)
            eventually("the confirmation", lambda: has_confirmed(cluster, user), pause=POLL)
            cluster.kvctl("cert", "rotate-ca", "--finish", *WAIT)
            eventually("the old CA is dropped", lambda: count_cas(user) == 1)
            self.assertEqual(lock.communicate("done\n", timeout=60)[0], "OK\n")
        self.assertEqual(lock.returncode, 0)

    def test_a_lock_that_cannot_be_released_still_exits(self) -> None:
        member = self.start().members[0]
        command = [KVCTL, "lock", "job", "--", "sh", "-c", "echo held; read line"]
        with subprocess.Popen(command, text=True, env=member.environment, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as lock:
            assert lock.stdout is not None
            self.assertEqual(lock.stdout.readline(), "held\n")
            member.pause()
            errors = lock.communicate("done\n", timeout=120)[1]
        self.assertIn(lock.returncode, (0, 122), errors)

    def test_a_context_survives_the_replacement_of_all_members(self) -> None:
        cluster = self.start()
        first = cluster.members[0]
        user, fixed = cluster.login("app"), cluster.login("app")
        fixed.kvctl("context", "set", "app", "--fixed-endpoints")
        second = cluster.add()
        use_until("the new endpoint", user,
                  lambda: second.client_url in user.credentials()["endpoints"])
        fixed.kvctl("cert", "renew")
        self.assertEqual(fixed.credentials()["endpoints"], first.client_url)
        removal = eventually("the removal", lambda: second.kvctl("member", "remove", first.name),
                             pause=POLL)
        self.assertIn("rotate-ca", removal.stderr)
        use_until("the old endpoint is dropped", user,
                  lambda: user.credentials()["endpoints"] == second.client_url)
        warnings = json.loads(second.kvctl("doctor", "-w", "json", check=False).stdout)["warnings"]
        self.assertIn("ca-exposed", [warning["kind"] for warning in warnings])
        self.assertEqual(second.kvctl("cert", "rotate-ca", "--finish", check=False).returncode, 1)

    def test_a_rotation_names_and_skips_a_failed_member(self) -> None:
        cluster = self.start(size=3)
        failed = cluster.followers()[-1]
        failed.kill()

        def names_only_it() -> bool:
            result = cluster.kvctl("cert", "rotate-ca", "--wait", "5s", check=False)
            return result.returncode == 1 and (
                "new CA:\n  member %s\nError" % failed.name in result.stderr)

        eventually("the others have the new CA", names_only_it)
        result = cluster.kvctl("cert", "rotate-ca", "--finish", "--wait", "0s", check=False)
        self.assertNotIn("--force", result.stderr)
        for member in cluster.running():
            member.kvctl("cert", "renew")
        # A slow member cannot be skipped as well: too few voters would remain.
        result = cluster.kvctl("cert", "rotate-ca", "--finish", "--force", "--wait", "2s",
                               check=False)
        self.assertIn("invite --replace:\n  member " + failed.name, result.stderr)
        # The other member's context could not get the new CA so far, and was never named.
        self.assertEqual(result.returncode, 1)
        self.assertIn("do not have the new CA yet", result.stderr)
        cluster.kvctl("cert", "rotate-ca", "--finish", "--force", *WAIT)
        eventually("the rotation ends", lambda: json.loads(
            cluster.kvctl("cert", "list", "-w", "json").stdout)["phase"] == "stable", pause=POLL)
        for member in cluster.running():  # these had both CAs, and a certificate from the old one
            use_until("the context recovers", member, lambda: count_cas(member) == 1)
        findings = json.loads(cluster.kvctl("doctor", "-w", "json", check=False).stdout)["findings"]
        self.assertIn("member-without-key", [finding["kind"] for finding in findings])


if __name__ == "__main__":
    report.main()
