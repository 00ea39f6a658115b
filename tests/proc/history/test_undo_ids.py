"""Recorded commands, their undo by id, and what commands check before they write."""

import json
import os
import pathlib
import random
import re
import struct
import subprocess
import tempfile
from unittest import mock

import pytest

import built
import consul_cluster
import httpapi
import pandotest
import zkwire
from command import TOOL, Tool, environment, expect, pando
from interloper import Interloper

FAILED, USAGE, NO_NODE, CONFLICT, NOT_ALLOWED = 1, 2, 3, 5, 7
COMMAND, BAD_ARGUMENTS = 1084, -8


def changesets(tool, *words):
    return [json.loads(line) for line in tool.must("-o", "json", "history", *words).splitlines()]


def fill(client, top, count, size=1):
    client.must("create", top, b"top")
    for i in range(count):
        client.must("create", "%s/%d" % (top, i), random.Random(i).randbytes(size))


@pytest.fixture(scope="module")
def consul():
    return consul_cluster.Client()


@pytest.fixture(scope="module")
def server(t, consul):
    with httpapi.serve(t, {"unsafeNoFsync": "yes", "consulAddress": consul.address, "history.exclude": "/excluded",
                           "znode.container.checkIntervalMs": 100, "enforceQuota": "true"}) as server:
        yield server


@pytest.fixture(scope="module")
def client(server, consul):
    with server.client(timeout=600000) as client:
        server.consul = consul
        consul_cluster.wait_serving([server])
        yield client


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_a_restore_of_a_move_from_an_excluded_path(t, tool, client):
    tool.must("create", "-p", "/excluded/y")
    at = str(client.call("set", "/excluded/y", b"v").zxid)
    tool.must("mv", "/excluded/y", "/only")
    tool.fails(CONFLICT, "moved", "restore", "--force", "--at", at, "/")
    t.ok("moved" in tool.server.api.post("/history/restore/?force&at=" + at)["error"]["message"], "over HTTP")
    t.eq(tool.must("get", "/only"), "v", "the only copy")


def test_beside_a_producer(t, tool, client):
    fill(client, "/app", 0)
    client.must("create", "/app/rate", b"5")
    tool.must("set", "/app/rate", "5000")
    for i in range(44):
        client.must("create", "/app/order-%d" % i, b"x")
    said = tool.fails(USAGE, "not clear", "undo", "-y", "/app").decode()
    t.ok(said.index("set: changed /app/rate") < said.index("created 4"), "recorded commands come first: " + said)
    expect(t, tool.answering("y", "undo", "/app", choice=""), FAILED, "none was chosen")
    expect(t, tool.answering("y", "undo", "/app", choice="1"), 0, "undone with 1 write")
    t.eq((tool.must("get", "/app/rate"), tool.must("count", "/app")), ("5", "45\n"), "only the mistake is undone")
    subprocess.run(["sh", "-c", '"$0" set /app/order-1 done; true', TOOL], env=environment(tool.server), check=True)
    tool.fails(USAGE, "not clear", "undo", "-y", "/app")
    tool.must("--auth", "digest:app:secret", "set", "/app/order-2", "done")
    tool.fails(USAGE, "not clear", "undo", "-y", "/app")
    tool.must("--auth", "digest:app:secret", "undo", "-y", "/app")


def test_lines_of_a_shell(t, tool, client):
    fill(client, "/sh", 3)
    tool.must("shell", data=b"delete /sh/0\nset /sh/1 good\nset /sh/2 good\n")
    offered, = [changeset["command"] for changeset in tool.json("undo", "-n", "/sh")["earlierActs"]
                if changeset["verb"] == "delete"]
    tool.must("shell", data=b"cd /sh\n%s -y\n" % offered.encode())
    t.eq([tool.must(*words) for words in (("count", "/sh"), ("get", "/sh/1"), ("get", "/sh/2"))],
         ["3\n", "good", "good"], "the offered command can be pasted, and reverses one line")


def test_conflicts(t, tool, client):
    fill(client, "/c", 1)
    tool.must("cp", "-r", "/c", "/c2")
    copy = changesets(tool, "/c2")[0]["id"]
    client.must("create", "/c2/theirs", b"x")
    tool.fails(CONFLICT, "/c2, so nothing is written", "undo", "-y", copy)
    client.must("create", "/c/closed", b"", [(zkwire.ALL, "ip", "10.0.0.1")])
    tool.must("shell", data=b"set /c one\nset /c two\n")
    second, first = (changeset["id"] for changeset in changesets(tool, "-n", "2", "/c"))
    tool.fails(CONFLICT, "in conflict", "undo", "-y", first)
    for one in second, first, first:
        tool.must("undo", "-y", one)
    t.eq(tool.must("get", "/c"), "top", "from the newest to the oldest, whatever is below the node")
    for wrong, status in ("1-abcdef", NO_NODE), ("0xffffffff", NO_NODE), ("0x9..0x2", USAGE), ("1-abc", USAGE):
        tool.fails(status, wrong, "undo", "-y", wrong)


