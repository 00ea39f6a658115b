"""The packages and archives in build-package/, which a release publishes. All tests use these very files.

    shipped.py debian|amd64|arm64...      builds them, unless they were built from these sources
"""

import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
FOLDER = ROOT / "build-package"
SOURCES = ["meson*", "*.md", "LICENSE", *(name + "/**/*" for name in (
    "common", "daemon", "docs", "libclient", "man", "recipes", "schema", "tools", "tests/sim", "tests/lib/c"))]


def digest_of_sources():
    files = sorted(file for pattern in SOURCES for file in ROOT.glob(pattern)
                   if file.is_file() and file.suffix != ".pyc")
    return hashlib.sha256(b"".join(bytes(file) + file.read_bytes() for file in files)).hexdigest()[:12]


def build(kind):
    """Returns the directory."""
    stamps = FOLDER / ("sources-" + digest_of_sources())
    env = {name: value for name, value in os.environ.items()
           if name not in ("BUILD", "CC", "LD_LIBRARY_PATH", "MALLOC_PERTURB_")}
    if not (ROOT / ".git").exists():
        env = {"DEBFULLNAME": "pando test", "DEBEMAIL": "test@example.org", **env}
    with open(__file__, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamps.exists():
            shutil.rmtree(FOLDER, ignore_errors=True)
            stamps.mkdir(parents=True)
        if not (stamps / kind).exists():
            # A check.pc that cannot be satisfied stands in for a system without the tests' library.
            (stamps / "check.pc").write_text("Name: check\nDescription: none\nVersion: 0\n")
            subprocess.run([ROOT / "tools/package", *([] if kind == "debian" else ["--archive", kind])],
                           env={**env, "PKG_CONFIG_PATH": str(stamps)}, check=True)
            (stamps / kind).touch()
    return FOLDER


if __name__ == "__main__":
    for word in sys.argv[1:]:
        build(word)
