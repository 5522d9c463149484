"""The operator of a deployment of kvd supervise. Each step begins and ends with a healthy cluster.

Its invariants: the containers end up as the voters of one cluster, a loss of volumes needs at most
one command, the application keeps its certificate and its acknowledged writes, and no supervisor
moves a former member's data.
"""

import os
import pathlib
import signal
import subprocess
import time

from tests.harness.cluster import SERVER
from tests.harness.managed import User, files
from tests.harness.supervised import COMMAND_SECONDS, Container, Deployment
from tests.operator import drills, dropped, fences, probes
from tests.operator.invariants import (HARMLESS, KEPT, MANUAL, NO_RETURN, NOT_EMPTY, YIELDS,
                                       check_unchanged, listed, require)
from tests.operator.machines import shell
from tests.operator.session import Session

FORMER = "run kvd join in this container"
STARTING = '"event":"starting"'
HOLD_SECONDS = 5  # that a supervisor waits for a silent container


class Shell:
    """Runs any command with a container's variables, as `exec` does."""

    path = pathlib.Path

    def __init__(self, container):
        self.container = container

    def __str__(self):
        return self.container.name

    def spawn(self, *words, output=subprocess.DEVNULL):
        return subprocess.Popen(words, env=dict(self.container.environment, TMPDIR="/run"),
                                stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT,
                                text=True, start_new_session=True)

    def run(self, *words):
        process = self.spawn(*words, output=subprocess.PIPE)
        output = process.communicate(timeout=COMMAND_SECONDS)[0]
        return subprocess.CompletedProcess(words, process.returncode, output)


