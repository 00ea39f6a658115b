#!/usr/bin/env python3
"""Writes through Consul's KV API, on three pandods and on three Consul servers, all durable. It needs wrk, and the
Consul that tools/test --apps installs."""

import random
import shutil
import sys
import tempfile

import consul_cluster
import figures
from wrk import wrk

# 128 random hexadecimal digits, which compress as the values of pando bench do.
PUTS = """function request()
  local parts = {}
  for i = 1, 32 do parts[i] = string.format("%04x", math.random(0, 65535)) end
  return wrk.format("PUT", "/v1/kv/bench/" .. math.random(1000), nil, table.concat(parts))
end"""


def writes(cluster, seconds):
    with tempfile.NamedTemporaryFile("w") as script:
        print(f"math.randomseed({random.getrandbits(31)})", PUTS, file=script, flush=True)
        return {"rate": wrk("http://" + cluster.wait_leader().consul.address, seconds, "-s", script.name)}


def main():
    options = figures.parser(__doc__).parse_args()
    if shutil.which("wrk") is None:
        sys.exit("wrk is missing; install the package wrk")
    run = figures.Run(options)
    with consul_cluster.PandoCluster(figures.USUAL) as pando, consul_cluster.ConsulCluster() as consul:
        sides = run.alternate("writes", lambda cluster: writes(cluster, options.seconds),
                              {"pando": pando, "consul": consul}, lambda: figures.settle([*pando, *consul]))
    body = [figures.row("Writes of 128 bytes, 64 clients", "/s", *figures.values(sides, "rate"))]
    run.finish([*figures.markdown(["Three members, at the leader", "pando", "Consul", "vs. Consul"], body),
                f"{options.rounds} rounds of {options.seconds:g} s."])


if __name__ == "__main__":
    main()
