"""Peers that hurt: thousands that say nothing, one that never reads, one that asks a million times, one that lists a
huge node again and again. Each holds bounded memory, and a bystander gets on meanwhile: what is checked of that is
that its requests are answered, not how fast."""

import contextlib
import re
import resource
import signal
import socket
import struct
import threading

import pytest

import pandotest
import zkwire
from pandotest import sanitized
from variants import Variant

OPTIONS = {"children": 20000}  # of the huge node
VARIANTS = [
    Variant("plain", pytest.mark.no_asan, pytest.mark.alone),
    Variant("long", pytest.mark.long, children=1000000),
]

# Nobody's session ends because the machine stood still.
LONG = 600000
SETTINGS = {"maxSessionTimeout": LONG, "handshakeTimeoutMs": LONG, "ioThreads": 2}
MIB = 1 << 20


def metrics(server):
    return dict(line.split("\t", 1) for line in server.word("mntr").splitlines())


def resident(server, field="VmRSS"):
    with open("/proc/%d/status" % server.process.pid, encoding="ascii") as status:
        return int(re.search(field + r":\s+(\d+) kB", status.read()).group(1)) << 10


class Bystander:
    """Somebody who only wants to work: creates, writes, reads and deletes for as long as the block lasts."""

    def __init__(self, t, server):
        self.t, self.client = t, server.client(timeout=LONG)
        self.count, self.stop = 0, False
        self.thread = threading.Thread(target=self.work, daemon=True)

    def work(self):
        while not self.stop:
            self.client.must("create", "/by", b"x")
            self.client.must("set", "/by", b"y")
            value = self.client.must("get", "/by")[0]
            self.client.must("delete", "/by")
            if value != b"y":
                return  # nobody will see the progress that is waited for
            self.count += 1

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop = True
        self.thread.join()
        self.client.drop()

    def gets_on(self, what, rounds=20):
        before = self.count
        pandotest.wait_until(lambda: self.count >= before + rounds or not self.thread.is_alive(), what, 300)
        self.t.ok(self.count >= before + rounds, "the bystander gets on: " + what)


