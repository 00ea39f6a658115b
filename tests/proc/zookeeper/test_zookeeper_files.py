"""pandod --import-zookeeper, --check-zookeeper and --export-zookeeper on files that the test writes itself: what a real
ZooKeeper leaves only by bad luck, and damage."""

import contextlib
import gzip
import os
import pathlib
import random
import re
import subprocess
import tempfile
import threading
import time
from unittest import mock

import pytest

import command
import ensemble
import pandotest
import web
import zkfiles
from command import TOOL
from pandotest import wait_until
from zkfiles import CONTAINER, TTL, History, differences, read_tree
from zkwire import (
    ALL,
    BADARGUMENTS,
    EPHEMERAL,
    NOAUTH,
    NONODE,
    OPEN_ACL,
    OPS,
    READ,
    SEQUENTIAL,
    acl_list,
    buf,
    i32,
    text,
)

SESSION = 0x0100000012340000
YEAR = 365 * 86400 * 1000


class Place:
    """Scratch directories, and a server that is started on what was imported."""

    def __init__(self, t, directory):
        self.t, self.top, self.count = t, pathlib.Path(directory), 0

    def new(self):
        self.count += 1
        return self.top / str(self.count)

    def source(self, *files):
        return zkfiles.write(self.new(), *files)

    @staticmethod
    def run(*args):
        return zkfiles.pandod(pandotest.Pandod.path, *args)

    def succeeds(self, *args):
        said = self.run(*args)
        self.t.eq((said.returncode, said.stderr), (0, ""), "pandod %s" % (args,))
        return said.stdout

    def check(self, *files):
        return self.succeeds("--check-zookeeper", self.source(*files))

    def fails(self, pattern, *args):
        said = self.run(*args)
        self.t.ok(said.returncode == 1 and re.search(pattern, said.stderr) and "Sanitizer" not in said.stderr,
                  "expected %r, got status %d and %r" % (pattern, said.returncode, said.stdout + said.stderr))

    def refuses(self, pattern, *files):
        data = self.new()
        self.fails(pattern, "--data", data, "--import-zookeeper", self.source(*files))
        self.t.eq(os.listdir(data), ["lock"], "nothing is imported")

    @contextlib.contextmanager
    def serving(self, source, *args, settings=None):
        with self.t.server({**zkfiles.SETTINGS, **(settings or {})}, start=False) as server:
            server.said = self.succeeds("--data", server.data, "--import-zookeeper", source, *args)
            yield server.start()

    def same_tree(self, history, source, *args):
        with self.serving(source, *args) as server:
            self.t.eq(differences(read_tree(server), history.tree()), [], "the tree")
            return server.said


def small(digests=True):
    """A history with a session and a few nodes, and the snapshot of its empty beginning."""
    h = History(digests)
    empty = h.snapshot()
    h.open(SESSION)
    h.commit(h.create("/a", b"one"))
    h.commit(h.create("/a/own", None, owner=SESSION), session=SESSION)
    h.commit(h.set("/a", b"two"))
    return h, empty


def random_write(h, rng, top):
    """On so few names that nodes are deleted and created again all the time."""
    path = top + "".join("/" + rng.choice("abc") for _ in range(rng.randint(1, 3)))
    parent = h.nodes.get(zkfiles.parent_of(path))
    acl = [(ALL, "digest", "user%d:hash" % rng.randrange(1000))]
    session = rng.choice(list(h.sessions))
    if rng.random() < 0.03:
        h.close(session)
        h.open(h.zxid)
    elif path not in h.nodes:
        if parent is not None and parent.owner not in h.sessions:
            owner = rng.choice([0, 0, 0, session, CONTAINER, TTL + 30 * YEAR])
            h.commit(h.create(path, rng.choice([None, b"", b"x"]), rng.choice([OPEN_ACL, acl]), owner), session=session)
    elif not h.children(path) and rng.random() < 0.8:
        h.commit(h.set(path, b"last"), h.delete(path), *[h.create(path) for _ in range(rng.randrange(2))])
    else:
        h.commit(h.set(path, b"%d" % h.zxid) if rng.random() < 0.6 else h.set_acl(path, acl))


@pytest.fixture
def directory():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        yield directory


@pytest.fixture
def p(t, directory):
    return Place(t, directory)


@pytest.fixture
def place(t, directory):
    return Place(t, directory)


