"""Whom a member serves on a bad disk, after a restart and without a quorum: all ports and probes, with real clients."""

import contextlib
import json
import logging
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from kazoo.client import KazooClient

import command
import consul_cluster
import disks
import etcd_cluster
import web
from consul_cluster import b64, index_of
from ensemble import Ensemble
from etcd_cluster import etcdctl, try_etcdctl
from grpc_wire import Connection, framed
from pandotest import wait_until

pytestmark = [pytest.mark.interop, pytest.mark.needs("etcd")]

MIB = 1 << 20
RANGE, PUT, KEEP_ALIVE = "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/etcdserverpb.Lease/LeaseKeepAlive"
PROBES = {"isro", "readyz", "etcd", "consul"}
SMALL_LOG = {"logSegmentBytes": "4m", "logRetainBytes": "4m", "history.enable": "false"}
FEW_ROWS = {"maxPendingRows": 1000}
in_background = ThreadPoolExecutor(8).submit


def open_ports(server, settings):
    server.http = web.Port()
    settings["httpAddress"] = server.http.address
    return consul_cluster.open_port(etcd_cluster.open_port(server, settings), settings)


def passing(server):
    """The probes that pass."""
    if None in (server.http.status("/livez"), server.gateway.status("/version"), server.consul.status("/v1")):
        return set()
    leader = server.consul.get("/v1/status/leader")
    results = {"isro": server.word("isro") == "rw", "readyz": server.http.status("/readyz") == 200,
               "etcd": server.gateway.status("/health") == 200, "consul": leader.status == 200 and leader.json != ""}
    return {name for name, passes in results.items() if passes}


def wait_passing(server, probes):
    wait_until(lambda: passing(server) == probes, "only these probes to pass: %r" % sorted(probes), pause=0.2)


@contextlib.contextmanager
def three(t, settings=None, folders=None):
    """Member 1 is a follower. `faults` controls all disks."""
    with Ensemble(t.server_class, settings=settings, folders=folders, start=False) as e:
        e.faults = disks.Faults(t, e[2].folder)
        e.before = ["env"] + [key + "=" + e.faults.env[key] for key in ("LD_PRELOAD", "PANDO_FAULTS", "ASAN_OPTIONS")]
        e[1].own["electionTimeoutMs"] = 3000
        for member in e:
            open_ports(member, member.own).start()
        if e.wait_whole() is e[1]:
            e.make_lead(e[2])
        for member in e:
            wait_passing(member, PROBES)
        e.endpoints = ",".join(member.endpoint for member in e)
        try:
            yield e
        finally:
            e.faults.set("")
        for member in e.running():
            member.terminate()


@contextlib.contextmanager
def kazoo(*members):
    client = KazooClient(",".join(member.hosts for member in members), timeout=60, randomize_hosts=False)
    client.start(60)
    try:
        yield client
    finally:
        client.stop()
        client.close()


