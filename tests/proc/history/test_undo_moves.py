"""No undo loses or doubles a moved node, and none is refused without a reason.

A seed draws short histories in three directories, of which an obstacle hides one. Every node has its own value, so
the copies can be counted. Each history is then undone by one kind of selection, and compared with a model."""

import collections
import contextlib
import os
import pathlib
import random
import tempfile
from unittest import mock

import pytest

import built
import httpapi
import pandotest
import roles
from command import expect, pando
from variants import Variant

OPTIONS = {
    "seed": 1,
    "rounds": 2,  # of all selections, for each obstacle
    "gaps": False,  # add the obstacles that need floods or restarts
}
VARIANTS = [
    Variant("plain"),
    Variant("gaps", pytest.mark.slow, rounds=12, gaps=True),
]

SELECTIONS = "path", "by", "id", "id and path", "range and path", "since", "since and by", "wildcard", "http"
CHEAP = "nothing", "acl", "roles", "excluded", "purged"
COSTLY = "folded values", "folded nodes", "overload", "off", "crash", "corrupt"
BEATS = [("set", "/beat", b"%d" % i) for i in range(15000)]
LARGE = [f"/far/large{i}" for i in range(5000)]  # their old values do not fit into the history's queue

# `before` and `after` are values, or None for no node.
Change = collections.namedtuple("Change", "path before after")
Transaction = collections.namedtuple("Transaction", "zxid session changes")


def as_root(server):
    client = server.client(timeout=600000)
    client.must("auth", "digest", b"root:secret")
    return client


class History:
    def __init__(self, server, rng, number):
        self.server, self.rng, self.serial = server, rng, 0
        self.directories = [f"/{top}/{number}" for top in ("a", "b", "far")]
        self.tree = {f"{directory}/{self.fresh()}": self.fresh().encode() for directory in self.directories * 4}
        self.kept = set(self.tree.values())  # the values that are only ever moved
        self.moved, self.transactions = set(), []
        with as_root(server) as client:
            nodes = {**dict.fromkeys(self.directories, b"d"), **self.tree}
            self.start = client.call("multi", [("create", *node) for node in nodes.items()]).zxid

    def fresh(self):
        self.serial += 1
        return "n" * self.serial  # two values of one length could be an edited move

    def draw(self, kind, busy):
        free = [path for path, value in self.tree.items() if path not in busy]
        target = self.rng.choice(self.directories)
        if kind == "create":
            return [Change(f"{target}/{self.fresh()}", None, self.fresh().encode())]
        if kind in ("set", "delete"):
            path = self.rng.choice([path for path in free if self.tree[path] not in self.moved])
            self.kept.discard(self.tree[path])
            return [Change(path, self.tree[path], self.fresh().encode() if kind == "set" else None)]
        again = [path for path in free if self.tree[path] in self.moved]
        path = self.rng.choice([path for path in free if self.tree[path] in self.kept] + again * 4)
        self.moved.add(self.tree[path])
        name = self.fresh() if kind == "rename" or os.path.dirname(path) == target else os.path.basename(path)
        return [Change(path, self.tree[path], None), Change(f"{target}/{name}", None, self.tree[path])]

    def write(self, client, padding):
        changes = []
        for kind in self.rng.choices(("move", "move", "rename", "create", "delete", "set"), k=self.rng.randint(1, 3)):
            changes += self.draw(kind, {change.path for change in changes})
        self.rng.shuffle(changes)
        parts = [("delete", path) if after is None else ("set" if before else "create", path, after)
                 for path, before, after in changes]
        near = [part for part in parts if not part[1].startswith("/far/")]
        if padding:
            parts = near + padding + [part for part in parts if part not in near]
        self.transactions.append(Transaction(client.call("multi", parts).zxid, client.session.id, changes))
        self.tree = with_values(self.tree, {path: after for path, _, after in changes})

    def read(self):
        with as_root(self.server) as client:
            paths = [f"{directory}/{name}" for directory in self.directories
                     for name in client.must("children", directory)]
            return {path: client.must("get", path)[0] for path in paths}

    def harm(self, tree):
        copies = collections.Counter(tree.values())
        return {value: copies[value] for value in self.kept if copies[value] != 1}

    def model(self, chosen, area):
        """The tree after a blind undo; whether that overwrites later work or cuts a move; whether /far is involved."""
        old, is_doubtful, is_far = {}, False, False
        for transaction in self.transactions:
            undone = [c for c in transaction.changes if transaction in chosen and os.path.dirname(c.path) in area]
            left = [c for c in transaction.changes if c not in undone]
            values = {c.before or c.after for c in undone}
            is_doubtful |= any(c.path in old or (c.before or c.after) in values for c in left)
            is_far |= transaction in chosen and any(c.path.startswith("/far/") for c in transaction.changes)
            for change in undone:
                old.setdefault(change.path, change.before)
        return with_values(self.tree, old), is_doubtful, is_far


