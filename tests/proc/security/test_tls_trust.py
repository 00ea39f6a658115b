"""When trust ends: revoked certificates and expiring CAs, on the client port, over HTTPS and between members."""

import contextlib
import os
import re
import signal
import ssl
import subprocess
import tempfile
import time

import pytest

import pandotest
import pki
import web
import zkwire
from command import expect, pando
from pandotest import free_port, wait_until

DAY = 86400
HOLD = "certificateHold"


def date(seconds):
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(seconds))


class TrustFiles(pki.Certificates):
    def settings(self, trusted, crls=()):
        """A member that is alone, with the same files on its three TLS ports and metrics on a plain one."""
        files = {"certFile": self.server.cert, "keyFile": self.server.key,
                 "caFile": self.joined("trusted.pem", self.ca.cert, *trusted)}
        if crls:
            files["crlFile"] = self.joined("crls.pem", *crls)
        return {"secureClientPort": free_port(), "secureClientPortAddress": "127.0.0.1", "sslQuorum": "true",
                "httpsAddress": "127.0.0.1:%d" % free_port(), "metricsProvider.httpPort": free_port(),
                "standaloneEnabled": "false", "bootstrapWaitMs": 0, "server.1": "127.0.0.1:%d:1" % free_port(),
                "4lw.commands.whitelist": "*",
                **{prefix + key: path for prefix in ("ssl.", "ssl.quorum.") for key, path in files.items()}}

    def command(self, server, who, *words):
        return pando("-s", "127.0.0.1:%d" % server.settings["secureClientPort"], "--ca", self.ca.cert,
                     "--cert", who.cert, "--key", who.key, *words)


def metrics(server):
    return web.Port(server.settings["metricsProvider.httpPort"]).metrics()


def says(server, *texts):
    return server.output.wait_line(lambda line: all(text in line for text in texts), zkwire.PATIENCE) is not None


def outcomes(site, server, who):
    """What becomes of a certificate on each port: "ok", or the reason for which it is refused."""
    def counts(port):
        return {reason or "ok": int(count) for reason, count in re.findall(
            r"^zk_pando_tls_%s_(?:handshakes|refused_(\w+))\t(\d+)" % port, server.word("diag"), re.M)}

    def outcome(port, number, https=False):
        """The server counts every refusal, and every handshake except those of HTTPS."""
        before = counts(port)
        if https:
            with contextlib.suppress(ssl.SSLError, ConnectionError):
                return "ok" if web.Port(number, context).get("/commands/ruok").status == 200 else "unserved"
        with contextlib.nullcontext() if https else zkwire.connect(zkwire.TlsAddress((web.HOST, number), context)):
            return wait_until(lambda: [name for name, count in counts(port).items() if count != before[name]],
                              "a count")[0]

    settings, context = server.settings, site.ca.context(who)
    return [outcome("client", settings["secureClientPort"]),
            outcome("client", int(settings["httpsAddress"].split(":")[1]), https=True),
            outcome("peer", int(settings["server.1"].split(":")[1]))]


def judge(t, site, cases, trusted, crls):
    with t.server(site.settings(trusted, crls)) as server:
        for what, who, wanted in cases:
            t.eq(outcomes(site, server, who), [wanted] * 3, what)


@pytest.fixture(scope="module")
def site():
    with tempfile.TemporaryDirectory(prefix="pando-trust-") as folder:
        site = TrustFiles(folder)
        yield site


def test_several_crls(t, site):
    """Every CRL of a CA counts, complete or delta."""
    ca, split = pki.CA(site.folder, "deltas"), pki.CA(site.folder, "split")
    good, early, late, held, released, lapsed, forged = (ca.member("m%d" % n) for n in range(7))
    first, second, third = (split.member("m%d" % n) for n in range(3))
    impostor = pki.CA(os.path.join(site.folder, "impostor"), "deltas")
    crls = [ca.numbered_crl(1, {lapsed: HOLD}),
            ca.numbered_crl(2, {early: "keyCompromise", held: HOLD, released: HOLD, forged: HOLD}),
            ca.numbered_crl(3, {late: "superseded", released: "removeFromCRL", early: "removeFromCRL"}, base=2),
            split.numbered_crl(1, {first: "keyCompromise"}), split.numbered_crl(2, {second: "keyCompromise"})]
    # Nothing checks the signature of a CRL among the CAs before it is used.
    trusted = [ca.cert, split.cert, impostor.numbered_crl(4, {forged: "removeFromCRL"}, base=2)]
    judge(t, site, [("in no CRL", good, "ok"), ("in the complete CRL", early, "revoked"),
                    ("in the delta CRL", late, "revoked"), ("on hold", held, "revoked"),
                    ("released by the delta CRL", released, "ok"), ("released by a complete CRL", lapsed, "ok"),
                    ("released by another key", forged, "revoked"), ("in the older of two", first, "revoked"),
                    ("in the newer of two", second, "revoked"), ("in neither", third, "ok")], trusted, crls)


