#!/usr/bin/env tests/tools/python
"""The commands of docs/authentication.md run as printed, and have the described effects."""

from tests.harness import manual

STAGE = 2
NEEDS = ["servers"]


class Authentication(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.must("app", "kvctl put /app/mode fast")
        self.permissions()
        self.passwords()
        self.follow("authentication.md", "Secrets and encryption at rest")
        self.assertIn(self.must("admin", "cat password.txt"),
                      self.must("app", "kvctl get /secrets/app/database"))
        self.follow("authentication.md", "Create credentials for a CI pipeline or script")
        self.assertIn(" ci@", self.must("admin", "kvctl blame /app/build"))
        self.follow("authentication.md", "Delete (remove) a user")
        self.must("app", "! kvctl --context /etc/kvd-ci get /app/build")
        self.must("admin", "kvctl get /app/build --must-exist")
        self.must("m1", "rm -r .config/kvctl")
        self.follow("authentication.md", "Locked out: recover lost administrator access")
        self.must("m1", "echo secret | kvctl user passwd root --interactive=false")
        self.follow("authentication.md", "Check whether authentication is enabled")
        self.assert_followed("authentication.md")

    def permissions(self):
        self.follow("authentication.md", "Roles and permissions")
        self.follow("authentication.md", "Create a read-only user")
        self.must("m4", "kvctl login %s && kvctl get /app/mode" % self.tokens.pop())
        self.assertIn("bob lacks write", self.must("m4", "! kvctl put /app/mode x"))
        self.must("admin", "echo secret | kvctl user passwd bob --interactive=false")
        self.must("m4", "kvctl get /app/mode")  # the certificate still works
        self.follow("authentication.md", "List users and roles")
        self.follow("authentication.md", "Check what a user is allowed to do", failing="bob")
        self.follow("authentication.md", "Permission denied", failing="/shared/x 1")
        self.follow("authentication.md", "List what you may read")
        self.follow("authentication.md", "Remove (revoke) a permission or role")
        self.assertIn("app lacks read", self.must("app", "! kvctl get /shared/region"))
        self.assertIn("bob lacks read", self.must("m4", "! kvctl get /app/mode"))

    def passwords(self):
        self.follow("authentication.md", "Create a user with a password, and log in")
        self.assertIn(" carol@", self.must("admin", "kvctl blame /app/mode"))
        self.follow("authentication.md", "Change a password or revoke access")
        read = "kvctl get /app/mode --user carol --password-file "
        self.must("admin", read + "new-password.txt")
        self.assertIn("authentication failed", self.must("admin", "! " + read + "password.txt"))


if __name__ == "__main__":
    manual.main()
