#!/usr/bin/env tests/tools/python
"""kvd init and kvd join on a machine of their own: default addresses and ports, IPv6, names,
firewalls, and the packaged unit with a simulated systemctl. The tests run in private network and
mount namespaces. tests/deb/page uses the real systemd."""

import contextlib
import fcntl
import os
import pathlib
import pwd
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import unittest
from typing import Iterator

from tests.harness import names, report
from tests.harness.cluster import ROOT, SERVER, environment, eventually, is_kvd
from tests.harness.managed import ManagedCluster, ManagedMember, Result, User, files, run, tokens_in
from tests.harness.secure import KVCTL

STAGE = 2
NEEDS = ["servers"]

NONLOCAL_BIND = "/proc/sys/net/ipv4/ip_nonlocal_bind"

# The unit's user is nobody, and its state is in files beside this script.
SYSTEMCTL = r"""#!/bin/sh
cd "$(dirname "$0")"
echo "$1" >>verbs
case "$1 $2" in
"show --property=SubState")
    if [ -e broken ]; then echo SubState=auto-restart; else echo SubState=running; fi ;;
show*)
    echo "ExecStart={ path=/usr/bin/kvd ; argv[]=/usr/bin/kvd --config-file $PWD/etc/kvd.yaml ; }"
    echo User=nobody
    if [ -e absent ]; then echo LoadState=not-found; else echo LoadState=loaded; fi ;;
enable*) touch enabled ;;
is-enabled*) [ -e enabled ] ;;
stop*)
    [ ! -e pid ] || { kill "$(cat pid)"; flock /var/lib/kvd/LOCK true; rm pid; }
    while [ -n "$(ss -Hltn 'sport = 2379 or sport = 2380')" ]; do sleep 0.05; done ;;
*start*)
    [ -e broken ] || [ -e hangs ] || {
        setpriv --reuid=nobody --regid=nogroup --clear-groups \
            ./kvd --config-file etc/kvd.yaml >log 2>&1 &
        echo $! >pid
    } ;;
esac
"""


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


@contextlib.contextmanager
def changed(change: str, undo: str) -> Iterator[None]:
    try:
        shell(change)
        yield
    finally:
        shell(undo)


def interface(*addresses: str) -> contextlib.AbstractContextManager[None]:
    """A link whose other end is in this namespace too."""
    return changed("ip link add lan type veth peer name far; ip link set far up;"
                   "ip link set lan up;" +
                   "".join("ip address add %s dev lan %s;" % (one, "nodad" * (":" in one))
                           for one in addresses), "ip link delete lan")


def blocked(port: int) -> contextlib.AbstractContextManager[None]:
    """Only for new connections."""
    return changed("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; };"
                   "add rule ip t c tcp dport %d tcp flags syn reject with tcp reset'" % port,
                   "nft delete table ip t")


def bare(member: ManagedMember, *arguments: str, check: bool = True) -> Result:
    """Without the options that the harness adds."""
    member.client_port, member.peer_port = 2379, 2380
    return run([SERVER, *arguments, "--dir", member.dir], member.environment, check)


def listen_urls(member: ManagedMember) -> list[str]:
    """The values for clients and for peers."""
    return re.findall(r"(?m)^listen-\w+-urls: ['\"]?([^'\"\n]+)",
                      pathlib.Path(member.config_file).read_text("ascii"))


isolated = unittest.skipUnless(is_kvd() and names.is_isolated(), "needs kvd and namespaces")


