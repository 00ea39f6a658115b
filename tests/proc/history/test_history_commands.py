"""why, log, diff, restore, --at and watch --from, against real servers."""

import contextlib
import datetime
import json
import os
import subprocess

import pytest

import built
import command
import older
import pandotest
import zkwire
from behaviour.once import Once
from command import expect, pando
from ensemble import Ensemble
from interloper import Interloper
from pandotest import wait_until
from zkwire import ADMIN, ALL, EPHEMERAL, OPEN_ACL, READ, SEQUENTIAL

pytestmark = pytest.mark.quick
PROGRAM = built.target("tests/client/client_history")

ROOT, ANN = "digest:root:secret", "digest:ann:secret"
ANN_ID = "ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM="
ANN_ONLY = [(ALL, "digest", ANN_ID)]
SETTINGS = {"DigestAuthenticationProvider.superDigest": "root:J1scEM42CKaLPP5+ElgpgGsuONg=", "tickTime": 100,
            "minSessionTimeout": 200, "maxSessionTimeout": 600000, "znode.container.checkIntervalMs": 100}
HISTORY_OFF = {"history.enable": "false"}
NO_NODE, CHANGED, DENIED, NO_SERVER, LIMIT, NO_HISTORY = 3, 5, 7, 8, 10, 12


def lines(t, server, *words, status=0, **variables):
    """The JSON documents of a command, without its warnings and errors."""
    result = pando(server, "-o", "json", *words, **variables)
    expect(t, result, status)
    documents = [json.loads(line) for line in result[1].split("\n") if line]
    return [one for one in documents if "warning" not in one and "error" not in one]


def why(t, server, *words, **variables):
    return lines(t, server, "why", *words, **variables)[0]


def name_of(client):
    return "0x%x" % (client.session.id % 2 ** 64)


def logged_in(server, credential=ANN):
    client = server.client()
    client.must("auth", "digest", credential.partition(":")[2].encode())
    return client


def build(client, *paths):
    """Creates nodes that hold their own paths; the last zxid."""
    return client.call("multi", [("create", path, path.encode()) for path in paths]).zxid


def wait_gone(client, path):
    wait_until(lambda: client.err("exists", path) == zkwire.NONODE, path + " to go")


# ---- why ----

@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        yield server


def test_endings(t, server):
    """Each way to lose a lock or an ephemeral node, and the two ways in which other nodes go by themselves."""
    def contend(owner, name):
        build(other, "/" + name)
        return owner.must("create", "/%s/_c_1-lock-" % name, name.encode(), flags=EPHEMERAL | SEQUENTIAL)

    def check(path, ending, *words):
        wait_gone(other, path)
        deleted = why(t, server, path)["deleted"]
        t.eq(deleted["ending"], ending, path)
        expect(t, pando(server, "why", path), 0, path + " does not exist", *words)
        if "lock-" in path:
            lock = path.rpartition("/")[0]
            t.eq([(one["id"], one["state"], one["ended"]) for one in why(t, server, lock)["tenures"]],
                 [(lock[1:], "ended", deleted)], "the tenure of " + lock)
        return deleted

    with logged_in(server) as other, server.client() as holder:
        path = contend(holder, "released")
        holder.must("delete", path)
        check(path, "released", "released by its owner, session " + name_of(holder))
        path = contend(holder, "stolen")
        other.must("delete", path)
        check(path, "deleted", "deleted by session %s (digest:ann, from 127.0.0.1)" % name_of(other),
              "not by its owner, session " + name_of(holder))
        path = contend(holder, "swept")
        expect(t, pando(server, "delete", "-r", "--force", "/swept"), 0)
        check(path, "deleted-recursively", "deleted recursively by session")
        path = contend(holder, "closed")
        holder.must("close")
        check(path, "session-closed", "session %s was closed by its client" % name_of(holder))
        expect(t, pando(server, "why", "--session", name_of(holder)), 0, "has ended", "opened (from", path)

        with server.client(timeout=2000) as silent, Once(server.address, timeout=600000) as crashed:
            paths = contend(silent, "silent"), contend(crashed, "crashed")
            crashed.call_raw(zkwire.OPS["ping"], zkwire.i32(300), xid=-2)
            crashed.drop()
            other.must("create_ttl", "/ttl", ttl=100)
            other.must("create_container", "/box", flags=zkwire.CONTAINER)
            other.must("multi", [("create", "/box/x"), ("delete", "/box/x")])
            check(paths[1], "grace-expired", "was disconnected, and its grace period of 300 ms ran out")
            expect(t, pando(server, "why", "--session", name_of(crashed)), 0, "has ended", "its grace period")
            deleted = check(paths[0], "session-expired", "of silence\n")
            t.ok(deleted["silenceMs"] >= 2000, "the silence lasted for the timeout: %s" % deleted)
            ended = why(t, server, "--session", silent.session.id)["ended"]
            t.eq((ended["cause"], ended["zxid"]), ("session-expired", deleted["zxid"]), "the session's end")
        check("/ttl", "ttl-expired", "its TTL of 100 ms ran out")
        check("/box", "container-emptied", "it was a container")
        expect(t, pando(server, "why", "--session", name_of(other)), 0, "is open")