def with_values(tree, values):
    return {path: value for path, value in {**tree, **values}.items() if value is not None}


@contextlib.contextmanager
def hindered(t, h, obstacle):
    """Yields what the transactions in the block must write between their visible and their hidden changes."""
    server, decoy = h.server, h.directories[2] + "/decoy"
    if obstacle == "off":
        server.terminate()
        server.settings["history.enable"] = "false"
        server.start()
    elif obstacle in ("folded nodes", "crash"):
        pando(server, "history", "status")
        server.faults.write_text("write history.db hang")
        with as_root(server) as client:
            client.must("multi", BEATS)
    elif obstacle == "overload":
        with as_root(server) as client:
            op = "create" if client.err("exists", LARGE[0]) else "set"
            for i in range(0, len(LARGE), 250):
                client.must("multi", [(op, path, bytes(2000)) for path in LARGE[i:i + 250]])
        pando(server, "history", "status")
        server.faults.write_text("write history.db hang")
    yield {"folded values": BEATS, "folded nodes": [("create", decoy, b""), ("delete", decoy)],
           "overload": [("set", path, b"") for path in LARGE]}.get(obstacle)

    if obstacle in ("off", "crash", "corrupt"):
        (server.kill9 if obstacle == "crash" else server.terminate)()
        server.faults.write_text("")
        server.settings.pop("history.enable", None)
        if obstacle == "corrupt":
            next(pathlib.Path(server.folder).rglob("history.db")).write_bytes(b"x" * 8192)
        server.start()
        server.api.wait_ready()
    server.faults.write_text("")
    if obstacle == "purged":
        roles.run_as(t, server.hosts, "history purge " + h.directories[2])


def select(h, selection):
    """The words for undo, and the transactions and directories that they mean."""
    area = h.rng.sample(h.directories[:2], h.rng.choice((1, 1, 2)))
    every, one = h.transactions, h.rng.choice(h.transactions)
    since, by = ["--since", hex(h.start)], ["--by", hex(one.session)]
    return {"path": (area, every[-1:], area),
            "by": (by + area, [one], area),
            "id": ([hex(one.zxid)], [one], h.directories),
            "http": ([hex(one.zxid)], [one], h.directories),
            "id and path": ([hex(one.zxid), *area], [one], area),
            "range and path": ([f"{every[0].zxid:#x}..{every[-1].zxid:#x}", *area], every, area),
            "since": (since + area, every, area),
            "since and by": (since + by + area, [one], area),
            "wildcard": (since + [directory + "/n*" for directory in area], every, area)}[selection]


