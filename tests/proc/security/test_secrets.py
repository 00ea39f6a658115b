"""Encrypted values in the pando command: key rings, writing, reading, binding, rotation and Spring's values."""

import base64
import hashlib
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import termios

import pytest

import cipher
import pandotest
from command import TOOL, Tool, environment, expect, pando
from proxy import Proxy
from terminal import Terminal
from variants import Variant

VARIANTS = [
    Variant("plain", pytest.mark.quick),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, zookeeper=True),
]

KEYS = {"old": bytes(range(32)), "new": bytes(range(32, 64))}
SECRET = "s3cr3t ${pw} ü"
LABEL = r"\(secret [\w+/]{6}, key old\)"
# From Spring Cloud's own tests (EncryptionIntegrationTests in spring-cloud-commons): "test" under the key "pie".
FROM_SPRING = "bf29452295df354e6153c5b31b03ef23c70e55fba24299aa85c63438f1c43c95"


class Rig(Tool):
    """The command with a key ring, and a root of its own in the tree."""

    def __init__(self, t, server, root):
        super().__init__(t, server)
        self.root = root
        self.ring = cipher.write_ring(f"{server.folder}{root}.ring", KEYS, "old")

    def run(self, *args, data=None, **env):
        return super().run(*args, data=data, **{"PANDO_KEYRING": self.ring, **env})

    def config(self, *args, **kwargs):
        return self.must("config", *args, "--root", self.root, **kwargs)

    def config_fails(self, status, says, *args, **kwargs):
        return self.fails(status, says, "config", *args, "--root", self.root, **kwargs)

    def encrypt(self, layer, key, secret=SECRET):
        self.config("set", "--encrypt", layer, key, data=secret.encode() + b"\n")

    def stored(self, layer):
        return dict(line.split("=", 1) for line in self.must("get", f"{self.root}/layers/{layer}").splitlines())

    def node(self, name, secret=SECRET):
        path = f"{self.root}/{name}"
        self.must("create", "-p", path)
        self.must("set", "--encrypt", path, data=secret.encode())
        return path

    def use_new_key(self):
        self.must("key", "use", "new")

    def file(self, name, text):
        path = pathlib.Path(self.server.folder, name)
        path.write_text(text, encoding="utf-8")
        path.chmod(0o600)
        return str(path)


@pytest.fixture(scope="module")
def server(t):
    digest = base64.b64encode(hashlib.sha1(b"super:right").digest()).decode()
    with t.server({"DigestAuthenticationProvider.superDigest": "super:" + digest}) as server:
        yield server


@pytest.fixture
def rig(t, server, request):
    return Rig(t, server, "/" + request.function.__name__.removeprefix("test_"))


def test_key_rings(t):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        ring, link = pathlib.Path(folder, "ring"), pathlib.Path(folder, "link")

        def listed():
            return [(key["name"], key["encrypts"])
                    for key in map(json.loads, expect(t, pando("-o", "json", "key", "list", ring), 0).splitlines())]
        said = expect(t, pando("key", "new", ring, "--name", "a"), 0, "encrypts")
        t.eq(ring.stat().st_mode & 0o777, 0o600, "a new ring's mode")
        t.ok(cipher.key_id(cipher.read_ring(ring)["a"]).hex() in said, "the id is the manual's")
        ring.write_text(ring.read_text() + "# kept, and without a line ending")
        ring.chmod(0o640)
        link.symlink_to(ring)
        said += expect(t, pando("key", "new", "--name", "b", PANDO_KEYRING=str(link)), 0, "key use b")
        t.eq(listed(), [("a", True), ("b", False)], "a further key only decrypts")
        expect(t, pando("key", "new", ring, "--name", "b"), 1, "already")
        expect(t, pando("key", "new", ring, "--name", "a:b"), 2, "--name")
        expect(t, pando("key", "use", "c", ring), 1, "no key c")
        expect(t, pando("key", "remove", "a", ring), 1, "the key that encrypts")
        keys = cipher.read_ring(ring)
        said += expect(t, pando("--keyring", link, "key", "use", "b"), 0) + expect(t, pando("key", "list", ring), 0)
        t.ok(not any(key.hex()[:16] in said for key in keys.values()), "no output has a key")
        expect(t, pando("key", "remove", "a", ring), 0)
        t.eq((listed(), cipher.read_ring(ring)), ([("b", True)], {"b": keys["b"]}), "after use and remove")
        retired = ring.with_name("ring.retired")
        t.eq((cipher.read_ring(retired), retired.stat().st_mode & 0o777), ({"a": keys["a"]}, 0o600), "the retired key")
        expect(t, pando("key", "list", retired), 0, "decrypts")
        t.eq((ring.stat().st_mode & 0o777, link.is_symlink(), "# kept" in ring.read_text()), (0o640, True, True),
             "mode, link and comments stay")
        adders = [subprocess.Popen([TOOL, "key", "new", ring], stdout=subprocess.DEVNULL) for _ in range(8)]
        t.eq(([adder.wait() for adder in adders], len(listed())), ([0] * 8, 9), "concurrent additions")
        t.eq(sorted(os.listdir(folder)), ["link", "ring", "ring.retired"], "no temporary file is left")
        ring.chmod(0o644)
        expect(t, pando("key", "list", ring), 0, "every user can read")
        ring.write_text("password=hunter2\n")
        t.ok("hunter2" not in expect(t, pando("key", "new", ring), 2, "ring:1: expected"), "another file is not quoted")
        t.eq(ring.read_text(), "password=hunter2\n", "nor changed")
        expect(t, pando("key", "list"), 2, "no key ring")
        t.eq(pando("complete", "--", "key", "r")[1].split(), ["rebind", "remove", "rotate"], "completion")
        expect(t, pando("--keyring", "", "key", "list"), 2, "needs a value")


