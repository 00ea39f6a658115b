"""Two administrators run random commands on an ensemble, with stalls and failovers, while applications write through
all ports. Undoing any one command leaves the tree as if it had not run, or names a conflict and writes nothing.

The model takes only the ids from the history. It learns what a command did by comparing the tree before and after."""

import collections
import concurrent.futures
import json
import random
import re
import threading
import time

import pytest

import consul_cluster
import etcd_cluster
import pandotest
import web
from command import expect, pando
from consul_cluster import b64
from ensemble import Ensemble
from interloper import Interloper
from variants import Variant

OPTIONS = {
    "seed": 1,
    "rounds": 20,
    "stall": 1,  # seconds
}
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.no_asan),
    Variant("long", pytest.mark.long, rounds=300, stall=6.0),
]

CONFLICT = 5
ROOTS = {"zookeeper": "/m", "http": "/m", "etcd": "/etcd/m", "consul": "/consul/m"}
# Small transactions, so that most moves need several.
SETTINGS = {"unsafeNoFsync": "yes", "jute.maxbuffer": 20000, "maxSessionTimeout": 600000}

Command = collections.namedtuple("Command", "id words writes touched_since")


def is_within(path, top):
    return (path + "/").startswith(top + "/")


def write(member, port, name, value):
    """Sets or creates a node below the port's root, or with None deletes it. Returns whether that was acknowledged."""
    path, method = "/m/" + name, "DELETE" if value is None else "PUT"
    if port == "etcd":
        body = {"key": b64(path.encode()), **({} if value is None else {"value": b64(value.encode())})}
        return member.gateway.request("POST", "/v3/kv/" + ("put" if value else "deleterange"), None,
                                      json.dumps(body)).status == 200
    if port == "consul":
        return member.consul.request(method, "/v1/kv" + path, None, value).status == 200
    if port == "http":
        return member.http.request(method, "/v1/nodes" + path, None, value).status < 300
    with member.client() as client:
        if value is None:
            return client.call("delete", path).err == 0
        return 0 in (client.call("create", path, value.encode()).err, client.call("set", path, value.encode()).err)


def path_of(port, name):
    return "%s/%s%s" % (ROOTS[port], name, "" if ROOTS[port] == "/m" else "=")


def keep_writing(ensemble, port, seed, stop):
    """An application beside the administrators' nodes. Returns what was last acknowledged of each path."""
    rand, known, doubtful = random.Random("%s%d" % (port, seed)), {}, 0
    while not stop.wait(0.05):
        name = "live-%s-%d-%d" % (port, doubtful, rand.randrange(5))
        value = None if known.get(path_of(port, name)) and rand.random() < 0.4 else "v%d" % rand.getrandbits(40)
        try:
            is_acknowledged = write(rand.choice(list(ensemble)), port, name, value)
        except Exception:  # noqa: BLE001 - each port's client has its own errors for a member that is away
            is_acknowledged = False
        known[path_of(port, name)] = value
        if not is_acknowledged:
            del known[path_of(port, name)]
            doubtful += 1
    return known


