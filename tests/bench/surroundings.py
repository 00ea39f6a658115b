"""Models of what a server runs on: a cloud volume, a link with a rate and a delay, and three zones. All need root."""

import contextlib
import itertools
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator

import cgroups
import figures
import wires

REQUESTS_PER_S, BYTES_PER_S = 3000, 125 << 20
SECTOR_BYTES = 512
FAR = 1  # the number of the host behind a link
WRITE_BACK = """
import contextlib, ctypes, glob, sys, time
SYNC_FILE_RANGE_WRITE, whole = 2, ctypes.c_int64(0)
while True:
    for path in glob.glob(sys.argv[1], recursive=True):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            ctypes.CDLL(None).sync_file_range(file.fileno(), whole, whole, SYNC_FILE_RANGE_WRITE)
    time.sleep(0.05)
"""


class Volume:
    """An ext4 at `folder`, on a loop device. After `limit`, commands with the `prefix` write to it as slowly as to a
    default cloud volume."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        image = stack.enter_context(tempfile.NamedTemporaryFile())
        self.folder = stack.enter_context(tempfile.TemporaryDirectory())
        image.truncate(16 << 30)
        subprocess.run(["mkfs.ext4", "-qm0", "-E", "lazy_itable_init=0,lazy_journal_init=0", image.name], check=True)
        subprocess.run(["mount", "-o", "loop", image.name, self.folder], check=True)
        stack.callback(subprocess.run, ["umount", self.folder], check=True)
        number = os.stat(self.folder).st_dev
        self.device = f"{os.major(number)}:{os.minor(number)}"
        self.cgroup = stack.enter_context(cgroups.create("blkio", lambda group: group.limit_writes(self.device, 0, 0)))
        self.prefix = self.cgroup.prefix

    def limit(self) -> None:
        self.cgroup.limit_writes(self.device, REQUESTS_PER_S, BYTES_PER_S)

    @contextlib.contextmanager
    def limiting_writeback(self, pattern: str) -> Iterator[None]:
        """cgroup v1 does not limit the kernel's writeback. So meanwhile a process in the cgroup writes back the files
        that match, which their program never syncs."""
        with subprocess.Popen([*self.prefix, sys.executable, "-c", WRITE_BACK, pattern], cwd=self.folder) as process:
            try:
                yield
            finally:
                process.kill()

    def written_mb(self) -> float:
        return int(pathlib.Path("/sys/dev/block", self.device, "stat").read_text().split()[6]) * SECTOR_BYTES / 1e6


@contextlib.contextmanager
def link(delay_line: str, rate: str, round_trip_us: int) -> Iterator[list[str]]:
    """Yields the words before a command that is to run at wires.host(FAR), behind such a link. `delay_line` is that
    program's path, and `rate` is as tc(8) spells it. Only after wires.enter()."""
    with contextlib.closing(wires.Wires()) as network:
        network.join(FAR)
        with network.delay(delay_line, (wires.HERE, FAR), round_trip_us, rate):
            yield network.prefix(FAR)


class Zones:
    """Three hosts, with the given round trips among them and to this process. From now on temporary files are in
    memory, and a command with a host's `prefix` takes as long for a sync as `set_sync_us` says. Only after
    wires.enter()."""

    NUMBERS = (1, 2, 3)

    def __init__(self, run: figures.Run, stack: contextlib.ExitStack, members_us: int, client_us: int) -> None:
        self.network = stack.enter_context(contextlib.closing(wires.Wires()))
        for number in self.NUMBERS:
            self.network.join(number)
        for ends in itertools.combinations((wires.HERE, *self.NUMBERS), 2):
            stack.enter_context(self.network.delay(run.built("tests/bench/delay_line"), ends,
                                                   client_us if wires.HERE in ends else members_us))

        tempfile.tempdir = stack.enter_context(tempfile.TemporaryDirectory())
        subprocess.run(["mount", "-t", "tmpfs", "none", tempfile.tempdir], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", tempfile.tempdir], check=True)
        self.slow_syncs, self.delay_file = run.built("tests/bench/slow_syncs"), pathlib.Path(tempfile.tempdir, "delay")
        self.set_sync_us(0)

    def set_sync_us(self, sync_us: int) -> None:
        self.delay_file.write_text(str(sync_us))

    def prefix(self, number: int) -> list[str]:
        return [*self.network.prefix(number), self.slow_syncs, str(self.delay_file)]