class ContainerSession(Session):
    def __init__(self, seed, logs, transcript):
        self.begin(seed, transcript)
        shell("mount -t tmpfs -o mode=755,size=16g none /run; ip link set lo up")
        self.deployment = Deployment("/run/deployment", logs=logs)
        self.members = self.deployment.containers
        self.application = User("/run/application")
        self.application.timeout = "30s"
        self.clients = {}  # by container; a TLS handshake costs more than many calls
        self.expected = set()
        self.n_marks = 0
        self.revision = 0
        self.ca_key = "/run/ca.key"

    def close(self):
        self.deployment.close()

    def start(self, *machines):
        self.each("start", [one for one in machines if not one.is_up()])

    def kvd(self, container, *words):
        """With the CA key on standard input."""
        self.say("%s$ kvd %s" % (container, " ".join(words)))
        with open(self.ca_key, "a+", encoding="ascii") as key:
            key.seek(0)
            return container.begin(*words, stdin=key)

    def succeeds(self, command):
        output = command.communicate(timeout=COMMAND_SECONDS)[0]
        self.say("  %s[exit code %d]" % (output.replace("\n", "\n  "), command.returncode))
        return command.returncode == 0

    def command(self, container, *words):
        """Sometimes kills the command or its container, and then repeats the command. If its
        cluster is up by then, the repetition may refuse."""
        victim = self.choose("killed", "nothing", "nothing", "command", "container")
        if victim != "nothing":
            command = self.kvd(container, *words)
            time.sleep(self.choose("after", 0.02, 0.05, 0.1, 0.2, 0.4, 0.8, 1.5, 2.2, 2.5, 3))
            if command.poll() is None:
                os.killpg(command.pid, signal.SIGKILL)
            self.succeeds(command)
            if victim == "container":
                self.each("kill", [container])
                self.start(container)
        require(self.succeeds(self.kvd(container, *words)) or
                (victim != "nothing" and self.within(60, container.is_ready)),
                MANUAL, "kvd %s failed in %s" % (words[0], container))

    def call(self, container, function):
        def attempt():
            return [function(self.clients[container])]

        if container not in self.clients:
            self.clients[container] = self.application.connect(container.endpoint,
                                                               probes.CALL_SECONDS)
        return self.until("%s answers the application" % container, attempt)[0]

    def write(self, *machines):
        self.n_marks += 1
        mark = b"<write-%d>" % self.n_marks
        revision = self.call(self.members[0], lambda client: client.put(b"/writes/" + mark, mark))
        require(revision > self.revision, NO_RETURN, "the revision went back")
        self.revision = revision
        self.expected.add(mark)
        for container in self.members:
            self.call(container, lambda client: client.get(b"/writes/" + mark))
        return mark

    def await_backups(self, mark, *machines):
        self.until("a backup has " + mark.decode(), lambda: any(
            mark in probes.marks_below(proof.parent)
            for proof in self.deployment.backups.glob("*/*.proof")))

    def await_health(self):
        for container in self.members:
            self.until("%s is ready" % container, container.is_ready)
        replies = [self.call(container, lambda client: client.prefix(b"/writes/"))
                   for container in self.members]
        require(len({reply.header.cluster_id for reply in replies}) == 1, NO_RETURN,
                "the containers serve several clusters")
        for container, reply in zip(self.members, replies):
            marks = {kv.value for kv in reply.kvs}
            require(marks == self.expected, KEPT, "%s has %s instead of %s" % (
                container, listed(marks), listed(self.expected)))
        ids = {reply.header.member_id for reply in replies}
        require(self.call(self.members[0], lambda client: {
            member.ID for member in client.members()}) == ids, MANUAL, "it lists other members")
        self.until("all vote", lambda: self.call(self.members[0], lambda client: all(
            probes.votes(client, member_id) for member_id in ids)))
        for container in self.members:
            require(self.call(container, probes.authenticates), NOT_EMPTY,
                    "%s serves without authentication" % container)

    def end_step(self):
        self.await_health()
        self.write()

    def await_no_leader(self, container):
        self.until("%s has lost its quorum" % container, lambda: not container.is_ready())

    def check_not_ready(self, formers):
        require(not self.within(dropped.RESUME_SECONDS, lambda: any(
            one.is_ready() for one in formers)), YIELDS, "a dropped member serves")

    def return_dropped(self, recovered, *formers):
        """With another join secret, the supervisors learn nothing, and the members must yield."""
        if formers and self.choose("secret", "same", "other") == "other":
            secret = self.deployment.folder / "other-secret"
            logs = [dropped.Log(one.log_path) for one in formers]
            for container in formers:
                container.variables["KVD_JOIN_SECRET_FILE"] = str(secret)
            self.start(*formers)
            for container, log in zip(formers, logs):
                self.until("%s starts its member" % container, lambda: log.has(STARTING))
            self.check_not_ready(formers)
            for container, log in zip(formers, logs):
                dropped.await_yield(self, container, log)
            self.restart_unrefused(recovered, formers)
            self.each("stop", formers)
            for container in formers:
                del container.variables["KVD_JOIN_SECRET_FILE"]
            self.bring_back(*formers)
        else:
            self.bring_back(*formers, meanwhile=lambda: self.restart_unrefused(recovered, formers))

    def restart_unrefused(self, recovered, formers):
        """They must remember that they were dropped."""
        if len(formers) > 1 and self.chance("second-reboot", 2):
            self.each("stop", [recovered])
            self.each("kill", formers)
            self.start(*formers)
            time.sleep(HOLD_SECONDS)
            self.check_not_ready(formers)
            self.start(recovered)
            self.until("%s is ready" % recovered, recovered.is_ready)

    def bring_back(self, *formers, meanwhile=lambda: None):
        """Each stops by itself and keeps its data until kvd join."""
        identities = [one.file("data/IDENTITY").read_bytes() for one in formers]
        self.start(*formers)
        for container, identity in zip(formers, identities):
            self.until("%s waits for kvd join" % container, lambda: container.waits_for(FORMER))
            require(container.file("data/IDENTITY").read_bytes() == identity, KEPT,
                    "the supervisor of %s has touched its data" % container)
        meanwhile()
        for container in formers:
            marks = probes.marks_below(container.file("data"))
            self.command(container, "join")
            require(marks <= probes.marks_below(container.file("data")), KEPT,
                    "kvd join has deleted writes in %s" % container)


def install(op):
    op.start(*op.members)
    first, others = op.pick_member()
    if op.chance("simultaneous", 3):
        commands = [op.kvd(one, "init") for one in (first, *others)]
        require(sum(map(op.succeeds, commands)) == 1, MANUAL, "not exactly one kvd init succeeded")
    else:
        op.command(first, "init")
    op.application.kvctl("login", first.kvctl("invite", "--user", "root").stdout)
    with open(op.ca_key, "wb") as file:
        file.write(first.file("trust/ca.key").read_bytes())


def restart(op):
    one, others = op.pick_member()
    chosen = [one, *others[:op.choose("others", 0, 1, 2)]]
    op.each(op.choose("how", "stop", "kill"), chosen)
    op.start(*chosen)


