"""Who watches what, and what the commands, the history and the audit log say about a change of rights."""

import contextlib
import json
import pathlib

import pytest

import consul_cluster
import httpapi
import roles
from accounts import basic, client
from ensemble import Ensemble
from teams import TeamServer

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.asan]
PERSISTENT, RECURSIVE = 0, 1


@pytest.fixture
def s(t, tmp_path):
    (key := tmp_path / "audit.key").write_text("5a" * 32)
    key.chmod(0o600)
    s = TeamServer(t, {"audit.enable": "true", "audit.keyFile": str(key), "4lw.commands.whitelist": "conf"})
    with s.server:
        yield s


def test_access_load(t, s):
    path = pathlib.Path(s.server.folder, "roles")
    for line in "user add --generate ann", "admin add ann", "access grant app rw /app", "access bind app sasl:bob":
        s.run(line)
    text = s.run("get /zookeeper/access")
    s.run("admin remove ann")
    path.write_text(text)
    now = s.run("get /zookeeper/access")
    for option in "", "--dry-run":
        s.run(f"access load {option} {path}", "user:ann would get the right to administer", status=1)
    s.run(f"access load -n --administrators {path}", "user:ann got the role administrators (s on /)")
    t.eq(s.run("get /zookeeper/access"), now, "nothing has changed")
    s.run(f"access load --administrators {path}", "user:ann got the role")
    for lines, says in ((text + "grant app b /\n", "sasl:bob would get the right to take backups"),
                        ("mode off\n", "user:ann would lose the right to administer")):
        path.write_text(lines)
        s.run(f"access load {path}", says, status=1)
    path.write_text(text.replace("app rw", "app rc") + "limit app sessions 3\n")
    t.eq([line for line in s.run(f"access load {path}").splitlines() if "warning" not in line],
         ["role app (sasl:bob) got c on /app", "role app (sasl:bob) lost w on /app",
          "role app got the limit sessions 3"], "other changes need no flag")


def test_who_got_which_right(t, s):
    got, lost = (f"user:bob {verb} the role administrators (s on /)" for verb in ("got", "lost"))
    for line in ("user add --generate bob", "access bind zoo digest:ann:" + roles.ANN_HASH, "admin add bob",
                 "access grant zoo r /zoo"):
        s.run(line)
    t.eq([line.strip() for line in s.run("log -v -n 1 /zookeeper/access").splitlines()[1:]], ["+ grant zoo r /zoo"],
         "log shows only the change")
    s.run("user delete bob")
    s.run("admin list", "user:bob: no such account")
    s.run("admin remove bob")
    listed = s.run("history", got, lost, "role zoo (digest:ann:x) got r on /zoo")
    commands = httpapi.Api(s.http.number, "root:secret").get("/history/commands")["commands"]
    t.ok(any(got in one["text"] for one in commands), commands)

    def details():
        log, = pathlib.Path(s.server.folder).rglob("audit.log")
        return "".join(line for line in log.read_text().splitlines() if '"setRoles"' in line)
    t.eventually(lambda: got in details() and lost in details(), "the audit log")
    t.ok(roles.ANN_HASH not in details() + listed, "no hash is shown")


def watchers(run, path, **options):
    return sorted((one["port"], one["kind"], one["path"], one["account"], one["session"] is not None)
                  for line in run("-o json watchers " + path, **options).splitlines()
                  if "kind" in (one := json.loads(line)))


def test_watchers_on_every_port(t, s):
    shop, mail = s.team("shop"), s.team("mail")
    key = {"key": consul_cluster.b64(b"/shop/"), "range_end": consul_cluster.b64(b"/shop0")}
    with contextlib.ExitStack() as stack:
        ours, theirs = (stack.enter_context(client(s.server, login)) for login in (shop, mail))
        ours.must("create", "/shop/db")
        ours.must("get", "/shop/db", True)
        ours.must("add_watch", "/shop", RECURSIVE)
        ours.must("add_watch", "/shop", PERSISTENT)
        theirs.must("children", "/mail", True)
        stream = stack.enter_context(httpapi.Stream(httpapi.Api(s.http.number, shop), "/shop/db"))
        stream.next()
        for port, request in (
                (s.etcd, ("POST", "/v3/watch", json.dumps({"create_request": key}), basic(shop))),
                (s.consul, ("GET", "/v1/kv/mail/k?index=999999&wait=5m", None, {"X-Consul-Token": mail}))):
            stack.enter_context(contextlib.closing(port.connection())).request(*request)
        t.eventually(lambda: len(watchers(s.run, "/")) == 7, "all watches")
        node = [("http", "persistent", "/shop/db", "shop", False), ("zookeeper", "data", "/shop/db", "shop", True),
                ("zookeeper", "recursive", "/shop", "shop", True)]
        t.eq(watchers(s.run, "/shop/db"), node, "a node, with the recursive watch above it")
        for path, count in ("/etcd/shop/a/b=", 1), ("/etcd/shop", 1), ("/etcd", 1), ("/etcd/mail", 0):
            t.eq(watchers(s.run, path), [("etcd", "range", "/etcd", "shop", False)] * count, path)
        for mode in "off", "enforce":
            s.run("access mode " + mode)
            t.eq(watchers(s.run, "/", who=mail), [("consul", "key", "/consul/mail/k=", "mail", False),
                                                  ("zookeeper", "children", "/mail", "mail", True)], "a team's own")
            if mode == "off":
                t.eq(watchers(s.run, "/", who=None), [], "a stranger's")
        s.run("access grant mail m /")
        t.eq(len(watchers(s.run, "/", who=mail)), 7, "with the right m")
        s.run("watchers /shop", "SESSION", hex(ours.session.id), "recursive")


def test_watchers_on_every_member(t):
    with Ensemble(t.server_class, settings=roles.SETTINGS) as ensemble, contextlib.ExitStack() as stack:
        leader = ensemble.wait_leader()
        for member in ensemble:
            stack.enter_context(client(member, "root:secret")).must("add_watch", "/app", PERSISTENT)

        def members(status):
            out = roles.run_as(t, leader.hosts, "-o json watchers /app", status)
            return [one["member"] for one in map(json.loads, out.splitlines()) if "member" in one], out
        t.eq(sorted(members(0)[0]), [1, 2, 3], "-s names only one")
        lost = next(member for member in ensemble if member is not leader)
        lost.kill9()
        found, out = members(11)
        t.ok(len(found) == 2 and f"are missing: {lost.number}" in out, out)
