"""Renewals of leases need no disk, and a restore waits for the holders of leases."""

import os
import re
import subprocess
import tempfile
import time

import pytest

import command
import disks
import etcd_cluster
from grpc_wire import Connection, framed
from pandotest import wait_until

pytestmark = [pytest.mark.threads, pytest.mark.needs("etcd")]

LEASE = "/etcdserverpb.Lease/Lease"
ID, TTL = 2, 3  # fields of the replies
LEASES = 600
# A connection waits for its first call, and no leader can be elected without disks.
SETTINGS = {"httpTimeoutMs": 600000, "electionTimeoutMs": 2000}


def grant(conn, ttl, ids):
    for stream in [conn.open(LEASE + "Grant", framed([(1, ttl), (2, number)])) for number in ids]:
        assert conn.finish(stream).status[0] == 0, stream.status


def renew(conn, ids):
    stream = conn.finish(conn.open(LEASE + "KeepAlive", b"".join(framed([(1, number)]) for number in ids)))
    return [(reply[ID][0], reply.get(TTL, [0])[0]) for reply in stream.messages]


def remaining(conn, number):
    return conn.call(LEASE + "TimeToLive", [(1, number)]).messages[0][TTL][0]


def test_while_all_disks_hang(t):
    with tempfile.TemporaryDirectory() as folder, etcd_cluster.PandoCluster(SETTINGS, start=False) as cluster:
        faults = disks.Faults(t, folder)
        cluster.before = faults.prefix()
        leader = cluster.mend()
        first, second = cluster.others(leader)
        with Connection(first.gateway) as one, Connection(second.gateway) as two, Connection(leader.gateway) as three:
            ids = range(1, LEASES + 1)
            grant(one, 600, ids[::2])
            expected = [(number, 600 * (number % 2)) for number in ids]
            t.eq(renew(two, ids), expected, "leases that exist and others, in order")
            wait_until(lambda: remaining(two, 1) < 598, "time to pass", pause=0.1)
            began = time.monotonic()
            renew(one, [1])
            t.ok(remaining(two, 1) >= int(599.99 - (time.monotonic() - began)), "another member knows of a renewal")

            faults.set("sync /data hang")
            put = one.open("/etcdserverpb.KV/Put", framed([(1, b"/k")]))
            for conn in one, two, three:
                t.eq(renew(conn, ids[::2]), expected[::2], "renewals")
            t.ok(not put.ended, "the put still waits")
            faults.set("")


def test_wait_after_a_restore(t):
    with etcd_cluster.pandod({"backupFromLoopback": "true"}) as server, Connection(server.gateway) as conn:
        for ttl, expected in (10, 60), (90, 90), (3600, 90):
            grant(conn, ttl, [ttl])
            backup = os.path.join(server.folder, str(ttl))
            command.Tool(t, server).must("backup", backup)
            said = subprocess.check_output([server.path, "--data", backup + ".data", "--restore", backup], text=True)
            t.eq(re.findall(r"waits (\d+) s", said), [str(expected)], "after a lease of %d s" % ttl)
