"""/metrics, /livez, /readyz and /commands of a standalone server and of an ensemble, also under a flood."""

import contextlib
import threading

import pytest

import command
import web
import zkwire
from ensemble import Ensemble
from pandotest import wait_until

pytestmark = [pytest.mark.quick, pytest.mark.asan, pytest.mark.threads]

REQUESTS = "pando_request_duration_seconds"
STAGES = "pando_write_stage_duration_seconds"
NOT_SERVING = "This ZooKeeper instance is not currently serving requests"


@pytest.fixture(scope="module")
def port():
    return web.Port()


@pytest.fixture(scope="module")
def server(t, port):
    with t.server({"httpAddress": port.address, "ioThreads": 2, "httpMaxBufferBytes": "1m", "httpMaxBodyBytes": 1024,
                   "httpTimeoutMs": "1h", "4lw.commands.whitelist": "mntr,dump,cons,wchc"}) as server:
        wait_until(lambda: port.get("/readyz").status == 200, "ready")
        yield server


@pytest.fixture(scope="module")
def e(t):
    """A long election timeout, so that only a stuck leader, and no slow machine, causes an election."""
    with Ensemble(t.server_class, start=False, settings={"electionTimeoutMs": 4000, "httpTimeoutMs": "1h"}) as e:
        yield e


@pytest.fixture(scope="module")
def ports(e):
    ports = {member.number: web.Port() for member in e}
    for member in e:
        member.own["httpAddress"] = ports[member.number].address
    return ports


@pytest.fixture(scope="module")
def all_started(e, ports):
    for member in e:
        if member.process is None:
            member.start()


def test_histograms(t, server, port):
    with server.client() as client:
        client.must("create", "/h")
        for _ in range(300):
            client.send("get", "/h")
            client.send("exists", "/h")
        for _ in range(50):
            client.send("set", "/h", b"x")
        client.call("ping")
        client.must("sync", "/")
        client.call("ping")  # in a later turn, so the ones before are recorded
        metrics = port.metrics()
    counts = {"create": 1, "get_data": 300, "exists": 300, "set_data": 50, "sync": 1, "delete": 0, "other": 0}
    for op, count in counts.items():
        t.eq(metrics['%s_count{op="%s"}' % (REQUESTS, op)], count, op)
        t.eq(metrics['%s_bucket{op="%s",le="+Inf"}' % (REQUESTS, op)], count, op + "'s last bucket")
    t.ok(metrics[REQUESTS + '_sum{op="create"}'] > 0, "a write takes time")
    for stage in ("queue", "log_sync", "quorum", "apply"):
        t.ok(metrics['%s_count{stage="%s"}' % (STAGES, stage)] >= 2, "batches in " + stage)
    buckets = [value for name, value in metrics.items() if name.startswith(REQUESTS + '_bucket{op="set_data"')]
    t.eq(buckets, sorted(buckets), "buckets are cumulative")


def test_formats(t, server, port):
    mntr = dict(line.split("\t") for line in server.word("mntr").splitlines())
    monitor, metrics = port.command("monitor"), port.metrics()
    t.eq([*monitor], [name[3:] for name in mntr] + ["command", "error"], "monitor has mntr's names")
    t.eq((monitor["server_state"], monitor["znode_count"]), ("standalone", int(mntr["zk_znode_count"])), "types")
    t.eq(metrics["pando_data_bytes"], int(mntr["zk_approximate_data_size"]), "one value in both")
    t.ok(0.001 * int(mntr["zk_uptime"]) - 0.001 <= metrics["pando_uptime_seconds"] < int(mntr["zk_uptime"]),
         "milliseconds become seconds")
    as_json = {family["name"]: family for family in port.get("/metrics?format=json").json["metrics"]}
    t.eq([*as_json], [line.split()[2] for line in port.get("/metrics").body.decode().splitlines()
                      if line.startswith("# TYPE")], "JSON has the same families")
    t.eq(as_json["pando_znodes"]["samples"], [{"labels": {}, "value": metrics["pando_znodes"]}], "a gauge")
    sample = next(s for s in as_json[REQUESTS]["samples"] if s["labels"] == {"op": "get_data"})
    t.eq((sample["count"], sample["buckets"][0]["le"]), (metrics[REQUESTS + '_count{op="get_data"}'], 0.000025),
         "a histogram")


