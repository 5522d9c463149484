#!/usr/bin/env tests/tools/python
"""Real nginx, started by a wrapper script without exec, goes through good, bad and good releases
with reboots in between. After each step the host's report must match what nginx serves.

Environment: as for test_hosts.py. The last line is "N passed, N failed".
"""

import os
import signal
import subprocess
import urllib.request

from tests.harness import cli as kvctl, ports
from tests.harness.cli import OK
from tests.harness.cli_background import LIMIT
from tests.harness.cli_hosts import HOST, RolloutCase
from tests.harness.cluster import eventually

STAGE = 2
NEEDS = ["servers"]

CONFIGURATION = """daemon off;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp;
    uwsgi_temp_path tmp; scgi_temp_path tmp;
    server { %s 127.0.0.1:%d; return 200 %s; }
}
"""
# Like many start scripts, it hides the exit code of the server.
WRAPPER = """echo starts "$(grep -o 'v[0-9]' "$KVD_RELOAD_DIR/server.conf")"
'%s' -e stderr -p '%s' -c "$KVD_RELOAD_DIR/server.conf"
echo stopped
"""


class Nginx(RolloutCase):
    def setUp(self):
        super().setUp()
        nginx = subprocess.run([os.path.join(kvctl.ROOT, "tests/tools/unpacked"), "nginx", "nginx"],
                               check=True, text=True, stdout=subprocess.PIPE).stdout.strip()
        self.port = ports.take()
        self.write("start", WRAPPER % (nginx, self.folder))

    def boot(self):
        return self.host("web-1", "--backup", self.path("backup"), "--settle", "3s",
                         program="sh %s; exit $?" % self.path("start"))

    def served(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open("http://127.0.0.1:%d/" % self.port, timeout=LIMIT) as response:
                return response.read().decode()
        except OSError:
            return None

    def power_cut(self):
        group = os.getpgid(int(self.read("nginx.pid")))
        self.hosts["web-1"].signal(signal.SIGSTOP)
        os.killpg(group, signal.SIGKILL)
        self.hosts["web-1"].signal(signal.SIGKILL)
        self.hosts["web-1"].wait()
        eventually("nginx is gone", lambda: self.served() is None)
        self.wipe("web-1")
        self.out("del", self.prefix + ".hosts/web-1")  # so that the next report is a new one

    def publish(self, name, *args, directive="listen"):
        return self.release(name, CONFIGURATION % (directive, self.port, name), *args).returncode

    def expect_state(self, release, wanted, state):
        self.reports("web-1", release=release, wanted=wanted, state=state, trying=None)
        eventually("nginx serves " + release, lambda: self.served() == release)
        self.status(OK if state == "runs" else HOST)
        self.assertIn("return 200 %s;" % release, self.read("backup/server.conf"))

    def test_good_bad_and_good_releases_with_reboots(self):
        self.publish("v1")
        first = self.boot()
        self.expect_state("v1", "v1", "runs")
        self.assertEqual(self.publish("v2", "--wait", "60s"), OK)
        self.assertEqual(self.served(), "v2")
        self.assertEqual(self.publish("v3", "--wait", "60s", directive="lisen"), HOST)
        self.expect_state("v2", "v3", "failed")

        self.power_cut()
        second = self.boot()
        self.expect_state("v2", "v3", "failed")
        self.assertEqual(self.publish("v4", "--wait", "60s"), OK)
        self.expect_state("v4", "v4", "runs")

        self.power_cut()
        third = self.boot()
        self.expect_state("v4", "v4", "runs")

        self.power_cut()
        self.publish("v5", directive="lisen")
        fourth = self.boot()
        self.expect_state("v4", "v5", "failed")

        hosts = (first, second, third, fourth)
        self.assertEqual(
            [[line.split()[1] for line in host.lines if "starts" in line] for host in hosts],
            [["v1", "v2", "v3", "v2"], ["v2", "v4"], ["v4"], ["v5", "v4"]])
        self.assertNotIn("already in use", "".join(line for host in hosts for line in host.errors))


if __name__ == "__main__":
    kvctl.main(own_server=True)
