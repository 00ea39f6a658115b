"""pandod's HTTP server: ports, errors, origins, limits and TLS."""

import contextlib
import os
import socket
import ssl
import subprocess
import tempfile
import time

import pytest

import built
import command
import pandotest
import pki
import web
from pandotest import wait_until
from slow_links import preloaded

pytestmark = pytest.mark.threads

FRIEND = "https://console.example.org"
LIVEZ = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
CHUNKED = b"PUT /v1/nodes/chunks HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
BAD_CHUNKS = (b"x\r\n", b"-1\r\n", b"0x1\r\nx\r\n0\r\n\r\n", b"1\r\nxy\r\n0\r\n\r\n", b"1;a\nx\r\n0\r\n\r\n",
              b"1;a\rb\r\nx\r\n0\r\n\r\n", b"1" + b"0" * 16 + b"\r\n\r\n", b"0\r\n" + b"a: b\r\n" * 201)
BAD_HEADERS = (b"Content-Length: +5", b"Content-Length: 5, 5", b"Content-Length:", b"Content-Length: %d" % (2**64 + 5),
               b"Content-Length:\r\n 5", b"Transfer-Encoding:\r\n chunked", b" Content-Length: 5", b": x",
               b"X: x\rContent-Length: 5", b"Content-Length\v: 5")
NEVER = "1h"


def hits(port, limit):
    return port.metrics()['pando_limit_hits_total{limit="%s"}' % limit]


@pytest.fixture(scope="module")
def server(t):
    port, admin, provider = web.Port(), web.Port(), web.Port()
    settings = {"httpAddress": port.address, "admin.serverPort": admin.number, "httpTimeoutMs": NEVER,
                "metricsProvider.httpPort": provider.number, "httpMaxBodyBytes": 65536,
                "httpAllowedHosts": "pando.example.org, *.corp.test", "httpAllowedOrigins": FRIEND}
    with t.server(settings) as server:
        server.http, server.admin, server.provider = port, admin, provider
        wait_until(lambda: port.get("/readyz").status == 200, "ready")
        yield server


@pytest.fixture
def port(server):
    return server.http


@pytest.fixture
def admin(server):
    return server.admin


@pytest.fixture
def ports(server):
    """ZooKeeper's."""
    return server.admin, server.provider


def test_errors(t, port):
    t.eq(port.get("/nothing/h%C3%A9re").json["error"]["path"], "/nothing/hére", "the path")
    for path, expected in (("/metricsx", (404, "no_route")), ("/metrics/x", (404, "no_route")),
                           ("/a%zz", (400, "bad_url")), ("/a%00", (400, "bad_url")), ("/a%ff", (400, "bad_url")),
                           ("/metrics?a=1&a=2", (400, "bad_url")), ("/metrics?format=xml", (400, "bad_parameter"))):
        t.eq(port.get(path).error(), expected, path)
    for method in ("PUT", "OPTIONS", "TRACE", "BREW"):
        reply = port.request(method, "/metrics")
        t.eq((reply.error(), reply.headers["Allow"]), ((405, "method_not_allowed"), "GET, HEAD"), method)
    t.eq([port.request(method, "*").status for method in ("OPTIONS", "GET")], [200, 400], "the target *")
    t.eq(port.get("/livez", {"Authorization": "Bearer x"}).error(), (401, "bad_credentials"), "not Basic")
    for request in (b"nonsense\r\n\r\n", b"GET /livez HTTP/1.1\r\nno colon\r\n\r\n",
                    b"GET /livez HTTP/1.1\r\nHost: localhost\r\nHost: other\r\n\r\n",
                    b"GET /livez HTTP/1.1\r\nContent-Length : 1\r\n\r\n",
                    b"GET /livez HTTP/1.1\r\nTransfer-Encoding: gzip\r\n\r\n",
                    b"PUT /livez HTTP/1.1\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
                    b"HEAD /livez HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % len(LIVEZ),
                    b"GET /livez HTTP/1.1\r\n\0\r\n", b"GET /livez HTTP/1.1\r\n" + b"a: b\r\n" * 201 + b"\r\n",
                    *(b"GET /livez HTTP/1.1\r\n%s\r\n\r\n0\r\n\r\n" % header for header in BAD_HEADERS),
                    *(CHUNKED + body for body in BAD_CHUNKS),
                    b"GET http://user@localhost/livez HTTP/1.1\r\n\r\n", b"GET ftp://localhost/livez HTTP/1.1\r\n\r\n",
                    b"CONNECT localhost:1 HTTP/1.1\r\n\r\n"):
        with port.socket() as sock:
            sock.sendall(request + LIVEZ)
            text = web.read_all(sock)
        t.ok(text.startswith(b"HTTP/1.1 400") and b"application/json" in text and b" 200 OK" not in text,
             "%r is refused, and ends its connection: %r" % (request, text))


