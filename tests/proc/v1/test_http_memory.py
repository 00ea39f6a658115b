"""Costly input on the HTTP ports of a server with a small memory budget. The process stays within the budget, and
serves the others meanwhile."""

import contextlib
import json
import resource
import socket
import tempfile

import pytest

import pandotest
import pki
import web
from pandotest import peak_bytes, wait_until

BUDGET = 128 << 20
LOGIN = {"Authorization": "Basic YW5uOnB3"}
LOGIN_LINE = b"Authorization: Basic YW5uOnB3\r\n"
FLOODER = ("127.0.0.2", 0)
LONG_HELLO = b"\x16\x03\x01\x00\x04\x01\x02\x00\x00"  # a record with only the header of a ClientHello of 128 KiB


@contextlib.contextmanager
def flood(number, count, payload):
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            sock = stack.enter_context(socket.create_connection((web.HOST, number), source_address=FLOODER))
            sock.settimeout(0.05)  # the server may hold the rest back
            with contextlib.suppress(ConnectionError, TimeoutError):
                sock.sendall(payload)
        yield


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < 4096:
        pandotest.skip("a limit of 4,096 open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))


@pytest.fixture(scope="module")
def shared_server(t):
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        http, https, secure = web.Port(), web.Port(context=ca.context(ca.client("app"))), pandotest.free_port()
        settings = {**ca.settings(ca.member("server")), "httpAddress": http.address, "httpsAddress": https.address,
                    "secureClientPort": secure, "secureClientPortAddress": web.HOST, "maxClientCnxns": 0,
                    "memoryBudgetBytes": BUDGET, "httpTimeoutMs": "1h", "4lw.commands.whitelist": "*",
                    "enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}
        with t.server(settings) as server:
            server.http, server.https, server.secure = http, https, secure
            wait_until(lambda: http.get("/readyz").status == 200, "ready")
            yield server
            t.eq(server.terminate(), 0, "the exit status: " + server.stderr()[-3000:])


@pytest.fixture
def server(t, shared_server):
    """It has to stay within its budget."""
    yield shared_server
    print(f"# peak memory {peak_bytes(shared_server) >> 20} MiB")
    t.ok(peak_bytes(shared_server) < BUDGET * 3 / 4, "the peak leaves room for a tree")


def test_long_hellos(t, server):
    with flood(server.https.number, 1500, LONG_HELLO), flood(server.secure, 1500, LONG_HELLO):
        t.eq(server.https.get("/v1/whoami", LOGIN).status, 200, "HTTPS for another address")
        with web.Port(server.secure, server.https.context).socket() as sock:
            t.ok(sock.version(), "a handshake on the client port")
        wait_until(lambda: pandotest.metric(server, "zk_pando_tls_client_refused_overload") > 100,
                   "handshakes that made way")


def test_many_values(t, server):
    body = b'{"ops":[' + b"{}," * 1333000 + b"{}]}"
    for method, path in (("POST", "/v1/txn"), ("POST", "/v1/session"), ("PUT", "/v1/nodes/a?json"),
                         ("PUT", "/v1/nodes?acl")):
        t.eq(server.http.request(method, path, {}, body).error(), (401, "login_required"), path)
        t.eq(server.http.request(method, path, {}, b"no JSON").error(), (401, "login_required"), "nothing is parsed")
        reply = server.http.request(method, path, LOGIN, body)
        t.eq((reply.error(), b"65,536" in reply.body), ((413, "too_large"), True), path + " with a login")
    for body in b"[" + b"0," * 70000 + b"0]", b"[" * 9000, b'{"data":"' + b"x" * 4000000 + b'"}':
        t.eq(server.http.request("POST", "/v1/txn", LOGIN, body).error(), (413, "too_large"), repr(body[:10]))
    ops = [{"op": "create", "path": f"/n{i}", "data": '\\"{[,' * 100, "acl": ["world:anyone:cdrwa"]}
           for i in range(1000)]
    t.eq(server.http.request("POST", "/v1/txn", LOGIN, json.dumps({"ops": ops})).status, 200, "a long transaction")


def test_unfinished_requests(t, server):
    number = server.http.number
    with flood(number, 60, b"PUT /v1/nodes/a HTTP/1.1\r\nContent-Length: 4000000\r\n\r\n" + b"x" * 3900000):
        t.eq(server.http.get("/readyz").status, 200, "beside bodies")
    with flood(number, 300, b"GET /livez HTTP/1.1\r\n" + b"a:\r\n" * 8000):
        t.eq(server.http.get("/readyz").status, 200, "beside headers")


def test_long_replies(t, server):
    http = server.http
    for i in range(3):
        t.eq(http.request("PUT", f"/v1/nodes/big/{i}?parents", LOGIN, b"\x01" * 900000).status, 201, "a node")
    reads = json.dumps({"ops": [{"op": "get", "path": "/big/0"}] * 1000})
    t.eq(http.request("POST", "/v1/txn", LOGIN, reads).error(), (413, "too_large"), "a node that is read many times")
    paths, after = [], ""
    while after is not None:
        page = http.get("/v1/nodes/big?tree&after=" + after, LOGIN).json
        paths += [node["path"] for node in page["nodes"]]
        after = page.get("next")
    t.eq(paths, ["/big", "/big/0", "/big/1", "/big/2"], "a subtree whose JSON is six times its size")
    hits = 'pando_limit_hits_total{limit="http_memory"}'
    before = http.metrics()[hits]
    with flood(http.number, 12, b"GET /v1/nodes/big/0 HTTP/1.1\r\n" + LOGIN_LINE + b"\r\n"):
        wait_until(lambda: http.metrics()["pando_http_buffer_bytes"] > 12 << 15, "the replies to begin")
        t.eq(len(http.get("/v1/nodes/big/0", LOGIN).json["data"]), 900000, "a reader beside those that have stalled")
        t.eq(http.metrics()[hits], before, "connections that were closed")


def test_missing_ancestors(t, server):
    reply = server.http.request("PUT", "/v1/nodes" + "/a" * 60000 + "?parents", LOGIN, b"")
    t.eq((reply.error(), server.http.get("/v1/nodes/a", LOGIN).status), ((413, "too_large"), 404), "60,000 levels")


def test_share_of_the_budget(t):
    def tree_limit(settings):
        with t.server({"memoryBudgetBytes": BUDGET, "4lw.commands.whitelist": "*", **settings}) as server:
            return wait_until(lambda: pandotest.metric(server, "zk_pando_memory_tree_limit_bytes"), "the tree's limit")
    whole = tree_limit({})
    t.eq([whole - tree_limit({"httpAddress": web.Port().address}),
          whole - tree_limit({"admin.serverPort": pandotest.free_port()})], [BUDGET // 16, BUDGET // 32],
         "the tree gives half of HTTP's share")
