"""Runs a program on a pseudo-terminal."""

import os
import pty
import re
import select
import termios
import time

import pandotest
from command import PATIENCE


class Terminal:
    """A program on a terminal of its own. What it writes is looked at without escape sequences."""

    def __init__(self, args, env):
        self.pid, self.fd = pty.fork()
        if self.pid == 0:
            os.execve(args[0], args, env)
        os.set_inheritable(self.fd, False)
        self.text = ""

    def expect(self, pattern):
        """Waits for it, and forgets everything up to its end."""
        deadline = time.monotonic() + PATIENCE
        while True:
            clean = re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]|\x1b[()][0-9A-B]|\x1b[=>]|\r|\x07", "", self.text)
            found = re.search(pattern, clean)
            if found:
                self.text = clean[found.end():]
                return found
            if not select.select([self.fd], [], [], max(deadline - time.monotonic(), 0))[0]:
                raise TimeoutError("no %r in %r" % (pattern, clean[-2000:]))
            had = len(self.text)
            if len(self.read()) == had:
                raise EOFError("no %r before the end: %r" % (pattern, clean[-2000:]))

    def read(self):
        """What is there now, or comes next, with all that was not expected yet; the same again at the end."""
        try:
            self.text += os.read(self.fd, 65536).decode("utf-8", "replace")
        except OSError:
            pass
        return self.text

    def prompt(self):
        """Waits until a line can be typed. The prompt is there a moment before the terminal leaves the mode in which
        it takes Ctrl-D for itself."""
        self.expect("> ")
        pandotest.wait_until(lambda: not termios.tcgetattr(self.fd)[3] & termios.ICANON, "a line to type", PATIENCE)

    def type(self, text):
        os.write(self.fd, text.encode())

    def wait(self):
        """The exit status."""
        status = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        os.close(self.fd)
        return status
