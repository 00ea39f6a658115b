"""pando import and load keep what they can and name the rest; import --follow stays in step through breaks.
With --zookeeper the source is Apache ZooKeeper."""

import contextlib
import json
import random
import signal
import subprocess

import pytest

from command import AHEAD, PATIENCE, TOOL, Tool, environment
from older import Older
from pandotest import Output, Pandod, wait_until
from proxy import Proxy
from variants import Variant

VARIANTS = [
    Variant("plain", pytest.mark.no_asan),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]

EPHEMERAL, SEQUENTIAL = 1, 2
NEVER = ["--rescan", "7d"]  # so that only events can have carried a change


def counters(tool, path):
    stat = json.loads(tool.must("dump", path).splitlines()[0])["stat"]
    return stat["version"], stat["aversion"], stat["cversion"]


def used_tree(tool, root):
    """A lock whose contenders have all gone, and a node with a history."""
    tool.must("create", "-p", f"{root}/lock")
    tool.must("create", f"{root}/id", "0")
    with tool.server.client() as client:
        for _ in range(50):
            client.must("delete", client.must("create", f"{root}/lock/n-", flags=SEQUENTIAL))
        for value in range(7):
            client.must("set", f"{root}/id", b"%d" % value)
    tool.must("acl", "set", f"{root}/id", "world:anyone:rwa")


@pytest.fixture(scope="module")
def source(t):
    with t.server() as source:
        yield source


def test_losses_are_named(t, source):
    old = Tool(t, source)
    used_tree(old, "/lost")
    with Pandod() as target:
        new = Tool(t, target)
        status, out, err = new.run("-o", "json", "import", source.hosts, "/lost")
        lost = json.loads(out)["notKept"]
        t.eq((status, lost["versions"], lost["sequenceCounters"]), (0, 0, 0), "versions and counters")
        t.eq(counters(new, "/lost/lock")[2], 100, "the counter was raised")
        t.ok(b"fencing tokens will fall" in err and b"initialZxid" in err, f"its zxids are lower: {err!r}")
    with Pandod(AHEAD) as target:
        new = Tool(t, target)
        old.must("acl", "set", "/lost/lock", "world:anyone:r")
        out = new.must("import", source.hosts, "/lost")
        t.ok("not kept: the sequence counters of 1 node, /lost/lock" in out, f"an ACL forbids it: {out}")


def test_counters_are_kept(t, source):
    old = Tool(t, source)
    used_tree(old, "/kept")
    with Pandod(AHEAD) as target, source.client() as holder:
        new = Tool(t, target)
        holder.must("create", "/kept/holder", flags=EPHEMERAL)
        new.must("load", "--as", "/loaded", data=old.must("dump", "/kept").encode())
        out = new.must("import", source.hosts, "/kept")
        target.restart()
        for root in "/kept", "/loaded":
            t.eq(counters(new, f"{root}/id"), (7, 1, 0), "versions")
            t.eq(counters(new, f"{root}/lock"), (0, 0, 100), "cversion")
            t.eq(new.must("create", "-s", f"{root}/lock/n-"), f"{root}/lock/n-0000000050\n", "no name twice")
        losses = [line for line in out.splitlines() if line.startswith("not kept")]
        t.eq(losses[0], "not kept: timestamps, zxids and sessions", "what no request can set")
        t.eq(losses[-1], "not kept: 1 ephemeral node, /kept/holder", "what was skipped")
        t.eq(len(losses), 3 if source.real else 2, f"only ZooKeeper hides containers: {losses}")
        t.ok("--import-zookeeper" in out and "identical" not in out, f"the exact way is named: {out}")


def test_a_changed_source_is_not_the_same(t, source):
    old = Tool(t, source)
    old.must("create", "-p", "/live/a", "1")
    with Pandod(AHEAD) as target, WritingProxy(source.address, lambda: old.must("set", "/live/a", "2")) as proxy:
        out = Tool(t, target).fails(1, "the source was written to", "import", proxy.hosts, "/live")
        t.ok(b"verified" not in out, f"no claim that they match: {out!r}")


class WritingProxy(Proxy):
    """Calls `write` before it passes on the second sync, with which import begins its last look at the source."""

    def __init__(self, address, write):
        self.write = write
        super().__init__(address)

    def _to_server(self, client, server):
        syncs = 0
        with contextlib.suppress(OSError):
            while data := client.recv(65536):
                if data.endswith(b"\0\0\0\x09\0\0\0\x01/") and (syncs := syncs + 1) == 2:
                    self.write()
                server.sendall(data)
            server.shutdown(2)


