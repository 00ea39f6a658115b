"""Every view of locks against each library's names, ephemeral and persistent, and against what only looks like them.

tests/interop/test_one_lock.py does the same with the nodes that the libraries themselves create.
"""

import itertools
import subprocess
import time

import pytest

import bulk
import command
import httpapi
import lock_views
import pandotest
from command import DEGRADED, Tool, expect, pando
from consul_cluster import b64
from lock_views import CERTAIN, GUESS, NONE, Lock, rows
from teams import TeamServer
from zkwire import EPHEMERAL, SEQUENTIAL

CURATOR, OURS = "_c_0f8fad5b-d9cb-469f-a165-70867728950e-", "_c_0f8fad5b-d9cb-869f-a165-70867728950e-"
HEX, OTHER_HEX = "0f8fad5bd9cb469fa16570867728950e", "7c9e6679742540de944be07fc1f90ae7"
GATE = "-__lock__"
NOT_ALLOWED = 7
NUMBERS = itertools.count()

# A contender's name before its number, and the verdicts on an ephemeral and on a persistent one.
QUEUES = {
    "Curator's mutex": (CURATOR + "lock-", CERTAIN, GUESS),
    "Curator's latch": (CURATOR + "latch-", CERTAIN, GUESS),
    "Curator's writer": (CURATOR + "__WRIT__", CERTAIN, GUESS),
    "go-zookeeper": ("_c_" + HEX + "-lock-", CERTAIN, GUESS),
    "kazoo": (HEX + "__lock__", CERTAIN, CERTAIN),
    "pando": (OURS + "__WRIT___w__lock__", CERTAIN, GUESS),
    "ZooKeeper's sample": ("x-77-", GUESS, NONE),
    "members": ("member-", GUESS, NONE),
    "bare numbers": ("", GUESS, NONE),
    "blocks": ("block-", GUESS, GUESS),
}


def queue(name, verdict):
    def plant(client, path, flags):
        client.must("create", path)
        nodes = [client.must("create", f"{path}/{name}", b"who", flags=flags | SEQUENTIAL) for _ in range(2)]
        return Lock(verdict, nodes[:1], 1) if verdict != NONE else Lock(NONE)
    return plant


def curators_semaphore(client, path, flags):
    bulk.write(client, "create", [path, path + "/leases", path + "/locks"], b"")
    leases = [client.must("create", f"{path}/leases/{name}-lease-", flags=flags | SEQUENTIAL) for name in "ab"]
    client.must("create", f"{path}/locks/{OURS}of-2-lock-", flags=flags | SEQUENTIAL)
    return Lock(CERTAIN if flags else GUESS, leases, 1, is_queue=False)


def kazoos_semaphore(waiters):
    """Salt's is the one with persistent leases."""
    def plant(client, path, flags):
        bulk.write(client, "create", [path, path + GATE], b"")
        leases = [client.must("create", f"{path}/{name}", b"minion", flags=flags) for name in (OTHER_HEX, HEX)]
        for _ in range(waiters):
            client.must("create", f"{path}{GATE}/{HEX}__lock__", b"waiter", flags=EPHEMERAL | SEQUENTIAL)
        return Lock(CERTAIN, leases, waiters, is_queue=False)
    return plant


def single_node(client, path, flags):
    """As for Helix, Patroni and HDFS."""
    client.must("create", path, b"leader", flags=flags)
    return Lock(GUESS, [path], is_queue=False) if flags else Lock(NONE)


def children(*names):
    def plant(client, path, flags):
        client.must("create", path)
        for name in names:
            client.must("create", f"{path}/{name}", flags=flags)
        return Lock(NONE)
    return plant


def release(client, path, flags):
    client.must("create", path)
    node = client.must("create", path + "/release-", flags=flags | SEQUENTIAL)
    return Lock(GUESS, [node], is_queue=False) if flags else Lock(NONE)


OTHERS = {"Curator's semaphore": curators_semaphore, "kazoo's Semaphore": kazoos_semaphore(0),
          "kazoo's Semaphore with a waiter": kazoos_semaphore(1), "a single node": single_node,
          "UUIDs": children(HEX, OTHER_HEX), "a time": children("started-1700000000"), "a release": release}
TABLE = {f"{name}, {kind}": (OTHERS.get(name) or queue(QUEUES[name][0], QUEUES[name][1 if flags else 2]), flags)
         for name in [*QUEUES, *OTHERS] for kind, flags in (("ephemeral", EPHEMERAL), ("persistent", 0))}


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t, {"maxSessionTimeout": 600000}) as server:
        yield server


@pytest.fixture(scope="module")
def client(server):
    with server.client(timeout=600000) as client:
        yield client


def new_top(client):
    return client.must("create", "/top%d" % next(NUMBERS))


