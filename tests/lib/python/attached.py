"""Real applications that stay attached to an ensemble while a test operates on it.

    attached.need()                                   skips the test unless they are installed
    with attached.Applications(attached.Target("a:2181,b:2181", etcd="a:2379", ca=..., login="shop:...")) as apps:
        ...                                           any step
        apps.check("a rolling restart")               raises AssertionError unless they are unharmed
        backed_up = apps.mark()
        ...
        apps.check("a restore", sessions_end=True, back_to=backed_up)

`with attached.deployed(t) as (deployment, apps)` also makes the ensemble, with `pando setup`.

Curator, kazoo, `pando elect` and `etcdctl lock` each have a leader and a standby. A writer keeps creating nodes, which
Curator and kazoo cache on the sessions with which they lead. The programs are in tests/lib/applications.
"""

import base64
import contextlib
import dataclasses
import importlib.util
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence

import command
import etcd_cluster
import jvm
import pandotest
from deployment import Deployment
from programs import Service

PROGRAMS = pathlib.Path(__file__).resolve().parents[1] / "applications"
PATIENCE = 120
RECOVERY_S = 60
# gRPC's pause between attempts to connect grows with an outage, up to two minutes and a fifth of jitter.
GRPC_BACKOFF_S = 144
TEAM = "shop"


def need():
    etcd_cluster.need(etcdctl="etcd-client")
    if jvm.missing("curator", "netty") or not importlib.util.find_spec("kazoo"):
        pandotest.skip("the attached applications need the packages libcurator-recipes-java and python3-kazoo")


@dataclasses.dataclass
class Target:
    """How the applications reach an ensemble."""

    # Both are HOST:PORT,... With None, that protocol's clients are left out.
    servers: str | None
    etcd: str | None = None
    # PEM files. A CA turns TLS on, for both ports.
    ca: pathlib.Path | str | None = None
    cert: pathlib.Path | str | None = None
    key: pathlib.Path | str | None = None
    # NAME:PASSWORD
    login: str | None = None
    # The znode, and the prefix of etcd's keys, below which they work.
    root: str = "/" + TEAM
    # Of sessions and leases.
    timeout_s: int = 30
    # Words before each command, such as nsenter's. They must execute it in the same process.
    prefix: Sequence[str] = ()
    # Whether outages can last minutes, so that etcd's clients need GRPC_BACKOFF_S more to recover.
    long_outages: bool = False

    def environment(self):
        given = {"PANDO_SERVERS": self.servers, "PANDO_AUTH": self.login and "digest:" + self.login,
                 "PANDO_CA": self.ca, "PANDO_CERT": self.cert, "PANDO_KEY": self.key, "ETCDCTL_USER": self.login,
                 "ETCDCTL_CACERT": self.ca, "ETCDCTL_CERT": self.cert, "ETCDCTL_KEY": self.key}
        # kazoo would otherwise parse all of the system's CAs at each attempt to connect.
        given["SSL_CERT_FILE"] = self.ca
        inherited = dict(command.environment().items() & etcd_cluster.environment().items())
        return inherited | {name: str(value) for name, value in given.items() if value}

    def etcdctl(self, *words):
        endpoints = ",".join(("https://" if self.ca else "http://") + one for one in self.etcd.split(","))
        return ["etcdctl", "--endpoints", endpoints, "--dial-timeout", "20s", *words]

    def kazoo(self, role):
        return [sys.executable, "-B", PROGRAMS / "with_kazoo.py", role, self.servers, self.root, self.timeout_s]

    def curator(self, directory):
        properties = {"sasl.client": "false"}
        if self.ca:
            properties |= {"client.secure": "true", "clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
                           "ssl.trustStore.location": self.ca, "ssl.trustStore.type": "PEM"}
        if self.cert:
            both = properties["ssl.keyStore.location"] = pathlib.Path(directory, "client.pem")
            both.write_bytes(pathlib.Path(self.key).read_bytes() + pathlib.Path(self.cert).read_bytes())
        return jvm.command(PROGRAMS / "Latch.java", self.servers, self.root, self.timeout_s,
                           properties={"zookeeper." + name: value for name, value in properties.items()})


