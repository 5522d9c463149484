"""The content of the sample data directories: writes it with every kind of Raft command, and
describes it as clients see it."""

from google.protobuf import text_format

from tests.harness.api import Api
from tests.harness.client import Failed

LONG = 9000000000  # seconds: the maximum TTL
PASSWORD = "sample"
HOLD = dict(owner="somebody", host="somewhere", pid=7)
# Fields that depend on the time of the request or of a restore, or on the caller.
PASSING = ("cluster_id", "member_id", "raft_term", "TTL", "ttl_ms", "succession")
# Fields that the versions which described the samples did not return.
ADDED = ("kvd.v1.ChangesResponse.compact_revision",)

# The requests: a method and its fields.
QUESTIONS = (
    ("etcdserverpb.KV/Range", dict(key=b"\0", range_end=b"\0")),
    ("etcdserverpb.KV/Range", dict(key=b"key/", range_end=b"key0", revision=15)),
    ("etcdserverpb.KV/Range", dict(key=b"key/", range_end=b"key0", revision=5)),  # compacted
    ("kvd.v1.History/Changes", dict(key=b"\0", range_end=b"\0")),
    ("etcdserverpb.Lease/LeaseLeases", {}),
    ("etcdserverpb.Lease/LeaseTimeToLive", dict(ID=1, keys=True)),
    ("etcdserverpb.Lease/LeaseTimeToLive", dict(ID=2, keys=True)),
    ("etcdserverpb.Lease/LeaseTimeToLive", dict(ID=3, keys=True)),  # revoked
    ("kvd.v1.Lock/List", {}),
    ("kvd.v1.Lock/Inspect", dict(name=b"lock/one")),
    ("kvd.v1.Lock/Inspect", dict(name=b"lock/shared")),
    ("kvd.v1.Lock/Inspect", dict(name=b"lock/slots")),
    ("kvd.v1.Lock/Inspect", dict(name=b"lock/etcd")),
    ("v3electionpb.Election/Leader", dict(name=b"election")),
    ("etcdserverpb.Auth/AuthStatus", {}),
    ("etcdserverpb.Auth/UserList", {}),
    ("etcdserverpb.Auth/UserGet", dict(name="ann")),
    ("etcdserverpb.Auth/RoleList", {}),
    ("etcdserverpb.Auth/RoleGet", dict(role="writers")),
)


def sign_in(api, name):
    reply = api.call("etcdserverpb.Auth/Authenticate", name=name, password=PASSWORD)
    return [("token", reply.token)]


def put(key, value, **more):
    return dict(request_put=dict(key=key, value=value, **more))


def fill_keys(api):
    """Revisions 2 to 17, of which 12 and older are compacted."""
    for number in range(8):
        api.call("etcdserverpb.KV/Put", key=b"key/%d" % number, value=b"%d" % (number * 1000))
    for number in range(5):
        api.call("etcdserverpb.KV/Put", key=b"key/1", value=b"again %d" % number)
    api.call("etcdserverpb.KV/Put", key=b"key/0", value=b"\xff\x00binary", prev_kv=True)
    api.call("etcdserverpb.KV/DeleteRange", key=b"key/2", range_end=b"key/5")
    api.call("etcdserverpb.KV/Txn",
             compare=[dict(key=b"key/1", target="VERSION", result="EQUAL", version=6)],
             success=[put(b"txn/a", b"yes"), put(b"txn/b", b"x" * 300),
                      dict(request_txn=dict(success=[put(b"txn/nested", b"yes")])),
                      dict(request_delete_range=dict(key=b"key/7"))],
             failure=[put(b"txn/a", b"no")])
    api.call("etcdserverpb.KV/Compact", revision=12, physical=True)


def fill_leases(api):
    for number in (1, 2, 3):
        api.call("etcdserverpb.Lease/LeaseGrant", ID=number, TTL=LONG)
        api.call("etcdserverpb.KV/Put", key=b"leased/%d" % number, value=b"here", lease=number)
    renewals = api.stream("etcdserverpb.Lease/LeaseKeepAlive")
    renewals.send(ID=1)
    assert renewals.read().TTL > 0
    renewals.cancel()
    api.call("etcdserverpb.Lease/LeaseRevoke", ID=3)


