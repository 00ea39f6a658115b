"""pando lock, elect and semaphore when one of their processes is killed or suspended, through outages, and with the
options for long-running jobs."""

import contextlib
import itertools
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time

import pytest

import built
import pandotest
import pidfds
from command import NO_SERVER, PATIENCE, TOOL, Tool, environment
from jobs import (
    SESSION,
    SETTINGS,
    alive,
    children,
    default_signals,
    descendants,
    is_held_by_tracer,
    lose,
    parent,
    pauses,
    process_name,
    state,
    until,
)
from proxy import Proxy
from slow_links import preloaded

SHORT = ["--session", "4s"]
TERMINATED, KILLED = 128 + signal.SIGTERM, 128 + signal.SIGKILL
# Without --rootless, runsc would change the host's network.
GVISOR = ["runsc", "--rootless", "--network=host", "do"]
SLEEPER = ["--", "sh", "-c", "echo $$; exec sleep 10000"]
# Prints its own pid and that of a worker, which is an orphan in another process group and ignores SIGTERM.
WITH_WORKER = ["--", "bash", "-c",
               """(set -m; sh -c "trap '' TERM; echo $$ \\$\\$; exec sleep 10000" &); exec sleep 10000"""]
# Prints the pid of a child that has a session of its own, as sudo's does, and that ignores SIGTERM.
WITH_SESSION = ["--", "sh", "-c", """setsid sh -c "trap '' TERM; echo $$ \\$\\$; exec sleep 10000" & wait"""]
WITH_DAEMON = ["--", "sh", "-c", "setsid -f sh -c 'echo $$; exec sleep 10000'; read x; exit 0"]
SU = "su -s /bin/sh nobody -c"  # which starts a session, unless the user is root
# Prints every signal that it gets, until SIGUSR2 or the end of a child that is outside its process group.
LISTENER = ["--", sys.executable, "-uc", """
import os, subprocess
from signal import *
child = subprocess.Popen(["sleep", "10000"], start_new_session=True)
wanted = {SIGHUP, SIGINT, SIGTERM, SIGUSR2, SIGCHLD}
pthread_sigmask(SIG_BLOCK, wanted)
print(os.getpid())
while (sig := sigwait(wanted)) not in (SIGUSR2, SIGCHLD):
    print(sig.name)
child.kill()
"""]


class Holder:
    """A pando in a process group of its own. Leaving `with` kills the processes that are left."""

    def __init__(self, server, *args, prefix=()):
        self.process = subprocess.Popen([*prefix, TOOL, "--session", SESSION, *args], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment(server),
                                        process_group=0, preexec_fn=default_signals)
        self.pid = self.process.pid
        self.out, self.err = pandotest.Output(self.process.stdout), pandotest.Output(self.process.stderr)
        self.lines_read = 0
        self.pidfds = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for pidfd in self.pidfds:
            with contextlib.suppress(ProcessLookupError):
                pidfds.send_signal(pidfd, signal.SIGKILL)
            os.close(pidfd)
        self.process.kill()
        self.process.stdin.close()
        self.wait()

    def line(self):
        until("a line", lambda: self.out.ended or len(self.out.lines) > self.lines_read)
        assert len(self.out.lines) > self.lines_read, self.err.text()
        self.lines_read += 1
        return self.out.lines[self.lines_read - 1]

    def pids(self):
        pids = [int(word) for word in self.line().split()]
        self.pidfds += map(pidfds.of, pids)
        return pids

    def rest(self):
        until("the end of the output", lambda: self.out.ended)
        return self.out.lines[self.lines_read:]

    def says(self, text):
        assert self.err.wait_line(lambda line: text in line, PATIENCE), f"no {text!r} in {self.err.text()!r}"

    def wait(self):
        return self.process.wait(PATIENCE)


def successor(server, path, pids):
    """Prints those of the processes that exist when it gets the lock."""
    return Holder(server, "lock", path, "--", "sh", "-c", "for p; do kill -0 $p && echo $p; done; echo held", "-",
                  *map(str, pids))


def lacking(feature):
    """The prefix for a kernel without it; see old_kernel.c."""
    return preloaded(built.OLD_KERNEL, KERNEL_LACKS=feature) if feature else ()


def supervisors(holder, command):
    watchdog = parent(command)
    assert parent(parent(watchdog)) == holder.pid
    return {"pando": holder.pid, "witness": parent(watchdog), "watchdog": watchdog}


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        yield server


@pytest.fixture
def as_root():
    if os.geteuid() != 0:
        pandotest.lacks_privilege("a job that changes its user needs root")


