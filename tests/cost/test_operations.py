#!/usr/bin/env python3
"""test_operations.py --module LOCKSTEP.so [--rewrite]: what the common operations cost, compared with operations.txt.

Real servers run in lockstep (lockstep.py), so the counts are the same on any machine. They cover what a request causes
at once, in all members together; work that a timer starts later, such as the state file's, is not in them. A change
that alters a count has to rewrite the file, and to say why. To see the costs of a release, name it with --pandod.
"""

import argparse
import contextlib
import difflib
import os
import re
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib/python"))

import pandotest  # noqa: E402
import zkwire  # noqa: E402
from ensemble import Ensemble  # noqa: E402
from lockstep import Counts, Scheduler  # noqa: E402
from pandotest import Pandod, Server  # noqa: E402

GOLDEN = os.path.join(HERE, "operations.txt")
COLUMNS = {"calls": "system calls", "syncs": "syncs", "messages": "messages", "message_bytes": "their bytes",
           "wakeups": "wake-ups", "logged_bytes": "bytes logged", "allocations": "allocations", "locks": "locks"}
SAMPLES = 7  # the median leaves out what happens once in many operations, such as the growth of a buffer
WARM_UP = 40  # writes, after which buffers are reused
PIPELINED = 100
WATCHERS = 6
VALUE = b"x" * 128
EPHEMERAL_SEQUENTIAL = 3
START_MS = 5000  # of virtual time, for the bootstrap and the first election
# The default of ioThreads depends on the machine.
SETTINGS = {"ioThreads": 1, "maxSessionTimeout": 600000, "maxClientCnxns": 0}


class Session:
    """A client of servers that only run when the scheduler lets them."""

    def __init__(self, scheduler: Scheduler, server: Server, stack: contextlib.ExitStack) -> None:
        self.scheduler, self.server, self.stack = scheduler, server, stack
        self.client = stack.enter_context(zkwire.Client(server.address, shake=False))
        self.client.send_frame(zkwire.connect_request(timeout=600000))
        scheduler.run()
        assert self.client.recv_session() is not None, "the handshake was refused"
        self.value: Any = None

    def call(self, name: str, *args: object, times: int = 1, **kwargs: object) -> Counts:
        """Sends the request so many times in one packet. Returns the cost, and keeps the last reply in `value`."""
        self.client.send_bytes(b"".join(self.client.encode(name, *args, **kwargs) for _ in range(times)))
        counts = self.scheduler.run()
        for _ in range(times):
            reply = self.client.recv()
            assert reply.err == 0, f"{name}{args!r} has failed with {reply.err}"
            self.value = reply.value
        return counts


# Each takes the session that acts and another one, and returns the cost of one operation.

def lone_write(actor: Session, _: Session) -> Counts:
    return actor.call("set", "/node", VALUE)


def pipelined_writes(actor: Session, _: Session) -> Counts:
    return actor.call("set", "/node", VALUE, times=PIPELINED)


def read(actor: Session, _: Session) -> Counts:
    return actor.call("get", "/node")


def pipelined_reads(actor: Session, _: Session) -> Counts:
    return actor.call("get", "/node", times=PIPELINED)


def watched_write(actor: Session, other: Session) -> Counts:
    other.call("get", "/node", watch=True)
    counts = actor.call("set", "/node", VALUE)
    assert other.client.wait_event()[1] == "/node"
    return counts


def much_watched_write(actor: Session, other: Session) -> Counts:
    """So many events are the I/O thread's work, which costs a wake-up."""
    watchers = [Session(other.scheduler, other.server, other.stack) for _ in range(WATCHERS)]
    for watcher in watchers:
        watcher.call("get", "/node", watch=True)
    counts = actor.call("set", "/node", VALUE)
    assert all(watcher.client.wait_event()[1] == "/node" for watcher in watchers)
    return counts


def hand_off(actor: Session, other: Session) -> Counts:
    """From the holder's delete until the next contender has seen, as in ZooKeeper's recipe, that it is first."""
    actor.call("create", "/lock/c-", flags=EPHEMERAL_SEQUENTIAL)
    other.call("create", "/lock/c-", flags=EPHEMERAL_SEQUENTIAL)
    holder, waiter = actor.value, other.value
    other.call("get", holder, watch=True)
    counts = actor.call("delete", holder)
    assert other.client.wait_event()[1] == holder
    counts += other.call("children", "/lock")
    other.call("delete", waiter)
    return counts


OPERATIONS: dict[str, Callable[[Session, Session], Counts]] = {
    "a lone write": lone_write,
    "a write with a watch event": watched_write,
    "a lock hand-off": hand_off,
    "a read": read,
    f"{PIPELINED} pipelined reads": pipelined_reads,
    f"{PIPELINED} pipelined writes": pipelined_writes,
    f"a write with {WATCHERS} watch events": much_watched_write,
}


