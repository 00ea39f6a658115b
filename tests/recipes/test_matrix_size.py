"""Every recipe, in C, in the shell and with kazoo, among 10 and 100 participants.

They all wait for something, which then happens. A relay counts their requests and the notifications that they get, and
they count their callbacks, or in the shell their jobs. A participant's share must not grow with their number.
"""

import concurrent.futures
import contextlib
import itertools
import subprocess
import time

import pytest

import built
import pandotest
import proxy
from command import PATIENCE, TOOL, environment, expect, pando
from cycles import IN_C, IN_KAZOO, kazoo_client
from variants import Variant

VARIANTS = [
    Variant("plain", pytest.mark.slow, pytest.mark.no_asan),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, zookeeper=True),
]
PARTICIPANT = built.target("tests/recipes/recipes_participant")

SIZES = 10, 100
REQUESTS_MAX, NOTIFICATIONS_MAX = 60, 20  # on average; kazoo's queue, which wakes all consumers, is beyond the second
RACES = ("counter", "C"), ("settings", "shell")  # how often a write is beaten depends on the scheduler
NUMBERS = itertools.count()
QUIET_S = 0.2
HOLDERS = {"lock": ["lock %"], "leader": ["elect %"], "semaphore": ["semaphore % 2"] * 2}
IN_THE_SHELL = {recipe: lines[0] + " -- echo ran" for recipe, lines in HOLDERS.items()} | {
    "barrier": "barrier wait %",
    "double-barrier": "barrier join % SIZE -- echo ran",
    "queue": "queue take % -- echo ran",
    "service": "service register % web 80 -- echo ran",
    "settings": "config set --root % application keyNUMBER=value",
}
# Services and settings first report what there is.
CALLBACKS_IN_C = {"double-barrier": {2}, "service": {1, 2}, "settings": {1, 2}}


def kazoo_grant(zk, recipe, path):
    return zk.Semaphore(path, max_leases=2) if recipe == "semaphore" else zk.Lock(path)


def in_kazoo(hosts, recipe, path, size):
    with kazoo_client(hosts) as zk:
        if recipe in HOLDERS:
            with kazoo_grant(zk, recipe, path):
                pass
        elif recipe == "barrier":
            zk.Barrier(path).wait()
        elif recipe == "double-barrier":
            barrier = zk.DoubleBarrier(path, size)
            barrier.enter()
            barrier.leave()
        elif recipe == "queue":
            queue = zk.LockingQueue(path)
            queue.get()
            queue.consume()
        else:
            zk.Counter(path) + 1


def start(stack, server, words):
    process = stack.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                                   env=environment(server)))
    stack.callback(process.kill)
    return process


def hold(stack, server, form, recipe, path):
    """Takes all that there is to take. Returns the functions that release it."""
    if form == "kazoo":
        zk = stack.enter_context(kazoo_client(server.hosts))
        grants = [kazoo_grant(zk, recipe, path) for _ in HOLDERS[recipe]]
        return [grant.release for grant in grants if grant.acquire()]
    holders = [start(stack, server, [TOOL, *line.replace("%", path).split(), "--", "sh", "-c", "echo; cat"])
               for line in HOLDERS[recipe]]
    return [holder.stdin.close for holder in holders if holder.stdout.readline()]


def prepare(t, stack, server, form, recipe, path, size):
    """Returns the functions that let the participants go on."""
    def command(*words):
        return lambda: expect(t, pando(server, *words), 0)

    if recipe in HOLDERS:
        return hold(stack, server, form, recipe, path)
    if recipe == "barrier":
        command("barrier", "set", path)()
    return {
        "barrier": [command("barrier", "lift", path)],
        "queue": [command("queue", "put", path, *["job"] * size)],
        "service": [lambda: start(stack, server, [TOOL, "service", "register", path, "web", "80"])],
        "settings": [command("config", "set", "--root", path, "application", "go=true",
                             *[f"other{number}=value" for number in range(size)])],
    }.get(recipe, [])


def await_silence(relay, size):
    """One who is not waiting yet only makes the cell cheaper."""
    pandotest.wait_until(lambda: relay.connections >= size, "the participants", PATIENCE)
    before = None
    while before != (before := relay.requests):
        time.sleep(QUIET_S)


def cell(t, server, form, recipe, size):
    """Returns the requests and the notifications of a participant."""
    path, name = f"/cell{next(NUMBERS)}/it", f"{recipe} {form} among {size}"

    def words(number):
        if form == "C":
            return [PARTICIPANT, relay.hosts, recipe, path, str(size)]
        line = IN_THE_SHELL[recipe].replace("%", path).replace("SIZE", str(size)).replace("NUMBER", str(number))
        return [TOOL, "-s", relay.hosts, "--session", "40s", *line.split()]

    with concurrent.futures.ThreadPoolExecutor(size) as pool, contextlib.ExitStack() as stack:
        relay = stack.enter_context(proxy.Counter(server.address))
        releases = prepare(t, stack, server, form, recipe, path, size)
        members = [pool.submit(in_kazoo, relay.hosts, recipe, path, size) if form == "kazoo"
                   else start(stack, server, words(number)) for number in range(size)]
        await_silence(relay, size)
        for release in releases:
            release()
        for member in members:
            if form == "kazoo":
                member.result(PATIENCE)
                continue
            said = member.communicate(timeout=PATIENCE)[0].split()
            if form == "C":
                t.ok(said[0] == "OK" and int(said[1]) in CALLBACKS_IN_C.get(recipe, {1}), f"{name}: {said}")
            else:
                t.eq((member.returncode, said.count("ran")), (0, IN_THE_SHELL[recipe].count("ran")), name)
    print(f"# {name}: {relay.requests / size:.1f} requests, {relay.notifications / size:.1f} notifications")
    return relay.requests / size, relay.notifications / size


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxClientCnxns": 0}) as server:
        yield server


@pytest.mark.parametrize("recipe", IN_C)
def test_recipe(t, server, recipe):
    # ZooKeeper cannot list a part of a queue, so all consumers go for the same items.
    is_bounded = not (t.real and recipe == "queue")
    for size in SIZES:
        control = cell(t, server, "kazoo", recipe, size)[0] if recipe in IN_KAZOO else None
        for form in ["C", *["shell"] * (recipe in IN_THE_SHELL)]:
            requests, notifications = cell(t, server, form, recipe, size)
            name = f"{recipe} {form} among {size}: {requests} requests, {notifications} notifications"
            is_race = (recipe, form) in RACES
            most = REQUESTS_MAX * (3 if is_race else 1)
            changes = 2 * size if recipe == "shards" else 0  # each worker reads the group after a join or a departure
            t.ok(not is_bounded or requests <= most + changes and notifications <= NOTIFICATIONS_MAX + changes, name)
            if form == "C" and control and not is_race:
                t.ok(requests <= 3 * control + 5, f"{name}; kazoo takes {control}")