@pytest.fixture
def exit_info():
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 15):
        pandotest.skip("only Linux 6.15 and later tell how a process has ended")


@pytest.fixture
def pid_namespaces():
    if subprocess.run(["unshare", "-pf", "--mount-proc", "true"], check=False).returncode != 0:
        pandotest.lacks_privilege("another kind of /proc needs the right to create namespaces")


@pytest.fixture
def gvisor():
    if not shutil.which("runsc"):
        pandotest.skip("runsc is not installed")
    if subprocess.run([*GVISOR, "true"], check=False).returncode != 0:
        pandotest.lacks_privilege("gVisor may not run here")


def test_killing_any_process_ends_the_job_first(t, server):
    three = "witness", "watchdog", "pando"
    cases = [("command",), ("group",), *itertools.combinations(three, 1), *itertools.combinations(three, 2)]
    with contextlib.ExitStack() as stack:
        successors = {}
        for victims in cases:
            path = "/killed-" + "-".join(victims)
            options = [*SHORT, "--grace", "10m"] if {"pando", "group"} & set(victims) else ["--grace", "100ms"]
            holder = stack.enter_context(Holder(server, "lock", *options, path, *WITH_WORKER))
            job = holder.pids()
            targets = {"command": job[0], "group": -holder.pid, **supervisors(holder, job[0])}
            successors[victims] = stack.enter_context(successor(server, path, job))
            for victim in victims:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(targets[victim], signal.SIGKILL)
            for name in "witness", "watchdog":
                stack.callback(until, f"the {name}'s end", lambda pid=targets[name]: not alive(pid))
        for victims, process in successors.items():
            t.eq(process.rest(), ["held"], f"after killing {victims}")


def test_helpers_do_not_look_like_pando(t, server):
    with Holder(server, "lock", "/names", *SLEEPER) as holder:
        pids = supervisors(holder, *holder.pids())
        for role, name in itertools.product(("witness", "watchdog"), ("comm", "cmdline")):
            with open(f"/proc/{pids[role]}/{name}", encoding="ascii") as file:
                t.eq(file.read().rstrip("\0\n").removesuffix(" -d"), "job-" + role, name)
        for role in "witness", "watchdog":
            os.kill(pids[role], signal.SIGSTOP)
        os.kill(pids["watchdog"], signal.SIGTERM)
        t.eq(holder.wait(), TERMINATED, "suspended helpers are resumed, and $PPID stands for pando")


def suspend(holder, job, kill=os.kill, sig=signal.SIGSTOP):
    kill(holder.pid, sig)
    until("a suspended job", lambda: all(state(pid) in ("T", None) for pid in job))


def test_the_job_is_suspended_with_pando(t, server):
    with Holder(server, "lock", "/suspended", *WITH_WORKER) as holder:
        job = holder.pids()
        for kill, sig in itertools.product((os.kill, os.killpg), (signal.SIGSTOP, signal.SIGTSTP)):
            suspend(holder, job, kill, sig)
            kill(holder.pid, signal.SIGCONT)
            until("a running job", lambda: all(state(pid) == "S" for pid in job))
        suspend(holder, job)
        lose(server, "/suspended")
        os.kill(holder.pid, signal.SIGCONT)
        t.among(holder.wait(), (KILLED, TERMINATED), "after a loss")
        t.eq([pid for pid in job if alive(pid)], [], "survivors")


def test_a_suspended_job_dies_before_the_expiry(t, server):
    with Holder(server, "lock", *SHORT, "--lost-status", "75", "/expiring", *WITH_WORKER) as holder:
        job = holder.pids()
        os.killpg(holder.pid, signal.SIGSTOP)
        with successor(server, "/expiring", job) as other:
            t.eq(other.rest(), ["held"], "what the next holder sees")
        os.killpg(holder.pid, signal.SIGCONT)
        t.eq(holder.wait(), 75, "status")
    with Holder(server, "lock", *SHORT, "/expiring", *SLEEPER) as holder:
        holder.pids()
        until("a waiting pando", lambda: children(server, "/expiring") and state(holder.pid) == "S")
        os.kill(holder.pid, signal.SIGTSTP)
        until("the expiry", lambda: not children(server, "/expiring"))
        os.kill(holder.pid, signal.SIGCONT)
        until("the last warning", lambda: holder.err.ended)
        t.ok("lock lost" in holder.err.text() and "keeps running" not in holder.err.text(), holder.err.text())


def test_a_stopped_process_is_not_resumed_after_a_loss(t, server):
    with Holder(server, "lock", "/late", "--", "sh", "-c", "trap : TERM; echo $$; kill -STOP $$; echo late") as holder:
        job, = holder.pids()
        until("a suspended job", lambda: state(job) == "T")
        lose(server, "/late")
        t.eq((holder.wait(), holder.rest()), (KILLED, []), "status and output")


