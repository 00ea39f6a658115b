"""What scripts and probes read from /commands and conf, with and without a quorum. It also runs with --zookeeper."""

import collections
import json

import pytest

import ensemble
import pandotest
import web
import zkwire
from pandotest import wait_until
from variants import Variant

VARIANTS = [
    Variant("plain", pytest.mark.quick),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]

NOT_SERVING = "This ZooKeeper instance is not currently serving requests"
NEED_A_QUORUM = """configuration connections dirs dump hash is_read_only last_snapshot leader monitor observers ruok
    server_stats stats voting_view watch_summary watches watches_by_path""".split()
ALWAYS = "environment get_trace_mask system_properties zabstate".split()


class Number(str):
    """Keeps its spelling."""


def laid_out(value, depth=0):
    """Jackson's default layout."""
    if isinstance(value, list):
        return "[%s ]" % ",".join(" " + laid_out(element, depth) for element in value)
    if isinstance(value, dict) and value:
        lines = ["\n%s%s : %s" % ("  " * (depth + 1), laid_out(key), laid_out(member, depth + 1))
                 for key, member in value.items()]
        return "{%s\n%s}" % (",".join(lines), "  " * depth)
    return "{ }" if value == {} else value if isinstance(value, Number) else json.dumps(value, ensure_ascii=False)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    pandotest.ZooKeeper.more_jars = web.ADMIN_SERVER_JARS


@pytest.fixture(scope="module")
def e(t):
    with ensemble.Ensemble(t.server_class, start=False, settings={"electionTimeoutMs": 2000}) as e:
        yield e


@pytest.fixture(scope="module")
def ports(e):
    ports = {member.number: web.Port() for member in e}
    for member in e:
        member.own.update({"admin.enableServer": "true", "admin.serverAddress": web.HOST,
                           "admin.serverPort": ports[member.number].number})
        member.start()
    return ports


def test_layout(t, e, ports):
    """/commands has one key a line."""
    leader = e.wait_whole()
    with leader.client() as client:
        for path in ("/a", '/"b" : {c},'):
            client.must("create", path, flags=zkwire.EPHEMERAL)
            client.must("exists", path, watch=True)
        for name in NEED_A_QUORUM + ALWAYS + ["nonsense"]:
            text = ports[leader.number].get("/commands/" + name).body.decode().rstrip("\n")
            t.eq(text, laid_out(json.loads(text, parse_float=Number)), name)
    for member in e:
        lines = ports[member.number].get("/commands/mntr").body.decode().splitlines()
        t.eq(any("server_state" in line and "leader" in line for line in lines), member is leader,
             "grep server_state | grep leader")


def test_status_page(t, e):
    """conf and mntr have one value for each key.

    Solr's takes every other line for an error."""
    for member in e:
        for command, separator in (("conf", "="), ("mntr", "\t")):
            pairs = [line.partition(separator)[::2] for line in member.word(command).splitlines()
                     if not line.startswith("membership:")]
            t.eq([key for key, value in pairs if not value], [], command + ": keys without a value")
            counts = collections.Counter(key for key, _ in pairs)
            if command == "conf":
                t.eq([key for key in counts if counts[key] > 1], [], "conf: repeated keys")
                t.eq([key for key in counts if key.startswith("server.")], ["server.1", "server.2", "server.3"], "conf")


def test_no_quorum(t, e, ports):
    """Without a quorum, /commands/ruok fails."""
    last = e.others(e.wait_whole())[0]
    port = ports[last.number]
    t.ok(b'"error" : null' in port.get("/commands/ruok").body, "the usual readiness probe passes")
    for member in e.others(last):
        member.kill9()
    wait_until(lambda: port.command("srvr")["error"], "the loss of the quorum")
    for name in NEED_A_QUORUM + ALWAYS:
        if name == "monitor" and t.real:  # its reply is not JSON there
            continue
        reply = port.get("/commands/" + name)
        t.eq((reply.status, reply.json["error"]), (200, None if name in ALWAYS else NOT_SERVING), name)
    t.eq(last.word("ruok"), "imok", "the four-letter command")
