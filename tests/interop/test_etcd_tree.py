"""etcd's keys are znodes: what other protocols, undo, backups and ACLs do with them, as etcd's clients see it.

"""

import contextlib
import os
import subprocess
import tempfile
import time

import pytest

import etcd_cluster
import logins
import pandotest
import pki
import web
from command import PATIENCE, expect, pando
from etcd_calls import Gateway, Grpc
from etcd_cluster import PandoCluster, etcdctl, try_etcdctl
from pandotest import wait_until
from zkwire import CHANGED, CREATED, DELETED, NOAUTH

pytestmark = [pytest.mark.interop, pytest.mark.needs("etcd")]

PERSISTENT_RECURSIVE = 1
PUT, DELETE = 0, 1
PERMISSION_DENIED = (7, "etcdserver: permission denied")
EVERYTHING = {"key": b"\0", "range_end": b"\0"}
SECRET = "hunter2-hunter2"


def summary(events):
    return [(event.type, event.kv.key, event.kv.value) for event in events]


def zxid_now(server):
    with server.client() as client:
        return client.call("sync", "/").zxid


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcdctl="etcd-client")


@pytest.fixture(scope="module")
def cluster():
    with PandoCluster() as cluster:
        yield cluster


def test_other_protocols(t, cluster):
    """Changes reach the watchers of the other protocol.

    Each party uses another member."""
    with Grpc(cluster[1]) as api, Grpc(cluster[2]) as other, cluster[3].client() as zk:
        api.call("Put", key=b"/app/colour", value=b"blue")
        api.call("Put", key=b"/app/size", value=b"9")
        good = zxid_now(cluster[3])
        start = other.call("Range", key=b"/app/size").header.revision + 1
        with other.watch(key=b"/app/", range_end=b"/app0", start_revision=start, prev_kv=True) as watch:
            expect(t, pando(cluster[3], "set", "/etcd/app/colour=", "red"), 0)
            expect(t, pando(cluster[3], "create", "/etcd/app/new=", "1"), 0)
            expect(t, pando(cluster[3], "delete", "/etcd/app/size="), 0)
            events = watch.events(3)
            t.eq(summary(events),
                 [(PUT, b"/app/colour", b"red"), (PUT, b"/app/new", b"1"), (DELETE, b"/app/size", b"")],
                 "the command's changes at etcd's watcher")
            t.eq([event.prev_kv.value for event in events], [b"blue", b"", b"9"], "their previous values")
            t.eq(api.get(b"/app/colour"), events[0].kv, "the pair that a range returns")

            expect(t, pando(cluster, "restore", "--at", good, "/etcd/app"), 0)
            undone = watch.events(3)
            t.eq(sorted(summary(undone)),
                 [(PUT, b"/app/colour", b"blue"), (PUT, b"/app/size", b"9"), (DELETE, b"/app/new", b"")], "the undo")
            t.ok(undone[0].kv.mod_revision > events[-1].kv.mod_revision, "it has a new revision")

        zk.must("sync", "/")
        zk.must("add_watch", "/etcd/app", PERSISTENT_RECURSIVE)
        lease = api.call("LeaseGrant", TTL=600).ID
        api.call("Put", key=b"/app/colour", value=b"green")
        api.call("Put", key=b"/app/web/1", value=b"up", lease=lease)
        api.call("LeaseRevoke", ID=lease)
        t.eq([zk.wait_event() for _ in range(5)],
             [(CHANGED, "/etcd/app/colour="), (CREATED, "/etcd/app/web"), (CREATED, "/etcd/app/web/1="),
              (DELETED, "/etcd/app/web/1="), (DELETED, "/etcd/app/web")], "etcd's changes at ZooKeeper's watcher")
        t.eq(zk.must("get", "/etcd/app/colour=")[0], b"green", "the value")


def test_healthy_means_serving(t, cluster):
    """A member that is healthy serves."""
    for member in cluster:
        member.kill9()
        member.start()
        wait_until(lambda member=member: member.gateway.status("/health") == 200, "its health", pause=0)
        t.eq(Gateway(member).refusal("Range", key=b"/a", serializable=True), None, "a read at once")
        cluster.mend()


