"""A right is taken away and given back. Nobody waits for ever, and nothing that was hidden is shown."""

import contextlib
import json

import pytest

import httpapi
from accounts import basic, client
from command import PATIENCE, TOOL, environment
from consul_cluster import b64
from programs import Service
from proxy import Proxy
from teams import TeamServer
from zkwire import ALL, CHANGED, CHILD, CREATED, DELETED, READ, WRITE, acl_world

pytestmark = [pytest.mark.needs("etcd"), pytest.mark.asan]

JOB = ["--", "sh", "-c", "echo started; exec sleep 600"]
PERSISTENT, RECURSIVE = 0, 1


class Shop(TeamServer):
    """A team whose right to read /shop comes and goes with its role, or with the ACLs."""

    def __init__(self, t, means="role"):
        super().__init__(t, {"4lw.commands.whitelist": "*"})
        self.means, self.stack = means, contextlib.ExitStack()

    def __enter__(self):
        self.stack.enter_context(self.server)
        self.run("access close")
        self.login = self.team("shop")
        self.root = self.stack.enter_context(client(self.server, "root:secret"))
        return self

    def __exit__(self, *reason):
        self.stack.__exit__(*reason)

    def set_acls(self, path, permissions):
        for name in self.root.call("children", path).value or ():
            self.set_acls(path + "/" + name, permissions)
        self.root.call("set_acl", path, acl_world(permissions))  # a contender may have left

    @contextlib.contextmanager
    def shut_out(self):
        if self.means == "role":
            self.run("access unbind shop user:shop")
            yield
            self.run("access bind shop user:shop")
        else:
            self.set_acls("/shop", ALL & ~READ)
            yield
            self.set_acls("/shop", ALL)

    def start(self, line, *more):
        words = [TOOL, "-s", self.server.hosts, "--auth", "digest:" + self.login, *line.split(), *more]
        return self.stack.enter_context(Service(words, env=environment()))

    def await_watches(self, *paths):
        self.t.eventually(lambda: all(path in self.watched() for path in paths), "the watches")


@pytest.fixture(params=["role", "acl"])
def shop(t, request):
    with Shop(t, request.param) as shop:
        yield shop


def says(t, program, text):
    t.ok(program.wait_until(lambda: text in program.output.text(), text), text)


def test_withheld_events(t, shop):
    for name in "set", "gone", "quiet", "dir", "stays", "tree":
        shop.root.must("create", "/shop/" + name)
    c = client(shop.server, shop.login)
    for name in "set", "gone", "quiet":
        c.must("get", "/shop/" + name, True)
    c.must("children", "/shop/dir", True)
    c.must("add_watch", "/shop/stays", PERSISTENT)
    c.must("add_watch", "/shop/tree", RECURSIVE)
    with shop.shut_out():
        for name in "set", "set", "stays":
            shop.root.must("set", "/shop/" + name, b"new")
        shop.root.must("delete", "/shop/gone")
        for name in "dir", "tree":
            shop.root.must("create", f"/shop/{name}/secret", acl=acl_world(ALL & ~READ))
        early = c.take_events()
    owed = [(CHANGED, "/shop/set"), (DELETED, "/shop/gone"), (CHILD, "/shop/dir"), (CHANGED, "/shop/stays"),
            (CHILD, "/shop/stays"), (CHANGED, "/shop/tree")]
    t.eq(early, [], "meanwhile")
    t.eq(sorted(set(c.take_events())), sorted(owed), "afterwards")
    shop.root.must("set", "/shop/set", b"again")
    shop.root.must("set", "/shop/quiet", b"first")
    shop.root.must("create", "/shop/tree/open")
    t.eq(c.take_events(), [(CHANGED, "/shop/quiet"), (CREATED, "/shop/tree/open")], "the watches that are left")


@pytest.mark.parametrize("end", ["parent opened", "parent deleted", "node created"])
def test_a_withheld_deletion_arrives(t, end):
    with Shop(t, "acl") as s:
        for path in "/shop/lock", "/shop/lock/first":
            s.root.must("create", path)
        c = client(s.server, s.login)
        c.must("children", "/shop/lock/first", True)
        s.set_acls("/shop/lock", ALL & ~READ)
        s.root.must("delete", "/shop/lock/first")
        t.eq(c.take_events(), [], "while the parent may not be listed")
        match end:
            case "parent opened":
                s.set_acls("/shop/lock", ALL)
            case "parent deleted":
                s.root.must("delete", "/shop/lock")
            case "node created":
                s.root.must("create", "/shop/lock/first")
        t.eq(c.wait_event(PATIENCE), (DELETED, "/shop/lock/first"), "afterwards")


def test_only_a_change_of_the_right_is_reported(t):
    closed = acl_world(ALL & ~READ)
    with Shop(t) as s:
        for path, acl in ("top", closed), ("top/open", acl_world(ALL)), ("top/closed", closed):
            s.root.must("create", "/shop/" + path, acl=acl)
        c, watch = client(s.server, s.login), s.start("watch -r /shop/top")
        s.await_watches("/shop/top")
        c.must("add_watch", "/shop/top", RECURSIVE)
        c.call("exists", "/shop/brief", True)
        s.root.must("set", "/shop/top/closed", b"hidden")
        s.root.must("create", "/shop/brief", acl=closed)
        s.root.must("delete", "/shop/brief")
        s.root.must("set_acl", "/shop/top/open", acl_world(READ | WRITE))
        s.root.must("set_acl", "/shop/top", acl_world(ALL & ~READ & ~WRITE))
        s.run("access grant other r /other")
        t.eq(c.take_events(), [], "while it may read what it could before")
        s.root.must("set_acl", "/shop/top/closed", acl_world(ALL))
        t.eq(c.take_events(), [(CHANGED, "/shop/top")], "when it may read more")
        s.root.must("set", "/shop/top/open", b"new")
        says(t, watch, "/shop/top/open")


