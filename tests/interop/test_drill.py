"""The client libraries and shells of all three protocols go through tests/lib/python/drill.py together. With
--zookeeper, --etcd or --consul, that server's clients do so on real members.

The programs in drill/ take the servers, a key and perhaps a lock. They print "saw VALUE" when the key changes. A line
of input has them wait for the lock and print "holding", and the next one has them release it. They print
"starting again" if their library has given up. LOGIN is empty or NAME:PASSWORD, and SESSION_SECONDS their timeout."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile

import pytest

import attached
import built
import drill
import etcd_cluster
import golang
import jvm
import pandotest
from consul_cluster import b64
from programs import Service
from variants import Variant

HERE = pathlib.Path(__file__).resolve().parent

OPTIONS = {"outage": 20, "logs_in": False, "session_s": 120}  # the outage is of the quorum
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("full", pytest.mark.apps),
    Variant("plain", pytest.mark.long, pytest.mark.interop, outage=6.0),
    Variant("login", pytest.mark.apps, outage=6.0, logs_in=True, session_s=40),
    Variant("etcd", pytest.mark.apps, etcd=True),
    Variant("consul", pytest.mark.apps, consul=True),
    Variant("zookeeper", pytest.mark.apps, zookeeper=True),
]
ZK_WATCHER = built.target("tests/interop/zk_watcher")

PASSWORD_WORD = drill.word_of(drill.a_revoked_password)
RIGHTS_WORDS = [*map(drill.word_of, drill.LOST_RIGHTS), PASSWORD_WORD]
PYTHON = [sys.executable, "-B", HERE / "drill/clients.py"]


class Program(Service):
    def __init__(self, command, **variables):
        environment = {key: value for key, value in etcd_cluster.environment().items() if not key.startswith("CONSUL")}
        super().__init__(command, stdin=subprocess.PIPE, env=environment | variables, bufsize=0)

    def tell(self, line=""):
        self.process.stdin.write(line.encode() + b"\n")

    def count(self, text):
        assert self.process.poll() is None, "it has ended: %r" % self.output.lines[-3:]
        return sum(text in line for line in self.output.lines)

    def wait_for(self, text, count=1):
        drill.persist(lambda: self.count(text) >= count, repr(text))


class Clients:
    """Each public method starts programs, and returns their check."""

    def __init__(self, site, stack, protocol, options):
        self.site, self.stack, self.protocol = site, stack, protocol
        self.login, self.session_s = drill.LOGIN if options.logs_in else "", options.session_s
        # After which a library may give up: ZooKeeper's only with its session.
        self.excuses = [PASSWORD_WORD] if protocol == "zookeeper" else RIGHTS_WORDS
        self.unseen = {}  # the value that each key got while its watchers could not read it

    def _start(self, command):
        return self.stack.enter_context(Program(command, LOGIN=self.login, SESSION_SECONDS=str(self.session_s)))

    def _ask_etcd(self, call, **keys):
        body = json.dumps({name: b64(key.encode()) for name, key in keys.items()})
        return self.site.leader().gateway.request("POST", "/v3/kv/" + call, body=body).json

    def _wait_queued(self, lock):
        """Clients do not repeat the write that queues them, so no fault may meet it. Consul's locks have no queue."""
        def contenders():
            if self.protocol == "etcd":
                return int(self._ask_etcd("range", key=lock + "/", range_end=lock + "0").get("count", 0))
            with self.site.leader().client() as client:
                return len(client.must("children", lock))
        if self.protocol != "consul":
            drill.persist(lambda: contenders() == 2, "a waiter")

    def _show(self, key, word, programs):
        """One write is enough, except at first, when a program may not be watching yet."""
        def is_watching():
            self.site.put(self.protocol, key, "hello")
            return all(program.count("hello") for program in programs)
        if not programs[0].count("hello"):
            drill.persist(is_watching, "the watches")
        if unseen := self.unseen.pop(key, None):
            for program in programs:
                program.wait_for(unseen)
        self.site.put(self.protocol, key, word)
        for program in programs:
            program.wait_for(word)
        if self.protocol == "etcd":  # an absent key leaves a member least to resume a watch from
            self._ask_etcd("deleterange", key=key)

    def _add_key(self, key):
        def change(word):
            self.unseen[key] = word.upper()
            self.site.put(self.protocol, key, self.unseen[key])
        self.site.put(self.protocol, key, "first")
        self.site.unseen_steps.append(change)

    def watcher(self, key, command):
        self._add_key(key)
        program = self._start([*command, key])

        def check(word):
            self._show(key, word, [program])
            assert word in self.excuses or not program.count("starting again"), "it has given up"
        return check

    def contenders(self, key, command):
        lock = "/lock-" + key[1:]
        self._add_key(key)
        pair = [self._start([*command, key, lock]) for _ in range(2)]
        turns = dict(zip(pair, (1, 0)))
        pair[0].tell()
        pair[0].wait_for("holding")
        pair[1].tell()
        released_at = []

        def release(word):
            assert pair[1].count("holding") == turns[pair[1]], "the lock has two holders"
            pair[0].tell()
            released_at.append(word)
        self.site.unseen_steps.append(release)

        def check(word):
            holder, waiter = pair
            self._show(key, word, pair)
            assert word in self.excuses or not any(one.count("starting again") for one in pair), "it has given up"
            if word not in released_at:
                release(word)
            turns[waiter] += 1
            waiter.wait_for("holding", turns[waiter])
            holder.tell()
            self._wait_queued(lock)
            pair.reverse()
        return check

    def zkcli(self):
        shell = self._start(jvm.zkcli("-server", self.site.cluster.hosts, "-timeout", 1000 * self.session_s))

        def log_in():
            if self.login:
                shell.tell(f"addauth digest '{self.login}'")

        def watch(path):
            self.site.put(self.protocol, path, "watching " + path)
            shell.tell("get -w " + path)
            shell.wait_for("watching " + path)
            return path
        log_in()
        watched = [watch("/zkcli")]

        def change(word):
            self.site.put(self.protocol, watched[-1], word)
        self.site.unseen_steps.append(change)

        def check(word):
            if word not in RIGHTS_WORDS:
                change(word)
            if word == PASSWORD_WORD:
                shell.wait_for("state:Expired")
                shell.tell("connect")
                log_in()
            else:
                shell.wait_for("NodeDataChanged path:" + watched[-1])
            watched.append(watch("/zkcli-" + word))
        return check


