#!/usr/bin/env tests/tools/python
"""The image and both Compose files on a real Docker, by the commands of the manual."""

import json
from types import SimpleNamespace

import yaml

from tests.engines import images, machine, managed, scenario
from tests.engines.scenario import THREE

STAGE = 3
NEEDS = ["servers"]


class Docker(scenario.Scenario):
    other_engine = r"\b(kubectl|helm)\b"
    project = None

    def script(self, commands):
        """A kept machine may also have the keys of the cluster on Kubernetes."""
        return "HOME=/work/docker\n" + super().script(commands)

    def containers(self):
        found = json.loads(self.must("docker compose ps --all -q | xargs docker inspect"))
        return {one["Config"]["Labels"]["com.docker.compose.service"]: SimpleNamespace(
            is_running=one["State"]["Running"], identity=one["State"]["StartedAt"],
            is_ready=one["State"]["Health"]["Status"] == "healthy" and
            one["State"]["Health"]["Log"][-1]["ExitCode"] == 0) for one in found}

    def log(self, name):
        """Since its last start."""
        return self.must("docker compose logs --no-log-prefix --since %s %s"
                         % (self.containers()[name].identity, name))

    def client(self, commands, seconds=machine.SECONDS):
        (settings,) = self.steps(self.client_heading)
        return machine.must(self.script(settings + commands), seconds)

    def lose(self, *names):
        self.must("docker compose kill %s; docker compose rm --force %s" % ((" ".join(names),) * 2))
        for name in names:
            self.must("docker volume rm %s_%s" % (self.project, name.replace("kvd", "data")))
        self.perform("docker compose up -d --no-recreate")

    def remove_all(self):
        machine.must("""
            cd %s/deploy
            rm -rf docker/.env compose/certs compose/tls /work/reusable-Docker*
            docker ps -aq | xargs -r docker rm --force
            docker volume prune --all --force
            docker network prune --force
            docker tag kvd:current kvd""" % images.CHECKOUT)


class Managed(managed.Scenarios, Docker):
    heading, client_heading = "Docker Compose", "From Compose"
    directory = images.CHECKOUT + "/deploy/docker"
    project = "kvd-cluster"

    def connect_application(self):
        """It reads the files in place."""

    deliver_files = connect_application

    def upgrade(self):
        self.must("docker tag kvd:next kvd")
        self.must(*self.steps("Restart and upgrade"))

    def on_other(self, command):
        return self.must("docker compose -p other exec -T kvd-0 " + command)

    def remove_other(self):
        self.must("docker compose -p other down --volumes")

    @managed.on_a_cluster
    def test_the_restart_script_stops_no_second_member(self):
        before = self.identities()
        self.must("docker compose pause kvd-2")
        self.refused("./rolling-restart", "rolling-restart: kvd-")
        self.must("docker compose unpause kvd-2")
        self.check()
        self.must("docker rmi kvd")
        self.refused("./rolling-restart", "No such image")
        self.must("docker tag kvd:current kvd")
        self.assertEqual(self.identities(), before)

        self.refused("MEMBERS=wrong ./rolling-restart", "kvd-0 did not become healthy")
        self.must("docker compose up -d --wait kvd-0")
        self.assertEqual(dict(self.identities().items() - before.items()).keys(), {"kvd-0"})
        self.check()

    def test_everything_lost(self):
        self.create()
        self.check()
        self.perform("docker compose down --volumes\ndocker compose up -d")
        self.await_waiting("run kvd init in one container", *THREE)
        self.follow(self.heading)
        self.assert_old_clients_refuse()

    def test_upgrade_from_the_first_compose_file(self):
        self.remove_all()
        images.install_release("0.6.0", images.FIRST_CHART)
        self.must("""docker tag kvd:0.6.0 kvd; cd /work/0.6.0/docker
            docker compose up -d; on kvd-0 kvd init""")
        self.connect()
        self.check()
        with self.rolling():
            self.upgrade()


