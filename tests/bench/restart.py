#!/usr/bin/env python3
"""restart.py [--rounds N] [--nodes N] [--size BYTES]: how long a start takes, and how much memory the server has then,
whatever was written before.

Each round makes a new server and fills it at full speed. Then it is started again and again: behind kill -9 right after
the last acknowledgement; behind another kill -9 a moment after that start, when the state file may not have everything
yet; and behind an orderly stop. A start ends with the first answer to a client. `fill` is what the clients saw."""

import json
import re
import subprocess
import time

import command_line
from command import TOOL

MB = 1e6
COLUMNS = ("filled", "killed", "again", "stopped")


def fill(server, options):
    done = subprocess.run([TOOL, "-s", server.hosts, "-o", "json", "bench", "--count", "%d" % options.nodes, "--size",
                           "%d" % options.size, "--keep", "fill"], check=True, stdout=subprocess.PIPE)
    return json.loads(done.stdout)


def resident_mb(server):
    with open("/proc/%d/status" % server.process.pid, encoding="ascii") as status:
        return int(re.search(r"VmRSS:\s*(\d+)", status.read())[1]) * 1024 / MB


def start(server):
    """(seconds, MB)"""
    begun = time.monotonic()
    server.start()
    if not server.probe():
        raise RuntimeError("it does not serve:\n%s" % server.last_words())
    return time.monotonic() - begun, resident_mb(server)


def one_round(server_class, options):
    """({which start: (seconds, MB)}, nodes filled a second)"""
    with server_class({}) as server:
        filled = fill(server, options)
        found = {"filled": (0, resident_mb(server))}
        server.kill9()
        found["killed"] = start(server)
        time.sleep(options.pause)
        server.kill9()
        found["again"] = start(server)
        server.terminate(600)
        found["stopped"] = start(server)
        return found, filled


def more(parser):
    parser.add_argument("--rounds", type=int, default=5, help="default 5")
    parser.add_argument("--nodes", type=int, default=1000000, help="default a million")
    parser.add_argument("--size", type=int, default=100, help="bytes of data in each; default 100")
    parser.add_argument("--pause", type=float, default=1, help="seconds from a start to the next kill -9; default 1")


def main():
    options, server_class = command_line.parse(__doc__, more)
    print("%-14s" % "fill, 1/s" + "".join("%-18s" % name for name in COLUMNS))
    for _ in range(options.rounds):
        found, filled = one_round(server_class, options)
        print("%-14.0f" % filled["per_second"] + "".join("%5.2f s %5.0f MB   " % found[name] for name in COLUMNS),
              flush=True)


if __name__ == "__main__":
    main()
