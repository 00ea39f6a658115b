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
import statistics
import subprocess
import time

import compare_locks
import figures
import pandotest
from compare_round_trips import RoundTrips
from figures import resident_mb
from load import period

MB = 1e6
LONG = 2  # times the usual round, for the history's rows, whose differences are small

# How much of everything: a run of some minutes, and one of a minute or two that only shows that all of it works.
Scale = collections.namedtuple("Scale", "rounds seconds warmup sessions watchers nodes lasting steady")
FULL = Scale(figures.ROUNDS, figures.SECONDS, warmup=0.5, sessions=10000, watchers=1000, nodes=1000000, lasting=15,
             steady=20000)
QUICK = Scale(rounds=2, seconds=0.3, warmup=0.1, sessions=500, watchers=100, nodes=10000, lasting=1, steady=1000)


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


def settle(groups):
    figures.settle(server for group in groups for server in group.servers)


def live_mb(server):
    """What a Java server holds when its garbage is gone; None for others, and without a JDK."""
    tool = shutil.which("jcmd") if server.real else None
    if tool is None:
        return None

    def ask(what):
        return subprocess.run([tool, "%d" % server.process.pid, what], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, check=False).stdout.decode()
    ask("GC.run")
    used = re.search(r"heap\s+total .*, used (\d+)K", ask("GC.heap_info"))
    return int(used[1]) * 1024 / MB if used else None


# ---- Requests ----

def load(name, *options, length=1):
    def measure(group):
        return group.bench(name, "--seconds", length * group.scale.seconds, "--warmup", group.scale.warmup, *options)
    return measure


def one_client(name, at_leader=None):
    def measure(group):
        e, among = group.ensemble, None
        if e is not None:
            leader = e.wait_whole()
            among = [leader] if at_leader else e.others(leader)[:1]
        return group.bench(name, "--seconds", group.scale.seconds, "--warmup", group.scale.warmup,
                           "--connections", 1, "--in-flight", 1, "--nodes", 10, among=among)
    return measure


def beside_flood(*flood_options, at_leader=True):
    """One client writes at the leader, one write at a time, and the flood is at a follower; or the other way round."""
    def measure(group):
        leader = group.ensemble.wait_whole()
        quiet_at, flood_at = (leader, group.ensemble.others(leader)[0])[::1 if at_leader else -1]
        # The flood has larger nodes to create, so it starts later; the warm-up covers that.
        seconds = ("--seconds", group.scale.seconds, "--warmup", 2 * group.scale.warmup)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            flood = pool.submit(group.bench, "set", *seconds, "--root", "/flood", "--nodes", 8, *flood_options,
                                among=[flood_at])
            quiet = group.bench("set", *seconds, "--nodes", 1, "--connections", 1, "--in-flight", 1, among=[quiet_at])
            if not quiet["done"]:
                raise RuntimeError("%s: the quiet client got no reply in a whole round" % group.kind)
            return {**quiet, "flood_per_second": flood.result()["per_second"]}
    return measure


def steady(group):
    """At a rate at which the history records every change. The cores must have time to spare: a server that falls
    behind makes larger batches, and then seems cheaper."""
    def unrecorded():
        return sum(pandotest.metric(server, "zk_pando_history_" + what)
                   for server in group.servers if group.kind == "pando" for what in ("folded", "dropped"))
    before = unrecorded()
    found = load("set", "--rate", group.scale.steady, "--connections", 1, "--in-flight", 1024, length=LONG)(group)
    if unrecorded() != before:
        raise RuntimeError("the history has folded changes, so this is not its whole cost")
    if found["per_second"] < 0.9 * group.scale.steady:
        raise RuntimeError("%s: only %d writes a second" % (group.kind, found["per_second"]))
    return found


def lasting(group):
    """For longer than a server can put off writing its state. It has worked before, like those of the other rows."""
    group.bench("mixed", "--seconds", 3 * group.scale.seconds)
    settle([group])
    return group.bench("create", "--seconds", group.scale.lasting, "--keep")


def watchers(group):
    return group.bench("watch", "--connections", group.scale.watchers, "--seconds", group.scale.seconds)


def opening(group):
    return group.bench("sessions", "--connections", group.scale.sessions)


# ---- Memory, and a start; of servers that were just started: one that has worked has memory to give again ----

def idle(group):
    server = group.servers[0]
    before = live_mb(server)
    with group.running("idle", "--connections", group.scale.sessions, "--pid", server.process.pid) as holder:
        found = json.loads(holder.stdout.readline())
        after = live_mb(server)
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
    """The longest write of a client at a follower is the time that the failover takes."""
    def measure(group):
        e = group.ensemble
        leader = e.wait_whole()
        with group.running("probe", among=e.others(leader)) as probe:
            period(probe)
            time.sleep(group.scale.warmup)
            period(probe)
            if paused:
                leader.pause()
                os.waitid(os.P_PID, leader.process.pid, os.WSTOPPED)
            else:
                leader.kill9()
            found = period(probe)
        if probe.returncode != 0:
            raise RuntimeError("%s: the client has had errors or lost its session" % group.kind)
        e.mend()
        return found
    return measure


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


