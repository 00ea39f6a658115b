#!/usr/bin/env python3
"""Random writes to a large tree on a model of a cloud volume, and three members with slow disks and links.

The volume is a loop device whose writes a cgroup limits, so this needs root. A run takes about twenty minutes.
"""

import argparse
import contextlib
import pathlib
import sys
import time
from functools import partial
from typing import NamedTuple

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import compare_kinds  # noqa: E402
import compare_report  # noqa: E402
import figures  # noqa: E402
import pandotest  # noqa: E402
from compare_round_trips import slow_ensemble  # noqa: E402
from figures import Round  # noqa: E402
from load import Group, in_ms  # noqa: E402
from surroundings import Volume  # noqa: E402

CLASSES = {"pando": pandotest.Pandod, "zookeeper": pandotest.ZooKeeper}
# Writes of this size fill pando's log, which then reuses its segments, as on any server that has run for a while.
AGEING = ("--root", "/ageing", "--nodes", 1, "--connections", 1, "--in-flight", 4, "--size", 900000, "--values", "json",
          "--count", 1600)


class Tree(NamedTuple):
    nodes: int
    value_bytes: int
    busy_rate: int


def on_volume(options: argparse.Namespace, size: Tree, kind: str) -> Round:
    """All loads on one server, while the other does not run. The limits apply once it has its tree."""
    def write(seconds: float, *load: object) -> Round:
        figures.settle([server], 30, 2)
        volume.limit()
        before_mb, begun = volume.written_mb(), time.monotonic()
        found = group.bench("set", *tree, "--kept", "--seconds", seconds, *load)
        return {**in_ms(found), "mb_per_s": (volume.written_mb() - before_mb) / (time.monotonic() - begun)}

    with contextlib.ExitStack() as stack:
        volume = Volume(stack)
        server = stack.enter_context(CLASSES[kind]({"maxClientCnxns": 0}, folder=volume.folder, start=False))
        command = server.command
        server.command = lambda: volume.prefix + command()
        group = Group(kind, [server.start()], None, None, options.pando)
        tree = ("--nodes", size.nodes, "--size", size.value_bytes, "--values", "random")
        if not server.real:
            group.bench("set", *AGEING)
        group.bench("set", *tree, "--keep", "--count", size.nodes // 10)
        light = write(5 * options.seconds, "--rate", 500)
        busy = write(options.seconds, "--rate", size.busy_rate)
        full = write(options.seconds * 2 / 3, "--in-flight", 1)
        server.kill9()
        begun = time.monotonic()
        if not server.start().probe():
            raise RuntimeError(f"{kind} does not serve after a restart")
        return {"light": light, "busy": busy, "full": {**full, "restart_s": time.monotonic() - begun}}


def table(run: figures.Run, options: argparse.Namespace, size: Tree) -> list[str]:
    title = f"{size.nodes:,} nodes of {size.value_bytes:,} B"
    turns = run.alternate(title, partial(on_volume, options, size), {kind: kind for kind in CLASSES}, rounds=1)
    light, busy, full = ([[one[load] for one in rounds] for rounds in turns] for load in ("light", "busy", "full"))
    body = [figures.row(name, unit, *figures.values(sides, key)) for name, unit, sides, key in (
        ("500 writes/s: p99 latency", "ms", light, "p99"),
        ("500 writes/s: p99.9 latency", "ms", light, "p99.9"),
        ("500 writes/s: written to the volume", "MB/s", light, "mb_per_s"),
        (f"{size.busy_rate:,} writes/s: p99 latency", "ms", busy, "p99"),
        ("Writes, 64 clients", "/s", full, "per_second"),
        ("A restart after `kill -9` under that load", "s", full, "restart_s"))]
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
            group.bench("set", "--warmup", 0, "--seconds", options.seconds / 3)
        return in_ms(group.bench("set", "--size", 64, "--rate", 500, "--seconds", options.seconds / 6))


def main() -> None:
    parser = figures.parser(__doc__, rounds=None, seconds=30)
    parser.add_argument("--nodes", type=int, default=1000000, help="of 64 B (default: %(default)s)")
    options = parser.parse_args()
    run = figures.Run(options)
    options.pando = run.built("tools/pando")
    compare_kinds.use_default_java()
    sides = run.alternate("three members", partial(apart, run, options), {kind: kind for kind in CLASSES}, rounds=1)
    members = figures.row("Three members, 500 writes/s: median latency", "ms", *figures.values(sides, "p50"))
    run.finish([*table(run, options, Tree(options.nodes, 64, 5000)),
                *table(run, options, Tree(options.nodes * 2 // 5, 1000, 2000)),
                *figures.markdown(["", "pando", compare_report.zookeeper(), "vs. ZooKeeper"], [members])])


if __name__ == "__main__":
    main()
