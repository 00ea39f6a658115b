"""A listing leaves out the keys that its token may not read. With --consul, a real Consul gives the same answers."""

import contextlib
import json
import tempfile

import pytest

import command
import consul_cluster
import logins
import pandotest
import web
from consul_cluster import Client, index_of

ADMIN, TOKEN = "super:right", "5f0c0000-0000-0000-0000-000000000000"
IDENTITY = "digest:" + logins.digest_id("token:" + TOKEN)
READABLE = ["config/mail.yml", "config/mail/db/url", "config/mail/port"]
HIDDEN = ["config/a", "config/mail,prod/port", "config/mail.yml.old", "config/shop/port"]


def clients(server):
    admin, mail = Client(server.consul.number), Client(server.consul.number)
    admin.token, mail.token = ADMIN, TOKEN
    pandotest.wait_until(lambda: admin.serves() and admin.call("PUT", "kv/" + HIDDEN[0]).status == 200, "a write")
    for key in READABLE + HIDDEN:
        admin.put(key, "1")
    return admin, mail


@contextlib.contextmanager
def real_consul(_):
    with tempfile.TemporaryDirectory() as folder:
        server = consul_cluster.Consul(folder, 0, [pandotest.free_port()], {
            "primary_datacenter": "dc1",
            "acl": {"enabled": True, "default_policy": "deny", "tokens": {"master": ADMIN}}})
        try:
            admin, mail = clients(server)
            rules = 'key_prefix "config/mail/" {policy = "read"} key "config/mail.yml" {policy = "read"}'
            policy = json.dumps({"Name": "mail", "Rules": rules})
            pandotest.wait_until(lambda: admin.call("PUT", "acl/policy", policy).status == 200, "the policy")
            admin.must("PUT", "acl/token", json.dumps({"SecretID": TOKEN, "Policies": [{"Name": "mail"}]}))
            yield admin, mail
        finally:
            server.kill()


@contextlib.contextmanager
def pandod(t, *commands):
    with consul_cluster.pandod({logins.SUPER_DIGEST: logins.digest_id(ADMIN)}) as server:
        both = clients(server)
        for words in commands:
            command.Tool(t, server).must("--auth", "digest:" + ADMIN, *words)
        yield both


def roles(t):
    return pandod(t, *(("access", "grant", "mail", "r", "/consul/config/" + name) for name in ("mail", "mail.yml=")),
                  ("access", "bind", "mail", IDENTITY), ("access", "mode", "enforce"))


def closing(name):
    return "acl", "set", "/consul/" + name, "auth::cdrwa"


def acls(t):
    return pandod(t, *(closing(key + "=") for key in HIDDEN))


def listed(client, prefix):
    reply = client.read(prefix, recurse="")
    return [entry["Key"] for entry in reply.json] if reply.status == 200 else reply.status


@pytest.mark.parametrize("start", [
    pytest.param(real_consul, id="Consul's policies", marks=pytest.mark.when(consul=True)),
    pytest.param(roles, id="roles", marks=pytest.mark.when(consul=False)),
    pytest.param(acls, id="ACLs", marks=pytest.mark.when(consul=False)),
])
def test_listings(t, start):
    with start(t) as (admin, mail):
        for prefix, keys in (("config/mail,default/", 404), ("config/mail,prod/", 404), ("config/mail/", READABLE[1:]),
                             ("config/mail.yml", READABLE[:1]), ("config/mail", READABLE), ("", READABLE)):
            t.eq(listed(mail, prefix), keys, "the prefix " + prefix)
        t.eq(mail.must("GET", "kv/config/", keys="", separator="/"), ["config/mail.yml", "config/mail/"], "names")
        t.eq([one["KV"]["Key"] for one in mail.txn({"Verb": "get-tree", "Key": "config"}).json["Results"]], READABLE,
             "get-tree")
        t.eq(mail.read(HIDDEN[0]).status, 403, "one key")
        index = index_of(mail.read("config/", recurse=""))
        t.eq(mail.read("config/shop/", recurse="", index=index, wait="20ms").status, 404, "a query that waits in vain")
        with mail.socket() as sock:
            sock.sendall(f"GET /v1/kv/config/?recurse&index={index}&token={TOKEN} HTTP/1.0\r\n\r\n".encode())
            admin.put(READABLE[0], "2")
            t.eq([entry["Value"] for entry in web.read_reply(sock).json], ["Mg==", "MQ==", "MQ=="], "one that is woken")


@pytest.mark.when(consul=False)
def test_closed_directories(t):
    with pandod(t, closing("config"), closing("config/mail/db")) as (_, mail):
        t.eq([listed(mail, prefix) for prefix in ("", "config/", "config/ma", "config/mail", "config/mail.yml")],
             [404, 404, 404, ["config/mail/port"], ["config/mail.yml"]], "they hide the names that a prefix lacks")