def test_fuzzy_snapshots(t, p):
    """Snapshots taken under writes converge."""
    rng, h, roots = random.Random(1), History(), ["/t%d" % number for number in range(4)]
    for number, top in enumerate(roots, 1):
        h.open(number)
        h.commit(h.create(top))

    def writes():
        for _ in range(rng.randrange(12)):
            random_write(h, rng, rng.choice(roots))

    for _ in range(100):
        writes()
    for _ in range(6):  # the digest, which the model computes on its own, covers every Stat
        first = h.zxid + 1
        snapshot = h.snapshot(writes)
        said = p.check(snapshot, h.log(first))
        t.ok("digest as of zxid %#x" % h.zxid in said, said)
    p.same_tree(h, p.source(snapshot, h.log()))


def test_compression(t, p):
    """gzip and Snappy."""
    h, _ = small()
    h.commit(h.create("/large", random.Random(1).randbytes(300000)))
    name, content = h.snapshot()
    said = p.succeeds("--set", "jute.maxbuffer=299999", "--check-zookeeper", p.source((name, content), h.log()))
    t.ok("a node has 300000 bytes; set jute.maxbuffer" in said, said)
    for suffix, packed in ((".gz", gzip.compress(content)), (".snappy", zkfiles.snappy(content))):
        t.ok("digest as of zxid %#x" % h.zxid in p.check((name + suffix, packed), h.log()), suffix)
        damaged = packed[:150000] + bytes([packed[150000] ^ 1]) + packed[150001:]
        p.refuses(r"snapshot\.\w+\%s: offset \d+" % suffix, (name + suffix, damaged), h.log())


def test_trailers(t, p):
    """Every release's end of a snapshot."""
    h, _ = small(digests=False)
    name, bare = h.snapshot()
    zxid = h.zxid.to_bytes(8, "big")
    with_digest = zkfiles.with_digest(bare, h.zxid, h.digest())
    for what, content, verified in (
            ("3.4", bare, False), ("3.6", with_digest, True), ("3.9", zkfiles.sealed(with_digest + zxid), True),
            ("3.9 without digests", zkfiles.sealed(bare + zxid), False),
            ("an empty digest", zkfiles.with_digest(bare, 0, 0), False),
            ("digest version 1", zkfiles.sealed(bare + zxid + i32(1) + text("abc")), False),
            ("digest version 3", zkfiles.sealed(bare + zxid + i32(3) + bytes(8)), False)):
        t.eq("digest as of" in p.check((name, content), h.log()), verified, what)
    p.refuses("unknown data after", (name, zkfiles.sealed(with_digest + zxid) + b"more"), h.log())


def test_digests(t, p):
    """The newest digest decides."""
    h, empty = small()
    h.change("/a", data=b"what the leader has")
    h.commit(h.create("/b"))
    h.digests = False
    h.commit((-1, i32(NONODE)))
    p.refuses(r"log\.100000001: offset \d+: the tree does not match ZooKeeper's digest at zxid 0x100000005", empty,
              h.log())
    t.ok("ignored" in p.succeeds("--check-zookeeper", p.source(empty, h.log()), "--ignore-digest"), "it says so")
    h.commit(h.create("/after-digests-were-turned-off"))
    p.refuses("digest at zxid 0x100000005", empty, h.log())
    name, bare = h.snapshot()
    p.refuses(r"snapshot\.\w+: offset %d: .* digest" % len(bare), (name, zkfiles.with_digest(bare, h.zxid, 1)), h.log())
    for charset in ("utf-8", "ascii", "latin-1"):
        h = History(charset=charset)
        empty = h.snapshot()
        h.commit(h.create("/caf\u00e9\u4e00"))
        t.ok("digest as of" in p.check(empty, h.log()), "a JVM whose charset is " + charset)


def test_digests_after_a_write_to_the_root(t, p):
    """A write to the root excuses later digests only.

    ZooKeeper then logs digests that its own tree does not have."""
    def mispredict(h, *ops):
        with mock.patch.object(h, "digest", return_value=1):
            h.commit(*ops)

    for write in (lambda h: [h.set_acl("/", [(ALL, "ip", "127.0.0.1")])], lambda h: [h.create("/b"), h.set("/", b"x")]):
        h, empty = small()
        verified = h.zxid
        mispredict(h, *write(h))
        mispredict(h, h.create("/c"))
        said = p.same_tree(h, p.source(empty, h.log()))
        t.ok("digest as of zxid %#x" % verified in said and "after a write to /" in said, said)
    h.new_epoch()
    mispredict(h, h.set("/", b"the end of the last epoch may be missing"))
    p.refuses("digest at zxid 0x200000001", empty, h.log())

    h, empty = small()
    h.change("/a", data=b"what the leader has")
    h.commit(h.create("/b"))
    h.commit(h.set("/", b"excuses no earlier difference"))
    p.refuses("digest at zxid %#x" % h.zxid, empty, h.log())

    h, _ = small()
    own = h.snapshot()
    h.change("/a", data=b"what the leader has")
    h.commit(h.set("/", b"a member's own digest does not vouch for it"))
    p.refuses("digest at zxid %#x" % h.zxid, own, h.log())


