"""The pando command against a real server: what it prints, its exit statuses, Ctrl-C, servers that die, and whole
trees. With --zookeeper the same against Apache ZooKeeper; only what that cannot do is left out."""

import base64
import contextlib
import json
import os
import pwd
import shutil
import signal
import socket
import subprocess
import threading

import pytest

import pandotest
import zkwire
from command import AHEAD, DEGRADED, INTERRUPTED, NO_SERVER, PATIENCE, TOOL, Tool, environment
from fake_server import Words
from older import Older
from proxy import Proxy
from variants import Variant

VARIANTS = [
    Variant("plain", pytest.mark.quick),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]


@pytest.fixture(scope="module")
def server(t):
    with t.server() as server:
        yield server


def test_nodes(t, server):
    tool = Tool(t, server)
    t.eq(tool.must("create", "/a", "one"), "/a\n", "create prints the path")
    t.eq(tool.must("create", "-s", "/a/n-"), "/a/n-0000000000\n", "a sequential node")
    t.eq(tool.must("create", "-p", "/p/q/r", "deep"), "/p/q/r\n", "parents")
    t.eq(tool.must("ls", "/"), "a\np\nzookeeper\n", "ls")
    t.eq(tool.json("ls", "/p/"), ["q"], "ls as JSON, and a slash too many")
    t.eq(tool.must("ls", "-R", "/p"), "/p\n/p/q\n/p/q/r\n", "ls -R")
    t.eq(tool.must("count", "/p"), "2\n", "count")
    t.eq(tool.must("get", "/a"), "one", "get gives a program the bytes alone")
    binary = bytes(range(256))
    tool.must("set", "-f", "-", "/a", data=binary)
    t.eq(tool.run("get", "/a")[1], binary, "any bytes")
    t.eq(base64.b64decode(tool.json("get", "/a")["data64"]), binary, "any bytes as JSON")
    tool.must("set", "/a", "-5")
    t.eq(tool.json("get", "/a")["data"], "-5", "a negative number is no option")
    tool.fails(3, "/none: no such node", "get", "/none")
    tool.fails(4, "already exists", "create", "/a")
    tool.fails(3, "use -p to create it", "create", "/x/y/z")
    tool.fails(5, "version mismatch", "set", "-v", "77", "/a", "x")
    tool.fails(5, "version 2", "check", "-v", "77", "/a")
    tool.must("check", "-v", "2", "/a")
    tool.fails(6, "delete -r", "delete", "/p")
    tool.fails(2, "cannot be combined", "delete", "-r", "-v", "0", "/p")
    t.eq(tool.must("delete", "-r", "-n", "/p"), "/p\n/p/q\n/p/q/r\n", "a dry run")
    tool.must("delete", "-r", "/p", "/a")
    tool.fails(3, "no such node", "delete", "/p")
    tool.must("delete", "-f", "/p")
    t.eq(tool.must("ls", "/"), "zookeeper\n", "all gone")
    for args in ["ls", "/"], ["create", "/x"], ["create", "-p", "/x/y"]:
        tool.fails(3, "/: the chroot does not exist", "-s", server.hosts + "/root", *args)
    out = tool.run("-o", "json", "get", "/none")
    t.eq((out[0], json.loads(out[2])["status"]), (3, 3), "errors as JSON")


def test_ls_in_pages(t, server):
    tool = Tool(t, server)
    names = ["%s-%010d" % ("ba"[n % 2], n) for n in range(2100)]
    with server.client() as c:
        c.must("create", "/paged")
        c.must("multi", [("create", "/paged/" + name, b"v\t" + name.encode()) for name in names])
        t.ok(tool.json("ls", "/paged") == sorted(names), "more than a page")
        t.eq(tool.must("ls", "--by-sequence", "--reverse", "--after", names[9], "--limit", "2", "/paged").split(),
             [names[8], names[7]], "the predecessors")
        t.eq(tool.json("ls", "--prefix", "a-000000000", "--after", names[3], "/paged"), names[5:10:2], "a prefix")
        t.eq(tool.must("ls", "--data", "--limit", "1", "/paged"), "%s\tv\\x09%s\n" % (names[1], names[1]), "data")
        rows = map(json.loads, tool.must("-o", "json", "ls", "--data", "--limit", "2060", "/paged").splitlines())
        t.ok([(row["path"], row["data"], row["stat"]["dataLength"]) for row in rows] ==
             [("/paged/" + name, "v\t" + name, 14) for name in sorted(names)[:2060]], "data as JSON")
        t.eq(tool.must("ls", "-l", "--reverse", "--limit", "1", "/paged").split()[-1], names[-2], "a row")
        t.eq(tool.must("complete", "--", "ls", "/paged/").split()[-1], "/paged/" + names[-2], "completion's last")
        c.must("set_acl", "/paged/" + names[1], zkwire.acl_world(zkwire.WRITE))
        out = tool.fails(7, names[1], "ls", "--data", "--limit", "2", "/paged")
        t.eq([line.count(b"\t") for line in out.splitlines()], [0, 1], "a child that may not be read has no data")
        c.must("multi", [("delete", "/paged/" + name) for name in names] + [("delete", "/paged")])
    for says, args in ("leave out -R", ["-R", "--limit", "1"]), ("from 1", ["--limit", "0"]), \
            ("--data", ["--data", "-w"]):
        tool.fails(2, says, "ls", *args)