def test_the_manual_describes_the_format(t, rig):
    for size in (1, 31, 32, 33, 5000):
        clear, path = os.urandom(size - 1) + b"\0", f"{rig.root}/n{size}"
        rig.must("create", "-p", path, cipher.encrypt(KEYS, "new", clear, path))
        t.eq(rig.run("get", "--decrypt", path), (0, clear, b""), f"{size} bytes from Python")
        rig.must("set", "--encrypt", path, data=clear)
        t.eq(cipher.decrypt(KEYS, rig.must("get", path), path), clear, f"{size} bytes to Python")
    rig.encrypt("mail,prod", "db.pässword")
    layer = rig.root + "/layers/mail,prod"
    t.eq(cipher.decrypt(KEYS, rig.stored("mail,prod")["db.pässword"], layer, "db.pässword"), SECRET.encode(),
         "a property")
    rig.config("set", "mail,prod", "a=" + cipher.encrypt(KEYS, "new", b"from python", layer, "a"),
               "nul=" + cipher.encrypt(KEYS, "new", b"a\0b", layer, "nul"))
    t.eq(rig.config("get", "a", "-a", "mail", "-p", "prod"), "from python\n", "a property from Python")
    rig.config_fails(1, "NUL", "get", "nul", "-a", "mail", "-p", "prod")


def test_reading(t, rig):
    rig.encrypt("application", "shared", "inherited")
    rig.encrypt("mail", "pw")
    rig.config("set", "mail", "url=db://${pw}@${shared}", "spring={cipher}" + FROM_SPRING)
    values = {"pw": SECRET, "shared": "inherited", "url": f"db://{SECRET}@inherited",
              "spring": "{cipher}" + FROM_SPRING}
    t.eq(json.loads(rig.config("render", "-a", "mail", "-f", "json")), values, "render")
    t.eq(rig.config("get", *values, "-a", "mail").splitlines(), list(values.values()), "get")
    stored = rig.stored("mail")["pw"]
    t.eq(rig.config("get", "pw", "-a", "mail", PANDO_KEYRING=""), stored + "\n", "get without a ring")
    rig.config_fails(1, "url: its value has a secret inside", "render", "-a", "mail", PANDO_KEYRING="")
    t.eq(rig.config("get", "pw", "-a", "mail", "--keyring", rig.ring, PANDO_KEYRING="/none"), SECRET + "\n",
         "the option wins")
    rig.config_fails(2, "key ring /none", "get", "pw", PANDO_KEYRING="/none")
    path = rig.node("node")
    t.eq((rig.must("get", "--decrypt", path), rig.json("get", "--decrypt", path)["data"]), (SECRET, SECRET), "a node")
    t.ok(rig.must("get", path).startswith("{cipher}pando:1:old:"), "not without --decrypt")
    rig.fails(2, "no key ring", "get", "--decrypt", path, PANDO_KEYRING="")
    rig.fails(1, "is a configuration layer", "get", "--decrypt", rig.root + "/layers/mail")
    for data in ("clear", "{cipher}" + FROM_SPRING):
        rig.must("set", "--plaintext", path, data)
        t.eq(rig.must("get", "--decrypt", path), data, "other data pass")


