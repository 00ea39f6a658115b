"""TLS between members: who is refused, and moves and rotations that lose no session."""

import contextlib
import os
import re
import secrets
import signal
import ssl
import tempfile

import pytest

import pki
import zkwire
from command import expect, pando
from ensemble import Ensemble
from pandotest import free_port, wait_until
from roaming import Load

QUORUM = "ssl.quorum."
WARNING = "peers are not authenticated"


class PeerCertificates(pki.Certificates):
    """Member N is at 127.0.0.N+1 and has a certificate for that address alone. Its connections come from
    127.0.0.1, so they pass only if the configured host is what counts."""

    def __init__(self, folder):
        super().__init__(folder)
        self.members = {n: self.ca.member("member%d" % n, [self.host(n)]) for n in (1, 2, 3, 4)}

    @staticmethod
    def host(number):
        return "127.0.0.%d" % (number + 1)

    def add(self, e, number):
        server = e.add(number)
        server.host = self.host(number)
        return server

    def ensemble(self, t, settings=None):
        e = Ensemble(t.server_class, 0, {"logSegmentBytes": "4m", **(settings or {})}, start=False)
        for number in (1, 2, 3):
            self.add(e, number)
        return e


def start(e):
    for server in e:
        server.start()
    return e.wait_whole()


def restart(server, **own):
    server.terminate()
    server.own.update(own)
    server.start()


def count(server, name):
    return int(re.search(r"^zk_pando_tls_%s\t(\d+)" % name, server.word("diag"), re.M)[1])


def says(server, text):
    return server.output.wait_line(lambda line: text in line, zkwire.PATIENCE) is not None


def is_refused(t, e, judge, outsider, own, reason, message):
    """Restarts a member with other settings, and checks that `judge` turns its calls down."""
    before, seen = count(judge, "peer_refused_" + reason), len(judge.output.lines)
    outsider.kill9()
    outsider.own = own
    outsider.start()
    wait_until(lambda: count(judge, "peer_refused_" + reason) > before, "a refusal for the reason " + reason)
    wait_until(lambda: any("rejected the peer connection" in line and message in line
                           for line in judge.output.lines[seen:]), "the message " + message)
    with e.wait_leader(e.others(outsider)).client() as client:
        client.must("set", "/", b"")
    t.ok(says(outsider, "serving on") and outsider.mode() is None, "it stays outside: " + message)


@contextlib.contextmanager
def stalled_callers(server):
    """More unfinished handshakes than the peer port keeps."""
    with contextlib.ExitStack() as stack:
        def overfull():
            for _ in range(80):
                with contextlib.suppress(ConnectionError):
                    stack.enter_context(zkwire.connect((server.host, server.ports[1]))).sendall(b"\x16")
            return count(server, "peer_refused_overload") > 0
        wait_until(overfull, "a caller to make way", pause=0.5)
        yield


@pytest.fixture(scope="module")
def site():
    with tempfile.TemporaryDirectory(prefix="pando-tls-") as folder:
        site = PeerCertificates(folder)
        yield site


