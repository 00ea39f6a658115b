"""TLS on the client ports: who gets in and as whom, which files are read, and their reload."""

import contextlib
import os
import re
import resource
import select
import signal
import socket
import ssl
import subprocess
import tempfile
import warnings

import pytest

import pandotest
import pki
import zkwire
from pandotest import free_port, wait_until
from zkwire import ALL, NOAUTH, TlsAddress

pytestmark = [pytest.mark.quick, pytest.mark.asan]

PREFIX = "zk_pando_tls_client_"
VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)


class ClientCertificates(pki.Certificates):
    """Good and bad certificates for the client port."""

    def __init__(self, folder):
        super().__init__(folder)
        self.renewed = self.ca.member("renewed")
        self.alice, self.bob = self.ca.client("alice"), self.ca.client("bob")
        self.admin = self.ca.client("admin", subject="/O=Example, Inc./CN=admin")
        self.stranger = self.other_ca.client("alice")
        self.expired = self.ca.issue("expired", pki.LOOPBACK, dates=pki.EXPIRED)
        self.revoked = self.ca.client("revoked")
        self.crl = self.file("first.crl", pki.read(self.ca.crl(self.revoked)))

    def settings(self, **more):
        return {"secureClientPort": free_port(), "secureClientPortAddress": "127.0.0.1",
                **self.ca.settings(self.server), **{"ssl." + key: value for key, value in more.items()}}

    def address(self, server, who, version=None):
        context = self.ca.context(who)
        if version:
            context.minimum_version = context.maximum_version = version
        return TlsAddress(secure_port(server), context)


def secure_port(server):
    return "127.0.0.1", server.settings["secureClientPort"]


def metrics(server):
    return {name: int(value) for name, value in re.findall(r"^%s(\w+)\t(\d+)" % PREFIX, server.word("mntr"), re.M)}


def refusals(server):
    return {name[len("refused_"):]: count for name, count in metrics(server).items() if name.startswith("refused_")}


def gets_in(address):
    try:
        with zkwire.Client(address) as client:
            client.close_session()
        return True
    except (ssl.SSLError, ConnectionError, zkwire.Closed):
        return False


def is_refused(t, server, address, reason, what):
    """Checks that a connection fails, and that it alone is counted."""
    expected = refusals(server)
    t.ok(not gets_in(address), what + " is refused")
    wait_until(lambda: refusals(server) != expected, "the count of " + what)
    expected[reason] += 1
    t.eq(refusals(server), expected, "the counts after " + what)


def identities(address):
    with zkwire.Client(address) as client:
        return dict(client.must("who_am_i"))


def certificate_at(address):
    with zkwire.connect(address) as sock:
        return sock.getpeercert(True)


def check(settings):
    """The status and messages of pandod --check."""
    options = [word for pair in settings.items() for word in ("--set", "%s=%s" % pair)]
    done = subprocess.run([pandotest.Pandod.path, "--check", *options], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=zkwire.PATIENCE, check=False)
    return done.returncode, done.stderr


@pytest.fixture(scope="module")
def site():
    with tempfile.TemporaryDirectory(prefix="pando-tls-") as folder:
        site = ClientCertificates(folder)
        yield site


@pytest.fixture(scope="module")
def server(t, site):
    with t.server({**site.settings(crlFile=site.crl), "ioThreads": 2, "handshakeTimeoutMs": "10m",
                   "X509AuthenticationProvider.superUser": r"CN=admin,O=Example\, Inc."}) as server:
        yield server


