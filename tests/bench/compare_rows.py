"""The rows of `compare`: what is measured, and how.

A measurement takes a Group of running servers and returns a dict. Rows that have a measurement in
common share what it found; `value(found)` is what a row compares, over all rounds.
"""

import collections
import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import time

import compare_locks
import failover
import pandotest
from compare_round_trips import RoundTrips

MB = 1e6

# How much of everything: a run of some minutes, and one of a minute or two that only shows that all of it works.
Scale = collections.namedtuple(
    "Scale", "rounds turns seconds warmup sessions watchers storms nodes kills stops lasting calm")
FULL = Scale(rounds=3, turns=5, seconds=2, warmup=0.5, sessions=10000, watchers=1000, storms=20, nodes=1000000, kills=5,
             stops=1, lasting=15, calm=5)
QUICK = Scale(rounds=1, turns=1, seconds=0.5, warmup=0.2, sessions=1000, watchers=1000, storms=5, nodes=50000, kills=1,
              stops=1, lasting=1, calm=0)


class Floor(pandotest.Server):
    """Answers from constants: what the kernel and the generator leave possible."""

    path = None

    def command(self):
        return [self.path, "--port", "%d" % self.port, "--log", os.path.join(self.folder, "log")]

    def ready(self):
        return pandotest.wait_until(lambda: self.process.poll() is not None or self.probe(), "the first connection")

    def probe(self):
        with contextlib.suppress(ConnectionError):
            self.client().drop()
            return True


