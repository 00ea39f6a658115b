"""pando doctor, on a real ensemble and on its answers with one thing changed at a time."""

import contextlib
import json
import re
import socketserver
import threading
import time

import pytest

import pandotest
from command import Tool, expect, pando
from ensemble import Ensemble

pytestmark = pytest.mark.quick

DAY = 86400
# What a well-run ensemble says, in place of whatever this machine measures. None removes a line.
WELL = {"zk_avg_fsynctime": 1, "zk_pando_fsync_p99_ms": 5, "zk_cnt_fsynctime": 9, "zk_pando_round_trip_ms": 1,
        "zk_pando_clock_skew_ms": 0, "zk_pando_disk_free_bytes": 1 << 40, "zk_pando_access_mode": 2,
        "zk_pando_accounts_required": 1, "zk_uptime": 60000,
        "zk_pando_recent_fsyncs": None, "zk_pando_recent_stalled_ms": 0, "zk_pando_fsync_pending_ms": 0,
        "zk_pando_backup_age_ms": 1000, "clientPort": None, "sslQuorum": "yes", "maxSessions": 7,
        "zk_pando_entry_level": 99, "zk_pando_disk_full": 0, "zk_pando_lines_differ": 0,
        "4lw.commands.whitelist": "srvr,mntr,conf"}
WELL_LEADER = {"zk_pando_member_8_round_trip_ms": 1, "zk_pando_member_8_skew_ms": 0}
# The change at the leader; and the one finding that is not ok, with a part of its message.
CASES = [
    ({"zk_avg_fsynctime": 25}, "log-sync", "warning", "25.00 ms on average"),
    ({"zk_pando_fsync_p99_ms": 500, "zk_max_fsynctime": 900}, "log-sync", "warning", "99% within 500 ms"),
    ({"zk_avg_fsynctime": 300}, "log-sync", "failed", "300.00 ms"),
    ({"zk_pando_recent_fsyncs": 50, "zk_pando_recent_fsync_avg_ms": 1000}, "log-sync", "failed", "50 in the last"),
    ({"zk_pando_fsync_pending_ms": 9000}, "log-sync", "warning", "not ended after 9 s"),
    ({"zk_pando_corrupt_files": 1}, "members", "warning", "was corrupt"),
    ({"zk_pando_corrupt_files": 1, "zk_uptime": 301000, "zk_pando_state_stalled_ms": 16000},
     "log-sync", "warning", "held up writes for 16 s"),
    ({"zk_cnt_fsynctime": 0}, "log-sync", "unknown", "no sync"),
    ({"zk_pando_member_8_round_trip_ms": 80}, "round-trips", "warning", "server 8: 80 ms"),
    ({"zk_pando_round_trip_ms": 900}, "round-trips", "failed", "a majority: 900 ms"),
    ({"zk_pando_member_8_skew_ms": -5000}, "clocks", "warning", "server 8 is 5 s behind"),
    ({"zk_pando_clock_skew_ms": 90000}, "clocks", "failed", "90 s apart"),
    ({"Zookeeper version": "3.8.0-pando-9.9.9, built"}, "versions", "warning", "9.9.9 on 127.0.0.1"),
    ({"maxSessions": 8}, "configuration", "warning", "maxSessions is 8 on"),
    ({"zk_pando_member_8_state": "away"}, "members", "failed", "server 8 is unreachable"),
    ({"Writes refused": "the disk is nearly full"}, "members", "failed", "are refused: the disk"),
    ({"zk_quorum_size": 5}, "members", "unknown", "only 3 of 5"),
    ({"zk_pando_memory_tree_bytes": 85, "zk_pando_memory_tree_limit_bytes": 100}, "budgets", "warning", "85% of"),
    ({"zk_open_file_descriptor_count": 99, "zk_max_file_descriptor_count": 100}, "budgets", "failed", "open file"),
    ({"zk_pando_disk_free_bytes": 3000, "zk_pando_disk_reserve_bytes": 1000}, "budgets", "warning", "stops growing"),
    ({"zk_pando_disk_full": 1}, "budgets", "failed", "disk is full"),
    ({"zk_pando_history_recording": 0}, "history", "warning", "records none"),
    ({"zk_pando_history_gap_age_ms": 120000}, "history", "warning", "2 minutes ago"),
    ({"zk_pando_access_mode": 1}, "security", "warning", "dry run"),
    ({"zk_pando_tls_peer_certificate_expiry": int(time.time()) + 10 * DAY}, "security", "warning", "in 10 days"),
    ({"zk_pando_tls_client_certificate_expiry": int(time.time()) - 2 * DAY}, "security", "failed", "2 days ago"),
    ({"zk_pando_tls_peer_certificate_expiry": int(time.time()) + DAY,
      "zk_pando_tls_peer_certificate_due": int(time.time()) - DAY}, "security", "warning", "in 1 days"),
]
# The same, changed on all servers.
CASES_OF_ALL = [
    ({"zk_pando_backup_age_ms": 48 * 3600000}, "backups", "warning", "48 hours"),
    ({"unsafeNoFsync": "yes"}, "configuration", "failed", "not synced"),
    ({"skipACL": "yes"}, "security", "failed", "not checked"),
    ({"portUnification": "yes"}, "security", "warning", "peer port"),
    ({"ssl.clientAuth": "want"}, "security", "warning", "need not log in"),
    ({"httpAddress": "*:8181", "ssl.clientAuth": "want", "enforce.auth.enabled": "yes"}, "security", "warning",
     "without TLS"),
    ({"httpsAddress": "*:8443", "httpsClientAuth": "none"}, "security", "warning", "need not log in"),
    ({"etcdAddress": "*:2379", "enforce.auth.enabled": "yes"}, "security", "warning", "etcd's API is served without"),
    ({"etcdAddress": "*:2379", "etcdTls": "yes", "etcdClientAuth": "want"}, "security", "warning", "need not log in"),
    ({"consulAddress": "*:8500", "enforce.auth.enabled": "yes"}, "security", "warning", "Consul's API is served"),
]


