"""Fails a test in which a server exits although the test did not make it, whether or not the test needs it again.

A harness that is the server's parent starts it as a ServerProcess. One that leaves it to a supervisor passes the
statuses that the supervisor saw to `supervised`. tests/conftest.py fails the case in which an exit is found."""

import signal
import subprocess
import threading

import zkwire

CRASHES = (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE, signal.SIGSYS, signal.SIGPIPE)
STOPS = {signal.SIGTERM, signal.SIGINT}

_lock = threading.Lock()
_watched = []
_found = []


class ServerProcess(subprocess.Popen):
    """`log` returns what it has written so far."""

    def __init__(self, command, log, **options):
        self.log, self.signals, self.is_awaited = log, set(), False
        super().__init__(command, **options)
        with _lock:
            _watched.append(self)

    def send_signal(self, sig):
        if self.poll() is None:
            self.signals.add(sig)
        super().send_signal(sig)

    def expect_exit(self):
        """The test makes it exit in another way than by a signal, and judges the status. A crash still fails."""
        self.is_awaited = True

    def stop_in_order(self):
        """A process that is killed reports no leaks, and writes no counters for coverage."""
        self.send_signal(signal.SIGCONT)
        self.terminate()
        try:
            self.wait(2 * zkwire.PATIENCE)
        except subprocess.TimeoutExpired:
            report("a server does not stop", self.log())

    def exit_was_caused(self):
        # A kill may overtake the abort that follows a report.
        if -self.returncode in CRASHES or "Sanitizer:" in self.log():
            return False
        if self.is_awaited or -self.returncode in self.signals - STOPS:
            return True
        # Before it handles signals it has touched nothing, and may die of one.
        is_early = -self.returncode in STOPS and " serving on " not in self.log()
        return bool(self.signals & STOPS) and (self.returncode == 0 or is_early)


def report(what, log=""):
    _found.append("\n#   ".join([what, *log.splitlines()[-60:]]))


def supervised(name, statuses, log=""):
    """The statuses are a shell's. Only crashes count, since procedures stop servers and make them refuse to start."""
    for status in statuses:
        if status - 128 in CRASHES:
            report(f"{name} died of {signal.Signals(status - 128).name}", log)


def take():
    """A message for each unexpected exit since the last call."""
    with _lock:
        for process in [process for process in _watched if process.poll() is not None]:
            _watched.remove(process)
            if not process.exit_was_caused():
                report(f"a server exited unexpectedly, with status {process.returncode}", process.log())
        found, _found[:] = _found[:], []
    return found