@contextlib.contextmanager
def one_server(scheduler: Scheduler, settings: dict[str, object]) -> Iterator[list[Server]]:
    class Preloaded(Pandod):
        def command(self) -> list[str]:
            return scheduler.prefix + super().command()

    with Preloaded(settings, port=pandotest.free_port(), start=False) as server:
        server.spawn()
        scheduler.adopt()
        scheduler.advance(START_MS)
        yield [server]


@contextlib.contextmanager
def three_servers(scheduler: Scheduler, settings: dict[str, object]) -> Iterator[list[Server]]:
    """The leader first."""
    def follows(server: Server) -> bool:
        with zkwire.connect(server.address) as sock:
            sock.sendall(b"srvr\n")
            scheduler.run()
            return b"Mode: leader" not in sock.recv(65536)

    with Ensemble(Pandod, 3, settings, start=False, before=scheduler.prefix) as group:
        group.use_release(Pandod.path)
        for server in group:
            server.start()
            scheduler.adopt()
        scheduler.advance(START_MS)
        servers = sorted(group, key=follows)
        assert not follows(servers[0]), "no leader was elected"
        scheduler.order([server.process.pid for server in servers])
        yield servers


# The title, the servers, their settings, and which of them the two sessions use.
PLACES = [
    ("one server", one_server, {}, 0, 0),
    ("one server with 8 I/O threads", one_server, {"ioThreads": 8}, 0, 0),
    ("three servers, at the leader", three_servers, {}, 0, 1),
    ("three servers, at a follower", three_servers, {}, 1, 2),
]


def line(title: str, cells: list[object]) -> str:
    return f"{title:32}" + "".join(f"{cell:>{len(name) + 2}}" for cell, name in zip(cells, COLUMNS.values())) + "\n"


def measure(module: str) -> Iterator[str]:
    yield "# What all members together spend on an operation with 128 bytes of data. test_operations.py explains.\n"
    for title, start, settings, *at in PLACES:
        yield "\n"
        yield line(title, list(COLUMNS.values()))
        with contextlib.ExitStack() as stack:
            scheduler = stack.enter_context(Scheduler(module))
            servers = stack.enter_context(start(scheduler, {**SETTINGS, **settings}))
            actor, other = (Session(scheduler, servers[i], stack) for i in at)
            actor.call("create", "/node", VALUE)
            actor.call("create", "/lock")
            for _ in range(WARM_UP):
                lone_write(actor, other)
            for name, operation in OPERATIONS.items():
                samples = [operation(actor, other) for _ in range(SAMPLES)]
                yield line("  " + name, [statistics.median_low(s[key] for s in samples) for key in COLUMNS])


def test_costs(t: pandotest.Runner) -> None:
    found = list(measure(t.options.module))
    if t.options.rewrite:
        with open(GOLDEN, "w", encoding="utf-8") as out:
            out.writelines(found)
    with open(GOLDEN, encoding="utf-8") as golden:
        difference = "# ".join(difflib.unified_diff(list(golden), found, "operations.txt", "this build", n=7))
    t.ok(not difference, "costs have changed; if that is intended, run this test with --rewrite\n# " + difference)


def symbols(path: str, which: str) -> set[str]:
    listing = subprocess.run(["nm", "--dynamic", which, path], capture_output=True, text=True, check=True).stdout
    return {row.split()[-1].partition("@")[0] for row in listing.splitlines()}


def test_no_call_is_missed(t: pandotest.Runner) -> None:
    macros = subprocess.run(["cc", "-E", "-dM", "-include", "sys/syscall.h", "-x", "c", os.devnull],
                            capture_output=True, text=True, check=True).stdout
    # These two have the name of a system call, but make none or another.
    kernel = set(re.findall(r"#define SYS_(\w+)", macros)) - {"time", "signal"}
    missed = symbols(Pandod.path, "--undefined-only") - symbols(t.options.module, "--defined-only")
    t.ok("sendmsg" in kernel, "the names of the system calls are known")
    t.eq(sorted(name for name in missed if {name, name.removesuffix("64")} & kernel), [],
         "system calls that lockstep_calls.def lacks")


def main() -> None:
    def more(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--module", default=os.path.join(pandotest.ROOT, "build", "tests", "cost", "lockstep.so"),
                            help="lockstep.c, built (default: in build/)")
        parser.add_argument("--rewrite", action="store_true", help="accept the new costs")

    options, server_class = pandotest.arguments(__doc__, more)
    if pandotest.sanitized(Pandod.path):
        print("SKIPPED: a sanitizer replaces the functions that are counted")
        sys.exit(pandotest.SKIP)
    t = pandotest.Runner(options, server_class)
    t.run("the common operations cost what operations.txt says", test_costs)
    t.run("every system call that pandod imports is counted", test_no_call_is_missed)
    t.finish()


if __name__ == "__main__":
    main()
