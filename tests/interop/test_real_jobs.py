"""Real programs that leave processes behind, under every command that runs a job, and with every ending.

A cell starts one program from a script, ends the job, and sees what becomes of the process that the program has left:

    spared     it still runs when the wrapper has finished
    stopped    it has ended by then, and before the next holder runs
    awaited    the lock is held until it ends by itself

Usually each program meets a few commands and endings, and flock is the only control. The variant all runs them all,
adds the programs that need a server, and `consul lock` on a real Consul as a second control.
"""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

import pytest

import consul_cluster
import pandotest
import pidfds
from command import PATIENCE, TOOL, environment, pando
from jobs import SESSION, SETTINGS, alive, children, default_signals, lose, parent, state, until
from variants import Variant

OPTIONS = {"all": False}
VARIANTS = [
    Variant("plain", pytest.mark.interop),
    Variant("all", pytest.mark.apps, all=True),
]

# Each writes the number of the process that it leaves to the file pid. ./work does so itself, and runs until it can
# read the file finish.
DAEMONS = {
    "gpg-agent": "echo s2k-count 65536 >gpg-agent.conf; tar c work | gpg -q --batch --passphrase x -c >work.gpg\n"
                 "gpg-connect-agent --no-autostart 'getinfo pid' /bye | sed -n 's/^D //p' >pid",
    "ssh-agent": "eval $(ssh-agent -a agent); echo $SSH_AGENT_PID >pid",
    "tmux": "tmux -S tmux new -d -P -F '#{pid}' 'sleep 10000' >pid",
    "start-stop-daemon": "start-stop-daemon --start --background --pidfile $PWD/none --chdir $PWD --exec $PWD/work",
    "setsid": "setsid -f ./work",
    "git gc": "git init -q .; for n in 1 2; do git -c user.name=a -c user.email=a@b commit -qm $n --allow-empty\n"
              "git repack -q; done; mkdir slow; printf '#!/bin/sh\\ntest $1 != repack || exec ./work\\n' >slow/git\n"
              "chmod +x slow/git; GIT_EXEC_PATH=$PWD/slow git -c gc.autoPackLimit=1 gc -q --auto",
}
MORE_DAEMONS = {
    "nginx": "echo 'pid pid; events {}' >conf; nginx -e stderr -p $PWD -c conf",
    "ssh's ControlPersist": "S='ssh -F none -i ../key -o UserKnownHostsFile=known -o StrictHostKeyChecking=no "
                            "-o ControlPath=master -p '$SSH_PORT; $S -M -o ControlPersist=1h 127.0.0.1 true\n"
                            "$S -O check 127.0.0.1 2>&1 | tr -cd 0-9 >pid",
    "sccache": "SCCACHE_SERVER_PORT=$PORT sccache --start-server\n"
               "ss -Hltnp sport $PORT | sed 's/.*pid=\\([0-9]*\\).*/\\1/' >pid",
}
WORK = {
    "&": "./work &",
    "nohup": "nohup ./work &",
    "a process substitution": "exec > >(./work)",
    "make -j": "printf 'all: a b\\na:\\n\\t./work\\nb:\\n\\ttrue\\n' >Makefile; make -sj2 &",
    "rsync": "rsync -e ./work work far:there &",
    "script": "mkfifo keys; script -qc ./work /dev/null <>keys &",
}
ROOT_WORK = {"sudo": "sudo ./work &", "sudo -b": "sudo -b ./work", "sudo on a terminal": "sudo ./work &"}

# It outlasts every signal but SIGKILL, so that its parents die first. A worker of a queue has ten seconds to stop.
WORK_SCRIPT = "#!/bin/sh\ntrap '' HUP INT USR1 PIPE %s\necho $$ >pid\nexec >/dev/null 2>&1\nread x <finish\n"
JOB = "%s\nuntil test -s pid; do sleep 0.05; done\necho $$ >ready\nread status <gate\nexit $status\n"

COMMANDS = {
    "lock": "lock --grace 200ms %s",
    "semaphore": "semaphore --grace 200ms %s 1",
    "elect": "elect --grace 200ms %s",
    "queue take": "queue take %s",
    "barrier join": "barrier join %s 1",
    "service register": "service register %s web 80",
}
UNGUARDED = "barrier join", "service register"
CLAIMS = {"semaphore": "/leases", "queue take": "/taken"}
ENDINGS = "success", "failure", "SIGTERM", "Ctrl-C", "loss", "SIGKILL"
CONTROL_PATIENCE = 3  # seconds, after which a control is taken to be waiting
LAUNCH_SECONDS = 1.5  # for so long, a daemon's start may count as a part of the job (D3)
NUMBERS = itertools.count()


def expected(command, program, ending):
    is_daemon = program in {**DAEMONS, **MORE_DAEMONS} and command != "elect"
    if is_daemon or command in UNGUARDED or (command == "queue take" and ending in ("success", "failure")):
        return "spared"
    return "awaited" if ending == "success" else "stopped"


