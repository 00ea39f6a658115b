#!/usr/bin/env python3
"""fairness.py [--before PANDOD]: what a flood of writes does to a client that sends one small write at a time.

Targets: beside a flood, the quiet client's p99 latency stays within 10 ms or five times what it has alone; and a flood
alone keeps 0.95 of the rate that it has on the older server that --before names.

Figures are medians of rounds that alternate between the servers. The status is 1 if a target is missed."""

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import pandotest  # noqa: E402
from command import TOOL  # noqa: E402
from ensemble import Ensemble  # noqa: E402
from pandotest import Pandod  # noqa: E402

MOST_P99_MS = 10
MOST_P99_RATIO = 5
LEAST_SHARE = 0.95
FORGET_S = 2.2  # servers protect a quiet client for two seconds after it has gone

QUIET = ["--root", "/quiet", "--connections", 1, "--in-flight", 1, "--nodes", 1]
FLOODS = {
    "8 x 1,024 of 128 B": ["--root", "/small", "--connections", 8, "--in-flight", 1024],
    "4 x 8 of 900 kB": ["--root", "/large", "--connections", 4, "--in-flight", 8, "--size", 900000, "--nodes", 8],
}
# Where the flood and the quiet client are: 0 is the leader.
PLACES = {
    "alone": ("one server", 0, 0),
    "leader": ("flood at a follower, quiet client at the leader", 1, 0),
    "follower": ("flood at the leader, quiet client at a follower", 0, 1),
}

Figures = dict[str, Any]


@contextlib.contextmanager
def servers(path: str, count: int) -> Iterator[list[str]]:
    """Addresses of new servers, the leader's first."""
    usual, Pandod.path = Pandod.path, path
    with Pandod() if count == 1 else Ensemble(Pandod, count) as group:
        Pandod.path = usual
        leader = group if count == 1 else group.wait_leader()
        yield [leader.hosts] + ([] if count == 1 else [server.hosts for server in group.others(leader)])


def bench(seconds: float, *loads: tuple[str, list[object]]) -> list[Figures]:
    """Runs the loads side by side, each at its address."""
    commands = [[TOOL, "-s", hosts, "-o", "json", "bench", "set", "--seconds", seconds, "--warmup", 0.5, *words]
                for hosts, words in loads]
    running = [subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE) for command in commands]
    outputs = [process.communicate()[0] for process in running]
    if any(process.returncode for process in running):
        sys.exit("pando bench has failed")
    return [json.loads(output) for output in outputs]


def one_round(path: str, place: str, flood: list[object], seconds: float) -> dict[str, float]:
    _, flood_at, quiet_at = PLACES[place]
    with servers(path, 1 if place == "alone" else 3) as hosts:
        own, = bench(seconds / 2, (hosts[quiet_at], QUIET))
        time.sleep(FORGET_S)
        alone, = bench(seconds, (hosts[flood_at], flood))
        shared, quiet = bench(seconds, (hosts[flood_at], flood), (hosts[quiet_at], QUIET))
    return {"own": own["latency_us"]["p99"] / 1000, "p99": quiet["latency_us"]["p99"] / 1000,
            "p50": quiet["latency_us"]["p50"] / 1000, "alone": alone["per_second"], "shared": shared["per_second"]}


def row(options: argparse.Namespace, place: str, flood: str) -> bool:
    paths = {"now": Pandod.path, **({"before": options.before} if options.before else {})}
    rounds: dict[str, list[dict[str, float]]] = {name: [] for name in paths}
    for number in range(options.rounds):
        for name in sorted(paths, reverse=number % 2 == 1):
            rounds[name].append(one_round(paths[name], place, FLOODS[flood], options.seconds))
    print(f"{PLACES[place][0]}; {flood}")
    medians = {name: {key: statistics.median(r[key] for r in found) for key in found[0]}
               for name, found in rounds.items()}
    for name, m in medians.items():
        print(f"  {name:6}  quiet p99 {m['own']:.2f} ms alone, {m['p99']:.1f} ms beside the flood "
              f"(p50 {m['p50']:.1f}); flood {m['alone']:,.0f}/s alone, {m['shared']:,.0f}/s beside it", flush=True)
    now = medians["now"]
    met = now["p99"] <= max(MOST_P99_MS, MOST_P99_RATIO * now["own"])
    if options.before:
        shares = sorted(new["alone"] / old["alone"] for new, old in zip(rounds["now"], rounds["before"]))
        print(f"  the flood alone keeps {statistics.median(shares):.2f} ({shares[0]:.2f} to {shares[-1]:.2f})")
        met = met and statistics.median(shares) >= LEAST_SHARE
    return met


def main() -> int:
    def more(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--before", metavar="PANDOD", help="an older server to compare with")
        parser.add_argument("--places", default=",".join(PLACES), help="of the quiet client (default: %(default)s)")
        parser.add_argument("--seconds", type=float, default=3, help="of one measurement")
        parser.add_argument("--rounds", type=int, default=5)

    options, _ = pandotest.arguments(__doc__, more)
    places = options.places.split(",")
    if unknown := set(places) - set(PLACES):
        sys.exit(f"unknown place {unknown.pop()}; there are {', '.join(PLACES)}")
    missed = [f"{place}, {flood}" for place in places for flood in FLOODS if not row(options, place, flood)]
    print("targets missed: " + "; ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
