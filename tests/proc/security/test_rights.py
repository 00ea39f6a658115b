"""Seven kinds of caller against every command, HTTP route, and call of etcd and Consul, with roles enforced.

A row names those who are admitted: S a stranger, T the team whose data it is, O another team, M a monitor, B a backup
host, A an administrator, and R one who has just been removed. A row's caller is refused unless it is named."""

import base64
import contextlib
import hashlib
import json
import pathlib
import re
import subprocess
import tempfile

import pytest

import pandotest
import pki
import web
import zkwire
from accounts import basic, client, password, store
from command import PATIENCE, TOOL, environment, expect, pando
from command_lines import TEAM, for_super_user
from command_table import PREPARE
from ensemble import Ensemble
from fake_server import Words
from grpc_wire import Connection, decode, framed
from logins import SUPER_DIGEST
from programs import Service
from proxy import Proxy
from roles import SETTINGS
from teams import TeamServer

pytestmark = pytest.mark.needs("etcd")

# Those who are refused come first, so that they meet what the admitted then change.
CALLERS = {"S": None, "O": "other:pw", "M": "monitor:pw", "B": "backup:pw", "R": "removed:pw", "T": "app:pw",
           "A": "ann:pw"}
ALL, NAMED = "".join(CALLERS), "OMBRTA"
SOURCE = pathlib.Path(pandotest.ROOT, "daemon")


@contextlib.contextmanager
def ensemble(t, more=None):
    s = TeamServer(t, {"unsafeNoFsync": "yes", "loginFailureDelayMs": 0, **(more or {})})
    with s.server:
        store(s.server, *(line for number, login in enumerate(filter(None, CALLERS.values())) for line in
                          (f"user {login[:-3]} 1", password("pw", salt=f"{number:032}"))))
        policy = ["mode off", "grant monitor m /", "grant backup b /"]
        policy += [f"grant {team} rwcda {root}/{team}" for team in ("app", "other")
                   for root in ("", "/etcd", "/consul")]
        policy += [f"bind {name} user:{name}" for name in ("app", "other", "monitor", "backup")]
        path = pathlib.Path(s.server.folder, "policy")
        path.write_text("\n".join(policy))
        for line in f"access load -a {path}", "create /app", "create /other", "admin add ann", "admin add removed":
            s.run(line)
        s.run("access close --force")
        t.ok("user:ann: no role" not in s.run("user list", who=CALLERS["R"]), "an administrator needs no other role")
        s.run("admin remove removed", who=CALLERS["A"])
        yield s


def judge(t, what, row, is_admitted):
    t.eq("".join(letter for letter, login in CALLERS.items() if is_admitted(login)),
         "".join(letter for letter in CALLERS if letter in row), what)


def in_source(file, pattern):
    return set(re.findall(pattern, (SOURCE / file).read_text(), re.M))


# ---- Commands

def shell(s, line, login, **more):
    env = environment(s.server, PATH=f"{pathlib.Path(TOOL).parent}:/usr/bin:/bin", PANDO_KEYRING="ring",
                      C="--root /app/config", B="--root /app --connections 2",
                      **({"PANDO_AUTH": "digest:" + login} if login else {}), **more)
    return subprocess.run(["sh", "-ec", line], env=env, cwd=s.server.folder, stdin=subprocess.DEVNULL, text=True,
                          capture_output=True, timeout=PATIENCE, check=False)


# The first pattern that a command's line matches gives its row. The team's other lines are TA, and the rest A.
COMMANDS = [(r"pando (whoami|status|key new|history status)\b|id=", ALL), (r"pando sync ", ALL),
            (r"pando config protect \$C", "TA"),
            (r"pando (members|keyspace list)", "OTA"), (r"pando backup", "BA"), (r"pando quota get$", "A")]
# These serve anybody with what he may see, which other tests check; or they are no single request.
PARTIAL = (r"pando (doctor|top|audit|sessions|watchers|bench|shell|config watch)"
           r"|^for |^done|^kill|^read|^mkfifo|^echo c=")


