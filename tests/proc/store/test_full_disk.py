"""The remedies of incidents.md for a full disk and a full memory budget, on small filesystems.

The variant all runs every combination of the remedies instead, and old the cases that need release 0.3.0.
"""

import base64
import collections
import contextlib
import itertools
import json
import os
import random
import re
import signal
import sqlite3

import pytest

import built
import etcd_cluster
import releases
import sweep
from command import expect, pando
from datadir import LONG, MIB, PATIENCE, SYSTEMERROR, check
from disks import room, small_disk, take_room
from ensemble import Ensemble
from pandotest import Pandod, metric, wait_until
from variants import Variant
from zkwire import EPHEMERAL, NODEEXISTS, OK, Closed

OPTIONS = {
    "all": False,  # every combination
    "old": False,  # beside release 0.3.0
}
VARIANTS = [
    Variant("plain", pytest.mark.no_asan, parts=7),
    Variant("all", pytest.mark.long, pytest.mark.gate(stage="long"), parts=7, all=True),
    Variant("old", pytest.mark.long, old=True),
]

DISK_MIB = 24
SETTINGS = {"logSegmentBytes": 2 * MIB, "logRetainBytes": 0, "jute.maxbuffer": 400000, "stateIntervalMs": 200,
            "maxSessionTimeout": 600000}
SIZES = {"small": 900, "large": 200000}
REQUEST_BYTES = 90000
LEASE = 7
OLD = "0.3.0"  # the last release whose state file cannot shrink
WRITES, PROGRAM, LAST_BYTE = "writes", "another program", "a program that takes the last byte"
KEY_REMOVALS = ("prefix", "lease")

Case = collections.namedtuple("Case", "resource members names size removal end")
CHOICES = Case(("disk", "memory"), (1, 3), ("ordered", "random"), tuple(SIZES),
               ("delete -r", "prefix", "session", "lease"), ("undisturbed", "killed"))
SOME = [Case("disk", 1, "random", "small", "delete -r", "undisturbed"),
        Case("disk", 3, "random", "small", "delete -r", "killed"),
        Case("disk", 3, "ordered", "large", "delete -r", "undisturbed"),
        Case("disk", 1, "random", "small", "session", "killed"),
        Case("disk", 1, "ordered", "small", "prefix", "undisturbed"),
        Case("disk", 1, "random", "large", "lease", "killed"),
        Case("memory", 1, "random", "large", "delete -r", "killed")]


def wait(condition, what):
    return wait_until(condition, what, PATIENCE, pause=0.05)


def b64(data):
    return base64.b64encode(data).decode()


def etcd(server, method, **request):
    return server.gateway.request("POST", "/v3/" + method, body=json.dumps(request))


def names_of(kind):
    draw = random.Random(1)
    return ("%016x" % (draw.getrandbits(64) if kind == "random" else n) for n in itertools.count())


def state_bytes(server):
    return os.path.getsize(os.path.join(server.data, "state.db"))


def accepted(reply):
    assert reply.err in (OK, SYSTEMERROR), reply.err
    return reply.err == OK


@contextlib.contextmanager
def members_on_disks(count, megabytes=DISK_MIB, paths=(), with_etcd=False, **more):
    """Started servers with a disk each. paths: the programs of the first ones."""
    with contextlib.ExitStack() as stack:
        disks = {n + 1: stack.enter_context(small_disk(megabytes)) for n in range(count)}
        if count == 1:
            servers = [stack.enter_context(Pandod({**SETTINGS, **more}, folder=disks[1], start=False))]
        else:
            servers = list(stack.enter_context(Ensemble(Pandod, count, {**SETTINGS, **more}, False, disks)))
        for server, path in zip(servers, paths):
            server.path = path
        if with_etcd:
            for server in servers:
                etcd_cluster.open_port(server, server.settings if count == 1 else server.own)
        try:
            start(servers)
            yield servers
        except Exception:
            for server in servers:
                print("# %d bytes free\n#   %s" % (room(server.folder), "\n#   ".join(server.output.lines[-8:])))
            raise


def start(servers):
    for server in servers:
        if server.process is None:
            server.start()
    if len(servers) > 1:
        servers[0].ensemble.wait_whole()


