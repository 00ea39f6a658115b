"""pando edit, find, du and help, get --decode and ls --sort."""

import gzip
import json
import os
import pathlib
import re
import shlex
import subprocess
import time
import zlib
from compression import zstd

import pytest

import bulk
import pandotest
from command import TOOL, Tool, environment

pytestmark = pytest.mark.quick

PANDO = shlex.quote(TOOL)


def editor(tool, script):
    """The environment for an editor that runs this script, with the file as $1."""
    drafts = pathlib.Path(tool.server.folder, "my drafts")
    drafts.mkdir(exist_ok=True)
    return {"VISUAL": "", "EDITOR": f"sh -c {shlex.quote(script)} editor", "TMPDIR": str(drafts)}


def take_drafts(tool):
    files = list(pathlib.Path(tool.server.folder, "my drafts").iterdir())
    texts = [file.read_text() for file in files]
    for file in files:
        file.unlink()
    return texts


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxSessionTimeout": 600000}) as server:
        yield server


@pytest.fixture(scope="module")
def client(server):
    with server.client(timeout=600000) as client:
        yield client


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_edit_saves_the_text(t, tool, client):
    client.must("create", "/a.json")
    for old, script, new in [(b"5432", 'sed -i s/2/3/ "$1"; echo >> "$1"', b"5433"),
                             (b"a\n", 'echo b >> "$1"', b"a\nb\n"), (b"a", ': > "$1"', b""),
                             (None, 'echo $(stat -c %a "$1") ${1##*.} > "$1"', b"600 json")]:
        client.must("set", "/a.json", old)
        t.eq(tool.must("edit", "/a.json", **editor(tool, script)), "/a.json was saved\n", "what it says")
        t.eq(client.must("get", "/a.json")[0], new, script)
    before = client.must("get", "/a.json")
    t.ok("was not saved" in tool.must("edit", "/a.json", **editor(tool, 'echo >> "$1"')), "it says so")
    t.eq(client.must("get", "/a.json"), before, "an unchanged text is not written")
    if not tool.server.real:
        tool.must("create", "-c", "/container")
        tool.must("edit", "/container", **editor(tool, 'echo x > "$1"'))
        t.ok("container" not in tool.must("dump", "-p", "/container").replace("/container", ""), "it is persistent")
        tool.must("keyspace", "create", "/keys")
        tool.must("create", "/keys/k=", "old")
        tool.must("edit", "/keys/k=", **editor(tool, 'echo new > "$1"'))
        t.eq(tool.must("get", "/keys/k="), "new", "a key")
        t.eq(tool.must("find", "/keys", "--name", "k"), "/keys/k=\n", "which is found without its =")
    t.eq(take_drafts(tool), [], "no file is left")


def test_edit_loses_nobodys_text(t, tool, client):
    for meanwhile, status, left in [(f"{PANDO} set /e theirs", 5, b"theirs"), (f"{PANDO} delete /e", 5, b""),
                                    (f"{PANDO} delete /e; {PANDO} create /e again", 5, b"again"),
                                    (f"{PANDO} acl set /e world:anyone:r", 7, b"old"), ("exit 1", 1, b"old")]:
        client.must("create", "/e", b"old")
        tool.fails(status, "your text is kept in", "edit", "/e", **editor(tool, f'echo mine > "$1"; {meanwhile}'))
        t.eq((tool.run("get", "/e")[1], take_drafts(tool)), (left, ["mine\n"]), meanwhile)
        client.call("delete", "/e")
    tool.fails(3, "no such node", "edit", "/e", **editor(tool, "true"))
    client.must("create", "/e", b"\xff\0")
    tool.fails(1, "not text", "edit", "/e", **editor(tool, "true"))


