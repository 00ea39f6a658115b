"""Patroni with a real PostgreSQL goes through tests/lib/python/drill.py, on each of its three stores. After each fault
its primary is killed, and the replica must take over. --zookeeper, --etcd and --consul are the controls."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

import pytest

import drill
import etcd_cluster
import pandotest
import web
from programs import Service

OPTIONS = {"outage": 20}  # without a quorum
pytestmark = pytest.mark.apps

BIN = next(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), pathlib.Path("/none/initdb")).parent
# PostgreSQL refuses to run as root. Patroni must still read this Python, which may be in root's home.
AS_USER = [] if os.geteuid() else ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups",
                                   "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]


class Patroni(Service):
    def __init__(self, scope, store):
        self.api, self.port = web.Port(), pandotest.free_port()
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="pando-test-"))
        address = "%s:%d" % (web.HOST, self.port)
        (self.folder / "patroni.yml").write_text(json.dumps({
            "scope": scope, "name": "n%d" % self.port, **store,
            "restapi": {"listen": self.api.address, "connect_address": self.api.address},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}, "initdb": ["no-sync"]},
            "postgresql": {"listen": address, "connect_address": address, "bin_dir": str(BIN),
                           "data_dir": str(self.folder / "data"), "basebackup": ["no-sync", {"checkpoint": "fast"}],
                           "authentication": {"superuser": {"username": "postgres"},
                                              "replication": {"username": "replicator"}},
                           "parameters": {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "8MB"}}}))
        if AS_USER:
            shutil.chown(self.folder, "postgres")
        super().__init__([*AS_USER, sys.executable, "-B", "-m", "patroni", "patroni.yml"], cwd=self.folder,
                         env={"HOME": str(self.folder), "PATH": os.defpath})

    def kill(self):
        """With its PostgreSQL, which would outlive it."""
        super().kill()
        pid_file = self.folder / "data/postmaster.pid"
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.kill(abs(int(pid_file.read_text().split()[0])), signal.SIGQUIT)
            pandotest.wait_until(lambda: not pid_file.exists(), "PostgreSQL to end")
        shutil.rmtree(self.folder, ignore_errors=True)

    def is_a(self, role):
        assert self.process.poll() is None, self.output.lines[-5:]
        return self.api.status("/" + role) == 200

    def runs(self, sql):
        return subprocess.run([BIN / "psql", "-X", "-h", web.HOST, "-p", str(self.port), "-U", "postgres", "-c", sql],
                              capture_output=True, check=False).returncode == 0


def store_of(cluster, protocol, login):
    if protocol == "consul":  # without checks, or Consul would end the sessions of an agent that restarts
        return {"consul": {"host": next(iter(cluster)).consul.address, "checks": []}}
    if protocol == "etcd":
        return {"etcd3": {"hosts": cluster.endpoints, **login}}
    return {"zookeeper": {"hosts": cluster.hosts.split(",")}}


def start_pair(stack, scope, store):
    """Returns their check."""
    pair = [stack.enter_context(Patroni(scope, store)) for _ in range(2)]

    def roles():
        return next((order for order in (pair[:], pair[::-1])
                     if order[0].is_a("primary") and order[1].is_a("replica")), None)

    def check(word):
        primary, replica = drill.persist(roles, "a primary and a replica")
        drill.persist(lambda: primary.runs('CREATE TABLE IF NOT EXISTS "%s" (n int)' % word), "a write")
        drill.persist(lambda: replica.runs('TABLE "%s"' % word), "its replication")
        if word == "no-fault":
            return
        primary.kill()
        drill.persist(lambda: replica.is_a("primary") and replica.runs('INSERT INTO "%s" VALUES (1)' % word),
                      "a failover")
        pair[:] = replica, stack.enter_context(Patroni(scope, store))
        drill.persist(roles, "a new replica")
    return check


@pytest.fixture(scope="module")
def drilled(t):
    etcd_cluster.need(**{str(BIN / "initdb"): "postgresql"})
    with drill.start(t) as site, contextlib.ExitStack() as stack:
        login = {}
        if isinstance(site, drill.Pando):  # without one, a single refusal makes it give up on etcd for good
            drill.add_account(t, site)
            login = dict(zip(("username", "password"), drill.LOGIN.split(":"), strict=True))
        yield drill.Drill(site, {"Patroni on " + name: start_pair(stack, name, store_of(site.cluster, name, login))
                                 for name in site.protocols})


@pytest.mark.parametrize("fault", drill.FAULTS + drill.LOST_RIGHTS)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
