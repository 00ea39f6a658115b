"""etcd's keys beside the other features: required logins, roles, the audit log, and a member that needs a snapshot."""

import base64
import json
import tempfile

import pytest

import logins
import pandotest
import roles
import web
from ensemble import Ensemble
from grpc_wire import Connection, decode, framed
from pandotest import wait_until
from slow_links import SMALL_LOG

pytestmark = [pytest.mark.quick, pytest.mark.needs("etcd")]

RANGE, PUT = "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put"
WATCH, LEASE = "/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/Lease"
OK, DENIED, UNAVAILABLE = 0, 7, 14
CANCELED, CANCEL_REASON, EVENTS = 4, 6, 11  # fields of a WatchResponse
ANN, BOB, ROOT = (base64.b64encode(name + b":secret").decode() for name in (b"ann", b"bob", b"root"))


def token(credential):
    return {"token": "pando." + credential}


def prefix(directory):
    return [(1, directory + b"/"), (2, directory + b"0")]


def put(c, key, value=b"v", lease=0, headers=None):
    """The revision."""
    call = c.call(PUT, [(1, key), (2, value), (3, lease)], headers)
    assert call.status[0] == OK, call.status
    return decode(call.messages[0][1][0])[3][0]


def watch(c, fields, headers=None):
    """The stream, and its first reply."""
    stream = c.open(WATCH, framed([(1, fields)]), headers, end=False)
    return stream, c.next(stream)


def keys_of(reply):
    return [decode(decode(event)[2][0])[1][0] for event in reply.get(EVENTS, [])]


def refusals(server):
    lines = [json.loads(line) for line in server.stderr().splitlines() if '"event":"denied"' in line]
    return {tuple(line.get(key) for key in ("via", "operation", "znode", "reason")) for line in lines}


def audited(t, case, settings):
    etcd, http = web.Port(), web.Port()
    with tempfile.NamedTemporaryFile("w", buffering=1) as key:
        key.write("5e" * 32 + "\n")
        with t.server({"etcdAddress": etcd.address, "httpAddress": http.address, "audit.enable": "true",
                       "audit.keyFile": key.name, "audit.output": "stderr", **roles.SETTINGS, **settings}) as server:
            wait_until(lambda: etcd.status("/health") == 200, "the start")
            with Connection(etcd) as c:
                expected = case(t, server, c, http)
            t.eq(server.terminate(), 0, "the stop")
            t.eq(expected - refusals(server), set(), "missing among %s" % refusals(server))


def closed_keyspace(t, _server, c, http):
    early, _ = watch(c, prefix(b"/early"), token(BOB))
    put(c, b"/early/k", headers=token(ANN))
    ended = c.next(early)
    t.eq((ended.get(CANCELED), keys_of(ended)), ([1], []), "a watch from before the first write")
    t.eq(c.call(RANGE, [(1, b"/early/k")]).status[1], "etcdserver: user name is empty", "without a login")
    t.eq(watch(c, prefix(b"/late"), token(BOB))[1].get(CANCELED), [1], "a stranger's watch")
    t.eq(c.call(LEASE + "Leases", [], token(BOB)).status[0], DENIED, "a stranger's list of leases")

    path, basic = "/v1/nodes/etcd/new/", {"Authorization": "Basic " + ANN}
    t.eq(http.request("PUT", path + "k=?parents", basic, "v").status, 201, "a key that is created as a node")
    put(c, b"/new/later", headers=token(ANN))
    t.eq([c.call(RANGE, [(1, key)], token(BOB)).status[0] for key in (b"/new/k", b"/new/later")], [DENIED] * 2,
         "opens neither itself nor its directory")
    t.ok("keyspace" in http.request("PUT", path + "k", basic, "v").json["error"]["remedy"], "a name without =")
    return {("etcd", "keysWatch", "/etcd/early", "acl"), ("etcd", "keysRead", None, "login_required"),
            ("etcd", "keysWatch", "/etcd/late", "acl"), ("etcd", "keysLeases", "/etcd", "acl"),
            ("etcd", "keysRead", "/etcd/new/k=", "acl")}


def lost_role(t, server, c, _http):
    put(c, b"/other/k")
    binding = "app digest:ann:" + roles.ANN_HASH
    for line in ("access grant app all /etcd/app", "access bind " + binding, "access mode enforce"):
        roles.run_as(t, server.hosts, line)
    t.eq(c.call(RANGE, prefix(b"/other"), token(ANN)).status[0], DENIED, "another prefix")
    stream, _ = watch(c, prefix(b"/app"), token(ANN))
    put(c, b"/app/seen", headers=token(ANN))
    t.eq(keys_of(c.next(stream)), [b"/app/seen"], "with the role")
    roles.run_as(t, server.hosts, "access unbind " + binding)
    put(c, b"/app/hidden", headers=token(ROOT))
    ended = c.next(stream)
    t.ok(not keys_of(ended) and b"permission denied" in ended[CANCEL_REASON][0], "without it: %s" % ended)
    return {("etcd", "keysRead", "/etcd/other", "role")}


