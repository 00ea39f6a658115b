"""What ZooKeeper added after 3.8.0: the zxid of a watch event, and READ for exists."""

from behaviour import area, rule
from zkwire import ALL, CHANGED, CHILD, CREATED, NOAUTH, NONODE, OK, READ, acl_world


def event_zxids(s, **handshake):
    """The zxid of a create, and those of the two events that it causes."""
    with s.client(**handshake) as c:
        root = area(c)
        c.call("exists", root + "/a", True)
        c.must("children", root, True)
        zxid = c.call("create", root + "/a").zxid
        return zxid, [event.zxid for event in c.events]


@rule("event zxid: that of the change, except for a client that sends no readOnly byte")
def event_zxid(t, s):
    zxid, got = event_zxids(s)
    t.eq(got, [zxid if not t.real or s.minor() >= 9 else -1] * 2, "a current client")
    if not t.real:
        t.eq(event_zxids(s, read_only=None)[1], [-1, -1], "the handshake of the C client before 3.5")


@rule("event zxid: a replayed event has that of its change, and the reply still names the client's")
def replayed_zxid(t, s):
    t.only_pandod("ZooKeeper replays nothing")
    with s.client() as writer, s.client() as c:
        root = area(writer)
        seen = writer.call("exists", root).zxid
        changed = writer.call("set", root, b"1").zxid
        writer.must("set", root, b"2")
        reply = c.call("set_watches", seen, [root], [], [])
        t.eq([(event.type, event.zxid) for event in c.events], [(CHANGED, changed)], "the first change")
        t.eq(reply.zxid, seen, "the reply")


@rule("event zxid: watchEventZxid=no sends -1", own_server=True)
def no_event_zxid(t):
    t.only_pandod()
    with t.server({"watchEventZxid": "no"}) as s:
        t.eq(event_zxids(s)[1], [-1, -1], "a current client")


@rule("existsNeedsRead: exists needs READ on a node that is there, and then sets no watch", own_server=True)
def exists_needs_read(t):
    t.only_pandod()  # it depends on the release, not on a key
    for settings, err in (({}, NOAUTH), ({"existsNeedsRead": "no"}, OK), ({"skipACL": "yes"}, OK)):
        with t.server(settings) as s, s.client() as c:
            c.must("create", "/shut", b"", acl=acl_world(ALL & ~READ))
            t.eq([c.err("exists", path, True) for path in ("/shut", "/shut/none", "/")], [err, NONODE, OK], settings)
            c.must("set_acl", "/shut", acl_world(ALL))
            c.must("set", "/shut", b"1")
            t.eq(len(c.events), int(err == OK), "events with %s" % settings)


@rule("existsNeedsRead: no watch shows what exists would refuse", own_server=True)
def watches_need_read(t):
    t.only_pandod()
    for history in ({}, {"watchHistoryBytes": 0}):  # a replay from the history, and one from the Stats
        with t.server({"existsNeedsRead": "yes", **history}) as s, s.client() as owner, s.client() as live, \
                s.client() as returning:
            before = live.call("exists", "/shut", True).zxid
            owner.must("auth", "digest", b"ann:secret")
            owner.must("create", "/shut", b"", acl=[(ALL, "auth", "")])
            owner.must("create", "/open")
            owner.must("set", "/shut", b"1")
            returning.must("set_watches", before, ["/shut"], ["/shut", "/open"], ["/shut"])
            live.must("sync", "/")
            t.eq(live.take_events(), [], "a watch that was set before the node was created")
            t.eq(returning.take_events(), [(CREATED, "/open")], "watches that are registered again")
            owner.must("set_acl", "/shut", acl_world(ALL))
            owner.must("set", "/shut", b"2")
            for client, owed in (live, [CREATED]), (returning, [CHANGED, CHILD]):
                client.must("sync", "/")
                t.eq(client.take_events(), [(kind, "/shut") for kind in owed], "once it may be read")
