"""Programs in C, Java (Curator.java) and Python (kazoo) at the same lock, election, barrier,
counters and queue, and an HTTP caller at the lock and the election. Whoever has a lock writes two nodes, one after the
other: nobody else's may stand between them."""

import ctypes
import os
import shutil
import signal
import subprocess
import threading

import pytest

import built
import jvm
import pandotest
from command import TOOL, expect, pando
from programs import Member

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = [pytest.mark.interop, pytest.mark.jars, pytest.mark.gate(stage="apps")]
PROGRAM = built.target("tests/recipes/recipes_member")
RECIPES = built.library("recipes", "pando-recipes")

PATIENCE = 400
ROUNDS = 8


def curator(server, recipe, rounds=ROUNDS):
    return subprocess.Popen(jvm.command(os.path.join(HERE, "Curator.java"), server.hosts, recipe, rounds),
                            stdin=subprocess.DEVNULL)


def kazoo_client(server):
    from kazoo.client import KazooClient  # pylint: disable=import-outside-toplevel
    client = KazooClient(server.hosts, timeout=60)
    client.start(60)
    return client


def kazoo_lock(client, path, name):
    """kazoo's lock with Curator's names, for a path that all three share."""
    from kazoo.recipe.lock import Lock  # pylint: disable=import-outside-toplevel

    class SharedLock(Lock):
        _NODE_NAME = "-%s-" % name
        _EXCLUDE_NAMES = ["%s-" % name, *Lock._EXCLUDE_NAMES]

    return SharedLock(client, path)


def kazoo_has(client, log):
    for _ in range(2):
        client.create(log, b"kazoo", sequence=True)


def kazoo_locks(server):
    client = kazoo_client(server)
    for _ in range(ROUNDS):
        with kazoo_lock(client, "/recipe/lock", "lock"):
            kazoo_has(client, "/log/lock/n-")
    client.stop()


def kazoo_leads(server):
    client = kazoo_client(server)
    for _ in range(ROUNDS):
        election = client.Election("/recipe/leader")
        election.lock = kazoo_lock(client, "/recipe/leader", "latch")
        election.run(kazoo_has, client, "/log/leader/n-")
    client.stop()


def serve_http(t):
    import httpapi  # pylint: disable=import-outside-toplevel
    return httpapi.serve(t)


def http_contends(api, target, log, rival):
    """It starts once Curator has, which takes longest."""
    def must(reply):
        assert reply.status < 300, reply.body
        return reply

    def writers():
        return {node["data"] for node in api.get("/nodes%s?tree" % log)["nodes"]}
    pandotest.wait_until(lambda: "curator" in writers() or rival.poll() is not None, "Curator", PATIENCE)
    session = api.session()
    for _ in range(ROUNDS):
        pandotest.wait_until(lambda: api.put(target + "?wait=10s&stay", None, session).status == 200, target, PATIENCE)
        for _ in range(2):
            must(api.put("/nodes%s/n-?sequential" % log, b"http"))
        must(api.delete(target, session))


def prepare(server):
    with server.client() as c:
        for path in ["/log", "/log/lock", "/log/leader", "/log/queue", "/recipe"]:
            c.must("create", path)


def side_by_side(t, *work):
    """Runs functions beside each other; an exception of one is a failure."""
    def run(one):
        try:
            one()
        except Exception as error:  # pylint: disable=broad-except
            t.fail("%s: %s" % (type(error).__name__, error))
    threads = [threading.Thread(target=run, args=(one,)) for one in work]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def pairs(t, server, log, writers):
    with server.client() as c:
        names = sorted(c.must("children", log), key=lambda name: int(name[2:]))
        said = [c.must("get", log + "/" + name)[0] for name in names]
    t.eq(len(said), 2 * ROUNDS * len(writers), "everybody had it each time")
    t.eq(said[::2], said[1::2], "nobody came between")
    t.eq({w.decode() for w in said}, set(writers), "who wrote")


def finish(t, java):
    t.eq(java.wait(PATIENCE), 0, "Curator")


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if shutil.which("javac") is None or jvm.missing("curator"):
        pandotest.skip("a JDK 25 in the PATH, and the package libcurator-recipes-java")


@pytest.fixture
def program():
    return PROGRAM


def test_lock(t):
    with serve_http(t) as server:
        prepare(server)
        java = curator(server, "lock")
        two = "for i in 1 2; do \"$0\" -s %s create -s /log/lock/n- pando || exit 1; done >/dev/null" % server.hosts

        def ours():
            for _ in range(ROUNDS):
                expect(t, pando(server, "lock", "/recipe/lock", "--", "sh", "-c", two, TOOL), 0)
        side_by_side(t, ours, lambda: kazoo_locks(server), lambda: finish(t, java),
                     lambda: http_contends(server.api, "/locks/recipe/lock", "/log/lock", java))
        pairs(t, server, "/log/lock", ["pando", "curator", "kazoo", "http"])


def test_leader(t):
    with serve_http(t) as server:
        prepare(server)
        java = curator(server, "latch")
        two = "for i in 1 2; do \"$0\" -s %s create -s /log/leader/n- pando || exit 1; done >/dev/null" % server.hosts

        def ours():
            for _ in range(ROUNDS):
                expect(t, pando(server, "elect", "/recipe/leader", "--", "sh", "-c", two, TOOL), 0)
        side_by_side(t, ours, lambda: kazoo_leads(server), lambda: finish(t, java),
                     lambda: http_contends(server.api, "/elections/recipe/leader", "/log/leader", java))
        pairs(t, server, "/log/leader", ["pando", "curator", "kazoo", "http"])


