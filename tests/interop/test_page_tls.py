"""The web page over HTTPS, with accounts and enforced roles as pando setup leaves them: logging in, writing and logging
out, with a password and with a client certificate."""

import contextlib
import shutil
import tempfile

import pytest

import browser
import httpapi
import pandotest
import pki
from command import Tool
from webpage import Page, digest

pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("clean_console")]

SUPER = "super:right"


@contextlib.contextmanager
def secure_server(t, page, ca, client_auth):
    """The team shop has a password. The browser's certificate, if it is asked for, has the role lab."""
    port = pandotest.free_port()
    settings = {"DigestAuthenticationProvider.superDigest": digest(SUPER)[7:], "httpsAddress": "127.0.0.1:%d" % port,
                "httpsClientAuth": client_auth, **ca.settings(ca.member(client_auth))}
    with httpapi.serve(t, settings) as server:
        def run(line):
            status, out, err = Tool(t, server).run("--auth", "digest:" + SUPER, *line.split())
            assert status == 0, err
            return out.decode()
        server.root, server.password = server.api.as_caller(SUPER), run("team add shop").strip()
        server.root.put("/nodes/lab?json", {"data": "old", "acl": ["x509:CN=lab:cdrwa"]})
        for line in ("access grant lab rwcd /lab", "access bind lab x509:CN=lab", "access limit lab sessions 5",
                     "access limit shop sessions 7", "access close --force"):
            run(line)
        page.load(port, scheme="https")
        yield server
        page.open("about:blank")


def write(t, page, server, path, text):
    page.node(path)
    page.edit(text)
    page.save()
    t.eq(server.root.get("/nodes" + path)["data"], text, "a write to " + path)


def work_as_the_team(t, page, server):
    page.node("/shop")
    page.log_in("shop", server.password)
    write(t, page, server, "/shop", "by password")
    page.find(".live .dot")
    server.root.put("/nodes/shop", b"by another")
    page.find("pre.data", "by another")


def log_out(t, page):
    page.click("#login", "Log out shop")
    page.node("/shop")
    page.find(".pane .problem button", "Log in")
    t.ok("by another" not in page.text("body"), "nothing of the team's is left")


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if browser.missing() or not shutil.which("certutil"):
        pandotest.skip("chromium, chromium-driver and libnss3-tools")


@pytest.fixture(scope="module")
def ca():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        ca = pki.CA(folder)
        yield ca


@pytest.fixture(scope="module")
def page(ca):
    with Page(certificates=(ca, ca.client("lab"))) as page:
        yield page


def test_a_password(t, page, ca):
    with secure_server(t, page, ca, "none") as server:
        work_as_the_team(t, page, server)
        with server.client(timeout=600000) as own, server.client(timeout=600000) as other:
            own.must("auth", "digest", b"shop:" + server.password.encode())
            other.must("auth", "digest", SUPER.encode())
            page.go("sessions")
            t.ok("shop" in page.text("tbody tr", hex(own.session.id)), "its session, which owns no node")
            t.eq(page.texts("tbody a"), [hex(own.session.id)], "and no other")
        log_out(t, page)


def test_a_certificate(t, page, ca):
    with secure_server(t, page, ca, "need") as server:
        page.selected("/lab")
        write(t, page, server, "/lab", "by certificate")
        page.go("metrics")
        page.find("tbody tr", "lab")
        t.ok("shop" not in page.text("main"), "only its own role")
        work_as_the_team(t, page, server)
        log_out(t, page)
        write(t, page, server, "/lab", "the certificate outlasts the login")
