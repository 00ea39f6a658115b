"""The releases that tests/proc/released/releases.txt lists.

    releases.py [VERSION...]      builds their servers, by default the last one's, and prints the paths
"""

import fcntl
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "pando/releases")
FOLDER = ROOT / "tests/proc/released"
# The commit of each version, oldest first.
COMMITS = dict(line.split() for line in (FOLDER / "releases.txt").read_text().splitlines()
               if line.strip() and not line.startswith("#"))
LAST, LAST_COMMIT = list(COMMITS.items())[-1]


def unpack(commit, folder):
    folder.mkdir(parents=True, exist_ok=True)
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", commit])
    subprocess.run(["tar", "-xC", folder], input=archive, check=True)


def build(version):
    """The path of that release's pandod, which is built once. None without the git history."""
    home = CACHE / version
    program = home / "build/daemon/pandod"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{version}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.access(program, os.X_OK):
            try:
                unpack(COMMITS[version], home)
            except (FileNotFoundError, subprocess.CalledProcessError):
                return None
            # The release chooses a compiler that it accepts. Without CC, meson adds sccache, which needs a network.
            subprocess.run(["bash", "-c", ". tools/lib.sh && rm -rf build && CC=$(compiler gcc 2>/dev/null || echo cc) "
                            "set_up build -Dtests=false -Ddebug=false >/dev/null && "
                            "ninja -C build --quiet daemon/pandod"], cwd=home, stdout=sys.stderr, check=True)
    return str(program)


def build_tool(version):
    """The same for that release's command."""
    if build(version) is None:
        return None
    directory = CACHE / version / "build"
    with open(CACHE / f"{version}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run(["ninja", "-C", directory, "--quiet", "tools/pando"], stdout=sys.stderr, check=True)
    return str(directory / "tools/pando")


def tool(t, version=LAST):
    """The path of that release's command, for a test case as with pandod."""
    return pandod(t, version) and build_tool(version)


def pandod(t, version=LAST):
    """For a test case, which is skipped without it."""
    return build(version) or t.skip(f"release {version} is built from the git history, which this checkout lacks")


if __name__ == "__main__":
    for path in filter(None, map(build, sys.argv[1:] or [LAST])):
        print(path)
