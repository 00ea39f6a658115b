"""Curator replaces its connection string with the addresses in /zookeeper/config, so after the members
have moved, those must be the new ones."""

import os
import subprocess

import pytest

import ensemble
import jvm
import pandotest

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = [pytest.mark.interop, pytest.mark.jars]


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if jvm.missing("curator"):
        pandotest.skip("Curator is missing (package libcurator-framework-java)")


def test_move(t):
    """Curator follows members that have moved."""
    with ensemble.Ensemble(t.server_class) as e:
        with e[1].client() as client:
            client.must("create", "/value", b"before")
        for server in e:
            server.kill9()
        for server in e:
            server.ports = tuple(pandotest.free_port() for _ in range(3))
            server.port = server.ports[0]
        for server in e:
            server.start()
        e.wait_whole()
        # Curator starts at once, with one address. It may see the old list first.
        command = jvm.command(os.path.join(HERE, "Moving.java"), e[1].hosts)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as curator:
            def ask():
                print(file=curator.stdin, flush=True)
                return curator.stdout.readline().split()

            try:
                pandotest.wait_until(lambda: all(":%d" % s.port in ask()[0] for s in e), "the new addresses")
                e[1].kill9()
                with e.wait_leader().client() as client:
                    client.must("set", "/value", b"after")
                t.ok(pandotest.wait_until(lambda: ask()[1] == "after", "a read"), "Curator finds another member")
            finally:
                curator.kill()
