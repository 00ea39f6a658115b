"""What ZooKeeper added after 3.8.0: the zxid of a watch event, and READ for exists."""

from behaviour import area, rule
from zkwire import CHANGED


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
    if t.real:
        return  # it replays nothing
    with s.client() as writer, s.client() as c:
        root = area(writer)
        seen = writer.call("exists", root).zxid
        changed = writer.call("set", root, b"1").zxid
        writer.must("set", root, b"2")
        reply = c.call("set_watches", seen, [root], [], [])
        t.eq([(event.type, event.zxid) for event in c.events], [(CHANGED, changed)], "the first change")
        t.eq(reply.zxid, seen, "the reply")
