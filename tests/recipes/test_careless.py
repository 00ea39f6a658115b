"""Seeded programs that call the C libraries as carelessly as their
headers allow; see careless/careless.h.

The programs are drawn from every function of the public headers. They call from four threads or an event loop, from
each callback and under their own mutex, through outages and expiries. None may hang, leak memory or a node, miss a
callback or write in an old tenure. A new function needs an action in careless/, or this test fails. CI runs a few seeds
under each sanitizer; for more, --set its seed and its count."""

import pathlib
import re
import subprocess

import pytest

import built
from variants import Variant

HERE = pathlib.Path(__file__).resolve().parent

OPTIONS = {
    "seed": 10,  # of the first program
    "count": 8,  # of programs
}
VARIANTS = [
    Variant("plain", pytest.mark.asan, pytest.mark.tsan, pytest.mark.threads),
    Variant("long", pytest.mark.long, count=1000),
]
PROGRAM = built.target("tests/recipes/recipes_careless")


def functions(path):
    text = re.sub(r"/\*.*?\*/", "", path.read_text(encoding="utf-8"), flags=re.S)
    return {name for name in re.findall(r"\b(pando_\w+)\(", text) if not name.endswith(("_fn", "_"))}


@pytest.fixture
def program():
    return PROGRAM


def test_knows_all(t, program):
    """It knows every function of the headers."""
    declared = set().union(*map(functions, HERE.parents[1].glob("*/include/pando/*.h")))
    symbols = subprocess.run(["nm", program], capture_output=True, text=True, check=True).stdout
    inline = functions(HERE / "careless/main.c")
    t.ok({"pando_get", "pando_grant_ask"} <= declared, "the headers are found")
    t.eq(sorted(declared - inline - set(re.findall(r" (pando_\w+)", symbols))), [],
         "functions without an action in tests/recipes/careless")


def test_programs(t, options):
    """No program hangs, leaks, or writes in an old tenure."""
    with t.server({"tickTime": 100, "maxSessionTimeout": 120000}) as server:
        done = subprocess.run([PROGRAM, server.hosts, str(options.seed), str(options.count)],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    last = re.sub(r"(seed \d+\n)+", r"\1", done.stdout)
    print("".join("# %s\n" % line for line in last.splitlines()), end="")
    t.eq(done.returncode, 0, "status")
