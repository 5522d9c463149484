#!/usr/bin/env tests/tools/python
"""A directory from kvctl login --dir as a context, and as the source of a new login."""

import codecs
import json
import os
import pathlib
import shutil
import unittest

from tests.harness import ports, report
from tests.harness.app_cluster import AppCluster
from tests.harness.logins import WAIT, shorten
from tests.harness.managed import Result, files, run
from tests.harness.secure import KVCTL, read

STAGE = 2
NEEDS = ["servers"]

UNPRIVILEGED = (["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
                if os.geteuid() == 0 else [])


def add_byte_order_marks(*paths: pathlib.Path) -> None:
    for path in paths:
        path.write_bytes(codecs.BOM_UTF8 + path.read_bytes())


class LoginDir(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = AppCluster("login-dir", size=1)
        self.addCleanup(self.cluster.close)
        self.member = self.cluster.start_and_wait().members[0]
        self.owner = self.cluster.new_user()
        self.dir = self.owner.dir + "/my login"
        self.owner.kvctl("login", self.cluster.invite("--user", "app"), "--dir", self.dir)
        self.service = self.cluster.new_user()

    def kvctl(self, *words: str, code: int = 0, **variables: str) -> Result:
        result = run([*UNPRIVILEGED, "env", "-C", self.owner.dir, os.path.abspath(KVCTL), *words],
                     {**self.service.environment, "KVCTL_CONTEXT": self.dir, **variables}, False)
        self.assertEqual(result.returncode, code, result.stderr)
        return result

    def log_in_again(self) -> Result:
        return self.owner.kvctl(
            "login", "--name", "app", "--dir", self.dir, "--endpoints", self.member.client_url,
            "--cert", self.dir + "/client.crt", "--key", self.dir + "/client.key",
            "--cacert", self.member.trust_dir + "/ca.crt", check=False)

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_does_not_copy_its_own_key_through_a_link(self) -> None:
        os.chown(self.dir, 65534, 65534)
        for name in ("/client.crt", "/client.key"):
            os.unlink(self.dir + name)
        os.symlink(self.member.credentials()["key"], self.dir + "/client.key")
        self.assertEqual(self.log_in_again().returncode, 3)
        self.assertTrue(os.path.islink(self.dir + "/client.key"))
        self.owner.kvctl(  # to root's own directory, which the service cannot read
            "login", "--name", "own", "--endpoints", self.member.client_url,
            "--cert", self.member.credentials()["cert"], "--key", self.dir + "/client.key",
            "--cacert", self.member.trust_dir + "/ca.crt")

    def test_it_needs_no_contexts_file_and_is_never_stored(self) -> None:
        self.assertEqual(self.kvctl("put", "/app/key", "1").stderr, "")
        self.assertIn("KVCTL_CONTEXT", self.kvctl("context", "use", self.dir, code=4).stderr)
        self.kvctl("context", "set", self.dir, "--endpoints", self.member.client_url, code=128)
        self.assertFalse(os.path.exists(self.service.contexts_file))
        pathlib.Path(self.service.contexts_file).write_bytes(b"{")
        for name in ([], ["my login/"]):
            shown = json.loads(self.kvctl("context", "show", *name, "-w", "json").stdout)
            self.assertEqual(shown, dict(self.owner.credentials(), name=self.dir))
        job = ('cd / && kvctl put /app/key 2 && kvctl --context "$KVCTL_INHERITED_CONTEXT" '
               'put /app/key 3 && kvctl --context "$KVCTL_CONTEXT" put /app/key 4')
        result = self.kvctl("lock", "/app/job", "--", "sh", "-c", job, KVCTL_CONTEXT="./my login/")
        self.assertEqual((result.stdout, result.stderr), ("OK\n" * 3, ""))

    def test_an_unusable_directory_is_explained(self) -> None:
        self.assertIn("is not a login directory",
                      self.kvctl("get", "a", "--context", "./none", code=128).stderr)
        state = pathlib.Path(self.dir, "renewal.json")
        for text in (b"", b"[]", b'{"endpoints": 1}', b'{"endpoints": ""}'):
            state.write_bytes(text)
            self.assertIn("%s is damaged" % state, self.kvctl("get", "a", code=3).stderr)
        os.chmod(self.dir, 0)
        self.addCleanup(os.chmod, self.dir, 0o700)
        self.assertIn("needs access", self.kvctl("get", "a", code=3).stderr)

    def test_it_is_renewed_unless_it_is_read_only(self) -> None:
        for words in (["get", "a"], ["cert", "renew"], ["cert", "renew", "--context", self.dir]):
            expired = shorten(self.owner, self.member)
            self.kvctl(*words)
            self.assertNotEqual(read(self.dir + "/client.crt"), expired, words)
        shorten(self.owner, self.member)
        before = files(self.dir)
        os.chmod(self.dir, 0o500)
        self.addCleanup(os.chmod, self.dir, 0o700)
        self.assertEqual(self.kvctl("put", "/app/key", "1").stderr, "")
        self.assertIn("not writable", self.kvctl("cert", "renew", code=1).stderr)
        self.assertEqual(files(self.dir), before)

    def test_it_is_renewed_although_its_files_have_byte_order_marks(self) -> None:
        shorten(self.owner, self.member)
        add_byte_order_marks(*pathlib.Path(self.dir).iterdir(),
                             pathlib.Path(self.owner.contexts_file))
        expired = read(self.dir + "/client.crt")
        self.assertEqual(self.owner.kvctl("put", "/app/key", "1").stderr, "")
        self.assertNotEqual(read(self.dir + "/client.crt"), expired)
        self.kvctl("cert", "renew")

    def test_it_does_not_return_to_a_replaced_cluster(self) -> None:
        backup, old = self.owner.dir + "/backup.db", self.owner.dir + "/old"
        self.cluster.kvctl("snapshot", "save", backup)
        self.member.kill()
        shutil.copytree(self.member.dir, old)
        self.cluster.restore(backup)
        mark = pathlib.Path(self.dir, "recovery.json")
        for context in (self.dir, "app"):
            mark.unlink(missing_ok=True)
            self.owner.kvctl("--context", context, "lock", "/app/job", "--", "sh", "-c",
                             'until test -e "$0"; do sleep 0.1; done', str(mark))
        self.assertEqual(self.log_in_again().returncode, 0)
        self.assertEqual(mark.stat().st_mode & 0o777, 0o644)  # for readers other than the owner
        self.member.kill()
        shutil.rmtree(self.member.dir)
        os.rename(old, self.member.dir)
        self.cluster.start_and_wait()
        self.assertIn("a recovery has replaced", self.kvctl(
            "put", "/app/key", "1", "--command-timeout=3s", code=2).stderr)
        add_byte_order_marks(mark)
        self.kvctl("put", "/app/key", "1", "--command-timeout=3s", code=2)
        self.owner.kvctl("login", self.cluster.invite("--user", "app"))
        self.kvctl("put", "/app/key", "1")

    def test_a_key_that_a_rotation_skipped_logs_in_again(self) -> None:
        self.cluster.kvctl("cert", "rotate-ca", *WAIT)
        self.cluster.kvctl("cert", "rotate-ca", "--finish", check=False)  # names the keys
        self.cluster.kvctl("cert", "rotate-ca", "--finish", "--force", *WAIT)
        self.kvctl("put", "/app/key", "1", code=2)
        self.assertEqual(self.log_in_again().returncode, 0)
        self.kvctl("put", "/app/key", "1")

    def test_a_login_that_reaches_no_member_names_the_option(self) -> None:
        login = ("login", self.cluster.invite("--user", "app"), "--command-timeout=200ms")
        self.member.kill()
        self.assertIn("pass --endpoints", self.kvctl(*login, code=2).stderr)
        self.assertNotIn("--endpoints", self.kvctl(
            *login, "--endpoints", "127.0.0.1:%d" % ports.take(), code=2).stderr)


if __name__ == "__main__":
    report.main()
