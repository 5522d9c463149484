#!/usr/bin/env tests/tools/python
"""The smallest scripts that notice each upgrade note of 0.9.0, with the results of 0.8.0 and of
this version. Equal results belong to harmless scripts that must keep working.

RELEASED is the tree of 0.8.0.
"""

import json
import pathlib
import re
import time
import unittest

from tests.compat.note_scripts import NoteScripts
from tests.compat.versions import released_server
from tests.harness import ROOT, report
from tests.harness.app_cluster import UserApi, api_of
from tests.harness.client import Failed
from tests.harness.cluster import SERVER, Cluster
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers", "released-568527fb"]

AUTH = "etcdserverpb.Auth/"
LEASE = "etcdserverpb.Lease/"

FUNCTIONS = """
trap 'kill $(jobs -p) || true' EXIT
await() { for _ in $(seq 200); do "$@" && return; sleep 0.1; done; false; }
has() { kvctl get $P/$1 --must-exist; }
grant() { kvctl lease grant $1 | cut -d' ' -f2; }
python() { PYTHONPATH=$(dirname "$(which kvctl)")/../cli/python /usr/bin/python3 -Bc "$1" >&3; }
mirror() {
    export KVCTL_CONTEXTS_FILE=$ADMIN
    kvctl mirror --from-context $(kvctl context show | awk '$1 == "name" { print $2 }') \
        --prefix $P/old/ --to-prefix $P/new/ &
    kvctl put $P/old/a 1; await has new/a
}
host() { kvctl reload --prefix $P --into into --each -- true & await grep 2 into/a; }
# An application that logs each reload, and accepts only release 2.
application() {
    /usr/bin/python3 -c 'import http.server, socketserver
class Reload(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(release := int(open("into/a").read()), flush=True)
        self.send_response_only(200 if release == 2 else 500)
        self.end_headers()
socketserver.UnixStreamServer("socket", Reload).serve_forever()' >reloads &
    await test -S socket
}
sidecar() {
    releases; application
    kvctl reload --prefix $P --into into --each -- \
        curl -fsS "$@" --unix-socket socket -X POST http://localhost/ &
    await sh -c "kvctl release status $P | grep 1.host"; kvctl release rollback $P v2
    await grep -Pz '1\\n2' reloads; cat reloads >&3
}
"""

# The script, its output with 0.8.0, and its output with this version.
SCRIPTS = (
    # Only a new cluster has the option, and an explicit retention can still be appended.
    ("code grep ^max-history-days $CONFIG", "1", "0"),
    ("code kvd --check-config --config-file $CONFIG --max-history-days 30", "2", "0"),
    ("code kvd --check-config --config-file $CONFIG --batch-renewals", "2", "0"),
    ("cp $CONFIG c; echo 'auto-compaction-retention: 1h' >>c; "
     "code kvd --check-config --config-file c", "0", "0"),
    ("kvctl put $P/a secret; old=$(revision); kvctl del $P/a; admin compaction $(revision); "
     "code kvctl get $P/a --rev $old", "1", "1"),
    # Without --in-place, a release still replaces the directory.
    ("releases; host; exec 4<into; kvctl release rollback $P v2; await grep 1 into/a; "
     "code test into -ef /dev/fd/4", "1", "1"),
    # A copied sidecar command behaves as before: the revert follows its last retry.
    ("sidecar --retry 2 --retry-connrefused", "2 1 1 1 2", "2 1 1 1 2"),
    ("sidecar --max-time 60", "2 1 2", "2 1 2"),
    # 0.8.0 refused these.
    ("releases; job releases/v1/b; code kvctl release delete $P v1 --force", "ran 4", "ran 0"),
    ("fence=$(kvctl lock $P/a --detach --ttl 1h); code kvctl unlock \"$fence\"$'\\n'",
     "128", "0"),
    # New options, messages and warnings take nothing away.
    ("releases; hold releases/v1/b; code kvctl release delete $P v1 --force", "4", "4"),
    ("kvctl lock $P/a -- echo --stdio >&3", "--stdio", "--stdio"),
    ("kvctl put $P/b 1 --lease $(grant 600); kvctl import conf --prefix $P --prune | wc -l >&3; "
     "code has b", "1 4", "1 4"),
    ("admin quota set $P/ --keys 1; kvctl put $P/a 1; code admin status; code admin doctor",
     "0 0", "0 0"),
    ("python 'Settings = 1; from kvd import *; from kvd.aio import *; print(Settings)'", "1", "1"),
    # A mirror within one cluster still copies leased keys, but 0.8.0 also kept dead clients'.
    ("mirror; kvctl put $P/old/b 1 --lease $(grant 6); await has new/b; "
     "sleep 12; code has old/b", "0", "4"),
)


