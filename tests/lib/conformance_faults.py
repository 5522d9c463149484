"""The conformance suite's long faults, with the members and the client in network namespaces.

A test class inherits from Faults, and sets `command` as for conformance.py. Its file calls main(),
which needs root.
"""

import contextlib
import time
from typing import Any, Callable, Iterator

from tests.chaos import holding, world
from tests.harness.logins import key_id
from tests.lib.conformance import LONG_TTL, SECONDS, TTL, Contest, stopped
from tests.lib.drivers import Driver

main = holding.main


@contextlib.contextmanager
def firewall(*rules: tuple[world.Place, str]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for place, rule in rules:
            owner = object()
            place.set_rules(owner, [rule])
            stack.callback(place.set_rules, owner)
        yield


def partition(one: world.Place, others: list[world.Place]) -> Any:
    return firewall(*((to, "ip saddr %s drop" % source.address)
                      for other in others for to, source in ((one, other), (other, one))))


class Faults(Contest, holding.LiveHolders):
    kind = holding.PlacedCluster
    clients = world.Place("app", "10.99.0.100")

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.clients.make()
        cls.addClassCleanup(cls.clients.remove)
        cls.command = cls.clients.inside(cls.command)

    def setUp(self) -> None:
        super().setUp()
        self.await_recovery()

    def await_recovery(self) -> None:
        for member in self.members * 2:  # also after what a member proposes for abandoned calls
            self.cluster.wait_writable(member, seconds=SECONDS)

    def places(self, without: Any = None) -> list[world.Place]:
        return [member.place for member in self.members if member is not without]

    def only(self, member: Any) -> Any:
        """The other members refuse new connections, so new clients use this one."""
        rule = "ip saddr %s tcp flags == syn reject with tcp reset" % self.clients.address
        return firewall(*((place, rule) for place in self.places(member)))

    def driver_on(self, first: Any) -> Driver:
        ordered = sorted(self.members, key=lambda member: member is not first)
        return self.driver([member.endpoint for member in ordered])

    def silent(self, member: Any) -> Any:
        return partition(member.place, [self.clients, *self.places(member)])

    def isolated(self, member: Any) -> Any:
        return partition(member.place, self.places(member))

    @contextlib.contextmanager
    def killed(self, member: Any) -> Iterator[None]:
        member.kill()
        try:
            yield
        finally:
            self.cluster.start(member)

    def start(self, ttl: int = TTL) -> None:
        """For LiveHolders: one holder on each member."""
        self.holders = {}
        for member in self.members:
            with self.only(member):
                driver = self.driver_on(member)
                driver("lock", "%s-%s" % (self.name, member.name), lock="a", ttl=ttl)
            self.addCleanup(driver, "unlock", lock="a")  # fails after an unnoticed loss
            self.holders[member.name] = lambda driver=driver: driver("lost", lock="a", timeout=0.1)
        self.leader = self.cluster.leader()

    def survive(self, fault: Callable[[Any], Any]) -> None:
        """A holder, a waiter and a writer use a member that fails for longer than the TTL. The lock
        passes on while a leader is still faulty, and after a follower has returned."""
        puts = 0
        for leads in (True, False):
            member = self.cluster.leader() if leads else self.cluster.followers()[0]
            with self.only(member):
                holder, waiter, writer = (self.driver_on(member) for _ in range(3))
                for driver in (holder, waiter, writer):
                    driver("put", "started", value="yes")
                holder("lock", self.name, lock="a", ttl=TTL)
                token = self.enqueue(waiter, TTL)
            with contextlib.ExitStack() as faulty:
                faulty.enter_context(fault(member))
                end = time.monotonic() + TTL + 2
                while time.monotonic() < end:
                    writer("put", self.result, value="v")
                    puts += 1
                    self.assertFalse(holder("lost", lock="a", timeout=0.5), "the lock was lost")
                if not leads:
                    faulty.close()
                    self.await_recovery()
                self.assertTrue(waiter.answers.empty(), "the wait has ended")
                holder("unlock", lock="a")
                self.assertEqual(waiter.receive(), token, "the waiter lost its position")
            self.await_recovery()
            waiter("put", "fenced", value="v", lock="a")
            waiter("unlock", lock="a")
            self.assertEqual(self.stored().version, puts, "a put was not applied exactly once")

    def test_a_killed_member(self) -> None:
        self.survive(self.killed)

    def test_a_silent_member(self) -> None:
        self.survive(self.silent)

    def test_a_paused_member(self) -> None:
        self.survive(lambda member: stopped(member.process.pid))

    def test_an_isolated_member(self) -> None:
        self.survive(self.isolated)

    def test_a_holder_in_the_minority_is_notified_before_the_next_one_starts(self) -> None:
        member = self.cluster.followers()[0]
        with partition(self.clients, self.places(member)):
            holder = self.driver_on(member)
            _, rival = self.contest(holder, TTL)
            self.assertFalse(holder("lost", lock="a", timeout=TTL / 2))  # it has renewed
            holder.send("lost", lock="a")
            with self.isolated(member):
                self.assert_notice_is_first(holder, rival)

    def test_a_busy_program_keeps_its_lock_and_then_sees_a_loss(self) -> None:
        holder = self.driver()
        _, rival = self.contest(holder, 6)
        holder("busy", period=7)
        holder("check", lock="a")
        self.assertFalse(rival.call.done())
        with partition(self.clients, self.places()):
            holder.send("busy", period=7)
            holder.send("check", lock="a")
            holder.receive()
            with self.fails("lost"):
                holder.receive()

    def test_a_killed_holder_and_waiter_leave_the_queue(self) -> None:
        holder, waiter = self.driver(), self.driver()
        holder("lock", self.name, lock="a", ttl=6)
        self.enqueue(waiter, 6)
        for driver, remaining in ((waiter, 1), (holder, 0)):
            driver.process.kill()
            self.await_queue(self.name, remaining)

    def test_a_wait_is_canceled_although_its_member_is_silent(self) -> None:
        self.rival().await_start()
        member = self.cluster.followers()[0]
        with self.only(member):
            waiter = self.driver_on(member)
            self.enqueue(waiter, LONG_TTL, timeout=2)
        with partition(self.clients, [member.place]):
            with self.fails("timeout"):
                waiter.receive()
            self.await_queue(self.name, 1)

    def test_a_forced_release_is_noticed_after_its_history_is_compacted(self) -> None:
        member = self.cluster.followers()[0]
        with self.only(member):
            holder, waiter = self.driver_on(member), self.driver_on(member)
            token = holder("lock", self.name, lock="a", ttl=LONG_TTL)
            next_token = self.enqueue(waiter, LONG_TTL)
            self.assertFalse(holder("lost", lock="a", timeout=1.5))
        with partition(self.clients, self.places()), self.killed(member):
            self.force_release(self.name, token)
            self.cluster.kvctl("put", self.result, "v")
            self.cluster.kvctl("compaction", str(self.stored().mod_revision))
        self.assertTrue(holder("lost", lock="a", timeout=SECONDS))
        self.assertEqual(waiter.receive(), next_token)

    def test_a_lock_outlives_the_key_of_its_login(self) -> None:
        """Members accept an expired certificate, so only a revoked key proves a reload."""
        user = self.cluster.login("app")
        holder, old = self.driver(**user.tls_files()), key_id(user)
        holder("lock", self.name, lock="a", ttl=TTL)
        user.kvctl("login", self.cluster.invite("--user", "app"))
        self.cluster.kvctl("cert", "revoke", old)
        self.assertFalse(holder("lost", lock="a", timeout=TTL + 2))
        holder("put", self.result, value="v", lock="a")
        holder("unlock", lock="a")
