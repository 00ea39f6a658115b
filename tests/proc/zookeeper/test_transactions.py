"""Transactions through the pando command, under roles, and at the server's limits."""

import contextlib
import signal
from typing import Any

import pytest

from behaviour.limits import SYSTEMERROR
from behaviour.once import Once, results
from behaviour.transactions import create_all, run
from command import Tool
from roles import ANN, ROOT, SETTINGS, confine_ann, run_as
from zkwire import BADARGUMENTS, EPHEMERAL, NOAUTH, NONODE, OK, Closed, Malformed

NODE_BYTES = 1000000
PATIENT_MS = 40000


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        yield server


def test_create_and_delete(t: Any, server: Any) -> None:
    tool = Tool(t, server)
    tool.must("create", "-p", "/a/b/c", "x")
    t.eq(tool.json("stat", "/a")["czxid"], tool.json("stat", "/a/b/c")["czxid"], "one transaction")
    tool.must("check", "--absent", "/none")
    tool.fails(4, "/a: the node exists", "check", "--absent", "/a")
    tool.fails(6, "nothing was deleted", "delete", "-r", "--limit", "2", "/a")
    tool.fails(6, "the subtree is above --limit", "delete", "-rn", "--limit", "2", "/a")
    t.eq(tool.must("delete", "-rn", "--limit", "3", "/a"), "/a\n/a/b\n/a/b/c\n", "a dry run within the limit")
    tool.fails(2, "need -r", "delete", "--atomic", "/a")
    tool.must("delete", "-rf", "--atomic", "/none")
    with server.client() as c:
        c.must("add_watch", "/a", 1)
        tool.must("delete", "-r", "/a")
        c.must("sync", "/")
        t.eq((len(c.events), len({event.zxid for event in c.events})), (3, 1), "deleted in one transaction")
        c.must("create", "/e", flags=EPHEMERAL)
        tool.fails(1, "/e/x: the parent is ephemeral", "create", "-p", "/e/x/y/z")
        create_all(c, ["/wide"] + ["/wide/%d" % i for i in range(10000)])
    tool.fails(6, "10,000 nodes", "delete", "-r", "--atomic", "/wide")
    tool.fails(6, "10,000 nodes", "delete", "-rn", "--atomic", "/wide")
    tool.must("delete", "-r", "/wide")
    tool.fails(3, "no such node", "delete", "-r", "/wide")


def test_multi(t: Any, server: Any) -> None:
    tool = Tool(t, server)
    claim = b"if absent /m/owner\nthen\ncreate -p /m/owner ann\nelse\nget /m/owner\nls /m\nget /none\n"
    t.eq(tool.must("multi", data=claim), "then\ncreate /m/owner\n", "the first time")
    t.eq(tool.fails(5, "line 1: the condition on /m/owner does not hold; the else branch ran", "multi", data=claim),
         b"else\nget /m/owner\nann\nls /m\nowner\nget /none: no such node\n", "the second")
    mzxid = tool.json("stat", "/m/owner")["mzxid"]
    got = tool.json("multi", data=b"if mzxid /m/owner = 0x%x\nif data /m/owner >= ann\nif children /m != 0\n"
                                  b"get /m/owner\nls /m\nstat /none\n" % mzxid)
    owner, listed, missing = got["results"]
    t.eq((got["branch"], owner["data"], owner["stat"]["mzxid"], listed["children"], missing["error"]),
         ("then", "ann", mzxid, ["owner"], "NO_NODE"), "as JSON")
    tool.must("create", "/m/secret", "x", "world:anyone:a")
    for status, says, text in (
            (5, "line 2: the condition on /m does not hold; nothing", "if exists /m\nif version /m > 0\ndelete -r /m"),
            (4, "line 5: check /m: the node exists; nothing", "if absent /m\nget /m\nelse\nget /m\ncheck -a /m"),
            (6, "line 1: delete /m: the subtree is above", "delete -r -l 2 /m"),
            (7, "line 1: if /m/secret: permission denied", "if data /m/secret = x"),
            (10, "more than 10,000 nodes or 4 MiB", "create -p " + "/x" * 3000),
            (2, "line 2: if is out of place", "check /m\nif exists /m"),
            (2, "line 1: else is out of place", "else"),
            (2, "line 3: else is out of place", "if exists /m\nelse\nelse"),
            (2, "line 1: size: expected data,", "if size /m = 1"),
            (2, "line 1: ~: expected =,", "if version /m ~ 1"),
            (2, "line 1: x: expected a number", "if version /m = x"),
            (2, "line 1: m: paths must begin", "if exists m"),
            (2, "line 1: expected `if exists PATH`", "if /m"),
            (2, "line 2: in a multi, get takes no options", "if exists /m\nget -w /m")):
        tool.fails(status, says, "multi", data=text.encode())
    t.eq(tool.must("multi", data=b"delete -r /m\ncheck --absent /m\n"), "delete /m\ncheck /m\n", "no conditions")


