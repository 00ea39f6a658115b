"""Installs and finds the programs of tests/apps/programs.txt.

    apps.py           installs those that are missing, with micromamba
    apps.py PACKAGE   prints the directory of one
"""

import os
import pathlib
import shutil
import subprocess
import sys

import pandotest

TABLE = pathlib.Path(pandotest.ROOT, "tests", "apps", "programs.txt")
HOME = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "pando", "apps")
# name: [version, option...]
PACKAGES = {words[0]: words[1:] for line in TABLE.read_text().splitlines() if (words := line.split("#")[0].split())}


def _prefix(package):
    return HOME / ("%s-%s" % (package, PACKAGES[package][0]))


def _installed(package):
    """micromamba writes this record after the package's files."""
    return any(_prefix(package).glob("conda-meta/%s-*.json" % _prefix(package).name))


def directory(package):
    """Where a package is installed. Skips the test if it is not."""
    if not _installed(package):
        pandotest.skip("%s is not installed; tools/test --apps installs it" % package)
    return _prefix(package)


def install():
    missing = [package for package in PACKAGES if not _installed(package)]
    if missing and shutil.which("micromamba") is None:
        sys.exit("micromamba is needed to install %s from conda-forge, and is not in the PATH. Install it "
                 "(https://mamba.readthedocs.io), or run tools/test without --apps." % " and ".join(missing))
    for package in missing:
        version, *options = PACKAGES[package]
        print("Installing %s %s in %s" % (package, version, _prefix(package)), flush=True)
        shutil.rmtree(_prefix(package), ignore_errors=True)
        done = subprocess.run(["micromamba", "create", "--yes", "--quiet", "--override-channels", "-c", "conda-forge",
                               "-p", _prefix(package), *options, "%s==%s" % (package, version)], check=False)
        if done.returncode != 0:
            sys.exit("micromamba could not install %s %s; fix the error above" % (package, version))


if __name__ == "__main__":
    if len(sys.argv) > 1:
        print(directory(sys.argv[1]))
    else:
        install()