def test_input_forms(t, rig):
    for given, value in ((b"\xef\xbb\xbfa \r\n", "a "), (b"a\nb\n\n", "a\nb\n"), (b" a", " a")):
        rig.config("set", "--encrypt", "application", "k", "-f", "-", data=given)
        t.eq(rig.config("get", "k"), value + "\n", f"input {given}")
    encrypted = rig.stored("application")["k"].encode()
    for given, why in ((b"\n", "is empty"), (b"a\0", "NUL"), (b"\xfc", "UTF-8"), (encrypted, "encrypted already")):
        rig.config_fails(1, why, "set", "--encrypt", "application", "k", data=given)
    path = rig.node("node")
    rig.fails(10, "too large", "set", "--encrypt", path, data=bytes(2 << 20))
    rig.fails(5, "version mismatch", "set", "--encrypt", "-v", "7", path, data=b"x")
    rig.fails(2, "none of its keys encrypts", "set", "--encrypt", path, data=b"x",
              PANDO_KEYRING=cipher.write_ring(rig.ring + ".reader", KEYS))
    rig.fails(2, "no key ring", "set", "--encrypt", path, data=b"x", PANDO_KEYRING="")
    rig.config_fails(2, "-f needs --encrypt", "set", "application", "k=v", "-f", "-")
    config = ("config", "set", "--encrypt", "--root", rig.root)
    for words, data in (((*config, "application", "k=hunter2"), b"x"), ((*config, "application", "k", "hunter2"), b"x"),
                        ((*config, "k=hunter2", "j"), b"x"), (("set", "--encrypt", path, "hunter2"), b"x"),
                        (("set", "--encrypt", path, "my", "hunter2"), b"x"),
                        (("set", "--encrypt", path, "-f", "hunter2"), b"x"),
                        (("multi",), f"set --encrypt {path} hunter2\n".encode()),
                        (("shell",), f"set --encrypt {path}\nget {path}\n".encode())):
        _, out, err = rig.run(*words, data=data)
        t.ok(err and b"hunter2" not in out + err, f"{words} is refused, and the secret is not quoted: {err}")
    t.eq((rig.config("get", "k"), rig.must("get", "--decrypt", path)), (" a\n", SECRET), "no refusal changed anything")


def test_prompt(t, rig):
    path, history = rig.node("node"), rig.file("history", "")
    shell = Terminal([TOOL, "--keyring", rig.ring, "shell"], environment(rig.server, PANDO_HISTORY=history))

    def answer(command, *entries):
        """What the terminal shows after the first prompt."""
        shell.prompt()
        shell.type(command + "\n")
        shell.expect("Secret for .*: ")
        shell.type(entries[0])
        shown = ""
        if len(entries) > 1:
            shown = shell.expect("(?s).*Repeat the secret for [^\n]*: ")[0]
            shell.type(entries[1])
        shown += shell.expect(r"(?s).*?(?=127\.0\.0\.1:\d+> )")[0]
        t.ok("hunter" not in shown, f"no echo: {shown!r}")
        return shown
    t.ok("differ" in answer(f"set --encrypt {path}", "hunter2\n", "hunter3\n"), "a typing error")
    t.ok("too long" in answer(f"set --encrypt {path}", "x" * 4095 + "\n"), "a line that the terminal may have cut")
    t.eq(rig.must("get", "--decrypt", path), SECRET, "neither has changed the node")
    answer(f"set --encrypt {path}", "hunter2\n", "hunter2\n")
    answer(f"config set --encrypt application k --root {rig.root}", "hunter4\n", "hunter4\n")
    t.eq((rig.must("get", "--decrypt", path), rig.config("get", "k")), ("hunter2", "hunter4\n"), "typed secrets")
    shell.prompt()
    shell.type(f"set --encrypt {path} hunter5\n")
    shell.expect("takes no DATA")
    shell.prompt()
    shell.type("quit\n")
    shell.wait()
    kept = pathlib.Path(history).read_text(encoding="utf-8")
    t.ok("quit" in kept and "hunter" not in kept, f"the history file: {kept!r}")

    alone = Terminal([TOOL, "set", "--encrypt", path], environment(rig.server, PANDO_KEYRING=rig.ring))
    alone.expect("Secret for .*: ")
    t.ok(not termios.tcgetattr(alone.fd)[3] & termios.ECHO, "the echo is off")
    alone.type("\x03")
    alone.expect("interrupted")
    pandotest.wait_until(lambda: termios.tcgetattr(alone.fd)[3] & termios.ECHO, "the echo after Ctrl-C")
    t.eq(alone.wait(), -signal.SIGINT, "its status")


