"""The releases that tests/proc/released/releases.txt lists."""

import pathlib

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "proc/released"
# The commit of each version, oldest first.
COMMITS = dict(line.split() for line in (FOLDER / "releases.txt").read_text().splitlines()
               if line.strip() and not line.startswith("#"))
LAST, LAST_COMMIT = list(COMMITS.items())[-1]
