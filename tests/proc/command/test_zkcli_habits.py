"""What people type in zkCli.sh means the same in pando shell."""

import os
import subprocess

import pytest

import jvm
from command import PATIENCE, TOOL, Tool, environment
from terminal import Terminal

pytestmark = [pytest.mark.quick, pytest.mark.no_asan]

# As typed, and as stored.
DATA = [('{"host":"a","port":9092}', '{"host":"a","port":9092}'), (r"C:\data\new", r"C:\data\new"),
        (r"^a\d+$", r"^a\d+$"), ("#ff0000", "#ff0000"), ('"two  words"', "two  words"), ("""'"q"'""", '"q"'),
        ("it's", "it's"), (r'"a\nb"', r"a\nb"), ('""', ""), ('"end\\"', "end\\")]


def creates(parent):
    return ["create " + parent] + ["create %s/%d %s" % (parent, i, typed) for i, (typed, _) in enumerate(DATA)]


def check_stored(t, server, parent):
    with server.client() as client:
        for i, (typed, stored) in enumerate(DATA):
            t.eq(client.must("get", "%s/%d" % (parent, i))[0], stored.encode(), "%s: %s" % (parent, typed))


def prompt(server, history=""):
    leaks = os.path.join(server.folder, "leaks")
    with open(leaks, "w", encoding="utf-8") as known:
        known.write("leak:wcsdup\n")  # libedit's
    term = Terminal([TOOL, "shell"], environment(server, PANDO_HISTORY=history, HOME=server.folder, LC_ALL="C.UTF-8",
                                                 LSAN_OPTIONS="print_suppressions=0:suppressions=" + leaks))
    term.prompt()
    return term


def enter(term, line):
    term.type(line + "\r")
    term.expect("\n")
    term.prompt()


@pytest.fixture(scope="module")
def server(t):
    with t.server() as server:
        yield server


def test_scripts(t, server):
    tool = Tool(t, server)
    tool.must("shell", "--zkcli", data="\n".join(["# a comment"] + creates("/script")).encode())
    check_stored(t, server, "/script")
    tool.must("-server", server.hosts, data="\n".join(creates("/server")).encode(), PANDO_SERVERS="wrong:1")
    check_stored(t, server, "/server")
    tool.must("shell", "--zkcli", data="\n".join(["multi"] + creates("/multi")).encode())
    check_stored(t, server, "/multi")


@pytest.mark.interop
@pytest.mark.jars
def test_zkcli_agrees(t, server):
    if jvm.missing():
        t.skip("zkCli.sh is not installed")
    subprocess.run(jvm.zkcli("-server", server.hosts), input="\n".join(creates("/zkcli") + [""]).encode(),
                   capture_output=True, timeout=PATIENCE, check=True, cwd=server.folder)
    check_stored(t, server, "/zkcli")


def test_at_the_prompt(t, server):
    term = prompt(server)
    for line in creates("/prompt"):
        enter(term, line)
    term.type("\x04")
    t.eq(term.wait(), 0, "status")
    check_stored(t, server, "/prompt")


PATTERNS = r"^\(a\)\*$", r"\\server\share", r"is=a\?$", r".*\[a\].*", r"\$[0-9]+", 'a:{"b":"c"}'


def test_other_scripts_keep_their_values(t, server):
    tool = Tool(t, server)
    tool.must("shell", data=b"create /same 'two words'\n# comment\nconfig set app key='a b'\n")
    for command in "shell", "multi":
        for i, (typed, stored) in enumerate([
                ('{"host":"a"}', '{"host":"a"}'), ('["a\\"b", {"c": "#"}] # note', '["a\\"b", {"c": "#"}]'),
                ('key={"a":1}', 'key={"a":1}'), (r'\{\"a\":1\}', '{"a":1}'), ("name='two words'", "name=two words"),
                (r"'C:\new'", r"C:\new"), (r"two\ words", "two words"), ("[::1]:2181", "[::1]:2181"),
                (r"\^\(a\)\*\$", "^(a)*$"), (r"\\\\host\\new", r"\\host\new"), (r"\${HOME}", "${HOME}")]):
            t.eq(tool.run(command, data=f"create /{command}{i} {typed}\n".encode())[0], 0, typed)
            t.eq(tool.json("get", f"/{command}{i}")["data"], stored, "what is stored")
        for typed in r"C:\data\new", r"^\d+$", r"a\.b", "#ff0000", "{'a':1}", '{"a":1,}', *PATTERNS:
            tool.fails(2, "would be dropped", command, data=f"\ncreate /refused {typed}\n".encode())
            tool.fails(3, "/refused", "get", "/refused")
    tool.fails(0, "line 1: zkCli would read", "shell", data=b"create /warned a'b'\n")
    tool.fails(2, "give a unit", "create", "--ttl", "3600", "/timed")
    for words in ("backup.pando",), ("/var/backups/backup.pando",):
        tool.fails(2, "pandod --restore", "restore", *words)


