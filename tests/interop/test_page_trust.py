"""The web page on a shared screen and a bad network: what a login leaves behind, what a confirmation covers, lost
replies, and whether rows, marks and refusals are true."""

import base64
import contextlib
import json
import signal
import socket

import pytest

import browser
import cipher
import consul_cluster
import httpapi
import pandotest
import web
from browser import ENTER, ESCAPE
from command import Tool
from proxy import Proxy
from roles import run_as
from webpage import Page, digest

pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("clean_console")]

SUPER = "super:right"
SETTINGS = {"DigestAuthenticationProvider.superDigest": digest(SUPER)[7:]}


class LossyRelay(Proxy):
    """Passes every request on, but loses the replies to those that contain `victim`, while `losses` last."""

    def __init__(self, port):
        super().__init__(("127.0.0.1", port))
        self.port = self.listener.getsockname()[1]
        self.victim, self.losses, self.kept_bytes, self.doomed = b"", 0, 0, set()

    def lose(self, victim, count=1000, kept_bytes=0):
        self.victim, self.losses, self.kept_bytes = victim, count, kept_bytes

    def _to_server(self, client, server):
        try:
            while data := client.recv(65536):
                if self.losses > 0 and self.victim in data:
                    self.losses -= 1
                    self.doomed.add(server)
                server.sendall(data)
            server.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass

    def _to_client(self, server, client):
        try:
            while (data := server.recv(65536)) and server not in self.doomed:
                client.sendall(data)
            client.sendall(data[:self.kept_bytes])
            client.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass


def put(server, *paths, data=b""):
    for path in paths:
        assert server.api.put("/nodes%s?parents" % path, data).status < 300, path


def children(server, path):
    return server.api.get("/nodes%s?children" % path)["children"]


def close_dialog(page):
    page.press(ESCAPE)
    page.gone("dialog")


def traces(page, *secrets):
    shown = page.run("return document.documentElement.outerHTML + location.href + "
                     "[...document.querySelectorAll('textarea, input')].map(each => each.value)")
    return [secret for secret in secrets if secret in shown]


@pytest.fixture(scope="module")
def page():
    if browser.missing():
        pandotest.skip("chromium and chromium-driver")
    with Page() as page:
        yield page


@pytest.fixture(scope="module")
def shared_server(t):
    with httpapi.serve(t, SETTINGS) as server:
        yield server


@pytest.fixture
def server(page, shared_server):
    """With the page loaded afresh."""
    page.load(shared_server.api.port)
    return shared_server


def test_log_out_leaves_nothing(t, page, server):
    for name in "alice", "bob":
        server.api.put("/nodes/homes/%s-diary?json&parents" % name,
                       {"data": name + "-secret", "acl": [digest(name + ":pw") + ":rw"]})
    page.node("/homes/alice-diary")
    page.log_in("alice", "pw")
    page.edit("alice-secret, revised")
    page.click("#tabs a", "Members")
    page.find("h1", "Members")
    page.click("#login", "Log out")
    page.find("dialog", "unsaved changes to /homes/alice-diary")
    page.click("dialog button", "Discard")
    page.gone("dialog")
    t.eq(traces(page, "alice"), [], "after logging out")
    page.run("return new Promise(done => { addEventListener('hashchange', () => done()); history.back(); })")
    page.selected("/")
    t.eq(traces(page, "alice"), [], "after going back")
    page.node("/homes/alice-diary")
    page.log_in("bob", "pw")
    page.find(".pane [data-code=forbidden]")
    t.eq(traces(page, "alice-secret"), [], "for the next user")

    page.node("/homes/bob-diary")
    page.edit("bob-secret, revised")
    page.node("/homes/alice-diary")
    page.log_in("alice", "pw")
    page.find("pre.data", "alice-secret")
    page.node("/homes/bob-diary")
    page.find(".pane [data-code=forbidden]")
    t.eq(traces(page, "bob-secret"), [], "after one login has replaced another")


