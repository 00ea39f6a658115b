#!/usr/bin/env python3
"""capacity.py [--zookeeper] [--mib N] [--value BYTES]... [--clickhouse]: how many nodes one server holds in a cgroup.

pandod serves HTTP too, as it does when it is installed, and is filled until it refuses. ZooKeeper has a heap of three
quarters of the memory, and is filled until it fails. It needs the right to create cgroups."""

import argparse
import itertools
import os
from collections.abc import Iterator

import bulk
import cgroups
import command_line
import pandotest
import zkwire

IN_FLIGHT = 200


def fill_singly(client: zkwire.Client, value: bytes, paths: Iterator[str]) -> Iterator[int]:
    """Like bulk.fill_paths. ZooKeeper keeps its last 500 transactions, so large multis would fill its heap."""
    for first in itertools.count(0, IN_FLIGHT):
        client.send_bytes(b"".join(client.encode("create", next(paths), value) for _ in range(IN_FLIGHT)))
        assert not any(client.recv().err for _ in range(IN_FLIGHT))
        client.log.clear()
        yield first + IN_FLIGHT


def measure(server_class: type, mib: int, value_bytes: int, paths: Iterator[str]) -> str:
    with cgroups.container(mib << 20) as group, server_class(start=False) as server:
        command = server.command
        server.command = lambda: group.prefix + command()
        if server.real:
            server.memory, server.java = f"{mib * 3 // 4}m", ["-XX:+ExitOnOutOfMemoryError"]
        else:
            server.settings["httpAddress"] = f"127.0.0.1:{pandotest.free_port()}"
        server.start()
        counts = [0]
        try:
            with server.client() as client:
                counts.extend((fill_singly if server.real else bulk.fill_paths)(client, os.urandom(value_bytes), paths))
        except (OSError, zkwire.Closed) as error:
            return f"{counts[-1]:,}, then {'killed for memory' if group.kills() else error}"
        return f"{counts[-1]:,}, then refused; at most {pandotest.peak_bytes(server) >> 20} MiB resident"


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--mib", type=int, default=1024, help="the cgroup's memory (default: 1024)")
    parser.add_argument("--value", type=int, action="append", help="bytes of each node (default: 100 and 3000)")
    parser.add_argument("--clickhouse", action="store_true", help="a tree like ClickHouse's instead")


def main() -> None:
    options, server_class = command_line.parse(__doc__, add_options)
    for size in options.value or ([bulk.CLICKHOUSE_VALUE_BYTES] if options.clickhouse else [100, 3000]):
        paths = bulk.clickhouse_paths() if options.clickhouse else map(bulk.path_of, itertools.count())
        print(f"nodes of {size} B in {options.mib} MiB:", measure(server_class, options.mib, size, paths), flush=True)


if __name__ == "__main__":
    main()