def reason_to_differ(program, ending):
    """Why lock and semaphore may do what neither control does, or None."""
    if program not in {**WORK, **ROOT_WORK} or ending == "success":
        return None
    if ending == "failure":
        return "flock waits for ever and consul lets the work go on unlocked; the next run must start, and be alone"
    return "the controls leave running whatever outlasts a signal; without the lock, it would run on two hosts"


class Cell(contextlib.ExitStack):
    def __init__(self, world, command, program):
        super().__init__()
        self.world, self.command, self.path = world, command, "/cell%d" % next(NUMBERS)
        self.folder = world.folder / self.path[1:]
        self.folder.mkdir(0o700)
        (self.folder / "work").write_text(WORK_SCRIPT % ("" if command == "queue take" else "TERM"))
        (self.folder / "work").chmod(0o755)
        (self.folder / "job").write_text(JOB % world.programs[program])
        self.gate, self.finish = map(self.fifo, ("gate", "finish"))
        self.process = self.start(program.endswith("terminal"))
        self.callback(self.process.wait)
        self.callback(self.kill, -self.process.pid)
        self.shell, self.left = self.number("ready"), self.number("pid")
        self.callback(self.kill_left, pidfds.of(self.left))
        self.watchdog = parent(self.shell)

    def fifo(self, name):
        os.mkfifo(self.folder / name)
        return self.enter_context(open(self.folder / name, "r+b", buffering=0))

    def start(self, has_terminal):
        if self.command == "flock":
            words = ["flock", "lock"]
        elif self.command == "consul":
            words = [consul_cluster.program(), "lock", "-shell=false", self.path[1:]]
        else:
            words = [TOOL, "--session", SESSION, *(COMMANDS[self.command] % self.path).split(), "--"]
        if self.command == "queue take":
            pando(self.world.server, "queue", "put", self.path, "item")
        terminal = os.openpty() if has_terminal else ()
        for fd in terminal:
            self.callback(os.close, fd)
        with open(self.folder / "log", "wb") as log:
            return subprocess.Popen(
                ["setsid", *["--ctty"] * has_terminal, *words, "bash", "job"], cwd=self.folder, stdout=log, stderr=log,
                stdin=terminal[1] if has_terminal else subprocess.DEVNULL,
                env={**self.world.environment, "HOME": str(self.folder), "GNUPGHOME": str(self.folder),
                     "PORT": str(pandotest.free_port())})

    def log(self):
        return (self.folder / "log").read_text()

    def number(self, name):
        file = self.folder / name
        until(f"{file}", lambda: self.process.poll() is not None or file.exists() and file.read_text())
        assert self.process.poll() is None, self.log()
        return int(file.read_text())

    @staticmethod
    def kill(pid):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)

    def kill_left(self, pidfd):
        """Gently if it is a server, which then ends its own children."""
        self.finish.write(b"\n")
        with contextlib.suppress(ProcessLookupError):
            pidfds.send_signal(pidfd, signal.SIGTERM)
        os.close(pidfd)
        until("the end of what was left", lambda: not alive(self.left))

    def end(self, ending):
        if ending in ("success", "failure"):
            self.gate.write(b"0\n" if ending == "success" else b"3\n")
            until("the command's end", lambda: state(self.shell) is None)
        elif ending == "loss" and self.command == "consul":
            client = self.world.consul.consul
            client.must("PUT", "session/destroy/" + client.entry(self.path[1:] + "/.lock")["Session"])
        elif ending == "loss":
            lose(self.world.server, self.path + CLAIMS.get(self.command, ""))
        elif ending == "Ctrl-C":
            os.killpg(self.process.pid, signal.SIGINT)
        else:
            os.kill(self.process.pid, getattr(signal, ending))

    def has_finished(self):
        if self.command == "flock":
            return subprocess.run(["flock", "-n", self.folder / "lock", "true"], check=False).returncode == 0
        return self.process.poll() is not None and (self.command == "consul" or not alive(self.watchdog))

    def fate(self):
        return "spared" if alive(self.left) else "stopped"

    def start_successor(self):
        """It exits with 0 if the process is still there when it gets the lock."""
        words = (COMMANDS[self.command] % self.path).split()
        process = self.enter_context(subprocess.Popen(
            [TOOL, *words, "--", "test", "-e", f"/proc/{self.left}"], env=self.world.environment))
        self.callback(process.kill)
        queue = self.path + "/locks" * (self.command == "semaphore")
        until("a waiter", lambda: len(children(self.world.server, queue)) == 1 + (queue == self.path))
        return process


