"""Members with a full tree in real memory cgroups: whatever happens to them, the kernel kills none."""

import contextlib
import itertools
import os
import pathlib
import shutil
import subprocess

import pytest

import bulk
import cgroups
import pandotest
import zkwire
from command import TOOL
from crowding import call_together
from ensemble import Ensemble
from pandotest import wait_until

OPTIONS = {"mib": 1024}  # each member's memory
pytestmark = pytest.mark.long

SESSION_MS = 1200000
PATIENCE = 600
STALLED_READERS = 400
SETTINGS = {"maxSessionTimeout": SESSION_MS, "logRetainBytes": 0, "logSegmentBytes": "16m", "electionTimeoutMs": 5000,
            "backupFromLoopback": "true", "maxClientCnxns": 0}


@contextlib.contextmanager
def confined(t, count, threads, mib=None):
    with contextlib.ExitStack() as stack:
        groups = [stack.enter_context(cgroups.container((mib or t.options.mib) << 20)) for _ in range(count)]
        stack.callback(lambda: t.eq([group.kills() for group in groups], [0] * count, "processes killed for memory"))
        e = stack.enter_context(Ensemble(t.server_class, count, {**SETTINGS, "ioThreads": threads}, start=False))
        # As many arenas as glibc allows on a large host.
        e.prefix = lambda number: [*groups[number - 1].prefix, "env", "MALLOC_ARENA_MAX=128"]
        start(e, e)
        yield e
        report(e, "at the end")


def start(e, servers):
    for server in servers:
        server.start()
    wait_until(lambda: all(s.process.poll() is not None or s.mode() for s in e), "all to serve", PATIENCE, pause=0.3)


def report(e, when):
    print(f"# peak MiB {when}: {[pandotest.peak_bytes(server) >> 20 for server in e.running()]}", flush=True)


def connect(server):
    return server.client(timeout=SESSION_MS, patience=PATIENCE)


def write_all(server, op, numbers, *value, name_bytes=8):
    with connect(server) as client:
        for batch in bulk.batches(numbers, name_bytes + (len(value[0]) if value else 1000)):
            assert bulk.write(client, op, (bulk.path_of(n, name_bytes) for n in batch), *value), "refused"


def watch(client, numbers, name_bytes):
    for batch in bulk.batches(numbers, name_bytes):
        client.must("set_watches2", 0, persistent=[bulk.path_of(n, name_bytes) for n in batch])


