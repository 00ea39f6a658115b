#!/usr/bin/env python3
"""import_zookeeper.py [--nodes N] [--size BYTES] [--rounds N]: the time and the peak memory of pandod
--import-zookeeper, beside the memory of a pandod that serves the result.

The source is a snapshot of the nodes, a thousand to a parent, with a digest, and a log of a tenth as many writes to
them. Targets: under 10 s for a million nodes on two cores, and at most 1.5 times the memory of serving them."""

import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import time

import command_line
import zkfiles

MB = 1e6


def write_source(directory, options):
    h, data = zkfiles.History(digests=False), os.urandom(options.size)
    for number in range(options.nodes):
        if number % 1000 == 0:
            h.create("/dir-%d" % (number // 1000))
        h.create("/dir-%d/node-%010d" % (number // 1000, number), data)
        h.zxid += 1
    snapshot = "snapshot.%x" % h.zxid, zkfiles.with_digest(zkfiles.snapshot(h.nodes.items(), {}), h.zxid, h.digest())
    for number in range(0, options.nodes, 10):
        h.commit(h.set("/dir-%d/node-%010d" % (number // 1000, number), data))
    h.digests = True
    h.commit(h.create("/last"))
    zkfiles.write(directory, snapshot, h.log())


def one_round(server, source):
    """(seconds and peak MB of the import, MB of the server)"""
    shutil.rmtree(server.data, ignore_errors=True)
    begun = time.monotonic()
    process = subprocess.Popen([server.path, "--data", server.data, "--import-zookeeper", source],
                               stdout=subprocess.DEVNULL)
    _, process.returncode, usage = os.wait4(process.pid, 0)
    seconds = time.monotonic() - begun
    if process.returncode != 0:
        sys.exit("the import failed")
    server.start()
    status = pathlib.Path("/proc/%d/status" % server.process.pid).read_text(encoding="ascii")
    server.terminate()
    return seconds, usage.ru_maxrss * 1024 / MB, int(re.search(r"VmRSS:\s*(\d+)", status)[1]) * 1024 / MB


def main():
    def more(parser):
        parser.add_argument("--nodes", type=int, default=1000000)
        parser.add_argument("--size", type=int, default=100)
        parser.add_argument("--rounds", type=int, default=3)

    options, server_class = command_line.parse(__doc__, more)
    with server_class(start=False) as server:
        source = os.path.join(server.folder, "zookeeper")
        # in a child: a process inherits the peak memory of the one that starts it
        if os.fork() == 0:
            write_source(source, options)
            os._exit(0)
        if os.wait()[1] != 0:
            sys.exit("cannot write the source")
        rounds = [one_round(server, source) for _ in range(options.rounds)]
    seconds, peak, serving = map(statistics.median, zip(*rounds))
    print("%d nodes of %d bytes, median of %d: import %.2f s, peak %.0f MB; serving %.0f MB; ratio %.2f"
          % (options.nodes, options.size, options.rounds, seconds, peak, serving, peak / serving))


if __name__ == "__main__":
    main()
