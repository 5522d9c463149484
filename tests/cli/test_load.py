#!/usr/bin/env tests/tools/python
"""kvctl load against models: the round trip through dump, Spring's documents, and --prune.

ROUNDS scales the number of random cases, and SEED selects them."""

import datetime
import json
import os
import random
import re
import select
import shlex
import signal
import subprocess
import sys
from typing import Any

import yaml
from tests.harness import cli as kvctl, cli_keys
from tests.harness.cli import ARGUMENTS, BASE, CONDITION, INPUT, OK

STAGE = 2
NEEDS = ["servers"]

ROUNDS = int(os.environ.get("ROUNDS", "40"))
SEED = int(os.environ.get("SEED", "1"))
SAFE = ["a", "x y", "", "007", "1.10", "no", "null", "2024-01-02", 0, -5, 0.5, True]
LOSSY = ["123456", "true", "-0.5", None, [], {}, 1.0, 1e30, 10**20, {"0": "a", "1": "b"}]
YAML_LOSSY = [{80: "a"}, {True: "a"}, {None: "a"}, datetime.date(2024, 1, 2)]


def same(left: Any, right: Any) -> bool:
    """Unlike ==, it distinguishes 1, 1.0 and True."""
    if type(left) is not type(right):
        return False
    if isinstance(left, dict):
        return left.keys() == right.keys() and all(same(left[k], right[k]) for k in left)
    if isinstance(left, list):
        return len(left) == len(right) and all(map(same, left, right))
    return bool(left == right)


def tree(rng: random.Random, leaves: list[Any], depth: int = 0) -> Any:
    if depth == 3 or (depth > 0 and rng.random() < 0.5):
        return rng.choice(leaves)
    if rng.random() < (0.4 if depth else 0.05):
        return [tree(rng, leaves, depth + 1) for _ in range(rng.choice([1, 2, 12]))]
    return {name: tree(rng, leaves, depth + 1) for name in rng.sample(["a", "b.c", "1", "on"], 2)}


class Case(cli_keys.Case):
    def load(self, name: str, content: str, *options: str, code: int = OK) -> str:
        """Returns stderr."""
        self.write(name, content.encode())
        result = self.expect(code, "load", self.path(name), "--prefix", BASE, *options)
        return str(result.stderr.decode().replace(BASE, "").replace(self.path(name), name))

    def texts(self) -> dict[str, str]:
        return {key.decode(): value.decode() for key, value in self.stored().items()}