def test_each_refusal(t, site, server):
    """Each bad client is refused and counted."""
    intermediate = pki.CA(site.folder, "intermediate", site.ca)
    cases = [("another CA", site.stranger, "untrusted"), ("an expired certificate", site.expired, "expired"),
             ("a revoked one", site.revoked, "revoked"), ("none", None, "no_certificate"),
             ("a server's", site.ca.issue("web", usage="serverAuth"), "purpose"),
             ("a CA without a CRL", intermediate.client("carol"), "crl")]
    with zkwire.Client(site.address(server, site.alice), timeout=40000) as bystander:
        for version in VERSIONS:
            for what, who, reason in cases:
                is_refused(t, server, site.address(server, who, version), reason, what)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)
            old = site.address(server, site.alice, ssl.TLSVersion.TLSv1_1)
        old.context.set_ciphers("DEFAULT:@SECLEVEL=0")
        is_refused(t, server, old, "protocol", "TLS 1.1")
        is_refused(t, server, secure_port(server), "plaintext", "plain text")
        is_refused(t, server, TlsAddress(secure_port(server), site.other_ca.context()), "aborted",
                   "a client that distrusts the server")
        t.eq(bystander.err("exists", "/"), 0, "the bystander")
    logged = server.output.wait_line(lambda line: 'subject "CN=alice"' in line, zkwire.PATIENCE)
    t.ok(logged and "trust store" in logged, "the log names the certificate and the remedy: %s" % logged)


def test_x509_identities(t, site, server):
    """A certificate gives an x509 identity."""
    for version in VERSIONS:
        t.eq(identities(site.address(server, site.alice, version)), {"ip": "127.0.0.1", "x509": "CN=alice"},
             "who_am_i over %s" % version)
    with zkwire.Client(site.address(server, site.alice)) as alice:
        alice.must("auth", "x509", b"")
        alice.must("create", "/mine", b"secret", [(ALL, "auth", "")])
        t.eq(alice.must("get_acl", "/mine")[0], [(ALL, "x509", "CN=alice")], "auth stands for the subject")
    with zkwire.Client(site.address(server, site.bob)) as bob, server.client() as plain:
        t.eq([bob.err("get", "/mine"), plain.err("get", "/mine")], [NOAUTH, NOAUTH], "others")
    with zkwire.Client(site.address(server, site.admin)) as admin:
        t.eq(admin.must("get", "/mine")[0], b"secret", "the super user")
    t.eq(zkwire.four_letters(site.address(server, site.alice), "ruok"), "imok", "a four-letter command")


def test_bulk(t, site, server):
    """Large and pipelined requests.

    Requests that end in the middle of records, and replies that overfill the socket."""
    data = os.urandom(900_001)
    with zkwire.Client(site.address(server, site.alice)) as client:
        client.must("create", "/large", data)
        client.send_bytes(b"".join(client.encode("get", "/large") for _ in range(8)))
        t.ok(all(client.recv().value[0] == data for _ in range(8)), "large replies arrive intact")
        sizes = [size * 37 % 5000 for size in range(150)]
        client.send_bytes(b"".join(client.encode("set", "/large", data[:size]) for size in sizes))
        t.ok(all(client.recv().value.data_length == size for size in sizes), "pipelined requests are all answered")


def test_one_frame_for_each_poll(t, site, server):
    """A client that polls for each reply gets them all.

    As kazoo does: it polls the socket before each frame, whatever OpenSSL has decrypted already."""
    with zkwire.Client(site.address(server, site.alice)) as client:
        client.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)  # a record for each, but one packet
        for _ in range(20):
            client.send("ping")
        client.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        for _ in range(20):
            if not t.ok(select.select([client.sock], [], [], 20)[0], "the socket is readable"):
                return
            for _ in range(20):  # the length and header of a ping's reply
                client.sock.recv(1)


def test_stalled_handshakes(t, site, server):
    """Stalled handshakes hold up nobody."""
    before = refusals(server)
    with contextlib.ExitStack() as stack:
        socket.create_connection(secure_port(server)).close()  # a health check
        for number in range(200):
            stack.enter_context(socket.create_connection(secure_port(server))).sendall(b"\x16\x03\x01"[:number % 4])
        t.ok(gets_in(site.address(server, site.alice)), "a client gets in while others stall")
        t.eq(refusals(server), before, "nobody is refused for that")


def half_a_handshake(t, site, server):
    """A socket whose ClientHello the server has answered."""
    context, hello = site.ca.context(site.alice), ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost").do_handshake()
    sock = zkwire.connect(secure_port(server))
    sock.sendall(hello.read())
    t.eq(sock.recv(1), b"\x16", "the server has begun")
    return sock


