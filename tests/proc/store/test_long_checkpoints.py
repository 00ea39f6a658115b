"""On a slow volume, neither a backup nor a stop waits for the state file's checkpoint."""

import contextlib
import pathlib
import subprocess

import pytest

import bulk
import disks
import releases
from command import TOOL, pando
from ensemble import Ensemble
from pandotest import metric, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.no_asan]

NODES, VALUE_BYTES, PATIENCE = 30000, 3000, 300
SCATTERED = range(0, NODES, 2)
NEW = b"n" * VALUE_BYTES
CHECKPOINTED = "zk_pando_state_index"


def write(client, op, numbers, value):
    for batch in bulk.batches(numbers, VALUE_BYTES):
        bulk.write(client, op, map(bulk.path_of, batch), value)


@contextlib.contextmanager
def in_long_checkpoint(t, folder=None):
    """Even in a hurry it takes half a minute, and one more write waits behind it."""
    settings = {"backupFromLoopback": "true", "stateIntervalMs": "1h", "maxSessionTimeout": 600000,
                "diskReserveBytes": "32M", "logSegmentBytes": "8M", "entryLevel": 11}
    with t.server(settings, folder=folder, start=False) as server:
        faults, command = disks.Faults(t, server.folder), server.command
        server.command = lambda: faults.prefix() + command()
        with server.start().client(timeout=600000) as client:
            write(client, "create", range(NODES), bytes(VALUE_BYTES))
        server.terminate(PATIENCE)
        with server.start().client(timeout=600000) as client:
            subprocess.run([TOOL, "-s", server.hosts, "backup", "-"], capture_output=True, check=True)
            wait_until(lambda: metric(server, "zk_pando_dirty_set_bytes") < 100000, "the flush", PATIENCE)
            faults.set("sync state.db$ +1000")
            write(client, "set", SCATTERED, NEW)

            file = pathlib.Path(server.data, "state.db")
            written_ns = file.stat().st_mtime_ns
            with backup(server) as flush:
                wait_until(lambda: file.stat().st_mtime_ns != written_ns, "the checkpoint", PATIENCE)
                wait_until(lambda: server.stderr().count(" started: zxid") == 2, "that backup", PATIENCE)
                flush.kill()
            client.must("create", "/last")
        yield server, faults


def backup(server):
    return subprocess.Popen([TOOL, "-s", server.hosts, "backup", "-"], stdout=subprocess.PIPE)


def check_tree(t, server):
    with server.client() as client:
        t.ok(all(client.must("get", bulk.path_of(n))[0] == NEW for n in SCATTERED[::50]), "the new values")
        t.eq(client.err("exists", "/last"), 0, "the last write")


@pytest.mark.parametrize("restarts", [
    pytest.param(False, id="a backup overtakes the checkpoint"),
    pytest.param(True, id="a backup overtakes one that a stop has left undone"),
])
def test_backs_up(t, restarts, folder=None):
    with in_long_checkpoint(t, folder) as (server, faults), t.server(start=False) as restored:
        if restarts:
            server.terminate(PATIENCE)
            if folder:
                disks.take_room(folder, 5 * pathlib.Path(server.data, "state.db-wal").stat().st_size)
            server.start()
        checkpointed, path = metric(server, CHECKPOINTED), pathlib.Path(server.folder, "backup")
        with backup(server) as process:
            wait_until(lambda: server.stderr().count(" started: zxid") == 3 or process.poll(), "its start", PATIENCE)
            t.eq(metric(server, CHECKPOINTED), checkpointed, "no checkpoint has ended when it begins")
            faults.set("")
            path.write_bytes(process.stdout.read())
        subprocess.run([server.path, "--restore", path, "--data", restored.data, "--no-wait"], check=True)
        check_tree(t, restored.start())


def test_backs_up_with_little_space(t):
    """Also with little free space."""
    with disks.small_disk(1200) as folder:
        test_backs_up(t, True, folder)


def test_stops(t):
    """A stop abandons it, and the last release opens the directory."""
    with in_long_checkpoint(t) as (server, faults):
        t.eq(server.terminate(PATIENCE), 0, "the exit status")
        t.ok("stopping without waiting for the state file" in server.stderr(), "the log says what is left")
        faults.set("")
        t.eq(subprocess.run([server.path, "--check-data", server.data], capture_output=True).returncode, 0, "the check")
        server.path = releases.pandod(t)
        check_tree(t, server.start())


def test_serves_the_newest_alone(t):
    """But not if the member may serve reads alone."""
    settings = {"readonlymode.enabled": "true", "stateIntervalMs": "1h", "maxSessionTimeout": 600000}
    with Ensemble(t.server_class, 2, settings, wired=False) as e:
        member = e[1]
        with e.wait_whole().client(timeout=600000) as client:
            write(client, "create", range(NODES), bytes(VALUE_BYTES))
        member.terminate(PATIENCE)
        faults, command = disks.Faults(t, member.folder), member.command
        member.command = lambda: faults.prefix() + command()
        member.start()
        e.wait_whole()
        with member.client(timeout=600000) as client:
            faults.set("sync state.db +700")
            write(client, "set", SCATTERED, NEW)
            client.must("create", "/last", b"newest")
        e[2].kill9()
        t.eq(member.terminate(PATIENCE), 0, "the exit status")
        faults.set("")
        member.start()
        t.eq(pando(member, "--read-only", "--timeout", "5m", "get", "/last"), (0, "newest"), "the last write")
