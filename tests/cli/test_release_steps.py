#!/usr/bin/env tests/tools/python
"""Integrity of releases, validation on import, release edit and release promote.

Environment: KVCTL and SERVER as in harness/cli.py. The last line is "N passed, N failed".
"""

import json
import os
import pty
import re
import shlex
import subprocess

from tests.harness import cli as kvctl, cli_release
from tests.harness.cli import ARGUMENTS, CONDITION, ERROR, INPUT, OK
from tests.harness.cli_release import P
from tests.harness.cli_servers import needs_managed
from tests.harness.cluster import Cluster, eventually

STAGE = 2
NEEDS = ["servers"]

PROD = kvctl.BASE + "/prod"


class Case(cli_release.Case):
    def release(self, name, *args):
        self.write("conf/server.conf", name.encode() + b"\n")
        return self.import_release("--release-id", name, *args)

    def listed(self, prefix=P):
        releases = json.loads(self.out("release", "list", prefix, "-w", "json"))["releases"]
        return {release["id"]: release for release in releases}

    def stored(self, path, prefix=P):
        current = self.out("get", prefix + "/current", "-w", "raw").decode()
        return self.out("get", current + path, "-w", "raw")

    def other_cluster(self):
        """Starts a cluster, which the context "other" names."""
        other = self.start_server()
        self.out("context", "set", "other", "--endpoints", other.endpoint, *other.credentials())
        self.addCleanup(self.out, "context", "delete", "other")
        return other