def test_transactions(t, p):
    """Every kind of transaction."""
    h, empty = small()
    refused = (OPS["create"], text("/never") + buf(b"") + acl_list(OPEN_ACL) + b"\0" + i32(9))
    h.commit(refused, (-1, i32(NONODE)), (-1, i32(-2)))
    h.commit((OPS["check"], text("/a") + i32(1)), h.set("/a", b"three"))
    h.commit((OPS["reconfig"], text("/zookeeper/config") + buf(b"server.1=old:1:2;3\nversion=1") + i32(-1)))
    h.commit(h.create("/box", owner=CONTAINER))
    h.commit((20, h.delete("/box")[1]))
    for number, (listed, with_digest) in enumerate(((True, True), (False, True), (True, False), (False, False)), 1):
        h.open(number)
        h.commit(h.create("/abc", owner=number), session=number)  # its list is as long as a digest
        h.digests = with_digest
        h.close(number, listed)
    kind, body = h.create("/from-3.3")
    h.commit((kind, body[:-4]))
    with p.serving(p.source(empty, h.log())) as server, server.client() as c:
        t.eq(differences(read_tree(server), h.tree()), [], "the tree")
        t.eq(c.must("get", "/zookeeper/config")[0], b"", "ZooKeeper's members are not advertised")
        t.ok(", 1 sessions" in server.said, server.said)
    h.commit((77, b""))
    p.refuses(r"offset \d+: cannot decode transaction %#x of type 77" % h.zxid, empty, h.log())


def test_owners(t, p):
    """Containers, TTLs and sessions share one field."""
    h, _ = small()
    like_a_ttl, like_an_old_ttl, ended = TTL + 5, CONTAINER + 5, 0x0200000000000001
    for session in (like_a_ttl, like_an_old_ttl, ended):
        h.open(session)
        h.commit(h.create("/of-%x" % (session % 2**64), owner=session), session=session)
    del h.sessions[ended]
    for path, owner in (("/due", TTL + 1), ("/due-3.5.3", CONTAINER + 1), ("/young", TTL + 30 * YEAR),
                        ("/young-3.5.3", CONTAINER + 30 * YEAR), ("/used", CONTAINER), ("/unused", CONTAINER)):
        h.commit(h.create(path, owner=owner))
    h.commit(h.create("/used/child"), h.delete("/used/child"))
    with p.serving(p.source(h.snapshot(), h.log()), settings={"znode.container.checkIntervalMs": 10}) as server:
        t.ok("digest as of" in server.said and "deleted 1 ephemeral nodes of session %#x" % ended in server.said and
             "(3 ephemeral, 2 containers, 4 with a TTL)" in server.said, server.said)
        with server.client() as c:
            wait_until(lambda: not {"due", "due-3.5.3", "used"} & set(c.must("children", "/")), "the expiries")
            t.eq(sorted(c.must("children", "/")), ["a", "of-8000000000000005", "of-ff00000000000005", "unused", "young",
                                                   "young-3.5.3", "zookeeper"], "what stays")
            t.eq(c.must("exists", "/of-ff00000000000005").owner, like_a_ttl, "a session of server 255")


def test_sessions(t, p):
    """Sessions go on, and no number comes twice."""
    h, empty = small()
    next_in_pando = (h.zxid >> 32) + 1 << 32 | 2  # what server 0 would call its first session
    h.open(next_in_pando)
    h.open(9, timeout=1)
    h.commit(h.create("/short", owner=9), session=9)
    h.close(SESSION)
    files = empty, h.log()
    with p.serving(p.source(*files)) as server, server.client() as c:
        t.ok(c.session.id > next_in_pando and c.must("create2", "/new")[1].czxid > h.zxid, "new numbers are higher")
        wait_until(lambda: c.err("exists", "/short") == NONODE, "the imported timeout")
        for session, password, alive in ((SESSION, zkfiles.password(SESSION), False), (next_in_pando, bytes(16), False),
                                         (next_in_pando, zkfiles.password(next_in_pando), True)):
            with server.client(session=session, password=password, last_zxid=h.zxid) as old:
                t.eq(old.session.id, session if alive else 0, "session %#x" % session)
    said = p.succeeds("--data", p.new(), "--import-zookeeper", p.source(*files, ("acceptedEpoch", b"77\r\n")))
    t.ok("start above %#x" % (78 << 32) in said, said)
    h.open(0x03abcdef00000001)
    said = p.succeeds("--data", p.new(), "--import-zookeeper", p.source(empty, h.log()))
    t.ok("start above 0xabcdf000000000" in said, said)


