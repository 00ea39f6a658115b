"""pando's locks and elections beside other libraries', all with their defaults: never two holders, and a turn for each.

A rival is a program that reads lines "take|drop|leader ID RECIPE PATH", and prints "holds ID" or "leader ID WHO".
The variant newest adds go-zookeeper and the last release's command. The guide's table of libraries is read, and
each of its cells is tried.
"""

import contextlib
import itertools
import json
import os
import pathlib
import random
import subprocess
import sys
import threading
import uuid

import pytest

import command
import httpapi
import jvm
import lock_views
import pandotest
import registries
import releases
from command import PATIENCE, expect, pando
from variants import Variant

HERE = os.path.dirname(os.path.abspath(__file__))

OPTIONS = {"newest": False}
VARIANTS = [
    Variant("plain", pytest.mark.interop, pytest.mark.jars),
    Variant("newest", pytest.mark.apps, newest=True),
]

READERS = "reader", "ReadLock", "lock -r", "lock -r --kazoo", "/locks?mode=read"
ORDERS = "OTO", "TOT", "OOT", "TTO"  # of ours and theirs
NUMBERS = itertools.count()


def until(what, condition):
    return pandotest.wait_until(condition, what, PATIENCE, pause=0.002)


class Contender:
    """`holds` is true from its library's word until the test is about to drop it."""

    def __init__(self, library, recipe, path):
        self.library, self.recipe, self.path = library, recipe, path
        self.id, self.shared = "c%d" % next(NUMBERS), recipe in READERS
        self.granted, self.dropped = threading.Event(), False
        library.take(self)

    def __repr__(self):
        return "%s (%s)" % (self.id, self.recipe)

    @property
    def holds(self):
        return self.granted.is_set() and not self.dropped

    def drop(self):
        self.dropped = True
        self.library.drop(self)


