"""The pando command loses nothing silently: files as people save them, the root of a copied tree, configuration
edited by hand. And text from the tree stays text on a terminal."""

import json
import os
import subprocess

import pytest

import built
from command import AHEAD, PATIENCE, TOOL, Tool, environment
from fake_server import Words
from terminal import Terminal

pytestmark = pytest.mark.no_asan

BOM = "\ufeff"
SAVED_AS = {"crlf": lambda text: text.replace("\n", "\r\n"), "cr": lambda text: text.replace("\n", "\r"),
            "bom": lambda text: BOM + text, "unended": lambda text: text.rstrip("\n"),
            "blanks": lambda text: " \t" + text.replace("\n", " \t\n \n  ")}


@pytest.fixture(scope="module")
def server(t):
    with t.server() as server:
        yield server


def test_line_ends_and_encodings(t, server):
    tool = Tool(t, server)
    commands = "create /f one\ncreate /f/g two\n"
    dump = '{"path":"/f","data":"one"}\n{"path":"/f/g","data":"two"}\n'
    for command, text in (["shell"], commands), (["shell", "--zkcli"], commands), (["multi"], commands), \
            (["load"], dump):
        for name, save in SAVED_AS.items():
            tool.must(*command, data=save(text).encode())
            t.eq(tool.must("dump", "-p", "/f"), dump, "%s, %s" % (command, name))
            tool.must("delete", "-r", "/f")
        for encoding in "utf-16", "utf-16-be":
            tool.fails(1, "UTF-16", *command, data=text.encode(encoding))
    tool.fails(2, "line 3", "multi", data=b"check /\r\n\r\nnonsense\r\n")
    for name, save in SAVED_AS.items():
        tool.must("create", "-p", "-f", "-", "/%s/layers/application" % name, data=save("a=1\nb=2\n").encode())
        t.eq(tool.json("config", "render", "--root", "/" + name), {"a": "1", "b": "2"}, "a layer, " + name)


def test_load_drops_nothing(t, server):
    tool = Tool(t, server)
    for ttl in '"3600000"', "3600000.0":
        tool.must("load", data=('{"path":"/ttl","ttl":%s}' % ttl).encode())
        t.eq(json.loads(tool.must("dump", "/ttl"))["ttl"], 3600000, ttl)
        tool.must("delete", "/ttl")
    for fields, says in [('"ttl":"soon"', '"ttl" must be'), ('"ttl":-1', '"ttl" must be'), ('"ttl":1.5', '"ttl" must'),
                         ('"container":"true"', '"container" must be'), ('"data":5', '"data" must be'),
                         ('"ACL":["world:anyone:r"]', 'did you mean "acl"'), ('"date":"x"', 'did you mean "data"'),
                         ('"data":"a","data":"b"', "duplicate"), ('"data":"a","data64":"Yg=="', "exclude"),
                         ('"stat":{"ephemeralOwner":7}', "ephemeralOwner")]:
        tool.fails(1, says, "load", data=('{"path":"/bad",%s}' % fields).encode())
    tool.fails(1, "NUL", "load", data=b'{"path":"/bad\\u0000more"}')
    tool.fails(3, "/bad", "check", "/bad")
    status, _, err = tool.run("load", data=b'{"path":"/noted","comment":"a"}\n{"path":"/noted/b","comment":"b"}\n')
    t.eq((status, err.count(b'unknown key "comment"')), (0, 1), "one warning: %r" % err)


def test_the_root_is_copied(t):
    with t.server() as source, t.server(AHEAD) as target, t.server(AHEAD) as restored:
        old, new = Tool(t, source), Tool(t, target)
        old.must("create", "-p", "/app/x", "1")
        old.must("set", "/", "root data")
        for path in "/zookeeper/quota", "/":
            old.must("acl", "set", path, "world:anyone:r")
        dump = old.must("dump", "-p")
        out = new.fails(1, "/: differs from the source in its data and ACL", "import", source.hosts)
        t.ok(b"verified" not in out, "it is not called the same: %r" % out)
        t.eq((new.must("get", "/app/x"), new.must("acl", "get", "/")), ("1", "world:anyone:cdrwa\n"), "the rest")
        new.must("create", "/extra")
        for _ in range(2):
            new.must("import", "--replace", "--delete", source.hosts)
            t.eq(new.must("dump", "-p"), dump, "import --replace")
        new.fails(7, "/: ", "load", "--resume", data=b'{"path":"/intruder"}')
        Tool(t, restored).fails(0, "/: differs from the source", "load", data=dump.encode())
        Tool(t, restored).must("load", "--replace", data=dump.encode())
        t.eq(Tool(t, restored).must("dump", "-p"), dump, "load --replace")


