"""Teams on every port, the switch that closes an ensemble, and the warnings around them."""

import json
import pathlib
import re
import subprocess

import pytest

import pandotest
from accounts import basic, client, password, store
from command import TOOL, pando
from consul_cluster import b64
from grpc_wire import Connection, framed
from roles import ANN_HASH
from teams import TeamServer
from zkwire import BADARGUMENTS, NOAUTH, OK, i32

pytestmark = [pytest.mark.quick, pytest.mark.needs("etcd")]


@pytest.mark.parametrize("more", [
    pytest.param({}, id="confinement"),
    pytest.param({"enforce.auth.enabled": "true", "enforce.auth.schemes": "user", "etcdRoot": "/kv"},
                 id="with required logins"),
])
def test_confinement(t, more):
    s = TeamServer(t, more)
    with s.server:
        teams = {name: s.team(name) for name in ("a", "ab")}
        s.run("access close", "closed")
        t.eq(s.writes(teams["a"], "a"), [True] * 4, "the first team")
        teams.update({"c": s.team("c"), "d": "d:chosen"})
        pathlib.Path(s.server.folder, "d.password").write_text("chosen\n")
        s.run(f"team add --file {s.server.folder}/d.password d")
        for who in *teams.values(), None, "eve:any":
            for name, owner in teams.items():
                t.eq(s.writes(who, name), [who == owner] * 4, "%s below %s" % (who, name))
        t.ok("warning" not in s.run("access list") + s.run("user list"), "nothing to warn of")
        a = client(s.server, teams["a"])
        a.must("add_watch", "/consul/a", 1)
        with Connection(s.etcd) as c:
            login = c.call("/etcdserverpb.Auth/Authenticate", [(1, b"a"), (2, teams["a"][2:].encode())])
            watch = c.open("/etcdserverpb.Watch/Watch", framed([(1, [(1, b"/a/"), (2, b"/a0")])]),
                           {"authorization": "Bearer other", "token": login.messages[0][2][0].decode()}, end=False)
            c.next(watch)
            s.writes(teams["a"], "a")
            t.ok(11 in c.next(watch), "an event of etcd's")
        a.must("set", "/consul/a/k=", b"new")
        t.ok(a.take_events(), "an event of ZooKeeper's")
        s.run("log /consul/a/k", "user:a", who=teams["a"])


def test_du_shows_a_team_its_own(t):
    s = TeamServer(t)
    with s.server:
        app, other = s.team("app"), s.team("other")
        s.run("access close", "closed")
        s.writes(other, "other")
        s.run("du /consul", status=7, who=app)  # where it has nothing yet
        s.writes(app, "app")
        client(s.server, app).must("create", "/app/large", bytes(100000))
        out = s.run("du", "/  (incomplete)", "  /app\n", "  /etcd/app\n", status=7, who=app)
        t.ok("other" not in out, out)
        s.run("-o json du -s", '"dataBytes":100000,', status=7, who=app)
        s.run("-o json du /app", '"dataBytes":100000,"unreadable":0', who=app)


def test_another_teams_session_is_not_explained(t):
    s = TeamServer(t)
    with s.server:
        app, other = s.team("app"), s.team("other")
        s.run("access close", "closed")
        with client(s.server, other) as theirs:
            theirs.must("create", "/other/secret-name")
            question = "why --session %#x" % theirs.session.id
        s.run(question, "/other/secret-name", who=other)
        out = s.run(question, status=7, who=app)
        t.ok("secret-name" not in out and "user:other" not in out, out)


