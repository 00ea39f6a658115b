"""Runs each writing command of undo_commands.txt on one of two equal servers, and undoes it. Either that is refused and
changes nothing, or no client can tell the two apart, but for the exceptions in pando-history(1)."""

import contextlib
import json
import os
import pathlib
import random
import re
import subprocess

import pytest

import command_table
import consul_cluster
import pandotest
import roles
import web
import zkwire
from command import PATIENCE, TOOL, environment, expect
from consul_cluster import b64
from variants import Variant

HERE = pathlib.Path(__file__).resolve().parent

OPTIONS = {"full": False}  # with nearly full trees, and also without a writer
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.slow, pytest.mark.no_asan),
    Variant("full", pytest.mark.long, full=True),
]

USAGE, CONFLICT = 2, 5
TOKEN = "4c1d6a0e-7b52-4f39-9e83-25d0c7a1b6f4"
WORLD = f"""set -e
pando shell <<END
set /app/db primary
create /app/closed v ip:127.0.0.1:cdrwa
create -t 1d /app/ttl v
create -c /app/box
create /app/box/x v
create /app/ids
create -p -s /app/jobs/job- one
create -s /app/jobs/job- two
create -s /app/jobs/job- three
delete /app/jobs/job-0000000002
create -p /drafts/app/db draft
set /drafts/app/db final
create -p /live/lock
create /beat 0
barrier set /gate
queue put /queue one two
config set application rate=1 host=a
config set application rate=2
config set mail port=25
acl set /config/layers/mail ip:127.0.0.1:cdrwa
acl set -R /config/history world:anyone:cdrwa
keyspace create /spare
team add shop
user add --generate spare
user add --generate boss
admin add boss
user map shop digest:$(pando acl id old:secret)
create /shop/cart v
quota set -n 100 /shop
access grant readers r /app
access bind readers ip:10.0.0.2
END
echo password | pando user passwd shop; echo {TOKEN} | pando token import shop ci
pando key new --name old ring; pando key new --name new ring; pando key use old ring
pando create -p /secrets/db; echo secret | pando set --encrypt /secrets/db; pando cp -r /secrets /copied
"""
PROBES = """pando config render -a mail -p prod; pando get --decrypt /secrets/db; pando access list; pando quota get
pando user list | grep -v deleted; pando lock -w 0 /app/ids -- echo locked"""
LOGINS = f"for who in shop:password token:{TOKEN}; do pando --auth digest:$who whoami; done"


def read_table():
    sections = {}
    for line in (HERE / "undo_commands.txt").read_text().splitlines():
        if line.startswith("["):
            lines = sections[line.strip("[]").split(",")[0]] = []
        elif line and not line.startswith("#"):
            lines.append(line)
    return sections


