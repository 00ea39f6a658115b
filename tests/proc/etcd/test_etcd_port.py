"""The port for etcd's API: gRPC's framing, limits, the gateway, locks, TLS, logins and addresses."""

import base64
import contextlib
import gzip
import json
import random
import subprocess
import tempfile
import time

import pytest

import command
import disks
import logins
import pandotest
import pki
import web
from ensemble import Ensemble
from grpc_wire import Connection, Http2Port, decode, encode, framed
from pandotest import wait_until

pytestmark = [pytest.mark.quick, pytest.mark.asan, pytest.mark.tsan, pytest.mark.threads, pytest.mark.needs("etcd")]

RANGE, PUT, DELETE, TXN = ("/etcdserverpb.KV/" + name for name in ("Range", "Put", "DeleteRange", "Txn"))
WATCH, LOCK, STATUS = "/etcdserverpb.Watch/Watch", "/v3lockpb.Lock/Lock", "/etcdserverpb.Maintenance/Status"
OK = (0, "")
TOO_LARGE = (3, "etcdserver: request is too large")
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
NEVER = "1h"


@contextlib.contextmanager
def serving(t, settings=None):
    """A server with `etcd` and `http`, which are web.Ports. It must stop in order, whatever is left open."""
    etcd, http = web.Port(), web.Port()
    with t.server({"etcdAddress": etcd.address, "httpAddress": http.address, **(settings or {})}) as server:
        server.etcd, server.http = etcd, http
        wait_until(lambda: http.status("/readyz") == 200, "the start")
        yield server
        t.eq(server.terminate(), 0, "the exit status: " + server.stderr()[-2000:])


def b64(text):
    return base64.b64encode(text.encode()).decode()


def post(port, path, body, headers=None):
    return port.request("POST", "/v3/" + path, headers, body if isinstance(body, str) else json.dumps(body))


def ask(port, path, headers=None, **fields):
    reply = post(port, path, fields, headers)
    assert reply.status == 200, (path, reply.status, reply.body)
    return reply.json


def refusal(reply):
    return reply.status, reply.json["code"], reply.json["message"]


@contextlib.contextmanager
def streamed(port, path, *requests):
    """A function that returns the next line of the reply."""
    with contextlib.closing(port.connection()) as connection:
        connection.request("POST", "/v3/" + path, " ".join(map(json.dumps, requests)))
        response = connection.getresponse()
        yield lambda: json.loads(response.readline())


def metric(server, name):
    return server.http.metrics()[name]


def hits(server, limit):
    return metric(server, 'pando_limit_hits_total{limit="%s"}' % limit)


def nested(depth, innermost):
    """A TxnRequest whose only operation is a transaction, so many in all."""
    for _ in range(depth - 1):
        innermost = encode([(2, [(4, innermost)])])
    return innermost


