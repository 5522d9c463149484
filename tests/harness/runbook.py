"""Runs the commands of a section of the manual against the setup of external-ca.md.

    @covers("external-ca.md", "Replace a member")
    def test_replace(self, site, steps):
        steps.run("kvctl member replace")                      # on the workstation
        steps.run("systemctl stop", on=site.members[0])        # on a machine, as root

Each step names the beginning of the section's next command, and the test fails if the section has
another command there or commands are left over. The only edits to a command are addresses, paths
and user IDs (Site.localize); systemctl and scp are simulated. What a section says in prose, the
test does itself.

The workstation's user has the administrator's certificate but no access to the machines' files.
The machines have no KVCTL_* variables, and kvd runs there as a third user. Only root can separate
these users; otherwise all three are the caller.

This setup is for the procedures with an external CA. harness/managed_runbook.py has the default.
"""

import atexit
import contextlib
import functools
import glob
import os
import re
import shlex
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

from tests.harness import cluster, ports
from tests.harness.client import etcdrpc, op_put
from tests.harness.secure import KVCTL, SecureCluster, SecureMember

KEYS = 10000
COMMAND_SECONDS = 120
SEPARATES_USERS = os.geteuid() == 0
ROOT_USER = (os.geteuid(), os.getegid())
SERVICE_USER, WORKSTATION_USER = ((379, 379), (380, 380)) if SEPARATES_USERS else (ROOT_USER,) * 2
# Indented lines that are output or data.
NOT_A_COMMAND = re.compile(r"_etcd-|/mnt/backup/|\d{4}-\d\d-\d\d ")


def sections(page):
    """The commands under each heading of a page, with continuation lines joined."""
    with open(os.path.join(cluster.ROOT, "docs", page), encoding="utf-8") as file:
        parts = re.split(r"^#+ (.*)\n", file.read(), flags=re.MULTILINE)
    found = {}
    for heading, text in zip(parts[1::2], parts[2::2]):
        lines = re.findall(r"^ {4,}(?:\$ )?(\S.*)", re.sub(r"\\\n +", "", text), re.MULTILINE)
        found[heading] = [line for line in lines if not NOT_A_COMMAND.match(line)]
    return found


def install_block(heading):
    """The first code block under a heading of external-ca.md."""
    with open(os.path.join(cluster.ROOT, "docs", "external-ca.md"), encoding="utf-8") as file:
        return re.search(r"^## %s\n.*?```\w+\n(.*?)```" % re.escape(heading), file.read(),
                         re.MULTILINE | re.DOTALL)[1]


def substitute(command, table):
    command = re.sub("|".join(map(re.escape, table)), lambda found: table[found[0]], command)
    assert "10.0.0." not in command, "an address is not mapped to this site: " + command
    return command


def copy_data(member):
    subprocess.run(["cp", "-a", member.data_dir, member.data_dir + ".copy"], check=True)


def roll_back(member):
    shutil.rmtree(member.data_dir)
    os.rename(member.data_dir + ".copy", member.data_dir)


@functools.cache
def programs():
    """A directory with kvd and kvctl that all users can reach, which the build tree may not be."""
    directory = tempfile.mkdtemp(prefix="kvd-programs-")
    atexit.register(shutil.rmtree, directory)
    os.chmod(directory, 0o755)
    for name, program in (("kvd", cluster.SERVER), ("kvctl", KVCTL)):
        os.chmod(shutil.copy(program, os.path.join(directory, name)), 0o755)
    return directory


def become(user):
    """The prefix that runs a command as a user."""
    ids = ["--reuid=%d" % user[0], "--regid=%d" % user[1], "--clear-groups"]
    return cluster.WRAPPER + (ids if user != ROOT_USER else [])


def make_directory(path, user, mode):
    os.makedirs(path, exist_ok=True)
    os.chown(path, *user)
    os.chmod(path, mode)


def give(path, user):
    subprocess.run(["chown", "-R", "%d:%d" % user, path], check=True)


