"""Cuts the power at each step of the commands that write files. What a command reported as done stays done, nothing
half-made is served, and running it again finishes the job."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest

import datadir
import ensemble
import pandotest
import pki
import power_cut
import sweep
from command import TOOL, pando
from variants import Variant

OPTIONS = {"all": False}  # all commands, also on ext4, and also with the journal flushed
VARIANTS = [
    Variant("plain", pytest.mark.no_asan),
    Variant("all", pytest.mark.long, pytest.mark.gate(stage="long"), parts=7, all=True),
]

SMALL = {"logSegmentBytes": 2 << 20, "diskReserveBytes": 0}
SET_SMALL = [f"--set={key}={value}" for key, value in SMALL.items()]
WHOLE, EMPTY, REFUSED = "the whole tree", "an empty tree", "a refusal that says what to do"


def pandod(*words):
    status, out, err = datadir.run(*words)
    return status, out + err


def cuts(t, disk, command, prepare=lambda: None):
    flushes = [power_cut.NOTHING] + [power_cut.JOURNAL] * t.options.all
    return disk.cuts(command, prepare, flushes)


def boot(t, disk):
    """What a server makes of the data directory."""
    with t.server(SMALL, folder=disk.path, port=pandotest.free_port(), start=False) as server:
        server.spawn()
        if not server.ready():
            t.eq(server.wait(), 1, "the status of a server that does not start")
            return REFUSED if "was interrupted here: run it again" in server.stderr() else server.stderr()
        with server.client() as client:
            return WHOLE if "kept" in client.must("children", "/") else EMPTY


def make_sources(server):
    """In the current directory: a backup, the data of a killed server, and ZooKeeper's files. All have /kept."""
    assert pando(server, "create", "/kept")[0] == pando(server, "backup", "backup")[0] == 0
    server.kill9()
    shutil.copytree(server.data, "killed")
    assert pandod("--data", server.data, "--export-zookeeper", "zookeeper")[0] == 0
    server.start()


def fills_a_directory(t, disk, *words):
    words = "--data", disk.path / "data", *SET_SMALL, *words
    for cut in cuts(t, disk, [t.server_class.path, *words]):
        # Until its first sync in the data directory, it is as if the command had not been given.
        if "sync data" in cut.steps[:-1] or any("state" in step for step in cut.steps):
            found = boot(t, disk)
            if not t.among(found, [WHOLE] if cut.finished else [WHOLE, REFUSED], cut) or found == WHOLE:
                continue
        status, text = pandod(*words)
        t.eq((status, boot(t, disk)), (0, WHOLE), f"{cut}, and a repeat that said {text!r}")


def restore(t, disk, _):
    fills_a_directory(t, disk, "--restore", "backup", "--no-wait")


def restore_a_directory(t, disk, _):
    fills_a_directory(t, disk, "--restore", "killed", "--no-wait")


def import_zookeeper(t, disk, _):
    fills_a_directory(t, disk, "--import-zookeeper", "zookeeper", "--zookeeper-log-dir", "zookeeper")


def other_commands_after_a_restore(t, disk, _):
    data = disk.path / "data"
    words = "--data", data, *SET_SMALL, "--restore"
    next(cut for cut in cuts(t, disk, [t.server_class.path, *words, "backup"]) if "state.part" in cut.steps[-1])
    t.eq(pandod(*words, "missing")[0], 1, "a repeat with the wrong file")
    for option in "--check-data", "--dump-data", "--new-ensemble":
        status, text = pandod(option, data)
        t.ok(status and "run it again" in text, f"{option}: {text}")
    t.eq(boot(t, disk), REFUSED, "after all these")
    t.eq((pandod("--set-aside", data)[0], boot(t, disk)), (0, EMPTY), "giving it up")


