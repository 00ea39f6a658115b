"""Writes millions of nodes quickly: in multis, whose replies are hardly decoded."""

import itertools
import struct
from collections.abc import Iterable, Iterator

import pandotest
import zkwire

SYSTEMERROR = -1
BATCH_BYTES = 400000
CLICKHOUSE_VALUE_BYTES = 46
END = struct.pack(">i?i", -1, True, -1)


def path_of(number: int, name_bytes: int = 8) -> str:
    return f"/{number:0{name_bytes}}"


def batches(numbers: range, node_bytes: int) -> Iterator[range]:
    size = max(BATCH_BYTES // (node_bytes + 300), 1)
    return (numbers[at:at + size] for at in range(0, len(numbers), size))


def write(client: zkwire.Client, op: str, paths: Iterable[str], *args: object, **options: object) -> bool:
    """One multi with the same arguments for each path. False if the server is full."""
    head = struct.pack(">i?i", zkwire.OPS[op], False, -1)
    tail = zkwire.BODIES[op]("", *args, **options)[4:]
    body = b"".join(head + zkwire.text(path) + tail for path in paths)
    client.send_frame(struct.pack(">ii", 1, zkwire.OPS["multi"]) + body + END)
    reply = client.recv_frame()
    if reply is None:
        raise zkwire.Closed("closed during a multi")
    error = struct.unpack_from(">i", reply, 12)[0]
    if error == SYSTEMERROR:
        return False
    assert error == 0 and reply[16:20] == head[:4], reply[:40]
    return True


def fill(client: zkwire.Client, value: bytes, first: int = 0, name_bytes: int = 8) -> Iterator[int]:
    """Creates numbered nodes until the server is full. Yields the next number after each batch."""
    for batch in batches(range(first, 10**8), len(value) + name_bytes):
        if not write(client, "create", (path_of(n, name_bytes) for n in batch), value):
            return
        yield batch.stop


def exhaust(client: zkwire.Client) -> None:
    """Creates nodes until the server's memory is full for every write."""
    def is_full() -> bool:
        client.call("create", "/filler-", bytes(100000), flags=zkwire.SEQUENTIAL)
        return bool(client.call("set", "/", b"").err != 0)
    pandotest.wait_until(is_full, "a full server", pause=0)


def clickhouse_paths() -> Iterator[str]:
    """An endless tree like a large ClickHouse's, parents first: paths of 115 bytes, names of 24, 100 to a directory."""
    top = "/" + "t" * 39
    yield top
    for table in itertools.count():
        yield f"{top}/{table:024}"
        for directory in range(100):
            parent = f"{top}/{table:024}/{directory:024}"
            yield parent
            yield from (f"{parent}/{part:024}" for part in range(100))


def fill_paths(client: zkwire.Client, value: bytes, paths: Iterator[str]) -> Iterator[int]:
    """Like fill, with the next of those paths."""
    for batch in batches(range(10**8), len(value) + 100):
        if not write(client, "create", itertools.islice(paths, len(batch)), value):
            return
        yield batch.stop
