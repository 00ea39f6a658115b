"""What released versions wrote must keep opening, whole.

Each archive in ../released holds the data directories of servers that were killed, and expected.json, the tree and the
session as that version served them. From 0.2.0 on the directories include a history and an audit log, expected.json
has what that version's command said about them, and there are two backups. From 0.3.0 on they have both keyspaces with
leases, a folded history, and an encrypted value with its key ring. From 0.4.0 on they have accounts and tokens, past
revisions, and a state file that has shrunk. From 0.5.0 on they have teams, a session of each, a session that a
revocation has ended but that has not expired yet, and Spring roots. From 0.6.0 on their history has commands, and
large values with small edits. From 0.8.0 on they come with an etcd token that their key has encrypted. From 0.12.0 on
their history has a lock with a templated name, and a node that has inherited its ACL. From 0.13.0 on their sessions
have owners, and a lease without keys has its creator's roles.
Archives are never regenerated. docs/internals/releasing.md says how to add those of a new release.
"""

import base64
import contextlib
import json
import os
import pathlib
import random
import subprocess
import tarfile
import tempfile

import pytest

import consul_cluster
import ensemble
import etcd_cluster
import pandotest
import releases
import web
import zkwire
from behaviour.quotas import set_quota
from command import Tool, expect, pando
from consul_cluster import b64
from datadir import USER, check, pour, private_acl, run, same_tree, snapshot
from logins import SUPER_DIGEST, digest_id
from variants import Variant
from zkwire import EPHEMERAL, NOAUTH, NONODE, QUOTAEXCEEDED, SEQUENTIAL

OPTIONS = {
    "ensemble": False,  # test the ensembles' archives
    "all": False,  # also the ensembles and backups of older releases
}
VARIANTS = [
    Variant("plain"),
    Variant("ensemble", ensemble=True),
    Variant("all backups", pytest.mark.slow, pytest.mark.no_asan, all=True),
    Variant("all ensembles", pytest.mark.slow, pytest.mark.no_asan, all=True, ensemble=True),
]

ARCHIVES = releases.FOLDER
SESSION_MS = 600000
LONGEST_TTL_MS = (1 << 40) - 1  # 34 years
SETTINGS = {"logSegmentBytes": 1200000, "jute.maxbuffer": 100000, "maxSessionTimeout": SESSION_MS,
            "history.maxAgeMs": 0, "audit.enable": "true", SUPER_DIGEST: digest_id(USER)}
# The state file is written at a clean shutdown only.
RECORDING = dict(SETTINGS, stateIntervalMs=3600000, logRetainBytes=0)
# One subtree is in the state file, and the other only in the log.
ROOTS = ("/flushed", "/logged")
SECRET = "correct horse"
OWNER = zkwire.Stat._fields.index("owner")
# The backups, and the options of pando backup that made them.
BACKUPS = {"plain.backup": [], "encrypted.backup": ["--compress", "--key-file", "key"]}
DELAYS = "/consul/%delays"


def with_key(settings, folder):
    """Writes the key of the audit log and of the encrypted backup."""
    key = pathlib.Path(folder, "key")
    key.write_text("0123456789abcdef" * 4)
    key.chmod(0o600)
    return {**settings, "audit.keyFile": key}


def as_super(server, *words, cwd=None):
    status, text = pando(server, "--timeout", "120s", *words, cwd=cwd, PANDO_AUTH="digest:" + USER)
    assert status == 0, (words, text)
    return text


def answer(server, question):
    """The JSON on standard output. A later release may add warnings, which go to standard error."""
    status, out, errors = Tool(None, server).run("--timeout", "120s", "-o", "json", *question.split(),
                                                 PANDO_AUTH="digest:" + USER)
    assert status == 0, (question, errors)
    return [json.loads(line) for line in out.splitlines()]


def includes(new, old):
    """Whether JSON says the same as before. It may have gained keys, and its sentences may be reworded."""
    if isinstance(old, dict) and isinstance(new, dict):
        return all(key in new and includes(new[key], old[key]) for key in old if key != "text")
    if isinstance(old, list) and isinstance(new, list):
        return len(new) == len(old) and all(map(includes, new, old))
    return new == old


def tree_of(server, skip=()):
    """The tree in a form that JSON preserves. /zookeeper/config follows the configuration."""
    return json.loads(json.dumps(
        {path: node for path, node in snapshot(server, skip).items() if path != "/zookeeper/config"},
        default=lambda data: base64.b64encode(data).decode()))


