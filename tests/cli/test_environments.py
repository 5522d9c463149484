#!/usr/bin/env tests/tools/python
"""Runs every long-running command in every environment of a table, and the commands that replace
files on every kind of target. docs/environments.md states the rules."""

import concurrent.futures
import contextlib
import dataclasses
import errno
import glob
import itertools
import json
import os
import pathlib
import resource
import shutil
import signal
import socket
import subprocess
import threading
import traceback
import unittest
from typing import Any, Callable, Iterable, Iterator
from unittest import mock

from tests import harness
from tests.harness import volumes
from tests.harness.cli import KVCTL
from tests.harness.cli_servers import ManagedServer
from tests.harness.cluster import SERVER, WORK, WRAPPER, Cluster, eventually

STAGE = 3
NEEDS = ["servers"]

LIMIT = 60  # seconds for anything that is waited for
LOST = 122
LOAD_SAMPLES = threading.Semaphore(4)  # a member refuses further concurrent samples
FOLDER = pathlib.Path(WORK, "environments")
LIBRARY = FOLDER / "old_system.so"
NUMBERS = itertools.count(1)
TAKING_PORTS = threading.Lock()
ONE_WALK = threading.Lock()  # member each excludes other runs
shared: ManagedServer


@dataclasses.dataclass(frozen=True)
class Environment:
    name: str
    ignored: tuple[str, ...] = ()  # signals; each is also sent, except INT and QUIT
    blocked: bool = False  # all signals
    closed: tuple[int, ...] = ()
    no_reader: tuple[int, ...] = ()  # descriptors whose reader has exited
    system: tuple[str, ...] = ()  # variables for old_system.c

    def loses_output(self) -> bool:
        return 1 in self.closed + self.no_reader

    def wrapper(self) -> list[str]:
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        words = ["prlimit", "--nofile=%d" % limit, *WRAPPER, "sh", "-c",
                 'exec "$@"' + "".join(" %d>&-" % fd for fd in self.closed), "sh",
                 "env", "--default-signal"]
        words += ["--ignore-signal=" + name for name in self.ignored]
        words += ["--block-signal"] if self.blocked else []
        return words + (["LD_PRELOAD=%s" % LIBRARY, *self.system] if self.system else [])


PLAIN = Environment("plain")
NFS = Environment("nfs", system=("LIKE_NFS=1",))
NO_SUCH_CALLS = Environment("enosys", system=("REFUSE_CALLS=%d" % errno.ENOSYS,
                                              "REFUSE_CLONE3=%d" % errno.ENOSYS))
REFUSED_CALLS = Environment("eperm", system=("REFUSE_CALLS=%d" % errno.EPERM,))
ENVIRONMENTS = (
    PLAIN,
    Environment("nohup-in-background", ignored=("HUP", "INT", "QUIT")),
    Environment("systemd-without-log", ignored=("PIPE",), no_reader=(1, 2)),
    Environment("log-reader-exited", no_reader=(2,)),
    Environment("sigchld-ignored", ignored=("CHLD",)),
    Environment("signals-blocked", blocked=True),
    Environment("stdin-and-stderr-closed", closed=(0, 2)),
    Environment("all-closed", closed=(0, 1, 2)),
    NO_SUCH_CALLS, REFUSED_CALLS, NFS)

# Starts a process that only a signal to its job stops.
SERVICE = 'sleep 600 & echo $! >server; wait'
PROGRAM = ["sh", "-c", SERVICE]


def is_running(pid: int) -> bool:
    try:
        return pathlib.Path("/proc/%d/stat" % pid).read_text().rsplit(") ")[-1][0] not in "ZX"
    except (FileNotFoundError, ProcessLookupError):
        return False


def ignored_by(pid: int) -> set[str]:
    status = pathlib.Path("/proc/%d/status" % pid).read_text()
    bits = int(status.split("SigIgn:")[1].split()[0], 16)
    return {each.name[3:] for each in signal.Signals if each < 32 and bits >> (each - 1) & 1}


