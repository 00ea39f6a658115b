"""backupCommand hands each periodic backup to a shell command, and reports its failures."""

import os
import pathlib
import re
import subprocess

import pytest

import pandotest
from command import expect, pando
from pandotest import metric, wait_until

pytestmark = pytest.mark.threads

DIRECTORY = "it's $HOME; a directory"
FAILED = "zk_pando_backup_command_failed"
HANG = "sleep 600 & echo $! >>pids; wait"


def start(t, script, interval="24h"):
    return t.server({"backupDir": DIRECTORY, "backupCommand": script, "backupIntervalMs": interval,
                     "httpAddress": f"127.0.0.1:{pandotest.free_port()}", "4lw.commands.whitelist": "*"})


def written(server, name):
    path = pathlib.Path(server.folder, name)
    return wait_until(lambda: path.exists() and path.read_bytes(), name)


def logged(server, text):
    wait_until(lambda: text in server.stderr(), f"{text!r} in the log")


def has_ended(pid):
    return subprocess.run(["ps", "-o", "stat=", str(int(pid))], capture_output=True, check=False).stdout[:1] in b"Z"


def test_hands_over(t):
    """It gets the file, again after a stop has interrupted it."""
    with start(t, 'cp "$1" copy; cat >input; ' + HANG) as server:
        child = int(written(server, "pids"))
        expect(t, pando("backup", "--check", pathlib.Path(server.folder, "copy")), 0, "intact")
        t.ok(written(server, "input") == written(server, "copy"), "the file is its standard input too")
        status = pathlib.Path(f"/proc/{child}/status").read_text()
        shell = re.search(r"PPid:\s(\d+)", status)[1]
        wait_until(lambda: sorted(os.listdir(f"/proc/{shell}/fd")) == ["0", "1", "2"], "none of the server's files")
        t.eq([text in server.word("conf") for text in (DIRECTORY, HANG)], [True, False], "conf hides the command")
        t.eq(server.terminate(), 0, "a stop does not wait for it")
        wait_until(lambda: has_ended(child), "the end of its child")
        t.ok("backupCommand failed" not in server.stderr(), "which is no failure")
        server.settings["backupCommand"] = 'cmp "$1" copy && echo yes >same'
        server.start()
        written(server, "same")
        t.eq(metric(server, "zk_pando_backups"), 0, "after a restart it gets the newest backup, and no extra one")


def test_fails(t):
    """A failure shows until it succeeds."""
    with start(t, r"test -e repaired || { seq 100000; printf 'no\033route\n' >&2; exit 3; }", "1s") as server:
        logged(server, r'100000\x0ano\x1broute"')
        logged(server, "exited with status 3")
        t.eq((metric(server, FAILED), metric(server, "zk_pando_backup_failures")), (1, 0), "only the command fails")
        t.ok("backupCommand" in pando(server, "doctor")[1], "the doctor says so")
        pathlib.Path(server.folder, "repaired").touch()
        wait_until(lambda: metric(server, FAILED) == 0, "a success")


def test_signals(t):
    """It has ordinary signals."""
    for name, number in ("PIPE", 13), ("TERM", 15):
        with start(t, f"kill -{name} $$") as server:
            logged(server, f"killed by signal {number}")
            t.eq(metric(server, FAILED), 1, "the metric")


def test_hangs(t):
    """One that hangs is killed, and backups go on."""
    with start(t, HANG, "1s") as server:
        logged(server, "did not finish within")
        wait_until(lambda: has_ended(written(server, "pids").split()[0]), "the end of its child")
        wait_until(lambda: metric(server, "zk_pando_backups") > 1, "the next backup")
        t.eq((metric(server, FAILED), server.terminate()), (1, 0), "the metric, and the exit status")


def test_misconfigured(t):
    """A command that would never run is refused."""
    for key, says in ("backupCommand", "needs backupDir"), ("backupComand", "backupCommand"):
        done = subprocess.run([t.server_class.path, "--check", "--set", key + "=true"], capture_output=True, text=True,
                              check=False)
        expect(t, (done.returncode, done.stdout + done.stderr), 1, says)
