"""The recipes where ZooKeeper falls short: at the end of its sequence counter, also after an import into pandod, and
without conditional transactions."""

import contextlib
import json
import os
import subprocess
import threading

import pytest

import command
import httpapi
import pandotest
import zkfiles
import zkwire
from command import PATIENCE, expect, pando
from proxy import Proxy
from variants import Variant

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]

LAST = 2147483647
FAILED, REFUSED = 1, 10
REMEDY = "delete it when idle"
# Each holder's name sorts after any of ours. The ties are in the order of their creation.
TIES = ["/ties/z-__WRIT__%d" % LAST, "/ties/y-__READ__%d" % LAST, "/ties/x-__WRIT__-2147483648",
        "/ties/w-__WRIT__-2147483646", "/ties/a-__WRIT__%d" % LAST]
CONTENDERS = {"/lock/z-lock-%d" % LAST: ["lock", "/lock"],
              "/negative/z-lock--2147483648": ["lock", "/negative"],
              "/kazoo/z__lock__-2147483647": ["lock", "--kazoo", "/kazoo"],
              "/read/z-__WRIT__%d" % LAST: ["lock", "-r", "/read"],
              "/elect/z-latch-%d" % LAST: ["elect", "/elect"],
              "/semaphore/leases/z-lease-%d" % LAST: ["semaphore", "/semaphore", "1"]}
OTHERS = ["/http/z-lock-%d" % LAST, "/queue/entries/entry-100-%d" % LAST, "/config/history/change-%d" % LAST]


def write_snapshot(directory):
    history = zkfiles.History()
    paths = [*TIES, *CONTENDERS, *OTHERS]
    for path in paths:
        parts = path.split("/")
        for node in ("/".join(parts[:i]) for i in range(2, len(parts) + 1)):
            if node not in history.nodes:
                history.commit(history.create(node))
    for path in paths:
        history.change(zkfiles.parent_of(path), cversion=LAST)
    return zkfiles.write(directory, history.snapshot(), history.log())


@pytest.fixture(scope="module")
def server(t):
    with t.server(start=False) as seed:
        if t.real:
            write_snapshot(seed.data)
        else:
            source = write_snapshot(os.path.join(seed.folder, "zookeeper"))
            subprocess.run([seed.path, "--data", seed.data, "--import-zookeeper", source], stdout=subprocess.DEVNULL,
                           check=True)
        with seed.start() if t.real else httpapi.serve(t, folder=seed.folder) as server:
            yield server


def test_nobody_gets_in(t, server):
    with server.client() as client:
        for holder, words in CONTENDERS.items():
            directory, name = os.path.split(holder)
            for _ in range(2):
                said = pando(server, *words, "-w", "0", "--", "true")
                expect(t, said, *((FAILED, REMEDY) if server.real else (REFUSED,)))
            t.eq(client.must("children", directory), [name], "nothing is left behind")
            client.must("delete", holder)
            if server.real:
                client.must("delete", directory)
            expect(t, pando(server, *words, "-w", "0", "--", "true"), 0)


def test_holders_are_ordered_by_creation(t, server):
    out = command.Tool(t, server).fails(0, "a guess", "-o", "json", "holders", "/ties")  # they are persistent
    lines = [json.loads(line) for line in out.splitlines()]
    t.eq([(one["node"], one["held"]) for one in lines], [(node, node == TIES[0]) for node in TIES], "the queue")


def test_repeated_names_are_explained(t, server):
    expect(t, pando(server, "queue", "put", "/queue", "item"), FAILED, REMEDY)
    expect(t, pando(server, "config", "set", "application", "key=value"), FAILED, REMEDY)


def test_slow_removal_spares_the_next_round(t, server):
    def join(hosts):
        process = subprocess.Popen([command.TOOL, "-s", hosts, "barrier", "join", "/round", "2", "--", "sh", "-c",
                                    "echo in; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                   env=command.environment(server))
        for step in process.wait, process.kill, process.stdin.close:
            stack.callback(step)
        return pandotest.Output(process.stdout)

    with server.client() as client, SlowWrite(server.address) as proxy, contextlib.ExitStack() as stack:
        client.must("create", "/round")
        client.must("create", "/round/ready", b"round\nstands-dead\n")
        slow = join(proxy.hosts)
        t.ok(proxy.holds.wait(PATIENCE), "the first is about to remove the old round")
        t.ok(join(server.hosts).wait_line(bool, PATIENCE), "the second enters")
        ready = client.must("get", "/round/ready")
        proxy.released.set()
        t.ok(slow.wait_line(bool, PATIENCE), "the first enters")
        t.eq(client.must("get", "/round/ready"), ready, "the round's node")


class SlowWrite(Proxy):
    """Holds back the first write to a barrier's `ready`, and all that follows it."""

    def __init__(self, address):
        self.holds, self.released = threading.Event(), threading.Event()
        super().__init__(address)

    def _to_server(self, client, server):
        writes = [zkwire.i32(zkwire.OPS[name]) for name in ("set", "delete", "multi")]
        with contextlib.suppress(OSError), client.makefile("rb") as stream:
            while head := stream.read(4):
                frame = stream.read(int.from_bytes(head, "big"))
                if frame[4:8] in writes and b"/ready" in frame:
                    self.holds.set()
                    self.released.wait(PATIENCE)
                server.sendall(head + frame)


@pytest.mark.when(zookeeper=False)
def test_over_http(t, server):
    api = server.api
    t.eq(api.put("/locks/http", None, api.session()).code, "busy", "a contender waits")
    shown = api.get("/locks/ties?limit=1")
    t.eq([[one["node"] for one in shown[part]] for part in ("holders", "waiters")], [TIES[:1], TIES[1:2]], "the queue")
