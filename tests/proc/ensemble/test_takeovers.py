"""One holder, and always a successor: three real members, of which one is sick, and lock holders on every port.

A case fails if a lock is released while its holder relies on it, if a dead holder's lock outlasts the bound of
guarantees.md, or if a live holder that can reach a healthy member has to stop. A seed draws the faults, where the
holders have been, and when they die. The variant known runs scripted cases instead, which have tighter bounds.
"""

import contextlib
import ctypes
import os
import pathlib
import random
import shutil
import threading
import time

import pytest

import disks
import ensemble
import pandotest
import roles
import sweep
import web
import wires
import zkwire
from holders import PORTS, ConsulHolder, EtcdHolder, HttpHolder, OneCallHolder, ZooKeeperHolder
from pandotest import wait_until
from roaming import Roamer
from slow_links import SMALL_LOG
from variants import Variant

OPTIONS = {"known": False, "seed": 1, "count": 1}
pytestmark = [pytest.mark.needs("etcd"), pytest.mark.usefixtures("own_network")]
VARIANTS = [
    Variant("known", pytest.mark.slow, pytest.mark.no_asan, parts=2, known=True),
    Variant("seeds", pytest.mark.long, parts=3, count=24),
]

WORST = 2.8  # timeouts, from 12 s up
SLACK = 2.0  # seconds for the commit of an expiry, and for noticing it
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WALL = 17, 0x4206, 0x4207, 0x40000000


