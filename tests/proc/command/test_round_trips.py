"""A command that reads many nodes does not wait for each of them, so it stays quick from far away."""

import json
import pathlib

import pytest

import command_meter
import consul_cluster
import pandotest
import web
import zkwire
from command import Tool
from consul_cluster import b64

pytestmark = pytest.mark.slow

COUNT = 500
# The most round trips, and the command. The limits leave room for a socket's buffer that splits a batch. `config
# protect` reads one record's layers in turn, and the rollback's record has 100.
COMMANDS = """
20 ephemerals /locks
20 locks /locks
20 locks /election
20 holders /election
40 holders --metrics {locks}
40 locks /etcd
40 locks /consul
40 holders /etcd/election
40 why /election
40 why /etcd/election
20 ls -l /tree
20 ls --data /tree
20 ls -R /tree
20 tree -v /tree
20 find /tree
20 count /tree
40 du /tree
40 dump /tree
40 dump /consul
40 log -r /tree
40 diff --from {start} /tree
40 tree --at now /tree
40 history /tree
40 service list /services
40 service list /services web
40 quota get
40 keyspace list
40 config history
40 config diff 1
40 config render
40 config rollback --all 1
130 config protect
40 config prune --keep 1
40 key rotate --keyring ring /tree
40 cp -r /tree /copy
40 mv /copy /moved
40 acl set -R /moved world:anyone:cdrw
40 delete -r /moved
50 undo -n /moved
40 load --replace dump
50 restore -n --at {start} /tree
50 undo -n --since {start} /tree
50 undo -n --since {start} /tree/*
50 undo -n {sets}
50 undo -n --since {start} /jobs
40 delete -r -f /etcd/locks
"""


def measure(t, server, most, words):
    cost = command_meter.measure(server, words)
    print(f"# {cost.trips} round trips: {' '.join(words)[:50]}")
    t.eq(cost.status, 0, "the status")
    t.ok(cost.trips <= most, f"{cost.trips} round trips")


def fill_tree(tool, client):
    for top in "/tree", "/locks", "/election", "/services", "/services/web", "/jobs", "/limited":
        start = client.call("create", top, b"").zxid
    for i in range(COUNT):
        client.must("multi", [("create", path, b"") for path in
                              (f"/tree/{i}", f"/tree/{i}/x", f"/locks/{i}", f"/services/s{i}", f"/limited/{i}")])
        for path in f"/locks/{i}/lock-", "/election/latch-":
            client.must("create", path, b"me", zkwire.OPEN_ACL, zkwire.EPHEMERAL | zkwire.SEQUENTIAL)
        for name in "web", f"s{i}":
            instance = {"name": name, "id": str(i), "address": "127.0.0.1", "port": 80, "serviceType": "DYNAMIC"}
            client.must("create", f"/services/{name}/{i}", json.dumps(instance).encode())
        with tool.server.client() as writer:
            writer.must("multi", [("create", f"/jobs/{i}", b"")])
    sets = client.call("multi", [("set", f"/limited/{i}", b"v") for i in range(COUNT)]).zxid
    tool.must("shell", data="".join(f"quota set -N 9 /limited/{i}\nconfig set layer{i % 100} k={i}\n"
                                    for i in range(COUNT)).encode())
    tool.run("key", "new", "ring")
    pathlib.Path(tool.server.folder, "dump").write_text(tool.must("dump", "/tree"))
    return {"start": hex(start), "sets": hex(sets), "locks": " ".join(f"/locks/{i}" for i in range(COUNT))}


def fill_keyspaces(etcd, consul):
    session = json.loads(consul.request("PUT", "/v1/session/create").body)["ID"]
    for i in range(1, COUNT + 1):
        etcd.request("POST", "/v3/lease/grant", None, json.dumps({"ID": i, "TTL": 86400}))
        for key in b"/locks/%d/%x" % (i, i), b"/election/%x" % i:
            etcd.request("POST", "/v3/kv/put", None, json.dumps({"key": b64(key), "lease": i}))
        consul.put(f"locks/{i}", b"free")
        consul.request("PUT", f"/v1/kv/locks/{i}?acquire={session}")


@pytest.fixture(scope="module")
def server(t):
    etcd, consul = web.Port(), consul_cluster.Client()
    with t.server({"unsafeNoFsync": "yes", "maxSessionTimeout": 600000, "etcdAddress": etcd.address,
                   "consulAddress": consul.address}) as server, server.client(timeout=600000) as client:
        server.consul = consul
        consul_cluster.wait_serving([server])
        pandotest.wait_until(lambda: etcd.status("/health") == 200, "etcd's port")
        server.names = fill_tree(Tool(t, server), client)
        fill_keyspaces(etcd, consul)
        yield server


@pytest.mark.parametrize("line", COMMANDS.strip().splitlines())
def test_round_trips(t, server, line):
    most, command = line.split(" ", 1)
    measure(t, server, int(most), command.format(**server.names).split())
