"""Quotas, on the tree that ZooKeeper's shell keeps them in."""

from behaviour import rule
from pandotest import wait_until
from zkwire import BADVERSION, NOAUTH, NODEEXISTS, OK, QUOTAEXCEEDED, acl_world

ENFORCED = {"enforceQuota": "true"}


def set_quota(c, path, limits):
    """As the shell does it."""
    parts = path.split("/")[1:]
    for depth in range(len(parts)):
        c.call("create", "/zookeeper/quota/" + "/".join(parts[:depth + 1]))
    place = "/zookeeper/quota" + path
    c.must("create", place + "/zookeeper_limits", limits)
    c.must("create", place + "/zookeeper_stats", b"count=0,bytes=0")


def stats(c, path):
    data, stat = c.must("get", "/zookeeper/quota%s/zookeeper_stats" % path)
    return data, stat.version, stat.data_length


def told(s, metric):
    """Waits until the server has counted it and written its line: it answers its client first."""
    if not s.real:
        wait_until(lambda: metric + "\n" in s.word("mntr"), metric)
        wait_until(lambda: "quota of /q exceeded: " in s.stderr(), "a line in the log")


@rule("quotas: the statistics follow every change, without a version", own_server=True)
def statistics(t):
    with t.server(ENFORCED) as s, s.client() as c:
        c.must("create", "/q", b"12345")
        c.must("create", "/q/a", b"123")
        c.must("create", "/q/a/b", None)
        set_quota(c, "/q", b"count=-1,bytes=-1")
        t.eq(stats(c, "/q"), (b"count=3,bytes=8", 0, 15), "at the start")
        c.must("exists", "/zookeeper/quota/q/zookeeper_stats", True)
        c.must("set", "/q/a/b", b"1234")
        c.must("create", "/q/e", b"1", flags=1)
        t.eq(stats(c, "/q"), (b"count=4,bytes=13", 0, 16), "after a set and a create")
        c.must("delete", "/q/a/b")
        c.must("set", "/q", b"")
        c.must("create", "/other", b"1")
        t.eq(stats(c, "/q"), (b"count=3,bytes=4", 0, 15), "after a delete and a set")
        t.eq(c.take_events(), [], "nobody is told")
        c.close_session()
        with s.client() as other:
            t.eq(stats(other, "/q"), (b"count=2,bytes=3", 0, 15), "after the session's end")
            zxid = other.must("exists", "/zookeeper/quota/q/zookeeper_stats").mzxid
        s.restart()
        with s.client() as other:
            t.eq(stats(other, "/q"), (b"count=2,bytes=3", 0, 15), "after a restart")
            other.must("create", "/q/new")
            t.eq(stats(other, "/q"), (b"count=3,bytes=3", 0, 15), "and a create")
            t.eq(other.must("exists", "/zookeeper/quota/q/zookeeper_stats").mzxid, zxid, "mzxid")


@rule("quotas: a hard one refuses what would pass it", own_server=True)
def hard(t):
    with t.server(ENFORCED) as s, s.client() as c:
        c.must("create", "/q", b"")
        c.must("create", "/q/a", b"")
        set_quota(c, "/q", b"count=-1,bytes=-1;countHardLimit=3;byteHardLimit=10")
        t.eq([c.err("create", "/q/" + name) for name in "abc"], [NODEEXISTS, OK, QUOTAEXCEEDED],
             "nodes")
        t.eq(c.err("create", "/q/b/c"), QUOTAEXCEEDED, "further below")
        t.eq([c.err("set", "/q/a", b"x" * size) for size in (10, 11)], [OK, QUOTAEXCEEDED], "bytes")
        t.eq(c.err("set", "/q/a", b"x" * 11, 77), QUOTAEXCEEDED, "before the version")
        t.eq(c.err("set", "/q/a", b"x", 77), BADVERSION, "which is looked at then")
        c.must("create", "/shut", b"", acl_world(1))
        set_quota(c, "/shut", b"count=-1,bytes=-1;countHardLimit=1")
        t.eq(c.err("create", "/shut/x"), NOAUTH, "after the permission")
        t.eq(c.must("multi", [("create", "/free"), ("create", "/q/c")]),
             [(-1, OK), (-1, QUOTAEXCEEDED)], "in a multi")
        t.eq(stats(c, "/q")[0], b"count=3,bytes=10", "the statistics")
        c.must("set", "/zookeeper/quota/q/zookeeper_limits",
               b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=4")
        t.eq([c.err("create", "/q/" + name) for name in "cd"], [OK, QUOTAEXCEEDED], "a new limit")
        c.must("delete", "/zookeeper/quota/q/zookeeper_limits")
        t.eq(c.err("create", "/q/d"), OK, "without it")
        told(s, "zk_pando_quotas_refused\t6")


@rule("quotas: a soft one, and a hard one that is not enforced, are only told", own_server=True)
def soft(t):
    for settings, limits in ((ENFORCED, b"count=1,bytes=2"),
                             ({"enforceQuota": "false"}, b"countHardLimit=1;byteHardLimit=2")):
        with t.server(settings) as s, s.client() as c:
            c.must("create", "/q", b"")
            set_quota(c, "/q", limits)
            t.eq([c.err("create", "/q/a"), c.err("set", "/q", b"123")], [OK, OK], "served")
            told(s, "zk_pando_quotas_passed\t2")
