"""Hosts that boot a real systemd, on a network that leads nowhere else. They end with the test's namespaces."""

import os
import pathlib
import pty
import re
import selectors
import shlex
import shutil
import signal
import subprocess
import tempfile
import time
import uuid

import exits
import pandotest
import workers

PATIENCE = 120
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
NAMES = ["zoo1", "zoo2", "zoo3", "admin", "zoo4", "zoo5"]
INSIDE = "PANDO_TEST_NAMESPACES"
PASSWORD, ASKS_FOR_PASSWORD = r" it's \n $ecret", "[sudo] password"
REBOOTED = 133  # systemd-nspawn's exit status


def call(*words, **options):
    subprocess.run([str(word) for word in words], check=True, **options)


def until(what, condition):
    return pandotest.wait_until(condition, what, PATIENCE, pause=0.25)


def at_terminal(command, timeout, answers):
    """(exit status, output, how often each question was answered). Questions may come on the terminal or in the
    output."""
    keyboard, terminal = pty.openpty()
    deadline = timeout and time.monotonic() + timeout
    answered = dict.fromkeys(answers, 0)
    with subprocess.Popen(["setsid", "--ctty", *command], env={"PATH": PATH}, stdin=terminal, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as process, open(keyboard, "r+b", 0) as keys, open(terminal, "rb"):
        shown = {process.stdout: b"", keys: b""}
        selector = selectors.PollSelector()
        for stream in shown:
            selector.register(stream, selectors.EVENT_READ)
        while ready := selector.select(deadline and deadline - time.monotonic()):
            stream = ready[0][0].fileobj
            if not (chunk := os.read(stream.fileno(), 65536)):
                return process.wait(), shown[process.stdout].decode(errors="replace"), answered
            shown[stream] += chunk
            for question, answer in answers.items():
                if sum(text.count(question.encode()) for text in shown.values()) > answered[question]:
                    answered[question] += 1
                    keys.write(answer.encode() + b"\n")
        os.killpg(process.pid, signal.SIGKILL)
    raise TimeoutError(f"{command[-1]}\n{b''.join(shown.values()).decode(errors='replace')}")


def need(*programs):
    """Skips the test unless it runs as root, may create namespaces, and has the programs."""
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "--net", "true"], check=False).returncode != 0:
        pandotest.lacks_privilege("this needs root, and the right to create namespaces")
    for program in programs:
        if shutil.which(program) is None:
            pandotest.skip(f"{program} is not installed")


def isolate(network=True):
    """Runs this process's cases again in new namespaces, so call it before the first has begun.
    There it returns a directory that is removed afterwards."""
    if INSIDE not in os.environ:
        with tempfile.TemporaryDirectory(prefix="pando-test-") as work:
            unshare = ["unshare", "--mount", "--cgroup", "--pid", "--fork", "--kill-child", "--mount-proc"]
            # The shell reaps orphans.
            status = workers.run_again([*unshare, *["--net"] * network, "sh", "-c", '"$@"; exit', "sh"],
                                       env={**os.environ, INSIDE: work})
        os._exit(status)
    # An overlay cannot lie on another, which the temporary directory of a container is.
    call("mount", "-t", "tmpfs", "work", os.environ[INSIDE])
    call("mount", "-t", "cgroup2", "cgroup2", "/sys/fs/cgroup")
    if network:
        call("mount", "-t", "tmpfs", "run", "/run")
        call("ip", "link", "add", "switch", "up", "type", "bridge")
    return pathlib.Path(os.environ[INSIDE])


def address(name):
    return f"192.0.2.{NAMES.index(name) + 1}"


def overlay(lower, target, scratch):
    for directory in (target, scratch / "upper", scratch / "work"):
        directory.mkdir(parents=True, exist_ok=True)
    call("mount", "-t", "overlay", "-o", f"lowerdir={lower},upperdir={scratch}/upper,workdir={scratch}/work",
         "overlay", target)


