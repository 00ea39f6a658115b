"""The servers of an ensemble are restarted one by one in good order, or its leaders killed,
while a program writes. Callers of libpando see no failed request, and each write happens once. The longest time
between two successes is printed; with --set kazoo=True, how kazoo fares as well.

In the variant upgrade, the members begin as the last release."""

import os
import subprocess
import threading
import time

import pytest

import built
import ensemble
import releases
from variants import Variant

OPTIONS = {
    "kazoo": False,  # tell how kazoo fares, too
    "upgrade": False,  # from the last release
}
VARIANTS = [
    Variant("plain"),
    Variant("upgrade", upgrade=True),
]
PROGRAM = built.target("tests/client/client_steady")


class Kazoo(threading.Thread):
    """The same with kazoo, which leaves it to its caller to try again."""

    def __init__(self, hosts):
        super().__init__(daemon=True)
        from kazoo.client import KazooClient  # pylint: disable=import-outside-toplevel
        self.client = KazooClient(hosts, timeout=10)
        self.client.start()
        self.client.create("/kazoo")
        self.stop = threading.Event()
        self.good = self.bad = 0
        self.gap = 0.0

    def run(self):
        last = time.monotonic()
        while not self.stop.wait(0.001):
            try:
                self.client.set("/kazoo", b"steady")
            except Exception:  # pylint: disable=broad-except
                self.bad += 1
                continue
            now = time.monotonic()
            self.good, self.gap, last = self.good + 1, max(self.gap, now - last), now

    def end(self):
        self.stop.set()
        self.join()
        self.client.stop()
        print("# kazoo: %d writes, %d failed, longest time without one %.0f ms"
              % (self.good, self.bad, self.gap * 1000))


def in_order(t, e):
    for server in e:
        t.eq(server.terminate(), 143 if t.real else 0, "an orderly end")
        server.start()
        e.wait_whole()


def by_force(_, e):
    for _ in range(5):
        leader = e.wait_whole()
        leader.kill9()
        e.wait_leader()
        leader.start()


def each_writes_for_all(t, e):
    for writer in e:
        with writer.client() as client:
            data = os.urandom(8)
            client.must("create", "/" + data.hex(), data)
        for reader in e:
            with reader.client() as client:
                client.must("sync", "/")
                t.eq(client.must("get", "/" + data.hex())[0], data, f"from {writer.number} to {reader.number}")


def upgrade(t, e):
    """While they are mixed, each release leads the other, and brings a restarted member of it up to date."""
    for server in e:
        server.terminate()
        server.path = t.server_class.path
        server.start()
        for leader in {member.path: member for member in e}.values():
            e.make_lead(leader)
            each_writes_for_all(t, e)


@pytest.mark.parametrize("restart", [
    pytest.param(upgrade, marks=pytest.mark.when(upgrade=True)),
    pytest.param(in_order, id="rolling restart: callers of libpando see no failed request, and each write happens once",
                 marks=pytest.mark.when(upgrade=False)),
    pytest.param(by_force, id="kill -9 of the leader: the same", marks=pytest.mark.when(upgrade=False)),
])
def test_callers_see_no_failure(t, restart):
    with ensemble.Ensemble(t.server_class, start=False) as e:
        if restart is upgrade:
            e.use_release(releases.pandod(t))
        e.mend()
        kazoo = Kazoo(e.hosts) if t.options.kazoo else None
        with subprocess.Popen([PROGRAM, e.hosts, "/steady"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as steady:
            t.eq(steady.stdout.readline(), b"goes\n", "it writes")
            if kazoo:
                kazoo.start()
            restart(t, e)
            out, said = steady.communicate()
        if kazoo:
            kazoo.end()
        good, bad, version, gap_ms = map(int, out.split())
        print("# libpando: %d writes, %d failed, longest time without one %d ms" % (good, bad, gap_ms))
        if t.real:
            t.ok(good <= version <= good + bad, "%d writes, %d in doubt, version %d" % (good, bad, version))
        else:
            t.eq((bad, version), (0, good), "failed writes, version: %s" % said.decode())
