"""Long replies, many readers and many connections on etcd's and Consul's ports, within a memory budget.

The ordinary run has an eighth of a 1 GiB container's budget. The variant full has all of it, and the sizes to match."""

import base64
import contextlib
import hashlib
import http.client
import json
import random
import resource
import socket
import tempfile

import pytest

import consul_cluster
import etcd_cluster
import pandotest
import pki
import web
from grpc_wire import Connection, decode, framed
from pandotest import wait_until
from variants import Variant

OPTIONS = {"full": False}  # at the size for 1 GiB
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.threads),
    Variant("full", pytest.mark.long, full=True),
]

RANGE, PUT, DELETE, TXN = ("/etcdserverpb.KV/" + name for name in ("Range", "Put", "DeleteRange", "Txn"))
WATCH, RANGE_STREAM = "/etcdserverpb.Watch/Watch", RANGE + "Stream"
OK, EXHAUSTED, UNIMPLEMENTED = (0, ""), 8, 12
ALL = [(1, b"k"), (2, b"l")]
VALUE_BYTES = 500000
NOISE = random.Random(1).randbytes(2 * VALUE_BYTES)


def sized(t, ordinary, full):
    return full if t.options.full else ordinary


@contextlib.contextmanager
def serving(t, settings=None, mebibytes=112):
    """The server has `stack`, which closes clients after it has stopped."""
    budget, port = sized(t, mebibytes, 896) << 20, web.Port()
    server = pandotest.Pandod({"memoryBudgetBytes": budget, "httpAddress": port.address, "httpTimeoutMs": "1h",
                               "httpIdleTimeoutMs": "1h", "unsafeNoFsync": "yes", **(settings or {})}, start=False)
    etcd_cluster.open_port(server, server.settings)
    consul_cluster.open_port(server, server.settings)
    with server.start(), contextlib.ExitStack() as server.stack:
        server.http = port
        wait_until(lambda: port.status("/readyz") == 200, "the start")
        yield server
        print("# peak memory %d MiB" % (pandotest.peak_bytes(server) >> 20))
        t.ok(pandotest.peak_bytes(server) < budget, "the budget holds")
        t.eq(server.terminate(), 0, "the exit status: " + server.stderr()[-2000:])


def shed(server):
    return server.http.metrics()['pando_limit_hits_total{limit="http_memory"}']


def connect(server):
    c = server.stack.enter_context(Connection(server.gateway))
    c.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return c


def begin(server, port, method, path, body=None):
    """An HTTP connection whose request has been sent."""
    connection = server.stack.enter_context(contextlib.closing(port.connection()))
    connection.sock = port.socket(receive_buffer=1 << 16)
    connection.request(method, path, body)
    return connection


def pairs_of(count):
    """Their lengths differ, for base64's padding."""
    return ((b"k%04d" % i, NOISE[i:i + VALUE_BYTES + i % 3]) for i in range(count))


def digests(pairs):
    return [(key, hashlib.sha1(value).hexdigest()) for key, value in pairs]


def grpc_pairs(response):
    return digests((kv[1][0], kv[5][0]) for kv in map(decode, response[2]))


def fill(c, count):
    for key, value in pairs_of(count):
        assert (status := c.call(PUT, [(1, key), (2, value)]).status) == OK, (key, status)


