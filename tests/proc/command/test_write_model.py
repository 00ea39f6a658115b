"""Random writes to an awkward tree, through every interface. Each must keep these properties:

1. Nothing changes that it did not name, also after the locks have been released.
2. Nobody can read more than before, and no secret becomes clear or unreadable, unless it asked for that.
3. Success means that all of it was done, and that what it printed is true. A refusal means that nothing was.
4. It is not refused if it is ordinary.
5. It has the same result through every interface.

The differences that the manual documents:
- Only a recursive delete spares the contenders of ZooKeeper's locks, so nothing else here names one.
- cp warns that the copy of a secret does not decrypt, and load that it keeps no timestamps or ephemeral nodes.
- A change of a layer adds a record to its configuration's history, and a keyspace makes and removes directories.
- The status of a script is that of its last line, so a script has one write, unless its first line cannot be parsed.
"""

import dataclasses
import json
import pathlib
import random
import re
import shlex

import pytest

import command_table
import roles
from awkward_tree import CONTENDERS, OLDEST_LEVEL, PASSWORD, World, differences, leaks, within
from command import expect, pando
from cycles import END_WORKER
from variants import Variant

OPTIONS = {
    "seed": 1,
    "full": False,  # try every interface, instead of a few at random
}
VARIANTS = [
    Variant("plain"),
    Variant("full", pytest.mark.long, seed=2, full=True),
]

LAYER, SECRET, HISTORY = "/config/layers/shop", "/shop/vault/password", "/config/history"


@dataclasses.dataclass
class Write:
    """`line` is a command, in which EARLY stands for that zxid, SOURCE for another server and FILE for `text`."""
    line: str
    named: list  # the subtrees that may change; with a final $, that node alone
    done: dict = dataclasses.field(default_factory=dict)  # after a success: by path, a part of its data, or None
    ordinary: bool = True
    allows: tuple = ()  # kinds of leak, and "unlocked"
    text: str = ""
    prepare: tuple = ()  # lines to run before
    op: dict = None  # as an operation of /v1/txn; it is then also tried in a multi
    http: tuple = None  # a method, a target and a body
    is_global: bool = False  # it changes the server's own nodes, as the super user
    needs_signal: bool = False  # to end, which also ends a script
    level: int = OLDEST_LEVEL  # the feature version that such a write needs


# ---- Operations ----

def sets(rng):
    value = "v%d" % rng.randrange(1000)
    for path in ("/shop/plain", "/shop/ttl", "/shop/locks/job", "/shop/locks", "/shop/private/note", "/shop/dropbox",
                 "/shop/limited/item", "/keys/app/k=", "/shop/missing", SECRET, LAYER):
        data = "password=" + value if path == LAYER else value
        for plain in (False, True) if path in (SECRET, LAYER) else (False,):
            fine, option = plain or path not in (SECRET, LAYER), " --plaintext" * plain
            common = {"named": [path + "$"], "done": {path: data}, "allows": ("clear",) * plain}
            yield Write(f"set{option} {path} {data}", **common, ordinary=fine and "missing" not in path,
                        op={"op": "set", "path": path, "data": data, **({"plaintext": True} if plain else {})},
                        http=("PUT", f"/nodes{path}" + "?plaintext" * plain, data) if "missing" not in path else None)
            yield Write(f"put{option} {path} {data}", **common, ordinary=fine)
            if path not in ("/shop/dropbox", "/shop/missing", SECRET):
                yield Write(f"edit{option} {path}", **common, ordinary=fine, text=data)
    kept = PASSWORD + "port=" + value
    yield Write(f"set -f FILE {LAYER}", [LAYER], {LAYER: kept}, text=kept, http=("PUT", "/nodes" + LAYER, kept),
                op={"op": "set", "path": LAYER, "data": kept})
    yield Write("set -v 7 /shop/locks/job v", [], ordinary=False, http=("PUT", "/nodes/shop/locks/job?version=7", "v"),
                op={"op": "set", "path": "/shop/locks/job", "data": "v", "version": 7})
    yield Write(f"set --encrypt -f FILE {SECRET}", [SECRET], {SECRET: ":two:"}, text=value)


