"""What the commands print fits a terminal of 80 or 100 columns, and a pipe still gets all of it."""

import contextlib
import os
import re
import subprocess
import termios

import pytest

import command_table
import pandotest
import roles
import zkwire
from command import TOOL, environment, expect, pando
from ensemble import Ensemble
from terminal import Terminal
from variants import Variant

OPTIONS = {"slow": False}  # add the tour of all commands, and a long wait
VARIANTS = [
    Variant("plain"),
    Variant("tour", pytest.mark.slow, slow=True),
]

# Besides the commands' examples: more to print, and refusals, which try their messages.
TOUR = """
create -p /shop/settings/rate 1; put /shop/note text; ls /shop; ls -l /shop; ls -R /shop; tree -v /shop; find /shop
cp -r /shop/settings /shop/copy; mv /shop/copy /shop/moved; delete /shop; delete -r /shop/moved; multi /dev/null
watch -r -n 2 --from 0x1 /shop; history; why /shop/copy; why /locks/report; log -r -v /shop; diff --from 0x1 /shop
undo -n /shop; undo -y /shop/moved; restore -n --at 0x1 /shop
access grant billing all /shop; access bind billing ip:127.0.0.1; access limit billing sessions 1000; access list
access test ip:127.0.0.1 /shop; access mode dry-run; top -n 1 -d 100ms; access load /dev/null
user add --generate bob; user map bob digest:x; user unmap bob digest:x; token import bob old
quota set -n 100 /shop; quota get; quota get /shop
lock -w 0 /locks/report -- true; elect -v /leader -- true; locks; holders /locks/report; revoke /leader; ephemerals
config set application rate=1 greeting=hello; config explain; config watch --bad; config import missing.yml
config diff 1; config rollback 1; keyspace create /etcd; keyspace close /etcd; keyspace import /etcd /dev/null
audit verify /dev/null; backup whole.backup; backup --check whole.backup; dump /missing; load /dev/null
import $PANDO_SERVERS /missing; help; help all; access close
"""


def on_terminal(server, columns, *words, program=TOOL, **variables):
    ours, theirs = os.openpty()
    termios.tcsetwinsize(theirs, (24, columns))
    text = b""
    env = command_table.shell_environment(server, PANDO_AUTH=roles.ROOT, LC_ALL="C.UTF-8", **variables)
    with subprocess.Popen([program, *words], stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs, env=env):
        os.close(theirs)
        with contextlib.suppress(OSError):  # the end of a terminal's output
            while more := os.read(ours, 65536):
                text += more
    os.close(ours)
    return re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]|[^\n]*\r", "", text.decode().replace("\r\n", "\n"))


@pytest.fixture(scope="module")
def server(t):
    with t.server(roles.SETTINGS) as server:
        yield server


@pytest.mark.when(slow=True)
@pytest.mark.parametrize("columns", [
    pytest.param(80, id="every command fits 80 columns"),
    pytest.param(100, id="every command fits 100 columns"),
])
def test_every_command_fits(t, columns):
    commands = command_table.rows()
    lines = ["pando " + line for line in re.split("; |\n", TOUR.strip())]
    lines += [line for command in commands for line in (command.example, "pando help " + command.name)]
    with Ensemble(t.server_class, settings={**roles.SETTINGS, "unsafeNoFsync": "yes"}, wired=False) as e, \
            e.wait_whole().client(timeout=600000) as client, contextlib.chdir(e[1].folder):
        client.must("multi", [("create", "/locks", b""), ("create", "/locks/report", b"")])
        for holder in b"web-1.example.com:31337", b"web-2.example.com:4242":
            client.must("create", "/locks/report/_c_0b3c5a1e-7b52-4f39-9e83-25d0c7a1b6f4-lock-", holder,
                        zkwire.OPEN_ACL, zkwire.EPHEMERAL | zkwire.SEQUENTIAL)
        start = command_table.prepare(command_table.shell_environment(e), ".")["START"]
        for line in lines:
            text = on_terminal(e, columns, "-c", line.replace("pando ", "pando --linearizable "), program="sh",
                               START=start)
            # A word, such as a path, stays in one piece so that it can be copied. So does a command to paste.
            wide = [row for row in text.splitlines() if len(row) > columns]
            t.eq([row for row in wide if not re.fullmatch(r" *(\S+|`.*`\S?)", row)], [], line)


