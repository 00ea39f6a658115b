"""Two brokers of Pulsar and a bookie, with a producer whose ledgers roll over often. The topic's owner is killed."""


import pytest

import application
import web
from variants import Variant

OPTIONS = {"site": "upgrade"}
pytestmark = pytest.mark.apps
VARIANTS = [
    Variant("upgrade"),
    Variant("move", site="move"),
    Variant("team", site="team"),
]

DRIVERS = "org.apache.pulsar.metadata.bookkeeper.PulsarMetadata%sDriver"


class Pulsar(application.Application):
    name = "pulsar"
    opens = "java.io java.nio sun.net sun.nio.ch java.util.zip jdk.internal.misc jdk.internal.platform"

    def start_broker(self, number):
        settings = {"clusterName": "test", "metadataStoreUrl": self.store, "advertisedAddress": "127.0.0.1",
                    "brokerServicePort": 6650 + number, "webServicePort": 8080 + number,
                    "loadBalancerOverrideBrokerNicSpeedGbps": 1, "loadBalancerSheddingEnabled": "false",
                    "managedLedgerMaxEntriesPerLedger": 20, "managedLedgerMinLedgerRolloverTimeMinutes": 0,
                    **{"managedLedgerDefault" + key: 1 for key in ("EnsembleSize", "WriteQuorum", "AckQuorum")}}
        broker = self.serve(self.java("org.apache.pulsar.PulsarBrokerStarter", "-c",
                                      self.file("broker%d.conf" % number, settings)))
        application.await_line(broker, "Messaging service is ready")
        return broker

    def start(self):
        self.store = "zk:" + self.hosts + self.root
        self.properties.update({"bookkeeper.metadata.bookie.drivers": DRIVERS % "Bookie", "log4j2.level": "INFO",
                                "bookkeeper.metadata.client.drivers": DRIVERS % "Client"})
        self.run(self.java("org.apache.pulsar.PulsarClusterMetadataSetup", "--cluster", "test", "--metadata-store",
                           self.store, "--configuration-store", self.store, "--web-service-url",
                           "http://127.0.0.1:8081", "--broker-service-url", "pulsar://127.0.0.1:6651"))
        bookie = {"allowLoopback": "true", "advertisedAddress": "127.0.0.1", "diskUsageThreshold": 0.999,
                  "journalDirectories": self.folder / "journal", "ledgerDirectories": self.folder / "ledgers",
                  "metadataServiceUri": "metadata-store:" + self.store.replace(",", ";")}
        self.serve(self.java("org.apache.bookkeeper.server.Main", "-c", self.file("bookie.conf", bookie)))

        # The first broker gets the topic. The client knows only the second, or its lookups would fail for minutes.
        self.owner = self.start_broker(0)
        self.look_up(8080)
        self.start_broker(1)
        self.driver = self.drive("PulsarDriver", "pulsar://127.0.0.1:6651")

    def look_up(self, port):
        return web.Port(port).get("/lookup/v2/topic/persistent/public/default/load").json["brokerUrl"]

    def fail_over(self):
        assert self.look_up(8081).endswith(":6650")
        self.kill(self.owner)


@pytest.fixture(scope="module")
def drilled(t):
    yield from application.drilled(t, Pulsar)


@pytest.mark.parametrize_by("fault", application.faults)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
