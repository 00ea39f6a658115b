"""Locks on a path that Curator or kazoo uses too: Curator's downgrade, kazoo's names, and the warning of a mix."""

import contextlib
import ctypes
import json
import os
import signal
import subprocess
import threading

import pytest

import built
import command
import httpapi
import jvm
import pandotest
from command import PATIENCE, expect, pando
from variants import Variant

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = [pytest.mark.interop, pytest.mark.jars]
VARIANTS = [
    Variant("plain", pytest.mark.slow),
    Variant("zookeeper", pytest.mark.long, zookeeper=True),
]
RECIPES = built.library("recipes", "pando-recipes")

EPHEMERAL, EPHEMERAL_SEQUENTIAL = 1, 3
CREATE, ADMIN, ALL = 4, 16, 31
REFUSED = 10
NODE_EXISTS = -110


class Contender:
    """A pando that prints "in" once it holds, and holds until the end of `with`. `output` has its warnings too."""

    def __init__(self, server, *words):
        self.process = subprocess.Popen([command.TOOL, *words, "--", "sh", "-c", "echo in; exec cat"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        env=command.environment(server))
        self.output = pandotest.Output(self.process.stdout)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # A signal after the job's end would cut short the wait for the release.
        if not self.holds():
            self.process.terminate()
        self.process.stdin.close()
        self.process.wait(PATIENCE)

    def holds(self):
        return "in" in self.output.text().splitlines()

    def prints(self, text):
        return self.output.wait_line(lambda line: text in line, PATIENCE)

    def acquires(self):
        return self.output.wait_line(lambda line: line == "in", PATIENCE)


def until(what, condition):
    return pandotest.wait_until(condition, what, PATIENCE)


def watchers(server, path):
    """How many connections watch a node."""
    count, inside = 0, False
    for line in server.word("wchp").splitlines():
        count += inside and line.startswith("\t")
        inside = line == path or (inside and line.startswith("\t"))
    return count


def holders(t, server, path):
    lines = expect(t, pando(server, "-o", "json", "holders", path), 0).splitlines()
    return [one["node"] for one in map(json.loads, lines) if one.get("held")]


def write_lock(client, path, uuid="5"):
    client.must("create", path)
    return client.must("create", "%s/_c_%s-__WRIT__" % (path, uuid), b"writer", flags=EPHEMERAL_SEQUENTIAL)


def read_lock_beside(client, writer, uuid):
    """As Curator does it from 5.5 on."""
    path = "%s/_c_%s-__READ__%s" % (os.path.dirname(writer), uuid, writer[-10:])
    return client.must("create", path, b"reader", flags=EPHEMERAL)


# Names that not every library waits for are made only on ZooKeeper.
with_old_names = pytest.mark.when(zookeeper=True)


@pytest.fixture(scope="module")
def server(t):
    settings = {"znode.container.checkIntervalMs": 200, "maxSessionTimeout": 600000}
    with (t.server(settings | {"4lw.commands.whitelist": "*"}) if t.real else
          httpapi.serve(t, settings)) as server:
        yield server


@pytest.fixture
def curator_is_installed():
    if jvm.missing("curator"):
        pandotest.skip("Curator itself needs %s" % jvm.missing("curator"))


def test_writer_waits_for_downgrade(t, server):
    """The two nodes have one number, and either name may sort first."""
    for i, (options, uuid) in enumerate([(["-x"], "1"), (["-x"], "9"), ([], "1"), (["--kazoo"], "9")]):
        path = "/downgrade-%d" % i
        with server.client() as curator:
            writer = write_lock(curator, path)
            with Contender(server, "lock", *options, path) as ours:
                until("it waits", lambda: watchers(server, writer))
                reader = read_lock_beside(curator, writer, uuid)
                t.eq(holders(t, server, path), [writer, reader], "both of Curator's nodes hold")
                curator.must("delete", writer)
                until("its next step", lambda: ours.holds() or watchers(server, reader))
                t.ok(not ours.holds(), "%s waits for the read lock" % options)
                curator.must("delete", reader)
                t.ok(ours.acquires(), "and holds after it")


def test_downgrade_two_places_ahead(t, server):
    """A reader between them is let in, and the writer still waits when that one has left."""
    with server.client() as curator:
        writer = write_lock(curator, "/two-ahead")
        with contextlib.ExitStack() as first:
            between = first.enter_context(Contender(server, "lock", "-r", "/two-ahead"))
            until("the reader waits", lambda: watchers(server, writer) == 1)
            with Contender(server, "lock", "-x", "/two-ahead") as ours:
                until("the writer waits", lambda: watchers(server, writer) == 2)
                reader = read_lock_beside(curator, writer, "1")
                curator.must("delete", writer)
                t.ok(between.acquires(), "the reader holds beside Curator")
                first.close()
                until("the writer's next step", lambda: ours.holds() or watchers(server, reader))
                t.ok(not ours.holds(), "the writer waits for Curator's read lock")
                curator.must("delete", reader)
                t.ok(ours.acquires(), "and holds after it")


def test_kazoo_names(t, server):
    with kazoo(server) as client:
        cases = [(["lock"], client.Lock, False), (["elect"], lambda path: client.Election(path).lock, False),
                 (["lock", "-x"], client.ReadLock, False), (["lock", "-x"], client.WriteLock, False),
                 (["lock", "-r"], client.WriteLock, False), (["lock", "-r"], client.ReadLock, True)]
        for i, (words, make, shares) in enumerate(cases):
            path = "/kazoo-%d" % i
            with Contender(server, *words, "--kazoo", path) as ours:
                t.ok(ours.acquires(), "ours holds")
                theirs = make(path)
                t.eq(theirs.acquire(blocking=False), shares, "case %d: kazoo gets in" % i)
            t.ok(shares or theirs.acquire(timeout=PATIENCE), "kazoo holds")
            text = expect(t, pando(server, *words, "--kazoo", "-w", "0", path, "--", "true"), 0 if shares else REFUSED)
            t.ok("warning" not in text + ours.output.text(), "no warning: " + text + ours.output.text())


def test_kazoo_names_in_the_library(t, server):
    if pandotest.sanitized(RECIPES):
        t.skip("not in this build: Python cannot load a library with a sanitizer")
    lib, ours = ctypes.CDLL(RECIPES), ctypes.c_void_p()

    def new(kind, *arguments):
        function = getattr(lib, "pando_%s_new" % kind)
        function.restype = ctypes.c_void_p
        return ctypes.c_void_p(function(ours, *arguments, None))

    t.eq(lib.pando_connect(server.hosts.encode(), 60000, ctypes.byref(ours)), 0, "connected")
    mutex, lock, semaphore = new("mutex", b"/mutex"), new("write_lock", b"/rw"), new("semaphore", b"/semaphore", 1)
    t.ok(lib.pando_grant_use_kazoo_names(semaphore) != 0, "a semaphore has no such names")
    lib.pando_mutex_use_kazoo_names(mutex)
    t.eq([lib.pando_mutex_lock(mutex, 60000), lib.pando_grant_use_kazoo_names(lock), lib.pando_grant_take(lock, 60000)],
         [0, 0, 0], "both are held")
    t.ok(lib.pando_grant_use_kazoo_names(lock) != 0, "names do not change while it is held")
    with kazoo(server) as client:
        t.ok(not client.Lock("/mutex").acquire(blocking=False), "kazoo waits for the mutex")
        t.eq(lib.pando_write_lock_to_read(lock), 0, "downgraded")
        with client.ReadLock("/rw"):
            pass
        t.ok(not client.WriteLock("/rw").acquire(blocking=False), "kazoo's writer waits for our read lock")
        with client.Semaphore("/resized"):
            t.eq(lib.pando_semaphore_resize(ours, b"/resized", 2, 60000), NODE_EXISTS, "resizing kazoo's Semaphore")
        t.eq(client.get_children("/resized"), [], "what kazoo would take for a lease")
    lib.pando_mutex_free(mutex)
    lib.pando_grant_free(lock)
    lib.pando_grant_free(semaphore)
    lib.pando_close(ours)


def test_services_outlast_refusals(t, server):
    with server.client() as client, Contender(server, "service", "register", "--id", "a", "/s", "web", "80") as ours:
        t.ok(ours.acquires(), "it is registered")
        client.must("create", "/s/web/closed", b"", acl=[(ADMIN, "world", "anyone")])
        expect(t, pando(server, "service", "list", "/s", "web"), 0, ":80 a", "/s/web/closed is left out")
        client.must("set_acl", "/s/web", [(ALL & ~CREATE, "world", "anyone")])
        client.must("delete", "/s/web/a")
        t.ok(ours.prints("retrying"), "it warns")
        client.must("set_acl", "/s/web", [(ALL, "world", "anyone")])
        until("it is back", lambda: "a" in client.must("children", "/s/web"))


@contextlib.contextmanager
def kazoo(server):
    from kazoo.client import KazooClient  # pylint: disable=import-outside-toplevel
    client = KazooClient(server.hosts, timeout=60)
    client.start(60)
    yield client
    client.stop()


def test_waits_for_foreign_contenders(t, server):
    for i, (prefix, recipe) in enumerate([("x-77-", "lock %s"), ("n_", "elect %s"), ("host1", "lock -r %s"),
                                          ("", "semaphore %s 2")]):
        path = "/foreign-%d" % i
        words = (recipe % path).split()
        with server.client() as other:
            other.must("create", path)
            for name, flags in ("item-", 2), ("status", EPHEMERAL), ("started-1700000000", EPHEMERAL), ("leases", 0):
                other.must("create", path + "/" + name, flags=flags)
            other.must("create", path + "/closed-", flags=2, acl=[(ADMIN, "world", "anyone")])
            t.eq(tries(server, *words), (0, ""), "other children change nothing")
            expect(t, pando(server, "locks", path), 0, "no locks")
            first, second = [other.must("create", path + "/" + prefix, b"theirs", flags=EPHEMERAL_SEQUENTIAL)
                             for _ in range(2)]
            expect(t, tries(server, *words), REFUSED)
            expect(t, pando(server, "revoke", path), 1, "cannot be revoked")
            expect(t, pando(server, "locks", path), 0, path + "  theirs")
            with Contender(server, *words) as ours:
                until("it waits", lambda: ours.holds() or watchers(server, second))
                other.must("delete", second)
                until("its next step", lambda: ours.holds() or watchers(server, first))
                t.eq((ours.holds(), holders(t, server, path)), (False, [first]), "who holds")
                other.must("create", path + "/" + prefix, flags=EPHEMERAL_SEQUENTIAL)
                other.must("delete", first)
                t.ok(ours.acquires(), "a later one does not hold it up")
    with server.client() as other, Contender(server, "lock", "/foreign-later") as ours:
        t.ok(ours.acquires(), "it holds")
        other.must("create", "/foreign-later/n_", flags=EPHEMERAL_SEQUENTIAL)
        t.ok(ours.prints("another library's recipe"), "and warns of a later one")


def test_a_lock_and_a_semaphore_take_turns(t, server):
    lock, semaphore = ["lock", "/turns"], ["semaphore", "/turns", "2"]
    for first, second in (lock, semaphore), (semaphore, lock):
        with contextlib.ExitStack() as holding:
            t.ok(holding.enter_context(Contender(server, *first)).acquires(), "the first holds")
            held = holders(t, server, "/turns")
            expect(t, tries(server, *second), REFUSED)
            with Contender(server, *second) as ours:
                until("it waits", lambda: ours.holds() or watchers(server, held[0]) == 2)
                t.eq((ours.holds(), holders(t, server, "/turns")), (False, held), "who holds")
                holding.close()
                t.ok(ours.acquires(), "the second holds after it")


def test_revoking_loses_no_id(t, server):
    with server.client(timeout=600000) as client:  # it is silent while they wait
        nodes = {path: write_lock(client, path) for path in ("/twice", "/rewritten", "/signalled")}
        running = [start(server, "revoke", path) for path in ("/twice", *nodes)]
        until("the requests", lambda: all(client.must("get", node)[1].version for node in nodes.values()))
        client.must("set", nodes["/rewritten"], b"newer")
        running[-1].send_signal(signal.SIGTERM)
        with start(server, "elect", "-l", "/twice") as observer, contextlib.ExitStack() as stack:
            stack.callback(observer.terminate)
            t.eq([outcome(process)[0] for process in running][:-1], [1, 1, 1], "the statuses")
            if t.eq([client.must("get", node)[0] for node in nodes.values()], [b"writer", b"newer", b"writer"], "ids"):
                t.ok(any("writer" in line for line in observer.stdout), "an observer that began meanwhile has the id")


def test_kazoo_keeps_its_paths(t, server):
    """Each of its recipes makes sure of its path only once. Here ours creates the path first."""
    def lock(path):
        theirs = client.Lock(path)
        t.ok(not theirs.acquire(blocking=False), path + ": kazoo waits")
        return lambda: theirs.acquire(blocking=False)

    def meet():
        barrier.enter()
        has_entered = barrier.participating
        barrier.leave()
        return has_entered
    with kazoo(server) as client:
        again = {}
        for i, words in enumerate((["lock"], ["lock", "-x"], ["elect"])):
            path = "/lasting/%d" % i
            with Contender(server, *words, "--kazoo", path) as ours:
                t.ok(ours.acquires(), "ours holds")
                again[path] = lock(path)
        for route in () if t.real else ("/locks", "/elections"):
            path, session = "/lasting" + route, server.api.session()
            server.api.put(route + path + "?kazoo", None, session)
            again[path] = lock(path)
            server.api.delete(route + path, session)
        barrier = client.DoubleBarrier("/lasting/barrier", 2)
        ours = start(server, "barrier", "join", barrier.path, "2")
        until("ours has joined", lambda: client.exists(barrier.path) and client.get_children(barrier.path))
        t.eq((meet(), outcome(ours)[0]), (True, 0), "the first round")
        barrier.num_clients = 1
        queue = client.LockingQueue("/lasting/queue")
        expect(t, pando(server, "queue", "put", queue.path, "one"), 0)
        t.ok(queue.get() and queue.consume(), "kazoo empties the queue")
        again |= {barrier.path: meet, queue.path: lambda: queue.put(b"two") or queue.get()}
        expect(t, tries(server, "lock", "/passing/lock"), 0)
        until("containers have been deleted", lambda: not client.exists("/passing"))
        for path, use in again.items():
            t.ok(client.exists(path) and use(), path + " can be used again")


def idle_client(server):
    """It does not ping, and has to outlast the start of a JVM."""
    return server.client(timeout=600000)


def start(server, *words):
    return subprocess.Popen([command.TOOL, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                            env=command.environment(server))


def outcome(process):
    text = process.communicate(timeout=PATIENCE)[0]
    return process.returncode, text


def first_node(client, path):
    return path + "/" + min(client.must("children", path), key=lambda name: name[-10:])


def test_refuses_kazoos_semaphore(t, server):
    with kazoo(server) as client:
        theirs = client.Semaphore("/pool")
        for words in "semaphore /pool 1", "semaphore --slot /pool 1", "lock -E 0 /pool", "elect --kazoo /pool":
            t.ok(theirs.acquire(blocking=False), "kazoo holds")
            expect(t, tries(server, *words.split()), 1, "kazoo's Semaphore")
            theirs.release()
            expect(t, tries(server, *words.split()), 1, "kazoo's Semaphore")
            t.eq(client.get_children("/pool"), [], "what is left")


def test_locks_of_unknown_kinds(t, server):
    with server.client() as client:
        client.must("create", "/elastic")
        client.must("create", "/elastic/instance", b"10.0.0.1@-@7", flags=EPHEMERAL)
        client.must("create", "/shedlock", b"2099-01-01T00:00:00Z")
        for path, says in ("/elastic/instance", hex(client.session.id)), ("/elastic", "ls -l"), ("/shedlock", "get"):
            expect(t, pando(server, "holders", path), 0, "does not know", says)
        for name in "", "/locks", "/leases":
            client.must("create", "/idle" + name)
        t.eq(pando(server, "holders", "/idle"), (0, ""), "a free semaphore")


def test_shows_kazoos_locks(t, server):
    def listed(path):
        rows = map(json.loads, command.Tool(t, server).must("-o", "json", "locks", path).splitlines())
        return [[row[key] for key in ("path", "holders", "waiters", "id")] for row in rows]

    with kazoo(server) as client:
        client.Lock("/shown/lasting", "zoe").acquire(ephemeral=False)
        ann, bob, cy = (client.Semaphore("/shown/pool", name, 2) for name in ("ann", "bob", "cy"))
        t.ok(ann.acquire() and bob.acquire(), "two leases")
        waiter = client.handler.spawn(cy.acquire)
        until("a waiter", lambda: client.get_children("/shown/pool-__lock__"))
        t.eq(listed("/shown"), [["/shown/lasting", 1, 0, "zoe"], ["/shown/pool", 2, 1, "ann"]], "the locks")
        if not t.real:
            line = server.api.get("/locks/shown/pool")
            t.eq([[one["id"] for one in line[key]] for key in ("holders", "waiters")], [["ann", "bob"], ["cy"]],
                 "over HTTP, although kazoo has encoded the waiter's id twice")
        ann.release()
        waiter.join()
        t.eq(listed("/shown/pool"), [["/shown/pool", 2, 0, "bob"]], "after a release")


def test_refuses_kazoos_plain_queue(t, server):
    with kazoo(server) as client:
        theirs = client.Queue("/plain")
        theirs.put(b"item")
        before = client.exists("/plain")
        for words in "take -w 1m /plain", "put /plain x":
            expect(t, pando(server, "queue", *words.split()), 1, "another kind of queue")
        t.eq((client.exists("/plain"), len(theirs), theirs.get()), (before, 1, b"item"), "kazoo's queue")
        client.create("/prepared/note-20270106", makepath=True)
        expect(t, pando(server, "queue", "put", "/prepared", "x"), 0)


@pytest.mark.when(zookeeper=False)
def test_downgrade_over_http(t, server):
    api = server.api
    for uuid in "1", "9":
        path = "/http-downgrade-" + uuid
        target, session = "/locks" + path, api.session()
        with server.client() as curator:
            writer = write_lock(curator, path)
            waiting = api.begin("PUT", target + "?mode=write&wait=10m", b"http", session)
            until("it waits", lambda: watchers(server, writer))
            reader = read_lock_beside(curator, writer, uuid)
            shown = api.get(target + "?limit=0")
            t.eq(([one["node"] for one in shown["holders"]], shown["numWaiters"]), ([writer, reader], 1), "the queue")
            t.eq([api.get("%s?fence=%d" % (target, one["fence"])).status for one in shown["holders"]], [200, 200],
                 "both tokens are current")
            curator.must("delete", writer)
            until("it waits for the read lock", lambda: watchers(server, reader))
            curator.must("delete", reader)
            released = curator.call("exists", path).value.pzxid
            t.eq(waiting.reply().status, 200, "it holds after that")
        tenures = {one["id"]: one for one in api.get("/history/locks%s?consistency=linearizable" % path)["tenures"]}
        t.eq(tenures["reader"]["acquired"], tenures["reader"]["joined"], "in the history the reader holds at once")
        t.eq(tenures["http"]["acquired"]["zxid"], released, "and the writer only after it")


def tries(server, *words):
    return pando(server, *words, "-w", "0", "--", "true")


@pytest.mark.when(zookeeper=False)
def test_foreign_contenders_over_http(t, server):
    api, target = server.api, "/locks/http-foreign"
    with server.client() as other:
        for name, flags in ("", 0), ("/leases", 0), ("/item-", 2):
            other.must("create", "/http-foreign" + name, flags=flags)
        other.must("create", "/http-foreign/closed-", flags=2, acl=[(ADMIN, "world", "anyone")])
        expect(t, pando(server, "create", "--container", "/http-foreign/box-0000000000"), 0)
        nodes = [other.must("create", "/http-foreign/" + name, flags=EPHEMERAL_SEQUENTIAL)
                 for name in ("n_", "leases/lease-")]
        session = api.session()
        t.eq(api.put(target + "?stay", b"http", session).status, 409, "it has to wait")
        t.eq([one["node"] for one in api.get(target)["holders"]], nodes[:1], "who holds")
        waiting = api.begin("PUT", target + "?wait=10m", b"http", session)
        for node in nodes:
            until("it waits for " + node, lambda: watchers(server, node))
            other.must("delete", node)
        t.eq(waiting.reply().status, 200, "it holds")


@pytest.mark.when(zookeeper=False)
def test_all_views_agree(t, server):
    def rows(*words):
        return [json.loads(line) for line in command.Tool(t, server).fails(0, "", "-o", "json", *words).splitlines()]

    queues = {"/view-known": ["a-lock-", "b-lock-"], "/view-mixed": ["a-lock-", "b__lock__"],
              "/view-ignite": ["b1:c2:80|", "a1:d2:80|"], "/view-bare": ["", ""], "/view-digit": ["host2", "host1"]}
    with server.client() as client:
        wanted = {"/view-free": [], "/view-nested": [], "/view-owned": ["/view-owned"]}
        for path in "/view-free", "/view-nested", "/view-nested/queue", *queues:
            client.must("create", path)
        client.must("create", "/view-owned", flags=EPHEMERAL)
        client.must("create", "/view-nested/queue/n_", flags=EPHEMERAL_SEQUENTIAL)
        for path, names in queues.items():
            wanted[path] = [client.must("create", path + "/" + name, flags=EPHEMERAL_SEQUENTIAL) for name in names][:1]
        for path, nodes in wanted.items():
            line = server.api.get("/locks" + path).json
            guess = line.get("guess")
            t.eq(([one["node"] for one in line["holders"]], guess is None),
                 (nodes, path in ("/view-known", "/view-free")), path + " over HTTP")
            expect(t, pando(server, "holders", path), 0, guess or "")
            expect(t, pando(server, "holders", "-m", path), 0, f'holders{{path="{path}"}} {len(nodes)}',
                   f'guessed{{path="{path}"}} {int(guess is not None)}')
            views = {"holders": [one for one in rows("holders", path) if one["held"]]}
            if path in queues:
                t.eq([(one["holders"], one.get("guess")) for one in rows("locks", path)], [(1, guess)], "locks")
                expect(t, pando(server, "why", path), 0, "holds it", guess or "")
                for name, view in ("why", *rows("why", path)), ("history", server.api.get("/history/locks" + path)):
                    views[name] = [one for one in view["tenures"] if one["state"] == "holding"]
            for name, held in views.items():
                t.eq([(one["node"], one.get("guess")) for one in held], [(node, guess) for node in nodes], name)


@pytest.mark.usefixtures("curator_is_installed")
def test_downgrade_by_curator(t, server):
    """Before 5.5 the read node goes to the end of the queue, so only a writer that comes later can see it."""
    reuses_number = jvm.jars("curator")[0] != jvm.debian("curator-recipes")[0]
    with subprocess.Popen(jvm.command(os.path.join(HERE, "Downgrade.java"), server.hosts, "/curator"),
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as java, \
            server.client() as client, contextlib.ExitStack() as stack:
        def step(said):
            java.stdin.write(b"\n")
            t.eq(java.stdout.readline(), said, "Curator's step")

        def node(infix):
            return "/curator/" + min((name for name in client.must("children", "/curator") if infix in name),
                                     key=lambda name: name[-10:])

        t.eq(java.stdout.readline(), b"writes\n", "Curator's first step")
        if not reuses_number:
            step(b"writes and reads\n")
        ours = stack.enter_context(Contender(server, "lock", "-x", "/curator"))
        until("ours waits", lambda: watchers(server, node("__WRIT__")))
        if reuses_number:
            step(b"writes and reads\n")
            t.eq(node("__READ__")[-10:], node("__WRIT__")[-10:], "the numbers of Curator's nodes")
        step(b"reads\n")
        until("our next step", lambda: ours.holds() or watchers(server, node("__READ__")))
        t.ok(not ours.holds(), "ours waits while Curator reads")
        step(b"")
        t.ok(ours.acquires(), "and holds afterwards")


@pytest.mark.usefixtures("curator_is_installed")
def test_waits_for_zookeepers_own_recipes(t, server):
    paths = {"lock": "/apache-lock", "elect": "/apache-election"}
    with server.client() as client:
        client.must("create", paths["elect"])
    jars = jvm.debian("zookeeper-recipes-lock", "zookeeper-recipes-election")
    with subprocess.Popen(jvm.command(os.path.join(HERE, "ApacheRecipe.java"), server.hosts, *paths.values(),
                                      more_jars=jars), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as java:
        t.eq(java.stdout.readline(), b"held\n", "Java holds both")
        expect(t, pando(server, "locks"), 0, *paths.values())
        for words in paths.items():
            expect(t, tries(server, *words), REFUSED, "another library's recipe")
        with subprocess.Popen([command.TOOL, "elect", "-l", paths["elect"]], stdout=subprocess.PIPE,
                              env=command.environment(server)) as listener:
            t.ok(b"java" in listener.stdout.readline(), "an observer names the leader")
            listener.terminate()
    for words in paths.items():
        expect(t, tries(server, *words), 0)


@pytest.mark.usefixtures("curator_is_installed")
def test_revoking_other_clients(t, server):
    """Each holder has a standby of its own kind."""
    with subprocess.Popen(jvm.command(os.path.join(HERE, "Contender.java"), server.hosts), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, bufsize=0) as java, \
            idle_client(server) as client, kazoo(server) as other:
        holds, leads = pandotest.Output(java.stdout), threading.Event()
        paths = {recipe: "/revoke-" + recipe for recipe in ("revocable", "mutex", "selector", "latch", "writer")}
        for recipe, path in paths.items():
            java.stdin.write(("%s %s\n" % (recipe, path)).encode() * 2)
            until("Curator holds and waits", lambda: path in holds.lines and len(client.must("children", path)) == 2
                  and watchers(server, first_node(client, path)))
        path = paths["kazoo"] = "/revoke-kazoo"
        other.Election(path, "host:80").lock.acquire()
        threading.Thread(target=other.Election(path).run, args=[leads.set], daemon=True).start()
        until("kazoo waits", lambda: watchers(server, first_node(client, path)))
        nodes = {recipe: first_node(client, path) for recipe, path in paths.items()}
        ids = {recipe: client.must("get", node)[0] for recipe, node in nodes.items()}
        for recipe, process in [(recipe, start(server, "revoke", path)) for recipe, path in paths.items()]:
            says = {"latch": (1, "LeaderLatch"), "revocable": (0,)}.get(recipe, (1, "has not been released"))
            expect(t, outcome(process), *says)
            if recipe != "revocable":
                t.eq(client.must("get", nodes[recipe])[0], ids[recipe], recipe + ": its id")
                client.must("delete", nodes[recipe])
            until(recipe + ": the standby takes over",
                  leads.is_set if recipe == "kazoo" else lambda: holds.lines.count(paths[recipe]) == 2)
        alone = first_node(client, paths["latch"])
        for path in paths["latch"], alone:
            expect(t, pando(server, "revoke", path), 1, "LeaderLatch", "stop the leader's program")
        t.eq(client.must("exists", alone).version, 0, "a latch without a standby is not written")
        if not t.real:
            t.eq(server.api.get("/elections" + paths["latch"])["holders"][0]["irrevocable"], "latch", "nor by the page")
        java.stdin.close()
        holds.thread.join(PATIENCE)
        with Contender(server, "elect", "/revoke-ours") as leader:
            t.ok(leader.acquires(), "ours leads")
            with Contender(server, "elect", "/revoke-ours") as standby:
                until("ours waits", lambda: len(client.must("children", "/revoke-ours")) == 2)
                expect(t, pando(server, "revoke", "/revoke-ours"), 0)
                t.ok(standby.acquires(), "and takes over")
                expect(t, pando(server, "set", first_node(client, "/revoke-ours"), "__REVOKE__"), 0)
                t.ok(standby.prints("revoked"), "the way for older contenders")


@pytest.mark.usefixtures("curator_is_installed")
def test_slots_beside_curator(t, server):
    words = ["semaphore", "--slot", "/shards", "2"]
    with subprocess.Popen(jvm.command(os.path.join(HERE, "Contender.java"), server.hosts), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, bufsize=0) as java, idle_client(server) as client:
        with Contender(server, *words) as first:
            t.ok(first.acquires(), "the first holds")
            expect(t, pando(server, *words, "--", "sh", "-c", "echo got $PANDO_SLOT"), 0, "got 1")
            java.stdin.write(b"lease /shards\n")
            t.eq(java.stdout.readline(), b"/shards\n", "Curator holds the other lease")
            expect(t, tries(server, *words), REFUSED)
            java.stdin.write(b"lease /shards\n")
            until("Curator waits", lambda: len(client.must("children", "/shards/leases")) == 3)
            for path in "/shards", "/shards/leases":
                lines = map(json.loads, expect(t, pando(server, "-o", "json", "holders", path), 0).splitlines())
                t.eq([(one["held"], one.get("slot")) for one in lines], [(True, 0), (True, None), (False, None)], path)
            expect(t, pando(server, "holders", "/shards"), 0, "  slot 0  ")
            with Contender(server, *words[:-1], "3") as greedy:
                t.ok(greedy.prints("allows 3 at once, but another contender allows 2"), "another number")
        t.eq(java.stdout.readline(), b"/shards\n", "Curator takes over")
        until("the queue is empty", lambda: not client.call("children", "/shards/locks").value)
        with Contender(server, *words):
            ours, = until("ours waits", lambda: client.call("children", "/shards/locks").value)
            java.stdin.write(b"lease /shards\n")
            until("Curator waits behind it", lambda: watchers(server, "/shards/locks/" + ours) == 2)
        until("Curator is next", lambda: len(client.must("children", "/shards/leases")) == 3)
        with Contender(server, *words[:-1], "3") as greedy:
            t.ok(greedy.prints("allows 3 at once, but the next in line keeps waiting behind 2"), "Curator's number")


@pytest.mark.usefixtures("curator_is_installed")
def test_a_latch_follows_an_http_leader(t, server):
    t.only_pandod("ZooKeeper has no such API")
    api, target, session = server.api, "/elections/repeated", server.api.session()
    node = api.put(target, b"http", session)["node"]
    with subprocess.Popen(jvm.command(os.path.join(HERE, "Contender.java"), server.hosts), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, bufsize=0) as java:
        java.stdin.write(b"latch /repeated\n")
        until("Curator waits", lambda: watchers(server, node))
        t.eq(api.put(target, b"http", session)["node"], node, "the leader asks again")
        if t.ok(watchers(server, node), "Curator still watches it"):
            api.delete(target, session)
            t.eq(java.stdout.readline(), b"/repeated\n", "and takes over")


@with_old_names
def test_warns_of_a_mix(t, server):
    with kazoo(server) as client:
        with Contender(server, "lock", "/mix") as ours:
            t.ok(ours.acquires(), "ours holds")
            theirs = client.Lock("/mix")
            t.ok(theirs.acquire(blocking=False), "a plain kazoo Lock does not see it")
            t.ok(ours.prints("use --kazoo"), "the holder warns")
            expect(t, pando(server, "holders", "/mix"), 0, "warning", "may hold the lock too")
            expect(t, pando(server, "lock", "--kazoo", "-w", "0", "/mix", "--", "true"), REFUSED, "`pando lock`")
        with Contender(server, "elect", "/mix") as ours:
            t.ok(ours.prints(theirs.node), "a waiter warns")
            theirs.release()
            t.ok(ours.acquires(), "and holds in its turn")
            t.eq(ours.output.text().count("warning"), 1, "warnings")


@pytest.mark.usefixtures("curator_is_installed")
@with_old_names
def test_warns_of_curator(t, server):
    """Curator decides: there is a warning exactly if it gets in, and it waits for the command that is named."""
    commands = ["lock", "lock -r", "lock -x", "elect"]
    with subprocess.Popen(jvm.command(os.path.join(HERE, "Contender.java"), server.hosts), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, bufsize=0) as java, idle_client(server) as client:
        holds = pandotest.Output(java.stdout)
        for recipe in "mutex", "selector", "latch", "writer":
            fitting, warnings = [], []
            for i, words in enumerate(commands):
                path = "/%s-%d" % (recipe, i)
                with Contender(server, *words.split(), path) as ours:
                    t.ok(ours.acquires(), "ours holds")
                    node = path + "/" + client.must("children", path)[0]
                    java.stdin.write(("%s %s\n" % (recipe, path)).encode())
                    until("Curator holds or waits", lambda: path in holds.lines or watchers(server, node) == 2)
                    beside = path in holds.lines
                    t.eq("warning" in expect(t, pando(server, "holders", path), 0), beside, path + ": holders warns")
                    if beside:
                        warnings.append(ours.prints("warning") or "")
                    else:
                        fitting.append(words)
                        t.ok("warning" not in ours.output.text(), path + ": no warning")
            t.ok(fitting and warnings, "%s waits for some commands: %s" % (recipe, fitting))
            for warning in warnings:
                t.eq([words for words in commands if "`pando %s`" % words in warning], fitting, warning)
        java.stdin.close()
        holds.thread.join(PATIENCE)
