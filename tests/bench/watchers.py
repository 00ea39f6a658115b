#!/usr/bin/env python3
"""The time from a write until the watchers of its key have heard of it, on pando's three ports, etcd 3.7
and Consul. Each system has three durable members, and each watcher its own connection to the leader. The rounds
alternate. It needs the etcd and Consul that tools/test --apps installs.

While the clock runs, the client only notes when each socket becomes readable, so every protocol costs it the same.
It reads and checks the events afterwards."""

import contextlib
import os
import resource
import select
import socket
import statistics
import time

import consul_cluster
import etcd_cluster
import figures
import grpc_wire
import pandotest
import registries
import web
import zkwire
from cpu_clock import cpu_seconds

VALUE_BYTES = 128
QUIET_S = 0.02
IDLE_MS = 600000  # that watchers may wait while the other systems are measured
SETTINGS = {**figures.USUAL, "maxSessionTimeout": IDLE_MS, "httpIdleTimeoutMs": IDLE_MS}


class ZooKeeperWatchers:
    """Like the next two: `arm` has the `sockets` wait and returns a write for the `writer`, and `finish` takes the
    reply to that and returns what each event must contain."""

    def __init__(self, stack, member, count):
        self.own, *self.clients = (stack.enter_context(zkwire.Client(member.address, timeout=IDLE_MS))
                                   for _ in range(1 + count))
        self.writer, self.sockets = self.own.sock, [client.sock for client in self.clients]
        self.own.must("create", "/watched")

    def arm(self, value):
        for client in self.clients:
            client.send("exists", "/watched", True)
        for client in self.clients:
            client.recv()
        return self.own.encode("set", "/watched", value)

    def finish(self, _):
        self.own.recv()
        return b"/watched"


class EtcdWatchers:
    def __init__(self, stack, member, count):
        self.own, *clients = (stack.enter_context(grpc_wire.Connection(member.gateway)) for _ in range(1 + count))
        self.writer, self.sockets, self.put = self.own.sock, [client.sock for client in clients], None
        for client in clients:
            watch = client.open("/etcdserverpb.Watch/Watch", grpc_wire.framed([(1, [(1, b"/watched")])]), end=False)
            client.h2.increment_flow_control_window(1 << 30, watch.number)
            client.next(watch)
            client.flush()

    def arm(self, value):
        self.put = self.own.open("/etcdserverpb.KV/Put", end=False)
        self.own.h2.send_data(self.put.number, grpc_wire.framed([(1, b"/watched"), (2, value)]), end_stream=True)
        return self.own.h2.data_to_send()

    def finish(self, value):
        self.own.finish(self.put)
        return value


class BlockingQueries:
    def __init__(self, stack, member, count):
        self.own = member.consul
        self.writer, *self.sockets = (stack.enter_context(self.own.socket()) for _ in range(1 + count))
        self.own.put("watched")

    def arm(self, value):
        index = self.own.entry("watched")["ModifyIndex"]
        for sock in self.sockets:
            sock.sendall(b"GET /v1/kv/watched?index=%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % index)
        return b"PUT /v1/kv/watched HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (len(value), value)

    def finish(self, value):
        web.read_reply(self.writer)
        return consul_cluster.b64(value).encode()


SYSTEMS = (("pando, ZooKeeper's port", lambda: etcd_cluster.PandoCluster(SETTINGS), ZooKeeperWatchers),
           ("pando, etcd's port", lambda: etcd_cluster.PandoCluster(SETTINGS), EtcdWatchers),
           ("pando, blocking queries", lambda: consul_cluster.PandoCluster(SETTINGS), BlockingQueries),
           ("etcd 3.7", etcd_cluster.EtcdCluster, EtcdWatchers),
           ("Consul, blocking queries", consul_cluster.ConsulCluster, BlockingQueries))


def wait_quiet(member):
    """Nothing else shows that blocking queries have begun to wait."""
    def is_quiet():
        before = cpu_seconds(member)
        time.sleep(QUIET_S)
        return cpu_seconds(member) - before < QUIET_S / 20
    pandotest.wait_until(is_quiet, "an idle leader")


def wake(leader, watchers):
    """Each watcher's delay after one write, and the leader's CPU time for it."""
    value, delays = os.urandom(VALUE_BYTES), []
    write = watchers.arm(value)
    with select.epoll() as poller:
        for sock in watchers.sockets:
            poller.register(sock, select.EPOLLIN | select.EPOLLONESHOT)
        wait_quiet(leader)
        assert not poller.poll(0), "a watcher has input before the write"
        cpu_before, began = cpu_seconds(leader), time.perf_counter()
        watchers.writer.sendall(write)
        while len(delays) < len(watchers.sockets):
            ready = poller.poll(zkwire.PATIENCE)
            assert ready, "only %d watchers have heard" % len(delays)
            delays += [time.perf_counter() - began] * len(ready)
    expected = watchers.finish(value)
    for sock in watchers.sockets:
        event = sock.recv(4096)
        assert expected in event, event
    wait_quiet(leader)
    return delays, cpu_seconds(leader) - cpu_before


def measure(leader, watchers, seconds):
    until, wakes = time.monotonic() + seconds, [wake(leader, watchers)]
    while time.monotonic() < until:
        wakes.append(wake(leader, watchers))
    delays, cpu = zip(*wakes)
    percentiles = statistics.quantiles((delay for one in delays for delay in one), n=100)
    return {"last": statistics.median(map(max, delays)), "p50": percentiles[49], "p99": percentiles[98],
            "cpu": statistics.median(cpu)}


def cells(rounds, reference):
    medians = [1000 * statistics.median(one[key] for one in rounds) for key in ("cpu", "p50", "p99", "last")]
    return [*(figures.amount(median, "ms") for median in medians),
            "-" if rounds is reference else figures.ratio(*figures.values((rounds, reference), "last"))]


def main():
    parser = figures.parser(__doc__, seconds=2.5)
    parser.add_argument("--watchers", type=int, default=1000)
    options = parser.parse_args()
    run, systems = figures.Run(options), {}
    registries.prefer("etcd-3.7")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        leaders = [stack.enter_context(start()).wait_leader() for _, start, _ in SYSTEMS]
        for leader, (name, _, kind) in zip(leaders, SYSTEMS):
            watchers = kind(stack, leader, options.watchers)
            watchers.writer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            wake(leader, watchers)  # at once, since a connection without a first request times out
            systems[name] = leader, watchers
        sides = run.alternate("watchers", lambda system: measure(*system, options.seconds), systems)
    head = [f"{options.watchers:,} watchers of a key", "Leader's CPU", "Median", "p99", "The last", "Times as long"]
    body = [[name, *cells(rounds, sides[0])] for name, rounds in zip(systems, sides) if rounds]
    run.finish([*figures.markdown(head, body), f"{options.rounds} rounds of {options.seconds:g} s."])


if __name__ == "__main__":
    main()
