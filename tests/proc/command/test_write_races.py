"""Between any two requests of a write, a second client makes one that is dangerous. The guards must hold at every such
position, and must not refuse the write for a harmless one. test_write_model.py has the writes without rivals."""

import base64
import concurrent.futures
import itertools
import json
import tempfile
import threading

import pytest

import consul_cluster
import disks
import httpapi
import pandotest
import web
from command import Tool
from interloper import Interloper
from zkwire import (
    ALL,
    CONTAINER,
    EPHEMERAL,
    IS_CONTAINER,
    IS_SECRET,
    NEW_OWNER,
    NONODE,
    OK,
    OPEN_ACL,
    READ,
    SEQUENTIAL,
    WRITE,
    acl_world,
)

pytestmark = [pytest.mark.quick, pytest.mark.asan, pytest.mark.needs("etcd")]

SECRET = b"{cipher}pando:1:key:" + b"A" * 88
SPARE_SECRET, PERSIST = 1, 2


class World:
    """A server with every port, whose log can hang. Each trial has a `top` of its own."""

    def __init__(self, t, server, client, faults):
        self.t, self.server, self.client, self.faults = t, server, client, faults
        self.numbers = itertools.count()

    def begin(self, root=""):
        self.name = f"r{next(self.numbers)}"
        self.top = f"{root}/{self.name}"

    def data(self, path):
        reply = self.client.call("get", path)
        return reply.value[0] if reply.err == OK else None

    def etcd(self, verb, **body):
        reply = self.server.etcd.request("POST", "/v3/" + verb, None, json.dumps(body))
        assert reply.status == 200, reply.body
        return reply.json

    def at_each_position(self, prepare, act, words):
        """Yields the command's status and message, and what `act` has returned."""
        for nth in itertools.count(1):
            prepare()
            acted, (*arguments, data) = [], words(self.top)
            with Interloper(self.server, lambda: acted.append(act()), nth, op=None) as proxy:
                status, _, said = Tool(self.t, self.server).run("-s", proxy.hosts, *arguments, data=data)
            if not acted:
                self.t.ok(nth > 2, "it has made some requests")
                return
            yield status, f"before request {nth}: {said.decode()}", acted[0]

    def before_the_write(self, prepare, act, call):
        """The same for a call of /v1. The rival's write waits in the log while the call reads, and is applied first."""
        def waiting():
            return pandotest.metric(self.server, "zk_pando_last_index") - applied

        prepare()
        applied = pandotest.metric(self.server, "zk_pando_last_index")
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            self.faults.set("sync /data hang")
            try:
                acted = pool.submit(act)
                pandotest.wait_until(lambda: waiting() >= 1, "the rival's write")
                reply = pool.submit(call, self.server.api, self.top)
                pandotest.wait_until(lambda: waiting() >= 2, "the call's write")
            finally:
                self.faults.set("")
        yield 0 if reply.result().status < 300 else reply.result().status, str(reply.result().outcome), acted.result()

    def races(self, prepare, act, write):
        way = self.before_the_write if write.__name__.startswith("v1_") else self.at_each_position
        return way(prepare, act, write)


@pytest.fixture(scope="module")
def w(t):
    etcd, consul, port = web.Port(), consul_cluster.Client(), pandotest.free_port()
    settings = {"etcdAddress": etcd.address, "consulAddress": consul.address, "httpAddress": f"127.0.0.1:{port}",
                "maxSessionTimeout": 600000, "4lw.commands.whitelist": "*"}
    with tempfile.TemporaryDirectory() as folder, t.server(settings, start=False) as server:
        faults = disks.Faults(t, folder)
        disks.spawn(server, faults.env)
        server.etcd, server.consul, server.api = etcd, consul, httpapi.Api(port).wait_ready()
        consul_cluster.wait_serving([server])
        with server.client(timeout=600000) as client:
            yield World(t, server, client, faults)


# ---- Sets. Each returns the command's words and its input, or is a call of /v1. ----

def set_(path):
    return "set", path, "mine", None


def put(path):
    return "put", path, "mine", None


def multi_set(path):
    return "multi", f"set {path} mine\n".encode()


def load(path):
    return "load", "--replace", json.dumps({"path": path, "data": "mine"}).encode()


def v1_put(api, path):
    return api.put("/nodes" + path, b"mine")


def v1_txn_set(api, path):
    return api.txn({"op": "set", "path": path, "data": "mine"})


SETS = [set_, put, multi_set, load, v1_put, v1_txn_set]


def a_secret(w):
    w.client.must("set", w.top, SECRET)


def a_recreation_as_a_secret(w):
    """It has the version that the old node had."""
    w.client.must("multi", [("delete", w.top), ("create", w.top, SECRET)])


def old_node(w):
    w.begin()
    w.client.must("create", w.top, b"old")


