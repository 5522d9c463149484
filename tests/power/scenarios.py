"""What kvd is doing when the power fails. Each scenario waits for the events that it is about."""

import os
import shutil
import ssl
from typing import Callable

from tests.power import backup_files, managed
from tests.power.disk_model import Loss
from tests.power.recording import Recording, initial_cluster, new_url
from tests.power.testbed import Options, arguments, port_of

SHORT_LOG = {"snapshot-count": "10", "snapshot-catchup-entries": "3", "log-hold-entries": "15"}
LARGE = 50000  # bytes of a value; five fill a log segment


def backup_options(run: Recording, interval: str) -> Options:
    directory = os.path.join(run.bed.disk, "backup")
    os.mkdir(directory, 0o700)
    run.begin()
    return {"backup-dir": directory, "backup-interval": interval, "backup-keep": "2"}


def write_until_backed_up(run: Recording, count: int) -> None:
    """Until each member has made that many full backups, and archived the writes so far."""
    goal = run.revision

    def done() -> bool:
        reached = []
        for member in run.bed.members.values():
            made = [event["revision"] for event in member.logged("backup-made")]
            if made:
                revision = max(int(made[-1]), backup_files.archived_revision(
                    backup_files.subdirectory(member.options)))
                if revision > run.known["facts"].get("backed-up", 0):
                    run.promise("facts", "backed-up", revision)
            reached.append(len(made) >= count and revision >= goal)
        return all(reached)

    run.write_until("the writes are backed up", done)


def first_start(run: Recording) -> None:
    """A new member creates nested directories, a certificate and an audit log."""
    secure = new_url("https")
    member, = run.cluster(1, {
        "data-dir": os.path.join(run.bed.disk, "var", "lib", "m1"), "auto-tls": "true",
        "listen-client-urls": new_url() + "," + secure,
        "audit-log": os.path.join(run.bed.disk, "audit.log"),
        "auto-compaction-retention": "1s"})
    run.start(member)
    run.promise("facts", "certificate", ssl.get_server_certificate(("127.0.0.1", port_of(secure))))
    run.write(3)
    run.bed.stop("m1")


def new_cluster(run: Recording) -> None:
    """Three members start, with or without kvd bootstrap, and change their leader."""
    members = run.cluster(3, {"rejoin": run.random.choice(("true", "false"))})
    if members[0]["rejoin"] == "true":
        commands = [["kvd", "bootstrap", *arguments(member)] for member in members]
        for command in commands[1:]:
            run.bed.must(command)
        run.begin()
        run.promise("facts", "command", ["bootstrap", commands[0]])
        run.configure(*members)
        run.command("bootstrap", commands[0])
    run.start(*members)
    for member in members:
        run.write(5)
        run.random.choice((run.bed.stop, run.bed.kill))(member["name"])
        run.write(3)
        run.start(member)


def writes(run: Recording) -> None:
    """The Raft log gets new segments and is truncated, and the database is checkpointed."""
    member, = run.cluster(1, SHORT_LOG)
    run.start(member)
    run.write(20)
    first = set(os.listdir(member["data-dir"] + "/log"))

    def truncated() -> bool:
        run.churn(3, LARGE)
        return not first <= set(os.listdir(member["data-dir"] + "/log"))

    run.write_until("a log segment is removed", truncated)
    run.bed.stop("m1")
    run.start(member)
    run.write(5)


def rewrites(run: Recording) -> None:
    member, = run.cluster(1, SHORT_LOG)
    run.start(member)
    run.bed.stop("m1")
    run.begin()
    run.start(member)
    for _ in range(2):
        run.write(5)
        run.churn(3, LARGE)
        run.compact()
        run.rewrite(run.bed.members["m1"])
        run.write(3)


def crashes(run: Recording) -> None:
    """kvd is killed before directory syncs, and the next run finds the unsynced entries."""
    member, = run.cluster(1, SHORT_LOG)
    run.configure(member)
    for sync in [1] + [run.random.randint(1, 12) for _ in range(6)]:
        doomed = run.bed.start(member, POWER_KILL_AT=str(sync))
        doomed.may_exit = True
        for path in ("maintenance/status", "maintenance/defragment"):
            run.bed.until("kvd answers or is killed",
                          lambda: doomed.exited() or doomed.call(path) is not None)
        run.bed.kill()
    run.start(member)
    run.write(5)


def second_cut(run: Recording) -> None:
    """The power fails again while kvd recovers from a cut during a rewrite or a write."""
    rewrites(run)
    run.bed.kill()
    run.verify()
    cut = run.random.randrange(len(run.records))
    disk = next(disk for number, (_, disk) in enumerate(run.replay()) if number == cut)
    run.bed.replace_disk(disk.after(Loss("torn", "mixed", cut)))
    run.known, run.deletable = dict(disk.promises), []
    run.begin()
    run.start(*run.known["facts"]["members"].values())
    run.write(5)
    run.rewrite(run.bed.members["m1"])


