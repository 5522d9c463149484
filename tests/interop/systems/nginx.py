#!/usr/bin/env tests/tools/python
"""Follows docs/nginx.md with Debian's nginx under systemd on three hosts, and a cluster from kvd
init. Then tries failures that the page only describes. Needs root.

Every command of a "console" block must succeed, and print the lines below it, if there are any.
"..." stands for any text, and the page's release IDs for the real ones. Every other block is a
file, whose path is the last code span of the paragraph before it.
"""

import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
import unittest
import urllib.request

from tests.harness import ROOT
from tests.harness.cluster import eventually
from tests.harness.managed import ManagedCluster
from tests.harness.secure import KVCTL
from tests.interop.systems import booted, harness

NAMES = ("web-1", "web-2", "web-3")
SITE = "nginx/sites-enabled/default"
BLOCK = re.compile(r"((?:^(?!```).+\n)+)\n```(\w+)\n((?:(?!```).*\n)*)```$", re.MULTILINE)
COMMAND = re.compile(r"^([\w-]+)\$ (.*\n(?:    .*\n)*)((?:(?![\w-]+\$ ).*\n)*)", re.MULTILINE)
RELEASE_ID = r"\b[0-9a-f]{12}\b"
SCP = 'scp() { cp -rL "/run/hosts/web-1${2#root@web-1:}" "$3"; }\n'


def fetch():
    if os.geteuid() != 0 or not os.path.exists(booted.SYSTEMD):
        return None
    program = subprocess.check_output(
        [os.path.join(ROOT, "tests/tools/unpacked"), "nginx-common", "nginx", "nginx"], text=True)
    return str(pathlib.Path(program.strip()).parents[2])


def install_packages(host):
    """Also does what nginx's maintainer scripts would."""
    package = pathlib.Path(harness.program(""))
    shutil.rmtree(host.root / "etc/nginx", ignore_errors=True)
    shutil.copytree(package / "etc/nginx", host.root / "etc/nginx")
    host.install(package / "usr/sbin/nginx", "/usr/sbin/nginx")
    host.install(next(package.glob("**/nginx.service")), "/usr/lib/systemd/system/nginx.service")
    host.install(KVCTL, "/usr/bin/kvctl")
    for directory in ("var/lib/nginx", "var/log/nginx"):
        (host.root / directory).mkdir()
    (host.root / "etc/nginx/sites-enabled/default").symlink_to("../sites-available/default")


def run(script, directory, environment):
    return subprocess.run(["sh", "-c", script], cwd=directory, env=environment, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=900, check=False)


class Visitor(threading.Thread):
    """Requests each host's page until it is stopped, and collects the failures."""

    def __init__(self, hosts):
        super().__init__(daemon=True)
        self.hosts = list(hosts)
        self.lock = threading.Lock()
        self.stopped = threading.Event()
        self.n_requests = 0
        self.failures = []

    def run(self):
        while not self.stopped.wait(0.2):
            with self.lock:
                for host in self.hosts:
                    self.visit(host)

    def visit(self, host):
        self.n_requests += 1
        try:
            urllib.request.urlopen("http://%s/" % host.address, timeout=60).close()
        except ConnectionResetError:
            pass  # an exiting worker closes a connection whose request has not arrived yet
        except OSError as error:
            self.failures.append((host.name, error))

    def avoid(self, host):
        with self.lock:
            self.hosts.remove(host)

    def stop(self):
        self.stopped.set()
        if self.is_alive():
            self.join()


