"""What test_write_model.py cannot try: other writers between a guard and its write, input that stops early, other
applications at the destination of an import, and what the refusals say. It runs with the server's guards and without
them, and with --zookeeper what holds there too."""

import concurrent.futures
import json
import pathlib
import re
import signal
import subprocess
import threading

import pytest

import command
import httpapi
import pandotest
import roles
from command import Tool, expect, pando
from interloper import Interloper
from teams import TeamServer
from variants import Variant
from zkwire import ALL, CONTAINER, EPHEMERAL, NONODE, OPEN_ACL, READ, WRITE

OPTIONS = {"level": 11}
VARIANTS = [
    Variant("plain", pytest.mark.quick, pytest.mark.asan),
    Variant("guards", pytest.mark.asan, level=13),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]

FAILED, USAGE, NO_NODE, CONFLICT, NOT_EMPTY, DENIED = 1, 2, 3, 5, 6, 7
SECRET = "{cipher}pando:1:key:" + "A" * 88
CLOSED, ELSEWHERE = [(ALL, "ip", "127.0.0.1")], [(ALL, "ip", "10.0.0.1")]


def data_of(client, path):
    return client.must("get", path)[0].decode()


def run_against(t, server, act, op, *words, data=None):
    """Runs a command, whose first request of this kind comes just after `act`."""
    op = "multi" if op == "set" and t.options.level >= 13 else op  # which holds the guarded set
    with Interloper(server, act, op=op) as proxy:
        status, _, said = Tool(t, server).run("-s", proxy.hosts, *words, data=data)
    return status, said.decode()


# ---- Between a guard and its write ----

@pytest.fixture(scope="module")
def server(t):
    with t.server() if t.real else httpapi.serve(t, {**roles.SETTINGS, "entryLevel": t.options.level}) as server:
        yield server


@pytest.fixture(scope="module")
def client(server):
    with server.client(timeout=600000) as client:
        yield client


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_a_secret_that_arrives_meanwhile_stays(t, tool, client):
    line = json.dumps({"path": "/race", "data": "mine"}).encode()
    for op, words, data in (("set", ("set", "/race", "mine"), None), ("set", ("put", "/race", "mine"), None),
                            ("multi", ("multi",), b"set /race mine\n"), ("set", ("load", "--replace"), line)):
        for value, status, left in (SECRET, FAILED, SECRET), ("theirs", 0, "mine"):
            client.call("delete", "/race")
            client.must("create", "/race", b"old")
            result = run_against(t, tool.server, lambda value=value: client.must("set", "/race", value.encode()), op,
                                 *words, data=data)
            expect(t, result, status, *["--encrypt", "--plaintext"] * bool(status))
            t.eq(data_of(client, "/race"), left, words)
    client.must("delete", "/race")
    expect(t, run_against(t, tool.server, lambda: client.must("create", "/race", SECRET.encode()), "set", "put",
                          "/race", "mine"), FAILED, "--plaintext")
    tool.must("config", "set", "--root", "/raced", "mail", "password=old")
    layer = b"password=" + SECRET.encode()
    expect(t, run_against(t, tool.server, lambda: client.must("set", "/raced/layers/mail", layer),
                          "multi", "config", "set", "--root", "/raced", "mail", "password=mine"),
           FAILED, "mail: password is encrypted", "config set --encrypt")


def test_a_busy_node_can_be_set(t, tool, client):
    client.must("create", "/busy")
    ends = threading.Event()

    def keep_setting():
        with tool.server.client() as writer:
            while not ends.is_set():
                for _ in [writer.send("set", "/busy", b"theirs") for _ in range(20)]:
                    writer.recv()
    thread = threading.Thread(target=keep_setting)
    thread.start()
    try:
        # Without the server's guards, a plain value can lose every race, since it has to read first.
        option, query = (["--plaintext"], "?plaintext") if t.options.level < 13 else ([], "")
        tool.must("set", *option, "/busy", "mine")
        tool.must("multi", data="set {0} /busy mine\nset {0} /busy again\n".format(*option or [""]).encode())
        if not t.real:
            t.eq(tool.server.api.put("/nodes/busy" + query, b"mine").status, 200, "over HTTP")
            op = {"op": "set", "path": "/busy", "data": "mine", "plaintext": bool(option)}
            t.eq(tool.server.api.txn(op).status, 200, "in a transaction")
        status, _, said = tool.run("--timeout", "1s", "set", "/busy", "mine")
        t.ok(status == 0 or option and status == CONFLICT and b"add --plaintext" in said, said)
    finally:
        ends.set()
        thread.join()


