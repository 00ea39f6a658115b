#!/usr/bin/env python3
"""test_examples.py GREETER SCHEDULER WORKERS: the example programs of the recipes, started, killed and stopped as
their heads invite people to do."""

import os
import signal
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import pandotest  # noqa: E402
from pandotest import wait_until  # noqa: E402
from programs import PATIENCE, Program, runs  # noqa: E402

ELECTION = "/app/scheduler/leader"


def leads(program):
    return any(" leads " in line for line in program.output.lines)


def standby_keeps_its_place(t, program):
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


def scheduler(t, program):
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


def workers(t, program):
    with t.server() as server:
        pieces = ["piece-%d" % i for i in range(20)]
        with Program(program, server.hosts, "put", *pieces) as put:
            t.eq(put.end(), 0, "put")
        with Program(program, server.hosts, "work") as one, Program(program, server.hosts, "work") as two:
            t.eq((one.end(), two.end()), (0, 0), "work")
            lines = one.output.lines + two.output.lines
        t.eq(sorted(lines), sorted("%s: %d" % (p, len(p)) for p in pieces), "each once")


def greeter(t, program):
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


def main():
    options, server_class = pandotest.arguments(__doc__, lambda parser: parser.add_argument("programs", nargs=3))
    runner = pandotest.Runner(options, server_class)
    for test, program in zip((greeter, scheduler, workers), options.programs):
        runner.run(test.__name__, lambda t, test=test, program=program: test(t, program))
    runner.run("a standby keeps its place", standby_keeps_its_place, options.programs[1])
    runner.finish()


if __name__ == "__main__":
    main()
