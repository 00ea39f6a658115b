"""Containers, nodes with a time to live, and the operations that came after ZooKeeper 3.4."""

import base64
import hashlib
import socket

import zkwire
from behaviour import area, rule
from pandotest import wait_until
from zkwire import (ALL, BADARGUMENTS, BADVERSION, CONTAINER, DELETED, EPHEMERAL, INVALIDACL,
                    MARSHALLING, NOAUTH, NONODE, NOTEMPTY, OK, READ, RECONFIGDISABLED, SEQUENTIAL,
                    TTL, TTL_SEQUENTIAL, UNIMPLEMENTED, acl_world, body_multi)

# Looks for what has to go all the time, not once a minute.
SOON = {"znode.container.checkIntervalMs": 50}
LONG = (1 << 40) - 1


@rule("templates: from feature version 11, mode 259 writes the number over each ten # of the last name")
def templates(t, s):
    place = "#" * 10
    with s.client() as c:
        root = area(c) + "/" + place
        c.must("create", root)
        c.must("create", root + "/first")
        reply = c.call("create2", f"{root}/{place}a{place * 2}#b{place[1:]}", b"", flags=259)
        if t.real:
            t.eq(reply.err, BADARGUMENTS, "ZooKeeper")
            return
        n = "0000000001"
        t.eq((reply.value[0], reply.value[1].owner), (f"{root}/{n}a{n}{n}#b{place[1:]}{n}", c.session.id), "the node")
        t.eq(c.must("create", f"{root}/{place}", flags=3), f"{root}/{place}0000000002", "an ordinary sequential node")
        t.eq([c.call("create", root + "/x", flags=flags).err for flags in (256, 257, 258, 260)], [BADARGUMENTS] * 4,
             "its neighbours")


@rule("containers: made by createContainer and by the flag, answered as create2 is")
def containers(t, s):
    with s.client() as c:
        root = area(c)
        reply = c.call("create_container", root + "/c", b"data", flags=CONTAINER)
        path, stat = reply.value
        t.eq((path, stat), (root + "/c", c.must("exists", root + "/c")), "path and Stat")
        t.eq((stat.owner, stat.czxid, stat.data_length), (0, reply.zxid, 4), "the Stat")
        t.eq(c.must("create_container", root + "/s-", b"", flags=SEQUENTIAL)[0],
             root + "/s-0000000001", "with a number")
        t.eq(c.must("create", root + "/d", b"", flags=CONTAINER), root + "/d", "by create")
        t.eq(c.must("create2", root + "/e", b"", flags=CONTAINER)[0], root + "/e", "by create2")
        for flags in (TTL, TTL_SEQUENTIAL, 7, -1):
            t.eq(c.err("create_container", root + "/x", b"", flags=flags), BADARGUMENTS,
                 "flags %d" % flags)
        t.eq(c.err("create_container", root + "/x", b"", [], CONTAINER), INVALIDACL, "no ACL")
        t.eq(c.err("create_container", root + "/x/y", b"", flags=CONTAINER), NONODE, "no parent")
        c.must("create", root + "/c/e", b"", flags=EPHEMERAL)
        t.eq(c.err("delete", root + "/c"), NOTEMPTY, "it may have ephemeral children")


@rule("TTL nodes: modes and times that are none")
def ttl_nodes(t, s):
    with s.client() as c:
        root = area(c)
        reply = c.call("create_ttl", root + "/t", b"data", ttl=LONG)
        path, stat = reply.value
        t.eq((path, stat), (root + "/t", c.must("exists", root + "/t")), "path and Stat")
        t.eq((stat.owner, stat.czxid), (0, reply.zxid), "the Stat")
        t.eq(c.must("create_ttl", root + "/s-", b"", flags=TTL_SEQUENTIAL, ttl=LONG)[0],
             root + "/s-0000000001", "with a number")
        for ttl in (0, -1, 1 << 40, -1 << 63, (1 << 63) - 1):
            t.eq(c.err("create_ttl", root + "/x", b"", ttl=ttl), BADARGUMENTS, "a ttl of %d" % ttl)
        for flags in (0, 1, 2, 3, CONTAINER, 7):
            t.eq(c.err("create_ttl", root + "/x", b"", flags=flags, ttl=1000), BADARGUMENTS,
                 "flags %d" % flags)
        if not t.real:  # ends Debian's ZooKeeper
            t.eq(c.err("create_ttl", root + "/x", b"", flags=0, ttl=-1), BADARGUMENTS, "neither")
        t.eq(c.must("exists", root).num_children, 2, "two nodes")


