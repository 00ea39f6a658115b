"""checkNotExists, removeRecursive, createParents and conditional multis, byte by byte."""

from typing import Any

import zkwire
from behaviour import area, rule
from behaviour.once import Once, if_pando
from behaviour.quotas import ENFORCED, set_quota, stats
from zkwire import (
    ADMIN,
    ALL,
    BADARGUMENTS,
    BADVERSION,
    CHILD,
    CONTAINER,
    CREATE,
    CREATED,
    DELETE,
    DELETED,
    EPHEMERAL,
    INVALIDACL,
    MARSHALLING,
    NOAUTH,
    NOCHILDRENFOREPHEMERALS,
    NODEEXISTS,
    NONODE,
    NOTEMPTY,
    OK,
    OPS,
    OVERLIMIT,
    QUOTAEXCEEDED,
    READ,
    RUNTIMEINCONSISTENCY,
    SEQUENTIAL,
    UNIMPLEMENTED,
    acl_world,
)

IF, ERROR = OPS["if"], -1
NODES_MAX = 10000
FEATURE = 2


def run(c: zkwire.Client, compares: list, then: list, otherwise: tuple | list = ()) -> tuple[int, int, list]:
    """The first comparison that is false, the error that rolled the branch back, and the branch's answers."""
    (kind, (first_false, err)), *parts = c.must("multi", [("if", compares, len(then)), *then, *otherwise])
    assert kind == IF
    return first_false, err, parts


def create_all(c: zkwire.Client, paths: list[str]) -> None:
    assert all(kind != ERROR for kind, _ in c.must("multi", [("create", path) for path in paths]))


@rule("transactions: a server without them refuses the whole multi, and goes on")
def refused(t: Any, s: Any) -> None:
    with s.client() as c:
        root = area(c)
        unknown = [[("if", [], 1)], [("check_not_exists", root + "/x")], [("remove_recursive", root)]]
        for ops in unknown if s.real else ():
            t.eq(c.err("multi", ops + [("create", root + "/x")]), MARSHALLING, ops[0][0])
        for ops in ([("create", root + "/x"), ("if", [], 0)], [("if", [], 2), ("create", root + "/x")],
                    [("if", [(root, 10, "=", 0)], 0)], [("if", [(root, "version", 7, 0)], 0)],
                    [("if", [(root, "version", 0, 0)], 0)], [("if", [(None, "version", "=", 0)], 0)],
                    [("if", [], 1), ("get", root, True)], [("if", [], 1), ("if", [], 0)]):
            t.eq(c.err("multi", ops), MARSHALLING, repr(ops))
        t.eq(c.must("children", root), [], "nothing was applied")


@rule("transactions: checkNotExists fails if the node exists, with that version if one is given")
@if_pando
def check_not_exists(t: Any, s: Any) -> None:
    with s.client() as c:
        root = area(c)
        c.must("create", root + "/hidden", b"", acl_world(ALL & ~READ))
        for path, version, err in (("/none", -1, OK), ("/none/deeper", 3, OK), ("", -1, NODEEXISTS),
                                   ("", 0, NODEEXISTS), ("", 1, OK), ("/hidden", 1, NOAUTH), ("/", -1, BADARGUMENTS)):
            t.eq(c.err("check_not_exists", root + path, version), err, "%r at version %d" % (path, version))
        ops = [("check_not_exists", root + "/a"), ("create", root + "/a")]
        t.eq(c.must("multi", ops), [(501, None), (1, root + "/a")], "in a multi")
        t.eq(c.must("multi", ops), [(ERROR, NODEEXISTS), (ERROR, RUNTIMEINCONSISTENCY)], "once more")


