"""The table of pando-keyspace(1): held locks, a keyspace's ACL and a key's spelling, against every way to write."""

import base64
import json

import pytest

import consul_cluster
import httpapi
import pandotest
import web
from command import Tool, expect, pando
from zkwire import ALL, EPHEMERAL, OPEN_ACL, READ

pytestmark = pytest.mark.quick

FAILED, USAGE, NO_NODE, EXISTS, CONFLICT, NOT_EMPTY, DENIED = 1, 2, 3, 4, 5, 6, 7
CLOSED = [(ALL, "ip", "127.0.0.1")]


def acl_of(client, path):
    return [tuple(entry) for entry in client.must("get_acl", path)[0]]


@pytest.fixture(scope="module")
def port():
    return web.Port()


@pytest.fixture(scope="module")
def consul():
    return consul_cluster.Client()


@pytest.fixture(scope="module")
def server(t, consul, port):
    settings = {"etcdAddress": port.address, "consulAddress": consul.address}
    with httpapi.serve(t, settings) as server:
        yield server


@pytest.fixture(scope="module")
def client(server, port, consul):
    with server.client(timeout=600000) as client:
        server.etcd = port
        server.consul = consul
        pandotest.wait_until(lambda: port.status("/health") == 200, "the start")
        yield client


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_no_write_opens_a_keyspace(t, tool, client):
    tool.must("keyspace", "create", "/open")
    tool.must("keyspace", "create", "--acl", "ip:127.0.0.1:cdrwa", "/shut")
    tool.must("create", "/open/db/k", "v")
    tool.must("create", "/open/db/public", "v", "world:anyone:r")
    tool.must("create", "/open/db/own", "v", "ip:127.0.0.0/8:r")
    dump = tool.must("dump", "/open/db").encode()
    copies = {"cp": tool.must("cp", "-r", "/open/db", "/shut/cp"), "mv": tool.must("mv", "/open/db", "/shut/mv"),
              "load": tool.must("load", "--as", "/shut/load", data=dump)}
    tool.must("load", "--replace", "--as", "/shut/cp", data=dump)
    tool.must("load", "--resume", "--as", "/shut/mv", data=dump)
    for name, said in copies.items():
        t.ok("the open ACLs of 3 nodes" in said, said)
        t.eq([acl_of(client, "/shut/%s/%s=" % (name, key)) for key in ("public", "own")],
             [CLOSED, [(READ, "ip", "127.0.0.0/8")]], name)
    for verb in "create", "put":
        tool.must(verb, "/shut/%s/k" % verb, "v")
    tool.must("multi", data=b"create /shut/multi/k v\n")
    tool.server.api.put("/nodes/shut/http/k=?parents", b"v")
    tool.server.api.txn(*({"op": "create", "path": "/shut/txn" + below} for below in ("", "/k=")))
    client.must("multi", [("create", "/shut/client" + below, b"") for below in ("", "/k=")])
    for name in *copies, "create", "put", "multi", "http", "txn", "client":
        t.eq([acl_of(client, "/shut/" + name + below) for below in ("", "/k=")], [CLOSED] * 2, name)
    tool.must("acl", "set", "/shut/put/k=", "world:anyone:cdrwa")
    tool.must("rm", "/shut/put/k")
    tool.must("undo", "-y", "/shut/put")
    t.eq(acl_of(client, "/shut/put/k="), [(ALL, "world", "anyone")], "an undo keeps what was opened on purpose")
    with t.server() as source:
        expect(t, pando(source, "create", "-p", "/shut/import/k=", "v"), 0)
        for path in "/shut/import", "/":
            tool.fails(DENIED, "would open a closed keyspace", "import", "--replace", source.hosts, path)