def test_tenures(t, server):
    with server.client() as a, server.client() as b, server.client() as c:
        build(a, "/rw")
        nodes = [client.must("create", "/rw/" + name, data, flags=EPHEMERAL | SEQUENTIAL) for client, name, data in
                 [(a, "f0__rlock__", b"kazoo"), (b, "_c_e-__READ__", b"curator"), (c, "d0__lock__", b"quitter"),
                  (c, "_c_c-__WRIT__", b"writer"), (a, "_c_b-__READ__", b"late")]]
        c.must("delete", nodes[2])
        a.must("delete", nodes[0])
        handover = b.call("close").zxid
        got = why(t, server, "/rw")["tenures"]
        t.eq([(one["id"], one["state"], one["shared"]) for one in got],
             [("kazoo", "ended", True), ("curator", "ended", True), ("writer", "holding", False),
              ("late", "waiting", True)], "the contenders")
        t.eq(got[2]["acquired"]["zxid"], handover, "the writer's tenure begins when the last reader's ends")
        expect(t, pando(server, "why", "-n", 1, "/rw"), 0, "earlier tenures are left out", '"curator", session',
               "holds it\n", "is waiting as a reader")
    for _ in range(2):
        expect(t, pando(server, "lock", "/ours", "--", "true"), 0)
    t.eq([one["state"] for one in why(t, server, "/ours")["tenures"]], ["ended"] * 2, "tenures of `pando lock`")


def test_held_since(t, server):
    with server.client() as a, server.client() as b:
        build(a, "/since")
        first = a.must("create", "/since/a__lock__", b"ann", flags=EPHEMERAL | SEQUENTIAL)
        b.must("create", "/since/b__lock__", b"", flags=EPHEMERAL | SEQUENTIAL)
        joined = lines(t, server, "holders", "/since")[1]["since"]
        wait_until(lambda: a.must("set", "/since", b"").mtime > b.must("exists", first).ctime + 1100, "a later second")
        a.must("delete", first)
        began = why(t, server, "/since")["tenures"][-1]["acquired"]["time"]
        t.ok(began > joined, "it has waited")
        for name in "locks", "holders":
            row, = lines(t, server, name, "/since")
            t.eq((row["since"], row["heldSince"]), (joined, began), name)
            expect(t, pando(server, name, "/since", TZ="UTC"), 0, began[11:19], name_of(b), "127.0.0.1")
    with t.server({"history.enable": "false"}) as bare, bare.client() as c:
        build(c, "/since")
        c.must("create", "/since/a__lock__", b"ann", flags=EPHEMERAL | SEQUENTIAL)
        # Without contention it asks the history nothing. Each question costs as much as the roles are long.
        expect(t, pando(bare, "locks"), 0, "SINCE", "ann")
        c.must("create", "/since/b__lock__", b"bob", flags=EPHEMERAL | SEQUENTIAL)
        expect(t, pando(bare, "locks"), 0, "JOINED", "ann")


