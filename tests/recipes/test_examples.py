"""The example programs of the recipes, started, killed and stopped as
their heads invite people to do."""

import signal

import pytest

import built
from pandotest import wait_until
from programs import PATIENCE, Program, runs

pytestmark = [pytest.mark.quick, pytest.mark.no_asan]
GREETER = built.target("recipes/examples/example_greeter")
WORKERS = built.target("recipes/examples/example_workers")

ELECTION = "/app/scheduler/leader"


def leads(program):
    return any(" leads " in line for line in program.output.lines)


def test_greeter(t, program=GREETER):
    with t.server() as server, Program(program, server.hosts, "prod") as greeting, server.client() as c:
        t.ok(greeting.line("(nothing to say)"), "no configuration yet")
        c.call("create", "/app")
        c.call("create", "/app/config")
        c.call("create", "/app/config/layers")
        c.call("create", "/app/config/layers/application", b"who = world\n")
        c.call("create", "/app/config/layers/greeter", b"# for people\ngreeter.text=Hello, ${who}\n")
        t.ok(greeting.line("Hello, world"), "its text, with what it uses")
        c.call("create", "/app/config/layers/greeter,prod", b"who=people\n")
        t.ok(greeting.line("Hello, people"), "the nearest layer")
        t.eq(len(c.call("children", "/app/services/greeter").value), 1, "it is registered")
        c.call("set", "/app/config/layers/greeter", b"greeter.stop=yes\n")
        t.eq(greeting.end(), 0, "told to stop")


def test_scheduler(t, program=built.SCHEDULER):
    with t.server() as server, Program(program, server.hosts, "ann") as ann:
        t.ok(ann.line("ann leads"), "the first leads")
        with Program(program, server.hosts, "bob") as bob, Program(program, server.hosts, "cat") as cat:
            t.ok(ann.line("ann: run 3"), "it runs")
            ann.process.kill()
            ann.end()
            second = wait_until(lambda: next((p for p in (bob, cat) if leads(p)), None), "a new leader", PATIENCE)
            third = cat if second is bob else bob
            seen = len(second.output.lines)
            wait_until(lambda: len(second.output.lines) > seen + 2, "more runs", PATIENCE)
            # stopped for longer than its session: it wakes up as a leader that is none
            second.process.send_signal(signal.SIGSTOP)
            t.ok(third.line("leads"), "the third leads")
            seen = len(third.output.lines)
            wait_until(lambda: len(third.output.lines) > seen + 2, "runs of the third", PATIENCE)
            second.process.send_signal(signal.SIGCONT)
            third.process.terminate()
            t.eq(third.end(), 0, "ends in order")
            seen = len(second.output.lines)
            wait_until(lambda: len(second.output.lines) > seen + 2, "the second again", PATIENCE)
            second.process.terminate()
            t.eq(second.end(), 0, "ends in order too")
            # the one that was killed may have written a run that it had no time to print
            numbers = runs(ann, bob, cat)
            t.eq(len(set(numbers)), len(numbers), "no run twice: %s" % numbers)
            t.ok(numbers[-1] - len(numbers) <= 2, "none is missing, but for one of each that was cut off: %s" % numbers)


def test_workers(t, program=WORKERS):
    with t.server() as server:
        pieces = ["piece-%d" % i for i in range(20)]
        with Program(program, server.hosts, "put", *pieces) as put:
            t.eq(put.end(), 0, "put")
        with Program(program, server.hosts, "work") as one, Program(program, server.hosts, "work") as two:
            t.eq((one.end(), two.end()), (0, 0), "work")
            lines = one.output.lines + two.output.lines
        t.eq(sorted(lines), sorted("%s: %d" % (p, len(p)) for p in pieces), "each once")


def test_standby_keeps_its_place(t, program=built.SCHEDULER):
    """Another scheduler's runs, in a tree of its own, measure the time."""
    with t.server() as server, server.client() as c:
        for path in "/other", "/app", "/app/scheduler", ELECTION, ELECTION + "/latch-0000000000":
            c.must("create", path)
        with Program(program, server.hosts, "ann") as ann:
            wait_until(lambda: len(c.must("children", ELECTION)) == 2, "a standby", PATIENCE)
            places = sorted(c.must("children", ELECTION))
            with Program(program, server.hosts + "/other", "bob") as bob:
                t.ok(bob.line("run 13"), "the other runs")
            t.eq(sorted(c.must("children", ELECTION)), places, "the queue")
            ann.process.terminate()
            t.eq(ann.end(), 0, "a signal ends the wait")
