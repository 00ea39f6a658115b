"""Herds that together need several times the memory for clients, on every port: work waits, and nobody is cut off."""

import concurrent.futures
import contextlib
import json
import struct
import threading

import pytest

import consul_cluster
import etcd_cluster
import pandotest
import web
import zkwire
from grpc_wire import Connection, decode, framed
from pandotest import metric, wait_until

pytestmark = [pytest.mark.no_asan, pytest.mark.needs("etcd")]

LONG = 600000
HISTORY_CHANGES = 1081
VALUE = b"v" * 500000
PUT, RANGE = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range"
OK = (0, "")
SMALL_POOL = {"maxClientBytes": "16m", "maxReplyBytes": "4m", "httpMaxBufferBytes": "8m", "httpMaxBodyBytes": "1m"}


@contextlib.contextmanager
def serving(settings):
    http = web.Port()
    server = pandotest.Pandod({"httpAddress": http.address, "httpTimeoutMs": "1h", "unsafeNoFsync": "yes",
                               "maxSessionTimeout": LONG, "maxClientCnxns": 0, "ioThreads": 2, **settings}, start=False)
    etcd_cluster.open_port(server, server.settings)
    consul_cluster.open_port(server, server.settings)
    with server.start():
        server.http = http
        wait_until(lambda: http.status("/readyz") == 200, "the start")
        yield server


def hits(server, *limits):
    metrics = server.http.metrics()
    return sum(metrics.get(f'pando_limit_hits_total{{limit="{limit}"}}', 0) for limit in limits)


def shed(server):
    return hits(server, "client_memory", "http_memory")


def herd(t, server, client, count):
    """`client` is a generator. It yields when it has connected, and again half way, and last its verdict."""
    def run(steps):
        next(steps)
        is_short.wait()
        return next(steps)

    before, waits, is_short = shed(server), hits(server, "client_memory_wait"), threading.Event()
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(count) as threads:
        clients = [stack.enter_context(contextlib.closing(client(server))) for _ in range(count)]
        for steps in clients:
            next(steps)
        verdicts = threads.map(run, clients)
        try:
            wait_until(lambda: hits(server, "client_memory_wait") > waits or shed(server) > before, "a full pool")
        finally:
            is_short.set()
        t.eq(list(verdicts), [True] * count, "all are served")
    t.eq(shed(server), before, "connections that were closed")


def zookeeper(*request):
    def client(server):
        with server.client(timeout=LONG) as c:
            yield
            frames = c.encode(*request) + c.encode("exists", "/")
            yield c.send_bytes(frames[:400000])
            c.send_bytes(frames[400000:])
            yield [c.recv().err, c.recv().err] == [zkwire.OK] * 2  # which also checks their order
    return client


def over_http(port, line, body=b""):
    def client(server):
        with getattr(server, port).socket(receive_buffer=1 << 16) as sock:
            yield
            request = f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body
            yield sock.sendall(request[:400000])
            sock.sendall(request[400000:])
            yield web.read_reply(sock).status == 200
    return client


def grpc_put(server):
    with Connection(server.gateway) as c:
        yield
        stream = c.open(PUT, framed([(1, b"k"), (2, VALUE)]))
        yield c.flush()
        yield c.finish(stream).status == OK


@pytest.fixture(scope="module")
def server():
    with serving(SMALL_POOL) as server, server.client(timeout=LONG) as c:
        c.must("create", "/large", VALUE)
        server.consul.put("k", VALUE)
        for parent, count, name_bytes, data in ("/few", 50, 10000, b""), ("/many", 5000, 100, b""), \
                ("/deep", 300, 3, VALUE[:3000]):
            c.must("create", parent)
            c.must("multi", [("create", f"{parent}/{i:0{name_bytes}}", data) for i in range(count)])
        yield server


