#!/usr/bin/env tests/tools/python
"""File formats of kvctl load and dump, template functions and file modes, against a server.

Random values are checked with other parsers: PyYAML, Python's json and /bin/sh. ROUNDS scales
their number, LONG=1 makes it 30 times larger, and SEED selects them."""

import json
import os
import random
import stat
import subprocess
from typing import Any

import yaml
from tests.harness import cli as kvctl, cli_keys
from tests.harness.cli import ARGUMENTS, BASE, CONDITION, INPUT, OK

STAGE = 3
NEEDS = ["servers"]

ROUNDS = int(os.environ.get("ROUNDS", "90" if os.environ.get("LONG") == "1" else "3"))
SEED = int(os.environ.get("SEED", "1"))
PIECES = [*"\n\r\t \"'\\#:-,[]{}&*!|>%@`$;?~=.01aé😀\x85\u2028\u2029", "\r\n", ": ", " #", "- ",
          "---", "...", "<<", "null", "no", "true", "1e3", "0x1F", "1.10", "-0", "0.5", "12",
          "2024-01-02", "1:30", "$(echo x)", "\nother: 1", "{{host}}"]
CONTROLS = ["\x01", "\x1b", "\x7f", "\x9b", "\ufeff", "\uffff"]


def text(rng: random.Random, pieces: list[str]) -> str:
    return "".join(rng.choices(pieces, k=rng.choice([0, 1, 1, 2, 3, 8])))


def document(rng: random.Random, depth: int = 0) -> Any:
    pieces = PIECES + CONTROLS + ["\0"]
    kind = rng.randrange(5) if depth else 0
    if depth == 4 or kind > 1:
        return text(rng, pieces)
    children = [document(rng, depth + 1) for _ in range(rng.choice([1, 2, 12]) if depth else 20)]
    if kind == 1:
        return children
    return {(text(rng, pieces) or "k" * rng.choice([1, 1500])): child for child in children}


def flatten(node: Any, key: str = "") -> dict[bytes, bytes]:
    if isinstance(node, (dict, list)):
        pairs: dict[bytes, bytes] = {}
        for name, child in node.items() if isinstance(node, dict) else enumerate(node):
            assert isinstance(node, list) or isinstance(name, str), name
            pairs.update(flatten(child, f"{key}/{name}"))
        return pairs
    return {key[1:].encode(): (node if isinstance(node, str) else json.dumps(node)).encode()}


class Case(cli_keys.Case):
    def load(self, name: str, content: str | bytes, *options: str, code: int = OK) -> str:
        """Loads the file into an empty prefix and returns stderr."""
        self.out("del", "--prefix", BASE)
        self.write(name, content.encode() if isinstance(content, str) else content)
        result = self.expect(code, "load", self.path(name), "--prefix", BASE, *options)
        return str(result.stderr.decode())