def test_nodes_above_the_copy(t, server):
    tool = Tool(t, server)
    with t.server(AHEAD) as target:
        new = Tool(t, target)
        tool.must("create", "-p", "/open/shut/leaf", "data")
        tool.must("acl", "set", "/open/shut", "world:anyone:r")
        new.must("create", "-p", "/open/shut")
        status, _, err = new.run("import", server.hosts, "/open/shut/leaf")
        t.eq((status, err.count(b"warning")), (0, 1), "one parent differs: %r" % err)
        t.ok(b"/open/shut: " in err and b"ACL" in err, "the parent that is open here: %r" % err)
        new.must("acl", "set", "/open/shut", "world:anyone:r")
        t.eq(new.run("import", "--resume", server.hosts, "/open/shut/leaf")[::2], (0, b""), "once it is the same")

        chroot = ["-s", target.hosts + "/chroot"]
        out = new.fails(3, "/: does not exist", *chroot, "import", "--replace", server.hosts + "/open/shut/leaf")
        t.ok(b"verified" not in out, "a missing chroot is not called the same: %r" % out)
        new.must("create", "/chroot")
        new.fails(3, "/zookeeper: does not exist", *chroot, "load", data=b'{"path":"/zookeeper","data":"mine"}')
        new.must(*chroot, "load", data=b'{"path":"/"}\n{"path":"/zookeeper"}\n{"path":"/zookeeper/quota"}\n')


def test_config_names_and_roots(t, server):
    tool = Tool(t, server)
    tool.must("config", "set", "--root", "/env", "application", "a.b=1", "a.c=2", "a_b=3", 'q"x=4')
    t.eq(tool.fails(1, "same variable name", "config", "render", "--root", "/env", "-f", "env"), b"", "no output")
    t.eq(tool.json("config", "render", "--root", "/env")['q"x'], "4", "keys are quoted in JSON")
    for command in ["render"], ["history"], ["diff"], ["explain"], ["get", "a.b"], ["rollback", "0"]:
        tool.fails(3, "check --root", "config", *command, "--root", "/evn")
    tool.fails(3, "/evn holds no configuration", "config", "unset", "--root", "/evn", "application", "a.b")
    tool.fails(3, "aplication has no key a.b", "config", "unset", "--root", "/env", "aplication", "a.b")
    tool.fails(3, "has no key a.d", "config", "unset", "--root", "/env", "application", "a.d", "a.c")
    t.eq(sorted(tool.json("config", "render", "--root", "/env")), ["a.b", "a_b", 'q"x'], "the other key is removed")
    for root in "/", "/env/", "env":
        for command in ["render"], ["rollback", "0"], ["set", "application", "a=1"]:
            tool.fails(2, "--root", "config", *command, "--root", root)
    tool.fails(2, "at most 16", "config", "render", "-p", ",".join("abcdefghijklmnopq"))


def test_rollback_keeps_direct_edits(t, server):
    tool = Tool(t, server)
    root = ["--root", "/back"]
    tool.must("config", "set", *root, "app", "a=1")
    tool.must("config", "set", *root, "app", "a=2")
    tool.must("set", "/back/layers/app", "a=2\nhand=written\n")
    tool.must("create", "/back/layers/application", "# all by hand\nshared=yes\n")
    t.eq(tool.fails(0, "saved as change 3", "config", "rollback", *root, "1"),
         b"app: rolled back\nchange 4\n", "the rollback")
    t.eq(tool.json("config", "render", *root, "-a", "app"), {"a": "1", "shared": "yes"}, "after it")
    t.ok("- app: hand=written" in tool.must("config", "diff", *root, "3", "4"), "diff shows the deletion")
    t.eq(tool.must("config", "rollback", *root, "3"), "app: rolled back\nchange 5\n", "nothing to save this time")
    t.eq(tool.json("config", "render", *root, "-a", "app"), {"a": "2", "hand": "written", "shared": "yes"}, "undone")