class World(contextlib.ExitStack):
    def __init__(self, t, timeout=12, settings=None):
        super().__init__()
        self.t, self.timeout, self.holders, self.ended = t, timeout, [], {}
        settings = {**roles.SETTINGS, "tickTime": 2000, **(settings or {})}
        self.e = self.enter_context(ensemble.Ensemble(t.server_class, settings=settings, start=False))
        self.sick, *self.healthy = self.e
        self.disk = disks.Faults(t, self.sick.folder)
        for member in self.e:
            member.own = {key: "%s:%d" % (member.host, port) for key, port in PORTS.items()}
            self.start(member)
        self.e.wait_whole()
        self.elect()
        self.writer = self.enter_context(Roamer([member.address for member in self.healthy], 600000, 20))
        self.writer.must(("create", "/locks"))
        self.over = threading.Event()
        self.observer = threading.Thread(target=self.observe)
        self.observer.start()
        self.callback(self.stop)

    def stop(self):
        self.kill(self.holders)
        self.over.set()
        for thread in self.observer, *self.holders:
            thread.join()

    def observe(self):
        """Stands for the successors. It also notes elections, from which the bound counts again."""
        term = None
        with Roamer([self.healthy[0].address], 600000, 20) as client:
            while not self.over.wait(0.25):
                held = [h for h in self.holders if h.path and not h.released]
                replies = client.must(("sync", "/"), *(("exists", h.path) for h in held))
                for holder, reply in zip(held, replies[1:]):
                    holder.released = time.monotonic() if reply.err == zkwire.NONODE else None
                if term != (term := self.healthy[0].metric("zk_pando_term")):
                    self.elected = time.monotonic()

    def wait(self, timeouts):
        self.over.wait(timeouts * self.timeout)

    # holders

    def hold(self, first, members, count, spread=0.2):
        """So many on ZooKeeper's port, and one on each of the others, who begin within `spread` timeouts."""
        kinds = [ZooKeeperHolder] * count + [HttpHolder, OneCallHolder, EtcdHolder, ConsulHolder]
        new = [kind("%s%d" % (kind.__name__, len(self.holders) + i), self.timeout, first, list(members),
                    spread * self.timeout * i / len(kinds)) for i, kind in enumerate(kinds)]
        self.holders += new
        for holder in new:
            holder.start()
        wait_until(lambda: all(h.path or not h.is_alive() for h in new), "their locks", pause=0.1)
        assert all(h.path for h in new)
        return new

    def kill(self, holders):
        for holder in holders:
            holder.dead.set()

    def end_session(self, holder):
        roles.run_as(self.t, self.healthy[0].hosts, "sessions --end %#x" % holder.roamer.session.id)
        self.ended[holder] = time.monotonic()

    def judge(self, bound=WORST):
        """Leases are renewed at the leader, so no other member may delay their end."""
        def since(h):
            elected = self.elected if not h.released or self.elected < h.released else 0
            return max(self.ended.get(h, h.spoke), elected)

        def limit(h):
            timeouts = h.timeouts if isinstance(h, (EtcdHolder, ConsulHolder)) else WORST if h in self.ended else bound
            return since(h) + timeouts * self.timeout + SLACK

        def gone():
            return [h for h in self.holders if h.dead.is_set() or h in self.ended or not h.is_alive()]

        wait_until(lambda: all(h.released or time.monotonic() > limit(h) + 2 * self.timeout for h in gone()),
                   "the takeovers", 20 * self.timeout, pause=0.2)
        dead, took = gone(), {}
        for h in dead:
            kind = "ended" if h in self.ended else type(h).__name__
            took[kind] = max(took.get(kind, 0), ((h.released or float("inf")) - since(h)) / self.timeout)
        print("# longest takeovers, in timeouts: " + ", ".join("%s %.2f" % pair for pair in took.items()), flush=True)
        for what, wrong in {
            "locks had two holders": [h for h in self.holders if h.released and h.released < h.trusts_until],
            "dead holders outlasted the bound": [h for h in dead if (h.released or time.monotonic()) > limit(h)],
            "healthy holders stopped": [h for h in dead if not h.dead.is_set() and h not in self.ended
                                        and h.members != [self.sick]],
        }.items():
            self.t.ok(not wrong, "%d %s, such as %s" % (len(wrong), what, [h.name for h in wrong[-3:]]))

    # faults

    def start(self, member):
        member.spawn(env=self.disk.env if member is self.sick else None)

    def elect(self):
        other = next(member for member in self.healthy if member.mode() != "leader")
        roles.run_as(self.t, other.hosts, "members --leader %d" % other.number)

    def write(self, megabytes):
        for _ in range(megabytes * 11):
            self.writer.must(("set", "/", os.urandom(95000)))

    @contextlib.contextmanager
    def large_packets_to_it_are_lost(self):
        with wires.filtering(self.e.prefix(self.sick.number), "tcp dport 2888 meta length > 1400 drop"):
            self.write(1)
            yield

    @contextlib.contextmanager
    def large_packets_from_it_are_lost(self):
        rule = "ip saddr %s meta length > 1400 drop" % self.sick.host
        with wires.filtering(self.e.prefix(2), rule), wires.filtering(self.e.prefix(3), rule):
            yield

    @contextlib.contextmanager
    def thin_link(self):
        with wires.thin(self.sick.number, 30000):
            self.write(7)
            yield

    @contextlib.contextmanager
    def resets(self):
        def reset():
            while not over.wait(3):
                with wires.filtering(self.e.prefix(self.sick.number), "tcp dport 2888 reject with tcp reset"):
                    over.wait(0.2)

        over, thread = threading.Event(), threading.Thread(target=reset, daemon=True)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()

    @contextlib.contextmanager
    def power_failure(self):
        self.e.power_off(self.sick)
        yield
        self.start(self.sick)

    @contextlib.contextmanager
    def drain(self):
        self.sick.terminate()
        yield
        self.start(self.sick)

    @contextlib.contextmanager
    def hung_disk(self):
        self.disk.set("sync /data/ hang")
        self.write(6)
        yield
        self.disk.set("")

    @contextlib.contextmanager
    def hung_io_threads(self, most=None):
        """All of them come with writes that fill the change feed, so the member applies nothing more."""
        ptrace = ctypes.CDLL(None).ptrace
        ptrace.argtypes = [ctypes.c_long] * 4
        threads = [int(path.parent.name) for path in pathlib.Path(f"/proc/{self.sick.process.pid}/task").glob("*/comm")
                   if path.read_text().startswith("io")]
        assert threads
        with contextlib.ExitStack() as stack:
            for thread in threads[:most]:
                if ptrace(PTRACE_SEIZE, thread, 0, 0) != 0 or ptrace(PTRACE_INTERRUPT, thread, 0, 0) != 0:
                    pandotest.lacks_privilege("ptrace is not permitted")
                os.waitpid(thread, WALL)
                stack.callback(ptrace, PTRACE_DETACH, thread, 0, 0)
            for _ in range(0 if most else 200):
                self.writer.must(("set", "/", b""))
            yield

    @contextlib.contextmanager
    def slow_resync(self):
        """Needs SMALL_LOG."""
        self.e.part([1], [2, 3])
        self.e.wait_missed(self.sick)
        self.write(5)
        self.over.wait(1)
        self.disk.set("read state.db$ hang")  # when it opens the new one
        self.e.heal()
        yield
        self.disk.set("")

    @contextlib.contextmanager
    def copy_at_its_address(self):
        """For the other members. Its clients still reach the first process."""
        self.e.wires.join(4)
        with contextlib.closing(self.e.kind(self.e, self.sick.number)) as copy:
            self.sick.pause()
            shutil.copytree(self.sick.data, copy.data)
            self.sick.resume()
            for member in self.healthy:
                self.e.wires.divert(member.number, self.sick.number, 4)
            prefix, command = self.e.prefix(4), copy.command
            copy.command = lambda: prefix + command()[len(prefix):]
            copy.start()
            yield
        for member in self.healthy:
            self.e.wires.mend(member.number, self.sick.number)


