#!/usr/bin/env python3
"""Firewalls and proxies between members, in a network namespace: they refuse connections to processes that are
running, and keep connections open that carry nothing."""

import contextlib
import os
import shutil
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(HERE, "../..", "lib/python")]

import ensemble  # noqa: E402
import pandotest  # noqa: E402
import zkwire  # noqa: E402
from pandotest import wait_until  # noqa: E402
from roaming import Roamer  # noqa: E402
from slow_links import SlowEnsemble  # noqa: E402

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
        super().__init__(t.server_class, os.environ["PANDO_DETOUR"], 0)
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


def rejecting_firewall(t):
    with ensemble.Ensemble(t.server_class) as e:
        check_promise(t, e, lambda member: subprocess.run([*e.wires.prefix(member.number), NFT, "-f", "-"],
                                                          input=REJECT_PEERS, check=True))


def killed_proxy(t):
    def kill(member):
        e.proxy(member).close()
        e.proxy(member).break_connections()

    with Proxied(t) as e:
        check_promise(t, e, kill)


def replaced_member(t):
    def replace(member):
        stack.callback(member.close)
        successor = e.servers[member.number] = e.kind(e, member.number)
        e.proxy(member).address = successor.host, successor.ports[1]
        e.proxy(member).break_connections()
        successor.start()

    with Proxied(t) as e, contextlib.ExitStack() as stack:
        check_promise(t, e, replace)


def forgotten_connections(t):
    with Proxied(t) as e:
        e.wait_whole()
        wait_until(lambda: all(len(e.proxy(server).sockets) >= 4 for server in e), "all connections")
        for server in e:
            e.proxy(server).forget_connections()
        for server in e:
            with Roamer([server.address]) as client:
                client.must(("set", "/", b"again"))
        t.ok(any("has stopped answering" in server.stderr() for server in e), "the log says why")


def first_start_one_way(t, hook):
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


def slow_proxy(t):
    with Proxied(t) as e:
        leader = e.wait_whole()
        follower = e.others(leader)[0]
        e.pushes_back = True
        e.slow[follower.number] = 0, 30000
        nodes = follower.metric("zk_znode_count")
        with Roamer([leader.address]) as client:
            client.must(("create", "/large", bytes(400000)))
        t.eventually(lambda: follower.metric("zk_znode_count") == nodes + 1, "the write to arrive", pause=0.5)


def main():
    options, server_class = pandotest.arguments(__doc__)
    if server_class.real:
        pandotest.skip("ZooKeeper promises less")
    if NFT is None:
        pandotest.skip("there is no nft command (package nftables)")
    ensemble.enter()
    if ensemble.uncuttable:
        pandotest.lacks_privilege(ensemble.uncuttable)
    runner = pandotest.Runner(options, server_class)
    runner.run("a firewall that rejects a member's peer traffic hastens no expiry", rejecting_firewall)
    runner.run("a killed proxy hastens no expiry", killed_proxy)
    runner.run("a replacement does not assume that its predecessor is dead", replaced_member)
    runner.run("members redial connections that stay open and carry nothing", forgotten_connections)
    runner.run("two servers bootstrap without one that cannot be called", lambda t: first_start_one_way(t, "input"))
    runner.run("two servers bootstrap without one that cannot call", lambda t: first_start_one_way(t, "output"))
    runner.run("a large write passes a slow proxy", slow_proxy)
    runner.finish()


if __name__ == "__main__":
    main()
