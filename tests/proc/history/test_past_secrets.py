"""No way to the past shows what its caller could not read then, or may not read now."""

import base64
import contextlib
import hashlib
import pathlib
import sqlite3

import pytest

import httpapi
import pandotest
from command import expect, pando
from zkwire import ADMIN, ALL, OPEN_ACL, READ, WRITE

pytestmark = pytest.mark.quick

ROOT, ANN, BOB = "root:secret", "ann:secret", "bob:secret"


def digest(credential):
    return credential.partition(":")[0] + ":" + base64.b64encode(hashlib.sha1(credential.encode()).digest()).decode()


def only(*credentials, perms=ALL):
    return [(perms, "digest", digest(credential)) for credential in credentials]


def client(server, credential):
    c = server.client()
    c.must("auth", "digest", credential.encode())
    return c


def set_acl_then_data(c, path, acl, data):
    c.must("multi", [("if", [], 2), ("set_acl", path, acl), ("set", path, data)])


def run(server, credential, *words):
    return pando(server, *(("--auth", "digest:" + credential) if credential else ()), *words)


def lacks(t, text, word, what):
    t.ok(word not in text, f"{what} shows {word}: {text[-600:]}")


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t, {"DigestAuthenticationProvider.superDigest": digest(ROOT)}) as server:
        yield server


def test_restore_opens_no_secret(t, server):
    ann = client(server, ANN)
    # Atomic or not, and whether or not the present ACL lets its owner write.
    for path, perms, children in ("/atomic", ALL, 0), ("/read-only", READ | ADMIN, 0), ("/split", ALL, 3):
        ann.must("create", path, b"public")
        for i in range(children):
            ann.must("create", f"{path}/{i}", b"x" * 600000)
        zxid = ann.call("set", path, b"public").zxid
        ann.must("set_acl", path, only(ANN))
        ann.must("set", path, b"SECRET")
        for i in range(children):
            ann.must("set", f"{path}/{i}", b"")
        ann.must("set_acl", path, only(ANN, perms=perms))
        expect(t, run(server, ANN, "restore", "--reopen", "--at", str(zxid), path), 0)
        expect(t, run(server, None, "get", path), 0, "public")
        expect(t, run(server, ANN, "log", "-v", path), 0, "SECRET")
        lacks(t, run(server, None, "log", "-v", path)[1], "SECRET", path)


def test_restore_between_two_owners(t, server):
    both = client(server, ANN)
    both.must("auth", "digest", BOB.encode())
    zxid = both.call("create", "/owners", b"FOR-ANN", only(ANN)).zxid
    set_acl_then_data(both, "/owners", only(BOB), b"FOR-BOB")
    expect(t, run(server, ROOT, "restore", "--reopen", "--at", str(zxid), "/owners"), 0)
    lacks(t, run(server, ANN, "log", "-v", "/owners")[1], "FOR-BOB", "ann's log")
    both.must("set_acl", "/owners", OPEN_ACL)
    lacks(t, run(server, BOB, "log", "-v", "/owners")[1], "FOR-ANN", "bob's log")


def replayed(api, path, zxid):
    with api.events(f"{path}?recursive&index={zxid}") as stream:
        return list(iter(stream.next, ("ready", path)))


def test_events_name_no_child_of_a_closed_parent(t, server):
    ann = client(server, ANN)
    zxid = ann.call("create", "/e").zxid
    ann.must("create", "/e/closed", b"", only(ANN))
    ann.must("create", "/e/closed/name")
    ann.must("set", "/e/closed/name", b"1")
    ann.must("create", "/e/open")
    seen = ("created", "/e/open")
    t.eq(replayed(server.api, "/e", zxid), [("reset", "/e"), seen], "anonymous")
    t.eq(len(replayed(server.api.as_caller(ANN), "/e", zxid)), 4, "the owner")
    t.eq(len(replayed(server.api, "/e/closed/name", zxid)), 2, "a caller who knows the name")
    ann.must("delete", "/e/closed/name")
    ann.must("set_acl", "/e/closed", OPEN_ACL)
    t.eq(replayed(server.api, "/e", zxid), [("reset", "/e"), seen], "after the parent was opened")
    lacks(t, run(server, None, "log", "-r", "/e")[1], "closed/name", "log -r")
    expect(t, run(server, ANN, "log", "-r", "/e"), 0, "closed/name")
    ann.must("set_acl", "/e/open", only(ANN))
    t.eq(replayed(server.api, "/e", zxid), [("reset", "/e")], "after the node was closed")
    t.eq(len(replayed(server.api.as_caller(ROOT), "/e", zxid)), 5, "the super user")


