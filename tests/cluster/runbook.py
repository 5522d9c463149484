"""Runs the commands of a section of the manual against a real cluster.

    @covers("membership.md", "Replace a member")
    def test_replace(self, site, steps):
        steps.run("kvctl member replace", on=site.members[0])

Each step names the beginning of the section's next command, and the test fails if the section has
another command there or commands are left over. The only edits to a command are addresses and
paths (Site.localize). What a section says in prose, such as "stop kvd", the test does itself.
"""

import functools
import os
import re
import shlex
import shutil
import subprocess

import cluster
from client import etcdrpc, op_put
from secure import SecureCluster, SecureMember

KEYS = 10000
PASSWORD = "correct horse"
COMMAND_SECONDS = 120
BUILD = os.path.join(cluster.ROOT, "build")
# Indented lines that are output or data.
NOT_A_COMMAND = re.compile(r"_etcd-|/mnt/backup/|\d{4}-\d\d-\d\d ")

covered = set()  # (page, heading)


def sections(page):
    """The commands under each heading of a page, with continuation lines joined."""
    with open(os.path.join(cluster.ROOT, "docs", page), encoding="utf-8") as file:
        parts = re.split(r"^#+ (.*)\n", file.read(), flags=re.MULTILINE)
    found = {}
    for heading, text in zip(parts[1::2], parts[2::2]):
        lines = re.findall(r"^ {4,}(?:\$ )?(\S.*)", re.sub(r"\\\n +", "", text), re.MULTILINE)
        found[heading] = [line for line in lines if not NOT_A_COMMAND.match(line)]
    return found


class Machine(SecureMember):
    """A member with a configuration file and a working directory that holds its certificates.
    Clients need no certificate; they log in with a password."""

    def __init__(self, name, folder, server=cluster.SERVER):
        super().__init__(name, folder, server)
        self.config = os.path.join(self.files, "kvd.yaml")

    def options(self, initial_cluster, token):
        options = super().options(initial_cluster, token)
        for default in ("--trusted-ca-file", "--initial-cluster-token"):
            del options[default]
        return options

    def configure(self, options):
        with open(self.config, "w", encoding="utf-8") as file:
            for option, value in options.items():
                file.write("%s: '%s'\n" % (option[2:], value.replace("'", "''")))

    def start(self, options):
        self.configure(options)
        super().start({"--config-file": self.config})