def acquire(api, name, lease, hold, **more):
    return api.call("kvd.v1.Lock/Acquire", name=name, lease=lease, hold=hold, owner=HOLD, **more)


def fill_locks(api):
    assert acquire(api, b"lock/one", 1, "first").acquired
    assert acquire(api, b"lock/one", 1, "again").acquired
    assert not acquire(api, b"lock/one", 2, "waits", wait_ms=1).acquired  # and stops waiting
    for lease in (1, 2):
        assert acquire(api, b"lock/shared", lease, "both", mode="SHARED").acquired
        assert acquire(api, b"lock/slots", lease, "both", mode="SLOTS", slots=2).acquired
        assert acquire(api, b"lock/gone", lease, "both", mode="SHARED").acquired
    api.call("kvd.v1.Lock/Release", name=b"lock/gone", lease=1, hold="both")
    forced = api.call("kvd.v1.Lock/Inspect", name=b"lock/gone").line[0].token
    api.call("kvd.v1.Lock/ForceRelease", name=b"lock/gone", token=forced, reason="a sample")
    api.call("v3lockpb.Lock/Lock", name=b"lock/etcd", lease=2)
    api.call("v3electionpb.Election/Campaign", name=b"election", lease=2, value=b"elected")


def fill_users(api):
    """Runs every user and role operation, then enables authentication."""
    def auth(method, **fields):
        api.call("etcdserverpb.Auth/" + method, **fields)

    for name in ("root", "ann", "bob"):
        auth("UserAdd", name=name, password="other")
        auth("UserChangePassword", name=name, password=PASSWORD)
    for role in ("writers", "readers", "nobody"):
        auth("RoleAdd", name=role)
    auth("RoleGrantPermission", name="writers",
         perm=dict(permType="READWRITE", key=b"key/", range_end=b"key0"))
    auth("RoleGrantPermission", name="writers", perm=dict(permType="READ", key=b"txn/a"))
    auth("RoleRevokePermission", role="writers", key=b"txn/a")
    auth("RoleDelete", role="nobody")
    auth("UserGrantRole", user="root", role="root")
    auth("UserGrantRole", user="ann", role="writers")
    auth("UserGrantRole", user="ann", role="readers")
    auth("UserRevokeRole", name="ann", role="readers")
    auth("UserDelete", name="bob")
    auth("AuthEnable")
    api.call("etcdserverpb.Auth/AuthDisable", sign_in(api, "root"))
    auth("AuthEnable")


def fill(endpoint):
    with Api(endpoint) as api:
        fill_keys(api)
        fill_leases(api)
        fill_locks(api)
        fill_users(api)
        api.call("etcdserverpb.KV/Put", sign_in(api, "ann"), key=b"key/of-ann", value=b"hers")


def fill_alarms(endpoint):
    with Api(endpoint) as api:
        for action in ("ACTIVATE", "DEACTIVATE"):
            api.call("etcdserverpb.Maintenance/Alarm", action=action, memberID=7, alarm="NOSPACE")


def fill_on(endpoint, n):
    """Further writes, in quick succession."""
    with Api(endpoint) as api:
        token = sign_in(api, "ann")
        for number in range(n):
            api.call("etcdserverpb.KV/Put", token, key=b"key/late/%d" % number, value=b"late")


def strip(message):
    for field, value in message.ListFields():
        if field.name in PASSING or field.full_name in ADDED:
            message.ClearField(field.name)
        elif field.message_type is not None:
            for part in value if field.label == field.LABEL_REPEATED else [value]:
                strip(part)


def lines_of(reply):
    """One line for each field, and for each element of a repeated field."""
    strip(reply)
    for field, value in reply.ListFields():
        for part in value if field.label == field.LABEL_REPEATED else [value]:
            text = text_format.MessageToString(part, as_one_line=True) \
                if field.message_type is not None else repr(part)
            yield "  %s %s" % (field.name, text)


def describe(endpoint):
    """The responses that clients receive, as text."""
    lines = []
    with Api(endpoint) as api:
        token = sign_in(api, "root")
        for method, fields in QUESTIONS:
            lines.append("%s %s" % (method, fields))
            try:
                lines += lines_of(api.call(method, token, **fields))
            except Failed as error:
                lines.append("  %s" % error)
    return "\n".join(lines) + "\n"
