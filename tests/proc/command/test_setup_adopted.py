"""pando setup with adopted hosts, which have settings of their own and certificates from a company's CA."""

import shutil

import pytest

import pki
from command import expect
from light_hosts import JudgedHosts
from variants import Variant

OPTIONS = {"long": False}  # the slower cases
VARIANTS = [
    Variant("plain", pytest.mark.no_asan),
    Variant("secure", pytest.mark.long, long=True),
]

TLS = "secureClientPort=2181\nssl.caFile={0}/ca.crt\nssl.certFile={0}/server.crt\nssl.keyFile={0}/server.key\n"
AS_ANN = "export PANDO_CA=ca/ca.crt PANDO_CERT=ca/ann.crt PANDO_KEY=ca/ann.key\n"


def adopt(d, settings, login=""):
    """`settings` gives those of a host."""
    lines = "".join(f"server.{host.number}={host.host}:3181:4181\n" for host in d)
    for host in d:
        (d.root(host.number) / "etc/pando/pando.conf").write_text(
            f"dataDir=/var/lib/pando\nserverId={host.number}\n{lines}{settings(host)}")
        d.on(host.number, "systemctl enable pandod; systemctl start pandod")
    d.until(f"{login}pando -s {','.join(host.host for host in d)} status --strict")
    return d.run(f"{login}pando setup prod --pull {d[1].host}; prod/install")


def company(d, folder, **options):
    ca = pki.CA(d.home)
    ca.client("ann")
    for host in d:
        files = d.root(host.number) / folder
        files.mkdir(exist_ok=True)
        shutil.copy(ca.cert, files / "ca.crt")
        ca.member(host.host, [host.host], **options).copy_to(files / "server")
    return ca


@pytest.fixture
def d(t, own_network, hosts):
    with JudgedHosts(t.server_class, hosts) as d:
        yield d


@pytest.mark.when(long=False)
@pytest.mark.parametrize("hosts", [1])
def test_an_agent_renews_files(t, d):
    def is_refused(name):
        d.until(f"pando --cert ca/{name}.crt --key ca/{name}.key whoami 2>&1 | grep revoked")

    ca, etc = company(d, "etc/pando"), d.root(1) / "etc/pando"
    gone, thief, other = (ca.client(name) for name in ("gone", "thief", "other"))
    shutil.copy(ca.numbered_crl(1, {gone: "superseded"}), etc / "crl.pem")
    adopt(d, lambda host: TLS.format("/etc/pando") + "ssl.crlFile=/etc/pando/crl.pem\n", AS_ANN)
    renewed = ca.member("renewed", [d[1].host])
    renewed.copy_to(etc / "server")
    shutil.copy(ca.numbered_crl(2, {thief: "keyCompromise"}), etc / "crl.pem")
    expect(t, d.shell(AS_ANN + "echo tickTime=1500 >>prod/ensemble.conf; pando setup prod; prod/install"), 0,
           "kept /etc/pando/crl.pem", "has started")
    t.eq(pki.read(etc / "server.crt"), pki.read(renewed.cert), "the certificate")
    is_refused("thief")
    before = d.files()
    shutil.copy(ca.numbered_crl(3, {thief: "keyCompromise", other: "keyCompromise"}), d.directory / "crl.pem")
    expect(t, d.shell(AS_ANN + "prod/install --force"), 1, "/etc/pando/crl.pem", "--pull")
    t.eq(d.files(), before, "the files, when both have changed")
    expect(t, d.shell(AS_ANN + "pando setup prod --pull; prod/install"), 0, ": updated")
    is_refused("other")
    shutil.copy(ca.numbered_crl(4, {}), etc / "crl.pem")
    d.run(AS_ANN + "pando setup prod --pull")
    t.eq(pki.read(d.directory / "crl.pem"), pki.read(etc / "crl.pem"), "no earlier edition is left to expire")


