#!/usr/bin/python3
"""Whoever comes from etcd starts kvd with the options, variables and files that are there: each
option (etcd_options.txt) does what it did, or says why it does nothing, or what to do instead."""

import os
import subprocess
import tempfile
import unittest

import report
from cluster import ROOT, SERVER, Cluster, is_kvd

HERE = os.path.dirname(os.path.abspath(__file__))
SAMPLE = os.path.join(HERE, "etcd.conf.yml")


def options():
    """Name, the last version with it, etcd's default, and what else people set."""
    with open(os.path.join(HERE, "etcd_options.txt"), encoding="ascii") as table:
        for line in table:
            if line.strip() and not line.startswith("#"):
                name, versions, default, other = line.split()
                yield name, versions[-3:], "" if default == "-" else default, other


def check(*arguments, **variables):
    """What kvd says to a configuration; "" when it would start."""
    done = subprocess.run([SERVER, "--check-config", *arguments], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=20, check=False,
                          env=variables)
    return done.stdout if done.returncode else ""


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class EtcdOptions(unittest.TestCase):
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

    def test_other_values_are_taken_or_answered_with_what_to_do(self):
        with open(os.path.join(ROOT, "docs", "etcd-compatibility.md"), encoding="utf-8") as file:
            page = file.read()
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

    def test_a_file_with_all_that_is_in_the_sample_of_etcd(self):
        self.assertEqual(check("--config-file", SAMPLE), "")
        with Cluster("etcd-options", size=1, options={"--config-file": SAMPLE}) as cluster:
            cluster.start_and_wait()
            cluster.members[0].client.put(b"key", b"value")
            self.assertIn("why", cluster.members[0].log_text())


if __name__ == "__main__":
    report.main()
