"""pandod on unkind disks: power loss that garbles a block, copy-on-write filesystems that are full,
filesystems without a size, and directories that are not durable yet.

The variant mounts runs the tests that mount a filesystem, and is skipped where that is not permitted.
"""

import contextlib
import errno
import os
import shutil
import signal
import subprocess
import tempfile

import pytest

import pandotest
from datadir import BUSY, LAZY, MIB, SYSTEMERROR, check, run, serve_options
from disks import Faults, small_disk, spawn
from pandotest import metric, wait_until
from variants import Variant
from zkwire import NODEEXISTS, OK, PATIENCE, Closed

OPTIONS = {"mounts": False}  # the tests that mount filesystems
VARIANTS = [
    Variant("plain"),
    Variant("mounts", mounts=True),
]


def create_nodes(client, count):
    names = ["n%04d" % n for n in range(count)]
    client.must("create", "/app")
    for name in names:
        client.must("create", "/app/" + name, b"data")
    return names


def children(server):
    with server.client() as c:
        return sorted(c.must("children", "/app"))


@pytest.mark.when(mounts=False)
def test_power_loss_garbles_a_block(t):
    with t.server(LAZY, start=False) as s:
        faults = Faults(t, s.folder)
        spawn(s, faults.env)
        with s.client() as c:
            acknowledged = create_nodes(c, 55)
            faults.set("garble /log/log- 0")
            with contextlib.suppress(Closed, OSError):
                c.call("create", "/app/unacknowledged")
        t.eq(s.wait(), -signal.SIGKILL, "the power failed")
        t.eq(run(*serve_options(s.data, LAZY), env=faults.env)[0], -signal.SIGKILL,
             "and again, in the first write of the next start")
        s.start()
        t.eq(children(s), acknowledged, "acknowledged nodes")


