"""All misfortunes together, in an order that dice throw."""

import random
import time

from trials import rule
from roaming import Load

EACH = 12  # blows a round


def blow(e, dice):
    """One misfortune, or the end of some; a word for it."""
    server = dice.choice(list(e))
    kind = dice.choice(("kill", "kill", "terminate", "pause", "mend", "mend", "cut", "part", "heal", "all"))
    if kind in ("kill", "terminate") and server.process is not None and not server.paused:
        if kind == "kill":
            server.kill9()
        else:
            server.terminate()
    elif kind == "pause" and server.process is not None and not server.paused:
        server.pause()
    elif kind == "mend" and server.paused:
        server.resume()
    elif kind == "mend" and server.process is None:
        server.start()
    elif kind == "cut":
        e.cut(server.number, dice.choice(e.others(server)).number)
    elif kind == "part":
        e.part([server.number], [other.number for other in e.others(server)])
    elif kind == "heal" and e.broken:
        e.heal()
    elif kind == "all":
        for other in e.running():
            other.strike()
        for other in e.running():
            other.kill9()
            other.start()
    else:
        return None
    return "%s %d" % (kind, server.number)


@rule("storm: whatever comes together, nothing is lost, doubled or out of order", spaces=True)
def storm(t, e):
    seed = t.options.seed or time.time_ns() % 1000000
    dice = random.Random(seed)
    print("# --set seed=%d" % seed, flush=True)
    with Load(e, clients=8) as load:
        for _ in range(t.rounds):
            told = []
            while len(told) < EACH:
                told.append(blow(e, dice))
                if not told[-1]:
                    told.pop()
                    continue
                load.stop.wait(dice.expovariate(4))  # nothing is waited for: it lets things happen
            print("# %s" % ", ".join(told), flush=True)
            e.mend()
            load.moves_on()
            if dice.random() < 0.5:  # only with everybody else whole
                server = dice.choice(list(e))
                server.kill9()
                server.wipe()
                server.start()
                e.wait_whole()
    load.judge(t)
