"""Idempotency-Key."""

import threading

import httpapi
from cases.nodes import create
from cases.security import digest
from pandotest import metric


def key(text):
    return {"Idempotency-Key": text}


def replayed(reply):
    return "Idempotency-Replayed" in reply.headers


def test_a_repeated_restore_or_undo_writes_nothing(t, server):
    api = server.api
    at = api.put("/nodes/restored", b"old").index
    api.put("/nodes/restored", b"new")
    target = "/history/restore/restored?at=%d" % at
    t.eq([api.post(target + "&dry-run", None, key("restore")).status, api.post(target, None, key("restore")).status],
         [200, 200], "a dry run does not spend the key")
    t.eq(api.post(target, None, key("restore")).code, "already_applied", "with nothing left to write")
    later = api.put("/nodes/restored", b"later").index
    t.eq((api.post(target, None, key("restore")).code, api.get("/nodes/restored")["data"]),
         ("already_applied", "later"), "after another write")
    t.eq(api.post(target + "&force", None, key("restore")).code, "key_reused", "another request")

    for name in "abc":
        api.put("/nodes/undone/%s?parents" % name, b"x" * 500000)
    for i, zxid in enumerate((later, api.delete("/nodes/undone?recursive").index)):
        target = "/history/undo/?split&id=0x%x" % zxid
        t.eq(api.post(target, None, key("undo-%d" % i))["transactions"] > 1, i == 1, "in one transaction, or several")
        api.delete("/nodes/%s?recursive" % ("restored", "undone")[i])
        t.eq(api.post(target, None, key("undo-%d" % i)).code, "already_applied", "the repeat")
    t.eq(api.get("/nodes/undone").status, 404, "which has written nothing")


def test_a_restore_that_plans_again_keeps_its_key(t, server):
    """Ephemeral children fail the conditions of a first plan, but are no reason to refuse."""
    api, done = server.api, threading.Event()
    at = api.put("/nodes/replanned", b"old").index

    def churn():
        with server.client() as client:
            while not done.is_set():
                client.must("delete", client.must("create", "/replanned/e-", flags=3))

    def restore(i):
        api.put("/nodes/replanned", b"new")
        reply = api.post("/history/restore/replanned?at=%d" % at, None, key("replanned-%d" % i))
        return reply.outcome, api.get("/nodes/replanned")["data"]

    def restore_often():
        try:
            return {restore(i) for i in range(20)}
        finally:
            done.set()
    t.eq(httpapi.together(churn, restore_often)[1], {(200, "old")}, "every restore")


def test_a_repeated_end_of_a_session_has_the_first_reply(t, _):
    with httpapi.serve(t, {"DigestAuthenticationProvider.superDigest": digest("super:right")}) as server:
        target = "/sessions/%s?now" % server.api.get("/session", server.api.session())["id"]
        first, again = [server.api.as_caller("super:right").delete(target, key("end")) for _ in range(2)]
        t.eq((again.status, again.body, replayed(again)), (200, first.body, True), "the repeat")


def test_a_repeated_write_is_applied_once(t, server):
    api = server.api
    for i, request in enumerate((
            lambda k: api.put("/nodes/repeated/n-?sequential&parents", b"x", k),
            lambda k: api.put("/nodes/repeated/new", b"x", k),
            lambda k: api.put("/nodes/repeated/new?version=0", b"y", k),
            lambda k: api.put("/nodes/repeated?acl&version=0", {"acl": ["world:anyone:cdrwa"]}, k),
            lambda k: api.txn(create("/repeated/t-", sequential=True), headers=k),
            lambda k: api.delete("/nodes/repeated/new", k),
            lambda k: api.delete("/nodes/repeated?recursive", k))):
        first = request(key("once-%d" % i))
        tree = api.get("/nodes/repeated?tree").body
        again = request(key("once-%d" % i))
        t.eq((first.status < 300, replayed(first), replayed(again)), (True, False, True), "request %d" % i)
        t.eq((again.status, again.body, again.etag, again.index), (first.status, first.body, first.etag, first.index),
             "the same reply")
        t.eq(api.get("/nodes/repeated?tree").body, tree, "the same tree")
    replies = httpapi.together(*[lambda: api.put("/nodes/race/?sequential&parents", b"", key("race"))] * 4)
    t.eq({reply["path"] for reply in replies}, {"/race/0000000000"}, "at the same time")


def test_a_key_stands_for_one_request_of_one_caller(t, server):
    api, target = server.api, "/nodes/scope/?sequential&parents"
    callers = [api, api.as_caller(source="127.0.0.2"), api.as_caller("alice:a"), api.as_caller("alice:b")]
    t.eq(len({caller.put(target, b"", key("k"))["path"] for caller in callers}), 4, "each has keys of its own")
    t.ok(replayed(api.as_caller("alice:a", "127.0.0.2").put(target, b"", key("k"))), "a login counts from anywhere")
    for other in (api.put(target, b"other", key("k")), api.put("/nodes/scope/?sequential", b"", key("k")),
                  api.delete("/nodes/scope?recursive", key("k"))):
        t.eq(other.outcome, (422, "key_reused"), "another request")


def test_a_refused_write_is_judged_again(t, server):
    api = server.api

    def both():
        return [api.put("/nodes/late/a", b"", key("late-a")).status,
                api.txn(create("/late/b"), headers=key("late-b")).status]
    t.eq(both(), [404, 404], "without a parent")
    api.put("/nodes/late")
    t.eq(both(), [201, 200], "with one")


def test_long_replies_push_out_no_key(t, server):
    api = server.api
    api.put("/nodes/long", b"x" * 1000000)
    first = api.put("/nodes/long/?sequential", b"", key("victim"))
    body = {"if": [{"path": "/long", "exists": True}],
            "ops": [create("/long/t-", sequential=True)] + [{"op": "get", "path": "/long"}] * 4}
    replies = [api.post("/txn", body, key("long-%d" % i)) for i in range(5)]
    t.eq([reply.status for reply in replies], [200] * 5, "the transactions")
    t.eq(api.put("/nodes/long/?sequential", b"", key("victim")).json, first.json, "the other write's retry")
    t.eq(api.post("/txn", body, key("long-0")).body, replies[0].body, "a long reply for which there was room")
    t.eq(api.post("/txn", body, key("long-4")).outcome, (409, "already_applied"), "one for which there was none")
    t.eq(api.get("/nodes/long?stat")["stat"]["numChildren"], 6, "each was applied once")


def test_keys_survive_a_restart(t, server):
    api = server.api

    def write(name):
        return api.put("/nodes/restart/?sequential&parents", b"", key(name))
    first, keys = write("flushed"), metric(server, "zk_pando_idempotency_keys")
    t.eq(server.terminate(), 0, "exit status: " + server.stderr()[-3000:])
    server.start()
    api.wait_ready()
    t.eq(metric(server, "zk_pando_idempotency_keys"), keys, "keys in the state file")
    second = write("logged")
    server.restart()
    api.wait_ready()
    t.eq([write("flushed").json, write("logged").json], [first.json, second.json], "after a stop and after a crash")
