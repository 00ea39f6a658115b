"""The built programs and libraries have the flags of tools/hardening."""

import os
import re
import subprocess

import pytest

import built

pytestmark = pytest.mark.no_asan
FILES = [built.PANDOD, built.TOOL, built.library("libclient", "pando"), built.library("recipes", "pando-recipes")]


def missing(path, is_fortified):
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
    if is_fortified and "GLIBC_" in elf:
        wanted["fortified calls"] = r"\b__\w+_chk\b"
    yield from (name for name, pattern in wanted.items() if not re.search(pattern, elf))
    # The linker drops CET's note unless the C library's start files have it too, so look for the instruction.
    with open(path, "rb") as binary:
        if "X86-64" in elf and binary.read().count(b"\xf3\x0f\x1e\xfa") < 20:
            yield "endbr64 at the entries of functions"


@pytest.mark.parametrize("path", FILES, ids=["pandod", "pando", "libpando", "libpando-recipes"])
def test_is_hardened(path):
    is_fortified = built.option("optimization") not in ("0", "plain") and built.features()["no sanitizer"]
    assert list(missing(path, is_fortified)) == []
