"""What people try without the manual either works, or says what to do."""

import pathlib
import re

import pytest

import pandotest
from command import Tool, expect


@pytest.fixture(scope="module")
def server(t):
    with t.server() as server:
        yield server


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_recursive_has_both_letters(t, tool):
    tool.must("create", "-p", "/r/a/b")
    t.ok("/r/a/b" in tool.must("ls", "-r", "/r"), "ls -r")
    tool.must("cp", "-R", "/r", "/copy")
    tool.must("rm", "-Rf", "/copy")
    tool.fails(3, "no such node", "get", "/copy")
    for command in tool.json("command-table")["commands"]:
        if any(option["name"] == "recursive" for option in command["options"]):
            tool.must(*command["name"].split(), "-r", "-R", "--help")
    tool.fails(2, "unknown option -R", "lock", "-R", "/r", "--", "true")


def test_since_is_from(t, tool):
    with tool.server.client() as client:
        point = hex(client.call("create", "/since", b"").zxid)
        client.must("set", "/since", b"new")
    for command in "log", "diff":
        t.eq(tool.must(command, "--since", point, "/since"), tool.must(command, "--from", point, "/since"), command)
    tool.fails(2, "unknown option --since", "key", "rebind", "--since", "/a", "/b")


def test_other_tools_words(t, tool):
    for line, advice in {"cat /a": "`get", "diff /a /b": "--from", "move-leader 2": "members --leader",
                         "export /a": "`dump", "kv put a b": "`put", "kv": "/consul/KEY", "user get a": "use `user",
                         "get --prefix /a": "ls --data", "help txn": "`multi", "snapshot save f": "`backup"}.items():
        tool.fails(2, advice, *line.split())
    source = pathlib.Path(pandotest.ROOT, "tools/pando/cli/other_tools.c").read_text()
    for advice in set(re.findall("`(.*?)`", source[source.index("hints[]"):])):
        words = re.sub("--add$", "--add LINE", advice).replace("PATH", "/a").split()
        if not advice.startswith("-"):
            t.ok(tool.must("--help", *words).startswith("usage: " + words[0]), advice)


def test_a_soft_limit_says_so(t, tool):
    tool.must("create", "/soft")
    for name in "nodes", "bytes":
        tool.fails(0, "use --hard-" + name, "quota", "set", "--" + name, "5", "/soft")
        tool.must("quota", "set", "--" + name, "5", "--hard-" + name, "9", "/soft")


def test_a_new_keyspace_is_confirmed(t, tool):
    tool.must("create", "/mail")
    export = pathlib.Path(tool.server.folder, "keys.json")
    export.write_text('{"header":{"revision":1}}')
    for words in ("create", "/mail/ks"), ("import", "/mail/ks", export):
        expect(t, tool.answering("n", "keyspace", *words), 1, "neither can /mail", "nothing was changed")
    t.eq(tool.must("ls", "/mail"), "", "after a no")
    expect(t, tool.answering("y", "keyspace", "create", "/mail/ks"), 0)
    for words in ("create", "-y", "/mail/sure"), ("create", "/consul"), ("import", "/mail/ks", export):
        expect(t, tool.answering("n", "keyspace", *words), 0)
    tool.must("keyspace", "create", "/mail/script")
    t.eq(tool.must("ls", "/mail").split(), ["ks", "script", "sure"], "the keyspaces")
