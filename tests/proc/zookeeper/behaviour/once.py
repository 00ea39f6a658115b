"""Exactly once: the extension that pandod speaks with clients who ask for it, byte by byte."""

import zkwire
from behaviour import area, rule
from zkwire import EPHEMERAL, NODEEXISTS, OK, SESSIONEXPIRED, Reader, buf, i32, i64

PROTOCOL = 0x70616e01
LATER, FORGOTTEN = -1001, -1002
RESULTS = 1001
NUMBERED = ("create", "create2", "delete", "set", "set_acl", "multi", "create_container", "create_ttl", "reconfig")


class Once(zkwire.Client):
    """A client that numbers its writes. `number` is the next one; a test sets it back to send one again."""

    def __init__(self, address, **kwargs):
        self.number, self.answered = 1, 1
        super().__init__(address, protocol=PROTOCOL, **kwargs)

    def recv_session(self):
        r = Reader(self.recv_frame())
        session = zkwire.Session(protocol=r.i32(), timeout=r.i32(), id=r.i64(), password=r.buf(), read_only=r.flag(),
                                 size=0)
        self.last_number, self.longest = r.i64(), r.i32()
        self.features = r.i32() if r.left() else 0
        if r.left():
            raise zkwire.Malformed("%d bytes behind the handshake's answer" % r.left())
        return session

    def encode(self, name, *args, body=None, **kwargs):
        if name in NUMBERED:
            body = i64(self.number) + i64(self.answered) + zkwire.BODIES[name](*args, **kwargs)
            self.number += 1
            args, kwargs = (), {}
        return super().encode(name, *args, body=body, **kwargs)


def results(client, session, first=1, password=None):
    """What became of a session's writes: the code, or (ended, last number, [(number, code)])."""
    reply = client.call_raw(RESULTS, i64(session.id) + buf(password or session.password) + i64(first))
    if reply.err:
        return reply.err
    r = Reader(reply.body)
    ended, last = r.flag(), r.i64()
    found = r.vec(lambda: (r.i64(), r.i64(), r.i32(), r.buf()))
    return ended, last, [(number, err) for number, _, err, _ in found]


def if_pando(function):
    """Marks a test of an extension."""
    def run(t, s):
        t.only_pandod("ZooKeeper lacks this extension")
        function(t, s)
    return run


@rule("once: the handshake agrees on it, and says where the numbers stand")
@if_pando
def handshake(t, s):
    with Once(s.address) as c:
        t.eq(c.session.protocol, PROTOCOL, "protocolVersion")
        t.eq((c.last_number, c.longest), (0, 1048575), "last number, longest request")
        root = area(c)
        c.must("create", root + "/a")
        with Once(s.address, session=c.session.id, password=c.session.password) as again:
            t.eq(again.last_number, c.number - 1, "last number after a reattach")
            t.eq(c.wait_closed(), [], "the earlier connection is closed")
            with Once(s.address, session=again.session.id, password=b"x" * 16) as late:
                t.eq((late.session.protocol, late.session.id), (PROTOCOL, 0), "refused, in the same form")


@rule("once: a write that comes again is answered as the first time, and not done again")
@if_pando
def repeated(t, s):
    with Once(s.address) as c, s.client() as other:
        root = area(c)
        first = c.number
        answers = [c.call("create2", root + "/q-", b"", flags=zkwire.SEQUENTIAL), c.call("create", root + "/a"),
                   c.call("create", root + "/a"), c.call("multi", [("set", root + "/a", b"1"), ("check", "/")]),
                   c.call("delete", root + "/a")]
        t.eq([a.err for a in answers], [OK, OK, NODEEXISTS, OK, OK], "at first")
        other.must("create", root + "/a", b"another")
        with Once(s.address, session=c.session.id, password=c.session.password) as again:
            again.number = first
            same = [again.call("create2", root + "/q-", b"", flags=zkwire.SEQUENTIAL),
                    again.call("create", root + "/a"), again.call("create", root + "/a"),
                    again.call("multi", [("set", root + "/a", b"1"), ("check", "/")]),
                    again.call("delete", root + "/a")]
            t.eq([(a.zxid, a.err, a.body) for a in same], [(a.zxid, a.err, a.body) for a in answers], "again")
            t.eq(len(again.must("children", root)), 2, "children")
            t.eq(again.must("get", root + "/a")[0], b"another", "what came later is as it was")


@rule("once: numbers have no gaps, and what the client has is forgotten")
@if_pando
def numbers(t, s):
    with Once(s.address) as c:
        root = area(c)
        c.number += 1
        t.eq(c.err("create", root + "/b"), LATER, "a number too early")
        t.eq(c.err("create", root + "/c"), LATER, "the next one")
        c.number -= 3
        t.eq([c.err("create", root + "/" + name) for name in "abc"], [OK] * 3, "in order")
        for _ in range(40):
            c.answered = c.number
            c.must("set", root, b"x" * 20)
        c.number = 1
        t.eq(c.err("create", root + "/a"), FORGOTTEN, "the first number once more")
        t.eq(c.call_raw(1, b"\x00" * 15).err, zkwire.MARSHALLING, "half a number")
        t.eq(c.err("exists", root + "/a"), OK, "the connection goes on")


@rule("once: after the end of a session whoever has its password can ask for its results")
@if_pando
def afterwards(t, s):
    with Once(s.address) as c, s.client() as other:
        root = area(c)
        c.must("create", root + "/a", b"", flags=EPHEMERAL)
        c.err("create", root + "/a")
        last = c.number - 1
        t.eq(results(other, c.session, last - 1), (False, last, [(last - 1, OK), (last, NODEEXISTS)]), "while it lives")
        c.close_session()
        t.eq(results(other, c.session, last), (True, last, [(last, NODEEXISTS)]), "afterwards")
        t.eq(results(other, c.session, last + 1), (True, last, []), "behind the last")
        t.eq(results(other, c.session, password=b"y" * 16), SESSIONEXPIRED, "with a wrong password")
        t.eq(results(other, other.session), SESSIONEXPIRED, "of a session without numbers")


@rule("once: events have the zxid of their change")
@if_pando
def events(t, s):
    with Once(s.address) as c, s.client() as other:
        root = area(c)
        c.must("get", root, True)
        changed = other.call("set", root, b"x").zxid
        c.call("ping")
        t.eq([e.zxid for e in c.events], [changed], "for whom has asked for the extension")


@rule("once: results survive kill -9", own_server=True)
def killed(t):
    with t.server() as s:
        t.only_pandod()
        with Once(s.address, timeout=30000) as c:
            answer = c.call("create", "/q-", b"", flags=zkwire.SEQUENTIAL)
            s.restart()
            with Once(s.address, timeout=30000, session=c.session.id, password=c.session.password) as again:
                t.eq(again.last_number, 1, "last number")
                same = again.call("create", "/q-", b"", flags=zkwire.SEQUENTIAL)
                t.eq((same.zxid, same.value), (answer.zxid, answer.value), "the first answer")
                t.eq(again.must("create", "/q-", b"", flags=zkwire.SEQUENTIAL), "/q-0000000001", "the next number")
