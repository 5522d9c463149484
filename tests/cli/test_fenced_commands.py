#!/usr/bin/env tests/tools/python
"""With --fence, a command writes nothing after the loss of its lock, whenever that happens."""

import itertools

from tests.harness import cli_script, report
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.client import etcdrpc

STAGE = 2
NEEDS = ["servers"]

FENCED = 7
RELEASES = "for v in v1 v2; do kvctl import $v --prefix $P --release-id $v; done"
KEYS = "kvctl load many.env --prefix $P/a"
# Each row has a setup and a command, which work on the prefix $P.
ROWS = (
    ("", "load many.env --prefix $P"),
    (KEYS, "load many.env --prefix $P --prune"),
    ("", "import v1 --prefix $P"),
    (RELEASES, "import many --prefix $P --release-id v3 --keep 1"),
    (RELEASES, "release switch $P v1"),
    (RELEASES, "release rollback $P v2"),
    (RELEASES, "release promote $P $P/copy"),
    (RELEASES, "release edit $P file"),
    (KEYS, "cp $P/a/ $P/b/"),
    (KEYS, "mv $P/a/ $P/b/"),
)


class Fences(cli_script.Case):
    def setUp(self):
        super().setUp()
        self.env.update(VISUAL="sed -i s/v/w/", TMPDIR=self.cluster.folder, P="/app/p")
        self.write("many.env", "".join(f"K{i}=1\n" for i in range(130)))
        for name in ("v1/file", "v2/file", *(f"many/{i}" for i in range(130))):
            self.write(name, name)
        self.client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=10, TTL=3600))

    def acquire(self):
        self.env["FENCE"] = f"/app/lock:{self.store({'/app/lock/a': ''}, lease=10)}"

    def lose(self):
        self.client.delete(b"/app/lock/a")
        return self.revision()

    def test_a_fence_may_end_with_a_line_break(self):
        fence = self.run_script("kvctl lock /app/lock --detach --ttl 1h").stdout
        self.env["FENCE"] = fence.removesuffix("\n") + "\r\n"
        for code in (0, FENCED):
            for command in ("put /app/a 1 --fence", "import v1 --prefix $P --fence", "unlock"):
                done = self.run_script(f'kvctl {command} "$FENCE"')
                self.assertEqual(done.returncode, code, done.stderr)

    def run_with_loss_at(self, request, command):
        """Returns whether the command sent so many requests for its prefix."""
        count, lost = itertools.count(), []

        def on_request(data):
            if self.env["P"].encode() in data and next(count) == request:
                lost.append(self.lose())

        self.acquire()
        self.relay.on_request = on_request
        done = self.run_script(f"kvctl --context relay {command} --fence $FENCE")
        if not lost:
            self.assertEqual(done.returncode, 0, done.stderr)
            self.lose()
            return False
        self.assertEqual(self.revision(), lost[0], "a write followed the loss")
        self.codes.append(done.returncode)
        if done.returncode == FENCED:
            self.assertIn("not held with this token", done.stderr)
            self.acquire()
            self.exits(0, f"kvctl {command} --fence $FENCE")
            self.lose()
        return True

    @manual("the relay reads the requests")
    def test_a_loss_at_any_moment_stops_the_writes_and_a_repeat_completes_them(self):
        for number, (setup, command) in enumerate(ROWS):
            with self.subTest(command):
                self.codes, sizes = [], set()
                for request in itertools.count():
                    self.env["P"] = f"/app/{number}/{request}"
                    self.exits(0, setup)
                    lost = self.run_with_loss_at(request, command)
                    sizes.add(len(self.pairs(self.env["P"] + "/")))
                    if not lost:
                        break
                self.assertEqual(set(self.codes) - {0}, {FENCED})
                self.assertEqual(len(sizes), 1)

    @needs_managed
    def test_a_stale_or_malformed_fence_fails_even_without_changes(self):
        self.act_as("alice", "readwrite /app/ --prefix")
        for number, (setup, command) in enumerate(ROWS):
            with self.subTest(command):
                self.env["P"] = f"/app/{number}"
                self.acquire()
                self.exits(0, f"{setup}\nkvctl {command} --fence $FENCE")
                revision = self.lose()
                self.exits(FENCED, f"kvctl {command} --fence $FENCE")
                self.exits(128, f"kvctl {command} --fence ''")
                self.assertEqual(self.revision(), revision)

    @manual("the relay reads the requests")
    def test_the_plain_put_of_a_value_of_the_maximum_size_is_fenced(self):
        name = "K" * 2000  # a comparison repeats the name, which then does not fit
        self.write("big.env", name + "=" + "x" * (1536 * 1024 - 3000))
        self.acquire()
        self.relay.on_request = lambda data: b"xxxxxxxx" in data and self.lose()
        self.exits(FENCED, "kvctl --context relay load big.env --prefix $P --fence $FENCE")
        self.assertEqual(self.pairs("/app/"), {})

    def test_the_environment_does_not_fence(self):
        self.exits(0, "KVD_FENCE=/app/lock:1 KVCTL_FENCE=/app/lock:1 " + KEYS)


if __name__ == "__main__":
    report.main()