class Machine(SecureMember):
    """A member whose files are those of the package, below a root directory of its own."""

    def __init__(self, name, folder, server=cluster.SERVER):
        super().__init__(name, folder, server)
        self.root = os.path.join(folder, name)
        self.data_dir = self.root + "/var/lib/kvd"
        self.backup_dir = self.root + "/var/backups/kvd"
        self.config = self.root + "/etc/kvd/kvd.yaml"
        self.local_port, self.metrics_port = ports.take(), ports.take()
        for path in ("", "/etc", "/etc/kvd", "/run", "/var", "/var/lib", "/var/log",
                     "/var/backups"):
            make_directory(self.root + path, ROOT_USER, 0o755)
        make_directory(self.root + "/root", ROOT_USER, 0o700)
        for path in (self.data_dir, self.backup_dir, self.root + "/var/log/kvd"):
            make_directory(path, SERVICE_USER, 0o700)

    def take_certificate(self, name):
        for source, target, mode in (("ca.crt", "ca.crt", 0o644),
                                     (name + ".crt", "member.crt", 0o644),
                                     (name + ".key", "member.key", 0o640)):
            path = shutil.copy(os.path.join(self.pki, source), self.root + "/etc/kvd/" + target)
            os.chown(path, ROOT_USER[0], SERVICE_USER[1])
            os.chmod(path, mode)

    def configure(self, text):
        """Adds YAML to the configuration file, replacing the settings that it names."""
        if os.path.exists(self.config):
            with open(self.config, encoding="utf-8") as file:
                text = file.read() + text
        settings = {found[1]: found[0]
                    for found in re.finditer(r"^([\w-]+):.*\n(?: .*\n)*", text, re.MULTILINE)}
        with open(self.config, "w", encoding="utf-8") as file:
            file.write("".join(settings.values()))
        os.chmod(self.config, 0o644)


