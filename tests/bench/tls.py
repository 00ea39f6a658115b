#!/usr/bin/env python3
"""tls.py [--before PANDOD]: what TLS costs. Pipelined reads and writes over TLS as a share of their plain rate, on
one server and on three, and the memory of an idle TLS connection. With --before, also the plain rates as a share of
those of that older pandod. Each share is the median of rounds that alternate between the two; fsync is on.

The status is 1 if TLS keeps less than half of a rate, or an idle connection takes more than 32 KiB."""

import argparse
import contextlib
import json
import os
import re
import resource
import statistics
import subprocess
import sys
import tempfile

import pandotest
import pki
import zkwire
from command import TOOL
from ensemble import Ensemble

LEAST_SHARE = 0.5
MOST_KIB = 32
LONG_MS = 600000


def rate(options, target, load):
    done = subprocess.run([TOOL, *target, "-o", "json", "bench", load, "--seconds", str(options.seconds),
                           "--warmup", str(options.seconds / 4)], stdout=subprocess.PIPE, check=True)
    return json.loads(done.stdout)["per_second"]


def compare(options, title, target, reference):
    """Prints a line for reads and one for writes; the smaller share."""
    shares = []
    for load in ("get", "set"):
        pairs = [(rate(options, target, load), rate(options, reference, load)) for _ in range(options.rounds)]
        shares.append(statistics.median(own / other for own, other in pairs))
        print("%-32s %s: %9.0f/s of %9.0f/s, share %.2f"
              % (title, load, *map(statistics.median, zip(*pairs)), shares[-1]), flush=True)
    return min(shares)


def resident_kib(server):
    with open("/proc/%d/status" % server.process.pid, encoding="ascii") as status:
        return int(re.search(r"VmRSS:\s*(\d+)", status.read())[1])


def idle_kib(server, address, count):
    """The server's growth for each connection that has a session and has made a request."""
    def connect(how_many):
        for _ in range(how_many):
            stack.enter_context(zkwire.Client(address, timeout=LONG_MS)).must("get", "/")

    with contextlib.ExitStack() as stack:
        connect(20)
        before = resident_kib(server)
        connect(count)
        return (resident_kib(server) - before) / count


class Bench:
    def __init__(self, options, folder):
        self.options = options
        self.ca = pki.CA(folder)
        self.member, self.user = self.ca.member("member"), self.ca.client("user")

    def secure(self):
        return {"secureClientPort": pandotest.free_port(), "secureClientPortAddress": "127.0.0.1",
                "maxSessionTimeout": LONG_MS, **self.ca.settings(self.member)}

    def over_tls(self, servers):
        return ["-s", ",".join("127.0.0.1:%d" % server.settings["secureClientPort"] for server in servers),
                "--tls", "--ca", self.ca.cert, "--cert", self.user.cert, "--key", self.user.key]

    def memory(self):
        with pandotest.Pandod(self.secure()) as server:
            address = zkwire.TlsAddress(("127.0.0.1", server.settings["secureClientPort"]), self.ca.context(self.user))
            kib = idle_kib(server, address, self.options.connections)
        with pandotest.Pandod(self.secure()) as server:
            plain_kib = idle_kib(server, server.address, self.options.connections)
        print("an idle connection: %.1f KiB with TLS, %.1f KiB plain" % (kib, plain_kib), flush=True)
        return kib

    def one_server(self):
        with pandotest.Pandod(self.secure()) as server:
            if self.options.before:
                older = type("Older", (pandotest.Pandod,), {"path": os.path.abspath(self.options.before)})
                with older() as before:
                    compare(self.options, "one server, plain of before", ["-s", server.hosts], ["-s", before.hosts])
            return compare(self.options, "one server, TLS of plain", self.over_tls([server]), ["-s", server.hosts])

    def three_servers(self):
        peers = {"sslQuorum": "true", **self.ca.settings(self.member, "ssl.quorum.")}
        with Ensemble(pandotest.Pandod) as plain, Ensemble(pandotest.Pandod, settings=peers, start=False) as secure:
            for server in secure:
                server.own = self.secure()
                server.start()
            secure.wait_whole()
            return compare(self.options, "three servers, TLS of plain", self.over_tls(secure), ["-s", plain.hosts])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", metavar="PANDOD", help="an older pandod to compare the plain rates with")
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--connections", type=int, default=3000, help="idle ones")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory(prefix="pando-tls-") as folder:
        bench = Bench(options, folder)
        kib, share = bench.memory(), min(bench.one_server(), bench.three_servers())
    sys.exit(0 if kib <= MOST_KIB and share >= LEAST_SHARE else 1)


if __name__ == "__main__":
    main()
