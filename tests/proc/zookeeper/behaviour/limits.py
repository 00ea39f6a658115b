"""What a client can bring the server to hold has a limit, and each limit a metric that tells that it was met.

Their keys are set low here; what has none is a part of the formats. Others, which take a crowd, are in test_peers.py.
"""

import contextlib
import functools

from behaviour import rule
from behaviour.once import LATER, Once
from pandotest import wait_until
from zkwire import AUTHFAILED, INVALIDACL, NONODE, OK, OPS, READ, Closed, connect_request, flag, i32

SYSTEMERROR = -1
PANDO_PROTOCOL, MAX_SESSIONS = 0x70616e01, 5
MB = 1000000


def limit(name):
    """Registers a test for pandod alone."""
    def register(function):
        @functools.wraps(function)
        def run(t):
            t.only_pandod("ZooKeeper has few of these limits, and other metrics")
            function(t)
        return rule("limits: " + name, own_server=True)(run)
    return register


def start(t, **settings):
    return t.server(dict({"maxSessionTimeout": 600000, "ioThreads": 1}, **settings))


def met(t, s, metric, least=1):
    """Waits until the metric says so: some are counted behind the answer."""
    def counted():
        try:
            lines = s.word("mntr").splitlines()
        except ConnectionError:
            return False  # refused as well, for as long as the server has not noticed who left
        return any(int(line.split("\t")[1]) >= least for line in lines if line.startswith(metric + "\t"))
    t.eventually(counted, "%s is %d" % (metric, least))


def pipeline(t, c, count, data=b""):
    """Creates, all sent before the first answer is read: a limit makes them wait, and refuses none."""
    c.send_bytes(b"".join(c.encode("create", "/n%d" % i, data) for i in range(count)))
    t.eq([c.recv().err for _ in range(count)], [OK] * count, "all are done")


@limit("connections, from one address and altogether")
def connections(t):
    for key in ("maxClientCnxns", "maxCnxns"):
        with start(t, **{key: 1}) as s:
            with s.client() as c, s.client(shake=False) as second:
                t.ok(second.silent_end(), "%s: one more is closed" % key)
                t.eq(c.err("exists", "/"), OK, "the first goes on")
            met(t, s, "zk_connection_rejected")


@limit("sessions, and the time in which a connection has to ask for one")
def sessions(t):
    with start(t, maxSessions=1, handshakeTimeoutMs=600000) as s, s.client(timeout=600000):
        with s.client(shake=False) as second:
            t.eq(second.handshake(), None, "one more is closed without an answer")
        met(t, s, "zk_pando_sessions_refused")
        with s.client(shake=False) as third:
            third.send_frame(connect_request(protocol=PANDO_PROTOCOL) + flag(False))
            t.eq(third.recv_frame(), i32(MAX_SESSIONS), "a client that takes notices is told why")
            t.ok(third.silent_end(), "and is closed too")
    with start(t, handshakeTimeoutMs=200) as s:
        with s.client(shake=False) as silent:
            t.ok(silent.silent_end(), "who says nothing is closed")
        met(t, s, "zk_sessionless_connections_expired")


@limit("writes on their way")
def writes(t):
    for key, value, metric in (("maxOutstandingPerConnection", 1, "zk_pando_outstanding_waits"),
                               ("maxOutstandingBytesPerConnection", 4096, "zk_pando_outstanding_waits"),
                               ("globalOutstandingLimit", 1, "zk_pando_outstanding_waits_all")):
        with start(t, **{key: value}) as s, s.client() as c:
            pipeline(t, c, 20, b"x" * 3000)
            met(t, s, metric)


@limit("changes that the state file does not have")
def pending(t):
    with start(t, maxPendingRows=1000) as s, s.client() as c:
        c.send("multi", [("create", "/m%d" % i) for i in range(5000)])
        pipeline(t, c, 20)
        met(t, s, "zk_pando_writes_held")


