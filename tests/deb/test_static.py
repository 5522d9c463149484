#!/usr/bin/env tests/tools/python
"""The static archive in a root directory that has no library. A static BusyBox runs the jobs."""

import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tarfile
import tempfile
import unittest
import urllib.parse

from tests.harness import ROOT, names, report, static
from tests.harness.cluster import WORK
from tests.harness.managed import ManagedCluster, run

STAGE = 3
NEEDS = ["servers", "all"]  # it runs make, so the whole build must have ended

CPU = os.uname().machine
POLICIES = (
    "providers = p\n[p]\nlegacy = l\n[l]\nactivate = 1\n",
    "alg_section = a\n[a]\ndefault_properties = fips=yes\n",
    "alg_section = a\n[a]\nrh-allow-sha1-signatures = yes\n",
    "engines = e\n[e]\nafalg = a\n[a]\ninit = 1\n",
)


def must(*command):
    return subprocess.check_output(command, cwd=ROOT, text=True, timeout=3600)


@unittest.skipUnless(names.is_isolated(), "needs root, for chroot and namespaces")
class Static(unittest.TestCase):
    def setUp(self):
        """The programs in self.chrooted enter the root, which shares only the test's files."""
        self.chrooted = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(self.root.rmdir)
        must("mount", "-t", "tmpfs", "none", self.root)
        self.addCleanup(must, "umount", "--lazy", self.root)
        static.unpack(CPU, self.root)
        for directory in ("proc", "dev", "tmp", WORK[1:]):
            (self.root / directory).mkdir(parents=True, exist_ok=True)
        must("mount", "-t", "proc", "none", self.root / "proc")
        must("mount", "--bind", WORK, self.root / WORK[1:])
        must("cp", "-a", "/dev/null", "/dev/urandom", self.root / "dev")
        for name in ("sh", "cat", "sleep", "true"):
            shutil.copy(ROOT + "/build/busybox", self.root / "bin" / name)
        for name in ("kvd", "kvctl"):
            command = [shutil.which("chroot"), str(self.root), "/bin/" + name]
            (self.chrooted / name).write_text(
                '#!/bin/sh\nPATH=/bin TMPDIR=/tmp exec %s "$@"\n' % shlex.join(command))
            (self.chrooted / name).chmod(0o755)

    def start(self, host="127.0.0.1"):
        cluster = self.enterContext(ManagedCluster("static", 1, server=str(self.chrooted / "kvd")))
        self.member = cluster.members[0]
        self.member.host = host
        cluster.start_and_wait()

    def kvctl(self, *arguments, **variables):
        return run([str(self.chrooted / "kvctl"), *arguments],
                   dict(self.member.environment, **variables)).stdout

    def test_the_four_uses_and_a_restore(self):
        static.run_test(self.chrooted, static.FOUR_USES)

    def test_the_systems_cas(self):
        static.run_test(self.root / "bin", "tests/cluster/security/test_system_cas.py")

    def test_names_and_users_whatever_modules_the_host_has(self):
        dns = self.enterContext(names.Names())
        dns.hosts["m1.kvd.test"] = "127.0.0.1"
        shutil.copy("/etc/resolv.conf", self.root / "etc")
        (self.root / "etc/nsswitch.conf").write_text("passwd: compat sss\nhosts: mdns4 resolve\n")
        (self.root / "etc/passwd").write_text("alice:x:0:0::/:/bin/sh\n")
        self.start("m1.kvd.test")
        dns.services["_etcd-client-ssl._tcp.kvd.test"] = [("m1.kvd.test", self.member.client_port)]
        files = self.member.credentials()

        self.kvctl("put", "key", "value", "--discovery-srv", "kvd.test",
                   *("--%s=%s" % (name, files[name]) for name in ("cacert", "cert", "key")))
        dns.hosts.clear()
        (self.root / "etc/hosts").write_text("127.0.0.1 m1.kvd.test\n")

        self.assertEqual(self.kvctl("get", "key"), "key\nvalue\n")
        self.assertIn("by alice ", self.kvctl("lock", "/a", "--", "kvctl", "lock", "show", "/a"))

    def test_encodings_time_zones_and_locales(self):
        self.start()
        for encoding in ("utf-16", "utf-32", "latin-1"):
            (self.root / "a.properties").write_text("größe=é\n", encoding)
            self.kvctl("load", "/a.properties", "--prefix", "/" + encoding)
            self.assertEqual(self.kvctl("get", "/%s/größe" % encoding, "-w", "raw"), "é")
        must("cp", "-RL", "--parents", "/usr/share/zoneinfo/Asia/Tokyo", "/usr/lib/locale/C.utf8",
             self.root)
        log = ("log", "/", "--prefix", "-w", "table")
        tokyo = {"TZ": "Asia/Tokyo", "LC_ALL": "C.UTF-8"}
        packaged = run([ROOT + "/build/kvctl", *log], dict(self.member.environment, **tokyo)).stdout
        self.assertEqual(self.kvctl(*log, **tokyo), packaged)
        self.assertNotEqual(self.kvctl(*log, **dict(tokyo, TZ="UTC")), packaged)

    def test_the_hosts_openssl_configuration_is_ignored(self):
        """Outside the empty root, so that the host's modules exist."""
        policy = self.root / "openssl.cnf"
        for number, text in enumerate(POLICIES):
            policy.write_text("config_diagnostics = 1\nopenssl_conf = main\n[main]\n" + text)
            result = run(["%s/bin/kvd" % self.root, "init", "--address", "127.0.0.1",
                          "--dir", "%s/m%d" % (self.root, number)], {"OPENSSL_CONF": str(policy)})
            self.assertIn("kvd join", result.stdout)

    def test_the_installation_without_systemd(self):
        refused = run(["chroot", "--userspec=1:1", str(self.root), "/install"], os.environ, False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("needs root", refused.stderr)
        self.assertIn("the timer are not set up", must("chroot", self.root, "/install"))
        self.assertIn("etcd Version", must("chroot", "--userspec=1:1", self.root,
                                           "/usr/local/lib/kvd/bin/etcd", "--version"))

    def test_the_programs_are_hardened(self):
        for name in ("kvd", "kvctl"):
            headers = must("readelf", "-lW", self.root / "bin" / name)
            self.assertRegex(headers, r"type is DYN[\s\S]*GNU_STACK .* RW [\s\S]*GNU_RELRO")

    def test_the_sbom_lists_the_libraries_of_the_notice(self):
        doc = self.root / "share/doc/kvd"
        listed = {urllib.parse.unquote(item["purl"]).split("upstream=")[1].replace("@", "=")
                  for item in json.loads((doc / "sbom.cdx.json").read_text())["components"]}
        noticed = set(re.findall(r"(?m)^\S+ (\S+=\S+)$", (doc / "NOTICE").read_text()))
        self.assertEqual({name for name in listed if not name.startswith("gcc-")}, noticed)

    def test_the_notices_and_sources_match(self):
        doc = self.root / "share/doc/kvd"
        sources = dict(re.findall(r"(?m)^(\S+) (\S+=\S+)$", (doc / "NOTICE").read_text()))
        self.assertLess({"libjs-codemirror", "libraft-dev", "libssl-dev"}, set(sources))
        for name in (*sources, "common-licenses/LGPL-2.1"):
            self.assertIn("copyright", (doc / "libraries" / name).read_text("utf-8").lower())
        with tarfile.open(static.archive(CPU, "-sources.tar")) as archive:
            files = list(map(os.path.basename, archive.getnames()))
        for name in ("libc6-dev", "libcrypt-dev", "libsmartcols-dev"):
            self.assertIn(re.sub(r"=(\d+:)?", "_", sources[name]) + ".dsc", files)


def build():
    must("make", "-s", "static")
    if not os.path.exists(ROOT + "/build/busybox"):
        with tempfile.TemporaryDirectory() as directory:
            must("sh", "-ec", 'cd "$0"; apt-get -qq download busybox-static; dpkg -x *.deb .',
                 directory)
            shutil.copy(next(pathlib.Path(directory).glob("**/bin/busybox")), ROOT + "/build")


if __name__ == "__main__":
    if not names.is_isolated() and names.may_run_isolated():
        build()  # while there is a network
    names.run_isolated()
    report.main()
