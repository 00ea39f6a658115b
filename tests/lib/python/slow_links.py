"""An ensemble whose members reach each other through proxies that delay every byte, and may limit the bandwidth."""

import collections
import contextlib
import os
import queue
import socket
import struct
import threading
import time

from ensemble import Ensemble
from roaming import Roamer

SMALL_LOG = {"stateIntervalMs": 20, "logSegmentBytes": 1200000, "logRetainBytes": 0, "jute.maxbuffer": 100000}

FRAME_HEADER = 8
HELLO_SENDER_AT = FRAME_HEADER + 4
STATE = 9  # the kind of message that carries a snapshot chunk; see schema/peer.def
STATE_FIELDS = struct.Struct(">33xQ16xQ?i")  # transfer, offset, last, and the length of the member list

Chunk = collections.namedtuple("Chunk", "time transfer offset length last")


class Frames:
    """Finds the snapshot chunks in a stream of pandod's peer frames."""

    def __init__(self):
        self.buffer = bytearray()
        self.greeted = False

    def feed(self, data):
        """The chunks that these bytes complete. Empty ones, which only ask a question, are left out."""
        self.buffer += data
        chunks = []
        while len(self.buffer) >= FRAME_HEADER:
            end = FRAME_HEADER + int.from_bytes(self.buffer[:4], "big")
            if len(self.buffer) < end:
                break
            if self.greeted and self.buffer[FRAME_HEADER] == STATE:
                transfer, offset, last, members = STATE_FIELDS.unpack_from(self.buffer, FRAME_HEADER)
                length = end - FRAME_HEADER - STATE_FIELDS.size - members - 4
                if length:
                    chunks.append(Chunk(time.monotonic(), transfer, offset, length, last))
            self.greeted = True
            del self.buffer[:end]
        return chunks


class Delayer:
    """Forwards connections from a port of 127.0.0.2 to the same port of 127.0.0.1, through an unbounded queue.

    With `number`, the port is that pandod's peer port, and the proxy knows its links apart."""

    def __init__(self, links, port, number=None):
        self.links, self.address, self.number = links, ("127.0.0.1", port), number
        self.chunks = []  # that were delivered
        self.most_bytes_in_flight = 0  # of chunks
        self.sockets = []
        self.forgotten = set()
        self.gates = {}  # what goes to such a socket waits for its event
        self.listener = socket.create_server(("127.0.0.2", port))
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        with contextlib.suppress(OSError):  # closed already
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def break_connections(self):
        """What is queued is lost."""
        while self.sockets:
            with contextlib.suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)

    def forget_connections(self):
        """They stay open, and pass on neither bytes nor their end. New ones work."""
        self.forgotten.update(self.sockets)

    def hold(self, replies):
        """The present connections deliver nothing to this port, or from it, until the returned event is set."""
        gate = threading.Event()
        self.gates.update(dict.fromkeys(self.sockets[0 if replies else 1::2], gate))
        return gate

    def _accept(self):
        while True:
            try:
                near = self.listener.accept()[0]
            except OSError:
                return
            threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def _serve(self, near):
        with near, contextlib.suppress(OSError), socket.create_connection(self.address) as far:
            self.sockets += [near, far]
            ends = ()
            if self.number is not None:
                hello = near.recv(HELLO_SENDER_AT + 4, socket.MSG_PEEK | socket.MSG_WAITALL)
                ends = (int.from_bytes(hello[HELLO_SENDER_AT:], "big"), self.number)
            back = threading.Thread(target=self._pump, args=(far, near, ends), daemon=True)
            back.start()
            self._pump(near, far, ends)
            back.join()

    def _pump(self, source, target, ends):
        packets = queue.Queue()
        sender = threading.Thread(target=self._send, args=(packets, target, ends), daemon=True)
        sender.start()
        frames = Frames()
        data = True
        while data:
            try:
                data = source.recv(1 << 16)
            except OSError:
                data = b""
            chunks = frames.feed(data) if ends else []
            if chunks:
                sent = chunks[-1].offset + chunks[-1].length
                delivered = self.chunks[-1].offset + self.chunks[-1].length if self.chunks else 0
                self.most_bytes_in_flight = max(self.most_bytes_in_flight, sent - delivered)
            packets.put((time.monotonic(), data))
            rate = self.links.shape(ends)[1]
            if rate and self.links.pushes_back:
                time.sleep(len(data) / rate)
        sender.join()

    def _send(self, packets, target, ends):
        """Two stages, as on a wire: bytes wait for the bandwidth, and then travel."""
        wire = queue.Queue()
        receiver = threading.Thread(target=self._deliver, args=(wire, target, ends), daemon=True)
        receiver.start()
        free, data = 0, True
        while data:
            queued, data = packets.get()
            rest = data
            while True:
                delay, rate = self.links.shape(ends)
                size = max(1460, int(rate / 100)) if rate else len(rest)
                part, rest = rest[:size], rest[size:]
                free = max(free, queued) + (len(part) / rate if rate else 0)
                if receiver.is_alive():
                    time.sleep(max(0, free - time.monotonic()))
                wire.put((free + delay, part))
                if not rest:
                    break
        wire.put(None)
        receiver.join()

    def _deliver(self, wire, target, ends):
        frames = Frames()
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, data in iter(wire.get, None):
                time.sleep(max(0, due - time.monotonic()))
                if target in self.gates:
                    self.gates[target].wait()
                if target in self.forgotten:
                    continue
                if not data:
                    target.shutdown(socket.SHUT_RDWR)
                    return
                target.sendall(data)
                if ends:
                    self.chunks += frames.feed(data)


