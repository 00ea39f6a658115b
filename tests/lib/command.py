"""Runs the pando command in an environment without PANDO_ variables."""

import os
import subprocess

import pandotest

TOOL = os.path.abspath(os.environ.get("PANDO_TOOL", os.path.join(pandotest.ROOT, "build", "tools", "pando")))
PATIENCE = 300


def environment(**variables):
    return dict({key: value for key, value in os.environ.items() if not key.startswith("PANDO_")}, **variables)


def pando(*words, cwd=None, **variables):
    """(exit status, standard output and error as one text)"""
    done = subprocess.run([TOOL, *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          cwd=cwd, env=environment(**variables), timeout=PATIENCE, check=False)
    return done.returncode, done.stdout.decode(errors="replace")


def expect(t, result, status, *texts):
    t.ok(result[0] == status and all(text in result[1] for text in texts),
         "expected status %d and %r, got %r" % (status, texts, result))
