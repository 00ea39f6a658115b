"""Commands whose exit status has to say what has happened."""

import contextlib
import fcntl
import itertools
import json
import pathlib
import re
import signal
import subprocess
import termios

import pytest

import command
import pandotest
import proxy
import zkwire
from command import Tool, expect, pando
from interloper import Interloper
from zkwire import ADMIN, ALL, CONTAINER, EPHEMERAL, NONODE, OK, OPEN_ACL, SEQUENTIAL

pytestmark = [pytest.mark.quick, pytest.mark.asan]

FAILED, USAGE = 1, 2
LARGE = 500000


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


def start(server, *words, **options):
    return subprocess.Popen([command.TOOL, *words], env=command.environment(server), **options)


def test_a_killed_dump_is_refused(t, server, client, tool):
    """Its lines have 64 bytes, so each page of a pipe would end with one."""
    paths = [f"/killed/{i:032}" for i in range(20000)]
    client.must("create", "/killed", b"x" * 33)
    for at in range(0, len(paths), 2000):
        client.must("multi", [("create", path, b"v") for path in paths[at:at + 2000]])
    whole = tool.must("dump", "--plain", "/killed").encode()
    with start(server, "dump", "--plain", "/killed", stdout=subprocess.PIPE) as dump:
        pandotest.wait_until(lambda: int.from_bytes(fcntl.ioctl(dump.stdout, termios.FIONREAD, bytes(4)), "little"),
                             "its first lines")
        dump.kill()
        dump.wait()
        part = dump.stdout.read()
    t.ok(whole.startswith(part) and len(part) < len(whole), "a part")
    file = pathlib.Path(server.folder, "part")
    file.write_bytes(part)
    tool.fails(FAILED, "the dump stopped early", "load", "--as", "/loaded", str(file))
    t.eq(client.err("exists", "/loaded"), NONODE, "nothing is loaded")
    tool.fails(0, "nodes are missing", "load", "--partial", "--as", "/loaded", str(file))
    t.eq(len(client.must("children", "/loaded")), part.count(b"\n") - 1, "with --partial, each whole line")


def test_a_mistyped_last_line_is_not_torn(tool):
    tool.fails(FAILED, "expected one JSON object", "load", "--partial", data=b'{"path":"/typo",}')


def test_revoke_waits_for_the_release(t, server, client, tool):
    client.must("create", "/kept")
    node = client.must("create", "/kept/" + 32 * "a" + "__lock__", b"me", OPEN_ACL, EPHEMERAL | SEQUENTIAL)
    tool.fails(FAILED, "has not been released", "--timeout", "2s", "revoke", "/kept")
    t.eq(client.must("get", node)[0], b"me", "the holder's id")
    with start(server, "--timeout", "10m", "revoke", "/kept", stdout=subprocess.PIPE) as revoke:
        pandotest.wait_until(lambda: client.must("get", node)[1].version == 4, "the request to end")
        client.must("delete", node)
        t.eq((revoke.stdout.read(), revoke.wait()), (b"", 0), "a late release")


def test_what_follow_has_copied_follows_the_source(t):
    with t.server() as old, t.server(command.AHEAD) as new, old.client() as source, new.client() as copy:
        for path in "/app", "/barrier", "/reused":
            source.must("create", path)
        copy.must("create", "/other")
        with start(new, "import", "--follow", old.hosts, stdout=subprocess.DEVNULL) as follow:
            t.eventually(lambda: copy.err("exists", "/reused") == OK, "it is copied")
            source.must("delete", "/reused")
            t.eventually(lambda: len(copy.must("children", "/zookeeper/followed/" + copy.must(
                "children", "/zookeeper/followed")[0])) == 2 and copy.err("exists", "/reused") == NONODE, "one goes")
            follow.send_signal(signal.SIGTERM)
        source.must("delete", "/barrier")
        copy.must("create", "/reused")
        with t.server() as third:
            expect(t, pando(new, "import", "--final", third.hosts), 0, "/barrier is not in the source")
        expect(t, pando(new, "import", "--final", old.hosts), 0, "match the source")
        t.eq(sorted(copy.must("children", "/")), ["app", "other", "reused", "zookeeper"], "the children of the root")
        t.eq(copy.err("exists", "/zookeeper/followed"), NONODE, "the record")
        last = json.loads(Tool(t, new).must("-o", "json", "history", "-n", "1").splitlines()[0])
        expect(t, pando(new, "undo", "--yes", last["id"]), 0)
        t.eq(copy.err("exists", "/barrier"), OK, "the record does not keep the import from being undone")


