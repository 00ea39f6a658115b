"""Starting, killing and restarting servers for tests, and their checks.

The server under test is built.PANDOD. With --zookeeper the same tests run against Apache ZooKeeper of the Debian
packages, which is how their expectations are known to be real; jvm.py says how to choose another release.
"""

import contextlib
import functools
import os
import shutil
import signal
import socket
import sqlite3
import struct
import subprocess
import tempfile
import threading
import time
import traceback

import pytest

import built
import exits
import jvm
import zkwire

ROOT = str(built.ROOT)


_held = []  # sockets that keep the ports given out


def free_port():
    """A port for a server to listen on. It stays bound here, so that the kernel gives it to nobody else
    meanwhile, neither to another test nor to a client's outgoing connection; a server that sets
    SO_REUSEADDR can listen on it all the same, again and again. It is held on all addresses, since a
    server may want another than 127.0.0.1; the socket does not listen, so nothing can reach it."""
    if socket.has_dualstack_ipv6():
        sock = socket.socket(socket.AF_INET6)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    else:
        sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind(("", 0))
    _held.append(sock)
    return sock.getsockname()[1]


def wait_until(condition, what, patience=zkwire.PATIENCE, pause=0.01):
    """Asks condition() again and again until it is true; its value."""
    deadline = time.monotonic() + patience
    turn = threading.Event()
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise TimeoutError("%s: not within %g s" % (what, patience))
        turn.wait(pause)


class Output:
    """A process's standard error, read by a thread of its own; lines can be waited for."""

    def __init__(self, stream):
        self.lines = []
        self.ended = False
        self.changed = threading.Condition()
        self.thread = threading.Thread(target=self._read, args=(stream,), daemon=True)
        self.thread.start()

    def _read(self, stream):
        with stream:
            for line in stream:
                with self.changed:
                    self.lines.append(line.decode("utf-8", "replace").rstrip("\n"))
                    self.changed.notify_all()
        with self.changed:
            self.ended = True
            self.changed.notify_all()

    def wait_line(self, wanted, patience):
        """The first line for which wanted(line); None when the output ended or nothing came in
        time."""
        seen = 0
        deadline = time.monotonic() + patience
        with self.changed:
            while True:
                for line in self.lines[seen:]:
                    if wanted(line):
                        return line
                seen = len(self.lines)
                if self.ended or not self.changed.wait(max(deadline - time.monotonic(), 0)):
                    return None

    def text(self):
        with self.changed:
            return "\n".join(self.lines)


def spawn_server(command, **options):
    """A process whose exit is watched, and its Output."""
    process = exits.ServerProcess(command, str, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.PIPE, **options)
    output = Output(process.stderr)
    process.log = output.text
    return process, output


def stops_in_order():
    """Whether the servers that still run at the end of a test are stopped, and not killed."""
    return os.environ.get("PANDO_END") == "orderly" or sanitized(Pandod.path, (b"__asan_init",))


# What is inside its `with`. pytest raises no exception in a fixture, so these are told of a failed case.
IN_USE = set()