def logs_in(api, name):
    """Whether a client that sends the empty password, and then its token, can read."""
    try:
        token = api.call(AUTH + "Authenticate", name=name).token
        api.call("etcdserverpb.KV/Range", [("token", token)], key=b"app/a")
        return True
    except Failed as error:
        assert "invalid user ID or password" in str(error), error
        return False


def add_administrator(api, name, password=""):
    api.call(AUTH + "UserAdd", name=name, password=password)
    api.call(AUTH + "UserGrantRole", user=name, role="root")


class Current(NoteScripts, unittest.TestCase):
    functions, scripts = FUNCTIONS, SCRIPTS

    def api(self, user):
        return self.enterContext(UserApi(self.member.endpoint, user, SECONDS))

    def test_an_empty_password_with_a_certificate(self):
        add_administrator(self.api(self.member), "alice")
        self.assertTrue(logs_in(self.api(self.cluster.login("alice")), "alice"))
        self.expect(logs_in(self.api(self.user), "alice"), old=True, new=False)

    def test_an_empty_password_without_certificates(self):
        cluster = self.enterContext(Cluster("notes-public", 1, server=self.server))
        api = self.enterContext(api_of(cluster.start_and_wait().members[0]))
        for name, password in ("root", "secret"), ("public", ""), ("removed", "secret"):
            add_administrator(api, name, password)
        api.call(AUTH + "UserChangePassword", name="removed")
        api.call(AUTH + "AuthEnable")
        self.assertTrue(logs_in(api, "public"))
        self.expect(logs_in(api, "removed"), old=True, new=False)

    def test_a_half_closed_watch_stream(self):
        """Every response still arrives. On 0.8.0, the stream without watchers never ends."""
        api = self.api(self.user)
        canceled, live = (api.stream("etcdserverpb.Watch/Watch") for _ in range(2))
        for stream in canceled, live:
            stream.send(create_request={"key": b"app/a", "watch_id": 1})
            if stream is canceled:
                stream.send(cancel_request={"watch_id": 1})
            stream.send_all()
            self.assertTrue(stream.read(SECONDS).created)
        self.assertTrue(canceled.read(SECONDS).canceled)
        self.user.kvctl("put", "app/a", "1")
        self.assertEqual(live.read(SECONDS).events[0].kv.value, b"1")
        ended = canceled.ended.wait(SECONDS if self.server == SERVER else 3)
        self.expect(ended, old=False, new=True)

    def test_a_renewal_loop_over_many_connections_keeps_a_short_lease(self):
        """With batch-renewals, the second round would take 20 seconds."""
        def renew(stream, lease):
            stream.send(ID=lease)
            return stream.read(SECONDS).TTL

        api = self.api(self.user)
        streams = [self.api(self.user).stream(LEASE + "LeaseKeepAlive") for _ in range(80)]
        long = api.call(LEASE + "LeaseGrant", TTL=600).ID
        self.assertEqual({renew(stream, long) for stream in streams}, {600})
        time.sleep(2)
        short = api.call(LEASE + "LeaseGrant", TTL=15).ID
        self.assertEqual({renew(stream, long) for stream in streams}, {600})
        self.assertEqual(renew(streams[0], short), 15)

    def test_status_only_gains_fields(self):
        status, doctor = (set(json.loads(self.member.kvctl(command, "-w", "json").stdout))
                          for command in ("status", "doctor"))
        released = doctor | {"context", "user", "members", "locks"}
        self.expect(status, released, released | {"standby", "history_seconds"})


class Released(Current):
    server = released_server()

    def test_the_changelogs_loop_lists_the_open_accounts(self):
        pages = (pathlib.Path(ROOT, name) for name in ("docs/changelog/0.9.0.md", "CHANGELOG.md"))
        text = next(page for page in pages if page.exists()).read_text(encoding="utf-8")
        loop = re.search(r"(?s)kvctl user list \| while .*?done", text)[0]
        api = self.api(self.member)
        for name, password in ("closed", "secret"), ("open", ""), ("removed", "secret"):
            add_administrator(api, name, password)
        api.call(AUTH + "UserChangePassword", name="removed")
        done = self.shell(f"export KVCTL_CONTEXTS_FILE=$ADMIN; {loop} >&3", "loop")
        self.assertEqual(done.stdout.split(), ["open", "removed"])


if __name__ == "__main__":
    report.main()
