"""Commands on the wrong machine, at the wrong time, or on every machine at once.

commands.py adds Ctrl-C and repetition to every setup command, and several procedures and faults
have a mistake among their choices.
"""

import concurrent.futures

from tests.operator import commands, remedies
from tests.operator.machines import BACKUPS
from tests.operator.procedures import collect_backups


def init_instead_of_join(op):
    old, _ = op.pick_member()
    machine = op.new_machine()
    op.must(machine, "kvd", "init")
    commands.join(op, machine, situations=["lone cluster"])
    commands.remove(op, old)


def needless_command(op):
    """A healthy cluster refuses a setup or a recovery."""
    machine, _ = op.pick_member()
    op.await_backups(op.write(), machine)
    options = {"init": [], "survivor": ["--from-survivor"], "restore": ["--from", BACKUPS]}
    stopped = op.chance("stopped", 2)
    if stopped:
        op.stop(machine)
    command = op.choose("command", *options)
    if command == "init" and stopped:  # it may start the member
        op.run(machine, "kvd", "init")
    else:
        commands.run_without_effect(op, machine, "kvd", "init", *options[command])
    op.start(machine)


def join_again(op):
    """As configuration management does at each run, with a fresh token."""
    machine, _ = op.pick_member()
    unit = op.choose("unit", "running", "stopped", "disabled")
    if unit == "running":
        commands.repeat_join(op, machine, remedies.invite(op))
        return
    op.must(machine, "systemctl", *(["stop"] if unit == "stopped" else ["disable", "--now"]), "kvd")
    commands.join(op, machine, remedies.invite(op))


def remove_wrong_member(op):
    """The operator adds the machine again."""
    machine, _ = op.pick_member()
    commands.remove(op, machine)
    op.former.remove(machine)
    op.power_on(machine)
    commands.join(op, machine)


def restore_everywhere(op):
    """That is etcd's procedure. The applications are stopped, because they would be free to choose
    among the resulting clusters."""
    machines = op.members
    op.applications.stop()
    op.await_backups(op.write())
    op.stop(*machines)
    sources = [collect_backups(op, machine, [machine]) for machine in machines]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda machine, source: op.run(
            machine, "kvd", "init", "--from", source), machines, sources))
    restored = [machine for machine, result in zip(machines, results) if result.returncode == 0]
    if restored:
        commands.adopt(op, restored[0])
        op.tokens = []
        commands.check_doctor_names(op, restored[0], restored[1:])
    else:
        commands.recover(op, remedies.Task(machines[0], "kvd", "init", "--from", sources[0]))
    others = [machine for machine in machines if machine not in op.members]
    for machine in others:
        commands.join(op, machine, situations=["replaced", "lone cluster"], obsolete=others)


STEPS = {init_instead_of_join: 1, needless_command: 2, join_again: 2, remove_wrong_member: 1,
         restore_everywhere: 1}
