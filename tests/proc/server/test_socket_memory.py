"""The kernel's memory for clients that have stalled, which cgroup v2 charges to the server's container."""

import contextlib
import pathlib
import socket
import struct

import pandotest
import zkwire
from pandotest import metric, wait_until

KIB, MIB = 1 << 10, 1 << 20
LONG = 600000
COPIED_BYTES = 15000  # a larger value is lent, and its readers fill no pool
SND_WND_AT = 228  # in struct tcp_info
SETTINGS = {"maxSessionTimeout": LONG, "maxClientCnxns": 0, "maxReplyBytes": "3m", "maxClientBytes": "16m"}


def queued(port):
    """The bytes of output in each socket of that port, even if it is closed."""
    rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return list({row[2]: int(row[4].split(":")[0], 16) for row in rows if row[1] == f"0100007F:{port:04X}"}.values())


def stall(stack, server, count, requests=8, op="get"):
    for _ in range(count):
        client = stack.enter_context(server.client(timeout=LONG))
        client.send_bytes(b"".join(client.encode(op, "/large") for _ in range(requests)))
    return client


def test_every_port(t):
    """A stalled reader leaves little in its socket."""
    http, consul = pandotest.free_port(), pandotest.free_port()
    settings = {**SETTINGS, "httpAddress": f"127.0.0.1:{http}", "consulAddress": f"127.0.0.1:{consul}"}
    with t.server(settings) as s, s.client() as c, contextlib.ExitStack() as stack:
        def request(port, line, body=b""):
            sock = stack.enter_context(zkwire.connect(("127.0.0.1", port), zkwire.PATIENCE))
            sock.sendall(f"{line} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
            return sock.recv(12) == b"HTTP/1.1 200"

        c.must("create", "/large", b"x" * 500000)
        reader = stall(stack, s, 1)
        wait_until(lambda: request(consul, "PUT /v1/kv/large", b"x" * 500000), "Consul's port")
        t.ok(request(consul, "GET /v1/kv/large") and request(http, "GET /v1/nodes/large"), "the replies begin")
        for port in s.port, http, consul:
            wait_until(lambda port=port: any(queued(port)), "a full socket")
            t.ok(max(queued(port)) < 200 * KIB, f"the kernel holds {queued(port)}")
        t.eq({len(reader.recv().value[0]) for _ in range(8)}, {500000}, "a reader that resumes loses nothing")


def test_sockets_count(t):
    """What a socket holds counts as its client's memory.

    The replies fit into the socket, so the server itself holds next to nothing."""
    with t.server(SETTINGS) as s, s.client(timeout=LONG) as c:
        c.must("create", "/small", bytes(2000))
        sent = 0
        while max(queued(s.port)) < 24 * KIB:
            c.send("get", "/small")
            sent += 1
            s.word("ruok")
        wait_until(lambda: metric(s, "zk_pando_client_bytes") >= 24 * KIB, "the socket to count")
        t.eq({c.recv().err for _ in range(sent)}, {zkwire.OK}, "the replies")
        wait_until(lambda: metric(s, "zk_pando_client_bytes") < 24 * KIB, "it to count no more")


def test_closed_sockets(t):
    """A reader that is disconnected leaves nothing behind."""
    with t.server(SETTINGS) as s, s.client(timeout=LONG) as c, contextlib.ExitStack() as stack:
        c.must("multi", [("create", "/large"), *(("create", f"/large/{n:09000}") for n in range(100))])
        stall(stack, s, 16, op="children")
        shed = wait_until(lambda: metric(s, "zk_pando_clients_shed"), "some to be closed")
        c.must("children", "/large")  # after all of them
        wait_until(lambda: sum(map(bool, queued(s.port))) <= 16 - shed, "their output to go")
        t.ok(sum(queued(s.port)) < 3 * MIB, "the kernel holds little")


def test_innocent_watcher(t):
    """Stalled readers do not cost a watcher its connection.

    Its watches take more than one thread's part of the limit, but only a fifth of the whole."""
    with t.server({**SETTINGS, "ioThreads": 8}) as s, s.client(timeout=LONG) as c, contextlib.ExitStack() as stack:
        c.must("create", "/large", bytes(COPIED_BYTES))
        for i in range(33):
            c.call("exists", f"/{i:0100000}", True)
        stall(stack, s, 80, requests=500)
        wait_until(lambda: metric(s, "zk_pando_clients_shed"), "readers to be disconnected")
        t.eq((c.err("exists", "/large"), metric(s, "zk_watch_count")), (zkwire.OK, 33), "the watcher stays")


def test_wide_window(t):
    """A client with large requests gets a wide window.

    With a window of 128 KiB, each such request would take seven round trips."""
    def window_after_write():
        c.must("set", "/", bytes(900000))
        return struct.unpack_from("I", c.sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 256), SND_WND_AT)[0]

    with t.server(SETTINGS) as s, s.client(timeout=LONG) as c:
        t.ok(any(window_after_write() > 300 * KIB for _ in range(50)), "the window grows")