def join(server, other_failed):
    """A round of ours at the barrier, which nobody waits for when the other will not come any more."""
    with subprocess.Popen([TOOL, "-s", server.hosts, "barrier", "join", "/recipe/party", "2"],
                          stdin=subprocess.DEVNULL) as ours:
        try:
            pandotest.wait_until(lambda: ours.poll() is not None or other_failed(), "a round", PATIENCE)
            if ours.poll() is None:
                raise AssertionError("alone at the barrier: the other has failed")
        finally:
            ours.kill()
    if ours.returncode != 0:
        raise AssertionError("pando barrier join: %d" % ours.returncode)


def test_barrier(t):
    with t.server() as server:
        prepare(server)
        java = curator(server, "barrier")

        def ours():
            for _ in range(ROUNDS):
                join(server, java.poll)
        side_by_side(t, ours, lambda: finish(t, java))


def test_barrier_with_kazoo(t):
    with t.server() as server:
        prepare(server)
        client, failed = kazoo_client(server), threading.Event()

        def theirs():
            for _ in range(ROUNDS):
                party = client.DoubleBarrier("/recipe/party", 2)
                party.enter()
                if not party.participating:
                    failed.set()
                party.leave()

        def ours():
            for _ in range(ROUNDS):
                join(server, failed.is_set)
        thread = threading.Thread(target=theirs, daemon=True)  # it has no limit for waiting
        thread.start()
        side_by_side(t, ours)
        thread.join(PATIENCE)
        t.eq(thread.is_alive(), False, "kazoo's waits")
        client.stop()


def test_counters(t, program):
    """In turns: one that counts as fast as it can leaves the others, who have to try again, no chance."""
    with t.server() as server:
        prepare(server)
        members = [Member(program, server.hosts, recipe) for recipe in ("long", "counter")]
        for member in members:
            pandotest.wait_until(lambda member=member: member.rounds() > 3, "counting", PATIENCE)
            member.signal(signal.SIGSTOP)
        finish(t, curator(server, "counter"))
        client = kazoo_client(server)
        counter = client.Counter("/recipe/counter")
        for _ in range(ROUNDS):
            counter += 1
        client.stop()
        for member in members:
            member.signal(signal.SIGCONT)
            member.signal(signal.SIGTERM)
            member.wait()
        with server.client() as c:
            values = [int.from_bytes(c.must("get", "/recipe/long")[0], "big"), int(c.must("get", "/recipe/counter")[0])]
        for value, member, whose in zip(values, members, ("Curator's DistributedAtomicLong", "kazoo's Counter")):
            # what was on its way when it was stopped may be counted and not said: then the session was over
            t.among(value - member.rounds() - ROUNDS, (0, 1), whose)


def test_queue(t, program):
    with t.server() as server:
        prepare(server)
        client = kazoo_client(server)
        shared = client.LockingQueue("/recipe/queue")
        items = [b"%d" % i for i in range(30)]
        shared.put_all(items)
        member, taken = Member(program, server.hosts, "queue"), []
        while True:
            item = shared.get(2)  # ends when nothing came for so long: the rest is the other's
            if item is None:
                break
            taken.append(item)
            t.ok(shared.consume(), "kazoo ends its item")
        client.stop()
        with server.client() as c:
            pandotest.wait_until(lambda: not c.must("children", "/recipe/queue/entries"), "an empty queue", PATIENCE)
            member.signal(signal.SIGTERM)
            member.wait()
            names = c.must("children", "/log/queue")
            taken += [c.must("get", "/log/queue/" + name)[0] for name in names]
        t.eq(sorted(taken), sorted(items), "each item once, by one of them")


def test_write_lock_to_read(t):
    """A write lock of ours becomes a read lock: kazoo's readers come in, its writers do not."""
    if pandotest.sanitized(RECIPES):
        t.skip("not in this build: Python cannot load a library with a sanitizer")
    recipes = ctypes.CDLL(RECIPES)
    recipes.pando_write_lock_new.restype = ctypes.c_void_p
    recipes.pando_grant_held.restype = ctypes.c_bool
    with t.server() as server:
        ours, path = ctypes.c_void_p(), "/recipe/rw"
        t.eq(recipes.pando_connect(server.hosts.encode(), 60000, ctypes.byref(ours)), 0, "connected")
        both = ctypes.c_void_p(recipes.pando_write_lock_new(ours, path.encode(), None))
        t.eq(recipes.pando_grant_use_kazoo_names(both), 0, "it is to share with kazoo's readers")
        t.eq(recipes.pando_grant_take(both, 60000), 0, "our write lock")
        client = kazoo_client(server)
        reader = client.ReadLock(path)
        writer = client.WriteLock(path)
        t.eq(reader.acquire(blocking=False), False, "kazoo's reader waits for it")
        t.eq(recipes.pando_write_lock_to_read(both), 0, "made a read lock")
        t.eq(reader.acquire(timeout=PATIENCE), True, "kazoo's reader comes in")
        t.eq(recipes.pando_grant_held(both), True, "beside us")
        t.eq(writer.acquire(blocking=False), False, "kazoo's writer waits for both")
        reader.release()
        t.eq(writer.acquire(blocking=False), False, "and for us alone")
        recipes.pando_grant_drop(both)
        t.eq(writer.acquire(timeout=PATIENCE), True, "kazoo's writer has it")
        t.ok(recipes.pando_grant_try(both) != 0, "we wait for kazoo's")
        writer.release()
        t.eq(recipes.pando_grant_take(both, 60000), 0, "ours again")
        recipes.pando_grant_free(both)
        client.stop()
        recipes.pando_close(ours)
