#!/usr/bin/env python3
"""The runner of the Python tests counts a case as passed only if it checked something."""

import contextlib
import io
import os
import pathlib
import sys
import types

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import pandotest  # noqa: E402


def outcome(*cases):
    """The exit status and the totals of these cases, against ZooKeeper."""
    t = pandotest.Runner(types.SimpleNamespace(only=None), types.SimpleNamespace(real=True))
    with contextlib.redirect_stdout(io.StringIO()) as out:
        for case in cases:
            t.run("a case", case)
        try:
            t.finish()
        except SystemExit as end:
            return end.code, out.getvalue().splitlines()[-1].partition(" (")[0]


assert outcome(lambda t: None) == (1, "0 passed, 1 failed, 0 skipped")
assert outcome(lambda t: pandotest.count_check()) == (0, "1 passed, 0 failed, 0 skipped")
assert outcome(lambda t: t.ok(True, ""), lambda t: t.only_pandod()) == (0, "1 passed, 0 failed, 1 skipped")
assert outcome(lambda t: t.only_pandod()) == (pandotest.SKIP, "0 passed, 0 failed, 1 skipped")
assert outcome(lambda t: t.ok(False, "") or t.skip("too late")) == (1, "0 passed, 1 failed, 0 skipped")
for in_ci, wanted in ("", (0, "1 passed, 0 failed, 1 skipped")), ("1", (1, "1 passed, 1 failed, 0 skipped")):
    os.environ["PANDO_CI"] = in_ci
    assert outcome(lambda t: pandotest.lacks_privilege("not root"), lambda t: t.ok(True, "")) == wanted