def test_older_arguments(t, server):
    tool = Tool(t, server)
    tool.must("create", "-p", "/old/child")
    t.eq(tool.must("-server", server.hosts, "-timeout", "5000", "ls", "/old", "true", PANDO_SERVERS="wrong:1"),
         "child\n", "zkCli's options")
    t.eq(tool.must("shell", "-server", server.hosts, data=b"ls /old\n", PANDO_SERVERS="wrong:1"), "child\n", "shell")
    script = b"create /ten 10\ncreate /twenty 20\ncreate /none\nget /ten\nget /none\nget /twenty\n"
    t.eq(tool.must("-server", server.hosts, data=script), "/ten\n/twenty\n/none\n10\nnull\n20\n", "a line each")
    t.eq(tool.must("shell", data=b"get /ten\n"), "10", "other scripts get only the bytes")
    tool.must("set", "/old", "new", "0")
    tool.fails(5, "/old", "set", "/old", "newer", "0")
    tool.fails(5, "/old/child", "delete", "/old/child", "7")
    tool.fails(5, "/old", "setAcl", "/old", "world:anyone:r", "7")
    tool.must("set", "/old", "5")
    t.eq(tool.must("get", "/old"), "5", "a number alone is data")
    tool.must("deleteall", "/old", "-b", "10")
    tool.fails(3, "/old", "check", "/old")
    for command in ["config"], ["config", "-c"], ["reconfig", "-add", "server.4=a:1:2;3"]:
        tool.fails(2, "`members", *command)


def test_watches(t, server):
    tool = Tool(t, server)
    tool.must("create", "/w", "x")

    def events(line):
        script = "ls /w true\nget /w true\n%s\nset /w x\ncreate -s /w/n\nsync\n" % line
        out = tool.must("shell", "--zkcli", data=script.encode())
        return [event for event in ("changed", "children") if "  %s " % event in out]
    for line, want in [("printwatches on", ["changed", "children"]), ("printwatches off", []),
                       ("removewatches /w -a", []), ("removewatches /w -c", ["changed"]),
                       ("removewatches -d /w -l", ["children"])]:
        t.eq(events(line), want, line)
    t.eq(tool.must("shell", data=b"printwatches off\nprintwatches\n"), "printwatches is off\n", "the setting")
    tool.fails(3, "no such watch", "shell", data=b"get -w /w\nremovewatches /w -c\n")


def test_history_has_no_passwords(t, server):
    history = os.path.join(server.folder, "history")
    with open(history, "w", encoding="utf-8") as old:
        old.write("_HiStOrY_V2_\ncount\nsetAcl\\040/n\\040auth:ann:hunter2:cdrwa\n")
    term = prompt(server, history)
    for line in ["setAcl /n auth:ann:hunter2:cdrwa", "create /n x world:anyone:r,auth:ann:hunter2:cdrwa",
                 "acl set /n digest:ann:hunter2:r", "acl   id ann:hunter2", "'addauth' digest ann:hunter2",
                 "adauth digest ann:hunter2", "ls --auth=plain:hunter2", "stat /digest", "setAcl /n auth::r"]:
        enter(term, line)
    term.type("\x04")
    term.wait()
    with open(history, encoding="utf-8") as kept:
        text = kept.read()
    t.ok("hunter2" not in text, "no password: %r" % text)
    t.ok(all(word in text for word in ("count", "/digest", "auth::r")), "the other lines: %r" % text)


def test_completion(t, server):
    tool = Tool(t, server)
    names = ["a%05d" % i for i in range(10050)] + ["b"]
    tool.must("load", data="".join('{"path":"/many/%s"}\n' % name for name in names).encode())
    offered = tool.must("complete", "--", "get", "/many/").split()
    t.eq(os.path.commonprefix(offered), "/many/", "the common prefix of all children")
    tool.must("create", "/t\u00e4b with\\blank", "found")
    term = prompt(server)
    term.type("get /many/\t")
    term.expect("too many matches")
    term.type("\x15get /t\u00e4\t\r")
    term.expect("\nfound\n")
    term.prompt()
    term.type("\x04")
    t.eq(term.wait(), 0, "status")