class Program(Service):
    """It reads requests as lines, and replies with "= " and JSON."""

    def __init__(self, target, words):
        self.target, self.words = target, words
        super().__init__([str(word) for word in (*target.prefix, *words)], stdin=subprocess.PIPE,
                         env=target.environment(), bufsize=0)

    @property
    def ended(self):
        return self.process.poll() is not None

    def said(self, start):
        """The rest of each line that starts so."""
        return [line.removeprefix(start) for line in list(self.output.lines) if line.startswith(start)]

    def last_lines(self):
        return [line for line in list(self.output.lines) if not line.startswith("\tat ")][-20:]

    def tell(self, request):
        assert not self.ended, "it has exited"
        self.process.stdin.write(request.encode() + b"\n")

    def ask(self, request):
        self.tell(request)
        reply = self.output.wait_line(lambda line: line.startswith("= "), PATIENCE)
        assert reply, f"no reply to {request!r}"
        with self.output.changed:
            self.output.lines.remove(reply)
        return json.loads(reply[2:])


class Application:
    def __init__(self, name, target, *commands):
        self.name, self.target = name, target
        self.programs = [Program(target, words) for words in commands]

    def close(self):
        for program in self.programs:
            program.kill()

    def restart_ended(self):
        """As a service manager would."""
        self.programs = [Program(one.target, one.words) if one.ended else one for one in self.programs]

    @contextlib.contextmanager
    def blamed(self, step):
        try:
            yield
        except (AssertionError, TimeoutError) as error:
            lines = [f"{n}: {line[:300]}" for n, one in enumerate(self.programs) for line in one.last_lines()]
            raise AssertionError("\n  ".join([f"after {step}: {self.name}: {error}; it said last:", *lines])) from None


class Writer(Application):
    """Creates numbered nodes, prints "wrote NUMBER" for each acknowledgement, and lists children on request."""

    def __init__(self, target):
        super().__init__("the writer", target, target.kazoo("writer"))
        self.rolled_back = set()

    def acknowledged(self):
        return [int(number) for number in self.programs[0].said("wrote ")]

    def children(self, name):
        return self.programs[0].ask(name)

    @contextlib.contextmanager
    def paused(self, step, back_to):
        """Checks the writes, and yields the numbers that the ensemble has."""
        with self.blamed(step):
            self.programs[0].tell("pause")
            stored = set(map(int, self.children("data")))
            if back_to is not None:
                self.rolled_back |= set(self.acknowledged()[back_to:-1]) - stored
            lost = set(self.acknowledged()) - stored - self.rolled_back
            assert not lost, f"{len(lost)} acknowledged writes are missing, from {min(lost)} on"
        try:
            yield stored
        finally:
            self.programs[0].tell("resume")


class Election(Application):
    """A leader and a standby, which print "NAME leads" and "NAME stops". Its name is also that of its node."""

    def __init__(self, name, target, *commands, writer=None):
        super().__init__(name, target, *commands)
        self.writer = writer
        # What the last check found: the events so far, and the leader's node.
        self.known = None

    def events(self):
        return [line for one in self.programs for line in list(one.output.lines) if line.endswith((" leads", " stops"))]

    def leaders(self):
        return [name for name, last in dict(line.rsplit(" ", 1) for line in self.events()).items() if last == "leads"]

    def queue(self):
        """The contenders' nodes on the servers, the leader's first."""
        return sorted(self.writer.children(self.name), key=lambda name: name[-10:])

    def check(self, stored, sessions_end, deadline):
        """Waits for one leader that does its work, and one standby. Fails at once if the leader has changed."""
        while True:
            if sessions_end:
                self.restart_ended()
            assert not any(one.ended for one in self.programs), "it has exited"
            queue, leaders = self.queue(), self.leaders()
            if len(leaders) != 1 or len(queue) != 2:
                fault = f"the leaders are {leaders}, and the contenders {queue}"
            else:
                fault = self.fault_in_work(stored)
            found = self.events(), queue[:1]
            assert sessions_end or found == self.known, f"the leader has changed from {self.known} to {found}"
            if not fault:
                self.known = found
                return
            assert time.monotonic() < deadline, fault
            time.sleep(0.1)

    def hand_over(self):
        old = self.leaders()
        self.resign()
        pandotest.wait_until(lambda: self.leaders() and old[0] not in self.leaders(), "the standby to lead", PATIENCE)


