"""Who gets a new keyspace, and what strangers and readers cannot do to one."""

import base64
import concurrent.futures
import json
import pathlib
import subprocess

import pytest

import consul_cluster
import etcd_cluster
import logins
import pandotest
import zkwire
from command import expect, pando
from consul_cluster import b64

pytestmark = pytest.mark.needs("etcd")

OWNER, TYPO, READER, SUPER = "root:right", "root:typo", "reader:r", "super:s"
REQUIRED = {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}
NOT_ALLOWED = 7


def identity(login):
    return "digest:" + logins.digest_id(login)


OWNED = {"etcdOwner": identity(OWNER), "consulOwner": identity(OWNER)}


class Server(pandotest.Pandod):
    def __init__(self, settings):
        super().__init__({logins.SUPER_DIGEST: logins.digest_id(SUPER), **settings}, start=False)
        consul_cluster.open_port(etcd_cluster.open_port(self, self.settings), self.settings)
        etcd_cluster.wait_healthy(self.start())
        self.export = pathlib.Path(self.folder, "keys.json")
        self.export.write_text('{"header": {"revision": 50}, "kvs": [{"key": "L2s=", "value": "dg=="}], "count": 1}')

    def etcd(self, login, path, **fields):
        return self.gateway.request("POST", "/v3/" + path, {"Authorization": "Basic " + b64(login.encode())},
                                    json.dumps(fields))

    def kv(self, login, method, path):
        return self.consul.request(method, "/v1/" + path, {"X-Consul-Token": login})

    def run_as(self, login, *words):
        return pando(self, "--auth", "digest:" + login, *words)


# Each way to create a keyspace: its root, and whether it has succeeded for a login.
WAYS = {
    "a put": ("/etcd", lambda s, login: s.etcd(login, "kv/put", key="L2s=").status == 200),
    "a lease": ("/etcd", lambda s, login: s.etcd(login, "lease/grant", TTL=600).status == 200),
    "an import": ("/etcd", lambda s, login: s.run_as(login, "keyspace", "import", "/etcd", s.export)[0] == 0),
    "a session": ("/consul", lambda s, login: s.kv(login, "PUT", "session/create").status == 200),
    "the command": ("/consul", lambda s, login: s.run_as(login, "keyspace", "create", "/consul")[0] == 0),
}


def test_the_setting_decides(t):
    for name, (root, create) in WAYS.items():
        with Server(OWNED) as s:
            t.eq([create(s, TYPO), create(s, SUPER)], [False, True], name + " by a stranger and by the super user")
            t.eq(s.run_as(OWNER, "acl", "get", root), (0, identity(OWNER) + ":cdrwa\n"), "the ACL after " + name)
            pandotest.wait_until(lambda: root + ' admits "digest:root:x"' in s.stderr(), "the owner in the log")
            t.ok(logins.digest_id(OWNER) not in s.word("conf") + s.stderr(), "the hash is not shown")


def test_nobody_wins_by_coming_first(t):
    with Server(REQUIRED) as s:
        t.eq([name for name, (_, create) in WAYS.items() if name != "the command" and create(s, TYPO)], [], "winners")
        t.ok("etcdOwner" in s.etcd(OWNER, "kv/put", key="L2s=").json["message"], "etcd's error")
        t.ok(b"consulOwner" in s.kv(OWNER, "PUT", "kv/k").body, "Consul's error")
        expect(t, s.run_as(OWNER, "keyspace", "create", "/etcd"), 0)
        expect(t, s.run_as(OWNER, "keyspace", "import", "/etcd", s.export), NOT_ALLOWED, "everybody could read")
        expect(t, s.run_as(OWNER, "keyspace", "close", "/etcd"), 0)
        expect(t, s.run_as(OWNER, "keyspace", "import", "/etcd", s.export), 0)
        t.eq([s.etcd(login, "kv/put", key="L2s=").status for login in (OWNER, TYPO)], [200, 403], "once it is closed")
        for owner in "root", "digest:root:hunter2", "world:anyone", "x509:kube":
            done = subprocess.run([s.path, "--check", "--data", s.data, "--set", "etcdOwner=" + owner],
                                  capture_output=True, text=True, check=False)
            t.ok(done.returncode == 1 and "etcdOwner" in done.stderr and "hunter2" not in done.stderr, done.stderr)


