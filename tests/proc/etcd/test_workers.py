"""The HTTP, etcd and Consul ports on several threads, and what the last two accept that pando's own does not."""

import concurrent.futures
import contextlib
import re
import tempfile

import pytest

import consul_cluster
import etcd_cluster
import pandotest
import pki
import web
import zkwire
from grpc_wire import Connection
from pandotest import wait_until

pytestmark = [pytest.mark.threads, pytest.mark.gate(stage="thread"), pytest.mark.needs("etcd")]

THREADS = 3
PUT = "/etcdserverpb.KV/Put"


@pytest.fixture(scope="module")
def server():
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        server = pandotest.Pandod(ca.settings(ca.member("server")), start=False)
        server.http = web.Port()
        server.https = web.Port(context=ca.context(ca.client("app")))
        server.settings.update({"httpAddress": server.http.address, "httpsAddress": server.https.address,
                                "ioThreads": THREADS, "4lw.commands.whitelist": "*", "httpTimeoutMs": "1h"})
        with consul_cluster.open_port(etcd_cluster.open_port(server, server.settings), server.settings).start():
            etcd_cluster.wait_healthy(server)
            yield server


def test_one_carrier_a_shard(t, server):
    with contextlib.ExitStack() as stack:
        for _ in range(THREADS):
            stack.enter_context(Connection(server.gateway)).call(PUT, [(1, b"/key")])
        t.eq(server.word("cons").count("internal"), THREADS, "every shard has written")
        t.eq(server.http.metrics()["pando_etcd_connections"], THREADS, "the connections of all threads")
    for _ in range(THREADS):
        t.among(server.http.request("PUT", "/v1/nodes/a", body=b"a").status, [200, 201], "a write to /v1")
    t.eq(server.word("cons").count("internal"), THREADS, "it needs no other session")


def test_moving_connections(t, server):
    """Each probe takes a connection, with all that is pipelined on it, to the acceptor and then to the next worker."""
    def run(number):
        values = [b"<%d>" % i + b"." * (i * 300) for i in range(20)]
        path = b"/v1/nodes/moving%d" % number
        probe = b"GET /livez HTTP/1.1\r\n\r\n"
        with (server.http, server.https)[number % 2].socket() as sock:
            sock.sendall(b"".join(b"PUT %s HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s%sGET %s?raw HTTP/1.1\r\n\r\n%s"
                                  % (path, len(value), value, probe, path, probe) for value in values)
                         + b"GET /metrics HTTP/1.0\r\n\r\n")
            text = web.read_all(sock)
        return re.findall(rb"<\d+>\.*", text) == values, len(re.findall(rb"HTTP/1\.. 20[01] ", text))
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        t.eq(list(pool.map(run, range(6))), [(True, 81)] * 6, "each read sees the write before it")
    wait_until(lambda: server.http.metrics()["pando_http_connections"] == 1, "their places to be free")


def test_refusals(t, server):
    reply = server.consul.request("PUT", "/v1/txn?token=hidden", body=b"x" * (16 << 20))
    t.eq((reply.status, b"too large" in reply.body), (413, True), "a client that sends all before it reads")
    line = server.output.wait_line(lambda line: "too large" in line, zkwire.PATIENCE)
    t.ok('"/v1/txn"' in line and "hidden" not in line, line)


def test_leniency(t, server):
    for port, path in (server.gateway, "/metrics"), (server.consul, "/v1/status/leader"):
        node = {"User-Agent": "node", "Accept-Language": "*", "Sec-Fetch-Mode": "cors"}
        for headers, status in (({}, 200), (node, 200), ({"User-Agent": "Mozilla/5.0"}, 403),
                                ({"User-Agent": "curl", "Accept-Language": ""}, 403),
                                ({**node, "Origin": "http://store:1"}, 403), ({"Referer": "http://store:1/"}, 403),
                                ({**node, "Sec-Fetch-Site": "same-origin"}, 403)):
            t.eq(port.get(path, {"Host": "store:1", **headers}).status, status, "%s with %r" % (path, headers))
        for target in path.encode(), b"/":
            t.eq(port.raw(b"OPTIONS %s HTTP/1.0\r\n\r\n" % target).status, 200, "HAProxy's check of %r" % target)
    t.eq(server.gateway.get("/readyz?verbose&exclude=data_corruption&exclude=linearizable_read").body,
         b"[+]serializable_read ok\nok\n", "two exclusions")
    server.consul.request("PUT", "/v1/kv/twice?flags=1&flags=2", body=b"")
    t.eq(server.consul.get("/v1/kv/twice").json[0]["Flags"], 1, "otherwise the first counts")


def test_stop(t, server):
    with server.http.socket() as busy, server.https.socket() as idle:
        busy.sendall(b"PUT /v1/nodes/last HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n")
        t.eq(busy.recv(100), b"HTTP/1.1 100 Continue\r\n\r\n", "the request has begun")
        server.signal()
        t.eq(web.read_all(idle), b"", "an idle connection is closed")
        t.eq(server.http.status("/livez"), None, "and so is the port")
        busy.sendall(b"x")
        t.eq(web.read_reply(busy).status, 201, "the request is served")
    t.eq(server.wait(), 0, "the exit status: " + server.stderr()[-3000:])