class Group:
    """Servers of one kind that run together: one, or an ensemble. `pando` is the command's path."""

    def __init__(self, kind, servers, ensemble, scale, pando):
        self.kind, self.servers, self.ensemble = kind, list(servers), ensemble
        self.scale, self.pando = scale, pando

    def cpu_ticks(self):
        ticks = 0
        for server in self.servers:
            with open("/proc/%d/stat" % server.process.pid, encoding="ascii") as stat:
                ticks += sum(int(field) for field in stat.read().rpartition(")")[2].split()[11:13])
        return ticks

    def command(self, load, *options, among=None, watched=None):
        """among: the servers that get the load; watched: those whose processor time counts. Without them, all."""
        among = among or self.servers
        return [self.pando, "-s", ",".join(server.hosts for server in among), "-o", "json", "bench",
                "--pid", ",".join("%d" % server.process.pid for server in watched or self.servers),
                *("%s" % option for option in options), load]

    def bench(self, load, *options, **which):
        """What `pando bench` found. Any answer that was wrong ends the comparison."""
        done = subprocess.run(self.command(load, *options, **which), check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        if done.returncode != 0:
            raise RuntimeError("%s: pando bench %s: %s" % (self.kind, load, done.stderr.decode()))
        return json.loads(done.stdout)


def settle(groups):
    """Waits until nobody is busy any more with what came before: state files, snapshots, garbage."""
    def idle():
        before = sum(g.cpu_ticks() for g in groups)
        time.sleep(0.2)
        return sum(g.cpu_ticks() for g in groups) - before <= 2
    with contextlib.suppress(TimeoutError):
        pandotest.wait_until(idle, "idle servers", 20)


def resident_mb(server):
    with open("/proc/%d/status" % server.process.pid, encoding="ascii") as status:
        return int(re.search(r"VmRSS:\s*(\d+)", status.read())[1]) * 1024 / MB


def live_mb(server):
    """What a Java server holds when its garbage is gone; None for others, and without a JDK."""
    tool = shutil.which("jcmd") if server.real else None
    if tool is None:
        return None

    def ask(what):
        return subprocess.run([tool, "%d" % server.process.pid, what], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, check=False).stdout.decode()
    ask("GC.run")
    used = re.search(r"heap\s+total \d+K, used (\d+)K", ask("GC.heap_info"))
    return int(used[1]) * 1024 / MB if used else None


# ---- Requests ----

def load(name, *options):
    def measure(group):
        return group.bench(name, "--seconds", group.scale.seconds, "--warmup", group.scale.warmup, *options)
    return measure


def one_client(name, at_leader=None):
    """A short turn, of which a round has several: what else a machine does changes within seconds, and by more than
    these figures differ."""
    def measure(group):
        e, among = group.ensemble, None
        if e is not None:
            leader = e.wait_whole()
            among = [leader] if at_leader else e.others(leader)[:1]
        return group.bench(name, "--seconds", group.scale.seconds / group.scale.turns, "--warmup", 0.1,
                           "--connections", 1, "--in-flight", 1, among=among)
    return measure


def lasting(group):
    """For longer than a server can put off writing its state. It has worked before, like those of the other rows."""
    group.bench("mixed", "--seconds", 3 * group.scale.seconds)
    settle([group])
    return group.bench("create", "--seconds", group.scale.lasting, "--keep")


def watchers(group):
    found = group.bench("watch", "--connections", group.scale.watchers, "--count", group.scale.storms)
    return {**found, "told_ms": found["latency_us"]["p50"] / 1000}


def opening(group):
    return group.bench("sessions", "--connections", group.scale.sessions)


# ---- Memory, and a start; of servers that were just started: one that has worked has memory to give again ----

def idle(group):
    server = group.servers[0]
    before = live_mb(server)
    with subprocess.Popen(group.command("idle", "--connections", group.scale.sessions),
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        line = holder.stdout.readline()
        if not line:
            raise RuntimeError("%s: pando bench idle failed" % group.kind)
        found = json.loads(line)
        after = live_mb(server)
        holder.stdin.close()
        holder.stdout.read()
    found["resident_mb"] = (found["server_rss"] - found["server_rss_before"]) / MB
    found["live_mb"] = after - before if before and after else None
    return found


def fill(group):
    server = group.servers[0]
    found = group.bench("fill", "--count", group.scale.nodes, "--size", 100, "--keep")
    found["resident_mb"] = resident_mb(server)
    found["live_mb"] = live_mb(server)
    server.terminate()
    begun = time.monotonic()
    server.start()
    if not server.probe():
        raise RuntimeError("%s does not serve after a restart" % group.kind)
    found["start_s"] = time.monotonic() - begun
    found["started_mb"] = resident_mb(server)
    return found


# ---- Leaders that go ----

def without_leader(paused):
    """For how many milliseconds nobody's write succeeds, each time."""
    def measure(group):
        with group.ensemble[1].client() as client:
            client.call("create", "/failover")
        times = group.scale.stops if paused else group.scale.kills
        return {"gaps": [failover.blow(group.ensemble, paused, "/failover")[0] for _ in range(times)]}
    return measure


killed, stopped = without_leader(False), without_leader(True)


# ---- Everything at once ----

def disturbed(group):
    """Writes at half the speed that two servers of three manage; then again, while the crowd of clients of the third,
    which has died, comes over, and it comes back without its disk.

    Its death comes before the measured time, and the crowd is held until then. Servers do not share a machine; here
    they do, and a virtual one may stop its disk for 100 ms, seconds later, to give the host that process's memory."""
    e = group.ensemble
    third = e.others(e.wait_whole())[0]
    two = e.others(third)
    seconds = group.scale.seconds
    # below a node of its own: what the round before has made is still there
    group.bench("fill", "--root", "/disturbed-%d" % time.time(), "--count", group.scale.nodes // 5, "--size", 100,
                "--keep", among=two)
    most = group.bench("set", "--seconds", seconds, "--warmup", 0.5, among=two)["per_second"]
    options = ("--seconds", 3 * seconds, "--warmup", 0.5, "--rate", int(most / 2))
    settle([group])
    time.sleep(group.scale.calm)
    quiet = group.bench("set", *options, among=two)
    crowd = group.command("reconnect", "--connections", group.scale.sessions, among=[third, *two], watched=two)
    with subprocess.Popen(crowd, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as clients, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        said = clients.stderr.readline()  # all are there
        clients.send_signal(signal.SIGSTOP)
        try:
            third.kill9()
            # put aside: to delete a gigabyte would stop the disk that the others write to
            os.rename(third.data, third.data + ".old")
            time.sleep(group.scale.calm)
            writes = pool.submit(group.bench, "set", *options, among=two, watched=two)
            time.sleep(0.8)  # behind their warm-up: all that follows is measured
        finally:
            clients.send_signal(signal.SIGCONT)
        third.start()
        busy = writes.result()
        moved, trouble = clients.communicate()
    shutil.rmtree(third.data + ".old")
    e.wait_whole()
    if clients.returncode != 0:
        raise RuntimeError("%s: %s" % (group.kind, (said + trouble).decode()))
    return {"rate": int(most / 2), "quiet_us": quiet["latency_us"], "busy_us": busy["latency_us"],
            "moved_s": json.loads(moved)["seconds"]}


# ---- What of it is compared ----

def median(*keys):
    """Of all rounds."""
    def value(rounds):
        values = []
        for found in rounds:
            for key in keys:
                found = found[key]
            values.append(found)
        return None if None in values else statistics.median(values)
    return value


def gap(share):
    def value(rounds):
        gaps = sorted(one for found in rounds for one in found["gaps"])
        return gaps[min(int(share * len(gaps)), len(gaps) - 1)]
    return value


def disturbed_ms(share, run="busy_us"):
    return lambda rounds: median(run, share)(rounds) / 1000


class Row:
    """`more`: a larger value is better. `fresh`: it is measured once, on a server that was just started. `brief`: a
    round has several turns of it. `cpu`: the measurement's processor time is shown with it."""

    def __init__(self, name, servers, measure, value, unit, more=False, fresh=False, brief=False, cpu=True):
        self.name, self.servers, self.measure, self.value, self.unit = name, servers, measure, value, unit
        self.more, self.fresh, self.brief, self.cpu = more, fresh, brief, cpu

    def title(self, scale):
        """The name, with the numbers that were used."""
        return self.name.format(**scale._asdict())


def speed(name, servers, *options):
    return Row(name, servers, load(*options), median("per_second"), "/s", more=True)


def latency(name, servers, measure):
    return Row(name, servers, measure, median("latency_us", "p50"), "µs", brief=True)


ONE_EACH = ("--in-flight", 1)
KIB = ("--size", 1024)
round_trips = RoundTrips()
few_contenders, many_contenders = compare_locks.hand_offs(8), compare_locks.hand_offs(1000)

ROWS = [
    speed("getData 128 B, 64 x 32", 1, "get"),
    speed("setData 128 B, 64 x 32", 1, "set"),
    speed("create 1 KiB, 64 x 32", 1, "create"),
    Row("create 1 KiB, 64 x 32, for {lasting} s", 1, lasting, median("per_second"), "/s", more=True, fresh=True),
    speed("getData 128 B, 64 x 1", 1, "get", *ONE_EACH),
    speed("setData 128 B, 64 x 1", 1, "set", *ONE_EACH),
    latency("getData 128 B, 1 x 1, p50", 1, one_client("get")),
    latency("setData 128 B, 1 x 1, p50", 1, one_client("set")),
    Row("opening {sessions:,} sessions", 1, opening, median("per_second"), "/s", more=True),
    Row("notifying {watchers:,} watchers of a node, p50", 1, watchers, median("told_ms"), "ms"),
    Row("lock, CPU for {sessions:,} waiters over that for a tenth", 1, compare_locks.cpu_growth, median("growth"), "",
        fresh=True),
    speed("setData 128 B, 64 x 32", 3, "set"),
    speed("create 1 KiB, 64 x 32", 3, "create"),
    speed("70 % reads 1 KiB, 64 x 32", 3, "mixed", "--read-share", 70, *KIB),
    speed("99 % reads 1 KiB, 64 x 32", 3, "mixed", "--read-share", 99, *KIB),
    speed("setData 128 B, 64 x 1", 3, "set", *ONE_EACH),
    latency("setData 128 B, 1 x 1 at the leader, p50", 3, one_client("set", at_leader=True)),
    latency("setData 128 B, 1 x 1 at a follower, p50", 3, one_client("set", at_leader=False)),
    Row("write at a follower, in round trips between members", 3, round_trips, median("write"), ""),
    Row("sync at a follower, in round trips between members", 3, round_trips, median("sync"), ""),
    Row("lock hand-offs, 8 contenders", 3, few_contenders, median("per_second"), "/s", more=True),
    Row("lock hand-offs, 1,000 contenders", 3, many_contenders, median("per_second"), "/s", more=True),
    Row("lone writes, the limit of lock hand-offs", 3, few_contenders, median("lone_writes_per_second"), "/s",
        more=True, cpu=False),
    *(Row("lock hand-offs per lone write, %s contenders" % count, 3, measure, median("ratio_to_lone_writes"), "",
          more=True, cpu=False) for count, measure in (("8", few_contenders), ("1,000", many_contenders))),
    Row("failover after kill -9 of the leader, median", 3, killed, gap(0.5), "ms"),
    Row("failover after kill -9 of the leader, worst", 3, killed, gap(1), "ms"),
    Row("failover after SIGSTOP of the leader, worst", 3, stopped, gap(1), "ms"),
    Row("p99 at half load", 3, disturbed, disturbed_ms("p99", "quiet_us"), "ms"),
    Row("p99 at half load, during a resync", 3, disturbed, disturbed_ms("p99"), "ms"),
    Row("p99.9 at half load, during a resync", 3, disturbed, disturbed_ms("p99.9"), "ms"),
    Row("reconnecting {sessions:,} sessions during a resync", 3, disturbed, median("moved_s"), "s"),
    Row("{sessions:,} idle sessions, memory", 1, idle, median("resident_mb"), "MB", fresh=True),
    Row("{nodes:,} nodes of 100 B, memory after a restart", 1, fill, median("started_mb"), "MB", fresh=True),
    Row("{nodes:,} nodes of 100 B, memory when filled", 1, fill, median("resident_mb"), "MB", fresh=True),
    Row("{nodes:,} nodes of 100 B, startup time", 1, fill, median("start_s"), "s", fresh=True),
]
