#!/usr/bin/python3
"""The Kubernetes manifest and the Compose file, with TLS and authentication: restart, lost volumes,
scaling and recovery, by the commands of docs/containers.md. containers.py says what is simulated.

The invariant: no loss of volumes yields a cluster that accepts writes without the acknowledged
data, unless the operator asks for it.

Without LONG, both engines create a cluster, and Kubernetes loses two volumes once.
"""

import itertools
import os
import re
import unittest

import containers
import report
from cluster import eventually
from containers import SECONDS, world

THREE = ("kvd-0", "kvd-1", "kvd-2")
LONG = bool(os.environ.get("LONG"))
LOSSES = [lost for size in (3, 2, 1) for lost in itertools.combinations(THREE, size)]
BOOTSTRAP = "kubectl -n kvd exec $pod -- kvd bootstrap"

long_only = unittest.skipUnless(LONG, "only in soak")


class Case(unittest.TestCase):
    def use(self, engine):
        self.engine = engine
        self.written = []
        self.addCleanup(engine.close)

    def wait(self, what, condition):
        try:
            return eventually(what, condition, SECONDS, pause=0.5)
        except AssertionError as error:
            raise AssertionError("%s\n%s" % (error, "\n".join(
                "%s:\n%s" % (name, container.log()[-2000:])
                for name, container in self.engine.containers.items()))) from None

    def must(self, *words, on=None):
        ended = self.engine.kvctl("--command-timeout=60s", *words, on=on)
        self.assertEqual(ended.returncode, 0, ended)
        return ended.stdout

    def await_voters(self, *names):
        """Every one of them is healthy and votes, and there is no other member."""
        def complete():
            """kvctl member list does not mark a learner that is promoted automatically."""
            (known,) = {self.engine[name].members() for name in names}
            return sorted(member[1:] for member in known) == [("voter", name) for name in names]

        for name in names:
            self.wait(name + " is healthy", lambda name=name: self.engine[name].check_health() == 0)
        self.wait("the voters are " + ", ".join(names), complete)

    def check(self, *names):
        """The cluster accepts a write, and each member has all earlier ones."""
        key = "/k/%03d" % len(self.written)
        self.wait("a write is accepted", lambda: self.must("put", key, "v"))
        self.written.append(key)
        self.await_voters(*names)
        for name in names:
            (found,) = self.wait(name + " responds", lambda name=name: [
                self.must("get", "/k/", "--prefix", "--keys-only", on=name)])
            self.assertEqual(found.split(), self.written, name)

    def enable_authentication(self):
        self.await_voters(*THREE)
        self.must("user", "add", "root", "--no-password")
        self.must("user", "grant-role", "root", "root")
        self.must("auth", "enable")
        self.check(*THREE)

    def add(self, name):
        """The cluster refuses for some seconds after a member has connected. A request that
        fails during a leader change can still have added the member."""
        url = "https://%s:2380" % self.engine[name].host
        self.wait(name + " is added", lambda: url in self.must("member", "list") or
                  self.must("member", "add", name, "--peer-urls", url))

    def rebuild_around_the_survivor(self):
        self.engine.endpoint = "kvd-2"
        self.await_voters("kvd-2")
        self.add("kvd-0")
        self.add("kvd-1")
        self.check(*THREE)

    def await_live(self, *names):
        for name in names:
            container = self.engine[name]
            self.wait(name + " is live", lambda container=container: container.run(
                "curl", "--silent", "--fail", "http://127.0.0.1:2381/livez").returncode == 0)

    def assert_waiting(self, *names):
        self.await_live(*names)
        for name in names:
            self.assertFalse(self.engine[name].has_identity(), name)
            self.assertEqual(self.engine[name].check_health(), 1)
        put = self.engine.kvctl("--command-timeout=500ms", "put", "/lost", "v", on=names[0])
        self.assertNotEqual(put.returncode, 0)

    def lose(self, *names):
        """Returns the lost volumes."""
        for name in names:
            self.engine[name].stop(kill=True)
        volumes = {name: self.engine[name].new_volume() for name in names}
        for name in names:
            self.engine.start(name)
        return volumes

    def lose_with_the_others_late(self, lost):
        late = [name for name in THREE if name not in lost]
        for name in late:
            self.engine[name].stop(kill=True)
        volumes = self.lose(*lost)
        self.assert_waiting(*lost)
        for name in late:
            self.engine.start(name)
        if len(lost) >= 2:
            self.await_live(*late)
            self.assert_waiting(*lost)
            for name in lost[1:]:  # just enough for a quorum
                self.engine[name].stop()
                self.engine[name].attach(volumes[name])
                self.engine.start(name)
        self.check(*THREE)


