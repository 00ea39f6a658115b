"""Blocking queries and server-sent events."""

from cases.nodes import BAD, create
from pandotest import metric, wait_until


def wait_watches(server, count):
    wait_until(lambda: metric(server, "zk_watch_count") == count, "%d watches" % count)


def parked(server, target):
    """A query for the next change of what the target shows, once the server is waiting for that."""
    wait_watches(server, 0)
    pending = server.api.begin("GET", "%s&wait=10m&index=%d" % (target, server.api.get(target).index))
    wait_watches(server, 1)
    return pending


def test_each_view_waits_for_its_own_changes(t, server):
    api = server.api
    pending = parked(server, "/nodes/w?raw")
    api.put("/nodes/w", b"made")
    t.eq(pending.reply().body, b"made", "a missing node")
    pending = parked(server, "/nodes/w?raw")
    api.put("/nodes/w/a", b"")
    api.put("/nodes/w", b"set")
    t.eq(pending.reply().body, b"set", "data, not children")
    pending = parked(server, "/nodes/w?children")
    api.put("/nodes/w", b"again")
    api.put("/nodes/w/b", b"")
    t.eq(pending.reply()["children"], ["a", "b"], "children, not data")
    pending = parked(server, "/nodes/w?tree")
    api.put("/nodes/elsewhere", b"")
    api.put("/nodes/w/b/deep", b"")
    t.eq(pending.reply()["nodes"][-1]["path"], "/w/b/deep", "a subtree, and nothing else")
    pending = parked(server, "/nodes/w/a?stat")
    api.delete("/nodes/w/a")
    t.eq(pending.reply().outcome, (404, "no_node"), "a deletion")


def test_no_change_is_missed_between_queries(t, server):
    api = server.api
    api.put("/nodes/gap/old?parents", b"")
    targets = ["/nodes/gap" + view for view in ("?stat", "?children", "?tree", "/old?stat", "/brief?stat")]
    before = [api.get(target).index for target in targets]
    api.txn({"op": "set", "path": "/gap", "data": ""}, create("/gap/brief"), {"op": "delete", "path": "/gap/brief"},
            {"op": "delete", "path": "/gap/old"})
    for target, index in zip(targets, before):
        t.ok(api.get("%s&wait=10m&index=%d" % (target, index)).index > index, target)


def test_waits_end(t, server):
    api = server.api
    index = api.put("/nodes/still", b"").index
    t.eq(api.get("/nodes/still?wait=20ms&index=%d" % index).index, index, "by their time")
    t.eq(api.get("/nodes/still?wait=10m&index=%d" % (1 << 60)).index, index, "for an index of another tree")
    api.put("/nodes/still/shut?json", {"acl": ["ip:10.0.0.1:r"]})
    t.eq(api.get("/nodes/still/shut?wait=10m&index=%d" % (index + 1)).status, 401, "for a caller who may not read")
    parked(server, "/nodes/still?raw").close()
    wait_watches(server, 0)


def test_one_change_wakes_all(t, server):
    api = server.api
    index = api.put("/nodes/crowd", b"").index
    crowd = [api.begin("GET", "/nodes/crowd?raw&wait=10m&index=%d" % index) for _ in range(200)]
    wait_watches(server, len(crowd))
    api.put("/nodes/crowd", b"go")
    t.eq({pending.reply().body for pending in crowd}, {b"go"}, "what they were told")


def test_events(t, server):
    api = server.api
    with api.events("/e") as one, api.events("/e?recursive") as deep:
        t.eq([one.next(), deep.next()], [("ready", "/e")] * 2, "the beginning")
        api.put("/nodes/e/a/b?parents")
        api.put("/nodes/e/a/shut?json", {"acl": ["ip:10.0.0.1:r"]})
        api.put("/nodes/e", b"set")
        api.delete("/nodes/e/a/b")
        t.eq(one.take(3), [("created", "/e"), ("children", "/e"), ("changed", "/e")], "of a node")
        t.eq(deep.take(5), [("created", "/e"), ("created", "/e/a"), ("created", "/e/a/b"), ("changed", "/e"),
                            ("deleted", "/e/a/b")], "of a subtree, as far as the caller may read it")
    t.eq(api.get("/events/e/a/shut").status, 401, "a node that the caller may not read")
    t.eq([api.get("/events/e", {"Last-Event-ID": bad}).outcome for bad in ("x", "1-", "1-0", "0-1")], [BAD] * 4, "ids")
    wait_watches(server, 0)


def test_a_stream_resumes_from_any_event(t, server):
    api = server.api
    start = api.put("/nodes/r", b"").index
    change = {"op": "set", "path": "/r/a", "data": ""}
    api.txn(create("/r/a"), change, change, create("/r/b"))
    api.delete("/nodes/r/a")
    wanted = [("created", "/r/a"), ("changed", "/r/a"), ("changed", "/r/a"), ("created", "/r/b"), ("deleted", "/r/a"),
              ("ready", "/r")]
    last_id = None
    for at, _ in enumerate(wanted):
        with api.events("/r?recursive&index=%d" % start, last_id) as stream:
            first, last_id = stream.next(), stream.last_id
            t.eq([first] + stream.take(len(wanted) - at - 1), wanted[at:], "after %d events" % at)


def test_a_stream_says_when_it_cannot_resume(t, server):
    api = server.api
    start = api.put("/nodes/lost", b"").index
    for name in "abcd":  # more than watchHistoryBytes
        api.txn(create("/lost/" + name * 400000), {"op": "delete", "path": "/lost/" + name * 400000})
    for last_id in str(start), str(1 << 60):
        with api.events("/lost?recursive", last_id) as stream:
            t.eq(stream.take(2), [("reset", "/lost"), ("ready", "/lost")], "from " + last_id)
            api.put("/nodes/lost", b"live")
            t.eq(stream.next(), ("changed", "/lost"), "and goes on")


def test_a_stalled_reader_holds_nobody_up_and_loses_nothing(t, server):
    api, path = server.api, "/slow/" + "n" * 100000
    api.txn(create("/slow"), create(path))
    with api.events("/slow?recursive") as stream, server.client() as c:
        stream.next()
        for _ in range(120):  # more than the sockets' buffers hold
            c.must("set", path, b"")
        t.eq(api.put("/nodes/slow", b"end").status, 200, "others are served")
        t.ok(stream.take(121) == [("changed", path)] * 120 + [("changed", "/slow")], "all events")
