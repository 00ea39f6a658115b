"""The same random requests to pandod and to Debian's etcd, over gRPC and the gateway; every reply and event has to be
the same.

The requests are sent one at a time, so both servers apply them in one order. pandod's revisions have gaps, so they are
compared by rank: its nth revision stands for etcd's revision n. Where pandod means to differ, ACCEPTED says why. With
--etcd a second etcd takes pandod's place, which tests this test.

    pytest tests/interop/test_etcd_differential.py --set requests=100000 --set seed=7
"""

import collections
import contextlib
import copy
import time

import pytest

import apps
import etcd_calls
import etcd_cluster
import pandotest
import registries
from etcd_calls import Gateway, Grpc, Refused
from etcd_sequence import BOUNDS, TARGETS, Sequence
from variants import Variant

OPTIONS = {"requests": 4000, "seed": 1}
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.interop),
    Variant("etcd-3.7", pytest.mark.apps, prepare=lambda: registries.prefer("etcd-3.7")),
    Variant("etcd-3.5", pytest.mark.apps, pytest.mark.gate(stage="apps"), prepare=lambda: apps.prefer("etcd")),
    Variant("long", pytest.mark.long, pytest.mark.interop, requests=100000, seed=2),
]

ACCEPTED = {
    "past in write": "A transaction that can write may not read a past revision: members remember different pasts.",
    "ties": "Pairs that sort as equal are in the order of their keys. etcd's order is arbitrary above 12 pairs.",
    "sort before limit": "With a sort target, a limit and no order, etcd sorts only the first keys. pandod sorts all.",
    "negative revision": "In a transaction etcd can take a negative revision for compacted. Elsewhere it means now.",
    "written twice": "If a transaction changes a key twice, the second event's prev_kv is the first's pair in pandod, "
                     "and the pair before the transaction in etcd.",
    "keeps what it deleted": "etcd panics if a put keeps the value or lease of a key that its transaction has deleted. "
                             "pandod refuses the transaction.",
    "two faults": "If a put's key and its lease are both missing, etcd 3.7 names the lease, and 3.5 the key.",
    "leases of keys": "With keys_only, etcd 3.7 reads only its index, which lacks the leases that 3.5 reports.",
    "newer gateway": "Debian builds 3.5 with a later gateway, whose errors lack `error` and have 400 in place of 412.",
    "events at the compaction": "etcd forgets the deletions and previous values of the revision that it compacts at.",
}
REVISIONS = {"revision", "create_revision", "mod_revision", "compact_revision", "start_revision", *BOUNDS}
MOST_WATCHES = 10
EVERYTHING = {"key": b"\0", "range_end": b"\0"}


class Differs(AssertionError):
    pass


def covers(span, key):
    end = span.get("range_end", b"")
    return key == span["key"] if not end else span["key"] <= key and (end == b"\0" or key < end)


def operations(txn):
    """(kind, fields) for every operation of a transaction, at any depth."""
    for operation in (*txn.get("success", ()), *txn.get("failure", ())):
        for kind, fields in operation.items():
            yield kind, fields
            if kind == "request_txn":
                yield from operations(fields)


def reads_past_and_writes(txn):
    every = list(operations(txn))
    return (any(kind in ("request_put", "request_delete_range") for kind, _ in every)
            and any(kind == "request_range" and fields.get("revision", 0) > 0 for kind, fields in every))


def keeps_what_it_deletes(txn):
    every = list(operations(txn))
    kept = [fields["key"] for _, fields in every if fields.get("ignore_value") or fields.get("ignore_lease")]
    return any(kind == "request_delete_range" and covers(span, key) for kind, span in every for key in kept)


