"""Undoing one author, and the authors that a dry run names, through the command and over HTTP. Random work of several
authors is judged by a model that keeps every change in a list."""

import collections
import json
import random

import pytest

import httpapi
import zkwire
from command import expect, pando
from pandotest import wait_until
from zkwire import ADMIN, ALL, OPEN_ACL, READ

OPTIONS = {"seed": 1, "rounds": 100}

USAGE, CHANGED, DENIED, NO_HISTORY = 2, 5, 7, 12
SETTINGS = {"unsafeNoFsync": "yes", "znode.container.checkIntervalMs": 100, "maxSessionTimeout": 600000}
ANN_ID = "ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM="
NAMES = ["a", "a-b"]  # by bytes, "a-b" sorts between "a" and "a/a"
VALUES = [None, b"", b"one", b"two", b"\xff\x00"]
ACLS = [OPEN_ACL, OPEN_ACL + [(READ, "ip", "10.0.0.0/8")]]
WRITES = {"create", "delete", "set", "set-acl"}

Node = collections.namedtuple("Node", "data acl kind")
Change = collections.namedtuple("Change", "client path before after sets_acl")


def logged_in(server, user):
    client = server.client(timeout=600000)
    client.must("auth", "digest", user.encode() + b":secret")
    return client


def name_of(client):
    return "0x%x" % (client.session.id % 2**64)


def parent_of(path):
    return path.rpartition("/")[0]


def within(path, top):
    return path == top or path.startswith(top + "/")


def read_tree(client, path):
    """{path: (data, acl, stat)}"""
    data, stat = client.must("get", path)
    tree = {path: (data, [tuple(entry) for entry in client.must("get_acl", path)[0]], stat)}
    for name in client.must("children", path) if stat.num_children else []:
        tree.update(read_tree(client, path + "/" + name))
    return tree


def work(rand, client, tree, root):
    """Makes one random write, in the model's tree too. Returns its changes."""
    path, roll, data, acl = rand.choice(sorted(tree)), rand.random(), rand.choice(VALUES), rand.choice(ACLS)
    child, node = path + "/" + rand.choice(NAMES), tree[path]
    if roll < 0.55 and child not in tree and node.kind != "ephemeral" and child.count("/") <= 4:
        data = data or b"new"  # test_undo_model.py judges the empty parents that clients create again
        kind = rand.choice(["persistent"] * 4 + ["ephemeral", "ttl"])
        operations = [("create_ttl", child, data, acl, zkwire.TTL, 36000000) if kind == "ttl" else
                      ("create", child, data, acl, zkwire.EPHEMERAL if kind == "ephemeral" else 0)]
        effects = [(child, Node(data, acl, kind))]
    elif roll < 0.65:
        operations, effects = [("set_acl", path, acl)], [(path, node._replace(acl=acl))]
    elif roll < 0.75 or path == root:
        operations, effects = [("set", path, data)], [(path, node._replace(data=data))]
    else:
        effects = [(other, None) for other in sorted(tree, reverse=True) if within(other, path)]
        operations = [("delete", other) for other, _ in effects]
    client.must("multi", operations) if len(operations) > 1 else client.must(*operations[0])
    changes = [Change(client, where, tree.pop(where, None), after, operations[0][0] == "set_acl")
               for where, after in effects]
    tree.update({where: after for where, after in effects if after})
    return changes


def undone(now, changes, authors):
    """By the manual's rules: (the tree after the undo, the paths that are the author's alone, the paths to report)."""
    def lasting(node):
        return node if node and node.kind != "ephemeral" else None
    stories = collections.defaultdict(list)  # from the author's first change on
    for change in changes:
        if change.client in authors or change.path in stories:
            stories[change.path].append(change)
    own = {path for path, story in stories.items()
           if all(change.client in authors for change in story) and (path not in now or lasting(now[path]))}
    want = {path: node for path, node in {**now, **{path: lasting(stories[path][0].before) for path in own}}.items()
            if node}
    for path in own & set(want) & set(now):  # another kind of node cannot be had without deleting the children
        if want[path].kind != now[path].kind and any(within(other, path) for other in set(now) - own):
            want[path] = now[path]
    for path in sorted(want, key=len, reverse=True):
        while parent_of(path) and path in want:
            path = parent_of(path)
            last = stories[path][-1] if path in stories else None
            if path not in want and (node := now.get(path) or last and last.client in authors and lasting(last.before)):
                want[path] = node
    for path in sorted(want, key=len):
        if parent_of(path) and not lasting(want.get(parent_of(path))):
            del want[path]
    for path, story in stories.items():  # of an ephemeral node, only the ACL comes back
        if all(change.client in authors and change.before and change.after for change in story) \
                and story[0].before.data == now[path].data and story[0].before.acl != now[path].acl:
            want[path] = story[0].before
            own.add(path)
    return want, own, {path for path, story in stories.items() if want.get(path) != story[0].before}