def creates_and_deletes(rng):
    name = "n%d" % rng.randrange(1000)
    for parent in "/shop", "/shop/private", "/shop/limited", "/shop/private/deep":
        path = f"{parent}/{name}"
        yield Write(f"create -p {path} v", [path, parent + "$"], {path: "v"},
                    op={"op": "create", "path": path, "data": "v", "parents": True},
                    http=("PUT", f"/nodes{path}?create&parents", "v"))
    for path in "/shop/plain", "/shop/dir", SECRET, "/shop/ttl":
        yield Write(f"delete {path}", [path], {path: None}, path != "/shop/dir", op={"op": "delete", "path": path},
                    http=("DELETE", "/nodes" + path, None))
    for path in "/shop/dir", "/shop/vault", "/shop/private", "/shop/locks", "/billing":
        yield Write(f"delete -r {path}", [path], {path: None}, not any(within(one, [path]) for one in CONTENDERS),
                    op={"op": "delete", "path": path, "recursive": True},
                    http=("DELETE", f"/nodes{path}?recursive", None))
    for test in "--empty", "--name plain", "--idle 1ms":
        yield Write(f"find /shop/dir {test} --delete -y", ["/shop/dir"], {"/shop/dir": ""})
    yield Write("find /shop -d 1 --name plain --delete -y", ["/shop/plain"], {"/shop/plain": None})
    yield Write("find /shop/dir --delete", [], ordinary=False)
    yield Write("delete -rf /billing", ["/billing"], {"/billing": None}, allows=("unlocked",),
                op={"op": "delete", "path": "/billing", "recursive": True},
                http=("DELETE", "/nodes/billing?recursive&protect=false", None))


def copies(rng):
    to = "/shop/n%d" % rng.randrange(1000)
    for path, leaf in {"/shop/dir": "/leaf", "/shop/private": "/note", "/shop/vault": "/password",
                       "/shop/limited": "/item", "/shop/locks": "/job"}.items():
        yield Write(f"cp -r {path} {to}", [to], {to + leaf: ""}, allows=("unreadable",))
        quota = {f"/zookeeper/quota{to}/zookeeper_limits": "count=100"} if "limited" in path else {}
        yield Write(f"mv {path} {to}", [path, to, "/zookeeper/quota"], {path: None, to + leaf: "", **quota},
                    path in ("/shop/dir", "/shop/private"))
    yield Write(f"key rebind --from /shop/vault {to}", [to], {to + "/password": ":two:"},
                prepare=[f"cp -r /shop/vault {to}"])
    yield Write("key rotate /shop/vault", [SECRET], {SECRET: ":two:"})


def loads(rng):
    def dump(*nodes):
        return "".join(json.dumps(node) + "\n" for node in nodes)
    value = "v%d" % rng.randrange(1000)
    for path in "/shop/plain", "/shop/locks/job", SECRET, LAYER:
        data = "password=" + value
        yield Write("load --replace FILE", [path + "$"], {path: data}, path not in (SECRET, LAYER),
                    text=dump({"path": path, "data": data}))
    closed = {"path": "/apps/billing", "data": value, "acl": ["digest:ann:%s:cdrwa" % roles.ANN_HASH]}
    yield Write("load FILE", ["/apps"], {"/apps/billing": value, "/apps": "world"}, text=dump(closed))
    yield Write("load FILE", ["/new"], {"/new": ""}, False, text="")
    yield Write("import SOURCE /imported", ["/imported"], {"/imported": "new"})
    yield Write("import --replace --delete SOURCE /shop/dir", ["/shop/dir"], {"/shop/dir/leaf": None})
    yield Write("import --replace SOURCE /shop/vault", ["/shop/vault"], {SECRET: "new"}, False)


