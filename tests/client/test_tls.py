"""TLS in libpando (tls.c) and in the pando command."""

import contextlib
import os
import socket
import ssl
import struct
import subprocess
import tempfile
import threading

import pytest

import built
import pandotest
import pki
from command import PATIENCE, TOOL, environment, expect, pando
from variants import Variant

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]
PROGRAM = built.target("tests/client/client_tls")


class SecureServer:
    """A server with a plain port and a secure one that requires client certificates."""

    def __init__(self, runner, stack):
        self.folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-tls-"))
        self.ca, self.other_ca = pki.CA(self.folder), pki.CA(self.folder, "other")
        self.member, self.alice = self.ca.member("zk", ["127.0.0.1", "zk.example.net"]), self.ca.client("alice")
        self.stranger = self.other_ca.client("stranger")
        port = pandotest.free_port()
        settings = {"secureClientPort": port, "secureClientPortAddress": "127.0.0.1",
                    "ssl.keyStore.location": self.member.pem(), "ssl.trustStore.location": self.ca.cert,
                    "ssl.trustStore.type": "PEM"}
        if runner.real:
            settings.update({"serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
                             "ssl.hostnameVerification": "false"})
        self.server = stack.enter_context(runner.server(settings))
        self.port, self.hosts = port, "127.0.0.1:%d" % port
        self.trusting = ("-s", self.hosts, "--ca", self.ca.cert)
        self.options = (*self.trusting, "--cert", self.alice.cert, "--key", self.alice.key)


class Mock:
    """A TLS server that grants read-only sessions and answers isro. `received` has the start of each request."""

    def __init__(self, identity):
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(identity.cert, identity.key)
        self.context.sni_callback = lambda _, name, __: self.names.append(name)
        self.names, self.received = [], []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.hosts = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, plain):
        with contextlib.suppress(OSError), plain, self.context.wrap_socket(plain, server_side=True) as conn:
            self.received.append(conn.recv(4096)[:4])
            if b"isro" in self.received:
                conn.sendall(b"ro")
                return
            conn.sendall(struct.pack(">iiiqi16s?", 37, 0, 600000, 1, 16, bytes(16), True))
            while conn.recv(4096):
                pass


@pytest.fixture(scope="module")
def site(t):
    with contextlib.ExitStack() as stack:
        site = SecureServer(t, stack)
        yield site


@pytest.fixture
def program():
    return PROGRAM


def test_library(t, site, program):
    """libpando in each way of running."""
    stranger = pki.write(os.path.join(site.folder, "renewed.pem"), pki.read(site.stranger.pem()))
    pki.write(stranger + ".next", pki.read(site.alice.pem()))
    rounds = "1" if t.real else "8"  # eight overflow the socket's buffer; a cold JVM encrypts too slowly for that
    done = subprocess.run([program, site.hosts, site.ca.cert, site.alice.cert, site.alice.key, stranger, rounds],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment(), timeout=PATIENCE,
                          check=False)
    expect(t, (done.returncode, done.stdout.decode()), 0, ", 0 failed")


def test_commands(t, site):
    """Every kind of connection that the command opens."""
    expect(t, pando(*site.options, "create", "/secret", "swordfish"), 0)
    expect(t, pando("-s", site.server.hosts, "get", "/secret"), 0, "swordfish")
    expect(t, pando(*site.options, "whoami"), 0, "x509", "CN=alice")
    expect(t, pando(*site.options, "status"), 0, "standalone")
    expect(t, pando(*site.options, "-o", "json", "top", "--count", "1"), 0, '"serves":true')
    expect(t, pando(*site.options, "lock", "/lock", "--", TOOL, "get", "/secret"), 0, "swordfish")
    folder, name = os.path.split(site.ca.cert)
    expect(t, pando(*site.options, "--ca", name, "lock", "/lock", "--", "env", "-C", "/", TOOL, "get", "/secret",
                    cwd=folder), 0, "swordfish")
    for load in (("mixed", "--size", "1000" if t.real else "400000", "--nodes", "2", "--count", "100"),
                 ("watch", "--count", "2"), ("sessions",)):
        expect(t, pando(*site.options, "-o", "json", "bench", *load, "--connections", "2"), 0, '"errors": 0')


