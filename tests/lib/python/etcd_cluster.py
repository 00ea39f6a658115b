"""Servers of etcd's API for tests: pandod with its etcd port, or Debian's etcd.

    with etcd_cluster.start(t) as cluster:               three members; with the option --etcd, real ones
        etcdctl(cluster, "put", "/a", "1")
        cluster.kill_leader()

A member has `endpoint`, which is ADDR:PORT, and `gateway`, a web.Port. A cluster has `endpoints`.
"""

import functools
import json
import os
import shutil
import subprocess

import pandotest
import web
from ensemble import Ensemble
from pandotest import wait_until

PATIENCE = 120


def need(**packages):
    """Skips the test unless each program is installed. The values name their packages."""
    for program, package in packages.items():
        if shutil.which(program) is None:
            pandotest.skip("%s is missing; install the package %s" % (program, package))


@functools.cache
def release():
    """(major, minor) of the etcd in the PATH."""
    return tuple(map(int, subprocess.check_output(["etcd", "--version"], text=True).split()[2].split(".")[:2]))


def environment():
    """Without the caller's settings for etcd and for proxies."""
    return {key: value for key, value in os.environ.items()
            if not key.startswith("ETCD") and not key.lower().endswith("_proxy")}


def open_port(server, settings):
    """Gives a pandod that has not started an etcd port, in these settings of its own."""
    server.gateway = web.Port()
    server.endpoint = server.endpoints = settings["etcdAddress"] = server.gateway.address
    return server


def wait_healthy(server):
    wait_until(lambda: server.gateway.status("/health") == 200, "/health of " + server.endpoint, pause=0.05)
    return server


def pandod(settings=None):
    """A standalone pandod with an etcd port."""
    server = pandotest.Pandod(settings, start=False)
    return open_port(server, server.settings).start()


class Etcd(pandotest.Server):
    """Debian's etcd; alone, unless `members` is set before it starts."""

    real = True

    def __init__(self, options=(), start=True):
        self.gateway, self.options = web.Port(), list(options)
        self.endpoint = self.endpoints = self.gateway.address
        self.name, self.peer_url = "m%d" % self.gateway.number, "http://127.0.0.1:%d" % pandotest.free_port()
        self.members = [self]
        super().__init__(port=self.gateway.number, start=start)

    def command(self):
        url = "http://" + self.endpoint
        return ["etcd", "--name", self.name, "--data-dir", self.data, "--logger", "zap", "--log-level", "error",
                "--listen-client-urls", url, "--advertise-client-urls", url,
                "--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url,
                "--initial-cluster", ",".join("%s=%s" % (one.name, one.peer_url) for one in self.members),
                *self.options]

    def ready(self):
        return bool(wait_healthy(self))

    def leads(self):
        status = self.gateway.request("POST", "/v3/maintenance/status", body="{}").json
        return status.get("leader") == status["header"]["member_id"]

    def last_words(self, lines=20):
        return "\n".join(self.stderr().splitlines()[-lines:])


class Cluster:
    """What tests do with either kind of cluster."""

    @property
    def endpoints(self):
        return ",".join(member.endpoint for member in self)

    def kill_leader(self):
        """kill -9. Returns that member when the others have a new leader."""
        leader = self.wait_leader()
        leader.kill9()
        self.wait_leader()
        for member in self.running():
            wait_healthy(member)
        return leader

    def mend(self):
        """Starts the members that do not run, and waits until all serve."""
        for member in self:
            if member.process is None:
                member.spawn()
        for member in self:
            wait_healthy(member)
        return self.wait_leader()


class PandoCluster(Cluster, Ensemble):
    def __init__(self, settings=None, start=True):
        super().__init__(pandotest.Pandod, settings=settings, start=False, wired=False)  # the ports are on loopback
        for member in self:
            open_port(member, member.own)
        self.settings["etcdAdvertise"] = ",".join("%d=%s" % (one.number, one.endpoint) for one in self)
        if start:
            try:
                self.mend()
            except BaseException:
                self.close()
                raise


class EtcdCluster(Cluster):
    real = True

    def __init__(self, options=(), members=None):
        self.members = members or [Etcd(options, start=False) for _ in range(3)]
        for member in self:
            member.members = self.members
        try:
            self.mend()
        except BaseException:
            self.__exit__()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for member in self:
            member.close()

    def __iter__(self):
        return iter(self.members)

    def running(self):
        return [member for member in self if member.process is not None]

    def wait_leader(self):
        return wait_until(lambda: next(filter(Etcd.leads, self.running()), None), "a leader", pause=0.05)


def start(t):
    """Three members of the kind that the test's options ask for."""
    return EtcdCluster() if t.options.etcd else PandoCluster()


def etcdctl_command(servers, *words):
    """For a cluster, or for one member."""
    return ["etcdctl", "--endpoints", servers.endpoints, "--dial-timeout", "%ds" % PATIENCE,
            "--command-timeout", "%ds" % PATIENCE, *map(str, words)]


def try_etcdctl(servers, *words, data=""):
    """(exit status, standard output, standard error)"""
    done = subprocess.run(etcdctl_command(servers, *words), input=data, capture_output=True, text=True,
                          env=environment(), timeout=2 * PATIENCE, check=False)
    return done.returncode, done.stdout, done.stderr


def etcdctl(servers, *words, data=""):
    """The standard output of a command that must succeed."""
    status, out, err = try_etcdctl(servers, *words, data=data)
    assert status == 0, "etcdctl %r: status %d: %s" % (words, status, err)
    return out


def etcdctl_json(servers, *words):
    return json.loads(etcdctl(servers, "-w", "json", *words))
