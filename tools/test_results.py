#!/usr/bin/env python3
"""Reads the logs of `meson test`, for tools/steps.sh.

    test_results.py totals LOG...              what did not pass, what was skipped, and the totals
    test_results.py pending LOG OPTION...      the tests that the options select, and that the log lacks a pass of

A log may hold several runs, and a test's last result counts. An option is --suite=NAME or --no-suite=NAME.
"""

import json
import pathlib
import re
import subprocess
import sys
from collections import Counter

PASSED = ("OK", "EXPECTEDFAIL")
SKIP_LINE = re.compile(r"^ok \d+ - (.*) # SKIP (.*)|^SKIPPED: (.*)", re.M)
Result = dict[str, str]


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
    for case, reason, reason_for_all in SKIP_LINE.findall(output):
        cases.setdefault(reason or reason_for_all, []).append(case)
    for reason, names in cases.items():
        which = names[0] if len(names) == 1 else f"{len(names)} cases"
        print(f"skipped: {title}{', ' if which else ''}{which}: {reason}")
    if result["result"] == "SKIP" and not cases:
        print(f"skipped: {title}")
    return "skipped" if result["result"] == "SKIP" else "passed"


def totals(logs: list[pathlib.Path]) -> bool:
    counts: Counter[str] = Counter()
    for log in logs:
        try:
            counts.update(report(f"{name} ({log.parents[1]})", result) for name, result in read(log).items())
        except (OSError, ValueError) as error:
            print(f"{log}: {error}")
            counts["failed"] += 1
    skips = f", {counts['skipped']} skipped" if counts["skipped"] else ""
    print(f"{counts['passed']} passed, {counts['failed']} failed{skips}")
    return counts["passed"] > 0 and counts["failed"] == 0


def pending(log: pathlib.Path, options: list[str]) -> list[str]:
    done = {name for name, result in read(log).items() if result["result"] in PASSED} if log.exists() else set()
    listing = subprocess.check_output(["meson", "test", "-C", log.parents[1], "--no-rebuild", "--list", *options],
                                      text=True)
    return [name for name in map(bare_name, listing.splitlines()) if name not in done]


def main() -> None:
    if sys.argv[1:2] == ["totals"]:
        sys.exit(not totals([pathlib.Path(name) for name in sys.argv[2:]]))
    if sys.argv[1:2] != ["pending"] or len(sys.argv) < 3:
        sys.exit(__doc__)
    for name in pending(pathlib.Path(sys.argv[2]), sys.argv[3:]):
        print(name)


if __name__ == "__main__":
    main()
