#!/usr/bin/env python3
"""A service that locks the record it works on: the threads of one client lock and unlock random keys, with pando_mutex
on three pandods and with Curator's InterProcessMutex on three ZooKeepers."""

import contextlib
import pathlib
import subprocess
import sys

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib/python"))

import figures  # noqa: E402
import jvm  # noqa: E402
from compare_kinds import start_ensemble, use_default_java  # noqa: E402

THREADS, KEYS = 64, 10000
JVM_WARMUP_S = 60


def measure(client, seconds):
    print(round(seconds * 1000), file=client.stdin, flush=True)
    return {"rate": float(client.stdout.readline())}


def main():
    options = figures.parser(__doc__, rounds=6, seconds=3).parse_args()
    if missing := jvm.missing("curator"):
        sys.exit(f"{missing} is missing; tools/test --interop installs it")
    use_default_java()
    run = figures.Run(options)
    programs = {"pando": [run.built("tests/bench/key_locks")],
                "zookeeper": jvm.command(HERE / "KeyLocks.java", memory=None)}
    servers, clients = [], {}
    with contextlib.ExitStack() as stack:
        for kind, program in programs.items():
            members = start_ensemble(kind, 3, options, stack)
            servers += members
            # At a follower, as two clients in three are.
            follower = members.others(members.wait_leader())[0]
            clients[kind] = stack.enter_context(subprocess.Popen(
                [*program, follower.hosts, str(THREADS), str(KEYS)], text=True,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        measure(clients["zookeeper"], JVM_WARMUP_S)
        sides = run.alternate("locks", lambda client: measure(client, options.seconds), clients,
                              lambda: figures.settle(servers))
    body = [figures.row(f"Locks by {THREADS} threads among {KEYS:,} keys", "/s", *figures.values(sides, "rate"))]
    run.finish([*figures.markdown(["Three members", "pando", "Curator on ZooKeeper", "vs. Curator"], body),
                f"{options.rounds} rounds of {options.seconds:g} s."])


if __name__ == "__main__":
    main()
