"""Real applications that stay attached to an ensemble while a test operates on it.

    attached.need()                                   skips the test unless they are installed
    with attached.Applications(attached.Target("a:2181,b:2181", etcd="a:2379", ca=..., login="shop:...")) as apps:
        ...                                           any step
        apps.check("a rolling restart")               raises AssertionError unless they are unharmed
        backed_up = apps.mark()
        ...
        apps.check("a restore", sessions_end=True, back_to=backed_up)

`with attached.deployed(t) as (deployment, apps)` also makes the ensemble, with `pando setup`.

They are `etcdctl lock` and the programs of docs/use/recipes.md, from guide_programs.py: the command lines of its unit
and its cron job, the programs in Python, Java and Go, and on request scheduler.c. Each has a leader and a standby,
which supervisors restart when they exit. A writer keeps creating nodes, which Curator and kazoo cache; those three are
in tests/lib/applications. `etcdctl watch` follows a key.

They are unharmed if the leaders are the same and alone pass the fence, the cron job runs once, the caches are current,
and all acknowledged writes are there. See also check_after_stop() and hand_over().
"""

import base64
import contextlib
import dataclasses
import json
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence

import command
import etcd_cluster
import guide_programs
import pandotest
from deployment import Deployment
from programs import Service, Supervisor

PROGRAMS = pathlib.Path(__file__).resolve().parents[1] / "applications"
PATIENCE = 120
RECOVERY_S = 60
# gRPC's pause between attempts to connect grows with an outage, up to two minutes and a fifth of jitter.
GRPC_BACKOFF_S = 144
TEAM = "shop"
# The node of the guide's program in each language.
LEADERS = {"java": "curator", "python": "kazoo", "go": "go"}


def need():
    etcd_cluster.need(etcdctl="etcd-client")
    guide_programs.need()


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
    # Of sessions and leases. It replaces the guide's timeouts, which a slow machine can exceed.
    timeout_s: int = 30
    # Whether scheduler.c runs too, from PANDO_SCHEDULER. It gives up its session in any outage of a second.
    scheduler: bool = False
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

    def curator(self, cert_file):
        properties = {"sasl.client": "false"}
        if self.ca:
            properties |= {"client.secure": "true", "clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
                           "ssl.trustStore.location": self.ca, "ssl.trustStore.type": "PEM"}
        if cert_file:
            properties["ssl.keyStore.location"] = cert_file
        return guide_programs.java(PROGRAMS / "Cache.java", self.servers, self.root, self.timeout_s,
                                   properties={"zookeeper." + name: value for name, value in properties.items()})


class Program(Service):
    """It reads requests as lines, and replies with "= " and JSON."""

    def __init__(self, target, words, environment=None):
        self.words = words
        super().__init__([str(word) for word in (*target.prefix, *words)], stdin=subprocess.PIPE,
                         env=environment or target.environment(), bufsize=0)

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


@dataclasses.dataclass
class Demand:
    """What a check asks of the applications."""

    # The numbers that the writer has stored.
    stored: set[int] | None
    sessions_end: bool
    # How many new fenced writes each leader must make.
    writes: int
    deadline: float

    def wait(self, find_fault):
        while fault := find_fault():
            assert time.monotonic() < self.deadline, fault
            time.sleep(0.1)


class Application:
    def __init__(self, name, target, programs=()):
        self.name, self.target, self.programs = name, target, list(programs)

    def close(self):
        for program in self.programs:
            program.kill()

    def restart(self):
        """With the target's present credentials."""
        self.close()
        self.programs = [Program(self.target, one.words) for one in self.programs]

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
        super().__init__("the writer", target, [Program(target, target.kazoo("writer"))])
        self.earlier, self.rolled_back = [], set()

    def restart(self):
        self.earlier = self.acknowledged()
        super().restart()

    def acknowledged(self):
        return self.earlier + [int(number) for number in self.programs[0].said("wrote ")]

    def children(self, name):
        return self.programs[0].ask("children " + name)

    def queue(self, name):
        """The czxid and name of each child, the oldest first."""
        return self.programs[0].ask("queue " + name)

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


class Cache(Application):
    """Replies to any request with the values that it has cached."""

    def __init__(self, name, target, words):
        super().__init__(name, target, [Program(target, words)])

    def check(self, demand):
        def find_fault():
            cached, stored = set(self.programs[0].ask("values")), demand.stored
            return cached != stored and f"it lacks {len(stored - cached)} nodes, and has {len(cached - stored)} more"
        demand.wait(find_fault)