def test_a_lock_that_arrives_meanwhile_stays(t, tool, client):
    ways = [("delete", ("delete", "-r", "/idle"), None)] if t.real else [
        ("multi", ("delete", "-r", "/idle"), None), ("multi", ("multi",), b"delete -r /idle\n")]
    for op, words, data in ways:
        client.must("create", "/idle")
        status, _ = run_against(t, tool.server, lambda: client.must("create", "/idle/x-lock-", flags=3), op, *words,
                                data=data)
        t.eq((status != 0, len(client.must("children", "/idle"))), (True, 1), words)
        tool.must("delete", "-rf", "/idle")
        if not t.real:
            client.must("create", "/idle")
            result = run_against(t, tool.server, lambda: client.must("create", "/idle/data"), op, *words, data=data)
            expect(t, result, 0)


def test_only_the_branch_that_runs_is_refused(t, tool, client):
    t.only_pandod()
    client.must("create", "/held", SECRET.encode())
    client.must("create", "/held/x-lock-", flags=3)
    for line, op, code in (("delete -r /held", {"op": "delete", "recursive": True}, "in_use"),
                           ("set /held v", {"op": "set", "data": "v"}, "encrypted")):
        tool.fails(CONFLICT, "does not hold", "multi", data=f"if children /held = 0\n{line}\n".encode())
        replies = [tool.server.api.post("/txn", {"if": [{"path": "/held", "numChildren": count}],
                                                 "ops": [{**op, "path": "/held"}]}) for count in (0, 1)]
        t.eq([reply.outcome for reply in replies], [200, (409, code)], line)


def test_a_multi_sees_its_own_writes(t, tool, client):
    t.only_pandod()
    client.must("create", "/own", SECRET.encode())
    client.must("create_container", "/parent", b"", OPEN_ACL, CONTAINER)
    results = tool.json("multi", data=b"delete /own\ncreate /own a\nset /own b\nset /parent a\nset /parent b\n")
    t.eq([one.get("version") for one in results[2:]], [1, 1, 2], "the versions")
    t.eq(client.must("exists", "/parent").version, 2, "no second write")
    client.must("create_container", "/kept", b"", OPEN_ACL, CONTAINER)
    reply = tool.server.api.put("/nodes/kept?acl&version=7", {"acl": ["world:anyone:r"]})
    t.eq((reply.code, tool.server.api.get("/nodes/kept")["stat"].get("container")), ("changed", True), "a refused ACL")


def test_a_writer_need_not_read(t, tool, client):
    client.must("create", "/drop", SECRET.encode(), [(WRITE, "world", "anyone")])
    tool.must("set", "/drop", "v")
    tool.must("multi", data=b"set /drop v\n")
    if not t.real:
        client.must("set", "/drop", SECRET.encode())
        t.eq(tool.server.api.put("/nodes/drop", b"v").status, 200, "over HTTP")


def test_a_script_ends_where_it_cannot_be_read(t, tool, client):
    client.must("create", "/old")
    for line, status in (("create -p /new/db x #moved", USAGE), ("create '/new", USAGE), ("craete /new", USAGE),
                         ("create new", USAGE), ("cd /missing", NO_NODE)):
        tool.fails(status, "stopped at line 2", "shell", data=f"sync\n{line}\ndelete /old\n".encode())
    tool.fails(0, "no such node", "shell", data=b"get /missing\ndelete /old\n")
    t.eq(client.err("exists", "/old"), NONODE, "it goes on after other failures")
    tool.fails(0, "use `members`", "shell", "--zkcli", data=b"config\nconfig -s\nconfig -w true\ncreate /old\n")
    for line in b"config sett a b=c", b"config --root /x sett a b=c":
        tool.fails(USAGE, "stopped at line 1", "shell", "--zkcli", data=line + b"\ndelete /old\n")
    t.eq(client.err("exists", "/old"), 0, "and after zkCli's config, which only prints")