def test_delete_covers_what_it_showed(t, page, server):
    put(server, "/app/jobs/old")
    session = server.api.session()
    page.node("/app")
    for intrude in (lambda: put(server, "/app/jobs/old/new"),
                    lambda: server.api.put("/locks/app/jobs/lock", b"", session)):
        page.click("button", "Delete")
        page.click("dialog input")
        intrude()
        before = server.api.get("/nodes/app?tree").body
        page.click("dialog button", "Delete")
        page.find("dialog .problem", "Nothing was written")
        t.eq(server.api.get("/nodes/app?tree").body, before, "nothing is deleted")
        close_dialog(page)
    page.click("button", "Delete")
    page.find("dialog .problem", "part of a lock in use")
    t.eq(page.texts("dialog button"), ["Close"], "a lock in the subtree is refused before the confirmation")
    close_dialog(page)

    with server.client() as client:
        client.must("create", "/private")
        client.must("create", "/private/lock-", b"", [(31, "ip", "192.0.2.1")], flags=3)
        page.node("/private")
        page.click("button", "Delete")
        page.find("dialog .problem", "part of a lock in use")
        close_dialog(page)

    put(server, "/busy/a", "/busy/b")
    page.node("/busy")
    page.click("button", "Delete")
    page.find("dialog p", "2 nodes below")
    page.click("dialog input")
    server.api.delete("/nodes/busy/a")
    page.click("dialog button", "Delete")
    page.find("dialog p", "1 node below")
    t.eq(page.text("dialog code"), "pando delete -r /busy", "a child has vanished")
    page.click("dialog input")
    page.click("dialog button", "Delete")
    page.find("#notice", "Deleted /busy")

    server.api.put("/nodes/above/closed?json&parents", {"acl": ["world:anyone:cd"]})
    server.api.txn({"op": "create", "path": "/above/closed/child"})
    page.node("/above")
    page.click("button", "Delete")
    page.click("dialog input")
    page.click("dialog button", "Delete")
    page.find("dialog .problem", "nodes here that you may not list")
    close_dialog(page)

    put(server, "/wide")
    server.api.txn(*[{"op": "create", "path": "/wide/%d" % i} for i in range(999)])
    page.node("/wide")
    page.click("button", "Delete")
    t.eq(page.text("dialog code"), "pando delete -r /wide", "more nodes than a transaction can compare")
    close_dialog(page)
    server.api.delete("/nodes/wide/0")
    page.click("button", "Delete")
    page.click("dialog input")
    page.click("dialog button", "Delete")
    page.find("#notice", "Deleted /wide")
    t.eq(server.api.get("/nodes/wide").status, 404, "as many as it can")


def create_job(page):
    page.node("/queue")
    page.click("button", "New child")
    page.click("[name=sequential]")
    page.type("[name=name]", "job-" + ENTER)


def confirm_twice(page, relay, action):
    page.find("dialog .problem", "Not confirmed")
    relay.losses = 0
    page.click("dialog button", action)
    page.gone("dialog")


def test_lost_replies(t, page, server):
    put(server, "/queue", "/from/child")
    with LossyRelay(server.api.port) as relay:
        page.load(relay.port)
        relay.lose(b"Pando-Command: create", kept_bytes=-5)
        create_job(page)
        confirm_twice(page, relay, "Create")
        t.eq(len(children(server, "/queue")), 1, "a reply is cut short, and the user repeats the write")
        relay.lose(b"Pando-Command: create")
        create_job(page)
        confirm_twice(page, relay, "Create")
        t.eq(len(children(server, "/queue")), 2, "there is no reply, and the browser repeats it too")

        relay.lose(b"Pando-Command: mv")
        page.relocate("Move", "/from", "/to")
        confirm_twice(page, relay, "Move")
        page.find("#notice", "Moved 2 nodes")
        page.click("#notice button", "Undo")
        page.find("dialog .steps")
        relay.lose(b"POST /v1/history/undo")
        page.click("dialog button", "Undo")
        confirm_twice(page, relay, "Undo")
        page.find("#notice", "Undid")
        t.eq(children(server, "/from"), ["child"], "a move and its undo")
        page.open("about:blank")


