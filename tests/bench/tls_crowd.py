#!/usr/bin/env python3
"""tls_crowd.py LIBPANDO: restarts a server under a crowd of TLS clients, and counts the handshakes that they need and
the sessions that they lose. LIBPANDO is the shared library, so releases can be compared."""

import argparse
import ctypes
import multiprocessing
import os
import re
import resource
import tempfile
import time
from multiprocessing.connection import Connection

import command_line
import pandotest
import pki

CLIENTS_PER_PROCESS = 250
PATIENCE_MS = 300000


def run_clients(options: argparse.Namespace, port: int, parent: Connection) -> None:
    library = ctypes.CDLL(options.library)
    library.pando_session_id.restype = ctypes.c_int64

    def session_of(client: ctypes.c_void_p) -> int:
        assert library.pando_wait(client, PATIENCE_MS) == 0
        return int(library.pando_session_id(client))

    clients, sessions = [ctypes.c_void_p() for _ in range(CLIENTS_PER_PROCESS)], []
    for client in clients:
        assert library.pando_new(b"127.0.0.1:%d" % port, ctypes.byref(client)) == 0
        assert library.pando_set_session_timeout(client, options.session_ms) == 0
        assert library.pando_start_thread(client) == 0
        sessions.append(session_of(client))
    parent.send(None)
    parent.recv()
    parent.send(sum(session_of(client) != before for client, before in zip(clients, sessions)))
    parent.recv()


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("library")
    parser.add_argument("--processes", type=int, default=6, help="of 250 clients each (default: %(default)s)")
    parser.add_argument("--session-ms", type=int, default=30000, help="(default: %(default)s)")


def main() -> None:
    options, server_class = command_line.parse(__doc__, add_options)
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with tempfile.TemporaryDirectory() as directory:
        ca, port = pki.CA(directory), pandotest.free_port()
        user = ca.client("user")
        os.environ.update(PANDO_CA=ca.cert, PANDO_CERT=user.cert, PANDO_KEY=user.key)
        settings = {**ca.settings(ca.member("member")), "secureClientPort": port, "maxClientCnxns": 0, "ioThreads": 1,
                    "secureClientPortAddress": "127.0.0.1", "maxSessionTimeout": options.session_ms,
                    "4lw.commands.whitelist": "*"}
        with server_class(settings) as server:
            pipes = [multiprocessing.Pipe() for _ in range(options.processes)]
            for _, theirs in pipes:
                multiprocessing.Process(target=run_clients, args=(options, port, theirs), daemon=True).start()
                theirs.close()
            for ours, _ in pipes:
                ours.recv()
            print("all clients are connected", flush=True)
            server.kill9()
            time.sleep(2)
            server.start()
            began = time.monotonic()
            for ours, _ in pipes:
                ours.send(None)
            lost = sum(ours.recv() for ours, _ in pipes)
            counts = dict(re.findall(r"tls_client_(handshakes|refused_\w+)\t([1-9]\d*)", server.word("mntr")))
            each = sum(map(int, counts.values())) / (options.processes * CLIENTS_PER_PROCESS)
            print(f"{each:.2f} handshakes a client {counts}, {lost} sessions lost, "
                  f"all back after {time.monotonic() - began:.0f} s")


if __name__ == "__main__":
    main()