class Server:
    """What pandod and ZooKeeper have in common: a folder, a port and a process. Usable in
    `with`."""

    real = False
    host = "127.0.0.1"

    def __init__(self, settings=None, folder=None, port=None, start=True):
        self.own_folder = folder is None
        self.folder = folder or tempfile.mkdtemp(prefix="pando-test-")
        self.data = os.path.join(self.folder, "data")
        self.fixed_port = port
        self.port = port
        self.settings = dict(settings or {})
        self.process = None
        self.output = None
        self.keep = False
        self.history = []
        if start:
            self.start()

    def __enter__(self):
        IN_USE.add(self)
        return self

    def note_failure(self):
        self.keep = self.keep or bool(os.environ.get("PANDO_KEEP"))

    def __exit__(self, kind, *_):
        IN_USE.discard(self)
        if kind is not None:
            self.note_failure()
            if issubclass(kind, (zkwire.Closed, ConnectionError, TimeoutError)):
                print("# " + self.last_words().replace("\n", "\n#   "), flush=True)
        self.close()

    @property
    def address(self):
        return (self.host, self.port)

    @property
    def hosts(self):
        return "%s:%d" % self.address

    def start(self):
        """Starts the process and waits until it serves. A port that somebody took meanwhile is
        given up."""
        for attempt in range(5):
            if self.fixed_port is None and self.port is None:
                self.port = free_port()
            self.spawn()
            if self.ready():
                return self
            text = self.output.text()
            self.process.expect_exit()
            self.kill9()
            if self.fixed_port is not None or "in use" not in text:
                break
            self.port = None
        raise RuntimeError("the server does not start; its output:\n%s" % text)

    def spawn(self, extra=(), env=None):
        self.process, self.output = spawn_server(self.command() + list(extra), cwd=self.folder, env=env)
        self.history.append(self.output)
        if self.real:
            self.process.expect_exit()

    def probe(self):
        """Whether a handshake succeeds."""
        try:
            with zkwire.Client(self.address, shake=False) as client:
                session = client.handshake(timeout=4000)
                if session is None or session.timeout == 0:
                    return False
                client.close_session()
                return True
        except (OSError, zkwire.Closed, zkwire.Malformed):
            return False

    def kill9(self):
        """kill -9, and waits for the end."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.output.thread.join()
            self.process = None

    def signal(self, number=signal.SIGTERM):
        self.process.send_signal(number)

    def wait(self, patience=zkwire.PATIENCE):
        """The status of an exit that the test has caused, for it to check."""
        self.process.expect_exit()
        return self._reap(patience)

    def _reap(self, patience):
        status = self.process.wait(patience)
        self.output.thread.join()
        self.process = None
        return status

    def terminate(self, patience=zkwire.PATIENCE):
        """SIGTERM; the exit status."""
        self.signal()
        return self._reap(patience)

    def restart(self):
        """kill -9 and a start on the same folder and port."""
        self.kill9()
        return self.start()

    def client(self, **kwargs):
        kwargs.setdefault("timeout", 30000)
        return zkwire.Client(self.address, **kwargs)

    def word(self, word, tail=b"\n"):
        return zkwire.four_letters(self.address, word, tail)

    def minor(self):
        """Of which ZooKeeper 3.N it knows everything, as it says itself."""
        return int(self.word("srvr").split("version: 3.", 1)[1].split(".", 1)[0])

    def stderr(self):
        """All that the processes of this server have said."""
        return "\n".join(output.text() for output in self.history)

    def last_words(self, lines=20):
        """Why a connection may be gone: whether the server lives, what it counted, what it said last."""
        if self.process is None:
            state = "the server was ended by the test"
        else:
            try:  # who loses a connection may notice before the process is quite gone
                state = "the server ended with status %d" % self.process.wait(2)
                self.output.thread.join()
            except subprocess.TimeoutExpired:
                state = "the server still runs"
                try:
                    counts = [line.split("\t") for line in self.word("mntr").splitlines()]
                    state += "; " + ", ".join(" ".join(pair) for pair in counts if pair[-1].strip("0.") != "")
                except (OSError, UnicodeDecodeError) as error:
                    state += ", and does not answer mntr: %r" % error
        return "\n".join([state + "; it said last:"] + self.stderr().splitlines()[-lines:])

    def close(self):
        if self.process is not None:
            if not self.real and stops_in_order():
                self.process.stop_in_order()
            self.kill9()
        if self.own_folder:
            if self.keep:
                with open(os.path.join(self.folder, "stderr.txt"), "w", encoding="utf-8") as out:
                    out.write(self.stderr())
                print("# kept: %s" % self.folder, flush=True)
            else:
                shutil.rmtree(self.folder, ignore_errors=True)


class Pandod(Server):
    path = built.PANDOD

    def command(self):
        out = [self.path, "--data", self.data, "--listen", self.hosts]
        for key, value in self.settings.items():
            out += ["--set", "%s=%s" % (key, value)]
        return out

    def ready(self):
        self.ready_line = self.output.wait_line(lambda line: "serving on" in line, zkwire.PATIENCE)
        # The only member of an ensemble has yet to elect itself, which takes some syncs.
        if self.ready_line and self.settings.get("standaloneEnabled") in ("no", "false"):
            wait_until(lambda: "Mode:" in self.word("srvr"), "its election")
        return self.ready_line is not None


class ZooKeeper(Server):
    """Debian's ZooKeeper, or that of PANDO_ZOOKEEPER_JARS, alone, with a folder of its own."""

    real = True
    memory = "256m"
    java = []  # more options of the virtual machine
    more_jars = []
    missing = staticmethod(jvm.missing)

    def command(self):
        config = os.path.join(self.folder, "zoo.cfg")
        settings = {"tickTime": 2000, "maxClientCnxns": 0, "admin.enableServer": "false",
                    "4lw.commands.whitelist": "*"}
        settings.update(self.settings)
        with open(config, "w", encoding="utf-8") as out:
            out.write("dataDir=%s\nclientPort=%d\nclientPortAddress=%s\n"
                      % (self.data, self.port, self.host))
            for key, value in settings.items():
                out.write("%s=%s\n" % (key, value))
        properties = {"zookeeper.log.dir": self.folder, "zookeeper.extendedTypesEnabled": "true",
                      "org.slf4j.simpleLogger.defaultLogLevel": "warn",
                      "org.slf4j.simpleLogger.log.org.apache.zookeeper.server.PrepRequestProcessor": "info"}
        # the only way to set these
        properties.update((key, value) for key, value in settings.items() if key.startswith("znode."))
        return jvm.command(*self.java, "org.apache.zookeeper.server.quorum.QuorumPeerMain", config,
                           properties=properties, memory=self.memory, more_jars=self.more_jars)

    def ready(self):
        # A connection that comes earlier than this line can wedge its start for good; 3.4, which has no
        # jute.jar, neither writes it nor minds.
        has_jute = any("jute" in os.path.basename(jar) for jar in jvm.jars("zookeeper"))
        if has_jute and self.output.wait_line(lambda line: "PrepRequestProcessor" in line, zkwire.PATIENCE) is None:
            return False
        try:
            wait_until(lambda: self.process.poll() is not None or self.probe(),
                       "ZooKeeper's handshake")
        except TimeoutError:
            return False
        return self.process.poll() is None