def test_rows_act_on_what_they_say(t, page, server):
    put(server, "/cfg")
    for source, data in ("127.0.0.2", b"1"), ("127.0.0.2", b"2"), ("127.0.0.3", b"3"):
        server.api.as_caller(source=source).put("/nodes/cfg", data)
    page.go("history/cfg")
    t.eq(page.changes(), [("changed", "/cfg", 1), ("changed", "/cfg", 2), ("created", "/cfg", 1)], "a row per author")
    t.eq([("127.0.0.3" in row, "Undo" in row) for row in page.texts(".changes tbody tr")[:2]],
         [(True, True), (False, False)], "no Undo for a part of a row")

    put(server, "/z/a", "/z/b")
    for path in "/z/a", "/z/b", "/z":
        server.api.delete("/nodes" + path)
    page.go("history/z")
    page.find(".changes tr", "/z/b")
    page.click(".changes button", "Compare")
    page.click(".warning button", "Compare before that")
    page.gone(".card .warning")
    page.click("button", "Restore")
    page.click("dialog button", "Restore")
    page.find("#notice", "Restored /z")
    t.eq(children(server, "/z"), ["a", "b"], "the whole subtree")
    page.click("#notice button", "Undo")
    page.click("dialog button", "Undo")
    page.find("#notice", "Undid")
    t.eq(server.api.get("/nodes/z").status, 404, "the bar's Undo is that of the restore")


def test_searches_follow_the_address(t, page, server):
    put(server, "/s1/needle1", "/s2/needle2")
    for path in "/s1", "/s2":
        page.node(path)
        page.find(".children")
    page.press("/nee")
    page.find(".results", "1 match under /s2")
    page.run("history.back()")
    page.selected("/s1")
    page.find(".results", "1 match under /s1")
    page.run("history.forward()")
    page.find(".results", "1 match under /s2")
    page.click(".results button", "Search from /")
    page.run("document.querySelector('[type=search]').focus()")
    page.press("d")
    page.find(".results mark", "need")
    page.find(".results", "2 matches under /.")
    page.click(".match", "needle1")
    page.selected("/s1/needle1")
    page.find(".outline")
    page.run("history.back()")
    page.find(".results", "2 matches under /.")
    t.eq(page.run("return document.querySelector('[type=search]').value"), "need", "the search is back")


def test_forms_keep_their_input(t, page, server):
    page.node("/")
    page.click("button", "Import")
    page.type("[name=to]", "/typed")
    page.choose_file(b'{"path":"/a"}\n\n{"path":"/a/b","acl":["nonsense"]}')
    page.find("dialog .note", "2 nodes")
    t.eq(page.run("return document.querySelector('[name=to]').value"), "/typed", "the path")
    page.click("dialog button", "Import")
    t.ok("Line 3: " in page.text("dialog .problem"), "the server's refusal names the line")
    close_dialog(page)

    written = server.api.put("/nodes/timed", b"")["stat"]["mtime"]
    page.go("history/timed")
    page.find(".commands")
    page.filter(until=written - 2000)
    t.eq((page.changes(), page.texts(".commands")), ([], []), "both lists are filtered")
    page.filter(until="")
    page.run("document.querySelector('[name=until]').focus()")
    page.press("0101")
    page.find(".filters .badge", "needs both")


def test_a_silent_server_is_not_live(t, page, server):
    page.node("/")
    page.find(".live .dot")
    server.signal(signal.SIGSTOP)
    try:
        page.find("#banner", "Connection lost")
        t.ok(not page.run("return document.querySelector('.live .dot')?.checkVisibility()"), "the mark")
    finally:
        server.signal(signal.SIGCONT)
    page.find(".live .dot")


def restore_last_change(page, path):
    page.go("history" + path)
    page.find(".changes tr", path)
    page.click(".changes button", "Compare")
    page.click("button", "Restore")


