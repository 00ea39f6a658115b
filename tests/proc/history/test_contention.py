"""locks --since, and those who gave up in why. The judges are the contenders, who note what happened to them."""

import base64
import collections
import json
import math
import os
import random
import time

import pytest

import command
import httpapi
import web
import zkwire
from pandotest import wait_until

USAGE, NO_HISTORY = 2, 12
EPHEMERAL_SEQUENTIAL = 3
FAST = {"unsafeNoFsync": "yes"}


@pytest.fixture(scope="module")
def server(t):
    etcd, consul = web.Port(), web.Port()
    with httpapi.serve(t, {**FAST, "etcdAddress": etcd.address, "consulAddress": consul.address,
                           "history.exclude": "/partly/unrecorded"}) as server:
        server.etcd, server.consul = etcd, consul
        wait_until(lambda: etcd.status("/health") == 200, "the start")
        yield server


def ranking(t, server, top, since="1h", status=0, says=""):
    out = command.Tool(t, server).fails(status, says, "-o", "json", "locks", "--since", since, top)
    return {row["path"]: row for row in map(json.loads, out.splitlines())}


def counts(rows):
    return {path: (row["acquisitions"], row["gaveUp"]) for path, row in rows.items()}


def now(server):
    return server.word("srvr").split("Zxid: ")[1].split()[0]


def release(api, target, held):
    assert api.delete(target, {"Pando-Lock": held["token"]}).status == 204


@pytest.mark.parametrize("seed", range(3))
def test_counts_agree_with_what_readers_and_writers_were_told(t, server, seed):
    """After each step, every waiter asks whether it holds. The ranking begins in the middle."""
    api, dice, top = server.api, random.Random(seed), f"/told/{seed}"
    sessions = [api.session() for _ in range(5)]
    places, noted, since = {}, collections.defaultdict(lambda: [0, 0]), None
    for step in range(120):
        if step == 40:
            since = now(server)
            noted.clear()
        place = path, number = f"{top}/{dice.randrange(2)}", dice.randrange(len(sessions))
        if place in places:
            noted[path][1] += not places.pop(place)[1]
            api.delete("/locks" + path, sessions[number])
        else:
            places[place] = [dice.choice(("read", "write")), False]
        for (other, number), state in places.items():
            if other == path and not state[1]:
                state[1] = api.put(f"/locks{path}?stay&mode={state[0]}", None, sessions[number]).status == 200
                noted[path][0] += state[1]
    t.eq(counts(ranking(t, server, top, since)), {path: tuple(pair) for path, pair in noted.items()}, "the counts")


def test_a_lock_that_is_stuck_ranks_first(t, server):
    api = server.api
    api.put("/locks/now/stuck", None, api.session())
    api.put("/locks/now/stuck?stay", None, api.session())
    since = now(server)
    release(api, "/locks/now/free", api.put("/locks/now/free?ttl=10m"))
    time.sleep(0.1)
    rows = ranking(t, server, "/now", since)
    t.eq(list(counts(rows).items()), [("/now/stuck", (0, 0)), ("/now/free", (1, 0))], "the ranking")
    t.ok(rows["/now/stuck"]["waitMs"]["longest"] >= 99, "a wait that goes on")