def test_commands(t):
    """An administrator runs them all."""
    with ensemble(t, {"audit.enable": "false"}) as s:
        start = re.search(r"cZxid = (\w+)", s.run("stat /app"))[1]
        t.eq(shell(s, PREPARE, CALLERS["A"]).returncode, 0, "the examples' nodes")
        for lines, usual in (TEAM, "TA"), (for_super_user() + "pando config protect $C", "A"):
            for whole in filter(None, lines.replace("; pando audit head", "").splitlines()):
                if re.search(PARTIAL, whole) or "id=" in whole:
                    done = shell(s, whole, CALLERS["A"], START=start)
                    t.eq(done.returncode, 0, f"{whole}: {done.stderr}")
                    continue
                for line in whole.split("; "):
                    row = next((row for pattern, row in COMMANDS if re.search(pattern, line)), usual)
                    refuse_then_run(t, s, line, row, start)


def refuse_then_run(t, s, line, row, start):
    """A write can succeed only once, so of those who are admitted to one only the last runs it."""
    is_local = re.match(r"pando key new|echo [^|]*$", line)
    for letter, login in CALLERS.items():
        if is_local and letter != "A" or letter == "T" and row == "TA":
            continue
        done = shell(s, line, login, START=start)
        t.eq(done.returncode == 0, letter in row or bool(is_local), f"{letter}: {line}: {done.stderr}")
        pathlib.Path(s.server.folder, "whole").unlink(missing_ok=True)


# ---- HTTP

JSON = {"Content-Type": "application/json"}
V1 = [("PUT", "nodes/app/a", "TA"), ("GET", "nodes/app/a", "TA"), ("POST", "txn", "TA"), ("GET", "events/app", "TA"),
      ("GET", "history", ALL), ("GET", "history/changes/app", "TA"), ("GET", "history/sessions/SID", "MTA"),
      ("GET", "history/nodes/app?at=now", "TA"), ("GET", "history/diff/app?from=now", "TA"),
      ("GET", "history/locks/app", "TA"), ("GET", "history/events/app", "TA"),
      ("POST", "history/restore/app?at=now", "TA"), ("GET", "history/commands/app", "TA"),
      ("POST", "history/undo/app?id=ZXID&dry-run=true", "TA"), ("POST", "session", ALL), ("GET", "locks/app/l", "TA"),
      ("GET", "elections/app/e", "TA"), ("GET", "config/a/b?root=/app", "TA"), ("GET", "whoami", ALL),
      ("GET", "limits", ALL), ("DELETE", "sessions/SID", "TA"), ("DELETE", "nodes/app/a", "TA")]
MONITORS = {"connections": "MA", "dump": "MA", "hash": "MA", "watches": "MA", "watches_by_path": "MA",
            "sessions": NAMED}
PUBLIC = ("configuration dirs environment get_trace_mask initial_configuration is_read_only last_snapshot leader "
          "members monitor observers ruok server_stats stats system_properties voting_view watch_summary "
          "zabstate").split()


def status_of(port, method, path, headers, body=None):
    with contextlib.closing(port.connection()) as connection:
        connection.request(method, path, body, headers)
        return connection.getresponse().status


