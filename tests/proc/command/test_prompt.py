"""The shell's prompt beside bash's: pastes, the history file, job control, and the completion of awkward names."""

import os
import pathlib
import re
import signal
import stat
import sys
import termios

import pytest

import pandotest
from command import TOOL, environment, expect, pando
from pandotest import wait_until
from teams import TeamServer
from terminal import Terminal
from zkwire import NONODE

pytestmark = pytest.mark.quick

COMPLETION = os.path.join(pandotest.ROOT, "tools", "pando", "cli", "pando.bash")
NAMES = ["two words", "it's", 'say "hi"', "it's \"both\" \\n", "back\\slash\\", "$HOME`id`!!", "a:b=c@d", "*?[x]{a,b}",
         "(x)<y>|&;#~", "-rf", "$'x", "b\u00e4ume \u6797", "'", " "]


def start(server, args, history="", editrc=""):
    # libedit does not free the name of a function that was added to it.
    leaks = pathlib.Path(server.folder, "leaks")
    leaks.write_text("leak:wcsdup\n")
    pathlib.Path(server.folder, ".editrc").write_text(editrc)
    return Terminal(args, environment(
        server, PANDO_HISTORY=str(history), HOME=server.folder, LC_ALL="C.UTF-8", PS1="bash> ", INPUTRC=os.devnull,
        PATH=os.path.dirname(TOOL) + ":" + os.environ["PATH"],
        LSAN_OPTIONS=f"print_suppressions=0:suppressions={leaks}"))


def shell(server, history="", editrc=""):
    term = start(server, [TOOL, "--session", "10m", "--timeout", "15m", "shell"], history, editrc)
    term.prompt()
    return term


def bash(server):
    term = start(server, ["/bin/bash", "--norc", "-i"])
    term.prompt()
    return term


def enter(term, line, output):
    term.type(line + "\r")
    term.expect(output)
    term.prompt()


def leave(t, term):
    term.type("exit\r")
    t.eq(term.wait(), 0, "exit status")


def paste(term, text):
    os.write(term.fd, b"\x1b[200~" + text + b"\x1b[201~")


def is_raw(term):
    return not termios.tcgetattr(term.fd)[3] & termios.ICANON


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxSessionTimeout": 600000}) as server:
        yield server


@pytest.fixture(scope="module")
def client(server):
    with server.client(timeout=600000) as client:
        yield client


def test_pastes_are_stored_or_refused(t, server, client):
    term = shell(server)
    client.must("create", "/paste-longer")
    os.write(term.fd, b'create /unmarked "host\tport"\r')
    term.expect("\n/unmarked\n")
    term.prompt()
    t.eq(client.must("get", "/unmarked")[0], b"host\tport", "without the terminal's marks")
    paste(term, 'create /paste\t"/pa\t\u00e4\u00a0\u6797"\r\ncreate /second x\rcreate /third '.encode())
    term.expect("\n/second\n")
    term.prompt()
    enter(term, "typed", "\n/third\n")
    t.eq([client.must("get", path)[0].decode() for path in ("/paste", "/second", "/third")],
         ["/pa\t\u00e4\u00a0\u6797", "x", "typed"], "three lines")
    for marked, value in [(False, b"caf\xe9s"), (False, b"caf\xe9"), (True, b"caf\xe9"), (True, b"a\x01b"),
                          (True, b"a\0b"), (True, b"a\x1b[Db"), (True, b"a\x7f"), (False, b"a\xc2\x88")]:
        line = b"create /refused " + value
        paste(term, line) if marked else os.write(term.fd, line)
        enter(term, "", "not run: .*-f FILE")
        t.eq(client.err("exists", "/refused"), NONODE, repr(value))
    paste(term, b"multi\rcreate /half\rcreate /half\r")
    term.expect("multi\n")
    wait_until(lambda: not is_raw(term), "multi to read")
    term.type("\x04")
    term.prompt()
    enter(term, "pwd", "\n/\n")
    t.eq(client.err("exists", "/half"), NONODE, "a pasted multi is one transaction")
    leave(t, term)