def test_listings(t, server, port):
    odd = '/l/<b>"\\é'
    with server.client() as owner, server.client() as other:
        owner.must("create", "/l")
        for name in [odd] + ["/l/%d" % i for i in range(120)]:
            owner.send("create", name, flags=zkwire.EPHEMERAL)
        owner.must("get", odd, watch=True)
        ident, hex_id = owner.session.id, "0x%x" % owner.session.id
        dump = port.command("dump")
        t.eq({key: len(paths) for key, paths in dump["session_id_to_ephemeral_paths"].items()}, {str(ident): 121},
             "dump")
        t.ok(other.session.id in sum(dump["expiry_time_to_session_ids"].values(), []), "all sessions")
        t.eq(port.command("wchc")["session_id_to_watched_paths"], {str(ident): [odd]}, "watches")
        t.eq(port.get("/commands/wchp").status, 403, "not in the whitelist")
        t.ok(ident in [c["session_id"] for c in port.command("cons")["connections"]], "connections")
        whole, paged, start = port.command("sessions"), [], "0x8000000000000000"
        while start:
            page = port.command("sessions?limit=1&from=" + start)
            paged += page["sessions"]
            start = page["next"]
        t.eq([s["id"] for s in paged], [s["id"] for s in whole["sessions"]], "pages")
        t.eq([(s["ephemeral_count"], len(s["ephemerals"])) for s in whole["sessions"] + paged if s["id"] == hex_id],
             [(121, 100), (121, 121)], "a session's ephemerals")
        for query in ("limit=0", "limit=10001", "limit=-1", "from=zz", "from="):
            t.eq(port.get("/commands/sessions?" + query).error(), (400, "bad_parameter"), query)
        for i in range(20):
            owner.must("create", "/l/%d%s" % (i, "x" * 10000), flags=zkwire.EPHEMERAL)
        reply = port.get("/commands/dump")
        t.eq((reply.status, "httpMaxBufferBytes" in reply.json["error"]), (500, True), "a list that is too long")
    for name in ("stat_reset", "set_trace_mask", "crst"):
        t.eq(port.command(name), {"command": name, "error": "Unknown command: " + name}, "nothing changes")


def test_a_clean_stop(t, server):
    t.eq(server.terminate(), 0, server.stderr())


def test_digest(t):
    """Two readings around a write give a short value away."""
    port = web.Port()
    with t.server({"httpAddress": port.address}) as server:
        t.eq(port.get("/commands/hash").status, 403, "not by default")
        t.ok("not in the whitelist" in server.word("hash"), "nor on the client port")
    keys = {"httpAddress": port.address, "4lw.commands.whitelist": "*",
            "DigestAuthenticationProvider.superDigest": "root:J1scEM42CKaLPP5+ElgpgGsuONg="}
    with t.server(keys) as server:
        def access(*words):
            command.expect(t, command.pando("-s", server.hosts, "--auth", "digest:root:secret", "access", *words), 0)

        def given():
            return "digests" in port.command("hash"), "monitor right" not in server.word("hash")

        wait_until(lambda: port.get("/readyz").status == 200, "ready")
        t.eq(given(), (True, True), "in the whitelist")
        access("mode", "enforce")
        t.eq(given(), (False, False), "under roles")
        reply = port.get("/commands/sessions", {"Authorization": "Basic cm9vdDpzZWNyZXQ="})  # root:secret
        t.eq(reply.status, 200, "the super user's password counts")
        access("grant", "monitoring", "m", "/")
        access("bind", "monitoring", "ip:127.0.0.1")
        t.eq(given(), (True, True), "with the monitor right")


