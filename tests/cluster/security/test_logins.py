#!/usr/bin/env tests/tools/python
"""All clients log in again after a restart, while one retries an old password and another guesses
passwords. Correct logins succeed promptly, and the guesser gets a retry delay."""

import os
import subprocess
import threading
import time
import unittest

import grpc

from tests.harness import ports, report, timing
from tests.harness.api import Api
from tests.harness.client import Refused
from tests.harness.cluster import Cluster, is_kvd

STAGE = 2
NEEDS = ["servers"]

FLEET = 300           # concurrent logins of clients that share a user
CONNECTIONS = 10
GUESSES = 200         # concurrent logins, each with a different password
SIGN_IN = "etcdserverpb.Auth/Authenticate"
PATIENCE = 30


@unittest.skipUnless(is_kvd(), "how passwords wait is kvd's")
class Logins(unittest.TestCase):
    def open(self, name, options=None):
        self.cluster = Cluster(name, size=1, options=options)
        self.addCleanup(self.cluster.close)
        self.member = self.cluster.members[0]
        self.elsewhere = "[::1]:%d" % ports.take()  # its clients have another source address
        self.cluster.extra["--listen-client-urls"] = "%s,http://%s" % (
            self.member.client_url, self.elsewhere)
        self.cluster.start_and_wait()
        with Api(self.member.endpoint) as api:
            for user, password in (("root", "toor"), ("app", "new")):
                api.call("etcdserverpb.Auth/UserAdd", name=user, password=password)
            api.call("etcdserverpb.Auth/UserGrantRole", user="root", role="root")
            api.call("etcdserverpb.Auth/AuthEnable")

    def restart(self):
        self.member.kill()
        self.cluster.start()
        end = time.monotonic() + PATIENCE
        while "true" not in self.health() and time.monotonic() < end:
            time.sleep(0.01)

    def health(self):
        try:
            return self.member.page("/health")
        except OSError:
            return ""

    def test_a_fleet_logs_in_while_others_try_old_and_random_passwords(self):
        self.open("sign-ins")
        self.restart()
        with Api(self.member.endpoint) as stale, Api(self.elsewhere) as guesser:
            guesses = [guesser.begin(SIGN_IN, timeout=PATIENCE, name="root", password=str(number))
                       for number in range(GUESSES)]
            over = threading.Event()
            tries = []
            loop = threading.Thread(target=self.try_again, args=(stale, over, tries))
            loop.start()
            began = time.monotonic()
            self.assertEqual(len(self.log_in_fleet()), FLEET)
            timing.limit("authenticating the fleet", time.monotonic() - began, 5)
            time.sleep(1)
            over.set()
            loop.join()
            self.assertLess(len(tries), 5 * (time.monotonic() - began) + 3, "it has to wait")
            self.check_guesses(guesses)

    def try_again(self, api, over, tries):
        while not over.is_set():
            with self.assertRaises(Refused):
                api.call(SIGN_IN, name="app", password="old")
            tries.append("refused")

    def log_in_fleet(self):
        """Logs in a fleet concurrently, and returns its tokens."""
        apis = [Api(self.member.endpoint) for _ in range(CONNECTIONS)]
        calls = [apis[number % CONNECTIONS].begin(SIGN_IN, timeout=PATIENCE, name="app",
                                                  password="new") for number in range(FLEET)]
        tokens = [call.wait(PATIENCE).token for call in calls]
        for api in apis:
            api.close()
        return tokens

    def check_guesses(self, guesses):
        """Logins that did not fit into the queue were given a retry delay."""
        waits = []
        for guess in guesses:
            try:
                guess.wait(0)
            except TimeoutError:
                guess.cancel()  # it is queued
            except Refused as refused:
                if refused.code == grpc.StatusCode.RESOURCE_EXHAUSTED:
                    waits.append(int(refused.trailers["grpc-retry-pushback-ms"]))
        self.assertGreater(len(waits), 0)
        self.assertGreater(min(waits), 0)

    def test_signed_tokens_for_a_fleet(self):
        secret = os.path.join(ports.ROOT, "build", "sign-ins.key")
        subprocess.run(["openssl", "genrsa", "-out", secret, "2048"], check=True,
                       capture_output=True)
        self.addCleanup(os.unlink, secret)
        self.open("sign-ins-signed", {
            "--auth-token": "jwt,sign-method=RS256,priv-key=%s,ttl=1h" % secret})
        self.restart()
        tokens = self.log_in_fleet()
        self.assertEqual(len(tokens), FLEET)
        with Api(self.member.endpoint) as api:
            for token in set(tokens):
                with self.assertRaisesRegex(Refused, "permission denied"):
                    api.call("etcdserverpb.KV/Range", (("token", token),), key=b"k")


if __name__ == "__main__":
    report.main()