def test_shells_share_their_history(t, server, client):
    history = pathlib.Path(server.folder, "shared")
    terms = [shell(server, history) for _ in range(4)]
    for number, term in enumerate(terms):
        enter(term, f"create -e /shell{number}", f"\n/shell{number}\n")
    os.close(terms[0].fd)
    os.waitpid(terms[0].pid, 0)
    os.kill(terms[1].pid, signal.SIGTERM)
    terms[1].wait()
    leave(t, terms[2])
    leave(t, terms[3])
    t.eq(re.findall(r"/shell(\d)", history.read_text()), list("0123"), "lines")
    t.eq(stat.S_IMODE(history.stat().st_mode), 0o600, "the mode of a new file")
    wait_until(lambda: not any(name.startswith("shell") for name in client.must("children", "/")), "the sessions' end")


def test_the_history_changes_no_other_file(t, server, client):
    folder = pathlib.Path(server.folder, "kinds")
    folder.mkdir()
    (folder / "foreign").write_text("precious\n")
    (folder / "regular").touch()
    os.mkfifo(folder / "pipe")
    try:
        os.mknod(folder / "device", stat.S_IFCHR, os.makedev(1, 3))
    except PermissionError:
        pass  # then nor could the shell change a device's mode
    for path in sorted(folder.iterdir()):
        path.chmod(0o666)
        before, link = path.stat(), path.with_suffix(".link")
        link.symlink_to(path)
        for name in path, link:
            term = shell(server, name)
            enter(term, "pwd", "holds something else" if path.name == "foreign" else "pwd\n/\n")
            leave(t, term)
            t.eq((path.stat()[:2], link.is_symlink()), (before[:2], True), name.name)
    t.eq((folder / "foreign").read_text(), "precious\n", "a file that is no history")
    t.eq((folder / "regular").read_text().count("pwd"), 2, "lines, also through the link")


def test_job_control(t, server, client):
    client.must("create", "/resumed", b"still there")
    term = bash(server)
    enter(term, "pando --session 10m --timeout 15m shell", "Ctrl-D to exit")
    enter(term, "create -e /job", "\n/job\n")
    term.type("\x1c")
    for in_background in False, True:
        term.type("get /resu")
        term.expect("get /resu")
        suspend(t, term, "\x1b[?2004l")
        if in_background:
            term.type("bg; until jobs -s >~/jobs; test -s ~/jobs; do sleep 0.02; done; echo is' 'stopped\r")
            term.expect("is stopped")
            term.prompt()
        term.type("fg\r")
        term.expect("> get /resu")
        t.ok(is_raw(term), "keys are read at once")
        enter(term, "\t", "\nstill there\n")
    suspend(t, term, "\x1b[?2004l")
    enter(term, "pid=$(jobs -p); kill %1; while kill -0 $pid; do sleep 0.02; done; jobs", "Exit 143|Terminated")
    wait_until(lambda: client.err("exists", "/job") == NONODE, "the end of the killed job's session")
    term.type("pando top\r")
    term.expect("q quits")
    suspend(t, term, "\x1b[?25h\x1b[?1049l")
    term.type("fg\r")
    term.expect("q quits")
    term.type("q")
    term.expect("bash> ")
    leave(t, term)


def test_the_prompt_completes_any_name(t, server, client):
    make_names(client, "/p")
    term = shell(server)
    for number in range(len(NAMES)):
        enter(term, f"get /p/{number}/\t\t", f"\nvalue {number}\\.")
        enter(term, f"cd /p/{number}", "\n")
        enter(term, "get \t\t", f"\nvalue {number}\\.")
    leave(t, term)


