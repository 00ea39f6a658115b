"""Two replicas of Debian's ClickHouse 18.16, with inserts at one of them. The other one is killed."""


import pytest

import application
import clickhouse_config
import drill
import etcd_cluster
import web
from variants import Variant

OPTIONS = {"site": "upgrade"}
pytestmark = pytest.mark.apps
VARIANTS = [
    Variant("upgrade"),
    Variant("move", site="move"),
    Variant("team", site="team"),
]


class ClickHouse(application.Application):
    name = "clickhouse"
    has_tls = False

    def start(self):
        etcd_cluster.need(**{"clickhouse-server": "clickhouse-server"})
        self.replicas = {}
        zookeeper = clickhouse_config.zookeeper(self.hosts, root=self.root, identity=self.login)
        for port in 8123, 8124:
            config = self.file("%d/config.xml" % port, clickhouse_config.SERVER.format(
                http=port, peers=port + 1000, directory=self.folder / str(port),
                more=zookeeper + "<tcp_port>%d</tcp_port>" % (port + 2000)))
            self.replicas[port] = self.serve(["clickhouse-server", "--config-file=%s" % config])
            self.replicas[port].wait_until(lambda: web.Port(port).status("/"), "ClickHouse's port")
        self.change("load")

    def query(self, port, sql):
        reply = web.Port(port).request("POST", "/", body=sql)
        if reply.status != 200:
            raise application.Refused(reply.body[:500])
        return [int(word) for word in reply.body.split()]

    def write(self, number):
        self.query(max(self.replicas), "INSERT INTO load VALUES (%d)" % number)

    def read(self):
        return set.intersection(*(set(self.query(port, "SELECT n FROM load")) for port in self.replicas))

    def change(self, word):
        for port in self.replicas:
            self.query(port, f"CREATE TABLE {word} (n UInt64) ENGINE = ReplicatedMergeTree('/{word}', '{port}') "
                       "ORDER BY n")

    def fail_over(self):
        """An insert is acknowledged before it is replicated, so the replica that takes them has to stay."""
        self.kill(self.replicas.pop(8123))
        drill.persist(lambda: self.query(8124, "SELECT is_leader FROM system.replicas WHERE table = 'load'") == [1],
                      "the other replica to lead")


@pytest.fixture(scope="module")
def drilled(t):
    yield from application.drilled(t, ClickHouse)


@pytest.mark.parametrize_by("fault", application.faults)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