def test_acls(t, p):
    """ACLs of any scheme are kept and fail closed."""
    h, empty = small()
    closed = [("sasl", "alice"), ("x509", "CN=alice"), ("custom\x1b", "anyone"), ("world", "nobody"), ("auth", ""),
              ("ip", "not an address"), ("super", ""), ("skipacl", ""), ("role", "admin"), ("digest", "")]
    for number, who in enumerate(closed):
        h.commit(h.create("/n%d" % number, acl=[(ALL, *who)]))
    h.commit(h.create("/long", acl=[(READ, "digest", "u%d:hash" % number) for number in range(300)]))
    with p.serving(p.source(empty, h.log())) as server, server.client() as c:
        t.eq(differences(read_tree(server), h.tree()), [], "the ACLs are kept")
        c.must("auth", "digest", b"alice:secret")
        for number, who in enumerate(closed):
            t.eq((c.err("get", "/n%d" % number), c.err("set_acl", "/n%d" % number)), (NOAUTH, NOAUTH), str(who))
        t.ok('"sasl"' in server.said and '"custom\\x1b"' in server.said, server.said)
    incomplete = zkfiles.snapshot(list(h.nodes.items()), h.sessions,
                                  {tuple(n.acl) for path, n in h.nodes.items() if path != "/long"})
    name = "snapshot.%x" % h.zxid
    p.refuses('%s: offset %d: node "/long" refers to an ACL' % (name, incomplete.index(text("/long"))),
              (name, incomplete), h.log())
    h.commit(h.create("/zookeeper/access", b"mode enforce", [(ALL, "super", "")]))
    p.refuses("role policy", empty, h.log())


def test_over_limits(t, p):
    """What is over a limit is kept and reported."""
    h, empty = small()
    h.commit(h.create("/many", acl=OPEN_ACL + [(ALL, "digest", f"user{i}:hash") for i in range(256)]))
    h.commit(h.create("/long", acl=OPEN_ACL + [(ALL, "digest", "u" * 140000 + ":hash")]))
    h.commit(h.create("/zookeeper/quota/a", bytes(5000)))
    said = p.check(empty, h.log())
    for note in ('too many entries in an ACL (limit 256): 1 nodes, such as "/many"',
                 'too many bytes in an ACL (limit 131072): 1 nodes, such as "/long"',
                 '(limit 4096): 1 nodes, such as "/zookeeper/quota/a"'):
        t.ok(note in said, said)
    p.same_tree(h, p.source(empty, h.log()))


def test_closed_parents(t, p):
    """Closed parents of more open nodes are named."""
    h, empty = small()
    admin = [(ALL, "ip", "10.0.0.1")]
    h.commit(h.create("/apps", acl=admin), h.create("/apps/own", acl=admin))
    t.ok("existsNeedsRead" not in p.check(empty, h.log()), "a subtree with one ACL")
    h.commit(h.create("/apps/shop", acl=admin + [(ALL, "ip", "10.0.0.2")]), h.create("/apps/open"))
    notes = [line for line in p.check(empty, h.log()).splitlines() if "existsNeedsRead=no" in line]
    t.eq(['"/apps" is closed' in line for line in notes], [True], notes)
    said = p.succeeds("--check-zookeeper", p.source(empty, h.log()), "-DexistsNeedsRead=no")
    t.ok("is closed" not in said, said)


