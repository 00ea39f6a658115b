"""What applications find after an undo or a restore: their configuration, their locks, and the events of their keys."""

import json
import queue
import subprocess

import pytest

import consul_cluster
import httpapi
import pandotest
import roles
import web
import zkwire
from command import TOOL, Tool, environment
from consul_cluster import b64
from etcd_keys import Keys
from interloper import Interloper

pytestmark = pytest.mark.needs("etcd")

USAGE = 2
AS_ROOT = "--auth", roles.ROOT


def newest(tool, path):
    return json.loads(tool.must(*AS_ROOT, "-o", "json", "history", "-n", "1", path))["id"]


def now(client):
    return hex(client.call("sync", "/").zxid)


def etcd(tool, verb, **fields):
    return tool.server.gateway.request("POST", "/v3/" + verb, None, json.dumps(fields))


def config(tool, root, *words):
    return tool.must("config", *words, "--root", root)


@pytest.fixture
def server(t):
    gateway, consul = web.Port(), consul_cluster.Client()
    with httpapi.serve(t, {**roles.SETTINGS, "unsafeNoFsync": "yes", "etcdAddress": gateway.address,
                           "consulAddress": consul.address}) as server:
        server.gateway, server.consul = gateway, consul
        pandotest.wait_until(lambda: consul.serves() and gateway.status("/health") == 200, "the start")
        yield server


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


@pytest.fixture
def client(server):
    with server.client(timeout=600000) as client:
        yield client


def test_a_rollback_after_an_undo(t, tool, client):
    ways = {"/by-id": lambda root, at: tool.must("undo", "-y", newest(tool, root)),
            "/by-layer": lambda root, at: tool.must("undo", "-y", root + "/layers/mail"),
            "/since": lambda root, at: tool.must("undo", "-y", "--since", at, root),
            "/restored": lambda root, at: tool.must("restore", "--at", at, root + "/layers"),
            "/by-http": lambda root, at: tool.server.api.post("/history/undo/?id=" + newest(tool, root))}
    for root, undo in ways.items():
        config(tool, root, "set", "mail", "port=25")
        at = now(client)
        config(tool, root, "set", "mail", "port=666")
        undo(root, at)
        last = int(config(tool, root, "set", "mail", "host=b").split()[1])
        config(tool, root, "rollback", str(last - 1))
        t.eq((last, config(tool, root, "render", "-a", "mail")), (4, "port=25\n"), root)
    tool.must("restore", "--at", at, "/by-http")
    t.eq(len(client.must("children", "/by-http/history")), 1, "a restore of the whole root adds no record")


def test_the_records_of_undos(t, tool, client):
    config(tool, "/records", "set", "mail", "port=25")
    tool.must("acl", "set", "/records/layers/mail", "ip:127.0.0.1:cdrwa")
    config(tool, "/records", "set", "mail", "port=666")
    config(tool, "/records", "set", "new", "a=b")
    for number, layer in (4, "new"), (5, "mail"), (6, "mail"), (7, "new"):
        undone = newest(tool, "/records/layers/" + layer)
        tool.must("undo", "-y", undone)
        lines = config(tool, "/records", "history").splitlines()
        t.ok(len(lines) == number and "undo " + undone in lines[-1], f"the history: {lines}")
        t.eq(config(tool, "/records", "diff", str(number)), "", "what the record has missed")
    t.eq(client.must("get_acl", "/records/history/change-0000000004")[0], [(zkwire.ALL, "ip", "127.0.0.1")], "its ACL")


def test_locks_after_a_closed_keyspace(t, tool, client):
    consul = tool.server.consul
    for lease, close in enumerate((("keyspace", "close", "--acl", "ip:10.0.0.1:cdrwa"), ("acl", "set", "-R")), 1):
        etcd(tool, "lease/grant", ID=lease, TTL=600)
        held, session = etcd(tool, "lock/lock", name=b64(b"/lock"), lease=lease).json["key"], consul.session()
        consul.put("lock", acquire=session)
        for root in "/etcd", "/consul":
            tool.must(*AS_ROOT, *close, root, *["ip:10.0.0.1:cdrwa"] * (close[0] == "acl"))
            t.ok(tool.json(*AS_ROOT, "undo", "-y", newest(tool, root))["complete"], "it is complete")
        t.eq([etcd(tool, verb, **fields).status for verb, fields in (
            ("kv/range", {"key": held}), ("lease/revoke", {"ID": lease}), ("lease/grant", {"ID": 9, "TTL": 600}),
            ("lock/lock", {"name": b64(b"/lock"), "lease": 9}), ("lease/revoke", {"ID": 9}))], [200] * 5, "etcd's lock")
        other = consul.session()
        t.ok(consul.put("lock", release=session) and consul.put("lock", acquire=other)
             and consul.put("lock", release=other), "Consul's lock")


