"""A cluster that is installed, monitored and backed up with the guide's commands and settings.

m1, m2 and m3 are machines of tests/operator. The application and the administrator have their own.
Backups are encrypted with age and copied to an object store with rclone. Prometheus evaluates the
shipped alerts, with shortened durations. The caller must be in private namespaces.
"""

import contextlib
import json
import math
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time
import urllib.error
import urllib.request
from typing import Any, Callable, NamedTuple, Optional

import yaml

from tests.harness import manual
from tests.harness.bucket import Bucket
from tests.harness.cluster import ROOT, SERVER, eventually
from tests.harness.managed import tokens_in
from tests.harness.managed_runbook import console_commands, section
from tests.harness.prometheus import Prometheus
from tests.operator.machines import (  # support sets the import path
    CONFIG, HOME, TRUST, Machine, Site, shell)

SECONDS = 120
DISK_SIZE = "2g"
QUOTA = 8 << 20
AGE_KEY = "/etc/kvd/backup.key"
CA_KEY = HOME + "/ca.key"
IMPATIENT = "--dial-timeout 2s --command-timeout 3s"
RULES = pathlib.Path(ROOT, "deploy/prometheus/alerts.yml").read_text("utf-8")

# The store tells the runs of backup-sync apart by their user agent, which is the process ID.
RCLONE = '#!/bin/sh\nexec %s --user-agent $$ "$@"\n'


class Signals(NamedTuple):
    """Each field is a sorted list of names, separated by spaces."""

    unready: str = ""    # the members whose /readyz fails
    unhealthy: str = ""  # those that fail kvctl endpoint health for the application's user
    problems: str = ""   # the kinds of kvctl doctor's findings
    warnings: str = ""   # and of its warnings
    alerts: str = ""


def words(names: Any) -> str:
    return " ".join(sorted(set(names)))


def shortened(rules: str) -> str:
    """Two minutes become a second. A range needs several samples, and gets 3 to 10 seconds."""
    def seconds(match: re.Match[str]) -> int:
        return math.ceil(int(match[1]) * {"m": 1, "h": 60, "d": 1440}[match[2]] / 2)

    rules = re.sub(r"(?<=for: )(\d+)([mhd])", lambda match: "%ds" % seconds(match), rules)
    return re.sub(r"\[(\d+)([mhd])\]", lambda match: "[%ds]" % min(max(seconds(match), 3), 10),
                  rules)


def yaml_block(page: str, heading: str) -> str:
    return section(page, heading).split("```yaml\n")[1].split("```")[0]


def yaml_options(page: str, heading: str, *names: str) -> dict[str, str]:
    block = yaml.safe_load(yaml_block(page, heading))
    return {name: block[name] for name in names}


def kill_programs(machine: Machine) -> None:
    """All in its namespace. `timeout` leaves the member's process group, so that rclone would
    outlive the member; systemd ends the whole control group."""
    own = os.readlink("/proc/%d/ns/net" % machine.holder.pid)
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            if pid != machine.holder.pid and os.readlink("/proc/%d/ns/net" % pid) == own:
                os.kill(pid, signal.SIGKILL)


def power_off(machine: Machine) -> None:
    machine.power_off()
    kill_programs(machine)


