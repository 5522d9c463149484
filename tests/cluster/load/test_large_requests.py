#!/usr/bin/env tests/tools/python
"""Requests of 10 MiB on their whole path: forwarding, replication, watches, the JSON gateway,
recovery from the Raft log, snapshots for a new member, backups and the log archive."""

import os
import unittest

from tests.harness import kvctl, report
from tests.harness.api import Stream, methods
from tests.harness.archive import listed, reaches, restore, schedule
from tests.harness.client import Refused
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.rest import Rest, b64

STAGE = 3
NEEDS = ["servers"]

LIMIT = 10 << 20
SIZE = LIMIT - 100
SECONDS = 120
# The server's deadline for a write follows from the election timeout.
OPTIONS = {"--max-request-bytes": str(LIMIT), "--election-timeout": "5000"}


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class LargeRequests(unittest.TestCase):
    def start(self, cluster):
        cluster.start()
        cluster.wait_ready(seconds=SECONDS)
        kvctl.must(cluster.members, "upgrade", "finish")
        for member in cluster.members:
            eventually("%s has the newest cluster version" % member.name,
                       lambda m=member: "\nkvd_cluster_version 10" in m.page("/metrics"), SECONDS)

    def assert_holds(self, member, values):
        for key, value in values.items():
            found = eventually("%s returns the key" % member.name,
                               lambda k=key: member.client.get(k, timeout=SECONDS), SECONDS)
            self.assertTrue(found.value == value, "%s: %r differs" % (member.name, key))

    def test_through_a_cluster_with_a_lagging_member(self):
        with Cluster("large-requests", options=OPTIONS) as cluster:
            self.start(cluster)
            follower, lagging = cluster.followers()
            lagging.kill()
            watch = Stream(follower.client.channel, methods["etcdserverpb.Watch/Watch"])
            watch.send(create_request={"key": b"a", "prev_kv": True})
            self.assertTrue(watch.read(SECONDS).created)
            old, values = os.urandom(SIZE), {b"a": os.urandom(SIZE), b"b": os.urandom(SIZE)}

            cluster.leader().client.put(b"a", old, SECONDS)
            follower.client.put(b"a", values[b"a"], SECONDS)
            with Rest(follower, SECONDS) as rest:
                put = {"key": b64("b"), "value": b64(values[b"b"])}
                self.assertEqual(rest.call("kv/put", put)[0], 200)
                self.assertTrue(rest.call("kv/range", {"key": b64("b")})[1]["kvs"][0]["value"] ==
                                put["value"])
            with self.assertRaisesRegex(Refused, "request is too large"):
                follower.client.put(b"c", bytes(LIMIT), SECONDS)

            events = []
            while len(events) < 2:
                events += watch.read(SECONDS).events
            self.assertTrue((events[1].prev_kv.value, events[1].kv.value) == (old, values[b"a"]))
            cluster.start(lagging)
            self.assert_holds(lagging, values)

    def test_through_a_crash_a_backup_and_the_archive(self):
        with Cluster("large-backup", size=1, options=OPTIONS) as cluster:
            member = cluster.members[0]
            folder = schedule(cluster)
            self.start(cluster)
            eventually("there is a backup", lambda: listed(folder), SECONDS)
            values = {b"a": os.urandom(SIZE)}
            revision = member.client.put(b"a", values[b"a"], SECONDS)
            eventually("it is archived", lambda: reaches(folder, revision), SECONDS)
            member.kill()
            cluster.start()
            self.assert_holds(member, values)
            saved = os.path.join(cluster.folder, "saved.db")
            kvctl.must([member], "snapshot", "save", saved, seconds=SECONDS)

            for source in (folder, saved):
                # The default limit applies to new requests only.
                with Cluster("large-restored", size=1) as other:
                    done = restore(other, other.members[0], source)
                    self.assertEqual(done.returncode, 0, done.stderr)
                    other.start()
                    self.assert_holds(other.members[0], values)

            learner = cluster.new_member()
            kvctl.must([member], "member", "add", learner.name, "--peer-urls", learner.peer_url)
            cluster.join(learner)
            self.assert_holds(learner, values)


if __name__ == "__main__":
    report.main()
