"""pando history purge: the values leave every member's files, and their authors stay."""

import contextlib
import ctypes
import json
import os
import pathlib
import shutil
import sqlite3
import tempfile

import pytest

import history_wire as hw
import zkwire
from command import PATIENCE, expect, pando
from ensemble import Ensemble
from pandotest import metric, wait_until

pytestmark = pytest.mark.quick

SUPER = ("--auth", "digest:super:test")
SETTINGS = {"DigestAuthenticationProvider.superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU="}
PURGE, LIST, MOST_PURGES = 1083, "/zookeeper/purges", 256
FAILED, CONFLICT, NOT_ALLOWED, NO_HISTORY = 1, 5, 7, 12
ZSTD = ctypes.CDLL("libzstd.so.1")
ZSTD.ZSTD_getFrameContentSize.restype = ctypes.c_uint64


def decompress(frame):
    size = ZSTD.ZSTD_getFrameContentSize(frame, ctypes.c_size_t(len(frame)))
    out = ctypes.create_string_buffer(size)
    assert ZSTD.ZSTD_decompress(out, ctypes.c_size_t(size), frame, ctypes.c_size_t(len(frame))) == size
    return out.raw


def traces(server, values):
    """How many of the values are anywhere in the history, and in its blocks or values file. It kills the server."""
    with server.client() as client:
        client.must("sync", "/")
        zxid = hw.status(client).newest_zxid
        wait_until(lambda: metric(server, "zk_pando_history_zxid") >= zxid, "a commit", PATIENCE)
    server.kill9()
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        files = [pathlib.Path(shutil.copy(path, folder)) for path in pathlib.Path(server.data).glob("history*")]
        raw = b"".join(path.read_bytes() for path in files)
        with contextlib.closing(sqlite3.connect(os.path.join(folder, "history.db"))) as db:
            blocks = b"".join(decompress(body) for body, in db.execute("SELECT body FROM blocks"))
        blocks += b"".join(path.read_bytes() for path in files if path.name == "history.db-values")
    server.start()
    # Random bytes seldom compress, so they show in freed pages too. A page's end may cut them in two.
    return tuple(sum(value[:16] in found or value[-16:] in found for value in values)
                 for found in (raw + blocks, blocks))


def leak(server, root, count=6):
    """Writes secrets, large and small, below root, and replaces or deletes them. Returns them and a zxid."""
    values = [os.urandom(20000 if number % 2 else 2000) for number in range(count)]
    with server.client() as client:
        client.must("auth", "digest", b"ann:secret")
        client.must("create", root, values[0])
        client.must("create", root + "/key", values[1])
        for value in values[2:]:
            zxid = client.call("set", root + "/key", value).zxid
        client.must("delete", root + "/key")
        client.must("set", root, b"rotated")
    return values, zxid


def purge(server, path):
    return pando(server, *SUPER, "history", "purge", path)


def audit_line(server, **wanted):
    def found():
        text = "".join(log.read_text() for log in sorted(pathlib.Path(server.folder, "audit").glob("audit*.log")))
        return [line for line in map(json.loads, text.split("\n")[:-1]) if wanted.items() <= line.items()]
    return wait_until(found, f"an audit line with {wanted}", PATIENCE)[0]


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS, start=False) as server:
        key = pathlib.Path(server.folder, "audit.key")
        key.touch(0o600)
        key.write_text(os.urandom(32).hex(), encoding="ascii")
        server.settings.update({"audit.enable": "true", "audit.keyFile": str(key),
                                "audit.dir": os.path.join(server.folder, "audit")})
        server.start()
        yield server


def test_erases_values_and_keeps_authors(t, server):
    expect(t, pando(server, "create", "/app"), 0)
    values, _ = leak(server, "/app/db")
    others, zxid = leak(server, "/app/dbx")
    t.eq(traces(server, values), (6, 6), "before the purge")
    expect(t, pando(server, "history", "purge", "/app/db"), NOT_ALLOWED, "only the super user")
    t.eq(audit_line(server, operation="purgeHistory", event="denied")["reason"], "super_user_only", "the refusal")
    expect(t, purge(server, "/app/db"), 0, "purged /app/db", "the log and the state file", "backups", "quarantined",
           "the configuration's own history", "clients can no longer read")
    line = audit_line(server, operation="purgeHistory", event="admin")
    t.eq((line["znode"], line["ip"]), ("/app/db", "127.0.0.1"), "the audit log")
    t.eq((traces(server, values), traces(server, others)), ((0, 0), (6, 6)), "after it, there and in a sibling")

    shown = expect(t, pando(server, "log", "-r", "-v", "/app/db"), 0)
    t.eq((shown.count("digest:ann"), shown.count("(data purged")), (8, 8), "every change, with its author")
    expect(t, pando(server, "why", "/app/db/key"), 0, "does not exist", "digest:ann")
    expect(t, pando(server, *SUPER, "history", "status"), 0, "in /app/db", "purged")
    status, text = pando(server, "get", "--at", zxid, "/app/db")
    t.ok(status != 0 and "purged" in text, f"a past value: {status}, {text}")

    expect(t, pando(server, "set", "/app/db", "later"), 0)
    status, text = pando(server, "restore", "--at", zxid, "/app")
    t.ok(status != 0 and "/app/db" in text.replace("/app/dbx", ""), f"a restore lists the path: {status}, {text}")
    with server.client() as client:
        t.eq([client.must("get", path)[0] for path in ("/app/db", "/app/dbx/key")], [b"later", others[-1]],
             "it leaves that path, and restores the rest")
        t.eq(hw.changes(client, "/app/db").changes[-1].after, b"later", "later changes have their values")
    expect(t, pando(server, "dump", "/"), 0)


