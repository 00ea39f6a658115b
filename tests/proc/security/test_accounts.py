"""Accounts: the commands, logins on the client port, and the ways to their hashes."""

import json
import os
import pathlib
import socket
import subprocess
import tempfile

import pytest

import pandotest
import web
import zkwire
from accounts import MARKING, PATH, basic, client, password, store, token
from command import TOOL, pando
from logins import digest_id
from pandotest import metric, wait_until
from programs import Service
from roles import ANN_HASH, SETTINGS, run_as
from zkwire import NOAUTH, OK

pytestmark = [pytest.mark.quick, pytest.mark.threads, pytest.mark.gate(stage="address")]

UUID = "5f0c7a52-9d1e-4b38-a6c4-0e7d2b91f3a8"
QUICK = {**SETTINGS, "loginFailureDelayMs": 0}


def identities(server, credential):
    """None if the login is refused."""
    with server.client() as c:
        if c.err("auth", "digest", credential.encode()) == zkwire.AUTHFAILED:
            return None
        return {"%s:%s" % tuple(one) for one in c.must("who_am_i") if one[0] != "ip"}


def admin(t, server, line, secret=None, status=0):
    if secret is not None:
        name = pathlib.Path(server.folder, "secret")
        name.write_text(secret + "\n")
        line += " -f %s" % name
    return run_as(t, server.hosts, line, status)


def test_passwords(t):
    with t.server(QUICK) as server:
        t.ok("only the super user" in run_as(t, server.hosts, "user mode required", 7, None), "a stranger")
        store(server, "user ann 1", password("old"), mode="optional")
        t.eq([identities(server, one) for one in ("ann:old", "ann:typo", "ann", "ann:", "bob:any")],
             [{"user:ann"}, None, None, None, {"digest:bob"}], "optional accounts")
        old = client(server, "ann:old")
        old.must("create", "/own", b"", [(31, "auth", "")])
        admin(t, server, "user passwd --keep-old ann", "new: one")
        line = admin(t, server, "get " + PATH).splitlines()[-1]
        t.eq(line, password("new: one", 600000, line[-32:]), "the command's hash")
        new = client(server, "ann:new: one")
        t.eq([c.err("get", "/own") for c in (old, new)], [OK, OK], "two passwords overlap")
        old.must("get", "/own", watch=True)
        admin(t, server, "user passwd --drop-old ann")
        new.must("set", "/own", b"after")
        t.ok(old.silent_end(), "the old password's connection ends, without the event")
        t.eq(identities(server, "ann:old"), None, "and its cached hash does not count")
        admin(t, server, "user delete ann")
        t.ok(new.silent_end(), "a deleted account's connection")
        t.eq(identities(server, "ann:new: one"), None, "and its login")
        t.eq(admin(t, server, "user add --no-password ann"), "user:ann#2\n", "a recreated name")
        made = admin(t, server, "token new ann ci").strip()
        t.eq(client(server, "token:" + made).err("get", "/own"), NOAUTH, "inherits nothing")
        for line, secret, status in (("user add --no-password ann", None, 4), ("user add a:b", "x", 2),
                                     ("user add --no-password token", None, 10), ("user add bob", "", 2),
                                     ("user add bob", "a\nb", 2), ("user delete bob", None, 3),
                                     ("token new ann ci", None, 4), ("token revoke ann no", None, 3),
                                     ("token import ann short", "abc", 2), ("token import ann twice", made, 10),
                                     ("user map ann digest:ann:typo", None, 2), ("user mode on", None, 2)):
            admin(t, server, line, secret, status)
        t.eq(json.loads(admin(t, server, "user list -o json")),
             {"identity": "user:ann#2", "deleted": False, "passwords": 0, "tokens": ["ci"], "mapped": []}, "the list")
        admin(t, server, "token revoke ann ci")
        t.eq(identities(server, "token:" + made), None, "a revoked token")