def test_idle_followers(t, server):
    with contextlib.ExitStack() as stack, server.client(timeout=LONG) as c:
        c.must("exists", "/")
        waits = hits(server, "client_memory_wait")
        poll = b"\0\0" + zkwire.i32(5) + b"/none" + struct.pack(">qqiqiii", 0, c.zxid + 1, 0, 0, 0, 0, LONG)
        for _ in range(30):
            stack.enter_context(server.client(timeout=LONG)).send_raw(HISTORY_CHANGES, poll)
        c.must("exists", "/")
        t.eq(hits(server, "client_memory_wait"), waits, "none of them waits for memory")


GATEWAY_PUT = json.dumps({"key": "aw==", "value": consul_cluster.b64(VALUE)}).encode()


@pytest.mark.parametrize("client, count", [
    *(pytest.param(zookeeper(*request), 60, id=f"{request[0]} {request[1]}")
      for request in (("set", "/large", VALUE), ("children", "/few"), ("children", "/many"))),
    *(pytest.param(over_http(*request), 60, id=request[1])
      for request in (("http", "PUT /v1/nodes/large", VALUE), ("consul", "PUT /v1/kv/k", VALUE),
                      ("gateway", "POST /v3/kv/put", GATEWAY_PUT))),
    pytest.param(grpc_put, 60, id="gRPC's Put"),
    # These replies are lent or streamed, so it takes more of them to fill the pool with their sockets.
    *(pytest.param(zookeeper(*request), 300, id=f"{request[0]} {request[1]}")
      for request in (("get", "/large"), ("multi_read", [("get", "/large")]))),
    *(pytest.param(over_http(*request), 250, id=request[1])
      for request in (("http", "GET /v1/nodes/large"), ("http", "GET /v1/nodes/deep?tree"),
                      ("consul", "GET /v1/kv/k"))),
])
def test_a_herd(t, server, client, count):
    herd(t, server, client, count)


def test_stalled(t, server):
    with contextlib.ExitStack() as stack, server.client(timeout=LONG) as c:
        wait_until(lambda: metric(server, "zk_pando_client_bytes") < 100000, "the herds to have left nothing")
        waits = hits(server, "client_memory_wait")
        while hits(server, "client_memory_wait") == waits:
            more = metric(server, "zk_pando_client_bytes") + len(VALUE)
            stack.enter_context(server.http.socket()).sendall(
                b"PUT /v1/nodes/large HTTP/1.1\r\nContent-Length: 500000\r\n\r\n" + VALUE[:70000])
            wait_until(lambda more=more: metric(server, "zk_pando_client_bytes") > more
                       or hits(server, "client_memory_wait") > waits, "it to be admitted, or to wait")
        t.eq((c.err("set", "/few", b"x"), server.http.status("/v1/nodes/few")), (zkwire.OK, 200), "small requests")
        t.eq(hits(server, "client_memory_wait"), waits + 1, "they have not waited")
        t.ok(c.must("get", "/large")[0] == VALUE, "a large reply comes in the end")
        t.ok(wait_until(lambda: "this client has stalled" in server.stderr(), "the log"), "the log says why")


def test_puts_beside_a_stream(t):
    """The values that only the stream keeps alive take several times what a connection may leave unread."""
    settings = {"httpMaxBufferBytes": "2m", "httpMaxBodyBytes": "1m", "keyHistoryBytes": "1m", "stateIntervalMs": 100}
    with serving(settings) as server, Connection(server.gateway) as c:
        def put_all(value):
            return {c.call(PUT, [(1, b"k%02d" % i), (2, value)]).status for i in range(24)}

        put_all(VALUE)
        stream = c.open(RANGE + "Stream", framed([(1, b"k"), (2, b"l")]), reads=False)
        c.until(lambda: stream.headers)
        put_all(b"new")
        wait_until(lambda: c.closed or server.http.metrics()["pando_http_buffer_bytes"] > 8 << 20, "them to count")
        t.eq(put_all(b"newer"), {OK}, "puts on the same connection")
        c.read(stream)
        values = [decode(kv)[5][0] for message in c.finish(stream).messages for kv in decode(message[1][0])[2]]
        t.ok(values == [VALUE] * 24, "the range as it was")