class Site(SecureCluster):
    """Three members, a fourth machine that is not a member, and a workstation. Machine N stands
    for the manual's 10.0.0.N. Where a method takes a machine, None is the workstation."""

    member_type = Machine

    def __init__(self, name):
        super().__init__(tempfile.mkdtemp(prefix="kvd-runbook-%s-" % name), size=4)
        self.machines = list(self.members)
        self.spare = self.members.pop()
        self.keys = {b"/app/%05d" % i: b"value %d" % i for i in range(KEYS)}
        self.replacements = {}  # further example values of the manual, and the real ones
        for path in ("", "mnt", "var"):
            make_directory(self.path(path), ROOT_USER, 0o755)
        make_directory(self.path("var/tmp"), ROOT_USER, 0o1777)
        make_directory(self.path("mnt/backup"), SERVICE_USER, 0o700)
        for path in ("workstation", "backup"):
            make_directory(self.path(path), WORKSTATION_USER, 0o700)
        give(shutil.copytree(self.pki, self.path("workstation/certs")), WORKSTATION_USER)
        template = install_block("3. Configuration")
        for number, machine in enumerate(self.machines, 1):
            machine.configure(self.localize(template.replace("@", str(number)), machine))

    def close(self, keep=False):
        self.members = self.machines
        super().close(keep)
        if keep:
            print("--- the site's files are in " + self.folder, flush=True)
            return
        shutil.rmtree(self.folder, ignore_errors=True)  # a --backup-sync command may still write

    def path(self, relative):
        return os.path.join(self.folder, relative)

    def start(self, *members):
        """As the unit does, with its StateDirectory."""
        for member in members or self.members:
            make_directory(member.data_dir, SERVICE_USER, 0o700)
            self.serve("kvd --config-file " + member.config, member)

    def bootstrap(self):
        """Runs the guide's command on all members at once, because each waits for the others."""
        command = re.search(r"ssh root@\S+ (.* bootstrap .*)",
                            install_block("4. Start the cluster"))[1]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda one: self.must(self.localize(command, one), one), self.members))

    def populate(self):
        """Bootstraps unless a member is running, starts the others, enables authentication and
        writes the keys."""
        if not self.running():
            self.bootstrap()
        for member in self.members:
            if not member.running():
                self.start(member)
        self.wait_ready()
        self.must("set -e\n" + install_block("5. Authentication"))
        self.write(self.keys)

    def client(self, member=None):
        """A client with the administrator's certificate."""
        return (member or self.running()[0]).client

    def write(self, keys):
        client, pairs = self.client(), list(keys.items())
        for i in range(0, len(pairs), 128):
            client.txn(success=[op_put(*pair) for pair in pairs[i:i + 128]], timeout=30)

    def check(self, *voters):
        """Exactly these members vote, and each has all keys, accepts writes and checks users."""
        self.wait_ready(*voters)

        def listed():
            reply = voters[0].client.call("Cluster/MemberList", etcdrpc.MemberListRequest())
            return sorted((one.name, list(one.peerURLs)) for one in reply.members)

        expected = sorted((member.name, [member.peer_url]) for member in voters)
        cluster.eventually("the members are %s" % expected, lambda: listed() == expected)
        for member in voters:
            self.wait_writable(member)
            found = {pair.key: pair.value for pair in member.client.prefix(b"/app/").kvs}
            assert found == self.keys, "%s has %d keys" % (member.name, len(found))
            denied = self.shell("KVCTL_CERT=certs/app.crt KVCTL_KEY=certs/app.key KVCTL_ENDPOINTS="
                                + member.client_url + " kvctl get /other")
            assert "permission denied" in denied.stderr, denied.stderr

    def environment(self, machine):
        variables = dict(cluster.environment(), PATH=programs() + os.pathsep + os.environ["PATH"],
                         TMPDIR=self.path("var/tmp"), KVCTL_COMMAND_TIMEOUT="30s",
                         KVCTL_CONTEXTS_FILE=self.path("no-contexts.json"))
        if machine is not None:
            return dict(variables, **machine.variables)
        return dict(variables, KVCTL_ENDPOINTS=",".join(one.client_url for one in self.members),
                    KVCTL_CACERT="certs/ca.crt", KVCTL_CERT="certs/root.crt",
                    KVCTL_KEY="certs/root.key")

    def localize(self, command, machine):
        """Replaces the manual's addresses, paths and users with those of this site."""
        table = {"/" + path: self.path(path) for path in ("mnt/backup", "backup/", "var/tmp/")}
        if machine is not None:
            for path in ("/etc/kvd", "/var/lib/kvd", "/var/backups", "/var/log/kvd", "/run"):
                table[path] = machine.root + path
            table.update({"127.0.0.1:2379": "127.0.0.1:%d" % machine.local_port,
                          " ...": " --config-file " + machine.config,
                          "runuser -u kvd --": shlex.join(become(SERVICE_USER)),
                          "-o kvd -g kvd": "-o %d -g %d" % SERVICE_USER,
                          "kvd:kvd": "%d:%d" % SERVICE_USER})
        for number, one in enumerate(self.machines, 1):
            for port, real in ((2379, one.client_port), (2380, one.peer_port),
                               (2381, one.metrics_port)):
                table["10.0.0.%d:%d" % (number, port)] = "127.0.0.1:%d" % real
        return substitute(command, {**table, **self.replacements})

    def spawn(self, command, machine=None, service=False, start=subprocess.Popen, **streams):
        """On a machine as root or, with service, as the user kvd."""
        user, directory = ((WORKSTATION_USER, self.path("workstation")) if machine is None else
                           (SERVICE_USER, machine.root) if service else
                           (ROOT_USER, machine.root + "/root"))
        return start(become(user) + ["bash", "-o", "pipefail", "-c", command],
                     cwd=directory, env=self.environment(machine), text=True, **streams)

    def shell(self, command, machine=None, typed="", service=False):
        with self.spawn(command, machine, service, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                        stderr=subprocess.PIPE) as process:
            try:
                output = process.communicate(typed, COMMAND_SECONDS)
            finally:
                process.kill()
        return subprocess.CompletedProcess(command, process.returncode, *output)

    def must(self, command, machine=None, **more):
        """The output of a command that must succeed."""
        done = self.shell(command, machine, **more)
        assert done.returncode == 0, "%s: exit code %d: %s" % (
            command, done.returncode, done.stderr[-2000:])
        return done.stdout

    def kvctl(self, *arguments, on=None):
        return self.must(shlex.join(["kvctl", *arguments]), on)

    def serve(self, command, machine):
        """Makes a kvd command line the machine's server process."""
        self.spawn("exec " + command, machine, service=True, start=machine.spawn)

    def systemctl(self, command, machine):
        verb = re.fullmatch(r"systemctl (start|stop|restart) kvd", command)[1]
        if verb != "start" and machine.running():
            assert machine.terminate() == 0
        if verb != "stop":
            self.start(machine)

    def scp(self, command):
        """Copies into a directory. Each side acts with the permissions of its own user."""
        def side(word):
            remote = re.fullmatch(r"root@10\.0\.0\.(\d):(.*)", word)
            machine = self.machines[int(remote[1]) - 1] if remote else None
            path = self.localize(remote[2] if remote else word, machine)
            return machine, os.path.join(self.path("workstation"), path)

        *sources, (receiver, target) = map(side, [word for word in shlex.split(command)[1:]
                                                  if word != "-r"])
        for sender, pattern in sources:
            for path in glob.glob(pattern) or [pattern]:
                with self.spawn("tar -c -C %s %s" % os.path.split(path), sender,
                                stdout=subprocess.PIPE) as send, \
                        self.spawn("tar -x --no-same-owner -C " + target, receiver,
                                   stdin=send.stdout) as receive:
                    assert receive.wait(COMMAND_SECONDS) == 0, command
                assert send.returncode == 0, command


