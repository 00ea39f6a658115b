#!/usr/bin/env python3
"""Ordinary bad days, for this build and for releases beside it: herds on a real link, a disk that stumbles, a limited
volume, and one that fills up.

The exit status is 1 if this build cuts off a client, fails a backup or an undo, or has a rate that is a tenth below the
best release's. It needs root, and takes about eight minutes for each build.
"""

import contextlib
import os
import pathlib
import resource
import statistics
import sys
from collections.abc import Iterator
from functools import partial

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import figures  # noqa: E402
import wires  # noqa: E402
from bad_days_rows import DAYS, Day, Trial  # noqa: E402
from figures import Round  # noqa: E402

RATE_SHARE_MIN = 0.9
# The label and the unit of what a round may hold. Those without a unit count faults.
FIGURES = {"per_second": ("rate", "/s"), "p99": ("p99", "ms"), "disconnections": ("disconnections", ""),
           "stop_s": ("time to stop", "s"), "first_byte_s": ("first byte", "s"), "backup_s": ("last byte", "s"),
           "failures": ("failures", "")}


def measure(run: figures.Run, day: Day, pandod: str) -> Round:
    with contextlib.ExitStack() as stack:
        return day.measure(Trial(run, pandod, stack))


def summarize(sides: list[list[Round]]) -> Iterator[tuple[str, str, list[float | None]]]:
    """Each figure's label, its unit, and its value for each build: the sum of the faults, or else the median."""
    for key, (label, unit) in FIGURES.items():
        found = [[one[key] for one in rounds if key in one] for rounds in sides]
        if any(found):
            yield label, unit, [(statistics.median(each) if unit else sum(each)) if each else None for each in found]


def misses_target(unit: str, values: list[float | None]) -> bool:
    ours = values[0] or 0
    if unit == "/s":
        return any(ours < RATE_SHARE_MIN * theirs for theirs in values[1:] if theirs)
    return not unit and ours > 0


def main() -> None:
    parser = figures.parser(__doc__, rounds=3, seconds=10)
    parser.add_argument("releases", nargs="*", metavar="PANDOD", help="the server of a release to compare with")
    parser.add_argument("--only", action="append", choices=DAYS, help="measure only this day; may be repeated")
    options = parser.parse_args()
    run = figures.Run(options)
    builds = {"This build": run.built("daemon/pandod")}
    for path in map(os.path.abspath, options.releases):
        if not os.access(path, os.X_OK) or os.path.isdir(path):
            parser.error(f"{path} is not a program; name a release's pandod")
        version = figures.said(path, "--version").split()[1]
        builds[path if version in builds else version] = path
    wires.enter()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    body = []
    for name in options.only or DAYS:
        day = DAYS[name]
        sides = run.alternate(name, partial(measure, run, day), builds, rounds=day.rounds, warm_up=False)
        for number, (label, unit, values) in enumerate(summarize(sides)):
            body.append(["" if number else day.title, label, *(figures.amount(value, unit) for value in values)])
            if misses_target(unit, values):
                run.failed.append(f"{name}: this build misses the target for its {label}")
    run.finish([*figures.markdown(["Day", "", *builds], body),
                f"{options.rounds} rounds of {options.seconds:g} s. A run of sets lasts {6 * options.seconds:g} s."])


if __name__ == "__main__":
    main()
