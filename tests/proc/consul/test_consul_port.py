"""What Consul's port adds to Consul's answers: blocking queries, limits, logins, TLS, and its keys as znodes.
tests/apps/test_consul_differential.py compares the answers themselves."""

import contextlib
import json
import subprocess
import tempfile

import pytest

import command
import consul_cluster
import logins
import pandotest
import pki
import web
from consul_cluster import Client, b64, index_of
from pandotest import wait_until

pytestmark = [pytest.mark.quick, pytest.mark.asan, pytest.mark.threads, pytest.mark.gate(stage="thread")]

USAGE = 2


@contextlib.contextmanager
def serving(t, settings=None):
    """The server must stop in order, whatever is left open."""
    with consul_cluster.pandod(settings) as server:
        yield server
        t.eq(server.terminate(), 0, "the exit status: " + server.stderr()[-2000:])


def begin(c, target):
    """A connection with a GET under way."""
    sock = c.socket()
    sock.sendall(b"GET /v1/%s HTTP/1.1\r\nHost: localhost\r\n\r\n" % target.encode())
    return sock


def wait_for_watches(server, count):
    wait_until(lambda: pandotest.metric(server, "zk_pando_key_watches") == count, "%d waiting queries" % count)


def test_scopes_and_the_agent(t):
    with serving(t) as server:
        c = server.consul
        for scope in "Namespace", "Partition":
            t.eq([c.request("PUT", "/v1/kv/a?token=hidden", {"X-Consul-" + scope: "other"}, "1").status,
                  c.txn({"Verb": "set", "Key": "a", scope: "other"}).status,
                  c.call("PUT", "session/create", '{"%s": "other"}' % scope).status], [400] * 3, "another " + scope)
        t.eq(c.entry("a"), None, "the default's key")
        line = server.output.wait_line(lambda line: "Consul port refused" in line, command.PATIENCE)
        t.ok("X-Consul-Namespace" in line and "hidden" not in line, line)
        sessions = [c.session(Node=node) for node in ("a", "b", "b")]
        t.eq({one["ID"] for one in c.must("GET", "session/node/b")}, set(sessions[1:]), "a node's sessions")
        t.eq(c.must("GET", "catalog/services", index=1, wait="10ms"), {"consul": []}, "the services")
        agent = c.must("GET", "agent/self")
        t.ok(agent["Member"]["Addr"], "the address")
        numbers = ["Port", "Status"] + [a + b for a in ("Protocol", "Delegate") for b in ("Min", "Max", "Cur")]
        t.eq(({type(agent["Member"].get(name)) for name in numbers}, type(agent["Config"].get("Revision"))),
             ({int}, str), "what Orbitz's client requires")


def test_blocking_queries(t):
    with serving(t) as server, contextlib.ExitStack() as stack:
        c = server.consul
        missing = c.read("a/", recurse="")
        t.eq((missing.status, index_of(missing), missing.headers["X-Consul-KnownLeader"]), (404, 1, "true"), "no keys")
        early = stack.enter_context(begin(c, "kv/a/?recurse&index=1"))
        wait_for_watches(server, 1)
        c.put("a/b/c", "1")
        t.eq([entry["Key"] for entry in web.read_reply(early).json], ["a/b/c"], "a query from before the first write")

        index = index_of(c.read("a/", recurse=""))
        targets = ["a/?recurse", "a/b/c?", "a/?keys&consistent", "a/b/c?stale"] * 25
        waiting = [stack.enter_context(begin(c, "kv/%s&index=%d" % (target, index))) for target in targets]
        foreign = stack.enter_context(begin(c, "kv/a/?recurse&index=%d" % (index + 10 ** 9)))
        wait_for_watches(server, 101)
        for key in "a", "a0", "b/c":
            c.put(key, "elsewhere")
        c.put("a/b/c", "1")
        c.must("DELETE", "kv/a/b/c")
        deleted = index_of(c.read("a/", recurse=""))
        t.ok(deleted > c.entry("b/c")["ModifyIndex"], "a deletion raises the index")
        t.eq({(reply.status, index_of(reply)) for reply in map(web.read_reply, waiting)}, {(404, deleted)},
             "only that wakes them")
        t.eq(index_of(web.read_reply(foreign)), deleted, "also one with another cluster's index")
        t.eq(index_of(c.read("a/", recurse="", index=deleted, wait="50ms")), deleted, "one whose time runs out")
        t.eq(index_of(c.read("a/", recurse="", index=deleted - 1)), deleted, "one that is behind")

        sessions = index_of(c.call("GET", "session/list"))
        session = c.session()
        listed = c.call("GET", "session/list", index=sessions, wait="50ms")
        t.ok([one["ID"] for one in listed.json] == [session] and index_of(listed) > sessions, "sessions")

        begin(c, "kv/a?index=%d" % deleted).close()
        left = stack.enter_context(begin(c, "kv/a?index=%d" % deleted))
        wait_for_watches(server, 1)
        server.restart()
        t.eq(web.read_all(left), b"", "a query at the end")
        consul_cluster.wait_serving([server])
        t.ok(index_of(c.read("a/", recurse="")) >= deleted, "the index after a restart")
        t.eq(c.must("PUT", "session/renew/" + session)[0]["TTL"], "", "and a session without a TTL")
        server.left_open = begin(c, "kv/a?index=%d" % (deleted + 1000))
        wait_for_watches(server, 1)


