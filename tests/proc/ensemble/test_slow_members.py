"""Members behind slow links catch up, a slow leader hands over, and a stranded joiner finds its ensemble."""

import os
import tempfile

import pytest

import built
from ensemble import Ensemble
from pandotest import wait_until
from roaming import Lost, Roamer
from slow_links import SMALL_LOG, SlowEnsemble, outgrow_log, preloaded
from variants import Variant

pytestmark = pytest.mark.no_asan
OPTIONS = {"group": None}
# They mostly wait, so they run side by side.
VARIANTS = [Variant(group, group=group) for group in ("snapshots", "disk", "distance", "bandwidth", "joiner")]

MBIT = 125000  # in bytes a second
INSTALLED, HANDS_OVER = "installed a snapshot", "transferring leadership"
# A busy test machine must cause no election, which would begin the transfer again.
STEADY = {**SMALL_LOG, "electionTimeoutMs": 2000}


def slow_ensemble(t, settings=None):
    return SlowEnsemble(t.server_class, built.DETOUR, 0, settings)


def catch_up(leader, member):
    zxid = wait_until(lambda: leader.metric("zk_pando_applied_index"), "the leader's zxid")
    wait_until(lambda: (member.metric("zk_pando_applied_index") or 0) >= zxid, "the member to catch up", pause=0.1)


def delivered(proxy):
    return sum(chunk.length for chunk in proxy.chunks)


def snapshot_size(proxy):
    return max(chunk.offset + chunk.length for chunk in proxy.chunks)


@pytest.mark.when(group="snapshots")
def test_narrow_link_under_load(t):
    """One snapshot is enough on a narrow link under load, and nothing is sent twice.

    The transfer is held back until the leader has written far more log than it would keep."""
    with slow_ensemble(t, STEADY) as e:
        member, proxy = e[3], e.proxy(e[3])
        leader = outgrow_log(e, member, 2)
        e.slow[3] = (0, MBIT / 8)
        member.start()
        wait_until(lambda: proxy.chunks, "the first chunk")
        recycled = leader.metric("zk_pando_log_recycled")
        with leader.client() as client:
            for _ in range(1300):  # each takes 4 KiB of log
                client.must("set", "/", b"small")
        e.slow[3] = (0, 4 * MBIT)
        catch_up(leader, member)
        t.eq(member.stderr().count(INSTALLED), 1, "snapshots")
        t.eq(delivered(proxy), snapshot_size(proxy), "bytes of chunks")
        wait_until(lambda: leader.metric("zk_pando_log_recycled") > recycled, "the log to shrink again")


@pytest.mark.when(group="snapshots")
def test_long_link_that_breaks(t):
    """A snapshot fills a long link, and resumes after a broken connection."""
    with slow_ensemble(t, STEADY) as e:
        member, proxy = e[3], e.proxy(e[3])
        leader = outgrow_log(e, member, 12)
        e.slow[3] = (0.05, 100 * MBIT)
        member.start()
        wait_until(lambda: delivered(proxy) > 6 << 20, "half of the snapshot")
        before = len(proxy.chunks)
        proxy.break_connections()
        catch_up(leader, member)
        t.ok(proxy.most_bytes_in_flight > max(chunk.length for chunk in proxy.chunks), "several chunks in flight")
        t.eq(len({chunk.transfer for chunk in proxy.chunks}), 1, "transfers")
        t.ok(all(chunk.offset > 1 << 20 for chunk in proxy.chunks[before:]), "it goes on where it was")
        t.ok(delivered(proxy) <= snapshot_size(proxy) + (4 << 20), "at most a window arrives twice")


def write_until_handed_over(t, e, leader, reason, value=b"small", at_once=1):
    term = leader.metric("zk_pando_term")
    with Roamer([leader.address], patience=10) as writer:
        def handed_over():
            try:
                writer.call(*[("set", "/", value)] * at_once)
            except Lost:
                pass
            return HANDS_OVER in leader.stderr() and e.leader() not in (None, leader)
        wait_until(handed_over, "another leader", patience=90, pause=0.05)
    t.ok(reason in leader.stderr(), "the old leader says why")
    t.ok(e.wait_whole().metric("zk_pando_term") > term, "a new term")
    t.ok(not any(HANDS_OVER in server.stderr() for server in e.others(leader)), "the others hand nothing over")


@pytest.mark.when(group="disk")
def test_slow_disk(t):
    """A leader with a slow disk hands over."""
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        control = os.path.join(folder, "control")
        before = preloaded(built.FAULTY_DISK, PANDO_FAULTS=control)
        with Ensemble(t.server_class, settings={"electionTimeoutMs": 2000}, before=before) as e:
            leader = e.wait_whole()
            with open(control, "w", encoding="ascii") as out:
                out.write("sync %s +400" % os.path.join(leader.data, "log"))
            write_until_handed_over(t, e, leader, "this server's disk is slow")


@pytest.mark.parametrize("shape, value, at_once", [
    pytest.param((0.2, 0), b"small", 1, id="a distant leader hands over", marks=pytest.mark.when(group="distance")),
    pytest.param((0, MBIT), bytes(10000), 10, id="a leader with narrow links hands over under load",
                 marks=pytest.mark.when(group="bandwidth")),
])
def test_slow_network(t, shape, value, at_once):
    with slow_ensemble(t, {"electionTimeoutMs": 2000}) as e:
        for server in e:
            server.start()
        leader = e.wait_whole()
        e.slow[leader.number] = shape
        write_until_handed_over(t, e, leader, "this server's network is slow", value, at_once)


@pytest.mark.when(group="joiner")
def test_stranded_joiner(t):
    """A stranded joiner moves to the ensemble that adds it.

    Server 2 joins server 1's ensemble. That is lost before it has made contact, and server 1 founds another."""
    settings = {"reconfigEnabled": "true", "standaloneEnabled": "false", "skipACL": "yes"}
    with Ensemble(t.server_class, count=2, settings=settings, start=False) as e:
        founder, joiner = e[1], e[2]
        founder.names = [1]
        founder.start()
        wait_until(founder.mode, "the first ensemble")
        joiner.start()
        wait_until(lambda: "has found its ensemble" in joiner.words("diag"), "server 2 to join")
        joiner.kill9()
        founder.kill9()
        founder.wipe()
        founder.start()
        wait_until(founder.mode, "the second ensemble")
        joiner.start()
        wait_until(lambda: "has found its ensemble" in joiner.words("diag"), "server 2 to keep its ensemble")
        with founder.client() as client:
            client.must("create", "/second")
            client.send("reconfig", "server.2=" + joiner.line(), None, None, -1)
            wait_until(lambda: joiner.mode() == "follower", "server 2 to follow", pause=0.1)
        t.ok("restarting to join that one" in joiner.stderr(), "the log")
        with joiner.client() as client:
            t.eq(client.err("get", "/second"), 0, "it has the second ensemble's tree")