def test_an_emptied_container(t, tool, client):
    client.must("create_container", "/box", b"", zkwire.OPEN_ACL, zkwire.CONTAINER)
    client.must("create", "/box/x", b"v")
    tool.must("delete", "/box/x")
    pandotest.wait_until(lambda: client.call("exists", "/box").err, "its removal")
    tool.must("undo", "-y", changesets(tool, "/box")[0]["id"])
    t.eq(tool.must("get", "/box/x"), "v", "it comes back with its child")


def test_without_a_record(t, tool, client):
    fill(client, "/zk", 3)
    tool.fails(USAGE, "no command is recorded", "undo", "-y", "/zk")
    with tool.server.client() as other:
        for path in "/zk/0", "/zk/1", "/zk/2", "/zk":
            other.must("delete", path)
        fixed = changesets(tool, "/zk")[0]["id"]
        other.must("create", "/later", b"x")
    t.eq(tool.json("undo", "-n", fixed)["writes"], 4, "a range does not grow")
    expect(t, pando(tool.server, "undo", "-y", "/zk"), 0, "undone with 4 writes")
    for key in "app/db", "app2/db":
        tool.server.consul.put(key, b"v")
    tool.server.consul.request("DELETE", "/v1/kv/app?recurse")
    said = expect(t, pando(tool.server, "undo", "-y", "/consul/app"), 0, "  /consul/app2/db=")
    tool.must("undo", "-y", re.search(r"`pando undo (\S+)`", said)[1])
    t.eq([tool.must("get", "/consul/%s/db" % name) for name in ("app", "app2")], ["v", "v"], "the whole transaction")


def test_a_record_is_its_authors(t, tool, client):
    def announce(other, zxid, nonce, verb):
        return other.call_raw(COMMAND, struct.pack(">qIIi", zxid, nonce, 0, len(verb)) + verb).err

    fill(client, "/own", 2)
    tool.must("--auth", "digest:ann:secret", "delete", "/own/0")
    hers = changesets(tool, "/own")[0]["id"]
    with tool.server.client() as other:
        t.eq(announce(other, -1, 1, b"set /secret"), BAD_ARGUMENTS, "a verb holds no path")
        t.eq(announce(other, *(int(part, 16) for part in hers.split("-")), b"delete"), 0, "the same id")
        other.must("delete", "/own/1")
    t.eq([changeset["id"] == hers for changeset in changesets(tool, "-n", "2", "/own")], [False, True], "the list")
    t.eq([step["path"] for step in tool.json("undo", "-n", hers)["steps"]], ["/own/0"], "the undo")


