"""Memory that fails, for a server that the test has started."""

import contextlib
import os
import pathlib
import re
import signal

from pandotest import wait_until


def _stands_still(pid):
    """Whether each of its threads has stopped or ended."""
    for thread in pathlib.Path("/proc/%d/task" % pid).iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "stat").read_text().rpartition(") ")[2][0] not in "TtZX":
                return False
    return True


@contextlib.contextmanager
def _stopped(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_until(lambda: _stands_still(pid), "the process to stop")
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def flip(pid, text):
    """Changes a bit of every copy of that text in the process, and returns their number.

    The process stands still meanwhile. Else it could free a copy that was found, and keep a pointer in its place.
    """
    found = 0
    with _stopped(pid), open("/proc/%d/maps" % pid, encoding="ascii") as maps, \
            open("/proc/%d/mem" % pid, "r+b", buffering=0) as memory:
        for area in re.findall(r"^(\w+)-(\w+) rw.* 0 *(?:\[heap\])?$", maps.read(), re.M):
            begin, end = (int(part, 16) for part in area)
            if end - begin > 1 << 28:
                continue  # a sanitizer's
            try:
                memory.seek(begin)
                data = memory.read(end - begin)
            except OSError:
                continue
            for match in re.finditer(re.escape(text), data):
                memory.seek(begin + match.start())
                memory.write(bytes([text[0] ^ 1]))
                found += 1
    return found