def fall_behind(c, leader, member):
    """Writes while the member stands still, until it needs a snapshot."""
    def recycled():
        return pandotest.metric(leader, "zk_pando_log_recycled")

    enough = recycled() + 12  # segments, which is more than is sent ahead
    wait_until(lambda: put(c, b"/filler", bytes(400000)) and recycled() >= enough, "a trimmed log")
    member.resume()
    wait_until(lambda: "installed a snapshot" in member.stderr(), "the snapshot")


def test_snapshot(t):
    with Ensemble(t.server_class, settings=SMALL_LOG, start=False) as ensemble:
        for member in ensemble:
            member.etcd = web.Port()
            member.own["etcdAddress"] = member.etcd.address
            member.spawn()
        leader = ensemble.wait_whole()
        member = ensemble.others(leader)[0]
        with Connection(leader.etcd) as writer, Connection(member.etcd) as c:
            wait_until(lambda: writer.call(LEASE + "Grant", [(1, 3600), (2, 1)]).status[0] == OK, "a lease")
            put(writer, b"/idle/k")
            put(writer, b"/other/k")
            before = put(writer, b"/busy/old", lease=1)
            running, _ = watch(c, prefix(b"/busy"))
            member.pause()
            ensemble.wait_missed(member)
            writer.call(LEASE + "Revoke", [(1, 1)])
            writer.call(LEASE + "Grant", [(1, 3600), (2, 2)])
            put(writer, b"/busy/new", lease=2)
            fall_behind(writer, leader, member)
            t.eq(c.finish(running).status[0], UNAVAILABLE, "a running watch ends, to be resumed")

            wait_until(lambda: c.call(RANGE, prefix(b"/busy")).status[0] == OK, "its service")
            t.eq(c.call(RANGE, prefix(b"/busy") + [(4, before)]).status[0], UNAVAILABLE, "a revision that others have")
            busy, idle = (watch(c, prefix(directory) + [(3, before + 1)])[0] for directory in (b"/busy", b"/idle"))
            t.eq(c.finish(busy).status[0], UNAVAILABLE, "a watch that has missed events is sent to them")
            put(writer, b"/idle/k")
            t.eq(keys_of(c.next(idle)), [b"/idle/k"], "one that has missed none goes on")
            leases = [c.call(LEASE + "TimeToLive", [(1, lease), (2, 1)]).messages[0] for lease in (1, 2)]
            t.eq([(lease.get(4), lease.get(5)) for lease in leases], [(None, None), ([3600], [b"/busy/new"])], "leases")


def test_a_lease_with_two_prefixes(t):
    etcd = web.Port()
    with t.server({"etcdAddress": etcd.address, **roles.SETTINGS}) as server:
        wait_until(lambda: etcd.status("/health") == 200, "the start")
        with Connection(etcd) as c:
            for key in b"/a/k", b"/c/k":
                put(c, key)
            for line in ("grant app all /etcd/a", "grant app all /etcd/c", "bind app digest:ann:" + roles.ANN_HASH,
                         "mode enforce"):
                roles.run_as(t, server.hosts, "access " + line)
            t.eq(c.call("/etcdserverpb.Lease/LeaseGrant", [(1, 3600), (2, 7)], token(ANN)).status[0], OK, "a lease")
            # Checking every key for each put would exceed what a transaction may cost.
            for first in range(0, 6000, 100):
                puts = [(2, [(2, [(1, b"/%c/%d" % (b"ac"[i % 2], i)), (3, 7)])]) for i in range(first, first + 100)]
                t.eq(c.call("/etcdserverpb.KV/Txn", puts, token(ANN)).status, (OK, ""), "from key %d on" % first)
            put(c, b"/b/k", lease=7, headers=token(ROOT))
            t.eq(c.call(PUT, [(1, b"/a/more"), (3, 7)], token(ANN)).status[0], DENIED, "another's key between them")


def test_a_closed_keyspace(t):
    audited(t, closed_keyspace, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest",
                                 "etcdOwner": "digest:" + logins.digest_id("ann:secret")})


def test_a_lost_role(t):
    audited(t, lost_role, {})