def write(member, megabytes):
    with member.client() as client:
        for _ in range(4 * megabytes):
            client.must("set", "/", b"x" * (MIB // 4))


def post(member, path, **fields):
    return member.gateway.request("POST", "/v3/" + path, body=json.dumps(fields))


def queue_for_etcd_lock(e, member):
    post(e[2], "lock/lock", name=b64(b"lock"))
    waiter = in_background(post, member, "lock/lock", name=b64(b"lock"))
    wait_until(lambda: post(member, "kv/range", key=b64(b"lock/"), range_end=b64(b"lock0")).json["count"] == "2",
               "etcd's waiter")
    return waiter


def clients_move_on(t, e, freeze, thaw):
    frozen, leader = e[1], e.wait_leader()
    leader.consul.put("k", b"old")
    with kazoo(leader) as first, kazoo(frozen, leader) as second, Connection(frozen.gateway) as idle:
        holder, waiter, session = first.Lock("/lock"), second.Lock("/lock"), second.client_id
        holder.acquire()
        acquired = in_background(waiter.acquire, timeout=60)
        wait_until(lambda: len(holder.contenders()) == 2, "kazoo's waiter")
        etcd_waiter = queue_for_etcd_lock(e, frozen)
        t.eq(idle.call(PUT, [(1, b"k"), (2, b"old")]).status, (0, ""), "a put")
        freeze()
        write(leader, 20)
        holder.release()
        leader.consul.put("k", b"new")
        for path in "kv/k", "session/list":
            index = index_of(leader.consul.call("GET", path))
            t.eq(frozen.consul.call("GET", path, stale="", index=index, wait="1ms").status, 500, "stale " + path)
        t.ok(acquired.result() and second.client_id == session, "kazoo's waiter moves, and gets the lock")
        t.eq(etcd_waiter.result().status, 503, "etcd's waiter is told to go")
        t.ok(idle.until(lambda: idle.closed), "an idle gRPC connection is closed")
    t.eq(passing(frozen), set(), "its probes")
    t.eq((frozen.http.status("/livez"), frozen.http.status("/v1/nodes/")), (200, 503), "it lives, and shows no tree")
    command.expect(t, command.pando(e, "status"), 11, "has fallen behind")
    for _ in range(4):
        t.eq(try_etcdctl(e, "put", "k", "new")[0], 0, "etcdctl with all endpoints")
    write(leader, 48)
    wait_until(lambda: leader.metric("zk_pando_log_bytes") <= 32 * MIB, "the leader to compact its log", 20)
    thaw()
    wait_passing(frozen, PROBES)
    t.eq(etcdctl(frozen, "get", "k", "--consistency=s"), "k\nnew\n", "once it has caught up")


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcdctl="etcd-client")
    logging.disable()  # kazoo logs each connection that breaks


@pytest.mark.when(etcd=False)
def test_hung_follower(t):
    with three(t, SMALL_LOG) as e:
        clients_move_on(t, e, lambda: e.faults.set("sync %s hang" % e[1].folder), lambda: e.faults.set(""))


@pytest.mark.when(etcd=False)
def test_all_disks_hang(t):
    with three(t) as e, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(member.client(timeout=60000)) for member in e]
        writer = stack.enter_context(e[2].client(timeout=60000))
        e.faults.set("sync / hang")
        writer.send("set", "/", b"x")
        time.sleep(6)  # longer than a member may be stuck alone
        for member, client in zip(e, clients):
            t.eq((member.word("isro"), member.gateway.status("/health"), client.err("get", "/")), ("rw", 200, 0),
                 "member %d" % member.number)
        e.faults.set("")
        t.eq(writer.recv().err, 0, "the write")


@pytest.mark.when(etcd=False)
def test_hung_state_file(t):
    """It is the leader's, which has to hand over first and then leaves as any follower does."""
    with three(t, FEW_ROWS) as e:
        hung = e.wait_leader()
        with kazoo(hung, e[1]) as first, kazoo(e[1]) as second, e[1].client(timeout=60000) as writer:
            holder, session = first.Lock("/lock"), first.client_id
            holder.acquire()
            stall_flushes(e, hung.data, writer)
            wait_until(lambda: "write stall" in hung.stderr(), "the stall")
            released = in_background(holder.release)
            wait_until(lambda: "has fallen behind" in hung.stderr(), "the member to send its clients away")
            t.ok(released.result() and first.client_id == session, "the holder moves, and releases the lock")
            t.ok(second.Lock("/lock").acquire(timeout=60), "the next one gets it")
        e.wait_leader(e.others(hung))
        t.eq(passing(hung), set(), "its probes")
        e.faults.set("")
        wait_passing(hung, PROBES)


def stall_flushes(e, path, writer):
    """The state files at that path hang, and one write leaves more than FEW_ROWS waiting for them."""
    e.faults.set("sync %s/state.db hang" % path)
    writer.must("multi", [("set", "/", b"x")] * 2 * FEW_ROWS["maxPendingRows"])


@pytest.mark.when(etcd=False)
def test_all_state_files_hang(t):
    with three(t, FEW_ROWS) as e, e[1].client(timeout=60000) as writer:
        stall_flushes(e, "", writer)
        wait_until(lambda: all("write stall" in member.stderr() for member in e), "the stalls")
        time.sleep(6)  # longer than a member may be stuck alone
        t.eq([member.number for member in e if "has fallen behind" in member.stderr()], [], "members that left")
        e.faults.set("")


@pytest.mark.when(etcd=False)
def test_catching_up(t):
    with three(t, {"logSegmentBytes": "16m", "logRetainBytes": "256m"}) as e:
        for value in b"restarted", b"refilled":
            e[1].kill9()
            if value == b"refilled":
                e[1].wipe()
            else:
                write(e[2], 16)
            etcdctl(e[2], "put", "k", value.decode())
            e[2].consul.put("k", value)
            e.faults.set("sync %s +150" % e[1].folder)
            t.eq(first_stale_answers(e[1].start()), ([b64(value)], value, value), "the first answers")
            e.faults.set("")
        t.eq(e[1].consul.read("k", stale="", raw="", index=10**9, wait="1ms").body, value, "another cluster's index")


