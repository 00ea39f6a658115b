"""pando shell as somebody uses it: on a terminal, with Tab, Ctrl-C, changes that are told while a line is being typed,
and a server that comes back."""

import os
import pathlib
import signal
import subprocess

import pytest

import pandotest
from command import TOOL, expect, pando
from terminal import Terminal

pytestmark = [pytest.mark.quick, pytest.mark.asan]

PATIENCE = 300


@pytest.fixture(scope="module")
def server(t):
    with t.server({"4lw.commands.whitelist": "*"}) as server:
        yield server


def test_terminal(t, server):
    history = os.path.join(server.folder, "history")
    env = dict(os.environ, PANDO_SERVERS=server.hosts, PANDO_HISTORY=history, TERM="xterm", TZ="UTC",
               HOME=server.folder, LC_ALL="C.UTF-8")
    # libedit forgets to free the name of a function that was added to it, which the leak sanitizer sees
    leaks = os.path.join(server.folder, "leaks")
    with open(leaks, "w", encoding="utf-8") as known:
        known.write("leak:wcsdup\n")
    env["LSAN_OPTIONS"] = "print_suppressions=0:suppressions=" + leaks
    term = Terminal([TOOL, "shell"], env)
    term.expect("Ctrl-D to exit")
    term.prompt()

    # Tab completes the command, then the path of the only node that fits
    term.type("crea\t/greeting 'hello world'\r")
    term.expect(r"\n/greeting\n")
    term.prompt()
    term.type("get /gre\t\r")
    term.expect(r"\nhello world\n")
    term.prompt()

    # relative paths complete too, and the prompt shows the current node
    term.type("create -p deep/er/leaf relative\r")
    term.prompt()
    term.type("cd dee\t\r")
    term.expect(" /deep> ")
    term.type("get \t\t\r")
    term.expect(r"\nrelative\n")
    term.type("cd\r")
    term.prompt()

    # a change is told while a line is typed, and the line is still there
    term.type("get -w /greeting\r")
    term.expect(r"\nhello world\n")
    term.prompt()
    term.type("count")
    term.expect("count")
    with server.client() as client:
        client.must("set", "/greeting", b"changed", -1)
    term.expect(r"changed   /greeting\n")
    term.type(" /greeting\r")
    term.expect(r"\n0\n")
    term.prompt()

    # Ctrl-C takes a line away, and ends a command, not the shell
    term.type("delete /greeting\x03")
    term.expect(r"\^C\n")
    term.prompt()
    term.type("stat -w /missing\r")
    term.expect("no such node")
    term.prompt()
    term.type("watch /greeting\r")
    term.expect("Ctrl-C to stop")
    term.type("\x03")
    term.prompt()
    term.type("barrier set /closed\r")
    term.prompt()
    term.type("barrier wait /closed\r")
    pandotest.wait_until(lambda: "/closed" in server.word("wchp"), "somebody who waits", PATIENCE)
    term.type("\x03")
    term.expect("interrupted")
    term.prompt()

    # the server goes, and comes back with the same session
    term.type("create -e /here x\r")
    term.expect(r"\n/here\n")
    term.prompt()
    server.kill9()
    term.expect("connection lost")
    server.start()
    term.expect("reconnected with the same session")
    term.prompt()
    term.type("get /here\r")
    term.expect(r"\nx\n")
    term.prompt()

    term.type("addauth digest ann:secret\r")
    term.prompt()
    term.type("whoami\r")
    term.expect("digest:ann")
    term.prompt()

    # also in commands that have a session of their own
    term.type("create /own x auth::cdrwa\r")
    term.prompt()
    term.type("queue put /own/items 'for ann'\r")
    term.prompt()
    term.type("queue take -w 60s /own/items\r")
    term.expect(r"\nfor ann\n")
    term.prompt()
    term.type("\x04")
    t.eq(term.wait(), 0, "status")
    with open(history, encoding="utf-8") as kept:
        lines = kept.read()
    t.ok("whoami" in lines and "secret" not in lines, "a history without passwords: %r" % lines)


def test_script(t, server):
    """Lines from a pipe; the status is that of the last command before quit."""
    env = dict(os.environ, PANDO_SERVERS=server.hosts, PANDO_HISTORY="")
    text = b"create -e /mine x\nls /\nget /none\nquit\ncreate /never\n"
    done = subprocess.run([TOOL, "shell"], input=text, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=PATIENCE, check=False)
    t.eq(done.returncode, 3, "status (%s)" % done.stderr.decode())
    t.ok(b"/mine\n" in done.stdout and b"get: /none" in done.stderr, "output %r" % done.stdout)
    with server.client() as client:
        names = client.must("children", "/")
    t.ok("mine" not in names and "never" not in names, "the session ended: %r" % names)


