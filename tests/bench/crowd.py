#!/usr/bin/env python3
"""A crowd of clients that watch one subtree recursively, as CuratorCache does, while nodes are created there: the
rate of events, and what another client's reads take meanwhile. One durable server of pando, and one of ZooKeeper."""

import contextlib
import json
import resource
import subprocess
from functools import partial

import compare_kinds
import compare_report
import figures
import pandotest

SHAPES = {1: "One create at a time", 100: "100 creates in flight"}
WATCHERS = 1000


def measure(program: str, in_flight: int, seconds: float, server: pandotest.Server) -> figures.Round:
    done = subprocess.run([program, *map(str, (WATCHERS, in_flight, seconds, server.port))], stdout=subprocess.PIPE,
                          check=True)
    result: figures.Round = json.loads(done.stdout)
    return result


def main() -> None:
    options = figures.parser(__doc__, rounds=5, seconds=2).parse_args()
    run, body = figures.Run(options), []
    compare_kinds.use_default_java()
    pandotest.ZooKeeper.memory = "2g"
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        servers = {name: stack.enter_context(kind(figures.USUAL))
                   for name, kind in (("pando", pandotest.Pandod), ("zookeeper", pandotest.ZooKeeper))}
        for in_flight, name in SHAPES.items():
            sides = run.alternate(name, partial(measure, run.built("tests/bench/crowd"), in_flight, options.seconds),
                                  servers)
            body += [figures.row(name + ": events", "/s", *figures.values(sides, "rate")),
                     figures.row("Another client's read meanwhile, median", "ms", *figures.values(sides, "read_ms"))]
    head = [f"{WATCHERS:,} recursive watchers, one server", "pando", compare_report.zookeeper(), "vs. ZooKeeper"]
    run.finish([*figures.markdown(head, body), f"{options.rounds} rounds of {options.seconds:g} s."])


if __name__ == "__main__":
    main()
