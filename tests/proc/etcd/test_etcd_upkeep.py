"""What operators use of etcd's port: probes, metrics, hashes, snapshots and the log. Also what only later releases of
etcd do than those that the tests can compare with."""

import contextlib
import hashlib
import json
import pathlib
import random
import socket
import subprocess

import pytest

import command
import etcd_cluster
import logins
import pandotest
import web
from grpc_wire import Connection, decode, framed
from pandotest import wait_until

pytestmark = [pytest.mark.threads, pytest.mark.needs("etcd")]

RANGE, PUT, DELETE, COMPACT = ("/etcdserverpb.KV/" + name for name in ("Range", "Put", "DeleteRange", "Compact"))
SNAPSHOT, HASH, STATUS = ("/etcdserverpb.Maintenance/" + name for name in ("Snapshot", "HashKV", "Status"))
WATCH, HEALTH = "/etcdserverpb.Watch/Watch", "/grpc.health.v1.Health/"
MEMBERS = "/etcdserverpb.Cluster/MemberList"
SERVING, NOT_SERVING = {1: [1]}, {1: [2]}
KEY = [(1, b"k")]


@contextlib.contextmanager
def serving(t, settings=None):
    with etcd_cluster.wait_healthy(etcd_cluster.pandod(settings)) as server:
        with Connection(server.gateway) as c:
            yield server, c
        t.eq(server.terminate(), 0, "the exit status: " + server.stderr()[-2000:])


def post(server, path, headers=None, **fields):
    return server.gateway.request("POST", "/v3/" + path, headers, json.dumps(fields))


def revision_of(call):
    return decode(call.messages[0][1][0])[3][0]


def test_later_releases(t):
    with serving(t, {"etcdVersion": "3.6.5"}) as (server, c):
        t.eq(server.gateway.get("/version").json, {"etcdserver": "3.6.5", "etcdcluster": "3.6.0"}, "/version")
        t.eq(c.call(STATUS).messages[0][2], [b"3.6.5"], "the version in Status")

        def watch_from(revision):
            stream = c.open(WATCH, framed([(1, KEY + [(3, revision)])]), end=False)
            return stream, c.next(stream)
        t.eq(watch_from(-1)[1].get(6), [b"etcdserver: mvcc: required revision has been compacted"], "3.5.24: from -1")
        c.call(PUT, KEY)
        deleted = revision_of(c.call(DELETE, KEY))
        c.call(COMPACT, [(1, deleted)])
        t.eq(decode(c.next(watch_from(deleted)[0])[11][0])[1], [1], "3.5.18: a deletion at the compaction")
        future = watch_from(deleted + 20)[0]
        c.send(future, framed([(3, b"")]) + framed([(1, [(1, b"other")])]))
        t.eq(c.next(future).get(3), [1], "3.5.22: no progress before a watch's start")
        while (last := revision_of(c.call(PUT, KEY))) < deleted + 20:
            pass
        t.eq(decode(decode(c.next(future)[11][0])[2][0])[3], [last], "and no earlier event")


def test_refusals(t):
    with serving(t) as (server, c):
        c.call("/etcdserverpb.KV/Other\x1b[2J")
        line = server.output.wait_line(lambda line: "etcd port refused" in line, command.PATIENCE)
        t.ok("KV/Other\\x1b" in line and "unknown method" in line, line)
        lines = server.gateway.request("POST", "/v3/watch", body='{"create_request": {}} []').body.splitlines()
        t.eq(json.loads(lines[1])["error"].get("http_status"), "Bad Request", "an error in a stream")
        # The rest of a refused request arrives when its stream is closed, which nghttp2 tolerates only so often.
        refused = c.finish(c.open(PUT, headers={"token": "bad"}, end=False))
        c.until(lambda: refused.reset is not None)
        c.sock.sendall(b"\0\0\1\0\0%sx" % refused.number.to_bytes(4, "big") * 3000)
        t.eq(c.call(STATUS).status, (0, ""), "the connection stays")
        t.eq(server.gateway.metrics()['grpc_server_handled_total{grpc_code="Unimplemented"}'], 1, "the count")
        c.sock.sendall(b"\0\0\x08\x07\0\0\0\0\0" + b"\0\0\0\1" + bytes(4))
        c.until(lambda: False)
        t.eq(c.goaway, 0, "the GOAWAY of Go's client, which names a stream of its own, is no error")


def test_undo_across_the_first_login(t):
    with serving(t, {logins.SUPER_DIGEST: logins.digest_id("super:s")}) as (server, _), server.client() as client:
        undo = "undo", "-y", "--since", hex(client.call("create", "/a", b"right").zxid), "/"
        token = post(server, "auth/authenticate", name="super", password="s").json["token"]
        for login in {}, {"PANDO_AUTH": "digest:super:s"}:
            client.must("set", "/a", b"wrong")
            command.expect(t, command.pando(server, *undo, **login), 0, "undone with 1 write")
        t.eq(post(server, "auth/user/add", {"Authorization": token}, name="ann", password="a" * 20).status, 200, "add")
        command.expect(t, command.pando(server, *undo), 7, "may not read 1")
        command.expect(t, command.pando(server, *undo, **login), 5, "a change in /zookeeper")


