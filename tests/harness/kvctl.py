"""Runs kvctl against the members of a test."""

import json
import os
import subprocess

from tests.harness.cluster import ROOT, environment

KVCTL = os.path.join(ROOT, "build", "kvctl")


def command(members, *arguments):
    """On a managed cluster, it runs in the context of the first member's administrator."""
    endpoints = ",".join(member.endpoint for member in members)
    if members and hasattr(members[0], "contexts_file"):
        return ["env", "KVCTL_CONTEXTS_FILE=" + members[0].contexts_file, "KVCTL_CONTEXT=kvd",
                KVCTL, "--endpoints", endpoints, *arguments]
    return [KVCTL, "--endpoints", endpoints, *arguments]


def run(members, *arguments, seconds=60):
    """The finished process; its output is text."""
    return subprocess.run(command(members, *arguments), capture_output=True, text=True,
                          timeout=seconds, env=environment(), check=False)


def must(members, *arguments, seconds=60):
    """The output of a command that must succeed."""
    done = run(members, *arguments, seconds=seconds)
    assert done.returncode == 0, "kvctl %s: %s" % (" ".join(arguments), done.stderr)
    return done.stdout


def has_vote(member):
    """Whether the member knows a leader and is not a learner."""
    asked = run([member], "endpoint", "status", "-w", "json")
    status = json.loads(asked.stdout)[0]["Status"] if asked.returncode == 0 else {}
    return "leader" in status and "isLearner" not in status