def test_connections(t, port):
    with port.socket() as sock:
        sock.sendall(LIVEZ + b"HEAD /metrics HTTP/1.1\r\n\r\n" + b"GET /commands/ruok HTTP/1.0\r\n\r\n")
        sock.shutdown(socket.SHUT_WR)
        text = web.read_all(sock)
    t.eq(text.count(b" 200 OK\r\n"), 3, "pipelined requests of a client that has closed its side")
    t.ok(b"# HELP" not in text and text.endswith(b'"error" : null\n}\n'), "HEAD has no body: %r" % text)


def test_chunks(t, port):
    request = (b"\r\n" + CHUNKED + b'3;name=value\r\na;b\r\n00A ; a="b;c" ;d\r\n0;x\r\n\r\nend\r\n0;last\r\n'
               b'If-Match: "1"\r\nHost: evil.test\r\n\r\n' + b"GET /v1/nodes/chunks?raw HTTP/1.0\r\n\r\n")
    for size in len(request), 1:
        with port.socket() as sock:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for at in range(0, len(request), size):
                sock.sendall(request[at:at + size])
            text = web.read_all(sock)
        t.ok(text.startswith(b"HTTP/1.1 20") and text.endswith(b"\r\n\r\na;b0;x\r\n\r\nend"),
             f"extensions and trailers are dropped, in pieces of {size}: {text!r}")
    with port.socket() as sock:
        sock.sendall(CHUNKED.replace(b"\r\n\r\n", b"\r\nExpect: 100-continue\r\n\r\n"))
        t.eq(sock.recv(100), b"HTTP/1.1 100 Continue\r\n\r\n", "the client is asked for its body")
        sock.sendall(b"10001\r\n")
        t.eq(web.read_reply(sock).error(), (413, "body_too_large"), "and then refused")


def test_absolute_targets(t, port):
    with port.socket() as sock:
        for target, host, status in ((b"http://localhost:1/commands/ruok?a=b", b"evil.test", 200),
                                     (b"HTTP://127.0.0.1", b"localhost", 200),
                                     (b"http://evil.test/metrics", b"localhost", 403),
                                     (b"https://[::1]/metrics?format=xml", b"localhost", 400)):
            sock.sendall(b"GET %s HTTP/1.1\r\nHost: %s\r\n\r\n" % (target, host))
            t.eq(web.read_reply(sock).status, status, f"{target!r}, on one connection")


def test_partial_writes(t, port):
    port.request("PUT", "/v1/nodes/whole", body=b"whole")
    reply = port.request("PUT", "/v1/nodes/whole", {"Content-Range": "bytes 0-1/5"}, b"WH")
    t.eq((reply.error(), port.get("/v1/nodes/whole?raw").body), ((400, "bad_request"), b"whole"), "Content-Range")


def test_origins(t, port):
    for host, status in (("localhost:1", 200), ("[::1]:80", 200), ("10.1.2.3", 200), (socket.gethostname(), 200),
                         ("Pando.Example.Org.", 200), ("a.b.corp.test", 200), ("corp.test", 403),
                         ("evilcorp.test", 403), ("localhost.evil.test", 403), ("127.0.0.1.evil.test", 403)):
        t.eq(port.get("/metrics", {"Host": host}).status, status, "Host " + host)
    t.eq(port.get("/nothing", {"Host": "evil.test"}).error(), (403, "unknown_host"), "any path")
    t.eq(port.get("/readyz", {"Host": "evil.test"}).status, 200, "a probe may use any name")
    for headers in ({"Origin": "http://evil.test"}, {"Origin": "null"}, {"Origin": "http://127.0.0.1:1"},
                    {"Origin": FRIEND + ".evil.test"}, {"Sec-Fetch-Site": "same-site", "Sec-Fetch-Dest": "script"},
                    {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "iframe"}):
        for method in ("GET", "POST", "OPTIONS"):
            reply = port.request(method, "/commands/dump", headers)
            t.eq((reply.error(), reply.headers["Access-Control-Allow-Origin"]), ((403, "foreign_origin"), None),
                 "%s with %r" % (method, headers))
    for headers in ({"Origin": "http://" + port.address, "Sec-Fetch-Site": "same-origin"},
                    {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}):
        reply = port.get("/metrics", headers)
        t.eq((reply.status, reply.headers["Access-Control-Allow-Origin"]), (200, None), repr(headers))
    for method, status in (("GET", 200), ("OPTIONS", 204)):
        reply = port.request(method, "/metrics", {"Origin": FRIEND, "Sec-Fetch-Site": "cross-site"})
        t.eq((reply.status, reply.headers["Access-Control-Allow-Origin"]), (status, FRIEND), "a listed origin")