def test_roles(t: Any, server: Any) -> None:
    confine_ann(t, server.hosts)
    with server.client() as ann, server.client() as root:
        for client, login in (ann, ANN), (root, ROOT):
            client.must("auth", "digest", login.split(":", 1)[1].encode())
        t.eq([ann.err("create_parents", path) for path in ("/t/app/a/b", "/t/mine/a", "/other/a/b")],
             [OK, NOAUTH, NOAUTH], "createParents")
        for path in "/other", "/missing", "/zookeeper/access":
            t.eq([run(ann, [(path, "exists", "=", 1)], [])[1], run(ann, [], [("exists", path)])[1],
                  ann.err("check_not_exists", path), ann.err("remove_recursive", path)], [NOAUTH] * 4, path)
        t.eq(ann.err("remove_recursive", "/t"), NOAUTH, "above the prefix")
        t.eq(root.err("remove_recursive", "/zookeeper/access"), BADARGUMENTS, "the policy is no part of a transaction")
        t.eq([ann.err("remove_recursive", "/t/app"), ann.err("exists", "/t/app/a")], [OK, NONODE], "the prefix itself")
        root.must("delete", "/zookeeper/access")
        root.must("remove_recursive", "/t")
        root.must("create", "/t")
    for line in "grant app all /t/app/deep", "bind app world:anyone", "mode enforce":
        run_as(t, server.hosts, "access " + line)
    with server.client() as c:
        t.eq(c.err("create_parents", "/t/app/deep/x"), NOAUTH, "a missing parent above the prefix")


def test_large_answers(t: Any) -> None:
    """A write that was applied is answered, even above maxReplyBytes: its client would send it again for ever."""
    with t.server({"maxReplyBytes": 2 << 20, "maxUnreadBytes": 4096}) as server, Once(server.address) as c:
        c.must("create", "/big", bytes(NODE_BYTES))
        request = [], [("create", "/once")] + [("get", "/big")] * 4
        first = run(c, *request)
        t.eq([len(part[0]) for _, part in first[2][1:]], [NODE_BYTES] * 4, "the answer")
        t.eq(results(c, c.session, c.number - 1), (False, 2, [(2, OK)]), "asked for as a result")
        server.restart()
        with Once(server.address, session=c.session.id, password=c.session.password) as again:
            again.number = 2
            t.ok(run(again, *request) == first, "sent again after a restart")
        with server.client() as plain:
            for _ in range(12):
                plain.send("multi", [("if", [], 1), ("get", "/big")])
            t.eq([plain.recv().err for _ in range(12)], [OK] * 12, "pipelined")


def test_memory(t: Any) -> None:
    """Answers are kept for retries, so small requests that arrive together could take far more than the budget."""
    with t.server({"memoryBudgetBytes": 128 << 20}) as server, contextlib.ExitStack() as stack:
        plain = stack.enter_context(server.client(timeout=PATIENT_MS))
        plain.must("create", "/big", bytes(NODE_BYTES))
        plain.must("create_parents", "/tree/a/b")
        clients = [stack.enter_context(Once(server.address, timeout=PATIENT_MS)) for _ in range(30)]
        server.signal(signal.SIGSTOP)
        for c in clients:
            c.send("multi", [("if", [], 2)] + [("get", "/big")] * 2)
        server.signal(signal.SIGCONT)
        outcomes = set()
        for c in clients:
            with contextlib.suppress(Closed, Malformed):  # maxClientBytes may close those that are read late
                outcomes.add(c.recv().err)
        t.ok(SYSTEMERROR in outcomes, "the last are refused")
        t.eq([plain.err("multi", [("if", [], 1), ("children", "/")]), plain.err("remove_recursive", "/tree")],
             [SYSTEMERROR, OK], "a listing needs room, and a recursive delete none")