def test_sigterm_arrives_once(t, server):
    for kill, inner in itertools.product((os.kill, os.killpg), ([], ["--", TOOL, "lock", "/inner"])):
        with Holder(server, "lock", "/once", *inner, *LISTENER) as holder:
            holder.pids()
            kill(holder.pid, signal.SIGTERM)
            t.eq((holder.wait(), holder.rest()), (0, ["SIGTERM"]), f"{kill.__name__} {inner}")


def test_sigint_stops_the_job(t, server):
    for words in ["lock", "/int"], ["barrier", "join", "/party", "1"], ["service", "register", "/services", "a", "1"]:
        with Holder(server, *words, *SLEEPER) as holder:
            job, = holder.pids()
            os.kill(holder.pid, signal.SIGINT)
            t.eq((holder.wait(), alive(job)), (-signal.SIGINT, False), words[0])


def test_signals_are_forwarded(t, server):
    words = "elect", "--forward", "hup,SIGUSR2", "/forward", *LISTENER
    for kill, sig in (os.kill, signal.SIGHUP), (os.killpg, signal.SIGHUP), (os.killpg, signal.SIGINT):
        with Holder(server, *words) as holder:
            holder.pids()
            kill(holder.pid, sig)
            t.eq(holder.line(), sig.name, kill.__name__)
            os.kill(holder.pid, signal.SIGUSR2)
            t.eq((holder.wait(), holder.rest()), (0, []), "nothing else arrives")
    with Holder(server, "elect", "/forward", *SLEEPER) as leader:
        leader.pids()
        with Holder(server, *words[:4], "--", "echo", "leads") as standby:
            until("a standby", lambda: len(children(server, "/forward")) == 2)
            os.kill(standby.pid, signal.SIGHUP)
            leader.process.terminate()
            t.eq(standby.rest(), ["leads"], "a standby ignores it")


def test_inherited_children_are_left_alone(t, server):
    job = "trap 'echo cleaned; exit' TERM; echo $$; while :; do sleep 0.05; done"
    logged = "bash", "-c", 'exec "$@" > >(cat; echo logged)', "-"
    for cause in "revoke", "witness", "watchdog":
        with Holder(server, "lock", "/logged", "--", "sh", "-c", job, prefix=logged) as holder:
            command, = holder.pids()
            if cause == "revoke":
                Tool(t, server).fails(0, "", "revoke", "/logged")
            else:
                os.kill(supervisors(holder, command)[cause], signal.SIGKILL)
            t.eq(holder.rest(), ["cleaned", "logged"], cause)


def test_descendants_keep_the_lock(t, server):
    with Holder(server, "lock", "/behind", "--", "sh", "-c", "nohup sleep 10000 & echo $!") as holder:
        worker, = holder.pids()
        holder.says(f"descendants run: {worker} (sleep); to leave them running without the lock, start them with "
                    "setsid -f, or use --no-wait-all")
        Tool(t, server).fails(10, "held by another client since 2", "lock", "-w", "0", "/behind", "--", "true")
        os.kill(worker, signal.SIGKILL)
        t.eq((holder.wait(), len(holder.err.lines)), (0, 1), "the command's status, and one message")


def test_descendants_of_a_failure_are_stopped(t, server):
    with Holder(server, "lock", "--grace", "100ms", "/failed", "--", "sh", "-c",
                "sleep 10000 & echo $!; read x; exit 3") as holder:
        pids = holder.pids()
        with successor(server, "/failed", pids) as next_holder:
            holder.process.stdin.close()
            t.eq((holder.wait(), next_holder.rest()), (3, ["held"]), "the status, and nothing runs on")
        holder.says(f"descendants are stopped: {pids[0]} (sleep)")


def test_descendants_can_be_left(t, server):
    with Holder(server, "lock", "--no-wait-all", "/left", "--", "sh", "-c", "sleep 10000 & echo $!") as holder:
        helper, = holder.pids()
        t.eq((holder.wait(), children(server, "/left"), alive(helper)), (0, [], True), "released while it runs")


def test_a_service_may_be_a_daemon(t, server):
    for words in ("elect /s", "lock --again /s", "lock --check true /s", "lock --forward HUP /s", "lock --wait-all /s",
                  "semaphore --slot /s 1"):
        with Holder(server, *words.split(), *WITH_DAEMON) as holder:
            daemon, = holder.pids()
            with successor(server, "/s", [daemon]) as next_holder:
                holder.process.stdin.close()
                until("the command's end", lambda: len(descendants(holder.pid)) == 3)
                Tool(t, server).fails(10, "held by another", "lock", "-w", "100ms", "/s", "--", "true")
                holder.process.terminate()
                t.eq(next_holder.rest(), ["held"], words)


