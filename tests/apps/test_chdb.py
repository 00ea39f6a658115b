"""Two engines of ClickHouse 26.9 share a KeeperMap and serial ids, and create and drop replicated tables. One is
killed. As the library chdb, ClickHouse cannot replicate the rows of such a table."""

import pathlib
import sys

import pytest

import application
import clickhouse_config
from variants import Variant

OPTIONS = {"site": "upgrade"}
pytestmark = pytest.mark.apps
VARIANTS = [
    Variant("upgrade"),
    Variant("move", site="move"),
    Variant("team", site="team"),
]

CONFIG = "<clickhouse><keeper_map_path_prefix>/maps</keeper_map_path_prefix>%s</clickhouse>"
TLS = "<openSSL><client><caConfig>%s</caConfig><verificationMode>strict</verificationMode></client></openSSL>"


class Chdb(application.Application):
    name = "chdb"

    def start_engine(self, name):
        zookeeper = clickhouse_config.zookeeper(self.hosts, bool(self.ca), root=self.root, identity=self.login,
                                                sessions_path="/sessions-" + name)
        config = self.file(name + ".xml", CONFIG % (zookeeper + (TLS % self.ca if self.ca else "")))
        engine = self.serve([sys.executable, "-B", pathlib.Path(__file__).resolve().with_name("chdb_driver.py"),
                             self.home, "%s?config-file=%s" % (self.folder / name, config)], application.Driver)
        engine.ask("CREATE DATABASE d ENGINE = Atomic")
        engine.ask("CREATE TABLE d.load (n UInt64, id UInt64) ENGINE = KeeperMap('/load') PRIMARY KEY n")
        return engine

    def start(self):
        self.engines = [self.start_engine(name) for name in "ab"]

    def write(self, number):
        self.engines[-(number % 2)].ask("INSERT INTO d.load SELECT %d, generateSerialID('ids')" % number)

    def read(self):
        words = [int(word) for word in self.engines[0].ask("SELECT n, id FROM d.load")]
        assert len(set(words[1::2])) == len(words) // 2, "a serial id was given out twice"
        return words[::2]

    def change(self, word):
        self.engines[0].ask(f"CREATE TABLE d.{word} (n UInt64) ENGINE = ReplicatedMergeTree('/{word}', 'a') ORDER BY n")
        self.engines[0].ask(f"DROP TABLE d.{word} SYNC")

    def fail_over(self):
        self.kill(self.engines.pop())


@pytest.fixture(scope="module")
def drilled(t):
    yield from application.drilled(t, Chdb)


@pytest.mark.parametrize_by("fault", application.faults)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
