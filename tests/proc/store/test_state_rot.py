"""The disk changes what the state file has while pandod runs: it ends before that leads new rows astray."""

import contextlib
import os
import sqlite3
import struct

import pytest

from datadir import BUSY, LONG, PATIENCE, check, database, patch, recycled
from zkwire import Closed

pytestmark = pytest.mark.no_asan


def written_until_it_ends(t, s, paths, size, at_once, meanwhile=None):
    """Sets them all, round and round, while the server lives: the round that was acknowledged last for each."""
    acked = dict.fromkeys(paths, b"")
    with contextlib.suppress(Closed, OSError), s.client(timeout=LONG) as c:
        for turn in range(30):
            data = b"%02d" % turn + b"x" * size
            for n in range(0, len(paths), at_once):
                c.must("multi", [("set", path, data) for path in paths[n:n + at_once]])
                acked.update(dict.fromkeys(paths[n:n + at_once], data))
            if meanwhile:
                meanwhile()
        t.fail("the server goes on")
        s.kill9()
        return acked
    t.eq(s.wait(PATIENCE), 1, "status")
    return acked


def nothing_lost(t, s, acked):
    """What was not acknowledged may be there too."""
    with s.client(timeout=LONG) as c:
        t.eq([path for path in acked if c.must("get", path)[0] < acked[path]], [], "acknowledged and lost")


def test_rot_underneath(t):
    """Rot: of pages that lead to others, while the server runs.

    Pages that lead to others change after they were checked: no row is put where they lead."""
    with t.server(BUSY) as s:
        paths = ["/many/%d" % n for n in range(12000)]  # with their data more than SQLite keeps in memory
        with s.client(timeout=LONG) as c:
            c.must("create", "/many")
            for n in range(0, len(paths), 100):
                c.must("multi", [("create", path, b"-" * 902) for path in paths[n:n + 100]])
        t.eq(s.terminate(PATIENCE), 0, "status")
        path = os.path.join(s.data, "state.db")
        with database(path) as db:
            root = db.execute("SELECT rootpage FROM sqlite_master WHERE name = 'nodes'").fetchone()[0]
        with open(path, "rb") as f:
            pages = f.read()
        s.start()
        recycled(t, s, 2)  # so it has checked the pages, and written; and the log has forgotten the nodes
        root = pages[(root - 1) * 4096:root * 4096]
        inner = 0
        for cell in struct.unpack_from(">%dH" % struct.unpack_from(">H", root, 3), root, 12):
            at = (struct.unpack_from(">I", root, cell)[0] - 1) * 4096
            if pages[at] == 5:  # it leads to other pages itself
                patch(path, at + struct.unpack_from(">H", pages, at + 12)[0] + 4, b"\x01")  # the highest id below it
                inner += 1
        t.ok(inner > 1, "%d pages between the root and the rows" % inner)
        acked = written_until_it_ends(t, s, paths, 900, 100)
        last = [line for line in s.stderr().splitlines() if line][-1]
        for text in ("pandod exiting", "state.db: data at byte", "nothing has been written since", "--check-data"):
            t.ok(text in last, "%r in the last line: %r" % (text, last))
        check(t, s.data, 1, "damaged", ["out of order", "nothing is lost", "VACUUM"])
        with contextlib.closing(sqlite3.connect(path)) as db:
            db.execute("VACUUM")
        check(t, s.data, 0, "mended", ["all is well"])
        s.start()
        nothing_lost(t, s, acked)
        t.eq(s.terminate(PATIENCE), 0, "status")


def test_rot_in_wal(t):
    """Rot: in the WAL, while the server runs.

    The WAL changes before it is in the state file: none of it gets there, and the next start has it from the log."""
    with t.server(BUSY) as s:
        paths = ["/n%d" % n for n in range(100)]
        with s.client(timeout=LONG) as c:
            for path in paths:
                c.must("create", path)

        def rot():  # it may be written anew before it is read
            patch(os.path.join(s.data, "state.db-wal"), 32 + 24 + 2000, os.urandom(8))
        acked = written_until_it_ends(t, s, paths, 20000, 5, rot)
        last = [line for line in s.stderr().splitlines() if line][-1]
        for text in ("pandod exiting", "state.db-wal: data at byte", "nothing is lost"):
            t.ok(text in last, "%r in the last line: %r" % (text, last))
        s.start()
        nothing_lost(t, s, acked)
        t.eq(s.terminate(PATIENCE), 0, "status")
        check(t, s.data, 0, "afterwards", ["all is well"])