def offline(*words):
    subprocess.run([pandotest.Pandod.path, *words], capture_output=True, timeout=PATIENCE, check=True)


def test_large_values(t, cluster):
    """Values of 1.5 MB, also in undo."""
    first, second = os.urandom(1500000), os.urandom(1500000)
    with Grpc(cluster[1]) as api, Grpc(cluster[2]) as other:
        revision = api.call("Put", key=b"/large/one", value=first).header.revision
        good = zxid_now(cluster[1])
        with other.watch(key=b"/large/one", start_revision=revision, prev_kv=True) as watch:
            Gateway(cluster[3]).call("Put", key=b"/large/one", value=second)
            api.call("DeleteRange", key=b"/large/one")
            expect(t, pando(cluster, "restore", "--at", good, "/etcd/large"), 0)
            t.ok([(event.prev_kv.value, event.kv.value) for event in watch.events(4)]
                 == [(b"", first), (first, second), (second, b""), (b"", first)], "the events, with the undo's")
    killed = cluster.kill_leader()
    cluster.mend()
    with Grpc(killed) as api:
        t.ok(api.get(b"/large/one").value == first, "the value after a restart")


def stop(cluster, wiped):
    for member in cluster:
        member.kill9()
    for number in wiped:
        cluster[number].wipe()
    cluster.settings["db.autocreate"] = "false"


def restore(t, cluster, directory):
    backup = os.path.join(directory, "backup")
    expect(t, pando(cluster[1], "backup", backup), 0)
    stop(cluster, wiped=(1, 2, 3))
    offline("-c", os.path.join(cluster[1].folder, "pando.conf"), "--id", "1", "--restore", backup, "--no-wait")


def new_ensemble(_t, cluster, _directory):
    stop(cluster, wiped=(2, 3))
    offline("--no-wait", "--new-ensemble", cluster[1].data)


@pytest.mark.parametrize("recover", [
    pytest.param(restore, id="leases survive a restore"),
    pytest.param(new_ensemble, id="leases survive --new-ensemble"),
])
def test_leases_survive(t, recover):
    """recover() stops the cluster, and returns a data directory that a new ensemble begins with."""
    with PandoCluster({"backupFromLoopback": "true"}) as cluster, tempfile.TemporaryDirectory() as directory:
        with Grpc(cluster[1]) as api:
            api.call("LeaseGrant", ID=7, TTL=3600)
            api.call("Put", key=b"/held", value=b"1", lease=7)
            last = api.call("Put", key=b"/plain", value=b"2").header.revision
            before = list(api.call("Range", **EVERYTHING).kvs)
            wait_until(lambda: api.call("LeaseTimeToLive", ID=7).TTL < 3598, "the lease to age", pause=0.2)
        recover(t, cluster, directory)
        begun = time.monotonic()
        cluster[1].start()
        cluster.mend()
        with Grpc(cluster[2]) as api:
            wait_until(lambda: api.call("LeaseTimeToLive", ID=7).TTL >= 3599 - (time.monotonic() - begun),
                       "the lease to have its full TTL from the start on", pause=0.1)
            state = api.call("LeaseTimeToLive", ID=7, keys=True)
            t.eq((state.grantedTTL, list(state.keys)), (3600, [b"/held"]), "the lease")
            after = api.call("Range", **EVERYTHING)
            t.eq(list(after.kvs), before, "the keys")
            t.ok(after.header.revision > last, "the revision has risen")
            t.ok("compacted" in api.refusal("Range", key=b"/plain", revision=last)[1], "the old ones are compacted")
            with api.watch(start_revision=last + 1, **EVERYTHING) as watch:
                t.ok(watch.next().created and watch.next().compact_revision > last, "an old watcher must read again")
            t.eq(api.call("LeaseKeepAlive", ID=7).TTL, 3600, "a renewal")
            t.ok(api.call("LeaseRevoke", ID=7).header.revision > after.header.revision, "the revocation's revision")
            t.eq([pair.key for pair in api.call("Range", **EVERYTHING).kvs], [b"/plain"], "its key has gone with it")


