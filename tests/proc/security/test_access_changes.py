"""A change of accounts or roles has the effect that was asked for, or says what stands in its way."""

import pathlib
import re
import tempfile

import pytest

import pki
from accounts import basic, client, password, store, token
from consul_cluster import b64
from logins import digest_id
from teams import TeamServer
from zkwire import NOAUTH, NODEEXISTS, OK

pytestmark = pytest.mark.needs("etcd")

ROOT, NO_PASSWORD = "root:secret", {"no_password": True}


def file_with(s, text):
    path = pathlib.Path(s.server.folder, "secret")
    path.write_text(text, encoding="utf-8")
    return path


def test_an_unchanged_password(t):
    s = TeamServer(t)
    with s.server:
        store(s.server, "user ann 1", password("old"), password("new"), token("x" * 20, "ci"))
        old, new = client(s.server, "ann:old"), client(s.server, "ann:new")
        for secret in "new", "old", "new":
            s.run("user passwd --keep-old ann -f %s" % file_with(s, secret))
        t.eq([c.err("get", "/") for c in (old, new)], [OK, OK], "a repeated rotation")
        s.run("user passwd ann -f %s" % file_with(s, "new"))
        t.ok(old.silent_end(), "the other password is revoked")
        before = s.run("stat /zookeeper/accounts")
        for line in "passwd ann -f %s" % file_with(s, "\ufeffnew\r\n"), "passwd --drop-old ann", "mode required":
            t.eq(s.run("user " + line), "", line)
        t.eq(s.run("stat /zookeeper/accounts"), before, "nothing was written")
        t.eq(s.call("auth/user/changepw", ROOT, name="ann", password="new").status, 200, "through etcd's port")
        t.eq(new.err("create", "/still-here"), OK, "the session goes on")


def test_invisible_characters(t):
    s = TeamServer(t)
    with s.server:
        store(s.server, "user ann 1", password("pw "))
        s.run("user passwd ann -f %s" % file_with(s, "pw "), "with a blank")
        for form in "%s \n", "\t%s", "%s\xa0":
            s.run("token import ann ci -f %s" % file_with(s, form % ("x" * 20)), "remove that", status=2)
        s.run("token import ann ci -f %s" % file_with(s, "\ufeff" + "x" * 20))
        s.run("whoami", "ann", who="token:" + "x" * 20)


def grant(s, role, key, end):
    return s.call("auth/role/grant", ROOT, name=role,
                  perm={"permType": "READWRITE", "key": b64(key), "range_end": b64(end)})


def test_closed_keys_in_every_mode(t):
    s = TeamServer(t)
    with s.server:
        s.run("access close")
        shop, other = s.team("shop"), s.team("other")
        s.writes(shop, "shop")
        lease = s.call("lease/grant", shop, TTL=600).json["ID"]
        # The other team has the lease's first and last keys, but not the one between.
        shared = s.call("lease/grant", ROOT, TTL=600).json["ID"]
        for key in b"/other/a", b"/shop/b", b"other/c":
            s.call("kv/put", ROOT, key=b64(key), lease=shared)
        for mode in "enforce", "dry-run", "off":
            t.eq(s.run("access mode " + mode), "", "nobody is shut out")
            for who in shop, other, None:
                c = client(s.server, who) if who else s.server.client()
                c.err("add_watch", "/consul/shop", 1)
                s.run("set /consul/shop/k= new")
                revision = s.call("kv/put", shop, key=b64(b"/shop/k"), lease=lease).json["header"]["revision"]
                keys = {"key": b64(b"/shop/"), "range_end": b64(b"/shop0")}
                can = {"renew": b'"TTL"' in s.call("lease/keepalive", who, ID=lease).body,
                       "write": any(s.writes(who, "shop")[:3]),
                       "list": b"shop/k" in s.consul.get("/v1/kv/?keys", basic(who)).body,
                       "range": s.call("kv/range", who, **keys).status == 200,
                       "past": s.call("kv/range", who, revision=revision, **keys).status == 200,
                       "delete": s.call("kv/deleterange", who, key=b64(b"shop/"), range_end=b64(b"shop0")).status < 300,
                       "get": c.err("get", "/consul/shop/k=") == OK,
                       "watch": bool(c.take_events()),
                       "ancestor": c.err("create", "/etcd/~/shop") != NOAUTH}
                t.eq(can, dict.fromkeys(can, who == shop), "%s in the mode %s" % (who, mode))
                s.run("log /consul/shop/k=", status=0 if who == shop else 7, who=who)
            t.eq(client(s.server, shop).err("create", "/etcd/~"), NODEEXISTS, "a client makes sure of its path")
            t.eq(s.call("kv/put", other, key=b64(b"/other/d"), lease=shared).status, 403, "another's lease")