def test_copies(t):
    """In another ensemble, a name begins again with its first generation."""
    with t.server(QUICK) as source:
        store(source, "user ann 2", password("pw"), "deleted bob 1", "user cat 1")
        owners = "ann", "ann#2", "bob", "cat"
        with client(source, "root:secret") as root:
            for owner in owners:
                root.must("create", "/" + owner, b"", [(31, "user", owner)])
        dump, export = pathlib.Path(source.folder, "dump"), pathlib.Path(source.folder, "export")
        dump.write_text(admin(t, source, "dump /"))

        def readable(server, login):
            with client(server, login) as c:
                return [owner for owner in owners if c.err("get", "/" + owner) == OK]

        def check(copy, way):
            store(copy, *(line for name in ("ann", "bob", "cat") for line in ("user %s 1" % name, password(name))))
            t.eq([readable(copy, login) for login in ("ann:ann", "bob:bob", "cat:cat")], [[], [], ["cat"]], way)

        for line in "import " + source.hosts, "load %s" % dump:
            with t.server(QUICK) as copy:
                admin(t, copy, line)
                check(copy, line)
        with t.server(QUICK) as copy:
            admin(t, copy, "load %s" % dump)
            t.eq(admin(t, copy, "user add --generation 2 ann", "pw"), "user:ann#2\n", "the source's identity")
            t.eq(readable(copy, "ann:pw"), ["ann#2"], "and its nodes")
            admin(t, copy, "user delete ann")
            admin(t, copy, "load --resume %s" % dump)
            t.ok("deleted here" in admin(t, copy, "import --replace " + source.hosts, status=1), "why the trees differ")
            admin(t, copy, "acl set /bob %s,user:cat:r" % admin(t, copy, "acl get /bob").strip())
        admin(t, source, "user add --no-password --generation 1 bob", status=4)
        source.terminate()
        with pandotest.Pandod(QUICK, start=False) as copy:
            for server, *options in ((source, "--export-zookeeper", export),
                                     (copy, "--import-zookeeper", export, "--zookeeper-log-dir", export)):
                subprocess.run([server.path, "--data", server.data, *options], capture_output=True, check=True)
            check(copy.start(), "an export")


def test_mapping(t):
    with t.server(QUICK) as server:
        before = client(server, "token:" + UUID)
        before.must("create", "/app", b"", [(31, "auth", "")])
        admin(t, server, "user add --no-password app")
        admin(t, server, "token import app consul --map digest:" + digest_id("token:" + UUID), UUID)
        t.eq(identities(server, "token:" + UUID), {"user:app", "digest:token"}, "a token that was taken over")
        other = client(server, "token:" + admin(t, server, "token new app next").strip())
        admin(t, server, "token revoke app consul")
        t.ok(before.silent_end(), "the connection from before the account")
        t.eq(identities(server, "token:" + UUID), None, "the revoked token does not get its old identity back")
        t.eq(other.err("get", "/app"), OK, "the old ACL admits the new token")
        admin(t, server, "user unmap app digest:token")
        t.ok(other.silent_end(), "until the identity is taken away")
        admin(t, server, "user map app digest:ann:" + ANN_HASH)
        admin(t, server, "user delete app")
        t.eq(identities(server, "ann:secret"), None, "a deleted account's identity")
        admin(t, server, "user add --no-password app", status=6)


def test_requiring(t):
    with t.server({**SETTINGS, "loginFailureDelayMs": 50, "enforce.auth.enabled": "true",
                   "enforce.auth.schemes": "digest"}) as server:
        warning = "any password is accepted on clientPort"
        t.ok(warning + "\\n" in str(pando("-s", server.hosts, "doctor")), "the doctor warns of the open port")
        stranger = client(server, "bob:any")
        store(server, "user root 1", password("other"))
        t.ok(stranger.silent_end(), "an unchecked login ends")
        t.ok(warning not in str(pando("-s", server.hosts, "doctor")), "and is content")
        t.eq(identities(server, "root:other"), {"user:root"}, "an account counts as a digest login")
        server.settings["enforce.auth.schemes"] = "user"
        server.restart()
        t.eq([identities(server, one) for one in ("root:secret", "root:other", "root:typo", "bob:any", "", "token:x")],
             [{"digest:root", "super:"}, {"user:root"}] + [None] * 4, "after a restart")
        wait_until(lambda: identities(server, "root:" + os.urandom(8).hex()) is None and
                   metric(server, "zk_pando_auth_delayed") > 0, "the throttle")


