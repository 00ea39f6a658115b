"""What tools and scripts expect of the agent on their host."""

import json
import re
import socket
import subprocess

import pytest

import consul_cluster

pytestmark = [pytest.mark.asan, pytest.mark.usefixtures("own_network")]


def test_each_host_has_a_name_of_its_own(t):
    for line in "address add 10.1.0.1/32 dev lo", "route add local 10.2.0.0/16 dev lo src 127.0.0.1":
        subprocess.run(["ip", *line.split()], check=True)
    names = {"127.0.0.2": socket.gethostname(), "10.1.0.1": socket.gethostname(), "10.2.0.7": "client-10-2-0-7",
             "10.2.0.8": "client-10-2-0-8"}
    with consul_cluster.pandod() as server:
        for source, name in names.items():
            c = consul_cluster.Client(server.consul.number, source=source)
            own, session = c.must("GET", "agent/self"), c.must("GET", "session/info/" + c.session())[0]
            t.eq((own["Config"]["NodeName"], own["Member"]["Name"], session["Node"]), (name,) * 3, source)


def test_a_loop_that_waits_for_the_agent_ends(t):
    with consul_cluster.pandod() as server:
        t.eq([server.consul.status(path) for path in ("/", "/other")], [200, 404], "the root")
        t.ok(re.fullmatch(r"[\d.]+:\d+", server.consul.must("GET", "status/leader")), "the leader's address")


def test_pretty(t):
    with consul_cluster.pandod() as server:
        for number in range(300):
            server.consul.must("PUT", "kv/app/%d%%22,%%5C{" % number, b"x" * 300)
        server.consul.session()
        for path in "kv/app/?recurse&", "kv/?keys&", "session/list?", "session/node/none?", "agent/self?":
            plain, pretty = (server.consul.get("/v1/" + path + word) for word in ("", "pretty"))
            t.eq(pretty.body.decode(), json.dumps(plain.json, indent=4) + "\n", path)