def test_zkcli_is_told_of_inheritance(t, tool, client):
    t.only_pandod()
    client.must("create", "/zk")
    lines = (b"create /zk/open # a note\nsetAcl /zk world:anyone:r,ip:127.0.0.1:cdrwa  # it's closed\n"
             b"create /zk/own x world:anyone:cdrwa\ncreate /zk/kafka\ncreate /zk/hash #\n")
    for words in ("shell", "--zkcli"), ("-server", tool.server.hosts):
        status, _, said = tool.run(*words, data=lines)
        t.eq((status, said.count(b"\n"), b"/zk/kafka has inherited" in said), (0, 1, True), said)
        t.eq((client.must("get", "/zk/open")[0], data_of(client, "/zk/hash")), (None, "#"), "the values")
        tool.must("delete", "-r", "/zk")
        client.must("create", "/zk")
    tool.must("shell", "--zkcli", data=b"create /zk/data # world:anyone:r # a note\n")
    t.eq((data_of(client, "/zk/data"), client.must("get_acl", "/zk/data")[0][0][0]), ("#", 1), "a # before an ACL")
    client.must("set_acl", "/zk", CLOSED)
    tool.fails(0, "zkCli would have left it open", "-server", tool.server.hosts, "create", "/zk/single")
    tool.must("create", "/zk/own")


def test_parents_are_made_below_a_closed_node(t, tool, client):
    """It matters on ZooKeeper 3.9, which is taken node by node and refuses exists; see PANDO_ZOOKEEPER_JARS."""
    for path in "/far", "/far/closed", "/far/closed/open":
        client.must("create", path)
    client.must("set_acl", "/far/closed", ELSEWHERE)
    client.must("set_acl", "/far", ELSEWHERE)
    deep = "/far/closed/open/a/b/c"
    tool.must("create", "-p", deep, "v")
    t.eq(data_of(client, deep), "v", "the node")


# ---- Scripts ----

def test_a_dump_that_stops_early_says_so(t, tool, client):
    client.must("multi", [("create", "/part", b""), ("create", "/part/a", b""), ("create", "/part/b", b"", ELSEWHERE)])
    part = tool.fails(7, "/part/b", "dump", "/part")
    pathlib.Path(tool.server.folder, "part").write_bytes(part)
    tool.fails(FAILED, "nothing was loaded; dump again, or accept the part with --partial", "load", "-a", "/a", "part")
    t.eq(client.err("exists", "/a"), NONODE, "a file is checked first")
    tool.fails(FAILED, "the earlier lines were loaded", "load", "--as", "/b", data=part)
    tool.fails(0, "nodes are missing", "load", "--partial", "--as", "/a", "part")
    t.eq(client.must("children", "/a"), ["a"], "the part")
    for empty in b"", b"\n \r\n":
        tool.fails(FAILED, "is empty", "load", data=empty)


def test_a_dump_outlives_its_server(t):
    with t.server() as server, server.client() as client:
        for depth in range(40):  # nested, so that the dump cannot ask for all before it has to wait for its reader
            client.must("create", "/big" + "/n" * depth, b"x" * 900000)
        with subprocess.Popen([command.TOOL, "--timeout", "200ms", "dump", "/big"], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, env=command.environment(server)) as dump:
            first = dump.stdout.readline()
            server.kill9()
            lines = [first, *dump.stdout]
        t.eq((dump.returncode, json.loads(lines[-1])), (command.NO_SERVER, {"incomplete": True}), "its last line")


def test_a_load_leaves_new_parents_open(t, tool, client):
    line = json.dumps({"path": "/apps/billing", "acl": ["ip:127.0.0.1:cdrwa"]}).encode()
    tool.fails(0, "/apps was missing, and is more open", "load", data=line)
    t.eq([tuple(entry) for entry in client.must("get_acl", "/apps")[0]], OPEN_ACL, "the parent")


# ---- Dumps and imports ----