def test_a_long_story(t, server):
    with server.client() as client:
        build(client, "/busy")
        deleted = client.call("delete", "/busy").zxid
        created = build(client, "/busy")
        changed = client.call("multi", [("set", "/busy", b"%d" % i) for i in range(1500)]).zxid
        got = why(t, server, "/busy")
        t.eq([got[key] and got[key]["zxid"] for key in ("deletedBefore", "created", "changed", "deleted")],
             [deleted, created, changed, None], "the changes that explain it")
        t.eq([one["after"]["data"] for one in lines(t, server, "log", "-v", "--from", created, "/busy")],
             [str(i) for i in reversed(range(1500))], "one zxid over several pages")
        t.eq([one["event"] for one in lines(t, server, "log", "-n", 2, "--to", created, "/busy")],
             ["created", "deleted"], "-n and --to")
    expect(t, pando(server, "why", "/never"), NO_NODE, "no deletion")
    expect(t, pando(server, "why", "--session", "0x1234567"), NO_HISTORY, "nothing on session")
    for words in (["why"], ["history", "x"], ["why", "/a", "--session", 1], ["why", "--session", "0xz"], ["diff", "/"],
                  ["restore", "/"], ["ls", "--at", 1, "--limit", 1],
                  ["get", "--at", "soon", "/"], ["get", "--at", 1, "-w", "/"], ["ls", "--at", 2 ** 62],
                  ["log", "--from", 2, "--to", 1, "/"], ["restore", "--at", 1, "/zookeeper/quota"]):
        expect(t, pando(server, *words), 2)


def test_absent_long_ago(t, server):
    """The server needs several requests, and learns only in the last that the node did not exist."""
    with server.client() as client:
        created = build(client, "/young")
        for _ in range(40):
            client.must("set", "/young", os.urandom(400000))
    t.eq(pando(server, "diff", "-q", "--from", created - 1, "/young"), (0, "created  /young\n"), "the difference")


def test_times(t, server):
    with server.client() as client:
        build(client, "/clock")
        first = client.must("set", "/clock", b"first").mtime
        wait_until(lambda: client.must("set", "/clock", b"first").mtime > first, "the next millisecond")
        last = client.must("exists", "/clock").mtime
        wait_until(lambda: client.must("set", "/", b"").mtime > last, "the next millisecond")
        client.must("set", "/clock", b"second")
    india = datetime.timezone(datetime.timedelta(hours=5, minutes=30))
    when = datetime.datetime.fromtimestamp(0, india) + datetime.timedelta(milliseconds=last)
    for text in (when.isoformat(), when.strftime("%F %T.%f"), when.strftime("%T.%f"), "@%d.%03d" % divmod(last, 1000)):
        t.eq(pando(server, "get", "--at", text, "/clock", TZ="IST-5:30"), (0, "first"), "--at " + text)
    t.eq(pando(server, "get", "--at", "0s", "/clock"), (0, "second"), "no time ago")
    t.among(pando(server, "get", "--at", "1h", "/clock")[0], (NO_NODE, NO_HISTORY), "before the server was there")
    berlin = "CET-1CEST,M3.5.0,M10.5.0/3"
    expect(t, pando(server, "ls", "--at", "2024-10-27 02:30", TZ=berlin), 2, "twice")
    expect(t, pando(server, "ls", "--at", "2024-03-31 02:30", TZ=berlin), 2, "skipped")
    utc = datetime.datetime.now(datetime.timezone.utc)
    behind, day = utc.hour * 60 + utc.minute - 130, utc.timetuple().tm_yday - 1  # there it is the second 02:10
    autumn = "AAA%s%d:%d" % ("-" * (behind < 0), *divmod(abs(behind), 60)) + "BBB,%d,%d/3" % ((day + 180) % 365, day)
    expect(t, pando(server, "ls", "--at", "02:50", TZ=autumn), 2, "twice")
    expect(t, pando(server, "ls", "--at", "9999-01-01"), 2, "in the future")