def begin_range(server, method=RANGE):
    c = connect(server)
    stream = c.open(method, framed(ALL), reads=False)
    c.until(lambda: stream.headers)
    return c, stream


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < sized(t, 4096, 20000):
        pandotest.skip("a higher limit of open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))


def test_long_ranges_of_etcd(t):
    count = sized(t, 24, 400)
    expected = digests(pairs_of(count))
    with serving(t) as server:
        writer = connect(server)
        fill(writer, count)
        readers = [begin_range(server) for _ in range(6)]
        gateway = begin(server, server.gateway, "POST", "/v3/kv/range", '{"key": "aw==", "range_end": "bA=="}')
        response = gateway.getresponse()
        writer.call(DELETE, [(1, expected[-1][0])])
        revision = decode(writer.call(PUT, [(1, expected[-2][0]), (2, b"new")]).messages[0][1][0])[3][0]
        t.eq(writer.call("/etcdserverpb.KV/Compact", [(1, revision)]).status, OK, "their revision is compacted")
        t.eq(readers[0][0].call(RANGE, [(1, b"x")]).status, OK, "a call beside an unread range")
        for c, stream in readers[:2]:  # the others are still there at the stop
            c.read(stream)
            t.eq(grpc_pairs(c.next(stream)), expected, "the range as it was")
        t.eq(digests((base64.b64decode(kv["key"]), base64.b64decode(kv["value"])) for kv in json.load(response)["kvs"]),
             expected, "the same from the gateway")
        one, sort, none = ([(1, fields)] for fields in ([(1, b"k0001")], ALL + [(3, 1), (6, 3)], [(1, b"x")]))
        txn = writer.call(TXN, [(2, sort), (2, none), (2, [(4, [(2, one)])]), (2, [(1, ALL + [(3, 3)])])])
        first, _, nested, last = map(decode, txn.messages[0][3])
        t.eq([grpc_pairs(decode(op[1][0])) for op in (first, decode(decode(nested[4][0])[3][0]), last)],
             [expected[:1], expected[1:2], expected[:3]], "ranges in a transaction")
        t.eq(shed(server), 0, "connections that were closed")


def test_streamed_ranges(t):
    def merged(stream):
        """Protobuf merges messages by joining their bytes."""
        pieces = [message[1][0] for message in stream.messages]
        t.ok(all(len(piece) <= 3 << 19 for piece in pieces), "no piece exceeds 1.5 MiB")
        t.ok(all(decode(piece).keys() == {2} for piece in pieces[:-1]), "only the last has anything but keys")
        return [decode(b"".join(pieces))] if pieces else []

    with serving(t) as server:
        writer = connect(server)

        def compare(*fields):
            whole, stream = (writer.call(method, ALL + list(fields)) for method in (RANGE, RANGE_STREAM))
            t.eq(stream.status, whole.status, "the status of %s" % (fields,))
            t.ok(merged(stream) == whole.messages, "the pieces of %s" % (fields,))
            return whole.messages

        compare()  # before there is a keyspace
        fill(writer, sized(t, 10, 400))
        before = compare()
        past = decode(before[0][1][0])[3][0]
        (c, slow), (other, cancelled), _ = (begin_range(server, RANGE_STREAM) for _ in range(3))
        other.cancel(cancelled)
        writer.call(DELETE, [(1, b"k0009")])
        revision = decode(writer.call(PUT, [(1, b"k0008"), (2, b"new")]).messages[0][1][0])[3][0]
        for field in (1, b""), (1, b"kx"), (3, 4), (4, past), (4, revision + 1000), (5, 1), (8, 1), (9, 1):
            compare(field)
        writer.call("/etcdserverpb.KV/Compact", [(1, revision)])
        t.eq(compare((4, past)), [], "a compacted revision")
        c.read(slow)
        t.ok(merged(c.finish(slow)) == before and slow.status == OK, "a slow reader gets the range as it was")
        for field in (5, 2), (6, 3), (10, 1), (11, 1), (12, 1), (13, 1):
            t.eq(writer.call(RANGE_STREAM, ALL + [field]).status[0], UNIMPLEMENTED, "%s sorts or filters" % (field,))


def test_a_chunk_for_each_reply(t):
    def begin_watch(version, body):
        sock = stack.enter_context(server.gateway.socket(receive_buffer=1 << 16))
        sock.sendall(b"POST /v3/watch HTTP/%s\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s"
                     % (version, len(body), body))
        file = stack.enter_context(sock.makefile("rb"))
        while file.readline().strip():
            pass
        return file

    def chunk(file):
        data = file.read(int(file.readline(), 16))
        t.eq(file.readline(), b"\r\n", "the end of a chunk")
        return data

    with serving(t) as server:
        stack, create = server.stack, b'{"create_request": {"key": "aw==", "range_end": "bA==", "prev_kv": true}}'
        chunked, plain = (begin_watch(version, create) for version in (b"1.1", b"1.0"))
        writer = connect(server)
        fill(writer, 3)
        writer.call(DELETE, ALL)
        for read in lambda: chunk(chunked), plain.readline:
            events = []
            while len(events) < 6:
                events += json.loads(read())["result"].get("events", [])
            t.eq([event["kv"]["value"] == deleted["prev_kv"]["value"] for event, deleted in zip(events, events[3:])],
                 [True] * 3, "the events")
        failing = begin_watch(b"1.1", create * 2 + b"[]")
        t.eq([[*json.loads(line), line[-1:]] for line in iter(lambda: chunk(failing), b"")],
             [[name, b"\n"] for name in ("result", "result", "error")], "a stream that ends with an error")


def test_long_listings_of_consul(t):
    count = sized(t, 24, 400)
    with serving(t) as server:
        for key, value in pairs_of(count):
            server.consul.put(key.decode(), value)
        in_txn = [result["KV"] for result in server.consul.txn({"Verb": "get-tree", "Key": "k"}).json["Results"]]
        for entries in server.consul.read("k", recurse="").json, in_txn:
            t.eq(digests((entry["Key"].encode(), base64.b64decode(entry["Value"])) for entry in entries),
                 digests(pairs_of(count)), "all entries")
        t.ok(server.consul.read("k0000", raw="").body == NOISE[:VALUE_BYTES], "a raw value")
        begin(server, server.consul, "GET", "/v1/kv/k?recurse").getresponse()  # unread at the stop


def test_long_lists_of_leases(t):
    """As JSON, the sessions and the keys are each longer than a reply may be in memory."""
    with serving(t, {"httpMaxBufferBytes": "1m", "httpMaxBodyBytes": "512k"}) as server:
        ids = [server.consul.session(Name="n" * 170, Node="ab"[i % 2]) for i in range(2400)]
        for path, expected in ("list", ids), ("node/B", ids[1::2]), ("node/c", []):
            sessions = server.consul.must("GET", "session/" + path)
            t.ok(sorted(one["ID"] for one in sessions) == sorted(expected), path)

        c, lease = connect(server), "/etcdserverpb.Lease/Lease"
        ids, keys = list(range(1, 2600)), [b"%01000d" % i for i in range(700)]
        t.eq({c.call(lease + "Grant", [(1, 3600), (2, one)]).status for one in ids} |
             {c.call(PUT, [(1, key), (3, 1)]).status for key in keys}, {OK}, "leases and keys")
        t.ok(sorted(decode(one)[1][0] for one in c.call(lease + "Leases").messages[0][2]) == ids, "all leases")
        t.ok(c.call(lease + "TimeToLive", [(1, 1), (2, 1)]).messages[0][5] == keys, "all keys")
        leases, first = (server.gateway.request("POST", "/v3/lease/" + name, body='{"ID": 1, "keys": true}').json
                         for name in ("leases", "timetolive"))
        t.ok(sorted(int(one["ID"]) for one in leases["leases"]) == ids, "all leases from the gateway")
        t.ok(list(map(base64.b64decode, first["keys"])) == keys, "all keys from the gateway")


def test_the_end_of_a_long_reply(t):
    def ask(server, version):
        sock = server.consul.socket(receive_buffer=1 << 16)
        sock.sendall(b"GET /v1/kv/k?recurse HTTP/%s\r\nHost: localhost\r\n\r\n" % version)
        sock.recv(1, socket.MSG_PEEK)
        return sock

    with serving(t) as server:
        for key, value in pairs_of(24):
            server.consul.put(key.decode(), value)
        for version in b"1.0", b"1.1":
            with ask(server, version) as sock:
                sock.shutdown(socket.SHUT_WR)
                t.eq(len(web.read_reply(sock).json), 24, "a client that has closed its side gets all of it")
        cut = ask(server, b"1.0")
    with cut, contextlib.suppress(ConnectionResetError):
        web.read_reply(cut)
        t.ok(False, "over HTTP/1.0, a reply that was cut off looks complete")


def test_a_separator_above_many_keys(t):
    count, key_bytes = sized(t, (1280, 3000), (460800, 90))
    with serving(t, sized(t, {"maxReplyBytes": "2m"}, {})) as server:
        for first in range(0, count, 128):
            operations = ({"Verb": "set", "Key": "vault/sys/%0*d" % (key_bytes, first + i)} for i in range(128))
            assert server.consul.txn(*operations).status == 200, first
        t.eq(server.consul.read("vault/", keys="", separator="/").body, b'["vault/sys/"]', "one name")
        t.eq(server.consul.read("vault/", keys="").status, sized(t, 413, 200), "only an explicit maxReplyBytes limits")


def test_many_watchers_of_a_large_value(t):
    with serving(t) as server:
        server.consul.put("k")
        query = "/v1/kv/k?index=%d" % server.consul.entry("k")["ModifyIndex"]
        watches, lines, queries = [], [], []
        for _ in range(sized(t, 20, 150)):
            c = connect(server)
            watches.append((c, c.open(WATCH, framed([(1, ALL)]), end=False)))
            c.next(watches[-1][1])
            watch = begin(server, server.gateway, "POST", "/v3/watch", '{"create_request": {"key": "aw=="}}')
            lines.append(watch.getresponse().readline)
            lines[-1]()
            queries.append(begin(server, server.consul, "GET", query))
        connect(server).call(PUT, [(1, b"k"), (2, NOISE)])
        server.consul.put("k", NOISE)
        text = consul_cluster.b64(NOISE)
        t.ok(all(decode(decode(c.next(watch)[11][0])[2][0])[5] == [NOISE] for c, watch in watches), "gRPC")
        t.ok(all(json.loads(line())["result"]["events"][0]["kv"]["value"] == text for line in lines), "the gateway")
        t.ok(all(json.load(one.getresponse())[0]["Value"] == text for one in queries), "blocking queries")


def test_readers_that_keep_old_values_alive(t):
    """Each keeps its own generation of the values, and together they overfill the pool."""
    count, generations = sized(t, 11, 300), sized(t, 6, 4)
    with serving(t, {"stateIntervalMs": 100}, 64) as server:
        writer = connect(server)
        fill(writer, count)
        for method in RANGE, RANGE_STREAM:
            before, readers = shed(server), []
            for _ in range(generations):
                readers.append(begin_range(server, method))
                fill(writer, count)
            wait_until(lambda before=before: shed(server) > before, "the budget to end " + method)
            t.ok(any(not c.call(RANGE, [(1, b"x")]).ended for c, _ in readers), "a stalled reader is closed")
            for c, _ in readers:
                c.sock.close()
            wait_until(lambda: server.http.metrics()["pando_etcd_connections"] == 1, "the others to leave")
        t.eq(writer.call(DELETE, ALL).status, OK, "and nobody else")

        def fill_consul():
            for key, value in pairs_of(count):
                server.consul.put(key.decode(), value, flags=len(responses))
        before, responses = shed(server), []
        for _ in range(generations + 1):
            fill_consul()
            responses.append(begin(server, server.consul, "GET", "/v1/kv/k?recurse").getresponse())
        wait_until(lambda: shed(server) > before, "the budget to end a listing")
        try:
            t.fail("all listings came: %s" % [len(response.read()) for response in responses])
        except (http.client.IncompleteRead, ConnectionError):
            t.ok(True, "its client sees that it is incomplete")


def test_many_watch_streams(t):
    most = sized(t, 256, 5120)
    with serving(t, {"httpMaxBufferBytes": most * 4096, "httpMaxBodyBytes": "512k"}) as server:
        c = connect(server)
        streams = [c.open(WATCH, framed([(1, ALL)]), end=False) for _ in range(most + 1)]
        t.ok(all(c.next(stream)[3] == [1] for stream in streams[:most]), "they are created")
        t.eq(c.finish(streams[-1]).status[0], EXHAUSTED, "one too many")
        pandotest.wait_until(lambda: "this connection has too many streams" in server.stderr(), "a line in the log")
        t.eq(c.call(PUT, [(1, b"k")]).status, OK, "other calls go on")


def test_watchers_whose_sends_are_shared(t):
    """From 128 connections on, the helper thread encrypts and sends too."""
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        with serving(t, {"etcdTls": "true", "etcdOwner": "x509:CN=kube", **ca.settings(ca.member("server")),
                         "ioThreads": 1}) as server:
            server.gateway.context = ca.context(ca.client("kube"))
            writer, watches = connect(server), []
            writer.call(PUT, [(1, b"k")])
            for number in range(1, 141):
                c = connect(server)
                watches.append((c, c.open(WATCH, framed([(1, [(1, b"k"), (7, number)])]), end=False)))
                c.next(watches[-1][1])
            for value in b"small", NOISE[:1500], b"again":
                writer.call(PUT, [(1, b"k"), (2, value)])
                replies = [c.next(watch) for c, watch in watches]
                t.eq([reply[2][0] for reply in replies], list(range(1, 141)), "each gets its own reply")
                t.eq({decode(decode(reply[11][0])[2][0])[5][0] for reply in replies}, {value}, "with the value")


def test_idle_tls_connections(t):
    count = sized(t, 280, 5000)
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        # They stand for as many machines.
        settings = {"etcdTls": "true", "httpMaxConnectionsPerAddress": 0, "etcdOwner": "x509:CN=kube",
                    **ca.settings(ca.member("server"))}
        with serving(t, settings, 64) as server:
            server.gateway.context = ca.context(ca.client("kube"))
            writer = connect(server)
            writer.call(PUT, [(1, b"x")])
            t.eq({connect(server).call(RANGE, ALL).status for _ in range(count - 1)}, {OK}, "all are served")
            t.eq(server.http.metrics()["pando_etcd_connections"], count, "and stay")
            t.ok(any(writer.call(PUT, [(1, key), (2, value)]).status[0] == EXHAUSTED for key, value in pairs_of(2000)),
                 "the tree is filled")
            wait_until(lambda: shed(server) > 0, "the tree to take its memory back")