def fails_everywhere(t, rig, application, key, *says, **env):
    for words in (("get", key), ("get", "uses"), ("render",), ("render", "-f", "json")):
        status, out, err = rig.run("config", *words, "-a", application, "--root", rig.root, **env)
        t.ok((status, out) == (1, b"") and all(text.encode() in err for text in says)
             and b"{cipher}" not in err and b"s3cr3t" not in err, f"config {words}: {status} {out} {err}")


def test_a_wrong_key(t, rig):
    rig.encrypt("mail", "pw")
    rig.config("set", "mail", "uses=${pw:default}", "port=25")
    path = rig.node("node")
    for keys, why in (({"new": KEYS["old"]}, "does not have it"), ({"old": KEYS["new"]}, "a different one")):
        ring = cipher.write_ring(rig.ring + ".wrong", keys)
        fails_everywhere(t, rig, "mail", "pw", f"pw in {rig.root}/layers/mail", "key old", why, PANDO_KEYRING=ring)
        t.eq(rig.fails(1, f"{path}: cannot decrypt with the key old", "get", "--decrypt", path, PANDO_KEYRING=ring),
             b"", "a node")
        t.eq(rig.config("get", "port", "-a", "mail", PANDO_KEYRING=ring), "25\n", "other values are not affected")
    rig.config("set", "mail,test", "pw=clear")
    t.ok("pw=clear" in rig.config("render", "-a", "mail", "-p", "test", PANDO_KEYRING=ring), "an overridden secret")


def test_an_altered_value(t, rig):
    rig.encrypt("mail", "pw")
    good = rig.stored("mail")["pw"]
    for value, why in ((cipher.altered(good), "was altered"), (good[:-4], "malformed"), (good + "x", "malformed"),
                       (good.replace(":1:", ":2:"), "unknown to this release"),
                       (good.replace(":old:", ":new:"), "a different one")):
        rig.config("set", "mail", "pw=" + value, "uses=${pw}")
        fails_everywhere(t, rig, "mail", "pw", "pw in ", why)


def test_a_value_in_the_wrong_place(t, rig):
    rig.encrypt("payroll", "pw")
    value, node = rig.stored("payroll")["pw"], rig.node("node")
    for layer, key, pasted in (("mine", "pw", value), ("payroll", "other", value),
                               ("mine", "pw", rig.must("get", node))):
        rig.config("set", layer, f"{key}={pasted}", f"uses=${{{key}}}")
        fails_everywhere(t, rig, layer, key, f"{key} in ", "another path or property")
    rig.must("config", "set", "payroll", "pw=" + value, "--root", rig.root + "/inner")
    rig.fails(1, "another path", "config", "get", "pw", "-a", "payroll", "--root", rig.root + "/inner")
    rig.must("create", node + "2", rig.must("get", node))
    rig.fails(1, "another path", "get", "--decrypt", node + "2")
    rig.must("set", rig.root + "/layers/payroll", value)
    rig.fails(1, "another path", "get", "--decrypt", rig.root + "/layers/payroll")
    rig.must("set", "--plaintext", rig.root + "/layers/payroll",
             f"a={value[:9]}\nb={value[9:]}\npw=${{a}}${{b}}\nc=${{x:{value}}}")
    t.eq(rig.config("get", "pw", "c", "-a", "payroll").split(), [value] * 2, "only a whole stored value is a secret")
    rig.use_new_key()
    rig.fails(1, "could not be encrypted again", "key", "rotate", rig.root)
    rig.config_fails(1, "another path", "get", "pw", "-a", "mine")


