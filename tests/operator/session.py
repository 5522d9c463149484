"""The operator's state during one seed: its choices, its commands and its view of the cluster."""

import random
import re
import shlex
import signal
import time

from tests.harness.managed import User
from tests.operator import invariants, probes
from tests.operator.applications import QUEUE, SETTING, Applications
from tests.operator.invariants import MANUAL, Violation, require
from tests.operator.machines import BACKUPS, Site

PATIENCE_SECONDS = 90
POLL_SECONDS = 0.3


class Session:
    """Between steps, `members` are the three machines of a healthy cluster, and the machines in
    `former` are switched off with the files of a former member."""

    def __init__(self, seed, logs, transcript):
        self.begin(seed, transcript)
        self.site = Site(logs)
        self.record = invariants.Record(self.site)
        self.applications = Applications(self.site)
        self.members = []
        self.former = []
        self.probes = {}
        self.application_probes = {}
        self.tokens = []  # unused ones that kvd init printed
        self.generation = 0

    def begin(self, seed, transcript):
        self.seed = seed
        self.transcript = transcript
        self.began = time.monotonic()
        self.plan = []  # the steps so far, each a name and its choices
        self.given = {}
        self.last_error = None

    def close(self):
        self.applications.stop(signal.SIGKILL)
        self.site.close()

    # ---- choices ----

    def begin_step(self, name, given):
        self.given = given
        self.plan.append((name, {}))
        self.say("== " + name)

    def choose(self, name, *options):
        """Depends only on the seed, the step's position and the name, so neither timing nor an
        explicit choice changes the other choices. Repeat an option to give it more weight."""
        made = self.plan[-1][1]
        while name in made:
            name += "+"
        choice = random.Random("%d %d %s" % (self.seed, len(self.plan), name)).choice(options)
        if name in self.given:
            by_text = {str(option): option for option in options}
            assert self.given[name] in by_text, "%s must be one of %s" % (name, ", ".join(by_text))
            choice = by_text[self.given[name]]
        made[name] = str(choice)
        return choice

    def chance(self, name, one_in):
        return self.choose(name, "yes", *["no"] * (one_in - 1)) == "yes"

    def pick_member(self):
        """Returns one member's machine, and a list of the others."""
        chosen = self.members[self.choose("member", *range(1, len(self.members) + 1)) - 1]
        return chosen, [machine for machine in self.members if machine is not chosen]

    def new_machine(self):
        machine = self.site.new_machine(backup_disk=len(self.site.machines) % 3 != 1)
        self.probes[machine] = probes.Probe(machine)
        self.application_probes[machine] = probes.Probe(machine, User(
            self.applications.cron.environment["HOME"] + "/.config/kvctl"))
        return machine

    def spare_machine(self):
        if self.choose("spare", "new", "former") == "new" or not self.former:
            return self.new_machine()
        machine = self.former.pop(0)
        self.power_on(machine)
        return machine

    # ---- actions ----

    def say(self, text):
        text = re.sub(r"(kvdt1_\S{6})\S+", r"\1...", text)
        print("%6.1f %s" % (time.monotonic() - self.began, text.replace("\n", "\n       ")),
              file=self.transcript, flush=True)

    def run(self, host, *words):
        self.say("%s$ %s" % (host, shlex.join(words)))
        result = host.run(*words)
        self.say("  %s[exit code %d]" % (result.stdout.replace("\n", "\n  "), result.returncode))
        return result

    def must(self, host, *words):
        result = self.run(host, *words)
        require(result.returncode == 0, MANUAL, "%s failed on %s: %s" % (
            " ".join(words[:3]), host, result.stdout))
        return result.stdout

    def each(self, verb, machines):
        for machine in machines:
            self.say("%s: %s" % (machine, verb.replace("_", " ")))
            getattr(machine, verb)()

    def start(self, *machines):
        self.each("start", machines)

    def stop(self, *machines):
        self.each("stop", machines)

    def power_off(self, *machines):
        self.each("power_off", machines)

    def power_on(self, *machines):
        self.each("power_on", machines)

    def reinstall(self, machine):
        self.record.destroy(lambda: self.each("install", [machine]))
        self.record.settings.pop(machine, None)

    # ---- observations ----

    def within(self, seconds, condition, pause=POLL_SECONDS):
        """Returns the condition's first true value, or None."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                if value := condition():
                    return value
            except probes.UNANSWERED as error:
                self.last_error = error
            if time.monotonic() > deadline:
                return None
            time.sleep(pause)

    def until(self, what, condition, pause=POLL_SECONDS):
        self.last_error = "none"
        value = self.within(PATIENCE_SECONDS, condition, pause)
        if not value:
            raise Violation(MANUAL, "waited in vain until %s (last error: %s)" % (
                what, self.last_error))
        return value

    def ask(self, machine, question):
        """Calls a function with the machine's probe until the member answers."""
        def attempt():
            require(not machine.stays_down(), MANUAL, "the member on %s stays down:\n%s" % (
                machine, machine.log_tail() if machine.stays_down() else ""))
            return [question(self.probes[machine])]

        return self.until("%s answers" % machine, attempt)[0]

    def call(self, machine, function):
        """Likewise, with a client that has the applications' certificate."""
        return self.ask(machine, lambda _: function(self.application_probes[machine].client))

    def serving(self):
        return [machine for machine in self.members if machine.is_running()]

    def listed(self):
        """The cluster's members by address."""
        return self.ask(self.serving()[0], probes.Probe.members)

    def write(self, *machines):
        """Returns the mark once the machines, by default all running members, have applied it."""
        machines = machines or self.serving()
        mark = self.record.new_mark()
        key = b"/writes/%d" % self.record.n_marks
        revision = self.ask(machines[0], lambda probe: probe.client.put(key, mark))
        self.record.revisions[mark] = revision
        self.record.expected.add(mark)
        self.say("%s acknowledged %s at revision %d" % (machines[0], mark.decode(), revision))
        for machine in machines[1:]:
            self.ask(machine, lambda probe: probe.client.get(key))
        return mark

    def await_backups(self, mark, *machines):
        for machine in machines or self.serving():
            self.until("the backups of %s have %s" % (machine, mark.decode()), lambda: any(
                mark in probes.marks_below(proof.parent)
                for proof in machine.path(BACKUPS).glob("*/*.proof")))

    def await_health(self):
        """Exactly the members' machines are voters of one cluster, which has what it should."""
        def is_healthy():
            headers = [self.ask(machine, probes.Probe.writes)[0] for machine in self.members]
            probe = self.probes[self.members[0]]
            return len({header.cluster_id for header in headers}) == 1 and \
                {address: member.ID for address, member in probe.members().items()} == \
                {machine.address: header.member_id
                 for machine, header in zip(self.members, headers)} and \
                all(probe.votes(header.member_id) for header in headers)

        self.until("exactly %s vote" % ", ".join(map(str, self.members)), is_healthy)
        for machine in self.members:
            self.record.check_content(machine, self.ask(machine, probes.Probe.writes)[1],
                                      self.ask(machine, probes.Probe.authenticates))
            self.record.check_settings(machine)

    # ---- the applications ----

    def update_endpoints(self):
        """The manual asks for this after a member has moved."""
        self.applications.stop()
        self.applications.addresses = {machine.address for machine in self.members}
        for host in self.applications.hosts:
            self.must(host, "kvctl", "context", "set", "app", "--endpoints", ",".join(
                "https://%s:2379" % machine.address for machine in self.members))

    def await_applications(self):
        """The reload host gets a new setting, and the lock passes from its holder to the waiter."""
        applications, machine = self.applications, self.serving()[0]

        def queue():
            applications.keep_running()
            applications.check()
            return sorted(kv.create_revision for kv in
                          self.probes[machine].client.prefix(QUEUE).kvs)

        def is_held_and_awaited():
            tokens = queue()
            return len(tokens) == 2 and applications.holder()[1] >= tokens[0]

        self.generation += 1
        self.ask(machine, lambda probe: probe.client.put(SETTING, b"%d" % self.generation))
        self.until("the lock has a holder and a waiter", is_held_and_awaited)
        holder, token = applications.holder()
        self.say("%s holds the lock with token %d, and is stopped" % (holder, token))
        holder.stop(signal.SIGTERM)
        self.until("the waiter gets the lock",
                   lambda: is_held_and_awaited() and applications.holder()[1] > token)
        self.until("kvctl reload loads generation %d" % self.generation,
                   lambda: queue() and applications.has_loaded(self.generation))
        applications.check()

    def end_step(self):
        self.await_health()
        if self.applications.addresses != {machine.address for machine in self.members}:
            self.update_endpoints()
        self.await_applications()
        self.write()
        self.record.check_disks()
        invariants.check_no_crash(self.site)