def test_a_renewed_watch_follows_no_acls_below(t):
    """Each setACL would cost two checks for every watcher that has ever reconnected."""
    with Shop(t) as s:
        s.root.must("create", "/shop/x")
        c = client(s.server, s.login)
        c.must("set_watches2", s.root.call("exists", "/shop/x").zxid, recursive=["/shop"])
        c.must("exists", "/shop")
        c.take_events()
        for permissions in ALL & ~READ, ALL:
            s.root.must("set_acl", "/shop/x", acl_world(permissions))
        t.eq(c.take_events(), [], "nothing was withheld")


def test_a_login_gives_the_right(t):
    with t.server() as server, server.client() as c, client(server, "ann:secret") as ann:
        c.must("create", "/x")
        c.must("get", "/x", True)
        ann.must("set_acl", "/x", [(ALL, "auth", "")])
        ann.must("set", "/x", b"new")
        t.eq(c.take_events(), [], "before")
        c.must("auth", "digest", b"ann:secret")
        c.must("exists", "/x")
        t.eq(c.take_events(), [(CHANGED, "/x")], "after")


def test_the_right_is_lost_while_away(t):
    with Shop(t) as s, Proxy(s.server.address) as proxy:
        watch = s.start(f"-s {proxy.hosts} watch -r /shop")
        s.await_watches("/shop")
        proxy.shut()
        with s.shut_out():
            proxy.open.set()
            t.eq(watch.process.wait(PATIENCE), 7, "its status")


def test_waiters_get_their_turn(t, shop):
    for line in "config set --root /shop/config application rate=first", "barrier set /shop/gate":
        shop.run(line, who=shop.login)
    holders = [shop.start(line, *JOB) for line in ("elect /shop/leader", "lock /shop/lock", "semaphore /shop/pool 1")]
    for holder in holders:
        says(t, holder, "started")
    waiters = [shop.start(line, *JOB) for line in ("elect /shop/leader", "lock /shop/lock", "semaphore /shop/pool 1")]
    config, gate = shop.start("config watch --root /shop/config"), shop.start("barrier wait /shop/gate")
    queue = shop.start("queue take /shop/jobs")
    shop.await_watches("/shop/leader/", "/shop/lock/", "/shop/pool/", "/shop/config", "/shop/gate", "/shop/jobs")
    says(t, config, "rate=first")
    with shop.shut_out():
        for holder in holders:
            holder.process.terminate()
            holder.process.wait(PATIENCE)
        for line in ("config set --root /shop/config application rate=second", "barrier lift /shop/gate",
                     "queue put /shop/jobs item"):
            shop.run(line)
    says(t, config, "rate=second")
    if shop.means == "role":  # an ACL does not hide a deletion, so these go on at once, and are refused
        for waiter in waiters:
            says(t, waiter, "started")
        t.eq([one.process.wait(PATIENCE) for one in (gate, queue)], [0, 0], "the barrier and the queue")
    for waiter in waiters:
        t.eventually(lambda: "started" in waiter.output.text() or waiter.process.poll() is not None, "its turn")
        t.ok(waiter.process.poll() in (None, 7), waiter.output.text())


def test_streams_end_with_the_reason(t, shop):
    watch = shop.start("watch -r /shop")
    shop.await_watches("/shop")
    with httpapi.Stream(httpapi.Api(shop.http.number, shop.login), "/shop?recursive") as stream:
        t.eq(stream.next(), ("ready", "/shop"), "the start")
        with shop.shut_out():
            t.eq(stream.take(2), [("refused", "/shop"), None], "the stream")
            t.eq(watch.process.wait(PATIENCE), 7, "the command")
    t.eventually(lambda: "may no longer read" in watch.output.text(), "its reason")


def test_a_lease_is_handed_over(t):
    with Shop(t) as s:
        worker, stranger = s.team("worker"), s.team("stranger")
        s.run("access grant shop all /etcd")
        lease = s.call("lease/grant", s.login, TTL=600).json["ID"]

        def renews(who):
            return b'"TTL"' in s.call("lease/keepalive", who, ID=lease).body

        key = b64(b"/worker/job")
        for reply in s.call("kv/put", worker, key=key, lease=lease), s.call("lease/keepalive", worker, ID=lease):
            t.ok(b"share a role" in reply.body, "the refusal names its remedy")
        t.eq(s.call("kv/put", s.login, key=key, lease=lease).status, 200, "the launcher's key")
        t.eq(s.call("kv/deleterange", worker, key=key).json["deleted"], "1", "the worker removes it")
        for when in "at once", "after a restart":
            t.eq([renews(who) for who in (s.login, worker, stranger)], [True, True, False], when)
            s.server.restart()
        t.eq(s.call("kv/put", worker, key=key, lease=lease).status, 200, "the worker uses it")


def test_a_team_lists_its_own_sessions(t):
    with Shop(t) as s:
        teams = {"shop": s.login, "mail": s.team("mail"), "root": "root:secret"}
        ids = {}
        for name in "shop", "mail":
            header = basic(teams[name])
            ids[name] = s.consul.request("PUT", "/v1/session/create", header, json.dumps({"Name": name})).json["ID"]
            t.ok(s.consul.request("PUT", f"/v1/kv/{name}/leader?acquire={ids[name]}", header).json, "the lock")
        for name, login in teams.items():
            wanted = sorted(ids) if name == "root" else [name]
            t.eq(sorted(one["Name"] for one in s.consul.get("/v1/session/list", basic(login)).json), wanted, name)
        t.eq(s.consul.get("/v1/session/info/" + ids["mail"], basic(s.login)).json[0]["Name"], "mail", "by its id")
