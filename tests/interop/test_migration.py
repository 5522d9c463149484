#!/usr/bin/env tests/tools/python
"""Migrates an etcd cluster to kvd and back with the commands of docs/migrating-from-etcd.md; only
the host names are replaced. A client writes, watches and holds a lock throughout, and switches
clusters when the page says so.

LONG adds runs with three members on each side, and with TLS and authentication.
"""

import os
import re
import shlex
import subprocess
import threading
import time
import unittest

from tests.harness import report
from tests.harness.api import Stream, methods
from tests.harness.client import Failed, etcdrpc
from tests.harness.cluster import (ROOT, SERVER, WRAPPER, Cluster, environment, eventually,
                                   ReferenceEtcd)
from tests.harness.kvctl import KVCTL
from tests.harness.secure import SecureCluster

STAGE = 2
NEEDS = ["servers"]

ETCD = ReferenceEtcd()
LONG = bool(os.environ.get("LONG"))
SECONDS = 60
KEYS = 5000 if LONG else 500
TTL = 5  # of the lock
COUNTER = b"app/counter"


def commands(heading):
    """The commands in that section of the page, in order."""
    with open(os.path.join(ROOT, "docs", "migrating-from-etcd.md"), encoding="utf-8") as page:
        chapter = page.read().split("\n## %s\n" % heading)[1].split("\n## ")[0]
    return re.findall(r"^    (kvctl .*)", chapter, re.MULTILINE)


class Site:
    """One cluster, with the credentials of its clients and operators."""

    def __init__(self, name, server, size, secure):
        self.secure = secure
        self.cluster = (SecureCluster if secure else Cluster)(name, size=size, server=server)
        self.cluster.start()

    def url(self, number):
        return self.cluster.members[min(number, len(self.cluster.members)) - 1].client_url

    def root(self):
        """A client with all permissions."""
        client = self.cluster.members[0].client
        if self.secure:
            client.sign_in("root", "secret")
        return client

    def connect(self):
        """An application's client, which may use only the prefix app/."""
        member = self.cluster.members[-1]
        if not self.secure:
            return type(member.client)(member.endpoint)
        client = self.cluster.connect(member.endpoint)
        client.sign_in("app", "of the program")
        return client

    def options(self, start):
        """kvctl's options for TLS and password authentication."""
        names = ("cacert", "ca.crt"), ("cert", "root.crt"), ("key", "root.key")
        found = ["--%suser" % start, "root"] if self.secure else []
        for option, file in names if self.secure else ():
            found += ["--" + start + option, os.path.join(self.cluster.pki, file)]
        return found

    def run(self, line, *more, stdin=""):
        """Runs a command before authentication is enabled."""
        ended = subprocess.run(
            [KVCTL, "--endpoints", self.url(1), *self.options("")[2:], *shlex.split(line), *more],
            env=dict(environment(), KVCTL_FROM_PASSWORD="secret"), input=stdin,
            capture_output=True, text=True, timeout=SECONDS, check=False)
        assert ended.returncode == 0, ended.stderr
        return ended.stdout

    def create_users(self):
        """Creates the users as the security page describes."""
        for line in ("user add root:secret", "user grant-role root root", "role add apps",
                     "role grant-permission apps readwrite app/ --prefix",
                     "user add 'app:of the program'", "user grant-role app apps", "auth enable"):
            self.run(line)

    def copy_users(self, place):
        """Copies the users as the migration page describes."""
        for line in ("user add root:secret", "user grant-role root root"):
            self.run(line)
        said = self.run("mirror users --from", place.url(1), *place.options("from-"))
        assert said == 'role "apps", permissions: 1\n' \
            'user "app", needs a password: kvctl user passwd\n', said
        self.run("user passwd app --interactive=false", stdin="of the program")
        self.run("auth enable")


class Program:
    """Increments a counter, stores each value in its own key, holds a lock, and watches its own
    writes. It can be switched to another cluster."""

    def __init__(self, place):
        self.acknowledged = 0
        self.seen = []
        self.ended = threading.Event()
        self.client = place.connect()
        self.lease = self.client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=TTL)).ID
        self.lock = b"app/lock/%x" % self.lease
        self.client.call("KV/Put", etcdrpc.PutRequest(key=self.lock, lease=self.lease))
        self.listen()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def stream(self, name):
        return Stream(self.client.channel, methods["etcdserverpb." + name],
                      metadata=self.client.metadata)

    def listen(self):
        self.renewals = self.stream("Lease/LeaseKeepAlive")
        self.watch = self.stream("Watch/Watch")
        self.watch.send(create_request={"key": COUNTER})
        self.watch.read()  # the watch is created

    def work(self):
        while not self.ended.wait(0.01):
            self.renewals.send(ID=self.lease)
            number = b"%d" % (self.acknowledged + 1)
            try:
                self.client.put(b"app/number/" + number, number)
                self.client.put(COUNTER, number)
                self.acknowledged += 1
            except Failed:
                time.sleep(0.1)

    def close(self):
        self.ended.set()
        self.thread.join()
        self.renewals.cancel()
        self.watch.cancel()
        self.client.close()

    def await_events(self):
        """Waits until the watch has delivered all writes."""
        while not self.seen or self.seen[-1] < self.acknowledged:
            news = self.watch.read()
            assert news, "seen up to %s of %d" % (self.seen[-1:], self.acknowledged)
            self.seen += [int(event.kv.value) for event in news.events]

    def move(self, place):
        """Restarts the client with another endpoint."""
        self.ended.set()
        self.thread.join()
        self.await_events()
        self.close()
        self.client = place.connect()
        self.listen()
        self.ended.clear()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def wait_written(self):
        before = self.acknowledged
        eventually("the program writes", lambda: self.acknowledged > before + 5)