def test_the_overview(t, server):
    text = on_terminal(server, 80, "help")
    t.ok("\n  why " in text and text.count("\n") < 24, text)


def test_narrow_tables_keep_what_matters(t, server):
    heading, row = on_terminal(server, 80, "status").splitlines()[:2]
    t.ok({"SERVER", "MODE", "NODES"} <= set(heading.split()) and "standalone" in row, heading)
    t.eq(on_terminal(server, 200, "status").split()[:9], pando(server, "status")[1].split()[:9], "with enough room")


def test_what_is_cut_is_marked(t, server):
    with server.client() as client:
        start = client.call("multi", [("create", path, b"") for path in ("/t", "/t/a", "/t/a/b", "/t/c")]).zxid
        middle = client.call("set", "/t/a", b"x" * 130000 + b"old" + b"x" * 130000).zxid
        client.must("set", "/t/a", b"above\n" + b"x" * 130000 + b"new" + b"x" * 130000)
        client.must("set", "/t/c", b"line\n" * 50000)
    t.ok("a (1 child not shown)\n└── c\n" in on_terminal(server, 80, "tree", "-d", "1", "/t"), "tree")
    t.eq(pando(server, "tree", "-d", "1", "/t")[1], "/t\n├── a\n└── c\n", "in a pipe")
    for words in ["diff", "--from", hex(start)], ["log", "-r", "-v"], ["diff", "--from", hex(middle)]:
        text = on_terminal(server, 80, *words, "/t")
        t.ok(len(text) < 8000 and "| less" in text, text[:2000])
        t.ok(len(pando(server, *words, "/t")[1]) > 500000, "in a pipe")
    t.ok("xoldx" in text and "xnewx" in text, "a long line is shown where it differs")


def test_at_the_prompt(t, server):
    with server.client() as client:
        client.must("multi", [("create", "/many", b"")] + [("create", f"/many/{i}x", b"") for i in range(1500)])
    shell = Terminal([TOOL, "shell"], environment(server))
    for answer, is_listed in ("n", False), ("y", True):
        shell.prompt()
        shell.type("ls /many/\t")
        t.eq(shell.expect(r"all 1500 matches\?|1499x")[0], "all 1500 matches?", "Tab asks")
        shell.type(answer)
        t.eq("1499x" in shell.expect(r"(?s).*?> ls /many/")[0], is_listed, "after " + answer)
        shell.type("\x15history\nversion\n")
        t.ok("`history /`" in shell.expect(r"(?s).*?pando \d")[0], "the hint")
    shell.prompt()
    shell.type("quit\n")
    t.eq(shell.wait(), 0, "the status")


def test_success_is_no_warning(t, server):
    said = expect(t, pando(server, "elect", "-v", "/leader", "--", "true"), 0, "acquired")
    t.ok("warning" not in said, said)


@pytest.mark.when(slow=True)
def test_a_script_is_told_of_a_long_wait(t):
    cases = {"12s get /x": 1, "12s lock /x -- true": 1, "12s barrier wait /x": 1, "12s diff -q --from 1m /x": 1,
             "2s get /x": 0, "12s -o json get /x": 0, "12s lock -q /x -- true": 0}
    nobody = f"127.0.0.1:{pandotest.free_port()}"
    running = {line: subprocess.Popen([TOOL, "-s", nobody, "--timeout", *line.split()], env=environment(),
                                      stderr=subprocess.PIPE, text=True) for line in cases}
    t.eq({line: one.communicate()[1].count("still trying") for line, one in running.items()}, cases, "the notices")