def under_pando(world, command, program, ending):
    with Cell(world, command, program) as cell:
        want = expected(command, program, ending)
        has_successor = command in ("lock", "semaphore", "elect") and ending not in ("loss", "SIGKILL")
        successor = cell.start_successor() if has_successor else None
        if want == "spared" and ending in ("Ctrl-C", "SIGKILL"):
            time.sleep(LAUNCH_SECONDS)
        cell.end(ending)
        if want == "awaited":
            with contextlib.suppress(subprocess.TimeoutExpired):
                successor.wait(0.3)
            if successor.poll() is not None or not alive(cell.left):
                return cell.fate()
            cell.finish.write(b"\n")
            if program in {**DAEMONS, **MORE_DAEMONS}:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(cell.left, signal.SIGTERM)
        until("the end of %s: %s" % (command, cell.log()), cell.has_finished)
        fate = cell.fate()
        if has_successor and (successor.wait(PATIENCE) == 0) != (fate == "spared"):
            return "running beside the next holder"
        if command in ("lock", "semaphore") and ending == "success" and ("left daemons" in cell.log()) != (
                fate == "spared"):
            return "misreported: " + cell.log()
        return "awaited" if want == "awaited" and fate == "stopped" else fate


def under_control(world, command, program, ending):
    with Cell(world, command, program) as cell:
        cell.end(ending)
        try:
            pandotest.wait_until(cell.has_finished, "the control's end", CONTROL_PATIENCE, pause=0.05)
        except TimeoutError:
            return "awaited" if alive(cell.left) else "stopped"
        return cell.fate()


class World(contextlib.ExitStack):
    def __init__(self, runner, is_whole):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
        self.server = self.enter_context(runner.server(SETTINGS))
        self.programs = programs_of(is_whole)
        self.environment = environment(self.server, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin", SHELL="/bin/sh")
        self.controls = ["flock"]
        if is_whole:
            self.controls.append("consul")
            self.consul, = self.enter_context(consul_cluster.ConsulCluster(1))
            self.environment.update(CHECKPOINT_DISABLE="1", CONSUL_HTTP_ADDR=self.consul.consul.address,
                                    SSH_PORT=str(self.start_sshd()))

    def start_sshd(self):
        port, key = pandotest.free_port(), self.folder / "key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        if os.geteuid() == 0:
            os.makedirs("/run/sshd", exist_ok=True)
        sshd = self.enter_context(subprocess.Popen(
            ["/usr/sbin/sshd", "-Dq", "-f", "none", "-h", key, f"-oListenAddress=127.0.0.1:{port}", "-oStrictModes=no",
             f"-oAuthorizedKeysFile={key}.pub", f"-oPidFile={key}.pid"]))
        self.callback(sshd.terminate)
        until("sshd", self.folder.joinpath("key.pid").exists)
        return port


def cells_of(number, is_whole):
    """The commands and endings for the program with this number."""
    cells = [cell for cell in itertools.product(COMMANDS, ENDINGS) if cell[0] not in UNGUARDED or cell[1] != "loss"]
    return cells if is_whole else sorted({("lock", "success"), *cells[number % 12::12]})


def check_program(t, world, program, cells):
    controls = [(control, ending) for control in world.controls for ending in {ending for _, ending in cells}
                if (control, ending) != ("flock", "loss") and (len(world.controls) > 1 or program in WORK and
                                                               ending == "success")]
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        running = {(command, ending): pool.submit(under_pando if command in COMMANDS else under_control, world, command,
                                                  program, ending) for command, ending in controls + cells}
    fates = {cell: future.result() for cell, future in running.items()}
    for command, ending in cells:
        t.eq(fates[command, ending], expected(command, program, ending), f"{command}, {ending}")
        theirs = {control: fates[control, when] for control, when in controls if when == ending}
        if command in ("lock", "semaphore") and theirs and fates[command, ending] not in theirs.values():
            why = reason_to_differ(program, ending)
            t.ok(why, f"{command}, {ending}: {fates[command, ending]}, but {theirs}")
            print(f"# {program}, {command}, {ending}: {fates[command, ending]}, but {theirs}: {why}")


def programs_of(is_whole):
    return {**DAEMONS, **WORK, **ROOT_WORK, **(MORE_DAEMONS if is_whole else {})}


@pytest.fixture(scope="module")
def world(t):
    needed = ["gpg-agent", "ssh-agent", "tmux", "make", "rsync", "sudo"] + ["nginx", "sshd", "sccache"] * t.options.all
    for name in needed:
        if not shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin"):
            pandotest.skip(name + " is not installed")
    default_signals()
    with World(t, t.options.all) as world:
        yield world


@pytest.mark.parametrize_by("program", lambda options: {name: name for name in programs_of(options.all)})
def test_program(t, world, program):
    if program in ROOT_WORK and os.geteuid() != 0:
        pandotest.lacks_privilege("it needs root")
    check_program(t, world, program, cells_of(list(world.programs).index(program), t.options.all))