def test_refused_clients(t, site):
    """A refused client is told why."""
    for words, status in ((("ls", "/"), 7), (("lock", "/lock", "--", "true"), 7), (("status",), 8),
                          (("bench", "get", "--connections", "1"), 7)):
        expect(t, pando(*site.trusting, *words), status, "requires a client certificate")
    expect(t, pando(*site.trusting, "--cert", site.stranger.pem(), "ls", "/"), 7, "client certificate")
    expired = site.ca.client("late", dates=pki.EXPIRED)
    expect(t, pando(*site.trusting, "--cert", expired.pem(), "ls", "/"), 7, "client certificate")


def test_wrong_ports(t, site):
    """TLS on a plain port, and the reverse.

    Such a server may be starting, so the command keeps trying; a slow machine needs longer for one attempt."""
    for words, text in (((*site.options, "-s", site.server.hosts), "is this a plain port?"),
                        (("-s", site.hosts), "says why a server is not serving; a secure port needs --tls")):
        for timeout in ("300ms", "3s", "30s"):
            result = pando(*words, "--timeout", timeout, "ls", "/")
            if text in result[1]:
                break
        expect(t, result, 8, text)


@pytest.mark.when(zookeeper=False)
def test_plain_source(t, site):
    """Import from a plain source."""
    expect(t, pando(*site.options, "create", "-p", "/old/a", "moved"), 0)
    expect(t, pando(*site.options, "create", "/new"), 0)
    expect(t, pando(*site.options, "-s", site.hosts + "/new", "import", "--plain-source", site.server.hosts + "/old"),
           0)
    expect(t, pando(*site.options, "get", "/new/a"), 0, "moved")


@pytest.mark.when(zookeeper=False)
def test_secure_source(t, site):
    """Import with the source's own certificate."""
    member = (*site.trusting, "--cert", site.member.pem())
    for path, owner, options in ("/alice", "alice", site.options), ("/copy", "zk", member):
        expect(t, pando(*options, "create", path, "", "x509:CN=%s:cdrwa" % owner), 0)
    expect(t, pando(*site.options, "create", "/alice/a", "", "x509:CN=alice:cdrwa"), 0)
    copy = (*member, "-s", site.hosts + "/copy", "import", site.hosts + "/alice", "/a", "--source-ca", site.ca.cert)
    expect(t, pando(*copy, "--source-cert", site.member.pem()), 7, "/a", "--source-*")
    expect(t, pando(*copy, "--source-cert", "missing.pem"), 2, "the source: ", "missing.pem")
    expect(t, pando(*copy, "--plain-source"), 2, "--plain-source and --source-ca exclude each other")
    expect(t, pando(*site.options, "acl", "set", "/alice/a", "x509:CN=alice:cdrwa,x509:CN=zk:r"), 0)
    expect(t, pando(*copy, "--source-cert", site.alice.cert, "--source-key", site.alice.key), 0, "1 nodes verified")


@pytest.mark.when(zookeeper=False)
def test_variables(t, site):
    """The environment."""
    env = {"PANDO_SERVERS": site.hosts, "PANDO_CA": site.ca.cert, "PANDO_CERT": site.alice.pem()}
    expect(t, pando("whoami", **env), 0, "CN=alice")
    expect(t, pando("whoami", "--cert", site.member.pem(), **env, PANDO_TLS="0"), 0, "CN=zk")
    expect(t, pando("-s", site.server.hosts, "ls", "/", **env, PANDO_TLS="0"), 0, "zookeeper")
    expect(t, pando("ls", "/", **env, PANDO_TLS="maybe"), 2, "PANDO_TLS=maybe: expected 1 or 0")
    del env["PANDO_CA"]
    expect(t, pando("ls", "/", **env), 7, "unknown CA")
    expect(t, pando("--tls", "ls", "/", **env, SSL_CERT_FILE=site.ca.cert), 0, "zookeeper")


