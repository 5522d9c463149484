#!/usr/bin/env tests/tools/python
"""The commands of docs/hosts.md run as printed, and have the effects that the page describes."""

import json
import signal

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]

SERVER = """#!/bin/sh
settings=$(cat "${2:-$KVD_RELOAD_DIR/server.ini}")
case "$1:$settings:$KVD_RELOAD_DIR" in
--check:prot*) echo 'unknown setting "prot"' >&2; exit 1 ;;
--check:*) exit ;;
--reload:*) echo "reloaded $settings"; exit ;;
*"= 22:"* | *"= 9092:"*web-3) exit 1 ;;
esac
echo "serving $settings"
[ "$1" = --once ] || exec sleep 900
"""

APPLICATION = """
import http.server

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.path, open("/srv/shared/conf/server.ini").read(), flush=True)
        self.send_response(204)
        self.end_headers()

http.server.socketserver.TCPServer(("127.0.0.1", 9090), Handler).serve_forever()
"""


class Hosts(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.create_files()
        self.follow("guide/configuration.md", "Publish a release")
        self.follow("hosts.md", "Permissions for hosts")
        self.run_one_host()
        self.reject_releases()
        self.roll_out()
        self.resume_and_retire()
        self.use_layers()
        self.use_other_directories()
        self.start_offline()
        self.assert_followed("hosts.md")
        self.assert_followed("hosts-reference.md")

    def create_files(self):
        for prompt in ("admin", "app"):
            self.must(prompt, "mkdir srv && mount --bind srv /srv")
        self.must("admin", "mkdir /srv/conf /srv/base && echo 'port = 8080' >/srv/conf/server.ini"
                           " && echo LOG_LEVEL=info >/srv/base/common.env")
        self.file("/root/srv/server").write_text(SERVER, "ascii")
        self.file("/root/srv/server").chmod(0o755)
        self.file("/root/application.py").write_text(APPLICATION, "ascii")

    def file(self, name):
        return self.machines["app"].path(name)

    def wait_file(self, name):
        eventually(name + " exists", self.file(name).exists, SECONDS)

    def wait_verdict(self, host, *verdicts):
        def has_verdict():
            status = self.must("admin", "kvctl release status /web -w json 2>/dev/null || true")
            self.assertIn({one["name"]: one["verdict"]
                           for one in json.loads(status)["hosts"]}.get(host), verdicts, status)
            return True

        eventually("%s is one of %s" % (host, verdicts), has_verdict, SECONDS, 0.5)

    def wait_started(self):
        self.background[-1].wait_line("serving", SECONDS)
        self.wait_verdict("app", "trying", "applied")

    def stop(self, host=None):
        host = host or self.background[-1]
        host.signal(signal.SIGTERM)
        host.wait(SECONDS)

    def start_host(self, name, directory, verdict):
        """With --each, its trials take no time."""
        host = self.start("app", "kvctl reload --prefix /web --name %s --into /var/lib/%s"
                                 " --at-most 1 --each -- /srv/server --once" % (name, directory))
        self.wait_verdict(name, verdict)
        return host

    def run_one_host(self):
        self.follow("hosts.md", "Restart a service when its configuration changes",
                    before={"status": lambda: self.wait_verdict("app", "applied")})
        self.background[-1].wait_line("serving port = 8080", SECONDS)
        self.stop()
        self.follow("hosts.md", "Reload a service without restarting it")
        self.background[-1].wait_line("reloaded port = 8080", SECONDS)
        self.wait_verdict("app", "applied")
        self.stop()
        self.follow("hosts.md", "Applications that watch their files")
        self.wait_verdict("app", "applied")
        self.stop()

    def reject_releases(self):
        self.follow("hosts.md", "Validate a configuration before it is applied",
                    failing="import", before={"import": self.wait_started})
        host = self.background[-1]
        self.assertEqual(host.lines, ["serving port = 8080"])
        self.follow("hosts.md", "Roll back automatically when the program crashes",
                    failing="import")
        host.wait_lines(2, SECONDS)
        self.assertEqual(host.lines, ["serving port = 8080"] * 2)
        self.stop()

    def assert_ports(self, *ports):
        self.assertEqual([self.file("/var/lib/%s/server.ini" % name).read_text("ascii")
                          for name in ("web-conf", "web-2", "web-3")],
                         ["port = %d\n" % port for port in ports])

    def roll_out(self):
        self.healthy = self.start_host("web-2", "web-2", "applied")
        self.faulty = self.start_host("web-3", "web-3", "applied")
        self.follow("hosts.md", "Canary releases", before={
            "import": self.wait_started, "switch": lambda: self.assert_ports(9090, 8080, 8080)})
        self.assert_ports(9090, 9090, 9090)
        self.stop()
        self.follow("hosts.md", "Rolling restarts", before={"import": self.wait_started})
        self.assert_ports(9091, 9091, 9091)

    def resume_and_retire(self):
        # Only web-3 runs at the switch, so that it is the first to try the release.
        for host in (self.background[-1], self.healthy):
            self.stop(host)
        self.must("admin", "echo 'port = 9092' >/srv/conf/server.ini &&"
                           " kvctl import /srv/conf --prefix /web --release-id v6")
        self.wait_verdict("web-3", "rejected")
        eventually("web-3 halts the rollout", lambda: '"failures":[' in self.must(
            "admin", "kvctl get --prefix /web.hosts/"), SECONDS, 0.3)
        self.start_host("web-2", "web-2", "halted")
        self.start_host("app", "web-conf", "halted")
        self.assert_ports(9091, 9091, 9091)
        self.follow("hosts.md", "Resume a stuck or halted rollout", failing="status",
                    before={"switch": lambda: self.stop(self.faulty)})
        self.assert_ports(9092, 9092, 9091)
        self.follow("hosts.md", "See which hosts run which version")
        self.follow("hosts.md", "Wait for a deployment to finish")
        status = self.follow("hosts.md", "Remove a retired host from the status")[-1]
        self.assertNotIn("web-3", status)
        report = json.loads(self.follow("hosts-reference.md", "Format of a host's report")[0])
        self.assertEqual((report["release"], report["state"]), ("v6", "runs"))
        self.stop()

    def use_layers(self):
        self.follow("hosts.md", "Layers",
                    before={"ls -1": lambda: self.wait_file("/var/lib/web-conf/common.env")})
        self.stop()
        self.follow("hosts.md", "Pass settings as environment variables")

    def use_other_directories(self):
        self.must("app", "mkdir /srv/shared")
        application = self.start("app", "python3 application.py")
        self.follow("hosts.md", "Containers")
        application.wait_line("/-/reload port = 9092", SECONDS)
        self.stop()
        self.follow("hosts.md", "File permissions",
                    before={"stat": lambda: self.wait_file("/var/lib/site-conf/server.ini")})
        self.stop()

    def start_offline(self):
        self.must("app", "rm -r /var/lib/web-conf /var/lib/.web-conf.*")
        self.follow("hosts.md", "Start a service while the cluster is down")
        self.must("app", "mkdir image && cp -a /var/lib/{web-conf,.web-conf.*} image")
        self.must("app", "kvctl export exported --prefix /web")
        self.machines["app"].disconnect()
        for copy in ("--into image/web-conf", "--into empty --backup exported"):
            self.start("app", "kvctl reload --prefix /web %s -- /srv/server" % copy)
            self.background[-1].wait_line("serving port = 9092", SECONDS)


if __name__ == "__main__":
    manual.main()
