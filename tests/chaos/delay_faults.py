"""Asymmetric link delay, alone and during leadership transfers and membership changes.

Each direction between two machines has its own delay. Nothing is lost and each connection stays
in order, but messages overtake each other across links: a reply of the old leader can arrive
after the first message of the new one.
"""

import itertools
import time

from tests.chaos import member_faults
from tests.chaos.faults import Fault

NEAR_MS = (15, 45)
FAR_MS = (80, 200)  # a round trip stays below the shortest election timeout of a round
RECONNECT_SECONDS = 1  # diverting a link to the proxy resets its connections
TRANSFERS = 4  # to the distant member, and as many away from it
TRANSFER_PAUSE = 0.5  # lets followers forward writes to the current leader


class AsymmetricDelay(Fault):
    """Each direction of each link has its own delay, long towards or from one member."""
    name = "delay-asymmetric"
    seconds = (1, 6)

    def draw(self):
        self.seed = self.choice.randrange(1 << 30)
        self.inbound = self.choice.random() < 0.7
        self.drawn_ms = {
            link: (self.choice.randint(*NEAR_MS), self.choice.randint(*FAR_MS))
            for link in itertools.permutations(self.group.machines, 2)}

    def delay_ms(self, source, target):
        near, far = self.drawn_ms[source, target]
        return far if self.distant is (target if self.inbound else source) else near

    def inject(self):
        self.distant = self.victim()
        self.words = "links %s %s are delayed by %d to %d ms, the others by %d to %d ms" % (
            "to" if self.inbound else "from", self.distant.name, *FAR_MS, *NEAR_MS)
        for machine in self.group.machines:
            others = [other for other in self.group.machines if other is not machine]
            options = {}
            for other in others:
                options["forth-%d" % other.number] = self.delay_ms(machine, other)
                options["back-%d" % other.number] = self.delay_ms(other, machine)
            self.setting.proxies.start(machine.place, self.seed, options)
            machine.place.set_rules(self, diverted=[other.place.address for other in others])
        time.sleep(RECONNECT_SECONDS)

    def heal(self):
        for machine in self.group.machines:
            machine.place.set_rules(self)
            self.setting.proxies.stop(machine.place)


class DelayedTransfers(AsymmetricDelay):
    """Under asymmetric delay, leadership moves to the distant member and away, repeatedly."""
    name = "delay-transfer"
    seconds = (0, 0.5)

    def inject(self):
        super().inject()
        self.words += "; leadership moves to %s and away %d times" % (self.distant.name, TRANSFERS)
        others = itertools.cycle(one for one in self.order if one is not self.distant)
        targets = [one for _ in range(TRANSFERS) for one in (self.distant, next(others))]
        self.transfer_leadership(targets, TRANSFER_PAUSE)


class Delayed:
    """Mixin for a membership change that starts under asymmetric delay."""
    seconds = (2, 6)

    def draw(self):
        super().draw()
        self.delay = AsymmetricDelay(self.setting, self.choice)

    def inject(self):
        self.delay.inject()
        super().inject()
        self.words += "; " + self.delay.words

    def heal(self):
        super().heal()
        self.delay.heal()


class DelayedAdd(Delayed, member_faults.Add):
    """A member is added under asymmetric delay."""
    name = "delay-add"


class DelayedRemove(Delayed, member_faults.Remove):
    """A member is removed under asymmetric delay."""
    name = "delay-remove"


class DelayedReplace(Delayed, member_faults.Replace):
    """A member is replaced under asymmetric delay."""
    name = "delay-replace"