def test_sessions(t):
    with t.server(QUICK) as server:
        def resume(c):
            return server.client(session=c.session.id, password=c.session.password, timeout=600000)

        def holder(credential, path):
            c = client(server, credential)
            c.must("create", path, flags=1)
            return c
        here, stranger = holder("ann:pw", "/here"), holder("eve:pw", "/stranger")
        for more in [], ["map old:" + ANN_HASH], []:
            store(server, "user ann 1", password("pw"), *more)
            t.ok(here.silent_end(), "other identities close the connection")
            here = resume(here)
            t.eq(here.err("auth", "digest", b"ann:pw"), OK, "but end nothing")
        away = holder("ann:pw", "/away")
        away.drop()
        admin(t, server, "user passwd --generate ann")
        t.eq([resume(c).session.id for c in (here, away)], [0, 0], "both have expired, before any login")
        stranger = resume(stranger)
        stranger.send("auth", "digest", b"eve:pw")
        t.ok(here.silent_end() and stranger.silent_end(), "nobody is told that a login failed")
        wait_until(lambda: resume(stranger).session.id == 0, "the end of a session whose login was no account's")
        t.eq([server.client().err("exists", path) for path in ("/here", "/away")], [OK, OK], "nodes await the timeout")


def test_many_logins(t):
    with t.server(QUICK) as server:
        store(server, *(line for n in range(33) for line in ("user u%d 1" % n, token(UUID + str(n), "t"))))
        c, logins = server.client(timeout=600000), [b"token:%s%d" % (UUID.encode(), n) for n in range(33)]
        t.eq([c.err("auth", "digest", one) for one in logins[:32]], [OK] * 32, "on one connection")
        c.must("set", "/", b"")  # or the next handshake could overtake the logins' entries
        t.eq(c.err("auth", "digest", logins[32]), zkwire.AUTHFAILED, "one too many")
        c = server.client(session=c.session.id, password=c.session.password, timeout=600000)
        c.send("auth", "digest", logins[-1])
        wait_until(lambda: "disconnected for good" in pando(server, "why", "--session", hex(c.session.id))[1],
                   "its end")


def test_own_identities(t):
    with t.server(QUICK) as server:
        store(server, "user ann 1", password("secret"), password("next"), "user bob 1", password("bob"))
        ann = client(server, "ann:secret")
        ann.must("create", "/solr", b"", [(31, "digest", "ann:" + ANN_HASH)])
        t.eq([c.err("create", "/solr/a", b"", [(31, "auth", "")]) for c in (ann, client(server, "ann:next"))],
             [OK, NOAUTH], "only the password that was proved")
        t.eq(admin(t, server, "acl get /solr/a"), "user:ann:cdrwa\n", "auth does not stand for it")
        admin(t, server, "user map bob digest:ann:" + ANN_HASH)
        t.ok(ann.silent_end() and client(server, "ann:secret").err("get", "/solr") == NOAUTH, "once it is another's")
        t.eq([client(server, "bob:bob").err("auth", "digest", one) for one in (b"rm1:random", b"ann:guess")],
             [OK, zkwire.AUTHFAILED], "a second login")
        for last, err in (b"bob:bob", OK), (b"rm2:random", zkwire.AUTHFAILED):
            with server.client() as c:
                c.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
                for one in b"rm1:random", last:
                    c.send("auth", "digest", one)
                t.eq([c.recv().err, c.recv().err], [OK, err], "in the order of Java's client")