def test_quotas(t, p):
    """Quotas are in force."""
    h, empty = small()
    h.commit(h.create("/zookeeper/quota/a"), h.create("/zookeeper/quota/a/zookeeper_limits", b"countHardLimit=3"),
             h.create("/zookeeper/quota/a/zookeeper_stats", b"count=0,bytes=0"))
    with p.serving(p.source(empty, h.log()), settings={"enforceQuota": "true"}) as server, server.client() as c:
        t.eq(c.must("get", "/zookeeper/quota/a/zookeeper_stats")[0], b"count=2,bytes=3", "the statistics")
        t.eq([c.err("create", "/a/n", flags=SEQUENTIAL) == 0 for _ in range(2)], [True, False], "the limit holds")
        t.ok("note: 1 quotas have a hard limit, and 0 have reached it" in server.said, server.said)
        with t.server() as other:
            command.expect(t, command.pando("-s", other.hosts, "import", server.hosts), 0,
                           "1 quotas have a hard limit")
        server.terminate()
        said = p.succeeds("--data", server.data, "--export-zookeeper", p.new())
        t.ok("only with enforceQuota=true" in said, said)
    h.commit(h.create("/a/third"))
    t.ok("and 1 have reached it" in p.check(empty, h.log()), "one that allows no more")
    t.ok("hard limit" not in p.succeeds("--check-zookeeper", p.source(empty, h.log()), "-DenforceQuota=false"), "off")
    h.commit(h.set("/zookeeper/quota/a/zookeeper_limits", b"count=1,bytes=1=;byteHardLimit=-1;countHardLimit=-1"))
    t.ok("hard limit" not in p.check(empty, h.log()), "a soft one")


def test_torn_tails(t, p):
    """A torn last record is dropped."""
    h, empty = small()
    name, log = h.log()
    whole, last = log[:-300], h.records[h.zxid]
    for kept in (5, 11, 12, 30, len(last) - 1):
        for zeros in (0, 4096):
            said = p.check(empty, (name, whole[:len(whole) - len(last) + kept] + bytes(zeros)))
            t.ok("zxid %#x," % (h.zxid - 1) in said, "%d bytes of the last record: %s" % (kept, said))
    t.ok("offset %d: ignored a torn last record" % (len(whole) - len(last)) in said, said)
    # ZooKeeper starts a new file after a crash, and issues the zxid again.
    p.same_tree(h, p.source(empty, (name, whole[:-9]), h.log(h.zxid), ("log.%x" % (h.zxid + 1), b"")))


def test_damage(t, p):
    """Damage is refused with file and offset."""
    h, empty = small()
    name, log = h.log()
    second = len(zkfiles.LOG_HEADER) + len(h.records[(1 << 32) + 1])
    last = len(log) - 300 - len(h.records[h.zxid])

    def changed(content, at, new):
        return content[:at] + new + content[at + len(new):]

    for record in (second, last):
        for at, new in ((0, b"\1"), (7, bytes([log[record + 7] ^ 1])), (8, b"\x7f"), (9, b"\1"), (11, b"\xf0"),
                        (11, b"\x21"), (11, b"\0"), (50, b"?"), (0, bytes(12))):
            p.refuses(r"%s: offset %d: " % (name, record), empty, (name, changed(log, record + at, new)))
    p.refuses("offset %d: " % second, empty, (name, changed(log, second + 9, b"\1 a burst of noise")))
    p.refuses("offset %d: " % (len(log) - 300), empty, (name, log + b"\1"))
    p.refuses("offset 0: not a transaction log", empty, (name, changed(log, 0, b"X")))
    name, content = h.snapshot()
    for at in range(0, len(content) - 5, 23):
        p.refuses(r"%s: offset \d+: " % name, empty, (name, changed(content, at, bytes([content[at] ^ 0x40]))), h.log())
    p.refuses("currentEpoch: offset 0", empty, h.log(), ("currentEpoch", b"one"))


def test_unfinished_snapshots(t, p):
    """An unfinished snapshot is skipped if the logs cover it."""
    h, empty = small()
    name, content = h.snapshot()
    h.commit(h.create("/later"))
    for unfinished in ((name, b""), (name, content[:-3]), (name + ".gz", gzip.compress(content)[:60]),
                       (name + ".snappy", zkfiles.snappy(content, 100)[:200])):
        said = p.check(empty, unfinished, h.log())
        t.ok("skipped this unfinished snapshot" in said and "digest as of zxid %#x" % h.zxid in said, said)
    p.refuses(name + ": offset .* do not contain its transaction", empty, (name, content[:200]), h.log(last=h.zxid - 2))


