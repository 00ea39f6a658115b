"""find --idle and --delete, on a tree that was written a month ago by the servers' clocks."""

import json
import random
import types

import pytest

import bulk
import zkwire
from command import Tool, expect, pando
from interloper import Interloper
from shifted_clocks import ShiftedClocks
from teams import TeamServer
from variants import Variant

MONTH_S = 30 * 86400
CONTENDER = "0123456789abcdef0123456789abcdef__lock__0000000000"
LEASE = "0123456789ab4def0123456789abcdef"
OPTIONS = {"history": True}
VARIANTS = [Variant("plain"), Variant("no-history", pytest.mark.long, history=False)]


def create(client, *paths, **options):
    for path in paths:
        client.must("create", path, **options)


def random_tree(rng):
    paths = ["/random"]
    for i in range(300):
        paths.append(f"{rng.choice(paths)}/{i}")
    return paths


def plant_old(client, paths):
    create(client, *paths, "/jobs")
    for job in "dead", "set", "child", "lost-child", "old-loss", "live", "salt", "slots", "closed":
        create(client, *(f"/jobs/{job}{part}" for part in ("", "/a", "/a/b")))
    client.must("delete", "/jobs/old-loss/a/b")
    create(client, "/jobs/live/a/me", flags=1)
    create(client, "/jobs/salt/a/" + CONTENDER, "/jobs/slots/a/" + LEASE, "/jobs/slots/a-__lock__")
    create(client, "/jobs/dead/" + LEASE)
    client.must("set_acl", "/jobs/closed/a/b", zkwire.acl_world(zkwire.ALL & ~zkwire.READ))
    for top in "/race", "/ask":
        create(client, top, *(f"{top}/{i}{part}" for i in range(5) for part in ("", "/a", "/a/b")))
    create(client, "/many", "/many/large")
    bulk.write(client, "create", (f"/many/{i}" for i in range(3000)), b"")
    bulk.write(client, "create", (f"/many/large/{i:060}" for i in range(4000)), b"")
    create(client, "/last-old")


class Site:
    def __init__(self, t, server, client):
        self.tool, self.server, self.client = Tool(t, server), server, client

    def children(self, path):
        self.client.must("sync", path)
        return sorted(self.client.must("children", path))


@pytest.fixture(scope="module")
def site(t):
    settings = {"maxSessionTimeout": 600000, "history.enable": str(t.options.history).lower(),
                "history.maxAgeMs": "90d"}
    with ShiftedClocks(t, settings) as ensemble:
        for member in ensemble:
            ensemble.shift(member, -MONTH_S)
        ensemble.wait_whole()
        server = ensemble.wait_leader()
        with server.client(timeout=600000) as client:
            rng, site = random.Random(1), Site(t, server, client)
            paths = random_tree(rng)
            plant_old(client, paths)
            for member in ensemble:
                ensemble.shift(member, 0)
            client.must("set", "/jobs/set/a/b", b"new")
            create(client, "/jobs/child/a/b/c")
            client.must("delete", "/jobs/lost-child/a/b")
            site.random_paths, site.written = paths, rng.sample(paths, 12)
            for path in site.written:
                client.must("set", path, b"new")
            yield site


def test_idle(t, site):
    status, out, err = site.tool.run("find", "/jobs", "--idle", "7d")
    t.eq(out.decode().split(), ["/jobs/dead", "/jobs/live/a/b", "/jobs/old-loss", "/jobs/salt/a/b", "/jobs/slots/a/b"],
         "the topmost idle subtrees")
    t.eq((status, b"/jobs/closed/a/b" in err), (7, True), "what may not be read")
    t.eq(site.tool.run("find", "/jobs", "--idle", "7d", "-d", "1", "-0")[1], b"/jobs/dead\0/jobs/old-loss\0", "-d, -0")
    t.eq(site.tool.must("find", "/jobs/dead", "--idle", "7d", "--min-depth", "2"), "/jobs/dead/a/b\n", "--min-depth")
    t.eq(site.tool.must("find", "/jobs/dead", "--idle", "60d"), "", "nothing is so old")
    t.eq(site.tool.must("find", "/jobs/slots/a", "--idle", "7d"), "/jobs/slots/a/b\n", "a gate beside the top")
    t.eq(site.tool.must("find", "/zookeeper", "--idle", "7d"), "", "the server's own")
    t.eq(site.tool.must("find", "/jobs/set", "--empty"), "", "--empty, of a leaf with data")


def test_idle_against_a_model(t, site):
    def is_idle(path):
        return not any((written + "/").startswith(path + "/") for written in site.written)
    topmost = {path for path in site.random_paths if is_idle(path) and not is_idle(path.rpartition("/")[0])}
    t.eq(set(site.tool.must("find", "/random", "--idle", "7d").split()), topmost, "the subtrees")


