"""Firewalls and proxies between members, in a network namespace: they refuse connections to processes that are
running, and keep connections open that carry nothing."""

import contextlib
import shutil
import subprocess
import time

import pytest

import built
import ensemble
import pandotest
import zkwire
from pandotest import wait_until
from roaming import Roamer
from slow_links import SlowEnsemble

pytestmark = pytest.mark.no_asan

TIMEOUT_S = 6
NFT = shutil.which("nft") or shutil.which("nft", path="/usr/sbin:/sbin")
REJECT_PEERS = b"""table inet firewall {
    chain input {
        type filter hook input priority 0
        tcp dport 2888 reject with tcp reset
        tcp sport 2888 reject with tcp reset
    }
}
"""
NO_CALLS = """table inet firewall {
    chain calls {
        type filter hook %s priority 0
        tcp dport 2888 drop
    }
}
"""


class Proxied(SlowEnsemble):
    """Started, on the namespace's loopback, with a proxy in front of each member."""

    def __init__(self, t):
        super().__init__(t.server_class, built.DETOUR, 0)
        for server in self:
            server.start()

    def place(self, number):
        return "127.0.0.1", tuple(pandotest.free_port() for _ in range(3))

    def prefix(self, number):
        return self.before


def check_promise(t, e, fault):
    """Each answer promises a client its session for a whole timeout, also if fault() has cut its member off."""
    leader = e.wait_whole()
    member = e.others(leader)[0]
    holder = member.client(timeout=TIMEOUT_S * 1000)
    promised = time.monotonic() + TIMEOUT_S
    holder.must("create", "/held", flags=1)
    fault(member)
    with contextlib.suppress(OSError, zkwire.Closed):
        while True:
            sent = time.monotonic()
            holder.must("exists", "/held")
            promised = sent + TIMEOUT_S
            time.sleep(0.05)
    with leader.client() as waiter:
        wait_until(lambda: waiter.err("create", "/held", flags=1) == 0, "the session to expire", pause=0.05)
    early = promised - time.monotonic()
    t.ok(early < 0, "the next holder starts %.1f s before the first one has to stop" % early)


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("ZooKeeper promises less")
    if NFT is None:
        pandotest.skip("there is no nft command (package nftables)")
    ensemble.must_enter()


def test_rejecting_firewall(t):
    """A firewall that rejects a member's peer traffic hastens no expiry."""
    with ensemble.Ensemble(t.server_class) as e:
        check_promise(t, e, lambda member: subprocess.run([*e.wires.prefix(member.number), NFT, "-f", "-"],
                                                          input=REJECT_PEERS, check=True))


def test_killed_proxy(t):
    """A killed proxy hastens no expiry."""
    def kill(member):
        e.proxy(member).close()
        e.proxy(member).break_connections()

    with Proxied(t) as e:
        check_promise(t, e, kill)


def test_replaced_member(t):
    """A replacement does not assume that its predecessor is dead."""
    def replace(member):
        stack.callback(member.close)
        successor = e.servers[member.number] = e.kind(e, member.number)
        e.proxy(member).address = successor.host, successor.ports[1]
        e.proxy(member).break_connections()
        successor.start()

    with Proxied(t) as e, contextlib.ExitStack() as stack:
        check_promise(t, e, replace)


def test_forgotten_connections(t):
    """Members redial connections that stay open and carry nothing."""
    with Proxied(t) as e:
        e.wait_whole()
        wait_until(lambda: all(len(e.proxy(server).sockets) >= 4 for server in e), "all connections")
        for server in e:
            e.proxy(server).forget_connections()
        for server in e:
            with Roamer([server.address]) as client:
                client.must(("set", "/", b"again"))
        t.ok(any("has stopped answering" in server.stderr() for server in e), "the log says why")


@pytest.mark.parametrize("hook", [
    pytest.param("input", id="two servers bootstrap without one that cannot be called"),
    pytest.param("output", id="two servers bootstrap without one that cannot call"),
])
def test_first_start_one_way(t, hook):
    """Server 3 comes late, so an ensemble that the other two had founded would give it no vote."""
    with ensemble.Ensemble(t.server_class, start=False) as e:
        nft = [*e.wires.prefix(1), NFT]
        subprocess.run([*nft, "-f", "-"], input=(NO_CALLS % hook).encode(), check=True)
        caller, called = (e[1], e[2]) if hook == "input" else (e[2], e[1])
        caller.start()
        called.start()
        wait_until(lambda: "is unreachable" in called.stderr(), "both to have waited")
        e[3].start()
        e.wait_whole([e[2], e[3]])
        t.eventually(lambda: "in one direction only" in e[1].stderr() + e[2].stderr(), "the log to say why")
        subprocess.run([*nft, "flush", "ruleset"], check=True)
        e.wait_whole()


def test_slow_proxy(t):
    """A large write passes a slow proxy."""
    with Proxied(t) as e:
        leader = e.wait_whole()
        follower = e.others(leader)[0]
        e.pushes_back = True
        e.slow[follower.number] = 0, 30000
        nodes = follower.metric("zk_znode_count")
        with Roamer([leader.address]) as client:
            client.must(("create", "/large", bytes(400000)))
        t.eventually(lambda: follower.metric("zk_znode_count") == nodes + 1, "the write to arrive", pause=0.5)
