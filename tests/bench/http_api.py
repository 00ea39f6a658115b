#!/usr/bin/env python3
"""http_api.py: the data API of one server, with fsync on. Keep-alive reads a second, measured by wrk; the time from
sending a write until the last of many watchers has its reply or event; and the time for a page of a large directory.
Each figure is the median of several rounds.

The status is 1 below 20,000 reads a second, or above 100 ms for the watchers."""

import argparse
import resource
import selectors
import shutil
import socket
import statistics
import sys
import time

import command_line
import httpapi
import pandotest
from pandotest import metric
from wrk import wrk

READS_A_SECOND = 20000
WATCHERS_MS = 100


def read_rate(server, target, seconds):
    return wrk("http://127.0.0.1:%d/v1%s" % (server.api.port, target), seconds)


def wake_ms(server, count, target, sign):
    """Until each of so many requests has received the sign, which the write makes the server send."""
    index = server.api.put("/nodes/watched", b"old").index
    with selectors.DefaultSelector() as selector, server.client() as writer:
        for _ in range(count):
            sock = socket.create_connection(("127.0.0.1", server.api.port))
            sock.sendall(b"GET /v1%s&index=%d HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n" % (target, index))
            selector.register(sock, selectors.EVENT_READ, bytearray())
        keys = list(selector.get_map().values())
        pandotest.wait_until(lambda: metric(server, "zk_watch_count") == count, "all watches")
        begun = time.monotonic()
        writer.send("set", "/watched", b"news")
        while selector.get_map():
            for key, _ in selector.select():
                received = key.fileobj.recv(4096)
                if not received:
                    sys.exit("a watcher was disconnected")
                key.data.extend(received)
                if sign in key.data:
                    selector.unregister(key.fileobj)
        took = time.monotonic() - begun
    for key in keys:
        key.fileobj.close()
    pandotest.wait_until(lambda: metric(server, "zk_watch_count") == 0, "no watches")
    return took * 1000


def fill(server, count):
    with server.client() as c:
        c.must("create", "/many")
        for at in range(0, count, 5000):
            c.must("multi", [("create", "/many/n-%010d" % n) for n in range(at, min(at + 5000, count))])


def page_ms(server, after):
    begun = time.monotonic()
    pending = server.api.begin("GET", "/nodes/many?children&after=n-%010d" % after)
    response = pending.connection.getresponse()
    if response.status != 200 or not response.read():
        sys.exit("a page has failed with status %d" % response.status)
    pending.close()
    return (time.monotonic() - begun) * 1000


def more_options(parser: argparse.ArgumentParser):
    parser.add_argument("--seconds", type=int, default=5, help="of each round of reads")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--watchers", type=int, default=1000)
    parser.add_argument("--children", type=int, default=1000000)


def main():
    options, server_class = command_line.parse(__doc__, more_options)
    if shutil.which("wrk") is None:
        sys.exit("this needs wrk: apt-get install wrk")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    def median(measure, *args):
        return statistics.median(measure(server, *args) for _ in range(options.rounds))
    with httpapi.serve(pandotest.Checks(options), {"httpMaxConnectionsPerAddress": 0}) as server:
        server.api.put("/nodes/read", b"x" * 100)
        rates = {kind: median(read_rate, target, options.seconds)
                 for kind, target in (("JSON", "/nodes/read"), ("raw", "/nodes/read?raw"))}
        for kind, rate in rates.items():
            print("%s reads of 100 bytes, 64 connections: %.0f/s" % (kind, rate))
        wakes = {kind: median(wake_ms, options.watchers, target, sign) for kind, target, sign in (
            ("blocking queries", b"/nodes/watched?wait=5m", b"news"),
            ("event streams", b"/events/watched?recursive", b"event: changed"))}
        for kind, ms in wakes.items():
            print("%d %s, until the last is told: %.1f ms" % (options.watchers, kind, ms))
        fill(server, options.children)
        print("a page of 1,000 among %d children: %.0f ms" % (options.children, median(page_ms, options.children // 2)))
    sys.exit(min(rates.values()) < READS_A_SECOND or max(wakes.values()) > WATCHERS_MS)


if __name__ == "__main__":
    main()