@rule("TTL nodes: switched off", own_server=True)
def ttl_off(t):
    # with the reference this is its default, and a system property of the test's server
    t.only_pandod()
    with t.server({"extendedTypesEnabled": "false"}) as s, s.client() as c:
        t.eq(c.err("create_ttl", "/t"), UNIMPLEMENTED, "createTTL")
        t.eq(c.err("create_container", "/c", b"", flags=CONTAINER), OK, "createContainer")


@rule("containers and TTL nodes in a multi")
def in_multi(t, s):
    with s.client() as c:
        root = area(c)
        got = c.must("multi", [("create_container", root + "/c", b"", {"flags": CONTAINER}),
                               ("create_ttl", root + "/t", b"", {"ttl": LONG}),
                               ("create_ttl", root + "/s-", b"",
                                {"flags": TTL_SEQUENTIAL, "ttl": LONG}),
                               ("check", root + "/t", 0)])
        t.eq([(kind, value and value[0]) for kind, value in got],
             [(15, root + "/c"), (15, root + "/t"), (15, root + "/s-0000000002"), (13, None)],
             "types and paths")
        t.eq(got[1][1][1], c.must("exists", root + "/t"), "the Stat")
        t.eq(c.must("multi", [("create", root + "/x"), ("create_ttl", root + "/y", b"",
                                                        {"ttl": 0})]),
             [(-1, OK), (-1, BADARGUMENTS)], "a ttl that is none")


@rule("containers: go when their last child went; one that never had a child stays",
      own_server=True)
def container_ends(t):
    with t.server(SOON) as s, s.client() as c, s.client() as watcher:
        for name in ("/empty", "/used", "/full"):
            c.must("create_container", name, b"", flags=CONTAINER)
        c.must("create", "/full/kid")
        c.must("create", "/used/kid")
        watcher.must("exists", "/used", True)
        c.must("delete", "/used/kid")
        t.eq(watcher.wait_event(), (DELETED, "/used"), "its watch fires")
        t.eq(c.err("exists", "/used"), NONODE, "gone")
        t.eq([c.err("exists", name) for name in ("/empty", "/full")], [OK, OK], "the others stay")
        # once it is made anew, it is a new one
        c.must("create_container", "/used", b"", flags=CONTAINER)
        c.must("create", "/used/kid", b"", flags=EPHEMERAL)
        c.close_session()
        wait_until(lambda: watcher.err("exists", "/used") == NONODE,
                   "the end of a container whose ephemeral child went")
        t.eq(watcher.err("exists", "/empty"), OK, "still there")


@rule("TTL nodes: go when nobody set them for their time, and without children", own_server=True)
def ttl_ends(t):
    with t.server(SOON) as s, s.client() as c:
        c.must("create_ttl", "/short", b"", ttl=1)
        c.must("create_ttl", "/parent", b"", ttl=1)
        kid = c.err("create", "/parent/kid")  # unless it went already
        c.must("create_ttl", "/long", b"", ttl=LONG)
        wait_until(lambda: c.err("exists", "/short") == NONODE, "the end of a short one")
        if kid == OK:
            t.eq(c.err("exists", "/parent"), OK, "one with a child stays")
            c.must("delete", "/parent/kid")
        wait_until(lambda: c.err("exists", "/parent") == NONODE, "the end of an empty one")
        t.eq(c.err("exists", "/long"), OK, "a long one stays")


