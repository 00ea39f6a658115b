"""What the published benchmarks share: alternating rounds, saved results, ratios with their spread, and their places
in docs/internals/benchmarks.md. consul_api.py is the shortest example."""

import argparse
import contextlib
import datetime
import json
import os
import pathlib
import random
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any

import host
import pandotest

PAGE = pathlib.Path(pandotest.ROOT, "docs/internals/benchmarks.md")
# pandod's and ZooKeeper's usual timing, in place of the tests' hurried one.
USUAL = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "minSessionTimeout": 4000, "maxSessionTimeout": 40000}
TRIES = 2
ROUNDS, SECONDS = 10, 5
RESAMPLES = 10000

Round = dict[str, Any]


# ---- Text ----

def amount(value: float | None, unit: str) -> str:
    """To three significant digits."""
    if value is None:
        return "-"
    value = float(f"{value:.3g}")
    text = f"{value:,.0f}" if value >= 1000 else f"{value:g}"
    return text + (unit if unit.startswith("/") or not unit else " " + unit)


def factor(value: float) -> str:
    return f"{value:.{2 if value < 3 else 1 if value < 30 else 0}f}"


def of_medians(pairs: Iterable[tuple[float, float]]) -> float:
    above, below = zip(*pairs)
    return float(statistics.median(above) / statistics.median(below))


def ratio(above: Sequence[float], below: Sequence[float]) -> str:
    """That of the medians, with its 95 % confidence interval by the percentile bootstrap. Rounds are resampled in
    pairs, since the machine's drift is common to both sides of a round."""
    if not above or not below or not all(below):
        return "-"
    pairs, draw = list(zip(above, below)), random.Random(0)
    resampled = [of_medians(draw.choices(pairs, k=len(pairs))) for _ in range(RESAMPLES)]
    low, *_, high = statistics.quantiles(resampled, n=40)
    spread = f"{factor(low)} to {factor(high)}" if len(pairs) > 1 else "once"
    return f"{factor(of_medians(pairs))}x ({spread})"


def markdown(head: Sequence[str], body: Sequence[Sequence[str]]) -> list[str]:
    return [f"| {' | '.join(cells)} |" for cells in [head, ["---"] * len(head), *body]] + [""] if body else []


def row(name: str, unit: str, ours: Sequence[float], theirs: Sequence[float]) -> list[str]:
    """The name, both medians, and how many times better ours is: a higher rate, or less of anything else."""
    medians = [amount(statistics.median(values) if values else None, unit) for values in (ours, theirs)]
    return [name, *medians, ratio(ours, theirs) if unit == "/s" else ratio(theirs, ours)]


# ---- The machine ----

def said(*command: str) -> str:
    """The first line of a command's output."""
    try:
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=pandotest.ROOT, text=True,
                              check=False).stdout.partition("\n")[0]
    except OSError:
        return "?"


def proc_field(path: str, name: str) -> str:
    found = re.search(rf"^{name}\s*:\s*(.*?)( kB)?$", pathlib.Path("/proc", path).read_text(encoding="utf-8"), re.M)
    return found[1] if found else "?"


def resident_mb(server: pandotest.Server, field: str = "VmRSS") -> float:
    return int(proc_field(f"{server.process.pid}/status", field)) * 1024 / 1e6


def settle(servers: Iterable[pandotest.Server], patience_s: float = 5, quiet_s: float = 0.1) -> None:
    """Waits until they have finished what earlier loads left: state files, snapshots, garbage."""
    paths = [pathlib.Path(f"/proc/{server.process.pid}/stat") for server in servers if server.process]

    def ticks() -> int:
        return sum(int(field) for path in paths for field in path.read_bytes().rpartition(b")")[2].split()[11:13])

    def idle() -> bool:
        before = ticks()
        time.sleep(quiet_s)
        return ticks() - before <= 1 + quiet_s
    with contextlib.suppress(TimeoutError, FileNotFoundError):  # the next load reports a server that has died
        pandotest.wait_until(idle, "idle servers", patience_s)


def sync_us() -> float:
    """The time to append 4 KiB and wait for the disk."""
    took = []
    with tempfile.TemporaryFile() as out:
        for _ in range(200):
            begun = time.monotonic()
            os.write(out.fileno(), os.urandom(4096))
            os.fdatasync(out.fileno())
            took.append(time.monotonic() - begun)
    return statistics.median(took) * 1e6


def version(*command: str) -> str:
    """The first version number that a command prints."""
    found = re.search(r"\d+(\.\d+)+", said(*command))
    return found[0] if found else "?"


def file_system() -> str:
    return said("findmnt", "-no", "FSTYPE", "-T", tempfile.gettempdir())


def machine() -> list[str]:
    changed = said("git", "status", "--porcelain", "-uno", "--", "*.[ch]", "*.def")
    commit = said("git", "rev-parse", "--short", "HEAD") + " with changes" * bool(changed)
    return [f"Measured on {datetime.datetime.now(datetime.timezone.utc):%Y-%m-%d} at commit {commit}: "
            f"{os.cpu_count()} cores ({proc_field('cpuinfo', 'model name')}), "
            f"{int(proc_field('meminfo', 'MemTotal')) * 1024 / 1e9:.0f} GB of RAM.",
            f"A synced write of 4 KiB takes {sync_us():.0f} µs on its {file_system()}."]


