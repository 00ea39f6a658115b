"""The priorities for memory in pandod(8), on three members in real cgroups. A seed draws the crowds and their requests,
their link, the tree and a fault. Whatever it draws:

1. No member is killed, or would be if its sockets counted, and the busy one starts again after a crash. Long before
   that, it is a failure if the heap has memory that no gauge explains, or the entry cache exceeds its share.
2. Keys that were deleted can be brought back.
3. On every port, a bystander with values of 50 kB keeps its lock or its connection, and does not queue behind a crowd.

A member could meet all that by refusing everything, so memory that is free must also get used:

4. A member disconnects clients that read and write normally only if its container is nearly full.
5. A tree that refuses writes takes about as much memory as it is charged, and no reader makes it refuse them.
"""

import collections
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import random
import re
import resource
import subprocess
import sys
import threading
import time
import typing

import pytest

import built
import bulk
import cgroups
import crowding
import ensemble
import grpc_wire
import pandotest
import traffic
import web
import zkwire
from command import expect, pando
from pandotest import wait_until
from slow_links import preloaded
from traffic import Crowd
from variants import Variant

OPTIONS = {
    "seed": 1,  # the first seed
    "count": 2,  # the number of seeds
    "known": False,  # also the situations that are known to be hard
    "mib": 256,  # each member's memory
    "ticks": None,  # for how long the crowds go on, if not for LOAD_TICKS
}
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.no_asan, seed=7),
    Variant("known", pytest.mark.slow, pytest.mark.no_asan, count=1, known=True),
    Variant("long", pytest.mark.long, seed=2, count=47),
    Variant("1024", pytest.mark.long, count=6, known=True, mib=1024),
]

MIB, PATIENCE, TRIES = 1 << 20, 600, 600
CROWD_WIRE = 9
# A tick is a pause and a round of monitoring, so ticks are as slow as the machine.
TICK_S, LOAD_TICKS, WAIT_TICKS_MAX = 0.1, 100, 50
# Gauges and heap are not read at one instant, so a difference counts only if it lasts.
LASTING_TICKS = 5
BASE_BYTES = 24 * MIB
# No gauge has the state of a connection on ZooKeeper's port. The base covers that of so many.
BASE_CLIENTS, CONNECTION_BYTES = 1500, 4096
# Nor has any the slots that deleted keys leave in the tree's tables and in the lists for rolling a write back.
BASE_KEYS, DELETED_KEY_BYTES = 40000, 256
ACCOUNTS = ("memory_tree", "client", "feed", "dirty_set", "entry_cache", "unapplied", "watch_history", "key_history",
            "history_queued", "http_state", "child_index")
# Of the container. A member means to evict at 7/8 of 256 MiB, and up to a quarter lower for a mass deletion.
EVICTION_PEAK_MIN, DELETION_SHARE = 0.8, 0.25
# The tree's charge over its heap after a restart. It must allow for the allocator's headers, and for rewritten nodes.
OVERCHARGE_MAX = 1.5
PAUSE_S = 2
TXN_OPS = 125
SETTINGS = {"electionTimeoutMs": 5000, "logSegmentBytes": "16m", "ioThreads": 2, "httpMaxConnectionsPerAddress": 0,
            **{name + "Address": f"0.0.0.0:{traffic.PORTS[name]}" for name in ("http", "etcd", "consul")}}
FAULTS = ("none", "member down", "member frozen", "member restarts", "slow disk", "link lost", "sessions end",
          "prefix deleted")


class Keys(typing.NamedTuple):
    count: int = 40000
    digits: int = 200
    value_bytes: int = 100
    can_be_undone: bool = True  # the member's survival comes first


class Situation(typing.NamedTuple):
    crowds: list
    fault: str = "none"
    mbit: int = 0  # towards the crowds; 0 for no limit
    filling_bytes: int = 0  # the size of the nodes that nearly fill the tree; 0 for none
    at_leader: bool = True
    fault_tick: int = 10
    has_long_paths: bool = False  # the filling is laid out like ClickHouse's tree
    idle: str = ""  # "keys" or "ephemerals", of which the tree has many that nobody deletes
    round_trip_us: int = 0  # between the crowds and their member
    all_stay: bool = False  # no client may be disconnected, whatever the peak, given 1 GiB
    keys: Keys = Keys()  # that are deleted, or idle


WATCHERS = Crowd("sets of 12 kB", 5000, watches=50)

