"""The web page writes what was meant, and says who did what, to a team as to an administrator."""

import concurrent.futures
import json
import os
import pathlib
import time

import pytest

import browser
import cipher
import httpapi
import pandotest
from accounts import client
from browser import ENTER, ESCAPE
from consul_cluster import b64
from teams import TeamServer
from webpage import Page

pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("clean_console")]
ROOT, LAYER = "root:secret", "/config/layers/app"
CONTENDER = "0123456789abcdef0123456789abcdef__lock__"


@pytest.fixture(scope="module")
def page():
    if browser.missing():
        pandotest.skip("chromium and chromium-driver")
    with Page(size=(1280, 900)) as page:
        yield page


@pytest.fixture(scope="module")
def s(t):
    s = TeamServer(t, {"minSessionTimeout": 6000})
    with s.server:
        s.run("access close")
        s.shop, s.ann = s.team("shop"), s.team("ann")
        s.run("admin add ann")
        s.api = httpapi.Api(s.http.number, ROOT)
        yield s


def visit(page, s, login, view="tree"):
    page.load(s.http.number, view)
    page.click("main button", "Log in")
    page.type("[name=user]", login.split(":")[0])
    page.type("[name=password]", login.split(":")[1] + ENTER)
    page.gone("dialog")


def cancel(page):
    page.click("dialog button", "C")
    page.gone("dialog")


def discard(page):
    page.click(".editor button", "Cancel")
    page.click("dialog button", "Discard")
    page.gone(".editor")


def ping_until_closed(holder):
    while True:
        holder.call("ping")
        time.sleep(0.5)


def test_who_ended_a_session(t, page, s):
    with s.server.client(timeout=6000) as holder:
        holder.must("auth", "digest", s.shop.encode())
        holder.must("create", "/shop/lock")
        holder.must("create", "/shop/lock/" + CONTENDER, b"stuck", flags=3)
        session = hex(holder.session.id)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(ping_until_closed, holder)
            try:
                visit(page, s, s.ann, "sessions/" + session)
                page.click("button", "End session")
                page.click("dialog button", "End session")
                page.find("#notice", "is ending")
            finally:
                holder.drop()
    t.eventually(lambda: not s.api.get("/nodes/shop/lock?children")["children"], "its expiry")
    for number in range(12):
        s.team(f"later{number}")
    for login, view in (s.shop, "locks"), (s.ann, "sessions"):
        visit(page, s, login, view)
        page.go("history/shop/lock")
        page.find(".card", "Holders")
        page.find("td", "terminated by user:ann")
        page.go("sessions/" + session)
        for words in "Disconnected for good by user:ann", "Opened":
            page.find("td", words)
        t.ok("super user" not in page.text("main"), "only the super user is called that")
        s.run("why /shop/lock", "terminated by user:ann", who=login)
    t.eq(len(s.api.get("/history/changes/shop/lock?order=newest&scope=node")["changes"]), 1, "no page is empty")


def test_an_ending_holder_is_marked(t, page, s):
    with client(s.server, s.shop) as holder:
        holder.must("create", "/shop/other")
        holder.must("create", "/shop/other/" + CONTENDER, b"slow", flags=3)
        s.run(f"sessions --end {hex(holder.session.id)}", who=s.shop)
    visit(page, s, s.shop, "locks")
    page.find(".line .badge", "ending")


def test_a_key_below_a_key(t, page, s):
    s.call("kv/put", ROOT, key=b64(b"/app"), value=b64(b"v"))
    visit(page, s, ROOT)
    page.node("/etcd/app=")
    page.click("button", "New child")
    page.type("[name=name]", "port")
    page.find("dialog .result", "The key /etcd/app/port=")
    page.type("[name=data]", "80" + ESCAPE)
    page.find("dialog h2", "Discard your changes?")
    page.run("[...document.querySelectorAll('dialog')].at(-1).close()")
    page.click("dialog button", "Create")
    page.selected("/etcd/app/port=")
    t.eq(s.call("kv/range", ROOT, key=b64(b"/app/port")).json["kvs"][0]["value"], b64(b"80"), "etcd has it")
    s.call("kv/put", ROOT, key=b64(b"/folder/"))
    page.node("/etcd/folder/=")
    page.click("button", "New child")
    page.type("[name=name]", "port")
    page.find("dialog .result", "The key /etcd/folder/port=")
    page.click("dialog button", "Create")
    page.selected("/etcd/folder/port=")
    page.go("tree?search=app/port&in=/")
    page.find(".match", "/etcd/app/port=")


