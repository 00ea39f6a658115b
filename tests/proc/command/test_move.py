"""cp, mv and locks, which also work against ZooKeeper."""

import json
import threading

import pytest

from command import TOOL, Tool, expect
from variants import Variant
from zkwire import ALL, EPHEMERAL, OPEN_ACL, READ

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]

FAILED, USAGE, NO_NODE, EXISTS, CONFLICT, NOT_EMPTY, DENIED, REFUSED = 1, 2, 3, 4, 5, 6, 7, 10
SEQUENTIAL = 2


def read(client, path):
    """(data, ACL, {name: the same}), or None."""
    if client.err("exists", path) != 0:
        return None
    return (client.must("get", path)[0], client.must("get_acl", path)[0],
            {name: read(client, path + "/" + name) for name in client.must("children", path)})


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxSessionTimeout": 600000}) as server:
        yield server


@pytest.fixture(scope="module")
def client(server):
    with server.client(timeout=600000) as client:
        yield client


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_copies_and_moves(t, tool, client):
    client.must("create", "/a", None)
    client.must("create", "/a/queue", b"\xff\0", [(ALL, "ip", "127.0.0.1")])
    names = [client.must("create", "/a/queue/n-", b"", OPEN_ACL, SEQUENTIAL) for _ in range(3)]
    client.must("delete", names[0])
    want = read(client, "/a")
    for status, says, *words in [(NOT_EMPTY, "use -r", "cp", "/a", "/b"), (USAGE, "within", "mv", "/a", "/a/b"),
                                 (USAGE, "within", "mv", "/", "/b"), (EXISTS, "exists", "mv", "/a/queue", "/a"),
                                 (NO_NODE, "parent", "mv", "/a", "/b/c"), (NO_NODE, "no such", "mv", "/x", "/b"),
                                 (USAGE, "own", "mv", "/zookeeper/quota", "/b")]:
        tool.fails(status, says, *words)
    t.eq(tool.must("mv", "-n", "/a", "/b"), "4 nodes would be moved to /b in 1 transaction\n", "a dry run")
    tool.must("cp", "-r", "/a", "/b")
    tool.must("mv", "/b", "/c")
    t.eq([read(client, path) for path in ("/a", "/b", "/c")], [want, None, want], "the trees")
    t.eq(client.must("exists", "/c").czxid, client.must("exists", "/").pzxid, "created and deleted at once")
    t.eq(client.must("create", "/c/queue/n-", b"", OPEN_ACL, SEQUENTIAL), "/c/queue/n-0000000003", "the counter")
    client.must("create", "/fixed")
    client.must("create", "/fixed/x")
    client.must("set_acl", "/fixed", [(READ, "world", "anyone")])
    tool.fails(DENIED, "/fixed", "mv", "/fixed/x", "/x")
    t.eq(read(client, "/x"), None, "no half of a move")


def test_splits_only_when_told(t, tool, client):
    client.must("create", "/large")
    for i in range(5):
        client.must("create", "/large/%d" % i, bytes([i]) * 400000)
    want = read(client, "/large")
    tool.fails(REFUSED, "--split", "mv", "/large", "/moved")
    t.eq(tool.json("mv", "--split", "/large", "/moved")["transactions"], 3, "the transactions")
    t.ok((read(client, "/large"), read(client, "/moved")) == (None, want), "the trees")


def test_loses_no_write(t, tool, client):
    client.must("create", "/busy", b"0")
    written, stop = [0], threading.Event()

    def write():
        while not stop.is_set() and client.err("set", "/busy", b"%d" % (written[0] + 1)) == 0:
            written[0] += 1
    writer = threading.Thread(target=write)
    writer.start()
    status = tool.run("mv", "/busy", "/quiet")[0]
    stop.set()
    writer.join()
    t.ok(status in (0, CONFLICT), status)
    t.eq(read(client, "/busy" if status else "/quiet")[0], b"%d" % written[0], "the last write")


def test_locks(t, tool, client):
    t.eq(tool.must("locks"), "no locks\n", "at first")
    for path in ("/app", "/app/locks", "/app/pool", "/app/pool/leases", "/app/pool/locks"):
        client.must("create", path)
    for path, name in [("locks/x-lock-", b"ann"), ("locks/y-lock-", b"bob"), ("pool/leases/a-lease-", b"__REVOKE__"),
                       ("pool/leases/b-lease-", b"b"), ("pool/locks/c-lock-", b"c"), ("pool/leases/c-lease-", b"c")]:
        client.must("create", "/app/" + path, name, OPEN_ACL, EPHEMERAL | SEQUENTIAL)
    rows = [json.loads(line) for line in tool.must("-o", "json", "locks").splitlines()]
    t.eq([(row["path"], row["holders"], row["waiters"], row["id"]) for row in rows],
         [("/app/locks", 1, 1, "ann"), ("/app/pool", 2, 1, "(asked to release)")], "a lock and a semaphore")
    tool.fails(CONFLICT, "contender", "mv", "/app", "/other")
    t.ok("not kept: 6 ephemeral nodes" in tool.must("cp", "-r", "/app", "/other"), "a copy has no locks")
    expect(t, tool.answering("n", "delete", "-r", "/app"), FAILED, "two holders")
    t.eq(tool.must("count", "/app"), "10\n", "nothing was deleted")
    tool.fails(CONFLICT, "two holders", "delete", "-r", "/app")
    tool.must("delete", "-r", "--force", "/app")
    listed = tool.must("service", "register", "/services", "web", "80", "--", TOOL, "locks", "/services")
    t.ok("no locks" in listed, "a service's instance is no lock")
