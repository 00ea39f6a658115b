"""Locks and elections that take one call, with ?ttl and no session."""

import json
import socket
import time

import httpapi
from cases.locks import BUSY, line
from cases.nodes import BAD
from cases.waiting import wait_watches
from command import Tool
from pandotest import wait_until

LOST = (410, "lock_lost")


def token_of(reply):
    return {"Pando-Lock": reply["token"]}


def queue_up(api, target, name, ttl="10m"):
    pending = api.begin("PUT", f"{target}?ttl={ttl}&wait=10m", name.encode())
    wait_until(lambda: name in line(api, target)[1], name + " in line")
    return pending


def http_sessions(server):
    return {row.split("sid=")[1].split(",")[0] for row in server.word("hses").split("\n") if row}


def test_the_token_renews_and_releases(t, server):
    api = server.api
    for target in "/locks/one/call", "/elections/one/leader":
        before = http_sessions(server)
        held = api.put(target + "?ttl=5m", b"a")
        t.eq((held["id"], held["ttlMs"]), ("a", 300000), "the holder")
        t.eq(http_sessions(server) - before, {held["session"]}, "its session")
        t.eq(api.put(target + "?ttl=5m", b"a").outcome, BUSY, "the same request again is another contender")
        renewed = api.put(target + "?ttl=5m&wait=1s", None, token_of(held))
        t.eq([renewed[key] for key in ("fence", "node", "revoked")], [held["fence"], held["node"], False], "a renewal")
        t.eq(api.put(target + "?ttl=6m", None, token_of(held))["ttlMs"], 360000, "for another TTL")
        t.eq(api.put(target + "?ttl=11m", None, token_of(held)).outcome, BAD, "for too long")
        waiter = queue_up(api, target, "b")
        t.eq(api.delete(target, token_of(held)).status, 204, "released")
        second = waiter.reply()
        t.ok(second["fence"] > held["fence"] and second["token"] != held["token"], "the next holder")
        t.eq([api.put(target, None, token_of(held)).outcome, api.delete(target, token_of(held)).outcome], [LOST] * 2,
             "the old token")
        t.eq(line(api, target), [["b"], []], "has not harmed the next holder")
        api.delete(target + "?ttl=5m", token_of(second))
        t.eq(http_sessions(server) - before, set(), "sessions that are left")


def test_a_request_that_fails_leaves_nothing(t, server):
    api, target = server.api, "/locks/failing"
    held = api.put(target + "?ttl=10m", b"a")
    api.put("/nodes/failing-eph?ephemeral", b"", api.session())
    before = http_sessions(server)
    for query, outcome in {"failing?ttl=10m": BUSY, "failing?ttl=10m&wait=20ms": BUSY, "failing?ttl=11m": BAD,
                           "failing?ttl=999999d": BAD, "failing?ttl=0": BAD, "failing?ttl=30": BAD,
                           "failing?ttl=1m&stay": BAD, "failing": (400, "session_required"),
                           "failing-eph/lock?ttl=1m": (409, "ephemeral_parent")}.items():
        t.eq(api.put("/locks/" + query, b"b").outcome, outcome, query)
        t.eq((line(api, target), http_sessions(server) - before), ([["a"], []], set()), "after " + query)
    t.ok("600000ms" in api.put(target + "?ttl=11m")["error"]["message"], "the limit is named")

    queue_up(api, target, "hangs up").close()
    removed = queue_up(api, target, "is removed")
    api.delete("/nodes%s?protect=false" % api.get(target)["waiters"][-1]["node"])
    t.eq(removed.reply().outcome, (409, "superseded"), "a waiter whose node is deleted")
    wait_until(lambda: not http_sessions(server) - before, "the end of their sessions")
    t.eq(line(api, target), [["a"], []], "the line")
    wait_watches(server, 0)
    api.delete(target, token_of(held))


def test_a_client_that_has_gone_gets_nothing(t, server):
    api = server.api
    before, zxid = http_sessions(server), api.get("/nodes/?tree").index
    with socket.create_connection(("127.0.0.1", api.port)) as sock:  # the close goes out with the request
        sock.sendall(b"PUT /v1/locks/deaf?ttl=10m HTTP/1.1\r\n\r\n", socket.MSG_MORE)
    wait_until(lambda: int(server.word("srvr").split("Zxid: ")[1].split()[0], 16) >= zxid + 2, "two writes")
    wait_until(lambda: not http_sessions(server) - before, "the end of its session")
    t.eq(line(api, "/locks/deaf"), [[], []], "the line")


def test_a_token_is_for_its_lock_alone(t, server):
    api = server.api
    held, other = api.put("/locks/mine?ttl=10m", b"a"), api.put("/locks/other?ttl=10m", b"b")
    session = api.session()
    for headers in token_of(other), {"Pando-Lock": session["Pando-Session"]}, {"Pando-Lock": "null"}:
        t.eq([api.put("/locks/mine", None, headers).outcome, api.delete("/locks/mine", headers).outcome],
             [(400, "bad_token")] * 2, repr(headers))
    mistaken = api.delete("/locks/mine", {"Pando-Session": held["token"]})
    t.ok(mistaken.status == 400 and "Pando-Lock" in mistaken["error"]["remedy"], "the wrong header")
    t.eq(api.put("/locks/third?ttl=1m", None, session).outcome, BAD, "a TTL with a session")
    guessed = held["token"][:30] + ("0" if held["token"][30] != "0" else "1") + held["token"][31:]
    t.eq(api.delete("/locks/mine", {"Pando-Lock": guessed}).outcome, LOST, "a wrong secret")
    t.eq([line(api, "/locks/" + name)[0] for name in ("mine", "other")], [["a"], ["b"]], "both still hold")


