"""Key stores and trust stores made by keytool and openssl. Java says which certificate each presents and whom it
trusts, and pandod and the command must agree."""

import contextlib
import json
import os
import shutil
import ssl
import subprocess
import tempfile

import pytest

import jvm
import pandotest
import pki
import web
import zkwire
from command import PATIENCE, expect, pando

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = [pytest.mark.slow, pytest.mark.interop, pytest.mark.jars]

WORD = "changeit"
NO_PASSWORD = ["-J-Dkeystore.pkcs12.%sAlgorithm=NONE" % name for name in ("certProtection", "mac")]
# Stores that Java cannot use, but that can mean only one thing: the store whose answer is expected instead.
LENIENT = {"openssl-cas.p12": "two-cas.pem", "empty-password.p12": "chain.p12"}


class StoreMaker(pki.Certificates):
    def __init__(self, folder):
        super().__init__(folder)
        self.below = pki.CA(folder, "below", self.ca)
        self.expired = self.ca.member("expired", subject="/CN=server", dates=pki.EXPIRED)
        self.early = self.ca.member("early", subject="/CN=server", dates=pki.NOT_YET_VALID)
        self.admin = self.ca.client("admin")
        self.probes = [self.admin, self.other_ca.client("stranger"), self.below.client("grandchild"), self.server]

    def openssl(self, name, who, *options, password=WORD):
        """A key with its chain."""
        return shutil.copy(who.pkcs12(password, "-certfile", self.ca.cert, "-name", name, *options), self.path(name))

    def keytool(self, name, *commands, start=None):
        store = shutil.copy(start, self.path(name)) if start else self.path(name)
        for words in commands:
            subprocess.run(["keytool", *("-J" + option for option in jvm.OPTIONS), *words, "-noprompt",
                            "-destkeystore" if "-importkeystore" in words else "-keystore", store, "-storepass", WORD],
                           capture_output=True, timeout=PATIENCE, check=True)
        return store

    def with_server_key(self, name, first):
        """keytool adds the server's key to a store with another."""
        words = ["-importkeystore", "-srckeystore", self.path("chain.p12"), "-srcstorepass", WORD]
        return self.keytool(name, words, start=self.openssl("first.p12", first))

    def settings(self, **stores):
        return {"secureClientPort": pandotest.free_port(), "secureClientPortAddress": "127.0.0.1",
                **{"ssl.%s.%s" % (kind, key): value for kind, store in stores.items()
                   for key, value in zip(("location", "password"), store)}}


def trusting(ca):
    return ["-importcert", "-file", ca.cert, "-alias", os.path.basename(ca.folder)]


def make_stores(site):
    """(path, the password to open it with)"""
    ca, server = site.ca, site.server
    chain = site.openssl("chain.p12", server)
    two_cas = site.joined("two-cas.pem", ca.cert, site.other_ca.cert)
    plain = ("-nomac", "-certpbe", "NONE", "-keypbe", "NONE")
    stores = [
        chain, site.openssl("rc2.p12", server, "-legacy"), site.openssl("no-mac.p12", server, "-nomac"),
        site.openssl("empty-password.p12", server, password=""), site.openssl("wrong.p12", server, password="other"),
        site.openssl("wrong-no-mac.p12", server, "-nomac", "-certpbe", "AES-128-CBC", password="other"),
        pki.write(site.path("openssl-cas.p12"),
                  pki.openssl("pkcs12", "-export", "-nokeys", "-in", two_cas, "-passout", "pass:" + WORD)),
        site.keytool("cas.p12", trusting(site.below), trusting(site.other_ca)),
        site.keytool("no-password.p12", trusting(ca) + NO_PASSWORD),
        site.keytool("legacy.p12", trusting(ca) + ["-J-Dkeystore.pkcs12.legacy"]),
        site.keytool("key-and-its-ca.p12", trusting(ca), start=chain),
        site.keytool("key-and-other-ca.p12", trusting(site.other_ca), start=chain),
        site.keytool("generated.p12", ["-genkeypair", "-keyalg", "EC", "-dname", "CN=self"],
                     ["-genseckey", "-keyalg", "AES", "-keysize", "128", "-alias", "secret"], trusting(ca)),
        site.with_server_key("expired-first.p12", site.expired), site.with_server_key("early-first.p12", site.early),
        site.with_server_key("client-first.p12", site.admin),
        site.keytool("expired-last.p12", ["-importkeystore", "-srckeystore", site.openssl("last.p12", site.expired),
                                          "-srcstorepass", WORD], start=chain)]
    pem = [two_cas, site.joined("intermediate.pem", site.below.cert), site.joined("pinned.pem", site.admin.cert),
           site.joined("chain.pem", server.key, server.cert, ca.cert)]
    return [(path, WORD) for path in stores] + [(path, "") for path in pem] + [
        (site.openssl("unencrypted.p12", server, *plain), WORD)]


