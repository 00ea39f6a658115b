"""Copies, restores and moves beside etcd's and Consul's locks, and keys as their clients spell them."""

import base64
import contextlib
import hashlib
import json
import pathlib
import subprocess

import pytest

import consul_cluster
import etcd_cluster
import key_commands as commands
from command import TOOL, Tool, environment, expect, pando
from etcd_cluster import etcdctl
from key_commands import grant, pairs, revision, running, zxid
from pandotest import wait_until

pytestmark = [pytest.mark.interop, pytest.mark.asan, pytest.mark.needs("etcd")]

FAILED, USAGE, NO_NODE, EXISTS, CONFLICT, NOT_ALLOWED = 1, 2, 3, 4, 5, 7
FLAGS = 2**64 - 2
SUPER = ("--auth", "digest:super:secret")


def serve(t):
    consul = consul_cluster.Client()
    digest = "super:" + base64.b64encode(hashlib.sha1(b"super:secret").digest()).decode()
    server = commands.serve(t, {"consulAddress": consul.address, "DigestAuthenticationProvider.superDigest": digest})
    server.consul = consul
    consul_cluster.wait_serving([server])
    return server


def entry(server, key):
    found = server.consul.entry(key)
    return found and (base64.b64decode(found["Value"] or ""), found["Flags"], found.get("Session"))


@contextlib.contextmanager
def started(server, *words):
    """The output of a pando in the background."""
    with subprocess.Popen([TOOL, *words], env=environment(server), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          text=True) as process:
        try:
            yield process.stdout
        finally:
            process.kill()


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcdctl="etcd-client")


@pytest.fixture
def server(t):
    with serve(t) as server:
        yield server


def test_an_import_spares_other_keyspaces(t, server):
    etcdctl(server, "put", "/k", "v")
    server.consul.put("k", b"v")
    expect(t, pando(server, "create", "/extra"), 0)
    with t.server() as source:
        expect(t, pando(source, "create", "/etcd"), 0)
        with started(server, "import", "--follow", "--delete", "-i", "100ms", source.hosts) as lines:
            wait_until(lambda: "in step" in lines.readline(), "the first round")
        expect(t, pando(server, "stat", "/extra"), NO_NODE)
        expect(t, pando(server, "import", "--replace", "--delete", source.hosts), 0, "verified")
    t.eq((pairs(server, ""), entry(server, "k")), ({b"/k": (b"v", 0)}, (b"v", 0, None)), "the keys")


def test_no_revision_falls(t, server):
    etcdctl(server, "put", "/k", "v")
    with serve(t) as copy, serve(t) as used, server.client() as client:
        with started(copy, "import", "--follow", server.hosts):
            wait_until(lambda: pairs(copy, ""), "the copy", pause=0.1)
        for _ in range(200):
            client.must("set", "/etcd/k=", b"w")
        expect(t, pando(copy, "import", "--replace", "--delete", server.hosts), 0, "verified")
        t.ok(revision(copy) > revision(server), "the revision")
        said = etcd_cluster.try_etcdctl(copy, "get", "/k", "--rev", revision(server) + 1)
        t.ok("compacted" in str(said), "a client that moves is told to list again: %s" % (said,))
        etcdctl(used, "put", "/own", "v")
        expect(t, pando(used, "import", "--replace", "--delete", server.hosts), USAGE, "would miss changes")
        t.eq(list(pairs(used, "")), [b"/own"], "nothing is written where the revision cannot be raised")


def test_a_locked_key_is_copied(t, server):
    session = server.consul.session()
    server.consul.put("app/leader", b"one", flags=FLAGS, acquire=session)
    server.consul.put("app/pool/" + session, acquire=session)
    with serve(t) as copy:
        t.eq(Tool(t, copy).run("load", data=Tool(t, server).must("dump", "/consul").encode())[0], 0, "load")
        t.eq((entry(copy, "app/leader"), entry(copy, "app/pool/" + session)), ((b"one", FLAGS, None), None), "dump")
        theirs = copy.consul.session()
        copy.consul.put("only/here", b"v", acquire=theirs)
        with started(copy, "import", "--follow", "-i", "100ms", server.hosts) as lines:
            wait_until(lambda: "/consul/only/here=" in lines.readline(), "the conflict")
            server.consul.put("app/leader", b"one", flags=7)
            wait_until(lambda: entry(copy, "app/leader") == (b"one", 7, None), "new flags")
        expect(t, pando(copy, "import", "--replace", "--delete", server.hosts), CONFLICT, "/consul/only/here=")
        copy.consul.put("app/leader", b"two", acquire=theirs)
        expect(t, pando(copy, "import", "--replace", server.hosts), CONFLICT, "/consul/app/leader=")
        t.eq([entry(copy, "app/leader"), entry(copy, "only/here")], [(b"two", 0, theirs), (b"v", 0, theirs)], "locks")
    expect(t, pando(server, "mv", "/consul/app/leader", "/consul/moved"), CONFLICT, "locked")
    expect(t, pando(server, "delete", "-r", "/consul/app"), CONFLICT, "--force")
    expect(t, pando(server, "cp", "/consul/app/leader", "/consul/a/copy"), 0)
    expect(t, pando(server, "mv", "/consul/a", "/consul/b/c"), 0)
    t.eq([entry(server, "a/copy"), entry(server, "b/c/copy")], [None, (b"one", 7, None)], "cp and mv")