def test_chroots(t, rig):
    for name in ("a", "b"):
        rig.must("create", "-p", f"{rig.root}/{name}/node")
    a, b = (("-s", f"{rig.server.hosts}{rig.root}/{name}") for name in "ab")
    rig.must(*a, "config", "set", "--encrypt", "application", "pw", data=b"one")
    for path in ("/", "/node"):
        rig.must(*a, "set", "--encrypt", path, data=b"two")
        t.eq(rig.must("get", "--decrypt", f"{rig.root}/a{path}"), "two", f"{path} without the chroot")
    t.eq([rig.must(*a, "config", "get", "pw"), rig.must(*a, "config", "render"),
          rig.must("config", "get", "pw", "--root", rig.root + "/a/config")], ["one\n", "pw=one\n", "one\n"],
         "a property, with and without the chroot")
    rig.fails(7, "the chroot hides", "-s", a[1] + "/config/layers", "key", "rotate", "/")
    err = rig.run(*b, "import", a[1], "--replace")[2]
    t.ok(b"key rebind" in err, f"import warns: {err}")
    rig.fails(1, "another path", *b, "config", "get", "pw")
    rig.fails(1, "another path", *b, "get", "--decrypt", "/node")
    rig.must(*b, "key", "rebind", "/node", "--from", rig.root + "/a/node")
    rig.must(*b, "key", "rebind", "/", "--from", rig.root + "/a")
    t.eq((rig.must(*b, "config", "get", "pw"), rig.must(*b, "get", "--decrypt", "/node")), ("one\n", "two"), "rebound")


def test_moving(t, rig):
    rig.encrypt("mail", "pw", "first")
    rig.encrypt("mail", "pw", "second")
    rig.node("node")
    dump, copy = rig.must("dump", "--plain", rig.root).encode(), rig.root + "-copy"
    get = ("config", "get", "pw", "-a", "mail", "--root", copy)
    rig.must("delete", "-r", rig.root)
    rig.must("load", data=dump)
    rig.config("rollback", "1")
    t.eq(rig.config("get", "pw", "-a", "mail"), "first\n", "a dump and a rollback keep the place")
    status, _, err = rig.run("load", "--as", copy, data=dump)
    t.eq((status, err.count(b"key rebind")), (0, 1), "load --as warns once")
    rig.fails(2, "--from", "key", "rebind", copy)
    rig.fails(1, "could not be", "key", "rebind", copy, "--from", "/elsewhere")
    t.eq(rig.must("key", "rebind", copy, "--from", rig.root, "-n").splitlines(),
         [f"pw in {copy}/layers/mail", f"{copy}/node", "would encrypt 2 secrets with the key old"], "a dry run")
    rig.fails(1, "another path", *get)
    t.eq(list(map(json.loads, rig.must("-o", "json", "key", "rebind", copy, "--from", rig.root).splitlines())),
         [{"path": copy + "/layers/mail", "property": "pw"}, {"path": copy + "/node", "property": None},
          {"key": "old", "encrypted": 2, "failed": 0}], "as JSON")
    t.eq(rig.json("key", "rebind", copy, "--from", rig.root)["encrypted"], 0, "a second time")
    t.eq((rig.must(*get), rig.must("get", "--decrypt", copy + "/node")), ("second\n", SECRET), "rebound")
    rig.must("config", "rollback", "1", "--root", copy)
    rig.fails(1, "key rebind", *get)
    rig.must("key", "rebind", copy, "--from", rig.root)
    t.eq(rig.must(*get), "first\n", "and again after a rollback to a copied record")
    rendered = rig.fails(0, "stay encrypted", "config", "render", "-a", "mail", "--root", rig.root, PANDO_KEYRING="")
    words = ("import", "-", "-f", "properties", "--layer")
    rig.config(*words, "mail", data=rendered)
    rig.config_fails(0, "warning: pw in", *words, "news", data=rendered)


def test_rotation(t, rig):
    def usage(path, *options):
        report = rig.json("key", "rotate", path, *options)
        return report["encrypted"], {key["name"]: (key["secrets"], key["records"]) for key in report["keys"]}
    rig.encrypt("mail", "a", "1")
    rig.encrypt("mail", "b", "2")
    rig.config("set", "news", "spring={cipher}" + FROM_SPRING)
    node = rig.node("deep/node")
    rig.fails(0, "newest key, new, does not encrypt yet", "key", "rotate", rig.root)
    rig.use_new_key()
    t.eq(usage(rig.root, "-n"), (3, {"old": (3, 2), "new": (0, 0)}), "a dry run")
    t.eq(usage(rig.root), (3, {"old": (0, 2), "new": (3, 1)}), "the rotation")
    for path in ("/layers", "/layers/mail"):
        t.eq(usage(rig.root + path), (0, {"old": (0, 2), "new": (2, 1)}), f"the history beside {path} counts")
    only_new = cipher.write_ring(rig.ring + ".new-only", {"new": KEYS["new"]}, "new")
    t.eq((rig.config("render", "-a", "mail", PANDO_KEYRING=only_new),
          rig.must("get", "--decrypt", node, PANDO_KEYRING=only_new)), ("a=1\nb=2\n", SECRET), "without the old key")
    t.ok("missing from the ring" in rig.must("key", "rotate", rig.root, PANDO_KEYRING=only_new), "which is missed")
    t.ok("rotate secrets, with the key new" in rig.config("history"), "the change is recorded")
    rig.config("prune", "--keep", "1")
    t.ok(re.search(r"^old +0 +0 +not needed", rig.must("key", "rotate", rig.root), re.M), "after pruning")
    rig.must("create", rig.root + "/closed", "", "ip:192.0.2.1:cdrwa")
    t.ok(b"not needed" not in rig.fails(7, "permission denied", "key", "rotate", rig.root), "an unreadable node")
    rig.fails(3, "no such node", "key", "rotate", rig.root + "/none")


