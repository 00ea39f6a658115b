"""pando undo: which changes it takes for the last changeset, its patterns, and its question. And hard cases of why."""

import base64
import json

import pytest

import command
import pandotest
import web
import zkwire
from interloper import Interloper

FAILED, USAGE, NO_NODE, CHANGED = 1, 2, 3, 5


def steps(tool, *words):
    return sorted((step["action"], step["path"]) for step in tool.json("undo", *words)["steps"])


@pytest.fixture(scope="module")
def port():
    return web.Port()


@pytest.fixture(scope="module")
def server(t, port):
    settings = {"unsafeNoFsync": "yes", "maxSessionTimeout": 600000, "etcdAddress": port.address,
                "enforceQuota": "true"}
    with t.server(settings) as server:
        yield server


@pytest.fixture(scope="module")
def client(server, port):
    with server.client(timeout=600000) as client:
        server.etcd = port
        pandotest.wait_until(lambda: port.status("/health") == 200, "the start")
        yield client


@pytest.fixture
def tool(t, server):
    return command.Tool(t, server)


def test_a_large_delete(t, tool, client):
    client.must("create", "/big", b"top")
    for first in range(0, 11000, 1000):
        client.must("multi", [("create", "/big/%d" % i, b"%d" % i) for i in range(first, first + 1000)])
    tool.must("delete", "-r", "/big")
    tool.fails(USAGE, "--yes", "undo", "/big")
    status, _, err = tool.run("undo", "--yes", "/big")
    t.eq(status, 0, err)
    t.eq((tool.must("count", "/big"), tool.must("get", "/big/10999")), ("11000\n", "10999"), "all are back")


def test_the_bounds_of_a_changeset(t, tool, client):
    for path in ("/app", "/app/a", "/app/b", "/app/c"):
        client.must("create", path, b"0")
    client.must("multi", [("set", "/app/a", b"1"), ("set", "/app/c", b"1")])
    client.must("multi", [("set", "/app/a", b"2"), ("delete", "/app/b")])
    with tool.server.client() as other:
        other.must("create", "/app/alive", b"", zkwire.OPEN_ACL, zkwire.EPHEMERAL)
        t.eq(steps(tool, "-y", "/app"), [("create", "/app/b"), ("set", "/app/a")], "only the second write of a node")
    t.eq(tool.must("get", "/app/a"), "1", "the value before it")
    t.eq(steps(tool, "-y", "/app"), [("delete", "/app/b"), ("set", "/app/a")], "the undo of the undo")
    t.eq(steps(tool, "-n", "/app/b", "/app/c"), [("create", "/app/b")], "one changeset for all paths")
    tool.fails(NO_NODE, "no recorded change", "undo", "/ap")
    tool.fails(USAGE, "/zookeeper", "undo", "/zookeeper/quota")


def test_a_namespace(t, tool, client):
    def call(verb, **fields):
        body = json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()})
        t.eq(tool.server.etcd.request("POST", "/v3/kv/" + verb, None, body).status, 200, verb)

    keys = ["/registry/pods/shop/a", "/registry/example.com/things/shop/b", "/registry/namespaces/shop"]
    for key in keys + ["/registry/pods/shopping/a"]:
        call("put", key=key, value="active")
    before = tool.json("history", "status")["newestZxid"]
    for key in keys + ["/registry/pods/shopping/a"]:
        call("put", key=key, value="terminating")
        call("deleterange", key=key)
    t.eq(steps(tool, "-n", "/etcd/registry/namespaces/shop"), [("create", "/etcd/registry/namespaces/shop=")], "a key")
    done = tool.json("undo", "-y", "--since", str(before), "/etcd/registry/*/shop", "/etcd/registry/*/*/shop")
    t.eq(done["transactions"], 1, "all at once")
    t.eq([tool.must("get", "/etcd%s=" % key) for key in keys], ["active"] * 3, "the values before the first change")
    tool.fails(NO_NODE, "no such node", "get", "/etcd/registry/pods/shopping/a=")


def test_many_matches(t, tool, client):
    paths = ["/many/%s%d" % (letter, i) for letter in "ab" for i in range(250)]
    client.must("multi", [("create", path, b"") for path in ["/many"] + paths])
    client.must("multi", [("delete", path) for path in paths])
    t.eq(steps(tool, "-y", "/many/a*"), sorted(("create", path) for path in paths[:250]), "only those that match")


def test_half_of_a_move(t, tool, client):
    tool.must("create", "-p", "/m/a/x", "v")
    tool.must("quota", "set", "-N", "20", "/m/a")
    command.expect(t, command.pando("-s", tool.server.hosts, "mv", "-f", "/m/a", "/m/b"), 0, "quota")
    tool.must("undo", "-y", "/m/b")
    t.eq((client.must("children", "/m"), tool.must("get", "/m/a/x")), (["a"], "v"), "both halves")
    tool.must("quota", "delete", "/m/a")
    tool.must("cp", "/m/a/x", "/copy")
    t.eq(steps(tool, "-y", "/copy"), [("delete", "/copy")], "a copy is no move")
    old, new = ({"key": base64.b64encode(key).decode()} for key in (b"/old", b"/new"))
    for requests in [{"requestPut": old}], [{"requestPut": new}, {"requestDeleteRange": old}]:
        t.eq(tool.server.etcd.request("POST", "/v3/kv/txn", None, json.dumps({"success": requests})).status, 200, "txn")
    t.ok(b"/etcd/old=" in tool.fails(USAGE, "would delete nodes", "undo", "-y", "/etcd/new"), "the other half")