def failed_checks(port):
    reply = port.get("/readyz")
    failed = {check["name"]: check["reason"] for check in reply.json["checks"] if not check["ok"]}
    assert reply.status == (503 if failed else 200)
    return failed


@pytest.mark.first
def test_starting(t, e, ports):
    e[1].start().output.wait_line(lambda line: "listening for HTTP" in line, zkwire.PATIENCE)
    t.eq(ports[1].get("/livez").status, 200, "a member that waits for the others is live")
    t.eq([*failed_checks(ports[1])], ["serving"], "but not ready")
    t.eq(ports[1].metrics()["pando_serving"], 0, "metrics")
    t.eq(ports[1].command("stat")["error"], NOT_SERVING, "commands")
    t.eq(ports[1].get("/v1/nodes/").error(), (503, "starting"), "the rest")


@pytest.mark.usefixtures("all_started")
def test_members(t, e, ports):
    leader = e.wait_whole()
    port, others = ports[leader.number], [member.number for member in e.others(leader)]
    for number in e.servers:
        wait_until(lambda: not failed_checks(ports[number]), "ready")
        said = ports[number].command("leader")
        t.eq((said["is_leader"], said["leader_id"], said["leader_ip"]),
             (number == leader.number, leader.number, leader.host), "leader")
    lags = ['pando_member_lag_entries{member="%d"}' % number for number in others]
    wait_until(lambda: [port.metrics().get(name) for name in lags] == [0, 0], "lag for each member")
    t.eq({m["id"]: (m["role"], m["client_address"]) for m in port.command("members")["members"]},
         {m.number: ("leader" if m is leader else "follower", m.hosts) for m in e}, "members")
    t.eq(sorted(ports[others[0]].command("voting_view")["current_config"]), ["1", "2", "3"], "voting_view")


@pytest.mark.usefixtures("all_started")
def test_flood(t, e, ports):
    """The stalled readers are never read, so whatever waited for them would wait for ever."""
    leader = e.wait_whole()
    port, done, answered = ports[leader.number], threading.Event(), []

    def hammer(path):
        with contextlib.closing(port.connection()) as connection:
            while not done.is_set():
                connection.request("GET", path)
                answered.append(web.Reply(connection.getresponse()).status)

    with contextlib.ExitStack() as stack:
        owner = stack.enter_context(leader.client())
        for i in range(100):
            owner.send("create", "/e%d%s" % (i, "x" * 5000), flags=zkwire.EPHEMERAL)
        owner.must("create", "/counter")
        before = port.metrics()
        for _ in range(8):
            stack.enter_context(port.socket(receive_buffer=1024)).sendall(b"GET /commands/dump HTTP/1.1\r\n\r\n" * 30)
        threads = [threading.Thread(target=hammer, args=(path,))
                   for path in ("/metrics", "/readyz", "/commands/stats", "/commands/cons") * 2]
        for thread in threads:
            thread.start()
            stack.callback(thread.join)
        stack.callback(done.set)

        def flooded():
            owner.must("set", "/counter", b"x")
            return len(answered) > 2000 and port.metrics()["pando_http_buffer_bytes"] > 100000

        wait_until(flooded, "writes go on while requests pour in and replies pile up")
        after = port.metrics()
    t.eq(set(answered), {200}, "the flood's replies")
    for name in ("pando_term", "pando_sessions_expired_total", "pando_ephemeral_znodes"):
        t.eq(after[name], before[name], name)


@pytest.mark.usefixtures("all_started")
def test_no_quorum(t, e, ports):
    last = e.others(e.wait_whole())[0]
    for member in e.others(last):
        member.kill9()
    port = ports[last.number]
    wait_until(lambda: "leader" in failed_checks(port).get("serving", ""), "not ready, with the reason")
    t.eq(port.get("/livez").status, 200, "a restart would not help")
    t.eq(port.metrics()["pando_serving"], 0, "metrics are still served")
    t.eq(port.command("monitor")["error"], NOT_SERVING, "commands are not")
