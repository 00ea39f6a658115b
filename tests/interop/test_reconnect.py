"""Whether clients miss an event when their connections break, again and again, while the tree changes.

ZooKeeper's own Java client behind a proxy that cuts it off, a bare socket that counts exactly, and kazoo's recipes.
With --zookeeper it prints what the same clients lose there.
"""

import logging
import os
import shutil
import subprocess
import threading

import pytest
from kazoo.client import KazooClient

import jvm
import pandotest
from pandotest import wait_until
from proxy import Proxy
from variants import Variant
from zkwire import CHANGED, CHILD, CREATED, DELETED

HERE = os.path.dirname(os.path.abspath(__file__))

OPTIONS = {
    "reconnects": 8,  # of each client
    "changes": 960,  # to make meanwhile, half of them while it is away
}
pytestmark = pytest.mark.interop
VARIANTS = [
    Variant("plain", pytest.mark.jars),
    Variant("long", pytest.mark.long, reconnects=1000, changes=100000),
]

PATIENCE = 300
# No session ends because the machine stood still.
LONG = 600000
SETTINGS = {"maxSessionTimeout": LONG}
OWN_EVENTS = (CREATED, CHANGED, DELETED)


def change(writer, first, count):
    """Nodes first .. first + count - 1: each is created, set and deleted."""
    data = b""
    for number in range(first, first + count):
        path = "/w/%d" % number
        data += writer.encode("create", path) + writer.encode("set", path, b"x")
        data += writer.encode("delete", path)
    writer.send_bytes(data)
    while writer.pending:
        reply = writer.recv()
        if reply.err != 0:
            raise AssertionError("a change failed with %d" % reply.err)
    return first + count


class Judge:
    """Reads what the Java client tells, and counts. Events are numbered in the order of their changes."""

    def __init__(self, stream):
        self.last = -1      # the newest event that ever came
        self.acked = -1     # the newest before a reply
        self.due = 0        # the next one of this connection; None at its beginning
        self.lost = self.disorder = self.repeats = self.too_old = 0
        self.connects = self.replies = self.failures = 0
        self.ready = self.ended = False
        self.thread = threading.Thread(target=self._read, args=(stream,), daemon=True)
        self.thread.start()

    def _read(self, stream):
        with stream:
            for line in stream:
                self._take(line.decode().split())
        self.ended = True

    def _take(self, words):
        if words[0] == "E":
            self._event(int(words[2].rsplit("/", 1)[1]) * 3 + OWN_EVENTS.index(int(words[1])))
        elif words[0] == "R":
            self.acked = self.last
            self.replies += 1
        elif words[0] == "F":
            self.failures += 1
        elif words == ["S", "SyncConnected"]:
            self.due = None
            self.connects += 1
        elif words == ["watching"]:
            self.ready = True

    def _event(self, number):
        if self.due is None:
            # A rewind, to any place behind the last reply.
            self.too_old += number <= self.acked
            self.due = min(number, self.last + 1)
        self.lost += max(number - self.due, 0)
        self.disorder += number < self.due
        self.repeats += number <= self.last
        self.last = max(self.last, number)
        self.due = number + 1

    def wait(self, what, condition):
        wait_until(lambda: self.ended or condition(), what, PATIENCE)
        if self.ended:
            raise AssertionError("the Java client has ended")


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if shutil.which("javac") is None:
        pandotest.skip("a Java compiler is missing; put a JDK 25 in the PATH")
    if jvm.missing():
        pandotest.skip("ZooKeeper's Java client is missing (package libzookeeper-java)")
    logging.getLogger("kazoo").addHandler(logging.NullHandler())


