"""Cgroups below the caller's own, which limit a server as a container does."""

import contextlib
import pathlib
import subprocess
import tempfile
from collections.abc import Callable, Iterator

import pandotest

MOUNT = pathlib.Path("/sys/fs/cgroup")


class Cgroup:
    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.is_v1 = (path / "tasks").exists()
        # The words before a command that is to run in it.
        self.prefix = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(path / "cgroup.procs")]

    def limit(self, size: int) -> None:
        (self.path / ("memory.limit_in_bytes" if self.is_v1 else "memory.max")).write_text(str(size))
        swap = self.path / ("memory.swappiness" if self.is_v1 else "memory.swap.max")
        if swap.exists():
            swap.write_text("0")

    def limit_writes(self, device: str, requests: int, size: int) -> None:
        """Per second, on the block device MAJOR:MINOR; 0 for no limit."""
        if self.is_v1:
            (self.path / "blkio.throttle.write_iops_device").write_text(f"{device} {requests}")
            (self.path / "blkio.throttle.write_bps_device").write_text(f"{device} {size}")
        else:
            (self.path / "io.max").write_text(f"{device} wiops={requests or 'max'} wbps={size or 'max'}")

    def count_sockets(self) -> None:
        """Under cgroup v1, socket_bytes covers only the sockets that are created after this."""
        if self.is_v1:
            (self.path / "memory.kmem.tcp.limit_in_bytes").write_text(str(1 << 50))

    def socket_bytes(self) -> int:
        """What cgroup v2 charges for sockets."""
        return int((self.path / "memory.kmem.tcp.usage_in_bytes").read_text()) if self.is_v1 else self.stat("sock")

    def anonymous_bytes(self) -> int:
        return self.stat("rss" if self.is_v1 else "anon")

    def kernel_bytes(self) -> int:
        """The kernel's own structures, such as those of sockets, without their buffers."""
        if self.is_v1:
            return int((self.path / "memory.kmem.usage_in_bytes").read_text())
        return self.stat("slab")

    def stat(self, name: str) -> int:
        return int(dict(line.split() for line in (self.path / "memory.stat").read_text().splitlines())[name])

    def kills(self) -> int:
        """How many processes the kernel has killed for memory."""
        text = (self.path / ("memory.oom_control" if self.is_v1 else "memory.events")).read_text()
        return int(dict(line.split() for line in text.splitlines())["oom_kill"])


def own_path(controller: str = "memory") -> pathlib.Path:
    paths = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    return MOUNT / controller / paths[controller][1:] if controller in paths else MOUNT / paths[""][1:]


@contextlib.contextmanager
def create(controller: str, configure: Callable[[Cgroup], None]) -> Iterator[Cgroup]:
    """A cgroup whose processes must have ended when it is left."""
    with contextlib.ExitStack() as stack:
        try:
            group = Cgroup(pathlib.Path(tempfile.mkdtemp(prefix="pando-", dir=own_path(controller))))
            stack.callback(group.path.rmdir)
            configure(group)
        except OSError as error:
            pandotest.lacks_privilege(f"cannot create a cgroup below {own_path(controller)}: {error}")
        yield group


def container(size: int) -> contextlib.AbstractContextManager[Cgroup]:
    """One with so many bytes of memory and no swap."""
    return create("memory", lambda group: group.limit(size))


@contextlib.contextmanager
def throttled(pid: int) -> Iterator[None]:
    """Lets the process run only briefly in each 100 ms, like a CPU quota that it always uses up."""
    script = "trap 'kill -CONT $0; exit' TERM; while kill -STOP $0; do sleep 0.1; kill -CONT $0; sleep 0.005; done"
    with subprocess.Popen(["sh", "-c", script, str(pid)]) as loop:
        try:
            yield
        finally:
            loop.terminate()
