"""Reads tests/compat/corrected, whose first lines describe its format."""

import collections
import pathlib
import re

HERE = pathlib.Path(__file__).parent
CATEGORIES = ("corrected", "refusal", "planned", "superseded")
ENTRY = re.compile(r"(\w+): (\S.*?)((?:\n    \S.*)+)", re.DOTALL)


def commits():
    """The commit of each released version."""
    lines = (HERE / "released").read_text(encoding="ascii").splitlines()
    return {line.split()[1]: line.split()[0] for line in lines if line and line[0] != "#"}


def add_tests(found, words):
    versions, commit, suite, count = commits(), None, None, 0
    for word in words:
        if word in versions:
            commit, suite = versions[word], None
        elif commit and re.fullmatch(r"\w+/\w+", word):
            suite = word
        elif suite and re.fullmatch(r"(\w+\.)?test_\w+:\d+(,\d+)*", word):
            name, lines = word.split(":")
            found[commit, suite].setdefault(name, []).extend(map(int, lines.split(",")))
            count += 1
        else:
            raise ValueError("%r is not a released version, its suite or TEST:LINE" % word)
    if not count:
        raise ValueError("%r names no test" % " ".join(words))


def parse(text):
    """Maps a commit and a suite to the lines at which each listed test fails."""
    found = collections.defaultdict(dict)
    for paragraph in re.sub(r"(?m)^#.*\n", "", text).strip().split("\n\n"):
        entry = ENTRY.fullmatch(paragraph)
        if not entry or entry[1] not in CATEGORIES:
            raise ValueError("an entry needs a category, a reason and tests:\n" + paragraph)
        add_tests(found, entry[3].split())
    return dict(found)


def read():
    return parse((HERE / "corrected").read_text(encoding="utf-8"))


def rewordings(text: str, commit: str) -> list[list[str]]:
    """The old and new fragments in the text of tests/compat/reworded that apply to a release."""
    order = list(commits().values())
    pairs, applies = [], True
    for line in text.splitlines():
        if heading := re.fullmatch(r"\[([\d.]+)\]", line):
            applies = order.index(commit) <= order.index(commits()[heading[1]])
        elif applies and line and line[0] != "#":
            pairs.append(line.split(" => "))
    return pairs