def test_an_import_spares_other_applications(t):
    t.only_pandod()
    with t.server() as old, t.server(command.AHEAD) as new, old.client() as source, new.client() as copy:
        for path in "/app", "/app/a", "/brief":
            source.must("create", path)
        for words in ("put", "/other/db", "v"), ("quota", "set", "-n", "9", "/other"):
            expect(t, pando(new, *words), 0)
        expect(t, pando(new, "import", old.hosts), 0, "/other is not in the source")
        copy.must("create", "/app/stale")
        with subprocess.Popen([command.TOOL, "import", "--follow", old.hosts], stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE, env=command.environment(new)) as follow:
            t.eventually(lambda: copy.err("exists", "/app/stale") == NONODE, "a node that the source lacks goes")
            source.must("delete", "/brief")
            t.eventually(lambda: copy.err("exists", "/brief") == NONODE, "so does a child of the root that it had")
            follow.send_signal(signal.SIGTERM)
            t.eq(follow.stderr.read().count(b"/other is not in the source"), 1, "the report")
        source.must("delete", "/app/a")
        expect(t, pando(new, "import", "--final", old.hosts), 0, "1 nodes verified")
        expect(t, pando(new, "quota", "get", "/other"), 0, "nodes 2, soft limit 9")
        expect(t, pando(new, "import", "--replace", "--delete", old.hosts), 0)
        t.eq(sorted(copy.must("children", "/")), ["app", "zookeeper"], "with --delete")


def test_an_import_names_closed_parents(t, tool, client):
    if not t.real:
        t.skip("the source must be ZooKeeper")
    client.must("create", "/teams", b"", CLOSED)
    client.must("create", "/teams/shop", b"", CLOSED + ELSEWHERE)
    for path in "/teams", "/teams/shop":
        with pandotest.Pandod() as new:
            expect(t, pando(new, "import", tool.server.hosts, path), 0, "/teams is closed to some", "existsNeedsRead")


def test_a_move_says_what_is_bound_to_its_path(t, tool, client):
    tool.must("put", "/vault/password", SECRET)
    tool.must("quota", "set", "-N", "9", "/vault/password")
    for text in "/vault/password has a secret", "/vault/password has a quota":
        tool.fails(FAILED, text, "mv", "/vault", "/safe")
    tool.must("create", "/other")
    tool.fails(FAILED, "has a secret", "mv", "--resume", "/vault", "/other")
    expect(t, pando("-s", tool.server.hosts + "/vault", "mv", "/password", "/safe"), FAILED, " /password has a quota")
    tool.fails(0, "key rebind /safe --from /vault", "mv", "--force", "/vault", "/safe")
    t.eq(data_of(client, "/safe/password"), SECRET, "with --force")


def test_a_rollback_names_its_layers(t, tool):
    for layer in "mail", "shop", "mail,prod", "shop":
        tool.must("config", "set", layer, "k=" + tool.must("count", "/").strip())
    tool.fails(USAGE, "(mail,prod; shop)", "config", "rollback", "2")
    t.eq(tool.must("config", "rollback", "-a", "mail", "0"),
         "mail: rolled back\nmail,prod: rolled back\nchange 5\n", "-a")
    t.eq(tool.json("config", "rollback", "--all", "2"), {"change": 6, "layers": ["mail", "shop"]}, "--all")


def test_no_secret_is_rendered_inside_a_value(t, tool):
    root = "--root", "/rendered"
    tool.must("config", "set", *root, "application", "password=" + SECRET, "same=${password}")
    t.eq(tool.fails(0, "stay encrypted", "config", "render", *root).decode().count("{cipher}"), 2, "whole secrets")
    tool.must("config", "set", *root, "application", "url=pg://mail:${password}@db")
    for words in ("render",), ("get", "url"):
        t.eq(tool.fails(FAILED, "url: its value has a secret inside", "config", *words, *root), b"", words)
    t.eq(tool.must("config", "get", "password", *root), SECRET + "\n", "the secret itself")
    if not t.real:
        t.eq(tool.server.api.get("/config/mail/default?root=/rendered&format=json").code, "bad_config", "over HTTP")


# ---- Messages ----