def test_a_move_from_a_purged_path_is_kept(t, server):
    """Another client's move, which has no record."""
    with server.client() as client:
        at = client.call("multi", [("create", "/m", b""), ("create", "/m/old", b"v")]).zxid
        client.must("create", "/m/new", b"v")
        client.must("delete", "/m/old")
        expect(t, purge(server, "/m/old"), 0)
        for words in ("undo", "-y", "--since"), ("restore", "--at"), ("restore", "--by", "ip:127.0.0.1", "--at"):
            expect(t, pando(server, *words, at, "/m"), CONFLICT, "/m/old", "moved")
            t.eq(client.must("children", "/m"), ["new"], "nothing is written")
        expect(t, pando(server, "restore", "--skip-conflicts", "--at", at, "/m"), NO_HISTORY, "1 write")


def test_only_a_purge_writes_the_list(t, server):
    with server.client() as client:
        t.eq(client.err("get", LIST), zkwire.NOAUTH, "reading it")
        client.must("auth", "digest", b"super:test")
        t.eq([client.err("set", LIST, b""), client.err("delete", LIST), client.err("create", LIST + "/x")],
             [zkwire.NOAUTH] * 3, "the super user's writes")
        t.eq([client.call_raw(PURGE, zkwire.text(path)).err for path in ("", "app", "/a/", "/" + "a" * 256)],
             [zkwire.BADARGUMENTS] * 4, "bad paths")


def test_a_replay_brings_nothing_back(t):
    with t.server({**SETTINGS, "stateIntervalMs": 600000}) as server:
        with server.client() as client:
            t.eq(client.err("create", LIST), zkwire.NOAUTH, "a client cannot create the list")
        values, _ = leak(server, "/a")
        others, _ = leak(server, "/b")
        expect(t, purge(server, "/a"), 0)
        server.kill9()
        for path in pathlib.Path(server.data).glob("history*"):
            path.unlink()
        server.start()
        t.eq((traces(server, values), traces(server, others)), ((0, 0), (6, 6)), "only the others are recorded again")


def test_pruned_and_thinned_values_go_too(t):
    with t.server({**SETTINGS, "history.maxBytes": "4m"}) as server:
        values = [value for number in range(8) for value in leak(server, f"/n{number}", 60)[0]]
        t.ok(traces(server, values)[0] > 0, "some are there")
        expect(t, purge(server, "/"), 0)
        t.eq(traces(server, values), (0, 0), "none is")
        expect(t, pando(server, "why", "/n7/key"), 0, "digest:ann")


def test_a_member_that_missed_too_many(t):
    with t.server(SETTINGS) as server:
        values, _ = leak(server, "/a")
        t.eq(traces(server, values), (6, 6), "before")
        server.terminate()
        server.settings["history.enable"] = "false"
        server.start()
        with server.client() as client:
            client.must("auth", "digest", b"super:test")
            sizes = []
            for path in ["/a"] + [f"/p{number:03}" for number in range(MOST_PURGES + 10)]:
                t.eq(client.call_raw(PURGE, zkwire.text(path)).err, 0, "a purge")
                sizes.append(client.must("exists", LIST).data_length)
        t.eq(sizes[-1], sizes[-5], "the list has stopped growing")
        server.terminate()
        del server.settings["history.enable"]
        server.start()
        t.eq(traces(server, values), (0, 0), "a purge that the list has dropped")


def test_reaches_every_member(t):
    settings = {**SETTINGS, "logSegmentBytes": 1200000, "jute.maxbuffer": 100000, "logRetainBytes": 0,
                "stateIntervalMs": 20}
    with Ensemble(t.server_class, settings=settings) as ensemble:
        for path, by_snapshot in ("/log", False), ("/snapshot", True):
            values, _ = leak(ensemble.wait_leader(), path)
            leader = ensemble.wait_leader()
            down = ensemble.others(leader)[0]
            t.eq(traces(down, values), (6, 6), "before")
            ensemble.wait_whole()
            down.terminate()
            expect(t, purge(leader, path), 0)
            with leader.client() as client:
                client.call("create", "/filler")
                enough = metric(leader, "zk_pando_log_recycled") + 5
                while by_snapshot and metric(leader, "zk_pando_log_recycled") < enough:
                    for _ in range(10):
                        client.must("set", "/filler", b"x" * 90000)
            down.start()
            ensemble.wait_whole()
            with down.client() as client:
                client.must("sync", "/")
                t.eq("snapshot" in [gap.reason for gap in hw.status(client).gaps], by_snapshot, "how it caught up")
            for member in ensemble:
                t.eq(traces(member, values), (0, 0), f"{path} at member {member.number}")
                ensemble.wait_whole()
