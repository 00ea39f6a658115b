"""Ensembles with a member whose server id is 0."""

import os
import re
import subprocess

import pytest

import pandotest
from command import TOOL
from ensemble import Ensemble
from pandotest import wait_until

SETTINGS = {"reconfigEnabled": "true", "skipACL": "yes"}


def write_everywhere(t, e, path):
    for server in e.running():
        with server.client() as c:
            c.must("create", "%s-%d" % (path, server.number))
    for server in e.running():
        with server.client() as c:
            c.must("sync", "/")
            t.ok(all(c.err("get", "%s-%d" % (path, other.number)) == 0 for other in e.running()),
                 "server %d has every write" % server.number)


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("feature versions are pando's own")


def test_from_zero(t):
    """Members numbered from 0 lead, follow, resync and restart."""
    with Ensemble(t.server_class, count=2, settings=SETTINGS, start=False) as e:
        e.add(0)
        for server in e:
            server.start()
        e.make_lead(e[0])
        write_everywhere(t, e, "/led-by-0")
        t.eq((e[0].metric("zk_pando_server_id"), e[1].metric("zk_pando_leader")), (0, 0), "the ids in mntr")
        wait_until(lambda: re.search(r"server 0 .*term \d", e[1].stderr()), "a follower to log its leader")
        with e[1].client() as c:
            t.ok(c.must("get", "/zookeeper/config")[0].startswith(b"server.0="), "the member list")
        t.ok(e[1].metric("zk_pando_entry_level") >= 3, "older versions are locked out")
        e[0].kill9()
        e.wait_whole()
        write_everywhere(t, e, "/without-0")
        wait_until(lambda: "zk_pando_member_0_state\taway" in e.wait_leader().words("mntr"), "member 0 to be missed")
        status = subprocess.run([TOOL, "-s", e[1].hosts + "," + e[2].hosts, "status"], stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, check=False)
        t.ok(status.returncode != 0 and "server 0 " in status.stdout, "pando status: %r" % status.stdout)
        e[0].wipe()
        e[0].start()
        leader = e.wait_whole()
        write_everywhere(t, e, "/resynced")
        t.ok("zk_pando_member_0_state\tsynced" in leader.words("mntr"), "the leader's view of member 0")
        for server in e:
            server.terminate()
        # Neither member may start on the other's data.
        for number, other in ((0, 1), (1, 0)):
            os.remove(os.path.join(e[other].data, "myid"))
            done = subprocess.run(e[number].command() + ["--id", str(number), "--data", e[other].data],
                                  stderr=subprocess.PIPE, text=True, timeout=60, check=False)
            t.ok(done.returncode == 1 and "server %d" % other in done.stderr, "swapped data: %r" % done.stderr)
        for server in e:
            server.start()
        e.wait_whole()
        write_everywhere(t, e, "/restarted")
