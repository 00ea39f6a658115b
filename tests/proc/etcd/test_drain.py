"""What SIGTERM does to the calls in flight on the HTTP, etcd and Consul ports."""

import concurrent.futures
import contextlib
import tempfile

import pytest

import consul_cluster
import disks
import etcd_cluster
import pandotest
import web
from grpc_wire import Connection, decode, framed
from pandotest import wait_until

pytestmark = [pytest.mark.threads, pytest.mark.gate(stage="thread"), pytest.mark.needs("etcd")]

PUT, RANGE, WATCH = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range", "/etcdserverpb.Watch/Watch"
LOCK = "/v3lockpb.Lock/Lock"
STOPPING = (14, "pando: this member is stopping")


@contextlib.contextmanager
def serving():
    server = pandotest.Pandod(start=False)
    server.http = web.Port()
    server.settings["httpAddress"] = server.http.address
    with consul_cluster.open_port(etcd_cluster.open_port(server, server.settings), server.settings).start():
        yield etcd_cluster.wait_healthy(server)


def revision_of(message):
    return decode(message[1][0])[3][0]


def stop(server, conn):
    """SIGTERM, while the connection reads on. The exit status."""
    server.signal()
    conn.until(lambda: False)
    conn.sock.close()
    return server.wait()


def test_puts_at_a_follower(t):
    with tempfile.TemporaryDirectory() as folder, etcd_cluster.PandoCluster(start=False) as cluster:
        faults = disks.Faults(t, folder)
        cluster.before = faults.prefix()
        follower = cluster.others(cluster.mend())[0]
        with Connection(follower.gateway) as conn:
            conn.call(PUT, [(1, b"/first")])
            faults.set("sync /data hang")
            puts = [conn.open(PUT, framed([(1, b"/%d" % number)])) for number in range(48)]
            conn.call(RANGE, [(1, b"/first"), (7, 1)])
            follower.signal()
            t.ok(conn.until(lambda: conn.goaway == 0), "a GOAWAY")
            faults.set("")
            t.eq({conn.finish(put).status[0] for put in puts}, {0}, "the puts' outcomes")
        t.eq(follower.wait(), 0, "the exit status")


def test_watches(t):
    with serving() as server, Connection(server.gateway) as conn:
        idle, plain, busy = streams = [conn.open(WATCH, framed([(1, [(1, key), (4, progress)])]), end=False)
                                       for key, progress in ((b"/idle", 1), (b"/idle", 0), (b"/busy", 1))]
        for stream in streams:
            conn.next(stream)
        revision = revision_of(conn.call(PUT, [(1, b"/busy")]).messages[0])
        t.eq(stop(server, conn), 0, "the exit status")
        t.eq([stream.status for stream in streams], [STOPPING] * 3, "their ends")
        t.eq([revision_of(message) for message in idle.messages], [revision], "an idle watch learns the revision")
        t.eq((len(plain.messages), len(busy.messages)), (0, 1), "unless it has not asked, or knows it from an event")


def test_waiters_for_locks(t):
    with serving() as server, Connection(server.gateway) as conn, concurrent.futures.ThreadPoolExecutor() as pool:
        conn.call(LOCK, [(1, b"/lock")])
        waiter = conn.open(LOCK, framed([(1, b"/lock")]))
        conn.flush()
        first, second = ({"Pando-Session": server.http.request("POST", "/v1/session").json["token"]} for _ in range(2))
        server.http.request("PUT", "/v1/locks/job", first)
        other = pool.submit(server.http.request, "PUT", "/v1/locks/job?wait=10m", second)

        def contenders():
            with server.client() as client:
                return [len(client.must("children", path)) for path in ("/etcd/lock", "/job")]
        wait_until(lambda: contenders() == [2, 2], "the waiters")
        stop(server, conn)
        t.eq((waiter.status, other.result().error()), (STOPPING, (409, "busy")), "their replies")
        server.start()
        t.eq(contenders(), [1, 1], "only the holders are left")


def test_blocking_queries(t):
    with serving() as server, concurrent.futures.ThreadPoolExecutor() as pool:
        server.consul.put("k", "v")
        index = consul_cluster.index_of(server.consul.read("k"))
        queries = [pool.submit(server.consul.read, "k", index=index, wait="10m"),
                   pool.submit(server.http.get, "/v1/nodes/zookeeper?wait=10m&index=%d" % index)]
        wait_until(lambda: all(pandotest.metric(server, name) for name in ("zk_pando_key_watches", "zk_watch_count")),
                   "both to wait")
        t.eq(server.terminate(), 0, "the exit status")
        t.eq([query.result().status for query in queries], [200, 200], "their replies")
        t.eq(consul_cluster.index_of(queries[0].result()), index, "the index")


def test_a_client_that_never_finishes(t):
    with serving() as server, Connection(server.gateway) as conn:
        conn.open(PUT, b"\0\0\0", end=False)
        conn.call(PUT, [(1, b"/k")])
        t.eq(server.terminate(), 0, "the exit status")
