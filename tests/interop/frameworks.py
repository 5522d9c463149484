#!/usr/bin/env tests/tools/python
"""Takes the gunicorn, FastAPI and Spring Boot examples through kills of the cluster's leader, and
runs the Python package in the forked workers of Celery and uWSGI.

Part of make interop. It installs Debian packages and runs Maven; a dependency that cannot be
fetched fails the tests that need it.
"""

import http.client
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import textwrap
import unittest
from typing import Callable, TypeVar

from tests.harness import kvctl, ports, report
from tests.harness.app_cluster import AppCluster, login_files
from tests.harness.cluster import ROOT, WRAPPER, Cluster, Member, environment, eventually
from tests.harness.process import Running
from tests.harness.spring_boot import build_spring_boot
import kvd

SECONDS = 120
TTL_SECONDS = 10  # of the examples' locks
EXAMPLES = os.path.join(ROOT, "examples")

T = TypeVar("T")


def wait(what: str, condition: Callable[[], T]) -> T:
    return eventually(what, condition, SECONDS, 0.1)


def parent_of(pid: int) -> int | None:
    """None if the process has exited."""
    try:
        with open("/proc/%d/stat" % pid, "rb") as file:
            state, parent = file.read().rsplit(b")", 1)[1].split()[:2]
    except (FileNotFoundError, ProcessLookupError):
        return None
    return None if state == b"Z" else int(parent)


def kill_with_workers(running: Running) -> None:
    if running.process.poll() is None:
        running.signal(signal.SIGSTOP)  # or else it replaces its workers
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            if parent_of(pid) == running.process.pid:
                os.kill(pid, signal.SIGKILL)
    running.stop()


class Case(unittest.TestCase):
    kind: type[Cluster] = Cluster

    def setUp(self) -> None:
        self.cluster = self.kind("frameworks-" + self.id().split(".", 1)[1])
        self.addCleanup(self.cluster.close)
        self.members = self.cluster.start_and_wait().members
        # A client starts with the first endpoint, so the first kill also breaks its connection.
        ordered = [self.cluster.leader(), *self.cluster.followers()]
        self.endpoints = ",".join(member.client_url for member in ordered)
        self.client = kvd.Client(self.endpoints, timeout=SECONDS, **login_files(self.cluster))
        self.addCleanup(self.client.close)

    def start(self, *command: str, **variables: str) -> Running:
        """Starts a program. Its output is saved beside the members' logs."""
        if files := login_files(self.cluster):
            variables["KVCTL_CONTEXT"] = os.path.dirname(files["cert_file"])
        running = Running([*WRAPPER, "env", "-C", self.cluster.folder, *command],
                          stderr=subprocess.STDOUT, env=dict(environment(), **variables))

        def stop() -> None:
            kill_with_workers(running)
            with open(os.path.join(self.cluster.folder, "applications.log"), "ab") as log:
                log.write(running.out)

        self.addCleanup(stop)
        return running

    def start_java(self, jar: str, port: int) -> Running:
        return self.start("java", "-XX:TieredStopAtLevel=1", "-jar", jar, "--server.port=%d" % port,
                          CONFIG_DIR=os.path.join(self.cluster.folder, "conf"))

    def kill_leader(self) -> Member:
        killed = self.cluster.leader()
        killed.kill()
        self.cluster.wait_writable(self.cluster.running()[0])
        return killed

    def restart(self, *members: Member) -> None:
        self.cluster.start(*members)
        self.cluster.wait_ready()


class WebApplication(Case):
    """All examples serve a greeting on GET /, and make a fenced write on PUT /."""

    port: int
    workers: int
    lock, result = "/locks/app/jobs", "/app/result"

    def publish(self, greeting: str) -> None:
        raise NotImplementedError

    def connect(self) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=SECONDS)
        self.addCleanup(connection.close)
        return connection

    def await_greeting(self, greeting: str) -> set[int]:
        """Waits until every worker has served it, and returns their process IDs."""
        served: set[int] = set()

        def all_served() -> bool:
            connections = [self.connect() for _ in range(2 * self.workers)]
            for connection in connections:  # at once, or one worker may accept them all
                connection.request("GET", "/", headers={"Connection": "close"})
            for connection in connections:
                with connection.getresponse() as response:
                    if response.read().decode() == greeting:
                        served.add(int(response.headers["X-Worker"]))
            return len(served) >= self.workers

        wait("all workers serve " + greeting, all_served)
        return served

    def change_greeting(self, greeting: str) -> set[int]:
        self.publish(greeting)
        return self.await_greeting(greeting)

    def begin_write(self, value: bytes) -> tuple[int, Callable[[], int]]:
        """Withholds the request's body, so that the application waits with the lock. Returns the
        fencing token, and a function that sends the body and returns the HTTP status."""
        wait("the lock is free", lambda: not self.client.get_prefix(self.lock + "/"))
        connection = self.connect()
        connection.request("PUT", "/", headers={"Content-Length": str(len(value))})
        holder, = wait("the application has the lock",
                       lambda: self.client.get_prefix(self.lock + "/"))

        def finish() -> int:
            connection.send(value)
            return connection.getresponse().status

        return holder.create_revision, finish

    def outlast_ttl(self) -> None:
        """Returns when a lease that is not renewed from now on has expired."""
        lease = kvctl.must(self.members, "lease", "grant", str(TTL_SECONDS + 1)).split()[1]
        kvctl.must(self.members, "put", "/timer", "running", "--lease", lease)
        wait("the lease expires", lambda: self.client.get("/timer") is None)

    def check_configuration_and_fencing(self) -> None:
        workers = self.change_greeting("before")
        self.assertEqual(self.begin_write(b"before")[1](), 200)

        _, finish = self.begin_write(b"held")
        killed = self.kill_leader()
        self.assertEqual(self.change_greeting("after"), workers)
        self.outlast_ttl()
        self.assertEqual(finish(), 200, "the lock did not survive the kill")
        self.assertEqual(self.client.get(self.result).value, b"held")
        self.restart(killed)

        token, finish = self.begin_write(b"stale")
        self.kill_leader()
        self.assertEqual(self.change_greeting("again"), workers)
        kvctl.must(self.members, "lock", "release", self.lock, "--token", str(token), "--reason",
                   "test", "--yes")
        with self.client.lock(self.lock, wait=SECONDS) as successor:
            successor.put(self.result, "successor")
            self.assertEqual(finish(), 409)
        self.assertEqual(self.client.get(self.result).value, b"successor")
        self.assertEqual(self.begin_write(b"after")[1](), 200)
        self.assertEqual(self.client.get(self.result).value, b"after")


