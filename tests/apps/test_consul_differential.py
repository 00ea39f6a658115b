"""The same seeded random requests to a real Consul and to three pandods, whose leader is killed halfway. Statuses and
bodies must agree, once indexes and session IDs are mapped. These differences are expected:

- Indexes are other numbers. Each of Consul's must stand for one of pando's, in the same order.
- X-Consul-Index is not compared, since neither is exact. It must never fall, and must rise when the answer changes.
- The texts of errors with the statuses 400 and 500 are compared only where a client matches them.
- A session has no NodeChecks, and its Node is the member's host name.
- A transaction that only reads has no Index, LastContact, KnownLeader and ConsistencyLevel in its body.
- For a write in a transaction that changes nothing, Consul 1.7 reports a new ModifyIndex that the key does not get.
  pando reports the key's own, as later releases of Consul do.
- Consul reports a lock delay before it runs a transaction, and alone. pando lists it among the other errors.
"""

import json
import random
import re

import pytest

import consul_cluster
from consul_cluster import b64, index_of

OPTIONS = {"seed": 1, "requests": 5000}
pytestmark = [pytest.mark.apps, pytest.mark.gate(stage="apps")]

KEYS = ["a", "a/", "a/b", "a/b/c", "a/b=", "a/c", "a!", "a0", "ab", "b/%", "b/~", "b/é", "b/x y", "b/.lock", "c/d/e/f"]
ONLY_IN_TXN = ["/a", "a//b", "a/../b", "b/\x01", "b/\x00z"]
PREFIXES = ["", "a", "a/", "a/b", "b/", "c/d", "d"]
VALUES = [b"", b"1", b"2", b"\x00\xff", b"x" * 300]
FLAGS = [0, 0, 0, 7, 2 ** 63 - 1, 2 ** 63, 2 ** 64 - 1]
VERBS = ["set", "set", "cas", "lock", "unlock", "get", "get-tree", "check-index", "check-session", "check-not-exists",
         "delete", "delete-cas", "delete-tree"]
UNKNOWN_SESSION = "11111111-2222-3333-4444-555555555555"
MATCHED_TEXTS = ("invalid session", "missing session", "Invalid Session TTL", "Invalid Behavior", "Missing key name",
                 "Invalid wait", "Invalid index", "Cannot specify", "No path to datacenter")
FUTURE = 10 ** 15


class Pair(tuple):
    """A value as Consul has it, and as pando has it."""


def side_of(value, side):
    if isinstance(value, Pair):
        return value[side]
    if isinstance(value, dict):
        return {name: side_of(inner, side) for name, inner in value.items()}
    return [side_of(inner, side) for inner in value] if isinstance(value, list) else value