def test_bash_completes_any_name(t, server, client):
    make_names(client, "/b")
    term = bash(server)
    enter(term, f"source '{COMPLETION}'; unset PANDO_SERVERS", "\n")
    command = f"pando --timeout 15m -s {server.hosts} "
    for number in range(len(NAMES)):
        for quote in "", "'", '"':
            enter(term, f"{command}get {quote}/b/{number}/\t\t", f"\nvalue {number}\\.")
    enter(term, command + "get /b/fork/\t\\(\t", r"\nfork/a\(c\.")
    enter(term, command + "crea\t--par\t/b/made/here", "\n/b/made/here\n")
    enter(term, command + "--outp\tjson acl g\t/b/made/\t", '"world:anyone')
    leave(t, term)


def test_a_paste_is_text_in_every_mode(t, server, client):
    client.must("create", "/modes")
    for editrc, keys in ("", "\x02\x1b"), ("", "\x02\x16"), ("bind -v\n", "\x1b"):
        term = shell(server, editrc=editrc)
        term.type("set /modes <>" + keys)
        paste(term, b"bad\rpwd\r")
        term.expect("\n/\n")
        term.prompt()
        t.eq(client.must("get", "/modes")[0], b"<bad>", f"{editrc!r} {keys!r}")
        enter(term, "get /mod\t", "\n<bad>\n")
        term.type("\x1b/" if editrc else "\x12")
        paste(term, b"pw")
        enter(term, "\r" if editrc else "", "\n/\n")
        client.must("set", "/modes", b"")
        leave(t, term)


def test_a_long_paste_is_drawn_once_and_not_saved(t, server, client):
    history, value = pathlib.Path(server.folder, "long"), b"a\tb" * 2000
    term = shell(server, history)
    term.type("create /long ''\x02")
    paste(term, value + b"\r")
    t.ok(term.expect("\n/long\n").start() < 4 * len(value), "the length of the echo")
    term.prompt()
    leave(t, term)
    t.ok(client.must("get", "/long")[0] == value, "the value")
    t.ok("/long" not in history.read_text(), "not in the history file")


def suspend(t, term, undoes):
    term.type("\x1a")
    wait_until(lambda: "Stopped" in term.read(), "the stop")
    t.ok(undoes in term.text.split("Stopped")[0], f"{undoes!r} before the stop: {term.text!r}")
    term.expect("Stopped")
    term.prompt()


def test_a_paste_ends_at_a_refused_or_interrupted_line(t, server, client):
    term = shell(server)
    for number, line in enumerate([b'create /script "one', b"cd caf\xe9", b"lock /l -- sh -c 'echo held; exec cat'"]):
        paste(term, line + b"\rcreate /rest%d\r" % number)
        if line.startswith(b"lock"):
            term.expect("\nheld\n")
            term.type("\x03")
        term.expect("rest of the paste was not run|\n/rest")
        term.prompt()
        enter(term, "pwd", "\n/\n")
        t.eq(client.err("exists", f"/rest{number}"), NONODE, repr(line))
    leave(t, term)


def make_names(client, root):
    """Each is the only child of its parent, and has a child whose value is its number."""
    client.must("create", root)
    for number, name in enumerate(NAMES):
        for path in f"{root}/{number}", f"{root}/{number}/{name}":
            client.must("create", path)
        client.must("create", f"{path}/{name}", b"value %d." % number)
    for name in "fork", "fork/a b", "fork/a(c":
        client.must("create", f"{root}/{name}", name.encode() + b".")


def test_redo_does_not_repeat_itself(t, server, client):
    term = shell(server)
    enter(term, " redo 1", "itself a redo")
    leave(t, term)


def test_ctrl_arrows_move_by_words(t, server, client):
    term = shell(server)
    enter(term, "create word\x1b[1;5D/\x1b[1;5Cs", "\n/words\n")
    leave(t, term)