class Trial(contextlib.ExitStack):
    """One command in one environment, with a directory and a prefix of its own."""

    def __init__(self, name: str, env: Environment) -> None:
        super().__init__()
        self.env = env
        self.name = "%s-%s-%d" % (name, env.name, next(NUMBERS))
        self.key = "/" + self.name
        self.folder = FOLDER / self.name
        self.folder.mkdir()
        self.variables = dict(shared.environment(),
                              KVCTL_COMMAND_TIMEOUT="%ds" % LIMIT,
                              KVCTL_DIAL_TIMEOUT="%ds" % LIMIT,
                              ASAN_OPTIONS="verify_asan_link_order=0:detect_leaks=0")
        self.process: Any = None

    def kvctl(self, *args: str) -> str:
        """Runs in an ordinary environment."""
        done = subprocess.run([KVCTL, *args], cwd=self.folder, env=self.variables, text=True,
                              capture_output=True, timeout=LIMIT, check=False)
        assert done.returncode == 0, (args, done.stderr)
        return done.stdout

    def start(self, *args: str, program: str = KVCTL) -> None:
        # Unlike a pipe's closed end, this cannot be undone by another thread's fork.
        reader, writer = socket.socketpair()
        writer.shutdown(socket.SHUT_WR)
        with open(self.folder / "stdout", "wb") as out, open(self.folder / "stderr", "wb") as err:
            self.process = subprocess.Popen(
                [*self.env.wrapper(), program, *args], cwd=self.folder, env=self.variables,
                stdin=subprocess.DEVNULL, stdout=writer if 1 in self.env.no_reader else out,
                stderr=writer if 2 in self.env.no_reader else err, start_new_session=True)
        reader.close()
        writer.close()
        self.callback(self.process.wait)
        self.callback(self.process.kill)

    def run(self, *args: str, code: int = 0) -> str:
        """Returns stderr."""
        self.start(*args)
        self.exits(code)
        return self.read("stderr")

    def set_context(self, code: int = 0) -> str:
        """Writes the file contexts in the trial's directory, and returns stderr."""
        with mock.patch.dict(self.variables, KVCTL_CONTEXTS_FILE=str(self.folder / "contexts")):
            return self.run("context", "set", "one", "--endpoints", shared.endpoint, code=code)

    def read(self, name: str) -> str:
        return (self.folder / name).read_text()

    def write(self, name: str, text: str) -> None:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def until(self, what: str, condition: Callable[[], object]) -> None:
        eventually(what, lambda: self.process.poll() is not None or condition(), LIMIT, 0.05)
        assert self.process.poll() is None, "exit code %d before %s" % (
            self.process.returncode, what)

    def shows(self, name: str, text: str) -> None:
        self.until("%s has %r" % (name, text), lambda: text in self.read(name))

    def disturb(self) -> None:
        """Sends the ignored signals, and checks that nothing took a closed descriptor."""
        for name in set(self.env.ignored) - {"INT", "QUIT"}:
            self.process.send_signal(signal.Signals["SIG" + name])
        for fd in self.env.closed:
            with contextlib.suppress(PermissionError):  # only root may look
                assert os.readlink("/proc/%d/fd/%d" % (self.process.pid, fd)) == "/dev/null"

    def exits(self, code: int) -> None:
        assert self.process.wait(LIMIT) == code, "exit code %d" % self.process.returncode

    def stops(self, code: int) -> None:
        self.process.terminate()
        self.exits(code)

    def release(self, text: str) -> None:
        self.write("source/file", text)
        self.kvctl("import", "source", "--prefix", self.key, "--release")

    def reload(self, *args: str, into: str = "live") -> None:
        self.start("reload", "--prefix", self.key, "--into", into, "--debounce", "10ms", *args)

    def host_state(self) -> str:
        report, = shared.member.client.prefix((self.key + ".hosts/").encode()).kvs
        return str(json.loads(report.value)["state"])

    def server(self) -> int:
        """The process that PROGRAM started."""
        self.shows("server", "\n")
        return int(self.read("server"))

    def cluster(self, **options: str) -> Cluster:
        """Set up manually, because most trials start its member themselves."""
        with TAKING_PORTS:
            cluster = Cluster("environments-" + self.name, size=1, options=options)
        self.callback(cluster.close)
        return cluster


# ---- commands that supervise, and so must outlive their log ----

def kvd(t: Trial) -> None:
    cluster = t.cluster(**{"--backup-dir": "backups", "--backup-pipe": "cat",
                           "--backup-pipe-back": "cat", "--audit-log": "./audit"})
    member = cluster.members[0]
    (t.folder / "backups").mkdir()
    t.start(*itertools.chain(*cluster.options_of(member).items()), program=SERVER)
    t.until("it serves", lambda: member.client.put(b"key", b"one", timeout=5))
    t.until("a backup exists", lambda: member.metric("kvd_backups_total"))
    t.disturb()
    for _ in range(2):
        os.remove(t.folder / "audit")
        t.process.send_signal(signal.SIGHUP)
        t.until("it reopens the audit log", (t.folder / "audit").exists)
    member.client.put(b"key", b"two", timeout=LIMIT)
    t.process.send_signal(signal.SIGINT if "INT" in t.env.ignored else signal.SIGTERM)
    t.exits(0)