class PythonApplication(WebApplication):
    workers = 3

    @classmethod
    def setUpClass(cls) -> None:
        subprocess.run([os.path.join(ROOT, "deploy/deps"), "frameworks"], check=True)

    def setUp(self) -> None:
        super().setUp()
        self.publish("hello")

    def start_python(self, *arguments: str) -> Running:
        return self.start_with_context("/usr/bin/python3", "-m", *arguments)

    def write_module(self, name: str, text: str) -> None:
        pathlib.Path(self.cluster.folder, name + ".py").write_text(textwrap.dedent(text))

    def start_with_context(self, *command: str) -> Running:
        path = ":".join([EXAMPLES + "/python", ROOT + "/cli/python", self.cluster.folder])
        contexts = os.path.join(self.cluster.folder, "contexts.json")
        with open(contexts, "w", encoding="utf-8") as file:
            json.dump({"current": "app", "contexts": {"app": {"endpoints": self.endpoints}}}, file)
        return self.start(*command, PYTHONPATH=path, KVCTL_CONTEXTS_FILE=contexts)

    def publish(self, greeting: str) -> None:
        self.client.put("/app/settings.json", json.dumps({"greeting": greeting}))

    def check_job(self) -> None:
        """One worker runs the job until it exits or is paused, and then exactly one other."""
        runs = self.client.watch("/app/last-run")
        history: list[int] = []

        def await_runs() -> int:
            """Waits for three more runs, and returns the process that made the last one."""
            now = self.client.put("/now", "")
            for _ in range(3):
                while (run := runs.next(SECONDS).kv).mod_revision < now:
                    history.append(int(run.value))
                history.append(int(run.value))
            return history[-1]

        wait("all workers campaign",
             lambda: len(self.client.get_prefix("/locks/app/scheduler/")) == self.workers)
        first = await_runs()
        self.kill_leader()
        self.outlast_ttl()
        self.assertEqual(await_runs(), first)

        os.kill(first, signal.SIGSTOP)
        wait("another worker leads",
             lambda: int(self.client.leader("/locks/app/scheduler").value) != first)
        os.kill(first, signal.SIGCONT)
        second = await_runs()
        wait("the paused worker campaigns again",
             lambda: b"%d" % first in [kv.value
                                       for kv in self.client.get_prefix("/locks/app/scheduler/")])

        os.kill(second, signal.SIGTERM)
        wait("the leader exits", lambda: parent_of(second) is None)
        self.assertNotEqual(int(self.client.leader("/locks/app/scheduler").value), second,
                            "it did not resign")
        third = await_runs()
        self.assertEqual([pid for pid, _ in itertools.groupby(history)], [first, second, third])


class Gunicorn(PythonApplication):
    def setUp(self) -> None:
        super().setUp()
        self.port = ports.take()
        self.server = self.start_python("gunicorn", "-c", "python:gunicorn_app", "--bind",
                                        "127.0.0.1:%d" % self.port)

    def test_configuration_and_fencing(self) -> None:
        self.check_configuration_and_fencing()

    def test_one_worker_runs_the_job(self) -> None:
        self.check_job()

    def test_a_worker_that_is_forked_during_an_outage_without_a_cache_waits(self) -> None:
        before = self.change_greeting("before")
        for member in self.members:
            member.kill()
        os.remove(os.path.join(self.cluster.folder, "settings.cache"))
        os.kill(min(before), signal.SIGKILL)
        with self.assertRaises(subprocess.TimeoutExpired):
            self.server.process.wait(20)  # longer than the timeout of the example's client
        self.workers -= 1
        self.await_greeting("before")
        self.restart(*self.members)
        self.workers += 1
        self.assertEqual(before - self.change_greeting("after"), {min(before)})


