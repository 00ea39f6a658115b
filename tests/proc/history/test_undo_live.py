"""undo, restore and mv beside an application: recreated parents, versions, and the sessions that lost nodes."""

import base64
import json
import re

import pytest

import httpapi
import key_commands
import pandotest
import roles
import web
from command import Tool, expect, pando
from zkwire import ADMIN, ALL, CONTAINER, EPHEMERAL, OPEN_ACL

pytestmark = [pytest.mark.quick, pytest.mark.asan]

CHANGED, BAD_ARGUMENTS, NO_AUTH, MARSHALLING = 5, -8, -102, -5
USAGE, NO_NODE, LONG, ROOT = 2, 3, 600000, "digest:root:secret"


def undo(t, server, path, _):
    return expect(t, pando(server, "undo", "-y", path), 0)


WAYS = [undo, key_commands.by_command, key_commands.by_http]


def build(client, root):
    """A node and its child, both at version 3. Returns the zxid."""
    paths = [root, root + "/db"]
    return client.call("multi", [("create", path) for path in paths] + [("set", path, b"v") for path in paths] * 3).zxid


def lock(client, root, flags):
    for path in root, root + "/lock":
        client.must("create_container" if flags else "create", path, b"", OPEN_ACL, flags)
    client.must("create", root + "/lock/lock-0000000000", b"", OPEN_ACL, EPHEMERAL)


def state(server, path):
    node = server.api.get("/nodes" + path)
    return node["data"], node["stat"]["version"], node["stat"].get("container", False)


@pytest.fixture
def more():
    """Of the server's settings."""
    return {}


@pytest.fixture
def server(t, more):
    port = web.Port()
    with httpapi.serve(t, {"unsafeNoFsync": "yes", "etcdAddress": port.address, **more}) as server:
        server.etcd = port
        yield server


@pytest.fixture
def client(server):
    client = server.client(timeout=LONG)
    yield client
    client.drop()


def test_recreated_parents(t, server, client):
    roots = {"/%s%d" % (way.__name__, flags): (way, flags) for way in WAYS for flags in (0, CONTAINER)}
    for root, (way, flags) in roots.items():
        at = build(client, root)
        expect(t, pando(server, "delete", "-r", root), 0)
        lock(client, root, flags)
        locked = key_commands.zxid(server)
        way(t, server, root, at)
        t.eq(client.must("children", root + "/lock"), ["lock-0000000000"], "the lock is untouched")
        t.eq("container -> persistent" in pando(server, "diff", "--from", locked, root)[1], bool(flags), "the history")
    server.terminate()
    server.start()
    server.api.wait_ready()
    for root in roots:
        t.eq([state(server, path) for path in (root, root + "/db")], [("v", 3, False)] * 2, root)


def test_no_version_falls(t, server, client):
    for way in WAYS[1:]:
        root = "/" + way.__name__
        at = build(client, root)
        client.must("multi", [("set", root + "/db", b"later")] * 2 + [("delete", root + "/db")])
        way(t, server, root, at)
        t.eq(state(server, root + "/db"), ("v", 6, False), "above the last version that anybody saw")
    expect(t, pando(server, "mv", root, "/moved"), 0)
    expect(t, pando(server, "cp", "-r", "/moved", "/copied"), 0)
    t.eq([state(server, path)[1] for path in ("/moved", "/moved/db", "/copied/db")], [3, 6, 0], "mv and cp")


def test_the_application_has_written(t, server, client):
    build(client, "/app")
    expect(t, pando(server, "delete", "-r", "/app"), 0)
    client.must("create", "/app", b"")
    written = client.call("create", "/app/db", b"default").zxid
    t.ok(json.loads(Tool(t, server).run("-o", "json", "undo", "-n", "/app")[1])["base"] >= written, "what a plan saw")
    by = re.search(r"deleted 2 nodes in /app by session (\w+)", pando(server, "undo", "-n", "/app")[1])[1]
    expect(t, Tool(t, server).answering("y", "undo", "--by", by, "/app"), CHANGED, "skip-changed", "- default", "+ v")
    expect(t, pando(server, "undo", "-y", "--by", by, "--skip-conflicts", "/app"), 0)
    t.eq([state(server, path)[0] for path in ("/app", "/app/db")], ["v", "default"], "the values")


def test_a_parent_put_back_is_not_the_mistake(t, server, client):
    """Recipes create their empty parents again at once, so that create is the newest change."""
    build(client, "/app")
    expect(t, pando(server, "delete", "-r", "/app"), 0)
    client.must("create", "/app", b"")
    undo(t, server, "/app", None)
    t.eq([state(server, path)[0] for path in ("/app", "/app/db")], ["v", "v"], "the values")


