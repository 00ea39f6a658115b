#!/usr/bin/env python3
"""The totals and the resumption of tools/test, with a real meson."""

import os
import pathlib
import subprocess
import tempfile

TOOL = pathlib.Path(__file__).resolve().parents[2] / "tools/test_results.py"
LOG = "build/meson-logs/all.json"
PROJECT = """project('pando')
foreach name, row : {
  'good one': ['echo "ok 1 - mounts # SKIP not root"', 'long'],
  'bad': ['test -e mended', ['long', 'big']],
  'absent': ['echo SKIPPED: no Java; exit 77', ['long', 'proc']],
  'other': ['true', []],
  'fatal': ['kill -9 $PPID', []],
}
  test(name, find_program('sh'), args: ['-c', f'echo @name@ >>ran; ' + row[0]], suite: row[1])
endforeach
"""


def run(*words):
    env = {**os.environ, "PANDO_WAITING_SUITES": "proc"}
    done = subprocess.run(words, cwd=work, env=env, stdout=subprocess.PIPE, text=True, check=False)
    return done.returncode, done.stdout.splitlines()


def write(name, text=""):
    (work / name).parent.mkdir(parents=True, exist_ok=True)
    (work / name).write_text(text)


def resume(commit, *words):
    """The tests that ran, and the status and the lines of the totals."""
    write("build/ran")
    run(TOOL, "run", commit, LOG, "--num-processes=1", *words)
    with open(work / LOG, "a", encoding="utf-8") as log:
        log.write('\n{"name": "cut sho')
    return (work / "build/ran").read_text().splitlines(), *run(TOOL, "totals", commit, LOG)


def resumption():
    ran, status, lines = resume("a", "--suite=long")
    assert (ran, status, lines[-1]) == (["absent", "good one", "bad"], 1, "1 passed, 1 failed, 1 skipped"), (ran, lines)
    assert {"skipped: good one (build), mounts: not root", "skipped: absent (build): no Java"} < set(lines), lines
    write("build/mended")
    ran, status, lines = resume("b", "--suite=long")
    assert (ran, status, lines[-1]) == (["absent", "bad"], 0, "2 passed, 0 failed, 1 skipped"), lines
    assert [line for line in lines if "commit" in line] == ["passed at another commit, a (build): good one"], lines
    assert run(TOOL, "totals", "b", LOG, "build/meson-logs/missing.json")[0] == 1
    assert resume("b", "other")[:2] == (["other"], 0)
    assert resume("b", "fatal")[:2] == (["fatal"], 1)


with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
    work = pathlib.Path(folder)
    write("meson.build", PROJECT)
    run("meson", "setup", "build")
    resumption()
