"""The setup directories that releases have written, in tests/proc/released, keep working and keep their revocations.

--record VERSION writes one with PANDO_TOOL, and needs faketime."""

import shlex

import pytest

import releases
from command import expect
from light_hosts import LightHosts

pytestmark = [pytest.mark.no_asan, pytest.mark.usefixtures("own_network")]

VERSIONS = list(releases.COMMITS)[list(releases.COMMITS).index("0.7.0"):]
# The certificates are valid from 2020 to 2118, so that no clock finds them too new or too old.
RECORD = """past='faketime 2020-01-01 pando'
$past cert init prod --lifetime 36500d
$past setup prod {host} --lifetime 36000d
for name in good old; do $past cert issue prod $name --lifetime 36000d; done
cp prod/old.* .
$past cert revoke prod old
tar --sort=name --owner=0 --group=0 --mtime=2020-01-01 -cJf {archive} prod old.*"""
NO_RESTART = '#!/bin/sh\n[ "$1" != restart ] && exec /usr/local/sbin/systemctl "$@"\n'
YEAR_2021, YEAR_2100 = 1609459200, 4102444800


def archive(version):
    return shlex.quote(str(releases.FOLDER / f"{version}-setup.tar.xz"))


def admits(d, revoked):
    d.until("pando --cert prod/good.crt --key prod/good.key whoami")
    d.until("pando --cert old.crt --key old.key whoami" + " 2>&1 | grep revoked" * (not revoked))


@pytest.mark.when(is_recording=False)
@pytest.mark.parametrize("version", VERSIONS)
def test_keeps_working(t, version):
    with LightHosts(t.server_class, 1) as d:
        etc, files = d.root(1) / "etc/pando", d.directory / "hosts" / d[1].host
        d.run("tar -xf " + archive(version))
        for moment in YEAR_2021, YEAR_2100:
            expect(t, d.shell(f"openssl verify -attime {moment} -crl_check -CRLfile prod/crl.pem -CAfile prod/ca.crt "
                              "prod/*.crt prod/hosts/*/server.crt"), 0)
        d.on(1, shlex.quote(str(files / "install")) + " --here")
        d.run("prod/bootstrap; pando create /kept")
        admits(d, revoked=False)
        keys = {path: path.read_bytes() for path in d.directory.rglob("*.key")}

        def loses_its_revocations(file):
            (etc / file).write_bytes((d.directory / "ca.crt").read_bytes())
            admits(d, revoked=True)
            expect(t, d.shell("pando doctor"), 11, "accepts certificates that")

        if version == "0.7.0":
            t.ok("a client's copy of that file undoes them" in d.shell("pando doctor")[1], "doctor warns")
            loses_its_revocations("ca.crt")
            d.run("pando setup prod")
            # The restart fails before the server has stopped, which therefore still reads ca.crt.
            d.on(1, f"printf %s {shlex.quote(NO_RESTART)} >/run/systemctl; chmod +x /run/systemctl")
            for _ in range(2):
                d.on(1, f"! PATH=/run:$PATH {shlex.quote(str(files / 'install'))} --here --force")
                t.ok("X509 CRL" in (etc / "ca.crt").read_text(), "ca.crt has the revocations until the restart")
            admits(d, revoked=False)
        d.run("pando setup prod; prod/install; pando stat /kept")
        t.eq((etc / "ca.crt").read_text(), (d.directory / "ca.crt").read_text(), "a ca.crt that clients can parse")
        admits(d, revoked=False)
        before = d.pids()
        expect(t, d.shell("prod/install"), 0, "up to date")
        loses_its_revocations("pandod-trust.pem")
        d.run("pando setup prod --renew; prod/install")
        admits(d, revoked=False)
        d.until("pando doctor | grep '1 of 1 hosts agree'")
        t.eq((d.pids(), {path: path.read_bytes() for path in keys}), (before, keys), "the server, and the keys")


@pytest.mark.when(is_recording=False)
@pytest.mark.parametrize("version", VERSIONS)
def test_knows_what_has_changed_on_a_host(t, version):
    with LightHosts(t.server_class, 1) as d:
        etc = d.root(1) / "etc/pando"
        d.run("tar -xf " + archive(version))
        d.on(1, shlex.quote(f"{d.directory}/hosts/{d[1].host}/install") + " --here")
        d.run(f"pando cert issue prod server --member {d[1].host} --out new; cp new/* {shlex.quote(str(etc))}")
        renewed = (etc / "server.crt").read_text()
        expect(t, d.shell("pando setup prod; prod/install"), 0, "kept /etc/pando/server.key")
        t.eq((etc / "server.crt").read_text(), renewed, "the certificate")


@pytest.mark.when(is_recording=True)
def test_record(t):
    with LightHosts(t.server_class, 1) as d:
        t.checked(d.run, RECORD.format(host=d[1].host, archive=archive(t.options.record)))
