#!/usr/bin/env python3
"""Runs `meson test`, and reads its logs and those of pytest's --results, for tools/steps.sh.

    test_results.py run COMMIT LOG WORD...     runs the selected tests that the log lacks a pass of
    test_results.py totals COMMIT LOG...       what did not pass, was skipped or is from another commit, and the totals

A log may hold several runs, and a test's last result counts. A word is a test's name, or meson's --OPTION=VALUE.
"""

import json
import pathlib
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable
from typing import Any

PASSED = ("OK", "EXPECTEDFAIL")
SKIP_LINE = re.compile(r"^SKIPPED: (.*)", re.M)  # of a test in shell
Result = dict[str, Any]


def bare_name(name: str) -> str:
    """Without its suites."""
    return name.rpartition(" / ")[2]


def read(log: pathlib.Path) -> dict[str, Result]:
    results = {}
    for line in log.read_text(encoding="utf-8").split("\n"):
        # An interrupted run may have left half a line.
        if line.endswith("}"):
            result = json.loads(line)
            results[bare_name(result["name"])] = result
    return results


def report(title: str, result: Result) -> str:
    """Prints what the reader needs to know of it, and returns its kind."""
    output = result.get("stdout", "") + result.get("stderr", "")
    if result["result"] not in (*PASSED, "SKIP"):
        print(f"{result['result'].lower()}: {title}")
        # Its whole output may be thousands of lines further up.
        for line in [line for line in output.splitlines() if not line.startswith("ok ")][-20:]:
            print("    | " + line[:200])
        return "failed"
    cases: dict[str, list[str]] = {}
    for case, reason in [*result.get("skips", []), *(("", reason) for reason in SKIP_LINE.findall(output))]:
        cases.setdefault(reason, []).append(case)
    for reason, names in cases.items():
        which = names[0] if len(names) == 1 else f"{len(names)} cases"
        print(f"skipped: {title}{', ' if which else ''}{which}: {reason}")
    if result["result"] == "SKIP" and not cases:
        print(f"skipped: {title}")
    return "skipped" if result["result"] == "SKIP" else "passed"


def totals(commit: str, logs: list[pathlib.Path]) -> bool:
    counts: Counter[str] = Counter()
    notes: dict[str, list[str]] = {}
    for log in logs:
        try:
            for name, result in read(log).items():
                counts[report(f"{name} ({log.parents[1]})", result)] += 1
                if result["result"] in PASSED and (other := result.get("commit", "unknown")) != commit:
                    notes.setdefault(f"passed at another commit, {other} ({log.parents[1]})", []).append(name)
        except (OSError, ValueError) as error:
            print(f"{log}: {error}")
            counts["failed"] += 1
    for note, names in sorted(notes.items()):
        print(f"{note}: {', '.join(names)}")
    skips = f", {counts['skipped']} skipped" if counts["skipped"] else ""
    print(f"{counts['passed']} passed, {counts['failed']} failed{skips}")
    return counts["passed"] > 0 and counts["failed"] == 0


def append(log: pathlib.Path, results: Iterable[Result]) -> None:
    with log.open("a", encoding="utf-8") as out:
        out.write("".join("\n" + json.dumps(result) for result in results))


def keep_results(log: pathlib.Path, last: pathlib.Path) -> None:
    """Moves meson's results to the log, each with the commit at which its run began."""
    if last.exists():
        begun = read(log)
        append(log, (begun[name] | result for name, result in read(last).items() if name in begun))
        last.unlink()


def run(commit: str, log: pathlib.Path, words: list[str]) -> None:
    meson = ["meson", "test", "-C", str(log.parents[1]), "--no-rebuild"]
    last = log.with_stem(log.stem + "-run")
    listing = subprocess.check_output([*meson, "--list", *words], text=True)
    names = list(map(bare_name, listing.splitlines()))
    log.touch()
    keep_results(log, last)  # of an interrupted run
    earlier = {name: result["result"] for name, result in read(log).items()}
    names = [name for name in names if earlier.get(name) not in PASSED]
    # Each counts as failed until it has a result, in case meson ends early.
    append(log, ({"name": name, "result": "NOT RUN", "commit": commit} for name in names))
    if names:
        options = [word for word in words if word.startswith("--")]
        subprocess.run([*meson, "--print-errorlogs", "--logbase", last.stem, *options, *names], check=False)
        keep_results(log, last)


def main() -> None:
    match sys.argv[1:]:
        case ["totals", commit, *logs]:
            sys.exit(not totals(commit, [pathlib.Path(name) for name in logs]))
        case ["run", commit, log, *words]:
            run(commit, pathlib.Path(log), words)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
