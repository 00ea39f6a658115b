"""Memory cgroups below the caller's own, which limit a server as a container does."""

import contextlib
import pathlib
import tempfile
from collections.abc import Iterator

import pandotest

MOUNT = pathlib.Path("/sys/fs/cgroup")


class Cgroup:
    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.is_v1 = (path / "memory.limit_in_bytes").exists()
        # The words before a command that is to run in it.
        self.prefix = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(path / "cgroup.procs")]

    def limit(self, size: int) -> None:
        (self.path / ("memory.limit_in_bytes" if self.is_v1 else "memory.max")).write_text(str(size))
        swap = self.path / ("memory.swappiness" if self.is_v1 else "memory.swap.max")
        if swap.exists():
            swap.write_text("0")

    def kills(self) -> int:
        """How many processes the kernel has killed for memory."""
        text = (self.path / ("memory.oom_control" if self.is_v1 else "memory.events")).read_text()
        return int(dict(line.split() for line in text.splitlines())["oom_kill"])


def own_path() -> pathlib.Path:
    paths = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    return MOUNT / "memory" / paths["memory"][1:] if "memory" in paths else MOUNT / paths[""][1:]


@contextlib.contextmanager
def container(size: int) -> Iterator[Cgroup]:
    """A cgroup with so many bytes and no swap, whose processes must have ended when it is left."""
    with contextlib.ExitStack() as stack:
        try:
            group = Cgroup(pathlib.Path(tempfile.mkdtemp(prefix="pando-", dir=own_path())))
            stack.callback(group.path.rmdir)
            group.limit(size)
        except OSError as error:
            pandotest.skip(f"cannot create a memory cgroup below {own_path()}: {error}")
        yield group
