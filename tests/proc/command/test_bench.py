"""pando bench: its values, and the loads that outlive a connection. --zookeeper runs the same against ZooKeeper."""

import contextlib
import json
import subprocess
import threading
import zlib

import pytest

import pandotest
from command import NO_SERVER, PATIENCE, TOOL, Tool, environment
from proxy import Proxy

LONG_MS = 600000
PASSWORD_AT = 32  # in a handshake


class Gate(Proxy):
    """Counts handshakes, and spoils the password in as many as `spoil` has items: those sessions seem expired."""

    def __init__(self, address):
        self.accepted, self.handshakes, self.spoil = [], [], []
        super().__init__(address)

    def _serve(self, client):
        self.accepted.append(client)
        super()._serve(client)

    def _to_server(self, client, server):
        with contextlib.suppress(OSError):
            hello = bytearray(client.recv(65536))
            with contextlib.suppress(IndexError):
                if any(hello[PASSWORD_AT - 12:PASSWORD_AT - 4]):  # the session's id
                    hello[PASSWORD_AT] ^= self.spoil.pop()
            self.handshakes.append(hello)
            server.sendall(hello)
        super()._to_server(client, server)


class Mute(Proxy):
    """Accepts a connection and answers nothing. `left` is set when the client gives up."""

    def __init__(self):
        self.left = threading.Event()
        super().__init__(None)

    def _serve(self, client):
        with client, contextlib.suppress(OSError):
            while client.recv(65536):
                pass
        self.left.set()


@contextlib.contextmanager
def running(hosts, *words, timeout_ms=LONG_MS):
    command = [TOOL, "-s", ",".join(hosts), "-o", "json", "bench", "--session-timeout", str(timeout_ms), *words]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment()) as process:
        try:
            yield process
        finally:
            process.kill()


def period(probe):
    probe.stdin.write(b"\n")
    probe.stdin.flush()
    return json.loads(probe.stdout.readline())


def last(process):
    return json.loads(process.communicate(timeout=PATIENCE)[0])


def losses(result):
    return result["disconnections"], result["sessions_lost"], result["errors"]


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxSessionTimeout": LONG_MS}) as server:
        yield server


def test_values_differ(t, server):
    values = []
    with server.client(timeout=LONG_MS) as client:
        for _ in range(2):
            Tool(t, server).must("bench", "--root", "/values", "--connections", "2", "--threads", "2", "--nodes", "20",
                                 "--size", "1007", "--count", "20", "--keep", "set")
            values += [client.must("get", "/values/bench-data/n%08d" % i)[0] for i in range(20)]
    t.eq({len(value) for value in values}, {1007}, "sizes")
    t.eq((len({value[:15] for value in values}), len({value[-15:] for value in values})), (40, 40), "heads and tails")
    text = b"".join(values)
    t.ok(0.5 < len(zlib.compress(text)) / len(text) < 0.65, "they compress to about half")


def test_watch_latency(t, server):
    found = Tool(t, server).json("bench", "--connections", "3", "--seconds", "0.1", "watch")
    t.ok(found["done"] > 0 and found["done"] % 3 == 0, "whole rounds")
    t.ok(0 < found["event_latency_us"]["p99"] <= found["latency_us"]["max"], "an event comes within its round")


def test_probe_moves(t, server):
    refusing = "127.0.0.1:%d" % pandotest.free_port()
    with Gate(server.address) as gate, running([gate.hosts, refusing], "--root", "/moves", "probe") as probe:
        t.eq(losses(period(probe)), (0, 0, 0), "at rest")
        gate.cut()
        t.eq(losses(period(probe)), (1, 0, 0), "the session is resumed")
        gate.spoil = [1]
        gate.cut()
        t.eq(losses(period(probe)), (1, 1, 0), "the session is replaced")
        t.eq((losses(last(probe)), probe.returncode), ((0, 0, 0), 1), "the status tells of an earlier loss")
    Tool(t, server).fails(3, "no such node", "get", "/moves")


def test_probe_times_the_outage(t, server):
    with Gate(server.address) as gate, Mute() as mute, \
            running([gate.hosts, mute.hosts], "probe", timeout_ms=60000) as probe:
        period(probe)
        gate.cut()
        longest_s = period(probe)["latency_us"]["max"] / 1e6
        t.ok(mute.left.wait(PATIENCE), "it has left the mute server")
        t.ok(longest_s >= 10, "the wait there, a sixth of the timeout, counts: %g s" % longest_s)
        t.eq((losses(last(probe)), probe.returncode), ((0, 0, 0), 0), "the end")


def test_probe_counts(t, server):
    found = Tool(t, server).json("bench", "--root", "/counts", "--keep", "--seconds", "0.05", "probe")
    with server.client() as client:
        name, = client.must("children", "/counts")
        t.eq(found["done"], client.must("exists", "/counts/" + name).version, "writes, as the server counts them")


def test_idle_resumes(t, server):
    for lost in 0, 3:
        with Gate(server.address) as gate, \
                running([gate.hosts], "--connections", "10", "--threads", "2", "--resume", "idle") as idle:
            idle.stdout.readline()
            gate.spoil = [1] * lost
            gate.cut()
            if lost:  # otherwise the end comes first, and has to wait
                pandotest.wait_until(lambda gate=gate: len(gate.handshakes) >= 20, "the sessions to come back")
            t.eq((losses(last(idle)), idle.returncode), ((10, lost, 0), int(lost > 0)), "with %d lost" % lost)


def test_value_kinds(t, server):
    def written(kind, size):
        Tool(t, server).must("bench", "--root", "/kinds", "--connections", "1", "--nodes", "2", "--size", str(size),
                             "--count", "2", "--values", kind, "--keep", "set")
        with server.client(timeout=LONG_MS) as client:
            values = [client.must("get", "/kinds/bench-data/n%08d" % i)[0] for i in range(2)]
        t.eq([len(value) for value in values], [size, size], "sizes")
        return values
    t.ok(len(zlib.compress(b"".join(written("random", 1007)))) > 2014, "random bytes do not compress")
    for size in 32, 1007:
        first, second = map(json.loads, written("json", size))
        t.eq([key for key in first if first[key] != second[key]], ["stamp"], "one field differs")
    Tool(t, server).fails(2, "at least 32", "bench", "--values", "json", "--size", "31", "set")
    Tool(t, server).fails(2, "expected letters", "bench", "--values", "xml", "set")


def test_refusals(t, server):
    tool = Tool(t, server)
    tool.fails(2, "only for idle", "bench", "--resume", "set")
    tool.fails(2, "probe takes no", "bench", "--rate", "5", "probe")
    with Gate(server.address) as gate, running([gate.hosts], "--connections", "1", "idle") as idle:
        idle.stdout.readline()
        gate.cut()
        t.eq(idle.wait(PATIENCE), NO_SERVER, "without --resume, a lost connection ends the run")
    with Gate(server.address) as gate, \
            running([gate.hosts], "--connections", "1", "--resume", "idle", timeout_ms=1000) as idle:
        idle.stdout.readline()
        gate.shut()
        before = len(gate.accepted)
        # Until then, an unread reply to a ping could still end the run well.
        pandotest.wait_until(lambda: len(gate.accepted) > before or idle.poll() is not None, "it to notice")
        idle.communicate(timeout=PATIENCE)
        t.eq(idle.returncode, NO_SERVER, "it does not wait for ever")
