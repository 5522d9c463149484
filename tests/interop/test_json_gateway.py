#!/usr/bin/env tests/tools/python
"""JSON requests get the same responses from kvd and from Debian's etcd."""

import json

from tests.harness import report
from tests.harness.rest import Rest, b64
from tests.interop.pair import PairTest

STAGE = 2
NEEDS = ["servers"]

# Like newer etcd versions, kvd returns 400 where etcd 3.4 returns 412.
STATUS = {412: 400}
OWN = ("cluster_id", "member_id", "raft_term")
KEY, OTHER = b64("foo"), b64("fop")
PUT = {"key": KEY, "value": b64("bar")}
GET = {"key": KEY}

# Path and body, sent in this order to an empty store.
CALLS = (
    ("kv/put", PUT),
    ("kv/put", dict(PUT, prev_kv=True)),
    ("kv/put", dict(PUT, prevKv=True, ignore_lease=True)),
    ("kv/put", dict(PUT, lease="99")),
    ("kv/put", {}),
    ("kv/put", ""),
    ("kv/range", GET),
    ("kv/range", {"key": b64(b"\0"), "range_end": b64(b"\0"), "limit": 1}),
    ("kv/range", dict(GET, limit="5", sort_order="DESCEND", sort_target=4)),
    ("kv/range", dict(GET, revision="999")),
    ("kv/range", dict(GET, countOnly=True, limit=None, nobody=[1, {"a": None}])),
    ("kv/range", dict(GET, keys_only=True)),
    ("kv/txn", {"compare": [{"key": KEY, "target": "VALUE", "value": b64("bar")}],
                "success": [{"request_range": GET}, {"requestPut": {"key": OTHER}}],
                "failure": [{"request_delete_range": GET}]}),
    ("kv/txn", {"compare": [{"key": KEY, "target": "VERSION", "version": "0"}],
                "failure": [{"request_txn": {"success": [{"request_range": GET}]}}]}),
    ("kv/txn", {"success": [{"request_put": PUT}, {"request_put": PUT}]}),
    ("kv/txn", {}),
    ("kv/deleterange", dict(GET, prev_kv=True)),
    ("kv/deleterange", GET),
    ("kv/compaction", {"revision": 3}),
    ("kv/compaction", {"revision": 3}),
    ("kv/range", dict(GET, revision=2)),
    ("lease/grant", {"TTL": 60, "ID": "77"}),
    ("lease/grant", {"TTL": "60", "ID": 77}),
    ("lease/leases", ""),
    ("kv/lease/leases", {}),
    ("lease/keepalive", {"ID": 77}),
    ("lease/keepalive", '{"ID":"77"} {"ID":78}'),
    ("lease/keepalive", ""),
    ("kv/put", dict(PUT, lease=77)),
    ("lease/timetolive", {"ID": 99}),
    ("kv/lease/revoke", {"ID": "77"}),
    ("lease/revoke", {"ID": "77"}),
    ("maintenance/defragment", {}),
    ("cluster/member/remove", {"ID": 13803658152347727308}),
    ("cluster/member/add", {"peerURLs": ["nowhere"]}),
    ("lock/lock", {"name": b64("x"), "lease": 99}),
    ("election/leader", {"name": b64("x")}),
    ("auth/authenticate", {"name": "root", "password": "x"}),
    ("auth/role/add", {"name": "r"}),
    ("auth/role/grant", {"name": "r", "perm": {"permType": "READWRITE", "key": KEY}}),
    ("auth/role/get", {"role": "r"}),
    ("auth/role/list", {}),
    ("auth/role/delete", {"role": "r"}),
    ("auth/role/delete", {"role": "r"}),
    ("auth/user/get", {"name": "nobody"}),
)
# The error messages of these may differ.
WRONG = ("[]", "{", '{"limit":1.5}', '{"limit":"x"}', '{"key":"!"}', '{"key":5}',
         '{"sort_order":"UP"}')


def plain(value):
    """Removes the fields that identify a server."""
    if isinstance(value, dict):
        return {name: plain(one) for name, one in value.items() if name not in OWN}
    return [plain(one) for one in value] if isinstance(value, list) else value


def with_error_field(reply):
    """grpc-gateway 1 repeats an error's message in the field "error"; version 2 omits it. Upstream
    etcd uses version 2 from 3.6 on, and Debian 13 builds its 3.5.16 with it. kvd must always
    send both fields, so only etcd's replies are completed."""
    return {"error": reply["message"], **reply} if "message" in reply else reply


class JsonGateway(PairTest):
    def test_each_call_gets_the_answer_of_etcd(self):
        def scenario(side):
            with Rest(side.member) as rest:
                for path, body in CALLS:
                    status, reply = rest.call(path, body)
                    reply = reply if side.ours else with_error_field(reply)
                    side.note(path, json.dumps(body), STATUS.get(status, status), plain(reply))

        self.same(scenario)

    def test_invalid_requests_are_rejected_with_the_same_codes(self):
        def scenario(side):
            with Rest(side.member) as rest:
                for body in WRONG:
                    status, reply = rest.call("kv/range", body)
                    reply = reply if side.ours else with_error_field(reply)
                    side.note(body, status, reply["code"], reply["error"] == reply["message"])

        self.same(scenario)

    def test_a_watch_returns_the_same_events(self):
        def scenario(side):
            with Rest(side.member) as rest, Rest(side.member) as writer:
                watch = rest.open("watch", {"create_request": dict(GET, prev_kv=True)})
                side.note(watch.status, plain(json.loads(watch.readline())))
                for path, body in (("kv/put", PUT), ("kv/put", PUT), ("kv/deleterange", GET)):
                    writer.call(path, body)
                    side.note(plain(json.loads(watch.readline())))

        self.same(scenario)


if __name__ == "__main__":
    report.main()
