"""Machines that return with the files of a member that a recovery has dropped.

A dropped member yields if the recovered one refuses it. That needs a recovery on the machine of
an old member, which answers when the dropped one starts or has lost its quorum. Without that
proof, nothing is demanded here.
"""

from tests.operator import probes
from tests.operator.invariants import KEPT, YIELDS, check_unchanged, installation, require
from tests.operator.machines import DATA

RESUME_SECONDS = 6  # for an old majority to elect a leader, if it does
YIELDED = "member-yielded"
OUTLIVED = "second-cluster"


class Log:
    """What a member logs from now on."""

    def __init__(self, path):
        self.path = path
        self.start = len(self.read())

    def read(self):
        with open(self.path, "rb") as file:
            return file.read()

    def has(self, text):
        return text.encode() in self.read()[self.start:]


def reboot(op, *machines):
    op.power_off(*(machine for machine in machines if machine.is_on))
    op.power_on(*machines)


def check_no_quorum(op, machines):
    require(not op.within(RESUME_SECONDS, op.probes[machines[0]].writes, pause=1), YIELDS,
            "%s have resumed the old cluster" % " and ".join(map(str, machines)))


def bring_back(op, machine):
    if machine.is_on and not machine.is_connected:
        op.each("connect", [machine])
    else:
        reboot(op, machine)


def await_yield(op, machine, log):
    op.until("%s yields" % machine, lambda: log.has(YIELDED))
    require(log.has("kvd join"), YIELDS, "%s does not log the command to join" % machine)


def return_and_yield(op, machines, together):
    """Members that were cut off must return in turn: only a start waits for the refusal before an
    election."""
    before = {machine: (installation(machine), probes.marks_below(machine.path(DATA)))
              for machine in machines}
    logs = {machine: Log(machine.log_path) for machine in machines}
    first, last = machines[::op.choose("direction", 1, -1)]
    bring_back(op, first)
    if not together:
        await_yield(op, first, logs[first])
    bring_back(op, last)
    check_no_quorum(op, machines)
    for machine in machines:
        await_yield(op, machine, logs[machine])
    if op.chance("second-reboot", 2):
        op.stop(op.members[0])  # they must remember
        reboot(op, *machines)
        check_no_quorum(op, machines)
        op.start(op.members[0])
        op.ask(op.members[0], probes.Probe.writes)
    for machine, (files, marks) in before.items():
        check_unchanged(dict(files, running=True), installation(machine),
                        "the refusal of %s" % machine, YIELDS)
        require(marks <= probes.marks_below(machine.path(DATA)), KEPT,
                "%s has lost writes by yielding" % machine)


def check_outlives(op, machines, logs):
    """The old cluster had a leader when the recovered member returned. If it still had one at the
    first refusal, it must survive a restart: the recovery may have been the mistake."""
    op.until("the old members get the refusal", lambda: all(
        log.has(OUTLIVED) or log.has(YIELDED) for log in logs))
    if all(log.has(OUTLIVED) for log in logs):
        reboot(op, machines[op.choose("restarted", 0, 1)])
        require(op.within(60, op.probes[machines[0]].writes), YIELDS,
                "a restart has stopped the cluster that had outlived the recovery")