def test_old_states_look_like_live_ones(t, server):
    with server.client() as client:
        zxid = build(client, "/v", "/v/a", "/v/a/x", "/v/a/x/y", "/v/a-b", "/v/b", "/v/b/z")
        forms = [["tree", "-v"], ["tree", "-d", 1], ["ls"], ["ls", "-s"], ["ls", "-l"], ["ls", "-R"], ["get", "-s"],
                 ["-o", "json", "get"]]
        live = [pando(server, *form, "/v") for form in forms]
        client.must("set", "/v", b"one\ntwo\nthree\nfour\n")
        edit = client.call("set", "/v", b"one\n2\nthree\nfour\nfive\n").zxid
        expect(t, pando(server, "delete", "-r", "/v"), 0)
    for form, want in zip(forms, live):
        t.eq(pando(server, *form, "--at", zxid, "/v"), want, form)
    t.eq(pando(server, "diff", "--from", edit - 1, "--to", edit, "/v"),
         (0, "changed  /v\n    - two\n    + 2\n    + five\n"), "a diff by lines")
    t.eq(command.pando("-s", server.hosts + "/v", "ls", "-R", "--at", str(zxid), "/b"), (0, "/b\n/b/z\n"), "a chroot")


def test_hostile_text(t, server):
    evil, path = "\x1b[2J\r\n2026-01-01  forged\x07\x9b", '/evil/a "b" %s\\n $(x)'
    with logged_in(server, "digest:e\x1b[31m\nve:pw") as client:
        before = build(client, "/evil")
        client.must("create", path, evil.encode(), OPEN_ACL + [(READ, "digest", "\x1b]0;\n:h")])
        client.must("set", path, b"\xff\x1b[0m")
        client.must("create", "/evil/lock-", evil.encode(), flags=EPHEMERAL | SEQUENTIAL)
        for words in (["why", path], ["why", "/evil"], ["why", "--session", name_of(client)],
                      ["log", "-rv", "/evil"], ["diff", "--from", before, "/evil"],
                      ["watch", "-r", "-n", 3, "--from", before, "/evil"], ["restore", "-n", "--at", before, "/evil"]):
            status, text = pando(server, *words)
            t.ok(status == 0 and all(c == "\n" or c.isprintable() for c in text) and "\n2026-01-01" not in text and
                 "\nve" not in text, "%s printed %r" % (words, text))
        changed = lines(t, server, "log", "-v", path)[0]
        t.eq((changed["path"], changed["before"]["data"], changed["after"]["data64"]), (path, evil, "/xtbMG0="), "JSON")


# ---- restore ----

