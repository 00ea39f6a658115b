"""Five callers against every call of every port, with accounts required. In the variant real, etcd and Consul must give
the same answers, except where a row says what they give instead.

A row has an answer for each caller: none, wrong, revoked, read-only, owner."""

import contextlib
import json
import tempfile
import uuid

import pytest

import apps
import consul_cluster
import etcd_cluster
import pandotest
import web
import zkwire
from accounts import basic, password, store, token
from grpc_wire import Connection, decode, framed
from pandotest import wait_until
from roles import SETTINGS, run_as
from variants import Variant

OPTIONS = {"real": False}  # ask etcd and Consul
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain"),
    Variant("real", pytest.mark.apps, real=True),
]

NAMES = ("revoked", "reader", "owner")
LOGINS = (None, "owner:typo", "revoked:pw", "reader:pw", "owner:pw")
TOKENS = {name: str(uuid.UUID(int=number + 1 << 100)) for number, name in enumerate(("wrong", *NAMES, "root"))}


def judge(t, what, answers, row, original=None):
    t.eq(" ".join(map(str, answers)), original if t.options.real and original else row, what)


def keep_accounts(server, names):
    store(server, *(line for name in names for line in
                    ("user %s 1" % name, password("pw", salt=name.encode().hex().zfill(32)), token(TOKENS[name], "t"))))


@contextlib.contextmanager
def pandod(t, key, port, root):
    """Gives the server, and a function that revokes a caller."""
    with t.server({**SETTINGS, key: port.address, "loginFailureDelayMs": 0, "enforce.auth.enabled": "true",
                   "enforce.auth.schemes": "user"}) as server:
        keep_accounts(server, NAMES)
        acl = ",".join("user:%s:cdrwa" % name for name in NAMES)
        run_as(t, server.hosts, "create /app" if root == "/app" else "keyspace create %s --acl %s" % (root, acl))
        for line in ("grant w all " + root, "grant r r " + root, "bind w user:owner", "bind w user:revoked",
                     "bind r user:reader", "mode enforce"):
            run_as(t, server.hosts, "access " + line)
        yield server, lambda: keep_accounts(server, NAMES[1:])


# ---- etcd

ETCD_ERRORS = {"user name is empty": "empty", "invalid auth token": "token", "permission denied": "denied",
               "authentication failed": "failed", "`pando user`": "pando"}
READS, WRITES, OPEN = "empty token token ok ok", "empty token token denied ok", "ok ok ok ok ok"
ROOT, ANONYMOUS = "empty token token denied denied", "ok token token ok ok"
KEY, LEADER = [(1, b"k")], [(1, b"e"), (2, b"e/7"), (3, 1), (4, 7)]
ETCD = [
    ("KV/Put", KEY + [(3, 7)], WRITES),
    ("KV/Range", KEY, READS),
    ("KV/RangeStream", KEY, READS, " ".join(["etcdserverpb.KV"] * 5)),  # which etcd 3.5 does not know
    ("KV/Txn", [(2, [(1, KEY)])], READS),
    ("KV/Txn", [(2, [(2, [(1, b"t")])])], WRITES),
    ("KV/DeleteRange", [(1, b"t")], WRITES),
    ("Watch/Watch", [(1, KEY)], READS),
    ("Lease/LeaseGrant", [(1, 600)], READS, ANONYMOUS),
    ("Lease/LeaseKeepAlive", [(1, 7)], WRITES, OPEN),
    ("Lease/LeaseTimeToLive", [(1, 7), (2, 1)], READS),
    ("Lease/LeaseLeases", [], READS, OPEN),
    ("/v3lockpb.Lock/Lock", [(1, b"l"), (2, 7)], WRITES),
    ("/v3lockpb.Lock/Unlock", [(1, b"l/7")], WRITES),
    ("/v3electionpb.Election/Campaign", [(1, b"e"), (2, 7)], WRITES),
    ("/v3electionpb.Election/Leader", [(1, b"e")], READS),
    ("/v3electionpb.Election/Observe", [(1, b"e")], READS, "end end end ok ok"),
    ("/v3electionpb.Election/Proclaim", [(1, LEADER)], WRITES),
    ("/v3electionpb.Election/Resign", [(1, LEADER)], WRITES),
    ("Lease/LeaseRevoke", [(1, 7)], WRITES),
    ("KV/Compact", [(1, 2)], WRITES, "ok token token compacted compacted"),
    ("Cluster/MemberList", [], OPEN),
    ("Maintenance/Status", [], READS, OPEN),
    ("Maintenance/Alarm", [], READS, ANONYMOUS),
    ("Maintenance/Defragment", [], READS, ROOT),
    ("Maintenance/HashKV", [], READS, ROOT),
    ("Maintenance/Snapshot", [], ROOT),
    ("Auth/AuthStatus", [], READS, ROOT),
    ("Auth/UserList", [], ROOT),
    ("/grpc.health.v1.Health/Check", [], OPEN),
]


