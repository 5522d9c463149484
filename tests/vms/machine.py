"""An emulated machine with its own kernel, systemd and disk, on a bridge in the caller's network
namespace. tests/vms/image builds what it boots."""

import os
import socket
import subprocess

from tests.harness.cluster import ROOT, eventually

IMAGE = os.path.join(ROOT, "build", "vms")
SECONDS = 600  # for a boot or a command
SHELL_PORT = 23
END = "\nexit code: "


def create_bridge():
    for command in ("link set lo up", "link add bridge up type bridge",
                    "address add 10.9.0.254/24 dev bridge"):
        subprocess.run(["ip", *command.split()], check=True)


class Machine:
    def __init__(self, number, file_system, folder):
        self.number, self.file_system = number, file_system
        self.name, self.address = "m%d" % number, "10.9.0.%d" % number
        self.endpoint = self.address + ":2379"
        self.disk = os.path.join(folder, self.name + ".qcow2")
        self.console = os.path.join(folder, self.name + ".console")
        self.process = None
        # QEMU keeps the map of new clusters in memory until the guest flushes, as a disk's cache
        # would. Killing it therefore loses those writes, besides the guest's page cache.
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-o", "cluster_size=4096",
                        self.disk, "4G"], check=True)
        subprocess.run(["ip", "tuntap", "add", self.name, "mode", "tap"], check=True)
        subprocess.run(["ip", "link", "set", self.name, "master", "bridge", "up"], check=True)

    def power_on(self):
        kernel = "console=ttyS0 quiet mitigations=off cryptomgr.notests no_timer_check " \
            "systemd.hostname=%s address=%s fs=%s" % (self.name, self.address, self.file_system)
        self.process = subprocess.Popen([
            "setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-accel", "tcg", "-m", "512",
            "-nodefaults", "-display", "none", "-append", kernel,
            "-kernel", IMAGE + "/vmlinuz", "-initrd", IMAGE + "/initrd",
            "-chardev", "file,id=console,append=on,path=" + self.console,
            "-serial", "chardev:console",
            "-drive", "if=virtio,format=raw,readonly=on,file=%s/system.img" % IMAGE,
            "-drive", "if=virtio,format=qcow2,file=" + self.disk,
            "-netdev", "tap,id=net,script=no,downscript=no,ifname=" + self.name,
            "-device", "virtio-net-pci,netdev=net,romfile=,mac=52:54:00:09:00:0%d" % self.number,
        ], stdin=subprocess.DEVNULL)

    def boot_id(self):
        """Waits for the boot."""
        return eventually("%s boots; see %s" % (self.name, self.console),
                          lambda: self.run("cat /proc/sys/kernel/random/boot_id", 30), SECONDS, 1)

    def run(self, command, seconds=SECONDS):
        """Returns the output of a shell command that has succeeded."""
        with socket.create_connection((self.address, SHELL_PORT), 5) as shell:
            shell.settimeout(seconds)
            shell.sendall(("(%s) </dev/null 2>&1; printf '%s%%d' $?; exit\n" % (
                command, END)).encode())
            received = b""
            while END.encode() not in received and (part := shell.recv(65536)):
                received += part
        output, _, code = received.decode(errors="replace").rpartition(END)
        assert code == "0", "%s: %s: exit code %s\n%s" % (self.name, command, code, output)
        return output


def power_off(*machines):
    """All at the same moment."""
    running = [machine.process for machine in machines if machine.process]
    for process in running:
        process.kill()
    for process in running:
        process.wait()