class Kubernetes(Case):
    def setUp(self):
        self.use(containers.Kubernetes())
        self.engine.follow("kubectl apply")
        self.assert_waiting(*THREE)
        self.engine.follow(BOOTSTRAP)
        self.engine.await_probe("readiness", *THREE)
        self.enable_authentication()

    def test_no_loss_of_volumes_yields_an_empty_cluster(self):
        for lost in LOSSES if LONG else [("kvd-0", "kvd-1")]:
            self.lose_with_the_others_late(lost)
        for name in THREE:
            self.assertNotIn("start-failed", self.engine[name].log())

    @long_only
    def test_restart_one_pod_at_a_time(self):
        self.assertEqual(self.engine.set["spec"]["updateStrategy"], {"type": "OnDelete"})
        self.engine.follow("for pod in kvd-2")
        self.check(*THREE)

    @long_only
    def test_scaling(self):
        scale, add = containers.documented("kvctl member add kvd-3")
        self.engine.simulate(scale)
        self.assert_waiting("kvd-3")
        self.assertFalse(self.engine.probe("kvd-3", "readiness"))
        self.wait("kvd-3 is added", lambda: self.must(*add[1:]))
        self.check(*THREE, "kvd-3")

        self.lose("kvd-3")
        self.check(*THREE, "kvd-3")

        remove, scale = containers.documented("kvctl member remove kvd-3")
        self.wait("kvd-3 is removed", lambda: self.must(*remove[1:]))
        self.wait("kvd-3 has exited", lambda: self.engine["kvd-3"].exits)
        self.engine.simulate(scale)
        self.check(*THREE)

        self.engine.scale(5)  # kvd-3 has its old volume
        self.add("kvd-3")
        self.check(*THREE, "kvd-3")
        self.add("kvd-4")
        self.check(*THREE, "kvd-3", "kvd-4")
        self.lose("kvd-0", "kvd-4")
        self.check(*THREE, "kvd-3", "kvd-4")

    @long_only
    def test_recovery_from_a_survivor_and_from_a_backup(self):
        self.lose("kvd-0", "kvd-1")
        self.wait("the survivor refuses", lambda: "being replaced" in self.engine["kvd-0"].log())
        self.assert_waiting("kvd-0", "kvd-1")
        for words in containers.documented(BOOTSTRAP)[:3]:
            refused = self.engine.simulate(words)
            self.assertEqual(refused.returncode, 1, refused)
            self.assertIn("nothing was changed", refused.stderr)
        self.assert_waiting("kvd-0", "kvd-1")

        files = self.engine.objects["ConfigMap", "kvd-config"]["data"]
        usual = files["kvd.yaml"]
        files["kvd.yaml"] += "force-new-cluster: true\n"
        self.engine.restart("kvd-2")
        self.wait("forced", lambda: "cluster-forced-done" in self.engine["kvd-2"].log())
        files["kvd.yaml"] = usual
        self.engine.restart(*THREE)
        self.rebuild_around_the_survivor()

        self.must("snapshot", "save", "backup.db")
        self.lose(*THREE)
        self.assert_waiting(*THREE)
        self.engine.follow("kubectl -n kvd cp")
        self.check(*THREE)


class Ipv6(Case):
    def test_the_manifest(self):
        self.use(containers.Kubernetes(ipv6=True))
        self.engine.follow("kubectl apply")
        self.engine.follow(BOOTSTRAP)
        self.engine.await_probe("readiness", *THREE)
        self.must("put", "/k", "v", "--endpoints=https://[::1]:2379", "--insecure-skip-tls-verify")

    def test_the_compose_file(self):
        self.use(containers.Compose(ipv6=True))
        self.engine.follow("docker compose up")
        self.check(*THREE)


class Monitoring(Case):
    def test_the_alerts_select_the_pods_and_see_one_that_waits(self):
        self.use(containers.Kubernetes())
        self.engine.follow("kubectl apply")
        metadata = self.engine.pod["metadata"]
        rules = containers.read("deploy/prometheus/alerts.yml")

        page = self.engine.get("kvd-0", "/metrics", metadata["annotations"]["prometheus.io/port"])

        self.assertEqual(set(re.findall(r'\bjob="(\w+)"', rules)), {metadata["labels"]["job"]})
        self.assertIn("\netcd_server_has_leader 0\n", page)


class Compose(Case):
    def test_bootstrap(self):
        self.use(containers.Compose())
        self.engine.follow("docker compose up")
        self.check(*THREE)

        self.must("cert", "renew", "certs", "member")
        self.engine.simulate(containers.documented("docker compose up")[1])
        for name in THREE:
            self.wait(name + " loads the renewed certificate",
                      lambda name=name: self.engine[name].log().count("tls-reloaded") >= 2)
        self.check(*THREE)

    @long_only
    def test_restart_and_lost_volumes(self):
        self.use(containers.Compose())
        self.engine.follow("docker compose up")
        self.enable_authentication()

        for lost in LOSSES:
            self.lose_with_the_others_late(lost)

        self.lose("kvd-0", "kvd-1")
        self.engine["kvd-2"].stop()
        force = re.search(r"`(docker compose run .*?)`", containers.read("docs/containers.md"))[1]
        forced = self.engine.simulate(force.split())
        self.assertEqual(forced.returncode, 0, forced)
        self.engine.start("kvd-2")
        self.rebuild_around_the_survivor()

    def test_the_health_check_of_a_single_container(self):
        self.use(containers.Compose())
        self.engine.simulate(containers.documented("docker compose up")[0])
        self.engine.simulate(containers.documented("docker compose up")[1])
        container = self.engine["kvd-0"]
        image = dict(container.variables)
        self.engine.configure(container)
        tls = {name: value for name, value in container.variables.items()
               if re.match("KVD_(CERT|KEY|TRUSTED|CLIENT|LISTEN_CLIENT|ADVERTISE)", name)}

        for variables in ({}, tls, {"KVD_LISTEN_METRICS_URLS": "http://127.0.0.1:2382"}):
            container.variables = {**image, **variables}
            container.start()
            self.wait("healthy with %s" % variables, lambda: container.check_health() == 0)
            container.stop()
        self.assertEqual(container.check_health(), 1)


def main():
    try:
        world.enter()
    except world.Impossible as error:
        print("skipped: %s\n0 passed, 0 failed, 1 skipped" % error)
        return
    containers.prepare()
    report.main()


if __name__ == "__main__":
    main()
