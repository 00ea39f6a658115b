"""A member that needs one snapshot after another says what to do about it."""


import pytest

import pandotest
from ensemble import Ensemble, Member
from pandotest import wait_until
from roaming import Roamer

pytestmark = pytest.mark.no_asan

SETTINGS = {"stateIntervalMs": 20, "logSegmentBytes": 1200000, "logRetainBytes": 0, "jute.maxbuffer": 100000}
INSTALLED, ADVICE = "installed a snapshot", "raise logRetainBytes"


def outrun(e: Ensemble, member: Member, segments: int) -> None:
    """Pauses the member while the others recycle that many log segments, and waits until it has caught up."""
    member.pause()
    e.wait_missed(member)
    leader = e.wait_leader()
    goal = (leader.metric("zk_pando_log_recycled") or 0) + segments
    with Roamer([server.address for server in e.running()]) as writer:
        while (leader.metric("zk_pando_log_recycled") or 0) < goal:
            writer.must(("set", "/", b"x" * 90000))
    member.resume()
    wait_until(lambda: e.wait_leader().metric("zk_pando_member_%d_lag" % member.number) == 0, "the member to catch up")


def test_repeated_snapshots(t: pandotest.Checks) -> None:
    """Repeated snapshots are reported with a remedy."""
    with Ensemble(t.server_class, settings=SETTINGS) as e:
        member = e.others(e.wait_whole())[0]
        for segments in (8, 8, 32, 32, 64):  # the member's socket may have buffered the first few
            outrun(e, member, segments)
            if member.stderr().count(INSTALLED) >= 2:
                break
        member.terminate()
        installed = member.stderr().count(INSTALLED)
        t.ok(installed >= 2, "it needed more than one snapshot")
        t.eq(member.stderr().count(ADVICE), installed - 1, "warnings, of which the first snapshot gets none")