def test_the_unsalted_hash(t):
    http = web.Port()
    with tempfile.NamedTemporaryFile("w", buffering=1) as key:
        key.write("5e" * 32 + "\n")
        with t.server({**QUICK, "httpAddress": http.address, "audit.enable": "true", "audit.keyFile": key.name}) as s:
            store(s, "user ann 1", password("secret"), "user bob 1", password("reads"))
            run_as(t, s.hosts, "ls /", 0, "digest:bob:reads")
            ann = client(s, "ann:secret")
            ann.must("create", "/own", b"", [(31, "auth", "")], flags=1)
            t.eq(ann.err("get", PATH), NOAUTH, "a refusal for the log")
            shown = [ann.must("who_am_i"), *map(s.word, ("cons", "diag", "dump")),
                     http.get("/commands/cons", basic("root:secret")).body]
            admin(t, s, "user delete ann")
            wait_until(lambda: "ann" in admin(t, s, "log /own"), "the history")
            shown += [admin(t, s, "-o json log /own"), admin(t, s, "why --session 0x%x" % ann.session.id),
                      http.get("/v1/history/changes/?scope=tree&data", basic("root:secret")).body]
            admin(t, s, "backup %s/backup" % s.folder)
            s.terminate()
            subprocess.run([s.path, "--data", "restored", "--restore", "backup"], cwd=s.folder, capture_output=True,
                           check=True)
            t.ok(ANN_HASH not in repr(shown) + s.stderr(), "nothing shows it")
            t.eq({one.parent for one in pathlib.Path(s.folder).rglob("*")
                  if one.is_file() and ANN_HASH.encode() in one.read_bytes()}, {pathlib.Path(s.data, "log")}, "files")
            t.ok(not any(digest_id("bob:reads").encode() in one.read_bytes()
                         for one in pathlib.Path(s.data, "log").iterdir()), "nor does the log have a reader's")
            lines = map(json.loads, pathlib.Path(s.data, "audit/audit.log").read_text().splitlines())
            t.eq([one["session"] for one in lines if one.get("detail") == "login_revoked"], ["0x%x" % ann.session.id],
                 "the session's end is audited")


def test_wrong_passwords(t):
    with t.server({**SETTINGS, "loginFailureDelayMs": 60000}) as server:
        store(server, "user ann 1", password("new"), "user bob 1", password("bob"))
        made = admin(t, server, "user add --generate cat").strip()
        line = admin(t, server, "get " + PATH).splitlines()[-1]
        t.eq(line, password(made, 1, line[-32:]), "a generated password has a fast hash")
        for number in range(8):
            for wrong in "ann:old", "root:old", "token:%d" % number, "cat:%d" % number:
                t.eq(identities(server, wrong), None, wrong)
            if not t.eq((identities(server, "bob:bob"), metric(server, "zk_pando_auth_delayed")), ({"user:bob"}, 0),
                        "repeats and tokens delay nobody"):
                return
        store(server, "user ann 1", password("old"), "user cat 1", line)
        t.eq(identities(server, "ann:old"), {"user:ann"}, "a wrong password that has become right")
        guessers = [server.client(timeout=600000) for _ in range(40)]
        for number, c in enumerate(guessers):
            c.send("auth", "digest", b"ann:%d" % number)
        wait_until(lambda: metric(server, "zk_pando_auth_delayed") > 0, "a pause for new guesses", pause=0.2)
        t.eq(identities(server, "cat:" + made), {"user:cat"}, "a generated password passes the guessers")


def test_slow_hashes(t):
    """Measured in the server's CPU time, of which one hash takes most."""
    def cost(credentials, err):
        def ticks():
            return sum(map(int, pathlib.Path("/proc/%d/stat" % server.process.pid).read_text().split()[13:15]))
        clients, before = [server.client(timeout=600000) for _ in credentials], ticks()
        for c, credential in zip(clients, credentials):
            c.send("auth", "digest", credential)
        t.eq({c.recv().err for c in clients}, {err}, credentials[0])
        return ticks() - before

    with t.server(QUICK) as server:
        store(server, "user ann 1", password("new", 400000))
        one = cost([b"ann:typo"], zkwire.AUTHFAILED)
        many = sum(cost([b"ann:old"] * 2, zkwire.AUTHFAILED) for _ in range(15)) + cost([b"ann:new"] * 10, OK)
        t.ok(many < 10 * one, "forty logins with two passwords cost %d ticks, and one %d" % (many, one))