class World:
    def __init__(self, t, stack):
        gateway, consul = web.Port(), consul_cluster.Client()
        self.t, self.gateway, self.consul = t, gateway, consul
        self.server = stack.enter_context(t.server({
            **roles.SETTINGS, "unsafeNoFsync": "yes", "extendedTypesEnabled": "true", "etcdAddress": gateway.address,
            "consulAddress": consul.address, "memoryBudgetBytes": "1g", "znode.container.checkIntervalMs": 3600000}))
        pandotest.wait_until(lambda: consul.serves() and gateway.status("/health") == 200, "the start")
        self.client = stack.enter_context(self.server.client(timeout=600000))
        self.client.must("auth", "digest", b"root:secret")
        if t.options.full:
            self.fill()
        self.early = self.client.call("multi", [("create", "/app", b"top"), ("create", "/app/db", b"early")]).zxid
        self.etcd("lease/grant", ID=7, TTL=86400)
        for key, lease in (b"/app/dir/a", 0), (b"/app/dir/deep/b", 0), (b"/app/leased", 7):
            self.etcd("kv/put", key=b64(key), value=b64(b"v"), lease=lease)
        consul.put("app/flagged", b"v", flags=42)
        status, said = self.sh(WORLD + PROBES)
        assert status == 0, said

    def fill(self):
        """Fills the tree until it refuses to grow, and then frees a twentieth."""
        self.client.must("create", "/ballast")
        value, count = random.Random(1).randbytes(500000), 0
        while self.client.call("create", f"/ballast/{count}", value).err == 0:
            count += 1
        self.t.ok(count > 500, f"the tree took {count} values")
        for i in range(count // 20):
            self.client.must("delete", f"/ballast/{i}")
        pandotest.wait_until(lambda: self.client.call("create", "/ballast/last", value).err == 0, "free memory")

    def etcd(self, verb, **fields):
        return self.gateway.request("POST", "/v3/" + verb, None, json.dumps(fields)).json

    def sh(self, script):
        done = subprocess.run(
            ["sh", "-c", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            cwd=self.server.folder, timeout=PATIENCE, check=False,
            env=environment(self.server, PANDO_AUTH=roles.ROOT, PANDO_KEYRING="ring", EARLY=hex(self.early),
                            PATH=os.path.dirname(TOOL) + os.pathsep + os.environ["PATH"]))
        return done.returncode, done.stdout

    def newest_id(self):
        return json.loads(self.sh("pando -o json history -n 1")[1].splitlines()[0])["id"]

    def read(self, path="/"):
        """{path: (data, ACL, Stat)}, as ZooKeeper's protocol shows them."""
        for request in "get", "get_acl", "children":
            self.client.send(request, path)
        (data, stat), (acl, _), names = (self.client.recv().value for _ in range(3))
        nodes = {path: (data, acl, stat)}
        for name in set(names) - {"ballast"}:
            nodes.update(self.read(path.rstrip("/") + "/" + name))
        return nodes

    def work(self):
        """An application registers, and draws an id."""
        self.client.call("create", "/live/lock/lock-0000000000", b"", zkwire.OPEN_ACL, zkwire.EPHEMERAL)
        drawn = self.client.must("create", "/app/ids/id-", b"", zkwire.OPEN_ACL, zkwire.SEQUENTIAL)
        self.client.must("delete", drawn)
        return drawn

    def view(self, probes):
        """What must be equal in both worlds. Ciphertexts and salts are random, so the probes stand for them."""
        tops = set(self.client.must("children", "/")) - {"ballast", "zookeeper"}
        dump = self.sh("pando shell <<END\n%sEND" % "".join(f"dump /{top}\n" for top in tops))[1]
        seen = {}
        for node in (json.loads(line) for line in dump.splitlines() if line.startswith('{"path"')):
            if not re.match("/config/history/|/secrets/|/copied/", node["path"]):
                seen[node["path"]] = {**node, "stat": None, "revision": None}
        return {**seen, "probes": self.sh(probes), "lease": self.etcd("lease/timetolive", ID=7, keys=True).get("keys"),
                "flags": self.consul.entry("app/flagged")["Flags"]}


def counter(stat):
    return (stat.cversion + stat.num_children) // 2


def differences(one, other):
    return {key: (one.get(key), other.get(key)) for key in {*one, *other} if one.get(key) != other.get(key)}


def compare(t, world, twin, probes=PROBES):
    t.ok(world.work() >= twin.work(), "no id is drawn twice")
    t.eq(differences(world.view(probes), twin.view(probes)), {}, "what tells the two apart")


def run(t, world, line):
    """Returns the command's id."""
    earlier = world.newest_id()
    expect(t, world.sh(line), 0)
    newest = world.newest_id()
    assert newest != earlier, "it is not listed"
    return newest


def refuse(t, world, command, status):
    before = world.read()
    said = expect(t, world.sh("pando undo -y " + command), status)
    t.eq(differences(before, world.read()), {}, "what a refused undo has changed")
    return said


def interfere(t, world, command, before, after):
    """Another client writes one of the command's nodes. Once that is undone, the command can be too."""
    for path in sorted({*before, *after}, reverse=True):
        is_data = path.endswith("=") or not re.match("/(etcd|consul|spare|zookeeper|config/history/)", path)
        if not is_data or before.get(path, ())[:2] == after.get(path, ())[:2] or "leased" in path:
            continue
        reply = world.client.call("set" if path in after else "create", path, b"theirs")
        if reply.err == 0:
            refuse(t, world, command, CONFLICT)
            expect(t, world.sh(f"pando undo -y {reply.zxid:#x}"), 0)
            return


@pytest.fixture(scope="module")
def worlds(t):
    @contextlib.contextmanager
    def make():
        with contextlib.ExitStack() as stack:
            worlds = World(t, stack), World(t, stack)
            for world in worlds * 5:
                world.work()
            yield worlds

    with pandotest.Shared(t, make) as shared:
        yield shared


@pytest.fixture
def world(worlds):
    return worlds.get()[0]


@pytest.fixture
def twin(worlds):
    return worlds.get()[1]


def test_no_command_is_left_out(t):
    t.eq([row.name for row in command_table.left_out(str(read_table()), having=["writes"])], [],
         "writing commands without a place in tests/proc/history/undo_commands.txt")


@pytest.mark.parametrize_by("line, is_busy", lambda options: {
    line + " beside a writer" * is_busy: (line, is_busy)
    for is_busy in ((False, True) if options.full else (True,)) for line in read_table()["undone"]})
def test_undone(t, world, twin, line, is_busy):
    before = world.read()
    command = run(t, world, line)
    after = world.read()
    if is_busy:
        for one in world, twin:
            one.client.must("set", "/beat", line.encode())
        interfere(t, world, command, before, after)
    expect(t, world.sh("pando undo -y " + command), 0, "\nundone with")
    now = world.read()
    for path, (data, acl, stat) in before.items():
        if path in now and not re.match("/(etcd|consul)/", path):
            t.ok(counter(now[path][2]) >= counter(stat), "the counter of " + path)
        if re.match("/config/history/|/secrets/|/copied/", path):
            t.eq(now.get(path, ())[:2], (data, acl), path)
    t.eq([path for path in after if path.startswith("/config/history/") and path not in now], [], "erased records")
    compare(t, world, twin)


@pytest.mark.parametrize("line", read_table()["refused with the commands that reverse it"])
def test_reversed_by_advice(t, world, twin, line):
    for advice in re.findall(r"^  (pando .*)", refuse(t, world, run(t, world, line), USAGE), re.M):
        secret = TOKEN if "token" in advice else "password"
        expect(t, world.sh(f"echo {secret} | " + advice.replace("pando undo", "pando undo -y")), 0)
    compare(t, world, twin, PROBES + "\n" + LOGINS * bool(re.search("user|token|team", line)))


@pytest.mark.parametrize("line", read_table()["refused"])
def test_refused(t, world, line):
    refuse(t, world, run(t, world, line), USAGE)


@pytest.mark.parametrize("line", read_table()["unlisted"])
def test_unlisted(t, world, line):
    earlier = world.newest_id()
    world.sh(line)
    t.eq(world.newest_id(), earlier, "the newest id")
