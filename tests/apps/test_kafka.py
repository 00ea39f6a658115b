"""Three brokers of Kafka, with a producer and new topics. Their controller is killed."""

import json

import pytest

import application
from variants import Variant

OPTIONS = {"site": "upgrade"}
pytestmark = pytest.mark.apps
VARIANTS = [
    Variant("upgrade", pytest.mark.gate(stage="apps")),
    Variant("move", site="move"),
    Variant("team", site="team"),
]


class Kafka(application.Application):
    name = "kafka"

    def start_broker(self, number):
        settings = {"broker.id": number, "listeners": "PLAINTEXT://127.0.0.1:909%d" % number,
                    "log.dirs": self.folder / str(number), "zookeeper.connect": self.hosts + self.root,
                    "min.insync.replicas": 2, "log.cleaner.dedupe.buffer.size": 4000000}
        return self.serve(self.java("kafka.Kafka", self.file("%d.properties" % number, settings)))

    def start(self):
        self.brokers = [self.start_broker(number) for number in range(3)]
        for broker in self.brokers:
            application.await_line(broker, "] started")
        self.driver = self.drive("KafkaDriver", "127.0.0.1:9090,127.0.0.1:9091,127.0.0.1:9092")

    def fail_over(self):
        with self.site.leader().client() as client:
            self.kill(self.brokers[json.loads(client.must("get", self.root + "/controller")[0])["brokerid"]])


@pytest.fixture(scope="module")
def drilled(t):
    yield from application.drilled(t, Kafka)


@pytest.mark.parametrize_by("fault", application.faults)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
