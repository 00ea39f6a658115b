"""Asks every view of a lock, and checks that they agree."""

import json
import subprocess
import typing

import command
from command import PATIENCE

CERTAIN, GUESS, NONE = "certain", "guess", "none"
IN_USE = 5


class Lock(typing.NamedTuple):
    """`is_queue` is false for a semaphore and for a single node, of which the history lists no tenures."""
    verdict: str
    holders: list = []
    waiters: int = 0
    is_queue: bool = True


def rows(t, server, *words):
    return [json.loads(line) for line in command.Tool(t, server).fails(0, "", "-o", "json", *words).splitlines()]


def leader(server, path):
    with subprocess.Popen([command.TOOL, "-o", "json", "elect", "-l", path], stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, env=command.environment(server)) as process:
        first = json.loads(process.stdout.readline())
        process.terminate()
        process.wait(PATIENCE)
    return first


def session_of(row):
    return None if "unowned" in row else row["session"]


def check(t, server, top, path, want):
    """`top` is a subtree that has no other lock. A single ephemeral node counts only where it is named."""
    api = server.api
    line = api.get("/locks" + path).json
    held = line["holders"]
    guess = line.get("guess") if held else None
    verdict = NONE if not held else GUESS if guess else CERTAIN
    t.eq((verdict, [one["node"] for one in held], line["numWaiters"]), want[:3], path + " over HTTP")
    nodes = [(one["node"], session_of(one), guess) for one in held]
    shown = rows(t, server, "holders", path)
    t.eq(([(one["node"], session_of(one), one.get("guess")) for one in shown if one["held"]], len(shown)),
         (nodes, len(held) + want.waiters), path + ": holders")

    for root in top, path:
        is_found = held and (root == path or want.holders != [path])
        listed = [(path, len(held), want.waiters, session_of(held[0]), guess)] if is_found else []
        t.eq([(one["path"], one["holders"], one["waiters"], session_of(one), one.get("guess"))
              for one in rows(t, server, "locks", root)], listed, "locks " + root)
        t.eq([(one["path"], one["numHolders"], one["numWaiters"], session_of(one), one.get("guess"))
              for one in api.get(f"/locks{root}?tree")["locks"]], listed, "the list over HTTP of " + root)

    if want.is_queue or want.holders == [path]:
        first = leader(server, path)
        t.eq((first["fence"], first.get("guess")), (held[0]["fence"] if held else None, guess), "elect -l " + path)
    for name, view in ("why", *rows(t, server, "why", path)), ("the history", api.get("/history/locks" + path).json):
        tenures = [one for one in view.get("tenures", ()) if one["state"] == "holding"]
        t.eq([(one["node"], one.get("guess")) for one in tenures],
             [(node, guess) for node in want.holders if want.is_queue], f"{name} of {path}")

    use = api.get(f"/nodes{top}?use")
    t.eq(any("lock" in one and "guess" not in one for one in use["owned"] + use["unowned"]), verdict == CERTAIN,
         "whether the page refuses to delete " + top)
    if verdict == CERTAIN:
        for root in top, path:
            command.expect(t, command.pando(server, "delete", "-r", root), IN_USE, "--force")
            t.eq(api.delete(f"/nodes{root}?recursive").code, "in_use", "a recursive delete of " + root)
