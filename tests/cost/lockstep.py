"""Runs real servers one thread at a time, under a virtual clock, and counts what they do. lockstep.c is the other half.

Threads run in a fixed order, each until it would block. A sync ends only when no thread can run, as on a disk that is
slower than the network. Time stands still unless `advance` is called. So the counts of an operation do not depend on
the speed or the load of the machine.
"""

import collections
import os
import socket
import struct
import tempfile
from collections.abc import Sequence

import zkwire

COUNTERS = ("calls", "syncs", "messages", "message_bytes", "wakeups", "logged_bytes", "allocations", "locks", "threads",
            "copied_bytes")
TRACER = b"\xa7"  # copied_bytes counts the copies of values that consist of it
FOR_ANYTHING, FOR_SIGNAL, FOR_DISK = range(3)
REPORT = struct.Struct(f"{3 + len(COUNTERS)}q")
MS = 1_000_000
START_NS = 1_000_000 * MS
MOST_ROUNDS = 10_000

Counts = collections.Counter[str]


class Thread:
    """A server's thread that waits for its turn."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        sock.settimeout(zkwire.PATIENCE)
        self.pid = struct.unpack("3i", sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
        self.waits_for, self.until_ns = FOR_ANYTHING, 0
        self.may_be_signalled = self.has_ended = False

    def read_report(self) -> tuple[bool, Counts]:
        """Whether it has run, and what it did."""
        try:
            report = self.sock.recv(REPORT.size)
        except TimeoutError:
            raise TimeoutError(f"a thread of process {self.pid} blocks in a call that lockstep.c lacks") from None
        if not report:
            self.has_ended = True
            self.sock.close()
            return True, Counts()
        has_run, self.waits_for, self.until_ns, *counts = REPORT.unpack(report)
        return bool(has_run), Counts(dict(zip(COUNTERS, counts)))

    def may_run(self, now_ns: int) -> bool:
        if self.has_ended or self.waits_for == FOR_DISK:
            return False
        return self.waits_for == FOR_ANYTHING or self.may_be_signalled or self.until_ns <= now_ns


class Scheduler:
    """Usable in `with`. Start each server with `prefix` before its command, and then call `adopt`."""

    def __init__(self, module: str) -> None:
        self.directory = tempfile.TemporaryDirectory(prefix="pando-lockstep-")
        path = os.path.join(self.directory.name, "socket")
        self.prefix = ["env", "LD_PRELOAD=" + os.path.abspath(module), "LOCKSTEP_SOCKET=" + path]
        self.listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.listener.settimeout(zkwire.PATIENCE)
        self.listener.bind(path)
        self.listener.listen(128)
        self.threads: list[Thread] = []
        self.now_ns = START_NS
        self.counts = Counts()

    def __enter__(self) -> "Scheduler":
        return self

    def __exit__(self, *_: object) -> None:
        for thread in self.threads:
            thread.sock.close()
        self.listener.close()
        self.directory.cleanup()

    def adopt(self) -> None:
        """Waits for a new process or thread."""
        self.threads.append(Thread(self.listener.accept()[0]))
        self.threads[-1].read_report()

    def order(self, pids: Sequence[int]) -> None:
        """From now on the processes take their turns in this order."""
        self.threads.sort(key=lambda thread: pids.index(thread.pid))

    def step(self, thread: Thread) -> bool:
        """Gives a thread its turn; whether it had anything to do."""
        thread.may_be_signalled = False
        thread.sock.send(struct.pack("q", self.now_ns))
        has_run, counts = thread.read_report()
        self.counts += counts
        for _ in range(counts["threads"]):
            self.adopt()
        if counts["wakeups"] or thread.has_ended:
            for other in self.threads:
                other.may_be_signalled |= other.pid == thread.pid
        return has_run

    def run(self) -> Counts:
        """Runs the servers until all threads wait for input or for time; what they did."""
        self.counts = Counts()
        for _ in range(MOST_ROUNDS):
            if sum(self.step(thread) for thread in self.threads if thread.may_run(self.now_ns)):
                continue
            syncing = [thread for thread in self.threads if thread.waits_for == FOR_DISK and not thread.has_ended]
            if not syncing:
                return self.counts
            self.step(syncing[0])
        raise AssertionError("a thread spins while the clock stands still")

    def advance(self, ms: int) -> None:
        """Lets time pass, from one deadline of a thread to the next."""
        end_ns = self.now_ns + ms * MS
        self.run()
        while self.now_ns < end_ns:
            self.now_ns = min([end_ns] + [thread.until_ns for thread in self.threads if not thread.has_ended])
            self.run()
