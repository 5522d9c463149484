#!/usr/bin/env tests/tools/python
"""Configuration releases. The complete output of each command is compared: REV stands for any
revision, TIME for any time and BY for the author.

Environment: KVCTL and SERVER as in harness/cli.py. The last line is "N passed, N failed".
"""

import json
import os
import shutil
import subprocess

from tests.harness import cli as kvctl
from tests.harness.cli import CONDITION, ERROR, INPUT, OK
from tests.harness.cli_release import P, Case
from tests.harness.cli_servers import needs_managed

STAGE = 2
NEEDS = ["servers"]

WITHDRAWN = "warning: only a canary was withdrawn; the hosts now get %s\n"


class Scenarios(Case):
    def test_preview_release_and_roll_back(self):
        self.port(8080)
        self.assertEqual(self.import_release("--release-id", "v1", "--message", "first"),
                         "stored 1 file (10 B) under /app/releases/v1/ and switched "
                         "/app/current to it, at revision REV\n")
        self.port(9090)
        diff = "--- v1/server.conf\n+++ conf/server.conf\n@@ -1 +1 @@\n-port=8080\n+port=9090\n"
        self.prints(diff, "release", "diff", P, "current", "./conf", code=CONDITION)
        self.assertEqual(self.import_release("--release-id", "v2", "--dry-run"), diff +
                         "would store 1 file (10 B) and switch /app/current from v1; "
                         "1 file differs\n")
        self.import_release("--release-id", "v2", "--message", "new port")
        self.prints("switched /app/current from v2 back to v1, at revision REV\n",
                    "release", "rollback", P, "--message", "clients know 8080 only")
        self.prints("TIME  BY  v2 -> v1  clients know 8080 only\n"
                    "TIME  BY  v1 -> v2  new port\n"
                    "TIME  BY  none -> v1  first\n", "release", "log", P)
        self.prints("v2  TIME  BY  1 file  rolled back  new port\n"
                    "v1  TIME  BY  1 file  current  first\n", "release", "list", P)

    def test_a_release_that_was_never_finished(self):
        self.port(8080)
        self.import_release("--release-id", "v1")
        self.out("put", P + "/releases/big.json",
                 '{"message":"half","files":3,"bytes":3,"sha256":""}')
        self.out("put", P + "/releases/big/a", "1")
        self.prints("big  TIME  BY  1 of 3 files  unfinished  half\n"
                    "v1  TIME  BY  1 file  current\n", "release", "list", P)
        self.prints("Error: big is not finished: 1 of 3 files are stored\n",
                    "release", "switch", P, "big", code=CONDITION)

    def test_layers_and_a_template(self):
        self.write("base/server.conf", b"port=8080\n")
        self.write("base/log.conf", b"log=warn\n")
        self.write("base/env/LEVEL", b"info\n")
        template = "{{each P.web/}}server {{value}}; # {{name}}\n{{end}}timeout {{P.timeout|30}};\n"
        self.write("base/up.conf.kvt", template.replace("P", P).encode())
        self.write("eu/log.conf", b"log=debug\n")
        for layer in ("base", "eu"):
            self.kvctl("import", layer, "--prefix", P + "-" + layer, "--release")
        self.out("put", P + ".web/a", "10.0.0.1:80")
        self.out("put", P + ".web/b", "10.0.0.2:80")
        self.kvctl("export", "seen", "--prefix", P + "-base", "--prefix", P + "-eu",
                   "--prefix", P + "-host", "--render")  # the third has no keys
        self.assertEqual(self.files("seen"), {
            "env/LEVEL": b"info\n", "log.conf": b"log=debug\n", "server.conf": b"port=8080\n",
            "up.conf": b"server 10.0.0.1:80; # a\nserver 10.0.0.2:80; # b\ntimeout 30;\n"})