def test_flood(t, site):
    """A flood displaces only its own handshakes.

    More abandoned handshakes than the server keeps, from another address, while a client is in the middle of its
    own."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(t.server({**site.settings(), "ioThreads": 1, "handshakeTimeoutMs": "10m",
                                               "memoryBudgetBytes": "1g"}))
        slow = stack.enter_context(half_a_handshake(t, site, server))
        for _ in range(1100):
            stack.enter_context(socket.create_connection(secure_port(server), None, ("127.0.0.2", 0))).send(b"\x16")
        wait_until(lambda: refusals(server)["overload"] == 1101 - 1024, "the surplus to make way", pause=0.1)
        hang_ups = select.poll()
        hang_ups.register(slow, select.POLLRDHUP)
        t.eq(hang_ups.poll(0), [], "the oldest handshake survives")
        t.ok(gets_in(site.address(server, site.alice)), "a client gets in")


def test_crowd(t, site):
    """A crowd does not displace the handshakes that have begun.

    More handshakes than the smallest budget holds. They time out before they may be displaced."""
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(t.server({**site.settings(), "ioThreads": 1, "handshakeTimeoutMs": 2500,
                                               "memoryBudgetBytes": "16m"}))
        for _ in range(80):
            stack.enter_context(socket.create_connection(secure_port(server))).send(b"\x16")
        select.select([], [], [], 0.6)
        later = stack.enter_context(socket.create_connection(secure_port(server)))
        select.select([], [], [], 0.6)
        were_queued = not any(refusals(server).values())
        wait_until(lambda: sum(refusals(server).values()) >= 80, "their end", pause=0.05)
        if were_queued:
            t.ok(select.select([later], [], [], 0)[0], "those that had to queue outlive a later connection")
        t.eq(refusals(server)["overload"], 0, "displaced handshakes")


def test_memory_budget(t, site):
    """The memory budget bounds the connections.

    The smallest budget has room for 64 TLS connections."""
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(t.server({**site.settings(), "memoryBudgetBytes": "16m", "ioThreads": 1,
                                               "handshakeTimeoutMs": "10m", "maxSessionTimeout": "10m"}))
        alice = site.address(server, site.alice)
        clients = [stack.enter_context(zkwire.Client(alice, timeout=600000)) for _ in range(63)]
        stack.enter_context(half_a_handshake(t, site, server))
        clients.append(stack.enter_context(zkwire.Client(alice, timeout=600000)))
        t.eq(refusals(server)["overload"], 1, "an unfinished handshake makes way")
        is_refused(t, server, alice, "overload", "one more")
        t.ok(all(client.err("exists", "/") == 0 for client in clients), "the others are served")
        clients[0].close_session()
        wait_until(lambda: gets_in(alice), "the place to be free again")


def test_late_handshake(t, site):
    """A handshake has a deadline."""
    with t.server({**site.settings(), "handshakeTimeoutMs": 1}) as server:
        with zkwire.connect(secure_port(server)) as sock, contextlib.suppress(ConnectionError):
            t.eq(sock.recv(1), b"", "a silent connection is closed")
        t.ok(server.output.wait_line(lambda line: "did not complete the handshake" in line, zkwire.PATIENCE),
             "and logged")


def test_client_auth(t, site):
    """clientAuth, port unification, versions and suites."""
    with t.server({**site.ca.settings(site.server), "ssl.clientAuth": "want", "client.portUnification": "true",
                   "ssl.enabledProtocols": "TLSv1.2"}) as server:
        t.eq(identities(server.address), {"ip": "127.0.0.1"}, "plain on a unified port")
        t.eq(identities(TlsAddress(server.address, site.ca.context())), {"ip": "127.0.0.1"}, "want, without")
        with_alice = TlsAddress(server.address, site.ca.context(site.alice))
        t.eq(identities(with_alice).get("x509"), "CN=alice", "want, with a certificate")
        is_refused(t, server, TlsAddress(server.address, site.ca.context(site.expired)), "expired", "want, a bad one")
        with_alice.context.minimum_version = ssl.TLSVersion.TLSv1_3
        is_refused(t, server, with_alice, "protocol", "a version that is not enabled")
    with t.server(site.settings(clientAuth="none", caFile="", ciphersuites="TLS_AES_256_GCM_SHA384")) as server:
        t.eq(identities(site.address(server, site.stranger)), {"ip": "127.0.0.1"}, "none gives no identity")
        with zkwire.connect(site.address(server, None)) as sock:
            t.eq(sock.cipher()[0], "TLS_AES_256_GCM_SHA384", "the configured suite")
        is_refused(t, server, site.address(server, None, VERSIONS[0]), "protocol", "a version without a suite")


class FromFile(pandotest.Pandod):
    def command(self):
        text = "".join("%s=%s\n" % pair for pair in {"dataDir": self.data, **self.settings}.items())
        return [self.path, "-c", pki.write(os.path.join(self.folder, "zoo.cfg"), text.encode())]


def test_zookeeper_stores(t, site):
    """ZooKeeper's stores work unchanged."""
    trust = site.file("trust.p12", pki.openssl("pkcs12", "-export", "-nokeys", "-in", site.ca.cert,
                                               "-passout", "pass:trustword"))
    indented = site.file("indented.pem", pki.read(site.other_ca.cert) + re.sub(b"(?m)^", b"  ", pki.read(site.ca.cert)))
    pem = {"ssl.keyStore.location": site.server.pem(), "ssl.keyStore.type": "PEM", "ssl.keyStore.password": "",
           "ssl.trustStore.location": indented, "clientPort": 0}
    pkcs12 = {"ssl.keyStore.location": site.server.pkcs12("keyword", "-legacy"), "ssl.keyStore.password": "keyword",
              "ssl.trustStore.location": trust, "ssl.trustStore.passwordPath": site.file("password", b"trustword\n")}
    for stores in (pem, pkcs12):
        with FromFile({"secureClientPort": free_port(), "secureClientPortAddress": "127.0.0.1", **stores,
                       "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory"}) as server:
            t.ok("serving on 127.0.0.1:%d (TLS)," % secure_port(server)[1] in server.ready_line, "no plain port")
            t.eq(identities(site.address(server, site.alice)).get("x509"), "CN=alice", "the identity")
            said = zkwire.four_letters(site.address(server, site.alice), "conf") + server.stderr()
            t.ok("ssl.keyStore.location" in said and not re.search("keyword|trustword", said), "no password shows")
            with socket.create_connection(secure_port(server)) as unfinished:
                unfinished.sendall(b"\x16")
                t.eq(server.terminate(), 0, "a shutdown during a handshake")


