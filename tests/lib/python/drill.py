"""One drill for every real client: faults that an operator expects it to survive, after each of which it must work.

    with drill.start(t) as site:                 pando with all its ports, or the real server as the control
        if site.speaks("etcd"):
            ...                                  start a client on site.cluster.endpoints
        yield drill.Drill(site, {"my client": check})

That is a fixture, and the test calls its `survive` with each of FAULTS.

The faults are a rolling restart, a wiped member, a follower whose disk hangs, and 20 seconds without a quorum. On
pando, LOST_RIGHTS also take the right to read from everybody, and give it back. So does a_revoked_password with the
password of clients that use LOGIN.
tests/interop/test_drill.py drills the attached applications and the other libraries and shells, and tests/apps the
larger applications. With --zookeeper, --etcd or --consul, the real server is the control. application.py adds a load,
and takes deployments through a killed leader, a rolling upgrade and a move from ZooKeeper.

A check takes a word that is new each time, and raises unless its client does its job: sees a change, passes a lock on,
fails over. It leaves the client idle for the next fault. All checks run at once, and also before the first fault.
"""

import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import time

import accounts
import consul_cluster
import disks
import etcd_cluster
import roles
import zkwire
from consul_cluster import b64
from ensemble import Ensemble, PandodMember
from pandotest import Pandod, wait_until

PATIENCE = 120
HANG_S = 6  # pando sends the member's clients away after 4
UNREADABLE_S = 2
LOGIN = "drill:the password"


def persist(call, what):
    """Repeats a call that fails or returns nothing, as it may while a member is away."""
    def succeeds():
        with contextlib.suppress(OSError, http.client.HTTPException, zkwire.Closed):
            return call()
    return wait_until(succeeds, what, PATIENCE, pause=0.2)


def _put_znode(member, key, value):
    with member.client() as client:
        done = client.err("set", key, value) == 0 or client.err("create", key, value) == 0
        client.close_session()
        return done


def _put_etcd(member, key, value):
    body = json.dumps({"key": b64(key.encode()), "value": b64(value)})
    return member.gateway.request("POST", "/v3/kv/put", body=body).status == 200


def _put_consul(member, key, value):
    return member.consul.call("PUT", "kv" + key, value).status == 200


class Servers:
    """Three members in `cluster`, and what their operator does to them."""

    protocols = ()

    def __init__(self, cluster, faults=None):
        self.cluster, self.faults = cluster, faults
        self.unseen_steps = []  # what the clients do while they may not read; each takes the fault's word

    def speaks(self, protocol):
        return protocol in self.protocols

    def leader(self):
        return persist(self.cluster.wait_leader, "a leader")

    def followers(self):
        leader = self.leader()
        return [member for member in self.cluster if member is not leader]

    def put(self, protocol, key, value, member=None):
        """The key begins with a slash, which Consul's then lacks."""
        put = {"zookeeper": _put_znode, "etcd": _put_etcd, "consul": _put_consul}[protocol]
        persist(lambda: put(member or self.leader(), key, value.encode()), "a write of " + key)

    def mend(self):
        """Starts the members that do not run, and waits until all serve."""
        self.cluster.mend()

    def wipe(self, member):
        member.wipe()

    @contextlib.contextmanager
    def hung_disk(self, member):
        self.faults.set("sync %s hang" % member.data)
        try:
            yield
        finally:
            self.faults.set("")


class Pando(Servers):
    protocols = ("zookeeper", "etcd", "consul")

    def mend(self):
        self.cluster.mend()
        self.cluster.wait_whole()


class ZooKeeper(Servers):
    protocols = ("zookeeper",)


class GoServers(Servers):
    @contextlib.contextmanager
    def hung_disk(self, member):
        """Go makes its own system calls, which no preloaded library sees."""
        with subprocess.Popen(["strace", "-f", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e",
                               "inject=fsync,fdatasync:delay_enter=%ds" % HANG_S, "-p", str(member.process.pid)],
                              stderr=subprocess.PIPE, text=True) as tracer:
            try:
                said = tracer.stderr.readline()
                assert "attached" in said, said
                yield
            finally:
                tracer.terminate()


class Etcd(GoServers):
    protocols = ("etcd",)

    def wipe(self, member):
        """etcd takes an empty member back only as a new one."""
        leader = self.leader()
        listed = etcd_cluster.etcdctl_json(leader, "member", "list")["members"]
        old = next(one["ID"] for one in listed if one["name"] == member.name)
        for words in ("remove", "%x" % old), ("add", member.name, "--peer-urls", member.peer_url):
            wait_until(lambda: etcd_cluster.try_etcdctl(leader, "member", *words)[0] == 0, words[0], pause=1)
        shutil.rmtree(member.data)
        member.options += ["--initial-cluster-state", "existing"]


class Consul(GoServers):
    protocols = ("consul",)

    def wipe(self, member):
        shutil.rmtree(pathlib.Path(member.data, "raft"))


