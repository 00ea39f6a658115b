"""Sessions and ephemeral nodes."""

import time

from cases.nodes import BAD, create
from pandotest import wait_until

EXPIRED = (410, "session_expired")


def test_a_session_owns_its_ephemerals(t, server):
    api = server.api
    opened = api.post("/session", {"ttl": "1d"})
    t.eq((opened.status, opened["ttlMs"]), (201, 600000), "within maxSessionTimeout")
    session = {"Pando-Session": opened["token"]}
    made = api.put("/nodes/eph/a?ephemeral&parents", b"", session)
    t.eq(made["stat"]["ephemeralOwner"], opened["id"], "the owner")
    api.txn(create("/eph/b", ephemeral=True), create("/eph/stays"), headers=session)
    t.eq(api.get("/session", session)["ephemerals"], ["/eph/a", "/eph/b"], "what it has")
    t.eq(api.put("/nodes/eph/a/x").outcome, (409, "ephemeral_parent"), "a child")
    t.eq(api.put("/session", None, session).json, {"id": opened["id"], "ttlMs": 600000}, "a renewal")
    t.eq(api.delete("/session", session).status, 204, "closed")
    t.eq(api.get("/nodes/eph?children")["children"], ["stays"], "what is left")
    t.eq([api.get("/session", session).outcome, api.put("/session", None, session).outcome,
          api.delete("/session", session).outcome, api.put("/nodes/eph/c?ephemeral", b"", session).outcome],
         [EXPIRED] * 4, "afterwards")


def test_only_the_token_names_a_session(t, server):
    api = server.api
    session = api.session()
    token = session["Pando-Session"]
    wrong = {"Pando-Session": token[:-1] + ("0" if token[-1] != "0" else "1")}
    t.eq([api.get("/session", wrong).outcome, api.put("/session", None, wrong).outcome,
          api.delete("/session", wrong).outcome, api.put("/nodes/no?ephemeral", b"", wrong).outcome],
         [EXPIRED] * 4, "a wrong password")
    t.eq(api.get("/session", session).status, 200, "has not harmed it")
    for headers in {}, {"Pando-Session": token[1:]}, {"Pando-Session": "z" * len(token)}:
        for reply in (api.put("/nodes/no?ephemeral", b"", headers),
                      api.txn(create("/no", ephemeral=True), headers=headers)):
            t.eq(reply.outcome, (400, "session_required"), repr(headers))
    t.eq([api.post("/session", body).outcome for body in ({"ttl": 10}, {"ttl": "0"}, {"tll": "1s"})], [BAD] * 3, "TTLs")
    t.eq(api.post("/session")["ttlMs"], 10000, "the default")


def test_only_renewals_keep_it_alive(t, server):
    api = server.api
    session = api.session("300ms")
    api.put("/nodes/busy", b"")

    def use():
        api.get("/session", session)
        api.put("/locks/busy/lock", None, session)
        return api.put("/nodes/busy/n-?ephemeral&sequential", b"", session).outcome == EXPIRED
    wait_until(use, "the end of a session that is used and not renewed")
    t.eq([name for name in api.get("/nodes/busy?children")["children"] if name != "lock"], [], "its nodes")


def renew_past_the_ttl(t, apis, ttl=0.6):
    """On a slow machine the session may end, but never sooner than a renewal has promised."""
    begun = promised = time.monotonic()
    session, turn = apis[0].session("%dms" % (ttl * 1000)), []

    def renew():
        nonlocal promised
        sent = time.monotonic()
        turn.append(apis[len(turn) % len(apis)].put("/session", None, session).outcome)
        t.ok(turn[-1] != EXPIRED or time.monotonic() - promised >= ttl, "it lives for its TTL after a renewal")
        promised = sent if turn[-1] == 200 else promised
        return turn[-1] == EXPIRED or promised - begun > 2 * ttl
    wait_until(renew, "twice the TTL", pause=0.05)
    wait_until(lambda: apis[0].get("/session", session).outcome == EXPIRED, "its end after the last renewal")


def test_renewals_keep_it_alive(t, server):
    renew_past_the_ttl(t, [server.api])


def test_an_unknown_parameter_is_refused(t, server):
    for request in server.api.get, server.api.post, server.api.put, server.api.delete:
        t.eq(request("/session?tll=1s").outcome, (400, "bad_request"), request.__name__)
