"""The procedures of docs/operate/security.md: with a member down, as printed, and a second time.

Applications stay attached."""

import re
import subprocess

import pytest

import machines
from administrator import USER, blocks, complaints, home
from attached_site import APPLY, AT_ADMIN, VOTERS, deployed
from command import expect
from machines import until
from programs import Service

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

(KAFKA,) = blocks("security", "Kafka")
(RENEW,) = blocks("security", "Renew the certificates")
(REVOKE,) = blocks("security", "Revoke a certificate")
(SASL_SETTINGS,) = blocks("security", "Passwords", "ini")
TRUST_BOTH, DROP_OLD_CA = blocks("security", "Replace the CA")
AS_CLIENT = "env -u PANDO_CERT -u PANDO_KEY pando "
KRB5_CONF = """[libdefaults]
default_realm = EXAMPLE.NET
[realms]
EXAMPLE.NET = {
    kdc = admin.example.net
}
"""


def with_certificate(name, server=VOTERS[1]):
    return f"pando -s {server} --cert {name}.crt --key {name}.key whoami"


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    machines.need("etcd")


@pytest.fixture(scope="module")
def s(t, work):
    with deployed(t, work) as s:
        s.must(KAFKA)
        yield s


def test_changing_a_password(t, s):
    def works(password):
        return s.run(AS_CLIENT + f"--auth digest:mail:{password} --linearizable ls /mail")[0] == 0

    def change(old):
        new = s.must("pando user passwd --generate --keep-old mail 2>/dev/null")
        until("both passwords work", lambda: works(old) and works(new))
        s.must("pando user passwd --drop-old mail")
        t.eq((works(old), works(new)), (False, True), "the old password, and the new one")
        return new

    with s.one_down():
        password = change(s.must("cat mail.password"))
    change(change(password))
    s.check("new passwords for another team")


def test_administrators(t, s):
    add_ann, add_host = blocks("security", "Administrators and backup hosts")
    as_ann = "env -u PANDO_CERT -u PANDO_KEY pando --auth-file ann.password "
    as_host = "pando --cert prod/vault.crt --key prod/vault.key "
    s.must(add_ann + add_host + as_ann + "user list\n" + as_host + "backup vault.backup")
    expect(t, s.run(as_host + "ls /shop"), 7)
    expect(t, s.run("pando admin remove ann; " + as_ann + "user list"), 7)
    s.must("pando user delete ann; pando access delete backup; pando cert revoke prod vault && prod/install")


def test_patronis_keys(t, s):
    """tests/apps runs Patroni itself. Here its settings are held against a team's rights."""
    (text,) = blocks("security", "Patroni", "yaml")
    given = dict(re.findall(r"(\w+): (\S+)", text))
    s.must(f"pando team add {given['username']} >db.password")
    put = (f"etcdctl --cacert prod/{given['cacert']} --user {given['username']}:$(cat db.password) "
           f"--endpoints {given['protocol']}://{given['hosts'].split(',')[0]} put ")
    expect(t, s.run(put + given["namespace"] + "main/leader x"), 0)
    expect(t, s.run(put + "/service/main/leader x"), 1, "permission denied")


def test_the_proxy(t, s):
    def writes():
        return subprocess.run([*AT_ADMIN, "etcdctl", "--endpoints", "127.0.0.1:23790", "put", "/shop/proxied", "v"],
                              env=environment, capture_output=True, check=False).returncode == 0

    environment = {"PATH": machines.PATH}
    prepare, serve = blocks("security", "etcd's grpc-proxy")
    with s.one_down():
        s.must(prepare)
    s.must("cp prod/proxy.* .")
    with Service([*AT_ADMIN, "sh", "-c", "exec " + serve], cwd=home(s.admin), env=environment) as proxy:
        proxy.wait_until(writes, "a write through the proxy")
        with s.one_down():
            proxy.wait_until(writes, "a write through the proxy, with a member down")


def test_sasl_passwords(t, s):
    (jaas,) = blocks("security", "Passwords", "text")
    s.save("prod/jaas.conf", jaas)
    s.save("kafka.sasl", re.search(r'user_kafka="(.*)"', jaas)[1])
    s.configure(SASL_SETTINGS)
    s.must("pando create /kafka/brokers")
    s.thrice(APPLY, "needs a restart")
    s.thrice(*blocks("security", "Passwords"), "brokers")
    s.doctor_is_content()
    # The member that one_down restarts must not be left with a file that it cannot start with.
    s.save("prod/jaas.conf", jaas.replace(";", ""))
    expect(t, s.run(APPLY), 1, "previous settings are back", "jaas.conf")
    with s.one_down():
        expect(t, s.run("prod/install --restart"), 1, "previous settings are back")
    for host in s.members:
        host.must("pandod --check")
    s.save("prod/jaas.conf", jaas)
    s.must("pando setup prod")


def test_kerberos(t, s):
    for host in s.admin, *s.members:
        host.write("/etc/krb5.conf", KRB5_CONF)
        host.must("apt-get install -y libsasl2-modules-gssapi-mit")
    s.must("prod/install --restart")
    s.admin.must("DEBIAN_FRONTEND=noninteractive apt-get install -y krb5-kdc krb5-admin-server\n"
                 "kdb5_util create -s -P master; kadmin.local addprinc -pw secret ann; systemctl restart krb5-kdc")
    for name in VOTERS:
        keytab = f"prod/hosts/{name}/pando.keytab"
        s.must(f"sudo kadmin.local addprinc -randkey zookeeper/{name}\n"
               f"sudo kadmin.local ktadd -k {keytab} zookeeper/{name}; sudo chown {USER} {keytab}")
    s.save("prod/jaas.conf", *blocks("security", "Kerberos", "text"))
    s.configure(SASL_SETTINGS)
    s.thrice(APPLY, "Not finished")
    (login,) = blocks("security", "Kerberos")
    s.thrice("exec <<<secret\n" + login, "ann@EXAMPLE.NET")
    for name in VOTERS:
        expect(t, s.run(AS_CLIENT + f"-s {name} --kerberos whoami"), 0, "ann@EXAMPLE.NET")


