"""For services.py: the three clusters on the hosts of a surroundings.Zones, and the applications that use them."""

import contextlib
import pathlib
import tempfile

import clickhouse_config
import etcd_cluster
import figures
import pandotest
import vault_server
import web
import wires
from ensemble import Ensemble
from programs import Service

CLICKHOUSE_TABLES = 8  # as in shapes.go
# The limits on parts are lifted, since ClickHouse would otherwise slow down single-row inserts on purpose.
LIFTED_LIMITS = """<merge_tree><parts_to_delay_insert>9000</parts_to_delay_insert>
<parts_to_throw_insert>9999</parts_to_throw_insert></merge_tree>"""


def serve_etcd_at(member, number):
    member.gateway = web.Port(host=wires.host(number))
    member.endpoint = member.gateway.address


class ZonedEnsemble(Ensemble):
    def __init__(self, server_class, zones):
        self.zones = zones
        super().__init__(server_class, settings=figures.USUAL, start=False)
        for member in self:
            if not self.real:
                serve_etcd_at(member, member.number)
                member.own["etcdAddress"] = member.endpoint

    def place(self, number):
        return wires.host(number), tuple(pandotest.free_port() for _ in range(3))

    def prefix(self, number):
        return self.zones.prefix(number)


class ZonedEtcd(etcd_cluster.Etcd):
    def __init__(self, zones, number):
        super().__init__(start=False)
        serve_etcd_at(self, number)
        self.prefix, self.peer_url = zones.prefix(number), f"http://{wires.host(number)}:{pandotest.free_port()}"

    def command(self):
        return self.prefix + super().command()


def start(kind, zones, stack):
    """A running cluster of pando, zookeeper or etcd."""
    if kind == "etcd":
        return stack.enter_context(etcd_cluster.EtcdCluster(members=[ZonedEtcd(zones, n) for n in zones.NUMBERS]))
    members = stack.enter_context(ZonedEnsemble(pandotest.Pandod if kind == "pando" else pandotest.ZooKeeper, zones))
    members.mend()
    return members


@contextlib.contextmanager
def clickhouse(member):
    """Yields the address of a ClickHouse that uses this member, and the shape that loads it."""
    port = web.Port()
    with tempfile.TemporaryDirectory() as directory:
        config = pathlib.Path(directory, "config.xml")
        config.write_text(clickhouse_config.SERVER.format(
            http=port.number, peers=pandotest.free_port(), directory=directory,
            more=LIFTED_LIMITS + clickhouse_config.zookeeper(member.hosts)))
        with Service(["clickhouse-server", f"--config-file={config}"], cwd=directory) as server:
            server.wait_until(lambda: port.status("/"), "ClickHouse's port")
            for table in range(CLICKHOUSE_TABLES):
                reply = port.request("POST", "/", body=f"CREATE TABLE t{table} (n UInt64) ENGINE = "
                                     f"ReplicatedMergeTree('/{config.parent.name}/{table}', 'one') ORDER BY n")
                assert reply.status == 200, reply.body
            yield port.address, "clickhouse"


@contextlib.contextmanager
def vault(member):
    """Likewise for Vault."""
    with tempfile.TemporaryDirectory() as directory:
        storage = {"zookeeper": {"address": member.hosts, "path": pathlib.Path(directory).name}}
        with vault_server.Vault(directory, storage) as server:
            server.wait_until(server.health, "Vault's port")
            server.unseal(server.call("PUT", "sys/init", secret_shares=1, secret_threshold=1), vault_server.ACTIVE)
            server.call("POST", "sys/mounts/kv", type="kv")
            server.call("PUT", "kv/first", value="x")  # its writers would race to create their parent
            yield server.api.address, "vault=" + server.token