def check(site, ca, crls):
    """The result of --check for a crlFile with these bytes."""
    settings = {**site.ca.settings(site.server), "ssl.caFile": ca.cert,
                "ssl.crlFile": pki.write(os.path.join(site.folder, "checked.pem"), crls)}
    options = [word for key, value in settings.items() for word in ("--set", "%s=%s" % (key, value))]
    done = subprocess.run([pandotest.Pandod.path, "--check", *options], capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


def test_delta_alone(t, site):
    """A delta CRL needs its base."""
    ca = pki.CA(site.folder, "gap")
    delta = pki.read(ca.numbered_crl(6, {}, base=5))
    for crls in (delta, pki.read(ca.numbered_crl(4, {})) + delta):
        expect(t, check(site, ca, crls), 1, "a delta CRL without the complete CRL")


def test_overlooked_crls(t, site):
    """No CRL in a file is overlooked."""
    ca = pki.CA(site.folder, "joined")
    first, second = ca.numbered_crl(1, {}), ca.numbered_crl(2, {}, base=1)
    complete, delta, der = pki.read(first), pki.read(second), pki.openssl("crl", "-in", second, "-outform", "der")
    for rest, text in ((der, "mixes PEM with binary"), (delta.decode().encode("utf-16"), "mixes PEM with binary"),
                       (pki.read(ca.cert).rstrip() + delta, "lacks its first line"),
                       (delta[1:], "lacks its first line")):
        expect(t, check(site, ca, complete + rest), 1, text)
    expect(t, check(site, ca, complete + pki.openssl("crl", "-in", second, "-text")), 0)


def without_chain(who):
    pki.write(who.cert, ssl.DER_cert_to_PEM_cert(who.der()).encode())
    return who


def test_revoked_cas(t, site):
    """A revoked CA vouches for nobody."""
    root, absent = pki.CA(site.folder, "root"), pki.CA(site.folder, "absent")
    listed, sent, good, again = (pki.CA(site.folder, name, root) for name in ("listed", "sent", "good", "again"))
    lower, orphan = pki.CA(site.folder, "lower", listed), pki.CA(site.folder, "orphan", absent)
    pinned, reissued = root.member("pinned"), root.reissue(again)
    revoked, fine = (listed, sent, again, pinned), root.member("fine")
    others = [absent.crl(orphan), *(ca.crl() for ca in (listed, sent, good, again, lower, orphan))]
    trusted = [ca.cert for ca in (root, listed, good, lower, orphan, pinned, fine, again)] + [reissued]
    cases = [("a good intermediate CA", good.member("a"), "ok"),
             ("a revoked one in caFile", listed.member("a"), "revoked"),
             ("which the client leaves out", without_chain(listed.member("b")), "revoked"),
             ("one that only the client sends", sent.member("a"), "revoked"),
             ("a CA in caFile below a revoked one", without_chain(lower.member("a")), "revoked"),
             ("a revoked CA whose root is not in caFile", orphan.member("a"), "revoked"),
             ("a certificate that is itself in caFile", fine, "ok"), ("a revoked one", pinned, "revoked"),
             ("a revoked CA with a new certificate", again.member("a"), "ok")]
    # OpenSSL goes different ways with and without the identifier of the CRL's key.
    for crl in (root.crl(*revoked), root.numbered_crl(1, dict.fromkeys(revoked, "CACompromise"))):
        judge(t, site, cases, trusted, [crl, *others])


def test_revoked_and_dropped(t, site):
    """A CA that is revoked and dropped at once loses its clients."""
    issuing = pki.CA(site.folder, "dropped", site.ca)
    settings = site.settings([issuing.cert]) | {"maxSessionTimeout": 600000}
    with t.server(settings):
        address = zkwire.TlsAddress((web.HOST, settings["secureClientPort"]),
                                    site.ca.context(without_chain(issuing.client("below"))))
        with zkwire.Client(address, timeout=600000) as client:
            site.joined("trusted.pem", site.ca.cert, site.ca.crl(issuing))
            t.ok(is_closed(client.sock), "its client is disconnected")


def test_crl_among_cas(t, site):
    """A CRL among the CAs is enforced."""
    ca = pki.CA(site.folder, "bundled")
    good, revoked = ca.member("good"), ca.member("revoked")
    judge(t, site, [("not listed", good, "ok"), ("listed", revoked, "revoked")], [ca.cert, ca.crl(revoked)], [])


def test_expiring_ca(t, site):
    """An expiring CA is reported."""
    end = int(time.time()) + 2 * DAY
    ca = pki.CA(site.folder, "expiring", dates=(date(end - 3 * DAY), date(end)))
    with t.server(site.settings([ca.cert])) as server:
        for audience, port in (("clients", "client"), ("peers", "peer")):
            t.ok(says(server, "TLS for " + audience, "a CA in", "expires within", "CN=Test expiring"), "the log")
            t.eq(metrics(server)['pando_tls_ca_expiry_timestamp_seconds{port="%s"}' % port], end, "the metric")
        text = pando(server, "doctor")[1]
        t.ok("port's trusted CA expires in 2 days" in text, "doctor says: " + text)
        site.joined("trusted.pem", site.ca.cert, ca.cert, ca.reissue(ca))
        wait_until(lambda: metrics(server)['pando_tls_ca_expiry_timestamp_seconds{port="client"}'] > end,
                   "a renewal to replace the old certificate in the metric")


def test_expired_ca(t, site):
    """An expired CA is blamed, and not its certificates."""
    ca = pki.CA(site.folder, "late", dates=pki.EXPIRED)
    who = ca.member("innocent")
    with t.server(site.settings([ca.cert])) as server:
        t.eq(outcomes(site, server, who), ["expired"] * 3, "the reason")
        for start in (": TLS handshake failed", "HTTPS handshake failed", "rejected the peer connection"):
            t.ok(says(server, start, 'the CA "CN=Test late" is at fault', "CN=innocent"), start)
        expect(t, site.command(server, who, "ls", "/"), 7, "is still valid, but the server says that its CA")
        expect(t, site.command(server, site.ca.client("old", dates=pki.EXPIRED), "ls", "/"), 7,
               "the client certificate has expired")
    with t.server({**site.settings([]), **ca.settings(who)}) as server:
        expect(t, site.command(server, who, "--ca", ca.cert, "ls", "/"), 7,
               "the certificate of the server's CA has expired")


def test_renewal_takes_over(t, site):
    """A renewal in the same store takes over.

    The store does not change, but one certificate expires and the other becomes valid."""
    turn = date(time.time() + 2)
    old = site.ca.member("old", dates=(pki.VALID[0], turn))
    new = site.ca.member("new", dates=(turn, pki.VALID[1]))
    store = site.joined("two.pem", old.key, old.cert, new.key, new.cert)
    with t.server({"secureClientPort": free_port(), "secureClientPortAddress": "127.0.0.1", "ssl.clientAuth": "none",
                   "ssl.keyStore.location": store}) as server:
        def serves_new():
            address = zkwire.TlsAddress(("127.0.0.1", server.settings["secureClientPort"]), site.ca.context())
            with contextlib.suppress(ssl.SSLError), zkwire.connect(address) as sock:
                return sock.getpeercert(True) == new.der()
            return False
        t.ok(wait_until(serves_new, "the new certificate", pause=0.2), "it is served")


def is_closed(sock):
    try:
        while sock.recv(4096):
            pass
    except (ssl.SSLError, ConnectionError):
        pass
    return True


def test_failed_reload(t, site):
    """A good reload clears the failure."""
    with t.server(site.settings([])) as server:
        def failing():
            found = metrics(server)
            return [found['pando_tls_last_reload_failed{port="%s"}' % port] for port in ("client", "peer")]
        t.eq(failing(), [0, 0], "at the start")
        for content, wanted in ((site.server.key, [1, 1]), (site.ca.cert, [0, 0])):
            site.joined("trusted.pem", content)
            server.signal(signal.SIGHUP)
            wait_until(lambda wanted=wanted: failing() == wanted, "the metric to be %r" % wanted)


def test_revoked_while_connected(t, site):
    """A new CRL closes the connections that it revokes."""
    thief, honest = site.ca.client("thief"), site.ca.client("honest")
    settings = site.settings([], [site.ca.crl()]) | {"httpIdleTimeoutMs": 600000, "maxSessionTimeout": 600000}
    with t.server(settings), contextlib.ExitStack() as stack:
        def connect(who):
            context = site.ca.context(who)
            address = zkwire.TlsAddress((web.HOST, settings["secureClientPort"]), context)
            client = stack.enter_context(zkwire.Client(address, timeout=600000))
            https = web.Port(int(settings["httpsAddress"].split(":")[1]), context).connection()
            stack.callback(https.close)
            https.request("GET", "/v1/whoami")
            https.getresponse().read()
            return client, https
        stolen, kept = connect(thief), connect(honest)
        site.joined("crls.pem", site.ca.crl(thief))
        for connection in stolen:
            t.ok(is_closed(connection.sock), "the revoked client is disconnected")
        t.eq(kept[0].err("exists", "/", False), 0, "another client goes on")
        kept[1].request("GET", "/v1/whoami")
        t.eq(kept[1].getresponse().status, 200, "also over HTTPS")
