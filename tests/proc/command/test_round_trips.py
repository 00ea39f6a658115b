"""A command that reads many nodes does not wait for each of them, so it stays quick from far away."""

import json
import pathlib
import select
import socket
import subprocess
import threading

import pytest

import consul_cluster
import pandotest
import web
import zkwire
from command import TOOL, Tool, environment
from consul_cluster import b64

pytestmark = pytest.mark.slow

COUNT = 500
EVENT_XID = b"\xff" * 4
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


class Meter:
    """A proxy for one connection, which holds all requests back until the command can do nothing without replies."""

    def __init__(self, process, near, far):
        self.process, self.near, self.far = process, near, far
        self.replies = far.makefile("rb")

    def is_waiting(self):
        try:
            states = [path.read_text() for path in pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/stat")]
        except OSError:
            return False
        return all(state.rpartition(") ")[2][0] in "SZ" for state in states)

    def requests(self):
        """Empty at the end of the connection."""
        frames = []
        while not (frames and self.is_waiting() and not select.select([self.near], [], [], 0.002)[0]):
            while select.select([self.near], [], [], 0.001)[0]:
                head = self.near.recv(4, socket.MSG_WAITALL)
                if not head:
                    return []
                frames.append(head + self.near.recv(int.from_bytes(head, "big"), socket.MSG_WAITALL))
        return frames

    def count(self):
        trips = 0
        while frames := self.requests():
            threading.Thread(target=self.far.sendall, args=(b"".join(frames),), daemon=True).start()
            replies, missing = [], len(frames)
            while missing > 0:
                head = self.replies.read(4)
                replies.append(head + self.replies.read(int.from_bytes(head, "big")))
                missing -= replies[-1][4:8] != EVENT_XID
            self.near.sendall(b"".join(replies))
            trips += 1
        return trips


def measure(t, server, most, words):
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(server.address) as far:
        listener.settimeout(zkwire.PATIENCE)
        command = [TOOL, "-s", "127.0.0.1:%d" % listener.getsockname()[1], "--session", "10m", *words]
        with subprocess.Popen(command, env=environment(), cwd=server.folder, stdin=subprocess.DEVNULL,
                              stdout=subprocess.DEVNULL) as process, listener.accept()[0] as near:
            for end in near, far:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            trips = Meter(process, near, far).count()
    print(f"# {trips} round trips: {' '.join(words)[:50]}")
    t.eq(process.returncode, 0, "the status")
    t.ok(trips <= most, f"{trips} round trips")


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
