"""The operator's own record of acknowledged writes, and the invariants of setup and recovery.

1. No setup, recovery or start deletes the only copy of an acknowledged write, and a command that
   sets such writes aside says so.
2. No recovery, join or rejoin yields an empty cluster or turns authentication off.
3. No client returns to a cluster that a recovery replaced, and a test copy replaces nothing.
   doctor names a second cluster.
4. A repeated command completes the first or changes nothing. "Already set up" means that the
   member starts at boot and belongs to the cluster.
5. Every refusal names a remedy that works and harms no other member.
6. After going back in time, no earlier token passes a fence, and each lock is granted again, but
   not before its holder's deadline. Other recoveries keep the holds.
7. Dropped members that the recovered one refuses do not resume the old cluster, also after
   another reboot, and keep their files. A cluster that had a leader at the refusal continues.
8. kvd init --test changes nothing of the cluster, its files, its backups or the contexts. The copy
   has the source's writes and its own CA, listens on loopback, and writes no backups.
"""

import re

from tests.harness import exits
from tests.operator import probes
from tests.operator.machines import CONFIG, DATA, TRUST

KEPT = "invariant 1"
NOT_EMPTY = "invariant 2"
NO_RETURN = "invariant 3"
REPEATABLE = "invariant 4"
REMEDY = "invariant 5"
FENCED = "invariant 6"
YIELDS = "invariant 7"
HARMLESS = "invariant 8"
MANUAL = "the manual"  # any other promise, such as health at the end


class Violation(Exception):
    def __init__(self, rule, text):
        super().__init__("%s: %s" % (rule, text))


def require(condition, rule, text):
    if not condition:
        raise Violation(rule, text)


def listed(marks):
    return " ".join(sorted(mark.decode() for mark in marks))


class Record:
    """Each write has a unique value, its mark, by which the test also finds it in files."""

    def __init__(self, site):
        self.site = site
        self.n_marks = 0
        self.revisions = {}     # of the acknowledged marks
        self.expected = set()   # in the current cluster
        self.destroyed = set()  # by the test's faults
        self.settings = {}      # by machine: the lines that the operator put into kvd.yaml

    def new_mark(self):
        self.n_marks += 1
        return b"<write-%d>" % self.n_marks

    def missing_from_disks(self):
        missing = set(self.revisions) - self.destroyed
        for machine in self.site.machines * 3:  # a running member can move a file during a search
            if missing:
                missing -= probes.marks_below(machine.path(DATA))
        return missing

    def check_disks(self):
        missing = self.missing_from_disks()
        require(not missing, KEPT, "no data directory has %s any more" % listed(missing))

    def destroy(self, fault):
        """Calls a function that erases files."""
        self.check_disks()
        fault()
        self.destroyed |= self.missing_from_disks()

    def check_content(self, machine, marks, authenticates, may_lack=frozenset()):
        require(marks, NOT_EMPTY, "%s serves an empty cluster" % machine)
        require(authenticates, NOT_EMPTY, "%s serves without authentication" % machine)
        lost = self.expected - marks - may_lack
        require(not lost, KEPT, "the cluster of %s lacks %s" % (machine, listed(lost)))

    def check_disclosure(self, directories, marks, output):
        """`marks` are those of the cluster, after a command has set the directories aside."""
        for directory in directories:
            only_there = (probes.marks_below(directory) & set(self.revisions)) - marks
            require(not only_there or (re.search(r"revisions? \d+", output) and re.search(
                r"\blater\b|\blacks?\b|\bonly\b|kvctl recover", output)), KEPT,
                "the command did not say that %s has writes that the cluster lacks (%s)" % (
                    directory.name, listed(only_there)))

    def check_settings(self, machine):
        text = machine.path(CONFIG).read_text(encoding="utf-8")
        for line in self.settings.get(machine, ()):
            require(line in text, MANUAL, "kvd.yaml on %s has lost %r" % (machine, line))


def check_no_crash(site):
    for machine in site.machines:
        require(machine.unit.crash is None, MANUAL, "the member on %s crashed (%s):\n%s" % (
            machine, machine.unit.crash, machine.log_tail()))
        exits.check_log(machine.name, machine.log_path)


def check_increasing(what, numbers):
    """Every recovery advances the revision, so a replaced cluster has lower ones."""
    for earlier, later in zip(numbers, numbers[1:]):
        require(later >= earlier, NO_RETURN, "%s went back from %d to %d" % (what, earlier, later))


def installation(machine):
    """What a command that changes nothing must leave alone."""
    files = {name: machine.path(name).read_bytes() if machine.path(name).exists() else None
             for name in (CONFIG, DATA + "/IDENTITY", TRUST + "/member.key", TRUST + "/ca.key")}
    return dict(files, aside=probes.set_aside(machine), running=machine.is_running(),
                enabled=machine.starts_at_boot())


def check_unchanged(before, after, what, rule=REPEATABLE):
    changed = [name for name in {**before, **after} if before.get(name) != after.get(name)]
    require(not changed, rule, "%s changed %s" % (what, ", ".join(changed)))
