"""Election and session timeouts, on fast links and on slow ones."""

import contextlib
import socket
import subprocess
import time

import pytest

import built
import command
import pandotest
from ensemble import Ensemble
from pandotest import wait_until
from proxy import Proxy
from slow_links import SlowEnsemble
from zkwire import EPHEMERAL

pytestmark = pytest.mark.no_asan

TIMEOUT = "zk_pando_election_timeout_ms"


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("these timeouts are pando's own")


def test_slow_links(t):
    """An ensemble with round trips of 700 ms serves with the default settings."""
    with SlowEnsemble(t.server_class, built.DETOUR, 0.35) as e:
        for server in e:
            server.start()
        leader = e.wait_whole()
        follower = e.others(leader)[0]
        wait_until(lambda: follower.metric("zk_pando_round_trip_ms") >= 700, "the round trip to be measured")
        t.ok(follower.metric(TIMEOUT) >= 2800, "the election timeout has lengthened")
        t.ok("election timeout is now" in follower.stderr(), "the log")
        with follower.client(timeout=4000) as c:
            t.ok(c.session.timeout > 3 * 3 * 700, "a session timeout that the links can keep")
            for number in range(2):
                c.must("create", "/n%d" % number)
        leader.kill9()
        e.wait_whole()
        with follower.client() as c:
            t.eq(c.err("get", "/n1"), 0, "it serves after a failover")
        e.delay = 0
        wait_until(lambda: follower.metric(TIMEOUT) == 500, "the timeout to come back down")
        with follower.client(timeout=4000) as c:
            t.eq(c.session.timeout, 4000, "sessions get what they ask for again")


def test_keys(t):
    """Heartbeat and election timeout are keys."""
    with Ensemble(t.server_class, count=2, settings={"electionTimeoutMs": 900, "heartbeatIntervalMs": 300}) as e:
        t.ok(e[1].metric(TIMEOUT) >= 900, "electionTimeoutMs")
        with e[1].client(timeout=400) as c:
            t.ok(c.session.timeout >= 9 * 300, "heartbeatIntervalMs bounds session timeouts")
        e[1].terminate()
        done = subprocess.run(e[1].command() + ["--set", "electionTimeoutMs=899"], capture_output=True, text=True,
                              timeout=60, check=False)
        t.ok(done.returncode != 0 and "at least 3 times heartbeatIntervalMs=300" in done.stderr, done.stderr)


def test_session_after_election(t):
    """A failed leader does not prolong sessions opened after the election.

    A leader that is paused is never known to be gone. Its own client's session, though opened first and with a
    shorter timeout, must outlast that of a client which it cannot have."""
    with Ensemble(t.server_class) as e:
        old = e.wait_whole()
        with old.client(timeout=9000) as first:
            first.must("create", "/of-the-old-leader", flags=EPHEMERAL)
            old.pause()
            leader = e.wait_whole()
            with leader.client(timeout=9100) as second:
                second.must("create", "/after-the-election", flags=EPHEMERAL)
            with leader.client(timeout=60000) as c:
                while c.err("get", "/after-the-election") == 0:
                    time.sleep(0.05)
                gone = c.must("get", "/")[1].pzxid
                wait_until(lambda: c.err("get", "/of-the-old-leader") != 0, "the older session to expire")
                t.ok(c.must("get", "/")[1].pzxid > gone, "the newer session expires first")
        old.resume()


class Stalling(Proxy):
    """Lets clients in, but passes nothing on from a request for /stalled, like a server whose writes wait."""

    def _to_server(self, client, server):
        with contextlib.suppress(OSError):
            while (data := client.recv(65536)) and b"/stalled" not in data:
                server.sendall(data)
            while client.recv(65536):
                pass
        with contextlib.suppress(OSError):
            server.shutdown(socket.SHUT_RDWR)


def test_unanswered_write(t):
    """The command gives up on a write that is never answered."""
    with t.server({"minSessionTimeout": 100}) as server, Stalling(server.address) as proxy:
        status, text = command.pando("-s", proxy.hosts, "--session", "9s", "--timeout", "3s", "set", "/stalled", "x")
        t.ok(status in (8, 9), "status %d: %s" % (status, text))  # 9 if the session has expired meanwhile