def test_bash_completes_files_and_after_variables(t, server, client):
    local = pathlib.Path(server.folder, "local-file")
    local.touch()
    expect(t, pando(server, "create", "-p", local.with_name("local-node")), 0)
    term = bash(server)
    enter(term, f"source '{COMPLETION}'; S=$PANDO_SERVERS; unset PANDO_SERVERS", "\n")
    stem, servers = f"{server.folder}/local-", "-s " + server.hosts
    for words, kind in [(f"{servers} lock /l -- {stem}", "file"), (f"{servers} set /a -f {stem}", "file"),
                        (f"{servers} get /a > {stem}", "file"), (f"-s $S get {stem}", "node"),
                        ('-s "${S}" get $HOME/local-', "node")]:
        term.type(f"pando --timeout 15m {words}\t\x01echo '\x05'\r")
        t.eq(term.expect(r"\npando --timeout .*/local-(\w*) ?\n").group(1), kind, words)
        term.prompt()
    leave(t, term)


def test_json_needs_no_quotes(t, server, client):
    term = shell(server)
    values = ['{"owner": "Pat O\'Brien",  "a": [1, {"b": "\\" } \\\\"}]}', "[1, 2]", "{x", "[::1]:80"]
    for i, value in enumerate(values):
        enter(term, f"create /json{i} {value} world:anyone:r", f"\n/json{i}\n")
        t.eq(client.must("get", f"/json{i}")[0].decode(), value, "stored as typed")
    leave(t, term)


def test_text_cannot_be_reversed(t, server, client):
    client.must("create", "/bidi", "a\u202eb\u2066c".encode())
    client.must("create", "/bidi/x\u202ey")
    term = shell(server)
    enter(term, "get /bidi", r"\na\\u202eb\\u2066c\n")
    enter(term, "get -o json /bidi", r'"a\\u202eb\\u2066c"')
    enter(term, "ls /bidi", r"\nx\\u202ey\n")
    leave(t, term)
    t.eq(pando(server, "ls", "/bidi"), (0, "x\u202ey\n"), "a program gets the name as it is")


def test_an_editor_has_the_terminal(t, server, client):
    client.must("create", "/edited", b"old")
    script = pathlib.Path(server.folder, "editor.py")
    script.write_text("import signal, sys\nsignal.pthread_sigmask(signal.SIG_BLOCK, [2])\nprint('editing')\n"
                      "signal.sigwait([2])\nopen(sys.argv[1], 'w').write(input('text? '))\n")
    term = start(server, ["/usr/bin/env", f"VISUAL={sys.executable} {script}", TOOL, "shell"])
    term.prompt()
    term.type("edit edited\r")
    term.expect("editing\n")
    term.type("\x03")
    term.expect(r"text\? ")
    enter(term, "new", "new\n")
    t.eq(client.must("get", "/edited")[0], b"new", "saved, after a Ctrl-C that the editor has handled")
    leave(t, term)


def test_reads_take_pipes_and_files(t, server, client):
    value = b'{"host":"a"}'
    client.must("create", "/piped", value)
    for name in ("apple", "pear", ">odd"):
        client.must("create", "/piped/" + name)
    out = pathlib.Path(server.folder, "out")
    term = shell(server)
    enter(term, "ls /piped | grep ^p | tr a-z A-Z # it's sh's line", r"\nPEAR\n")
    enter(term, "get /piped >~/out", "\n")
    t.eq(out.read_bytes(), value, "the file has the value's bytes")
    enter(term, "pando -o json get /piped >> ~/out", "\n")
    t.ok(out.read_bytes().startswith(value + b'{"path"'), "appended, as JSON")
    enter(term, "ls /piped|grep p", r"put a blank before the \|")
    enter(term, "get /piped>~/never", "put a blank before the >")
    enter(term, "get /piped >~/never ~/out", "(?i)syntax error")
    enter(term, "ls /piped |", "expected a program after")
    enter(term, "pwd | echo $PANDO_SERVERS", server.hosts + "\n")
    enter(term, "set /piped '|'", "\n")
    t.eq(client.must("get", "/piped")[0], b"|", "a quoted operator is a value")
    enter(term, "set /piped x >~/never", "unexpected argument")
    enter(term, "get /piped '|' cat", "unexpected argument")
    enter(term, "cd /piped", "\n")
    enter(term, "count . >odd", "unexpected argument")
    enter(term, "stat >odd", "numChildren = 0")
    t.ok(not out.with_name("never").exists() and not os.path.exists("odd"), "no file was made")
    leave(t, term)
    script = pathlib.Path(server.folder, "script")
    for line in ("ls /piped | cat", "ls /piped >x"):
        script.write_text(line + "\n")
        expect(t, pando(server, "shell", "--zkcli", script), 2, "unexpected argument")