@rule("transactions: removeRecursive deletes at one zxid, the newest node first")
@if_pando
def remove_recursive(t: Any, s: Any) -> None:
    with s.client() as c, s.client() as other:
        root = area(c)
        paths = [root + name for name in ("/t", "/t/b", "/t/a", "/t/b/y", "/t/a/x", "/t/c")]
        create_all(c, paths)
        paths.append(other.must("create", root + "/t/a/e", b"", flags=EPHEMERAL))
        # Nodes that a rollback has put back keep their age.
        c.must("multi", [("remove_recursive", root + "/t/b"), ("check", root, 9)])
        other.must("add_watch", root, 1)
        c.must("children", root, True)
        for limit in 0, 6:
            t.eq(c.err("remove_recursive", root + "/t", limit), NOTEMPTY, "limit %d" % limit)
        t.eq(c.err("remove_recursive", root + "/t/c", 0), NOTEMPTY, "the root counts")
        t.eq((other.take_events(), c.must("all_children_number", root)), ([], 7), "nothing has happened")
        zxid = c.call("remove_recursive", root + "/t", 7).zxid
        other.call("sync", root)
        t.eq({event.zxid for event in other.events}, {zxid}, "one zxid")
        t.eq(other.take_events(), [(DELETED, path) for path in reversed(paths)], "events")
        t.eq(c.take_events(), [(CHILD, root)], "the parent's")
        t.eq(other.must("ephemerals", "/"), [], "the session has lost its node")
        t.eq(c.err("remove_recursive", root + "/t"), NONODE, "gone")
        for path in "/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config":
            t.eq(c.err("remove_recursive", path), BADARGUMENTS, path)


@rule("transactions: removeRecursive needs what listing and deleting each node needs")
@if_pando
def remove_permissions(t: Any, s: Any) -> None:
    with s.client() as c:
        root = area(c)
        create_all(c, [root + name for name in ("/t", "/t/a", "/t/a/x", "/t/z")])
        before = [c.must("exists", root + name) for name in ("/t", "/t/z")]
        for path, lacks in ("", DELETE), ("/t/a", DELETE), ("/t/a", READ):
            c.must("set_acl", root + path, acl_world(ALL & ~lacks))
            t.eq(c.err("remove_recursive", root + "/t"), NOAUTH, "%r without %d" % (path, lacks))
            c.must("set_acl", root + path)
        t.eq([c.must("exists", root + name) for name in ("/t", "/t/z")], before, "all is as it was")
        c.must("set_acl", root + "/t", acl_world(ALL & ~READ))
        t.eq(c.err("remove_recursive", root + "/t", 2), NOAUTH, "the limit does not reveal the size")
        c.must("set_acl", root + "/t")
        c.must("set_acl", root + "/t/z", acl_world(ADMIN))
        t.eq(c.err("remove_recursive", root + "/t"), OK, "a leaf's own ACL does not matter")


@rule("transactions: createParents creates what is missing from the top, or nothing")
@if_pando
def create_parents(t: Any, s: Any) -> None:
    with s.client() as c:
        root = area(c)
        c.must("add_watch", root, 1)
        path, stat = c.must("create_parents", root + "/a/b/n-", b"x", flags=EPHEMERAL | SEQUENTIAL,
                            parent_data=b"p", parent_acl=acl_world(READ | CREATE))
        t.eq((path, stat.owner), (root + "/a/b/n-0000000000", c.session.id), "the node")
        t.eq(c.take_events(), [(CREATED, root + "/a"), (CREATED, root + "/a/b"), (CREATED, path)], "events")
        data, parent = c.must("get", root + "/a/b")
        t.eq((data, parent.czxid, parent.owner), (b"p", stat.czxid, 0), "a parent")
        t.eq(c.must("get_acl", root + "/a")[0], acl_world(READ | CREATE), "its ACL")
        before = c.must("exists", root)
        for where, more, err in ((root + "/a", {}, NODEEXISTS), (path + "/x/y", {}, NOCHILDRENFOREPHEMERALS),
                                 (root + "/x/y/..", {}, BADARGUMENTS), (root + "/x//y", {}, BADARGUMENTS),
                                 (root + "/x/y", {"parent_flags": EPHEMERAL}, BADARGUMENTS),
                                 (root + "/x/y", {"parent_acl": []}, INVALIDACL),
                                 (root + "/x/y/z", {"parent_acl": acl_world(READ)}, NOAUTH),
                                 (root + "/x/y", {"base": len(root) + 2}, NONODE),
                                 (root + "/x" * 3000, {}, OVERLIMIT)):
            t.eq(c.err("create_parents", where, **more), err, "%s %r" % (where[:40], more))
        t.eq((c.must("exists", root), c.take_events()), (before, []), "nothing was left")
        c.must("create_parents", root + "/box/x", parent_flags=CONTAINER, base=len(root))
        t.eq(run(c, [], [("exists", root + "/box")])[2][0][1].owner, -2**63, "a container as a parent")


