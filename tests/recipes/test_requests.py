#!/usr/bin/env python3
"""test_requests.py HAND_OVER MEMBER: what recipes ask the server, counted there. A lock that is released wakes one of
those who wait, and whoever wakes up asks something. A cache reads nothing again when the connection is back."""

import os
import sys

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "lib"), os.path.join(HERE, "..", "bench"), HERE]

import pandotest  # noqa: E402
import hand_over  # noqa: E402
from test_crowd import PATIENCE, Member  # noqa: E402

NODES = 500


def herd(t, program):
    with t.server() as server:
        few = hand_over.ours(server, program, 2)[1]
        many = hand_over.ours(server, program, 200)[1]
        print("# %.1f requests with 2 waiters, %.1f with 200" % (few, many))
        t.ok(many < few + 1, "as many requests with 200 waiters as with 2: %.1f, %.1f" % (many, few))


def cache(t, program):
    with t.server() as server:
        with server.client() as c:
            for path in ["/recipe", "/recipe/cache"] + ["/recipe/cache/%d" % i for i in range(NODES)]:
                c.must("create", path)
        member = Member(program, server.hosts, "cache")
        try:
            t.ok(member.output.wait_line(lambda line: line == "ready", PATIENCE), "all is read")
            before = hand_over.requests(server)
            t.ok(before > NODES, "which takes many requests: %d" % before)
            server.kill9()
            server.start()
            with server.client() as c:
                c.must("set", "/recipe/cache/7", b"x")
            t.ok(member.output.wait_line(lambda line: line == "changed", PATIENCE), "a change behind that")
            t.ok(hand_over.requests(server) < 50, "takes a few: %d" % hand_over.requests(server))
        finally:
            member.kill()


def main():
    options, server_class = pandotest.arguments(__doc__, lambda parser: parser.add_argument("programs", nargs=2))
    runner = pandotest.Runner(options, server_class)
    runner.run("a release wakes one", herd, options.programs[0])
    runner.run("a cache reads nothing again", cache, options.programs[1])
    runner.finish()


if __name__ == "__main__":
    main()