class Migration(unittest.TestCase):
    carries_lock = False

    def move(self, size, secure=False):
        self.mirrors = []
        self.places = {name: Site("%s-%s" % (self.id().split(".")[-1], name), server, size, secure)
                       for name, server in (("etcd", ETCD), ("kvd", SERVER))}
        for place in self.places.values():
            self.addCleanup(place.cluster.close)
        for place in self.places.values():
            place.cluster.wait_ready()
        if secure:
            self.places["etcd"].create_users()
            self.places["kvd"].copy_users(self.places["etcd"])
        self.fill(self.places["etcd"])
        program = Program(self.places["etcd"])
        self.addCleanup(program.close)
        self.follow("Migrating with a mirror", program, self.places["kvd"])
        self.follow("Migrating back to etcd", program, self.places["etcd"])
        self.assertEqual(program.seen, sorted(set(program.seen)), "duplicate watch events")

    @staticmethod
    def fill(place):
        client = place.root()
        for first in range(0, KEYS, 100):
            client.txn(success=[etcdrpc.RequestOp(request_put=etcdrpc.PutRequest(
                key=b"old/%d" % i, value=b"value %d" % i)) for i in range(first, first + 100)])

    def started(self, line):
        """Starts a command from the page."""
        def url(found):
            return self.places[found.group(1)].url(int(found.group(2)))

        # This cluster has no context; its endpoint and options() stand for the page's.
        line = line.replace("--from-context kvd", "--from http://kvd1:2379")
        line = line.replace("--context kvd", "--endpoints http://kvd1:2379")
        words = shlex.split(re.sub(r"http://(etcd|kvd)([0-9]):2379", url, line))
        came_from, goes_to = ("etcd", "kvd") if "--from http://etcd" in line else ("kvd", "etcd")
        words += self.places[came_from].options("from-") + self.places[goes_to].options("")
        secrets = {"KVCTL_FROM_PASSWORD": "secret", "KVCTL_PASSWORD": "secret"}
        secure = self.places["etcd"].secure
        return subprocess.Popen(WRAPPER + [KVCTL] + words[1:], stdin=subprocess.DEVNULL,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                env=dict(environment(), **secrets if secure else {}))

    def follow(self, heading, program, goes_to):
        """A section's first command is the mirror, which keeps running; its last one cuts over."""
        first, *others = commands(heading)
        self.assertTrue(others and " cutover " in others[-1], others)
        mirror = self.started(first)
        self.addCleanup(mirror.stdout.close)
        self.addCleanup(mirror.wait)
        self.addCleanup(mirror.kill)
        self.await_line(mirror, "The target has all")
        program.wait_written()
        refused = self.started(others[-1])
        self.assertIn('"app/lock"', refused.communicate(timeout=SECONDS)[0])
        self.assertEqual(refused.returncode, 4)
        program.wait_written()
        if self.carries_lock:
            others[-1] = others[-1].replace(" --no-locks", "")
        else:
            program.client.call("KV/DeleteRange", etcdrpc.DeleteRangeRequest(key=program.lock))
        for line in others:
            ended = self.started(line)
            said = ended.communicate(timeout=SECONDS)[0]
            self.assertEqual(ended.returncode, 0, line + "\n" + said)
        program.move(goes_to)
        if not self.carries_lock:
            program.client.call("KV/Put", etcdrpc.PutRequest(key=program.lock, lease=program.lease))
        program.wait_written()
        self.check(goes_to, program)
        for earlier in self.mirrors:  # the forward mirror may still run when the failback starts
            try:
                said = earlier.communicate(timeout=SECONDS)[0]
            except subprocess.TimeoutExpired as running:
                self.fail("the first mirror has not exited:\n%s" % running.output)
            self.assertEqual(earlier.returncode, 0, said)
            self.assertIn("this mirror is exiting", said)
        self.mirrors.append(mirror)

    def await_line(self, mirror, beginning):
        for line in mirror.stdout:
            if line.startswith(beginning):
                return
        self.fail("the mirror has ended with %d" % mirror.wait())

    def check(self, place, program):
        """Checks all acknowledged writes, and the lock."""
        acknowledged = program.acknowledged
        there = {kv.key: kv.value for kv in place.root().everything(serializable=False).kvs}
        for i in range(KEYS):
            self.assertEqual(there.get(b"old/%d" % i), b"value %d" % i)
        for i in range(1, acknowledged + 1):
            self.assertEqual(there.get(b"app/number/%d" % i), b"%d" % i)
        self.assertIn(program.lock, there, "the lock was lost")

    def test_migration_and_failback(self):
        self.move(size=3 if LONG else 1)

    def test_a_lock_stays_held_without_no_locks(self):
        self.carries_lock = True
        self.move(size=3 if LONG else 1)

    @unittest.skipUnless(LONG, "only in soak")
    def test_with_tls_and_users(self):
        self.move(size=3, secure=True)


if __name__ == "__main__":
    report.main()
