#!/usr/bin/env python3
"""threads.py [cpu|lines]...: what would limit a server with eight I/O threads, counted on any number of cores.

cpu    each thread's CPU time per request; the busiest thread bounds the rate that more cores could reach
lines  the cache lines that would move between cores for one read, from valgrind's trace of all memory accesses; takes
       a minute or two

tests/cost/operations.txt has the lock acquisitions."""

import argparse
import collections
import contextlib
import glob
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable

import command_line
import pandotest
from command import TOOL
from ensemble import Ensemble
from pandotest import Pandod, Server

IO_THREADS = 8
SETTINGS = {"ioThreads": IO_THREADS, "maxClientCnxns": 0, "maxSessionTimeout": 600000}
LINE_BYTES = 64
ROUNDS = 20
# The load, the requests in flight on each of 64 connections, and how many requests.
LOADS = {"pipelined reads": ("get", 32, 2_000_000), "reads, one at a time": ("get", 1, 200_000),
         "pipelined writes": ("set", 32, 400_000)}


def cpu_ns(server: Server) -> collections.Counter[str]:
    """By the name of the threads. The core's is that of the process."""
    spent: collections.Counter[str] = collections.Counter()
    for task in glob.glob(f"/proc/{server.process.pid}/task/*"):
        with open(task + "/comm", encoding="utf-8") as name, open(task + "/schedstat", encoding="ascii") as stat:
            is_core = task.endswith(f"/{server.process.pid}")
            spent["core" if is_core else name.read().strip()] += int(stat.read().split()[0])
    return spent


def cpu_row(title: str, server: Server, load: tuple[str, int, int]) -> None:
    name, in_flight, count = load
    command = [TOOL, "-s", server.hosts, "-o", "json", "bench", name, "--keep", "--warmup", "0", "--root", f"/{name}"]
    subprocess.run([*command, "--count", "1"], stdout=subprocess.DEVNULL, check=True)
    before = cpu_ns(server)
    done = subprocess.run([*command, "--kept", "--in-flight", str(in_flight), "--count", str(count)],
                          stdout=subprocess.PIPE, check=True)
    requests = json.loads(done.stdout)["done"]
    us = {thread: ns / 1000 / requests for thread, ns in (cpu_ns(server) - before).most_common()}
    each = {thread: spent / (IO_THREADS if thread == "io" else 1) for thread, spent in us.items()}
    busiest = max(each, key=each.__getitem__)
    threads = ", ".join(f"{thread} {spent:.2f}" for thread, spent in us.items() if spent >= 0.005)
    print(f"{title}: µs per request: {threads}; projected limit {1e6 / each[busiest]:,.0f}/s, set by {busiest}",
          flush=True)


def cpu() -> None:
    for title, load in LOADS.items():
        with Pandod(SETTINGS) as server:
            cpu_row(title, server, load)
    with Ensemble(Pandod, 3, SETTINGS) as group:
        cpu_row("pipelined writes at the leader of three", group.wait_whole(), LOADS["pipelined writes"])


def count_moves(trace: Iterable[str]) -> collections.Counter[int]:
    """As if each thread had a core with an endless cache: how often each line is fetched because another thread has
    written it. Only I/O threads count: the others are woken by time, and here a read takes very long."""
    moves: collections.Counter[int] = collections.Counter()
    holders: dict[int, set[str]] = {}  # of a written line: the threads that have its newest contents
    io_threads: set[str] = set()
    thread = ""
    for text in trace:
        if text.startswith((" L", " S", " M")) and text.endswith("\n"):
            if thread not in io_threads:
                continue
            line = int(text[3:text.index(",")], 16) // LINE_BYTES
            if line in holders and thread not in holders[line]:
                moves[line] += 1
                holders[line].add(thread)
            if text[1] != "L":
                holders[line] = {thread}
        elif found := re.search(r"SCHED\[(\d+)\]: +acquired lock", text):
            thread = found[1]
        elif "sys_recvfrom" in text:
            io_threads.add(thread)
    return moves


def lines() -> None:
    with contextlib.ExitStack() as stack:
        trace = stack.enter_context(tempfile.NamedTemporaryFile("r", prefix="pando-trace-", errors="replace"))

        class Traced(Pandod):
            def command(self) -> list[str]:
                return ["valgrind", "--tool=lackey", "--basic-counts=no", "--trace-mem=yes", "--trace-sched=yes",
                        "--trace-syscalls=yes", "--vgdb=no", "--log-file=" + trace.name, *super().command()]

        server = stack.enter_context(Traced(SETTINGS, port=pandotest.free_port(), start=False))
        server.spawn()
        if server.output.wait_line(lambda line: "serving" in line, 600) is None:
            sys.exit("pandod does not start under valgrind:\n" + server.stderr())
        # Connections are dealt out in turn, so each has a thread of its own.
        clients = [stack.enter_context(server.client(timeout=600000)) for _ in range(IO_THREADS)]
        clients[0].must("create", "/node", b"x" * 128)
        for client in clients:
            client.must("get", "/node")
        trace.seek(0, os.SEEK_END)
        for client in clients * ROUNDS:
            client.must("get", "/node")
        server.kill9()
        trace.readline()
        moves = count_moves(trace)
    reads = IO_THREADS * ROUNDS
    shared = {line: count / reads for line, count in moves.most_common()}
    print(f"reads at {IO_THREADS} threads in turn: {sum(shared.values()):.2f} cache lines move for each")
    for line, share in list(shared.items())[:5]:
        print(f"  {line * LINE_BYTES:#x}: {share:.2f}")


def main() -> None:
    parts = {part.__name__: part for part in (cpu, lines)}

    def more(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("parts", nargs="*", metavar="PART", help="which to run (default: both)")

    options, _ = command_line.parse(__doc__, more)
    if unknown := set(options.parts) - set(parts):
        sys.exit(f"unknown part {unknown.pop()}; there are {', '.join(parts)}")
    for name in options.parts or parts:
        parts[name]()


if __name__ == "__main__":
    main()