def test_index_beside_a_new_key(t):
    with serving(t) as server:
        c = server.consul
        for directory in "config/", "":
            shop = directory + "shop.yml"
            c.put(shop + ".old")
            c.put(shop)
            index = index_of(c.read(shop, recurse=""))
            c.put(directory + "mail.yml")
            t.eq(index_of(c.read(shop, recurse="")), index, "it stays")
            server.terminate()
            consul_cluster.wait_serving([server.start()])
            t.eq(index_of(c.read(shop, recurse="")), index, "also after a restart")
            c.must("DELETE", "kv/" + shop + ".old")
            c.put(directory + "web.yml")
            t.ok(index < index_of(c.read(shop, recurse="")) < index_of(c.read(directory + "web.yml")), "a deletion")


def test_lock_delay(t):
    with serving(t) as server:
        c = server.consul
        for delay, nanoseconds in (5, 5 * 10 ** 9), (10 ** 6, 10 ** 6), ("0.25s", 250 * 10 ** 6), ("5m", 60 * 10 ** 9):
            t.eq(c.must("GET", "session/info/" + c.session(lockdelay=delay))[0]["LockDelay"], nanoseconds, delay)
        short, long, waiter = c.session(LockDelay="50ms"), c.session(LockDelay="60s", Behavior="delete"), c.session()
        t.ok(c.put("short", acquire=short) and c.put("long/x", acquire=long), "two locks")
        t.ok(c.put("free", acquire=long) and c.put("free", release=long), "and one that is released")
        for session in short, long:
            c.must("PUT", "session/destroy/" + session)
        t.ok(c.put("free", acquire=waiter), "no delay follows a release")
        wait_until(lambda: c.put("short", acquire=waiter), "the end of a delay")
        t.eq(c.entry("short")["LockIndex"], 2, "the second holder")
        server.restart()
        consul_cluster.wait_serving([server])
        t.eq((c.entry("long/x"), c.put("long/x", acquire=waiter)), (None, False), "a delay outlasts a restart")