class RoundTrip(Case):
    def test_load_warns_exactly_if_dump_returns_another_document(self) -> None:
        outcomes = set()
        for seed in range(SEED, SEED + ROUNDS):
            rng = random.Random(seed)
            form = rng.choice(["json", "yaml"])
            lossy = LOSSY + YAML_LOSSY if form == "yaml" else LOSSY
            before = tree(rng, SAFE + [rng.choice(lossy)])
            before = before + ["x"] if isinstance(before, list) else {**before, "z": "x"}
            content = json.dumps(before) if form == "json" else yaml.safe_dump(before)
            warnings = self.load("a", content, "--format", form, "--prune")
            dump = self.out("dump", BASE, "--format", form)
            after = json.loads(dump) if form == "json" else yaml.safe_load(dump)
            self.assertEqual(warnings == "", same(before, after), (seed, warnings, content))
            outcomes.add(warnings == "")
        self.assertEqual(outcomes, {True, False})

    def test_each_loss_has_one_short_warning(self) -> None:
        for value, warning in (('"123456"', "this string as"), ("!!str 1", "this string as"),
                               ("1.10", "as a string"), ("yes", "as a string"), ("~", "null"),
                               ("[]", "is not stored"), ("{'0': a}", "as a list"),
                               ("{<<: {80: a}}", "a name that")):
            content = "a: b\n" + "".join(f"k{i}: {value}\n" for i in range(300))
            self.assertRegex(self.load("a.yml", content, "--dry-run"),
                             rf"^warning: a.yml, line 2: .*{warning}.*\(k0\S* and 299 more\)\n$")
        self.assertIn("a gap in its list", self.load("a.yml", "a: [{b: []}, c]", "--dry-run"))
        self.assertIn("dump omits", self.load("a.yml", "a: {/: ''}", "--dry-run"))

    def test_dump_prints_every_name_and_load_reads_it_back(self) -> None:
        for seed in range(SEED, SEED + ROUNDS // 10):
            rng = random.Random(seed)
            keys = {"".join(rng.choices("//ab0", k=rng.randrange(7))) for _ in range(80)}
            pairs = {key.encode(): b"v%d" % i for i, key in enumerate([*sorted(keys), "c/" * 99])}
            self.out("del", "--prefix", BASE)
            self.store(pairs)
            for form in ("yaml", "json"):
                dump = self.out("dump", BASE, "--format", form).decode()
                self.load("a." + form, dump, "--prune")
                self.assertEqual(self.stored(), pairs, (seed, form))
        routes = {"routes": {"/": "a", "/api": "b", "/api/v1": "c"}}
        self.load("a.json", json.dumps(routes), "--prune")
        self.assertEqual(yaml.safe_load(self.out("dump", BASE, "--format", "yaml")), routes)

    def test_a_list_that_dump_prints_as_a_mapping_keeps_its_order(self) -> None:
        self.load("a.yml", json.dumps(list(range(12))).replace("[", "--- ["))
        dump = json.loads(self.out("dump", BASE, "--format", "json"))
        self.assertEqual(list(dump.values()), list(range(12)))

    def test_the_suggested_conversion_of_toml_works(self) -> None:
        content = '[db]\nHost = "50%"\n'
        found = re.search("python3 -c '(.*)' <FILE", self.load("a.toml", content, code=INPUT))
        assert found is not None
        converted = subprocess.run([sys.executable, "-c", found[1]], input=content, text=True,
                                   capture_output=True, check=True).stdout
        self.out("load", "-", "--prefix", BASE, stdin=converted)
        self.assertEqual(self.texts(), {"db/Host": "50%"})

    def test_the_advice_for_ini_stores_the_file_unchanged(self) -> None:
        content = '[mysqld]\nskip-name-resolve\nlog = /a;b\ncharset = "UTF-8"\n'
        self.assertIn("kvctl import DIR --prefix PREFIX", self.load("conf/a", content, code=INPUT))
        self.out("import", self.path("conf"), "--prefix", BASE)
        self.assertEqual(self.texts(), {"a": content})


def expression(rng: random.Random, active: set[str], depth: int = 0) -> tuple[str, bool]:
    kind = rng.choice("nn!&|" if depth < 2 else "n")
    if kind == "n":
        name = rng.choice(["dev", "prod", "eu", "default"])
        return name, name in active
    parts = [expression(rng, active, depth + 1) for _ in range(1 if kind == "!" else 2)]
    if kind == "!":
        return "!" + parts[0][0], not parts[0][1]
    value = (all if kind == "&" else any)(value for _, value in parts)
    return "(" + f" {kind} ".join(text for text, _ in parts) + ")", value


def render(rng: random.Random, form: str, properties: dict[str, Any]) -> str:
    if form == "properties":
        return "".join("".join(f"{name}[{i}]={item}\n" for i, item in enumerate(value))
                       if isinstance(value, list) else f"{name}={value}\n"
                       for name, value in properties.items())
    document: dict[str, Any] = {}
    for name, value in properties.items():
        *path, last = "".join(rng.choice("./") if c == "." else c for c in name).split("/")
        node = document
        for level in path:
            node = node.setdefault(level, {})
        node[last] = value
    return str(yaml.safe_dump(document))


class Spring(Case):
    def test_documents_merge_as_in_the_model(self) -> None:
        for seed in range(SEED, SEED + ROUNDS):
            rng = random.Random(seed)
            form = rng.choice(["yaml", "properties"])
            active = set(rng.sample(["dev", "prod", "eu"], rng.randrange(3))) or {"default"}
            documents, merged = [], {}
            for n in range(5):
                values = {name: rng.choice([f"v{n}", [f"v{n}"] * rng.randint(1, 3)])
                          for name in rng.sample(["a.b.c", "a.b.pool-size", "a.d", "e"], 2)}
                written = {name.replace("-s", rng.choice(["-s", "S", "_s"])): value
                           for name, value in values.items()}
                conditions = [expression(rng, active) for _ in range(rng.randrange(3) * (n > 0))]
                if conditions:
                    texts = [text for text, _ in conditions]
                    name = rng.choice(["spring.profiles", "spring.config.activate.on-profile"])
                    written[name] = rng.choice([texts, ", ".join(texts)])
                if not conditions or any(value for _, value in conditions):
                    merged.update(values)
                documents.append(render(rng, form, written))
            separator = "---\n" if form == "yaml" else rng.choice(["#---\n", "!---\r\n"])
            self.load("a." + form, separator.join(documents), "--prune",
                      "--profile", ",".join(sorted(active)))
            stored = [re.sub("[-_]", "", re.sub(r"/(\d)", r"[\1]", key)).replace("/", ".").lower()
                      + "=" + value for key, value in self.texts().items()]
            expected = render(rng, "properties", merged).replace("-", "").split()
            self.assertEqual(sorted(stored), sorted(expected), (seed, documents))

    def test_profiles_come_from_the_option_groups_and_includes(self) -> None:
        content = ("spring.profiles: {active: d, include: i, group: {p: [g], g: 'h, p', x: d}}\n"
                   + "".join(f"---\nspring.config.activate.on-profile: {name}\n{name}: set\n"
                             for name in "dghi"))
        self.assertIn("(d, g, h, i); choose with --profile",
                      self.load("a.yml", content, code=INPUT))
        for profile, expected, warning in (("p", "ghi", "^$"), ("default", "i", "^$"),
                                           ("typo,d", "di", "no document names the profile typo")):
            self.assertRegex(self.load("a.yml", content, "--prune", "--profile", profile), warning)
            self.assertEqual("".join(k for k in self.texts() if len(k) == 1), expected)
        self.out("diff", BASE, "--file", self.path("a.yml"), "--profile", "d")

    def test_an_unknown_profile_fails_only_with_strict_and_can_be_reverted(self) -> None:
        content = "a: 1\n---\nspring.config.activate.on-profile: localstack\na: 2\nb: 3\n"
        known = ("--prune", "--profile", "localstack", "--strict")
        self.assertEqual(self.load("a.yml", content, *known), "")
        for profile in ("local", "localstak", "default,prod"):
            unknown = ("--prune", "--profile", profile)
            for options in ((), ("--dry-run",)):
                self.assertRegex(
                    self.load("a.yml", content, *unknown, "--strict", *options, code=INPUT),
                    "no document names the profile.*\n.*--strict; nothing was written")
            self.assertNotIn("to revert", self.load("a.yml", content, *unknown, "--dry-run"))
            self.assertEqual(self.texts(), {"a": "2", "b": "3"})

            errors = self.expect(OK, "load", self.path("a.yml"), "--prefix", BASE, *unknown).stderr
            self.assertEqual(self.texts(), {"a": "1"})
            self.out(*shlex.split(errors.decode().partition("\nto revert: kvctl ")[2]))
            self.assertEqual(self.texts(), {"a": "2", "b": "3"})
        for name, doubtful in (("a.env", "A=#fff\n"), ("a.json", '{"a": "1"}'),
                               ("a.json", '[{"key": "a", "flags": 1, "value": "MQ=="}]')):
            self.assertIn("warning", self.load(name, doubtful, "--prune", "--strict", code=INPUT))
        self.load("a.yml", content, "--prune", "--profile", "default")
        self.assertEqual(self.texts(), {"a": "1"})
        self.assertIn("ignores spring.profiles.default", self.load(
            "a.yml", "spring.profiles.default: prod\n" + content, "--profile", "default"))

    def test_what_cannot_be_evaluated_is_refused(self) -> None:
        for lines, error in (("spring.config.activate.on-cloud-platform=kubernetes", "only spring"),
                             ("spring.profiles=${P}", "placeholder"),
                             ("spring.profiles=@p@", "placeholder"),
                             ("spring.profiles=(a", "closing"), ("spring.profiles=a b", "commas"),
                             ("spring.profiles=" + "!" * 99999 + "a", "too deeply"),
                             ("spring.profiles=a\nspring.profiles.group.a=b", "only in a"),
                             ("spring.profiles=a\nspring.profiles.include=b", "--profile: a, b")):
            content = f"k=1\n#---\n{lines}\n#---\nspring.profiles=b\nk=2\n"
            self.assertIn(error, self.load("a.properties", content, "--profile=a", code=INPUT))
        self.assertEqual(self.stored(), {})
        self.load("a.properties", content, "--profile=a,b")
        self.assertEqual(self.texts()["k"], "2")
        self.load("a.properties", content, "--profile=a|b", code=ARGUMENTS)
        self.load("a.json", '{"a": 1}', "--profile=a", code=ARGUMENTS)

    def test_doubtful_files_load_with_a_warning(self) -> None:
        self.assertIn("ignored without --profile", self.load("a.yml", "spring: {profiles: a}"))
        self.assertEqual(self.texts(), {"spring/profiles": "a"})
        self.assertIn("replaces: 1", self.load("a.yml", "id: a\n---\nid: b\n", "--prune"))


class Prune(Case):
    def test_keys_that_stay_are_reported_and_pruned(self) -> None:
        for old, new, stale in (("[a, b, c]", "[b, c]", "1 (/l/2)"), ("[a]", "[]", "1 (/l/0)"),
                                ("[a, b]", "", "2 (/l/0, ...)"), ("{a: b}", "{c: d}", "1 (/l/a)"),
                                ("[{a: b, c: d}, {a: e}]", "[{a: e}, {a: b, c: d}]", "1 (/l/0/c)")):
            self.load("a.yml", f"k: v\nl: {old}", "--prune")
            self.assertIn(f"stay in the cluster: {stale}; --prune",
                          self.load("a.yml", f"k: v\nl: {new}", "--overwrite"))
            self.load("a.yml", f"k: v\nl: {new}", "--prune")
            self.out("diff", BASE, "--file", self.path("a.yml"))
            self.assertNotIn("stay", self.load("a.yml", f"k: v\nl: {new}"))

    def test_a_small_change_is_one_revision_and_a_large_one_completes(self) -> None:
        self.out("put", BASE + "-beside", "1")
        pairs = {f"k{i}": "a" for i in range(400)}
        self.load("a.json", json.dumps(pairs), "--prune")
        del pairs["k0"]
        pairs.update(k399="b", new="c")
        self.write("a.json", json.dumps(pairs).encode())
        command = ("load", self.path("a.json"), "--prefix", BASE, "--prune")
        before = self.revision()
        self.assertEqual(self.lines(*command, "--dry-run"), [
            "delete    /k0", "overwrite /k399", "create    /new",
            "would write 2 of 400 keys: 1 created, 1 overwritten, 1 deleted, 398 unchanged"])
        self.assertEqual(json.loads(self.out(*command, "-w", "json"))["deleted"], 1)
        self.assertEqual((self.texts(), self.revision()), (pairs, before + 1))
        self.load("a.yml", "a: b", "--prune")
        self.assertEqual(self.texts(), {"a": "b"})
        self.assertEqual(len(self.entries(BASE + "-beside")), 1)

    def test_leased_keys_are_never_changed(self) -> None:
        self.out("put", BASE + "/web", "up", "--ttl", "1h")
        self.assertEqual(self.load("a.yml", "a: b"), "")
        self.assertIn("1 (/web)", self.load("a.yml", "web: c", "--prune", code=CONDITION))
        self.assertEqual(self.texts(), {"a": "b", "web": "up"})
        self.load("a.yml", "c: d", "--prune")
        self.assertEqual(self.texts(), {"c": "d", "web": "up"})

    def test_a_release_that_is_not_in_use_stays(self) -> None:
        self.write("conf/a", b"1")
        self.out("import", self.path("conf"), "--prefix", BASE + "/app", "--to", "none")
        before = self.stored()
        self.assertIn("kvctl release delete", self.load("a.yml", "a: b", "--prune", code=CONDITION))
        self.assertEqual(self.stored(), before)
        self.load("a.yml", "a: b", "--prune", "--ignore-releases")
        self.assertEqual(self.texts(), {"a": "b"})

    def test_a_release_that_is_published_meanwhile_stays(self) -> None:
        # The release is on a later page than the first deletions. Any timing must pass.
        self.store({b"%s%04d" % (b"a" if i else b"z", i): b"x" * 1024 for i in range(3000)})
        self.write("conf/a", b"1")
        self.write("a.yml", b"a: b")
        program = (kvctl.KVCTL, "--command-timeout", "60s")
        env = kvctl.clean_environment()
        with subprocess.Popen([*program, "watch", BASE + "/a0001", "--rev",
                               str(self.revision() + 1)], env=env, stdout=subprocess.PIPE) as watch:
            with subprocess.Popen([*program, "load", self.path("a.yml"), "--prefix", BASE,
                                   "--prune"], env=env, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.PIPE) as prune:
                try:
                    assert watch.stdout is not None
                    self.assertTrue(select.select([watch.stdout], [], [], kvctl.TIMEOUT)[0])
                    prune.send_signal(signal.SIGSTOP)
                    self.out("import", self.path("conf"), "--prefix", BASE + "/m", "--to", "none")
                    release = self.entries("--prefix", BASE + "/m/")
                finally:
                    prune.send_signal(signal.SIGCONT)
                    watch.kill()
                errors = prune.communicate()[1]
        self.assertIn(prune.returncode, (OK, CONDITION), errors)
        self.assertEqual(self.entries("--prefix", BASE + "/m/"), release)

    def test_mistakes_delete_nothing(self) -> None:
        self.write("conf/a", b"1")
        self.out("import", self.path("conf"), "--prefix", BASE + "/app", "--release")
        self.assertIn("nothing was written", self.load("a.yml", "a: b", "--prune", code=CONDITION))
        self.out("del", "--prefix", BASE)
        self.store({b"k": b"v"})
        before = self.stored()
        for name, content in (("a.yml", ""), ("a.yml", "# a: b\n"), ("a.yml", "a: []"),
                              ("a.json", "{}"), ("a.json", '{"kvctl_dump": 1, "kvs": []}')):
            self.load(name, content, "--prune", code=INPUT)
        self.assertIn("--strip-prefix", self.load("a.json", self.out("dump", BASE).decode(),
                                                  "--prune", code=ARGUMENTS))
        for options in ([], ["--prefix", ""], ["--prefix", "//"],
                        ["--prefix", BASE, "--skip-existing"]):
            self.expect(ARGUMENTS, "load", self.path("a.json"), "--prune", *options)
        self.assertEqual(self.stored(), before)


if __name__ == "__main__":
    kvctl.main()
