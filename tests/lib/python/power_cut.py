"""Power failures on a loop filesystem that the test makes. `kill -9` leaves the page cache, so it shows no missing
sync; shutting the filesystem down does. Needs root, and tests/proc/power_cut.c in PANDO_POWER_CUT.

    with power_cut.Disk("xfs") as disk:
        for cut in disk.cuts(["pando", "cert", "init", disk.path / "ca"]):
            ...  # disk.path holds what survived; if cut.finished, the command had exited with 0
"""

import contextlib
import ctypes
import dataclasses
import fcntl
import functools
import itertools
import os
import pathlib
import shutil
import signal
import struct
import subprocess
import tempfile

import built
import pandotest

# mkfs, and the mount options that forgive the least.
FILESYSTEMS = {"xfs": (["mkfs.xfs", "-q"], "loop"), "ext4": (["mkfs.ext4", "-q"], "loop,noauto_da_alloc")}
IMAGE_BYTES = 512 << 20
COMMAND_PATIENCE_S = 300
CLONE_NEWNS = 0x20000
SHUTDOWN = 0x8004587D
# What the shutdown still writes: the journal without any data, as its timer would, or nothing.
JOURNAL, NOTHING = 1, 2


@dataclasses.dataclass
class Cut:
    steps: list  # such as "rename state.part"; unless the command finished, the last one was not made
    finished: bool
    flushed: int

    def __str__(self):
        where = "after the exit" if self.finished else f"before step {len(self.steps)} ({self.steps[-1]})"
        return f"cut {where}, journal {'flushed' if self.flushed == JOURNAL else 'lost'}"


@functools.cache
def has_own_mounts():
    """Only once, since a loop device forgets its file's path when the namespace in which it was set up ends."""
    return ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0


class Disk:
    """A new filesystem at `path`, for use in `with`. Moves the calling thread into a mount namespace of its own, so
    that no mount outlives the test; processes that were started earlier do not see it."""

    def __init__(self, kind="xfs"):
        mkfs, self._options = FILESYSTEMS[kind]
        if not shutil.which(mkfs[0]) or not has_own_mounts():
            pandotest.lacks_privilege(f"a power cut needs root and {mkfs[0]}")
        subprocess.run(["mount", "--make-rslave", "/"], check=True)
        self._home = pathlib.Path(tempfile.mkdtemp(prefix="pando-test-")).resolve()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "pando-test", self._home], check=True)
        self._image, self.path = self._home / "image", self._home / "disk"
        self.path.mkdir()
        self._image.touch()
        os.truncate(self._image, IMAGE_BYTES)
        subprocess.run([*mkfs, self._image], check=True)
        try:
            self._mount()
        except subprocess.CalledProcessError:
            self.__exit__()
            pandotest.lacks_privilege(f"{kind} cannot be mounted on a loop device here")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        subprocess.run(["umount", "--lazy", self._home], check=True)
        self._home.rmdir()

    def _mount(self):
        subprocess.run(["mount", "-o", self._options, self._image, self.path], check=True)

    def sync(self):
        subprocess.run(["sync", "--file-system", self.path], check=True)

    def clear(self):
        for entry in self.path.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            else:
                entry.unlink()

    def power_off(self, flushed=NOTHING):
        """From now on nothing reaches the disk. End whatever uses it before power_on()."""
        fd = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            # On any other filesystem, this ioctl would take the machine down.
            device = os.fstat(fd).st_dev
            backing = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
            if not backing.exists() or backing.read_text().strip() != str(self._image):
                raise RuntimeError(f"{self.path} is not a mount of {self._image}")
            fcntl.ioctl(fd, SHUTDOWN, struct.pack("I", flushed))
        finally:
            os.close(fd)

    def power_on(self):
        # The children of a killed script may take a moment to go.
        pandotest.wait_until(lambda: subprocess.run(["umount", self.path], capture_output=True).returncode == 0,
                             f"the last user of {self.path} to end")
        # A process with mounts of its own would keep the filesystem, which is shut down, for the next mount.
        pandotest.wait_until(lambda: not subprocess.check_output(["losetup", "--associated", self._image]),
                             f"the last mount of {self._image} to go")
        self._mount()

    def cuts(self, command, prepare=lambda: None, flushes=(NOTHING, JOURNAL), **options):
        """Yields a Cut for every step of the command and for its exit. Each starts from an empty disk and prepare()."""
        for flushed in flushes:
            for step in itertools.count(1):
                self.clear()
                prepare()
                made = cut([self], command, step, flushed, **options)
                assert made.steps, f"{command} neither synced nor renamed anything in {self.path}"
                yield made
                if made.finished:
                    break


def cut(disks, command, step, flushed=NOTHING, env=None, counted=None, kill_others=lambda: None, **options):
    """Runs the command, and cuts the power of the disks before that sync, rename, link or unlink, or else after its
    exit, which must be with 0. Steps count from 1, through all its children, on the disks `counted` or on all.
    `kill_others` ends whatever else uses the disks. The options are Popen's."""
    with tempfile.NamedTemporaryFile("r", prefix="pando-test-") as file:
        steps = pathlib.Path(file.name)
        steps.chmod(0o666)
        env = dict(os.environ if env is None else env, LD_PRELOAD=built.POWER_CUT, PANDO_CUT_AT=str(step),
                   PANDO_CUT_STEPS=str(steps),
                   PANDO_CUT_DEVICES="".join(f",{disk.path.stat().st_dev}," for disk in counted or disks))
        env["ASAN_OPTIONS"] = env.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        for disk in disks:
            disk.sync()
        process = subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                   stderr=subprocess.STDOUT, start_new_session=True, **options)
        output = pandotest.Output(process.stdout)
        try:
            pandotest.wait_until(lambda: steps.read_text().count("\n") >= step or process.poll() is not None,
                                 f"step {step} of {command}", COMMAND_PATIENCE_S)
            status = process.returncode
            for disk in disks:
                disk.power_off(flushed)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        kill_others()
        for disk in disks:
            disk.power_on()
        assert not status, f"{command} exited with {status}: {output.text()}"
        return Cut([" ".join(line.split()) for line in steps.read_text().splitlines()], status == 0, flushed)
