#!/usr/bin/env python3
"""etcd_api.py: etcd's API on three pandods and on three of Debian's etcd, with fsync on, under the
same generator (etcd_load.c). Rates and latencies are medians of alternating rounds, while the other system idles.

It prints a Markdown table, or a part with --only few or --only many. The last column says how many times better
pando is."""

import json
import os
import pathlib
import re
import statistics
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import etcd_cluster  # noqa: E402
import pandotest  # noqa: E402

FEW = 1000
PIPELINED = (12, 64)
SETTLE_S = 5  # for what the servers write in the background


class Bench:
    def __init__(self, options, clusters):
        self.options, self.clusters, self.busy = options, clusters, 0.0

    def load(self, members, mode, keys, connections, depth):
        words = [self.options.generator, mode, keys, connections, depth, self.options.seconds,
                 *(member.gateway.number for member in members)]
        result = json.loads(subprocess.run([*map(str, words)], stdout=subprocess.PIPE, check=True).stdout)
        self.busy = max(self.busy, result["busy"])
        return result

    def medians(self, figure, where, *load):
        rounds = [[self.load(where(cluster), *load)[figure] for cluster in self.clusters]
                  for _ in range(self.options.rounds)]
        return [statistics.median(column) for column in zip(*rounds)]

    def row(self, name, form, figures):
        ratio = figures[0] / figures[1] if form.endswith("/s") else figures[1] / figures[0]
        cells = [form.format(float("%.3g" % figure)) for figure in figures]
        print("| %s | %s | %s | %.3gx |" % (name, *cells, ratio), flush=True)


def leader(cluster):
    return [cluster.wait_leader()]


def follower(cluster):
    return [next(member for member in cluster if member not in leader(cluster))]


def resident_mb(cluster, field):
    """The mean of the members."""
    texts = (pathlib.Path("/proc/%d/status" % member.process.pid).read_text() for member in cluster)
    return statistics.mean(int(re.search(field + r":\s*(\d+)", text)[1]) for text in texts) * 1024 / 1e6


def few_keys(bench):
    for cluster in bench.clusters:
        bench.load(cluster, "fill", FEW, 1, 1)
    pages = bench.medians("p50_us", leader, "page", FEW, 1, 1)
    bench.row("page of 100 among %s keys, p50" % f"{FEW:,}", "{:,.0f} µs", pages)
    for name, mode in ("linearizable read", "get"), ("put", "put"):
        bench.row("%s, %d x %d" % (name, *PIPELINED), "{:,.0f}/s", bench.medians("rate", list, mode, FEW, *PIPELINED))
    time.sleep(SETTLE_S)
    for name, where in ("the leader", leader), ("a follower", follower):
        bench.row("put, 1 x 1 at %s, p50" % name, "{:,.0f} µs", bench.medians("p50_us", where, "put", FEW, 1, 1))
    return pages


def many_keys(bench):
    keys, name = bench.options.keys, f"{bench.options.keys:,} keys"
    bench.row("writing %s, 100 at a time" % name, "{:.1f} s",
              [bench.load(leader(cluster), "fill", keys, 4, 4)["seconds"] for cluster in bench.clusters])
    time.sleep(SETTLE_S)
    for what, field in ("resident memory", "VmRSS"), ("of that, not mapped files", "RssAnon"):
        bench.row("%s, %s" % (name, what), "{:,.0f} MB", [resident_mb(cluster, field) for cluster in bench.clusters])
    pages = bench.medians("p50_us", leader, "page", keys, 1, 1)
    bench.row("page of 100 among %s, p50" % name, "{:,.0f} µs", pages)
    return pages


def more_options(parser):
    parser.add_argument("--generator", default=os.path.join(pandotest.ROOT, "build", "tests", "bench", "etcd_load"))
    parser.add_argument("--seconds", type=float, default=2, help="of each round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keys", type=int, default=1000000)


def main():
    options, _ = pandotest.arguments(__doc__, more_options)
    etcd_cluster.need(etcd="etcd-server")
    print("| Three members | pando | etcd | vs. etcd |\n| --- | --- | --- | --- |")
    pages = []
    for part in filter(lambda part: (options.only or "") in part.__name__, (few_keys, many_keys)):
        with etcd_cluster.PandoCluster({"tickTime": 2000}) as pando, etcd_cluster.EtcdCluster() as etcd:
            bench = Bench(options, (pando, etcd))
            pages.append((part(bench), bench.busy))
    times, busy = zip(*pages)
    few, many = times[0], times[-1]
    if len(times) > 1:
        print("\nA page among many keys takes %.2f times as long as among few; with etcd, %.0f times."
              % (many[0] / few[0], many[1] / few[1]))
    print("The generator used at most %.0f %% of one core." % (100 * max(busy)))


if __name__ == "__main__":
    main()
