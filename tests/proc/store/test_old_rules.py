"""An old log entry is applied by the rules of its own feature version.

Each archive in ../released/levels holds a server that was killed at that version, and the tree that it served. Its
writes are only in the log, and some would have another result under later rules. --record LEVEL adds an archive, with
the last release that can run at that version as PANDO_PANDOD.
"""

import contextlib
import json
import pathlib
import tarfile
import tempfile

import pytest

import pandotest
import releases
import web
from command import pando
from datadir import USER, snapshot
from logins import SUPER_DIGEST, digest_id
from zkwire import ALL, CONTAINER, OK, READ, acl_world

FOLDER = pathlib.Path(releases.FOLDER, "levels")
SETTINGS = {SUPER_DIGEST: digest_id(USER), "stateIntervalMs": 3600000, "maxSessionTimeout": 600000}
TEMPLATE = 259


def tree_of(server):
    return json.loads(json.dumps(snapshot(server, ["/zookeeper/config"]), default=bytes.hex))


def write(server, level, gateway):
    """The comments give the version from which each result differs."""
    def as_super(line):
        assert pando(server, *line.split(), PANDO_AUTH="digest:" + USER)[0] == 0, line

    def accepts(call, **body):
        return gateway.request("POST", "/v3/" + call, body=json.dumps(body)).status == 200

    client = server.client(timeout=600000)
    client.call("create", "/container", flags=CONTAINER)  # 2
    client.call("create", "/sasl", acl=[(ALL, "sasl", "ann")])  # 4
    client.call("create", "/x509", acl=[(ALL, "x509", "")])  # 6
    if level < 6:
        client.must("create", "/zookeeper/keyspaces")  # 6
    client.call("create", "/any", acl=[(ALL, "role", "any")])  # 8
    client.call("create", "/template", flags=TEMPLATE)  # 11
    client.must("create", "/closed", acl=[(ALL, "ip", "127.0.0.1")])
    as_super("create -p /closed/heir/child")  # 11
    if level >= 8:
        for line in "grant team all /any", "grant team all /etcd", "bind team ip:127.0.0.1", "mode dry-run":
            as_super("access " + line)
        assert (client.err("create", "/any/child") == OK) == (level >= 9)
        pandotest.wait_until(lambda: accepts("kv/put", key="YQ=="), "a key")
        as_super("acl set -R /etcd world:anyone:r")
        assert accepts("lease/grant", TTL=86400) == (level >= 10)
    if level >= 10:
        as_super("access mode enforce")
        assert accepts("lease/grant", TTL=86400)  # 12
        as_super("access mode dry-run")
    client.must("create", "/last", acl=acl_world(READ))
    return client


def record(t, level):
    gateway = web.Port()
    settings = {**SETTINGS, "entryLevel": level, "etcdAddress": gateway.address, "history.enable": "false"}
    with t.server(settings) as server:
        with contextlib.closing(write(server, level, gateway).sock):
            expected = pathlib.Path(server.folder, "expected.json")
            expected.write_text(json.dumps(tree_of(server)))
            server.kill9()
        FOLDER.mkdir(exist_ok=True)
        with tarfile.open(FOLDER / f"{level}.tar.xz", "x:xz") as archive:
            for path, name in (expected, expected.name), (server.data, "data"):
                archive.add(path, name, filter=anonymous)


def anonymous(info):
    info.uid = info.gid = info.mtime = 0
    info.uname = info.gname = ""
    return info


@pytest.mark.when(is_recording=False)
@pytest.mark.parametrize("level", range(1, 13))
def test_opens(t, level):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        with tarfile.open(FOLDER / f"{level}.tar.xz") as archive:
            archive.extractall(folder)
        with t.server(SETTINGS, folder=folder) as server:
            expected, tree = json.loads(pathlib.Path(folder, "expected.json").read_text()), tree_of(server)
            t.eq([path for path in sorted({*tree, *expected}) if tree.get(path) != expected.get(path)], [],
                 "the nodes that differ")
            t.eq(pando(server, "create", "-p", "/new/node"), (0, "/new/node\n"), "a write by today's rules")


@pytest.mark.when(is_recording=True)
def test_record(t):
    t.checked(record, t, int(t.options.record))
