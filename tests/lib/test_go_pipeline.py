#!/usr/bin/env tests/tools/python
"""A key call on the Go package's stream behaves like a unary call."""

import json
import pathlib

from tests.harness import kvctl, report, traces
from tests.harness.api import Api
from tests.harness.cluster import Cluster, Member, eventually
from tests.lib import drivers, packages
from tests.lib.package_faults import key_id
from tests.lib.pipeline_case import THREADS, WRITERS, PipelineCase

STAGE = 2
NEEDS = ["servers"]

DENIED = "etcdserver: permission denied"


def setUpModule():
    drivers.build_go("pipeline_load")


class DistantMember(Member):
    """Its own client URL is 40 ms away."""

    def options(self, initial_cluster, token):
        self.relay = traces.SlowRelay(self.client_port)
        self.relay.delay_s = 0.02
        self.distant_url = "http://127.0.0.1:%d" % self.relay.port
        return dict(super().options(initial_cluster, token),
                    **{"--advertise-client-urls": self.distant_url})

    def close(self, keep=False):
        super().close(keep)
        self.relay.close()


class DistantCluster(Cluster):
    member_type = DistantMember


class Pipeline(PipelineCase):
    def test_permissions_fences_metrics_and_the_audit_log_apply_to_each_call(self):
        member = self.start("rules", 1, THREADS)
        self.cluster.kvctl("role", "revoke-permission", "app", "", "--prefix")
        self.cluster.kvctl("role", "grant-permission", "app", "readwrite", "/app/", "--prefix")
        driver = self.connect(self.cluster.app.contexts_file)
        puts = member.calls("Put", "OK")
        self.assertEqual(self.streamed(driver, "put", "/app/key", size=10), {"ok": 20})
        self.assertEqual(self.streamed(driver, "get", "/app/key"), {"10 bytes": 20})
        self.assertEqual(self.streamed(driver, "delete", "/app/key"), {"ok": 20})
        self.assertEqual(self.streamed(driver, "put", "/other", count=10), {DENIED: 10})
        self.assertEqual(self.streamed(driver, "get", "/other", count=10), {DENIED: 10})
        self.assertEqual(member.calls("Put", "OK") - puts, 20)
        self.assertEqual(member.calls("Put", "PermissionDenied"), 10)
        self.assertNotIn("Pipeline", member.page("/metrics"))

        def audit():
            return member.log_text() + "".join(
                path.read_text() for path in pathlib.Path(member.dir).rglob("audit.log"))

        denials = eventually("the denials are recorded", lambda: [
            json.loads(line) for line in audit().splitlines() if "key=/other" in line])
        self.assertEqual({(line["user"], line["code"]) for line in denials},
                         {("app", "PermissionDenied")})
        self.assertNotIn("Pipeline", audit())

        reader = self.connect(self.cluster.app.contexts_file)
        reader("put", "/app/large", count=1, size=1_000_000)
        self.open_stream(reader)
        self.assertEqual(reader("get", "/app/large", count=40)["outcomes"], {"1000000 bytes": 40})

        token = driver("lock", "/app/lock")
        self.assertEqual(self.streamed(driver, "fenced-put", "/app/key"), {"ok": 20})
        self.cluster.kvctl("lock", "release", "/app/lock", "--token", str(token),
                           "--reason", "test", "--yes")
        outcome, = driver("fenced-put", "/app/fenced", count=20)["outcomes"]
        self.assertIn("nothing was written", outcome)
        self.assertEqual(len(member.client.range(b"/app/fenced").kvs), 0)

        self.open_stream(driver)
        self.cluster.kvctl("cert", "revoke", key_id(self.cluster.app))
        for outcome in driver("get", "/app/key", count=20)["outcomes"]:
            self.assertIn("key is revoked", outcome)

    def test_each_call_has_its_token_and_an_invalid_one_is_replaced(self):
        member = self.start("tokens", 1, {"--bcrypt-cost": "4"}, Cluster)
        packages.await_request_ids([member])
        for command in ("user add root:root", "user grant-role root root", "user add app:app",
                        "role add app", "role grant-permission app readwrite /app/ --prefix",
                        "user grant-role app app", "auth enable"):
            kvctl.must([member], *command.split())
        password = pathlib.Path(self.cluster.folder, "password")
        password.write_text("app")
        driver = self.connect_to(member.client_url, user="app", **{"password-file": str(password)})
        self.assertEqual(self.streamed(driver, "put", "/app/key"), {"ok": 20})
        self.assertEqual(self.streamed(driver, "put", "/other"), {DENIED: 20})

        with Api(member.endpoint) as api:
            token = api.call("etcdserverpb.Auth/Authenticate", name="root", password="root").token
            api.call("etcdserverpb.Auth/UserChangePassword", name="app", password="new",
                     metadata=[("token", token)])
        for outcome in driver("get", "/app/key", count=5)["outcomes"]:
            self.assertIn("authentication failed", outcome)
        password.write_text("new")
        self.assertEqual(self.streamed(driver, "get", "/app/key"), {"0 bytes": 20})

    def test_the_limits_of_calls_and_rates_apply(self):
        member = self.start("limits", 1, {"--max-concurrent-streams": "1", "--rate-limit": "300"},
                            Cluster)
        packages.await_request_ids([member])
        driver = self.connect_to(member.client_url)
        self.open_stream(driver)
        self.assertEqual(driver("put", "/app/key", count=500)["outcomes"], {"ok": 500})
        self.assertGreater(member.calls("Put", "ResourceExhausted"), 0)
        self.assertEqual(member.calls("Put", "OK"), 500)

    def test_a_write_that_times_out_has_an_unknown_outcome(self):
        member = self.start("timeout", 1, None, Cluster)
        packages.await_request_ids([member])
        driver = self.connect_to(member.client_url)
        self.open_stream(driver)
        member.pause()
        outcomes = driver("put", "/app/key", count=5, timeoutMs=300)["outcomes"]
        member.resume()
        for outcome in outcomes:
            if "outcome of the write is unknown" not in outcome:  # a greeting was due
                self.assertEqual(len(member.client.range(b"/app/key").kvs), 0, outcome)
        self.assertEqual(self.streamed(driver, "put", "/app/key"), {"ok": 20})

    def test_calls_cross_a_link_of_40_ms(self):
        member = self.start("distant", 1, THREADS, DistantCluster)
        driver = self.connect_to(member.distant_url)
        driver("start", "/app/", count=10 * WRITERS, size=2000)
        self.await_streaming(driver)
        self.assert_written_once(driver)

    def test_no_write_fails_or_is_applied_twice_when_members_stop(self):
        self.start("stops", 3, THREADS)
        self.write_through_faults(["kill", "terminate", "kill", "pause"])


if __name__ == "__main__":
    report.main()
