"""Exactly once, shown with libpando (once.c).

Writes go through a proxy that loses answers and cuts connections, while the server is killed and started again; what
was acknowledged must be what was applied. ZooKeeper leaves some outcomes unknown, and then that is what must be said.
"""

import re
import subprocess

import pytest

import built
import pandotest
from variants import Variant

OPTIONS = {
    "operations": 400,  # of each of the four clients
    "kills": 3,  # kill -9 of the server so many times
    "expire": 0,  # let all sessions expire so many times
}
VARIANTS = [
    Variant("plain", pytest.mark.no_asan),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
    Variant("long", pytest.mark.long, operations=25000, kills=20, expire=2),
]
PROGRAM = built.target("tests/client/client_once")


def progress(server):
    """Nodes that are there."""
    text = server.word("srvr")
    return int(re.search(r"Node count: (\d+)", text).group(1))


def run(t, kills, *args):
    with t.server({"maxClientCnxns": 0}) as server:
        command = [PROGRAM, server.hosts, "--operations", str(t.options.operations), *args]
        if server.real:
            command.append("--zookeeper")
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            output = pandotest.Output(process.stdout)
            killed = 0
            for kill in range(kills):
                # At some progress of the writes, whatever time that takes; in the end there are about as many
                # nodes as operations of one client.
                enough = t.options.operations * (kill + 1) // (kills + 1)
                pandotest.wait_until(lambda: process.poll() is not None or progress(server) > enough,
                                     "progress", 3600)
                if process.poll() is None:
                    server.restart()
                    killed += 1
            status = process.wait(3600)
            output.thread.join()
        print("".join("# %s\n" % line for line in output.lines) + "# killed %d times" % killed, flush=True)
        t.eq(status, 0, "status")
        total = re.search(r"acknowledged (\d+), applied (\d+), unknown (\d+)", output.text())
        if t.ok(total is not None, "a sum"):
            known, applied, unknown = map(int, total.groups())
            if server.real:
                t.ok(unknown > 0 and known <= applied <= known + 2 * unknown, "outcomes stay unknown")
            else:
                t.ok(known == applied and unknown == 0, "acknowledged is applied")


@pytest.mark.when(zookeeper=True)
def test_outcomes_stay_unknown_when_answers_are_lost(t):
    run(t, 0)


@pytest.mark.when(zookeeper=False)
def test_lost_answers_and_broken_connections(t):
    """All is applied once, and events come once."""
    run(t, 0, "--watch")


@pytest.mark.when(zookeeper=False)
def test_while_the_server_is_killed(t):
    run(t, t.options.kills)


@pytest.mark.parametrize_by("times", lambda options: {"times": options.expire} if options.expire else {})
def test_while_sessions_expire(t, times):
    run(t, 0, "--expire", str(times))
