"""etcdctl manages users and roles, with Debian's etcd as the judge; and grpc-proxy before a closed ensemble."""

import re
import shlex
import tempfile
import types

import pytest

import etcd_cluster
import logins
import pandotest
import web
from command import expect, pando
from programs import Service
from roles import SETTINGS, run_as

pytestmark = [pytest.mark.interop, pytest.mark.gate(stage="address"), pytest.mark.needs("etcd")]

# Who runs each line; the administrator unless it says otherwise.
INSTALLER = """
user add root:secret
user grant-role root root
user add app:first
user add app:again
role add shop
role add shop
role get shop
role get none
role grant-permission shop --prefix readwrite /shop/
role grant-permission shop readwrite flag
role grant-permission shop read flag
role grant-permission none read flag
role add wide
role grant-permission wide --prefix read /app
role grant-permission wide --from-key write x
role get wide
role delete wide
role get shop
user grant-role app none
user grant-role none shop
user grant-role app shop
user get app
user list
auth enable
app:first put /shop/a/b 1
app:first get --prefix /shop/
app:first put /shopping 1
app:first get flag
app:first put flag 1
app:first get --prefix /
user passwd app --interactive=false
app:first get flag
role revoke-permission shop flag
role revoke-permission shop flag
app:second get flag
app:second del /shop/a/b
user revoke-role app shop
user revoke-role app shop
app:second put /shop/a 1
user grant-role app shop
user delete app
user delete app
user add app --no-password
user get app
role delete shop
role get shop
role delete shop
role revoke-permission none flag
user revoke-role none root
user passwd none --interactive=false
role delete root
"""


def etcdctl(server, line, user="root:secret"):
    """Its status, and its output without the client's own log."""
    status, out, err = etcd_cluster.try_etcdctl(server, *(["--user", user] if user else []), *shlex.split(line),
                                                data="second\n")
    return status, out + re.sub(r"(?m)^\{.*\n", "", err)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcd="etcd-server", etcdctl="etcd-client")


def test_an_installer(t):
    with etcd_cluster.pandod(SETTINGS) as ours, etcd_cluster.Etcd(["--bcrypt-cost", "4"]) as real:
        for line in INSTALLER.strip().splitlines():
            words = line.split(" ", 1)[::-1] if line.startswith("app:") else [line]
            t.eq(etcdctl(ours, *words), etcdctl(real, *words), line)
        expect(t, etcdctl(ours, "get flag", None), 1, "user name is empty")
        t.eq(run_as(t, ours.hosts, "access list"), "mode enforce\nrole root\n  rwcd on /etcd\n  bound to user:root\n",
             "the same roles")


def test_a_plain_root_and_a_reader(t):
    """Here root is not the super user, who administers pandod in its place."""
    with etcd_cluster.pandod({logins.SUPER_DIGEST: logins.digest_id("admin:pw")}) as ours, \
            etcd_cluster.Etcd(["--bcrypt-cost", "4"]) as real:
        for line in ("user add root:secret", "user add eye:pw", "role add r", "user grant-role eye r",
                     "role grant-permission r --prefix read /app/", "auth enable", "user get root", "user delete root",
                     "user revoke-role root root"):
            t.eq(etcdctl(ours, line, "admin:pw"), etcdctl(real, line), line)
        for line in "get k", "put k v", "del k", "watch k", "user list":
            t.eq(etcdctl(ours, line, None), etcdctl(real, line, None), "without a login: " + line)
        for line in "lease grant 60", "lease list", "lease timetolive 1":  # which etcd 3.4 still allows
            expect(t, etcdctl(ours, line, None), 2 if line != "lease grant 60" else 1, "user name is empty")
        for server in real, ours:
            a_reader(t, server)