class Election(Application):
    """A leader and a standby, which print "wrote with token TOKEN" for each fenced write."""

    stop_signal = signal.SIGTERM

    def __init__(self, name, target, commands, writer=None, node=None):
        """Each command is (words, environment). The contenders' nodes are the children of `node`, below the root."""
        self.name, self.target, self.writer, self.node = name, target, writer, node
        self.hosts = [Supervisor(lambda one=one: Program(target, *one), guide_programs.RESTART_S) for one in commands]
        # Whether it must keep its leader as long as sessions last.
        self.steady = True
        # What the last check found: the leader's token, and how many programs had exited.
        self.token, self.exits = 0, 0
        self.ignore_past_writes()

    @property
    def programs(self):
        """With the run before the present one, whose last lines say why it ended."""
        return [run for host in self.hosts for run in host.runs[-2:]]

    def close(self):
        for host in self.hosts:
            host.close()

    def tokens(self, host):
        return [int(token) for run in host.runs for token in run.said("wrote with token ")]

    def contenders(self):
        """The token and node of each, as the servers have them, and the leader's first."""
        return self.writer.queue(self.node)

    def queue(self):
        return [name for _, name in self.contenders()]

    def ignore_past_writes(self):
        self.past = [len(self.tokens(host)) for host in self.hosts]

    def fault_in_work(self, token, writes):
        new = [one for host, past in zip(self.hosts, self.past) for one in self.tokens(host)[past:]]
        if others := set(new) - {token}:
            self.ignore_past_writes()
            return f"the leader's token is {token}, but writes with {others} pass the fence"
        return len(new) < writes and "the leader makes no fenced write"

    def is_excused(self, run):
        """Whether no server could have prevented its exit."""
        return False

    def check(self, demand):
        """Waits for one leader that does its work, and one standby. Fails at once if the leader has changed."""
        def find_fault():
            contenders = self.contenders()
            token = contenders[0][0] if contenders else None
            exits = sum(run.ended and not self.is_excused(run) for host in self.hosts for run in host.runs)
            if self.steady and not demand.sessions_end:
                assert exits == self.exits, "it has exited"
                assert token == self.token, f"the leader has changed from token {self.token} to {token}"
            if len(contenders) != 2 or any(host.runs[-1].ended for host in self.hosts):
                return f"it lacks a leader and one standby; the contenders are {contenders}"
            if fault := self.fault_in_work(token, demand.writes):
                return fault
            assert token >= self.token, f"the fencing token has fallen from {self.token} to {token}"
            self.token, self.exits = token, exits
            return None
        demand.wait(find_fault)

    def hand_over(self):
        """Restarts the leader, and returns whether the standby has taken over by now, as a function."""
        leader, standby = sorted(self.hosts, key=lambda host: max(self.tokens(host), default=0), reverse=True)
        before = len(self.tokens(standby))
        leader.restart(self.stop_signal)
        return lambda: len(self.tokens(standby)) > before


class Scheduler(Election):
    """scheduler.c, which prints its token once, and then a line for each write."""

    def __init__(self, installation, writer):
        super().__init__("scheduler.c", writer.target, map(installation.scheduler, "ab"), writer,
                         "app/scheduler/leader")
        self.steady = False

    def tokens(self, host):
        found = []
        for line in (line for run in host.runs for line in list(run.output.lines)):
            if leads := re.search(r" leads with token (\d+)", line):
                token = int(leads[1])
            elif ": run " in line:
                found.append(token)
        return found


