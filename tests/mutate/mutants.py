"""Lists the mutants of a C source file. Each one makes one small change:

- negate the condition of an if or while, or swap == and !=, or && and ||;
- shift a bound: swap < and <=, or > and >=, or turn + 1 and - 1 into + 0 and - 0;
- drop a call whose result is unused.

This works on the text and relies on the project's clang-format style. universalmutator, the
packaged alternative, matches single lines, so it cannot skip a multi-line assertion or log call.
"""

import collections
import dataclasses
import hashlib
import re
from collections.abc import Iterator

NOT_CODE = re.compile(r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'"""
                      r"|^#(?:\\\n|[^\n])*", re.DOTALL | re.MULTILINE)
IGNORED_CALL = re.compile(r"\b(?:D?CHECK|UNREACHABLE|_Static_assert|FAILPOINT\w*|RARE_PATH\w*"
                          r"|INJECTED|log_(?:debug|info|warn|error|limit_allows)|metrics_\w+)\(")
SWAPS = {"==": "!=", "!=": "==", "&&": "||", "||": "&&", "<": "<=", "<=": "<", ">": ">=",
         ">=": ">", "+ 1": "+ 0", "- 1": "- 0"}
OPERATOR = re.compile(r"(?<=\s)(?:[=!<>]=|&&|\|\||[<>])(?=\s)|(?<= )[+-] 1\b(?!\.)")
STATEMENT_CALL = re.compile(r"(?<=[;{}:])\s*\n +((?:\(void\))?\w(?:[\w.\[\]]|->)*\()")
FUNCTION = re.compile(r"^\w[^;{}()]*?(\w+)\([^;{}]*\)\n(\{\n.*?^\})", re.DOTALL | re.MULTILINE)

Edit = tuple[int, int, str]  # start, end, replacement


@dataclasses.dataclass(frozen=True)
class Mutant:
    file: str
    function: str
    before: str  # the first changed line, without indentation
    after: str
    occurrence: int  # of the same change in the function, from 1
    line: int = dataclasses.field(default=0, compare=False)
    edit: Edit = dataclasses.field(default=(0, 0, ""), compare=False)

    @property
    def id(self) -> str:
        """Stays the same when other lines of the file change."""
        key = f"{self.file}\n{self.function}\n{self.before}\n{self.after}\n{self.occurrence}"
        return hashlib.sha256(key.encode()).hexdigest()[:8]

    def apply(self, source: str) -> str:
        start, end, replacement = self.edit
        return source[:start] + replacement + source[end:]


def blank(text: str) -> str:
    return re.sub(r"[^\n]", " ", text)


def after_closing(code: str, opening: int) -> int:
    """The position after the bracket that closes the one at `opening`."""
    depth = 0
    for at in range(opening, len(code)):
        depth += (code[at] in "({") - (code[at] in ")}")
        if depth == 0:
            return at + 1
    raise ValueError(f"unbalanced bracket at offset {opening}")


def mutable_code(source: str) -> str:
    """The source, with spaces in place of all that must not be mutated."""
    text = code = NOT_CODE.sub(lambda found: blank(found[0]), source)
    spans = [(call.start(), after_closing(text, call.end() - 1))
             for call in IGNORED_CALL.finditer(text)]
    for start, end in spans:
        code = code[:start] + blank(code[start:end]) + code[end:]
    for found in reversed(list(re.finditer(r"\bif \(", code))):
        body = after_closing(code, found.end() - 1) + 1
        if code[body] != "{":
            continue
        end = after_closing(code, body)
        condition = text[found.end():body]
        only_reports = not code[body:end].strip("{}; \n") and not code.startswith(" else", end)
        injects_bug = condition.startswith("INJECTED(") and "||" not in condition
        if only_reports or injects_bug:
            code = code[:found.start()] + blank(code[found.start():end]) + code[end:]
    return code


def edits(source: str, code: str, start: int, end: int) -> Iterator[Edit]:
    negated = set()  # comparisons that are a whole condition
    for found in re.compile(r"\b(?:if|while) \(").finditer(code, start, end):
        first, last = found.end(), after_closing(code, found.end() - 1) - 1
        if re.search(r"[a-z]", code[first:last]):
            yield first, last, f"!({source[first:last]})"
            operators = list(OPERATOR.finditer(code, first, last))
            if len(operators) == 1 and operators[0][0] in ("==", "!="):
                negated.add(operators[0].start())
    for found in OPERATOR.finditer(code, start, end):
        if found.start() not in negated:
            yield found.start(), found.end(), SWAPS[found[0]]
    for found in STATEMENT_CALL.finditer(code, start, end):
        if code[after_closing(code, found.end() - 1)] == ";":
            yield found.start(1), found.start(1), "if (0) "


def mutants(file: str, source: str) -> list[Mutant]:
    code = mutable_code(source)
    seen: collections.Counter[tuple[str, str, str]] = collections.Counter()
    result = []
    for function in FUNCTION.finditer(code):
        for start, end, replacement in sorted(edits(source, code, *function.span(2))):
            head = source[source.rfind("\n", 0, start) + 1:start]
            before = (head + source[start:]).partition("\n")[0].strip()
            after = (head + replacement + source[end:]).partition("\n")[0].strip()
            change = (function[1], before, after)
            seen[change] += 1
            result.append(Mutant(file, *change, seen[change], source.count("\n", 0, start) + 1,
                                 (start, end, replacement)))
    return result