def a_reader(t, server):
    def start(login, *words):
        return Service(etcd_cluster.etcdctl_command(server, "--user", login, *words), env=etcd_cluster.environment())

    own, other = (expect(t, etcdctl(server, "lease grant 600", who), 0).split()[1] for who in ("eye:pw", "root:secret"))
    expect(t, etcdctl(server, "put /app/k v --lease " + other), 0)
    for line, text in (("list", other), ("timetolive --keys " + other, "/app/k"), ("keep-alive --once " + own, "600"),
                       ("revoke " + own, "revoked")):
        expect(t, etcdctl(server, "lease " + line, "eye:pw"), 0, text)
    expect(t, etcdctl(server, "lease revoke " + other, "eye:pw"), 1, "permission denied")
    with start("eye:pw", "elect", "--listen", "/app/e") as observer, start("root:secret", "elect", "/app/e", "alpha"):
        observer.wait_until(lambda: "alpha" in observer.output.lines, "the leader")


def test_its_bounds(t):
    with etcd_cluster.pandod(SETTINGS) as server:
        for line in "user list", "user add eve:pw", "auth enable":
            expect(t, etcdctl(server, line, None), 1, "only the super user")
        with server.client() as c:
            expect(t, etcdctl(server, "auth enable"), 1, "pando access close")
            c.close_session()
        run_as(t, server.hosts, "team add ann")
        expect(t, etcdctl(server, "auth enable"), 1, "pando access close")
        run_as(t, server.hosts, "access close --force")
        ann = "ann:" + run_as(t, server.hosts, "user passwd --generate ann").strip()
        for line in ("auth enable", "user grant-role ann root", "role add r",
                     "role grant-permission r --prefix read ''", "role grant-permission r --prefix write /../"):
            expect(t, etcdctl(server, line), 0)
        t.eq(run_as(t, server.hosts, "access list r"), "role r\n  r on /etcd\n  wcd on /etcd/%2E%2E\n", "grants")
        t.eq(etcdctl(server, "role list"), (0, "ann\nr\nroot\n"), "the roles")
        expect(t, etcdctl(server, "put any 1", ann), 0)
        expect(t, etcdctl(server, "role list", ann), 1, "permission denied")
        for line in "user grant-role ann ann", "role delete ann":
            expect(t, etcdctl(server, line), 1, "outside etcdRoot")
        for line in "user add 'a b:pw'", "role add 'a\nmode off'", "user add token --no-password", "auth disable":
            expect(t, etcdctl(server, line), 1, "pando: ")


def test_proxies(t):
    with tempfile.TemporaryDirectory() as folder:
        for line in "init prod", "issue prod server --member 127.0.0.1", "issue prod proxy --no-cn":
            expect(t, pando("cert", *line.split(), cwd=folder), 0)
        files = {"ssl.%sFile" % key: "%s/prod/%s" % (folder, name)
                 for key, name in (("ca", "ca.crt"), ("cert", "server.crt"), ("key", "server.key"))}
        port = web.Port()
        with etcd_cluster.pandod({**SETTINGS, **files, "etcdTls": "true", "etcdClientAuth": "want"}) as server, \
                Service(["etcd", "grpc-proxy", "start", "--endpoints", "https://" + server.endpoint, "--listen-addr",
                         port.address, "--advertise-client-url", port.address, "--cacert", "ca.crt", "--cert",
                         "proxy.crt", "--key", "proxy.key"], cwd=folder + "/prod",
                        env=etcd_cluster.environment()) as proxy:
            run_as(t, server.hosts, "access close --force")
            shop = "shop:" + run_as(t, server.hosts, "team add shop").strip()
            front = types.SimpleNamespace(endpoints=port.address)
            proxy.wait_until(lambda: etcdctl(front, "put /shop/k v", shop)[0] == 0, "the proxy")
            lease = etcdctl(front, "lease grant 600", shop)[1].split()[1]

            def left():
                return int(re.search(r"remaining\((\d+)", etcdctl(front, "lease timetolive " + lease, shop)[1])[1])

            def renews():
                before = left()
                etcdctl(front, "lease keep-alive --once " + lease, shop)
                return left() > before
            expect(t, etcdctl(front, "put /shop/k v --lease " + lease, shop), 0)
            proxy.wait_until(lambda: not renews() and "grpc-proxy" in server.stderr(), "the remedy in the log")
            proxy.wait_until(lambda: left() < 598, "the lease to run down")
            run_as(t, server.hosts, "access bind shop x509:O=proxy")
            pandotest.wait_until(renews, "a renewal", pause=2)
