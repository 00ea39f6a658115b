"""A sweep runs in parts, which meson names with PANDO_PART=K/N. Without that it runs whole."""

import os


def part(items):
    """Every Nth of them, from the Kth on."""
    number, count = map(int, os.environ.get("PANDO_PART", "1/1").split("/"))
    return list(items)[number - 1::count]
