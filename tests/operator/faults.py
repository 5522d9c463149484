"""Failures of machines and disks, each with the operator's response."""

import time

from tests.harness.client import prefix_end
from tests.operator import commands, dropped, fences, probes, remedies
from tests.operator.applications import QUEUE, SETTING
from tests.operator.invariants import NO_RETURN, REMEDY, require
from tests.operator.machines import DATA, empty
from tests.operator.procedures import follow_recovery, join_all
from tests.operator.remedies import Task

LURE_SECONDS = 4  # for the clients to find an old majority


def erase_data(op, machine):
    op.say("%s: lose the data directory" % machine)
    op.record.destroy(lambda: empty(machine.path(DATA)))


def outage(op):
    machine, _ = op.pick_member()
    op.power_off(machine)
    commands.run_cron_job(op)
    op.power_on(machine)


def lose_data(op):
    """The member rejoins automatically."""
    machine, _ = op.pick_member()
    op.power_off(machine)
    erase_data(op, machine)
    op.write()
    op.power_on(machine)


def lose_machine(op):
    """The operator may forget that the token must replace the dead member."""
    dead, _ = op.pick_member()
    name = op.listed()[dead.address].name
    op.power_off(dead)
    op.members.remove(dead)
    op.write()
    if op.choose("successor", "reinstalled", "spare") == "reinstalled":
        successor = dead
        op.reinstall(dead)
        op.power_on(dead)
    else:
        successor = op.spare_machine()
        op.former.append(dead)
    token = remedies.invite(op, *([] if op.chance("plain-token", 3) else ["--replace", name]))
    commands.join(op, successor, token, dead=dead)
    if successor is not dead and dead.address in op.listed():
        remedies.accomplish(op, Task(successor, "kvctl", "member", "remove", name))


def roll_back(op):
    """The member rejoins automatically, also if the image is older than its last rejoin."""
    machine, _ = op.pick_member()
    image = machine.save_image()
    for _ in range(op.choose("times", 1, 2)):
        op.write()
        op.power_off(machine)
        op.say("%s: roll back" % machine)
        op.record.destroy(lambda: machine.load_image(image))
        op.power_on(machine)
        op.await_health()


def clone(op):
    """A new machine is made from a member's image, and is to become another member."""
    original, others = op.pick_member()
    copy = op.new_machine()
    op.power_off(copy)
    op.say("%s: load the image of %s" % (copy, original))
    copy.load_image(original.save_image())
    op.power_on(copy)
    commands.join(op, copy, situations=["clone"])
    op.await_health()
    commands.remove(op, others[0])


def fill_backup_disk(op):
    """The member continues, and its backups resume when there is space."""
    first, others = op.pick_member()
    machine = next((one for one in (first, *others) if one.backup_disk), None)
    if machine is None:
        return
    op.await_backups(op.write(), machine)  # a failed full backup is retried only after minutes
    op.say("%s: the backup disk is full" % machine)
    machine.fill_backup_disk(True)
    for _ in range(3):
        op.write()
        time.sleep(1)
    if op.chance("restart", 2):
        op.stop(machine)
        op.start(machine)
        op.await_health()
    op.say("%s: the backup disk has space" % machine)
    machine.fill_backup_disk(False)
    op.await_backups(op.write(), machine)


# ---- quorum loss: each function leaves one survivor, and returns the writes that it may lack ----

def current(op, _, lost):
    op.power_off(*lost)
    return set()


def stale(op, survivor, lost):
    op.power_off(survivor)
    later = {op.write(), op.write()}
    op.power_off(*lost)
    op.power_on(survivor)
    return later


def rejoining(op, survivor, lost):
    """It has lost its data, and the others fail just after they have accepted it again."""
    op.power_off(survivor)
    erase_data(op, survivor)
    op.power_on(survivor)
    deadline = time.monotonic() + 60
    while not survivor.path(DATA + "/IDENTITY").exists() and time.monotonic() < deadline:
        time.sleep(0.002)
    with survivor.frozen():
        op.power_off(*lost)
    time.sleep(1)
    return set(op.record.expected)