def test_rotation_of_large_secrets(t, rig):
    secret = "s" * 700000
    node = rig.node("large", secret)
    rig.encrypt("mail", "large", secret[:380000])
    rig.use_new_key()
    t.eq(rig.json("key", "rotate", rig.root)["encrypted"], 2, "both are rewritten")
    t.ok(rig.must("get", "--decrypt", node) == secret, "the value")


class Interloper(Proxy):
    """Calls `meanwhile` just before it passes on the first write of a value with the new key."""

    def __init__(self, address, meanwhile):
        self.meanwhile = meanwhile
        super().__init__(address)

    def _to_server(self, client, server):
        while self.meanwhile and (data := client.recv(1 << 20)):
            if b"{cipher}pando:1:new:" in data:
                self.meanwhile()
                self.meanwhile = None
            server.sendall(data)
        super()._to_server(client, server)


def test_rotation_beside_writers(t, rig):
    old = cipher.write_ring(rig.ring + ".old", KEYS, "old")

    def rotate(path, *writes):
        def meanwhile():
            for words, data in writes:
                rig.must(*words, data=data, PANDO_KEYRING=old)
        with Interloper(rig.server.address, meanwhile) as proxy:
            report = rig.json("-s", proxy.hosts, "key", "rotate", path)
            t.eq((proxy.meanwhile, report["keys"][0]["secrets"]), (None, 0), "it was overtaken, and has finished")
    nodes = [rig.node(name) for name in ("set", "deleted", "replaced")]
    for key in ("set", "unset", "same"):
        rig.encrypt("application", key, "before")
    rig.use_new_key()
    root = ("--root", rig.root)
    rotate(rig.root + "/layers", (("config", "set", "--encrypt", "application", "set", *root), b"after"),
           (("config", "unset", "application", "unset", *root), None),
           (("config", "set", "application", "added=1", *root), None))
    t.eq(rig.config("render"), "added=1\nsame=before\nset=after\n", "a layer")
    rotate(nodes[0], (("set", "--encrypt", nodes[0]), b"after"))
    rotate(nodes[1], (("delete", nodes[1]), None))
    t.eq((rig.must("get", "--decrypt", nodes[0]), rig.run("get", nodes[1])[0]), ("after", 3), "nodes")
    if not t.real:
        rotate(nodes[2], (("delete", nodes[2]), None), (("create", nodes[2]), None), (("set", nodes[2], "other"), None))
        t.eq(rig.must("get", nodes[2]), "other", "another node with the same version")


def test_a_running_reader_follows_a_rotation(t, rig):
    rig.encrypt("application", "pw", "one")
    ring = cipher.write_ring(rig.ring + ".reader", {"old": KEYS["old"]})
    with subprocess.Popen([TOOL, "config", "watch", "--root", rig.root], stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.STDOUT, env=environment(rig.server, PANDO_KEYRING=ring)) as watch:
        try:
            t.eq(watch.stdout.readline(), "pw=one\n", "at first")
            cipher.write_ring(ring, KEYS)
            rig.use_new_key()
            rig.must("key", "rotate", rig.root)
            rig.encrypt("application", "pw", "two")
            t.eq(watch.stdout.readline(), "pw=two\n", "it reads the new ring, and the rotation is no change")
            rig.config("set", "application", "pw=" + cipher.altered(rig.stored("application")["pw"]))
            t.ok("was altered" in watch.stdout.readline(), "an error, not a removal")
        finally:
            watch.terminate()


