#!/usr/bin/env tests/tools/python
"""Random options, variables and contexts: kvctl context show must agree with a model of
"kvctl help contexts", and so must its warnings. No command here connects to a server."""

import json
import os
import random
import re
import subprocess
import tempfile
import time
import unittest
from typing import Any

from tests.harness import ROOT, report

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.environ.get("KVCTL", os.path.join(ROOT, "build", "kvctl"))
SEED = int(os.environ.get("SEED", str(int(time.time()))))
ROUNDS = int(os.environ.get("ROUNDS", "400"))
DEFAULTS = {"fixed-endpoints": False, "insecure-transport": True, "insecure-skip-tls-verify": False}
ADDRESS = {"endpoints", "discovery-srv"}
LOGIN = {"user", "password", "password-file", "token-file"}
# A stored setting is dropped if a stronger source has one of these, or the setting itself.
DISPLACED_BY = {"endpoints": ADDRESS, "discovery-srv": ADDRESS, "key": {"cert"},
                "user": {"token-file"}, "password-file": LOGIN, "token-file": LOGIN}

Settings = dict[str, Any]


def random_settings(rng: random.Random, source: str, port: int, stored: bool) -> Settings:
    """Returns a valid combination, whose values name their source."""
    addresses: list[Settings] = [
        {"endpoints": "127.0.0.1:%d,127.0.0.1:9" % port}, {"endpoints": "127.0.0.1:9"},
        {"discovery-srv": source + ".invalid"}]
    found = rng.choice(addresses + ([] if stored else [{}] * 4))
    groups: list[list[str]] = [["cacert", "", ""], ["cert", "cert key", "", ""],
                               ["user", "user password-file", "token-file", "", ""]]
    if not stored:
        groups[1].append("key")
        groups[2] += ["password", "password-file", "user password"]
    for group in groups:
        found.update({name: "/%s-%s" % (source, name) for name in rng.choice(group).split()})
    found.update({name: rng.random() < 0.5 for name in DEFAULTS if rng.random() < 0.2})
    return found


def merge_typed(typed: Settings, variables: Settings) -> Settings:
    """The command line also displaces variables that say the same in another way."""
    displaced = {"endpoints": {"discovery-srv"}, "token-file": LOGIN, "user": {"token-file"},
                 "password": {"password-file", "token-file"},
                 "password-file": {"password", "token-file"}}
    gone = {other for name in typed for other in displaced.get(name, ())}
    merged = {**{name: value for name, value in variables.items() if name not in gone}, **typed}
    if "discovery-srv" in merged:
        merged.pop("endpoints", None)
    return merged


def merge_context(given: Settings, stronger: set[str], context: Settings) -> Settings:
    def yields(name: str) -> bool:
        return bool(stronger & (DISPLACED_BY.get(name, set()) | {name}))

    merged = dict(given)
    for group in (ADDRESS, {"cert", "key"}, LOGIN - {"password"}):
        for name in group if group & set(context) else ():
            if not yields(name) and not (name == "password-file" and "user" in context):
                merged.pop(name, None)
    merged.update({name: value for name, value in context.items() if not yields(name)})
    return merged


def lists(context: Settings, used: Settings) -> bool:
    if "discovery-srv" in used:
        return bool(used["discovery-srv"] == context.get("discovery-srv"))
    return set(used["endpoints"].split(",")) <= set(context.get("endpoints", "").split(","))


def text(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


class Precedence(unittest.TestCase):
    def setUp(self) -> None:
        self.file = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "contexts")

    def show(self, stored: Settings, typed: Settings, variables: Settings,
             prefix: str) -> "subprocess.CompletedProcess[str]":
        with open(self.file, "w", encoding="utf-8") as file:
            json.dump(stored, file)
        return subprocess.run(
            [KVCTL, "context", "show", "-w", "json",
             *("--%s=%s" % (name, text(value)) for name, value in typed.items())],
            env={"KVCTL_CONTEXTS_FILE": self.file,
                 **{prefix + name.upper().replace("-", "_"): text(value)
                    for name, value in variables.items()}},
            capture_output=True, text=True, timeout=60, check=False)

    def compare(self, rng: random.Random) -> None:
        contexts = {name: random_settings(rng, name, port, True)
                    for port, name in enumerate(("a", "b", "c"), 1)}
        stored: Settings = {"contexts": contexts, **rng.choice([{}, {"current": "a"}])}
        typed = random_settings(rng, "typed", 4, False) if rng.random() < 0.6 else {}
        variables = random_settings(rng, "variable", 5, False)
        for source, chosen in ((variables, "b"), (typed, "c")):
            source.update(rng.choice([{}, {"context": chosen}]))
        done = self.show(stored, typed, variables, rng.choice(["KVCTL_", "ETCDCTL_"]))
        case = (stored, typed, variables, done.stderr)

        used = merge_typed(typed, variables)
        selected = used.pop("context", None)
        name = selected or (None if ADDRESS & set(used) else stored.get("current"))
        warned = set(re.findall(r"CTL_(\w+) overrides", done.stderr))
        if name is None:
            self.assertEqual((done.returncode, done.stdout), (4, ""), case)
            self.assertEqual(bool(warned), "current" in stored and not lists(contexts["a"], used)
                             and any(used.get(one) == variables[one] and one not in typed
                                     for one in ADDRESS & set(variables))
                             if ADDRESS & set(used) else False, case)
            return
        context = contexts[name]
        used = merge_context(used, set(typed) | (set() if "context" in typed else set(variables)),
                             context)
        used.pop("password", None)
        shown = {**DEFAULTS, **json.loads(done.stdout)}
        self.assertEqual(shown, {"name": name, **DEFAULTS, **used}, case)

        lends = any(one in context and used.get(one) == context[one]
                    for one in ("user", "cert", "token-file"))
        self.assertEqual("credentials of context " + name in done.stderr,
                         lends and not lists(context, used), case)
        if not typed:
            changed = not lists(context, used) or any(
                shown.get(one) != context[one] for one in set(context) - ADDRESS)
            self.assertEqual(bool(warned), changed, case)
        self.assertLessEqual({one.lower().replace("_", "-") for one in warned},
                             set() if set(typed) == {"context"} else set(variables) - set(typed),
                             case)
        self.assertNotIn("-password\"", done.stdout)

    def test_random_sources_agree_with_the_model(self) -> None:
        for number in range(ROUNDS):
            self.compare(random.Random("%d/%d" % (SEED, number)))

    def test_a_password_in_the_user_variable_is_not_printed(self) -> None:
        done = self.show({"current": "a", "contexts": {"a": {"endpoints": "a", "user": "ada"}}},
                         {}, {"user": "bob:secret"}, "KVCTL_")
        self.assertEqual(json.loads(done.stdout), {"name": "a", "endpoints": "a", "user": "bob"})
        self.assertEqual(done.stderr, "warning: KVCTL_USER overrides a setting of context a\n")


if __name__ == "__main__":
    print("seed %d" % SEED, flush=True)
    report.main()
