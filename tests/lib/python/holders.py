"""Lock holders on every port, which work out from replies alone how long they may rely on their locks."""

import base64
import http.client
import json
import random
import threading
import time

import web
import zkwire
from roaming import Expired, Lost, Roamer

PORTS = {"httpAddress": 8181, "etcdAddress": 2379, "consulAddress": 8500}
TROUBLE = OSError, http.client.HTTPException, Lost, Expired


class Holder(threading.Thread):
    """Takes a lock at `first` after `delay`, and renews it four times in a timeout, at any of `members` if it must.
    The lock is held while the node `path` exists. A holder whose lease runs out stops for good."""

    timeouts = 1  # after so many without contact, the server should release the lock

    def __init__(self, name, timeout, first, members, delay):
        super().__init__(name=name, daemon=True)
        self.timeout, self.member, self.members, self.delay = timeout, first, members, delay
        self.dice = random.Random(name)
        self.dead = threading.Event()
        self.path = self.trusts_until = self.spoke = self.released = None

    def run(self):
        self.dead.wait(self.delay)
        self.spoke = time.monotonic()
        self.trusts_until = self.spoke + 0.99 * self.timeout
        self.path = self.acquire()
        pause = self.timeout / 4
        while not self.dead.wait(pause) and time.monotonic() < self.trusts_until:
            sent = time.monotonic()
            try:
                self.renew()
                if time.monotonic() < self.trusts_until:
                    self.trusts_until, pause = sent + 0.99 * self.timeout, self.timeout / 4
            except TROUBLE:
                self.member = self.dice.choice([m for m in self.members if m is not self.member] or self.members)
                pause = 0.2
            self.spoke = time.monotonic()

    def request(self, key, method, path, body=None, headers=None):
        port = web.Port(PORTS[key], host=self.member.host, patience=self.timeout / 6)
        reply = port.request(method, path, headers, body and json.dumps(body))
        if reply.status >= 300:
            raise Lost(reply.body)
        return reply.json


class ZooKeeperHolder(Holder):
    """Its death closes no connection, as when its host loses power."""

    def acquire(self):
        self.roamer = Roamer([self.member.address], int(self.timeout * 1000), self.timeout / 6)
        return self.roamer.call(("create", "/locks/" + self.name, b"", zkwire.OPEN_ACL, zkwire.EPHEMERAL))[0].value

    def renew(self):
        if self.roamer.at != self.member.address:
            self.roamer.drop()
        self.roamer.addresses = [self.member.address]
        self.roamer.connect(patience=0)
        self.roamer.call(("ping",))


class HttpHolder(Holder):
    def acquire(self):
        reply = self.request("httpAddress", "POST", "/v1/session", {"ttl": "%ds" % self.timeout})
        self.headers = {"Pando-Session": reply["token"]}
        return self.request("httpAddress", "PUT", "/v1/locks/" + self.name, self.name, self.headers)["node"]

    def renew(self):
        self.request("httpAddress", "PUT", "/v1/session", None, self.headers)


class OneCallHolder(Holder):
    """Each reply must promise at least the time for which a holder relies on it."""

    def acquire(self):
        self.url = "/v1/locks/%s?ttl=%ds" % (self.name, self.timeout)
        reply = self.checked(self.request("httpAddress", "PUT", self.url, self.name))
        self.headers = {"Pando-Lock": reply["token"]}
        return reply["node"]

    def renew(self):
        self.checked(self.request("httpAddress", "PUT", self.url, None, self.headers))

    def checked(self, reply):
        assert reply["safeMs"] >= self.timeout * 1000, reply
        return reply


class EtcdHolder(Holder):
    def acquire(self):
        self.lease = self.request("etcdAddress", "POST", "/v3/lease/grant", {"TTL": self.timeout})["ID"]
        key = base64.b64encode(b"/" + self.name.encode()).decode()
        self.request("etcdAddress", "POST", "/v3/kv/put", {"key": key, "lease": self.lease})
        return "/etcd/%s=" % self.name

    def renew(self):
        reply = self.request("etcdAddress", "POST", "/v3/lease/keepalive", {"ID": self.lease})
        if int(reply.get("result", {}).get("TTL", 0)) <= 0:
            raise Lost(reply)


class ConsulHolder(Holder):
    timeouts = 2

    def acquire(self):
        session = {"TTL": "%ds" % self.timeout, "Behavior": "delete"}
        self.session = self.request("consulAddress", "PUT", "/v1/session/create", session)["ID"]
        assert self.request("consulAddress", "PUT", "/v1/kv/%s?acquire=%s" % (self.name, self.session))
        return "/consul/%s=" % self.name

    def renew(self):
        self.request("consulAddress", "PUT", "/v1/session/renew/" + self.session)
