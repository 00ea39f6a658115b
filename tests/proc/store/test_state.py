"""pandod's data folder: the state file and the log behind it, their size, damage to them, what looks
at them, a full disk and a failing one.

The groups full and errors are variants of their own, since they need what not every machine
gives: a filesystem that may be mounted, and a module that is loaded before the C library's.
"""

import base64
import contextlib
import json
import os
import re
import shutil
import sqlite3
import struct
import subprocess
import tempfile
import time

import pytest

import built
import pandotest
import zkwire
from command import TOOL
from datadir import (
    BUSY,
    LAZY,
    LONG,
    MIB,
    PATIENCE,
    SEGMENT,
    SYSTEMERROR,
    USER,
    check,
    database,
    every_file,
    log_files,
    patch,
    pour,
    private_acl,
    recycled,
    run,
    same_tree,
    serve_options,
    snapshot,
)
from disks import room, small_disk, spawn, take_room
from pandotest import metric, wait_until
from variants import Variant
from zkwire import ALL, EPHEMERAL, NONODE, OK, READ, SEQUENTIAL, Closed

OPTIONS = {
    "group": "main",
    "seconds": None,  # long: how long to write; by default, twice what the log keeps
}
VARIANTS = [
    Variant("errors", group="errors"),
    Variant("plain", pytest.mark.slow, pytest.mark.no_asan),
    Variant("full", pytest.mark.slow, pytest.mark.no_asan, group="full"),
    Variant("sustained", pytest.mark.long, pytest.mark.alone, group="long"),
    Variant("long", pytest.mark.long, group="long", seconds=3600.0),
]

# How much log the state file may not have yet, as pando-disk(7) has it, and what may be on its way by then.
LOG_BEHIND = 1024 * MIB + 64 * MIB
PAGE = os.path.join(pandotest.ROOT, "docs", "internals", "formats.md")


# -- a tree, and what is seen of it ----------------------------------------------------------------

def plant(c):
    """Some of everything."""
    c.must("auth", "digest", USER.encode())
    for path in ("/app", "/app/empty", "/seq", "/eph", "/deep"):
        c.must("create", path)
    c.must("create", "/app/null", None)
    c.must("create", "/app/bytes", bytes(range(256)))
    c.must("create", "/app/b\u00e4ume \u6797", "W\u00e4lder".encode())
    c.must("create", "/app/private", b"mine", private_acl())
    c.must("create", "/app/open", b"yours", zkwire.acl_world(READ | zkwire.ADMIN))
    c.must("set_acl", "/app/empty", zkwire.acl_world(ALL & ~zkwire.DELETE))
    for n in range(5):
        c.must("create", "/seq/n-", b"%d" % n, flags=SEQUENTIAL)
        c.must("create", "/eph/e-", b"", flags=SEQUENTIAL | EPHEMERAL)
    c.must("delete", "/seq/n-0000000004")
    c.must("delete", "/eph/e-0000000001")
    path = "/deep"
    for n in range(60):
        path += "/d%d" % n
        c.must("create", path)
    for n in range(7):
        c.must("set", "/app/bytes", b"v%d" % n * 300)
    c.must("multi", [("create", "/app/m", b"1"), ("set", "/app/m", b"2"), ("check", "/app/m", 1),
                     ("delete", "/app/null")])
    c.must("create", "/app/null", None)


# -- files -----------------------------------------------------------------------------------------

def disk_usage(data):
    """As du: what log and state file take, in blocks. A segment may be renamed meanwhile, and then
    count twice or not at all, but never as a part of the other."""
    def taken(folder):
        total = 0
        for entry in os.scandir(folder):
            with contextlib.suppress(FileNotFoundError):
                total += 0 if entry.is_dir() else os.stat(entry.path).st_blocks * 512
        return total
    return taken(os.path.join(data, "log")), taken(data)


def crc32c(data, crc=0):
    crc ^= 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


class Batch:
    """A batch of a log file, as formats.md has it."""

    def __init__(self, data, at):
        self.at = at
        (self.magic, _, self.life, self.durable_index, self.durable_offset, self.count,
         self.bytes) = struct.unpack_from(">4sIQQQII", data, at)
        self.records = at + 40
        self.end = (self.records + self.bytes + 4095) // 4096 * 4096


def batches(path):
    with open(path, "rb") as f:
        data = f.read()
    life = struct.unpack_from(">Q", data, 16)[0]
    at, out = 4096, []
    while at + 40 <= len(data):
        batch = Batch(data, at)
        if batch.magic != b"pbch" or batch.life != life:
            break
        out.append(batch)
        at = batch.end
    return out


def flip(path, at, bit=1):
    with open(path, "rb") as f:
        f.seek(at)
        byte = f.read(1)[0]
    patch(path, at, bytes([byte ^ bit]))


@contextlib.contextmanager
def copied(folder):
    """A copy of a data folder, to be damaged."""
    with tempfile.TemporaryDirectory(prefix="pando-test-") as away:
        yield shutil.copytree(folder, os.path.join(away, "data"))


# -- pandod as a program ---------------------------------------------------------------------------

def refused(t, data, what, texts, settings=None, checked=1, **kwargs):
    """A start ends with status 1 and an error that has all of `texts`, and changes no file but the
    lock; --check-data says the same. What it said."""
    said = check(t, data, checked, what) if checked is not None else ""
    before = every_file(data)
    status, out, err = run(*serve_options(data, BUSY if settings is None else settings), **kwargs)
    t.eq(status, 1, "%s: status (it said %r)" % (what, err))
    t.eq(out, "", "%s: nothing on standard output" % what)
    t.ok("serving" not in err, "%s: it did not serve: %r" % (what, err))
    t.ok("ssertion" not in err and "anitizer" not in err and "pandod exiting" not in err,
         "%s: an error, no crash: %r" % (what, err))
    for text in texts:
        t.ok(text.lower() in err.lower(), "%s: %r in the error %r" % (what, text, err))
        if checked == 1:
            t.ok(text.lower() in said.lower(), "%s: %r in what --check-data said: %r" % (what, text, said))
    after = every_file(data)
    for files in (before, after):
        files.pop("lock", None)
        if files.get("state.db-wal", (1,))[0] == 0:
            files.pop("state.db-wal")
    t.eq(sorted(name for name in set(before) | set(after) if before.get(name) != after.get(name)),
         [], "%s: files that the refused start has touched" % what)
    return err


def started_like(t, data, want, what, settings=None):
    """A start on a folder, which has that tree, and takes writes; what it said."""
    with tempfile.TemporaryDirectory(prefix="pando-test-") as away:
        with t.server(BUSY if settings is None else settings, folder=away, start=False) as s:
            s.data = data
            s.start()
            same_tree(t, snapshot(s), want, what)
            with s.client() as c:
                t.eq(c.err("sync", "/"), OK, "%s: a sync" % what)
                t.eq(c.err("delete", "/none"), NONODE, "%s: a write" % what)
            t.eq(s.terminate(PATIENCE), 0, "%s: status" % what)
            return s.stderr()


# -- restarts --------------------------------------------------------------------------------------