def test_too_large(t, place):
    """What does not fit in memory is refused."""
    history = History(digests=False)
    empty = history.snapshot()
    for i in range(20):
        history.commit(history.create("/n%d" % i, bytes(1000000)))
    for files in ([history.snapshot(), history.log(history.zxid)], [empty, history.log()]):
        data, source = place.new(), place.source(*files)
        words = "--data", data, "--import-zookeeper", source, "--set"
        place.fails(r"offset \d+: the data does not fit in memory", *words, "memoryBudgetBytes=16m")
        t.eq(os.listdir(data), ["lock"], "nothing is imported")
        place.succeeds(*words, "memoryBudgetBytes=64m")
    if not pandotest.sanitized(pandotest.Pandod.path):
        for words in (["--data", place.new(), "--import-zookeeper", source], ["--check-zookeeper", source],
                      ["--data", data, "--export-zookeeper", place.new()]):
            said = zkfiles.pandod("prlimit", "--data=20000000", pandotest.Pandod.path, *words)
            t.eq((said.returncode, "memory" in said.stderr), (1, True), "%s with 20 MB: %s" % (words[-2], said.stderr))


def test_gaps(t, p):
    """Gaps are refused."""
    for with_digests in (True, False):
        h, empty = small(with_digests)
        end = h.zxid
        h.new_epoch()
        h.new_epoch()
        h.commit(h.set("/a", b"three"))
        h.commit(h.create("/b"))
        next_epoch = h.log(end + 1)
        p.same_tree(h, p.source(empty, h.log(last=end), h.log(end - 1, end), next_epoch))
        p.refuses(r"log\.100000004: offset 16: transactions are missing: transaction 0x100000004 follows 0x100000002",
                  empty, h.log(last=end - 2), h.log(end))
        p.refuses(r"log\.300000001: offset 16: earlier transactions are missing",
                  empty, h.log(last=end - 1), next_epoch)
        p.refuses("0x300000002 follows 0x100000004", empty, h.log(last=end), h.log(h.zxid))
    t.ok("there is no snapshot" in p.check(h.log()), "ZooKeeper 3.4 before its first snapshot")
    p.refuses("no complete snapshot", h.log(end))
    p.refuses("earlier transactions are missing", next_epoch)
    before = h.zxid
    fuzzy = h.snapshot(lambda: h.commit(h.set("/a", b"meanwhile")))
    p.refuses(r"%s: offset \d+: transactions are missing: .* end at %#x" % (fuzzy[0], before),
              fuzzy, h.log(last=before))


def test_directories(t, p):
    """Directories and options."""
    h, empty = small()
    snapshots, logs = p.source(empty), p.source(h.log())
    p.fails("--zookeeper-log-dir", "--check-zookeeper", snapshots)
    p.fails("found no transaction logs", "--check-zookeeper", snapshots, "--zookeeper-log-dir", p.source())
    p.succeeds("--check-zookeeper", snapshots, "--zookeeper-log-dir", snapshots)
    p.same_tree(h, snapshots / "version-2", "--zookeeper-log-dir", logs)
    t.ok("no other dataLogDir" in p.check(h.snapshot(), h.log(last=h.zxid - 1)), "logs that may be old ones")
    p.fails("holds no snapshot or transaction", "--check-zookeeper", p.source())
    p.fails("cannot list", "--check-zookeeper", p.new())
    config = p.top / "zoo.cfg"
    config.write_text("dataDir=%s\ndataLogDir=%s\n" % (snapshots, logs), encoding="utf-8")
    t.ok("4 later transactions" in p.succeeds("-c", config, "--import-zookeeper", snapshots), "with ZooKeeper's file")
    p.succeeds("-c", config, "--check-data", snapshots)
    p.fails("already holds pando data", "-c", config, "--import-zookeeper", snapshots)
    config.write_text("dataDir=%s\nserverId=2\nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4:observer\n" % p.new(),
                      encoding="utf-8")
    p.fails("server 2 is an observer", "-c", config, "--import-zookeeper", snapshots, "--zookeeper-log-dir", logs)
    p.fails("needs --import-zookeeper", "--ignore-digest")
    p.fails("too often", "--import-zookeeper", logs, "--import-zookeeper", logs)
    p.fails("cannot be combined", "--check-data", logs, "--export-zookeeper", logs)


def test_ranking(t, p):
    """The newest member is the one that ZooKeeper would elect."""
    h, empty = small()
    behind = p.source(empty, h.log(last=h.zxid - 2), ("currentEpoch", b"1"))
    deposed = p.source(empty, h.log(), ("currentEpoch", b"1"))  # with a tail that was never committed
    elected = p.source(empty, h.log(last=h.zxid - 1), ("currentEpoch", b"2"))
    for given, newest in (((behind, deposed), deposed), ((deposed, elected, behind), elected)):
        said = p.succeeds(*(word for directory in given for word in ("--check-zookeeper", directory)))
        t.eq(said.splitlines()[-1], "newest: %s" % newest, "the newest")