class Integrity(Case):
    def test_rollback_rejects_other_files_under_the_old_id(self):
        self.release("v1")
        self.release("v2")
        self.out("del", "--prefix", P + "/releases/v1")
        self.write("conf/server.conf", b"unreviewed\n")
        self.import_release("--release-id", "v1", "--to", "none")
        self.assertIn("the files of v1 were changed after it was live",
                      self.kvctl("release", "rollback", P, code=CONDITION))
        self.assertEqual(self.current(), "/releases/v2/")
        self.out("del", "--prefix", P + "/releases/v1")
        self.release("v1", "--to", "none")
        self.kvctl("release", "rollback", P)
        self.assertEqual(self.stored("server.conf"), b"v1\n")

    def test_rollback_rejects_a_changed_release_that_has_no_recorded_sum(self):
        self.out("put", P + "/releases/manual/a", "1")
        self.out("put", P + "/current", P + "/releases/manual/")
        self.release("v2")
        self.kvctl("release", "rollback", P)
        self.out("del", "--prefix", P + "/")
        self.out("put", P + "/releases/manual/a", "1")
        self.out("put", P + "/current", P + "/releases/manual/")
        self.release("v2")
        self.out("put", P + "/releases/manual/a", "2")
        self.kvctl("release", "rollback", P, code=CONDITION)

    def test_a_manifest_does_not_choose_the_rollback_target(self):
        self.release("unreviewed", "--to", "none")
        self.release("v1")
        self.out("put", P + "/releases/v1.json", '{"from":"unreviewed"}')
        self.kvctl("release", "rollback", P, code=CONDITION)

    @needs_managed
    def test_users_with_narrow_permissions(self):
        server = self.enterContext(kvctl.using(self.start_server()))
        self.port(1)
        self.out("import", self.path("conf"), "--prefix", "/s", "--release-id", "v1")
        app = server.user_with("app", "read /s/current", "read /s/releases/ --prefix")
        monitor = server.user_with("monitor", "read /s/current --prefix", "read /s.hosts/ --prefix")
        self.out("export", self.path("out"), "--prefix", "/s", env=app.environment)
        status = self.expect(OK, "release", "status", "/s", env=monitor.environment)
        self.assertIn(b"the files were not verified", status.stderr)
        self.write("secret/a.kvt", b"{{/secret}}")
        self.fails(ERROR, "the template was not checked", "import", self.path("secret"), "--prefix",
                   "/s", "--strict", env=app.environment)

    def test_keep_spares_the_rollback_target(self):
        for name in ("v1", "v2", "bad"):
            self.release(name)
        self.kvctl("release", "rollback", P)
        self.release("staged", "--to", "none")
        self.release("v3", "--keep", "1")
        self.assertEqual(set(self.listed()), {"v3", "v2", "bad"})
        self.kvctl("release", "rollback", P)
        self.assertEqual(self.stored("server.conf"), b"v2\n")

    def doctor(self):
        findings = json.loads(kvctl.run(["doctor", "-w", "json"]).stdout)["findings"]
        return [one["text"] for one in findings if one["kind"] == "release-damaged"]

    def test_a_live_release_that_was_edited_in_place_is_reported(self):
        self.release("v1")
        self.kvctl("release", "status", P)
        self.assertEqual(self.doctor(), [])
        self.out("put", P + "/releases/v1/server.conf", "edited")
        self.assertIn("1 file  current, modified", self.kvctl("release", "list", P))
        self.assertIn("v1  0 hosts  current, damaged\n",
                      self.kvctl("release", "status", P, code=CONDITION))
        self.assertRegex("".join(self.doctor()), "/app is damaged: the files of v1 were changed")
        self.assertIn("were changed after they were stored",
                      self.kvctl("export", "out", "--prefix", P))
        self.import_release("--release-id", "v1-again")
        self.kvctl("release", "status", P)
        self.assertEqual(self.doctor(), [])
        self.assertEqual({name: one["modified"] for name, one in self.listed().items()},
                         {"v1": True, "v1-again": False})

    def test_a_pointer_that_names_no_release_is_not_called_a_damaged_release(self):
        self.release("v1")
        self.out("put", P + "/current@canary", "nonsense")
        self.assertEqual(self.doctor(),
                         [f"The pointer {P}/current@canary names no release of {P}."])
        self.out("del", P + "/current@canary")
        self.assertEqual(self.doctor(), [])

    def test_a_rewritten_manifest_does_not_hide_an_edit(self):
        self.release("v1")
        self.release("other", "--to", "none")
        for key in (".json", "/server.conf"):
            self.out("put", P + "/releases/v1" + key,
                     stdin=self.out("get", P + "/releases/other" + key, "-w", "raw"))
        self.kvctl("release", "status", P, code=CONDITION)
        self.assertTrue(self.listed()["v1"]["modified"])

    def test_doctor_finds_a_deleted_file_behind_a_large_release(self):
        for i in range(4200):
            self.write("large/%d" % i)
        self.kvctl("import", "large", "--prefix", kvctl.BASE + "/a")
        self.write("conf/second")
        self.release("v1")
        self.out("del", P + "/releases/v1/second")
        self.assertRegex("".join(self.doctor()), "1 of 2 files")

    def test_an_old_release_is_exported_for_a_named_host(self):
        self.release("v1")
        self.release("v2")
        self.kvctl("export", "out", "--prefix", P, "--release-id", "v1", "--name", "web-1")
        self.assertEqual(self.files("out"), {"server.conf": b"v1\n"})

    def test_v1_is_not_taken_for_v10(self):
        self.release("v1")
        self.kvctl("export", "copy", "--prefix", P)
        self.release("v10")
        self.write("copy/server.conf", b"stale\n")
        self.kvctl("import", "copy", "--prefix", P, code=CONDITION)
        self.kvctl("import", "copy", "--prefix", P, "--onto", "v1", code=CONDITION)


