"""A small tree with every awkward kind of node, and the rules that any write to it must keep.

/shop belongs to ann, who makes the writes, and /billing to a second application. A holder's session owns the locks.
"""

import collections
import os
import re

from cryptography.exceptions import InvalidTag

import cipher
import httpapi
import pandotest
import roles
from command import Tool
from zkwire import ALL, CONTAINER, OPEN_ACL, READ, TTL, WRITE

Node = collections.namedtuple("Node", "data acl kind version")
ANN = ("digest", "ann:" + roles.ANN_HASH)
CLOSED, WRITE_ONLY = [(ALL, *ANN)], [(WRITE, *ANN)]
KEYS = {"one": bytes(range(32)), "two": bytes(range(32, 64))}
CONTENDERS = ["/shop/locks/job/x-lock-0000000000", "/billing/lock/x-lock-0000000000"]
SECRET = re.compile(rb"^(?:([^=\n]+)=)?(\{cipher\}pando:\S+)$", re.M)
OLDEST_LEVEL = 11  # of the feature versions that must have the guards
BUILT_IN = {"/keys", "/keys/%leases", "/zookeeper"}


def secret(path, prop=""):
    return cipher.encrypt(KEYS, "one", b"hunter2", path, prop)


def within(path, tops):
    return any(path == top or path.startswith(top.rstrip("/") + "/") for top in tops)


NODES = [
    ("/shop", b""), ("/shop/plain", b"old"), ("/shop/dir", b""), ("/shop/dir/leaf", b"leaf"),
    ("/shop/vault", b""), ("/shop/vault/password", secret("/shop/vault/password").encode()),
    ("/shop/limited", b""), ("/shop/limited/item", b"item"), ("/shop/dropbox", b"letter", WRITE_ONLY),
    ("/shop/private", b""), ("/shop/private/note", b"old"), ("/shop/private/gone", b"gone"),
    ("/shop/gate", b""), ("/billing", b""), ("/billing/rate", b"7"),
    ("/keys/app", b""), ("/keys/app/k=", b"k"), ("/keys/app/gone=", b"gone"),
    ("/zookeeper/quota/shop", b""), ("/zookeeper/quota/shop/limited", b""),
    ("/zookeeper/quota/shop/limited/zookeeper_limits", b"count=100,bytes=-1"),
    ("/zookeeper/quota/shop/limited/zookeeper_stats", b"count=0,bytes=0"),
    ("/config", b""), ("/config/layers", b""), ("/config/history", b""),
]
PASSWORD = "password=%s\n" % secret("/config/layers/shop", "password")
CHANGES = [("shop", PASSWORD + "port=1\n"), ("billing", "rate=1\n"), ("shop", PASSWORD + "port=2\n"),
           ("billing", "rate=2\n")]