@rule("transactions: each comparison looks at its own field")
@if_pando
def comparisons(t: Any, s: Any) -> None:
    with s.client() as c:
        node = area(c) + "/n"
        create_all(c, [node, node + "/a", node + "/b", node + "/c"])
        for request in [("delete", node + "/c"), ("set", node, b"ab")] + [("set_acl", node)] * 3:
            c.must(*request)
        ephemeral = c.must("create", node + "-e", None, flags=EPHEMERAL)
        stat = c.must("exists", node)
        cases = [(node, field, getattr(stat, field)) for field in
                 ("version", "cversion", "aversion", "czxid", "mzxid", "pzxid", "num_children")]
        cases += [(ephemeral, "owner", c.session.id), (node, "exists", 1), (node + "/none", "exists", 0)]
        truth = {"<": (0, 0, 1), "<=": (0, 1, 1), "=": (0, 1, 0), "!=": (1, 0, 1), ">=": (1, 1, 0), ">": (1, 0, 0)}

        def holds(*compare: Any) -> bool:
            return run(c, [compare], [])[0] == -1
        for relation, due in truth.items():
            for path, field, value in cases:
                t.eq(tuple(holds(path, field, relation, value + d) for d in (-1, 0, 1)), due, field + relation)
            for operands in (b"a", b"ab", b"abc"), (b"aaz", b"ab", b"\xff"):
                t.eq(tuple(holds(node, "data", relation, data) for data in operands), due, "data" + relation)
            t.eq([holds(node + "/none", "version", relation, 0), holds(node + "/none", "data", relation, b"")],
                 [False, False], "a missing node, " + relation)
        t.ok(holds(ephemeral, "data", "=", b""), "null is empty")


@rule("transactions: one branch runs, all of it or nothing, and can read")
@if_pando
def branches(t: Any, s: Any) -> None:
    with s.client() as c:
        root = area(c)
        create_all(c, [root + name for name in ("/b", "/c", "/a")])
        true, false = (root, "version", "=", 0), (root, "version", "=", 5)
        then = [("set", root + "/a", b"then"), ("get", root + "/a")]
        otherwise = [("get", root + "/none"), ("children", root)]
        first_false, err, parts = run(c, [true, true], then, otherwise)
        t.eq((first_false, err, parts[1]), (-1, OK, (4, (b"then", parts[0][1]))), "a read sees the write before it")
        t.eq(run(c, [true, false, false], then, otherwise), (1, OK, [(ERROR, NONODE), (8, ["a", "b", "c"])]), "else")
        t.eq(c.must("exists", root + "/a").version, 1, "then has run once")
        t.eq(run(c, [false], then), (0, OK, []), "without an else")
        before = c.must("get_acl", root + "/a")
        change = [("set_acl", root + "/a", acl_world(READ | ADMIN)), ("create_parents", root + "/p/q")]
        t.eq(run(c, [false], [], change + [("check", root, 5), ("get", root)]),
             (0, BADVERSION, [(ERROR, OK), (ERROR, OK), (ERROR, BADVERSION), (ERROR, RUNTIMEINCONSISTENCY)]), "fails")
        t.eq((c.must("get_acl", root + "/a"), c.err("exists", root + "/p")), (before, NONODE), "rolled back")
        t.eq(run(c, [], change + [("set", root + "/a")])[1], NOAUTH, "a new ACL counts at once")
        t.eq((run(c, [], change)[1], c.must("get_acl", root + "/a")[0]), (OK, acl_world(READ | ADMIN)), "setACL")