def test_bad_settings(t, site):
    """Bad files and settings are explained."""
    own = site.server
    locked = site.file("locked.key", pki.openssl("pkey", "-in", own.key, "-aes128", "-passout", "pass:word"))
    der = site.file("crl.der", pki.openssl("crl", "-in", site.crl, "-outform", "DER"))
    t.eq(check(site.settings(keyFile=locked, crlFile=der, **{"keyStore.password": "word"}))[0], 0,
         "an encrypted key and a DER CRL")
    status, said = check(site.settings(caFile=site.file("both.pem", pki.read(site.ca.cert) + pki.read(site.crl))))
    t.ok(status == 0 and "expiry is not checked" in said, "a CRL among the CAs gives %d, %r" % (status, said))
    for kind, warned in (("RSA", True), ("ECDSA", False)):
        status, said = check(site.settings(ciphersuites="TLS_ECDHE_%s_WITH_AES_128_GCM_SHA256" % kind))
        t.eq((status, "type of key" in said), (0, warned), "an EC key with a suite for " + kind)
    impostor = pki.CA(os.path.join(site.folder, "impostor"))
    for more, wanted in (
            ({"certFile": site.file("old.jks", b"\xfe\xed\xfe\xed\0\0\0\2")}, "keytool -importkeystore -srckeystore"),
            ({"certFile": own.pkcs12("right"), "keyStore.password": "wrong"}, "check the store's password"),
            ({"keyFile": locked}, "is encrypted"),
            ({"keyFile": site.alice.key}, "does not match the certificate"),
            ({"keyFile": own.cert}, "has no private key"),
            ({"caFile": site.file("cut.crt", pki.read(site.ca.cert) + pki.read(own.cert)[:200])}, "incomplete PEM"),
            ({"caFile": own.key}, "has no certificate"),
            ({"caFile": site.file("text", b"no certificate")}, "is not PEM, DER or PKCS12"),
            ({"caFile": site.folder}, "is not a regular file"),
            ({"caFile": own.key + ".absent"}, "No such file"),
            ({"caFile": ""}, "needs a CA"),
            ({"crlFile": own.cert}, "has no CRL"),
            ({"crlFile": impostor.crl()}, "did not sign"),
            ({"enabledProtocols": "TLSv1,TLSv1.1"}, "must include TLSv1.2 or TLSv1.3"),
            ({"ciphersuites": "TLS_NONSENSE"}, "names no suite"),
            ({"quorum.secretFile": own.key}, "needs sslQuorum=true")):
        status, said = check(site.settings(**more))
        t.ok(status == 1 and wanted in said, "%r gives %d, %r" % (more, status, said))


