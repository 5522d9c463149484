"""Checks one state: acts as the operator would after the power returns, and tests every promise.

The operator repeats an interrupted offline command and starts the members with their usual
options. Nothing else may be needed. recording.py describes the promises.
"""

import base64
import contextlib
import glob
import json
import os
import random
import re
import shutil
import ssl
import time
from typing import Any, Optional

from tests.harness.rest import b64
from tests.power import backup_files
from tests.power.disk_model import Promises
from tests.power.recording import value_of
from tests.power.testbed import Member, Options, Testbed, Unavailable, port_of, require

ARCHIVE_LAG_SECONDS = 10  # docs/backup.md
LONE_ELECTION_SECONDS = 1


class Recovery:
    def __init__(self, bed: Testbed, promises: Promises, seed: int) -> None:
        self.bed = bed
        self.random = random.Random(seed)
        self.facts = promises.get("facts", {})
        self.keys = promises.get("keys", {})
        self.served = promises.get("served", {})
        self.leaving = promises.get("leaving", {})
        self.members: dict[str, Options] = self.facts["members"]
        self.staying = [options for name, options in self.members.items()
                        if name not in self.leaving]
        self.backup_dir = self.staying[0].get("backup-dir")

    def check(self) -> None:
        with self.bed.running():
            self.check_files()
            if self.facts.get("command"):
                self.finish_command(*self.facts["command"])
            members = self.start_members()
            self.check_membership(members)
            for member in members:
                self.check_data(member)
            revision = self.check_writes(members)
            for member in members:
                self.check_services(member, revision)
            self.bed.check()
        if self.backup_dir:
            self.check_restore(revision)

    # ---- before the start ----

    def check_files(self) -> None:
        for options in self.staying:
            if self.served.get(options["name"]) and not self.facts.get("command"):
                output = self.bed.must(["kvd", "verify", "--data-dir", options["data-dir"]])
                require("warning:" not in output, "COMMITTED is ahead of the log: " + output)
        path, saved = self.facts.get("snapshot", ("", False))
        if saved or os.path.exists(path):
            self.bed.must(["kvctl", "snapshot", "status", path])
        if self.backup_dir and (self.facts.get("backed-up") or
                                backup_files.files(self.backup_dir + "/*", "db")):
            self.check_restore(self.facts.get("backed-up", 0))
        with contextlib.suppress(FileNotFoundError):
            os.remove(self.bed.home + "/copied")

    def archives_are_far_apart(self) -> bool:
        """Only on a stalled machine: a member without a full backup is far ahead of the others."""
        ends: dict[bool, float] = {True: 0, False: 0}
        for directory in glob.glob("%s/*" % self.backup_dir):
            full = bool(backup_files.files(directory, "db"))
            ends[full] = max(ends[full], backup_files.last_archived_seconds(directory))
        return ends[False] >= ends[True] + ARCHIVE_LAG_SECONDS

    def check_restore(self, revision: int) -> None:
        """The restore verifies the rows and the state hash."""
        target = os.path.join(self.bed.home, "restored")
        shutil.rmtree(target, ignore_errors=True)
        output = self.bed.must(
            ["kvctl", "snapshot", "restore", str(self.backup_dir), "--data-dir", target] +
            ["--allow-gap"] * self.archives_are_far_apart())
        restored = re.search(r"Restored revision (\d+)", output)
        require(restored and int(restored[1]) >= revision,
                "revision %d was backed up, but: %s" % (revision, output))

    def finish_command(self, kind: str, command: list[str]) -> None:
        """Starting kvd first, as a service manager would, must do no harm."""
        options = self.staying[0]
        if kind == "bootstrap":  # it refuses if it had finished
            if not os.path.exists(options["data-dir"] + "/IDENTITY"):
                self.bed.must(command)
        elif kind == "restore":  # in an empty directory, kvd would create a cluster
            names = {os.path.basename(path) for path in glob.glob(options["data-dir"] + "/*")}
            if names <= {"LOCK"} or not self.serves(options, None):
                self.bed.must(command)
        elif not self.serves(options, LONE_ELECTION_SECONDS):
            self.bed.must(command)

    def serves(self, options: Options, seconds: Optional[float]) -> bool:
        """False if kvd exits, or has no quorum after the given time."""
        member = self.bed.start(options)
        member.may_exit = True
        began = time.monotonic()

        def outcome() -> str:
            if member.exited() or (seconds and time.monotonic() > began + seconds):
                return "no"
            member.call("kv/range", LONE_ELECTION_SECONDS, key=b64("ready"))
            return "yes"

        serves = self.bed.until("kvd serves or exits", outcome) == "yes"
        self.bed.kill()
        return serves

    # ---- after the start ----

    def start_members(self) -> list[Member]:
        """Any majority has every acknowledged write, so the last of three members is late."""
        order = self.random.sample(self.staying, len(self.staying))
        is_settled = len(order) == 3 and all(
            self.served.get(options["name"]) and options.get("initial-cluster-state") is None
            and options.get("rejoin") == order[0].get("rejoin") for options in order)
        for name, is_removed in self.leaving.items():
            if not is_removed:
                self.bed.start(self.members[name]).may_exit = True
        members = [self.bed.start(options) for options in (order[:2] if is_settled else order)]
        if is_settled:
            self.check_data(members[0])
            members.append(self.bed.start(order[2]))
        return members

    def check_membership(self, members: list[Member]) -> None:
        def votes(member: Member) -> Any:
            response = member.call("cluster/member/list", linearizable=True)
            own = [(entry["ID"], entry.get("isLearner", False)) for entry in response["members"]
                   if member.options["listen-peer-urls"] in entry["peerURLs"]]
            return own == [(response["header"]["member_id"], False)] and response["members"]

        for member in members:
            listed = self.bed.until("%s is a voter" % member.name, lambda: votes(member))
            for entry in listed:
                require(not self.leaving.get(entry.get("name")), "%s was removed" % entry)

    def check_data(self, member: Member) -> None:
        response = self.bed.call(member, "kv/range", key=b64("k/"), range_end=b64("k0"))
        found = {base64.b64decode(kv["key"]).decode(): kv for kv in response.get("kvs", [])}
        for key, kv in found.items():
            value = base64.b64decode(kv.get("value", ""))
            require(value and value == value_of(key, len(value)),
                    "%s has a wrong value for %s" % (member.name, key))
        leases = {lease["ID"] for lease in self.bed.call(member, "lease/leases").get("leases", [])}
        for key, promised in self.keys.items():
            if promised == "deleted":
                require(key not in found, "%s lost the deletion of %s" % (member.name, key))
            elif promised != "unknown":
                size, revision, lease = promised
                kv = found.get(key)
                require(kv and len(base64.b64decode(kv["value"])) == size and
                        int(kv["create_revision"]) <= revision <= int(kv["mod_revision"]) and
                        kv.get("lease", "0") == lease and lease in leases | {"0"},
                        "%s lost the write of %s at revision %d" % (member.name, key, revision))
        if self.facts.get("compacted"):
            require(self.bed.until("%s reads an old revision" % member.name, lambda: self.history(
                member, self.facts["compacted"] - 1)) == "compacted",
                "%s lost a compaction" % member.name)

    @staticmethod
    def history(member: Member, revision: int) -> str:
        try:
            member.call("kv/range", key=b64("ready"), revision=revision)
        except Unavailable as error:
            if "has been compacted" in str(error):
                return "compacted"
            raise
        return "kept"

    def check_writes(self, members: list[Member]) -> int:
        """Returns the revision of the last one."""
        revision = max(self.facts.get("revision", 0), self.facts.get("advanced", 0))
        for member in members:
            response = self.bed.call(member, "kv/put", key=b64("after"))
            require(int(response["header"]["revision"]) > revision,
                    "%s wrote %s after revision %d" % (member.name, response, revision))
            revision = int(response["header"]["revision"])

        def states() -> set[tuple[str, int]]:
            responses = [member.call("maintenance/hashkv") for member in members]
            return {(each["header"]["revision"], each["hash"]) for each in responses}

        self.bed.until("the members have the same state", lambda: len(states()) == 1)
        return revision

    def check_services(self, member: Member, revision: int) -> None:
        """Whatever the options ask for must resume."""
        options = member.options
        if "backup-dir" in options:
            directory = backup_files.subdirectory(options)
            self.bed.until("%s has a full backup" % member.name, lambda: member.logged(
                "backup-made") or (options["backup-interval"] != "1s" and
                                   backup_files.files(directory, "db")))
            self.bed.call(member, "kv/put", key=b64("after"))
            backup_files.wait_for_archive(self.bed, member)
        if "backup-sync" in options:
            self.bed.until("--backup-sync runs", lambda: os.path.exists(self.bed.home + "/copied"))
        if "auto-tls" in options:
            address = ("127.0.0.1", port_of(options["listen-client-urls"].split(",")[1]))
            certificate = ssl.get_server_certificate(address)
            require(certificate == self.facts.get("certificate", certificate),
                    "the self-signed certificate changed")
        if "audit-log" in options:
            self.bed.call(member, "maintenance/defragment")
            self.bed.until("the audit log continues", lambda: "Defragment" in json.dumps(
                last_record(options["audit-log"])))
        if "auto-compaction-retention" in options:
            lease = self.bed.call(member, "lease/grant", TTL=1)["ID"]
            self.bed.until("the history is compacted",
                           lambda: self.history(member, revision - 1) == "compacted")
            self.bed.until("a lease expires", lambda: {"ID": lease} not in member.call(
                "lease/leases").get("leases", []))


def last_record(path: str) -> Any:
    """None unless the last line is JSON."""
    with open(path, "rb") as file, contextlib.suppress(ValueError, IndexError):
        return json.loads(file.read().splitlines()[-1])
    return None
