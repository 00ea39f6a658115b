"""ZooKeeper's Java client parses /zookeeper/config, and zkCli.sh sends it back with reconfig -file."""

import os
import subprocess

import pytest

import jvm
import pandotest

pytestmark = [pytest.mark.interop, pytest.mark.jars]


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if jvm.missing():
        pandotest.skip("zkCli.sh is missing (package zookeeper)")


def test_round_trip(t):
    """reconfig -file with a line that had no election port.

    zkCli parses the file with the class that Curator uses for the znode, and rejects equal ports."""
    settings = {"server.1": "127.0.0.1:%d" % pandotest.free_port(), "standaloneEnabled": "false",
                "reconfigEnabled": "true", "skipACL": "yes"}
    with t.server(settings) as server, server.client() as client:
        text = client.must("get", "/zookeeper/config")[0].decode()
        added = "server.2=127.0.0.1:%d:%d:participant;127.0.0.1:%d" % tuple(pandotest.free_port() for _ in range(3))
        path = os.path.join(server.folder, "members.cfg")
        with open(path, "w", encoding="ascii") as out:
            out.write(added + "\n" + text)
        done = subprocess.run(jvm.zkcli("-server", server.hosts, "reconfig", "-file", path), cwd=server.folder,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=240, check=False)
        t.ok("Committed new configuration" in done.stdout, "zkCli's output: %s" % done.stdout[-2000:])
        after = client.must("get", "/zookeeper/config")[0].decode()
        t.eq(after.splitlines()[:-1], [text.splitlines()[0], added.partition(";")[0]],
             "the members, without client addresses since one has none")