class Library(Election):
    """Both contenders in one process. The request "caches" returns the values in the cache of each."""

    def fault_in_work(self, stored):
        for cached in map(set, self.programs[0].ask("caches")):
            if cached != stored:
                return f"a cache lacks {len(stored - cached)} nodes, and has {len(cached - stored)} too many"
        return None

    def resign(self):
        self.programs[0].tell("resign")


class Elect(Election):
    """`pando elect`, whose job makes a fenced write every three seconds, and on request."""

    # A read can time out within a request, or even after its newline, so a full stop marks the end.
    JOB = r"""echo "$PANDO_FENCE leads"
        while read -t 3 part || [ $? -gt 128 ]; do
            request+=$part
            printf 'check %s\nset %s %s\n' "$PANDO_NODE" "$1" "$PANDO_FENCE" | "$0" multi >/dev/null
            status=$?
            [[ $request != *. ]] || { echo "$request $status"; request=; }
        done"""

    def __init__(self, writer):
        target = writer.target
        path = target.root + "/elect"
        words = [command.TOOL, "--session", f"{target.timeout_s}s", "elect", path, "--",
                 "bash", "-c", self.JOB, command.TOOL, path]
        super().__init__("elect", target, words, words, writer=writer)
        self.fence = 0

    def leaders(self):
        return [one for one in self.programs if not one.ended and " leads" in one.output.text()]

    def fault_in_work(self, stored):
        request = f"write-{time.monotonic_ns()}."
        for leader in self.leaders():
            leader.tell(request)
            if leader.output.wait_line(lambda line: line.startswith(request), PATIENCE) == request + " 0":
                fence = int(leader.output.wait_line(lambda line: line.endswith(" leads"), 0).split()[0])
                assert fence >= self.fence, f"the fencing token has fallen from {self.fence} to {fence}"
                self.fence = fence
                return None
        return "the leader's fenced write fails"

    def resign(self):
        self.leaders()[0].process.terminate()


def _etcdctl(target, *words):
    """The reply, as soon as a member gives one."""
    deadline = time.monotonic() + PATIENCE
    while True:
        done = subprocess.run([*target.prefix, *target.etcdctl("-w", "json", *words)], env=target.environment(),
                              capture_output=True, text=True, timeout=PATIENCE, check=False)
        if done.returncode == 0:
            return json.loads(done.stdout)
        assert time.monotonic() < deadline, done.stderr
        time.sleep(0.5)


class EtcdLock(Election):
    """`etcdctl lock`, which prints its key when it holds the lock, and exits when it has lost it."""

    def __init__(self, target):
        self.path, self.keys = target.root + "/lock", []
        words = target.etcdctl("lock", "--ttl", target.timeout_s, self.path)
        super().__init__("etcdctl lock", target, words, words)

    def events(self):
        return [key for one in self.programs for key in one.said(self.path)]

    def leaders(self):
        return [one for one in self.programs if not one.ended and one.said(self.path)]

    def queue(self):
        reply = _etcdctl(self.target, "get", "--prefix", "--sort-by", "CREATE", self.path + "/")
        self.keys = [base64.b64decode(pair["key"]).decode().removeprefix(self.path) for pair in reply.get("kvs", ())]
        return self.keys

    def fault_in_work(self, stored):
        return None if self.events() == self.keys[:1] else f"{self.events()} holds the lock, but not on the servers"

    def resign(self):
        self.leaders()[0].process.send_signal(signal.SIGINT)


class EtcdWatch(Application):
    """`etcdctl watch`. It asks to be ended by a member that has no leader, so then it is resumed."""

    def __init__(self, target):
        super().__init__("etcdctl watch", target)
        self.key, self.restarts = target.root + "/flag", 0

    def check(self, stored, sessions_end, deadline):
        value = f"value-{time.monotonic_ns()}"
        revision = _etcdctl(self.target, "put", self.key, value)["header"]["revision"]
        while not any(one.said(value) for one in self.programs):
            if all(one.output.ended for one in self.programs):
                assert sessions_end or "etcdserver: no leader" in self.programs[0].output.text(), "it has exited"
                self.close()
                self.restarts += len(self.programs)
                self.programs = [Program(self.target, self.target.etcdctl("watch", "--rev", revision, self.key))]
            assert time.monotonic() < deadline, "it has missed a write"
            time.sleep(0.01)