# ---- A run ----

def parser(description: str | None, rounds: int | None = ROUNDS, seconds: float = SECONDS) -> argparse.ArgumentParser:
    """The options that Run needs; without rounds, for what is measured once."""
    it = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    it.add_argument("--build", default=os.path.join(pandotest.ROOT, "build"), help="the build directory to measure")
    it.add_argument("--dir", help="where the data go (default: the build directory)")
    it.add_argument("--publish", action="store_true", help="rewrite the figures in docs/internals/benchmarks.md")
    it.add_argument("--results", metavar="FILE", help="save each measurement there as JSON; skip the rounds it has")
    it.add_argument("--seconds", type=float, default=seconds, help="of one measurement (default: %(default)s)")
    it.set_defaults(patience=0)
    if rounds:
        it.add_argument("--rounds", type=int, default=rounds, help="default: %(default)s")
        it.add_argument("--patience", type=float, metavar="MINUTES",
                        help="for repeating rounds that a virtual machine's host has disturbed (default: 0)")
    return it


class Run:
    """The measurements of one script. `found` has a list of rounds for each name."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.host = options, host.Host(60 * options.patience)
        self.failed: list[str] = []
        pandotest.Pandod.path = self.built("daemon/pandod")
        tempfile.tempdir = os.path.abspath(options.dir or options.build)
        if file_system() in ("tmpfs", "ramfs"):
            sys.exit(f"{tempfile.tempdir} is in memory, where a sync costs nothing; give --dir")
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # so that the servers are stopped
        if options.results and os.path.exists(options.results):
            saved = json.loads(pathlib.Path(options.results).read_bytes())
        else:
            saved = {"machine": machine(), "found": {}}
        self.machine: list[str] = saved["machine"]
        self.found: dict[str, list[Round]] = saved["found"]

    def built(self, name: str) -> str:
        path = os.path.abspath(os.path.join(self.options.build, name))
        if not os.path.exists(path):
            sys.exit(f"there is no {path}; tools/build makes it")
        return path

    def rounds(self, name: str, kind: str) -> list[Round]:
        return self.found.setdefault(f"{name}: {kind}", [])

    def add(self, name: str, kind: str, one: Round) -> None:
        self.rounds(name, kind).append(one)
        print(f"{time.strftime('%T')} {name}: {kind}", file=sys.stderr, flush=True)
        if self.options.results:
            new = pathlib.Path(self.options.results + ".new")
            new.write_text(json.dumps({"machine": self.machine, "found": self.found}), encoding="utf-8")
            new.replace(self.options.results)

    @contextlib.contextmanager
    def surviving(self, name: str) -> Iterator[None]:
        """A failure in here is noted below the table, and the run goes on."""
        try:
            yield
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            self.failed.append(name)

    def alternate(self, name: str, measure: Callable[[Any], Round], systems: dict[str, Any],
                  prepare: Callable[[], None] = lambda: None, rounds: int | None = None,
                  warm_up: bool = True) -> list[list[Round]]:
        """The rounds of measure(system) for each system. The order changes each time, so that drift favours none.
        With `warm_up`, several rounds follow one that does not count, in which heaps grow and a JVM compiles."""
        rounds = rounds or self.options.rounds
        for kind, system in systems.items():
            if warm_up and rounds > 1 and len(self.rounds(name, kind)) < rounds:
                with self.surviving(f"{name}: {kind}"):
                    prepare()
                    measure(system)
        for number in range(rounds):
            for kind in list(systems)[::-1 if number % 2 else 1]:
                while len(self.rounds(name, kind)) <= number and self.failed.count(f"{name}: {kind}") < TRIES:
                    with self.surviving(f"{name}: {kind}"):
                        self.add(name, kind, self.host.calmest(partial(measure, systems[kind]), prepare))
        return [self.rounds(name, kind) for kind in systems]

    def finish(self, lines: Sequence[str], variant: str = "") -> None:
        """Prints the lines and how they were measured, publishes them if asked, and exits: with 1 after a failure.
        `variant` follows the script's name in the page, if it has several places there."""
        stolen = [one["stolen"] for rounds in self.found.values() for one in rounds]
        failures = [f"A measurement failed: {name}." for name in dict.fromkeys(self.failed)]
        print(*lines, *self.machine, *host.steal_text(stolen), *failures, sep="\n")
        if self.options.publish:
            publish(os.path.basename(sys.argv[0]) + variant, "\n".join([*lines, self.machine[0]]) + "\n")
        sys.exit(1 if self.failed else 0)


def values(sides: Iterable[list[Round]], key: str) -> list[list[float]]:
    """One figure of what Run.alternate returns."""
    return [[one[key] for one in rounds] for rounds in sides]


def publish(script: str, text: str) -> None:
    begin, end = f"<!-- written by tests/bench/{script} -->\n", "<!-- end -->\n"
    before, _, rest = PAGE.read_text(encoding="utf-8").partition(begin)
    _, found, after = rest.partition(end)
    if not found:
        sys.exit(f"{PAGE} has no place for these figures; add the lines\n{begin}{end}")
    PAGE.write_text(before + begin + text + end + after, encoding="utf-8")