def set_aside(t, disk, _):
    data = disk.path / "data"
    before = pandod("--dump-data", "killed")
    for cut in cuts(t, disk, [t.server_class.path, "--set-aside", data], lambda: shutil.copytree("killed", data)):
        if not cut.finished:
            if any(data.glob("aside-1/*")) and any(data.glob("*.db*")):
                t.eq(boot(t, disk), REFUSED, cut)
            status, text = pandod("--set-aside", data)
            t.eq(status, 0, f"{cut}, and a repeat that said {text!r}")
        t.eq([path.name for path in [*data.glob("aside*"), *data.glob("*.db*")]], ["aside-1"], cut)
        t.ok(pandod("--dump-data", data / "aside-1") == before, f"{cut}: the quarantined data are complete")


def new_ensemble(t, disk, _):
    with ensemble.Ensemble(t.server_class, settings=SMALL) as members:
        leader = members.wait_leader()
        assert pando(leader, "create", "/kept")[0] == 0
        for member in members:
            member.kill9()
        data = disk.path / "data"
        words = "--new-ensemble", data, "--no-wait", *SET_SMALL
        for cut in cuts(t, disk, [t.server_class.path, *words], lambda: shutil.copytree(leader.data, data)):
            if any(data.glob("aside-1/*")):
                t.among(boot(t, disk), [WHOLE, REFUSED], cut)
            if not cut.finished:
                status, text = pandod(*words)
                t.ok(status == 0 or "start it normally" in text, f"{cut}, and a repeat that said {text!r}")
            t.eq(boot(t, disk), WHOLE, cut)


def export_zookeeper(t, disk, _):
    out = disk.path / "zookeeper"
    words = "--data", "killed", "--export-zookeeper", out
    for cut in cuts(t, disk, [t.server_class.path, *words]):
        if not cut.finished and not (out / "version-2").exists():
            t.eq(pandod(*words)[0], 0, f"{cut}, and a repeat")
        status, text = pandod("--check-zookeeper", out, "--zookeeper-log-dir", out)
        t.eq((status, os.listdir(out)), (0, ["version-2"]), f"{cut}: {text}")


def replaces_a_file(t, disk, words, check):
    """The words of a command and of its check, which take the file last."""
    file, old = disk.path / "file", pathlib.Path(f"old-{words[-1]}")
    assert old.exists() or pando(*words, old)[0] == 0
    for cut in cuts(t, disk, [TOOL, *words, file], lambda: shutil.copy(old, file)):
        t.eq(pando(*check, file)[0], 0, cut)
        t.ok(not cut.finished or file.read_bytes() != old.read_bytes(), f"{cut}: the file is the new one")


def backup(t, disk, server):
    replaces_a_file(t, disk, ["-s", server.hosts, "backup"], ["backup", "--check"])


def key_ring(t, disk, _):
    replaces_a_file(t, disk, ["key", "new"], ["key", "list"])


def new_backup_key(t, disk, _):
    prod = disk.path / "prod"
    assert pathlib.Path("prod").exists() or pando("setup", "prod", "a", "b", "c")[0] == 0
    old = pathlib.Path("prod/backup.key").read_text()
    for cut in cuts(t, disk, [TOOL, "setup", prod, "--new-backup-key"], lambda: shutil.copytree("prod", prod)):
        if not cut.finished:
            t.eq(pando("setup", prod, "--new-backup-key")[0], 0, f"{cut}, and a repeat")
        new = {path.read_text() for path in prod.glob("**/backup.key")}
        t.ok(len(new) == 1 and old not in new, f"{cut}: all have one new key")
        t.eq([path.read_text() for path in prod.glob("**/backup-1.key")], 4 * [old], f"{cut}: all keep the old one")


def certificates(t, disk, _):
    ca = disk.path / "pki"
    for name, words, prepare in (("ca", ["init", ca], lambda: None),
                                 ("app", ["issue", ca, "app"], lambda: pando("cert", "init", ca))):
        for cut in cuts(t, disk, [TOOL, "cert", *words], prepare):
            if not cut.finished and not (ca / f"{name}.crt").exists():
                status, text = pando("cert", *words)
                t.eq(status, 0, f"{cut}, and a repeat that said {text!r}")
            t.eq(pki.openssl("x509", "-noout", "-pubkey", "-in", f"{ca}/{name}.crt"),
                 pki.openssl("pkey", "-pubout", "-in", f"{ca}/{name}.key"), cut)


