#!/usr/bin/env python3
"""Reads gcov's counters in a build directory, for tools/coverage.

    coverage_report.py BUILD components         a row for each component; fails if the pure modules miss their target
    coverage_report.py BUILD files [PATH...]    a row for each file at or below these paths
    coverage_report.py BUILD show [PATH...]     their lines that did not run, or took only some of their branches
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path

# A file belongs to the component with the longest prefix of its path.
COMPONENTS = {
    "Raft": ["daemon/core/raft/"],
    "Sessions and members": ["daemon/core/node/", "daemon/core/replica/"],
    "The tree": ["daemon/core/state/", "daemon/core/recent/", "daemon/base/"],
    "Storage": ["daemon/disk/"],
    "History, audit log and backups": ["daemon/history/", "daemon/archive/", "daemon/audit/", "daemon/backup/",
                                       "common/history/", "common/audit/", "common/backup/"],
    "Roles and accounts": ["common/policy/", "common/accounts/"],
    "ZooKeeper's port": ["daemon/core/server/"],
    "The HTTP API": ["daemon/front/"],
    "etcd's port": ["daemon/front/etcd/", "daemon/core/etcd/"],
    "Consul's port": ["daemon/front/consul/", "daemon/core/consul/"],
    "The rest of the server": ["daemon/"],
    "libpando": ["libclient/"],
    "The recipes": ["recipes/", "common/locks/", "common/services/", "common/settings/"],
    "The command": ["tools/pando/", "tools/config_file/"],
    "Other shared code": ["common/", "schema/"],
}
COMPONENT_OF_PREFIX = {prefix: name for name, prefixes in COMPONENTS.items() for prefix in prefixes}
PURE_MODULES = ("daemon/base/", "daemon/core/", "libclient/core/")
LINES_TARGET, BRANCHES_TARGET = 95, 85
ALWAYS_TRUE, NEVER_RUN = re.compile(r"\b(ASSERT|MUST)\("), re.compile(r"\bUNREACHABLE\(")


@dataclass
class Line:
    text: str
    ran: bool = False
    branches: list[bool] = field(default_factory=list)  # whether each was taken


Files = dict[str, dict[int, Line]]


def read(build: Path) -> Files:
    """The product's lines, by file and number. One that is compiled several times has run if any of its copies has."""
    if next(build.rglob("*.gcda"), None) is None:
        sys.exit("no coverage data yet; run tools/coverage first")
    files: Files = {}
    sources: dict[str, list[str]] = {}
    # The notes, unlike the counters, also exist for code that no test has loaded.
    command = ["gcov", "--json-format", "--stdout", "--branch-probabilities", *build.rglob("*.gcno")]
    for report in subprocess.run(list(map(str, command)), capture_output=True, check=True).stdout.splitlines():
        for file in json.loads(report)["files"]:
            name = os.path.relpath(build / file["file"])
            if not name.startswith(tuple(COMPONENT_OF_PREFIX)) or "/examples/" in name:
                continue
            if name not in sources:
                sources[name] = Path(name).read_text(encoding="utf-8").split("\n")
            for counted in file["lines"]:
                text = sources[name][counted["line_number"] - 1]
                if NEVER_RUN.search(text):
                    continue
                line = files.setdefault(name, {}).setdefault(counted["line_number"], Line(text))
                line.ran |= counted["count"] > 0
                taken = [] if ALWAYS_TRUE.search(text) else [branch["count"] > 0 for branch in counted["branches"]]
                line.branches = [any(pair) for pair in zip_longest(line.branches, taken)]
    return files


def print_row(title: str, files: Iterable[dict[int, Line]]) -> bool:
    """Returns whether these files together meet both targets."""
    lines = [line for file in files for line in file.values()]
    ran, taken = [line.ran for line in lines], [branch for line in lines for branch in line.branches]
    of_lines, of_branches = (100 * sum(some) / len(some) if some else 100 for some in (ran, taken))
    print(f"{title:48} {of_lines:5.1f} % of {len(ran):5} lines   {of_branches:5.1f} % of {len(taken):5} branches")
    return of_lines >= LINES_TARGET and of_branches >= BRANCHES_TARGET


def component_of(name: str) -> str:
    return COMPONENT_OF_PREFIX[max(filter(name.startswith, COMPONENT_OF_PREFIX), key=len)]


def print_components(files: Files) -> bool:
    for component in COMPONENTS:
        print_row(component, (lines for name, lines in files.items() if component_of(name) == component))
    print_row("All", files.values())
    is_met = print_row("The pure modules", (lines for name, lines in files.items() if name.startswith(PURE_MODULES)))
    print(f"Their target is {LINES_TARGET} % of the lines and {BRANCHES_TARGET} % of the branches:",
          "met" if is_met else "not met")
    return is_met


def print_gaps(name: str, lines: dict[int, Line]) -> None:
    for number, line in sorted(lines.items()):
        if not (line.ran and all(line.branches)):
            what = f"{sum(line.branches)}/{len(line.branches)}" if line.ran else "never"
            print(f"{name}:{number}: {what:5} {line.text.expandtabs(4)}")


def at_or_below(files: Files, paths: list[str]) -> Files:
    for path in paths:
        if not any(Path(name).is_relative_to(path) for name in files):
            sys.exit(f"{path}: no code of the product is there; give a path from the top of the source")
    return {name: files[name] for name in sorted(files) if any(map(Path(name).is_relative_to, paths or ["."]))}


def main() -> None:
    match sys.argv[1:]:
        case [build, "components"]:
            sys.exit(not print_components(read(Path(build))))
        case [build, "files", *paths]:
            for name, lines in at_or_below(read(Path(build)), paths).items():
                print_row(name, [lines])
        case [build, "show", *paths]:
            for name, lines in at_or_below(read(Path(build)), paths).items():
                print_gaps(name, lines)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
