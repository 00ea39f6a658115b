#!/usr/bin/env python3
"""pando_shards(3) beside kazoo's SetPartitioner, on one server: a start of all workers, and then a rolling deploy.

Build tests/recipes/recipes_shard_workers first."""

import logging
import re
import statistics
import threading
import time
from typing import Self

from kazoo.client import KazooClient

import figures
import pandotest
from shard_fleet import Event, Fleet, even_owners, rests_ms

SIZES = (64, 8), (1000, 100)
REPLACED = 4
QUIET_S = 0.2  # for which kazoo's group must be unchanged; its default is 30 s


def now_us() -> int:
    return time.monotonic_ns() // 1000


class Partitioners:
    """Like a Fleet, with a thread and a session for each worker."""

    def __init__(self, hosts: str, path: str, count: int) -> None:
        self.hosts, self.path, self.count = hosts, path, count
        self.log: list[Event] = []
        self.live: set[int] = set()
        self.threads: list[threading.Thread] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.live.clear()
        for thread in self.threads:
            thread.join()

    def order(self, verb: str, *workers: int) -> None:
        for worker in workers:
            if verb == "leave":
                self.live.remove(worker)
                continue
            self.live.add(worker)
            self.threads.append(threading.Thread(target=self.work, args=(worker,)))
            self.threads[-1].start()

    def events(self) -> list[Event]:
        return list(self.log)

    def work(self, worker: int) -> None:
        zk = KazooClient(self.hosts, timeout=40)
        zk.start(60)
        partitioner = zk.SetPartitioner(self.path, range(self.count), identifier=str(worker), time_boundary=QUIET_S)
        held: list[int] = []
        while worker in self.live or held:
            partitioner.state_change_event.clear()
            if partitioner.release or worker not in self.live:
                self.log += [Event(now_us(), worker, "released", shard, worker) for shard in held]
                held = []
                if worker in self.live:
                    partitioner.release_set()
            elif partitioner.acquired and not held:
                held = list(partitioner)
                self.log += [Event(now_us(), worker, "taken", shard, worker) for shard in held]
            else:
                partitioner.state_change_event.wait(0.1)
        partitioner.finish()
        zk.stop()
        zk.close()


def received(server: pandotest.Server) -> int:
    found = re.search(r"Received: (\d+)", server.word("srvr"))
    assert found is not None
    return int(found[1])


def change(fleet: Fleet | Partitioners, live: set[int], verb: str, *workers: int) -> float:
    """Returns the seconds until the last shard was taken."""
    begun_us = now_us()
    fleet.order(verb, *workers)
    (live.update if verb == "join" else live.difference_update)(workers)
    pandotest.wait_until(lambda: even_owners(fleet.events(), fleet.count, list(live)), "an even spread", 300, pause=0.2)
    return (max(event.us for event in fleet.events() if event.what == "taken") - begun_us) / 1e6


def deploy(server: pandotest.Server, fleet: Fleet | Partitioners, workers: int) -> figures.Round:
    live: set[int] = set()
    with fleet:
        start_s = change(fleet, live, "join", *range(workers))
        seen, requests = len(fleet.events()), received(server)
        for old in range(REPLACED):
            change(fleet, live, "leave", old)
            change(fleet, live, "join", workers + old)
        rests = rests_ms(fleet.events()[seen:])
        return {"start": start_s, "stopped": len(rests) / (2 * REPLACED), "median": statistics.median(rests),
                "longest": max(rests), "requests": (received(server) - requests) / (2 * REPLACED)}


def main() -> None:
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    options = figures.parser(__doc__, rounds=3).parse_args()
    run, body = figures.Run(options), []
    program = run.built("tests/recipes/recipes_shard_workers")
    with pandotest.Pandod({"maxClientCnxns": 0}) as server:
        for count, workers in SIZES:
            for kind in "pando", "kazoo":
                name = f"{count:,} on {workers}"
                for turn in range(options.rounds):
                    path = f"/{kind}-{count}-{turn}"
                    fleet = (Fleet(program, server.hosts, path, count) if kind == "pando"
                             else Partitioners(server.hosts, path, count))
                    run.add(name, kind, run.host.once(lambda f=fleet, w=workers: deploy(server, f, w)))
                units = {"start": "s", "stopped": "", "median": "ms", "longest": "ms", "requests": ""}
                body.append([name, kind, *(
                    figures.amount(statistics.median(one[key] for one in run.rounds(name, kind)), unit)
                    for key, unit in units.items())])
    run.finish(figures.markdown(["Shards and workers", "Recipe", "Start", "Shards stopped", "Median rest",
                                 "Longest rest", "Requests"], body))


if __name__ == "__main__":
    main()
