"""Runs kvctl member each with a command that hands each turn to the test.

The command reports its arguments over a socket, and exits with the code that the test replies.
"""

import json
import os
import select
import socket
import subprocess
import sys
import tempfile
import time
from typing import Callable, Optional, Sequence

SECONDS = 90
RELAY = """
import json, signal, socket, sys
signal.signal(signal.SIGTERM, signal.SIG_IGN)
link = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
link.sendall(json.dumps(sys.argv[2:]).encode() + b"\\n")
sys.exit(int(link.recv(8) or 99))
"""


class MemberEach:
    """`command` ends before the "--". The relayed command ignores SIGTERM."""

    def __init__(self, command: Sequence[str], environment: dict[str, str],
                 arguments: Sequence[str] = ("{name}",)) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.link: Optional[socket.socket] = None
        self.arguments: list[str] = []
        self.log = tempfile.TemporaryFile()
        self.process = subprocess.Popen(
            [*command, "--", sys.executable, "-IS", "-c", RELAY,
             str(self.listener.getsockname()[1]), *arguments],
            env=environment, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    def __enter__(self) -> "MemberEach":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        for resource in (self.link, self.listener, self.log):
            if resource is not None:
                resource.close()

    def output(self) -> str:
        """A seek would also move the offset at which kvctl writes."""
        return os.pread(self.log.fileno(), 1 << 20, 0).decode()

    def turn(self) -> Optional[str]:
        """Waits for the next command and returns its first argument; None if kvctl has exited."""
        deadline = time.monotonic() + SECONDS
        while not select.select([self.listener], [], [], 0.05)[0]:
            if self.process.poll() is not None:
                return None
            assert time.monotonic() < deadline, self.output()
        self.link = self.listener.accept()[0]
        self.link.settimeout(SECONDS)
        with self.link.makefile() as lines:
            self.arguments = json.loads(lines.readline())
        return self.arguments[0]

    def reply(self, code: int = 0) -> None:
        assert self.link is not None
        with self.link:
            self.link.sendall(b"%d" % code)

    def command_runs(self) -> bool:
        assert self.link is not None
        return not select.select([self.link], [], [], 0)[0]

    def finish(self, action: Callable[[str], object] = str, code: int = 0) -> list[str]:
        """Calls the action in each remaining turn, checks the exit code, and returns the turns."""
        turns = []
        while (name := self.turn()) is not None:
            turns.append(name)
            action(name)
            self.reply()
        assert self.process.returncode == code, (self.process.returncode, self.output())
        return turns