def test_daemons_are_named(t, server):
    for options, count in ([], 1), (["-q"], 0), (["--no-wait-all"], 0):
        with Holder(server, "lock", *options, "/named", *WITH_DAEMON) as holder:
            daemon, = holder.pids()
            holder.process.stdin.close()
            t.eq((holder.wait(), alive(daemon)), (0, True), "the status, and the daemon")
            os.kill(daemon, signal.SIGKILL)
            until("the last message", lambda: holder.err.ended)
            t.eq(holder.err.text().count(f"run on without the lock: {daemon} ("), count, f"{options}")


def test_a_late_setsid_is_noticed(t, server):
    job = "exec 3<&0; (read x <&3; exec setsid sleep 10000) & echo $$; echo $!"
    with Holder(server, "lock", "/late-daemon", "--", "sh", "-c", job) as holder:
        command, (daemon,) = int(holder.line()), holder.pids()
        until("the command's end", lambda: state(command) is None)
        Tool(t, server).fails(10, "held by another", "lock", "-w", "100ms", "/late-daemon", "--", "true")
        holder.process.stdin.close()
        t.eq((holder.wait(), alive(daemon)), (0, True), "the status, and the daemon")


def test_a_nested_lock_hides_no_daemon(t, server):
    with Holder(server, "lock", "/outer", "--", TOOL, "lock", "/inner", *WITH_DAEMON) as holder:
        daemon, = holder.pids()
        until("an orphan", lambda: process_name(parent(daemon)) == "job-watchdog")
        lose(server, "/outer")
        t.eq((holder.wait(), alive(daemon)), (TERMINATED, True), "the status, and the daemon")


def test_a_child_with_a_session_does_not_escape(t, server):
    causes = {"SIGTERM": lambda holder, _: os.kill(holder.pid, signal.SIGTERM),
              "SIGTERM for the group": lambda holder, _: os.killpg(holder.pid, signal.SIGTERM),
              "Ctrl-C": lambda holder, _: os.killpg(holder.pid, signal.SIGINT),
              "SIGKILL for the group": lambda holder, _: os.killpg(holder.pid, signal.SIGKILL),
              "SIGKILL for the command": lambda _, command: os.kill(command, signal.SIGKILL),
              "a loss": lambda *_: lose(server, "/escape5")}
    with contextlib.ExitStack() as stack:
        jobs = [(holder, *holder.pids()) for number in range(len(causes)) for holder in
                [stack.enter_context(Holder(server, "lock", "--grace", "100ms", f"/escape{number}", *WITH_SESSION))]]
        marks = [pauses(parent(command)) for _, command, _ in jobs]
        for (cause, strike), (holder, command, child), mark in zip(causes.items(), jobs, marks):
            watchdog = parent(command)
            until("a look at the job", lambda: pauses(watchdog) > mark + 3)
            strike(holder, command)
            until("the watchdog's end", lambda: not alive(watchdog))
            t.ok(not alive(child), cause)


def test_the_rest_of_a_failed_job_may_finish(t, server):
    for end, status in ("exit 3", 3), ("kill -9 $$", KILLED):
        job = f"exec 3<&0 > >(read x; echo $x; read x <&3; echo mailed); echo $$; {end}"
        with Holder(server, "lock", "--grace", "10m", "/mailer", "--", "bash", "-c", job) as holder:
            command = int(holder.line())
            until("the command's end", lambda: state(command) is None)
            Tool(t, server).fails(10, "held by another", "lock", "-w", "1s", "/mailer", "--", "true")
            holder.process.stdin.close()
            t.eq((holder.wait(), holder.rest()), (status, ["mailed"]), end)


def test_a_worker_finishes_its_step(t, server):
    os.mkfifo(gate := os.path.join(server.folder, "gate"))
    Tool(t, server).must("queue", "put", "/steps", "one", "two")
    job = f"trap 'echo told' TERM; sh -c 'echo $PPID; read x <{gate}; echo done'; exit 0"
    with Holder(server, "queue", "take", "-n", "2", "/steps", "--", "sh", "-c", job) as holder:
        shell, = holder.pids()
        until("a waiting shell", lambda: state(shell) == "S")
        mark = pauses(shell)
        holder.process.terminate()
        until("the signal", lambda: not alive(shell) or pauses(shell) > mark)
        with open(gate, "r+b", buffering=0) as file:
            file.write(b"\n")
            t.eq((holder.rest(), holder.wait()), (["done", "told"], TERMINATED), "the output and the status")
    t.eq(len(children(server, "/steps/entries")), 1, "the items that are left")


