"""Power cuts in a cluster with managed certificates: the scenarios, and the check of their states.

Each member lives below its own --dir, with the context of its administrator. Besides `members`
and the keys, these scenarios promise:

    facts  managed: True
           setup: [options, command] of a kvd init or kvd join that has not finished
           tokens: from kvd init, and not yet given to kvd join
           old-ca: the CA that a rotation replaces, from just before its first command
"""

import os
import pathlib
import re
import subprocess

from tests.power.disk_model import Promises
from tests.power.recording import Recording, new_url
from tests.power.testbed import Options, Testbed, Unavailable, port_of, require

LIFETIME = "10s"  # the shortest


def directory(member: Options) -> str:
    return os.path.dirname(member["config-file"])


def trust_file(member: Options, name: str) -> str:
    return pathlib.Path(directory(member), "trust", name).read_text(encoding="ascii")


def kvctl(bed: Testbed, member: Options, *words: str) -> "subprocess.CompletedProcess[str]":
    """As the member's administrator."""
    return bed.run(["kvctl", *words], KVCTL_CONTEXTS_FILE=directory(member) + "/contexts.json")


def succeed(bed: Testbed, member: Options, *words: str) -> str:
    """Repeats a command until it succeeds."""
    def attempt() -> list[str]:
        done = kvctl(bed, member, *words)
        if done.returncode != 0:
            raise Unavailable(done.stdout)
        return [done.stdout]

    return str(bed.until("kvctl %s on %s" % (" ".join(words[:3]), member["name"]), attempt)[0])


def own(member: Options) -> list[str]:
    """Options for a request that this member itself must serve."""
    return ["--context", "kvd", "--endpoints", member["listen-client-urls"], "--fixed-endpoints"]


def setup_command(run: Recording, name: str, *words: str) -> tuple[Options, list[str]]:
    home, client_url = os.path.join(run.bed.disk, name), new_url("https")
    return ({"name": name, "config-file": home + "/kvd.yaml", "listen-client-urls": client_url,
             "heartbeat-interval": "50", "election-timeout": "500",
             "strict-reconfig-check": "false"},
            ["kvd", *words, "--dir", home, "--name", name, "--address", "127.0.0.1",
             "--client-port", str(port_of(client_url)), "--peer-port", str(port_of(new_url()))])


def rotate(bed: Testbed, members: list[Options], old_ca: str) -> None:
    """Completes a rotation from any of its steps."""
    def attempt() -> bool:
        trusted = [trust_file(member, "ca.crt") for member in members]
        if trusted[0] == old_ca:
            kvctl(bed, members[0], "cert", "rotate-ca")
        elif any(old_ca in text for text in trusted):
            for member in members:
                kvctl(bed, member, "cert", "renew")
            kvctl(bed, members[0], "cert", "rotate-ca", "--finish")
        return not any(old_ca in text for text in trusted)

    bed.until("the CA is rotated", attempt)


# ---- scenarios ----

def set_up(run: Recording, name: str, *words: str) -> Options:
    member, command = setup_command(run, name, *words)
    run.promise("facts", "managed", True)
    run.promise("facts", "setup", [member, command])
    run.configure(member)
    tokens = re.findall(r"^ *kvd join (\S+)$", run.bed.must(command), re.MULTILINE)
    if tokens:
        run.promise("facts", "tokens", tokens)
    run.promise("facts", "setup", None)
    run.verify()
    run.bed.start(member)
    write(run, member)
    return member


def write(run: Recording, member: Options) -> None:
    run.n_keys += 1
    succeed(run.bed, member, "put", "k/%d" % run.n_keys, "value", *own(member))
    run.promise("keys", "k/%d" % run.n_keys, "value")
    run.verify()


def join(run: Recording) -> Options:
    token, *rest = run.known["facts"]["tokens"]
    run.promise("facts", "tokens", rest)
    return set_up(run, "m2", "join", token)


def restart_recording(run: Recording, *members: Options) -> None:
    for member in members:
        run.bed.stop(member["name"])
    run.begin()
    for member in members:
        run.bed.start(member)
    for member in members:
        write(run, member)


def managed_init(run: Recording) -> None:
    set_up(run, "m1", "init")


def managed_join(run: Recording) -> None:
    """Both sides lose power."""
    first = set_up(run, "m1", "init")
    restart_recording(run, first)
    join(run)
    run.bed.until("m2 votes", lambda: "gets its vote" in str(
        run.bed.members["m1"].logged("configuration-changed")))
    write(run, first)


def managed_renewal(run: Recording) -> None:
    """Of the member's certificate and of its administrator's."""
    member = set_up(run, "m1", "init", "--cert-lifetime", LIFETIME)
    restart_recording(run, member)
    paths = [path for path in pathlib.Path(directory(member)).rglob("*.crt")
             if path.name != "ca.crt"]
    first = {path: path.read_bytes() for path in paths}
    assert len(paths) == 2, paths

    def renewed(path: pathlib.Path) -> bool:
        return path.read_bytes() != first[path]

    run.bed.until("the member renews", lambda: renewed(
        pathlib.Path(directory(member), "trust", "member.crt")))
    run.bed.until("the context renews",
                  lambda: succeed(run.bed, member, "cert", "renew") and all(map(renewed, paths)))
    write(run, member)


def managed_rotation(run: Recording) -> None:
    members = [set_up(run, "m1", "init"), join(run)]
    restart_recording(run, *members)
    old_ca = trust_file(members[0], "ca.crt")
    run.promise("facts", "old-ca", old_ca)
    rotate(run.bed, members, old_ca)
    for member in members:
        write(run, member)


SCENARIOS = (managed_init, managed_join, managed_renewal, managed_rotation)


# ---- recovery ----

class ManagedRecovery:
    """The operator starts the members that are set up, repeats an interrupted command, and
    continues a rotation. Nothing else may be needed."""

    def __init__(self, bed: Testbed, promises: Promises, seed: int) -> None:
        self.bed = bed
        self.facts = promises["facts"]
        self.keys = promises.get("keys", {})
        self.members: list[Options] = list(self.facts["members"].values())

    def check(self) -> None:
        with self.bed.running():
            self.start()
            if self.facts.get("old-ca"):
                rotate(self.bed, self.members, self.facts["old-ca"])
            for member in self.members:
                self.check_member(member)
            self.check_cluster()
            self.bed.check()

    def start(self) -> None:
        unfinished, command = self.facts.get("setup") or (None, [])
        for member in self.members:
            if member != unfinished:
                self.bed.start(member)
        if unfinished:
            self.bed.must(command)
            if unfinished not in self.members:
                self.members.append(unfinished)
            self.bed.start(unfinished)

    def check_member(self, member: Options) -> None:
        succeed(self.bed, member, "put", "after", "x", *own(member))
        found = succeed(self.bed, member, "get", "k/", "--prefix", "--keys-only", *own(member))
        require(set(self.keys) <= set(found.split()), "%s lost a write" % member["name"])

    def check_cluster(self) -> None:
        first = self.members[0]
        listed = succeed(self.bed, first, "member", "list").count("https://127.0.0.1") // 2
        require(listed == len(self.members), "%d members are listed" % listed)
        require("true" in succeed(self.bed, first, "auth", "status").lower(),
                "authentication is off")