class Cron(Application):
    """The cron line on two hosts. A check fires it, unless that would count as the last firing once more."""

    def __init__(self, installation):
        super().__init__("the cron line", installation.target)
        self.command, self.due = installation.cron_line(self.target.root + "/report"), time.monotonic()

    def wait_until_due(self):
        time.sleep(max(self.due - time.monotonic(), 0))

    def check(self, demand):
        def find_fault():
            self.programs = [Program(self.target, *self.command) for _ in range(2)]
            for program in self.programs:
                program.process.wait(PATIENCE)
                program.output.thread.join(PATIENCE)
            runs = sum(program.output.lines.count("report") for program in self.programs)
            assert runs <= 1, "both hosts have run the job"
            # The line waits only a second for a server, so a slow machine can lose a firing.
            return not runs and "no host runs the job"
        if demand.writes and time.monotonic() >= self.due:
            demand.wait(find_fault)
            self.due = time.monotonic() + guide_programs.ONCE_WITHIN_S + 1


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

    stop_signal = signal.SIGINT

    def __init__(self, target):
        # The revision that created each key which has been in the queue.
        self.path, self.revisions = target.root + "/lock", {}
        # Whether the quorum was lost since the last check, and the waiters that have given up at such times.
        self.has_lacked_quorum, self.excused = False, []
        words = target.etcdctl("lock", "--ttl", target.timeout_s, self.path)
        super().__init__("etcdctl lock", target, [(words, None)] * 2)

    def tokens(self, host):
        return [self.revisions.get(self.path + key, 0) for run in host.runs for key in run.said(self.path)]

    def is_excused(self, run):
        """A waiter that has to log in gives up within a minute without a quorum, on etcd too."""
        run.output.thread.join(PATIENCE)
        timeouts = {"etcdserver: request timed out", "context deadline exceeded"}
        if self.has_lacked_quorum and not run.said(self.path) and not timeouts.isdisjoint(run.said("Error: ")):
            self.excused.append(run)
        return run in self.excused

    def check(self, demand):
        super().check(demand)
        self.has_lacked_quorum = False

    def contenders(self):
        reply = _etcdctl(self.target, "get", "--prefix", "--sort-by", "CREATE", self.path + "/")
        found = {base64.b64decode(pair["key"]).decode(): pair["create_revision"] for pair in reply.get("kvs", ())}
        self.revisions |= found
        return [(revision, key) for key, revision in found.items()]

    def fault_in_work(self, token, writes):
        held = [self.revisions.get(self.path + key) for host in self.hosts for key in host.runs[-1].said(self.path)]
        return held != [token] and f"the lock is held with the revisions {held}, but on the servers with {token}"


class EtcdWatch(Application):
    """`etcdctl watch`. It asks to be ended by a member that has no leader, so then it is resumed."""

    def __init__(self, target):
        super().__init__("etcdctl watch", target)
        self.key, self.restarts = target.root + "/flag", 0

    def check(self, demand):
        value = f"value-{time.monotonic_ns()}"
        revision = _etcdctl(self.target, "put", self.key, value)["header"]["revision"]
        while not any(one.said(value) for one in self.programs):
            if all(one.output.ended for one in self.programs):
                assert demand.sessions_end or "etcdserver: no leader" in self.programs[0].output.text(), "it has exited"
                self.close()
                self.restarts += len(self.programs)
                self.programs = [Program(self.target, self.target.etcdctl("watch", "--rev", revision, self.key))]
            assert time.monotonic() < demand.deadline, "it has missed a write"
            time.sleep(0.01)