def test_restore_refuses_races(t, server):
    races = {"a set": [("set", "/r/set", b"theirs")],
             "a set of a node that needs none": [("set", "/r/same", b"theirs")],
             "a delete and a create": [("delete", "/r/set"), ("create", "/r/set", b"new")],
             "a new child": [("create", "/r/same/child")], "a create of the missing node": [("create", "/r/gone")],
             "an ACL": [("set_acl", "/r/extra", OPEN_ACL * 2)]}
    with server.client() as client:
        def prepare():
            pando(server, "delete", "-rf", "/r")
            zxid = build(client, "/r", "/r/same", "/r/set", "/r/gone")
            client.must("multi", [("set", "/r/set", b"new"), ("delete", "/r/gone"), ("create", "/r/extra")])
            return zxid
        for name, writes in races.items():
            zxid = prepare()
            with Interloper(server, lambda writes=writes: [client.must(*write) for write in writes]) as racy:
                expect(t, pando(racy, "restore", "--at", zxid, "/r"), CHANGED, "nothing was restored", name_of(client))
            t.eq(client.err("exists", "/r/extra"), 0, "after %s, the node to delete" % name)

        zxid = prepare()
        with Interloper(server, lambda: client.must("create", "/r/extra/live", flags=EPHEMERAL)) as racy:
            expect(t, pando(racy, "restore", "--at", zxid, "/r"), 0, "keep-parent     /r/extra", "1 transaction")
        t.eq(client.must("get", "/r/set")[0], b"/r/set", "an ephemeral node is planned around")

        def contend():
            client.must("create", "/r/same/lock-", flags=EPHEMERAL | SEQUENTIAL)
            racy.left = 1  # before every attempt
        zxid = prepare()
        with Interloper(server, contend) as racy:
            expect(t, pando(racy, "restore", "--at", zxid, "/r"), 0, "1 transaction")

        zxid = prepare()
        plan, = lines(t, server, "restore", "--dry-run", "--at", zxid, "/r")
        t.eq([(step["action"], step["path"]) for step in plan["steps"]],
             [("delete", "/r/extra"), ("create", "/r/gone"), ("set", "/r/set")], "the plan")
        t.eq(client.err("exists", "/r/gone"), zkwire.NONODE, "a dry run writes nothing")
        expect(t, pando(server, "restore", "--at", zxid, "--if-unchanged-since", plan["base"], "/r"), 0)
        expect(t, pando(server, "restore", "--at", plan["base"], "--if-unchanged-since", plan["base"], "/r"), CHANGED)
        expect(t, pando(server, "restore", "--at", plan["base"], "/r"), 0)
        t.eq(pando(server, "diff", "--from", plan["base"], "/r"), (0, ""), "a restore can be undone")
        pando(server, "delete", "-r", "/r")
        expect(t, pando(server, "restore", "--at", zxid, "/r/set"), NO_NODE, "/r no longer exists")
        client.must("create", "/r", flags=EPHEMERAL)
        expect(t, pando(server, "restore", "--at", zxid, "/r/set"), 1, "the parent is ephemeral")


def test_sweeping_restore(t, server):
    with server.client() as client:
        born = build(client, "/new", "/new/a")
        for hosts, path, text in ((server.hosts, "/new", "/new did not exist"), (server.hosts, "/", "every app"),
                                  (server.hosts + "/new", "/", "/ did not exist")):
            for words, status in ([], 2), (["--dry-run"], 0):
                expect(t, command.pando("-s", hosts, "restore", *words, "--at", str(born - 1), path), status, text,
                       "--force")
        t.eq(client.must("children", "/new"), ["a"], "nothing was deleted")
        expect(t, pando(server, "restore", "--force", "--at", born - 1, "/new"), 0, "delete   /new\n")
        status, text = command.pando("-s", server.hosts + "/new", "restore", "-f", "--at", str(born), "/")
        t.eq((status, client.must("children", "/new")), (0, ["a"]), "a chroot comes back: " + text)
        expect(t, pando(server, *text.partition("use `pando")[2].strip("`\n").split(), "-y"), 0, "delete   /new\n")


def test_without_a_quorum(t):
    with Ensemble(t.server_class, settings={"readonlymode.enabled": "true"}) as ensemble:
        member = ensemble[1]
        with member.client() as client:
            zxid = build(client, "/stale")
        for other in ensemble.others(member):
            other.kill9()
        wait_until(lambda: member.word("isro") == "ro", "the member to notice")
        for words in ["why", "/stale"], ["restore", "--at", zxid, "/stale"], ["history", "status"]:
            expect(t, pando(member, "--read-only", *words), NO_SERVER, "no quorum")


def test_large_restore(t, server):
    with server.client() as client:
        build(client, "/big")
        for i in range(5):
            zxid = client.call("create", "/big/%d" % i, bytes([i]) * 400000).zxid
        pando(server, "delete", "-r", "/big")
        expect(t, pando(server, "restore", "--atomic", "--at", zxid, "/big"), LIMIT, "needs 3 transactions")
        t.eq(client.err("exists", "/big"), zkwire.NONODE, "--atomic wrote nothing")
        with Interloper(server, lambda: client.must("create", "/big/theirs"), nth=2) as racy:
            expect(t, pando(racy, "restore", "--at", zxid, "/big"), CHANGED, "not atomic", "5 of 6 writes")
        expect(t, pando(server, "restore", "--at", zxid, "/big"), 0)
        t.eq(pando(server, "diff", "--from", zxid, "/big"), (0, ""), "the second run finishes it")


