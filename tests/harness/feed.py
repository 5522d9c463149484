"""Helpers for the change feed tests: the manual's recipes, and a model of a consumer."""

import base64
import json
import os
import re
from typing import Any

from tests.harness.cluster import ROOT

Record = dict[str, Any]
COPY_INDEX = 10**9
# Appends a batch to the file records. The newline ends a line that a kill has cut.
STORE = "{ echo; cat; } >>records"


def recipe(heading: str) -> str:
    with open(os.path.join(ROOT, "docs", "feed.md"), encoding="utf-8") as file:
        found = re.search(r"^## %s\n.*?```sh\n(.*?)```" % heading, file.read(), re.M | re.S)
    assert found, heading
    return found[1]


def read_records(path: str) -> list[Record]:
    """The complete records in a file that STORE writes."""
    if not os.path.exists(path):
        return []
    with open(path, "rb") as file:
        lines = file.read().split(b"\n")
    records = []
    for line in filter(None, lines):
        try:
            records.append(json.loads(line))
        except ValueError:
            pass  # cut by a kill; a record that never arrives whole shows up as a gap
    return records


def field(record: Record, name: str) -> bytes:
    if name in record:
        return str(record[name]).encode()
    return base64.b64decode(record.get(name + "_base64", ""))


def deduplicate(records: list[Record]) -> list[Record]:
    """Applies the manual's rule, and checks that it skips only exact repetitions."""
    highest: dict[str, tuple[int, int]] = {}
    kept: dict[tuple[str, int, int], Record] = {}
    for record in records:
        timeline, position = record["timeline"], (record["revision"], record["index"])
        if position > highest.get(timeline, (0, 0)):
            highest[timeline] = position
            kept[(timeline, *position)] = record
        else:
            assert kept.get((timeline, *position)) == record, "out of order or changed: %s" % record
    return list(kept.values())


def replica(records: list[Record]) -> dict[bytes, bytes]:
    """The keys of a consumer that follows the manual."""
    keys: dict[bytes, bytes] = {}
    copied: set[bytes] = set()
    for record in deduplicate(records):
        key = field(record, "key")
        if record["type"] == "copy_begin":
            copied = set()
        elif record["type"] == "copy_end":
            keys = {name: value for name, value in keys.items() if name in copied}
        elif record["type"] == "delete":
            keys.pop(key, None)
        else:
            keys[key] = field(record, "value")
            copied.add(key)
    return keys
