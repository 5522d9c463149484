"""Hosts that run systemd as process 1, each in its own namespaces and on its own overlay of this
machine's root file system. Needs root, and a caller in private mount and network namespaces.

A host has none of this machine's units, generators or devices, and cannot write to /sys or
/proc/sys. The test is at GATEWAY.
"""

import os
import pathlib
import shutil
import subprocess

from tests.harness.cluster import eventually

SYSTEMD = "/lib/systemd/systemd"
GATEWAY = "10.0.0.254"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
UNITS = "etc/systemd/system"
HIDDEN = ("etc/systemd", "usr/lib/systemd/system", "usr/lib/systemd/system-generators", "usr/local",
          "root", "var/lib", "var/log")
TARGETS = ("sysinit", "basic", "multi-user", "network-online", "shutdown")

# $1 is the root directory.
BOOT = """
cd "$1"
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
[ ! -e proc/sysrq-trigger ] || mount --bind -o ro proc/sysrq-trigger proc/sysrq-trigger
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for directory in dev run tmp; do
    mount -t tmpfs -o mode=755 none $directory
done
for device in null zero random urandom; do
    touch dev/$device
    mount --bind /dev/$device dev/$device
done
hostname "${1##*/}"
pivot_root . mnt
umount -l mnt
exec setpriv --bounding-set -sys_time,-sys_module,-sys_rawio,-mknod,-syslog,-audit_control \\
    env -i container=other %s --unit=multi-user.target
""" % SYSTEMD


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def own_cgroup():
    """The directory of this process's cgroup, in version 2 of the hierarchy."""
    mount = subprocess.check_output(["findmnt", "-nfo", "TARGET", "-t", "cgroup2"], text=True)
    groups = pathlib.Path("/proc/self/cgroup").read_text(encoding="ascii")
    return pathlib.Path(mount.strip() + groups.rpartition("0::")[2].strip())


def create_network():
    shell("ip link add lan type bridge; ip address add %s/24 dev lan;"
          "ip link set lan address 02:00:00:00:00:fe up" % GATEWAY)


class Host:
    """It begins switched off. Install files below `root`, and then call boot()."""

    def __init__(self, name, address):
        self.name = name
        self.address = address
        self.root = pathlib.Path("/run/hosts", name)
        self.cgroup = own_cgroup() / ("kvd-test-%d-%s" % (os.getpid(), name))
        self.holder = None
        self.init = None
        shell("""
            mkdir -p {root} {root}.upper {root}.work
            mount -t overlay -o lowerdir=/,upperdir={root}.upper,workdir={root}.work none {root}
            ip netns add {name}
            ip link add {name} type veth peer name eth0 netns {name}
            ip link set {name} master lan up
            ip -n {name} address add {address}/24 dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up""".format(root=self.root, name=name, address=address))
        for directory in HIDDEN:
            self.hide(directory)
        for target in TARGETS:
            self.write("%s/%s.target" % (UNITS, target), "[Unit]\nDescription=%s\n" % target)
        self.write(UNITS + "/service.d/log.conf",
                   "[Service]\nStandardOutput=append:/var/log/units.log\n")
        self.write("etc/hostname", name + "\n")
        self.write("etc/hosts", "127.0.0.1 localhost %s\n" % name)

    def hide(self, directory):
        """Replaces one of this machine's directories with an empty one, across reboots."""
        (self.root / directory).mkdir(parents=True, exist_ok=True)
        shell("mount -t tmpfs -o mode=755 none %s" % (self.root / directory))

    def write(self, path, text):
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")

    def install(self, source, path):
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, file)

    def log(self):
        file = self.root / "var/log/units.log"
        return file.read_text(encoding="utf-8", errors="replace") if file.exists() else ""

    def boot(self):
        self.cgroup.mkdir()
        self.holder = subprocess.Popen(
            ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', self.cgroup,
             "setpriv", "--pdeathsig", "KILL", "nsenter", "--net=/run/netns/" + self.name,
             "unshare", "--mount", "--uts", "--ipc", "--cgroup", "--pid", "--kill-child",
             "sh", "-ec", BOOT, "sh", self.root], stdin=subprocess.DEVNULL)
        self.init = eventually(self.name + " runs systemd", lambda: int(subprocess.check_output(
            ["pgrep", "-x", "-P", str(self.holder.pid), "systemd"])))
        eventually(self.name + " has booted", lambda: self.run(
            "systemctl is-active multi-user.target").returncode == 0)

    def is_on(self):
        return self.holder is not None and self.holder.poll() is None

    def run(self, script):
        """As root. stdout also has what the script wrote to stderr."""
        assert self.is_on(), self.name + " is off"
        return subprocess.run(
            ["nsenter", "--target", str(self.init), "--mount", "--uts", "--ipc", "--net", "--pid",
             "sh", "-c", script], env={"PATH": PATH, "HOME": "/root"}, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120, check=False)

    def power_off(self):
        """No process gets to clean up."""
        if self.holder is None:
            return
        self.holder.kill()
        self.holder.wait()
        eventually(self.name + " is off",
                   lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text())
        self.holder = self.init = None
        for directory, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(directory)
