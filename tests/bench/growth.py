#!/usr/bin/env python3
"""growth.py [--most SHARE]: whether one server stays as fast when there is more of everything: nodes, all below one
parent; connections, each with one request under way; and nodes that somebody watches while others are written.

It is measured in turns with a server that stays small, and each figure has its ratio to that one's behind it. That
takes a quarter of an hour."""

import contextlib
import os
import re
import resource
import subprocess
from functools import partial

import command_line
import compare_rows as rows
import figures
import host
import pandotest
from command import TOOL
from load import Group

rows.Floor.path = os.path.join(os.path.dirname(TOOL), "..", "tests", "bench", "floor")
HOST = host.Host(patience_s=600)
LONG_MS = 600000
SETTINGS = {"maxClientCnxns": 0, "maxWatchBytesPerConnection": 1 << 30, "maxClientBytes": 4 << 30,
            "maxSessionTimeout": LONG_MS}
NODES = [1000, 100000, 1000000, 10000000]
CONNECTIONS = [10, 1000, 20000]
WATCHES = [1, 1000000]
AT_ONCE = 40000  # paths in a request: below jute.maxbuffer
FILES_BESIDE = 400  # the connections
FEW_ROWS = 30000  # each connection has one too
ROUNDS = 7
BRIEF = ("--seconds", 0.4, "--warmup", 0.1)
CROWDED = ("--seconds", 1.2, "--warmup", 0.5)  # for each of thousands of connections to have several turns
LASTING = ("--seconds", 10, "--warmup", 3)  # for several transactions of the state file
ALONE = ("--connections", 1, "--in-flight", 1, "--seconds", 0.2, "--warmup", 0.05)


def make_nodes(group, n):
    group.bench("get", "--keep", "--nodes", n, "--count", 1)


def settle(groups):
    """Until no state file has much left to write of what came before."""
    def waiting(group):
        if group.kind == "floor":
            return 0
        return int(re.search(r"state_rows_waiting\t(\d+)", group.servers[0].word("mntr"))[1])
    pandotest.wait_until(lambda: max(map(waiting, groups)) < FEW_ROWS, "the state file", 600)
    rows.settle(groups)


class Pair:
    """A server that grows, and one that does not."""

    def __init__(self, stack, server_class, kind="pando"):
        self.large, self.small = (
            Group(kind, [stack.enter_context(server_class(SETTINGS))], None, None, TOOL) for _ in range(2))
        for group in (self.large, self.small):
            make_nodes(group, NODES[0])

    def cell(self, load, value, unit, options, more=(), rounds=ROUNDS):
        """more: options for the large one."""
        found = {self.large: [], self.small: []}
        for _ in range(rounds):
            for group, own in ((self.small, ()), (self.large, more)):
                measure = partial(group.bench, load, "--kept", *options, *own)
                found[group].append(HOST.calmest(measure, partial(settle, found)))
        large, small = value(found[self.large]), value(found[self.small])
        return "%s (%.2f)" % (figures.amount(large, unit), large / small)

    def speed(self, load, *options, **how):
        return self.cell(load, rows.median("per_second"), "/s", options, **how)

    def speeds(self, *options, **how):
        return [self.speed(load, *options, **how) for load in ("get", "set")]

    def waits(self, **how):
        return [self.cell(load, rows.median("latency_us", "p50"), "µs", ALONE, **how) for load in ("get", "set")]


def nodes(pair, n):
    make_nodes(pair.large, n)
    yield ["{:,} children, {:,} in use".format(n, NODES[0]), *pair.speeds(*BRIEF), *pair.waits()]
    if n > NODES[0]:
        every = ("--nodes", n)
        yield ["{:,} children, all in use".format(n), pair.speed("get", *BRIEF, more=every),
               pair.speed("set", *LASTING, more=every, rounds=1), *pair.waits(more=every)]


def connections(pair, n):
    n = min(n, resource.getrlimit(resource.RLIMIT_NOFILE)[1] - FILES_BESIDE)
    few, many = (*CROWDED, "--in-flight", 1, "--connections", CONNECTIONS[0]), ("--connections", n)
    speeds = pair.speeds(*few, more=many)
    with subprocess.Popen(pair.large.command("idle", "--connections", n), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as holder:
        if not holder.stdout.readline():
            raise RuntimeError("pando bench idle failed")
        yield ["{:,} connections".format(n), *speeds, *pair.waits()]
        holder.communicate()
    if n > CONNECTIONS[-2]:  # how much of that is the kernel's and the generator's
        with contextlib.ExitStack() as stack:
            floors = Pair(stack, rows.Floor, "floor")
            yield ["the same, answered from constants", *floors.speeds(*few, more=many), "-", "-"]


def watches(pair, n):
    """One-shot watches of nodes that are not there yet."""
    with pair.large.servers[0].client(timeout=LONG_MS, patience=600) as client:
        for begin in range(0, n, AT_ONCE):
            client.must("set_watches", 0, exist=["/watched/%07d" % k for k in range(begin, min(begin + AT_ONCE, n))])
        yield ["{:,} watch{}".format(n, "es" * (n > 1)), *pair.speeds(*BRIEF), *pair.waits()]
        client.must("exists", "/")  # its session, and with that its watches, have lasted


def table(server_class, most):
    yield ["Load", "getData", "setData", "getData 1 x 1, p50", "setData 1 x 1, p50"]
    yield ["---"] * 5
    for measure, numbers in ((nodes, NODES), (connections, CONNECTIONS), (watches, WATCHES)):
        with contextlib.ExitStack() as stack:
            pair = Pair(stack, server_class)
            for n in numbers:
                if n <= numbers[-1] * most:
                    yield from measure(pair, n)


def main():
    def more(parser):
        parser.add_argument("--most", type=float, help="share of the greatest numbers")
    options, server_class = command_line.parse(__doc__, more)
    for cells in table(server_class, options.most or 1):
        print("| %s |" % " | ".join(cells), flush=True)
    print("", *HOST.text(), sep="\n")


if __name__ == "__main__":
    main()