def snapshots(run: Recording) -> None:
    """A member that fell behind the Raft log receives and installs a snapshot."""
    members = run.cluster(3, SHORT_LOG)
    run.start(*members)
    run.write(5)
    run.bed.kill("m3")
    run.write(60)
    for name in ("m1", "m2"):  # which checkpoints their databases
        run.bed.stop(name)
    run.begin()
    run.start(*members[:2])

    def installed() -> bool:
        run.write(30)
        run.start(members[2])
        if run.bed.members["m3"].logged("snapshot-begun", "snapshot-installed"):
            return True
        run.bed.kill("m3")
        run.churn(10, LARGE)
        return False

    run.bed.until("m3 receives a snapshot", installed)
    run.write(5)


def membership(run: Recording) -> None:
    """One member grows to three, and the founder is removed."""
    run.start(*run.cluster(1, {}))
    run.write(5)
    for name in ("m2", "m3"):
        run.add(run.options(name, {}))
    run.remove(run.bed.members["m1"])
    run.write(5)


def rejoin(run: Recording) -> None:
    """A member replaces itself after losing its data, or after being rejected as stale."""
    members = run.cluster(3, {})
    run.start(*members)
    run.write(10)
    run.bed.kill()
    if run.random.random() < 0.5:
        shutil.rmtree(members[2]["data-dir"])
    else:
        with open(members[2]["data-dir"] + "/RETIRED", "w", encoding="ascii") as file:
            file.write("stale the test says so\n")
    members[2]["rejoin"] = "true"
    run.promise("served", "m3", False)
    run.configure(members[2])
    run.begin()
    run.start(*members)
    run.wait_for_vote(members[2])


def forced_cluster(run: Recording) -> None:
    """--force-new-cluster on the survivor of two members, which both have every write."""
    survivor, lost = run.cluster(2, {})
    run.start(survivor, lost)
    run.write(10)
    run.bed.kill()
    shutil.rmtree(lost["data-dir"])
    command = ["kvd", *arguments(survivor), "--force-new-cluster"]
    run.promise("facts", "members", {"m1": survivor})
    run.promise("facts", "advanced", run.revision + 1000000)
    run.promise("facts", "command", ["force", command])
    run.begin()
    run.command("force", command)
    run.start(survivor)
    run.write(3)


def backups(run: Recording) -> None:
    """Automatic backups begin, the archive grows and merges, and old files are removed."""
    member, = run.cluster(1, {**backup_options(run, "1s"),
                              "backup-sync": "touch %s/copied" % run.bed.home})
    run.start(member)
    write_until_backed_up(run, 4)
    run.bed.stop("m1")
    run.start(member)
    run.write(3)
    write_until_backed_up(run, 1)


def shared_backups(run: Recording) -> None:
    """A second member begins its archive ahead of the first, and before its own full backup."""
    options = backup_options(run, "1s")
    run.start(*run.cluster(1, options))
    write_until_backed_up(run, 1)
    second = run.options("m2", {**options, "backup-interval": "20s"})
    directory = backup_files.subdirectory(second)
    with run.bed.backups_paused("m1"):
        run.add(second)
        run.write_until("m2 archives", lambda: backup_files.archived_revision(directory) or
                        backup_files.files(directory, "db"))
        run.cut_here()
    write_until_backed_up(run, 1)


def restore(run: Recording, source: str) -> None:
    """Into a new directory, followed by the first start."""
    member, = run.cluster(1, {"data-dir": os.path.join(run.bed.disk, "new", "m1")})
    command = ["kvctl", "snapshot", "restore", source, *arguments({
        name: member[name] for name in ("name", "data-dir", "initial-advertise-peer-urls")}),
        "--initial-cluster", initial_cluster([member])]
    run.promise("facts", "members", {})
    run.promise("facts", "command", ["restore", command])
    run.promise("served", "m1", False)
    run.promise("facts", "advanced", run.revision + 1000000)
    run.configure(member)
    run.command("restore", command)
    run.start(member)
    run.write(3)


def restore_snapshot(run: Recording) -> None:
    """kvctl snapshot save, and the restore of that file."""
    member, = run.cluster(1, {})
    run.start(member)
    run.write(15)
    run.bed.stop("m1")
    run.begin()
    run.start(member)
    path = os.path.join(run.bed.disk, "saved.db")
    run.promise("facts", "snapshot", [path, False])
    run.bed.must(["kvctl", "snapshot", "save", path, "--endpoints", member["listen-client-urls"],
                  "--command-timeout", "100s", "--dial-timeout", "100s"])
    run.promise("facts", "snapshot", [path, True])
    run.bed.kill()
    restore(run, path)


def restore_archive(run: Recording) -> None:
    """The restore replays archived log entries."""
    options = backup_options(run, "10s")
    member, = run.cluster(1, options)
    run.start(member)
    write_until_backed_up(run, 1)
    run.write(10)
    backup_files.wait_for_archive(run.bed, run.bed.members["m1"])
    run.bed.kill()
    shutil.rmtree(member["data-dir"])
    run.promise("facts", "members", {})
    run.begin()
    restore(run, options["backup-dir"])


SCENARIOS: dict[str, Callable[[Recording], None]] = {
    scenario.__name__: scenario for scenario in (
        backups, shared_backups, first_start, snapshots, membership, new_cluster, rejoin, writes,
        rewrites, crashes, second_cut, forced_cluster, restore_snapshot, restore_archive,
        *managed.SCENARIOS)}
