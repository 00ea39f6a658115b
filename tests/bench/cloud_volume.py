#!/usr/bin/env python3
"""Sustained writes to large trees on a model of a cloud volume, and three members with slow disks and links.

The volume is a loop device whose writes a cgroup limits, so this needs root. A run takes about twenty minutes.
"""

import argparse
import contextlib
import json
import pathlib
import subprocess
import time
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

import compare_kinds
import compare_report
import figures
import pandotest
from compare_round_trips import slow_ensemble
from figures import Round
from load import Group, in_ms
from surroundings import Volume

CLASSES = {"pando": pandotest.Pandod, "zookeeper": pandotest.ZooKeeper}
# Writes of this size fill pando's log, which then reuses its segments, as on any server that has run for a while.
AGEING = ("--root", "/ageing", "--nodes", 1, "--connections", 1, "--in-flight", 4, "--size", 900000, "--values", "json",
          "--count", 1600)
SYNC_US = 1000


class Tree(NamedTuple):
    shape: str  # "random", or one of churn.c
    units: int


TREES = {"400,000 nodes of 1 kB, set at random": Tree("random", 400000),
         "Like ClickHouse: 3 million nodes": Tree("clickhouse", 2000),
         "Like Pulsar: 4 million nodes": Tree("pulsar", 1000000)}


def write(run: figures.Run, group: Group, tree: Tree, seconds: float, *load: object) -> Round:
    """With 0 seconds, creates the tree."""
    if tree.shape != "random":
        words = (run.built("tests/bench/churn"), *tree, seconds, group.servers[0].port)
        text = subprocess.check_output([str(word) for word in words])
        return in_ms(json.loads(text)) if seconds else {}
    load = ("--kept", "--seconds", seconds, *load) if seconds else ("--keep", "--count", 1000)
    return in_ms(group.bench("set", "--nodes", tree.units, "--size", 1000, "--values", "random", *load))


@contextlib.contextmanager
def on_volume(run: figures.Run, tree: Tree, kind: str) -> Iterator[Group]:
    """One server. The limits apply once it has its tree."""
    with contextlib.ExitStack() as stack:
        volume = Volume(stack)
        delay = pathlib.Path(volume.folder, "delay")
        delay.write_text("0")
        stack.enter_context(volume.limiting_writeback("**/snapshot.*"))
        server = stack.enter_context(CLASSES[kind]({"maxClientCnxns": 0}, folder=volume.folder, start=False))
        command = server.command
        server.command = lambda: [*volume.prefix, run.built("tests/bench/slow_syncs"), str(delay), *command()]
        group = Group(kind, [server.start()], None, None, run.built("tools/pando"))
        if not server.real:
            group.bench("set", *AGEING)
        write(run, group, tree, 0)
        figures.settle([server], 120, 2)
        delay.write_text(str(SYNC_US))
        volume.limit()
        yield group


def measure(run: figures.Run, tree: Tree, kind: str) -> Round:
    """pando's first seconds are its fastest, so a short period would flatter it."""
    with on_volume(run, tree, kind) as group:
        found, server = {}, group.servers[0]
        if tree.shape == "random":
            found["steady_p99"] = write(run, group, tree, run.options.seconds, "--rate", 2000)["p99"]
            figures.settle([server], 120, 2)
        found |= write(run, group, tree, run.options.seconds, "--in-flight", 1)
        if tree.shape != "random":
            return found
        server.kill9()
        begun = time.monotonic()
        if not server.start().probe():
            raise RuntimeError(f"{kind} does not serve after a restart")
        return {**found, "restart_s": time.monotonic() - begun}


def table(run: figures.Run, title: str, tree: Tree) -> list[str]:
    sides = run.alternate(title, partial(measure, run, tree), {kind: kind for kind in CLASSES}, rounds=1)
    rows = [("Writes, 64 clients", "/s", "per_second"), ("Their p99 latency", "ms", "p99"),
            ("The longest", "ms", "max")]
    if tree.shape == "random":
        rows += [("A restart after `kill -9` under that load", "s", "restart_s"),
                 ("2,000 writes/s: p99 latency", "ms", "steady_p99")]
    body = [figures.row(name, unit, *figures.values(sides, key)) for name, unit, key in rows]
    return figures.markdown([title, "pando", compare_report.zookeeper(), "vs. ZooKeeper"], body)


def apart(run: figures.Run, options: argparse.Namespace, kind: str) -> Round:
    module = run.built("tests/proc/faulty_disk.so")
    with slow_ensemble(CLASSES[kind], f"{run.built('tests/proc/detour.so')}:{module}") as e:
        faults = pathlib.Path(e[1].folder, "faults")
        faults.write_text("sync / +1")
        e.before.append(f"PANDO_FAULTS={faults}")
        e.delay = 0.0005
        for server in e:
            server.start()
        e.wait_whole()
        group = Group(kind, e, e, None, options.pando)
        if e.real:
            group.bench("set", "--warmup", 0, "--seconds", options.seconds / 6)
        return in_ms(group.bench("set", "--size", 64, "--rate", 500, "--seconds", options.seconds / 12))


def main() -> None:
    options = figures.parser(__doc__, rounds=None, seconds=60).parse_args()
    run = figures.Run(options)
    options.pando = run.built("tools/pando")
    compare_kinds.use_default_java()
    sides = run.alternate("three members", partial(apart, run, options), {kind: kind for kind in CLASSES}, rounds=1)
    members = figures.row("Three members, 500 writes/s: median latency", "ms", *figures.values(sides, "p50"))
    run.finish([*(line for title, tree in TREES.items() for line in table(run, title, tree)),
                *figures.markdown(["", "pando", compare_report.zookeeper(), "vs. ZooKeeper"], [members])])


if __name__ == "__main__":
    main()
