"""Installs and finds the programs of tests/apps/programs.txt.

    apps.py           installs those that are missing, with micromamba or from a release of Debian
    apps.py --install PACKAGE...   installs only these
    apps.py PACKAGE   prints the directory of one
    apps.py PACKAGE SCRIPT [ARGUMENT]...   runs a test with that package's programs first in the PATH
"""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import pandotest

TABLE = pathlib.Path(pandotest.ROOT, "tests", "apps", "programs.txt")
HOME = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "pando", "apps")
DEBIAN = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian %s main\n"
# name: [version, option...]
PACKAGES = {words[0]: words[1:] for line in TABLE.read_text().splitlines() if (words := line.split("#")[0].split())}


def _prefix(package):
    return HOME / ("%s-%s" % (package, PACKAGES[package][0]))


def _is_debians(package):
    return PACKAGES[package][0].isalpha()


def _installed(package):
    if _is_debians(package):
        return _prefix(package).exists()
    # micromamba writes this record after the package's files.
    return any(_prefix(package).glob("conda-meta/%s-*.json" % _prefix(package).name))


def directory(package):
    """Where a package is installed. Skips the test if it is not, so call it in a test, and not on import."""
    if not _installed(package):
        pandotest.skip("%s is not installed; tools/test --apps installs it" % package)
    return _prefix(package)


def program(package, name=None):
    """Likewise, one of its programs."""
    return directory(package) / "bin" / (name or package)


def prefer(package):
    """From now on its programs come first in the PATH."""
    os.environ["PATH"] = "%s:%s" % (directory(package) / "bin", os.environ["PATH"])


def _unpack(prefix, release, names):
    """apt gets a state of its own, so this needs no root and leaves the system as it is."""
    HOME.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=HOME) as name:
        work = pathlib.Path(name)
        work.chmod(0o755)  # apt downloads as another user
        (work / "lists" / "partial").mkdir(parents=True)
        (work / "sources.list").write_text(DEBIAN % release)
        places = {"Etc::SourceList": work / "sources.list", "Etc::SourceParts": os.devnull, "Cache": work,
                  "State::Lists": work / "lists", "State::status": os.devnull}
        apt = ["apt-get", "-qq", *("-oDir::%s=%s" % place for place in places.items())]
        for words in ["update"], ["download", *names]:
            if subprocess.run(apt + words, cwd=work, check=False).returncode != 0:
                sys.exit("apt-get could not fetch %s of Debian %s; fix the error above" % (names[0], release))
        for file in work.glob("*.deb"):
            subprocess.run(["dpkg-deb", "--extract", file, work], check=True)
        (work / "usr").rename(prefix)


def install(packages=PACKAGES):
    missing = [package for package in packages if not _installed(package)]
    if missing and shutil.which("micromamba") is None:
        sys.exit("micromamba is needed to install %s from conda-forge, and is not in the PATH. Install it "
                 "(https://mamba.readthedocs.io), or run tools/test without --apps and --hosts."
                 % " and ".join(missing))
    for package in missing:
        version, *options = PACKAGES[package]
        print("Installing %s %s in %s" % (package, version, _prefix(package)), flush=True)
        if _is_debians(package):
            _unpack(_prefix(package), version, options)
            continue
        shutil.rmtree(_prefix(package), ignore_errors=True)
        done = subprocess.run(["micromamba", "create", "--yes", "--quiet", "--override-channels", "-c", "conda-forge",
                               "-p", _prefix(package), *options, "%s==%s" % (package, version)], check=False)
        if done.returncode != 0:
            sys.exit("micromamba could not install %s %s; fix the error above" % (package, version))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--install"]:
        install(sys.argv[2:])
    elif len(sys.argv) > 1:
        print(directory(sys.argv[1]))
    else:
        install()
