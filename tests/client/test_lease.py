"""A lock's holder learns of its loss, although its connection seems well."""

import contextlib
import socket
import struct
import threading

import pytest

import built
import ensemble
import zkwire
from pandotest import Checks, wait_until
from programs import Program
from proxy import Proxy
from slow_links import SlowEnsemble
from variants import Variant

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]
HOLDER = built.target("tests/client/client_holder")

EVENT = struct.pack(">iiqiiii2s", 30, -1, 1, 0, 3, 3, 2, b"/e")


def events(holder: Program) -> list[str]:
    return [line.split()[0] for line in holder.output.lines]


class Stalling(Proxy):
    """Once stalled, it passes no more requests on, and sends the client an endless backlog of events."""

    stalled = False

    def _to_client(self, server: socket.socket, client: socket.socket) -> None:
        while (data := server.recv(65536)) and not self.stalled:
            client.sendall(data)

    def _to_server(self, client: socket.socket, server: socket.socket) -> None:
        while (data := client.recv(65536)) and not self.stalled:
            server.sendall(data)
        try:
            client.sendall(EVENT[:10])
            while not threading.Event().wait(0.05):
                client.sendall(EVENT[10:] + EVENT[:10])
        except OSError:
            pass


@pytest.fixture
def holder():
    return HOLDER


@pytest.mark.when(zookeeper=False)
def test_stalled_requests(t: Checks, holder: str) -> None:
    """A holder whose requests stall while events arrive is told."""
    with t.server() as server, Stalling(server.address) as proxy, Program(holder, proxy.hosts, "5000") as first:
        first.line("TAKEN")
        proxy.stalled = True
        wait_until(lambda: len(events(first)) > 1, "another event")
        t.eq(events(first), ["TAKEN", "LOST"], "the events")


class Narrow(Proxy):
    """Passes 300 requests a second."""

    def _to_server(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError), client.makefile("rb") as frames:
            while head := frames.read(4):
                server.sendall(head + frames.read(int.from_bytes(head, "big")))
                threading.Event().wait(1 / 300)


@pytest.mark.when(zookeeper=True)
@pytest.mark.usefixtures("own_network")
def test_many_locks(t: Checks, holder: str) -> None:
    """A leader gets 600 locks through a slow link, and still leads."""
    with t.server() as server, Narrow(server.address) as proxy, Program(holder, proxy.hosts, "10000", "600") as leader:
        wait_until(lambda: {"ALL", "LOST"} & set(events(leader)), "the locks", 120, pause=0.2)
        t.eq(events(leader), ["TAKEN", "ALL"], "the events")


class Unanswered(Proxy):
    """Passes only the reply to the handshake."""

    def _to_client(self, server: socket.socket, client: socket.socket) -> None:
        client.sendall(server.recv(65536))


@pytest.mark.when(zookeeper=False)
def test_burst_of_claims(t: Checks, holder: str) -> None:
    """A quiet client sends 64 claims before any is answered.

    So they can share one sync."""
    with t.server({"maxSessionTimeout": 40000}) as server, server.client(timeout=40000) as observer, \
            Unanswered(server.address) as proxy, Program(holder, proxy.hosts, "40000", "64") as leader:
        wait_until(lambda: observer.err("exists", "/items/63") == 0, "the last claim", 25)
        t.eq(events(leader), [], "the events")


