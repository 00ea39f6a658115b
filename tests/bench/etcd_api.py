#!/usr/bin/env python3
"""etcd's API on three pandods and on three of etcd 3.7, with fsync on, under the same generator (etcd_load.c)."""

import json
import statistics
import subprocess
import time

import etcd_cluster
import figures
import registries

FEW = 1000
PIPELINED = (12, 64)
SETTLE_S = 5  # for what the servers write in the background


class Bench:
    def __init__(self, run, pando, etcd):
        self.run, self.clusters = run, {"pando": pando, "etcd": etcd}
        self.generator = run.built("tests/bench/etcd_load")

    def load(self, members, mode, keys, connections, depth):
        # Pages differ by far more than noise does.
        seconds = self.run.options.seconds / (4 if mode == "page" else 1)
        words = [self.generator, mode, keys, connections, depth, seconds, *(one.gateway.number for one in members)]
        return json.loads(subprocess.check_output([*map(str, words)]))

    def settle(self):
        figures.settle(member for cluster in self.clusters.values() for member in cluster)

    def rounds(self, name, where, *load):
        return self.run.alternate(name, lambda cluster: self.load(where(cluster), *load), self.clusters, self.settle)


def leader(cluster):
    return [cluster.wait_leader()]


def version():
    return "etcd " + figures.version("etcd", "--version")


def row(name, unit, sides, key):
    return figures.row(name, unit, *figures.values(sides, key))


def puts(bench, name):
    for cluster in bench.clusters.values():
        bench.load(cluster, "fill", FEW, 1, 1)
    return row(name, "/s", bench.rounds(name, list, "put", FEW, *PIPELINED), "rate")


def few(bench):
    yield puts(bench, "Puts, pipelined")
    reads = bench.rounds("reads", list, "get", FEW, 64, 1)
    yield row("Linearizable reads, 64 clients", "/s", reads, "rate")
    yield row("p99 latency of those reads", "µs", reads, "p99_us")
    lone = bench.rounds("lone puts", leader, "put", FEW, 1, 1)
    yield row("Median latency of a put, one client at the leader", "µs", lone, "p50_us")
    yield row("p99 latency of those puts", "µs", lone, "p99_us")


def many(bench):
    keys, filled = bench.run.options.keys, []

    def fill(cluster):
        found = bench.load(leader(cluster), "fill", keys, 4, 4)
        time.sleep(SETTLE_S)
        return {**found, "resident_mb": statistics.mean(map(figures.resident_mb, cluster))}

    # Neither skipped nor repeated, as rounds may be: the pages need the keys, and the memory is that of one version.
    for kind, cluster in bench.clusters.items():
        bench.run.add("fill", kind, bench.run.host.once(lambda cluster=cluster: fill(cluster)))
        filled.append(bench.run.rounds("fill", kind))
    yield row(f"Time to write {keys:,} keys, 100 at a time", "s", filled, "seconds")
    yield row("Memory of a member with those keys", "MB", filled, "resident_mb")
    pages = bench.rounds("pages", leader, "page", keys, 1, 1)
    yield row("Median latency of a page of 100 among them", "µs", pages, "p50_us")


def main():
    parts = {part.__name__: part for part in (few, many)}
    parser = figures.parser(__doc__)
    parser.add_argument("--keys", type=int, default=1000000)
    parser.add_argument("--only", choices=parts, action="append", help="default: all parts")
    options = parser.parse_args()
    run, body = figures.Run(options), []
    registries.prefer("etcd-3.7")
    for name in options.only or parts:
        with run.surviving(name), etcd_cluster.PandoCluster(figures.USUAL) as pando, etcd_cluster.EtcdCluster() as etcd:
            body.extend(parts[name](Bench(run, pando, etcd)))
    busy = max((one["busy"] for rounds in run.found.values() for one in rounds), default=0)
    run.finish([*figures.markdown(["Three members", "pando", version(), "vs. etcd"], body),
                f"{options.rounds} rounds of {options.seconds:g} s, or a quarter of that for pages. "
                f"The generator used at most {100 * busy:.0f} % of one core."])


if __name__ == "__main__":
    main()
