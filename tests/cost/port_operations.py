"""The operations of etcd's and Consul's ports for test_operations.py, on servers that run in lockstep."""

import contextlib
import socket
from collections.abc import Callable
from typing import Any

import web
from grpc_wire import Connection, Stream, framed
from lockstep import Counts, Scheduler

VALUE = b"x" * 128
LEASE = 7


class Ports:
    """A gRPC connection and two of Consul's, to one member."""

    def __init__(self, scheduler: Scheduler, server: Any, stack: contextlib.ExitStack) -> None:
        self.scheduler, self.writes = scheduler, 0
        self.grpc = stack.enter_context(Connection(server.gateway))
        self.writer, self.reader = (stack.enter_context(server.consul.socket()) for _ in range(2))
        for sock in self.grpc.sock, self.writer, self.reader:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.call("Lease/LeaseGrant", [(1, 600), (2, LEASE)])
        self.watch = self.grpc.open("/etcdserverpb.Watch/Watch", framed([(1, [(1, b"watched")])]), end=False)
        self.exchange(self.watch)
        self.renewals = self.grpc.open("/etcdserverpb.Lease/LeaseKeepAlive", end=False)

    def run(self) -> Counts:
        self.grpc.flush()
        return self.scheduler.run()

    def exchange(self, stream: Stream) -> Counts:
        """The cost of what has been queued, up to a reply on that stream. Acknowledgements are left out."""
        counts = self.run()
        self.grpc.next(stream)
        self.run()
        return counts

    def call(self, method: str, fields: list[tuple[int, Any]]) -> Counts:
        return self.exchange(self.grpc.open("/etcdserverpb." + method, framed(fields)))

    def consul_put(self, value: bytes) -> Counts:
        """With new flags, since a put that changes nothing is not stored."""
        self.writes += 1
        self.writer.sendall(b"PUT /v1/kv/key?flags=%d HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s"
                            % (self.writes, len(value), value))
        counts = self.run()
        assert web.read_reply(self.writer).body == b"true"
        return counts

    def consul_get(self, index: int) -> Counts:
        self.reader.sendall(b"GET /v1/kv/key?index=%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % index)
        return self.run()


def put(ports: Ports, value: bytes = VALUE) -> Counts:
    return ports.call("KV/Put", [(1, b"key"), (2, value)])


def watched_put(ports: Ports) -> Counts:
    counts = ports.call("KV/Put", [(1, b"watched"), (2, VALUE)])
    assert len(ports.grpc.next(ports.watch)[11]) == 1
    ports.run()
    return counts


def read(ports: Ports) -> Counts:
    return ports.call("KV/Range", [(1, b"key")])


def renewal(ports: Ports) -> Counts:
    ports.grpc.send(ports.renewals, framed([(1, LEASE)]))
    return ports.exchange(ports.renewals)


def blocking_query(ports: Ports) -> Counts:
    """From the query's arrival until the put has answered it."""
    ports.consul_put(VALUE)
    ports.consul_get(0)
    counts = ports.consul_get(web.read_reply(ports.reader).json[0]["ModifyIndex"]) + ports.consul_put(VALUE)
    assert web.read_reply(ports.reader).json[0]["Flags"] == ports.writes
    return counts


OPERATIONS: dict[str, Callable[[Ports], Counts]] = {
    "etcd: a put": put,
    "etcd: with a watch event": watched_put,
    "etcd: a range": read,
    "etcd: a renewal": renewal,
    "Consul: a put": lambda ports: ports.consul_put(VALUE),
    "Consul: with a blocking query": blocking_query,
}