def zookeeper_checks(clients, cluster, folder):
    return {"go-zookeeper": clients.contenders(
                "/go", [golang.build(HERE / "drill/go_zookeeper.go", folder), cluster.hosts]),
            "libzookeeper_mt": clients.watcher("/c", [ZK_WATCHER, cluster.hosts]),
            "zkCli": clients.zkcli()}


def etcd_checks(clients, cluster, folder):
    return {"clientv3": clients.contenders(
                "/clientv3", [golang.build(HERE / "drill/clientv3.go", folder), cluster.endpoints]),
            **{"python-etcd3 at member %d" % n: clients.watcher("/py%d" % n, [*PYTHON, "etcd3", member.endpoint])
               for n, member in enumerate(cluster, 1)}}


def consul_checks(clients, cluster, folder):
    return {"py-consul at member %d" % n:
            clients.contenders("/py%d" % n, [*PYTHON, "consul", member.consul.address])
            for n, member in enumerate(cluster, 1)}


def attached_checks(site, stack, options):
    target = attached.Target(site.cluster.hosts if site.speaks("zookeeper") else None,
                             site.cluster.endpoints if site.speaks("etcd") else None,
                             login=drill.LOGIN if options.logs_in else None, timeout_s=options.session_s)
    if not target.servers and not target.etcd:
        return {}
    apps = stack.enter_context(attached.Applications(target))

    def check(word):
        if word == PASSWORD_WORD:  # kazoo and Curator stop for good when a login is refused
            apps.hand_out_credentials()
        # A leader exits when its fence cannot be read, so any leader will do.
        apps.check(word, sessions_end=word in RIGHTS_WORDS)
        # etcd also ends the watch in a restart.
        may_end = word in ("no-quorum", *RIGHTS_WORDS) or isinstance(site, drill.Etcd)
        assert may_end or not apps.watch_restarts(), "etcdctl watch ended"
        apps.hand_over(word)
    return {"the attached applications": check}


@pytest.fixture(scope="module")
def drilled(t):
    attached.need()
    golang.need(HERE / "drill/clientv3.go", HERE / "drill/go_zookeeper.go")
    if not os.path.exists(ZK_WATCHER):
        pandotest.skip("the drill needs the package libzookeeper-mt-dev")
    makers = {"zookeeper": zookeeper_checks, "etcd": etcd_checks, "consul": consul_checks}
    with (drill.start(t) as site, tempfile.TemporaryDirectory() as folder,
          contextlib.ExitStack() as stack):
        if t.options.logs_in:
            drill.add_account(t, site)
        checks = attached_checks(site, stack, t.options)
        for protocol in site.protocols:
            checks.update(makers[protocol](Clients(site, stack, protocol, t.options), site.cluster, folder))
        yield drill.Drill(site, checks)


@pytest.mark.parametrize("fault", drill.FAULTS)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)


@pytest.mark.parametrize("fault", drill.LOST_RIGHTS)
def test_lost_right(t, drilled, fault):
    """Meanwhile each key changes, and each holder releases its lock."""
    drilled.survive(t, fault)


@pytest.mark.when(logs_in=True)
def test_lost_password(t, drilled):
    """The same. Only the attached writer and caches, which have no supervisor, are restarted by hand."""
    drilled.survive(t, drill.a_revoked_password)