class Manual(Docker):
    page, client_heading = scenario.MANUAL, "Connect from the host"
    directory = images.CHECKOUT + "/deploy/compose"
    project = "kvd"

    def setUp(self):
        super().setUp()
        self.remove_all()
        self.assertEqual(yaml.safe_load(self.must("cat compose.yaml")),
                         yaml.safe_load(images.released("deploy/compose/compose.yaml")))

    def test_a_released_cluster_is_upgraded_recovered_and_moved(self):
        images.install_release("released", images.RELEASE)
        self.must("docker tag kvd:released kvd")
        self.follow("Docker Compose")
        self.check()
        self.must("docker tag kvd:current kvd")
        self.follow("Restart one member at a time")
        self.assertEqual(self.must("docker ps -q --filter ancestor=kvd:current | wc -l"), "3\n")
        self.check()

        self.lose("kvd-1")
        self.check()
        self.lose("kvd-0", "kvd-1")
        self.await_waiting("join-waits", "kvd-0", "kvd-1")
        self.refused("docker compose run --rm kvd-0 bootstrap", "the cluster already exists")
        self.follow("Lost Compose volumes")
        for name in ("kvd-0", "kvd-1"):
            self.wait(name + " is added", lambda name=name: self.client(
                "export KVCTL_ENDPOINTS=https://127.0.0.1:23792; kvctl member list | grep %s ||"
                "kvctl member add %s --peer-urls https://%s:2380" % (name, name, name)))
        self.check()

        (move,) = self.steps("Move to the managed setup")
        start, command, rest = move.partition("docker compose exec")
        self.must(start)
        self.directory = Managed.directory
        self.await_waiting("manually configured member", *THREE)
        self.refused("on kvd-0 kvd init --force", "nothing was changed")
        self.must(command + rest)
        self.follow("Enable authentication after the move")
        self.client = lambda commands: self.must("on kvd-1 " + commands)
        self.check()

    def test_containers_that_were_started_before_the_bootstrap(self):
        (commands,) = self.steps("Docker Compose")
        *certificates, bootstrap, up = commands.splitlines()
        self.perform("\n".join([*certificates, up]))
        self.await_waiting("kvd bootstrap", *THREE)
        self.must(bootstrap)
        self.check()

        self.must("kvctl cert renew certs member\n" + certificates[1])
        self.await_log("tls-reloaded", *THREE)
        self.check()


class Single(Docker):
    directory = images.CHECKOUT

    def await_health(self, name):
        scenario.poll(name + " is healthy", lambda: self.must(
            "docker inspect -f '{{.State.Health.Status}}' " + name) == "healthy\n", 120, 1)

    def test_the_volume_of_a_released_container_is_kept(self):
        self.remove_all()
        (commands,) = self.steps("Docker")
        images.install_release("released", images.RELEASE)
        start, put = commands.splitlines()
        self.must("docker tag kvd:released kvd\n" + start)
        self.await_health("kvd")
        self.must("docker tag kvd:current kvd\n" + put)
        self.must("docker stop kvd\ndocker rm kvd\n" + start)
        self.await_health("kvd")
        self.assertEqual(self.must("kvctl get greeting"), "greeting\nhello\n")

        self.must("docker run -d --name watcher --network container:kvd --entrypoint kvctl kvd "
                  "watch greeting --rev 1")
        scenario.poll("it watches", lambda: "hello" in self.must("docker logs watcher"), 120, 1)
        self.assertEqual(self.must("docker stop watcher >/dev/null; docker wait watcher"), "143\n")

    def test_the_health_check_with_a_moved_metrics_listener(self):
        self.remove_all()
        self.must("docker run -d --name kvd -e KVD_LISTEN_METRICS_URLS=http://127.0.0.1:2382 kvd")
        self.await_health("kvd")
        self.refused("docker run --rm --entrypoint kvd-health kvd", "unhealthy")


if __name__ == "__main__":
    scenario.main()
