"""Builds Go programs, each with the modules of the go.mod above it. Go's own cache keeps the compiled libraries."""

import fcntl
import os
import pathlib
import shutil
import subprocess

import pandotest


def _go(source, *words):
    """One at a time, or tests that start together would all compile the same libraries."""
    with open(__file__, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run(["go", *words, source.name], cwd=source.parent, env={**os.environ, "CGO_ENABLED": "0"},
                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True)


def need(*sources):
    """Fetches what they import, or skips the test. Call it before entering a network of the test's own."""
    if shutil.which("go") is None:
        pandotest.skip("the Go programs need Go 1.27 in the PATH")
    for source in map(pathlib.Path, sources):
        try:
            _go(source, "list")
        except subprocess.CalledProcessError as error:
            pandotest.skip(f"the modules of {source.name} could not be fetched: {error.output[-600:]}")


def build(source, directory, modfile=None):
    """The path of the program. A modfile stands in for the go.mod."""
    source = pathlib.Path(source)
    program = os.path.abspath(os.path.join(directory, source.stem))
    try:
        _go(source, "build", "-gcflags=all=-dwarf=false", "-ldflags=-s", *([f"-modfile={modfile}"] if modfile else []),
            "-o", program)
    except subprocess.CalledProcessError as error:
        error.add_note(error.output)
        raise
    return program