def test_differences_show_labels(t, rig):
    rig.encrypt("mail", "pw", "hunter2")
    rig.encrypt("mail", "pw", "hunter3")
    shown = [rig.config("diff", "1", "2"), rig.config("explain", "-a", "mail")]
    t.ok(re.fullmatch(rf"- mail: pw=({LABEL})\n\+ mail: pw=(?!\1){LABEL}\n", shown[0]), shown[0])
    t.eq(json.loads(rig.config("diff", "1", "2", "-o", "json"))["after"], rig.stored("mail")["pw"], "JSON")
    if not t.real:
        node = rig.node("node", "hunter2")
        first = rig.json("stat", node)["mzxid"]
        rig.must("set", "--encrypt", node, data=b"hunter3")
        shown += [rig.must("log", "-rv", rig.root), rig.must("diff", rig.root, "--from", str(first))]
        t.eq(rig.must("get", "--decrypt", "--at", str(first), node), "hunter2", "an old value, on request")
    for text in shown:
        t.ok(re.search(LABEL, text) and "hunter" not in text and "{cipher}" not in text, text)


def shown_of(rig, *login):
    commands = [("log", "-r", "-v", rig.root), ("dump", rig.root), ("config", "diff", "0", "1", "--root", rig.root),
                ("get", rig.root + "/history/change-0000000000")]
    return "".join(rig.run(*login, *words)[1].decode() for words in commands)


def test_clear_copies_are_hidden(t, rig):
    rig.config("set", "mail", "pw=hunter2")
    rig.config("set", "mail", "port=25")
    rig.config("set", "mail,prod", "pw=other")
    node = rig.root + "/node"
    rig.must("create", node, "hunter2")
    created = str(rig.json("stat", node)["czxid"])
    rig.encrypt("mail", "pw", "new")
    rig.must("set", "--encrypt", node, data=b"new")
    shown = shown_of(rig)
    t.ok("hunter2" not in shown and "port=25" in shown and "pw=other" in shown, shown)
    t.ok("pw" not in rig.config("diff", "1", "2"), "an unchanged value is no difference")
    if not t.real:
        rig.fails(12, "only for the super user", "get", "--at", created, node)
        t.eq(rig.must("--auth", "digest:super:right", "get", "--at", created, node), "hunter2", "nothing is purged")
    rig.config("rollback", "1")
    t.eq(rig.config("get", "pw", "-a", "mail"), "hunter2\n", "a rollback")
    t.ok(rig.stored("mail")["pw"].startswith("{cipher}"), "which stays encrypted")


def test_closing_a_layer_closes_its_copies(t, rig):
    ann, layer = ("--auth", "digest:ann:secret"), rig.root + "/layers/mail"
    rig.config("set", "mail", "pw=hunter2")
    rig.config("set", "shop", "pw=hunter3")
    rig.must(*ann, "acl", "set", layer, "auth::cdrwa")
    t.ok("hunter2" not in shown_of(rig) and "hunter2" in shown_of(rig, *ann), "after acl set")
    rig.must(*ann, "delete", layer)
    t.ok("hunter2" not in shown_of(rig), "after its deletion")
    if t.real:
        return
    record = rig.root + "/history/change-0000000001"
    with rig.server.client() as client:
        client.must("set_acl", rig.root + "/layers/shop", [(31, "ip", "192.0.2.1")])
        requests = [("set", rig.root, b"1"), ("get", record), ("set", rig.root, b"2")] * 50
        client.send_bytes(b"".join(client.encode(*request) for request in requests))
        t.eq({reply.err for reply in [client.recv() for _ in requests][1::3]}, {-102}, "between writes")
    t.ok("hunter3" not in shown_of(rig), "after another client's setACL")
    rig.config("prune", "--keep", "1", "--auth", "digest:super:right")
    t.ok("hunter3" not in shown_of(rig), "after pruning")


def test_importing_a_repository(t, rig):
    def files(secret):
        text = "z: '{cipher}%s'\na: 1\n" % cipher.spring_encrypt("pie", secret)
        (repository / "mail.yml").write_text(text, encoding="utf-8")
        return "import", "--spring", str(repository)
    pie = "--spring-key-file", rig.file("pie.key", "pie\n")
    repository = pathlib.Path(pie[1]).with_name("repository")
    repository.mkdir()
    rig.config_fails(1, "z in mail: applications would get this value encrypted", *files(b"old"), PANDO_KEYRING="")
    rig.config_fails(2, "either", *files(b"old"), *pie, "--keep-cipher")
    rig.config(*files(b"old"), "--keep-cipher")
    t.ok(rig.config("get", "-a", "mail", "z").startswith("{cipher}"), "for applications that have the key")
    for secret in "old", "new":
        rig.config(*files(secret.encode()), *pie)
        t.eq(rig.config("get", "-a", "mail", "z"), secret + "\n", "the secret")
        t.eq(rig.config(*files(secret.encode()), *pie), "no change\n", "the same secret again")


