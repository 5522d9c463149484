#!/usr/bin/env tests/tools/python
"""A machine with Docker, in its own mount, network, PID, UTS, IPC and cgroup namespaces.

It has no route to any other network. Its root directory comes from ./prepare, and its containers,
volumes and images are deleted when it stops. It outlives the process that started it.

As a program, this file runs its arguments in the machine, or stops the machine if there are none.
"""

import os
import shutil
import signal
import subprocess
import sys

from tests.harness import ROOT
from tests.harness.cluster import poll

HERE = os.path.join(ROOT, "tests", "engines")
FILES = os.path.realpath(os.path.join(ROOT, "build", "bare", "engines"))
LOG = FILES + "-docker.log"
PID_FILE = FILES + ".pid"
CGROUPS_FILE = FILES + ".cgroups"
STATE = ("/var/lib/docker", "/var/lib/kubelet", "/var/lib/cni", "/var/log/pods",
         "/var/log/containers", "/work")
NAMESPACES = ("--mount", "--net", "--pid", "--uts", "--ipc", "--cgroup")
VARIABLES = {"PATH": "/work/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/work"}
SECONDS = 400


def path(inside):
    return FILES + inside


def write(inside, text):
    os.makedirs(os.path.dirname(path(inside)), exist_ok=True)
    with open(path(inside), "w", encoding="utf-8") as file:
        file.write(text)


def lines(name):
    with open(name, encoding="utf-8") as file:
        return file.read().splitlines()


def obstacle():
    """Why the machine cannot run here, or None."""
    if os.geteuid() != 0 or not shutil.which("debootstrap"):
        return "needs root and debootstrap"
    if not os.path.exists("/sys/fs/cgroup/memory/tasks"):
        return "needs cgroup v1; boot with systemd.unified_cgroup_hierarchy=0"
    return None


def is_running():
    """A process that has merely inherited the ID has another root directory."""
    try:
        return os.path.samefile("/proc/%s/root" % lines(PID_FILE)[0], FILES)
    except FileNotFoundError:
        return False


def in_cgroups(*command):
    return ["sh", "-ec", 'while read -r group; do echo $$ >"$group/cgroup.procs"; done <"$0";'
            'exec "$@"', CGROUPS_FILE, *command]


def create_cgroups():
    """Creates one below ours in each hierarchy, and returns the names of the hierarchies."""
    groups = {}
    for line in lines("/proc/self/cgroup"):
        _, hierarchy, own = line.split(":", 2)
        hierarchy = hierarchy or "unified"
        parent = "/sys/fs/cgroup/" + hierarchy.removeprefix("name=") + own
        groups[hierarchy] = os.path.join(parent, "kvd-engines-%d" % os.getpid())
        os.mkdir(groups[hierarchy])
        settings = {}
        if hierarchy == "cpuset":  # accepts no process while these are empty
            settings = {name: lines(os.path.join(parent, name))[0]
                        for name in ("cpuset.cpus", "cpuset.mems")}
        elif "cpu" in hierarchy.split(","):  # by default, it would count as a single process
            settings = {"cpu.shares": "8192"}
        for name, value in settings.items():
            with open(os.path.join(groups[hierarchy], name), "w", encoding="ascii") as file:
                file.write(value)
    with open(CGROUPS_FILE, "w", encoding="utf-8") as file:
        file.writelines(group + "\n" for group in groups.values())
    return list(groups)


def remove_cgroups():
    for group in lines(CGROUPS_FILE):
        for directory, _, _ in os.walk(group, topdown=False):
            os.rmdir(directory)
    os.remove(CGROUPS_FILE)
    return True


def start(online=False):
    """An online machine shares our network instead, for builds that need Debian's mirror."""
    stop()
    subprocess.run([os.path.join(HERE, "prepare")], check=True, timeout=3600)
    os.makedirs(path("/work/bin"))
    shutil.copy("/etc/resolv.conf", path("/etc"))
    namespaces = [one for one in NAMESPACES if not (online and one == "--net")]
    variables = dict(VARIABLES, ONLINE="1" if online else "")
    command = in_cgroups("unshare", *namespaces, "--fork", "--kill-child",
                         os.path.join(HERE, "boot"), FILES, *create_cgroups())
    with open(LOG, "wb") as log:
        parent = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=log,
                                  stderr=log, start_new_session=True).pid
    (pid,) = poll("the machine has a process", lambda: lines(
        "/proc/%d/task/%d/children" % (parent, parent))[0].split(), 60, 0.1)
    with open(PID_FILE, "w", encoding="ascii") as file:
        file.write(pid)
    poll("the machine has booted; see " + LOG,
         lambda: os.path.exists("/proc/%s/root/run/booted" % pid), 60, 0.2)
    poll("Docker responds; see " + LOG, lambda: must("docker version"), SECONDS, 1)
    must("docker import /base.tar debian:trixie-slim")


def stop():
    if is_running():
        os.kill(int(lines(PID_FILE)[0]), signal.SIGKILL)
    if os.path.exists(CGROUPS_FILE):
        poll("the machine's processes have exited", remove_cgroups, SECONDS, 0.5)
    for directory in STATE:
        shutil.rmtree(path(directory), ignore_errors=True)


def entering(*command):
    assert is_running(), "the machine has stopped; see " + LOG
    return in_cgroups("nsenter", "--target", lines(PID_FILE)[0], *NAMESPACES, "--root", "--wd",
                      *command)


def run(script, seconds=SECONDS):
    """Runs a shell script in the machine. It ends at the first command that fails."""
    return subprocess.run(
        entering("timeout", "-k", "5", str(seconds), "bash", "-euo", "pipefail", "-c", script),
        env=VARIABLES, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


def must(script, seconds=SECONDS):
    ended = run(script, seconds)
    assert ended.returncode == 0, "exit code %d from\n%s\n%s%s" % (
        ended.returncode, script, ended.stdout, ended.stderr)
    return ended.stdout


if __name__ == "__main__":
    if sys.argv[1:]:
        os.execvpe("sh", entering(*sys.argv[1:]), VARIABLES)
    stop()