def lose_volume(op):
    """The successor may be killed, or lose its volume again, while it joins."""
    lost, _ = op.pick_member()
    op.each("erase", [lost])
    op.start(lost)
    for _ in range(op.choose("interruptions", 0, 1, 2)):
        time.sleep(op.choose("after", 0.1, 0.2, 0.3, 0.4, 0.6, 1, 1.3))
        op.each(op.choose("how", "kill", "stop", "erase"), [lost])
        op.start(lost)


def lose_quorum(op):
    """Each other container loses its volume, or is down and returns with it."""
    survivor, others = op.pick_member()
    lock = fences.Lasting(op, survivor)
    op.write()
    formers = [one for one in others if op.chance("keeps-volume", 2)]
    op.each("kill", formers)
    op.each("erase", [one for one in others if one not in formers])
    op.start(*(one for one in others if one not in formers))
    op.await_no_leader(survivor)
    op.command(survivor, "init", "--from-survivor")
    lock.check(survivor)
    op.return_dropped(survivor, *formers)


def lose_all(op):
    op.await_backups(op.write())
    op.each("erase", op.members)
    op.start(*op.members)
    chosen, _ = op.pick_member()
    require(not op.succeeds(op.kvd(chosen, "init")), NOT_EMPTY, "kvd init ignored the backups")
    op.command(chosen, "init", "--from", str(op.deployment.backups), "--ca-key", "-")


def restore_earlier(op):
    op.await_backups(op.write())
    locks = fences.Ending(op, op.members[0])
    op.write()
    revision, expected = op.revision, set(op.expected)
    locks.move_on(op.members[0])
    op.await_backups(op.write())
    chosen, others = op.pick_member()
    op.each("stop", others)
    op.await_no_leader(chosen)
    op.command(chosen, "init", "--from", str(op.deployment.backups), "--rev", str(revision))
    op.expected = expected
    locks.check(chosen)
    op.return_dropped(chosen, *others)


def drill(op):
    """In a member's container, also while others are stopped."""
    def state():
        return dict(files(chosen.file(""), without=("data/", "trust/")),
                    identity=chosen.file("data/IDENTITY").read_bytes(),
                    starts=chosen.log().count(STARTING),
                    backups={name for name in os.listdir(op.deployment.backups)
                             if "%x" % cluster_id not in name})

    chosen, others = op.pick_member()
    op.await_backups(op.write())
    cluster_id = op.call(chosen, lambda client: client.status()).header.cluster_id
    op.each("stop", others[:op.choose("others-down", 0, 1, 2)])
    host, before = Shell(chosen), state()
    output = op.must(host, SERVER, "init", "--from", str(op.deployment.backups), "--test")
    drills.use_copy(op, host, output, op.expected, chosen.file("trust/ca.key").read_bytes())
    check_unchanged(before, state(), "the drill in %s" % chosen, HARMLESS)
    op.start(*others)


def remove_member(op):
    removed, others = op.pick_member()
    if op.chance("down", 2):
        op.each("stop", [removed])
    op.until("it is removed", lambda: others[0].kvctl(
        "member", "remove", removed.name, check=False).returncode == 0)
    op.bring_back(removed)


def scale(op):
    """The running containers keep their shorter list."""
    added = [Container(op.deployment, number) for number in (3, 4)]
    op.members += added
    op.start(*added)
    op.await_health()
    for container in added:
        op.until("it is removed", lambda: op.members[0].kvctl(
            "member", "remove", container.name, check=False).returncode == 0)
        op.until("it waits", lambda: container.waits_for(FORMER))
        op.each("stop", [container])
        op.members.remove(container)


def replace_secret(op):
    op.deployment.secret_file.unlink()
    lose_volume(op)


def mistake(op):
    """None of these may harm the cluster."""
    chosen, _ = op.pick_member()
    words = op.choose("command", "init", "init --force", "init --from-survivor", "join",
                      "init --from " + str(op.deployment.backups)).split()
    identity = chosen.file("data/IDENTITY").read_bytes()
    op.succeeds(op.kvd(chosen, *words))
    require(chosen.file("data/IDENTITY").read_bytes() == identity, KEPT, "it replaced the member")


def final_check(op):
    for container in op.members:
        require(container.stop() == 0, MANUAL, "%s did not stop cleanly" % container)


STEPS = {restart: 1, lose_volume: 3, lose_quorum: 4, lose_all: 2, restore_earlier: 2,
         drill: 2, remove_member: 2, scale: 1, replace_secret: 1, mistake: 2}
