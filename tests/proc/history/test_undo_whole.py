"""An undo does all of it or nothing, also when others have worked since; and the mistake can be found."""

import json
import queue
import random
import re
import subprocess

import pytest

import httpapi
import pandotest
import roles
import web
import zkwire
from command import TOOL, Tool, environment, expect, pando
from consul_cluster import b64
from interloper import Interloper
from variants import Variant

OPTIONS = {
    "writes": 5000,  # after the mistake
    "full": False,  # delete from a nearly full tree in 1 GiB
}
VARIANTS = [
    Variant("plain"),
    Variant("full", pytest.mark.long, writes=360000, full=True),
]

USAGE, CONFLICT, NOT_ALLOWED, REFUSED = 2, 5, 7, 10


def lines(tool, *words):
    return [json.loads(line) for line in tool.run("-o", "json", "history", *words)[1].splitlines()]


def newest(tool, path):
    return lines(tool, "-n", "1", path)[0]["id"]


def make(client, top, *names):
    """Returns the zxid, as text."""
    return hex(client.call("multi", [("create", top + name, b"v") for name in ("", *names)]).zxid)


def draw(client, parent, count=1):
    for _ in range(count):
        path = client.must("create", parent + "/", b"", zkwire.OPEN_ACL, zkwire.SEQUENTIAL)
        client.must("delete", path)
    return int(path[-10:])


@pytest.fixture(scope="module")
def gateway():
    return web.Port()


@pytest.fixture(scope="module")
def server(t, gateway):
    with httpapi.serve(t, {**roles.SETTINGS, "unsafeNoFsync": "yes", "enforceQuota": "true",
                           "extendedTypesEnabled": "true", "etcdAddress": gateway.address}) as server:
        yield server


@pytest.fixture(scope="module")
def client(server):
    with server.client(timeout=600000) as client:
        yield client


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_ids_are_not_drawn_twice(t, tool, client):
    at = make(client, "/ids")
    draw(client, "/ids", 5)
    tool.must("delete", "/ids")
    t.eq(tool.server.api.post("/history/undo/?id=" + newest(tool, "/ids")).status, 200, "over HTTP")
    t.eq(draw(client, "/ids"), 5, "after a delete")
    tool.must("mv", "/ids", "/ids2")
    move = newest(tool, "/ids")
    draw(client, "/ids2", 2)
    tool.must("undo", "-y", move)
    t.eq(draw(client, "/ids"), 8, "after ids were drawn at the destination")
    tool.must("delete", "/ids")
    tool.must("restore", "--at", at, "/ids")
    t.eq(draw(client, "/ids"), 9, "after a restore to before the first")
    tool.must("delete", "/ids")
    delete = newest(tool, "/ids")
    make(client, "/ids")
    tool.must("undo", "-y", delete)
    t.eq(draw(client, "/ids"), 10, "if the parent is back already, as after an interruption")


