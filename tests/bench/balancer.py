#!/usr/bin/env python3
"""Counts the jobs of `pando elect` that are stopped when a follower's host goes silent behind one address. The kernel
draws a member for each connection, as for a Kubernetes Service, and keeps drawing the silent one. It needs root."""

import contextlib
import subprocess
import tempfile
import time

import command
import command_line
import disks
import figures
import pandotest
import wires
from ensemble import Ensemble
from programs import Program

SERVICE = "127.0.0.9"
JOB = "trap 'echo stopped; exit' TERM; echo leads; sleep 600 & wait"


def nft(chain, kind, rule):
    subprocess.run(["nft", "-f", "-"], check=True, text=True,
                   input=f"table ip balancer {{ chain {chain} {{ type {kind} priority 0; {rule}; }}; }}")


def add_options(parser):
    parser.add_argument("--jobs", type=int, default=160, help="for each timeout (default: %(default)s)")
    parser.add_argument("--sync-ms", type=int, help="from the silence on, each sync takes so long")


def main():
    options, server_class = command_line.parse(__doc__, add_options)
    wires.enter()
    with contextlib.ExitStack() as stack:
        faults = disks.Faults(pandotest.Checks(options),
                              stack.enter_context(tempfile.TemporaryDirectory()))
        members = stack.enter_context(
            Ensemble(server_class, 3, figures.USUAL, before=faults.prefix() if options.sync_ms else ()))
        ports = ", ".join(f"{number} : {member.port}" for number, member in enumerate(members))
        nft("draw", "nat hook output",
            f"ip daddr {SERVICE} tcp dport 2181 dnat to 127.0.0.1 : numgen random mod 3 map {{ {ports} }}")
        jobs = {30: [], 10 if options.sync_ms else 6: []}
        for number in range(options.jobs):
            for seconds, started in jobs.items():
                started.append(stack.enter_context(Program(
                    command.TOOL, "-s", SERVICE, "elect", "--session", f"{seconds}s", "-q",
                    f"/job{number}-{seconds}", "--", "sh", "-c", JOB)))
                assert started[-1].line("leads"), "a job did not start"
        follower = members.others(members.wait_leader())[0]
        nft("silence", "filter hook input", f"tcp dport {follower.port} drop")
        follower.pause()
        faults.set(f"sync / +{options.sync_ms}")
        time.sleep(max(jobs))
        for seconds, started in jobs.items():
            stopped = sum("stopped" in job.output.lines or job.process.poll() is not None for job in started)
            print(f"sessions of {seconds} s: {stopped} of {len(started)} jobs stopped")


if __name__ == "__main__":
    main()
