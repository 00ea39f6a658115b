#!/usr/bin/env python3
"""http_flood.py [--count N] [--clients N]: what a flood of monitoring requests and stalled readers cost an ensemble.

Three members with default timeouts take N pipelined writes, first alone and then while the leader's HTTP port is
flooded. Exits with 1 if the flood caused an election or ended a session with a timeout of two seconds."""

import contextlib
import selectors
import subprocess
import sys
import threading
import time

import command
import command_line
import pandotest
import web
import zkwire
from ensemble import Ensemble

PATHS = (b"/metrics", b"/readyz", b"/commands/dump", b"/commands/stats")
DEPTH = 16


def flood(port, clients, done):
    """Keeps DEPTH pipelined requests on each connection."""
    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        for i in range(clients):
            request = b"GET %s HTTP/1.1\r\n\r\n" % PATHS[i % len(PATHS)]
            stack.enter_context(port.socket(receive_buffer=1024)).sendall(request * 500)  # never read
            sock = stack.enter_context(port.socket())
            sock.sendall(request * DEPTH)
            selector.register(sock, selectors.EVENT_READ, request)
        while not done.is_set():
            for key, _ in selector.select(0.1):
                key.fileobj.sendall(key.data * key.fileobj.recv(1 << 20).count(b"HTTP/1.1 "))


def write_seconds(leader, owner, count):
    begun = time.monotonic()
    with subprocess.Popen([command.TOOL, "-s", leader.hosts, "bench", "--count", str(count), "fill"],
                          stdout=subprocess.DEVNULL) as bench:
        pandotest.wait_until(lambda: owner.call("ping") and bench.poll() is not None, "the writes", patience=3600)
    assert bench.returncode == 0
    return time.monotonic() - begun


def main():
    def more(parser):
        parser.add_argument("--count", type=int, default=1000000)
        parser.add_argument("--clients", type=int, default=200)

    options, server_class = command_line.parse(__doc__, more)
    with Ensemble(server_class, start=False) as e:
        ports = {member.number: web.Port() for member in e}
        for member in e:
            member.own["httpAddress"] = ports[member.number].address
            member.start()
        leader = e.wait_whole()
        port, done = ports[leader.number], threading.Event()
        with leader.client(timeout=2000) as owner:
            for i in range(1000):
                owner.send("create", "/ephemeral-%d" % i, flags=zkwire.EPHEMERAL)
            quiet = write_seconds(leader, owner, options.count)
            before = port.metrics()
            thread = threading.Thread(target=flood, args=(port, options.clients, done))
            thread.start()
            try:
                flooded = write_seconds(leader, owner, options.count)
            finally:
                done.set()
                thread.join()
            after = port.metrics()
    replies, elections, expired = (after[name] - before[name] for name in (
        'pando_http_responses_total{class="2xx"}', "pando_elections_total", "pando_sessions_expired_total"))
    print("writes: %.2f s alone, %.2f s with %.0f HTTP replies a second (%.2f times as long)"
          % (quiet, flooded, replies / flooded, flooded / quiet))
    print("elections: %d, expired sessions: %d" % (elections, expired))
    sys.exit(1 if elections or expired else 0)


if __name__ == "__main__":
    main()
