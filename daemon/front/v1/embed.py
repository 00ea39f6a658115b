#!/usr/bin/env python3
"""embed.py NAME INPUT... OUTPUT: writes a C header that holds the bytes of a file as the array NAME.

With several files, NAME is an array of {name, bytes, size}, where name is the file's without its directory."""

import pathlib
import sys


def array(name: str, source: pathlib.Path) -> str:
    data = source.read_bytes()
    lines = [",".join(map(str, data[at:at + 24])) + ",\n" for at in range(0, len(data), 24)]
    return f"static const unsigned char {name}[] = {{\n{''.join(lines)}}};\n"


def table(name: str, sources: list[pathlib.Path]) -> str:
    arrays = "".join(array(f"{name}_{i}", source) for i, source in enumerate(sources))
    rows = "".join(f'{{ "{source.name}", {name}_{i}, sizeof {name}_{i} }},\n' for i, source in enumerate(sources))
    members = "const char *name; const unsigned char *bytes; unsigned size;"
    return f"{arrays}static const struct {{ {members} }} {name}[] = {{\n{rows}}};\n"


def main(name: str, *paths: str) -> None:
    *sources, target = map(pathlib.Path, paths)
    target.write_text(array(name, sources[0]) if len(sources) == 1 else table(name, sources), encoding="ascii")


if __name__ == "__main__":
    main(*sys.argv[1:])