@isolated
class Addresses(unittest.TestCase):
    def setUp(self) -> None:
        assert names.INSIDE in os.environ, "run this file as a program"

    def test_ipv4_ipv6_and_names_on_the_default_ports(self) -> None:
        with ManagedCluster("setup-addresses", size=4) as members, names.Names() as dns, \
                interface("2001:db8::2/64"):
            dns.hosts["m3.example"] = "127.0.0.3"
            for member, host in zip(members.members,
                                    ("127.0.0.1", "2001:db8::2", "m3.example", "::1")):
                member.host = host
            m1, m2, m3, m4 = members.members
            bare(m1, "init", "--address", "127.0.0.1")
            members.start(m1)
            members.wait_ready(m1)
            for member, address in ((m2, "2001:DB8:0::2"), (m3, "m3.example"), (m4, "[::1]:3379")):
                bare(member, "join", members.invite(), "--address", address)
                member.client_port = 3379 if member is m4 else 2379
                members.start(member)
                members.wait_voter(member)
            self.assertEqual(
                sorted(line.split(", ")[3] for line in m2.kvctl("member", "list").stdout.split("\n")
                       if line),
                ["https://127.0.0.1:2380", "https://[2001:db8::2]:2380", "https://[::1]:3380",
                 "https://m3.example:2380"])

    def test_a_name_follows_the_machine_to_another_address(self) -> None:
        with ManagedCluster("setup-name", size=1) as members, names.Names() as dns:
            member = members.members[0]
            member.host = "m1.example"
            with interface("10.0.0.1/24"):
                dns.hosts["m1.example"] = "10.0.0.1"
                bare(member, "init", "--address", "m1.example.")
            with interface("10.0.0.7/24"):
                dns.hosts["m1.example"] = "10.0.0.7"
                members.start(member)
                members.wait_voter(member)
            with interface("10.0.0.1/24"):  # the certificate still lists the first address
                member.kvctl("get", "k", "--context", "kvd", "--endpoints", "https://10.0.0.1:2379")

    def test_a_name_that_debian_maps_to_loopback(self) -> None:
        with ManagedCluster("setup-own-name", size=1) as members, names.Names() as dns, \
                interface("10.0.0.1/24"):
            member = members.members[0]
            member.host = "m1.example"
            dns.hosts["m1.example"] = "127.0.1.1"
            bare(member, "init", "--address", "m1.example")
            members.start(member)
            members.wait_voter(member)
            member.kvctl("get", "k", "--context", "kvd", "--endpoints", "https://10.0.0.1:2379")

    def test_a_restricted_listener_still_serves_the_name_on_this_machine(self) -> None:
        with ManagedCluster("setup-restricted", size=1) as members, names.Names() as dns, \
                interface("10.0.0.1/24"):
            member = members.members[0]
            member.host = "m1.example"
            dns.hosts["m1.example"] = "127.0.1.1"
            restricted = ("--address", "m1.example", "--listen", "10.0.0.1")
            listeners = ["https://10.0.0.1:%d,https://127.0.1.1:%d" % (port, port)
                         for port in (2379, 2380)]
            bare(member, "init", *restricted)
            self.assertEqual(listen_urls(member), listeners)
            members.start(member)
            members.wait_voter(member)
            member.kvctl("put", "k", "v")
            member.terminate()
            bare(member, "init", "--from-survivor", "--listen", "::")
            self.assertEqual(listen_urls(member), ["https://[::]:2379", "https://[::]:2380"])
            bare(member, "init", "--from", member.data_dir, *restricted)
            self.assertEqual(listen_urls(member), listeners)

    def test_a_name_is_served_in_both_families(self) -> None:
        with ManagedCluster("setup-families", size=1) as members, names.Names() as dns, \
                interface("10.0.0.1/24", "10.0.0.2/24", "2001:db8::1/64"):
            member = members.members[0]
            dns.hosts["m1.example"] = ("10.0.0.1", "2001:db8::1")
            bare(member, "init", "--address", "m1.example")
            self.assertCountEqual(listen_urls(member)[0].split(","),
                                  ["https://10.0.0.1:2379", "https://[2001:db8::1]:2379"])
            shutil.rmtree(member.dir)
            bare(member, "init", "--address", "m1.example", "--listen", "10.0.0.1")
            self.assertEqual(listen_urls(member)[0], "https://10.0.0.1:2379")

    def test_a_join_of_another_cluster_forgets_a_purged_address(self) -> None:
        with ManagedCluster("setup-purged", size=1) as members:
            members.start_and_wait()
            purged = members.new_member()
            bare(purged, "init", "--address", "127.0.0.9")
            os.remove(purged.config_file)
            self.assertIn("set up for https://127.0.0.1:2379",
                          bare(purged, "join", members.invite()).stdout)

    def test_a_name_shares_its_ports_with_another_address(self) -> None:
        with ManagedCluster("setup-shared", size=1) as members, names.Names() as dns, \
                interface("10.0.0.1/24", "10.0.0.2/24"), socket.create_server(("10.0.0.1", 2380)):
            dns.hosts["m2.example"] = "10.0.0.2"
            self.assertIn("listens only on 10.0.0.2, because",
                          bare(members.members[0], "init", "--address", "m2.example").stderr)

    def test_a_name_leaves_the_other_addresses_of_a_machine_free(self) -> None:
        with ManagedCluster("setup-several", size=1) as members, names.Names() as dns, \
                interface("10.0.0.1/24", "10.0.0.2/24"):
            dns.hosts["m1.example"] = "10.0.0.1"
            self.assertRegex(bare(members.members[0], "init", "--address", "m1.example").stderr,
                             "listens only on 10.0.0.1, .*--listen ::")

    def test_a_running_clone_with_a_wildcard_listener(self) -> None:
        """The original's address is routed here, but no interface has it."""
        with ManagedCluster("setup-clone", size=2) as members, changed(
                "ip route add local 10.0.0.2 dev lo", "ip route delete local 10.0.0.2 dev lo"):
            m2 = members.members[1]
            m2.host = "10.0.0.2"
            members.start_and_wait()
            clone = members.new_member()
            shutil.copytree(m2.dir, clone.dir, ignore=shutil.ignore_patterns("backups", "*.tmp"))
            for path in map(pathlib.Path, (clone.config_file, clone.contexts_file)):
                path.write_text(re.sub(r"(listen-\w+-urls: https://)10.0.0.2", r"\g<1>0.0.0.0",
                                       path.read_text("ascii").replace(m2.dir, clone.dir)), "ascii")
            with open(clone.data_dir + "/LOCK", "rb") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)  # as a kvd that its cluster does not talk to
                result = run([SERVER, "join", members.invite(), "--dir", clone.dir],
                             clone.environment, check=False)
            self.assertRegex(result.stderr, "clone of member m2.*--force")
            self.assertNotIn("--replace", result.stderr)

    def test_the_default_and_wrong_addresses(self) -> None:
        with ManagedCluster("setup-default", size=2) as members:
            m1, m2 = members.members

            def chosen(*options: str) -> str:
                result = bare(m1, "init", *options, check=False)
                shutil.rmtree(m1.dir)
                return result.stdout.partition("\n")[0] + result.stderr

            self.assertRegex(chosen(), r"https://127.0.0.1:2379\.warning: .* loopback")
            with interface("2001:db8::2/64"):
                self.assertIn("https://[2001:db8::2]:2379.warning: the backups", chosen())
            with interface("10.0.0.1/24", "10.0.1.1/24"), names.Names():
                self.assertIn("several addresses (10.0.0.1, 10.0.1.1); choose", chosen())
                self.assertIn("not an address of this machine", chosen("--address", "10.0.0.9"))
                with changed("echo 1 >" + NONLOCAL_BIND, "echo 0 >" + NONLOCAL_BIND):
                    self.assertRegex(chosen("--address", "10.0.0.9"),
                                     r"https://10.0.0.9:2379\.warning: no interface")
                self.assertIn("https://10.0.0.1:3379.",
                              chosen("--address", " https://10.0.0.1:3379/ "))
                self.assertIn("cannot resolve", chosen("--address", "none.example"))
                self.assertIn("https://10.0.0.9:2379",
                              chosen("--address", "10.0.0.9", "--listen", "10.0.0.1"))
                shell("ip route add default via 10.0.1.254")
                result = bare(m1, "init")
                self.assertRegex(result.stderr, "several addresses .*; using 10.0.1.1,")
                members.start(m1)
                self.assertIn("https://10.0.1.1:3379", bare(
                    m2, "join", tokens_in(result.stdout)[0], "--client-port", "3379").stdout)

    @unittest.skipUnless(shutil.which("nft"), "nftables is not installed")
    def test_a_blocked_port_adds_nobody(self) -> None:
        with ManagedCluster("setup-blocked", size=2) as members:
            m1, m2 = members.start_and_wait().members
            m3 = members.new_member()
            for port, text in (
                    (m1.client_port, m1.endpoint),
                    (m3.peer_port, "cannot connect to the new member's peer URL"),
                    (m1.peer_port, "member m1 is running, but .* " + m1.peer_url),
                    (m2.peer_port, "member m2 is running, but .* " + m2.peer_url)):
                with blocked(port):
                    result = members.enroll(m3, members.tokens[0], "--timeout",
                                            "1s" if port == m1.client_port else "30s", check=False)
                self.assertEqual(result.returncode, 1)
                self.assertRegex(result.stderr, text)
                self.assertEqual(m1.kvctl("member", "list").stdout.count("\n"), 2)
            members.enroll(m3, members.tokens[0])