class Rival(subprocess.Popen):
    def __init__(self, words, recipes):
        super().__init__(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.recipes, self.contenders, self.leaders = recipes, {}, {}
        threading.Thread(target=self.listen, args=(os.dup(self.stdout.fileno()),), daemon=True).start()

    def listen(self, fd):
        with open(fd, encoding="utf-8") as lines:
            for verb, name, *rest in map(str.split, lines):
                if verb == "holds":
                    self.contenders[name].granted.set()
                else:
                    self.leaders[name] = rest

    def say(self, verb, name, c):
        self.stdin.write(f"{verb} {name} {c.recipe} {c.path}\n".encode())

    def take(self, c):
        self.contenders[c.id] = c
        self.say("take", c.id, c)

    def drop(self, c):
        self.say("drop", c.id, c)

    def leader(self, c):
        question = "q%d" % next(NUMBERS)
        self.say("leader", question, c)
        until("getLeader", lambda: question in self.leaders)
        return " ".join(self.leaders[question])


class Command:
    recipes = "lock", "lock -x", "lock -r", "elect"

    def __init__(self, server, tool=command.TOOL):
        self.server, self.tool, self.warnings = server, tool, []

    def take(self, c):
        def listen():
            for line in c.process.stdout:
                (c.granted.set if line == b"in\n" else lambda text=line: self.warnings.append(text))()

        c.process = subprocess.Popen(
            [self.tool, *c.recipe.split(), "--id", c.id, c.path, *["1"] * (c.recipe == "semaphore"), "--", "sh", "-c",
             "echo in; exec cat"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            env=command.environment(self.server))
        threading.Thread(target=listen, daemon=True).start()

    def drop(self, c):
        c.process.stdin.close()
        c.process.wait(PATIENCE)


class Http:
    recipes = "/locks?mode=write", "/locks?mode=read", "/elections?stay"

    def __init__(self, server):
        self.api = server.api

    def request(self, c, wait):
        route, query = c.recipe.split("?")
        return self.api.begin("PUT", f"{route}{c.path}?{query}&wait={wait}", c.id.encode(), c.session)

    def take(self, c):
        c.session = self.api.session()
        waiting = self.request(c, "10m")
        threading.Thread(target=lambda: waiting.reply().status == 200 and c.granted.set(), daemon=True).start()

    def drop(self, c):
        self.api.delete(c.recipe.split("?")[0] + c.path, c.session)


class OneCall(Http):
    recipes = ("/locks?ttl=10m",)

    def take(self, c):
        def wait(waiting):
            c.token = {"Pando-Lock": waiting.reply()["token"]}
            c.granted.set()
        c.session = None
        threading.Thread(target=wait, args=[self.request(c, "10m")], daemon=True).start()

    def drop(self, c):
        self.api.delete("/locks" + c.path, c.token)


class World(contextlib.ExitStack):
    def __init__(self, runner, newest):
        super().__init__()
        settings = {"maxSessionTimeout": 600000, "znode.container.checkIntervalMs": 200}
        self.server = server = self.enter_context(httpapi.serve(runner, settings))
        self.client = self.enter_context(server.client(timeout=600000))
        self.command, self.http = Command(server), Http(server)
        self.curator = self.enter_context(curator(server))
        kazoo = [sys.executable, os.path.join(HERE, "rivals/with_kazoo.py"), server.hosts]
        recipes = "Lock", "WriteLock", "ReadLock", "Election"
        self.kazoo = self.enter_context(Rival(kazoo, recipes))
        self.rivals = {"Curator": self.curator, "kazoo": self.kazoo}
        if newest:
            self.rivals["go-zookeeper"] = self.enter_context(
                Rival([registries.fetch("go-zookeeper") / "zk_rival", server.hosts], ["Lock"]))
            self.rivals["the last release"] = Command(server, releases.tool(runner))
        self.ours = [(library, recipe) for library in (self.command, self.http, OneCall(server))
                     for recipe in library.recipes]

    def nodes(self, path):
        return sorted(self.client.call("children", path).value or (), key=lambda name: name[-10:])

    def watched_by(self, session):
        _, _, rest = self.server.word("wchc").partition(hex(session) + "\n")
        return [line.strip() for line in itertools.takewhile(lambda line: line[:1] == "\t", rest.splitlines())]

    def join(self, library, recipe, path):
        """Returns when it holds, has decided to wait, or has failed."""
        ahead = self.nodes(path)
        c = Contender(library, recipe, path)
        name, = until("the node of %s" % c, lambda: set(self.nodes(path)) - set(ahead))
        c.node = path + "/" + name
        session = self.client.must("exists", c.node).owner
        until("the decision of %s" % c, lambda: c.holds or (isinstance(library, Http) and ahead) or
              has_failed(c) or any(path + "/" + name in self.watched_by(session) for name in ahead))
        return c


def has_failed(c):
    return isinstance(c.library, Rival) and c.library.poll() is not None


def curator(server):
    return Rival(jvm.command(os.path.join(HERE, "rivals/Rival.java"), server.hosts,
                             more_jars=jvm.debian("zookeeper-recipes-lock")),
                 ("mutex", "selector", "latch", "writer", "reader"))


def new_path():
    return "/lock%d" % next(NUMBERS)


def exclude_each_other(t, contenders):
    holders = [c for c in contenders if c.holds]
    t.ok(len(holders) < 2 or all(c.shared for c in holders), "%s hold at once, of %s" % (holders, contenders))


def take_turns(t, w, queue):
    for i, c in enumerate(queue):
        until("the turn of %s in %s" % (c, queue), c.granted.is_set)
        exclude_each_other(t, queue)
        for other in queue[i + 1:]:
            if other.recipe in ("latch", "selector"):
                t.eq(w.curator.leader(other), c.id, "getLeader in %s" % queue)
        c.drop()


def rivals(options):
    return {name: name for name in ["Curator", "kazoo", *["go-zookeeper", "the last release"] * options.newest]}


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if jvm.missing("curator"):
        pandotest.skip("Apache Curator: " + jvm.missing("curator"))


@pytest.fixture(scope="module")
def newest(options):
    return options.newest


@pytest.fixture(scope="module")
def w(t, newest):
    with World(t, newest) as w:
        yield w


@pytest.fixture
def rival(w, name):
    return w.rivals[name]


@pytest.mark.parametrize_by("name", rivals)
def test_in_every_order(t, w, rival):
    for ours, recipe, order in itertools.product(w.ours, rival.recipes, ORDERS):
        path = new_path()
        take_turns(t, w, [w.join(*(ours if who == "O" else (rival, recipe)), path) for who in order])
    t.eq(w.command.warnings, [], "warnings")


def rivals_of_the_table(w, newest):
    """For each row of the guide's table: a function that gives a rival, and its recipes."""
    def fresh(name):  # since it may exit
        return lambda: w.enter_context(Rival([registries.fetch(name) / "zk_rival", w.server.hosts], ()))

    java = {"InterProcessMutex, LeaderSelector": ["mutex", "selector"], "InterProcessReadWriteLock": ["writer"],
            "LeaderLatch": ["latch"], "InterProcessSemaphoreMutex, InterProcessSemaphoreV2": ["semaphore-mutex"]}
    return {**{"Curator's " + name: (lambda: w.curator, recipes) for name, recipes in java.items()},
            "ZooKeeper's sample WriteLock": (lambda: w.curator, ["sample"]),
            "kazoo's Lock, WriteLock, Election": (lambda: w.kazoo, ["Lock", "WriteLock", "Election"]),
            "go-zookeeper/zk's Lock, from 1.0.3 on": newest and (fresh("go-zookeeper-1.0.3"), ["Lock"]),
            "go-zookeeper/zk's Lock, up to 1.0.2": newest and (fresh("go-zookeeper-1.0.2"), ["Lock"]),
            "Rust's zookeeper-client 0.6.4, `new_curator` with `lock-`": newest and (fresh("rust"), ["Lock"]),
            "Rust's zookeeper 0.8, LeaderLatch": newest and (fresh("rust"), ["latch"])}


def beside_a_semaphore(t, w, rival, recipe, ours):
    """Their nodes are in directories below the path."""
    path = new_path()
    first = Contender(w.command, ours, path)
    until("the first holder", first.granted.is_set)
    theirs = Contender(rival, recipe, path)
    until("their decision", lambda: theirs.holds or path + "/leases" in w.server.word("wchp").split() and
          len(w.nodes(path + "/leases")) == 2)
    behaviour = "holds too" if theirs.holds else "waits"
    first.drop()
    until("their turn", theirs.granted.is_set)
    expect(t, pando(w.server, *ours.split(), "-w", "0", path, *["1"] * (ours == "semaphore"), "--", "true"), 10)
    theirs.drop()
    return behaviour


def behaviour_beside(t, w, rival, recipe, ours):
    if recipe == "semaphore-mutex":
        return beside_a_semaphore(t, w, rival, recipe, ours)
    path = new_path()
    first = w.join(w.http if ours[0] == "/" else w.command, ours, path)
    until("the first holder", first.granted.is_set)
    theirs = w.join(rival, recipe, path)
    if has_failed(theirs) or theirs.holds:
        first.drop()
        return "fails" if has_failed(theirs) else "holds too"
    take_turns(t, w, [first, theirs, w.join(first.library, ours, path)])
    return "waits"


@pytest.mark.parametrize_by("name", rivals)
def test_at_random(t, w, rival):
    """Curator's recipes ignore each other, so each has a storm of its own."""
    groups = [[recipe] for recipe in rival.recipes if recipe not in READERS and recipe != "writer"]
    for recipes in groups + [["writer", "reader"]] * (rival is w.curator):
        storm(t, w.ours + [(rival, recipe) for recipe in recipes] * (len(w.ours) // len(recipes)), 60)


def storm(t, kinds, steps, midway=lambda: None):
    dice, path, present = random.Random(1), new_path(), []
    for step in itertools.count():
        if step == steps // 2:
            midway()
        if step < steps and (len(present) < 2 or len(present) < 8 and dice.random() < 0.6):
            present.append(Contender(*dice.choice(kinds), path))
        elif present:
            c = until("a holder among %s" % present, lambda: next((c for c in present if c.holds), None))
            exclude_each_other(t, present)
            c.drop()
            present.remove(c)
        else:
            return


def test_the_guides_table(t, w, newest):
    guide = pathlib.Path(pandotest.ROOT, "docs/use/recipes.md").read_text()
    table = guide[guide.index("| Library |"):].split("\n\n")[0].splitlines()[2:]
    rows = {cells[0]: cells[1:] for cells in (line.strip("| ").split(" | ") for line in table)}
    rivals = rivals_of_the_table(w, newest)
    t.eq(sorted(rows), sorted(rivals), "the libraries")
    over_http = {"lock --curator": "/locks?curator", "elect --curator": "/elections?curator",
                 "lock -x --curator": "/locks?curator&mode=write"}
    for name, (by_default, to_use, on_zookeeper) in rows.items():
        start, recipes = rivals[name] or (None, [])
        to_use = to_use.split("`")[1]
        for recipe in recipes:
            t.eq(behaviour_beside(t, w, start(), recipe, "lock"), by_default.strip("*"), f"{name} beside lock")
            like_zookeeper = on_zookeeper.split("`")[1]
            like_zookeeper += " --curator" * (like_zookeeper != "semaphore" and "--kazoo" not in like_zookeeper)
            for ours in filter(None, {to_use, like_zookeeper, over_http.get(like_zookeeper)}):
                t.eq(behaviour_beside(t, w, start(), recipe, ours), "waits", f"{name} beside {ours}")
    expect(t, pando(w.server, "lock", "--curator", "--kazoo", "/both", "--", "true"), 2, "cannot be combined")
    t.eq(w.http.api.put("/locks/both?curator&kazoo", b"", w.http.api.session()).status, 400, "both over HTTP")
    w.command.warnings.clear()


def test_readers_share(t, w):
    for recipe, kazoo_shares in ("lock -r", False), ("lock -r --kazoo", True):
        path = new_path()
        first = w.join(w.command, recipe, path)
        theirs = w.join(w.kazoo, "ReadLock", path)
        later = [w.join(library, recipe, path) for library, recipe in
                 ((w.command, "lock -r"), (w.http, "/locks?mode=read"), (w.curator, "reader"))]
        until("the later readers", lambda: all(c.holds for c in later))
        t.eq(theirs.holds, kazoo_shares, "kazoo's reader beside " + recipe)
        t.eq(holders(t, w, path), [c.node for c in (first, theirs, *later) if c.holds], "who is shown to hold")
        take_turns(t, w, [first, *later, theirs])


def holders(t, w, path):
    rows = map(json.loads, command.Tool(t, w.server).run("-o", "json", "holders", path)[1].splitlines())
    nodes = [row["node"] for row in rows if row["held"]]
    t.eq([one["node"] for one in w.http.api.get("/locks" + path)["holders"]], nodes, "the holders over HTTP")
    tenures = w.http.api.get("/history/locks" + path)["tenures"]
    t.eq([one["node"] for one in tenures if one["state"] == "holding"], nodes, "the holders in the history")
    return nodes


@pytest.mark.parametrize_by("name", rivals)
def test_all_views_agree(t, w, rival):
    for library, recipe in [(rival, recipe) for recipe in rival.recipes] + w.ours * (rival is w.kazoo):
        top = new_path()
        queue = [w.join(library, recipe, top + "/it") for _ in range(2)]
        holding = queue if queue[0].shared else queue[:1]
        until("the holders", lambda: all(c.holds for c in holding))
        lock_views.check(t, w.server, top, top + "/it",
                         lock_views.Lock(lock_views.CERTAIN, [c.node for c in holding], len(queue) - len(holding)))
        take_turns(t, w, queue)


def test_a_latch_is_not_stranded(t, w):
    """It ignores a change of the node that it watches, and then never hears of the deletion."""
    for recipe in "lock", "elect":
        path = new_path()
        queue = [w.join(w.command, recipe, path), w.join(w.curator, "latch", path)]
        expect(t, pando(w.server, "revoke", path), 1, "LeaderLatch")
        t.eq(w.http.api.get("/locks" + path)["holders"][0].get("irrevocable"), "latch", "what the page is told")
        take_turns(t, w, queue)
    for recipe in w.http.recipes:
        path = new_path()
        queue = [w.join(w.http, recipe, path), w.join(w.curator, "latch", path)]
        t.eq(w.http.request(queue[0], "0s").reply().status, 200, "a repeated request")
        take_turns(t, w, queue)


def test_kazoo_keeps_its_path(t, w):
    for library, recipe in (w.command, "lock"), (w.http, "/locks?mode=write"):
        path = new_path()
        queue = [w.join(library, recipe, path), w.join(w.kazoo, "Lock", path), w.join(library, recipe, path)]
        until("it is no container", lambda: "container" not in expect(t, pando(w.server, "stat", path), 0))
        take_turns(t, w, queue)
        expect(t, pando(w.server, "lock", "/passing", "--", "true"), 0)
        until("containers have been deleted", lambda: not w.client.call("exists", "/passing").value)
        t.ok(w.client.call("exists", path).value, "the path that kazoo has used")


def test_a_recursive_delete_spares_them(t, w):
    api = w.http.api
    for library, recipe in (w.command, "lock"), (w.kazoo, "Lock"), (w.curator, "mutex"), (w.curator, "latch"):
        top = new_path()
        c = w.join(library, recipe, top + "/locks/job")
        expect(t, pando(w.server, "delete", "-r", top), 5, c.node, "--force")
        command.Tool(t, w.server).fails(5, c.node, "multi", data=b"delete -r " + top.encode())
        t.eq(api.delete("/nodes%s?recursive" % top).code, "in_use", "over HTTP")
        t.eq(api.post("/txn", {"ops": [{"op": "delete", "path": top, "recursive": True}]}).code, "in_use", "in a txn")
        t.ok(w.client.call("exists", c.node).value, "the holder's node")
        c.drop()
    for force in (lambda top: pando(w.server, "delete", "-r", "--force", top)[0] == 0,
                  lambda top: api.delete("/nodes%s?recursive&protect=false" % top).status == 204):
        top = new_path()
        w.client.must("create", top)
        w.client.must("create", top + "/a__lock__", flags=3)
        t.ok(force(top), "it can be forced")
    for delete in (lambda top: pando(w.server, "delete", "-r", top)[0] == 0,
                   lambda top: api.delete("/nodes%s?recursive" % top).status == 204):
        top = new_path()
        w.client.must("create", top)
        for name in "member-", "block-", "release-":
            w.client.must("create", top + "/" + name, flags=3)
        t.ok(delete(top), "a list of members is no lock")
    top = new_path()
    w.client.must("create", top)
    w.client.must("create", top + "-__lock__")
    w.client.must("create", top + "/" + uuid.uuid4().hex, flags=1)
    t.eq(api.delete("/nodes%s?recursive" % top).code, "in_use", "a lease of kazoo's Semaphore")
    expect(t, pando(w.server, "delete", "-r", top), 5, "--force")
    unless = {"if": [{"path": top, "exists": False}], "ops": [{"op": "delete", "path": top, "recursive": True}]}
    t.eq(api.post("/txn", unless).status, 200, "a delete in a branch that does not run")


def test_while_the_level_rises(t, newest):
    def rise():
        del server.settings["entryLevel"]
        server.restart()

    with t.server({"entryLevel": 11, "maxSessionTimeout": 600000}) as server, curator(server) as java:
        ours = Command(server)
        kinds = [(ours, "lock"), (java, "mutex")] + ([(Command(server, releases.tool(t)), "lock")] if newest else [])
        storm(t, kinds, 100, rise)
