#!/usr/bin/env python3
"""test_lease.py HOLDER: a lock's holder learns of its loss, although its connection seems well."""

import os
import socket
import struct
import sys
import threading

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib")]

import pandotest  # noqa: E402
from pandotest import Runner, wait_until  # noqa: E402
from programs import Program  # noqa: E402
from proxy import Proxy  # noqa: E402

EVENT = struct.pack(">iiqiiii2s", 30, -1, 1, 0, 3, 3, 2, b"/e")


def events(holder: Program) -> list[str]:
    return [line.split()[0] for line in holder.output.lines]


class Stalling(Proxy):
    """Once stalled, it passes no more requests on, and sends the client an endless backlog of events."""

    stalled = False

    def _to_client(self, server: socket.socket, client: socket.socket) -> None:
        while (data := server.recv(65536)) and not self.stalled:
            client.sendall(data)

    def _to_server(self, client: socket.socket, server: socket.socket) -> None:
        while (data := client.recv(65536)) and not self.stalled:
            server.sendall(data)
        try:
            client.sendall(EVENT[:10])
            while not threading.Event().wait(0.05):
                client.sendall(EVENT[10:] + EVENT[:10])
        except OSError:
            pass


def stalled_requests(t: Runner, holder: str) -> None:
    with t.server() as server, Stalling(server.address) as proxy, Program(holder, proxy.hosts, "5000") as first:
        first.line("TAKEN")
        proxy.stalled = True
        wait_until(lambda: len(events(first)) > 1, "another event")
        t.eq(events(first), ["TAKEN", "LOST"], "the events")


def main() -> None:
    options, server_class = pandotest.arguments(__doc__, lambda parser: parser.add_argument("holder"))
    runner = Runner(options, server_class)
    runner.run("a holder whose requests stall while events arrive loses its lock", stalled_requests, options.holder)
    runner.finish()


if __name__ == "__main__":
    main()
