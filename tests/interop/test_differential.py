"""The same random requests to pandod and to Debian's ZooKeeper; every answer and event has to be the same.

Several sessions take turns: one sends a batch and reads its answers, then the next. So both servers apply the
requests in one order, and what each session is told, and when, follows from that alone. Compared are the events,
codes and every field of the answers; of zxids only their order, since the two servers count differently, and of
times that they are those of their zxids. Where pandod means to differ, ACCEPTED says so, with the words under which
the manual explains it.

    pytest tests/interop/test_differential.py --set requests=300000 --set seed=7
"""

import bisect
import collections
import random
import time

import pytest

import pandotest
import zk_sequence
import zkwire
from variants import Variant
from zkwire import Event, Stat

OPTIONS = {
    "requests": 15000,  # how many
    "seed": 1,  # of the sequence
}
pytestmark = pytest.mark.interop
VARIANTS = [
    Variant("plain", pytest.mark.jars, pytest.mark.gate(stage="apps")),
    Variant("long", pytest.mark.long, requests=1000000, seed=2),
]

SESSIONS = 5
# Nobody's session expires because the machine stood still.
TIMEOUT = 3600000
SETTINGS = {"minSessionTimeout": 4000, "maxSessionTimeout": TIMEOUT, "maxClientCnxns": 0, "enforceQuota": "true",
            # Without ZooKeeper's limit on their rate, pandod removes containers early once many nodes may be due.
            "znode.container.checkIntervalMs": 2147483647, "znode.container.maxPerMinute": 10000}
WRITES = {"create", "create2", "create_container", "create_ttl", "delete", "set", "set_acl", "multi", "close"}
SHOWN = 20


class Side:
    """One of the servers, and what is known of its way to count."""

    def __init__(self, server):
        self.server = server
        self.clients = [None] * SESSIONS
        self.marks = []  # zxids of the writes that succeeded, in order
        self.times = {}  # by zxid
        self.owners = {0: "nobody"}

    def open(self, number, name, session=None):
        """A new session, or the old one on a new connection."""
        client = self.server.client(timeout=TIMEOUT, **(session or {}))
        self.clients[number] = client
        self.owners[client.session.id] = name
        return client.session.timeout, client.session.read_only

    def rank(self, zxid):
        return bisect.bisect_right(self.marks, zxid)

    def same_time(self, zxid, when):
        """Whether a node's time is that of its zxid, as far as that was ever seen."""
        return self.times.setdefault(zxid, when) == when

    def stat(self, s):
        return s._replace(czxid=self.rank(s.czxid), mzxid=self.rank(s.mzxid), pzxid=self.rank(s.pzxid),
                          ctime=self.same_time(s.czxid, s.ctime), mtime=self.same_time(s.mzxid, s.mtime),
                          owner=self.owners.get(s.owner, s.owner))

    def value(self, name, value):
        if isinstance(value, Stat):
            return self.stat(value)
        if isinstance(value, tuple):
            return tuple(self.value(name, part) for part in value)
        if isinstance(value, list) and name in ("children", "children2", "ephemerals", "who_am_i"):
            return sorted(value)
        if isinstance(value, list) and name == "multi_read":
            return [(kind, self.value("children" if kind == 8 else name, part)) for kind, part in value]
        if isinstance(value, list):
            return [self.value(name, part) for part in value]
        return value

    def plain(self, name, got):
        """An answer or event without what is this server's alone."""
        if isinstance(got, Event):
            return ("event", got.type, got.path, got.state)
        failed = got.err != 0 or name == "multi" and any(kind == -1 for kind, _ in got.value)
        if name in WRITES and not failed and got.zxid not in self.marks[-1:]:
            self.marks.append(got.zxid)
        return (name, got.err, self.rank(got.zxid), self.value(name, got.value))

    def send(self, number, requests):
        client = self.clients[number]
        client.send_bytes(b"".join(client.encode(name, *args, **named) for name, args, named in requests))

    def answers(self, number, requests):
        """What came: for each request the events before its answer, then the answer."""
        client, out = self.clients[number], []
        for name, _, _ in requests:
            while True:
                got = client.recv_any()
                if got is None:
                    return out + [("closed",)]
                out.append(self.plain(name, got))
                if not isinstance(got, Event):
                    break
        client.log.clear()
        client.events.clear()
        return out


