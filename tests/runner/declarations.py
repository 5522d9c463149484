"""Reads what a test file declares, without importing it.

A Python test declares its stage (see stages.py) and the make targets that it needs, each on one
line:

    STAGE = 2
    NEEDS = ["servers", "released-last"]

With a target released-COMMIT or released-last, the variable RELEASED names that version's tree.
A unit test is in the first stage, unless it has a line such as `/* STAGE = 2 */`.
"""

import ast
import re


def value_of(name, path):
    with open(path, encoding="utf-8") as file:
        found = re.search(r"^(?:/\* )?%s = (.*?)(?: \*/)?$" % name, file.read(), re.MULTILINE)
    try:
        return found and ast.literal_eval(found[1])
    except (SyntaxError, ValueError):
        raise ValueError("%s: write %s as a literal on one line" % (path, name)) from None


def stage(path):
    value = value_of("STAGE", path)
    if value is None and path.endswith(".c"):
        return 1
    if value not in (1, 2, 3):
        raise ValueError("%s: declare STAGE = 1, 2 or 3" % path)
    return value


def needs(path):
    value = value_of("NEEDS", path)
    if not isinstance(value, list):
        raise ValueError('%s: declare its make targets, as in NEEDS = ["servers"]' % path)
    return value
