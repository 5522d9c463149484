"""Reads a refusal as an operator would, and follows its advice.

The operator recognizes commands, options and a few verbs, not sentences. It knows its own
situation: it first tries advice whose condition describes that, and ignores advice for a situation
or a purpose that is not its own. Otherwise it tries the remedies in the order of the message.
"""

import re
import time

from tests.operator import probes
from tests.operator.invariants import REMEDY, require
from tests.operator.machines import BACKUPS, CONFIG, empty

# Advice with such a condition is only for a task that has the situation.
SITUATIONS = {
    "clone": r"\bclone|\b(is|on) a copy\b",
    "replaced": r"\bif\b.*\b(recovery has replaced|recovered cluster)",
    "test copy": r"on purpose|test copy|for testing",
    "accepts loss": r"\bto (lose|discard|accept)\b",
    "lone cluster": r"by mistake|\bmistaken",
}
REPETITIONS = 20
REPETITION_SECONDS = 1.5


class Task:
    """A command, and what the operator knows about it. A remedy can change all of it."""

    def __init__(self, machine, *words, situations=(), dead=None, obsolete=()):
        self.machine = machine
        self.words = list(words)
        self.situations = set(situations)
        self.dead = dead          # the machine whose member this one is to replace
        self.obsolete = obsolete  # the machines of a cluster that is to be replaced
        self.output = ""          # of all attempts
        self.earlier_token = None

    def is_a(self, verb):
        return self.words[:2] == ["kvd", verb]

    def option(self, name):
        return self.words[self.words.index(name) + 1] if name in self.words else None


def invite(op, *options):
    output = op.must(op.serving()[0], "kvctl", "invite", *options)
    return max(output.split(), key=len)


def member_to_drop(op, task, clause):
    """The one that the advice names, the dead member, or the one in this machine's kvd.yaml."""
    if name := re.search(r"(?:--replace|member remove) (m\d[\w-]*)", clause):
        return name[1]
    if task.dead is not None:
        member = op.listed().get(task.dead.address)
        return member and member.name
    name = task.machine.path(CONFIG).exists() and re.search(
        r"(?m)^name: *\"?([\w.-]+)", task.machine.path(CONFIG).read_text("utf-8"))
    return name and name[1]


# ---- each remedy returns whether the operator could apply it ----

def add_options(op, task, clause):
    values = {"--force": [], "--test": [], "--allow-gap": [], "--address": [task.machine.address],
              "--name": ["%s-%d" % (task.machine, len(op.plan))]}
    named = [name for name in values if re.search(name + r"(?![\w-])", clause)
             and name not in task.words]
    for name in named:
        task.words += [name, *values[name]]
    return bool(named)


def remove_member(op, task, clause):
    if address := re.search(r"member at https://([\d.]+)", clause):
        member = op.listed().get(address[1])
        return member and accomplish(op, Task(op.serving()[0], "kvctl", "member", "remove",
                                              "%x" % member.ID))
    name = task.is_a("join") and member_to_drop(op, task, clause)
    if not name:
        return False
    where = op.serving()[0] if task.dead is not None else task.machine
    return op.run(where, "kvctl", "member", "remove", name).returncode == 0


def use_replacing_token(op, task, clause):
    name = task.is_a("join") and member_to_drop(op, task, clause)
    if not name or name not in [member.name for member in op.listed().values()]:
        return False
    if re.search(r"\bstop it\b", clause):
        op.stop(task.machine)
    task.words[2] = invite(op, "--replace", name)
    return True


def use_new_token(op, task, _=None):
    if task.is_a("join") and not (task.dead and use_replacing_token(op, task, "")):
        task.words[2] = invite(op)
    return task.is_a("join")


def use_earlier_token(_, task, __):
    if task.earlier_token is not None:
        task.words[2] = task.earlier_token
    return task.earlier_token is not None


def stop_old_cluster(op, task, _):
    running = [machine for machine in task.obsolete
               if machine not in op.members and not machine.stays_down()]
    op.stop(*running)
    return bool(running)


def stop_replaced_member(op, task, _):
    """The token replaces the member on the machine that joins."""
    if not task.is_a("join") or not task.machine.is_running():
        return False
    op.stop(task.machine)
    return True


def start_member(op, task, clause):
    if task.machine.is_running() and task.machine.starts_at_boot():
        return False
    command = re.search(r"systemctl (?:enable|start|restart)(?: --now)? kvd", clause)
    return op.run(task.machine, *(command[0] if command else "systemctl start kvd").split()
                  ).returncode == 0


def use_survivor(op, task, _):
    survivors = [machine for machine in task.obsolete if machine.is_running()]
    if not task.is_a("init") or not survivors or "--from-survivor" in task.words:
        return False
    task.machine, task.words = survivors[0], ["kvd", "init", "--from-survivor"]
    return True


