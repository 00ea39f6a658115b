"""Random requests of etcd's API, from a seed. A request is (call, fields), as etcd_calls.request takes them.

Revisions in them are etcd's, which are consecutive. No lease that it grants expires while a test runs.
"""

import random

from etcd_calls import prefix_end

# Keys that are prefixes of each other, that sort around the slash, and that no znode could be named like.
USUAL = [b"/a", b"/a/", b"/a/b", b"/a/b/c", b"/a/c", b"/a0", b"/a.", b"/ab", b"/b", b"/b/x/y/z", b"a", b"a/b"]
PIECES = [b"/", b"/", b"/", b"a", b"b", b".", b"..", b"=", b"%", b"%2F", b"%25", b"~", b"0", b"-", b" ", b"\0", b"\x01",
          b"\n", b"\x7f", b"\x80", b"\xff", "é".encode(), "\ue000".encode(), "\U0001f333".encode(), b"%leases",
          b"zookeeper"]
AWKWARD = [b"/", b"//", b"\0", b"\xff", b"\xff\xff", b"/a//b", b"/a=", b"/a=/b", b"/.", b"/..", b"/../a", b"~", b"/~",
           b"/~/a", b"/%", b"/%/b", b"/%leases/1", b"/a\0", b"/" + b"n" * 3000, b"/d" * 100]
VALUES = [b"", b"1", b"2", b"10", b"\0", b"\xff\xfe", b"value", b"v" * 300]
LEASES = [1, 2, 7, 255, 1 << 32, (1 << 63) - 1, -1, -(1 << 63)]
TTLS = [3600, 86400, 9000000000]
TARGETS = {"VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision", "VALUE": "value", "LEASE": "lease"}
BOUNDS = ["min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"]


class Sequence:
    """Its user keeps `revision`, `compacted` and `pairs` current, so that most requests hit something."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.revision, self.compacted, self.pairs = 1, 0, {}
        self.keys = USUAL + AWKWARD + [self.new_key() for _ in range(20)]

    def chance(self, percent):
        return self.random.random() * 100 < percent

    def flags(self, **percents):
        return {name: True for name, percent in percents.items() if self.chance(percent)}

    def new_key(self):
        return b"".join(self.random.choices(PIECES, k=self.random.randint(1, 6)))

    def key(self):
        if self.chance(0.4):
            return b""
        if self.chance(2):
            self.keys[-self.random.randint(1, 20)] = self.new_key()
        return self.random.choice(USUAL if self.chance(40) else self.keys)

    def span(self, single=40, wide=15):
        key = self.key()
        if self.chance(single):
            return {"key": key}
        if self.chance(wide):
            return {"key": self.random.choice([key, b"\0"]), "range_end": b"\0"}
        if self.chance(50):
            key = key[:self.random.randint(1, 4)] if self.chance(wide * 3) else key
            return {"key": key, "range_end": prefix_end(key)}
        ends = [key, self.key()]
        return dict(zip(("key", "range_end"), sorted(ends) if self.chance(85) else ends))

    def some_revision(self):
        """Mostly one that can be read, and often one at either edge of those."""
        edges = [self.compacted - 1, self.compacted, self.compacted + 1, self.revision, self.revision + 1, 1, -1]
        if self.chance(30):
            return self.random.choice(edges)
        return self.random.randint(max(self.compacted, self.revision - 40, 1), self.revision)

    def lease(self):
        return self.random.choice(LEASES)

    def range(self, past=30):
        fields = {**self.span(single=20, wide=30), **self.flags(serializable=20, keys_only=15, count_only=8)}
        if self.chance(40):
            fields["limit"] = self.random.choice([1, 1, 2, 3, 5, 1000, -1])
        if self.chance(past):
            fields["revision"] = self.some_revision()
        if self.chance(40):
            fields["sort_order"] = self.random.choice(["NONE", "ASCEND", "DESCEND"])
            fields["sort_target"] = self.random.choice(["KEY", "VERSION", "CREATE", "MOD", "VALUE"])
        fields.update((bound, self.some_revision()) for bound in BOUNDS if self.chance(8))
        return fields

    def put(self):
        fields = {"key": self.key(), **self.flags(prev_kv=40, ignore_value=5, ignore_lease=5)}
        if self.chance(5 if "ignore_value" in fields else 100):
            fields["value"] = self.random.choice(VALUES)
        if self.chance(5 if "ignore_lease" in fields else 20):
            fields["lease"] = self.lease()
        return fields

    def delete(self):
        return {**self.span(single=70, wide=4), **self.flags(prev_kv=50)}

    def compare(self):
        fields, target = self.span(single=80), self.random.choice(list(TARGETS))
        pair, name = self.pairs.get(fields["key"]), TARGETS[target]
        if self.chance(60):
            operand = getattr(pair, name) if pair else b"" if target == "VALUE" else 0
        else:
            operand = self.random.choice({"VERSION": [0, 1, 2, 5], "VALUE": VALUES, "LEASE": LEASES}.get(target)
                                         or [self.some_revision()])
        if self.chance(97):
            fields[name] = operand
        return {**fields, "target": target,
                "result": self.random.choice(["EQUAL", "EQUAL", "EQUAL", "NOT_EQUAL", "GREATER", "LESS"])}

    def operation(self, writes, depth):
        kind = self.random.choices(["range", "put", "delete_range", "txn"], [3, 4 * writes, writes, depth < 3])[0]
        return {"request_" + kind: self.range(past=2 if writes else 25) if kind == "range" else
                self.put() if kind == "put" else self.delete() if kind == "delete_range" else
                self.txn(writes, depth + 1)}

    def txn(self, writes, depth=0):
        def branch():
            return [self.operation(writes, depth) for _ in range(self.random.choice([0, 1, 1, 2, 3, 4]))]
        return {"compare": [self.compare() for _ in range(self.random.choice([0, 1, 1, 1, 2, 3]))],
                "success": branch(), "failure": branch()}

    def watch(self):
        """The fields of a create_request."""
        fields = {**self.span(single=25, wide=30), **self.flags(prev_kv=50, progress_notify=10, fragment=10)}
        if self.chance(60):
            fields["start_revision"] = max(self.some_revision(), 0)
        if self.chance(25):
            fields["filters"] = self.random.sample(["NOPUT", "NODELETE"], self.random.choice([1, 1, 1, 2]))
        if self.chance(25):
            fields["watch_id"] = self.random.randint(1, 12)
        return fields

    def next(self):
        """A request; or ("Watch", fields), or ("Cancel", {}), which ends some watch."""
        weight, call, draw = zip(
            (250, "Range", self.range), (250, "Put", self.put), (50, "DeleteRange", self.delete),
            (180, "Txn", lambda: self.txn(writes=True)), (60, "Txn", lambda: self.txn(writes=False)),
            (6, "Compact", lambda: {"revision": self.some_revision(), **self.flags(physical=30)}),
            (50, "LeaseGrant", lambda: {"ID": self.lease(), "TTL": self.random.choice(TTLS + [TTLS[-1] + 1])}),
            (12, "LeaseRevoke", lambda: {"ID": self.lease()}), (12, "LeaseKeepAlive", lambda: {"ID": self.lease()}),
            (20, "LeaseTimeToLive", lambda: {"ID": self.lease(), **self.flags(keys=70)}), (5, "LeaseLeases", dict),
            (30, "Watch", self.watch), (15, "Cancel", dict))
        chosen = self.random.choices(range(len(weight)), weight)[0]
        return call[chosen], draw[chosen]()
