"""Each row of the command's table keeps what its example and its traits promise, since other tests rely on them."""

import socket

import pytest

import command_table
import roles
from command import expect

SETTINGS = {**roles.SETTINGS, "unsafeNoFsync": "yes", "audit.enable": "true",
            "znode.container.checkIntervalMs": 3600000}


def nodes(client, path="/"):
    """The zxids of each node's last changes, and the version of its ACL."""
    stat = client.must("exists", path)
    found = {path: (stat.mzxid, stat.pzxid, stat.aversion)}
    for name in client.must("children", path):
        found |= nodes(client, path.rstrip("/") + "/" + name)
    return found


def test_each_example_ends_with_its_command(t):
    for row in command_table.rows(in_shell=True):
        t.ok(row.name in row.steps[-1] if row.is_shell_only else row not in command_table.left_out(row.steps[-1]),
             row.name)
        t.eq([step for step in row.steps[:-1] if not step.startswith(("pando ", "echo "))], [], row.name)


@pytest.mark.parametrize("order", [list, reversed])
def test_examples_succeed_and_only_writers_write(t, order, tmp_path):
    (key := tmp_path / "audit.key").write_text("5a" * 32)
    key.chmod(0o600)
    with t.server({**SETTINGS, "audit.keyFile": str(key)}) as server, server.client(timeout=600000) as client:
        client.must("auth", "digest", roles.ROOT.removeprefix("digest:").encode())
        env = command_table.prepare(command_table.shell_environment(server, PANDO_AUTH=roles.ROOT), tmp_path)
        for row in order(command_table.rows(in_shell=True)):
            expect(t, command_table.run("; ".join(row.steps[:-1]), env, tmp_path), 0)
            before = nodes(client)
            status, text = command_table.run(row.steps[-1], env, tmp_path)
            t.eq(status, 0, f"{row.example}: {text}")
            t.ok("writes" in row.traits or row.name == "bench" or nodes(client) == before, row.name + " has written")


def test_local_commands_ask_no_server(t, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        env = command_table.shell_environment(None, PANDO_SERVERS="127.0.0.1:%d" % listener.getsockname()[1])
        for row in command_table.rows(having=["local"]):
            expect(t, command_table.run(row.example, env, tmp_path), 0)
        with pytest.raises(BlockingIOError):
            listener.accept()