class Row:
    """`more`: a larger value is better. `fresh`: it is measured once, on a server that was just started. `once`: once,
    on those of the other rows. `slow`: it is measured only on request. `also`: further kinds of server that take part.
    `only`: the usual ones do not. `apart`: on other servers than the rest, which would have gigabytes of log to read
    after a restart. `headline`: it belongs to --headlines; as text, also its name in README.md."""

    def __init__(self, name, servers, measure, value, unit, fresh=False, once=False, slow=False, also=(), only=False,
                 apart=False, headline=None):
        self.name, self.servers, self.measure, self.value, self.unit = name, servers, measure, value, unit
        self.more, self.fresh, self.once = unit == "/s", fresh, once or fresh
        self.slow, self.also, self.only, self.apart, self.headline = slow, also, only, apart, headline

    def title(self, scale):
        """The name, with the numbers that were used."""
        return self.name.format(**scale._asdict())


def rate(name, servers, measure, **flags):
    return Row(name, servers, measure, median("per_second"), "/s", **flags)


def latency(name, servers, measure, share, of="latency_us", **flags):
    return Row(name, servers, measure, lambda rounds: median(of, share)(rounds) / 1000, "ms", **flags)


ONE_EACH = ("--in-flight", 1)
KIB = ("--size", 1024)
LARGE = ("--connections", 4, "--in-flight", 8, "--size", 900000)
HISTORY = {"also": ("pando", "no-history"), "only": True}
round_trips = RoundTrips()
reads, lone_writes, large_flood = load("get", *ONE_EACH), one_client("set", at_leader=True), beside_flood(*LARGE)

# In the order of measuring: floods come late, since they leave much behind.
ROWS = [
    rate("Reads, pipelined", 1, load("get"), headline="Pipelined reads, one server"),
    rate("Reads, 64 clients", 1, reads),
    latency("p99 latency of those reads", 1, reads, "p99"),
    Row("CPU time for a write, at {steady:,}/s", 1, steady, median("server_cpu_us_per_op"), "µs", **HISTORY),
    latency("p99 latency at that rate", 1, steady, "p99", **HISTORY),
    rate("Writes, pipelined", 1, load("set")),
    latency("Median time to notify {watchers:,} watchers of a node", 1, watchers, "p50"),
    latency("p99 latency of those notifications", 1, watchers, "p99", of="event_latency_us"),
    Row("Memory for {sessions:,} idle sessions", 1, idle, median("resident_mb"), "MB", fresh=True),
    Row("Memory after creating {nodes:,} nodes of 100 B", 1, fill, median("resident_mb"), "MB", fresh=True),
    Row("Memory for those nodes after a restart", 1, fill, median("started_mb"), "MB", fresh=True),
    Row("Startup time with those nodes", 1, fill, median("start_s"), "s", fresh=True),
    rate("Creates of 1 KiB, pipelined, for {lasting} s", 1, lasting, fresh=True, slow=True),
    rate("New sessions, {sessions:,} at once", 1, opening, slow=True),
    latency("Median latency of a read, one client", 1, one_client("get"), "p50", slow=True),
    latency("Median latency of a write, one client", 1, one_client("set"), "p50", slow=True),
    Row("CPU time for {sessions:,} lock waiters, divided by that for a tenth", 1, compare_locks.cpu_growth,
        median("growth"), "", fresh=True, slow=True),
    rate("Writes, pipelined", 3, load("set"), headline="Pipelined writes, three servers"),
    rate("Writes at full speed", 3, load("set", length=LONG), **HISTORY),
    rate("Writes, 64 clients", 3, load("set", *ONE_EACH)),
    rate("70 % reads and 30 % writes of 1 KiB, pipelined", 3, load("mixed", "--read-share", 70, *KIB), slow=True),
    rate("Lock hand-offs among 8 contenders", 3, compare_locks.hand_offs(8), headline=True),
    rate("Lock hand-offs among 1,000 contenders", 3, compare_locks.hand_offs(1000), slow=True),
    rate("Writes, one client at a follower", 3, one_client("set", at_leader=False), slow=True),
    rate("Writes, one client at the leader", 3, lone_writes, headline=True),
    latency("p99 latency of one client's writes at the leader", 3, lone_writes, "p99"),
    latency("The same beside a flood of large writes", 3, large_flood, "p99", slow=True),
    Row("Writes of that flood", 3, large_flood, median("flood_per_second"), "/s", slow=True),
    latency("p99 latency beside a flood of small writes", 3, beside_flood("--connections", 8, "--in-flight", 1024),
            "p99", slow=True),
    latency("p99 latency at a follower, with the flood at the leader", 3, beside_flood(*LARGE, at_leader=False), "p99",
            slow=True),
    Row("Network round trips for a write at a follower", 3, round_trips, median("write"), "", once=True),
    Row("Network round trips for a sync at a follower", 3, round_trips, median("sync"), "", once=True),
    latency("Failover after the leader is killed", 3, without_leader(paused=False), "max", apart=True,
            headline="Failover after the leader is killed, median"),
    latency("Failover after the leader freezes", 3, without_leader(paused=True), "max", apart=True, once=True),
]
