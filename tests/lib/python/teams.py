"""A server with a super user and all ports, and the teams that use it."""

import json

import web
from accounts import basic, client
from consul_cluster import b64
from roles import SETTINGS, run_as
from zkwire import buf, i32

WORD = 1091


class TeamServer:
    def __init__(self, t, more=None):
        self.t, self.etcd, self.consul, self.http = t, web.Port(), web.Port(), web.Port()
        self.server = t.server({**SETTINGS, "etcdAddress": self.etcd.address, "consulAddress": self.consul.address,
                                "httpAddress": self.http.address, **(more or {})})

    def run(self, line, *texts, status=0, who="root:secret"):
        out = run_as(self.t, self.server.hosts, line, status, who and "digest:" + who)
        self.t.ok(all(text in out for text in texts), "%s: %r lacks one of %r" % (line, out, texts))
        return out

    def watched(self):
        """The paths that somebody watches. It needs wchp on the whitelist."""
        with client(self.server, "root:secret") as root:
            root.send_frame(i32(7) + i32(WORD) + buf(b"wchp"))
            return root.recv_frame().decode(errors="replace")

    def team(self, name):
        line, = [one for one in self.run("-o json team add " + name).splitlines() if '"password"' in one]
        return "%s:%s" % (name, json.loads(line)["password"])

    def call(self, path, who, **fields):
        return self.etcd.request("POST", "/v3/" + path, basic(who), json.dumps(fields))

    def writes(self, who, name):
        """Whether each way to write below that prefix works."""
        replies = [self.call("kv/put", who, key=b64(key % name.encode())) for key in (b"/%s/k", b"%s/k")]
        replies += [self.consul.request("PUT", "/v1/kv/%s/k" % name, {"X-Consul-Token": who or ""}),
                    self.http.request("PUT", "/v1/nodes/%s/k" % name, basic(who))]
        return [reply.status < 300 for reply in replies]