def test_a_nested_elect_keeps_its_daemon(t, server):
    job = """setsid -f sh -c 'trap "" TERM; echo $$; exec sleep 10000'"""
    with Holder(server, "lock", "--grace", "100ms", "/around", "--", TOOL, "elect", "/within", "--", "sh", "-c",
                job) as holder:
        daemon, = holder.pids()
        until("an orphan", lambda: process_name(parent(daemon)) == "job-watchdog")
        lose(server, "/around")
        holder.wait()
        t.ok(not alive(daemon), "the service does not outlast both locks")


def await_surveys(command):
    watchdog = parent(command)
    mark = pauses(watchdog)
    until("two looks at the job", lambda: pauses(watchdog) > mark + 4)


def test_a_worker_leaves_no_step_behind(t, server):
    Tool(t, server).must("queue", "put", "/left", "one")
    with Holder(server, "queue", "take", "/left", "--", "sh", "-c",
                "trap 'exit 1' TERM; sleep 10000 & echo $!; wait") as holder:
        step, = holder.pids()
        holder.process.terminate()
        holder.wait()
        t.ok(not alive(step), "the item is back, so nobody may work on it")


@pytest.mark.parametrize("lacks", ["", "pidfd-info"])
def test_a_step_that_is_cut_short_does_not_escape(t, server, lacks):
    """The command ends the step's shell, as su does, or only the process that waits for it."""
    step = "sh -c 'echo $PPID $$; exec sleep 10000'; true"
    for start, status in ("setsid", 3), ("setsid -fw", 124), ("setsid -fw", KILLED):
        job = f'echo $$; {start} sh -c "$0" & read x; kill $!; wait; exit {status}'
        with Holder(server, "lock", "--grace", "100ms", "/cut", "--", "sh", "-c", job, step,
                    prefix=lacking(lacks)) as holder:
            (command,), pids = holder.pids(), holder.pids()
            await_surveys(command)
            with successor(server, "/cut", pids) as next_holder:
                holder.process.stdin.close()
                t.eq((holder.wait(), next_holder.rest()), (status, ["held"]), f"{start}, status {status}")


@pytest.mark.usefixtures("as_root", "exit_info")
@pytest.mark.parametrize("sig", ["TERM", "KILL"])
def test_work_that_a_timeout_has_orphaned_keeps_the_lock(t, server, sig):
    work = "sh -c 'echo $$; exec sleep 10000'; true"
    job = f'echo $$; timeout -s {sig} 1h {SU} "$0" || echo late'
    for lacks in "", "pidfd-info":
        with Holder(server, "lock", "/timed", "--", "sh", "-c", job, work, prefix=lacking(lacks)) as holder:
            (command,), (pid,) = holder.pids(), holder.pids()
            await_surveys(command)
            os.kill(descendants(command)[0], signal.SIGALRM)  # the hour is over
            t.eq(holder.line(), "late", "the script goes on")
            if lacks:
                t.eq((holder.wait(), alive(pid)), (0, True), "an older kernel lets it pass for a daemon")
                continue
            until("the command's end", lambda: state(command) is None)
            Tool(t, server).fails(10, "held by another", "lock", "-w", "1s", "/timed", "--", "true")
            with successor(server, "/timed", [pid]) as next_holder:
                holder.process.terminate()
                t.eq((holder.wait(), next_holder.rest()), (0, ["held"]), "it is stopped with the job")


@pytest.mark.usefixtures("as_root")
def test_a_step_that_fails_leaves_no_work_behind(t, server):
    step = "sh -c 'echo $$; exec sleep 10000' & read x; exit 1"
    with Holder(server, "lock", "--grace", "100ms", "/failed", "--", "sh", "-c", f'echo $$; {SU} "$0" || exit 1',
                step) as holder:
        (command,), pids = holder.pids(), holder.pids()
        await_surveys(command)
        with successor(server, "/failed", pids) as next_holder:
            holder.process.stdin.close()
            t.eq((holder.wait(), next_holder.rest()), (1, ["held"]), "the status, and what the next holder meets")