def read_only_by_role(s):
    for role, rights, path, login in (("r", "r", "/", READER), ("w", "rwcd", "/etcd/app", OWNER),
                                      ("w", "rwcd", "/consul/app", OWNER)):
        yield s.run_as(SUPER, "access", "grant", role, rights, path)
        yield s.run_as(SUPER, "access", "bind", role, identity(login))
    yield s.run_as(SUPER, "access", "mode", "enforce")


def read_only_by_acl(s):
    for root in "/etcd", "/consul":
        yield s.run_as(SUPER, "keyspace", "close", root, "--acl", "%s:r,%s:cdrw" % (identity(READER), identity(OWNER)))


def test_sessions_need_write_access(t):
    for restrict in read_only_by_role, read_only_by_acl:
        with Server({}) as s:
            s.etcd(OWNER, "kv/put", key="L2s=")
            session = s.kv(OWNER, "PUT", "session/create").json["ID"]
            t.eq({status for status, _ in restrict(s)}, {0}, restrict.__name__)
            for login, status, listed in (READER, 403, 0), (OWNER, 200, 1):
                t.eq([len(s.kv(login, "GET", "session/" + path).json) for path in ("list", "info/" + session)],
                     [listed] * 2, "the sessions that %s sees" % login)
                t.eq([s.kv(login, "PUT", "session/" + path).status
                      for path in ("create", "renew/" + session, "destroy/" + session)], [status] * 3, login)


def test_leases_of_readers(t):
    def statuses(login, lease, *calls, **fields):
        return [s.etcd(login, "lease/" + call, ID=lease, TTL=600, **fields).status for call in calls]

    for restrict in read_only_by_role, read_only_by_acl:
        with Server({}) as s:
            s.kv(OWNER, "PUT", "kv/k")
            t.eq(statuses(OWNER, 7, "grant"), [200], "a writer's lease")
            t.eq({status for status, _ in restrict(s)}, {0}, restrict.__name__)
            pandotest.wait_until(lambda: statuses(READER, 8, "grant") == [200], "a reader's lease")
            t.eq(statuses(TYPO, 8, "leases", "timetolive", "keepalive", "revoke", "grant"), [403] * 5, "a stranger")
            t.eq(s.etcd(READER, "kv/put", key=b64(b"/app/k"), lease=8).status, 403, "a reader's key")
            t.eq(statuses(READER, 8, "leases", "timetolive", "keepalive", "revoke"), [200] * 4, "its own lease")
            t.eq(statuses(READER, 7, "revoke"), [403], "a writer's, even without keys")
            t.eq(s.etcd(OWNER, "kv/put", key=b64(b"/app/k"), lease=7).status, 200, "a writer's key")
            t.eq(statuses(READER, 7, "timetolive", "keepalive", keys=True), [200, 403], "a key that it may read")
            expect(t, s.run_as(SUPER, "acl", "set", "/etcd/app/k=", identity(OWNER) + ":rw"), 0)
            t.eq(statuses(READER, 7, "timetolive", keys=True), [403], "a key that it may not read")
            t.eq(statuses(OWNER, 7, "leases", "timetolive", "keepalive", "revoke", "grant"), [200] * 5, "the writer")


