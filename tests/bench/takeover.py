#!/usr/bin/env python3
"""takeover.py SCHEDULER [--kills N] [--zookeeper]: seconds from `kill -9` of the leading scheduler
(recipes/examples/scheduler.c) until its standby leads, with three members. The scheduler has a grace period of 1 s and
a session timeout of 6 s, which is what counts with ZooKeeper."""

import argparse
import contextlib
import statistics
import subprocess
import sys
import time

import command_line
import pandotest
from ensemble import Ensemble

PATIENCE = 60


def start(stack: contextlib.ExitStack, command: list[str]) -> tuple[subprocess.Popen, pandotest.Output]:
    process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
    stack.callback(process.kill)
    return process, pandotest.Output(process.stdout)


def wait_to_lead(output: pandotest.Output) -> None:
    if not output.wait_line(lambda line: " leads " in line, PATIENCE):
        sys.exit("no scheduler leads after %d s" % PATIENCE)


def measure(ensemble: Ensemble, scheduler: str, kills: int) -> list[float]:
    seconds = []
    with contextlib.ExitStack() as stack:
        leader, output = start(stack, [scheduler, ensemble.hosts, "first"])
        wait_to_lead(output)
        for number in range(kills):
            standby, output = start(stack, [scheduler, ensemble.hosts, "standby-%d" % number])
            time.sleep(1 + number / kills)  # kills fall on all phases of the pings and ticks
            began = time.monotonic()
            leader.kill()
            wait_to_lead(output)
            seconds.append(time.monotonic() - began)
            leader = standby
    return seconds


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("scheduler")
    parser.add_argument("--kills", type=int, default=20)


def main() -> None:
    options, server_class = command_line.parse(__doc__, add_arguments)
    with Ensemble(server_class, settings={"tickTime": 2000}) as ensemble:
        seconds = measure(ensemble, options.scheduler, options.kills)
    print("takeover after kill -9, %d times: median %.2f s, shortest %.2f s, longest %.2f s"
          % (len(seconds), statistics.median(seconds), min(seconds), max(seconds)))


if __name__ == "__main__":
    main()
