"""history and undo beside a service that takes locks on many paths."""

import json

import pytest

import zkwire
from command import Tool

PERSISTENT, EPHEMERAL, CONTAINER = 0, 1, 4
ADMIN = 16
AT_ONCE = 20


def take_locks(client, numbers, parent_kind):
    for first in numbers[::AT_ONCE]:
        paths = [f"/app/locks/{first + i}" for i in range(AT_ONCE)]
        requests = [client.encode("create", path, flags=parent_kind) for path in paths]
        requests += [client.encode("create", path + "/lock-1", flags=EPHEMERAL) for path in paths]
        requests += [client.encode("delete", path + "/lock-1") for path in paths]
        client.send_bytes(b"".join(requests))
        assert not any(client.recv().err for _ in requests)


def received(server):
    return int(server.word("mntr").split("zk_packets_received")[1].split()[0])


@pytest.mark.parametrize("parent_kind", [
    pytest.param(CONTAINER, id="parents as Curator makes them"),
    pytest.param(PERSISTENT, id="parents as kazoo makes them"),
])
def test_locks_are_not_fetched(t, parent_kind):
    with t.server({"unsafeNoFsync": "yes"}) as server, server.client(timeout=40000) as client:
        tool = Tool(t, server)
        tool.must("create", "/app", "a")
        tool.must("create", "/app/config", "right")
        client.must("create", "/app/locks")
        client.must("create", "/app/early")
        tool.must("set", "/app/config", "wrong")
        take_locks(client, range(25000), parent_kind)
        client.must("create", "/app/early/lock-1", flags=EPHEMERAL)
        client.must("create", "/app/early/secret", flags=EPHEMERAL, acl=zkwire.acl_world(ADMIN))
        before = received(server)
        lines = map(json.loads, tool.run("-o", "json", "history", "/app")[1].splitlines())
        requests = received(server) - before
        t.eq([(line["verb"], line["path"]) for line in lines],
             [("set", "/app/config"), ("create", "/app/config"), ("create", "/app")], "no parent of a lock is listed")
        t.ok(requests < 45, f"{requests} requests, where all changes would fill 75 pages")
        t.eq((tool.run("undo", "-y", "/app")[0], tool.must("get", "/app/config")), (0, "right"), "the undo")


def test_a_parent_is_made_twice(t):
    """A cleaner removes the empty parent just before the lock is taken."""
    with t.server() as server, server.client(timeout=40000) as client:
        tool = Tool(t, server)
        tool.must("create", "-p", "/app/locks", "a")
        client.must("create", "/app/locks/0")
        tool.must("delete", "/app/locks/0")
        take_locks(client, range(AT_ONCE), PERSISTENT)
        lines = map(json.loads, tool.must("-o", "json", "history", "/app").splitlines())
        t.eq([line.get("verb") for line in lines], ["delete", "create"], "what is listed")
