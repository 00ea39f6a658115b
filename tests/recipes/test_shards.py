"""pando_shards(3): what moves when workers come and go, what that costs, and who is refused."""

import pytest

import built
import proxy
from command import expect, pando
from jobs import children, until
from shard_fleet import Fleet, overlaps
from variants import Variant
from zkwire import ALL, CREATE, acl_world

VARIANTS = [
    Variant("plain", pytest.mark.asan, pytest.mark.threads),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, zookeeper=True),
]
WORKERS = built.target("tests/recipes/recipes_shard_workers")


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxClientCnxns": 0, "enforceQuota": "true"}) as server:
        yield server


def taken_since(fleet, seen):
    return [event for event in fleet.events()[seen:] if event.what == "taken"]


@pytest.mark.parametrize("count", [1, 3, 23])
def test_a_change_moves_only_its_own_share(t, server, count):
    with Fleet(WORKERS, server.hosts, f"/own{count}", count, drain_ms=1) as fleet:
        live, before = [], {}
        for verb, worker in [("join", n) for n in range(6)] + [("leave", 2), ("leave", 0), ("join", 6), ("leave", 6)]:
            seen = len(fleet.events())
            fleet.order(verb, worker)
            live = live + [worker] if verb == "join" else [each for each in live if each != worker]
            until("the group", lambda: len(children(server, f"/own{count}/workers")) == len(live))
            after = fleet.settle(live)
            share = [shard for shard in range(count) if worker in (before.get(shard), after[shard])]
            t.eq(sorted(event.shard for event in taken_since(fleet, seen)), share, f"what {verb} {worker} moves")
            before = after
        fleet.wait_for(6, "left")
        t.eq(overlaps(fleet.events()), [], "two owners")


def test_a_slow_drain_costs_no_more_than_its_shards_and_workers(t, server):
    """Each of 9 workers would otherwise list the shards after each of 30 releases."""
    with proxy.Counter(server.address) as relay, Fleet(WORKERS, relay.hosts, "/cost", 300, drain_ms=5) as fleet:
        fleet.order("join", *range(10))
        fleet.settle(range(10))
        for verb, worker, live in ("leave", 3, {*range(10)} - {3}), ("join", 10, {*range(11)} - {3}):
            before = relay.requests
            fleet.order(verb, worker)
            fleet.settle(live)
            t.ok(relay.requests - before <= 8 * 30 + 4 * 10, f"{verb}: {relay.requests - before} requests")


def test_a_shard_stays_until_it_is_released(t, server):
    with Fleet(WORKERS, server.hosts, "/slow", 2, drain_ms=3600000) as old:
        old.order("join", 0)
        old.settle([0])
        with Fleet(WORKERS, server.hosts, "/slow", 2) as new:
            new.order("join", 1)
            old.wait_for(0, "asked")
            old.order("leave", 0)
            until("both claims", lambda: len(children(server, "/slow")) == 5)
            expect(t, pando(server, "holders", "/slow"), 0, "holds", "worker0  shard 1", "waits", "worker1  shard 0")
            t.eq(new.events(), [], "the events of the successor")
            old.process.stdin.close()
            t.eq(new.settle([1]), {0: 1, 1: 1}, "the owners once the worker is freed")
            t.eq(old.process.wait(), 0, "its status")


def test_a_shard_that_is_given_back_is_not_taken_in_a_tight_loop(t, server):
    with Fleet(WORKERS, server.hosts, "/unwanted", 1, drain_ms=-1) as fleet:
        fleet.order("join", 0)
        until("three tenures", lambda: len(taken_since(fleet, 0)) >= 3)
        first, _, third = taken_since(fleet, 0)[:3]
        t.ok(third.us - first.us > 400000, "there is a pause after each")


def test_another_count_waits_for_the_last_worker(t, server):
    with Fleet(WORKERS, server.hosts, "/count", 4) as old, Fleet(WORKERS, server.hosts, "/count", 6) as new:
        old.order("join", 0)
        old.settle([0])
        new.order("join", 1)
        new.wait_for(1, "BAD_VERSION")
        t.eq({event.what for event in old.events()}, {"taken"}, "what the first has noticed")
        old.order("leave", 0)
        t.eq(len(new.settle([1])), 6, "the new shards")


def test_of_two_counts_that_start_together_one_prevails(t, server):
    for path in map("/race{}".format, range(5)):
        with Fleet(WORKERS, server.hosts, path, 4) as four, Fleet(WORKERS, server.hosts, path, 6) as six:
            four.order("join", 0, 1)
            six.order("join", 2, 3)
            until("a refusal", lambda: any(e.what == "BAD_VERSION" for e in four.events() + six.events()))
            until("a shard", lambda: taken_since(four, 0) + taken_since(six, 0))
            t.ok(not taken_since(four, 0) or not taken_since(six, 0), "only one count has shards")


def test_a_worker_that_may_not_create_stays_out(t, server):
    """After its first attempt it does not even join, since that would make the other drain."""
    with Fleet(WORKERS, server.hosts, "/shut", 4) as fleet, server.client() as c:
        fleet.order("join", 0)
        fleet.settle([0])
        c.must("set_acl", "/shut", acl_world(ALL & ~CREATE))
        with proxy.Counter(server.address) as relay, Fleet(WORKERS, relay.hosts, "/shut", 4) as late:
            late.order("join", 1)
            late.wait_for(1, "NO_AUTH")
            fleet.wait_for(0, "NO_AUTH")
            until("their departure", lambda: not children(server, "/shut/workers"))
            changes, requests = c.must("exists", "/shut/workers").cversion, relay.requests
            until("two more attempts", lambda: relay.requests >= requests + 6)
            t.eq(c.must("exists", "/shut/workers").cversion, changes, "the changes of the group")
            t.eq(len(children(server, "/shut")), 3, "the first keeps the two shards that it was not asked for")
            c.must("set_acl", "/shut", acl_world(ALL))
            late.wait_for(1, "OK")


def test_deleted_nodes_come_back(t, server):
    with Fleet(WORKERS, server.hosts, "/vandal", 4) as fleet, server.client() as c:
        fleet.order("join", 0, 1)
        fleet.settle([0, 1])
        claims = ["/vandal/" + name for name in children(server, "/vandal") if name != "workers"]
        members = ["/vandal/workers/" + name for name in children(server, "/vandal/workers")]
        c.must("multi", [("delete", path) for path in [*claims, *members, "/vandal/workers", "/vandal"]])
        until("the losses", lambda: sum(event.what == "lost" for event in fleet.events()) == 4)
        t.eq(len(fleet.settle([0, 1])), 4, "the shards that are held again")
