#!/usr/bin/env tests/tools/python
"""The commands of docs/tls.md run as printed, and have the effects that the page describes."""

import re

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS
from tests.operator.machines import CONFIG, TRUST

STAGE = 2
NEEDS = ["servers"]

SERVICE_READS = "runuser -u app -- kvctl --context /etc/app/kvd get /app/mode"
CURL = "curl -sS -K kvd.curl https://10.0.0.1:2379"


class Tls(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.log_in()
        self.use_other_tools()
        self.replace_a_key()
        self.configure_a_member()
        self.rotate()
        self.skip_a_key()
        self.follow("tls.md", "Revoke a leaked or stolen certificate", failing="kvctl get")
        self.assertIn("revoked", self.refused(SERVICE_READS))
        self.dismiss()
        self.assert_followed("tls.md")

    def refused(self, command):
        return self.must("app", "! " + command)

    def ca(self):
        return self.must("m1", "cat %s/ca.crt" % TRUST)

    def log_in(self):
        self.must("admin", "kvctl cert revoke app")
        self.follow("tls.md", "Client certificates and automatic renewal")
        self.must("app", "id app || useradd --system app")
        self.follow("tls.md", "Log in a service")
        self.follow("tls.md", "Check when certificates expire")
        lasts = "openssl x509 -noout -in /etc/app/kvd/client.crt -checkend $((%d * 86400))"
        self.must("app", lasts % 364)
        self.assertIn("will expire", self.refused(lasts % 366))
        self.follow("tls.md", "Renew a certificate")
        self.follow("tls.md", "List the certificates that have access")

    def use_other_tools(self):
        self.machines["app"].environment.update(ETCDCTL_DIAL_TIMEOUT="30s",
                                                ETCDCTL_COMMAND_TIMEOUT="30s")
        self.follow("tls.md", "Use etcdctl with TLS certificates")
        self.assertIn("fast", self.must(
            "app",
            "cd /etc/app/kvd && ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 ETCDCTL_CACERT=ca.crt"
            " ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key etcdctl get /app/mode"))
        for prompt in ("admin", "app"):
            self.must(prompt, """echo 'open "sesame"' >password.txt""")
        self.machines["app"].path("/root/kvd.curl").write_text(
            manual.block("tls.md", "Get a key with curl over HTTPS", "ini"), "utf-8")
        self.follow("tls.md", "Get a key with curl over HTTPS")
        self.assertIn("user name is empty",
                      self.must("app", CURL + """/v3/kv/range -d '{"key": "L2FwcC9tb2Rl"}'"""))
        self.follow("tls.md", "Diagnose TLS handshake and certificate errors", failing="doctor")

    def replace_a_key(self):
        self.must("app", "cp -r /etc/app/kvd old")
        self.examples["922c91cde7ca1d4f"] = lambda text: re.search(r"cert revoke (\w+)", text)[1]
        self.follow("tls.md", "Replace a key")
        self.assertIn("fast", self.must("app", SERVICE_READS))
        self.assertIn("revoked", self.refused("kvctl --context ./old get /app/mode"))

    def configure_a_member(self):
        self.configure("m1", "tls.md", "Add a DNS name or IP address to the server certificate")
        self.follow("tls.md", "Add a DNS name or IP address to the server certificate")
        self.must("m1", "sed -i /^cert-hosts:/d " + CONFIG)

        self.assertIn('"health"', self.must("app", CURL + "/health --tls-max 1.2"))
        self.configure("m1", "tls.md", "Require TLS 1.3 or restrict cipher suites")
        self.follow("tls.md", "Require TLS 1.3 or restrict cipher suites")
        self.assertIn("protocol version", self.refused(CURL + "/health --tls-max 1.2"))

        names = "openssl x509 -noout -ext subjectAltName -in %s/member.crt" % TRUST
        self.assertIn("kvd.example.com", self.must("m1", names))
        self.follow("tls.md", "Reissue a server certificate without its old names")
        self.wait_healthy("m1")
        self.assertNotIn("kvd.example.com", self.must("m1", names))

    def rotate(self):
        old = self.ca()
        self.follow("tls.md", "Rotate the CA")
        eventually("m1 drops the old CA", lambda: old not in self.ca(), SECONDS, 0.2)
        self.assertIn("fast", self.must("app", SERVICE_READS))

    def skip_a_key(self):
        self.must("admin", "kvctl cert rotate-ca")
        for prompt in ("m1", "m2", "m3"):
            self.must(prompt, "kvctl cert renew")
        self.follow("tls.md", "If the CA rotation does not finish", failing="--finish")
        self.must("app", "kvctl cert renew .config/kvctl/credentials/app")
        self.must("admin", "kvctl cert rotate-ca --finish --force")
        self.assertIn("curl: (60)", self.refused(
            "curl -sS --cacert /etc/app/kvd/ca.crt https://10.0.0.1:2379/health"))
        self.machines["app"].path("/root/new-ca.crt").write_text(self.ca(), "ascii")
        self.follow("tls.md", "Log in with a skipped key")
        self.assertIn("fast", self.must("app", SERVICE_READS))

    def dismiss(self):
        eventually("the members are connected for long enough to remove m3",
                   lambda: self.must("admin", "kvctl member remove m3"), SECONDS, 0.5)
        self.assertIn('"exposed":true', self.must("admin", "kvctl cert list -w json"))
        self.follow("tls.md", "Clear the ca-exposed warning after removing a member")
        self.assertIn('"exposed":false', self.must("admin", "kvctl cert list -w json"))


if __name__ == "__main__":
    manual.main()