class Replay(socketserver.TCPServer):
    """Answers four-letter commands as a server once did, with `changes`."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            word = self.rfile.read(4).decode()
            self.server.asked.add(word)
            text = self.server.answers[word]
            for key, value in self.server.changes.items():
                home, separator = ("mntr", "\t") if key.startswith("zk_") else (
                    ("srvr", ": ") if " " in key or key == "Mode" else ("conf", "="))
                if word == home:
                    text = re.sub(r"(?m)^%s.*\n" % re.escape(key + separator), "", text)
                    text = text if value is None else "%s%s%s\n%s" % (key, separator, value, text)
            self.wfile.write(text.encode())

    def __init__(self, server):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.answers = {word: server.word(word) for word in ("srvr", "mntr", "conf", "cons")}
        self.answers["mntr"] = re.sub(r"(?m)^zk_pando_(member|link)_.*\n", "", self.answers["mntr"])
        self.changes, self.asked = {}, set()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


def examine(hosts, *options):
    status, text = pando("-s", hosts, "-o", "json", "doctor", *options)
    return status, json.loads(text)["findings"]


@pytest.fixture(scope="module")
def e(t):
    with Ensemble(t.server_class, start=False, settings={"electionTimeoutMs": 2000}) as e:
        e[2].own["jute.maxbuffer"] = 500000
        for member in e:
            member.start()
        e.wait_whole()
        yield e


def test_real(t, e):
    """A real ensemble."""
    _, findings = examine(e.hosts)
    said = {(f["check"], f["verdict"], f["message"].split(" is ")[0]) for f in findings}
    for expected in (("configuration", "warning", "jute.maxbuffer"), ("security", "warning", "clients need not log in"),
                     ("security", "warning", "anybody can run hash, and guess short values in closed nodes with it"),
                     ("security", "warning", "whoever reaches the peer port can act as a member")):
        t.ok(expected in said, "%s in %s" % (expected, said))
    t.eq(len([f for f in findings if f["check"] == "configuration"]), 1, "addresses and directories may differ")
    t.ok(all((f["remedy"] is None) == (f["verdict"] == "ok") for f in findings), "a remedy for each problem")
    expect(t, pando("-s", "127.0.0.1:%d" % pandotest.free_port(), "doctor"), 8, "failed", "Remedy: ")


def recent_faults(t, problems, leader, follower):
    def loss(to, lost, sent=1000):
        return {f"zk_pando_link_{to}_recent_lost_packets": lost, f"zk_pando_link_{to}_recent_packets": sent}

    link = "servers %d and %d" % tuple(sorted((leader, follower)))
    stalls, down = {"zk_pando_recent_stalled_ms": 30000}, {f"zk_pando_link_{follower}_state": 2}
    for at_leader, everywhere, expected in (
            (down, {}, [link + " is down"]),
            (down, {f"zk_pando_link_{leader}_state": 1}, []),
            ({**down, "zk_uptime": 60000}, {"zk_uptime": 300}, []),
            ({"zk_pando_link_8_state": 2, "zk_pando_member_8_state": "synced"}, {}, []),
            (loss(follower, 100), {}, [link + " lost 10%"]),
            (loss(follower, 20), {}, []),
            (loss(follower, 4, 10), {}, []),
            ({}, loss(follower, 100), [f"links of server {follower}"]),
            ({}, loss(leader, 100), [f"links of server {leader}", "leads"]),
            (stalls, {}, [f"server {leader} stalls", "leads"]),
            ({**stalls, **down}, {}, ["stalls", "is down"]),
            ({}, stalls, ["stalls"] * 3),
            ({"zk_pando_recent_fsyncs": 11, "zk_pando_recent_fsync_avg_ms": 230, "zk_pando_recent_fsync_max_ms": 2500,
              "zk_pando_recent_fsync_p99_ms": 2500}, {}, []),
            *(({"zk_pando_recent_fsyncs": count, "zk_pando_recent_fsync_avg_ms": 5500 / count + 1,
                "zk_pando_recent_fsync_max_ms": 5500, "zk_pando_recent_fsync_p99_ms": 1}, {}, [])
              for count in (6, 111)),
            ({"zk_pando_recent_fsyncs": 2, "zk_pando_recent_fsync_avg_ms": 1, "zk_pando_recent_fsync_p99_ms": 1,
              "zk_avg_fsynctime": 30}, {}, []),
            ({"zk_pando_recent_fsyncs": 1, "zk_pando_recent_fsync_avg_ms": 300}, {}, [])):
        status, found = problems(at_leader, everywhere)
        t.ok(status == 0 and len(found) == len(expected) and all(x in f["message"] for x, f in zip(expected, found)),
             f"{at_leader}, {everywhere}: {found}")


def test_replayed(t, e):
    """Each verdict."""
    with contextlib.ExitStack() as stack:
        leader = e.wait_whole()
        replays = [stack.enter_context(Replay(member)) for member in [leader, *e.others(leader)]]
        hosts = ",".join("%s:%d" % replay.server_address for replay in replays)

        def problems(at_leader, everywhere, *options):
            for replay in replays:
                replay.changes = {**WELL, "jute.maxbuffer": 1, **everywhere}
            replays[0].changes.update({**WELL_LEADER, **at_leader})
            status, findings = examine(hosts, *options)
            return status, [f for f in findings if f["verdict"] != "ok"]

        t.eq(problems({}, {}, "--strict"), (0, []), "a well-run ensemble")
        short_lived = {"zk_pando_tls_peer_certificate_expiry": int(time.time()) + DAY,
                       "zk_pando_tls_peer_certificate_due": int(time.time()) + DAY // 2}
        weekly = {"zk_pando_backup_age_ms": 48 * 3600000, "zk_pando_backup_interval_ms": 168 * 3600000}
        t.eq(problems(short_lived, weekly, "--strict"), (0, []), "a certificate of a day, and weekly backups")
        for cases, everywhere in ((CASES, False), (CASES_OF_ALL, True)):
            for change, check, verdict, text in cases:
                status, found = problems({}, change) if everywhere else problems(change, {})
                t.eq((status, [(f["check"], f["verdict"], text in f["message"]) for f in found]),
                     (11 if verdict == "failed" else 0, [(check, verdict, True)]), "%s: %s" % (change, found))
        t.eq(problems(CASES[0][0], {}, "--strict")[0], 11, "--strict")
        recent_faults(t, problems, leader.number, e.others(leader)[0].number)
        for state, mode, status in (0, "follower", 0), (1, "follower", 11), (1, "observer", 0), (2, "observer", 0):
            problems({}, {})
            replays[1].changes.update({f"zk_pando_link_{e.others(leader)[1].number}_state": state, "Mode": mode})
            for command in "status", "doctor":
                got, said = pando("-s", hosts, "--timeout", "500ms" if status else "1m", command, "--strict")
                t.eq(got == 0, status == 0, f"{command}, with a link in state {state} at a {mode}: {said}")
        t.eq(replays[0].asked, {"srvr", "mntr", "conf", "cons"}, "it only reads")


def test_like_zookeeper(t, e):
    """What ZooKeeper reports."""
    with contextlib.ExitStack() as stack:
        replays = [stack.enter_context(Replay(member)) for member in e]
        for replay in replays:
            replay.answers["mntr"] = re.sub(r"(?m)^zk_pando_.*\n", "", replay.answers["mntr"])
            replay.changes = {"Zookeeper version": "3.8.0-1", "jute.maxbuffer": None, "zk_avg_fsynctime": 1}
        findings = examine(",".join("%s:%d" % replay.server_address for replay in replays))[1]
        t.eq([(f["check"], f["verdict"]) for f in findings if f["verdict"] != "ok"], [("security", "unknown")], "all")
        for version, freezes in ("3.9.0", True), ("3.9.3", True), ("3.9.4", False), ("3.9.10", False):
            for replay in replays:
                replay.changes["Zookeeper version"] = version + "-1"
            findings = examine(",".join("%s:%d" % replay.server_address for replay in replays))[1]
            t.eq("ZOOKEEPER-4858" in str(findings), freezes, "a warning about " + version)


def test_planned_restarts(t, e):
    """Restarts while links are down.

    Server 1 is to restart, and the others report these links."""
    for voters, links, expected in (("123", {}, "--safe"), ("123", {2: "link-down 3"}, "servers 2 and 3"),
                                    ("123", {2: "link-down 1"}, "--safe"), ("12", {2: "link-down 1"}, "--safe"),
                                    ("123", {2: "link-down 3", 3: "connecting 2"}, "wait "),
                                    ("12345", {2: "link-down 3 4 5", 3: "link-down 4"}, "--safe"),
                                    ("12345", {2: "link-down 4 5", 3: "link-down 4 5"}, "--unsafe")):
        facts = "".join(f"host h{n}\nid {n}\nstate serving\nvoters {','.join(voters)}\n{links.get(int(n), '')}\n"
                        for n in voters)
        for run in "", "dry-run\n":
            plan = Tool(t, e[1]).must("setup-plan", data=f"goal restart\n{run}{facts}host h1\ntarget\n".encode())
            t.ok(expected in plan, f"{run}{voters}, {links}: {plan}")


def test_causes(t, e):
    """Dead servers and whitelists.

    The whitelist is blamed where it is to blame, and only there."""
    def blamed(findings):
        return {f["check"] for f in findings if "whitelist" in (f["remedy"] or "") and "hash" not in f["message"]}

    leader = e.wait_whole()
    for dead in (e.others(leader)[0], leader):  # the second takes the quorum with it
        dead.kill9()
        findings = examine(e.hosts)[1]
        t.eq(blamed(findings), set(), "checks that blame it")
        t.eq({f["check"] for f in findings if dead.hosts in f["servers"]}, {"members"}, "checks of the dead server")
    for allowed, checks in (("srvr", {"log-sync", "configuration", "budgets", "backups", "history", "clients",
                                      "security"}),
                            ("", {"members"})):
        with t.server({"4lw.commands.whitelist": allowed}) as server:
            t.eq(blamed(examine(server.hosts)[1]), checks, "with only " + allowed)
