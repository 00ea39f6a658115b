"""What `compare` found, as a table, as pictures, and for programs."""

import datetime
import os
import re
import statistics
import subprocess
import tempfile
import time

import compare_picture as picture
import pandotest

DOCS = os.path.join(pandotest.ROOT, "docs")
PAGE = os.path.join(DOCS, "benchmarks.md")
BEGIN, END = "<!-- written by tests/bench/%s -->\n", "<!-- end -->\n"
NAMES = {"pando": "pando", "zookeeper": "ZooKeeper", "floor": "constants"}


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


def share(ratio):
    """Of processor time: 0.07 is 1/14."""
    return "%.2g" % ratio if ratio > 0.6 else "1/%.2g" % (1 / ratio) if ratio > 0.1 else "1/%d" % round(1 / ratio)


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

    def cells(self, kinds):
        row = self.row
        memory = {kind: rounds[0].get("live_mb") for kind, rounds in self.found.items()}
        values = [amount(self.values.get(kind), row.unit) +
                  (" (%.0f live)" % memory[kind] if row.unit == "MB" and memory.get(kind) else "") for kind in kinds]
        cpu = [amount(self.cpu_us.get(kind), "µs") for kind in kinds]
        return [self.name, *values, "%.3gx" % self.ratio if self.ratio else "-", *cpu,
                share(self.cpu_ratio) if self.cpu_ratio else "-"]


def table_cells(lines, kinds):
    names = [NAMES[kind] for kind in kinds]
    out = [["One server", *names, "Ratio", *("CPU, %s" % name for name in names), "CPU ratio"]]
    for servers in (1, 3):
        if servers == 3:
            out.append(["**Three servers**"] + [""] * (len(out[0]) - 1))
        out += [line.cells(kinds) for line in lines if line.row.servers == servers]
    return out


def table(lines, kinds):
    """In Markdown, with columns that stand below each other."""
    out = table_cells(lines, kinds)
    widths = [max(len(cells[i]) for cells in out) for i in range(len(out[0]))]
    out.insert(1, ["-" * width for width in widths])
    return ["| %s |" % " | ".join(cell.ljust(width) for cell, width in zip(cells, widths)) for cells in out]


def narrow_table(lines):
    """The same for readers: of the processor time only the ratio."""
    out = [cells[:4] + cells[-1:] for cells in table_cells(lines, ["pando", "zookeeper"])]
    out.insert(1, ["---"] * 5)
    return ["| %s |" % " | ".join(cells) for cells in out]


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


def machine(options):
    """Where and how it was measured; `text` says it in a few lines. Before anything is started."""
    it = {"date": datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M UTC"),
          "pando": said("git", "describe", "--always", "--dirty"),
          "zookeeper": said("dpkg-query", "-W", "-f", "${Version}", "zookeeper"),
          "java": " ".join(said("java", "-version").replace('"', "").replace("version ", "").split()[:2]),
          "processor": first(r"^model name\s*: (.*)", "/proc/cpuinfo"), "cores": os.cpu_count(),
          "memory_gb": round(int(first(r"^MemTotal:\s*(\d+)", "/proc/meminfo")) * 1024 / 1e9),
          "kernel": os.uname().release, "file_system": file_system(tempfile.tempdir),
          "sync_us": round(sync_us(tempfile.tempdir)), "load": os.getloadavg()[0],
          "scale": options.scale._asdict()}
    it["text"] = describe(it)
    return it


def describe(it: dict) -> str:
    """The versions, hardware and method of a run, one statement a line."""
    return (
        "Measured on %(date)s: pando %(pando)s, ZooKeeper %(zookeeper)s (%(java)s, default options).\n"
        "Hardware: %(cores)d cores (%(processor)s) shared by the servers and the load generator, "
        "%(memory_gb)d GB of RAM.\n"
        "Linux %(kernel)s, %(file_system)s; a synced 4 KiB write takes %(sync_us)d µs. "
        "Load average before the run: %(load).1f.\n" % it
        + "Figures are medians of %(rounds)d alternating rounds of %(seconds)g s each (1 x 1: in %(turns)d parts).\n"
        "Memory, startup time and the %(lasting)d s run are measured once." % it["scale"])


# ---- Everything, for programs and for readers ----

def as_json(where, lines):
    return {"machine": where, "rows": [
        {"name": line.name, "servers": line.row.servers, "unit": line.row.unit, "values": line.values,
         "ratio": line.ratio, "cpu_us": line.cpu_us, "cpu_ratio": line.cpu_ratio, "rounds": line.found}
        for line in lines]}


def publish(where, lines):
    """Into docs/benchmarks.md and its pictures."""
    for name, more in (("speed", True), ("cost", False)):
        with open(os.path.join(DOCS, "images", name + ".svg"), "w", encoding="utf-8") as out:
            out.write(picture.draw([line for line in lines if line.row.more == more], more, where, amount))
    into_page("compare", [*narrow_table(lines), "", *where["text"].split("\n")])


def into_page(program, lines):
    begin = BEGIN % program
    with open(PAGE, encoding="utf-8") as page:
        before, _, rest = page.read().partition(begin)
    _, found, after = rest.partition(END)
    if not found:
        raise SystemExit("%s has no place for the table; add the lines\n%s%s" % (PAGE, begin, END))
    with open(PAGE, "w", encoding="utf-8") as page:
        page.write(before + begin + "\n".join(lines) + "\n" + END + after)
