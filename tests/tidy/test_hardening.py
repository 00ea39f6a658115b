#!/usr/bin/env python3
"""test_hardening.py [--fortified] FILE...: the built programs and libraries are hardened."""

import argparse
import os
import re
import subprocess
import sys


def missing(path, options):
    """The protections that the file lacks."""
    def readelf(*what):
        return subprocess.run(["readelf", "-W", *what, path], capture_output=True, text=True,
                              env=dict(os.environ, LC_ALL="C"), check=True).stdout

    elf = readelf("--file-header", "--program-headers", "--dynamic", "--dyn-syms")
    wanted = {
        "position independence": r"Type:\s+DYN",
        "RELRO": r"GNU_RELRO",
        "immediate binding": r"BIND_NOW|FLAGS_1.*\bNOW\b",
        "a stack that is not executable": r"GNU_STACK.* RW  ",
        "the stack protector": r"__stack_chk_fail",
    }
    if options.fortified and "GLIBC_" in elf:
        wanted["fortified calls"] = r"\b__\w+_chk\b"
    yield from (name for name, pattern in wanted.items() if not re.search(pattern, elf))
    # The linker drops CET's note unless the C library's start files have it too, so look for the instruction.
    with open(path, "rb") as binary:
        if "X86-64" in elf and binary.read().count(b"\xf3\x0f\x1e\xfa") < 20:
            yield "endbr64 at the entries of functions"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--fortified", action="store_true")
    parser.add_argument("files", nargs="+")
    options = parser.parse_args()
    findings = ["%s lacks %s" % (path, name) for path in options.files for name in missing(path, options)]
    print("\n".join(findings + ["%d files" % len(options.files)]))
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
