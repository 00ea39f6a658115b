#!/usr/bin/env python3
"""instructions.py: the instructions that a pipelined write costs all members together, counted by valgrind's callgrind.

The servers run in lockstep under a virtual clock (tests/cost/lockstep.py), so the rate of the writes, the sizes of
batches and the work of timers do not depend on the machine's speed or load. The kernel's work is not counted. Use an
optimised build, and --pandod to measure another release.
"""

import argparse
import collections
import contextlib
import glob
import os
import random
import re
import shutil
import sys
import tempfile

import command_line
import pandotest
import zkwire
from lockstep import Counts, Scheduler
from lockstep_servers import SETTINGS, Session, history_bytes, one_server, three_servers

SESSIONS = 16
IN_FLIGHT = 32
VALUE_BYTES = 128


def under_callgrind(scheduler: Scheduler, module: str, directory: str) -> list[str]:
    """The command's prefix. The dynamic linker loads the module, since LD_PRELOAD would also reach valgrind itself.
    Every new connection ends a profile and begins the next."""
    with open("/proc/self/maps", encoding="utf-8") as maps:
        linker = next(line.split()[-1] for line in maps if "/ld-" in line)
    return [word for word in scheduler.prefix if not word.startswith("LD_PRELOAD=")] + [
        "valgrind", "--quiet", "--tool=callgrind", "--vgdb=no", "--dump-before=accept4", "--dump-line=no",
        "--compress-strings=no", f"--callgrind-out-file={directory}/%p", linker, "--preload", module]


def read_profile(path: str) -> Counts:
    """Instructions by function, without those of its callees. A stripped library counts as one function."""
    counts = Counts()
    library = function = previous = ""
    with open(path, encoding="utf-8") as profile:
        for line in profile:
            if line.startswith("ob="):
                library = os.path.basename(line.strip())
            elif line.startswith("fn="):
                function = re.split(r"['.\n]", line[3:])[0]
            elif line[0] in "0123456789+-*" and not previous.startswith("calls=") and library != "lockstep.so":
                counts[library if function.startswith("0x") else function] += int(line.split()[-1])
            previous = line
    return counts


def write(scheduler: Scheduler, sessions: list[Session], options: argparse.Namespace) -> int:
    """Returns the number of writes."""
    draw = random.Random(1)
    writes = elapsed_ms = 0
    while writes < options.writes:
        for session in sessions:
            session.client.send_bytes(b"".join(
                session.client.encode("set", f"/bench/n{draw.randrange(options.nodes)}",
                                      draw.randbytes(VALUE_BYTES // 2).hex().encode())
                for _ in range(IN_FLIGHT)))
        writes += SESSIONS * IN_FLIGHT
        scheduler.advance(writes * 1000 // options.rate - elapsed_ms)
        elapsed_ms = writes * 1000 // options.rate
        assert all(session.client.recv().err == 0 for session in sessions for _ in range(IN_FLIGHT))
    return writes


def measure(options: argparse.Namespace) -> dict[str, float]:
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-callgrind-"))
        scheduler = stack.enter_context(Scheduler(options.module))
        scheduler.prefix = under_callgrind(scheduler, os.path.abspath(options.module), directory)
        start = one_server if options.servers == 1 else three_servers
        servers = stack.enter_context(start(scheduler, {**SETTINGS, **dict(s.split("=", 1) for s in options.set)}))

        def end_profiles() -> set[str]:
            for server in servers:
                with zkwire.connect(server.address):
                    scheduler.run()
            return set(glob.glob(directory + "/*.*"))

        sessions = [Session(scheduler, servers[i % len(servers)], stack) for i in range(SESSIONS)]
        sessions[0].call("create", "/bench")
        for first in range(0, options.nodes, 100):
            sessions[0].call_each("create", [(f"/bench/n{first + i}", bytes(VALUE_BYTES)) for i in range(100)])
        before = history_bytes(scheduler, servers[0])
        earlier = end_profiles()
        writes = write(scheduler, sessions, options)
        raw, stored = ((now - then) / writes for now, then in zip(history_bytes(scheduler, servers[0]), before))
        print(f"{raw:8.0f}  bytes of history per write and member, {stored:.0f} after compression")
        counts = sum(map(read_profile, end_profiles() - earlier), collections.Counter())
        return {function: count / writes for function, count in counts.most_common()}


def main() -> None:
    def more(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--module", default=os.path.join(pandotest.ROOT, "build", "tests", "cost", "lockstep.so"),
                            help="lockstep.c, built (default: in build/)")
        parser.add_argument("--servers", type=int, choices=(1, 3), default=3)
        parser.add_argument("--writes", type=int, default=25_000)
        parser.add_argument("--rate", type=int, default=50_000, help="writes in a second of virtual time")
        parser.add_argument("--nodes", type=int, default=1000)
        parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="configure the servers")
        parser.add_argument("--functions", type=int, default=20, help="how many of the costliest to list")

    options, _ = command_line.parse(__doc__, more)
    if shutil.which("valgrind") is None:
        sys.exit("valgrind is not installed")
    costs = measure(options)
    print(f"{sum(costs.values()):8.0f}  instructions per write")
    for function in list(costs)[:options.functions]:
        print(f"{costs[function]:8.0f}  {function}")


if __name__ == "__main__":
    main()
