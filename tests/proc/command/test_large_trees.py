"""In a large subtree, a comparison, a restore or a search for locks reads only what matters to it, and gives what it
gives in a small one."""

import contextlib
import random

import pytest

import bulk
import consul_cluster
import httpapi
import pandotest
import zkwire
from command import Tool
from proxy import Proxy

BALLAST = 12000
NOT_ALLOWED = 7
TOPS = "/small", "/large"


class Counter(Proxy):
    """Counts the bytes of the replies."""
    bytes = 0

    def _to_client(self, server, client):
        with contextlib.suppress(OSError):
            while data := server.recv(65536):
                self.bytes += len(data)
                client.sendall(data)


def plant(client):
    for top in TOPS:
        bulk.write(client, "create", [top, top + "/ballast", top + "/work"], b"")
    for batch in bulk.batches(range(BALLAST), 100):
        bulk.write(client, "create", (f"/large/ballast/{i}" for i in batch), b"v" * 100)


def now(client):
    return hex(client.call("sync", "/").zxid)


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t) as server:
        yield server


@pytest.fixture(scope="module")
def client(server):
    with server.client(timeout=600000) as client:
        plant(client)
        yield client


def test_one_change_costs_little(t, server, client):
    at = now(client)
    client.must("set", "/large/ballast/7", b"new")
    for words in (("diff", "--from", at), ("undo", "-n", "--since", at), ("restore", "-n", "--at", at),
                  ("restore", "--at", at)):
        with Counter(server.address) as counter:
            out = Tool(t, server).must("-s", counter.hosts, *words, "/large")
        t.ok("/large/ballast/7" in out and counter.bytes < BALLAST, f"{words}: {counter.bytes} bytes for {out}")
    t.eq(server.api.get("/nodes/large/ballast/7")["data"], "v" * 100, "restored")


def scramble(client, rng):
    """The same random writes in both subtrees. Those that fail do so in both."""
    for _ in range(40):
        path = "/work" + "".join("/" + rng.choice("ab") for _ in range(rng.randint(1, 3)))
        op, *args = rng.choice([("create", b"%d" % rng.randrange(3))] * 3 + [
            ("create", b"", zkwire.OPEN_ACL, zkwire.EPHEMERAL), ("create", b"", zkwire.OPEN_ACL, zkwire.SEQUENTIAL),
            ("set", b"%d" % rng.randrange(3)), ("delete",), ("delete",)])
        for top in TOPS:
            client.call(op, top + path, *args)


def test_as_in_a_small_subtree(t, server, client):
    tool, api = Tool(t, server), server.api

    def outcome(top, at, over_http):
        differences = [(each["path"], each["change"])
                       for each in api.get(f"/history/diff{top}?from={at}")["differences"]]
        shown = tool.must("diff", "--from", at, top)
        steps = api.post(f"/history/restore{top}?at={at}&dry-run")["steps"]
        steps += api.post(f"/history/restore{top}?at={at}&dry-run&by={client.session.id:#x}")["steps"]
        result = api.post(f"/history/restore{top}?at={at}").status if over_http else tool.run(
            "restore", "--at", at, top)[0]
        nodes = [(each["path"], each["data"], each["stat"]["version"], each["stat"]["cversion"])
                 for each in api.get(f"/nodes{top}/work?tree")["nodes"]]
        return repr([differences, shown, steps, result, nodes]).replace(top, "")
    for seed in range(12):
        rng = random.Random(seed)
        scramble(client, rng)
        at = now(client)
        scramble(client, rng)
        t.eq(outcome("/large", at, seed % 2), outcome("/small", at, seed % 2), f"seed {seed}")


def test_a_hidden_change_is_not_overlooked(t, server, client):
    client.must("create", "/large/closed", b"old", [(2, "world", "anyone")])
    at = now(client)
    client.must("set", "/large/closed", b"new")
    t.eq([Tool(t, server).run(*words, at, "/large")[0] for words in (("diff", "--from"), ("restore", "--at"))],
         [NOT_ALLOWED] * 2, "the statuses")


def test_an_excluded_subtree_is_not_overlooked(t):
    with httpapi.serve(t, {"history.exclude": "/large/work"}) as server, server.client(timeout=600000) as client:
        plant(client)
        at = now(client)
        client.must("set", "/large/work", b"new")
        status, _, said = Tool(t, server).run("diff", "--from", at, "/large")
        t.ok(status != 0 and b"incomplete" in said, said)


def test_locks_are_found_without_a_walk(t):
    consul = consul_cluster.Client()
    with httpapi.serve(t, {"consulAddress": consul.address}) as server, server.client(timeout=600000) as client:
        def cost_and_output(*words):
            before = pandotest.metric(server, "zk_packets_received")
            status, out, _ = Tool(t, server).run(*words)
            return pandotest.metric(server, "zk_packets_received") - before, (status, out)
        pandotest.wait_until(consul.serves, "Consul's port")
        consul.put("leader", b"ann", acquire=consul.session())
        bulk.write(client, "create", ["/a", "/a/b", "/a-b", "/pool", "/pool/leases", "/pool/locks"], b"")
        for path in ("/a/b/lock-", "/a/b/lock-", "/a-b/lock-", "/a/member", "/pool/leases/a-lease-",
                     "/pool/locks/b-lock-"):
            client.must("create", path, b"me", zkwire.OPEN_ACL, zkwire.EPHEMERAL | zkwire.SEQUENTIAL)
        walked = {name: cost_and_output(name)[1] for name in ("locks", "ephemerals")}
        use = server.api.get("/nodes/?use").json
        plant(client)
        before = pandotest.metric(server, "zk_packets_received")
        t.eq(server.api.get("/nodes/?use").json | {"undoBytes": use["undoBytes"]}, use, "over HTTP")
        t.ok(pandotest.metric(server, "zk_packets_received") - before < 200, "its requests")
        t.eq(server.api.get("/nodes/large?use")["owned"], [], "none in the subtree, over HTTP")
        for name, wanted in walked.items():
            requests, output = cost_and_output(name)
            t.eq((output, requests < 200, b"/consul/leader=" in output[1]), (wanted, True, True), name)
        t.eq(cost_and_output("ephemerals", "/large")[1], (0, b""), "none in the subtree")

        client.must("create", "/large/closed", b"", [(4, "world", "anyone")])
        client.must("create", "/large/closed/open")
        client.must("create", "/large/closed/open/secret", b"", zkwire.OPEN_ACL, zkwire.EPHEMERAL)
        t.eq(cost_and_output("ephemerals", "/large")[1], (NOT_ALLOWED, b""), "below a closed directory")
        t.eq(server.api.get("/nodes/large?use")["owned"], [], "the same over HTTP")
