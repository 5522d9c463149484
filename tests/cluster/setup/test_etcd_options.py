#!/usr/bin/env tests/tools/python
"""kvd starts with etcd's options, variables and files. Each option in etcd_options.txt has its
effect, or kvd explains why it is ignored or what to use instead."""

import os
import re
import subprocess
import tempfile
import unittest

from tests.harness import report
from tests.harness.cluster import ROOT, SERVER, Cluster, eventually, is_kvd, reference_etcd

STAGE = 2
NEEDS = ["servers"]

HERE = os.path.dirname(os.path.abspath(__file__))
SAMPLE = os.path.join(HERE, "etcd.conf.yml")
# Options that restrict access or configure TLS, except those for connections that kvd never makes.
SECURITY = re.compile(r"(?!discovery-|client-cert-file|client-key-file|self-signed)"
                      r".*(tls|cert|key-file|ca-file|crl|cipher|auth|bcrypt|cors|whitelist|-san-)")
# The keys of etcd 3.7's configuration file that are not named after a flag.
TLS_KEYS = ("cert-file", "key-file", "client-cert-file", "client-key-file", "client-cert-auth",
            "trusted-ca-file", "auto-tls", "allowed-hostname", "skip-client-san-verification")
SECTIONS = {"client-transport-security": TLS_KEYS,
            "peer-transport-security": TLS_KEYS + ("allowed-cn",),
            "socket-options": ("reuse-port", "reuse-address")}
# As k3s and RKE2 write it.
RKE2 = """election-timeout: 5000
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: 500
log-outputs:
- stderr
logger: zap
snapshot-count: 10000
socket-options:
  reuse-address: true
  reuse-port: true
"""


def options():
    """Name, the last etcd version that has it, etcd's default, and other common values."""
    with open(os.path.join(HERE, "etcd_options.txt"), encoding="ascii") as table:
        for line in table:
            if line.strip() and not line.startswith("#"):
                name, versions, default, other = line.split()
                yield name, versions[-3:], "" if default == "-" else default, other


def check(*arguments, **variables):
    """kvd's error for a configuration; "" if it would start."""
    done = subprocess.run([SERVER, "--check-config", *arguments], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=20, check=False,
                          env=variables)
    return done.stdout if done.returncode else ""


def check_file(text):
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        file.write(text)
        file.flush()
        return check("--config-file", file.name)


def help_of(program):
    return subprocess.run([program, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=60, check=False, env={}).stdout


def flags_in(text):
    return set(re.findall(r"^\s+--([a-z0-9-]+)", text, re.MULTILINE))


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class EtcdOptions(unittest.TestCase):
    def test_the_table_has_every_option_of_the_real_etcd(self):
        text = help_of(reference_etcd())
        flags = flags_in(text) - {"config-file", "help", "version"}
        self.assertGreater(len(flags), 70)
        self.assertEqual(flags - {name for name, _, _, _ in options()}, set())
        gates = re.findall(r"^\s+(\w+)=true\|false .*default=(\w+)", text, re.MULTILINE)
        self.assertEqual(check("--feature-gates=" + ",".join(map("=".join, gates))), "")

    def test_a_security_option_is_applied_or_rejected(self):
        applied = flags_in(help_of(SERVER))
        security = [(name, other) for name, _, _, other in options() if SECURITY.match(name)]
        self.assertGreater(len(security), 25)
        for name, other in security:
            if name not in applied:
                self.assertIn("does not support", check("--%s=%s" % (name, other)), name)

    def test_every_key_of_the_sections_of_a_file_is_known(self):
        self.assertEqual(check_file("".join(
            section + ":\n" + "".join("  %s:\n" % key for key in keys)
            for section, keys in SECTIONS.items())), "")

    def test_the_file_of_rke2(self):
        self.assertEqual(check_file(RKE2), "")

    def test_help_is_also_a_command(self):
        def run(*words):
            done = subprocess.run([SERVER, *words], capture_output=True, text=True, timeout=20,
                                  check=False, env={})
            return done.returncode, done.stdout

        self.assertEqual(run("help"), (0, run("--help")[1]))
        self.assertEqual(run("help", "verify"), (0, run("verify", "--help")[1]))
        self.assertEqual(run("help", "--name"), (2, ""))

    def test_the_proxy_commands_are_rejected_by_name(self):
        for command in ("grpc-proxy", "gateway"):
            done = subprocess.run([SERVER, command, "start"], capture_output=True, text=True,
                                  timeout=20, check=False, env={})
            self.assertEqual(done.returncode, 2)
            self.assertIn(command + ": kvd does not support", done.stderr)

    def test_a_start_that_spells_out_every_default(self):
        self.assertEqual(check(*("--%s=%s" % (name, default)
                                 for name, _, default, _ in options())), "")
        self.assertEqual(check(**{
            "ETCD_" + name.upper().replace("-", "_"): default
            for name, _, default, _ in options()}), "")

    def test_each_option_in_a_file(self):
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            file.writelines("%s: '%s'\n" % (name, default)
                            for name, last, default, _ in options() if last == "3.8")
            file.flush()
            self.assertEqual(check("--config-file", file.name), "")

    def test_other_values_are_accepted_or_rejected_with_advice(self):
        with open(os.path.join(ROOT, "docs", "server-options.md"), encoding="utf-8") as file:
            page = file.read().split("\n### Unsupported etcd options\n")[1]
        for name, _, _, other in options():
            said = check("--%s=%s" % (name, other))
            self.assertNotIn("no such option", said)
            self.assertNotIn("secret", said)
            if "does not support" in said:
                self.assertIn("; ", said, "what to do instead")
                self.assertTrue("--" + name in page or
                                name.replace("experimental-", "--") in page, name)

    def test_sections_of_a_file(self):
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            file.write("socket-options:\n  reuse-address: true\ndiscovery-config:\n  token: x\n")
            file.flush()
            said = check("--config-file", file.name)
        self.assertEqual(said.count("\n"), 1, said)
        self.assertIn("discovery-config", said)
        self.assertIn("--initial-cluster", said)

    def test_the_sample_file_of_etcd(self):
        self.assertEqual(check("--config-file", SAMPLE), "")
        with Cluster("etcd-options", size=1, options={"--config-file": SAMPLE}) as cluster:
            cluster.start_and_wait()
            cluster.members[0].client.put(b"key", b"value")
            eventually("it logs why options have no effect, and that it serves", lambda: all(
                text in cluster.members[0].log_text() for text in ("why", '"status":"SERVING"')))


if __name__ == "__main__":
    report.main()
