#!/usr/bin/env python3
"""The totals and the resumption of tools/test, on what a real meson logs."""

import pathlib
import subprocess
import tempfile

TOOL = pathlib.Path(__file__).resolve().parents[2] / "tools/test_results.py"
PROJECT = """project('pando')
sh = find_program('sh')
test('good one', sh, args: ['-c', 'echo "ok 1 - mounts # SKIP not root"'], suite: 'long')
test('bad', sh, args: ['-c', 'test -e mended'], suite: ['long', 'big'])
test('absent', sh, args: ['-c', 'echo SKIPPED: no Java; exit 77'], suite: 'long')
test('other', sh, args: ['-c', 'true'])
"""


def run(*words):
    done = subprocess.run(words, cwd=work, stdout=subprocess.PIPE, text=True, check=False)
    return done.returncode, done.stdout.splitlines()


def resume():
    names = run(TOOL, "pending", "build/meson-logs/all.json", "--suite=long")[1]
    run("meson", "test", "-C", "build", *names)
    with open(logs / "all.json", "a", encoding="utf-8") as log:
        log.write((logs / "testlog.json").read_text() + '{"name": "cut sho\n')
    return names, *run(TOOL, "totals", "build/meson-logs/all.json")


with tempfile.TemporaryDirectory(prefix="pando-test-") as work:
    logs = pathlib.Path(work, "build/meson-logs")
    pathlib.Path(work, "meson.build").write_text(PROJECT)
    run("meson", "setup", "build")
    ran, status, lines = resume()
    assert (ran, status, lines[-1]) == (["good one", "bad", "absent"], 1, "1 passed, 1 failed, 1 skipped"), lines
    assert {"skipped: good one (build), mounts: not root", "skipped: absent (build): no Java"} < set(lines), lines
    (logs.parent / "mended").touch()
    ran, status, lines = resume()
    assert (ran, status, lines[-1]) == (["bad", "absent"], 0, "2 passed, 0 failed, 1 skipped"), lines
    assert run(TOOL, "totals", logs / "all.json", logs / "missing.json")[0] == 1
