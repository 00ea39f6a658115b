"""Builds go_client.go and runs it against a server."""

import os
import subprocess
import tempfile

import pytest

import golang

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = pytest.mark.interop

PATIENCE = 120


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    golang.need(os.path.join(HERE, "go_client.go"))


def test_go_client(t):
    """go-zookeeper."""
    with tempfile.TemporaryDirectory() as directory, t.server() as server:
        program = golang.build(os.path.join(HERE, "go_client.go"), directory)
        lines = subprocess.run([program, server.hosts], stdout=subprocess.PIPE, text=True,
                               timeout=PATIENCE, check=True).stdout.splitlines()
    t.eq(lines.pop(), "done", "the last line")
    for line in lines:
        # This version of the library cannot parse the srvr of ZooKeeper 3.6 and later.
        t.ok(line.startswith("ok ") or (t.real and "FLWSrvr" in line), line)
