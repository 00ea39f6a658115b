"""What the common operations cost, compared with operations.txt.

Real servers run in lockstep (lockstep.py), so the counts are the same on any machine. They cover what a request causes
at once, in all members together; work that a timer starts later, such as the state file's, is not in them. A change
that alters a count has to rewrite the file, and to say why. To see the costs of a release, name it in PANDO_PANDOD.
"""

import contextlib
import difflib
import os
import re
import statistics
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import built
import pandotest
import port_operations
from lockstep import TRACER, Counts, Scheduler
from lockstep_servers import SETTINGS, Session, history_bytes, one_server, three_servers
from pandotest import Pandod

HERE = os.path.dirname(os.path.abspath(__file__))

OPTIONS = {"rewrite": False}  # accept the new costs
pytestmark = [pytest.mark.no_asan, pytest.mark.needs("no coverage", "no sanitizer")]
LOCKSTEP = built.target("tests/cost/lockstep.so")

GOLDEN = os.path.join(HERE, "operations.txt")
COLUMNS = {"calls": "system calls", "syncs": "syncs", "messages": "messages", "message_bytes": "their bytes",
           "wakeups": "wake-ups", "logged_bytes": "bytes logged", "allocations": "allocations", "locks": "locks"}
SAMPLES = 7  # the median leaves out what happens once in many operations, such as the growth of a buffer
WARM_UP = 40  # writes, after which buffers are reused
PIPELINED, MIXED = 100, 50
WATCHERS = 6
VALUE = b"x" * 128
EPHEMERAL_SEQUENTIAL = ANY_WATCH = 3


# Each takes the session that acts and another one, and returns the cost of one operation.

def lone_write(actor: Session, _: Session) -> Counts:
    return actor.call("set", "/node", VALUE)


def pipelined_writes(actor: Session, _: Session) -> Counts:
    return actor.call("set", "/node", VALUE, times=PIPELINED)


def read(actor: Session, _: Session) -> Counts:
    return actor.call("get", "/node")


def pipelined_reads(actor: Session, _: Session) -> Counts:
    return actor.call("get", "/node", times=PIPELINED)


def mixed(*between: tuple[object, ...]) -> Callable[[Session, Session], Counts]:
    """Pipelined writes, with these requests after each."""
    return lambda actor, _: actor.pipeline([("set", "/node", VALUE), *between] * MIXED)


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
    f"{MIXED} x write, read": mixed(("get", "/node")),
    f"{MIXED} x write, list, multiRead": mixed(("children", "/"), ("multi_read", [("get", "/node")])),
    f"{MIXED} x write, ping, sync": mixed(("ping",), ("sync", "/")),
    f"{MIXED} x write, watch, unwatch": mixed(("add_watch", "/lock", 0), ("remove_watches", "/lock", ANY_WATCH)),
}


# The title, the servers, their settings, and which of them the two sessions use.
PLACES = [
    ("one server", one_server, {}, 0, 0),
    ("one server with 8 I/O threads", one_server, {"ioThreads": 8}, 0, 0),
    ("three servers, at the leader", three_servers, {}, 0, 1),
    ("three servers, at a follower", three_servers, {}, 1, 2),
]


def line(title: str, cells: list[object]) -> str:
    return f"{title:32}" + "".join(f"{cell:>{len(name) + 2}}" for cell, name in zip(cells, COLUMNS.values())) + "\n"


def row(name: str, samples: list[Counts]) -> str:
    return line("  " + name, [statistics.median_low(s[key] for s in samples) for key in COLUMNS])


def measure_ports(module: str, start: Callable[..., Any], at: int) -> Iterator[str]:
    with Scheduler(module) as scheduler, start(scheduler, {**SETTINGS}, ports=True) as servers, \
            contextlib.ExitStack() as stack:
        ports = port_operations.Ports(scheduler, servers[at], stack)
        for _ in range(WARM_UP):
            port_operations.put(ports)
        for name, operation in port_operations.OPERATIONS.items():
            yield row(name, [operation(ports) for _ in range(SAMPLES)])