def test_ranges_on_other_ports(t):
    s = TeamServer(t)
    with s.server:
        s.run("access close")
        ann = "ann:" + s.run("user add -g ann").strip()
        s.run("access bind r user:ann")
        t.eq([grant(s, "r", *keys).status for keys in ((b"/api", b"/apj"), (b"# \n", b"$"))], [200] * 2, "grants")
        listed = s.run("access list", "rwcd on the keys [/api, /apj) of /etcd", "[%23%20%0A, $)")
        t.eq(s.run("access load %s" % file_with(s, s.run("get /zookeeper/access"))), "", "the policy's own text")
        s.server.restart()
        t.eq(s.run("access list"), listed, "the same roles")
        lease = s.call("lease/grant", ann, TTL=600).json["ID"]
        for who, key in (ann, b"/apisix/a"), (ann, b"/api"), (ann, b"#a"), (ROOT, b"/ap/i"):
            t.eq(s.call("kv/put", who, key=b64(key), lease=lease).status, 200, key)
        c = client(s.server, ann)
        for path, reads in {"/apisix": 1, "/apisix/a=": 1, "/api=": 1, "": 0, "/ap": 0, "/~": 0, "/%leases": 0}.items():
            t.eq(c.err("get", "/etcd" + path), OK if reads else NOAUTH, path)
            s.run("access test -r r user:ann /etcd" + path, status=0 if reads else 7)
        t.eq([c.err("exists", path) for path in ("/etcd", "/etcd/~", "/etcd/ap")], [OK, OK, NOAUTH], "lookups")
        for line in "r b a /etcd", "m a b /etcd", "r a %0 /etcd", "r a b", "r a b /":
            s.run("access load %s" % file_with(s, "mode off\nrange r " + line), "line 2", status=2)


def test_common_names(t):
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        s = TeamServer(t, {**ca.settings(ca.member("server")), "etcdTls": "true", "etcdClientAuth": "want",
                           "consulTls": "true", "consulClientAuth": "want"})
        with s.server:
            s.run("access close")
            s.etcd.context = ca.context()
            s.call("auth/user/add", ROOT, name="app", options=NO_PASSWORD)
            for line in ("user add --no-password old", "access grant r all /", "access bind r user:app",
                         "access bind r user:old"):
                s.run(line)
            s.run("user list", "user:app  no password, certificate")
            s.server.restart()
            for number, subject in enumerate(("/CN=app", "/CN=old", "/CN=app/CN=x", "/CN=app,x")):
                s.etcd.context = s.consul.context = ca.context(ca.client("c%d" % number, subject=subject))
                t.eq(s.writes(None, "a")[:3], [subject == "/CN=app"] * 2 + [False], subject)


def test_the_super_users_name(t):
    s = TeamServer(t)
    with s.server:
        t.ok(b"superDigest" in s.call("auth/user/add", ROOT, name="root", password="other").body, "etcd's port")
        s.run("user add -g root", "superDigest")
        s.run("user passwd -g root", "superDigest", status=1)
        s.run("user delete root", "stays valid")


def test_computed_acls(t):
    s = TeamServer(t)
    with s.server:
        old = s.team("solr")
        s.run("access close")
        client(s.server, old).must("create", "/solr/own", b"", [(31, "digest", digest_id(old))])
        s.run("access test user:solr /solr/own", "read     depends", digest_id(old))
        refusal = s.run("user passwd -g --keep-old solr", "/solr/own", "nothing was changed", status=1)
        s.run(re.search("`pando (.*?)`", refusal)[1])
        s.run("access test -r rw user:solr /solr/own")
        new = "solr:" + s.run("user passwd -g --keep-old solr").strip()
        t.eq([client(s.server, who).err("set", "/solr/own", b"") for who in (old, new)], [OK, OK], "both passwords")
        s.run("access bind solr digest:" + digest_id(new))
        s.run("user passwd -g solr", "user map solr digest:" + digest_id(new))
        s.run("user passwd -g --keep-old --force solr")


def test_who_is_shut_out(t):
    s = TeamServer(t)
    with s.server:
        s.run("user add -g idle")
        s.run("access close", "user:idle: no role")
        s.writes(s.team("shop"), "shop")
        legacy = "digest:" + digest_id("old:x")
        for line in "access grant ro r /shop", "access bind ro " + legacy, "user map shop " + legacy:
            t.eq(s.run(line), "", line)
        s.run("access revoke shop rw /shop", "user:shop loses w on /shop\n")
        s.run("user unmap shop digest:old", "user:shop loses r on /shop\n")
        s.run("acl set /shop user:shop:cd", "digest:old:x loses r on /shop", "user:shop loses a on /shop")
        s.run("keyspace close /consul --acl user:idle:cdrwa", "user:shop loses rwcda on /consul/shop")
        s.run("access delete shop", "rwcda on /etcd/shop")
        s.run("user delete shop")
        s.run("team add other /shop", "the ACL of /shop may keep the team out",
              *(": %s/shop already holds" % at for at in ("", "/etcd", "/etcd/~", "/consul")))
