#!/usr/bin/env python3
"""Curator replaces its connection string with the addresses in /zookeeper/config, so after the members
have moved, those must be the new ones."""

import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(HERE), "lib/python")]

import ensemble  # noqa: E402
import jvm  # noqa: E402
import pandotest  # noqa: E402


def move(t):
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


def main():
    options, server_class = pandotest.arguments(__doc__)
    if jvm.missing("curator"):
        pandotest.skip("Curator is missing (package libcurator-framework-java)")
    runner = pandotest.Runner(options, server_class)
    runner.run("Curator follows members that have moved", move)
    runner.finish()


if __name__ == "__main__":
    main()