def test_usage(t, server):
    tool = Tool(t, server)
    for says, args in [("did you mean `create`", ["creat", "/x"]), ("unknown option -y", ["ls", "-y"]),
                       ("paths must begin with /", ["ls", "x"]), ("acl get", ["acl"]), ("usage: get PATH", ["get"]),
                       ("quote a value", ["get", "/a", "b", "c"]), ("pando -s HOST:PORT", ["tree", "-s", "x:1"]),
                       ("text or json", ["-o", "xml", "ls"]), ("no data", ["set", "/a"]),
                       ("not both", ["set", "-f", "x", "/a", "b"]), ("not both", ["create", "-f", "x", "/a", "b", "c"]),
                       ("expected HOST:PORT", ["-s", "127.0.0.1:99999", "ls"]),
                       ("SCHEME:ID:PERMS", ["create", "/a", "x", "world:anyone"]),
                       ("name the layer first", ["config", "set", "a=1", "b=2"])]:
        tool.fails(2, says, *args)
    t.ok("create PATH" in tool.must("help", "nodes"), "help")
    t.ok("--parents" in tool.must("create", "--help"), "help of one")
    tool.fails(2, "usage: pando")


def test_permissions(t, server):
    tool = Tool(t, server)
    ann = tool.must("acl", "id", "ann:secret").strip()
    tool.must("create", "/mine", "x", "digest:%s:cdrwa,world:anyone:r" % ann)
    tool.fails(7, "--auth", "set", "/mine", "y")
    tool.must("--auth", "digest:ann:secret", "set", "/mine", "y")
    t.eq(tool.must("acl", "get", "/mine", PANDO_AUTH="digest:ann:secret"),
         "digest:%s:cdrwa\nworld:anyone:r\n" % ann, "acl get")
    tool.fails(7, "hides its ACL", "dump", "/mine")
    for args in ["ls", "/"], ["lock", "/line", "--", "true"]:
        tool.fails(7, "--auth: authentication failed", "--auth", "nonsense:ann", *args)
    tool.must("--auth", "digest:ann:secret", "acl", "set", "-R", "/mine", "world:anyone:cdrwa")
    t.eq(tool.must("acl", "get", "/mine"), "world:anyone:cdrwa\n", "everybody's")
    tool.must("create", "/mine/own")
    tool.must("acl", "set", "-v", "0", "/mine/own", "world:anyone:cdrwa")
    tool.fails(5, "version mismatch", "setAcl", "-R", "-s", "-v", "0", "/mine", "world:anyone:cdra")
    tool.must("setAcl", "-R", "-s", "-v", "1", "/mine", "world:anyone:cdra")
    t.eq(tool.must("getAcl", "/mine/own"), "world:anyone:cdra\n", "all that have the version")


def test_forbidden_places(t, server):
    """Whose ACL forbids something is named, and only what is forbidden fails."""
    tool = Tool(t, server)
    tool.must("create", "-p", "/locked/open")
    tool.must("acl", "set", "/locked", "world:anyone:ra")
    t.eq(tool.must("create", "-p", "/locked/open/a/b"), "/locked/open/a/b\n", "the node above is there already")
    for args in ["create", "/locked/x"], ["create", "-p", "/locked/x/y"], ["delete", "-r", "/locked/open"]:
        tool.fails(7, "/locked: permission denied", *args)
    tool.must("acl", "set", "/locked", "world:anyone:cdrwa")
    tool.must("delete", "-r", "/locked")


