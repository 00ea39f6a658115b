"""Workers that share shards (tests/recipes/shard_workers.c), and what their reports show."""

import collections
import itertools
import subprocess
from collections.abc import Iterable
from typing import NamedTuple, Self

import pandotest
from command import PATIENCE


class Event(NamedTuple):
    us: int
    worker: int
    what: str
    shard: int
    fence: int


class Fleet:
    """One process with any number of workers. Usable in `with`."""

    def __init__(self, program: str, hosts: str, path: str, count: int, *, session_ms: int = 40000, drain_ms: int = 0,
                 log: str | None = None) -> None:
        words = [program, hosts, path, str(count), str(session_ms), str(drain_ms), *filter(None, [log])]
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.output = pandotest.Output(self.process.stdout)
        self.count = count
        self._events: list[Event] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self.output.thread.join(PATIENCE)
        assert self.process.stdin is not None
        self.process.stdin.close()

    def order(self, verb: str, *workers: int) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write("".join(f"{verb} {worker}\n" for worker in workers).encode())
        self.process.stdin.flush()

    def events(self) -> list[Event]:
        for line in self.output.lines[len(self._events):]:
            us, worker, what, shard, fence = line.split()
            self._events.append(Event(int(us), int(worker), what, int(shard), int(fence)))
        return list(self._events)

    def wait_for(self, worker: int, what: str) -> None:
        pandotest.wait_until(lambda: any((e.worker, e.what) == (worker, what) for e in self.events()), what, PATIENCE)

    def settle(self, workers: Iterable[int]) -> dict[int, int]:
        """Waits until those workers share all shards evenly. Returns the owner of each."""
        live = list(workers)
        found: dict[int, int] = pandotest.wait_until(lambda: even_owners(self.events(), self.count, live),
                                                     "an even spread", PATIENCE, pause=0.05)
        return found


def even_owners(events: Iterable[Event], count: int, workers: list[int]) -> dict[int, int] | None:
    """The owner of each shard, if each has one among those workers, and their loads differ by at most one."""
    held: dict[tuple[int, int], int] = {}
    for event in events:
        if event.what == "taken":
            held[event.shard, event.fence] = event.worker
        elif event.what in ("asked", "released", "lost"):
            held.pop((event.shard, event.fence), None)
    loads = collections.Counter(held.values())
    shares = [loads[worker] for worker in workers]
    is_even = sum(shares) == len(held) == count and max(shares) - min(shares) <= 1
    owners = {shard: worker for (shard, _), worker in held.items()}
    return owners if is_even and len(owners) == count else None


def overlaps(events: Iterable[Event]) -> list[tuple[Event, Event]]:
    """Each report of work on a shard that is later than one under a higher token, with that one."""
    working = sorted((e for e in events if e.what == "work"), key=lambda e: (e.shard, e.us))
    return [(a, b) for a, b in itertools.pairwise(working) if a.shard == b.shard and a.fence > b.fence]


def rests_ms(events: Iterable[Event]) -> list[float]:
    """For each move, the time from the release to the next worker's start."""
    released: dict[int, int] = {}
    rests = []
    for event in sorted(events):
        if event.what == "released":
            released[event.shard] = event.us
        elif event.what == "taken" and event.shard in released:
            rests.append((event.us - released.pop(event.shard)) / 1000)
    return rests
