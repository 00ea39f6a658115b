"""/v1/config on a server with a key ring. Python encrypts the secrets."""

import contextlib
import os
import subprocess
import tempfile

import cipher
import httpapi
import pandotest
import pki
from cases.config import store
from cases.security import digest
from command import expect, pando

KEYS = {"one": bytes(range(32)), "two": bytes(range(32, 64))}
CLEAR = "hunter2 ${port}"


def access(t, server, *words):
    expect(t, pando(server, "--auth", "digest:super:right", "access", *words), 0)


@contextlib.contextmanager
def fixture(t):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        ca, port = pki.CA(folder), pandotest.free_port()
        ring = cipher.write_ring(os.path.join(folder, "ring"), {"one": KEYS["one"]})
        settings = {"httpKeyring": ring, "httpDecryptRoots": "/config,/teams", "httpsAddress": f"127.0.0.1:{port}",
                    "DigestAuthenticationProvider.superDigest": digest("super:right"), "httpsClientAuth": "want",
                    **ca.settings(ca.member("server"))}
        with httpapi.serve(t, settings) as server:
            server.ring = ring
            server.carol = httpapi.Api(port, context=ca.context(ca.client("carol")))
            access(t, server, "grant", "decrypt", "r", "/")
            access(t, server, "bind", "decrypt", "x509:CN=carol")
            server.dave = httpapi.Api(port, context=ca.context(ca.client("dave")))
            yield server
            t.eq(server.terminate(), 0, "exit status, which under a sanitizer tells of leaks")


def secret(root, layer="mail", key="pw", name="one"):
    return cipher.encrypt(KEYS, name, CLEAR.encode(), f"{root}/layers/{layer}", key)


def fill(server, root, **layers):
    """The URL of the application mail."""
    store(server.api, root, {"mail": f"pw={secret(root)}\nport=25\nurl=db://${{pw}}", **layers})
    return f"/config/mail/default?root={root}"


def test_every_format(t, server):
    target = fill(server, "/config", application=f"pw={secret('/elsewhere')}\nspring={{cipher}}00ff\n"
                  f"shared={secret('/config', 'application', 'shared')}")
    t.eq([source["source"] for source in server.carol.get(target)["propertySources"] if source["source"]],
         [{"pw": CLEAR, "port": "25", "url": "db://${pw}"}, {"shared": CLEAR, "spring": "{cipher}00ff"}],
         "for Spring; the overridden secret is left out")
    t.eq(server.carol.get(target + "&format=json").json,
         {"pw": CLEAR, "port": "25", "url": "db://" + CLEAR, "shared": CLEAR, "spring": "{cipher}00ff"}, "resolved")
    for form in ("env", "yaml", "properties"):
        reply = server.carol.get(f"{target}&format={form}")
        t.eq((reply.body.count(b"hunter2"), reply.headers["Cache-Control"]), (3, "no-store"), form)
    t.ok(b"hunter2" not in server.carol.get("/nodes/config/layers/mail?raw").body, "no other route decrypts")


def test_only_below_the_roots(t, server):
    for root, decrypts in (("/teams", True), ("/teams/a/b", True), ("/teams2", False), ("/other/config", False)):
        target = fill(server, root)
        said, rendered = str(server.carol.get(target).json), server.carol.get(target + "&format=json")
        t.eq((CLEAR in said, "{cipher}pando:" in said), (decrypts, not decrypts), f"{root}: {said}")
        t.eq(rendered["pw"] if decrypts else rendered.code, CLEAR if decrypts else "bad_config",
             f"{root}: a file, in which one value has the secret inside it")
    t.eq(server.api.get("/config/mail/default?root=/teams2").status, 200, "elsewhere no login is needed")


def test_who_has_logged_in(t, server):
    target, layer = fill(server, "/teams/login", news="port=1"), "/nodes/teams/login/layers/mail?acl"
    ann, stranger, root = (server.api.as_caller(login) for login in ("ann:pw", "any:thing", "super:right"))

    def outcomes():
        return [caller.get(target).outcome for caller in (server.api, stranger, ann, root)]
    t.eq(outcomes(), [(401, "login_required"), (403, "forbidden"), (403, "forbidden"), 200], "an open layer")
    t.eq(server.api.get(target.replace("mail", "news")).status, 200, "a reply without secrets needs no login")
    t.eq(server.dave.get(target).status, 403, "a certificate alone")
    for role, path, identity in (("team", "/teams", "digest:" + digest("ann:pw")),
                                 ("decrypt.other", "/teams/other", "digest:" + digest("ann:pw")),
                                 ("decrypt.login", "/teams/login", "world:anyone"),
                                 ("decrypt.login", "/teams/login", "ip:127.0.0.1")):
        access(t, server, "grant", role, "r", path)
        access(t, server, "bind", role, identity)
    t.eq(ann.get(target).status, 403, "another role, another path, and bindings that anybody can meet")
    access(t, server, "bind", "decrypt.login", "digest:" + digest("ann:pw"))
    t.eq((ann.get(target + "&format=json")["pw"], server.api.as_caller("ann:other").get(target).status), (CLEAR, 403),
         "a grant, with the right password and a wrong one")
    t.eq(stranger.put(layer, {"acl": [f"digest:{digest('any:thing')}:r"]}).status, 200, "a stranger takes the layer")
    t.eq(outcomes()[1:], [(403, "forbidden"), (403, "forbidden"), 200], "which gives no grant, and the ACL applies too")


def test_what_cannot_be_decrypted(t, server):
    root = "/teams/bad"
    for value in (secret("/teams/other"), secret(root, "payroll"), secret(root, key="other"), secret(root)[:-4],
                  cipher.altered(secret(root)), secret(root, name="two")):
        target = fill(server, root, mail=f"a={secret(root, key='a')}\npw={value}")
        for form in ("spring", "json", "env"):
            reply = server.carol.get(f"{target}&format={form}")
            t.ok(reply.outcome == (422, "undecryptable") and b"hunter2" not in reply.body
                 and f"pw in {root}/layers/mail: cannot decrypt with the key" in reply["error"]["message"], reply.body)


def test_the_ring_is_read_again(t, server):
    target = fill(server, "/teams/new", mail="pw=" + secret("/teams/new", name="two"))
    cipher.write_ring(server.ring, KEYS)
    t.eq(server.carol.get(target).status, 200, "a new key")
    pki.write(server.ring, b"broken")
    t.eq(server.carol.get(target).status, 200, "a broken file leaves the keys")
    pandotest.wait_until(lambda: "keeping the keys" in server.stderr(), "a warning")
    cipher.write_ring(server.ring, {"one": KEYS["one"]})
    t.eq(server.carol.get(target).status, 422, "a removed key")


def test_its_configuration_is_checked(t, server):
    ring, roots = "httpKeyring=" + server.ring, "httpDecryptRoots=/a"
    for settings, says in (([ring], "needs httpDecryptRoots"), ([roots], "needs a key ring"),
                           ([ring, roots + ",b/"], "b/ is not a path"), ([ring + ".none", roots], "No such file"),
                           ([ring, "httpDecryptRoots="], "needs httpDecryptRoots"),
                           (["httpDecryptRoots="], "is good"), ([ring, roots], "is good")):
        done = subprocess.run([server.path, "--check", "--data", server.data,
                               *(word for setting in settings for word in ("--set", setting))],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        t.ok(says in done.stdout and (done.returncode == 0) == (says == "is good"), f"{settings}: {done.stdout}")
