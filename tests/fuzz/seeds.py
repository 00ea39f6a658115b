#!/usr/bin/env python3
"""Writes a first corpus for the fuzz targets that main() lists:
seeds.py FOLDER, mostly corpus. What clients and peers send, so that a fuzzer begins behind the first checks. The same
files each time."""

import gzip
import os
import sys

import zkfiles
import zkwire
from grpc_wire import encode

ACL = [(31, "digest", "al:x"), (1, "ip", "127.0.0.0/8"), (31, "auth", "")]
REQUESTS = {
    "create": ("/a/c", b"x"), "create2": ("/a/s", b"", ACL, 3), "delete": ("/a/b", 0), "set": ("/a", b"yy", -1),
    "set_acl": ("/a", ACL, 0), "exists": ("/a", True), "get": ("/a/b", True), "children": ("/a", True),
    "children2": ("/", True), "get_acl": ("/a",), "sync": ("/a",), "check": ("/a", 0), "ping": (), "close": (),
    "auth": ("digest", b"al:one"), "set_watches": (1, ["/a"], ["/none"], ["/a", "/a/b"]),
    "multi": ([("create", "/a/m"), ("set", "/a/m", b"1", 0), ("check", "/a/m", 1), ("delete", "/a/m", 1),
               ("create2", "/a/m-", b"", ACL, 2), ("delete", "/none")],),
    "create_container": ("/a/k", b"", ACL, 4), "create_ttl": ("/a/t", b"", ACL, 5, 1000), "add_watch": ("/a", 1),
    "remove_watches": ("/a", 3), "check_watches": ("/a", 2), "ephemerals": ("/",), "all_children_number": ("/",),
    "who_am_i": (), "set_watches2": (1, ["/a"], ["/"]),
}

TRANSACTIONS = {
    "subtrees": [("check_not_exists", "/a/p"), ("create_parents", "/a/p/q/r-", b"x", ACL, 3),
                 ("remove_recursive", "/a/p", 3), ("remove_recursive", "/a")],
    "branches": [("if", [("/a", "version", "=", 0), ("/a/b", "data", ">=", b"")], 3), ("set", "/a", b"z"),
                 ("create_parents", "/a/p/q"), ("set_acl", "/a/p", ACL), ("get", "/a"), ("children2", "/a"),
                 ("exists", "/none"), ("set_acl", "/a", ACL), ("remove_recursive", "/a")],
}

# Steps of fuzz_connection.c.
SEND_BYTES, SEND_REQUEST, CONNECT, HANG_UP, READS, IO, CORE, SYNC, TIME, SETTLE, RESTART, LEADER = range(12)


def connection_seeds(bodies):
    """Two clients with a session, and what they ask for."""
    begin = bytes([CONNECT, 0, CONNECT, 1 + 4 + 16, SETTLE, 0])
    every = begin
    for number, (name, body) in enumerate(bodies.items()):
        op = zkwire.OPS[name] & 255
        step = bytes([SEND_REQUEST, number % 2, op, 0, len(body)]) + body
        yield name, begin + step + bytes([SETTLE, 0]) + step + bytes([TIME, 3])
        if name != "close":
            every += step + bytes([(IO, CORE, SYNC)[number % 3], number % 2])
    yield "every", every
    yield "move", begin + bytes([CONNECT, 2 + 4 * 0, SETTLE, 0, HANG_UP, 0, TIME, 15, TIME, 15, RESTART, 0, CONNECT, 0])
    yield "word", bytes([CONNECT, 0, HANG_UP, 0, SEND_BYTES, 0, 4]) + b"ruok"
    watch = bytes([SEND_REQUEST, 1, 4, 2, 1, 1])
    change = bytes([SEND_REQUEST, 0, 5, 2, 9]) + zkwire.buf(b"x") + zkwire.i32(-1)
    make = bytes([SEND_REQUEST, 0, 1, 2, 39]) + zkwire.body_create("")[4:]
    settle = bytes([SETTLE, 0])
    read = bytes([SEND_REQUEST, 2, 4, 2, 1, 1])
    lost = bytes([LEADER, 1, TIME, 2, CONNECT, 2 + 4 * 2 + 32]) + read
    yield "no-leader", begin + make + settle + lost + settle + make + bytes([TIME, 5, LEADER, 0]) + settle
    child = zkwire.body_create("/a/lock-", flags=2)
    children = (bytes([SEND_REQUEST, 0, 1, 0, len(child)]) + child) * 20
    page = zkwire.body_children_page("/a", flags=27, limit=2, after="lock-0000000009", prefix="l", marks=["lock-"])
    ask = bytes([SEND_REQUEST, 1, zkwire.OPS["children_page"] & 255, 0, len(page)]) + page
    yield "pages", begin + make + children + settle + ask + settle + children + ask
    yield from keyspace_caller_seeds()
    yield "watch", begin + make + settle + watch + bytes([READS, 1, 9]) + settle + change + settle