def test_half_of_a_resumed_move(t, tool, client):
    """The first run makes the whole copy, and the second only deletes."""
    paths = ["/r/a/%01000d" % i for i in range(150)]
    client.must("multi", [("create", path, b"v") for path in ["/r", "/r/a", *paths, *(path + "/x" for path in paths)]])
    with Interloper(tool.server, lambda: client.must("create", paths[-1] + "/x/late"), 1, "multi") as link:
        command.expect(t, command.pando(link, "mv", "--split", "/r/a", "/r/b"), CHANGED, "/r/b is whole")
    client.must("delete", paths[-1] + "/x/late")
    tool.run("mv", "--resume", "/r/a", "/r/b")
    t.eq(client.must("children", "/r"), ["b"], "it has moved")
    t.eq(tool.run("undo", "-y", "/r/b")[0], 0, "both runs are one command")
    t.eq((client.must("children", "/r"), tool.must("count", "/r/a")), (["a"], "300\n"), "as before")


def test_names_that_look_like_patterns(t, tool, client):
    client.must("multi", [("create", path, b"") for path in ("/odd", "/odd/a[1]", "/odd/a1")])
    t.eq(steps(tool, "-n", "/odd/a[1]"), [("delete", "/odd/a[1]")], "an existing name is no pattern")
    t.eq(steps(tool, "-n", "/odd/a[12]"), [("delete", "/odd/a1")], "another is")
    t.ok(b"/typo matches no node" in tool.run("undo", "-n", "/odd", "/typo")[2], "a mistyped path among others")


def test_the_rest_of_an_undo(t, tool, client):
    client.must("create", "/rest")
    for i in range(4):
        client.must("create", "/rest/%d" % i, b"x" * 600000)
    tool.run("quota", "set", "-B", "1300000", "/rest")
    tool.must("delete", *("/rest/%d" % i for i in range(4)))
    advice = tool.run("undo", "-y", "/rest")[2].decode().rpartition("`pando undo ")[2].split("`")[:1]
    tool.must("quota", "delete", "/rest")
    client.must("create", "/rest/colleague")
    t.eq(tool.run("undo", "-y", *advice)[0], 0, advice)
    t.eq(sorted(client.must("children", "/rest")), ["0", "1", "2", "3", "colleague"], "others' writes stay")


def test_the_question(t, tool, client):
    tool.must("create", "/asked", "old")
    tool.must("set", "/asked", "new")
    command.expect(t, tool.answering("n", "undo", "/asked"), FAILED, "set      /asked", "not confirmed")
    t.eq(tool.must("get", "/asked"), "new", "after no")
    result = tool.answering("y", "undo", "/asked", meanwhile=lambda: client.must("set", "/asked", b"newer"))
    command.expect(t, result, CHANGED, "written meanwhile")
    command.expect(t, tool.answering("y", "undo", "/asked", choice="2"), 0, "undone with 1 write")
    t.eq(tool.must("get", "/asked"), "new", "after yes")


def test_why_after_many_requeues(t, tool, client):
    def join(number, name):
        return "create", "/vote/x-lock-%010d" % number, name, zkwire.OPEN_ACL, zkwire.EPHEMERAL
    client.must("multi", [("create", "/vote", b""), join(0, b"ann"), join(1, b"bob")])
    tool.must("--auth", "digest:carol:secret", "set", join(0, b"")[1], "__REVOKE__")  # as revoke does
    client.must("delete", join(0, b"")[1])
    for first in range(2, 5502, 100):
        joins = [join(number, b"standby") for number in range(first, first + 100)]
        client.must("multi", joins)
        client.must("multi", [("delete", one[1]) for one in joins])
    tenures = tool.json("why", "/vote")["tenures"]
    t.eq([(one["id"], one["state"]) for one in tenures], [("ann", "ended"), ("bob", "holding")], "the last failover")
    t.ok(tenures[0]["ended"]["text"].startswith("revoked"), tenures[0]["ended"])
    t.ok("carol" in tenures[0]["revoked"]["text"] and "carol" in tool.must("why", "/vote"), "who revoked it")


def test_why_after_two_lives_in_one_transaction(t, tool, client):
    again = [("set", "/twice", b"x"), ("delete", "/twice"), ("create", "/twice", b"")]
    for operations in (again[2:] + again, again):
        client.must("multi", operations)
        story = tool.json("why", "/twice")
        t.ok(story["changed"] is None and story["deletedBefore"] is not None, story)