class Nested(Case):
    def test_documents_survive_load_and_dump(self) -> None:
        for seed in range(SEED, SEED + ROUNDS):
            tree = document(random.Random(seed))
            pairs = flatten(tree)
            files = [("a.json", json.dumps(tree, ensure_ascii=seed % 2 == 0)),
                     ("a.yaml", yaml.safe_dump(tree, default_flow_style=seed % 2 == 0))]
            for name, content in files:
                self.load(name, content)
                self.assertEqual(self.stored(), pairs, (seed, name))
            for form, parse in (("json", json.loads), ("yaml", yaml.safe_load)):
                dump = self.out("dump", BASE, "--format", form)
                self.assertEqual(flatten(parse(dump)), pairs, (seed, form))
                self.load("dump." + form, dump)
                self.assertEqual(self.stored(), pairs, (seed, form))

    def test_a_merge_keeps_whole_names(self) -> None:
        self.load("a.yml", 'a: {<<: {"k\\0z": 1, b: 2}, b: 3}')
        self.assertEqual(self.stored(), {b"a/k\0z": b"1", b"a/b": b"3"})

    def test_a_slash_in_a_name_is_reported(self) -> None:
        for name in ("a.yml", "a.json"):
            self.assertRegex(self.load(name, '{"a": "/",\n"k.io/x": 1,\n"k.io/y": 1}'),
                             f"^warning: .*{name}, line 2: a slash .*kvctl import\n$")

    def test_a_dump_looks_like_the_file(self) -> None:
        content = 'db:\n  hosts:\n    - a\n    - "10.0.0.1"\n  port: 5432\n  tls: true\n'
        self.load("a.yml", content)
        self.out("put", BASE + "-beside", "1")
        self.out("put", BASE + "/db/", "")
        self.assertEqual(self.out("dump", BASE, "--format", "yaml").decode(), content)
        self.assertEqual(self.out("dump", BASE, "--format", "json").decode(),
                         json.dumps(yaml.safe_load(content), indent=2) + "\n")

    def test_a_dump_that_would_lose_a_key_prints_nothing(self) -> None:
        for pairs in ({b"a": b"\xff"}, {b"a\xff": b""}):
            self.out("del", "--prefix", BASE)
            self.store({b"0": b"first", **pairs})
            result = self.expect(INPUT, "dump", BASE, "--format", "yaml")
            self.assertEqual(result.stdout, b"")
            self.assertIn(f"can hold the key {BASE}/a".encode(), result.stderr)
        self.fails(ARGUMENTS, "needs a PREFIX", "dump", "--format", "json")

    def test_limits(self) -> None:
        def chain(n: int, item: str) -> str:
            return "a0: &a0 {x: 1}\n" + "".join(
                f"a{i + 1}: &a{i + 1} {item.replace('@', f'*a{i}')}\n" for i in range(n))

        for name, content, limit in (
                ("a.yml", chain(40, "[@, @, @]"), "1000000 values"),
                ("a.yml", chain(40, "{<<: [@, @, @]}"), "1000000 values"),
                ("a.yml", chain(100000, "[@]"), "64 levels"),
                ("a.yml", "a: " + "[" * 1000000, "64 levels"),
                ("a.yml", f"a: &a {'x' * 2**20}\nb: [{'*a, ' * 300}]", "256 MiB"),
                ("a.yml", f"a: &a\n  ? {'x' * 2**20}\n  : 1\nb: [{'{<<: *a}, ' * 2000}]", "line 4"),
                ("a.yml", f"a: &a {'x' * 2**20}\nb: [{'{*a : 1}, ' * 2000}]", "line 2"),
                ("a.yml", "".join(f"%TAG !a{i}! b\n" for i in range(10**5)), "line 17"),
                ("a.json", '{"a":' * 1000000, "64 levels"),
                (".env", "A=" + "${B:-" * 1000000, "64 nested"),
                (".env", "A=12345678\n" + "A=$A$A\n" * 60, "64 MiB")):
            options = ["--variables", "expand"] if name == ".env" else []
            self.assertIn(limit, self.load(name, content, *options, code=INPUT))


class Oversized(Case):
    def test_import_does_not_parse_a_file_that_the_cluster_cannot_store(self) -> None:
        self.write("large/a.yaml", b"a: 1\na: 2\n" + b"#\n" * (6 << 20))
        result = self.expect(INPUT, "import", self.path("large"), "--prefix", BASE, "--strict")
        self.assertIn(b"exceeds the cluster's request size limit", result.stderr)
        self.assertNotIn(b"warning", result.stderr)


