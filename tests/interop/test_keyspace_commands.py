"""The pando command and the HTTP API's restore on keyspaces. etcdctl makes the keys, and judges what became of them."""

import contextlib
import json
import pathlib
import struct
import subprocess

import pytest

import etcd_cluster
import zkwire
from behaviour.once import Once
from command import AHEAD, TOOL, Tool, expect, pando
from etcd_cluster import etcdctl, etcdctl_json
from key_commands import by_command, by_http, grant, pairs, revision, running, serve, zxid
from pandotest import wait_until

pytestmark = [pytest.mark.interop, pytest.mark.asan, pytest.mark.needs("etcd")]

FAILED, USAGE, NO_NODE, EXISTS, NOT_EMPTY, DENIED, REFUSED = 1, 2, 3, 4, 6, 7, 10
KEYS_ATTRIBUTES, BAD_ARGUMENTS = 1111, -8
LARGE = 1536 * 1024 - 100
ANN = ("--auth", "digest:ann:secret")


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcdctl="etcd-client", etcd="etcd-server")


@pytest.fixture(scope="module")
def server(t):
    with serve(t) as server:
        expect(t, pando(server, "keyspace", "create", "/consul", "--dialect", "consul"), 0)
        yield server


@pytest.fixture
def top(request, restore):
    return "/%s-%s" % (request.function.__name__.removeprefix("test_"), restore.__name__)


@pytest.mark.parametrize("restore", [by_command, by_http])
def test_restores(t, server, restore, top):
    living, ended, other = grant(server), grant(server), grant(server)
    for key, *options in [("/a/b/plain",), ("/changed",), ("/living/k", "--lease", living),
                          ("/ended/k", "--lease", ended), ("/detached", "--lease", living), ("/taken",)]:
        etcdctl(server, "put", top + key, "old", *options)
    want, at = pairs(server, top), zxid(server)
    etcdctl(server, "del", top + "/a/", top + "/b")
    etcdctl(server, "del", top + "/living/k")
    for key, *options in [("/changed",), ("/detached",), ("/new/k",), ("/taken", "--lease", other)]:
        etcdctl(server, "put", top + key, "new", *options)
    etcdctl(server, "lease", "revoke", ended)
    with running(server, "watch", "--rev", revision(server) + 1, top + "/a/b/plain") as line:
        restore(t, server, "/etcd" + top + "/a/b/plain=", at)
        t.eq([line(), line(), line()], ["PUT", top + "/a/b/plain", "old"], "one key, without its directories")
    steps = restore(t, server, "/etcd" + top, at)
    t.eq({step["path"][len("/etcd" + top):]: step["action"] for step in steps if "reason" in step},
         {"/ended/k=": "skip-leased", "/taken=": "keep-leased"}, "what it says it left")
    del want[(top + "/ended/k").encode()]
    want[(top + "/taken").encode()] = (b"new", int(other, 16))
    t.eq(pairs(server, top), want, "the keys, with their leases")
    expect(t, pando(server, "stat", "/etcd" + top + "/ended"), NO_NODE)
    leases = etcdctl(server, "lease", "list")
    t.eq([step for step in restore(t, server, "/etcd", at) if "reason" not in step], [], "the whole keyspace")
    t.eq(sorted(etcdctl(server, "lease", "list").split()), sorted(leases.split()), "its leases")
    etcdctl(server, "lease", "revoke", living)
    t.eq(pairs(server, top + "/living"), {}, "a restored key ends with its lease")


@pytest.mark.parametrize("restore", [by_command, by_http])
def test_undoes(t, server, restore, top):
    etcdctl(server, "put", top + "/d/mine", "old")
    etcdctl(server, "put", top + "/d/theirs", "old")
    at = zxid(server)
    etcdctl(server, "--user", "ann:secret", "del", top + "/d/mine")
    etcdctl(server, "--user", "ann:secret", "put", top + "/e/new", "new")
    etcdctl(server, "del", top + "/d/theirs")  # and the directory with it
    restore(t, server, "/etcd" + top, at, "digest:ann")
    t.eq(pairs(server, top), {(top + "/d/mine").encode(): (b"old", 0)}, "only ann's changes are undone")


