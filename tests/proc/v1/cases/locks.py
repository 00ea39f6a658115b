"""Locks and elections. tests/interop/test_recipes_mixed.py has them contend with libpando, Curator and kazoo."""

import socket

import httpapi
import zkwire
from cases.nodes import BAD
from cases.sessions import EXPIRED
from cases.waiting import parked, wait_watches
from command import Tool
from pandotest import wait_until

BUSY = (409, "busy")


def line(api, target):
    got = httpapi.persist(lambda: api.get(target))
    return [[one["id"] for one in got[kind]] for kind in ("holders", "waiters")]


def queue_up(api, target, name, session):
    pending = api.begin("PUT", target + "?wait=10m", name.encode(), session)
    wait_until(lambda: name in line(api, target)[1], name + " in line")
    return pending


def test_a_session_finds_its_place_in_a_long_line(t, server):
    """Beyond a few contenders, the server looks among the session's nodes instead of the lock's."""
    api, target = server.api, "/locks/crowded"
    holder, last = api.session(), api.session()
    held = api.put(target, b"holder", holder)
    t.eq(api.put(target + "/below", b"other", last).status, 200, "another lock of the last session")
    sessions = [api.session() for _ in range(12)]
    waiters = [queue_up(api, target, str(i), session) for i, session in enumerate(sessions)]
    leaving = queue_up(api, target, "last", last)
    t.eq(api.put(target, b"holder", holder).json, held.json, "the holder asks again")
    t.eq(api.delete(target, last).status, 204, "the last one leaves")
    t.eq(line(api, target), [["holder"], [str(i) for i in range(12)]], "the others keep their places")
    t.eq(line(api, target + "/below"), [["other"], []], "and it keeps its other lock")
    t.ok(leaving.reply().status != 200, "the request of the one that left")
    for session, waiter in zip([holder, *sessions], waiters):
        api.delete(target, session)
        t.eq(waiter.reply().status, 200, "the next one's turn")


def test_contenders_take_turns(t, server):
    api = server.api
    for target in "/locks/turns/lock", "/elections/turns/leader":
        a, b, c = api.session(), api.session(), api.session()
        first = api.put(target, b"a", a)
        t.eq(api.put(target, b"a", a).json, first.json, "asking again")
        t.eq(api.put(target, b"b", b).outcome, BUSY, "without waiting")
        t.eq(api.put(target + "?wait=20ms", b"b", b).outcome, BUSY, "after a wait")
        t.eq(line(api, target), [["a"], []], "neither has kept a place")
        t.eq(api.delete(target, b).outcome, (404, "not_in_line"), "nothing to release")
        second, third = queue_up(api, target, "b", b), queue_up(api, target, "c", c)
        shown = api.get(target + "?limit=1&consistency=linearizable")
        t.eq((shown["holders"], len(shown["waiters"]), shown["numWaiters"]), ([first.json], 1, 2), "the line")
        top = "/locks/" + target.split("/", 2)[2]
        t.eq([(one["id"], one["numWaiters"]) for one in api.get(top + "?tree")["locks"]], [("a", 2)], "the list")
        t.eq(api.get(top + "?held-longer=1d")["locks"], [], "it is not stuck")
        t.ok(b"pando_locks_held{" in api.get(top + "?metrics").body, "the metrics")
        t.eq(api.get("%s?fence=%d" % (target, shown["waiters"][0]["fence"])).code, "stale_fence", "a waiter's token")
        t.eq(api.get("%s?fence=%d" % (target, first["fence"])).status, 200, "the holder's token")
        t.eq(api.delete(target, a).status, 204, "released")
        second = second.reply()
        t.eq(api.get("%s?fence=%d" % (target, first["fence"])).outcome, (409, "stale_fence"), "an old token")
        t.eq([api.txn({"op": "check", "path": held["node"]}).status for held in (first, second)], [404, 200], "fenced")
        api.delete("/session", b)
        t.ok(first["fence"] < second["fence"] < third.reply()["fence"], "tokens grow")
        watcher = parked(server, target + "?limit=0")
        api.delete(target, c)
        t.eq(watcher.reply()["holders"], [], "an observer is told")
        holder = api.put(target + "?stay", None, a)
        t.eq(holder["id"], "127.0.0.1", "the default name")


def test_a_waiter_that_goes_leaves_the_line(t, server):
    api, target = server.api, "/locks/going"
    a, b, c, d = (api.session() for _ in range(4))
    api.put(target, b"a", a)
    hung_up, ended, last = (queue_up(api, target, *who) for who in (("b", b), ("c", c), ("d", d)))
    hung_up.close()
    api.delete("/session", c)
    t.eq(ended.reply().outcome, EXPIRED, "its session has ended")
    wait_until(lambda: line(api, target) == [["a"], ["d"]], "the line without them")
    api.delete(target, a)
    t.eq(last.reply()["id"], "d", "the next holder")
    wait_watches(server, 0)