def restores(_):
    for path, done, fine in (("/shop/plain", {"/shop/plain": "old"}, True), ("/keys/app", {}, False),
                             ("/shop/private", {"/shop/private/note": "old", "/shop/private/gone": "gone"}, False),
                             ("/keys/app/gone=", {"/keys/app/gone=": "gone"}, True)):
        for option in "", "skip-conflicts", "reopen":
            yield Write(f"restore {option and '--' + option} --at EARLY {path}", [path], done, fine or bool(option),
                        ("opened",) * (option == "reopen"),
                        http=("POST", f"/history/restore{path}?at=EARLY{option and '&' + option}", None))
    yield Write("undo -y --since EARLY /shop/plain", ["/shop/plain"], {"/shop/plain": "old"})
    yield Write("undo -y --since EARLY /keys/app/gone=", ["/keys/app/gone="], {"/keys/app/gone=": "gone"})
    yield Write("undo -y --since EARLY /shop/private", ["/shop/private"], {"/shop/private": "world"},
                allows=("opened",))


def configurations(rng):
    value, named = "v%d" % rng.randrange(1000), [LAYER, HISTORY]
    for key, option in ("port", ""), ("password", ""), ("password", " --plaintext"):
        common = {"named": named, "done": {LAYER: f"{key}={value}"}, "ordinary": key == "port" or bool(option),
                  "allows": ("clear",) * bool(option)}
        yield Write(f"config set{option} shop {key}={value}", **common)
        yield Write(f"config import{option} --layer shop -f properties FILE", **common, text=f"{key}={value}")
    yield Write("config unset shop password", named, {LAYER: "port=2"})
    yield Write("config rollback 3", ["/config/layers/billing", HISTORY], {"/config/layers/billing": "rate=1"})
    yield Write("config rollback 2", named, {LAYER: "port=1"}, False)
    yield Write("config rollback -a shop 2", named, {LAYER: "port=1"})
    yield Write("config rollback --all 2", ["/config"], {LAYER: "port=1", "/config/layers/billing": "rate=1"})
    yield Write("config prune --keep 1", [HISTORY], {HISTORY + "/change-0000000000": None})
    yield Write("config protect", [HISTORY])


def others(_):
    for path in "/shop/plain", "/shop/locks/job":
        yield Write(f"acl set {path} auth::cdrwa", [path + "$"], {path: "digest"},
                    http=("PUT", f"/nodes{path}?acl", {"acl": ["auth::cdrwa"]}))
    yield Write("barrier set /shop/door", ["/shop/door"], {"/shop/door": ""})
    yield Write("barrier lift /shop/gate", ["/shop/gate"], {"/shop/gate": None})
    yield Write("queue put /shop/queue job", ["/shop/queue"], {"/shop/queue": ""})
    yield Write("queue take /shop/queue", ["/shop/queue"], prepare=["queue put /shop/queue job"])
    yield Write("revoke /shop/dir", [], ordinary=False)
    for words in "lock PATH", "elect PATH", "semaphore PATH 2", "barrier join PATH 1", "service register PATH web 80":
        yield Write(words.replace("PATH", "/shop/run") + " -- true", ["/shop/run", "/shop/run.last-run"])
    yield Write("shards /shop/run 1 -- sh -c " + END_WORKER, ["/shop/run"], needs_signal=True)
    yield Write("quota set -n 5 /billing", ["/zookeeper/quota/billing"], {"/zookeeper/quota/billing": ""})
    yield Write("quota delete /shop/limited", ["/zookeeper/quota/shop"],
                {"/zookeeper/quota/shop/limited/zookeeper_limits": None})