@pytest.mark.parametrize("restore", [by_command, by_http])
def test_large_values(t, server, restore, top):
    tool, key, lease = Tool(t, server), top + "/large", grant(server)
    path = "/etcd" + key + "="
    etcdctl(server, "put", key, "--lease", lease, data="a" * LARGE)
    at = zxid(server)
    t.ok(tool.must("get", path) == "a" * LARGE, "get")
    tool.must("set", path, "-f", "-", data=b"b" * LARGE)
    t.ok(pairs(server, key) == {key.encode(): (b"b" * LARGE, int(lease, 16))}, "set, which keeps the lease")
    etcdctl(server, "--user", "ann:secret", "del", key)
    restore(t, server, path, at, "digest:ann")
    t.ok(tool.must("get", path) == "b" * LARGE, "the undo")
    restore(t, server, path, at)
    t.ok(pairs(server, key) == {key.encode(): (b"a" * LARGE, int(lease, 16))}, "the restore")
    etcdctl(server, "lease", "revoke", lease)


def attributes(path, flags):
    return KEYS_ATTRIBUTES, zkwire.text(path) + zkwire.i64(0) + struct.pack(">Q", flags)


@pytest.mark.parametrize("restore", [by_command, by_http])
def test_consul_flags(t, server, restore, top):
    path = "/consul" + top + "/k="
    with server.client() as client:
        client.must("create", "/consul" + top)
        client.must("multi", [("create", path, b"v"), attributes(path, 2**64 - 1)])
        at = zxid(server)
        client.must("multi", [("set", path, b"v"), attributes(path, 7)])
        seven = zxid(server)
        client.must("delete", path)
    restore(t, server, path, at)
    expect(t, pando(server, "diff", "--from", seven, path), 0, "flags: 7 -> %d" % (2**64 - 1))
    expect(t, pando(server, "delete", path), 0)
    restore(t, server, path, seven)
    expect(t, pando(server, "diff", "--from", at, path), 0, "flags: %d -> 7" % (2**64 - 1))


def test_other_nodes_keep_their_limit(t, server):
    tool = Tool(t, server)
    tool.must("create", "/plain=")
    tool.fails(REFUSED, "jute.maxbuffer", "set", "/plain=", "-f", "-", data=b"x" * LARGE)
    tool.fails(REFUSED, "jute.maxbuffer", "create", "/other=", "-f", "-", data=b"x" * LARGE)
    tool.fails(NO_NODE, "use -p", "create", "/missing/other=")
    tool.fails(REFUSED, "1.5 MiB", "create", "/etcd/huge=", "-f", "-", data=b"x" * 1700000)
    with Once(server.address) as client:
        t.eq(client.err("multi", [("set", "/plain=", b"x" * LARGE)]), BAD_ARGUMENTS, "a long multi that has no key")
    with server.client() as client, contextlib.suppress(zkwire.Closed, OSError):
        client.call("multi", [("create", "/etcd/long=", b"x" * LARGE), attributes("/etcd/long=", 0)])
        t.ok(False, "a client of ZooKeeper's got a reply to a long frame")
    t.eq(tool.must("get", "/plain="), "", "nothing was written")


def test_explains_refusals(t, server):
    tool = Tool(t, server)
    tool.must("create", "/etcd/app/config=", "1")
    for status, says, *words in [
            (NO_NODE, "create /etcd/app/new DATA", "set", "/etcd/app/new", "2"),
            (FAILED, "as in /etcd/app=", "set", "/etcd/app", "2"),
            (FAILED, "a key has no children", "create", "/etcd/app/config=/x="),
            (FAILED, "%25", "create", "/etcd/new/100%="),
            (FAILED, "not ephemeral", "create", "-e", "/etcd/app/e="),
            (FAILED, "etcdctl lock", "lock", "/etcd/app", "--", "true"),
            (FAILED, "only the server", "delete", "-r", "/etcd/%leases"),
            (FAILED, "cannot be deleted", "delete", "-r", "/etcd")]:
        tool.fails(status, says, *words)
    lease = grant(server)
    etcdctl(server, "put", "/app/sub/leased", "3", "--lease", lease)
    t.eq(len(pairs(server, "/app/")), 2, "nothing was deleted")
    t.ok("attachedTo = lease %s with a TTL of 10 min" % lease in tool.must("stat", "/etcd/app/sub/leased="), "stat")
    t.ok("leased= (leased)" in tool.must("tree", "/etcd/app"), "tree")
    t.eq(tool.must("complete", "--", "get", "/etcd/app/c").split(), ["/etcd/app/config="], "completion")
    t.eq(tool.must("shell", data=b"cd /etcd/app\nget config=\n").strip(), "1", "the shell")
    tool.must("delete", "-r", "/etcd/app")
    t.eq(pairs(server, "/app/"), {}, "delete -r")