@contextlib.contextmanager
def real_etcd(_t):
    apps.prefer("etcd")
    with etcd_cluster.Etcd(["--bcrypt-cost", "4"]) as server:
        def run(line):
            etcd_cluster.etcdctl(server, *line.split())
        for name in ("root", *NAMES):
            for line in ("user add {0}:pw", "role add {0}", "user grant-role {0} {0}",
                         "role grant-permission {0} {1} a z"):
                run(line.format(name, "read" if name == "reader" else "readwrite"))
        run("auth enable")
        yield server, lambda: run("--user root:pw user delete revoked")


def etcd_call(c, method, request, secret=None):
    """The answer's name, and the first reply."""
    stream = c.open(method if method[0] == "/" else "/etcdserverpb." + method, framed(request),
                    {"token": secret} if secret else None, end=not method.endswith(("Watch", "KeepAlive")))
    c.until(lambda: stream.messages or stream.ended)
    reply = stream.messages[0] if stream.messages else None
    text = stream.status[1] or "end"
    if reply is not None:
        text = reply.get(6, [b""])[0].decode() if method == "Watch/Watch" else ""  # its cancel_reason
    return next((name for part, name in ETCD_ERRORS.items() if part in text), text.split(" ")[-1] or "ok"), reply


def test_etcd(t):
    port = web.Port()
    with real_etcd(t) if t.options.real else pandod(t, "etcdAddress", port, "/etcd") as (server, revoke), \
            Connection(server.gateway if t.options.real else port) as c:
        def authenticate(login):
            return etcd_call(c, "Auth/Authenticate", list(enumerate((login or ":").encode().split(b":"), 1)))
        secrets = [None, "pando.b3duZXI6dHlwbw==", authenticate(LOGINS[2])[1][2][0].decode()]
        t.eq(etcd_call(c, "Lease/LeaseGrant", [(1, 600), (2, 7)], secrets[2])[0], "ok", "before the revocation")
        revoke()
        judge(t, "Authenticate", [authenticate(login)[0] for login in LOGINS], "failed failed failed ok ok")
        secrets += [authenticate(login)[1][2][0].decode() for login in LOGINS[3:]]
        for method, request, *row in ETCD:
            answers = [etcd_call(c, method, request, secret) for secret in secrets]
            judge(t, method, [name for name, _ in answers], *row)
            if method.endswith("Campaign"):
                LEADER[2] = (3, decode(answers[-1][1][2][0])[3][0])


# ---- Consul. "token" is 403 with "ACL not found", and [] an empty list.

CONSUL_READS, CONSUL_WRITES = "403 token token 200 200", "403 token token 403 200"
CONSUL = [
    ("PUT", "kv/k", "v", CONSUL_WRITES),
    ("GET", "kv/k", None, CONSUL_READS),
    ("GET", "kv/?recurse", None, CONSUL_READS, "404 token token 200 200"),
    ("GET", "kv/?keys", None, CONSUL_READS, "[] token token 200 200"),
    ("GET", "kv/k?index=1&wait=10ms", None, CONSUL_READS),
    ("PUT", "kv/k?acquire=ID", "v", CONSUL_WRITES),
    ("PUT", "kv/k?release=ID", "v", CONSUL_WRITES),
    ("PUT", "txn", '[{"KV": {"Verb": "get", "Key": "k"}}]', CONSUL_READS, "200 token token 200 200"),
    ("PUT", "txn", '[{"KV": {"Verb": "set", "Key": "k"}}]', CONSUL_WRITES, "409 token token 409 200"),
    ("DELETE", "kv/k", None, CONSUL_WRITES),
    ("PUT", "session/create", "{}", CONSUL_WRITES),
    ("GET", "session/list", None, "403 token token [] 200", "[] token token [] 200"),
    ("GET", "session/info/ID", None, "403 token token [] 200", "[] token token [] 200"),
    ("GET", "session/node/n0", None, "403 token token [] 200", "[] token token [] 200"),
    ("PUT", "session/renew/ID", None, CONSUL_WRITES),
    ("PUT", "session/destroy/ID", None, CONSUL_WRITES),
    ("GET", "status/leader", None, "200 200 200 200 200"),
    ("GET", "status/peers", None, "200 200 200 200 200"),
    ("GET", "agent/self", None, "200 200 200 200 200", "403 token token 403 403"),
    ("GET", "catalog/services", None, "200 200 200 200 200", "200 token token 200 200"),
]


