"""Accounts in an ensemble: etcd's token at every member, and a rotation and a revocation under open watches."""

import base64

import pytest

import web
from accounts import basic, client, password, store
from ensemble import Ensemble
from grpc_wire import Connection, decode, framed
from pandotest import metric, wait_until
from roles import SETTINGS, run_as

pytestmark = [pytest.mark.threads, pytest.mark.needs("etcd")]

PUT, WATCH, AUTH = "/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch", "/etcdserverpb.Auth/"
SMALL_LOG = {"stateIntervalMs": 50, "logSegmentBytes": 2 << 20, "logRetainBytes": 0}
EVENTS = 11  # field of a WatchResponse


def log_in(c, secret):
    return {"token": c.call(AUTH + "Authenticate", [(1, b"ann"), (2, secret)]).messages[0][2][0].decode()}


def start(port, path, credential):
    connection = port.connection()
    connection.request("GET", path, headers=basic(credential))
    return connection


@pytest.fixture(scope="module")
def ensemble(t):
    with Ensemble(t.server_class, settings={**SETTINGS, **SMALL_LOG}, start=False) as ensemble:
        for one in ensemble:
            one.etcd, one.consul, one.http = web.Port(), web.Port(), web.Port()
            one.own.update(etcdAddress=one.etcd.address, consulAddress=one.consul.address, httpAddress=one.http.address)
            one.spawn()
        yield ensemble


@pytest.fixture(scope="module")
def leader(ensemble):
    return ensemble.wait_whole()


@pytest.fixture(scope="module")
def member(t, ensemble, leader):
    member = ensemble.others(leader)[0]
    wait_until(lambda: metric(ensemble.wait_whole(), "zk_pando_entry_level") >= 8, "the feature version")
    store(member, "user ann 1", password("old password"))
    run_as(t, leader.hosts, "keyspace create /etcd --acl user:ann:cdrwa")
    return member


def test_rotation(t, leader, member):
    with Connection(leader.etcd) as writer, Connection(member.etcd) as c:
        old = log_in(writer, b"old password")
        t.ok(b"old password" not in base64.b64decode(old["token"].partition(".")[2]), "the token has no password")
        t.eq(c.call(AUTH + "AuthStatus", [], old).messages[0].get(2), [1], "and is valid at another member")
        watch = c.open(WATCH, framed([(1, [(1, b"k")])]), old, end=False)
        c.next(watch)
        events = start(member.http, "/v1/events/etcd/k=", "ann:old password").getresponse()
        t.eq(events.status, 200, "a stream of events")
        index = member.consul.get("/v1/kv/k", basic("ann:old password")).headers["X-Consul-Index"]
        blocking = start(member.consul, "/v1/kv/k?index=" + index, "ann:old password")
        wait_until(lambda: metric(member, "zk_pando_key_watches") == 2, "the blocking query")

        store(leader, "user ann 1", password("old password"), password("new"))
        new = log_in(c, b"new")
        first = decode(writer.call(PUT, [(1, b"k")], new).messages[0][1][0])[3][0]
        t.ok(EVENTS in c.next(watch), "a watch outlasts the overlap")
        store(leader, "user ann 1", password("new"))
        writer.call(PUT, [(1, b"k")], new)
        c.finish(watch)
        t.eq((list(watch.messages), watch.status), ([], (16, "etcdserver: invalid auth token")), "but not its password")
        t.eq(blocking.getresponse().status, 403, "nor does a blocking query")
        t.ok(b"changed" not in events.read(), "or a stream")
        resumed = c.open(WATCH, framed([(1, [(1, b"k"), (3, first + 1)])]), new, end=False)
        c.next(resumed)
        t.ok(EVENTS in c.next(resumed), "the watch resumes with the new password")


def test_lagging(t, leader, member):
    """A lagging member.

    The login is in the member's socket before the entry that makes it right."""
    for number in range(5):
        with client(member, "root:secret") as c:
            member.pause()
            c.send("auth", "digest", b"ann:%d" % number)
            store(leader, "user ann 1", password(str(number)))
            member.resume()
            t.eq(c.recv().err, 0, "a password that is newer than the member")


def test_at_a_follower(t, leader, member):
    store(leader, "user ann 1", password("last"))
    with member.client(timeout=600000) as holder:
        holder.must("auth", "digest", b"ann:last")
        t.ok("has 3 members" in run_as(t, leader.hosts, "access close", 1), "the switch wants to ask every member")
        t.eq(member.etcd.request("POST", "/v3/auth/user/delete", basic("root:secret"), '{"name": "ann"}').status, 200,
             "a revocation through etcd's gateway")
        t.ok(holder.silent_end(), "closes the connection")
        wait_until(lambda: leader.client(session=holder.session.id, password=holder.session.password).session.id == 0,
                   "the session's end at another member")


def resume(member, c):
    return member.client(session=c.session.id, password=c.session.password, timeout=600000)


@pytest.mark.usefixtures("member")
def test_while_away(t, ensemble):
    """No process that saw the login is left, and one member has never had its entry."""
    first, second, third = ensemble
    store(first, "user cat 1", password("cat"), "user dan 1", password("dan"))
    holders = [client(first, name + ":" + name) for name in ("cat", "dan")]
    for c in holders:
        c.must("create", "/held-", flags=3)
        resume(second, c).drop()
    with first.client() as c:
        for _ in range(8):
            c.must("set", "/", bytes(500000))
    for one in ensemble:
        one.terminate()
    third.wipe()
    for one in ensemble:
        one.spawn()
    ensemble.wait_whole()
    store(third, "user cat 1", password("new"), "user dan 1", password("dan"))
    for one in ensemble:
        t.eq([resume(one, c).session.id for c in holders], [0, holders[1].session.id], "only the revoked one has ended")
