#!/usr/bin/env python3
"""Locks that are acquired and released, each with a lease of its own, on three members of pando, etcd and Consul. It
needs wrk, and the peers that tools/test --apps installs."""

import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from typing import Any

import consul_cluster
import etcd_cluster
import figures
import httpapi
import pandotest
import registries
from ensemble import Ensemble
from wrk import wrk

LOCKS = 5000

# Each client is a thread of wrk's, since a script cannot tell a thread's connections apart. A pair that wrk cuts off
# leaves its lock held, so each run has a directory of its own.
COMMON = """local count = 0
function setup(thread) thread:set("index", count); count = count + 1 end
function pick() return "bench/%(run)d/" .. (math.random(0, %(each)d - 1) * %(clients)d + index) end
"""
PANDO = """function request()
  if token then return wrk.format("DELETE", path, {["Pando-Lock"] = token}) end
  path = "/v1/locks/" .. pick()
  return wrk.format("PUT", path .. "?ttl=30s", nil, "bench")
end
function response(status, headers, body) token = body:match('"token":"(%x+)"') end"""
CONSUL = """function request()
  if not session then return wrk.format("PUT", "/v1/session/create", nil, '{"TTL": "30s", "LockDelay": "0s"}') end
  if not held then return wrk.format("PUT", "/v1/kv/" .. pick() .. "?acquire=" .. session, nil, "bench") end
  return wrk.format("PUT", "/v1/session/destroy/" .. session)
end
function response(status, headers, body)
  if not session then session = body:match('"ID": ?"([^"]+)"')
  elseif not held then held = assert(body:match("true"))
  else session, held = nil, nil end
end"""


class Pairs:
    def __init__(self, run: figures.Run, clients: int) -> None:
        self.run, self.clients, self.runs = run, clients, 0

    def over_http(self, address: str, steps: str, requests: int) -> figures.Round:
        self.runs += 1
        common = COMMON % {"run": self.clients * 1000 + self.runs, "each": LOCKS // self.clients,
                           "clients": self.clients}
        with tempfile.NamedTemporaryFile("w") as script:
            print(common, steps, file=script, flush=True)
            options = f"-t{self.clients}", f"-c{self.clients}", "-s", script.name
            return {"rate": wrk("http://" + address, self.run.options.seconds, *options) / requests}

    def on_pando(self, cluster: Any) -> figures.Round:
        return self.over_http(cluster.wait_leader().own["httpAddress"], PANDO, 2)

    def on_consul(self, cluster: Any) -> figures.Round:
        return self.over_http(cluster.wait_leader().consul.address, CONSUL, 3)

    def on_etcd(self, cluster: Any) -> figures.Round:
        words = [self.run.built("tests/bench/etcd_load"), "lock", LOCKS, self.clients, 1, self.run.options.seconds,
                 cluster.wait_leader().gateway.number]
        found: figures.Round = json.loads(subprocess.check_output([*map(str, words)]))
        return found


def start_pando(cluster: Ensemble) -> None:
    ports = [pandotest.free_port() for _ in cluster]
    for member, port in zip(cluster, ports):
        member.own["httpAddress"] = f"127.0.0.1:{port}"
        member.spawn()
    cluster.wait_whole()
    for port in ports:
        httpapi.Api(port).wait_ready()


def main() -> None:
    options = figures.parser(__doc__).parse_args()
    if shutil.which("wrk") is None:
        sys.exit("wrk is missing; install the package wrk")
    run, body = figures.Run(options), []
    registries.prefer("etcd-3.7")
    with (Ensemble(pandotest.Pandod, settings=figures.USUAL, start=False) as pando,
          etcd_cluster.EtcdCluster() as etcd, consul_cluster.ConsulCluster() as consul):
        start_pando(pando)
        for clients in 64, 1:
            pairs = Pairs(run, clients)
            sides: dict[str, Callable[[], figures.Round]] = {
                "pando": partial(pairs.on_pando, pando), "etcd": partial(pairs.on_etcd, etcd),
                "consul": partial(pairs.on_consul, consul)}
            name = f"{clients} client{'s' * (clients > 1)}"
            ours, *peers = figures.values(run.alternate(
                name, lambda measure: measure(), sides, lambda: figures.settle([*pando, *etcd, *consul])), "rate")
            body.append([*figures.row(name, "/s", ours, peers[0]), *figures.row(name, "/s", ours, peers[1])[2:]])
    head = ["Pairs", "pando", "etcd " + figures.version("etcd", "--version"), "vs. etcd",
            "Consul " + figures.version(str(consul_cluster.program()), "version"), "vs. Consul"]
    run.finish([*figures.markdown(head, body), f"{options.rounds} rounds of {options.seconds:g} s."])


if __name__ == "__main__":
    main()
