"""Compares what a command printed with what a document shows."""

import re

NUMBER = r"\b[0-9a-f]+-[0-9a-f]{6}\b|0x[0-9a-f]+|\b[0-9a-f]{8,}\b|\d+(?:[.,]\d+)*(?: ?(?:[kKMG]i?B|B|[mu]?s)\b)?"


def masked(text, varying):
    """Hides what varies. Column widths depend on the port numbers, so runs of blanks count as one."""
    for word in varying:
        text = re.sub(NUMBER if word == "numbers" else rf"(?<![\w-]){re.escape(word)}(?![\w-])", "\0", text)
    return re.sub(r"[ \t]+", " ", text)


def matches(expected, output, varying):
    expected, output = masked(expected, varying), masked(output, varying)
    return re.fullmatch(".*?".join(map(re.escape, expected.split("..."))), output, re.S)