def test_find_applies_every_test(t, tool, client):
    nodes = {"": None, "/a.yml": b"x: 1\nhost: db1\n", "/b": bytes(2000) + b"\xffDB1", "/b/c.yml": b""}
    for path, data in nodes.items():
        client.must("create", "/f" + path, data)
    client.must("create", "/f/e", b"e", flags=1)
    owner = re.search(r"ephemeralOwner = (\w+)", tool.must("stat", "/f/e")).group(1)
    everything = "f a.yml b c.yml e"
    for options, names in {"": everything, "--name *.yml": "a.yml c.yml", "--name *.YML -i -d 1": "a.yml",
                           "--value ^host:.db[0-9]$": "a.yml", "--value db1 -i": "a.yml b", "--larger 1k": "b",
                           "--larger 0 --smaller 15": "e", "--newer 1d": everything, "--older 1d": "",
                           "--older 0": everything, "--newer 0": "", "--owner any": "e", f"--owner {owner}": "e",
                           "--owner 0x7654321": ""}.items():
        t.eq([os.path.basename(path) for path in tool.must("find", "/f", *options.split()).split()], names.split(),
             options)
    t.eq(tool.json("find", "/f", "--value", "^e")["data"], "e", "JSON")
    for option in "--name a/b", "--value (", "--older 7", "--larger big", "--owner me", "-d x":
        tool.fails(2, option + ": ", "find", *option.split())
    tool.fails(3, "no such node", "find", "/none")
    tool.must("acl", "set", "/f/b", "world:anyone:c")
    t.eq(tool.fails(7, "/f/b", "find", "/f", "--value", ".*"), b"/f\n/f/a.yml\n/f/e\n", "beside a closed node")
    t.eq(tool.fails(7, "/f/b", "find", "/f", "--older", "1d"), b"", "which is not taken for an old one")


def test_du_lists_the_largest_first(t, tool, client):
    sizes = {"/du": 1, "/du/a": 0, "/du/a/x": 5000, "/du/a/x/y": 7, "/du/b": 9000,
             **{f"/du/n{i}": i * 37 % 101 for i in range(100)}}
    for path, size in sizes.items():
        client.must("create", path, bytes(size))

    def line(top):
        paths = [path for path in sizes if (path + "/").startswith(top + "/")]
        data = sum(map(sizes.get, paths))
        parents = {path.rpartition("/")[0] for path in sizes}
        names = sum(len(path.rpartition("/")[2]) + 96 * (path in parents) for path in paths)
        return {"path": top, "nodes": len(paths), "bytes": data + len("".join(paths)), "dataBytes": data,
                "unreadable": 0, "memoryBytes": data + 128 * len(paths) + min(names, len("".join(paths)))}

    for depth, count in (0, 9), (1, 7), (2, 1000), (9, 1):
        lines = sorted((line(path) for path in sizes if path.count("/") <= depth + 1),
                       key=lambda one: (-one["memoryBytes"], one["path"]))
        found = tool.must("-o", "json", "du", "/du", f"-d{depth}", f"-n{count}")
        t.eq(list(map(json.loads, found.splitlines())), lines[:count], f"depth {depth}")
    for option in "-s", "-sh", "-hs":
        t.eq(tool.must("du", option, "/du"), tool.must("du", "-d0", "/du"), option)
    t.eq(tool.must("du", "-h"), tool.must("du", "--help"), "-h alone")
    tool.fails(2, "-s means", "du", "-sd1")
    t.ok(b"largest of 103 subtrees" in tool.run("du", "/du")[2], "what is left out")
    tool.must("acl", "set", "/du/a/x", "world:anyone:a")
    t.ok(b"/du/a  (incomplete)" in tool.fails(7, "/du/a/x", "du", "/du/a"), "what it could not read")
    tool.fails(3, "/nothing", "du", "/nothing")
    tool.fails(2, "-d x", "du", "-d", "x")


def test_help_leads_to_every_command(t, tool):
    overview = tool.must("--help")
    t.ok(len(overview.splitlines()) < 24 and max(map(len, overview.splitlines())) <= 80, "one screen:\n" + overview)
    t.eq({"setup", "doctor", "backup", "history"} - set(re.findall(r"^  (\w+)", overview.split("Groups:")[0], re.M)),
         set(), "the commands with which the guides begin")
    tool.fails(2, "find PATH --value", "grep", "x", "/")
    groups = "".join(tool.must("help", name) for name in re.search(r"Groups:(.*)See", overview, re.S).group(1).split())
    names = [command["name"] for command in tool.json("command-table")["commands"] if not command["shellOnly"]]
    for text in groups, tool.must("help", "all"):
        t.eq([name for name in names if not re.search(rf"^(  |usage: ){name}\b", text, re.M)], [], "not listed")
    for first, name in {name.split()[0]: name for name in names if " " in name}.items():
        t.ok(f"\n  {name} " in tool.must("help", first), "help " + first)
    t.ok("--keyring" in tool.must("help", "options"), "the global options")
    tool.fails(2, "unknown command", "help", "config", "nothing")


