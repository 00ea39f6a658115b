"""Workers join, leave, hang and die while the members of their ensemble fail. A seed chooses what happens.

After each step, no shard has had two owners: neither by the workers' own reports, nor by the order of their fenced
writes. Once the faults end, every shard has one owner, and the loads differ by at most one."""

import contextlib
import itertools
import random
import signal
import time

import pytest

import built
from ensemble import QUICK_ELECTIONS, Ensemble
from jobs import until
from shard_fleet import Fleet, even_owners, overlaps
from variants import Variant

OPTIONS = {
    "steps": 25,
    "seed": random.randrange(1 << 32),
}
VARIANTS = [
    Variant("plain"),
    Variant("long", pytest.mark.long, steps=1000),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, steps=100, zookeeper=True),
]
WORKERS = built.target("tests/recipes/recipes_shard_workers")
COUNT, SESSION_MS, WORKERS_MAX = 13, 1500, 7


class World:
    def __init__(self, stack, servers, chance):
        self.stack, self.servers, self.chance = stack, servers, chance
        self.fleets, self.live, self.hung, self.mend = [], [], [], None

    def join(self):
        if len(self.live) < WORKERS_MAX:
            number = len(self.fleets)
            self.fleets.append(self.stack.enter_context(Fleet(
                WORKERS, self.servers.hosts, "/shards", COUNT, session_ms=SESSION_MS,
                drain_ms=self.chance.choice([0, 10, 200]), log="/log")))
            self.fleets[number].order("join", number)
            self.live.append(number)

    def depart(self, how):
        if len(self.live) > 1:
            number = self.live.pop(self.chance.randrange(len(self.live)))
            how(self.fleets[number], number)

    def leave(self):
        self.depart(lambda fleet, number: fleet.order("leave", number))

    def die(self):
        self.depart(lambda fleet, _: fleet.process.kill())

    def hang(self):
        self.hung.append(self.fleets[self.chance.choice(self.live)].process)
        self.hung[-1].send_signal(signal.SIGSTOP)

    def wake(self):
        while self.hung:
            self.hung.pop().send_signal(signal.SIGCONT)

    def fail_or_mend_a_member(self):
        member, pauses = self.chance.choice(list(self.servers)), self.chance.random() < 0.5
        if self.mend is not None:
            self.mend()
            self.mend = None
        elif pauses:
            member.pause()
            self.mend = member.resume
        else:
            member.kill9()
            self.mend = member.start

    def events(self, numbers=None):
        return [event for number in numbers or range(len(self.fleets)) for event in self.fleets[number].events()]


def late_writes(names):
    writes = sorted((shard, order, fence) for shard, fence, order in (map(int, name.split("-")) for name in names))
    return [(a, b) for a, b in itertools.pairwise(writes) if a[0] == b[0] and a[2] > b[2]]


def test_no_shard_has_two_owners(t, options):
    print(f"# seed {options.seed}")
    chance = random.Random(options.seed)
    with Ensemble(t.server_class, settings={} if t.real else QUICK_ELECTIONS) as servers, \
            contextlib.ExitStack() as stack:
        with servers[1].client() as c:
            c.must("create", "/log")
        world = World(stack, servers, chance)
        steps = [world.join, world.join, world.join, world.leave, world.die, world.hang, world.wake,
                 world.fail_or_mend_a_member, world.fail_or_mend_a_member]
        for step in [world.join] * 3 + chance.choices(steps, k=options.steps):
            step()
            time.sleep(chance.choice([0, 0.02, 0.2, 0.8]))  # part of the fault, which no check depends on
            if not t.eq(overlaps(world.events()), [], "two owners after " + step.__name__):
                return
        world.wake()
        if world.mend is not None:
            world.mend()
        leader = servers.wait_whole()
        with leader.client() as c:
            def is_settled():
                return (len(c.call("children", "/shards/workers").value or ()) == len(world.live)
                        and len(c.must("children", "/shards")) == COUNT + 1
                        and even_owners(world.events(world.live), COUNT, world.live))

            until("an even spread", is_settled)
            writes = until("fenced writes", lambda: c.must("children", "/log"))
        t.eq(overlaps(world.events()), [], "two owners")
        t.eq(late_writes(writes), [], "writes under an old token")
        print(f"# {sum(e.what == 'taken' for e in world.events())} tenures, "
              f"{sum(e.what == 'lost' for e in world.events())} lost, {len(writes)} fenced writes")
