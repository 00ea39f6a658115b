#!/usr/bin/env python3
"""Builds go_client.go and runs it against a server."""

import os
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(HERE), "lib/python")]

import golang  # noqa: E402
import pandotest  # noqa: E402

PATIENCE = 120


def go_client(t):
    with tempfile.TemporaryDirectory() as directory, t.server() as server:
        program = golang.build(os.path.join(HERE, "go_client.go"), directory)
        lines = subprocess.run([program, server.hosts], stdout=subprocess.PIPE, text=True,
                               timeout=PATIENCE, check=True).stdout.splitlines()
    t.eq(lines.pop(), "done", "the last line")
    for line in lines:
        # This version of the library cannot parse the srvr of ZooKeeper 3.6 and later.
        t.ok(line.startswith("ok ") or (t.real and "FLWSrvr" in line), line)


def main():
    options, server_class = pandotest.arguments(__doc__)
    golang.need(os.path.join(HERE, "go_client.go"))
    runner = pandotest.Runner(options, server_class)
    runner.run("go-zookeeper", go_client)
    runner.finish()


if __name__ == "__main__":
    main()