@pytest.mark.when(zookeeper=False)
def test_formats(t, site):
    """Formats of files."""
    def file(name, data):
        return pki.write(os.path.join(site.folder, name), data)

    def whoami(*options):
        return pando(*site.trusting, *options, "whoami")

    alice = site.alice
    password, wrong = (("--key-password-file", file(name, name.encode() + b"\r\n")) for name in ("sesame", "barley"))
    encrypted = file("locked.key", pki.openssl("pkey", "-in", alice.key, "-aes128", "-passout", "pass:sesame"))
    der = [file(kind + ".der", pki.openssl(kind, "-in", path, "-outform", "DER"))
           for kind, path in (("x509", alice.cert), ("pkey", alice.key))]
    pasted = file("pasted", b"".join(b"\xef\xbb\xbf  " + pki.read(path).replace(b"\n", b"\r\n  ")
                                     for path in (alice.key, alice.cert)))
    below = pki.CA(site.folder, "intermediate", site.ca).client("alice")
    for options in (("--cert", alice.pkcs12("sesame"), *password), ("--cert", der[0], "--key", der[1]),
                    ("--cert", alice.cert, "--key", encrypted, *password), ("--cert", pasted), ("--cert", below.pem())):
        expect(t, whoami(*options), 0, "CN=alice")
    damaged = file("damaged", pki.read(site.ca.cert) + pki.read(site.other_ca.cert)[:200])
    for options, text in ((("--cert", alice.pkcs12("sesame"), *wrong), "wrong password"),
                          (("--cert", alice.cert, "--key", encrypted, *wrong), "wrong password"),
                          (("--cert", alice.cert, "--key", encrypted), "no password was given"),
                          (("--cert", alice.cert, "--key", site.member.key), "does not belong"),
                          (("--cert", alice.cert), "no private key"), (("--key", alice.key), "without its certificate"),
                          (("--ca", alice.key), "no certificate"), (("--ca", damaged), "certificate 2 is damaged"),
                          (("--ca", file("jks", b"\xfe\xed\xfe\xed\0\0\0\2")), "keytool -importkeystore"),
                          (("--ca", file("huge", bytes((4 << 20) + 1))), "larger than 4 MiB"),
                          (("--ca", site.folder), "not a regular file"), (("--ca", ""), "needs a value")):
        expect(t, whoami(*options), 2, text)


@pytest.mark.when(zookeeper=False)
def test_names(t, site):
    """Host names."""
    by_name = (*site.options, "-s", "localhost:%d" % site.port)
    expect(t, pando(*by_name, "ls", "/"), 7, "not valid for localhost, only for 127.0.0.1, zk.example.net")
    expect(t, pando(*by_name, "--tls-name", "zk.example.net.", "ls", "/"), 0, "zookeeper")
    expect(t, pando(*by_name, "--tls-any-name", "ls", "/"), 0, "zookeeper")
    expect(t, pando(*by_name, "--tls-any-name", "--ca", site.other_ca.cert, "ls", "/"), 7, "unknown CA")


@pytest.mark.when(zookeeper=False)
def test_refused_servers(t, site):
    """A server with a bad certificate is told nothing."""
    for identity, text in ((site.other_ca.member("foreign"), "unknown CA"),
                           (site.ca.member("expired", dates=pki.EXPIRED), "has expired"),
                           (site.ca.member("early", dates=pki.NOT_YET_VALID), "not valid yet"),
                           (site.ca.member("elsewhere", ["localhost"]), "not valid for this address"),
                           (site.ca.client("poser", hosts=pki.LOOPBACK), "not meant for servers")):
        with contextlib.closing(Mock(identity)) as mock:
            options = (*site.options, "-s", mock.hosts)
            expect(t, pando(*options, "ls", "/"), 7, text)
            expect(t, pando(*options, "status"), 8, text)
            expect(t, pando(*options, "bench", "get", "--connections", "1"), 7, text)
            t.eq(mock.received, [], "what a server with a bad certificate is told")


@pytest.mark.when(zookeeper=False)
def test_one_bad_server(t, site):
    """One bad server among good ones."""
    with contextlib.closing(Mock(site.other_ca.member("rogue"))) as mock:
        expect(t, pando(*site.options, "-s", ",".join([mock.hosts] * 5 + [site.hosts]), "ls", "/"), 0, "zookeeper")


@pytest.mark.when(zookeeper=False)
def test_read_only_probe(t, site):
    """The search for a writable server."""
    with contextlib.closing(Mock(site.member)) as mock:
        words = [TOOL, *site.options, "-s", mock.hosts + "," + mock.hosts, "--tls-name", "zk.example.net",
                 "--read-only", "get", "/"]
        with subprocess.Popen(words, env=environment(), stderr=subprocess.DEVNULL) as process:
            try:
                pandotest.wait_until(lambda: b"isro" in mock.received, "isro over TLS")
            finally:
                process.kill()
        t.eq(set(mock.names), {"zk.example.net"}, "server name indication")