class Filler:
    """A client that fills /junk, or the keys under junk/, and between those writes the nodes in /keep."""

    def __init__(self, server, names="random", size=SIZES["small"], removal="delete -r"):
        self.server, self.removal, self.names, self.data = server, removal, names_of(names), b"j" * size
        self.client = server.client(timeout=LONG)
        self.kept = {}
        self.client.must("create", "/junk")
        self.client.must("create", "/keep")
        if removal in KEY_REMOVALS:
            wait(lambda: etcd(server, "lease/grant", ID=LEASE, TTL=3600).status == 200, "a lease")

    def batch(self):
        return list(itertools.islice(self.names, max(REQUEST_BYTES // len(self.data), 1)))

    def write(self):
        """Whether any of it was accepted."""
        if self.removal in KEY_REMOVALS:
            put = {"value": b64(self.data), "lease": LEASE if self.removal == "lease" else 0}
            puts = [{"request_put": {"key": b64(b"junk/" + name.encode()), **put}} for name in self.batch()]
            return etcd(self.server, "kv/txn", success=puts).status == 200
        options = {"flags": EPHEMERAL if self.removal == "session" else 0}
        for _ in range(8):
            self.client.send("multi", [("create", "/junk/" + name, self.data, options) for name in self.batch()])
        return any([accepted(self.client.recv(PATIENCE)) for _ in range(8)])

    def fill(self):
        """The first refusals end by themselves, when the log and the history have given their space up."""
        while True:
            path = "/keep/%d" % len(self.kept)
            if accepted(self.client.call("create", path, path.encode())):
                self.kept[path] = path.encode()
            try:
                wait_until(self.write, "a write", patience=1.5, pause=0.3)
            except TimeoutError:
                assert not self.client.pending, "writes hang"
                return self

    def remove_half(self):
        names = sorted(self.client.must("children", "/junk"))
        names = names[:len(names) // 2]
        for at in range(0, len(names), 1000):
            self.client.must("multi", [("delete", "/junk/" + name) for name in names[at:at + 1000]])

    def remove(self, t):
        if self.removal == "delete -r":
            expect(t, pando(self.server, "delete", "-r", "/junk"), 0)
        elif self.removal == "session":
            t.eq(self.client.close_session().err, OK, "the end of the session")
        elif self.removal == "lease":
            t.eq(etcd(self.server, "lease/revoke", ID=LEASE).status, 200, "the end of the lease")
        else:
            reply = etcd(self.server, "kv/deleterange", key=b64(b"junk/"), range_end=b64(b"junk0"))
            t.eq(reply.status, 200, "the prefix delete: %r" % reply.body)

    def check_kept(self, t, server):
        with server.client() as client:
            client.must("sync", "/")
            paths = ["/keep/" + name for name in client.must("children", "/keep")]
            t.ok({path: client.must("get", path)[0] for path in paths} == self.kept, "the other nodes are intact")


def writes_resume(server):
    def connect():
        # A server that is still busy with a large removal refuses a handshake after a second.
        with contextlib.suppress(Closed):
            return server.client()
        return None

    with wait(connect, "a session") as client:
        for n in range(10):
            wait(lambda: client.err("create", "/new%d" % n, b"n" * 20000) in (OK, NODEEXISTS), "writes to resume")


def refill(t, servers, member):
    member.kill9()
    member.wipe()
    start(servers)
    t.ok(member.output.wait_line(lambda line: "installed a snapshot" in line, PATIENCE), "a snapshot")


def recovers(t, servers, filler):
    writes_resume(servers[0])
    for server in servers:
        wait(lambda: state_bytes(server) < 2 * MIB, "the state file to shrink")
    if len(servers) > 1:
        refill(t, servers, servers[-1])
    for server in servers:
        filler.check_kept(t, server)
        t.ok(metric(server, "zk_approximate_data_size") < MIB // 2, "the junk is gone")
    for server in servers:
        t.eq(server.terminate(PATIENCE), 0, "exit status")
        check(t, server.data, 0, "afterwards", ["all is well"])


def remedy(t, case):
    limits = {"megabytes": 256, "memoryBudgetBytes": 128 * MIB} if case.resource == "memory" else {}
    with members_on_disks(case.members, with_etcd=case.removal in KEY_REMOVALS, **limits) as servers:
        filler = Filler(servers[0], case.names, SIZES[case.size], case.removal).fill()
        symptom = "the disk is nearly full" if case.resource == "disk" else "the memory budget is used up"
        wait(lambda: any(symptom in server.stderr() for server in servers), "the symptom in a log")
        expect(t, pando(servers[0], "count", "/junk"), 0)
        in_halves = case.end == "killed" and case.removal == "delete -r"
        if in_halves:
            filler.remove_half()
        else:
            filler.remove(t)
        if case.end == "killed":  # the others are one entry, which the state file has yet to take
            for server in servers:
                server.kill9()
            start(servers)
        if in_halves:
            filler.remove(t)
        recovers(t, servers, filler)


def fill_with(client, operations_of):
    """Writes the operations for 0, 1, 2... until they are refused; for how many numbers."""
    for count in itertools.count(0, 50):
        operations = [operation for n in range(count, count + 50) for operation in operations_of(n)]
        try:
            wait_until(lambda: accepted(client.call("multi", operations)), "a write", patience=1.5, pause=0.3)
        except TimeoutError:
            return count


def one_entry_touches_every_page(t):
    """It changes every second row and deletes the others, so no page becomes free by itself."""
    data = b"d" * 900
    with members_on_disks(1) as (server,):
        client = server.client(timeout=LONG)
        count = fill_with(client, lambda n: [("create", "/p%d" % n, data),
                                             ("create", "/p%d/e" % n, data, {"flags": EPHEMERAL})])
        client.close_session()
        wait(lambda: state_bytes(server) < count * 1200, "the state file to halve")
        writes_resume(server)
        server.restart()
        t.eq(metric(server, "zk_ephemerals_count"), 0, "ephemeral nodes")
        with server.client() as client:
            got, stat = client.must("get", "/p%d" % (count // 2))
            t.eq((got, stat.cversion), (data, 2), "a parent")


def the_log_leaves_the_reserve_alone(t):
    """More is logged on a full disk than it has space for, and no flush is due by time."""
    with members_on_disks(1, stateIntervalMs=3600000) as (server,), server.client(timeout=LONG) as client:
        wait(lambda: metric(server, "zk_pando_log_spares") > 0, "a spare segment")
        take_room(server.folder, 3 * MIB)
        wait(lambda: metric(server, "zk_pando_disk_full") == 1, "the server to notice")
        least = room(server.folder)
        for _ in range(400):
            client.call("multi", [("delete", "/" + "x" * 1000)] * 50)
            least = min(least, room(server.folder))
        t.ok(metric(server, "zk_pando_log_recycled") >= 8, "segments were reused")
        t.ok(least > 2 * MIB, "no segment was added: %d bytes were free" % least)


def await_idle_files(server, client):
    """The archive's and the history's. A flush begins when the one before it is over."""
    for _ in range(2):
        zxid = client.call("set", "/", b"").zxid
        wait(lambda zxid=zxid: metric(server, "zk_pando_history_zxid") >= zxid, "the history")
        wait(lambda: metric(server, "zk_pando_state_rows_waiting") == 0, "a flush to begin")


def the_retained_log_gives_way_first(t, cause):
    with members_on_disks(1, 48, with_etcd=True, logRetainBytes="1g") as (server,), server.client() as client:
        first = json.loads(etcd(server, "kv/put", key=b64(b"k"), value=b64(b"first")).body)["header"]["revision"]
        for _ in range(8):  # several segments of the archive
            etcd(server, "kv/put", key=b64(b"k"), value=b64(b"x" * 50000))
        refused = sum(client.err("set", "/", b"%04d" % n * 50000) != OK for n in range(300 if cause == WRITES else 130))
        if cause == LAST_BYTE:
            etcd(server, "kv/put", key=b64(b"large"), value=b64(os.urandom(300000)))
            await_idle_files(server, client)
            server.signal(signal.SIGSTOP)  # or the ballast could also take what the log frees
            take_room(server.folder, 0)
            server.signal(signal.SIGCONT)
            etcd(server, "kv/deleterange", key=b64(b"large"))
            wait(lambda: room(server.folder) > 7 * MIB, "the log to shrink")
        if cause == PROGRAM:
            server.terminate(PATIENCE)
            take_room(server.folder, 3 * MIB)
            server.start()
            wait(lambda: room(server.folder) > 7 * MIB, "the log to shrink")
        server.restart()
        t.eq(refused, 0, "refused writes")
        t.ok(b64(b"first").encode() in etcd(server, "kv/range", key=b64(b"k"), revision=first).body, "a past revision")
        t.ok(not any("history has been deleted" in output.text() for output in server.history), "the history stays")


def a_leader_refills_from_a_disk_that_is_mostly_tree(t):
    with members_on_disks(3, 32, **{"history.enable": "no"}) as servers:
        filler = Filler(servers[0], size=SIZES["large"]).fill()
        for name in filler.client.must("children", "/junk")[:15]:
            filler.client.must("delete", "/junk/" + name)
        writes_resume(servers[0])
        refill(t, servers, servers[2])
        filler.check_kept(t, servers[2])


def make_old(server):
    """Turns a stopped server's state file into one that cannot shrink, as release 0.3.0 wrote them."""
    with contextlib.closing(sqlite3.connect(os.path.join(server.data, "state.db"))) as db:
        db.executescript("PRAGMA auto_vacuum = NONE; VACUUM")


def write_large_nodes(server):
    filler = Filler(server, size=SIZES["large"])
    for _ in range(10):
        wait(filler.write, "a write")
    return filler


def an_idle_server_with_free_space_shrinks_too(t):
    """The delete writes too little for a checkpoint to be due."""
    with members_on_disks(1, 128) as (server,):
        filler = write_large_nodes(server)
        server.terminate(PATIENCE)
        server.start()
        wait(lambda: metric(server, "zk_pando_state_index") > 0, "the first checkpoint")
        filler.remove(t)
        wait(lambda: state_bytes(server) < 2 * MIB, "the state file to shrink")


def a_snapshot_that_does_not_fit_follows_the_tree(t, old):
    with members_on_disks(3, 128) as servers:
        filler = write_large_nodes(servers[0])
        for server in servers:
            server.terminate(PATIENCE)
            if old:
                make_old(server)
        servers[2].wipe()
        take_room(servers[2].folder, 14 * MIB)
        for server in servers:
            server.start()
        wait(lambda: "is waiting for free disk space" in servers[2].stderr(), "the snapshot not to fit")
        filler.remove(t)
        start(servers)
        t.ok(metric(servers[2], "zk_znode_count") < 10, "the member has the small tree")


def a_linked_file_stays_where_it_is(t):
    """The second server shows when a conversion would have happened."""
    with members_on_disks(1, 128) as (linked,), members_on_disks(1, 128) as (plain,):
        link, target = os.path.join(linked.data, "state.db"), os.path.join(linked.folder, "elsewhere.db")
        for server in (linked, plain):
            filler = write_large_nodes(server)
            server.terminate(PATIENCE)
            make_old(server)
            if server is linked:
                os.rename(link, target)
                os.symlink(target, link)
            server.start()
            filler.remove(t)
        wait(lambda: "converted the state file" in plain.stderr(), "the other server's conversion")
        t.ok(os.path.islink(link), "the link is still there")


def a_snapshot_follows_a_link(t):
    with members_on_disks(3, 128) as servers:
        member = servers[2]
        link, target = os.path.join(member.data, "state.db"), os.path.join(member.folder, "state.db")
        member.terminate(PATIENCE)
        os.rename(link, target)
        os.symlink(target, link)
        start(servers[:2])
        filler = write_large_nodes(servers[0])
        wait(lambda: all(metric(server, "zk_pando_log_recycled") > 0 for server in servers[:2]), "shorter logs")
        start(servers)
        t.ok(member.output.wait_line(lambda line: "installed a snapshot" in line, PATIENCE), "a snapshot")
        t.ok(os.path.islink(link) and os.path.getsize(target) > MIB, "it went to the link's target")
        filler.remove(t)
        wait(lambda: os.path.getsize(target) < MIB, "the target to be the file in use")


def a_member_with_a_smaller_disk_is_replaced(t):
    with members_on_disks(3, 128) as servers:
        if servers[0].ensemble.wait_leader() is servers[2]:
            servers.reverse()
        take_room(servers[2].folder, 6 * MIB)
        filler = write_large_nodes(servers[0])
        wait(lambda: "the disk is nearly full" in servers[2].stderr(), "the small disk to fill up")
        # Files that had yet to grow would pass for shrunk, and the log would bring the junk back.
        wait(lambda: all(state_bytes(server) > 2 * MIB and metric(server, "zk_pando_log_recycled") > 0
                         for server in servers[:2]), "the others to move the junk from their logs to their files")
        filler.remove(t)
        wait(lambda: all(state_bytes(server) < 2 * MIB for server in servers[:2]), "the others' files to shrink")
        refill(t, servers, servers[2])
        recovers(t, servers, filler)


def free_what_it_asks_for(server, ballast, pattern):
    line = server.output.wait_line(re.compile(pattern).search, PATIENCE)
    os.truncate(ballast, os.path.getsize(ballast) - int(re.search(pattern, line)[1]) - 4096)


def it_says_how_much_it_needs(t):
    with members_on_disks(1, 48) as (server,):
        ballast = take_room(server.folder, 20 * MIB)
        filler = Filler(server, removal="session").fill()
        t.eq(server.terminate(PATIENCE), 0, "exit status")
        server.settings["history.enable"] = "no"
        take_room(server.folder, 0)
        server.start()
        session = filler.client.session
        server.client(session=session.id, password=session.password).close_session()
        free_what_it_asks_for(server, ballast, r"waiting for disk space: free up (\d+) bytes")
        recovers(t, [server], filler)


def an_old_file_is_converted(t):
    with members_on_disks(1, 48) as (server,):
        ballast = take_room(server.folder, 20 * MIB)
        filler = Filler(server, "ordered").fill()
        t.eq(server.terminate(PATIENCE), 0, "exit status")
        os.unlink(ballast)
        make_old(server)
        server.settings["history.enable"] = "no"
        take_room(server.folder, 4 * MIB)
        filler.client = server.start().client(timeout=LONG)
        filler.remove_half()
        writes_resume(server)
        free_what_it_asks_for(server, ballast, r"converting it needs (\d+) more bytes")

        def converted():
            data = os.urandom(8)
            if accepted(filler.client.call("set", "/keep/0", data)):
                filler.kept["/keep/0"] = data
            return "converted the state file" in server.stderr()
        wait(converted, "the conversion")
        server.restart()
        filler.remove(t)
        recovers(t, [server], filler)


def wedged_by_the_old_release(t, count):
    with members_on_disks(count, 40, [releases.pandod(t, OLD)] * count) as servers:
        filler = Filler(servers[0]).fill()
        with contextlib.suppress(Closed):
            filler.remove_half()
        wait(lambda: room(servers[0].folder) < MIB // 4, "the old release to use up the reserve")
        for server in servers:
            server.kill9()
            server.path = Pandod.path
        start(servers)
        filler.remove(t)
        recovers(t, servers, filler)


def remedies(options):
    for case in itertools.starmap(Case, itertools.product(*CHOICES)) if options.all else SOME:
        if built.features()["etcd"] or case.removal not in KEY_REMOVALS:
            yield "full %s, %d members, %s names, %s nodes, %s, %s" % case, remedy, case


def ordinary_cases(options):
    yield from remedies(options)
    for test in (one_entry_touches_every_page, the_log_leaves_the_reserve_alone,
                 a_leader_refills_from_a_disk_that_is_mostly_tree, it_says_how_much_it_needs,
                 an_old_file_is_converted, a_linked_file_stays_where_it_is,
                 an_idle_server_with_free_space_shrinks_too, a_snapshot_follows_a_link,
                 a_member_with_a_smaller_disk_is_replaced):
        yield test.__name__.replace("_", " "), test
    if built.features()["etcd"]:
        for cause in WRITES, PROGRAM, LAST_BYTE:
            yield "the retained log gives way first, to " + cause, the_retained_log_gives_way_first, cause
    for old in (False, True):
        yield ("a snapshot that does not fit follows the tree, %s file" % ("old" if old else "new"),
               a_snapshot_that_does_not_fit_follows_the_tree, old)


def old_cases():
    for count in (1, 3):
        yield "old release: wedged, %d members" % count, wedged_by_the_old_release, count


def cases(options):
    return sweep.cases(options, old_cases() if options.old else (remedies if options.all else ordinary_cases)(options))


@pytest.mark.parametrize_by("case, arguments", cases)
def test_full_disk(t, case, arguments):
    case(t, *arguments)
