"""The job of pando lock, elect or semaphore never runs beside the next holder: not after a signal, and not when
its machine is cut off."""

import fcntl
import os
import signal
import subprocess
import sys
import termios

import pytest

from command import NO_SERVER, PATIENCE, TOOL, Tool, environment
from jobs import SETTINGS, Command, alive, children, default_signals, lose, until
from proxy import Proxy

pytestmark = pytest.mark.no_asan

WITH_CHILD = ["--", "sh", "-c", "sleep 10000 & echo $!; wait"]
EXITS_ZERO = ["--", "sh", "-c", "trap 'exit 0' TERM; echo on; sleep 10000 & wait"]
ECHOES = ["--", "sh", "-c", "echo on; read line; echo $line"]
SUSPENDING = {signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU}
HARMLESS = {signal.SIGCHLD, signal.SIGCONT, signal.SIGURG, signal.SIGWINCH, signal.SIGPIPE}


def start(server, *args, prefix=()):
    """In a process group of its own, like a job of an interactive shell."""
    def prepare():
        os.setpgid(0, 0)
        default_signals()
    return subprocess.Popen([*prefix, TOOL, "--session", "20m", *args], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                            stderr=subprocess.PIPE, env=environment(server), preexec_fn=prepare)


def unread_bytes(pipe):
    return int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        yield server


def test_fatal_signals_stop_the_job(t, server):
    for sig in sorted(signal.valid_signals() - SUSPENDING - HARMLESS - {signal.SIGKILL, signal.SIGSTOP, signal.SIGINT}):
        holder = start(server, "lock", "/fatal", *WITH_CHILD)
        child = int(holder.stdout.readline())
        holder.send_signal(sig)
        t.eq(holder.wait(PATIENCE), 128 + signal.SIGTERM, "signal %d: the job's status" % sig)
        if not t.ok(not alive(child), "signal %d: the job's child is gone" % sig):
            os.kill(child, signal.SIGKILL)
            lose(server, "/fatal")
        holder.communicate()


def test_other_signals_keep_the_lock(t, server):
    cases = [(sig, ()) for sig in sorted(HARMLESS)] + [(signal.SIGHUP, ("nohup",))]
    for sig, prefix in cases:
        holder = start(server, "elect", "/other", *ECHOES, prefix=prefix)
        holder.stdout.readline()
        holder.send_signal(sig)
        out, _ = holder.communicate(b"finished\n", timeout=PATIENCE)
        t.eq((holder.returncode, out), (0, b"finished\n"), "signal %d" % sig)


def test_ctrl_c_stops_background_processes(t, server):
    holder = start(server, "semaphore", "/interrupt", "1", "--", "sh", "-c",
                   "sh -c 'echo $$; exec sleep 10000' & wait")
    child = int(holder.stdout.readline())
    os.killpg(holder.pid, signal.SIGINT)
    t.eq(holder.wait(PATIENCE), -signal.SIGINT, "status")
    if not t.ok(not alive(child), "a child that ignores SIGINT is gone"):
        os.kill(child, signal.SIGKILL)


def test_hangup_in_the_shell(t, server):
    shell = start(server, "shell")
    shell.stdin.write(b"lock /shell -- sh -c 'sleep 10000 & echo $!; wait'\ncreate /never\n")
    shell.stdin.flush()
    child = int(shell.stdout.readline())
    shell.send_signal(signal.SIGHUP)
    t.eq(shell.wait(PATIENCE), 128 + signal.SIGHUP, "status")
    t.ok(not alive(child), "the job is gone")
    t.ok("never" not in children(server, "/"), "the script did not go on")


def test_hangup_while_waiting(t, server):
    holder = Command(server, "lock", "/queue", *WITH_CHILD)
    holder.line()
    waiter = start(server, "lock", "/queue", "--", "true")
    until("two contenders", lambda: len(children(server, "/queue")) == 2)
    waiter.send_signal(signal.SIGHUP)
    t.eq(waiter.wait(PATIENCE), 128 + signal.SIGHUP, "status")
    until("its entry is gone", lambda: len(children(server, "/queue")) == 1)
    holder.end(signal.SIGTERM)


def test_lost_lock_is_no_success(t, server):
    for kind in "lock", "elect":
        holder = Command(server, kind, "/gone", *EXITS_ZERO)
        holder.line()
        lose(server, "/gone")
        t.eq(holder.end(), NO_SERVER, kind)
    holder = Command(server, "lock", "/gone", *EXITS_ZERO)
    holder.line()
    Tool(t, server).fails(0, "", "revoke", "/gone")
    t.eq(holder.end(), 0, "a revoked lock was held to the end")


def test_cut_off(t, server):
    """The job ignores SIGTERM and has a long grace period; the next holder must still find it dead."""
    with Proxy(server.address) as proxy:
        holder = start(server, "-s", proxy.hosts, "lock", "--session", "4s", "--grace", "10m", "/cut", "--", "sh", "-c",
                       "trap 'echo stopping' TERM; echo $$; while :; do sleep 0.05; done")
        job = int(holder.stdout.readline())
        proxy.shut()
        status, out, _ = Tool(t, server).run("lock", "/cut", "--", "sh", "-c", "kill -0 %d || echo dead" % job)
        t.eq((status, out), (0, b"dead\n"), "what the next holder sees")
        if alive(job):
            os.kill(job, signal.SIGKILL)
        proxy.open.set()
        _, err = holder.communicate(timeout=PATIENCE)
        t.eq(holder.returncode, 128 + signal.SIGKILL, "status")
        t.ok(b"about to expire" in err, "the reason: %r" % err)


def test_cut_off_with_unread_errors(t, server):
    """Standard error is a full pipe, as in an ssh session whose network is gone."""
    with Proxy(server.address) as proxy:
        holder = start(server, "-s", proxy.hosts, "lock", "--session", "4s", "/unread", "--", "sh", "-c",
                       "yes >&2 & echo $$; exec sleep 10000")
        job = int(holder.stdout.readline())
        capacity = fcntl.fcntl(holder.stderr, fcntl.F_GETPIPE_SZ)
        until("a full pipe", lambda: unread_bytes(holder.stderr) == capacity)
        proxy.shut()
        status, out, _ = Tool(t, server).run("lock", "/unread", "--", "sh", "-c", "kill -0 %d || echo dead" % job)
        t.eq((status, out), (0, b"dead\n"), "what the next holder sees")
        proxy.open.set()
        holder.communicate(timeout=PATIENCE)


def test_servers_reach_the_job(t, server):
    tool = Tool(t, server)
    for command in ["lock", "/env"], ["barrier", "join", "/env-barrier", "1"]:
        out = tool.must("-s", server.hosts, *command, "--", "sh", "-c", "echo $PANDO_SERVERS", PANDO_SERVERS="wrong:1")
        t.eq(out, server.hosts + "\n", command[0])


def test_session_timeout_is_reported(t, server):
    tool = Tool(t, server)
    for command in ["ls", "/"], ["holders", "/none"]:
        tool.fails(0, "granted a timeout of 4 s instead of 1 s; the limit is its minSessionTimeout",
                   "--session", "1s", *command)
    tool.fails(0, "maxSessionTimeout", "--session", "2h", "ls", "/")
    tool.must("--session", "5s", "ls", "/")