FAULTS = [World.large_packets_to_it_are_lost, World.large_packets_from_it_are_lost, World.thin_link, World.resets,
          World.power_failure, World.drain, World.hung_disk, World.slow_resync]


def drawn(t, seed):
    dice = random.Random(seed)
    first, last = dice.choice(FAULTS), FAULTS[seed % len(FAULTS)]
    print("# %s, then %s" % (first.__name__, last.__name__), flush=True)
    with World(t, dice.choice((12, 12, 18)), SMALL_LOG if World.slow_resync in (first, last) else None) as w:
        w.hold(w.sick, [w.sick], 5)
        roaming = w.hold(w.sick, w.e, dice.choice((20, 200))) + w.hold(dice.choice(w.healthy), w.e, 10)
        with first(w):
            w.wait(dice.uniform(0, 1))
        w.e.wait_whole()
        for holder in roaming:
            holder.member = dice.choice((holder.member, w.sick))
        w.wait(dice.uniform(0.3, 0.6))

        with contextlib.ExitStack() as fault:
            steps = [lambda: fault.enter_context(last(w)), lambda: w.end_session(roaming[0]),
                     lambda: w.kill([h for h in w.holders if dice.random() < 0.7 and h is not roaming[0]])]
            steps += [w.elect] * dice.randrange(2)
            dice.shuffle(steps)
            for step in steps + [fault.close] * dice.randrange(2):
                step()
                w.wait(dice.choice((0, dice.uniform(0, 0.9))))
            w.judge()


def confined_holders(t, fault, seconds):
    with World(t, 30, SMALL_LOG) as w:
        for batch in range(100):  # so that clients speak while the member frees its tree
            w.writer.must(("multi", [("create", "/%d-%d" % (batch, i)) for i in range(1000)]))
        w.hold(w.sick, [w.sick], 400, spread=1)
        with fault(w):
            w.over.wait(seconds)
        w.wait(1.4)
        if fault is World.slow_resync:
            t.ok("installed a snapshot" in w.sick.stderr(), "the member has needed a snapshot")
        w.judge()


