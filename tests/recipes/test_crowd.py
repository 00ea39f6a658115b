"""Twenty processes take part in recipes (member.c) while some
of them are killed or stopped for longer than their sessions, and the server is killed and started again. Whatever
happens: fencing numbers only grow, no more have a lease than there are, no reader sees a writer at work, no item of
the queue is lost or done twice, the counter is exact, nobody gets through a barrier early, and in the end everybody
gets on."""

import random
import signal
import time

import pytest

import built
from pandotest import wait_until
from programs import PATIENCE, Member
from variants import Variant

OPTIONS = {
    "actions": 12,  # how many bad things
    "seed": random.randrange(1 << 32),  # which ones
    "each": False,  # one recipe after the other, all twenty at each
}
VARIANTS = [
    Variant("plain"),
    Variant("long", pytest.mark.long, actions=1000),
    Variant("each", pytest.mark.long, actions=100, each=True),
]
PROGRAM = built.target("tests/recipes/recipes_member")

CROWD = {"lock": 4, "leader": 2, "semaphore": 3, "rw": 3, "counter": 2, "queue": 2, "barrier": 4}
LEASES = 2  # of the semaphore, in member.c
ITEMS = 5  # put into the queue after each bad thing


def prepare(server):
    with server.client() as c:
        for path in ["/log", "/log/alive", "/recipe", "/recipe/queue", "/recipe/queue/entries"]:
            c.must("create", path)
        for recipe in CROWD:
            c.must("create", "/log/" + recipe)


def put_items(server, first):
    with server.client() as c:
        for i in range(first, first + ITEMS):
            c.must("create", "/recipe/queue/entries/entry-100-", b"%d" % i, flags=2)


def note_the_living(server):
    """Writes into the barrier's log who is there: who is not, and has said nothing, has died."""
    with server.client() as c:
        c.must("create", "/log/barrier/n-", b"q", flags=2)
        names = c.must("children", "/log/alive")
        c.must("create", "/log/barrier/n-", " ".join(["p"] + names).encode(), flags=2)


def written(c, recipe):
    """What was written, in the order of writing."""
    names = sorted(c.must("children", "/log/" + recipe), key=lambda name: int(name[2:]))
    lines = []
    for at in range(0, len(names), 1000):
        answers = c.must("multi_read", [("get", "/log/%s/%s" % (recipe, name)) for name in names[at:at + 1000]])
        lines += [data.decode() for _, (data, _stat) in answers]
    return lines


def wrong_at_barrier(log, members):
    """What must not be in a barrier's log (member.c says what it is): one let through before all were there, or
    one that has left before others of its round began to."""
    there, left_behind, asked = {}, set(), set()  # there: name to (step, its place in the log)
    for at, line in enumerate(log):
        step, *names = line.split()
        if step == "q":
            asked = set(there)
            continue
        if step == "p":
            for name in asked - set(names):
                there.pop(name, None)
            continue
        name = names[0]
        if name in left_behind:
            yield "%d: %s is still in, and another has left" % (at, name)
        if step == "t" and len(there) < members:
            yield "%d: %s got through with %d there" % (at, name, len(there))
        if step == "g":
            left_behind |= {other for other, (was, since) in there.items() if was == "t" and since < there[name][1]}
        if step in "gf":
            del there[name]
        else:
            there[name] = (step, at)


def most_at_once(fences):
    """How many had a lease at the same time at least: each from the first to the last time that it wrote its number."""
    last = {fence: at for at, fence in enumerate(fences)}
    there, most = set(), 0
    for at, fence in enumerate(fences):
        there.add(fence)
        most = max(most, len(there))
        if last[fence] == at:
            there.remove(fence)
    return most


def trouble(server, recipes, members, done, program, draw):
    """One bad thing; what was killed is replaced."""
    kind = draw.choices(["kill", "stop", "server"], [5, 4, 1])[0]
    victim = draw.randrange(len(members))
    member = members[victim]
    if kind == "kill":
        member.kill()
        done.append(member)
        members[victim] = Member(program, server.hosts, member.recipe, recipes[member.recipe])
    elif kind == "stop":
        member.signal(signal.SIGSTOP)
        time.sleep(draw.choice([0.1, 3]))  # less, and more, than a session: what is waited for is time itself
        member.signal(signal.SIGCONT)
    else:
        server.kill9()
        server.start()
    return kind


def crowd(t, options, recipes):
    draw = random.Random(options.seed)
    print("# --set seed=%d" % options.seed)
    with t.server({"tickTime": 500, "maxClientCnxns": 0}) as server:
        prepare(server)
        members = [Member(PROGRAM, server.hosts, r, count) for r, count in recipes.items()
                   for _ in range(count)]
        done, kinds = [], []
        try:
            for i in range(options.actions):
                put_items(server, i * ITEMS)
                kinds.append(trouble(server, recipes, members, done, PROGRAM, draw))
                note_the_living(server)
            before = {r: sum(m.rounds() for m in members if m.recipe == r) for r in recipes}
            for recipe in set(recipes) - {"queue"}:
                wait_until(lambda r=recipe: sum(m.rounds() for m in members if m.recipe == r) > before[r] + 3,
                           "%s goes on" % recipe, PATIENCE)
            with server.client() as c:
                wait_until(lambda: "queue" not in recipes or not c.must("children", "/recipe/queue/entries"),
                           "an empty queue", PATIENCE)
            for member in members:  # all at once: they wait for each other
                member.signal(signal.SIGTERM)
            for member in members:
                member.wait()
        finally:
            for member in members:
                member.kill()
        everybody = members + done
        check(t, server, recipes, everybody, kinds.count("kill") + len(members))
        print("# %s, %d rounds" % (", ".join("%d %s" % (kinds.count(k), k) for k in sorted(set(kinds))),
                                   sum(m.rounds() for m in everybody)))


def check(t, server, recipes, everybody, may_be_more):
    for member in everybody:
        wrong = [line for line in member.output.lines if line != "ok"]
        t.eq(wrong, [], member.recipe)
    with server.client() as c:
        for recipe in {"lock", "leader", "rw"} & set(recipes):
            fences = [int(text) for text in written(c, recipe)]
            t.ok(len(fences) > 0, "%s: somebody had it" % recipe)
            t.eq([(i, a, b) for i, (a, b) in enumerate(zip(fences, fences[1:])) if a > b], [],
                 "%s: fencing numbers only grow" % recipe)
        if "semaphore" in recipes:
            fences = [int(text) for text in written(c, "semaphore")]
            t.ok(0 < most_at_once(fences) <= LEASES, "semaphore: %d had a lease at once" % most_at_once(fences))
        if "queue" in recipes:
            items = sorted(int(text) for text in written(c, "queue"))
            t.eq(items, list(range(len(items))), "each item once")
        if "barrier" in recipes:
            t.eq(list(wrong_at_barrier(written(c, "barrier"), recipes["barrier"])), [], "the barrier")
        if "counter" not in recipes:
            return
        counted = int(c.must("get", "/recipe/counter")[0])
        said = sum(m.rounds() for m in everybody if m.recipe == "counter")
        # one that was killed may have counted without saying so
        t.ok(said <= counted <= said + may_be_more, "the counter: %d, said %d" % (counted, said))


@pytest.mark.when(each=False)
def test_a_crowd(t):
    crowd(t, t.options, CROWD)


@pytest.mark.when(each=True)
@pytest.mark.parametrize("recipe", CROWD)
def test_a_crowd_at_one_recipe(t, recipe):
    crowd(t, t.options, {recipe: sum(CROWD.values())})