def test_du_agrees_with_the_server(t):
    def charged():
        client.must("sync", "/")
        return pandotest.metric(server, "zk_pando_memory_tree_bytes")

    charges, stem = {}, "/" + "p" * 100
    with t.server() as server, server.client() as client:
        for top, count, size, flags in ("/locks", 3000, 0, 0), ("/config", 10, 36000, 0), ("/members", 1000, 9, 1):
            before = charged()
            bulk.write(client, "create", [top, top + stem])
            bulk.write(client, "create", (f"{top}{stem}/{n}" for n in range(count)), bytes(size), flags=flags)
            charges[top] = charged() - before
        lines = subprocess.check_output([TOOL, "-o", "json", "du"], env=environment(server)).splitlines()[1:4]
    for line, (top, charge) in zip(map(json.loads, lines), charges.items(), strict=True):
        t.ok(line["path"] == top and abs(line["memoryBytes"] - charge) < charge / 100, f"{line}: {top} takes {charge}")


@pytest.mark.parametrize("directories", [
    pytest.param(1, id="du_holds_few_listings of 1"),
    pytest.param(200, id="du_holds_few_listings of 200"),
])
def test_du_holds_few_listings(t, directories):
    """The names take 40 MB. In one directory, they are more than the server sends at once."""
    parents = [f"/wide/{n}" for n in range(directories)]
    names = [f"{parent}/{n:0200}" for parent in parents for n in range(200000 // directories)]
    paths = ["/wide", *parents, *names, *(name + "/child" for name in names[::50])]
    with t.server({"maxReplyBytes": "8M", "maxSessionTimeout": 600000}) as server:
        with server.client(timeout=600000) as client:
            for batch in bulk.batches(paths, 300):
                bulk.write(client, "create", batch, b"")
        limit = [] if pandotest.sanitized(TOOL) else ["prlimit", "--data=30000000"]
        found = json.loads(subprocess.check_output([*limit, TOOL, "-o", "json", "du", "/wide", "-d0"],
                                                   env=environment(server)))
        t.eq((found["nodes"], found["bytes"]), (len(paths), len("".join(paths))), "each node counts once")
        t.eq(pandotest.metric(server, "zk_pando_child_index_bytes") > 0, directories == 1, "pages are a last resort")


def test_packed_values(t, tool, client):
    text = b'{"host":"db7","big":12345678901234567890,"none":[]}'
    packed = {"gzip": gzip.compress(text[:9]) + gzip.compress(text[9:]), "zlib": zlib.compress(text),
              "zstd": zstd.compress(text)}
    client.must("create", "/packed")
    for name, data in packed.items():
        broken = {"cut": data[:-1], "longer": data + b"more"}
        for suffix, value in {"": data, **broken}.items():
            client.must("create", f"/packed/{name}{suffix}", value)
        t.eq(tool.must("get", "--decode", "/packed/" + name),
             '{\n  "host": "db7",\n  "big": 12345678901234567890,\n  "none": []\n}\n', name)
        shown = tool.json("get", "--decode", "/packed/" + name)
        t.eq((shown["data"].encode(), shown["packing"]), (text, name), "as JSON")
        for suffix, value in broken.items():
            t.eq(tool.run("get", "--decode", f"/packed/{name}{suffix}")[:2], (0, value), name + suffix)
    t.eq(tool.must("find", "/packed", "--value", "^..host.*567890.*}$").split(),
         ["/packed/" + name for name in packed], "find")
    client.must("create", "/packed/text", b"x^ only looks like zlib")
    t.eq(tool.must("get", "--decode", "/packed/text"), "x^ only looks like zlib", "plain text")
    wide = b"[" + b"{}," * 1000000 + b"{}]"
    client.must("create", "/packed/wide", zstd.compress(wide))
    t.ok(tool.run("get", "--decode", "/packed/wide")[:2] == (0, wide), "too many values to indent")
    client.must("create", "/packed/bomb", zstd.compress(bytes(65 << 20)))
    t.eq(tool.fails(10, "more than 64 MiB", "get", "--decode", "/packed/bomb"), b"", "too large")
    tool.fails(10, "/packed/bomb", "find", "/packed", "--value", "host")


def test_sorted_listings(t, tool, client):
    client.must("create", "/sorted")
    for name, size in ("b", 1), ("c", 30), ("a", 2), ("c/d", 9):
        stat = client.must("create2", "/sorted/" + name, bytes(size))[1]
        t.eventually(lambda: time.time() * 1000 > stat.mtime + 1, "the clock to move on")
    for options, names in (("--sort size", "c a b"), ("--sort time", "a c b"), ("--sort size --limit 1", "c"),
                           ("--sort time --reverse --limit 2", "b c"), ("--sort size --at now", "c a b"),
                           ("--sort size -R --limit 2", "/sorted/c /sorted/c/d")):
        t.eq(tool.must("ls", *options.split(), "/sorted").split(), names.split(), options)
    tool.fails(2, "expected size or time", "ls", "--sort", "age", "/sorted")
