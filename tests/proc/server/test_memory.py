"""The memory budget with real processes: growth is refused before memory runs out, and everything else goes on."""

import contextlib
import errno
import subprocess
import threading

import pytest

import disks
import pandotest
from command import TOOL
from ensemble import Ensemble
from pandotest import wait_until
from slow_links import SMALL_LOG, outgrow_log
from zkwire import NONODE, OK

pytestmark = [pytest.mark.slow, pytest.mark.no_asan]

SYSTEMERROR = -1
VALUE = b"x" * 100000
SESSION_MS = 120000
SMALL_SEGMENTS = {"logSegmentBytes": "4m", "stateIntervalMs": 100}
TREE, LIMIT, FULL = "zk_pando_memory_tree_bytes", "zk_pando_memory_tree_limit_bytes", "zk_pando_memory_full"


def fill(server, prefix, value=VALUE, depth=20, **kwargs):
    """Creates nodes, `depth` at a time, until one is refused. Returns the paths that were created."""
    created = []
    with server.client(timeout=SESSION_MS) as client:
        while True:
            paths = [f"{prefix}{len(created) + i}" for i in range(depth)]
            for path in paths:
                client.send("create", path, value, **kwargs)
            errors = [client.recv().err for _ in paths]
            assert set(errors) <= {OK, SYSTEMERROR}, errors
            created += [path for path, error in zip(paths, errors) if error == OK]
            if SYSTEMERROR in errors:
                return created