@contextlib.contextmanager
def start(t, settings=None):
    """The site that the options ask for. The settings are for pando and ZooKeeper, beside a super user's."""
    settings = roles.SETTINGS | (settings or {})
    with contextlib.ExitStack() as stack:
        if t.options.etcd or t.options.consul:
            etcd_cluster.need(strace="strace")
            kind, module = (Etcd, etcd_cluster) if t.options.etcd else (Consul, consul_cluster)
            yield kind(stack.enter_context(module.start(t)))
            return
        faults = disks.Faults(t, stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
        if t.real:
            site = ZooKeeper(stack.enter_context(Ensemble(t.server_class, settings=settings, start=False)), faults)
        else:
            site = Pando(stack.enter_context(etcd_cluster.PandoCluster(settings, start=False)), faults)
            for member in site.cluster:
                consul_cluster.open_port(member, member.own)
        site.cluster.before = faults.prefix()
        site.mend()
        yield site


@contextlib.contextmanager
def _others_write(site, member):
    """At that member, at least once before and after the block."""
    done = threading.Event()

    def write():
        for protocol in site.protocols:
            site.put(protocol, "/other-%d" % time.monotonic_ns(), "x", member)

    def keep_writing():
        while not done.wait(0.2):
            write()

    write()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(keep_writing)
        try:
            yield
        finally:
            done.set()
        writer.result()
    write()


def no_fault(t, site):
    site.mend()


def a_rolling_restart(t, site):
    members = list(site.cluster)
    for member, other in zip(members, members[1:] + members):
        with _others_write(site, other):
            member.terminate()
            site.mend()


def a_killed_leader(t, site):
    site.leader().kill9()
    site.leader()
    site.mend()


def a_rolling_upgrade(t, site):
    """For members that run another release."""
    for member in site.cluster:
        assert member.path != Pandod.path
        member.path = Pandod.path
    a_rolling_restart(t, site)


def a_move_from_zookeeper(t, site):
    """As in docs/start/migrating.md. It needs ensemble.enter(), so that pando gets the same addresses."""
    cluster = site.cluster
    with contextlib.ExitStack() as stack:
        old = [stack.enter_context(member) for member in cluster]
        cluster.real, cluster.kind = False, PandodMember
        cluster.settings["db.autocreate"] = "false"
        cluster.servers = {member.number: PandodMember(cluster, member.number) for member in old}
        for member in old:
            member.signal()
        for member in old:
            member.wait()

        def position(member):
            text = subprocess.check_output([Pandod.path, "--check-zookeeper", member.data], text=True)
            return [int(number, 0) for number in re.search(r"position: epoch (\d+), zxid (\w+)", text).groups()]

        newest = max(old, key=position)
        importer = cluster[newest.number]
        importer.spawn(["--import-zookeeper", newest.data])
        t.eq(importer.wait(), 0, "the import: " + importer.stderr())
        site.mend()


def a_wiped_member(t, site):
    member, other = site.followers()
    with _others_write(site, other):
        member.kill9()
        site.wipe(member)
        site.mend()


def a_follower_whose_disk_hangs(t, site):
    member, other = site.followers()
    with site.hung_disk(member), _others_write(site, other):
        time.sleep(HANG_S)
    site.mend()


def no_quorum(t, site):
    for member in site.leader(), site.followers()[1]:
        member.kill9()
    time.sleep(t.options.outage)
    site.mend()


FAULTS = no_fault, a_rolling_restart, a_wiped_member, a_follower_whose_disk_hangs, no_quorum


def word_of(fault):
    """What the checks are given after that fault."""
    return fault.__name__.replace("_", "-")


def _take_unseen_steps(site, fault):
    site.cluster.wait_whole()
    for step in site.unseen_steps:
        step(word_of(fault))
    time.sleep(UNREADABLE_S)


def a_role_that_loses_a_right(t, site):
    with accounts.client(site.leader(), "root:secret") as root:
        for line in "grant all rwcda /", "bind all world:anyone", "mode enforce", "revoke all r /":
            roles.run_as(t, site.cluster.hosts, "access " + line)
        _take_unseen_steps(site, a_role_that_loses_a_right)
        root.must("delete", "/zookeeper/access")


def acls_that_lose_a_right(t, site):
    def set_acls(path, permissions):
        """Children first, so that no client can list a node before it can read the children."""
        for name in root.call("children", path or "/").value or ():
            if path or name != "zookeeper":
                set_acls(f"{path}/{name}", permissions)
        root.call("set_acl", path or "/", zkwire.acl_world(permissions))  # a contender may have left

    with accounts.client(site.leader(), "root:secret") as root:
        set_acls("", zkwire.ALL & ~zkwire.READ)
        _take_unseen_steps(site, acls_that_lose_a_right)
        set_acls("", zkwire.ALL)


LOST_RIGHTS = a_role_that_loses_a_right, acls_that_lose_a_right


def _with_password(t, site, command):
    name, password = LOGIN.split(":")
    with tempfile.NamedTemporaryFile("w", prefix="pando-test-") as file:
        print(password, file=file, flush=True)
        roles.run_as(t, site.cluster.hosts, f"user {command} --file {file.name} {name}")
    site.cluster.wait_whole()


def add_account(t, site):
    """That of LOGIN."""
    _with_password(t, site, "add")


def a_revoked_password(t, site):
    """It ends the sessions of ZooKeeper's clients, whose nodes stay for their timeout."""
    roles.run_as(t, site.cluster.hosts, "user passwd --generate " + LOGIN.split(":")[0])
    _take_unseen_steps(site, a_revoked_password)
    _with_password(t, site, "passwd")


class Drill:
    """`checks` are by the names of their clients. One that has failed is left out from then on."""

    def __init__(self, site, checks):
        self.site, self.checks = site, dict(checks)

    def survive(self, t, fault):
        if fault in LOST_RIGHTS and not isinstance(self.site, Pando):
            t.skip("ZooKeeper never sends the events that it has withheld, and the others have no anonymous role")
        fault(t, self.site)
        with concurrent.futures.ThreadPoolExecutor(max(len(self.checks), 1)) as pool:
            outcomes = {name: pool.submit(check, word_of(fault)) for name, check in self.checks.items()}
        t.ok(outcomes, "a client is left")
        for name, outcome in outcomes.items():
            if not t.ok(outcome.exception() is None, "%s: %r" % (name, outcome.exception())):
                del self.checks[name]