def test_times_lie_within_those_that_the_clients_noted(t, server):
    api, waits, holds, spans = server.api, [], [], []

    def work(dice):
        for _ in range(12):
            asked = time.time()
            held = api.put("/locks/timed/hot?ttl=10m&wait=10m")
            granted = time.time()
            time.sleep(dice.uniform(0.002, 0.03))
            releasing = time.time()
            release(api, "/locks/timed/hot", held)
            spans.append((held["fence"], held["since"] / 1000, asked, granted, releasing, time.time()))
    httpapi.together(*[lambda seed=seed: work(random.Random(seed)) for seed in range(5)])
    previous = 0
    for _, joined, asked, granted, releasing, released in sorted(spans):
        waits.append((max(0, previous - joined), granted - asked))
        holds.append((releasing - granted, released - max(previous, asked)))
        previous = releasing

    held = api.put("/locks/timed/hot?ttl=10m")
    for _ in range(7):
        t.eq(api.put("/locks/timed/hot?ttl=10m&wait=5ms").code, "busy", "one that gives up")
    release(api, "/locks/timed/cold", api.put("/locks/timed/cold?ttl=10m"))
    waits.append((0, 0))
    holds.append((0.035, math.inf))
    rows = ranking(t, server, "/timed")
    t.eq(list(counts(rows).items()), [("/timed/hot", (61, 7)), ("/timed/cold", (1, 0))], "the hottest first")
    for key, noted in ("waitMs", waits), ("holdMs", holds):
        for name, rank in ("median", 31), ("p99", 61), ("longest", 61):
            least, most = (1000 * sorted(bounds)[rank - 1] for bounds in zip(*noted))
            t.ok(least - 2 <= rows["/timed/hot"][key][name] <= 1.016 * most + 2,
                 f"{key} {name}: {rows['/timed/hot'][key]}, between {least} and {most}")
    release(api, "/locks/timed/hot", held)


def test_locks_that_have_gone_and_what_is_no_lock(t, server):
    tool = command.Tool(t, server)
    for _ in range(3):
        tool.must("lock", "/gone/job", "--", "true")
    tool.must("create", "/gone/data-0000000001", "x")
    tool.must("create", "-p", "/gone/dhcp/leases/lease-0000000001", "x")
    with server.client() as client:
        client.must("create", "/gone/alive", b"", zkwire.OPEN_ACL, zkwire.EPHEMERAL)
        client.must("create", "/gone/members")
        client.must("create", "/gone/members/n_", b"", zkwire.OPEN_ACL, EPHEMERAL_SEQUENTIAL)
    tool.must("delete", "-r", "--force", "/gone")
    rows = ranking(t, server, "/gone")
    t.eq({path: (row["acquisitions"], row["guess"]) for path, row in rows.items()},
         {"/gone/job": (3, False), "/gone/members": (1, True)}, "the rows")
    table = tool.must("locks", "--since", "1h", "/gone").splitlines()
    t.eq([(row.split()[0], row.split("/gone")[-1]) for row in sorted(table[1:])],
         [("1", "/members (guess)"), ("3", "/job")], "as text")
    t.eq(tool.must("locks", "--since", "now", "/gone"), "no lock was acquired or waited for\n", "nothing since")
    tool.fails(USAGE, "--since", "locks", "--since", "soon")
    tool.fails(USAGE, "cannot be combined", "locks", "--since", "1h", "--metrics")


def test_a_waiter_that_goes_with_the_holder_never_held(t, server):
    with server.client() as client:
        client.must("create", "/together")
        for _ in range(3):
            client.must("create", "/together/lock-", b"", zkwire.OPEN_ACL, EPHEMERAL_SEQUENTIAL)
        client.must("close")
    t.eq(counts(ranking(t, server, "/together")), {"/together": (1, 2)}, "the counts")


def test_etcd_and_consul(t, server):
    def etcd(path, **body):
        return server.etcd.request("POST", "/v3/" + path, None, json.dumps(body)).json

    def b64(text):
        return base64.b64encode(text.encode()).decode()

    for _ in range(2):
        lease = etcd("lease/grant", TTL=600)["ID"]
        etcd("lock/lock", name=b64("/job"), lease=lease)
        etcd("kv/put", key=b64("/service/a"), lease=lease)
        etcd("lease/revoke", ID=lease)
    for step in "acquire", "release", "acquire":
        if step == "acquire":
            session = server.consul.request("PUT", "/v1/session/create").json["ID"]
        t.eq(server.consul.request("PUT", f"/v1/kv/job?{step}={session}").json, True, step)
    server.consul.request("PUT", "/v1/kv/job", None, "a plain write")
    t.eq(counts(ranking(t, server, "/etcd")), {"/etcd/job": (2, 0)}, "etcd's")
    rows = ranking(t, server, "/consul")
    t.eq((counts(rows), rows["/consul/job="]["waitMs"]), ({"/consul/job=": (2, 0)}, None), "Consul's has no queue")