def test_a_mistyped_list_of_accounts_is_refused(t):
    s = TeamServer(t)
    with s.server:
        app = s.team("app")
        with client(s.server, "root:secret") as root:
            text = root.must("get", "/zookeeper/accounts")[0]
            mode, secret = b"mode optional\n", b"password %s 1:" % (b"%064d",) + b"0" * 32 + b"\n"
            maps = b"".join(b"map m%d:%s\n" % (i, ANN_HASH.encode()) for i in range(17))
            for wrong in (text[:-1], text + b"account ann 1\n", text + b"certificate ann\n", text + maps,
                          text + secret % 1 + secret % 2, text + b"deleted ann 1\n" + secret % 1, mode + secret % 1):
                t.eq(root.err("set", "/zookeeper/accounts", wrong), BADARGUMENTS, wrong[-120:])
            for right in text + secret % 1, text + maps.split(b"\n", 1)[1], text:
                t.eq(root.err("set", "/zookeeper/accounts", right), OK, right[-120:])
        s.run("ls /app", who=app)


def test_closing(t):
    s = TeamServer(t)
    with s.server:
        def status(authorization):
            return s.etcd.request("POST", "/v3/kv/range", {"Authorization": authorization}, '{"key":"YQ=="}').status
        a = s.team("a")
        s.writes(a, "a")
        with Connection(s.etcd) as c:
            c.call("/etcdserverpb.Auth/Authenticate", [(1, b"a"), (2, a[2:].encode())])
            t.eq(s.run("access close --dry-run"), "", "the team's callers would stay")
        t.eq([status("Bearer eyJ.other"), status("Bearer pando.x")], [200, 401], "tokens on an open port")
        pandotest.wait_until(lambda: "127.0.0.1:0 at" in s.run("access close --dry-run"), "a recent stranger")
        clients = [client(s.server, a), client(s.server, "root:secret"), s.server.client(), client(s.server, "eve:x")]
        out = s.run("access close", "nothing was changed", status=1)
        t.eq([":%d at" % c.sock.getsockname()[1] in out for c in clients], [False, False, True, True], out)
        s.run("user mode required")
        t.eq(s.call("auth/status", a).json.get("enabled"), None, "strangers still read the keys")
        s.run("access bind a world:anyone")
        s.run("access close --force", "unbind a world:anyone", status=1)
        s.run("access unbind a world:anyone")
        s.run("access close --force")
        t.eq([c.err("get", "/a") for c in clients[:3]], [OK, OK, NOAUTH], "as announced")
        t.eq((s.call("auth/status", a).json.get("enabled"), status("Bearer eyJ.other")), (True, 401), "etcd's port")
        for line, code in ("a", 4), ("etcd", 2), ("zookeeper", 2), ("x /", 2), ("x /etcd/x", 2), ("x y", 2), ("x@y", 2):
            s.run("team add " + line, status=code)
        t.eq(s.run("user list"), "user:a  password\n", "those added no account")
        s.run("team add sub /a/b/c", "shared with the role a")


def test_monitoring_without_a_login(t):
    s = TeamServer(t)
    with s.server:
        s.run("access close")
        s.run("bench probe", "--root", status=1, who=None)
        s.run("top -n 1 -d 100ms", "needs the right m", who=None)
        for line in re.findall("`pando (.*?)`", s.run("sessions", status=8, who=None)):
            s.run(line.replace("ADDRESS", "127.0.0.1"))
        s.run("sessions", who=None)
        s.run("ls /", status=7, who=None)


def test_a_refusal_has_a_code(t):
    s = TeamServer(t)
    with s.server:
        s.run("access close")
        for word in "dump", "cons", "hses", "oldp":
            t.eq(s.server.word(word).splitlines()[1], "Code: no-right", word)


def test_words_in_a_session(t):
    s = TeamServer(t, {"4lw.commands.whitelist": "cons,conf,mntr,srvr,ruok"})
    with s.server:
        a = s.team("a")
        s.run("access close")
        with client(s.server, "root:secret") as root:
            listed = [json.loads(line)["session"] for line in s.run("-o json sessions").splitlines()]
            t.eq(listed, [hex(root.session.id)], "the sessions, without the command's own")
            for word, err, text in ((b"cons", OK, b"sid="), (b"ruok", OK, b"imok"), (b"dump", OK, b"whitelist"),
                                    (b"none", OK, b""), (b"CONS", BADARGUMENTS, b""), (b"", BADARGUMENTS, b"")):
                root.send_frame(i32(7) + i32(1091) + i32(len(word)) + word)
                reply = root.recv_frame()
                t.ok(reply[12:16] == i32(err) and text in reply, f"{word}: {reply}")
        s.run("sessions", "only your own", "the right m", who=a)
        s.run("access grant a m /")
        t.ok("only your own" not in s.run("sessions", who=a), "with that right")
        s.run("sessions", "authentication failed", status=8, who="a:wrong")