def one_round(t, server, rand, clients, root, seen):
    def restore(**options):
        if rand.random() < 0.5:
            return server.api.post("/history/restore%s?%s" % (root, "&".join(
                "%s=%s" % (name.replace("_", "-"), value) for name, value in {"at": at, **options}.items()))).json
        words = ["--dry-run" if name == "dry_run" else "--by=" + value for name, value in options.items()]
        return json.loads(expect(t, pando(server, "-o", "json", "restore", "--at", at, *words, root), 0)
                          .splitlines()[-1])

    def check_authors(plan, authors):
        written = {step["path"] for step in plan["steps"] if step["action"] in WRITES}
        counts = collections.Counter(name_of(change.client) for change in changes if change.path in written and
                                     change.client in authors and
                                     (change.sets_acl or (change.after or change.before).kind != "ephemeral"))
        t.eq(({one["session"]: one["changes"] for one in plan["authors"]}, plan["authorsComplete"]),
             (dict(counts), True), "the authors in " + root)
    tree = {root: Node(b"", OPEN_ACL, "persistent")}
    clients[0].must("create", root, b"")
    for _ in range(rand.randrange(15)):
        work(rand, rand.choice(clients), tree, root)
    at = clients[0].call("set", "/", b"").zxid
    changes = [change for _ in range(rand.randrange(1, 30)) for change in work(rand, rand.choice(clients), tree, root)]
    by, authors = rand.choice([("digest:ann", clients[:2]), (name_of(clients[0]), clients[:1])])
    want, own, reported = undone(tree, changes, authors)
    check_authors(restore(dry_run="true"), clients)
    plan, before = restore(by=by, dry_run="true"), read_tree(clients[0], root)
    check_authors(plan, authors)
    steps, after = restore(by=by)["steps"], read_tree(clients[0], root)
    t.eq(steps, plan["steps"], "the steps of the dry run in " + root)
    t.eq({path: (data, acl, stat.owner != 0) for path, (data, acl, stat) in after.items()},
         {path: (node.data, node.acl, node.kind == "ephemeral") for path, node in want.items()}, "the tree " + root)
    t.eq({node["path"] for node in server.api.get("/nodes%s?tree" % root)["nodes"] if "ttlMs" in node["stat"]},
         {path for path, node in want.items() if node.kind == "ttl"}, "the nodes with a TTL in " + root)
    t.eq(*([(tree[path][2].mzxid, tree[path][2].aversion) for path in set(before) - own] for tree in (after, before)),
         "the nodes of others are not written in " + root)
    t.eq({step["path"] for step in steps if step["action"] not in WRITES | {"keep-version"}}, reported,
         "what is reported in " + root)
    seen.update(step["action"] for step in steps)


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t, {**SETTINGS, "extendedTypesEnabled": "true"}) as server:
        yield server


def test_agrees_with_the_model(t, server):
    rand, seen = random.Random(t.options.seed), collections.Counter()
    with logged_in(server, "ann") as ann, logged_in(server, "ann") as ann_too, logged_in(server, "anna") as anna:
        for i in range(t.options.rounds):
            one_round(t, server, rand, [ann, ann_too, anna], "/m%d" % i, seen)
    print("# seed %d: %s" % (t.options.seed, dict(seen)))
    t.ok(set(seen) >= WRITES | {"skip-changed", "keep-parent", "keep-ephemeral", "skip-ephemeral"}, "kinds of steps")


def test_as_a_user_sees_it(t, server):
    with logged_in(server, "ann") as ann, logged_in(server, "bob") as bob:
        bob.must("create", "/app")
        bob.must("create_container", "/app/jobs", b"kept", OPEN_ACL, zkwire.CONTAINER)
        at = bob.call("multi", [("create", path, b"old") for path in ("/app/db", "/app/jobs/1", "/app/rate")]).zxid
        ann.must("multi", [("set", "/app/db", b"bad"), ("set", "/app/rate", b"bad"), ("delete", "/app/jobs/1")])
        wait_until(lambda: bob.err("exists", "/app/jobs") == zkwire.NONODE, "the container to go")
        base = bob.call("set", "/app/rate", b"mended").zxid
        words = server, "restore", "--at", at, "/app"
        expect(t, pando(*words, "-n"), 0, "3 changes by session %s (digest:ann" % name_of(ann),
               "1 change by session %s (digest:bob" % name_of(bob), "1 change by the server")
        expect(t, pando(*words, "--by", "ann"), USAGE, "such as digest:ann")
        expect(t, pando(*words, "--by", "digest:anne"), 0, "no change by digest:anne", "nothing to restore")
        expect(t, pando(*words, "--by", "digest:ann", "--if-unchanged-since", base - 1), CHANGED, "/app/rate")
        expect(t, pando(*words[:-1], "/", "--by", "digest:ann"), USAGE, "--force")
        said = expect(t, pando(*words, "--by", "digest:ann"), 0, "skip-changed    /app/rate", "undid digest:ann")
        t.eq([bob.must("get", "/app/" + name)[0] for name in ("db", "jobs", "jobs/1", "rate")],
             [b"old", b"kept", b"old", b"mended"], "the container is back for its child")
        bob.must("set", "/app/rate", b"later")
        expect(t, pando(server, *said.rpartition("`pando ")[2].strip("`\n").split(), "-y"), 0)
        t.eq([bob.must("get", "/app/" + name)[0] for name in ("db", "rate")], [b"bad", b"later"], "the undo's undo")


