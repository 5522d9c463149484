#!/usr/bin/env tests/tools/python
"""kvctl cert adopt, and the contexts that renew adopted keys."""

import json
import os
import shutil
import unittest

from tests.harness import report
from tests.harness.cluster import eventually
from tests.harness.logins import WAIT, key_id, listed
from tests.harness.managed import User
from tests.harness.secure import SecureClient, SecureCluster, cert, read

STAGE = 2
NEEDS = ["servers"]


class Adopt(unittest.TestCase):
    def test_adopted_keys_follow_a_rotation(self) -> None:
        with SecureCluster("cert-adopt", 1, {"--client-cert-auth": None}) as cluster:
            pki, url = cluster.pki, cluster.start_and_wait().members[0].client_url
            admin, app = (User(os.path.join(cluster.folder, name)) for name in ("admin", "app"))
            other = os.path.join(cluster.folder, "other")

            def files(name: str, folder: str = pki) -> list[str]:
                return ["--endpoints", url, "--cacert", pki + "/ca.crt",
                        "--cert", "%s/%s.crt" % (folder, name),
                        "--key", "%s/%s.key" % (folder, name)]

            cert("client", pki, "app")
            cert("init", other)
            os.rename(pki + "/app.key", other + "/app.key")  # as if on the application's host
            os.link(pki + "/app.crt", other + "/app.crt")
            admin.kvctl("context", "set", "prod", *files("root"))
            admin.kvctl("context", "use", "prod")
            for name in ("root", "app", "m1"):
                admin.kvctl("user", "add", name, "--no-password")
            admin.kvctl("user", "grant-role", "root", "root")
            admin.kvctl("auth", "enable")

            result = app.kvctl("login", *files("app", other), check=False)
            self.assertEqual(result.returncode, 1)
            self.assertIn("does not accept enrollment", result.stderr)
            result = admin.kvctl("cert", "adopt", pki, "--insecure-skip-tls-verify", check=False)
            self.assertIn("only over TLS to a verified server", result.stderr)
            checked = eventually("the cluster can be adopted",
                                 lambda: admin.kvctl("cert", "adopt", pki, "--dry-run"), pause=0.2)
            self.assertIn("would list the key of user app", checked.stdout)
            self.assertEqual(checked.stderr.count("stops acting as the user"), 1)
            self.assertIn("stops acting as the user m1", checked.stderr)
            self.assertIn("cert adopt", admin.kvctl("cert", "list", check=False).stderr)

            cert("client", pki, "job")
            admin.kvctl("user", "add", "job", "--no-password")
            with SecureClient(cluster.members[0].endpoint, pki, "job", 30) as job:
                job.members()
                cert("renew", pki, "job")
                refused = admin.kvctl("cert", "adopt", pki, check=False)
                self.assertRegex(refused.stderr, r"lock out job \(key \w+, connected from")
                forced = admin.kvctl("cert", "adopt", pki, "--dry-run", "--force")
                self.assertRegex(forced.stderr, "(?s)client job .* rejected.*job.crt.old is still")
                self.assertEqual(forced.stdout.count("user job"), 1)
            eventually("a client that is gone is only named", lambda: "client job" in admin.kvctl(
                "cert", "adopt", pki, "--dry-run").stderr, pause=0.2)
            shutil.copy(pki + "/job.crt.old", pki + "/job-previous.crt")
            checked = admin.kvctl("cert", "adopt", pki, "--dry-run")
            self.assertEqual(checked.stdout.count("user job"), 2)
            self.assertNotIn("job", checked.stderr)
            self.assertNotIn("no clients were checked", checked.stderr)

            key = key_id(admin)
            result = admin.kvctl("cert", "adopt", pki, "-w", "json")
            self.assertEqual(json.loads(result.stdout)["context"], "prod")
            self.assertIn("already adopted", admin.kvctl("cert", "adopt", pki).stdout)
            self.assertIn("another CA", admin.kvctl("cert", "adopt", other, check=False).stderr)
            self.assertEqual(key_id(admin), key)
            before = read(pki + "/m1.key")
            for command in (["renew", pki, "m1"], ["client", pki, "x"], ["member", pki, "m2"]):
                result = admin.kvctl("cert", *command, check=False)
                self.assertEqual(result.returncode, 1)
                self.assertIn("kvctl invite", result.stderr)
            self.assertEqual(read(pki + "/m1.key"), before)

            app.kvctl("member", "list", *files("app", other))
            app.kvctl("login", *files("app", other))
            self.assertEqual(listed(admin)[key_id(app)]["user"], "app")
            admin.kvctl("cert", "revoke", "job")
            cluster.members[0].client.close()  # it would keep presenting the old CA
            admin.kvctl("cert", "rotate-ca", *WAIT)
            app.kvctl("cert", "renew")
            admin.kvctl("cert", "rotate-ca", "--finish", *WAIT)
            app.kvctl("member", "list")
            admin.kvctl("put", "key", "value")


if __name__ == "__main__":
    report.main()