def test_gateway(t):
    with serving(t, {"httpAllowedOrigins": "https://friend.test"}) as server:
        port = server.etcd
        t.eq(port.get("/version").json, {"etcdserver": "3.7.4", "etcdcluster": "3.7.0"}, "the version")
        t.eq(port.get("/health").json["health"], "true", "the health")
        about = ask(port, "maintenance/status")
        t.ok(0 < int(about["dbSize"]) < int(about.get("dbSizeQuota", 0)), "a size that etcdctl can divide by")
        t.eq((about.get("storageVersion"), about.get("downgradeInfo")), ("3.7.0", {}), "what 3.6 has added")
        put = ask(port, "kv/put", key=b64("/a"), value=b64("1"), retry=None, other={"x": [1]})
        revision = put["header"]["revision"]
        pair = {"key": b64("/a"), "create_revision": revision, "mod_revision": revision, "version": "1",
                "value": b64("1")}
        t.eq(ask(port, "kv/range", key=b64("/"), rangeEnd=b64("0"), sort_order=2, sortTarget="MOD", limit="5")["kvs"],
             [pair], "both spellings of names, enums and numbers")
        t.eq(port.request("POST", "/v3beta/kv/range", body=json.dumps({"key": b64("/a")})).json["count"], "1", "v3beta")
        t.eq(refusal(post(port, "kv/put", "")), (400, 3, "etcdserver: key is not provided"), "no body")
        t.eq(refusal(post(port, "kv/lease/revoke", {"ID": 5})), (404, 5, "etcdserver: requested lease not found"),
             "the older path")
        for body, text in (("{", "not JSON"), ("[]", "must be a JSON object"), ('{"key": "Y"}', "key must be"),
                           ('{"limit": 1.5}', "limit must be"), ('{"limit": "9223372036854775808"}', "limit must be"),
                           ('{"sort_order": "UP"}', "unknown value"), ('{"keys_only": 1}', "true or false"),
                           ('{"x":' + "[" * 5000, "not JSON"), ('{"x":[%s0]}' % ("0," * 70000), "too large")):
            status, code, message = refusal(post(port, "kv/range", body))
            t.ok((status, code) == (400, 3) and text in message, "%.40s: %s" % (body, message))
        t.ok("nested" in refusal(post(port, "kv/txn", '{"success":[{"request_txn":' * 100 + "{}" + "}]}" * 100))[2],
             "deep nesting")
        t.ok("hunter2" not in post(port, "auth/authenticate", '{"password": hunter2}').body.decode(), "no quotes")
        t.eq(refusal(post(port, "nothing", {}))[:2], (404, 5), "an unknown path")
        t.ok("pando backup" in refusal(post(port, "maintenance/snapshot", {}))[2], "a call that is not served")

        t.eq(port.get("/v1/nodes").error(), (404, "no_route"), "pando's API is not at this port")
        t.eq(post(server.http, "kv/range", {}).error(), (404, "no_route"), "nor etcd's at the other")
        for headers, code in (({"Origin": "https://evil.test"}, "foreign_origin"),
                              ({"Host": "evil.test", "Origin": "http://evil.test"}, "unknown_host")):
            t.eq(post(port, "kv/deleterange", {"key": b64("/a")}, headers).error(), (403, code), "a web page")
        t.eq(ask(port, "kv/range", {"Origin": "https://friend.test"}, key=b64("/a"))["kvs"], [pair], "a trusted one")

        lease = ask(port, "lease/grant", TTL=600)["ID"]
        lines = post(port, "lease/keepalive", '{"ID": "%s"}\n{"ID": 7}' % lease).body.splitlines()
        t.eq([json.loads(line)["result"].get("TTL") for line in lines], ["600", None], "two renewals in one body")
        with streamed(port, "watch", {"create_request": {"key": b64("/a"), "filters": ["NOPUT"]}}, {"x": 1},
                      {"progress_request": {}}) as line:
            t.eq([line()["result"].get(key) for key in ("created", "watch_id")], [True, "-1"], "created, then progress")
            ask(port, "kv/put", key=b64("/a"))
            ask(port, "kv/deleterange", key=b64("/a"))
            t.eq([event["type"] for event in line()["result"]["events"]], ["DELETE"], "the event")
        with streamed(port, "watch", {"create_request": {"key": b64("/a")}}, {"create_request": 3}) as line:
            t.eq((line()["result"]["created"], line()["error"]["grpc_code"]), (True, 3), "an error in a stream")
        wait_until(lambda: metric(server, "pando_etcd_active_calls") + metric(server, "pando_etcd_watches") == 0,
                   "the end of closed streams")


def test_framing(t):
    with serving(t) as server, Connection(server.etcd) as c:
        key, zipped = [(1, b"k")], {"grpc-encoding": "gzip"}
        t.eq(c.finish(c.open(PUT, framed(gzip.compress(encode(key + [(2, b"v" * 99)])), 1), zipped)).status, OK, "gzip")
        t.eq(decode(c.call(RANGE, key).messages[0][2][0])[5], [b"v" * 99], "its value")
        for what, body, headers, code in (
                ("a bomb", framed(gzip.compress(bytes(50 << 20), 1), 1), zipped, 8),
                ("bad gzip", framed(gzip.compress(b"\n\1k")[:-3], 1), zipped, 13),
                ("a flag without an encoding", framed(key, 1), None, 13),
                ("another encoding", framed(key), {"grpc-encoding": "snappy"}, 12),
                ("no message", b"", None, 13), ("half a message", framed(key)[:-1], None, 13),
                ("a length of 4 GiB", b"\0\xff\xff\xff\xff", None, 8),
                ("bad protobuf", framed(b"\n\x7fk"), None, 13), ("a group", framed(b"\x7b\x7c"), None, 13),
                ("a bad timeout", framed(key), {"grpc-timeout": "1x"}, 13),
                ("a bad token", framed(key), {"token": "abc"}, 16),
                ("a web page", framed(key), {"origin": "https://evil.test"}, 7)):
            t.eq(c.finish(c.open(RANGE, body, headers)).status[0], code, what)
        t.eq(c.call(RANGE, key, {"content-type": "application/json"}).headers[":status"], "415", "not gRPC")
        for path, text in (("/etcdserverpb.Cluster/MemberAdd", "pando members"), ("/x", "unknown method"),
                           ("/etcdserverpb.Auth/AuthDisable", "pando access"),
                           ("/etcdserverpb.KV/", "unknown method")):
            code, message = c.call(path).status
            t.ok(code == 12 and text in message, "%s: %s" % (path, message))

        t.eq(c.call(PUT, key + [(2, bytes(1536 * 1024 - 100))]).status, OK, "the largest value")
        t.eq(c.call(PUT, key + [(2, bytes(1536 * 1024))]).status, TOO_LARGE, "a larger one")
        t.eq(c.call(RANGE, encode(key) + encode([(99, 0)]) * 70000).status, TOO_LARGE, "many fields")
        t.eq(c.call(TXN, nested(16, encode([(2, [(2, key)])]))).status, OK, "16 nested transactions")
        for depth in (17, 3000):
            t.ok("nested" in c.call(TXN, nested(depth, encode([(2, [(2, key)])]))).status[1], "%d of them" % depth)
        t.eq(c.call(RANGE, key, {"x-big%d" % i: "x" * 17000 for i in range(8)}).reset, 2, "long headers")
        watch = c.open(WATCH, framed([(1, key)]), {"grpc-timeout": "50m"}, end=False)
        t.eq(c.finish(watch).status, (4, "context deadline exceeded"), "a deadline")
        t.eq(c.call(RANGE, key).status, OK, "the connection has survived all that")


