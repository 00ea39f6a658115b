"""Completes the pages on the protocol from schema/*.def. A page asks for definitions with a block such as

    > Described in [wire.def](../schema/wire.def): `PANDO_RAISE`, `raise_request`, `compare` to `if_response`

which names constants, opcodes, enums and records, or ranges of one kind in the order of the file."""

from __future__ import annotations

import functools
import pathlib
import re
import runpy
import sys

from from_headers import item

SCHEMA = pathlib.Path(__file__).resolve().parents[1] / "schema"
REGION = re.compile(r"^> Described in \[(\w+\.def)\](.*(?:\n> .*)*)", re.M)


def entry(term: str, doc: str, indent: str = "") -> str:
    return item(term, re.sub(r"[<>*[]|^=", r"\\\g<0>", doc), indent)


@functools.cache
def definitions(file: str) -> dict[str, str]:
    """The Markdown of each, by its name."""
    module = runpy.run_path(str(SCHEMA / "gen.py"))["Module"](str(SCHEMA / file))
    found = {each.name: entry(f"`{each.name}` = {each.text}", each.doc) for each in module.consts}
    for enum in module.enums:
        if enum.name == "op":
            found.update({op.name: entry(f"opcode {op.value}, `{op.name}`", op.doc) for op in enum.values})
        else:
            values = [entry(f"{each.value} `{each.name}`", each.doc, "  ") for each in enum.values]
            found[enum.name] = entry(f"enum `{enum.name}`", enum.doc) + "\n\n" + "\n".join(values)
    for record in module.records:
        fields = [entry("optional " * each.optional + f"`{each.type_text} {each.name}`", each.doc, "  ")
                  for each in record.fields]
        found[record.name] = entry(f"record `{record.name}`", record.doc) + "\n\n" + "\n".join(fields)
    return found


def region(match: re.Match[str]) -> str:
    known = definitions(match[1])
    names, wanted = list(known), []
    for first, last in re.findall(r"`(\w+)`(?:[\s>]+to[\s>]+`(\w+)`)?", match[2]):
        last = last or first
        if first not in known or last not in names[names.index(first):]:
            sys.exit(f"{match[1]} has no definitions from {first} to {last}; correct the page in man/ that names them")
        wanted += names[names.index(first):names.index(last) + 1]
    return "\n\n".join(known[name] for name in wanted)


def expand(page: str) -> str:
    return REGION.sub(region, page)
