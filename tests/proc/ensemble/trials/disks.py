"""A disk that is full: of a follower, of the leader. Disks that are slow."""

import contextlib
import os
import subprocess
import tempfile

import built
from command import TOOL
from pandotest import wait_until
from roaming import SYSTEMERROR, Load, Roamer
from trials import rule
from zkwire import OK

MIB = 1 << 20


@contextlib.contextmanager
def small_disk(megabytes):
    """A folder on a disk of its own."""
    folder = tempfile.mkdtemp(prefix="pando-test-")
    try:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % megabytes, "pando-test", folder],
                       check=True)
        try:
            yield folder
        finally:
            subprocess.run(["umount", "-l", folder], check=False)
    finally:
        os.rmdir(folder)


def fill(folder):
    """Takes all the room that there is, also what is let go meanwhile."""
    with open(os.path.join(folder, "ballast"), "ab", buffering=0) as ballast:
        with contextlib.suppress(OSError):
            while True:
                ballast.write(b"b" * 4096)


def seen_full(t, *servers):
    """pando's servers say so; ZooKeeper's end when they notice."""
    if not t.real:
        wait_until(lambda: all(s.metric("zk_pando_disk_full") == 1 for s in servers), "full disks")


def full(t, leads):
    settings = {"preAllocSize": 1024} if t.real else {}  # of ZooKeeper's log, in KiB
    with small_disk(40) as disk, t.ensemble(settings, folders={1: disk}) as e:
        e.make_lead(e[1 if leads else 2])
        with Load(e) as load:
            fill(disk)
            seen_full(t, e[1])
            for _ in range(5):
                fill(disk)
                load.moves_on()
            os.unlink(os.path.join(disk, "ballast"))
            if e[1].process.poll() is not None:
                e[1].kill9()
                e[1].start()
            load.moves_on()
        e.wait_whole()
        load.judge(t)


@rule("disks: a follower whose disk is full holds up nobody, and comes back when there is room", own=True, spaces=True)
def follower_full(t):
    full(t, False)


@rule("disks: a leader whose disk is full does not stop the others", own=True, spaces=True)
def leader_full(t):
    full(t, True)


@rule("disks: two full disks of three stop growth, and nothing else, until there is room", own=True, spaces=True)
def two_full(t):
    """ZooKeeper's servers end one after the other."""
    t.only_pandod()
    with small_disk(40) as one, small_disk(40) as other:
        with t.ensemble(folders={1: one, 3: other}) as e, Roamer(e.addresses) as client:
            client.must(("create", "/full"))
            before = 0
            while before < 20:
                before += client.must(("create", "/full/%d" % before))[0].err == OK
            for disk in (one, other):
                fill(disk)
            seen_full(t, e[1], e[3])
            for server in e:
                with server.client() as c:
                    wait_until(lambda c=c: c.err("create", "/full/x") == SYSTEMERROR or
                               c.err("delete", "/full/x") != OK, "creates to be refused")
                    t.eq(c.err("set", "/full", b"x"), SYSTEMERROR, "a set")
                    t.eq(c.err("delete", "/full/%d" % server.number), OK, "a delete")
                    t.eq(len(c.must("children", "/full")), before - server.number, "a read")
                    c.close_session()
            for disk in (one, other):
                os.unlink(os.path.join(disk, "ballast"))
            wait_until(lambda: client.must(("set", "/full", b"y"))[0].err == OK, "room")
            e.wait_whole()


@rule("disks: syncs longer than an election neither keep an ensemble from a new leader nor cost it one", own=True)
def all_slow(t):
    t.only_pandod()
    with tempfile.TemporaryDirectory(prefix="pando-test-") as away:
        control = os.path.join(away, "control")

        def slow(ms):
            with open(control + ".new", "w", encoding="ascii") as out:
                out.write("sync / +%d" % ms)
            os.rename(control + ".new", control)
            wait_until(lambda: all(server.metric("zk_max_fsynctime") >= ms for server in e.running()),
                       "syncs of %d ms" % ms)
        before = ["env", "LD_PRELOAD=" + built.FAULTY_DISK, "PANDO_FAULTS=" + control,
                  "ASAN_OPTIONS=%s:verify_asan_link_order=0" % os.environ.get("ASAN_OPTIONS", "")]
        with t.ensemble({"electionTimeoutMs": 300}, before=before) as e:
            with Load(e, clients=2, patience=15.0) as load:
                first = e.wait_whole()
                slow(480)
                first.kill9()
                load.moves_on()
                leader = e.wait_leader()
                term = leader.metric("zk_pando_term")
                slow(780)
                for _ in range(5):
                    load.moves_on()
                t.eq(leader.metric("zk_pando_term"), term, "the leader's term")
                t.eq(leader.mode(), "leader", "who led")
                os.unlink(control)
                first.start()
            e.wait_whole()
            load.judge(t)


@rule("disks: floods at the followers do not starve the clients of a leader that is above maxPendingBytes", own=True)
def leaders_clients(t):
    t.only_pandod()
    with tempfile.TemporaryDirectory(prefix="pando-test-") as away, contextlib.ExitStack() as stack:
        control = os.path.join(away, "control")
        before = ["env", "LD_PRELOAD=" + built.FAULTY_DISK, "PANDO_FAULTS=" + control,
                  "ASAN_OPTIONS=%s:verify_asan_link_order=0" % os.environ.get("ASAN_OPTIONS", "")]
        e = stack.enter_context(t.ensemble({"logSegmentBytes": "16m"}, before=before, start=False))
        leader = e[1]
        leader.own = {"maxPendingBytes": "1m"}
        for server in e:
            server.start()
        e.wait_whole()
        e.make_lead(leader)
        with open(control, "w", encoding="ascii") as out:
            out.write("sync /log +100")
        floods = [subprocess.Popen([TOOL, "-s", server.hosts, "bench", "set", "--root", "/%d" % server.number,
                                    "--connections", "8", "--size", "20000", "--nodes", "8", "--seconds", "3600"])
                  for server in e.others(leader)]
        for flood in floods:
            stack.callback(flood.wait)
            stack.callback(flood.kill)
        wait_until(lambda: leader.metric("zk_pando_last_index") > 500, "the floods")
        with leader.client() as client:
            for data in [b"small"] * 3 + [b"x" * 100000] * 3:
                client.must("set", "/", data)
        t.eq([flood.poll() for flood in floods], [None, None], "the floods go on")
