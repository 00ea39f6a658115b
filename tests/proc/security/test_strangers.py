"""What a stranger learns from a server whose administrator has set no option against it."""

import tempfile

import pytest

import pki
import web
import zkwire
from command import expect, pando
from pandotest import free_port, wait_until

pytestmark = pytest.mark.quick


def with_http(t, settings):
    http = web.Port(free_port())
    server = t.server({"httpAddress": "127.0.0.1:%d" % http.number, **settings})
    wait_until(lambda: http.status("/readyz") == 200, "the HTTP port")
    return server, http


def test_dump_follows_acls(t):
    """dump names only what its caller may list."""
    for settings, shown in ({}, ["/open"]), ({"4lw.commands.whitelist": "dump"}, ["/open", "/shut/inner/secret"]):
        server, http = with_http(t, settings)
        with server, server.client() as owner:
            owner.must("create", "/shut", b"", acl=zkwire.acl_world(zkwire.ALL & ~zkwire.READ))
            owner.must("create", "/shut/inner", b"")
            for path in "/open", "/shut/inner/secret":
                owner.must("create", path, b"", flags=zkwire.EPHEMERAL)
            t.eq(sorted(line.strip() for line in server.word("dump").splitlines() if "\t/" in line), shown, "dump")
            t.eq(sorted(sum(http.command("dump")["session_id_to_ephemeral_paths"].values(), [])), shown, "over HTTP")
            t.eq(sorted(path for session in http.command("sessions")["sessions"] for path in session["ephemerals"]),
                 shown, "the page's sessions")


def test_clients_of_an_open_server(t):
    """Clients are listed for whoever could open a session."""
    with t.server() as server, server.client() as client:
        session = "0x%x" % client.session.id
        t.ok(session in server.word("cons"), "cons lists it")
        t.ok(":%d[" % client.sock.getsockname()[1] in server.word("stat"), "and so does stat")
        expect(t, pando("-s", server.hosts, "sessions"), 0, session)


def test_clients_need_a_required_login(t):
    """And only after a login that is required."""
    server, http = with_http(t, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"})
    with server, server.client() as client:
        client.must("auth", "digest", b"ann:secret")
        client.must("create", "/lock", b"", flags=zkwire.EPHEMERAL)
        session = "0x%x" % client.session.id
        for word in "dump", "cons", "stat":
            t.ok(not any(text in server.word(word) for text in (session + ":", "queued=", "/lock")), word)
        t.eq([http.status("/commands/" + name) for name in ("dump", "sessions", "cons", "mntr")], [403, 403, 403, 200],
             "over HTTP")
        expect(t, pando("-s", server.hosts, "sessions"), 8, "only after a login")
        expect(t, pando("-s", server.hosts, "--auth", "digest:ann:secret", "sessions"), 0, session)


def test_plain_http_is_no_way_around_certificates(t):
    """Plain HTTP is no way around client certificates."""
    with tempfile.TemporaryDirectory() as folder:
        site, http = pki.Certificates(folder), web.Port(free_port())
        server = t.server({"secureClientPort": free_port(), "httpAddress": "127.0.0.1:%d" % http.number,
                           "clientPort": 0, **site.ca.settings(site.server)}, start=False)
        server.command = lambda: [server.path, "-c", site.file("pando.conf", "".join(
            f"{key}={value}\n" for key, value in {**server.settings, "dataDir": server.data}.items()).encode())]
        with server:
            server.spawn()
            wait_until(lambda: http.status("/readyz") == 200, "the probe")
            t.eq([http.status("/metrics"), http.status("/v1/nodes/"), http.request("PUT", "/v1/nodes/a").status],
                 [200, 404, 404], "metrics, but not the tree")
