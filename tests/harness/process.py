"""A background process whose output a test inspects while it runs."""

import contextlib
import signal
import subprocess
import threading
from typing import IO, Any, Optional

from tests.harness.cluster import eventually

LIMIT_SECONDS = 30


class Running:
    """`lines` and `errors` hold the lines of stdout and stderr so far; `out` and `err` hold the
    same as bytes. Call stop(), or use a with statement.

    After the process exits, wait() waits up to `drain_seconds` for the end of its output: a child
    that it left behind may keep the pipes open."""

    def __init__(self, command: list[str], env: Optional[dict[str, str]] = None,
                 stderr: int = subprocess.PIPE, drain_seconds: float = LIMIT_SECONDS) -> None:
        self.process: Any = subprocess.Popen(command, stdin=subprocess.PIPE,
                                             stdout=subprocess.PIPE, stderr=stderr, env=env)
        self.drain_seconds = drain_seconds
        self.lines: list[str] = []
        self.errors: list[str] = []
        self.raw_out = bytearray()
        self.raw_err = bytearray()
        self.changed = threading.Condition()
        self.threads = [threading.Thread(target=self.collect, args=output, daemon=True)
                        for output in ((self.process.stdout, self.raw_out, self.lines),
                                       (self.process.stderr, self.raw_err, self.errors))
                        if output[0]]
        for thread in self.threads:
            thread.start()

    def __enter__(self) -> "Running":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def out(self) -> bytes:
        return bytes(self.raw_out)

    @property
    def err(self) -> bytes:
        return bytes(self.raw_err)

    def collect(self, pipe: IO[bytes], raw: bytearray, lines: list[str]) -> None:
        with pipe:
            for line in pipe:
                with self.changed:
                    raw.extend(line)
                    lines.append(line.decode(errors="replace").rstrip("\n"))
                    self.changed.notify_all()

    def say(self, text: str) -> None:
        """Writes to stdin. If the process has exited, its output and exit code show why."""
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(text.encode())
            self.process.stdin.flush()

    def close_input(self) -> None:
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()

    def wait_line(self, text: str, seconds: float = LIMIT_SECONDS) -> str:
        """Returns the first line of stdout that contains the text."""
        return self.wait_among(self.lines, text, seconds)

    def wait_error(self, text: str, seconds: float = LIMIT_SECONDS) -> str:
        """The same for stderr, whose thread can lag behind that of stdout."""
        return self.wait_among(self.errors, text, seconds)

    def wait_among(self, lines: list[str], text: str, seconds: float) -> str:
        try:
            return eventually("a line with %r" % text, lambda: next(
                (line for line in lines if text in line), None), seconds)
        except AssertionError as error:
            raise AssertionError("%s; output: %r" % (error, self.lines + self.errors)) from None

    def wait_lines(self, count: int, seconds: float = 10) -> bool:
        """Returns whether stdout reaches that many complete lines in time."""
        with self.changed:
            return self.changed.wait_for(lambda: self.raw_out.count(b"\n") >= count, seconds)

    def signal(self, number: int) -> None:
        self.process.send_signal(number)

    def interrupt(self) -> int:
        """Sends SIGINT and returns the exit code."""
        self.signal(signal.SIGINT)
        return self.wait()

    def wait(self, seconds: float = LIMIT_SECONDS) -> int:
        code = self.process.wait(seconds)
        for thread in self.threads:
            thread.join(self.drain_seconds)
        return code

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
        self.close_input()
        for thread in self.threads:
            thread.join(LIMIT_SECONDS)