def reload_restarts(t: Trial) -> None:
    t.release("one")
    t.reload("--settle", "0s", "--check", "echo checked >&2", "--", "sh", "-c",
             "rm -f server; cat live/file >seen; " + SERVICE)
    t.shows("seen", "one")
    t.server()
    t.disturb()
    t.release("two")
    t.shows("seen", "two")
    server = t.server()
    t.until("the watchdog runs", lambda: has_watchdog(t.process.pid))
    t.process.kill()
    eventually("the watchdog stops the job", lambda: not is_running(server), LIMIT)


def has_watchdog(pid: int) -> bool:
    children = " ".join(pathlib.Path(path).read_text()
                        for path in glob.glob("/proc/%d/task/*/children" % pid)).split()
    return any(pathlib.Path("/proc", child, "comm").read_text() == "kvctl-guard\n"
               for child in children)


def reload_signals(t: Trial) -> None:
    t.release("one")
    t.reload("--settle", "0s", "--signal", "HUP", "--", "sh", "-c",
             "trap 'cat live/file >>seen' HUP; cat live/file >seen; "
             "while :; do sleep 0.1 & wait; done")
    t.shows("seen", "one")
    t.process.send_signal(signal.SIGHUP)  # is passed on, even under nohup
    t.shows("seen", "oneone")
    t.disturb()
    t.release("two")
    t.shows("seen", "two")
    t.stops(128 + signal.SIGTERM)


def holder(*words: str) -> Callable[[Trial], None]:
    def hold_for_command(t: Trial) -> None:
        t.start(words[0], "--ttl", "600", t.key, *words[1:], "--", "sh", "-c",
                "echo $$ >pid; exec sleep 600")
        t.shows("pid", "\n")
        pid = int(t.read("pid"))
        t.until("sleep runs", lambda: pathlib.Path("/proc/%d/comm" % pid).read_text() == "sleep\n")
        assert ignored_by(pid) == set(t.env.ignored) - {"CHLD", "PIPE"}, ignored_by(pid)
        t.disturb()
        t.stops(128 + signal.SIGTERM)
        assert t.kvctl("get", "--prefix", t.key + "/") == "", "not released"

        t.start(words[0], "--ttl", "600", t.key, *words[1:], "--", *PROGRAM)
        server = t.server()
        t.process.kill()
        eventually("the watchdog stops the job", lambda: not is_running(server), LIMIT)

    hold_for_command.__name__ = words[0] + "_with_command"
    return hold_for_command


def feed(t: Trial) -> None:
    t.kvctl("put", t.key, "one")
    t.start("watch", t.key, "--initial", "--batch", "10", "--batch-timeout", "10m", "--state",
            "state", "--", "sh", "-c", "cat >batch; cat batch >>seen; ! grep -q fails batch")
    t.shows("seen", '"one"')
    t.disturb()
    t.kvctl("put", t.key, "two")
    t.shows("seen", '"two"')
    t.kvctl("put", t.key, "fails")
    t.exits(1)
    t.start("watch", t.key, "--batch", "10", "--batch-timeout", "10m", "--state", "state", "--",
            *PROGRAM)
    server = t.server()
    t.process.kill()
    eventually("the watchdog stops the job", lambda: not is_running(server), LIMIT)


def keep_alive(t: Trial) -> None:
    lease = t.kvctl("lease", "grant", "600").split()[1]
    t.start("lease", "keep-alive", lease)
    if t.env.loses_output():  # only the thread for the connection shows that it has started
        t.until("it connects", lambda: len(os.listdir("/proc/%d/task" % t.process.pid)) > 1)
        with contextlib.suppress(subprocess.TimeoutExpired):
            t.process.wait(1)
    else:
        t.shows("stdout", "keepalived")
    t.disturb()
    t.stops(-signal.SIGTERM)


def mirror(t: Trial) -> None:
    target = t.cluster().start_and_wait().members[0]
    t.kvctl("put", t.key + "/a", "one")
    t.start("mirror", "--from-context", "kvd", "--endpoints", target.endpoint, "--prefix",
            t.key + "/", "--metrics-file", "metrics")
    for value in ("one", "two"):
        t.kvctl("put", t.key + "/a", value)
        t.until("the target has " + value,
                lambda: target.client.get((t.key + "/a").encode()).value == value.encode())
        t.disturb()
    t.stops(0)
    assert "mirror" in t.read("metrics")


