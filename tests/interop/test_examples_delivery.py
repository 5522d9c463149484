#!/usr/bin/env tests/tools/python
"""Takes each example and recipe that delivers configuration through three good releases, a bad
one, and a restart without the cluster. Only the application's own replies count.

The commands come from the manual, with other paths, ports and prefixes. The rows of a table run
concurrently, because they mostly wait for trials. With LONG, real watchers and frameworks are
downloaded and tested too: make interop.
"""

import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from typing import Callable

from tests.harness import ports, report, timing
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import ROOT, WRAPPER, eventually
from tests.harness.managed import Result
from tests.harness.manual import block
from tests.harness.process import Running
from tests.harness.spring_boot import build_spring_boot

STAGE = 2
NEEDS = ["servers"]

SECONDS = 90
SOURCES = ROOT + "/tests/interop/delivery"
BUILT = ROOT + "/build/examples/delivery"
BAD = "${bad}"
RECIPE = re.compile(r"(?m)^(?:[\w-]+\$ |ExecStart=)kvctl .*?(reload .*)")


def ini_files(value: str) -> dict[str, str]:
    return dict.fromkeys(["server.ini", "sub/last.ini", "common.env"], f"port={value}\n")


def json_files(value: str) -> dict[str, str]:
    document = {"port": int(value), "greeting": value} if value != BAD else \
        {"port": "high", "greeting": []}
    return dict.fromkeys(["app.json", "settings.json"], json.dumps(document))


def spring_files(value: str) -> dict[str, str]:
    """Both a good release and the revert remove application.yaml."""
    if value in ("2", BAD):
        return {"application.yaml": f"word: '{value}'\ngreeting: '${{word}}'\n"}
    return {"greeting": "${word:%s}" % value}


@dataclasses.dataclass
class Row:
    host: str = ""  # the command that follows releases; empty: the application follows one key
    application: str = ""  # unless the host starts it
    workers: int = 3  # 0: it prints its value instead of serving it
    files: Callable[[str], dict[str, str]] = ini_files


def recipes() -> dict[str, str]:
    """The manual's kvctl reload commands, by heading."""
    found: dict[str, str] = {}
    for page in pathlib.Path(ROOT, "docs").rglob("*.md"):
        for section in re.split(r"\n##+ ", re.sub(r"\\\n +", "", page.read_text("utf-8"))):
            for options in RECIPE.findall(section):
                assert found.setdefault(section.split("\n")[0], options) == options, page
    return {heading: "kvctl " + options.removesuffix(" &") for heading, options in found.items()}


def script(path: str) -> str:
    """The command at the end of an example's script."""
    text = pathlib.Path(ROOT, "examples", path).read_text("utf-8").split("\nexec ")[1]
    return text.replace("$port", "$PORT")


def manual_rows() -> dict[str, Row]:
    rows = {heading: Row(command) for heading, command in recipes().items()}
    del rows["4. Connect the hosts"]  # needs systemd: tests/interop/systems/nginx.py
    del rows["Start a service while the cluster is down"]  # only seeds an image
    for heading in ("Reload a service without restarting it", "Containers"):
        rows[heading].application, rows[heading].workers = "/srv/server --post", 1
    rows["Applications that watch their files"].application = "/srv/server --inotify"
    job = rows["Pass settings as environment variables"]
    job.host = job.host.replace("/base", "/web").replace("printenv LOG_LEVEL", "/srv/server --env")
    return rows