def test_losing_the_super_users_key(t, s):
    s.thrice("rm prod/admin.key; pando cert revoke prod admin; pando user list", "shop")
    s.must("prod/install")


def test_renewing(t, s):
    before = s.pids()
    s.must("pando setup prod --renew --lifetime 20; prod/install")
    t.ok(any("kafka.crt expires" in text for text in complaints(s.admin)), "doctor's warning")
    # pandod would keep its old certificate if the new one had expired already.
    for host, name in zip(s.members, VOTERS):
        s.must("pando setup prod --renew --lifetime 15s")
        host.write("/etc/pando/server.crt", s.must(f"cat prod/hosts/{name}/server.crt") + "\n")
    until("they have expired", lambda: "admin.crt expired" in s.run("pando doctor")[1])
    expect(t, s.run(APPLY), 1, "--renew")
    expect(t, s.run(RENEW), 0, "kafka.crt; give it to its client")
    s.must(with_certificate("prod/kafka"))
    s.check("a renewal after the expiry")
    t.eq(s.pids(), before, "no restart")
    s.thrice(RENEW, "zoo3: installed /etc/pando/server.crt")
    s.doctor_is_content()


def test_revoking(t, s):
    def keep_copy(name):
        s.must(f"cp prod/{name}.crt old.crt; cp prod/{name}.key old.key; " + with_certificate("old"))

    def is_refused_by(servers):
        for server in servers:
            until(f"{server} refuses it", lambda: "revoked" in s.run(with_certificate("old", server))[1])

    for name, file in (VOTERS[2], f"hosts/{VOTERS[2]}/server"), ("kafka", "kafka"), ("admin", "admin"):
        script = REVOKE.replace("kafka", name)
        keep_copy(file)
        s.must("pando setup prod --renew")
        with s.one_down():
            expect(t, s.run(script), 1, "Not finished")
            is_refused_by(VOTERS[1:])
        before = s.pids()
        s.must(script)
        is_refused_by(VOTERS)
        t.eq(s.pids(), before, "no restart")
        s.must("prod/install --restart")
        s.check("the revocation of " + name)
    s.must("pando cert issue prod kafka; " + with_certificate("prod/kafka"))
    s.doctor_is_content()


def test_an_outdated_copy(t, s):
    s.must("pando cert issue prod web; cp prod/web.crt old.crt; cp prod/web.key old.key; cp -a prod safe\n" +
           REVOKE.replace("kafka", "web"))
    s.must("rm -r prod; mv safe prod")
    expect(t, s.run(RENEW), 1, "--pull")
    s.must("cp prod/web.crt old.crt")
    s.thrice("pando setup prod --pull", VOTERS[0] + " is down")
    s.must(RENEW)
    for server in VOTERS:
        expect(t, s.run(with_certificate("old", server)), 7, "revoked")
    s.doctor_is_content()


def test_losing_the_directory(t, s):
    s.must("pando backup --key-file prod/backup.key old.backup; rm -r prod")
    s.admin.must(f"pando setup prod {' '.join(VOTERS)}", USER)
    expect(t, s.run("prod/install --force"), 1, "--pull")
    for host in s.members:
        host.must("rm /etc/pando/.installed.revisions")  # as if release 0.6.0 had installed it
    for options in "", "--force":
        expect(t, s.run("prod/install " + options), 1, "backup.key is another key")
    s.must(f"rm prod/hosts/*/backup.key; echo {s.members[0].must('cat /etc/pando/backup.key')} >prod/backup.key")
    expect(t, s.run(APPLY), 1, "would cut the member off")
    (fetch,) = blocks("incidents", "The setup directory is lost")
    before = s.pids()
    s.admin.must(2 * fetch + TRUST_BOTH, USER)
    t.eq(s.pids(), before, "no restart")
    s.check("the recovery")
    s.thrice(TRUST_BOTH, "Not finished")
    s.attach()
    s.thrice(RENEW, "Not finished")
    s.thrice(DROP_OLD_CA, "Not finished")
    s.must("prod/install --restart; pando backup --check --key-file prod/backup.key old.backup")
    s.check("a restart with the new CA")
    s.doctor_is_content()


def test_moving_to_a_volume(t, s):
    """A directory stands for the opened LUKS volume, because a container has no device mapper."""
    host = s.members[1]
    host.must("mkdir -p -m 700 /srv/volume/lost+found; echo /srv/volume /var/lib/pando none bind >>/etc/fstab\n"
              "systemctl stop pandod; mkdir /var/lib/pando.old; mv /var/lib/pando/* /var/lib/pando.old")
    host.reboot()
    s.check("a move to another volume")
    host.must("rm -r /var/lib/pando.old; test -s /srv/volume/state.db\n"
              "systemctl stop /var/lib/pando; sed -i.good s/none.bind/ext4/ /etc/fstab; systemctl daemon-reload")
    t.ok(host.run("systemctl start pandod")[0] != 0, "it does not start without the volume")
    host.must("mv /etc/fstab.good /etc/fstab")
    host.reboot()
    s.check("a reboot")