def test_delete_ends_a_request_that_waits(t, server):
    api, target = server.api, "/locks/withdrawn"
    a, b = api.session(), api.session()
    api.put(target, b"a", a)
    forgotten = queue_up(api, target, "b", b)
    t.eq(api.delete(target, b).status, 204, "b leaves the line")
    api.delete(target, a)
    t.eq(forgotten.reply().outcome, (409, "superseded"), "its earlier request")
    t.eq(line(api, target), [[], []], "has not taken the lock")
    api.delete("/session", b)
    t.eq(api.delete(target, b).outcome, EXPIRED, "a release after the session's end")


def test_a_client_that_has_gone_does_not_get_a_free_lock(t, server):
    api, session = server.api, server.api.session()
    api.put("/nodes/unheard")
    with socket.create_connection(("127.0.0.1", api.port)) as sock:  # the close goes out with the request
        sock.sendall(b"PUT /v1/locks/unheard HTTP/1.1\r\nPando-Session: %s\r\n\r\n"
                     % session["Pando-Session"].encode(), socket.MSG_MORE)
    wait_until(lambda: api.get("/nodes/unheard")["stat"]["cversion"] == 2, "a contender that came and went")
    t.eq(line(api, "/locks/unheard"), [[], []], "the line")


def test_a_place_survives_from_request_to_request(t, server):
    api, target = server.api, "/locks/staying"
    a, b, c = api.session(), api.session(), api.session()
    api.put(target, b"a", a)
    for name, session, ahead in (b"b", b, 1), (b"c", c, 2), (b"b", b, 1):
        error = api.put(target + "?stay", name, session)["error"]
        t.eq((error["code"], error["ahead"], error["inLine"]), ("busy", ahead, True), "in line")
    wait_watches(server, 0)
    earlier = api.begin("PUT", target + "?wait=10m", b"b", b)
    wait_watches(server, 2)
    retry = api.begin("PUT", target + "?wait=10m", b"b", b)
    t.eq(earlier.reply().outcome, (409, "superseded"), "a retry takes over")
    t.eq(line(api, target), [["a"], ["b", "c"]], "and the earlier request takes nothing away")
    api.delete(target, a)
    t.eq(retry.reply()["id"], "b", "the holder")


def test_a_retry_takes_over_in_an_election(t, server):
    """With the admin permission on its node, and without."""
    api = server.api
    for permissions in 31, 15:
        target = f"/elections/retried/{permissions}"
        a, b = api.session(), api.session()
        api.put(target, b"a", a)
        earlier = queue_up(api, target, "b", b)
        node = api.get(target)["waiters"][0]["node"]
        with server.client() as client:
            client.must("set_acl", node, [(permissions, "world", "anyone")])
        t.eq(api.put(target + "?stay", b"b", b).outcome, BUSY, "a retry")
        api.delete(target, a)
        t.eq(earlier.reply().outcome, (409, "superseded"), "the earlier request")
        t.eq(api.put(target, b"b", b)["node"], node, "it leads from the same place")


def test_simultaneous_requests_take_one_place(t, server):
    api, session = server.api, server.api.session()
    replies = httpapi.together(*[lambda: api.put("/locks/once", b"a", session)] * 4)
    t.ok({reply.code for reply in replies} <= {None, "superseded"}, "each holds it or has been superseded")
    t.eq(line(api, "/locks/once"), [["a"], []], "the line")


def test_readers_share(t, server):
    api, target = server.api, "/locks/rw"
    r1, r2, w, r3 = (api.session() for _ in range(4))
    t.eq([api.put(target + "?mode=read", b"r", reader).status for reader in (r1, r2)], [200, 200], "two readers")
    t.eq(api.put(target + "?mode=write&stay", b"w", w).outcome, BUSY, "a writer waits")
    t.eq(api.put(target + "?mode=read&stay", b"late", r3).outcome, BUSY, "and so does a reader behind it")
    t.eq(line(api, target), [["r", "r"], ["w", "late"]], "the line")
    t.eq(api.put(target + "?mode=write", b"r", r1).outcome, (409, "place_taken"), "a reader is no writer")
    api.delete(target, r2)
    t.eq(api.put(target + "?mode=write&stay", b"w", w).outcome, BUSY, "one reader is left")
    api.delete(target, r1)
    t.eq(api.put(target + "?mode=write", b"w", w).status, 200, "none is")
    t.eq([api.put(bad, body, w).outcome for bad, body in ((target + "?mode=x", b""), ("/locks/", b""),
                                                          (target, b"x" * 1025))], [BAD] * 3, "bad requests")