def flood(port, frame, count):
    """Whether the server ends a connection that sends the frame so often and never reads."""
    with port.socket(receive_buffer=1024) as sock:
        try:
            sock.sendall(PREFACE)
            for _ in range(count // 10000):
                sock.sendall(frame * 10000)
        except ConnectionError:
            return True
        return web.read_all(sock) is not None


def test_floods(t):
    with serving(t, {"httpMaxBufferBytes": "4m", "httpMaxBodyBytes": "1m", "httpTimeoutMs": NEVER}) as server, \
            Connection(server.etcd) as bystander:
        t.eq(bystander.call(STATUS).status, OK, "before")
        t.ok(flood(server.etcd, b"\0\0\x08\x06\0\0\0\0\0" + bytes(8), 500000), "pings")
        t.ok(flood(server.etcd, b"\0\0\0\x04\0\0\0\0\0", 500000), "settings")
        t.ok(flood(server.etcd, b"\0\0\0\0\0\0\0\0\0", 10000), "data without a stream")
        t.eq(metric(server, "pando_etcd_protocol_errors_total"), 3, "they are counted")
        with Connection(server.etcd) as c:
            for _ in range(1500):
                c.h2.reset_stream(c.open(WATCH, end=False).number, 8)
            t.eq(c.call(STATUS).status, OK, "the cancellations of a busy client are no flood")
        with Connection(server.etcd) as c:
            for _ in range(300):
                c.open(PUT, framed(bytes(60000))[:-1], end=False)
            c.until(lambda: False)
            t.eq(hits(server, "http_memory"), 1, "requests that never end are shed")
        with server.etcd.socket(receive_buffer=1024) as sock, contextlib.suppress(ConnectionError):
            sock.sendall(PREFACE)
            for first in range(1, 20000000, 20000):  # requests without a path, each of which is reset
                sock.sendall(b"".join(b"\0\0\1\1\5%s\x83" % number.to_bytes(4, "big")
                                      for number in range(first, first + 20000, 2)))
            t.fail("the resets that it does not read pile up")
        t.eq(bystander.call(STATUS).status, OK, "another client is not")
        wait_until(lambda: metric(server, "pando_etcd_connections") == 1, "the end of the others")


def test_timeouts(t):
    with serving(t, {"httpTimeoutMs": 500, "httpIdleTimeoutMs": 500}) as server:
        ask(server.etcd, "kv/put", key=b64("k"), value=b64("v" * 200000))
        with Connection(server.etcd) as c:
            watch = c.open(WATCH, framed([(1, [(1, b"w")])]), end=False)
            half, silent = c.open(PUT, b"\0\0\0", end=False), c.open(PUT, end=False)
            unread = c.open(RANGE, framed([(1, b"k")]), reads=False)
            t.eq([c.finish(stream).reset for stream in (half, silent, unread)], [2, 2, 2], "stalled streams are reset")
            t.eq((watch.ended, hits(server, "etcd_stream_timeout")), (False, 3), "an idle watch is not")
            c.cancel(watch)
            c.until(lambda: False)
            t.eq(c.goaway, 0, "an idle connection is closed in order")


def test_flow_control(t):
    """The puts, the reads and the events each take more memory than the port may use."""
    value = random.Random(1).randbytes(1 << 20)
    with serving(t, {"httpMaxBufferBytes": "32m", "httpTimeoutMs": NEVER}) as server, Connection(server.etcd) as c:
        unread = c.open(WATCH, framed([(1, [(1, b"k"), (2, b"l")])]), end=False, reads=False)
        t.eq(c.next(unread).get(3), [1], "created")
        with Connection(server.etcd) as writer:
            puts = [writer.open(PUT, framed([(1, b"k%02d" % i), (2, value)])) for i in range(36)]
            t.eq({writer.finish(stream).status for stream in puts}, {OK}, "large puts at once")
            reads = [writer.open(RANGE, framed([(1, b"k%02d" % i)])) for i in range(36)]
            t.eq({decode(writer.next(stream)[2][0])[5][0] == value for stream in reads}, {True}, "large reads at once")
            t.eq(writer.call(RANGE, [(1, b"k"), (2, b"l"), (6, 3)]).status[0], 8, "a sort that can never fit")
        c.read(unread)
        keys = []
        while len(keys) < 36:
            keys += [decode(decode(event)[2][0])[1][0] for event in c.next(unread)[11]]
        t.eq(sorted(keys), [b"k%02d" % i for i in range(36)], "the unread watch has lost nothing")
        t.eq(hits(server, "http_memory"), 0, "nobody was shed")


def test_fragments_and_progress(t):
    with serving(t, {"etcdProgressIntervalMs": 100}) as server, Connection(server.etcd) as c:
        for i in range(4):
            c.call(PUT, [(1, b"k%d" % i), (2, bytes(700000))])
        span = [(1, b"k"), (2, b"l")]
        whole, pieces = (c.open(WATCH, framed([(1, span + [(6, 1), (8, fragment)])]), end=False) for fragment in (0, 1))
        for stream in whole, pieces:
            c.next(stream)
        revision = decode(c.call(DELETE, span).messages[0][1][0])[3]
        t.eq(len(c.next(whole)[11]), 4, "a revision comes whole")
        t.eq([(len(part[11]), part.get(7)) for part in (c.next(pieces), c.next(pieces))], [(2, [1]), (2, None)],
             "or in fragments")
        c.send(whole, framed([(1, [(1, b"idle"), (4, 1), (7, 9)])]))
        t.eq(c.next(whole)[3], [1], "created")
        notice = c.next(whole)
        t.eq((notice[2], decode(notice[1][0])[3], notice.get(11)), ([9], revision, None), "a progress notice")


def test_pipelined_watch_requests(t):
    """Each request is paired with its reply's id, `created` and `canceled`."""
    none = 2 ** 64 - 1
    script = []
    for last in 600, 700:  # more than may be on their way, and fewer
        script += [([(1, [(1, b"k"), (3, 10 ** 12 * (i % 2)), (7, i)])], (i, 1, 0))
                   for i in range(len(script) + 1, last)]
        script += [([(1, [(1, b"k"), (7, last - 1)])], (none, 1, 1)), ([(1, [(1, b"x"), (7, last)])], (last, 1, 0)),
                   ([(2, [(1, last)])], (last, 0, 1)), ([(1, [(1, b"x"), (7, last)])], (last, 1, 0)),
                   ([(2, [(1, 9999)])], None)]
    with serving(t) as server, Connection(server.etcd) as c:
        c.call(PUT, [(1, b"k")])
        body = b"".join(framed(request) for request, _ in script)
        stream = c.open(WATCH, body)
        expected = [reply for _, reply in script if reply]
        replies = [c.next(stream) for _ in expected]
        t.eq([tuple(reply.get(field, [0])[0] for field in (2, 3, 4)) for reply in replies], expected, "the replies")
        c.cancel(c.open(WATCH, body))
        c.call(PUT, [(1, b"x")])
        t.eq({c.next(stream)[2][0] for _ in range(2)}, {600, 700}, "the watches that got an event")


def contenders(port, name):
    pairs = ask(port, "kv/range", key=b64(name + "/"), range_end=b64(name + "0"), sort_target="CREATE").get("kvs", [])
    return [base64.b64decode(pair["key"]).decode() for pair in pairs]


def test_locks(t):
    with serving(t) as server, Connection(server.etcd) as c:
        port = server.etcd
        for lease in range(10, 17):
            ask(port, "lease/grant", TTL=600, ID=lease)

        def queue(connection, lease):
            stream = connection.open(LOCK, framed([(1, b"m"), (2, lease)]))
            connection.flush()
            wait_until(lambda: "m/%x" % lease in contenders(port, "m"), "the contender")
            return stream
        t.eq(c.next(queue(c, 10))[2], [b"m/a"], "the first holds it")
        cancelled, expired, last = queue(c, 11), queue(c, 12), queue(c, 13)
        with Connection(port) as other:
            queue(other, 14)
            other.call(STATUS)
        c.cancel(cancelled)
        wait_until(lambda: contenders(port, "m") == ["m/a", "m/c", "m/d"], "those who gave up have left")
        watch = c.open(WATCH, framed([(1, [(1, b"m/e")])]), end=False)
        c.next(watch)
        early = c.open(LOCK, end=False)  # the call and its cancellation go out together
        c.h2.send_data(early.number, framed([(1, b"m"), (2, 14)]), end_stream=True)
        c.cancel(early)
        t.eq([decode(event).get(1) for _ in range(2) for event in c.next(watch)[11]], [None, [1]],
             "the put and the delete of a call that is cancelled before its key is written")
        ask(port, "lease/revoke", ID=12)
        t.eq(ask(port, "lock/lock", name=b64("m"), lease=10)["key"], b64("m/a"), "the holder may ask again")
        c.call(STATUS)
        t.ok(not last.ended, "the last still waits")
        ask(port, "lock/unlock", key=b64("m/a"))
        t.eq(c.finish(expired).status, (2, "mutex: session is expired"), "a waiter without its lease")
        t.eq(c.next(last)[2], [b"m/d"], "the next holds it")
        t.eq(refusal(post(port, "lock/lock", {"name": b64("m"), "lease": 99})),
             (500, 2, "etcdserver: requested lease not found"), "an unknown lease")
        t.ok(ask(port, "lock/lock", name=b64("n"))["key"], "without a lease, one is granted")
        abandoned, repeated = queue(c, 15), queue(c, 15)
        c.cancel(abandoned)
        c.call("/v3lockpb.Lock/Unlock", [(1, b"m/d")])
        t.eq(c.finish(repeated).status, OK, "a call that is cancelled late leaves the key to its repetition")
        queue(c, 16)  # it is there when the server stops


def test_a_cancelled_repetition_leaves_the_holders_key(t):
    """Its member has not applied the release yet, so it takes the key for a waiter's."""
    def logged():
        return pandotest.metric(server, "zk_pando_last_index")

    port = web.Port()
    with t.server({"etcdAddress": port.address}, start=False) as server:
        faults = disks.Faults(t, server.folder)
        disks.spawn(server, faults.env)
        wait_until(lambda: port.status("/health") == 200, "the start")
        for lease in 10, 11:
            ask(port, "lease/grant", TTL=600, ID=lease)
        ask(port, "lock/lock", name=b64("m"), lease=10)
        with Connection(port) as c:
            calls = []
            for count in 1, 2:
                calls.append(c.open(LOCK, framed([(1, b"m"), (2, 11)])))
                c.flush()
                wait_until(lambda: pandotest.metric(server, "zk_pando_key_watches") == count, "the call to wait")
            before = logged()
            faults.set("sync /data hang")
            c.open("/v3lockpb.Lock/Unlock", framed([(1, b"m/a")]))
            c.flush()
            wait_until(lambda: logged() == before + 1, "the release")
            c.cancel(calls[1])
            c.flush()
            wait_until(lambda: logged() == before + 2, "the cancellation")
            faults.set("")
            t.eq((c.finish(calls[0]).status, contenders(port, "m")), (OK, ["m/b"]), "the first call holds the lock")


def test_elections(t):
    with serving(t) as server, Connection(server.etcd) as c:
        port = server.etcd
        for lease in (1, 2):
            ask(port, "lease/grant", TTL=600, ID=lease)
        observer = c.open("/v3electionpb.Election/Observe", framed([(1, b"e")]))

        def observed():
            return decode(c.next(observer)[2][0])[5][0]
        t.eq(refusal(post(port, "election/leader", {"name": b64("e")})), (500, 2, "election: no leader"), "at first")
        first = ask(port, "election/campaign", name=b64("e"), lease=1, value=b64("one"))["leader"]
        t.eq(observed(), b"one", "the first leader")
        second = c.open("/v3electionpb.Election/Campaign", framed([(1, b"e"), (2, 2), (3, b"two")]))
        ask(port, "election/proclaim", leader=first, value=b64("said"))
        t.eq(ask(port, "election/campaign", name=b64("e"), lease=1, value=b64("again"))["leader"], first,
             "the same key")
        t.eq([observed(), observed()], [b"said", b"again"], "each of its values")
        ask(port, "election/resign", leader=first)
        t.eq((decode(c.next(second)[2][0])[2], observed()), ([b"e/2"], b"two"), "the next leader")
        t.eq(ask(port, "election/leader", name=b64("e"))["kv"]["value"], b64("two"), "who leads")
        t.eq(refusal(post(port, "election/proclaim", {"leader": first})), (500, 2, "election: not leader"), "too late")


def open_json(c, path, body, headers=None, **options):
    fields = {"content-type": "application/json", **(headers or {})}
    return c.open("/v3/" + path, json.dumps(body).encode(), fields, **options)


def test_json_over_http2(t):
    def get(path, method="GET"):
        stream = c.finish(c.open(path, headers={":method": method, "content-type": "text/plain"}))
        return stream.headers.get(":status"), bytes(stream.partial)
    key = {"key": b64("k")}
    with serving(t, {"httpTimeoutMs": NEVER, "httpMaxConnectionsPerAddress": 8}) as server, \
            Connection(server.etcd) as c:
        for method, path in ("GET", "/version"), ("HEAD", "/version"), ("GET", "/livez"), ("GET", "/none"):
            reply = server.etcd.request(method, path)
            t.eq(get(path, method), (str(reply.status), reply.body), "as over HTTP/1.1: " + path)
        watch = open_json(c, "watch", {"create_request": key}, reads=False)
        c.until(lambda: b"created" in watch.partial)
        value = b64("v" * 900000)
        t.eq(c.finish(open_json(c, "kv/put", {**key, "value": value})).headers[":status"], "200", "a large put")
        t.eq(json.loads(c.finish(open_json(c, "kv/range", key)).partial)["kvs"][0]["value"], value, "and reply")
        c.read(watch)
        t.ok(c.until(lambda: value.encode() in watch.partial), "a watch that was not read meanwhile")
        t.eq(c.finish(open_json(c, "kv/put", key, {"origin": "https://other.test"})).headers[":status"], "403",
             "a web page")
        for headers in {"a": "b\r\nc: d"}, {"a b": "c"}, {":path": "/a b"}, {":method": ""}, {":authority": "a\nb"}:
            t.eq(c.finish(open_json(c, "kv/put", key, headers)).reset, 1, "malformed: %s" % headers)
        t.eq(server.etcd.request("POST", PUT, {"Content-Type": "application/grpc"}).error(), (503, "needs_http2"),
             "the other way round")
        watches = [open_json(c, "watch", {"create_request": key}) for _ in range(10)]
        t.eq(c.finish(watches[-1]).reset, 7, "each counts as a connection")
        for stream in [watch, *watches]:
            if not stream.ended:
                c.cancel(stream)
        wait_until(lambda: get("/none")[0] == "404", "cancelled streams give their places back")


def test_bodies_over_both_versions(t):
    small, large, expects = json.dumps({"key": b64("k")}), "x" * 20000000, {"Expect": "100-continue"}
    with serving(t, {"httpTimeoutMs": NEVER}) as server:
        for port in server.etcd, Http2Port(server.etcd.number):
            for headers, body, status in (({}, large, 413), (expects, small, 200), (expects, large, 413),
                                          ({"Expect": "other"}, small, 417), ({"Content-Range": "0-1"}, small, 400)):
                t.eq(port.offer("POST", "/v3/kv/put", headers, body).status, status, (type(port).__name__, headers))
    with serving(t, {"httpTimeoutMs": 1000}) as server, Connection(server.etcd) as c:
        stream = open_json(c, "kv/put", {}, {"expect": "other"}, end=False)
        t.ok(c.until(lambda: stream.reset is not None), "a refused request that never ends is reset")


def test_probes_of_a_member_that_does_not_serve(t):
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        who = ca.member("server")
        context = ca.context(who)
        context.set_alpn_protocols(["h2", "http/1.1"])
        port = web.Port(context=context)
        settings = {"etcdAddress": port.address, "etcdTls": "true", **ca.settings(who)}
        with Ensemble(t.server_class, start=False, settings=settings) as members:
            next(iter(members)).spawn()
            wait_until(lambda: port.status("/version") == 200, "its port")
            with port.socket() as sock:
                t.eq(sock.selected_alpn_protocol(), "http/1.1", "it would close a connection with HTTP/2")


def test_tls(t):
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        kube, other = ca.client("kube"), ca.client("other")
        with serving(t, {"etcdTls": "true", "etcdOwner": "x509:CN=kube", **ca.settings(ca.member("server"))}) as server:
            def port(who, *protocols):
                context = ca.context(who)
                if protocols:
                    context.set_alpn_protocols(protocols)
                return web.Port(server.etcd.number, context)
            with Connection(port(kube, "h2")) as c:
                t.eq(c.sock.selected_alpn_protocol(), "h2", "gRPC's protocol")
                t.eq(c.call(PUT, [(1, b"/secret"), (2, b"x")]).status, OK, "a put with a certificate")
            for who, status in (kube, "200"), (other, "403"):
                with Connection(port(who, "http/1.1", "h2")) as c:
                    t.eq(c.sock.selected_alpn_protocol(), "h2", "what a proxy needs")
                    stream = c.finish(open_json(c, "kv/range", {"key": b64("/secret")}))
                    t.eq(stream.headers[":status"], status, "the gateway knows the certificate there too")
            t.eq(ask(port(kube), "kv/range", key=b64("/secret"))["count"], "1", "the same identity in the gateway")
            t.eq(refusal(post(port(other), "kv/range", {"key": b64("/secret")})),
                 (403, 7, "etcdserver: permission denied"), "another identity")
            t.eq(server.http.get("/v1/nodes/etcd/secret=").status // 100, 4, "another port")
            t.eq(ask(port(other), "cluster/member/list")["members"][0]["clientURLs"],
                 ["https://" + server.etcd.address], "its address")
            try:
                t.fail("no certificate: status %d" % port(None).get("/version").status)
            except OSError:
                t.ok(True, "no certificate")


def token_of(port, name, password):
    return ask(port, "auth/authenticate", name=name, password=password)["token"]


def test_required_login(t):
    with tempfile.NamedTemporaryFile("w") as key:
        print("5a" * 32, file=key, flush=True)
        log_in(t, key.name)


def log_in(t, audit_key):
    settings = {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest", "audit.enable": "true",
                "audit.keyFile": audit_key, "audit.output": "stderr",
                "etcdOwner": "digest:" + logins.digest_id("ann:a:b"),
                logins.SUPER_DIGEST: logins.digest_id("super:right")}
    with serving(t, settings) as server, Connection(server.etcd) as c:
        port, key, missing = server.etcd, [(1, b"/k")], (3, "etcdserver: user name is empty")
        calls = [c.open(PUT, framed(key)) for _ in range(3)]
        calls += [c.open(WATCH, framed([(1, key)])), c.open(STATUS, framed([]))]
        t.eq({c.finish(call).status for call in calls}, {missing}, "without a login")
        t.eq(list(ask(port, "cluster/member/list")["members"][0]), ["ID", "name", "clientURLs"], "the members")
        ann, bob = token_of(port, "ann", "a:b"), token_of(port, "bob", "b")
        t.eq(c.call(PUT, key, {"token": ann}).status, OK, "with a token")
        t.eq([c.call(RANGE, key, {"token": token}).status[0] for token in (bob, ann, token_of(port, "ann", "x"))],
             [7, 0, 7], "the identities of one connection stay apart")
        t.eq(c.call(RANGE, key).status, missing, "and do not stick to it")
        watch = c.next(c.open(WATCH, framed([(1, key)]), {"token": bob}, end=False))
        t.eq(watch[6], [b"rpc error: code = PermissionDenied desc = etcdserver: permission denied"], "a refused watch")
        for header in (ann, "Bearer " + ann, "Basic " + b64("ann:a:b"), token_of(port, "super", "right")):
            t.eq(ask(port, "kv/range", {"Authorization": header}, key=b64("/k"))["count"], "1", header[:6])
        t.eq(refusal(post(port, "kv/range", {}, {"Authorization": "abc.5"})),
             (401, 16, "etcdserver: invalid auth token"), "another server's token")
        t.eq(refusal(post(port, "auth/authenticate", {"name": "a:b"}))[:2], (400, 3), "a colon in the name")
        t.eq({c.call(RANGE, key, {"token": "pando." + b64("u%d:p" % i)}).status[0] for i in range(80)}, {7},
             "many logins in turn")
        t.eq(c.call(RANGE, key, {"token": "pando." + b64("super:wrong")}).status[0], 7, "a guess in a token")
        t.eq(pandotest.metric(server, "zk_pando_auth_failed"), 1, "counts as a failed login")
        wait_until(lambda: "wrong_super_password" in server.stderr(), "its audit line")


def test_the_token_key_stays_out_of_the_way(t):
    path, super_user = "/zookeeper/accounts", {logins.SUPER_DIGEST: logins.digest_id("super:right")}
    for settings in {}, {"skipACL": "yes", "enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}:
        with serving(t, settings | super_user) as server, server.client() as client:
            token_of(server.etcd, "ann", "a")
            client.must("auth", "digest", b"ann:a")
            t.eq((client.must("get", path)[0], client.must("children", path)), (b"", []), "as others see it")
            client.send_bytes(b"".join(client.encode(*one) for one in [
                ("set", "/", b""), ("get", path), ("multi_read", [("get", path)]), ("set", "/", b"")]))
            t.ok("key " not in repr([client.recv().value for _ in range(4)]), "in a pipeline")
            for line in "ls -R /", "tree /", "find /":
                command.expect(t, command.pando(server, *line.split(), PANDO_AUTH="digest:ann:a"), 0, "accounts")
            text = command.expect(t, command.pando(server, "get", path, PANDO_AUTH="digest:super:right"), 0, "key ")
            key = text.split()[-1]
            for line in "get --at now " + path, "log -p -r /zookeeper", "dump /zookeeper":
                t.ok(key not in command.pando(server, *line.split(), PANDO_AUTH="digest:ann:a")[1], line)
            command.expect(t, command.pando(server, "user", "list", PANDO_AUTH="digest:ann:a"), 7, "the super user")


def client_urls(port, headers=None):
    return {member["ID"]: member.get("clientURLs") for member in ask(port, "cluster/member/list", headers)["members"]}


def test_members(t):
    with Ensemble(t.server_class, start=False) as ensemble:
        for member in ensemble:
            member.etcd = web.Port()
            member.own["etcdAddress"] = member.etcd.address
        first, second, third = ensemble
        first.own["etcdAdvertise"] = "https://one.test:1, %d=[::1]:2" % second.number
        for member in ensemble:
            member.spawn()
        for member in ensemble:
            wait_until(lambda: member.etcd.status("/health") == 200, "the health of each")
        ids = [str(member.number) for member in ensemble]
        t.eq(client_urls(first.etcd), dict(zip(ids, (["https://one.test:1"], ["http://[::1]:2"], None))), "as listed")
        t.eq(client_urls(third.etcd), dict(zip(ids, (None, None, ["http://" + third.etcd.address]))),
             "no guess at the ports of others on one host")
        token = {"token": token_of(first.etcd, "ann", "a")}
        leader = ensemble.wait_leader()
        t.eq(ask(third.etcd, "maintenance/status")["leader"], str(leader.number), "the leader's id")

        survivor, follower = ensemble.others(leader)
        key, needs_leader = [(1, b"k")], {"hasleader": "true"}
        with Connection(survivor.etcd) as c:
            wait_until(lambda: c.call(PUT, key, token).status == OK, "a put with another member's token")
            watches = [c.open(WATCH, framed([(1, key)]), headers, end=False) for headers in (None, needs_leader)]
            for watch in watches:
                c.next(watch)
            began = time.monotonic()
            follower.kill9()
            leader.kill9()
            calls = [c.open(PUT, framed(key)), c.open(RANGE, framed(key)), *watches]
            wait_until(lambda: survivor.etcd.status("/health") == 503, "the survivor to miss its leader")
            calls.append(c.finish(c.open(WATCH, framed([(1, key)]), needs_leader, end=False)))
            t.ok(time.monotonic() - began > 1, "a watch that arrives then is given the time for an election")
            timed_out, no_leader = "etcdserver: request timed out", "etcdserver: no leader"
            texts = timed_out + ", possibly due to connection lost", timed_out, timed_out, no_leader, no_leader
            t.eq([c.finish(call).status for call in calls], [(14, text) for text in texts],
                 "a put, a read and the watches when the leader is lost")
            t.eq(c.call(PUT, key, needs_leader).status, (14, no_leader), "hasleader")
        t.eq(ask(survivor.etcd, "maintenance/status")["errors"], [no_leader], "the status")
        t.eq([survivor.etcd.status("/health" + query) for query in ("", "?serializable=true")], [503, 200], "health")

        survivor.kill9()
        survivor.spawn()
        wait_until(lambda: survivor.etcd.status("/version") == 200, "its port")
        wait_until(lambda: survivor.etcd.get("/health").json["reason"] != "the server is starting", "its start")
        with Connection(survivor.etcd) as c:
            t.eq((c.call(PUT, key).status, c.closed), ((-1, ""), True), "no gRPC after a start, until it has a leader")


def test_configuration(t):
    with tempfile.TemporaryDirectory() as folder:
        for words, text in ((["--etcd", "2379"], "etcdAddress=2379 is not an address"),
                            (["-D", "etcdRoot=/"], "cannot hold keys"), (["-D", "etcdRoot=a"], "cannot hold keys"),
                            *((["-D", "etcdVersion=" + bad], "3.MINOR.PATCH") for bad in ("3", "3.6", "3.06.1")),
                            (["-D", "etcdRoot=/zookeeper/a"], "cannot hold keys"),
                            (["-D", "etcdAdvertise=1=a.test"], "not an address that clients can use"),
                            (["-D", "etcdAdvertise=0.0.0.0:2379"], "not an address that clients can use"),
                            (["--etcd", "127.0.0.1:0", "-D", "etcdTls=true"], "etcdTls needs a certificate"),
                            (["--etcd", "127.0.0.1:0", "-D", "etcdClientAuth=need"], "without etcdTls=true")):
            done = subprocess.run([t.server_class.path, "--check", "--data", folder, *words],
                                  capture_output=True, text=True, timeout=command.PATIENCE, check=False)
            t.ok(done.returncode == 1 and text in done.stderr, "%s: %s" % (words, done.stderr))
    with serving(t, {"etcdRoot": "/taken"}) as server:
        server.http.request("PUT", "/v1/nodes/taken", body="")
        message = refusal(post(server.etcd, "kv/put", {"key": b64("k")}))[2]
        t.ok("etcdRoot is an ordinary znode" in message, message)
