"""The totals and the resumption of tools/test, with a real meson."""

import subprocess

import pytest

import built

pytestmark = pytest.mark.long

TOOL = built.ROOT / "tools/test_results.py"
LOG = "build/meson-logs/all.json"
PROJECT = """project('pando')
foreach name, row : {
  'good one': ['true', 'long'],
  'bad': ['test -e mended', ['long', 'no_asan']],
  'absent': ['echo SKIPPED: no Java; exit 77', 'long'],
  'other': ['true', []],
  'fatal': ['kill -9 $PPID', []],
}
  test(name, find_program('sh'), args: ['-c', f'echo @name@ >>ran; ' + row[0]], suite: row[1])
endforeach
"""


def test_resumption(tmp_path):
    def run(*words):
        done = subprocess.run(words, cwd=tmp_path, stdout=subprocess.PIPE, text=True, check=False)
        return done.returncode, done.stdout.splitlines()

    def resume(commit, *words):
        """The tests that ran, and the status and the lines of the totals."""
        (tmp_path / "build/ran").write_text("")
        run(TOOL, "run", commit, LOG, "--num-processes=1", *words)
        with open(tmp_path / LOG, "a", encoding="utf-8") as log:
            log.write('\n{"name": "cut sho')
        return sorted((tmp_path / "build/ran").read_text().splitlines()), *run(TOOL, "totals", commit, LOG)

    (tmp_path / "meson.build").write_text(PROJECT)
    run("meson", "setup", "build")
    ran, status, lines = resume("a", "--suite=long")
    assert (ran, status, lines[-1]) == (["absent", "bad", "good one"], 1, "1 passed, 1 failed, 1 skipped"), (ran, lines)
    assert "skipped: absent (build): no Java" in lines, lines
    (tmp_path / "build/mended").touch()
    ran, status, lines = resume("b", "--suite=long")
    assert (ran, status, lines[-1]) == (["absent", "bad"], 0, "2 passed, 0 failed, 1 skipped"), lines
    assert [line for line in lines if "commit" in line] == ["passed at another commit, a (build): good one"], lines
    assert run(TOOL, "totals", "b", LOG, "build/meson-logs/missing.json")[0] == 1
    assert resume("b", "other")[:2] == (["other"], 0)
    assert resume("b", "fatal")[:2] == (["fatal"], 1)
