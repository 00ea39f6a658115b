"""A host's install script with --here: outdated directories, and power failures. systemctl only keeps a note."""

import itertools
import os
import pathlib
import platform
import shutil
import subprocess
import tempfile

import pytest

import power_cut
from command import TOOL, expect, pando
from variants import Variant

OPTIONS = {"all": False}  # cut at every step, and not at a few
VARIANTS = [
    Variant("plain", pytest.mark.slow, pytest.mark.no_asan),
    Variant("all", pytest.mark.long, all=True),
]

HOST = "localhost"
SYSTEMCTL = """#!/bin/sh
case $* in
*is-active* | *is-enabled*) test -e /run/started ;;
*restart*) echo >>/run/started ;;
*ActiveState*) echo inactive ;;
esac
"""
CRL = "printf '[ca]\\ndatabase=revoked\\n' >revoked.conf; touch revoked\n" \
      "ca='openssl ca -config revoked.conf -name ca -md sha256 -cert ca.crt -keyfile ca.key'\n" \
      "$ca -revoke $0.crt; $ca -gencrl -crldays 9 >crl.pem; rm $0.crt $0.key"


class Machine:
    """In the disk's mount namespace, /etc/pando and /usr/local lead to that disk."""

    def __init__(self, disk, work, pandod):
        self.disk, self.work, self.etc = disk, work, disk.path / "pando"
        self.mount("tmpfs", work, "mode=755")
        for name in "bin", "etc-upper", "etc-scratch", "usr-upper", "usr-scratch":
            (work / name).mkdir()
        # It hides the real /usr/local.
        (work / "usr-upper/local").symlink_to(disk.path / "local")
        for name in "etc", "usr":
            self.mount("overlay", f"/{name}",
                       f"lowerdir=/{name},upperdir={work}/{name}-upper,workdir={work}/{name}-scratch")
        self.mount("tmpfs", "/run", "mode=755")
        subprocess.run(["sh", "-ec", 'rm -rf /etc/pando; ln -s "$0" /etc/pando; getent group pando || groupadd pando',
                        self.etc], check=True, stdout=subprocess.DEVNULL)
        (work / "bin/systemctl").write_text(SYSTEMCTL)
        (work / "bin/systemctl").chmod(0o755)
        (work / "bin/systemd-sysusers").symlink_to("/bin/true")
        for program in pandod, TOOL:
            (work / "bin" / pathlib.Path(program).name).symlink_to(os.path.abspath(program))
        self.env = dict(os.environ, PATH=f"{work}/bin:{os.environ['PATH']}")

    @staticmethod
    def mount(kind, target, options):
        subprocess.run(["mount", "-t", kind, "-o", options, "pando-test", target], check=True)

    def begin(self, t, name):
        """A new setup directory, which has been installed."""
        self.disk.clear()
        self.etc.mkdir()
        self.boot()
        pathlib.Path("/run/started").unlink(missing_ok=True)
        prod = self.work / name
        expect(t, pando("setup", prod, HOST), 0)
        configure(t, prod, f"dataDir={self.work}/data\nbackupDir={self.work}/backups")
        (self.work / "data").mkdir(exist_ok=True)
        expect(t, self.install(prod), 0, "has started")
        return prod

    @staticmethod
    def boot():
        shutil.rmtree("/run/pando-install", ignore_errors=True)

    def command(self, directory, *options):
        """From a copy of the host's directory alone."""
        shutil.rmtree(self.work / "files", ignore_errors=True)
        shutil.copytree(directory / "hosts" / HOST, self.work / "files")
        return [self.work / "files/install", "--here", *options]

    def install(self, directory, *options):
        """After a dry run, which must change nothing and foresee the outcome."""
        before = self.files()
        foreseen, said = self.run(directory, "--dry-run", *options)
        assert self.files() == before, said
        status, text = self.run(directory, *options)
        assert (foreseen, "start pandod" in said) == (status, "has started" in text), said + text
        return status, text

    def run(self, directory, *options):
        done = subprocess.run(self.command(directory, *options), env=self.env, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        return done.returncode, done.stdout

    def files(self):
        """What pandod would read."""
        return {path.name: path.read_bytes() for path in self.etc.iterdir() if path.is_file() and path.name != ".new"}


def configure(t, directory, lines):
    with open(directory / "ensemble.conf", "a", encoding="utf-8") as conf:
        conf.write(lines + "\n")
    expect(t, pando("setup", directory), 0)


def copy_of(directory, name):
    return shutil.copytree(directory, directory.with_name(f"{directory.name}-{name}"))


def revoke(t, directory, name):
    """As the guide of 0.6.0 did."""
    expect(t, pando("cert", "issue", directory, name), 0)
    subprocess.run(["sh", "-ec", CRL, name], cwd=directory, check=True, capture_output=True)
    configure(t, directory, "ssl.crlFile=/etc/pando/crl.pem")


def is_refused(t, m, directory):
    before = m.files()
    expect(t, pando("setup", directory, "--renew"), 0)
    expect(t, m.install(directory, "--force"), 1, "is outdated", "--pull")
    t.eq(m.files(), before, "the host's files")


@pytest.fixture(scope="module")
def m(t):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as work, power_cut.Disk() as disk:
        try:
            yield Machine(disk, pathlib.Path(work), t.server_class.path)
        finally:
            subprocess.run(["umount", "--lazy", work], check=False)


def test_an_outdated_copy_is_refused(t, m):
    prod = m.begin(t, "prod")
    old = copy_of(prod, "old")
    revoke(t, prod, "kafka")
    expect(t, m.install(prod), 0, "installed /etc/pando/crl.pem")
    is_refused(t, m, old)
    current = copy_of(prod, "current")
    for lines in "maxClientCnxns=7", "maxClientCnxns=8":
        configure(t, current, lines)
    expect(t, m.install(current), 0, "has started")
    is_refused(t, m, prod)
    shutil.copy(m.etc / ".installed.revisions", prod / "hosts" / HOST)
    expect(t, pando("setup", prod), 0)
    expect(t, m.install(prod), 0)


def test_a_host_without_a_record_keeps_its_revocations(t, m):
    prod = m.begin(t, "released")
    before_any = copy_of(prod, "none")
    revoke(t, prod, "kafka")
    before_the_second = copy_of(prod, "one")
    revoke(t, prod, "solr")
    expect(t, m.install(prod), 0)
    for record in "revisions", "files":
        (m.etc / f".installed.{record}").unlink()
    for directory in before_any, before_the_second:
        is_refused(t, m, directory)
    revoke(t, prod, "hbase")
    expect(t, m.install(prod), 0, "installed /etc/pando/crl.pem")


def test_rejected_files_are_taken_back(t, m):
    prod = m.begin(t, "rejected")
    before = m.files()
    (prod / "hosts" / HOST / "extra").write_text("new")
    configure(t, prod, "maxClientCnxn=7")
    expect(t, m.install(prod), 1, "previous settings are back")
    t.eq((m.files(), len(list(m.etc.iterdir()))), (before, len(before)), "the host's files")


def test_a_file_that_has_changed_on_the_host(t, m):
    prod = m.begin(t, "merge")
    ours, theirs = prod / "hosts" / HOST / "a file", m.etc / "a file"
    for here, there, status, says, result in (("1", None, 0, ": updated", "1"), ("2", None, 0, ": updated", "2"),
                                              (None, "1", 0, "kept", "1"), (None, "3", 0, "kept", "3"),
                                              ("4", None, 1, "--pull", "3"), ("3", None, 0, "up to date", "3")):
        for file, text in (ours, here), (theirs, there):
            if text:
                file.write_text(text)
        expect(t, m.install(prod, "--force"), status, says)
        t.eq(theirs.read_text(), result, f"after {here} in the directory and {there} on the host")
    (m.etc / "server.crt").write_text("damaged")
    expect(t, m.install(prod), 1, "remove it on the host")
    (m.etc / "server.crt").unlink()
    expect(t, m.install(prod), 0, "installed /etc/pando/server.crt")


def test_a_dry_run_shows_the_differences(t, m):
    prod = m.begin(t, "dry")
    before = m.files()
    expect(t, m.run(prod, "--dry-run"), 0, "up to date")
    configure(t, prod, "ssl.clientAuth : need\nexistsNeedsRead = \\\n  true\nssl.keyStore.password=se\\\n  cret")
    text = expect(t, m.run(prod, "--dry-run"), 0, "need a restart")
    t.eq([line.split(":   ")[1] for line in text.splitlines() if ":   " in line],
         ["- ssl.clientAuth=want", "+ ssl.clientAuth=need", "+ ssl.keyStore.password=(hidden)"], text)
    t.eq(m.files(), before, "the host's files")


def test_only_an_empty_member_restarts_for_another_members_line(t, m):
    prod = m.begin(t, "lines")
    configure(t, prod, "server.2=127.0.0.2:2888:3888:observer")
    expect(t, m.install(prod), 0, "has started")
    (m.work / "data/state.db").touch()
    configure(t, prod, "server.3=127.0.0.3:2888:3888:observer")
    expect(t, m.install(prod), 0, ": updated")
    (m.work / "data/state.db").unlink()


def test_a_cut_leaves_the_old_files_or_the_new(t, m):
    prod = m.begin(t, "cut")
    saved = shutil.copytree(m.etc, m.work / "saved")
    old = m.files()
    for name in "server.crt", "server.key":
        (prod / "hosts" / HOST / name).unlink()
    revoke(t, prod, "kafka")
    expect(t, m.install(prod), 0)
    new, seen = m.files(), set()
    t.ok(old["server.key"] != new["server.key"], "the key changes")
    for flushed in power_cut.NOTHING, power_cut.JOURNAL:
        for step in itertools.count(1) if t.options.all else itertools.count(flushed, 15):
            m.disk.clear()
            shutil.copytree(saved, m.etc)
            m.boot()
            cut = power_cut.cut([m.disk], m.command(prod), step, flushed, env=m.env)
            m.boot()
            t.ok(m.files() in ([new] if cut.finished else [old, new]), f"{cut}: a mixture, or a change that is undone")
            seen.add(m.files() == new)
            expect(t, m.run(prod), 0)
            t.ok(m.files() == new and len(list(m.etc.iterdir())) == len(new), f"{cut}: the files after another run")
            if cut.finished:
                break
    t.eq(seen, {False, True}, "cuts before and after the change")


def test_a_cut_while_an_archive_is_unpacked(t, m):
    def archive(version):
        top = m.work / f"pando-{version}-linux-{platform.machine().replace('x86_64', 'amd64').replace('aarch', 'arm')}"
        for name in "sbin/pandod", "bin/pando", "lib/sysusers.d/pando.conf":
            (top / name).parent.mkdir(parents=True)
            (top / name).write_text(f"#!/bin/sh\necho {name} {version}\n")
            (top / name).chmod(0o755)
        return shutil.make_archive(top, "gztar", m.work, top.name), contents(top)

    def contents(directory):
        return {path.relative_to(directory): path.read_text() for path in directory.rglob("*") if path.is_file()}

    prod, local = m.begin(t, "archive"), m.disk.path / "local"
    (first, old), (second, new) = archive(1), archive(2)
    for step in itertools.count(1, 1 if t.options.all else 7):
        shutil.rmtree(local, ignore_errors=True)
        local.mkdir()
        expect(t, m.run(prod, first), 0)
        cut = power_cut.cut([m.disk], m.command(prod, second), step, (power_cut.NOTHING, power_cut.JOURNAL)[step % 2],
                            env=m.env)
        m.boot()
        for name in new:
            t.among(contents(local).get(name), [new[name]] + [old[name]] * (not cut.finished), f"{name}, {cut}")
        expect(t, m.install(prod, second), 0)
        t.eq(contents(local), new, f"{cut}: the files after another run")
        if cut.finished:
            break


def test_a_dry_run_foresees_a_packages_restart(t, m):
    if not shutil.which("apt-get"):
        t.skip("this machine has no apt")
    prod, control = m.begin(t, "package"), m.work / "server/DEBIAN/control"
    control.parent.mkdir(parents=True)
    control.write_text("Package: pando-server\nVersion: 99\nArchitecture: all\n")
    subprocess.run(["dpkg-deb", "--nocheck", "--build", m.work / "server"], check=True, capture_output=True)
    expect(t, m.run(prod, "--dry-run", m.work / "server.deb"), 0, "would restart", "not checked: whether the package")
    (m.work / "data/state.db").touch()
    expect(t, m.run(prod, "--dry-run", m.work / "server.deb"), 75, "the package needs a restart")
    (m.work / "data/state.db").unlink()