class Settings(Case):
    def test_every_way_of_saving_gives_the_same_keys(self) -> None:
        for name, content in ((".env", 'a="é\nb"\n# c\nd=1\n'),
                              ("a.properties", "a=é\\n\\\n  b\n# c\nd=1\n"),
                              ("a.yml", "a: |-\n  é\n  b\n# c\nd: 1\n"),
                              ("a.json", '{\n"a": "é\\nb",\n"d": 1\n}\n')):
            for ending, encoding in (("\n", "utf-8"), ("\r", "utf-8-sig"), ("\r\n", "utf-16"),
                                     ("\r\n", "utf-32")):
                saved = content.replace("\n", ending).encode(encoding)
                self.assertEqual(self.load(name, saved), "")
                self.assertEqual(self.stored(), {b"a": "é\nb".encode(), b"d": b"1"})

    def test_disputed_lines_are_named(self) -> None:
        for name, line, value in (
                (".env", "B=# comment", ""), (".env", "B=#fff", "#fff"), (".env", "B=a#b", "a#b"),
                (".env", "B=`[1,\n'2']`", "[1,\n'2']"), (".env", 'B="C:\\temp"', "C:\temp"),
                (".env", "B=pa$s", "pa$s"), (".env", "B=a$$B", "a$$B"), (".env", "B=a\\", "a\\"),
                (".env", "A=2\nB=", ""), ("a.properties", "B=\xa02", "\xa02"),
                ("a.properties", "B=C:\\data", "C:data"),
                ("a.properties", "B=2 ", "2 "), ("a.properties", 'B: "2"', '"2"'),
                ("a.properties", "B: 2 # c", "2 # c"), ("a.properties", "B = '2'", "'2'")):
            self.assertRegex(self.load(name, f"A=1\n{line}\n"), f"^warning: .*{name}, line 2: ")
            self.assertEqual(self.stored()[b"B"], value.encode())
        self.assertIn("line 2: YAML reads a no-break", self.load("a.yml", "a:\n  b:\xa01\n"))
        self.assertIn("line 2: an empty", self.load("a.yml", "a: 1\nb: []\n"))
        self.assertRegex(self.load("a.json", '{"b": 1,\n"a": [],\n"c": {}}'),
                         r"line 2: an empty .* \(a and 1 more\)\n$")
        self.assertIn("a name has an invisible", self.load("a.yml", "a\u200b: 1\n"))

    def test_other_formats_are_not_properties(self) -> None:
        for content, line in (("db:\n  port: 1", 2), ("a: 1\nhosts:\n- b", 3), ("---\na: 1", 1),
                              ("db:  # main\n  port: 1", 2), ("db: &db\n  port: 1", 2),
                              ('{"a": 1}', 1), ("{\n", 1), ("a=1\n[db]\nb=1", 2),
                              ("<?xml version", 1), ("a=1\n<<<<<<< HEAD", 2), ("export A=1", 1)):
            self.assertIn(f"line {line}: ", self.load("a.properties", content, code=INPUT))
        self.assertEqual(self.load("a.properties", 'a:\n  b=1\nc[0]=x\n#----\n[d]=[e]\nf:\ng: 1'),
                         "")

    def test_variables_expand_as_in_a_shell(self) -> None:
        forms = ["$A", "${A}", "${E:-d}", "${E-d}", "${U-d}", "${U:-${A}x}", "${A:-$U}", "${A:?m}",
                 "${lower}", "$lower", "\\$A", "${U:-}", "${HOME}", "/", "-", "$/"]
        rng = random.Random(SEED)
        lines = ["A='a $E'", "E=", "lower=l"]
        for i in range(100 * ROUNDS):
            quote = rng.choice(["", '"', "'"])
            lines.append(f"V{i}={quote}{''.join(rng.choices(forms, k=3))}{quote}")
        content = "\n".join(lines) + "\n"
        output = subprocess.run(["sh", "-ac", content + "env -0"], capture_output=True, check=True,
                                env={"HOME": "/home/é", "PATH": os.defpath}).stdout
        expected = dict(entry.split(b"=", 1) for entry in output.split(b"\0")[:-1])
        self.write(".env", content.encode())
        self.out("load", self.path(".env"), "--prefix", BASE, "--variables", "expand",
                 env={"HOME": "/home/é"})
        stored = self.stored()
        self.assertEqual(len(stored), len(lines))
        self.assertEqual(stored, {name: expected[name] for name in stored})

    def test_variables_are_never_guessed(self) -> None:
        for value in ("${UNSET}", "$UNSET", "${A:?m}", "$(date)", "${A", "${A:+b}", "${A/b/c}"):
            content = f'A=\nB="{value}"\n'
            self.assertIn("--variables", self.load(".env", content, code=INPUT))
            self.assertIn("line 2", self.load(".env", content, "--variables=expand", code=INPUT))
            self.assertEqual(self.load(".env", content, "--variables=literal"), "")
            self.assertEqual(self.stored()[b"B"], value.encode())
        self.load("a.yml", "a: ${A}", "--variables=expand", code=ARGUMENTS)


