#!/usr/bin/env python3
"""Builds go_client.go on Debian's go-zookeeper, without a network, and runs it against a server."""

import os
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(HERE), "lib")]

import pandotest  # noqa: E402

GOPATH = "/usr/share/gocode"
PATIENCE = 120


def build(directory):
    program = os.path.join(directory, "go_client")
    env = dict(os.environ, GO111MODULE="off", GOPATH=GOPATH, GOPROXY="off", GOFLAGS="", CGO_ENABLED="0",
               GOCACHE=os.environ.get("PANDO_GO_CACHE", os.path.join(directory, "cache")))
    subprocess.run(["go", "build", "-o", program, os.path.join(HERE, "go_client.go")], env=env, check=True)
    return program


def go_client(t):
    with tempfile.TemporaryDirectory() as directory, t.server() as server:
        lines = subprocess.run([build(directory), server.hosts], stdout=subprocess.PIPE, text=True,
                               timeout=PATIENCE, check=True).stdout.splitlines()
    t.eq(lines.pop(), "done", "the last line")
    for line in lines:
        # This version of the library cannot parse the srvr of ZooKeeper 3.6 and later.
        t.ok(line.startswith("ok ") or (t.real and "FLWSrvr" in line), line)


def main():
    options, server_class = pandotest.arguments(__doc__)
    if shutil.which("go") is None or not os.path.isdir(os.path.join(GOPATH, "src/github.com/samuel/go-zookeeper")):
        pandotest.skip("the Go client needs the packages golang-go and golang-github-samuel-go-zookeeper-dev")
    runner = pandotest.Runner(options, server_class)
    runner.run("go-zookeeper", go_client)
    runner.finish()


if __name__ == "__main__":
    main()
