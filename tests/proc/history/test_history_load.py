"""Undo after large deletes and floods, and around excluded subtrees, with real servers."""

import random

import pytest

from command import expect, pando

pytestmark = pytest.mark.no_asan

NO_HISTORY = 12


def value(number, size):
    return random.Random(number).randbytes(size)


def test_large_delete(t):
    count = 900
    with t.server() as server:
        with server.client() as client:
            client.must("create", "/big", b"")
            for i in range(count):
                zxid = client.call("create", f"/big/{i}", value(i, 100000)).zxid
        # On a fast machine that was a flood, which must end first: nodes that come and go within one are folded.
        server.terminate()
        server.start()
        expect(t, pando(server, "delete", "-r", "/big"), 0)
        expect(t, pando(server, "why", "/big/7"), 0, "deleted")
        expect(t, pando(server, "restore", "--at", zxid, "/big"), 0, f"{count + 1} writes")
        with server.client() as client:
            t.ok(all(client.must("get", f"/big/{i}")[0] == value(i, 100000) for i in range(count)), "every value")


def test_flood(t):
    """One multi that fills half of a small queue is a flood, however slow the machine is."""
    with t.server({"memoryBudgetBytes": "128m"}) as server, server.client() as client:
        client.must("create", "/app", b"")
        client.must("create", "/app/db", b"good")
        before = client.call("create", "/app/beat", b"first").zxid
        client.must("set", "/app/db", b"bad", -1)
        with server.client() as other:
            other.must("multi", [("set", "/app/beat", b"%d" % i) for i in range(15000)])
        expect(t, pando(server, "log", "-n", 2, "/app/beat"), 0, "more changes of its data")
        expect(t, pando(server, "watch", "-n", 15000, "--from", before, "/app/beat"), NO_HISTORY,
               "only the first was kept")
        expect(t, pando(server, "restore", "--at", before, "/app"), 0, "2 writes")
        t.eq([client.must("get", path)[0] for path in ("/app/db", "/app/beat")], [b"good", b"first"], "the values")


def test_thinned(t):
    with t.server({"history.maxBytes": "16m"}) as server, server.client() as client:
        client.must("create", "/app", b"")
        client.must("create", "/app/blob", b"small")
        before = client.call("create", "/app/db", b"good").zxid
        zxids = [client.call("set", "/app/blob", value(i, 50000), -1).zxid for i in range(600)]
        client.must("set", "/app/db", b"bad", -1)
        expect(t, pando(server, "get", "--at", before, "/app/blob"), 0, "small")
        within = next(zxid for zxid in zxids if pando(server, "get", "--at", zxid, "/app/blob")[0] != 0)
        expect(t, pando(server, "get", "--at", within, "/app/blob"), NO_HISTORY, "does not know")
        expect(t, pando(server, "diff", "--from", within, "/app"), NO_HISTORY, "unknown  /app/blob", "- good")
        expect(t, pando(server, "restore", "--at", within, "/app"), NO_HISTORY, "skip-unknown    /app/blob", "1 write")
        t.eq([client.must("get", path)[0] for path in ("/app/db", "/app/blob")], [b"good", value(599, 50000)], "data")


def test_beside_a_fold(t):
    with t.server({"memoryBudgetBytes": "128m"}) as server, server.client() as client:
        for path in "/beat", "/a", "/b", "/a/x", "/b/x":
            client.must("create", path, b"good")
        with server.client() as culprit:
            earlier = hex(culprit.call("create", "/c", b"").zxid)
            beats = [("set", "/beat", b"%d" % i) for i in range(15000)]
            mistake = hex(culprit.call("multi", [("delete", "/a/x"), *beats, ("delete", "/b/x")]).zxid)
            by = ("--by", hex(culprit.session.id))

        expect(t, pando(server, "undo", "--yes", *by, "/a"), 0, "elsewhere, where the history has a gap")
        t.eq([client.call("exists", path).err == 0 for path in ("/a/x", "/b/x")], [True, False], "only the area")
        expect(t, pando(server, "undo", "--yes", mistake), NO_HISTORY, "gap")
        expect(t, pando(server, "undo", "--yes", f"{earlier}..{mistake}", "/b"), NO_HISTORY, "gap")
        expect(t, pando(server, "undo", "--yes", mistake, "/b", "/beat"), NO_HISTORY)
        expect(t, pando(server, "undo", "--yes", mistake, "/b"), 0)
        t.eq([client.must("get", path)[0] for path in ("/a/x", "/b/x")], [b"good"] * 2, "the values")


def test_a_move_beside_a_fold(t):
    with t.server({"memoryBudgetBytes": "128m"}) as server, server.client() as client:
        def copies():
            return [path for path in ("/a/x", "/b/x") if client.call("exists", path).err == 0]

        for path in "/beat", "/a", "/a/x":
            client.must("create", path, b"good")
        with server.client() as culprit:
            beats = [("set", "/beat", b"%d" % i) for i in range(15000)]
            move = hex(culprit.call("multi", [("create", "/b", b""), ("create", "/b/x", b"good"), *beats,
                                              ("delete", "/a/x")]).zxid)
            by = ("--by", hex(culprit.session.id))

        for choice in (), by, (move,):
            expect(t, pando(server, "undo", "--yes", *choice, "/b"), NO_HISTORY, "may have been moved here")
        t.eq(copies(), ["/b/x"], "the only copy")
        expect(t, pando(server, "undo", "--yes", "--skip-conflicts", move, "/a", "/b"), 0)
        t.eq(copies(), ["/a/x"], "after the remedy")


def test_excluded(t):
    with t.server({"history.exclude": "/app/secrets"}) as server, server.client() as client:
        for path in "/app", "/app/secrets", "/app/db":
            before = client.call("create", path, b"old").zxid
        client.must("create", "/app/secrets/new", b"")
        client.must("set", "/app/db", b"new", -1)
        expect(t, pando(server, "history", "status"), 0, "in /app/secrets: history.exclude")
        expect(t, pando(server, "log", "/app/secrets/new"), NO_HISTORY, "history.exclude")
        expect(t, pando(server, "tree", "--at", before, "/app"), NO_HISTORY, "db", "incomplete")
        expect(t, pando(server, "restore", "--at", before, "/app"), NO_HISTORY, "skip-unknown    /app/secrets\n")
        t.eq((client.must("get", "/app/db")[0], client.must("get", "/app/secrets/new")[0]), (b"old", b""), "data")
