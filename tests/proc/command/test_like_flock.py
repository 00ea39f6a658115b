"""The same scripts under flock(1) and under pando lock, elect and semaphore, with and without a terminal. The job and
the calling shell have to see the same. test_supervisor.py covers the differences that pando-lock(1) lists."""

import contextlib
import itertools
import os
import select
import signal
import subprocess
import sys
import tempfile

import pytest

from command import PATIENCE, TOOL, environment
from jobs import SESSION, SETTINGS, alive, default_signals, state, until
from terminal import Terminal

pytestmark = pytest.mark.no_asan

# $L stands for the wrapper. Each script comes with a part of its output, so that it cannot fail alike under both.
SIGNALS = "grep -E '^Sig(Blk|Ign|Pnd)' /proc/self/status"
SCRIPTS = {
    "statuses": ("for s in 0 1 8 130 255; do $L sh -c \"exit $s\"; echo $?; done", "130\n255"),
    "a killed job": ("for s in HUP INT KILL PIPE TERM; do $L sh -c \"kill -$s \\$\\$\"; echo $?; done", "141\n143"),
    "arguments": ("$L printf '<%s>' '' 'a b' -- -w '*' $'\\t'", "<><a b><--><-w>"),
    "environment": ("A='x y' $L env | grep -Ev '^(PANDO_|L=|_=)' | sort", "A=x y"),
    "attributes": ("cd /usr; umask 027; ulimit -n 99; nice -n 3 $L sh -c 'pwd; umask; nice; id; ulimit -a'", "0027"),
    "default signals": (f"$L {SIGNALS}", "SigIgn"),
    "ignored signals": (f"env --ignore-signal=HUP,INT,TERM,PIPE,TSTP,TTIN,USR1,CHLD $L {SIGNALS}", "185203"),
    "blocked signals": (f"env --block-signal=INT,TERM,CHLD,USR2 $L {SIGNALS}", "14802"),
    "signals in the background": (f"$L {SIGNALS} & wait", "0006"),
    "descriptors": ("$L ls -m /proc/self/fd 7</dev/null 9>&1", "7, 9"),
    "closed descriptors": ("$L sh -c 'for n in 0 1 2; do test -e /dev/fd/$n; echo $? >&3; done' 3>&1 <&- >&- 2>&-",
                           "1\n1\n1"),
    "group, session and terminal": ("{ cat /proc/self/stat; $L cat /proc/self/stat; } | cut -d' ' -f5-8 | uniq | wc -l",
                                    "1"),
    "unread input": ("printf 'a\\nb\\n' | { $L sh -c 'read x; echo job $x'; cat; }", "job a\nb"),
    "a pipeline": ("yes | $L cat | head -n 1; echo ${PIPESTATUS[*]}", "141 141 0"),
    "a survivor": ("mkfifo in; echo $($L sh -c 'cat <>in >>log 2>&1 & echo $! >pid; echo left'); echo on >in;"
                   "until test -s log; do sleep 0.02; done; cat log; kill $(cat pid)", "left\non"),
    "an inherited child": ("(exec $L echo job > >(cat; echo logger)) | cat", "job\nlogger"),
    "SIGINT to the group": ("for s in 1 2; do $L sh -c 'echo step; kill -INT 0; sleep 10000'; done", "step"),
    "SIGINT to a background job": ("trap '' INT; $L sh -c 'kill -INT 0; echo on' & wait $!; echo $?", "on\n0"),
    "SIGINT to the wrapper": ("(exec $L sh -c \"echo \\$\\$ >pid; kill -INT $BASHPID; exec sleep 10000\"); echo $?;"
                              "kill $(cat pid) 2>/dev/null; true", "130"),
    "SIGTSTP to an orphaned group": ("$L sh -c 'kill -TSTP 0; echo on'", "on"),
}
READER = "sh -c 'echo job $$.; read x; echo got $x'"
# Restores the terminal before it lets Ctrl-Z take effect. more(1) races with the shell there, under flock too.
PAGER_CODE = """
import os, termios, time, tty
from signal import *
pthread_sigmask(SIG_BLOCK, {SIGTSTP, SIGCONT, SIGTTOU})
saved = termios.tcgetattr(0)
tty.setcbreak(0)
print(f"job {os.getpid()}.")
while not sigpending():
    time.sleep(0.02)
termios.tcsetattr(0, termios.TCSANOW, saved)
pthread_sigmask(SIG_SETMASK, ())
tty.setcbreak(0)
print("redrawn")
exit(os.read(0, 1) != b"q")
"""


