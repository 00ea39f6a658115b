"""Digest identities, JAAS files, and a SASL login on the wire."""

import base64
import hashlib
import os
import re

import zkwire

SASL, LOGIN_REQUIRED = 102, -124
JAAS = "java.security.auth.login.config"
SUPER_DIGEST = "DigestAuthenticationProvider.superDigest"


def write(name, text):
    """Replaces a file in the working directory, which is the test's own."""
    with open(name + ".new", "w", encoding="utf-8") as out:
        out.write(text)
    os.rename(name + ".new", name)
    return os.path.abspath(name)


def write_users(**users):
    options = " ".join('user_%s="%s"' % pair for pair in users.items())
    return write("jaas.conf", "Server { org.apache.zookeeper.server.auth.DigestLoginModule required %s; };" % options)


def digest_id(credential, algorithm="sha1"):
    digest = hashlib.new(algorithm, credential.encode()).digest()
    return credential.split(":")[0] + ":" + base64.b64encode(digest).decode()


def sasl_step(client, token):
    """(error, the server's token)"""
    client.xid += 1
    client.send_frame(zkwire.i32(client.xid) + zkwire.i32(SASL) + zkwire.i32(len(token)) + token)
    reply = zkwire.Reader(client.recv_frame())
    assert (reply.i32(), reply.i64()) == (client.xid, 0)
    return reply.i32(), reply.buf()


def log_in(client, user, password, act_as=None):
    """DIGEST-MD5 as RFC 2831 has it; the last step's result."""
    nonce = re.search(r'nonce="([^"]*)"', sasl_step(client, b"")[1].decode())[1]
    uri = "zookeeper/zk-sasl-md5"
    a1 = hashlib.md5(("%s:zk-sasl-md5:%s" % (user, password)).encode()).digest() + (":%s:c" % nonce).encode()
    a1 += b":" + act_as.encode() if act_as else b""
    a2 = hashlib.md5(b"AUTHENTICATE:" + uri.encode()).hexdigest()
    proof = hashlib.md5(("%s:%s:00000001:c:auth:%s" % (hashlib.md5(a1).hexdigest(), nonce, a2)).encode()).hexdigest()
    token = ('username="%s",realm="zk-sasl-md5",nonce="%s",nc=00000001,cnonce="c",qop=auth,digest-uri="%s",response=%s'
             % (user, nonce, uri, proof)) + (',authzid="%s"' % act_as if act_as else "")
    return sasl_step(client, token.encode())


def login_result(server, user, password):
    with server.client() as client:
        return log_in(client, user, password)[0]