def crowd(stack, server):
    """Uses up the clients' share with watchers and readers, none of which reads."""
    share = server.metric("zk_pando_memory_budget_bytes") // 6
    for _ in range(4):
        client = stack.enter_context(connect(server))
        watch(client, range(share // 16 // 1000), 900)
        client.must("add_watch", "/", 1)
    for _ in range(STALLED_READERS):
        client = stack.enter_context(connect(server))
        client.send_bytes(b"".join(client.encode("get", "/large") for _ in range(12)))


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if pandotest.sanitized(t.server_class.path):
        pandotest.skip("a sanitizer's memory would count")


@pytest.mark.parametrize("value_bytes, threads", [
    pytest.param(3000, 8, id="a full tree of large nodes, with eight I/O threads"),
    pytest.param(100, 1, id="a full tree of small nodes, with one I/O thread"),
])
def test_full_tree(t, value_bytes, threads):
    with confined(t, 3, threads) as e, contextlib.ExitStack() as stack:
        leader = e.wait_leader()
        with connect(leader) as client:
            client.must("create", "/large", bytes(900000))
            count = max(bulk.fill(client, os.urandom(value_bytes)))
        if t.options.mib >= 1024:
            t.ok(leader.metric("zk_pando_memory_tree_bytes") > t.options.mib << 19, "the tree takes half")
        # A tree that is quite full refuses setData too.
        write_all(leader, "delete", range(count // 50))
        nodes = range(count // 50, count)
        report(e, f"with {count} nodes")
        start(e, [])
        for server in e:
            crowd(stack, server)

        follower = e.others(leader)[0]
        follower.pause()
        e.wait_missed(follower)
        write_all(leader, "set", nodes, os.urandom(value_bytes))
        installs = follower.stderr().count("installed a snapshot from")
        follower.resume()
        wait_until(lambda: follower.stderr().count("installed a snapshot from") > installs, "a resync", PATIENCE, 0.3)
        start(e, [])
        report(e, "after a rewrite and a resync")

        crowd(stack, follower)
        value = os.urandom(value_bytes)
        with subprocess.Popen([TOOL, "-s", leader.hosts, "backup", f"{leader.folder}/backup"]) as backup:
            write_all(leader, "set", nodes, value)
        t.eq(backup.returncode, 0, "a backup during a rewrite")
        report(e, "after a backup and another rewrite")
        write_all(leader, "set", nodes[::4], value)
        for server in e:
            server.kill9()
        start(e, e)
        for server in e:
            with connect(server) as client:
                t.ok(client.must("get", bulk.path_of(nodes[-1]))[0] == value, "the last value after a restart")


def test_herds(t):
    """A herd is served beside a full tree and stalled readers.

    The kernel's socket buffers count only under cgroup v2."""
    with confined(t, 1, 2) as e, contextlib.ExitStack() as stack:
        value = bytes(900000)
        with connect(e[1]) as client:
            client.must("create", "/large", value)
            count = max(bulk.fill(client, value))
        write_all(e[1], "delete", range(count // 20))
        clients = [stack.enter_context(connect(e[1])) for _ in range(300)]
        crowd(stack, e[1])
        paths = {client: bulk.path_of(count - 1 - number % (count // 2)) for number, client in enumerate(clients)}
        for ops in (("set", "get"), ("get", "set")):
            requests = {client: client.encode(op, path, *([value] if op == "set" else []))
                        for (client, path), op in zip(paths.items(), itertools.cycle(ops))}
            t.eq(call_together(requests), {zkwire.OK}, "all are served")


def test_returning_watcher(t):
    """A watcher of everything returns to each of eight I/O threads.

    Each connection lands on another I/O thread, and small watchers pin what it leaves behind."""
    with confined(t, 1, 8, mib=1260) as e, contextlib.ExitStack() as stack:
        nodes = range(130000)
        write_all(e[1], "create", nodes, bytes(500), name_bytes=720)
        peaks = []
        for _ in range(10):
            with connect(e[1]) as client:
                watch(client, nodes, 720)
                for _ in range(2):
                    watch(stack.enter_context(connect(e[1])), range(6), 720)
                client.close_session()
            peaks.append(pandotest.peak_bytes(e[1]) >> 20)
        t.ok(peaks[-1] < peaks[0] * 1.5, f"the memory of its watches is reused: {peaks}")


def test_fragmented_heap(t):
    """A fragmented heap ends in a refusal.

    Most nodes are replaced with ones that are too large for the gaps, again and again."""
    with confined(t, 1, 1) as e:
        first = 0
        # Each gap is less than a page, so it cannot be returned to the kernel.
        for value_bytes, step in ((1000, 4), (3300, 2), (3500, 2), (3700, 2)):
            with connect(e[1]) as client:
                end = max(bulk.fill(client, bytes(value_bytes), first), default=first)
            for offset in range(1, step):
                write_all(e[1], "delete", range(first + offset, end, step))
            first = end
        t.ok("restart this server to defragment" in e[1].stderr(), "the log has the remedy")
        write_all(e[1], "delete", range(0, t.options.mib * 100, 4))
        write_all(e[1], "create", range(first, first + 1000), bytes(1000))


def test_gaps_of_large_values(t):
    """The gaps that large values leave are given back.

    From this size of container on, they come from the heap, whose free pages only the guard returns."""
    with confined(t, 3, 1, mib=1200) as e:
        first, filled = 0, []
        for value_bytes in 200_000, 450_000, 950_000:
            with connect(e[1]) as client:
                end = max(bulk.fill(client, os.urandom(value_bytes), first), default=first)
            filled.append(e[1].metric("zk_approximate_data_size"))
            write_all(e[1], "delete", range(first, end, 2))
            first = end
        t.ok(min(filled) > 0.95 * max(filled), f"the tree gets as large each time: {filled}")


def test_changed_acls(t):
    """Old versions are bounded when ACLs change.

    Each of these short requests copies a large value."""
    with confined(t, 1, 1) as e, connect(e[1]) as client:
        count = max(bulk.fill(client, bytes(500000)))
        write_all(e[1], "delete", range(count // 40))
        for _ in range(3):
            client.send_bytes(b"".join(client.encode("set_acl", bulk.path_of(n)) for n in range(count // 40, count)))
            t.eq({client.recv().err for _ in range(count // 40, count)}, {zkwire.OK}, "the replies")


def offline(e, *words):
    """Runs pandod in the first member's cgroup. Its exit status and messages; what it serves is read, and stopped."""
    port, text = pandotest.free_port(), ""
    listen = ["--listen", f"127.0.0.1:{port}"] if "--inspect" in words else []
    with subprocess.Popen([*e.prefix(1), f"TMPDIR={e[1].folder}", e[1].path, *words, *listen], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        for line in process.stdout:
            text += line
            if "serving on" in line:
                login = text.partition("PANDO_AUTH=")[2].split()[0]
                read = subprocess.run([TOOL, "-s", listen[1], "stat", bulk.path_of(0)], stdout=subprocess.DEVNULL,
                                      env={**os.environ, "PANDO_AUTH": login}, check=False)
                process.terminate()
                read.check_returncode()
    return process.returncode, text


@pytest.mark.parametrize("value_bytes", [
    pytest.param(3000, id="offline commands on large nodes fit, or spare the member"),
    pytest.param(100, id="offline commands on small nodes fit, or spare the member"),
])
def test_offline_commands(t, value_bytes):
    with confined(t, 2, 1) as e:
        folder = pathlib.Path(e[1].folder)
        small, full, backup = folder / "small", folder / "full", folder / "backup"

        def crash_and_copy(to):
            e[1].kill9()
            shutil.copytree(e[1].data, to)
            start(e, [e[1]])

        write_all(e[1], "create", range(1000), bytes(value_bytes))
        subprocess.run([TOOL, "-s", e[1].hosts, "backup", folder / "flushed"], check=True)
        crash_and_copy(small)
        with connect(e[1]) as client:
            count = max(bulk.fill(client, os.urandom(value_bytes), 1000))
        write_all(e[1], "delete", range(count - count // 20, count))
        subprocess.run([TOOL, "-s", e[1].hosts, "backup", backup], check=True)
        write_all(e[1], "set", range(count // 4), os.urandom(value_bytes))
        crash_and_copy(full)

        def commands(to):
            return (("--inspect", full), ("--check-data", full), ("--restore", backup, "--data", f"{to}-restored"),
                    ("--export-zookeeper", f"{to}-exported", "--data", full))

        t.eq(offline(e, "--inspect", small)[0], 0, "a small tree beside the member")
        for words in commands(folder / "beside"):
            status, text = offline(e, *words)
            refusal = 2 if "--check-data" in words else 1
            t.ok(status == 0 or (status == refusal and "stop that server first" in text), f"{words[0]}: {text}")
            print(f"# {words[0]} beside the member: {status}, {text.splitlines()[-1:]}")
        t.eq(list(folder.glob("pando-inspect-*")), [], "scratch copies")
        e[1].kill9()
        exported = (folder / "alone-exported", "--zookeeper-log-dir", folder / "alone-exported")
        for words in (*commands(folder / "alone"), ("--check-zookeeper", *exported),
                      ("--import-zookeeper", *exported, "--data", folder / "imported"), ("--new-ensemble", full)):
            status, text = offline(e, *words)
            t.eq(status, 0, f"{words[0]} alone: {text}")
