"""Reads invariants.toml, which lists the steps that establish each invariant."""

import dataclasses
import pathlib
import tomllib

from tests.mutate.mutants import FUNCTION

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPTS = "sim/scripts"  # its tests are the scripts of the simulator; all others are unit tests


@dataclasses.dataclass(frozen=True)
class Removal:
    invariant: str
    file: str
    function: str
    before: str
    after: str
    suite: str  # as tests/run names it
    test: str

    def apply(self, source: str) -> str:
        """The source without the step."""
        for found in FUNCTION.finditer(source):
            if found[1] == self.function and found[2].count(self.before) == 1:
                start, end = found.span(2)
                return source[:start] + found[2].replace(self.before, self.after) + source[end:]
        raise ValueError(f"{self.invariant}: {self.function}() in {self.file} does not contain "
                         f"'{self.before}' exactly once; update tests/mutate/invariants.toml")


def removals() -> list[Removal]:
    found = []
    table = tomllib.loads((ROOT / "tests/mutate/invariants.toml").read_text())
    for invariant, entries in table.items():
        for entry in entries:
            file, function = entry["step"].split(": ")
            suite, test = entry["test"].split(": ")
            found.append(Removal(invariant, file, function, entry["before"],
                                 entry.get("after", ""), suite, test))
    return found
