"""Locks across a recovery, as etcd's sessions take them: a key NAME/<lease> on a renewed lease.

Going back in time closes every lease that has a hold. Other recoveries keep the holds.
"""

import time

import grpc
from etcd3 import etcdrpc

from tests.harness.client import Refused
from tests.operator.invariants import FENCED, require

TTL_SECONDS = 12  # a restored hold outlasts the member's start
FOREVER_SECONDS = 3600


def passes(op, machine, name, token):
    def write(client):
        client.metadata = (("kvd-fence", "%s:%d" % (name, token)),)
        try:
            return bool(client.put(b"/fenced", b"%d" % token))
        except Refused as error:
            if error.code != grpc.StatusCode.FAILED_PRECONDITION:
                raise
            return False
        finally:
            client.metadata = None

    return op.call(machine, write)


def check_refused(op, machine, name, tokens):
    for token in tokens:
        require(not passes(op, machine, name, token), FENCED,
                "token %d of the lock %s passes a fence after going back in time" % (token, name))


class Hold:
    """It is granted or waiting."""

    def __init__(self, op, machine, name, ttl):
        def enqueue(client):
            client.call("KV/Put", etcdrpc.PutRequest(key=self.key, lease=self.lease))
            return client.get(self.key)

        self.op, self.name = op, name
        self.lease = op.call(machine, lambda client: client.call(
            "Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=ttl))).ID
        self.key = b"%s/%x" % (name.encode(), self.lease)
        self.token = op.call(machine, enqueue).create_revision
        op.say("a session queues for %s with token %d" % (name, self.token))

    def passes(self, machine):
        return passes(self.op, machine, self.name, self.token)

    def renew(self, machine):
        return self.op.call(machine, lambda client: client.call(
            "Lease/LeaseKeepAlive", etcdrpc.LeaseKeepAliveRequest(ID=self.lease))).TTL > 0

    def release(self, machine):
        """The lease lives on."""
        self.op.call(machine, lambda client: client.delete(self.key))

    def revoke(self, machine):
        def attempt(client):
            try:
                client.call("Lease/LeaseRevoke", etcdrpc.LeaseRevokeRequest(ID=self.lease))
            except Refused as error:
                if error.code != grpc.StatusCode.NOT_FOUND:
                    raise

        self.op.call(machine, attempt)


def lock_name(op):
    return "session-%d" % len(op.plan)


class Lasting:
    """A hold that a recovery without a target must keep."""

    def __init__(self, op, machine):
        self.hold = Hold(op, machine, lock_name(op), FOREVER_SECONDS)

    def check(self, machine):
        require(self.hold.renew(machine) and self.hold.passes(machine), FENCED,
                "a recovery without --at or --rev has ended token %d" % self.hold.token)
        self.hold.revoke(machine)


class Ending:
    """A holder and a waiter. Create them before the target of a point-in-time recovery."""

    def __init__(self, op, machine):
        self.op = op
        self.holds = [Hold(op, machine, lock_name(op), TTL_SECONDS) for _ in range(2)]
        self.deadline = 0

    def move_on(self, machine):
        """After the target. The holds that remain rely on their last renewal."""
        how = self.op.choose("holds", "kept", "passed-on", "released", "revoked")
        n_ended = {"kept": 0, "passed-on": 1}.get(how, 2)
        for hold in self.holds[:n_ended]:
            (hold.revoke if how == "revoked" else hold.release)(machine)
        for hold in self.holds[n_ended:]:
            sent = time.monotonic()
            if hold.renew(machine):
                self.deadline = sent + TTL_SECONDS

    def check(self, machine):
        """Right after the recovery. The programs keep trying to write and to renew."""
        name = self.holds[0].name
        successor = Hold(self.op, machine, name, FOREVER_SECONDS)

        def is_granted():
            check_refused(self.op, machine, name, [hold.token for hold in self.holds])
            for hold in self.holds:
                require(not hold.renew(machine), FENCED,
                        "the lease of token %d is renewed after going back in time" % hold.token)
            return successor.passes(machine)

        self.op.until("the lock %s is granted again" % name, is_granted, pause=1)
        require(time.monotonic() >= self.deadline, FENCED,
                "the lock %s has passed on before its holder's deadline" % name)
        successor.revoke(machine)
