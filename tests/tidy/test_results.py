#!/usr/bin/env python3
"""The totals, the resumption and the selection of tools/test, with a real meson and git."""

import os
import pathlib
import shutil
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
  'peer': ['true', 'store'],
  'bits-1': ['test -e mended', 'store'],
  'bits-2': ['test -e mended', 'store'],
}
  test(name, find_program('sh'), args: ['-c', f'echo @name@ >>ran; ' + row[0]], suite: row[1])
endforeach
"""
STORE = ["peer", "bits-1", "bits-2"]


def run(*words, exhaustive=""):
    env = {**os.environ, "PANDO_WAITING_SUITES": "proc", "PANDO_EXHAUSTIVE": exhaustive}
    done = subprocess.run(words, cwd=work, env=env, stdout=subprocess.PIPE, text=True, check=False)
    return done.returncode, done.stdout.splitlines()


def write(name, text=""):
    (work / name).parent.mkdir(parents=True, exist_ok=True)
    (work / name).write_text(text)


def resume(commit, *words, **options):
    """The tests that ran, and the status and the lines of the totals."""
    write("build/ran")
    run(TOOL, "run", commit, LOG, "--num-processes=1", *words, **options)
    with open(work / LOG, "a", encoding="utf-8") as log:
        log.write('\n{"name": "cut sho')
    return (work / "build/ran").read_text().splitlines(), *run(TOOL, "totals", commit, LOG)


def anew(commit, selection="--suite=store", **options):
    (work / LOG).unlink()
    return resume(commit, selection, **options)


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


def selection():
    (part,), status, lines = anew("a")
    assert status == 0 and lines[0].startswith("left out, with the store as in 1.0: ") and "peer" in lines[0], lines
    other = next(commit for commit in "bcdefgh" if anew(commit)[0] != [part])
    assert anew("a", exhaustive="1")[0] == STORE
    (work / "build/mended").unlink()
    assert anew("a")[:2] == ([part], 1)
    assert part in resume(other, "--suite=store")[0], "a part that has failed"
    for name in "store/new.c", "store/log.c":
        write(name, "changed")
        assert anew("a")[0] == STORE, name
        (work / name).unlink()
    write("store/log.c")
    shutil.rmtree(work / ".git")
    assert anew("a")[0] == STORE, "without the history"


with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
    work = pathlib.Path(folder)
    write("meson.build", PROJECT)
    write("store/log.c")
    write("tests/inputs.ini", "[the store]\ninputs = schema,\n  store\ntests = p*r\nsweeps = bits\n")
    run("sh", "-c", "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -m 1.0")
    write("tests/proc/released/releases.txt", "1.0 " + run("git", "rev-parse", "HEAD")[1][0])
    run("meson", "setup", "build")
    resumption()
    selection()
