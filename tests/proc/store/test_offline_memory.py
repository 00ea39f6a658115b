"""Offline commands need little memory beside the tree, whatever the tree and the log hold."""

import os
import subprocess

import pytest

import bulk
import pandotest
from command import TOOL
from ensemble import Ensemble

pytestmark = [pytest.mark.slow, pytest.mark.no_asan]

SESSION_MS = 600000
SETTINGS = {"maxSessionTimeout": SESSION_MS, "backupFromLoopback": "true", "history.enable": "false",
            "stateIntervalMs": SESSION_MS}
BESIDE_TREE_MIB = 40
EPHEMERAL = 1


def back_up(server):
    path = os.path.join(server.folder, "backup")
    subprocess.run([TOOL, "-s", server.hosts, "backup", path], stdout=subprocess.DEVNULL, check=True)
    return path


def check_commands(t, server, *more):
    """Kills the server, and runs those that read its directory, and then `more`."""
    most_mib = (pandotest.metric(server, "zk_pando_memory_tree_bytes") >> 20) + BESIDE_TREE_MIB
    server.kill9()
    for words in (("--check-data", server.data), ("--restore", server.data, "--data", "copied"),
                  ("--export-zookeeper", "exported", "--data", server.data), *more):
        # A child's peak includes that of its parent, so the parent must be smaller than Python.
        done = subprocess.run(["time", "-f", "%M", server.path, *words], cwd=server.folder, capture_output=True,
                              text=True, check=False)
        t.eq(done.returncode, 0, f"the status of {words[0]}")
        peak_mib = int(done.stderr.split()[-1]) >> 10
        t.ok(peak_mib <= most_mib, f"{words[0]} takes {peak_mib} MiB of {most_mib}")


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if pandotest.sanitized(t.server_class.path):
        pandotest.skip("a sanitizer's memory would count")


def test_ephemeral_nodes(t):
    """Many ephemeral nodes."""
    with Ensemble(t.server_class, 2, {**SETTINGS, "electionTimeoutMs": 3000}) as e:
        leader = e.wait_leader()
        with leader.client(timeout=SESSION_MS) as client:
            client.must("create", "/p")
            for batch in bulk.batches(range(200000), 0):
                assert bulk.write(client, "create", (f"/p/{n}" for n in batch), b"", flags=EPHEMERAL)
            client.must("create", "/p/lasting")
        backup = back_up(leader)
        os.mkdir(f"{leader.folder}/restored")
        check_commands(t, leader, ("--restore", backup, "--data", "restored/data", "--no-wait"),
                       ("--import-zookeeper", "exported", "--zookeeper-log-dir", "exported", "--data", "imported"),
                       ("--new-ensemble", leader.data), ("--check-data", leader.data))
        with t.server(folder=f"{leader.folder}/restored") as restored, restored.client() as client:
            t.eq(client.must("children", "/p"), ["lasting"], "what is left after the restore")


def test_unflushed_multis(t):
    """Large multis that only the log has."""
    with t.server(SETTINGS) as server, server.client(timeout=SESSION_MS) as client:
        client.must("create", "/n")
        back_up(server)
        for _ in range(200):
            assert bulk.write(client, "set", ["/n"] * 2000, b"")
        check_commands(t, server)
        t.ok(pandotest.peak_bytes(server.start()) >> 20 <= 2 * BESIDE_TREE_MIB, "a start replays them in batches too")


def test_retained_log(t):
    """A long log that the state file has too."""
    with Ensemble(t.server_class, 1, {**SETTINGS, "standaloneEnabled": "false"}, start=False) as e:
        server = e[1].start()
        pandotest.wait_until(server.probe, "its election")
        subprocess.run([TOOL, "-s", server.hosts, "bench", "--count", "1200000", "--size", "8", "--warmup", "0", "set"],
                       stdout=subprocess.DEVNULL, check=True)
        back_up(server)
        check_commands(t, server)