def keyspace_caller_seeds():
    """Callers of a keyspace. The numbers are read by take_keys_body in fuzz_connection.c."""
    def ask(client, op, *choices):
        return bytes([SEND_REQUEST, client, (1100 + op) & 255, 0, *choices])

    def put(key, lease=0):
        return ask(0, 1, 0, 1, 1, 0, key, lease, 1, 1, 65, 0)

    def read(revision, sort):
        branch = (1, 0, 0, 1, 8, revision, 2, sort, 8, 0)
        return ask(1, 0, 2, 1, 8, 1, 1, 0, *branch, *branch)

    settle = bytes([SETTLE, 0])
    puts = b"".join(put(key) for key in (1, 2, 3, 4, 2, 3)) + settle
    delete = ask(0, 1, 0, 1, 2, 0, 1, 4, 0) + settle
    watches = ask(2, 7, 0, 1, 8, 0, 1) + ask(2, 7, 1, 2, 0, 4, 0) + ask(2, 7, 2, 1, 4, 0, 8) + settle
    yield "keys-reads", puts + read(0, 0) + read(6, 3) + delete + read(8, 4) + ask(0, 2, 8) + read(6, 0)
    yield "keys-watches", watches + puts + ask(2, 9, 255) + delete + ask(2, 8, 0) + puts + ask(2, 7, 3, 2, 0, 4, 0)
    yield "keys-leases", (ask(0, 3, 1) + put(1, 1) + put(2, 1) + settle + ask(1, 6, 0) + ask(1, 6, 1) + ask(0, 5, 1) +
                          watches + bytes([TIME, 4]) + ask(0, 4, 1) + ask(0, 10, 100) + bytes([RESTART, 0]) +
                          read(0, 0))


def text_seeds():
    """Those of configurations are kept by hand."""
    for number, path in enumerate(("/a/c", "/a//b", "/a/.", "/a/../b", "/\u00e9", "/a/\ue000", "a", "/")):
        yield "path-%d" % number, b"\x01" + path.encode()
    entries = ("world:anyone", "digest:al:x", "ip:10.0.0.0/8", "ip:::1/128", "auth:", "x509:CN=a")
    for number, entry in enumerate(entries):
        yield "acl-%d" % number, b"\x02" + entry.encode()
    for number, quota in enumerate(("count=5,bytes=-1", "count=1,bytes=1=;byteHardLimit=10;countHardLimit=2",
                                    "count=3,bytes=99", "count=-1,bytes=,")):
        yield "quota-%d" % number, b"\x03" + quota.encode()