def test_sizes(t, port):
    t.eq(port.get("/livez", {"Cookie": "x" * 130000}).status, 200, "headers within the limit")
    t.eq(port.get("/livez", {"X": "x" * 132000}).error(), (400, "bad_request"), "long headers")
    t.eq(port.request("GET", "/livez", body=b"x" * 65536).status, 200, "a body at the limit")
    too_large = (413, "body_too_large")
    t.eq(port.raw(b"PUT /x HTTP/1.1\r\nContent-Length: 65537\r\n\r\n").error(), too_large, "before the body comes")
    t.eq(port.raw(b"PUT /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n10001\r\n").error(), too_large, "a chunk")
    t.eq(port.raw(CHUNKED + b"0" * 132000).error(), (400, "bad_request"), "a chunk's size without end")
    before = hits(port, "http_memory")
    with port.socket() as sock, contextlib.suppress(ConnectionError):
        sock.sendall(CHUNKED + (b"1;" + b"x" * 1000 + b"\r\nx\r\n") * 600)
        t.eq(web.read_all(sock), b"", "extensions without end")
    t.eq(hits(port, "http_memory"), before + 1, "counted")


def test_monitoring_ports(t, ports):
    for port in ports:
        for path in ("/metrics", "/livez", "/readyz", "/commands/stat", "/commands"):
            t.eq(port.get(path).status, 200, path)
        t.eq([port.get(path, {"Host": "zk.test"}).status for path in ("/metrics", "/commands/stat")], [200, 403],
             "an unknown name may only be scraped")
        for method, path in (("GET", "/v1/nodes/"), ("PUT", "/v1/nodes/a"), ("GET", "/")):
            t.eq(port.request(method, path).error(), (404, "no_route"), path)


def test_stop(t, server, port, admin):
    t.ok("listening for HTTP on %s, for monitoring only" % admin.address in server.stderr(), "the client's address")
    with port.socket() as idle, port.socket() as busy:
        idle.sendall(b"GET /met")
        busy.sendall(b"GET /metrics HTTP/1.1\r\n\r\n" * 200)
        t.eq(server.terminate(), 0, "the exit status")


def test_configuration(t):
    with socket.create_server((web.HOST, 0)) as taken, tempfile.TemporaryDirectory() as folder:
        number = taken.getsockname()[1]
        with t.server({"admin.serverPort": number, "metricsProvider.httpPort": number}) as server:
            t.eq(server.stderr().count("is in use by another program; continuing without it"), 2, server.stderr())
        with t.server({"admin.serverPort": 0, "admin.enableServer": "false"}) as server:
            t.ok("HTTP" not in server.stderr(), "nothing listens: " + server.stderr())
        for words, text in ((["--http", "127.0.0.1:%d" % number], "in use by another program; correct httpAddress"),
                            (["--http", "8181"], "expected ADDR:PORT"), (["--http", "::1:80"], "expected ADDR:PORT"),
                            (["--http", "localhost:65536"], "expected ADDR:PORT"),
                            (["--set", "httpsAddress=127.0.0.1:0"], "needs a certificate"),
                            (["--set", "httpAllowedOrigins=*"], "is not an origin"),
                            (["--set", "httpAllowedOrigins=https://a.test/"], "is not an origin"),
                            (["--set", "httpAllowedHosts=a.test:80"], "is not a host name"),
                            (["--set", "httpAllowedHosts=a.test # old"], "# is not a host name"),
                            (["--set", "httpMaxBodyBytes=64m"], "at least twice")):
            done = subprocess.run([t.server_class.path, "--data", folder, "--listen", "127.0.0.1:0", *words],
                                  capture_output=True, text=True, timeout=command.PATIENCE, check=False)
            t.ok(done.returncode == 1 and text in done.stderr, "%s: %s" % (words, done.stderr))


