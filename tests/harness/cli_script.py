"""The base of the kvctl tests that run shell scripts and inspect the resulting keys."""

import subprocess

from tests.harness import cli_relay
from tests.harness.client import Client


class Case(cli_relay.Case):
    def setUp(self) -> None:
        super().setUp()
        self.client: Client = self.member.client
        self.env.update(KVCTL_COMMAND_TIMEOUT="30s", KVCTL_DIAL_TIMEOUT="20s")

    def run_script(self, script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["sh", "-ec", script], env=self.env, cwd=self.cluster.folder,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=120, check=False)

    def exits(self, code: int, script: str, error: str = "") -> str:
        """Checks the exit code and a part of stderr. Returns stdout without its newline."""
        done = self.run_script(script)
        self.assertEqual(done.returncode, code, f"{script}\n{done.stderr}")
        self.assertIn(error, done.stderr)
        return done.stdout.removesuffix("\n")

    def store(self, pairs: dict[str, str], lease: int = 0) -> int:
        """Returns the revision after the writes."""
        puts = [{"request_put": {"key": key.encode(), "value": value.encode(), "lease": lease}}
                for key, value in pairs.items()]
        for start in range(0, len(puts), 128):
            self.client.txn(success=puts[start:start + 128])
        return self.revision()

    def pairs(self, prefix: str) -> dict[str, str]:
        """The names are relative to the prefix."""
        return {kv.key.decode().removeprefix(prefix): kv.value.decode(errors="replace")
                for kv in self.client.prefix(prefix.encode()).kvs}

    def revision(self) -> int:
        return int(self.client.range(b"absent").header.revision)
