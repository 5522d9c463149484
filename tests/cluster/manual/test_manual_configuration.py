#!/usr/bin/env tests/tools/python
"""The commands of docs/configuration.md run as printed, and have the described effects."""

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]


class Configuration(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.publish_and_roll_back()
        self.edit()
        self.run_a_pipeline()
        self.follow("configuration.md", "Delete old releases, and free a full quota")
        self.assertNotRegex(self.must("admin", "kvctl release list /web"), r"(?m)^v[12] ")
        self.render()
        self.decrypt()
        self.must("admin", "kvctl put /web/releases/v5/log.ini damaged")
        self.follow("configuration.md", "Repair a modified release")
        self.must("admin", "kvctl release diff /web current ./copy")
        self.separate_roles()
        self.assert_followed("configuration.md")

    def assert_current(self, release):
        self.assertEqual(self.must("admin", "kvctl get /web/current --print-value-only"),
                         "/web/releases/%s/\n" % release)

    def publish_and_roll_back(self):
        self.follow("configuration.md", "Publish a release")
        preview = self.follow("configuration.md", "Preview a configuration change (dry run)",
                              before={"v2": lambda: self.assert_current("v1")})
        self.assertIn("-port = 8080\n+port = 9090\n", preview[1])
        self.follow("configuration.md", "List releases, and see who published them")
        self.follow("configuration.md", "Compare two releases (diff)", failing="diff")
        self.follow("configuration.md", "Roll back")
        self.must("admin", "kvctl import conf --prefix /web --release-id new; [ $? = 4 ]")
        self.assert_current("v1")
        self.follow("configuration.md", "Publish a rolled-back release again", failing="import")
        self.must("admin", "kvctl import conf --prefix /web")
        self.assert_current("v2")

    def edit(self):
        self.follow("configuration.md", "Change one configuration file")
        self.follow("configuration.md", "Download a release, and edit several files")
        self.must("admin", "grep 9091 copy/server.ini && test -f .copy.release")
        self.follow("configuration.md", "Stage a release for review and approval", failing="diff",
                    before={"switch": lambda: self.assert_current("v4")})
        self.assert_current("v5")

    def run_a_pipeline(self):
        self.follow("configuration.md", "Validate files before a release", failing="import")
        self.assertEqual(self.must("admin", "kvctl get /api/ --prefix"), "")
        self.must("admin", "cp -r conf repo && cd repo && git init -q && git add . && "
                  "git -c user.name=alice -c user.email=alice@example.com commit -qm first")
        self.follow("configuration.md", "Publish configuration from git or CI")
        self.follow("configuration.md", "Promote a release from staging to production")
        self.must("admin", "kvctl release diff /prod current ./conf")

    def render(self):
        self.must("admin", "mkdir proxy")
        self.machines["admin"].path("/root/proxy/up.conf.kvt").write_text(
            manual.block("configuration.md", "Templates", "text"), "utf-8")
        self.follow("configuration.md", "Templates")
        self.assertEqual(self.must("admin", "cat seen/up.conf"),
                         "server 10.0.0.7:80; # a\nserver 10.0.0.8:80; # b\ntimeout 30;\n")

    def decrypt(self):
        def collect_key():
            key = self.must("app", "age-keygen -y host.key").strip()
            self.must("admin", "echo %s >hosts.txt && echo open sesame >db.password" % key)

        def mode():
            return self.must("app", "stat -Lc %a /run/db-conf/db.password")

        self.examples["/srv/server"] = "sleep 600"
        self.follow("configuration.md", "Secrets", before={
            "age -R": collect_key, "cat ": lambda: eventually("it decrypts", mode, SECONDS, 0.1)})
        self.assertEqual(mode(), "600\n")

    def separate_roles(self):
        self.follow("configuration.md", "Permissions for releases")
        self.assertIn("release switch", self.must(
            "app", "mkdir new && echo 1 >new/file && "
            "kvctl import new --prefix /web --release-id v7 || true"))
        self.must("app", "! kvctl release switch /web v7")
        self.assert_current("v6")
        self.must("admin", "kvctl user revoke-role app editor")
        self.must("admin", "kvctl user grant-role app releaser")
        self.must("app", "kvctl release switch /web v7")
        self.assert_current("v7")


if __name__ == "__main__":
    manual.main()
