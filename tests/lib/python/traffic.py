"""Crowds that repeat a request on any of a member's ports, and throw the replies away.

    traffic.py HOST CROWDS

CROWDS is a JSON list with the fields of each Crowd. The program prints a line once all have connected. When its input
ends, it prints how many replies came and how many connections were lost, by healthy clients and by stalled ones.
"""

import asyncio
import base64
import collections
import json
import os
import re
import sys
import typing

import h2.connection
import h2.events

import grpc_wire
import zkwire

PORTS = {"zookeeper": 2181, "http": 8080, "etcd": 2379, "consul": 8500}
SESSION_MS = 600000
LARGE, HALF, MODEST, SMALL = 900000, 450000, 50000, 10000
# What the requests expect: nodes and keys by their sizes, and directories by the number and length of their names.
VALUES = {"large": LARGE, "half": HALF, "modest": MODEST, "small": SMALL}
DIRECTORIES = {"/wide": (10000, 200), "/line": (1000, 50), "/parts": (100, 100)}


class Crowd(typing.NamedTuple):
    request: str
    clients: int
    pipeline: int = 1  # requests that each sends before it reads; only on ZooKeeper's port
    arrival_s: float = 0  # over which they begin
    stalled: int = 0  # of the clients, which never read
    watches: int = 0  # that each sets first, and that never fire; only on ZooKeeper's port
    warms_up: bool = False  # each first has the member to itself for one request, which enlarges its socket's buffer


async def skip(reader, count):
    while count > 0:
        count -= len(await reader.readexactly(min(count, 1 << 16)))


