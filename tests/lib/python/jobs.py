"""A pando command that holds a lock or the like while it runs a job."""

import pathlib
import re
import signal
import subprocess

import pandotest
from command import PATIENCE, TOOL, environment

# Whoever leaves something behind leaves it for longer than anybody here waits.
SESSION = "20m"
SETTINGS = {"maxSessionTimeout": 3600000}


class Command:
    """A pando that runs."""

    def __init__(self, server, *args):
        self.process = subprocess.Popen([TOOL, "--session", SESSION, *args], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env=environment(server))
        self.output = pandotest.Output(self.process.stdout)

    def line(self):
        """What it prints first."""
        return self.output.wait_line(lambda line: True, PATIENCE)

    def end(self, sig=None):
        if sig is not None:
            self.process.send_signal(sig)
        self.process.wait(PATIENCE)
        return self.process.returncode


def until(what, condition):
    return pandotest.wait_until(condition, what, PATIENCE)


def default_signals():
    """The test runner may have been started with some signals ignored."""
    for sig in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
        signal.signal(sig, signal.SIG_DFL)


def _stat(pid):
    with open("/proc/%s/stat" % pid, encoding="ascii") as stat:
        return stat.read().rsplit(")", 1)[1].split()


def is_held_by_tracer(pid):
    return _stat(pid)[0] == "t"


def state(pid):
    """Its letter in ps(1), with T for both kinds of stop, or None if it is gone."""
    try:
        return _stat(pid)[0].replace("t", "T")
    except OSError:
        return None


def parent(pid):
    return int(_stat(pid)[1])


def process_name(pid):
    return pathlib.Path(f"/proc/{pid}/comm").read_text().strip()


def descendants(pid):
    """Those of its main thread."""
    try:
        found = list(map(int, pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))
    except OSError:
        return []
    return found + [other for child in found for other in descendants(child)]


def pauses(pid):
    """How often it has gone to sleep."""
    return int(re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[1])


def alive(pid):
    return state(pid) not in (None, "Z")


def children(server, path):
    with server.client() as c:
        answer = c.call("children", path)
        return answer.value if answer.err == 0 else []


def lose(server, path):
    with server.client() as c:
        for name in c.must("children", path):
            c.must("delete", path + "/" + name)