def test_undo_plans_around_races(t, server):
    """A write between the plan and its transaction makes the node another's, also if it is to another part of it."""
    acl, data = ("set_acl", "/u/a", OPEN_ACL + ANN_ONLY), ("set", "/u/a", b"new")
    with logged_in(server) as ann, server.client() as other:
        for anns, theirs in (acl, data), (data, acl), (data, data):
            pando(server, "delete", "-rf", "/u")
            zxid = build(other, "/u", "/u/a")
            ann.must(*anns)
            ann.must("create", "/u/b")
            with Interloper(server, lambda theirs=theirs: other.must(*theirs)) as racy:
                expect(t, pando(racy, "restore", "--at", zxid, "--by", "digest:ann", "/u"), 0,
                       "skip-changed    /u/a", "1 write")


def test_restored_queue(t, server):
    with server.client() as client:
        build(client, "/q")
        items = [client.must("create", "/q/item-", flags=SEQUENTIAL) for _ in range(3)]
        zxid = client.call("multi", [("delete", item) for item in items[:2]]).zxid
        pando(server, "delete", "-r", "/q")
        expect(t, pando(server, "restore", "--at", zxid, "/q"), 0)
        t.eq(client.must("create", "/q/item-", flags=SEQUENTIAL), "/q/item-0000000003", "the next item")
        pando(server, "delete", "-r", "/q")
        late = []
        with Interloper(server, lambda: late.append("a second write"), nth=2) as racy:
            expect(t, pando(racy, "restore", "--at", zxid, "/q"), 0)
        t.eq(late, [], "the counter is part of the transaction")


# ---- access ----

def test_acls(t, server):
    with logged_in(server) as ann:
        empty = build(ann, "/s")
        ann.must("create", "/s/opened", b"hunter1", ANN_ONLY)
        ann.must("create", "/s/opened/below", b"")
        secret = ann.call("create", "/s/closed", b"hunter2").zxid
        ann.must("set", "/s/opened", b"public")
        ann.must("set_acl", "/s/opened", OPEN_ACL)
        ann.must("set_acl", "/s/closed", ANN_ONLY)
        for path in ("/s/opened", "/s/closed"):
            expect(t, pando(server, "get", "--at", secret, path), DENIED, "both then and now")
            expect(t, pando(server, "get", "--at", secret, path, PANDO_AUTH=ANN), 0, "hunter")
        for words, status in ((["log", "-rv"], 0), (["tree", "-v", "--at", secret], DENIED),
                              (["diff", "--from", secret], DENIED), (["restore", "--at", secret], DENIED),
                              (["restore", "--at", empty], DENIED)):
            result = pando(server, *words, "/s")
            expect(t, result, status, "may not read" if words[0] in ("log", "restore") else "permission denied")
            t.ok("hunter" not in result[1] and ANN_ID not in result[1], "%s shows a secret: %s" % (words, result[1]))
        t.eq([one["stat"] for one in lines(t, server, "ls", "-l", "--at", secret, "/s", status=DENIED)], [None] * 2,
             "the Stat of unreadable nodes")
        expect(t, pando(server, "restore", "--at", secret, "/s/opened"), DENIED)
        t.eq(ann.must("children", "/s/opened"), ["below"], "what the caller could not see then is not deleted")
        expect(t, pando(server, "restore", "--reopen", "--at", secret, "/s", PANDO_AUTH=ANN), 0, "set-acl  /s/opened")
        t.eq(ann.must("get_acl", "/s/opened")[0], ANN_ONLY, "the restored ACL")

        zxid = ann.call("create", "/shared", b"v", [(ALL - ADMIN, "world", "anyone")] + ANN_ONLY).zxid
        seen, full = (why(t, server, "/shared", **who)["created"] for who in ({}, {"PANDO_AUTH": ANN}))
        t.eq((seen["redacted"], seen["address"], seen["identities"]), (True, None, []), "without ADMIN")
        t.ok("digest:ann" in full["identities"] and full["address"] == "127.0.0.1", "with it: %s" % full)
        ann.must("delete", "/shared")
        expect(t, pando(server, "restore", "--at", zxid, "/shared"), DENIED, "or its ACL")