def test_reload_files(t, site):
    """Files are reloaded, unless they are bad.

    The layout of a Kubernetes secret: each file is a link into ..data, which is swapped."""
    mount = os.path.join(site.folder, "mount")
    os.mkdir(mount)

    def publish(cert, key, crl):
        version = tempfile.mkdtemp(dir=mount)
        for name, source in (("certFile", cert), ("keyFile", key), ("crlFile", crl)):
            pki.write(os.path.join(version, name), pki.read(source))
        os.symlink(version, os.path.join(mount, "..next"))
        os.replace(os.path.join(mount, "..next"), os.path.join(mount, "..data"))

    def counted(name, action):
        before = metrics(server)[name]
        action()
        wait_until(lambda: metrics(server)[name] > before, name)

    def hang_up_after(*files):
        publish(*files)
        server.signal(signal.SIGHUP)

    links = {name: os.path.join(mount, name) for name in ("certFile", "keyFile", "crlFile")}
    for name, link in links.items():
        os.symlink(os.path.join("..data", name), link)
    publish(site.server.cert, site.server.key, site.crl)
    with t.server(site.settings(**links)) as server, \
            zkwire.Client(site.address(server, site.alice), timeout=40000) as early:
        alice = site.address(server, site.alice)
        t.eq(metrics(server)["certificate_expiry"], 4102358400, "the expiry in seconds since 1970")
        counted("reloads", lambda: server.signal(signal.SIGHUP))
        counted("reloads", lambda: publish(site.renewed.cert, site.renewed.key, site.ca.crl(site.bob)))
        t.eq(certificate_at(alice), site.renewed.der(), "the certificate after the swap")
        is_refused(t, server, site.address(server, site.bob), "revoked", "a newly revoked certificate")
        for files, wanted in (((site.server.cert, site.renewed.key, site.crl), "does not match"),
                              ((site.expired.cert, site.expired.key, site.crl), "expired"),
                              ((site.server.cert, site.server.key, site.ca.crl(dates=pki.EXPIRED)), "a CRL in")):
            counted("reload_failures", lambda files=files: hang_up_after(*files))
            t.ok(server.output.wait_line(lambda line, wanted=wanted: "reload failed" in line and wanted in line,
                                         zkwire.PATIENCE), "the log says: " + wanted)
            t.eq(certificate_at(alice), site.renewed.der(), "the certificate after bad files")
        counted("reloads", lambda: pki.write(os.path.realpath(links["crlFile"]), pki.read(site.crl)))
        t.eq(certificate_at(alice), site.server.der(), "the certificate after the repair")
        t.eq(early.err("exists", "/"), 0, "a connection from before all reloads")


@pytest.mark.usefixtures("site")
def test_hang_up_without_tls(t):
    """SIGHUP does nothing without TLS."""
    with t.server() as server:
        server.signal(signal.SIGHUP)
        t.eq(server.terminate(), 0, "the status")
