"""pando config prune: the history shrinks, and each remaining change keeps its state, also as 0.1.0 reads it."""

import json
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

import pandotest
import zkwire
from command import expect, pando

pytestmark = [pytest.mark.quick, pytest.mark.no_asan]


class Config:
    """One configuration root, and the state that each of its changes must have."""

    def __init__(self, server, root):
        self.server, self.root, self.states, self.now = server, root, {}, {}

    def run(self, *words):
        return pando(self.server, "config", *words, "--root", self.root)

    def json(self, *words):
        status, out = pando(self.server, "-o", "json", *words)
        assert status == 0, out
        return [json.loads(line) for line in out.splitlines()]

    def set(self, layer, key, value):
        self.now[layer, key] = value
        self.changed("set", layer, f"{key}={value}")

    def changed(self, *words):
        self.states[self.json("config", *words, "--root", self.root)[0]["change"]] = dict(self.now)

    def rollback(self, change):
        self.now = dict(self.states[change])
        self.changed("rollback", str(change))

    def changes(self):
        return [line["change"] for line in self.json("config", "history", "--root", self.root)]

    def records(self):
        names = pando(self.server, "ls", self.root + "/history")[1].split()
        return {int(name[7:]) + 1: pando(self.server, "get", f"{self.root}/history/{name}")[1] for name in names}

    def check(self, t, changes):
        t.eq(self.changes(), changes, "the changes")
        records, layers = self.records(), {}
        for number in sorted(records):  # release 0.1.0's reading: the newest record that has a layer counts
            for line in records[number].splitlines():
                if line.startswith("["):
                    layer = layers[line[1:-1]] = {}
                elif "=" in line and not line.startswith("#"):
                    layer.update([line.split("=", 1)])
            if number in changes:
                state = {(name, key): value for name, pairs in layers.items() for key, value in pairs.items()}
                t.eq(state, self.states[number], f"the records up to change {number}")
                shown = self.json("config", "diff", "0", str(number), "--root", self.root)
                t.eq({(d["layer"], d["key"]): d["after"] for d in shown}, state, f"diff 0 {number}")


@pytest.fixture(scope="module")
def server():
    with pandotest.Pandod({"enforceQuota": "true"}) as server:
        yield server


def test_by_count(t, server):
    config, rng = Config(server, "/count"), random.Random(1)
    config.set("rare", "k", "set once")
    for i in range(11):
        config.set(rng.choice("abc"), rng.choice("xyz"), str(i))
    expect(t, config.run("prune", "--keep", "4", "-n", "--always"), 0, "would prune 8 changes")
    config.set("rare", "k", "set again")
    t.eq(len(config.changes()), 13, "a dry run removes and stores nothing")
    expect(t, config.run("prune", "--keep", "4"), 0, "pruned 9 changes")
    config.check(t, [10, 11, 12, 13])
    t.eq(len(config.records()), 4, "nothing else is left")
    expect(t, config.run("rollback", "9"), 3, "no such change")
    config.rollback(12)
    expect(t, config.run("get", "k", "-a", "rare"), 0, "set once")
    t.eq([line for line in config.records()[14].splitlines() if line.startswith("[")], ["[rare]"],
         "a rollback stores only the layers that it changes")


def test_by_age(t, server):
    config = Config(server, "/age")
    for layer in "abc":
        config.set(layer, "k", "v")
    expect(t, config.run("prune", "--max-age", "1d"), 0, "pruned 0 changes")
    pandotest.wait_until(lambda: config.run("prune", "--max-age", "1ms")[0] == 0 and config.changes() == [3],
                         "only the newest change is left")
    config.check(t, [3])


