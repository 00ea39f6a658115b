"""Runs HashiCorp's Vault."""

import json
import pathlib

import apps
import web
from programs import Service

# What /v1/sys/health answers.
ACTIVE, STANDBY = 200, 429


class Vault(Service):
    token = ""

    def __init__(self, folder, storage):
        self.api, cluster = web.Port(), web.Port()
        config = pathlib.Path(folder, "%d.json" % self.api.number)
        config.write_text(json.dumps({
            "storage": storage, "disable_mlock": True,
            "listener": {"tcp": {"address": self.api.address, "cluster_address": cluster.address, "tls_disable": True}},
            "api_addr": "http://" + self.api.address, "cluster_addr": "https://" + cluster.address}))
        super().__init__([apps.program("vault"), "server", "-config", config], cwd=folder, env={"HOME": folder})

    def health(self):
        return self.api.status("/v1/sys/health")

    def call(self, method, path, **body):
        reply = self.api.request(method, "/v1/" + path, {"X-Vault-Token": self.token}, json.dumps(body))
        assert reply.status < 300, (path, reply.status, reply.body)
        return reply.body and reply.json

    def unseal(self, keys, health):
        self.wait_until(self.health, "Vault's port")
        self.token = keys["root_token"]
        self.call("PUT", "sys/unseal", key=keys["keys"][0])
        self.wait_until(lambda: self.health() == health, "the health %d" % health)