def test_hidden_deletion(t, server):
    """An earlier deletion that the caller may see must not pass for the last one."""
    with logged_in(server) as ann:
        build(ann, "/twice")
        ann.must("delete", "/twice")
        build(ann, "/twice")
        ann.must("set_acl", "/twice", ANN_ONLY)
        ann.must("delete", "/twice")
    expect(t, pando(server, "why", "/twice"), DENIED, "permission denied to see how it went")


def test_roles(t):
    with t.server(SETTINGS) as server, logged_in(server, ROOT) as root:
        zxid = build(root, "/mine", "/mine/x", "/theirs")
        for line in ("grant app r /mine", "bind app digest:" + ANN_ID, "mode enforce"):
            expect(t, pando(server, "access", *line.split(), PANDO_AUTH=ROOT), 0)
        root.must("delete", "/mine/x")
        t.eq(why(t, server, "/mine/x", PANDO_AUTH=ANN)["deleted"]["address"], None, "the right r shows no address")
        for words in (["why", "/theirs"], ["log", "-r", "/"], ["get", "--at", zxid, "/theirs"],
                      ["watch", "-n", 1, "--from", 0, "/theirs"], ["why", "--session", name_of(root)],
                      ["restore", "--at", zxid, "/mine"]):
            expect(t, pando(server, *words, PANDO_AUTH=ANN), DENIED)


# ---- watch, and what cannot be answered ----

@contextlib.contextmanager
def watching(hosts, *words):
    with subprocess.Popen([command.TOOL, "-s", hosts, "-o", "json", "--timeout", "120s", "watch", *map(str, words)],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=command.environment()) as process:
        try:
            yield process, pandotest.Output(process.stdout)
        finally:
            process.kill()


def test_watch_selects(t, server):
    with server.client() as client:
        zxid = build(client, "/w", "/w/a", "/w/b", "/w/c")
        build(client, "/w/c/no", "/w/a/child", "/w/a/child/no")
        client.must("set", "/w/a/child", b"no")
        client.must("set_acl", "/w/b", OPEN_ACL * 2)
        t.eq(pando(server, "watch", "-n", 2, "--from", zxid, "/w/a", "/w/b", "--", "sh", "-c",
                   "echo $PANDO_EVENT $PANDO_PATH"), (0, "created /w/a/child\nacl /w/b\n"), "two paths and a command")


def test_watch_resumes(t):
    with Ensemble(t.server_class) as ensemble:
        with ensemble[1].client() as client:
            start = client.call("create", "/n", b"0").zxid
        count = 0

        def write(server):
            nonlocal count
            with server.client() as writer:
                for _ in range(10):
                    writer.must("multi", [("set", "/n", b"%d" % (count + i)) for i in (1, 2)])
                    count += 2

        write(ensemble[1])
        with watching(ensemble.hosts, "--from", start, "/n") as (_, output):
            for server in ensemble:  # one of them has the watcher
                wait_until(lambda: len(output.lines) >= count - 5, "the watcher")
                server.kill9()
                write(ensemble.wait_leader())
                ensemble.mend()
            for server in ensemble:
                server.terminate()
            write(ensemble.mend())
            wait_until(lambda: len(output.lines) >= count, "the last change")
            t.eq([(one["before"]["data"], one["after"]["data"]) for one in map(json.loads, output.lines)],
                 [(str(i), str(i + 1)) for i in range(count)], "every change, once")