def ask_java(site, stores):
    """For each store's name: (serial number or None, the names of the trusted probes)."""
    done = subprocess.run(jvm.command(os.path.join(HERE, "Stores.java"), *(who.cert for who in site.probes)),
                          input="".join("%s,%s\n" % store for store in stores), stdout=subprocess.PIPE, text=True,
                          timeout=PATIENCE, check=True)
    answers = [line.split(",") for line in done.stdout.splitlines()]
    return {os.path.basename(path): (int(serial) if serial else None, names.split())
            for (path, _), (serial, names) in zip(stores, answers, strict=True)}


def address(server, context):
    return zkwire.TlsAddress(("127.0.0.1", server.settings["secureClientPort"]), context)


def gets_in(where):
    with contextlib.suppress(ssl.SSLError, ConnectionError, zkwire.Closed), zkwire.Client(where):
        return True
    return False


def is_accepted(settings):
    options = [word for pair in settings.items() for word in ("--set", "%s=%s" % pair)]
    return subprocess.run([pandotest.Pandod.path, "--check", *options], capture_output=True, timeout=PATIENCE,
                          check=False).returncode == 0


def presented_by_server(t, site, store):
    settings = {**site.settings(keyStore=store), "ssl.clientAuth": "none"}
    if not is_accepted(settings):
        return None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with t.server(settings) as server, zkwire.connect(address(server, context)) as sock:
        der = pki.write(site.path("presented.der"), sock.getpeercert(True))
    return int(pki.openssl("x509", "-inform", "DER", "-in", der, "-noout", "-serial").split(b"=")[1], 16)


def trusted_by_server(t, site, store):
    settings = site.settings(keyStore=(site.server.pem(),), trustStore=store)
    if not is_accepted(settings):
        return []
    with t.server(settings) as server:
        return [os.path.basename(who.cert) for who in site.probes if gets_in(address(server, site.ca.context(who)))]


def password_option(site, password):
    return ["--key-password-file", pki.write(site.path("password"), password.encode())] if password else []


def trusted_by_command(site, store):
    return [os.path.basename(who.cert) for who in site.probes
            if pando("cert", "check", who.cert, "--ca", store[0], *password_option(site, store[1]))[0] == 0]


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if jvm.missing():
        pandotest.skip("Java's answers need %s" % jvm.missing())


@pytest.fixture(scope="module")
def site():
    with tempfile.TemporaryDirectory(prefix="pando-stores-") as folder:
        site = StoreMaker(folder)
        yield site


def test_table(t, site):
    """Stores are read as Java reads them."""
    stores = make_stores(site)
    java = ask_java(site, stores)
    t.eq(java["chain.p12"][1], ["server.crt"], "Java trusts a key's own certificate, and not its CA")
    # Java reads no key that is not encrypted.
    for name, like in {**LENIENT, "unencrypted.p12": "chain.p12"}.items():
        t.ok(java[name] != java[like], "%s is no exception, since Java reads it" % name)
        java[name] = java[like]
    for store in stores:
        name = os.path.basename(store[0])
        serial, trusted = java[name]
        t.eq(presented_by_server(t, site, store), serial, name + " as the server's key store")
        t.eq(trusted_by_server(t, site, store), trusted, name + " as the server's trust store")
        t.eq(trusted_by_command(site, store), trusted, name + " as --ca")


def test_client_key(t, site):
    """A client presents its renewed key.

    A client chooses among its keys as a server does."""
    old = site.ca.client("old", subject="/CN=admin", dates=pki.EXPIRED)
    both = site.joined("renewed.pem", old.key, old.cert, site.admin.key, site.admin.cert)
    with t.server(site.settings(keyStore=(site.server.pem(),), trustStore=(site.ca.cert,))) as server:
        status, text = pando("-s", "127.0.0.1:%d" % server.settings["secureClientPort"], "--ca", site.ca.cert,
                             "--cert", both, "whoami")
    t.ok(status == 0 and "CN=admin" in text, "with an expired and a renewed key: " + text)
    t.eq(json.loads(pando("-o", "json", "cert", "check", both)[1])["notAfter"], "2099-12-31T00:00:00Z", "cert check")