def test_a_pipe_does_not_hold_up_the_shell(t, server, client):
    client.must("create", "/large", b"line\n" * 200000)
    go, out = (pathlib.Path(server.folder, name) for name in ("go", "large"))
    os.mkfifo(go)
    term = shell(server)
    enter(term, "get /large | head -1", r"\nline\n(?!get:)")
    enter(term, "addwatch /news", "\n")
    term.type("get /large | { echo wait''ing; read x <~/go; cat >~/large; }\r")
    term.expect("waiting")
    client.must("create", "/news")
    term.expect("created   /news")  # so the session is being served
    go.write_text("\n")
    term.prompt()
    t.eq(out.read_bytes(), b"line\n" * 200000, "all of the value, and no event")
    term.type("watch -v /large | sed -u s/changed/seen/\r")
    term.expect("Ctrl-C to stop")
    client.must("set", "/large", b"new")
    term.expect("seen +/large = new")
    term.type("\x03")
    term.prompt()
    enter(term, "get /large", "\nnew\n")
    leave(t, term)


def test_reads_take_wildcards(t, server, client):
    for path, value in {"": b"", "/a": b"", "/a/1": b"one", "/a/2": b"two", "/a/10": b"ten", "/b": b"", "/b/1": b"uno",
                        "/acl": b"", "/acl/*": b"all", "/acl/orders": b"some"}.items():
        client.must("create", "/w" + path, value)
    term = shell(server)
    enter(term, "get /w/a/*", "\n/w/a/1:\none\n/w/a/10:\nten\n/w/a/2:\ntwo\n")
    enter(term, "cd /w", "\n")
    enter(term, "get [ab]/? | paste -sd,", "\none,two,uno\n")
    enter(term, "get -o json */2", r'\n\{"path":"/w/a/2","data":"two"')
    enter(term, "get acl/*", "\nall\n")
    enter(term, "get a/x*", r"/w/a/x\*: no such node")
    enter(term, "delete a/*", r"/w/a/\*: no such node")
    enter(term, "delete acl/*", "\n")
    t.eq([sorted(client.must("children", path)) for path in ("/w/a", "/w/acl")], [["1", "10", "2"], ["orders"]], "left")
    enter(term, "log acl/*", "deleted")
    term.type("watch -n 2 a/1*\r")
    term.expect("Ctrl-C to stop")
    for name in ("2", "10", "1"):
        client.must("set", "/w/a/" + name)
    term.expect("/w/a/10\n.*/w/a/1\n")
    term.prompt()
    leave(t, term)
    expect(t, pando(server, "get", "/w/a/*"), 3)


def test_wildcards_pass_a_closed_directory(t, server, client):
    for path, value in {"": b"", "/a": b"", "/a/x": b"1", "/b": b"", "/b/x": b"2", "/c": b"", "/c/x": b"3"}.items():
        client.must("create", "/closed" + path, value)
    expect(t, pando(server, "acl", "set", "/closed/b", "world:anyone:a"), 0)
    term = shell(server)
    enter(term, "get /closed/*/* | paste -sd,", "\nget: /closed/b: permission denied.*\n1,3\n")
    enter(term, "get /closed/b/*", "\nget: /closed/b: permission denied")
    leave(t, term)


