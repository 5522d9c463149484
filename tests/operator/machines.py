"""Machines with the kvd package: each has its own network, mount and host name namespaces.

Only this file and units.py know how a machine is made and how its member is supervised. The
caller must already be in private mount and network namespaces.
"""

import os
import pathlib
import pwd
import shutil
import signal
import subprocess

from tests.harness.cluster import ROOT, SERVER, environment
from tests.harness.secure import KVCTL
from tests.operator import units

CONFIG = units.CONFIG
DATA = "/var/lib/kvd"
TRUST = "/var/lib/kvd-trust"
BACKUPS = "/var/backups/kvd"
HOME = "/root"
OWN_DIRECTORIES = ("/etc/kvd", "/var/lib", "/var/log", "/var/backups", "/var/tmp", HOME)
COMMAND_SECONDS = 150
DISK_SIZE = "4g"
HEARTBEAT_MS = "200"  # heartbeats are most of what an idle member costs

# A machine that is off is noticed after 0.3 seconds instead of 3.
QUICK_ARP = "echo 100 >/proc/sys/net/ipv4/neigh/%s/retrans_time_ms"


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def empty(directory):
    for path in directory.iterdir():
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()


def packaged_config():
    """A released version does not recognize the file of a later one."""
    trees = (*pathlib.Path(SERVER).absolute().parents, pathlib.Path(ROOT))
    return next(path for tree in trees if (path := tree / "deploy/system/kvd.yaml").exists())


class Site:
    """The network and the programs. The test and the applications run at 10.0.0.254."""

    def __init__(self, logs):
        self.logs = logs
        self.machines = []
        self.units = {}
        self.n_addresses = 0
        shell("mount -t tmpfs -o mode=755,size=16g none /run; mkdir /run/bin /run/etc /run/work;"
              "mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work none /etc;"
              "mkdir -p /etc/kvd; printf '%s\\n' 'link set lo up' 'link add lan type bridge'"
              " 'address add 10.0.0.254/24 dev lan' 'link set lan address 02:00:00:00:00:fe up'"
              " | ip -batch -;" + QUICK_ARP % "lan")
        pathlib.Path("/run/bin/systemctl").write_text(units.SYSTEMCTL, encoding="ascii")
        shutil.copy(SERVER, "/run/bin/kvd")
        shutil.copy(KVCTL, "/run/bin/kvctl")
        for program in pathlib.Path("/run/bin").iterdir():
            program.chmod(0o755)
        self.environment = {name: value for name, value in environment().items()
                            if not name.startswith(("XDG_", "SUDO_", "KVCTL_", "TMPDIR"))}
        self.environment.update(PATH="/run/bin:" + os.environ["PATH"], TZ="UTC",
                                KVCTL_DIAL_TIMEOUT="30s", KVCTL_COMMAND_TIMEOUT="30s")
        units.serve(self.units)

    def new_address(self):
        self.n_addresses += 1
        return "10.0.0.%d" % self.n_addresses

    def new_machine(self, backup_disk):
        machine = Machine(self, "m%d" % (len(self.machines) + 1), backup_disk)
        self.machines.append(machine)
        self.units[machine.name] = machine.unit
        return machine

    def close(self):
        for machine in self.machines:
            machine.close()