@pytest.fixture(scope="module")
def nodes(t):
    return max(t.options.changes // t.options.reconnects // 3, 2)


@pytest.fixture
def rounds(t):
    return t.options.reconnects


def test_raw(t, rounds, nodes):
    """A bare socket.

    Persistent, recursive and one-shot watches, with the last zxid seen: nothing lost, nothing twice."""
    with t.server(SETTINGS) as server, server.client(timeout=LONG) as writer:
        writer.must("create", "/w")
        watcher = server.client(timeout=LONG)
        session = watcher.session
        seen = watcher.call("sync", "/").zxid
        after = lost = more = wrong = 0
        for _ in range(rounds):
            watcher.drop()
            first = after
            after = change(writer, after, nodes // 2)
            watcher = server.client(session=session.id, password=session.password, last_zxid=seen,
                                    timeout=LONG)
            watcher.send("set_watches2", seen, persistent=["/w"], recursive=["/w"], child=["/w"],
                         exist=["/w/%d" % n for n in range(first, first + nodes)])
            after = change(writer, after, nodes - nodes // 2)
            while watcher.pending:
                watcher.recv()
            watcher.call("ping")
            seen = watcher.call("sync", "/").zxid
            want = []
            for n in range(first, after):
                path = "/w/%d" % n
                want += [(CREATED, path), (CHILD, "/w"), (CHANGED, path), (DELETED, path),
                         (CHILD, "/w")]
            got = [(event.type, event.path) for event in watcher.events]
            lost += max(len(want) - len(got), 0)
            more += max(len(got) - len(want), 0)
            wrong += got != want
        watcher.close_session()
        print("# bare socket: %d changes, %d reconnects: %d events lost, %d too many, %d of %d "
              "times not exactly what happened" % (after * 3, rounds, lost, more, wrong, rounds))
        if not t.real:
            t.eq((lost, more, wrong), (0, 0, 0), "events lost, too many, wrong")


def judge_java(t, judge, stdin, proxy, writer, rounds, nodes):
    judge.wait("the first watch", lambda: judge.ready)

    def request():
        """One request that is answered: all events before it have come then."""
        replies = judge.replies
        while judge.replies == replies:
            failures = judge.failures
            stdin.write(b"\n")
            stdin.flush()
            judge.wait("an answer", lambda: judge.replies > replies or judge.failures > failures)
    after = 0
    repeats = [0, 0]
    for n in range(rounds):
        asks = n % 2 == 0  # every other time it is cut off in the middle of what it is told
        before, connects = judge.repeats, judge.connects
        after = change(writer, after, nodes // 2)
        if asks:
            request()
        proxy.shut()
        after = change(writer, after, nodes - nodes // 2)
        proxy.open.set()
        judge.wait("the client to be back", lambda: judge.connects > connects)
        request()
        repeats[asks] += judge.repeats - before
    missing = judge.lost + after * 3 - 1 - judge.last
    print("# Java client: %d changes, %d reconnects: %d lost, %d out of order; "
          "%d repeats, of which %d after a request"
          % (after * 3, judge.connects - 1, missing, judge.disorder, sum(repeats), repeats[1]))
    if not t.real:
        t.eq(missing, 0, "lost events")
        t.eq(repeats[1], 0, "repeats after a request behind each batch")
    t.eq(judge.disorder, 0, "events out of order")
    t.eq(judge.too_old, 0, "repeats of what came before a reply")
    t.ok(judge.connects > rounds, "it was cut off each time")


def test_recipes(t, rounds):
    """kazoo's recipes."""
    retry = {"max_tries": -1, "delay": 0.02, "backoff": 1, "max_delay": 1}
    with t.server(SETTINGS) as server, Proxy(server.address) as proxy:
        clients = [KazooClient(hosts=proxy.hosts, timeout=LONG / 1000, connection_retry=retry,
                               command_retry=retry) for _ in range(3)]
        direct = KazooClient(hosts=server.hosts, timeout=LONG / 1000)
        try:
            for client in [direct] + clients:
                client.start(timeout=PATIENCE)
            direct.ensure_path("/k/kids")
            direct.create("/k/sum", b"0")
            direct.create("/k/data", b"")
            data, kids = [], []
            clients[0].DataWatch("/k/data", lambda value, stat: data.append(value))
            clients[0].ChildrenWatch("/k/kids", kids.append)
            locked = Locked(clients)
            for n in range(rounds):
                before = locked.done
                proxy.shut()
                direct.set("/k/data", b"%d" % n)
                direct.create("/k/kids/%d" % n)
                proxy.open.set()
                wait_until(lambda: locked.errors or locked.done >= before + 3, "the lock to go round",
                           PATIENCE)
                wait_until(lambda: data[-1] == b"%d" % n and len(kids[-1]) == n + 1,
                           "what happened meanwhile", PATIENCE)
            locked.end()
            t.eq(locked.errors, [], "errors")
            t.eq(int(direct.get("/k/sum")[0]), locked.done, "additions under the lock")
            print("# kazoo: %d cuts, %d turns with the lock" % (rounds, locked.done))
        finally:
            for client in clients + [direct]:
                client.stop()
                client.close()


class Locked:
    """Clients that add to a number under a lock, which is all that keeps them from losing additions."""

    def __init__(self, clients):
        self.inside = self.done = 0
        self.errors = []
        self.stop = threading.Event()
        self.threads = [threading.Thread(target=self._work, args=(client,), daemon=True)
                        for client in clients]
        for thread in self.threads:
            thread.start()

    def _work(self, client):
        try:
            while not self.stop.is_set():
                with client.Lock("/k/lock"):
                    self.inside += 1
                    if self.inside != 1:
                        self.errors.append("%d hold the lock" % self.inside)
                    value = int(client.retry(client.get, "/k/sum")[0])
                    client.retry(client.set, "/k/sum", b"%d" % (value + 1))
                    self.done += 1
                    self.inside -= 1
        except Exception as error:  # pylint: disable=broad-except
            self.errors.append(repr(error))

    def end(self):
        self.stop.set()
        for thread in self.threads:
            thread.join(PATIENCE)
            if thread.is_alive():
                self.errors.append("a client waits for its lock for ever")


def test_java(t, rounds, nodes):
    """ZooKeeper's Java client."""
    with t.server(SETTINGS) as server, Proxy(server.address) as proxy, \
            server.client(timeout=LONG) as writer:
        writer.must("create", "/w")
        command = jvm.command(os.path.join(HERE, "Reconnect.java"), proxy.hosts, "/w",
                              properties={"org.slf4j.simpleLogger.defaultLogLevel": "off"})
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
            try:
                judge_java(t, Judge(client.stdout), client.stdin, proxy, writer, rounds, nodes)
            finally:
                client.kill()
