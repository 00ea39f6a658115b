"""A million nodes: dumped from ZooKeeper, loaded into pando, and dumped again: the same, byte for byte. Prints how
long each step took, and the CPU time of the command and of the server: where others work too, only that says much."""

import filecmp
import os
import resource
import subprocess
import sys
import time

import pytest

import pandotest
from command import TOOL

pytestmark = [pytest.mark.long, pytest.mark.interop]

PARENTS, CHILDREN = 1000, 999


def lines():
    yield '{"path":"/million"}\n'
    for i in range(PARENTS - 1):
        yield '{"path":"/million/%03d"}\n' % i
        for k in range(CHILDREN):
            yield '{"path":"/million/%03d/%03d","data":"%s"}\n' % (i, k, "x" * ((i + k) % 200))


def cpu(server):
    """Seconds that the commands so far have had, and the server."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    with open("/proc/%d/stat" % server.process.pid, encoding="utf-8") as stat:
        ticks = stat.read().rsplit(")", 1)[1].split()[11:13]
    return used.ru_utime + used.ru_stime, sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def step(what, server, *args, output=None):
    begun, before = time.monotonic(), cpu(server)
    subprocess.run([TOOL, "-s", server.hosts] + list(args), stdout=output, stderr=sys.stdout, check=True)
    took, after = time.monotonic() - begun, cpu(server)
    print("# %s: %.1f s; CPU %.1f s, the server's %.1f s"
          % (what, took, after[0] - before[0], after[1] - before[1]), flush=True)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if pandotest.ZooKeeper.missing():
        pandotest.skip("ZooKeeper needs %s" % pandotest.ZooKeeper.missing())
    pandotest.ZooKeeper.memory = "3g"


def test_million(t):
    """A million nodes from ZooKeeper to pando."""
    with pandotest.ZooKeeper() as old, pandotest.Pandod() as new:
        source, first, second = (os.path.join(new.folder, name) for name in ("source", "first", "second"))
        with open(source, "w", encoding="utf-8") as out:
            out.writelines(lines())
        step("load into ZooKeeper", old, "load", source)
        with open(first, "wb") as out:
            step("dump from ZooKeeper", old, "dump", "--plain", "/million", output=out)
        step("load into pando", new, "load", first)
        with open(second, "wb") as out:
            step("dump from pando", new, "dump", "--plain", "/million", output=out)
        t.ok(filecmp.cmp(source, first, shallow=False), "ZooKeeper's is what was loaded")
        t.ok(filecmp.cmp(first, second, shallow=False), "pando's is the same")
