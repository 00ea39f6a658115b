"""Costly requests to real servers: each is served or refused, the log names the limit, and the others go on."""


import pytest

import pandotest
from ensemble import Ensemble
from pandotest import wait_until
from zkwire import ALL, BADARGUMENTS, INVALIDACL, OK

pytestmark = pytest.mark.no_asan

SYSTEMERROR = -1
SESSION_MS = 120000
BUDGET = {"memoryBudgetBytes": "128m", "logSegmentBytes": "4m", "maxSessionTimeout": SESSION_MS}


def logs(server, text):
    wait_until(lambda: text in server.stderr(), f"{text!r} in the log")


def auth_creates(count, entries):
    return [("create", f"/n{i}", b"", [(ALL | (i * 256 + k) << 5, "auth", "") for k in range(entries)])
            for i in range(count)]


def test_auth_expansion(t):
    """Auth entries that multiply are refused before the log."""
    cap = () if pandotest.sanitized(t.server_class.path) else ["prlimit", "--data=300000000"]
    with Ensemble(t.server_class, settings=BUDGET, before=cap) as e:
        leader = e.wait_whole()
        follower = next(server for server in e if server is not leader)
        with follower.client(timeout=SESSION_MS) as c:
            c.must("auth", "digest", b"n" * 8000 + b":secret")
            before = c.call("create", "/before").zxid
            t.eq(c.err("multi", auth_creates(240, 256)), INVALIDACL, "ACLs of 2 MB each")
            t.eq(c.err("multi", auth_creates(3000, 1)), INVALIDACL, "small ones that add up")
            t.eq(c.err("multi", auth_creates(120, 16)), SYSTEMERROR, "within the limits, but not the budget")
            t.eq(c.call("multi", auth_creates(3, 16)).zxid, before + 1, "none of them entered the log")
            t.eq(c.err("get", "/n2"), OK, "a modest one is applied")
        logs(follower, "request refused: too many bytes in an ACL; limit 131072")
        t.eq(follower.metric("zk_pando_cost_refused"), 2, "the refusals are counted")
        e.wait_whole()


def test_alternating_checks(t):
    """Checks that alternate between two large ACLs.

    test_amplification.c counts their work."""
    with t.server(BUDGET) as server, server.client(timeout=SESSION_MS) as c:
        c.must("auth", "digest", b"me:secret")
        for i in range(65):
            others = [(ALL, "digest", f"{i}-{k}:" + "x" * 450) for k in range(255 if i in (0, 64) else 1)]
            c.must("create", f"/{i}", b"", others + [(ALL, "auth", "")])
        reply = c.call("multi", [("check", "/64" if i % 2 else "/0", -1) for i in range(48000)])
        t.eq((reply.err, len(reply.value)), (OK, 48000), "repeated checks are within the limit")


def test_multi_read(t):
    """A multiRead is bounded."""
    with t.server(BUDGET) as server, server.client(timeout=SESSION_MS) as c:
        c.must("create", "/data", bytes(1000000))
        t.eq(c.err("multi_read", [("get", "/data")] * 10), OK, "10 MB")
        t.eq(c.err("multi_read", [("get", "/data")] * 60), SYSTEMERROR, "more than the tree may take")
        logs(server, "multiRead refused: reply is too long for memoryBudgetBytes")
    with t.server(BUDGET) as server, server.client(timeout=SESSION_MS) as c:
        c.must("multi", [("create", "/d")] + [("create", f"/d/{i}") for i in range(10000)])
        t.eq(c.err("multi_read", [("children", "/d")] * 101), SYSTEMERROR, "over a million children")
        logs(server, "too many children in a multiRead; limit 1000000")
        t.eq(c.err("multi_read", [("children", "/d")] * 2), OK, "the connection goes on")


def test_refusal_in_apply(t):
    """A refusal by apply names its limit too."""
    with t.server(BUDGET) as server, server.client(timeout=SESSION_MS) as c:
        t.eq(c.err("create", "/a", b"", [(ALL, "digest", f"user{i}:x") for i in range(257)]), INVALIDACL, "257 entries")
        logs(server, "too many entries in an ACL; limit 256")
        t.eq(c.err("create", "/zookeeper/quota/a", bytes(4097)), BADARGUMENTS, "a long quota")
        t.eq(pandotest.metric(server, "zk_pando_cost_refused"), 2, "both are counted")