def test_side_doors(t):
    http, line = web.Port(), password("tulip")
    with tempfile.NamedTemporaryFile("w", buffering=1) as key:
        key.write("5e" * 32 + "\n")
        with t.server({**QUICK, "skipACL": "yes", "httpAddress": http.address, "audit.enable": "true",
                       "audit.keyFile": key.name, "audit.output": "stderr"}) as server:
            c, secret = server.client(), line.split()[1]
            t.eq(c.err("create", PATH, b"mode required\n", MARKING), NOAUTH, "creating them")
            c.must("add_watch", "/", 1)
            store(server, "user ann 1", line)
            store(server, "user ann 1", line, token(UUID, "ci"))
            t.eq([c.err(op, PATH) for op in ("get", "exists", "get_acl", "set", "set_acl", "delete")] +
                 [c.err("create", PATH + "/child")], [NOAUTH] * 7, "with skipACL")
            t.eq(c.take_events(), [], "a recursive watch")
            client(server, "token:" + UUID).must("create", "/by-ann")
            wait_until(lambda: b'"ann"' in http.get("/v1/history/changes/by-ann").body or
                       b"user:ann" in http.get("/v1/history/changes/by-ann").body, "the account in the history")
            for path in ("/v1/nodes" + PATH, "/v1/nodes/zookeeper?tree&data", "/v1/history/changes%s?data" % PATH,
                         "/v1/history/changes/?scope=tree&data", "/v1/history/nodes/zookeeper?at=now&scope=tree&data"):
                replies = [http.get(path, basic(who)).body for who in ("ann:tulip", "root:secret")]
                t.eq([secret.encode() in body for body in replies], [False, True], "%s: %s" % (path, replies[1][:300]))
            root = client(server, "root:secret")
            page = zkwire.body_children_page("/zookeeper", flags=zkwire.PAGE_DATA)
            t.eq([secret in repr(one.must("children_page", body=page)) for one in (c, root)], [False, True], "a page")
            t.eq([root.err("delete", PATH), root.err("set_acl", PATH), root.err("set", PATH, b"mode on\n")],
                 [zkwire.BADARGUMENTS] * 3, "not even the super user")
            t.ok(PATH not in admin(t, server, "dump /") + run_as(t, server.hosts, "dump /", 0, None), "dumps")
            run_as(t, server.hosts, "backup %s/backup" % server.folder, 7, "digest:ann:tulip")
            admin(t, server, "user add --no-password bob")
            admin(t, server, "user delete ann")
            server.terminate()
            log = server.stderr()
            t.eq([json.loads(one).get("detail") for one in log.splitlines() if "setAccounts" in one],
                 ["mode required, added user:ann", "changed user:ann (new token ci)", "added user:bob",
                  "deleted user:ann"], "changes")
            t.eq([text in log for text in ("setAccounts", '"user":["user:ann"]', secret, "tulip", UUID)],
                 [True, True, False, False, False], "the logs")


def test_a_revoked_client_ends(t):
    """The client reconnects by itself, and must not carry on in its session without a login."""
    for more in {}, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "user"}:
        with t.server({**QUICK, **more}) as server:
            store(server, "user ann 1", password("pw"))
            root = client(server, "root:secret")
            root.must("create", "/own", b"", [(31, "user", "ann")])
            words = [TOOL, "-s", server.hosts, "--session", "4s", "--auth", "digest:ann:pw"]
            with Service([*words, "lock", "/l", "--", "sh", "-c", "echo held; exec sleep 600"]) as holder, \
                    Service([*words, "watch", "/own"]) as watcher:
                holder.wait_until(lambda: "held" in holder.output.text(), "the lock")
                watcher.wait_until(lambda: root.must("set", "/own") and watcher.output.lines, "an event")
                admin(t, server, "user delete ann")
                for program, reason in (holder, "lock lost"), (watcher, "the session has ended"):
                    wait_until(lambda: reason in program.output.text(), "the reason")
                    t.ok(program.process.wait(60) != 0, "it fails")
                wait_until(lambda: root.err("children", "/l") != OK or not root.must("children", "/l"), "the release")


def test_retry_during_a_rotation(t):
    http = web.Port()
    with t.server({**QUICK, "httpAddress": http.address}) as server:
        store(server, "user ann 1", password("old"), password("new"), token(UUID, "ci"), "user bob 1", password("bob"),
              mode="optional")

        def number(who):
            reply = http.request("PUT", "/v1/nodes/job-?sequential", headers={"Idempotency-Key": "k", **basic(who)})
            return int(json.loads(reply.body)["path"][-10:])
        first = number("ann:old")
        t.eq([number("ann:new"), number("token:" + UUID)], [first, first], "an account's write is applied once")
        t.eq([number(who) - first for who in ("bob:bob", "eve:one", "eve:two", "eve:one")], [1, 2, 3, 2], "others")
