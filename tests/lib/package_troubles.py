"""One trouble stays one trouble, in libkvd and in the Go and Python packages.

A test class inherits from Troubles, and sets `command` to its driver (drivers.py). It has the
cluster and the methods of packages.Fixture; packages.Behavior includes it.
"""

import signal

from tests.harness.app_cluster import api_of
from tests.harness.cluster import eventually


class Troubles:
    def await_renewal(self, name):
        lowest_ms = [self.await_queue(name, 1)[0].ttl_ms]

        def is_renewed():
            lowest_ms.append(self.await_queue(name, 1)[0].ttl_ms)
            return lowest_ms[-1] > min(lowest_ms) + 500

        eventually("the lease of %s is renewed" % name, is_renewed, 60, 0.2)

    def test_a_denied_lease_loses_only_its_own_lock(self):
        login = self.cluster.login("two-prefixes")
        for line in ("role add two", "role grant-permission two readwrite /kept/ --prefix",
                     "role grant-permission two readwrite /denied/ --prefix",
                     "user grant-role two-prefixes two"):
            self.cluster.kvctl(*line.split(), "--command-timeout", "60s")
        self.cluster.wait_ready()
        driver = self.driver(**login.tls_files())
        for lock, name in zip("abc", ("/kept/a", "/denied/b", "/kept/c")):
            driver("lock", name, lock=lock, ttl=12)
        self.cluster.kvctl("role", "revoke-permission", "two", "/denied/", "--prefix",
                           "--command-timeout", "60s")

        self.assertTrue(driver("lost", lock="b"))
        self.await_renewal("/kept/c")
        for lock in "ac":
            self.assertFalse(driver("lost", lock=lock, timeout=0.01))
            driver("put", "/kept/result", value=lock, lock=lock)

    def test_a_blocked_callback_stops_neither_views_nor_locks(self):
        driver, other = self.driver(), self.driver()
        token = driver("lock", "beside-callback", lock="a", ttl=600)
        driver("mirror", "mirrored/")
        driver("block", "blocking-key", value="1")

        other("put", "mirrored/key", value="new")
        eventually("the view follows", lambda: driver("mirrored", "mirrored/key") == "new", 60)
        self.force_release("beside-callback", token)
        self.assertTrue(driver("lost", lock="a"))

    def test_a_busy_program_keeps_renewing_its_lock(self):
        driver = self.driver()
        driver("lock", "busy", lock="a", ttl=9)
        driver.send("busy", period=600)
        self.await_renewal("busy")
        self.assertTrue(driver.answers.empty(), "the program is still busy")

    def test_a_waiter_that_is_removed_during_a_failover_does_not_queue_again(self):
        follower, others, waiter = self.follower_first()
        holder = self.driver([one.endpoint for one in others])
        holder("lock", "evicted", lock="a")
        waiter.send("lock", "evicted", lock="a", ttl=600)
        token = self.await_queue("evicted", 2)[1].token
        waiter.process.send_signal(signal.SIGSTOP)
        follower.kill()
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(self.cluster.start, follower)
        with api_of(others[0]) as api:
            api.call("kvd.v1.Lock/ForceRelease", name=b"evicted", token=token, reason="test")
        waiter.process.send_signal(signal.SIGCONT)

        with self.fails("lost"):
            waiter.receive()
        self.await_queue("evicted", 1)
