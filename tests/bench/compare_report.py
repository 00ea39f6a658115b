"""What `compare` found, as a table, as pictures, and for programs."""

import datetime
import os
import re
import statistics
import subprocess
import tempfile
import time

import compare_picture as picture
import host
import jvm
import pandotest

DOCS = os.path.join(pandotest.ROOT, "docs")
PAGE = os.path.join(DOCS, "internals/benchmarks.md")
BEGIN, END = "<!-- written by tests/bench/compare -->\n", "<!-- end -->\n"
# What a feature costs: the kind of server with it, the kind to compare with, and their names.
FEATURES = [("pando", "no-history", "with the history", "without"), ("tls", "pando", "over TLS", "plain"),
            ("http", "nginx", "", "nginx")]


def amount(value, unit):
    """As people write it: three figures say enough."""
    if value is None:
        return "-"
    if value >= 1000:
        digits = len("%d" % value) - 3
        text = "{:,}".format(int(round(value, -digits)))
    else:
        text = "%.3g" % value
    return text + (unit if unit.startswith("/") else " " + unit if unit else "")


def times(ratio):
    return "-" if ratio is None else "%.*fx" % (2 if ratio < 2 else 1 if ratio < 10 else 0, ratio)


class Line:
    """One row with what was found. `values` and `cpu_us` are by kind of server; `ratio` and `cpu_ratio` are pando's
    to ZooKeeper's, None without both."""

    def __init__(self, row, found, scale):
        self.row, self.found, self.name = row, found, row.title(scale)
        self.values = {kind: row.value(rounds) for kind, rounds in found.items()}
        self.spread = {kind: sorted(row.value([one]) for one in rounds) for kind, rounds in found.items()}
        self.cpu_us = {kind: statistics.median(one["server_cpu_us_per_op"] for one in rounds)
                       for kind, rounds in found.items()
                       if "server_cpu_us_per_op" in rounds[0] and row.more and row.cpu}
        self.ratio, self.cpu_ratio = self._ratio(self.values), self._ratio(self.cpu_us)

    @staticmethod
    def _ratio(values):
        ours, theirs = values.get("pando"), values.get("zookeeper")
        return ours / theirs if ours is not None and theirs else None

    def advantage(self, other, kind="pando"):
        """How many times better that kind is than the other one; None without both."""
        ours, theirs = self.values.get(kind), self.values.get(other)
        return None if not ours or not theirs else ours / theirs if self.row.more else theirs / ours

    def cell(self, kind):
        live_mb = self.found[kind][0].get("live_mb") if kind in self.found and self.row.unit == "MB" else None
        return amount(self.values.get(kind), self.row.unit) + (" (%.0f live)" % live_mb if live_mb else "")


def markdown(head, body):
    return ["| %s |" % " | ".join(cells) for cells in [head, ["---"] * len(head), *body]] + [""] if body else []


def tables(where, lines, kinds):
    """In Markdown: one server, three servers, what features cost, and how it was measured."""
    names = {"pando": "pando", "before": "pando " + where["before"], "floor": "constants",
             "zookeeper": "ZooKeeper " + where["zookeeper_release"]}
    others, out = [kind for kind in kinds if kind != "pando"], []
    for servers, title in ((1, "One server"), (3, "Three servers")):
        out += markdown(
            [title, *(names[kind] for kind in kinds),
             *("vs. " + names[kind].removeprefix("pando ") for kind in others)],
            [[line.name, *map(line.cell, kinds), *(times(line.advantage(kind)) for kind in others)]
             for line in lines if line.row.servers == servers and not line.row.only])
    out += markdown(["What features cost", "Servers", "Rate", "Compared with", "Share"], [
        [", ".join(filter(None, (line.name, name))), "%d" % line.row.servers, line.cell(kind),
         "%s: %s" % (other_name, line.cell(other)), "%.2f" % line.advantage(other, kind)]
        for kind, other, name, other_name in FEATURES for line in lines if line.advantage(other, kind)])
    stolen = [one["stolen"] for line in lines for rounds in line.found.values() for one in rounds]
    return out + describe(where).split("\n") + host.steal_text(stolen)


# ---- The machine ----

