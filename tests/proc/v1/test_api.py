#!/usr/bin/env python3
"""The data API under /v1. Every exchange is checked against the OpenAPI file, and all that the file describes must
occur. The cases of a module in cases/ share what its `fixture` makes, or else one standalone server."""

import contextlib
import inspect
import os
import re
import sys

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "../..", "lib/python"), HERE]

import pandotest  # noqa: E402

try:
    import cipher  # noqa: F401
    import httpapi
except ImportError:
    pandotest.skip("python3-cryptography, python3-jsonschema and python3-yaml")

from cases import config, decryption, history, keys, locks, members, nodes, retries, security, sessions  # noqa: E402
from cases import waiting  # noqa: E402

SETTINGS = {"minSessionTimeout": 200, "watchHistoryBytes": 1 << 20, "ioThreads": 3}


def cases_of(t, module):
    name = module.__name__.split(".")[-1]
    cases = [("%s.%s" % (name, key[5:]), case) for key, case in vars(module).items()
             if key.startswith("test_") and inspect.isfunction(case)]
    return [(key, case) for key, case in cases if (t.options.only or "") in key]


def description(t, server):
    with open(httpapi.SPEC_PATH, "rb") as spec:
        t.eq(server.api.get("/openapi.yaml").body, spec.read(), "the served file")
    folder, codes = os.path.dirname(httpapi.SPEC_PATH), set()
    for name in os.listdir(folder):
        with open(os.path.join(folder, name), encoding="utf-8") as source:
            codes.update(re.findall(r'(?:\.code = |\b[45]\d\d, |fail_conflict\(call,\s+)"(\w+)"', source.read()))
    codes.discard("method_not_allowed")  # the HTTP server's own, for a request that is no operation
    t.eq(codes, set(httpapi.STATUSES), "error codes in the source")


def orderly_stop(t, server):
    """Under a sanitizer, the status also tells of leaks."""
    api = server.api
    holder, waiter = api.session(), api.session()
    api.put("/locks/stop", None, holder)
    left = [api.begin("PUT", "/locks/stop?wait=10m", None, waiter),
            api.begin("GET", "/nodes/stop?tree&wait=10m&index=%d" % api.get("/nodes/stop?tree").index),
            api.begin("GET", "/nodes/never?wait=10m&index=%d" % api.get("/nodes/never").index)]
    with contextlib.ExitStack() as stack, server.client() as client:
        streams = [stack.enter_context(api.events("/last")) for _ in range(200)]
        t.eq({stream.next() for stream in streams}, {("ready", "/last")}, "a crowd")
        pandotest.wait_until(lambda: api.get("/locks/stop")["numWaiters"] == 1, "a waiter")
        client.must("create", "/last")
        t.eq(server.terminate(), 0, "exit status with requests waiting: " + server.stderr()[-3000:])
        t.eq({stream.next() for stream in streams}, {("created", "/last")}, "its last event")
    for pending in left:
        pending.close()


def everything_was_tried(t):
    t.eq(httpapi.unused(), [], "parameters and statuses that no case has shown")


def main():
    t = pandotest.Runner(*pandotest.arguments(__doc__))
    with httpapi.serve(t, SETTINGS) as server:
        for module in nodes, waiting, sessions, locks, retries, config:
            for name, case in cases_of(t, module):
                t.run(name, case, server)
        t.run("description", description, server)
        t.run("orderly_stop", orderly_stop, server)
    for module in security, decryption, members, history, keys:
        if cases_of(t, module):
            with module.fixture(t) as fixture:
                for name, case in cases_of(t, module):
                    t.run(name, case, fixture)
    t.run("everything_was_tried", everything_was_tried)
    t.finish()


if __name__ == "__main__":
    main()
