#!/usr/bin/env tests/tools/python
"""Commands that write keys, used on prefixes with releases and under quotas.

Environment: KVCTL and SERVER as in harness/cli.py. STEPS and SEED control the random test;
LONG=1 makes it 30 times longer.
"""

import json
import os
import random
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

from tests.harness import cli as kvctl
from tests.harness.cli import ARGUMENTS, BASE, CONDITION, ERROR, INPUT, OK, run
from tests.harness.client import etcdrpc
from tests.harness.cluster import eventually

STAGE = 3
NEEDS = ["servers"]

APP = BASE + "/app"
OTHER = BASE + "/other"
QUOTA = BASE + "/"
STEPS = int(os.environ.get("STEPS", "3000" if os.environ.get("LONG") == "1" else "100"))
EDITOR = {"VISUAL": "sed -i 1s/^/x/"}

Files = dict[str, bytes]


class Case(kvctl.Case):
    def tearDown(self) -> None:
        run(["quota", "delete", QUOTA])
        super().tearDown()

    def stage(self, files: Files) -> str:
        shutil.rmtree(self.path("conf"), ignore_errors=True)
        for name, content in files.items():
            self.write("conf/" + name, content)
        return str(self.path("conf"))

    def release(self, name: str, *args: str, files: Files | None = None, prefix: str = APP,
                code: int = OK) -> int:
        """Returns the revision afterwards."""
        self.expect(code, "import", self.stage(files or {"app.ini": name.encode()}),
                    "--prefix", prefix, "--release-id", name, *args)
        return self.revision()

    def revision(self) -> int:
        return kvctl.revision()

    def rejects(self, code: int, text: str, *args: str) -> None:
        """The real run and the dry run fail alike, and write nothing."""
        before = self.revision()
        self.fails(code, text, *args, "--dry-run")
        self.fails(code, text, *args)
        self.assertEqual(self.revision(), before)

    def received(self, prefix: str = APP) -> Files:
        """What a new host finds in its directory."""
        into = self.path("host/run")
        shutil.rmtree(self.path("host"), ignore_errors=True)
        os.mkdir(self.path("host"))
        self.out("reload", "--prefix", prefix, "--into", into, "--render", "--", "true")
        found = {}
        for name in os.listdir(into):
            with open(os.path.join(into, name), "rb") as file:
                found[name] = file.read()
        return found

    def dump(self, prefix: str) -> str:
        self.write("dump.json", self.out("dump", prefix + "/"))
        return str(self.path("dump.json"))

    def fill(self, percent: int = 100) -> None:
        """Sets both limits of the quota relative to the usage."""
        used = json.loads(self.out("quota", "set", QUOTA, "--keys", "unlimited",
                                   "-w", "json"))["quotas"][0]
        self.out("quota", "set", QUOTA, "--keys", str(max(1, used["keys"] * percent // 100)),
                 "--bytes", str(max(1, used["bytes"] * percent // 100)))

    def need_quotas(self) -> None:
        if run(["quota", "list"]).returncode != OK:
            self.skipTest("the server has no quotas")

    def stored(self) -> list[str]:
        return sorted(line.split()[0] for line in
                      self.out("release", "list", APP).decode().splitlines())


class Layout(Case):
    def test_edit_rejects_every_key_of_the_layout(self) -> None:
        self.release("v1")
        before = self.release("v2")
        keys = self.out("get", "--prefix", APP + "/", "--keys-only").decode().split()
        self.assertEqual(len(keys), 7)
        for key in keys + [APP + "/releases/v2/new", APP + "/current@eu"]:
            self.fails(CONDITION, "use kvctl ", "edit", key, "--create", env=EDITOR)
        self.assertEqual(self.revision(), before)

    def test_keys_that_templates_read_and_lookalikes_stay_editable(self) -> None:
        template = "{{ %s/db | x }}{{each %s/web/}}{{value}}{{end}}" % (APP, APP)
        self.release("v1", files={"a.kvt": template.encode()})
        self.out("put", OTHER + "/current", "1.0")
        for key in (APP + "/db", APP + "/web/1", OTHER + "/releases/1.0/notes",
                    OTHER + "/current"):
            self.out("put", key, "1")
            self.assertEqual(self.expect(OK, "edit", key, env=EDITOR).stderr, b"")
            self.assertEqual(self.out("get", key, "-w", "raw"), b"x1")

    def test_load_does_not_copy_releases_to_another_prefix(self) -> None:
        self.release("p1", prefix=OTHER)
        load = ["load", self.dump(OTHER), "--strip-prefix", OTHER + "/", "--prefix", APP]
        self.rejects(CONDITION, "release promote", *load)
        self.release("s1")
        for option in ("--overwrite", "--skip-existing"):
            self.rejects(CONDITION, "release promote", *load, option)
        self.rejects(CONDITION, "release promote", "recover", OTHER + "/", "--to-prefix",
                     APP + "/", "--rev", str(self.revision()))

    def test_load_and_edit_beside_releases_succeed_with_a_warning(self) -> None:
        self.release("v1")
        self.write(".env", b"A=1\n")
        for prefix, warning in ((APP, "do not receive"), (APP + "/env", "do not receive"),
                                (APP + "/releases/v9", "new release that has no manifest")):
            load = ["load", self.path(".env"), "--prefix", prefix]
            for args in (load + ["--dry-run"], load):
                self.assertRegex(self.expect(OK, *args).stderr.decode(), "^warning: .*" + warning)
            self.assertEqual(self.out("get", prefix + "/A", "-w", "raw"), b"1")
        self.assertRegex(self.expect(OK, "edit", APP + "/A", env=EDITOR).stderr,
                         b"^warning: .*do not receive")
        self.assertEqual(self.expect(OK, "edit", APP + "/A", "--ignore-releases",
                                     env=EDITOR).stderr, b"")
        self.assertEqual(self.out("get", APP + "/A", "-w", "raw"), b"xx1")
        self.rejects(CONDITION, "belongs to a release", "load", self.path(".env"),
                     "--prefix", APP + "/releases/v1")
        self.assertEqual(self.received(), {"app.ini": b"v1"})

    def test_import_does_not_write_into_a_release(self) -> None:
        self.release("v1")
        for option in ("--prune", "--release"):
            self.rejects(CONDITION, "belongs to a release", "import", self.stage({"b": b"1"}),
                         "--prefix", APP + "/releases/v1", option)
        self.rejects(CONDITION, "could not start", "import", self.stage({"app/current": b"1"}),
                     "--prefix", BASE)

    def test_a_whole_prefix_is_restored_with_its_pointer_last(self) -> None:
        files = {"f%d" % i: b"%d" % i for i in range(200)}
        self.release("v1", files=files)
        self.out("put", APP + "/note", "plain")
        dump = self.dump(APP)
        for command in ("load", "recover", "undo"):
            self.out("del", "--prefix", APP + "/")
            deleted = self.revision()
            self.out(command, *{"load": [dump], "undo": [str(deleted)],
                                "recover": [APP + "/", "--rev", str(deleted - 1)]}[command])
            changed = {kv["key"]: kv["mod_revision"] for kv in
                       json.loads(self.out("get", "--prefix", APP + "/", "-w", "json"))["kvs"]}
            self.assertEqual(len(changed), 204)
            self.assertEqual(changed[APP + "/current"], max(changed.values()), command)
        self.assertEqual(self.received(), files)

    def test_undo_repairs_but_does_not_damage(self) -> None:
        first = self.release("v1", files={"a": b"1", "b": b"1"})
        self.rejects(CONDITION, "could not start", "undo", str(first))
        stored = self.release("v2", "--to", "none")
        self.out("release", "switch", APP, "v2")
        self.rejects(CONDITION, "could not start", "undo", str(stored))
        self.rejects(CONDITION, "belongs to a release", "undo", str(first), APP + "/releases/v1/a")
        self.out("undo", str(stored + 1))
        for name in "ab":
            self.out("put", APP + "/releases/v1/" + name, "2")
        last = self.revision()
        self.out("undo", str(last - 1))
        self.out("undo", str(last))
        self.assertEqual(self.received(), {"a": b"1", "b": b"1"})

    def test_release_delete(self) -> None:
        for name in ("v1", "v10", "v2", "v3"):
            self.release(name)
        self.fails(CONDITION, "v3 is live", "release", "delete", APP, "v1", "v3", "--force")
        self.fails(CONDITION, "rollback target", "release", "delete", APP, "v2")
        self.assertEqual(self.out("release", "delete", APP, "v1"), b"deleted v1\n")
        self.fails(CONDITION, "no release v1", "release", "delete", APP, "v1")
        self.out("put", APP + ".hosts/web", '{"release":"v10"}')
        self.fails(CONDITION, "reported by a host", "release", "delete", APP, "v10")
        done = self.out("release", "delete", APP, "v10", "v2", "--force", "-w", "json")
        self.assertEqual(json.loads(done)["deleted"], ["v10", "v2"])
        self.assertEqual(self.out("get", "--prefix", APP + "/releases/", "--count-only"), b"2\n")

    def test_a_release_that_is_deleted_during_its_import_does_not_go_live(self) -> None:
        self.release("v1")
        files = {"a": b"stored last", **{"z%d" % i: b"x" * 1566000 for i in range(12)}}
        with ThreadPoolExecutor() as pool:
            importing = pool.submit(run, ["import", self.stage(files), "--prefix", APP,
                                          "--release-id", "v2"])
            while not importing.done() and run(["release", "delete", APP, "v2"]).returncode != OK:
                pass
        live = files if importing.result().returncode == OK else {"app.ini": b"v1"}
        self.assertTrue(self.received() == live)


class Quotas(Case):
    def setUp(self) -> None:
        super().setUp()
        self.need_quotas()

    def test_every_rollback_works_at_and_over_the_limit(self) -> None:
        for percent in (100, 50):
            self.out("del", "--prefix", BASE)
            run(["quota", "delete", QUOTA])
            names = ["v1", "second", "v3", "v4"]
            for name in names:
                self.release(name)
            self.release("canary", "--to", "eu")
            for name in reversed(names):
                self.fill(percent)
                self.out("release", "rollback", APP, "--message", "m" * 500)
                self.assertEqual(self.received(), {"app.ini": name.encode()})
            self.fails(CONDITION, "no release that ran", "release", "rollback", APP)
            self.fails(CONDITION, "rolled back as second", "import",
                       self.stage({"app.ini": b"second"}), "--prefix", APP)
            self.assertIn(b"second -> v1", self.out("release", "log", APP))

    def test_an_import_that_frees_more_than_it_adds(self) -> None:
        for count in (3, 150):  # one transaction, and several
            self.out("del", "--prefix", BASE)
            run(["quota", "delete", QUOTA])
            self.release("v1", files={"f%d" % i: b"x" * 500 for i in range(count + 5)})
            self.release("v2")
            self.release("v3")
            self.fill()
            files = {"f%d" % i: b"y" for i in range(count)}
            self.rejects(ERROR, "prefix quota exceeded", "import", self.stage(files),
                         "--prefix", APP)
            self.release("v4", "--keep", "2", "--dry-run", files=files)
            self.release("v4", "--keep", "2", files=files)
            self.assertEqual((self.stored(), self.received()), (["v3", "v4"], files))

    def test_keep_makes_room_in_the_release_log(self) -> None:
        for count in (1, 130):  # one transaction, and several
            self.out("del", "--prefix", BASE)
            run(["quota", "delete", QUOTA])
            for number in range(1, 9):
                self.release("v%d" % number, "--keep", "3",
                             files={"f%d" % i: b"%d" % number for i in range(count)})
                if number == 4:
                    self.fill()
            for step in (b"from v8 back to v7", b"from v7 back to v6"):
                self.assertIn(step, self.out("release", "rollback", APP))

    def test_rollback_uses_the_reserve_under_nospace(self) -> None:
        server = self.enterContext(kvctl.using(
            self.start_server({"--quota-backend-bytes": str(2 << 20)})))
        out = self.out
        out("quota", "set", OTHER + "/", "--keys", "100")
        for prefix in (APP, OTHER):
            for name, to in (("v1", []), ("v2", []), ("v3", ["--to", "eu"])):
                out("import", self.stage({"a": name.encode()}), "--prefix", prefix,
                    "--release-id", name, *to)
        lease = json.loads(out("lease", "grant", "1h", "-w", "json"))["ID"]
        for i in range(400):  # leased, so that the reserve admits what exceeds the quota
            server.member.client.call("KV/Put", etcdrpc.PutRequest(
                key=b"/fill/%d" % i, value=b"x" * 7000, lease=lease))
        eventually("the alarm is raised", lambda: b"NOSPACE" in out("alarm", "list"), pause=0.2)
        for prefix in (APP, OTHER):
            out("release", "rollback", prefix)
            out("release", "rollback", prefix, "--message", "the store is full")
            self.assertEqual(out("get", prefix + "/current", "--print-value-only"),
                             prefix.encode() + b"/releases/v1/\n")
        self.assertIn(b"the store is full", out("release", "log", APP))
        for args in (("put", APP + "/current", "x"),
                     ("import", self.stage({"a": b"v4"}), "--prefix", APP)):
            self.fails(ERROR, "database space exceeded", *args)

    def test_a_release_replaces_plain_keys_in_a_full_prefix(self) -> None:
        self.out("import", self.stage({"f%d" % i: b"x" * 200 for i in range(9)}), "--prefix", APP)
        self.fill()
        self.release("v1", "--prune")
        self.assertEqual(self.out("get", "--prefix", APP + "/", "--count-only"), b"4\n")

    def test_load_frees_before_it_adds_and_checks_the_total(self) -> None:
        def load(first: int, second: int) -> list[str]:
            self.write(".env", b"".join(b"K%03d=%s\n" % (i, b"x" * (first if i < 150 else second))
                                        for i in range(300)))
            return ["load", self.path(".env"), "--prefix", APP, "--overwrite"]

        self.out(*load(1, 50))
        self.fill()
        self.assertIn(b"wrote 300 of 300 keys", self.out(*load(40, 2)))
        self.rejects(ERROR, "prefix quota exceeded", *load(41, 20))
        self.fill(60)
        self.rejects(ERROR, "needs several transactions", *load(30, 3))
        self.out(*load(1, 3))

    def test_a_large_import_frees_until_it_is_below_a_lowered_limit(self) -> None:
        for name in ("v1", "v2"):
            self.release(name, files={"f%d" % i: name.encode() * 99 for i in range(150)})
        self.release("v3")
        self.release("v4")
        files = {"f%d" % i: b"y" for i in range(130)}
        self.fill(25)
        self.rejects(ERROR, "prefix quota exceeded", "import", self.stage(files),
                     "--prefix", APP, "--keep", "2")
        self.fill(60)
        self.release("v5", "--keep", "2", files=files)
        self.assertEqual((self.stored(), self.received()), (["v4", "v5"], files))


class Checks(Case):
    def test_a_large_value_is_rejected_before_any_write(self) -> None:
        self.write(".env", b"A=1\nZ=" + b"x" * 1600000)
        self.rejects(INPUT, "request size limit", "load", self.path(".env"), "--prefix", APP)
        self.rejects(INPUT, "request size limit", "import",
                     self.stage({"a": b"1", "z": b"x" * 1600000}), "--prefix", APP)

    def test_strict(self) -> None:
        self.out("put", BASE + "/quote", '"')
        for name, content in [
                ("a.yml", "a:\n  b: 1\n  c: [{b: 1}]\n  b: 2\n"), ("a.yml", "a: *b\n"),
                ("a.yml", "a: &b 1\n---\nc: *b\n"), ("a.json", '{"a":{"b":1,"b":2}}'),
                ("a.kvt", "{{/a|quote}}"),
                ("a.kvt", "{{%s/missing}}" % BASE),
                ("a.json.kvt", '["{{%s/quote}}"]' % BASE)]:
            self.rejects(INPUT, "1 warning with --strict", "import",
                         self.stage({name: content.encode()}), "--prefix", APP, "--strict")
        self.release("v1", "--strict", files={
            "a.yml": b"a: &a {k: k}\nb: {<<: *a, <<: *a, k: [k, k]}\n? [k]\n: a\n---\na: 1\n",
            "b.kvt": b"{{host}} {{/missing|1}}"})

    def test_an_empty_list_gets_a_note_and_passes_strict(self) -> None:
        source = self.stage({"a.kvt": b"{{each %s/web/}}{{value}}{{end}}" % OTHER.encode()})
        command = ["import", source, "--prefix", APP, "--strict"]
        self.assertIn(b"note: no key begins with", self.expect(OK, *command).stderr)
        self.out("put", OTHER + "/web/1", "a")
        self.assertNotIn(b"no key begins with", self.expect(OK, *command).stderr)

    def test_the_log_explains_a_pointer_that_a_recovery_wrote(self) -> None:
        before = self.release("v1")
        self.release("v2")
        self.assertNotIn(b"recover", self.out("release", "log", APP))
        self.out("recover", APP + "/", "--exact", "--rev", str(before))
        self.assertRegex(self.out("release", "log", APP), b"v1 -> v1 .*kvctl recover")

    def test_every_activation_applies_the_checks_of_hosts(self) -> None:
        def reads(first: int, last: int) -> bytes:
            return b"".join(b"{{/flag/%d|off}}" % i for i in range(first, last))

        def activates(text: str, *args: str) -> None:
            before = self.revision()
            env = {"VISUAL": "sed -i s/1/2/", "TMPDIR": self.folder}
            self.fails(INPUT, text, *args, "--strict", env=env)
            self.assertEqual(self.revision(), before)
            self.assertRegex(self.expect(OK, *args, env=env).stderr.decode(), "warning: .*" + text)

        for text, files in (("limit is 256", {"a.kvt": reads(0, 200), "b.kvt": reads(200, 257)}),
                            ("the same file", {"a": b"", "a.kvt": b""}),
                            ("a file and the", {"a/b": b"", "a.kvt": b""}),
                            ("/missing", {"a.kvt.kvt": b'{{"{{"}}/missing}}'}),
                            ("/missing", {"a.kvt": b"{{/missing}}"})):
            self.out("del", "--prefix", BASE)
            conf = self.stage({**files, "edited": b"1"})
            activates(text, "import", conf, "--prefix", APP, "--release-id", "bad", "--to", "none")
            activates(text, "release", "switch", APP, "bad")
            self.assertNotEqual(run(["reload", "--prefix", APP, "--into", self.path("host"),
                                     "--render", "--", "true"]).returncode, OK)
            activates(text, "release", "promote", APP, OTHER)
            activates(text, "release", "edit", OTHER, "edited", "--yes")
            self.release("good", "--strict", files={"a.kvt": reads(0, 256)})
            activates(text, "release", "rollback", APP)
            self.out("release", "switch", APP, "good", "--strict")
            self.assertIn(text, self.expect(OK, "undo", str(self.revision())).stderr.decode())

    def test_a_malformed_template_does_not_go_live(self) -> None:
        self.rejects(INPUT, "remove .kvt from its name", "import", self.stage({"a.kvt": b"{{/a}"}),
                     "--prefix", APP, "--release")
        self.out("put", APP + "/releases/old/a.kvt", "{{/a}")
        self.out("put", APP + "/releases/old.json", '{"files":1}')
        self.out("put", APP + "/current", APP + "/releases/old/")
        self.rejects(INPUT, "a.kvt:1", "release", "promote", APP, OTHER)
        replaced = self.release("v1")
        self.rejects(CONDITION, "valid templates", "undo", str(replaced))
        self.fails(INPUT, "a.kvt:1", "release", "switch", APP, "old")
        self.fails(INPUT, "a.kvt:1", "release", "rollback", APP)
        self.assertEqual(self.received(), {"app.ini": b"v1"})

    def test_release_edit_leaves_no_malformed_template(self) -> None:
        self.release("v1", files={"a": b"1\n"})
        self.out("put", APP + "/releases/old/a", "1")
        self.out("put", APP + "/releases/old/b.kvt", "{{/a|1}")
        self.out("put", APP + "/releases/old.json", '{"files":2}')
        self.out("put", APP + "/current", APP + "/releases/old/")
        for name, code in (("a", INPUT), ("b.kvt", OK)):
            self.expect(code, "release", "edit", APP, name, "--yes",
                        env={"VISUAL": "sed -i s/1/1}/", "TMPDIR": self.folder})

    def test_a_filter_is_not_published(self) -> None:
        self.out("put", BASE + "/a", "1")
        conf = self.stage({"a.kvt": b"{{ %s/a | toJSON }}" % BASE.encode()})
        for options in ([], ["--release"], ["--release", "--strict"]):
            self.rejects(INPUT, "has a filter", "import", conf, "--prefix", APP, *options)

    def test_release_edit_rejects_a_new_kind_of_fault(self) -> None:
        self.release("v1", files={"a.yml": b"a: 1\na: 2\n", "b.kvt": b"{{/missing|1}}",
                                  "c.kvt": b"{{/a|quote}}{{/missing|1}}"})
        for name, script, code in [("a.yml", "s/2/[/", INPUT), ("b.kvt", "s/.1//", INPUT),
                                   ("b.kvt", "s/1/toJSON/", INPUT), ("c.kvt", "s/.1//", INPUT),
                                   ("a.yml", "s/2/3/", OK)]:
            self.expect(code, "release", "edit", APP, name, "--yes",
                        env={"VISUAL": "sed -i " + script, "TMPDIR": self.folder})


class Diff(Case):
    def diff(self, *args: str, code: int = CONDITION) -> str:
        result = run(["diff", *args])
        self.assertEqual((result.returncode, result.stderr), (code, b""))
        return str(result.stdout.decode().replace(BASE, "").replace(self.folder, ""))

    def test_prefixes_clusters_and_files(self) -> None:
        for key, value in (("/app/a", "1\n"), ("/app/same", "s"), ("/app2/x", "x"),
                           ("/other/a", "2\n"), ("/other/same", "s")):
            self.out("put", BASE + key, value)
        hunk = "@@ -1 +1 @@\n-1\n+2\n"
        self.assertEqual(self.diff(APP, OTHER + "/"), "--- /app/a\n+++ /other/a\n" + hunk)
        self.assertEqual(self.diff(APP, OTHER, "--from-context", "kvd"),
                         "--- source:/app/a\n+++ /other/a\n" + hunk)
        self.assertEqual(self.diff(APP, "--from-context", "kvd", code=OK), "")
        self.assertEqual(self.diff(APP, "--file", self.dump(APP), code=OK), "")
        self.assertEqual(self.diff(APP, "--file", self.dump(OTHER), "--strip-prefix", OTHER + "/"),
                         "--- /app/a\n+++ /dump.json/a\n" + hunk)
        self.write(".env", b"same=s\nnew=1\n")
        found = json.loads(self.diff(APP, "--file", self.path(".env"), "-w", "json"))
        self.assertEqual([(one["path"], one["change"]) for one in found["differences"]],
                         [("a", "deleted"), ("new", "added")])
        self.fails(INPUT, "neither side", "diff", BASE + "/no", BASE + "/none")
        self.fails(ARGUMENTS, "second PREFIX", "diff", APP)


class Random(Case):
    """After every command, a new host receives the release that release status reports."""

    def command(self, rng: random.Random, step: int, start: int) -> list[str]:
        prefix, other = rng.sample([APP, OTHER], 2)
        keys = self.out("get", "--prefix", prefix + "/", "--keys-only").decode().split()
        key = rng.choice(keys)
        part = rng.choice([key, key.rpartition("/")[0] + "/", prefix + "/"])
        name = rng.choice([k.split("/")[-2] for k in keys if k.endswith("/id")] or ["none"])
        now = self.revision()
        revision = str(max(start, now - int(rng.expovariate(0.15))))
        overwrite = rng.choice([[], ["--overwrite"], ["--overwrite"]])
        to = rng.choice([[], [], [], ["--to", "none"], ["--to", "eu"]])
        kind = rng.choice(["import", "import", "import", "load", "load", "edit", "undo", "undo",
                           "recover", "recover", "promote", "rollback", "switch", "delete"])
        if kind == "import":
            new = "r%d" % rng.randint(step // 4, step)  # IDs are reused, also across prefixes
            files = {"f%d" % i: b"%d" % step for i in range(rng.choice([0, 1, 3, 3, 130]))}
            files["t.kvt"] = rng.choice([b"{{host}}"] * 4 + [b"{{host}", b"{{end}}"])
            return ["import", self.stage({"id": new.encode(), **files}), "--release-id", new,
                    "--prefix", rng.choice([prefix] * 9 + [part]), *to,
                    *rng.choice([[], ["--keep", "2"]])]
        if kind == "load":
            self.write("dump.json", self.out("dump", part, "--rev", revision))
            return ["load", self.path("dump.json"), *(overwrite or ["--skip-existing"]),
                    *rng.choice([[], ["--strip-prefix", prefix + "/", "--prefix", other]])]
        return {
            "edit": ["edit", key],
            "undo": ["undo", revision, "--prefix", rng.choice([part, prefix + "/"])],
            "recover": ["recover", part, "--rev", revision, *overwrite, *rng.choice(
                [[], [], ["--to-prefix", other + part[len(prefix):]]])],
            "promote": ["release", "promote", other, prefix, *to],
            "rollback": ["release", "rollback", prefix],
            "switch": ["release", "switch", prefix, name],
            "delete": ["release", "delete", prefix, name, *rng.choice([[], ["--force"]])],
        }[kind]

    def check_hosts(self, prefix: str) -> None:
        status = json.loads(self.out("release", "status", prefix, "-w", "json"))
        current, = [one["id"] for one in status["releases"] if one["current"]]
        self.assertEqual(self.received(prefix)["id"], current.encode())

    def attempt(self, args: list[str]) -> subprocess.CompletedProcess[bytes]:
        return run(args, env={**EDITOR, "TMPDIR": self.folder})

    def test_mixed_commands(self) -> None:
        self.need_quotas()
        seed = int(os.environ.get("SEED", "1"))
        rng = random.Random(seed)
        for prefix in (APP, OTHER):
            start = self.release("first", files={"id": b"first"}, prefix=prefix)
        writes = 0
        for step in range(STEPS):
            if rng.random() < 0.15:
                self.fill(rng.choice([100, 100, 120, 10000, 10000]))
            args = self.command(rng, step, start)
            before = self.revision()
            has_dry_run = args[0] in ("import", "load", "undo", "recover") or "promote" in args
            dry = self.attempt(args + ["--dry-run"]) if has_dry_run else None
            result = self.attempt(args)
            where = (seed, step, args, result.stderr)
            self.assertIn(result.returncode, (OK, ERROR, INPUT, CONDITION), where)
            self.assertEqual(result.returncode, (dry or result).returncode, where)
            if args[1] in ("rollback", "delete"):
                self.assertNotEqual(result.returncode, ERROR, where)
            if self.revision() != before:
                self.assertEqual(result.returncode, OK, where)
                writes += 1
                with self.subTest(where=where):
                    self.check_hosts(APP)
                    self.check_hosts(OTHER)
        self.assertGreater(writes, STEPS // 10)


if __name__ == "__main__":
    kvctl.main()