class Side:
    """One of the servers, and how it counts."""

    def __init__(self, stack, server):
        self.server, self.stack = server, stack
        self.apis = {"gRPC": stack.enter_context(Grpc(server)), "gateway": Gateway(server)}
        self.revisions, self.ranks = [0, 1], {0: 0, 1: 1}
        self.stream = None  # of all watches over gRPC
        self.responses = collections.defaultdict(list)  # on it, by watch id

    def own(self, rank, field=""):
        """Its revision for etcd's. A future one is as far ahead, but an upper bound has to admit what its own
        transaction writes, after a gap of any length."""
        known = len(self.revisions) - 1
        if rank > known and field.startswith("max_"):
            return 1 << 62
        return rank if rank <= 0 else self.revisions[min(rank, known)] + max(rank - known, 0)

    def translate(self, value):
        if isinstance(value, list):
            return [self.translate(part) for part in value]
        if isinstance(value, dict):
            return {name: self.own(part, name) if name in REVISIONS else self.translate(part)
                    for name, part in value.items()}
        return value

    def plain(self, message):
        """A dict of the fields that are set, with revisions as ranks. Ids and terms only have to be there."""
        fields = {}
        for field, value in message.ListFields():
            if field.message_type is not None:
                value = [*map(self.plain, value)] if field.is_repeated else self.plain(value)
            elif field.name in REVISIONS:
                value = self.ranks.get(value, "the unknown revision %d" % value)
            elif field.name in ("cluster_id", "member_id", "raft_term"):
                value = True
            elif field.is_repeated:
                value = list(value)
            fields[field.name] = value
        return fields

    def call(self, api, name, fields):
        try:
            response = self.apis[api].call(name, **fields)
        except Refused as error:
            return {"error": error.args}
        if response.header.revision > self.revisions[-1]:
            self.ranks[response.header.revision] = len(self.revisions)
            self.revisions.append(response.header.revision)
        return self.plain(response)

    def send(self, **fields):
        request = etcd_calls.request("Watch", **fields)
        if self.stream is None:
            self.stream = self.stack.enter_context(self.apis["gRPC"].stream("Watch", request))
        else:
            self.stream.send(request)

    def receive(self):
        """The stream's next response. All but a creation are kept for their watch."""
        response = self.stream.next()
        if not response.created:
            self.responses[response.watch_id].append(response)
        return response


class Watch:
    """One watch on one side."""

    def __init__(self, side, api, fields):
        self.side, self.stream = side, None
        if api == "gateway":
            self.stream = side.stack.enter_context(side.apis[api].watch(**fields))
            self.created, self.responses = self.stream.next(), []
            return
        side.send(create_request=fields)
        while not (response := side.receive()).created:
            pass
        self.created = response
        self.responses = side.responses[response.watch_id] = []

    def wait(self, condition):
        while not condition():
            if self.stream:
                self.responses.append(self.stream.next())
            else:
                self.side.receive()

    def ended(self):
        return bool(self.responses) and self.responses[-1].canceled

    def count(self, from_rank):
        return sum(event.kv.mod_revision >= self.side.own(from_rank)
                   for response in self.responses for event in response.events)

    def cancel(self):
        """The reply; None from the gateway, which has no way to ask."""
        if self.stream:
            return self.stream.close()
        count = len(self.responses)
        self.side.send(cancel_request={"watch_id": self.created.watch_id})
        self.wait(lambda: len(self.responses) > count and self.ended())
        return self.side.plain(self.responses.pop())

    def events(self):
        """All so far. How they are spread over responses depends on timing, but no revision may be split."""
        events, last = [], 0
        for response in self.responses:
            revisions = [event.kv.mod_revision for event in response.events]
            if revisions and not (last < revisions[0] and revisions[-1] <= response.header.revision):
                raise Differs("after revision %d comes the response %s" % (last, response))
            last = max(revisions, default=last)
            events += map(self.side.plain, response.events)
        return events


