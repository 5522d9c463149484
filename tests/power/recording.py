"""The steps that scenarios are made of, and the promises that they record.

Promises are tables whose entries hold from their position in the journal on:

    leaving    name: False while its removal may be pending, True once that is acknowledged
    served     name: it has served a client, so its data directory is complete
    keys       key: [size, revision, lease], "unknown" while it is being deleted, or "deleted"
    facts      revision, compacted, backed-up: the highest revision acknowledged as such
               members: by name, the options of those that the operator starts after the cut
               certificate: the self-signed certificate that a client has seen
               command: an offline command that has not finished; see recovery.py
               snapshot: [path, whether `snapshot save` has finished]
               advanced: a restore or a forced cluster must pass this revision
"""

import concurrent.futures
import copy
import hashlib
import os
import random
from typing import Any, Callable, Iterator

from tests.harness import ports
from tests.harness.rest import b64
from tests.power.disk_model import Disk, Loss, differences
from tests.power.journal import Journal, Record
from tests.power.testbed import DEADLINE_SECONDS, Member, Options, Testbed, Unavailable

LEASE_SECONDS = 100000


def value_of(key: str, size: int) -> bytes:
    """Some values are zeros, which look like unwritten sectors."""
    data = hashlib.shake_128(key.encode()).digest(size)
    return bytes(size) if data[0] < 32 else data


def new_url(scheme: str = "http") -> str:
    return "%s://127.0.0.1:%d" % (scheme, ports.take())


def initial_cluster(members: list[Options]) -> str:
    return ",".join("%s=%s" % (member["name"], member["listen-peer-urls"]) for member in members)


