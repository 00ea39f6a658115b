"""pandod as a program: command line, start, errors, messages, end."""

import json
import os
import re
import signal
import socket
import subprocess
import tempfile

import pytest

import pandotest
import zkwire
from pandotest import free_port, wait_until

pytestmark = pytest.mark.threads

# Long enough for the slowest machine and sanitizer, short enough to see a hang for what it is.
PATIENCE = 60


def run(*args, cwd=None):
    """Runs pandod with arguments that make it end by itself: (status, output, errors)."""
    done = subprocess.run([pandotest.Pandod.path] + list(args), stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, cwd=cwd, timeout=PATIENCE, check=False)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def write(folder, name, text):
    path = os.path.join(folder, name)
    with open(path, "w", encoding="utf-8") as out:
        out.write(text)
    return path


def refused(t, what, wanted, *args, cwd=None):
    """Ends with status 1 and an error that has all of `wanted`."""
    status, out, err = run(*args, cwd=cwd)
    t.eq(status, 1, "%s: status (it said %r)" % (what, err))
    for text in wanted:
        t.ok(text in err, "%s: %r in the error %r" % (what, text, err))
    t.eq(out, "", "%s: nothing on standard output" % what)
    t.ok(err.strip(), "%s: an error" % what)
    t.ok("serving" not in err, "%s: it did not serve" % what)
    t.ok("ssertion" not in err and "anitizer" not in err, "%s: an error, no crash" % what)
    return err


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("these are pandod's own manners")


def test_start_line(t):
    """Start: one line with address, folder, zxid, nodes and time."""
    with t.server() as s:
        lines = [line for line in s.output.lines if "serving" in line]
        t.eq(len(lines), 1, "lines that say serving")
        line = lines[0]
        t.ok("127.0.0.1:%d" % s.port in line, "the address in %r" % line)
        t.ok(s.data in line, "the folder in %r" % line)
        t.ok(re.search(r"zxid\W+(0x)?[0-9a-f]+", line), "the last zxid in %r" % line)
        t.ok(re.search(r"nodes\W+\d+|\d+ nodes", line), "the number of nodes in %r" % line)
        t.ok(re.search(r"\d(\.\d+)? ?(ms|s|us|µs)\b|_ms\W+\d|time\W+\d", line),
             "the time taken in %r" % line)
        with s.client() as c:
            for n in range(100):
                c.send("create", "/n%d" % n)
            zxid = max(c.recv().zxid for _ in range(100))
            c.close_session()
        s.restart()
        line = s.ready_line
        numbers = [int(n, 16) for n in re.findall(r"zxid\W+(?:0x)?([0-9a-f]+)", line)]
        decimal = [int(n) for n in re.findall(r"zxid\W+(\d+)\b", line)]
        t.ok(any(zxid <= n <= zxid + 50 for n in numbers + decimal), "zxid %d or little more in %r"
             % (zxid, line))
        t.ok(re.search(r"10[0-9] nodes|nodes\W+10[0-9]", line), "some more than 100 nodes in %r"
             % line)


