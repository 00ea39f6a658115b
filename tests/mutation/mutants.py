"""One-line mutations of C source, found by its tokens alone. The compiler rejects those that make no sense."""
import random
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Iterator

TOKEN = re.compile(r"""(?P<skipped>\s+|/\*.*?\*/|//[^\n]*|\#(?:\\\n|[^\n])*)
                       |"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+
                       |<<=|>>=|->|\+\+|--|<<|>>|&&|\|\||[-+*/%&|^<>=!]=|.""", re.VERBOSE | re.DOTALL)
REPLACEMENTS = {"<": "<=", "<=": "<", ">": ">=", ">=": ">", "==": "!=", "!=": "==", "&&": "||", "||": "&&",
                "+": "-", "+=": "-=", "-=": "+=", "true": "false", "false": "true", "!": "", "0": "1", "1": "0"}
OPENING, CLOSING = ("(", "[", "{"), (")", "]", "}")
CONTROL = ("if", "for", "while", "switch", "rt_list_each", "each_attempt", "json_array_foreach",
           "json_object_foreach")
NOT_MUTATED = ("ASSERT", "UNREACHABLE", "_Static_assert")


@dataclass(frozen=True)
class Token:
    text: str
    start: int

    @property
    def end(self) -> int:
        return self.start + len(self.text)


@dataclass(frozen=True)
class Statement:
    """A simple statement, or the keyword and parenthesis that head a compound one."""
    tokens: list[Token]
    in_block: bool  # False for the body of an `if` or a loop without braces


@dataclass(frozen=True)
class Mutant:
    file: str
    line: int
    before: str  # the whole line
    after: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}\n  - {self.before.strip()}\n  + {self.after.strip()}"

    def applied_to(self, source: str) -> str:
        lines = source.split("\n")
        lines[self.line - 1] = self.after
        return "\n".join(lines)


def after_group(tokens: list[Token], at: int) -> int:
    """The index after the token at `at`, and if that opens a bracket, after the one that closes it."""
    depth = 0
    while True:
        depth += (tokens[at].text in OPENING) - (tokens[at].text in CLOSING)
        at += 1
        if depth == 0:
            return at


def find_outside_brackets(tokens: list[Token], at: int, texts: tuple[str, ...]) -> int:
    while at < len(tokens) and tokens[at].text not in texts:
        at = after_group(tokens, at)
    return at


def body_statements(tokens: list[Token]) -> Iterator[Statement]:
    at = 1
    while at < len(tokens):
        first = tokens[at].text
        if first in ("{", "}", ";", "else", "do"):
            at += 1
        elif first == "case" or tokens[at + 1].text == ":":
            at = find_outside_brackets(tokens, at, (":",)) + 1
        else:
            end = after_group(tokens, at + 1) if first in CONTROL else find_outside_brackets(tokens, at, (";",)) + 1
            # The `while` that ends a `do` loop has no place for a probe.
            if not (first == "while" and tokens[end].text == ";" and tokens[at - 1].text in ("}", ";")):
                yield Statement(tokens[at:end], tokens[at - 1].text in ("{", "}", ";"))
            at = end


def statements(source: str) -> Iterator[Statement]:
    """Those of all functions, in order."""
    tokens = [Token(m.group(), m.start()) for m in TOKEN.finditer(source) if m.lastgroup is None]
    at = find_outside_brackets(tokens, 0, ("{",))
    while at < len(tokens):
        end = after_group(tokens, at)
        if tokens[at - 1].text == ")":
            yield from body_statements(tokens[at:end])
        at = find_outside_brackets(tokens, end, ("{",))


def is_deletable(tokens: list[Token]) -> bool:
    """Whether it is a call, an assignment, a `break`, a `continue` or a bare `return`; not a declaration."""
    first, second = tokens[0].text, tokens[1].text
    if first == "return":
        return second == ";"
    return first not in CONTROL and not (first.isidentifier() and (second.isidentifier() or second == "*"))


def edits(statement: Statement, source: str) -> Iterator[tuple[int, int, str]]:
    """Each is the start and end of a range of the source, and its replacement."""
    tokens = statement.tokens
    if tokens[0].text in NOT_MUTATED:
        return
    if is_deletable(tokens):
        yield tokens[0].start, tokens[-1].end, ";"
    if tokens[0].text == "if":
        start, end = tokens[2].start, tokens[-1].start
        yield start, end, f"({source[start:end]}) && false"
    for i, token in enumerate(tokens):
        if token.text in REPLACEMENTS:
            yield token.start, token.end, REPLACEMENTS[token.text]
        if token.text == "-" and source[token.end] == " ":
            yield token.start, token.end, "+"
        if token.text in ("&&", "||"):
            stop = find_outside_brackets(tokens, i + 1, (token.text, "||", "?", ":", ",", ";") + CLOSING)
            yield token.start, tokens[stop - 1].end, ""


def mutants_by_line(file: str, source: str) -> dict[int, list[Mutant]]:
    found: dict[int, list[Mutant]] = {}
    for statement in statements(source):
        for start, end, text in edits(statement, source):
            if "\n" in source[start:end]:
                continue
            left, right = source.rfind("\n", 0, start) + 1, source.find("\n", end)
            line = source.count("\n", 0, start) + 1
            mutant = Mutant(file, line, source[left:right], source[left:start] + text + source[end:right])
            found.setdefault(line, []).append(mutant)
    return found


def draw(root: Path, files: list[str], seed: int) -> list[Mutant]:
    """One random mutant of every line that has any, in a random order."""
    rng = random.Random(seed)
    mutants = [rng.choice(choices) for file in sorted(files)
               for choices in mutants_by_line(file, (root / file).read_text()).values()]
    rng.shuffle(mutants)
    return mutants


def relocate(root: Path, mutant: Mutant) -> Mutant | None:
    """The same mutation in a source that has been edited since; None if its line is gone."""
    lines = (root / mutant.file).read_text().split("\n") if (root / mutant.file).exists() else []
    same = [number for number, text in enumerate(lines, 1) if text == mutant.before]
    if not same:
        return None
    return Mutant(mutant.file, min(same, key=lambda number: abs(number - mutant.line)), mutant.before, mutant.after)


def with_probes(source: str, probes: dict[int, int]) -> str:
    """`probes` maps lines to numbers. Every statement on such a line first calls mutation_probe(number)."""
    pieces, copied = ["void mutation_probe(unsigned);\n#line 1\n"], 0
    for statement in statements(source):
        start = statement.tokens[0].start
        first = source.count("\n", 0, start) + 1
        last = first + source.count("\n", start, statement.tokens[-1].end)
        calls = ", ".join(f"mutation_probe({probes[line]})" for line in range(first, last + 1) if line in probes)
        if calls:
            pieces += [source[copied:start], f"{calls}; " if statement.in_block else f"if ({calls}, 0) {{}} else "]
            copied = start
    return "".join(pieces) + source[copied:]
