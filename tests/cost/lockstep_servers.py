"""Servers that run in lockstep (lockstep.py), and their clients."""

import contextlib
import os
import shutil
import sqlite3
import struct
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any

import consul_cluster
import etcd_cluster
import pandotest
import zkwire
from ensemble import Ensemble
from lockstep import Counts, Scheduler
from pandotest import Pandod, Server

START_MS = 5000  # of virtual time, for the bootstrap and the first election
SETTLE_MS = 1500  # for the history and the state file to catch up
# The default of ioThreads depends on the machine.
SETTINGS = {"ioThreads": 1, "maxSessionTimeout": 600000, "maxClientCnxns": 0}


class Session:
    """A client of servers that only run when the scheduler lets them."""

    def __init__(self, scheduler: Scheduler, server: Server, stack: contextlib.ExitStack) -> None:
        self.scheduler, self.server, self.stack = scheduler, server, stack
        self.client = stack.enter_context(zkwire.Client(server.address, shake=False))
        self.client.send_frame(zkwire.connect_request(timeout=600000))
        scheduler.run()
        assert self.client.recv_session() is not None, "the handshake was refused"
        self.value: Any = None

    def call(self, name: str, *args: object, times: int = 1, **kwargs: object) -> Counts:
        """Sends the request so many times in one packet. Returns the cost, and keeps the last reply in `value`."""
        return self.call_each(name, [args] * times, **kwargs)

    def call_each(self, name: str, arguments: Sequence[tuple[object, ...]], **kwargs: object) -> Counts:
        """Likewise, with a request for each tuple of arguments."""
        return self.pipeline([(name, *args) for args in arguments], **kwargs)

    def pipeline(self, requests: Sequence[tuple[object, ...]], **kwargs: object) -> Counts:
        """Likewise, where each tuple begins with the request's name."""
        self.client.send_bytes(b"".join(self.client.encode(*request, **kwargs) for request in requests))
        counts = self.scheduler.run()
        for request in requests:
            reply = self.client.recv()
            assert reply.err == 0, f"{request!r} has failed with {reply.err}"
            self.value = reply.value
        return counts


def history_bytes(scheduler: Scheduler, server: Server) -> tuple[int, int]:
    """Lets the history catch up. Returns the size of all its records, before and after compression."""
    scheduler.advance(SETTLE_MS)
    if not os.path.exists(os.path.join(server.data, "history.db")):
        return 0, 0
    with tempfile.TemporaryDirectory() as directory:  # the server has locked its file
        for name in "history.db", "history.db-wal":
            shutil.copy(os.path.join(server.data, name), directory)
        with contextlib.closing(sqlite3.connect(os.path.join(directory, "history.db"))) as db:
            # Two checksums, then a history_block (schema/disk.def).
            sizes = [struct.unpack_from(">8x20xII", head) for head, in db.execute("SELECT head FROM blocks")]
    return sum(size[0] for size in sizes), sum(size[1] for size in sizes)


def open_ports(server: Server, settings: dict[str, object]) -> None:
    etcd_cluster.open_port(server, settings)
    consul_cluster.open_port(server, settings)


@contextlib.contextmanager
def one_server(scheduler: Scheduler, settings: dict[str, object], ports: bool = False) -> Iterator[list[Server]]:
    class Preloaded(Pandod):
        def command(self) -> list[str]:
            return scheduler.prefix + super().command()

    with Preloaded(settings, port=pandotest.free_port(), start=False) as server:
        if ports:
            open_ports(server, server.settings)
        server.spawn()
        scheduler.adopt()
        scheduler.advance(START_MS)
        yield [server]


@contextlib.contextmanager
def three_servers(scheduler: Scheduler, settings: dict[str, object], ports: bool = False) -> Iterator[list[Server]]:
    """The leader first."""
    def follows(server: Server) -> bool:
        with zkwire.connect(server.address) as sock:
            sock.sendall(b"srvr\n")
            scheduler.run()
            return b"Mode: leader" not in sock.recv(65536)

    with Ensemble(Pandod, 3, settings, start=False, before=scheduler.prefix) as group:
        group.use_release(Pandod.path)
        for server in group:
            if ports:
                open_ports(server, server.own)
            server.start()
            scheduler.adopt()
        scheduler.advance(START_MS)
        servers = sorted(group, key=follows)
        assert not follows(servers[0]), "no leader was elected"
        scheduler.order([server.process.pid for server in servers])
        yield servers