@pytest.mark.when(long=True)
@pytest.mark.parametrize("hosts", [3])
def test_a_host_lacks_the_list(t, d):
    """The agent has reached the third host, but not the first."""
    ca, lists = company(d, "etc/pando"), [d.root(host.number) / "etc/pando/ours.crl" for host in d]
    first, second = ca.numbered_crl(1, {}), ca.numbered_crl(2, {ca.client("thief"): "keyCompromise"})
    for file in lists:
        shutil.copy(first, file)
    adopt(d, lambda host: TLS.format("/etc/pando") + "ssl.crlFile=/etc/pando/ours.crl\n", AS_ANN)
    lists[1].unlink()
    shutil.copy(second, lists[2])
    for script in "install", f"hosts/{d[2].host}/install":
        expect(t, d.shell(AS_ANN + "prod/" + script), 1, f"{d[2].host} would get an earlier one", "--pull")
    d.run(AS_ANN + "pando setup prod --pull; prod/install")
    t.eq(set(map(pki.read, lists)), {pki.read(second)}, "the hosts' lists")


@pytest.mark.when(long=False)
@pytest.mark.parametrize("hosts", [3])
def test_settings_and_backups(t, d):
    text = adopt(d, lambda host: f"clientPort=2181\nmaxClientCnxns={300 if host.number == 1 else 60}\n")
    t.ok("--new-backup-key" in text, text)
    before = d.pids()
    expect(t, d.shell("echo maxClientCnxns=2000 >>prod/ensemble.conf; prod/install"), 0,
           f"{d[1].host} keeps its own maxClientCnxns")
    t.eq([d.on(host.number, "grep maxClientCnxns /etc/pando/pando.conf").split("=")[-1] for host in d],
         ["300\n", "2000\n", "2000\n"], "the settings")
    t.eq([old != new for old, new in zip(before, d.pids())], [False, True, True], "restarts")
    d.run(f"pando setup prod --new-backup-key; prod/hosts/{d[1].host}/install")
    d.until(f"pando backup --check --key-file prod/backup.key machines/{d[1].host}/var/lib/pando/backups/*.backup")


@pytest.mark.when(long=True)
@pytest.mark.parametrize("folder, usage, peers", [
    ("etc/company", "serverAuth", "quorum.secretFile"),
    ("etc/pando", "serverAuth", "quorum.secretFile"),
    ("etc/pando", "serverAuth,clientAuth", "quorum.certFile"),
])
@pytest.mark.parametrize("hosts", [2])
def test_securing_beside_the_company(t, d, folder, usage, peers):
    company(d, folder, usage=usage)
    adopt(d, lambda host: TLS.format("/" + folder), AS_ANN)
    d.run(AS_ANN + "pando setup prod --secure")
    d.until(AS_ANN + ". prod/admin.env; pando status --strict")
    expect(t, (0, d.on(2, "cat /etc/pando/pando.conf")), 0, "sslQuorum=true", peers)
    t.ok(not (d.directory / "ca.key").exists(), "no second CA")


@pytest.mark.when(long=True)
@pytest.mark.parametrize("hosts", [2])
def test_securing_with_supplied_certificates(t, d):
    adopt(d, lambda host: f"clientPort=2181\nclientPortAddress={host.host}\n")
    ca, before = pki.CA(d.home), d.pids()
    shutil.copy(ca.cert, d.directory / "ca.crt")
    expect(t, d.shell("pando setup prod --secure"), 1, f"supply prod/hosts/{d[2].host}/server.crt", "admin.crt")
    ca.client("admin").copy_to(d.directory / "admin")
    for usage, status, says in ("serverAuth", 1, "does not suit a member"), ("serverAuth,clientAuth", 0, "--tls-only"):
        t.eq(d.pids(), before, "no restart yet")
        for host in d:
            ca.member(host.host, [host.host], usage=usage).copy_to(d.directory / "hosts" / host.host / "server")
        expect(t, d.shell("pando setup prod --secure"), status, says)
    expect(t, d.shell("pando whoami"), 0, "CN=admin")
    t.eq(d.on(2, "ss -Hltn sport 8443").split()[3], d[2].host + ":8443", "HTTPS is only where the client port is")
