"""Runs zk_c_client, a C program on ZooKeeper's own client library, against a server."""

import contextlib
import os
import subprocess

import pytest

import built
import bulk
import pandotest

pytestmark = pytest.mark.interop
PROGRAM = built.target("tests/interop/zk_c_client")

PATIENCE = 240


def test_libzookeeper_mt(t):
    if not os.path.exists(PROGRAM):
        pandotest.skip("zk_c_client is not built: it needs the package libzookeeper-mt-dev")
    with t.server({"tickTime": 1000}) as server, contextlib.ExitStack() as stack:
        hosts = [server.hosts]
        if not server.real:
            full = stack.enter_context(t.server({"memoryBudgetBytes": "64M"}))
            with full.client() as client:
                bulk.exhaust(client)
            hosts.append(full.hosts)
        done = subprocess.run([PROGRAM, *hosts], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE,
                              check=False)
        print(done.stdout.decode("utf-8", "replace"), end="")
        t.eq(done.returncode, 0, "status")
        t.ok(b" passed, 0 failed" in done.stdout, "its sum")