def hello_seeds():
    """Steps of fuzz_hello.c: hellos to server 2 from server 1, which calls, and from 3, which was dialled."""
    lines = b"".join(zkwire.i32(n) + zkwire.buf(b"host%d:2888:3888" % n) for n in (1, 2, 3))
    members = zkwire.i32(3) + b"".join(zkwire.i32(n) + b"\1" for n in (1, 2, 3))
    more = bytes(8) + b"\1\1" + zkwire.buf(b"host:1:2") + members + zkwire.i32(1) + bytes(7) + b"\2"

    def hello(sender, ensemble, formed, tail):
        body = (zkwire.i32(1) + zkwire.i32(sender) + zkwire.i32(2) + bytes([ensemble]) + bytes(15)
                + bytes([sender]) * 24 + zkwire.i32(3) + bytes([formed, 0]) + zkwire.buf(lines) + tail)
        return bytes([0, 0 if sender == 1 else sender]) + len(body).to_bytes(2, "big") + body

    wait = bytes([1, 40])
    for name, tail in (("released", b""), ("current", more)):
        for what, ensemble, formed in (("empty", 0, 0), ("begun", 9, 0), ("formed", 9, 1)):
            both = hello(1, ensemble, formed, tail) + hello(3, ensemble, formed, tail)
            yield "%s-%s" % (name, what), b"\3" + both + wait + both + wait + hello(3, 8, 1, tail) + wait
        yield name + "-alone", b"\1" + wait + hello(1, 8, 1, tail) + wait


def zookeeper_seeds():
    def part(content):
        return len(content).to_bytes(2, "big") + content

    def file(kind, zxid, content):
        return bytes([kind, zxid >> 32, zxid & 255]) + part(content)

    h = zkfiles.History()
    h.open(7)
    h.commit(h.create("/a", b"x", ACL), h.create("/a/e", None, owner=7), session=7)
    h.commit(h.create("/box", owner=zkfiles.CONTAINER), h.create("/t\u00e9", owner=zkfiles.TTL + 5))
    h.commit(h.create("/zookeeper/quota/a"), h.create("/zookeeper/quota/a/zookeeper_limits", b"count=1"),
             h.create("/zookeeper/quota/a/zookeeper_stats"))
    at, (_, snapshot) = h.zxid, h.snapshot()
    unsealed = zkfiles.snapshot(h.nodes.items(), h.sessions)[:-13]
    h.commit(h.set("/a", b"y"))
    h.new_epoch()
    h.commit(h.set_acl("/box", ACL[:1]))
    h.commit(h.delete("/box"))
    h.commit((-1, zkwire.i32(-101)))
    h.close(7)
    first, log = min(h.records), h.log()[1]
    txns = file(3, first, b"".join(part(record[12:-1]) for record in h.records.values()))
    yield "plain", b"\0" + file(0, at, snapshot) + file(2, first, log) + file(4, 0, b"2")
    yield "gzip", b"\0" + file(0, at, gzip.compress(snapshot, mtime=0)) + txns
    yield "snappy", b"\0" + file(0, at, zkfiles.snappy(snapshot, 300)) + txns
    yield "unsealed", b"\1" + file(1, at, unsealed) + txns
    yield "unfinished", b"\1" + file(0, at, snapshot[:100]) + txns
    yield "torn", b"\0" + file(2, first, log[:-310])


def api_seeds():
    """The first byte is a kind of fuzz_api.c."""
    for name, text in (("duration", "30s"), ("etag", '"12"'), ("event", "12-3"), ("token", "01" * 28),
                       ("session", '{"ttl": "5m"}')):
        yield name, b"\0" + text.encode()
    yield "node", b'\1{"data64": "/w==", "acl": ["digest:al:x:cdrwa", "auth::r"]}'
    yield "writes", (b'\2{"ops": [{"op": "create", "path": "/a/", "sequential": true, "ttl": "1h", "data": null}, '
                     b'{"op": "set", "path": "/a", "data": "x", "version": 0}, {"op": "check", "path": "/"}, '
                     b'{"op": "delete", "path": "/a"}]}')
    yield "conditions", (b'\2{"if": [{"path": "/a", "exists": true}, {"path": "/a", "data64": "", "is": ">="}, '
                         b'{"path": "/", "mzxid": 0}], "ops": [{"op": "create", "path": "/b/c", "parents": true}, '
                         b'{"op": "delete", "path": "/a", "recursive": true}], '
                         b'"else": [{"op": "get", "path": "/a"}, {"op": "check", "path": "/b", "absent": true}]}')
    yield "counters", (b'\2{"ops": [{"op": "create", "path": "/a"}, {"op": "amend", "path": "/a", "version": 2}, '
                       b'{"op": "raise", "path": "/a", "sequence": 9}]}')
    yield "reads", b'\2{"ops": [{"op": "get", "path": "/a"}]}'
    for name, arguments in (("create2", ("/a/s", b"", ACL, 3)), ("set", ("/a", b"y", 0x7fffffff)),
                            ("multi", REQUESTS["multi"]), ("close", ())):
        key = b"" if name == "close" else b"k" * 16
        yield "delegated-" + name, (b"\3" + zkwire.i64(1) + zkwire.buf(bytes(16)) + zkwire.i64(2) + zkwire.buf(key)
                                    + zkwire.buf(b"f") + zkwire.i32(zkwire.OPS[name]) + zkwire.BODIES[name](*arguments))