def test_what_the_history_cannot_tell_is_marked(t, server):
    tool = command.Tool(t, server)
    tool.must("semaphore", "/marked/pool", "2", "--", "true")
    tool.must("lock", "/marked/plain", "--", "true")
    rows = ranking(t, server, "/marked", status=NO_HISTORY, says="semaphore")
    t.eq({path: row["incomplete"] for path, row in rows.items()},
         {"/marked/pool": ["not replayed"], "/marked/plain": []}, "a semaphore")

    with server.client() as client:
        client.must("auth", "digest", b"owner:secret")
        client.must("create", "/closed")
        for name in "mixed", "open":
            client.must("create", "/closed/" + name)
            client.must("delete", client.must("create", f"/closed/{name}/lock-", b"", zkwire.OPEN_ACL,
                                              EPHEMERAL_SEQUENTIAL))
        client.must("delete", client.must("create", "/closed/mixed/lock-", b"", [(31, "auth", "")],
                                          EPHEMERAL_SEQUENTIAL))
    rows = ranking(t, server, "/closed", status=NO_HISTORY, says="may not read")
    t.eq({path: row["incomplete"] for path, row in rows.items()},
         {"/closed/mixed": ["hidden"], "/closed/open": []}, "a contender that is closed to the caller")

    tool.must("lock", "/partly/unrecorded/job", "--", "true")
    t.eq(ranking(t, server, "/partly", status=NO_HISTORY, says="history.exclude"), {}, "an excluded subtree")
    tool.fails(NO_HISTORY, "history", "locks", "--since", "1h", "/partly/unrecorded")


def test_a_thinned_history(t):
    """Each row is exact or marked, wherever the time begins."""
    with t.server({**FAST, "history.maxBytes": "4m"}) as server, server.client() as client:
        client.must("multi", [("create", path) for path in ("/t", "/t/hot", "/t/calm")])
        starts, number = [], 0

        def is_thinned():
            nonlocal number
            starts.append(now(server))
            for _ in range(100):
                client.must("create", "/t/hot/lock-", os.urandom(1000), zkwire.OPEN_ACL, EPHEMERAL_SEQUENTIAL)
                client.must("delete", "/t/hot/lock-%010d" % number)
                number += 1
            client.must("delete", client.must("create", "/t/calm/lock-", b"", zkwire.OPEN_ACL, EPHEMERAL_SEQUENTIAL))
            return b"(folded)" in command.Tool(t, server).run("locks", "--since", starts[0], "/t")[1]
        wait_until(is_thinned, "thinning")
        for index in {*range(6), len(starts) // 2, len(starts) - 1}:
            status, out, _ = command.Tool(t, server).run("-o", "json", "locks", "--since", starts[index], "/t")
            rows = {row["path"]: row for row in map(json.loads, out.splitlines())}
            for path, each in ("/t/hot", 100), ("/t/calm", 1):
                is_exact = rows[path]["acquisitions"] == each * (len(starts) - index)
                t.ok(is_exact or (rows[path]["incomplete"], status) == (["folded"], NO_HISTORY), f"{index}: {rows}")


def test_why_lists_those_who_gave_up(t, server):
    api, tool = server.api, command.Tool(t, server)
    api.put("/locks/tried?ttl=10m", b"holder")
    for number in range(5):
        api.put("/locks/tried?ttl=10m", b"customer %d" % number)
    story = tool.json("why", "-n", "2", "/tried")
    t.eq([[(one["id"], one["state"]) for one in story[key]] for key in ("tenures", "gaveUp")],
         [[("holder", "holding")], [("customer 3", "gave-up"), ("customer 4", "gave-up")]], "in JSON")
    text = tool.must("why", "-n", "2", "/tried")
    t.ok("The last 2 of 5 who gave up" in text and '"customer 4"' in text and "gave up after" in text, text)
