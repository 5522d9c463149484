"""The base of the tests of hosts that follow configuration releases with kvctl reload."""

import json
import os
import shutil
import signal
import stat

from tests.harness.cli import OK, run
from tests.harness.cli_background import Case
from tests.harness.cluster import eventually

HOST = 8  # the exit code when a host rejects a release
PROGRAM = ". \"$KVD_RELOAD_DIR/server.conf\" || exit 3; echo listens on $port; exec sleep 100"
CHECK = "! grep -q 9090 \"$KVD_RELOAD_DIR/server.conf\" || " \
        "{ echo '9090 is taken here' >&2; exit 1; }"


class HostCase(Case):
    def setUp(self):
        super().setUp()
        self.prefix = "/hosts-" + self._testMethodName
        self.hosts = {}

    def tearDown(self):
        for host in self.hosts.values():
            host.signal(signal.SIGTERM)
        for host in self.hosts.values():
            host.wait()
        super().tearDown()

    def host(self, name, *args, program=PROGRAM):
        self.hosts[name] = self.start(
            "reload", "--prefix", self.prefix, "--name", name, "--into", self.path(name),
            "--debounce", "50ms", "--settle", "300ms", *args, "--", "sh", "-c", program)
        return self.hosts[name]

    def stage(self, name, text):
        """Returns the arguments of kvctl import for a release with this server.conf."""
        self.write("conf/server.conf", text)
        return [self.path("conf"), "--prefix", self.prefix, "--release-id", name]

    def release(self, name, text, *args):
        return run(["import", *self.stage(name, text), *args])

    def stop_host(self, name):
        self.hosts[name].signal(signal.SIGTERM)
        self.hosts[name].wait()

    def report(self, name):
        """Empty if there is none. Tests poll this, so it does not start kvctl."""
        found = self.client.get((self.prefix + ".hosts/" + name).encode())
        return json.loads(found.value) if found else {}

    def reports(self, name, **fields):
        """Waits for a report with these fields, and returns it. A host reports in the background,
        so its key may appear after its program has started."""
        def matching():
            report = self.report(name)
            assert report and all(report.get(key) == fields[key] for key in fields), report
            return report

        return eventually("%s reports %s" % (name, fields), matching)

    def runs(self, name, release):
        self.reports(name, release=release, wanted=release, state="runs")

    def status(self, code=OK):
        return self.expect(code, "release", "status", self.prefix).stdout.decode()


class RolloutCase(HostCase):
    def contains(self, name, text):
        eventually("%s contains %r" % (name, text), lambda: self.read(name) == text)

    def wipe(self, name):
        """What a reboot does to a directory in memory."""
        for entry in os.listdir(self.folder):
            if entry == name or entry.startswith(".%s." % name):
                path = self.path(entry)
                (shutil.rmtree if os.path.isdir(path) else os.remove)(path)

    def mode(self, name):
        return stat.S_IMODE(os.stat(self.path(name)).st_mode)

    def running_host(self, *args, **kwargs):
        """Releases v1 and starts web-1 with it."""
        self.release("v1", "port=1\n")
        host = self.host("web-1", *args, **kwargs)
        self.runs("web-1", "v1")
        return host

    def rejected(self, name, text):
        result = self.release(name, text, "--wait", "30s")
        self.assertEqual(result.returncode, HOST, result.stdout)
        return result.stderr.decode()
