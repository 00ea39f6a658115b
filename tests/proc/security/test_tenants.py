"""The limits of roles with real processes: the pando command, kazoo, HTTP callers and monitoring."""

import base64

import pytest

import httpapi
import pandotest
import web
from command import Tool
from ensemble import Ensemble
from pandotest import metric, wait_until

pytestmark = pytest.mark.threads

SUPER = "root:secret"
ROOT = ("--auth", "digest:" + SUPER)
ANN = "ann:secret"
SETTINGS = {"DigestAuthenticationProvider.superDigest": "root:J1scEM42CKaLPP5+ElgpgGsuONg=", "ioThreads": 2}
ROLES = """mode enforce
grant all rm /
bind all world:anyone
grant shop rwcd /
bind shop digest:ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=
"""


def load(t, server, *limits):
    lines = "".join("  limit  shop\t%s\n" % limit for limit in limits)
    Tool(t, server).must(*ROOT, "access", "load", "-", data=(ROLES + lines).encode())


def basic(login):
    return {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()}


def anns_client(server):
    client = server.client(timeout=600000)
    client.must("auth", "digest", ANN.encode())
    return client


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("roles are pando's own")


@pytest.fixture
def server(t):
    with httpapi.serve(t, SETTINGS) as server:
        yield server


def test_commands(t, server):
    tool = Tool(t, server)
    load(t, server, "sessions  3")
    for line in ("shop write-bytes 64k", "shop watches 5", "shop watches none", "all requests 1000"):
        tool.must(*ROOT, "access", "limit", *line.split())
    for line in ("shop nodes 1", "shop sessions 0", "shop sessions 1k", "shop write-bytes 2000G", "a/b sessions 1"):
        tool.fails(2, "", *ROOT, "access", "limit", *line.split())
    tool.fails(1, "there is no role shpo", *ROOT, "access", "limit", "shpo", "sessions", "1")
    tool.must(*ROOT, "access", "grant", "shop", "a", "/")
    t.eq(tool.must(*ROOT, "access", "list", "shop").splitlines()[-2:],
         ["  at most 3 sessions", "  at most 65536 write-bytes a second"], "limits survive other edits")
    status, _, warnings = tool.run(*ROOT, "access", "delete", "all")
    t.ok(status == 0 and b" loses " in warnings, warnings)
    t.eq([(role["name"], role["limits"]) for role in tool.json(*ROOT, "access", "list")["roles"]],
         [("shop", {"sessions": 3, "write-bytes": 65536})], "a role is deleted with its limits")


def test_monitoring(t, server):
    tool = Tool(t, server)
    load(t, server, "write-bytes 1", "watches 7")
    with anns_client(server) as client:
        client.must("get", "/", True)
        for _ in range(2):
            client.send("create", "/held-", b"x" * 1000, flags=3)
        for _ in range(50):
            client.send("set", "/missing", b"")
        wait_until(lambda: metric(server, "zk_pando_role_held_connections_shop") == 1, "a held connection")
        role, = tool.json("top", "-n", "1")["roles"]
        t.eq([role[key] for key in ("name", "sessions", "watches", "held", "limits")],
             ["shop", 1, 1, 1, {"watches": 7, "write-bytes": 1}], "top as JSON")
        lines = tool.must("top", "-n", "1").splitlines()
        t.eq([line.split()[:3] for line in lines if line.startswith("shop")], [["shop", "1", "1/7"]], "top's roles")
        t.eq([line.split()[-1] for line in lines if "0x%x" % client.session.id in line], ["shop"], "top's clients")
        port = web.Port(server.api.port)
        t.ok(b'\npando_role_held_connections{role="shop"} 1\n' in port.get("/metrics").body, "Prometheus")
        t.eq([each["held_back"] for each in port.command("connections")["connections"] if "limited_roles" in each],
             [True], "the list of connections")
        load(t, server)
        client.call("close")
        t.eq(len([reply for reply in client.log if reply.xid > 0]), 54, "every request is answered")


def test_who_sees_a_role(t, server):
    policy = ROLES.replace("grant all rm /", "grant all r /") + """limit shop sessions 5
limit payroll sessions 7
grant payroll r /payroll
bind payroll ip:127.0.0.2
grant metrics m /
bind metrics ip:127.0.0.3
"""
    tool = Tool(t, server)

    def named(text):
        return [role for role in ("payroll", "shop") if role in text]

    def over_http(source, login=None):
        port = web.Port(server.api.port, source=source)
        return [named(port.get(path, login and basic(login)).body.decode())
                for path in ("/metrics", "/metrics?format=json", "/commands/mntr")]
    tool.must(*ROOT, "access", "load", "-", data=policy.encode())
    wanted = {"127.0.0.1": [], "127.0.0.2": ["payroll"], "127.0.0.3": ["payroll", "shop"]}
    wait_until(lambda: over_http("127.0.0.3")[0], "the roles")
    t.eq(httpapi.together(*[lambda source=source: over_http(source) for source in wanted]),
         [[roles] * 3 for roles in wanted.values()], "callers that ask at the same time")
    t.eq([named(server.word(word)) for word in ("mntr", "diag")], [[], []], "four-letter commands")
    for login, roles in (ROOT, ["payroll", "shop"]), (("--auth", "digest:" + ANN), ["shop"]), ((), []):
        t.eq(named(tool.run(*login, "top", "-n", "1")[1].decode()), roles, "top with %s" % (login,))
    for login, roles in (SUPER, ["payroll", "shop"]), (ANN, ["shop"]), (ANN + "x", []), (SUPER + "x", []):
        t.eq(over_http("127.0.0.1", login), [roles] * 3, "over HTTP as " + login)
    t.eq(over_http("127.0.0.2", ANN), [["payroll", "shop"]] * 3, "by address and login")
    tool.must(*ROOT, "access", "mode", "dry-run")
    t.eq(named(server.word("mntr")), ["payroll", "shop"], "without enforcement")