def test_one_idempotency_key_gives_two_callers_no_common_token(t, server):
    def put():
        connection = server.api.begin("PUT", "/locks/keyed?ttl=10m", b"a", {"Idempotency-Key": "k"}).connection
        return connection.getresponse().status
    t.eq([put(), put()], [200, 409], "statuses")


def test_a_wait_may_outlast_the_ttl(t, server):
    """On a slow machine the waiter may lose its session, but never the lock while it has been told that it is safe."""
    api, target = server.api, "/locks/patient"
    held = api.put(target + "?ttl=10m", b"a")
    sent = time.monotonic()
    waiter = queue_up(api, target, "b", "2s")
    time.sleep(4.5)
    released = time.monotonic()
    api.delete(target, token_of(held))
    granted = waiter.reply()
    t.eq(granted.status, 200, "the waiter's turn")
    safe_until = sent + granted["safeMs"] / 1000
    t.ok(safe_until > released + 1, "it has most of a TTL from the grant")
    t.eq(api.put(target + "?ttl=10m&wait=10m", b"c")["id"], "c", "the holder does not renew")
    t.ok(time.monotonic() >= safe_until, "and keeps the lock for as long as it was told")
    t.eq(api.put(target, None, token_of(granted)).outcome, LOST, "a late renewal")


def test_a_renewal_tells_of_a_lock_that_was_taken_away(t, server):
    api = server.api
    held = api.put("/locks/forced?ttl=10m")
    api.delete("/nodes/forced?recursive&protect=false")
    t.eq(api.put("/locks/forced", None, token_of(held)).outcome, LOST, "a renewal")
    t.eq(api.delete("/locks/forced", token_of(held)).status, 204, "the end of its session")


def test_a_request_to_release_waits_for_the_next_renewal(t, server):
    api, tool = server.api, Tool(t, server)
    for target in "/locks/asked/lock", "/elections/asked/leader":
        held = api.put(target + "?ttl=10m", b"a")
        api.put("/nodes" + held["node"], b"its new address")
        t.eq(api.put(target, None, token_of(held))["revoked"], False, "after the holder's own write")
        api.delete(target, token_of(held))

        held = api.put(target + "?ttl=10m", b"a")
        tool.fails(1, "has not been released", "--timeout", "1s", "revoke", "/" + target.split("/", 2)[2])
        renewed = api.put(target, None, token_of(held))
        t.eq((renewed["id"], renewed["revoked"]), ("a", True), "after the name has been put back")
        api.delete(target, token_of(held))


def test_it_shares_the_line_with_sessions_and_readers(t, server):
    api, target, session = server.api, "/locks/shared/line", server.api.session()
    readers = [api.put(target + "?ttl=10m&mode=read", name) for name in (b"a", b"b")]
    t.eq(api.put(target + "?mode=write", b"c", session).outcome, BUSY, "a session's writer")
    for reader in readers:
        t.eq(api.put(target, None, token_of(reader))["shared"], True, "a reader")
        api.delete(target, token_of(reader))
    t.eq(api.put(target + "?mode=write", b"c", session).status, 200, "after the readers")
    t.eq(api.put(target + "?ttl=10m&mode=read").outcome, BUSY, "a reader after the writer")


def test_threads_lose_no_update(t, server):
    api = server.api
    api.put("/nodes/counted/sum?parents", b"0")

    def count():
        for _ in range(10):
            held = api.put("/locks/counted/lock?ttl=10m&wait=10m")
            api.put("/nodes/counted/sum", b"%d" % (int(api.get("/nodes/counted/sum")["data"]) + 1))
            api.delete("/locks/counted/lock", token_of(held))
    httpapi.together(*[count] * 6)
    t.eq(api.get("/nodes/counted/sum")["data"], "60", "the sum")


def test_a_second_thread_on_a_session_is_refused(t, server):
    api, target, session = server.api, "/locks/rivals", server.api.session()
    held = api.put(target, b"first", session)
    rival = api.put(target, b"second", session)
    t.ok(rival.outcome == (409, "place_taken") and "?ttl" in rival["error"]["remedy"], rival.body)
    t.eq([api.put(target, body, session).json for body in (b"first", None)], [held.json] * 2, "repetitions")
    api.put("/nodes" + held["node"], b"__REVOKE__")
    t.eq(api.put(target, b"first", session)["fence"], held["fence"], "a repetition while it is asked to release")


def test_the_command_lists_the_session(t, server):
    held = server.api.put("/locks/listed?ttl=7m")
    rows = [json.loads(row) for row in Tool(t, server).must("-o", "json", "sessions").splitlines()
            if '"%s"' % held["session"] in row]
    t.eq(rows, [{"session": held["session"], "client": "http", "timeout": 420000,
                 **dict.fromkeys(["server", "since", "requests", "last"])}], "its row")