@limit("the length of a reply")
def reply(t):
    with start(t, **{"jute.maxbuffer": 200000, "maxReplyBytes": 1300000}) as s, s.client() as c:
        c.must("create", "/l")
        for at in range(0, 1300, 130):
            c.must("multi", [("create", "/l/" + str(i).ljust(1000, "x")) for i in range(at, at + 130)])
        t.eq([c.err("children", "/l"), c.err("children2", "/l"), c.err("multi_read", [("children", "/l")])],
             [SYSTEMERROR] * 3, "an error, and not a part of it")
        t.eq(c.must("exists", "/l").num_children, 1300, "the connection goes on")
        met(t, s, "zk_pando_replies_refused", 3)


@limit("what a client does not read")
def unread(t):
    with start(t, **{"jute.maxbuffer": 200000, "maxReplyBytes": 1300000, "maxUnreadBytes": 4096}) as s:
        with s.client() as c, s.client() as deaf:
            path = "/" + "x" * 190000
            c.must("create", path)
            deaf.must("add_watch", path, 0)
            for _ in range(100):  # 19 MB of events, more than sockets hold
                c.must("set", path)
            met(t, s, "zk_pando_unread_closed")
    with start(t, maxUnreadBytes=64 * MB, closeTimeoutMs=50) as s, s.client() as deaf:
        deaf.must("create", "/b", b"x" * MB)
        deaf.send_bytes(deaf.encode("get", "/b") * 30 + deaf.encode("close"))
        met(t, s, "zk_pando_replies_late")


@limit("watches of a connection")
def watches(t):
    with start(t, maxWatchBytesPerConnection=4096) as s:
        paths = ["/%d%s" % (i, "x" * 1000) for i in range(5)]
        for op in "exists", "get", "add_watch":
            with s.client() as c:
                c.call("create", paths[4])
                t.eq([c.err("exists", path, True) for path in paths[:3]], [NONODE] * 3, "three fit")
                t.eq(c.err(op, paths[4], 1), SYSTEMERROR, "one more is refused")
                t.eq(c.wait_closed(), [], "and ends the connection")
        met(t, s, "zk_pando_watches_refused", 3)
        with s.client() as back:
            back.send("set_watches", 0, exist=paths)
            t.eq(back.wait_closed(), [], "setWatches with too many ends it")
        met(t, s, "zk_pando_watches_refused", 4)


@limit("watches that can never fit end their session")
def watches_end_the_session(t):
    def fill(c):
        for i in range(200):
            c.call("exists", "/%d%s" % (i, "x" * 150000), True)

    def renew(c):
        c.call("set_watches", 0, exist=["/" + "x" * 5000])

    def watch_children(c):
        for i in range(10):
            c.must("create", "/%d%s" % (i, "x" * 150000))
        c.call("children", "/", True)

    for setting, value, exceed in (("maxClientBytes", "16m", fill), ("maxWatchBytesPerConnection", 4096, renew),
                                   ("maxReplyBytes", 1300000, watch_children)):
        settings = {"jute.maxbuffer": 200000, "maxReplyBytes": 1300000, "4lw.commands.whitelist": "*", setting: value}
        with start(t, **settings) as s, s.client(timeout=600000) as c:
            with contextlib.suppress(Closed, ConnectionError):
                exceed(c)
            wait_until(lambda: "refused=" + setting in s.word("cons"), "the client in cons")
            with s.client(session=c.session.id, password=c.session.password) as back:
                t.eq(back.session.timeout, 0, "the session after " + setting)


@limit("watches of a connection follow the memory budget")
def watches_by_budget(t):
    with start(t, memoryBudgetBytes="512m") as s, s.client() as c:
        results = [c.err("exists", "/%d%s" % (i, "x" * 1000000), True) for i in range(68)]
        t.eq(results, [NONODE] * 67 + [SYSTEMERROR], "an eighth of it")