def populate(client, root):
    client.must("auth", "digest", USER.encode())
    client.must("create", root, bytes(range(256)))
    client.must("create", root + "/null", None)
    client.must("create", root + "/b\u00e4ume \u6797", b"")
    client.must("create", root + "/private", b"secret", private_acl()[:1])
    client.must("set_acl", root + "/null", private_acl())
    client.must("create", root + "/ephemeral", b"e", flags=EPHEMERAL)
    client.must("create_container", root + "/container", flags=zkwire.CONTAINER)
    client.must("create", root + "/container/child")
    client.must("create_ttl", root + "/ttl", b"t", ttl=LONGEST_TTL_MS)
    client.must("create", root + "/seq")
    client.must("create_ttl", root + "/seq/n-", flags=zkwire.TTL_SEQUENTIAL, ttl=LONGEST_TTL_MS)
    client.must("create", root + "/seq/n-", flags=SEQUENTIAL | EPHEMERAL)
    client.must("delete", client.must("create", root + "/seq/n-", flags=SEQUENTIAL))
    client.must("create", root + "/limited")
    set_quota(client, root + "/limited", b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=2")
    client.must("multi", [("create", root + "/limited/a", b"1"), ("set", root + "/limited/a", b"2")])
    client.must("create", root + "/large")
    for n in range(12):  # into another log segment
        client.must("set", root + "/large", bytes([n]) * 90000)
    client.must("set", root + "/large", b"small again")
    assert client.err("create", root) == zkwire.NODEEXISTS  # failed writes are in the log too


def use_the_command(server, root):
    """Its writes are idempotent ones, whose results the server keeps. Returns questions about their history."""
    as_super(server, "create", "-p", root + "/tool/a/b", "first")
    zxid = answer(server, "stat " + root + "/tool/a/b")[0]["mzxid"]
    as_super(server, "set", root + "/tool/a/b", "second")
    as_super(server, "delete", "-r", "--atomic", root + "/tool/a")
    as_super(server, "create", root + "/private/heir")
    as_super(server, "create", root + "/tool/lock")
    as_super(server, "lock", root + "/tool/lock", "--", "true")
    as_super(server, "access", "grant", root[1:], "all", root)
    as_super(server, "access", "mode", "dry-run")
    return ["log -r -v %s/tool" % root, "get --at %s %s/tool/a/b" % (zxid, root), "why %s/tool/a/b" % root]


def document(version):
    """A large value that does not compress. Its versions differ in a few bytes."""
    text = random.Random(0).randbytes(10000).hex()
    return text[:5000] + str(version) + text[5000:]


def edit_and_move(server, root):
    """Returns the zxid of each version of a large value, and the id of the command that then moved it."""
    path, zxids = root + "/drafts/text", []
    for version, verb in enumerate(["create -p", "set", "set"]):
        as_super(server, *verb.split(), path, document(version))
        zxids.append(answer(server, "stat " + path)[0]["mzxid"])
    as_super(server, "mv", root + "/drafts", root + "/final")
    return {"root": root, "zxids": zxids, "id": answer(server, "history " + root + "/final")[0]["id"]}


def undo_moves(t, server, expected):
    for move in expected.get("moves", ()):
        path = move["root"] + "/drafts/text"
        for version, zxid in enumerate(move["zxids"]):
            t.eq(as_super(server, "get", "--at", zxid, path).strip(), document(version), "a large value in the past")
        as_super(server, "undo", "-y", move["id"])
        t.eq(as_super(server, "get", path).strip(), document(2), "the move is undone")
        t.ok("final" not in as_super(server, "ls", move["root"]), "its destination is gone")


def open_ports(servers):
    """Gives the first server, which has not started, etcd's and Consul's ports."""
    first = servers[0]
    first.gateway, first.consul = web.Port(host=first.host), consul_cluster.Client(host=first.host)
    first.endpoint = first.gateway.address
    getattr(first, "own", first.settings).update(etcdAddress=first.endpoint, consulAddress=first.consul.address)
    return servers


def etcd(server, call, **fields):
    reply = etcd_cluster.wait_healthy(server).gateway.request("POST", "/v3/" + call, body=json.dumps(fields))
    assert reply.status == 200, (call, reply.body)
    return reply.json


def put_keys(server, root):
    """Returns the revisions of its puts."""
    revisions = []
    lease = etcd(server, "lease/grant", TTL=86400)["ID"]
    for name, fields in [(b"plain", {}), (b"plain", {}), (b"\xff\0//=", {}), (b"leased", {"lease": lease}),
                         (b"gone/a", {}), (b"gone/b/c", {})]:
        reply = etcd(server, "kv/put", key=b64(root.encode() + b"/" + name), value=b64(name), **fields)
        revisions.append(reply["header"]["revision"])
    etcd(server, "kv/deleterange", key=b64(root.encode() + b"/gone/"), range_end=b64(root.encode() + b"/gone0"),
         prev_kv=True)
    server.consul.put(root[1:] + "/flagged", b"value", flags=42)
    assert server.consul.put(root[1:] + "/locked", b"holder", acquire=server.consul.session(Name=root, TTL="24h"))
    return revisions


def keys_of(server):
    return {"etcd": etcd(server, "kv/range", key=b64(b"\0"), range_end=b64(b"\0"))["kvs"],
            "leases": sorted(lease["ID"] for lease in etcd(server, "lease/leases").get("leases", [])),
            "consul": server.consul.must("GET", "kv/", recurse=""),
            "sessions": sorted([each["ID"], each["Name"]] for each in server.consul.must("GET", "session/list"))}


def use_keys_and_secret(t, server, expected, folder):
    if "keys" not in expected:
        return
    use_token(t, server, expected)
    keys = keys_of(server)
    t.ok(includes(keys, expected["keys"]), "expected %r, got %r" % (expected["keys"], keys))
    for lease in keys["leases"]:
        etcd(server, "lease/revoke", ID=lease)
    for session, _ in keys["sessions"]:
        server.consul.must("PUT", "session/destroy/" + session)
    left = keys_of(server)
    t.eq(left["etcd"], [key for key in keys["etcd"] if "lease" not in key], "keys end with their leases")
    t.eq([key.get("Session") for key in left["consul"]], [None] * 2 * len(ROOTS), "locks end with their sessions")
    t.eq(as_super(server, "--keyring", "ring", "config", "get", "password", "-a", "mail", cwd=folder).strip(), SECRET,
         "the encrypted value")


def add_accounts(server, name, folder):
    """Returns logins, each with the identity that it has, or None if it is revoked."""
    def with_password(command, password):
        pathlib.Path(folder, "password").write_text(password)
        as_super(server, "user", *command.split(), "-f", "password", name, cwd=folder)

    with_password("add", "deleted")
    as_super(server, "user", "delete", name)
    with_password("add", "old")
    with_password("passwd --keep-old", "new")
    kept, revoked = (as_super(server, "token", "new", name, label).split()[0] for label in ("kept", "revoked"))
    as_super(server, "token", "revoke", name, "revoked")
    identity = name + "#2"
    return {name + ":deleted": None, name + ":old": identity, name + ":new": identity, "token:" + kept: identity,
            "token:" + revoked: None}


def encrypted_token(server):
    name, password = USER.split(":")
    return etcd(server, "auth/authenticate", name=name, password=password)["token"]


def use_token(t, server, expected):
    if "token" in expected:
        token, gateway = expected["token"], etcd_cluster.wait_healthy(server).gateway
        statuses = [gateway.request("POST", "/v3/kv/range", {"Authorization": one}, '{"key": "AA=="}').status
                    for one in (token, token[:20] + token[20:].swapcase())]
        t.eq(statuses, [200, 401], "the encrypted token, and a false one")


def use_accounts(t, server, expected):
    for login, identity in expected.get("logins", {}).items():
        status, text = pando(server, "--timeout", "120s", "whoami", PANDO_AUTH="digest:" + login)
        t.ok(status == 0 and identity in text if identity else status != 0, "%s: %s" % (login, text))


def add_team(server, root):
    """It has two sessions with an ephemeral node each, and the login of the first is revoked."""
    name = root[1:] + "-team"
    password = Tool(None, server).run("team", "add", name, PANDO_AUTH="digest:" + USER)[1].decode().strip()
    team = {"name": name, "login": f"{name}:{password}"}
    token = as_super(server, "token", "new", name, "job").split()[0]
    for state, login in ("revoked", "token:" + token), ("live", team["login"]):
        client = server.client(timeout=SESSION_MS)
        client.must("auth", "digest", login.encode())
        client.must("create", f"/{name}/{state}", flags=EPHEMERAL)
        team[state] = client.session.id, client.session.password.hex()
        client.drop()
    as_super(server, "token", "revoke", name, "job")
    as_super(server, "access", "grant", name, "all", "/etcd")
    as_super(server, "access", "mode", "enforce")
    header = {"Authorization": etcd(server, "auth/authenticate", name=name, password=password)["token"]}
    assert server.gateway.request("POST", "/v3/lease/grant", header, '{"TTL": 86400}').status == 200
    as_super(server, "access", "mode", "dry-run")
    return team


def use_teams(t, server, expected, restored=False):
    def resumes(session, password):
        with server.client(shake=False) as client:
            return client.handshake(timeout=SESSION_MS, session=session, password=bytes.fromhex(password)).timeout > 0

    for team in expected.get("teams", ()):
        name, login = team["name"], {"PANDO_AUTH": "digest:" + team["login"]}
        as_super(server, "access", "mode", "enforce")
        expect(t, pando(server, "create", f"/{name}/new", **login), 0)
        expect(t, pando(server, "get", ROOTS[0], **login), 7)
        as_super(server, "access", "mode", "dry-run")
        t.eq([resumes(*team["revoked"]), resumes(*team["live"])], [False, not restored], "sessions that resume")
        as_super(server, "user", "passwd", "--generate", name)
        t.ok(not resumes(*team["live"]), "the session has kept its login, and ends with it")


def add_spring_root(server, root, folder):
    """Returns a question whose answer follows Spring's rules: the list is replaced whole, and yes is true."""
    repository = pathlib.Path(folder, "repository")
    repository.mkdir(exist_ok=True)
    (repository / "application.yml").write_text("hosts: [a, b]\nmax-rows: 1\ntls: yes\n")
    (repository / "shop-prod.properties").write_text("hosts[0]=c\nmaxRows=2\n")
    as_super(server, "config", "import", "--spring", "--root", root + "/spring", repository)
    return f"config explain --root {root}/spring -a shop -p prod"


def check_answers(t, server, expected, what, start=""):
    for question, old in expected.get("answers", {}).items():
        if question.startswith(start):
            new = answer(server, question)
            t.ok(includes(new, old), "%s: pando %s: expected %r, got %r" % (what, question, old, new))


def keys_at(server, revision):
    return etcd(server, "kv/range", key=b64(b"\0"), range_end=b64(b"\0"), revision=revision)["kvs"]


def flood(server, client):
    """Rewrites a node until the history folds its changes. Returns a question whose answer shows that."""
    question = "log -n 3 /busy"
    client.must("create", "/busy")

    def folds():
        pour(client, 10000, 8000, ["/busy"], window=512)  # larger values do not count towards a flood
        return any("fold" in change for change in answer(server, question))
    pandotest.wait_until(folds, "a flood, which needs an idle machine")
    client.must("set", "/busy", b"calm")
    return "log -n 4 /busy"


def record(name, servers, wait_ready, folder):
    def restart():
        """Returns the size of a state file, which the stop has flushed."""
        for server in servers:
            assert server.terminate() == 0
        size = os.path.getsize(os.path.join(servers[0].data, "state.db"))
        for server in servers:
            server.start()
        wait_ready()
        return size

    questions, revisions, logins, teams, moves = ["access list", "user list"], [], {}, [], []
    for server in open_ports(servers):
        server.start()
    wait_ready()
    token = encrypted_token(servers[0])
    for n in range(40):
        as_super(servers[0], "create", "-p", "/ballast/%d" % n, "x" * 90000)
    size = restart()
    as_super(servers[0], "delete", "-r", "/ballast")
    assert restart() < size / 2
    client = servers[0].client(timeout=SESSION_MS)
    session = client.session
    questions.append(flood(servers[0], client))
    pathlib.Path(folder, "secret").write_text(SECRET)
    as_super(servers[0], "key", "new", "ring", "--name", "first", cwd=folder)
    as_super(servers[0], *"--keyring ring config set --encrypt mail password -f secret".split(), cwd=folder)
    for root in ROOTS:
        populate(client, root)
        revisions += put_keys(servers[0], root)
        logins.update(add_accounts(servers[0], root[1:], folder))
        teams.append(add_team(servers[0], root))
        questions.append(add_spring_root(servers[0], root, folder))
        moves.append(edit_and_move(servers[0], root))
        questions += use_the_command(servers[0], root)
        if root == ROOTS[0]:
            client.drop()
            restart()
            client = resume(servers[0], session.id, session.password)
    for backup, options in BACKUPS.items():
        as_super(servers[0], "backup", *options, backup, cwd=folder)
    expected = {"tree": tree_of(servers[0]), "session": session.id, "password": session.password.hex(),
                "answers": {question: answer(servers[0], question) for question in questions},
                "keys": keys_of(servers[0]), "logins": logins, "teams": teams, "moves": moves, "token": token,
                "revisions": {revision: keys_at(servers[0], revision) for revision in revisions},
                "audit heads": [as_super(server, "audit", "head").strip() for server in servers]}
    # A backup flushes the state file without waiting for the history, so a kill right after it would leave a gap.
    zxid = client.call("sync", "/").zxid
    pandotest.wait_until(lambda: pandotest.metric(servers[0], "zk_pando_history_zxid") >= zxid, "the history")
    for server in servers:
        server.kill9()
    with open(os.path.join(servers[0].folder, "expected.json"), "w", encoding="ascii") as out:
        json.dump(expected, out)

    def anonymous(info):
        info.uid = info.gid = info.mtime = 0
        info.uname = info.gname = ""
        return info
    with tarfile.open(os.path.join(ARCHIVES, name + ".tar.xz"), "x:xz", preset=9) as archive:
        archive.add(out.name, "expected.json", filter=anonymous)
        for file in *BACKUPS, "ring":
            archive.add(os.path.join(folder, file), file, filter=anonymous)
        for number, server in enumerate(servers, 1):
            archive.add(server.data, "%d/data" % number, filter=anonymous)


def resume(server, session, password):
    return server.client(timeout=SESSION_MS, session=session, password=password)


@contextlib.contextmanager
def unpacked(path):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        subprocess.run(["tar", "-xJf", path, "--no-same-owner", "-C", folder], check=True)
        with open(os.path.join(folder, "expected.json"), encoding="ascii") as source:
            yield folder, json.load(source)


def use_every_kind_of_node(t, server, expected):
    """Checks what a listing of the tree does not show."""
    with server.client() as c:
        for root in ROOTS:
            t.eq(c.err("get", root + "/private"), NOAUTH, "the ACL is enforced")
            t.eq(c.err("create", root + "/limited/b"), QUOTAEXCEEDED, "the quota is enforced")
            t.eq(c.must("create", root + "/seq/n-", flags=SEQUENTIAL), root + "/seq/n-0000000003",
                 "the sequence continues")
            c.must("delete", root + "/container/child")
            pandotest.wait_until(lambda: c.err("exists", root + "/container") == NONODE,
                                 "the empty container to be deleted")
        with resume(server, expected["session"], bytes.fromhex(expected["password"])) as old:
            t.eq(old.session.id, expected["session"], "the session is resumed")
            t.eq(len(old.must("ephemerals", "/")), 2 * len(ROOTS), "its ephemeral nodes")
            old.close_session()
        c.must("sync", "/")
        for root in ROOTS:
            t.eq(c.err("exists", root + "/ephemeral"), NONODE, "they end with the session")
        c.close_session()


def check_audit_logs(t, servers, expected):
    """Each chain is intact from its first line, and holds the released head."""
    for server, head in zip(servers, expected.get("audit heads", ())):
        expect(t, pando("audit", "verify", "--key-file", "../key", "--first", 1, "--head", head, "data/audit",
                        cwd=server.folder), 0, "intact")


def without_lock_delays(tree):
    """Those of the Consul sessions that this test destroys end by themselves, after 15 seconds."""
    return {path: node for path, node in tree.items() if not path.startswith(DELAYS)}


def verify(t, servers, wait_ready, expected):
    def start_and_compare(want, what):
        for server in servers:
            server.start()
        wait_ready()
        for server in servers:
            same_tree(t, tree_of(server, [DELAYS]), without_lock_delays(want), what)
        check_answers(t, servers[0], expected, what)
        for revision, old in expected.get("revisions", {}).items():
            t.eq(keys_at(servers[0], revision), old, "%s: the keys at revision %s" % (what, revision))

    for server in servers:
        check(t, server.data, 0, "as released")
    check_audit_logs(t, servers, expected)
    if "keys" in expected:
        open_ports(servers)
    start_and_compare(expected["tree"], "as released")
    use_keys_and_secret(t, servers[0], expected, os.path.dirname(servers[0].folder))
    undo_moves(t, servers[0], expected)
    use_accounts(t, servers[-1], expected)
    use_teams(t, servers[0], expected)
    use_every_kind_of_node(t, servers[0], expected)
    changed = tree_of(servers[0], [DELAYS])
    for stop in ("kill9", "terminate"):
        for server in servers:
            getattr(server, stop)()
        for server in servers:
            check(t, server.data, 0, "after " + stop)
        check_audit_logs(t, servers, expected)
        start_and_compare(changed, "after " + stop)


SERVING = dict(SETTINGS, **{"znode.container.checkIntervalMs": 50})


def whole_versions(options):
    """Those whose ensembles and backups are tested too."""
    return releases.COMMITS if options.all else [releases.LAST]


def archives(options, versions, without=None):
    kind = "ensemble" if options.ensemble else "standalone"
    return {version: os.path.join(ARCHIVES, f"{version}-{kind}.tar.xz") for version in versions if version != without}


@pytest.fixture(scope="module", autouse=True)
def prerequisites(options):
    # The data name the members' addresses, which only a private network can provide.
    if options.ensemble:
        ensemble.must_enter()


@pytest.mark.when(is_recording=False, ensemble=False, all=False)
@pytest.mark.parametrize_by("path", lambda options: archives(options, releases.COMMITS))
def test_standalone(t, path):
    with unpacked(path) as (folder, expected):
        with t.server(with_key(SERVING, folder), folder=os.path.join(folder, "1"), start=False) as server:
            verify(t, [server], lambda: None, expected)


@pytest.mark.when(is_recording=False, ensemble=True)
@pytest.mark.parametrize_by("path", lambda options: archives(options, whole_versions(options)))
def test_three_members(t, path):
    with unpacked(path) as (folder, expected):
        folders = {number: os.path.join(folder, str(number)) for number in (1, 2, 3)}
        with ensemble.Ensemble(t.server_class, settings=with_key(SERVING, folder), start=False,
                               folders=folders) as e:
            verify(t, list(e), e.wait_whole, expected)


@pytest.mark.when(is_recording=False)
@pytest.mark.parametrize_by("path", lambda options: archives(options, whole_versions(options), without="0.1.0"))
def test_restore(t, path):
    with unpacked(path) as (folder, expected):
        settings = with_key(SETTINGS, folder)
        # Sessions end, and their nodes go with them. That changes the Stat and the names of the parents.
        sessions = [team[state][0] for team in expected.get("teams", ()) for state in ("revoked", "live")]
        gone = [node for node, (_, stat, _, _) in expected["tree"].items()
                if stat[OWNER] in (expected["session"], *sessions)]
        parents = {os.path.dirname(node) for node in gone}
        t.eq(len(gone), 2 * len(ROOTS) + len(sessions), "ephemeral nodes")

        def lasting(tree):
            """A restore also raises the revisions, which the keyspaces' own records hold."""
            return {node: [data, acl] if node in parents else [data, stat, names, acl]
                    for node, (data, stat, names, acl) in tree.items()
                    if not node.startswith("/zookeeper/keyspaces/")}

        want = lasting({node: value for node, value in expected["tree"].items() if node not in gone})
        for backup, options in BACKUPS.items():
            key = [word for word in options if word != "--compress"]
            expect(t, pando("backup", "--check", *key, backup, cwd=folder), 0)
            with t.server(settings, start=False) as server:
                status, _, errors = run("--data", server.data, "--set", "logSegmentBytes=2m", "--restore", backup, *key,
                                        "--no-wait", cwd=folder)
                t.eq(status, 0, "--restore %s, which said %r" % (backup, errors))
                if "keys" in expected:
                    open_ports([server])
                same_tree(t, lasting(tree_of(server.start())), want, backup)
                use_keys_and_secret(t, server, expected, folder)
                use_accounts(t, server, expected)
                use_teams(t, server, expected, restored=True)
                check_answers(t, server, expected, backup, "config ")


@pytest.mark.when(is_recording=True, all=False)
def test_record(t):
    name = t.options.record
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        if t.options.ensemble:
            with ensemble.Ensemble(t.server_class, settings=with_key(RECORDING, folder), start=False) as e:
                t.checked(record, name + "-ensemble", list(e), e.wait_whole, folder)
        else:
            with t.server(with_key(RECORDING, folder), start=False) as server:
                t.checked(record, name + "-standalone", [server], lambda: None, folder)