def test_a_copy_is_checked_first(t, server):
    expect(t, pando(server, "create", "/a"), 0)
    for key in "a", "m", "n", "z":
        server.consul.put(key, b"theirs", flags=1)
    dump = Tool(t, server).must("dump", "/").encode()
    with serve(t) as copy:
        tool, session, file = Tool(t, copy), copy.consul.session(), pathlib.Path(copy.folder, "dump")

        def refuses(status, texts, *words, data=dump):
            before = tool.must("dump", "/")
            file.write_bytes(data)
            result = tool.run(*words)
            t.ok(result[0] == status and all(text in str(result) for text in texts), "%s: %s" % (words, result))
            t.eq(tool.must("dump", "/"), before, "the tree after %s" % (words,))

        refuses(FAILED, ["nothing was loaded"], "load", "--resume", str(file), data=dump + b"{")
        copy.consul.put("m", b"ours", flags=1, acquire=session)
        copy.consul.put("n", b"theirs", flags=2, acquire=session)
        both = "/consul/m=", "/consul/n=", "2 nodes"
        for command in ["load", str(file)], ["import", server.hosts]:
            refuses(EXISTS, ["/consul: already exists"], *command)
            refuses(EXISTS, both, *command, "--resume")
            refuses(CONFLICT, both, *command, "--replace")
        for key in "m", "n", "only":
            copy.consul.put(key, b"theirs", flags=1, acquire=session)
        refuses(CONFLICT, ["/consul/only="], "import", "--replace", "--delete", server.hosts)
        for turn in range(300):
            server.consul.put("a", b"%d" % turn)
        refuses(USAGE, ["would miss changes"], "import", "--replace", "--delete", server.hosts)
        refuses(USAGE, ["would miss changes"], "import", "--follow", server.hosts)
        tool.must("load", "--replace", str(file))
        t.eq([entry(copy, key) for key in "mz"], [(b"theirs", 1, session), (b"theirs", 1, None)], "held, but equal")


def test_a_locked_key_is_restored(t, server):
    consul = server.consul
    first, second = consul.session(LockDelay="1ms"), consul.session()
    consul.put("app/leader", b"one", flags=FLAGS, acquire=first)
    consul.put("app/plain", b"old")
    at = zxid(server)
    consul.put("app/leader", b"one", release=first)
    consul.put("app/leader", b"two", acquire=second)
    consul.put("app/leader", b"two")  # an undo disregards the locking itself
    consul.put("app/plain", b"new")
    expect(t, pando(server, "restore", "--at", at, "/consul/app"), CONFLICT, "--skip-conflicts")
    expect(t, pando(server, "undo", "-y", "--since", at, "/consul/app"), CONFLICT, "skip-held")
    t.eq(server.api.post("/history/restore/consul/app?at=%d" % at).code, "changed", "over HTTP")
    t.eq(entry(server, "app/plain")[0], b"new", "nothing was written")
    t.eq(server.api.post("/history/restore/consul/app?skip-conflicts&at=%d" % at).json["conflicts"], 1, "skipping")
    t.eq([entry(server, "app/leader"), entry(server, "app/plain")[0]], [(b"two", 0, second), b"old"], "the rest")
    for restore in (commands.by_http, commands.by_command, commands.by_command):
        consul.must("DELETE", "kv/app/leader")
        restore(t, server, "/consul/app", at)
        t.eq(entry(server, "app/leader"), (b"one", FLAGS, None), "the value and flags, without the lock")
        if restore is commands.by_command:
            consul.must("PUT", "session/destroy/" + first)


