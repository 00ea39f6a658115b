"""What the pando command holds while it runs, or while another program does: lock, elect, semaphore, barrier, queue and
service. It ends that program when the thing is lost, and leaves nothing in the tree when it is told to end."""

import json
import os
import signal

import pytest

from command import TOOL, Tool
from jobs import SETTINGS, Command, alive, children, lose, until

pytestmark = pytest.mark.quick


def sessions(t, server, timeout_ms):
    """How many there are of that time."""
    lines = Tool(t, server).must("-o", "json", "sessions").splitlines()
    return sum(json.loads(line)["timeout"] == timeout_ms for line in lines)


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        yield server


def test_statuses(t, server):
    """The exit status is the command's, and the number that it is given grows."""
    tool = Tool(t, server)
    fences = []
    for kind in (["lock", "/s/lock"], ["elect", "/s/elect"], ["semaphore", "/s/semaphore", "2"]):
        status, out, _ = tool.run(*kind, "--", "sh", "-c", "echo $PANDO_FENCE; pando check $PANDO_NODE && exit 7",
                                  PATH=os.path.dirname(TOOL) + ":" + os.environ["PATH"])
        t.eq(status, 7, "%s: the status" % kind[0])
        fences.append(int(out.split()[0]))
        t.eq(tool.run(*kind, "--", "sh", "-c", "kill -9 $$")[0], 128 + signal.SIGKILL, "%s: of a signal" % kind[0])
    t.eq(fences, sorted(set(fences)), "numbers grow")
    t.eq(tool.run("lock", "/s/lock", "--", "/no/such/program")[0], 127, "no such program")
    tool.fails(2, "cannot be combined", "lock", "-r", "-x", "/s/lock", "--", "true")


def test_lost(t, server):
    """What was started for it ends with it: by itself, or by force."""
    obeys = Command(server, "lock", "/lost", "--", "bash", "-c",
                    "trap 'exit 5' TERM; echo on; while :; do sleep 0.05; done")
    t.eq(obeys.line(), "on", "it runs")
    lose(server, "/lost")
    t.eq(obeys.end(), 5, "it is told, and says how it ended")
    # the shell ends at once, what it has started has to be told too
    script = Command(server, "lock", "/lost", "--", "sh", "-c", "sleep 10000 & echo $!; wait")
    sleeper = script.line()
    lose(server, "/lost")
    t.eq(script.end(), 128 + signal.SIGTERM, "a script")
    t.ok(not alive(sleeper), "what the script has started")
    deaf = Command(server, "lock", "--grace", "100ms", "/lost", "--", "sh", "-c",
                   "trap '' TERM; sleep 10000 & echo $!; wait; wait")
    sleeper = deaf.line()
    lose(server, "/lost")
    t.eq(deaf.end(), 128 + signal.SIGKILL, "one that does not listen")
    t.ok(not alive(sleeper), "nor does what it has started")


def test_revoked(t, server):
    holder = Command(server, "semaphore", "/revoked", "1", "--", "sh", "-c", "echo on; exec sleep 10000")
    t.eq(holder.line(), "on", "it runs")
    Tool(t, server).fails(0, "", "revoke", "/revoked")
    t.eq(holder.end(), 128 + signal.SIGTERM, "ended when somebody asks")


def test_told_to_end(t, server):
    """Whoever holds passes it on, and whoever waits stands in nobody's way."""
    holder = Command(server, "lock", "/told", "--", "sh", "-c", "sleep 10000 & echo $!; wait")
    sleeper = holder.line()
    Tool(t, server).fails(10, "held by another client", "lock", "-w", "0", "/told", "--", "true")
    t.eq(Tool(t, server).run("lock", "-qw", "0", "/told", "--", "true"), (10, b"", b""), "a quiet loser")
    Tool(t, server).fails(10, "waiting for its turn", "lock", "-vw", "0", "/told", "--", "true")
    for sig in (signal.SIGTERM, signal.SIGINT):
        waiting = Command(server, "lock", "/told", "--", "true")
        until("it stands in the line", lambda: len(children(server, "/told")) == 2)
        t.eq(waiting.end(sig), -sig if sig == signal.SIGINT else 128 + sig, "one that waits")
        until("it has left the line", lambda: len(children(server, "/told")) == 1)
    t.eq(holder.end(signal.SIGTERM), 128 + signal.SIGTERM, "the one that has it")
    t.ok(not alive(sleeper), "and what it has started")
    until("nobody has it", lambda: not children(server, "/told"))
    t.eq(Tool(t, server).must("lock", "-w", "0", "/told", "--", "echo", "free"), "free\n", "at once")


def test_nothing_stays(t, server):
    """Of the others that are told to end."""
    tool = Tool(t, server)
    service = Command(server, "service", "register", "/services", "web", "80")
    until("a service", lambda: children(server, "/services/web"))
    t.eq(service.end(signal.SIGTERM), 0, "a service ends in order")
    until("it is gone", lambda: not children(server, "/services/web"))

    member = Command(server, "barrier", "join", "/party", "2")
    until("a member", lambda: children(server, "/party"))
    t.eq(member.end(signal.SIGTERM), 128 + signal.SIGTERM, "a member")
    until("it is not counted", lambda: not children(server, "/party"))

    tool.must("queue", "put", "/queue", "work")
    worker = Command(server, "queue", "take", "-n", "2", "/queue", "--", "sh", "-c", "cat; echo; exec sleep 10000")
    t.eq(worker.line(), "work", "a worker")
    t.eq(worker.end(signal.SIGTERM), 128 + signal.SIGTERM, "a worker that did not finish")
    t.eq(tool.must("queue", "take", "/queue"), "work\n", "somebody else gets it")
    idle = Command(server, "queue", "take", "/queue")
    until("its session", lambda: sessions(t, server, 20 * 60 * 1000))
    t.eq(idle.end(signal.SIGTERM), 128 + signal.SIGTERM, "one without work")


def test_session(t, server):
    """--session says how soon others get what a dead one had."""
    holder = Command(server, "lock", "--session", "7s", "/short", "--", "sh", "-c", "echo on; exec sleep 10000")
    t.eq(holder.line(), "on", "it runs")
    t.eq(sessions(t, server, 7000), 1, "a session of that time")
    holder.process.kill()
    t.eq(Tool(t, server).must("lock", "/short", "--", "echo", "next"), "next\n", "the next one gets it")
