"""Both SASL mechanisms with a real KDC: kazoo, Java's client and the pando command against pandod, and the pando
command, which is libpando, against ZooKeeper."""

import logging
import os
import pathlib
import subprocess
import tempfile
from unittest import mock

import kazoo.client
import kazoo.security
import pytest

import built
import jvm
import kdc
import pandotest
import zkwire
from command import pando

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = [pytest.mark.interop, pytest.mark.jars, pytest.mark.needs("sasl")]

SERVICE, OTHER_SERVICE = "zookeeper/127.0.0.1", "coord/other.test"
USER, BROKER = "ann", "kafka/broker1"
DIGEST = "org.apache.zookeeper.server.auth.DigestLoginModule required "
USERS = DIGEST + 'user_bob="bob\'s secret";'
JAAS = "java.security.auth.login.config"
PROVIDER = {"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}


def write(realm, name, text):
    path = os.path.join(realm.folder, name)
    with open(path, "w", encoding="utf-8") as out:
        out.write(text)
    return path


def sasl_id(server, *args, **environment):
    """Whom the server takes the command for; all that it said if it fails."""
    status, text = pando(server, *args, "whoami", **environment)
    return [line for line in text.splitlines() if line.startswith(("sasl:", "super:"))] if status == 0 else text


def password_options(realm, password="bob's secret"):
    return "--sasl-user", "bob", "--sasl-password-file", write(realm, "password", password + "\n")


def kazoo_id(server, **options):
    client = kazoo.client.KazooClient(server.hosts, timeout=40, sasl_options=options)
    try:
        client.start(zkwire.PATIENCE)
        path = client.create("/kazoo-", acl=[kazoo.security.make_acl("auth", "", all=True)], ephemeral=True,
                             sequence=True)
        return tuple(client.get_acls(path)[0][0].id)
    finally:
        client.stop()
        client.close()


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    lacking = kdc.missing() or pandotest.ZooKeeper.missing()
    if lacking:
        pandotest.skip("needs " + lacking)
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    os.umask(0o077)


@pytest.fixture(scope="module")
def realm():
    with tempfile.TemporaryDirectory(prefix="pando-sasl-") as folder:
        with kdc.Kdc(folder, [SERVICE, OTHER_SERVICE, USER, BROKER]) as realm:
            yield realm


@pytest.fixture(scope="module")
def jaas(realm):
    return write(realm, "server.conf", "Server {\n%s\n%s\n};\n" % (realm.login_module(SERVICE), USERS))


@pytest.fixture(scope="module")
def server(t, jaas):
    with t.server({JAAS: jaas, "sessionRequireClientSASLAuth": "true", **PROVIDER}) as server:
        yield server


def test_with_pando(t, realm, server):
    """The pando command."""
    tickets = realm.kinit(USER)
    t.eq(sasl_id(server, *password_options(realm)), ["sasl:bob"], "password")
    t.eq(sasl_id(server, "--kerberos", KRB5CCNAME=tickets), ["sasl:ann@" + kdc.REALM], "a ticket cache")
    t.eq(sasl_id(server, PANDO_KERBEROS="1", KRB5CCNAME="MEMORY:", KRB5_CLIENT_KTNAME=realm.keytab(BROKER)),
         ["sasl:%s@%s" % (BROKER, kdc.REALM)], "a keytab")
    status, text = pando(server, "--kerberos", "whoami")
    t.ok(status == 7 and "No Kerberos credentials" in text, "no ticket: %d %s" % (status, text))
    status, text = pando(server, "--kerberos-service", OTHER_SERVICE, "whoami", KRB5CCNAME=tickets)
    t.ok(status == 7 and "refused the Kerberos ticket" in text, "another service's ticket: %d %s" % (status, text))
    line = server.output.wait_line(lambda line: "authentication failed: GSSAPI" in line, zkwire.PATIENCE)
    t.ok(line and OTHER_SERVICE in line, "the log has the cause: %s" % line)


def test_exit_during_login(t, realm, server):
    """An exit before the login's thread has ended."""
    status, text = pando(server, "--kerberos-service", OTHER_SERVICE, "whoami", KRB5CCNAME=realm.kinit(USER),
                         LD_PRELOAD=built.SLOW_EXIT)
    t.ok(status == 7 and "the login thread is held up" in text, "a refusal, not a crash: %d %s" % (status, text))


def test_with_kazoo(t, realm, server):
    t.eq(kazoo_id(server, mechanism="DIGEST-MD5", username="bob", password="bob's secret"), ("sasl", "bob"), "password")
    before = os.environ["KRB5CCNAME"]
    os.environ["KRB5CCNAME"] = realm.kinit(USER)
    try:
        t.eq(kazoo_id(server, mechanism="GSSAPI"), ("sasl", "ann@" + kdc.REALM), "Kerberos")
    finally:
        os.environ["KRB5CCNAME"] = before


def test_with_java(t, realm, server):
    jaas = write(realm, "client.conf", "Kerberos { %s };\nPassword { %s };\nWrong { %s };\n" % (
        realm.login_module(BROKER), DIGEST + 'username="bob" password="bob\'s secret";',
        DIGEST + 'username="bob" password="guess";'))
    properties = {JAAS: jaas, "java.security.krb5.conf": realm.configuration, "zookeeper.server.principal": SERVICE,
                  **jvm.DIGEST_MD5}
    done = subprocess.run(
        jvm.command(os.path.join(HERE, "SaslLogin.java"), server.hosts, "Kerberos", "Password", "Wrong",
                    properties=properties),
        capture_output=True, text=True, timeout=300, check=False)
    t.eq(done.stdout.splitlines(), ["Kerberos sasl:%s@%s" % (BROKER, kdc.REALM), "Password sasl:bob", "Wrong refused"],
         "logins (%s)" % done.stderr[-2000:])


def test_short_names(t, realm):
    """Short names and a superuser.

    The settings of a typical HBase or Kafka site, here with a service name of its own."""
    jaas = write(realm, "other.conf", "Server { %s };" % realm.login_module(OTHER_SERVICE))
    settings = {JAAS: jaas, "kerberos.removeHostFromPrincipal": "true", "kerberos.removeRealmFromPrincipal": "true",
                "security.auth_to_local": "RULE:[1:$1@$0](ann@.*)s/.*/admin/ DEFAULT", "superUser": "admin"}
    with t.server(settings) as server:
        for principal, wanted in ((BROKER, ["sasl:kafka"]), (USER, ["sasl:admin", "super:"])):
            t.eq(sasl_id(server, "--kerberos-service", OTHER_SERVICE, KRB5CCNAME=realm.kinit(principal)), wanted,
                 principal)
        t.eq(pando(server, *password_options(realm), "whoami")[0], 7, "a password where there is only Kerberos")
        t.eq(server.terminate(), 0, "exit status")


def test_replay_cache(t, realm):
    """The replay cache needs only the data directory.

    TMPDIR stands in for /var/tmp, which a container's read-only root makes just as unusable."""
    settings = {JAAS: write(realm, "replay.conf", "Server { %s };" % realm.login_module(SERVICE))}
    tickets, nowhere = realm.kinit(USER), os.path.join(realm.folder, "nowhere")
    with mock.patch.dict(os.environ, TMPDIR=nowhere):
        del os.environ["KRB5RCACHEDIR"]
        server = t.server(settings, folder=realm.folder)
    with server:
        t.eq(sasl_id(server, "--kerberos", KRB5CCNAME=tickets), ["sasl:%s@%s" % (USER, kdc.REALM)], "the login")
        t.eq(server.terminate(), 0, "exit status")
        subprocess.run([server.path, "--check-data", server.data], check=True, capture_output=True)
    with mock.patch.dict(os.environ, KRB5RCACHEDIR=nowhere), t.server(settings) as server:
        t.eq(pando(server, "--kerberos", "whoami", KRB5CCNAME=tickets)[0], 7, "the operator's choice counts")
        line = server.output.wait_line(lambda line: "authentication failed: GSSAPI" in line, zkwire.PATIENCE)
        t.ok(line and nowhere in line, "the log has the cause: %s" % line)


def test_bad_keytabs(t, realm):
    """An unusable keytab stops the start."""
    module = realm.login_module(SERVICE)
    for what, wrong in (("missing", module.replace(".keytab", ".gone")),
                        ("of another principal", module.replace(realm.keytab(SERVICE), realm.keytab(USER)))):
        jaas = write(realm, "bad.conf", "Server { %s };" % wrong)
        done = subprocess.run([pandotest.Pandod.path, "--check", "-D%s=%s" % (JAAS, jaas)], capture_output=True,
                              text=True, check=False)
        t.ok(done.returncode == 1 and "cannot use principal " + SERVICE in done.stderr,
             "a keytab that is %s: %s" % (what, done.stderr))


def test_key_versions(t, realm):
    """A key with another version number than the KDC's."""
    service, tickets = "coord/typed.test", realm.kinit(USER)
    realm.run("kadmin.local", text="addprinc -pw right -kvno 3 %s\n" % service)

    def write_keytab(password):
        pathlib.Path(realm.keytab(service)).unlink(missing_ok=True)
        realm.run("ktutil", text="rkt %s\naddent -password -p %s -k 1 -e aes256-cts-hmac-sha1-96\n%s\nwkt %s\n"
                  % (realm.keytab(OTHER_SERVICE), service, password, realm.keytab(service)))

    def statuses():
        return [pando(server, "--kerberos-service", name, "whoami", KRB5CCNAME=tickets)[0]
                for name in (service, OTHER_SERVICE)]

    write_keytab("right")
    module = "Server { %s };" % realm.login_module(service)
    with t.server({JAAS: write(realm, "typed.conf", module)}) as server:
        t.eq(statuses(), [0, 7], "its own principal, and another of the keytab")
        write_keytab("wrong")
        t.eq(statuses(), [7, 7], "with a wrong key")
        write(realm, "typed.conf", module.replace("%s@%s" % (service, kdc.REALM), "*"))
        t.eq(statuses(), [7, 0], "with any principal")


def zookeeper_with(realm, module):
    server = pandotest.ZooKeeper(PROVIDER, start=False)
    server.java = server.java + ["-D%s=%s" % (JAAS, write(realm, "zookeeper.conf", "Server { %s };" % module)),
                                 "-Djava.security.krb5.conf=" + realm.configuration,
                                 *("-D%s=%s" % pair for pair in jvm.DIGEST_MD5.items())]
    return server.start()


def test_against_zookeeper(t, realm):
    """libpando against ZooKeeper."""
    with zookeeper_with(realm, USERS) as server:
        t.eq(sasl_id(server, *password_options(realm)), ["sasl:bob"], "password")
        status, text = pando(server, *password_options(realm, "guess"), "whoami")
        t.ok(status == 7 and "refused the user name or password" in text, "wrong password: %d %s" % (status, text))
    with zookeeper_with(realm, realm.login_module(SERVICE)) as server:
        t.eq(sasl_id(server, "--kerberos", KRB5CCNAME=realm.kinit(BROKER)), ["sasl:%s@%s" % (BROKER, kdc.REALM)],
             "Kerberos")