def test_a_restore_says_how_to_go_on(t, tool, client):
    t.only_pandod()
    for path in "/state/keep", "/jobs/keep":
        tool.must("put", path, "v")
    client.must("create", "/jobs/job", b"17")
    before = str(client.call("sync", "/").zxid)
    client.must("multi", [("delete", "/jobs/job"), ("create", "/state/status", b"ok")])
    expect(t, pando(tool.server, "restore", "--at", before, "/jobs"), CONFLICT, "the same length",
           "if the two are unrelated, go on with --skip-conflicts")
    expect(t, pando(tool.server, "restore", "--skip-conflicts", "--at", before, "/jobs"), 0)
    before = str(client.call("sync", "/").zxid)
    tool.must("acl", "set", "-R", "/jobs", "ip:127.0.0.1:cdrwa")
    tool.fails(CONFLICT, "--reopen", "restore", "--at", before, "/jobs")
    t.ok("--reopen" not in tool.must("restore", "--at", str(client.call("sync", "/").zxid), "/jobs"), "nothing to open")
    t.ok("?reopen" in str(tool.server.api.post("/history/restore/jobs?at=" + before).json), "over HTTP")
    tool.must("undo", "-y", tool.json("history", "-n", "1", "/jobs")["id"])
    t.eq([tuple(entry) for entry in client.must("get_acl", "/jobs/job")[0]], OPEN_ACL, "an undo of the ACL reopens")


def test_a_key_returns_with_its_owner(t):
    t.only_pandod()
    s = TeamServer(t)
    with s.server:
        s.run("keyspace create -y /etcd")
        shop = s.team("shop")
        s.run("access mode enforce")
        for directory, wanted in (None, "user:shop:cdrwa\nworld:anyone:r\n"), ("user:shop:cdrwa", "user:shop:cdrwa\n"):
            for line in "put /etcd/shop/k 1", "acl set -R /etcd/shop user:shop:cdrwa,world:anyone:r":
                s.run(line, who=shop)
            before = re.search(r"Zxid: (\w+)", s.server.word("srvr"))[1]
            if directory:
                s.run("put /etcd/shop/other 1", who=shop)
                s.run(f"acl set /etcd/shop {directory},ip:10.0.0.1:r", who=shop)
            s.run("delete -r /etcd/shop" + "/k=" * bool(directory), who=shop)
            s.run(f"restore --at {before} /etcd/shop" + "/k=" * bool(directory), who=shop)
            t.eq(s.run("acl get /etcd/shop/k", who=shop), wanted, directory)


def test_a_node_without_an_owner_inherits(t, tool, client):
    t.only_pandod()
    for number, acl in enumerate((OPEN_ACL + [(1, "ip", "10.0.0.1")], [(ALL & ~4, "world", "anyone")])):
        parent, closed = f"/shut{number}", "ip:127.0.0.1:cdrwa,world:anyone:cr"
        client.must("create", parent)
        client.must("create", parent + "/x", b"", acl)
        before = str(client.call("sync", "/").zxid)
        tool.must("acl", "set", "-R", parent, closed)
        client.must("delete", parent + "/x")
        expect(t, pando(tool.server, "restore", "--skip-conflicts", "--at", before, parent), 0)
        t.eq(tool.must("acl", "get", parent + "/x").split(), closed.split(","), acl)


@pytest.mark.when(zookeeper=False)
def test_a_large_subtree_is_not_called_contended(t, server, client):
    client.must("create", "/wide")
    for first in range(0, 9000, 1000):
        client.must("multi", [("create", f"/wide/{i:0500}", b"") for i in range(first, first + 1000)])
    t.eq(server.api.delete("/nodes/wide?recursive").status, 413, "the status")
    answer = server.api.post("/txn", {"ops": [{"op": "delete", "path": "/wide", "recursive": True}]})
    t.eq(answer.outcome, (409, "not_empty"), "a transaction")
    expect(t, pando(server, "delete", "-r", "--atomic", "/wide"), NOT_EMPTY)


def fill(client, top, children):
    client.must("create", top)
    for first in range(0, children, 5000):
        client.must("multi", [("create", f"{top}/{i}", b"") for i in range(first, min(first + 5000, children))])


