"""A random accident under running applications of kazoo, Curator, etcd and Consul, which also work while undo waits
for its answer. Afterwards the durable data equal those before, or undo has named each difference.

The model knows nothing of plans: it compares the trees, and remembers what the applications have written."""

import collections
import pathlib
import random
import re
import subprocess

import consul
import pytest
from kazoo.client import KazooClient

import consul_cluster
import jvm
import key_commands
import pandotest
from command import Tool, expect, pando
from python_etcd3 import etcd3

OPTIONS = {"seed": 1, "rounds": 60}
pytestmark = [pytest.mark.interop, pytest.mark.gate(stage="address"), pytest.mark.needs("etcd")]

DIRECTORIES = ["", "/a", "/a/b", "/c"]
LEAVES = [directory + name for directory in DIRECTORIES for name in ("/x", "/y")]
OTHER_ACL = "world:anyone:cdrwa,ip:10.0.0.0/8:r"

Node = collections.namedtuple("Node", "value acl version")


class Kazoo:
    prefix, suffix = "", ""

    def __init__(self, client):
        self.client, self.held = client, None

    def lock(self, path):
        if self.held:
            self.held.release()
        self.held = self.client.Lock(path)
        self.held.acquire(blocking=False)

    def put(self, path, value, ephemeral=False):
        if self.client.exists(path):
            self.client.set(path, value.encode())
        else:
            self.client.create(path, value.encode(), ephemeral=ephemeral, makepath=True)

    def register(self, path):
        self.put(path, "here", ephemeral=True)


class Curator:
    def __init__(self, process):
        self.process = process

    def call(self, *words):
        print(*words, file=self.process.stdin, flush=True)
        assert self.process.stdout.readline() == "\n", words

    def lock(self, path):
        self.call("lock", path)

    def put(self, path, value):
        self.call("put", path, value)

    def register(self, path):
        self.call("register", path, "here")


class Etcd:
    prefix, suffix = "/etcd", "="

    def __init__(self, client):
        self.client, self.lease, self.held = client, client.lease(3600, lease_id=1), None

    def lock(self, path):
        """As the Go client's mutex."""
        if self.held:
            self.client.delete(self.held)
        self.held = "%s/%x" % (path, self.lease.id)
        self.client.put(self.held, "", self.lease)

    def put(self, path, value):
        self.client.put(path, value)

    def register(self, path):
        self.client.put(path, "here", self.lease)


class Consul:
    prefix, suffix = "/consul", "="

    def __init__(self, client):
        self.client, self.session = client, client.session.create(lock_delay=0)

    def lock(self, path):
        self.client.kv.put(path[1:], "here", acquire=self.session)

    def put(self, path, value):
        self.client.kv.put(path[1:], value)

    register = lock