def trial(t, h, obstacle, selection):
    """Returns what it has shown."""
    with hindered(t, h, obstacle) as padding, as_root(h.server) as shared:
        for _ in range(1 if obstacle in COSTLY else h.rng.randint(1, 3)):
            with as_root(h.server) as own:
                h.write(shared if selection in ("range and path", "since") else own, padding)
    words, chosen, area = select(h, selection)
    wanted, is_doubtful, is_far = h.model(chosen, area)
    if selection == "http":
        status, said = h.server.api.post("/history/undo/a?id=" + words[0]).status - 200, ""
    else:
        status, said = pando(h.server, "undo", "--yes", *words)
    tree = h.read()
    story = f"undo {words} ({selection}) of {h.transactions}: status {status}, {said}"

    t.eq(h.harm(tree), {}, "copies after " + story)
    if status != 0:
        t.eq(tree, h.tree, "a refusal writes nothing: " + story)
    if h.harm(wanted):
        return "prevented"
    is_visible = obstacle == "nothing" or (obstacle in CHEAP and not is_far) or \
        (obstacle == "folded values" and selection not in ("id", "http"))
    # Given only paths, undo may ask which change is meant.
    if is_doubtful or not is_visible or selection == "path" or wanted == h.tree:
        return "either"
    t.eq((status, tree), (0, wanted), story)
    return "undone"