@pytest.mark.usefixtures("as_root", "exit_info")
def test_a_server_that_su_has_left_is_a_daemon(t, server):
    start = "nohup sh -c 'echo $$; exec sleep 10000' & read x; true"
    for lacks in "", "pidfd-info":
        with Holder(server, "lock", "--grace", "100ms", "/started", "--", "sh", "-c", f'echo $$; {SU} "$0"; false',
                    start, prefix=lacking(lacks)) as holder:
            (command,), (pid,) = holder.pids(), holder.pids()
            await_surveys(command)
            holder.process.stdin.close()
            t.eq((holder.wait(), alive(pid)), (1, not lacks), f"the status, and the server, lacking {lacks!r}")
            holder.says(f"descendants are stopped: {pid} (" if lacks else f"run on without the lock: {pid} (")


def test_steps_are_found_without_the_lists_of_children(t, server):
    with Holder(server, "lock", "--grace", "100ms", "/unlisted", *WITH_SESSION, prefix=lacking("children")) as holder:
        pids = holder.pids()
        with successor(server, "/unlisted", pids) as next_holder:
            holder.process.terminate()
            t.eq((holder.wait(), next_holder.rest()), (TERMINATED, ["held"]), "the status, and nothing runs on")
        holder.says("this kernel lists no children")


@pytest.mark.parametrize("lacks", ["", "pidfd-info"])
def test_a_failure_spares_daemons_that_were_seen(t, server, lacks):
    daemon = "sh -c 'echo $$; exec sleep 10000'"
    jobs = {"its starter waits, as pg_ctl does": 'sh -c "setsid $0 & read x"; exit 3',
            "a double fork leaves a zombie": 'setsid sh -c "$0 &" & exec grep -q never'}
    for name, job in jobs.items():
        with Holder(server, "lock", "--grace", "100ms", "/seen", "--", "sh", "-c", "echo $$; " + job, daemon,
                    prefix=lacking(lacks)) as holder:
            (command,), (pid,) = holder.pids(), holder.pids()
            await_surveys(command)
            holder.process.stdin.close()
            t.eq((holder.wait() != 0, alive(pid)), (True, True), name)


def test_only_a_lost_item_has_a_deadline(t, server):
    """The second worker's deadline begins after the first was told to stop, so it serves as the clock."""
    worker = ("import os, signal as s; s.pthread_sigmask(s.SIG_BLOCK, {s.SIGTERM}); print(os.getpid())\n"
              "while s.sigwait({s.SIGTERM}): print('told')")
    with contextlib.ExitStack() as stack:
        jobs = []
        for path in "/patient", "/lost":
            Tool(t, server).must("queue", "put", path, "item")
            holder = stack.enter_context(Holder(server, "queue", "take", path, "--", "sh", "-c", '"$@"; true', "-",
                                                sys.executable, "-uc", worker))
            jobs.append((holder, *holder.pids()))
            holder.process.terminate()
            t.eq(holder.line(), "told", path)
        (patient, first), (lost, second) = jobs
        lose(server, "/lost/taken")
        t.eq((lost.wait(), alive(second)), (NO_SERVER, False), "the worker that has lost its item")
        t.eq((alive(first), len(children(server, "/patient/taken"))), (True, 1), "the other one, and its claim")
        os.kill(first, signal.SIGKILL)
        t.eq(patient.wait(), TERMINATED, "its status")


def test_a_wrapped_worker_gets_sigterm_once(t, server):
    Tool(t, server).must("queue", "put", "/wrapped", "item")
    for kill in os.kill, os.killpg:
        with Holder(server, "queue", "take", "/wrapped", "--", "sh", "-c", '"$@"; true', *LISTENER) as holder:
            holder.pids()
            kill(holder.pid, signal.SIGTERM)
            t.eq((holder.wait(), holder.rest()), (TERMINATED, ["SIGTERM"]), kill.__name__)


def test_a_second_signal_stops_the_step(t, server):
    Tool(t, server).must("queue", "put", "/twice", "item")
    for trap, status in ("exit 1", 1), (":", TERMINATED):
        job = f"trap '{trap}' TERM; sh -c 'echo $PPID $$; exec sleep 10000'; exit 0"
        with Holder(server, "queue", "take", "/twice", "--", "sh", "-c", job) as holder:
            shell, step = holder.pids()
            until("a waiting shell", lambda: state(shell) == "S")
            mark = pauses(shell)
            holder.process.terminate()
            until("the first signal", lambda: pauses(shell) > mark)
            t.ok(alive(step), "the step goes on")
            time.sleep(2.2)  # signals within 2 s are one request
            holder.process.terminate()
            t.eq((holder.wait(), alive(step)), (status, False), "the status, and the step")
        t.eq(len(children(server, "/twice/entries")), 1, "the item is not done")


def signal_each(pid, sig):
    """As systemd stops a unit."""
    for each in [pid, *descendants(pid)]:
        with contextlib.suppress(ProcessLookupError):
            os.kill(each, sig)