@contextlib.contextmanager
def room_for(connections):
    """Gives how many of them this process may have."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    try:
        yield connections if hard == resource.RLIM_INFINITY else min(connections, hard - 300)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_silent_crowd(t):
    """Ten thousand that say nothing."""
    with room_for(10000) as wanted, t.server(SETTINGS) as s, Bystander(t, s) as by:
        before = resident(s)
        crowd = [socket.create_connection(s.address, zkwire.PATIENCE) for _ in range(wanted)]
        pandotest.wait_until(lambda: int(metrics(s)["zk_num_alive_connections"]) > wanted, "all accepted", 300)
        by.gets_on("beside %d silent connections" % wanted)
        grown = resident(s) - before
        t.ok(grown < wanted * 8192 or sanitized(s.path), "%d bytes for %d connections" % (grown, wanted))
        with s.client() as late:
            t.eq(late.err("exists", "/"), 0, "one more can make a session")
        for sock in crowd:
            sock.close()
        pandotest.wait_until(lambda: int(metrics(s)["zk_num_alive_connections"]) < 10, "all gone", 300)


def test_all_at_once(t):
    """Three thousand that ask at the same moment, and some of them leave before they are read.

    Catches a server that takes a buffer for each before it serves the first, one that forgets whom it has put off, and,
    with a sanitizer, one that reads a connection which it has closed meanwhile for an event that it could not send."""
    long_path = "/" + "x" * 15000
    with room_for(3000) as wanted, t.server(dict(SETTINGS, ioThreads=1)) as s, s.client(timeout=LONG) as writer:
        crowd = [s.client(timeout=LONG) for _ in range(wanted)]
        for client in crowd:
            client.err("exists", "/news", True)
        before = resident(s)
        for leaving in ([], crowd[::10]):
            s.signal(signal.SIGSTOP)
            if leaving:
                writer.send("create", "/news")
            for client in crowd:
                client.send("exists", long_path)
            for client in leaving:
                client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                client.drop()
                crowd.remove(client)
            s.signal(signal.SIGCONT)
            t.eq({client.recv().err for client in crowd}, {zkwire.NONODE}, "all are answered")
        grown = resident(s, "VmHWM") - before
        t.ok(grown < 12 * MIB or sanitized(s.path), "%d bytes more at the most" % grown)
        for client in crowd:
            client.drop()


def test_no_files_left(t):
    """More connections than there may be open files: the log still gets its next segments, and the server lives."""
    with t.server(dict(SETTINGS, logSegmentBytes=2 * MIB), start=False) as s:
        s.command = lambda: ["sh", "-c", 'ulimit -n 100 && exec "$@"', "sh"] + type(s).command(s)
        s.start()
        with s.client(timeout=LONG) as c:
            crowd = [socket.create_connection(s.address, zkwire.PATIENCE) for _ in range(120)]
            t.ok(s.output.wait_line(lambda line: "open file limit" in line, zkwire.PATIENCE), "it says why")
            c.must("create", "/segments")
            for _ in range(10):
                c.must("set", "/segments", b"x" * 1000000)
            for sock in crowd:
                sock.close()


def test_half_frames(t):
    """Frames that never end, a byte at a time: what all of them hold together is bounded."""
    limit = 64 * MIB
    with t.server(dict(SETTINGS, maxClientBytes=limit, maxReplyBytes=16 * MIB)) as s, Bystander(t, s) as by:
        slow = [s.client(timeout=LONG) for _ in range(20)]
        frames = [client.encode("sync", "/from-%d" % i) for i, client in enumerate(slow)]
        for at in range(len(frames[0])):
            for client, data in zip(slow, frames):
                client.send_bytes(data[at:at + 1])
            if at % 8 == 0:
                by.gets_on("while others say a byte", 1)
        for i, (client, data) in enumerate(zip(slow, frames)):
            client.send_bytes(data[len(frames[0]):])
            t.eq(client.recv().value, "/from-%d" % i, "a request that came byte by byte")
        half = zkwire.i32(MIB - 1) + b"x" * (MIB - 100)
        for client in slow:
            client.drop()
        greedy = []
        for _ in range(200):
            client = s.client(timeout=LONG)
            greedy.append(client)
            client.sock.send(half)  # the server may hold the rest back
        pandotest.wait_until(lambda: int(metrics(s)["zk_pando_clients_shed"]) > 20, "clients are shed", 300)
        by.gets_on("beside 200 unfinished megabytes")
        held = int(metrics(s)["zk_pando_client_bytes"])
        t.ok(held <= limit + 2 * MIB, "bytes held: %d" % held)
        t.ok("maxClientBytes" in s.stderr(), "the log says why")
        for client in greedy:
            client.drop()


def test_never_reads(t):
    """One that asks for a gigabyte and does not read; when it does at last, all of it is there."""
    with t.server(SETTINGS) as s, Bystander(t, s) as by, s.client(timeout=LONG) as c:
        c.must("create", "/big", b"x" * 1000000)
        requests = b"".join(c.encode("get", "/big") for _ in range(1000))
        c.send_bytes(requests)
        pandotest.wait_until(lambda: int(metrics(s)["zk_pando_unread_waits"]) > 0, "the server waits for it", 300)
        by.gets_on("beside one that does not read")
        t.ok(int(metrics(s)["zk_pando_client_bytes"]) < 8 * MIB, "bytes held: %(zk_pando_client_bytes)s" % metrics(s))
        for _ in range(50):
            t.eq(len(c.recv().value[0]), 1000000, "a reply that had to wait")


def test_million_requests(t):
    """One that pipelines a million requests, and reads when it has sent them all."""
    with t.server(SETTINGS) as s, Bystander(t, s) as by, s.client(timeout=LONG) as c:
        count = 50000 if sanitized(s.path) else 1000000
        request = zkwire.frame(zkwire.i32(7) + zkwire.i32(zkwire.OPS["exists"]) + zkwire.body_watch("/none"))
        sender = threading.Thread(target=c.send_bytes, args=(request * count,))
        sender.start()
        by.gets_on("beside a million requests")
        t.ok(int(metrics(s)["zk_pando_client_bytes"]) < 8 * MIB, "bytes held: %(zk_pando_client_bytes)s" % metrics(s))
        got = 0
        while got < count * 20:
            data = c.sock.recv(1 << 20)
            if not data:
                break
            got += len(data)
        sender.join()
        t.eq(got, count * 20, "an answer to each of them")


def test_lists_a_huge_node(t):
    """Several that list a node of very many children all the time."""
    with t.server(SETTINGS) as s, Bystander(t, s) as by, s.client(timeout=LONG) as c:
        c.must("create", "/huge")
        count = t.options.children
        for at in range(0, count, 5000):
            c.must("multi", [("create", "/huge/%07d" % i) for i in range(at, at + 5000)])
        stop = threading.Event()
        sizes = set()

        def list_on():
            with s.client(timeout=LONG) as lister:
                while not stop.is_set():
                    lister.send("children", "/huge")
                    sizes.add(len(lister.recv_frame()))
                    lister.pending.clear()
        listers = [threading.Thread(target=list_on) for _ in range(2)]
        for thread in listers:
            thread.start()
        try:
            pandotest.wait_until(lambda: sizes, "a first listing", 300)
            by.gets_on("beside two that list %d children" % count)
        finally:
            stop.set()
            for thread in listers:
                thread.join()
        t.eq(sizes, {16 + 4 + count * 11}, "every listing was whole")


def test_watches_everything(t):
    """Two hundred that watch everything, and a node whose name is a megabyte: each of them is told that name."""
    limit = 64 * MIB
    with t.server(dict(SETTINGS, maxClientBytes=limit, maxReplyBytes=16 * MIB)) as s, s.client(timeout=LONG) as c:
        crowd = [s.client(timeout=LONG) for _ in range(200)]
        for client in crowd:
            client.must("add_watch", "/", 1)
        before = resident(s)
        name = "/" + "x" * 1000000
        c.must("create", name)
        grown = resident(s, "VmHWM") - before
        t.ok(grown < 2 * limit or sanitized(s.path), "%d bytes more at the most, with %d allowed" % (grown, limit))
        told = 0
        for client in crowd:
            try:
                told += client.wait_event()[1] == name
            except zkwire.Closed:
                pass  # it held too much before it could read
            client.drop()
        t.ok(told > 0, "who reads is told")


def test_session_flood(t):
    """One that makes sessions and forgets them."""
    with t.server(dict(SETTINGS, maxSessions=50)) as s, s.client(timeout=LONG) as c:
        kept = []

        def refused():
            with zkwire.Client(s.address, shake=False) as one:
                session = one.handshake(timeout=LONG)
                kept.append(session)
                return session is None
        pandotest.wait_until(refused, "no more sessions", 300)
        t.ok(49 <= len(kept) <= 60, "sessions made: %d" % len(kept))
        t.eq(c.err("create", "/a"), 0, "those that are there go on")
        again = next(session for session in kept if session is not None)
        with s.client(timeout=LONG, session=again.id, password=again.password) as back:
            t.eq(back.session.id, again.id, "and come back")
            back.close_session()
        pandotest.wait_until(lambda: not refused(), "room for another one", 300)


def test_leaves_holes(t):
    """One that makes many nodes and deletes most of them.

    The machine gets back what they held, though nodes that stay stand between them."""
    count, size = 20000, 4000

    def many(op, numbers, *args):
        for at in range(0, len(numbers), 100):
            c.must("multi", [(op, "/%05d" % n, *args) for n in numbers[at:at + 100]])
    with t.server({**SETTINGS, "stateIntervalMs": 100}) as s, s.client(timeout=LONG) as c:
        many("create", range(count), b"x" * size)
        full = resident(s)
        many("delete", [n for n in range(count) if n % 20 != 0])
        if sanitized(s.path):
            t.skip("a sanitizer keeps freed memory")
        t.eventually(lambda: full - resident(s) > count * size / 2, "the memory to go back", patience=60)


class ServerOnV6(pandotest.Pandod):
    @property
    def address(self):
        return ("::1", self.port)

    @property
    def hosts(self):
        return "[::1]:%d" % self.port


def test_ipv6(t):
    """Served on ::1, its clients have an address there: in cons, for maxClientCnxns, and in access control lists."""
    try:
        with socket.socket(socket.AF_INET6) as sock:
            sock.bind(("::1", 0))
    except OSError:
        t.skip("this machine has no ::1")
    with ServerOnV6(dict(SETTINGS, clientPortAddress="::1", maxClientCnxns=3, **{"4lw.commands.whitelist": "*"})) as s:
        with s.client() as c:
            t.ok("/[::1]:%d[1]" % c.sock.getsockname()[1] in s.word("cons"), "its address in cons: %s" % s.word("cons"))
            t.ok(("ip", "::1") in [tuple(who) for who in c.must("who_am_i")], "its identity")
            second, third = s.client(), s.client()
            with s.client(shake=False) as fourth:
                t.ok(fourth.silent_end(), "the fourth from there is closed")
            second.drop()
            third.drop()


def test_reasons(t):
    """What ends a connection stands in the log, and in a counter."""
    cases = (
        (zkwire.i32(-1), "jute.maxbuffer", "zk_pando_frames_refused"),
        (zkwire.i32(0x7fffffff), "jute.maxbuffer", "zk_large_requests_rejected"),
        (zkwire.frame(b"\0" * 3), "too short", "zk_pando_frames_refused"),
    )
    for data, reason, counter in cases:
        with t.server(SETTINGS) as s, s.client() as c:
            c.send_bytes(data)
            t.eq(c.wait_closed(), [], "closed after %r" % data)
            t.eq(metrics(s)[counter], "1", counter)
            t.ok(s.output.wait_line(lambda line: reason in line, zkwire.PATIENCE), "%r in the log" % reason)
    for op, answer, reason in ((zkwire.OPS["create"], zkwire.MARSHALLING, "MARSHALLING_ERROR"),
                               (zkwire.OPS["get"], zkwire.MARSHALLING, "MARSHALLING_ERROR"),
                               (zkwire.OPS["add_watch"], zkwire.MARSHALLING, "MARSHALLING_ERROR"),
                               (9999, zkwire.UNIMPLEMENTED, "UNIMPLEMENTED")):
        with t.server(SETTINGS) as s, s.client() as c:
            t.eq(c.call_raw(op, b"").err, answer, "operation %d without a body" % op)
            t.ok(s.output.wait_line(lambda line: reason in line and "opcode %d" % op in line, zkwire.PATIENCE),
                 "%r in the log" % reason)
    with t.server(SETTINGS) as s, s.client(shake=False) as c:
        c.send_frame(b"GET / HTTP/1.1")
        t.ok(c.silent_end(), "no handshake: closed")
        t.ok(s.output.wait_line(lambda line: "not a handshake" in line, zkwire.PATIENCE), "and said so")