class Deployment:
    """One row, with its own directory and prefix."""

    def __init__(self, cluster: AppCluster, number: int, row: Row) -> None:
        assert cluster.app
        self.cluster, self.row, self.port = cluster, row, ports.take()
        self.prefix = f"/app{number}" if row.host else "/app"
        self.directory = pathlib.Path(cluster.folder, f"host{number}")
        self.directory.mkdir()
        self.processes: list[Running] = []
        self.environment = dict(
            cluster.app.environment, CONF=f"{self.directory}/conf", PORT=str(self.port),
            KVCTL_CONTEXT=os.path.dirname(cluster.app.credentials()["cert"]),
            PYTHONPATH=f"{ROOT}/cli/python:{ROOT}/examples/python")
        self.grant(self.prefix)
        if "/base" in row.host:
            self.grant("/base")
            cluster.kvctl("put", "/base/server.ini", "overridden")
        if "--pipe" in row.host:
            self.shell("age-keygen -o host.key")

    def grant(self, prefix: str) -> None:
        for access, keys in (("read", prefix + "/"), ("readwrite", prefix + ".hosts/")):
            self.cluster.kvctl("role", "grant-permission", "app", access, keys, "--prefix")

    def shell(self, command: str) -> None:
        subprocess.run(command, shell=True, cwd=self.directory, check=True, capture_output=True)

    def run(self, command: str) -> None:
        for pattern, replacement in (
                (r" /(web|app|app/db) ", f" {self.prefix} "), (r"--into \S+", '--into "$CONF"'),
                ("/srv/server", SOURCES + "/server.py"), ("/root/host.key", "host.key"),
                ("localhost:9090", "127.0.0.1:$PORT")):
            command = re.sub(pattern, replacement, command)
        self.processes.append(Running(
            [*WRAPPER, "setsid", "env", "-C", str(self.directory), "sh", "-c", "exec " + command],
            self.environment))

    def start(self) -> None:
        """A sidecar's first command finds no application, as in a new pod."""
        if self.row.host:
            self.run(self.row.host)
            eventually("there are files", (self.directory / "conf").exists, SECONDS, 0.2)
        if self.row.application:
            self.run(self.row.application)

    def stop(self) -> None:
        while self.processes:
            with self.processes.pop(0) as running:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(running.process.pid, signal.SIGTERM)
                running.wait(SECONDS)

    def publish(self, value: str, wait: bool = True) -> Result:
        source = self.directory / "source"
        shutil.rmtree(source, ignore_errors=True)
        for name, text in self.row.files(value).items():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            (source / name).write_text(text, "utf-8")
        if "--pipe" in self.row.host:
            self.shell("f=source/server.ini; age -e -i host.key -o $f.age $f && rm $f")
        options = ["--release", *(["--wait", "50s"] if wait else [])] if self.row.host else []
        return self.cluster.kvctl("import", str(source), "--prefix", self.prefix, *options,
                                  check=value != BAD)

    def replies(self) -> dict[str, str]:
        """By worker. The connections are open at once, or one worker could accept them all."""
        if not self.row.workers:
            return {"": re.findall(r"port[ =](.*)", self.processes[-1].out.decode())[-1]}
        with contextlib.ExitStack() as stack:
            connections = [http.client.HTTPConnection("127.0.0.1", self.port, timeout=SECONDS)
                           for _ in range(self.row.workers)]
            for connection in connections:
                stack.callback(connection.close)
                connection.connect()
            for connection in connections:
                connection.request("GET", "/")
            return {response.getheader("X-Worker", ""): response.read().decode().strip()
                    for response in map(http.client.HTTPConnection.getresponse, connections)}

    def expect(self, value: str) -> None:
        serving: set[str] = set()

        def all_serve() -> bool:
            replies = self.replies()
            assert set(replies.values()) == {value}, replies
            serving.update(replies)
            return len(serving) >= self.row.workers

        eventually("every worker serves " + value, all_serve, SECONDS, 0.1)

    def check_releases(self) -> None:
        self.publish("1", wait=False)
        self.start()
        self.expect("1")
        if self.row.host:
            eventually("the host reports no failure", lambda: '"runs"' in self.cluster.kvctl(
                "get", "--prefix", self.prefix + ".hosts/").stdout, SECONDS, 1)
        for value in "234":
            self.publish(value)
            self.expect(value)
        with timing.within("the return to the previous release", 10):
            result = self.publish(BAD)
            if self.row.host:
                assert result.returncode == 8, result
                assert re.search("refused|rolled back", result.stderr), result
            else:  # settings do not report to the writer
                eventually("every worker logs the rejection", lambda: self.processes[-1].err.count(
                    b"keeping the last valid") >= max(self.row.workers, 1), SECONDS)
            self.expect("4")

    def check_restart(self) -> None:
        self.stop()
        self.start()
        self.expect("4")


