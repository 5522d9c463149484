"""Reads docs/errors.md, whose sections say whether an error is safe to retry."""

import pathlib
import re

from tests.harness import ROOT

SECTIONS = {"Not applied: retry": "yes", "Not applied: fix the cause": "after a fix",
            "Unknown outcome": "unknown outcome", "Applied: do not retry": "applied"}


def retry_classes() -> dict[str, str]:
    """The retry class of each message."""
    text = pathlib.Path(ROOT, "docs", "errors.md").read_text(encoding="utf-8")
    return {message: retry for heading, retry in SECTIONS.items() for message in re.findall(
        r"^\| `(.*?)` \| `\w+` \|", text.split("\n## %s\n" % heading)[1].split("\n## ")[0], re.M)}
