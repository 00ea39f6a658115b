"""pando setup with running hosts: adopting and securing them, and updating an outdated or lost directory."""

import json

import pytest

import zkwire
from command import expect
from light_hosts import JudgedHosts
from variants import Variant

OPTIONS = {"long": False}  # the slower cases
pytestmark = pytest.mark.usefixtures("own_network")
VARIANTS = [
    Variant("pull", pytest.mark.slow, pytest.mark.no_asan),
    Variant("secure", pytest.mark.long, long=True),
]

HEALTHY = "pando status --strict"


def keys_in(directory):
    return {path.read_bytes() for path in directory.rglob("*.key")}


def names(d, reconfig):
    """A dynamicConfigFile may have 0.0.0.0 for another member."""
    return " ".join(host.host for host in d) if reconfig else d[2].host


def adopt(t, d, hosts):
    before = d.pids(), d.files()
    for _ in range(2):
        expect(t, d.shell(f"pando setup prod --pull {hosts}"), 0, f"{d[1].host}: server 1", "agrees with the hosts")
        text = expect(t, d.shell("pando setup prod; prod/install"), 0, "up to date")
        t.ok("member list" not in text and "installed" not in text, text)
        t.eq((d.pids(), d.files()), before, "nothing has changed or restarted")
    t.eq([keys_in(d.directory), list(d.directory.glob(".pull"))], [set(), []], "keys, and leftovers")


@pytest.fixture(scope="module")
def d(t):
    with JudgedHosts(t.server_class, 3) as d:
        yield d


@pytest.mark.parametrize("reconfig", [
    pytest.param(True, id="adoption, with a dynamicConfigFile", marks=pytest.mark.when(long=True)),
    pytest.param(False, id="adoption changes nothing, and a later change keeps each host's own settings",
                 marks=pytest.mark.when(long=False)),
])
def test_adopting(t, reconfig):
    with JudgedHosts(t.server_class, 3) as d:
        d.configure_by_hand(reconfig)
        expect(t, d.shell("pando setup prod --pull"), 2, "name a member")
        expect(t, d.shell("pando setup prod --pull nowhere"), 1, "no host could be read")
        t.ok(not d.directory.exists(), "nothing is left of that")
        if not reconfig:
            (d.root(1) / "down").touch()
            expect(t, d.shell(f"pando setup prod --pull {d[3].host}"), 1, f"{d[1].host} is down")
            (d.root(1) / "down").unlink()
        adopt(t, d, names(d, reconfig))
        expect(t, d.shell("pando setup prod --renew"), 1, "--secure")
        expect(t, d.shell("pando setup prod --tls-only"), 1, "--secure")
        d.run("echo tickTime=1500 >>prod/ensemble.conf; pando setup prod; prod/install")
        d.until(HEALTHY)
        text = d.on(2, "cat /etc/pando/pando.conf")
        t.eq([word in text for word in ("# ours", "tickTime=1500", "maxClientCnxns=102", "maxClientCnxns=101")],
             [True, True, True, False], text)


@pytest.mark.when(long=True)
def test_standalone(t):
    """A standalone server is adopted and secured."""
    with JudgedHosts(t.server_class, 1) as d:
        (d.root(1) / "etc/pando/pando.conf").write_text("clientPort=2191\n")
        d.on(1, "systemctl restart pandod")
        d.until(f"pando -s {d[1].host}:2191 create /kept")
        before = d.pids(), d.files()
        d.run(f"pando setup prod --pull {d[1].host}; prod/install")
        t.eq((d.pids(), d.files()), before, "nothing has changed or restarted")
        d.run("pando setup prod --secure; pando setup prod --tls-only; prod/install")
        expect(t, d.shell("pando whoami; pando ls /"), 0, "CN=admin", "kept")
        # The same, as if it had been secured by hand with the CA in another place.
        d.on(1, "cd /etc/pando; sed -i '/^#/d' pando.conf; rm .installed*; systemctl restart pandod")
        before = d.pids(), d.files()
        d.run(f"mv prod pki; pando setup prod --pull {d[1].host}; cp pki/ca.key prod; pando setup prod; prod/install")
        t.eq((d.pids(), d.files()), before, "nor has anything changed with TLS")
        expect(t, (0, d.shell("pando doctor")[1]), 0, "1 of 1 hosts agree")
        d.run("cp prod/admin.crt old.crt; cp prod/admin.key old.key; pando cert revoke prod admin; prod/install")
        is_refused(d, [1], 2191)


@pytest.mark.when(long=True)
def test_revoked_by_the_old_guide(t):
    """A revocation from the old guide survives an outdated copy.

    With openssl and crlFile, on a host that has no revisions, as release 0.6.0 left it."""
    with JudgedHosts(t.server_class, 1) as d:
        ca = "openssl ca -config conf -name ca -md sha256 -cert ca.crt -keyfile ca.key"
        d.run(f"pando setup prod {d[1].host}; pando cert issue prod app; cp -a prod safe; cd prod; touch revoked\n"
              f"printf '[ca]\\ndatabase=revoked\\n' >conf; {ca} -revoke app.crt; {ca} -gencrl -crldays 99 >crl.pem\n"
              "rm app.*; printf '%s.crlFile=/etc/pando/crl.pem\\n' ssl ssl.quorum >>ensemble.conf")
        d.run("pando setup prod; prod/install; prod/bootstrap")
        d.on(1, "rm /etc/pando/.installed.[fr]*; systemctl restart pandod")
        d.run("rm -r prod; mv safe prod; pando setup prod --renew; cp prod/app.crt old.crt; cp prod/app.key old.key")
        expect(t, d.shell("prod/install"), 1, "--pull")
        expect(t, d.shell("pando setup prod --pull; prod/install"), 0, "app.crt is revoked", ": updated")
        is_refused(d, [1])
        for step in "--new-ca", "--renew", "--drop-old-ca":
            d.run(f"pando setup prod {step}; prod/install")
        d.until("pando ls /")