@limit("what is remembered for those who come back")
def history(t):
    with start(t, watchHistoryBytes=1) as s, s.client() as c:
        zxid = c.call("create", "/a").zxid
        for _ in range(4000):  # more than the one chunk that there always is
            c.send("set", "/a")
        while c.pending:
            c.recv()
        c.must("set_watches", zxid, data=["/a"])
        met(t, s, "zk_pando_watch_replays_short")


@limit("nothing is replayed with watchHistoryBytes=0")
def no_history(t):
    """Nor is the deletion of a node that exists again, with any size."""
    for size, paths in (1, ["/jobs/a"]), (0, ["/jobs"]):
        with start(t, watchHistoryBytes=size) as s, s.client() as c:
            c.must("create", "/jobs")
            zxid = c.call("create", "/jobs/a").zxid
            c.must("delete", "/jobs/a")
            c.must("create", "/jobs/a")
            c.must("set_watches2", zxid, recursive=["/jobs"])
            c.must("create", "/jobs/b")
            t.eq([path for _, path in c.take_events()], paths + ["/jobs/b"], "the events with %d" % size)


@limit("identities of a connection")
def identities(t):
    with start(t, maxIdentityBytesPerConnection=256) as s, s.client() as c:
        errors = []
        try:
            while len(errors) < 20:
                errors.append(c.err("auth", "digest", b"user%d:secret" % len(errors)))
        except (Closed, ConnectionError):
            pass
        t.eq((set(errors[:-1]), errors[-1]), ({OK}, AUTHFAILED), "the last is refused, and ends the connection")
        met(t, s, "zk_pando_identities_refused")


@limit("entries of an access control list, and paths of a session's ephemeral nodes")
def formats(t):
    with start(t) as s, s.client() as c:
        acl = [(READ, "digest", "user%d:x" % i) for i in range(257)]
        t.eq([c.err("create", "/a", b"", acl[1:]), c.err("create", "/b", b"", acl), c.err("set_acl", "/", acl)],
             [OK, INVALIDACL, INVALIDACL], "256 fit")
        met(t, s, "zk_pando_acls_refused", 2)
        t.eq([c.err("create", "/%02d%s" % (i, "x" * (MB - 3)), b"", flags=1) for i in range(68)],
             [OK] * 67 + [SYSTEMERROR], "64 MiB fit")
        met(t, s, "zk_pando_ephemerals_refused")


@limit("other things that are refused, repeated or told late are counted too")
def counted(t):
    with start(t) as s, s.client() as c:
        c.call_raw(OPS["create"], b"")
        met(t, s, "zk_pando_requests_undecodable")
        with s.client() as stranger:
            t.eq(stranger.err("auth", "none", b""), AUTHFAILED, "a scheme that is none")
        met(t, s, "zk_pando_auth_failed")
        with s.client(shake=False) as stranger:
            t.eq(stranger.handshake(session=77).timeout, 0, "a session that is none")
        met(t, s, "zk_pando_handshakes_expired")
        with s.client(shake=False) as stranger:
            t.eq(stranger.handshake(last_zxid=1 << 40), None, "a zxid from elsewhere")
        met(t, s, "zk_pando_handshakes_ahead")
        zxid = c.call("create", "/a").zxid
        c.must("set", "/a")
        c.must("set_watches", zxid, data=["/a"])
        met(t, s, "zk_pando_watch_replays")
        met(t, s, "zk_pando_watch_events")
        with Once(s.address) as numbered:
            t.eq([numbered.err("create", "/b"), numbered.err("create", "/c")], [OK, OK], "numbered writes")
            numbered.number = 2
            t.eq(numbered.err("create", "/c"), OK, "the second once more")
            numbered.number = 9
            t.eq(numbered.err("create", "/d"), LATER, "one too early")
        met(t, s, "zk_pando_writes_repeated")
        met(t, s, "zk_pando_writes_put_off")
