"""Writes as large as the configuration allows reach every member of an ensemble, without an election."""

import contextlib
import os
import subprocess
import zlib

import pytest

import pandotest
from ensemble import Ensemble
from variants import Variant

OPTIONS = {"slow_link": False}  # only the test that needs network namespaces
pytestmark = [pytest.mark.no_asan, pytest.mark.alone]
VARIANTS = [
    Variant("plain"),
    Variant("slow-link", slow_link=True),
]

SESSION_MS = 300000
# The state file is synced in slices, hundreds for each value, which takes minutes on a busy disk.
LARGE = {"jute.maxbuffer": "100m", "memoryBudgetBytes": "2g", "unsafeNoFsync": "yes"}


def value_of(mebibytes):
    return os.urandom(1 << 20) * mebibytes


def holds(t, server, path, value):
    with server.client(timeout=SESSION_MS) as client:
        client.must("sync", path)
        t.eq(zlib.crc32(client.must("get", path)[0]), zlib.crc32(value), f"{path} on server {server.number}")


def terms(e):
    return {server.metric("zk_pando_term") for server in e.running()}


def wait_long(condition, what):
    pandotest.wait_until(condition, what, patience=SESSION_MS / 1000, pause=0.2)


def catch_up(e, member):
    member.start()
    with contextlib.suppress(TimeoutError):  # wait_whole says why
        wait_long(member.mode, "the member to serve")
    e.wait_whole()


@pytest.fixture
def traffic_shaping(own_network):
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if subprocess.run(shaping("lo"), check=False).returncode != 0:
        pandotest.skip("this kernel cannot shape traffic")


@pytest.mark.when(slow_link=False)
def test_seventy_mebibytes(t):
    """70 MiB: directly, forwarded, from the log, to a member with small limits."""
    # Long timeouts, so that a loaded test machine causes no election; slow_link covers the timing.
    with Ensemble(t.server_class, settings={**LARGE, "electionTimeoutMs": 2000}, start=False) as e:
        small = e[3]
        small.own = {"jute.maxbuffer": 1048575, "maxReplyBytes": "128m", "logSegmentBytes": "4m"}
        for server in (e[1], e[2]):
            server.start()
        e.wait_leader()
        small.start()
        leader = e.wait_whole()
        follower = next(server for server in e.others(leader) if server is not small)
        before = terms(e)

        value = value_of(70)
        with leader.client(timeout=SESSION_MS) as client:
            client.must("create", "/large", value)
        holds(t, small, "/large", value)

        # forwarded by a follower, and later read back from the leader's log
        small.kill9()
        value = value_of(70)
        with follower.client(timeout=SESSION_MS) as client:
            client.must("set", "/large", value)
        catch_up(e, small)
        for server in e:
            holds(t, server, "/large", value)
        t.ok("installed a snapshot" not in small.stderr(), "it caught up from the log")
        t.eq(terms(e), before, "the term")
        t.ok(all("too slowly" not in server.stderr() for server in e), "no connection was dropped")


@pytest.mark.when(slow_link=False)
def test_in_a_snapshot(t):
    """70 MiB in a snapshot."""
    with Ensemble(t.server_class, settings={**LARGE, "logRetainBytes": 0, "electionTimeoutMs": 2000}) as e:
        leader = e.wait_whole()
        away = e.others(leader)[0]
        away.kill9()
        before = terms(e)
        value = value_of(70)
        with leader.client(timeout=SESSION_MS) as client:
            client.must("create", "/large", value)
            client.must("set", "/large", value)  # begins the second segment
        wait_long(lambda: leader.metric("zk_pando_log_recycled"), "the leader to drop the first segment")
        catch_up(e, away)
        t.ok("installed a snapshot" in away.stderr(), "it caught up from a snapshot")
        holds(t, away, "/large", value)
        t.eq(terms(e), before, "the term")


def shaping(device):
    return f"tc qdisc add dev {device} root tbf rate 32mbit burst 128k latency 50ms".split()


@pytest.mark.when(slow_link=True)
@pytest.mark.usefixtures("traffic_shaping")
def test_slow_link(t):
    """A write that takes longer than the election timeout.

    Each entry takes several election timeouts to arrive, and the heartbeats queue up behind it."""
    with Ensemble(t.server_class, settings=LARGE) as e:
        for server in e:
            subprocess.run(e.prefix(server.number) + shaping("wire"), check=True)
        leader = e.wait_whole()
        follower, other = e.others(leader)
        other.kill9()  # so that the leader's quorum depends on the busy connection
        before = terms(e)
        with follower.client(timeout=SESSION_MS) as client:
            client.must("create", "/large", value_of(8))
        t.eq(terms(e), before, "the term")
        t.eq(leader.mode(), "leader", "the old leader")
