#!/usr/bin/python3
"""Tests the instruction count check: it must find growth in any component."""

import importlib.machinery
import importlib.util
import os

STAGE = 1
NEEDS = []

GUARD = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cost", "run")
loader = importlib.machinery.SourceFileLoader("cost", GUARD)
cost = importlib.util.module_from_spec(importlib.util.spec_from_loader("cost", loader))
loader.exec_module(cost)

RECORDED = {"kv": cost.Part(6000, "-"), "libc": cost.Part(4000, "a")}

# name, current counts, whether they exceed the limit
CASES = (
    ("the_same", RECORDED, False),
    ("a_little_more", dict(RECORDED, kv=cost.Part(6290, "-")), False),
    ("four_percent_more", dict(RECORDED, kv=cost.Part(6400, "-")), True),
    ("more_calls_of_a_library", dict(RECORDED, libc=cost.Part(4400, "a")), True),
    ("a_new_library", dict(RECORDED, libnew=cost.Part(400, "c")), True),
    ("another_build_of_a_library", dict(RECORDED, libc=cost.Part(5000, "b")), False),
    ("more_beside_another_build", {"kv": cost.Part(6200, "-"), "libc": cost.Part(1, "b")}, True),
)


def main():
    failed = 0
    for name, now, is_more in CASES:
        share, text, _ = cost.compare(RECORDED, now)
        good = (share > cost.MORE_MAX) == is_more
        print("%s: %s" % (name, "ok" if good else text))
        failed += not good
    print("%d passed, %d failed" % (len(CASES) - failed, failed))
    return 1 if failed else 0


if __name__ == "__main__":
    raise SystemExit(main())