def delete_op(path):
    return {"op": "delete", "path": path, "recursive": True}


@pytest.mark.when(zookeeper=False)
def test_subtrees_that_are_too_large_together_are_not_called_contended(t, server, tool, client):
    for top in "/left", "/right":
        fill(client, top, 6000)
    deletes = [delete_op("/left"), delete_op("/right")]
    t.eq(server.api.post("/txn", {"ops": deletes}).outcome, (409, "not_empty"), "a transaction")
    t.eq(tool.run("multi", data=b"delete -r /left\ndelete -r /right\n")[0], NOT_EMPTY, "the command")


@pytest.mark.when(zookeeper=False)
def test_a_transaction_spares_a_lock_however_much_it_has_searched(t, server, client):
    holder, never = "/spared/job/a__lock__0000000001", [{"path": "/spared", "version": 7}]
    for top, children in ("/spared", 3), ("/spared/job", 0), ("/outer", 0), ("/outer/inner", 5100), ("/full", 9999):
        fill(client, top, children)
    client.must("create", holder, b"", OPEN_ACL, EPHEMERAL)
    nested, spared, full = [delete_op("/outer/inner"), delete_op("/outer")], delete_op("/spared"), delete_op("/full")
    anew = [{"op": "create", "path": "/outer"}, delete_op("/outer")]
    for body, code in (({"if": never, "ops": [full], "else": [spared]}, "in_use"),
                       ({"if": never, "ops": [full] * 6, "else": [spared]}, "in_use"),
                       ({"ops": [*nested, spared]}, "in_use"),
                       ({"ops": [*nested, *anew * 9, spared]}, "not_empty")):
        t.eq(server.api.post("/txn", body).outcome, (409, code), body)
        client.must("exists", holder)
    t.eq(server.api.post("/txn", {"if": never, "ops": [full] * 6, "else": nested}).status, 200, "without the lock")

    # The lock comes last in a search, and the plain deletes leave few enough nodes.
    client.must("create", "/full/z")
    client.must("create", "/full/z/a__lock__0000000001", b"", OPEN_ACL, EPHEMERAL)
    ops = [*({"op": "delete", "path": f"/full/{i}"} for i in range(2)), full]
    t.eq(server.api.post("/txn", {"ops": ops}).outcome, (409, "in_use"), "beyond 10,000 nodes")
    before = client.call("sync", "/").zxid
    t.eq(server.api.delete("/nodes/full?recursive").outcome, (413, "too_large"), "a delete of its own")
    t.eq(client.call("sync", "/").zxid, before, "which is not tried, since the subtree could have shrunk")
    client.must("multi", [("delete", "/full/z/a__lock__0000000001"), ("delete", "/full/z")])
    t.eq(server.api.delete("/nodes/full?recursive").status, 204, "10,000 nodes")


@pytest.mark.when(zookeeper=False)
def test_nested_subtrees_leave_a_lost_race_to_be_retried(t, server, client):
    for top, children in ("/nest", 0), ("/nest/inner", 5000), ("/beside", 3):
        fill(client, top, children)
    lines = b"delete -r /nest/inner\ndelete -r /nest\ndelete -r /beside\n"
    expect(t, run_against(t, server, lambda: client.must("create", "/beside/new"), "multi", "multi", data=lines), 0)
    t.eq(client.call("exists", "/beside").err, NONODE, "the subtree that grew")


@pytest.mark.when(zookeeper=False)
def test_other_operations_make_no_idle_subtree_contended(t, server, tool, client):
    fill(client, "/idle", 9999)
    ops = [{"op": "create", "path": "/new/parent/node", "parents": True}, delete_op("/idle")]
    t.eq(server.api.post("/txn", {"ops": ops}).outcome, (409, "not_empty"), "a transaction")
    for lines in b"create -p /new/parent/node\ndelete -r /idle\n", b"if exists /idle\nls /idle\ndelete -r /idle\n":
        t.eq(tool.run("multi", data=lines)[0], NOT_EMPTY, lines)