def test_explains_locks(t, server):
    tool = Tool(t, server)

    def holders(path):
        return [json.loads(line) for line in tool.must("-o", "json", "holders", path).splitlines()]
    with running(server, "elect", "/vote", "first") as first:
        lease = first().rpartition("/")[2].rjust(16, "0")
        with running(server, "elect", "/vote", "second") as second:
            wait_until(lambda: len(holders("/etcd/vote")) == 2, "the second candidate")
            found = holders("/etcd/vote")
            t.eq([(one["held"], one["id"]) for one in found], [(True, "first"), (False, "second")], "holders")
            first_key = etcdctl_json(server, "get", "--prefix", "/vote", "--sort-by", "CREATE")["kvs"][0]
            t.eq((found[0]["lease"], found[0]["fence"]), (lease, first_key["create_revision"]), "lease and revision")
            etcdctl(server, "--user", "ann:secret", "lease", "revoke", lease)
            second()
            expect(t, pando(server, "why", "/etcd/vote"), 0, '"first", lease ' + lease, "held it for",
                   "lease was revoked by a request (digest:ann", '"second", lease ', "holds it")

    def put_briefly():
        lease = grant(server, 2)  # which may have expired before the put
        return etcd_cluster.try_etcdctl(server, "put", "/leader", "a", "--lease", lease)[0] == 0 and lease
    short, long = wait_until(put_briefly, "a key with a short lease"), grant(server)
    wait_until(lambda: not pairs(server, "/leader"), "the expiry", pause=0.5)
    expect(t, pando(server, "why", "/etcd/leader="), 0, "was a key of lease " + short, "expired")
    last = json.loads(tool.must("-o", "json", "log", "/etcd/leader=").splitlines()[0])
    t.eq(last["ending"], "lease-expired", "log")
    etcdctl(server, "put", "/leader", "nobody")
    etcdctl(server, "put", "/leader", "b", "--lease", long)
    acquired = revision(server)
    etcdctl(server, "put", "/leader", "c", "--lease", long)
    t.eq([(one["lease"], one["fence"]) for one in holders("/etcd/leader")], [(long, acquired)], "a lock of one key")


def test_copies(t, server):
    etcdctl(server, "put", "/copy/0000000007/k", "v")
    etcdctl(server, "put", "/copy/0000000007/k", "twice")
    etcdctl(server, "put", "/copy/large", data="x" * LARGE)
    Tool(t, server).must("acl", "set", "/etcd/copy", "ip:127.0.0.1:cdrwa")
    want = {key: pair for key, pair in pairs(server, "").items() if pair[1] == 0}
    dump = Tool(t, server).must("dump", "/etcd")
    t.ok("%leases" not in dump, "no leases in a dump")
    for words in (["load"], ["import", server.hosts]):
        with serve(t, AHEAD) as other:
            status, _, err = Tool(t, other).run(*words, data=dump.encode())
            t.eq(status, 0, "%s: %s" % (words[0], err))
            t.ok(pairs(other, "") == want, "the keys after " + words[0])
            t.ok(revision(other) >= revision(server), "the revision after " + words[0])
            t.eq(Tool(t, other).must("acl", "get", "/etcd/copy/0000000007"), "world:anyone:cdrwa\n",
                 "an open directory in a closed one")
            Tool(t, other).fails(0, "ordinary nodes", "load", "--as", "/look", data=dump.partition("\n")[0].encode())