def test_listing_and_deleting(t):
    s = TeamServer(t)
    with s.server:
        t.eq(s.run("team list"), "", "at first")
        a, b = s.team("a"), s.team("b")
        advice = re.findall("^  pando (?!undo)(.*)", s.run("undo -y /b", status=2), re.M)
        t.eq(advice, ["team delete b"], "what reverses team add")
        for line in ("user add -g ann", "access grant ann r /a", "access bind ann user:a", "access grant b r /a",
                     "access limit a sessions 9", "access close --force"):
            s.run(line)
        s.run("create /a/kept value", who=a)
        t.eq([line.split()[:2] for line in s.run("team list").splitlines()], [["a", "/a"], ["b", "/b"]], "teams")
        s.run("team delete ann", "no team ann", status=3)
        s.run("team delete a", status=7, who=b)
        s.run("team delete a")
        s.run("team delete a", status=3)
        s.run("whoami", status=7, who=a)
        t.eq(re.findall(r".*[ :]a\b.*", s.run("get /zookeeper/access")), [], "rules about it")
        listed = json.loads(s.run("-o json team list"))
        t.eq((listed["team"], sorted(listed["paths"])), ("b", ["/b", "/consul/b", "/etcd/b", "/etcd/~/b"]), "JSON")
        s.run("get /a/kept", "value", who=s.team("a"))
        s.run("user delete a")
        s.run("team delete a")  # as after an interruption
        s.run("get /a/kept", "value", who=s.team("a"))