class Comparison:
    def __init__(self, t, stack, seed):
        self.t, self.sequence = t, Sequence(seed)
        self.etcd = Side(stack, stack.enter_context(etcd_cluster.Etcd()))
        self.pando = Side(stack, stack.enter_context(etcd_cluster.Etcd() if t.options.etcd else etcd_cluster.pandod()))
        self.all_events = stack.enter_context(self.etcd.apis["gRPC"].watch(start_revision=2, **EVERYTHING))
        self.history = []  # what has come from there
        self.watches = []  # (fields, the first revision to compare, etcd's, pandod's)
        self.seen = collections.Counter()
        self.recent = collections.deque(maxlen=5)
        self.begun = time.monotonic()

    def same(self, what, etcd, pando):
        """After one difference all else would differ too, so it ends the test."""
        self.t.checks += 1
        if etcd == pando:
            return
        if "Socket closed" in str(pando):
            raise ConnectionError("pandod has closed the connection after %.2500r" % (self.recent[-1],))
        way = ""
        while type(etcd) is type(pando) and isinstance(etcd, (dict, list)):
            names = range(len(etcd)) if isinstance(etcd, list) else sorted(etcd)
            if names != (range(len(pando)) if isinstance(pando, list) else sorted(pando)):
                break
            name = next(name for name in names if etcd[name] != pando[name])
            way, etcd, pando = "%s[%r]" % (way, name), etcd[name], pando[name]
        raise Differs("%s%s differs at revision %d, compacted at %d\netcd:  %.1500r\npando: %.1500r\nafter:\n%s" % (
            what, way, self.sequence.revision, self.sequence.compacted, etcd, pando,
            "\n".join("%.2500r" % (request,) for request in self.recent)))

    def accept(self, name):
        assert name in ACCEPTED
        self.seen[name] += 1

    # requests

    def for_etcd(self, name, fields):
        fields = copy.deepcopy(fields)
        ranges = [fields] if name == "Range" else [f for kind, f in operations(fields) if kind == "request_range"]
        for one in ranges:
            if one.get("sort_order") == "NONE" and one["sort_target"] != "KEY" and one.get("limit", 0) > 0:
                self.accept("sort before limit")
                one["sort_order"] = "ASCEND"
            if name == "Txn" and one.get("revision", 0) < 0:
                self.accept("negative revision")
                one["revision"] = 0
        return fields

    def settle_range(self, fields, reply):
        for pair in reply.get("kvs", ()) if fields.get("keys_only") and etcd_cluster.release() >= (3, 7) else ():
            if pair.pop("lease", None):
                self.accept("leases of keys")
        if fields.get("sort_target", "KEY") != "KEY" and reply.get("count", 0) > 12 and "kvs" in reply:
            self.accept("ties")
            reply["order"] = [pair.get(TARGETS[fields["sort_target"]]) for pair in reply["kvs"]]
            reply["kvs"] = None if reply.get("more") else sorted(reply["kvs"], key=lambda pair: pair["key"])

    def settle_txn(self, fields, reply):
        branch = fields.get("success" if reply.get("succeeded") else "failure", ())
        for operation, result in zip(branch, reply.get("responses", ())):
            if "response_range" in result:
                self.settle_range(operation["request_range"], result["response_range"])
            elif "response_txn" in result:
                self.settle_txn(operation["request_txn"], result["response_txn"])

    def settle(self, name, fields, reply):
        """Removes from a reply what etcd leaves to chance."""
        if name == "Range":
            self.settle_range(fields, reply)
        elif name == "Txn":
            self.settle_txn(fields, reply)
        elif name == "LeaseLeases":
            reply.get("leases", []).sort(key=lambda lease: lease["ID"])
        elif name == "LeaseTimeToLive" and "grantedTTL" in reply:
            reply.get("keys", []).sort()
            reply["TTL"] = 0 <= reply["grantedTTL"] - reply.get("TTL", 0) <= time.monotonic() - self.begun + 1
        return reply

    def request(self, api, name, fields):
        self.recent.append((api, name, fields))
        if name == "Compact":
            self.await_events()  # etcd would end the watches that are still catching up
        fixed = self.for_etcd(name, fields)
        own = self.pando.translate(fixed if self.t.options.etcd else fields)
        if name == "Range" and self.sequence.chance(50) and 1 < fields.get("revision", 0) < self.sequence.revision:
            own["revision"] = self.pando.own(fields["revision"] + 1) - 1  # in the gap after it
        pando = self.pando.call(api, name, own)
        if name == "Txn" and reads_past_and_writes(fields) and not self.t.options.etcd:
            self.t.ok("error" in pando, "a past revision in a write: %.500r" % pando)
            self.accept("past in write")
            return
        if "etcdserver: key not found" in pando.get("error", ()) and keeps_what_it_deletes(fields):
            self.accept("keeps what it deleted")
            return
        etcd = self.etcd.call(api, name, fixed)
        if api == "gateway" and "error" in etcd and "error" in pando and etcd["error"][-1] is None:
            self.accept("newer gateway")
            for reply in etcd, pando:
                code, message, status, *_ = reply["error"]
                reply["error"] = code, message, 400 if status == 412 else status
        faults = {reply.get("error", (0, ""))[1] for reply in (etcd, pando)}
        if faults == {"etcdserver: key not found", "etcdserver: requested lease not found"} \
                and etcd_cluster.release() >= (3, 7):
            self.accept("two faults")
            return
        self.same("the reply", self.settle(name, fields, etcd), self.settle(name, fields, pando))
        self.seen[etcd["error"][1] if "error" in etcd else name] += 1
        if name == "Compact" and "error" not in etcd:
            self.sequence.compacted = fields["revision"]
        self.follow()

    def follow(self):
        """Learns from etcd what the last request has changed."""
        self.sequence.revision = len(self.etcd.revisions) - 1
        while (self.history[-1].kv.mod_revision if self.history else 1) < self.sequence.revision:
            for event in self.all_events.events(1):
                self.history.append(event)
                self.sequence.pairs[event.kv.key] = None if event.type else event.kv

    # watches

    def watch(self, api, fields):
        self.recent.append((api, "Watch", fields))
        start, compacted = fields.get("start_revision", 0), self.sequence.compacted
        own = self.pando.translate(fields)
        if start > max(compacted, 1) and self.sequence.chance(50):
            own["start_revision"] = self.pando.own(start - 1) + 1  # as clients resume
        both = Watch(self.etcd, api, fields), Watch(self.pando, api, own)
        self.same("the creation", *(watch.side.plain(watch.created) for watch in both))
        if both[0].created.canceled:
            self.seen[both[0].created.cancel_reason] += 1
        elif 0 < start < compacted:
            for watch in both:
                watch.wait(watch.ended)
            self.same("the end", *([{**watch.side.plain(response), "header": None} for response in watch.responses]
                                   for watch in both))
            self.same("the cancellation", *(watch.cancel() for watch in both))
            self.seen["a compacted watch"] += 1
        else:
            if 0 < start == compacted:
                self.accept("events at the compaction")
            first = max(start or self.sequence.revision + 1, compacted + 1)
            self.watches.append((fields, first, *both))

    def await_events(self, watches=None):
        """etcd cannot say when a watch has caught up, so its history tells how many events to wait for."""
        for fields, first, *both in watches or self.watches:
            span = {**fields, "key": fields["key"] or b"\0"}
            count = sum(event.kv.mod_revision >= first and covers(span, event.kv.key)
                        and ("NODELETE" if event.type else "NOPUT") not in fields.get("filters", ())
                        for event in self.history)
            for watch in both:
                watch.wait(lambda watch=watch: watch.ended() or watch.count(first) >= count)

    def cancel(self, index):
        fields, first, *both = watch = self.watches.pop(index)
        self.recent.append(("Cancel", fields))
        self.await_events([watch])
        self.same("the cancellation", *(watch.cancel() for watch in both))
        skipped = first - 1 if fields.get("start_revision") == first - 1 else None
        events = [[event for event in watch.events() if event["kv"]["mod_revision"] != skipped] for watch in both]
        changes = collections.Counter((event.kv.key, event.kv.mod_revision) for event in self.history)
        for event in events[0] + events[1]:
            if changes[event["kv"]["key"], event["kv"]["mod_revision"]] > 1 and fields.get("prev_kv"):
                self.accept("written twice")
                event.pop("prev_kv", None)
        self.same("the events", *events)
        self.seen["events"] += len(events[0])

    def step(self):
        name, fields = self.sequence.next()
        api = "gateway" if self.sequence.chance(25) else "gRPC"
        if name == "Watch":
            self.watch(api, fields)
        elif name != "Cancel":
            self.request(api, name, fields)
        if len(self.watches) > (0 if name == "Cancel" else MOST_WATCHES):
            self.cancel(self.sequence.random.randrange(len(self.watches)))

    def finish(self):
        while self.watches:
            self.cancel(0)
        self.request("gRPC", "Range", EVERYTHING)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcd="etcd-server")