def test_gaps(t):
    """Member 1 runs for a while without a history."""
    with Ensemble(t.server_class, settings={"logRetainBytes": 0, "stateIntervalMs": 20}) as ensemble:
        member = ensemble[1]
        with member.client() as client:
            start = build(client, "/g")
        with watching(member.hosts, "--from", start - 1, "/g") as (process, output):
            wait_until(lambda: output.lines, "the watcher")
            member.terminate()
            member.own = HISTORY_OFF
            ensemble.mend()
            t.eq(process.wait(command.PATIENCE), NO_HISTORY, "the watcher's status")
        expect(t, pando(member, "why", "/g"), NO_HISTORY, "switched off")
        with member.client() as client:
            client.must("set", "/g", b"in the gap")
        member.terminate()
        member.own = {}
        ensemble.mend()
        with member.client() as client:
            client.must("set", "/g", b"after")
        expect(t, pando(ensemble[2], "why", "--session", name_of(client)), 0, "opened at member 1")
        for words in (["get", "--at", start], ["diff", "--from", start], ["log", "--from", start],
                      ["restore", "--at", start], ["watch", "--from", start]):
            result = pando(member, *words, "/g")
            expect(t, result, NO_HISTORY, "another one")
            t.ok("in the gap" not in result[1], "%s answers across the gap: %s" % (words, result[1]))
        expect(t, pando(member, "why", "/g"), 0, "created by session", "changed by session")
        expect(t, pando(member, "log", "/g"), 0, "changed by session", "nothing older is shown", "switched off")
        t.eq([gap["reason"] for gap in lines(t, member, "history", "status")[0]["gaps"]], ["off"], "the gaps")
        for _ in range(6):  # the first member is chosen at random
            t.eq([one["after"]["data"] for one in lines(t, ensemble, "watch", "-n", 2, "--from", start, "/g")],
                 ["in the gap", "after"], "with all members named")
            t.eq(pando(ensemble, "get", "--at", start, "/g"), (0, "/g"), "likewise")


def test_pruned(t):
    with t.server({"history.maxBytes": 1 << 20}) as server, server.client() as client:
        start = build(client, "/old", "/filler", "/elect")
        client.must("create", "/elect/latch-", b"veteran", flags=EPHEMERAL | SEQUENTIAL)
        wait_until(lambda: client.must("set", "/filler", os.urandom(50000)) and
                   lines(t, server, "history", "status")[0]["oldestZxid"] > start + 1, "pruning")
        for words in (["get", "--at", start], ["get", "--at", "1h"], ["log", "--from", 0], ["watch", "--from", 0]):
            expect(t, pando(server, *words, "/old"), NO_HISTORY, "too old: this server's history")
        expect(t, pando(server, "why", "/old"), 0, "zxid %#x  created; the history does not say by whom" % start)
        expect(t, pando(server, "log", "/old"), 0, "no recorded changes")
        expect(t, pando(server, "why", "/elect"), 0, '"veteran", session %s holds it' % name_of(client))
        client.must("set", "/filler", b"")
        expect(t, pando(server, "why", "--session", name_of(client)), 0, "is open", "/filler  changed")


def test_zookeeper(t, server):
    with older.Older(server.address, 8) as other:
        for words in (["why", "/"], ["ls", "--at", 1], ["watch", "--from", 1, "/"]):
            expect(t, pando(other, *words), NO_HISTORY, "ZooKeeper")


def test_completion(t, server):
    for words, want in ((["history", ""], "purge\nstatus\n"), (["restore", "--d"], "--dry-run\n"),
                        (["diff", "--from", "10m", "/zook"], "/zookeeper/\n")):
        t.eq(pando(server, "complete", "--", *words), (0, want), words)


def test_library(t, server):
    program = PROGRAM
    done = subprocess.run([program, server.hosts], capture_output=True, text=True, timeout=command.PATIENCE,
                          check=False)
    t.eq(done.returncode, 0, done.stdout + done.stderr)