def test_on_both_servers(t, site):
    """One store for both, and a certificate without a subject.

    One file is both stores, and clients must log in with a certificate."""
    store = site.keytool("both.p12", trusting(site.other_ca), start=site.openssl("own.p12", site.server)), WORD
    nameless = site.other_ca.client("nameless", subject="/", hosts=["app.example.net"])
    settings = {**site.settings(keyStore=store, trustStore=store), "ssl.hostnameVerification": "false",
                "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
                "enforce.auth.enabled": "true", "enforce.auth.schemes": "x509"}
    for server_class in (t.server_class, pandotest.ZooKeeper):
        with server_class(settings) as server:
            which = server_class.__name__
            t.ok(not gets_in(address(server, site.ca.context(site.admin))), which + " refuses its own CA's client")
            with zkwire.Client(address(server, site.ca.context(nameless))) as client:
                t.eq(dict(client.must("who_am_i")).get("x509"), "", which + ": the identity without a subject")
                client.must("create", "/mine", b"", [(zkwire.ALL, "auth", "")])
                acl = client.must("get_acl", "/mine")[0]
                t.eq(acl, [(zkwire.ALL, "x509", "")], which + ": its ACL")
                t.eq(client.err("set_acl", "/mine", acl), 0, which + ": that ACL can be set again")


def test_guide_certificate(t, site):
    """Java accepts the certificate that pando-cert(1) advises.

    Since 3.9, ZooKeeper's Java client looks for the name that 127.0.0.1 resolves to."""
    hosts, folder = "127.0.0.1,localhost", site.path("guide")
    for words in (("init", folder), ("issue", folder, "server", "--member", hosts), ("issue", folder, "app")):
        expect(t, pando("cert", *words), 0)
    ca, server, app = (pki.Identity(os.path.join(folder, name)) for name in ("ca", "server", "app"))
    settings = site.settings(keyStore=(server.pem(),), trustStore=(ca.cert,))
    properties = {"zookeeper.client.secure": "true", "zookeeper.ssl.keyStore.location": app.pem(),
                  "zookeeper.ssl.trustStore.location": ca.cert, "zookeeper.ssl.trustStore.type": "PEM",
                  "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty"}
    with t.server(settings):
        done = subprocess.run(jvm.command("org.apache.zookeeper.ZooKeeperMain", "-server",
                                          "127.0.0.1:%d" % settings["secureClientPort"], "whoami",
                                          properties=properties),
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE,
                              check=False)
    expect(t, (done.returncode, done.stdout), 0, "CN=app")


class AdminServer(pandotest.ZooKeeper):
    more_jars = web.ADMIN_SERVER_JARS


def probe(number, context):
    """The reply to a readiness probe, or None if TLS fails."""
    with contextlib.suppress(ssl.SSLError, ConnectionError):
        return web.Port(number, context).command("ruok")
    return None


def test_force_https(t, site):
    """admin.forceHttps serves probes.

    Clients and members have different CAs."""
    number, member = pandotest.free_port(), site.other_ca.member("member")
    https = {"admin.enableServer": "true", "admin.serverPort": number, "admin.serverAddress": web.HOST,
             "admin.forceHttps": "true", "4lw.commands.whitelist": "*"}
    quorum = {"ssl.quorum.keyStore.location": member.pkcs12(WORD), "ssl.quorum.keyStore.password": WORD,
              "ssl.quorum.trustStore.location": site.other_ca.cert, "ssl.quorum.trustStore.type": "PEM"}
    clients = site.settings(keyStore=(site.server.pem(),), trustStore=(site.ca.cert,))
    fine, need = {"command": "ruok", "error": None}, {"admin.needClientAuth": "true"}
    for server_class, settings, ca in ((AdminServer, quorum, site.other_ca), (t.server_class, quorum, site.other_ca),
                                       (t.server_class, {**quorum, **clients}, site.other_ca),
                                       (t.server_class, clients, site.ca)):
        with server_class({**https, **settings}):
            t.ok(pandotest.wait_until(lambda ca=ca: probe(number, ca.context()) == fine, "an answer", pause=0.1),
                 "a probe without a certificate")
    with t.server({**https, **quorum, **clients, **need}):
        t.eq([probe(number, site.other_ca.context(who)) for who in (None, site.admin, site.probes[1])],
             [None, None, fine], "admin.needClientAuth")
    for mode, anonymous in (("need", None), ("none", fine)):
        with t.server({**https, **quorum, **clients, "httpsClientAuth": mode}):
            t.eq([probe(number, site.ca.context(who)) for who in (None, site.admin)], [anonymous, fine],
                 "httpsClientAuth=%s, with the clients' certificate and CA" % mode)
    with t.server({**https, **clients, "httpsClientAuth": "need", "admin.needClientAuth": "false"}) as server:
        t.eq(probe(number, site.ca.context()), fine, "an exemption for probes")
        pandotest.wait_until(lambda: "exempts admin.serverPort" in server.stderr(), "its warning")
    t.ok(not is_accepted(https), "--check refuses HTTPS without a certificate")
    t.ok(not is_accepted({**https, **need, "ssl.keyStore.location": site.server.pem()}), "and a need without a CA")
