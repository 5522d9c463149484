#!/usr/bin/env tests/tools/python
"""Input as people and service managers supply it: endpoint lists, durations, locales, signals
and an environment without HOME. Unit tests cover the grammars themselves."""

import json
import os
import pathlib
import re
import shlex
import subprocess
import unittest

from tests.harness import report
from tests.harness.cluster import SERVER, Cluster, eventually
from tests.harness.managed import ManagedCluster, Result, run
from tests.harness.secure import KVCTL

STAGE = 2
NEEDS = ["servers"]

NAMESPACES = ["unshare", "--map-root-user", "--net", "--mount"]


class Input(unittest.TestCase):
    cluster: ManagedCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = ManagedCluster("input", 1, {"--auth-token-ttl": "1d"}, lifetime="3650d")
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.members[0].timeout = "60s"
        cls.cluster.start_and_wait()

    def setUp(self) -> None:
        self.member = self.cluster.members[0]
        self.dir = pathlib.Path(self.cluster.new_user().dir)

    def test_a_list_with_spaces_is_used_and_stored_completely(self) -> None:
        context = json.loads(pathlib.Path(self.member.contexts_file).read_text())["current"]
        listed = "HTTPS://%s\r\n unix://%s/none" % (self.member.endpoint, self.dir)
        result = self.member.kvctl("--context", context, "--endpoints", listed, "endpoint",
                                   "health", check=False)
        self.assertIn("1 of 2 endpoints", result.stderr)
        user = self.cluster.new_user()
        user.kvctl("context", "set", "a", "--endpoints", listed)
        self.assertIn("%s,unix://%s/none\n" % (self.member.client_url, self.dir),
                      user.kvctl("context", "show", "a").stdout)

    def test_durations_may_be_days(self) -> None:
        self.member.kvctl("lock", "daily", "--once-per", "1d", "--", "true")
        self.member.kvctl("invite", "--ttl", "7d")
        self.assertIn("TTL(1209600s)", self.member.kvctl("lease", "grant", "2w").stdout)
        run(["openssl", "x509", "-in", self.member.credentials()["cert"], "-noout", "-checkend",
             str(3649 * 86400)], self.member.environment)

    def test_a_certificate_lifetime_without_a_unit_gets_a_warning(self) -> None:
        with ManagedCluster("lifetime", 1) as cluster:
            for lifetime, warning in (("365", True), ("365s", False), ("90d", False)):
                result = cluster.members[0].set_up("init", "--dry-run", "--cert-lifetime", lifetime)
                self.assertEqual("has no unit" in result.stderr, warning, result.stderr)

    def test_a_table_follows_the_name_of_a_locale_that_is_not_installed(self) -> None:
        self.member.kvctl("put", "color", "grün")
        for variables, utf8 in (({"LC_ALL": "xx_XX.UTF-8"}, True), ({"LANG": "xx_XX.utf8"}, True),
                                ({"LC_CTYPE": "UTF-8", "LANG": "C"}, True),
                                ({"LC_ALL": "xx_XX.ISO-8859-1", "LANG": "C.UTF-8"}, False)):
            environment = dict(self.member.environment, LC_ALL="", LC_CTYPE="", LANG="")
            table = run([KVCTL, "get", "color", "-w", "table"], {**environment, **variables}).stdout
            self.assertEqual("grün" in table, utf8, (variables, table))

    def test_only_the_server_under_reload_inherits_an_ignored_sigpipe(self) -> None:
        self.member.kvctl("put", "/conf/a", "1")
        out = self.dir / "ignored"
        for words, ignored in ((["lock", "job"], False), (["reload", "--prefix", "/conf"], True),
                               (["reload", "--prefix", "/conf", "--each"], False)):
            script = "grep SigIgn /proc/self/status >{0}.new; mv {0}.new {0}".format(out)
            with subprocess.Popen(["env", "--ignore-signal=PIPE", KVCTL, *words, "--", "sh", "-c",
                                   script], env=self.member.environment,
                                  stderr=subprocess.DEVNULL) as process:
                try:
                    eventually("the command has run", out.exists, 60)
                finally:
                    process.terminate()
            self.assertEqual(bool(int(out.read_text().split()[1], 16) & 1 << 12), ignored, words)
            out.unlink()

    def without_home(self, *words: str, isolated: bool = False) -> Result:
        """The account's home is self.dir. If isolated, nothing listens at the default address."""
        passwd = self.dir / "passwd"
        passwd.write_text("root:x:0:0::%s:/bin/sh\n" % self.dir)
        return run([*(word for word in NAMESPACES if isolated or word != "--net"), "sh", "-c",
                    'mount --bind "$0" /etc/passwd && exec "$@"', str(passwd), KVCTL, *words],
                   {"PATH": os.environ["PATH"], "KVCTL_DIAL_TIMEOUT": "60s"}, check=False)

    def test_without_home_only_a_named_context_applies(self) -> None:
        if subprocess.run([*NAMESPACES, "true"], check=False).returncode != 0:
            self.skipTest("needs user namespaces")

        def expect_default(reason: str) -> None:
            for words, code in ((["get", "a"], 2), (["endpoint", "health"], 1), (["doctor"], 2)):
                result = self.without_home(*words, isolated=True)
                self.assertEqual(result.returncode, code, result.stderr)
                self.assertRegex(result.stderr, "Error: .*" + reason)
                self.assertIn("127.0.0.1:2379", result.stdout + result.stderr)

        expect_default("no context or endpoint is configured")
        result = self.without_home("login", "--name", "prod", self.cluster.invite("--user", "root"))
        self.assertIn("pass --context prod", result.stderr)
        self.assertTrue((self.dir / ".config/kvctl/contexts.json").exists())
        result = self.without_home("--context", "prod", "--command-timeout", "60s", "lock", "a",
                                   "--", KVCTL, "put", "a", "1")
        self.assertEqual(result.stdout, "OK\n", result.stderr)
        expect_default("HOME is not set; pass --context prod")
        result = self.without_home("--endpoints", "127.0.0.1:2379", "get", "a", isolated=True)
        self.assertNotIn("default address", result.stderr)