def test_refusals(t):
    with serving(t, {"consulDatacenter": "east"}) as server:
        c = server.consul
        check = {"Verb": "check-index", "Key": "a"}
        for reply, status, text in (
                (c.call("GET", "catalog/nodes"), 501, "no catalog"),
                (c.call("PUT", "agent/service/register", "{}"), 501, "health checks"),
                (c.call("GET", "connect/ca/roots"), 501, "service mesh"),
                (c.call("PUT", "session/create", '{"Checks": ["serfHealth", "web"]}'), 400, "give it a TTL"),
                (c.call("PUT", "session/create", '{"ServiceChecks": [{"ID": "web"}]}'), 400, "give it a TTL"),
                (c.call("PUT", "session/create", json.dumps({"Name": "n" * 2000})), 400, "too long"),
                (c.call("PUT", "txn", '[{"Node": {"Verb": "get"}}]'), 400, "no nodes"),
                (c.call("PUT", "txn", "[" + "0," * 10000 + "0]"), 413, "JSON values"),
                (c.txn(*[check] * 129), 413, "129 > 128"),
                (c.txn(*[check] * 65), 413, "counted twice"),
                (c.txn({"Verb": "set", "Key": "a", "Flags": 2 ** 64}), 400, "Flags must be"),
                (c.txn({"Verb": "set", "Key": "a", "Value": "!"}), 400, "Value must be base64"),
                (c.txn({"Verb": "set", "Key": "a/" * 200}), 413, "128 slashes"),
                (c.call("PUT", "kv/a", b"x" * 1700000), 413, "too large"),
                (c.read("a", dc="dc1"), 500, "east"),
                (c.read("a", ns="team"), 400, "no namespaces"),
                (c.request("PUT", "/v1/kv/a", {"Origin": "https://other.example"}, "x"), 403, "foreign_origin"),
                (c.get("/v1/kv/a", {"Host": "rebound.example", "Accept-Language": "en"}), 403, "unknown_host"),
                (c.get("/metrics"), 404, "pando-consul(7)")):
            t.ok(reply.status == status and text in reply.body.decode(), "%s: %d %r" % (text, reply.status, reply.body))
        t.eq(c.must("GET", "kv/", keys="", dc="east"), [], "nothing was written")
        t.ok(c.put("large", b"<" * 1500000), "a value of 1.5 MB")
        raw = c.read("large", raw="")
        t.eq((len(raw.body), raw.headers["Content-Type"], raw.headers["X-Content-Type-Options"]),
             (1500000, "text/plain", "nosniff"), "which a browser shows as text")
        t.eq(c.must("GET", "agent/self")["Config"]["Datacenter"], "east", "the agent")
        t.eq([c.must("GET", "status/leader")], c.must("GET", "status/peers"), "a standalone server")


def test_keys_are_znodes(t):
    with serving(t) as server:
        c, tool = server.consul, command.Tool(t, server)
        c.put("app/db/host", "one", flags=2 ** 64 - 1)
        t.eq(tool.must("get", "/consul/app/db/host=").strip(), "one", "a key in the shell")
        with begin(c, "kv/app/db/host?raw&index=%d" % c.entry("app/db/host")["ModifyIndex"]) as waiting:
            tool.must("set", "/consul/app/db/host=", "two")
            t.eq(web.read_reply(waiting).body, b"two", "pando set wakes a query")
        before = c.entry("app/db/host")
        c.must("DELETE", "kv/app", recurse="")
        tool.must("restore", "/consul/app", "--at", "0x%x" % before["ModifyIndex"])
        t.eq([c.entry("app/db/host")[name] for name in ("Value", "Flags")], [b64(b"two"), 2 ** 64 - 1], "an undo")
        session = c.session(Name="nightly", LockDelay="60s")
        c.put("job/.lock", acquire=session)
        t.ok("nightly" in tool.must("holders", "/consul/job/.lock="), "pando holders")
        tool.fails(USAGE, "/v1/session/destroy/ID", "revoke", "/consul/job/.lock=")
        c.must("PUT", "session/destroy/" + session)
        status, story, warning = tool.run("why", "/consul/job/.lock=")
        t.ok(status == 0 and b"nightly" in story and b"lock delay" in warning, "pando why")
        for path in "/consul/job/.lock=", "/consul/job/.lock", "/consul/job":
            t.ok(b"lock delay" in tool.run("holders", path)[2], "the lock delay, asked for as " + path)
        t.eq(tool.must("holders", "/consul/app"), "", "no delay elsewhere")
        remedy = tool.run("why", "--session", session)[2].decode().split()[-2:]
        t.ok("deleted" in tool.must(*remedy), "why a session has ended")


def test_root_made_by_hand(t):
    with serving(t) as server:
        command.Tool(t, server).must("keyspace", "create", "/consul")
        t.ok(server.consul.put("k", "v"), "it has Consul's dialect")


def test_lenient_input(t):
    with serving(t) as server:
        c = server.consul
        value = b64(b"x" * 100)
        c.txn({"Verb": "set", "Key": "k", "Value": value[:76] + "\r\n" + value[76:] + "\n"})
        t.eq(c.entry("k")["Value"], value, "base64 in lines")
        index = c.entry("k")["ModifyIndex"]
        t.eq(c.read("k", index=index, wait="0.1ms").status, 200, "a short wait is not the default")
        t.eq(c.call("PUT", "session/create", '{"TTL": "0.0001s"}').status, 500, "a short TTL is not an endless one")