class Templates(Case):
    def render(self, template: str, code: int = OK) -> tuple[bytes, str]:
        """Returns the output and stderr. In the template, @ stands for the prefix."""
        self.out("put", BASE + "/t/out.kvt", stdin=template.replace("@", BASE))
        result = self.expect(code, "export", self.path("seen"), "--prefix", BASE + "/t",
                             "--render", "--yes")
        if code != OK:
            return b"", result.stderr.decode()
        with open(self.path("seen/out"), "rb") as file:
            return file.read(), result.stderr.decode()

    def values(self, pieces: list[str]) -> dict[str, str]:
        rng = random.Random(SEED)
        values = {f"{i:06}{text(rng, pieces)}": text(rng, pieces) for i in range(200 * ROUNDS)}
        self.store({b"v/" + name.encode(): value.encode() for name, value in values.items()})
        return values

    def test_quoted_values_are_read_back_whole(self) -> None:
        values = self.values(PIECES + CONTROLS)
        output, _ = self.render('{{{each @/v/}}{{json name}}:{{json value}},{{end}}"":0}')
        self.assertEqual(json.loads(output), {**values, "": 0})
        output, _ = self.render("{{each @/v/}}{{yaml name}}: {{ yaml value }}\n{{end}}")
        self.assertEqual(yaml.safe_load(output), values)
        output, _ = self.render("{{each @/v/}}printf '%s\\0' x={{shell value}}\n{{end}}")
        words = subprocess.run(["sh"], input=output, capture_output=True, check=True).stdout
        self.assertEqual(words.decode().split("\0")[:-1], ["x=" + v for v in values.values()])

    def test_an_indented_value_stays_in_its_block(self) -> None:
        values = self.values(PIECES)
        output, _ = self.render("{{each @/v/}}- a: |2+\n    {{indent value}}\n  b: 1\n{{end}}")
        breaks = [(value + "\n").replace("\r\n", "\n").replace("\r", "\n").replace("\x85", "\n")
                  for value in values.values()]
        parsed = yaml.safe_load(output)
        self.assertEqual([{**item, "a": item["a"].rstrip("\n")} for item in parsed],
                         [{"a": value.rstrip("\n"), "b": 1} for value in breaks])

    def test_indent_is_accepted_only_inside_a_block(self) -> None:
        self.store({b"a": b"admin: true"})
        for before in ("c:\n  ", "c: # |\n  ", "# c: |\n  ", "c: a|\n  ", "- c: |\n  ",
                       "c: |4\n  ", "c: |\n  x\nd:\n  ", "c:\n  d: |\n    x\n  ",
                       "c: |\n    x\n  ", "c: |\n\t"):
            self.assertIn("inside a YAML block", self.render(before + "{{indent @/a}}", INPUT)[1])
        for before in ("c: |\r\n  ", "c: >- # d\n\n  ", "- |\n  ", "- c: |\n   ",
                       "c: |\n  d:\n    ", "c: |\n{{each @/no/}}{{end}}\n  "):
            output = self.render(before + "{{indent @/a}}")[0]
            self.assertIn("admin: true", str(yaml.safe_load(output)), before)

    def test_what_cannot_be_inserted_safely_is_rejected(self) -> None:
        self.store({b"bin": b"\0\xff", b"blank": b"\n  a\nb", b"a": b"1"})
        for template in ("{{json @/bin}}", "{{shell @/bin}}", "a: |\n {{indent @/bin}}",
                         "a: |\n  {{indent @/blank}}", "a: {{indent @/a}}", "{{indent @/a}}",
                         '"a {{json @/a}}"', "a: ' {{yaml @/a}}'", "a: b {{yaml @/a}}",
                         'echo "a {{shell @/a}}"', "# {{shell @/a}}", "${{shell @/a}}",
                         " {{indent 4 @/a}}", "a=`echo {{shell @/a}}`", "a=1;# {{shell @/a}}",
                         'a="$(echo "{{shell @/a}}")"', 'a="${b:-"{{shell @/a}}"}"'):
            self.assertRegex(self.render(template, INPUT)[1], r"out\.kvt:\d: ", template)
        line = 'echo "$(echo "(a)")" "{" `date` $# '
        self.assertEqual(self.render(line + "{{shell @/a}}")[0].decode(), line + "'1'")

    def test_hosts_render_a_stored_filter_unless_it_would_be_the_value(self) -> None:
        self.store({b"a": b"1"})
        for word in ("toJSON", "b64enc", "indent 4", "x|nindent(2)"):
            output, warning = self.render("{{@/a|quote}}\n{{ @/a | %s }}" % word)
            self.assertEqual(output, b"1\n1")
            self.assertRegex(warning, r"warning: out\.kvt:2: .* has a filter")
            self.assertIn("no key", self.render("{{ @/no | %s }}" % word, CONDITION)[1])

    def test_defaults_stay_defaults(self) -> None:
        self.assertEqual(
            self.render("{{@/no|json}} {{@/no|today}} {{@/no|a|b}} {{raw @/no | toJSON}} "
                        "{{json @/no|a b}}"), (b'json today a|b toJSON "a b"', ""))
        for word in ("json", "quote"):
            output, warning = self.render("{{ @/no | %s }}" % word)
            self.assertEqual(output.decode(), word)
            self.assertIn(f'warning: out.kvt:1: "{word}" after the bar is a default', warning)

    def test_lists_keep_their_order_and_other_keys_do_not_move(self) -> None:
        twelve = [str(i) for i in range(12)]
        for names in (twelve, twelve[:3] + twelve[4:], [f"{i}/{f}" for i in twelve for f in "ab"],
                      ["a-", *(f"a/{i}/{k}" for i in twelve for k in twelve), "b"],
                      sorted(twelve[1:]), sorted([*twelve, "x"]), sorted([*twelve, "007"]),
                      ["0", "443", "80"]):
            self.out("del", "--prefix", BASE + "/v/")
            self.store({b"v/": b"", **{b"v/" + name.encode(): b"1" for name in names}})
            self.assertEqual(self.render("{{each @/v/}}{{name}} {{end}}")[0].decode().split(),
                             names)

    def test_an_invisible_character_in_a_key_is_reported(self) -> None:
        for template in ("{{each @/v\xa0/}}{{end}}", "{{@/v\u200e|1}}"):
            self.assertIn("invisible character", self.render(template)[1])

    def test_folder_keys_are_neither_items_nor_files(self) -> None:
        self.store({b"v/": b"", b"v/a": b"", b"v/d/": b""})
        self.out("export", self.path("plain"), "--prefix", BASE + "/v")
        self.assertEqual(os.listdir(self.path("plain")), ["a"])
        self.store({b"w/d/": b"value"})
        self.fails(INPUT, "cannot be a file", "export", self.path("w"), "--prefix", BASE + "/w")
        self.assertEqual(self.render("{{each @/v/}}[{{name}}]{{end}}")[0], b"[a]")


