"""An ensemble: any member serves any request. It begins at feature version 3."""

import contextlib

import httpapi
import pandotest
from cases.locks import line
from cases.retries import key, replayed
from cases.sessions import renew_past_the_ttl
from ensemble import Ensemble
from httpapi import persist
from pandotest import wait_until


@contextlib.contextmanager
def fixture(t):
    with Ensemble(t.server_class, settings={"extendedTypesEnabled": "false"}, start=False) as ensemble:
        for member in ensemble:
            member.api = httpapi.Api(pandotest.free_port())
            member.own = {"httpAddress": "127.0.0.1:%d" % member.api.port}
        for member in ensemble:
            member.start()
        settle(ensemble)
        yield ensemble


def settle(ensemble):
    ensemble.wait_whole()
    for member in ensemble.running():
        member.api.wait_ready()


def test_ttls_can_be_switched_off(t, ensemble):
    t.eq(persist(lambda: ensemble[1].api.put("/nodes/t?ttl=1s")).outcome, (501, "ttl_disabled"), "a TTL")


def test_callers_may_change_members_at_every_step(t, ensemble):
    one, two, three = (member.api for member in ensemble)
    index = persist(lambda: one.put("/nodes/roam", b"1")).index
    t.eq(persist(lambda: two.get("/nodes/roam?raw&consistency=linearizable")).body, b"1", "a linearizable read")
    persist(lambda: one.put("/nodes/roam", b"2", key("roam")))
    t.eq(persist(lambda: three.get("/nodes/roam?raw&wait=10m&index=%d" % index)).body, b"2", "another member's index")
    with two.events("/roam", str(index)) as stream:
        t.ok(("changed", "/roam") in stream.take(2), "and its event ids")
    renew_past_the_ttl(t, [one, two, three])


def test_a_read_sees_a_write_at_another_member(t, ensemble):
    leader = ensemble.wait_whole()
    behind = ensemble.others(leader)[0]
    persist(lambda: leader.api.put("/nodes/fresh", b"0"))
    for number in range(1, 101):
        value = b"%d" % number
        behind.pause()
        persist(lambda value=value: leader.api.put("/nodes/fresh", value))
        read = behind.api.begin("GET", "/nodes/fresh?raw")
        behind.resume()
        reply = read.reply()
        t.ok(reply.status == 503 or (reply.body, reply.headers["Pando-Stale"]) == (value, None), "read %d" % number)


def test_a_read_only_member_marks_its_reads(t, _):
    with Ensemble(t.server_class, settings={"readonlymode.enabled": "true"}, start=False) as own:
        api = httpapi.Api(pandotest.free_port())
        own[1].own = {"httpAddress": "127.0.0.1:%d" % api.port}
        for member in own:
            member.start()
        persist(lambda: api.wait_ready().put("/nodes/kept", b"1"))
        for member in own.others(own[1]):
            member.kill9()
        wait_until(lambda: own[1].word("isro") == "ro", "read-only mode")
        reply = persist(lambda: api.get("/nodes/kept?raw"))
        t.eq((reply.body, reply.headers["Pando-Stale"]), (b"1", "true"), "a read")
        t.eq(api.get("/nodes/kept?consistency=linearizable").outcome, (503, "read_only"), "one that insists")


def test_keys_sessions_and_locks_outlive_the_leader(t, ensemble):
    leader = ensemble.wait_whole()
    one, two = (member.api for member in ensemble.others(leader))
    a, b = leader.api.session(), leader.api.session()
    made = persist(lambda: leader.api.put("/nodes/job-?sequential", b"", key("job")))
    held = persist(lambda: leader.api.put("/locks/lock", b"a", a))
    persist(lambda: leader.api.put("/locks/lock?stay", b"b", b))
    leader.kill9()
    again = persist(lambda: one.put("/nodes/job-?sequential", b"", key("job")))
    t.eq((again.json, replayed(again)), (made.json, True), "the write's reply")
    t.eq(persist(lambda: two.put("/session", None, a)).status, 200, "a renewal")
    t.eq(persist(lambda: two.put("/locks/lock", b"a", a)).json, held.json, "the lock")
    persist(lambda: one.delete("/locks/lock", a))
    t.ok(persist(lambda: two.put("/locks/lock", b"b", b))["fence"] > held["fence"], "the next holder")
    t.eq(line(two, "/locks/lock"), [["b"], []], "the line")


def test_a_member_without_a_leader_stops_answering(t, ensemble):
    for spare in list(ensemble.running())[2:]:  # unless an earlier case has killed one
        spare.kill9()
    last = ensemble.wait_leader()
    (other,) = (member for member in ensemble.running() if member is not last)
    persist(lambda: last.api.put("/nodes/alone?create"))
    session = last.api.session()
    with last.api.events("/alone") as stream:
        stream.next()
        other.kill9()
        write = last.api.begin("PUT", "/nodes/alone", b"maybe", key("alone"))
        t.eq(stream.next(), None, "its streams end")
    t.among(write.reply().outcome, [(504, "outcome_unknown"), (503, "unavailable")], "a write without a majority")
    t.eq(last.api.get("/nodes/alone").outcome, (503, "unavailable"), "a read")
    t.ok("send DELETE" in last.api.put("/locks/alone", None, session)["error"]["remedy"], "what a contender is told")
    other.start()
    t.eq(persist(lambda: last.api.put("/nodes/alone", b"maybe", key("alone"))).status, 200, "the write, repeated")
    t.eq(persist(lambda: last.api.get("/nodes/alone"))["stat"]["version"], 1, "is applied once")
