"""What a command says that it has stored or copied is there, whatever other clients do."""

import json
import random
import subprocess

import pytest

from command import TOOL, Tool, environment
from roles import SETTINGS
from zkwire import EPHEMERAL

pytestmark = pytest.mark.quick

CONFLICT, DENIED = 5, 7
ITEMS = 20000  # more than a pipe holds, and than a dump reads ahead
SUBJECT = "x509:CN=app,OU=Shop,O=Example:cdrwa"


def lines(text):
    return [json.loads(line) for line in text.splitlines()]


@pytest.fixture(scope="module")
def server(t):
    with t.server() as server:
        yield server


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_a_written_container_stays(t, tool):
    writes = [("set", "@", "kept"), ("set", "-v", "0", "@", "kept"), ("put", "@", "kept"), ("multi",),
              ("acl", "set", "@", "ip:127.0.0.1:cdrwa"), ("acl", "set", "-R", "@", "ip:127.0.0.1:cdrwa")]
    for i, words in enumerate(writes):
        path = f"/container{i}"
        tool.must("create", "-c", path, "old")
        tool.must(*(word.replace("@", path) for word in words), data=f"set {path} kept\n".encode())
        (node,) = lines(tool.must("dump", "-p", path))
        t.eq((node.get("container"), node["data"]), (None, "old" if words[0] == "acl" else "kept"), words)
    tool.must("create", "-c", "/container0/job")
    tool.must("acl", "set", "-R", "/container0", "ip:127.0.0.1:cdrwa")
    t.ok(lines(tool.must("dump", "/container0/job"))[0].get("container"), "-R leaves the containers below")
    tool.must("create", "-c", "/foreign", "old", "world:anyone:cdrw")
    for verb in "set", "put":
        tool.fails(DENIED, "making it persistent needs", verb, "/foreign", "new")
    t.eq(tool.must("get", "/foreign").strip(), "old", "a refused write changes nothing")


def test_acls_are_read_as_printed(t, tool):
    tool.must("create", "/subject", "", SUBJECT + ",world:anyone:cdrwa")
    shown = tool.must("acl", "get", "/subject")
    t.eq(shown.split(), [SUBJECT, "world:anyone:cdrwa"], "create")
    tool.must("create", "/same")
    tool.must("acl", "set", "/same", shown.strip())
    tool.must("load", "--as", "/loaded", data=tool.must("dump", "/subject").encode())
    t.eq([tool.must("acl", "get", path) for path in ("/same", "/loaded")], [shown] * 2, "acl set and load")
    tool.fails(2, "expected an ACL", "acl", "set", "/same", "x509:CN=app,world:anyone:r")


def test_new_parents_get_their_acls(t, tool):
    closed, readable = "ip:127.0.0.1:cdrwa", "ip:127.0.0.1:cdrwa,world:anyone:r"
    tool.must("create", "/apps", "", readable)
    tool.must("create", "/apps/shop", "", closed)
    dump = tool.must("dump", "/apps/shop").encode()
    tool.fails(0, "/new/deep was missing, and is more open", "load", "--as", "/new/deep/shop", data=dump)
    t.eq([tool.must("acl", "get", path).strip() for path in ("/new", "/new/deep")], ["world:anyone:cdrwa"] * 2, "load")
    tool.must("load", data=json.dumps({"path": "/apps/shop/p/a", "data": "", "acl": [closed]}).encode())
    t.eq(tool.must("acl", "get", "/apps/shop/p").strip(), closed, "a parent inherits")
    with t.server() as server:
        t.eq(Tool(t, server).run("import", tool.server.hosts, "/apps/shop")[0], 0, "the import")
        t.eq(Tool(t, server).must("acl", "get", "/apps").split(), readable.split(","), "import")