class World:
    """A server at that feature version, on which the tree is built again and again."""

    def __init__(self, t, level):
        self.t = t
        self.server = httpapi.serve(t, {**roles.SETTINGS, "entryLevel": level, "extendedTypesEnabled": "true",
                                        "znode.container.checkIntervalMs": 5, "initialZxid": 1 << 40})
        self.ring = os.path.join(self.server.folder, "ring")
        cipher.write_ring(self.ring, KEYS, "two")
        os.chmod(self.ring, 0o600)
        self.api = self.server.api.as_caller("ann:secret")
        self.root = self.server.client(timeout=600000)
        self.root.must("auth", "digest", b"root:secret")
        Tool(t, self.server).must("keyspace", "create", "/keys")
        self.early = self.before = None

    def __enter__(self):
        return self

    def __exit__(self, *failure):
        self.root.drop()
        return self.server.__exit__(*failure)

    def run(self, words, data=None, auth=roles.ANN, **variables):
        """(status, all output)."""
        status, out, err = Tool(self.t, self.server).run(*words, data=data, PANDO_AUTH=auth, PANDO_KEYRING=self.ring,
                                                         **variables)
        return status, (out + err).decode()

    def apply(self, *ops):
        results = self.root.must("multi", list(ops))
        assert all(kind != -1 for kind, _ in results), results

    def build(self):
        """Sets `early` to a zxid at which everything was open and had older values, and `before` to the result."""
        for parent in "/", "/keys", "/zookeeper/quota":
            for path in {parent.rstrip("/") + "/" + name for name in self.root.must("children", parent)} - BUILT_IN:
                self.root.must("remove_recursive", path)
        records = [("create", "/config/history/change-", ("# who: x\n[%s]\n%s" % change).encode(), OPEN_ACL, 2)
                   for change in CHANGES]
        self.apply(*(("create", *node) for node in NODES), ("create_ttl", "/shop/ttl", b"ttl", OPEN_ACL, TTL, 1 << 30),
                   *records,
                   *(("create", "/config/layers/" + name, text.encode()) for name, text in dict(CHANGES).items()),
                   *(("create_container", path, b"", OPEN_ACL, CONTAINER)
                     for path in ("/shop/locks", "/shop/locks/job", "/billing/lock")),
                   *(("create", path[:-10], b"holder", OPEN_ACL, 3) for path in CONTENDERS))
        self.early = self.root.call("sync", "/").zxid
        self.apply(("set", "/shop/private/note", b"new"), ("delete", "/shop/private/gone"),
                   ("delete", "/keys/app/gone="))
        for path in "/shop/private", "/shop/private/note", "/keys/app", "/keys/app/k=":
            self.root.must("set_acl", path, CLOSED)
        self.root.must("set", "/shop/plain", b"plain")
        self.before = self.snapshot()

    def snapshot(self):
        """All nodes by path. Containers may vanish meanwhile."""
        nodes, level = {}, ["/"]
        while level:
            reads = [(read, path) for path in level for read in ("get", "children")]
            self.root.send("multi", [("if", [("/", 0, 2, 1)], len(reads)), *reads])
            for path in level:
                self.root.send("get_acl", path)
            results, below = self.root.recv().value[1:], []
            for path, (found, node), (_, names) in zip(level, results[::2], results[1::2]):
                acl = self.root.recv()
                if found == -1 or acl.err != 0:
                    continue
                data, stat = node
                kind = ("persistent" if stat.owner == 0 else "container" if stat.owner == -1 << 63
                        else "ttl" if stat.owner >> 56 == -1 else "ephemeral")
                if path.endswith("zookeeper_stats"):
                    data, stat = b"", stat._replace(version=0)
                nodes[path] = Node(data or b"", tuple(map(tuple, acl.value[0])), kind, stat.version)
                below += [path.rstrip("/") + "/" + name for name in names]
            level = below
        return nodes

    def release_locks(self):
        """Returns the tree once the server has removed the containers that the locks leave."""
        for path in CONTENDERS:
            self.root.call("delete", path)

        def settled():
            nodes = self.snapshot()
            parents = {path.rpartition("/")[0] for path in nodes}
            return not any(node.kind == "container" and path not in parents and path in self.before
                           for path, node in nodes.items()) and nodes
        return pandotest.wait_until(settled, "the removal of empty containers", pause=0.002)


def differences(before, after):
    return sorted(path for path in {*before, *after} if before.get(path) != after.get(path))


def secrets_of(path, node):
    """For each secret in the node, by its property, whether it decrypts there."""
    found = {}
    for prop, text in SECRET.findall(node.data) if "/history/" not in path else ():
        try:
            found[prop.decode()] = bool(cipher.decrypt(KEYS, text.decode(), path, prop.decode()))
        except InvalidTag:
            found[prop.decode()] = False
    return found


def readers(node):
    return {entry[1:] for entry in node.acl if entry[0] & READ}


def leaks(before, after):
    """Yields (kind, path) for each node that has gained readers, and each secret that is now clear or unreadable."""
    everybody = ("world", "anyone")
    for path, node in after.items():
        nearest = path
        while nearest not in before:
            nearest = nearest.rpartition("/")[0] or "/"
        if everybody not in readers(before[nearest]) and readers(node) - readers(before[nearest]):
            yield "opened", path
        now = secrets_of(path, node)
        if not all(now.values()):
            yield "unreadable", path
        for prop in secrets_of(path, before[path]) if path in before else ():
            if prop not in now and (not prop or re.search(b"^%s=" % prop.encode(), node.data, re.M)):
                yield "clear", path
