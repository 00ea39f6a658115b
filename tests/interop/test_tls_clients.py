"""kazoo and ZooKeeper's Java client over TLS, against a server whose trust store keytool made.

Debian builds ZooKeeper's C client without TLS, so it is not here."""

import os
import queue
import subprocess
import tempfile

import pytest
from kazoo.client import KazooClient
from kazoo.security import CREATOR_ALL_ACL

import jvm
import pandotest
import pki

HERE = os.path.dirname(os.path.abspath(__file__))

pytestmark = [pytest.mark.interop, pytest.mark.jars]

PATIENCE = 240
SUBJECTS = ["/DC=com/DC=example/C=DE/ST=Hessen/L=Köln/street=Main St/O=Example, Inc./OU=a/OU=b/CN=alice",
            "/O=x/CN=zed+UID=7+OU=a/emailAddress=zed@example.com/serialNumber=12/title=Dr/SN=Müller",
            r'/O=#1 <a>;"b"=c\\d\+e/CN= 日本 ']


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if pandotest.ZooKeeper.missing():
        pandotest.skip("the Java client needs %s" % pandotest.ZooKeeper.missing())


@pytest.fixture(scope="module")
def folder():
    with tempfile.TemporaryDirectory(prefix="pando-tls-") as folder:
        yield folder


@pytest.fixture(scope="module")
def ca(folder):
    return pki.CA(folder)


@pytest.fixture(scope="module")
def port(t, folder, ca):
    trust = os.path.join(folder, "truststore.p12")
    port = pandotest.free_port()
    subprocess.run(["keytool", *("-J" + option for option in jvm.OPTIONS), "-importcert", "-noprompt",
                    "-file", ca.cert, "-keystore", trust, "-storepass", "changeit"],
                   capture_output=True, check=True)
    with t.server({"secureClientPort": port, "secureClientPortAddress": "127.0.0.1",
                   "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
                   "ssl.keyStore.location": ca.member("server", key="rsa:2048").pkcs12("changeit"),
                   "ssl.keyStore.password": "changeit",
                   "ssl.trustStore.location": trust, "ssl.trustStore.password": "changeit"}):
        yield port


@pytest.fixture
def hosts(port):
    return "127.0.0.1:%d" % port


def test_kazoo(t, ca, hosts):
    who = ca.client("kazoo")
    client = KazooClient(hosts=hosts, timeout=40, use_ssl=True, ca=ca.cert, certfile=who.cert, keyfile=who.key)
    client.start(timeout=PATIENCE)
    try:
        events, data = queue.Queue(), os.urandom(100_000)
        client.create("/kazoo", acl=CREATOR_ALL_ACL)
        t.eq(client.get_acls("/kazoo")[0][0].id, ("x509", "CN=kazoo"), "the creator's identity")
        client.get("/kazoo", watch=events.put)
        client.set("/kazoo", data)
        t.eq(events.get(timeout=PATIENCE).path, "/kazoo", "the watch")
        t.eq(client.get("/kazoo")[0], data, "data of several records")
    finally:
        client.stop()
        client.close()


def test_java(t, ca, hosts):
    """Java with Netty."""
    clients = [ca.client("java%d" % number, subject=subject) for number, subject in enumerate(SUBJECTS)]
    for who in clients:
        who.pem()
    done = subprocess.run(jvm.command(os.path.join(HERE, "Secure.java"), hosts, ca.cert,
                                      *(who.stem for who in clients)),
                          stdout=subprocess.PIPE, encoding="utf-8", timeout=PATIENCE, check=False)
    lines = done.stdout.splitlines()
    t.eq((done.returncode, len(lines)), (0, 2 * len(SUBJECTS)), "status and lines")
    t.eq(lines[1::2], lines[0::2], "the identities are Java's names of the subjects")