@pytest.mark.parametrize("kill, outer, wrapper", [
    pytest.param(os.killpg, [], "", id="group"),
    pytest.param(signal_each, [], "", id="each process"),
    pytest.param(signal_each, [], "timeout 1h", id="each process, with another group"),
    pytest.param(os.kill, ["lock", "/boss", "--", TOOL], "", id="outer lock"),
    pytest.param(os.kill, ["lock", "/boss", "--", TOOL], "timeout 1h", id="outer lock, with another group")])
def test_an_item_goes_back_if_the_signal_has_reached_a_step(t, server, kill, outer, wrapper):
    path = f"/reached{t.tests}"
    Tool(t, server).must("queue", "put", path, "item")
    job = f"trap : TERM; {wrapper} sh -c 'echo $$; exec sleep 10000'; exit 0"
    with Holder(server, *outer, "queue", "take", path, "--", "sh", "-c", job) as holder:
        holder.pids()
        kill(holder.pid, signal.SIGTERM)
        t.eq((holder.wait(), len(children(server, path + "/entries"))), (TERMINATED, 1), "the status, and the item")
        holder.says("the item counts as unfinished")


def test_an_item_is_done_if_the_signal_has_reached_no_step(t, server):
    alone = "import os, signal as s; s.signal(s.SIGTERM, lambda *_: None); print(os.getpid()); open('%s').readline()"
    shielded = "trap : TERM; setsid sh -c 'echo $PPID; read x <%s'; exit 0"
    os.mkfifo(gate := os.path.join(server.folder, "finish"))
    for kill, job in (signal_each, [sys.executable, "-uc", alone % gate]), (os.killpg, ["sh", "-c", shielded % gate]):
        Tool(t, server).must("queue", "put", "/unreached", "item")
        with Holder(server, "queue", "take", "/unreached", "--", *job) as holder, open(gate, "r+b", 0) as file:
            command, = holder.pids()
            await_surveys(command)
            kill(holder.pid, signal.SIGTERM)
            await_surveys(command)
            file.write(b"\n")
            t.eq((holder.wait(), children(server, "/unreached/entries")), (0, []), kill.__name__)


def test_wait_all(t, server):
    with Holder(server, "lock", "--wait-all", "--forward", "HUP", "/all", "--", "sh", "-c",
                "sleep 10000 & echo $$ $!; read x; exit 3") as holder:
        command, daemon = holder.pids()
        holder.process.stdin.close()
        until("the command's end", lambda: state(command) is None)
        Tool(t, server).fails(10, "held by another", "lock", "-w", "0", "/all", "--", "true")
        t.ok(alive(daemon), "the daemon runs on")
        os.kill(holder.pid, signal.SIGHUP)
        t.eq(holder.wait(), 3, "the command's status, once the signal has ended the daemon")


def test_again(t, server):
    tool = Tool(t, server)
    tool.must("create", "/again")
    with Holder(server, "elect", "--again", "--lost-status", "75", "/again", "--", "sh", "-c",
                "echo $PANDO_FENCE; read x; exit 3") as holder:
        fences = [int(holder.line())]
        tool.fails(0, "", "revoke", "/again")
        fences.append(int(holder.line()))
        tool.must("acl", "set", "/again", "world:anyone:rda")
        lose(server, "/again")
        holder.says("permission denied")
        tool.must("acl", "set", "/again", "world:anyone:cdrwa")
        fences.append(int(holder.line()))
        holder.process.stdin.close()
        t.eq((holder.wait(), fences), (3, sorted(set(fences))), "it ends with its command")
        holder.says("joining again in 4 s")


def test_a_standby_outlasts_an_outage(t, server):
    with Holder(server, "elect", "/outage", *SLEEPER) as leader, Proxy(server.address) as proxy:
        leader.pids()
        with Holder(proxy, "elect", *SHORT, "--timeout", "4s", "/outage", "--", "echo", "leads") as standby:
            until("a standby", lambda: len(children(server, "/outage")) == 2)
            proxy.shut()
            standby.says("still waiting")
            leader.process.terminate()
            until("its session's end", lambda: not children(server, "/outage"))
            proxy.open.set()
            t.eq((standby.wait(), standby.rest()), (0, ["leads"]), "in a new session")


def test_the_wait_includes_connecting(t, server):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        for words in ["lock", "/a", "-w", "1s", "--", "true"], ["barrier", "wait", "/a", "-w", "1s"]:
            Tool(t, server).fails(NO_SERVER, "no response from", "-s", f"127.0.0.1:{silent.getsockname()[1]}",
                                  "--timeout", "1h", *words)