def metric(server, name):
    """A number that mntr must report."""
    for line in server.word("mntr").splitlines():
        key, _, value = line.partition("\t")
        if key == name:
            return int(value)
    raise AssertionError("no metric %s" % name)


def peak_bytes(server):
    """Of resident memory; 0 under a sanitizer, whose own memory would count."""
    if sanitized(server.path):
        return 0
    with open(f"/proc/{server.process.pid}/status", encoding="utf-8") as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith("VmHWM:"))


@functools.cache
def sanitized(path, symbols=(b"__asan_init", b"__tsan_init")):
    """Whether a program or library has a sanitizer in it: the memory that it takes is not its own."""
    with open(path, "rb") as program:
        text = program.read()
    return any(name in text for name in symbols)


def rot_on_the_way(path):
    """Changes a state file, of a server that is down, where a start does not see it: in a page that leads to others."""
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
        root = db.execute("SELECT rootpage FROM sqlite_master WHERE name = 'nodes'").fetchone()[0]
    with open(path, "r+b") as f:
        f.seek((root - 1) * 4096)
        page = f.read(4096)
        if page[0] != 5:
            raise ValueError("%s: there are too few nodes to need such a page" % path)
        first_cell = struct.unpack_from(">H", page, 12)[0]
        f.seek((root - 1) * 4096 + first_cell + 4)  # the highest id below it
        f.write(b"\x01")


def skip(reason, forbidden_by="PANDO_REQUIRE_INTEROP"):
    """Skips the case for lack of a program, or fails it where that could have been installed."""
    if os.environ.get(forbidden_by) == "1":
        pytest.fail("not to be skipped here: %s" % reason, pytrace=False)
    pytest.skip(reason)


def lacks_privilege(reason):
    """Skips the case. In CI it is a failure."""
    skip(reason, "PANDO_CI")


def count_check():
    """For a check that has no `t` at hand, and raises an exception if it fails."""
    if Checks.current:
        Checks.current.checks += 1


class Shared(contextlib.ExitStack):
    """What cases share until one of them fails. `make` returns a context manager of it."""

    def __init__(self, t, make):
        super().__init__()
        self.t, self.make, self.key, self.value = t, make, None, None

    def get(self, *args, **kwargs):
        """Made with these arguments. One that was made with others is closed first."""
        key = self.t.failed_tests, args, kwargs
        if key != self.key:
            self.close()
            self.value, self.key = self.enter_context(self.make(*args, **kwargs)), key
        return self.value

    def close(self):
        self.key = None
        super().close()


class Checks:
    """The fixture `t`. A check that fails is noted and the case goes on, so one run shows all. The methods that check
    return whether it held. tests/conftest.py then judges the case.

    `name` and `checks` are of the running case. `tests` and `failed_tests` count the file's cases so far.
    """

    current = None

    def __init__(self, options):
        if options.zookeeper and ZooKeeper.missing():
            skip("ZooKeeper needs %s" % ZooKeeper.missing())
        self.options = options
        self.server_class = ZooKeeper if options.zookeeper else Pandod
        self.real = self.server_class.real
        self.checks = self.tests = self.failed_tests = 0
        self.failures = []
        self.name = ""

    def take_failures(self):
        failures, self.failures = self.failures, []
        return failures

    def server(self, settings=None, **kwargs):
        return self.server_class(settings, **kwargs)

    def fail(self, what):
        line = traceback.extract_stack()
        where = next((f for f in reversed(line) if os.path.basename(f.filename) != "pandotest.py"),
                     line[-1])
        self.failures.append("%s:%d: %s" % (os.path.basename(where.filename), where.lineno, what))

    def ok(self, condition, what):
        self.checks += 1
        if not condition:
            self.fail(what)
        return bool(condition)

    def eq(self, got, want, what):
        return self.ok(got == want, "%s: expected %r, got %r" % (what, want, got))

    def among(self, got, choices, what):
        return self.ok(got in choices, "%s: expected one of %r, got %r" % (what, choices, got))

    def saner(self, got, want, reference, what):
        """Where this project means to behave better than the reference, both are written down."""
        return self.eq(got, reference if self.real else want, what)

    def skip(self, reason):
        """Ends this case, which then counts as neither passed nor failed, unless a check has failed already."""
        pytest.skip(reason)

    def only_pandod(self, reason="it tests what only pandod does"):
        if self.real:
            self.skip(reason)

    def eventually(self, condition, what, **limits):
        """wait_until, as a check. A timeout ends the case."""
        return self.checked(wait_until, condition, what, **limits)

    def checked(self, function, *args, **kwargs):
        """Runs a check that fails by raising an exception, which ends the case."""
        self.checks += 1
        return function(*args, **kwargs)