class Exports(Case):
    """The files that a host would receive."""

    def test_an_edited_export_is_imported_onto_its_base(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        self.kvctl("export", "copy", "--prefix", P)
        self.port(2)
        self.import_release("--release-id", "v2")
        self.write("copy/server.conf", b"port=3\n")
        text = self.kvctl("import", "copy", "--prefix", P, code=CONDITION)
        self.assertIn("the current release is v2, but the directory is a copy of v1", text)
        self.kvctl("export", "copy", "--prefix", P, "--yes")
        self.write("copy/server.conf", b"port=3\n")
        self.assertIn("stored 1 file", self.kvctl("import", "copy", "--prefix", P))
        self.out("del", "--prefix", P + "/")
        self.assertIn("stored 1 file", self.kvctl("import", "copy", "--prefix", P, "--release"))

    def test_secrets_go_through_a_command(self):
        self.write("conf/db.password.rot", b"FRPERG\n")
        self.write("conf/db.conf.kvt.rot", b"{{ubfg}}\n")
        self.import_release("--release-id", "v1")
        text = self.kvctl("export", "out", "--prefix", P, "--pipe", ".rot=tr A-Za-z N-ZA-Mn-za-m",
                          "--render", "--name", "web-1")
        self.assertNotIn("SECRET", text)
        self.assertEqual(self.files("out"), {"db.password": b"SECRET\n", "db.conf": b"web-1\n"})
        self.assertEqual(os.stat(self.path("out/db.password")).st_mode & 0o777, 0o600)
        self.kvctl("export", "out", "--prefix", P)
        self.assertTrue(os.path.exists(self.path(".out.release")))
        self.kvctl("export", "out", "--prefix", P, "--render", "--yes")
        self.assertFalse(os.path.exists(self.path(".out.release")), "it is no copy")
        text = self.kvctl("export", "bad", "--prefix", P, "--pipe", ".rot=echo no key >&2; exit 1",
                          code=ERROR)
        self.assertIn("Error: db.conf.kvt.rot: no key\n", text)
        self.assertEqual(self.files("bad"), {})

    def test_a_higher_layer_overrides_a_template(self):
        self.write("conf/a.kvt", b"{{%s.missing}}" % P.encode())
        self.import_release("--release-id", "v1")
        self.assertIn("a.kvt:1: there is no key /app.missing",
                      self.kvctl("export", "out", "--prefix", P, "--render", code=CONDITION))
        self.out("put", P + "-eu/a", "plain")
        self.kvctl("export", "out", "--prefix", P, "--prefix", P + "-eu", "--render")
        self.assertEqual(self.files("out"), {"a": b"plain"})
        self.out("put", P + "-eu/a.kvt", "two of one name")
        self.assertIn("a and a.kvt would become the same file",
                      self.kvctl("export", "out", "--prefix", P, "--prefix", P + "-eu", "--render",
                                 code=INPUT))

    def test_a_canary_export_has_the_canary_release(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        self.port(2)
        self.import_release("--release-id", "v2", "--to", "canary")
        for port, args in ((1, ()), (2, ("--label", "canary"))):
            self.kvctl("export", "out", "--prefix", P, "--yes", *args)
            self.assertEqual(self.files("out"), {"server.conf": b"port=%d\n" % port})


class Imports(Case):
    def test_without_a_difference_nothing_is_stored(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        before = json.loads(self.out("get", "x", "-w", "json"))["header"]["revision"]
        self.assertEqual(self.import_release(), "v1 has the same 1 file: nothing was stored\n")
        after = json.loads(self.out("get", "x", "-w", "json"))["header"]["revision"]
        self.assertEqual(before, after)
        os.chmod(self.path("conf/server.conf"), 0o755)
        self.assertIn("stored 1 file", self.import_release())
        self.assertIn("v1/server.conf is ordinary, ID/server.conf is executable",
                      self.kvctl("release", "diff", P, code=CONDITION))

    def test_an_unchanged_import_names_what_it_left_undone(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        self.assertIn("the ID v2 was not used, because v1 has the same files",
                      self.import_release("--release-id", "v2", "--to", "canary"))
        self.port(2)
        self.import_release("--release-id", "v2", "--to", "canary")
        self.port(1)
        self.assertIn("@canary stays on v2; to withdraw it: kvctl release switch /app none --to "
                      "canary\n", self.import_release())
        self.kvctl("release", "switch", P, "none", "--to", "canary")
        self.assertNotIn("warning", self.import_release("--release-id", "v1"))

    def test_a_rolled_back_release_is_not_reactivated(self):
        for number in (1, 2, 3):
            self.port(number)
            self.import_release("--release-id", "v%d" % number)
        self.kvctl("release", "rollback", P, "--message", "too \x1b[31mhigh")
        text = self.import_release("--release-id", "v4", code=CONDITION)
        self.assertIn('rolled back as v3: "too \\x1b[31mhigh"; change them', text)
        self.prints("switched /app/current from v2 back to v1, at revision REV\n",
                    "release", "rollback", P)
        self.kvctl("release", "rollback", P, code=CONDITION)
        self.kvctl("release", "switch", P, "v3")
        self.assertIn("v3 has the same", self.import_release())

    def test_a_withdrawn_canary_does_not_reinstate_a_release(self):
        for number in (0, 1, 2):
            self.port(number)
            self.import_release("--release-id", "v%d" % number)
        self.kvctl("release", "rollback", P)
        self.kvctl("release", "switch", P, "v2", "--to", "web-1")
        self.import_release("--dry-run")
        self.kvctl("release", "switch", P, "none", "--to", "web-1")
        self.assertIn("rolled back as v2", self.import_release(code=CONDITION))
        self.assertIn("from v1 back to v0", self.kvctl("release", "rollback", P))

    def test_a_withdrawn_canary_does_not_condemn_a_former_release(self):
        for number in (0, 1, 2):
            self.port(number)
            self.import_release("--release-id", "v%d" % number)
        self.kvctl("release", "switch", P, "v0", "--to", "eu")
        self.port(1)
        for name in ("v1", "revert"):
            self.import_release("--release-id", name, "--to", "canary")
            self.assertIn(WITHDRAWN % "v2 (current), v0 (@eu)",
                          self.kvctl("release", "rollback", P))
        self.import_release("--to", "canary", "--dry-run")
        os.chmod(self.path("conf/server.conf"), 0o755)
        self.import_release("--release-id", "modes", "--to", "canary")
        self.kvctl("release", "rollback", P)
        self.assertIn("rolled back as modes", self.import_release("--to", "eu", code=CONDITION))
        self.assertIn(WITHDRAWN % "v2 (current)", self.kvctl("release", "rollback", P))
        self.prints("switched /app/current from v2 back to v1, at revision REV\n",
                    "release", "rollback", P)

    def test_an_abbreviated_id_reactivates_nothing(self):
        for number in (1, 2):
            self.port(number)
            self.import_release("--release-id", "%s%d" % ("ag"[number - 1], number))
        self.kvctl("release", "rollback", P, "--message", "too high")
        text = self.kvctl("release", "switch", P, "g", code=CONDITION)
        self.assertIn('g matches g2, which was rolled back: too high; to activate it again, give '
                      "its full ID: kvctl release switch /app g2\n", text)
        self.assertIn("g2  TIME  BY  1 file  rolled back", self.kvctl("release", "list", P))
        self.kvctl("release", "switch", P, "g2")
        self.kvctl("release", "switch", P, "a")

    def delete_and_undo(self):
        self.kvctl("del", "--prefix", P + "/")
        revision = json.loads(self.out("get", P, "-w", "json"))["header"]["revision"]
        self.kvctl("undo", str(revision))

    def test_an_undo_restores_the_rollback_record(self):
        for number in (1, 2, 3):
            self.port(number)
            self.import_release("--release-id", "r%d" % number)
        self.kvctl("release", "rollback", P, "--message", "r3 is bad")
        before = self.kvctl("release", "list", P), self.kvctl("release", "log", P)
        self.assertIn("r3  TIME  BY  1 file  rolled back\nr2", before[0])
        self.delete_and_undo()
        self.assertEqual((self.kvctl("release", "list", P), self.kvctl("release", "log", P)),
                         before)
        self.assertIn("rolled back as r3: r3 is bad",
                      self.import_release("--dry-run", code=CONDITION))
        self.prints("switched /app/current from r2 back to r1, at revision REV\n",
                    "release", "rollback", P)

    def test_an_undo_restores_a_canary_release(self):
        for number, who in ((1, ()), (2, ()), (3, ("--to", "eu"))):
            self.port(number)
            self.import_release("--release-id", "r%d" % number, *who)
        self.delete_and_undo()
        self.prints("switched /app/current@eu from r3 back to none, at revision REV\n" +
                    WITHDRAWN % "r2 (current)",
                    "release", "rollback", P)

    def test_some_hosts_first(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        self.port(2)
        self.assertIn("switched /app/current@10% to it", self.import_release("--release-id", "v2",
                                                                             "--to", "10%"))
        self.assertIn("v2 already contains these files: switched /app/current@50%",
                      self.import_release("--to", "50%"))
        self.assertIn("v2  TIME  BY  1 file  @50%\n", self.kvctl("release", "list", P))
        self.port(3)
        self.assertIn("v2 is being tested on @50%", self.import_release(code=CONDITION))
        self.port(2)
        self.assertIn("switched /app/current to it", self.import_release())
        self.assertEqual(self.out("get", "--prefix", P + "/current@", "--count-only"), b"0\n")
        self.port(3)
        self.import_release("--release-id", "v3", "--to", "web-1")
        self.prints("switched /app/current@web-1 from v3 back to none, at revision REV\n" +
                    WITHDRAWN % "v2 (current)",
                    "release", "rollback", P)
        self.assertEqual(self.current(), "/releases/v2/")

    def test_onto_rejects_a_release_that_is_no_longer_current(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        self.port(2)
        self.import_release("--release-id", "v2", "--onto", "v1")
        self.port(3)
        self.assertIn("the current release is v2, not v1",
                      self.import_release("--onto", "v1", code=CONDITION))
        self.assertEqual(self.current(), "/releases/v2/")

    def test_an_old_copy_does_not_undo_the_work_of_others(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        self.write(".conf.release", b"v1\n%s\n" % P.encode())
        self.port(2)
        self.import_release("--release-id", "v2")
        self.port(3)
        self.import_release("--release-id", "v3")
        self.write(".conf.release", b"v2\n%s\n" % P.encode())
        self.port(4)
        self.assertIn("the current release is v3, but the directory is a copy of v2",
                      self.import_release(code=CONDITION))
        self.import_release("--release-id", "v4", "--onto", "current")
        with open(self.path(".conf.release"), "rb") as file:
            self.assertEqual(file.read(), b"v4\n%s\n" % P.encode())
        self.kvctl("import", "conf", "--prefix", P + "2", "--release")

    def test_stored_for_a_review(self):
        self.port(1)
        self.import_release("--release-id", "v1")
        self.port(2)
        self.assertIn("stored 1 file", self.import_release("--to", "none"))
        self.assertIn("nothing was stored", self.import_release("--to", "none", "--keep", "1"))
        self.assertEqual(self.current(), "/releases/v1/")
        listed = json.loads(self.out("release", "list", P, "-w", "json"))["releases"]
        self.assertEqual(len(listed), 2)
        self.out("release", "switch", P, listed[0]["sha256"][:12])
        self.assertEqual(self.current(), "/releases/%s/" % listed[0]["id"])

    def test_concurrent_identical_imports_activate_the_files(self):
        """Two pipelines for one commit: the loser must not delete the winner's files."""
        for i in range(300):
            self.write("conf/%d" % i, b"%d" % i)
        command = [kvctl.KVCTL, "import", self.path("conf"), "--prefix", P, "--release-id", "v1"]
        all_of_them = [subprocess.Popen(command, env=kvctl.clean_environment(),
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                       for _ in range(4)]
        self.assertIn(OK, [one.wait(kvctl.TIMEOUT) for one in all_of_them])
        self.assertIn("v1  TIME  BY  300 files  current\n", self.kvctl("release", "list", P))

    def test_an_interrupted_import_is_completed(self):
        for i in range(200):
            self.write("conf/%d" % i, b"%d" % i)
        self.import_release("--release-id", "v1")
        self.out("del", "--prefix", P + "/releases/v1/1")
        self.assertIn("89 of 200 files", self.kvctl("release", "list", P))
        self.out("del", P + "/current")
        self.import_release("--release-id", "v1")
        self.assertIn("200 files  current", self.kvctl("release", "list", P))

    def test_files_that_are_not_configuration_are_skipped(self):
        self.write("conf/.git/HEAD", b"x")
        self.write("conf/..2026/server.conf", b"port=1\n")
        os.symlink("..2026", self.path("conf/..data"))
        os.symlink("..data/server.conf", self.path("conf/server.conf"))
        self.write("git/.git/HEAD", b"x")
        self.write("git/sub/.git", b"x")
        self.write("git/a", b"x")
        for name in ("v0", "v1"):  # also without .git, as Kubernetes mounts it
            self.import_release("--release-id", name)
            keys = self.out("get", "--prefix", P + "/releases/%s/" % name, "--keys-only").split()
            self.assertEqual(keys, [("%s/releases/%s/server.conf" % (P, name)).encode()])
            shutil.rmtree(self.path("conf/.git"), ignore_errors=True)
            self.write("conf/..2026/server.conf", b"port=2\n")
        text = self.kvctl("import", "git", "--prefix", P, "--release-id", "v2")
        self.assertEqual(text.count("skipped .git"), 1)
        self.assertEqual(self.out("get", "--prefix", P + "/releases/v2/", "--count-only"), b"1\n")

    def test_secrets_are_not_shown(self):
        self.write("conf/password", b"old\n")
        os.chmod(self.path("conf/password"), 0o600)
        self.import_release("--release-id", "v1")
        self.write("conf/password", b"new\n")
        text = self.import_release("--dry-run")
        self.assertIn("Private files v1/password and conf/password differ\n", text)
        text = self.kvctl("release", "diff", P, "current", "./conf", "--private", code=CONDITION)
        self.assertIn("-old\n+new\n", text)
        note = json.loads(self.out("get", P + "/releases/v1.json", "-w", "raw"))
        self.assertEqual(note["private"], ["password"])


class Limits(Case):
    """On a server with non-default limits."""

    def setUp(self):
        super().setUp()
        self.enterContext(kvctl.using(
            self.start_server({"--max-request-bytes": "3000000", "--max-txn-ops": "40"})))

    def test_imports_follow_the_limits_of_the_cluster(self):
        for i in range(100):
            self.write("conf/%d" % i, b"%d" % i)
        self.write("conf/large", b"x" * 2500000)
        self.assertIn("stored 101 files", self.import_release("--release-id", "v1"))
        self.out("export", self.path("out"), "--prefix", P)
        self.assertEqual(kvctl.compare_folders(self.path("conf"), self.path("out")), [])
        self.write("conf/larger", b"x" * 3500000)
        text = self.import_release("--release-id", "v2", code=INPUT)
        self.assertIn("conf/larger has 3500000 bytes, which exceeds the cluster's request", text)
        self.assertEqual(self.out("get", "--prefix", P + "/releases/v2", "--count-only"), b"0\n")


@needs_managed
class Permissions(Case):
    """A user who may store files cannot activate them."""

    def test_one_stores_another_switches(self):
        server = self.enterContext(kvctl.using(self.start_server()))
        self.port(1)
        self.import_release("--release-id", "v1")
        eve = server.user_with("eve", "read %s/ --prefix" % P,
                               "readwrite %s/releases/ --prefix" % P)
        self.port(2)
        self.fails(ERROR, "v2 is stored, but this user may not switch to it; a user with "
                   "permission can run: kvctl release switch %s v2" % P,
                   "import", self.path("conf"), "--prefix", P, "--release-id", "v2",
                   env=eve.environment)
        self.kvctl("release", "switch", P, "v2")
        self.assertIn("v2  TIME  eve  1 file  current", self.kvctl("release", "list", P))
        self.assertIn("TIME  BY  v1 -> v2", self.kvctl("release", "log", P))


if __name__ == "__main__":
    kvctl.main()
