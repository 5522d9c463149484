"""What cluster version 6 adds to the samples of content.py: timelines, an advanced revision,
quotas, lease ownership, the read-only alarm and request IDs."""

from collections.abc import Iterator
from typing import Any

from tests.compat import content
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import eventually

READ_ONLY = 0x6b76642e726f6e6c  # ALARM_MEMBER_READ_ONLY of proto/api/cluster_version.h
OWNED_LEASE = 4
ID_KEY = b"request-id"
ONCE = dict(key=b"once", value=b"applied once", prev_kv=True)


def wait_for_version(endpoint: str) -> None:
    """A new cluster reaches version 6 shortly after it starts. Requires disabled auth."""
    with Api(endpoint) as api:
        eventually("the cluster has version 6",
                   lambda: api.call("kvd.v1.History/ListTimelines").timelines.items)


def fill(endpoint: str) -> None:
    """Follows content.fill."""
    with Api(endpoint) as api:
        root = content.sign_in(api, "root")

        def call(method: str, **fields: Any) -> Any:
            return api.call(method, root, **fields)

        call("kvd.v1.Sharing/SetQuota", prefix=b"key/", max_bytes=1 << 20, max_keys=1000)
        call("kvd.v1.Sharing/SetQuota", prefix=b"leased/", max_keys=2)
        call("kvd.v1.Sharing/SetQuota", prefix=b"txn/", max_bytes=5000)
        call("kvd.v1.Sharing/DeleteQuota", prefix=b"txn/")
        call("kvd.v1.Sharing/SetLeaseOwnership", enabled=True)
        call("etcdserverpb.Auth/UserAdd", name="carl", password=content.PASSWORD)
        api.call("etcdserverpb.Lease/LeaseGrant", content.sign_in(api, "ann"), ID=OWNED_LEASE,
                 TTL=content.LONG)
        for action in ("ACTIVATE", "DEACTIVATE"):
            call("etcdserverpb.Maintenance/Alarm", action=action, memberID=READ_ONLY,
                 alarm="NOSPACE")
        call("etcdserverpb.KV/Put", key=b"key/0", value=b"\xff\x00binary again")
        call("etcdserverpb.KV/Put", key=b"text/\xfe", value='"é"\n\\'.encode())
        for number in range(4):  # RESTORES needs revision 40
            call("etcdserverpb.KV/Put", key=b"counter", value=b"%d" % number)
        call("kvd.v1.History/AdvanceRevision", revision=1000)
        request_id = call("kvd.v1.History/NewRequestID").id
        api.call("etcdserverpb.KV/Put", [*root, ("kvd-request-id", request_id)], **ONCE)
        call("etcdserverpb.KV/Put", key=ID_KEY, value=request_id.encode())


def answer(api: Api, method: str, metadata: list[tuple[str, str]], **fields: Any) -> Iterator[str]:
    yield "%s %s" % (method, fields)
    try:
        yield from content.lines_of(api.call(method, metadata, **fields))
    except Failed as error:
        yield "  %s" % error


def describe(endpoint: str) -> str:
    """Like content.describe. Each write is rejected or is a retry, so nothing changes."""
    with Api(endpoint) as api:
        root = content.sign_in(api, "root")
        keys = api.call("etcdserverpb.KV/Range", root, key=b"\0", range_end=b"\0").kvs
        # Every start adds a timeline with a new ID, so only those before a write are listed.
        history = api.call("kvd.v1.History/ListTimelines", root)
        written = max(one.mod_revision for one in keys)
        del history.timelines.items[sum(one.revision < written for one in history.timelines.items):]
        lines = ["kvd.v1.History/ListTimelines", *content.lines_of(history)]
        lines += answer(api, "kvd.v1.Sharing/ListQuotas", root)
        lines += answer(api, "kvd.v1.Sharing/GetLeaseOwnership", root)
        for request_id in [one.value.decode() for one in keys if one.key == ID_KEY]:
            lines += answer(api, "etcdserverpb.KV/Put", root, key=b"leased/over-quota")
            lines += answer(api, "etcdserverpb.Lease/LeaseRevoke", content.sign_in(api, "carl"),
                            ID=OWNED_LEASE)
            lines += answer(api, "etcdserverpb.KV/Put", [*root, ("kvd-request-id", request_id)],
                            **ONCE)
    return "\n".join(lines) + "\n"