def try_every_write(t, tool, client, top, before):
    api, path = tool.server.api, top + "/1"
    node, held = path + "=", client.must("exists", path + "=")
    for words in (("set", path, "v"), ("put", path, "v"), ("edit", path), ("rm", path), ("rm", "-r", top),
                  ("mv", top, top + "2")):
        tool.fails(CONFLICT, node + " is", *words, VISUAL="true")
    tool.fails(EXISTS, node, "create", path, "v")
    expect(t, tool.answering("n", "put", path, "v"), FAILED, "anyway?")
    for line in "delete %s\n", "set %s v\n":
        tool.fails(CONFLICT, "--force", "multi", data=(line % path).encode())
    tool.fails(CONFLICT, "locked or leased", "load", "--replace", data=json.dumps({"path": node, "data": "v"}).encode())
    with t.server() as source:
        expect(t, pando(source, "create", "-p", node, "v"), 0)
        tool.fails(CONFLICT, node, "import", "--replace", source.hosts, top)
    tool.run("cp", "-r", top, top + "3")
    t.eq(api.get("/nodes%s3?use" % top)["owned"], [], "a copy has no lock")
    for words in ("undo", "-y", "--since"), ("restore", "--skip-conflicts", "--at"):
        t.ok(node in pando(tool.server, *words, before, top)[1], "%s names it" % words[0])
    api.post("/history/restore%s?at=%d" % (top, before))
    for reply in (api.put("/nodes%s?short&protect" % path), api.delete("/nodes%s?short&protect" % path),
                  api.delete("/nodes%s?recursive&protect" % top)):
        t.eq(reply.outcome, (409, "in_use"), "over HTTP")
    beside = {"op": "delete", "path": top + "/beside"}
    for write in ({"op": "set", "path": path, "data": "v"}, {"op": "delete", "path": path},
                  {"op": "delete", "path": top, "recursive": True}):
        for body in {"ops": [beside, write]}, {"if": [{"path": path, "exists": False}], "else": [write]}:
            t.eq(api.post("/txn?short&protect", body).outcome, (409, "in_use"), body)
    fenced = [{"op": "check", "path": path}, {"op": "create", "path": top + "/new"}]
    t.eq(api.post("/txn?short&protect", {"ops": fenced}).status, 200, "reading a lock")
    lock = tool.json("locks", top)["path"]
    t.eq([one["lock"] for one in api.get("/nodes%s?use" % top)["owned"]], [lock], "the API knows the same lock")
    t.eq([one["fence"] for one in api.get("/locks" + lock)["holders"]], [tool.json("holders", lock)["fence"]], lock)
    t.eq(api.get("/locks%s?short" % lock.rstrip("=")).json, api.get("/locks" + lock).json, "by its short form")
    t.eq(client.must("exists", node), held, "the lock is untouched")
    t.eq(api.put("/nodes" + node).status, 200, "without ?protect")


def test_no_command_breaks_a_lock(t, tool, client):
    def etcd(verb, **body):
        t.eq(tool.server.etcd.request("POST", "/v3/" + verb, None, json.dumps(body)).status, 200, verb)

    consul, key = tool.server.consul, base64.b64encode(b"/job/1").decode()
    etcd("kv/put", key=key, value="eA==")
    consul.put("job/1", b"x")
    before = client.call("sync", "/").zxid
    etcd("lease/grant", ID=1, TTL=3600)
    etcd("kv/put", key=key, lease=1)
    consul.put("job/1", b"y")  # undo passes over the locking itself
    consul.put("job/1", acquire=consul.session())
    for root in "/etcd", "/consul":
        tool.must("put", root + "/job/beside", "v")
        try_every_write(t, tool, client, root + "/job", before)


def test_a_lock_of_zookeeper(t, tool, client):
    client.must("create", "/lock")
    for name in "x-lock-", "foreign_":
        node = client.must("create", "/lock/" + name, flags=3)
        expect(t, tool.answering("n", "rm", node), FAILED, "two holders")
        t.eq(tool.server.api.delete("/nodes%s?protect" % node).code, "in_use", name)
        tool.fails(CONFLICT, node, "mv", "/lock", "/elsewhere")
        for force, left in ((), ["idle"]), (("-f",), []):
            client.call("create", "/idle")
            said = expect(t, pando(tool.server, "rm", *force, "/lock", "/idle"), NOT_EMPTY, "in use")
            t.eq(("1 more path was not tried" in said, " -r" in said or " -f" in said), (not force, False), said)
            t.eq([name for name in client.must("children", "/") if name == "idle"], left, "the idle directory")
        tool.must("rm", node)


def test_short_forms(t, tool, client):
    api = tool.server.api
    tool.must("keyspace", "create", "/short")
    for node in "~/bare=", "dir/k=", "twice=", "~/twice=":
        tool.must("put", "/short/" + node, "old")
    for name, node in {"new": "new=", "bare": "~/bare=", "dir": "dir=", "dir/": "dir/=", "5%": "5%25="}.items():
        path, node = "/short/" + name, "/short/" + node
        url = "/nodes%s?short" % path
        t.eq((api.put(url, b"http")["path"], tool.must("get", path)), (node, "http"), name)
        t.eq((tool.json("put", path, "command")["path"], api.get(url)["data"]), (node, "command"), name)
        done = api.post("/txn?short", {"if": [{"path": path, "data": "command"}], "ops": [
            {"op": "delete", "path": path}, {"op": "create", "path": path, "parents": True},
            {"op": "set", "path": path, "data": "txn"}, {"op": "get", "path": path}]})
        t.eq(([one["path"] for one in done["results"]], tool.must("get", path)), ([node] * 4, "txn"), name)
        t.eq((api.delete(url).status, api.get("/nodes" + node).status), (204, 404), name)
    tool.fails(USAGE, "could be", "put", "/short/twice", "v")
    t.eq(api.put("/nodes/short/twice?short").status, 400, "two keys with one short form")
    t.eq(api.get("/nodes/short/dir/k").status, 404, "without ?short")
    for path in "/short/twice", "/outside/", "/short/..", "/short//":
        reply = api.post("/txn?short&protect", {"ops": [{"op": "set", "path": path, "data": "v"}]})
        t.eq(reply.status, 400, path)
    absent = {"if": [{"path": "/short/dir", "exists": False}], "ops": [{"op": "create", "path": "/short/dir"}]}
    t.eq([api.post("/txn?short", absent)["branch"] for _ in "12"], ["then", "else"], "a key named like a directory")