@contextlib.contextmanager
def real_consul(_t):
    acl = {"enabled": True, "default_policy": "deny", "tokens": {"master": TOKENS["root"], "agent": TOKENS["root"]}}
    with tempfile.TemporaryDirectory() as folder:
        server = consul_cluster.Consul(folder, 0, [pandotest.free_port()], {"acl": acl, "primary_datacenter": "dc1"})
        try:
            api, made = server.consul, {}
            api.token = TOKENS["root"]
            wait_until(lambda: api.status("/v1/acl/policies?token=" + api.token) == 200 and
                       b"passing" in api.call("GET", "health/node/n0").body, "Consul's ACLs", 120, pause=0.1)
            for name in NAMES:
                rules = 'key_prefix "" {policy = "read"}' if name == "reader" else \
                    'key_prefix "" {policy = "write"} session_prefix "" {policy = "write"}'
                api.must("PUT", "acl/policy", json.dumps({"Name": name, "Rules": rules}))
                made[name] = api.must("PUT", "acl/token",
                                      json.dumps({"SecretID": TOKENS[name], "Policies": [{"Name": name}]}))
            yield server, lambda: api.must("DELETE", "acl/token/" + made["revoked"]["AccessorID"])
        finally:
            server.kill()


def test_consul(t):
    port = web.Port()
    with real_consul(t) if t.options.real else pandod(t, "consulAddress", port, "/consul") as (server, revoke):
        def call(name, method, path, body):
            headers = {"X-Consul-Token": TOKENS[name]} if name else None
            return (server.consul if t.options.real else port).request(method, "/v1/" + path, headers, body)
        session = call("revoked", "PUT", "session/create", '{"Node": "n0", "TTL": "600s"}').json["ID"]
        revoke()
        for method, path, body, *row in CONSUL:
            replies = [call(name, method, path.replace("ID", session), body) for name in (None, "wrong", *NAMES)]
            judge(t, "%s %s %s" % (method, path, body or ""),
                  ["token" if (one.status, one.body) == (403, b"ACL not found") else
                   "[]" if one.body.strip() == b"[]" else one.status for one in replies], *row)


# ---- The client port and /v1, for which the read-only caller's and the owner's answers are listed

ZOOKEEPER_READS = [(op, "/app") for op in ("exists", "get", "children", "children2", "children_page", "get_acl",
                                           "all_children_number", "ephemerals", "sync")] + \
    [("who_am_i",), ("add_watch", "/app", 1), ("set_watches", 0)]
ZOOKEEPER_WRITES = [("create", "/app/a"), ("create2", "/app/b"), ("set", "/app/a"), ("set_acl", "/app/a"),
                    ("delete", "/app/a"), ("remove_recursive", "/app/b")]
JSON = {"Content-Type": "application/json"}
V1 = [("PUT", "nodes/app/a", "403 201"), ("GET", "nodes/app/a", "200 200"), ("POST", "txn", "403 200"),
      ("DELETE", "nodes/app/a", "403 204"), ("GET", "events/app", "200 200"), ("GET", "history", "200 200"),
      ("GET", "history/changes/app", "200 200"), ("GET", "history/sessions/0x1", "200 200"),
      ("GET", "history/nodes/app?at=now", "200 200"), ("GET", "history/diff/app?from=now", "200 200"),
      ("GET", "history/locks/app", "200 200"), ("GET", "history/events/app", "200 200"),
      ("POST", "history/restore/app?at=now", "200 200"), ("POST", "session", "201 201"),
      ("PUT", "session", "200 200"), ("GET", "session", "200 200"),
      *((method, kind + "/app/" + kind, row) for kind in ("locks", "elections")
        for method, row in (("PUT", "403 200"), ("GET", "200 200"), ("DELETE", "403 204"))),
      ("DELETE", "sessions/0x1", "403 403"), ("GET", "config/a/b", "403 403"), ("GET", "whoami", "200 200")]


def zookeeper_call(server, login, request):
    with server.client() as c:
        return (c.err("auth", "digest", login.encode()) if login else zkwire.OK) or c.err(*request)


def v1_call(port, headers, method, path):
    body = '{"ops": [{"op": "set", "path": "/app/a", "data": ""}]}' if path == "txn" else None
    with contextlib.closing(port.connection()) as connection:
        connection.request(method, "/v1/" + path, body, {**headers, **JSON})
        reply = connection.getresponse()
        return reply.status


@pytest.mark.when(real=False)
def test_own_ports(t):
    """The client port and /v1."""
    port = web.Port()
    with pandod(t, "httpAddress", port, "/app") as (server, revoke):
        opened = [port.request("POST", "/v1/session", {**basic(login), **JSON}, '{"ttl": "600s"}')
                  for login in ("owner:pw", "revoked:pw")]
        session, ended = ({"Pando-Session": one.json["token"]} for one in opened)
        revoke()
        t.eq(v1_call(port, {**basic("owner:pw"), **ended}, "PUT", "session"), 410, "the revoked caller's session")
        for requests, reader in ((ZOOKEEPER_READS, zkwire.OK), (ZOOKEEPER_WRITES, zkwire.NOAUTH)):
            for request in requests:
                t.eq([zookeeper_call(server, login, request) for login in LOGINS],
                     [-124, zkwire.AUTHFAILED, zkwire.AUTHFAILED, reader, zkwire.OK], request[0])
        for method, path, row in V1:
            more = session if path.split("/")[0] in ("session", "locks", "elections") else {}
            judge(t, method + " " + path, [v1_call(port, {**basic(login), **more}, method, path) for login in LOGINS],
                  "401 401 401 " + row)
