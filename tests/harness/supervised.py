"""Containers without an engine: each is a kvd supervise with its own loopback address and volume.

They share the join secret and the backup directory, as in the Compose file.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import urllib.error
import urllib.request
from typing import Any, Optional

from tests.harness import exits, ports
from tests.harness.cluster import SERVER, WRAPPER
from tests.harness.managed import Result, User

COMMAND_SECONDS = 150
SLOW_MACHINE = {"KVD_HEARTBEAT_INTERVAL": "200", "KVD_ELECTION_TIMEOUT": "2000"}


class Container(User):
    """As a User, it is the administrator of `exec`."""

    timeout = "30s"

    def __init__(self, deployment: "Deployment", number: int) -> None:
        self.deployment = deployment
        self.name = "kvd-%d" % number
        self.host = "127.%d.%d.%d" % (*divmod(deployment.port, 256), number + 1)
        self.endpoint = "%s:%d" % (self.host, deployment.port)
        self.volume = deployment.folder / self.name
        self.log_path = deployment.logs / (self.name + ".log")
        self.variables: dict[str, str] = {}
        self.wrapper = WRAPPER
        self.process: Any = None
        super().__init__(str(self.volume / "member"))
        self.erase()

    def __str__(self) -> str:
        return self.name

    @property
    def environment(self) -> dict[str, str]:
        return {**super().environment, **SLOW_MACHINE, "KVD_NAME": self.name,
                "KVD_JOIN_ADDRESSES": ",".join(one.endpoint for one in self.deployment.containers),
                "KVD_JOIN_ADDRESS": self.endpoint, "KVD_JOIN_DIR": self.dir,
                "KVD_JOIN_SECRET_FILE": str(self.deployment.secret_file),
                "KVD_BACKUP_DIR": str(self.deployment.backups), "KVD_AUDIT_LOG": "stderr",
                **self.variables}

    def start(self) -> None:
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [*self.wrapper, SERVER, "supervise"], env=self.environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def stop(self) -> int:
        """Returns the exit code."""
        self.process.terminate()
        return int(self.process.wait(COMMAND_SECONDS))

    def kill(self) -> None:
        """Returns once kvd has released its files."""
        if self.is_up():
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        lock = self.volume / "member/data/LOCK"
        if lock.exists():
            subprocess.run(["flock", lock, "true"], timeout=COMMAND_SECONDS, check=True)

    def is_up(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def erase(self) -> None:
        self.kill()
        shutil.rmtree(self.volume, ignore_errors=True)
        (self.volume / "lost+found").mkdir(parents=True)

    def begin(self, *arguments: str, stdin: Any = subprocess.DEVNULL) -> "subprocess.Popen[str]":
        """Starts kvd as `exec` would. stdout also has what it writes to stderr."""
        return subprocess.Popen([*WRAPPER, SERVER, *arguments], env=self.environment, stdin=stdin,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                start_new_session=True)

    def kvd(self, *arguments: str, check: bool = True, stdin: str = "") -> Result:
        process = self.begin(*arguments, stdin=subprocess.PIPE)
        try:
            output = process.communicate(stdin, COMMAND_SECONDS)[0]
        finally:
            process.kill()
        assert not check or process.returncode == 0, "%s: kvd %s: exit code %d\n%s" % (
            self, " ".join(arguments), process.returncode, output)
        return subprocess.CompletedProcess(arguments, process.returncode, output, "")

    def page(self, path: str) -> tuple[int, str]:
        """The status is 0 if nothing responds."""
        if not self.is_up():
            raise exits.MemberExited("the supervisor of %s has exited:\n%s" % (self, self.log()))
        url = "http://%s:%d%s" % (self.host, self.deployment.port + 2, path)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(url, timeout=30) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError as error:
            return 0, str(error)

    def is_ready(self) -> bool:
        return self.page("/readyz")[0] == 200

    def waits_for(self, text: str) -> bool:
        status, reason = self.page("/readyz")
        return status == 503 and text in reason

    def file(self, name: str) -> pathlib.Path:
        return self.volume / "member" / name

    def log(self) -> str:
        return self.log_path.read_text(encoding="utf-8", errors="replace")


class Deployment:
    def __init__(self, folder: str, size: int = 3, logs: Optional[str] = None) -> None:
        self.folder = pathlib.Path(folder)
        self.logs = pathlib.Path(logs or folder)
        self.secret_file = self.folder / "join/secret"
        self.backups = self.folder / "backups"
        shutil.rmtree(self.folder, ignore_errors=True)
        self.secret_file.parent.mkdir(parents=True)
        self.backups.mkdir()
        self.port = ports.take()  # other tests use the next three ports only on other addresses
        self.containers = [Container(self, number) for number in range(size)]

    def start(self) -> None:
        for container in self.containers:
            if not container.is_up():
                container.start()

    def close(self) -> None:
        for container in self.containers:
            container.kill()
        for container in self.containers:
            exits.check_log(container.name, container.log_path)
