"""Pages of children from a real server: details, watches, ACLs and roles, and several threads that build one index."""


import pytest

import zkwire
from pandotest import Checks, Pandod
from roles import ANN_HASH, SETTINGS, run_as
from zkwire import NOAUTH, OK, PAGE_BY_SEQUENCE, PAGE_DATA, PAGE_REVERSE, PAGE_STAT, PAGE_WATCH_FIRST

pytestmark = pytest.mark.threads

DELETED, CHILDREN_CHANGED = 2, 4


def index_bytes(server: Pandod) -> int:
    return int(dict(line.split("\t") for line in server.word("mntr").splitlines())["zk_pando_child_index_bytes"])


@pytest.fixture(scope="module")
def server(t):
    with t.server({**SETTINGS, "ioThreads": 4}) as server:
        yield server


def test_details(t: Checks, server: Pandod) -> None:
    with server.client() as c:
        c.must("create", "/details")
        for name, data in ("b", None), ("a", b"one"), ("c", b""):
            c.must("create", "/details/" + name, data)
        page = c.must("children_page", "/details", flags=PAGE_DATA)
        t.eq(page.details, [(OK, *c.must("get", "/details/" + name)) for name in "abc"], "as getData")
        t.eq(page.stat, c.must("exists", "/details"), "the parent's Stat")
        page = c.must("children_page", "/details", flags=PAGE_STAT, limit=1)
        t.eq(page.details, [(OK, None, c.must("exists", "/details/a"))], "the Stat alone")
        for name in "abc":
            c.must("set", "/details/" + name, b"x" * 400000)
        page = c.must("children_page", "/details", flags=PAGE_DATA, max_bytes=1 << 30)
        t.eq((page.names, page.next, page.remaining), (["a", "b"], "b", 1), "the server's bound on bytes")
        t.eq(c.must("children_page", "/details", flags=PAGE_DATA, max_bytes=1).names, ["a"], "at least one child")


def test_refusals(t: Checks, server: Pandod) -> None:
    with server.client() as c:
        t.eq(c.err("children_page", "/none", True), zkwire.NONODE, "a missing parent")
        for bad in ({"limit": -1}, {"max_bytes": -1}, {"flags": 32}, {"marks": ["x" * 253]},
                    {"watch": True, "flags": PAGE_WATCH_FIRST}):
            t.eq(c.err("children_page", "/", **bad), zkwire.BADARGUMENTS, repr(bad))
        t.eq(c.call_raw(zkwire.OPS["children_page"], zkwire.body_watch("/")).err, -5, "a short body")
        c.must("create", "/none")
        t.eq(c.take_events(), [], "a refused request leaves no watch")


def test_watches(t: Checks, server: Pandod) -> None:
    with server.client() as c:
        c.must("create", "/line")
        line = [c.must("create", f"/line/{prefix}-lock-", flags=2) for prefix in "zyx"]
        c.must("children_page", "/line", flags=PAGE_BY_SEQUENCE | PAGE_REVERSE | PAGE_WATCH_FIRST,
               after="x-lock-0000000002")
        for path in line[:2]:
            c.must("delete", path)
        t.eq([event[:2] for event in c.take_events()], [(DELETED, line[1])], "only the predecessor is watched")
        c.must("children_page", "/line", True, prefix="other")
        c.must("delete", line[2])
        t.eq([event[:2] for event in c.take_events()], [(CHILDREN_CHANGED, "/line")], "a child watch")


def test_acls(t: Checks, server: Pandod) -> None:
    closed = zkwire.acl_world(zkwire.ALL & ~zkwire.READ)
    with server.client() as c:
        c.must("create", "/acl")
        c.must("create", "/acl/closed", b"secret", closed)
        c.must("create", "/acl/open", b"public")
        t.eq(c.err("children_page", "/acl/closed"), NOAUTH, "the parent needs READ")
        hidden, shown = c.must("children_page", "/acl", flags=PAGE_DATA | PAGE_WATCH_FIRST).details
        t.eq((hidden, shown[:2]), ((NOAUTH, None, (0,) * 11), (OK, b"public")), "data needs READ on the child")
        t.eq(c.must("children_page", "/acl", flags=PAGE_STAT).details[0][0], NOAUTH, "so does the Stat, as with exists")
        c.must("delete", "/acl/closed")
        t.eq(c.take_events(), [], "no watch on what may not be read")


def test_shared_index(t: Checks, server: Pandod) -> None:
    """Readers on all threads ask at once for indexes that do not exist yet, while a writer changes the children."""
    stable = sorted(f"{n * 7919 % 6000:x}" for n in range(6000))
    with server.client() as writer:
        writer.must("create", "/wide")
        writer.must("multi", [("create", "/wide/" + name) for name in stable[::2] + stable[1::2]])
        readers = [server.client() for _ in range(8)]
        for n, reader in enumerate(readers):
            writer.send("create", f"/wide/z{n}")
            reader.send("children_page", "/wide", flags=n % 2 * PAGE_BY_SEQUENCE, limit=2000)
            writer.send("delete", f"/wide/z{n}")
        for reader in readers:
            with reader:
                t.ok(reader.recv().value.names == stable[:2000], "the first page")
        writer.must("ping")
    t.ok(2 * 4 * 6000 <= index_bytes(server) <= 2 * 10 * 6000, "two indexes, shared")


def test_plain_ls(t: Checks, server: Pandod) -> None:
    """One getChildren, which is a snapshot and leaves no index."""
    names = sorted(str(n) for n in range(2100))
    with server.client() as c:
        c.must("multi", [("create", "/plain")] + [("create", "/plain/" + name) for name in names])
    before = index_bytes(server)
    t.ok(run_as(t, server.hosts, "ls /plain").split() == names, "all names, sorted")
    t.eq(index_bytes(server), before, "the size of the indexes")


def test_roles(t: Checks, server: Pandod) -> None:
    for line in ("create -p /app/child data", "access grant app r /app", "access bind app digest:ann:" + ANN_HASH,
                 "access grant top r /", "access bind top world:anyone", "access mode enforce"):
        run_as(t, server.hosts, line)
    with server.client() as c:
        page = c.must("children_page", "/zookeeper", flags=PAGE_DATA, prefix="access")
        t.eq([detail[:2] for detail in page.details], [(NOAUTH, None)], "a grant on / does not reveal the policy")
        page = c.must("children_page", "/zookeeper", flags=PAGE_STAT, prefix="access")
        t.eq(page.details[0][0], c.err("exists", "/zookeeper/access", True), "nor its Stat")
        run_as(t, server.hosts, "access delete top")
        t.eq([c.err("children_page", path) for path in ("/app", "/missing")], [NOAUTH] * 2, "without a role")
        c.must("auth", "digest", b"ann:secret")
        t.eq(c.must("children_page", "/app", flags=PAGE_DATA).details[0][:2], (OK, b"data"), "with one")


def test_exists_without_read(t: Checks) -> None:
    with t.server({"existsNeedsRead": "false"}) as server, server.client() as c:
        c.must("create", "/closed", b"", zkwire.acl_world(zkwire.WRITE))
        t.eq(c.must("children_page", "/", flags=PAGE_STAT, limit=1).details[0][0], OK, "the Stat")
