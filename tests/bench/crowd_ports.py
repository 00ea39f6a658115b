#!/usr/bin/env python3
"""crowd.py's first shape on the HTTP ports, beside etcd 3.7 and Consul: a crowd watches a prefix, one client writes
there one key at a time, and another reads. Each system is one durable server. Consul's crowd asks for a single key that
is written again and again, since the reply for a prefix repeats all its keys. It needs the etcd and Consul that
tools/test --apps installs."""

import contextlib
import itertools
import multiprocessing
import resource
import statistics
import subprocess
import time

import consul_cluster
import etcd_cluster
import figures
import grpc_wire
import pandotest
import registries
import web

WATCHERS, MARK = 1000, "crowded"
ROUNDS = itertools.count()


class Etcd:
    """Like the next two: `watcher` gives a socket on which events will arrive, and `client` two functions."""
    again = ""

    def __init__(self, port):
        self.port = port

    def watcher(self, stack, name):
        c = stack.enter_context(grpc_wire.Connection(self.port))
        request = grpc_wire.framed([(1, [(1, f"/{name}/".encode()), (2, f"/{name}0".encode())])])
        watch = c.open("/etcdserverpb.Watch/Watch", request, end=False)
        c.h2.increment_flow_control_window(1 << 30, watch.number)
        c.next(watch)
        c.flush()
        return c.sock

    def client(self, stack, name):
        c = stack.enter_context(grpc_wire.Connection(self.port))
        return (lambda n: c.call("/etcdserverpb.KV/Put", [(1, f"/{name}/{MARK}-{n}".encode()), (2, b"value")]),
                lambda: c.call("/etcdserverpb.KV/Range", [(1, b"/other"), (7, 1)]))


class Http:
    again = ""

    def __init__(self, port):
        self.port = port

    def requester(self, stack):
        sock = stack.enter_context(self.port.socket())

        def request(line):
            sock.sendall(f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n".encode())
            web.read_reply(sock)
        return request

    def watcher(self, stack, name):
        sock = stack.enter_context(self.port.socket())
        sock.sendall(f"GET /v1/events/{name}?recursive HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        assert b" 200 " in sock.recv(4096)
        return sock

    def client(self, stack, name):
        request = self.requester(stack)
        request(f"PUT /v1/nodes/{name}")
        return lambda n: request(f"PUT /v1/nodes/{name}/{MARK}-{n}"), lambda: request("GET /v1/nodes/zookeeper")


class Consul(Http):
    again = f"GET /v1/kv/{MARK}?index=# HTTP/1.1\r\nHost: localhost\r\n\r\n"

    def watcher(self, stack, _):
        sock = stack.enter_context(self.port.socket())
        sock.sendall(self.again.replace("#", str(self.port.entry(MARK)["ModifyIndex"])).encode())
        return sock

    def client(self, stack, _):
        request = self.requester(stack)
        request(f"PUT /v1/kv/{MARK}")
        return lambda n: request(f"PUT /v1/kv/{MARK}?flags={n + 1}"), lambda: request("GET /v1/kv/other?stale")


def read_steadily(read, end, pipe):
    times = []
    while (began := time.monotonic()) < end or not times:
        read()
        times.append(time.monotonic() - began)
        time.sleep(0.001)
    pipe.send(1000 * statistics.median(times))


def measure(program, seconds, system):
    name = f"round{next(ROUNDS)}"
    with contextlib.ExitStack() as stack:
        (write, _), (_, read) = system.client(stack, name), system.client(stack, name)
        fds = [system.watcher(stack, name).fileno() for _ in range(WATCHERS)]
        ours, theirs = multiprocessing.Pipe()
        began, writes = time.monotonic(), 0
        reader = multiprocessing.get_context("fork").Process(target=read_steadily, args=(read, began + seconds, theirs))
        reader.start()
        with subprocess.Popen([program, MARK, system.again, *map(str, fds)], pass_fds=fds, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as drain:
            while time.monotonic() < began + seconds:
                write(writes)
                writes += 1
            events, last = drain.communicate()[0].split()
        reader.join()
        return {"events": int(events) / (float(last) - began), "writes": writes / seconds, "read": ours.recv()}


def main():
    options = figures.parser(__doc__, rounds=3, seconds=2).parse_args()
    run = figures.Run(options)
    ports = {"etcd": web.Port(), "http": web.Port(), "consul": consul_cluster.Client()}
    registries.prefer("etcd-3.7")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with pandotest.Pandod({f"{key}Address": port.address for key, port in ports.items()}), \
            etcd_cluster.Etcd() as etcd, consul_cluster.ConsulCluster(1) as consul:
        systems = {"pando, event streams": Http(ports["http"]), "pando, etcd's watches": Etcd(ports["etcd"]),
                   "etcd 3.7": Etcd(etcd.gateway), "pando, blocking queries": Consul(ports["consul"]),
                   "Consul": Consul(consul.wait_leader().consul)}
        sides = run.alternate("crowd", lambda system: measure(run.built("tests/bench/drain"), options.seconds, system),
                              systems, warm_up=False)
    units = {"events": "/s", "writes": "/s", "read": "ms"}
    body = [[name, *(figures.amount(statistics.median(r[key] for r in rounds), unit) for key, unit in units.items())]
            for name, rounds in zip(systems, sides, strict=True) if rounds]
    head = [f"{WATCHERS:,} watchers, one server", "Events", "Writes", "Another client's read, median"]
    run.finish([*figures.markdown(head, body), f"{options.rounds} rounds of {options.seconds:g} s."])


if __name__ == "__main__":
    main()