def test_hidden_nodes(t, server):
    """What may not be listed is said, and not taken for nothing."""
    tool = Tool(t, server)
    tool.must("create", "-p", "/half/hidden/child", "x")
    tool.must("create", "/half/leaf", "x", "world:anyone:a")
    tool.must("acl", "set", "/half/hidden", "world:anyone:a")
    out = tool.fails(7, "/half/hidden: permission denied", "-o", "json", "ls", "-R", "/half")
    nodes_seen = [json.loads(line) for line in out.splitlines()]
    t.eq([(n["path"], n["stat"]["numChildren"]) for n in nodes_seen],
         [("/half", 2), ("/half/hidden", 1), ("/half/leaf", 0)], "what can be known of them")
    for args in ["tree", "/half"], ["ephemerals", "/half"], ["acl", "set", "-R", "/half", "world:anyone:cdrwa"], \
            ["delete", "-r", "/half"]:
        tool.fails(7, "/half/hidden: permission denied", *args)
    tool.must("acl", "set", "/half/hidden", "world:anyone:cdrwa")
    t.eq(tool.must("get", "/half/hidden/child"), "x", "nothing was deleted")
    tool.must("acl", "set", "-R", "/half", "world:anyone:cdrwa")
    tool.must("delete", "-r", "/half")


def test_hidden_stats(t):
    """The same where exists needs READ, as in the packaged configuration and in ZooKeeper from 3.8.4."""
    with t.server({"existsNeedsRead": "yes"}) as server:
        if t.real and server.minor() < 9:
            t.skip("this ZooKeeper is too old")
        test_hidden_nodes(t, server)
        tool = Tool(t, server)
        tool.must("create", "-p", "/shut/node", "x")
        tool.must("acl", "set", "/shut/node", "world:anyone:c")
        out = tool.fails(7, "/shut/node: permission denied", "-o", "json", "ls", "-R", "/shut")
        t.eq(json.loads(out.splitlines()[1]), {"path": "/shut/node", "stat": None}, "no Stat is made up")
        t.eq(tool.must("tree", "--depth", "1", "/shut"), "/shut\n└── node\n", "nothing is missing above it")
        tool.must("delete", "-r", "/shut")