class Site(SecureCluster):
    """Three members with TLS, and a fourth machine that is not a member. Machine N stands for the
    manual's 10.0.0.N."""

    member_type = Machine

    def __init__(self, name):
        super().__init__(name, size=4)
        self.machines = list(self.members)
        self.spare = self.members.pop()
        self.password = None
        self.keys = {b"/app/%05d" % i: b"value %d" % i for i in range(KEYS)}
        self.replacements = {}  # further example values of the manual, and the real ones
        self.variables = {}  # of every command
        for machine in self.machines:
            shutil.copytree(self.pki, machine.files, dirs_exist_ok=True)
        for directory in ("backup", "mnt/backup", "var/tmp"):
            os.makedirs(self.path(directory))

    def close(self, keep=False):
        self.members = self.machines
        super().close(keep)

    def path(self, relative):
        return os.path.join(self.folder, relative)

    def populate(self):
        """Starts the members that are not running, enables authentication and writes the keys."""
        for member in self.members:
            if not member.running():
                self.start(member)
        self.wait_ready()
        self.kvctl("user", "add", "root:" + PASSWORD)
        self.kvctl("user", "grant-role", "root", "root")
        self.kvctl("auth", "enable")
        self.password = PASSWORD
        self.write(self.keys)

    def client(self, member=None):
        """A client that is logged in as root."""
        member = member or self.running()[0]
        cluster.eventually("%s accepts a login" % member.name,
                           lambda: member.client.sign_in("root", self.password) or True)
        return member.client

    def answers(self, member):
        if self.password is not None and member.running():
            member.client.sign_in("root", self.password)
        return super().answers(member)

    def write(self, keys):
        client, pairs = self.client(), list(keys.items())
        for i in range(0, len(pairs), 128):
            client.txn(success=[op_put(*pair) for pair in pairs[i:i + 128]], timeout=30)

    def check(self, *voters):
        """Exactly these members vote, and each has all keys, accepts writes and wants a login."""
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
            anonymous = self.shell("KVCTL_USER= KVCTL_PASSWORD= kvctl get /app/ --endpoints "
                                   + member.client_url, member)
            assert "user name is empty" in anonymous.stderr, anonymous.stderr

    def environment(self):
        variables = dict(
            cluster.environment(), PATH=BUILD + os.pathsep + os.environ["PATH"],
            KVCTL_ENDPOINTS=",".join(member.client_url for member in self.members),
            KVCTL_CACERT=os.path.join(self.pki, "ca.crt"), KVCTL_COMMAND_TIMEOUT="30s",
            TMPDIR=self.path("var/tmp"))
        if self.password is not None:
            variables.update(KVCTL_USER="root", KVCTL_PASSWORD=self.password)
        return dict(variables, **self.variables)

    def localize(self, command, machine):
        """Replaces the manual's addresses and paths with those of this site."""
        table = {"/etc/kvd/kvd.yaml": machine.config, "/var/lib/kvd": machine.data_dir,
                 "127.0.0.1:2379": machine.endpoint, " ...": " --config-file " + machine.config}
        for directory in ("mnt/backup", "backup/", "var/tmp/"):
            table["/" + directory] = self.path(directory)
        for number, one in enumerate(self.machines, 1):
            table["10.0.0.%d:2379" % number] = one.endpoint
            table["10.0.0.%d:2380" % number] = "127.0.0.1:%d" % one.peer_port
        table.update(self.replacements)
        command = re.sub("|".join(map(re.escape, table)), lambda found: table[found[0]], command)
        assert "10.0.0." not in command, "an address is not mapped to this site: " + command
        return command

    def spawn(self, command, machine, **streams):
        return subprocess.Popen(cluster.WRAPPER + ["bash", "-o", "pipefail", "-c", command],
                                cwd=machine.files, env=self.environment(), text=True, **streams)

    def shell(self, command, machine, typed=""):
        with self.spawn(command, machine, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                        stderr=subprocess.PIPE) as process:
            try:
                output = process.communicate(typed, COMMAND_SECONDS)
            finally:
                process.kill()
        return subprocess.CompletedProcess(command, process.returncode, *output)

    def kvctl(self, *arguments):
        """The output of a command that is not from the manual and must succeed."""
        done = self.shell(shlex.join(["kvctl", *arguments]), self.machines[0])
        assert done.returncode == 0, "%s: %s" % (done.args, done.stderr)
        return done.stdout

    def serve(self, command, machine):
        """Makes a kvd command line the machine's server process."""
        assert not machine.running(), machine.name + " is already running"
        with open(machine.log_path, "ab") as log:
            machine.process = self.spawn("exec " + command, machine, stdin=subprocess.DEVNULL,
                                         stdout=log, stderr=log)


class Steps:
    """The commands of one section that have not run yet."""

    def __init__(self, site, page, heading):
        self.site = site
        self.left = sections(page)[heading]

    def take(self, beginning, on=None):
        """The next command, localized for a machine (by default the first)."""
        assert self.left and self.left[0].startswith(beginning), \
            "expected %r, but the manual continues with %r" % (beginning, self.left[:1])
        return self.site.localize(self.left.pop(0), on or self.site.machines[0])

    def run(self, beginning, on=None, typed=""):
        """Runs the next command, which must succeed; returns its output."""
        done = self.site.shell(self.take(beginning, on), on or self.site.machines[0], typed)
        assert done.returncode == 0, "%s: exit code %d: %s" % (
            done.args, done.returncode, done.stderr[-2000:])
        return done.stdout

    def serve(self, beginning, on):
        self.site.serve(self.take(beginning, on), on)


def covers(page, heading, populate=True):
    """Decorates a test method that takes a Site and the Steps of the section."""
    covered.add((page, heading))

    def decorate(method):
        @functools.wraps(method)
        def test(self):
            with Site(method.__name__[len("test_"):]) as site:
                steps = Steps(site, page, heading)
                if populate:
                    site.populate()
                method(self, site, steps)
                self.assertEqual(steps.left, [], "commands of the manual that did not run")
        return test
    return decorate