class Tutorial(unittest.TestCase):
    def setUp(self):
        os.umask(0o022)
        booted.create_network()
        self.cluster = ManagedCluster("nginx")
        self.addCleanup(self.cluster.close)
        for member in self.cluster.members:
            member.host = booted.GATEWAY
        self.cluster.start_and_wait()
        self.hosts = {name: booted.Host(name, "10.0.0." + name[-1]) for name in NAMES}
        for host in self.hosts.values():
            self.addCleanup(lambda host=host: print("---- %s\n%s" % (host.name, host.log())))
            self.addCleanup(host.power_off)
            install_packages(host)
            host.boot()
            host.run("systemctl enable --now nginx").check_returncode()
        self.visitor = Visitor(self.hosts.values())
        self.addCleanup(self.visitor.stop)
        self.home = pathlib.Path("/run/dev")
        self.home.mkdir()
        (self.home / ".gitconfig").write_text("[user]\nname = test\nemail = test@example.com\n")
        self.ids = {}  # the real release IDs, by those of the page
        self.tokens = {}
        self.public_keys = []

    # ---- the machines ----

    def on_member(self, script):
        member = self.cluster.members[0]
        return run(script, member.dir, member.environment)

    def on_workstation(self, script):
        repository = self.home / "web"
        return run(SCP + script.replace("PUBLIC_KEYS", " ".join(self.public_keys)),
                   repository if repository.exists() else self.home,
                   {"PATH": booted.PATH, "HOME": str(self.home)})

    def in_job(self, script):
        """Has only a checkout and the page's four variables."""
        home = pathlib.Path("/run/job")
        shutil.rmtree(home, ignore_errors=True)
        subprocess.run(["git", "clone", "-q", self.home / "web", home / "web"], check=True)
        contexts = pathlib.Path(self.cluster.members[0].contexts_file).read_text()
        context = json.loads(contexts)["contexts"]["ci"]
        shown = self.on_member("kvctl context show ci").stdout
        variables = {"KVCTL_" + name.upper(): shutil.copy(context[name], str(home / name))
                     for name in ("cacert", "cert", "key")}
        return run(script, home / "web", dict(
            variables, KVCTL_ENDPOINTS=re.search(r"endpoints\W+(.*)", shown)[1], HOME=str(home),
            PATH=os.path.dirname(KVCTL) + ":" + booted.PATH))

    def running(self):
        return [host for host in self.hosts.values() if host.is_on()]

    # ---- the page ----

    def execute(self, machine, script):
        """Returns the result from each machine that the prompt stands for."""
        script = re.sub(RELEASE_ID, lambda found: self.ids[found[0]], script)
        if "HOST" in script:
            results = [self.on_member(script.replace("HOST", name)) for name in NAMES]
            self.tokens = {name: re.search(r"^\S{40,}$", result.stdout, re.MULTILINE)[0]
                           for name, result in zip(NAMES, results)}
            return results
        if machine.startswith("web"):
            return [host.run(script.replace("TOKEN", self.tokens[host.name]))
                    for host in self.running() if machine in ("web", host.name)]
        return [{"m1": self.on_member, "dev": self.on_workstation, "ci": self.in_job}[machine](
            script)]

    def compare(self, expected, printed):
        pattern = re.escape(expected).replace("\\.\\.\\.\\\n", "(?:.*\n)*?")
        pattern = re.sub(r"(?<=revision\\ )\d+", r"\\d+", pattern.replace(r"\.\.\.", ".*"))
        pattern = re.sub(r"\d+\\ files(\\ \\\(.*?\\\))?",  # they depend on Debian's package
                         r"\\d+ files(?: \\(.*?\\))?", pattern)
        found = re.fullmatch(re.sub(RELEASE_ID, "([0-9a-f]{12})", pattern), printed)
        self.assertTrue(found, "expected:\n%sprinted:\n%s" % (expected, printed))
        for shown, real in zip(re.findall(RELEASE_ID, expected), found.groups()):
            self.assertEqual(self.ids.setdefault(shown, real), real, printed)

    def verify(self, machine, script, expected):
        for result in self.execute(machine, script):
            print("%s$ %s%s" % (machine, script, result.stdout), end="", flush=True)
            self.assertEqual(result.returncode, 0, script + result.stdout)
            self.public_keys += re.findall(r"\bage1\w+", result.stdout)
            if expected:
                self.compare(expected, result.stdout)
        return True

    def type(self, text):
        for command in COMMAND.findall(text):
            if "# repeat" in command[1]:
                eventually(command[1], functools.partial(self.verify, *command))
            else:
                self.verify(*command)

    def save(self, paragraph, text):
        path = re.findall(r"`(\S+)`", paragraph)[-1]
        if path.startswith("/"):
            for host in self.hosts.values():
                host.write(path, text)
        else:
            (self.home / "web" / path).write_text(text)

    def follow_page(self):
        page = pathlib.Path(ROOT, "docs", "nginx.md").read_text(encoding="utf-8")
        blocks = BLOCK.findall(page)
        self.assertEqual(2 * len(blocks), page.count("```"))
        for paragraph, language, text in blocks:
            if "Switch off `web-3`" in paragraph:
                self.visitor.avoid(self.hosts["web-3"])
                self.hosts["web-3"].power_off()
            if "Deploy a change" in paragraph:
                self.visitor.start()
            if language == "console":
                self.type(text)
            else:
                self.save(paragraph, text)

    # ---- beyond the page ----

    def deploy(self, change, code):
        self.type("dev$ %s && git commit -qam change\n" % change)
        self.type('ci$ ./deploy; echo "exit code $?"\n...\nexit code %d\n' % code)

    def serves(self, text):
        self.type("web$ curl -s localhost\n%s\n" % text)
        self.type("web$ curl -fsu anna:opensesame -o /dev/null localhost/private\n")

    def check_permissions(self):
        for command in ("put /nginx/current x", "get /other"):
            self.assertIn("permission denied", self.hosts["web-1"].run("kvctl " + command).stdout)
        for command in ("put /nginx.hosts/web-1 x", "get /other"):
            self.assertIn("permission denied", self.in_job("kvctl " + command).stdout)
        self.assertIn("Permission denied", self.hosts["web-1"].run(
            "setpriv --reuid nobody --regid nogroup --clear-groups cat /var/lib/nginx/htpasswd"
        ).stdout)

    def check_failures_of_the_script(self):
        for change in ("sed -i 's/return 200/return 500/' " + SITE,
                       "echo damaged >nginx/htpasswd.age"):
            self.deploy(change, 8)
            self.serves("version 4")
            self.type('ci$ ./deploy; echo "exit code $?"\n...\nexit code 4\n')
            self.type("dev$ git revert --no-edit HEAD\nci$ ./deploy\n")
            self.serves("version 4")

    def check_reboot_without_the_cluster(self):
        self.visitor.avoid(self.hosts["web-2"])
        self.hosts["web-2"].power_off()
        for member in self.cluster.members:
            member.kill()
        self.hosts["web-2"].boot()
        self.serves("version 4")
        self.cluster.start_and_wait()
        self.deploy("sed -i 's/version 4/version 5/' " + SITE, 0)
        self.type("web$ curl -s localhost # repeat\nversion 5\n")

    def check_stopped_nginx(self):
        self.type("web-2$ systemctl stop nginx\n")
        self.deploy("sed -i 's/version 5/version 6/' " + SITE, 0)
        self.serves("version 6")

    def check_dead_canary(self):
        self.hosts["web-1"].power_off()
        self.deploy("sed -i 's/version 6/version 7/' " + SITE, 8)
        self.serves("version 6")
        self.type("web-2$ echo LABEL=canary >/etc/default/nginx-config\n"
                  "web-2$ systemctl restart nginx-config\n"
                  "ci$ ./deploy\n")
        self.serves("version 7")

    def test_the_tutorial_and_further_failures(self):
        self.follow_page()
        self.check_permissions()
        self.visitor.avoid(self.hosts["web-1"])  # the canary serves an error for a moment
        self.check_failures_of_the_script()
        self.check_reboot_without_the_cluster()
        self.check_stopped_nginx()
        self.check_dead_canary()

        self.visitor.stop()
        self.assertGreater(self.visitor.n_requests, 100)
        self.assertEqual(self.visitor.failures, [])
        self.assertIn("Address already in use", self.hosts["web-3"].log())


if __name__ == "__main__":
    harness.main(fetch, "systemd with root access")
