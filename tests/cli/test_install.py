#!/usr/bin/env tests/tools/python
"""What make install installs besides programs and libraries: manual pages, configuration and the
systemd unit. make uninstall removes them.

The last line is "N passed, N failed".
"""

import os
import re
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, report

STAGE = 2
NEEDS = ["servers", "all"]  # it runs make, so the whole build must have ended

EXPOSURE = 2.0  # the highest acceptable score of systemd-analyze security


def run(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=120, check=False, **options)


def files(folder):
    return {os.path.relpath(os.path.join(at, name), folder)
            for at, _, names in os.walk(folder) for name in names}


class Installed(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = tempfile.mkdtemp(prefix="kvd-install-")
        cls.addClassCleanup(shutil.rmtree, cls.root)
        cls.make("install")

    @classmethod
    def make(cls, target):
        clean = {name: value for name, value in os.environ.items()
                 if name not in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL")}
        ended = run("make", "-s", "-C", ROOT, target, "DESTDIR=" + cls.root, "PREFIX=/usr",
                    env=clean)
        assert ended.returncode == 0, ended.stdout

    def path(self, *parts):
        return os.path.join(self.root, *parts)

    def manual(self, name):
        """The page as man renders it, and man's warnings."""
        section = name[-1]
        shown = run("man", "--warnings", "-l", self.path("usr/share/man/man" + section, name),
                    env={"LC_ALL": "C.UTF-8", "MANWIDTH": "80", "PATH": os.environ["PATH"]})
        self.assertEqual(shown.returncode, 0, shown.stdout)
        return shown.stdout

    def test_etcd_names_are_relative_links_outside_the_path(self):
        self.assertEqual(files(self.path("usr/bin")), {"kvd", "kvctl"})
        for name in ("etcd", "etcdctl", "etcdutl"):
            link = self.path("usr/lib/kvd/bin", name)
            self.assertFalse(os.path.isabs(os.readlink(link)))
            self.assertRegex(run(link, "--version").stdout, r"\A%s [Vv]ersion: 3\." % name)

    def test_each_command_has_a_page(self):
        pages = files(self.path("usr/share/man/man1"))
        overview = run(self.path("usr/bin/kvctl"), "help", "all").stdout
        overview = overview.split("\nGlobal options")[0]
        names = re.findall(r"^  ([a-z-]+(?: [a-z-]+)?)  ", overview, re.MULTILINE)
        self.assertGreater(len(names), 70)
        self.assertEqual(pages, {"kvctl.1"} | {
            "kvctl-%s.1" % name.replace(" ", "-") for name in names})

    @unittest.skipUnless(shutil.which("man"), "man is not installed")
    def test_pages_match_the_help(self):
        page = self.manual("kvctl-lock.1")
        self.assertIn("kvctl-lock - hold a lock while a command runs", page)
        self.assertIn("kvctl lock [OPTIONS] NAME [-- COMMAND ARGS...]", page)
        self.assertRegex(page, r"\n +--grace TIME\n +delay from SIGTERM to SIGKILL")
        self.assertRegex(page, r"Global options are described in kvctl\(1\)")
        self.assertRegex(page, r"kvctl-lock-list\(1\), .*kvctl\(1\)")
        self.assertRegex(self.manual("kvd.8"), r"\n +--data-dir DIR\n +data directory, ")
        self.assertRegex(self.manual("kvd-init.8"), r"kvd init \[OPTIONS\](?s:.*)--cert-lifetime")
        self.assertRegex(self.manual("kvd-init.8"), r"EXAMPLES\s+kvd init (?s:.*)RECOVERY\s")
        self.assertIn("kvd-join - add this machine to a cluster", self.manual("kvd-join.8"))
        self.assertRegex(self.manual("kvd.yaml.5"), r"\n +data-dir DIR\n +data directory, ")
        self.assertRegex(self.manual("kvctl.1"), r"EXIT STATUS\n +0  success")

    def test_the_configuration_is_valid(self):
        """As installed, and with the suggested cluster settings enabled."""
        with open(self.path("etc/kvd/kvd.yaml"), encoding="utf-8") as file:
            text = file.read().replace("/var/log/kvd", self.root)
        text = text.replace("/var/lib/kvd", self.path("data"))
        proposed = re.sub(r"^#( *[a-z][a-z-]*:.*)$", r"\1", text, flags=re.MULTILINE)
        proposed = re.sub(r"\nlisten-(client|peer)-urls: http://127\S+", "", proposed)
        made = run(self.path("usr/bin/kvctl"), "cert", "init", self.path("certs"), "--hosts",
                   "10.0.0.1")
        self.assertEqual(made.returncode, 0, made.stdout)
        proposed = proposed.replace("/etc/kvd/member", self.path("certs/m1"))
        proposed = proposed.replace("/etc/kvd/ca", self.path("certs/ca"))
        proposed = proposed.replace("/var/backups/kvd", self.root)
        for name, content in (("as-it-is", text), ("proposed", proposed)):
            with open(self.path(name), "w", encoding="utf-8") as file:
                file.write(content)
            told = run(self.path("usr/bin/kvd"), "--check-config", "--config-file",
                       self.path(name))
            self.assertEqual(told.stdout, "the configuration is valid\n")
            self.assertIn("\nrejoin: true\n", content, "an empty member must not create a cluster")

    @unittest.skipUnless(shutil.which("systemd-analyze"), "systemd is not installed")
    def test_the_unit_is_valid_and_hardened(self):
        unit = self.path("usr/lib/systemd/system/kvd.service")
        with open(unit, encoding="utf-8") as file:
            text = file.read()
        self.assertIn("ExecStart=/usr/bin/kvd --config-file /etc/kvd/kvd.yaml\n", text)
        with open(unit, "w", encoding="utf-8") as file:
            file.write(text.replace("/usr/bin/kvd", self.path("usr/bin/kvd")))
        self.assertEqual(run("systemd-analyze", "verify", "--man=no", unit).stdout, "")
        told = run("systemd-analyze", "security", "--offline=true", "--no-pager", unit).stdout
        level = float(re.search(r"exposure level for \S+ ([0-9.]+)", told)[1])
        self.assertLessEqual(level, EXPOSURE, told)

    def test_z_uninstall_leaves_nothing_but_a_changed_configuration(self):
        configuration = self.path("etc/kvd/kvd.yaml")
        with open(configuration, "a", encoding="utf-8") as file:
            file.write("# mine\n")
        self.make("install")
        with open(configuration, encoding="utf-8") as file:
            self.assertIn("# mine", file.read())
        self.make("uninstall")
        self.assertEqual(files(self.path("usr")), set())
        self.assertEqual(files(self.path("etc")), {"kvd/kvd.yaml"})


if __name__ == "__main__":
    report.main()