def use_backups(_, task, clause):
    if "--from-survivor" not in task.words:
        return False
    task.situations.add("accepts loss")  # the survivor is unusable
    path = re.search(r"--from (/[^\s,;]*[^\s,;.])", clause)
    task.words = ["kvd", "init", "--from", path[1] if path else BACKUPS]
    return True


def choose_subdirectory(op, task, clause):
    """The operator recognizes the current cluster's most complete one, among those that the advice
    names or else among all."""
    if task.option("--from") is None:
        return False
    directories = re.findall(re.escape(task.option("--from")) + r"/[^\s,]+", clause) or re.findall(
        r"(?m)^/[^\s:]+",
        op.run(task.machine, "kvctl", "snapshot", "list", task.option("--from")).stdout)
    if directories:
        task.words[task.words.index("--from") + 1] = max(directories, key=lambda directory: len(
            probes.marks_below(task.machine.path(directory)) & op.record.expected))
    return bool(directories)


def move_config_away(op, task, _):
    return op.run(task.machine, "mv", CONFIG, CONFIG + ".old").returncode == 0


def empty_directories(op, task, clause):
    """Deliberately not through Record.destroy(): the advice is responsible for what is lost."""
    paths = re.findall(r"/var/lib/kvd[\w-]*", clause)
    for path in paths:
        op.say("%s: empty %s" % (task.machine, path))
        empty(task.machine.path(path))
    return bool(paths)


def log_in(op, task, _):
    return task.words[0] == "kvctl" and op.run(task.machine, "kvctl", "login").returncode == 0


def wait(*_):
    time.sleep(REPETITION_SECONDS)
    return True


REMEDIES = (
    (r"--(force|test|allow-gap|address|name)(?![\w-])", add_options),
    (r"member remove|remove the (unstarted )?member at", remove_member),
    (r"token replaces is still running", stop_replaced_member),
    (r"same token|repeat that command", use_earlier_token),
    (r"invite --replace", use_replacing_token),
    (r"kvctl invite(?! --)|(new|unused) token", use_new_token),
    (r"\bstop (all|its?|the|them|those|each)\b|systemctl stop", stop_old_cluster),
    (r"systemctl (enable|start|restart)|\bstart (this|the) member", start_member),
    (r"--from-survivor", use_survivor),
    (r"--from(?![\w-])|restore a backup", use_backups),
    (r"snapshot list|subdirector|\bspecify\b.* (director|clients used)", choose_subdirectory),
    (r"\bmove (it|\S+) away", move_config_away),
    (r"\bempty /", empty_directories),
    (r"kvctl login", log_in),
    (r"\b(repeat|retry|try again|wait)\b", wait),
)


def names_a_remedy(message):
    return bool(re.search(r"kvd join|kvd init(?!:)|kvctl [a-z]", message.partition(": ")[2])) or \
        any(re.search(pattern, message, re.IGNORECASE) for pattern, _ in REMEDIES)


def advice(message, situations):
    """The remedies with their clauses, in the order in which the operator tries them."""
    found = []
    for position, clause in enumerate(re.split(r"(?<=[.;])\s+| or, ", message)):
        meant_for = {name for name, pattern in SITUATIONS.items()
                     if re.search(pattern, clause, re.IGNORECASE)}
        if meant_for and not meant_for & situations:
            continue
        for pattern, remedy in REMEDIES:
            if match := re.search(pattern, clause, re.IGNORECASE):
                found.append(((remedy is wait, not meant_for, position, match.start()),
                              remedy, clause))
    return [(remedy, clause) for _, remedy, clause in sorted(found, key=lambda one: one[0])]


def refusal_in(output):
    """Without the warnings and the report that precede it."""
    start = re.search(r"(?m)^(kvd \w+|kvctl|Error):", output)
    return output[start.start() if start else 0:].strip()


def check_harmless(op, task, what):
    for machine in op.members:
        if machine is not task.machine:
            require(op.until("%s answers or exits" % machine, lambda: [
                not machine.stays_down() and machine.address in op.probes[machine].members()])[0],
                REMEDY, "%s removed the healthy member on %s" % (what, machine))


def accomplish(op, task):
    """Runs the command, and follows the advice of its refusals until it succeeds."""
    tried = []
    while True:
        result = op.run(task.machine, *task.words)
        task.output += result.stdout
        if result.returncode == 0:
            return result.stdout
        message = refusal_in(result.stdout)
        for remedy, clause in advice(message, task.situations):
            attempt = (remedy, re.sub(r"\w*\d\w*", "", message))
            if tried.count(attempt) < (REPETITIONS if remedy is wait else 1):
                tried.append(attempt)
                if remedy(op, task, clause):
                    op.say("followed the advice: " + remedy.__name__.replace("_", " "))
                    if task.is_a("join"):
                        check_harmless(op, task, "the advice %r" % clause)
                    break
        else:
            require(False, REMEDY, "no remedy works on %s for: %s" % (task.machine, message))