def member_each(t: Trial) -> None:
    with ONE_WALK:
        t.start("member", "each", "--allow-downtime", "--settle", "0s", "--", "sh", "-c",
                'echo "$0" >seen; until [ -e finish ]; do sleep 0.05; done', "{name}")
        t.shows("seen", "m1")
        t.disturb()
        t.write("finish", "")
        t.exits(0)


# ---- commands whose purpose is their output ----

def printer(*words: str) -> Callable[[Trial], None]:
    def hold_and_print(t: Trial) -> None:
        t.start(words[0], "--ttl", "600", t.key, *words[1:])
        if t.env.loses_output():
            t.exits(1)
            assert t.kvctl("get", "--prefix", t.key + "/") == "", "not released"
            return
        t.shows("stdout", "\n")
        t.disturb()
        t.kvctl("lease", "revoke", t.read("stdout").split()[0].rsplit("/")[-1])
        t.exits(LOST)

    hold_and_print.__name__ = words[0]
    return hold_and_print


def follows(t: Trial, change: Callable[[str], object], proof: str, code: int) -> None:
    if t.env.loses_output():
        t.exits(1)
        return
    t.shows(proof, "=one")
    t.disturb()
    change("=two")
    t.shows(proof, "=two")
    t.stops(code)


def elect_listen(t: Trial) -> None:
    leaders: list[subprocess.Popen[bytes]] = []

    def elect(value: str) -> None:
        for leader in leaders:
            leader.terminate()
        leaders.append(subprocess.Popen(
            [*PLAIN.wrapper(), KVCTL, "elect", "--ttl", "600", t.key, value], env=t.variables,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        t.callback(leaders[-1].wait)
        t.callback(leaders[-1].kill)

    elect("=one")
    t.start("elect", "--listen", t.key)
    follows(t, elect, "stdout", 0)


def watch(t: Trial) -> None:
    t.kvctl("put", t.key, "=one")
    t.start("watch", t.key, "--initial", "--state", "state")
    follows(t, lambda value: t.kvctl("put", t.key, value), "stdout", -signal.SIGTERM)


def watch_command(t: Trial) -> None:
    t.kvctl("put", t.key, "=one")
    t.start("watch", t.key, "--initial", "--", "sh", "-c", "cat >>seen")
    follows(t, lambda value: t.kvctl("put", t.key, value), "seen", -signal.SIGTERM)


def top(t: Trial) -> None:
    with LOAD_SAMPLES:
        t.start("top", "--duration", "10ms")
        t.exits(1 if t.env.loses_output() else 0)
    assert t.env.loses_output() or "Sampled 1 member" in t.read("stdout")


def snapshot_to_stdout(t: Trial) -> None:
    t.start("snapshot", "save", "-", "--pipe", "cat")
    t.exits(1 if t.env.loses_output() else 0)


def kvd_version(t: Trial) -> None:
    t.start("--version", program=SERVER)
    t.exits(1 if t.env.loses_output() else 0)


COMMANDS = (kvd, reload_restarts, reload_signals, holder("lock"), holder("elect", "me"), feed,
            keep_alive, mirror, member_each, printer("lock"), printer("elect", "me"),
            elect_listen, watch, watch_command, top, snapshot_to_stdout, kvd_version)


# ---- files and directories ----

def export(t: Trial) -> None:
    t.release("one")
    t.run("export", "out", "--prefix", t.key)
    t.release("two")
    assert "--yes" in t.run("export", "out", "--prefix", t.key, code=3)
    assert t.read("out/file") == "one"
    t.run("export", "out", "--prefix", t.key, "--yes")
    assert os.listdir(t.folder / "out") == ["file"] and t.read("out/file") == "two"


def other_files(t: Trial) -> None:
    t.set_context()
    t.run("snapshot", "save", "backup")
    t.run("cert", "init", "certs")
    t.run("cert", "client", "certs", "app")
    before = t.read("certs/app.key")
    t.run("cert", "renew", "certs", "app")
    assert t.read("certs/app.key.old") == before != t.read("certs/app.key")


def reload_reverts(t: Trial, into: str = "live") -> None:
    """A first release, a failed trial, a second release, and a start without the cluster."""
    program = ("--each", "--", "sh", "-c", 'cd "$KVD_RELOAD_DIR"; echo $(ls -A) $(cat file) '
               '>>"$OLDPWD/seen"; ! grep -q bad file')
    t.write("source/first", "")
    t.release("one")
    t.reload(*program, into=into)
    t.shows("seen", "file first one\n")
    t.until("it settles", lambda: t.host_state() == "runs")
    os.remove(t.folder / "source/first")
    t.release("bad")
    t.until("it reverts", lambda: t.host_state() == "failed")
    t.shows("seen", "file bad\nfile first one\n")
    t.release("two")
    t.shows("seen", "file two\n")
    t.process.terminate()
    t.process.wait(LIMIT)
    t.write("seen", "")
    t.reload("--endpoints", "unix://absent.sock", *program, into=into)
    t.shows("seen", "file two\n")


@contextlib.contextmanager
def mounted(t: Trial, *args: str) -> Iterator[None]:
    subprocess.run(["mount", *args], cwd=t.folder, check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", args[-1]], cwd=t.folder, check=True)


def mount_point(t: Trial) -> str:
    (t.folder / "live").mkdir()
    t.enter_context(mounted(t, "-t", "tmpfs", "tmpfs", "live"))
    return "live"


def image_directory(t: Trial) -> str:
    (t.folder / "layers").mkdir()
    t.enter_context(mounted(t, "-t", "tmpfs", "tmpfs", "layers"))
    for name in ("layers/image/conf", "layers/upper", "layers/work", "root"):
        (t.folder / name).mkdir(parents=True)
    t.enter_context(mounted(
        t, "-t", "overlay", "overlay", "-o",
        "lowerdir=layers/image,upperdir=layers/upper,workdir=layers/work", "root"))
    return "root/conf"


def into_mount_point(t: Trial) -> None:
    reload_reverts(t, mount_point(t))


def into_image_directory(t: Trial) -> None:
    reload_reverts(t, image_directory(t))


def inner_mounts_change_nothing(t: Trial) -> None:
    t.write("source/z", "new")
    t.release("new")
    t.write("secrets/key", "secret")
    for into in (mount_point(t), image_directory(t)):
        before = {"file": "old", "inner/key": "secret", "z": "old"}
        folder = t.folder / into
        for name in before:
            t.write(f"{into}/{name}", "old")
        for source, target in (("secrets", "inner"), ("secrets/key", "inner/key")):
            with mounted(t, "--bind", source, f"{into}/{target}"):
                t.reload("--yes", "--", "true", into=into)
                t.exits(1)
                assert {str(path.relative_to(folder)): path.read_text()
                        for path in folder.rglob("*") if path.is_file()} == before
                assert not list(folder.parent.glob(f".{folder.name}.*"))
                assert "it contains a mount point" in t.read("stderr")


# ---- symbolic links ----

def chain(t: Trial, name: str) -> pathlib.Path:
    """Makes `name` a relative link to an absolute link to a missing target, which it returns."""
    (t.folder / "via").mkdir(exist_ok=True)
    (t.folder / "real").mkdir(exist_ok=True)
    (t.folder / name).symlink_to("via/" + name)
    (t.folder / "via" / name).symlink_to(t.folder / "real" / name)
    return t.folder / "real" / name


def named_links_are_followed(t: Trial) -> None:
    names = ("live", "out", "state", "contexts", "metrics")
    targets = [chain(t, name) for name in names]
    for step in (watch, mirror, export):
        step(t)
    t.set_context()
    t.key += "-reload"
    reload_reverts(t)
    for name, target in zip(names, targets):
        assert (t.folder / name).is_symlink() and target.exists(), name


def other_links_are_replaced(t: Trial) -> None:
    t.release("one")
    t.run("cert", "init", "certs")
    t.run("cert", "client", "certs", "app")
    os.rename(t.folder / "certs/app.key", t.folder / "precious")
    before = t.read("precious")
    (t.folder / "certs/app.key").symlink_to("../precious")
    assert "is a symbolic link" in t.run("cert", "renew", "certs", "app", code=1)
    (t.folder / "out").mkdir()
    for name, *command in (("out/file", "export", "out", "--prefix", t.key, "--yes"),
                           ("latest.db", "snapshot", "save", "latest.db")):
        (t.folder / name).symlink_to(t.folder / "precious")
        assert "replacing the symbolic link " + name in t.run(*command)
        assert not (t.folder / name).is_symlink()
    (t.folder / "new.db.part").symlink_to("precious")
    t.run("snapshot", "save", "new.db", code=1)
    assert t.read("precious") == before


def planted_links_are_not_followed(t: Trial) -> None:
    for name in ("live", "out", "state", "contexts"):
        chain(t, name)
        os.lchown(t.folder / "via" / name, 12345, 12345)
    t.release("one")
    for code, *command in ((3, "reload", "--prefix", t.key, "--into", "live", "--", "true"),
                           (3, "export", "out", "--prefix", t.key)):
        assert "belongs to another user" in t.run(*command, code=code)
    assert "belongs to another user" in t.set_context(code=1)
    watch(t)
    assert "belongs to another user" in t.read("stderr")
    assert os.listdir(t.folder / "real") == []


class Environments(unittest.TestCase):
    def check(self, commands: Iterable[Callable[[Trial], None]],
              environments: Iterable[Environment] = (PLAIN,)) -> None:
        def failure(row: tuple[Callable[[Trial], None], Environment]) -> str:
            command, env = row
            with Trial(command.__name__, env) as t:
                try:
                    command(t)
                except Exception:
                    log = t.read("stderr")[-2000:] if t.process else ""
                    return "%s:\n%s%s\n" % (t.name, traceback.format_exc(), log)
            shutil.rmtree(t.folder, ignore_errors=True)
            return ""

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            failures = "".join(pool.map(failure, itertools.product(commands, environments)))
        if failures:
            self.fail(failures)

    def test_every_command_works_in_every_environment(self) -> None:
        self.check(COMMANDS[1:], ENVIRONMENTS)

    def test_kvd_works_in_every_environment(self) -> None:
        self.check(COMMANDS[:1], [env for env in ENVIRONMENTS if env is not NFS])

    def test_output_without_a_reader_ends_with_sigpipe(self) -> None:
        def lock(t: Trial) -> None:
            t.run("lock", "--ttl", "600", t.key, code=-signal.SIGPIPE)
            assert t.kvctl("get", "--prefix", t.key + "/") == "", "not released"
            t.kvctl("put", t.key, "one")
            t.run("watch", t.key, "--initial", code=-signal.SIGPIPE)

        self.check([lock], [Environment("head", no_reader=(1,))])

    def test_a_script_can_interrupt_its_background_job(self) -> None:
        def lock(t: Trial) -> None:
            t.start("lock", "--ttl", "600", t.key)
            t.shows("stdout", "\n")
            t.process.send_signal(signal.SIGINT)
            t.exits(0)
            assert t.kvctl("get", "--prefix", t.key + "/") == "", "not released"

        self.check([lock], [Environment("background", ignored=("INT",))])

    def test_a_closed_stdin_is_no_empty_value(self) -> None:
        def put(t: Trial) -> None:
            assert "stdin" in t.run("put", t.key, code=1)
            assert t.kvctl("get", t.key) == ""

        self.check([put], [Environment("no-stdin", closed=(0,))])

    def test_a_filter_that_prevents_threads_causes_an_error(self) -> None:
        def start(t: Trial) -> None:
            cluster = t.cluster()
            t.start(*itertools.chain(*cluster.options_of(cluster.members[0]).items()),
                    program=SERVER)
            t.exits(1)
            assert "thread" in t.read("stderr")
            assert "thread" in t.run("get", t.key, code=1)

        self.check([start], [Environment("clone3", system=("REFUSE_CLONE3=%d" % errno.EPERM,))])

    def test_files_are_replaced_without_newer_calls(self) -> None:
        self.check((export, other_files, reload_reverts), (NFS, NO_SUCH_CALLS, REFUSED_CALLS))

    @unittest.skipUnless(volumes.INSIDE in os.environ, "needs a mount namespace")
    def test_directories_that_cannot_be_renamed_get_releases(self) -> None:
        self.check((into_mount_point, into_image_directory), (PLAIN, NO_SUCH_CALLS))
        self.check([inner_mounts_change_nothing])

    def test_links(self) -> None:
        self.check((named_links_are_followed, other_links_are_replaced))

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_links_of_other_users(self) -> None:
        self.check([planted_links_are_not_followed])


def setUpModule() -> None:
    global shared
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir(parents=True)
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", LIBRARY,
                    os.path.join(harness.ROOT, "tests/harness/old_system.c")], check=True)
    shared = ManagedServer()
    unittest.addModuleCleanup(shared.close)


if __name__ == "__main__":
    volumes.main()
