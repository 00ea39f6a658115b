"""The data API under /v1. Every exchange is checked against the OpenAPI file, and all that the file describes must
occur. The cases of a module in cases/ share what its `fixture` makes, or else one standalone server."""

import contextlib
import inspect
import os
import re

import pytest

import httpapi
import pandotest
from cases import (
    acquisitions,
    config,
    decryption,
    history,
    keys,
    locks,
    members,
    nodes,
    retries,
    security,
    sessions,
    waiting,
)

pytestmark = [pytest.mark.quick, pytest.mark.threads, pytest.mark.gate(stage="address"),
              pytest.mark.gate(stage="thread")]

SETTINGS = {"minSessionTimeout": 200, "watchHistoryBytes": 1 << 20, "ioThreads": 3}


def cases_of(*modules):
    return [pytest.param(module, case, id="%s.%s" % (module.__name__.split(".")[-1], key[5:])) for module in modules
            for key, case in vars(module).items() if key.startswith("test_") and inspect.isfunction(case)]


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t, SETTINGS) as server:
        yield server


@pytest.fixture(scope="module")
def fixtures(t):
    with pandotest.Shared(t, lambda module: module.fixture(t)) as shared:
        yield shared


@pytest.mark.parametrize("module, case", cases_of(nodes, waiting, sessions, locks, acquisitions, retries, config))
def test_standalone(t, server, module, case):
    case(t, server)


def test_description(t, server):
    with open(httpapi.SPEC_PATH, "rb") as spec:
        t.eq(server.api.get("/openapi.yaml").body, spec.read(), "the served file")
    folder, codes = os.path.dirname(httpapi.SPEC_PATH), set()
    for name in os.listdir(folder):
        with open(os.path.join(folder, name), encoding="utf-8") as source:
            codes.update(re.findall(r'(?:\.code = |\b[45]\d\d, |fail_conflict\(call,\s+)"(\w+)"', source.read()))
    codes.discard("method_not_allowed")  # the HTTP server's own, for a request that is no operation
    t.eq(codes, set(httpapi.STATUSES), "error codes in the source")


def test_orderly_stop(t, server):
    """Under a sanitizer, the status also tells of leaks."""
    api = server.api
    holder, waiter = api.session(), api.session()
    api.put("/locks/stop", None, holder)
    left = [api.begin("PUT", "/locks/stop?wait=10m", None, waiter), api.begin("PUT", "/locks/stop?ttl=1m&wait=10m"),
            api.begin("GET", "/nodes/stop?tree&wait=10m&index=%d" % api.get("/nodes/stop?tree").index),
            api.begin("GET", "/nodes/never?wait=10m&index=%d" % api.get("/nodes/never").index)]
    with contextlib.ExitStack() as stack, server.client() as client:
        streams = [stack.enter_context(api.events("/last")) for _ in range(200)]
        t.eq({stream.next() for stream in streams}, {("ready", "/last")}, "a crowd")
        pandotest.wait_until(lambda: api.get("/locks/stop")["numWaiters"] == 2, "the waiters")
        client.must("create", "/last")
        t.eq(server.terminate(), 0, "exit status with requests waiting: " + server.stderr()[-3000:])
        t.eq({stream.next() for stream in streams}, {("created", "/last")}, "its last event")
    for pending in left:
        pending.close()


@pytest.mark.parametrize("module, case", cases_of(security, decryption, members, history, keys))
def test_with_its_own_servers(t, fixtures, module, case):
    case(t, fixtures.get(module))


def test_everything_was_tried(t):
    t.eq(httpapi.unused(), [], "parameters and statuses that no case has shown")
