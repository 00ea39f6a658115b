"""The keys of etcd and Consul: their short forms and their leases."""

import contextlib
import json

import consul_cluster
import httpapi
import web
from pandotest import wait_until


@contextlib.contextmanager
def fixture(t):
    consul, port = consul_cluster.Client(), web.Port()
    with httpapi.serve(t, {"consulAddress": consul.address, "etcdAddress": port.address}) as server:
        server.consul, server.etcd = consul, port
        wait_until(consul.serves, "Consul's port")
        yield server
        t.eq(server.terminate(), 0, "exit status, which under a sanitizer tells of leaks")


def etcd(server, verb, key="", **fields):
    fields.update({"key": consul_cluster.b64(key.encode())} if key else {})
    assert server.etcd.request("POST", "/v3/" + verb, None, json.dumps(fields)).status == 200


def test_short_forms_have_any_characters(t, server):
    api, short, node = server.api, "/etcd/\U0001f332/\x01", "/etcd/%F0%9F%8C%B2/%01="
    etcd(server, "kv/put", "/first")
    t.eq(api.get("/nodes%s?short" % short).outcome, (404, "no_node"), "before it exists")
    t.eq(api.put("/nodes%s?short&parents" % short, b"v")["path"], node, "a write")
    t.eq(api.post("/txn?short", {"ops": [{"op": "get", "path": short}]})["results"][0]["data"], "v", "a transaction")
    t.eq(api.get("/nodes/etcd/\U0001f332?short&children")["children"], ["%01="], "a directory")
    for reply in (api.get("/nodes" + short), api.put("/nodes/plain\U0001f332?short"), api.get("/locks/\x01?short"),
                  api.get("/history/changes/\x01?short"), api.delete("/nodes/etcd/%leases/\x01?short"),
                  api.post("/txn?short", {"ops": [{"op": "create", "path": "/\x01"}]})):
        t.eq(reply.outcome, (400, "bad_path"), "where it can be no key")


def test_short_forms_in_the_history(t, server):
    for key in "/past/kept", "past/gone":
        etcd(server, "kv/put", key)
    etcd(server, "kv/deleterange", "past/gone")
    for name, path, count in ("kept", "/etcd/past/kept=", 1), ("gone", "/etcd/~/past/gone=", 2), (
            "never", "/etcd/past/never", 0):
        page = server.api.get("/history/changes/etcd/past/%s?short" % name)
        t.eq((page["path"], len(page["changes"])), (path, count), name)


def test_leases(t, server):
    api = server.api
    for lease in 1, 0x20, 3:
        etcd(server, "lease/grant", ID=lease, TTL=600 + lease)
    etcd(server, "kv/put", "/leased", lease=0x20)
    etcd(server, "kv/put", "/lasting")
    session = server.consul.session()
    server.consul.put("held", b"", acquire=session)
    t.eq(api.get("/nodes/etcd/leased?lease&short").json, {"kind": "lease", "id": "%016x" % 0x20, "ttlMs": 632000},
         "etcd's")
    t.eq(api.get("/nodes/consul/held=?lease").json, {"kind": "session", "id": session}, "Consul's")
    t.eq([api.get("/nodes%s?lease" % path).status for path in ("/etcd/lasting=", "/etcd/none=", "/")], [404] * 3,
         "none")
    api.put("/nodes/etcd/%%leases/%016x?acl" % 0x20, {"acl": ["ip:192.0.2.1:cdrwa"]})
    t.eq(api.get("/nodes/etcd/leased=?lease").status, 404, "one that the caller may not read")
