"""What a cache asks the server, counted there. It reads nothing again when the connection is
back."""

import re

import pytest

import built
from command import expect, pando
from programs import PATIENCE, Member

pytestmark = pytest.mark.no_asan
PROGRAM = built.target("tests/recipes/recipes_member")

NODES = 500


def requests(server):
    return int(re.search(r"Received: (\d+)", server.word("srvr"))[1])


@pytest.fixture
def program():
    return PROGRAM


def test_cache(t, program):
    """A cache reads nothing again."""
    with t.server() as server:
        with server.client() as c:
            for path in ["/recipe", "/recipe/cache"] + ["/recipe/cache/%d" % i for i in range(NODES)]:
                c.must("create", path)
        member = Member(program, server.hosts, "cache")
        try:
            t.ok(member.output.wait_line(lambda line: line == "ready", PATIENCE), "all is read")
            before = requests(server)
            t.ok(before > NODES, "which takes many requests: %d" % before)
            server.kill9()
            server.start()
            with server.client() as c:
                c.must("set", "/recipe/cache/7", b"x")
            t.ok(member.output.wait_line(lambda line: line == "changed", PATIENCE), "a change behind that")
            t.ok(requests(server) < 50, "takes a few: %d" % requests(server))
        finally:
            member.kill()


def test_new_lock(t):
    """A lock on a new key takes two entries."""
    def cost(path):
        before = requests(server), c.call("sync", "/").zxid
        expect(t, pando(server, "lock", path, "--", "true"), 0)
        return requests(server) - before[0], c.call("sync", "/").zxid - before[1]
    with t.server({"znode.container.checkIntervalMs": 600000}) as server, server.client(timeout=600000) as c:
        new, again = cost("/keys/new"), cost("/keys/new")
        t.eq(new, again, "requests and entries, whether or not the directory exists")
        t.eq(new[1], 4, "the session's two entries, and the lock's two")
