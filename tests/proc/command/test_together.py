"""Barriers and slots whose users crash, restart or disagree."""

import contextlib
import json
import subprocess

import pytest

from command import NO_SERVER, PATIENCE, TOOL, environment, expect, pando
from jobs import SESSION, SETTINGS, children, until
from logins import SUPER_DIGEST, digest_id
from programs import Service
from zkwire import EPHEMERAL

EXISTS = 4


class Worker(Service):
    """Its job prints "in" with any slot, and runs until finish()."""

    def __init__(self, server, line):
        super().__init__([TOOL, "--session", SESSION, *line.split(), "--", "sh", "-c", "echo in $PANDO_SLOT; exec cat"],
                         stdin=subprocess.PIPE, env=environment(server))

    def starts(self):
        return self.output.wait_line(lambda line: line.startswith("in"), PATIENCE)

    def finish(self):
        self.process.stdin.close()

    def result(self):
        self.output.thread.join(PATIENCE)
        return self.process.wait(PATIENCE), self.output.text()


def finish_all(*workers):
    for worker in workers:
        worker.starts()
        worker.finish()
    return [worker.result() for worker in workers]


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS | {"znode.container.checkIntervalMs": 100}) as server:
        yield server


@pytest.fixture
def start(server):
    with contextlib.ExitStack() as stack:
        def start(line):
            worker = stack.enter_context(Worker(server, line))
            stack.callback(worker.finish)
            return worker
        yield start


def test_nested_barriers(t, server):
    with server.client() as c:
        expect(t, pando(server, "barrier", "set", "/deploy/db"), 0)
        created = c.must("exists", "/deploy").czxid
        expect(t, pando(server, "barrier", "set", "/deploy"), EXISTS if t.real else 0)
        for verb, path in ("lift", "/deploy/db"), ("set", "/later/a/b"), ("lift", "/later/a/b"):
            expect(t, pando(server, "barrier", verb, path), 0)
        until("containers have been deleted", lambda: "later" not in children(server, "/"))
        if not t.real:
            t.eq(c.must("exists", "/deploy").czxid, created, "the barrier stays")
        for path in "/outer", "/outer", "/outer/inner", "/outer":
            expect(t, pando(server, "barrier", "set", path), 0)
        c.must("create", "/owned", flags=EPHEMERAL)
        expect(t, pando(server, "barrier", "set", "/owned"), 0)
        c.must("create_ttl", "/timed", ttl=600000)
        expect(t, pando(server, "barrier", "set", "/timed"), 0)


def expire(server, path, names):
    """Does to these participants what the end of their sessions would."""
    with server.client() as c:
        for name in names:
            c.must("delete", path + "/" + name)


def test_lost_participants(t, server, start):
    killed, expired = start("barrier join /round 4"), start("barrier join /round 4")
    until("two wait", lambda: len(children(server, "/round")) == 2)
    lost = children(server, "/round")
    others = start("barrier join /round 4"), start("barrier join /round 4")
    t.ok(all(one.starts() for one in (killed, expired, *others)), "all start")
    killed.kill()
    expire(server, "/round", lost)
    for result in finish_all(*others):
        expect(t, result, 1, "2 participants were lost")
    expect(t, *finish_all(expired), NO_SERVER, "count it as lost")
    t.eq(pando(server, "barrier", "join", "/round", 1), (0, ""), "the next round")


def test_a_restarted_waiter(t, server, start):
    first = start("barrier join --id ann /restart 3")
    ghost = until("it waits", lambda: children(server, "/restart"))
    first.kill()
    ann, bob = start("barrier join --id ann /restart 3"), start("barrier join --id bob /restart 3")
    t.ok(ann.starts() and bob.starts(), "the round starts")
    expire(server, "/restart", ghost)
    texts = [expect(t, result, 1, "1 participant was lost") for result in finish_all(ann, bob)]
    t.eq(['already joined as "ann"' in text for text in texts], [True, False], "who warns")
    for result in finish_all(*(start("barrier join --id ann /restart 3") for _ in range(3))):
        expect(t, result, 0)


def test_beside_one_that_does_not_track(t, server, start):
    with server.client() as c:
        c.must("create", "/older")
        c.must("create", "/older/stands-0", flags=EPHEMERAL)
        ours = start("barrier join /older 2")
        ours.starts()
        c.close_session()
    expect(t, *finish_all(ours), 0)


