"""Writes ZooKeeper's snapshots and transaction logs, and compares trees across servers.

It shares nothing with pandod's reader. History is a model of ZooKeeper's tree that logs what is done to it, so that
tests can make files that a real server writes only by rare luck.
"""

import base64
import collections
import hashlib
import os
import struct
import subprocess
import zlib

from zkwire import OPEN_ACL, OPS, acl_list, buf, flag, i32, i64, text, vec

SUPER = b"super:secret"
SETTINGS = {
    "DigestAuthenticationProvider.superDigest": "super:" + base64.b64encode(hashlib.sha1(SUPER).digest()).decode(),
    "znode.container.checkIntervalMs": 2147483647,  # trees hold still while they are compared
    "maxSessionTimeout": 3600000,
}
CONTAINER = -1 << 63
TTL = -1 << 56
LOG_HEADER = b"ZKLG" + i32(2) + i64(0)

Node = collections.namedtuple("Node", "data acl czxid mzxid ctime mtime version cversion aversion owner pzxid")


def pandod(path, *args):
    return subprocess.run([path, *map(str, args)], capture_output=True, text=True, check=False)


def read_tree(server):
    """{path: [data in hex, ACL, Stat]} as JSON has it, without the node that lists the servers."""
    tree, paths = {}, ["/"]
    with server.client(timeout=3600000) as c:
        c.must("auth", "digest", SUPER)
        c.must("sync", "/")
        while paths:
            some, paths = paths[:200], paths[200:]
            c.send_bytes(b"".join(c.encode(name, path) for path in some for name in ("get", "get_acl", "children")))
            for path in some:
                (data, stat), (acl, _), names = (c.recv().value for _ in range(3))
                tree[path] = [None if data is None else data.hex(), [list(entry) for entry in acl], list(stat)]
                paths += [path.rstrip("/") + "/" + name for name in names]
        c.close_session()
    tree.pop("/zookeeper/config", None)
    return tree


def differences(got, want):
    """The first few paths at which two trees differ, with both sides."""
    paths = [path for path in sorted(set(got) | set(want)) if got.get(path) != want.get(path)]
    return [(path, got.get(path), want.get(path)) for path in paths[:3]]


def parent_of(path):
    return path.rpartition("/")[0] or "/"


def record(txn):
    return i64(zlib.adler32(txn)) + buf(txn) + b"B"


def sealed(content):
    return content + i64(zlib.adler32(content)) + text("/")


def snappy(content, block=1000):
    """snappy-java's stream, with every block one literal."""
    out = b"\x82SNAPPY\0" + i32(1) + i32(1)
    for at in range(0, len(content), block):
        part = content[at:at + block]
        size = bytes([len(part)]) if len(part) < 128 else bytes([len(part) & 127 | 128, len(part) >> 7])
        out += buf(size + b"\xf4" + struct.pack("<H", len(part) - 1) + part)
    return out


def node_digest(path, n, charset="utf-8"):
    if path.startswith("/zookeeper/"):
        return 0
    stat = struct.pack(">qqqqqiiiq", n.czxid, n.mzxid, n.pzxid, n.ctime, n.mtime, n.version, n.cversion, n.aversion,
                       n.owner)
    return zlib.crc32(path.rstrip("/").encode(charset, "replace") + (n.data or b"") + stat)


def snapshot(nodes, sessions, acls=None):
    """Up to the first seal. nodes: (path, Node), parents first. acls: those that the cache knows; by default all."""
    acls = sorted({tuple(n.acl) for _, n in nodes} if acls is None else acls)
    numbers = {acl: number for number, acl in enumerate(acls, 1)}
    parts = [b"ZKSN", i32(2), i64(-1), vec(sessions.items(), lambda s: i64(s[0]) + i32(s[1])),
             vec(acls, lambda acl: i64(numbers[acl]) + acl_list(acl))]
    for path, n in nodes:
        parts += [text(path.rstrip("/")), buf(n.data), i64(numbers.get(tuple(n.acl), len(acls) + 1)),
                  struct.pack(">qqqqiiiqq", *n[2:])]
    return sealed(b"".join(parts) + text("/"))


def with_digest(content, zxid, digest):
    return sealed(content + i64(zxid) + i32(2) + i64(digest))