class Round:
    def __init__(self, t, server, rand, apps, name):
        self.t, self.server, self.rand, self.apps, self.name = t, server, rand, apps, name
        self.root, self.suffix = apps[0].prefix + name, apps[0].suffix
        self.written = {}

    def read(self):
        """({path: Node} of what lasts, {path: owner} of the rest that a client owns)"""
        durable, owned = {}, {}
        for node in self.server.api.get("/nodes%s?tree" % self.root).json.get("nodes", []):
            path, stat = node["path"], node["stat"]
            if stat["ephemeralOwner"] != "0x0":
                owned[path] = stat["ephemeralOwner"]
            elif not stat.get("container") and path.endswith(self.suffix):
                durable[path] = Node(node["data"], self.server.kazoo.get_acls(path)[0], stat["version"])
        return durable, owned

    def put(self, app, place):
        value = self.written[self.root + place + self.suffix] = "v%d" % self.rand.getrandbits(40)
        app.put(self.name + place, value)

    def work(self, writes_data):
        for _ in range(self.rand.randrange(4)):
            app, directory = self.rand.choice(self.apps), self.name + self.rand.choice(DIRECTORIES)
            if writes_data and self.rand.random() < 0.5:
                self.put(app, self.rand.choice(LEAVES))
            elif self.rand.random() < 0.6:
                app.lock(directory + "/lock")
            else:
                app.register("%s/members/%s" % (directory, type(app).__name__))

    def accident(self):
        directory, leaf = self.root + self.rand.choice(DIRECTORIES), self.root + self.rand.choice(LEAVES)
        words = self.rand.choice([("delete", "-rf", directory)] * 3 + [
            ("delete", "-rf", self.root), ("delete", leaf), ("set", leaf, "oops"), ("acl", "set", leaf, OTHER_ACL)])
        expect(self.t, pando(self.server, "--auth", "digest:oops:secret", *words), 0)

    def run(self, seen):
        for place in ([] if self.suffix else DIRECTORIES) + LEAVES:
            for _ in range(self.rand.randrange(1, 4)):
                self.put(self.apps[0], place)
        self.work(False)
        before, owned = self.read()
        self.written.clear()
        self.accident()
        damaged, writes_data = self.read()[0], self.rand.random() < 0.4
        self.work(writes_data)
        lost = {owned[path] for path in set(owned) - set(self.read()[1]) if "/members/" in path and not self.suffix}
        options = ["--by", "digest:oops", "--skip-conflicts"] if writes_data else []
        said = expect(self.t, Tool(self.t, self.server).answering("y", "undo", *options, self.root, choice="1",
                                                                  meanwhile=lambda: self.work(writes_data)), 0)
        self.judge(before, damaged, said)
        self.t.ok(lost <= set(re.findall(r"sessions --end (\w+)", said)), "the sessions %s in %s" % (lost, said))
        seen.update(set(re.findall(r"^(?:skip-\w+|keep-\w+|set |the tree has changed|session)", said, re.M)))

    def judge(self, before, damaged, said):
        after, named = self.read()[0], set(re.findall(r"^(?:skip|keep)-\w+ +(\S+)", said, re.M))
        for path, old in before.items():
            new, what = after.get(path), "%s was %s, and is %s after %s" % (path, old, after.get(path), said)
            if path in self.written:
                self.t.ok(new and new.value == self.written[path], "the application's write is lost: " + what)
                self.t.ok(path in named or damaged.get(path) == old, "a difference is not named: " + what)
            elif self.t.ok(new and new[:2] == old[:2], what) and self.suffix:
                self.t.ok(new.version >= old.version or "not kept: the versions" in said, what)
            elif new:
                self.t.ok(new.version >= old.version, what)
        self.t.eq([path for path in set(after) - set(before) if not re.search("/lock|/members", path)], [], "new data")


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if jvm.missing("curator"):
        pandotest.skip("needs " + jvm.missing("curator"))


def test_agrees_with_the_model(t):
    """Undo agrees with the model."""
    agent, rand, seen = consul_cluster.Client(), random.Random(t.options.seed), collections.Counter()
    source = pathlib.Path(__file__).with_name("Application.java")
    with key_commands.serve(t, {"consulAddress": agent.address, "znode.container.checkIntervalMs": 3600000}) as server:
        server.consul, server.kazoo = agent, KazooClient(server.hosts, timeout=600)
        consul_cluster.wait_serving([server])
        server.kazoo.start(timeout=300)
        with subprocess.Popen(jvm.command(source, server.hosts), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True) as java, etcd3.client(*server.endpoints.split(":")) as etcd:
            groups = [[Kazoo(server.kazoo), Curator(java)]] * 3 + [
                [Etcd(etcd)], [Consul(consul.Consul(*agent.address.split(":")))]]
            for i in range(t.options.rounds):
                Round(t, server, rand, groups[i % len(groups)], "/r%d" % i).run(seen)
        server.kazoo.stop()
    print("# seed %d: %s" % (t.options.seed, dict(seen)))
    t.ok(set(seen) >= {"skip-changed", "skip-contender", "the tree has changed", "session"}, "what has occurred")