def administration(_):
    def own(line, *named, **more):
        return Write(line, ["/zookeeper/access", "/zookeeper/accounts", *named], is_global=True, **more)
    role, bob = ["access grant readers r /billing", "access bind readers ip:10.0.0.1"], ["user add --generate bob"]
    for words in "grant readers w /shop", "bind readers ip:10.0.0.2", "limit readers sessions 5", "mode dry-run":
        yield own("access " + words, done={"/zookeeper/access": words.split()[-1]}, prepare=role)
    for words in "revoke readers r /billing", "unbind readers ip:10.0.0.1", "delete readers":
        yield own("access " + words, prepare=role)
    yield own("access load FILE", text="mode off\n")
    yield own("access close --force", "/$")
    yield own(bob[0], done={"/zookeeper/accounts": "bob"})
    digest = "bob digest:old:" + roles.ANN_HASH
    for line in ("user passwd --generate bob", "user delete bob", "user mode required", "token new bob ci",
                 "user map " + digest):
        yield own(line, prepare=bob)
    yield own("user unmap " + digest, prepare=[*bob, "user map " + digest])
    yield own("token import bob ci", prepare=bob, text="5d2e7b1f-8c63-4a4a-8f94-36e1d8b2c7a5\n")
    yield own("token revoke bob ci", prepare=[*bob, "token new bob ci"])
    yield own("admin add bob", done={"/zookeeper/access": "administrators"}, prepare=bob, level=12)
    yield own("admin remove bob", prepare=[*bob, "admin add bob"], level=12)
    team = ["/mail"]
    yield own("team add mail", *team)
    yield own("team delete mail", *team, prepare=["team add mail"])
    yield own("keyspace create /more", "/more", "/zookeeper/keyspaces", done={"/more": ""})
    yield own("keyspace close /keys --acl digest:ann:%s:cdrwa" % roles.ANN_HASH, "/keys", done={"/keys": "digest"})
    yield own("keyspace import /more FILE", "/more", "/zookeeper/keyspaces", done={"/more/k=": "v"},
              text='{"header":{"revision":1},"kvs":[{"key":"L2s=","value":"dg=="}],"count":1}')
    yield own("history purge /shop/plain", "/zookeeper/purges")


FAMILIES = [sets, creates_and_deletes, copies, loads, restores, configurations, others, administration]


# ---- Interfaces: each returns whether the write succeeded, what it said, and any version that it printed ----

def command(world, write, line):
    status, said = world.run(shlex.split(line), write.text.encode(), roles.ROOT if write.is_global else roles.ANN,
                             VISUAL="cp FILE")
    return status == 0, said, None


def script(world, write, line, first="cd /"):
    pathlib.Path(world.server.folder, "script").write_text(f"{first}\n{line}\n", encoding="utf-8")
    return command(world, write, "shell script")


def broken_script(world, write, line):
    """Its first line might have saved what the second overwrites."""
    return script(world, write, line, world.rng.choice(["create /saved x #moved", "cd /missing", "create '/saved"]))


def multi(world, write, line, condition=""):
    status, said = world.run(["-o", "json", "multi"], f"{condition}{line}\n".encode())
    version = re.search(r'"version":(\d+)', said) if status == 0 and write.op["op"] == "set" else None
    return status == 0, said, version and int(version[1])


def multi_if(world, write, line):
    return multi(world, write, line, "if exists %s\n" % guarded_path(write))


def guarded_path(write):
    return write.op["path"] if write.op.get("recursive") else "/billing"


def answer_of(reply, stat):
    return reply.status < 400, str(reply.json), stat["version"] if reply.status < 400 and stat else None


def http(world, write, _):
    method, target, body = write.http
    reply = world.api.begin(method, target.replace("EARLY", str(world.early)),
                            body.encode() if isinstance(body, str) else body).reply()
    return answer_of(reply, method == "PUT" and reply.json.get("stat"))


def txn(world, write, _, conditions=None):
    reply = world.api.post("/txn" + "?protect=false" * ("unlocked" in write.allows),
                           {**({"if": conditions} if conditions else {}), "ops": [write.op]})
    return answer_of(reply, reply.json.get("results", [{}])[0].get("stat"))


