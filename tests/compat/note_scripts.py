"""Runs the smallest scripts that notice an upgrade note, on one version's member and kvctl."""

import os

from tests.compat.managed_versions import VersionedManagedCluster, kvctl_of
from tests.harness.cluster import SERVER
from tests.harness.managed import run

# A script has a directory and a prefix $P of its own. Only descriptor 3 is compared.
PRELUDE = """
mkdir -p "$DIR/conf"; cd "$DIR"; echo 1 >conf/a; exec 3>&1 >&2
code() { "$@" && echo 0 >&3 || echo $? >&3; }
admin() { KVCTL_CONTEXTS_FILE=$ADMIN kvctl "$@"; }
revision() { kvctl get $P/a -w json | jq .header.revision; }
job() { kvctl lock $P/$1 --once-per 8760h -- echo ran >&3; }
releases() {
    for i in 1 2; do echo $i >conf/a; kvctl import conf --prefix $P --release-id v$i; done
}
hold() {
    lease=$(kvctl lease grant 600 | cut -d' ' -f2)
    kvctl put $P/$1/$(printf %x 0x$lease) '' --lease $lease
}
try() { code kvctl lock $P/$1 --try -- true; }
"""


class NoteScripts:
    """For a test case. Each row of `scripts` has a script, its old output and its new output."""

    server = SERVER
    functions = ""
    scripts = ()

    def setUp(self):
        name = "notes-" + "-".join(self.id().split(".")[-2:])
        self.cluster = self.enterContext(VersionedManagedCluster(name, 1, server=self.server))
        self.cluster.start_and_wait().add_writer("app")
        self.member, self.user = self.cluster.members[0], self.cluster.login("app")

    def shell(self, script, name):
        path = os.path.dirname(kvctl_of(self.server)) + os.pathsep + os.environ["PATH"]
        return run(["bash", "-ec", PRELUDE + self.functions + script], dict(
            self.user.environment, PATH=path, P=f"app/{name}", DIR=f"{self.user.dir}/{name}",
            ADMIN=self.member.contexts_file, CONFIG=self.member.config_file))

    def expect(self, result, old, new, message=None):
        self.assertEqual(result, new if self.server == SERVER else old, message)

    def test_scripts(self):
        for number, (script, old, new) in enumerate(self.scripts):
            with self.subTest(script):
                done = self.shell(script, number)
                self.expect(" ".join(done.stdout.split()), old, new, done.stderr)