def test_always(t, server):
    config = Config(server, "/always")
    config.set("a", "k", "v")
    expect(t, config.run("prune", "--keep", "2", "--max-age", "1d", "--always"), 0, "pruned 0 changes")
    for layer in "bcd":
        config.set(layer, "k", "v")
    config.rollback(3)
    config.check(t, [4, 5])
    with ThreadPoolExecutor(4) as pool:  # each writer prunes, at the same time as the others
        results = list(pool.map(lambda i: config.run("set", f"layer{i}", "k=v"), range(12)))
    t.eq([result[0] for result in results], [0] * 12, "concurrent changes")
    config.now.update({(f"layer{i}", "k"): "v" for i in range(12)})
    config.set("a", "k", "w")
    config.set("b", "k", "w")
    config.check(t, [18, 19])
    expect(t, config.run("prune", "--never"), 0)
    config.set("a", "k", "x")
    t.eq(config.changes(), [18, 19, 20], "after --never")


def test_more_than_a_node_holds(t, server):
    config = Config(server, "/large")
    for turn in "xy":
        for layer in range(11):
            config.set(f"layer{layer}", "k", turn * 100000)
    config.set("layer0", "k", "z")
    expect(t, config.run("prune", "--keep", "2"), 0, "pruned 21 changes")
    config.check(t, [22, 23])
    t.eq(sorted(config.records()), list(range(12, 24)), "one base record per layer at most")
    expect(t, config.run("rollback", "15"), 3, "no such change")
    expect(t, config.run("prune", "--keep", "2"), 0, "pruned 0 changes")
    config.rollback(22)
    for layer in range(3):
        config.set(f"layer{layer}", "k", "small")
    expect(t, config.run("prune", "--keep", "1"), 0, "pruned 5 changes")
    config.check(t, [27])
    t.eq(sorted(config.records()), [27], "the bases go once the state fits")


def test_small_requests(t):
    with pandotest.Pandod({"jute.maxbuffer": 65536}) as server:
        config = Config(server, "/config")
        for layer in "abcde":
            config.set(layer, "k", "v" * 20000)
        expect(t, config.run("prune", "--keep", "1"), 0, "pruned 4 changes")
        t.eq((config.changes(), len(config.json("config", "diff", "0", "5"))), ([5], 5), "the last state")


def test_at_a_quota(t, server):
    config = Config(server, "/quota")
    for layer in "abcde":
        config.set(layer, "k", "v" * 1000)
    config.set("a", "k", "w")
    expect(t, pando(config.server, "quota", "set", "-B", "9500", "/quota"), 0)
    expect(t, config.run("prune", "--keep", "1"), 0, "pruned 5 changes")
    config.check(t, [6])


def test_in_rounds(t, server):
    """A failure far into a long history, here an unreadable record, does not undo the work before it."""
    config = Config(server, "/long")
    config.set("rare", "k", "v")
    paths = [f"/long/history/change-{n:010}" for n in range(2500)]
    with server.client() as c:
        c.must("multi", [("create", paths[n], f"[a]\nk={n}\n".encode()) for n in range(1, 2500)])
        c.must("set_acl", paths[1200], zkwire.acl_world(zkwire.ALL & ~zkwire.READ))
        expect(t, config.run("prune", "--keep", "1"), 7)
        t.eq(len(c.must("children", "/long/history")), 1500, "the records that are left")
        c.must("set_acl", paths[1200], zkwire.acl_world(zkwire.ALL))
    expect(t, config.run("prune", "--keep", "1", "-n"), 0, "would prune 1499 changes")
    expect(t, config.run("prune", "--keep", "1"), 0, "pruned 1499 changes")
    config.states[2500] = {("rare", "k"): "v", ("a", "k"): "2499"}
    config.check(t, [2500])


def test_refusals(t, server):
    config = Config(server, "/count")
    for words, message in ([], "give --keep"), (["--never", "--keep", "1"], "give --keep"), \
            (["--keep", "0"], "at least 1"), (["--max-age", "30"], "with a unit"), (["--max-age", ""], "with a unit"):
        expect(t, config.run("prune", *words), 2, message)
    expect(t, Config(server, "/mistyped").run("prune", "--keep", "1"), 3, "holds no configuration")