# Each of these has got a member killed, has cost a lock or an undo, or has left memory unused.
KNOWN = {
    "attached reads": Situation([Crowd("multiReads between sets", 1, 64)], "member down"),
    "listings in turn": Situation([Crowd("listings", 900, arrival_s=5)], mbit=100),
    "readers of one value": Situation([Crowd("large gets", 1500)], mbit=200, filling_bytes=3000),
    "a deleted prefix": Situation([Crowd("small gets", 1)], "prefix deleted", filling_bytes=3000),
    "a deletion beside waiting puts": Situation([Crowd("the gateway's puts", 1500)], "prefix deleted", 100, 300000,
                                                fault_tick=60),
    "a deletion beside waiting sets": Situation([Crowd("large sets", 1500)], "prefix deleted", 0, 300000,
                                                fault_tick=60),
    "floods": Situation([Crowd("small sets", 600, 64)], filling_bytes=3000),
    "long paths": Situation([Crowd("small sets", 200)], "member restarts", 0, bulk.CLICKHOUSE_VALUE_BYTES,
                            has_long_paths=True),
    "watchers beside idle keys": Situation([WATCHERS], "sync pauses", 0, 3000, idle="keys"),
    "watchers beside idle ephemerals": Situation([WATCHERS], "sync pauses", 0, 3000, idle="ephemerals"),
    "watchers beside a deletion": Situation([WATCHERS], "prefix deleted", 0, 3000),
    "watchers beside the largest deletion": Situation([WATCHERS], "prefix deleted", 0, 3000,
                                                      keys=Keys(100000, 320, 0, can_be_undone=False)),
    "writers beside a deletion of short keys": Situation([Crowd("sets of 12 kB", 2000)], "prefix deleted",
                                                         all_stay=True, keys=Keys(70000, 20, 10)),
    "distant writers": Situation([Crowd("sets of 500 kB", 500, warms_up=True)], filling_bytes=3000, round_trip_us=2000,
                                 all_stay=True),
}


