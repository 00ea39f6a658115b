"""Debian's root file systems and pando's packages, in a cache that tests share. An entry does not change once made."""

import fcntl
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import time

import pages
import releases
import shipped
from machines import PATH, call

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache"), "pando/hosts")
# With libpam-systemd, logind sees each login, and cleans up after it.
INSTALLED = "systemd-sysv dbus libpam-systemd sudo openssh-server iproute2 procps"
INSTALLABLE = "cron curl openssl krb5-kdc krb5-admin-server krb5-user " + re.search(
    r"apt-get install (.*)", pages.block("docs/operate/deploying.md", "meson setup").replace("\\\n", ""))[1]
KEEP_PACKAGES_S = 24 * 3600


def cached(name, fill):
    """The directory KIND or KIND-DIGEST, which fill(directory) makes unless it exists."""
    target, partial = CACHE / name, CACHE / (name.split("-")[0] + ".partial")
    if not target.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        with open(partial.with_suffix(".lock"), "wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not target.exists():
                shutil.rmtree(partial, ignore_errors=True)
                partial.mkdir()
                fill(partial)
                partial.rename(target)
    return target


def digest(data):
    return hashlib.sha256(data).hexdigest()[:12]


def minimal_root():
    """Debian 12 as in its image, with this system's settings for downloads."""
    def fill(root):
        call("unshare", "--mount", "debootstrap", "--variant=minbase", "bookworm", root)
        sources = root / "etc/apt/sources.list"
        main = sources.read_text()
        sources.write_text(main + main.replace(" bookworm ", "-security bookworm-security "))  # for clang 22
        apt(root, "clean")

    root = cached("minimal-secure", fill)
    settings = subprocess.check_output(["apt-config", "dump", "--no-empty", "Acquire"], text=True)
    file = root / "etc/apt/apt.conf.d/downloads"
    if not file.exists() or file.read_text() != settings:
        file.write_text(settings)
    return root


def apt(root, arguments):
    call("unshare", "--mount", "--pid", "--fork", f"--root={root}", "--mount-proc", "sh", "-c",
         f"apt-get -qq -y {arguments}", stdout=subprocess.DEVNULL,
         env={**os.environ, "PATH": PATH, "TMPDIR": "/tmp", "DEBIAN_FRONTEND": "noninteractive"})


def server_root(packages):
    """A server without pando. The hosts cannot download, so apt's cache has what these packages depend on."""
    def fill(root):
        call("cp", "-aT", minimal_root(), root)
        for name in ("hosts", "resolv.conf"):
            shutil.copy("/etc/" + name, root / "etc")
        no_services = root / "usr/sbin/policy-rc.d"
        no_services.write_text("#!/bin/sh\nexit 101\n")
        no_services.chmod(0o755)
        apt(root, "-o Acquire::GzipIndexes=false update")
        apt(root, f"install --no-install-recommends {INSTALLED}")
        no_services.unlink()
        call("systemctl", f"--root={root}", "mask", "apt-daily.timer", "apt-daily-upgrade.timer")
        shutil.copytree(packages, root / "packages")
        apt(root, f"install --download-only /packages/*.deb {INSTALLABLE}")
        shutil.rmtree(root / "packages")
        # apt would spend seconds of each installation on the list of all of Debian.
        at_hand = {file.name.split("_")[0] for file in root.glob("var/cache/apt/archives/*.deb")}
        for index in root.glob("var/lib/apt/lists/*_Packages"):
            entries = index.read_text().strip().split("\n\n")
            index.write_text("".join(entry + "\n\n" for entry in entries if entry.split(None, 2)[1] in at_hand))
        for translation in root.glob("var/lib/apt/lists/*_Translation-*"):
            translation.unlink()

    needs = "".join(subprocess.check_output(["dpkg-deb", "-f", package, "Depends", "Recommends"], text=True)
                    for package in sorted(packages.glob("*.deb")))
    return cached("server-" + digest((INSTALLED + INSTALLABLE + re.sub(r"\(.*?\)", "", needs)).encode()), fill)


def forget_lists(root):
    """A cloud's image has no lists of packages until `apt-get update`. That gets them from a mirror in the root."""
    mirror = root / "srv/mirror"
    mirror.mkdir(parents=True)
    lists = root / "var/lib/apt/lists"
    entries = "".join(index.read_text() for index in lists.glob("*_Packages"))
    (mirror / "Packages").write_text(re.sub(r"(?m)^Filename: .*/([^_]*)_.*", r"Filename: ./\1.deb", entries))
    for file in root.glob("var/cache/apt/archives/*.deb"):
        (mirror / (file.name.split("_")[0] + ".deb")).symlink_to(f"/{file.relative_to(root)}")
    for file in [*lists.glob("*_*"), *root.glob("var/cache/apt/*.bin")]:
        file.unlink()
    (root / "etc/apt/sources.list").write_text("deb [trusted=yes] file:/srv/mirror ./\n")


def current_packages():
    """A directory with copies of the packages that this tree ships, but for their debug symbols."""
    files = sorted(file for file in shipped.build("debian").glob("*.deb") if "-dbgsym_" not in file.name)

    def fill(out):
        for old in CACHE.glob("packages-*"):
            if old.stat().st_mtime < time.time() - KEEP_PACKAGES_S:
                shutil.rmtree(old)
        for file in files:
            shutil.copy(file, out)

    return cached("packages-" + digest(b"".join(file.read_bytes() for file in files)), fill)


def released_packages(commit):
    """The directory with the packages of that commit. They are not optimised, which would take most of the time."""
    def fill(out):
        releases.unpack(commit, out / "source")
        call(out / "source/tools/package",
             env={**os.environ, "BUILD": str(out), "DEB_BUILD_OPTIONS": "noautodbgsym noopt", "DEB_CFLAGS_STRIP": "-g",
                  "CC": "cc", "DEBFULLNAME": "pando test", "DEBEMAIL": "test@example.org"})
        shutil.rmtree(out / "source")

    return cached(commit, fill)