@isolated
class Packaged(unittest.TestCase):
    def setUp(self) -> None:
        """The unit's user must reach the programs, which it may not in the build tree."""
        assert names.INSIDE in os.environ, "run this file as a program"
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        self.dir.chmod(0o755)
        for name, program in (("kvd", SERVER), ("kvctl", KVCTL)):
            os.chmod(shutil.copy(program, self.dir / name), 0o755)
        (self.dir / "systemctl").write_text(SYSTEMCTL, encoding="ascii")
        (self.dir / "systemctl").chmod(0o755)
        (self.dir / "etc").mkdir(0o755)
        shutil.copy(os.path.join(ROOT, "deploy/system/kvd.yaml"), self.dir / "etc")
        for path in ("/var/lib", "/var/log", "/var/backups"):
            if not os.path.isdir(path) or ROOT.startswith(path):
                self.skipTest("cannot mount over " + path)
            self.enterContext(changed("mount -t tmpfs -o mode=755 none " + path,
                                      "umount -l " + path))
        self.addCleanup(self.stop)
        self.environment = dict(environment(), HOME=str(self.dir), XDG_CONFIG_HOME="",
                                KVCTL_CONTEXTS_FILE="", KVCTL_DIAL_TIMEOUT=User.timeout,
                                KVCTL_COMMAND_TIMEOUT=User.timeout,
                                PATH="%s:%s" % (self.dir, os.environ["PATH"]))

    def stop(self) -> None:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            pid = int((self.dir / "pid").read_text(encoding="ascii"))
            (self.dir / "pid").unlink()
            os.kill(pid, signal.SIGKILL)
            eventually("it releases its ports", lambda: not run(
                ["ss", "-Hltn", "sport = 2379 or sport = 2380"], self.environment).stdout)
            for lock in pathlib.Path("/var/backups/kvd").glob("*/LOCK"):  # of its backup process
                run(["flock", "--timeout", "30", str(lock), "true"], self.environment)

    def command(self, *words: str, check: bool = True) -> Result:
        return run(list(words), self.environment, check)

    def fails(self, text: str, *words: str) -> None:
        result = self.command(*words, check=False)
        self.assertEqual((result.returncode, result.stdout), (1, ""), result.stderr)
        self.assertRegex(result.stderr, text)

    @contextlib.contextmanager
    def unit_is(self, state: str) -> Iterator[None]:
        (self.dir / state).touch()
        yield
        (self.dir / state).unlink()

    def verbs(self) -> list[str]:
        verbs = (self.dir / "verbs").read_text(encoding="ascii").split()
        (self.dir / "verbs").unlink()
        return [verb for verb in verbs if verb in ("enable", "start", "restart", "stop")]

    def test_init_succeeds_only_when_the_member_serves(self) -> None:
        self.fails("needs root.*--dir", "setpriv", "--reuid=nobody", "kvd", "init")
        with self.unit_is("absent"):
            self.fails("kvd.service is missing.*--dir", "kvd", "init")
        self.assertEqual(os.listdir("/var/lib"), [])
        with self.unit_is("broken"):
            self.fails("kvd.service failed; see journalctl", "env", "KVD_DATA_DIR=/var/lib/other",
                       "kvd", "init")
        with self.unit_is("hangs"):
            self.fails("not ready yet", "kvd", "init", "--timeout", "1ms")
        self.verbs()
        output = self.command("env", "SUDO_USER=ada", "kvd", "init").stdout
        self.assertEqual(self.verbs(), ["enable", "start"])
        self.assertRegex(output, "is running at https://127.0.0.1:2379")
        self.assertIn("belongs to root, not to ada", output)
        self.assertEqual(len(tokens_in(output)), 2)
        self.assertEqual(self.command("kvctl", "put", "greeting", "hello").stdout, "OK\n")
        self.assertEqual(sorted(os.listdir("/var/lib")), ["kvd", "kvd-trust"])
        self.assertEqual({path.stat().st_uid for path in pathlib.Path("/var/lib/kvd-trust").glob(
            "*")} | {os.stat("/var/backups/kvd").st_uid}, {pwd.getpwnam("nobody").pw_uid})
        self.assertIn("is already set up", self.command("kvd", "init").stdout)
        self.assertEqual(self.verbs(), ["enable"])
        (self.dir / "enabled").unlink()
        self.assertIn("has been enabled.", self.command("kvd", "init").stdout)
        self.stop()
        with self.unit_is("broken"):
            self.fails("kvd.service failed", "kvd", "init")
        self.verbs()
        trace = str(self.dir / "trace")
        self.assertIn("has been enabled and started", self.command(
            "strace", "-qq", "-e", "trace=syncfs", "-o", trace, "kvd", "init").stdout)
        self.assertRegex(pathlib.Path(trace).read_text(encoding="ascii"), r"syncfs\(\d+\) += 0")
        self.assertEqual(self.verbs(), ["enable", "start"])
        self.assertEqual(self.command("kvctl", "get", "greeting").stdout, "greeting\nhello\n")

    def test_a_repetition_does_not_revive_a_stopped_cluster(self) -> None:
        token = tokens_in(self.command("kvd", "init").stdout)[0]
        with ManagedCluster("setup-dormant", size=1) as members:
            other = members.members[0]
            members.enroll(other, token)
            members.start(other)
            members.wait_voter(other)
        self.stop()
        self.verbs()
        result = self.command("kvd", "init")
        self.assertEqual(self.verbs(), [])
        self.assertNotIn("already set up", result.stdout)
        self.assertRegex(result.stderr, "is not running.*systemctl enable --now kvd")

    def test_a_join_says_why_a_member_without_data_may_wait(self) -> None:
        with ManagedCluster("setup-waits", size=2) as members:
            members.start_and_wait()
            self.command("kvd", "join", members.invite(), "--name", "m3")
            self.stop()
            shell("rm -r /var/lib/kvd/*")
            with self.unit_is("hangs"):
                self.fails("^kvd join: .*not ready yet.*a clone never becomes ready",
                           "kvd", "join", members.invite(), "--timeout", "5s")

    def test_root_needs_no_access_to_the_backup_directory(self) -> None:
        """A read-only mount refuses root as NFS with root_squash does."""
        os.mkdir("/var/backups/kvd")
        with changed("mount -t tmpfs -o ro,mode=700,uid=%d none /var/backups/kvd"
                     % pwd.getpwnam("nobody").pw_uid, "umount -l /var/backups/kvd"):
            self.assertIn("is running at", self.command("kvd", "init").stdout)
            self.stop()

    def test_a_recovery_stops_the_unit_last_and_keeps_the_owner(self) -> None:
        """The data directory is a mount point, and only root can read the backup."""
        os.mkdir("/var/lib/kvd")
        self.enterContext(changed("mount -t tmpfs -o size=400m none /var/lib/kvd",
                                  "umount -l /var/lib/kvd"))
        backup = str(self.dir / "backup.db")
        output = self.command("kvd", "init").stdout
        self.command("kvctl", "put", "key", "value")
        self.command("kvctl", "snapshot", "save", backup)
        with ManagedCluster("setup-recovery", size=1) as members:
            other = members.members[0]
            members.enroll(other, tokens_in(output)[0])
            members.start(other)
            members.wait_voter(other)
            self.verbs()
            self.fails("the quorum is not lost", "kvd", "init", "--from-survivor")
        self.fails("No such file", "kvd", "init", "--from", backup + "x")
        free = shutil.disk_usage("/var/lib/kvd").free
        with changed("mount -o remount,size=%d /var/lib/kvd" % (400 * 2 ** 20 - free + 2 ** 25),
                     "mount -o remount,size=400m /var/lib/kvd"):
            self.fails("MiB are free", "kvd", "init", "--from-survivor")
            self.fails("MiB are free", "kvd", "init", "--from", backup)
        self.assertEqual(self.verbs(), [])
        for options in (["--from-survivor"], ["--from", backup, "--force"]):
            self.assertIn("is running at", self.command("kvd", "init", *options).stdout)
            self.assertEqual(self.verbs(), ["stop", "enable", "start"])
            self.assertEqual(self.command("kvctl", "get", "key").stdout, "key\nvalue\n")
        self.stop()
        self.assertEqual({path.stat().st_uid for path in pathlib.Path("/var/lib").glob("kvd*/*")},
                         {pwd.getpwnam("nobody").pw_uid})

    def test_root_follows_no_link_of_the_member(self) -> None:
        private = self.dir / "private"
        private.mkdir(0o700)
        (private / "CURRENT").write_text("root's", encoding="ascii")
        backup = str(self.dir / "backup.db")
        recover = ("kvd", "init", "--from", backup, "--force")

        def check() -> None:
            self.assertEqual(files(str(private)), {"CURRENT": b"root's"})
            self.assertEqual((private.stat().st_uid, (private / "CURRENT").stat().st_uid), (0, 0))

        self.command("kvd", "init")
        self.command("kvctl", "snapshot", "save", backup)
        # The pipe runs in the middle of the restore.
        self.fails("nothing was changed", *recover, "--pipe",
                   "cd /var/lib/kvd && mv .staged .moved && ln -s %s .staged; cat" % private)
        check()
        os.symlink(private, "/var/lib/kvd-trust/.incoming")
        self.assertIn("The old data is in", self.command(*recover).stdout)
        check()

        self.stop()
        own = self.dir / "own"
        self.command("kvd", "init", "--dir", str(own))
        shell("chown -R nobody:nogroup %s" % own)
        self.command("kvd", "init", "--dir", str(own), "--from", backup)
        self.assertEqual({path.stat().st_uid for path in own.rglob("*")}, {own.stat().st_uid})
        shutil.rmtree(own / "data")
        (own / "data").symlink_to(private)
        self.fails("Permission denied", "kvd", "init", "--dir", str(own), "--from", backup)
        check()

    def test_the_manual(self) -> None:
        """A joined member votes when the command returns, and its machine can join again."""
        def commands(page: str, heading: str) -> list[str]:
            text = pathlib.Path(ROOT, "docs", page).read_text(encoding="utf-8")
            return re.findall(r"^\w+\$ ([^#\n]*)",
                              text.split("## %s\n" % heading)[1].split("\n## ")[0], re.MULTILINE)

        with ManagedCluster("setup-packaged", size=1) as members:
            m1 = members.start_and_wait().members[0]
            members.add()
            for invitation in ((), ("--replace", "m9")):
                self.command("kvd", "join", members.invite(*invitation), "--name", "m9")
                members.members[1].kill()
                members.wait_writable(m1)
                members.start(members.members[1])
                members.wait_ready()
                self.command("kvctl", "put", "a", "b")
                self.stop()

            app, token = members.new_user(), ""
            for line in commands("guide/users.md", "Add a user"):
                user = app if token else m1
                output = run(["sh", "-c", line.replace("TOKEN", token)], user.environment).stdout
                token = output.strip() if "invite" in line else token
            self.assertIn(app.credentials()["cert"], output)
            self.assertIn("permission denied", app.kvctl("put", "b", "c", check=False).stderr)


if __name__ == "__main__":
    names.run_isolated()
    User.timeout = "30s"
    report.main()
