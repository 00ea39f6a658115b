"""For `compare`: the latency of a write and of a sync at a follower, in round trips between the members.

The members reach each other through delaying proxies; the client reaches the follower directly.
"""

import statistics
import time
from typing import Any

import figures
import pandotest
import zkwire
from slow_links import SlowEnsemble

ROUND_TRIP_S = 0.02
REQUESTS = 20


def slow_ensemble(kind: type[pandotest.Server], module: str) -> SlowEnsemble:
    """Not started, and without a delay yet."""
    return SlowEnsemble(kind, module, 0, figures.USUAL)


class RoundTrips:
    """A measurement, as compare_rows has them. `module` is the path of tests/proc/detour.c, built."""

    module = ""

    def __call__(self, group: Any) -> dict[str, float]:
        kind = pandotest.ZooKeeper if group.kind == "zookeeper" else pandotest.Pandod
        with slow_ensemble(kind, self.module) as e:
            if group.kind == "before":
                e.use_release(group.servers[0].path)
            for server in e:
                server.start()
            with e.others(e.wait_whole())[0].client() as client:
                client.must("create", "/round-trips")
                write, sync = ("set", "/round-trips", b"x" * 128), ("sync", "/round-trips")
                for request in (write, sync):  # warms up a JVM
                    median_s(client, request, 5 * REQUESTS)
                e.delay = ROUND_TRIP_S / 2
                return {"write": median_s(client, write, REQUESTS) / ROUND_TRIP_S,
                        "sync": median_s(client, sync, REQUESTS) / ROUND_TRIP_S}


def median_s(client: zkwire.Client, request: tuple[Any, ...], count: int) -> float:
    """The median latency of that request, sent one at a time."""
    took = []
    for _ in range(count):
        begun = time.monotonic()
        client.must(*request)
        took.append(time.monotonic() - begun)
    return statistics.median(took)
