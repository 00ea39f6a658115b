"""Real clients hold locks through each kind of revocation, connected or cut off. Every lock must pass on, and by then
its holder must have heard LOST, or still be SUSPENDED.

The programs in revoked/ take triples of a server, a credential and a lock. They print the lock's path with HELD, and
then with each state of its connection."""

import contextlib
import pathlib
import sys
import time

import pytest

import consul_cluster
import etcd_cluster
import golang
import jvm
import pandotest
import web
from accounts import client, password, store, token
from command import TOOL
from programs import Service
from proxy import Proxy
from roles import SETTINGS, run_as
from teams import TeamServer
from variants import Variant

HERE = pathlib.Path(__file__).resolve().parent

OPTIONS = {"consul_lock": False}  # Consul's command too
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.interop, pytest.mark.jars),
    Variant("consul", pytest.mark.apps, consul_lock=True),
]

REVOCATIONS = {"ann:old": "user passwd --generate ann", "bob:bob": "user passwd --drop-old bob",
               "cat:cat": "user delete cat", "token:dans": "token revoke dan ci"}


def places(name, hosts, proxy):
    return [(way, credential, "/%s-%s-%s-lock" % (name, credential.split(":")[0], state))
            for way, state in ((hosts, "connected"), (proxy.hosts, "cut")) for credential in REVOCATIONS]


def libraries(folder):
    python = [sys.executable, "-B", HERE / "revoked/holders.py"]
    return [("zookeeper", "curator", jvm.command(HERE / "revoked/Holder.java")),
            ("zookeeper", "go", [golang.build(HERE / "revoked/holder.go", folder)]),
            *((port, name, [*python, name]) for port, name in
              (("zookeeper", "kazoo"), ("zookeeper", "c"), ("etcd", "etcd3"), ("consul", "consul")))]


def commands(t):
    """Each exits when it has lost its lock."""
    job = ["sh", "-c", "while echo; do sleep 1; done"]  # it ends with its pipe
    yield "zookeeper", "pando", lambda hosts, who, path: [
        TOOL, "-s", hosts, "--session", "10s", "--auth", "digest:" + who, "lock", path, "--", *job]
    yield "etcd", "etcdctl", lambda hosts, who, path: [
        "etcdctl", "--endpoints", hosts, "--dial-timeout", "60s", "--user", who, "lock", "--ttl", "10", path]
    if t.options.consul_lock:
        yield "consul", "cli", lambda hosts, who, path: [
            consul_cluster.program(), "lock", "-shell=false", "-http-addr", hosts, "-token", who, path[1:], *job]


def states(program, path):
    return [line.split()[1] for line in list(program.output.lines) if line.startswith(path + " ")]


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcdctl="etcd-client")
    golang.need(HERE / "revoked/holder.go")
    if jvm.missing("curator"):
        pandotest.skip(jvm.missing("curator") + " is missing")


@pytest.fixture(scope="module")
def etcd():
    return web.Port()


@pytest.fixture(scope="module")
def consul():
    return web.Port()


@pytest.fixture(scope="module")
def server(t, consul, etcd):
    settings = {**SETTINGS, "etcdAddress": etcd.address, "consulAddress": consul.address, "maxClientCnxns": 0}
    with t.server(settings) as server:
        yield server


@pytest.fixture(scope="module")
def stack(server):
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture(scope="module")
def ports(consul, etcd, server, stack):
    return {"zookeeper": web.Port(server.port), "etcd": etcd, "consul": consul}


@pytest.fixture
def enter(stack):
    return stack.enter_context


@pytest.mark.slow
def test_standbys_outlast_a_lost_role(t):
    """Their predecessors leave while the role is unbound."""
    s = TeamServer(t)
    with s.server, contextlib.ExitStack() as stack:
        s.run("access close")
        login = s.team("shop")
        standbys, first = {}, []
        with client(s.server, "root:secret") as root:
            for _, name, command in libraries(s.server.folder)[:3]:
                path = "/shop/" + name
                holder = stack.enter_context(Service([*command, s.server.hosts, login, path]))
                holder.wait_until(lambda: "HELD" in states(holder, path), name)
                first += [path + "/" + child for child in root.must("children", path)]
                standbys[path] = stack.enter_context(Service([*command, s.server.hosts, login, path]))
                t.eventually(lambda: first[-1] in s.watched(), "the standby of " + name)
            s.run("access unbind shop user:shop")
            for path in first:
                root.must("delete", path)
            s.run("access bind shop user:shop")
        for path, standby in standbys.items():
            t.ok(standby.wait_until(lambda: "HELD" in states(standby, path), path), path)


def test_holders(t, server, ports, enter):
    def start(command):
        return enter(Service(command, env=consul_cluster.environment()))

    def held():
        time.sleep(0.5)
        return run_as(t, server.hosts, "ephemerals")

    store(server, "user ann 1", password("old"), "user bob 1", password("bob"), password("new"), "user cat 1",
          password("cat"), "user dan 1", token("dans", "ci"))
    proxies = {name: enter(Proxy((web.HOST, port.number))) for name, port in ports.items()}
    listeners, quitters = {}, {}
    for port, name, command in libraries(server.folder):
        own = places(name, ports[port].address, proxies[port])
        program = start([*command, *(word for place in own for word in place)])
        listeners.update({path: program for _, _, path in own})
        program.wait_until(lambda: all("HELD" in states(program, path) for _, _, path in own), name + "'s locks")
    for port, name, command in commands(t):
        quitters.update({one[2]: start(command(*one)) for one in places(name, ports[port].address, proxies[port])})
    left = {*listeners, *quitters}
    pandotest.wait_until(lambda: all(map(held().count, left)), "all locks")

    for proxy in proxies.values():
        proxy.shut()
    for line in REVOCATIONS.values():
        run_as(t, server.hosts, line)
    for proxy in proxies.values():
        proxy.open.set()

    def all_have_passed():
        listing = held()
        for path in [path for path in left if path not in listing]:
            left.remove(path)
            if path in listeners:
                heard = states(listeners[path], path)
                t.ok("LOST" in heard or heard[-1] == "SUSPENDED", "%s passed on after %s" % (path, heard))
        return not left
    with contextlib.suppress(TimeoutError):
        pandotest.wait_until(all_have_passed, "the locks")
    t.eq(sorted(left), [], "locks that never passed on")
    for path, program in quitters.items():
        pandotest.wait_until(lambda: program.process.poll() is not None, "the end of " + path)