def test_bad_options(t, server):
    for option, value in (*(("--forward", v) for v in ("", "KILL", "HUP,", "SIG", "HUPP")), ("--lost-status", "256")):
        Tool(t, server).fails(2, f"{option} {value}: expected", "lock", option, value, "/a", "--", "true")
    Tool(t, server).fails(2, "put -- before the command); usage: lock PATH -- COMMAND", "lock", "/a", "sleep", "1")
    Tool(t, server).fails(2, "usage: semaphore PATH N -- COMMAND", "semaphore", "/a")


def test_a_resumed_job_waits_until_the_lock_is_checked(t, server):
    threaded = "import os, threading; threading.Thread(target=lambda: (print(os.getpid()), print(input()))).start()"
    for lost, outcome in (False, (0, ["ran"])), (True, (KILLED, [])):
        with Holder(server, "lock", "/resumed", "--", sys.executable, "-uc", threaded) as holder:
            job, = holder.pids()
            os.killpg(holder.pid, signal.SIGTSTP)
            threads = os.listdir(f"/proc/{job}/task")
            until("a held job", lambda threads=threads: all(is_held_by_tracer(int(tid)) for tid in threads))
            os.write(holder.process.stdin.fileno(), b"ran\n")
            os.kill(job, signal.SIGCONT)  # as if `fg` had reached the job long before pando
            if lost:
                lose(server, "/resumed")
            os.kill(holder.pid, signal.SIGCONT)
            t.eq((holder.wait(), holder.rest()), outcome, f"lost: {lost}")


@pytest.mark.usefixtures("as_root")
def test_a_process_of_another_user_keeps_the_lock(t, server):
    with Holder(server, "lock", "--grace", "0", "/user", "--", "sh", "-c",
                "setpriv --reuid 65534 sh -c 'echo $$ $PPID; exec sleep 10000'; true",
                prefix=("setpriv", "--bounding-set", "-kill")) as holder:
        worker, command = holder.pids()
        Tool(t, server).fails(1, "has not been released", "revoke", "/user")
        holder.says(f"cannot signal process {worker} (")
        holder.says("Operation not permitted")
        until("the command's end", lambda: not alive(command))
        Tool(t, server).fails(10, "held by another", "lock", "-w", "0", "/user", "--", "true")
        os.kill(worker, signal.SIGKILL)
        t.eq((holder.wait(), children(server, "/user")), (TERMINATED, []), "released after its end")


@pytest.mark.usefixtures("pid_namespaces")
def test_hidepid_keeps_sigterm_from_nobody(t, server):
    script = ('mount -t proc -o hidepid=2 proc /proc && exec setpriv --reuid 65534 --regid 65534 --clear-groups '
              '--inh-caps +dac_read_search --ambient-caps +dac_read_search "$@"')  # to reach the build
    with Holder(server, "--auth", "digest:ann:secret", "lock", "/hidden", "--", sys.executable, "-c", FAMILY,
                prefix=["unshare", "-m", "sh", "-c", script, "-"]) as holder:
        for _ in range(4):
            holder.pids()
        Tool(t, server).fails(0, "", "revoke", "/hidden")
        t.eq(sorted(holder.rest()), ["command", "hidden", "hidden-child", "worker"], "who got SIGTERM")


# Each of its processes says when it is ready, and when it gets SIGTERM. prctl(PR_SET_DUMPABLE, 0) hides one.
FAMILY = """
import ctypes, os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
name = "command" if os.fork() else "worker" if os.fork() else "orphan"
if name == "orphan":
    ctypes.CDLL(None).prctl(4, 0, 0, 0, 0)
    if os.fork():
        os._exit(0)
    name = "hidden" if os.fork() else "hidden-child"
os.write(1, b"%d\\n" % os.getpid())
signal.sigwait({signal.SIGTERM})
os.write(1, name.encode() + b"\\n")
"""


@pytest.mark.usefixtures("pid_namespaces")
def test_the_proc_of_another_namespace_is_refused(t, server):
    with Holder(server, "lock", "/elsewhere", "--", "echo", "ran", prefix=["unshare", "-pf"]) as holder:
        t.eq((holder.wait(), holder.rest()), (1, []), "status and output")
        holder.says("another PID namespace")


@pytest.mark.interop
@pytest.mark.usefixtures("gvisor")
def test_under_gvisor(t, server):
    for words in ["lock", "/g1"], ["elect", "/g2"], ["semaphore", "/g3", "2"]:
        with Holder(server, *words, "--", "sh", "-c", "exit 3", prefix=GVISOR) as holder:
            t.eq(holder.wait(), 3, "the status of " + words[0])