def test_refusals_are_true(t, page, server):
    put(server, "/ids/dXNlcg==", "/gone/a")
    page.relocate("Copy", "/ids", "/ids2")
    page.selected("/ids2")
    t.eq(children(server, "/ids2"), ["dXNlcg=="], "a name that only looks like a key's")

    server.api.delete("/nodes/gone?recursive")
    restore_last_change(page, "/gone/a")
    page.find("dialog .problem", "Restore that as well, or create it first")
    close_dialog(page)

    put(server, "/heavy/a", "/heavy/b", "/heavy/c", data=b"x" * 500000)
    server.api.delete("/nodes/heavy?recursive")
    restore_last_change(page, "/heavy")
    line = page.text("dialog code")
    t.eq(page.texts("dialog button"), ["Close"], "too large, before the confirmation")
    run_as(t, server.hosts, line.removeprefix("pando "), auth=None)
    t.eq(children(server, "/heavy"), ["a", "b", "c"], "the command that it shows")
    close_dialog(page)


def test_an_export_beside_a_writer(t, page, server):
    """An item moves from where the export has yet to look to where it has looked."""
    put(server, "/work/done", "/work/new/item")
    server.api.txn(*[{"op": "create", "path": "/work/done/%d" % i} for i in range(500)])
    move = {"op": "delete", "path": "/work/new/item"}, {"op": "create", "path": "/work/done/00"}
    with Meddler(server.api.port, b"limit=500&after=", lambda: server.api.txn(*move)) as relay:
        page.load(relay.port)
        export(page, "/work")
        page.find("dialog .problem", "somebody has meanwhile written")
        t.eq(children(server, "/work/new"), [], "it has moved")
        page.open("about:blank")


def test_secrets_stay_encrypted(t, page, server):
    keys = {"prod": bytes(range(32))}
    value = cipher.encrypt(keys, "prod", b"hunter2", "/vault/db")
    put(server, "/vault/db", data=value.encode())
    page.node("/vault/db")
    page.find("pre.data .badge", "key prod")
    page.relocate("Copy", "/vault", "/vault2")
    page.find("#notice", "pando key rebind /vault2 --from /vault")
    t.eq(server.api.get("/nodes/vault2/db")["data"], value, "the copy has the encrypted text")
    page.relocate("Move", "/vault", "/vault3")
    t.eq((page.text("dialog code"), children(server, "/vault")), ("pando mv --force /vault /vault3", ["db"]), "a move")
    close_dialog(page)


class Meddler(Proxy):
    """Calls `act` before it passes on the first request that contains `victim`."""

    def __init__(self, port, victim, act):
        super().__init__(("127.0.0.1", port))
        self.port, self.victim, self.acts = self.listener.getsockname()[1], victim, [act]

    def _to_server(self, client, server):
        with contextlib.suppress(OSError):
            while data := client.recv(65536):
                with self.lock:
                    if self.victim in data and self.acts:
                        self.acts.pop()()
                server.sendall(data)
            server.shutdown(socket.SHUT_RDWR)


def export(page, path):
    page.node(path)
    page.click(".heading button", "Export")
    page.click("dialog button", "Export")


def test_a_restore_reopens_when_asked(t, page, server):
    put(server, "/tightened")
    server.api.put("/nodes/tightened?acl", {"acl": ["world:anyone:ra"]})
    restore_last_change(page, "/tightened")
    page.find("dialog", "There is nothing to write")
    page.click("dialog button", "Include those")
    page.click("dialog footer button", "Restore")
    page.find("#notice", "Restored")
    t.eq(server.api.get("/nodes/tightened?acl")["acl"], ["world:anyone:cdrwa"], "the ACL")


def test_a_registry_hides_no_lock(t, page, server):
    """Its nodes have names like the leases of kazoo's Semaphore."""
    with server.client() as client:
        for directory in *(f"/apps/{number}" for number in range(60)), "/locks/db":
            put(server, directory)
            name, flags = ("x-lock-", 3) if directory == "/locks/db" else ("4" * 16 + "a" * 16, 1)
            client.must("create", f"{directory}/{name}", flags=flags)
        page.go("locks")
        page.find(".card", "/locks/db")
        t.ok("Filter to see" not in page.text("main"), "no others are counted")


