#!/usr/bin/env python3
"""snapshot.py [--link MBIT,ROUND_TRIP_MS,MIB]... [--sender PANDOD] [--receiver PANDOD]: how long a snapshot takes to
reach a member through a proxy that limits the bandwidth and adds a delay.

`needs` is the snapshot's size over the bandwidth. `transfer` runs from the arrival of the first chunk, plus its time on
the link, to that of the last. `serving` is from the member's start until it has loaded the snapshot and follows."""

import os
import time

import command_line
import pandotest
from slow_links import SMALL_LOG, SlowEnsemble, outgrow_log

LINKS = ["4,0,8", "100,100,64"]
PATIENCE = 90


def measure(options, server_class, megabits, round_trip_ms, megabytes):
    rate, delay = megabits * 125000, round_trip_ms / 2000
    module = os.path.join(os.path.dirname(server_class.path), "..", "tests", "proc", "detour.so")
    with SlowEnsemble(server_class, os.path.abspath(module), 0, SMALL_LOG) as e:
        member, proxy = e[3], e.proxy(e[3])
        del e.settings["bootstrapWaitMs"]  # which release 0.1.0 does not know
        for server in e:
            server.path = (options.receiver if server is member else options.sender) or server.path
            server.start()
        e.wait_whole()
        member.terminate()
        outgrow_log(e, member, megabytes)
        e.slow[member.number] = (delay, rate)
        start = time.monotonic()
        member.start()
        try:
            pandotest.wait_until(lambda: member.mode() == "follower", "the member", patience=PATIENCE, pause=0.1)
        except TimeoutError:
            return "not done after %d s" % PATIENCE
        serving = time.monotonic() - start
        first, last = proxy.chunks[0], next(chunk for chunk in proxy.chunks if chunk.last)
        size = last.offset + last.length
        transfer = last.time - first.time + first.length / rate + delay
        return "%.1f MiB, needs %.1f s; transfer %.1f s (%.2f times); serving after %.1f s; %d bytes resent" % (
            size / 2**20, size / rate, transfer, transfer * rate / size, serving,
            sum(chunk.length for chunk in proxy.chunks) - size)


def main():
    def more(parser):
        parser.add_argument("--link", action="append", help="default: %s" % " and ".join(LINKS))
        parser.add_argument("--sender", help="another pandod for the members that have the data")
        parser.add_argument("--receiver", help="another pandod for the member that is behind")

    options, server_class = command_line.parse(__doc__, more)
    for link in options.link or LINKS:
        megabits, round_trip_ms, megabytes = map(int, link.split(","))
        result = measure(options, server_class, megabits, round_trip_ms, megabytes)
        print("%d Mbit/s, %d ms: %s" % (megabits, round_trip_ms, result), flush=True)


if __name__ == "__main__":
    main()