def txn_if(world, write, line):
    return txn(world, write, line, [{"path": guarded_path(write), "exists": True}])


def interfaces_of(write):
    if write.needs_signal:
        return [command]
    return [command, script, *[http] * bool(write.http), *[multi, multi_if, txn, txn_if] * bool(write.op)]


# ---- The verdict ----

def is_named(write, path):
    return path + "$" in write.named or within(path, write.named)


def check_result(t, write, nodes, what):
    for path, part in write.done.items():
        node = nodes.get(path)
        t.ok(node is None if part is None else node is not None and part in node.data.decode() + str(node.acl),
             f"3: {what}: it succeeded, but {path} is {node}")


def try_write(t, world, write, interface):
    """Checks the first four properties. Returns what the interfaces must agree on."""
    world.build()
    pathlib.Path(world.server.folder, "FILE").write_text(write.text, encoding="utf-8")
    for line in write.prepare:
        t.eq(command(world, write, line)[0], True, line)
    before = world.snapshot() if write.prepare else world.before
    line = write.line.replace("EARLY", str(world.early)).replace("SOURCE", "--plain-source " + world.source)
    succeeded, said, version = interface(world, write, line)
    after, what = world.snapshot(), f"`{write.line}` by {interface.__name__}"
    changed = differences(before, after)
    t.eq([path for path in changed if not is_named(write, path)], [], f"1: {what}: changes that it did not name")
    t.ok("unlocked" in write.allows or all(path in after for path in CONTENDERS), f"1: {what}: it broke a lock")
    t.eq([leak for leak in leaks(before, after) if leak[0] not in write.allows], [], f"2: {what}")
    if interface is broken_script or not succeeded:
        t.eq((succeeded, changed), (False, []), f"3: {what}: it had to change nothing, and said {said!r}")
        t.ok(interface is broken_script or not write.ordinary, f"4: {what}: refused: {said}")
    else:
        check_result(t, write, after, what)
        t.ok(version is None or version == after[next(iter(write.done))].version, f"3: {what}: version {version}")
        if any(within(path, ["/shop/locks"]) for path in changed):
            check_result(t, write, world.release_locks(), what + ", once the locks are free")
    return succeeded, [(path, after.get(path)) for path in changed] if write.op or write.http else None


@pytest.fixture(scope="module")
def source(t):
    with t.server() as source:
        for path in "/imported", "/shop/dir", SECRET:
            expect(t, pando(source, "create", "-p", path, "new"), 0)
        yield source


def test_no_command_is_left_out(t):
    lines = "".join(f"pando {write.line}\n" for family in FAMILIES for write in family(random.Random(0)))
    t.eq({row.name for row in command_table.left_out(lines, having=["writes"])}, {"multi", "shell"},
         "writing commands in no family, since they are interfaces")


@pytest.mark.parametrize("family", FAMILIES)
def test_family_keeps_the_properties(t, family, source):
    rng = random.Random(f"{t.options.seed} {family.__name__}")

    def new_world(level=OLDEST_LEVEL):
        world = World(t, level)
        world.rng, world.source = rng, source.hosts
        return world

    with new_world() as world:
        for write in family(rng):
            interfaces = interfaces_of(write)
            if not t.options.full:
                interfaces = rng.sample(interfaces, (len(interfaces) + 2) // 2)
            if write.is_global:
                with new_world(write.level) as own:
                    try_write(t, own, write, rng.choice(interfaces))
                continue
            results = {interface.__name__: try_write(t, world, write, interface) for interface in interfaces}
            t.ok(all(result == results[interfaces[0].__name__] for result in results.values()),
                 f"5: `{write.line}`: the interfaces differ: {results}")
            if write.ordinary and rng.random() < 0.1:
                try_write(t, world, write, broken_script)