@pytest.mark.parametrize("row", TABLE)
def test_all_views_agree(t, server, client, row):
    plant, flags = TABLE[row]
    top = new_top(client)
    want = plant(client, top + "/it", flags)
    lock_views.check(t, server, top, top + "/it", want)
    if want.verdict == NONE:
        expect(t, pando(server, "lock", "-w", "0", top + "/it", "--", "true"), 0)
    if want.verdict != CERTAIN:
        expect(t, pando(server, "delete", "-r", top), 0)
        top = new_top(client)
        plant(client, top + "/it", flags)
        t.eq(server.api.delete(f"/nodes{top}?recursive").status, 204, "a recursive delete over HTTP")


def test_a_contender_without_a_session(t, server, client):
    top = new_top(client)
    lease = kazoos_semaphore(0)(client, top + "/it", 0).holders[0]
    remedy = "no session owns this node", "delete the node"
    expect(t, pando(server, "holders", top + "/it"), 0, lease + ": no session", "1 more", *remedy)
    expect(t, pando(server, "revoke", top + "/it"), 1, *remedy)
    expect(t, pando(server, "locks", top), 0, "no session owns it")
    Tool(t, server).fails(5, "--force", "multi", data=b"delete -r " + top.encode())
    t.eq(server.api.post("/txn", {"ops": [{"op": "delete", "path": top, "recursive": True}]}).code, "in_use", "a txn")
    expect(t, pando(server, "delete", "-r", lease), 0)
    expect(t, pando(server, "delete", "-r", "--force", top), 0)


def test_a_terminal_shows_the_session(t, server, client):
    path = new_top(client)
    node = client.must("create", path + "/a-lock-", b"ann", flags=EPHEMERAL | SEQUENTIAL)
    for verb in "holders", "locks":
        expect(t, Tool(t, server).answering("", verb, path), 0, hex(client.session.id))
    t.eq(Tool(t, server).must("holders", path).split()[4:], ["ann", node], "the fields in a pipe")


def test_elect_follows_a_single_node(t, server, client):
    path = new_top(client) + "/leader"
    with subprocess.Popen([command.TOOL, "elect", "-l", path], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          env=command.environment(server), text=True) as process:
        for name in "ann", "bob":
            t.eq(process.stdout.readline(), "no leader\n", "before " + name)
            client.must("create", path, name.encode(), flags=EPHEMERAL)
            t.eq(process.stdout.readline().split()[:2], [name, "leads"], "the leader")
            client.must("delete", path)
        process.terminate()


def test_elect_names_a_semaphore(t, server, client):
    path = new_top(client) + "/it"
    curators_semaphore(client, path, EPHEMERAL)
    with subprocess.Popen([command.TOOL, "elect", "-l", path], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          env=command.environment(server), text=True) as process:
        t.ok("is a semaphore" in process.stderr.readline(), "the warning")
        process.terminate()


def test_a_large_subtree(t, server, client):
    def over_http(query):
        return server.api.get(f"/locks{top}?{query}")
    top = new_top(client)
    for batch in bulk.batches([f"{top}/{i}" for i in range(10000)], 1000):
        bulk.write(client, "create", batch, b"")
    kazoos_semaphore(0)(client, top + "/quiet", 0)
    t.ok("no locks\n" not in expect(t, pando(server, "locks", top), 0, "--all"), "it says where it has not looked")
    t.eq(over_http("tree")["ownedOnly"], True, "the same over HTTP")
    for text in Tool(t, server).must("locks", "--metrics", top), over_http("metrics").body.decode():
        t.eq(gauges(text)["incomplete"], 1, "and in the metrics")
    expect(t, pando(server, "delete", "-r", top), 5, top + "/quiet/")
    kazoos_semaphore(1)(client, top + "/wanted", 0)
    t.eq([(one["path"], one["holders"]) for one in rows(t, server, "locks", top)], [(top + "/wanted", 2)], "a waiter")
    t.eq([(one["path"], one["numHolders"]) for one in over_http("tree")["locks"]], [(top + "/wanted", 2)], "over HTTP")
    t.eq([one["path"] for one in rows(t, server, "locks", "--all", top)], [top + "/quiet", top + "/wanted"], "--all")
    expect(t, pando(server, "delete", "-r", "--force", top), 0)


def gauges(text):
    return {line.split("{")[0].removeprefix("pando_locks_"): float(line.split()[-1])
            for line in text.splitlines() if line[0] != "#"}


def both_metrics(t, server, top):
    return gauges(Tool(t, server).must("locks", "--metrics", top)), gauges(
        server.api.get(f"/locks{top}?metrics").body.decode())


def held_longer(t, server, top, age):
    status, out, _ = Tool(t, server).run("-o", "json", "locks", "--held-longer", age, top)
    paths = [one["path"] for one in server.api.get(f"/locks{top}?held-longer={age}")["locks"]]
    t.eq((status, out.count(b"\n")), (DEGRADED if paths else 0, len(paths)), f"the command, beside {paths}")
    return paths


