"""What access comes back with a restore or an undo, through the command and /v1."""

import itertools

import pytest

import httpapi
from command import Tool
from zkwire import ALL, CREATE, OPEN_ACL, READ, WRITE

pytestmark = [pytest.mark.quick, pytest.mark.asan]

US, ANN, BOB = [(ALL, "ip", "127.0.0.1")], [(ALL, "ip", "10.0.0.1")], [(READ, "ip", "10.0.0.2")]
PUBLIC, WIDER = [(READ, "world", "anyone")], [(ALL, "ip", "127.0.0.0/8")]
CONFLICT = 5
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t, {}) as server:
        yield server


class Scene:
    """A parent with a child, and one way to take changes back."""

    def __init__(self, t, server, client, verb, interface):
        self.tool, self.api, self.client = Tool(t, server), server.api, client
        self.verb, self.interface = verb, interface
        self.parent = f"/p{next(NUMBERS)}"
        self.child = self.parent + "/child"

    def begin(self, parent_acl, child_acl):
        self.client.must("create", self.parent, b"", parent_acl)
        self.client.must("create", self.child, b"password", child_acl)
        self.before = self.client.call("sync", "/").zxid

    def change(self, *words, data=None):
        self.tool.must(*words, data=data)
        self.id = self.tool.json("history", "-n", "1", self.child)["id"]

    def takes_back(self, *options):
        """False for a conflict."""
        if self.interface == "/v1":
            target = f"/history/undo?id={self.id}" if self.verb == "undo" else (
                f"/history/restore{self.child}?at={self.before}")
            return {200: True, 412: False}[self.api.post("&".join((target, *options))).status]
        words = ("-y", self.id) if self.verb == "undo" else ("--at", str(self.before), self.child)
        return {0: True, CONFLICT: False}[self.tool.run(self.verb, *("--" + each for each in options), *words)[0]]

    def acl(self, path=None):
        return [tuple(entry) for entry in self.client.must("get_acl", path or self.child)[0]]


@pytest.fixture(params=itertools.product(("restore", "undo"), ("command", "/v1")), ids=" ".join)
def s(t, server, request):
    with server.client(timeout=600000) as client:
        yield Scene(t, server, client, *request.param)


@pytest.mark.parametrize(("then", "old", "now", "returned"), [
    pytest.param(OPEN_ACL, OPEN_ACL, US, US, id="closed afterwards"),
    pytest.param(US + ANN + BOB, US + ANN + BOB, US + BOB, US + BOB, id="somebody removed"),
    pytest.param(US, US + PUBLIC, US, US + PUBLIC, id="public below what was always closed"),
    pytest.param(US + ANN, US + PUBLIC, US, US + PUBLIC, id="public, and somebody removed"),
    pytest.param(OPEN_ACL, US + ANN, US + BOB, US + ANN, id="private below what was open"),
    pytest.param(US, US, US + BOB, US, id="somebody added"),
    pytest.param(OPEN_ACL, US + [(CREATE, "world", "anyone")], US + PUBLIC, US, id="a drop box"),
    pytest.param(US + PUBLIC, US + [(READ | WRITE, "world", "anyone")], US, US, id="more open than what was closed"),
    pytest.param(US + BOB, [(READ, "ip", "127.0.0.1"), *BOB], US + ANN, [(READ, "ip", "127.0.0.1")], id="no owner"),
    pytest.param(US, US, WIDER, WIDER, id="its parent's, which is wider now"),
])
def test_a_node_loses_what_its_parent_has_lost(t, s, then, old, now, returned):
    s.begin(then, old)
    s.change("delete", s.child)
    s.client.must("set_acl", s.parent, now)
    t.ok(s.takes_back(), "it returns")
    t.eq(s.acl(), returned, "its ACL")


def test_reopen_brings_the_old_acl(t, s):
    s.begin(OPEN_ACL, OPEN_ACL)
    s.change("delete", s.child)
    s.client.must("set_acl", s.parent, US)
    t.ok(s.takes_back("reopen"), "it returns")
    t.eq(s.acl(), OPEN_ACL, "its ACL")


def test_losing_every_owner_is_a_conflict(t, s):
    s.begin(US + PUBLIC, US)
    s.change("delete", s.child)
    s.client.must("set_acl", s.parent, WIDER + PUBLIC)
    t.eq([s.takes_back(), s.takes_back("reopen")], [False, True], "without and with --reopen")
    t.eq(s.acl(), US, "its ACL")


def test_a_whole_branch_loses_it(t, s):
    s.begin(US + BOB, US + BOB)
    s.client.must("create", s.child + "/leaf", b"", US + BOB + ANN)
    s.before = s.client.call("sync", "/").zxid
    s.change("delete", "-r", s.child)
    s.client.must("set_acl", s.parent, US)
    t.ok(s.takes_back(), "it returns")
    t.eq([s.acl(), s.acl(s.child + "/leaf")], [US, US + ANN], "the ACLs")


def test_a_recreated_node_readmits_nobody(t, s):
    s.begin(US, US + BOB)
    s.change("multi", data=f"delete {s.child}\ncreate {s.child} new ip:127.0.0.1:cdrwa\n".encode())
    t.ok(not s.takes_back(), "a conflict")
    t.ok(s.takes_back("skip-conflicts"), "the rest")
    t.eq((s.client.must("get", s.child)[0], s.acl()), (b"password", US), "the old value, for today's readers")


def test_only_an_undo_reverses_a_removal(t, s):
    s.begin(US, US + BOB)
    s.change("acl", "set", s.child, "ip:127.0.0.1:cdrwa")
    t.eq(s.takes_back(), s.verb == "undo", "without an option")
    t.ok(s.verb == "undo" or s.takes_back("reopen"), "with it")
    t.eq(s.acl(), US + BOB, "its ACL")


def test_a_public_key_returns_public(t):
    with httpapi.serve(t, {}) as server, server.client() as client:
        tool = Tool(t, server)
        tool.must("keyspace", "create", "-y", "/etcd")
        tool.must("acl", "set", "-R", "/etcd", "ip:127.0.0.1:cdrwa")
        tool.must("put", "/etcd/key", "v")
        client.must("set_acl", "/etcd/key=", US + PUBLIC)
        before = client.call("sync", "/").zxid
        tool.must("delete", "/etcd/key")
        tool.must("restore", "--at", str(before), "/etcd")
        t.eq([tuple(entry) for entry in client.must("get_acl", "/etcd/key=")[0]], US + PUBLIC, "its ACL")
