"""All protections at once: three members, TLS, a required SASL login and enforced roles, with Curator as the client."""

import os
import subprocess
import tempfile

import pytest

import command
import jvm
import pandotest
import pki
from ensemble import Ensemble

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = [pytest.mark.interop, pytest.mark.jars, pytest.mark.needs("sasl")]

JAAS = "java.security.auth.login.config"
LOGINS = """
Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_admin="hush" user_shop="hush"; };
Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="shop" password="hush"; };
"""
OUTCOMES = ["parents /teams/shop/a/b", "lock held", "namespace held", "chroot held", "election leads", "members true",
            "sibling NOAUTH", "listing NOAUTH", "transaction NOAUTH", "half null"]


def start_curator(folder, ca, hosts):
    properties = {JAAS: os.path.join(folder, "jaas.conf"), **jvm.DIGEST_MD5,
                  "zookeeper.client.secure": "true", "zookeeper.ssl.trustStore.location": ca.cert,
                  "zookeeper.ssl.trustStore.type": "PEM",
                  "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty"}
    return subprocess.Popen(jvm.command(os.path.join(HERE, "Confined.java"), hosts, properties=properties),
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    lacking = jvm.missing("curator")
    if lacking:
        pandotest.skip("needs " + lacking)
    os.umask(0o077)


@pytest.fixture(scope="module")
def folder():
    with tempfile.TemporaryDirectory(prefix="pando-confined-") as folder:
        yield folder


def test_confined(t, folder):
    """Curator stays within the role of its SASL login."""
    ca = pki.CA(folder)
    jaas, password = os.path.join(folder, "jaas.conf"), os.path.join(folder, "password")
    pki.write(jaas, LOGINS.encode())
    pki.write(password, b"hush\n")
    settings = {JAAS: jaas, "sessionRequireClientSASLAuth": "true", "superUser": "admin", "maxSessionTimeout": 600000,
                "client.portUnification": "true", "ssl.clientAuth": "none", **ca.settings(ca.member("server"))}
    with Ensemble(t.server_class, settings=settings) as e:
        def as_user(user, line):
            return command.pando("-s", e.hosts, "--timeout", "120s", "--ca", ca.cert, "--sasl-user", user,
                                 "--sasl-password-file", password, *line.split())

        pandotest.wait_until(lambda: (e.wait_whole().metric("zk_pando_entry_level") or 0) >= 4, "the level of roles")
        for line in ("create /teams", "access grant shop all /teams/shop", "access bind shop sasl:shop",
                     "access mode enforce"):
            command.expect(t, as_user("admin", line), 0)
        command.expect(t, as_user("shop", "access mode off"), 7, "only the super user")
        with start_curator(folder, ca, e.hosts) as curator:
            try:
                output = pandotest.Output(curator.stdout)
                t.ok(output.wait_line(lambda line: line.startswith("watching"), command.PATIENCE), "it gets through")
                t.eq(output.text().splitlines()[:-1], OUTCOMES, "what Curator may do")
                for server in e:
                    server.terminate()
                    server.start()
                    e.wait_whole()
                command.expect(t, as_user("shop", "create /teams/shop/later"), 0)
                t.ok(output.wait_line(lambda line: "reconnect NodeCreated" in line, command.PATIENCE),
                     "its watch fires after a rolling restart")
            finally:
                curator.kill()
