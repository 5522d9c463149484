"""Membership faults: members are added and removed, lose their disks, or restart with old ones.

A change starts when it is injected and runs in the background, so other faults overlap with it.
After all faults are healed it must complete, and is then reverted: a round keeps its size.
"""

import os
import shutil
import time

from tests.chaos.faults import Fault

STOP_SECONDS = 15
DISMISSED = "belongs to a former member"
OLD_COPY = "is an old copy of this member's data directory"


class Change(Fault):
    """Runs kvctl member ... concurrently with other faults."""
    changes = True
    seconds = (0.1, 4)
    leaving = None

    def add(self):
        """The new member starts before or while it is added."""
        new = self.group.spare()
        self.group.members = self.group.members + [new]
        self.setting.membership.begin("add", new.name, "--peer-urls", new.peer_url)
        self.group.start([new])
        return new

    def leave(self, member):
        self.leaving = member
        self.group.members = [one for one in self.group.members if one is not member]
        self.allow([member], lambda code, last: code == 0 or DISMISSED in last)

    def remove(self, member):
        self.leave(member)
        self.setting.membership.begin("remove", member.name)

    def finish(self):
        self.setting.membership.wait()
        if self.leaving:
            self.await_exit(self.leaving)
            self.leaving = None

    def await_exit(self, member):
        """A removed member exits automatically; one that was down exits at its next start."""
        self.group.watch()
        member.rejoins = False  # otherwise it would wait to be added again
        self.group.start([member])
        if member.wait_end(STOP_SECONDS) is None:
            self.setting.broken("a removed member exits automatically",
                                "%s still runs after %d s" % (member.name, STOP_SECONDS))
        self.forbid()
        member.lose_data()


class Add(Change):
    """A member is added and promoted; later any other member is removed."""
    name = "member-add"

    def inject(self):
        self.words = "%s is added" % self.add().name

    def settle(self):
        self.finish()
        self.remove(self.victim())
        self.finish()


class Remove(Change):
    """A member, possibly the leader, is removed; later another one is added."""
    name = "member-remove"

    def inject(self):
        member = self.victim()
        self.words = "%s is removed" % member.name
        self.remove(member)

    def settle(self):
        self.finish()
        self.add()
        self.finish()


class Replace(Change):
    """A member is replaced by one on another machine; kvctl is sometimes interrupted."""
    name = "member-replace"

    def draw(self):
        self.interrupted = self.choice.random() < 0.5

    def inject(self):
        old, new = self.victim(), self.group.spare()
        self.words = "%s is replaced by %s%s" % (
            old.name, new.name, ", kvctl is interrupted" if self.interrupted else "")
        self.leave(old)
        self.group.members = self.group.members + [new]
        self.replacing = ("replace", old.name, "--name", new.name, "--peer-urls", new.peer_url)
        self.setting.membership.begin(*self.replacing)
        self.group.start([new])

    def heal(self):
        if self.interrupted:
            self.setting.membership.stop()
            self.setting.membership.begin(*self.replacing)

    def settle(self):
        self.finish()


class LoseDisk(Fault):
    """A member loses its whole disk, and restarts with --rejoin."""
    name = "lose-disk"
    changes = loses_data = True

    def inject(self):
        member = self.victim()
        self.words = "%s has lost its disk, and comes back" % member.name
        member.lose_data()
        member.rejoins = True
        self.group.start([member])


class RollBack(Fault):
    """A data directory is rolled back to an earlier copy: its member exits, then restarts with
    --rejoin. The copy was taken while it was down, or as a snapshot of a running machine."""
    name = "roll-back"
    changes = loses_data = True

    def draw(self):
        self.is_snapshot = self.choice.random() < 0.5
        self.forgotten = self.choice.uniform(0.3, 2)

    def inject(self):
        member = self.victim()
        kept = member.data_dir + ".kept"
        self.words = "%s is rolled back to %s" % (
            member.name, "a snapshot" if self.is_snapshot else "a copy of before its last start")
        self.copy(member, kept)
        time.sleep(self.forgotten)
        member.kill()
        shutil.rmtree(member.data_dir)
        os.rename(kept, member.data_dir)
        member.disk.sync()
        self.expect_stop(member)
        member.rejoins = True
        self.group.start([member])

    def copy(self, member, kept):
        if self.is_snapshot:
            member.freeze()
            shutil.copytree(member.data_dir, kept)
            member.resume()
        else:
            member.terminate(STOP_SECONDS)
            shutil.copytree(member.data_dir, kept)
            self.group.start([member])
            self.group.wait_ready()

    def expect_stop(self, member):
        self.group.start([member])
        code = member.wait_end(STOP_SECONDS)
        last = (member.log_tail(1) or [""])[0]
        if code != 1 or OLD_COPY not in last:
            self.setting.broken("a member that was rolled back stops as an old copy",
                                "%s: exit code %s after up to %d s; its last line: %s" % (
                                    member.name, code, STOP_SECONDS, last))
        member.forget()