def records(server, credential, root):
    """All that the caller gets of a configuration's history."""
    names = run(server, ROOT, "ls", root + "/history")[1].split()
    return "".join(run(server, credential, *words)[1] for words in (
        *(("get", f"{root}/history/{name}") for name in names), ("log", "-rv", root + "/history")))


def test_configuration_records_follow_their_layers(t, server):
    def config(credential, *words):
        return run(server, credential, "config", *words, "--root", "/c")

    ann = client(server, ANN)
    expect(t, config(ANN, "set", "db", "password=SECRET-1"), 0)
    ann.must("set_acl", "/c/layers/db", only(ANN) + only(BOB, perms=READ | WRITE))
    expect(t, config(None, "protect"), 7, "left as they are")
    expect(t, config(ANN, "protect"), 0, "protected 1 record")
    expect(t, config(ANN, "protect"), 0, "protected 0 records")
    expect(t, config(ANN, "set", "db", "password=SECRET-2"), 0)
    expect(t, config(None, "set", "web", "port=80", "-m", "public change"), 0)
    t.eq(len(config(None, "history")[1].splitlines()), 1, "changes that anybody may list")
    expect(t, config(BOB, "diff", "1", "2"), 0, "SECRET-2")
    lacks(t, records(server, None, "/c"), "SECRET", "the history")

    expect(t, config(ANN, "prune", "--keep", "1"), 0, "pruned 2")
    lacks(t, records(server, None, "/c"), "SECRET", "the pruned history")
    ann.must("set", "/c/layers/db", b"password=SECRET-3\n")
    expect(t, config(ANN, "rollback", "3"), 0)
    ann.must("delete", "/c/layers/db")
    expect(t, config(ANN, "rollback", "3"), 0)
    expect(t, run(server, None, "get", "/c/layers/db"), 7)
    expect(t, config(BOB, "set", "db", "password=SECRET-4"), 0)  # who is not shown the hashes
    lacks(t, records(server, None, "/c"), "SECRET", "the history after rollbacks")
    t.ok("SECRET-4" in records(server, BOB, "/c"), "a writer reads its own record")


def test_a_password_without_a_name_is_shown_nowhere(t, server):
    c = client(server, "hunter2")
    c.must("auth", "digest", ANN.encode())
    c.must("create", "/typed", b"", [(ALL, "auth", ""), (READ, "world", "anyone")])
    c.must("create", "/typed-open")
    c.must("set_acl", "/typed", [(ALL, "digest", digest("hunter2")), (READ, "world", "anyone")])
    c.must("set", "/typed", b"the identity still counts")
    expect(t, run(server, ROOT, "access", "grant", "readers", "r", "/typed"), 0)
    expect(t, run(server, ROOT, "access", "mode", "dry-run"), 0)
    c.must("get", "/typed-open")
    pandotest.wait_until(lambda: "/typed-open" in server.stderr(), "the log's line")
    shown = {"whoami": repr(c.must("who_am_i")), "log": run(server, None, "log", "/typed-open")[1],
             "the server's log": server.stderr()}
    for what, text in shown.items():
        t.ok("ann" in text, f"{what} names the other login")
    shown.update(acl=run(server, None, "acl", "get", "/typed")[1], cons=str(server.word("cons")))
    for what, text in shown.items():
        lacks(t, text, "hunter2", what)


def test_records_of_release_0_2(t, server):
    ann = client(server, ANN)
    ann.must("create", "/old", b"public")
    ann.must("set_acl", "/old", only(ANN))
    ann.must("set", "/old", b"SECRET")
    set_acl_then_data(ann, "/old", OPEN_ACL, b"public")  # as it restores
    t.eq(server.terminate(), 0, "exit status")
    (file,) = pathlib.Path(server.folder).rglob("history.db")
    with contextlib.closing(sqlite3.connect(file)) as db:  # it keeps neither replaced ACLs nor these rows
        db.executescript("DELETE FROM meta WHERE id >= 8; DELETE FROM tombstones")
    for _ in range(2):
        server.start()
        client(server, BOB).must("set", "/old", b"new")
        text = run(server, None, "log", "-v", "/old")[1]
        t.ok("public" in text and "digest:bob" in text, "the rest is shown: " + text)
        lacks(t, text, "SECRET", "the log")
        lacks(t, text, "digest:ann", "a record whose name may be a password")
        expect(t, run(server, ROOT, "log", "-v", "/old"), 0, "SECRET", "digest:ann")
        t.eq(server.terminate(), 0, "exit status")
    server.start()