class FastAPI(PythonApplication):
    def setUp(self) -> None:
        super().setUp()
        self.port = ports.take()
        self.start_python("uvicorn", "fastapi_app:app", "--workers", str(self.workers), "--port",
                          str(self.port), "--no-access-log")

    def test_configuration_and_fencing(self) -> None:
        self.check_configuration_and_fencing()

    def test_one_worker_runs_the_job(self) -> None:
        self.check_job()


class Celery(PythonApplication):
    key = "/app/services/workers/a@test"

    def start_celery(self, *arguments: str) -> Running:
        return self.start_python("celery", "--workdir", self.cluster.folder, "--config", "settings",
                                 "-A", "celery_app", *arguments)

    def setUp(self) -> None:
        super().setUp()
        os.mkdir(self.cluster.folder + "/queue")
        self.write_module("settings", """
            broker_url = "filesystem://"
            broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue"}
        """)
        self.worker = self.start_celery("worker", "--hostname", "a@test", "--pool", "prefork",
                                        "--concurrency", "2", "--max-tasks-per-child", "1")
        wait("the worker is registered", lambda: self.client.get(self.key))

    def test_replacements_in_a_registered_pool_run_their_tasks(self) -> None:
        counts = self.client.watch("/app/counter")
        for number in range(1, 7):
            if number == 4:
                self.kill_leader()
                self.client.delete(self.key)
            self.start_celery("call", "celery_app.count")
            self.assertEqual(int(counts.next(SECONDS).kv.value), number)
        wait("the registration is back", lambda: self.client.get(self.key))
        self.worker.signal(signal.SIGTERM)
        self.assertEqual(self.worker.process.wait(SECONDS), 0)
        self.assertIsNone(self.client.get(self.key))

    def test_the_registration_ends_with_a_killed_worker(self) -> None:
        self.worker.signal(signal.SIGKILL)
        wait("the key is gone", lambda: not self.client.get(self.key))


class Uwsgi(PythonApplication):
    def test_workers_and_their_replacements_connect_after_the_master_has_read_a_key(self) -> None:
        self.write_module("site_app", """
            import json, os, kvd
            with kvd.Client.from_context() as first:
                greeting = json.loads(first.get("/app/settings.json").value)["greeting"].encode()
            client = kvd.Client.from_context()

            def application(request, start_response):
                with client.lock("/locks/app/jobs") as lock:
                    lock.put("/app/result", greeting)
                start_response("200 OK", [("X-Worker", str(os.getpid()))])
                return [greeting]
        """)
        self.port = ports.take()
        self.start_with_context("uwsgi_python3", "--master", "--enable-threads", "--processes",
                                str(self.workers), "--module", "site_app", "--http-socket",
                                "127.0.0.1:%d" % self.port)
        before = self.await_greeting("hello")
        os.kill(min(before), signal.SIGKILL)
        self.kill_leader()
        self.assertEqual(before - self.await_greeting("hello"), {min(before)})


class SpringBoot(WebApplication):
    kind = AppCluster
    workers = 1

    def publish(self, greeting: str) -> None:
        source = os.path.join(self.cluster.folder, "source")
        os.makedirs(source, exist_ok=True)
        with open(os.path.join(source, "greeting"), "w", encoding="ascii") as file:
            print(greeting, file=file)
        kvctl.must(self.members, "import", source, "--prefix", "/app", "--release")

    def test_configuration_and_fencing(self) -> None:
        self.port = ports.take()
        self.start_java(build_spring_boot("spring-boot"), self.port)
        self.await_greeting("hello")
        self.publish("first")
        self.start(os.path.join(EXAMPLES, "spring-boot", "reload.sh"),
                   os.path.join(self.cluster.folder, "conf"), str(self.port),
                   PATH=os.path.dirname(kvctl.KVCTL) + ":" + os.environ["PATH"])
        self.await_greeting("first")
        self.check_configuration_and_fencing()


class SpringJob(Case):
    kind = AppCluster

    def test_one_instance_at_a_time_runs_the_job(self) -> None:
        jar = build_spring_boot("spring-job")
        instances = [self.start_java(jar, ports.take()) for _ in range(2)]
        for instance in instances:
            instance.wait_line("Started Application", SECONDS)

        def runs(*chosen: Running) -> list[tuple[int, int]]:
            return sorted((int(start), int(end)) for instance in chosen for start, end in
                          re.findall(rb"job ran from (\d+) to (\d+)\n", instance.out))

        def await_runs() -> None:
            count = len(runs(*instances))
            wait("the job runs", lambda: len(runs(*instances)) >= count + 4)

        await_runs()
        self.kill_leader()
        await_runs()
        max(instances, key=lambda instance: runs(instance)[-1:]).stop()
        await_runs()
        for (_, end), (start, _) in itertools.pairwise(runs(*instances)):
            self.assertLessEqual(end, start, "two runs overlapped")


if __name__ == "__main__":
    report.main()
