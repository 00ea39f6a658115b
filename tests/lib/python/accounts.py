"""Accounts for tests. Their text is made here with hashlib, independently of the product and with few iterations."""

import base64
import hashlib

import zkwire

PATH, MARKING = "/zookeeper/accounts", [(31, "super", "")]


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def password(secret, iterations=10, salt="5a" * 16):
    key = hashlib.pbkdf2_hmac("sha256", secret.encode(), salt.encode(), iterations)
    return "password %s %d:%s" % (sha256("pando_" + key.hex()), iterations, salt)


def token(secret, label):
    return "token %s %s" % (sha256(secret), label)


def client(server, credential):
    c = server.client(timeout=600000)
    c.must("auth", "digest", credential.encode())
    return c


def store(server, *lines, mode="required"):
    text = "\n".join(("mode " + mode, *lines, "")).encode()
    with client(server, "root:secret") as root:
        if root.err("create", PATH, text, MARKING) != zkwire.OK:
            root.must("set", PATH, text)


def basic(credential):
    return {"Authorization": "Basic " + base64.b64encode(credential.encode()).decode()} if credential else {}
