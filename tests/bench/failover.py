#!/usr/bin/env python3
"""failover.py [--times N] [--zookeeper]: how long an ensemble of three, with default settings, acknowledges no write
after kill -9 of its leader, and after SIGSTOP, which breaks no connection: median and 99th percentile.

At each server a client writes all the time, and goes to another one when its own is gone. `first` is the time from the
blow to the first acknowledgement of a write that was begun after it; `all`, until each of the three had one."""

import os
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import ensemble  # noqa: E402
import pandotest  # noqa: E402
from roaming import Lost, Roamer  # noqa: E402

DEFAULTS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "minSessionTimeout": 4000}


class Writer(threading.Thread):
    """Writes without a pause; `since` is when the writes that count begin."""

    def __init__(self, e, number, path):
        super().__init__(daemon=True)
        self.roamer = Roamer([e[number].address], 10000, patience=1.0)
        self.roamer.connect()
        self.roamer.addresses = e.addresses
        self.path = path
        self.since, self.acknowledged = float("inf"), None

    def run(self):
        while not self.roamer.stop.is_set():
            begin = time.monotonic()
            try:
                self.roamer.call(("set", self.path, b"x" * 100))
                if begin >= self.since and self.acknowledged is None:
                    self.acknowledged = time.monotonic()
            except Lost:
                pass
            time.sleep(0.001)


def stands_still(pid):
    with open("/proc/%d/stat" % pid, encoding="ascii") as stat:
        return stat.read().rsplit(")", 1)[1].split()[0] == "T"


def blow(e, paused, path):
    """(first, all), in ms."""
    leader = e.wait_whole()
    writers = [Writer(e, number, path) for number in e.servers]
    for writer in writers:
        writer.start()
    pandotest.wait_until(lambda: all(writer.roamer.zxid for writer in writers), "writes")
    time.sleep(0.2)
    since = time.monotonic()
    if paused:
        leader.pause()
        pandotest.wait_until(lambda: stands_still(leader.process.pid), "the leader to stand still", pause=0.0001)
    else:
        leader.kill9()
    for writer in writers:  # what was begun earlier may have been in time
        writer.since = time.monotonic()
    pandotest.wait_until(lambda: all(writer.acknowledged for writer in writers), "writes again", pause=0.02)
    for writer in writers:
        writer.roamer.stop.set()
    for writer in writers:
        writer.join()
        writer.roamer.close()
    if paused:
        leader.resume()
    else:
        leader.start()
    times = sorted((writer.acknowledged - since) * 1000 for writer in writers)
    return times[0], times[-1]


def figures(times):
    times = sorted(times)
    return "%8.0f %8.0f" % (times[len(times) // 2], times[min(len(times) * 99 // 100, len(times) - 1)])


def more(parser):
    parser.add_argument("--times", type=int, default=100, help="blows of each kind; default 100")
    parser.add_argument("--verbose", action="store_true", help="print each time as well")


def main():
    options, server_class = pandotest.arguments(__doc__, more)
    ensemble.enter()
    print("ms            first: median  p99     all: median  p99")
    with ensemble.Ensemble(server_class, settings=DEFAULTS) as e:
        with e[1].client() as client:
            path = client.must("create", "/failover", b"")
        for name, paused in (("kill -9", False), ("SIGSTOP", True)):
            times = [blow(e, paused, path) for _ in range(options.times)]
            if options.verbose:
                print(" ".join("%.0f" % t[0] for t in times))
            print("%-12s %s    %s" % (name, figures(t[0] for t in times), figures(t[1] for t in times)), flush=True)


if __name__ == "__main__":
    main()