class WorkingCopies(Case):
    def setUp(self):
        super().setUp()
        self.write("conf/old/access.conf", b"allow\n")
        self.release("v1")
        self.kvctl("export", "copy", "--prefix", P)
        os.remove(self.path("conf/old/access.conf"))
        self.release("v2")

    def refresh(self):
        return self.kvctl("export", "copy", "--prefix", P, "--yes")

    def test_a_deleted_file_is_removed_and_a_new_one_is_kept(self):
        self.write("copy/mine", b"new\n")
        text = self.refresh()
        self.assertIn("removed copy/old/access.conf", text)
        self.assertIn("copy/mine is not in the release", text)
        self.assertEqual(self.files("copy"), {"server.conf": b"v2\n", "mine": b"new\n"})
        self.kvctl("import", "copy", "--prefix", P)

    def test_decrypted_files_are_not_imported_back(self):
        self.write("conf/password.enc", b"terces\n")
        self.release("v3")
        self.kvctl("export", "plain", "--prefix", P, "--pipe", ".enc=rev")
        self.assertIn("decrypted", self.kvctl("import", "plain", "--prefix", P, code=CONDITION))
        self.kvctl("export", "plain", "--prefix", P, "--yes")
        self.kvctl("import", "plain", "--prefix", P, code=CONDITION)
        self.assertEqual(self.stored("password"), b"")
        os.remove(self.path("plain/password"))
        self.kvctl("export", "plain", "--prefix", P, "--yes")
        self.write("plain/server.conf", b"v4\n")
        self.kvctl("import", "plain", "--prefix", P)

    def expect_rejection_until_removed(self):
        self.assertIn("copy/old/access.conf", self.refresh())
        self.kvctl("import", "copy", "--prefix", P, "--follow", code=CONDITION)
        os.remove(self.path("copy/old/access.conf"))
        self.refresh()
        self.write("copy/server.conf", b"v3\n")
        self.assertIn("stored 1 file", self.kvctl("import", "copy", "--prefix", P, "--follow"))

    def test_a_deleted_file_with_local_changes_blocks_the_import(self):
        self.write("copy/old/access.conf", b"mine\n")
        self.expect_rejection_until_removed()

    def test_nothing_is_removed_if_the_old_release_is_gone(self):
        self.out("del", "--prefix", P + "/releases/v1")
        self.expect_rejection_until_removed()

    def test_nothing_is_removed_through_a_symbolic_link(self):
        os.rename(self.path("copy/old"), self.path("elsewhere"))
        os.symlink("../elsewhere", self.path("copy/old"))
        self.expect_rejection_until_removed()


class Validation(Case):
    def test_malformed_files_and_leftovers_are_named(self):
        self.write("conf/a.json", b'{\n "a": 1,\n "b": hunter2\n}\n')
        self.write("conf/b.yaml", b"a: 1\nb:\n\t- hunter2\n")
        self.write("conf/c.YML", b"a: 1\nb: \xff\n")
        self.write("conf/d/.x.swp")
        self.write("conf/e.json")
        self.write("conf/x~")
        expected = ["a.json: line 3: invalid JSON", "b.yaml: line 3: invalid YAML",
                    "c.YML: line 2: invalid YAML", "d/.x.swp: looks like",
                    "e.json: line 1: invalid JSON", "x~: looks like"]
        text = self.import_release("--strict", code=INPUT)
        self.assertEqual(self.out("get", "--prefix", P, "--count-only"), b"0\n")
        for output in (text, self.import_release()):
            self.assertEqual(output.count("warning: "), len(expected), output)
            self.assertNotIn("hunter", output)
            for warning in expected:
                self.assertIn("warning: conf/" + warning, output)

    def test_files_as_people_save_them_are_accepted(self):
        self.write("conf/bom.json", b'\xef\xbb\xbf{"big": 123456789012345678901234567890}\r\n')
        self.write("conf/scalar.json", b'"a\\u0000b"')
        self.write("conf/two.yaml", b"\xef\xbb\xbfa: !Ref b\r\n---\r\nc: &x [1]\r\nd: *x\r\n")
        self.write("conf/empty.yml")
        self.write("conf/template.json.kvt", b"{{/key|1}}")
        self.assertNotIn("warning", self.import_release("--strict"))

    def test_a_check_decides_before_anything_is_stored(self):
        check = 'grep port=1 "$KVD_RELOAD_DIR/server.conf"'
        self.port(2)
        self.assertIn("--check failed with exit code 1",
                      self.import_release("--check", check, code=INPUT))
        self.import_release("--check", "echo port=3 >conf/server.conf", code=INPUT)
        self.assertEqual(self.out("get", "--prefix", P, "--count-only"), b"0\n")
        self.port(1)
        result = self.out("import", self.path("conf"), "--prefix", P, "--check", check,
                          "-w", "json")
        self.assertEqual(json.loads(result)["created"], 1)