def test_required_login(t):
    with serving(t, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}) as (server, c):
        token = post(server, "auth/authenticate", name="ann", password="a").json["token"]
        for headers, admitted in (None, False), ({"Authorization": "stale.1"}, False), ({"Authorization": token}, True):
            t.eq([server.gateway.get("/metrics", headers).status == 200,
                  post(server, "maintenance/defragment", headers).status == 200,
                  "hash_revision" in post(server, "maintenance/hashkv", headers).json,
                  "peerURLs" in post(server, "cluster/member/list", headers).json["members"][0]],
                 [admitted] * 4, "metrics, Defragment, HashKV and peer URLs with %r" % headers)
        t.eq(c.call(MEMBERS, [(1, 1)]).status[0], 0, "a linearizable MemberList needs none")
        t.eq([server.gateway.status(path) for path in ("/livez", "/readyz")], [200, 200], "probes need none")
        t.eq(c.call(HEALTH + "Check").messages, [SERVING], "nor does the health service")


def test_snapshots(t):
    value = random.Random(1).randbytes(1 << 20)
    with serving(t, {logins.SUPER_DIGEST: logins.digest_id("super:s")}) as (server, c):
        for number in range(8):
            c.call(PUT, [(1, b"k%d" % number), (2, value)])
        t.eq(c.call(SNAPSHOT).status[0], 7, "without the right")
        token = {"token": post(server, "auth/authenticate", name="super", password="s").json["token"]}
        unread = c.open(SNAPSHOT, framed([]), token, reads=False)
        c.next(unread)
        data = b"".join(message[3][0] for message in c.call(SNAPSHOT, [], token).messages)
        c.cancel(unread)
        wait_until(lambda: "abandoned before it was saved" in server.stderr(), "the end of the one that was held back")
        t.eq((len(data) % 512, data[-32:]), (32, hashlib.sha256(data[:-32]).digest()), "the trailer")
    with pandotest.Pandod(start=False) as server:
        file = pathlib.Path(server.folder, "snapshot")
        for damaged in data[:-1], data + b"\0", data[:-1] + bytes([data[-1] ^ 1]):
            file.write_bytes(damaged)
            t.ok("unexpected data" in command.pando("backup", "--check", file)[1], "a damaged trailer")
        file.write_bytes(data)
        subprocess.run([server.path, "--data", server.data, "--restore", file, "--no-wait"], check=True,
                       capture_output=True)
        etcd_cluster.wait_healthy(etcd_cluster.open_port(server, server.settings).start())
        with Connection(server.gateway) as c:
            t.ok(decode(c.call(RANGE, [(1, b"k7")]).messages[0][2][0])[5] == [value], "the last key is restored")


def test_local_scripts(t):
    with serving(t, {"backupFromLoopback": "true"}) as (server, c):
        t.eq(c.call(SNAPSHOT).status[0], 0, "a snapshot from loopback")
        t.ok(post(server, "maintenance/snapshot").status >= 400, "but not through the gateway")
        for _ in range(20):
            with server.gateway.socket() as sock:
                sock.sendall(b"GET /metrics HTTP/1.0\r\n\r\n", socket.MSG_MORE)
                sock.shutdown(socket.SHUT_WR)
                t.ok(b"etcd_server_has_leader" in web.read_all(sock), "metrics after a half-close")
    with serving(t) as (_, c):
        t.eq(c.call(SNAPSHOT).status[0], 7, "no snapshot by default")


def test_hashes_differ(t):
    """The servers differ in one byte, beyond what is hashed in the first step."""
    def hash_with(last):
        with serving(t) as (_, c):
            for key, value in (b"a", bytes(1100000)), (b"b", last):
                c.call(PUT, [(1, key), (2, value)])
            return c.call(HASH).messages[0][2]
    t.ok(hash_with(b"1") != hash_with(b"2"), "the hashes")


def test_ensemble(t):
    with etcd_cluster.PandoCluster() as cluster:
        def hashes(**fields):
            return {post(member, "maintenance/hashkv", **fields).json["hash"] for member in cluster}
        survivor = cluster[1]
        revision = wait_until(lambda: post(survivor, "kv/put", key="aw==").json.get("header"), "a put")["revision"]
        before = hashes()
        post(survivor, "kv/put", key="aw==", value="aw==")
        t.eq((len(before), len(hashes() - before), hashes(revision=revision)), (1, 1, before), "hashes, now and then")

        port = survivor.gateway
        metrics = wait_until(lambda: (now := port.metrics())["etcd_server_has_leader"] and now, "a leader")
        t.ok(0 < metrics["etcd_mvcc_db_total_size_in_bytes"] < metrics["etcd_server_quota_backend_bytes"], "sizes")
        t.ok(metrics['etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"}'] > 0, "syncs")
        with Connection(port) as c:
            watch = c.open(HEALTH + "Watch", framed([]))
            wait_until(lambda: c.next(watch) == SERVING, "the health with a leader")
            t.eq(len(c.call(MEMBERS, [(1, 1)]).messages[0][2]), 3, "a linearizable MemberList")
            for member in cluster.others(survivor):
                member.kill9()
            t.eq(c.call(MEMBERS, [(1, 1)], {"grpc-timeout": "500m"}).messages, [], "it needs a quorum")
            t.eq(len(c.call(MEMBERS).messages[0][2]), 3, "the plain one does not")
            t.eq(c.next(watch), NOT_SERVING, "the health without one")
            wait_until(lambda: port.metrics()["etcd_server_has_leader"] == 0, "the metric")
            c.call(PUT, KEY, {"grpc-timeout": "200m"})
        t.ok(port.metrics()["etcd_server_proposals_failed_total"] > metrics["etcd_server_proposals_failed_total"],
             "a failed write")
        t.eq([port.status(path) for path in ("/livez", "/readyz", "/readyz?exclude=linearizable_read")],
             [200, 503, 200], "the probes")