@pytest.mark.parametrize(("stored", "line"), [(None, {"data": ""}), (b"", {})], ids=["null", "no bytes"])
def test_an_empty_node_passes_over_a_container(t, client, tool, stored, line):
    top, acl = f"/container{len(line)}", [(ALL & ~ADMIN, "world", "anyone")]
    client.must("create", top, stored, acl, CONTAINER)
    lines = [{"path": top, "acl": ["world:anyone:cdrw"], **line}, {"path": top + "/next"}]
    status, _, said = tool.run("load", "--replace", data="\n".join(map(json.dumps, lines)).encode())
    t.eq((status, client.err("exists", top + "/next")), (0, OK), said)


class Rewriter(Interloper):
    """Acts before each of the first twenty syncs, and counts what the server sends."""

    received = 0

    def is_due(self, frame):
        self.left -= self.matches(frame)
        return self.matches(frame) and self.left > -20

    def _to_client(self, server, client):
        with contextlib.suppress(OSError):
            for frame in proxy.frames(server):
                self.received += len(frame)
                client.sendall(zkwire.frame(frame))
            client.shutdown(2)


def test_a_dump_fetches_an_old_value_once(t, server, client, tool):
    def rewrite():
        for _ in range(10):
            client.must("set", "/busy/z", b"n" * LARGE)

    client.must("create", "/busy")
    for name in *range(20), "z":
        client.must("create", f"/busy/{name}", b"n" * LARGE)
    with Rewriter(server, rewrite, op="sync") as link:
        lines = tool.must("-s", link.hosts, "dump", "/busy").splitlines()
    t.eq((len(lines), json.loads(lines[-1])["stat"]["version"]), (22, 10), "the nodes of its beginning")
    t.ok(link.received < 24 * LARGE, f"{link.received} bytes")


def test_a_dump_brings_back_large_values(t, server, client, tool):
    client.must("create", "/gone")
    for name in range(120):
        client.must("create", f"/gone/{name}", b"%d" % name + b"x" * LARGE)
    whole = tool.must("dump", "/gone")
    with Interloper(server, lambda: [client.must("delete", f"/gone/{i}") for i in range(1, 120)], op="get_acl") as link:
        t.ok(tool.must("-s", link.hosts, "dump", "/gone") == whole, "the same dump")
    t.eq(client.must("children", "/gone"), ["0"], "what is left")


def test_a_dump_fetches_small_old_values_together(t, server, client, tool):
    paths = [f"/drained/{i}" for i in range(2000)]
    client.must("multi", [("create", path, b"v") for path in ("/drained", *paths)])
    whole = tool.must("dump", "/drained")
    with proxy.Counter(server.address) as counter, Interloper(
            server, lambda: client.must("multi", [("delete", path) for path in paths]), op="sync", nth=2) as link:
        link.address = counter.listener.getsockname()
        t.ok(tool.must("-s", link.hosts, "dump", "/drained") == whole, "the same dump")
    t.ok(counter.requests < 2 * len(paths) + 100, f"{counter.requests} requests, of which two read each node")


def test_a_delete_counts_all_of_its_rounds(t, server, client):
    class Writer(Interloper):
        def is_due(self, frame):
            return b"/rounds/busy" in frame and b"/rounds/busy/" not in frame

    names = itertools.count()
    client.must("multi", [("create", path, b"") for path in ("/rounds", "/rounds/busy", "/rounds/busy/x",
                                                             *(f"/rounds/{i}" for i in range(11000)))])
    with Writer(server, lambda: client.must("create", f"/rounds/busy/{next(names)}")) as link:
        said = expect(t, pando(link, "--timeout", "3s", "delete", "-r", "/rounds"), 6, "stop its writers", "`undo`")
    t.ok(re.search(r"\b1[1-9],\d{3} of 1[1-9],\d{3} nodes were deleted", said), said)


def test_put_stores_no_dash_by_mistake(t, client, tool):
    tool.fails(USAGE, "put -f - /dash", "put", "/dash", "-", data=b"new\n")
    t.eq(client.err("exists", "/dash"), NONODE, "nothing is written")
    tool.must("put", "-f", "-", "/dash", data=b"-")
    t.eq(client.must("get", "/dash")[0], b"-", "a dash on purpose")


def test_a_deleted_limit_does_not_stop_mv(tool):
    tool.must("create", "/limited")
    tool.must("setquota", "-N", "5", "/limited")
    tool.fails(FAILED, "has a quota", "mv", "/limited", "/moved")
    tool.must("delquota", "-N", "/limited")
    tool.must("mv", "/limited", "/moved")