def file_system(path):
    best = ("", "?")
    path = os.path.realpath(path)
    with open("/proc/mounts", encoding="utf-8") as mounts:
        for line in mounts:
            _, point, kind = line.split()[:3]
            inside = path == point or path.startswith(point.rstrip("/") + "/")
            if inside and len(point) >= len(best[0]):
                best = (point, kind)
    return best[1]


def sync_us(folder, times=200):
    """What it takes to append 4 KiB and wait for the disk."""
    took = []
    with tempfile.TemporaryFile(dir=folder) as out:
        for _ in range(times):
            begun = time.monotonic()
            os.write(out.fileno(), b"x" * 4096)
            os.fdatasync(out.fileno())
            took.append(time.monotonic() - begun)
    return statistics.median(took) * 1e6


def said(*command):
    """The first line of what a command says."""
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=pandotest.ROOT,
                              check=False)
        return done.stdout.decode().partition("\n")[0]
    except OSError:
        return "?"


def first(pattern, path, otherwise="?"):
    with open(path, encoding="utf-8") as text:
        found = re.search(pattern, text.read(), re.M)
    return found[1] if found else otherwise


def zookeeper_version():
    named = [found[1] for jar in jvm.jars("zookeeper") if (found := re.search(r"/zookeeper-(\d[\d.]*)\.jar$", jar))]
    return named[0] if named else said("dpkg-query", "-W", "-f", "${Version}", "zookeeper")


def machine(options):
    """Where and how it was measured. Before anything is started."""
    it = {"date": datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M UTC"),
          "pando": said("git", "describe", "--always", "--dirty", "--exclude=*"),
          "before": said(options.before, "--version").split()[-1] if options.before else "",
          "zookeeper": zookeeper_version(), "zookeeper_release": ".".join(zookeeper_version().split(".")[:2]),
          "java": " ".join(said("java", "-version").replace('"', "").replace("version ", "").split()[:2]),
          "processor": first(r"^model name\s*: (.*)", "/proc/cpuinfo"), "cores": os.cpu_count(),
          "memory_gb": round(int(first(r"^MemTotal:\s*(\d+)", "/proc/meminfo")) * 1024 / 1e9),
          "kernel": os.uname().release, "file_system": file_system(tempfile.tempdir),
          "sync_us": round(sync_us(tempfile.tempdir)), "load": os.getloadavg()[0],
          "scale": options.scale._asdict()}
    return it


def describe(it: dict) -> str:
    """The versions, hardware and method of a run, one statement a line."""
    return (
        "Measured on %(date)s: pando %(pando)s, ZooKeeper %(zookeeper)s (%(java)s, default options).\n"
        "Hardware: %(cores)d cores (%(processor)s) shared by the servers and the load generator, "
        "%(memory_gb)d GB of RAM.\n"
        "Linux %(kernel)s, %(file_system)s; a synced 4 KiB write takes %(sync_us)d µs.\n" % it
        + "Figures are medians of %(rounds)d alternating rounds of %(seconds)g s. Rows for one client, and writes on "
        "three servers,\nhave %(turns)d samples in each round.\n"
        "Memory, startup time, round trips, a frozen leader and the %(lasting)d s run are measured once." % it["scale"])


# ---- Everything, for programs and for readers ----

def as_json(where, lines):
    return {"machine": where, "rows": [
        {"name": line.name, "servers": line.row.servers, "unit": line.row.unit, "values": line.values,
         "ratio": line.ratio, "cpu_us": line.cpu_us, "cpu_ratio": line.cpu_ratio, "rounds": line.found}
        for line in lines]}


def publish(where, lines, kinds):
    """Into docs/internals/benchmarks.md and its pictures."""
    for name, more in (("speed", True), ("cost", False)):
        with open(os.path.join(DOCS, "images", name + ".svg"), "w", encoding="utf-8") as out:
            out.write(picture.draw([line for line in lines if line.row.more == more and not line.row.only], more,
                                   describe(where).partition("\n")[0], amount, times))
    with open(PAGE, encoding="utf-8") as page:
        before, _, rest = page.read().partition(BEGIN)
    _, found, after = rest.partition(END)
    if not found:
        raise SystemExit("%s has no place for the tables; add the lines\n%s%s" % (PAGE, BEGIN, END))
    with open(PAGE, "w", encoding="utf-8") as page:
        page.write(before + BEGIN + "\n".join(tables(where, lines, kinds)) + "\n" + END + after)