@rule("transactions: comparisons and reads reveal nothing without the read permission")
@if_pando
def secrets(t: Any, s: Any) -> None:
    with s.client() as c:
        root = area(c)
        secret = c.must("create", root + "/secret", b"1234", acl_world(ALL & ~READ))
        write = [("set", root, b"x")]
        for compare in (secret, "data", "=", b"1234"), (secret, "data", "=", b"0"), (secret, "mzxid", ">", 0):
            t.eq(run(c, [(root, "version", "=", 5), compare], write, write), (1, NOAUTH, []), repr(compare))
        for read in "get", "exists", "children", "children2":
            t.eq(run(c, [], write + [(read, secret)]), (-1, NOAUTH, [(ERROR, OK), (ERROR, NOAUTH)]), read)
        t.eq(run(c, [(root + "/", "exists", "=", 0)], write), (0, BADARGUMENTS, []), "an invalid path")
        t.eq(c.must("exists", root).version, 0, "nothing was applied")


@rule("transactions: one write has one bound on nodes and one on bytes")
@if_pando
def bounds(t: Any, s: Any) -> None:
    with s.client() as c:
        root = area(c)
        big = c.must("create", root + "/big", bytes(1000000))
        t.eq([run(c, [], [("get", big)] * n)[1] for n in (4, 5)], [OK, OVERLIMIT], "reads")
        t.eq(run(c, [], [("set_acl", big)] * 5)[1], OVERLIMIT, "setACL, which copies the data")
        wide = root + "/wide"
        create_all(c, [wide] + ["%s/%d" % (wide, i) for i in range(NODES_MAX)])
        t.eq([run(c, [], [("children", wide)] * n)[1] for n in (1, 2)], [OK, OVERLIMIT], "names")
        t.eq(c.err("remove_recursive", wide), NOTEMPTY, "one node too many")
        c.must("delete", wide + "/0")
        t.eq(c.must("multi", [("create_parents", root + "/p/q"), ("remove_recursive", wide)]),
             [(ERROR, OK), (ERROR, NOTEMPTY)], "together with a parent")
        t.eq(c.err("remove_recursive", wide), OK, "at the bound")
        long = c.must("create", root + "/" + "x" * 100000)
        for i in range(42):
            c.must("create", "%s/%d" % (long, i))
        t.eq(c.err("remove_recursive", long), NOTEMPTY, "long paths")
        c.must("multi", [("delete", long + "/0"), ("delete", long + "/1")])
        t.eq(c.err("remove_recursive", root), OK, "fewer of them")


@rule("transactions: a numbered one is applied once, and only inside a multi")
@if_pando
def once(t: Any, s: Any) -> None:
    with Once(s.address) as c:
        t.ok(c.features & FEATURE, "the handshake offers them")
        root = area(c)
        request = [(root, "version", "=", 0)], [("set", root, b"1"), ("get", root)], [("children", root)]
        first = run(c, *request)
        c.number -= 1
        t.eq((first[0], run(c, *request)), (-1, first), "sent again, it has the first answer")
        t.eq(c.err("remove_recursive", root), UNIMPLEMENTED, "alone")
        t.eq(c.must("multi", [("remove_recursive", root)]), [(503, None)], "which has used no number")


@rule("transactions: quotas count each node, and survive a rollback and a restart", own_server=True)
def quotas(t: Any) -> None:
    t.only_pandod()
    with t.server(ENFORCED) as s, s.client() as c:
        c.must("create", "/q")
        set_quota(c, "/q", b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=4")
        t.eq(c.err("create_parents", "/q/a/b/c/d"), QUOTAEXCEEDED, "one too many")
        t.eq(stats(c, "/q")[0], b"count=1,bytes=0", "none was kept")
        c.must("create_parents", "/q/a/b/c", b"1", parent_data=b"22")
        t.eq(stats(c, "/q")[0], b"count=4,bytes=5", "parents count")
        c.must("remove_recursive", "/q/a/b")
        s.restart()
        with s.client() as other:
            t.eq(stats(other, "/q")[0], b"count=2,bytes=2", "after a recursive delete")
