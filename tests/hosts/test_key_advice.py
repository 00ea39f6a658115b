"""doctor's advice and the alerts on certificates, keys and backups; see on_call.py."""


import pytest

from administrator import blocks
from command import expect
from on_call import APPLY, DATA, Procedure, name_of, shift_clock

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

(RENEW,) = blocks("security", "Renew the certificates")
TRUST_BOTH, DROP_OLD_CA = blocks("security", "Replace the CA")
ISSUE_CRL = r"""printf '[ca]\ndefault_ca=ca\ndatabase=revoked\ndefault_md=sha256\n' >ca.cnf; touch revoked
openssl ca -config ca.cnf -cert prod/ca.crt -keyfile prod/ca.key -gencrl -out prod/ca.crl """


def test_a_crl_expires(t, s):
    def steps():
        s.must(ISSUE_CRL + "-crldays 90")
        s.apply()

    s.must(ISSUE_CRL + "-crlhours 10")
    s.change("ssl.crlFile=/etc/pando/ca.crl", "ssl.quorum.crlFile=/etc/pando/ca.crl")
    for port in "client", "peer":
        s.finds(port + " port's CRL expires", "issue a new one")
    s.alerts("PandoCrlExpiring")
    s.waits_for_all(steps)

    for host in s.members:
        s.must(ISSUE_CRL + "-crlsec 15; pando setup prod")
        host.write("/etc/pando/ca.crl", s.must("cat prod/ca.crl") + "\n")
    s.until("pando status", status=8)
    s.finds("members: .*expired", 'see "A certificate has expired"')
    with s.one_down(quorum=False):
        steps()
    s.twice(steps)
    s.change("ssl.crlFile", "ssl.quorum.crlFile")


def test_certificates_expire_soon(t, s):
    # They are dated an hour back, so these are in the last tenth of their life.
    s.must("pando cert issue prod app; pando setup prod --renew --lifetime 390s")
    s.must("\n".join(s.finds("the certificate in use is not the one", "run `pando setup DIR`, and then DIR/install")))
    s.gone()
    s.finds("app.crt expires", "run `pando setup DIR --renew` and give it to its client")
    s.finds("admin.crt expires", "run `pando setup DIR --renew`, and then DIR/install")
    s.finds("peer port's certificate expires", "run `pando setup DIR --renew` and DIR/install")
    steps = s.finds("client port's certificate expires", "run `pando setup DIR --renew` and DIR/install")
    s.alerts("PandoCertificateExpiring")
    s.must("mkdir app; cp prod/app.* prod/ca.crt app")
    as_app = "PANDO_CA=app/ca.crt PANDO_CERT=app/app.crt PANDO_KEY=app/app.key"
    s.finds("app/app.crt expires", "have its CA renew it", variables=as_app)
    s.waits_for_all(lambda: s.apply("\n".join(steps)))
    s.must("cp prod/app.crt app")
    t.eq([text for text in s.findings(variables=as_app) if "expires" in text], [], "with the renewed certificate")


def test_certificates_have_expired(t, s):
    Procedure("A certificate has expired")
    # pandod would keep its old certificate if the new one had expired already.
    for host in s.members:
        s.must("pando setup prod --renew --lifetime 20s")
        host.write("/etc/pando/server.crt", (s.directory / "hosts" / name_of(host) / "server.crt").read_text())
    s.finds("admin.crt expired", "run `pando setup DIR --renew`")
    s.finds("members: .*has expired", 'see "A certificate has expired"')
    with s.one_down(quorum=False):
        s.apply(RENEW)
        s.apps.check("a renewal with a member down")
    s.twice(lambda: s.must(RENEW))


def test_a_certificate_is_damaged(t, s):
    s.must("pando cert issue prod other; mv prod/other.crt .; echo damaged >prod/other.crt")
    s.finds("other.crt", "restore it from a copy")
    s.must("mv other.crt prod")
    victim = s.members[2]

    def cause():
        victim.must("echo damaged >/etc/pando/server.crt")
        s.alerts("PandoCertificateReloadFailed")
        s.logs(victim, "/etc/pando/server.crt")
        s.finds("TLS files have become unusable", "correct the file")

    s.works_thrice(cause, lambda: (victim.must("rm /etc/pando/server.crt"), s.apply()))


def test_an_unused_ca_expires(t, s):
    s.must("pando cert init unused --lifetime 20d; cat unused/ca.crt >>prod/ca.crt\n" + APPLY)
    s.finds("trusted CA expires", "the server's log names it")
    s.alerts("PandoCaExpiring")
    s.logs(s.members[1], s.must("openssl x509 -in unused/ca.crt -noout -subject -nameopt RFC2253").split("=", 1)[1])
    s.waits_for_all(lambda: s.apply("cp ca.crt prod\n" + APPLY))


def test_the_backup_key_is_missing(t, s):
    host = s.members[2]
    fetch = f"umask 077; echo {host.must('cat /etc/pando/backup.key')} >prod/backup.key"
    host.must("rm /etc/pando/backup.key")
    s.finds("backups use a key that is no longer", "put the file back")
    s.must(f"prod/hosts/{name_of(host)}/install")
    s.recovered()
    s.must("rm prod/backup.key")
    s.finds("setup: .*backup.key", "copy /etc/pando/backup.key from a member")
    s.must(fetch)
    s.recovered()
    s.must("openssl rand -hex 32 >prod/backup.key")
    s.finds("does not open the backups", "keep both keys")
    s.must("mv prod/backup.key other.key\n" + fetch)
    s.recovered()


def test_backups_fail(t, s):
    s.change("backupIntervalMs=10s", "backupRetainCount=2", f'backupCommand=cp "$1" {DATA}/sent/latest')

    def cause():
        for host in s.members:
            host.must(f"rm -rf {DATA}/sent")
        s.finds("backupCommand failed", "the server's log has its output")
        s.alerts("PandoBackupCommandFailing")
        s.logs(s.members[1], "sent/latest.*No such file")

    s.works_thrice(cause, lambda: [host.must(f"install -d -o pando {DATA}/sent") for host in s.members])

    for host in s.members:
        host.must(f"chmod 500 {DATA}/backups")
    s.alerts("PandoBackupFailed")
    for host in s.members:
        s.logs(host, "backup.*Permission denied")
        shift_clock(host, 27 * 3600)
    s.alerts("PandoBackupOld")
    s.finds("the last one is 27 hours old", "set backupDir")
    with s.one_down():
        for host in s.members:
            host.must(f"chmod 700 {DATA}/backups")
        s.gone()
    for host in s.members:
        shift_clock(host, 0)
    s.recovered()


def test_there_are_no_backups(t, s):
    s.change("backupDir", "backupCommand", "backupIntervalMs")
    (backup,) = s.finds("no server knows of a backup", "set backupDir, or run `pando backup`")
    expect(t, s.run(backup + " manual.backup"), 0, "saved")
    s.recovered()
    s.change(f"backupDir={DATA}/new-backups")
    s.recovered()


def test_the_ca_expires(t, s):
    s.must("openssl x509 -in ca.crt -key prod/ca.key -days 20 -out prod/ca.crt\n" + APPLY)
    s.finds("ca.crt expires", 'see "Replace the CA"')
    s.finds("trusted CA expires", "the server's log names it")
    s.alerts("PandoCaExpiring")
    s.must(TRUST_BOTH)
    s.apps.check("the new CA")
    s.attach()
    s.must(RENEW + DROP_OLD_CA)
    s.log_in()
    s.recovered()