class Steps:
    """The commands of one section that have not run yet."""

    def __init__(self, site, page, heading):
        self.site = site
        self.left = sections(page)[heading]

    def pop(self, beginning):
        """The next command as it is written."""
        assert self.left and self.left[0].startswith(beginning), \
            "expected %r, but the manual continues with %r" % (beginning, self.left[:1])
        return self.left.pop(0)

    def take(self, beginning, on=None):
        """The next command, localized for a machine or the workstation."""
        return self.site.localize(self.pop(beginning), on)

    def execute(self, command, on=None, **more):
        if command.startswith("systemctl "):
            return self.site.systemctl(command, on)
        if command.startswith("scp "):
            return self.site.scp(command)
        return self.site.must(self.site.localize(command, on), on, **more)

    def run(self, beginning, on=None, **more):
        """Runs the next command, which must succeed; returns its output."""
        return self.execute(self.pop(beginning), on, **more)

    def run_for_each(self, beginning, machines, on_workstation=False):
        """Runs the next command once per machine, which takes the place of the example's m1."""
        command = self.pop(beginning)
        for machine in machines:
            number = self.site.machines.index(machine) + 1
            self.execute(re.sub(r"(--name m|(?:urls https://|root@)10\.0\.0\.)1",
                                r"\g<1>%d" % number, command), None if on_workstation else machine)

    def serve(self, beginning, on):
        self.site.serve(self.take(beginning, on), on)


def with_steps(page, heading, open_site):
    """Decorates a test method that takes a site and the Steps of the section."""
    def decorate(method):
        @functools.wraps(method)
        def test(self):
            with open_site(method.__name__[len("test_"):]) as site:
                steps = Steps(site, page, heading)
                method(self, site, steps)
                self.assertEqual(steps.left, [], "commands of the manual that did not run")
        return test
    return decorate


def covers(page, heading, populate=True):
    """Like with_steps, on a Site."""
    @contextlib.contextmanager
    def open_site(name):
        with Site(name) as site:
            if populate:
                site.populate()
            yield site

    return with_steps(page, heading, open_site)