@pytest.mark.when(mounts=False)
def test_lone_writes_are_recycled(t):
    """Their padding counts towards the next checkpoint, though their payloads are tiny."""
    with t.server(dict(LAZY, logRetainBytes=0, unsafeNoFsync="yes")) as s, s.client() as c:
        c.must("create", "/app")
        for _ in range(3 * LAZY["logSegmentBytes"] // 4096):
            c.must("set", "/app", b"x")
        wait_until(lambda: metric(s, "zk_pando_log_recycled") > 0, "a segment to be recycled")
        t.ok(metric(s, "zk_pando_state_index") > 0, "the state file was checkpointed")


@pytest.mark.when(mounts=False)
def test_overwriting_needs_space(t):
    with t.server(BUSY, start=False) as s:
        faults = Faults(t, s.folder)
        spawn(s, faults.env)
        with s.client() as c:
            names = create_nodes(c, 3)
            faults.set("write %s %d" % (s.data, errno.ENOSPC))
            c.send("delete", "/app/" + names[0])
            t.ok(s.output.wait_line(lambda line: "/log/log-" in line and "No space left" in line, PATIENCE),
                 "the reason is logged: %r" % s.stderr())
            t.eq(s.word("ruok"), "imok", "the server runs")
            faults.set("")
            t.eq(c.recv().err, OK, "the delete completes when there is space")
        s.restart()
        t.eq(children(s), names[1:], "after a restart")


@pytest.mark.when(mounts=False)
def test_parents_are_synced(t):
    """A failing sync of a directory shows that it is synced."""
    for key in ("data", "log"):
        for parent in ("", "/" + key, "/%s/a" % key):
            with tempfile.TemporaryDirectory(prefix="pando-test-") as top:
                top = os.path.realpath(top)
                faults = Faults(t, top)
                faults.set("sync %s%s$ %d" % (top, parent, errno.EIO))
                options = serve_options(top + "/data/a/b", dict(BUSY, dataLogDir=top + "/log/a/b"))
                for attempt in ("new", "left by a start that failed"):
                    status, _, err = run(*options, env=faults.env)
                    t.ok(status == 1 and "sync" in err and "Input/output error" in err,
                         "%r, %s: %r %r" % (parent, attempt, status, err))


@pytest.mark.when(mounts=False)
def test_quarantine_is_synced(t):
    for directory in ("", "/aside-1"):
        with t.server(BUSY) as s:
            s.terminate()
            faults = Faults(t, s.folder)
            faults.set("sync /data%s$ %d" % (directory, errno.EIO))
            status, _, err = run("--set-aside", s.data, env=faults.env)
            t.ok(status == 1 and "Input/output error" in err, "%r: %r %r" % (directory, status, err))


@pytest.mark.when(mounts=True)
def test_no_size_is_not_full(t):
    with small_disk(0) as disk, t.server(BUSY, folder=disk) as s, s.client() as c:
        t.eq(os.statvfs(disk).f_blocks, 0, "the filesystem reports no size")
        wait_until(lambda: metric(s, "zk_pando_state_bytes") > 0, "free space to be checked")
        t.eq(metric(s, "zk_pando_disk_full"), 0, "zk_pando_disk_full")
        t.eq(c.err("create", "/app"), OK, "a create")


@contextlib.contextmanager
def btrfs():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        image, disk = os.path.join(folder, "image"), os.path.join(folder, "disk")
        os.mkdir(disk)
        with open(image, "wb") as out:
            out.truncate(128 * MIB)
        try:
            for command in (["mkfs.btrfs", "-q", "-m", "single", image], ["mount", "-o", "loop", image, disk]):
                subprocess.run(command, check=True, capture_output=True)
        except (OSError, subprocess.CalledProcessError) as error:
            pandotest.lacks_privilege("cannot mount btrfs here: %s" % error)
        try:
            yield disk
        finally:
            subprocess.run(["umount", "-l", disk], check=False)


def fill(path):
    with open(path, "ab", buffering=0) as out:
        for size in (MIB, 4096, 4096):
            with contextlib.suppress(OSError):
                while True:
                    out.write(b"x" * size)
            os.fsync(out.fileno())


def leave_free(disk, size):
    """btrfs reports used space only after a sync, so a ballast that grew until then would take the reserve too."""
    subprocess.run(["sync", "-f", disk], check=True)
    if (extra := shutil.disk_usage(disk).free - size) > 0:
        with tempfile.NamedTemporaryFile(dir=disk, delete=False) as ballast:
            os.posix_fallocate(ballast.fileno(), 0, extra)
        subprocess.run(["sync", "-f", disk], check=True)


@pytest.mark.when(mounts=True)
def test_full_btrfs(t):
    with btrfs() as disk, t.server(BUSY, folder=disk) as s:
        ballast = os.path.join(disk, "ballast")
        with s.client() as c:
            names = create_nodes(c, 700)  # into a zero-filled segment
            wait_until(lambda: metric(s, "zk_pando_log_spares") > 0, "a spare segment")
            fill(ballast)
            wait_until(lambda: metric(s, "zk_pando_disk_full") == 1, "the server to notice")
            t.eq(c.err("create", "/more"), SYSTEMERROR, "a create")
            t.eq({c.err("delete", "/app/" + name) for name in names[:500]}, {OK}, "deletes")
        s.restart()
        t.eq(children(s), names[500:], "after a restart on the full disk")
        os.unlink(ballast)
        with s.client() as c:
            wait_until(lambda: c.err("create", "/more") in (OK, NODEEXISTS), "creates to work again")
        t.eq(s.terminate(), 0, "exit status")
        check(t, s.data, 0, "afterwards")


@pytest.mark.when(mounts=True)
def test_scattered_deletes_on_a_full_btrfs(t):
    """With copy-on-write each rewritten page takes new space, and its old extent stays."""
    settings = {"logSegmentBytes": 2 * MIB, "jute.maxbuffer": 400000, "stateIntervalMs": 200, "history.enable": "no",
                "logRetainBytes": 0}
    with btrfs() as disk, t.server(settings, folder=disk) as s, s.client(timeout=40000) as c:
        for at in range(0, 20000, 200):
            c.must("multi", [("create", "/n%d" % n, bytes(900)) for n in range(at, at + 200)])
        zxid = c.call("exists", "/").zxid

        def is_checkpointed():
            c.must("set", "/n1", bytes(100000))  # only the log's growth brings a checkpoint about
            return metric(s, "zk_pando_state_index") >= zxid

        wait_until(is_checkpointed, "the state file to have them")
        wait_until(lambda: metric(s, "zk_pando_disk_full") == 1 or leave_free(disk, 4 * MIB), "a full disk")
        c.must("multi", [("delete", "/n%d" % n) for n in range(0, 20000, 8)])
        t.eq(s.terminate(), 0, "exit status")
        t.ok("is waiting for disk space" not in s.stderr(), "the state file has taken them")


@pytest.mark.when(mounts=True)
def test_a_copy_on_write_state_file_is_converted(t):
    """An older release leaves such a file, and so does cp."""
    def is_copy_on_write(path):
        return "C" not in subprocess.check_output(["lsattr", path], text=True).split()[0]

    with btrfs() as disk, t.server(BUSY, folder=disk) as s:
        with s.client() as c:
            names = create_nodes(c, 100)
        s.terminate()
        state = os.path.join(s.data, "state.db")
        os.rename(shutil.copy(state, disk), state)
        t.ok(is_copy_on_write(state), "a copy")
        t.eq(children(s.start()), names, "its nodes")
        wait_until(lambda: "converted the state file" in s.stderr(), "the conversion")
        t.ok(not is_copy_on_write(state), "the new file")
        s.kill9()
        t.eq(children(s.start()), names, "its nodes, after a crash")