def test_a_held_key_is_not_overwritten(t, server):
    tool, session, lease = Tool(t, server), server.consul.session(), grant(server)
    server.consul.put("leader", b"one", acquire=session)
    etcdctl(server, "put", "/vote/" + lease.lstrip("0"), "one", "--lease", lease)

    def edit(*words):
        return subprocess.run([TOOL, "edit", *words], env={**environment(server), "VISUAL": "echo edited >"},
                              stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode

    t.ok("/leader=" in tool.must("-s", server.hosts + "/consul", "dump", "/leader="), "a dump in a chroot has it")
    server.consul.put("flagged", b"x", flags=42)
    t.ok('"42"' in tool.must("-s", server.hosts + "/consul", "dump", "/flagged="), "and a key's flags")
    for path in "/consul/leader=", "/etcd/vote/%s=" % lease.lstrip("0"):
        tool.fails(CONFLICT, "--force", "set", path, "two")
        expect(t, tool.answering("n", "set", path, "two"), FAILED, "not confirmed")
        t.eq(edit(path), CONFLICT, "edit")
        for line in "set %s two", "delete %s", "delete -r %s":
            tool.fails(CONFLICT, "--force", "multi", data=(line % path).encode())
        root, inner = path[:path.index("/", 1)], path[path.index("/", 1):]
        line = json.dumps({"path": inner, "data": "two"}).encode()
        for words in ["set", inner, "two"], ["delete", inner], ["load", "--replace"]:
            tool.fails(CONFLICT, inner, "-s", server.hosts + root, *words, data=line)
        t.eq(tool.must("get", path), "one", "the holder's value")
        tool.must("set", "-v", str(tool.json("stat", path)["version"]), path, "compared")
        t.eq(edit("--force", path), 0, "edit --force")
        tool.must("multi", data=("if data %s = edited\nset %s two" % (path, path)).encode())
        tool.must("set", "--force", path, "three")
        t.eq(tool.must("get", path), "three", "on purpose")
        tool.must("multi", data=b"delete --force " + path.encode())


def test_a_key_comes_back_but_no_lock(t, server):
    lease = grant(server)
    etcdctl(server, "put", "/app/lock/" + lease.lstrip("0"), "", "--lease", lease)
    etcdctl(server, "put", "/app/pod", "first")
    at = zxid(server)
    etcdctl(server, "del", "--prefix", "/app/")
    etcdctl(server, "put", "/app/pod", "second")
    expect(t, pando(server, "restore", "--at", at, "/etcd/app"), 0, "skip-contender")
    t.eq(pairs(server, ""), {b"/app/pod": (b"first", 0)}, "the keys")


def test_locks_are_found(t, server):
    server.consul.put("job/.lock", acquire=server.consul.session(Name="web-1"))
    etcdctl(server, "put", "/service/a", "no lock", "--lease", grant(server))
    expect(t, pando(server, "holders", "/etcd/vote"), 0, "matches no key")
    with started(server, "elect", "-l", "/etcd/vote") as lines:
        t.eq(lines.readline(), "no leader\n", "before the election")
        with running(server, "elect", "vote", "ann") as first:
            lease = first().rpartition("/")[2]
            expect(t, pando(server, "holders", "/etcd/vote"), 0, "holds", "ann")
            rows = [json.loads(line) for line in Tool(t, server).must("-o", "json", "locks").splitlines()]
            t.eq([(row["protocol"], row["path"], row["id"]) for row in rows],
                 [("consul", "/consul/job/.lock=", "web-1"), ("etcd", "/etcd/~/vote", "ann")], "locks")
            t.ok(lines.readline().startswith("ann leads"), "the leader")
        etcdctl(server, "lease", "revoke", lease)
        t.eq(lines.readline(), "no leader\n", "after it")


def test_spellings(t, server):
    tool = Tool(t, server)
    for key in ("/db", "/db/pw", "bare/key", "/odd/100%", "/url/http://x", "/padded=="):
        etcdctl(server, "put", key, "old")
    for key in ("/db", "/db/pw", "bare/key", "/odd/100%", "/url/http://x", "/padded=="):
        path = "/etcd/" + key.lstrip("/")
        t.eq(tool.must("get", path), "old", key)
        at = str(zxid(server))
        tool.must("set", path, "new")
        tool.must("multi", data=b"delete " + path.encode())
        t.eq(tool.must("get", "--at", at, path), "old", "the past of " + key)
        tool.must("undo", "-y", path)
        t.eq(pairs(server, key)[key.encode()], (b"new", 0), key)
    tool.must("create", "/etcd/made/50%", "v")
    tool.must("mv", "/etcd/bare/key", "/etcd/made/moved")
    t.eq([list(pairs(server, "/made")), list(pairs(server, "made"))], [[b"/made/50%"], [b"made/moved"]], "new keys")
    etcdctl(server, "put", "db/pw", "old")
    tool.fails(USAGE, "/etcd/db/pw= or /etcd/~/db/pw=", "delete", "/etcd/db/pw")
    etcdctl(server, "del", "db/pw")
    tool.must(*SUPER, "history", "purge", "/etcd/db/pw")
    for path in ("/etcd/db/pw=", "/etcd/~/db/pw="):
        t.ok("old" not in tool.must("log", "-v", path), "the purge of " + path)
    t.eq(tool.fails(0, "matches no node", *SUPER, "history", "purge", "/etcd/db/typo"), b"", "no word of success")
    expect(t, tool.answering("n", *SUPER, "history", "purge", "/"), FAILED, "not confirmed")
    t.ok("old" in tool.must("log", "-v", "/etcd/odd/100%"), "the other keys")


def test_more_spellings(t, server):
    tool, ring = Tool(t, server), ("--keyring", server.folder + "/ring")
    for key in "/k", "bare/pw":
        etcdctl(server, "put", key, "v")
    once = b"if absent /etcd/new/k\ncreate /etcd/new/k first\nelse\nset /etcd/k again"
    for _ in range(2):
        tool.run("multi", data=once)
    tool.must("multi", data=b"if data /etcd/k = again\nif children /etcd/bare = 1\nset /etcd/k last")
    t.eq(pairs(server, "/"), {b"/k": (b"last", 0), b"/new/k": (b"first", 0)}, "the conditions of a multi")
    tool.must("multi", data=b"create /etcd/brief v\nset /etcd/brief w\ndelete /etcd/brief")
    tool.fails(EXISTS, "exists", "create", "/etcd/bare/pw", "duplicate")
    tool.fails(EXISTS, "exists", "multi", data=b"create /etcd/bare/pw duplicate")
    tool.run(*ring, "key", "new")
    tool.run(*ring, "set", "--encrypt", "/etcd/bare/pw", data=b"tulip")
    for old, new in ("/etcd/bare/pw", "/etcd/dir/pw"), ("/etcd/dir", "/etcd/50%"):
        tool.run("mv", "--force", old, new)
        expect(t, pando(server, *ring, "key", "rebind", new, "--from", old), 0, "1 secret")
    t.eq(tool.must(*ring, "get", "--decrypt", "/etcd/50%/pw"), "tulip", "after two moves")
    expect(t, pando(server, *ring, "key", "rotate", "/etcd/50%/pw"), 0)
    with serve(t) as copy:
        expect(t, pando(copy, "import", server.hosts, "/etcd/new"), 0, "no keyspace here")
        expect(t, pando(copy, "delete", "-r", "/etcd"), 0)
        etcdctl(copy, "put", "/own", "v")
        expect(t, pando(copy, "import", server.hosts, "/etcd/new/k"), 0, "verified")
        t.eq(list(pairs(copy, "")), [b"/new/k", b"/own"], "the import of one key")
    said = tool.must("shell", data=b"addwatch /etcd/k\nset /etcd/k w\nsync\nremovewatches /etcd/k\n")
    t.ok("/etcd/k=" in said, "a watch: " + said)
    expect(t, pando(server, *SUPER, "access", "grant", "app", "r", "/etcd/k"), 0, "does not cover /etcd/k=")
    tool.must("acl", "set", "/etcd/k", "world:anyone:r")
    expect(t, pando(server, *SUPER, "access", "test", "--rights", "w", "sasl:ann", "/etcd/k"), NOT_ALLOWED)
    t.eq(["matches no node" in tool.answering("", *SUPER, "access", "test", "sasl:ann", path)[1]
          for path in ("/etcd/k", "/etcd/typo")], [False, True], "a mistyped path at a terminal")
    for command in "holders", "revoke":
        expect(t, pando(server, command, "/typo"), 0, "matches no node")


def test_a_trailing_slash(t, server):
    tool = Tool(t, server)
    for key in "f/x", "f/x/":
        server.consul.put(key, key.encode())
    etcdctl(server, "put", "/d/", "folder")
    t.eq([tool.must("get", path) for path in ("/consul/f/x", "/consul/f/x/", "/etcd/d/")], ["f/x", "f/x/", "folder"],
         "it is part of the key")
    tool.must("cp", "/consul/f/x/", "/consul/copy")
    t.eq(entry(server, "copy")[0], b"f/x/", "cp")
    t.eq([step["path"] for step in tool.json("undo", "-n", "/consul/f/x/")["steps"]], ["/consul/f/x/=", "/consul/f/x"],
         "undo")
    tool.must("delete", "/consul/f/x/")
    for words in ["delete"], ["delete", "-r"], ["get"]:
        tool.fails(NO_NODE, "no such node", *words, "/consul/copy/")
    tool.fails(NO_NODE, "no such node", "mv", "/consul/copy/", "/consul/moved")
    t.eq((entry(server, "f/x"), entry(server, "f/x/")), ((b"f/x", 0, None), None), "the other key stays")


def test_a_set_of_a_leased_key_is_an_act(t, server):
    tool, lease = Tool(t, server), grant(server)
    etcdctl(server, "put", "/app/k", "good", "--lease", lease)
    tool.must("create", "/etcd/app/other", "keep")
    tool.must("set", "/etcd/app/k", "oops")
    tool.must("undo", "-y", "/etcd/app")
    t.eq(pairs(server, ""), {b"/app/k": (b"good", int(lease, 16)), b"/app/other": (b"keep", 0)}, "the keys")
