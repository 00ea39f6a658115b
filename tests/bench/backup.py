#!/usr/bin/env python3
"""backup.py [--nodes N] [--rounds N] [--seconds S]: how much of their rate writers keep during a backup.

Fills a standalone server. Each round runs the write load three times: alone, beside plain backups, and beside
compressed and encrypted ones. Backups follow each other without a pause, and go to the server's own disk. The target
is a ratio of at least 0.8."""

import json
import os
import statistics
import subprocess
import time

import command_line
from command import TOOL


def command(server, *words):
    return [TOOL, "-s", server.hosts, "-o", "json", *words]


def timed(words):
    """Seconds, and what it printed."""
    begun = time.monotonic()
    output = subprocess.check_output(words)
    return time.monotonic() - begun, output


def write_rate(server, options, backup):
    """Writes a second, and the seconds of each backup that ended meanwhile."""
    seconds = []
    load = command(server, "bench", "--root", "/load", "--seconds", "%g" % options.seconds, *options.load.split())
    with subprocess.Popen(load, stdout=subprocess.PIPE) as writers:
        while backup and writers.poll() is None:
            seconds.append(timed(backup)[0])
        return json.load(writers.stdout)["per_second"], seconds[:-1]


def more(parser):
    parser.add_argument("--nodes", type=int, default=1000000, help="of 100 bytes each; default a million")
    parser.add_argument("--rounds", type=int, default=3, help="default 3")
    parser.add_argument("--seconds", type=float, default=15, help="of each load; default 15")
    parser.add_argument("--load", default="set", help="arguments of pando bench; default: set")


def main():
    options, server_class = command_line.parse(__doc__, more)
    with server_class({"backupFromLoopback": "true"}) as server:
        file, key = os.path.join(server.folder, "backup"), os.path.join(server.folder, "key")
        with open(os.open(key, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as out:
            out.write(os.urandom(32))
        timed(command(server, "bench", "--count", "%d" % options.nodes, "--size", "100", "--keep", "fill"))
        forms = {"plain": command(server, "backup", file),
                 "compressed, encrypted": command(server, "backup", "--compress", "--key-file", key, file)}
        timed(forms["plain"])  # waits until the fill is flushed
        for name, words in forms.items():
            seconds, output = timed(words)
            print("%s, idle server: %.1f MB in %.2f s" % (name, json.loads(output)["bytes"] / 1e6, seconds))
        seconds, _ = timed([server.path, "--data", file + ".data", "--restore", file, "--key-file", key])
        print("restore: %.2f s" % seconds)
        ratios = {name: [] for name in forms}
        for _ in range(options.rounds):
            alone = write_rate(server, options, None)[0]
            print("alone: %.0f writes/s" % alone)
            for name, words in forms.items():
                rate, seconds = write_rate(server, options, words)
                ratios[name].append(rate / alone)
                print("  %s: %.0f writes/s, ratio %.2f; seconds a backup: %s" % (
                    name, rate, rate / alone, "%.1f" % statistics.median(seconds) if seconds else "more than the load"),
                    flush=True)
        for name, values in ratios.items():
            print("median ratio, %s: %.2f" % (name, statistics.median(values)))


if __name__ == "__main__":
    main()