def test_life_goes_on_in_a_closed_keyspace(t, tool, client):
    etcd(tool, "lease/grant", ID=20, TTL=600)
    etcd(tool, "lock/lock", name=b64(b"/gone"), lease=20)
    session = tool.server.consul.session()
    tool.server.consul.put("released", acquire=session)
    closes = []
    for root in "/etcd", "/consul":
        tool.must("keyspace", "close", "--acl", "ip:127.0.0.1:cdrwa", root)
        closes.append(newest(tool, root))
    etcd(tool, "lease/revoke", ID=20)
    etcd(tool, "kv/put", key=b64(b"/secret"))
    tool.server.consul.must("PUT", "session/destroy/" + session)
    results = [tool.json("undo", "-y", close) for close in closes]
    t.eq([(one["complete"], [(step["action"], step["path"]) for step in one["steps"][one["writes"]:]])
          for one in results], [(False, [("keep-acl", "/etcd/secret=")]), (True, [])], "what is left")


def test_the_acl_of_an_ephemeral_node(t, tool, client):
    client.must("create", "/members")
    client.must("create", "/members/a", b"v", flags=zkwire.EPHEMERAL)
    tool.must(*AS_ROOT, "acl", "set", "-R", "/members", "ip:10.0.0.1:cdrwa")
    tool.must(*AS_ROOT, "undo", "-y", "/members")
    t.eq(client.err("get", "/members/a"), 0, "it can be read again")


def test_what_is_not_listed_is_left_alone(t, tool, client):
    client.must("create", "/cron", b"right")
    etcd(tool, "lease/grant", ID=30, TTL=600)
    etcd(tool, "kv/put", key=b64(b"/beat"), value=b64(b"1"), lease=30)
    session, at = tool.server.consul.session(), now(client)
    tool.must("set", "/cron", "wrong")
    tool.must("lock", "--once-within", "1h", "/cron/job", "--", "true")
    client.must("create", "/cron/kazoo")
    client.must("delete", client.must("create", "/cron/kazoo/lock", flags=zkwire.EPHEMERAL))
    etcd(tool, "kv/put", key=b64(b"/beat"), value=b64(b"2"), lease=30)
    tool.server.consul.put("leader", b"a", acquire=session)
    tool.server.consul.put("leader", b"a", release=session)
    t.eq(len(tool.must("history", "--since", at).splitlines()), 1, "the lines of the listing")
    t.eq(tool.json("undo", "-y", "--skip-conflicts", "--since", at, "/")["steps"], [{"action": "set", "path": "/cron"}],
         "the steps")
    t.ok("last-run" not in tool.must("restore", "--dry-run", "--at", at, "/cron"), "a restore leaves the record too")
    tool.must("delete", "/cron/job.last-run")
    tool.must("undo", "-y", "--since", at, "/cron")
    t.eq(client.err("get", "/cron/job.last-run"), 0, "a record that a person has deleted comes back")


def test_an_interrupted_undo_is_repeated(t, tool, client):
    def kill():
        undos.get().kill()
        raise ConnectionResetError  # after the trial and one transaction

    for path in "/big", *(f"/big/{i}" for i in range(8)):
        client.must("create", path, b"x" * 400000)
    tool.must("delete", "-r", "/big")
    mistake, undos = newest(tool, "/big"), queue.Queue()
    with Interloper(tool.server, kill, nth=3) as proxy, \
            subprocess.Popen([TOOL, "undo", "-y", "/big"], env=environment(proxy),
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as undo:
        undos.put(undo)
        undo.wait()
    status, out, err = tool.run("undo", "-y", "/big")
    t.ok(status == USAGE and "pando undo " + mistake in out.decode() and b"interrupted" in err, err)
    t.ok(0 < len(client.must("children", "/big")) < 8, "a part is back, and stays")
    t.eq(tool.run("undo", "-y", mistake)[0], 0, "the status with the id")
    t.eq(len(client.must("children", "/big")), 8, "the id finishes it")


def test_a_key_that_was_created_again(t, tool, client):
    keys = Keys(tool.server)
    keys.put_all({b"/objects/a": b"old", b"/objects/b": b"old"})
    at = now(client)
    keys.delete(b"/objects/a")
    revision = keys.put_all({b"/objects/a": b"new", b"/objects/b": b"new"})
    tool.must("restore", "--at", at, "/etcd/objects")
    t.eq([event[1:] for event in keys.watch(b"/objects/", b"/objects0", revision + 1, 2)],
         [(b"/objects/a", None, b"new"), (b"/objects/a", b"old", None), (b"/objects/b", b"old", b"new")], "the events")
    t.eq(tool.json("restore", "--at", at, "/etcd/objects")["writes"], 0, "a second time")
    tool.must("set", "/etcd/objects/b", "wrong")
    mistake = newest(tool, "/etcd")
    tool.must("delete", "/etcd/objects/b")
    tool.must("undo", "-y", newest(tool, "/etcd"))
    t.eq([step["action"] for step in tool.json("undo", "-y", mistake)["steps"]], ["set"], "a key that has come back")