def on_terminal(server, *args):
    term = Terminal([TOOL, *args], environment(server, NO_COLOR="1"))
    seen = None
    while seen != term.text:
        seen = term.text
        term.read()
    term.wait()
    return seen


def test_text_stays_text(t, server):
    tool = Tool(t, server)
    evil = "A\x1b]0;title\x07\x9b2J\x7f\rZ"
    root = ["--root", "/esc"]
    tool.must("config", "set", *root, "application", "k=" + evil, evil + "=v", "-m", evil, "--who", evil)
    tool.must("create", "/esc/cr", "A\rZ")
    tool.must("create", "/esc/c1", "A\x9b2J")
    tool.must("create", "/esc/acl", "x", "digest:%s:AAAAAAAAAAAAAAAAAAAAAA==:r,world:anyone:ra" % evil)
    tool.must("queue", "put", "/esc-queue", "A\rZ")
    tool.must("create", "-p", "/esc-svc/web/1", json.dumps({"name": "web", "id": "1", "address": evil, "port": 80}))
    with Words(evil) as hostile:
        commands = [["config", name, *root] for name in ("explain", "history", "diff")]
        commands += [["config", "render", *root, "-f", form] for form in ("env", "json", "properties")]
        commands += [["config", "get", "k", *root], ["get", "/esc/cr"], ["-o", "json", "get", "/esc/c1"],
                     ["dump", "/esc"], ["acl", "get", "/esc/acl"], ["queue", "take", "/esc-queue"],
                     ["--auth", "digest:%s:pw" % evil, "whoami"], ["get", "/" + evil], ["-s", hostile.host, "status"],
                     ["service", "list", "/esc-svc"]]
        for command in commands:
            shown = on_terminal(server, *command).replace("\r\n", "\n")
            t.ok("A" in shown and not set(shown) & set("\x1b\x07\x9b\x7f\r"), "%r: %r" % (command, shown))
    t.eq(json.loads(on_terminal(server, "-o", "json", "config", "get", "k", *root))["value"], evil, "JSON is intact")
    t.eq(tool.must("config", "get", "k", *root), evil + "\n", "a pipe gets the value as it is")
    t.eq(tool.run("get", "/forged\nline")[2].count(b"\n"), 1, "an error is one line")


def test_errors_name_the_cause(t):
    with t.server({"jute.maxbuffer": 65536, "maxReplyBytes": 1114112}) as server:
        tool = Tool(t, server)
        tool.must("load", data="".join('{"path":"/wide/%01000d"}\n' % i for i in range(1200)).encode())
        for command, lines in (["ls"], 1200), (["tree"], 1201), (["dump"], 1201), (["delete", "-r", "-n"], 1201):
            t.eq(tool.must(*command, "/wide").count("\n"), lines, "%s of more than one reply holds" % command)
        tool.fails(1, "set reconfigEnabled=true", "members", "--remove", "3")
        for path in "/", "/zookeeper", "/zookeeper/quota":
            tool.fails(2, "ignore a quota on /", "quota", "set", "-N", "5", path)
        tool.must("create", "/zookeepers")
        tool.must("quota", "set", "-N", "5", "/zookeepers")
        tool.fails(0, "soft limit", "-s", server.hosts + "/wide", "quota", "set", "-n", "5", "/")


def test_no_sha1(t, server):
    conf = os.path.join(server.folder, "openssl.cnf")
    with open(conf, "w", encoding="ascii") as out:
        out.write("openssl_conf = init\n[init]\nproviders = list\n[list]\nnull = null\n[null]\nactivate = 1\n")
    out = Tool(t, server).fails(1, "cannot compute SHA-1", "acl", "id", "ann:secret", OPENSSL_CONF=conf)
    t.eq(out, b"", "no id")


def test_no_random_bytes(t, server):
    Tool(t, server).must("queue", "put", "/random-queue", "item")
    for command in (["lock", "/random", "--", "echo", "ran"], ["barrier", "join", "/random", "1", "--", "echo", "ran"],
                    ["queue", "take", "/random-queue"], ["service", "register", "/random", "web", "80", "--", "echo"]):
        done = subprocess.run([built.NO_RANDOM, TOOL, *command], env=environment(server), capture_output=True,
                              timeout=PATIENCE, check=False)
        if done.returncode == 77:
            print("# seccomp is not available")
            return
        t.eq((done.returncode, done.stdout), (1, b""), "%s: %r" % (command[0], done.stderr))