class Recording:
    def __init__(self, bed: Testbed, seed: str) -> None:
        self.bed = bed
        self.random = random.Random(seed)
        self.known: dict[str, dict[str, Any]] = {}
        self.deletable: list[str] = []
        self.n_keys = 0
        self.revision = 0
        os.mkdir(bed.disk, 0o700)
        self.begin()

    def begin(self) -> None:
        """Discards the journal so far: the present files become the durable starting point."""
        assert not self.bed.members
        self.journal = self.bed.journal = Journal(os.path.join(self.bed.home, "journal"))
        self.records: list[Record] = []
        self.base = Disk(self.bed.disk)
        self.base.promises.update(copy.deepcopy(self.known))
        self.disk = copy.deepcopy(self.base)

    def verify(self) -> None:
        """The journal must explain every byte of the real files."""
        with self.journal.locked():
            for record in self.journal.read_new():
                self.records.append(record)
                self.disk.apply(record)
            missed = differences(self.disk.after(Loss("all", "all")), self.bed.disk)
        assert not missed, "the recorder missed changes to %s" % missed

    def replay(self, drops_sync: Any = None) -> Iterator[tuple[str, Disk]]:
        """The description of each record, and the disk just after it."""
        disk = copy.deepcopy(self.base)
        disk.drops_sync = drops_sync
        for record in self.records:
            yield disk.apply(record), disk

    def promise(self, table: str, key: str, value: Any) -> None:
        self.known.setdefault(table, {})[key] = value
        self.journal.promise(table, key, value)

    def cut_here(self) -> None:
        """Every round loses all unsynced changes at this position."""
        self.promise("cut", "here", True)

    # ---- members ----

    def options(self, name: str, more: Options) -> Options:
        peer_url = new_url()
        return {"name": name, "data-dir": os.path.join(self.bed.disk, name),
                "listen-client-urls": new_url(), "listen-peer-urls": peer_url,
                "initial-advertise-peer-urls": peer_url, "heartbeat-interval": "50",
                "election-timeout": "500", "strict-reconfig-check": "false",
                "io-threads": self.random.choice(("0", "2")), **more}

    def cluster(self, size: int, more: Options) -> list[Options]:
        members = [self.options("m%d" % (i + 1), more) for i in range(size)]
        return [{**member, "initial-cluster": initial_cluster(members)} for member in members]

    def configure(self, *members: Options) -> None:
        self.promise("facts", "members", {**self.known.get("facts", {}).get("members", {}),
                                          **{member["name"]: member for member in members}})

    def start(self, *members: Options) -> None:
        """Returns when they serve."""
        self.configure(*members)
        for member in [self.bed.start(options) for options in members]:
            self.bed.call(member, "kv/range", key=b64("ready"))
            self.promise("served", member.name, True)
        self.verify()

    def any_member(self) -> Member:
        return self.random.choice([member for member in self.bed.members.values()
                                   if self.known.get("served", {}).get(member.name)
                                   and not member.may_exit])

    # ---- requests ----

    def request(self, path: str, **request: Any) -> tuple[Any, int]:
        """Returns the response and the number of attempts."""
        attempts = []

        def attempt() -> Any:
            attempts.append(self.any_member())
            return attempts[-1].call(path, **request)

        return self.bed.until(path + " succeeds", attempt), len(attempts)

    def acknowledge(self, response: Any) -> int:
        self.revision = int(response["header"]["revision"])
        self.promise("facts", "revision", self.revision)
        return self.revision

    def put(self, size: int = 0, lease: str = "0") -> None:
        """Each key is written once, so a request that is applied late changes no value."""
        self.n_keys += 1
        key = "k/%d" % self.n_keys
        size = size or self.random.choice((10, 100, 700, 5000))
        response, attempts = self.request("kv/put", key=b64(key), value=b64(value_of(key, size)),
                                          lease=lease)
        self.promise("keys", key, [size, int(response["header"]["revision"]), lease])
        self.acknowledge(response)
        if attempts == 1:
            self.deletable.append(key)

    def delete(self, key: str) -> None:
        self.deletable.remove(key)
        self.promise("keys", key, "unknown")
        response, _ = self.request("kv/deleterange", key=b64(key))
        self.promise("keys", key, "deleted")
        self.acknowledge(response)

    def write(self, count: int = 1) -> None:
        for _ in range(count):
            choice = self.random.random()
            if choice < 0.2 and self.deletable:
                self.delete(self.random.choice(self.deletable))
            elif choice < 0.3:
                self.put(lease=self.request("lease/grant", TTL=LEASE_SECONDS)[0]["ID"])
            else:
                self.put()

    def churn(self, count: int, size: int) -> None:
        """Fills the Raft log and the history, but leaves no keys."""
        for _ in range(count):
            self.put(size)
            if self.deletable:
                self.delete(self.deletable[-1])

    def compact(self) -> None:
        def attempt() -> Any:
            self.put()  # an earlier attempt may have compacted the previous revision
            return self.any_member().call("kv/compaction", revision=self.revision)

        self.bed.until("the history is compacted", attempt)
        self.promise("facts", "compacted", self.revision)

    def write_until(self, what: str, condition: Callable[[], Any]) -> None:
        def attempt() -> Any:
            self.write()
            return condition()

        self.bed.until(what, attempt)
        self.verify()

    def rewrite(self, member: Member) -> None:
        """Defragments the database while writes continue."""
        def attempt() -> Any:
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                call = pool.submit(member.call, "maintenance/defragment", DEADLINE_SECONDS)
                self.write_until("the rewrite ends", call.done)
                return call.result() is not None

        self.bed.until("the database is rewritten", attempt)

    def listed(self, options: Options) -> list[Any]:
        """The entries of the member list that have this member's peer URL."""
        members = self.request("cluster/member/list", linearizable=True)[0]["members"]
        return [member for member in members if options["listen-peer-urls"] in member["peerURLs"]]

    def add(self, options: Options) -> None:
        def attempt() -> Any:
            return self.listed(options) or self.any_member().call(
                "cluster/member/add", peerURLs=[options["listen-peer-urls"]])

        self.bed.until("the member is added", attempt)
        running = [member.options for member in self.bed.members.values()]
        self.start({**options, "initial-cluster": initial_cluster(running + [options]),
                    "initial-cluster-state": "existing"})
        self.wait_for_vote(options)

    def wait_for_vote(self, options: Options) -> None:
        self.write_until("%s is a voter" % options["name"], lambda: [
            member.get("isLearner", False) for member in self.listed(options)] == [False])

    def remove(self, member: Member) -> None:
        member_id = self.listed(member.options)[0]["ID"]
        member.may_exit = True
        self.promise("leaving", member.name, False)

        def attempt() -> bool:
            try:
                self.any_member().call("cluster/member/remove", ID=member_id)
            except Unavailable as error:
                if "member not found" not in str(error):
                    raise
            return True

        self.bed.until("the member is removed", attempt)
        self.promise("leaving", member.name, True)

    def command(self, kind: str, command: list[str]) -> None:
        """Runs an offline command, which the operator repeats if the cut interrupts it."""
        self.promise("facts", "command", [kind, command])
        self.bed.must(command)
        self.promise("facts", "command", None)
        self.verify()
