"""Servers of Consul's KV API for tests: pandod with its Consul port, or conda-forge's Consul.

A member has `consul`, a Client. A cluster of either kind has three members.
"""

import base64
import json
import os
import pathlib
import shutil
import tempfile
import urllib.parse

import apps
import pandotest
import web
from ensemble import Ensemble
from pandotest import wait_until
from programs import Service

PATIENCE = 120


def program():
    return apps.directory("consul") / "bin" / "consul"


def environment(member=None):
    """Without the caller's settings for Consul and for proxies. Consul's programs then call nobody but the member."""
    kept = {key: value for key, value in os.environ.items()
            if not key.startswith("CONSUL") and not key.lower().endswith("_proxy")}
    return {**kept, "CHECKPOINT_DISABLE": "1", **({"CONSUL_HTTP_ADDR": member.consul.address} if member else {})}


def b64(value):
    return base64.b64encode(value).decode()


class Client(web.Port):
    """Keyword arguments are the query's parameters."""

    token = None

    def call(self, method, path, body=None, **query):
        target = "/v1/" + urllib.parse.quote(path) + ("?" + urllib.parse.urlencode(query) if query else "")
        return self.request(method, target, {"X-Consul-Token": self.token} if self.token else None, body)

    def must(self, method, path, body=None, **query):
        reply = self.call(method, path, body, **query)
        assert reply.status == 200, (method, path, query, reply.status, reply.body)
        return reply.json

    def put(self, key, value=b"", **query):
        return self.must("PUT", "kv/" + key, value, **query)

    def read(self, key, **query):
        return self.call("GET", "kv/" + key, **query)

    def entry(self, key):
        reply = self.read(key)
        assert reply.status in (200, 404), (key, reply.status, reply.body)
        return reply.json[0] if reply.status == 200 else None

    def session(self, **fields):
        return self.must("PUT", "session/create", json.dumps(fields))["ID"]

    def txn(self, *operations, **query):
        return self.call("PUT", "txn", json.dumps([{"KV": operation} for operation in operations]), **query)

    def serves(self):
        return self.status("/v1/kv/?keys&consistent") in (200, 403)


def index_of(reply):
    return int(reply.headers["X-Consul-Index"])


def open_port(server, settings):
    server.consul = Client(patience=PATIENCE)
    settings["consulAddress"] = server.consul.address
    return server


def wait_serving(members):
    for member in members:
        wait_until(member.consul.serves, "Consul's API at " + member.consul.address, PATIENCE, pause=0.05)


def pandod(settings=None):
    """A standalone pandod with a Consul port."""
    server = pandotest.Pandod(settings, start=False)
    wait_serving([open_port(server, server.settings).start()])
    return server


class Consul(Service):
    def __init__(self, folder, number, serf_ports, more=None):
        self.consul, self.rpc_port = Client(patience=PATIENCE), pandotest.free_port()
        settings = {"server": True, "bootstrap_expect": len(serf_ports), "node_name": "n%d" % number,
                    "data_dir": os.path.join(folder, "n%d" % number), "bind_addr": web.HOST, "log_level": "err",
                    "disable_update_check": True, "disable_host_node_id": True, "retry_interval": "1s",
                    "retry_join": ["%s:%d" % (web.HOST, port) for port in serf_ports],
                    "performance": {"raft_multiplier": 1}, "limits": {"http_max_conns_per_client": 5000},
                    "ports": {"http": self.consul.number, "server": self.rpc_port, "serf_lan": serf_ports[number],
                              "serf_wan": -1, "dns": -1}, **(more or {})}
        config = pathlib.Path(folder, "n%d.json" % number)
        config.write_text(json.dumps(settings))
        self.data, self.command = settings["data_dir"], [program(), "agent", "-config-file", config]
        self.spawn()

    def spawn(self):
        super().__init__(self.command, env=environment())

    def terminate(self):
        self.process.terminate()
        return self.process.wait(PATIENCE)

    def kill9(self):
        self.kill()


class Cluster:
    """What tests do with either kind of cluster."""

    def follower(self):
        leader = self.wait_leader()
        return next(member for member in self.running() if member is not leader)

    def kill_leader(self):
        """kill -9. Returns when the others serve again."""
        self.wait_leader().kill9()
        self.wait_leader()
        wait_serving(self.running())

    def wait_ready(self):
        try:
            wait_serving(self)
        except BaseException:
            self.__exit__(None)
            raise


class PandoCluster(Cluster, Ensemble):
    def __init__(self, settings=None):
        super().__init__(pandotest.Pandod, settings=settings, start=False)
        for member in self:
            open_port(member, member.own).spawn()
        self.wait_ready()


class ConsulCluster(Cluster):
    real = True

    def __init__(self, count=3):
        self.folder = tempfile.mkdtemp(prefix="pando-test-")
        ports = [pandotest.free_port() for _ in range(count)]
        self.members = [Consul(self.folder, number, ports) for number in range(count)]
        self.wait_ready()
        # Until its node is registered, a server cannot create sessions.
        for number, member in enumerate(self):
            wait_until(lambda: member.consul.call("GET", "health/node/n%d" % number).body.count(b"passing"),
                       "its registration", PATIENCE, pause=0.1)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for member in self:
            member.kill()
        shutil.rmtree(self.folder)

    def __iter__(self):
        return iter(self.members)

    def running(self):
        return [member for member in self if member.process.poll() is None]

    def mend(self):
        """Starts the members that do not run, and waits until all serve."""
        for member in set(self) - set(self.running()):
            member.spawn()
        wait_serving(self)

    def wait_leader(self):
        def leads(member):
            return member.consul.must("GET", "status/leader") == "%s:%d" % (web.HOST, member.rpc_port)
        return wait_until(lambda: next(filter(leads, self.running()), None), "a leader", PATIENCE, pause=0.1)


def start(t):
    """Three members of the kind that the test's options ask for."""
    return ConsulCluster() if t.options.consul else PandoCluster()