@pytest.mark.parametrize("danger", [a_secret, a_recreation_as_a_secret])
@pytest.mark.parametrize("write", SETS)
def test_a_secret_stays(t, w, write, danger):
    statuses = set()
    for status, said, _ in w.races(lambda: old_node(w), lambda: danger(w), write):
        t.eq(w.data(w.top), SECRET, said)
        statuses.add(status)
    t.ok(statuses - {0}, "it is refused at some position")


@pytest.mark.parametrize("write", SETS)
def test_a_narrower_acl_counts(t, w, write):
    def close():
        return w.client.must("set_acl", w.top, acl_world(READ)).version

    for status, said, version in w.races(lambda: old_node(w), close, write):
        t.eq((w.data(w.top), status == 0), (b"mine", True) if version else (b"old", False), said)


@pytest.mark.parametrize("write", [one for one in SETS if one is not load])
def test_a_recreation_as_a_container_keeps_the_value(t, w, write):
    def recreate():
        w.client.must("multi", [("delete", w.top), ("create_container", w.top, b"theirs", OPEN_ACL, CONTAINER)])

    for status, said, _ in w.races(lambda: old_node(w), recreate, write):
        is_container = Tool(t, w.server).json("stat", w.top).get("stat", {}).get("container", False)
        t.eq((status, is_container), (0, w.data(w.top) == b"theirs"), said)


@pytest.mark.parametrize("write", SETS)
def test_a_plain_value_is_no_obstacle(t, w, write):
    for status, said, _ in w.races(lambda: old_node(w), lambda: w.client.must("set", w.top, b"theirs"), write):
        t.eq(status, 0, said)


@pytest.mark.parametrize("write", [set_, multi_set, v1_put, v1_txn_set])
def test_a_layers_secret_stays(t, w, write):
    def old_layer():
        w.begin()
        w.top += "/layers/mail"
        Tool(t, w.server).must("create", "-p", w.top, "password=old")

    def recreate():
        w.client.must("multi", [("delete", w.top), ("create", w.top, b"password=" + SECRET)])

    def with_a_property(*where):
        if write.__name__.startswith("v1_"):
            api, path = where
            return api.put("/nodes" + path, b"password=mine") if write is v1_put else api.txn(
                {"op": "set", "path": path, "data": "password=mine"})
        return [word and word.replace(*(("mine", "password=mine") if isinstance(word, str) else
                                        (b"mine", b"password=mine"))) for word in write(*where)]

    with_a_property.__name__ = write.__name__
    for _, said, _ in w.races(old_layer, recreate, with_a_property):
        t.eq(w.data(w.top), b"password=" + SECRET, said)


# ---- Recursive deletes ----

def delete(path):
    return "delete", "-r", path, None


def atomic_delete(path):
    return "delete", "-r", "--atomic", path, None


def multi_delete(path):
    return "multi", f"delete -r {path}\n".encode()


def v1_delete(api, path):
    return api.delete(f"/nodes{path}?recursive")


def v1_conditional_delete(api, path):
    return api.delete(f"/nodes{path}?recursive&version=0")


def v1_txn_delete(api, path):
    return api.txn({"op": "delete", "path": path, "recursive": True})


DELETES = [delete, atomic_delete, multi_delete, v1_delete, v1_conditional_delete, v1_txn_delete]


def nodes(w):
    w.begin()
    w.client.must("multi", [("create", w.top + name) for name in ("", "/data", "/lock")])


def etcds_keys(w):
    w.begin("/etcd")
    w.lease = int(w.etcd("lease/grant", TTL=3600)["ID"])
    w.key = base64.b64encode(f"/{w.name}/{w.lease:x}".encode()).decode()
    w.etcd("kv/put", key=w.key)


def consuls_keys(w):
    w.begin("/consul")
    w.session = w.server.consul.session()
    w.server.consul.put(w.name + "/key", b"free")


def a_contender_in_place_of_a_node(w):
    """So the subtree has as many nodes as before. Like those that follow, it returns the lock's node, if any."""
    contender = ("create", w.top + "/lock/x-lock-", b"", OPEN_ACL, EPHEMERAL | SEQUENTIAL)
    reply = w.client.call("multi", [("delete", w.top + "/data"), contender])
    return w.top + "/lock/x-lock-0000000000" if all(part[0] != -1 for part in reply.value) else None


def etcds_lock_on_a_key_that_exists(w):
    w.etcd("kv/put", key=w.key, lease=w.lease)
    return f"{w.top}/{w.lease:x}="


def consuls_lock_on_a_key_that_exists(w):
    assert w.server.consul.put(w.name + "/key", b"held", acquire=w.session)
    return w.top + "/key="


@pytest.mark.parametrize("prepare, danger", [(nodes, a_contender_in_place_of_a_node),
                                             (etcds_keys, etcds_lock_on_a_key_that_exists),
                                             (consuls_keys, consuls_lock_on_a_key_that_exists)])