def test_wildcards_match_keys(t, server, client):
    expect(t, pando(server, "keyspace", "create", "/etcd"), 0)
    for key in "app/a.json", "app/db", "app/db/host", "app/mq/host", "~/plain/x=", "star/*", "star/other":
        expect(t, pando(server, "put", "/etcd/" + key, key), 0)
    term = shell(server)
    for pattern, values in [("app/*", "app/a.json,app/db"), ("app/*.json", "app/a.json"), ("app/??=", "app/db"),
                            ("app/*/host", "app/db/host,app/mq/host"), ("plain/*", "~/plain/x="), ("star/*", "star/*")]:
        enter(term, "get /etcd/%s | paste -sd," % pattern, "\n%s\n" % re.escape(values))
    leave(t, term)


def test_writes_refuse_operators(t, server, client):
    names = ["a&b", "conf", "old"]
    for path in "", *("/" + name for name in names):
        client.must("create", "/ops" + path)
    term = shell(server)
    enter(term, "cd /ops", "\n")
    for rest in (" && ls /ops", " | grep conf", " || ls conf", " ; ls conf", " > conf", " &", " 2>&1", "; cat conf",
                 "&&ls conf", " |grep conf", " # not conf", " && ls -l"):
        enter(term, "rm -rf old" + rest, "\nnot run: delete would take")
    for line in "create new; ls", "queue put . a && ls", "create new >/dev/null", "lock new -- true && ls":
        enter(term, line, "\nnot run")
    paste(term, b"cd old && ls\rrm conf\r")
    term.expect("rest of the paste was not run")
    term.prompt()
    t.eq(sorted(client.must("children", "/ops")), names, "nothing was written")
    enter(term, "create '&&' a=1; world:anyone:r", "\n/ops/&&\n")
    enter(term, "rm a&b &\t", "\n")
    leave(t, term)
    t.eq(sorted(client.must("children", "/ops")), names[1:], "such names can be deleted, also with Tab")
    script = pathlib.Path(server.folder, "script")
    for options, value in ((), "&&"), (("--zkcli",), "|"), ((), f"@{script}"):
        script.write_text(f"set /ops {value}\n")
        expect(t, pando(server, "shell", *options, script), 0)
        t.eq(client.must("get", "/ops")[0].decode(), value, "in a script")


def test_a_file_name_is_not_stored(t, server, client):
    client.must("create", "/saved", b"value")
    term = shell(server)
    enter(term, "get /saved >~/f", "\n")
    file = os.path.join(server.folder, "f")
    for line in "set /saved <~/f", "put /saved @" + file, "create /saved/new <$HOME/f":
        enter(term, line, "\nnot run: .* use -f " + re.escape(file))
    enter(term, "set /saved < ~/f", "use -f FILE")
    t.eq((client.must("get", "/saved")[0], client.must("children", "/saved")), (b"value", []), "nothing was written")
    for typed in "<a>b</a>", "@daily", "@", "@/", "'<~/f'", ">=1.2":
        enter(term, "set /saved " + typed, "\n")
        t.eq(client.must("get", "/saved")[0].decode(), typed.strip("'"), "stored as typed")
    leave(t, term)


def test_a_team_starts_in_its_subtree(t):
    s = TeamServer(t)
    with s.server:
        shop = s.team("shop")
        for line in "create /common", "access grant shop r /common", "access close":
            s.run(line)
        for path in "/shop/cart", "/etcd/shop/key", "/consul/shop/key":
            s.run(f"put {path} value", who=shop)
        term = start(s.server, [TOOL, "--auth", "digest:" + shop, "--timeout", "15m", "shell"])
        term.prompt()
        enter(term, "ls", "\ncart\n")
        for keys in "\t", "/s\t\t", "/e\t\t", "../cons\t\t":
            enter(term, "get " + keys, "\nvalue\n")
        for line in "cd", "connect " + s.server.hosts:
            enter(term, "cd /common", "\n")
            enter(term, line, "\n")
            enter(term, "pwd", "\n/shop\n")
        leave(t, term)