class History:
    """A tree and its log. The operations return a multi's (type, record), which commit() makes a transaction."""

    def __init__(self, digests=True, charset="utf-8", epoch=1):
        self.digests, self.charset = digests, charset
        self.nodes = {path: Node(b"", OPEN_ACL, *[0] * 9) for path in
                      ("/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota")}
        self.sessions = {}
        self.zxid = epoch << 32  # of the last transaction
        self.time = 1700000000000
        self.records = {}  # by zxid

    def digest(self):
        return sum(node_digest(path, n, self.charset) for path, n in self.nodes.items())

    def children(self, path):
        return [p for p in self.nodes if p != "/" and parent_of(p) == path]

    def change(self, path, **fields):
        self.nodes[path] = self.nodes[path]._replace(**fields)

    def commit(self, *ops, session=1):
        kind, body = ops[0] if len(ops) == 1 else (OPS["multi"], vec(ops, lambda op: i32(op[0]) + buf(op[1])))
        self.zxid += 1
        txn = i64(session) + i32(0) + i64(self.zxid) + i64(self.time) + i32(kind) + body
        self.records[self.zxid] = record(txn + (i32(2) + i64(self.digest()) if self.digests else b""))
        self.time += 1

    def new_epoch(self):
        self.zxid = ((self.zxid >> 32) + 1) << 32

    def create(self, path, data=b"", acl=OPEN_ACL, owner=0):
        zxid, counter = self.zxid + 1, self.nodes[parent_of(path)].cversion + 1
        self.nodes[path] = Node(data, acl, zxid, zxid, self.time, self.time, 0, 0, 0, owner, zxid)
        self.change(parent_of(path), cversion=counter, pzxid=zxid)
        body = text(path) + buf(data) + acl_list(acl)
        if owner == CONTAINER:
            return OPS["create_container"], body + i32(counter)
        if TTL < owner < TTL + (1 << 40) and owner not in self.sessions:
            return OPS["create_ttl"], body + i32(counter) + i64(owner - TTL)
        return OPS["create"], body + flag(owner != 0) + i32(counter)

    def delete(self, path):
        del self.nodes[path]
        self.change(parent_of(path), pzxid=self.zxid + 1)
        return OPS["delete"], text(path)

    def set(self, path, data):
        self.change(path, data=data, version=self.nodes[path].version + 1, mzxid=self.zxid + 1, mtime=self.time)
        return OPS["set"], text(path) + buf(data) + i32(self.nodes[path].version)

    def set_acl(self, path, acl):
        self.change(path, acl=acl, aversion=self.nodes[path].aversion + 1)
        return OPS["set_acl"], text(path) + acl_list(acl) + i32(self.nodes[path].aversion)

    def open(self, session, timeout=3600000):
        self.sessions[session] = timeout
        self.commit((-10, i32(timeout)), session=session)

    def close(self, session, listed=True):
        paths = [path for path, n in self.nodes.items() if n.owner == session]
        for path in paths:
            self.delete(path)
        del self.sessions[session]
        self.commit((OPS["close"], vec(paths, text) if listed else b""), session=session)

    def snapshot(self, meanwhile=lambda: None):
        """(name, content). meanwhile() is called before each read of the tree, and may change it."""
        name, sessions = "snapshot.%x" % self.zxid, dict(self.sessions)
        acls = {tuple(n.acl) for n in self.nodes.values()}
        nodes, paths = [], ["/"]
        while paths:
            meanwhile()
            path = paths.pop()
            if path in self.nodes:
                nodes.append((path, self.nodes[path]))
                paths += self.children(path)
        content = snapshot(nodes, sessions, acls)
        return name, with_digest(content, self.zxid, self.digest()) if self.digests else content

    def log(self, first=0, last=1 << 63):
        """(name, content) with the transactions of that range, and preallocated zeros."""
        zxids = [zxid for zxid in self.records if first <= zxid <= last]
        return "log.%x" % zxids[0], LOG_HEADER + b"".join(self.records[zxid] for zxid in zxids) + bytes(300)

    def tree(self):
        """What read_tree has to find."""
        tree = {}
        for path, n in self.nodes.items():
            count = len(self.children(path))
            stat = [n.czxid, n.mzxid, n.ctime, n.mtime, n.version, 2 * n.cversion - count, n.aversion,
                    n.owner if n.owner in self.sessions else 0, len(n.data or b""), count, n.pzxid]
            tree[path] = [None if n.data is None else n.data.hex(), [list(entry) for entry in n.acl], stat]
        del tree["/zookeeper/config"]
        return tree


def write(directory, *files):
    """Writes (name, content) pairs into the directory's version-2; returns the directory."""
    os.makedirs(os.path.join(directory, "version-2"))
    for name, content in files:
        with open(os.path.join(directory, "version-2", name), "wb") as out:
            out.write(content)
    return directory


def password(session):
    """ZooKeeper's, by the specification of java.util.Random."""
    seed, out = (session ^ 0xb3415c00 ^ 0x5deece66d) % (1 << 48), b""
    for _ in range(4):
        seed = (seed * 0x5deece66d + 11) % (1 << 48)
        out += struct.pack("<I", seed >> 16)
    return out
