"""Idempotency-Key."""

import httpapi
from cases.nodes import create
from pandotest import metric


def key(text):
    return {"Idempotency-Key": text}


def replayed(reply):
    return "Idempotency-Replayed" in reply.headers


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