@contextlib.contextmanager
def serve(t, obstacle):
    settings = {**roles.SETTINGS, "unsafeNoFsync": "yes", "memoryBudgetBytes": "128m",
                "history.exclude": "/far" if obstacle == "excluded" else "/unused"}
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        faults = pathlib.Path(folder, "faults")
        preload = {"LD_PRELOAD": built.FAULTY_DISK, "PANDO_FAULTS": str(faults),
                   "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        with mock.patch.dict(os.environ, preload if obstacle in COSTLY else {}), httpapi.serve(t, settings) as server:
            server.faults = faults
            lines = {"acl": ["acl set /far auth::cdrwa"],
                     "roles": ["access grant app all /a", "access grant app all /b", "access bind app ip:127.0.0.1",
                               "access mode enforce"]}.get(obstacle, [])
            for line in "create /a", "create /b", "create /far", "create /beat", *lines:
                roles.run_as(t, server.hosts, line)
            yield server


@pytest.mark.parametrize_by("obstacle", lambda options: {
    name: name for name in CHEAP + (COSTLY if options.gaps else ())})
def test_generated(t, obstacle):
    rng, shown = random.Random(f"{t.options.seed} {obstacle}"), collections.Counter()
    with serve(t, obstacle) as server:
        for number, selection in enumerate(SELECTIONS * (t.options.rounds if obstacle in CHEAP else 2)):
            shown[trial(t, History(server, rng, number), obstacle, selection)] += 1
        if obstacle.startswith("folded"):
            t.ok(int(pandotest.metric(server, "zk_pando_history_folded")) > 0, "changes were folded")
        elif obstacle in ("overload", "off", "corrupt"):
            t.ok(f'"{obstacle}"' in roles.run_as(t, server.hosts, "-o json history status"), "the history has that gap")
    print(f"# {obstacle}: {dict(shown)}")
    t.ok(shown["prevented"] > 0 and (shown["undone"] > 0 or obstacle in COSTLY), "the histories try both sides")


def test_beside_an_exclusion(t):
    with serve(t, "excluded") as server, server.client() as client:
        client.must("create", "/far/x", b"v")
        for write in ("create", "/a/lone", b"v"), ("multi", [("set", "/far/x", b"w"), ("create", "/a/lone", b"v")]):
            expect(t, pando(server, "undo", "-y", hex(client.call(*write).zxid)), 0, "undone with 1 write")
        move = client.call("multi", [("create", "/a/x", b"w"), ("delete", "/far/x")]).zxid
        said = expect(t, pando(server, "undo", "-y", hex(move), "/a"), 5, "only copy", "--skip-conflicts")
        t.ok("/far" not in said, said)
        restore = f"/history/restore/a?dry-run&at={move - 1}"
        t.ok("only copy" in server.api.post(restore)["error"]["message"], "a restore")
        t.ok("only copy" in server.api.post(restore + "&skip-conflicts")["warning"], "a restore that insists")
        expect(t, pando(server, "-o", "json", "undo", "-y", "--skip-conflicts", "--since", hex(move - 1), "/a"), 0,
               "only copy", '"complete":false')
        t.eq(client.must("children", "/a"), [], "on request")


def test_a_moved_node_that_was_brought_back(t):
    with serve(t, "nothing") as server, server.client() as client:
        start = hex(client.call("create", "/b/x", b"v").zxid)
        move = hex(client.call("multi", [("create", "/a/x", b"v"), ("delete", "/b/x")]).zxid)
        expect(t, pando(server, "undo", "-y", hex(client.call("delete", "/a/x").zxid)), 0)
        for words in ["--since", start], [move]:
            expect(t, pando(server, "undo", "-y", *words, "/a"), 5, "from /b/x")


def test_a_move_that_edits_its_node(t):
    with serve(t, "nothing") as server, server.client() as client:
        start = hex(client.call("create", "/b/7", b"open job").zxid)
        move = hex(client.call("multi", [("create", "/a/0", b"done job"), ("delete", "/b/7")]).zxid)
        expect(t, pando(server, "undo", "-y", "--since", start, "/a"), 5, "from /b/7")
        expect(t, pando(server, "undo", "-n", move, "/a"), 0)
        client.must("create", "/b/7", b"other")
        expect(t, pando(server, "undo", "-y", "--skip-conflicts", move), 5, "only copy")

        start = hex(client.call("create", "/far/x", b"v").zxid)
        for line in "mv /far/x /far/y", "set /far/y edited", f"restore -f --at {start} /far":
            expect(t, pando(server, *line.split()), 0)
        expect(t, pando(server, "undo", "-y", "/far/x"), 2, "may have moved them")


def test_edited_moves_without_an_id(t):
    with serve(t, "nothing") as server, server.client() as client:
        for count in 1, 2:
            start = hex(client.call("multi", [("create", f"/b/{count}{i}", b"open %d" % i) for i in range(count)]).zxid)
            with server.client() as mover:
                mover.must("multi", [part for i in range(count) for part in (
                    ("create", f"/a/done{count}{i}", b"done %d" % i), ("delete", f"/b/{count}{i}"))])
                for words in ["--since", start], ["--by", hex(mover.session.id)]:
                    for path in "/a", "/b":
                        expect(t, pando(server, "undo", "-y", *words, path), 5, "may have been moved")


def test_unrelated_empty_nodes(t):
    with serve(t, "nothing") as server, server.client() as client:
        zxid = client.call("multi", [("create", "/a/d", b""), ("create", "/a/d/k", b"v"), ("delete", "/b")]).zxid
        expect(t, pando(server, "undo", "-y", hex(zxid), "/a"), 0)
        rename = client.call("multi", [("create", "/a/e", b""), ("delete", "/far")]).zxid
        expect(t, pando(server, "undo", "-y", hex(rename), "/a"), 5, "from /far")


def test_a_moved_node_that_was_deleted(t):
    with serve(t, "nothing") as server, server.client() as client:
        for name, status in ("deleted", 0), ("revived", 5), ("moved", 5):
            client.must("create", "/a/" + name, b"v")
            move = client.call("multi", [("create", "/b/" + name, b"v"), ("delete", "/a/" + name)]).zxid
            if name == "moved":
                client.must("multi", [("create", "/far/moved", b"v"), ("delete", "/b/moved")])
            else:
                deletion = client.call("delete", "/b/" + name).zxid
            if name == "revived":
                expect(t, pando(server, "undo", "-y", hex(deletion)), 0)
            expect(t, pando(server, "undo", "-y", hex(move), "/a"), status)
        t.eq(client.must("children", "/a"), ["deleted"], "only a node without a copy returns")