def test_reads_on(t, server):
    """A command that reads standard input gets the rest of it: a multi in a script is one change, or none."""
    env = dict(os.environ, PANDO_SERVERS=server.hosts, PANDO_HISTORY="")
    with server.client() as client:
        for text, there in (b"multi\ncreate /one\ncreate /one\n", False), (b"create /one\nset -f - /one\nls /\n", True):
            done = subprocess.run([TOOL, "shell"], input=text, env=env, stdout=subprocess.PIPE,
                                  stderr=subprocess.PIPE, timeout=PATIENCE, check=False)
            names = client.must("children", "/")
            t.eq("one" in names, there, "%r (%r)" % (text, done))
        t.eq(client.must("get", "/one")[0], b"ls /\n", "the rest")


def test_connects(t, server):
    """`connect` alone begins a new session with the same servers; what are no servers costs no session."""
    env = dict(os.environ, PANDO_SERVERS="127.0.0.1:1", PANDO_HISTORY="")
    text = ("connect %s\nconnect\nconnect\ncreate -e /kept x\nconnect rubbish:x\nget /kept\n" % server.hosts).encode()
    done = subprocess.run([TOOL, "shell"], input=text, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=PATIENCE, check=False)
    t.eq((done.returncode, done.stdout), (0, b"/kept\nx"), "the session is there (%s)" % done.stderr.decode())
    t.ok(b"expected HOST:PORT" in done.stderr, "what is wrong: %r" % done.stderr)


def test_one_line(t, server):
    """What is said of one line does not hold for the next."""
    env = dict(os.environ, PANDO_SERVERS="127.0.0.1:1", PANDO_HISTORY="")
    done = subprocess.run([TOOL, "--timeout", "1s", "shell"], input=b"version -o json --timeout 1ms\nls /\n", env=env,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=PATIENCE, check=False)
    t.ok(b"127.0.0.1:1 for 1 s" in done.stderr, "its patience: %r" % done.stderr)


def test_nobody_answers(t, server):
    """Who waits at a terminal learns for what."""
    env = dict(os.environ, PANDO_SERVERS="127.0.0.1:1", PANDO_HISTORY="", TERM="xterm")
    term = Terminal([TOOL, "ls", "/"], env)
    term.expect("waiting for a server: 127.0.0.1:1: Connection refused; press Ctrl-C to give up")
    term.type("\x03")
    t.eq(term.wait(), -signal.SIGINT, "status")


def test_lines(t, server):
    """On a terminal that is narrow, columns stay columns, and what is too long for a line takes no second one."""
    names = ["aaaa", "\u00e4\u00e4", "\u00e9\u00e9", "\u00f6\u00f6", "\u00fc\u00fc"]
    with server.client() as client:
        client.must("create", "/wide", b"")
        for name in names:
            client.must("create", "/wide/" + name, b"")
    env = dict(os.environ, PANDO_SERVERS=server.hosts, TERM="xterm", LC_ALL="C.UTF-8")
    term = Terminal(["/bin/sh", "-c", "stty cols 20; exec \"$0\" ls /wide", TOOL], env)
    term.expect("aaaa  %s    %s\n%s    %s\n" % (names[2], names[4], names[1], names[3]))
    t.eq(term.wait(), 0, "ls")
    term = Terminal([TOOL, "top"], env)
    pandotest.wait_until(lambda: "q quits" in term.read(), "top", PATIENCE)
    t.ok(0 < term.text.find("\x1b[?7l") < term.text.find("SERVER"), "lines are cut: %r" % term.text)
    os.kill(term.pid, signal.SIGTERM)
    term.expect("$")
    t.eq(term.wait(), 143, "top is told to end")


def test_relative_paths(t, server):
    def run(*lines):
        script_file = pathlib.Path(server.folder, "script")
        script_file.write_text("".join(line + "\n" for line in lines))
        return pando(server, "shell", script_file)
    expect(t, run("create -p /cd/a/b", "get cd"), 2, "paths must begin with /")
    t.eq(run("cd cd/a", "pwd", "ls", "create ../c x", "get .././c", "create -s b/", "cd ../../..", "pwd"),
         (0, "/cd/a\nb\n/cd/c\nx/cd/a/b/0000000000\n/\n"), "a walk")
    expect(t, run("cd /cd", "cd missing", "pwd"), 3, "stopped at line 2")
    expect(t, run("cd /cd", "delete -r ''"), 2, "paths must begin with /")
    t.ok(run("cd /cd", "get /cd/a/../c")[0] != 0, "an absolute path is taken as it is")
    expect(t, run("cd /cd", "delete c 7"), 5)


def test_small_commands(t, server):
    for line, status in ("set", 0), ("wait -w 100ms", 10), ("lift", 0), ("wait", 0):
        expect(t, pando(server, "barrier", *line.split(), "/gate"), status)
    expect(t, pando(server, "sync"), 0)
    lines = "addwatch /brief\ncreate -e /brief\nget /brief\nclear\nclose\nget /brief\n"
    done = subprocess.run([TOOL, "-s", server.hosts, "shell"], input=lines, capture_output=True, text=True, check=False)
    t.ok("created" in done.stdout, "the watch's event: " + done.stdout)
    t.ok("\x1b" not in done.stdout, "clear leaves a pipe alone")
    t.eq(done.stderr.count("no such node"), 1, "the node ends with its session: " + done.stderr)