def measure(module: str, with_ports: bool) -> Iterator[str]:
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
                yield row(name, [operation(actor, other) for _ in range(SAMPLES)])
        if with_ports and not settings:
            yield from measure_ports(module, start, at[0])


def measure_history(module: str) -> Iterator[str]:
    """Before compression, whose result depends on the library's version."""
    yield "\n"
    yield f"{'the history of one server':32}  bytes per change\n"
    with contextlib.ExitStack() as stack:
        scheduler = stack.enter_context(Scheduler(module))
        server, = stack.enter_context(one_server(scheduler, {**SETTINGS}))
        actor = Session(scheduler, server, stack)
        for name, *args in ("create", VALUE), ("set", VALUE), ("delete",):
            before, _ = history_bytes(scheduler, server)
            actor.call_each(str(name), [(f"/node{i:02}", *args) for i in range(PIPELINED)])
            after, _ = history_bytes(scheduler, server)
            yield f"  a {name:28}{round((after - before) / PIPELINED):18}\n"


def test_costs(t: pandotest.Checks) -> None:
    found = [*measure(LOCKSTEP, has_etcd()), *measure_history(LOCKSTEP)]
    if t.options.rewrite:
        with open(GOLDEN, "w", encoding="utf-8") as out:
            out.writelines(found)
    with open(GOLDEN, encoding="utf-8") as golden:
        expected = list(golden)
    if not has_etcd():
        expected = [text for text in expected if not text.lstrip().startswith(tuple(port_operations.OPERATIONS))]
    difference = "# ".join(difflib.unified_diff(expected, found, "operations.txt", "this build", n=7))
    t.ok(not difference, "costs have changed; if that is intended, run it with --set rewrite=True\n# " + difference)


@pytest.mark.needs("etcd")
def test_copies(t: pandotest.Checks) -> None:
    """ZooKeeper's port copies a value once before the log. From there on, all ports' writes are alike."""
    value = TRACER * 8000
    with Scheduler(LOCKSTEP) as scheduler, one_server(scheduler, {**SETTINGS}, ports=True) as (server,), \
            contextlib.ExitStack() as stack:
        def copies(write: Callable[[], Counts]) -> int:
            return round(statistics.median_low(write()["copied_bytes"] for _ in range(SAMPLES)) / len(value))
        session, ports = Session(scheduler, server, stack), port_operations.Ports(scheduler, server, stack)
        session.call("create", "/node")
        later = copies(lambda: session.call("set", "/node", value)) - 1
        t.eq(copies(lambda: port_operations.put(ports, value)) - later, 3, "through gRPC")
        t.eq(copies(lambda: ports.consul_put(value)) - later, 3, "through Consul's port")


def has_etcd() -> bool:
    return any(name.startswith("nghttp2_") for name in symbols(Pandod.path, "--undefined-only"))


def symbols(path: str, which: str) -> set[str]:
    listing = subprocess.run(["nm", "--dynamic", which, path], capture_output=True, text=True, check=True).stdout
    return {text.split()[-1].partition("@")[0] for text in listing.splitlines()}


def test_no_call_is_missed(t: pandotest.Checks) -> None:
    macros = subprocess.run(["cc", "-E", "-dM", "-include", "sys/syscall.h", "-x", "c", os.devnull],
                            capture_output=True, text=True, check=True).stdout
    # These two have the name of a system call, but make none or another.
    kernel = set(re.findall(r"#define SYS_(\w+)", macros)) - {"time", "signal"}
    missed = symbols(Pandod.path, "--undefined-only") - symbols(LOCKSTEP, "--defined-only")
    t.ok("sendmsg" in kernel, "the names of the system calls are known")
    t.eq(sorted(name for name in missed if {name, name.removesuffix("64")} & kernel), [],
         "system calls that lockstep_calls.def lacks")
