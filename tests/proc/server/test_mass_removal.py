"""A member can apply what it has accepted: the largest removals fit into a real memory cgroup, beside a full tree."""

import contextlib

import pytest

import bulk
import cgroups
import etcd_cluster
import grpc_wire
import pandotest
from pandotest import metric, wait_until
from variants import Variant

OPTIONS = {
    "mib": 256,  # the server's memory
    "all": True,  # or only the first case
}
VARIANTS = [
    Variant("plain", pytest.mark.no_asan, all=False),
    Variant("256", pytest.mark.long),
    Variant("1024", pytest.mark.long, mib=1024),
]

SESSION_MS, PATIENCE = 1200000, 600
EPHEMERAL = 1
SESSION_NODES, SESSION_PATH_BYTES = 250000, 64 << 20
KEYS, TXN_OPS, LEASE = 100000, 125, 7


@contextlib.contextmanager
def confined(t, with_etcd=False):
    """Afterwards the server is killed, and has to replay the removal."""
    settings = {"maxSessionTimeout": SESSION_MS, "logRetainBytes": 0}
    with cgroups.container(t.options.mib << 20) as group, pandotest.Pandod(settings, start=False) as server:
        if with_etcd:
            etcd_cluster.open_port(server, server.settings)
        command = server.command
        server.command = lambda: [*group.prefix, *command()]
        yield server.start()
        nodes, peak = metric(server, "zk_znode_count"), pandotest.peak_bytes(server)
        server.kill9()
        server.start()
        t.ok(metric(server, "zk_znode_count") <= nodes, "the nodes stay removed")
        print(f"# peak MiB: {peak >> 20}, and {pandotest.peak_bytes(server) >> 20} at the restart")
        t.ok(max(peak, pandotest.peak_bytes(server)) < 0.9 * (t.options.mib << 20), "a tenth of the memory is left")
        t.eq((server.terminate(PATIENCE), group.kills()), (0, 0), "the exit status, and processes killed for memory")


def connect(server):
    return server.client(timeout=SESSION_MS, patience=PATIENCE)


def fill(server):
    with connect(server) as client:
        list(bulk.fill(client, bytes(3000)))


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if pandotest.sanitized(t.server_class.path):
        pandotest.skip("a sanitizer's memory would count")


@pytest.mark.parametrize("count, path_bytes", [
    pytest.param(1, 120, id="a session with the most nodes ends"),
    pytest.param(1, SESSION_PATH_BYTES // SESSION_NODES, id="a session with the longest paths ends",
                 marks=pytest.mark.when(all=True)),
    pytest.param(16, 12, id="sessions that fill the tree end together", marks=pytest.mark.when(all=True)),
])
def test_end_sessions(t, count, path_bytes):
    with confined(t) as server, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect(server)) for _ in range(count)]
        for number, client in enumerate(clients):
            nodes = range(number * SESSION_NODES, (number + 1) * SESSION_NODES)
            all(bulk.write(client, "create", (bulk.path_of(n, path_bytes - 1) for n in batch), b"", flags=EPHEMERAL)
                for batch in bulk.batches(nodes, path_bytes))
        t.ok(metric(server, "zk_ephemerals_count") > SESSION_NODES / 2, "many nodes were accepted")
        fill(server)
        for client in clients:
            client.send_bytes(client.encode("close"))
        wait_until(lambda: metric(server, "zk_ephemerals_count") == 0, "the removal", PATIENCE, pause=0.3)


@pytest.mark.parametrize("method, fields", [
    pytest.param("KV/DeleteRange", [(1, b"k"), (2, b"l")], id="a prefix with the most keys is deleted"),
    pytest.param("Lease/LeaseRevoke", [(1, LEASE)], id="a lease with the most keys is revoked"),
])
@pytest.mark.when(all=True)
def test_remove_keys(t, method, fields):
    with confined(t, with_etcd=True) as server, grpc_wire.Connection(server.gateway) as etcd:
        def succeeds(path, message):
            return etcd.call("/etcdserverpb." + path, message).status[0] == 0

        def put(number):
            return 2, [(2, [(1, b"k%0300d" % number), (3, LEASE)])]
        assert succeeds("Lease/LeaseGrant", [(1, 3600), (2, LEASE)])
        all(succeeds("KV/Txn", map(put, range(first, first + TXN_OPS))) for first in range(0, KEYS, TXN_OPS))
        fill(server)
        before = metric(server, "zk_znode_count")
        t.ok(succeeds(method, fields), "the removal")
        t.ok(before - metric(server, "zk_znode_count") > KEYS / 2, "many keys are gone")