def test_moved_jobs_that_are_done(t, tool, client):
    make(client, "/jobs", "/a", "/b", "/c")
    tool.must("mv", "/jobs", "/work")
    move = newest(tool, "/work")
    client.must("multi", [("delete", "/work/a"), ("delete", "/work/b")])
    tool.fails(CONFLICT, "2 nodes are in conflict", "undo", "-y", move)
    t.eq(tool.server.api.post("/history/undo/?id=" + move).status // 100, 4, "over HTTP")
    t.ok("undone" not in tool.must("undo", "-y", "--skip-conflicts", move), "a part is not called undone")
    t.eq(client.must("children", "/jobs"), ["c"], "only the job that is left returns")
    move = hex(client.call("multi", [("delete", "/jobs/c"), ("create", "/taken", b"v")]).zxid)
    client.must("delete", "/taken")
    tool.fails(CONFLICT, "in conflict", "undo", "-y", move)


def test_a_node_that_was_moved_on(t, tool, client):
    make(client, "/on", "/a")
    tool.must("shell", data=b"mv /on/a /on/b\nmv /on/b /on/c\n")
    second, first = (line["id"] for line in lines(tool, "-n", "2", "/on"))
    tool.fails(CONFLICT, "in conflict", "undo", "-y", first)
    for move in second, first, first:
        tool.must("undo", "-y", move)
    t.eq(client.must("children", "/on"), ["a"], "from the newest to the oldest")


def test_half_of_a_move_since(t, tool, client):
    at = make(client, "/half", "/from", "/from/x", "/to")
    tool.must("shell", data=b"mv /half/from/x /half/to/x\nmv /half/to/x /half/to/y\n")
    for more in [], ["--skip-conflicts"]:
        tool.fails(CONFLICT, "only copy", "undo", "-y", "--since", at, *more, "/half/to")
    tool.fails(CONFLICT, "exist twice", "undo", "-y", "--since", at, "/half/from")
    tool.fails(CONFLICT, "only copy", "restore", "--at", at, "/half/to")
    tool.fails(CONFLICT, "exist twice", "restore", "--at", at, "/half/from")
    tool.must("undo", "-y", "--since", at, "/half/from", "/half/to")
    t.eq([client.must("children", "/half/" + name) for name in ("from", "to")], [["x"], []], "both halves")


def test_the_undo_of_a_move_is_a_move(t, tool, client):
    start = make(client, "/redo")
    make(client, "/redo/a", "/x")
    tool.must("mv", "/redo/a", "/redo/b")
    at = make(client, "/redo/mark")
    tool.must("undo", "-y", newest(tool, "/redo/b"))
    undo = newest(tool, "/redo")
    t.ok("delete   /redo/a/x" in tool.must("undo", "-n", "--since", start, "/redo/a"), "since before it was created")
    tool.fails(CONFLICT, "only copy", "undo", "-y", "--since", at, "/redo/a")
    tool.fails(CONFLICT, "exist twice", "undo", "-y", "--since", at, "/redo/b")
    tool.must("undo", "-n", "--since", at, "/redo/a", "/redo/b")
    tool.must("put", "/redo/b/x", "another")
    tool.fails(CONFLICT, "is not deleted", "undo", "-y", "--skip-conflicts", undo)
    t.eq(tool.must("get", "/redo/a/x"), "v", "the only copy")


def test_a_move_by_another_client(t, tool, client):
    at = make(client, "/tasks", "/new", "/new/1", "/done")
    client.must("multi", [("delete", "/tasks/new/1"), ("create", "/tasks/done/1", b"v, finished")])
    tool.fails(CONFLICT, "from /tasks/new/1", "undo", "-y", "--since", at, "/tasks/done")
    expect(t, pando(tool.server, "undo", "-y", "--since", at, "--skip-conflicts", "/tasks/done"), 0, "only copy")
    t.eq(client.must("children", "/tasks/done"), [], "on request")


def test_a_delete_beside_a_create_is_no_move(t, tool, client):
    make(client, "/pair", "/db")
    both = hex(client.call("multi", [("delete", "/pair/db"), ("create", "/pair/junk", b"other")]).zxid)
    client.must("delete", "/pair/junk")
    tool.must("undo", "-y", both)
    t.eq(client.must("children", "/pair"), ["db"], "what it deleted")


def test_a_node_that_was_moved_out_and_back(t, tool, client):
    at = make(client, "/trip", "/a")
    tool.must("shell", data=b"mv /trip/a /away\nmv /away /trip/a\nset /trip/a wrong\n")
    tool.must("undo", "-y", "--since", at, "/trip")
    t.eq(tool.must("get", "/trip/a"), "v", "the old value")
    tool.must("shell", data=b"create /next new\nmv /trip/a /away\nmv /next /trip/a\n")
    tool.fails(CONFLICT, "only copy", "undo", "-y", "--since", at, "/trip")


def test_a_node_that_was_replaced_by_another_type(t, tool, client):
    make(client, "/type")
    tool.must("multi", data=b"delete /type\ncreate -t 1d /type wrong\n")
    wrong = newest(tool, "/type")
    client.must("create", "/type/later")
    tool.fails(CONFLICT, "in conflict", "undo", "-y", wrong)


def test_a_number_that_is_older_than_all_matches(t, tool, client):
    before, after = make(client, "/old"), make(client, "/fresh")
    make(client, "/fresher")
    tool.fails(USAGE, "seconds ago", "undo", "-y", "--since", str(int(before, 16)), "/fre*")
    t.eq(tool.json("undo", "-y", "--since", str(int(after, 16)), "/fre*")["writes"], 1, "if one match is older")


def test_a_configuration(t, tool, client):
    tool.must("shell", data=b"config set application first=1\nundo -y /config\nconfig rollback 1\n")
    tool.must("config", "set", "application", "rate=wrong")
    wrong = newest(tool, "/config")
    tool.must("config", "set", "application", "other=1")
    said = expect(t, pando(tool.server, "undo", "-y", wrong), CONFLICT, "config set")
    t.ok("--skip-conflicts" not in said, said)
    t.ok("undone" not in pando(tool.server, "undo", "-y", "--skip-conflicts", wrong)[1], "nothing is undone")
    t.eq(len(client.must("children", "/config/history")), 5, "the records, with that of the first undo")


def test_quotas_and_grants_of_a_path(t, tool, client):
    def run(line):
        return pando(tool.server, "--auth", roles.ROOT, *line.split())

    at = make(client, "/good")
    expect(t, run("set /good right"), 0)
    for line, advice in ("quota set -N 1", "quota delete"), ("access grant guests w", "access revoke guests w"):
        expect(t, run(line + " /good"), 0)
        expect(t, run("undo -y /good"), USAGE, f"  pando {advice} /good\n")
    expect(t, run(f"undo -y --since {at} /good"), CONFLICT, "a quota or a role")
    t.eq([line["verb"] for line in lines(tool, "/good")], ["quota set", "set", None], "what a stranger may read")
    t.eq(tool.must("get", "/good"), "right", "the earlier command")


def test_a_line_says_what_its_id_means(t, tool, client):
    make(client, "/app", "/db", "/other", "/jobs", "/jobs/1", "/jobs/2", "/jobs/3")
    with tool.server.client() as other:
        other.must("delete", "/app/jobs/1")
        other.must("set", "/app/db", b"new")
        other.must("remove_recursive", "/app/jobs")
    listed = lines(tool, "/app/jobs")[:2]
    t.eq([line["deleted"] for line in listed], [3, 1], "the deletions on either side")
    t.eq([one["id"] for one in tool.server.api.get("/history/commands/app/jobs")["commands"][:2]],
         [line["id"] for line in listed], "over HTTP")
    for line in listed:
        tool.must("undo", "-y", line["id"])
    t.eq((tool.must("get", "/app/db"), tool.must("count", "/app/jobs")), ("new", "3\n"), "only those are undone")
    tool.must("delete", "/app/jobs/1", "/app/other")
    t.eq(lines(tool, "/app/jobs")[0]["text"], "delete: deleted 2 nodes in /app", "a command that wrote elsewhere")
    t.eq(tool.json("undo", "-y", "/app/jobs")["complete"], False, "a part of it")


def test_the_undo_of_a_restore(t, tool, client):
    at = make(client, "/back", "/db")
    client.must("set", "/back/db", b"new")
    advice = re.search(r"`pando (undo \S+-\S+)`", tool.must("restore", "--at", at, "/back"))[1]
    client.must("create", "/back/later")
    tool.must(*advice.split(), "-y")
    t.eq((tool.must("get", "/back/db"), tool.must("count", "/back")), ("new", "2\n"), "later work stays")


def test_a_large_undo_checks_first(t, tool, client):
    make(client, "/large", "/a", "/b")
    paths = ["/large/a/1", "/large/a/2", "/large/b/1"]
    for path in paths:
        client.must("create", path, b"x" * 600000)
    tool.must("delete", *paths)
    delete = newest(tool, "/large")
    tool.must("quota", "set", "-N", "5", "/large")
    tool.fails(REFUSED, "nothing was changed", "undo", "-y", delete)
    tool.must("quota", "delete", "/large")
    tool.must("acl", "set", "/large/b", "world:anyone:ra")
    tool.fails(NOT_ALLOWED, "nothing was changed", "undo", "-y", delete)
    t.eq(tool.must("count", "/large"), "2\n", "nothing is back")


def test_a_large_undo_is_killed(t, tool, client):
    def kill():
        started.get().kill()
        raise ConnectionResetError  # the request is not passed on

    started = queue.SimpleQueue()
    make(client, "/killed")
    values = {f"/killed/{i}": str(i).encode() * 600000 for i in range(4)}
    for path, value in values.items():
        client.must("create", path, value)
    for words in ["delete", "-r", "/killed"], ["mv", "--split", "/killed", "/elsewhere"]:
        expect(t, pando(tool.server, *words), 0)
        wrong = newest(tool, "/killed")
        # The first transaction is the trial.
        with Interloper(tool.server, kill, 3) as link:
            undo = subprocess.Popen([TOOL, "undo", "-y", wrong], env=environment(link), stdout=subprocess.DEVNULL,
                                    stderr=subprocess.DEVNULL)
            started.put(undo)
            undo.wait()
        t.eq(len(client.must("children", "/killed")), 1, "a part of it")
        expect(t, pando(tool.server, "undo", "-y", wrong), 0, "\nundone with")
        t.ok(all(client.must("get", path)[0] == value for path, value in values.items()), "the values")
        t.ok("elsewhere" not in client.must("children", "/"), "no second copy")


def test_a_number_that_was_meant_as_seconds(t, tool, client):
    at = make(client, "/young")
    client.must("set", "/young", b"wrong")
    for path in "/young", "/":
        tool.fails(USAGE, "write 1s", "undo", "-y", "--since", "1", path)
    tool.must("undo", "-y", "--since", str(int(at, 16)), "/young")
    t.eq(tool.must("get", "/young"), "v", "a zxid within its life")


def test_my_last_command(t, tool, client):
    make(client, "/mine", "/a", "/b")
    said = expect(t, tool.answering("y", "delete", "-r", "/mine"), 0)
    t.ok(f"`pando undo {newest(tool, '/mine')}`" in said, said)
    subprocess.run(["sh", "-c", '"$0" put /theirs v; true', TOOL], env=environment(tool.server), check=True)
    tool.fails(USAGE, "missing argument", "undo")
    expect(t, tool.answering("y", "undo", "-y"), USAGE, "missing argument")
    expect(t, tool.answering("y", "undo"), 0, "undone with 3 writes")
    t.ok(b"create   /mine/a" in tool.run("shell", data=b"delete /mine/a\nundo\n")[1], "in the shell")


def test_among_busy_applications(t, tool, client):
    rand, names = random.Random(1), [f"/host{i}" for i in range(50)]
    at = make(client, "/busy", "/db", "/rate", "/queue", "/names", *names)
    tool.must("--auth", "digest:ann:secret", "delete", "/busy/db")
    with tool.server.client() as other:
        other.must("set", "/busy/rate", b"wrong")
    for i in range(t.options.writes // 100):
        for k in range(20):
            for path in f"/busy/queue/{i}-{k}", "/busy/names/" + "".join(rand.choices("abcdefgh", k=9)):
                client.send("create", path, b"v")
                client.send("delete", path)
            client.send("set", "/busy" + rand.choice(names), b"beat")
        t.eq({client.recv().err for _ in range(100)}, {0}, "the writes")
    for _ in range(25):
        subprocess.run([TOOL, "lock", "--once-within", "0", "/busy/cron", "--", TOOL, "put", "/busy/report", "v"],
                       env=environment(tool.server), check=True, start_new_session=True)
    for words in ["history"], ["history", "/busy"], ["undo", "-y", "/busy"]:
        said = tool.run(*words)[1].decode()
        t.ok("delete: deleted /busy/db" in said and "changed /busy/rate" in said and "last-run" not in said and
             "23 more like it" in said and said.count(" by ") <= 20, said)
    t.eq([line["path"] for line in lines(tool, "--by", "digest:ann", "--since", "1d")], ["/busy/db"], "--by")
    t.eq(lines(tool, "--since", at)[-1]["path"], "/busy/db", "--since")
    t.eq([line["repeats"] for line in lines(tool, "-n", "10")], [0] * 10, "-n lists them one by one")


def test_the_end_of_a_long_line(t, tool, client):
    before = '{"name": "%s", "last": "old"}' % ("\u00e9" * 300)
    client.must("create", "/long-line", before.encode())
    zxid = client.call("set", "/long-line", before.replace("old", "new").encode()).zxid
    for words in ("log", "-v", "--from", hex(zxid - 1), "/long-line"), ("undo", "-n", hex(zxid)):
        shown = tool.answering("n", *words)[1]  # fails if a character is cut in two
        t.ok('"old"' in shown and '"new"' in shown, shown)


@pytest.mark.usefixtures("client")
def test_a_leased_key_that_was_set_again(t, tool, gateway):
    def put(value):
        body = json.dumps({"key": b64(b"/k"), "value": b64(value), "lease": 7})
        t.eq(gateway.request("POST", "/v3/kv/put", None, body).status, 200, "the put")

    pandotest.wait_until(lambda: gateway.status("/health") == 200, "the start")
    gateway.request("POST", "/v3/lease/grant", None, json.dumps({"ID": 7, "TTL": 86400}))
    put(b"first")
    tool.must("multi", data=b"set /etcd/k wrong\ncreate /beside v\n")
    wrong = newest(tool, "/beside")
    put(b"wrong, and more")
    tool.fails(CONFLICT, "in conflict", "undo", "-y", wrong)
    t.eq(tool.json("undo", "-y", "--skip-conflicts", wrong)["complete"], False, "the rest")
    tool.must("delete", "-f", "/etcd/k")
    delete = newest(tool, "/etcd/k")
    put(b"registered again")
    t.eq(tool.json("undo", "-y", delete)["complete"], True, "its owner has brought it back")


def test_a_delete_beyond_the_queue(t):
    rand, budget, count = random.Random(1), *(("1g", 9000) if t.options.full else ("128m", 2500))
    with t.server({"unsafeNoFsync": "yes", "memoryBudgetBytes": budget, "maxSessionTimeout": 600000}) as server, \
            server.client(timeout=600000) as client:
        values = {f"/big/{i}": rand.randbytes(3000) for i in range(count)}
        for path, value in {"/big": b"", **values}.items():
            client.must("create", path, value)
        filled = 0
        while t.options.full and client.call("create", f"/{filled}", bytes(500000)).err == 0:
            filled += 1
        for i in range(filled // 20):
            client.must("delete", f"/{i}")
        expect(t, pando(server, "history", "status"), 0)  # waits for the recorder
        expect(t, pando(server, "delete", "-r", "/big"), 0)
        status, said = pando(server, "undo", "-y", "/big")
        t.ok(status == 0 and all(client.must("get", path)[0] == value for path, value in values.items()), said[-500:])