class ZooKeeper:
    port = "zookeeper"

    def __init__(self, *requests):
        self.count = len(requests)
        self.frames = b"".join(zkwire.frame(zkwire.i32(1) + zkwire.i32(zkwire.OPS[op]) + zkwire.BODIES[op](*args))
                               for op, *args in requests)

    async def greet(self, reader, writer):
        writer.write(zkwire.frame(zkwire.connect_request(SESSION_MS)))
        await skip(reader, int.from_bytes(await reader.readexactly(4), "big"))

    async def exchange(self, reader, writer, _, pipeline):
        pipeline = min(pipeline, LARGE // len(self.frames) + 1)
        writer.write(self.frames * pipeline)
        left = self.count * pipeline
        while left:
            head = await reader.readexactly(8)
            await skip(reader, int.from_bytes(head[:4], "big") - 4)
            left -= head[4:] == zkwire.i32(1)


class Http:
    def __init__(self, port, line, body=b""):
        self.port = port
        self.text = f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body

    async def greet(self, reader, writer):
        pass

    async def exchange(self, reader, writer, *_):
        writer.write(self.text)
        head = await reader.readuntil(b"\r\n\r\n")
        assert not head.startswith((b"HTTP/1.1 40", b"HTTP/1.1 41")), head
        if length := re.search(rb"Content-Length: (\d+)", head):
            return await skip(reader, int(length[1]))
        while size := int(await reader.readuntil(b"\r\n"), 16):
            await skip(reader, size + 2)
        return await skip(reader, 2)


class Grpc:
    port = "etcd"

    def __init__(self, method, message):
        self.body = grpc_wire.framed(message)
        self.headers = [(":method", "POST"), (":scheme", "http"), (":path", "/etcdserverpb.KV/" + method),
                        (":authority", "localhost"), ("content-type", "application/grpc")]

    async def greet(self, _, writer):
        session = h2.connection.H2Connection()
        session.initiate_connection()
        writer.write(session.data_to_send())
        return session

    async def exchange(self, reader, writer, session, _):
        stream, unsent = session.get_next_available_stream_id(), memoryview(self.body)
        session.send_headers(stream, self.headers)
        while True:
            while unsent and (room := min(session.local_flow_control_window(stream), 1 << 14)):
                session.send_data(stream, bytes(unsent[:room]), end_stream=room >= len(unsent))
                unsent = unsent[room:]
            writer.write(session.data_to_send())
            for event in session.receive_data(await reader.readexactly(1) + await reader.read(1 << 16)):
                if isinstance(event, h2.events.DataReceived):
                    session.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                elif isinstance(event, h2.events.StreamEnded):
                    return
                elif isinstance(event, (h2.events.StreamReset, h2.events.ConnectionTerminated)):
                    raise ConnectionResetError


def children(parent):
    count, length = DIRECTORIES[parent]
    return [f"{parent}/{number:0{length}}" for number in range(count)]


def gateway(method, **fields):
    body = json.dumps(fields, default=lambda value: base64.b64encode(value).decode())
    return Http("etcd", "POST /v3/" + method, body.encode())


TOUCH = ("set", "/parts", b"x")
REQUESTS = {
    "tiny sets": ZooKeeper(TOUCH),
    **{f"{size} gets": ZooKeeper(("get", "/" + size)) for size in ("small", "modest", "large")},
    **{f"{size} sets": ZooKeeper(("set", "/" + size, bytes(VALUES[size]))) for size in ("small", "modest", "large")},
    "listings": ZooKeeper(("children", "/wide")),
    "pages": ZooKeeper(("children_page", "/wide")),
    "multiReads between sets": ZooKeeper(TOUCH, ("multi_read", [("get", path) for path in children("/parts")])),
    "gets between sets": ZooKeeper(TOUCH, *[("get", "/small")] * 100, TOUCH),
    "listings between sets": ZooKeeper(TOUCH, *[("children", "/line")] * 30, TOUCH),
    "watched sets": ZooKeeper(("add_watch", "/parts", 0), TOUCH),
    "/v1 gets": Http("http", "GET /v1/nodes/large"),
    "/v1 modest gets": Http("http", "GET /v1/nodes/modest?raw"),
    "/v1 puts": Http("http", "PUT /v1/nodes/large", bytes(LARGE)),
    "/v1 modest puts": Http("http", "PUT /v1/nodes/modest", bytes(MODEST)),
    "/v1 listings": Http("http", "GET /v1/nodes/wide?children&limit=10000"),
    "/v1 trees": Http("http", "GET /v1/nodes/line?tree"),
    "Consul's gets": Http("consul", "GET /v1/kv/?recurse"),
    "Consul's puts": Http("consul", "PUT /v1/kv/half", bytes(HALF)),
    "etcd's ranges": Grpc("Range", [(1, b"a"), (2, b"z")]),
    "etcd's puts": Grpc("Put", [(1, b"half"), (2, bytes(HALF))]),
    "the gateway's ranges": gateway("kv/range", key=b"half"),
    "the gateway's puts": gateway("kv/put", key=b"half", value=bytes(HALF)),
}
# For particular situations. Seeds draw from those above.
SIZED_SETS = {f"sets of {kb} kB": ZooKeeper(("set", "/", bytes(kb * 1000))) for kb in (12, 500)}


async def client(host, crowd, number, start, turn, counts):
    request, has_begun = (REQUESTS | SIZED_SETS)[crowd.request], False
    while True:
        writer = None
        try:
            reader, writer = await asyncio.open_connection(host, PORTS[request.port])
            state = await request.greet(reader, writer)
            if crowd.watches:
                watches = ZooKeeper(*(("exists", f"/absent/{n}", True) for n in range(crowd.watches)))
                await watches.exchange(reader, writer, state, 1)
            if not has_begun:
                has_begun = True
                if crowd.warms_up:
                    async with turn:
                        await request.exchange(reader, writer, state, 1)
                await start.wait()
                await asyncio.sleep(crowd.arrival_s * number / crowd.clients)
            if number < crowd.stalled:
                writer.transport.pause_reading()
            while True:
                await request.exchange(reader, writer, state, crowd.pipeline)
                counts["replies"] += 1
        except (OSError, EOFError):
            counts["stalled and lost" if number < crowd.stalled else "lost"] += 1
            if writer:
                writer.transport.abort()
            await asyncio.sleep(1)


async def main(host, crowds):
    async def report():
        await start.wait()
        print("connected", flush=True)
        await asyncio.to_thread(sys.stdin.read)
        print(json.dumps(counts), flush=True)
        os._exit(0)

    counts, start = collections.Counter(), asyncio.Barrier(sum(crowd.clients for crowd in crowds) + 1)
    turn = asyncio.Lock()
    await asyncio.gather(report(), *(client(host, crowd, number, start, turn, counts)
                                     for crowd in crowds for number in range(crowd.clients)))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], [Crowd(*fields) for fields in json.loads(sys.argv[2])]))
