#!/usr/bin/env python3
"""Services whose threads share one connection, on three members with slow disks and a slow network, beside ZooKeeper
and etcd. It needs root, Go, Curator, etcd and clickhouse-server."""

import collections
import contextlib
import itertools
import pathlib
import re
import subprocess
import sys
import tempfile

import apps
import compare_report
import etcd_cluster
import figures
import golang
import jvm
import services_systems as systems
import surroundings
import wires
from compare_kinds import use_default_java

HERE = pathlib.Path(__file__).resolve().parent

MEMBERS_US, CLIENT_US, PAUSE_US = 1000, 200, 1000
KEYS = 10000  # as in Shapes.java
PLACES = ("follower", "leader")
APPLICATIONS = {"clickhouse": systems.clickhouse, "vault": systems.vault}
WARM_UP = "get,set,exists,multi,children,multiRead,addWatch,removeWatches,sync,mutex"

Row = collections.namedtuple("Row", "name shape threads peer", defaults=[64, "zookeeper"])
ROWS = [
    Row("ClickHouse: inserts into 8 replicated tables", "clickhouse", 32),
    Row("Vault: new secrets", "vault", 32),
    Row("Locks among 10,000 keys: pando_mutex against Curator", "key"),
    Row("Curator: a mutex for each thread", "mutex"),
    Row("Curator: writers beside a CuratorCache", "cache"),
    Row("get, set", "get,set"),
    Row("get, set", "get,set", 8),
    Row("get, set of 10 kB", "get,set10k"),
    Row("exists, create", "exists,create"),
    Row("multi, getChildren", "multi,children"),
    Row("multiRead, multi, as in Pulsar", "multiRead,multi"),
    Row("addWatch, set, removeWatches", "addWatch,set,removeWatches"),
    Row("sync, set", "sync,set"),
    Row("1,920 pipelined pairs of set and get", "pipeline", 1),
    Row("A burst of sets of 100 kB", "burst=100000", 16),
    Row("sync, get †", "sync,get"),
    Row("etcd: Range, Put", "get,put", peer="etcd"),
    Row("etcd: a Txn with four Gets in Else", "txn", peer="etcd"),
    Row("etcd: a burst of Puts of 100 kB", "burst=100000", 16, "etcd"),
    Row("etcd: a burst of prefix deletes", "deletes", peer="etcd"),
    Row("etcd: Range, beside as many TimeToLive", "range", 32, "etcd"),
    Row("etcd: 64 watches from now, pipelined †", "watches", 1, "etcd"),
    Row("etcd: watches from now, one at a time †", "watch", peer="etcd"),
    Row("etcd: KeepAlive †", "keepalive", peer="etcd"),
    Row("etcd: TimeToLive †", "ttl", peer="etcd"),
]


def title(row):
    return f"{row.name} ({row.threads})"


