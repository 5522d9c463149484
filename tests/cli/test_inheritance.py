#!/usr/bin/env tests/tools/python
"""Commands that kvctl runs use its cluster, unless they name another. prod has TLS and
authentication, dev has neither, and the key /name tells them apart.

Both are set up manually, because the subject is the precedence of endpoints and passwords.
test_watch_lock.py has the jobs that inherit a login's context."""

import json
import os
import random
import shlex
import subprocess
import tempfile
import time
import unittest

from tests.harness import ROOT, cluster, report, secure

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.path.abspath(os.environ.get("KVCTL", os.path.join(ROOT, "build", "kvctl")))
SEED = int(os.environ.get("SEED", str(int(time.time()))))
ROUNDS = int(os.environ.get("ROUNDS", "30"))
NAME = "kvctl get /name -w raw"
PASSWORD = "s3cret"
FENCED = 7

Result = subprocess.CompletedProcess[str]


def flags(settings: dict[str, str]) -> str:
    return " ".join("--%s %s" % pair for pair in settings.items())


def assignments(settings: dict[str, str], prefix: str = "KVCTL_") -> str:
    return " ".join("%s%s=%s" % (prefix, name.upper().replace("-", "_"), value)
                    for name, value in settings.items())


def under(parent: str, job: str) -> str:
    return "%s -- sh -c %s" % (parent, shlex.quote("cd /; " + job))


