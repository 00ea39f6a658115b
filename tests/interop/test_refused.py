"""Curator's recipes ignore errors that ZooKeeper never gives. None may hang or stay silent at pandod's limits."""

import pathlib
import subprocess

import pytest

import jvm
import pandotest
from command import PATIENCE, expect, pando
from pandotest import metric, wait_until

HERE = pathlib.Path(__file__).resolve().parent

pytestmark = [pytest.mark.interop, pytest.mark.needs("sasl")]

SESSION_MS = 600000
SETTINGS = {"memoryBudgetBytes": "64m", "maxWatchBytesPerConnection": 4096, "maxSessionTimeout": SESSION_MS}
REFUSED = "zk_pando_growth_refused"


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    lacking = jvm.missing("curator")
    if lacking:
        pandotest.skip("needs " + lacking)


def test_recipes(t):
    """Curator's recipes cope with refusals."""
    with t.server(SETTINGS) as server, server.client(timeout=SESSION_MS) as c:
        for path in "/latch", "/ballast", "/registry", *("/registry/%d" % i for i in range(50)):
            c.must("create", path)
        count = 0
        while c.err("create", "/ballast/%d" % count, bytes(100000)) == 0:
            count += 1
        wait_until(lambda: metric(server, "zk_pando_memory_full") == metric(server, REFUSED) == 1, "a full server")
        with subprocess.Popen(jvm.command(HERE / "Refused.java", server.hosts, int(PATIENCE)), text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as curator:
            try:
                t.eq([curator.stdout.readline() for _ in range(3)],
                     ["latch true\n", "node true\n", "late latch true\n"], "while it is full")
                wait_until(lambda: metric(server, REFUSED) > 2, "the refusal of the large latch")
                c.must("multi", [("delete", "/ballast/%d" % i) for i in range(count)])
                *said, session = curator.stdout.read().splitlines()
                t.eq(said, ["refused latch true", "cache is told true", "standby leads true"], "afterwards")
                report = pando(server, "doctor")[1]
                t.ok("a client at 127.0.0.1 has exceeded maxWatchBytesPerConnection" in report, report)
                expect(t, pando(server, "why", "--session", session), 0, "a limit refused one of its watches")
            finally:
                curator.kill()
