"""Wall clocks that are wrong, jump, or differ between members, and hosts that are suspended."""

import subprocess
import time

import pytest

import pandotest
import zkwire
from command import TOOL
from pandotest import wait_until
from shifted_clocks import ShiftedClocks

pytestmark = pytest.mark.no_asan

YEAR = 365 * 24 * 3600
HOUR_MS = 3600 * 1000
SETTINGS = {"znode.container.checkIntervalMs": 50}


class Shifted(ShiftedClocks):
    def __init__(self, t, settings=None):
        super().__init__(t, {**SETTINGS, **(settings or {})})

    def at_level_3(self):
        wait_until(lambda: self.wait_whole().metric("zk_pando_entry_level") >= 3, "feature version 3")
        return self.wait_whole()


def years_off(server, path):
    """Creates a node, and returns how far its ctime is from the true time."""
    with server.client() as c:
        c.must("create", path)
        return round((c.must("get", path)[1].ctime / 1000 - time.time()) / YEAR)


def exists(server, path):
    with server.client() as c:
        c.must("sync", "/")
        return c.err("get", path) == 0


def create_ttl(server, path, ttl):
    with server.client() as c:
        c.must("create_ttl", path, ttl=ttl)


def sweep(server):
    """Waits until a node that is created now has expired, so the leader has looked at all older ones."""
    create_ttl(server, "/short", 100)
    wait_until(lambda: not exists(server, "/short"), "a short TTL to expire")


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("elapsed time is pando's own")


def test_jumps(t):
    """TTLs ignore jumps of the wall clock, and Stats follow them."""
    with Shifted(t) as e:
        leader = e.at_level_3()
        create_ttl(leader, "/hour", HOUR_MS)
        for step, years in enumerate((1, 0, -1, 0)):
            create_ttl(leader, "/across", 500)
            e.shift(leader, years * YEAR)
            t.eq(years_off(leader, "/n%d" % step), years, "ctime follows the clock")
            wait_until(lambda: not exists(leader, "/across"), "a TTL to expire across the jump")
            sweep(leader)
            t.ok(exists(leader, "/hour"), "a long TTL survives a clock %d years off" % years)
        t.ok("the system clock jumped forward by %d s" % YEAR in leader.stderr(), "the log")
        for server in e:
            server.terminate()
            checked = subprocess.run([server.path, "--check-data", server.data], capture_output=True, check=False)
            t.eq(checked.returncode, 0, "--check-data: %r" % checked.stdout)
        for server in e:
            e.shift(server, 2 * YEAR)
            server.start()
        leader = e.wait_whole()
        sweep(leader)
        t.ok(exists(leader, "/hour"), "it survives a restart two years later")
        with leader.client() as c:
            t.eq(round((c.must("get", "/n0")[1].ctime / 1000 - time.time()) / YEAR), 1, "stored Stats stay")


def test_skew(t):
    """Skew between members is reported."""
    def status():
        done = subprocess.run([TOOL, "-s", e.hosts, "status"], capture_output=True, text=True,
                              check=False)
        return done.returncode, done.stdout

    with Shifted(t) as e:
        leader = e.wait_whole()
        wrong = e.others(leader)[0]
        t.ok("skew" not in status()[1], "nothing is reported while the clocks agree")
        e.shift(wrong, -3600)
        wait_until(lambda: "clock skew: server %d is 3600 s behind" % wrong.number in leader.stderr(), "the warning")
        t.eq(round(leader.metric("zk_pando_clock_skew_ms") / HOUR_MS), 1, "the metric")
        code, text = status()
        t.ok(code == 0 and "clock skew: server %d is 3600 s behind the leader" % wrong.number in text, text)
        e.shift(wrong, 0)
        wait_until(lambda: "no more clock skew" in leader.stderr(), "the all-clear")


def test_suspended(t):
    """The time of a suspend counts as time without a leader."""
    with Shifted(t) as e:
        sleeper = e.others(e.wait_whole())[0]
        client = sleeper.client(timeout=600000)
        for server in e.others(sleeper):
            server.kill9()
        client.must("exists", "/")
        e.suspend(sleeper, 3600)
        try:
            client.must("exists", "/")
            t.ok(False, "a client is answered whose session may have expired during the suspend")
        except (OSError, zkwire.Closed):
            pass
        for server in e.others(sleeper):
            server.start()
        e.make_lead(sleeper)
        sweep(sleeper)
        t.eq(sleeper.terminate(), 0, "its timers go on working")