class Inheritance(unittest.TestCase):
    home: str
    dev: str
    prod: str
    tls = {"cacert": "pki/ca.crt", "cert": "pki/guest.crt", "key": "pki/guest.key"}
    login = {"user": "root", "password-file": "pw"}

    @classmethod
    def setUpClass(cls) -> None:
        cls.home = cls.enterClassContext(tempfile.TemporaryDirectory())
        dev = cls.enterClassContext(cluster.Cluster("inheritance-dev", size=1))
        prod = cls.enterClassContext(
            secure.SecureCluster("inheritance-prod", size=1, options={"--bcrypt-cost": "4"}))
        cls.dev = dev.start_and_wait().members[0].endpoint
        cls.prod = prod.start_and_wait().members[0].client_url
        os.symlink(prod.pki, cls.home + "/pki")
        os.mkdir(cls.home + "/bin")
        for name in ("kvctl", "etcdctl"):
            os.symlink(KVCTL, cls.home + "/bin/" + name)
        cls.must(f"""echo {PASSWORD} >pw; kvctl cert client pki guest
            kvctl --endpoints {cls.dev} put /name dev
            export KVCTL_ENDPOINTS={cls.prod} {assignments(cls.tls)}
            kvctl put /name prod; kvctl put /conf/a.p 1
            kvctl user add root:{PASSWORD}; kvctl user grant-role root root; kvctl auth enable""")

    def setUp(self) -> None:
        self.store({"endpoints": self.prod, **self.tls, **self.login}, "dev")

    @classmethod
    def shell(cls, script: str) -> Result:
        return subprocess.run(
            ["sh", "-ec", script], cwd=cls.home, text=True, capture_output=True, timeout=120,
            env={"HOME": cls.home, "PATH": cls.home + "/bin:/usr/bin:/bin",
                 "KVCTL_CONTEXTS_FILE": "contexts.json", "KVCTL_COMMAND_TIMEOUT": "30s"},
            stdin=subprocess.DEVNULL, check=False, start_new_session=True)

    @classmethod
    def must(cls, script: str) -> Result:
        done = cls.shell(script)
        assert done.returncode == 0, (script, done.stderr)
        return done

    def store(self, prod: dict[str, str], current: str) -> None:
        files = {name: os.path.join(self.home, value) for name, value in prod.items()
                 if name not in ("endpoints", "user")}
        with open(self.home + "/contexts.json", "w", encoding="utf-8") as file:
            json.dump({"current": current, "contexts": {"dev": {"endpoints": self.dev},
                                                        "prod": {**prod, **files}}}, file)

    def random_parent(self, rng: random.Random) -> str:
        """Spreads prod's settings over the sources, with wrong values in weaker ones."""
        selection = rng.choice(["none", "current", "variable", "option"])
        order = {"none": "option variable", "option": "option context variable"}.get(
            selection, "option variable context").split()
        sources: dict[str, dict[str, str]] = {name: {} for name in order}
        login = rng.choice([self.login, {"user": "root:" + PASSWORD},
                            {"user": "root", "password": PASSWORD}])
        for right, wrong in (({"endpoints": self.prod}, {"endpoints": self.dev}),
                             (self.tls, dict.fromkeys(self.tls, "missing")),
                             (login, {"user": "nobody", "password-file": "missing"})):
            source = rng.choice(order)
            # A context always has endpoints, and with --context they override the variable.
            if "endpoints" in right and (
                    selection == "current" or (selection, source) == ("option", "variable")):
                source = "context"
            if right is login and source != "variable":
                right = self.login
            sources[source].update(right)
            for weaker in order[order.index(source) + 1:]:
                if rng.random() < 0.6 or (weaker == "context" and "endpoints" in wrong):
                    sources[weaker].update(wrong)
        if selection != "none":
            self.store({"endpoints": self.dev, **sources["context"]},
                       "prod" if selection == "current" else "dev")
        sources["variable"].update({"variable": {"context": "prod"},
                                    "option": {"context": "dev"}}.get(selection, {}))
        sources["option"].update({"context": "prod"} if selection == "option" else {})
        variables = assignments(sources["variable"], rng.choice(["KVCTL_", "ETCDCTL_"]))
        contexts = {"dev": self.dev, "prod": sources.get("context", {}).get("endpoints", self.dev)}
        exported = contexts.get(sources["variable"].get("context", ""))
        if sources["variable"].get("endpoints", exported) == self.dev:
            variables += " KVCTL_NESTED_CLUSTER=enclosing"
        return "%s kvctl %s" % (variables, flags(sources["option"]))

    def test_a_job_inherits_however_the_cluster_was_chosen(self) -> None:
        rng = random.Random(SEED)
        for _ in range(ROUNDS):
            self.setUp()
            parent = self.random_parent(rng) + rng.choice([" lock a", " elect b me"])
            job = rng.choice([NAME, under("kvctl lock inner", NAME)])
            change = rng.choice(["true", "kvctl context use dev", "kvctl context delete prod",
                                 "kvctl context set prod --endpoints " + self.dev])
            script = under(parent, "%s >/dev/null 2>&1; %s 2>&1" % (change, job))
            self.assertEqual(self.must(script).stdout, "prod", script)

    def test_every_kind_of_child_inherits(self) -> None:
        def record(name: str) -> str:
            return "cd /; %s >$HOME/%s" % (NAME, name)

        self.must(under("kvctl --context prod reload --prefix /conf --into conf --check %s "
                        "--pipe %s" % (shlex.quote(record("check")),
                                       shlex.quote(".p=" + record("filter") + "; cat")),
                        record("program")))
        self.shell(under("kvctl --context prod watch /name --rev 1",
                         record("watch") + "; kill $PPID"))
        self.must(under("kvctl --context prod lock a",
                        "etcdctl get /name --print-value-only >$HOME/etcdctl"))
        for name in ("check", "filter", "program", "watch", "etcdctl"):
            self.assertEqual(self.must("cat " + name).stdout.strip(), "prod", name)

    def test_a_job_that_names_another_cluster_gets_nothing_of_ours(self) -> None:
        typed = flags({"endpoints": self.prod, **self.tls, **self.login})
        for parent in ("kvctl " + typed, "kvctl --context prod", "KVCTL_CONTEXT=prod kvctl",
                       "ETCDCTL_ENDPOINTS=%s kvctl %s" % (self.prod, typed)):
            for job in (NAME + " --context dev", NAME + " --endpoints " + self.dev,
                        "KVCTL_CONTEXT=dev " + NAME, "ETCDCTL_ENDPOINTS=%s %s" % (self.dev, NAME),
                        under("KVCTL_NESTED_CLUSTER=enclosing kvctl --context dev lock b",
                              NAME + " --debug")):
                done = self.must(under(parent + " lock a", job + " --debug"))
                self.assertEqual(done.stdout, "dev", (parent, job))
                self.assertNotRegex(done.stderr, "Authenticate|warning", (parent, job))
        self.assertEqual(self.must(under("kvctl --context prod lock a",
                                         NAME + " --endpoints " + self.prod)).stdout, "prod")

    def test_credentials_in_variables_do_not_reach_another_cluster_unnoticed(self) -> None:
        parent = "KVCTL_USER=root:%s kvctl --endpoints %s %s lock a" % (
            PASSWORD, self.prod, flags(self.tls))
        done = self.must(under(parent, NAME + " --context dev"))
        self.assertRegex(done.stderr, "warning: KVCTL_USER .* " + self.dev)
        self.assertNotIn(PASSWORD, done.stderr)

    def test_a_typed_password_is_not_passed_on(self) -> None:
        parent = "kvctl --endpoints %s %s " % (self.prod, flags(self.tls))
        for login in ("--user root:" + PASSWORD, "--user root --password " + PASSWORD):
            done = self.shell(under(parent + login + " lock a", "env; " + NAME))
            self.assertIn("KVD_FENCE", done.stdout)
            self.assertNotIn(PASSWORD, done.stdout)
            self.assertIn("user name is empty", done.stderr)
        own = f"KVCTL_USER=root:{PASSWORD} {parent} --user root --password {PASSWORD} lock a"
        self.assertEqual(self.must(under(own, NAME)).stdout, "prod")

    def test_the_program_of_reload_gets_no_login_of_the_command_line(self) -> None:
        parent = "kvctl " + flags({"endpoints": self.prod, **self.tls, **self.login})
        done = self.shell(under(parent + " reload --prefix /conf --into plain", "env; " + NAME))
        self.assertNotRegex(done.stdout, "(?m)^KVCTL.*(USER|PASSWORD)")
        self.assertIn("user name is empty", done.stderr)

    def test_a_fence_is_only_valid_in_its_own_cluster(self) -> None:
        with cluster.Cluster("inheritance-a", size=1) as one, \
                cluster.Cluster("inheritance-b", size=1) as other:
            first, second = (each.start_and_wait().members[0].endpoint for each in (one, other))
            put = 'kvctl put k v --fence "$KVD_FENCE"'
            inner = under("kvctl --endpoints %s lock a" % second,
                          f'test "$OUTER" = "$KVD_FENCE" && {put} && {put} --endpoints {first}')
            done = self.shell(under("kvctl --endpoints %s lock a" % first,
                                    "OUTER=$KVD_FENCE " + inner))
            self.assertEqual((done.returncode, done.stdout), (FENCED, "OK\n"), done.stderr)
            self.assertEqual(self.must("kvctl get k --endpoints " + first).stdout, "")

    def test_a_relative_socket_survives_a_change_of_directory(self) -> None:
        with cluster.Cluster("inheritance-socket", size=1) as local:
            member = local.members[0]
            local.extra["--listen-client-urls"] = "%s,unix://%s/s" % (member.client_url, self.home)
            local.start_and_wait()
            self.must(under("KVCTL_ENDPOINTS=unix://s kvctl lock a", "kvctl put k v"))
            # This directory has no valid absolute form in an endpoint.
            parent = "mkdir -p 'a b'; cd 'a b'; kvctl --endpoints unix://../s lock a"
            self.must(parent + " -- kvctl put k v")
            self.assertIn("only valid in", self.shell(under(parent, "kvctl put k v")).stderr)


if __name__ == "__main__":
    print("seed %d" % SEED, flush=True)
    report.main()
