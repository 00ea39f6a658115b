"""Small and faulty disks for a server."""

import contextlib
import os
import subprocess
import tempfile

import built
import pandotest
from pandotest import free_port


@contextlib.contextmanager
def small_disk(megabytes, options=""):
    folder = tempfile.mkdtemp(prefix="pando-test-")
    done = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm%s" % (megabytes, options),
                           "pando-test", folder], stderr=subprocess.PIPE, check=False)
    if done.returncode != 0:
        os.rmdir(folder)
        pandotest.lacks_privilege("no filesystem may be mounted here: %s" % done.stderr.decode().strip())
    try:
        yield folder
    finally:
        subprocess.run(["umount", "-l", folder], check=False)
        os.rmdir(folder)


def room(folder):
    v = os.statvfs(folder)
    return v.f_bavail * v.f_frsize


def take_room(folder, leave):
    """A ballast that leaves so many bytes; its path."""
    path = os.path.join(folder, "ballast")
    with open(path, "ab") as f:
        block = b"b" * 65536
        with contextlib.suppress(OSError):
            while room(folder) > leave:
                f.write(block[:max(min(len(block), room(folder) - leave), 4096)])
                f.flush()
    return path


def spawn(s, env):
    """Starts a server with another environment."""
    s.port = free_port()
    s.spawn(env=env)
    if not s.ready():
        raise RuntimeError("the server does not start: %s" % s.output.text())


class Faults:
    """Controls faulty_disk.c in the processes that are started with `env`."""

    def __init__(self, t, folder):
        self.control = os.path.join(folder, "faults")
        self.env = dict(os.environ, LD_PRELOAD=built.FAULTY_DISK, PANDO_FAULTS=self.control)
        self.env["ASAN_OPTIONS"] = self.env.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"

    def prefix(self):
        """The words before a command that give it that environment."""
        return ["env"] + ["%s=%s" % (key, self.env[key]) for key in ("LD_PRELOAD", "PANDO_FAULTS", "ASAN_OPTIONS")]

    def set(self, line):
        with open(self.control + ".new", "w", encoding="utf-8") as out:
            out.write(line)
        os.rename(self.control + ".new", self.control)