@pytest.mark.when(zookeeper=False)
def test_an_unreadable_directory_is_not_called_contended(t, tool, client):
    for path in "/veiled", "/veiled/dir", "/veiled/dir/node":
        client.must("create", path)
    client.must("set_acl", "/veiled/dir", [(ALL & ~READ, "world", "anyone")], -1)
    t.eq(tool.run("delete", "-r", "--atomic", "/veiled")[0], DENIED, "delete")
    t.eq(tool.run("multi", data=b"delete -r /veiled\n")[0], DENIED, "multi")


def fill_beyond_a_transaction(client, top):
    """Returns the children, whose paths take just over 4 MiB."""
    children = [f"{top}/{i:0{4095 - len(top)}}" for i in range(1024)]
    client.must("create", top)
    for first in range(0, len(children), 128):
        client.must("multi", [("create", path, b"") for path in children[first:first + 128]])
    return children


@pytest.mark.when(zookeeper=False)
def test_a_chroot_counts_towards_a_subtrees_size(t, server, client):
    client.must("create", "/chroot")
    fill_beyond_a_transaction(client, "/chroot/t")
    for options in ["--dry-run"], []:
        status = Tool(t, server).run("-s", server.hosts + "/chroot", "delete", "-r", "--atomic", *options, "/t")[0]
        t.eq(status, NOT_EMPTY, f"the status with {options}")


@pytest.mark.when(zookeeper=False)
def test_a_subtree_that_has_shrunk_to_fit_is_still_guarded(t, server, client):
    children, holder = fill_beyond_a_transaction(client, "/shrunk"), "/shrunk/job/a__lock__0000000001"

    def shrink_and_lock():
        client.must("delete", children[0])
        client.must("create", "/shrunk/job")
        client.must("create", holder, b"", OPEN_ACL, EPHEMERAL)

    t.eq(run_against(t, server, shrink_and_lock, "multi", "delete", "-r", "/shrunk")[0], CONFLICT, "the status")
    client.must("exists", holder)


@pytest.mark.when(zookeeper=False)
def test_roles_are_deleted_recursively(t):
    with httpapi.serve(t, {**roles.SETTINGS, "entryLevel": t.options.level}) as server:
        roles.run_as(t, server.hosts, "access grant app all /app")
        root = server.api.as_caller("root:secret")
        t.eq(root.delete("/nodes/zookeeper/access?recursive").status, 204, "the status")


@pytest.mark.when(level=13)
def test_racing_sets_cost_little(t, tool, client):
    t.only_pandod()
    client.must("create", "/hot")
    before = client.call("sync", "/").zxid
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        t.eq(set(pool.map(lambda _: tool.server.api.put("/nodes/hot", b"v").status, range(200))), {200}, "the sets")
    t.ok(client.call("sync", "/").zxid - before <= 200 + 10, "none has lost a race")


def test_plaintext_replaces_a_secret_in_a_layer(t, tool, client):
    words = "config", "set", "--root", "/cleared", "mail"
    tool.must(*words, "password=" + SECRET)
    tool.fails(FAILED, "--plaintext", *words, "password=clear")
    tool.must(*words, "--plaintext", "password=clear")
    t.eq(data_of(client, "/cleared/layers/mail").split(), ["password=clear"], "the layer")


def test_a_mistyped_acl_changes_nothing(t, tool, client):
    client.must("create", "/typed", b"", CLOSED)
    for text in "world", "world:anyone", ":anyone:r", "world:anyone:rx", "world:anyone:", "world:anyone:r,ip":
        tool.fails(USAGE, "ACL", "acl", "set", "/typed", text)
    t.eq([tuple(entry) for entry in client.must("get_acl", "/typed")[0]], CLOSED, "the ACL")


def test_one_limit_is_removed_alone(t, tool, client):
    t.only_pandod()
    limits = {"-n": 1001, "-b": 1002, "-N": 1003, "-B": 1004}
    client.must("create", "/limited")
    for removed in limits:
        tool.run("quota", "set", *(str(word) for pair in limits.items() for word in pair), "/limited")
        tool.must("quota", "delete", removed, "/limited")
        left = data_of(client, "/zookeeper/quota/limited/zookeeper_limits")
        t.eq([option for option, limit in limits.items() if str(limit) not in left], [removed], left)