class Staged(Case):
    """A release with every file mode, and commands that run with a restrictive umask."""

    def setUp(self):
        super().setUp()
        for name, mode in (("run", 0o755), ("secret", 0o600), ("sub/a b.json", 0o644)):
            self.write("conf/" + name, b"1\n")
            os.chmod(self.path("conf/" + name), mode)
        self.release("v1", "--message", "first")
        os.mkdir(self.path("tmp"))
        self.addCleanup(os.umask, os.umask(0o077))

    def command(self, *args, code=OK, editor="false", stdin=subprocess.DEVNULL):
        with open(self.path("editor"), "w", encoding="utf-8") as file:
            file.write(editor)
        environment = dict(kvctl.clean_environment(), TMPDIR=self.path("tmp"), VISUAL="",
                           EDITOR="sh " + shlex.quote(self.path("editor")))
        result = subprocess.run(
            [kvctl.KVCTL, "release", *args], cwd=self.folder,
            stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            timeout=kvctl.TIMEOUT, env=environment, check=False)
        self.assertEqual(result.returncode, code, result.stdout)
        return result.stdout

    def modes(self, prefix):
        shown = json.loads(self.out("release", "show", prefix, "-w", "json"))["release"]
        return {one["path"]: (one["executable"], one["private"]) for one in shown["contents"]}


class Edit(Staged):
    def edit(self, path, editor, *args, **more):
        return self.command("edit", P, path, *args, editor=editor, **more)

    def test_only_the_edited_file_changes(self):
        modes = self.modes(P)
        text = self.edit("sub/a b.json", 'mv "$1" "$1~"; echo 2 >"$1"', "--release-id", "v2")
        self.assertIn("-1\n+2\nstored 4 files", text)
        self.assertEqual((self.stored("sub/a b.json"), self.modes(P)), (b"2\n", modes))
        self.assertNotIn("hunter2", self.edit("secret", 'echo hunter2 >"$1"'))
        self.assertEqual((self.stored("secret"), self.modes(P)), (b"hunter2\n", modes))
        self.assertEqual(os.listdir(self.path("tmp")), [])

    def test_nothing_is_stored_without_a_valid_change(self):
        self.assertIn("unchanged", self.edit("run", "true"))
        self.assertIn("v1 has no file rnu", self.edit("rnu", "true", code=CONDITION))
        self.edit("run", 'echo 2 >"$1"; exit 1', code=ERROR)
        self.assertIn("invalid JSON", self.edit("sub/a b.json", 'echo { >"$1"', code=INPUT))
        self.edit("run", 'echo 2 >"$1"', "--check", 'grep 1 "$KVD_RELOAD_DIR/run"', code=INPUT)
        self.assertEqual(list(self.listed()), ["v1"])

    def test_a_concurrent_release_wins_and_the_draft_is_kept(self):
        self.write("conf/server.conf", b"colleague\n")
        other = shlex.join([kvctl.KVCTL, "import", "conf", "--prefix", P, "--release-id", "v10"])
        text = self.edit("run", other + '; echo mine >"$1"', code=CONDITION)
        self.assertEqual(self.current(), "/releases/v10/")
        with open(re.search("saved in (.*)", text).group(1), "rb") as file:
            self.assertEqual(file.read(), b"mine\n")

    def test_a_canary_is_edited_for_its_hosts(self):
        self.release("v2", "--to", "eu")
        self.edit("run", 'echo 2 >"$1"', "--to", "eu", "--release-id", "v3")
        self.assertEqual(self.out("get", P + "/releases/v3/server.conf", "-w", "raw"), b"v2\n")
        self.assertEqual(self.current(), "/releases/v1/")

    def test_a_terminal_is_asked(self):
        for answers, code, content in ((b"\n", ERROR, b"1\n"), (b"e\ny\n", OK, b"1\nx\nx\n")):
            keyboard, terminal = pty.openpty()
            os.write(keyboard, answers)
            self.edit("run", 'echo x >>"$1"', code=code, stdin=terminal)
            os.close(keyboard)
            os.close(terminal)
            self.assertEqual(self.stored("run"), content)