def together(calls):
    results = []
    threads = [threading.Thread(target=lambda call=call: results.append(call())) for call in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(results) == len(calls), "a client failed"
    return results


def logs(server, text):
    return wait_until(lambda: text in server.stderr(), f"{text!r} in the log")


def overwrite(server, paths):
    with server.client(timeout=SESSION_MS) as client:
        for path in paths:
            client.must("set", path, VALUE)


@pytest.mark.needs("no sanitizer")  # their shadow memory is above any rlimit
def test_under_rlimit(t):
    """Under an rlimit: filling, restarting, catching up and deleting."""
    with Ensemble(t.server_class, settings=SMALL_SEGMENTS, before=["prlimit", "--data=300000000"]) as e:
        leader = e.wait_whole()
        with leader.client() as client:
            client.must("create", "/big")
        paths = sum(together([lambda s=s, k=k: fill(s, f"/big/{s.number}-{k}-") for s in e for k in range(8)]), [])
        limit = leader.metric(LIMIT)
        tree = leader.metric(TREE)
        # Each member may have 1/64 of the limit in flight when the tree fills, and one more write per I/O thread.
        t.ok(limit * 0.95 < tree < limit * 1.1, f"the tree stops near {limit} bytes: {tree}")
        t.ok(len(paths) * len(VALUE) > 50e6, "a useful part of the memory holds data")
        for server in e:
            logs(server, "the memory budget is nearly used up")
            logs(server, "request refused: the memory budget is used up")
            with server.client() as client:
                t.eq(client.must("get", paths[0])[0], VALUE, "a new session reads")

        # Not sooner: a follower that fell behind would be sent a snapshot, and disconnect the clients above.
        e.settings["logRetainBytes"] = 0
        for server in e:
            server.kill9()
        for server in e:
            server.start()
        leader = e.wait_whole()
        with leader.client() as client:
            t.eq(client.err("create", "/more", VALUE), SYSTEMERROR, "still refused after a restart")
            for path in paths[:len(paths) // 10]:
                client.must("delete", path)
        kept = paths[len(paths) // 10:]

        follower = e.others(leader)[0]
        for _ in range(2):
            follower.kill9()
            overwrite(leader, kept)
            follower.start()
            e.wait_whole()
            logs(follower, "installed a snapshot")
            overwrite(leader, kept[:100])

        done = subprocess.run([TOOL, "-s", e.hosts, "delete", "-r", "/big"],
                              capture_output=True, text=True, check=False)
        t.eq(done.returncode, 0, f"pando delete -r: {done.stderr}")
        with e.wait_whole().client() as client:
            t.eq(client.err("exists", "/big"), NONODE, "deleted")
            t.eq(client.err("create", "/more", VALUE), OK, "the tree grows again")


def test_failed_snapshot(t):
    """A member frees its tree for a snapshot, and reloads it after a failure.

    Only after loading a snapshot does a member write to it, so that is where its disk fails, and then hangs."""
    with Ensemble(t.server_class, settings=SMALL_LOG) as e:
        follower = e.others(e.wait_whole())[0]
        with follower.client() as client:
            client.must("create", "/old")
        nodes = pandotest.metric(follower, "zk_znode_count")
        follower.terminate()
        outgrow_log(e, follower, 3)

        faults = disks.Faults(t, follower.folder)
        faults.set(f"write state.part-wal {errno.ENOSPC}")
        e.before = faults.prefix()
        follower.start()
        logs(follower, "requesting it again")
        for server in e.others(follower):
            server.kill9()
        wait_until(lambda: follower.metric("zk_znode_count") == nodes, "the old tree to be back")

        faults.set("write state.part-wal hang")
        for server in e.others(follower):
            server.start()
        wait_until(lambda: 0 < (follower.metric("zk_znode_count") or 0) < nodes, "the old tree to be freed")
        t.eq(follower.mode(), None, "it does not serve")

        faults.set("")
        e.wait_whole()
        t.eq(pandotest.metric(follower, "zk_znode_count"), nodes + 3 * 16, "nodes after the next snapshot")


def test_smallest_member(t):
    """The smallest member's budget is in force."""
    with Ensemble(t.server_class, settings={"memoryBudgetBytes": "1g"}, start=False) as e:
        e[3].own["memoryBudgetBytes"] = "32m"
        for server in e:
            server.start()
        e.wait_whole()
        limit = e[3].metric(LIMIT)
        for server in e:
            wait_until(lambda s=server: s.metric(LIMIT) == limit, "all know the smallest limit")
            t.eq(server.metric("zk_pando_memory_limit_server"), 3, "whose limit it is")
        t.eq(e[1].metric("zk_pando_memory_budget_bytes"), 1 << 30, "its own budget")

        e[3].kill9()
        e.wait_leader()
        fill(e[1], "/n")
        t.ok(e[1].metric(TREE) < limit * 1.05, "the limit holds while its member is down")
        logs(e[1], "server 3 can hold")

        e[3].own["memoryBudgetBytes"] = "64m"
        e[3].start()
        e.wait_whole()
        wait_until(lambda: e[1].metric(FULL) == 0, "the larger budget is in force")
        with e[1].client() as client:
            t.eq(client.err("create", "/more", VALUE), OK, "the tree grows again")
        logs(e[1], "the tree fits the memory budget again")


def test_forwarding_after_failover(t):
    """Forwarded writes fit a small peer queue.

    The follower resends more writes to the new leader than its queue for one peer holds."""
    with Ensemble(t.server_class, count=5, settings={"memoryBudgetBytes": "256m", "ioThreads": 1}) as e:
        leader = e.wait_whole()
        follower, *others = e.others(leader)
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(follower.client(timeout=SESSION_MS)) for _ in range(8)]
            received = follower.metric("zk_packets_received")
            leader.pause()
            for k, client in enumerate(clients):
                for i in range(8):
                    client.send("create", f"/n{k}-{i}", VALUE)
            wait_until(lambda: follower.metric("zk_packets_received") >= received + 64, "the follower has the writes")
            follower.pause()  # so that another member is elected
            leader.kill9()
            e.wait_leader(others)
            follower.resume()
            t.eq({client.recv().err for client in clients for _ in range(8)}, {OK}, "the replies")
        t.ok("too slowly" not in follower.stderr(), "no connection was dropped")


def test_already_too_large(t):
    """A server whose data exceed its budget starts."""
    with t.server({"memoryBudgetBytes": "64m"}) as server:
        paths = fill(server, "/n")
        server.kill9()
        server.settings["memoryBudgetBytes"] = "16m"
        server.start()
        with server.client() as client:
            t.eq(client.must("get", paths[-1])[0], VALUE, "it serves its data")
            t.eq(client.err("create", "/more"), SYSTEMERROR, "and refuses more")
            logs(server, "the memory budget is used up: the tree takes")
            for path in paths:
                client.must("delete", path)
            wait_until(lambda: client.err("create", "/more") == OK, "the tree grows again")


def test_full_of_children(t):
    """Children that fill the tree exceed the clients' share."""
    with t.server({"memoryBudgetBytes": "128m", "maxSessionTimeout": SESSION_MS}) as server, \
            server.client(timeout=SESSION_MS) as client:
        client.must("create", "/queue")
        paths = fill(server, "/queue/" + "n" * 200, b"", depth=500)
        t.eq(len(client.must("children", "/queue")), len(paths), "they can be listed, and so deleted")


def test_acls_count(t):
    with t.server({"memoryBudgetBytes": "16m"}) as server, server.client() as client:
        errors = [client.err("create", f"/n{n}", b"", [(31, "digest", f"{n}{'u' * 100000}:hash")]) for n in range(100)]
        t.eq((errors[0], errors[-1]), (OK, SYSTEMERROR), "10 MB of distinct ACLs do not fit")


def test_too_large_for_budget(t):
    """A write whose copies exceed the budget is refused."""
    with t.server({"memoryBudgetBytes": "128m", "jute.maxbuffer": "16m"}) as server, server.client() as client:
        t.eq(client.err("create", "/large", bytes(15 << 20)), SYSTEMERROR, "its copies would not fit")
        logs(server, "too large for what is left of the memory budget")
        t.eq(client.err("create", "/smaller", bytes(4 << 20)), OK, "a smaller write")


def test_budget_stands_for_a_container(t):
    """A budget is guarded like a container.

    An eighth of such a container holds the full receive buffers of about 150 sockets."""
    with t.server({"memoryBudgetBytes": "256m", "maxClientCnxns": 0}) as server, contextlib.ExitStack() as stack:
        for _ in range(300):
            stack.enter_context(server.client(timeout=SESSION_MS))
        sockets = subprocess.check_output(["ss", "-tmH", "sport", f":{server.port}"], text=True)
        t.ok(f"rb{2 * 65 << 10}," in sockets, "the later sockets have smaller buffers")