def setup_directory(t, disk, _):
    prod = disk.path / "prod"

    def deployed():
        assert pando("setup", prod, "a", "--lifetime", "40")[0] == pando("cert", "issue", prod, "app")[0] == 0
        shutil.copy(prod / "hosts/a/server.crt", "old.crt")

    def renewed_by_new_ca():
        deployed()
        assert pando("setup", prod, "--new-ca")[0] == pando("setup", prod, "--renew")[0] == 0

    def is_revoked():
        trust_store = prod / "hosts/a/pandod-trust.pem"
        return subprocess.run(["openssl", "verify", "-crl_check", "-CAfile", trust_store, "old.crt"],
                              capture_output=True, text=True, check=False).stderr.count("certificate revoked") == 1

    for words, prepare in ((["setup", prod, "--renew"], deployed), (["setup", prod, "a"], lambda: None),
                           (["cert", "revoke", prod, "a"], deployed), (["setup", prod, "--new-ca"], deployed),
                           (["setup", prod, "--drop-old-ca"], renewed_by_new_ca))[:None if t.options.all else 1]:
        for cut in disk.cuts([TOOL, *words], prepare, [power_cut.NOTHING]):
            if not cut.finished:
                status, text = pando(*words)
                t.eq(status, 0, f"{cut}, and a repeat that said {text!r}")
            days = "30" if {"revoke", "--new-ca"} & set(words) else "300"
            for name in "admin", "hosts/a/server":
                for ca in "ca.crt", "pandod-trust.pem":
                    t.eq(pando("cert", "check", prod / f"{name}.crt", "--key", prod / f"{name}.key", "--ca",
                               prod / "hosts/a" / ca, "--valid-for", days)[0], 0, f"{name}, {ca} of {words}, {cut}")
            t.ok("revoke" not in words or is_revoked(), cut)
            t.eq((prod / "ca.crt").read_text().count("BEGIN"), 1 + ("--new-ca" in words), f"CAs, {cut}")
            t.eq(pando("cert", "issue", prod, "next")[0], 0, f"the CA's key, {cut}")
            t.eq(list(prod.glob("hosts/a/*.partial-*")), [], cut)


def unsynced_data_are_lost(t, disk, _):
    """Otherwise the other cases would prove nothing."""
    disk.clear()
    for flushed, left in (power_cut.NOTHING, [[], [b""]]), (power_cut.JOURNAL, [[b""]]):
        cut = power_cut.cut([disk], ["sh", "-c", "echo text >new && mv new file"], 100, flushed, cwd=disk.path)
        t.eq((cut.finished, cut.steps[:1]), (True, ["rename new"]), "the steps")
        t.among([path.read_bytes() for path in disk.path.iterdir()], left, cut)


def cases(options):
    cases = [unsynced_data_are_lost, restore, other_commands_after_a_restore, set_aside, export_zookeeper, backup,
             key_ring, setup_directory]
    cases += [certificates, new_backup_key, restore_a_directory, import_zookeeper, new_ensemble] * options.all
    return {f"{kind}-{case.__name__}": (kind, case)
            for kind in (power_cut.FILESYSTEMS if options.all else ["xfs"]) for case in sweep.part(options, cases)}


@pytest.fixture(scope="module")
def server(t):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as work, contextlib.chdir(work), \
            t.server(SMALL | {"backupFromLoopback": "true"}) as server:
        make_sources(server)
        yield server


@pytest.fixture(scope="module")
def disks(t):
    with pandotest.Shared(t, power_cut.Disk) as shared:
        yield shared


@pytest.mark.parametrize_by("kind, case", cases)
def test_power_cut(t, server, disks, kind, case):
    case(t, disks.get(kind), server)
