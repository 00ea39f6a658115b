"""A step of a lock, an election, a semaphore or a queue costs the same however long the line is.
The server counts the requests and the children that it examines. LINE (line.c) runs the scenarios and checks their
order; it does so too against servers that cannot cut pages, and with --zookeeper against the real one."""

import itertools
import json
import os
import socket
import struct
import subprocess
from collections.abc import Callable

import pytest

import built
import httpapi
import pandotest
import zkwire
from command import TOOL
from older import Older
from pandotest import metric
from variants import Variant

VARIANTS = [
    Variant("plain", pytest.mark.slow, pytest.mark.no_asan),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, zookeeper=True),
]
PROGRAM = built.target("tests/recipes/recipes_line")

SCENARIOS = ["lock", "election", "give-up", "read-write", "writers", "lookout", "semaphore", "backlog",
             "idle-consumers", "rush"]
SHORT, LONG = 40, 320
GROWTH = 3  # allowed from SHORT to LONG; a cost that is linear in the length grows 8 times
PATIENCE = 400
FEATURE_PAGES = 1


class MixedVersions(Older):
    """An ensemble in mid-upgrade: every connection breaks after some replies, and every other one is to a pandod
    without pages."""

    REPLIES = 150

    def __init__(self, address: tuple) -> None:
        self.is_old: dict[socket.socket, bool] = {}
        self.turns = itertools.cycle([False, True])
        self.pages = {False: 0, True: 0}  # requests for one, by whether the server is old
        super().__init__(address, 9)

    def _to_client(self, server: socket.socket, client: socket.socket) -> None:
        try:
            hello = self._frame(server)
            if hello is not None:
                self.is_old[client] = next(self.turns)
                features = struct.unpack(">I", hello[-4:])[0] & ~(FEATURE_PAGES if self.is_old[client] else 0)
                client.sendall(hello[:-4] + struct.pack(">I", features))
                for frame in itertools.islice(iter(lambda: self._frame(server), None), self.REPLIES):
                    client.sendall(frame)
                client.shutdown(socket.SHUT_WR)  # a reset could discard the replies
        except OSError:
            pass
        self._end(server)

    def _to_server(self, client: socket.socket, server: socket.socket) -> None:
        try:
            while (frame := self._frame(client)) is not None:
                if client in self.is_old and struct.unpack(">i", frame[8:12])[0] == zkwire.OPS["children_page"]:
                    self.pages[self.is_old[client]] += 1
                server.sendall(frame)
        except OSError:
            pass
        self._end(server)


def run(t: pandotest.Checks, command: list, **env: str) -> None:
    done = subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=PATIENCE, env={**os.environ, **env}, check=False)
    t.ok(done.returncode == 0 and ", 0 failed" in done.stdout, "%s: %s" % (command[2:], done.stdout[-1000:]))


def counters(server: pandotest.Server) -> list[int]:
    return [metric(server, name) for name in ("zk_pando_children_examined", "zk_packets_received")]


def expect_constant(t: pandotest.Checks, server: pandotest.Server, work: Callable[[int], None]) -> None:
    """work(length) builds a line and drains it."""
    costs = []
    for length in SHORT, LONG:
        before = counters(server)
        work(length)
        costs.append([(after - earlier) / length for after, earlier in zip(counters(server), before)])
    for what, short, long in zip(("children examined", "requests"), *costs):
        text = "%s per contender: %.1f of %d, %.1f of %d" % (what, short, SHORT, long, LONG)
        print("# " + text)
        t.ok(long <= GROWTH * short, text)
    t.ok(costs[1][0] >= 1, "the counter counts")


@pytest.fixture(scope="module")
def server(t):
    with t.server() if t.real else httpapi.serve(t) as server:
        yield server


@pytest.fixture
def program():
    return PROGRAM


@pytest.mark.when(zookeeper=False)
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_constant_cost(t: pandotest.Checks, server: pandotest.Server, program: str, scenario: str) -> None:
    expect_constant(t, server, lambda length: run(t, [program, server.hosts, scenario, length]))


