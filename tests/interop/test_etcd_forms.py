"""Unusual headers, methods, encodings and sizes, to pandod and to a real etcd. pandod must serve whatever etcd serves,
with the same result. Requests that are listed as bad must fail at both."""

import base64
import gzip
import json
import types

import pytest

import apps
import etcd_cluster
from grpc_wire import Connection, Http2Port, encode, framed
from variants import Variant

pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.interop),
    Variant("etcd-3.5", pytest.mark.apps, prepare=lambda: apps.prefer("etcd")),
]

PUT = "/etcdserverpb.KV/Put"
BYTES = bytes(range(256)) * 7


def compare(t, servers, attempt, cases, bad=()):
    """attempt(port, case) returns (whether it was served, the result)."""
    served = 0
    for case in *cases, *bad:
        theirs, ours = (attempt(server.gateway, case) for server in servers)
        served += theirs[0]
        if theirs[0] or case in bad:
            t.ok(ours == theirs and ours[0] != (case in bad), "%.90r: etcd %.150r, pando %.150r" % (case, theirs, ours))
    t.ok(served > len(cases) / 3, "etcd has served only %d of %d" % (served, len(cases)))


over_both_versions = pytest.mark.parametrize("servers", ["as usual", "over HTTP/2"], indirect=True)


@pytest.fixture(scope="module")
def pair():
    etcd_cluster.need(etcd="etcd-server")
    with etcd_cluster.Etcd() as etcd, etcd_cluster.wait_healthy(etcd_cluster.pandod()) as pando:
        yield etcd, pando


@pytest.fixture
def servers(pair, request):
    etcd, pando = pair
    # Without TLS, etcd has its gateway only over HTTP/1.1.
    if getattr(request, "param", None) == "over HTTP/2":
        return etcd, types.SimpleNamespace(gateway=Http2Port(pando.gateway.number))
    return pair


def test_grpc_headers(t, servers):
    def attempt(port, headers):
        with Connection(port) as c:
            code = c.call(PUT, [(1, b"k")], headers).status[0]
            return code == 0, code
    compare(t, servers, attempt, [
        *({":authority": name} for name in ("http://127.0.0.1:2379", "#initially=[127.0.0.1:2379;b:1]", "", "a b")),
        *({"content-type": "application/grpc" + rest} for rest in ("+proto", ";charset=utf-8", "+other")),
        {":scheme": "https"}, {"te": "gzip"}, {"host": "other"}, {"grpc-encoding": "identity"},
        {"grpc-timeout": "99999999H"}, {"grpc-accept-encoding": "snappy"}, {"x-long": "x" * 8000},
        {"trace-bin": "AAE"}, {"hasleader": "false"}, {"user-agent": ""}, {"token": ""}],
        bad=[{":path": "/etcdserverpb.KV/Other"}, {"grpc-encoding": "snappy"}])


def test_grpc_messages(t, servers):
    def attempt(port, body):
        with Connection(port) as c:
            status = c.finish(c.open(PUT, body, {"grpc-encoding": "gzip"} if body[0] else None)).status
            return status[0] == 0, status
    key = [(1, b"k")]
    compare(t, servers, attempt, [framed(key + [(99, b"unknown")]), framed(key + key), framed(key + [(4, 2)]),
                                  framed(gzip.compress(encode(key)), 1), framed(key + [(2, bytes(1500000))])],
            bad=[framed(key + [(2, bytes(size))]) for size in (1600000, 2200000)])


def stored(port, reply):
    if reply.status != 200:
        return False, reply.status
    return True, port.request("POST", "/v3/kv/range", body='{"key": "aw=="}').json["kvs"][0].get("value")


@over_both_versions
def test_gateway_values(t, servers):
    def attempt(port, value):
        return stored(port, port.offer("POST", "/v3/kv/put", {}, json.dumps({"key": "aw==", "value": value})))
    safe = base64.urlsafe_b64encode(BYTES).decode()
    compare(t, servers, attempt,
            [base64.encodebytes(BYTES).decode(), "YQ==\r\n", "YQ", safe, safe.rstrip("="), "", None],
            bad=["Y", "Y Q==", "YQ==YQ==", "A" * 1022 + "==\nAAAA", 7, "A" * 2200000])


@over_both_versions
def test_gateway_numbers(t, servers):
    def attempt(port, ttl):
        reply = port.request("POST", "/v3/lease/grant", body='{"TTL": %s}' % ttl)
        return reply.status == 200, reply.json.get("TTL")
    compare(t, servers, attempt, ["10", '"10"', "10.0", "1e2", "null"], bad=["10.5", "1e30", '"ten"', "true"])


@over_both_versions
def test_gateway_headers(t, servers):
    def attempt(port, headers):
        body = json.dumps({"key": "aw==", "value": base64.b64encode(repr(headers).encode()).decode()}).encode()
        return stored(port, port.request("POST", "/v3/kv/put", headers, body if headers else [body[:9], body[9:]]))
    compare(t, servers, attempt, [
        {}, {"Host": "etcd:2379"}, {"Content-Type": "application/x-www-form-urlencoded"}, {"Accept": "text/html"},
        {"Expect": "100-continue"}, {"Authorization": ""}, {"X-Long": "x" * 8000}, {"Grpc-Timeout": "100S"},
        {"Connection": "Upgrade", "Upgrade": "h2c"}])


@over_both_versions
def test_probes(t, servers):
    def attempt(port, line):
        reply = port.request(*line.split())
        return reply.status == 200, reply.status, reply.status == 200 and "z" in line.split("?")[0] and reply.body
    compare(t, servers, attempt, [
        "GET /health", "GET /health?exclude=NOSPACE&exclude=CORRUPT", "GET /health?serializable=true", "GET /version",
        "OPTIONS /health", "OPTIONS /v3/kv/range", "GET /metrics", "HEAD /metrics", "GET /livez", "GET /readyz",
        "GET /livez?verbose", "GET /readyz/data_corruption?verbose",
        "GET /readyz?verbose&exclude=data_corruption&exclude=serializable_read"],
        bad=["POST /health", "GET /readyz/other", "POST /v3/kv/other"])


def test_health_service(t, servers):
    def attempt(port, case):
        with Connection(port) as c:
            stream = c.open("/grpc.health.v1.Health/" + case[0], framed([(1, case[1])]))
            c.until(lambda: stream.messages or stream.ended)
            return bool(stream.messages), stream.messages or stream.status
    compare(t, servers, attempt, [("Check", b""), ("Watch", b""), ("Watch", b"other")], bad=[("Check", b"other")])


@over_both_versions
def test_metric_names(t, servers):
    theirs, ours = ({line for line in server.gateway.get("/metrics").body.splitlines() if line.startswith(b"# TYPE")}
                    for server in servers)
    t.ok(ours and ours <= theirs, "names or types that etcd does not have: %r" % (ours - theirs))