def test_leaders_and_shards_are_not_stuck(t, server, client):
    top = new_top(client)
    t.eq(held_longer(t, server, top + "/missing", "0"), [], "a directory that has gone with its last lock")
    t.eq([one["held"] for one in both_metrics(t, server, top + "/missing")], [0, 0], "its metrics")
    for name, contender in ("latch", CURATOR + "latch-"), ("members", "member-"), ("blocks", "block-"):
        queue(contender, GUESS)(client, f"{top}/{name}", EPHEMERAL)
    server.api.put(f"/elections{top}/http", b"ann", server.api.session())
    queue(CURATOR + "lock-", CERTAIN)(client, top + "/mutex", EPHEMERAL)
    kazoos_semaphore(2)(client, top + "/salt", 0)
    client.must("create", top + "/behind")
    for name, flags in *[("block-", 0)] * 5, ("a-lock-", EPHEMERAL):
        client.must("create", f"{top}/behind/{name}", flags=flags | SEQUENTIAL)
    with (subprocess.Popen([command.TOOL, "elect", top + "/leader", "--", "cat"], stdin=subprocess.PIPE,
                           env=command.environment(server)),
          subprocess.Popen([command.TOOL, "semaphore", "--slot", top + "/shards", "2", "--", "cat"],
                           stdin=subprocess.PIPE, env=command.environment(server))):
        pandotest.wait_until(lambda: all(any(one["held"] for one in rows(t, server, "holders", f"{top}/{name}"))
                                         for name in ("leader", "shards")), "the leader and the shard")
        t.eq(held_longer(t, server, top, "0"), [top + name for name in ("/behind", "/mutex", "/salt")], "what counts")
        t.eq(held_longer(t, server, top, "1d"), [], "none is that old")
        t.eq([(one["held"], one["waiters"], one["incomplete"]) for one in both_metrics(t, server, top)],
             [(3, 8, 0)] * 2, "the metrics")
    expect(t, pando(server, "locks", "--held-longer", "soon"), 2, "a duration")
    expect(t, pando(server, "locks", "--held-longer", "1m", "--metrics"), 2, "cannot be combined")
    t.eq(server.api.get("/locks?metrics&held-longer=1m").status, 400, "both over HTTP")


def test_a_wait_is_no_hold(t, server, client):
    top = new_top(client)
    nodes = [client.must("create", top + "/a-lock-", flags=EPHEMERAL | SEQUENTIAL) for _ in range(3)]
    pandotest.wait_until(lambda: all(one["longest_wait_seconds"] > 1 for one in both_metrics(t, server, top)), "a wait")
    t.eq(held_longer(t, server, top, "1s"), [top], "the first holder")
    before = time.time() - 0.002  # the server's times are in whole milliseconds
    client.must("delete", nodes[0])
    for one in both_metrics(t, server, top):
        t.ok(one["read_timestamp_seconds"] - one["oldest_hold_seconds"] >= before, f"the hold begins there: {one}")
        t.ok(one["longest_wait_seconds"] > 1, f"the wait goes on: {one}")
    pandotest.wait_until(lambda: server.api.get(f"/locks{top}?held-longer=0")["locks"], "a millisecond")
    t.ok(server.api.get(f"/locks{top}?held-longer=0")["locks"][0]["heldSince"] >= before * 1000, "heldSince")


def test_a_team_sees_its_own(t):
    s = TeamServer(t)
    with s.server:
        logins = {name: s.team(name) for name in ("shop", "other")}
        s.run("access close", "closed")
        for name, login in logins.items():
            api = httpapi.Api(s.http.number, login=login)
            api.put(f"/locks/{name}/job", b"ann", api.session())
        t.eq([one["path"] for one in api.get("/locks?tree")["locks"]], ["/other/job"], "at the root")
        for text in api.get("/locks?metrics").body.decode(), s.run("locks --metrics", who=login):
            t.eq([gauges(text)[name] for name in ("held", "incomplete")], [1, 0], "the metrics")
        t.eq(api.get("/locks/shop?tree").status, 403, "another team's")
        s.run("locks --held-longer 0 /shop", status=NOT_ALLOWED, who=login)


@pytest.mark.needs("etcd")
def test_many_keys_hide_no_lock(t):
    s = TeamServer(t)
    with s.server:
        login = s.team("shop")
        api = httpapi.Api(s.http.number, login=login)
        api.put("/locks/shop/job", b"ann", api.session())
        for batch in itertools.batched(range(10100), 100, strict=True):
            puts = [{"request_put": {"key": b64(b"/shop/%d" % i)}} for i in batch]
            t.eq(s.call("kv/txn", login, success=puts).status, 200, "the keys")
        t.eq([one["path"] for one in api.get("/locks?tree")["locks"]], ["/shop/job"], "in the whole tree")
        s.run("access close", "closed")
        t.eq([one["path"] for one in api.get("/locks?tree")["locks"]], ["/shop/job"], "in the team's subtrees")


def test_data_that_is_named_like_a_contender(t):
    """Leases that no library has made are no reason for an alert, and at the root such data hide no other lock."""
    with httpapi.serve(t) as server:
        tool = command.Tool(t, server)
        for path in "/lock-0000000000", "/t/dhcp/leases/lease-0000000000", "/t/left/lock-0000000000":
            tool.must("create", "-p", path)
        t.eq(held_longer(t, server, "/t", "0"), ["/t/left"], "what counts")
        t.ok(b"/t/left" in tool.fails(0, "", "locks"), "the whole tree")