def test_follows_events(t, source):
    old = Tool(t, source)
    used_tree(old, "/deep/f")
    with Pandod(AHEAD) as target:
        new = Tool(t, target)
        new.must("create", "-p", "/deep/f/extra/below")
        new.must("create", "/deep/beside")
        with Follower(target, source.hosts, "/deep/f", *NEVER) as follower:
            expect_equal(t, follower, old, new, "/deep/f", "the first copy")
            for seed in range(5):
                churn(source, "/deep/f", seed, 300)
                expect_equal(t, follower, old, new, "/deep/f", f"after churn {seed}")
            old.must("create", "-e", "-s", "/deep/f/lock/n-", "--", "true")
            old.must("set", "/deep/f/id", "last")
            follower.wait_for(old, "/deep/f")
            for path in "/deep/f/lock", "/deep/f/id":
                t.eq(counters(new, path), counters(old, path), f"the counters of {path}")
            t.eq((follower.err.text(), new.must("ls", "/deep")), ("", "beside\nf\n"), "nothing else happened")
            follower.process.send_signal(signal.SIGINT)
            t.eq(follower.process.wait(PATIENCE), 130, "Ctrl-C")


class Follower:
    """A running `pando import --follow`, with its reports."""

    def __init__(self, target, hosts, path, *options):
        self.process = subprocess.Popen(
            [TOOL, "-o", "json", "import", "--follow", "--interval", "50ms", *options, hosts, path],
            env=environment(target), stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.out, self.err = Output(self.process.stdout), Output(self.process.stderr)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def last(self):
        assert self.process.poll() is None, self.err.text()
        lines = [line for line in self.out.text().splitlines() if line.endswith("}}")]
        return json.loads(lines[-1]) if lines else {"inStep": False, "zxid": -1, "unreachable": None}

    def wait_for(self, source, path):
        """Until it reports the newest change below the path, as an operator would before a cutover."""
        stats = [json.loads(line)["stat"] for line in source.must("dump", path).splitlines()]
        zxid = max(max(stat["mzxid"], stat["pzxid"]) for stat in stats)
        wait_until(lambda: (report := self.last())["inStep"] and report["zxid"] >= zxid, "a report in step")


def churn(server, root, seed, steps):
    """Creates, sets and deletes a few names, so that subtrees come and go while they are being read."""
    rand = random.Random(seed)
    with server.client() as client:
        for step in range(steps):
            path = "/".join([root] + [rand.choice("ab") for _ in range(rand.randint(1, 3))])
            kind = rand.randrange(6)
            if kind < 2:
                client.err("create", path, b"%d" % step)
            elif kind == 2:
                client.err("create", path, flags=EPHEMERAL)
            elif kind == 3:
                client.err("set", path, b"%d" % step)
            else:
                client.err("delete", path)


def expect_equal(t, follower, old, new, path, what):
    follower.wait_for(old, path)
    t.eq(new.must("dump", "-p", path), old.must("dump", "-p", path), what)


def test_resumes_after_breaks(t, source):
    old = Tool(t, source)
    old.must("create", "/b")
    with Pandod(AHEAD) as target, Proxy(source.address) as proxy:
        new = Tool(t, target)
        with Follower(target, proxy.hosts, "/b", *NEVER) as follower:
            follower.wait_for(old, "/b")
            proxy.open.clear()
            proxy.cut()
            churn(source, "/b", 10, 200)
            wait_until(lambda: follower.last()["unreachable"] == proxy.hosts, "a report of the break")
            lag = follower.last()["lagMs"]
            wait_until(lambda: follower.last()["lagMs"] > lag, "a lag that grows")
            t.eq(follower.last()["inStep"], False, "it is not called in step")
            proxy.open.set()
            expect_equal(t, follower, old, new, "/b", "after a break with the source")
            target.kill9()
            churn(source, "/b", 11, 200)
            wait_until(lambda: follower.last()["unreachable"] == target.hosts, "a report of the destination")
            target.start()
            expect_equal(t, follower, old, new, "/b", "after a restart of the destination")
        churn(source, "/b", 12, 200)
        with Follower(target, source.hosts, "/b", *NEVER) as follower:
            expect_equal(t, follower, old, new, "/b", "after kill -9 of the command")


def test_scans_find_what_fires_no_watch(t, source):
    old = Tool(t, source)
    old.must("create", "-p", "/s/a", "1")
    with Pandod(AHEAD) as target, Older(source.address, 5) as older:
        new = Tool(t, target)

        def equal():
            return new.run("dump", "-p", "/s")[1] == old.run("dump", "-p", "/s")[1]

        with Follower(target, source.hosts, "/s", "--rescan", "50ms") as follower:
            follower.wait_for(old, "/s")
            old.must("acl", "set", "/s/a", "world:anyone:rwa")
            wait_until(equal, "the new ACL")
            new.must("set", "/s/a", "edited")
            new.must("create", "-p", "/s/stray/x")
            wait_until(equal, "the end of edits in the destination")
        with Follower(target, older.hosts, "/s", "--rescan", "50ms") as follower:
            follower.wait_for(old, "/s")
            old.must("create", "/s/b")
            expect_equal(t, follower, old, new, "/s", "from ZooKeeper 3.5")
            t.ok("no recursive watches" in follower.err.text(), "which is announced")


@pytest.mark.when(zookeeper=False)
def test_large_counters_and_modes(t):
    line = {"path": "/q", "stat": {"cversion": -2, "numChildren": 0, "version": 2000000000}}
    with Pandod() as source, Pandod(AHEAD) as target:
        old, new = Tool(t, source), Tool(t, target)
        old.must("load", data=json.dumps(line).encode())
        old.must("create", "-t", "24h", "/ttl")
        new.must("create", "/ttl")
        out = new.must("import", "--resume", source.hosts)
        t.eq(new.must("create", "-s", "/q/"), "/q/2147483647\n", "a cversion that has wrapped")
        t.eq(counters(new, "/q")[0], 2000000000, "a large version")
        t.ok("not kept: the create modes of 1 existing node, /ttl" in out, f"another kind of node: {out}")


@pytest.mark.when(zookeeper=False)
def test_resumes_after_expiry(t):
    with Pandod({"tickTime": 100, "maxSessionTimeout": 60000}) as source, Pandod(AHEAD) as target, \
            Proxy(source.address) as proxy:
        old, new = Tool(t, source), Tool(t, target)
        old.must("create", "/x")
        with Follower(target, proxy.hosts, "/x", "--session", "2s", *NEVER) as follower:
            follower.wait_for(old, "/x")
            proxy.open.clear()
            proxy.cut()
            wait_until(lambda: "zk_global_sessions\t0" in source.word("mntr"), "the session's expiry")
            proxy.open.set()
            for value in "1", "2":
                old.must("create", f"/x/{value}")
                expect_equal(t, follower, old, new, "/x", "in a new session, with a new watch")


@pytest.mark.when(zookeeper=False)
def test_refuses_to_do_harm(t):
    with Pandod() as server:
        tool = Tool(t, server)
        tool.must("create", "-p", "/outer/inner/x")
        before = tool.must("dump", "-p")
        tool.fails(3, "/typo", "import", "--follow", server.hosts, "/typo")
        for source, target in ("/outer", "/outer/inner"), ("/outer/inner", "/outer"), ("", "/outer"):
            tool.fails(2, "overlap", "-s", server.hosts + target, "import", "--follow", server.hosts + source)
        tool.fails(2, "--follow", "import", "--rescan", "1s", server.hosts)
        tool.fails(2, "--interval soon", "import", "--follow", "--interval", "soon", server.hosts)
        t.eq(tool.must("dump", "-p"), before, "nothing was written")


@pytest.mark.when(zookeeper=False)
def test_nodes_over_a_limit(t):
    """Each is named, and the rest is copied, also what comes long after them."""
    with Pandod({"jute.maxbuffer": 2000000}) as source, Pandod(AHEAD) as target:
        with source.client() as client:
            client.must("multi", [("create", path) for path in ("/t", "/t/z", *(f"/t/z/{i}" for i in range(3000)))])
            client.must("create", "/t/data", bytes(1500000))
            client.must("create", "/t/data/child")
        dump = Tool(t, source).must("dump", "-p", "/t").splitlines()
        acl = [f"digest:{i}:{'x' * 1000}:r" for i in range(200)]
        dump[1:1] = [json.dumps({"path": "/t/acl", "acl": acl}), '{"path":"/t/acl/a"}', '{"path":"/t/acl/a/b"}']
        new = Tool(t, target)
        status, out, err = new.run("load", "--as", "/loaded", data="\n".join(dump).encode())
        t.ok(status != 0 and out.startswith(b"3,002 nodes created"), f"load: {status} {out!r}")
        for text in b"/loaded/acl: invalid ACL", b"/loaded/data: request too large", b"refused: 2, below them: 3":
            t.ok(text in err, f"{text!r} in {err!r}")
        out = new.fails(10, "refused: 1, below them: 1", "import", source.hosts, "/t")
        t.ok(out.startswith(b"3,002 nodes created") and b"verified" not in out, f"import: {out!r}")
        new.fails(3, "/orphan/a: no such node", "load", "--resume", data=b'{"path":"/t"}\n{"path":"/orphan/a"}')