def is_refused(d, numbers, port=2181):
    for n in numbers:
        d.until(f"pando -s {d[n].host}:{port} --cert old.crt --key old.key whoami 2>&1 | grep revoked")


@pytest.mark.when(long=True)
@pytest.mark.parametrize("reconfig", [
    pytest.param(False, id="securing keeps a session, without reconfig"),
    pytest.param(True, id="securing keeps a session, with reconfig"),
])
def test_securing(t, reconfig):
    with JudgedHosts(t.server_class, 3) as d:
        d.configure_by_hand(reconfig)
        address = d[1].host, 2191
        with zkwire.Client(address, timeout=600000) as c:
            c.must("create", "/alive", flags=zkwire.EPHEMERAL)

        def session_lives(at):
            d.until(HEALTHY)
            with zkwire.Client(at, timeout=600000, session=c.session.id, password=c.session.password) as again:
                t.eq(again.err("set", "/alive", b"x"), 0, "the session")

        d.run(f"pando setup prod --pull {names(d, reconfig)}")
        d.power_off(3)
        before = d.pids()
        expect(t, d.shell("pando setup prod --secure"), 1, "run this again")
        t.eq(d.pids(), before, "no restart while a member is down")
        d.power_on(3)
        d.until(HEALTHY)
        expect(t, d.shell("pando setup prod --secure"), 0, "--tls-only")
        session_lives(address)
        before = d.pids()
        expect(t, d.shell("pando setup prod --secure; pando whoami"), 0, "CN=admin")
        t.eq(d.pids(), before, "a second run restarts nobody")
        for _ in range(2):
            before = d.pids()
            d.run("pando setup prod --tls-only; prod/install")
            session_lives(zkwire.TlsAddress(address, d.context()))
        t.eq(d.pids(), before, "nor does a second closing")
        t.ok(d.shell("unset PANDO_CA PANDO_CERT PANDO_KEY; pando --timeout 1s ls /")[0] != 0, "no plain client")
        findings = json.loads(d.shell("pando -o json doctor 2>/dev/null")[1])["findings"]
        t.eq([f["message"] for f in findings if f["verdict"] != "ok" and
              (f["check"] == "setup" or "TLS" in f["message"] or "peer port" in f["message"])], [], "doctor")


def test_outdated(t, d):
    """Directory: an outdated one is updated, and a revoked key stays revoked."""
    d.run(f"pando setup prod {' '.join(host.host for host in d)}; prod/install; prod/bootstrap\n"
          "pando cert issue prod app; cp prod/app.crt old.crt; cp prod/app.key old.key; cp -a prod safe")
    (d.root(1) / "down").touch()
    expect(t, d.shell("pando cert revoke prod app; pando setup prod --audit --new-backup-key; prod/install"), 1,
           "Not finished")
    (d.root(1) / "down").unlink()
    d.until(HEALTHY)
    settings = (d.directory / "ensemble.conf").read_text()
    d.run("mv prod lost; mv safe prod; pando setup prod --renew; cp prod/app.crt old.crt")
    keys, before = keys_in(d.directory), d.pids()
    expect(t, d.shell("prod/install"), 1, "--pull")
    expect(t, d.shell("pando setup prod --pull"), 0, "app.crt is revoked", "updated prod/ensemble.conf")
    t.eq((d.directory / "ensemble.conf").read_text(), settings, "the settings of the hosts that were installed last")
    t.ok(keys < keys_in(d.directory), "no key is lost, and the audit log's has come")
    d.run("for key in backup backup-1; do cmp prod/$key.key lost/$key.key; done\n"
          "pando setup prod --renew; prod/install")
    t.eq(d.pids()[1:], before[1:], "only the member that was behind restarts")
    is_refused(d, (1, 2, 3))


@pytest.mark.when(long=True)
def test_lost(t, d):
    """Directory: a lost one is made again, and gets a new CA."""
    d.until(HEALTHY)
    d.run("pando members --remove 3; mv prod first")
    d.run(f"pando setup prod {d[1].host}")
    keys, before = keys_in(d.directory), d.pids()
    expect(t, d.shell("pando setup prod --pull"), 0, "--new-ca", "`pando members` fails")
    t.ok(keys < keys_in(d.directory), "no key is lost")
    d.run("cmp prod/backup.key first/backup.key; cp first/ca.key prod")
    d.run("pando setup prod --pull")
    t.ok("server.3" not in (d.directory / "ensemble.conf").read_text(), "the running member list")
    d.run("rm prod/ca.key prod/admin.crt prod/admin.key; pando setup prod --new-ca; prod/install")
    d.until("pando whoami | grep CN=admin")
    expect(t, d.shell("pando setup prod --drop-old-ca"), 1, "not from the new CA yet")
    for step in "--new-ca", "--renew", "--drop-old-ca", "--drop-old-ca":
        d.run(f"pando setup prod {step}; prod/install")
    t.eq((d.directory / "ca.crt").read_text().count("BEGIN"), 1, "CAs")
    t.eq(d.pids(), before, "no restart")
    d.until(f"pando -s {d[1].host},{d[2].host} --linearizable ls /")