def history_query_seeds():
    yield "status", b"\0" + zkwire.i64(1700000000005)
    for scope in range(7):
        for flags in (3, 7):
            yield f"changes-{scope}-{flags}", (bytes([1, scope, flags]) + zkwire.text("/a") + zkwire.i64(1)
                                               + 2 * (zkwire.i64(0) + zkwire.i32(0)) + 2 * zkwire.i32(2))
    for scope, cursor in enumerate((b"", b"\0/a/b", b"\1/a/b/c")):
        yield f"nodes-{scope}", (bytes([2, scope, 3]) + zkwire.text("/a") + zkwire.i64(7) + zkwire.buf(cursor)
                                 + zkwire.i32(1))


def etcd_seeds():
    """The first two bytes are the form and the type, as in fuzz_etcd.c."""
    key = [(1, b"/a"), (2, b"/b")]
    operations = [(2, [(1, key + [(3, 5), (5, 2), (6, 3), (7, 1)])]), (2, [(2, key + [(3, -1), (4, 1)])]),
                  (3, [(3, key + [(3, 1)])])]
    txn = encode([(1, [(1, 3), (2, 3), (3, b"/a"), (7, b"v"), (64, b"\0")]), *operations, (3, [(4, operations)])])
    yield "txn", b"\0\0" + txn
    yield "txn-gzip", b"\2\0" + gzip.compress(txn, mtime=0)
    yield "watch", b"\0\1" + encode([(1, key + [(3, 7), (5, b"\0\1"), (5, 1), (7, 9)])])
    yield "login", b"\0\4" + encode(key)
    yield "proclaim", b"\0\5" + encode([(1, key + [(3, 1)]), (1, [(4, 2)]), (2, b"v")])
    yield "txn-json", (b'\1\0{"compare":[{"target":"MOD","key":"YQ==","modRevision":"3","result":1}],"success":'
                       b'[{"request_txn":{"failure":[{"request_put":{"key":"YQ==","lease":-1,"prev_kv":true}}]}}]}')
    yield "watch-json", b'\1\1{"create_request":{"filters":["NOPUT",1],"x":null}} {"progress_request":{}}'
    yield "token", b"\3\0Bearer pando.YTpi"
    yield "timeout", b"\3\x0099999999H"