def test_a_source_out_of_sight(t, tool, client):
    ann = "--auth", "digest:ann:secret"
    tool.must(*ann, "create", "/private", "", "auth::cdrwa")
    for source, target in ("/private/x", "/public"), ("/excluded/x", "/included"):
        tool.must(*ann, "create", "-p", source, "v", "world:anyone:cdrwa")
        tool.must(*ann, "mv", source, target)
        move, = changesets(tool, target)
        for word in move["id"], target:
            said = expect(t, pando(tool.server, "undo", "-y", word), NOT_ALLOWED, "nothing was changed")
            t.ok(source not in said + str(move), said)
        t.eq(tool.server.api.post("/history/undo/?id=" + move["id"]).status // 100, 4, "over HTTP")


def test_a_resumed_load(t, tool, client):
    fill(client, "/l", 5)
    pathlib.Path(tool.server.folder, "dump").write_text(tool.must("dump", "/l"))
    tool.must("quota", "set", "-N", "3", "/l")
    tool.must("delete", "-r", "/l")
    t.ok(tool.run("load", "dump")[0] != 0, "the first run stops")
    tool.must("quota", "delete", "/l")
    t.eq(tool.run("load", "--resume", "dump")[0], 0, "the second")
    t.eq(changesets(tool, "/l")[0]["created"], 6, "both are one command")


def test_a_copy_beside_a_writer(t, tool, client):
    fill(client, "/busy", 2)
    for words, status in (("cp", "-r", "/busy", "/copy"), 0), (("mv", "/busy", "/gone"), CONFLICT):
        with Interloper(tool.server, lambda: client.must("set", "/busy", b"later")) as link:
            expect(t, pando(link, *words), status)
    t.eq(tool.must("get", "/copy"), "top", "the copy is of one moment")


def test_half_of_a_move(t, tool, client):
    fill(client, "/old", 2)
    tool.must("mv", "/old", "/new")
    move = changesets(tool, "/new")[0]["id"]
    tool.fails(CONFLICT, "/new is not deleted", "undo", "-y", move, "/new")
    t.eq(tool.json("undo", "-n", move, "/old", "/new")["writes"], 6, "both paths")


def test_a_move_whose_source_is_taken(t, tool, client):
    fill(client, "/taken", 2)
    tool.must("mv", "/taken", "/away")
    move = changesets(tool, "/away")[0]["id"]
    tool.must("create", "-p", "/taken/0", "default")
    tool.fails(CONFLICT, "/away/0 is not deleted", "undo", "-y", "--skip-conflicts", move)
    t.eq(tool.server.api.post("/history/undo/?skip-conflicts&id=" + move).status // 100, 4, "over HTTP")
    tool.fails(0, "exist twice", "undo", "-y", "--skip-conflicts", move, "/taken")
    t.eq([tool.must("count", path) for path in ("/taken", "/away")], ["2\n", "2\n"], "after the remedy")


def test_a_move_out_of_a_keyspace(t, tool, client):
    tool.server.consul.put("out/deep/k", b"v")
    tool.must("mv", "/consul/out", "/out")
    tool.must("undo", "-y", "/out")
    t.eq(tool.must("get", "/consul/out/deep/k"), "v", "the key")


def test_a_resumed_copy(t, tool, client):
    fill(client, "/right", 300)
    client.must("multi", [("create", "/wrong", b"top"), ("create", "/wrong/0", b"other")])
    with Interloper(tool.server, lambda: client.must("set", "/right/1", b"later")) as link:
        expect(t, pando(link, "cp", "-r", "/right", "/resumed"), 0)
    tool.fails(CONFLICT, "differs from /wrong", "cp", "-r", "--resume", "/wrong", "/resumed")
    client.must("set", "/wrong/0", b"set after the copy")
    for verb in ("cp", "-r"), ("mv",):
        tool.fails(CONFLICT, "differs from /wrong/0", *verb, "--resume", "/wrong", "/resumed")
    tool.must("cp", "-r", "--resume", "/right", "/resumed")
    t.eq(tool.must("get", "/resumed/1"), "later", "a source that was set between the snapshot and its copy")
    t.eq(len(changesets(tool, "/resumed")), 1, "both runs are one command")


def test_checks_before_writing(t, tool, client):
    fill(client, "/db", 0)
    tool.fails(0, "soft limit", "quota", "set", "-n", "9", "/db")
    for path in "/zookeeper", "/zookeeper/quota":
        tool.fails(FAILED, "nothing was changed", "delete", "-r", "/db", path)
    t.eq(client.call("exists", "/zookeeper/quota/db").err, 0, "the quota")
    for words in ("setAcl", "/db"), ("create", "/db/x", "v"), ("keyspace", "create", "/keys", "--acl"):
        said = expect(t, pando(tool.server, *words, "digest:ann:hunter2:cdrwa"), USAGE, "acl id")
        t.ok("hunter2" not in said, said)
    at = str(client.call("create", "/db/new", b"x").zxid - 1)
    expect(t, tool.answering("n", "restore", "--at", at, "/db"), FAILED, "is a zxid", "deletes 1 node")
    t.eq(client.must("children", "/db"), ["new"], "after no")


def test_a_large_move(t, tool, client):
    fill(client, "/large", 400, 100000)
    before = tool.must("get", "/large/399")
    tool.must("mv", "--split", "/large", "/moved")
    t.eq([tool.json("why", path)["movedTo"] for path in ("/large", "/large/7")], ["/moved", "/moved/7"], "why")
    expect(t, pando(tool.server, "undo", "-y", "/moved"), 0, "undone with 802 writes")
    t.ok(tool.must("get", "/large/399") == before, "a value")


def test_a_small_or_stuck_history(t):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        faults = pathlib.Path(folder, "faults")
        with mock.patch.dict(os.environ, LD_PRELOAD=built.FAULTY_DISK, PANDO_FAULTS=str(faults),
                             ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"):
            server = t.server({"unsafeNoFsync": "yes", "history.maxBytes": 8 << 20})
        with server, server.client(timeout=600000) as client:
            fill(client, "/a", 40, 400000)
            for words in ("mv", "--split", "/a", "/b"), ("delete", "-r", "/a"):
                pandotest.wait_until(lambda words=words: "cannot hold" in pando(server, *words, "-n")[1], "the warning")
            faults.write_text("write history.db hang")
            try:
                expect(t, pando(server, "mv", "--split", "/a", "/b"), 0, "41 nodes moved")
            finally:
                faults.unlink()