class Applications(contextlib.ExitStack):
    """Entering starts them, and waits until each has a leader and a standby."""

    def __init__(self, target):
        super().__init__()
        self.target = target
        self.writer = self.curator = None
        self.elections, self.watches = [], []

    def __enter__(self):
        target = self.target
        with contextlib.ExitStack() as stack:
            def keep(application):
                return stack.enter_context(contextlib.closing(application))

            if target.servers:
                directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-"))
                self.writer = writer = keep(Writer(target))
                with writer.blamed("the start"):
                    writer.children("data")
                self.curator = keep(Library("curator", target, target.curator(directory), writer=writer))
                kazoo = keep(Library("kazoo", target, target.kazoo("contenders"), writer=writer))
                self.elections += [self.curator, kazoo, keep(Elect(writer))]
            if target.etcd:
                self.elections.append(keep(EtcdLock(target)))
                self.watches.append(keep(EtcdWatch(target)))
            self._check("the start", True, None, PATIENCE)
            self.push(stack.pop_all())
        return self

    def curators_servers(self):
        """Curator replaces its connection string with the client addresses in /zookeeper/config."""
        return sorted(self.curator.programs[0].ask("servers").split(","))

    def watch_restarts(self):
        return sum(watch.restarts for watch in self.watches)

    def expect_refusals(self):
        """From now on a full ensemble may refuse the writer, except during a check."""
        self.writer.programs[0].tell("tolerate")

    def mark(self):
        """Stands for the writes that have been acknowledged so far."""
        return len(self.writer.acknowledged())

    def check(self, step, sessions_end=False, back_to=None):
        """Raises AssertionError unless the leaders are the same, the caches current and all writes there.

        With sessions_end, programs that have exited are restarted, and any leader will do that leads within a minute
        of the writer's return. With back_to, a result of mark(), later writes may be missing."""
        self._check(step, sessions_end, back_to, RECOVERY_S if sessions_end else PATIENCE)

    def check_after_stop(self, step):
        """As check() with sessions_end, but first restarts Curator if it has given up its sessions meanwhile.

        Its LeaderLatch can otherwise have two leaders or none, also on ZooKeeper: CURATOR-696 and CURATOR-724."""
        with self.writer.blamed(step):
            self.writer.children("data")
        if " is LOST" in self.curator.programs[0].output.text():
            self.curator.close()
        self._check(step, True, None, RECOVERY_S + self.target.timeout_s)

    def _check(self, step, sessions_end, back_to, patience):
        with self.writer.paused(step, back_to) if self.writer else contextlib.nullcontext() as stored:
            deadline = time.monotonic() + patience
            for application in self.elections + self.watches:
                backs_off = sessions_end and self.target.long_outages and isinstance(application, (EtcdLock, EtcdWatch))
                with application.blamed(step):
                    application.check(stored, sessions_end, deadline + GRPC_BACKOFF_S * backs_off)

    def hand_over(self, step="the last step"):
        """Has each leader resign, which shows that its standby was still waiting."""
        for election in self.elections:
            with election.blamed(step):
                election.hand_over()
        self._check(step + " and a handover", True, None, PATIENCE)


@contextlib.contextmanager
def deployed(t, hosts=3, settings=(), **target):
    """(Deployment, Applications), with three voters, closed access, and TEAM's password in the file TEAM.password.

    Further hosts stay empty. `settings` are lines for ensemble.conf. Call ensemble.enter() first."""
    with Deployment(t.server_class, hosts) as d:
        voters = list(d)[:3]
        d.run("pando setup prod --etcd --consul " + " ".join(host.host for host in voters))
        with open(d.directory / "ensemble.conf", "a", encoding="utf-8") as conf:
            conf.writelines(line + "\n" for line in settings)
        d.run("pando setup prod")
        d.bootstrap(voters)
        d.run(f"umask 077; pando team add {TEAM} >{TEAM}.password; pando access close")
        pandotest.wait_until(lambda: all(host.metric("zk_pando_access_mode") == 2 for host in voters), "the roles")
        target = {"servers": ",".join(host.hosts for host in voters), "ca": d.directory / "ca.crt",
                  "etcd": ",".join(host.host + ":2379" for host in voters),
                  "login": f"{TEAM}:{d.run(f'cat {TEAM}.password').strip()}", **target}
        with Applications(Target(**target)) as applications:
            yield d, applications
