"""One small request can keep every member busy for longer than the election timeout. The leader stays, and so do the
sessions of other clients."""

import contextlib
import json

import pytest
from kazoo.client import KazooClient

import etcd_cluster
from consul_cluster import b64
from ensemble import Ensemble
from zkwire import EPHEMERAL

pytestmark = [pytest.mark.long, pytest.mark.alone]

LONG_MS = 600000
KEYS, NODES, BATCH = 100000, 250000, 125
LEASE = 7


def etcd(server, method, **request):
    reply = server.gateway.request("POST", "/v3/" + method, body=json.dumps(request))
    assert reply.status == 200, reply.body


def put_keys(server, lease):
    for first in range(0, KEYS, BATCH):
        etcd(server, "kv/txn", success=[{"request_put": {"key": b64(b"junk/%d" % n), "lease": lease}}
                                        for n in range(first, first + BATCH)])


# Each of these fills the tree, and returns the removal.
def a_prefix(server):
    put_keys(server, 0)
    return lambda: etcd(server, "kv/deleterange", key=b64(b"junk/"), range_end=b64(b"junk0"))


def a_lease(server):
    etcd(server, "lease/grant", ID=LEASE, TTL=LONG_MS // 1000)
    put_keys(server, LEASE)
    return lambda: etcd(server, "lease/revoke", ID=LEASE)


def a_session(server):
    client = server.client(timeout=LONG_MS)
    for first in range(0, NODES, BATCH):
        client.must("multi", [("create", f"/{n}", b"", {"flags": EPHEMERAL}) for n in range(first, first + BATCH)])
    return client.close_session


@pytest.mark.parametrize("fill", [a_prefix, a_lease, a_session])
def test_removal(t, fill):
    with Ensemble(t.server_class, start=False) as e, contextlib.ExitStack() as stack:
        for server in e:
            etcd_cluster.open_port(server, server.own)
            server.start()
        removal = fill(e.wait_whole())
        # They must be able to reconnect: a member that is out of touch for a third of this timeout drops them.
        others = [KazooClient(server.hosts, timeout=4, command_retry={"max_tries": 10}) for server in e]
        for client in others:
            client.start()
            stack.callback(client.stop)
        nodes = [client.create("/other", ephemeral=True, sequence=True) for client in others]
        term = e.wait_whole().metric("zk_pando_term")
        removal()
        for server, client, node in zip(e, others, nodes):
            client.retry(client.set, "/", b"")
            t.ok(client.retry(client.exists, node), f"the session on server {server.number} lives")
            t.ok(server.metric("zk_znode_count") < BATCH, f"server {server.number} has removed them")
            t.eq(server.metric("zk_pando_term"), term, f"the term of server {server.number}")