def test_certificates(t, site):
    """Only a member's own certificate admits it."""
    ca, host = site.ca, [site.host(3)]
    revoked = ca.member("revoked", host)
    settings = {"sslQuorum": "true", QUORUM + "crlFile": ca.crl(revoked), "reconfigEnabled": "true", "skipACL": "yes"}
    with site.ensemble(t, settings) as e:
        for server in e:
            server.own = ca.settings(site.members[server.number], QUORUM)
        start(e)
        good = e[3].own
        for who, reason, message in (
                (site.other_ca.member("stranger", host), "untrusted", "CN=stranger"),
                (ca.member("expired", host, dates=pki.EXPIRED), "expired", "has expired"),
                (revoked, "revoked", "certificate revoked"),
                (ca.client("client", hosts=host), "purpose", "CN=client"),
                (ca.issue("anything", usage=None), "name", '"CN=anything" does not name 127.0.0.4'),
                (ca.member(host[0], ["127.0.0.1", "localhost"]), "name", '"CN=127.0.0.4" does not name'),
                (site.members[2], "name", '"CN=member2" does not name')):
            is_refused(t, e, e[1], e[3], ca.settings(who, QUORUM), reason, message)
        t.ok(says(e[1], "rejected server 3 at"), "the caller checks the name as well")
        t.ok(says(e[3], "does not name the host in this member's server line"), "the holder is warned")
        is_refused(t, e, e[1], e[3], {**good, "sslQuorum": "false"}, "plaintext", "plain text")
        t.ok(says(e[3], "it requires TLS; set sslQuorum=true"), "a plain member is told why")

        # What ZooKeeper's guide makes with keytool: a common name, and no extensions.
        with stalled_callers(e[1]):
            restart(e[3], sslQuorum="true",
                    **ca.settings(ca.issue("bare", usage=None, subject="/CN=" + host[0]), QUORUM))
            leader = e.wait_whole()
        data = os.urandom(900_000)
        with leader.client() as writer, e.others(leader)[0].client() as reader:
            writer.must("create", "/large", data)
            reader.must("sync", "/")
            t.eq(reader.must("get", "/large")[0], data, "a large entry is replicated")
        joins(t, site, e)


def joins(t, site, e):
    newcomer = site.add(e, 4)
    newcomer.own = site.ca.settings(site.members[4], QUORUM)
    newcomer.start()
    t.ok(says(e[1], "server 4 is unknown to server 1"), "a server that is no member is refused")

    def added():
        with e.wait_leader().client() as client:
            return client.err("reconfig", "server.4=" + newcomer.line()) == 0
    wait_until(added, "the reconfig")
    e.wait_whole()
    t.eq([server.terminate() for server in e], [0] * 4, "the members' statuses")


def roll(e, load, **own):
    for server in e:
        restart(server, **own)
        e.wait_whole()
        load.moves_on()


def reload_all(e, *ports):
    """Waits for two reloads, because the first may have begun before the files changed."""
    for server in e:
        for port in ports:
            for _ in range(2):
                before = count(server, port + "_reloads")
                server.signal(signal.SIGHUP)
                wait_until(lambda server=server, port=port, before=before: count(server, port + "_reloads") > before,
                           "a reload")


def move_to_tls(e, load):
    roll(e, load, portUnification="true")
    roll(e, load, sslQuorum="true")
    roll(e, load, portUnification="false")
    wait_until(lambda: all(count(server, "peer_handshakes") >= 4 for server in e), "all connections to use TLS")


def test_rolling_secret(t, site):
    """A move to a shared secret and its rotation lose no session."""
    old, new = (secrets.token_hex(32).encode() for _ in range(2))
    path = site.file("secret", old + b"\n")
    with site.ensemble(t) as e:
        start(e)
        with Load(e, clients=2, pause=0.02) as load:
            for server in e:
                server.own[QUORUM + "secretFile"] = path
            move_to_tls(e, load)
            pki.write(path, b"\xef\xbb\xbf" + old + b" \r\n\r\n" + new)
            reload_all(e, "peer")
            restart(e[3], **{QUORUM + "secretFile": site.file("ahead", new + b"\n" + old)})
            e.wait_whole()
        load.judge(t)
        own = {"sslQuorum": "true", QUORUM + "secretFile": site.file("wrong", secrets.token_hex(32).encode())}
        is_refused(t, e, e[1], e[3], own, "secret", "no shared secret in common")
        with_certificate = zkwire.TlsAddress((e[1].host, e[1].ports[1]), site.ca.context(site.members[3]))
        try:
            zkwire.connect(with_certificate).close()
            t.fail("a certificate is accepted in place of the secret")
        except (ssl.SSLError, ConnectionError):
            pass
        for text, wanted in ((b"short\n", "line 1 is shorter"), (old + b"\n# a comment", "line 2 has a space")):
            pki.write(path, text)
            e[1].signal(signal.SIGHUP)
            t.ok(says(e[1], wanted), wanted)
        t.ok(not any(secret.decode() in server.stderr() for server in e for secret in (old, new)),
             "no secret is logged")


