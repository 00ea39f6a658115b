#!/usr/bin/env python3
"""Prints the date for the "built on" part of the version line, in ZooKeeper's format.

The clock is never read, so two builds of the same source give the same binary. The date is SOURCE_DATE_EPOCH,
else that of the checked-out commit, else the modification time of meson.build, which an archive preserves.
"""

import os
import subprocess
import sys
import time
from pathlib import Path


def source_time(root: Path) -> int:
    """Seconds since 1970 of the source tree at root."""
    given = os.environ.get("SOURCE_DATE_EPOCH", "")
    if given:
        if not (given.isascii() and given.isdigit() and len(given) <= 11):
            sys.exit(f"SOURCE_DATE_EPOCH={given!r} is not a number of seconds since 1970; correct or unset it")
        return int(given)
    if (root / ".git").exists():  # otherwise git might find an enclosing repository
        try:
            return int(subprocess.run(["git", "-C", str(root), "log", "-1", "--no-show-signature", "--format=%ct"],
                                      capture_output=True, check=True).stdout)
        except (OSError, ValueError, subprocess.CalledProcessError):
            pass
    return int((root / "meson.build").stat().st_mtime)


if __name__ == "__main__":
    print(time.strftime("%m/%d/%Y %H:%M UTC", time.gmtime(source_time(Path(sys.argv[1])))))
