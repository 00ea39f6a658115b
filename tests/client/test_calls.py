"""The test programs of the libraries (calls.c, memory.c, recipes.c), each against a server of its own, whose address is
its argument. For versions.c the server is as ZooKeeper 3.4 is, then 3.5, 3.6 and 3.7."""

import os
import subprocess

import pytest

import built
from older import Older
from variants import Variant

CLIENT = [built.target("tests/client/client_" + name) for name in ("transactions", "calls", "memory")]
VERSIONS = built.target("tests/client/client_versions")
RECIPES = [built.target("tests/recipes/recipes" + name) for name in (
    "", "_trouble", "_mutex", "_refused", "_secrets", "_semaphore", "_candidate", "_mistakes", "_obvious")]
RECIPES_MEMORY = built.target("tests/recipes/recipes_memory")

OPTIONS = {
    "programs": CLIENT,
    "threads": False,  # only what several threads do at once
    "older": False,  # with each ZooKeeper since 3.4
}
THREADS = pytest.mark.tsan, pytest.mark.threads, pytest.mark.no_asan
VARIANTS = [
    Variant("client", pytest.mark.quick, pytest.mark.asan),
    Variant("threads", *THREADS, programs=CLIENT[1:2], threads=True),
    Variant("versions", programs=[VERSIONS], older=True),
    Variant("recipes", pytest.mark.quick, *THREADS, programs=RECIPES),
    Variant("recipes-memory", programs=[RECIPES_MEMORY]),
    Variant("client-zookeeper", pytest.mark.interop, pytest.mark.jars, zookeeper=True),
    Variant("versions-zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, programs=[VERSIONS],
            older=True, zookeeper=True),
    # Long, since ZooKeeper lets a client whose session was ended elsewhere wait for its ping to fail.
    Variant("recipes-zookeeper", pytest.mark.long, pytest.mark.interop, programs=RECIPES, zookeeper=True),
]

PATIENCE = 400


def call(t, program, hosts, minor):
    command = [program, hosts] + (["threads"] if t.options.threads else [])
    env = dict(os.environ, PANDO_TEST_ZOOKEEPER=str(minor))
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE, env=env,
                          check=False)
    print(done.stdout.decode("utf-8", "replace"), end="")
    t.eq(done.returncode, 0, "status")
    t.ok(b", 0 failed" in done.stdout, "its sum")


@pytest.mark.parametrize_by("program", lambda options: {
    os.path.basename(program): program for program in options.programs if not options.older or options.zookeeper})
def test_program(t, program):
    with t.server() as server:
        call(t, program, server.hosts, server.minor())


@pytest.mark.when(older=True)
@pytest.mark.parametrize("minor", range(4, 8), ids="3.{}".format)
def test_with_an_older_zookeeper(t, minor):
    with t.server() as server, Older(server.address, minor) as older:
        if server.minor() < minor:
            t.skip("this ZooKeeper is too old")
        call(t, VERSIONS, older.hosts, minor)
        t.eq(bool(older.refused), minor < 7, "it is an older one")