def sick_former_member(t, fault):
    with World(t) as w:
        holders = w.hold(w.sick, w.healthy, 200)
        with fault(w):
            wait_until(lambda: all(h.member is not w.sick for h in holders[:200]), "their move", pause=0.2)
            w.wait(0.3)
            w.elect()
            w.wait(3)
            w.kill(holders)
            w.judge(1)


def hung_former_member(t):
    with World(t) as w:
        holders = w.hold(w.sick, w.healthy, 20)
        with w.hung_io_threads():
            wait_until(lambda: all(h.member is not w.sick for h in holders), "their move", pause=0.2)
            w.wait(0.3)
            w.kill(holders)
            w.judge()


def one_hung_thread(t, leads):
    with World(t, settings={"ioThreads": 3}) as w:
        if leads:
            roles.run_as(t, w.healthy[0].hosts, "members --leader %d" % w.sick.number)
        holders = w.hold(w.sick, w.e, 10) + w.hold(w.healthy[0], w.healthy, 10)
        with w.hung_io_threads(1):
            w.kill(holders[::2])
            w.judge()
            port = web.Port(PORTS["httpAddress"], host=w.sick.host, patience=2)
            for probe in "/readyz", "/livez":
                wait_until(lambda: port.request("GET", probe).status == 503, probe + " to fail", 90, pause=1)
            t.ok(w.sick.mode() != "leader", "it does not lead")


def empty_disk(t):
    with World(t) as w:
        holders = w.hold(w.healthy[0], w.healthy, 20, spread=0)
        with w.drain():
            w.sick.wipe()
            w.wait(1)
            w.kill(holders)
            w.wait(0.6)
        w.judge(1)


def lost_answers(t):
    with World(t) as w:
        holders = w.hold(w.sick, [w.sick], 400)
        w.elect()  # all are due at once
        with w.large_packets_from_it_are_lost():
            w.kill(holders)
            w.judge()


def late_restart(t):
    with World(t) as w:
        holders = w.hold(w.sick, w.e, 20)
        with w.drain():
            w.wait(2)
            w.kill(holders)
            w.wait(0.6)
        w.judge(1)


def rebooted_host(t, after):
    with World(t) as w:
        holders = w.hold(w.sick, [w.sick], 20, spread=0)
        w.wait(0.52)  # they have just spoken
        w.kill(holders)
        with w.power_failure():
            w.wait(after)
        w.judge(1.4)


def orderly_restart(t):
    with World(t) as w:
        w.kill(w.hold(w.sick, [w.sick], 20))
        w.wait(0.6)
        with w.drain():
            pass
        w.judge(1)


KNOWN = [
    ("holders at a member that loads a snapshot", confined_holders, World.slow_resync, 15),
    ("holders at a member whose copy has its address for a while", confined_holders, World.copy_at_its_address, 4),
    ("a former member gets no large packets", sick_former_member, World.large_packets_to_it_are_lost),
    ("a former member is far behind on a thin link", sick_former_member, World.thin_link),
    ("a former member never applies the move", hung_former_member),
    ("one thread of the leader hangs", one_hung_thread, True),
    ("one thread of a follower hangs", one_hung_thread, False),
    ("a member returns with an empty disk", empty_disk),
    ("a member's large answers are lost", lost_answers),
    ("a drained member starts before the deadline", late_restart),
    ("the holders' host reboots quickly", rebooted_host, 0.6),
    ("the holders' host reboots slowly", rebooted_host, 1.2),
    ("dead holders' member restarts in order", orderly_restart),
]


def cases(options):
    seeds = [("seed %d" % seed, drawn, seed) for seed in range(options.seed, options.seed + options.count)]
    return sweep.cases(options, KNOWN if options.known else seeds)


@pytest.mark.parametrize_by("case, arguments", cases)
def test_takeover(t, case, arguments):
    case(t, *arguments)