class Model:
    def __init__(self, t, ensemble):
        self.t, self.ensemble, self.rand = t, ensemble, random.Random(t.options.seed)
        self.commands, self.seen, self.tree = [], collections.Counter(), {}

    def read(self):
        """{path: (value, ACL)} of the nodes and keys."""
        said = expect(self.t, pando(self.ensemble, "--linearizable", "dump", "/"), 0)
        nodes = [json.loads(line) for line in said.splitlines() if line.startswith('{"path"')]
        return {node["path"]: (node.get("data"), node.get("acl")) for node in nodes
                if is_within(node["path"], "/m") or node["path"].endswith("=")}

    def observe(self):
        """{path: (before, after)} of what has changed since the last call."""
        old, self.tree = self.tree, {path: node for path, node in self.read().items() if "/live-" not in path}
        writes = {path: (old.get(path), self.tree.get(path)) for path in {*old, *self.tree}
                  if old.get(path) != self.tree.get(path)}
        for command in self.commands:
            command.touched_since.update(writes)
        return writes

    def value(self):
        return "%x" % self.rand.getrandbits(40) + "." * self.rand.choice((0, 7000, 7000))

    def application(self, port, name, value):
        if value is None or ROOTS[port] != "/m" or ("/m/" + name).rpartition("/")[0] in self.tree:
            pandotest.wait_until(lambda: self.tries(port, name, value) or value is None, "a write of " + name)
        for command in self.commands:
            command.touched_since.add(path_of(port, name))

    def tries(self, *words):
        try:
            return write(self.ensemble.wait_leader(), *words)
        except Exception:  # noqa: BLE001 - as in keep_writing
            return False

    def fill(self):
        for port in "zookeeper", "etcd", "consul":
            for directory in "abc":
                if port == "zookeeper":
                    self.application(port, directory, "top")
                    self.observe()
                for name in "wxyz":
                    self.application(port, directory + "/" + name, self.value())
        self.observe()

    def leaves(self, root):
        return sorted(path for path in self.tree if re.fullmatch(root + "/[^/]+/[^/]+", path))

    def work(self):
        for _ in range(self.rand.randrange(4)):
            port = self.rand.choice(sorted(ROOTS))
            directory = self.rand.choice(self.leaves(ROOTS[port]) or ["/a/x"]).split("/")[-2]
            self.application(port, directory + "/" + self.rand.choice("vwxyz"),
                             None if self.rand.random() < 0.25 else self.value())
        self.observe()

    def draw_command(self, needs_several):
        """(words, the kind of its write requests)"""
        root = self.rand.choice(sorted(ROOTS.values()))
        if len(self.leaves(root)) < 4:
            self.fill()
        some = self.rand.sample(self.leaves(root), 3)
        directory, fresh = some[0].rpartition("/")[0], "%s/n%x" % (root, self.rand.getrandbits(24))
        if needs_several:
            return ("delete", *some), "delete"
        return self.rand.choice([
            ("mv", "--split", directory, fresh), ("mv", "--split", directory, fresh), ("delete", "-r", directory),
            ("cp", "-r", "--split", directory, fresh), ("set", some[0], self.value()[:10]),
            ("acl", "set", "-R", directory, "world:anyone:cdrwa,ip:10.%d.0.0/16:r" % self.rand.randrange(250)),
        ]), "multi"

    def disturb(self, fault, link):
        self.seen[fault] += 1
        leader = self.ensemble.wait_leader()
        if fault == "failover":
            leader.kill9()
            self.ensemble.wait_leader()
            leader.start()
        elif fault == "stall":
            leader.pause()
            time.sleep(self.t.options.stall)
            leader.resume()
        link.cut()

    def administer(self, fault):
        words, kind = self.draw_command(fault is not None)
        member = self.ensemble.others(self.ensemble.wait_leader())[0]
        with Interloper(member, lambda: self.disturb(fault or "reconnect", link), 2, kind) as link:
            expect(self.t, pando(link, "--timeout", "5m", "--session", "5m", *self.login(), *words), 0)
        self.ensemble.wait_whole()
        listed = expect(self.t, pando(self.ensemble, "-o", "json", "history", "-n", 10000), 0)
        newest = next(changeset for changeset in map(json.loads, listed.splitlines()) if changeset.get("verb"))
        self.t.eq(newest["verb"].split()[0], words[0], "the verb")
        self.commands.append(Command(newest["id"], words, self.observe(), set()))

    def login(self):
        return "--auth", "digest:%s:secret" % self.rand.choice(("ann", "bob"))

    def undo(self):
        command, before = self.commands.pop(self.rand.randrange(len(self.commands))), self.tree
        status, said = pando(self.ensemble, *self.login(), "undo", "-y", command.id)
        writes, what = self.observe(), "the undo of %s: %s" % (command.words, said)
        self.seen["conflict" if status else "undone"] += 1
        if status != 0:
            self.t.eq((status, sorted(writes)), (CONFLICT, []), what)
            named = re.findall(r"^(?:skip-changed|keep-parent) +(\S+)", said, re.M)
            self.t.ok(named and all(any(is_within(path, other) or is_within(other, path)
                                        for other in command.touched_since) for path in named), "the cause of " + what)
            return
        self.t.eq(sorted(set(writes) - set(command.writes)), [], "other nodes in " + what)
        for path, (old, new) in command.writes.items():
            self.t.ok(self.tree.get(path) == old, "%s is not as it was after %s" % (path, what))
            self.t.ok(before.get(path) in (old, new), "a later write of %s is lost in %s" % (path, what))

    def run(self):
        self.fill()
        for i in range(self.t.options.rounds):
            self.administer({3: "failover", 9: "stall"}.get(i % 20))
            self.work()
            while len(self.commands) > self.rand.randrange(4):
                self.undo()


def test_agrees_with_the_model(t):
    """Undo by id agrees with the model."""
    with Ensemble(pandotest.Pandod, settings=SETTINGS, start=False) as ensemble:
        for member in ensemble:
            member.http = web.Port()
            member.own["httpAddress"] = member.http.address
            etcd_cluster.open_port(consul_cluster.open_port(member, member.own), member.own).spawn()
        consul_cluster.wait_serving(ensemble)
        expect(t, pando(ensemble, "create", "/m"), 0)
        model, stop = Model(t, ensemble), threading.Event()
        model.observe()
        with concurrent.futures.ThreadPoolExecutor(len(ROOTS)) as pool:
            applications = [pool.submit(keep_writing, ensemble, port, t.options.seed, stop) for port in ROOTS]
            try:
                model.run()
            finally:
                stop.set()
        tree = model.read()
        for known in (application.result() for application in applications):
            t.ok(known, "the application has written")
            t.eq({path: tree.get(path, [None])[0] for path in known}, known, "its acknowledged writes")
    print("# seed %d: %s" % (t.options.seed, dict(model.seen)))
    t.eq(sorted(model.seen), ["conflict", "failover", "reconnect", "stall", "undone"], "what has occurred")