def draw(seed):
    def draw_crowd(most):
        clients = min(choose((1, 30, 200, 600, 1500)), most)
        return Crowd(choose(list(traffic.REQUESTS)), clients, choose((1, 64)), choose((0, 5)),
                     choose((0, 0, clients // 10)))

    choose = random.Random(seed).choice
    drawn = Situation([draw_crowd(most) for most in choose(((1500,), (600, 600)))], choose(FAULTS),
                      choose((0, 100, 200)), choose((0, 100, 3000, 300000)), choose((True, False)))
    # A delay line bypasses the wire that is narrowed or cut.
    needs_wire = drawn.mbit or drawn.fault == "link lost"
    return drawn._replace(has_long_paths=choose((False, True)), idle=choose(("", "keys", "ephemerals")),
                          round_trip_us=0 if needs_wire else choose((0, 2000, 20000)),
                          fault=choose(("none", "sync pauses")) if drawn.fault == "none" else drawn.fault,
                          crowds=choose([drawn.crowds] * 5 + [[WATCHERS._replace(clients=choose((2000, 5000)))]]))


def connect(server):
    return server.client(timeout=traffic.SESSION_MS, patience=PATIENCE)


def port(server, name):
    return web.Port(traffic.PORTS[name], host=server.host, patience=PATIENCE)


def etcd_call(etcd, method, message):
    """The port's deadline depends on the machine's speed, so a call that misses it is repeated, and ticks judge."""
    for _ in range(TRIES):
        stream = etcd.call("/etcdserverpb.KV/" + method, message)
        if stream.status[0] == 0 or "timed out" not in stream.status[1]:
            break
        time.sleep(TICK_S)  # a member that is out of contact refuses at once
    assert stream.status[0] == 0, stream.status
    return stream.messages[0]


class Meter:
    """A member's cgroup and heap, and the worst that was seen of them."""

    def __init__(self, server, group):
        self.server, self.group = server, group
        self.heap_file, self.faults_file = pathlib.Path(server.folder, "heap"), pathlib.Path(server.folder, "faults")
        self.heap_file.write_bytes(bytes(8))
        self.recent, self.peaks = collections.deque(maxlen=LASTING_TICKS), collections.Counter()
        self.charges = collections.Counter()
        group.count_sockets()

    def prefix(self):
        modules = f"{built.HEAP_COUNTER} {built.FAULTY_DISK}"
        return self.group.prefix + preloaded(modules, PANDO_HEAP_FILE=self.heap_file, PANDO_FAULTS=self.faults_file)

    def gauges(self):
        text = self.server.words("mntr", PATIENCE)
        return collections.Counter({name: int(n) for name, n in re.findall(r"zk_pando_(\w+)_bytes\t(\d+)", text)})

    def heap_bytes(self):
        return int.from_bytes(self.heap_file.read_bytes(), sys.byteorder)

    def sample(self):
        gauges = self.gauges()
        if not gauges:
            return
        self.recent.append(self.heap_bytes() - sum(gauges[name] for name in ACCOUNTS))
        self.peaks |= gauges | collections.Counter(unexplained=min(self.recent))

    def watch_cgroup(self, has_ended):
        """A peak is brief, and the member may not answer meanwhile."""
        while not has_ended.wait(TICK_S / 5):
            sockets = self.group.socket_bytes()
            self.charges |= collections.Counter(sockets=sockets, charged=self.group.anonymous_bytes() + sockets)

    def check(self, t, clients, keys):
        peaks, share = self.peaks | self.charges, self.peaks["memory_budget"] // 32
        shown = ("charged", "sockets", "unexplained", "client_limit", *ACCOUNTS)
        print(f"# server {self.server.number}, peak MiB:", ", ".join(f"{name} {peaks[name] >> 20}" for name in shown))
        t.ok(0 < peaks["charged"] < t.options.mib * MIB, "with its sockets, a member fits its container")
        # The queues to other members, and the history's queries, have a share each but no gauge.
        more = max(clients - BASE_CLIENTS, 0) * CONNECTION_BYTES + max(keys - BASE_KEYS, 0) * DELETED_KEY_BYTES
        t.ok(peaks["unexplained"] <= BASE_BYTES + 2 * share + more, "the gauges explain the heap")
        t.ok(peaks["entry_cache"] <= 3 * share, "the entry cache keeps to its share and that of unapplied writes")


class Bystanders:
    """One for each port. They count how many ticks each request takes."""

    def __init__(self, stack, server):
        self.ticks, self.waits, self.has_ended = 0, collections.Counter(), threading.Event()
        value = bytes(traffic.MODEST)
        holder = stack.enter_context(connect(server))
        holder.must("create", "/lock", flags=zkwire.EPHEMERAL)
        etcd = stack.enter_context(grpc_wire.Connection(port(server, "etcd")))
        http, consul = (stack.enter_context(contextlib.closing(port(server, name).connection()))
                        for name in ("http", "consul"))
        steps = {
            "ZooKeeper": [(holder.must, "get", "/modest"), (holder.must, "set", "/lock", value),
                          (holder.must, "children", "/line")],
            "/v1": [(self.call, http, "GET", "/v1/nodes/modest?raw"), (self.call, http, "PUT", "/v1/nodes/lock", value),
                    (self.call, http, "GET", "/v1/nodes/line?children")],
            "etcd": [(etcd_call, etcd, "Range", [(1, b"modest")]),
                     (etcd_call, etcd, "Put", [(1, b"modest"), (2, value)])],
            "Consul": [(self.call, consul, "GET", "/v1/kv/modest?raw"),
                       (self.call, consul, "PUT", "/v1/kv/modest", value)],
        }
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(steps)))
        self.results = {name: threads.submit(self.repeat, name, calls) for name, calls in steps.items()}
        stack.callback(self.has_ended.set)

    @staticmethod
    def call(connection, *request):
        """On a slow machine a large deletion costs the leader its term, so that failure is repeated too."""
        for _ in range(TRIES):
            connection.request(*request)
            reply = web.Reply(connection.getresponse())
            if not re.search(rb"outcome_unknown|unavailable|No cluster leader", reply.body):
                break
            time.sleep(TICK_S)
        assert reply.status == 200, (request[:2], reply.status, reply.body)

    def repeat(self, name, calls):
        while not self.has_ended.wait(TICK_S):
            for number, (function, *args) in enumerate(calls):
                begun = self.ticks
                function(*args)
                self.waits[name, number] = max(self.waits[name, number], self.ticks - begun)

    def check(self, t, may_queue, may_go):
        self.has_ended.set()
        for name, result in self.results.items():
            if not (may_go and isinstance(result.exception(), (zkwire.Closed, ConnectionError))):
                t.eq(result.exception(), None, f"what befell the bystander on {name}")
        print("# the bystanders' longest waits, in ticks:", self.waits.most_common(3))
        t.ok(may_queue or max(self.waits.values()) <= WAIT_TICKS_MAX, "no bystander waits behind larger work")


def plant(stack, server, situation, paths):
    """Writes the tree. Returns the sessions that own ephemeral nodes."""
    owners = []
    with connect(server) as client, grpc_wire.Connection(port(server, "etcd")) as etcd:
        wait_until(lambda: port(server, "consul").request("PUT", "/v1/kv/small").status == 200, "Consul's port")
        for name, size in traffic.VALUES.items():
            client.must("create", "/" + name, bytes(size))
            if size <= traffic.HALF:
                etcd_call(etcd, "Put", [(1, name.encode()), (2, bytes(size))])
                port(server, "consul").request("PUT", "/v1/kv/" + name, body=bytes(size))
        for parent in traffic.DIRECTORIES:
            for batch in bulk.batches([parent, *traffic.children(parent)], 200):
                bulk.write(client, "create", batch)

        has_keys = situation.fault == "prefix deleted" or situation.idle == "keys"
        count, digits, value_bytes, _ = situation.keys
        for first in range(0, count if has_keys else 0, TXN_OPS):
            etcd_call(etcd, "Txn", [(2, [(2, [(1, b"/doomed/%0*d" % (digits, n)), (2, b"v" * value_bytes)])])
                                    for n in range(first, first + TXN_OPS)])
        limit = server.metric("zk_pando_memory_tree_limit_bytes")
        while (situation.idle == "ephemerals" and not owners or
               situation.fault == "sessions end" and server.metric("zk_pando_memory_tree_bytes") < limit / 2):
            owners.append(stack.enter_context(connect(server)))
            for batch in bulk.batches(range(100000), 12):
                bulk.write(owners[-1], "create", (f"/{len(owners)}-{n}" for n in batch), flags=zkwire.EPHEMERAL)
        # Thousands of sessions add to the tree, and their watches lower its limit.
        share = 0.87 if any(one.watches for one in situation.crowds) else 0.92
        for _ in bulk.fill_paths(client, bytes(situation.filling_bytes), paths) if situation.filling_bytes else ():
            if server.metric("zk_pando_memory_tree_bytes") > share * limit:
                break
    return owners


def strike(fault, e, target, other, owners):
    if fault == "member down":
        other.kill9()
    elif fault == "member frozen":
        other.pause()
    elif fault == "member restarts":
        other.kill9()
        other.start()
    elif fault == "slow disk":
        target.meter.faults_file.write_text("sync / +50\n")
    elif fault == "sync pauses":
        for server in e:
            server.meter.faults_file.write_text("sync / hang\n")
        time.sleep(PAUSE_S)
        for server in e:
            server.meter.faults_file.write_text("")
    elif fault == "link lost":
        e.part([target.number], [CROWD_WIRE])
    elif fault == "sessions end":
        for owner in owners:
            owner.send("close")
    elif fault == "prefix deleted":
        with grpc_wire.Connection(port(target, "etcd")) as etcd:
            etcd_call(etcd, "DeleteRange", [(1, b"/doomed/"), (2, b"/doomed0")])


def start_members(t, stack):
    groups = [stack.enter_context(cgroups.container(t.options.mib * MIB)) for _ in range(3)]
    stack.callback(lambda: t.eq([group.kills() for group in groups], [0] * 3, "processes killed for memory"))
    e = stack.enter_context(ensemble.Ensemble(t.server_class, 3, SETTINGS, start=False))
    e.prefix = lambda number: e.wires.prefix(number) + e[number].meter.prefix()
    for server, group in zip(e, groups):
        with e.wires.inside(server.number):
            crowding.use_reno()
        server.meter = Meter(server, group)
        server.start()
    return e


@contextlib.contextmanager
def crowds(t, e, target, situation):
    """Yields a Counter, which has the crowds' counts afterwards."""
    counts, distance = collections.Counter(), contextlib.nullcontext()
    e.wires.join(CROWD_WIRE)
    if situation.mbit:
        crowding.narrow_wire(CROWD_WIRE, situation.mbit)
    if situation.round_trip_us:
        distance = e.wires.delay(built.DELAY_LINE, (target.number, CROWD_WIRE), situation.round_trip_us)
    words = [sys.executable, "-B", traffic.__file__, target.host, json.dumps(situation.crowds)]
    with distance, subprocess.Popen(e.wires.prefix(CROWD_WIRE) + words, stdin=subprocess.PIPE,
                                    stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        yield counts
        e.heal()
        counts.update(json.loads(process.communicate()[0] or "{}"))
        print("# the crowds:", dict(counts))
    t.eq(process.returncode, 0, "the crowds' exit status")


def has_run_out(server):
    """The log tells an eviction for lack of memory from those for slowness or unread events, and from an election."""
    return "the server is running out of memory" in server.stderr()


def check_disconnections(t, target, situation, lost):
    if situation.all_stay and t.options.mib >= 1024:
        t.eq(lost, 0, "healthy clients that were disconnected")
    if lost and has_run_out(target):
        least = EVICTION_PEAK_MIN - DELETION_SHARE * (situation.fault in ("prefix deleted", "sessions end"))
        peak = target.meter.charges["charged"] / (t.options.mib * MIB)
        t.ok(peak >= least, f"{lost} healthy clients were disconnected, at a peak of {peak:.0%} of the container")


def check_full_tree(t, server, value, paths, empty_bytes):
    """After a restart, the heap has little but the tree and what an empty member has."""
    with connect(server) as client:
        collections.deque(bulk.fill_paths(client, value, paths))
        wait_until(lambda: server.metric("zk_pando_dirty_set_bytes") < MIB, "the state file", PATIENCE, pause=0.1)
    server.terminate(PATIENCE)
    server.start()
    wait_until(server.mode, "the restart", PATIENCE, pause=0.1)
    charged = server.meter.gauges()["memory_tree"]
    taken = server.meter.heap_bytes() - empty_bytes
    print(f"# the full tree is charged {charged >> 20} MiB and takes {taken >> 20}: {charged / taken:.2f}")
    t.ok(charged <= OVERCHARGE_MAX * taken, "a tree that refuses writes takes about what it is charged")


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if pandotest.sanitized(t.server_class.path):
        pandotest.skip("a sanitizer's memory would count")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    ensemble.enter()


def test_page_a_full_directory(t):
    """An index beside a nearly full tree."""
    with t.server({"memoryBudgetBytes": "128m"}) as server, connect(server) as client:
        def gauge(name):
            return pandotest.metric(server, f"zk_pando_{name}_bytes")

        for _ in bulk.fill(client, b""):
            if gauge("memory_tree") > 0.98 * gauge("memory_tree_limit"):
                break
        left = gauge("memory_tree_limit") - gauge("memory_tree")
        expect(t, pando(server, "ls", "--limit", "3", "/"), 0)
        t.ok(gauge("child_index") > left, "the index is larger than what the tree had left")
        t.eq(client.err("create", "/after"), zkwire.OK, "a create after the listing")


@pytest.mark.parametrize_by("situation", lambda options: (KNOWN if options.known else {}) | {
    f"seed {seed}": draw(seed) for seed in range(options.seed, options.seed + options.count)})
def test_situation(t, situation):
    print("#", situation, flush=True)
    if ensemble.uncuttable:
        pandotest.lacks_privilege(ensemble.uncuttable)
    with contextlib.ExitStack() as stack:
        e = start_members(t, stack)
        leader = e.wait_whole()
        follower, other = e.others(leader)
        target = leader if situation.at_leader else follower
        empty_bytes = target.meter.heap_bytes()
        paths = bulk.clickhouse_paths() if situation.has_long_paths else map(bulk.path_of, itertools.count())
        owners = plant(stack, target, situation, paths)

        bystanders = Bystanders(stack, target)
        for server in e:
            threading.Thread(target=server.meter.watch_cgroup, args=[bystanders.has_ended]).start()
        with crowds(t, e, target, situation) as counts:
            while bystanders.ticks < (t.options.ticks or LOAD_TICKS) and not bystanders.has_ended.wait(TICK_S):
                if bystanders.ticks == situation.fault_tick:
                    strike(situation.fault, e, target, other, owners)
                for server in e.running():
                    server.meter.sample()
                bystanders.ticks += 1
        # Priority 3 says nothing about a crowd of the bystanders' own size. Beside the watchers' smaller requests, the
        # bystanders hold the most, so by priority 5 they go first if anybody must. All writes wait for the largest
        # deletion, which takes seconds to apply.
        bystanders.check(t, any("modest" in one.request and one.clients > 30 for one in situation.crowds) or
                         not situation.keys.can_be_undone,
                         situation.crowds[0].request == WATCHERS.request and has_run_out(target))
        clients = sum(one.clients for one in situation.crowds)
        for server in e:
            server.meter.check(t, clients * (server is target), situation.keys.count)
        check_disconnections(t, target, situation, counts["lost"])

        target.meter.faults_file.write_text("")
        if situation.fault == "prefix deleted" and situation.keys.can_be_undone:
            expect(t, pando(target, "undo", "--yes", "/etcd/doomed"), 0)
            with connect(target) as client:
                t.eq(len(client.must("children", "/etcd/doomed")), situation.keys.count, "the keys that came back")
        target.kill9()
        target.start()
        wait_until(lambda: target.process.poll() is not None or target.mode(), "the restart", PATIENCE, pause=0.1)
        if situation.filling_bytes:
            check_full_tree(t, target, bytes(situation.filling_bytes), paths, empty_bytes)
