"""The web page says of etcd's and Consul's keys what their own clients see."""

import json
import urllib.parse

import pytest

import browser
import consul_cluster
import httpapi
import pandotest
import web
from browser import ENTER
from webpage import Page

pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("clean_console")]


def etcd(server, verb, key=None, **fields):
    fields.update({"key": consul_cluster.b64(key.encode())} if key else {})
    reply = server.etcd.request("POST", "/v3/" + verb, None, json.dumps(fields))
    assert reply.status == 200, reply.body
    return reply.json


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if browser.missing():
        pandotest.skip("chromium and chromium-driver")


@pytest.fixture(scope="module")
def consul():
    return consul_cluster.Client()


@pytest.fixture(scope="module")
def port():
    return web.Port()


@pytest.fixture(scope="module")
def page():
    with Page() as page:
        yield page


@pytest.fixture(scope="module")
def server(t, consul, port, page):
    with httpapi.serve(t, {"consulAddress": consul.address, "etcdAddress": port.address}) as server:
        server.consul = consul
        server.etcd = port
        pandotest.wait_until(consul.serves, "Consul's port")
        page.load(server.api.port)
        yield server


def test_an_empty_key(t, page, server):
    etcd(server, "kv/put", "/new/first")
    page.node("/etcd/new")
    page.click("button", "New child")
    page.type("[name=name]", "empty" + ENTER)
    page.gone("dialog")
    t.eq(etcd(server, "kv/range", "/new/empty").get("count"), "1", "etcd has it")
    page.selected("/etcd/new/empty=")


def test_below_what_is_missing(t, page, server):
    for parent, name, made in (("/etcd/team", "k", "/etcd/team/k="), ("/etcd/team", "dir/", "/etcd/team/dir"),
                               ("/no/such", "child", "/no/such/child")):
        page.go("tree" + parent)
        page.find("h1", parent.split("/")[-1])
        page.click("button", "New child")
        page.type("[name=name]", name + ENTER)
        page.gone("dialog")
        page.selected(made)
        t.eq(server.api.get("/nodes" + made).status, 200, made)


def test_leases(t, page, server):
    etcd(server, "lease/grant", ID=0x7123456789abcdef, TTL=600)
    etcd(server, "kv/put", "/leased", lease=0x7123456789abcdef)
    session = server.consul.session()
    server.consul.put("held", b"", acquire=session)
    for path, fact in (("/etcd/leased=", "Lease7123456789abcdef granted with a TTL of 600 s"),
                       ("/consul/held=", "Consul session" + session)):
        page.node(path)
        t.ok(page.text("dl").endswith(fact), page.text("dl"))


def test_short_paths(t, page, server):
    for key in "/app/colour", "/app/\U0001f332", "/app/gone":
        etcd(server, "kv/put", key)
    etcd(server, "kv/deleterange", "/app/gone")
    server.api.put("/nodes/blank ", b"")
    page.go("tree/etcd/app/" + urllib.parse.quote("\U0001f332"))
    page.selected("/etcd/app/%F0%9F%8C%B2=")
    page.find("dl", "Version")
    page.go("history")
    for typed, path in ("/etcd/app/colour", "/etcd/app/colour="), ("/etcd/app/gone", "/etcd/app/gone="), (
            "/blank ", "/blank "):
        page.type("[aria-label=Path]", typed + ENTER)
        page.find(".heading a", path)
        t.eq(page.changes()[-1], ("created", path, 1), "the history of %r" % typed)
    etcd(server, "kv/put", "app/colour")
    page.go("history/etcd/app/colour")
    page.find(".problem", "could be")


def test_rates(t, page, server):
    def readings():
        etcd(server, "kv/put", "/busy")
        etcd(server, "kv/range", "/busy")
        return [text.split()[-1] for text in page.texts(".chart:first-child .legend li")]
    page.load(server.api.port, "metrics")  # after which it reads no node itself
    page.find(".legend")
    t.eventually(lambda: not {"0", "–"} & set(readings()), "rates of reads and writes", pause=0.05)