def test_a_node_with_its_name_is_not_its_lock(t, server):
    api, session = server.api, server.api.session()
    node = api.put("/locks/forged", None, session)["node"]
    with server.client() as c:
        c.must("multi", [("delete", node), ("create", node, b"", zkwire.OPEN_ACL, zkwire.EPHEMERAL)])
        t.eq(api.put("/locks/forged", None, session).outcome, (409, "place_taken"), "another session owns it")


def test_a_caller_who_may_not_read_leaves_no_node(t, server):
    with server.client() as c:
        c.must("create", "/unreadable", acl=zkwire.acl_world(zkwire.CREATE | zkwire.DELETE))
        t.eq(server.api.put("/locks/unreadable", None, server.api.session()).status, 401, "its request")
        t.eq(c.err("delete", "/unreadable"), 0, "nothing is below the lock")


def test_kazoos_names(t, server):
    """tests/interop/test_recipes_shared_paths.py tries them with kazoo."""
    api = server.api
    for target, infix in (("/locks/kazoo/a?kazoo", "__lock__"), ("/locks/kazoo/b?kazoo&mode=read", "__rlock__"),
                          ("/elections/kazoo/c?kazoo", "__lock__")):
        session = api.session()
        t.ok(api.put(target, None, session)["node"][:-10].endswith(infix), target)
        api.delete("/session", session)


def test_curators_names(t, server):
    """tests/interop/test_one_lock.py tries them with the libraries that need them."""
    api, session = server.api, server.api.session()
    for target, infix in (("/locks/curator/a?curator", "-lock-"), ("/locks/curator/b?curator&mode=read", "-__READ__"),
                          ("/elections/curator/c?curator", "-latch-")):
        name = api.put(target, None, session)["node"].rpartition("/")[2]
        t.ok(name.startswith("_c_") and name[:-10].endswith(infix), name)
    api.put("/locks/curator/d", None, session)
    t.eq(api.put("/locks/curator/d?curator", None, session).code, "place_taken", "another name for its place")
    api.delete("/session", session)


def test_a_lock_behind_a_semaphore(t, server):
    api, tool, target = server.api, Tool(t, server), "/locks/pool"

    def states():
        return [[one["state"] for one in story["tenures"]]
                for story in (tool.json("why", "/pool"), api.get("/history/locks/pool"))]

    api.put("/nodes/pool/leases?parents")
    with server.client(timeout=600000) as client:
        leases = [client.must("create", "/pool/leases/x-lease-", name, flags=3) for name in (b"a", b"b")]
        pending = queue_up(api, target, "c", api.session())
        token = "%s?fence=%d" % (target, api.get(target)["waiters"][0]["fence"])
        for holders, lease in zip((["a", "b"], ["b"]), leases):
            t.eq((line(api, target), api.get(token).code), ([holders, ["c"]], "stale_fence"), "the line")
            t.eq(states(), [["waiting"]] * 2, "the history")
            released = client.call("delete", lease).zxid
    t.eq((pending.reply().status, api.get(token).status, states()), (200, 200, [["holding"]] * 2), "afterwards")
    api.delete("/nodes/pool/leases")
    t.eq(tool.json("why", "/pool")["tenures"][0]["acquired"]["zxid"], released, "when it began to hold")


def test_writes_that_protect_locks(t, server):
    api, session = server.api, server.api.session()
    node = api.put("/locks/guarded/job", b"ann", session)["node"]
    owner = api.get("/session", session)["id"]
    t.eq(api.get("/nodes/guarded?use&short")["owned"],
         [{"path": node, "owner": "session", "ephemeralOwner": owner, "lock": "/guarded/job"}], "what is in use")
    t.eq(line(api, "/locks/guarded/job?short"), [["ann"], []], "outside a keyspace, a path has no other form")
    t.eq(api.put("/nodes%s?protect" % node).outcome, (409, "in_use"), "a set")
    t.eq(api.delete("/nodes/guarded?recursive&protect").outcome, (409, "in_use"), "a delete")
    t.eq(api.post("/txn?protect&short", {"ops": [{"op": "delete", "path": node}]}).code, "in_use", "a transaction")
    t.eq(api.post("/txn?protect&short", {"ops": [{"op": "check", "path": node}]}).status, 200, "one that only checks")
    t.eq(api.put("/nodes/guarded/new?protect&short")["path"], "/guarded/new", "beside it")
    api.delete("/session", session)
    t.eq(api.delete("/nodes/guarded?recursive&protect&short").status, 204, "once it is free")
