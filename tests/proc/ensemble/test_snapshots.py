#!/usr/bin/env python3
"""A member that needs one snapshot after another says what to do about it."""

import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(HERE, "../..", "lib/python")]

import pandotest  # noqa: E402
from ensemble import Ensemble, Member  # noqa: E402
from pandotest import wait_until  # noqa: E402
from roaming import Roamer  # noqa: E402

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


def repeated_snapshots(t: pandotest.Runner) -> None:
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


def main() -> None:
    runner = pandotest.Runner(*pandotest.arguments(__doc__))
    runner.run("repeated snapshots are reported with a remedy", repeated_snapshots)
    runner.finish()


if __name__ == "__main__":
    main()
