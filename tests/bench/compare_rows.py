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

import compare_http
import compare_locks
import failover
import pandotest
from compare_round_trips import RoundTrips

MB = 1e6

# How much of everything: a run of some minutes, and one of a minute or two that only shows that all of it works.
Scale = collections.namedtuple(
    "Scale", "rounds turns seconds warmup sessions watchers storms nodes kills stops lasting calm")
FULL = Scale(rounds=3, turns=3, seconds=1, warmup=0.3, sessions=10000, watchers=1000, storms=20, nodes=1000000, kills=5,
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
    """Servers of one kind that run together: one, or an ensemble. `pando` is the command's path, and `connection`
    its options if the servers' plain addresses will not do."""

    def __init__(self, kind, servers, ensemble, scale, pando, connection=()):
        self.kind, self.servers, self.ensemble = kind, list(servers), ensemble
        self.scale, self.pando, self.connection = scale, pando, connection

    def cpu_ticks(self):
        ticks = 0
        for server in self.servers:
            with open("/proc/%d/stat" % server.process.pid, encoding="ascii") as stat:
                ticks += sum(int(field) for field in stat.read().rpartition(")")[2].split()[11:13])
        return ticks

    def command(self, load, *options, among=None, watched=None):
        """among: the servers that get the load; watched: those whose processor time counts. Without them, all."""
        among = among or self.servers
        return [self.pando, *(self.connection or ("-s", ",".join(server.hosts for server in among))),
                "-o", "json", "bench", "--pid",
                ",".join("%d" % server.process.pid for server in watched or self.servers),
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
        time.sleep(0.1)
        return sum(g.cpu_ticks() for g in groups) - before <= 1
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
                           "--connections", 1, "--in-flight", 1, "--nodes", 10, among=among)
    return measure


def beside_flood(group):
    """One client writes at the leader, one write at a time, while eight at a follower keep 1,024 each in flight."""
    e, seconds = group.ensemble, ("--seconds", group.scale.seconds, "--warmup", group.scale.warmup)
    quiet_at = group.servers[0] if e is None else e.wait_whole()
    flood_at = quiet_at if e is None else e.others(quiet_at)[0]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        flood = pool.submit(group.bench, "set", *seconds, "--root", "/flood", "--nodes", 8, "--connections", 8,
                            "--in-flight", 1024, among=[flood_at])
        quiet = group.bench("set", *seconds, "--nodes", 1, "--connections", 1, "--in-flight", 1, among=[quiet_at])
        return {"p99_ms": quiet["latency_us"]["p99"] / 1000, "flood_per_second": flood.result()["per_second"]}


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
    """`more`: a larger value is better. `fresh`: it is measured once, on a server that was just started. `once`: once,
    on those of the other rows. `brief`: a round has several turns of it. `cpu`: the measurement's processor time is
    shown with it. `slow`: it is measured only on request. `also`: further kinds of server that take part. `only`: the
    usual ones do not."""

    def __init__(self, name, servers, measure, value, unit, more=False, fresh=False, once=False, brief=False, cpu=True,
                 slow=False, also=(), only=False):
        self.name, self.servers, self.measure, self.value, self.unit = name, servers, measure, value, unit
        self.more, self.fresh, self.once, self.brief, self.cpu = more, fresh, once or fresh, brief, cpu
        self.slow, self.also, self.only = slow, also, only

    def title(self, scale):
        """The name, with the numbers that were used."""
        return self.name.format(**scale._asdict())


def rate(name, servers, measure, **flags):
    return Row(name, servers, measure, median("per_second"), "/s", more=True, **flags)


def latency(name, servers, measure):
    return Row(name, servers, measure, median("latency_us", "p50"), "µs", brief=True)


ONE_EACH = ("--in-flight", 1)
KIB = ("--size", 1024)
NO_HISTORY = ("no-history",)
HTTP = {"also": ("http", "nginx"), "only": True}
round_trips = RoundTrips()

ROWS = [
    rate("Reads, pipelined", 1, load("get"), also=("tls",)),
    rate("Writes, pipelined", 1, load("set"), also=("no-history", "tls")),
    rate("Creates of 1 KiB, pipelined, for {lasting} s", 1, lasting, fresh=True),
    rate("Reads, 64 clients", 1, load("get", *ONE_EACH)),
    rate("Writes, 64 clients", 1, load("set", *ONE_EACH)),
    rate("New sessions, {sessions:,} at once", 1, opening),
    rate("HTTP reads of the raw value", 1, compare_http.reads("?raw"), **HTTP),
    rate("HTTP reads as JSON, with the Stat", 1, compare_http.reads(""), **HTTP),
    latency("Median latency of a read, one client", 1, one_client("get")),
    latency("Median latency of a write, one client", 1, one_client("set")),
    Row("p99 latency of one client's writes beside a flood", 1, beside_flood, median("p99_ms"), "ms"),
    Row("Median time to notify {watchers:,} watchers of a node", 1, watchers, median("told_ms"), "ms"),
    Row("Memory for {sessions:,} idle sessions", 1, idle, median("resident_mb"), "MB", fresh=True),
    Row("Memory after creating {nodes:,} nodes of 100 B", 1, fill, median("resident_mb"), "MB", fresh=True),
    Row("Memory for those nodes after a restart", 1, fill, median("started_mb"), "MB", fresh=True),
    Row("Startup time with those nodes", 1, fill, median("start_s"), "s", fresh=True),
    rate("Creates of 1 KiB, pipelined, in a burst", 1, load("create"), slow=True),
    Row("CPU time for {sessions:,} lock waiters, divided by that for a tenth", 1, compare_locks.cpu_growth,
        median("growth"), "", fresh=True, slow=True),
    rate("Writes, one client at the leader", 3, one_client("set", at_leader=True), brief=True),
    rate("Writes, one client at a follower", 3, one_client("set", at_leader=False), brief=True, also=NO_HISTORY),
    rate("Writes, 64 clients", 3, load("set", *ONE_EACH), brief=True, also=NO_HISTORY),
    rate("Writes, pipelined", 3, load("set"), brief=True, also=NO_HISTORY),
    rate("70 % reads and 30 % writes of 1 KiB, pipelined", 3, load("mixed", "--read-share", 70, *KIB)),
    rate("Lock hand-offs among 8 contenders", 3, compare_locks.hand_offs(8)),
    Row("p99 latency of one client's writes beside a flood", 3, beside_flood, median("p99_ms"), "ms"),
    Row("Network round trips for a write at a follower", 3, round_trips, median("write"), "", once=True),
    Row("Network round trips for a sync at a follower", 3, round_trips, median("sync"), "", once=True),
    Row("Failover after the leader is killed, median of {kills}", 3, killed, gap(0.5), "ms", once=True),
    Row("Failover after the leader is killed, worst of {kills}", 3, killed, gap(1), "ms", once=True),
    Row("Failover after the leader freezes", 3, stopped, gap(1), "ms", once=True),
    rate("Creates of 1 KiB, pipelined, in a burst", 3, load("create"), slow=True),
    rate("99 % reads and 1 % writes of 1 KiB, pipelined", 3, load("mixed", "--read-share", 99, *KIB), slow=True),
    rate("Lock hand-offs among 1,000 contenders", 3, compare_locks.hand_offs(1000), slow=True),
    Row("p99 latency of writes at half the full rate", 3, disturbed, disturbed_ms("p99", "quiet_us"), "ms", slow=True),
    Row("The same while a member resyncs", 3, disturbed, disturbed_ms("p99"), "ms", slow=True),
    Row("p99.9 latency while a member resyncs", 3, disturbed, disturbed_ms("p99.9"), "ms", slow=True),
    Row("Time to reconnect {sessions:,} sessions while a member resyncs", 3, disturbed, median("moved_s"), "s",
        slow=True),
]
