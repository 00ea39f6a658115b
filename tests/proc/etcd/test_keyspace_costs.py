"""Costly requests on the ports for etcd's and Consul's APIs: each is served or refused, and the others go on."""

import contextlib
import json
import os
import pathlib
import tempfile

import pytest

import consul_cluster
import pandotest
import web
from ensemble import Ensemble
from grpc_wire import Connection, decode, framed
from pandotest import wait_until
from zkwire import NONODE

pytestmark = pytest.mark.needs("etcd")

RANGE, PUT, DELETE, TXN = ("/etcdserverpb.KV/" + name for name in ("Range", "Put", "DeleteRange", "Txn"))
OK, EXHAUSTED = 0, 8
MEGABYTE = bytes(1000000)
PREFIX = [(1, b"/k/"), (2, b"/k0")]


def open_ports(server, settings):
    server.etcd, server.http = web.Port(), web.Port()
    settings.update(etcdAddress=server.etcd.address, httpAddress=server.http.address)
    consul_cluster.open_port(server, settings)


@contextlib.contextmanager
def serving(t, settings=None, limit_bytes=None):
    with t.server(settings, start=False) as server:
        open_ports(server, server.settings)
        if limit_bytes is not None and pandotest.sanitized(server.path):
            server.settings["memoryBudgetBytes"] = limit_bytes
        elif limit_bytes is not None:
            plain = server.command
            server.command = lambda: ["prlimit", "--data=%d" % limit_bytes, *plain()]
        consul_cluster.wait_serving([server.start()])
        yield server
        t.eq(server.terminate(), 0, "the exit status: " + server.stderr()[-2000:])


def must(c, path, fields):
    return c.next(c.call(path, fields))


def put_op(key, value=b"", lease=0):
    return 2, [(2, [(1, key), (2, value), (3, lease)])]


def get_op(key):
    return 2, [(1, [(1, key)])]


def fill(c, count, value=b"", tail=b"", lease=0):
    for first in range(0, count, 100):
        must(c, TXN, [put_op(b"/k/%05d%s" % (i, tail), value, lease) for i in range(first, first + 100)])


def revision(c):
    """Of a new write, which is its place in the log."""
    return decode(must(c, PUT, [(1, b"/mark")])[1][0])[3][0]


def give_up(c, path, fields, count):
    """The calls and their cancellations go out together."""
    streams = [c.open(path, end=False) for _ in range(count)]
    for stream in streams:
        c.h2.send_data(stream.number, framed(fields), end_stream=True)
    for stream in streams:
        c.h2.reset_stream(stream.number, 8)
        stream.ended = True
    c.flush()


def test_abandoned_calls(t):
    def steps():
        return pandotest.metric(server, "zk_pando_key_steps")
    with serving(t) as server, Connection(server.etcd) as c:
        fill(c, 10000, bytes(3500))
        t.eq(c.call(DELETE, [*PREFIX, (3, 1)]).status[0], EXHAUSTED, "the values are too many to return")
        before = revision(c)
        give_up(c, DELETE, [*PREFIX, (3, 1)], 200)
        entries = revision(c) - before
        t.ok(entries < 100, "writes that nobody waits for stay out of the log: %d entries" % entries)
        before = steps()
        give_up(c, RANGE, [*PREFIX, (3, 1), (6, 1), (8, 1)], 200)
        t.eq(must(c, RANGE, [*PREFIX, (9, 1)])[4], [10000], "the next read")
        t.ok(steps() - before < 100 * 10000, "has not waited for those before it: %d steps" % (steps() - before))


def test_closed_connection(t):
    """Without a majority a write stays in flight, until the leader notices and lets its callers go."""
    def counts():
        return leader.metric("zk_outstanding_requests") == 1 or leader.http.status("/readyz") != 200
    with Ensemble(t.server_class, settings={"electionTimeoutMs": 2000}, start=False) as e:
        for member in e:
            open_ports(member, member.own)
            member.start()
        leader = e.wait_whole()
        with Connection(leader.etcd) as c:
            revision(c)
            for member in e:
                if member is not leader:
                    member.kill9()
            c.open(DELETE, framed(PREFIX))
            c.flush()
            wait_until(counts, "the write")
        wait_until(lambda: b"\npando_etcd_connections 0" in leader.http.request("GET", "/metrics").body,
                   "the end of its connection")
        t.ok(counts(), "it still counts")
        t.eq(leader.terminate(), 0, "and does not keep the member from stopping")


