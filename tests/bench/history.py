#!/usr/bin/env python3
"""history.py: how fast a history of ten million changes answers questions about one path. The status is 1 if one takes
50 ms or more."""

import argparse
import json
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

import command_line
import history_wire as hw
from command import TOOL
from pandotest import Pandod

MOST_QUERY_MS = 50
FILL_STEP = 50000  # writes that always fit into the recorder's queue
FILL_RATE = 50000  # a second; faster writes would count as a flood

Figures = dict[str, Any]


def bench(server: Pandod, *words: object) -> Figures:
    command = [TOOL, "-s", server.hosts, "-o", "json", "bench", *map(str, words)]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)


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
    def more(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--changes", type=int, default=10_000_000, help="size of the history")
        parser.add_argument("--nodes", type=int, default=100_000, help="nodes that change")

    options, _ = command_line.parse(__doc__, more)
    return 0 if query(options) else 1


if __name__ == "__main__":
    sys.exit(main())