def test_connection_limit(t):
    port, admin = web.Port(), web.Port()
    whoami = b"GET /v1/whoami HTTP/1.1\r\n\r\n"
    with t.server({"httpAddress": port.address, "admin.serverPort": admin.number, "httpMaxConnections": 4,
                   "httpTimeoutMs": NEVER}), contextlib.ExitStack() as stack:
        def connect(source):
            return stack.enter_context(socket.create_connection((web.HOST, port.number), command.PATIENCE, (source, 0)))

        def ask(sock, request=whoami):
            sock.sendall(request)
            return web.read_reply(sock)
        wait_until(lambda: admin.get("/readyz").status == 200, "ready")
        held = [connect("127.0.0.2") for _ in range(3)]
        reply = ask(connect("127.0.0.2"))
        t.eq((reply.error(), reply.headers["Retry-After"]), ((503, "too_many_connections"), "1"), "a fourth")
        t.eq(ask(connect("127.0.0.3")).status, 200, "another address")
        t.eq(ask(connect("127.0.0.4")).status, 503, "the fifth of all")
        t.eq(hits(admin, "http_connections"), 2, "another port is not affected")
        t.eq(ask(connect("127.0.0.4"), b"GET /livez HTTP/1.1\r\nContent-Length: 9\r\n\r\n").status, 503, "with a body")
        slow_probe = connect("127.0.0.4")
        silent = [connect("127.0.0.2") for _ in range(100)]
        t.eq(web.read_all(silent[0]), b"", "connections above the limit make way for each other")
        t.eq(ask(slow_probe, LIVEZ).status, 200, "but not for another address's")
        for path in b"/livez", b"/readyz", b"/commands/ruok", b"/metrics":
            reply = ask(connect("127.0.0.2"), b"GET %s HTTP/1.1\r\n\r\n" % path)
            t.eq((reply.status, reply.headers["Connection"]), (200, "close"), f"{path!r} from the same address")
        t.eq(ask(held[0]).status, 200, "those that were admitted")
        held[0].close()
        wait_until(lambda: port.get("/v1/whoami").status == 200, "the place is free again")


def test_slow_readers(t):
    """The kernel calls a socket writable only when much of its buffer is free, which here takes longer than the
    timeout. A reader that a slow machine has stalled tries again."""
    def read_slowly(port):
        with contextlib.suppress(OSError), port.socket(receive_buffer=16384) as sock:
            sock.sendall(b"GET /v1/nodes/long HTTP/1.0\r\n\r\n")
            text = b""
            while len(text) < 300000 and (part := sock.recv(4096)):
                text += part
                time.sleep(0.02)
            return (text + web.read_all(sock)).endswith(b"}\n")

    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        plain, secure = web.Port(), web.Port(context=ca.context(ca.client("app")))
        with t.server({**ca.settings(ca.member("server")), "httpAddress": plain.address, "httpsAddress": secure.address,
                       "httpTimeoutMs": 500}) as server, server.client() as client:
            client.must("create", "/long", b"\x01" * 1000000)
            for port in plain, secure:
                t.ok(wait_until(lambda port=port: read_slowly(port), "a whole reply"), "a steady reader gets all")


def test_closing_alert(t):
    """A reply that ends with its connection needs TLS's close_notify, even if the socket is full just then."""
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        context = ca.context(ca.client("app"))
        context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
        http, words = web.Port(context=context), web.Port(context=context)
        with t.server({**ca.settings(ca.member("server")), "httpsAddress": http.address,
                       "secureClientPort": words.number, "secureClientPortAddress": words.host}, start=False) as server:
            plain = server.command
            server.command = lambda: preloaded(built.FULL_SOCKET) + plain()
            server.start()
            for port, request in (http, b"GET /metrics HTTP/1.0\r\n\r\n"), (words, b"srvr"):
                with port.socket() as sock:
                    sock.suppress_ragged_eofs = False
                    sock.sendall(request)
                    t.ok(web.read_all(sock).endswith(b"\n"), "the whole reply, and no error at its end")