def dump_around(tool, meanwhile, options=("-p",)):
    """Runs a dump that cannot end before `meanwhile` has run, since nobody reads its output."""
    with subprocess.Popen([TOOL, "dump", *options, "/work"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          env=environment(tool.server)) as dump:
        first = dump.stdout.readline()
        meanwhile()
        return lines(first + dump.stdout.read()), dump.wait()


def test_a_dump_is_of_one_moment(t):
    for settings, status in ({}, 0), ({"history.enable": "false"}, CONFLICT):
        with t.server(settings) as server, server.client() as client:
            tool = Tool(t, server)
            paths = ["/work", "/work/done", "/work/new", *(f"/work/new/{i:05}" for i in range(ITEMS)), "/work/workers"]
            tool.must("load", data="".join(json.dumps({"path": path, "data": "x" * 200}) + "\n"
                                           for path in paths).encode())
            nodes, got = dump_around(tool, lambda: client.must("create", "/work/workers/a", b"", flags=EPHEMERAL))
            t.eq(([node["path"] for node in nodes], got), (paths, 0), "ephemeral nodes do not matter")
            nodes, got = dump_around(tool, lambda: [tool.must("mv", paths[-2], "/work/done/last"),
                                                    tool.must("set", "/work/workers", "later")])
            t.eq(got, status, f"the status with {settings}")
            t.ok(got != 0 or [node["path"] for node in nodes] == paths, "the item is where it was")
            t.eq(dump_around(tool, lambda: tool.must("set", "/work/workers", "again"), ["--allow-changes"])[1], 0,
                 "the status when changes are allowed")


def test_a_dump_is_the_same_beside_any_writes(t, tool):
    """Each dump, with its Stats, must equal one that was taken just before."""
    draw = random.Random(1)
    paths = ["/work"] + [f"/work/{i:02}" + leaf for i in range(60)
                         for leaf in ("", *(f"/{k}" for k in range(ITEMS // 60)))]
    tool.must("load", data="".join(json.dumps({"path": path, "data": "x" * 200}) + "\n" for path in paths).encode())
    with tool.server.client() as client:
        def write():
            for _ in range(1000):
                path = draw.choice(paths[1:])
                client.err(*draw.choice([("set", path, b"new"), ("delete", path), ("create", path, b"again"),
                                         ("create", path + "/below"), ("create", path + "0"),
                                         ("set_acl", path, [(31, "world", "anyone"), (1, "ip", "10.0.0.1")])]))
            client.err("remove_recursive", f"/work/{draw.randrange(30, 60)}")
        for _ in range(3):
            before = lines(tool.run("dump", "/work")[1])
            nodes, status = dump_around(tool, write, ())
            t.eq((status, len(nodes), [pair for pair in zip(nodes, before) if pair[0] != pair[1]][:1]),
                 (0, len(before), []), "the status, the count, and the first difference")


def test_a_dump_knows_which_accounts_exist(t):
    with t.server(SETTINGS) as server, server.client() as client:
        client.must("auth", "digest", b"root:secret")
        tool = Tool(t, server)
        for name in "ann", "bob":
            tool.must("--auth", "digest:root:secret", "user", "add", "-g", name)
        paths = ["/work", *(f"/work/{i:05}" for i in range(ITEMS)), "/work/z"]
        tool.must("load", data="".join(json.dumps({"path": path, "data": "x" * 200}) + "\n" for path in paths).encode())
        for path, name in ("/work/0", "ann"), ("/work/z/ann", "ann"), ("/work/z/bob", "bob"):
            client.must("create", path, b"", [(1, "world", "anyone"), (31, "user", name)])
        client.must("create", "/work/z/lock", b"", flags=EPHEMERAL)
        nodes, status = dump_around(tool, lambda: client.must("delete", "/work/z/ann"))
        t.eq((status, nodes[-2]["path"]), (0, "/work/z/ann"), "another node shows that its account exists")
        tool.must("--auth", "digest:root:secret", "user", "delete", "bob")
        nodes, status = dump_around(tool, lambda: client.must("set", "/work/z/bob", b"later"))
        t.eq((status, "cdrwa" in str(nodes[-1])), (CONFLICT, False), "a deleted account gets nothing back")