def test_top_at_the_limit(t, server):
    load(t, server, "sessions 1", "requests 100")

    def usage():
        role, = Tool(t, server).json("--auth", "digest:" + ANN, "top", "-n", "1")["roles"]
        return [role[key] for key in ("sessions", "refused", "requestsPerSecond")]
    t.eq(usage(), [0, 0, 0], "top does not count itself")
    server.api.as_caller(ANN).session()
    t.eq(usage(), [1, 0, 0], "a role that is at its limit")


def test_http_callers(t, server):
    ann = server.api.as_caller(ANN)
    load(t, server, "sessions 1", "watches 1", "requests 2")
    session = ann.session()
    t.eq(ann.post("/session", {"ttl": "10m"}).status, 503, "a second session")
    t.eq(ann.put("/session", None, session).status, 200, "the first is renewed")
    t.eq(ann.delete("/session", session).status, 204, "and closed")
    t.eq(ann.delete("/session", ann.session()).status, 204, "which makes room")

    def delayed():
        t.eq(ann.get("/nodes/").status, 200, "no request fails for a rate")
        return metric(server, "zk_pando_role_delay_ms_shop") > 0
    wait_until(delayed, "a delay")
    with ann.events("/"):
        wait_until(lambda: metric(server, "zk_pando_role_watches_shop") == 1, "the stream's watch")
        for target in "/nodes/zookeeper?index=1&wait=10m", "/events/zookeeper":
            reply = ann.get(target)
            t.eq((reply.outcome, b"limit of watches" in reply.body), ((503, "overloaded"), True), target)


def test_kazoo_keeps_its_session(t, server):
    """The backlog takes longer than the session's timeout, and kazoo's patience with a connection."""
    from kazoo.client import KazooClient
    load(t, server, "write-bytes 1")
    states = []
    client = KazooClient(hosts=server.hosts, timeout=8, auth_data=[("digest", ANN)])
    client.add_listener(states.append)
    client.start(60)
    session = client.client_id
    results = [client.create_async("/kazoo-", b"x" * 1000, ephemeral=True, sequence=True) for _ in range(6)]
    t.eq(len({result.get(120) for result in results}), 6, "all writes succeed")
    t.ok(metric(server, "zk_pando_role_delay_ms_shop") > 8000, "they were held back")
    t.eq((client.client_id, states), (session, ["CONNECTED"]), "one session on one connection")
    client.stop()
    client.close()


def test_metrics_outlast_a_login(t):
    port = web.Port()
    with Ensemble(t.server_class, start=False, settings=SETTINGS) as members:
        last, *others = members
        last.own["httpAddress"] = port.address
        for member in members:
            member.start()
        members.wait_whole()
        Tool(t, last).must(*ROOT, "user", "add", "--file", "-", "bob", data=b"bobs-own-secret")
        policy = ROLES.replace("grant all rm /", "grant all r /") + "limit shop sessions 5\n"
        Tool(t, last).must(*ROOT, "access", "load", "-", data=policy.encode())
        connection = port.connection()

        def scrape(login):
            connection.request("GET", "/metrics", headers=basic(login))
            reply = connection.getresponse()
            return reply.status, b"shop" in reply.read()
        t.eq([scrape(login) for login in (SUPER, "bob:wrong", SUPER)], [(200, True), (200, False), (200, True)],
             "a refused login on a connection that stays open")
        for member in others:
            member.kill9()
        wait_until(lambda: port.metrics()["pando_serving"] == 0, "the loss of the quorum")
        t.eq(scrape(SUPER)[0], 200, "without a quorum")
        connection.close()


def test_http_memory_of_others(t):
    """HTTP memory that other requests hold.

    Writes that are held back keep their memory, and none is refused for that of the others."""
    with httpapi.serve(t, {**SETTINGS, "httpMaxBufferBytes": "4m", "httpMaxBodyBytes": "1m"}) as server:
        ann, data = server.api.as_caller(ANN), bytes(900000)
        load(t, server, "write-bytes 1")
        t.eq(ann.put("/nodes/big", data).status, 201, "the first write is the burst")
        writes = [ann.begin("PUT", "/nodes/big", data) for _ in range(3)]
        t.eq([write.reply().status for write in writes], [200] * 3, "together they exceed httpMaxBufferBytes")
        load(t, server)
        t.eq([ann.put("/nodes/big", data).status for _ in range(3)], [200] * 3, "the memory is given back")