class Applications(contextlib.ExitStack):
    """Entering starts them, and waits until each has a leader and a standby."""

    def __init__(self, target):
        super().__init__()
        self.target = target
        self.installation = self.writer = self.cron = None
        # The elections by their names.
        self.elections, self.caches, self.watches = {}, [], []

    def __enter__(self):
        target = self.target
        with contextlib.ExitStack() as stack:
            def keep(application):
                if isinstance(application, Election):
                    self.elections[application.name] = application
                return stack.enter_context(contextlib.closing(application))

            if target.servers:
                directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-"))
                self.installation = installed = guide_programs.Installation(target, directory)
                self.writer = writer = keep(Writer(target))
                with writer.blamed("the start"):
                    writer.children("data")
                self.caches = [keep(Cache("Curator's cache", target, target.curator(installed.cert_file))),
                               keep(Cache("kazoo's cache", target, target.kazoo("cache")))]
                for language, name in LEADERS.items():
                    leader = installed.leader(language, f"{target.root}/{name}")
                    keep(Election(name, target, [leader] * 2, writer, name + "/election"))
                keep(Election("elect", target, [installed.unit(target.root + "/elect")] * 2, writer, "elect"))
                if target.scheduler:
                    keep(Scheduler(installed, writer))
                self.cron = keep(Cron(installed))
            if target.etcd:
                keep(EtcdLock(target))
                self.watches.append(keep(EtcdWatch(target)))
            self._check("the start", True, None, PATIENCE)
            self.push(stack.pop_all())
        return self

    def curators_servers(self):
        """Curator replaces its connection string with the client addresses in /zookeeper/config."""
        return sorted(self.caches[0].programs[0].ask("servers").split(","))

    def watch_restarts(self):
        return sum(watch.restarts for watch in self.watches)

    def expect_refusals(self):
        """From now on a full ensemble may refuse the writer, except during a check.

        The programs in Python, Java and Go exit when a write is refused, so any of their leaders will do."""
        self.writer.programs[0].tell("tolerate")
        for name in LEADERS.values():
            self.elections[name].steady = False

    def expect_no_quorum(self):
        """Until the next check, etcdctl's waiter may give up."""
        if self.target.etcd:
            self.elections["etcdctl lock"].has_lacked_quorum = True

    def hand_out_credentials(self):
        """Gives the hosts the target's present login and certificate. Of the guide's programs, none is restarted."""
        self.installation.copy_credentials()
        for application in self.writer, *self.caches:
            application.restart()

    def restart_kazoo(self):
        """It stops connecting for good when none of the servers' names resolves."""
        self.writer.restart()
        self.caches[1].restart()

    def mark(self):
        """Stands for the writes that have been acknowledged so far."""
        return len(self.writer.acknowledged())

    def check(self, step, sessions_end=False, back_to=None):
        """Raises AssertionError unless the leaders are the same, the caches current and all writes there.

        With sessions_end, any leader will do that leads within a minute of the writer's return. With back_to, a result
        of mark(), later writes may be missing."""
        self._check(step, sessions_end, back_to, RECOVERY_S if sessions_end else PATIENCE)

    def glance(self, step):
        """As check(), but saves the second until each leader's next write."""
        self._check(step, False, None, PATIENCE, writes=0)

    def check_after_stop(self, step):
        """As check() with sessions_end, but also waits for the sessions that clients have given up meanwhile."""
        self._check(step, True, None, RECOVERY_S + self.target.timeout_s)

    def _check(self, step, sessions_end, back_to, patience, writes=1):
        for election in self.elections.values():
            election.ignore_past_writes()
        with self.writer.paused(step, back_to) if self.writer else contextlib.nullcontext() as stored:
            deadline = time.monotonic() + patience
            for application in filter(None, (*self.elections.values(), *self.caches, self.cron, *self.watches)):
                backs_off = sessions_end and self.target.long_outages and isinstance(application, (EtcdLock, EtcdWatch))
                with application.blamed(step):
                    # Between two writes of the leader, a second leader would make one too.
                    application.check(Demand(stored, sessions_end, 2 if sessions_end else writes,
                                             deadline + GRPC_BACKOFF_S * backs_off))

    def hand_over(self, step="the last step"):
        """Restarts each leader, which shows that its standby was still waiting."""
        waits = []
        for election in self.elections.values():
            with election.blamed(step):
                waits.append((election, election.hand_over()))
        for election, has_taken_over in waits:
            with election.blamed(step):
                pandotest.wait_until(has_taken_over, "the standby to lead", PATIENCE, pause=0.1)
        self._check(step + " and a handover", True, None, PATIENCE)


@contextlib.contextmanager
def deployed(t, hosts=3, settings=(), certificate=False, **target):
    """(Deployment, Applications), with three voters, closed access, and TEAM's password in the file TEAM.password.

    Further hosts stay empty. `settings` are lines for ensemble.conf. With `certificate`, the applications log in with
    TEAM.crt of the setup directory instead. Call ensemble.enter() first."""
    with Deployment(t.server_class, hosts) as d:
        voters = list(d)[:3]
        d.run("pando setup prod --etcd --consul " + " ".join(host.host for host in voters))
        with open(d.directory / "ensemble.conf", "a", encoding="utf-8") as conf:
            conf.writelines(line + "\n" for line in settings)
        d.run("pando setup prod")
        d.bootstrap(voters)
        d.run(f"umask 077; pando team add {TEAM} >{TEAM}.password; pando access close")
        pandotest.wait_until(lambda: all(host.metric("zk_pando_access_mode") == 2 for host in voters), "the roles")
        login = {"login": f"{TEAM}:{d.run(f'cat {TEAM}.password').strip()}"}
        if certificate:
            d.run(f"pando cert issue prod {TEAM}; pando access bind {TEAM} x509:CN={TEAM}")
            login = {"cert": d.directory / f"{TEAM}.crt", "key": d.directory / f"{TEAM}.key"}
        target = {"servers": ",".join(host.hosts for host in voters), "ca": d.directory / "ca.crt",
                  "etcd": ",".join(host.host + ":2379" for host in voters), **login, **target}
        with Applications(Target(**target)) as applications:
            yield d, applications