@pytest.mark.parametrize("orderly, many", [
    pytest.param(True, False, id="restart: orderly, the state file at the end only"),
    pytest.param(False, False, id="restart: kill -9, from the log"),
    pytest.param(True, True, id="restart: orderly, segments recycled"),
    pytest.param(False, True, id="restart: kill -9, segments recycled"),
])
@pytest.mark.when(group="main")
def test_restart(t, orderly, many):
    settings = dict(BUSY) if many else dict(LAZY)
    with t.server(settings) as s:
        keeper = s.client(timeout=LONG)
        plant(keeper)
        if many:
            recycled(t, s, 5)
        for turn in range(3):
            before = snapshot(s)
            zxid = keeper.call("sync", "/").zxid
            if many:
                wait_until(lambda: metric(s, "zk_pando_state_index") > 0, "a state file")
            if orderly:
                t.eq(s.terminate(PATIENCE), 0, "status of the end")
            else:
                s.kill9()
            check(t, s.data, 0, "turn %d" % turn, ["all is well"])
            s.start()
            same_tree(t, snapshot(s), before, "turn %d" % turn)
            keeper.drop()
            keeper = s.client(timeout=LONG, session=keeper.session.id,
                              password=keeper.session.password, last_zxid=zxid)
            t.ok(keeper.session.id != 0, "turn %d: the session lives" % turn)
            t.eq(before["/eph/e-0000000000"][1].owner, keeper.session.id, "and owns its ephemerals")
            keeper.must("auth", "digest", USER.encode())
            made = keeper.call("create", "/seq/n-", b"", flags=SEQUENTIAL)
            t.eq(made.value, "/seq/n-%010d" % (5 + turn), "turn %d: sequence number" % turn)
            t.ok(made.zxid > zxid, "turn %d: zxid %#x after %#x" % (turn, made.zxid, zxid))
            with s.client(shake=False) as c:
                t.eq(c.handshake(session=keeper.session.id, password=b"wrong" + b"\0" * 11).id, 0,
                     "a wrong password")
            if many:
                recycled(t, s, 2)
        with s.client() as c:
            t.eq(c.err("get", "/app/private"), OK, "READ by address")
            t.eq(c.err("set", "/app/private", b"x"), zkwire.NOAUTH, "the ACL still stands")
            t.eq(c.err("set", "/app/open", b"x"), zkwire.NOAUTH, "and so does the other")
        keeper.close_session()
        t.eq(snapshot(s)["/eph"][2], [], "its end takes its ephemerals")
        s.restart()
        t.eq(snapshot(s)["/eph"][2], [], "for good")


@pytest.mark.when(group="main")
def test_read_back_in_pieces(t):
    """Restart: kill -9, read back in pieces.

    More changes than may wait for the state file: a start writes them there one part after the other, and takes
    writes again; also when it is killed in the midst of that."""
    with t.server(LAZY) as s:
        with s.client(timeout=LONG) as c:
            plant(c)
            plain = c.must("children", "/app")
            paths = ["/app/p%04d" % n for n in range(3000)]
            c.send_bytes(b"".join(c.encode("create", path, b"1") for path in paths))
            t.eq({c.recv(PATIENCE).err for _ in paths}, {OK}, "creates")
            for path in paths[::3]:
                c.must("delete", path)
        s.settings = dict(LAZY, maxPendingRows=1000)
        for turn in range(3):
            s.restart()
            with s.client(timeout=LONG) as c:
                c.must("set", "/app/p0001", b"%d" % turn)
        before = snapshot(s)
        t.eq((before["/app/p0001"][0], len(before["/app"][2])), (b"2", len(plain) + 2000), "what was written")
        t.eq(s.terminate(PATIENCE), 0, "status")
        check(t, s.data, 0, "afterwards", ["all is well"])
        s.start()
        same_tree(t, snapshot(s), before, "at the end")


@pytest.mark.when(group="main")
def test_settings_change(t):
    """Restart: other sizes, another folder for the log.

    Another size of segments, no log retained, a log elsewhere."""
    with t.server(BUSY) as s:
        with s.client(timeout=LONG) as c:
            plant(c)
        recycled(t, s, 3)
        before = snapshot(s)
        for size, retain in ((4 * MIB, 0), (2 * MIB, 8 * MIB), (3 * MIB, 0)):
            s.settings.update(logSegmentBytes=size, logRetainBytes=retain)
            s.restart()
            same_tree(t, snapshot(s), before, "segments of %d" % size)
            recycled(t, s, 2)
            before = snapshot(s)
    with tempfile.TemporaryDirectory(prefix="pando-test-") as logs:
        with t.server(dict(BUSY, dataLogDir=logs)) as s:
            with s.client(timeout=LONG) as c:
                plant(c)
            recycled(t, s, 3)
            before = snapshot(s)
            s.restart()
            same_tree(t, snapshot(s), before, "a log elsewhere")
            t.eq(s.terminate(PATIENCE), 0, "status")
            check(t, s.data, 0, "a log elsewhere", ["all is well"], "--set", "dataLogDir=" + logs)
            for words, want in ((["--check-data"], 2), (["--dump-data"], 2), (["--new-ensemble"], 1),
                                (["--export-zookeeper", logs, "--data"], 1)):
                status, out, err = run(*words, s.data)
                t.ok(status == want and "add -c FILE" in out + err and "backup" not in out + err,
                     "%s without the log's place: %r" % (words[0], (status, out[-300:], err)))


# -- size ------------------------------------------------------------------------------------------

def log_bound(settings):
    """What pando-disk(7) says: what is retained, or not yet in the state file, and 7 files; one more,
    that may be seen under two names."""
    segment = int(settings.get("logSegmentBytes", 64 * MIB))
    return max(int(settings.get("logRetainBytes", 1 << 30)), LOG_BEHIND) + 8 * segment


MANY = {"logSegmentBytes": SEGMENT, "logRetainBytes": 4 * MIB, "jute.maxbuffer": 200000, "maxSessionTimeout": 600000}