def multi_create2(request, pando, real):
    """create2 in a multi: type 15 with a Stat."""
    if request[0] != "multi" or pando[:3] != real[:3] or len(pando[3]) != len(real[3]):
        return False
    return all(p == r or p[0] == 15 and r == (1, p[1][0]) for p, r in zip(pando[3], real[3]))


def path_of(request):
    return request[1][0] if request[1] else None


HIDDEN = "By default a one-shot watch fires even if its client may no longer read the node"


def hidden(got):
    """An event that ZooKeeper may keep from this session."""
    return got[0] == "event" and got[2].startswith(zk_sequence.SECRET)


def check_watches(request, pando, real):
    """ZooKeeper 3.8 says yes as soon as any connection has a watch there."""
    return request[0] == "check_watches" and (pando[1], real[1]) == (zkwire.NOWATCHER, zkwire.OK)


def null_acl_in_multi(request, pando, real):
    """Both refuse the multi: ZooKeeper 3.9 as a whole, and pandod, like 3.8, in its parts."""
    if request[0] != "multi" or real[1] != zkwire.MARSHALLING or pando[1:3] != (zkwire.OK, real[2]):
        return False
    has_null = any(isinstance(op[-1], dict) and op[-1].get("acl", ()) is None for op in request[1][0])
    return has_null and all(kind == -1 for kind, _ in pando[3])


def descendants_of_empty_path(request, pando, real):
    """Both take it for the root, which ZooKeeper then counts among its own descendants."""
    return request[:2] == ("all_children_number", ("",)) and pando[:3] == real[:3] and pando[3] + 1 == real[3]


# How pando-protocol(7), operations.md or compatibility.md begins to explain it, and whether a difference is that one.
ACCEPTED = (
    ("create2 in a multi is answered with type 15", multi_create2),
    ("checkWatches considers only the connection's own watches", check_watches),
    ("getAllChildrenNumber gives the same count for an empty path", descendants_of_empty_path),
    ("A create with a null ACL list fails a multi with INVALID_ACL", null_acl_in_multi),
)