class Shards:
    """Starts each worker once the previous one has its place."""

    def __init__(self, server, start, path):
        self.server, self.start, self.path = server, start, path

    def _start(self, number):
        return self.start(f"semaphore --slot {self.path} {number}")

    def _waiters(self):
        return set(children(self.server, self.path + "/locks"))

    def holder(self, t, number, slot):
        worker = self._start(number)
        t.eq(worker.starts(), f"in {slot}", "its slot")
        until("it has left the queue", lambda: not self._waiters())
        return worker

    def standby(self, number):
        before = self._waiters()
        worker = self._start(number)
        until("it waits", lambda: self._waiters() - before)
        return worker


def stop(worker):
    worker.process.terminate()
    return worker.result()[1]


def test_raising_the_number(t, server, start):
    shards = Shards(server, start, "/more")
    old = [shards.holder(t, 2, 0), shards.holder(t, 2, 1)]
    t.ok("allows" not in stop(shards.standby(2)), "no warning while all agree")
    standby, new = shards.standby(2), [shards.standby(4), shards.standby(4)]
    t.eq(sorted(children(server, "/more")), ["leases", "locks"], "Curator's layout")
    stop(standby)
    t.eq([one.starts() for one in new], ["in 2", "in 3"], "the new slots")
    for one in new:
        t.eq(one.output.text().count("allows 4 at once, but another contender allows 2"), 1, "warnings")
    for slot in 1, 0:
        stop(old[slot])
        shards.holder(t, 4, slot)


def test_lowering_the_number(t, server, start):
    shards = Shards(server, start, "/fewer")
    old, new = [shards.holder(t, 4, slot) for slot in range(4)], []
    for holder in reversed(old):
        new.append(shards.standby(2))
        stop(holder)
        if holder is old[1]:
            t.eq(new[0].starts(), "in 1", "the first slot that passes on")
    t.eq(new[1].starts(), "in 0", "the other")
    t.ok("allows 2 at once, but another contender allows 4" in new[0].output.text(), "the warning")


def test_revoking_one_slot(t, server, start):
    shards = Shards(server, start, "/move")
    stays, moves, standby = shards.holder(t, 2, 0), shards.holder(t, 2, 1), shards.standby(2)
    nodes = [line.split()[-1] for line in expect(t, pando(server, "holders", "/move"), 0).splitlines()]
    if not t.eq(pando(server, "revoke", nodes[-1])[0], 1, "a waiter is refused"):
        return
    expect(t, pando(server, "revoke", nodes[1]), 0)
    t.eq(standby.starts(), "in 1", "the shard moves")
    t.eq(["revoked" in stop(one) for one in (stays, moves, standby)], [False, True, False], "who was asked")


def test_beside_springs_instances(t, server):
    spring = "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance"
    register = "service register /spring web 80 --payload".split()
    t.eq(pando(server, *register, '{"zone":"a"}', "--", "true"), (0, ""), "without Spring's instances")
    with server.client() as client:
        expect(t, pando(server, "create", "-p", "/springs/web"), 0)
        for status in "UP", "up", "", "OUT_OF_SERVICE", "DOWN":
            payload = {"@class": spring, "metadata": {"instance_status": status}}
            client.must("create", "/springs/web/i" + status, json.dumps(
                {"name": "web", "id": "i" + status, "address": "h", "port": 1, "payload": payload}).encode())
    t.eq(pando(server, "service", "list", "/springs"), (0, "web h:1 i\nweb h:1 iUP\nweb h:1 iup\n"), "in service")
    register[2] = "/springs"
    expect(t, pando(server, *register, '{"zone":"a"}', "--", "true"), 0, "Spring Cloud", spring)
    t.eq(pando(server, *register, json.dumps({"@class": spring}), "--", "true"), (0, ""), "with Spring's class")
    t.eq(pando(server, *register[:-1], "--", "true"), (0, ""), "without a payload")


@pytest.mark.when(zookeeper=False)
def test_without_the_right_to_write(t):
    """A barrier without the right to write."""
    with t.server(SETTINGS | {SUPER_DIGEST: digest_id("super:secret")}) as server:
        for line in "grant jobs rcd /", "bind jobs world:anyone", "mode enforce":
            expect(t, pando(server, "access", *line.split(), PANDO_AUTH="digest:super:secret"), 0)
        with Worker(server, "barrier join /round 2") as one, Worker(server, "barrier join /round 2") as other:
            t.eq([status for status, _ in finish_all(one, other)], [0, 0], "the round ends")
        for _ in range(4):  # either may come first by name
            with Worker(server, "--auth digest:super:secret barrier join /mixed 2") as writer, \
                    Worker(server, "barrier join /mixed 2") as other:
                t.eq([status for status, _ in finish_all(writer, other)], [0, 0], "beside one that may write")