def test_random_requests(t):
    with contextlib.ExitStack() as stack:
        c = Comparison(t, stack, t.options.seed)
        for _ in range(t.options.requests):
            c.step()
        c.finish()
    print("# seed %d: %s" % (t.options.seed, ", ".join("%s: %d" % pair for pair in sorted(c.seen.items()))))
    for what in (*(set(etcd_calls.ROUTES) - {"Watch", "Authenticate"}), "events", "a compacted watch"):
        t.ok(c.seen[what] > 0, "too few requests to see " + what)


def put(key, **fields):
    return {"request_put": {"key": key, **fields}}


@pytest.mark.parametrize("api", [
    pytest.param("gRPC", id="edges over gRPC"),
    pytest.param("gateway", id="edges over gateway"),
])
def test_edges(t, api):
    """What random requests hardly meet: an empty keyspace, limits, malformed requests, and leases that end."""
    with contextlib.ExitStack() as stack:
        c = Comparison(t, stack, 0)
        puts = [put(b"/many/%03d" % n) for n in range(129)]
        c.watch(api, {**EVERYTHING, "prev_kv": True})
        c.watch(api, {"key": b"", "range_end": b"\0", "start_revision": 1})
        for name, fields in (
                ("Range", EVERYTHING), ("Range", {"key": b"a", "revision": 1}), ("Range", {"key": b"a", "revision": 2}),
                ("DeleteRange", EVERYTHING), ("Txn", {}), ("LeaseLeases", {}), ("Compact", {"revision": 2}),
                *((call, {"ID": lease}) for call in ("LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive")
                  for lease in (0, 5)),
                ("Txn", {"success": puts}), ("Txn", {"failure": puts}), ("Txn", {"success": puts[:128]}),
                ("Txn", {"compare": [{"key": b"a"}] * 129}), ("Txn", {"success": [{}]}),
                *(("Txn", {"success": puts[:99] + [{"request_txn": {"success": puts[100:n]}}]}) for n in (128, 129)),
                *((call, {"key": b"/many/1", "range_end": end}) for call in ("Range", "DeleteRange")
                  for end in (b"-", b"/", b"/many/1")),
                ("Range", {**EVERYTHING, "limit": 100}), ("DeleteRange", {**EVERYTHING, "prev_kv": True}),
                ("Put", {"key": b"/large", "value": b"x" * 1500000}),
                ("Put", {"key": b"/large", "value": b"y" * 1572000, "prev_kv": True}),
                ("Put", {"key": b"/large", "value": b"z" * 1573000}), ("Range", {"key": b"/large"}),
                ("DeleteRange", {"key": b"/large"})):
            c.request(api, name, fields)
        if not t.options.etcd:
            c.request(api, "Put", {"key": b"a"})
            c.request(api, "Txn", {"success": [{"request_delete_range": EVERYTHING}, put(b"a", ignore_value=True)]})
            c.request(api, "DeleteRange", {**EVERYTHING, "prev_kv": True})
        c.finish()
        c.watch(api, {**EVERYTHING, "prev_kv": True})
        lease_expires(c, api)
        for name, fields in (("Compact", {"revision": c.sequence.revision}), ("Compact", {"revision": 0}),
                             ("Compact", {"revision": c.sequence.revision}), ("Range", {"key": b"a", "revision": 1})):
            c.request(api, name, fields)
        c.finish()


def lease_expires(c, api):
    """The keys of a lease go at one revision. The lease may end at any time, so only what follows is compared."""
    for side in c.etcd, c.pando:
        while True:
            lease = side.call(api, "LeaseGrant", {"TTL": 2})
            c.t.ok(lease["ID"] > 0 and lease["TTL"] == 2, "a lease with a chosen id: %r" % lease)
            attach = {"success": [put(key, lease=lease["ID"]) for key in (b"/z", b"/a/b", b"/a")]}
            if "error" not in side.call(api, "Txn", attach):
                break
        for _, _, *both in c.watches:
            both[side is c.pando].lease = lease["ID"]
    for side in c.etcd, c.pando:
        pandotest.wait_until(lambda side=side: "count" not in side.call(api, "Range", EVERYTHING), "the expiry",
                             pause=0.1)
    c.follow()
    c.await_events()
    for watch in c.watches[0][2:]:
        for pair in (pair for response in watch.responses for e in response.events for pair in (e.kv, e.prev_kv)):
            if pair.lease == watch.lease:
                pair.lease = 1