class Comparison:
    def __init__(self, t, seed, pando, real):
        self.t, self.pando, self.real = t, Side(pando), Side(real)
        self.sequence = zk_sequence.Sequence(seed)
        self.random = random.Random(seed + 1)
        self.accepted = collections.Counter()
        self.codes = collections.Counter()
        self.differences = self.opened = self.done = 0
        for number in range(SESSIONS):
            self.open(number)

    def both(self, function):
        return function(self.pando), function(self.real)

    def same(self, what, pando, real, request=None):
        """Counts a difference, unless it is meant."""
        if pando == real:
            return
        for why, accepts in ACCEPTED:
            if request is not None and pando[0] == real[0] != "event" and accepts(request, pando, real):
                self.accepted[why] += 1
                return
        self.differences += 1
        if self.differences <= SHOWN:
            self.t.fail("%s\n#   pando     %r\n#   ZooKeeper %r" % (what, pando, real))

    def open(self, number):
        self.opened += 1
        self.same("handshake", *self.both(lambda side: side.open(number, self.opened)))
        self.authenticate(number)

    def authenticate(self, number):
        """The first has no identity, the last has two."""
        users = {0: (), SESSIONS - 1: zk_sequence.USERS}.get(number, zk_sequence.USERS[number % 2:number % 2 + 1])
        self.batch(number, [("auth", ("digest", user), {}) for user in users])

    def reattach(self, number):
        """The session on a new connection, with the watches that a client would set again."""
        def again(side):
            old = side.clients[number].session
            side.clients[number].drop()
            return side.open(number, side.owners[old.id], {"session": old.id, "password": old.password})
        self.same("attach", *self.both(again))
        self.authenticate(number)
        paths = [path for path in (self.sequence.path() for _ in range(30)) if not zk_sequence.is_lasting(path)]
        for side in (self.pando, self.real):
            zxid = side.marks[-1] if side.marks else 0
            side.send(number, [("set_watches", (zxid, paths[:3], paths[3:6], paths[6:9]), {})])
        request = ("set_watches", (paths,), {})
        self.compare(number, [request])

    def close(self, number):
        """The events of its ephemerals' end have no order among them, but each session gets the same ones."""
        self.batch(number, [("close", (), {})], ordered=False)
        self.both(lambda side: side.clients[number].drop())
        for other in range(SESSIONS):
            if other != number:
                self.batch(other, [("ping", (), {})], ordered=False)
        self.open(number)

    def learn(self, request, answer):
        """Versions for the sequence, from the reference's Stats."""
        if answer[0] == "event" or len(answer) < 4:
            return
        value = answer[3]
        err = answer[1]
        if request[0] == "multi" and err == 0:
            err = next((code for kind, code in value if kind == -1 and code != 0), 0)
        self.codes[answer[0], err] += 1
        if isinstance(value, tuple) and isinstance(value[-1], Stat):
            value = value[-1]
        path = path_of(request)
        if isinstance(value, Stat) and isinstance(path, str) and not path.startswith("/zookeeper"):
            self.sequence.versions[path] = (value.version, value.aversion)
            if len(self.sequence.versions) > 2000:
                self.sequence.versions.clear()

    def compare(self, number, requests, ordered=True):
        pando, real = self.both(lambda side: side.answers(number, requests))
        if not ordered:
            pando[:-1], real[:-1] = sorted(pando[:-1]), sorted(real[:-1])  # events, then one answer
        at = 0
        while real:
            request, r = requests[at], real.pop(0)
            while pando and pando[0] != r and hidden(pando[0]):
                self.accepted[HIDDEN] += 1
                pando.pop(0)
            p = pando.pop(0) if pando else ("nothing",)
            self.same("session %d, request %d: %r" % (number, self.done + at, request), p, r, request)
            self.learn(request, r)
            at += r[0] != "event"
            if (p[0] == "event") != (r[0] == "event"):
                break  # the rest of this batch would differ as well
        self.done += len(requests)

    def batch(self, number, requests, ordered=True):
        if requests:
            self.both(lambda side: side.send(number, requests))
            self.compare(number, requests, ordered)

    def step(self):
        number = self.random.randrange(SESSIONS)
        what = self.random.random()
        if what < 0.003:
            self.close(number)
        elif what < 0.01:
            self.reattach(number)
        else:
            count = self.random.choice((1, 3, 10, 30, 60))
            requests = [("ping", (), {})]
            while len(requests) <= count and not zk_sequence.needs_answer(requests[-1]):
                requests.append(self.sequence.request())
            self.batch(number, requests)


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if pandotest.ZooKeeper.missing():
        pandotest.skip("ZooKeeper needs %s" % pandotest.ZooKeeper.missing())
    t.options.real = {}


def test_differential(t):
    """The same answers and events as ZooKeeper's."""
    begun = time.monotonic()
    with pandotest.ZooKeeper(dict(SETTINGS, forceSync="no", **t.options.real)) as real:
        with t.server(dict(SETTINGS, existsNeedsRead="yes" if real.minor() >= 9 else "no")) as pando:
            c = Comparison(t, t.options.seed, pando, real)
            c.batch(0, zk_sequence.SETUP)
            while c.done < t.options.requests and c.differences < 1000:
                c.step()
            print("# %d requests, %.0f s, seed %d; %d differences; meant so: %s"
                  % (c.done, time.monotonic() - begun, t.options.seed, c.differences, dict(c.accepted)))
            for (name, err), count in sorted(c.codes.items()):
                print("# %8d %s %d" % (count, name, err))
            t.eq(c.differences, 0, "differences")
