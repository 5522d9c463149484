#!/usr/bin/env tests/tools/python
"""kvctl's named contexts, with one plain cluster and one that has TLS and authentication.

Both are set up manually, because the subject is contexts that users write, with passwords."""

import concurrent.futures
import json
import os
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, cluster, report, secure

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.environ.get("KVCTL", os.path.join(ROOT, "build", "kvctl"))
OK, ERROR, INPUT, CONDITION, ARGUMENTS = 0, 1, 3, 4, 128


class Case(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.home = folder.name
        self.file = os.path.join(self.home, ".config", "kvctl", "contexts.json")

    def kvctl(self, *args, code=OK, cwd=None, **variables):
        """Returns stdout or, for another code than OK, stderr."""
        result = subprocess.run(
            [KVCTL, *args], env={"HOME": self.home, "KVCTL_COMMAND_TIMEOUT": "60s", **variables},
            cwd=cwd or self.home, text=True, stdin=subprocess.DEVNULL, capture_output=True,
            timeout=120, check=False, start_new_session=True)
        self.assertEqual(result.returncode, code, (args, result.stderr))
        return result.stdout if code == OK else result.stderr

    def set(self, name, *options, **more):
        return self.kvctl("context", "set", name, *options, **more)

    def text(self):
        with open(self.file, encoding="utf-8") as file:
            return file.read()

    def write(self, path, text):
        with open(os.path.join(self.home, path), "w", encoding="utf-8") as file:
            file.write(text)


class File(Case):
    """No command here connects to a server."""

    def shown(self, *name):
        return json.loads(self.kvctl("context", "show", *name, "-w", "json"))

    def test_set_merges_only_the_command_line(self):
        self.set("a", "--endpoints", "127.0.0.1:1", "--user", "ada", "--password-file", "pw",
                 KVCTL_CACERT="ca", KVCTL_PASSWORD="secret")
        self.set("a", "--fixed-endpoints")
        expected = {"name": "a", "endpoints": "127.0.0.1:1", "fixed-endpoints": True}
        self.assertEqual(self.shown("a"), {**expected, "user": "ada",
                                           "password-file": os.path.realpath(self.home) + "/pw"})
        self.set("a", "--user", "")
        self.kvctl("context", "use", "a")
        self.assertEqual(self.shown(), expected)
        self.assertEqual(self.kvctl("context", "list").split(), ["*", "a", "127.0.0.1:1"])
        self.assertEqual(self.kvctl("completion", "words", "--", "--context", ""), "words\na\t\n")
        self.assertEqual(os.stat(self.file).st_mode & 0o777, 0o600)
        self.kvctl("context", "delete", "a")
        self.kvctl("context", "show", code=CONDITION)

    def test_invalid_settings_and_passwords_are_not_stored(self):
        self.set("a", "--endpoints", "127.0.0.1:1")
        before = self.text()
        for name, *options in (("a", "--user", "ada:secret"), ("a", "--password", "secret"),
                               ("a", "--endpoints", "ada:secret@127.0.0.1:1"), ("b",),
                               ("a", "--dial-timeout", "1s"), ("a", "--password-file", "pw"),
                               ("a b", "--endpoints", "127.0.0.1:1")):
            self.assertNotIn("secret", self.set(name, *options, code=ARGUMENTS))
        self.kvctl("context", "use", "b", code=CONDITION)
        self.assertEqual(self.text(), before)

    def test_a_damaged_file_is_reported_and_kept(self):
        self.set("a", "--endpoints", "127.0.0.1:1")
        for text, part in (("{\n,", "line 2"), ("[]", "expected"), (
                '{"contexts": {"a": {"endpoints": "127.0.0.1:1", "ca": "x"}}}', '"ca"')):
            self.write(self.file, text)
            self.assertIn(part, self.set("b", "--endpoints", "127.0.0.1:1", code=INPUT))
            self.assertIn(self.file, self.kvctl("context", "show", code=INPUT))
            self.kvctl("version")
            self.assertEqual(self.text(), text)

    def test_concurrent_changes_lose_nothing(self):
        names = ["c%02d" % i for i in range(16)]
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda name: self.set(name, "--endpoints", "127.0.0.1:1"), names))
        self.assertEqual(sorted(json.loads(self.text())["contexts"]), names)

    def test_variables_choose_the_file_and_a_link_is_followed(self):
        self.write("real", "")
        os.symlink("real", self.home + "/link")
        self.set("a", "--endpoints", "127.0.0.1:1", KVCTL_CONTEXTS_FILE="link")
        self.set("b", "--endpoints", "127.0.0.1:1", XDG_CONFIG_HOME=self.home + "/xdg")
        for name, path in (("a", "real"), ("b", "xdg/kvctl/contexts.json")):
            self.kvctl("context", "show", name, KVCTL_CONTEXTS_FILE=path)
        self.assertFalse(os.path.exists(self.file))


