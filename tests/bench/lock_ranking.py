#!/usr/bin/env python3
"""The time and memory that `pando locks --since` takes for 5,000 locks, on one server whose history keeps them all."""

import json
import subprocess
import time

import figures
import pandotest
import zkwire

LOCKS, EPHEMERAL_SEQUENTIAL = 5000, 3
NAME = "_c_00000000-0000-4000-8000-000000000000-lock-"


def take_turns(client: zkwire.Client, first: int, last: int) -> None:
    """In each turn every lock gets a waiter, and its holder leaves. Each change is a transaction."""
    for turn in range(first, last):
        for begin in range(0, LOCKS, 500):
            requests: list[tuple[object, ...]] = []
            for number in range(begin, begin + 500):
                requests.append(("create", f"/locks/{number}/{NAME}", b"bench", zkwire.OPEN_ACL, EPHEMERAL_SEQUENTIAL))
                requests += [("delete", f"/locks/{number}/{NAME}{turn - 1:010d}")] * (turn > 0)
            client.send_bytes(b"".join(client.encode(*request) for request in requests))
            assert all(client.recv().err == 0 for _ in requests)
            client.log.clear()


def rank(run: figures.Run, server: pandotest.Server, acquisitions: int) -> figures.Round:
    begun = time.monotonic()
    words = [run.built("tools/pando"), "-s", server.hosts, "-o", "json", "locks", "--since", "1d", "/locks"]
    with subprocess.Popen(words, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        first = process.stdout.readline()  # the rest does not fit into the pipe, so the command still runs
        mb = int(figures.proc_field(f"{process.pid}/status", "VmHWM")) * 1024 / 1e6
        counted = sum(json.loads(row)["acquisitions"] for row in [first, *process.stdout])
    assert (process.returncode, counted) == (0, acquisitions), (process.returncode, counted)
    return {"seconds": time.monotonic() - begun, "mb": mb}


def main() -> None:
    run, body, done = figures.Run(figures.parser(__doc__, rounds=None).parse_args()), [], 0
    settings = {"history.maxBytes": "4g", "maxSessionTimeout": 600000}
    with pandotest.Pandod(settings) as server, server.client(timeout=600000) as client:
        client.must("multi", [("create", "/locks"), *(("create", f"/locks/{number}") for number in range(LOCKS))])
        for turns in 20, 200:
            take_turns(client, done, turns)
            done = turns
            figures.settle([server])
            found = run.host.once(lambda turns=turns: rank(run, server, turns * LOCKS))
            run.add("ranking", str(turns), found)
            body.append([f"{turns * LOCKS:,}", figures.amount(found["seconds"], "s"),
                         figures.amount(found["mb"], "MB")])
    run.finish(figures.markdown(["Acquisitions", "Time", "Memory of the command"], body))


if __name__ == "__main__":
    main()