@pytest.mark.parametrize("write", DELETES)
def test_a_lock_stays(t, w, write, prepare, danger):
    refusals = 0
    for status, said, lock in w.races(lambda: prepare(w), lambda: danger(w), write):
        t.ok(lock is None or w.client.err("exists", lock) == OK, said)
        refusals += status != 0
    t.ok(refusals, "it is refused at some position")


def a_member(w):
    w.client.call("create", w.top + "/member-", flags=EPHEMERAL | SEQUENTIAL)


def an_item(w):
    w.client.call("create", w.top + "/item-", flags=SEQUENTIAL)


@pytest.mark.parametrize("newcomer", [a_member, an_item])
@pytest.mark.parametrize("write", DELETES)
def test_a_harmless_node_is_no_obstacle(t, w, write, newcomer):
    for status, said, _ in w.races(lambda: nodes(w), lambda: newcomer(w), write):
        t.eq((status, w.client.err("exists", w.top)), (0, NONODE), said)


def test_a_lock_stays_in_a_delete_node_by_node(t, w):
    """It is too large for one transaction, and the lock comes just before its first step."""
    consuls_keys(w)
    w.client.must("multi", [("create", f"{w.top}/{n}=") for n in range(10001)])
    with Interloper(w.server, lambda: consuls_lock_on_a_key_that_exists(w), nth=2) as proxy:
        status, _, said = Tool(t, w.server).run("-s", proxy.hosts, "delete", "-r", w.top)
    t.eq((status, w.client.must("children", w.top)), (5, ["key="]), said)
    t.ok(b"undo" in said, "it says that the rest is gone: %s" % said)


def test_it_gives_up_at_its_timeout(t, w):
    nodes(w)

    class Always(Interloper):
        def is_due(self, frame):
            return self.matches(frame)

    for words, data in (("delete", "-r", "--atomic", w.top), None), (("multi",), f"delete -r {w.top}\n".encode()):
        with Always(w.server, lambda: a_member(w)) as proxy:
            Tool(t, w.server).fails(5, "add --force", "-s", proxy.hosts, "--timeout", "2s", *words, data=data)
        t.eq(w.client.err("exists", w.top + "/data"), OK, "nothing is deleted")


# ---- What the guards cost, and what they tell ----

def test_a_contended_set_is_one_entry(t, w):
    old_node(w)
    before = w.client.call("sync", "/").zxid
    script = f"set {w.top} mine\n".encode() * 100
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        shells = [pool.submit(Tool(t, w.server).must, "shell", data=script) for _ in range(4)]
        t.eq(set(pool.map(lambda _: v1_put(w.server.api, w.top).status, range(400))), {200}, "the calls")
        for shell in shells:
            shell.result()
    t.ok(w.client.call("sync", "/").zxid - before <= 800 + 20, "and a few for the sessions")


def test_a_producer_does_not_hold_up_a_delete(t, w):
    nodes(w)
    w.client.must("multi", [("create", f"{w.top}/data/{n}") for n in range(6000)])
    ends = threading.Event()

    def produce():
        with w.server.client() as client:
            while not ends.wait(0.001):
                client.call("create", w.top + "/lock/item-", flags=SEQUENTIAL)

    with concurrent.futures.ThreadPoolExecutor(1) as pool, Interloper(w.server, ends.set, nth=2) as proxy:
        pool.submit(produce)
        Tool(t, w.server).must("-s", proxy.hosts, "delete", "-r", w.top)
        t.ok(not ends.is_set(), "one write is enough")
        ends.set()


def test_the_guards_on_the_wire(t, w):
    def errors(*ops):
        return [part[1] for part in w.client.call("multi", list(ops)).value if part[0] == -1 and part[1] != OK]

    nodes(w)
    zxid, path = w.client.call("set", w.top + "/data", SECRET).zxid, w.top + "/data"
    t.eq(errors(("guarded_set", path, b"v", -1, SPARE_SECRET)), [IS_SECRET], "a secret")
    w.client.must("set_acl", path, acl_world(WRITE))
    t.eq(errors(("guarded_set", path, b"v", -1, SPARE_SECRET)), [], "nothing is told to who may not read")
    w.client.must("create_container", w.top + "/box", b"", acl_world(READ | WRITE), CONTAINER)
    t.eq(errors(("guarded_set", w.top + "/box", b"v", -1, PERSIST)), [IS_CONTAINER], "without the admin permission")
    t.eq(w.data(w.top + "/box"), b"", "which is rolled back")
    w.client.must("set_acl", w.top, acl_world(ALL))
    newest = w.client.call("create", w.top + "/lock/e", flags=EPHEMERAL).zxid
    w.client.must("set", w.top + "/lock/e", b"a write does not make it new")
    for top in w.top, w.top + "/lock/e":
        t.eq(errors(("guarded_remove", top, 100, zxid)), [NEW_OWNER], top)
    own = ("create", w.top + "/own", b"", OPEN_ACL, EPHEMERAL)
    t.eq(errors(own, ("guarded_remove", w.top, 100, newest)), [], "nodes that it has seen, or has made itself")
