#!/usr/bin/env python3
"""embed.py NAME INPUT OUTPUT: writes a C header that holds the bytes of a file as the array NAME."""

import pathlib
import sys


def main(name: str, source: str, target: str) -> None:
    data = pathlib.Path(source).read_bytes()
    lines = [",".join(map(str, data[at:at + 24])) + ",\n" for at in range(0, len(data), 24)]
    text = f"static const unsigned char {name}[] = {{\n{''.join(lines)}}};\n"
    pathlib.Path(target).write_text(text, encoding="ascii")


if __name__ == "__main__":
    main(*sys.argv[1:])