class MemberAdd(unittest.TestCase):
    def test_kvd_accepts_the_printed_settings(self) -> None:
        """The members are never started. Their URLs lead to this host."""
        with Cluster("member-add", 1, {"--insecure-peers": None, "--max-learners": "4"}) as cluster:
            cluster.start_and_wait()
            environment = {"KVCTL_ENDPOINTS": cluster.members[0].endpoint,
                           "KVCTL_COMMAND_TIMEOUT": "60s"}
            for n, (urls, listen) in enumerate((
                    ("http://127.0.0.1:5", "http://127.0.0.1:5"),
                    ("http://a.localhost:1", "http://0.0.0.0:1"),
                    ("http://127.0.0.2:2,http://b.localhost:2,http://c.localhost:2,http://[::1]:3",
                     "http://0.0.0.0:2,http://[::1]:3"),
                    ("http://localhost:4", "http://localhost:4"))):
                output = run([KVCTL, "member", "add", "new%d" % n, "--learner", "--peer-urls",
                              urls], environment).stdout
                command = re.findall(r"^  kvd (.*?)\n\n", output, re.MULTILINE | re.DOTALL)[0]
                words = shlex.split(command.replace("\\\n", ""))
                self.assertEqual(words[words.index("--listen-peer-urls") + 1], listen)
                self.assertEqual("--insecure-peers" in words, n > 0)
                config = pathlib.Path(cluster.folder, "printed.yaml")
                config.write_text(output[output.index("name: '"):])
                for settings in (words, ["--config-file", str(config)]):
                    run([SERVER, "--check-config", *settings, "--data-dir",
                         cluster.folder + "/new"], {})


if __name__ == "__main__":
    report.main()
