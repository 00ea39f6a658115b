"""While a disk hangs, only what needs it waits."""

import contextlib
import time

import pytest

import disks
import etcd_cluster
import pandotest
import web
from etcd_keys import Keys
from grpc_wire import decode, framed

pytestmark = pytest.mark.needs("etcd")

API = "/etcdserverpb."
WATCH_ID, EVENTS = 2, 11  # fields of a watch's replies
ALL_WATCHES = 2**64 - 1
PERMISSION_DENIED = 7


@contextlib.contextmanager
def restarted(t, **settings):
    """A client, the faults, and a revision of /old that only the archive has."""
    with etcd_cluster.pandod(settings) as server:
        revision, _ = (Keys(server).put(b"/old", value) for value in (b"1", b"2"))
        server.terminate()
        Keys(server.start()).put(b"/other", b"")  # a start caches the last segment
        server.terminate()
        faults = disks.Faults(t, server.folder)
        disks.spawn(server, faults.env)
        try:
            keys = Keys(etcd_cluster.wait_healthy(server))
            keys.range(b"/other")  # waits until the first entry of the new term is on disk
            yield keys, faults, revision
        finally:
            faults.set("")


def test_watches_pass_those_that_wait_for_the_archive(t):
    def next_values():
        reply = conn.next(stream)
        return reply[WATCH_ID][0], [decode(decode(event)[2][0])[5][0] for event in reply.get(EVENTS, [])]

    with restarted(t) as (keys, faults, revision):
        faults.set("read /revisions/ hang")
        conn = keys.connection
        stream = conn.open(API + "Watch/Watch", end=False)
        for number, key, start in (1, b"/old", revision), (2, b"/old", revision), (3, b"/new", 0):
            conn.send(stream, framed([(1, [(1, key), (3, start), (7, number)])]))
            t.eq(next_values(), (number, []), "created")
        conn.send(stream, framed([(3, b"")]))
        keys.put(b"/new", b"now")
        t.eq(next_values(), (3, [b"now"]), "the other watch")
        faults.set("")
        t.eq(dict(next_values() for _ in range(2)), {1: [b"1", b"2"], 2: [b"1", b"2"]}, "the past")
        t.eq(next_values(), (ALL_WATCHES, []), "and only then the progress")


def test_reads_pass_one_that_waits_for_the_archive(t):
    with restarted(t) as (keys, faults, revision):
        recent, _ = (keys.put(b"/new", value) for value in (b"1", b"2"))
        faults.set("read /revisions/ hang")
        past = [keys.connection.open(API + "KV/Range", framed([(1, b"/old"), (4, revision), (7, stale)]))
                for stale in (0, 1)]
        for stale in 0, 1:
            t.eq(keys.call("KV/Range", [(1, b"/old"), (7, stale)])[4], [1], "a read of the present")
            t.eq(keys.call("KV/Range", [(1, b"/new"), (4, recent), (7, stale)])[4], [1], "and of a past in memory")
        t.ok(not any(stream.ended for stream in past), "the others wait")
        faults.set("")
        t.eq([keys.connection.finish(stream).status[0] for stream in past], [0, 0], "until the disk is back")


def test_calls_pass_those_that_wait_for_the_log(t):
    def next_renewal():
        reply = conn.next(renewals)
        return reply[2][0], reply.get(3, [0])[0]

    def overtakes():
        """Until the revocation is in the log, both are renewed."""
        conn.send(renewals, framed([(1, revoked)]) + framed([(1, kept)]))
        return next_renewal() == (kept, 600) or not next_renewal()

    revoked, kept = 1, 2
    with restarted(t) as (keys, faults, _):
        conn = keys.connection
        for lease in revoked, kept:
            keys.call("Lease/LeaseGrant", [(1, 600), (2, lease)])
        faults.set("sync /data hang")
        waiting = [conn.open(API + "Lease/LeaseRevoke", framed([(1, revoked)]))]
        renewals = conn.open(API + "Lease/LeaseKeepAlive", end=False)
        pandotest.wait_until(overtakes, "a renewal to pass that of the revoked lease")
        waiting.append(conn.open(API + "Lease/LeaseTimeToLive", framed([(1, revoked)])))
        t.eq(keys.range(b"/old")[1], 1, "a read")
        t.eq(conn.finish(conn.open(API + "Auth/UserList", framed([]))).status[0], PERMISSION_DENIED, "a list of users")
        t.ok(not any(stream.ended for stream in waiting), "the others wait")
        faults.set("")
        t.eq(next_renewal(), (revoked, 0), "the revoked lease")
        t.eq([conn.finish(stream).status[0] for stream in waiting], [0, 0], "and the other calls about it")


def test_a_waiting_write_fails_no_probe(t):
    port = web.Port()
    with restarted(t, httpAddress=port.address) as (keys, faults, _):
        faults.set("sync /data hang")
        keys.connection.open(API + "KV/Put", framed([(1, b"/k")]))
        for _ in range(12):  # seconds, well beyond the timeout of readiness
            t.eq((keys.range(b"/old")[1], port.status("/readyz")), (1, 200), "a read, and the probe")
            time.sleep(1)