@pytest.mark.parametrize("settings, megabytes, size, count", [
    pytest.param(dict(MANY, stateIntervalMs=20), 600, 60000, 30, id="size: large values, transactions all the time"),
    pytest.param(MANY, 600, 60000, 30, id="size: large values, transactions now and then"),
    pytest.param(MANY, 600, 5000, 1, id="size: one node, again and again"),
])
@pytest.mark.when(group="main")
def test_bounded(t, settings, megabytes, size, count):
    """du of the folder while that much is written to it."""
    with t.server(settings) as s, s.client(timeout=LONG) as c:
        paths = ["/n%d" % n for n in range(count)]
        for path in paths:
            c.must("create", path, b"x" * size)
        begun, written, highest, log_highest = time.monotonic(), 0, 0, 0
        while written < megabytes * MIB:
            turns = max(1, 8 * MIB // size)
            t.eq(set(pour(c, turns, size, paths, 200)), {OK}, "sets")
            written += turns * size
            log_used, state_used = disk_usage(s.data)
            highest = max(log_used + state_used, highest)
            log_highest = max(log_used, log_highest)
            if not (t.ok(log_used <= log_bound(settings), "after %d MiB the log takes %d MiB"
                         % (written / MIB, log_used / MIB))
                    and t.ok(state_used <= 32 * MIB + 4 * size * count,
                             "after %d MiB the state file takes %d MiB for %d MiB of data"
                             % (written / MIB, state_used / MIB, size * count / MIB))):
                break
        print("# %d MiB written in %.0f s, %d MiB of folder at the most, %d of it log"
              % (written / MIB, time.monotonic() - begun, highest / MIB, log_highest / MIB))
        t.ok(metric(s, "zk_pando_log_recycled") > 0, "segments were recycled")
        # When the state file has caught up: four segments that it may not have, and the seven files.
        segment = int(settings.get("logSegmentBytes", 64 * MIB))
        least = int(settings.get("logRetainBytes", 1 << 30)) + 11 * segment
        wait_until(lambda: disk_usage(s.data)[0] <= least, "the log to take %d MiB at the most" % (least / MIB),
                   patience=PATIENCE)
        t.eq(sorted(os.listdir(s.data)), ["history.db", "history.db-wal", "lock", "log", "state.db", "state.db-wal"],
             "files in the folder")
        before = snapshot(s)
        s.restart()
        same_tree(t, snapshot(s), before, "after kill -9")


def at_full_speed(t, seconds, size, count):
    """du of the folder, and the server's memory, while many clients write as fast as they are answered."""
    length = ["--seconds", str(seconds)] if seconds else ["--count", str(2 * log_bound({}) // size)]
    with t.server({"maxSessionTimeout": 600000, "history.maxBytes": "4m"}) as s:  # its file counts with the state's
        load = subprocess.Popen([TOOL, "-s", s.hosts, "bench", "set", *length, "--size", str(size),
                                 "--nodes", str(count), "--session-timeout", str(LONG), "--pid", str(s.process.pid),
                                 "--keep"],
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        highest = log_highest = 0
        try:
            while load.poll() is None:
                log_used, state_used = disk_usage(s.data)
                highest, log_highest = max(log_used + state_used, highest), max(log_used, log_highest)
                if not (t.ok(log_used <= log_bound({}), "the log takes %d MiB" % (log_used / MIB))
                        and t.ok(state_used <= 32 * MIB + 4 * size * count,
                                 "the state file takes %d MiB for %d MiB of data"
                                 % (state_used / MIB, size * count / MIB))):
                    break
                with contextlib.suppress(subprocess.TimeoutExpired):
                    load.wait(1)
        finally:
            if load.poll() is None:
                load.kill()
            said = load.communicate()[0].decode()
        print("# %d MiB of folder at the most, %d of it log; %s"
              % (highest / MIB, log_highest / MIB, said.strip().replace("\n", "\n#   ")))
        if not t.eq(load.returncode, 0, "status of the load"):
            t.fail(s.last_words())
            return
        t.ok(metric(s, "zk_pando_log_recycled") > 0, "segments were recycled")
        t.eq(s.terminate(PATIENCE), 0, "status")
        check(t, s.data, 0, "afterwards", ["all is well"])
        s.start()
        with s.client() as c:
            t.ok(len(c.must("children", "/bench")) > 0, "the tree is there")


# -- torn, rotten, lost, mixed ---------------------------------------------------------------------

def with_folder(t, settings, function, recycle=0, end="stop"):
    """A folder that a server has left, its tree, and a second session's worth of entries that the
    state file has not, with LAZY."""
    with t.server(settings) as s:
        with s.client(timeout=LONG) as c:
            plant(c)
        if recycle:
            recycled(t, s, recycle)
        t.eq(s.terminate(PATIENCE), 0, "status")
        s.start()
        with s.client(timeout=LONG) as c:
            for n in range(20):
                c.must("create", "/later-%d" % n, b"later %d" % n)
        before = snapshot(s)
        if end == "stop":
            t.eq(s.terminate(PATIENCE), 0, "status")
        else:
            last = log_files(s.data)[-1]
            wait_until(lambda: batches(last)[-1].count == 0, "the mark behind the last batch")
            s.kill9()
        function(s.data, before)


@pytest.mark.when(group="main")
def test_torn_tail(t):
    """Torn: what nothing confirms.

    The end of the log that nothing confirms may be missing or garbage."""
    def look(data, before):
        path = log_files(data)[-1]
        all_of = batches(path)
        marks = [b for b in all_of if b.count == 0]
        t.ok(marks and marks[-1] is all_of[-1], "idle, the log ends with a mark")
        last = [b for b in all_of if b.count][-1]
        for what, at, junk in (
                ("the mark is gone", all_of[-1].at, b"\0" * 40),
                ("half a mark", all_of[-1].at + 20, b"\0" * 20),
                ("garbage behind the end", all_of[-1].end, os.urandom(5000)),
                ("half a header behind it", all_of[-1].end, b"pbch" + os.urandom(20))):
            with copied(data) as copy:
                patch(os.path.join(copy, "log", os.path.basename(path)), at, junk)
                check(t, copy, 0, what, ["all is well"])
                started_like(t, copy, before, what)
        # The last batch without the mark: then it may be missing, and with it what it did.
        for what, junk in (("its records are gone", b"\0" * (last.bytes + 40)),
                           ("a byte of it", None)):
            with copied(data) as copy:
                file = os.path.join(copy, "log", os.path.basename(path))
                patch(file, last.end, b"\0" * 4096)
                if junk is None:
                    flip(file, last.records + 30)
                else:
                    patch(file, last.at, junk)
                out = check(t, copy, 0, what, ["all is well"])
                # It was the end of the session that took the snapshot: the tree is the same.
                said = started_like(t, copy, before, what, LAZY)
                t.ok(junk is not None or "torn write" in said, "%s: it says so: %r" % (what, said))
                t.ok(junk is not None or "torn tail" in out, "%s: check: %r" % (what, out))
    with_folder(t, LAZY, look, end="kill")


@pytest.mark.when(group="main")
def test_rot_in_log(t):
    def look(data, before):
        files = log_files(data)
        t.ok(len(files) >= 2, "several files: %r" % files)
        for path in (files[0], files[-1]):
            name = os.path.basename(path)
            old = path != files[-1]
            found = [b for b in batches(path) if b.count]
            for what, at in (("a record", found[len(found) // 2].records + 30),
                             ("a batch's header", found[len(found) // 2].at + 33),
                             ("its first record", found[0].records + 3),
                             ("the end of the last but one", found[-2].records + found[-2].bytes - 1),
                             ("a header", 70)):
                with copied(data) as copy:
                    flip(os.path.join(copy, "log", name), at)
                    what = "%s of %s" % (what, name)
                    if old and at >= 4096:
                        # The state file has all of it: a start does not need it, and a check finds it.
                        check(t, copy, 1, what, [name, "from one backup", "byte"])
                        started_like(t, copy, before, what)
                        continue
                    err = refused(t, copy, what, [name, "from one backup", "byte"])
                    t.ok(re.search(r"byte \d+, at or just before entry \d+|bytes 0 to", err),
                         "%s: file, byte and entry: %r" % (what, err))
                    place = re.search(r"byte (\d+)", err)
                    t.ok(place is None or int(place.group(1)) <= at, "%s: byte %r is not behind %d"
                         % (what, err, at))
        with copied(data) as copy:
            os.truncate(os.path.join(copy, "log", os.path.basename(files[0])), 500000)
            refused(t, copy, "cut short", [os.path.basename(files[0]), "500000", "incomplete"])
        with copied(data) as copy:
            patch(os.path.join(copy, "log", os.path.basename(files[-1])), 4096, b"\0" * 8192)
            refused(t, copy, "zeros", [os.path.basename(files[-1]), "from one backup"])
    with_folder(t, BUSY, look, recycle=3)


@pytest.mark.when(group="main")
def test_rot_in_state(t):
    """Rot: in the state file."""
    def row_refused(data, sql, texts, what):
        with copied(data) as copy:
            with database(os.path.join(copy, "state.db")) as db:
                db.execute(sql)
            refused(t, copy, what, ["state.db"] + texts)

    def look(data, before):
        with copied(data) as copy:
            with database(os.path.join(copy, "state.db")) as db:
                app = db.execute("SELECT id FROM nodes WHERE name = 'private'").fetchone()[0]
                session = db.execute("SELECT min(id) FROM sessions").fetchone()[0]
                other = db.execute("SELECT id FROM nodes WHERE name = 'open'").fetchone()[0]
            check(t, copy, 0, "without a WAL", ["all is well"])
            started_like(t, copy, before, "without a WAL")
        with copied(data) as copy:
            with database(os.path.join(copy, "state.db")):
                pass
            with open(os.path.join(copy, "state.db"), "rb") as f:
                body = f.read()
            # Pages that are free may have it as well.
            for found in re.finditer(b"privatemine", body):
                flip(os.path.join(copy, "state.db"), found.start() + 8)
            refused(t, copy, "a bit of a row", ["state.db", "table nodes", "row %d" % app])
        for column in ("data = x'78'", "version = version + 1", "name = 'q'", "owner = 5",
                       "parent = %d" % other, "crc = crc + 1"):
            row_refused(data, "UPDATE nodes SET %s WHERE id = %d" % (column, app),
                        ["table nodes", "row %d" % app], "nodes: " + column)
        row_refused(data, "UPDATE sessions SET timeout_ms = 5 WHERE id = %d" % session,
                    ["table sessions", "row %d" % session], "a session's timeout")
        row_refused(data, "UPDATE acls SET entries = zeroblob(4) WHERE id = "
                    "(SELECT max(id) FROM acls)", ["table acls", "row "], "a list")
        row_refused(data, "UPDATE meta SET applied_index = applied_index + 1",
                    ["table meta", "row 1"], "the meta row")
        row_refused(data, "UPDATE nodes SET id = 777777 WHERE id = %d" % app,
                    ["table nodes", "row 777777"], "a row in another's place")
        for table, where in (("nodes", "id = %d" % app), ("sessions", "id = %d" % session),
                             ("nodes", "name = 'app'"), ("acls", "id = (SELECT max(id) FROM acls)")):
            row_refused(data, "DELETE FROM %s WHERE %s" % (table, where), [], "a missing row of " + table)
        row_refused(data, "DELETE FROM meta", ["table meta"], "no meta row")
        row_refused(data, "DROP TABLE acls", ["table acls"], "no table")
        with copied(data) as copy:
            path = os.path.join(copy, "state.db")
            with database(path):
                pass
            patch(path, 0, b"X")
            refused(t, copy, "no database", ["state.db"])
        with copied(data) as copy:
            path = os.path.join(copy, "state.db")
            with database(path):
                pass
            os.truncate(path, 4096)
            refused(t, copy, "cut short", ["state.db"])
        with copied(data) as copy:
            path = os.path.join(copy, "state.db")
            os.truncate(path, 0)
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path + "-wal")
            refused(t, copy, "an empty state.db", ["state.db"])
    with_folder(t, BUSY, look, recycle=3)


@pytest.mark.when(group="main")
def test_rot_on_the_way(t):
    """Rot: in the state file, where only writes go.

    A page that leads to others, which a start does not need: the first write does, and ends the server."""
    def look(data, before):
        path = os.path.join(data, "state.db")
        pandotest.rot_on_the_way(path)
        out = check(t, data, 1, "damaged", ["out of order", "nothing is lost", "VACUUM"])
        t.ok(all(line.startswith("DAMAGED") for line in out.splitlines() if "out of order" in line),
             "a line for each thing: %r" % out)
        acked = []
        for turn in range(2):
            with t.server(BUSY, start=False) as s:
                s.data = data
                s.start()
                with contextlib.suppress(Closed, OSError), s.client(timeout=LONG) as c:
                    for n in range(1000000):
                        made = "/last-%d-%d" % (turn, n)
                        c.must("create", made)
                        acked.append(made)
                t.eq(s.wait(PATIENCE), 1, "status")
                last = [line for line in s.output.lines if line][-1]
                for text in ("pandod exiting", "state.db", "nothing is lost", "VACUUM", "--set-aside"):
                    t.ok(text in last, "%r in the last line: %r" % (text, last))
        with contextlib.closing(sqlite3.connect(path)) as db:
            db.execute("VACUUM")
        check(t, data, 0, "mended", ["all is well"])
        with t.server(BUSY, start=False) as s:
            s.data = data
            s.start()
            tree = snapshot(s)
            t.eq([node for node in list(before) + acked if node not in tree], [], "acknowledged and lost")
            with s.client() as c:
                c.must("create", "/after")
            t.eq(s.terminate(PATIENCE), 0, "status")
        check(t, data, 0, "written to", ["all is well"])
    with_folder(t, BUSY, look, recycle=3)


@pytest.mark.when(group="main")
def test_missing_files(t):
    """Files that are missing."""
    def recycled_look(data, before):
        files = log_files(data)
        t.ok(len(files) >= 3, "several files: %r" % files)
        names = [os.path.basename(path) for path in files]
        with copied(data) as copy:
            os.unlink(os.path.join(copy, "log", names[1]))
            refused(t, copy, "a file from the middle", [names[1], "missing"])
        with copied(data) as copy:
            os.unlink(os.path.join(copy, "log", names[-1]))
            refused(t, copy, "the last file", ["from one backup"])
        with copied(data) as copy:
            for name in names:
                os.unlink(os.path.join(copy, "log", name))
            refused(t, copy, "all files", ["no log segments", "from one backup"])
        with copied(data) as copy:
            shutil.rmtree(os.path.join(copy, "log"))
            refused(t, copy, "the log's folder", ["/log", "dataLogDir", "from one backup"], checked=None)
            check(t, copy, 1, "a log that is lost", ["from one backup"], "--set", "dataLogDir=" + copy)
        with copied(data) as copy:
            for name in ("state.db", "state.db-wal"):
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(os.path.join(copy, name))
            refused(t, copy, "state.db", ["missing", "state.db"])
        with copied(data) as copy:
            os.unlink(os.path.join(copy, "state.db"))
            refused(t, copy, "state.db, but not its WAL", ["missing"])
        with copied(data) as copy:
            os.rename(os.path.join(copy, "log", names[0]),
                      os.path.join(copy, "log", "log-00000000000000ff"))
            refused(t, copy, "a renamed file", ["log-", "missing"])

    def whole_look(data, before):
        for what, names in (("state.db and its WAL", ("state.db", "state.db-wal")),
                            ("state.db alone", ("state.db",))):
            with copied(data) as copy:
                for name in names:
                    with contextlib.suppress(FileNotFoundError):
                        os.unlink(os.path.join(copy, name))
                check(t, copy, 0, what)
                started_like(t, copy, before, what + " is made again from the log")
                started_like(t, copy, before, what + ", a second time")
                check(t, copy, 0, what, ["all is well"])
        with copied(data) as copy:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(os.path.join(copy, "state.db-wal"))
            started_like(t, copy, before, "the WAL alone, while the log still has it all")
    with_folder(t, dict(BUSY, logRetainBytes=8 * MIB), recycled_look, recycle=4)
    with_folder(t, dict(BUSY, logRetainBytes=1 << 30), whole_look)


@pytest.mark.when(group="main")
def test_mixed_folders(t):
    """Files of another folder or server."""
    def look(data, before):
        def other_look(other, _):
            with copied(data) as copy:
                for name in ("state.db", "state.db-wal"):
                    shutil.copy(os.path.join(other, name), os.path.join(copy, name))
                refused(t, copy, "another folder's state.db", ["another"], checked=None)
                t.eq(run("--check-data", copy)[0], 1, "--check-data of mixed folders")
            with copied(data) as copy:
                shutil.rmtree(os.path.join(copy, "log"))
                shutil.copytree(os.path.join(other, "log"), os.path.join(copy, "log"))
                refused(t, copy, "another folder's log", ["another"], checked=None)
                t.eq(run("--check-data", copy)[0], 1, "--check-data of mixed folders")
        with_folder(t, BUSY, other_look, recycle=2)
        refused(t, data, "another server's folder", ["server"], dict(BUSY, serverId=7),
                checked=None)
    with_folder(t, dict(BUSY, serverId=3), look, recycle=2)


@pytest.mark.when(group="main")
def test_ages(t):
    """Files of another age.

    Files of one folder, but not of one age."""
    with t.server(BUSY) as s, tempfile.TemporaryDirectory(prefix="pando-test-") as away:
        with s.client(timeout=LONG) as c:
            plant(c)
        t.eq(s.terminate(PATIENCE), 0, "status")
        old = shutil.copytree(s.data, os.path.join(away, "old"))
        s.start()
        recycled(t, s, 5)
        t.eq(s.terminate(PATIENCE), 0, "status")
        with copied(s.data) as copy:
            for name in ("state.db", "state.db-wal"):
                shutil.copy(os.path.join(old, name), os.path.join(copy, name))
            refused(t, copy, "an older state.db", ["missing", "state file"])
        with copied(s.data) as copy:
            shutil.rmtree(os.path.join(copy, "log"))
            shutil.copytree(os.path.join(old, "log"), os.path.join(copy, "log"))
            refused(t, copy, "an older log", ["older than the state file"])
        check(t, old, 0, "an old copy, whole", ["all is well"])


@pytest.mark.when(group="main")
def test_newer_formats(t):
    """Files of a newer program."""
    def look(data, before):
        name = os.path.basename(log_files(data)[-1])
        with copied(data) as copy:
            path = os.path.join(copy, "log", name)
            with open(path, "rb") as f:
                header = bytearray(f.read(4096))
            header[12:16] = struct.pack(">I", 9)
            header[8:12] = struct.pack(">I", crc32c(bytes(header[12:])))
            patch(path, 0, bytes(header))
            refused(t, copy, "a newer log", [name, "format 9", "newer"])
        for column in ("format", "level"):
            with copied(data) as copy:
                with database(os.path.join(copy, "state.db")) as db:
                    seal_meta(db, **{column: 99})
                    if column == "format":
                        db.execute("PRAGMA user_version = 99")
                said = refused(t, copy, "a newer " + column,
                               ["state.db", "newer", column.replace("level", "feature version")])
                t.ok(" 99" in said, "its number in " + said)
        with copied(data) as copy:
            with database(os.path.join(copy, "state.db")) as db:
                seal_meta(db)
            check(t, copy, 0, "a meta row that the test has sealed", ["all is well"])
    with_folder(t, BUSY, look)


def seal_meta(db, **changes):
    """Writes the meta row with other values and the checksum for them."""
    types = {"i64": ">q", "u64": ">Q", "u32": ">I", "i32": ">i"}
    with open(os.path.join(pandotest.ROOT, "schema", "disk.def"), encoding="utf-8") as f:
        text = f.read().split("table meta:")[1].split("\n\n")[0]
    fields = re.findall(r"^  (?:key )?(\S+) (\w+):", text, re.M)
    cursor = db.execute("SELECT %s FROM meta" % ", ".join(name for _, name in fields))
    row = dict(zip([name for _, name in fields], cursor.fetchall()[0]), **changes)
    out = b""
    for kind, name in fields:
        value = row[name]
        if kind == "u64":
            value &= (1 << 64) - 1
        out += value if isinstance(value, bytes) else struct.pack(types[kind], value)
    sets = ", ".join("%s = :%s" % (name, name) for _, name in fields)
    db.execute("UPDATE meta SET %s, crc = :crc" % sets,
               dict(row, crc=crc32c(out, crc32c(b"meta"))))


# -- looking at a folder ---------------------------------------------------------------------------

@pytest.mark.when(group="main")
def test_check_healthy(t):
    """--check-data: healthy, copied, none."""
    def look(data, before):
        out = check(t, data, 0, "a stopped server's folder",
                    ["state file: index 0x", "nodes", "digest", "log: log-", "all is well"])
        t.ok("%d nodes" % len(before) in out, "%d nodes in %r" % (len(before), out))
        with copied(data) as copy:
            again = check(t, copy, 0, "a copy", ["all is well"])
            t.eq(again, out, "a copy's report is the original's")
            for root, folders, names in os.walk(copy):
                for name in folders + names:
                    os.chmod(os.path.join(root, name), 0o555)
            check(t, copy, 0, "a copy that nobody may write to", ["all is well"])
    with_folder(t, BUSY, look, recycle=2)
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        t.eq(run("--check-data", os.path.join(folder, "none"))[0], 2, "no folder")
        t.eq(run("--dump-data", os.path.join(folder, "none"))[0], 2, "no folder to dump")
        check(t, folder, 2, "an empty folder")
        os.mkdir(os.path.join(folder, "log"))
        check(t, folder, 2, "an empty log")


@pytest.mark.when(group="main")
def test_check_running(t):
    """--check-data, --dump-data: of a running server.

    Of a folder in use nothing can be said: neither that it is well nor that it is damaged."""
    for settings in (BUSY, LAZY):
        with t.server(settings) as s:
            with s.client(timeout=LONG) as c:
                plant(c)
                if settings is BUSY:
                    wait_until(lambda: metric(s, "zk_pando_state_index") > 0, "a state file")
                for option in ("--check-data", "--dump-data"):
                    status, out, err = run(option, s.data)
                    t.eq(status, 2, "%s of a running server's folder: %r %r"
                         % (option, out[-300:], err[-300:]))
                    t.ok("stop" in out + err, "%s: what to do: %r %r" % (option, out[-300:],
                                                                         err[-300:]))
                t.eq(c.err("create", "/on"), OK, "the server goes on")
            t.eq(s.terminate(PATIENCE), 0, "status")


@pytest.mark.parametrize("recycles", [
    pytest.param(False, id="--dump-data: all of it, in JSON"),
    pytest.param(True, id="--dump-data: behind segments that are gone"),
])
@pytest.mark.when(group="main")
def test_dump(t, recycles):
    def look(data, before):
        files = every_file(data)
        status, out, err = run("--dump-data", data)
        t.eq((status, err), (0, ""), "--dump-data")
        t.eq(every_file(data), files, "--dump-data leaves every byte as it was")
        rows = {"meta": [], "nodes": [], "acls": [], "sessions": [], "clock": [], "log": []}
        for line in out.splitlines():
            try:
                value = json.loads(line)
            except ValueError:
                t.fail("no JSON: %r" % line[:300])
                continue
            rows[value.get("table", "log")].append(value)
        nodes = {row["id"]: row for row in rows["nodes"]}
        t.eq(len(rows["meta"]), 1, "meta rows")
        t.eq(len(nodes), len(before), "nodes")
        t.ok(not any("damaged" in row for row in nodes.values()), "none is damaged")

        def path_of(row):
            return "" if row["parent"] == 0 else path_of(nodes[row["parent"]]) + "/" + row["name"]
        for row in nodes.values():
            path = path_of(row) or "/"
            node = before[path]
            data_of = row["data"] if "data" in row else base64.b64decode(row["data_base64"])
            data_of = data_of.encode() if isinstance(data_of, str) else data_of
            t.eq((data_of, row["version"], row["mzxid"], row["cversion"], row["owner"]),
                 (node[0], node[1].version, node[1].mzxid, node[1].cversion, node[1].owner),
                 "what the dump has of %s" % path)
        entries = [row for row in rows["log"] if row["log"] == "entry"]
        indexes = [row["index"] for row in entries]
        t.eq(indexes, list(range(indexes[0], indexes[0] + len(indexes))), "every entry of the log")
        t.eq(indexes[0] == 1, not recycles, "the log's beginning")
        t.ok(not any("undecodable" in row["record"] for row in entries), "all are decoded")
        t.ok(any("later-7" in row["record"] for row in entries), "a create in the log's lines")
        t.ok(all("term" in row for row in rows["log"]), "terms")
    if recycles:
        with_folder(t, BUSY, look, recycle=3)
    else:
        with_folder(t, dict(BUSY, logRetainBytes=1 << 30), look)


@pytest.mark.when(group="main")
def test_dump_damaged(t):
    """--dump-data: of a damaged folder."""
    def damaged(data, before):
        path = log_files(data)[0]
        some = [b for b in batches(path) if b.count][3]
        flip(path, some.records + 30)
        with database(os.path.join(data, "state.db")) as db:
            db.execute("UPDATE nodes SET version = 99 WHERE name = 'private'")
        status, out, err = run("--dump-data", data)
        t.eq(status, 1, "--dump-data of a damaged folder")
        t.ok("DAMAGED" in err and os.path.basename(path) in err, "it says so: %r" % err)
        rows = [json.loads(line) for line in out.splitlines()]
        t.eq([row["name"] for row in rows if row.get("damaged")], ["private"], "the damaged row")
    with_folder(t, BUSY, damaged)


def page_examples():
    """(statement, answer) of each example in formats.md."""
    with open(PAGE, encoding="utf-8") as f:
        page = f.read()
    for block in re.findall(r"^```\n(sqlite>.*?)^```", page, re.M | re.S):
        statement, _, answer = block.partition(";\n")
        statement = re.sub(r"^(sqlite>|   \.\.\.>) ?", "", statement, flags=re.M)
        yield statement, answer.splitlines()


@pytest.mark.when(group="main")
def test_sql_of_the_page(t):
    """formats.md: its SQL."""
    with t.server(BUSY) as s:
        with s.client(timeout=LONG) as c:
            c.must("create", "/app", b"hello")
            c.must("create", "/app/config", b"x" * 1000)
            c.must("create", "/app/locks")
            for _ in range(2):
                c.must("create", "/app/locks/lock-", b"", flags=SEQUENTIAL | EPHEMERAL)
        t.eq(s.terminate(PATIENCE), 0, "status")
        examples = list(page_examples())
        t.ok(len(examples) >= 4, "%d examples in formats.md" % len(examples))
        before = every_file(s.data)
        for statement, answer in examples:
            with copied(s.data) as copy:
                path = os.path.join(copy, "state.db")
                with database(path) as db:
                    got = ["|".join("" if v is None else str(v) for v in row)
                           for row in db.execute(statement)]
                t.eq(got, answer, "the answer to %r" % statement)
                if shutil.which("sqlite3"):
                    done = subprocess.run(["sqlite3", path, statement], stdout=subprocess.PIPE,
                                          check=True)
                    t.eq(done.stdout.decode().splitlines(), answer, "the shell's to %r" % statement)
                started = run("--check-data", copy)
                t.eq(started[0], 0, "it is well afterwards: %r" % (started,))
        t.eq(every_file(s.data), before, "the original is as it was")


# -- a full disk -----------------------------------------------------------------------------------

def refuses(c, path):
    return c.err("create", path, b"x") == SYSTEMERROR


def goes_on(t, s, c, what):
    """What a full disk must not stop."""
    t.eq(c.err("ping"), OK, "%s: a ping" % what)
    t.eq(c.err("get", "/app"), OK, "%s: a read" % what)
    t.eq(c.err("delete", "/none"), NONODE, "%s: a delete of nothing" % what)
    with s.client(timeout=LONG) as other:
        t.ok(other.session.id != 0, "%s: a new session" % what)
        t.eq(other.err("get", "/app"), OK, "%s: which reads" % what)
        t.eq(other.call("close").err, OK, "%s: and is closed" % what)


@pytest.mark.parametrize("leave", [
    pytest.param(MIB, id="full: a ballast, up to the reserve"),
    pytest.param(0, id="full: a ballast takes all there is"),
])
@pytest.mark.when(group="full")
def test_full_by_ballast(t, leave):
    settings = dict(BUSY)
    with small_disk(40) as disk, t.server(settings, folder=disk) as s:
        old = s.client(timeout=LONG)
        old.must("create", "/app", b"here")
        for n in range(50):
            old.must("create", "/app/n%d" % n, b"%d" % n)
        old.must("create", "/mine", b"", flags=EPHEMERAL)
        wait_until(lambda: metric(s, "zk_pando_log_spares") > 0, "a spare segment")
        acked = {"/app/n%d" % n for n in range(50)}
        ballast = take_room(disk, leave)

        def full():
            path = "/app/m%d" % len(acked)
            reply = old.call("create", path, b"x")
            if reply.err == OK:
                acked.add(path)
            return reply.err == SYSTEMERROR
        wait_until(full, "creates to be refused")
        t.ok(s.output.wait_line(lambda line: "nearly full" in line and "free up space in" in line,
                                PATIENCE), "a line in the log: %r" % s.stderr())
        t.eq(metric(s, "zk_pando_disk_full"), 1, "zk_pando_disk_full")
        t.ok(metric(s, "zk_pando_growth_refused") > 0, "zk_pando_growth_refused")
        t.eq(old.err("set", "/app", b"x"), SYSTEMERROR, "a set")
        t.eq(old.err("set_acl", "/app", zkwire.acl_world(READ)), SYSTEMERROR, "an ACL")
        t.eq(old.call("multi", [("create", "/app/x"), ("delete", "/app/n0")]).err, SYSTEMERROR,
             "a multi with a create")
        goes_on(t, s, old, "full")
        for n in range(10):
            t.eq(old.err("delete", "/app/n%d" % n), OK, "a delete")
            acked.discard("/app/n%d" % n)
        t.eq(old.call("multi", [("delete", "/app/n10"), ("delete", "/app/n11")]).err, OK,
             "a multi of deletes")
        acked -= {"/app/n10", "/app/n11"}
        before = snapshot(s)
        t.eq({path for path in before if path.startswith("/app/")}, acked, "what was acknowledged")
        for orderly in (False, True, False):
            if orderly:
                t.eq(s.terminate(PATIENCE), 0, "an orderly end on the full disk")
            else:
                s.kill9()
            check(t, s.data, 0, "on the full disk", ["all is well"])
            if leave == 0:  # nor is there room for the process's id in the lock
                os.truncate(os.path.join(s.data, "lock"), 0)
                take_room(disk, 0)
            s.start()
            same_tree(t, snapshot(s), before, "a restart on the full disk")
        old.drop()
        old = s.client(timeout=LONG, session=old.session.id, password=old.session.password)
        t.ok(old.session.id != 0, "the session lives")
        wait_until(lambda: refuses(old, "/app/y") or old.err("delete", "/app/y") != OK,
                   "creates to be refused again")
        goes_on(t, s, old, "full, after restarts")
        os.unlink(ballast)
        wait_until(lambda: old.err("create", "/back") in (OK, zkwire.NODEEXISTS),
                   "service to return by itself")
        t.ok(s.output.wait_line(lambda line: "enough free space again" in line, PATIENCE),
             "a line in the log")
        t.eq(metric(s, "zk_pando_disk_full"), 0, "zk_pando_disk_full")
        t.eq(old.err("set", "/app", b"again"), OK, "a set")
        # The disk is small: it may be nearly full again while it is written to at full speed.
        recycled(t, s, 3, {OK, SYSTEMERROR})
        before = snapshot(s)
        s.restart()
        same_tree(t, snapshot(s), before, "at the end")


@pytest.mark.parametrize("size, at_once", [
    pytest.param(4000, 1, id="full: the tree fills the disk, deletes make room"),
    pytest.param(8000, 32, id="full: the tree fills the disk at full speed"),
])
@pytest.mark.when(group="full")
def test_full_by_writes(t, size, at_once):
    """The tree itself fills the disk. Deletes make room."""
    settings = dict(BUSY, logRetainBytes=0, diskReserveBytes=12 * MIB)
    with small_disk(64) as disk, t.server(settings, folder=disk) as s:
        c = s.client(timeout=LONG)
        c.must("create", "/app")
        made, refusals = [], 0
        while refusals < 50:
            paths = ["/app/f%06d" % (len(made) + n) for n in range(at_once)]
            c.send_bytes(b"".join(c.encode("create", path, b"f" * size) for path in paths))
            for path in paths:
                err = c.recv(PATIENCE).err
                if err == OK:
                    made.append(path)
                else:
                    t.eq(err, SYSTEMERROR, "the error")
                    refusals += 1
            if not t.ok(room(disk) > 0 and len(made) < 64 * MIB // size, "refused in time"):
                return
        print("# %d nodes of %d bytes made, %d bytes of the disk are left"
              % (len(made), size, room(disk)))
        goes_on(t, s, c, "filled")
        s.kill9()
        check(t, s.data, 0, "filled", ["all is well"])
        s.start()
        there = set(snapshot(s))
        t.eq([path for path in made if path not in there], [], "acknowledged and lost")
        made = sorted(path for path in there if path.startswith("/app/"))
        c.drop()
        c = s.client(timeout=LONG)
        half = made[:len(made) // 2]
        c.send_bytes(b"".join(c.encode("delete", path) for path in half))
        t.eq({c.recv().err for _ in half}, {OK}, "deletes")
        try:
            wait_until(lambda: c.err("create", "/back") in (OK, zkwire.NODEEXISTS),
                       "service to return after deletes", patience=PATIENCE)
        except TimeoutError:
            t.fail("half of the nodes are deleted and creates are still refused: free %d, state %d, "
                   "wal %d, log %d, spares %d" % tuple([room(disk)] + [metric(s, name) for name in (
                       "zk_pando_state_bytes", "zk_pando_state_wal_bytes", "zk_pando_log_bytes",
                       "zk_pando_log_spares")]))
        # The room of the deleted is there once their transaction is, and it may take several: refusals in between
        # are as they should be, as long as they end by themselves.
        for n in range(len(half) // 8):
            wait_until(lambda path="/app/again%d" % n: c.err("create", path, b"a" * size) in (OK, zkwire.NODEEXISTS),
                       "room for what was deleted, %d of %d" % (n, len(half) // 8), patience=PATIENCE)
        before = snapshot(s)
        s.restart()
        same_tree(t, snapshot(s), before, "at the end")


@pytest.mark.when(group="full")
def test_full_by_sets(t):
    """Full: full and not full, while clients write.

    Clients that do not stop writing on a disk that another program fills and clears."""
    with small_disk(40) as disk, t.server(dict(BUSY, logRetainBytes=0), folder=disk) as s:
        c = s.client(timeout=LONG)
        paths = ["/n%d" % n for n in range(20)]
        for path in paths:
            c.must("create", path)
        value = {path: b"" for path in paths}
        for turn in range(3):
            ballast = take_room(disk, 0 if turn % 2 else MIB)
            codes = set()

            def sets(want):
                for path in paths:
                    data = os.urandom(4) * 5000
                    err = c.err("set", path, data)
                    codes.add(err)
                    if err == OK:
                        value[path] = data
                return want in codes
            wait_until(lambda: sets(SYSTEMERROR), "sets to be refused")
            t.ok(codes <= {OK, SYSTEMERROR}, "errors %r" % codes)
            if turn == 1:
                s.restart()
                c.drop()
                c = s.client(timeout=LONG)
            t.eq([path for path in paths if c.must("get", path)[0] != value[path]], [],
                 "acknowledged sets")
            os.unlink(ballast)
            codes.clear()
            wait_until(lambda: codes.clear() or sets(OK), "sets to be taken again")


@pytest.mark.when(group="full")
def test_full_before_start(t):
    """A new server, and one with a tree, on a disk that is full already."""
    with small_disk(16) as disk:
        ballast = take_room(disk, 0)
        data = os.path.join(disk, "data")
        status, _, err = run(*serve_options(data, BUSY))
        t.eq(status, 1, "no room for a new folder: %r" % err)
        t.ok("No space left" in err, "why: %r" % err)
        os.unlink(ballast)
        with t.server(BUSY, folder=disk) as s:
            with s.client() as c:
                c.must("create", "/app", b"1")


# -- a disk that fails -----------------------------------------------------------------------------

FAULTS = [
    ("a write of the log", "write /log/log- 5", "Input/output error"),
    ("a sync of the log", "sync /log/log- 5", "Input/output error"),
    ("a sync of the log, for want of room", "sync /log/log- 28", "No space left"),
    ("a write of the WAL", "write state.db-wal 5", "Input/output error"),
    ("a sync of the WAL", "sync state.db-wal 5", "Input/output error"),
    ("a write of the state file", "write state.db$ 5", "Input/output error"),
    ("a sync of the state file", "sync state.db$ 5", "Input/output error"),
]


@pytest.mark.when(group="errors")
@pytest.mark.parametrize("what, fault, text", FAULTS, ids=[fault[0] for fault in FAULTS])
def test_disk_error(t, what, fault, text):
    module = built.FAULTY_DISK
    with tempfile.TemporaryDirectory(prefix="pando-test-") as away:
        control = os.path.join(away, "control")
        env = dict(os.environ, LD_PRELOAD=module, PANDO_FAULTS=control)
        env["ASAN_OPTIONS"] = env.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        with t.server(BUSY, start=False) as s:
            spawn(s, env)
            with s.client(timeout=LONG) as c:
                plant(c)
                c.must("create", "/big")
                acked = []
                n = 0
                pour(c, 20, 60000)
                with open(control + ".new", "w", encoding="utf-8") as f:
                    f.write(fault)
                os.rename(control + ".new", control)
                deadline = time.monotonic() + PATIENCE
                with contextlib.suppress(Closed, OSError):
                    while t.ok(time.monotonic() < deadline, "the server ends after %s" % what):
                        # The state file has to come to its turn, and to be checkpointed: that takes as long as it
                        # takes, and the tree may not grow for ever.
                        kind = "create" if n < 100 else "set"
                        paths = ["/n%d" % (n % 100), "/m%d" % (n % 100)]
                        for path in paths:
                            c.send(kind, path, os.urandom(1000) * 60)
                        for path in paths:
                            if c.recv().err == OK and kind == "create":
                                acked.append(path)
                        n += 1
            t.eq(s.wait(PATIENCE), 1, "status")
            last = [line for line in s.output.lines if line][-1]
            t.ok("pandod exiting" in last and text in last, "the last line: %r" % last)
            t.ok("log-" in last or "state.db" in last, "names the file: %r" % last)
            s.output = None
            check(t, s.data, 0, what, ["all is well"])
            s.start()
            tree = snapshot(s)
            t.eq([path for path in acked if path not in tree], [], "acknowledged and lost")
            with s.client() as c:
                t.eq(c.err("create", "/after"), OK, "a write")
            s.restart()
            t.ok("/after" in snapshot(s), "and it is there")


@pytest.mark.when(group="errors")
def test_read_error(t):
    """What cannot be read is not damage, and not empty either."""
    with t.server(BUSY) as s, tempfile.TemporaryDirectory(prefix="pando-test-") as away:
        with s.client(timeout=LONG) as c:
            plant(c)
        t.eq(s.terminate(PATIENCE), 0, "status")
        control = os.path.join(away, "control")
        env = dict(os.environ, LD_PRELOAD=built.FAULTY_DISK, PANDO_FAULTS=control)
        env["ASAN_OPTIONS"] = env.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        for name in ("/log/log-", "state.db$", "state.db-wal"):
            with open(control, "w", encoding="utf-8") as f:
                f.write("read %s 5" % name)
            refused(t, s.data, "a read of " + name, ["Input/output error", name.strip("$")],
                    checked=None, env=env)
            status, out, err = run("--check-data", s.data, env=env)
            t.eq(status, 2, "--check-data, a read of %s: %r %r" % (name, out, err))
        s.start()


# -- owners and permissions ------------------------------------------------------------------------

@pytest.mark.when(group="main")
def test_owners(t):
    """Owners and permissions.

    As another user, which only root can try."""
    if os.geteuid() != 0:
        t.skip("not root: owners are not tried")
    with t.server(BUSY) as s:
        with s.client(timeout=LONG) as c:
            plant(c)
        t.eq(s.terminate(PATIENCE), 0, "status")
        os.chmod(s.folder, 0o755)
        nobody = {"user": 65534, "group": 65534, "extra_groups": [], "cwd": "/",
                  "executable": shutil.copy(pandotest.Pandod.path, s.folder)}

        def start_as_nobody(what, texts):
            status, _, err = run(*serve_options(s.data, BUSY), **nobody)
            t.eq(status, 1, "%s: status (%r)" % (what, err))
            t.ok("serving" not in err, "%s: it did not serve" % what)
            for text in texts:
                t.ok(text in err, "%s: %r in %r" % (what, text, err))

        def own(path, uid):
            os.chown(os.path.join(s.data, path), uid, uid)
        start_as_nobody("root's folder", [s.data, "writable for user 65534"])
        done = run("--check-data", s.data, **nobody)
        t.eq(done[0], 2, "--check-data of what cannot be read: %r" % (done,))
        own("", 65534)
        elsewhere = os.path.join(s.folder, "elsewhere")
        os.mkdir(elsewhere)
        _, _, err = run(*serve_options(s.data, dict(BUSY, dataLogDir=elsewhere)), **nobody)
        t.ok(elsewhere + ": Permission denied" in err and "dataLogDir" in err, "root's folder for the log: %r" % err)
        start_as_nobody("root's lock", [s.data + "/lock", "Permission denied"])
        own("lock", 65534)
        start_as_nobody("root's state.db", [s.data + "/state.db", "ermission"])
        own("state.db", 65534)
        start_as_nobody("root's state.db-wal", ["state.db-wal", "ermission"])
        own("state.db-wal", 65534)
        start_as_nobody("root's log folder", ["/log", "ermission"])
        own("log", 65534)
        start_as_nobody("root's log files", ["/log/", "Permission denied"])
        check(t, s.data, 0, "nothing is lost by that", ["all is well"])
        s.start()
        t.eq(len([p for p in snapshot(s) if p.startswith("/seq/")]), 4, "the tree")


@pytest.mark.when(group="full")
def test_read_only_disk(t):
    """read-only: a filesystem."""
    with small_disk(40) as disk:
        with t.server(BUSY, folder=disk) as s:
            with s.client(timeout=LONG) as c:
                plant(c)
            t.eq(s.terminate(PATIENCE), 0, "status")
            before = every_file(s.data)
            subprocess.run(["mount", "-o", "remount,ro", disk], check=True)
            try:
                refused(t, s.data, "a read-only filesystem", [s.data, "Read-only file system"],
                        checked=0)
                check(t, s.data, 0, "a read-only filesystem", ["all is well"])
                t.eq(run("--dump-data", s.data)[0], 0, "--dump-data")
                t.eq(every_file(s.data), before, "files")
            finally:
                subprocess.run(["mount", "-o", "remount,rw", disk], check=True)
            s.start()


@pytest.mark.when(group="long")
def test_size_at_full_speed(t):
    at_full_speed(t, t.options.seconds, 1000, 5000)
