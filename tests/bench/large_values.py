#!/usr/bin/env python3
"""Writes of large values at three members of pando and of ZooKeeper: random bytes, and JSON with one changed field.

A run takes about three minutes, and ZooKeeper's logs take some 20 GB.
"""

import argparse
import contextlib
from functools import partial

import compare_kinds
import compare_report
import compare_rows
import figures
import pandotest
from figures import Round
from load import Group

CLIENTS_BY_KB = {10: 16, 100: 8, 900: 3}
TITLES = {"random": "Random bytes", "json": "JSON with one changed field"}
WARMUP_ROUNDS = 16


def written_kb(group: Group) -> float:
    """What a member has written to its disk so far, on average."""
    each = [int(figures.proc_field(f"{server.process.pid}/io", "write_bytes")) for server in group.servers]
    return sum(each) / len(each) / 1000


def unrecorded(group: Group) -> int:
    return sum(pandotest.metric(server, "zk_pando_history_" + what)
               for server in group.servers if not server.real for what in ("folded", "dropped"))


def measure(load: list[object], seconds: float, group: Group) -> Round:
    from_kb, lost = written_kb(group), unrecorded(group)
    found = group.bench("set", *load, "--kept", "--warmup", 0, "--seconds", seconds)
    compare_rows.settle([group])
    # Each client has one more write in flight when the time is up.
    found["sent"] = found["done"] + found["connections"]
    return {**found, "p99_ms": found["latency_us"]["p99"] / 1000, "from_kb": from_kb, "to_kb": written_kb(group),
            "unrecorded": (unrecorded(group) - lost) / len(group.servers)}


def kb_per_write(rounds: list[Round]) -> list[float]:
    """One figure for all rounds, since a server also writes between them."""
    return [(rounds[-1]["to_kb"] - rounds[0]["from_kb"]) / sum(one["sent"] for one in rounds)] if rounds else []


def table(run: figures.Run, options: argparse.Namespace, groups: dict[str, Group], values: str) -> list[str]:
    body = []
    for kb, clients in CLIENTS_BY_KB.items():
        load = ["--values", values, "--size", 1000 * kb, "--connections", clients, "--nodes", clients, "--in-flight", 1]
        for group in groups.values():
            group.bench("set", *load, "--keep", "--count", clients)
        sides = run.alternate(f"{values}, {kb} kB", partial(measure, load, options.seconds), groups)
        body.append(figures.row(f"Writes of {kb} kB, {clients} clients", "/s", *figures.values(sides, "per_second")))
        if kb == 10:
            body.append(figures.row("p99 latency of those writes", "ms", *figures.values(sides, "p99_ms")))
        if kb == 100:
            body.append(figures.row("Written to a member's disk for each", "kB", *map(kb_per_write, sides)))
    return figures.markdown([TITLES[values], "pando", compare_report.zookeeper(), "vs. ZooKeeper"], body)


def main() -> None:
    options = figures.parser(__doc__, rounds=5, seconds=1.5).parse_args()
    run = figures.Run(options)
    options.pando, options.scale = run.built("tools/pando"), None
    compare_kinds.use_default_java()
    with contextlib.ExitStack() as stack:
        groups = {kind: stack.enter_context(compare_kinds.start(kind, 3, options)) for kind in ("pando", "zookeeper")}
        groups["zookeeper"].bench("set", "--in-flight", 1, "--seconds", WARMUP_ROUNDS * options.seconds)
        lines = [line for values in TITLES for line in table(run, options, groups, values)]
    ours = [one for name, rounds in run.found.items() if name.endswith("pando") for one in rounds]
    lost, sent = (sum(one[key] for one in ours) for key in ("unrecorded", "sent"))
    run.finish([*lines, f"{options.rounds} rounds of {options.seconds:g} s. "
                        f"A member's history folded or dropped {lost:,.0f} of {sent:,} writes as they arrived."])


if __name__ == "__main__":
    main()