def test_beside_a_busy_writer(t, server):
    with logged_in(server, "ann") as ann, server.client() as other:
        at = other.call("multi", [("create", "/busy"), ("create", "/busy/beat"), ("create", "/busy/db", b"old")]).zxid
        outcomes = []

        def undo():
            try:
                for run in (lambda: pando(server, "restore", "--at", at, "--by", name_of(ann), "/busy")[0],
                            lambda: server.api.post("/history/restore/busy?at=%d&by=%s" % (at, name_of(ann))).status):
                    ann.must("create", "/busy/new%d" % len(outcomes))
                    outcomes.append(run())
            finally:
                outcomes.append("end")

        def beat():
            while "end" not in outcomes:
                other.must("set", "/busy/beat", b"")
        httpapi.together(undo, beat)
        t.eq((outcomes, sorted(other.must("children", "/busy"))), ([0, 200, "end"], ["beat", "db"]), "both undos")


def test_refuses_to_guess(t, server):
    def refused(path, status, says, code):
        expect(t, pando(server, "restore", "--at", at, "--by", "digest:ann", path), status, says,
               "nothing was restored")
        t.eq(server.api.post("/history/restore%s?by=digest:ann&at=%d" % (path, at)).outcome[1], code, path)
    with logged_in(server, "ann") as ann:
        at = ann.call("multi", [("create", "/plain", b"old", [(ALL & ~ADMIN, "world", "anyone")]), ("create", "/shut"),
                                ("create", "/open", b"old")]).zxid
        ann.must("multi", [("set", "/plain", b"new"), ("create", "/shut/a", b"", [(ALL, "digest", ANN_ID)]),
                           ("delete", "/shut/a"), ("set", "/shut", b"new"), ("set", "/open", b"new")])
        refused("/plain", DENIED, "may not see who changed it", "forbidden")
        refused("/shut", DENIED, "may not read 2 of the changes", "forbidden")
        expect(t, pando(server, "restore", "-n", "--at", at, "/plain"), 0, "whose identity you may not see")
        expect(t, pando(server, "restore", "-n", "--at", at, "/shut"), 0, "authors cannot be listed")
        expect(t, pando(server, "restore", "--at", at, "--by", name_of(ann), "/plain"), 0, "1 write")
    restart(server, {"history.enable": "false"})
    server.api.put("/nodes/open", b"unseen")
    restart(server, {"history.enable": "true"})
    expect(t, pando(server, "restore", "--at", at, "--by", "digest:ann", "/open"), NO_HISTORY, "gap")
    t.eq(server.api.post("/history/restore/open?by=digest:ann&at=%d" % at).outcome, (409, "history_gap"), "a gap")
    t.eq([server.api.get("/nodes/" + name)["data"] for name in ("shut", "open")], ["new", "unseen"], "not written")


def test_leaves_what_was_excluded(t, server):
    restart(server, {"history.exclude": "/x/out"})
    ann = server.api.as_caller("ann:secret")
    at = server.api.put("/nodes/x/out?parents", b"old").index
    ann.put("/nodes/x/out", b"unseen")
    restart(server, {"history.exclude": "/other"})
    ann.put("/nodes/x/out", b"seen")
    ann.put("/nodes/x/new")
    expect(t, pando(server, "restore", "--at", at, "--by", "digest:ann", "/x"), NO_HISTORY, "skip-unknown    /x/out")
    t.eq([(node["path"], node["data"]) for node in ann.get("/nodes/x?tree")["nodes"]], [("/x", ""), ("/x/out", "seen")],
         "the rest is undone")


def restart(server, settings):
    server.terminate()
    server.settings.update(settings)
    server.start()
    server.api.wait_ready()
