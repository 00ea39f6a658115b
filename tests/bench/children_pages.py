#!/usr/bin/env python3
"""Pages of a large directory: the first, which builds the index, the later ones against getChildren, and what the
index costs creates and deletes. Usage: children_pages.py PANDOD [CHILDREN]"""

import os
import random
import statistics
import sys
import threading
import time
from collections.abc import Callable

import pandotest
import zkwire

BATCH = 1000


def seconds(action: Callable[[], object]) -> float:
    start = time.perf_counter()
    action()
    return time.perf_counter() - start


def write_all(client: zkwire.Client, op: str, names: list[str]) -> float:
    """Seconds for pipelined multis, without the time to encode them."""
    bodies = [zkwire.body_multi([(op, "/d/" + name) for name in names[at:at + BATCH]])
              for at in range(0, len(names), BATCH)]
    start = time.perf_counter()
    for at in range(0, len(bodies), 8):
        for body in bodies[at:at + 8]:
            client.send_raw(zkwire.OPS["multi"], body)
        while client.pending:
            assert client.recv().body[:4] == zkwire.i32(zkwire.OPS[op])
    return time.perf_counter() - start


def measure(server: pandotest.Pandod, count: int) -> None:
    rand = random.Random(1)
    names = [f"{rand.getrandbits(64):016x}" for _ in range(count + count // 10)]
    extra = names[count:]
    with server.client(timeout=40000) as c, server.client(timeout=40000) as other:
        c.must("create", "/d")
        write_all(c, "create", names[:count])
        plain = write_all(c, "create", extra) + write_all(c, "delete", extra)

        build = threading.Thread(target=lambda: c.must("children_page", "/d", limit=1))
        waits = []
        start = time.perf_counter()
        build.start()
        while build.is_alive() or not waits:
            waits.append(seconds(lambda: other.must("set", "/d")))
        print(f"first page of {count} children in random order: {time.perf_counter() - start:.3f} s")
        print(f"another client's writes meanwhile: median {statistics.median(waits) * 1e3:.2f} ms, "
              f"longest {max(waits) * 1e3:.2f} ms")

        def page() -> None:
            body = zkwire.body_children_page("/d", limit=100, after=rand.choice(names))
            c.call_raw(zkwire.OPS["children_page"], body)

        one = statistics.median(seconds(page) for _ in range(200))
        whole = seconds(lambda: c.call_raw(zkwire.OPS["children"], zkwire.body_watch("/d")))
        print(f"a page of 100: {one * 1e3:.3f} ms; getChildren: {whole * 1e3:.1f} ms")
        indexed = write_all(c, "create", extra) + write_all(c, "delete", extra)
        print(f"creates and deletes take {indexed / plain:.2f} times as long with the index")
    metrics = dict(line.split("\t") for line in server.word("mntr").splitlines())
    print(f"index: {int(metrics['zk_pando_child_index_bytes']) / count:.1f} bytes per child")


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    pandotest.Pandod.path = os.path.abspath(sys.argv[1])
    with pandotest.Pandod({"4lw.commands.whitelist": "*"}) as server:
        measure(server, int(sys.argv[2]) if len(sys.argv) == 3 else 1000000)


if __name__ == "__main__":
    main()