@rule("containers and TTL nodes outlive a restart as what they are", own_server=True)
def after_restart(t):
    with t.server(SOON) as s:
        with s.client() as c:
            c.must("create_container", "/c", b"", flags=CONTAINER)
            c.must("create", "/c/kid")
            c.must("create_ttl", "/t", b"", ttl=3000)
            c.must("create_ttl", "/long", b"", ttl=LONG)
        s.restart()
        with s.client() as c:
            t.eq(c.err("exists", "/c"), OK, "the container with its child")
            c.must("delete", "/c/kid")
            wait_until(lambda: c.err("exists", "/c") == NONODE, "the container's end")
            wait_until(lambda: c.err("exists", "/t") == NONODE, "the TTL node's end")
            t.eq(c.err("exists", "/long"), OK, "a long one stays")


@rule("multiRead: each read has its own outcome")
def multi_read(t, s):
    with s.client() as c, s.client() as other:
        root = area(c)
        c.must("create", root + "/a", b"data")
        c.must("create", root + "/none", None)
        c.must("create", root + "/shut", b"", acl_world(ALL - READ))
        got = other.must("multi_read", [
            ("get", root + "/a", True), ("children", root, True), ("get", root + "/nothere"),
            ("children", root + "/shut"), ("get", root + "/none"), ("children", root + "/a")])
        t.eq(got[0], (4, c.must("get", root + "/a")), "data")
        t.eq((got[1][0], sorted(got[1][1])), (8, ["a", "none", "shut"]), "children")
        t.eq(got[2:4], [(-1, NONODE), (-1, NOAUTH)], "errors of their own")
        t.eq(got[4], (4, c.must("get", root + "/none")), "null data")
        t.eq(got[5], (8, []), "no children")
        c.must("set", root + "/a", b"")
        c.must("create", root + "/b")
        t.eq(other.take_events(), [], "watch flags count for nothing")
        t.eq(c.call("multi_read", []).body, b"\xff\xff\xff\xff\x01\xff\xff\xff\xff", "an empty one")
        for what, op in (("exists", ("exists", root)), ("getChildren2", ("children2", root)),
                         ("a write", ("create", root + "/x")),
                         ("a null path", ("get", None))):
            t.eq(c.call_raw(22, body_multi([("get", root), op])).err, MARSHALLING, what)
        t.eq(c.err("exists", root + "/x"), NONODE, "and nothing is written")
        t.eq(c.call_raw(22, b"").err, MARSHALLING, "no end")


@rule("getEphemerals: the session's own, whose path begins with the text")
def ephemerals(t, s):
    with s.client() as c, s.client() as other:
        root = area(c)
        t.eq(c.must("ephemerals", root), [], "none")
        for name in ("/p", "/pa", "/q"):
            c.must("create", root + name, b"", acl_world(ALL - READ), flags=EPHEMERAL)
        c.must("create", root + "/stays")
        other.must("create", root + "/p-other", b"", flags=EPHEMERAL)
        t.eq(sorted(c.must("ephemerals", root + "/p")), [root + "/p", root + "/pa"], "by text")
        for everything in ("/", "", None):
            t.eq(sorted(c.must("ephemerals", everything)),
                 [root + "/p", root + "/pa", root + "/q"], "with %r" % everything)
        t.eq(other.must("ephemerals", "/"), [root + "/p-other"], "another session's")
        t.eq(c.call_raw(103, b"").err, MARSHALLING, "without a text")


@rule("getAllChildrenNumber: all that is below")
def all_children_number(t, s):
    with s.client() as c:
        root = area(c)
        t.eq(c.must("all_children_number", root), 0, "none")
        for name in ("/a", "/a/b", "/a/b/c", "/a/b/d", "/e"):
            c.must("create", root + name)
        t.eq([c.must("all_children_number", root + name) for name in ("", "/a", "/a/b", "/e")],
             [5, 3, 2, 0], "at each level")
        c.call("multi", [("delete", root + "/a/b/c"), ("create", root + "/f"), ("check", "/no")])
        t.eq(c.must("all_children_number", root), 5, "after a multi that failed")
        c.must("delete", root + "/a/b/c")
        t.eq(c.must("all_children_number", root), 4, "after a delete")
        t.eq(c.err("all_children_number", root + "/none"), NONODE, "of what is not there")
        c.must("create", root + "/shut", b"", acl_world(ALL - READ))
        t.eq(c.err("all_children_number", root + "/shut"), NOAUTH, "without READ")