def test_large_answers(t):
    with serving(t, {"ioThreads": 1}, limit_bytes=128 << 20) as server, Connection(server.etcd) as c:
        must(c, PUT, [(1, b"/big"), (2, MEGABYTE)])
        code, text = c.call(TXN, [put_op(b"/k")] + [get_op(b"/big")] * 33).status
        t.eq((code, "memoryBudgetBytes" in text), (EXHAUSTED, True), "33 MB: " + text)
        t.eq(must(c, RANGE, [(1, b"/k")]).get(2), None, "nothing was written")
        t.eq(len(must(c, TXN, [put_op(b"/k")] + [get_op(b"/big")] * 2)[3]), 3, "2 MB")
        t.eq(decode(must(c, RANGE, [(1, b"/k")])[2][0])[4], [1], "which was written once")
        for count in (9, 33):
            t.among(c.call(TXN, [get_op(b"/big")] * count).status[0], (OK, EXHAUSTED), "a read of %d MB" % count)
        streams = [c.open(TXN, framed([put_op(b"/k"), get_op(b"/big")])) for _ in range(150)]
        c.until(lambda: all(stream.ended for stream in streams))  # or it is closed, for reading too slowly
        t.eq(server.http.status("/readyz"), 200, "the server outlives many with 1 MB each")
        server.consul.put("big", MEGABYTE)
        reply = server.consul.txn({"Verb": "set", "Key": "k"}, *[{"Verb": "get", "Key": "big"}] * 33)
        t.eq((reply.status, server.consul.read("k").status), (413, 404), "33 MB from Consul's port")


def test_deep_keys(t):
    def deletions():
        text = "".join(path.read_text() for path in sorted(pathlib.Path(server.data, "audit").glob("*.log")))
        return [(line["znode"], line.get("last_znode"), line.get("keys"))
                for line in (json.loads(line) for line in text.split("\n")[:-1] if '"delete"' in line)]
    with tempfile.NamedTemporaryFile(buffering=0) as key:
        key.write(os.urandom(32).hex().encode())
        with serving(t, {"audit.enable": "true", "audit.keyFile": key.name}) as server, Connection(server.etcd) as c:
            fill(c, 7000, tail=b"/a/b")
            t.eq(must(c, DELETE, PREFIX)[2], [7000], "all keys go at once")
            with server.client() as zk:
                wait_until(lambda: zk.err("get", "/etcd/k") == NONODE, "the end of their directories")
            revision(c)
            must(c, DELETE, [(1, b"/mark")])
            last = "/etcd/mark=", None, None
            wait_until(lambda: last in deletions(), "the audit log", pause=0.1)
            t.eq(deletions()[:3], [("/etcd/k/00000/a/b=", "/etcd/k/06999/a/b=", 7000), last], "one line for all")


def test_release_on_a_full_disk(t):
    with serving(t) as server:
        consul, session = server.consul, server.consul.session()
        for key in "abc":
            consul.put(key, b"holder", acquire=session)
        server.settings["diskReserveBytes"] = "1024g"
        server.restart()
        wait_until(lambda: consul.status("/v1/kv/a") == 200 and consul.call("PUT", "kv/new", b"").status == 507,
                   "a full disk")
        t.eq(consul.call("PUT", "kv/a", b"more than before", release=session).status, 507, "a release that grows")
        t.eq(consul.entry("a").get("Session"), session, "is not applied")
        t.eq(consul.put("a", b"holder", release=session), True, "one with the same value")
        t.eq(consul.put("b", release=session), True, "one without a value")
        unlock = {"Verb": "unlock", "Key": "c", "Session": session, "Value": consul_cluster.b64(b"x")}
        t.eq(consul.txn(unlock, {"Verb": "set", "Key": "d"}).status, 507, "it takes no other put along")
        t.eq(consul.txn(unlock, {"Verb": "delete", "Key": "c"}).status, 200, "but a delete")