class Clusters(Case):
    def setUp(self):
        super().setUp()
        dev = self.enterContext(cluster.Cluster("contexts-dev", size=1))
        prod = self.enterContext(secure.SecureCluster("contexts-prod", size=1,
                                                      options={"--bcrypt-cost": "4"}))
        self.dev = dev.start_and_wait().members[0].client_url
        self.prod = prod.start_and_wait().members[0].client_url
        self.set("dev", "--endpoints", self.dev)
        self.set("prod", "--endpoints", self.prod, "--cacert", "ca.crt", "--cert", "root.crt",
                 "--key", "root.key", cwd=prod.pki)
        for name in ("dev", "prod"):
            self.kvctl("put", "/app/name", name, "--context", name)
        for command in ("user add root:secret", "role add root", "user grant-role root root",
                        "user add app:other", "role add app", "user grant-role app app",
                        "role grant-permission app --prefix read /app/", "auth enable"):
            self.kvctl(*command.split(), KVCTL_CONTEXT="prod")
        self.write("pw", "secret\n")
        self.set("prod", "--user", "root", "--password-file", "pw")

    def name(self, *options, **more):
        return self.kvctl("get", "/app/name", "-w", "raw", *options, **more)

    def test_files_that_an_editor_saved(self):
        self.kvctl("context", "use", "prod")
        self.write("pw", "secret\r\n\r\n  \n")
        self.assertEqual(self.name(), "prod")
        for text, hint in (("secret \n", "a space"), ("\u200bsecret", "invisible"), ("", "empty")):
            self.write("pw", text)
            self.assertRegex(self.name(code=ERROR), hint + ".*authentication failed")
        self.write("pw", "secret")
        self.set("prod", "--user", "root\xa0", "--password-file", "pw")
        self.assertIn("user has the invisible character U+00A0", self.name(code=ERROR))

    def test_precedence(self):
        self.kvctl("context", "use", "prod")
        self.assertEqual(self.name(), "prod")
        self.assertEqual(self.name(KVCTL_CONTEXT="dev"), "dev")
        self.assertEqual(self.name("--context", "prod", KVCTL_CONTEXT="dev"), "prod")
        self.assertEqual(self.name("--context", "prod", ETCDCTL_ENDPOINTS=self.dev,
                                   KVCTL_USER="app", KVCTL_PASSWORD="other"), "prod")
        self.assertIn('did you mean "prod"', self.name("--context", "prd", code=ARGUMENTS))
        self.name("--context", "", code=ARGUMENTS)
        self.assertIn("/app/name", self.kvctl("completion", "words", "--", "get", "/app/"))

        # Another user or password displaces the stored password file.
        self.assertIn("authentication failed", self.name(code=ERROR, KVCTL_PASSWORD="wrong"))
        self.assertIn("denied", self.kvctl("put", "k", "v", "--user", "app:other", code=ERROR))
        self.assertEqual(self.kvctl("ls", "/app", KVCTL_USER="app:other"), "/app/name\n")
        self.assertEqual(self.kvctl("ls", "/app/name", KVCTL_USER="app:other"), "/app/name\n")
        self.assertIn("denied", self.kvctl("ls", "/etc", code=ERROR, KVCTL_USER="app:other"))

        # A named context supplies what is not overridden; the current one supplies nothing.
        self.set("prod", "--endpoints", self.dev)
        self.assertEqual(self.name("--context", "prod", "--endpoints", self.prod), "prod")
        self.assertEqual(self.name(KVCTL_CONTEXT="prod", KVCTL_ENDPOINTS=self.prod), "prod")
        os.remove(self.home + "/pw")
        self.assertEqual(self.name("--endpoints", self.dev), "dev")
        self.write(self.file, "damaged")
        self.assertEqual(self.name(KVCTL_ENDPOINTS=self.dev), "dev")

    def test_a_context_names_the_second_cluster(self):
        self.kvctl("context", "use", "dev")
        mirror = ("--from-context", "prod", "--prefix", "/app/")
        self.kvctl("mirror", *mirror, "--once", "--replace")
        self.assertEqual(self.name(), "prod")
        self.assertIn("equal", self.kvctl("mirror", "status", *mirror))
        self.assertIn("no context", self.kvctl("mirror", "--from-context", "x", code=ARGUMENTS))

        os.mkdir(self.home + "/conf")
        self.write("conf/a", "1")
        self.kvctl("import", "conf", "--prefix", "/c", "--release-id", "v1", "--context", "prod")
        self.set("prod", "--password-file", "")
        promote = ("release", "promote", "/c", "/c", "--from-context", "prod")
        self.assertIn("KVCTL_FROM_PASSWORD", self.kvctl(*promote, code=ARGUMENTS))
        self.kvctl(*promote, KVCTL_FROM_PASSWORD="secret")
        self.kvctl("release", "diff", "/c", *promote[-2:], KVCTL_FROM_PASSWORD="secret")
        self.assertIn("v1", self.kvctl("release", "list", "/c"))


if __name__ == "__main__":
    report.main()