def test_broken_output(t, server):
    """Standard input and output that are closed, full, or never end."""
    tool = Tool(t, server)

    def shell(line):
        done = subprocess.run(["sh", "-c", line, TOOL], env=environment(server), stderr=subprocess.PIPE,
                              stdout=subprocess.PIPE, timeout=PATIENCE, check=False)
        return done.returncode, done.stderr.decode()
    status, err = shell('"$0" load <&-')
    t.eq((status, "standard input" in err), (1, True), "its place is not taken by a connection: %s" % err)
    tool.must("queue", "put", "/items", "a\x01b")
    status, err = shell('"$0" queue take /items >/dev/full')
    t.eq((status, "returned to the queue" in err), (1, True), "an item that nobody got: %s" % err)
    t.eq(tool.must("queue", "take", "-w", "%ds" % PATIENCE, "/items"), "a\x01b", "it is there, and as it was")
    process = subprocess.Popen([TOOL, "set", "-f", "-", "/items"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                               stderr=subprocess.PIPE, env=environment(server))
    until(t, "its session", lambda: len(tool.must("sessions").splitlines()) > 1)
    process.send_signal(signal.SIGINT)
    _, err = process.communicate(timeout=PATIENCE)
    t.eq((process.returncode, b"interrupted" in err), (INTERRUPTED, True), "Ctrl-C ends the wait: %r" % err)
    tool.must("delete", "-r", "/items")


def test_multi(t, server):
    tool = Tool(t, server)
    good = b"create /m 'two words'  # a comment\n\ncreate -s /m/n-\ncheck -v 0 /m\nset /m x\n"
    t.eq(tool.must("multi", data=good), "create /m\ncreate /m/n-0000000000\ncheck /m\nset /m\n", "a multi")
    tool.fails(3, "line 2: delete /none", "multi", data=b"set /m y\ndelete /none\nset /m z\n")
    t.eq(tool.must("get", "/m"), "x", "nothing was done")
    tool.fails(2, "line 1: ls", "multi", data=b"ls /\n")
    tool.fails(2, "unclosed quote", "multi", data=b"set /m 'x\n")
    tool.fails(2, "no data", "multi", data=b"set /m\n")


def test_settings(t, server):
    """What other tests of configuration leave out: text that Java has to read, and who it was when nobody says so."""
    tool = Tool(t, server)
    tool.must("config", "set", "application", "a b=\u00e7a \U0001f600\t\r\n:", "z= x", USER="")
    t.eq(tool.must("config", "render"), "a\\ b=\\u00E7a \\uD83D\\uDE00\\t\\r\\n:\nz=\\ x\n", "properties")
    history = json.loads(tool.must("-o", "json", "config", "history"))
    t.eq((history["change"], history["who"]), (1, pwd.getpwuid(os.getuid()).pw_name), "the user")
    for command in ("rollback", "diff"):
        tool.fails(3, "no such change", "config", command, "99")


def tree_lines(depth):
    """A small tree with everything that a dump has to keep."""
    yield {"path": "/d"}
    yield {"path": "/d/empty", "data": ""}
    yield {"path": "/d/text", "data": "two\nlines, \"quotes\", a \0 and \u00e4\U0001f333"}
    yield {"path": "/d/bytes", "data64": base64.b64encode(bytes(range(250, 256))).decode()}
    yield {"path": "/d/acl", "data": "x", "acl": ["world:anyone:r", "digest:ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=:cdrwa"]}
    for i in range(depth):
        yield {"path": "/d/many-%03d" % i, "data": "x" * i}
        yield {"path": "/d/many-%03d/a" % i}
        yield {"path": "/d/many-%03d/a/b c" % i, "data": str(i)}
        yield {"path": "/d/many-%03d/a-b" % i}


def by_path(line):
    return json.loads(line)["path"].split("/")


def test_dump_and_load(t, server):
    """What is loaded is dumped the same, byte for byte; interrupted loads go on."""
    tool = Tool(t, server)
    ann = {"PANDO_AUTH": "digest:ann:secret"}
    lines = [json.dumps(x, separators=(",", ":"), ensure_ascii=False) for x in tree_lines(60)]
    lines = [line.replace("\\u0000", "\\u0000") + "\n" for line in sorted(lines, key=by_path)]
    text = "".join(lines).encode()
    t.ok("%d nodes created" % len(lines) in tool.must("load", data=text).replace(",", ""), "load")
    dumped = tool.must("dump", "-p", "/d", **ann).encode("utf-8", "surrogateescape")
    t.ok(dumped == text, "the same lines")
    tool.fails(4, "--resume", "load", data=text)
    again = tool.json("load", "--resume", data=text, **ann)
    t.eq((again["created"], again["same"]), (0, len(lines)), "all there")
    tool.must("set", "/d/text", "other")
    tool.fails(4, "/d/text: already exists with different data", "load", "--resume", data=text, **ann)
    tool.must("delete", "-r", "/d/many-007")
    mended = tool.json("load", "--replace", data=text, **ann)
    t.eq((mended["created"], mended["replaced"]), (4, 1), "replaced")
    t.ok(tool.must("dump", "-p", "/d", **ann).encode("utf-8", "surrogateescape") == text, "the same lines again")
    tool.must("load", "--as", "/e/f", data=text)
    copy = tool.must("dump", "-p", "/e/f", **ann)
    t.ok(copy.replace('"path":"/e/f', '"path":"/d').encode("utf-8", "surrogateescape") == text, "under another name")
    tool.fails(1, "line 2", "load", "--as", "/g", data=b'{"path":"/g"}\n{"path":}\n')
    tool.must("delete", "-r", "/d", "/e", "/g")


def test_kinds(t, server):
    """Containers and nodes with a time to live stay what they are; only pandod tells which they are."""
    tool = Tool(t, server)
    tool.must("create", "/k")
    tool.must("create", "-c", "/k/c")
    tool.must("create", "-t", "24h", "/k/t", "x")
    tool.must("create", "-e", "/k/e", "--", "true")
    text = '{"path":"/k"}\n{"path":"/k/c","container":true}\n{"path":"/k/t","data":"x","ttl":86400000}\n'
    if server.real:
        text = '{"path":"/k"}\n{"path":"/k/c"}\n{"path":"/k/t","data":"x"}\n'
    t.eq(tool.must("dump", "-p", "/k"), text, "dumped as they are")
    tool.must("load", "--as", "/l", data=text.encode())
    t.eq(tool.must("dump", "-p", "/l"), text.replace("/k", "/l"), "loaded as they are")


def test_large_trees(t, server):
    """Trees so large that a ZooKeeper is asked in other ways."""
    tool = Tool(t, server)
    lines = ['{"path":"/large"}\n'] + ['{"path":"/large/%04d","data":"%d"}\n' % (i, i) for i in range(5000)]
    lines[-1:] = ['{"path":"/large/4999","data":"x","acl":["world:anyone:r"]}\n']
    tool.must("load", data="".join(lines).encode())
    t.ok(tool.must("dump", "-p", "/large") == "".join(lines), "the same comes back")
    with Older(server.address, 5) as older:
        dumped = tool.must("dump", "-p", "/large", PANDO_SERVERS=older.hosts)
        t.ok(dumped == "".join(lines), "from an old ZooKeeper too")
        t.eq(older.refused, [zkwire.OPS["multi_read"]], "which is asked once for what it does not know")
    tool.must("delete", "-r", "/large")


def test_numbers_go_on(t, server):
    """A queue that is copied stays in its order: the next number is behind those that are there."""
    tool = Tool(t, server)
    with server.client() as c:
        c.must("create", "/queue")
        ops = [(("create", "/queue/n-", {"flags": 2}), ("delete", "/queue/n-%010d" % i)) for i in range(1500)]
        c.must("multi", [op for i, pair in enumerate(ops) for op in pair[:1 if i in (3, 1498) else 2]])
        c.must("create", "/queue/at-1700000000")  # a time, no number of the server's
        c.must("create", "/queue/n-0000001498/inner", b"x")
    whole, plain = tool.must("dump", "/queue").encode(), tool.must("dump", "-p", "/queue").encode()
    tool.must("load", "--as", "/whole", data=whole)
    t.eq(tool.must("create", "-s", "/whole/n-"), "/whole/n-0000001501\n", "with the Stat")
    tool.must("load", "--as", "/plain", data=plain)
    t.eq(tool.must("create", "-s", "/plain/n-"), "/plain/n-0000001499\n", "without")
    with pandotest.Pandod(AHEAD) as new:
        there = Tool(t, new)
        there.must("import", server.hosts, "/queue")
        t.eq(there.must("create", "-s", "/queue/n-"), "/queue/n-0000001501\n", "import")


def test_imports(t, server):
    """A tree is taken over from servers that go on, caught up with, and compared."""
    with pandotest.Pandod(AHEAD) as new:
        old, here = Tool(t, server), Tool(t, new)
        for path, data in (("/old", "1"), ("/old/a", "2"), ("/old/b", "3"), ("/old/b/c", "4")):
            old.must("create", path, data)
        old.must("create", "-e", "/old/gone", "--", "true")
        old.fails(0, "soft limit", "quota", "set", "-n", "100", "/old")
        out = here.must("import", server.hosts)
        t.ok("match the source" in out, "compared: %s" % out)
        t.eq(here.must("dump", "-p"), old.must("dump", "-p"), "all of it, quotas too")
        for again in "--resume", "--replace":
            t.ok(here.must("import", again, server.hosts).startswith("0 nodes created"), "a quota counts anew")
            here.must("load", again, data=old.must("dump", "-p").encode())
        t.ok("nodes 4," in here.must("quota", "get", "/old"), "it is as it was")
        here.fails(4, "--resume", "import", server.hosts, "/old")
        old.must("set", "/old/a", "new")
        old.must("delete", "-r", "/old/b")
        here.fails(4, "--replace", "import", "--resume", server.hosts, "/old")
        here.fails(1, "--delete", "import", "--replace", server.hosts, "/old")
        here.must("import", "--replace", "--delete", server.hosts, "/old")
        t.eq(here.must("dump", "-p", "/old"), old.must("dump", "-p", "/old"), "caught up")
        old.must("delete", "-r", "/old")
        old.must("quota", "delete", "/old")
        t.eq(old.must("ls", "-R", "/zookeeper/quota"), "/zookeeper/quota\n", "nothing is left of it")


def test_interrupted(t, server):
    """Ctrl-C says what to do, and --resume does it."""
    tool = Tool(t, server)
    process = subprocess.Popen([TOOL, "load"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                               stderr=subprocess.PIPE, env=environment(server))
    process.stdin.write(b'{"path":"/i"}\n{"path":"/i/1"}\n')
    process.stdin.flush()
    # the rest never comes; what came first is there
    process.stdin.write(b'{"path":"/i/2"}\n' + b'{"path":"/i/2/x"}\n'[:5])
    process.stdin.flush()
    until(t, "the first nodes", lambda: tool.run("check", "/i/1")[0] == 0)
    process.send_signal(signal.SIGINT)
    out, err = process.communicate(timeout=PATIENCE)
    t.eq(process.returncode, INTERRUPTED, "status (%s%s)" % (out.decode(), err.decode()))
    t.ok(b"--resume" in err, "says how to go on: %r" % err)
    tool.must("load", "--resume", data=b'{"path":"/i"}\n{"path":"/i/1"}\n{"path":"/i/2"}\n')


def until(t, what, condition):
    return pandotest.wait_until(condition, what, PATIENCE)


def test_health_of_ensembles(t, server):
    tool = Tool(t, server)
    member = "zk_pando_server_id\t%d\nzk_pando_term\t4\nzk_pando_last_index\t100\n"
    known = "zk_pando_member_%d_state\t%s\nzk_pando_member_%d_lag\t%d\n"

    def status(*servers):
        code, out, _ = tool.run("-s", ",".join(s.host for s in servers), "status")
        return code, out.decode()
    with Words("leader", member % 1 + known % (2, "synced", 2, 7) + known % (3, "synced", 3, 0)) as leader, \
            Words("follower", member % 2) as follower, \
            Words("leader", member % 1 + known % (2, "synced", 2, 0) + known % (3, "away", 3, 12)) as left, \
            Words("looking", member % 3, "there is no leader") as alone:
        code, out = status(leader, follower)
        t.eq(code, 0, "all is well: %s" % out)
        rows = [line.split() for line in out.splitlines()]
        t.eq([row[:5] for row in rows], [["SERVER", "MODE", "ID", "TERM", "LAG"],
                                         [leader.host, "leader", "1", "4", "0"],
                                         [follower.host, "follower", "2", "4", "7"]], "a line for each")
        code, out = status(left, follower)
        t.eq((code, "server 3 is unreachable: 12 entries behind" in out), (DEGRADED, True),
             "a member that is not named: %s" % out)
        t.eq(status(leader, alone)[0], DEGRADED, "one of them does not serve")
        code, out = status(alone)
        t.eq((code, "there is no leader" in out), (NO_SERVER, True), "none serves: %s" % out)
    with Words("leader", "zk_quorum_size\t3\nzk_synced_followers\t2\n") as good, \
            Words("leader", "zk_quorum_size\t3\nzk_synced_followers\t1\n") as bad:
        t.eq((status(good)[0], status(bad)[0]), (0, DEGRADED), "a ZooKeeper's leader counts its followers")


def test_top_after_silence(t, server):
    """What a server counted before anybody looked is no rate."""
    tool = Tool(t, server)
    with Words("standalone", "zk_packets_received\t1000000\n", silent=2) as words:
        seen = tool.json("-s", words.host, "top", "-n", "1", "-d", "100ms")
    t.eq((seen["serves"], seen["requestsPerSecond"]), (True, 0), "the first answer")


def test_silent_servers(t, server):
    """One that accepts and says nothing is waited for once, not once for each word."""
    tool = Tool(t, server)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        host = "127.0.0.1:%d" % listener.getsockname()[1]
        for command, says in (["status"], b"no response"), (["top", "-n", "1", "-d", "100ms"], b"no response"):
            out = tool.run("--timeout", "300ms", "-s", host, *command)[1]
            t.ok(says in out, "%s: %r" % (command[0], out))
        listener.settimeout(0)
        calls = 0
        with contextlib.suppress(BlockingIOError):
            while True:
                listener.accept()[0].close()
                calls += 1
        t.eq(calls, 3, "once for status, and once for each look of top")


def test_session_ends(t, server):
    """-w waits for a change, and the end of the session is none; who listens for leaders goes on."""
    with pandotest.Pandod() as other:
        waits = subprocess.Popen([TOOL, "stat", "-w", "/later"], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                 env=environment(other))
        listens = subprocess.Popen([TOOL, "elect", "-l", "/led"], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                   env=environment(other))
        said = pandotest.Output(listens.stdout)
        t.eq(said.wait_line(bool, PATIENCE), "no leader", "before")
        until(t, "the watches", lambda: "zk_watch_count\t2\n" in other.word("mntr"))
        other.kill9()
        shutil.rmtree(other.data)
        other.start()
        _, err = waits.communicate(timeout=PATIENCE)
        until(t, "the watch", lambda: "zk_watch_count\t1\n" in other.word("mntr"))
        # she leads until she has been seen: who is gone again before anybody looks is not shown
        with subprocess.Popen([TOOL, "elect", "--id", "ann", "/led", "--", "cat"], stdin=subprocess.PIPE,
                              stderr=subprocess.PIPE, env=environment(other)) as ann:
            until(t, "a second line", lambda: len(said.lines) > 1)
            t.ok(said.lines[1].startswith("ann leads"), "after")
            t.eq((ann.communicate(timeout=PATIENCE)[1], ann.returncode), (b"", 0), "elect")
        listens.send_signal(signal.SIGINT)
        listens.wait(PATIENCE)
        t.eq(listens.stderr.read(), b"", "elect -l")
    t.eq((waits.returncode, b"session has ended" in err), (NO_SERVER, True), "stat -w: %r" % err)


def test_orphans(t, server):
    """What the command of a lock leaves behind is no burden when it has ended, however long the lock is held."""
    holder = subprocess.Popen([TOOL, "lock", "/held", "--", "sh", "-c",
                               "(true &); (true &); (true &); echo begun; read end"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, env=environment(server))
    holder.stdout.readline()

    def children():
        with open("/proc/%d/task/%d/children" % (holder.pid, holder.pid), encoding="ascii") as pids:
            return len(pids.read().split())
    until(t, "their end", lambda: children() == 1)
    holder.communicate(b"\n", timeout=PATIENCE)
    t.eq(holder.returncode, 0, "status")


def test_half_a_quota(t, server):
    """Limits whose setting was interrupted can be looked at, set and taken away."""
    tool = Tool(t, server)
    limits = ["create", "-p", "/zookeeper/quota/few/zookeeper_limits", "count=5,bytes=-1"]
    tool.must("create", "/few")
    tool.must(*limits)
    tool.fails(3, "set it again", "quota", "get", "/few")
    tool.fails(0, "soft limit", "quota", "set", "-n", "7", "/few")
    t.ok("soft limit 7" in tool.must("quota", "get", "/few"), "set again")
    tool.must("quota", "delete", "/few")
    tool.must(*limits)
    tool.must("quota", "delete", "/few")
    tool.fails(3, "has no quota", "quota", "get", "/few")
    tool.must("delete", "/few")


def test_names_with_two_addresses(t, server):
    """localhost is ::1 as well on most machines, where the server does not listen."""
    with open(os.path.join(server.folder, "hosts"), "w", encoding="ascii") as hosts:
        hosts.write("::1 localhost\n127.0.0.1 localhost\n")
    line = "mount --bind hosts /etc/hosts || exit 77; exec \"$0\" -s localhost:%s status" % server.hosts.split(":")[1]
    done = subprocess.run(["unshare", "--map-root-user", "--mount", "sh", "-c", line, TOOL], cwd=server.folder,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=PATIENCE, check=False)
    if b"unshare" in done.stderr or done.returncode == 77:
        pandotest.lacks_privilege("a hosts file of its own is not permitted: %s" % done.stderr.decode().strip())
    t.eq(done.returncode, 0, "status of localhost: %s" % done.stdout.decode())


def test_bench_beside_others(t, server):
    """A load leaves alone what is not its own, and says as other commands do that there is no server."""
    tool = Tool(t, server)
    tool.must("create", "/ours", "precious")
    tool.must("create", "/ours/data", "too")
    few = ["--connections", "2", "--count", "10", "--root", "/ours"]
    for load in ["--nodes", "5", "get"], ["create"], ["fill"], ["watch"]:
        tool.must("bench", *few, *load)
    t.eq(tool.must("dump", "-p", "/ours"),
         '{"path":"/ours","data":"precious"}\n{"path":"/ours/data","data":"too"}\n', "as it was")
    tool.must("bench", *few[:-1], "/new", "create")
    tool.fails(3, "no such node", "get", "/new")
    tool.must("delete", "-r", "/ours")
    moved = tool.must("-o", "json", "bench", "--connections", "50", "--seconds", "0.01", "reconnect")
    t.eq(json.loads(moved)["errors"], 0, "every session is taken up again")
    tool.fails(NO_SERVER, "127.0.0.1:1: ", "-s", "127.0.0.1:1", "bench", "get")
    kept = ["bench", *few[:-1], "/kept", "--nodes", "5"]
    tool.must(*kept, "--keep", "get")
    before = tool.json("stat", "/kept/bench-data/n00000000")
    tool.must(*kept, "--kept", "get")
    t.eq(tool.json("stat", "/kept/bench-data/n00000000"), before, "what was kept is neither written nor removed")
    tool.must("delete", "-r", "/kept")


def test_bench_is_not_heard(t, server):
    """It would wait for ever to get rid of a large request."""
    class Deaf(Proxy):
        def _to_server(self, client, server):
            with contextlib.suppress(ConnectionError):
                while 0 < len(data := client.recv(65536)) < 1000:
                    server.sendall(data)
            over.wait()
    over, tool = threading.Event(), Tool(t, server)
    with Deaf(server.address) as deaf:
        tool.fails(NO_SERVER, "no response for 1000 ms", "-s", deaf.hosts, "bench", "--connections", "1",
                   "--root", "/deaf", "--size", "%d" % (16 << 20), "--session-timeout", "1000", "watch")
        over.set()
    tool.run("delete", "-r", "/deaf")


def test_bench_nudges(t, server):
    """It would give up a server that answers a write only when the next request comes, as ZooKeeper may."""
    class Sleepy(Proxy):
        def _to_server(self, client, server):
            with contextlib.suppress(ConnectionError):
                while data := client.recv(65536):
                    if data[8:12] == zkwire.i32(zkwire.OPS["set"]) and not woken_by:
                        woken_by.append(client.recv(65536))
                        data += woken_by[0]
                    server.sendall(data)
    woken_by = []
    with Sleepy(server.address) as sleepy:
        found = Tool(t, server).json("-s", sleepy.hosts, "bench", "--connections", "1", "--in-flight", "1", "--root",
                                     "/sleepy", "--nodes", "1", "--count", "3", "set")
    t.eq(woken_by, [zkwire.frame(zkwire.i32(-2) + zkwire.i32(zkwire.OPS["ping"]))], "a ping")
    t.eq(found["done"], 3, "which is not counted")


def test_server_restarts(t, server):
    """A load goes on when the server comes back: every node once, and none is reported as there already."""
    count = 4000
    loader = subprocess.Popen([TOOL, "-o", "json", "--timeout", "%ds" % PATIENCE, "load"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment(server))
    text = b'{"path":"/r"}\n' + b"".join(b'{"path":"/r/%04d","data":"x"}\n' % i for i in range(count))
    loader.stdin.write(text[:len(text) // 2])
    loader.stdin.flush()
    until(t, "the first node", lambda: Tool(t, server).run("check", "/r")[0] == 0)
    server.restart()
    out, err = loader.communicate(text[len(text) // 2:], timeout=PATIENCE)
    t.eq((loader.returncode, err), (0, b""), "load")
    if loader.returncode == 0:
        sums = json.loads(out)
        t.eq((sums["created"], sums["same"]), (count + 1, 0), "each created once")
    t.eq(Tool(t, server).must("count", "/r"), "%d\n" % count, "all are there")


def test_server_dies(t, server):
    """Nothing hangs when the server is gone."""
    tool = Tool(t, server)
    loader = subprocess.Popen([TOOL, "--timeout", "2s", "load"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, env=environment(server))
    loader.stdin.write(b'{"path":"/dies"}\n')
    loader.stdin.flush()
    until(t, "the first node", lambda: tool.run("check", "/dies")[0] == 0)
    server.kill9()
    try:
        loader.stdin.write(b"".join(b'{"path":"/dies/%d"}\n' % i for i in range(100000)))
        loader.stdin.close()
    except BrokenPipeError:
        pass
    loader.stdin = None
    _, err = loader.communicate(timeout=PATIENCE)
    t.eq(loader.returncode, NO_SERVER, "load: status (%s)" % err.decode())
    t.ok(b"--resume" in err, "load says how to go on: %r" % err)
    for args in (["ls", "/"], ["import", server.hosts], ["status"]):
        tool.fails(NO_SERVER, "" if args == ["status"] else "no response from", "--timeout", "1s", *args)