def first_stale_answers(member):
    """What each port answers first, once it does."""
    def first(ask):
        return wait_until(lambda: (reply := ask()).status < 500 and reply, "an answer", pause=0.02)
    wait_until(lambda: member.consul.status("/v1") and member.http.status("/livez") and
               member.gateway.status("/version"), "the ports")
    etcd, consul, http = (future.result() for future in [in_background(first, ask) for ask in (
        lambda: post(member, "kv/range", key=b64(b"k"), serializable=True),
        lambda: member.consul.read("k", stale="", raw=""), lambda: member.http.get("/v1/nodes/consul/k=?raw"))])
    return [pair["value"] for pair in etcd.json.get("kvs", [])], consul.body, http.body


def test_without_quorum(t):
    with etcd_cluster.start(t) as cluster:
        no_quorum(t, cluster)


def no_quorum(t, cluster):
    last = cluster.wait_leader()
    etcdctl(last, "put", "k", "v")
    with Connection(last.gateway) as c:
        idle = c.open(KEEP_ALIVE, framed([(1, 7)]), {"hasleader": "true"}, end=False)
        c.next(idle)
        for member in cluster:
            if member is not last:
                member.kill9()
        linearizable = c.open(RANGE, framed([(1, b"k")]))
        t.eq((c.call(RANGE, [(1, b"k"), (7, 1)]).status, linearizable.ended), ((0, ""), False),
             "a serializable read overtakes a linearizable one")
        t.eq(c.finish(idle).status, (14, "etcdserver: no leader"), "an idle keep-alive stream")
        read = in_background(try_etcdctl, last, "get", "k")
        t.among(c.call(PUT, [(1, b"k"), (2, b"lost")]).status[0], (2, 14) if cluster.real else (14,),
                "a put gives up, later than instant retries would")
        t.ok(not read.done(), "etcdctl is still waiting")
        cluster.mend()
        t.eq(read.result()[:2], (0, "k\nv\n"), "its read")


@pytest.mark.when(etcd=False)
def test_read_only_mode(t):
    with three(t, {"readonlymode.enabled": "true", **SMALL_LOG}) as e:
        etcdctl(e[2], "put", "k", "v")
        e[2].consul.put("k", b"v")
        applied = e[2].metric("zk_pando_applied_index")
        wait_until(lambda: e[2].metric("zk_pando_state_index") >= applied or write(e[2], 4), "a checkpoint", pause=0.2)
        for member in e.others(e[2]):
            member.kill9()
        wait_until(lambda: e[2].metric("zk_pando_leader_heard_ms") > 4500, "the contact to lapse", pause=0.2)
        t.eq((e[2].word("isro"), passing(e[2])), ("ro", set()), "the probes")
        t.eq(first_stale_answers(e[2]), ([b64(b"v")], b"v", b"v"), "stale reads")
        t.ok(int(e[2].consul.read("k", stale="").headers["X-Consul-LastContact"]) > 4000, "their age, for max_stale")
        e[2].restart()
        first_stale_answers(e[2])
        t.eq(e[2].http.status("/v1/nodes/?index=1000000"), 503, "an index that it cannot reach")
        t.eq(post(e[2], "kv/range", key=b64(b"k"), serializable=True, revision=10**6).json["code"], 11, "a revision")


@pytest.mark.when(etcd=False)
def test_keyspace_faults(t):
    with t.server(start=False) as server, open_ports(server, server.settings).start().client() as client:
        for port in "etcd", "Consul":
            client.must("create", "/" + port.lower(), b"mine")
            wait_passing(server, PROBES - {port.lower()})
            expect_fault(t, server, port, port.lower() + "Root is an ordinary znode")
            client.must("delete", "/" + port.lower())
            wait_passing(server, PROBES)


def expect_fault(t, server, port, text):
    probe = server.gateway.get("/health") if port == "etcd" else server.consul.get("/v1/status/leader")
    t.ok(text in probe.body.decode(), "the probe says why: %r" % probe.body)
    wait_until(lambda: "the %s port is unusable: %s" % (port, text) in server.stderr(), "the log")
    command.expect(t, command.pando(server, "doctor"), 11, "%s port unusable: %s" % (port, text))


@pytest.mark.when(etcd=False)
def test_full_follower(t):
    with disks.small_disk(80) as disk, three(t, SMALL_LOG, {1: disk}) as e:
        def fill():
            """It recycles its log for as long as the state file takes what is written."""
            disks.take_room(disk, 0)
            with e[2].client() as client:
                for number in range(8):
                    client.must("create", "/%d" % number, b"x" * (MIB // 2))
                    disks.take_room(disk, 0)
        clients_move_on(t, e, fill, lambda: os.unlink(os.path.join(disk, "ballast")))