@rule("whoAmI: the connection's identities, without hashes")
def who_am_i(t, s):
    with s.client() as c:
        t.eq(c.must("who_am_i"), [("ip", "127.0.0.1")], "at first")
        c.must("auth", "digest", b"al:secret")
        c.must("auth", "digest", b"bo:secret")
        c.must("auth", "digest", b"al:secret")
        t.eq(sorted(c.must("who_am_i")),
             [("digest", "al"), ("digest", "bo"), ("ip", "127.0.0.1")], "with two digests")


@rule("reconfig: what a server alone answers", own_server=True)
def reconfig(t):
    with t.server() as s, s.client() as c:
        t.eq(c.err("reconfig"), RECONFIGDISABLED, "switched off, as it is by default")
        t.eq(c.call_raw(16, b"").err, MARSHALLING, "without a body")
        t.eq(c.err("exists", "/"), OK, "the connection goes on")
    with t.server({"reconfigEnabled": "true"}) as s, s.client() as c:
        t.eq(c.err("reconfig", "server.1=127.0.0.1:1:2;3"), UNIMPLEMENTED, "switched on")


@rule("check: a path that is none, in a multi")
def check_paths(t, s):
    with s.client() as c:
        for path in ("", "a", "/a/", "//", "/a/../b"):
            t.eq(c.must("multi", [("check", path, -1)]), [(-1, BADARGUMENTS)], repr(path))
        t.eq(c.must("multi", [("check", "/none", -1)]), [(-1, NONODE)], "one that is one")
        t.eq(c.must("multi", [("check", "/", 77)]), [(-1, BADVERSION)], "another version")


@rule("access: an IPv6 address has the rights that a list gives to its network", own_server=True)
def ipv6(t):
    with socket.socket(socket.AF_INET6) as probe:
        try:
            probe.bind(("::1", 0))
        except OSError:
            return  # a machine without IPv6
    t.only_pandod()
    with t.server({"clientPortAddress": "*"}) as s, s.client() as c:
        with zkwire.Client(("::1", s.port)) as six:
            t.eq(six.must("who_am_i"), [("ip", "::1")], "who it is")
            for path, network in (("/six", "::1"), ("/net", "::/64"), ("/other", "2001:db8::/32"),
                                  ("/four", "127.0.0.0/8")):
                c.must("create", path, b"", [(READ, "ip", network)])
                t.eq((six.err("get", path), c.err("get", path)),
                     (NOAUTH if path in ("/other", "/four") else OK,
                      OK if path == "/four" else NOAUTH), path)


@rule("access: the user of superDigest passes every check, and nobody else does", own_server=True)
def super_user(t):
    # with the reference this is a system property
    t.only_pandod()
    digest = base64.b64encode(hashlib.sha1(b"super:secret").digest()).decode()
    with t.server({"DigestAuthenticationProvider.superDigest": "super:" + digest}) as s, s.client() as c:
        c.must("create", "/shut", b"data", acl_world(0))
        for password, err in ((b"other", NOAUTH), (b"secret", OK)):
            c.must("auth", "digest", b"super:" + password)
            t.eq([c.err("get", "/shut"), c.err("set", "/shut"), c.err("create", "/shut/x"), c.err("delete", "/shut/x"),
                  c.err("get_acl", "/shut"), c.err("set_acl", "/shut", acl_world(0)),
                  c.err("set", "/zookeeper/config")], [err] * 7, "with the password %r" % password)
        t.ok(digest not in s.word("conf") + s.stderr(), "the digest is told to nobody")
