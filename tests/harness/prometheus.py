"""A real Prometheus server with given rules and scrape jobs."""

import json
import os
import pathlib
import subprocess
import tempfile
import urllib.parse
import urllib.request
from typing import Any

from tests.harness import ports
from tests.harness.cluster import WRAPPER

EVERY_SECOND = "global: {scrape_interval: 1s, evaluation_interval: 1s}\n"


def program() -> str:
    """Downloads it the first time."""
    return subprocess.run(
        [os.path.join(ports.ROOT, "tests/tools/unpacked"), "prometheus", "prometheus"],
        check=True, stdout=subprocess.PIPE, text=True, timeout=300).stdout.strip()


class Prometheus:
    """Scrapes and evaluates every second. `config` finds the rules in alerts.yml."""

    def __init__(self, config: str, rules: str) -> None:
        self.folder = tempfile.TemporaryDirectory()
        self.address = "127.0.0.1:%d" % ports.take()
        folder = pathlib.Path(self.folder.name)
        (folder / "alerts.yml").write_text(rules, encoding="utf-8")
        (folder / "prometheus.yml").write_text(EVERY_SECOND + config, encoding="utf-8")
        self.process = subprocess.Popen(
            WRAPPER + [program(), "--config.file", str(folder / "prometheus.yml"),
                       "--storage.tsdb.path", str(folder / "data"),
                       "--web.listen-address", self.address],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def get(self, path: str, **parameters: str) -> Any:
        url = "http://%s/api/v1/%s?%s" % (self.address, path, urllib.parse.urlencode(parameters))
        with urllib.request.urlopen(url, timeout=30) as reply:
            return json.load(reply)["data"]

    def query(self, expression: str) -> list[Any]:
        return list(self.get("query", query=expression)["result"])

    def alerts(self) -> set[tuple[str, str]]:
        """Names with their states, pending or firing."""
        return {(alert["labels"]["alertname"], alert["state"])
                for alert in self.get("alerts")["alerts"]}

    def firing(self) -> set[str]:
        return {name for name, state in self.alerts() if state == "firing"}

    def close(self) -> None:
        self.process.terminate()
        self.process.wait(60)
        self.folder.cleanup()
