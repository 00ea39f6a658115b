#!/usr/bin/env python3
"""history.py [steady|saturated|burst|query]...: what the history costs, and how fast it answers. fsync is on while
writes are measured.

steady     p99 latency at a fixed rate of writes, as a ratio to history off; and whether there was a gap
saturated  throughput of pipelined writes, as a share of history off
burst      the same for one second, on three new servers each time
query      questions about one path in a history of ten million changes

Ratios are medians of rounds that alternate between two servers. The status is 1 if a target is missed."""

import argparse
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import history_wire as hw  # noqa: E402
import pandotest  # noqa: E402
from command import TOOL  # noqa: E402
from ensemble import Ensemble  # noqa: E402
from pandotest import Pandod  # noqa: E402

MOST_P99_RATIO = 1.2
LEAST_SHARE = 0.85
LEAST_BURST_SHARE = 0.9
MOST_QUERY_MS = 50
FILL_STEP = 50000  # writes that always fit into the recorder's queue
FILL_RATE = 50000  # a second; faster writes would count as a flood

Figures = dict[str, Any]


def bench(server: Pandod, *words: object) -> Figures:
    command = [TOOL, "-s", server.hosts, "-o", "json", "bench", *map(str, words)]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)


def gaps(server: Pandod) -> int:
    with server.client() as client:
        return len(hw.status(client).gaps)


def compare(options: argparse.Namespace, *words: object) -> tuple[list[tuple[Figures, Figures]], int]:
    """Pairs of results with history on and off, and the number of gaps."""
    load = ["set", "--seconds", options.seconds, "--warmup", options.seconds / 5, "--keep", *words]
    with Pandod() as on, Pandod({"history.enable": "false"}) as off:
        pairs = []
        for number in range(options.rounds):
            order = (on, off) if number % 2 else (off, on)
            results = {server: bench(server, *load, *(["--kept"] if number else [])) for server in order}
            pairs.append((results[on], results[off]))
        return pairs, gaps(on)


def report(pairs: list[tuple[Figures, Figures]], name: str, figure: Callable[[Figures], float]) -> float:
    ratios = sorted(figure(on) / figure(off) for on, off in pairs)
    on, off = (statistics.median(map(figure, side)) for side in zip(*pairs))
    print(f"  {name}: {on:.6g} with history, {off:.6g} without; ratio {statistics.median(ratios):.2f} "
          f"({ratios[0]:.2f} to {ratios[-1]:.2f})", flush=True)
    return statistics.median(ratios)


def steady(options: argparse.Namespace) -> bool:
    pairs, gap_count = compare(options, "--rate", options.rate)
    print(f"{options.rate} writes a second: {gap_count} gaps")
    report(pairs, "writes a second", lambda result: result["per_second"])
    return report(pairs, "p99 in us", lambda result: result["latency_us"]["p99"]) <= MOST_P99_RATIO and gap_count == 0


def saturated(options: argparse.Namespace) -> bool:
    pairs, gap_count = compare(options)
    print(f"saturation: {gap_count} gaps")
    return report(pairs, "writes a second", lambda result: result["per_second"]) >= LEAST_SHARE


def burst(options: argparse.Namespace) -> bool:
    pairs = []
    for number in range(options.rounds):
        results = {}
        for enable in sorted(("true", "false"), reverse=number % 2 == 1):
            with Ensemble(Pandod, 3, {"history.enable": enable}) as group:
                results[enable] = bench(group.wait_leader(), "set", "--seconds", 1, "--warmup", 0, "--keep")
        pairs.append((results["true"], results["false"]))
    print("a burst on three servers")
    return report(pairs, "writes a second", lambda result: result["per_second"]) >= LEAST_BURST_SHARE


def query(options: argparse.Namespace) -> bool:
    with Pandod({"history.maxBytes": "16g", "unsafeNoFsync": "true"}) as server, server.client() as client:
        bench(server, "set", "--nodes", options.nodes, "--size", 16, "--count", 1, "--warmup", 0, "--keep")
        hw.status(client)
        client.must("create", "/quiet", b"old")
        zxid = client.call("create", "/gone", b"old").zxid
        client.must("delete", "/gone")
        for _ in range(0, options.changes, FILL_STEP):
            begun = time.perf_counter()
            bench(server, "set", "--nodes", options.nodes, "--count", FILL_STEP, "--warmup", 0, "--keep", "--kept",
                  "--size", 16, "--connections", 8, "--in-flight", 256)
            status = hw.status(client)  # waits for the recorder
            time.sleep(max(begun + FILL_STEP / FILL_RATE - time.perf_counter(), 0))
        print(f"{options.changes} changes of {options.nodes} nodes: {status.bytes >> 20} MiB, {len(status.gaps)} gaps")
        busy = hw.changes(client, "/bench", scope=hw.SUBTREE, start=(status.newest_zxid - 100, 0)).changes[0].path
        backwards = hw.DATA | hw.BACKWARDS
        questions: dict[str, Callable[[], object]] = {
            "who deleted a node at the very start": lambda: hw.changes(client, "/gone", flags=backwards),
            "a path that never existed": lambda: hw.changes(client, "/never", flags=backwards),
            "an unchanged node as of the start": lambda: hw.nodes(client, "/quiet", zxid, hw.NODE),
            "a busy node as of the middle": lambda: hw.nodes(client, busy, status.newest_zxid // 2, hw.NODE),
            "all changes of a busy node": lambda: hw.changes(client, busy, flags=backwards),
        }
        worst = 0.0
        for name, ask in questions.items():
            times = []
            for _ in range(5):
                begun = time.perf_counter()
                ask()
                times.append((time.perf_counter() - begun) * 1000)
            print(f"  {name}: {times[0]:.1f} ms at first, median {statistics.median(times):.1f} ms", flush=True)
            worst = max(worst, times[0])
        return worst < MOST_QUERY_MS and not status.gaps


def main() -> int:
    parts = {part.__name__: part for part in (steady, saturated, burst, query)}

    def more(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("parts", nargs="*", metavar="PART", help="which to run (default: all)")
        parser.add_argument("--seconds", type=float, default=4, help="of one measurement")
        parser.add_argument("--rounds", type=int, default=7)
        parser.add_argument("--rate", type=int, default=20000, help="steady: writes a second")
        parser.add_argument("--changes", type=int, default=10_000_000, help="query: size of the history")
        parser.add_argument("--nodes", type=int, default=100_000, help="query: nodes that change")

    options, _ = pandotest.arguments(__doc__, more)
    if unknown := set(options.parts) - set(parts):
        sys.exit(f"unknown part {unknown.pop()}; there are {', '.join(parts)}")
    missed = [name for name in options.parts or parts if not parts[name](options)]
    print("targets missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