def test_true_answers(t):
    s = TeamServer(t, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"})
    with s.server:
        a = s.team("a")
        s.run("access bind a digest:ann:" + ANN_HASH)
        s.run("access mode enforce")
        endless, timed = (s.consul.request("PUT", "/v1/session/create", basic(a), body).json["ID"]
                          for body in ("{}", '{"TTL": "600s"}'))
        s.consul.request("PUT", "/v1/kv/a/leader?acquire=" + endless, basic(a))
        s.run("locks /consul/a", "/consul/a/leader", who=a)
        s.run("create /other")
        other = client(s.server, "root:secret")
        for path in "/a/lock-", "/other/lock-":
            other.must("create", path, flags=3)
        t.eq([json.loads(line)["path"] for line in s.run("-o json locks", who=a).splitlines()],
             ["/a", "/consul/a/leader="], "the team's own locks")
        s.run("holders -m /a/job /consul/a/leader", '_holders{path="/a/job"} 0', '_holders{path="/consul/a/leader"} 1',
              who=a)
        t.ok("authenticate" not in s.run("ls /", "may read /a, /consul/a", status=7, who=a), "it has logged in")
        s.run("access grant a r /consul/a/leader=")
        t.eq([s.http.get("/v1/whoami", basic(who)).json["subtrees"] for who in (a, "root:secret")],
             [["/a", "/consul/a"], []], "the topmost subtrees that exist")
        s.run("locks /consul/a", "may be part of a lock", status=7, who="ann:secret")
        s.run("keyspace list", "/consul", who=a)
        s.run("keyspace list", status=7, who=None)
        s.run("backup %s/backup" % s.server.folder)

        s.run("access bind a user:typo", "no such account")
        t.ok(timed not in s.run("user delete a", endless), "only sessions without a TTL")
        s.run("user add --generate a", "user:a#2")
        s.run("access test -r r user:a /a", "the account a is user:a#2", status=7)
        s.run("access list", "user:typo: there is no", "user:a: nobody")
        s.run("user list", "user:a#2: no role")
        s.run("keyspace close /consul --acl user:b:cdrwa", "role:any is now shut out")
        s.run("keyspace close /consul --acl user:c:cdrwa", "user:b is now shut out")
        s.run("access bind a user:a#2", "the ACL of /consul/a keeps it out")
        restored = subprocess.run([s.server.path, "--data", "restored", "--restore", "backup"], cwd=s.server.folder,
                                  capture_output=True, text=True, check=True)
        t.ok("valid again" in restored.stdout + restored.stderr, "a restore revives credentials")


def test_first_keys_and_their_undo(t):
    s = TeamServer(t)
    with s.server:
        a = s.team("a")
        s.run("access close")
        for root in "/etcd", "/consul":
            for line in "put %s/a/k 1", "put %s/a/k 2", "undo -y %s/a":
                s.run(line % root, who=a)
            t.eq(s.run("get %s/a/k" % root, who=a).strip(), "1", "the earlier value")
            s.run("undo -y %s/b" % root, status=7, who=a)
        s.run("put /etcd/~/b/k= 1", status=7, who=a)
        s.run("put /etcd/~/a/k= 1", who=a)
        t.eq([s.call("kv/range", a, key=b64(key)).json["count"] for key in (b"/a/k", b"a/k")], ["1"] * 2, "etcd's keys")


def test_a_key_before_the_switch(t):
    required = {"enforce.auth.enabled": "true", "enforce.auth.schemes": "user"}
    for more, status, count in ({}, 0, "1"), (required, 7, None):
        s = TeamServer(t, more)
        with s.server:
            a = s.team("a")
            s.run("put /etcd/a/k 1", status=status, who=a)
            s.run("access close")
            t.eq(s.call("kv/range", a, key=b64(b"/a/k")).json.get("count"), count, "it is a key, or nothing")
            t.eq(s.writes(a, "a"), [True] * 4, "no ordinary node is in a port's way")


def test_half_a_move(t):
    s = TeamServer(t)
    with s.server:
        a = s.team("a")
        s.run("access close")
        for line in "create /a/in", "put /a/x 1", "mv /a/x /a/in/y":
            s.run(line, who=a)
        s.run("undo -y /a/in/y", who=a)
        t.eq(s.run("get /a/x", who=a).strip(), "1", "both halves")
        old, new = {"key": b64(b"a/old"), "value": b64(b"1")}, {"key": b64(b"/a/new"), "value": b64(b"1")}
        for one in old, new:
            t.eq(s.call("kv/put", a, **one).status, 200, "a put")
        s.run("undo -y --by user:a /etcd/a/new", "undone", who=a)
        move = [{"requestPut": new}, {"requestDeleteRange": {"key": old["key"]}}]
        t.eq(s.call("kv/txn", a, success=move).status, 200, "a move between the team's prefixes")
        said = s.run("undo -y /etcd/a/new", "created 1 and deleted 1", status=2, who=a)
        s.run("undo -y " + re.search(r"pando undo (0x\w+)", said)[1], who=a)
        t.eq([s.call("kv/range", a, key=one["key"]).json.get("count") for one in (old, new)], ["1", None], "both keys")
        foreign = {"key": b64(b"/b/old")}
        for requests in [{"requestPut": foreign}], [{"requestPut": new}, {"requestDeleteRange": foreign}]:
            t.eq(s.call("kv/txn", "root:secret", success=requests).status, 200, "a move from where it cannot see")
        s.run("undo -y " + s.run("history -n 1", who=a).splitlines()[-1].split()[0], "hidden from you", status=7, who=a)


def test_the_guide_twice(t):
    s = TeamServer(t)
    guide = pathlib.Path(pandotest.ROOT, "docs/operate/security.md").read_text(encoding="utf-8")
    loop, = [line for line in guide.splitlines() if line.startswith("for team in")]
    with s.server:
        script = 'pando() { "$0" -s %s --auth digest:root:secret "$@"; }; %s; %s' % (s.server.hosts, loop, loop)
        subprocess.run(["sh", "-c", script, TOOL], cwd=s.server.folder, capture_output=True, check=False)
        kept = pathlib.Path(s.server.folder, "shop.password").read_text(encoding="utf-8")
        s.run("whoami", "user", who="shop:" + kept.strip())


def test_locks_in_one_call(t):
    s = TeamServer(t)
    with s.server:
        a, b = s.team("a"), s.team("b")
        s.run("access close")
        s.run("access limit a sessions 2")

        def put(who, path):
            return s.http.request("PUT", f"/v1/locks/{path}?ttl=40s", basic(who))

        def listed(who):
            rows = [json.loads(row) for row in s.run("-o json sessions", who=who).splitlines() if '"http"' in row]
            return {(row["session"], row["account"]) for row in rows}
        t.eq([put(a, "b/lock").status, put(None, "a/lock").status], [403, 401], "another's lock")
        own, other = put(a, "a/locks/1").json, put(b, "b/lock").json
        t.eq([put(a, "a/locks/1").status for _ in range(3)], [409] * 3, "requests that fail take up no session")
        t.eq(listed("root:secret"), {(own["session"], "a"), (other["session"], "b")}, "all sessions")
        t.eq(listed(b), {(other["session"], "b")}, "a team's own")
        t.eq([put(a, "a/locks/" + name).status for name in "23"], [200, 503], "each lock counts against the limit")
        s.run("locks --since 1h /a", who=b, status=7)
        s.run("locks --since 1h", "/b/lock", who=b)
        for who, status in (None, 401), (a, 403):
            renewal = s.http.request("PUT", "/v1/locks/b/lock", {**basic(who), "Pando-Lock": other["token"]})
            t.eq([renewal.status, put(b, "b/lock").status], [status, 409], "a renewal without the right")
            t.eq(s.http.request("GET", "/v1/locks/b?metrics", basic(who)).status, status, "a scrape without it")


def test_http_sessions(t):
    s = TeamServer(t)
    with s.server:
        old = s.team("a")
        s.run("access close")

        def use(token, who, path="session"):
            return s.http.request("PUT", "/v1/" + path, {**basic(who), "Pando-Session": token}).status < 300
        sessions = [s.http.request("POST", "/v1/session", basic(who), '{"ttl": "600s"}').json
                    for who in (old, None, old, None)]
        own, borrowed, rotated, unrelated = (one["token"] for one in sessions)
        t.ok(use(borrowed, old, "nodes/a/held?ephemeral"), "a write in a session that was opened without a login")
        new = "a:" + s.run("user passwd --keep-old --generate a").strip()
        t.ok(use(rotated, new) and use(own, None), "renewals during a rotation")
        s.run("user passwd --drop-old a")
        for token in own, borrowed:
            t.eq([use(token, who) for who in (old, None, new)], [False] * 3, "nobody renews it after a revocation")
        t.ok(use(rotated, new) and use(unrelated, None), "the other sessions go on")
        s.run("get /a/held")
        for one in sessions[:2]:
            why = "-s", s.server.hosts, "--auth", "digest:root:secret", "why", "--session", one["id"]
            pandotest.wait_until(lambda why=why: "super user" in str(pando(*why)), "the reason")


def test_the_thousandth(t):
    s = TeamServer(t)
    with s.server:
        s.team("team-000")
        with client(s.server, "root:secret") as root:
            rules = s.run("get /zookeeper/access").strip().partition("\n")[2]
            names = ["team-%03d" % number for number in range(999)]
            root.must("set", "/zookeeper/access",
                      "\n".join(["mode enforce", *(rules.replace("team-000", name) for name in names)]).encode())
        store(s.server, *(line for name in names for line in ("user %s 1" % name, password(name))))
        t.eq(s.writes(s.team("last"), "last"), [True] * 4, "its keys")
