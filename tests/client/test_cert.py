"""pando cert, with the openssl command as the judge of what it issues and the source of what it checks."""

import json
import os
import stat
import tempfile

import pytest

import pki
from command import expect, pando


def verifies(cert, *options):
    try:
        pki.openssl("verify", "-x509_strict", "-auth_level", "2", "-CAfile", "pki/ca.crt", *options, cert)
    except RuntimeError:
        return False
    return True


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    with tempfile.TemporaryDirectory(prefix="pando-cert-") as folder:
        os.chdir(folder)
        yield


def test_issuing(t):
    """Init and issue."""
    os.umask(0)
    expect(t, pando("cert", "init", "pki"), 0, "pki/ca.crt")
    expect(t, pando("cert", "issue", "pki", "zoo1", "--member", "zoo1.example.net,10.0.0.1,[::1]"), 0, "member CN=zoo1")
    t.eq(json.loads(pando("-o", "json", "cert", "issue", "pki", "app")[1])["subject"], "CN=app", "the subject")
    for path in ("pki", "pki/ca.key", "pki/zoo1.key", "pki/app.key"):
        t.eq(stat.S_IMODE(os.stat(path).st_mode) & 0o077, 0, path + " is private")
    for options in (("-purpose", "sslserver"), ("-purpose", "sslclient"), ("-verify_hostname", "zoo1.example.net"),
                    ("-verify_ip", "10.0.0.1"), ("-verify_ip", "::1")):
        t.ok(verifies("pki/zoo1.crt", *options), "a member: %s %s" % options)
    t.ok(verifies("pki/app.crt", "-purpose", "sslclient"), "a client")
    t.ok(not verifies("pki/app.crt", "-purpose", "sslserver"), "a client is no server")
    expect(t, pando("cert", "issue", "pki", "long", "--lifetime", "9000"), 0, "and so will this certificate")
    t.eq(*(pki.openssl("x509", "-noout", "-enddate", "-in", "pki/%s.crt" % n) for n in ("long", "ca")), "its end")

    pki.write("pki/half.crt", b"mine")
    os.symlink("../elsewhere", "pki/link.key")
    before = {name: pki.read("pki/" + name) for name in os.listdir("pki") if name != "link.key"}
    for words in (("init", "pki"), ("issue", "pki", "app"), ("issue", "pki", "half"), ("issue", "pki", "link")):
        expect(t, pando("cert", *words), 1, "already exists")
    for words in (("../up",), ("a,O=b",), ("ca",), ("x" * 65,), ("x", "--member", "zoo1:2181"), ("x", "--member", ""),
                  ("x", "--member", "10.0.0.256"), ("x", "--lifetime", "0")):
        expect(t, pando("cert", "issue", "pki", *words), 2)
    t.eq({name: pki.read("pki/" + name) for name in os.listdir("pki") if name != "link.key"}, before, "the files")
    t.ok(not os.path.exists("elsewhere"), "no key behind a link")
    expect(t, pando("cert", "issue", "pki", "app", "--out", "renewed"), 0, "renewed/app.key")
    expect(t, pando("cert", "issue", "nowhere", "app"), 1, "pando cert init")


def test_checking(t):
    """Check."""
    def findings(who, *options):
        status, text = pando("-o", "json", "cert", "check", who.cert, "--ca", ca.cert, "--key", who.key, *options)
        found = [(c["check"], c["result"]) for c in json.loads(text)["checks"] if c["result"] not in ("ok", "skipped")]
        t.eq(status, int(any(result == "problem" for _, result in found)), "the status for " + text)
        return " ".join(check + "?" * (result == "warning") for check, result in found)

    ca, other = pki.CA("."), pki.CA(".", "other")
    good, below = ca.member("good"), pki.CA(".", "intermediate", ca).member("below")
    t.eq(findings(good, "--member", "localhost,127.0.0.1,::1"), "", "a good one")
    t.eq(findings(good, "--host", "localhost,example.net,10.0.0.1"), "name name", "other hosts")
    t.eq(findings(good, "--key", below.key), "key", "another key")
    t.eq(findings(good, "--valid-for", "36500d"), "expiry chain", "not for so long")
    t.eq(findings(ca.member("early", dates=pki.NOT_YET_VALID)), "expiry", "not yet valid")
    t.eq(findings(other.member("late", dates=pki.EXPIRED)), "expiry chain", "expired and foreign")
    t.eq(findings(ca.client("client", hosts=["localhost"]), "--member", "localhost"), "use", "a client as a member")
    server = ca.issue("server", ["localhost"], usage="serverAuth")
    t.eq((findings(server, "--host", "localhost"), findings(server, "--member", "localhost")), ("", "use"), "a server")
    t.eq(findings(ca.member("zoo1", ["10.0.0.1"]), "--member", "zoo1"), "name", "a common name beside an address")
    t.eq(findings(ca.member("zoo2", []), "--member", "zoo2"), "", "a common name alone")
    t.eq(findings(ca.member("weak", key="rsa:1024")), "chain", "a weak key")
    t.eq(findings(below), "", "with its intermediate CA")
    pki.write(below.cert, below.der())
    t.eq(findings(below), "chain", "without it")
    os.chmod(good.key, 0o644)
    t.eq(findings(good), "key?", "a key that everyone can read")
    expect(t, pando("cert", "check", PANDO_CERT=good.cert, PANDO_KEY=server.key), 1, "does not belong")
    expect(t, pando("cert", "check", good.cert, PANDO_KEY=server.key), 0, "no --key given")
    expect(t, pando("cert", "check", good.key), 1, "no certificate in it")
    expect(t, pando("cert", "init", "short", "--lifetime", "10d"), 0)
    expect(t, pando("cert", "check", "short/ca.crt"), 0, "warning: the certificate expires", "a CA")