def test_the_search_of_a_transaction_is_bounded(t, tool, client):
    client.must("multi", [("create", "/wide", b""), *(("create", "/wide/%d" % i, b"") for i in range(1000))])
    for ops, outcome in (([{"op": "delete", "path": "/wide", "recursive": True}] * 1000, 413),
                         ([{"op": "delete", "path": "/wide/%d" % i} for i in range(1000)], 200)):
        t.eq(tool.server.api.post("/txn?short&protect", {"ops": ops}).status, outcome, ops[0])


def test_a_retry_learns_that_it_was_applied(t, tool, client):
    api = tool.server.api
    tool.must("keyspace", "create", "/retry")

    def writes(key):
        delete = {"ops": [{"op": "delete", "path": "/again/txn", "recursive": True}]}
        return [api.post("/txn?protect", delete, {"Idempotency-Key": key + "1"}),
                api.delete("/nodes/again/node?recursive&protect", {"Idempotency-Key": key + "2"}),
                api.put("/nodes/retry/k?short", b"v", {"Idempotency-Key": key + "3"})]
    for name in "txn", "node":
        tool.must("put", "/again/" + name, "v")
    t.eq([reply.status for reply in writes("a")], [200, 204, 201], "at first")
    tool.must("put", "/retry/~/k=", "v")
    for name in "txn", "node":
        client.must("create", "/again/" + name, b"kept")
        client.must("create", "/again/%s/x-lock-" % name, flags=3)
    t.eq([reply.code for reply in writes("a")], ["already_applied"] * 3, "the retries")
    t.eq([reply.code for reply in writes("b") + writes("b")], ["in_use", "in_use", "bad_request"] * 2, "new requests")
    t.eq([tool.must("get", "/again/" + name) for name in ("txn", "node")], ["kept"] * 2, "nothing was written")


def test_a_key_that_is_also_a_prefix(t, tool, client):
    tool.must("keyspace", "create", "/both")
    for *words, target in ("cp", "-r", ["/both/copied"]), ("mv", ["/both/moved"]), ("delete", "-r", []):
        tool.must("put", "/both/db/host", "below")
        tool.must("put", "/both/db", words[0])
        tool.fails(0, "left out, and its path is /both/db=", *words, "/both/db", *target)
        t.eq(client.must("get", "/both/db=")[0].decode(), words[0], "the key")
    tool.must("mv", "/both/moved/host", "/both/host")
    expect(t, pando("-s", tool.server.hosts + "/both", "mv", "/db=", "/far="), 0, "not kept: the versions")


def test_live_sessions(t, tool, client):
    t.eq([tool.json("put", "/solr/live/state", value)["created"] for value in "ab"], [True, False], "put")
    client.must("create", "/solr/live/node", b"", OPEN_ACL, EPHEMERAL)
    expect(t, tool.answering("n", "delete", "-r", "/solr"), FAILED, "live sessions own 1 node", "/solr/live/node")
    t.eq(tool.server.api.get("/nodes/solr?count")["descendants"], 3, "nothing was deleted")
    tool.must("rm", "-r", "/solr")
    tool.fails(NO_NODE, "no such node", "get", "/solr")


def test_versions_that_have_wrapped(t, tool, client):
    client.must("multi", [("create", "/old", b""), ("raise", "/old", 2**31 - 1, 0, 0)])
    version = client.must("set", "/old", b"").version
    tool.must("set", "-v", str(version), "/old", "a")
    tool.fails(CONFLICT, "version", "set", "-v", str(version), "/old", "b")
    t.eq(tool.server.api.put("/nodes/old?version=%d" % (version + 1), b"c").status, 200, "over HTTP")
    t.eq(tool.server.api.txn({"op": "delete", "path": "/old", "version": version + 2}).status, 200, "in a transaction")