def test_the_command_for_the_accident(t, server, client):
    def etcd(verb, key):
        body = json.dumps({"key": base64.b64encode(key).decode(), **({"value": "dg=="} if verb == "put" else {})})
        t.eq(server.etcd.request("POST", "/v3/kv/" + verb, None, body).status, 200, verb)

    def follow_advice(root, node):
        said = expect(t, pando(server, "undo", "-y", root), USAGE, "not clear")
        expect(t, pando(server, "undo", "-y", re.search("(?:deleted|set:) .*\n +pando undo (.*)", said)[1]), 0)
        t.eq(state(server, node)[0], "v", said)

    for root, (verb, *value) in ("/it's", ["delete"]), ("/set", ["set", "wrong"]):
        build(client, root)
        expect(t, pando(server, verb, root + "/db", *value), 0)
        for beat in b"1", b"2":
            client.must("set", root, beat)
        follow_advice(root, root + "/db")
    pandotest.wait_until(lambda: server.etcd.status("/health") == 200, "the start")
    for verb, key in ("put", b"/k/db"), ("deleterange", b"/k/db"), ("put", b"/k/beat"):
        etcd(verb, key)
    follow_advice("/etcd/k", "/etcd/k/db=")


@pytest.mark.parametrize("more", [roles.SETTINGS], ids=["roles"])
def test_a_team(t, server, client):
    login = "digest:shop:" + json.loads(Tool(t, server).run("-o", "json", "--auth", ROOT, "team", "add", "shop")[1])[
        "password"]
    for line in "keyspace create /etcd --acl role:any:cdrwa", "put /etcd/~/other= v", "access close --force":
        expect(t, pando(server, "--auth", ROOT, *line.split()), 0)

    def run(line, status=0, *texts):
        said = expect(t, pando(server, "--auth", login, *line.split()), status, *texts)
        t.ok("left out" not in said, said)
        return said

    for top in "/etcd/shop", "/etcd/~/shop/":
        run("undo -y " + top, NO_NODE, "no recorded change")
    for source, target in ("/shop/x", "/etcd/shop/x"), ("/etcd/~/shop/y=", "/shop/y"):
        run("put %s precious" % source)
        run("mv %s %s" % (source, target))
        run("undo -y " + target)
        run("get " + source, 0, "precious")
    run("cp /shop/x /shop/copy")
    run("undo -y /shop", 0, "delete   /shop/copy")
    for top in "/shop/", "/etcd/shop/", "/etcd/~/shop/":
        run("put %snew= 1" % top)
        run("undo -y " + top, 0, "delete   %snew=" % top)


def test_sessions_that_lost_nodes(t, server, client):
    at = build(client, "/kafka")
    with server.client(timeout=LONG) as quick, server.client(timeout=LONG) as tidy:
        with server.client(timeout=LONG) as ended:
            for i, owner in enumerate((client, quick, tidy, ended)):
                owner.must("create", "/kafka/%d" % i, b"", OPEN_ACL, EPHEMERAL)
            tidy.must("delete", "/kafka/2")
            expect(t, pando(server, "delete", "-r", "/kafka"), 0)
            ended.must("close")
        quick.must("create", "/kafka", b"")
        quick.must("create", "/kafka/1", b"", OPEN_ACL, EPHEMERAL)
        name = "0x%x" % (client.session.id % 2**64)
        t.ok({"session": name, "nodes": 1, "path": "/kafka/0"} in
             server.api.post("/history/restore/kafka?dry-run&at=%d" % at)["lostEphemerals"], "over HTTP")
        for words in ("restore", "-n", "--at", at), ("undo", "-y"):
            said = expect(t, pando(server, *words, "/kafka"), 0, "session %s (from 127.0.0.1) lost /kafka/0" % name)
            t.eq(re.findall(r"pando sessions --end (\w+)", said), [name], "only the one that needs it")


def test_keys(t, server, client):
    def call(verb, **fields):
        body = {name: base64.b64encode(value.encode()).decode() if isinstance(value, str) else value
                for name, value in fields.items()}
        t.eq(server.etcd.request("POST", "/v3/" + verb, None, json.dumps(body)).status, 200, verb)

    pandotest.wait_until(lambda: server.etcd.status("/health") == 200, "the start")
    call("lease/grant", ID=1, TTL=3600)
    for way in WAYS[1:]:
        top = "/" + way.__name__
        client.must("create", "/etcd" + top, None)
        for name in "/lock/1", "/members/2":
            call("kv/put", key=top + name, lease=1)
        at = key_commands.zxid(server)
        call("kv/deleterange", key=top + "/", range_end=top + "0")
        call("kv/put", key=top + "/new")
        way(t, server, "/etcd" + top, at)
        t.eq(client.must("children", "/etcd" + top), ["members"], "a leased key comes back, but no lock")


def test_the_rules_of_amend(t, server, client):
    def error(*parts):
        reply = client.call("multi", list(parts))
        return reply.err or next((code for kind, code in reply.value if kind == -1 and code), 0)

    t.eq(error(("create_container", "/c", b"", [(ALL & ~ADMIN, "world", "anyone")], CONTAINER), ("amend", "/c", 7, 2)),
         0, "a creator needs no more rights")
    t.eq(error(("set", "/c", b"x"), ("amend", "/c", 20, 0, True)), NO_AUTH, "a writer does")
    t.eq((state(server, "/c"), client.must("exists", "/c").aversion), (("", 7, True), 2), "that was rolled back")
    build(client, "/n")
    t.eq((error(("set", "/n", b""), ("amend", "/n", 1)), state(server, "/n")[1]), (0, 4), "nothing is lowered")
    t.eq(error(("set", "/zookeeper/quota", b""), ("amend", "/zookeeper/quota", 9)), BAD_ARGUMENTS, "the server's own")
    t.eq(error(("set", "/n", b""), ("amend", "/c", 9)), MARSHALLING, "another path")
