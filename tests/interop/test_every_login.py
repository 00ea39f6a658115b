"""Every command takes every kind of login, on a server that refuses anonymous clients."""

import os
import re
import subprocess
import tempfile

import pytest

import command_table
import kdc
import pandotest
import pki
from command import PATIENCE, pando
from command_lines import TEAM, for_super_user
from logins import JAAS, write
from roles import ROOT, SETTINGS, run_as

pytestmark = [pytest.mark.slow, pytest.mark.interop, pytest.mark.needs("sasl")]

SERVICE = "zookeeper/127.0.0.1"


def all_commands(t, settings, login, lines):
    with t.server(settings) as server:
        password = run_as(t, server.hosts, "team add app").split()[-1]
        write("app.password", password)
        write("token", "digest:token:" + run_as(t, server.hosts, "token new app ci"))
        run_as(t, server.hosts, "access grant app m /")
        run_as(t, server.hosts, "access close --force")
        start = re.search(r"cZxid = (\w+)", run_as(t, server.hosts, "stat /app"))[1]
        for line in "ls /app", "sessions":
            t.ok(pando(server, *line.split())[0] != 0, line + " without a login")
        env = command_table.shell_environment(server, START=start, PANDO_KEYRING="ring", C="--root /app/config",
                                              B="--root /app --connections 2", **login)
        for line in filter(None, lines.splitlines()):
            done = subprocess.run(["sh", "-ec", line], env=env, cwd=server.folder, stdin=subprocess.DEVNULL, text=True,
                                  capture_output=True, timeout=PATIENCE, check=False)
            t.ok(done.returncode == 0 and not re.search("right m|permission denied", done.stdout + done.stderr),
                 f"{line}: status {done.returncode}: {done.stderr}")


@pytest.fixture(scope="module")
def realm():
    if kdc.missing():
        pandotest.skip(kdc.missing() + " is not installed")
    os.umask(0o077)
    with tempfile.TemporaryDirectory() as folder, kdc.Kdc(folder, [SERVICE, "admin"]) as realm:
        os.chdir(folder)
        yield realm


@pytest.fixture(scope="module")
def ca(realm):
    return pki.CA(os.getcwd())


@pytest.fixture(scope="module")
def settings(realm, ca):
    modules = realm.login_module(SERVICE)
    modules += ' org.apache.zookeeper.server.auth.DigestLoginModule required user_admin="hush";'
    return {**SETTINGS, **ca.settings(ca.member("zk")), JAAS: write("jaas.conf", "Server { %s };" % modules),
            "client.portUnification": "true", "ssl.clientAuth": "want", "superUser": "admin",
            "X509AuthenticationProvider.superUser": "CN=admin", "kerberos.removeRealmFromPrincipal": "true",
            "audit.enable": "true", "audit.keyFile": write("audit.key", "5a" * 32), "unsafeNoFsync": "yes"}


LOGINS = {
    "a password": lambda realm, ca: {"PANDO_AUTH": ROOT},
    "a password file over TLS": lambda realm, ca: {"PANDO_AUTH_FILE": write("root", ROOT), "PANDO_CA": ca.cert},
    "a certificate": lambda realm, ca: {"PANDO_CERT": ca.client("admin").pem(), "PANDO_CA": ca.cert},
    "SASL": lambda realm, ca: {"PANDO_SASL_USER": "admin", "PANDO_SASL_PASSWORD_FILE": write("sasl", "hush")},
    "Kerberos": lambda realm, ca: {"PANDO_KERBEROS": "1", "KRB5CCNAME": realm.kinit("admin")},
}


@pytest.mark.parametrize("login", LOGINS)
def test_the_super_user(t, realm, ca, settings, login):
    all_commands(t, settings, LOGINS[login](realm, ca), f"{TEAM}{command_table.PREPARE}\n{for_super_user()}")


@pytest.mark.parametrize("name", ["app.password", "token"])
def test_a_team(t, settings, name):
    all_commands(t, settings, {"PANDO_AUTH_FILE": os.path.abspath(name)}, TEAM)