def test_round_trip(t, p):
    """An export imports as the same tree."""
    h, empty = small()
    h.commit(h.create("/box", owner=CONTAINER), h.create("/box/in", acl=[(ALL, "custom", "x")]))
    out = p.new()
    with p.serving(p.source(empty, h.log())) as server:
        with server.client(timeout=3600000) as c:
            c.must("create_ttl", "/ttl", None, ttl=YEAR)
            c.must("create", "/a/own-", flags=EPHEMERAL | SEQUENTIAL)
        tree = read_tree(server)
        p.fails("", "--data", server.data, "--export-zookeeper", out)
        t.ok(not out.exists(), "a running server is not exported")
        server.kill9()
        said = p.succeeds("--data", server.data, "--export-zookeeper", out)
        for part in ("1 containers, 1 with a TTL", "lost: 1 sessions", "extendedTypesEnabled", '"custom"'):
            t.ok(part in said, "%s in %s" % (part, said))
        p.fails("never overwrites", "--data", server.data, "--export-zookeeper", out)
    with p.serving(out, "--zookeeper-log-dir", out) as server:
        t.eq(differences(read_tree(server), tree), [], "the tree")
        t.ok("carry no digest" in server.said and "1 containers, 1 with a TTL" in server.said, server.said)


def test_lost_in_an_export(t, p):
    """An export leaves the role policy out."""
    out = p.new()
    with t.server(zkfiles.SETTINGS) as server:
        env = {**os.environ, "PANDO_SERVERS": server.hosts, "PANDO_AUTH": "digest:" + zkfiles.SUPER.decode()}
        subprocess.run([TOOL, "--timeout", "120s", "access", "grant", "app", "all", "/app"], env=env, check=True,
                       stdout=subprocess.DEVNULL)
        t.ok("/zookeeper/access" in read_tree(server), "there is a policy")
        subprocess.run([TOOL, "--timeout", "120s", "access", "mode", "enforce"], env=env, check=True,
                       capture_output=True)
        server.terminate()
        export = "--data", server.data, "--export-zookeeper", out
        p.fails("only roles protect", *export)
        p.fails("needs --export-zookeeper", "--check-data", server.data, "--drop-roles")
        t.ok("lost: the role policy" in p.succeeds(*export, "--drop-roles"), "it says so")
    with p.serving(out, "--zookeeper-log-dir", out) as server:
        t.ok("/zookeeper/access" not in read_tree(server), "and the policy is left out")


def test_still_running(t, p):
    """A ZooKeeper that is still writing is noticed."""
    h, empty = small()
    h.commit(h.create("/slow-to-read", bytes(10000000)))
    log = h.log()
    source, done = p.source(empty, log), threading.Event()

    def touch():
        while not done.wait(0.0005):
            os.utime(source / "version-2" / log[0], ns=(0, time.monotonic_ns()))

    toucher = threading.Thread(target=touch)
    toucher.start()
    try:
        t.ok(wait_until(lambda: "stop ZooKeeper first" in p.run("--check-zookeeper", source).stderr, "a change"),
             "files that change while they are read are refused")
    finally:
        done.set()
        toucher.join()


def test_only_the_importer_leads(t, p):
    """Only the importer leads before a majority has the tree.

    Member 3 joins and stalls, so two of five have the tree. Member 2 cannot know that, and must not take over."""
    h, empty = small()
    settings = {**zkfiles.SETTINGS, "db.autocreate": "false", **ensemble.QUICK_ELECTIONS}
    with ensemble.Ensemble(t.server_class, 5, settings, start=False) as e:
        p.succeeds("--data", e[1].data, "--import-zookeeper", p.source(empty, h.log()))
        e[2].own["leaderPriority"] = 10
        e[1].start()
        e[3].start()
        wait_until(lambda: os.path.exists(os.path.join(e[3].data, "log")), "member 3 to join")
        time.sleep(1)  # to say so; if it has not, the test proves less
        e[3].pause()
        e[2].start()
        for _ in range(2):
            deadline = time.monotonic() + 4
            while time.monotonic() < deadline:
                t.ok(e[2].mode() != "leader", "member 2 does not lead")
                time.sleep(0.2)
            e[1].terminate()
            e[1].start()
        e[3].resume()
        wait_until(lambda: all(e[number].probe() for number in (1, 2, 3)), "three of five to serve")