class Comparison:
    def __init__(self, t, real, cluster, seed):
        self.t, self.random = t, random.Random(seed)
        self.clients = [real.wait_leader().consul, None]
        self.cluster, self.indexes, self.sessions, self.ended = cluster, {}, [], []
        self.seen, self.reads, self.outcomes, self.delays = {}, {}, set(), False

    # Comparing

    def translate(self, theirs, ours):
        """Consul's JSON with pando's indexes and IDs. It learns new indexes from ours."""
        if isinstance(theirs, list) and isinstance(ours, list) and len(theirs) == len(ours):
            return [self.translate(*pair) for pair in zip(theirs, ours)]
        if isinstance(theirs, dict) and isinstance(ours, dict):
            for name in {"CreateIndex", "ModifyIndex"} & set(theirs) & set(ours):
                theirs[name] = self.indexes.setdefault(theirs[name], ours[name])
            if "Key" in ours:
                self.seen[ours["Key"]] = ours["ModifyIndex"]
            return {name: self.translate(value, ours.get(name)) for name, value in theirs.items()}
        if isinstance(theirs, str):
            for session in self.sessions + self.ended:
                theirs = theirs.replace(*session)
        return theirs

    def correct_unchanged(self, theirs, ours):
        """Where pando reports an old index for a write. If the key did change, the next read shows it."""
        known = {our: their for their, our in self.indexes.items()}
        for their, our in zip(theirs, ours):
            if their["KV"]["ModifyIndex"] not in self.indexes and our["KV"]["ModifyIndex"] in known:
                their["KV"]["ModifyIndex"] = known[our["KV"]["ModifyIndex"]]

    def body_of(self, path, reply):
        if reply.status in (400, 500):
            return next((text for text in MATCHED_TEXTS if reply.body.decode().startswith(text)), None)
        if "json" not in reply.headers.get("Content-Type", "") or not reply.body:
            return reply.body.decode("latin-1")
        body = json.loads(reply.body)
        if path == "txn":
            for error in body["Errors"] or []:
                error["What"] = re.sub(r"\d+ != \d+$|\\(x|u00)0[01]", "", error["What"])
            delayed = [error for error in body["Errors"] or [] if error["What"].endswith("lock delay")]
            return {"Results": body["Results"] or [], "Errors": delayed or body["Errors"]}
        if path.startswith("session/") and isinstance(body, list):
            sessions = ({**session, "Node": None, "NodeChecks": None} for session in body)
            return sorted(sessions, key=lambda session: session["Name"])
        return body

    def send(self, method, path, body=None, **query):
        self.clients[1] = self.random.choice(self.cluster.running()).consul
        return [client.call(method, side_of(path, side),
                            body if body is None or isinstance(body, bytes) else json.dumps(side_of(body, side)),
                            **side_of(query, side)) for side, client in enumerate(self.clients)]

    def both(self, method, path, body=None, **query):
        replies = self.send(method, path, body, **query)
        path = side_of(path, 0)
        theirs, ours = (self.body_of(path, reply) for reply in replies)
        if path == "txn" and replies[0].status == replies[1].status == 200:
            self.correct_unchanged(theirs["Results"], ours["Results"])
        self.t.eq((replies[1].status, ours), (replies[0].status, self.translate(theirs, ours)),
                  "%s %s %r %r" % (method, path, query, body))
        self.outcomes.add((method, path.split("/")[0], replies[0].status, ours is False))
        return replies[1]

    # Drawing

    def index(self, key):
        known = {ours: theirs for theirs, ours in self.indexes.items()}
        ours = self.random.choice([self.seen.get(key, 0)] * 3 + [0, FUTURE, *list(self.seen.values())[:1]])
        return Pair((known.get(ours, ours), ours))

    def session(self):
        if self.sessions and self.random.random() < 0.85:
            return self.random.choice(self.sessions)
        return self.random.choice([UNKNOWN_SESSION, "", *self.ended[-2:]])

    def put(self):
        key, draw = self.random.choice(KEYS), self.random.random()
        query = ({"cas": self.index(key)} if draw < 0.25 else {"acquire": self.session()} if draw < 0.5 else
                 {"release": self.session()} if draw < 0.7 else {})
        self.both("PUT", "kv/" + key, self.random.choice(VALUES), flags=self.random.choice(FLAGS), **query)

    def delete(self):
        key, draw = self.random.choice(KEYS), self.random.random()
        if draw < 0.15:
            self.both("DELETE", "kv/" + self.random.choice(PREFIXES), recurse="")
        else:
            self.both("DELETE", "kv/" + key, **({"cas": self.index(key)} if draw < 0.7 else {}))

    def get(self):
        query = self.random.choice([{}, {}, {"raw": ""}, {"recurse": ""}, {"recurse": "1", "consistent": ""},
                                    {"keys": ""}, {"keys": "", "separator": "/"}, {"keys": "", "separator": "b/"}])
        key = self.random.choice(PREFIXES if {"keys", "recurse"} & set(query) else KEYS)
        reply = self.both("GET", "kv/" + key, **query)
        index, body = self.reads.get((key, str(query)), (0, reply.body))
        self.t.ok(index_of(reply) >= index + (body != reply.body), "the index of %s %r after %d" % (key, query, index))
        self.reads[key, str(query)] = index_of(reply), reply.body

    def operation(self):
        verb = self.random.choice(VERBS)
        key = self.random.choice(PREFIXES[1:] if verb.endswith("tree") else KEYS * 3 + ONLY_IN_TXN)
        return {"KV": {"Verb": verb, "Key": key, "Value": b64(self.random.choice(VALUES)), "Index": self.index(key),
                       "Flags": self.random.choice(FLAGS), "Session": self.session()}, "Node": None}

    def txn(self):
        self.both("GET", "kv/", recurse="")  # so that every key's index is known
        self.both("PUT", "txn", [self.operation() for _ in range(self.random.choice([1, 1, 1, 2, 2, 3, 6]))])

    def create_session(self):
        # Consul's longest delay, so that none is over before the comparison is.
        fields = {"Name": "s%d" % (len(self.sessions) + len(self.ended)), "LockDelay": "60s" if self.delays else "0s",
                  "behavior": self.random.choice(["delete", "release", ""]),
                  "TTL": self.random.choice(["", "1h", "600.0s"])}
        self.sessions.append(Pair(reply.json["ID"] for reply in self.send("PUT", "session/create", fields)))

    def use_session(self):
        session, verb = self.session(), self.random.choice(["destroy", "renew", "info", "list"])
        path = "session/list" if verb == "list" else Pair("session/%s/%s" % (verb, side_of(session, i)) for i in (0, 1))
        self.both("GET" if verb in ("info", "list") else "PUT", path)
        if verb == "destroy" and session in self.sessions:
            self.sessions.remove(session)
            self.ended.append(session)

    def run(self, count):
        steps = [self.put] * 6 + [self.get] * 6 + [self.txn] * 6 + [self.delete, self.use_session] * 2
        for _ in range(count):
            (self.create_session if len(self.sessions) < 3 else self.random.choice(steps))()
            assert len(self.t.failures) < 8, "too many differences"

    def mistakes(self):
        for method, key, query in (
                ("GET", "", {}), ("PUT", "", {}), ("DELETE", "", {}), ("PUT", "a", {"cas": "x"}),
                ("PUT", "a", {"flags": 2 ** 64}), ("PUT", "a", {"flags": -1}), ("PUT", "a", {"cas": 0, "acquire": ""}),
                ("DELETE", "a", {"cas": 0, "recurse": ""}), ("GET", "a", {"wait": "5"}), ("GET", "a", {"index": "x"}),
                ("GET", "a", {"stale": "", "consistent": ""}), ("GET", "a", {"dc": "other"}),
                ("GET", "a", {"dc": "dc1"}), ("GET", "a\x01", {})):
            self.both(method, "kv/" + key, **query)
        for fields in {"TTL": "1s"}, {"TTL": "25h"}, {"TTL": "x"}, {"Behavior": "x"}, {"Name": 1}, {"LockDelay": "x"}:
            self.both("PUT", "session/create", fields)
        for body in b"", b"{", b"{}", b"[]", [{"KV": {"Verb": "x", "Key": "a"}}], [{"KV": {"Verb": "set"}}]:
            self.both("PUT", "txn", body)
        for key in "a//b", "/a", "a/../b/", "a/./é":
            places = [(r.status, r.headers["Location"].lower()) for r in self.send("GET", "kv/" + key, keys="")]
            self.t.eq(places[1], places[0], "the redirection of " + key)

    def forms(self):
        """Headers, methods, encodings and sizes. The statuses must agree, and so must the keys afterwards."""
        def txn(value, **fields):
            return json.dumps([{"KV": {"Verb": "set", "Key": "form", "Value": value, **fields}}])
        for method, path, headers, body in (
                *(("PUT", "kv/form", {name: value}, name) for name, value in (
                    ("X-Consul-Namespace", "other"), ("X-Consul-Namespace", ""), ("Host", "consul:8500"),
                    ("Content-Type", "application/x-www-form-urlencoded"), ("Content-Encoding", "gzip"),
                    ("Expect", "100-continue"), ("Accept", "text/html"), ("X-Long", "x" * 8000),
                    ("Authorization", "Negotiate abc"))),
                ("PUT", "kv/form?ns=other", {}, "x"), ("PUT", "kv/form", {}, [b"in ", b"chunks"]),
                ("PUT", "kv/form?flags=1&flags=2", {}, "x"), ("PUT", "kv/%66orm?unknown&pretty", {}, "y"),
                *((method, path, {}, None) for method in ("OPTIONS", "POST", "PATCH")
                  for path in ("kv/form", "status/leader", "txn")),
                *(("PUT", "txn", {}, txn(value)) for value in ("YWJj\r\nZA==\n", "Y", "Y Q==", None)),
                ("PUT", "txn", {}, txn("YQ==").lower()), ("PUT", "txn", {}, txn("YQ==") + " and more"),
                ("PUT", "kv/form", {}, bytes(512 << 10)), ("PUT", "kv/form", {}, bytes(2 << 20)),
                *(("PUT", "txn", {}, txn(b64(bytes(size)))) for size in (2000000, 3300000)),
                ("GET", "session/node/", {}, None)):
            what = "%s %s %.60r %.60r" % (method, path, headers, body)
            theirs, ours = (client.offer(method, "/v1/" + path, headers, body) for client in self.clients)
            self.t.eq(ours.status, theirs.status, what)
            if b"too large" in theirs.body:  # on which OpenTofu splits its state
                self.t.ok(b"too large" in ours.body, "%s: %r" % (what, ours.body))
            self.both("GET", "kv/form")

    def agent(self):
        self.both("GET", "catalog/services")
        self.both("GET", "session/node/absent")
        theirs, ours = (reply.json["Member"] for reply in self.send("GET", "agent/self"))
        self.t.eq(ours["Addr"], theirs["Addr"], "the agent's address")
        self.create_session()
        self.t.ok(self.both("GET", Pair("session/node/" + one["Name"].upper() for one in (theirs, ours))).json,
                  "the node's sessions")


def test_pando_answers_as_consul_does(t):
    """pando answers as Consul does."""
    with consul_cluster.ConsulCluster(1) as real, consul_cluster.PandoCluster() as cluster:
        c = Comparison(t, real, cluster, t.options.seed)
        c.run(t.options.requests // 2)
        cluster.kill_leader()
        c.run(t.options.requests // 2)
        c.mistakes()
        c.forms()
        c.agent()
        c.delays = True
        c.run(200)
        theirs, ours = zip(*sorted(c.indexes.items()))
        t.eq(list(ours), sorted(set(ours)), "the order of %d indexes" % len(theirs))
        for outcome in (("PUT", "kv", 200, True), ("DELETE", "kv", 200, True), ("PUT", "kv", 500, False),
                        ("PUT", "txn", 200, False), ("PUT", "txn", 409, False), ("PUT", "session", 404, False)):
            t.ok(outcome in c.outcomes, "no request came to %r" % (outcome,))
