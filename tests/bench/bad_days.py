#!/usr/bin/env python3
"""Ordinary bad days, for this build and for releases beside it: herds on a real link, a disk that stumbles, a limited
volume, and one that fills up.

The exit status is 1 if this build cuts off a client, fails a backup or an undo, or if its best round is far worse
than a release's worst in any figure. It needs root, and takes about eight minutes for each build.
"""

import contextlib
import os
import resource
import statistics
from functools import partial

import figures
import wires
from bad_days_rows import DAYS, Day, Trial
from figures import Round

RATE_SHARE_MIN = 0.8
TIME_FACTOR_MAX = 2
TIME_NOISE = {"ms": 1, "s": 0.5}  # short times double by chance
# The label and the unit of what a round may hold. Those without a unit count faults.
FIGURES = {"per_second": ("rate", "/s"), "p99": ("p99", "ms"), "disconnections": ("disconnections", ""),
           "stop_s": ("time to stop", "s"), "first_byte_s": ("first byte", "s"), "backup_s": ("last byte", "s"),
           "longest": ("longest read", "ms"), "resync_s": ("until it serves", "s"), "failures": ("failures", "")}


def measure(run: figures.Run, day: Day, pandod: str) -> Round:
    with contextlib.ExitStack() as stack:
        return day.measure(Trial(run, pandod, stack))


def summarize(unit: str, values: list[float]) -> str:
    """The sum of the faults, or else the median."""
    return figures.amount((statistics.median(values) if unit else sum(values)) if values else None, unit)


def misses_target(unit: str, ours: list[float], *releases: list[float]) -> bool:
    if not unit or not ours:
        return any(ours)
    if unit == "/s":
        return any(max(ours) < RATE_SHARE_MIN * min(theirs) for theirs in releases if theirs)
    return any(min(ours) > TIME_FACTOR_MAX * max(theirs) + TIME_NOISE[unit] for theirs in releases if theirs)


def by_figure(sides: list[list[Round]]) -> dict[str, list[list[float]]]:
    """For each figure that was measured, the values of each build."""
    return {key: [[one[key] for one in rounds if key in one] for rounds in sides]
            for key in FIGURES if any(key in one for rounds in sides for one in rounds)}


def missed_figures(sides: list[list[Round]]) -> list[str]:
    return [FIGURES[key][0] for key, values in by_figure(sides).items() if misses_target(FIGURES[key][1], *values)]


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
    body, notes = [], []
    for name in options.only or DAYS:
        day = DAYS[name]
        take_rounds = partial(run.alternate, name, partial(measure, run, day), builds, warm_up=False)
        sides = take_rounds(rounds=day.rounds)
        if missed_figures(sides):
            # One build's single rounds can differ fivefold, so a day that is measured once gets the usual rounds
            # before it fails. The first round still counts.
            sides = take_rounds()
        for release in list(builds)[1:]:
            if f"{name}: {release}" in run.failed:
                notes.append(f"A round of {name} failed on {release}.")
                run.failed = [failure for failure in run.failed if failure != f"{name}: {release}"]
        for number, (key, values) in enumerate(by_figure(sides).items()):
            label, unit = FIGURES[key]
            body.append(["" if number else day.title, label, *(summarize(unit, each) for each in values)])
        run.failed += [f"{name}: this build misses the target for its {label}" for label in missed_figures(sides)]
    if options.releases:
        print(*figures.markdown(["Day", "", *builds], body), *notes, sep="\n")
    published = [cells[:3] for cells in body if cells[0] or cells[2] != "0"]  # the page says that nothing may fail
    run.finish([*figures.markdown(["Day", "", "pando"], published),
                f"{options.rounds} rounds of {options.seconds:g} s. A run of sets lasts {6 * options.seconds:g} s."])


if __name__ == "__main__":
    main()