def test_keys_of_etcd_and_consul(t, page):
    consul, etcd = consul_cluster.Client(), web.Port()
    with httpapi.serve(t, {"consulAddress": consul.address, "etcdAddress": etcd.address}) as server:
        pandotest.wait_until(consul.serves, "Consul's port")
        key = json.dumps({"key": consul_cluster.b64(b"/app/k")})
        etcd.request("POST", "/v3/kv/put", None, key)
        consul.put("app/leader", b"nobody")
        page.load(server.api.port, "tree/etcd/app/k")
        page.selected("/etcd/app/k=")
        page.edit("from the page")
        page.save()
        pair, = etcd.request("POST", "/v3/kv/range", None, key).json["kvs"]
        t.eq(base64.b64decode(pair["value"]), b"from the page", "an edit, as etcd's clients see it")
        page.relocate("Copy", "/etcd/app", "/plain")
        t.eq(page.text("dialog code"), "pando cp -r --split /etcd/app /plain", "keys are left to the command")
        close_dialog(page)
        export(page, "/consul/app")
        page.find("dialog .problem", "keys in /consul/app")
        close_dialog(page)
        nodes = server.api.get("/nodes/zookeeper?tree")["nodes"]
        t.eq([node["path"] for node in nodes if not node.get("own")],
             [json.loads(line)["path"] for line in Tool(t, server).must("dump", "/zookeeper").splitlines()],
             "the server tells the page which nodes a dump leaves out")

        consul.put("held", b"", acquire=consul.session())
        t.eq([server.api.get("/nodes/consul/" + name)["stat"].get("leased") for name in ("held=", "app/leader=")],
             [True, None], "the server says which key has a lease")
        page.node("/consul/held=")
        page.find(".badge", "leased")

        page.node("/consul/app")
        page.click("button", "Delete")
        page.click("dialog input")
        consul.put("app/leader", b"ann", acquire=consul.session())
        page.click("dialog button", "Delete")
        page.find("dialog .problem", "part of a lock in use")
        t.eq(children(server, "/consul/app"), ["leader="], "a key that has become a lock meanwhile")
        close_dialog(page)
        page.node("/etcd/app")
        page.click("button", "Delete")
        page.click("dialog input")
        page.click("dialog button", "Delete")
        page.find("#notice", "Deleted")
        t.ok("kvs" not in etcd.request("POST", "/v3/kv/range", None, key).json, "a deletion")
        page.open("about:blank")


def test_a_wrong_password(t, page):
    with httpapi.serve(t, SETTINGS) as server:
        for line in "team add shop", "access close --force":
            run_as(t, server.hosts, line, auth="digest:" + SUPER)
        page.load(server.api.port)
        page.click("#login")
        page.type("[name=user]", "shop")
        page.type("[name=password]", "wrong" + ENTER)
        page.find("dialog .problem")
        t.eq(page.texts("dialog .problem button"), [], "no way to a second dialog")
        page.open("about:blank")


def test_roles_of_a_password(t, page):
    policy = "mode enforce\ngrant shop rwcda /shop\nbind shop %s\nlimit shop sessions 5\n" % digest("ann:pw")
    with httpapi.serve(t, SETTINGS) as server:
        put(server, "/shop/ids/dXNlcg==")
        Tool(t, server).must("--auth", "digest:" + SUPER, "access", "load", "-", data=policy.encode())
        page.load(server.api.port)
        page.log_in("ann", "pw")
        page.relocate("Copy", "/shop/ids", "/shop/ids2")
        page.find("#notice .text, dialog .problem")
        t.eq(page.texts("dialog .problem"), [], "a name like a key's, for a login that may not see the keyspaces")
        page.go("metrics")
        page.find("tbody tr", "shop")
        page.click("#login", "Log out")
        page.find("#login", "Log in")
        t.eq(traces(page, "Roles with limits"), [], "after logging out")
        page.open("about:blank")