def test_defaults(t):
    """Start: ./pando-data by default.

    Without --listen the port is 2181, which may be taken here: so only the folder is looked at,
    and that by --set clientPort."""
    with tempfile.TemporaryDirectory() as folder:
        port = free_port()
        process = subprocess.Popen([pandotest.Pandod.path, "--set", "clientPort=%d" % port, "--set",
                                    "clientPortAddress=127.0.0.1"], cwd=folder,
                                   stdin=subprocess.DEVNULL,
                                   stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        try:
            output = pandotest.Output(process.stderr)
            t.ok(output.wait_line(lambda line: "serving" in line, PATIENCE), "it serves: %r"
                 % output.text())
            t.ok(os.path.isdir(os.path.join(folder, "pando-data")), "./pando-data")
            t.eq(zkwire.four_letters(("127.0.0.1", port), "ruok"), "imok", "ruok")
        finally:
            process.kill()
            process.wait()
            output.thread.join()


def test_version_and_check(t):
    """Command line: --version and --check."""
    status, out, err = run("--version")
    t.eq(status, 0, "--version: status")
    t.ok(re.search(r"pandod? .*\d+\.\d+", out), "--version: %r %r" % (out, err))
    with tempfile.TemporaryDirectory() as folder:
        data = os.path.join(folder, "data")
        status, _, err = run("--data", data, "--listen", "127.0.0.1:0", "--check")
        t.eq(status, 0, "--check: status (%r)" % err)
        t.ok(not os.path.exists(data), "--check makes nothing")
        good = write(folder, "good.cfg", "tickTime=500\ndataDir=%s\nclientPort=2181\n" % data)
        t.eq(run("-c", good, "--check")[0], 0, "--check of a good file")
        typo = write(folder, "typo.cfg", "tickTiem=500\ndataDir=%s\nclientPort=2181\n" % data)
        t.eq(run("-c", typo, "--check")[:2], (0, "the server can start, but see the warnings\n"), "a mistyped key")
        status, out, _ = run("--check", "--data", data, "--id", "2", "--set", "server.1=zoo1:2888:3888", "--set",
                             "server.2=zoo2:2888;2181")
        t.eq((status, out), (0, "the configuration is good\nserver.1=zoo1:2888:3888:participant\n"
                             "server.2=zoo2:2888:3888:participant;0.0.0.0:2181 (this one)\n"),
             "--check lists the servers of an ensemble")
        bad = write(folder, "bad.cfg", "# comment\n\ntickTime=500\ndataDri=x\n")
        refused(t, "--check of a bad file", ["bad.cfg:4", "dataDri", "dataDir"], "-c", bad,
                "--check")


def test_bad_command_lines(t):
    """Command line: errors."""
    with tempfile.TemporaryDirectory() as folder:
        data = os.path.join(folder, "data")
        address = ["--data", data, "--listen", "127.0.0.1:%d" % free_port()]
        refused(t, "an unknown option", ["--nonsense"], *address, "--nonsense")
        refused(t, "an option without its value", ["--data"], "--data")
        refused(t, "--set without a value", ["tickTime"], *address, "--set", "tickTime")
        refused(t, "a misspelt guarding key", ["dataLogDri", "dataLogDir"], *address, "--set",
                "dataLogDri=x")
        refused(t, "a number that is none", ["tickTime", "fast"], *address, "--set",
                "tickTime=fast")
        refused(t, "a number out of range", ["tickTime", "-5"], *address, "--set", "tickTime=-5")
        refused(t, "a word that is none", ["logFormat", "xml"], *address, "--set", "logFormat=xml")
        refused(t, "a port that is none", ["--listen"], "--data", data, "--listen",
                "127.0.0.1:99999")
        refused(t, "an address without a port", ["--listen"], "--data", data, "--listen",
                "127.0.0.1")
        refused(t, "an address that is none here", ["192.0.2.1"], "--data", data, "--listen",
                "192.0.2.1:%d" % free_port())
        refused(t, "a missing file", [folder + "/none.cfg"], "-c", folder + "/none.cfg")
        refused(t, "a folder for a file", [folder], "-c", folder)
        refused(t, "limits that contradict", ["minSessionTimeout", "maxSessionTimeout"], *address,
                "--set",
                "minSessionTimeout=9000", "--set", "maxSessionTimeout=1000")


def test_bad_files(t):
    """Configuration file: errors name file, line and the nearest key."""
    with tempfile.TemporaryDirectory() as folder:
        for what, text, wanted in (
                ("a misspelt guarding key", "tickTime=2000\ndataDri=x\n", ["f.cfg:2", "dataDri", "dataDir"]),
                ("a bad value", "\n\ntickTime=soon\n", ["f.cfg:3", "tickTime", "soon"]),
                ("client authentication", "sessionRequireClientSASLAuth=true\n",
                 ["f.cfg:1", "sessionRequireClientSASLAuth"]),
                ("TLS", "dataDir=x\nsecureClientPort=2281\n", ["f.cfg:2", "secureClientPort"]),
                ("an ensemble of which it does not know who it is",
                 "dataDir=x\nserver.1=a:2888:3888\nserver.2=b:2888:3888\nserver.3=c:2888:3888\n",
                 ["3 servers", "x/myid", "--id"])):
            path = write(folder, "f.cfg", text)
            refused(t, what, wanted, "-c", path, cwd=folder)


def test_zoo_cfg(t):
    """Configuration file: a zoo.cfg works.

    A zoo.cfg as it comes with the reference, with comments, spaces and what has no meaning
    here."""
    with tempfile.TemporaryDirectory() as folder:
        port = free_port()
        data = os.path.join(folder, "zk data")
        path = write(folder, "zoo.cfg", "\n".join([
            "# The number of milliseconds of each tick", "tickTime=250", "initLimit=10",
            "syncLimit = 5",
            "dataDir=%s" % data, "clientPort=%d" % port, "clientPortAddress=127.0.0.1",
            "! another comment",
            "autopurge.snapRetainCount=3", "autopurge.purgeInterval=0", "maxClientCnxns=60",
            "minSessionTimeout=700", "maxSessionTimeout : 9000",
            "4lw.commands.whitelist=ruok, conf,\\", "  srvr",
            "zookeeper.globalOutstandingLimit=1000", "admin.enableServer=false",
            "preAllocSize=65536",
            "snapCount=100000", ""]))
        process = subprocess.Popen([pandotest.Pandod.path, "-c", path], cwd=folder,
                                   stdin=subprocess.DEVNULL,
                                   stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        output = pandotest.Output(process.stderr)
        try:
            line = output.wait_line(lambda line: "serving" in line, PATIENCE)
            if not t.ok(line, "it serves: %s" % output.text()):
                return
            t.ok(data in line, "the data folder in %r" % line)
            t.ok(any("snapCount" in line for line in output.lines),
                 "a notice for a key without a meaning")
            address = ("127.0.0.1", port)
            with zkwire.Client(address, timeout=1) as c, zkwire.Client(address, timeout=99999) as d:
                t.eq((c.session.timeout, d.session.timeout), (700, 9000),
                     "the limits of the session timeout")
                t.eq(c.err("create", "/a"), 0, "a create")
            t.eq(zkwire.four_letters(address, "ruok"), "imok", "a listed word")
            t.ok("tickTime=250" in zkwire.four_letters(address, "conf"), "conf")
            t.ok("zk_" not in zkwire.four_letters(address, "mntr"), "a word that is not listed")
        finally:
            process.kill()
            process.wait()
            output.thread.join()


def test_second_server(t):
    """Folder: a second server is refused and the first one named."""
    with t.server() as s:
        with s.client() as c:
            c.must("create", "/a", b"1")
            refused(t, "a second server on the folder", [str(s.process.pid), s.data], "--data",
                    s.data, "--listen",
                    "127.0.0.1:%d" % free_port())
            t.eq(c.must("get", "/a")[0], b"1", "the first goes on")
            t.eq(c.err("set", "/a", b"2"), 0, "and writes")
        s.restart()
        with s.client() as c:
            t.eq(c.must("get", "/a")[0], b"2", "after a kill -9 the folder is free again")
    with tempfile.TemporaryDirectory() as logs, t.server({"dataLogDir": logs}) as s, \
            tempfile.TemporaryDirectory() as folder:
        refused(t, "another data folder with the same log", [str(s.process.pid), logs], "--data", folder,
                "--set", "dataLogDir=" + logs, "--listen", "127.0.0.1:%d" % free_port())


def test_port_in_use(t):
    with socket.socket() as other, tempfile.TemporaryDirectory() as folder:
        other.bind(("127.0.0.1", 0))
        other.listen()
        port = str(other.getsockname()[1])
        refused(t, "a port in use", [port, "in use"], "--data", os.path.join(folder, "d"),
                "--listen", "127.0.0.1:" + port)
    with t.server() as s, tempfile.TemporaryDirectory() as folder:
        refused(t, "a port of another pandod", [str(s.port), "in use"], "--data",
                os.path.join(folder, "d"), "--listen",
                "127.0.0.1:%d" % s.port)
        t.eq(s.word("ruok"), "imok", "the other goes on")


def test_bad_folders(t):
    """Folder: not writable."""
    with tempfile.TemporaryDirectory() as folder:
        address = ["--listen", "127.0.0.1:%d" % free_port()]
        path = write(folder, "file", "not a folder\n")
        refused(t, "a file for a folder", [path], "--data", path, *address)
        refused(t, "a folder below a file", [path], "--data", path + "/data", *address)
        refused(t, "a folder where none can be made", ["/proc/none"], "--data", "/proc/none",
                *address)
        refused(t, "a folder that cannot be written", ["/proc/self"], "--data", "/proc/self",
                *address)
        with open(path, encoding="utf-8") as left:
            t.eq(left.read(), "not a folder\n", "the file is as it was")


def test_sigterm(t):
    """SIGTERM: answers what it has read, status 0."""
    for turn in range(5):
        with t.server() as s:
            c = s.client()
            path = c.must("create", "/n")
            # Some are read and some are not; what has been done is what has been answered.
            c.send_bytes(b"".join(c.encode("set", path, b"x" * 500) for _ in range(2000)))
            answered = [c.recv()]
            s.signal(signal.SIGTERM)
            answered += c.wait_closed()
            status = s.wait(PATIENCE)
            t.eq(status, 0, "status after SIGTERM (%s)" % s.output.text()[-500:])
            t.ok(all(reply.err == 0 for reply in answered), "answers are successes")
            versions = [reply.value.version for reply in answered]
            t.eq(versions, list(range(1, len(versions) + 1)), "in order, none left out")
            s.start()
            with s.client(session=c.session.id, password=c.session.password,
                          last_zxid=c.zxid) as again:
                t.eq(again.session.id, c.session.id, "the session lives")
                t.eq(again.must("exists", path).version, len(versions),
                     "what was done is what was answered, %d" % turn)


def test_sigterm_idle(t):
    """SIGTERM: with idle clients."""
    with t.server() as s:
        clients = [s.client() for _ in range(20)]
        clients[0].must("create", "/e", b"", flags=zkwire.EPHEMERAL)
        half = zkwire.Client(s.address, shake=False)
        half.send_bytes(b"\x00\x00")
        t.eq(s.terminate(PATIENCE), 0, "status with 20 idle clients and half a handshake")
        t.ok(all(c.wait_closed() == [] for c in clients), "all are closed")
        s.start()
        with s.client() as c:
            t.eq(c.err("exists", "/e"), 0, "an orderly end does not end sessions")
        t.eq(s.terminate(PATIENCE), 0, "status without any")
    with t.server() as s:
        s.signal(signal.SIGINT)
        t.eq(s.wait(PATIENCE), 0, "SIGINT is as good")
        s.start()
        t.eq(s.word("ruok"), "imok", "started again")


def test_restarts(t):
    """Restart: all is there, again and again."""
    with t.server() as s:
        zxid = 0
        for n in range(8):
            with s.client(last_zxid=zxid) as c:
                t.eq(sorted(name for name in c.must("children", "/") if name != "zookeeper"),
                     sorted("n%d" % i for i in range(n)), "nodes at start %d" % n)
                reply = c.call("create", "/n%d" % n, b"%d" % n)
                t.ok(reply.zxid > zxid, "zxid at start %d" % n)
                c.must("set", "/n0", b"v%d" % n)
                zxid = c.call("sync", "/").zxid
            if n % 2:
                s.restart()
            else:
                t.eq(s.terminate(PATIENCE), 0, "status")
                s.start()
        with s.client(last_zxid=zxid) as c:
            t.eq(c.must("exists", "/n0").version, 8, "every set")
            c.must("create", "/big", b"x" * 1000000)
            c.must("multi", [("create", "/many%d" % i) for i in range(3000)])
        s.restart()
        with s.client() as c:
            t.eq(len(c.must("get", "/big")[0]), 1000000, "a megabyte")
            t.eq(c.must("exists", "/").num_children, 3010, "three thousand in a multi")


def test_set_aside(t):
    """Folder: --set-aside keeps what was there, and begins anew."""
    with t.server() as s:
        with s.client() as c:
            c.must("create", "/kept")
        t.ok(run("--set-aside", s.data)[0] != 0, "a running server's data stay where they are")
        s.terminate()
        status, out, _ = run("--set-aside", s.data)
        t.eq(status, 0, "put aside: %r" % out)
        t.ok(os.path.exists(os.path.join(s.data, "aside-1", "log")), "the log is kept")
        t.ok(os.path.exists(os.path.join(s.data, "aside-1", "state.db")), "the state file is kept")
        s.start()
        with s.client() as c:
            t.eq(c.err("get", "/kept"), zkwire.NONODE, "it began anew")
        s.terminate()
        run("--set-aside", s.data)
        t.ok(os.path.exists(os.path.join(s.data, "aside-2")), "the next time has a folder of its own")
        s.start()
        with s.client() as c:
            c.must("create", "/kept")
        s.terminate()
        elsewhere = os.path.join(s.folder, "elsewhere")
        os.mkdir(elsewhere)
        os.rename(os.path.join(s.data, "log"), os.path.join(elsewhere, "log"))
        status, _, err = run("--set-aside", s.data)
        t.ok(status != 0 and "dataLogDir" in err, "not half of them: %r" % err)
        t.ok(run("--set-aside", s.data, "--set", "dataLogDir=" + elsewhere + "x")[0] != 0, "nor by a slip of the pen")
        t.ok(os.path.exists(os.path.join(s.data, "state.db")), "nothing has happened")
        status, out, err = run("--set-aside", s.data, "--set", "dataLogDir=" + elsewhere)
        t.eq(status, 0, "both, when it knows where: %r %r" % (out, err))
        t.ok(os.path.exists(os.path.join(elsewhere, "aside-3", "log")), "the log is kept where it was")


def test_json_log(t):
    """Log: as JSON."""
    with (tempfile.TemporaryDirectory(prefix="pando-test-bäume") as folder,
          t.server({"logFormat": "json", "logLevel": "debug"}, folder=folder) as s):
        with s.client() as c:
            c.must("create", "/a\"\\b")
            c.close_session()
        with s.client(shake=False) as c:
            c.handshake(session=5)  # refused, which is logged
        s.terminate(PATIENCE)
        lines = [line for line in s.output.lines if line]
        t.ok(any("b\\u00e4ume" in line.lower() for line in lines), "the directory is named, in UTF-8")
        for line in lines:
            try:
                value = json.loads(line)
            except ValueError:
                t.fail("no JSON: %r" % line)
                continue
            t.ok(isinstance(value, dict), "an object: %r" % line)
            t.ok(any("level" in key.lower() for key in value), "with a level: %r" % line)


def test_text_log(t):
    """Log: a refused handshake."""
    with t.server() as s:
        before = len(s.output.lines)
        with s.client(shake=False) as c:
            c.handshake(session=0x1234, password=b"p" * 16)
        line = s.output.wait_line(lambda line: "1234" in line or "4660" in line, PATIENCE)
        t.ok(line, "a refused handshake is logged with its session: %r" % s.output.lines[before:])
        with s.client(shake=False) as c:
            c.send_frame(b"garbage")
            c.silent_end()
        t.eq(s.word("ruok"), "imok", "and the server goes on")


def test_max_client_connections(t):
    """Limits: maxClientCnxns."""
    with t.server({"maxClientCnxns": 3}) as s:
        clients = [s.client() for _ in range(3)]
        with zkwire.Client(s.address, shake=False) as c:
            t.ok(c.handshake() is None, "a fourth connection is closed")
        clients.pop().drop()

        def admitted():
            with zkwire.Client(s.address, shake=False) as c:
                return c.handshake() is not None
        t.ok(wait_until(admitted, "room for another connection"), "room again once one has gone")
        for c in clients:
            t.eq(c.err("exists", "/"), 0, "the others are served")


def listening_ports(pid):
    """The ports at which a process accepts connections."""
    own = set()
    for fd in os.listdir("/proc/%d/fd" % pid):
        try:
            own.add(os.readlink("/proc/%d/fd/%s" % (pid, fd)))
        except OSError:
            pass  # closed meanwhile
    ports = set()
    for table in ("tcp", "tcp6"):
        with open("/proc/net/" + table, encoding="ascii") as lines:
            for line in list(lines)[1:]:
                parts = line.split()
                if parts[3] == "0A" and "socket:[%s]" % parts[9] in own:
                    ports.add(int(parts[1].rsplit(":", 1)[1], 16))
    return ports


def test_one_server_line(t):
    """Ensemble: a single server line.

    It is a server alone, and opens no port that nobody asked for; unless others may join."""
    peer = free_port()
    line = "zoo1.invalid:%d:3888" % peer
    with t.server({"server.1": line}) as s:
        t.eq(listening_ports(s.process.pid), {s.port}, "for clients only")
        with s.client() as c:
            c.must("create", "/a")
    with t.server({"server.1": "127.0.0.1:%d" % peer, "standaloneEnabled": "no"}) as s:
        t.eq(listening_ports(s.process.pid), {s.port, peer}, "for other servers, too")
        with s.client() as c:
            c.must("create", "/a")


def test_max_buffer(t):
    """Limits: jute.maxbuffer."""
    with t.server({"jute.maxbuffer": 10000}) as s:
        with s.client() as c:
            c.must("create", "/a", b"x" * 9900)
            c.send_bytes(zkwire.i32(10001))
            t.eq(c.wait_closed(), [], "closed at 10001 bytes")
    with t.server({"jute.maxbuffer": 4194304}) as s:
        with s.client() as c:
            c.must("create", "/a", b"x" * 4000000)
        s.restart()
        with s.client() as c:
            t.eq(len(c.must("get", "/a")[0]), 4000000, "four megabytes, after a restart")


def test_skip_acl(t):
    """Settings: skipACL."""
    with t.server({"skipACL": "yes"}) as s, s.client() as c:
        c.must("create", "/a", b"", zkwire.acl_world(0))
        t.eq(c.err("get", "/a"), 0, "getData without READ")
        t.eq(c.err("set", "/a", b"x"), 0, "setData without WRITE")
        t.eq(c.err("create", "/a/b"), 0, "create without CREATE")
        t.eq(c.err("delete", "/a/b"), 0, "delete without DELETE")
        t.eq(c.err("set_acl", "/a"), 0, "setACL without ADMIN")


def test_several_io_threads(t):
    """Settings: ioThreads."""
    for threads in (1, 3):
        with t.server({"ioThreads": threads}) as s:
            clients = [s.client() for _ in range(12)]
            for c in clients:
                c.must("get", "/", True)
            clients[0].must("set", "/", b"x")
            for n, c in enumerate(clients):
                t.eq(c.take_events(), [(zkwire.CHANGED, "/")], "watcher %d of %d threads"
                     % (n, threads))
            # A session moves from one thread's connection to another's.
            first = clients[0]
            for _ in range(8):
                with s.client(session=first.session.id, password=first.session.password) as moved:
                    t.eq(moved.err("set", "/", b"y"), 0, "a write after a move, %d threads"
                         % threads)


def test_many_are_told_at_once(t):
    """Events: to many connections at once.

    Two threads write to them: nothing may be lost or come twice, also where the kernel takes only a part, or a
    client has gone."""
    path, rounds = "/" + "x" * 700000, 20
    with t.server({"ioThreads": 1, "maxClientCnxns": 0}) as s, s.client(timeout=40000) as writer:
        clients = [s.client(timeout=40000) for _ in range(200)]
        for c in clients:
            c.must("add_watch", "/", 1 if c is clients[0] else 0)  # recursive: it is told the long names
        for n in range(rounds):
            clients.pop().drop()
            writer.must("create", path + "%d" % n)
        t.ok(clients[0].take_events() == [(zkwire.CREATED, path + "%d" % n) for n in range(rounds)], "long events")
        for c in clients[1:]:
            t.eq(c.take_events(), [(zkwire.CHILD, "/")] * rounds, "short events")


def test_lone_writes(t):
    """Threads: a lone write passes few of them.

    They would wake the core thread twice each. What a thread that stands in leaves undone, the sleeper does: an
    answer of which the kernel takes only a part, requests that waited for the write."""
    def core_switches():
        with open("/proc/%d/status" % s.process.pid, encoding="ascii") as status:
            return re.findall(r"^State:.*|ctxt_switches:.*", status.read(), re.M)

    def write_passes_the_core():
        before = core_switches()
        c.must("set", "/", b"x")
        return "sleeping" in before[0] and core_switches() == before
    with t.server({"maxUnreadBytes": 64 << 20}) as s, s.client(timeout=40000) as c, s.client(timeout=40000) as slow:
        wait_until(write_passes_the_core, "a write for which the core thread is not woken", PATIENCE)
        c.must("create", "/large", b"x" * 1000000)
        slow.must("get", "/", True)
        slow.send_bytes(b"".join(slow.encode("get", "/large") for _ in range(20)) + slow.encode("create", "/done"))
        wait_until(lambda: c.err("exists", "/done") == 0, "the slow client's requests")
        c.must("set", "/", b"last")
        t.eq([slow.recv().err for _ in range(21)], [0] * 21, "answers that had to wait")
        t.eq(slow.take_events(), [(zkwire.CHANGED, "/")], "the event behind them")
        c.send_bytes(c.encode("set", "/", b"behind") + c.encode("get", "/"))
        t.eq([c.recv().err for _ in range(2)], [0, 0], "a read behind a write")