class Machine:
    """It begins switched on, with the package installed. With `backup_disk`, /var/backups is a
    file system of its own."""

    def __init__(self, site, name, backup_disk):
        self.site = site
        self.name = name
        self.address = site.new_address()
        self.backup_disk = backup_disk
        self.is_on = True
        self.is_connected = True
        self.disk = "/run/disks/" + name
        self.log_path = os.path.join(site.logs, name + ".log")
        self.environment = dict(site.environment, HOME=HOME, MACHINE=name)
        self.unit = units.Unit(self.spawn_member)
        for directory in OWN_DIRECTORIES:
            self.path(directory).mkdir(parents=True)
        if backup_disk:
            shell("mount -t tmpfs -o mode=755,size=%s none %s/var/backups" % (DISK_SIZE, self.disk))
        script = "".join("mount --rbind %s %s;" % (self.path(directory), directory)
                         for directory in OWN_DIRECTORIES)
        script += ("echo {name} >/proc/sys/kernel/hostname; printf '%s\\n' 'link set lo up'"
                   " 'link add eth0 type veth peer name {name} netns {parent}'"
                   " 'address add {address}/24 dev eth0' 'link set eth0 up' | ip -batch -;"
                   ).format(name=name, parent=os.getpid(), address=self.address)
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "sh", "-ec",
             script + QUICK_ARP % "eth0" + "; echo ready; read -r _"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline(), "cannot create the namespaces of " + name
        shell("ip link set %s master lan up" % name)
        self.install()

    def __str__(self):
        return self.name

    def close(self):
        self.unit.stop(signal.SIGKILL)
        self.holder.kill()
        self.holder.wait()

    # ---- programs ----

    def entered(self, *words):
        return ["nsenter", "--target", str(self.holder.pid), "--net", "--mount", "--uts", *words]

    def run(self, *words):
        """As root. stdout also has what the command wrote to stderr."""
        assert self.is_on, self.name + " is off"
        return subprocess.run(self.entered(*words), env=self.environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              errors="replace", timeout=COMMAND_SECONDS, check=False)

    def spawn(self, *words):
        """As root, in the background."""
        with open(self.log_path + ".background", "ab") as log:
            return subprocess.Popen(self.entered(*words), env=self.environment, stdout=log,
                                    stdin=subprocess.DEVNULL, stderr=log, start_new_session=True)

    def spawn_member(self):
        user = pwd.getpwnam("nobody")
        for directory in (DATA, TRUST, "/var/log/kvd"):  # StateDirectory and LogsDirectory
            self.path(directory).mkdir(0o700, exist_ok=True)
            os.chown(self.path(directory), user.pw_uid, user.pw_gid)
        with open(self.log_path, "ab") as log:
            return subprocess.Popen(
                self.entered("--setuid", str(user.pw_uid), "--setgid", str(user.pw_gid),
                             "kvd", "--config-file", CONFIG),
                env=dict(self.environment, HOME=DATA, KVD_HEARTBEAT_INTERVAL=HEARTBEAT_MS),
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def start(self):
        self.unit.start()

    def stop(self):
        self.unit.stop()

    def is_running(self):
        return self.unit.state == "running"

    def stays_down(self):
        return self.unit.state in ("dead", "failed")

    def starts_at_boot(self):
        return self.unit.enabled

    def frozen(self):
        return self.unit.frozen()

    def log_tail(self, n=3):
        with open(self.log_path, "a+", encoding="utf-8", errors="replace") as log:
            log.seek(0)
            return "".join(log.readlines()[-n:])

    # ---- power and network ----

    def disconnect(self):
        shell("ip link set %s down" % self.name)
        self.is_connected = False

    def connect(self):
        shell("ip link set %s up" % self.name)
        self.is_connected = True

    def power_off(self):
        self.unit.stop(signal.SIGKILL)
        self.disconnect()
        self.is_on = False

    def power_on(self):
        self.connect()
        self.is_on = True
        if self.unit.enabled:
            self.unit.start()

    def change_address(self):
        self.address = self.site.new_address()
        self.run("sh", "-ec", "ip -4 address flush dev eth0; ip address add %s/24 dev eth0"
                 % self.address).check_returncode()

    # ---- disks ----

    def path(self, name):
        """Where the test finds one of the machine's files."""
        return pathlib.Path(self.disk + name)

    def install(self):
        """Erases the disks."""
        for directory in OWN_DIRECTORIES:
            empty(self.path(directory))
        shutil.copy(packaged_config(), self.path(CONFIG))
        self.unit.enabled = False

    def save_image(self):
        """Like a snapshot of a virtual machine's disks."""
        image = "%s-image-%d" % (self.disk, len(os.listdir("/run/disks")))
        with self.frozen():
            shell("cp -a --sparse=always %s %s" % (self.disk, image))
        return image, self.unit.enabled

    def load_image(self, image):
        directory, self.unit.enabled = image
        for own in OWN_DIRECTORIES:
            empty(self.path(own))
        shell("cp -a --sparse=always %s/. %s" % (directory, self.disk))

    def fill_backup_disk(self, full):
        used = shutil.disk_usage(self.path("/var/backups")).used
        shell("mount -o remount,size=%s %s/var/backups" % (
            used + 4096 if full else DISK_SIZE, self.disk))
