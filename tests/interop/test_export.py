"""ZooKeeper starts on an export, whatever its settings say about the end of a snapshot."""

import shutil
import subprocess
import tempfile

import pytest

import pandotest

pytestmark = [pytest.mark.interop, pytest.mark.jars]

SETTINGS = [{"digest.enabled": "false"}, {"digest.enabled": "true"}]


@pytest.fixture(scope="module")
def export():
    if pandotest.ZooKeeper.missing():
        pandotest.skip("needs " + pandotest.ZooKeeper.missing())
    with tempfile.TemporaryDirectory(prefix="pando-export-") as export:
        yield export


@pytest.fixture(scope="module")
def zxid(t, export):
    """Of the last write that the export has."""
    with t.server() as server:
        with server.client() as client:
            zxid = client.call("create", "/kept", b"data").zxid
        server.terminate()
        subprocess.run([server.path, "--data", server.data, "--export-zookeeper", export], check=True,
                       stdout=subprocess.DEVNULL)
    return zxid


@pytest.mark.parametrize("settings", SETTINGS, ids=str)
def test_starts(t, export, zxid, settings):
    with pandotest.ZooKeeper(settings, start=False) as zookeeper:
        shutil.copytree(export, zookeeper.data)
        with zookeeper.start().client() as client:
            t.eq(client.must("get", "/kept")[0], b"data", "the node")
            t.ok(client.call("create", "/next").zxid > zxid, "zxids go on rising")