def test_quotas_need_the_admin_right(t):
    with Server({**OWNED, "consulRoot": "/kv/consul"}) as s:
        expect(t, pando(s, "create", "-p", "/kv/other"), 0)
        t.eq(s.kv(OWNER, "PUT", "kv/app/k").status, 200, "a key")
        for path in "/kv", "/kv/consul", "/kv/consul/app":
            limits = "/zookeeper/quota%s/zookeeper_limits" % path
            expect(t, pando(s, "create", "-p", limits, "countHardLimit=1"), NOT_ALLOWED)
            expect(t, s.run_as(OWNER, "quota", "set", "-N", 100, path), 0)
            for words in ("set", limits, "count=1"), ("delete", limits), ("delete", "-r", "/zookeeper/quota/kv"):
                t.ok(pando(s, *words)[0] != 0, "a stranger's %s" % (words,))
            expect(t, pando(s, "get", limits), 0, "countHardLimit=100")
            expect(t, pando(s, "delete", limits.replace("_limits", "_stats")), NOT_ALLOWED)
            expect(t, s.run_as(OWNER, "quota", "delete", path), 0)
        expect(t, pando(s, "quota", "set", "-N", 1, "/kv/other"), 0)


def test_no_quota_lies_in_wait(t):
    with Server({**OWNED, "consulRoot": "/kv/consul"}) as s, s.client() as c:
        for path in "/etcd", "/etcd/app", "/kv":
            limits = "/zookeeper/quota%s/zookeeper_limits" % path
            expect(t, pando(s, "create", path), 0)  # as an ordinary node, for the moment
            expect(t, pando(s, "quota", "set", "-N", 1, path), NOT_ALLOWED)
            expect(t, pando(s, "create", "-p", limits, "countHardLimit=1"), NOT_ALLOWED)
            t.eq(c.err("create", limits, b"countHardLimit=1"), zkwire.NOAUTH, "with ZooKeeper's protocol")
        t.eq([scheme for scheme, _ in c.must("who_am_i")], ["ip"], "its identities afterwards")
        expect(t, s.run_as(SUPER, "quota", "set", "-N", 100, "/kv"), 0)
        expect(t, pando(s, "delete", "-r", "/zookeeper/quota/kv"), NOT_ALLOWED)
        expect(t, pando(s, "create", "-p", "/zookeeper/quota/etcd2/zookeeper_limits", "count=1"), 0)
        expect(t, pando(s, "delete", "-r", "/etcd"), 0)
        t.eq(s.etcd(OWNER, "kv/put", key=b64(b"/app/k")).status, 200, "the owner's first put")


def test_tokens_hide_passwords(t):
    """Those of logins that are no accounts, which race to create the key. The table of callers has the rest."""
    with etcd_cluster.PandoCluster({logins.SUPER_DIGEST: logins.digest_id(SUPER), **OWNED}) as cluster:
        first, *others = cluster

        def token_of(member, login):
            body = json.dumps(dict(zip(("name", "password"), login.split(":"))))
            return member.gateway.request("POST", "/v3/auth/authenticate", body=body).json["token"]

        def put(member, token):
            return member.gateway.request("POST", "/v3/kv/put", {"Authorization": token}, '{"key": "L2s="}').status

        def set_mode(mode):
            expect(t, pando(first, "--auth", "digest:" + SUPER, "user", "mode", mode), 0)
            for member in others:
                expect(t, pando(member, "sync"), 0)

        old = "pando." + b64(OWNER.encode())
        t.eq(put(first, "pando_sealed.AAAA"), 401, "while there is no key")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            tokens = dict(zip((SUPER, OWNER, TYPO), pool.map(token_of, cluster, (SUPER, OWNER, TYPO))))
        t.eq([login for login, token in tokens.items() if login.encode() in base64.b64decode(token.split(".")[1])], [],
             "passwords in tokens")
        sealed = tokens[SUPER]
        altered = sealed[:40] + ("B" if sealed[40:41] == "A" else "A") + sealed[41:]
        for member in cluster:
            t.eq([put(member, token) for token in (*tokens.values(), old, altered)], [200, 200, 403, 200, 401], "puts")
        set_mode("required")
        t.eq([put(others[0], token) for token in tokens.values()], [200, 401, 401], "once accounts are required")
