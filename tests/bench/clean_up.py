#!/usr/bin/env python3
"""The time that an administrator's searches and deletes take on one server, beside zk-shell's nearest command.

The tree has jobs of ten nodes, with values of 100 bytes. Name zk-shell with --zk-shell; it gets a minute for each."""

import contextlib
import subprocess
import time
from collections.abc import Iterator, Sequence

import bulk
import figures
import pandotest
import zkwire

PATIENCE_S = 60
# What is done, and the words for pando and for zk-shell. Each delete has a subtree of its own.
ROWS = [("`find --name`", "find /jobs --name needle", "find /jobs needle"),
        ("`find --value`", "find /jobs --value needle", "grep /jobs needle"),
        ("`find --idle`", "find /jobs --idle 1ms --min-depth 1", None),
        ("`ls --sort size` of the jobs", "ls --sort size --limit 10 /jobs", None),
        ("`get --decode`", "get --decode /jobs/0", "get /jobs/0"),
        ("`watchers`, with 100,000 watches", "watchers /jobs/0", None),
        ("`find --idle --delete` of 10,000 nodes", "find /old --idle 1ms --delete --yes", "rmr /older")]


def jobs(top: str, numbers: range) -> Iterator[str]:
    for number in numbers:
        yield f"{top}/{number}"
        yield from (f"{top}/{number}/task-{part}" for part in range(9))


def plant(client: zkwire.Client, top: str, numbers: range) -> None:
    client.call("create", top)
    for at in range(0, len(numbers), 200):
        assert bulk.write(client, "create", jobs(top, numbers[at:at + 200]), b"v" * 100)


def watch(client: zkwire.Client) -> None:
    for at in range(0, 10000, 100):
        paths = list(jobs("/jobs", range(at, at + 100)))
        client.send_bytes(b"".join(client.encode("exists", path, True) for path in paths))
        assert all(client.recv().err == 0 for _ in paths)
        client.log.clear()


def timed(words: Sequence[str]) -> str:
    begun = time.monotonic()
    with contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run(words, stdout=subprocess.DEVNULL, check=True, timeout=PATIENCE_S)
        return figures.amount(time.monotonic() - begun, "s")
    return f"over {PATIENCE_S} s"


def main() -> None:
    parser = figures.parser(__doc__, rounds=None)
    parser.add_argument("--zk-shell", help="the program")
    options = parser.parse_args()
    run, body, done = figures.Run(options), [[name] for name, _, _ in ROWS], 0
    with (pandotest.Pandod({"maxSessionTimeout": 600000, "DigestAuthenticationProvider.superDigest":
                            "root:J1scEM42CKaLPP5+ElgpgGsuONg="}) as server, server.client(timeout=600000) as client):
        for count in 20000, 200000:
            plant(client, "/jobs", range(done, count))
            done = count
            watch(client)
            for top in "/old", "/older":
                if not client.call("children", top).value:
                    plant(client, top, range(1000))
            figures.settle([server])
            for cells, (_, ours, theirs) in zip(body, ROWS):
                cells.append(timed([run.built("tools/pando"), "-s", server.hosts, "--auth", "digest:root:secret",
                                    *ours.split()]))
                cells.append(timed([options.zk_shell, server.hosts, "--run-once", theirs])
                             if theirs and options.zk_shell else "")
    run.finish(figures.markdown(["What", "200,000 nodes", "zk-shell", "2,000,000 nodes", "zk-shell"], body))


if __name__ == "__main__":
    main()