def test_http(t):
    routes = in_source("front/v1/api.c", r'\.prefix = "/v1/([a-z/]+)"')
    t.eq(routes - {max((route for route in routes if (path + "/").replace("?", "/").startswith(route + "/")), key=len)
                   for _, path, _ in V1}, set(), "routes without a row")
    t.eq(in_source("admin/admin_commands.c", r'^\t\{ "(\w+)", "'), {*MONITORS, *PUBLIC}, "the commands")
    with ensemble(t) as s, client(s.server, CALLERS["T"]) as own:
        own.must("create", "/app/own", b"")
        zxid = re.search(r"cZxid = (\w+)", s.run("stat /app/own"))[1]
        body = '{"ops": [{"op": "set", "path": "/app/a", "data": ""}]}'
        for method, path, row in V1:
            url = "/v1/" + path.replace("SID", hex(own.session.id)).replace("ZXID", zxid)
            refusals = (401, 403, 404) if "undo" in path else (401, 403)  # others' writes are not found
            judge(t, f"{method} {path}", row, lambda login, method=method, url=url, refusals=refusals: status_of(
                s.http, method, url, {**basic(login), **JSON}, body if url == "/v1/txn" else None) not in refusals)
        for name, row in {**dict.fromkeys(PUBLIC, ALL), **MONITORS}.items():
            judge(t, name, row, lambda login, name=name: s.http.get("/commands/" + name, basic(login)).status == 200)
        for query in "limit=100", "from=0x1&limit=5":
            judge(t, query, MONITORS["sessions"],
                  lambda login, query=query: s.http.get("/commands/sessions?" + query, basic(login)).status == 200)


# ---- Consul

CONSUL = [("PUT", "kv/app/k", "v", "TA"), ("GET", "kv/app/k", None, "TA"),
          ("PUT", "txn", '[{"KV": {"Verb": "set", "Key": "app/k"}}]', "TA"), ("PUT", "session/create", "{}", "OTA"),
          ("GET", "session/info/ID", None, "TA"), ("GET", "session/list", None, "TA"),
          ("GET", "session/node/n0", None, "TA"), ("PUT", "session/renew/ID", None, "TA"),
          ("PUT", "kv/other/k?acquire=LENT", "v", "A"), ("PUT", "kv/other/k?release=LENT", "v", "OA"),
          *(("GET", path, None, ALL) for path in ("status/leader", "status/peers", "agent/self", "catalog/services")),
          ("DELETE", "kv/app/k", None, "TA"), ("PUT", "session/destroy/ID", None, "TA")]


def test_consul(t):
    routes = in_source("front/consul/consul.c", r'\{ "/v1/([a-z/]+)"')
    t.eq({route for route in routes if not any(path.startswith(route) for _, path, _, _ in CONSUL)}, set(),
         "routes without a row")
    with ensemble(t) as s:
        def call(login, method, path, body):
            return s.consul.request(method, "/v1/" + path, {"X-Consul-Token": login} if login else None, body)
        session, lent = (call(CALLERS["T"], "PUT", "session/create", '{"Node": "n0", "TTL": "600s"}').json["ID"]
                         for _ in range(2))

        def is_admitted(login, method, path, body):
            reply = call(login, method, path.replace("ID", session).replace("LENT", lent), body)
            return reply.status == 200 and (method != "GET" or "session" not in path or session.encode() in reply.body)
        for *request, row in CONSUL:
            judge(t, " ".join(request[:2]), row, lambda login, request=request: is_admitted(login, *request))


# ---- etcd. The lease 7 is the team's and has no key. The lease 8 has one. The lease 9 passes to another team.