class Bench:
    def __init__(self, run, peers, stack):
        self.run, self.options = run, run.options
        self.zones = surroundings.Zones(run, stack, MEMBERS_US * self.options.scale, CLIENT_US * self.options.scale)
        self.clusters = {kind: systems.start(kind, self.zones, stack) for kind in ("pando", *peers)}
        commands = [jvm.command(HERE / "Shapes.java", memory=None),
                    [golang.build(HERE / "shapes.go", tempfile.gettempdir())]]
        self.java, self.go = (
            stack.enter_context(subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                 env=etcd_cluster.environment())) for command in commands)
        for place in PLACES if "zookeeper" in peers else ():
            self.ask(self.java, self.member("zookeeper", place).hosts, WARM_UP, 64, self.options.warm_up / 2)

    def member(self, kind, place):
        leader = self.clusters[kind].wait_leader()
        return next(member for member in self.clusters[kind] if (member is leader) == (place == "leader"))

    def ask(self, driver, server, shape, threads, seconds=None):
        pause_us = 0 if shape == "key" else PAUSE_US * self.options.scale  # key_locks.c has none
        print(server, shape, threads, round(1000 * (seconds or self.options.seconds)), pause_us, file=driver.stdin,
              flush=True)
        return float(driver.stdout.readline())

    def load(self, row, kind, place, stack):
        """A function that measures the row's rate once."""
        member = self.member(kind, place)
        if row.shape == "key" and kind == "pando":
            command = [self.run.built("tests/bench/key_locks"), member.hosts, str(row.threads), str(KEYS)]
            return lambda: float(subprocess.check_output(command, input=f"{1000 * self.options.seconds}\n", text=True))
        if row.shape in APPLICATIONS:
            target = self.go, *stack.enter_context(APPLICATIONS[row.shape](member))
        else:
            target = (self.go, member.endpoint, row.shape) if row.peer == "etcd" else (self.java, member.hosts,
                                                                                       row.shape)
        return lambda: self.ask(*target, row.threads)

    def measure(self, row):
        """Yields pando's rates and its peer's, for each place and each sync."""
        for place in PLACES:
            with contextlib.ExitStack() as stack:
                self.zones.set_sync_us(0)
                loads = {kind: self.load(row, kind, place, stack) for kind in ("pando", row.peer)}
                servers = [member for kind in loads for member in self.clusters[kind]]
                for sync_ms in self.options.syncs:
                    self.zones.set_sync_us(1000 * sync_ms * self.options.scale)
                    is_cold = sync_ms == self.options.syncs[0] and (place == PLACES[0] or row.shape in APPLICATIONS)
                    yield figures.values(self.run.alternate(
                        f"{title(row)}, {place}, {sync_ms} ms", lambda load: {"rate": load()}, loads,
                        lambda: figures.settle(servers, patience_s=0.5, quiet_s=0.05), warm_up=is_cold), "rate")


def versions():
    return (f"The programs are {compare_report.zookeeper()}, "
            f"Curator {compare_report.java_version('curator', 'libcurator-recipes-java')}, "
            f"etcd {figures.version('etcd', '--version')}, "
            f"Vault {figures.version(apps.program('vault'), 'version')} and "
            f"ClickHouse {figures.version('dpkg-query', '-W', 'clickhouse-server')}.")


def main():
    parser = figures.parser(__doc__, rounds=3, seconds=1)
    parser.add_argument("--only", default="", metavar="REGEX", help="measure the rows whose names match")
    parser.add_argument("--syncs", type=int, nargs="+", default=[2, 5], metavar="MS", help="default: %(default)s")
    parser.add_argument("--scale", type=int, default=1, help="multiply all delays, so that the CPU decides less")
    parser.add_argument("--warm-up", type=float, default=60, metavar="SECONDS", help="for Java (default: %(default)s)")
    options = parser.parse_args()
    if missing := jvm.missing("curator"):
        sys.exit(f"{missing} is missing; tools/test --interop installs it")
    rows = [row for row in ROWS if re.search(options.only, title(row))]
    use_default_java()
    run = figures.Run(options)
    golang.need(HERE / "shapes.go")
    wires.enter()

    body = []
    with contextlib.ExitStack() as stack:
        bench = Bench(run, sorted({row.peer for row in rows}), stack)
        for row in rows:
            with run.surviving(title(row)):
                first, *others = bench.measure(row)
                body.append(figures.row(title(row), "/s", *first) +
                            [figures.ratio(*sides).split()[0] for sides in others])
    head = [f"{place.title()}, {sync_ms} ms" for place, sync_ms in itertools.product(PLACES, options.syncs)]
    scaled = f" All delays are multiplied by {options.scale}." if options.scale > 1 else ""
    run.finish([*figures.markdown(["One connection (threads)", "pando", "Peer", *head], body),
                f"{options.rounds} rounds of {options.seconds:g} s.{scaled}", versions()])


if __name__ == "__main__":
    main()