def http2_seeds():
    """Frames with short headers, as in fuzz_http2.c."""
    def frame(kind, flags, stream, payload):
        return bytes([kind, flags, stream, len(payload)]) + payload

    def head(method, path, *more, stream=1, ends=False):
        fields = [(":method", method), (":path", path), (":authority", "localhost"), *more]
        return frame(1, 4 | ends, stream, b"".join(
            b"\0" + b"".join(bytes([len(text)]) + text.encode() for text in field) for field in fields))

    def data(payload, ends=True):
        return frame(0, ends, 1, payload)

    windows = b"".join(frame(8, 0, stream, zkwire.i32(100000)) for stream in (0, 1)) * 2
    yield "probes", head("GET", "/readyz?verbose", ends=True) + head("HEAD", "/metrics", stream=3, ends=True)
    yield "preflight", head("OPTIONS", "/v3/kv/put", ("origin", "http://a"),
                            ("access-control-request-method", "POST"), ends=True)
    yield "body", head("POST", "/echo", ("content-length", "1"), ("expect", "100-continue")) + data(
        b"0\r\n\r\nGET /echo HTTP/1.1\r\n\r\n", False) + data(b"")
    yield "too-large", head("POST", "/echo") + data(bytes(200), False) * 4
    yield "chunks", head("POST", "/echo/long") + data(b"x") + windows
    yield "cut-off", head("GET", "/echo/long", ends=True) + windows
    yield "head-of-chunks", head("HEAD", "/echo/long", ends=True)
    yield "bad-field", head("GET", "/echo", ("a", "b\r\n\r\nGET /echo HTTP/1.1"), ends=True)
    yield "too-many", b"".join(head("POST", "/echo", stream=stream) for stream in range(1, 11, 2))
    yield "reset", head("POST", "/v3/watch") + data(b'{"create_request":{}}') + frame(3, 0, 1, zkwire.i32(8))
    put = head("POST", "/etcdserverpb.KV/Put", ("content-type", "application/grpc"), ("user-agent", "a"))
    yield "grpc", put + data(b"\0" + zkwire.buf(encode([(1, b"/a")])))


def keyspace_seeds():
    """Requests of schema/keys.def, as fuzz_keyspace.c takes them."""
    buf, i64 = zkwire.buf, zkwire.i64

    def vector(*items):
        return zkwire.i32(len(items)) + b"".join(items)

    def op(kind, body, *guards):
        return bytes([kind]) + vector(*guards) + buf(body)

    def put(key, lease=0, flags=0):
        return buf(key) + buf(b"v") + i64(lease) + i64(0) + bytes([flags])

    def request(place, body):
        return bytes([place]) + buf(body)[2:]

    span = buf(b"/") + buf(b"\0")
    compare = span + bytes([1, 4]) + i64(0) + buf(b"")
    read = op(1, span + i64(0) + i64(2) + bytes([3, 9]) + 4 * i64(0))
    nested = op(4, vector(compare) + vector(op(2, put(b"x//%/y"))) + vector(op(3, span + b"\1")))
    for name, space, lock in (("etcd", buf(b"/e") + b"\1\0", 1), ("consul", buf(b"/c") + b"\2\0", 8)):
        write = request(0, space + vector() + vector(op(2, put(b"/a/c", 1, lock), compare), nested, read) + vector())
        grant = request(2, space + i64(0) + i64(5000) + b"\0" + i64(0) + buf(b"note"))
        yield name + "-write", write + request(1, space + i64(5))
        yield name + "-leases", grant + request(4, space + i64(1)) + request(3, space + i64(1)) + write
    yield "open", request(5, buf(b"/new") + b"\1\1" + i64(1000))
    multi = zkwire.body_multi([("create", "/e/%25="), ("set", "/e/~/a=", b"1"), ("remove_recursive", "/e/a")])
    yield "znodes", request(10, multi) + request(9, zkwire.BODIES["set_acl"]("/e/~", ACL))


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: seeds.py FOLDER")
    bodies = {name: zkwire.BODIES[name](*arguments) for name, arguments in REQUESTS.items()}
    corpora = {
        "requests": [(name, bytes([zkwire.OPS[name] & 255]) + body) for name, body in bodies.items()]
        + [(name, bytes([zkwire.OPS["multi"]]) + zkwire.body_multi(ops)) for name, ops in TRANSACTIONS.items()],
        "connection": connection_seeds(bodies),
        "text": text_seeds(),
        "api": api_seeds(),
        "history_queries": history_query_seeds(),
        "etcd": etcd_seeds(),
        "http2": http2_seeds(),
        "keyspace": keyspace_seeds(),
        "hello": hello_seeds(),
        "zookeeper": zookeeper_seeds(),
    }
    for target, seeds in corpora.items():
        os.makedirs(os.path.join(sys.argv[1], target), exist_ok=True)
        for name, data in seeds:
            with open(os.path.join(sys.argv[1], target, name), "wb") as out:
                out.write(data)


if __name__ == "__main__":
    main()
