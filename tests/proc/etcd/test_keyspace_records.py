"""What a keyspace leaves in the history, the audit log, the server's log and an export to ZooKeeper."""

import base64
import contextlib
import glob
import json
import tempfile

import pytest

import command
import history_wire
import pki
import web
import zkfiles
import zkwire
from pandotest import wait_until
from zkwire import buf, i32, i64

pytestmark = pytest.mark.needs("etcd")

KEYS_OPEN, KEYS_ATTRIBUTES, KEY_FLAGS = 1110, 1111, 16
FLAGS = 0x8123456789ABCDEF


def call(port, path, **fields):
    wait_until(lambda: port.status("/health") == 200, "the start")
    reply = port.request("POST", "/v3/" + path, None, json.dumps(fields))
    assert reply.status == 200, (path, reply.status, reply.body)


def put(port, key, lease=0):
    call(port, "kv/put", key=base64.b64encode(key.encode()).decode(), value="dg==", lease=lease)


def audited(server):
    text = "".join(pki.read(path).decode() for path in sorted(glob.glob(server.data + "/audit/*.log")))
    lines = map(json.loads, text.split("\n")[:-1])
    return [tuple(line.get(key) for key in ("operation", "znode", "via", "cause")) for line in lines]


def test_ends_of_leases(t):
    port = web.Port()
    with tempfile.NamedTemporaryFile("w", buffering=1) as key, contextlib.ExitStack() as stack:
        key.write("5e" * 32 + "\n")
        server = stack.enter_context(t.server({"etcdAddress": port.address, "audit.enable": "true",
                                               "audit.keyFile": key.name}))
        tool = command.Tool(t, server)
        call(port, "lease/grant", ID=1, TTL=3600)
        put(port, "/revoked", 1)
        call(port, "lease/revoke", ID=1)
        t.ok("the lease was revoked by a request" in tool.must("why", "/etcd/revoked="), "a revocation")
        call(port, "lease/grant", ID=2, TTL=1)
        lease = "/etcd/%leases/0000000000000002"
        server.restart()
        wait_until(lambda: tool.run("stat", lease)[0] != 0, "the expiry")
        t.ok("the lease was not renewed" in tool.must("why", lease), "an expiry")
        wait_until(lambda: ("delete", lease, None, "lease_expired") in audited(server), "its line")
        t.ok(("create", "/etcd/revoked=", "etcd", None) in audited(server), "a put names its API")
        t.ok(("delete", "/etcd/revoked=", "etcd", "lease_revoked") in audited(server), "and so does a revocation")
        tool.run("create", "/etcd/directory", "data")
        wait_until(lambda: "a directory of a keyspace has no data" in server.stderr(), "the reason for a refusal")


def test_flags_in_the_history(t):
    """They stand where a time to live does, so only who asks for them may get them."""
    path, flagged = "/consul/k=", FLAGS.to_bytes(8, "big")
    with t.server() as server, server.client() as client:
        t.eq(client.call_raw(KEYS_OPEN, buf(b"/consul") + b"\2\0" + i64(0)).err, 0, "the keyspace")
        create = zkwire.body_multi([("create", path, b"v")])
        attributes = i32(KEYS_ATTRIBUTES) + b"\0" + i32(-1) + buf(path.encode()) + i64(0) + flagged
        zxid = client.call_raw(zkwire.OPS["multi"], create[:-9] + attributes + create[-9:]).zxid

        def has_flags(flags):
            changes = bytes([history_wire.NODE, flags]) + buf(path.encode()) + bytes(8 + 12 + 12 + 4 + 4)
            nodes = bytes([history_wire.NODE, flags]) + buf(path.encode()) + i64(zxid) + buf(b"") + i32(0)
            replies = client.call_raw(history_wire.CHANGES, changes), client.call_raw(history_wire.NODES, nodes)
            t.eq([reply.err for reply in replies], [0, 0], "the queries")
            return [flagged in reply.body for reply in replies]

        for when in ("live", "deleted"):
            t.eq(has_flags(KEY_FLAGS), [True, True], when)
            t.eq(has_flags(0), [False, False], when + ", unasked")
            client.call("delete", path)


def test_export(t):
    port = web.Port()
    with tempfile.TemporaryDirectory() as directory, t.server({"etcdAddress": port.address}) as server:
        call(port, "lease/grant", ID=1, TTL=3600)
        put(port, "/a/leased", 1)
        t.eq(server.terminate(), 0, "the stop")
        done = zkfiles.pandod(server.path, "--data", server.data, "--export-zookeeper", directory)
        t.ok(done.returncode == 0 and "with 1 leases" in done.stdout and "1 keys" in done.stdout, done)
        with t.server(start=False) as imported:
            done = zkfiles.pandod(server.path, "--data", imported.data, "--import-zookeeper", directory,
                                  "--zookeeper-log-dir", directory)
            t.eq(done.returncode, 0, done.stderr)
            imported.start()
            paths = [path for path in sorted(zkfiles.read_tree(imported)) if "etcd" in path or "keyspaces" in path]
            t.eq(paths, ["/etcd", "/etcd/a", "/etcd/a/leased="], "what ZooKeeper gets")