class Promote(Staged):
    def test_the_copy_is_identical_and_usable(self):
        self.assertIn("would store 4 files", self.command("promote", P, PROD, "--dry-run"))
        self.assertEqual(self.listed(PROD), {})
        self.command("promote", P, PROD)
        source, copy = self.listed()["v1"], self.listed(PROD)["v1"]
        self.assertEqual((copy["sha256"], copy["message"]), (source["sha256"], "first"))
        self.assertEqual(self.modes(PROD), self.modes(P))
        self.kvctl("export", "out", "--prefix", PROD)
        self.assertEqual(self.files("out"), self.files("conf"))
        self.assertEqual(self.command("diff", PROD, "--from-prefix", P), "")
        self.assertIn("nothing was stored", self.command("promote", P, PROD))
        self.assertEqual(os.listdir(self.path("tmp")), [])

    def test_a_modified_or_withdrawn_release_is_rejected(self):
        self.release("v2")
        self.kvctl("release", "rollback", P)
        self.assertIn("v2 was rolled back", self.command("promote", P, PROD, "v2", code=CONDITION))
        self.command("promote", P, PROD, "--check", "false", code=INPUT)
        self.out("put", P + "/releases/v1/run", "2")
        self.assertIn("were changed", self.command("promote", P, PROD, code=CONDITION))
        self.command("promote", P, PROD, "--from-user", "root", code=ARGUMENTS)
        self.assertEqual(self.listed(PROD), {})

    def test_a_release_with_unknown_modes_is_neither_copied_nor_edited(self):
        self.out("del", P + "/releases/v1.json")
        for args in (("promote", P, PROD), ("edit", P, "run")):
            self.assertIn("its file modes are unknown",
                          self.command(*args, editor='echo 2 >"$1"', code=CONDITION))

    def test_between_clusters(self):
        self.other_cluster()
        self.write("conf/server.conf", b"staging\n")
        self.out("import", self.path("conf"), "--prefix", P, "--release-id", "s2",
                 "--context", "other")
        source = ("--from-context", "other")
        self.assertIn("-staging\n+v1\n", self.command("diff", P, *source, code=CONDITION))
        self.command("promote", P, P, *source)
        self.assertEqual((self.current(), self.stored("server.conf")),
                         ("/releases/s2/", b"staging\n"))
        self.command("diff", P, *source)

    def test_from_a_cluster_with_tls_and_passwords(self):
        self.out("cert", "init", self.path("tls"), "--members", "m1", "--hosts", "127.0.0.1")
        source = Cluster("promote-tls", size=1, options={
            "--cert-file": self.path("tls/m1.crt"), "--key-file": self.path("tls/m1.key")})
        self.addCleanup(source.close)
        url, authority = "https://" + source.members[0].endpoint, self.path("tls/ca.crt")
        source.extra.update({"--listen-client-urls": url, "--advertise-client-urls": url})
        source.start()
        eventually("the source responds", lambda: kvctl.run(
            ["get", "x", "--cacert", authority], endpoints=url).returncode == OK, pause=0.1)
        for line in ("import %s --prefix /s --release-id s1" % self.path("conf"), "role add root",
                     "user add root:pw", "user grant-role root root", "auth enable"):
            self.out(*line.split(), "--cacert", authority, endpoints=url)
        promote = ("release", "promote", "/s", PROD, "--from", url, "--from-user", "root")
        self.fails(kvctl.CONNECTION, "unknown CA", *promote, env={"KVCTL_FROM_PASSWORD": "pw"})
        promote += ("--from-cacert", authority)
        self.fails(ERROR, "authentication failed", *promote, env={"KVCTL_FROM_PASSWORD": "wp"})
        self.fails(ERROR, "source /s", *promote[:6], *promote[8:])  # without a user
        self.assertEqual(self.listed(PROD), {})
        self.out(*promote, "--check", "! printenv KVCTL_FROM_PASSWORD",
                 env={"KVCTL_FROM_PASSWORD": "pw"})
        self.assertEqual((list(self.listed(PROD)), self.modes(PROD)), (["s1"], self.modes(P)))

    def test_a_mirror_to_another_prefix_warns(self):
        self.other_cluster()
        result = self.expect(OK, "mirror", "--from-context", "kvd", "--context", "other",
                             "--prefix", P + "/", "--to-prefix", PROD + "/", "--once")
        self.assertIn(b"use kvctl release promote", result.stderr)


if __name__ == "__main__":
    kvctl.main()