def test_time_limits(t):
    """A slow machine may also time out the requests that should work, so those are repeated."""
    port = web.Port()

    def served():
        with contextlib.suppress(OSError), port.socket() as sock:
            sock.sendall(LIVEZ)
            return web.read_all(sock).startswith(b"HTTP/1.1 200")

    def dripping_is_cut():
        try:
            slow.sendall(b"x")
        except ConnectionError:
            return True
        return False

    with t.server({"httpAddress": port.address, "httpTimeoutMs": 200, "httpIdleTimeoutMs": 50,
                   "httpMaxHeaderBytes": "1m"}):
        with port.socket() as silent, port.socket() as slow:
            wait_until(dripping_is_cut, "a request that never ends, although bytes keep coming")
            t.eq(web.read_all(silent), b"", "no request")
        wait_until(served, "an idle connection is closed after its reply")


def test_https(t):
    with tempfile.TemporaryDirectory() as folder:
        ca, other = pki.CA(folder), pki.CA(os.path.join(folder, "other"), "other")
        root, ops, app, revoked = (ca.client(name) for name in ("root", "ops", "app", "revoked"))
        secure, number, plain = pandotest.free_port(), pandotest.free_port(), web.Port()
        settings = {**ca.settings(ca.member("server")), "httpsAddress": "127.0.0.1:%d" % number,
                    "httpAddress": plain.address, "secureClientPort": secure, "secureClientPortAddress": web.HOST,
                    "X509AuthenticationProvider.superUser": "CN=root", "ssl.crlFile": ca.crl(revoked)}

        def port(who):
            return web.Port(number, ca.context(who))

        def refused(who):
            try:
                port(who).get("/livez")
            except (ssl.SSLError, ConnectionError):
                return True
            return False

        with t.server(settings) as server:
            wait_until(lambda: plain.get("/readyz").status == 200, "ready")
            t.ok(refused(None), "a certificate is needed, as on the client port")
            t.ok(server.output.wait_line(lambda line: "HTTPS handshake failed: it presented no certificate" in line,
                                         command.PATIENCE), "the log says why")
            t.ok(refused(revoked) and refused(other.client("root")), "and it must be good")
            with socket.create_connection(("127.0.0.1", number)) as sock:
                sock.sendall(b"GET /livez HTTP/1.1\r\n\r\n")
                counts = ["zk_pando_tls_client_refused_%s\t1\n" % reason
                          for reason in ("no_certificate", "revoked", "untrusted", "plaintext")]
                wait_until(lambda: all(line in server.word("mntr") for line in counts), "each refusal to be counted")
            t.eq(port(app).get("/metrics", {"Host": "any.test"}).status, 200, "TLS makes any name safe")
            t.eq(port(app).get("/livez", {"Origin": "http://" + port(app).address}).status, 403, "another scheme")
            t.eq(port(app).raw(b"PUT /x HTTP/1.1\r\nContent-Length: 99999999\r\n\r\n").error(),
                 (413, "body_too_large"), "the parser's errors")
            for words in (("grant", "watch", "m", "/"), ("bind", "watch", "x509:CN=ops"), ("mode", "enforce")):
                command.expect(t, command.pando("-s", "127.0.0.1:%d" % secure, "access", *words, PANDO_CA=ca.cert,
                                                PANDO_CERT=root.cert, PANDO_KEY=root.key), 0)
            with server.client():
                for name, caller, status in (("root", port(root), 200), ("ops", port(ops), 200),
                                             ("app", port(app), 403), ("anybody", plain, 403)):
                    for what in ("dump", "connections", "sessions"):
                        t.eq(caller.get("/commands/" + what).status,
                             200 if (name, what) == ("app", "sessions") else status, "%s for %s" % (what, name))
                    t.eq(bool(caller.command("stats")["connections"]), status == 200, "stats' clients for " + name)
                t.eq(port(app).command("sessions")["sessions"], [], "app has none of its own")
            t.eq(plain.metrics()["pando_access_refused_total"], 7, "refusals")
            t.eq(server.terminate(), 0, "the exit status")
            server.settings["httpsClientAuth"] = "want"
            server.start()
            wait_until(lambda: plain.get("/readyz").status == 200, "ready")
            t.eq(port(None).get("/commands/dump").status, 403, "want: no certificate, no identity")
            t.ok(refused(other.client("ops")), "want: a certificate must still be good")