def test_what_only_the_server_writes(t, page, s):
    s.call("kv/put", ROOT, key=b64(b"/dir/k"))
    visit(page, s, ROOT)
    for path, action, reason in ("/etcd", "Delete", "root of a keyspace"), ("/zookeeper", "Delete", "server's own"):
        page.node(path)
        page.click("button:enabled", action)
        page.find("dialog .problem", reason)
        cancel(page)
    page.node("/etcd/dir")
    page.click("button:enabled", "Edit")
    page.find(".editor .problem", "has no data")
    page.click(".editor button", "Cancel")
    t.ok("has no data" in s.api.put("/nodes/etcd/dir", b"x").body.decode(), "the API's reason")
    s.call("kv/put", ROOT, key=b64(b"/dir/k"), value=b64(b"v"))
    t.eq(s.api.put("/nodes/etcd/dir/k=", bytes(1400000)).status, 200, "a key as large as etcd allows")


def test_secrets_stay_in_their_place(t, page, s):
    ring = cipher.write_ring(os.path.join(s.server.folder, "ring"), {"one": os.urandom(32)}, "one")
    clear = pathlib.Path(s.server.folder, "clear")
    clear.write_text("hunter2")
    s.run(f"--keyring {ring} config set --encrypt -f {clear} app db.password")
    stored = s.api.get("/nodes" + LAYER)["data"]
    secret = stored.strip().partition("=")[2]
    visit(page, s, ROOT)
    page.node(LAYER)
    for text, says in ((stored.replace("db.password", "db.pass"), "another name"),
                       ("db.password: plain", "as plain text"), ("db.password plain", "as plain text")):
        page.edit(text)
        page.click("button", "Save")
        page.find(".editor .problem", says)
        discard(page)
        clear.write_text(text)
        s.run(f"set -f {clear} {LAYER}", "db.password", status=1)
    clear.write_text(stored.replace("db.password", "db.pass"))
    s.run(f"set --plaintext -f {clear} {LAYER}")
    page.node("/shop")
    page.node(LAYER)
    page.find(".pane", "db.pass=")
    page.edit(stored)
    page.click("button", "Save")
    page.click(".editor .override button", "encrypted for this name")
    t.eventually(lambda: s.api.get("/nodes" + LAYER)["data"] == stored, "the repair of a wrong name")
    page.node("/shop")
    page.edit(secret)
    page.click("button", "Save")
    page.find(".editor .problem", "decrypts only at the place")
    page.find(".editor .override button", "encrypted for this place")
    discard(page)
    t.eq(s.api.get("/nodes" + LAYER)["data"], stored, "the layer")

    lease = s.call("lease/grant", ROOT, TTL=600).json["ID"]
    s.call("kv/put", ROOT, key=b64(b"/leased"), value=b64(secret.encode()), lease=lease)
    page.node("/etcd/leased=")
    page.edit("plain")
    s.call("lease/revoke", ROOT, ID=lease)
    page.find(".conflict", "has no lease")
    page.click("button", "Create it")
    page.click("button", "Save as plain text")
    page.gone(".editor")
    t.eq(s.api.get("/nodes/etcd/leased=")["data"], "plain", "after the question")


def test_an_incomplete_dump(t, page, s):
    visit(page, s, ROOT)
    page.node("/shop")
    page.click("button", "Import")
    page.choose_file("".join(json.dumps(line) + "\n" for line in ({"path": "/a"}, {"incomplete": True})).encode())
    page.find("dialog .problem", "the dump stopped early here")
    t.ok("pando load --partial" in page.text("dialog code"), "the way out")
    cancel(page)
