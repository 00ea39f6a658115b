"""Members that run with tests/proc/shifted_clock.c."""

import os
import struct
import tempfile

import built
from ensemble import Ensemble
from slow_links import preloaded


class ShiftedClocks(Ensemble):
    """An ensemble in which each member's wall clock can be set."""

    def __init__(self, t, settings=None):
        self.clocks = {number: tempfile.NamedTemporaryFile(prefix="pando-test-") for number in (1, 2, 3)}
        super().__init__(t.server_class, settings=settings, start=False)
        for server in self:
            self.shift(server, 0)
            server.start()

    def prefix(self, number):
        return preloaded(built.SHIFTED_CLOCK, PANDO_CLOCK_SHIFT=self.clocks[number].name)

    def shift(self, server, seconds):
        os.pwrite(self.clocks[server.number].fileno(), struct.pack("=qq", seconds, 0), 0)

    def suspend(self, server, seconds):
        """What a process sees of a suspend, by clock_gettime(2): only CLOCK_MONOTONIC has stood still."""
        os.pwrite(self.clocks[server.number].fileno(), struct.pack("=qq", seconds, seconds), 0)