def test_importing_from_spring(t, rig):
    t.eq(cipher.spring_encrypt("pie", b"test", iv=bytes.fromhex(FROM_SPRING[:32])), FROM_SPRING, "the model")
    values = {"known": "test", "empty": "", "block": "16 bytes exactly", "text": "grüß\n${x} 😀"}
    marked = {key: "{cipher}" + cipher.spring_encrypt("pie", value.encode()) for key, value in values.items()}
    marked.update(known="{cipher}" + FROM_SPRING, block="{cipher}{key:a}{secret:b}" + marked["block"][8:].upper())
    file = rig.file("mail.yml", "".join(f"{key}: '{value}'\n" for key, value in marked.items()) +
                    f"port: 25\n---\nspring.profiles: prod\nport: '{marked['known']}'\n")
    pie, wrong = (("--spring-key-file", rig.file(f"{key}.key", key + "\n")) for key in ("pie", "cake"))
    rig.config_fails(1, "known in mail: cannot decrypt", "import", file, *wrong)
    rig.config_fails(1, "key or the salt is wrong", "import", file, *pie, "--spring-salt", "cafe")
    rig.config_fails(2, "hexadecimal", "import", file, *pie, "--spring-salt", "salt")
    rig.config_fails(2, "no key ring", "import", file, *pie, PANDO_KEYRING="")
    t.ok(re.search(f"known={LABEL}", rig.config("import", file, *pie, "-n")), "a dry run shows labels")
    rig.fails(3, "no such node", "ls", rig.root)
    rig.config("import", file, PANDO_KEYRING="")
    rig.config_fails(0, "stay as they are (5 here)", "import", file)
    t.eq(rig.stored("mail"), {**marked, "port": "25"}, "without Spring's key they pass unchanged")
    rig.config("import", file, *pie)
    t.eq(json.loads(rig.config("render", "-a", "mail", "-p", "prod", "-f", "json")), {**values, "port": "test"}, "all")
    t.eq(cipher.decrypt(KEYS, rig.stored("mail,prod")["port"], rig.root + "/layers/mail,prod", "port"), b"test",
         "each is bound to its own layer")

    def one(value, *options):
        return "import", rig.file("application.properties", f"k={{cipher}}{value}\n"), *options
    rig.config("set", "application", "k=clear")
    rig.config(*one(cipher.spring_encrypt("pä ss", b"v", "0123abcd"), "--spring-salt", "0123ABCD", "--spring-key-file",
                    rig.file("u.key", "pä ss")))
    t.ok("k=clear" not in rig.must("dump", rig.root), "the earlier value is encrypted too")
    t.eq(rig.config("get", "k"), "v\n", "another salt, and a key that is not ASCII")
    rig.config_fails(1, "Spring's key would be stored", *one(FROM_SPRING + "\nencrypt.key=pie", *pie))
    env = rig.file("other.env", "ENCRYPT_KEY=pie\n")
    rig.config_fails(1, "ENCRYPT_KEY in other: Spring's key would be stored", "import", env, *pie)
    rig.config_fails(1, "Spring's key would be stored", "import", env, PANDO_KEYRING="")
    rig.config("import", rig.file("other.properties", "encrypt.key=${KEY}\n"))
    for value in "{cipher}" + cipher.spring_encrypt("pie", b"v"), None:  # Spring's, and then what that has become
        text = value or rig.stored("block")["b"]
        rig.config("import", rig.file("block.yml", f"b: |\n  {text[:-9]}\n  {text[-9:]}\n"), *pie)
        t.eq(rig.config("get", "-a", "block", "b"), "v\n", "a value in a block of YAML")
    rig.config_fails(1, "RSA", *one("AQB" + base64.b64encode(bytes(range(99))).decode(), *pie))
    rig.config_fails(1, "key or the salt is wrong", *one(cipher.spring_encrypt("pie", b"\xfe\x93 padded well"), *pie))
