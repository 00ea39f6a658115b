"""Whatever an operator wipes, and in whatever order servers start, there is one tree."""

import os
import socket
import subprocess
import threading

from command import TOOL
from pandotest import free_port, wait_until
from trials import rule

ALONE = {"standaloneEnabled": "false"}


def ensemble_id(server):
    return server.diag("zk_pando_ensemble_id")


def waits_for(server, text):
    wait_until(lambda: text in (server.diag("zk_pando_reason") or ""),
               "server %d to say that it waits: %s" % (server.number, text))


def write(server, path):
    with server.client() as client:
        client.must("create", path, b"")


def children(server):
    with server.client() as client:
        client.must("sync", "/")
        return sorted(name for name in client.must("children", "/") if name != "zookeeper")


def status(*servers):
    return subprocess.run([TOOL, "-s", ",".join(server.hosts for server in servers), "status"],
                          capture_output=True, text=True, check=False)


def pandod(server, *options):
    return subprocess.run(server.command() + list(options), capture_output=True, text=True, check=False,
                          timeout=60)


def grow_from_one(e):
    """Server 1 keeps a file with its own line only; 2 and 3 are added by reconfig."""
    e[1].names = [1]
    e[1].start()
    wait_until(e[1].mode, "server 1 to serve")
    write(e[1], "/real")
    for number in (2, 3):
        e[number].start()
        with e[1].client() as client:
            client.must("reconfig", "server.%d=%s" % (number, e[number].line()), None, None, -1)
    e.wait_whole()


def found_without_voting(e, keep=()):
    """Gives every server the ensemble's id and a log without a vote, and kills all but `keep`. Returns the id."""
    for server in e:
        server.own = {"electionTimeoutMs": 60000}
        server.start()
    wait_until(lambda: all(server.metric("zk_pando_ensemble_id") for server in e), "all to have an id")
    found = ensemble_id(e[1])
    for server in e:
        server.own = {}
        if server.number not in keep:
            server.kill9()
    return found


GROWN = {**ALONE, "reconfigEnabled": "true", "skipACL": "yes"}


@rule("one tree: a wiped server whose file names only itself joins the ensemble that claims it", own=True)
def claimed_in_time(t):
    with t.ensemble(GROWN, start=False) as e:
        grow_from_one(e)
        e[1].kill9()
        e[1].wipe()
        e[1].own = {"bootstrapWaitMs": 600000}
        e[1].start()
        e.wait_whole()
        t.eq(children(e[1]), ["real"], "the tree of the wiped server")
        t.eq(ensemble_id(e[1]), ensemble_id(e[2]), "its ensemble")


@rule("one tree: a wiped server that has founded a tree alone stops when its ensemble claims it", own=True)
def claimed_late(t):
    with t.ensemble(GROWN, start=False) as e:
        grow_from_one(e)
        for server in e:
            server.kill9()
        e[1].wipe()
        e[1].start()
        wait_until(e[1].mode, "the wiped server to serve")
        write(e[1], "/second")
        e[2].start()
        e[3].start()
        waits_for(e[1], "another ensemble")
        e.wait_leader([e[2], e[3]])
        t.eq(children(e[2]), ["real"], "the real ensemble serves on")
        t.ok(status(*e).returncode != 0, "pando status fails")
        wait_until(lambda: os.path.exists(os.path.join(e[1].data, "state.claimed")), "the marker file")
        for server in e:
            server.kill9()
        e[1].start()
        waits_for(e[1], "another ensemble")
        t.eq(e[1].terminate(), 0, "it stays stopped after a restart, with nobody to remind it")
        t.ok("second" in pandod(e[1], "--dump-data", e[1].data).stdout, "its data are kept")
        t.eq(pandod(e[1], "--set-aside", e[1].data).returncode, 0, "--set-aside")
        e[1].own = {"bootstrapWaitMs": 600000}
        e.mend()
        t.eq(children(e[1]), ["real"], "afterwards it has the real tree")


@rule("one tree: an ensemble does not stop for a stranger's claim, and mutual claims are reported", own=True)
def mutual_claims(t):
    with t.ensemble(count=5, start=False) as e:
        e[1].names = e[2].names = [1, 2, 3]
        for number in (3, 4, 5):
            e[number].start()
        first = e.wait_leader([e[3], e[4], e[5]])
        write(first, "/first")
        for number in (3, 4, 5):
            e[number].kill9()
        e[1].start()
        e[2].start()
        write(e.wait_leader([e[1], e[2]]), "/second")
        for number in (3, 4, 5):
            e[number].start()
        e.wait_leader([e[3], e[4], e[5]])
        for number in (1, 3):
            wait_until(lambda n=number: e[n].metric("zk_pando_foreign_claim") == 1, "the claim to be reported")
        t.eq([children(server) for server in e], [["second"]] * 2 + [["first"]] * 3, "each keeps its tree")
        said = status(*e)
        t.ok(said.returncode != 0 and "different ensembles" in said.stdout + said.stderr, "status: %r" % (said,))