def test_as_consul_serves_them(t):
    with serving(t) as server:
        c, key = server.consul, "ü" * 16384
        t.eq(c.call("PUT", "kv/" + key, "v").status, 200, "the longest key, all of it escaped")
        shell = {"Host": "consul.example", "User-Agent": "Mozilla/5.0 (Windows NT; en-US) WindowsPowerShell/5.1"}
        t.eq([c.get("/v1/agent/self", shell | more).status
              for more in ({}, {"Accept-Language": "en"}, {"User-Agent": "Mozilla/5.0 (X11)"})], [200, 403, 403],
             "PowerShell, a browser with its name, and any other")
        t.eq(c.request("OPTIONS", "*").status, 200, "OPTIONS *")
        get = {"Verb": "get-or-empty", "Key": "k"}

        def values(*operations):
            return [(one["KV"]["Key"], one["KV"]["Value"]) for one in c.txn(*operations).json["Results"]]
        t.eq(values(*[get] * 128), [("k", None)] * 128, "Vault's probe")
        t.eq(values(get, {"Verb": "set", "Key": "k", "Value": b64(b"v")}, get)[::2] + values(get),
             [("k", None), ("k", b64(b"v")), ("k", b64(b"v"))], "get-or-empty around a write")


def test_wiped_server(t):
    with serving(t) as server:
        earlier = server.consul.session(TTL="15s")
    with serving(t) as server:
        c = server.consul
        t.ok(c.put("lock", acquire=c.session(TTL="15s")), "the first session of the new server")
        t.eq(c.call("PUT", "session/renew/" + earlier).status, 404, "is not the first of the old one")


def test_restored_backup(t):
    with tempfile.TemporaryDirectory() as folder:
        backup, data = folder + "/backup", folder + "/data"
        with serving(t, {"backupFromLoopback": "true"}) as server:
            server.consul.put("k", "old")
            command.Tool(t, server).must("backup", backup)
            server.consul.put("k", "lost")
            seen = index_of(server.consul.read("k"))
        subprocess.run([t.server_class.path, "--data", data, "--restore", backup, "--no-wait"], capture_output=True,
                       timeout=command.PATIENCE, check=True)
        with serving(t, {"dataDir": data}) as server:
            c = server.consul
            woken = c.read("k", raw="", index=seen)
            t.ok(woken.body == b"old" and index_of(woken) > seen, "a watcher learns of the rollback")
            for index in index_of(woken), c.entry("k")["ModifyIndex"]:
                t.eq(index_of(c.read("k", index=index, wait="10ms")), index, "and then has no reason to ask again")


def with_token(c, token):
    other = Client(c.number, c.context)
    other.token = token
    return other


def test_tokens(t):
    settings = {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest",
                "consulOwner": "digest:" + logins.digest_id("token:5f0c-secret"),
                logins.SUPER_DIGEST: logins.digest_id("super:right")}
    with serving(t, settings) as server:
        c = server.consul
        owner, stranger = with_token(c, "5f0c-secret"), with_token(c, "bob:b")
        t.eq((c.call("PUT", "kv/k", "v").status, c.status("/v1/status/leader")), (403, 200), "without a token")
        session = owner.session()
        t.ok(owner.put("k", "v", acquire=session), "the owner's write")
        for reply in (stranger.read("k"), stranger.read("k", index=10 ** 9),
                      stranger.call("PUT", "kv/k", "x"), stranger.call("DELETE", "kv/", recurse=""),
                      stranger.txn({"Verb": "check-not-exists", "Key": "k"}),
                      stranger.call("PUT", "session/destroy/" + session)):
            t.eq((reply.status, reply.body), (403, b"Permission denied"), "another token")
        t.eq(stranger.must("GET", "kv/", keys=""), [], "its listing")
        for target, headers in (("&token=5f0c-secret", {}), ("", {"Authorization": "Bearer 5f0c-secret"}),
                                ("", {"Authorization": "Basic " + b64(b"token:5f0c-secret")}),
                                ("", {"X-Consul-Token": "super:right"})):
            t.eq(c.get("/v1/kv/k?raw" + target, headers).body, b"v", target or headers)
        acl = command.Tool(t, server).must("--auth", "digest:super:right", "acl", "get", "/consul/k=")
        t.ok("digest:token:" in acl and "secret" not in acl + server.stderr(), "the ACL: " + acl)