@pytest.mark.when(zookeeper=False)
def test_http_lock(t: pandotest.Checks, server: pandotest.Server) -> None:
    def work(length: int) -> None:
        api, target = server.api, "/locks/http-%d" % length
        sessions = [api.session() for _ in range(length)]
        modes = ["?stay&mode=" + ("read" if 0 < i < length - 1 else "write") for i in range(length)]
        replies = [api.put(target + mode, None, session) for mode, session in zip(modes, sessions)]
        t.eq([reply["error"]["ahead"] for reply in replies[1:]], list(range(1, length)), "places ahead")
        for _ in range(length // 4):
            t.eq(api.get(target + "?limit=1")["numWaiters"], length - 1, "waiters")
        for i, (mode, session) in enumerate(zip(modes, sessions)):
            t.eq(api.put(target + mode, None, session).status, 200, "contender %d" % i)
            api.delete(target, session)
    expect_constant(t, server, work)


def without_pages(t: pandotest.Checks, hosts: str, program: str, **env: str) -> None:
    for scenario in SCENARIOS:
        run(t, [program, hosts, scenario, 20], **env)


@pytest.mark.when(zookeeper=False)
def test_zookeeper_protocol(t: pandotest.Checks, server: pandotest.Server, program: str) -> None:
    with Older(server.address, 4) as older:
        without_pages(t, older.hosts, program)


@pytest.mark.when(zookeeper=False)
def test_mixed_versions(t: pandotest.Checks, server: pandotest.Server, program: str) -> None:
    with MixedVersions(server.address) as members:
        without_pages(t, members.hosts, program, PANDO_TEST_CUTS="1")
        t.ok(len(members.is_old) > 2 * len(SCENARIOS), "sessions have moved")
        t.ok(members.pages[False] > 0 and members.pages[True] == 0, "pages at new members only: %s" % members.pages)


@pytest.mark.when(zookeeper=True)
def test_the_scenarios(t, server, program):
    without_pages(t, server.hosts, program)


@pytest.mark.when(zookeeper=False)
@pytest.mark.parametrize("scenario, count", [
    pytest.param("stalled", 4, id="a paused consumer does not stop a queue"),
    pytest.param("short-timeout", 100, id="paused consumers cause no timeout"),
    pytest.param("deleted", 4, id="a deleted queue stays deleted"),
    pytest.param("no-line", 4, id="consumers that may not line up"),
])
def test_consumers(t, server, program, scenario, count):
    run(t, [program, server.hosts, scenario, count])


def test_giving_up_leaves_anothers_item_alone(t, server, program):
    run(t, [program, server.hosts, "loser-gives-up", 4])


def test_bench(t: pandotest.Checks, server: pandotest.Server) -> None:
    command = [TOOL, "-s", server.hosts, "-o", "json", "bench", "lock"]
    found = json.loads(subprocess.run([*command, "--contenders", "30", "--count", "50"], stdout=subprocess.PIPE,
                                      timeout=PATIENCE, check=True).stdout)
    t.eq([found[key] for key in ("connections", "contenders", "done", "errors")], [8, 30, 50, 0], "a counted run")
    with server.client() as client:
        t.eq(client.call("exists", "/bench").err, zkwire.NONODE, "it removes its nodes")


class Blind(Older):
    """A broken server, whose lists of children are always empty."""

    def _to_server(self, client: socket.socket, server: socket.socket) -> None:
        try:
            hello = self._frame(client) or b""
            server.sendall(hello[:4] + bytes(4) + hello[8:])
            while (frame := self._frame(client)) is not None:
                if struct.unpack(">i", frame[8:12])[0] == zkwire.OPS["children2"]:
                    frame = zkwire.frame(frame[4:12] + zkwire.body_watch("/empty"))
                server.sendall(frame)
        except OSError:
            pass
        self._end(server)


def test_bench_finds_overlap(t: pandotest.Checks, server: pandotest.Server) -> None:
    with server.client() as client, Blind(server.address, 9) as blind:
        client.must("create", "/empty")
        done = subprocess.run([TOOL, "-s", blind.hosts, "bench", "--connections", "1",
                               "--contenders", "2", "--count", "2", "--hold", "1000", "lock"],
                              capture_output=True, text=True, timeout=PATIENCE, check=False)
    t.ok(done.returncode == 1 and "held the lock at once" in done.stderr, done.stderr)