def test_a_script_has_to_confirm(t, site):
    shown = site.tool.fails(2, "--yes", "find", "/ask", "--idle", "7d", "--delete").decode()
    t.ok("delete /ask/0, with 2 nodes below it\n" in shown and "15 nodes in all" in shown, shown)
    site.tool.fails(2, "needs a PATH", "find", "--empty", "--delete", "--yes")
    t.eq(site.tool.answering("n", "find", "/ask", "--idle", "7d", "--delete")[0], 1, "the answer no")
    t.eq(len(site.children("/ask")), 5, "nothing is deleted")


def change(client, top):
    client.must("set", top + "/0/a/b", b"")
    create(client, top + "/1/a/b/c", top + "/2/a/b/c")
    client.must("delete", top + "/2/a/b/c")
    client.must("delete", top + "/3/a/b")
    create(client, top + "/3/a/b")


def test_changes_during_the_question(t, site):
    expect(t, site.tool.answering("y", "find", "/ask", "--idle", "7d", "--delete",
                                  meanwhile=lambda: change(site.client, "/ask")),
           5, "/ask/0 was skipped", "/ask/3 was skipped", "3 nodes deleted")
    t.eq(site.children("/ask"), ["0", "1", "2", "3"], "what is left")


def test_changes_just_before_the_transaction(t, site):
    with Interloper(site.server, lambda: change(site.client, "/race")) as link:
        expect(t, pando(link, "find", "/race", "--idle", "7d", "--delete", "--yes"), 5, "/race/2 was skipped",
               "3 nodes deleted")
    t.eq(site.children("/race"), ["0", "1", "2", "3"], "what is left")


def test_one_undo(t, site):
    before = site.client.call("sync", "/").zxid
    out = expect(t, pando(site.server, "find", "/many", "--idle", "7d", "--delete", "--yes"), 0, "7001 nodes deleted")
    t.eq(site.children("/many"), [], "the starting node stays")
    t.ok(site.client.call("sync", "/").zxid - before < 12, "it takes few log entries")
    t.eq("there is no undo" in out, not t.options.history, "the warning")
    if t.options.history:
        newest = json.loads(site.tool.must("-o", "json", "history", "-n", "1", "/many"))
        t.eq((newest["verb"], newest["deleted"]), ("find", 7001), "its line")
        expect(t, pando(site.server, "undo", "--yes", newest["id"]), 0)
        t.eq(site.tool.must("count", "/many"), "7001\n", "after the undo")


def test_held_semaphores_stay(t):
    s = TeamServer(t)
    with s.server, s.server.client() as client:
        create(client, "/k", "/k/held", "/k/held-__lock__", "/k/free", "/k/free-__lock__")
        create(client, "/k/held/" + LEASE, data=b"me", flags=1)
        s.run("find /k --empty --delete -y", "2 nodes deleted", status=5)
        t.eq(sorted(client.must("children", "/k")), ["held", "held-__lock__"], "kazoo's")
        session = s.consul.request("PUT", "/v1/session/create", {}, "{}").json["ID"]
        holders = json.dumps({"Limit": 1, "Holders": {session: True}})
        for key, value in (f"held/{session}?acquire={session}", ""), ("held/.lock", holders), ("free/.lock", "{}"):
            t.eq(s.consul.request("PUT", "/v1/kv/" + key, {}, value).json, True, key)
        t.eventually(lambda: "/consul/free" in s.run("find /consul --idle 1s"), "the second has passed")
        t.eq(s.run("find /consul --idle 1s").split(), ["/consul/free"], "Consul's")
        chrooted = pando(types.SimpleNamespace(hosts=s.server.hosts + "/consul"), "find", "/", "--idle", "1s")
        t.eq(expect(t, chrooted, 0).split(), ["/free"], "where a chroot hides the keyspace")
        s.run("find /consul --name .lock --delete -y", "1 node deleted", status=5)


def test_without_idle_only_leaves_go(t, site):
    create(site.client, "/flat", "/flat/tmp", "/flat/tmp/keep", "/flat/tmp1", "/flat/lock", "/flat/lock/" + CONTENDER)
    create(site.client, "/flat/fixed", acl=zkwire.acl_world(zkwire.ALL & ~zkwire.DELETE))
    create(site.client, "/flat/fixed/tmp2")
    expect(t, pando(site.server, "find", "/flat", "--name", "tmp*", "--delete", "-y"), 7, "1 node deleted",
           "/flat/fixed/tmp2 was skipped: permission denied")
    expect(t, pando(site.server, "find", "/flat/lock", "--delete", "-y"), 5, "part of a lock", "0 nodes deleted")
    t.eq(site.children("/flat"), ["fixed", "lock", "tmp"], "what is left")
    expect(t, pando(site.server, "find", "/zookeeper", "--delete", "-y"), 0, "0 nodes deleted")
