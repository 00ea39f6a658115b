#!/usr/bin/env python3
"""test_careless.py [--seed N] [--count N] PROGRAM: seeded programs that call the C libraries as carelessly as their
headers allow; see careless/careless.h.

The programs are drawn from every function of the public headers. They call from four threads or an event loop, from
each callback and under their own mutex, through outages and expiries. None may hang, leak memory or a node, miss a
callback or write in an old tenure. A new function needs an action in careless/, or this test fails. CI runs a few seeds
under each sanitizer; for more, give a --seed and a --count."""

import os
import pathlib
import re
import subprocess
import sys

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [os.path.join(HERE, "..", "lib/python")]

import pandotest  # noqa: E402


def functions(path):
    text = re.sub(r"/\*.*?\*/", "", path.read_text(encoding="utf-8"), flags=re.S)
    return {name for name in re.findall(r"\b(pando_\w+)\(", text) if not name.endswith(("_fn", "_"))}


def knows_all(t, program):
    declared = set().union(*map(functions, HERE.parents[1].glob("*/include/pando/*.h")))
    symbols = subprocess.run(["nm", program], capture_output=True, text=True, check=True).stdout
    inline = functions(HERE / "careless/main.c")
    t.ok({"pando_get", "pando_grant_ask"} <= declared, "the headers are found")
    t.eq(sorted(declared - inline - set(re.findall(r" (pando_\w+)", symbols))), [],
         "functions without an action in tests/recipes/careless")


def programs(t, options):
    with t.server({"tickTime": 100, "maxSessionTimeout": 120000}) as server:
        done = subprocess.run([options.program, server.hosts, str(options.seed), str(options.count)],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    last = re.sub(r"(seed \d+\n)+", r"\1", done.stdout)
    print("".join("# %s\n" % line for line in last.splitlines()), end="")
    t.eq(done.returncode, 0, "status")


def main():
    def more(parser):
        parser.add_argument("program")
        parser.add_argument("--seed", type=int, default=10, help="of the first program")
        parser.add_argument("--count", type=int, default=8, help="of programs")
    options, server_class = pandotest.arguments(__doc__, more)
    runner = pandotest.Runner(options, server_class)
    runner.run("it knows every function of the headers", knows_all, options.program)
    runner.run("no program hangs, leaks, or writes in an old tenure", programs, options)
    runner.finish()


if __name__ == "__main__":
    main()
