#!/usr/bin/env tests/tools/python
"""kvctl env passes exact values, becomes its command, and refuses what it cannot pass."""

import base64
import json
import os
import pathlib
import random
import subprocess

from tests.harness import cli as kvctl
from tests.harness.cli import ARGUMENTS, BASE, CONDITION, ERROR, INPUT, KVCTL
from tests.harness.cli_keys import Case
from tests.harness.cli_servers import needs_managed
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]


def variables(output):
    """The test's variables in the output of env -0."""
    return sorted(tuple(item.split(b"=", 1)) for item in output.split(b"\0") if item[:2] == b"V_")


class Env(Case):
    def test_random_values_arrive_unchanged_in_every_form(self):
        rng = random.Random(1)
        pairs = {b"V_%d" % i: bytes(rng.choices(b"'\"\\$`= \n\r\x1b\xffa", k=rng.randrange(9)))
                 for i in range(5000)}
        self.store(pairs)
        self.assertEqual(dict(variables(self.out("env", BASE, "--", "env", "-0"))), pairs)
        script = self.out("env", BASE + "/") + b"env -0\n"
        self.assertEqual(dict(variables(subprocess.check_output(["sh"], input=script))), pairs)
        found = json.loads(self.out("env", BASE, "-w", "json"))
        self.assertEqual({one["name"].encode(): one.get("value", "").encode()
                          or base64.b64decode(one.get("value_base64", ""))
                          for one in found["variables"]}, pairs)
        self.assertEqual(found["header"]["revision"], self.revision())

    def test_keys_override_variables_but_not_the_search_for_the_command(self):
        self.store({b"e/V_AB": b"key", b"e/PATH": b"/nowhere", b"else/V_NO": b"1"})
        output = self.out("env", BASE + "/e", "--", "env", "-0", env={"V_A": "own", "V_AB": "own"})
        self.assertEqual(variables(output), [(b"V_A", b"own"), (b"V_AB", b"key")])
        self.assertIn(b"PATH=/nowhere", output.split(b"\0"))

    def test_kvctl_becomes_the_command_and_leaves_it_nothing(self):
        self.store({b"A": b"1"})
        done = kvctl.run(["env", BASE, "--", "sh", "-c", "echo $PPID; exit 42"])
        self.assertEqual((done.returncode, int(done.stdout), done.stderr), (42, os.getpid(), b""))
        for probe in (["ls", "/proc/self/fd"], ["grep", "SigBlk", "/proc/self/status"]):
            self.assertEqual(self.out("env", BASE, "--", *probe), subprocess.check_output(probe))
        self.fails(127, "missing", "env", BASE, "--", self.path("missing"))
        self.fails(126, "cannot run", "env", BASE, "--", self.folder)

    def test_a_refusal_names_the_key_and_neither_prints_nor_runs_anything(self):
        names = (b"", b"db/port", b"a.b", b"1a", b"a=b", b"a;b", b"KVD_A", b"KVCTL_A", b"ETCDCTL_A")
        cases = dict.fromkeys(names, b"secret") | {b"ZERO": b"secret\0", b"BIG": b"secret" * 20000}
        for number, (name, value) in enumerate(cases.items()):
            self.store({b"%d/A" % number: b"1", b"%d/%s" % (number, name): value})
            for command in ((), ("--", "echo", "ran")):
                done = self.expect(INPUT, "env", f"{BASE}/{number}", *command)
                self.assertEqual(done.stdout, b"")
                self.assertIn(b'/%d/%s"' % (number, name), done.stderr)
                self.assertNotIn(b"secret", done.stderr)
        self.fails(CONDITION, "no variables", "env", BASE + "/none", "--", "true")
        self.fails(ARGUMENTS, "PREFIX is empty", "env", "", "--", "true")
        self.fails(ARGUMENTS, "usage", "env", BASE, "true")

    def test_lock_entries_are_skipped_but_not_other_leased_keys(self):
        self.out("put", BASE + "/A", "1", "--ttl", "60s")
        self.assertEqual(self.out("lock", BASE + "/lock", "--", KVCTL, "env", BASE),
                         b"export A='1'\n")

    def test_the_command_inherits_the_cluster(self):
        self.store({b"A": b"1"})
        script = 'test "$KVCTL_INHERITED_IDENTITY" && "$0" get "$1" -w raw'
        self.assertEqual(self.out(*kvctl.credentials(), "env", BASE, "--", "sh", "-c", script,
                                  KVCTL, BASE + "/A", endpoints=kvctl.ENDPOINTS), b"1")

    @needs_managed
    def test_a_restricted_user_who_runs_only_env_follows_a_ca_rotation(self):
        server = self.start_server()
        server.kvctl("put", "/app/A", "1")
        user = server.user_with("app", "read /app/ --prefix")
        self.assertEqual(user.kvctl("env", "/other", check=False).returncode, ERROR)
        server.kvctl("cert", "rotate-ca", "--wait", "30s")

        def trusts_both():
            user.kvctl("env", "/app", "--", "true")
            return pathlib.Path(user.credentials()["cacert"]).read_text().count("BEGIN CERT") == 2

        eventually("the user has the new CA", trusts_both, pause=0.2)


if __name__ == "__main__":
    kvctl.main(own_server=True)