KEY, LEADER = [(1, b"/app/k")], [(1, b"/app/e"), (2, b"/app/e/8"), (3, 1), (4, 8)]
PERMISSION = [(1, b"r"), (2, [(2, b"z")])]
ETCD = [
    ("KV/Put", KEY + [(3, 8)], "TA"), ("KV/Range", KEY, "TA"), ("KV/RangeStream", KEY, "TA"),
    ("KV/Txn", [(2, [(2, [(1, b"/app/t")])])], "TA"), ("KV/DeleteRange", [(1, b"/app/t")], "TA"),
    ("Watch/Watch", [(1, KEY)], "TA"), ("Lease/LeaseGrant", [(1, 600)], "OTA"),
    ("Lease/LeaseKeepAlive", [(1, 7)], "TA"), ("Lease/LeaseKeepAlive", [(1, 8)], "TA"),
    ("Lease/LeaseTimeToLive", [(1, 7)], "TA"), ("Lease/LeaseLeases", [], "OTA"),
    ("KV/Put", [(1, b"/other/k"), (3, 9)], "A"), ("KV/DeleteRange", [(1, b"/other/k")], "OA"),
    ("Lock/Lock", [(1, b"/app/l"), (2, 8)], "TA"), ("Lock/Unlock", [(1, b"/app/l/8")], "TA"),
    ("Election/Campaign", [(1, b"/app/e"), (2, 8)], "TA"), ("Election/Leader", [(1, b"/app/e")], "TA"),
    ("Election/Observe", [(1, b"/app/e")], "TA"), ("Election/Proclaim", [(1, LEADER)], "TA"),
    ("Election/Resign", [(1, LEADER)], "TA"), ("Lease/LeaseRevoke", [(1, 7)], "TA"),
    ("Lease/LeaseRevoke", [(1, 8)], "TA"), ("KV/Compact", [(1, 2)], "A"), ("Cluster/MemberList", [], ALL),
    ("Maintenance/Status", [], ALL), ("Maintenance/Alarm", [], ALL), ("Maintenance/Defragment", [], ALL),
    ("Maintenance/HashKV", [], "A"), ("Maintenance/Snapshot", [], "BA"), ("Health/Check", [], ALL),
    ("Health/Watch", [], ALL), ("Auth/AuthStatus", [], ALL), ("Auth/Authenticate", [(1, b"app"), (2, b"pw")], ALL),
    ("Auth/RoleGrantPermission", PERMISSION, "A"), ("Auth/UserAdd", [(1, b"u"), (2, b"pw")], "A"),
    *(("Auth/" + name, [(1, b"u"), (2, b"r")], "A") for name in (
        "UserChangePassword UserGet UserList UserGrantRole UserRevokeRole UserDelete RoleAdd RoleGet RoleList "
        "RoleRevokePermission RoleDelete AuthEnable").split()),
]
PACKAGES = {"Lock": "v3lockpb", "Election": "v3electionpb", "Health": "grpc.health.v1"}


def etcd_call(c, method, request, token):
    """Why it was refused, if it was, and the first reply."""
    stream = c.open(f"/{PACKAGES.get(method.split('/')[0], 'etcdserverpb')}.{method}", framed(request),
                    {"token": token} if token else None, end=not method.endswith(("Watch/Watch", "KeepAlive")))
    c.until(lambda: stream.messages or stream.ended)
    reply = stream.messages[0] if stream.messages else None
    text = stream.status[1] or "" if reply is None else reply.get(6, [b""])[0].decode() if "Watch/" in method else ""
    return re.search("permission denied|user name is empty|administrators", text), reply


def test_etcd(t):
    methods = in_source("front/etcd/etcd_methods.c", r'SERVED\("/[\w.]+\.(\w+/\w+)"')
    methods |= {"Auth/" + name for name in in_source("front/etcd/etcd_methods.c", r'\bAUTH\("(\w+)"')}
    t.eq(methods - {method for method, _, _ in ETCD}, set(), "calls without a row")
    with ensemble(t) as s, Connection(s.etcd) as c:
        tokens = {login: login and etcd_call(c, "Auth/Authenticate", [(1, login[:-3].encode()), (2, b"pw")],
                                             None)[1][2][0].decode() for login in CALLERS.values()}
        for lease in 7, 8, 9:
            etcd_call(c, "Lease/LeaseGrant", [(1, 600), (2, lease)], tokens[CALLERS["T"]])
        listed = {login: {decode(one)[1][0]
                          for one in etcd_call(c, "Lease/LeaseLeases", [], tokens[login])[1].get(2, [])}
                  for login in ("app:pw", "other:pw")}
        t.eq(listed, {"app:pw": {7, 8, 9}, "other:pw": set()}, "the leases without keys")
        for method, request, row in ETCD:
            judge(t, f"{method} {request}", row,
                  lambda login, method=method, request=request: not etcd_call(c, method, request, tokens[login])[0])


# ---- What the table cannot show