def test_rolling_certificates(t, site):
    """A move to certificates and to a new CA lose no session.

    From plain to TLS, then to another CA without a restart, with clients on TLS throughout."""
    trust = site.file("trust.pem", pki.read(site.ca.cert))
    stores = {n: site.file("store%d.pem" % n, pki.read(site.members[n].pem())) for n in (1, 2, 3)}
    context = site.ca.context(site.other_ca.client("user"))
    context.load_verify_locations(site.other_ca.cert)
    with site.ensemble(t, {QUORUM + "trustStore.location": trust, "ssl.caFile": site.other_ca.cert}) as e:
        for server in e:
            server.own = {"secureClientPort": free_port(), "secureClientPortAddress": server.host,
                          "ssl.keyStore.location": stores[server.number],
                          QUORUM + "keyStore.location": stores[server.number]}
        start(e)
        secure = [zkwire.TlsAddress((server.host, server.own["secureClientPort"]), context) for server in e]
        with Load(e, clients=2, pause=0.02, addresses=secure) as load:
            move_to_tls(e, load)
            pki.write(trust, pki.read(site.ca.cert) + pki.read(site.other_ca.cert))
            reload_all(e, "peer")
            renewed = {n: site.other_ca.member("member%d" % n, [site.host(n)]) for n in stores}
            for number, who in renewed.items():
                pki.write(stores[number], pki.read(who.pem()))
            pki.write(trust, pki.read(site.other_ca.cert))
            reload_all(e, "peer", "client")
            for number, address in enumerate(secure, 1):
                with zkwire.connect(address) as sock:
                    t.eq(sock.getpeercert(True), renewed[number].der(), "the new certificate")
            restart(e[1])  # it trusts only the new CA, so the others must have their new certificates
            e.wait_whole()
        load.judge(t)


def test_warning(t, site):
    """Unauthenticated peers get a warning."""
    secret = {QUORUM + "secretFile": site.file("alone", secrets.token_hex(32).encode()), "sslQuorum": "true"}
    everywhere = {"quorumListenOnAllIPs": "true"}
    for settings, warned in (({}, False), (everywhere, True), ({**everywhere, **secret}, False),
                             ({**everywhere, **secret, "portUnification": "true"}, True)):
        with t.server({"standaloneEnabled": "false", "bootstrapWaitMs": 0,
                       "server.1": "localhost:%d:1" % free_port(), **settings}) as server:
            t.eq(WARNING in server.stderr(), warned, "the warning with %r" % settings)


def test_a_certificate_for_each_direction(t, site):
    """As ZooKeeper 3.10 has it, for a public CA that issues no clientAuth."""
    def dialling(name, number, ca=site.other_ca):
        who = ca.issue(name, [site.host(number)], usage="clientAuth")
        return {QUORUM + "client.keyStore.location": site.joined(name + ".pem", who.cert, who.key)}

    with site.ensemble(t, {"sslQuorum": "true", QUORUM + "server.trustStore.location": site.other_ca.cert}) as e:
        for server in e:
            serving = site.ca.issue(f"serving{server.number}", [server.host], usage="serverAuth")
            server.own = site.ca.settings(serving, QUORUM) | dialling(f"dialling{server.number}", server.number)
        start(e)
        t.ok(not any("may refuse this server" in server.stderr() for server in e), "no warning")
        good = e[3].own
        is_refused(t, e, e[1], e[3], good | dialling("namesake", 4), "name", "")
        is_refused(t, e, e[1], e[3], good | dialling("stranger", 3, site.ca), "untrusted", "")


def test_a_trust_store_for_clients(t, site):
    port = free_port()
    settings = {**site.ca.settings(site.server), "ssl.server.trustStore.location": site.other_ca.cert}
    with t.server({"secureClientPort": port, **settings}):
        for ca, status in (site.other_ca, 0), (site.ca, 7):
            who = ca.client("caller")
            expect(t, pando("-s", f"127.0.0.1:{port}", "--ca", site.ca.cert, "--cert", who.cert, "--key", who.key,
                            "--timeout", "5s", "whoami"), status)