def on_pipes(env, script):
    done = subprocess.run(["bash", "-c", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, env=env,
                          stderr=subprocess.STDOUT, start_new_session=True, timeout=PATIENCE, check=False)
    return done.stdout, done.returncode


def on_a_terminal(env, script):
    term, text = Terminal(["/bin/bash", "-c", script], env), None
    while text != term.text:
        text = term.text
        if not select.select([term.fd], [], [], PATIENCE)[0]:
            os.close(term.fd)
            raise TimeoutError(text)
        term.read()
    return text.replace("\r", ""), term.wait()


class Bash(Terminal):
    """An interactive shell, which records what the scenario observes."""

    def __init__(self, env):
        super().__init__(["/bin/bash", "--norc", "--noediting", "-i"],
                         {**env, "PS1": "<$?>", "HISTFILE": "", "PAGER_CODE": PAGER_CODE})
        self.seen = []
        self.status()

    def see(self, pattern):
        self.seen.append(self.expect(pattern).group(1))

    def status(self):
        self.see(r"<(\d+)>")

    def start(self, line):
        """The pid that the job prints."""
        self.type(line + "\n")
        return int(self.expect(r"job (\d+)\.").group(1))

    def suspend(self, job):
        self.type("\x1a")
        self.status()
        until("a suspended job", lambda: state(job) == "T")

    def stopped(self):
        """Waits until the shell knows that its background job is stopped. Its own notice can be late."""
        self.type("until jobs -s >list; test -s list; do sleep 0.02; done; echo is' 'stopped\n")
        self.see("is (stopped)")

    def resume(self, job):
        self.type("fg\n")
        until("a running job", lambda: state(job) != "T")

    def answer(self):
        self.type("yes\n")
        self.see(r"got (\w+)\n")
        self.status()


def ctrl_c_ends_a_script(bash):
    bash.start("""bash -c 'for s in 1 2; do $L sh -c "echo job \\$\\$.; exec sleep 10000"; done'""")
    bash.type("\x03")
    bash.see(r"(job|<\d+>)")


def reading_in_the_background(bash):
    job = bash.start(f"$L {READER} &")
    bash.stopped()
    bash.resume(job)
    bash.answer()


def writing_in_the_background(bash):
    bash.type("stty tostop; $L expr 6 '*' 7 &\n")
    bash.stopped()
    bash.type("fg\n")
    bash.see(r"\n(42)\n")
    bash.status()


def ctrl_z_then_bg_then_fg(bash):
    """The job reads the terminal only after `bg` has returned. The kernel continues a group process by process, and
    SIGCONT discards a pending SIGTTIN. So a quicker job would stop alone, unseen by the shell, under flock too."""
    os.mkfifo("gate")
    job = bash.start("$L sh -c 'echo job $$.; read x <gate; read x; echo got $x'")
    bash.suspend(job)
    bash.type("bg; echo >gate\n")
    bash.stopped()
    bash.resume(job)
    bash.answer()


def ctrl_z_in_a_pipeline(bash):
    # The job waits for a line from the first command, which ignores Ctrl-Z until bash has executed it.
    job = bash.start(f"sh -c 'echo; exec head -n 1' | $L {READER.replace('echo job', 'read _; echo job')} | cat")
    bash.suspend(job)
    bash.resume(job)
    bash.answer()


def ctrl_z_in_a_full_screen_program(bash):
    job = bash.start(f'$L {sys.executable} -c "$PAGER_CODE"')
    bash.suspend(job)
    bash.resume(job)
    bash.expect("redrawn")
    bash.type("q")
    bash.status()


def killing_a_suspended_job(bash):
    job = bash.start("$L sh -c 'echo job $$.; exec sleep 10000'")
    bash.suspend(job)
    bash.type("kill %1\n")
    until("the job's end", lambda: not alive(job))
    bash.start(f"$L {READER}")
    bash.answer()


def a_shell_as_the_job(bash):
    bash.type("$L bash --norc --noediting -i\n")
    bash.status()
    job = bash.start(READER)
    bash.suspend(job)
    bash.resume(job)
    bash.answer()
    bash.type("exit 3\n")
    bash.status()


def interactively(env, scenario):
    bash = Bash(env)
    try:
        scenario(bash)
    finally:
        os.kill(bash.pid, signal.SIGHUP)
        os.close(bash.fd)
        os.waitpid(bash.pid, 0)
    return " ".join(bash.seen), None


SCENARIOS = {ctrl_c_ends_a_script: "<130>", reading_in_the_background: "yes 0", writing_in_the_background: "42 0",
             ctrl_z_then_bg_then_fg: "148 stopped yes 0", ctrl_z_in_a_pipeline: "148 yes 0",
             ctrl_z_in_a_full_screen_program: "148 0", killing_a_suspended_job: "148 yes 0",
             a_shell_as_the_job: "yes 0 3"}


def compare(t, server, kind, run, case, expected):
    results = []
    for wrapper in "flock --close lock", f"{TOOL} --session {SESSION} {kind % t.tests} --":
        with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
            text, status = run(environment(server, L=wrapper, LC_ALL="C"), case)
            results.append((text.replace(directory, "DIRECTORY"), status))
    t.ok(expected in results[0][0], f"{expected!r} under flock: {results[0]!r}")
    t.eq(results[1], results[0], "as under flock")


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        default_signals()
        yield server


KINDS = itertools.cycle(["lock /%d", "elect /%d", "semaphore /%d 1"])


@pytest.mark.parametrize("name, run, kind", [
    pytest.param(name, run, next(KINDS) + " --no-wait-all" * (name == "a survivor"), id=f"{name}-{run.__name__}")
    for name, run in itertools.product(SCRIPTS, (on_pipes, on_a_terminal))])
def test_script(t, server, name, run, kind):
    compare(t, server, kind, run, *SCRIPTS[name])


@pytest.mark.parametrize("scenario, kind", [
    pytest.param(scenario, next(KINDS), id=scenario.__name__) for scenario in SCENARIOS])
def test_scenario(t, server, scenario, kind):
    compare(t, server, kind, interactively, scenario, SCENARIOS[scenario])