def test_no_election_without_the_importer(t, p):
    """The others elect nobody before a majority has the tree.

    Member 4 joins and stalls, so three of seven have the tree. With votes, 2 and 3 would be a quorum of those."""
    def modes():
        return {e[2].mode(), e[3].mode()}

    def check_that_neither_leads():
        wait_until(lambda: "leader" not in modes(), "a leader from before to lose its quorum")
        deadline = time.monotonic() + 3
        while time.monotonic() < deadline:
            t.ok("leader" not in modes(), "neither member leads")
            time.sleep(0.2)

    h, empty = small()
    settings = {**zkfiles.SETTINGS, "db.autocreate": "false", **ensemble.QUICK_ELECTIONS}
    with ensemble.Ensemble(t.server_class, 7, settings, start=False) as e:
        ports = {number: web.Port() for number in (1, 2, 3)}
        for number, port in ports.items():
            e[number].own["httpAddress"] = port.address
        p.succeeds("--data", e[1].data, "--import-zookeeper", p.source(empty, h.log()))
        e[1].start()
        e[4].start()
        wait_until(lambda: os.path.exists(os.path.join(e[4].data, "log")), "member 4 to join")
        time.sleep(1)  # to say so; if it has not, the test proves less
        e[4].pause()
        e[2].start()
        e[3].start()
        time.sleep(4)  # to catch up; likewise
        t.eq([ports[number].status("/readyz") for number in (1, 2, 3)], [503] * 3, "nobody is ready")
        e[1].kill9()
        check_that_neither_leads()
        e[1].start()
        e[4].resume()
        wait_until(lambda: modes() <= {"follower", "leader"}, "their votes", pause=0.002)
        for number in 1, 4:
            e[number].kill9()
        check_that_neither_leads()
        for number in 1, 4:
            e[number].start()
        wait_until(lambda: all(e[number].probe() for number in (1, 2, 3, 4)), "four of seven to serve")


def test_a_quota_for_the_root(t, p):
    """ZooKeeper 3.10 refuses its nodes, and earlier releases cannot start with its limits."""
    limits, stats = "/zookeeper/quota/zookeeper_limits", "/zookeeper/quota/zookeeper_stats"
    h, empty = small()
    h.commit(h.create(limits, b"count=5"))
    with p.serving(p.source(empty, h.log())) as server, server.client() as c:
        t.eq([c.err("set", limits, b"count=6"), c.err("create", stats)], [BADARGUMENTS] * 2, "writes")
        server.terminate()
        exported = p.new()
        p.succeeds("--data", server.data, "--export-zookeeper", exported)
        with server.start().client() as later:
            t.eq([later.err("delete", limits), later.err("create", limits)], [0, BADARGUMENTS], "its removal")
    with p.serving(exported, "--zookeeper-log-dir", exported) as copy, copy.client() as c:
        t.eq(c.must("children", "/zookeeper/quota"), [], "the export")


def test_several_imports(t, p):
    """Of several imports only the one with a majority serves.

    Each of two imports is joined by one of five members, and then one of them by another."""
    h, empty = small()
    h.open(9, timeout=1)
    h.commit(h.create("/short", owner=9), session=9)
    source = p.source(empty, h.log())
    with ensemble.Ensemble(t.server_class, 5, {**zkfiles.SETTINGS, "db.autocreate": "false"}, start=False) as e:
        def joined(member):
            return os.path.exists(os.path.join(member.data, "log"))

        for first, second in ((e[4], e[5]), (e[1], e[2])):
            p.succeeds("--data", first.data, "--import-zookeeper", source)
            first.start()
            second.start()
            wait_until(lambda member=second: joined(member), "a member to join")
            wait_until(lambda member=first: "a majority of the members" in member.words("diag"), "the reason")
            t.ok(not first.probe() and not second.probe(), "two of five do not serve")
            if first is e[4]:
                first.kill9()
                second.kill9()
                t.ok(", 2 sessions" in p.succeeds("--data", first.data, "--export-zookeeper", p.new()), "none expired")
        e[3].start()
        wait_until(lambda: all(e[number].probe() for number in (1, 2, 3)), "three of five to serve")
        marker = os.path.join(e[1].data, "state.unconfirmed")
        wait_until(lambda: not os.path.exists(marker), "the marker to go")
        e[4].start()
        wait_until(lambda: "different ensembles" in e[4].output.text(), "the other import to be refused")
        t.ok(not e[4].probe(), "and it does not serve")
        with e[3].client(session=SESSION, password=zkfiles.password(SESSION)) as c:
            t.eq(c.must("exists", "/a/own").owner, SESSION, "a member that was filled has the session")