def test_tls(t):
    with tempfile.TemporaryDirectory() as folder:
        ca, port = pki.CA(folder), web.Port()
        with t.server({"consulAddress": port.address, "consulTls": "true", "consulOwner": "x509:CN=vault",
                       **ca.settings(ca.member("server"))}):
            vault, other = (Client(port.number, ca.context(ca.client(name))) for name in ("vault", "other"))
            wait_until(vault.serves, "the port")
            t.ok(vault.put("secret", "x"), "a put with a certificate")
            t.eq((vault.read("secret").status, other.read("secret").status), (200, 403), "which is its login")


def test_configuration(t):
    both = ["--consul", "127.0.0.1:0", "--etcd", "127.0.0.1:0"]
    with tempfile.TemporaryDirectory() as folder:
        for words, text in ((["--consul", "8500"], "not an address with a port"),
                            (["-D", "consulRoot=/"], "consulRoot=/ cannot hold keys"),
                            ([*both, "-D", "consulRoot=/etcd/consul"], "overlaps etcdRoot"),
                            ([*both[:2], "-D", "consulTls=true"], "consulTls needs a certificate")):
            done = subprocess.run([t.server_class.path, "--check", "--data", folder, *words],
                                  capture_output=True, text=True, timeout=command.PATIENCE, check=False)
            t.ok(done.returncode == 1 and text in done.stderr, "%s: %s" % (words, done.stderr))
    with serving(t) as server:
        command.Tool(t, server).must("create", "/consul")
        t.ok(b"consulRoot is an ordinary znode" in server.consul.call("PUT", "kv/k").body, "a root that is taken")


def test_a_failed_transaction_writes_nothing(t):
    """The words are those of Consul 1.7."""
    with serving(t) as server:
        failed_transactions(t, server.consul)


def failed_transactions(t, c):
    c.put("k", b"old")
    index, holder, other = c.entry("k")["ModifyIndex"], c.session(), c.session()
    c.put("held", acquire=holder)
    for operation, words in (
            ({"Verb": "cas", "Key": "k", "Index": index + 9}, 'failed to set key "k", index is stale'),
            ({"Verb": "delete-cas", "Key": "k", "Index": index + 9}, 'failed to delete key "k", index is stale'),
            ({"Verb": "check-index", "Key": "k", "Index": index + 9},
             f'failed index check for key "k", current modify index {index} != {index + 9}'),
            ({"Verb": "check-index", "Key": "none", "Index": 1}, 'failed to check index, key "none" doesn\'t exist'),
            ({"Verb": "check-not-exists", "Key": "k"}, 'key "k" exists'),
            ({"Verb": "check-session", "Key": "held", "Session": other},
             f'failed session check for key "held", current session "{holder}" != "{other}"'),
            ({"Verb": "lock", "Key": "held", "Session": other}, 'failed to lock key "held", lock is already held'),
            ({"Verb": "lock", "Key": "k"}, "missing session"),
            ({"Verb": "set", "Key": ""}, "Must provide key"),
            ({"Verb": "shout", "Key": "k"}, 'unknown KV verb "shout"')):
        reply = c.txn({"Verb": "set", "Key": "new"}, operation)
        t.eq((reply.status, reply.json["Errors"]), (409, [{"OpIndex": 1, "What": words}]), operation)
    t.eq((c.entry("new"), c.entry("k")["ModifyIndex"], c.entry("held")["Session"]), (None, index, holder), "the keys")
    reply = c.request("DELETE", "/v1/kv/a/../k?recurse")
    t.eq((reply.status, reply.headers["Location"]), (301, "/v1/kv/k?recurse"), "a path that is not clean")
    t.eq([c.call("DELETE", "kv/").status, c.call("PUT", "kv/").status], [400, 400], "no key, and no recurse")
    t.eq(c.entry("k")["ModifyIndex"], index, "the key after those")


def test_top_shows_its_clients(t):
    with serving(t, {"4lw.commands.whitelist": "*", "ioThreads": 2}) as server:
        for _ in range(20):
            server.consul.read("k")
        rows = [line.split() for line in command.Tool(t, server).must("top", "-n", "1", "-d", "100ms").splitlines()]
        t.eq([(row[0], int(row[3]) >= 20) for row in rows if "http" in row], [(web.HOST, True)], "one row for all")