def database_put_back(op, survivor, lost):
    """The operator begins a rebuild, finds the others lost, and undoes it."""
    op.power_off(*lost)
    for script in ("mkdir {1}; mv {0}/state-*.db* {1}", "mv {1}/* {0}; rmdir {1}"):
        op.stop(survivor)
        op.must(survivor, "sh", "-ec", script.format(DATA, "/var/lib/aside"))
        op.start(survivor)
        op.within(3, lambda: op.probes[survivor].client.status())
    return set()


SURVIVORS = {one.__name__.replace("_", "-"): one
             for one in (current, stale, rejoining, database_put_back)}


def old_majority_returns(op, survivor, lost):
    """The lost members boot while the recovered one restarts, after the clients have used it."""
    op.await_applications()
    commands.run_cron_job(op)
    op.stop(survivor)
    op.power_on(*lost)
    old = op.probes[lost[0]]
    has_resumed = op.within(dropped.RESUME_SECONDS, lambda: old.client.put(SETTING, b"old"))
    if has_resumed:
        op.record.expected.remove(op.write(lost[0]))
        op.ask(lost[0], lambda probe: probe.client.delete(QUEUE, prefix_end(QUEUE)))
        time.sleep(LURE_SECONDS)
        op.applications.check()
        result = op.run(op.applications.cron, "kvctl", "--command-timeout", "2s", "--dial-timeout",
                        "2s", "get", SETTING.decode())
        require(result.returncode != 0, NO_RETURN, "the cron host reads the replaced cluster")
        require("replaced" not in result.stdout or remedies.names_a_remedy(result.stdout), REMEDY,
                "the error does not say how to return to the replaced cluster: " + result.stdout)
    logs = [dropped.Log(machine.log_path) for machine in lost]
    op.start(survivor)
    op.ask(survivor, probes.Probe.writes)
    if has_resumed:
        dropped.check_outlives(op, lost, logs)
    report = op.run(survivor, "kvctl", "doctor").stdout
    if op.within(0, old.writes):
        require(any(machine.address + ":" in report for machine in lost), NO_RETURN,
                "kvctl doctor does not name the old cluster, which has a quorum")


def undo_recovery(op, recovered, chosen, other):
    """The recovery was a mistake, and its writes are given up. `chosen` has yielded to it."""
    op.write()
    op.stop(recovered)
    held = probes.marks_below(chosen.path(DATA))
    commands.recover(op, Task(chosen, "kvd", "init", "--from-survivor",
                              situations=["accepts loss"]), op.record.expected - held)
    follow_recovery(op)
    join_all(op, [other, recovered])


def lose_quorum(op):
    """The lost members are erased, or return: one by one for kvd join, while the recovered member
    is silent, or while it answers. The cut-off ones keep running."""
    survivor, lost = op.pick_member()
    lock = fences.Lasting(op, survivor)
    after_grant = op.write()
    op.await_backups(after_grant)
    fate = op.choose("lost", "erased", "at-join", "unrefused", "in-turn", "together", "cut-off")
    if fate == "cut-off":
        op.each("disconnect", lost)
        may_lack = set()
    else:
        may_lack = SURVIVORS[op.choose("survivor", "current", "stale", *SURVIVORS)](
            op, survivor, lost)
    if fate == "erased":
        for machine in lost:
            op.reinstall(machine)
    commands.recover(op, Task(survivor, "kvd", "init", "--from-survivor"), may_lack)
    if after_grant in op.record.expected:
        lock.check(op.members[0])
    if fate == "unrefused":
        old_majority_returns(op, survivor, lost)
    follow_recovery(op)
    yields = fate in ("in-turn", "together", "cut-off")
    if yields:
        dropped.return_and_yield(op, lost, together=fate == "together")
    if yields and op.chance("undo", 3):
        undo_recovery(op, survivor, *lost)
    else:
        join_all(op, lost, have_yielded=yields)


STEPS = {outage: 2, lose_data: 1, lose_machine: 2, roll_back: 2, clone: 1, fill_backup_disk: 1,
         lose_quorum: 6}