@rule("one tree: an ensemble id is never taken over for a second history", own=True)
def one_history(t):
    with t.ensemble(start=False) as e:
        # Server 3 takes part in the founding, and is gone before anybody has voted.
        found_without_voting(e)
        e[1].start()
        e[2].start()
        write(e.wait_leader([e[1], e[2]]), "/old")
        e[1].kill9()
        e[2].kill9()
        e[2].wipe()
        e[2].start()
        e[3].start()
        waits_for(e[2], "every voting member")
        waits_for(e[3], "every voting member")
        e.mend()
        t.eq([children(server) for server in e], [["old"]] * 3, "the one tree")


@rule("one tree: with db.autocreate=false only servers with an initialize file begin one", own=True)
def autocreate(t):
    with t.ensemble({"db.autocreate": "false"}, start=False) as e:
        for server in e:
            server.start()
        waits_for(e[1], "initialize")
        markers = [os.path.join(e[number].data, "initialize") for number in (2, 3)]
        for marker in markers:
            open(marker, "wb").close()
        write(e.wait_whole(), "/only")
        t.eq([os.path.exists(marker) for marker in markers], [False, False], "the files are used up")
        open(markers[0], "wb").close()
        for server in e:
            server.kill9()
        e[1].wipe()
        t.eq(pandod(e[2], "--set-aside", e[2].data).returncode, 0, "--set-aside")
        t.ok(not os.path.exists(markers[0]), "the file of a repeated bootstrap goes with the data")
        for number in (1, 2):
            e[number].start()
        waits_for(e[1], "initialize")
        waits_for(e[2], "initialize")
    with t.server({"db.autocreate": "false"}, port=free_port(), start=False) as alone:
        os.makedirs(alone.data, exist_ok=True)
        said = pandod(alone)
        t.ok(said.returncode == 1 and "initialize" in said.stderr, "a standalone server: %r" % said.stderr)
        open(os.path.join(alone.data, "initialize"), "wb").close()
        alone.start()
        alone.restart()
        t.eq(children(alone), [], "it starts with the file, and again without")


@rule("one tree: no empty tree is begun beside ZooKeeper's data", own=True)
def beside_zookeeper(t):
    with t.server(port=free_port(), start=False) as s:
        os.makedirs(os.path.join(s.data, "version-2"))
        open(os.path.join(s.data, "version-2", "snapshot.0"), "wb").close()
        said = pandod(s)
        t.ok(said.returncode == 1 and "ignoreZooKeeperData" in said.stderr, "refused: %r" % said.stderr)
        t.ok(not os.path.exists(os.path.join(s.data, "log")), "nothing was written")
        s.settings["ignoreZooKeeperData"] = "true"
        s.start()
        write(s, "/kept")
        del s.settings["ignoreZooKeeperData"]
        s.restart()
        t.eq(children(s), ["kept"], "a directory with pando's data starts without the key")


@rule("start: an empty member answers ruok and says what it waits for", own=True)
def first_pod(t):
    with t.ensemble(start=False) as e:
        e[1].start()
        wait_until(lambda: e[1].words("ruok") == "imok", "ruok")
        waits_for(e[1], "majority")
        t.eq(e[1].words("srvr"), "This ZooKeeper instance is not currently serving requests\n", "srvr")
        t.ok("majority" in status(e[1]).stdout, "pando status gives the reason")
        e.mend()


@rule("start: a peer port that accepts and closes does not hold up the first start", own=True)
def sidecar(t):
    with t.ensemble(start=False) as e, socket.create_server((e[3].host, e[3].ports[1])) as listener:
        def hang_up():
            try:
                while True:
                    listener.accept()[0].close()
            except OSError:
                pass
        threading.Thread(target=hang_up, daemon=True).start()
        e[1].start()
        e[2].start()
        t.ok(e.wait_leader(), "the other two begin")
        listener.shutdown(socket.SHUT_RDWR)


@rule("members: one that was down while the leader was added catches up", own=True)
def unknown_leader(t):
    with t.ensemble({"reconfigEnabled": "true", "skipACL": "yes"}) as e:
        e[3].names = [1, 2, 3]
        e[3].kill9()
        leader = e.wait_leader([e[1], e[2]])
        for number in (4, 5):
            e.add(number).start()
            with leader.client() as client:
                client.must("reconfig", "server.%d=%s" % (number, e[number].line()), None, None, -1)
        wait_until(lambda: leader.metric("zk_quorum_size") == 5 and leader.metric("zk_synced_followers") == 3,
                   "the new members to vote")
        write(leader, "/meanwhile")
        for number in (4, 5):
            children(e[number])
        e[1].kill9()
        e[2].kill9()
        e[3].start()
        e.wait_leader([e[3], e[4], e[5]])
        t.eq(children(e[3]), ["meanwhile"], "its tree")