def check_closed(t, server, http, put, headers, *login):
    """Somebody else tries every other way to a secret that put() writes."""
    path = "/etcd/registry/secrets/db="
    with server.client() as zk:
        if login:
            zk.must("auth", "digest", b"eve:x")
        zk.must("add_watch", "/", PERSISTENT_RECURSIVE)
        put(SECRET)
        past = zk.call("sync", "/").zxid
        put(SECRET + "2")
        for call, where in (("get", path), ("children", "/etcd/registry/secrets"), ("children", "/etcd")):
            t.eq(zk.err(call, where), NOAUTH, "%s %s" % (call, where))
        t.eq(zk.err("set", path, b"mine"), NOAUTH, "a write")
        t.eq(zk.err("create", "/etcd/registry/secrets/mine="), NOAUTH, "a new key")
        t.eq([event for event in zk.take_events() if "secrets" in event[1]], [], "events")
    for words in (("get", path), ("get", "--at", past, path), ("log", "-r", "-v", "/"), ("dump", "/"),
                  ("tree", "-v", "/"), ("diff", "--from", 1, "/"), ("why", path)):
        text = pando(server, *login, *words)[1]
        t.ok(SECRET not in text and "usage" not in text.lower(), "pando %s: %s" % (words, text))
    t.eq(http.get("/v1/nodes" + path, headers).status, 403 if login else 401, "the HTTP API")
    t.ok(SECRET.encode() not in http.get("/v1/nodes/?tree", headers).body, "the HTTP API's tree")


def test_certificates_close_the_keys(t):
    """A port that needs certificates closes its keys."""
    http = web.Port()
    with tempfile.TemporaryDirectory() as directory:
        ca = pki.CA(directory)
        settings = {**ca.settings(ca.member("server")), "etcdTls": "true", "etcdClientAuth": "need",
                    "httpAddress": http.address, "etcdOwner": "x509:CN=apiserver"}
        with etcd_cluster.pandod(settings) as server:
            server.endpoints = "https://" + server.endpoint
            owner, other = (("--cacert", ca.cert, "--cert", who.cert, "--key", who.key)
                            for who in map(ca.client, ("apiserver", "other")))
            check_closed(t, server, http,
                         lambda value: etcdctl(server, *owner, "put", "/registry/secrets/db", value), {})
            t.ok(SECRET in etcdctl(server, *owner, "get", "--prefix", "/"), "the owner reads it")
            status, out, error = try_etcdctl(server, *other, "get", "--prefix", "/")
            t.ok(status != 0 and not out and PERMISSION_DENIED[1] in error, "another certificate: " + out + error)


def test_passwords_close_the_keys(t):
    """A port that needs a password closes its keys."""
    http = web.Port()
    settings = {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest", "httpAddress": http.address,
                "etcdOwner": "digest:" + logins.digest_id("apiserver:hush")}
    with etcd_cluster.pandod(settings) as server, contextlib.ExitStack() as stack:
        def put(value):
            etcdctl(server, "--user", "apiserver:hush", "put", "/registry/secrets/db", value)
        check_closed(t, server, http, put, {"Authorization": "Basic ZXZlOng="}, "--auth", "digest:eve:x")
        for kind in Grpc, Gateway:
            api = stack.enter_context(kind(server))
            t.ok(api.refusal("Range", **EVERYTHING) is not None, "without a login")
            api.log_in("apiserver", "guess")
            for call, fields in (("Range", EVERYTHING), ("Range", {**EVERYTHING, "count_only": True}),
                                 ("DeleteRange", {**EVERYTHING, "prev_kv": True}),
                                 ("Txn", {"compare": [{"key": b"/registry/secrets/db", "target": "VALUE"}]})):
                t.eq(api.refusal(call, **fields), PERMISSION_DENIED, "%s with another password" % call)
            with api.watch(start_revision=1, **EVERYTHING) as watch:
                response = watch.next()
                t.ok(response.canceled and PERMISSION_DENIED[1] in response.cancel_reason, "a watch: %s" % response)
            t.eq(api.log_in("apiserver", "hush").get(b"/registry/secrets/db").version, 2, "the owner reads it")