def test_follows(t, server):
    with serve(t, AHEAD) as other, subprocess.Popen([TOOL, "-s", other.hosts, "import", "--follow", server.hosts],
                                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            for value in "before", "after":
                etcdctl(server, "put", "/followed/leased", value, "--lease", grant(server))
                etcdctl(server, "put", "/followed/k", value)
                wait_until(lambda want=value: pairs(other, "/followed") == {b"/followed/k": (want.encode(), 0)},
                           "the copy", pause=0.1)
            t.eq(process.poll(), None, "it goes on")
        finally:
            process.kill()


def test_moves_in(t):
    with etcd_cluster.Etcd() as etcd, serve(t) as server:
        tool = Tool(t, server)
        for key, value in [("/a", "1"), ("/a/b", ""), ("no slash/100%/../é", "3"), ("/large", "x" * 1500000)]:
            etcdctl(etcd, "put", key, *([""] if not value else []), data=value)
        want = pairs(etcd, "")
        etcdctl(etcd, "put", "/leased", "4", "--lease", grant(etcd))
        export = etcdctl(etcd, "get", "--prefix", "", "-w", "json")
        file = pathlib.Path(server.folder, "keys.json")
        for text, says in [(export[:-100], "ends early"), (export * 2, "more follows"), ("/a\n1\n", "JSON object"),
                           (export.replace('"value"', '"Value"'), "an object of key"),
                           (etcdctl(etcd, "get", "--prefix", "", "--limit", "1", "-w", "json"), "--limit")]:
            file.write_text(text)
            tool.fails(FAILED, says, "keyspace", "import", "/etcd", "keys.json")
        t.eq(tool.must("keyspace", "list"), "no keyspaces\n", "a faulty file writes nothing")
        tool.must(*ANN, "keyspace", "create", "/etcd", "--acl", "auth::cdrwa,ip:127.0.0.1:cdrwa")
        file.write_text(json.dumps(dict(reversed(json.loads(export).items())), indent=2))
        tool.fails(0, "keys with a lease: 1, such as /etcd/leased=", "keyspace", "import", "/etcd", "keys.json",
                   "--min-revision", "9000")
        t.ok(pairs(server, "") == want, "the keys")
        t.ok(all(pair["mod_revision"] > 9000 for pair in etcdctl_json(server, "get", "--prefix", "")["kvs"]), "above")
        t.eq(tool.must("acl", "get", "/etcd/a/b="), tool.must("acl", "get", "/etcd"), "keys take the root's ACL")
        tool.fails(NOT_EMPTY, "--resume", "keyspace", "import", "/etcd", "keys.json")
        tool.fails(0, "stay until", "keyspace", "import", "-r", "--keep-leased", "/etcd", "-", data=export.encode())
        listed = tool.json("keyspace", "list")
        t.eq((listed["revision"], listed["keys"], listed["leases"]), (revision(server), 5, 0), "list")
        tool.fails(0, "left out", "keyspace", "import", "/second", "-", data=export.replace(
            '"revision":%d' % revision(etcd), '"revision":70000').encode())
        t.ok(json.loads(tool.must("-o", "json", "keyspace", "list").splitlines()[1])["compacted"] > 70000, "the header")


def test_closes(t, server):
    tool = Tool(t, server)
    tool.fails(EXISTS, "ordinary node", "keyspace", "create", "/plain=")
    tool.fails(USAGE, "not logged in", "keyspace", "close", "/etcd")
    tool.fails(USAGE, "closes nothing", "keyspace", "close", "/etcd", "--acl", "world:anyone:r")
    expect(t, pando(server, *ANN, "keyspace", "close", "/etcd"), 0, "is now shut out")
    etcdctl(server, "--user", "ann:secret", "put", "/copy/later", "v")
    tool.must(*ANN, "create", "/etcd/by/hand=", "v")
    for path in "/etcd/leader=", "/etcd/copy/later=", "/etcd/by/hand=", "/etcd/by", "/etcd/%leases":
        tool.fails(DENIED, "permission denied", "get", path)
    t.ok(etcd_cluster.try_etcdctl(server, "get", "/leader")[0] != 0, "a stranger on etcd's port")
    t.ok("?" in tool.must("keyspace", "list"), "or in the list")
    at = zxid(server)
    etcdctl(server, "--user", "ann:secret", "del", "/by/hand")
    tool.must(*ANN, "restore", "--at", str(at), "/etcd/by/hand=")
    tool.fails(DENIED, "permission denied", "ls", "/etcd/by")