def test_only_by_an_explicit_grant(t):
    s = TeamServer(t)
    with s.server:
        ann = s.team("ann")
        backup = f"backup {s.server.folder}/b"
        for line in ("access grant root all /", "access bind root user:ann", "access grant wide sb /",
                     "access bind wide world:anyone", "access bind wide ip:127.0.0.1"):
            s.run(line)
        for mode in "off", "dry-run", "enforce":
            s.run("access mode " + mode)
            for who in ann, None:
                s.run("user list", status=7, who=who)
                s.run(backup, status=7, who=who)
            with client(s.server, ann) as open_before:
                s.run("admin add ann")
                t.eq(open_before.err("get", "/zookeeper/accounts"), 0, "at once")
                s.run("create /made-" + mode, who=ann)
                s.run("log /made-" + mode, "user:ann")
                t.eq(s.run("admin list"), "user:ann\n", "the list")
                s.run("admin remove ann")
                t.ok(open_before.err("get", "/zookeeper/accounts") != 0, "removed at once")
        for line, status in ("add nobody", 3), ("add user:nobody", 3), ("add ip:127.0.0.1", 2), ("remove ann", 3):
            s.run("admin " + line, status=status)
        s.run("access delete administrators")
        s.team("administrators")
        s.run("admin add ann", "another purpose", status=4)


def test_below_the_feature_version(t):
    s = TeamServer(t, {"entryLevel": 11})
    with s.server:
        s.team("ann")
        s.run("admin add ann", "feature version 12", status=1)


def test_top_on_an_open_tree(t):
    with ensemble(t) as s, client(s.server, "app:pw") as own:
        s.run("access mode off", who=CALLERS["A"])
        own.must("sync", "/")
        before = own.call("exists", "/app").zxid
        s.run("top -n 3 -d 100ms", hex(own.session.id), who="app:pw")
        t.eq(own.call("exists", "/app").zxid, before, "no session was opened")


def test_own_sessions(t):
    with ensemble(t) as s, client(s.server, "app:pw") as own, client(s.server, "app:pw") as shared, \
            s.server.client() as nameless:
        shared.must("auth", "digest", b"other:pw")

        def listed(login):
            return {one["session"]: one.get("account") for one in
                    map(json.loads, re.findall('^{"session.*', s.run("-o json sessions", who=login), re.M))}
        t.eq(listed("app:pw"), {hex(own.session.id): "app"}, "the team's")
        t.eq(listed("other:pw"), {}, "one of two identities is not enough")
        t.eq(len(listed("monitor:pw")), 3, "the monitor's")
        s.run("top -n 1 -d 100ms", "ACCOUNT", " app\n", who="app:pw")
        for session in shared, nameless:
            s.run(f"sessions --end {session.session.id:#x}", "owner", status=7, who="app:pw")
        own.must("create", "/app/e", b"", [(31, "world", "anyone")], 1)
        s.run(f"sessions --now --end {own.session.id:#x}", who="app:pw")
        s.run("why /app/e", "user:app", who="app:pw")
        s.run(f"why --session {own.session.id:#x}", who="app:pw")
        s.run("quota set -N 9 /app")
        s.run("access limit app watches 77")
        s.run("quota get /app", "9", who="app:pw")
        s.run("quota get /app", status=7, who="other:pw")
        s.run("whoami", "limit:app watches 77", who="app:pw")
        s.run("config get a", "--root /app/config", status=7, who="app:pw")
        s.run("service list /services", "/app/services", status=7, who="app:pw")
        t.ok("?root=/app/config" in s.http.get("/v1/config/a/b", basic("app:pw")).body.decode(), "over HTTP")
        s.run("access mode off")
        t.ok("account=" not in s.server.word("cons") and "app" not in s.server.word("oldp"), "a stranger's")