class SlowEnsemble(Ensemble):
    """Not started. `delay` is the one-way latency in seconds. `slow` maps the numbers of pandod members to the delay
    and the bytes a second (0 for any) of each of their links. Both may be changed at any time.

    `module` is tests/proc/detour.c, built: it sends the members' connections to the proxies.
    """

    def __init__(self, server_class, module, delay, settings=None):
        self.delay = delay
        self.slow = {}
        self.pushes_back = False  # the proxies read no faster than they send, which closes the senders' windows
        self.delayers = []
        super().__init__(server_class, settings=settings, start=False, before=preloaded(module), wired=False)
        self.delayers = [Delayer(self, server.ports[1], None if self.real else server.number) for server in self]
        if self.real:
            # The module diverts every IPv4 connection, so the election ports need proxies too.
            self.before.append("JAVA_TOOL_OPTIONS=-Djava.net.preferIPv4Stack=true")
            self.delayers += [Delayer(self, server.ports[2]) for server in self]

    def shape(self, ends):
        """The delay and the bandwidth between those members."""
        return next((self.slow[number] for number in ends if number in self.slow), (self.delay, 0))

    def proxy(self, server):
        """The one in front of that member."""
        return self.delayers[server.number - 1]

    def close(self):
        super().close()
        for delayer in self.delayers:
            delayer.close()


def outgrow_log(e, absent, megabytes):
    """Starts the other members, and writes so much that `absent` will need a snapshot; the leader.

    The ensemble needs the settings in SMALL_LOG."""
    for server in e.others(absent):
        if server.process is None:
            server.start()
    leader = e.wait_leader()
    with Roamer([server.address for server in e.running()]) as client:
        for number in range(megabytes * 16):
            client.must(("create", "/n%d" % number, os.urandom(62000)))
        while min(server.metric("zk_pando_log_recycled") or 0 for server in e.running()) < megabytes:
            client.must(("set", "/", bytes(90000)))
    return e.leader() or leader


def preloaded(module, **variables):
    """The words before a command that load a module into it."""
    asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    return ["env", "LD_PRELOAD=" + module, "ASAN_OPTIONS=" + asan] + ["%s=%s" % pair for pair in variables.items()]
