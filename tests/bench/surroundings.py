"""Models of what a server runs on: a cloud volume, and a link with a rate and a delay. Both need root."""

import contextlib
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator

import cgroups
import wires

REQUESTS_PER_S, BYTES_PER_S = 3000, 125 << 20
SECTOR_BYTES = 512
FAR = 1  # the number of the host behind a link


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

    def written_mb(self) -> float:
        return int(pathlib.Path("/sys/dev/block", self.device, "stat").read_text().split()[6]) * SECTOR_BYTES / 1e6


@contextlib.contextmanager
def link(delay_line: str, rate: str, round_trip_us: int) -> Iterator[list[str]]:
    """Yields the words before a command that is to run at wires.host(FAR), behind such a link. `delay_line` is that
    program's path, and `rate` is as tc(8) spells it. Only after wires.enter()."""
    with (contextlib.closing(wires.Wires()) as network,
          subprocess.Popen([delay_line, "near", "far", str(round_trip_us // 2)], stdin=subprocess.PIPE,
                           stdout=subprocess.PIPE) as line):
        network.join(FAR)
        assert line.stdout is not None
        line.stdout.readline()
        subprocess.run(["ip", "link", "set", "far", "netns", str(network.holders[FAR].pid)], check=True)
        for prefix, device, own, other in ([], "near", wires.HERE, FAR), (network.prefix(FAR), "far", FAR, wires.HERE):
            for words in (f"ip link set {device} txqueuelen 10000 up",
                          f"ip address add {wires.host(own)} peer {wires.host(other)} dev {device}",
                          f"tc qdisc add dev {device} root tbf rate {rate} burst 256k latency 500ms"):
                subprocess.run(prefix + words.split(), check=True)
        yield network.prefix(FAR)