class GuidedCluster:
    def __init__(self, logs: str) -> None:
        self.resources = contextlib.ExitStack()
        self.site = self.keep(Site(logs))
        for name in list(self.site.environment):
            if name.upper().startswith(("AWS_", "RCLONE_")) or name.upper().endswith("_PROXY"):
                del self.site.environment[name]
        self.install_program("rclone", (RCLONE % shutil.which("rclone")).encode())
        self.members = [self.new_member(number) for number in (1, 2, 3)]
        self.m1, self.m2, self.m3 = self.members
        self.app, self.admin, self.spare = (self.site.new_machine(False) for _ in range(3))
        self.prompts = {"m1": self.m1, "m2": self.m2, "m3": self.m3, "m4": self.m3,
                        "app": self.app, "admin": self.admin}
        self.tokens: list[str] = []
        self.age_key = subprocess.run(["age-keygen"], capture_output=True, text=True,
                                      check=True).stdout
        self.ca_key = b""
        self.copies_off_site = False
        self.bucket = self.keep(Bucket("10.0.0.254"))
        self.prometheus = self.keep(Prometheus(
            yaml_block("guide/monitoring.md", "Load the alerts"), shortened(RULES)))

    def keep(self, resource: Any) -> Any:
        return self.resources.enter_context(contextlib.closing(resource))

    def close(self) -> None:
        self.resources.close()

    def new_member(self, number: int) -> Machine:
        disk = "/run/disks/m%d" % number
        shell("mkdir -p %s; mount -t tmpfs -o mode=755,size=%s none %s" % (disk, DISK_SIZE, disk))
        member = self.site.new_machine(True)
        self.resources.callback(power_off, member)
        return member

    # ---- commands ----

    def run(self, machine: Machine, command: str) -> "subprocess.CompletedProcess[str]":
        return machine.run("sh", "-c", "cd %s && %s" % (HOME, command))  # type: ignore

    def must(self, machine: Machine, command: str) -> str:
        result = self.run(machine, command)
        assert result.returncode == 0, "%s$ %s\n%s" % (machine, command, result.stdout)
        return result.stdout

    def kvctl(self, arguments: str) -> str:
        return self.must(self.admin, "kvctl " + arguments)

    def follow(self, page: str, heading: str, edit: Callable[[str], str] = str) -> str:
        """Runs a section's commands. The new machine m4 takes the place and address of m3."""
        printed = ""
        for prompt, command in console_commands(page, heading):
            if "TOKEN" in command:
                command = command.replace("TOKEN", self.tokens.pop())
            output = self.must(self.prompts[prompt], edit(command))
            self.tokens += tokens_in(output) or re.findall(r"(?m)^kvdt1_\S+", output)
            printed += output
        assert printed, "%s has no commands under %s" % (page, heading)
        return printed

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        return eventually(what, condition, SECONDS, 0.3)

    # ---- installation ----

    def install_program(self, name: str, content: bytes) -> None:
        path = pathlib.Path("/run/bin", name + ".new")
        path.write_bytes(content)
        path.chmod(0o755)
        path.rename(path.with_suffix(""))

    def install_version(self, build: str) -> None:
        for name in ("kvd", "kvctl"):
            self.install_program(name, pathlib.Path(build, name).read_bytes())

    def install_current_version(self) -> None:
        self.install_version(os.path.dirname(SERVER))

    def create(self, released: Optional[str]) -> None:
        """With the tree of a released version, leaves the off-site copy for after the upgrade."""
        if released:
            self.install_version(released + "/build")
            for member in self.members:
                shutil.copy(released + "/deploy/system/kvd.yaml", member.path(CONFIG))
        self.follow("guide/install.md", "2. Create the cluster")
        self.save_ca_key()
        self.follow("guide/users.md", "Add a user")
        token = self.must(self.m1, "kvctl invite --user root 2>/dev/null")
        self.must(self.admin, "kvctl login " + token)
        self.copies_off_site = not released
        self.equip(*self.members)

    def save_ca_key(self) -> None:
        self.ca_key = self.m1.path(TRUST + "/ca.key").read_bytes()

    def write_age_key(self, machine: Machine) -> None:
        machine.path(AGE_KEY).write_text(self.age_key, "ascii")

    def equip(self, *members: Machine) -> None:
        """Adds the settings that a new machine lacks."""
        for member in members:
            options = {"quota-backend-bytes": str(QUOTA), **yaml_options(
                "guide/monitoring.md", "Serve metrics", "listen-metrics-urls")}
            if self.copies_off_site:
                options.update(self.prepare_off_site_copy(member))
            self.configure(member, {name: value.replace("10.0.0.1", member.address)
                                    for name, value in options.items()})
        for member in members if self.copies_off_site else ():
            self.wait_copied(member)

    def prepare_off_site_copy(self, member: Machine) -> dict[str, str]:
        self.write_age_key(member)
        remotes = member.path("/etc/kvd/rclone/rclone.conf")
        remotes.parent.mkdir(exist_ok=True)
        remote = manual.block("backup.md", "Off-site backups (S3, rsync)", "ini")
        remote, n_endpoints = re.subn(r"(?m)^endpoint = .*", "endpoint = " + self.bucket.url,
                                      remote)
        assert n_endpoints == 1, remote
        remotes.write_text(remote, "ascii")
        options = yaml_options("backup.md", "Encrypt backups", "backup-pipe", "backup-pipe-back")
        options["backup-pipe"] = options["backup-pipe"].replace(
            "age1...", re.findall(r"age1\w+", self.age_key)[0])
        return {**options,
                **yaml_options("guide/backups.md", "Copy backups off-site", "backup-sync")}

    def wait_copied(self, member: Machine) -> None:
        """Until the bucket has the member's newest full backup, and the history beside it."""
        def is_copied() -> bool:
            newest = max(member.path("/var/backups/kvd").glob("*/*.db.piped"),
                         key=lambda path: path.name)
            return all("kvd/%s/%s" % (newest.parent.name, name) in self.bucket.objects
                       for name in (newest.name, "history"))

        self.wait("the bucket has a backup of %s" % member, is_copied)

    def configure(self, member: Machine, options: dict[str, Any]) -> None:
        """Sets options, removes those that are None, and restarts the member."""
        text = member.path(CONFIG).read_text("utf-8")
        for name, value in options.items():
            text = re.sub(r"(?m)^%s:.*\n" % name, "", text)
            text += "" if value is None else "%s: %s\n" % (name, json.dumps(value))
        member.path(CONFIG).write_text(text, "utf-8")
        self.restart(member)

    def restart(self, member: Machine) -> None:
        member.stop()
        member.start()
        self.wait("%s is ready" % member, lambda: self.is_ready(member))

    def lead(self, member: Machine) -> None:
        self.wait("%s leads" % member, lambda: self.metric(member, "etcd_server_is_leader") or
                  not self.kvctl("move-leader %s" % member))

    # ---- observation ----

    def page(self, member: Machine, path: str) -> str:
        with urllib.request.urlopen("http://%s:2381%s" % (member.address, path),
                                    timeout=3) as reply:
            return str(reply.read().decode())

    def metric(self, member: Machine, name: str) -> float:
        return float(re.findall(r"(?m)^%s (\S+)" % name, self.page(member, "/metrics"))[0])

    def is_ready(self, member: Machine) -> bool:
        try:
            return self.page(member, "/readyz") == "ok\n"
        except (urllib.error.URLError, OSError):
            return False

    def report(self, machine: Machine, arguments: str) -> tuple[bool, Any]:
        """Whether kvctl failed, and its JSON."""
        result = self.run(machine, "kvctl %s %s -w json 2>/dev/null" % (IMPATIENT, arguments))
        return result.returncode != 0, json.loads(result.stdout)

    def signals(self) -> tuple[Signals, str]:
        """Also returns the texts behind them. A pending alert appears as NAME:pending."""
        names = {"https://%s:2379" % member.address: member.name for member in self.members}
        fails, endpoints = self.report(self.app, "endpoint health")
        unhealthy = [names[one["endpoint"]] for one in endpoints if not one["health"]]
        assert len(endpoints) == 3 and fails == bool(unhealthy), endpoints
        fails, doctor = self.report(self.admin, "doctor")
        assert fails == bool(doctor["findings"]), doctor
        texts = [one["text"] for one in doctor["findings"] + doctor["warnings"]]
        return Signals(
            words(member.name for member in self.members if not self.is_ready(member)),
            words(unhealthy), words(one["kind"] for one in doctor["findings"]),
            words(one["kind"] for one in doctor["warnings"]), words(self.alerts())
        ), "\n".join(texts + [one["error"] for one in endpoints if not one["health"]])

    def alerts(self) -> set[str]:
        return {name if state == "firing" else name + ":pending"
                for name, state in self.prometheus.alerts()}

    def wait_evaluated(self) -> None:
        """Until the alerts reflect only what was scraped after this call."""
        def evaluation() -> str:
            return str(self.prometheus.get("rules")["groups"][0]["lastEvaluation"])

        later = "count(timestamp(up) > %f) == 3" % time.time()
        self.wait("Prometheus scrapes", lambda: self.prometheus.query(later))
        seen = {evaluation()}
        self.wait("Prometheus evaluates", lambda: seen.add(evaluation()) or len(seen) > 2)

    def fired_since(self, moment: float) -> set[str]:
        return {one["metric"]["alertname"] for one in self.prometheus.query(
            'last_over_time(ALERTS{alertstate="firing"}[%dms])' % (1000 * (time.time() - moment)))}
