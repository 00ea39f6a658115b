"""Every command with many writes, stopped by Ctrl-C or by a writer: its counts are true, and its advice finishes it."""

import pathlib
import queue
import re
import signal
import subprocess

import pytest

from command import AHEAD, INTERRUPTED, PATIENCE, TOOL, Tool, environment, expect, pando
from interloper import Interloper

pytestmark = pytest.mark.quick

EXISTS, CONFLICT, NOT_EMPTY, REFUSED = 4, 5, 6, 10
SETTINGS = {"unsafeNoFsync": "yes", "maxSessionTimeout": 600000}


def fill(client, root, count, size=0):
    """Returns the zxid."""
    client.must("create", root)
    step = 1 if size else 200
    for first in range(0, count, step):
        reply = client.call("multi", [("create", "%s/%d" % (root, i), b"x" * size) for i in range(first, first + step)])
    return reply.zxid


def size_of(client, root):
    return 0 if client.err("exists", root) else 1 + client.must("all_children_number", root)


def interrupted(t, server, op, nth, *words):
    """Presses Ctrl-C while that request is on its way. Returns (done, total, advice)."""
    started = queue.Queue()
    with Interloper(server, lambda: started.get().send_signal(signal.SIGINT), nth, op) as link:
        with subprocess.Popen([TOOL, "--timeout", "5m", *map(str, words)], env=environment(link), text=True,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
            started.put(process)
            said = process.communicate(timeout=PATIENCE)[1]
    t.eq(process.returncode, INTERRUPTED, said)
    *counts, advice = re.search(r"warning: (\S+) of (\S+) \w+ were \w+, which leaves (\S+); (.*)", said).groups()
    done, total, left = (int(re.sub(r"\D", "", count)) for count in counts)
    t.ok(0 < done < total == done + left, said)
    return done, total, advice


def beside(server, op, nth, write, *words):
    with Interloper(server, write, nth, op) as link:
        return pando(link, *words)


@pytest.fixture
def limit():
    return "0xfffff"


@pytest.fixture
def server(t, limit):
    with t.server({**SETTINGS, "jute.maxbuffer": limit}) as server:
        yield server


@pytest.fixture
def client(server):
    with server.client(timeout=600000) as client:
        yield client


def test_delete(t, server, client):
    fill(client, "/big", 13000)
    done, total, _ = interrupted(t, server, "delete", 10, "delete", "-r", "/big")
    t.eq((total, size_of(client, "/big")), (13001, total - done), "what is left")
    expect(t, beside(server, "delete", 10, lambda: client.must("create", "/big/new"), "delete", "-r", "/big"), 0)
    t.eq(size_of(client, "/big"), 0, "a node that came meanwhile goes too")


def test_copy_and_move(t, server, client):
    fill(client, "/a", 8, 400000)
    for verb, target in (("cp", "-r"), "/b"), (("mv",), "/c"):
        done, _, advice = interrupted(t, server, "multi", 1, *verb, "--split", "/a", target)
        t.eq((done, advice.split()[-1]), (size_of(client, target), "--resume"), "what is done")
        client.must("set", "/a/0", target.encode())
        outcome = (CONFLICT, "written meanwhile", "--resume") if verb == ("mv",) else (0,)
        expect(t, beside(server, "multi", 2, lambda: client.must("set", "/a/7", b"y" * 400000),
                         *verb, "--resume", "/a", target), *outcome)
        client.must("set", target + "/1", b"theirs")
        expect(t, pando(server, *verb, "--resume", "/a", target), CONFLICT, target + "/1 differs")
        client.must("delete", target + "/1")
        expect(t, pando(server, *verb, "--resume", "/a", target), 0)
        t.eq([client.must("get", "%s/%d" % (target, i))[0][:2] for i in range(8)],
             [target.encode()] + [b"xx"] * 6 + [b"yy"], "no write is lost")
    t.eq(size_of(client, "/a"), 0, "the source of the move")


@pytest.mark.parametrize("limit", [20000])
def test_the_deletes_of_a_move(t, server, client):
    fill(client, "/a", 1000)
    expect(t, pando(server, "mv", "/a", "/b"), REFUSED, "--split")
    expect(t, beside(server, "multi", 2, lambda: client.must("create", "/a/new"), "mv", "--split", "/a", "/b"),
           CONFLICT, "/b is whole")
    expect(t, pando(server, "mv", "--resume", "/a", "/b"), 0)
    t.eq((size_of(client, "/a"), size_of(client, "/b")), (0, 1002), "the trees")
    expect(t, Tool(t, server).answering("", "cp", "-r", "--split", "/b", "/c"), 0, "1,002 nodes to be copied")


def test_undo_and_restore(t, server, client):
    at = fill(client, "/a", 8, 400000)
    for words in ["undo", "-y"], ["restore", "--at", at]:
        expect(t, pando(server, "delete", "-r", "/a"), 0)
        done, total, advice = interrupted(t, server, "multi", 2, *words, "/a")
        t.eq((done, total), (size_of(client, "/a"), 9), "what is done")
        expect(t, pando(server, *words, *re.findall(r"`pando undo (\S+)`", advice), "/a"), 0)
        t.eq(pando(server, "diff", "--from", at, "/a"), (0, ""), "the rest")
    expect(t, pando(server, "delete", "-r", "/a"), 0)
    expect(t, beside(server, "multi", 3, lambda: client.must("create", "/a/7", b"theirs"), "undo", "-y", "/a"),
           CONFLICT, "/a/7 was written meanwhile", "7 of 9 writes")


def test_load_and_import(t, server, client):
    fill(client, "/a", 3000)
    dump = pathlib.Path(server.folder, "dump")
    dump.write_text(expect(t, pando(server, "dump", "/a"), 0))
    for words in ("load", dump), ("import", server.hosts, "/a"):
        with t.server({**SETTINGS, **AHEAD}) as target, target.client(timeout=600000) as other:
            done, total, advice = interrupted(t, target, "create2", 10, *words)
            t.eq((done, total), (size_of(other, "/a"), 3001), "what is done")
            expect(t, beside(target, "create2", 10, lambda other=other: other.must("create", "/a/999", b"theirs"),
                             *words, advice.split()[-1]), EXISTS, "/a/999", "of 3,001 nodes")
            expect(t, pando(target, *words, "--replace"), 0)
            t.eq(size_of(other, "/a"), 3001, "the rest")


@pytest.mark.parametrize("limit", ["0x9fffff"])
def test_large_nodes(t, server, client):
    tool, value = Tool(t, server), b"x" * 5000000
    tool.must("create", "-f", "-", "/a", data=value[1:])
    tool.must("set", "-f", "-", "/a", data=value)
    for words in ("cp", "/a", "/b"), ("mv", "/b", "/c"), ("delete", "/c"), ("undo", "-y", "/c"):
        tool.must(*words)
    tool.must("load", "--as", "/d", data=tool.must("dump", "/c").encode())
    t.eq(client.must("exists", "/d").data_length, len(value), "the value after all of those")
    tool.fails(REFUSED, "too large", "set", "-f", "-", "/a", data=value * 3)