def test_a_shared_certificate(t):
    """Applications that only their passwords tell apart, as behind one TLS proxy, cannot end each other's sessions."""
    with tempfile.TemporaryDirectory() as folder:
        site, port = pki.Certificates(folder), pandotest.free_port()
        apps = site.ca.client("apps")
        address = zkwire.TlsAddress(("127.0.0.1", port), site.ca.context(apps))
        settings = {"secureClientPort": port, "secureClientPortAddress": "127.0.0.1", **site.ca.settings(site.server)}
        with t.server(settings):
            for login, writes, status in (None, True, 0), (b"pay:pw", True, 7), (b"pay:pw", False, 7):
                with zkwire.Client(address, timeout=30000) as theirs:
                    if login:
                        theirs.must("auth", "digest", login)
                    if writes:
                        theirs.must("create", "/held-", b"", zkwire.OPEN_ACL, 3)
                    theirs.must("sync", "/")
                    expect(t, pando("-s", f"127.0.0.1:{port}", "--ca", site.ca.cert, "--cert", apps.cert, "--key",
                                    apps.key, "sessions", "--now", "--end", hex(theirs.session.id)), status)


def test_gradual_change(t):
    s = TeamServer(t)
    with s.server:
        old = s.team("app")
        s.run("access close")
        file = pathlib.Path(s.server.folder, "app.password")
        file.touch(0o600)
        file.write_text(old[4:])
        env = environment(s.server, PANDO_AUTH_FILE=str(file))
        with subprocess.Popen([TOOL, "elect", "/app/e", "--", "sh", "-c", "echo leads; cat"], env=env, text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as leader, \
                client(s.server, old) as laggard:
            t.eq(leader.stdout.readline(), "leads\n", "at first")
            file.write_text("mistyped")
            t.eventually(lambda: s.http.get("/commands/server_stats").json["server_stats"]["auth_failed_count"] > 0,
                         "a try of the wrong one")
            s.server.restart()
            t.eventually(lambda: " app\n" in s.run("sessions"), "it is back with the old one")
            file.write_text(s.run("user passwd -g --keep-old app"))
            s.run("user passwd --drop-old --wait 100ms other", status=3)
            t.eventually(lambda: re.search(" app\n", s.run("sessions")), "it has moved")
            t.eq(s.run("user passwd --drop-old --wait 100ms app"),
                 f"ended session {laggard.session.id:#x}, which still used the old password\n", "what has ended")
            t.eq(leader.communicate("still\n")[0], "still\n", "the service was never stopped")
            t.eq(leader.returncode, 0, "its status")


@contextlib.contextmanager
def leader_by_file(t, s, login):
    """Yields the file and the process."""
    file = pathlib.Path(s.server.folder, "auth")
    file.touch(0o600)
    file.write_text("digest:" + login)
    with subprocess.Popen([TOOL, "elect", "/app/e", "--", "sh", "-c", "echo leads; cat"], text=True,
                          env=environment(s.server, PANDO_AUTH_FILE=str(file)),
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as leader:
        t.eq(leader.stdout.readline(), "leads\n", "at first")
        yield file, leader


def test_another_login_in_the_file(t):
    """A session that moved to it could not see its lock any more."""
    s = TeamServer(t)
    with s.server:
        own, other = s.team("app"), s.team("other")
        s.run("access close")
        with leader_by_file(t, s, own) as (file, leader):
            file.write_text("digest:" + other)
            s.server.restart()
            t.eventually(lambda: re.search(" (app|other)\n", s.run("sessions")), "it is back")
            s.run("sessions", " app\n")
            s.run("delete --force /app/e/" + s.run("ls /app/e").strip())
            t.ok(leader.wait(PATIENCE) != 0, "it notices its loss")


def test_a_password_and_a_token_replace_each_other(t):
    s = TeamServer(t)
    with s.server:
        password = s.team("app")
        s.team("other")
        own, foreign = ("digest:token:" + s.run(f"token new {name} one").strip() for name in ("app", "other"))
        with leader_by_file(t, s, password) as (file, leader):
            file.write_text(own)
            second = s.run("user passwd -g --keep-old app").strip()
            s.run("user passwd --drop-old --wait 1m app")
            t.ok(" app\n" in s.run("sessions") and leader.poll() is None, "it has moved to the token")
            file.write_text(foreign)
            s.server.restart()
            t.eventually(lambda: re.search(" (app|other)\n", s.run("sessions")), "it is back")
            s.run("sessions", " app\n")
            file.write_text("digest:app:" + second)
            s.server.restart()
            t.eventually(lambda: " app\n" in s.run("sessions"), "it is back again")
            s.run("token revoke app one")
            t.ok(" app\n" in s.run("sessions"), "it has moved to the password")
        t.eq(leader.returncode, 0, "its status")


def test_an_unknown_token_is_no_successor(t):
    """The server takes it for a login without an account, which the super user's is too."""
    s = TeamServer(t, {"4lw.commands.whitelist": "*"})
    with s.server:
        file = pathlib.Path(s.server.folder, "auth")
        file.touch(0o600)
        file.write_text("digest:root:secret")
        s.run("create /closed x ip:10.0.0.1:r")
        with Service([TOOL, "watch", "/closed"], env=environment(s.server, PANDO_AUTH_FILE=str(file))) as watch:
            t.eventually(lambda: "/closed" in s.watched(), "it watches")
            file.write_text("digest:token:" + "x" * 30)
            s.server.restart()
            t.eventually(lambda: "/closed" in s.watched() or watch.process.poll() is not None, "it is back")
            s.run("set /closed y")
            t.eventually(lambda: "changed" in watch.output.text(), "it may still read")


class Rationed(Proxy):
    """Lets a number of connections through, and then shuts the gate without cutting them."""

    def __init__(self, address, connections):
        self.left = connections
        super().__init__(address)

    def _to_server(self, client, server):
        self.left -= 1
        if self.left == 0:
            self.open.clear()
        super()._to_server(client, server)


@contextlib.contextmanager
def holder_that_moves(t, s, proxy, session):
    """Yields its standard error, once its file has a new password."""
    file = pathlib.Path(s.server.folder, "app.password")
    file.touch(0o600)
    file.write_text(s.team("app")[4:])
    with subprocess.Popen([TOOL, "--session", session, "lock", "/app/l", "--", "sh", "-c", "echo holds; cat"],
                          env=environment(proxy, PANDO_AUTH_FILE=str(file)), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as holder:
        err = pandotest.Output(holder.stderr)
        try:
            t.eq(holder.stdout.readline(), b"holds\n", "at first")
            file.write_text(s.run("user passwd -g --keep-old app"))
            yield err
        finally:
            holder.stdin.close()
            t.eventually(lambda: err.ended, "its end")


def test_a_new_password_is_no_outage(t):
    s = TeamServer(t)
    with s.server, Proxy(s.server.address) as proxy:
        with holder_that_moves(t, s, proxy, "10m") as err:
            s.run("user passwd --drop-old --wait %ds app" % PATIENCE)
        t.eq(err.text(), "", "its messages")


def test_an_outage_after_the_move(t):
    s = TeamServer(t)
    with s.server, Proxy(s.server.address) as proxy, holder_that_moves(t, s, proxy, "10m") as err:
        s.run("user passwd --drop-old --wait %ds app" % PATIENCE)
        t.eventually(lambda: "connection lost" in err.text() or proxy.cut(), "a warning")


def test_an_outage_during_the_move(t):
    """The session's first connection and the spare one get through."""
    s = TeamServer(t)
    with s.server, Rationed(s.server.address, 2) as proxy, holder_that_moves(t, s, proxy, "30s") as err:
        t.ok(err.wait_line(lambda line: "connection lost" in line, PATIENCE), "a warning")
        proxy.open.set()


def test_the_super_users_new_password(t):
    """No server accepts it before a restart, and none the old one afterwards."""
    s = TeamServer(t)
    with s.server:
        s.team("app")
        with leader_by_file(t, s, "root:secret") as (file, leader):
            file.write_text("digest:root:second")
            s.server.settings[SUPER_DIGEST] = "root:" + base64.b64encode(hashlib.sha1(b"root:second").digest()).decode()
            s.server.restart()
            t.eventually(lambda: "sid=" in s.server.word("cons"), "it is back")
            s.run("ls /app/e", "_", who="root:second")
            t.eq((leader.communicate("still\n")[0], leader.returncode), ("still\n", 0), "the service")


def test_when_it_is_needed(t):
    with t.server({"maxSessions": 1}) as server, server.client() as only:
        expect(t, pando(server, "sessions"), 0, hex(only.session.id))
        t.ok("sid=" in server.word("cons") and "/127.0.0.1" in server.word("stat"), "without a whitelist")
    s = TeamServer(t, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "user"})
    del s.server.settings["4lw.commands.whitelist"]
    s.server.restart()
    with s.server:
        for name in "sessions", "connections", "dump":
            t.eq([s.http.get("/commands/" + name, basic(login)).status for login in ("root:secret", None)], [200, 403],
                 name)
        t.eq(s.call("cluster/member/list", None).status, 200, "Patroni's first call")
        t.ok("required login" not in s.server.stderr(), "is not logged")


def test_a_tree_that_began_with_logins(t):
    """What the chart's pod for accounts asks."""
    for began, now in ("true", "false"), ("false", "true"):
        port = web.Port()
        with t.server({**SETTINGS, "db.autocreate": "false", "httpAddress": port.address,
                       "enforce.auth.schemes": "user",
                       "enforce.auth.enabled": began}, start=False) as server:
            pathlib.Path(server.data).mkdir()
            pathlib.Path(server.data, "initialize").touch()
            server.start()
            expect(t, pando(server, "--auth", "digest:root:secret", "create", "/used"), 0)
            server.settings["enforce.auth.enabled"] = now
            server.restart()
            t.eq("began_with_logins" in port.get("/commands/dirs").json, began == "true", "after a restart")


def test_strict_without_conf(t):
    with Ensemble(t.server_class, 3, {"4lw.commands.whitelist": "srvr,mntr", "unsafeNoFsync": "yes"}) as members:
        members.wait_whole()
        t.eventually(lambda: pando(members[1], "status", "--strict")[0] == 0, "status --strict with one server")


class Outage(Proxy):
    """Closes each new connection while it lasts."""

    lasts, attempts = False, 0

    def _serve(self, client):
        self.attempts += 1
        if self.lasts:
            client.close()
        else:
            super()._serve(client)


def test_a_strange_answer_is_no_empty_list_of_old_passwords(t):
    s = TeamServer(t)
    with s.server, Words("leader") as stranger:
        stranger.answers[b"oldp"] = "HTTP/1.1 400 Bad Request\r\n\r\n"
        old = s.team("app")
        s.run("user passwd -g --keep-old app")
        with client(s.server, old):
            s.run(f"-s {stranger.host},{s.server.hosts} user passwd --drop-old --wait 100ms app", "ended session")


def test_the_wait_for_old_passwords_outlasts_an_outage(t):
    s = TeamServer(t)
    with s.server:
        old = s.team("app")
        s.run("user passwd -g --keep-old app")
        env = environment(s.server, PANDO_AUTH="digest:root:secret")
        with client(s.server, old) as laggard, Outage(s.server.address) as link, subprocess.Popen(
                [TOOL, "-s", link.hosts, "user", "passwd", "--drop-old", "--wait", "10m", "app"], env=env) as waiter:
            t.eventually(lambda: link.attempts > 4, "it asks")
            link.lasts, before = True, link.attempts
            link.cut()
            t.eventually(lambda: link.attempts > before + 10 or waiter.poll() is not None, "it asks in vain")
            link.lasts = False
            laggard.close_session()
            t.eq(waiter.wait(), 0, "its status")
