#!/usr/bin/env python3
"""A list of all Secrets through kube-apiserver, on three members of pando and of etcd 3.5 with TLS.
It needs the programs that tools/test --apps installs.

An API server answers a list from its watch cache, and asks the store only for its revision. So the list is also timed
with --watch-cache=false, which reads the store as the filling of a cache does."""

import base64
import contextlib
import json
import random
import time
from functools import partial

import ensemble
import figures
import kube
from cpu_clock import cpu_seconds
from kube_store import Store

SECRET_BYTES = 500000
SECRETS = "/api/v1/namespaces/default/secrets"
KINDS = "pando", "etcd"
SOURCES = {"From the cache": True, "From the store": False}
FIGURES = {"time": "time", "first": "first byte", "api": "API server's CPU", "store": "store's CPU"}


def fill(api, count):
    values = random.Random(1)
    api.server.wait_until(lambda: api.port.status("/api/v1/namespaces/default") == 200, "the default namespace")
    for number in range(count):
        secret = {"metadata": {"name": "s%d" % number},
                  "data": {"value": base64.b64encode(values.randbytes(SECRET_BYTES)).decode()}}
        reply = api.port.request("POST", SECRETS, {"Content-Type": "application/json"}, json.dumps(secret))
        assert reply.status == 201, reply.body[:500]


def time_list(store, count, api):
    def clocks():
        return {"time": time.perf_counter(), "api": cpu_seconds(api.server), "store": sum(map(cpu_seconds, store))}
    piece = bytearray(1 << 20)
    with contextlib.closing(api.port.connection()) as connection:
        before = clocks()
        connection.request("GET", SECRETS)
        reply = connection.getresponse()
        first_s = time.perf_counter() - before["time"]
        size = sum(iter(lambda: reply.readinto(piece), 0))
        after = clocks()
    assert reply.status == 200 and size > count * SECRET_BYTES, (reply.status, size)
    return {"first": first_s, **{key: after[key] - before[key] for key in before}}


def measure(run, stack, kind):
    store, count = Store(stack, real=kind == "etcd"), run.options.megabytes * 1000000 // SECRET_BYTES
    for source, cached in SOURCES.items():
        api = kube.ApiServer(stack, *store.api_server_options(), "--watch-cache=%s" % cached)
        api.start()
        if cached:
            fill(api, count)
        figures.settle(store)
        run.alternate(source, partial(time_list, store, count), {kind: api})
        api.server.kill()


def main():
    parser = figures.parser(__doc__, rounds=30)
    parser.add_argument("--megabytes", type=int, default=200, help="of Secrets")
    options = parser.parse_args()
    ensemble.must_enter()
    run = figures.Run(options)
    for kind in KINDS:  # one at a time, since both have the same addresses
        with run.surviving(kind), contextlib.ExitStack() as stack:
            measure(run, stack, kind)
    body = [figures.row(f"{source}: {name}", "s", *figures.values((run.rounds(source, kind) for kind in KINDS), key))
            for source in SOURCES for key, name in FIGURES.items()]
    run.finish([*figures.markdown([f"A list of {options.megabytes} MB", "pando", "etcd 3.5", "vs. etcd"], body),
                f"{options.rounds} lists of each kind."])


if __name__ == "__main__":
    main()
