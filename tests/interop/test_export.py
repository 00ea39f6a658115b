#!/usr/bin/env python3
"""ZooKeeper starts on an export, whatever its settings say about the end of a snapshot."""

import os
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import pandotest  # noqa: E402

SETTINGS = [{"digest.enabled": "false"}, {"digest.enabled": "true"}]


def starts(t, export, zxid, settings):
    with pandotest.ZooKeeper(settings, start=False) as zookeeper:
        shutil.copytree(export, zookeeper.data)
        with zookeeper.start().client() as client:
            t.eq(client.must("get", "/kept")[0], b"data", "the node")
            t.ok(client.call("create", "/next").zxid > zxid, "zxids go on rising")


def main():
    runner = pandotest.Runner(*pandotest.arguments(__doc__))
    if pandotest.ZooKeeper.missing():
        pandotest.skip("needs " + pandotest.ZooKeeper.missing())
    with tempfile.TemporaryDirectory(prefix="pando-export-") as export, runner.server() as server:
        with server.client() as client:
            zxid = client.call("create", "/kept", b"data").zxid
        server.terminate()
        subprocess.run([server.path, "--data", server.data, "--export-zookeeper", export], check=True,
                       stdout=subprocess.DEVNULL)
        for settings in SETTINGS:
            runner.run("with %s" % settings, starts, export, zxid, settings)
    runner.finish()


if __name__ == "__main__":
    main()