def borrowed_root(root):
    """A root with this system's programs, but none of its settings and services, and an empty /usr/local."""
    overlay("/usr", root / "usr", root.with_suffix(".overlay"))
    call("mount", "-t", "tmpfs", "-o", "mode=755", "local", root / "usr/local")
    for link in ("bin", "sbin", "lib", "lib64"):
        (root / link).symlink_to("usr/" + link)
    for directory in ("etc", "home", "srv", "var/lib"):
        (root / directory).mkdir(parents=True)
    shutil.copy("/etc/os-release", root / "etc")
    (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\nmessagebus:x:100:100::/:/bin/false\n")
    (root / "etc/group").write_text("root:x:0:\nmessagebus:x:100:\n")
    (root / "etc/nsswitch.conf").write_text("passwd: files systemd\ngroup: files systemd\nhosts: files\n")
    return root


class Host:
    """One of NAMES, with Debian's /etc/hosts. It runs within `with`."""

    def __init__(self, name, root):
        self.name, self.root, self.process, self.pid, self.typed = name, root, None, None, None
        self.may_lack_memory = False  # for a test that makes the server abort so
        self.cgroup = pathlib.Path("/sys/fs/cgroup", f"pando-test-{uuid.uuid4().hex}")
        hosts = [f"{'127.0.1.1' if other == name else address(other)} {other}.example.net {other}\n" for other in NAMES]
        (root / "etc/hosts").write_text("127.0.0.1 localhost\n" + "".join(hosts))
        (root / "etc/hostname").write_text(name + "\n")
        (root / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")

    def __enter__(self):
        call("ip", "netns", "add", self.name)
        call("ip", "link", "add", self.name, "up", "master", "switch", "type", "veth", "peer", "eth0",
             "netns", self.name)
        call("ip", "-n", self.name, "address", "add", address(self.name) + "/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            call("ip", "-n", self.name, "link", "set", link, "up")
        try:
            self._boot()
        except BaseException:
            self.__exit__()
            raise
        return self

    def _report_crashes(self):
        """systemd restarts the server, so nothing else would show them."""
        log = self.run("journalctl -q -b -o cat -u pandod")[1] if self.pid else ""
        for run in log.split("Starting pandod.service"):
            signals = re.findall(r"Main process exited, code=(?:killed|dumped), status=(\d+)", run)
            if not (self.may_lack_memory and "out of memory" in run):
                exits.supervised(f"pandod on {self.name}", [128 + int(number) for number in signals], run)

    def __exit__(self, *_):
        self._report_crashes()
        self._power_off()
        call("ip", "link", "delete", self.name)
        call("ip", "netns", "delete", self.name)

    def _boot(self):
        self.cgroup.mkdir()
        self.process = subprocess.Popen(
            ["sh", "-c", 'echo $$ >"$0" && exec "$@"', self.cgroup / "cgroup.procs", "systemd-nspawn", "-q",
             "-D", self.root, "-M", self.name, "--register=no", "--keep-unit", "--console=passive",
             f"--network-namespace-path=/run/netns/{self.name}", "--resolv-conf=off", "--link-journal=no",
             "--timezone=off", "--boot"], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, env={"PATH": PATH})
        until(f"{self.name} has booted", self._has_booted)

    def _has_booted(self):
        assert self.process.poll() is None, "systemd-nspawn has exited"
        init = self.cgroup / "payload/init.scope/cgroup.procs"
        self.pid = min(map(int, init.read_text().split()), default=None) if init.exists() else None
        return self.pid and self.run("systemctl is-system-running --wait")[1].strip() in ("running", "degraded")

    def _power_off(self):
        (self.cgroup / "cgroup.kill").write_text("1")
        self.process.wait()
        until("its processes have exited", lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text())
        for directory, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(directory)

    def reboot(self):
        self._report_crashes()
        self.run("systemctl reboot")  # which may kill its caller
        assert self.process.wait(PATIENCE) == REBOOTED
        self._power_off()
        self._boot()

    def run(self, script, user=None, timeout=4 * PATIENCE, reply=None):
        """(exit status, standard output and error as one text). The script ends at the first command that fails.

        A user sits at a terminal, and types PASSWORD when sudo asks; `typed` counts that. With a `reply`, which is for
        questions that end in [y/N], the terminal is also the script's standard input."""
        enter = ["nsenter", "-t", str(self.pid), "-a", "-r", "-w"]
        if user is None:
            done = subprocess.run([*enter, "bash", "-ec", script], env={"PATH": PATH}, stdin=subprocess.DEVNULL,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=timeout, check=False)
            return done.returncode, done.stdout.decode(errors="replace")
        shell = shlex.join(["bash", "-ec", script]) + " </dev/null" * (reply is None)
        status, text, self.typed = at_terminal([*enter, "runuser", "-l", user, "--session-command", shell], timeout,
                                               {ASKS_FOR_PASSWORD: PASSWORD, "[y/N]": reply or ""})
        return status, text

    def must(self, script, user=None):
        status, text = self.run(script, user)
        assert status == 0, f"{self.name}: {script}: status {status}\n{text}{self.run('journalctl -n 20 -u pandod')[1]}"
        return text.strip()

    def write(self, path, text):
        self.must(f"install -D -m 644 <(printf %s {shlex.quote(text)}) {path}")

    def show(self, name, unit="pandod"):
        """A property of the unit."""
        return self.must(f"systemctl show --value -p {name} {unit}")

    def logs(self, text, options=""):
        """Waits for a line of the journal, and returns it."""
        return until(f"{self.name} logs {text!r}", lambda: next(
            (line for line in self.must(f"journalctl -q -o cat {options}").splitlines() if text in line), None))