class Validation(Case):
    def test_only_dotnet_settings_may_have_comments(self) -> None:
        for name, content, code in (("appsettings.Test.json", b'\xef\xbb\xbf// c\n{"a": 1,}', OK),
                                    ("appsettings.json", b'// c\n{"a" 1}', INPUT),
                                    ("a.json", b"// c\n{}", INPUT),
                                    ("a.yml", b"[" * 500000, INPUT)):
            self.write(f"{name}.d/{name}", content)
            self.expect(code, "import", self.path(name + ".d"), "--prefix", BASE, "--release",
                        "--strict")


class Passwords(Case):
    def test_a_windows_line_ending_is_reported(self) -> None:
        result = self.expect(OK, "user", "add", "crlf", "--interactive=false", stdin="secret\r\n")
        self.addCleanup(self.out, "user", "delete", "crlf")
        self.assertRegex(result.stderr, b"carriage return.*--password-file.*user passwd")


class Modes(Case):
    def test_modes_hold_for_any_name(self) -> None:
        names = [b"\xe9", "é".encode(), b"e9", b"a\n\"\\", b"\xed\xa0\x80/\xff"]
        modes = {b"%o" % mode + name: mode for name in names
                 for mode in (0o600, 0o644, 0o700, 0o755)}
        self.addCleanup(os.umask, os.umask(0o022))
        for name, mode in modes.items():
            self.write("conf/" + os.fsdecode(name), b"secret")
            os.chmod(self.path("conf/" + os.fsdecode(name)), mode)
        self.out("import", self.path("conf"), "--prefix", BASE, "--release")
        self.out("export", self.path("seen"), "--prefix", BASE)
        for name, mode in modes.items():
            found = os.stat(self.path("seen/" + os.fsdecode(name)))
            self.assertEqual(stat.S_IMODE(found.st_mode), mode, name)
        self.out("release", "diff", BASE, "current", self.path("conf") + "/")


if __name__ == "__main__":
    kvctl.main()