class Case(unittest.TestCase):
    def build(self, *command: str, cwd: str = BUILT) -> None:
        os.makedirs(BUILT, exist_ok=True)
        subprocess.run(command, cwd=cwd, check=True, timeout=900)

    def save_program(self, language: str, name: str) -> str:
        os.makedirs(BUILT, exist_ok=True)
        pathlib.Path(BUILT, name).write_text(
            block(language + ".md", "Live configuration", language), "utf-8")
        return f"{BUILT}/{name}"

    def check(self, rows: dict[str, Row], writable: tuple[str, ...] = ()) -> None:
        cluster = self.enterContext(AppCluster("delivery-" + self._testMethodName, size=1))
        cluster.start_and_wait()
        cluster.kvctl("role", "revoke-permission", "app", "", "--prefix")
        for prefix in writable:
            cluster.kvctl("role", "grant-permission", "app", "readwrite", prefix, "--prefix")
        hosts = {name: Deployment(cluster, number, rows[name]) for number, name in enumerate(rows)}

        def on_all(step: Callable[[Deployment], None]) -> None:
            with concurrent.futures.ThreadPoolExecutor(len(hosts)) as pool:
                results = {name: pool.submit(step, host) for name, host in hosts.items()}
            failures = [f"{name}: {result.exception()!r}\n"
                        f"{[(one.lines[-8:], one.errors[-8:]) for one in hosts[name].processes]}"
                        for name, result in results.items() if result.exception()]
            if failures:
                self.fail("\n".join(failures))

        self.addCleanup(on_all, Deployment.stop)
        on_all(Deployment.check_releases)
        cluster.members[0].kill()
        on_all(Deployment.check_restart)


class Manual(Case):
    def test_recipes_and_examples(self) -> None:
        self.build("cc", "-o", "release", ROOT + "/cli/lib/examples/release.c", f"-I{ROOT}/cli/lib",
                   f"-L{ROOT}/build", f"-Wl,-rpath,{BUILT}", "-lkvd")
        self.build("ln", "-sf", ROOT + "/build/libkvd.so", "libkvd.so.0")
        self.check({
            **manual_rows(),
            "sidecar": Row(script("sidecar/sidecar.sh"),
                           ROOT + '/examples/sidecar/app.py "$CONF" $PORT', 1, json_files),
            "libkvd": Row(BUILT + '/release /app 900 "$CONF"', workers=0)})

    @unittest.skipUnless(shutil.which("go"), "Go is not installed")
    def test_go_settings(self) -> None:
        self.build("go", "build", "-ldflags=-s -w", "-o", BUILT,
                   self.save_program("go", "settings.go"), cwd=ROOT + "/cli/go")
        self.check({"Go": Row("", BUILT + "/settings", 0, json_files)})


@unittest.skipUnless(os.environ.get("LONG"), "only with make interop")
class Libraries(Case):
    def test_watchers_and_pydantic(self) -> None:
        module = self.enterContext(tempfile.TemporaryDirectory())
        self.build("go", "mod", "init", "viper", cwd=module)
        self.build("go", "get", "github.com/spf13/viper@v1.21.0", cwd=module)
        self.build("go", "build", "-o", BUILT, SOURCES + "/viper.go", cwd=module)
        self.build("npm", "install", "--prefix=.", "--ignore-scripts", "--no-audit", "chokidar@4")
        self.build("/usr/bin/python3", "-m", "venv", "--system-site-packages", "env")
        self.build("env/bin/pip", "install", "-q", "watchfiles==1.*", "pydantic==2.*")
        host, python = recipes()["Applications that watch their files"], BUILT + "/env/bin/python "
        self.check({
            "viper": Row(host, BUILT + "/viper", 1),
            "chokidar": Row(host, "node " + shutil.copy(SOURCES + "/chokidar.js", BUILT), 1),
            "watchfiles": Row(host, python + "/srv/server --watchfiles"),
            "pydantic": Row("", python + self.save_program("python", "app.py"), 0, json_files)})

    def test_spring_boot(self) -> None:
        java = "env CONFIG_DIR=conf java -XX:TieredStopAtLevel=1 -jar %s --server.port=$PORT" % (
            build_spring_boot("delivery-spring"))
        self.check({"Spring Boot": Row(script("spring-boot/reload.sh"), java, 1, spring_files)})

    def check_python(self, command: str) -> None:
        self.build(ROOT + "/deploy/deps", "frameworks")
        self.check({command: Row("", "/usr/bin/python3 -m " + command, 3, json_files)},
                   writable=("/locks/app/scheduler", "/app/last-run"))

    def test_gunicorn(self) -> None:
        self.check_python("gunicorn -c python:gunicorn_app --bind 127.0.0.1:$PORT")

    def test_fastapi(self) -> None:
        self.check_python("uvicorn fastapi_app:app --workers 3 --port $PORT --no-access-log")


if __name__ == "__main__":
    report.main()