class Slow(Proxy):
    """Passes replies at 16 Mbit/s."""

    def _to_client(self, server: socket.socket, client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := server.recv(65536):
                client.sendall(data)
                threading.Event().wait(len(data) / 2e6)


def test_large_cache(t: Checks, holder: str) -> None:
    """A leader loads 30 MB through a slow link, and still leads.

    The small values come first, so that the link seems fast."""
    with t.server() as server, server.client() as client, Slow(server.address) as proxy:
        client.must("multi", [("create", path) for path in ("/c", *("/c/%d" % i for i in range(1000)))])
        for i in range(300):
            client.must("create", "/c/0/%d" % i, bytes(100000))
        with Program(holder, proxy.hosts, "6000", "/c") as leader:
            wait_until(lambda: {"ALL", "LOST"} & set(events(leader)), "the cache", 120, pause=0.2)
            t.eq(events(leader), ["TAKEN", "ALL"], "the events")


@pytest.mark.when(zookeeper=False)
def test_long_pipeline(t: Checks) -> None:
    """A client that is still reading its replies keeps its session.

    Like kazoo, it sends no ping while replies arrive."""
    with t.server() as server, server.client(timeout=40000) as observer, server.client(timeout=4000) as reader:
        reader.must("create", "/leader", bytes(100000), flags=zkwire.EPHEMERAL)
        reader.send_bytes(reader.encode("get", "/leader") * 2000)
        with server.client(timeout=7000) as idle:
            idle.must("create", "/idle", flags=zkwire.EPHEMERAL)
            wait_until(lambda: reader.recv_frame() and observer.err("exists", "/idle"), "a timeout", pause=0.02)
        t.eq(observer.err("exists", "/leader"), 0, "its node")


def time_of(holder: Program, event: str) -> int:
    return int(holder.line(event).split()[1])


@pytest.mark.when(zookeeper=True)
@pytest.mark.usefixtures("own_network")
def test_cut_off_follower(t: Checks, holder: str) -> None:
    """A holder at a cut-off follower is told before the next one.

    The session has two ticks, the least that ZooKeeper grants by default. The follower answers for much longer."""
    # A ZooKeeper that misjudges the first election tries again only after initLimit.
    with ensemble.Ensemble(t.server_class, settings={"tickTime": 4000, "initLimit": 5, "syncLimit": 8}) as members:
        leader = members.wait_leader()
        follower = members.others(leader)[0]
        with Proxy(follower.address) as proxy, Program(holder, proxy.hosts, "8000") as first:
            first.line("TAKEN")
            proxy.cut()
            first.line("SURE")
            with leader.client() as observer, leader.client(timeout=8000) as idle:
                idle.must("create", "/idle", flags=zkwire.EPHEMERAL)
                wait_until(lambda: observer.err("exists", "/idle") == zkwire.NONODE, "a session timeout", pause=0.2)
            t.ok("LOST" not in events(first), "the lock outlasts a reconnect and a session timeout")
            with Program(holder, leader.hosts, "30000") as second:
                members.part([follower.number], [other.number for other in members.others(follower)])
                lead_ms = time_of(second, "TAKEN") - time_of(first, "LOST")
                print("# told %d ms before the next holder" % lead_ms)
                t.ok(lead_ms > 0, "the first holder is told first")


@pytest.mark.when(zookeeper=True)
@pytest.mark.usefixtures("own_network")
def test_stale_verdict(t: Checks, holder: str) -> None:
    """A follower's stale verdict renews no lease.

    The follower answers the second handshake with the leader's verdict on the first, and is cut off."""
    settings = {"tickTime": 1000, "initLimit": 20, "syncLimit": 60}
    with SlowEnsemble(t.server_class, built.DETOUR, 0, settings) as members:
        for member in members:
            member.start()
        leader = members.wait_whole()
        follower, other = members.others(leader)
        link = members.proxy(leader)
        other.kill9()
        with Proxy(follower.address) as proxy, Program(holder, proxy.hosts, "30000") as first:
            first.line("TAKEN")
            verdicts = link.hold(replies=True)
            proxy.cut()
            wait_until(lambda: leader.metric("zk_revalidate_count"), "the first handshake")
            link.hold(replies=False)
            other.start()
            wait_until(lambda: follower.metric("zk_connection_revalidate_count") > 1, "the second handshake")
            verdicts.set()
            with Program(holder, leader.hosts, "60000") as second:
                lead_ms = time_of(second, "TAKEN") - time_of(first, "LOST")
                t.ok(lead_ms > 0, "the first holder is told %d ms before the next one" % lead_ms)
